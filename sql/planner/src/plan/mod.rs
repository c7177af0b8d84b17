//! From AST to plan.
//!
//! ```text
//!   expr           bound, typed expressions
//!   node           physical plan nodes: what the executor runs
//!   logical        the bound logical tree: columns by number
//!   bind/          AST + catalog → logical tree: names, types, coercions, subqueries, aggregates, DML
//!   asked sequence what a statement asks for, found out while it is bound, and what calls of nextval and its kin ask for
//!   routine        calls of users' functions in plans
//!   collation      texts that are not ordered by their bytes
//!   grouping_keys  groups and set operations over values that are equal although their bytes differ
//!   modifier       lengths and precisions of expressions
//!   padding        `character` values of different lengths as keys
//!   optimize/      rewrites (constant folding, filter pushdown, decorrelation, column pruning), index selection, join order and method
//!   eval           the value of an expression over a row
//!   size           how large expressions are, and how much of them rewrites may copy
//!   update_lock    how strongly an update locks its row
//!   walk           what expressions and plans contain
//!   weight         which plans begin on a thread that others need
//!   explain        the plan as PostgreSQL-like text
//! ```
//! The binder and optimizer produce [`node::Plan`]; the executor takes nothing else. Plans are generic: parameters stay
//! `Expr::Param`, so one plan serves every execution of a prepared statement.

pub mod asked;
pub mod bind;
mod collation;
pub mod eval;
pub mod explain;
pub mod expr;
mod folded_modifier;
mod grouping_keys;
pub mod logical;
pub mod modifier;
pub mod node;
pub mod optimize;
mod padding;
pub mod region_key;
pub mod routine;
pub mod same;
pub mod sequence;
pub mod signature;
mod size;
pub mod system_column;
pub mod trips;
pub mod update_lock;
pub mod walk;
pub mod weight;

use std::sync::Arc;

use meridian_txn::api::ObjectLock;

use asked::Asked;

use crate::catalog::descriptor::Oid;
use crate::catalog::object_locks;
use crate::catalog::snapshot::CatalogSnapshot;
pub use crate::catalog::system::SystemTable;
use crate::error::{Result, SqlError, SqlState};
use crate::front::{Parsed, Statement};
use crate::functions::{CatalogLookup, SessionView};
use crate::rights::Rights;
use crate::types::{DataType, Datum};

/// Finds a table of `pg_catalog` or `information_schema` by schema and name.
pub type SystemTables = fn(schema: &str, name: &str) -> Option<SystemTable>;

/// What planning depends on.
#[derive(Clone, Copy)]
pub struct PlanContext<'a> {
    /// The catalog at this moment.
    pub catalog: &'a CatalogSnapshot,
    /// The current database.
    pub database: Oid,
    /// Search path, time zone, ….
    pub session: &'a SessionView,
    /// For `regclass` literals.
    pub lookup: Option<&'a dyn CatalogLookup>,
    /// Start of the transaction, for literals like `'now'`: microseconds since 2000-01-01 UTC.
    pub now: Option<i64>,
    /// System tables.
    pub system: SystemTables,
    /// The role whose rights count; `None`: an internal statement, for which no rights are checked.
    pub role: Option<Oid>,
    /// Values that parameters are about to have: for estimates, and for nothing else. The plan is one for all values.
    pub values: &'a [Datum],
}

/// No system tables: for tests and bootstrap.
#[cfg(test)]
pub(crate) fn no_system_tables(_schema: &str, _name: &str) -> Option<SystemTable> {
    None
}

/// What kind of statement a plan is, for the command tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// `SELECT n`
    Select,
    /// `INSERT 0 n`
    Insert,
    /// `UPDATE n`
    Update,
    /// `DELETE n`
    Delete,
    /// `MERGE n`
    Merge,
}

/// A planned statement.
#[derive(Clone, Debug)]
pub struct Prepared {
    /// What to run.
    pub plan: Arc<node::Plan>,
    /// For the command tag.
    pub command: Command,
    /// Whether rows are returned to the client (a SELECT, or RETURNING).
    pub returns_rows: bool,
    /// Nothing is written or locked: it may run in a read-only transaction.
    pub read_only: bool,
    /// Relations it depends on, sorted: for privileges and invalidation.
    pub relations: Vec<Oid>,
    /// Whether the plan may be used again, by another execution of the same text under the same settings.
    pub cacheable: bool,
    /// Warnings of planning.
    pub notices: Vec<SqlError>,
    /// What it is refused with when it is to run, if the role may not do all that it asks for.
    pub denied: Option<Box<SqlError>>,
    /// What it asks for, to be looked at again if it reads the past.
    pub asked: Arc<Asked>,
}

impl Prepared {
    /// Locks on the tables that it writes, and on those whose rows it locks.
    pub fn object_locks(&self) -> &Arc<[ObjectLock]> {
        &self.asked.object_locks
    }

    /// `42501` if the role may not run it.
    pub fn allowed(&self) -> Result<()> {
        self.denied.as_ref().map_or(Ok(()), |error| Err((**error).clone()))
    }
}

/// Nesting of a plan above which it is refused: operators call each other on the stack of whoever pulls rows.
const MAX_PLAN_DEPTH: usize = 1000;

/// Binds and plans a query or DML statement. `param_types` holds the types that the client declared, and gets those that
/// were inferred; a parameter whose type stays unknown is `42P18`.
///
/// # Errors
/// PostgreSQL's codes and words, with positions; `0A000` for what is not supported.
pub fn prepare(parsed: &Parsed, cx: &PlanContext<'_>, param_types: &mut Vec<Option<DataType>>) -> Result<Prepared> {
    prepare_for(parsed, cx, param_types, None)
}

/// [`prepare`] for a cursor, of whose rows only this `fraction` is likely to be fetched.
///
/// # Errors
/// As for [`prepare`].
pub fn prepare_for(
    parsed: &Parsed,
    cx: &PlanContext<'_>,
    param_types: &mut Vec<Option<DataType>>,
    fraction: Option<f64>,
) -> Result<Prepared> {
    crate::front::with_stack(parsed.depth, || {
        let ast = match &parsed.statement {
            Statement::Query { ast, .. } | Statement::Dml(ast) => ast,
            _ => return Err(SqlError::internal("only queries and data modification have plans")),
        };
        if param_types.len() < parsed.parameters {
            if parsed.parameters > 65_535 {
                return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "there are more than 65535 parameters"));
            }
            param_types.resize(parsed.parameters, None);
        }
        let (mut bound, mut finished) = bind::statement(parsed, ast, cx, param_types, bind::Options::default())?;
        let command = bound.command;
        let returns_rows = bound.returns_rows;
        let relations = finished.relations.clone();
        finished.asked.object_locks = object_locks::for_statement(cx.catalog, &finished.asked.lock_targets);
        finished.asked.folded_modifiers = folded_modifier::of_output(ast, &bound, &finished, cx);
        if finished.asked.has_collations && collation::has_collatable_output(&bound, &finished.cols) {
            finished.asked.output_collations = if finished.asked.omits_collate {
                let options = bind::Options { explicit_collations: true, ..bind::Options::default() };
                let (bound, mut finished) = bind::statement(parsed, ast, cx, &mut param_types.clone(), options)?;
                collation::of_result(&bound, &mut finished, cx)
            } else {
                collation::of_result(&bound, &mut finished, cx)
            };
        }
        let asked = Arc::new(finished.asked.clone());
        let (cacheable, notices) = (finished.cacheable, finished.notices.clone());
        let read_only = !finished.writes;
        let rights = cx.role.map(|role| Rights::new(cx.catalog, cx.database, role));
        let denied = rights.and_then(|rights| finished.asked.check(&rights).err()).map(Box::new);
        if finished.collated {
            collation::resolve(&mut bound.rel, &mut finished, cx)?;
        }
        padding::resolve(&mut bound.rel, &mut finished)?;
        let plan = optimize::optimize(bound, finished, cx, fraction)?;
        if plan.depth() > MAX_PLAN_DEPTH {
            return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "the statement's plan is nested too deeply")
                .hint("Simplify it, for instance by joining fewer subqueries at a time."));
        }
        Ok(Prepared { plan: Arc::new(plan), command, returns_rows, read_only, relations, cacheable, notices, denied, asked })
    })
}

/// [`asked::Asked::folded_modifiers`] of a query, without planning it.
///
/// # Errors
/// As for the query.
pub fn folded_modifiers(parsed: &Parsed, cx: &PlanContext<'_>) -> Result<Vec<(usize, i32)>> {
    let Statement::Query { ast, .. } = &parsed.statement else { return Ok(Vec::new()) };
    crate::front::with_stack(parsed.depth, || {
        let (bound, finished) = bind::statement(parsed, ast, cx, &mut Vec::new(), bind::Options { is_stored: true, ..Default::default() })?;
        Ok(folded_modifier::of_output(ast, &bound, &finished, cx))
    })
}

/// The collation of each output column of a query, by name; `None` for the default.
///
/// # Errors
/// As for the query; `42P22` if a column is made of texts with different collations.
pub fn output_collations(parsed: &Parsed, cx: &PlanContext<'_>) -> Result<Vec<Option<String>>> {
    let Statement::Query { ast, .. } = &parsed.statement else { return Err(SqlError::internal("only queries have collations")) };
    crate::front::with_stack(parsed.depth, || {
        let options = bind::Options { explicit_collations: true, is_stored: true, ..bind::Options::default() };
        let (bound, mut finished) = bind::statement(parsed, ast, cx, &mut Vec::new(), options)?;
        collation::of_output(&bound, &mut finished, cx)
    })
}
