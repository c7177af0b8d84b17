//! Syntax that PostgreSQL has and sqlparser's tree has no place for. The parser hides it in another place of the tree, and the binder takes it out again.
//!
//! Users cannot write any of these hidden forms. Each is marked by a [`keyword`] that stands unquoted and in upper case where the tree wants a name, and
//! users' names are folded or quoted.
//!
//! The catalog stores expressions and views as the text that their trees print, so the grammar must read that text too. Where the tree's place comes at
//! the right position, the printed text is what users write. The forms marked * print differently.
//!
//! | syntax | its place in the tree |
//! |---|---|
//! | `BETWEEN SYMMETRIC a AND b` | the lower bound, prefixed with SYMMETRIC |
//! | `f(VARIADIC a)` | the argument, prefixed with VARIADIC |
//! | `@#@ a`, `OPERATOR(s.-) a` | the operand, prefixed with the operator |
//! | `WHERE CURRENT OF c` | the condition `c`, prefixed with CURRENT OF |
//! | `ROWS FROM (f(…), g(…) AS (a int))` | a function of that name; one with column definitions is a cast to them * |
//! | `EXCLUDE TIES` | the frame's end, wrapped * |
//! | `SEARCH …`, `CYCLE …` | settings of the CTE's query * |
//! | `FOR NO KEY UPDATE OF a` | before the relation's name * |
//! | `GROUP BY DISTINCT a` | the first element, prefixed with DISTINCT |
//! | `SET a[1] = …`, `INSERT INTO t (a[1])` | a function among the parts of the target's name |
//! | `ON CONFLICT (lower(a) text_ops)` | the predicate, which is then a row of elements and predicate |
//! | `TABLESAMPLE method(…) REPEATABLE (…)` | the quantity is the call; a seed that is no constant is the call's FILTER * |
//! | `INSERT OVERRIDING … VALUE` in MERGE | the insert's predicate |
//! | `a[1] := …` in procedural code | a row of the target, as if it were `a[1].*`, and the value, prefixed with ASSIGNED |

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    CastKind, ColumnDef, ConflictTarget, DataType, Expr, Function, FunctionArg, FunctionArgExpr, Ident, InsertOverriding, LockClause,
    LockType, MergeInsertExpr, NonBlock, ObjectName, ObjectNamePart, ObjectNamePartFunction, Query, SelectItem, Setting, Subscript,
    TableSample, TableSampleModifier, TableSampleQuantity, TableSampleSeed, TableSampleSeedModifier, Value, ValueWithSpan, WindowFrame,
    WindowFrameBound,
};
use sqlparser::tokenizer::Span;

use super::operators::is_operator_char;
use super::parser::keyword;

fn prefixed(prefix: &str, span: Span, value: Expr) -> Expr {
    Expr::Prefixed { prefix: keyword(prefix, span), value: Box::new(value) }
}

fn unprefixed<'e>(e: &'e Expr, wanted: &str) -> Option<&'e Expr> {
    match e {
        Expr::Prefixed { prefix, value } if is_keyword(prefix, wanted) => Some(value),
        _ => None,
    }
}

fn is_keyword(ident: &Ident, wanted: &str) -> bool {
    ident.quote_style.is_none() && ident.value == wanted
}

const SYMMETRIC: &str = "SYMMETRIC";
const VARIADIC: &str = "VARIADIC";
const CURRENT_OF: &str = "CURRENT OF";
const ROWS_FROM: &str = "ROWS FROM";

/// The lower bound of BETWEEN SYMMETRIC.
pub(super) fn symmetric(low: Expr, span: Span) -> Expr {
    prefixed(SYMMETRIC, span, low)
}
/// The bound itself, if BETWEEN was SYMMETRIC.
pub fn as_symmetric(low: &Expr) -> Option<&Expr> {
    unprefixed(low, SYMMETRIC)
}

/// An argument after VARIADIC.
pub(super) fn variadic(argument: Expr, span: Span) -> Expr {
    prefixed(VARIADIC, span, argument)
}
/// The argument itself, if it stood after VARIADIC.
pub fn as_variadic(argument: &Expr) -> Option<&Expr> {
    unprefixed(argument, VARIADIC)
}

/// `WHERE CURRENT OF cursor`
pub(super) fn current_of(cursor: Ident, span: Span) -> Expr {
    prefixed(CURRENT_OF, span, Expr::Identifier(cursor))
}
/// The cursor of `WHERE CURRENT OF cursor`.
pub fn as_current_of(condition: &Expr) -> Option<&Ident> {
    match unprefixed(condition, CURRENT_OF) {
        Some(Expr::Identifier(cursor)) => Some(cursor),
        _ => None,
    }
}

/// The name of the columns that [`row_key`] stands for.
pub const ROW_KEY: &str = "ROW KEY";

/// The select item that means the primary key of the query's table, hidden columns included.
pub fn row_key() -> SelectItem {
    SelectItem::UnnamedExpr(Expr::Identifier(keyword(ROW_KEY, Span::empty())))
}
/// Whether a select item is [`row_key`].
pub fn is_row_key(item: &SelectItem) -> bool {
    matches!(item, SelectItem::UnnamedExpr(Expr::Identifier(ident)) if is_keyword(ident, ROW_KEY))
}

const CURRENT_ROW_OF: &str = "CURRENT ROW OF";

/// The condition that a row of a table has this primary key: what `WHERE CURRENT OF` becomes when the cursor's row is known.
pub fn current_row(cursor: &str, table: u32, key: Vec<String>) -> Expr {
    let text = |s: String| value(Value::SingleQuotedString(s), Span::empty());
    let list = [cursor.to_owned(), table.to_string()].into_iter().chain(key).map(text).collect();
    prefixed(CURRENT_ROW_OF, Span::empty(), Expr::Tuple(list))
}
/// Cursor, table and key of such a condition.
pub fn as_current_row(condition: &Expr) -> Option<(&str, u32, Vec<&str>)> {
    let Expr::Tuple(list) = unprefixed(condition, CURRENT_ROW_OF)? else { return None };
    let text =
        |e| if let &Expr::Value(ValueWithSpan { value: Value::SingleQuotedString(ref s), .. }) = e { Some(s.as_str()) } else { None };
    let mut texts = list.iter().map(text).collect::<Option<Vec<&str>>>()?.into_iter();
    Some((texts.next()?, texts.next()?.parse().ok()?, texts.collect()))
}

/// A prefix operator; `name` as [`Parser::operator_name`](super::parser::Parser::operator_name) reads it.
pub(super) fn prefix_operator(name: &[String], span: Span, operand: Expr) -> Expr {
    match name {
        [one] => prefixed(one, span, operand),
        _ => prefixed(&format!("OPERATOR({})", name.join(".")), span, operand),
    }
}
/// A prefix operator's name (`schema.+` if it has one) and operand.
pub fn as_prefix_operator(e: &Expr) -> Option<(&str, &Expr)> {
    let Expr::Prefixed { prefix, value } = e else { return None };
    let name = prefix.value.strip_prefix("OPERATOR(").and_then(|n| n.strip_suffix(')')).unwrap_or(&prefix.value);
    let operator = name.bytes().last().is_some_and(is_operator_char);
    (prefix.quote_style.is_none() && operator).then_some((name, &**value))
}

/// The name under which ROWS FROM is a function.
pub(super) fn rows_from(span: Span) -> ObjectName {
    super::names::object(keyword(ROWS_FROM, span))
}
/// Whether a function in FROM is ROWS FROM, and its arguments the functions.
pub fn is_rows_from(name: &ObjectName) -> bool {
    matches!(&name.0[..], [ObjectNamePart::Identifier(ident)] if is_keyword(ident, ROWS_FROM))
}
/// A function in ROWS FROM with the columns that it is said to return.
pub(super) fn with_columns(call: Expr, columns: Vec<ColumnDef>) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: Box::new(call), data_type: DataType::Table(Some(columns)), format: None }
}
/// A function in ROWS FROM, and the columns that it is said to return.
pub fn as_with_columns(e: &Expr) -> (&Expr, &[ColumnDef]) {
    match e {
        Expr::Cast { expr, data_type: DataType::Table(Some(columns)), .. } => (expr, columns),
        _ => (e, &[]),
    }
}

/// Rows that a window frame leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exclusion {
    /// EXCLUDE CURRENT ROW
    CurrentRow,
    /// EXCLUDE GROUP
    Group,
    /// EXCLUDE TIES
    Ties,
}

impl Exclusion {
    /// The clause.
    pub fn words(self) -> &'static str {
        EXCLUSIONS.iter().find(|e| e.0 == self).map_or("", |e| e.1)
    }
}

const CURRENT_ROW: &str = "CURRENT ROW";
const UNBOUNDED_PRECEDING: &str = "UNBOUNDED PRECEDING";
const UNBOUNDED_FOLLOWING: &str = "UNBOUNDED FOLLOWING";
const EXCLUSIONS: [(Exclusion, &str); 3] =
    [(Exclusion::CurrentRow, "EXCLUDE CURRENT ROW"), (Exclusion::Group, "EXCLUDE GROUP"), (Exclusion::Ties, "EXCLUDE TIES")];

/// A frame that leaves rows out.
pub(super) fn excluding(mut frame: WindowFrame, exclusion: Exclusion) -> WindowFrame {
    let place = |what: &str| Expr::Identifier(keyword(what, Span::empty()));
    let end = match frame.end_bound.take() {
        None | Some(WindowFrameBound::CurrentRow) => place(CURRENT_ROW),
        Some(WindowFrameBound::Preceding(None)) => place(UNBOUNDED_PRECEDING),
        Some(WindowFrameBound::Following(None)) => place(UNBOUNDED_FOLLOWING),
        Some(WindowFrameBound::Preceding(Some(e))) => prefixed("PRECEDING", Span::empty(), *e),
        Some(WindowFrameBound::Following(Some(e))) => prefixed("FOLLOWING", Span::empty(), *e),
    };
    frame.end_bound = Some(WindowFrameBound::Following(Some(Box::new(prefixed(exclusion.words(), Span::empty(), end)))));
    frame
}
/// What a frame leaves out, and its end without that.
pub fn as_excluding(frame: &WindowFrame) -> (Option<WindowFrameBound>, Option<Exclusion>) {
    if let Some(WindowFrameBound::Following(Some(e))) = &frame.end_bound
        && let Expr::Prefixed { prefix, value } = &**e
        && let Some((exclusion, _)) = EXCLUSIONS.iter().find(|x| is_keyword(prefix, x.1))
    {
        let end = match &**value {
            Expr::Identifier(place) if place.value == UNBOUNDED_PRECEDING => WindowFrameBound::Preceding(None),
            Expr::Identifier(place) if place.value == UNBOUNDED_FOLLOWING => WindowFrameBound::Following(None),
            Expr::Prefixed { prefix, value } if is_keyword(prefix, "PRECEDING") => WindowFrameBound::Preceding(Some(value.clone())),
            Expr::Prefixed { value, .. } => WindowFrameBound::Following(Some(value.clone())),
            _ => WindowFrameBound::CurrentRow,
        };
        return (Some(end), Some(*exclusion));
    }
    (frame.end_bound.clone(), None)
}

/// `SEARCH BREADTH | DEPTH FIRST BY columns SET column`
#[derive(Clone, Debug)]
pub struct Search {
    pub breadth: bool,
    pub by: Vec<Ident>,
    pub set: Ident,
}

/// `CYCLE columns SET mark [TO value DEFAULT value] USING path`
#[derive(Clone, Debug)]
pub struct Cycle {
    pub columns: Vec<Ident>,
    pub mark: Ident,
    /// The mark's values for a row that closes a cycle, and for one that does not; booleans if none are given.
    pub values: Option<(Expr, Expr)>,
    pub path: Ident,
}

fn idents(list: Vec<Ident>) -> Expr {
    Expr::Tuple(list.into_iter().map(Expr::Identifier).collect())
}

fn of_idents(e: &Expr) -> Vec<Ident> {
    match e {
        Expr::Tuple(list) => list.iter().flat_map(of_idents).collect(),
        Expr::Identifier(ident) => vec![ident.clone()],
        Expr::Nested(e) => of_idents(e),
        _ => Vec::new(),
    }
}

/// Adds SEARCH to the query of a CTE.
pub(super) fn add_search(query: &mut Query, search: Search, span: Span) {
    let key = keyword(if search.breadth { "SEARCH BREADTH" } else { "SEARCH DEPTH" }, span);
    let value = Expr::Tuple(vec![idents(search.by), Expr::Identifier(search.set)]);
    query.settings.get_or_insert_default().push(Setting { key, value });
}
/// Adds CYCLE to the query of a CTE.
pub(super) fn add_cycle(query: &mut Query, cycle: Cycle, span: Span) {
    let mut parts = vec![idents(cycle.columns), Expr::Identifier(cycle.mark), Expr::Identifier(cycle.path)];
    if let Some((yes, no)) = cycle.values {
        parts.extend([yes, no]);
    }
    query.settings.get_or_insert_default().push(Setting { key: keyword("CYCLE", span), value: Expr::Tuple(parts) });
}
/// The SEARCH clause of a CTE, and where it stands.
pub fn search(query: &Query) -> Option<(Search, Span)> {
    query.settings.iter().flatten().find_map(|s| match &s.value {
        Expr::Tuple(parts) if s.key.value.starts_with("SEARCH ") => match &parts[..] {
            [by, Expr::Identifier(set)] => {
                Some((Search { breadth: s.key.value == "SEARCH BREADTH", by: of_idents(by), set: set.clone() }, s.key.span))
            }
            _ => None,
        },
        _ => None,
    })
}
/// The CYCLE clause of a CTE, and where it stands.
pub fn cycle(query: &Query) -> Option<(Cycle, Span)> {
    query.settings.iter().flatten().find_map(|s| match &s.value {
        Expr::Tuple(parts) if s.key.value == "CYCLE" => match &parts[..] {
            [columns, Expr::Identifier(mark), Expr::Identifier(path), values @ ..] => {
                let values = if let [yes, no] = values { Some((yes.clone(), no.clone())) } else { None };
                Some((Cycle { columns: of_idents(columns), mark: mark.clone(), values, path: path.clone() }, s.key.span))
            }
            _ => None,
        },
        _ => None,
    })
}

/// How strongly a locking clause locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strength {
    /// FOR KEY SHARE
    KeyShare,
    /// FOR SHARE
    Share,
    /// FOR NO KEY UPDATE
    NoKeyUpdate,
    /// FOR UPDATE
    Update,
}

/// Strengths that the tree does not know, and the one that it says instead.
const STRENGTHS: [(Strength, &str, LockType); 2] =
    [(Strength::KeyShare, "KEY SHARE", LockType::Share), (Strength::NoKeyUpdate, "NO KEY UPDATE", LockType::Update)];

/// `FOR strength [OF relations]`: one clause for each relation.
pub(super) fn locking(strength: Strength, relations: Vec<Ident>, nonblock: Option<NonBlock>, span: Span) -> Vec<LockClause> {
    let known = if strength == Strength::Share { LockType::Share } else { LockType::Update };
    let (mark, lock_type) = STRENGTHS.iter().find(|s| s.0 == strength).map_or((None, known), |s| (Some(keyword(s.1, span)), s.2));
    let clause = |relation: Option<Ident>| {
        let parts: Vec<Ident> = mark.iter().cloned().chain(relation).collect();
        LockClause { lock_type, of: (!parts.is_empty()).then(|| super::names::object_of(parts)), nonblock }
    };
    if relations.is_empty() { vec![clause(None)] } else { relations.into_iter().map(|r| clause(Some(r))).collect() }
}
/// A locking clause's strength and relations.
pub fn as_locking(clause: &LockClause) -> (Strength, Vec<&Ident>) {
    let mut names: Vec<&Ident> = clause.of.iter().flat_map(|n| &n.0).filter_map(ObjectNamePart::as_ident).collect();
    match names.first().and_then(|first| STRENGTHS.iter().find(|s| is_keyword(first, s.1))) {
        Some((strength, _, _)) => {
            names.remove(0);
            (*strength, names)
        }
        None => (if clause.lock_type == LockType::Share { Strength::Share } else { Strength::Update }, names),
    }
}

const DISTINCT: &str = "DISTINCT";

/// The first element after GROUP BY DISTINCT.
pub(super) fn distinct_group(first: Expr, span: Span) -> Expr {
    prefixed(DISTINCT, span, first)
}
/// The element itself, if it stood after GROUP BY DISTINCT.
pub fn as_distinct_group(first: &Expr) -> Option<&Expr> {
    unprefixed(first, DISTINCT)
}

/// A step from a column that is assigned to into what is within it.
#[derive(Clone, Debug)]
pub enum Step<'a> {
    /// `.field`
    Field(&'a Ident),
    /// `[n]`
    Element(&'a Expr),
    /// `[a:b]`, each bound as far as it is given
    Slice(Option<&'a Expr>, Option<&'a Expr>),
}

const ELEMENT: &str = "[]";
const SLICE: &str = "[:]";

/// `[n]` or `[a:b]` as a part of an assignment's target.
pub(super) fn subscript(subscript: Subscript, span: Span) -> ObjectNamePart {
    let argument = |e: Expr| FunctionArg::Unnamed(FunctionArgExpr::Expr(e));
    let bound = |e: Option<Expr>| e.map_or(FunctionArg::Unnamed(FunctionArgExpr::Wildcard), argument);
    let (name, args) = match subscript {
        Subscript::Index { index } => (ELEMENT, vec![argument(index)]),
        Subscript::Slice { lower_bound, upper_bound, .. } => (SLICE, vec![bound(lower_bound), bound(upper_bound)]),
    };
    ObjectNamePart::Function(ObjectNamePartFunction { name: keyword(name, span), args })
}
/// The column that a target names, and the steps into it.
pub fn target(name: &ObjectName) -> Option<(&Ident, Vec<Step<'_>>)> {
    let (column, rest) = name.0.split_first()?;
    let steps = rest.iter().map(|part| match part {
        ObjectNamePart::Identifier(field) => Some(Step::Field(field)),
        ObjectNamePart::Function(f) => match (&f.args[..], f.name.value.as_str()) {
            ([FunctionArg::Unnamed(FunctionArgExpr::Expr(index))], ELEMENT) => Some(Step::Element(index)),
            ([from, to], SLICE) => {
                let bound = |a| if let &FunctionArg::Unnamed(FunctionArgExpr::Expr(ref e)) = a { Some(e) } else { None };
                Some(Step::Slice(bound(from), bound(to)))
            }
            _ => None,
        },
    });
    Some((column.as_ident()?, steps.collect::<Option<_>>()?))
}

const ASSIGNED: &str = "ASSIGNED";

/// The value of a variable with another value in a part of it; `target` as in UPDATE.
pub fn assigned(target: ObjectName, value: Expr, at: AttachedToken) -> Expr {
    prefixed(ASSIGNED, at.0.span, Expr::Tuple(vec![Expr::QualifiedWildcard(target, at), value]))
}
/// Target and value of such an assignment.
pub fn as_assigned(e: &Expr) -> Option<(&ObjectName, &Expr)> {
    match unprefixed(e, ASSIGNED)? {
        Expr::Tuple(parts) => match &parts[..] {
            [Expr::QualifiedWildcard(target, _), value] => Some((target, value)),
            _ => None,
        },
        _ => None,
    }
}

/// An element of ON CONFLICT's target: an expression, with the collation and operator class that are said.
pub(super) fn conflict_target(elements: Vec<Expr>, predicate: Option<Expr>) -> ConflictTarget {
    let plain: Option<Vec<Ident>> = elements.iter().map(|e| if let Expr::Identifier(i) = e { Some(i.clone()) } else { None }).collect();
    match plain {
        Some(columns) => ConflictTarget::Columns { columns, predicate },
        None => {
            let predicate = Expr::Tuple(std::iter::once(Expr::Tuple(elements)).chain(predicate).collect());
            ConflictTarget::Columns { columns: Vec::new(), predicate: Some(predicate) }
        }
    }
}
/// The expressions of a target that names more than columns, and its predicate.
pub fn conflict_expressions(target: &ConflictTarget) -> Option<(&[Expr], Option<&Expr>)> {
    match target {
        ConflictTarget::Columns { columns, predicate: Some(Expr::Tuple(parts)) } if columns.is_empty() => match &parts[..] {
            [Expr::Tuple(elements)] => Some((elements, None)),
            [Expr::Tuple(elements), predicate] => Some((elements, Some(predicate))),
            _ => None,
        },
        _ => None,
    }
}

/// `TABLESAMPLE method(…) REPEATABLE (seed)`
pub(super) fn sample(mut method: Function, seed: Option<Expr>) -> TableSample {
    let seed = match seed {
        Some(Expr::Value(value)) => Some(TableSampleSeed { modifier: TableSampleSeedModifier::Repeatable, value }),
        other => {
            method.filter = other.map(Box::new);
            None
        }
    };
    let quantity = TableSampleQuantity { parenthesized: false, value: Expr::Function(method), unit: None };
    TableSample { modifier: TableSampleModifier::TableSample, name: None, quantity: Some(quantity), seed, bucket: None, offset: None }
}
/// The call of the sampling method, and its seed.
pub fn as_sample(sample: &TableSample) -> Option<(&Function, Option<Expr>)> {
    match &sample.quantity {
        Some(TableSampleQuantity { value: Expr::Function(method), .. }) => {
            let constant = sample.seed.as_ref().map(|seed| Expr::Value(seed.value.clone()));
            Some((method, constant.or_else(|| method.filter.as_deref().cloned())))
        }
        _ => None,
    }
}

/// Adds OVERRIDING to MERGE's INSERT.
pub(super) fn override_in_merge(insert: &mut MergeInsertExpr, overriding: InsertOverriding) {
    let word = if overriding == InsertOverriding::System { "SYSTEM" } else { "USER" };
    insert.insert_predicate = Some(Expr::Identifier(keyword(word, Span::empty())));
}
/// What MERGE's INSERT overrides.
pub fn merge_overriding(insert: &MergeInsertExpr) -> Option<InsertOverriding> {
    match &insert.insert_predicate {
        Some(Expr::Identifier(i)) if is_keyword(i, "SYSTEM") => Some(InsertOverriding::System),
        Some(Expr::Identifier(i)) if is_keyword(i, "USER") => Some(InsertOverriding::User),
        _ => None,
    }
}

/// A literal as expressions hold it.
pub(super) fn value(value: Value, span: Span) -> Expr {
    Expr::Value(ValueWithSpan { value, span })
}
