//! How to read a table: which index, and which spans of it.
//!
//! An index can use a condition that compares one column with a value to which no column of this table contributes ([`Sarg`]): a constant, a parameter, a
//! column of an enclosing query, or, for a lookup join, a column of the left side. The leading key columns take equalities, the last of them possibly a
//! list, and the next column takes a range. An OR of like branches gives lists for several of them ([`Alternatives`]). Conditions that the index answers exactly are dropped from the filter. For inverted indexes see [`terms`].

use std::sync::Arc;

use super::alternatives::{Alternatives, Branch, KeyTests};
use super::collated::{FOLDED_COLUMN, compared_text, folded_text, prefix_bounds, sorted_text};
use super::cost;
use super::estimate::Estimates;
use super::group::pushable;
use super::prune::{Partitions, partitions};
use super::pushdown::comparison;
use super::regions::trip_cost;
use super::selectivity::{EQUAL, ONE_SIDE, of_prefix, within};
use super::skip_scan;
use super::terms::{self, Found};
use super::values::has_one_value;
use crate::catalog::descriptor::*;
use crate::catalog::sharding::Shards;
use crate::functions::like::like_prefix;
use crate::functions::registry::ComparisonKind;
use crate::plan::PlanContext;
use crate::plan::bind::table_expressions::{bind_computed, bind_predicate};
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::BATCH_ROWS;
use crate::types::casts::{CastContext, find_cast};
use crate::types::codec::key_is_lossless;
pub(super) use crate::types::ordering::{has_key_equality, has_key_order};
use crate::types::{Array, DataType, Datum};

/// The share of rows that a partial index has, where nothing is known of what its condition asks.
const OF_PARTIAL: f64 = 0.05;
/// Rows of the first pages, where only some are locked.
const AHEAD_ROWS: f64 = 64.0;

/// A column in an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OrderCol {
    pub col: ColId,
    pub descending: bool,
    pub nulls_first: bool,
    /// The locale whose sort keys order it; `None`: the order of its type.
    pub locale: Option<Arc<str>>,
}

/// What one condition says about one column.
#[derive(Clone, Debug)]
pub(super) enum Test {
    Equal(Expr),
    In(Expr),
    Null,
    Lower(Expr, bool),
    Upper(Expr, bool),
}

impl Test {
    /// What the column is compared with.
    pub fn value(&self) -> Option<&Expr> {
        match self {
            Test::Equal(value) | Test::In(value) | Test::Lower(value, _) | Test::Upper(value, _) => Some(value),
            Test::Null => None,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Sarg {
    /// Column id in the table.
    pub column: u32,
    pub test: Test,
    /// Which condition it came from.
    pub pred: usize,
    /// The condition says no more than this.
    exact: bool,
    /// The locale in whose order a bound holds; `None`: the order of the column's type.
    pub locale: Option<Arc<str>>,
}

impl Sarg {
    fn exact(column: u32, test: Test, pred: usize) -> Self {
        Sarg { column, test, pred, exact: true, locale: None }
    }
}

/// What the conditions of a request say about the columns of its table.
pub(super) struct Sargs {
    single: Vec<Sarg>,
    alternatives: Vec<Alternatives>,
}

impl std::ops::Deref for Sargs {
    type Target = [Sarg];

    fn deref(&self) -> &[Sarg] {
        &self.single
    }
}

/// Bounds over logical expressions; becomes a `node::IndexRange`.
#[derive(Clone, Debug, Default)]
pub(super) struct Range {
    pub equal: Vec<Expr>,
    pub lower: Option<(Expr, bool)>,
    pub upper: Option<(Expr, bool)>,
    pub null_equal: Vec<usize>,
    pub lists_from: Option<usize>,
}

impl Range {
    /// The first of its arrays.
    pub fn first_list(&self) -> Option<&Expr> {
        self.equal.iter().chain(self.lower.iter().chain(&self.upper).map(|bound| &bound.0)).nth(self.lists_from?)
    }

    /// Whether one of its equalities has a list. Spans that differ only in their bounds are read in the order of the index.
    fn has_equal_list(&self) -> bool {
        self.lists_from.is_some_and(|first| first < self.equal.len())
    }
}

/// A way to read a table.
#[derive(Clone, Debug)]
pub(super) struct Path {
    pub index: u32,
    /// The partitions to read; the range is within each.
    pub partitions: Partitions,
    /// `None`: the whole index.
    pub range: Option<Range>,
    /// Conditions that the range answers exactly.
    pub used: Vec<usize>,
    /// The range is one entry for each value looked up, found by its whole key.
    pub unique: bool,
    /// Rows that come out of the range.
    pub scanned: f64,
    /// Rows that pass the rest too.
    pub rows: f64,
    pub cost: f64,
    pub covering: bool,
    pub reverse: bool,
    /// The order in which rows come (that of the wanted one, if it is satisfied).
    pub ordered: bool,
    /// The order in which rows come by the index's own keys.
    pub order: Vec<OrderCol>,
    /// The index is inverted, and this is what its terms are asked.
    pub search: Option<Found>,
    /// Rows come in the wanted order within each stretch, and of each as many are read as will be taken altogether.
    pub tops: bool,
    /// The range is of the keys behind the first, and is looked for under each value of that.
    pub under: Option<usize>,
    /// The wanted order needs a merge of the buckets.
    pub merges_buckets: bool,
}

impl Path {
    /// A way through an inverted index that finds `scanned` rows. The table may be read instead, so it answers no condition for certain.
    pub(crate) fn of_search(index: u32, partitions: &Partitions, search: Found, scanned: f64) -> Path {
        Path {
            index,
            partitions: partitions.clone(),
            range: None,
            used: vec![],
            unique: false,
            scanned,
            rows: scanned,
            cost: 0.0,
            covering: false,
            reverse: false,
            ordered: false,
            order: vec![],
            search: Some(search),
            tops: false,
            under: None,
            merges_buckets: false,
        }
    }
}

/// What a table is read for.
pub(super) struct Request<'a> {
    pub cx: &'a PlanContext<'a>,
    pub cols: &'a [ColInfo],
    pub subqueries: &'a [Subquery],
    pub table: &'a TableRel,
    /// Conditions: the table's own and, for a lookup, those that join it.
    pub preds: &'a [Expr],
    /// Columns that must come out, by column id.
    pub needed: &'a [u32],
    /// The same without those that only conditions look at.
    pub wanted: &'a [u32],
    pub want: &'a [OrderCol],
    /// Rows that will be taken at most.
    pub limit: Option<f64>,
    /// Rows are locked or modified: they come from the primary index in the end.
    pub whole_row: bool,
    /// Whether inverted indexes may be read. They are not for each row of a join's left side.
    pub terms: bool,
    /// Rows are put in the wanted order above, and `limit` of them are taken for certain.
    pub sorted_above: bool,
}

/// The best path; there is always one (the whole primary index).
pub(super) fn best(request: &Request<'_>) -> Option<Path> {
    let table = request.table.table.table()?;
    let sargs = sargs(request, table);
    let partitions = partitions(request, table, &sargs);
    let mut best: Option<Path> = None;
    for index in table.kept_indexes().filter(|index| index.state == IndexState::Public) {
        if index.inverted && (!request.terms || index.metric().is_some()) {
            continue;
        }
        let Some(mut answered) = implied(request, table, index, &partitions) else { continue };
        answered.extend_from_slice(&partitions.answered);
        let path = match index.inverted {
            true => terms::path(request, table, index, &partitions, &answered),
            false => Some(path(request, table, index, &sargs, &partitions, &answered)),
        };
        let under = skip_scan::under(request, table, index, &sargs, &partitions, &answered);
        for mut path in path.into_iter().chain(under) {
            path.cost += trip_cost(&path);
            if best.as_ref().is_none_or(|b| path.cost - trip_cost(b) < (b.cost - trip_cost(b)) * 0.9999) {
                best = Some(path);
            }
        }
    }
    best
}

/// Whether a partial index holds every row that the query wants: its predicate is among the conditions. Answers which ones
/// those are: every entry of the index satisfies them. An index of one partition has no rows of others.
pub(super) fn implied(
    request: &Request<'_>,
    table: &TableDescriptor,
    index: &IndexDescriptor,
    partitions: &Partitions,
) -> Option<Vec<usize>> {
    let declared = match &index.only {
        None => &index.predicate,
        Some(only) => {
            let has = request.table.table.partitioned.as_ref()?.part(only.relation)?.numbers();
            if !partitions.leaves.iter().all(|number| has.contains(number)) {
                return None;
            }
            &only.predicate
        }
    };
    let Some(text) = declared else { return Some(Vec::new()) };
    let predicate = over_request(request, bind_predicate(request.cx, table, text).ok()?);
    let mut parts = Vec::new();
    conjuncts(predicate, &mut parts);
    parts.iter().map(|p| request.preds.iter().position(|q| same(p, q))).collect()
}

/// The table of a request, as its conditions name it.
pub(super) struct Own<'a> {
    request: &'a Request<'a>,
    table: &'a TableDescriptor,
    /// Numbers of its columns.
    columns: ColSet,
    /// Expressions that indexes have as keys, by the column that stands for each.
    expressions: Vec<(u32, Expr)>,
}

impl<'a> Own<'a> {
    pub fn new(request: &'a Request<'a>, table: &'a TableDescriptor) -> Self {
        let columns = request.table.cols.iter().map(|c| c.0).collect();
        let computed = table.columns.iter().filter(|c| c.index_expression);
        let bound = |column| bind_computed(request.cx, &request.table.table, column, None).ok();
        let expressions = computed.filter_map(|c| Some((c.id, over_request(request, bound(c)?)))).collect();
        Own { request, table, columns, expressions }
    }

    /// A row may have changed by the time it is locked, and its expressions are not stored: their conditions are checked again.
    fn is_rechecked(&self, sarg: &Sarg) -> bool {
        self.request.whole_row && self.expressions.iter().any(|(column, _)| *column == sarg.column & !FOLDED_COLUMN)
    }

    /// A column of this table, looking through relabellings that keep the order of keys; or the one that stands for an expression.
    pub fn column(&self, e: &Expr) -> Option<(u32, DataType)> {
        let of_index = || self.expressions.iter().find(|(_, key)| same(key, e)).map(|(column, key)| (*column, key.ty()));
        match e {
            Expr::Column { ordinal, ty } => self.request.table.cols.iter().find(|c| c.0 == *ordinal).map(|c| (c.1, *ty)),
            Expr::Cast { input, from: DataType::VARCHAR, to: DataType::TEXT, typmod: -1, .. } => self.column(input).or_else(of_index),
            _ => of_index(),
        }
    }

    /// Whether an expression has its value before a row of this table is read. A subquery has its value only if the table is read once, and not for each row of
    /// a join.
    pub fn is_known(&self, e: &Expr) -> bool {
        let subqueries = self.request.subqueries;
        columns(e, subqueries).is_disjoint(&self.columns)
            && if has_subquery(e) { self.request.terms && has_one_value(e, subqueries, &self.columns) } else { !volatile(e) }
    }
}

/// A stored expression over the columns of the table as the request has them.
fn over_request(request: &Request<'_>, mut expr: Expr) -> Expr {
    substitute(&mut expr, &|n| request.table.cols.get(n).map(|(col, _)| Expr::Column { ordinal: *col, ty: request.cols[*col].ty }));
    expr
}

pub(super) fn sargs(request: &Request<'_>, table: &TableDescriptor) -> Sargs {
    let own = Own::new(request, table);
    let (mut single, mut alternatives) = (Vec::new(), Vec::new());
    for (n, pred) in request.preds.iter().enumerate() {
        let before = single.len();
        analyse(&own, pred, n, &mut single);
        let is_answered = single[before..].iter().any(|s| s.exact);
        if let (Expr::Or(branches), false) = (pred, is_answered) {
            let branches: Vec<Branch> = branches.iter().map(|branch| analyse_branch(&own, branch, n)).collect();
            if let Some(found) = Alternatives::of(table, n, &branches) {
                let list = |(column, array)| Sarg { exact: false, ..Sarg::exact(column, Test::In(array), n) };
                single.extend(found.lists(request, table).map(list));
                alternatives.push(found);
            }
        }
        single.extend(of_folded_key(&own, pred, n));
    }
    single.iter_mut().filter(|s| own.is_rechecked(s)).for_each(|s| s.exact = false);
    Sargs { single, alternatives }
}

fn analyse_branch(own: &Own<'_>, branch: &Expr, n: usize) -> Branch {
    let mut parts = Vec::new();
    conjuncts(branch.clone(), &mut parts);
    let mut found = Branch { sargs: Vec::new(), is_exact: true };
    for part in &parts {
        let before = found.sargs.len();
        analyse(own, part, n, &mut found.sargs);
        found.is_exact &= matches!(&found.sargs[before..], [sarg] if sarg.exact && !own.is_rechecked(sarg));
    }
    found
}

/// `=` or `IN` under a nondeterministic collation. The bound is a sort key, or an array of them.
fn of_folded_key(own: &Own<'_>, pred: &Expr, n: usize) -> Option<Sarg> {
    let sarg = |key: &Expr, value: &Expr, test: fn(Expr) -> Test| {
        let (text, locale) = folded_text(key).filter(|_| own.is_known(value))?;
        Some(Sarg { locale: Some(locale.clone()), ..Sarg::exact(own.column(text)?.0 | FOLDED_COLUMN, test(value.clone()), n) })
    };
    match pred {
        Expr::Call { function, args, .. } if args.len() == 2 && comparison(*function) == Some(ComparisonKind::Eq) => {
            sarg(&args[0], &args[1], Test::Equal).or_else(|| sarg(&args[1], &args[0], Test::Equal))
        }
        Expr::AnyAll { left, array, function, all: false } if comparison(*function) == Some(ComparisonKind::Eq) => {
            sarg(left, array, Test::In)
        }
        _ => None,
    }
}

fn analyse(own: &Own<'_>, pred: &Expr, n: usize, out: &mut Vec<Sarg>) {
    let Own { request, table, .. } = *own;
    match pred {
        Expr::Call { function, args, .. } if args.len() == 2 => {
            let kind = comparison(*function);
            for (a, b, turned) in [(0, 1, false), (1, 0, true)] {
                let (key, locale) = sorted_text(&args[a]).map_or((&args[a], None), |(text, locale)| (text, Some(locale)));
                let Some((column, _)) = own.column(key).filter(|(_, ty)| has_key_equality(*ty)) else { continue };
                if !own.is_known(&args[b]) {
                    continue;
                }
                if let Some(kind) = kind {
                    let kind = if turned { kind.commuted() } else { kind };
                    let value = match locale {
                        Some(locale) => compared_text(&args[b], locale).and_then(|text| coerced(request, table, column, &text)),
                        None => coerced(request, table, column, &args[b]),
                    };
                    let Some(value) = value else { continue };
                    let test = match kind {
                        ComparisonKind::Eq => Test::Equal(value),
                        _ if !has_key_order(args[a].ty()) => continue,
                        ComparisonKind::Lt => Test::Upper(value, false),
                        ComparisonKind::Le => Test::Upper(value, true),
                        ComparisonKind::Gt => Test::Lower(value, false),
                        ComparisonKind::Ge => Test::Lower(value, true),
                        ComparisonKind::Ne => continue,
                    };
                    out.push(Sarg { locale: locale.cloned(), ..Sarg::exact(column, test, n) });
                    return;
                }
                if !turned && is_like(function.0.name) {
                    like(table, column, &args[b], n, out);
                    return;
                }
            }
        }
        Expr::Column { .. } => {
            if let Some((column, DataType::BOOL)) = own.column(pred) {
                let value = Expr::Const { value: Datum::Bool(true), ty: DataType::BOOL };
                out.push(Sarg::exact(column, Test::Equal(value), n));
            }
        }
        Expr::Not(inner) => {
            if let Some((column, DataType::BOOL)) = own.column(inner) {
                let value = Expr::Const { value: Datum::Bool(false), ty: DataType::BOOL };
                out.push(Sarg::exact(column, Test::Equal(value), n));
            }
        }
        Expr::IsNull { input, negated: false } => {
            if let Some((column, _)) = own.column(input) {
                out.push(Sarg::exact(column, Test::Null, n));
            }
        }
        Expr::AnyAll { left, array, function, all: false } if comparison(*function) == Some(ComparisonKind::Eq) => {
            let Some((column, _)) = own.column(left).filter(|(_, ty)| has_key_equality(*ty)) else { return };
            if !own.is_known(array) {
                return;
            }
            if let Some(array) = coerced_array(request, table, column, array) {
                out.push(Sarg::exact(column, Test::In(array), n));
            }
        }
        Expr::Or(args) => {
            // a = 1 OR a = 2: a list.
            let sargs_of = |branch: &Expr| {
                let mut found = Vec::new();
                analyse(own, branch, n, &mut found);
                found
            };
            let branches: Vec<Vec<Sarg>> = args.iter().map(sargs_of).collect();
            out.extend(keyset_bound(&branches));
            let inner: Vec<Sarg> = branches.into_iter().flatten().collect();
            let Some(first) = inner.first() else { return };
            let column = first.column;
            let same_column =
                inner.len() == args.len() && inner.iter().all(|s| s.exact && s.column == column && matches!(s.test, Test::Equal(_)));
            let Some(desc) = table.column(column) else { return };
            if same_column && desc.ty.array_type().is_some() {
                let elements: Vec<Expr> = inner
                    .into_iter()
                    .filter_map(|s| match s.test {
                        Test::Equal(e) => Some(e),
                        _ => None,
                    })
                    .collect();
                let array = super::fold::fold(Expr::Array { elements, element: desc.ty, nested: false }, request.cx);
                out.push(Sarg::exact(column, Test::In(array), n));
            }
        }
        Expr::And(args) => {
            for a in args {
                let before = out.len();
                analyse(own, a, n, out);
                out[before..].iter_mut().for_each(|s| s.exact = false);
            }
        }
        _ => {}
    }
}

/// The bound `a >= x` that follows from the branches of `a > x OR a = x AND …`, which is what `(a, b) > (x, y)` is bound to.
fn keyset_bound(branches: &[Vec<Sarg>]) -> Option<Sarg> {
    let [strict, tie] = branches else { return None };
    let is_tie = |column: u32, bound: &Expr| tie.iter().any(|s| s.column == column && matches!(&s.test, Test::Equal(e) if same(e, bound)));
    strict.iter().find_map(|s| {
        let test = match &s.test {
            Test::Lower(bound, _) if is_tie(s.column, bound) => Test::Lower(bound.clone(), true),
            Test::Upper(bound, _) if is_tie(s.column, bound) => Test::Upper(bound.clone(), true),
            _ => return None,
        };
        Some(Sarg { test, exact: false, ..s.clone() })
    })
}

fn is_like(name: &str) -> bool {
    matches!(name, "like" | "textlike" | "bpcharlike" | "namelike")
}

/// `c LIKE 'abc%'`
fn like(table: &TableDescriptor, column: u32, pattern: &Expr, n: usize, out: &mut Vec<Sarg>) {
    let Expr::Const { value: Datum::Text(pattern), .. } = pattern else { return };
    let Some(desc) = table.column(column) else { return };
    if !matches!(desc.ty, DataType::TEXT | DataType::VARCHAR | DataType::NAME) {
        return;
    }
    let (prefix, whole) = like_prefix(pattern);
    if prefix.is_empty() {
        return;
    }
    let text = |s: &str| Expr::Const { value: Datum::text(s), ty: desc.ty };
    if whole {
        out.push(Sarg::exact(column, Test::Equal(text(&prefix)), n));
        return;
    }
    let bound = |test: Test, locale: Option<Arc<str>>| Sarg { column, test, pred: n, exact: false, locale };
    out.push(bound(Test::Lower(text(&prefix), true), None));
    out.extend(after_prefix(&prefix).map(|end| bound(Test::Upper(text(&end), false), None)));
    for (locale, lower, upper) in prefix_bounds(table, column, &prefix) {
        out.extend([bound(Test::Lower(lower, true), Some(locale.clone())), bound(Test::Upper(upper, false), Some(locale))]);
    }
}

/// The least text above everything with this prefix.
fn after_prefix(prefix: &str) -> Option<String> {
    let mut chars: Vec<char> = prefix.chars().collect();
    while let Some(last) = chars.pop() {
        let next = (last as u32 + 1..=0x10_FFFF).find_map(char::from_u32);
        if let Some(next) = next {
            chars.push(next);
            return Some(chars.into_iter().collect());
        }
    }
    None
}

/// The value as the column's type, if the comparison keeps its meaning.
pub(super) fn coerced(request: &Request<'_>, table: &TableDescriptor, column: u32, value: &Expr) -> Option<Expr> {
    let to = table.column(column)?.ty.stored();
    let from = value.ty();
    if from == to {
        return Some(value.clone());
    }
    let text = |t: DataType| matches!(t, DataType::TEXT | DataType::VARCHAR | DataType::NAME);
    if text(from) && text(to) {
        return match value {
            Expr::Const { value, .. } => Some(Expr::Const { value: value.clone(), ty: to }),
            // A cast to `name` would cut a long text.
            _ if to == DataType::NAME => Some(value.clone()),
            other => Some(Expr::Cast { input: Box::new(other.clone()), from, to, typmod: -1, explicit: false }),
        };
    }
    // A day is its midnight, for these comparisons as for the cast.
    if from == DataType::DATE && matches!(to, DataType::TIMESTAMP | DataType::TIMESTAMPTZ) {
        if let Expr::Const { value, .. } = value {
            // A date beyond the last timestamp leaves the condition to the filter.
            super::fold::convert(value, from, DataType::TIMESTAMP, request.cx)?;
        }
        return Some(Expr::Cast { input: Box::new(value.clone()), from, to, typmod: -1, explicit: false });
    }
    let rank = |t: DataType| match t {
        DataType::INT2 => Some(1),
        DataType::INT4 => Some(2),
        DataType::INT8 => Some(3),
        DataType::FLOAT4 => Some(11),
        DataType::FLOAT8 => Some(12),
        _ => None,
    };
    let (a, b) = (rank(from)?, rank(to)?);
    if a / 10 != b / 10 {
        return None;
    }
    match value {
        // A constant that fits is itself; one that does not leaves the condition to the filter.
        Expr::Const { value, .. } if a < 10 => super::fold::convert(value, from, to, request.cx).map(|value| Expr::Const { value, ty: to }),
        other if a < b => {
            find_cast(from, to, CastContext::Implicit)?;
            Some(Expr::Cast { input: Box::new(other.clone()), from, to, typmod: -1, explicit: false })
        }
        // Keys have all integers in one form: a wider one finds its place among them.
        other if a < 10 && request.table.table.divided().is_none() => Some(other.clone()),
        _ => None,
    }
}

fn coerced_array(request: &Request<'_>, table: &TableDescriptor, column: u32, array: &Expr) -> Option<Expr> {
    let to = table.column(column)?.ty.stored();
    let from = array.ty().element()?;
    if from == to {
        return Some(array.clone());
    }
    match array {
        Expr::Const { value: Datum::Array(values), .. } => {
            let mut elements = Vec::with_capacity(values.elements.len());
            for value in &values.elements {
                let as_expr = Expr::Const { value: value.clone(), ty: from };
                match coerced(request, table, column, &as_expr) {
                    Some(Expr::Const { value, .. }) => elements.push(value),
                    _ => return None,
                }
            }
            let dims = values.dims.clone();
            Some(Expr::Const { value: Datum::Array(std::sync::Arc::new(Array { element: to, dims, elements })), ty: to.array_of() })
        }
        other if matches!((from, to), (DataType::TEXT, DataType::VARCHAR) | (DataType::VARCHAR, DataType::TEXT)) => Some(other.clone()),
        _ => None,
    }
}

/// The share of rows whose column has one value.
fn share_of(estimates: &Estimates<'_>, table: Oid, column: u32, value: Option<&Expr>) -> f64 {
    let Some(known) = estimates.column(table, column) else { return EQUAL };
    match value.and_then(|value| estimates.value(value)) {
        Some(value) => known.equal(&value),
        None => known.average(),
    }
}

/// The share of rows within the spans of an OR.
fn share_of_alternatives(estimates: &Estimates<'_>, table: Oid, tests: &KeyTests<'_>) -> f64 {
    let equal: Vec<(u32, f64)> = tests.equal_columns().map(|column| (column, share_of(estimates, table, column, None))).collect();
    let spans = tests.bounds_of_branches().map_or(tests.of.count as f64, |(column, bounds)| {
        let share = |(lower, upper): (Option<_>, Option<_>)| {
            let guess = if lower.is_some() && upper.is_some() { EQUAL } else { ONE_SIDE };
            within(estimates, table, column, lower.as_ref(), upper.as_ref()).unwrap_or(guess)
        };
        bounds.map(share).sum()
    });
    (of_prefix(estimates, table, &equal) * spans).min(1.0)
}

/// The way through an index by the values of its leading keys.
pub(super) fn path(
    request: &Request<'_>,
    table: &TableDescriptor,
    index: &IndexDescriptor,
    sargs: &Sargs,
    partitions: &Partitions,
    answered: &[usize],
) -> Path {
    // The number of the partition is dealt with.
    let stored = index.stored_keys();
    let keys = &stored[usize::from(!partitions.numbers.is_empty())..];
    let estimates = Estimates { cx: request.cx, cols: request.cols };
    let of = request.table.table.id;
    let rows = answered.iter().fold(estimates.table_rows(of), |rows, n| rows * estimates.selectivity(&request.preds[*n])).max(1.0);
    // Somebody has made a partial index because few rows are in it, as long as nobody has counted them.
    let is_guessed = |n: &usize| any(&request.preds[*n], &|e| matches!(e, Expr::Column { .. }) && estimates.known(e).is_none());
    let rows = match index.predicate.is_some() && answered.iter().any(is_guessed) {
        true => rows.min((estimates.table_rows(of) * OF_PARTIAL).max(1.0)),
        false => rows,
    };
    let mut range = Range::default();
    // A row may have changed by the time it is locked, and need not belong to a partial index any more: what that answers is looked at again.
    let mut used: Vec<usize> = if request.whole_row { partitions.answered.clone() } else { answered.to_vec() };
    let mut touched: Vec<usize> = answered.to_vec();
    let (mut share, mut shares) = (1.0, Vec::new());
    let mut lists = 1.0;
    for (at, key) in keys.iter().enumerate() {
        let on = |s: &&Sarg| match folding_of(index, keys, at) {
            Some(locale) => s.column == key.column | FOLDED_COLUMN && s.locale.as_deref() == Some(locale),
            None => s.column == key.column,
        };
        if let Some(s) = sargs.iter().filter(on).find(|s| matches!(s.test, Test::Equal(_) | Test::Null)) {
            match &s.test {
                Test::Equal(value) => range.equal.push(value.clone()),
                _ => {
                    range.null_equal.push(range.equal.len());
                    let ty = table.column(key.column).map_or(DataType::TEXT, |c| c.ty);
                    range.equal.push(Expr::Const { value: Datum::Null, ty });
                }
            }
            let alone = match &s.test {
                Test::Equal(value) => share_of(&estimates, of, key.column, Some(value).filter(|_| s.column == key.column)),
                _ => estimates.column(of, key.column).map_or(0.1, |known| f64::from(known.numbers.null_share).max(0.5 / known.rows)),
            };
            shares.push((key.column, alone));
            touched.push(s.pred);
            if s.exact {
                used.push(s.pred);
            }
            continue;
        }
        // Buckets are merged in order only with one span in each.
        let takes_bounds = |at: usize| locale_of(index, keys, at).is_none() && buckets_read(index, &range) <= 1.0;
        let next_keys =
            || (at..keys.len()).take_while(|at| folding_of(index, keys, *at).is_none()).map(|at| (keys[at].column, takes_bounds(at)));
        let list = sargs.iter().filter(on).filter(|s| matches!(s.test, Test::In(_))).min_by_key(|s| !s.exact);
        let is_better = |tests: &KeyTests<'_>| list.is_none() || tests.equal_columns().next().is_some();
        if let Some(tests) = sargs.alternatives.iter().filter_map(|or| or.for_keys(next_keys())).find(is_better) {
            tests.add_to(&mut range, request, table);
            lists = tests.of.count as f64;
            share *= share_of_alternatives(&estimates, of, &tests);
            touched.push(tests.of.pred);
            used.extend(tests.are_exact().then_some(tests.of.pred));
            break;
        }
        if let Some(s) = list
            && let Test::In(array) = &s.test
        {
            range.lists_from = Some(range.equal.len());
            range.equal.push(array.clone());
            lists = cost::array_length(array);
            share *= match (estimates.value(array).filter(|_| s.column == key.column), estimates.column(of, key.column)) {
                (Some(Datum::Array(values)), Some(known)) => values.elements.iter().map(|value| known.equal(value)).sum::<f64>().min(1.0),
                _ => (share_of(&estimates, of, key.column, None) * lists).min(0.5),
            };
            touched.push(s.pred);
            if s.exact {
                used.push(s.pred);
            }
            break;
        }
        let mut bounded = None;
        for s in sargs.iter().filter(on).filter(|s| s.locale.as_deref() == locale_of(index, keys, at)) {
            match &s.test {
                Test::Lower(value, inclusive) if range.lower.is_none() => range.lower = Some((value.clone(), *inclusive)),
                Test::Upper(value, inclusive) if range.upper.is_none() => range.upper = Some((value.clone(), *inclusive)),
                _ => continue,
            }
            touched.push(s.pred);
            // A LIKE's two bounds come from one condition, which stays as a filter.
            if s.exact {
                used.push(s.pred);
            }
            bounded = Some(s);
        }
        if let Some(s) = bounded {
            let guess = if range.lower.is_some() && range.upper.is_some() { 0.05 } else { ONE_SIDE };
            // Statistics are in byte order. That approximates a language's order for texts, and says nothing about a LIKE's sort keys.
            let is_sort_key = |bound: &(Expr, bool)| s.locale.is_some() && bound.0.ty() == DataType::BYTEA;
            share *= match range.lower.iter().chain(&range.upper).any(is_sort_key) {
                true => estimates.selectivity(&request.preds[s.pred]),
                false => within(&estimates, of, key.column, range.lower.as_ref(), range.upper.as_ref()).unwrap_or(guess),
            };
        }
        break;
    }
    share *= of_prefix(&estimates, of, &shares);
    let full = range.equal.len() == keys.len() && range.null_equal.is_empty();
    let unique = full && (index.unique || index.id == table.primary.id);
    // A key prefix of k of n columns (n + 1 if not unique) is taken to have rows^(k/n) values, where nobody has counted them.
    let counted = keys[..range.equal.len()].iter().all(|k| estimates.is_counted(of, k.column));
    let width = (keys.len() + usize::from(!index.unique && index.id != table.primary.id)) as f64;
    let bound = rows.powf((width - range.equal.len() as f64) / width) * lists;
    let scanned = if unique {
        lists
    } else if range.equal.is_empty() {
        (rows * share).max(if touched.is_empty() { 0.0 } else { 1.0 })
    } else if counted {
        (rows * share).max(1.0)
    } else {
        (rows * share).min(bound).max(1.0)
    };
    let scanned = scanned.min(rows.max(lists));
    let rest: Vec<&Expr> = request.preds.iter().enumerate().filter(|(n, _)| !touched.contains(n)).map(|(_, p)| p).collect();
    let pass = estimates.all_independent(&rest);
    let correlated = estimates.conjunction_by_objects(request.preds.iter()).map(|share| share * estimates.table_rows(of));
    let passing = correlated.filter(|_| !unique).unwrap_or(scanned * pass).max(if unique { 0.5 } else { 1.0 });
    let primary = index.id == table.primary.id;
    let covering =
        primary || !request.whole_row && (covers(request, table, index) || !used.is_empty() && covers_rest(request, table, index, &used));
    let (satisfied, reverse) = order(request, table, index, keys, &range, Some(partitions));
    let ordered = satisfied && !request.want.is_empty();
    // Each stretch by itself may be in order where all together are not; the filter must be looked at there, too.
    let mut filter = request.preds.iter().enumerate().filter(|(n, _)| !used.contains(n)).map(|(_, p)| p);
    // A scan has values in the place of subqueries.
    let filters_there = if covering { filter.all(|p| pushable(p) || request.terms && has_subquery(p)) } else { filter.next().is_none() };
    let (each, reverse_each) = match request.sorted_above && !satisfied && !unique && filters_there {
        true => order(request, table, index, keys, &range, None),
        false => (false, false),
    };
    let tops = each && request.limit.is_some() && !request.whole_row;
    let reverse = reverse && satisfied || reverse_each && tops;
    let stretches = lists * partitions.count() * buckets_read(index, &range);
    let mut read = scanned;
    if let Some(limit) = request.limit
        && (ordered || request.want.is_empty() || tops)
    {
        let limit = if tops { limit * stretches } else { limit };
        // Whatever is filtered here comes by the page.
        let page = if request.whole_row { AHEAD_ROWS } else { BATCH_ROWS as f64 };
        let least = if filters_there { 0.0 } else { page };
        // Rows that pass need not be spread evenly: those of a queue are behind all that was taken from it.
        // No more rows are read in vain than fail.
        let uneven = if ordered && !rest.is_empty() { scanned * cost::UNEVEN.min(1.0 - pass).max(0.0) } else { 0.0 };
        read = read.min((limit / pass.max(1e-6) + uneven).max(least));
    }
    let passing = if tops { passing.min(read) } else { passing };
    // Long stretches are read in columns, if they are read as a whole, and what is asked of their rows can be asked there.
    let is_whole = !reverse && (request.limit.is_none() || !ordered && !tops && !request.want.is_empty());
    let in_columns = covering && filters_there && is_whole && request.table.lock.is_none() && read >= cost::COLUMNS_FROM;
    let tests = cost::conditions(rest.iter().copied());
    let (entries, conditions) = match in_columns {
        true => (cost::columns(read), read * cost::COLUMN_CONDITION * tests),
        false => (read * cost::ENTRY, read * cost::CONDITION * tests),
    };
    let mut total = cost::ROUND + entries + (stretches - 1.0) * cost::LOOKUP + conditions;
    if !primary {
        // A narrower index is a little cheaper to read than the rows.
        total -= entries * 0.2;
    }
    if !covering {
        total += cost::ROUND + read * cost::FETCH;
    } else if request.table.lock.is_some() {
        total += read * cost::LOCKED;
    }
    if !request.want.is_empty() && !ordered {
        total += cost::sort(passing);
    }
    let own_order = if range.has_equal_list() || !in_order(index, keys, &range, partitions) {
        Vec::new()
    } else {
        let col = |id: u32| request.table.cols.iter().find(|c| c.1 == id).map(|c| c.0);
        keys.iter()
            .enumerate()
            .skip(range.equal.len())
            .take_while(|(_, k)| table.column(k.column).is_none_or(|column| has_key_order(column.ty)))
            .filter_map(|(at, k)| {
                let (descending, nulls_first) = (k.descending != reverse, k.nulls_first != reverse);
                Some(OrderCol { col: col(k.column)?, descending, nulls_first, locale: locale_of(index, keys, at).map(Arc::from) })
            })
            .collect()
    };
    let merges_buckets = ordered && buckets_read(index, &range) > 1.0;
    let whole = range.equal.is_empty() && range.lower.is_none() && range.upper.is_none();
    Path {
        index: index.id,
        partitions: partitions.clone(),
        range: (!whole).then_some(range),
        used,
        unique,
        scanned: read,
        rows: passing,
        cost: total,
        covering,
        reverse,
        ordered,
        order: own_order,
        search: None,
        tops,
        under: None,
        merges_buckets,
    }
}

/// Whether the index gives every needed column back.
pub(super) fn covers(request: &Request<'_>, table: &TableDescriptor, index: &IndexDescriptor) -> bool {
    request.needed.iter().all(|id| gives(table, index, *id))
}

/// The same of the columns that are needed once the index has answered the conditions `used`.
fn covers_rest(request: &Request<'_>, table: &TableDescriptor, index: &IndexDescriptor, used: &[usize]) -> bool {
    let own = |col: &ColId| request.table.cols.iter().find(|c| c.0 == *col).map(|c| c.1);
    let mut rest = request.preds.iter().enumerate().filter(|(n, _)| !used.contains(n));
    request.wanted.iter().all(|id| gives(table, index, *id))
        && rest.all(|(_, p)| columns(p, request.subqueries).iter().filter_map(own).all(|id| gives(table, index, id)))
}

/// Whether an index gives a column back.
pub(super) fn gives(table: &TableDescriptor, index: &IndexDescriptor, id: u32) -> bool {
    let Some(column) = table.column(id) else { return false };
    let in_key = index.keys.iter().any(|k| k.column == id) || table.primary.keys.iter().any(|k| k.column == id);
    index.include.contains(&id) || (in_key && key_is_lossless(column.ty))
}

/// The locale that orders `keys[at]`, where `keys` are the last keys of the index.
fn locale_of<'i>(index: &'i IndexDescriptor, keys: &[IndexKey], at: usize) -> Option<&'i str> {
    index.locale_of_key(index.keys.len() - keys.len() + at)
}

/// The same if that key is folded.
fn folding_of<'i>(index: &'i IndexDescriptor, keys: &[IndexKey], at: usize) -> Option<&'i str> {
    index.folding_of_key(index.keys.len() - keys.len() + at)
}

/// How many buckets a range has a stretch in. An equality on the first key of a co-located index names one, and so do equalities on all keys of a
/// hash-sharded index.
pub(super) fn buckets_read(index: &IndexDescriptor, range: &Range) -> f64 {
    let colocated = index.buckets.filter(|_| range.equal.is_empty()).map(|buckets| buckets.count);
    let sharded = Shards::of(index).filter(|_| range.equal.len() < index.keys.len()).map(Shards::count);
    colocated.or(sharded).map_or(1.0, f64::from)
}

/// Whether the rows of all partitions together come in the order of the index: there is one, or the next key is what they are divided by. No order goes
/// through several buckets.
fn in_order(index: &IndexDescriptor, keys: &[IndexKey], range: &Range, partitions: &Partitions) -> bool {
    if buckets_read(index, range) > 1.0 {
        return false;
    }
    let next = keys.get(range.equal.len()).filter(|_| locale_of(index, keys, range.equal.len()) == partitions.locale.as_deref());
    partitions.numbers.len() <= 1 || next.is_some_and(|key| partitions.ordered_by == Some(key.column) && !key.descending)
}

/// Whether the index, read forwards or backwards, gives the wanted order; without `partitions`, whether it does in each stretch by itself.
fn order(
    request: &Request<'_>,
    table: &TableDescriptor,
    index: &IndexDescriptor,
    own: &[IndexKey],
    range: &Range,
    partitions: Option<&Partitions>,
) -> (bool, bool) {
    // Without a row goal, a scan in columns and a sort are faster than a merge of the buckets.
    let can_merge = |partitions: &Partitions| request.limit.is_some() && partitions.numbers.len() <= 1;
    if request.want.is_empty() || partitions.is_some_and(|partitions| !in_order(index, own, range, partitions) && !can_merge(partitions)) {
        return (false, false);
    }
    let fixed: Vec<u32> = own[..range.equal.len()]
        .iter()
        .enumerate()
        .filter(|(n, _)| partitions.is_none() || range.lists_from.is_none_or(|first| *n < first))
        .filter(|(n, _)| folding_of(index, own, *n).is_none())
        .map(|(_, k)| k.column)
        .collect();
    let id_of = |col: ColId| request.table.cols.iter().find(|c| c.0 == col).map(|c| c.1);
    let mut keys = own.iter().enumerate().skip(range.equal.len());
    let mut direction: Option<bool> = None;
    let is_single = |array: &Expr| match array {
        Expr::Const { value: crate::types::Datum::Array(array), .. } => array.elements.len() == 1,
        Expr::Array { elements, nested: false, .. } => elements.len() == 1,
        _ => false,
    };
    let many = partitions.is_some() && range.has_equal_list() && !range.equal.last().is_some_and(is_single);
    for want in request.want {
        let Some(id) = id_of(want.col) else { return (false, false) };
        if fixed.contains(&id) {
            continue;
        }
        if many {
            return (false, false);
        }
        let Some((at, key)) = keys.by_ref().find(|(_, k)| !fixed.contains(&k.column)) else {
            // Past all keys of a unique index there are no peers left to order.
            let ends =
                index.id == table.primary.id || (index.unique && own.iter().all(|k| table.column(k.column).is_some_and(|c| c.not_null)));
            return (ends, direction.unwrap_or(false));
        };
        if key.column != id || locale_of(index, own, at) != want.locale.as_deref() {
            return (false, false);
        }
        let not_null = table.column(id).is_some_and(|c| c.not_null);
        let turned = key.descending != want.descending;
        if !not_null && (key.nulls_first != want.nulls_first) != turned {
            return (false, false);
        }
        if *direction.get_or_insert(turned) != turned {
            return (false, false);
        }
    }
    (true, direction.unwrap_or(false))
}
