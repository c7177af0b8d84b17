//! AST → logical tree.
//!
//! ```text
//!   types      type names
//!   coerce     literals, parameters and casts: every coercion becomes explicit here; parameters: their inferred types
//!   scope      what names mean: relations in FROM, columns, CTEs, outer queries
//!   from       FROM: tables, views, subqueries, joins; table_function, records: functions there
//!   query      WITH, set operations, VALUES, ORDER BY, LIMIT, locking; search: SEARCH and CYCLE
//!   select     one SELECT: windows, DISTINCT, the select list; output names are in `names`
//!   system_columns   ctid, xmin, xmax; ctid_lookup: conditions on ctid as conditions on the key
//!   citext           the operators and functions of `text` over `citext`
//!   sort_operator    ORDER BY … USING
//!   group      GROUP BY, grouping sets; group_matching: which expressions equal a group
//!   locking    FOR UPDATE and its kin; cursor_key: the keys of a cursor's rows
//!   expr       expressions
//!   access     arrays, rows, subscripts, fields; whole_row: the name of a relation as a value
//!   call       function calls: scalar, aggregate, window, set-returning; arguments: named and variadic ones; hypothetical: ranks
//!   function_notation   `t.f` for `f(t)`; json_casts: users' casts in `to_json`; release: results of PostgreSQL 18
//!   ordered_set         direct arguments that are computed once for each group; set_neighbors: volatile items beside set-returning calls
//!   routine    calls of users' functions; overloads: which one is meant; inline_function: simple ones as expressions
//!   special    constructs with syntax of their own: EXTRACT, TRIM, IN, ANY, LIKE, rows, …
//!   own        domains, composite values and their fields, constructors of ranges
//!   target     columns of a table as assignment targets; checks, defaults, generated columns; part: assignments within a column
//!   view_target   views as targets of INSERT, UPDATE and DELETE
//!   partition  a partition's rows by its name
//!   insert, modify, merge   INSERT; UPDATE and DELETE; MERGE
//!   arbiters                the target of ON CONFLICT
//!   returning               `old`, `new` and `merge_action()` in RETURNING
//!   virtual_columns         generated columns that are computed when they are read
//!   rights     what the statement asks for; row security
//!   variables  what a procedural block around the statement declares
//!   table_expressions       generated columns, index expressions and predicates outside a statement
//!   stored     expressions and queries that the catalog stores as text; recording, recorded_rows: what is resolved in them; pinned: binds that by id
//!   extension_calls   the schemas of extensions' operators in a stored query, for display
//! ```
//! A [`Binder`] serves one statement. Scopes form a stack, innermost last; a column found in an outer one is just its number.

mod access;
mod arbiters;
mod arguments;
mod call;
mod citext;
mod coerce;
mod ctid_lookup;
pub mod cursor_key;
mod exists;
mod expr;
pub mod extension_calls;
mod from;
mod function_notation;
mod group;
mod group_matching;
mod heirs;
mod hypothetical;
mod implication;
mod inline_function;
mod insert;
mod json_casts;
mod locking;
mod merge;
mod modify;
mod names;
mod once;
mod ordered_set;
mod overloads;
mod own;
mod parameters;
mod part;
mod partition;
mod pinned;
mod populate;
mod query;
mod recorded_rows;
mod recorded_targets;
mod recording;
mod records;
mod recursion;
mod release;
mod returning;
mod rewrite;
mod rights;
mod routine;
mod row_subquery;
mod scope;
mod search;
mod select;
mod set_neighbors;
mod set_operation;
mod sort_operator;
mod special;
mod sql_json;
pub mod stored;
mod system_columns;
pub mod table_expressions;
mod table_function;
mod target;
pub use crate::catalog::types::syntax as types;
pub mod trigger;
pub mod user_casts;
mod user_objects;
mod user_operators;
mod values_order;
mod variables;
pub mod view_reads;
mod view_target;
mod virtual_columns;
mod whole_row;

use std::sync::Arc;

use rustc_hash::FxHashMap;
use sqlparser::ast;
use sqlparser::tokenizer::Span;

use super::logical::*;
use super::modifier::Modifiers;
use super::{Command, PlanContext};
use crate::catalog::collation::is_ordered_by_icu;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::object_locks;
use crate::error::{Result, SqlError, SqlState};
use crate::front::Source;
use crate::front::variables::{TransitionNames, Variables};
use crate::plan::asked::{Asked, Asking};
use crate::types::DataType;
use crate::types::own::{OwnKind, attributes};

pub use citext::{GENERATED_SQL, is_restoring};
pub use names::name_of;
pub(super) use once::first_free_slot;
pub use overloads::variadic_element;
pub use rights::reader_of;
pub(crate) use scope::{CteEntry, Scope};
pub use view_target::{shown_through, shown_through_in};
pub use whole_row::row_null_test;

/// Expression nesting above which a statement is refused: what the recursive walks over bound trees can take on any thread.
const MAX_EXPR_DEPTH: usize = 1200;
/// Views within views.
pub const MAX_VIEW_DEPTH: usize = 500;
/// References to views in one statement, those inside views included. Each is bound by itself, so views that read views multiply.
const MAX_VIEW_REFERENCES: usize = 4096;
/// Columns in one select list (PostgreSQL's limit).
const MAX_COLUMNS: usize = 1664;

/// A bound statement: the tree and its output, in order.
pub struct Bound {
    /// The tree.
    pub rel: Rel,
    /// Visible output columns: number and name.
    pub output: Vec<(ColId, String)>,
    /// What it is.
    pub command: Command,
    /// Rows go to the client.
    pub returns_rows: bool,
}

/// What is left of a binder when the statement is bound.
pub struct Finished {
    /// Columns by number.
    pub cols: Vec<ColInfo>,
    /// Subqueries of expressions.
    pub subqueries: Vec<Subquery>,
    /// Relations that were named, sorted.
    pub(crate) relations: Vec<Oid>,
    /// See `Prepared`.
    pub(crate) cacheable: bool,
    /// Data is written or locked.
    pub(crate) writes: bool,
    /// Warnings.
    pub(crate) notices: Vec<SqlError>,
    /// What the role must be allowed to do.
    pub(crate) asked: Asked,
    /// Some of its texts are not ordered by their bytes (`plan::collation`).
    pub(crate) collated: bool,
}

/// Work that few statements need, and that has to be done before the binder can know whether this one does.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Options {
    /// Each side of an outer join gets a column that shows whether it has a row, for whole-row references.
    pub row_markers: bool,
    /// The `ROW(…)` values that queries return carry the type modifiers of their fields, for `populate_record`.
    pub row_modifiers: bool,
    /// `COLLATE "C"` is kept, because other texts of the statement have another collation.
    pub explicit_collations: bool,
    /// The query is only stored, and may name a materialized view that has no rows yet.
    pub is_stored: bool,
    /// The value is stored in an index or a generated column, so it must not depend on a session's search path.
    pub is_persistent: bool,
    /// Clauses are bound in PostgreSQL's order, because a parameter without a declared type is used twice (see `parameters`).
    pub parameter_order: bool,
}

/// Binds a statement, and binds it again if it turns out to need more [`Options`].
pub(super) fn statement(
    parsed: &crate::front::Parsed,
    tree: &ast::Statement,
    cx: &PlanContext<'_>,
    params: &mut Vec<Option<DataType>>,
    options: Options,
) -> Result<(Bound, Finished)> {
    let (mut declared, mut reuses_parameter) = (params.clone(), false);
    let first = with_options(parsed, tree, cx, params, options, &mut reuses_parameter);
    if !reuses_parameter || declared.iter().all(|ty| ty.is_some_and(|ty| ty != DataType::UNKNOWN)) {
        return first;
    }
    match with_options(parsed, tree, cx, &mut declared, Options { parameter_order: true, ..options }, &mut reuses_parameter) {
        Ok(second) => {
            *params = declared;
            Ok(second)
        }
        Err(_) => first,
    }
}

/// Sets `reuses_parameter` if the statement names a parameter that has a type already.
fn with_options(
    parsed: &crate::front::Parsed,
    tree: &ast::Statement,
    cx: &PlanContext<'_>,
    params: &mut Vec<Option<DataType>>,
    mut options: Options,
    reuses_parameter: &mut bool,
) -> Result<(Bound, Finished)> {
    let declared = params.clone();
    loop {
        let mut binder = Binder { options, ..Binder::new(cx, &parsed.source, params).with_variables(parsed.variables.clone()) };
        binder.finds_routines = cx.role.is_some() || options.is_stored;
        binder.follows_release = cx.role.is_some();
        binder.fixed_release = parsed.variables.as_ref().and_then(|variables| variables.fixed_release);
        let is_generated = parsed.source.text().starts_with(GENERATED_SQL);
        let keeps_citext = is_generated || parsed.variables.as_ref().is_some_and(|variables| variables.keeps_citext);
        if !options.is_stored && !keeps_citext {
            binder.citext_fallback = citext::Fallback::Text;
        }
        let bound = binder.statement(tree);
        *reuses_parameter |= binder.wanted.parameter_order;
        let bound = bound?;
        let (markers, collations) = (binder.wanted.row_markers, binder.wanted.explicit_collations && binder.is_collated());
        if !markers && !collations && !binder.wanted.row_modifiers {
            return Ok((bound, binder.finish()?));
        }
        options.row_markers |= markers;
        options.row_modifiers |= binder.wanted.row_modifiers;
        options.explicit_collations |= collations;
        params.clone_from(&declared);
    }
}

/// Whether a type, or a part of it, may have another collation than the default one.
fn may_have_collation(ty: DataType) -> bool {
    ty.is_own() || ty.element().unwrap_or(ty) == DataType::NAME
}

/// Binds one statement.
pub struct Binder<'a> {
    pub(super) cx: &'a PlanContext<'a>,
    pub(super) source: Source,
    pub(super) cols: Vec<ColInfo>,
    pub(super) params: &'a mut Vec<Option<DataType>>,
    pub(super) scopes: Vec<Scope>,
    pub(super) ctes: Vec<CteEntry>,
    pub(super) cte_count: usize,
    pub(super) subqueries: Vec<Subquery>,
    pub(super) spans: FxHashMap<ColId, (Span, String)>,
    pub(super) relations: Vec<Oid>,
    pub(super) cacheable: bool,
    pub(super) writes: bool,
    pub(super) lock_targets: Vec<object_locks::Target>,
    pub(super) notices: Vec<SqlError>,
    pub(super) view_depth: usize,
    pub(super) view_references: usize,
    /// The queries of the views that are named so far, so that each is parsed once.
    pub(super) view_queries: FxHashMap<Oid, std::sync::Arc<crate::front::Parsed>>,
    pub(super) expr_depth: usize,
    /// Locking clauses of the query whose FROM is being bound.
    pub(super) from_locks: Vec<locking::LockingClause>,
    /// Those that the next query to be bound takes over from the one around it.
    pub(super) pushed_locks: Vec<locking::LockingClause>,
    /// Fields of columns that hold anonymous records.
    pub(super) records: FxHashMap<ColId, whole_row::RecordFields>,
    /// Columns of functions in FROM that are attributes of a composite type: the type, and the attribute's number from 1.
    pub(super) attribute_columns: FxHashMap<ColId, (DataType, u32)>,
    /// What this binding does beyond the usual.
    pub(super) options: Options,
    /// What it has turned out to need.
    pub(super) wanted: Options,
    /// The OID of the table that each row is in, by the first column of a table that others inherit from.
    pub(super) oids_of_heirs: FxHashMap<ColId, ColId>,
    /// The columns of the primary key of an inheritance parent in FROM, by its first column.
    pub(super) keys_of_parents: FxHashMap<ColId, Vec<ColId>>,
    /// A column that `*` leaves out and that can be named all the same, by the first column that its table shows.
    pub(super) unlisted: FxHashMap<ColId, scope::ScopeCol>,
    /// The system columns of a relation, by the first column that it shows.
    pub(super) system_rows: FxHashMap<ColId, system_columns::SystemRow>,
    /// The statement names a `ctid`.
    pub(super) has_ctid: bool,
    /// What the stars of subqueries stand for, for the names of output columns.
    pub(super) star_names: names::StarNames,
    /// See [`Asked::untracked_xmin`].
    pub(super) untracked_xmin: Vec<Oid>,
    /// The table that UPDATE or DELETE has found last.
    pub(super) changed: Option<Arc<RelationDescriptor>>,
    /// The heir that is changed in the place of its parent.
    pub(super) heir: Option<Arc<RelationDescriptor>>,
    /// Its FROM or USING, where the heirs must see the same rows.
    pub(super) shared_from: heirs::SharedFrom,
    /// Columns that joins have merged, and what they are made of.
    pub(super) merged: FxHashMap<ColId, crate::plan::expr::Expr>,
    /// Columns that a view computes from those of the table that is written through it.
    pub(super) computed: FxHashMap<ColId, crate::plan::expr::Expr>,
    /// What has been resolved so far, if the statement is bound only to be stored.
    pub(super) recording: Option<Box<recording::Recording>>,
    /// What the statement asks for.
    pub(super) asked: Asking,
    /// Tables whose policies are being bound.
    pub(super) guarding: Vec<Oid>,
    /// What the procedural block declares that the statement stands in.
    pub(super) variables: Option<Arc<Variables>>,
    /// The transition tables of the trigger whose function has the statement.
    pub(super) transition: Option<Arc<TransitionNames>>,
    /// COLLATE stands somewhere as a call, or a table has a column that ICU orders.
    pub(super) collated: bool,
    /// A table has a column with a collation of its own, and a function changes or ignores case: the collation may decide how.
    pub(super) has_column_collations: bool,
    pub(super) has_case: bool,
    /// An expression has a type that [`may_have_collation`].
    pub(super) has_type_collations: bool,
    /// The text is a user's, in which names can mean users' routines.
    pub(super) finds_routines: bool,
    /// What happens in such a text if the search path lacks the schema of `citext`.
    pub(super) citext_fallback: citext::Fallback,
    /// The qualifier of the operator or function that is being resolved.
    pub(super) qualifier: citext::Qualifier,
    /// Functions give the results of the session's `postgresql_version` (see `release`).
    pub(super) follows_release: bool,
    /// They give those of this release instead, in the body of an immutable routine.
    pub(super) fixed_release: Option<crate::types::release::Release>,
    /// The type modifier of each parameter that stands for a variable.
    pub(super) parameter_modifiers: Vec<i32>,
    /// The functions whose bodies are being inlined, and how many more calls may be.
    pub(super) inlining: Vec<Oid>,
    pub(super) inlinings_left: usize,
    /// The operators and casts of the database's users.
    pub(super) user_objects: &'a [Arc<crate::catalog::user_objects::UserObject>],
    /// Which of them the syntax that is being bound sees.
    pub(super) site: user_objects::Site,
    pub(super) has_inlined: bool,
    /// The columns that names have referred to. Those in the arguments of an aggregate decide its query, even if binding drops them.
    pub(super) named_columns: Vec<ColId>,
}

impl<'a> Binder<'a> {
    /// A binder for one statement of `source`.
    pub fn new(cx: &'a PlanContext<'a>, source: &Source, params: &'a mut Vec<Option<DataType>>) -> Self {
        Binder {
            cx,
            source: source.clone(),
            cols: Vec::new(),
            params,
            scopes: Vec::new(),
            ctes: Vec::new(),
            cte_count: 0,
            subqueries: Vec::new(),
            spans: FxHashMap::default(),
            relations: Vec::new(),
            cacheable: true,
            writes: false,
            lock_targets: Vec::new(),
            notices: Vec::new(),
            view_depth: 0,
            view_references: 0,
            view_queries: FxHashMap::default(),
            expr_depth: 0,
            from_locks: Vec::new(),
            pushed_locks: Vec::new(),
            records: FxHashMap::default(),
            attribute_columns: FxHashMap::default(),
            options: Options::default(),
            wanted: Options::default(),
            oids_of_heirs: FxHashMap::default(),
            keys_of_parents: FxHashMap::default(),
            unlisted: FxHashMap::default(),
            system_rows: FxHashMap::default(),
            has_ctid: false,
            star_names: names::StarNames::new(),
            untracked_xmin: Vec::new(),
            changed: None,
            heir: None,
            shared_from: heirs::SharedFrom::No,
            merged: FxHashMap::default(),
            computed: FxHashMap::default(),
            recording: None,
            asked: Asking::default(),
            guarding: Vec::new(),
            variables: None,
            transition: None,
            collated: false,
            has_column_collations: false,
            has_case: false,
            has_type_collations: false,
            finds_routines: true,
            citext_fallback: citext::Fallback::Never,
            qualifier: citext::Qualifier::None,
            follows_release: false,
            fixed_release: None,
            parameter_modifiers: Vec::new(),
            inlining: Vec::new(),
            user_objects: cx.catalog.user_objects_of(cx.database),
            site: Default::default(),
            inlinings_left: inline_function::CALLS_MAX,
            has_inlined: false,
            named_columns: Vec::new(),
        }
    }

    /// The same for a statement that may name these variables.
    pub(crate) fn with_variables(self, variables: Option<Arc<Variables>>) -> Self {
        let transition = variables.as_ref().and_then(|variables| variables.transition().cloned());
        Binder { variables: variables.filter(|variables| !variables.is_only_transition()), transition, ..self }
    }

    /// Binds a query or DML statement.
    pub fn statement(&mut self, statement: &ast::Statement) -> Result<Bound> {
        let bound = self.at_statement(statement, Self::statement_of_kind)?;
        if self.writes {
            modify::must_write_at_top(&bound.rel, &self.subqueries)?;
        }
        Ok(bound)
    }

    fn statement_of_kind(&mut self, statement: &ast::Statement) -> Result<Bound> {
        match statement {
            ast::Statement::Query(query) => {
                if let Some(call) = routine::called_procedure(query) {
                    return self.procedure_call(call);
                }
                let (mut rel, output, command) = self.top_query(query)?;
                self.describe_rows_for_variables(&mut rel);
                let returns_rows = command == Command::Select || !output.is_empty();
                Ok(Bound { rel, output, command, returns_rows })
            }
            ast::Statement::Insert(insert) => self.dml(Command::Insert, |b| b.insert(insert)),
            ast::Statement::Update(update) => self.dml(Command::Update, |b| b.update(update)),
            ast::Statement::Delete(delete) => self.dml(Command::Delete, |b| b.delete(delete)),
            ast::Statement::Merge(merge) => self.dml(Command::Merge, |b| b.merge(merge)),
            _ => Err(SqlError::unsupported("this statement")),
        }
    }

    fn dml(&mut self, command: Command, bind: impl FnOnce(&mut Self) -> Result<(Rel, Vec<(ColId, String)>)>) -> Result<Bound> {
        let (rel, output) = bind(self)?;
        Ok(Bound { rel, returns_rows: !output.is_empty(), output, command })
    }

    /// Ends binding: parameters that nothing gave a type to are an error.
    pub fn finish(mut self) -> Result<Finished> {
        for (n, ty) in self.params.iter().enumerate() {
            if ty.is_none_or(|t| t == DataType::UNKNOWN) {
                return Err(SqlError::new(
                    SqlState::INDETERMINATE_DATATYPE,
                    format!("could not determine data type of parameter ${}", n + 1),
                ));
            }
        }
        self.relations.sort_unstable();
        self.relations.dedup();
        let collated = self.is_collated();
        let mut asked = self.asked.finish(&self.cols);
        asked.lock_targets = self.lock_targets;
        self.untracked_xmin.sort_unstable();
        self.untracked_xmin.dedup();
        asked.untracked_xmin = self.untracked_xmin;
        asked.omits_collate = self.wanted.explicit_collations;
        asked.has_collations = collated
            || asked.omits_collate
            || self.has_column_collations
            || self.has_type_collations
            || self.cols.iter().any(|col| may_have_collation(col.ty));
        Ok(Finished {
            cols: self.cols,
            subqueries: self.subqueries,
            relations: self.relations,
            cacheable: self.cacheable,
            writes: self.writes,
            notices: self.notices,
            asked,
            collated,
        })
    }

    /// Whether a collation may decide an order or a case.
    pub(super) fn is_collated(&self) -> bool {
        let catalog = self.cx.catalog;
        let is_ordered = |id: &Oid| catalog.relations.get(id).is_some_and(|relation| is_ordered_by_icu(catalog, relation));
        let has_fields = |col: &ColInfo| self.has_fields_ordered_by_icu(col.ty);
        let has_locale = crate::catalog::locale::of(catalog, self.cx.database).is_some_and(|locale| locale.order().is_some());
        has_locale || self.collated || self.has_case || self.relations.iter().any(is_ordered) || self.cols.iter().any(has_fields)
    }

    /// Whether values of a type are or contain rows of a table with a column that ICU orders.
    pub(super) fn has_fields_ordered_by_icu(&self, ty: DataType) -> bool {
        if !ty.is_own() {
            return false;
        }
        let (catalog, mut types, mut next) = (self.cx.catalog, vec![ty], 0);
        while let Some(&ty) = types.get(next) {
            let row = ty.base().element().unwrap_or(ty).base();
            if let Some(OwnKind::Row(id)) = row.own_kind()
                && catalog.relations.get(&id).is_some_and(|table| is_ordered_by_icu(catalog, table))
            {
                return true;
            }
            for attribute in attributes(row).unwrap_or_default().iter().flatten() {
                if attribute.ty.is_own() && !types.contains(&attribute.ty) {
                    types.push(attribute.ty);
                }
            }
            next += 1;
        }
        false
    }

    pub(super) fn column(&mut self, name: impl Into<String>, ty: DataType, typmod: i32) -> ColId {
        self.cols.push(ColInfo { name: name.into(), ty, typmod, origin: None, not_null: false });
        self.cols.len() - 1
    }

    /// A column for the values of an expression, with their modifier and, if they are records, their fields.
    pub(super) fn column_for(&mut self, name: impl Into<String>, value: &crate::plan::expr::Expr) -> ColId {
        let id = self.column(name, value.ty(), self.modifier_of(value));
        if let Some(fields) = self.record_fields(value) {
            self.records.insert(id, fields);
        }
        id
    }

    pub(super) fn modifiers(&self) -> Modifiers<'_> {
        Modifiers { cols: &self.cols, subqueries: &self.subqueries }
    }

    pub(super) fn column_expr(&self, id: ColId) -> crate::plan::expr::Expr {
        match self.computed.get(&id) {
            Some(value) => value.clone(),
            None => crate::plan::expr::Expr::Column { ordinal: id, ty: self.cols[id].ty },
        }
    }

    /// An error with the position of a piece of syntax.
    pub(super) fn at(&self, span: Span, error: SqlError) -> SqlError {
        // A view's text is not the client's: positions in it would mislead.
        if self.view_depth > 0 { error } else { self.source.at(error, span) }
    }

    pub(super) fn fail<T>(&self, span: Span, code: SqlState, message: impl Into<String>) -> Result<T> {
        Err(self.at(span, SqlError::new(code, message)))
    }

    pub(super) fn unsupported<T>(&self, span: Span, feature: impl std::fmt::Display) -> Result<T> {
        Err(self.at(span, SqlError::unsupported(feature)))
    }
}
