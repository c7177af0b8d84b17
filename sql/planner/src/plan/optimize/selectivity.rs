//! Which share of the rows passes a condition.
//!
//! If a value is known while the plan is made, it is looked up among the common values and in the histogram of its column
//! ([`crate::catalog::distribution::Known`]). A parameter counts as the value that it is about to have, if the caller has said so, and otherwise as an
//! average value. For columns that ANALYZE has not examined, PostgreSQL's guesses are used.
//!
//! Conditions are taken to be independent of each other, except for both ends of a range on one column, equalities on columns that ANALYZE
//! examined together, and what statistics objects describe ([`super::extended_statistics`]).

use meridian_clock::Entropy;

use super::cost::array_length;
use super::estimate::Estimates;
use super::fold::fold;
use super::pushdown::comparison;
use super::range_width;
use crate::catalog::descriptor::Oid;
use crate::catalog::distribution::{Known, Together};
use crate::functions::EvalContext;
use crate::functions::like::like_prefix;
use crate::functions::registry::ComparisonKind;
use crate::functions::terms::Question;
use crate::plan::eval::{EvalCx, eval};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::weight::is_heavy;
use crate::types::Datum;

/// The share of rows with `column = value`, where nothing is known of the column.
pub(super) const EQUAL: f64 = 0.005;
/// The share of rows on one side of a value, where nothing is known of the column.
pub(super) const ONE_SIDE: f64 = 0.333;
/// The share of rows in which something is found that is searched for: `@>`, `@@` and their like.
const MATCHING: f64 = 0.01;
/// Bounds of a histogram from which on they are as good as a sample: a pattern is tried on them.
const SAMPLE: usize = 20;

/// A condition on one column that ends its values on one side.
struct Side<'e> {
    column: (ColId, &'e Expr),
    /// The value, and whether it is included.
    bound: (&'e Expr, bool),
    /// The condition is that rows are below it.
    is_upper: bool,
}

/// `column = value`
struct Equality {
    table: Oid,
    /// Tells apart two uses of one table: the number that its first column has in the statement.
    instance: usize,
    column: u32,
    value: Option<Datum>,
    share: f64,
    distinct: f64,
}

impl Estimates<'_> {
    /// The value of an expression that sees no row, as far as it can be had now.
    pub fn value(&self, e: &Expr) -> Option<Datum> {
        match e {
            Expr::Const { value, .. } => return Some(value.clone()),
            // A value of a domain is one of its base type.
            Expr::Domain { input, .. } => return self.value(input),
            Expr::Cast { input, from, to, .. } if from != to && from.stored() == to.stored() => return self.value(input),
            Expr::Param { index, .. } => return self.cx.values.get(*index).cloned(),
            Expr::Column { .. } | Expr::Outer { .. } | Expr::Subquery { .. } => return None,
            _ => {}
        }
        let unknown = |x: &Expr| match x {
            Expr::Column { .. } | Expr::Outer { .. } | Expr::Subquery { .. } | Expr::ExecutorCall { .. } | Expr::Domain { .. } => true,
            Expr::Param { index, .. } => *index >= self.cx.values.len(),
            _ => false,
        };
        if any(e, &unknown) || volatile(e) || is_heavy(e) {
            return None;
        }
        // `now() - interval '1 day'`: what it is at the moment is as good as any.
        let (lookup, mut rng) = (self.cx.lookup?, Entropy::seeded(0).rng());
        let now = self.cx.now?;
        let functions =
            EvalContext { transaction_micros: now, statement_micros: now, session: self.cx.session, rng: &mut rng, catalog: lookup };
        eval(e, &[], &mut EvalCx::new(functions, self.cx.values, &[])).ok()
    }

    /// The share of rows that pass a condition.
    pub fn selectivity(&self, p: &Expr) -> f64 {
        match p {
            Expr::And(args) => self.all(args),
            Expr::Or(args) => self.disjunction(args),
            Expr::Not(inner) => match &**inner {
                Expr::Column { .. } => self.equal_to(inner, Some(&Datum::Bool(false))).unwrap_or(0.5),
                _ => (1.0 - self.selectivity(inner)).max(0.05),
            },
            Expr::IsNull { input, negated } => {
                let nulls = self.null_share(input).unwrap_or(0.1);
                // An outer join may have made some.
                if *negated { 1.0 - nulls } else { nulls.max(EQUAL) }
            }
            Expr::AnyAll { left, all, array, function } => self.in_array(left, array, *function, *all),
            Expr::Call { function, args, .. } => match (comparison(*function), &args[..]) {
                (Some(kind), [a, b]) => self.compared(kind, a, b),
                (None, [subject, pattern]) if is_like(function.0.name) => self.like(p, subject, pattern),
                (None, _) if Question::of(function.0.name, true).is_some() => MATCHING,
                _ => 0.25,
            },
            Expr::Const { value: Datum::Bool(true), .. } => 1.0,
            Expr::Const { value: Datum::Bool(false) | Datum::Null, .. } => 0.0,
            Expr::Column { .. } => self.equal_to(p, Some(&Datum::Bool(true))).unwrap_or(ONE_SIDE),
            _ => ONE_SIDE,
        }
    }

    fn compared(&self, kind: ComparisonKind, a: &Expr, b: &Expr) -> f64 {
        let (column, value, kind) = match (self.known(a), self.known(b)) {
            (Some(left), Some(right)) if kind == ComparisonKind::Eq => return left.matching(&right),
            (Some(left), Some(right)) if kind == ComparisonKind::Ne => return 1.0 - left.matching(&right),
            (Some(_), Some(_)) => return ONE_SIDE,
            (Some(known), None) => (known, b, kind),
            (None, Some(known)) => (known, a, kind.commuted()),
            (None, None) => return compared_with(None, kind, None),
        };
        compared_with(Some(column), kind, self.value(value).as_ref())
    }

    /// The share of rows in which an expression equals a value, or some value; `None` if nothing is known of it.
    pub(crate) fn equal_to(&self, e: &Expr, value: Option<&Datum>) -> Option<f64> {
        let known = self.known(e)?;
        Some(match value {
            Some(Datum::Null) => 0.0,
            Some(value) => known.equal(value),
            None => known.average(),
        })
    }

    fn in_array(&self, left: &Expr, array: &Expr, function: FunctionRef, all: bool) -> f64 {
        let (known, list) = (self.known(left), self.value(array));
        let one = |value: Option<&Datum>| compared_with(known, ComparisonKind::Eq, value);
        let share = match &list {
            Some(Datum::Array(values)) => values.elements.iter().map(|value| one(Some(value))).sum::<f64>(),
            Some(Datum::Null) => return 0.0,
            _ => one(None) * array_length(array),
        };
        let most = if known.is_some() { 1.0 } else { 0.5 };
        match (comparison(function), all) {
            (Some(ComparisonKind::Eq), false) => share.min(most),
            (Some(ComparisonKind::Ne), true) => (1.0 - share.min(most)).max(0.0),
            (Some(kind), _) if let Some(Datum::Array(values)) = &list => {
                let shares = values.elements.iter().map(|value| compared_with(known, kind, Some(value)));
                if all { shares.product() } else { shares.fold(0.0, either) }
            }
            _ => 0.25,
        }
    }

    /// A pattern: tried on common values and on the bounds of the histogram, if there are enough of them.
    fn like(&self, p: &Expr, subject: &Expr, pattern: &Expr) -> f64 {
        const GUESS: f64 = 0.05;
        let (Some(Datum::Text(pattern)), Some(known)) = (self.value(pattern), self.known(subject)) else { return GUESS };
        let (prefix, whole) = like_prefix(&pattern);
        if whole {
            return known.equal(&Datum::text(prefix));
        }
        // Without bounds, the common values are all values.
        let Some(distribution) =
            known.distribution.filter(|d| d.common.len() + d.bounds.len() >= SAMPLE || d.bounds.is_empty() && !d.common.is_empty())
        else {
            return GUESS;
        };
        let Expr::Call { function, args, ty } = p else { return GUESS };
        let matches = |value: &Datum| {
            let value = Expr::Const { value: value.clone(), ty: args[0].ty() };
            let pattern = Expr::Const { value: Datum::Text(pattern.clone()), ty: args[1].ty() };
            let call = Expr::Call { function: *function, args: vec![value, pattern], ty: *ty };
            matches!(fold(call, self.cx), Expr::Const { value: Datum::Bool(true), .. })
        };
        let common: f64 = distribution.common.iter().filter(|(value, _)| matches(&value.0)).map(|(_, share)| f64::from(*share)).sum();
        let all_common: f64 = distribution.common.iter().map(|(_, share)| f64::from(*share)).sum();
        let rest = (1.0 - f64::from(known.numbers.null_share) - all_common).max(0.0);
        let met = distribution.bounds.iter().filter(|value| matches(&value.0)).count() as f64;
        // If none of a few bounds matches, some of the rows may still match.
        let among = if distribution.bounds.is_empty() { 0.0 } else { met.max(0.2) / distribution.bounds.len() as f64 };
        common + rest * among
    }

    /// The share of rows that pass all of these.
    pub fn all(&self, preds: &[Expr]) -> f64 {
        self.conjunction_by_objects(preds.iter()).unwrap_or_else(|| self.without_objects(preds.iter()))
    }

    /// The same from the statistics of columns and indexes alone.
    pub(crate) fn without_objects<'e>(&self, preds: impl Iterator<Item = &'e Expr>) -> f64 {
        let (mut share, mut sides, mut equalities) = (1.0, Vec::new(), Vec::new());
        for p in preds {
            if let Some(side) = self.side(p) {
                sides.push(side);
            } else if let Some(equality) = self.equality(p) {
                equalities.push(equality);
            } else {
                share *= self.selectivity(p);
            }
        }
        share * self.ranges(sides) * self.equalities(equalities)
    }

    /// The same for conditions that are independent of each other, except for the ends of ranges.
    pub(crate) fn all_independent(&self, preds: &[&Expr]) -> f64 {
        let others: f64 = preds.iter().filter(|p| self.side(p).is_none()).map(|p| self.selectivity(p)).product();
        others * self.ranges(preds.iter().filter_map(|p| self.side(p)).collect())
    }

    fn side<'e>(&self, p: &'e Expr) -> Option<Side<'e>> {
        let Expr::Call { function, args, .. } = p else { return None };
        let [a, b] = &args[..] else { return None };
        let kind = comparison(*function)?;
        if matches!(kind, ComparisonKind::Eq | ComparisonKind::Ne) {
            return None;
        }
        let (column, value, kind) = match (column_of(a), column_of(b)) {
            (Some(column), None) => ((column, a), b, kind),
            (None, Some(column)) => ((column, b), a, kind.commuted()),
            _ => return None,
        };
        self.known(column.1)?;
        let is_upper = matches!(kind, ComparisonKind::Lt | ComparisonKind::Le);
        Some(Side { column, bound: (value, matches!(kind, ComparisonKind::Le | ComparisonKind::Ge)), is_upper })
    }

    /// The share of rows between the ends of ranges.
    fn ranges(&self, mut sides: Vec<Side<'_>>) -> f64 {
        let mut share = 1.0;
        while let Some(first) = sides.first() {
            let (id, column) = first.column;
            let (own, others): (Vec<Side>, Vec<Side>) = sides.into_iter().partition(|side| side.column.0 == id);
            sides = others;
            share *= self.known(column).map_or(1.0, |known| self.range(&known, &own));
        }
        share
    }

    /// The share of rows that pass all these conditions on one column.
    fn range(&self, known: &Known<'_>, sides: &[Side<'_>]) -> f64 {
        if let [a, b] = sides
            && a.is_upper != b.is_upper
            && let (lower, upper) = if a.is_upper { (b, a) } else { (a, b) }
            && let Some(share) = self.between(known, lower.bound, upper.bound)
        {
            return share;
        }
        let (mut lower, mut upper, mut guessed, mut is_bounded) = (0.0f64, 1.0 - f64::from(known.numbers.null_share), 1.0, false);
        for side in sides {
            let (bound, inclusive) = side.bound;
            let below = self.value(bound).map(|value| (known.below(&value, inclusive == side.is_upper), value.is_null()));
            match below {
                Some((Some(below), _)) if side.is_upper => (upper, is_bounded) = (upper.min(below), true),
                Some((Some(below), _)) => (lower, is_bounded) = (lower.max(below), true),
                Some((None, true)) => return 0.0,
                _ => guessed *= ONE_SIDE,
            }
        }
        if is_bounded { guessed * (upper - lower).max(LEAST) } else { guessed }
    }

    /// The share of rows between two bounds, each with whether it is included. `None`: neither their values nor their distance is known.
    fn between(&self, known: &Known<'_>, lower: (&Expr, bool), upper: (&Expr, bool)) -> Option<f64> {
        let share = match (self.value(lower.0), self.value(upper.0)) {
            (Some(from), Some(to)) => {
                let in_histogram = known.below(&to, upper.1)? - known.below(&from, !lower.1)?;
                in_histogram.max(known.share_above_known(&from, &to).unwrap_or(0.0))
            }
            _ => range_width::share_between(self, known, lower, upper)?,
        };
        Some(share.max(LEAST))
    }

    fn equality(&self, p: &Expr) -> Option<Equality> {
        let Expr::Call { function, args, .. } = p else { return None };
        let [a, b] = &args[..] else { return None };
        if comparison(*function) != Some(ComparisonKind::Eq) {
            return None;
        }
        let (column, value) = match (column_of(a), column_of(b)) {
            (Some(_), None) => (a, b),
            (None, Some(_)) => (b, a),
            _ => return None,
        };
        let known = self.known(column)?;
        let (table, id) = self.origin(column)?;
        let place = self.cx.catalog.relations.get(&table)?.table()?.columns.iter().position(|c| c.id == id)?;
        let value = self.value(value);
        let share = self.equal_to(column, value.as_ref())?;
        let distinct = (known.numbers.distinct as f64).max(1.0);
        Some(Equality { table, instance: column_of(column)?.wrapping_sub(place), column: id, value, share, distinct })
    }

    /// Equalities on several columns of one table: columns that were looked at together have as many combinations as they have, and not all that are possible.
    fn equalities(&self, mut left: Vec<Equality>) -> f64 {
        let mut share = 1.0;
        while let Some(first) = left.first() {
            let (table, instance) = (first.table, first.instance);
            let (mut own, others): (Vec<Equality>, Vec<Equality>) =
                left.into_iter().partition(|e| (e.table, e.instance) == (table, instance));
            left = others;
            if own.len() > 1
                && let Some(detail) = self.cx.catalog.details.get(&table).map(|detail| detail.get())
            {
                let mut sets: Vec<_> = detail.together.iter().collect();
                sets.sort_by_key(|set| std::cmp::Reverse(set.columns.len()));
                for set in sets {
                    if !set.columns.iter().all(|id| own.iter().any(|e| e.column == *id)) {
                        continue;
                    }
                    let (within, rest): (Vec<Equality>, Vec<Equality>) = own.into_iter().partition(|e| set.columns.contains(&e.column));
                    own = rest;
                    share *= of_set(set, &within);
                }
            }
            share *= own.iter().map(|e| e.share).product::<f64>();
        }
        share
    }
}

/// The share of rows that pass one of two independent conditions, or both.
pub(super) fn either(a: f64, b: f64) -> f64 {
    a + b - a * b
}

/// The share of rows in which a comparison of a column with a value holds. Either may be unknown.
fn compared_with(column: Option<Known<'_>>, kind: ComparisonKind, value: Option<&Datum>) -> f64 {
    if matches!(value, Some(Datum::Null)) {
        return 0.0;
    }
    let equal = || column.map_or(EQUAL, |column| value.map_or_else(|| column.average(), |value| column.equal(value)));
    let present = 1.0 - column.map_or(0.0, |column| f64::from(column.numbers.null_share));
    match kind {
        ComparisonKind::Eq => equal(),
        ComparisonKind::Ne => (present - equal()).max(0.0),
        _ => {
            match column.zip(value).and_then(|(column, value)| column.below(value, matches!(kind, ComparisonKind::Le | ComparisonKind::Gt)))
            {
                Some(below) if matches!(kind, ComparisonKind::Lt | ComparisonKind::Le) => below,
                Some(below) => (present - below).max(0.0),
                None => ONE_SIDE,
            }
        }
    }
}

/// The share of rows with these values in the columns of a set.
fn of_set(set: &Together, within: &[Equality]) -> f64 {
    let value = |id: &u32| within.iter().find(|e| e.column == *id).and_then(|e| e.value.as_ref());
    let values: Option<Vec<&Datum>> = set.columns.iter().map(value).collect();
    let met = values.and_then(|values| set.common.iter().find(|(common, _)| common.iter().zip(&values).all(|(a, b)| a.0 == **b)));
    if let Some((_, share)) = met {
        return f64::from(*share);
    }
    let (alone, possible, least) =
        within.iter().fold((1.0, 1.0, 1.0f64), |(alone, possible, least), e| (alone * e.share, possible * e.distinct, least.min(e.share)));
    // Only this many of the possible combinations exist, so each has more rows.
    (alone * possible / (set.distinct as f64).clamp(1.0, possible)).min(least)
}

/// What is left to a range that the histogram takes for empty.
const LEAST: f64 = 1e-5;

/// The column that an expression is, perhaps widened.
fn column_of(e: &Expr) -> Option<ColId> {
    match e {
        Expr::Column { ordinal, .. } => Some(*ordinal),
        Expr::Cast { input, .. } => column_of(input),
        _ => None,
    }
}

fn is_like(name: &str) -> bool {
    matches!(name, "like" | "textlike" | "bpcharlike" | "namelike" | "texticlike" | "bpchariclike")
}

/// The share of rows within the bounds on one column of a table, as an index has them; `None`: nothing is known of it.
pub(super) fn within(
    estimates: &Estimates<'_>,
    table: Oid,
    column: u32,
    lower: Option<&(Expr, bool)>,
    upper: Option<&(Expr, bool)>,
) -> Option<f64> {
    let known = estimates.column(table, column)?;
    if let (Some(lower), Some(upper)) = (lower, upper) {
        return estimates.between(&known, (&lower.0, lower.1), (&upper.0, upper.1));
    }
    let below = |e: &Expr, included: bool| known.below(&estimates.value(e)?, included);
    let upper = match upper {
        Some((e, inclusive)) => below(e, *inclusive)?,
        None => 1.0 - f64::from(known.numbers.null_share),
    };
    let lower = match lower {
        Some((e, inclusive)) => below(e, !inclusive)?,
        None => 0.0,
    };
    Some((upper - lower).max(LEAST))
}

/// The share of rows with certain values in leading columns of an index, of which each alone has a share. Columns that were looked at together have fewer combinations than are possible.
pub(super) fn of_prefix(estimates: &Estimates<'_>, table: Oid, shares: &[(u32, f64)]) -> f64 {
    let alone: f64 = shares.iter().map(|(_, share)| share).product();
    let Some(detail) = estimates.cx.catalog.details.get(&table).filter(|_| shares.len() > 1).map(|detail| detail.get()) else {
        return alone;
    };
    for length in (2..=shares.len()).rev() {
        let prefix = &shares[..length];
        let is_it = |set: &&Together| set.columns.len() == length && prefix.iter().all(|(id, _)| set.columns.contains(id));
        let Some(set) = detail.together.iter().find(is_it) else { continue };
        let distinct = |id: u32| estimates.column(table, id).map_or(1.0, |known| (known.numbers.distinct as f64).max(1.0));
        let possible: f64 = prefix.iter().map(|(id, _)| distinct(*id)).product();
        let least = prefix.iter().map(|(_, share)| *share).fold(1.0, f64::min);
        let together: f64 = prefix.iter().map(|(_, share)| share).product::<f64>() * possible / (set.distinct as f64).clamp(1.0, possible);
        return together.min(least) * shares[length..].iter().map(|(_, share)| share).product::<f64>();
    }
    alone
}
