//! Expressions and queries that the catalog stores as text: what DDL needs of the binder.

use sqlparser::ast::{self, ObjectName, ObjectNamePart, Spanned, TableFactor};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::citext::Fallback;
use super::recording::Recording;
use super::scope::{Found, RelEntry, RelKind, Scope, ScopeCol};
use crate::catalog::collation::Order;
use crate::catalog::descriptor::*;
use crate::catalog::pinned::{self, identifier};
use crate::catalog::system_18;
use crate::catalog::types::{DomainDescriptor, references};
use crate::error::{Result, SqlError, SqlState};
use crate::front::{Parsed, Source, Statement};
use crate::functions::Volatility;
use crate::grammar::CloneTree;
use crate::plan::PlanContext;
use crate::plan::collation::stored::resolve_scalar;
use crate::plan::expr::Expr;
use crate::plan::logical::{ColInfo, any, has_subquery};
use crate::types::DataType;
use crate::types::casts::{CastContext, CastMethod, ElementCast, find_cast};
use crate::types::release::Release;

/// A column that a stored expression may name; the bound expression's `Column { ordinal }` is its place in the slice.
pub type Named<'a> = (&'a str, DataType, i32);

/// What a stored expression is for: decides what it may contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// DEFAULT: no columns.
    Default,
    /// CHECK.
    Check,
    /// GENERATED … STORED: immutable.
    Generated,
    /// A partition key or a region: immutable, and computed where no routine can be called.
    PartitionKey,
    /// Partial index predicate: immutable.
    Predicate,
    /// Key of an index: immutable.
    Key,
    /// COPY FROM … WHERE.
    CopyFilter,
    /// `ALTER COLUMN … TYPE … USING`.
    Transform,
    /// Anything: SPLIT AT values, EXECUTE arguments.
    Other,
}

impl Purpose {
    /// The error message for an expression that is not immutable, if it must be.
    fn immutability_error(self) -> Option<&'static str> {
        match self {
            Purpose::Generated => Some("generation expression is not immutable"),
            Purpose::PartitionKey => Some("functions in partition key expression must be marked IMMUTABLE"),
            Purpose::Predicate => Some("functions in index predicate must be marked IMMUTABLE"),
            Purpose::Key => Some("functions in index expression must be marked IMMUTABLE"),
            _ => None,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Purpose::Default => "DEFAULT expressions",
            Purpose::Check => "check constraints",
            Purpose::Generated => "column generation expressions",
            Purpose::PartitionKey => "partition key expressions",
            Purpose::Predicate => "index predicates",
            Purpose::Key => "index expressions",
            Purpose::CopyFilter => "COPY FROM WHERE conditions",
            Purpose::Transform => "transform expressions",
            Purpose::Other => "this expression",
        }
    }
}

/// Binds a scalar expression given as text. `expected`: assigned to a column of this name, type and modifier; `None` keeps its own type
/// (untyped literals become text).
///
/// # Errors
/// As for any expression; `42P17` for a function that is not immutable where it must be.
pub fn bind_text(cx: &PlanContext<'_>, text: &str, columns: &[Named<'_>], purpose: Purpose, expected: Option<Named<'_>>) -> Result<Expr> {
    let (source, expr) = crate::front::parse_expression(text)?;
    let (bound, _) = bind_scalar(cx, &source, &expr, columns, purpose, expected, Manner::Stored)?;
    finished(cx, bound, columns, purpose)
}

/// Checks an expression as [`bind_ast`] does, and writes it down so that it means the same for good.
pub fn stored_text(
    cx: &PlanContext<'_>,
    expr: &ast::Expr,
    columns: &[Named<'_>],
    purpose: Purpose,
    expected: Option<Named<'_>>,
) -> Result<String> {
    let text = recorded_text(cx, expr, columns, purpose, expected, Manner::Recorded)?;
    if let Some(message) = purpose.immutability_error() {
        let computed = bind_ast(cx, &Source::new(""), expr, columns, purpose, None)?;
        let is_call = |e: &Expr| matches!(e, Expr::ExecutorCall { function, .. } if crate::plan::routine::is_routine(function.0));
        if purpose == Purpose::PartitionKey && any(&computed, &is_call) {
            let error = SqlError::unsupported(format!("a function that cannot be inlined in {}", purpose.name()));
            return Err(error.hint("Use a function in SQL whose body is one expression without subqueries. If it calls other functions of users, write it as RETURN expression."));
        }
        // How the column takes the value does not count. Definitions of earlier releases are not checked, so that their tables stay writable.
        let own = match bind_scalar(cx, &Source::new(""), expr, columns, purpose, None, Manner::NotInlined) {
            Ok((declared, _)) => crate::plan::optimize::fold::fold(declared, cx),
            Err(_) => computed,
        };
        if any(&own, &|e| matches!(e, Expr::Cast { from, to, .. } if !is_immutable_cast(*from, *to))) {
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
    }
    Ok(text)
}

/// As [`stored_text`], for an expression that the catalog has accepted before.
pub fn rewritten_text(
    cx: &PlanContext<'_>,
    expr: &ast::Expr,
    columns: &[Named<'_>],
    purpose: Purpose,
    expected: Option<Named<'_>>,
) -> Result<String> {
    recorded_text(cx, expr, columns, purpose, expected, Manner::Migrated)
}

fn recorded_text(
    cx: &PlanContext<'_>,
    expr: &ast::Expr,
    columns: &[Named<'_>],
    purpose: Purpose,
    expected: Option<Named<'_>>,
    manner: Manner,
) -> Result<String> {
    let (bound, recording) = match (bind_scalar(cx, &Source::new(""), expr, columns, purpose, expected, manner), expected) {
        // A user's cast that assigns the value to its column is stored as a written cast.
        (Err(error), Some((_, ty, _))) if error.message.contains(super::user_objects::UNPINNED) => {
            let data_type = ast::DataType::Custom(ObjectName::from(vec![references::type_reference(ty)]), vec![]);
            let value = Box::new(ast::Expr::Nested(Box::new(expr.clone_tree())));
            let cast = ast::Expr::Cast { kind: ast::CastKind::DoubleColon, expr: value, data_type, format: None };
            return recorded_text(cx, &cast, columns, purpose, expected, manner);
        }
        (outcome, _) => outcome?,
    };
    let recording = recording.unwrap_or_default();
    let write = |pins: bool| {
        let mut stored = expr.clone_tree();
        recording.write(&mut stored, cx, pins);
        stored.to_string()
    };
    checked_form(write, |text| {
        let (source, stored) = crate::front::parse_expression(text)?;
        Ok(bind_scalar(cx, &source, &stored, columns, purpose, expected, Manner::Stored)?.0.ty() == bound.ty())
    })
}

/// The pinned form that `write` gives. `has_same_types` binds it again.
///
/// A pinned form that fails this check is a bug, which debug builds report. Release builds store the older form instead, which still works.
fn checked_form(write: impl Fn(bool) -> String, has_same_types: impl Fn(&str) -> Result<bool>) -> Result<String> {
    let text = write(true);
    let outcome = has_same_types(&text);
    crate::cancel::check()?;
    match outcome {
        Ok(true) => Ok(text),
        failure if cfg!(debug_assertions) => Err(SqlError::internal(format!("pinning has changed a definition ({failure:?}): {text}"))),
        _ => Ok(write(false)),
    }
}

/// Whether PostgreSQL marks the function of a cast as immutable. The others depend on settings or on the catalog.
fn is_immutable_cast(from: DataType, to: DataType) -> bool {
    use DataType as T;
    let (from, to) = (from.base(), to.base());
    let has_stable_output = |ty: DataType| {
        let is_built = ty.is_own() || ty.is_array() || ty.is_range() || ty.is_multirange() || ty.is_reg();
        is_built || matches!(ty, T::DATE | T::TIMESTAMP | T::TIMESTAMPTZ | T::INTERVAL | T::MONEY | T::ACLITEM | T::RECORD)
    };
    match find_cast(from, to, CastContext::Explicit).map(|cast| cast.method) {
        _ if from == to => true,
        None | Some(CastMethod::Relabel | CastMethod::Array(ElementCast::Relabel)) => true,
        Some(CastMethod::Array(_)) => from.element().zip(to.element()).is_none_or(|(from, to)| is_immutable_cast(from, to)),
        Some(_) if to.is_string() => !has_stable_output(from),
        Some(_) if from.is_string() => !has_stable_output(to) && !references::is_read_by_settings(to),
        Some(_) => ![from, to].iter().any(|ty| matches!(*ty, T::TIMESTAMPTZ | T::MONEY)) && (from, to) != (T::TIME, T::TIMETZ),
    }
}

/// As [`bind_text`], from syntax.
pub fn bind_ast(
    cx: &PlanContext<'_>,
    source: &Source,
    expr: &ast::Expr,
    columns: &[Named<'_>],
    purpose: Purpose,
    expected: Option<Named<'_>>,
) -> Result<Expr> {
    let (bound, _) = bind_scalar(cx, source, expr, columns, purpose, expected, Manner::Written)?;
    finished(cx, bound, columns, purpose)
}

/// Applies collations and folds constants.
fn finished(cx: &PlanContext<'_>, mut bound: Expr, columns: &[Named<'_>], purpose: Purpose) -> Result<Expr> {
    // The others need their table: see `table_expressions`.
    if purpose.immutability_error().is_none() {
        resolve_collations(cx, &mut bound, columns, &[])?;
    }
    Ok(crate::plan::optimize::fold::fold(bound, cx))
}

/// Applies collations to a bound expression. `declared` has the descriptors of `columns`, if they are a table's.
/// Answers the order of its value, if that is not by bytes.
pub(super) fn resolve_collations(
    cx: &PlanContext<'_>,
    bound: &mut Expr,
    columns: &[Named<'_>],
    declared: &[ColumnDescriptor],
) -> Result<Option<Order>> {
    let info = |(_, ty, typmod): &Named<'_>| ColInfo { name: String::new(), ty: *ty, typmod: *typmod, origin: None, not_null: false };
    resolve_scalar(bound, &mut columns.iter().map(info).collect(), declared, cx)
}

/// What the text of a scalar expression is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Manner {
    /// A user's.
    Written,
    /// The same, about to be stored.
    Recorded,
    /// The catalog's.
    Stored,
    /// The catalog's, about to be stored again. Functions and operators that users have created since must not capture its names.
    Migrated,
    /// A user's or the catalog's, bound only to see what its functions are declared as.
    NotInlined,
}

/// The same before constants are folded. Returns what was resolved, if it is recorded.
pub(super) fn bind_scalar(
    cx: &PlanContext<'_>,
    source: &Source,
    expr: &ast::Expr,
    columns: &[Named<'_>],
    purpose: Purpose,
    expected: Option<Named<'_>>,
    manner: Manner,
) -> Result<(Expr, Option<Box<Recording>>)> {
    let mut params = Vec::new();
    let mut binder = Binder::new(cx, source, &mut params);
    binder.options.explicit_collations = true;
    binder.options.is_persistent = purpose.immutability_error().is_some();
    binder.recording = matches!(manner, Manner::Recorded | Manner::Migrated).then(Box::default);
    binder.finds_routines = !matches!(manner, Manner::Stored | Manner::Migrated);
    binder.citext_fallback = match (manner, purpose) {
        (Manner::Recorded, _) => Fallback::of_definition(cx.session),
        (Manner::Written, Purpose::CopyFilter | Purpose::Transform | Purpose::Other) => Fallback::Text,
        _ => Fallback::Never,
    };
    if manner == Manner::NotInlined {
        binder.inlinings_left = 0;
    }
    let mut cols = Vec::new();
    for (name, ty, typmod) in columns {
        let id = binder.column(*name, *ty, *typmod);
        cols.push(ScopeCol { name: (*name).to_owned(), id });
    }
    let place = purpose.name();
    // Whatever the table's OID will be.
    let oid = matches!(purpose, Purpose::Check | Purpose::Generated | Purpose::PartitionKey).then_some(0);
    let entry = RelEntry {
        name: String::new(),
        schema: None,
        oid,
        cols: cols.clone(),
        scalar: false,
        table: None,
        kind: RelKind::Relation,
        presence: Default::default(),
    };
    binder.scopes.push(Scope {
        entries: vec![entry],
        star: cols,
        no_aggregates: Some(place),
        no_windows: Some(place),
        no_sets: Some(place),
        ..Scope::default()
    });
    let bound = match binder.expr(expr) {
        Err(error) if purpose == Purpose::Default && error.code == SqlState::UNDEFINED_COLUMN => {
            return Err(SqlError {
                message: "cannot use column reference in DEFAULT expression".into(),
                code: SqlState::FEATURE_NOT_SUPPORTED,
                ..error
            });
        }
        bound => bound?,
    };
    if has_subquery(&bound) {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot use subquery in {}", place.trim_end_matches('s'))));
    }
    if any(&bound, &|e| matches!(e, Expr::Param { .. })) && purpose != Purpose::Other {
        return Err(SqlError::new(SqlState::UNDEFINED_PARAMETER, "there is no parameter $1"));
    }
    if let Some(message) = purpose.immutability_error() {
        let changing = any(&bound, &|e| match e {
            // PostgreSQL inlines `text || x` as a cast of `x` to text.
            Expr::Call { function, args, .. } if matches!(function.0.name, "textanycat" | "anytextcat") => {
                args.iter().any(|arg| !is_immutable_cast(arg.ty(), DataType::TEXT))
            }
            Expr::Call { function, .. } | Expr::ExecutorCall { function, .. } => function.0.volatility != Volatility::Immutable,
            _ => false,
        });
        if changing && binder.has_inlined {
            // A function that is declared immutable counts as that, whatever its body calls.
            bind_scalar(cx, source, expr, columns, purpose, None, Manner::NotInlined)?;
        } else if changing {
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
    }
    let bound = match (expected, purpose) {
        (Some((name, ty, typmod)), Purpose::Default) => {
            let from = bound.ty();
            match binder.try_coerce(bound, ty, typmod, crate::types::casts::CastContext::Assignment, expr.span())? {
                Some(e) => e,
                None => {
                    let message = format!("column \"{name}\" is of type {} but default expression is of type {}", ty.name(), from.name());
                    return Err(
                        SqlError::new(SqlState::DATATYPE_MISMATCH, message).hint("You will need to rewrite or cast the expression.")
                    );
                }
            }
        }
        (Some((name, ty, typmod)), _) => binder.assign(bound, name, ty, typmod, expr.span())?,
        (None, Purpose::Check) => binder.boolean(bound, "CHECK", Span::empty())?,
        (None, Purpose::Predicate) => binder.boolean(bound, "WHERE", Span::empty())?,
        (None, Purpose::CopyFilter) => binder.boolean(bound, "WHERE", sqlparser::ast::Spanned::span(expr))?,
        (None, _) => binder.settle(bound)?,
    };
    Ok((bound, binder.recording.take()))
}

/// A check of a domain. `VALUE` has the collation of the base type, not the domain's own.
pub(super) fn bind_domain_check(cx: &PlanContext<'_>, text: &str, domain: &DomainDescriptor) -> Result<Expr> {
    let (source, expr) = crate::front::parse_expression(text)?;
    let columns = [("value", domain.base.base(), domain.typmod)];
    let (mut bound, _) = bind_scalar(cx, &source, &expr, &columns, Purpose::Check, None, Manner::Stored)?;
    let value = ColumnDescriptor { collation: cx.catalog.domain_collation(domain.base).map(str::to_owned), ..ColumnDescriptor::default() };
    resolve_collations(cx, &mut bound, &columns, &[value])?;
    Ok(crate::plan::optimize::fold::fold(bound, cx))
}

/// Column `ordinal` of a row, whose values become those of a domain, or of an array of one.
pub fn bind_domain(cx: &PlanContext<'_>, ordinal: usize, ty: DataType) -> Result<Expr> {
    let source = Source::new("");
    let mut params = Vec::new();
    Binder::new(cx, &source, &mut params).checked(Expr::Column { ordinal, ty: ty.stored() }, ty)
}

/// The default of a column (its expression, or the next value of its identity sequence), coerced to it.
pub fn bind_default(cx: &PlanContext<'_>, column: &ColumnDescriptor) -> Result<Expr> {
    let source = Source::new("");
    let mut params = Vec::new();
    let mut binder = Binder::new(cx, &source, &mut params);
    binder.options.explicit_collations = true;
    let mut expr = binder.default_value(column)?;
    resolve_collations(cx, &mut expr, &[], &[])?;
    Ok(crate::plan::optimize::fold::fold(expr, cx))
}

/// A view's query, checked and written down.
#[derive(Clone, Debug)]
pub struct StoredQuery {
    /// The query in its stored form.
    pub text: String,
    /// Its output: name, type, modifier.
    pub columns: Vec<(String, DataType, i32)>,
    /// Relations it reads.
    pub depends_on: Vec<Oid>,
}

/// Binds a view's query and gives it its stored form, which is pinned if the cluster version allows that.
///
/// # Errors
/// As for the query; `42P16` when two output columns have one name.
pub fn store_query(cx: &PlanContext<'_>, parsed: &Parsed) -> Result<StoredQuery> {
    record_query(cx, parsed, Box::default())
}

/// As [`store_query`], for a query that an earlier release has stored.
pub fn migrate_query(cx: &PlanContext<'_>, parsed: &Parsed) -> Result<StoredQuery> {
    record_query(cx, parsed, Box::new(Recording::of_migration()))
}

fn record_query(cx: &PlanContext<'_>, parsed: &Parsed, recording: Box<Recording>) -> Result<StoredQuery> {
    // Only the body of a routine has variables.
    let ((Statement::Query { ast: tree, as_of: None }, _) | (Statement::Dml(tree), Some(_))) = (&parsed.statement, &parsed.variables)
    else {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "views must not contain data-modifying statements in WITH"));
    };
    if parsed.parameters > 0 && parsed.variables.is_none() {
        return Err(SqlError::new(SqlState::UNDEFINED_PARAMETER, "there is no parameter $1"));
    }
    crate::front::with_stack(parsed.depth, || {
        let (shape, recording) = bind_query(cx, parsed, &parsed.source, tree, recording)?;
        let write = |pins: bool| {
            let mut copy: ast::Statement = (**tree).clone_tree();
            recording.write(&mut copy, cx, pins);
            qualify(cx, &mut copy, &recording, pins);
            copy.to_string()
        };
        let text = checked_form(write, |text| {
            let Some(stored) = crate::front::parse_one(text)? else { return Ok(false) };
            let (Statement::Query { ast: tree, .. } | Statement::Dml(tree)) = &stored.statement else { return Ok(false) };
            let mut check = Box::<Recording>::default();
            check.is_check = true;
            let (again, _) = crate::front::with_stack(stored.depth, || bind_query(cx, parsed, &stored.source, tree, check))?;
            Ok(again.columns == shape.columns)
        })?;
        Ok(StoredQuery { text, ..shape })
    })
}

/// The literals of a query or DML statement, as it reads them. There are none if it cannot be bound.
pub fn literals(cx: &PlanContext<'_>, parsed: &Parsed, parameters: &[DataType]) -> Vec<references::TypedLiteral> {
    let (Statement::Query { ast: tree, .. } | Statement::Dml(tree)) = &parsed.statement else { return Vec::new() };
    crate::front::with_stack(parsed.depth, || {
        let mut params = parameters.iter().copied().map(Some).collect();
        let mut binder = Binder::new(cx, &parsed.source, &mut params);
        binder.recording = Some(Box::default());
        binder.statement(tree).ok().and(binder.recording.take()).map(|recording| recording.literals).unwrap_or_default()
    })
}

/// The columns and relations of a query, without its text, and `recording` with what was resolved.
fn bind_query(
    cx: &PlanContext<'_>,
    written: &Parsed,
    source: &Source,
    query: &ast::Statement,
    recording: Box<Recording>,
) -> Result<(StoredQuery, Box<Recording>)> {
    let mut params = Vec::new();
    let mut binder = Binder::new(cx, source, &mut params).with_variables(written.variables.clone());
    binder.finds_routines = !recording.migrates;
    if !recording.is_check {
        binder.citext_fallback = Fallback::of_definition(cx.session);
    }
    binder.recording = Some(recording);
    let bound = binder.statement(query)?;
    // Names that occur twice are left to the caller, whose column list may rename them.
    let columns = bound.output.iter().map(|(id, name)| (name.clone(), binder.cols[*id].ty, binder.cols[*id].typmod)).collect();
    let mut depends_on = std::mem::take(&mut binder.relations);
    depends_on.sort_unstable();
    depends_on.dedup();
    Ok((StoredQuery { text: String::new(), columns, depends_on }, binder.recording.take().unwrap_or_default()))
}

/// Qualifies the relations that are not pinned: those of the system, and all unless `pins`.
fn qualify(cx: &PlanContext<'_>, statement: &mut ast::Statement, recording: &Recording, pins: bool) {
    let source = Source::new("");
    let mut params = Vec::new();
    let mut binder = Binder::new(cx, &source, &mut params);
    binder.finds_routines = !recording.migrates;
    pinned::each_factor(statement, |factor| {
        let TableFactor::Table { name, args: None, .. } = factor else { return };
        let [.., ObjectNamePart::Identifier(last)] = &name.0[..] else { return };
        let is_named = recording.named_at.contains_key(&super::scope::name_span(name).start);
        if !is_named || pinned::relation_oid(name).is_some() {
            return;
        }
        let (mark, schema) = match binder.relation(name) {
            Ok(Found::System(table, schema)) => {
                let mark = system_18::mark_of(&table).filter(|(release, _)| pins || *release == Release::Pg18);
                (mark.map(|(_, mark)| identifier(mark)), schema)
            }
            Ok(Found::Relation(_, schema)) => (None, schema),
            Err(_) => return,
        };
        *name = ObjectName::from(mark.into_iter().chain([identifier(&schema), identifier(&last.value)]).collect::<Vec<_>>());
    });
}

/// Columns of a table for [`bind_text`], in descriptor order.
pub fn columns_of(table: &TableDescriptor) -> Vec<Named<'_>> {
    table.columns.iter().map(|c| (c.name.as_str(), c.ty, c.typmod)).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::catalog::snapshot::CatalogSnapshot;
    use crate::functions::SessionView;

    fn with_context<T>(work: impl FnOnce(&PlanContext<'_>) -> T) -> T {
        let mut catalog = CatalogSnapshot::default();
        let schema =
            SchemaDescriptor { id: 2200, database: 5, name: "public".into(), owner: 10, comment: None, ..SchemaDescriptor::default() };
        catalog.schemas.insert(2200, Arc::new(schema));
        let column = |id: u32, name: &str, ty| ColumnDescriptor {
            id,
            name: name.into(),
            ty,
            typmod: -1,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            owned_sequence: None,
            missing_value: None,
            hidden: false,
            comment: None,
            ..ColumnDescriptor::default()
        };
        let primary = IndexDescriptor {
            id: 1,
            oid: 101,
            name: "T_pkey".into(),
            unique: true,
            keys: vec![IndexKey { column: 1, descending: false, nulls_first: false }],
            include: Vec::new(),
            predicate: None,
            state: IndexState::Public,
            constraint: None,
            ..IndexDescriptor::default()
        };
        let table = TableDescriptor {
            columns: vec![column(1, "a", DataType::INT4), column(2, "B c", DataType::TEXT)],
            next_column: 3,
            primary,
            indexes: Vec::new(),
            next_index: 2,
            checks: Vec::new(),
            foreign_keys: Vec::new(),
            referenced_by: Vec::new(),
            storage_id: 100,
        };
        let kind = RelationKind::Table(table);
        let relation = RelationDescriptor {
            id: 100,
            database: 5,
            schema: 2200,
            name: "T".into(),
            owner: 10,
            version: 1,
            comment: None,
            kind,
            ..RelationDescriptor::default()
        };
        catalog.by_name.insert((2200, "T".into()), 100);
        catalog.relations.insert(100, Arc::new(relation));
        let session = SessionView {
            user: "root".into(),
            session_user: "root".into(),
            database: "defaultdb".into(),
            search_path: vec!["public".into()],
            timezone: "UTC".into(),
            datestyle: "ISO, MDY".into(),
            intervalstyle: "postgres".into(),
            extra_float_digits: 1,
            bytea_escape: false,
            backend_pid: 1,
            settings: Default::default(),
            seeded: Default::default(),
            ctid_handles: Default::default(),
            client: String::new(),
        };
        let system = crate::plan::no_system_tables;
        work(&PlanContext { catalog: &catalog, database: 5, session: &session, lookup: None, now: None, system, role: None, values: &[] })
    }

    #[test]
    fn stored_queries_are_pinned_and_stars_expanded() {
        with_context(|cx| {
            let store = |sql: &str| {
                let parsed = crate::front::parse_one(sql).unwrap().unwrap();
                let stored = store_query(cx, &parsed).unwrap();
                // What was stored means the same when it is read again.
                let again = crate::front::parse_one(&stored.text).unwrap().unwrap();
                assert_eq!(store_query(cx, &again).unwrap().columns, stored.columns);
                (stored.text, stored.depends_on)
            };
            assert_eq!(store("select * from \"T\"").0, r##"SELECT "T".a, "T"."B c" FROM "@100".public."T" "T" (a "#1", "B c" "#2")"##);
            assert_eq!(store("select x.* from \"T\" x where exists (select * from \"T\")").0.matches("\"@100\"").count(), 2);
            let (text, depends_on) = store("with \"T\" as (select 1 as one) select * from \"T\"");
            assert_eq!(text, "WITH \"T\" AS (SELECT 1 AS one) SELECT \"T\".one FROM \"T\"");
            assert!(depends_on.is_empty());
        });
    }

    #[test]
    fn scalars() {
        with_context(|cx| {
            let columns: &[Named<'_>] = &[("a", DataType::INT4, -1), ("b", DataType::TEXT, -1)];
            let code = |text, purpose, expected| bind_text(cx, text, columns, purpose, expected).map(|e| e.ty()).map_err(|e| e.code);
            assert_eq!(code("a > 1", Purpose::Check, None), Ok(DataType::BOOL));
            assert_eq!(code("a + 1", Purpose::Check, None), Err(SqlState::of("42804")));
            assert_eq!(code("'5'", Purpose::Default, Some(("x", DataType::INT8, -1))), Ok(DataType::INT8));
            assert_eq!(code("true", Purpose::Default, Some(("x", DataType::INT8, -1))), Err(SqlState::of("42804")));
            assert_eq!(code("random() > a", Purpose::Predicate, None), Err(SqlState::of("42P17")));
            assert_eq!(code("(select 1)", Purpose::Default, None), Err(SqlState::of("0A000")));
            assert_eq!(code("count(*)", Purpose::Check, None), Err(SqlState::of("42803")));
            let bound = bind_text(cx, "b", columns, Purpose::Other, None).unwrap();
            assert!(matches!(bound, Expr::Column { ordinal: 1, .. }));
        });
    }
}
