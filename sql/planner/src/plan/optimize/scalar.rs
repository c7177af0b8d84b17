//! Scalar subqueries over the row around them, as joins.
//!
//! ```text
//!   (SELECT name FROM customers WHERE id = o.customer_id)              one row at most: left join customers on id = o.customer_id
//!   (SELECT sum(total) FROM orders WHERE customer_id = c.id)           left join (SELECT customer_id, sum(total) … GROUP BY customer_id) on customer_id = c.id
//! ```
//! Run for each row, such a subquery costs a round for each row. As a join, its table is read in batches, or once. What the latter costs does not depend on how many rows there are
//! around, so it is taken only where it is estimated to be clearly cheaper.
//!
//! A row without a partner gets what the subquery gives over no rows: NULL, and 0 for `count`.

use super::fold::fold;
use super::limits::COPIES_MAX;
use super::lower::{Lowerer, Phys};
use super::properties::{equality_preserves_distinctness, one_partner};
use super::pushdown::{Rewriter, comparison};
use crate::error::Result;
use crate::functions::registry::ComparisonKind;
use crate::plan::expr::{Expr, SubqueryKind};
use crate::plan::logical::*;
use crate::plan::modifier::Modifiers;
use crate::plan::node::{JoinKind, Node, Plan};
use crate::plan::size::inline;
use crate::types::{DataType, Datum};

/// Rows around from which on a join is thought about.
const MANY: f64 = 8.0;
/// By so much the join must be cheaper.
const CLEARLY: f64 = 2.0;

/// So often a statement is planned both ways: each time everything below is planned twice.
pub(super) const TRIALS: usize = 16;

/// Aggregates that give NULL over no rows.
const NULL_OVER_NOTHING: [&str; 10] = ["sum", "min", "max", "avg", "bool_and", "bool_or", "every", "string_agg", "array_agg", "stddev"];

/// A subquery as a join: its right side, the conditions, and what stands for the value.
struct Joined {
    right: Rel,
    on: Vec<Expr>,
    value: Expr,
}

impl Lowerer<'_> {
    /// `lower` of an input and expressions over it, with subqueries in the expressions made joins where that is cheaper.
    pub(super) fn with_scalars(
        &mut self,
        input: &Rel,
        exprs: &[Expr],
        taken: Option<f64>,
        lower: &mut dyn FnMut(&mut Self, &Rel, &[Expr]) -> Result<Phys>,
    ) -> Result<Phys> {
        let around = self.estimates().rows(input);
        let rows = taken.map_or(around, |n| n.min(around));
        let mut subqueries = Vec::new();
        exprs.iter().for_each(|e| scalars(e, &mut subqueries));
        subqueries.sort_unstable();
        subqueries.dedup();
        // A copy of one that is joined above would bring the same column numbers into the rows twice.
        subqueries.retain(|index| !self.joined_subqueries.contains(index));
        if rows < MANY || subqueries.is_empty() || self.trials == TRIALS {
            return lower(self, input, exprs);
        }
        self.trials += 1;
        let plain = lower(self, input, exprs)?;
        // Each run is a plan of its own, which its node does not count.
        let mut each = 0.0;
        crate::plan::walk::for_each_expr(&plain.plan, &mut |e| each += runs(e));
        let (mut joined, mut exprs) = (input.clone(), exprs.to_vec());
        let joined_above = self.joined_subqueries.len();
        let outputs: ColSet = input.outputs().into_iter().collect();
        for index in subqueries {
            let Some(found) = self.as_join(index, &outputs) else { continue };
            self.joined_subqueries.push(index);
            joined = Rel::Join { left: Box::new(joined), right: Box::new(found.right), kind: JoinKind::Left, on: found.on };
            exprs.iter_mut().for_each(|e| replace(e, index, &found.value));
        }
        if self.joined_subqueries.len() == joined_above {
            return Ok(plain);
        }
        let other = lower(self, &joined, &exprs)?;
        self.joined_subqueries.truncate(joined_above);
        let mut left = 0.0;
        crate::plan::walk::for_each_expr(&other.plan, &mut |e| left += runs(e));
        let cheaper = (without_runs(&other.plan) + rows * left) * CLEARLY < without_runs(&plain.plan) + rows * each;
        Ok(if cheaper { other } else { plain })
    }

    /// A subquery as a left join of rows with these columns.
    fn as_join(&mut self, index: usize, outputs: &ColSet) -> Option<Joined> {
        let subquery = self.subqueries.get(index)?.clone();
        let [value] = subquery.cols[..] else { return None };
        if subquery.free.is_empty() || !subquery.free.iter().all(|c| outputs.contains(c)) {
            return None;
        }
        if !is_safe(&subquery.rel) {
            return None;
        }
        let outer: ColSet = subquery.free.iter().copied().collect();
        let found = self.of_groups(&subquery.rel, value, &outer);
        let mut found = found.or_else(|| self.of_one_row(subquery.rel, value, &outer))?;
        found.right = Rewriter { cx: self.cx, cols: &mut self.cols, subqueries: &mut self.subqueries }.rewrite(found.right);
        Some(found)
    }

    /// One row at most: a look-up by a unique key.
    fn of_one_row(&mut self, rel: Rel, value: ColId, outer: &ColSet) -> Option<Joined> {
        if !is_plain(&rel) {
            return None;
        }
        let (rel, on) = self.pulled(rel, outer)?;
        if !one_partner(&rel, &on) {
            return None;
        }
        let fresh = self.copy_of(value);
        let mut exprs: Vec<(ColId, Expr)> = rel.outputs().into_iter().map(|c| (c, self.column(c))).collect();
        exprs.push((fresh, self.column(value)));
        let value = self.column(fresh);
        Some(Joined { right: Rel::Project { input: Box::new(rel), exprs }, on, value })
    }

    /// An aggregate over all rows that match: one for each group.
    fn of_groups(&mut self, rel: &Rel, value: ColId, outer: &ColSet) -> Option<Joined> {
        let (mut result, mut inner) = (self.column(value), rel);
        // Projections over the aggregate: what the value is made of.
        while let Rel::Project { input, exprs } = inner {
            if !inline(&mut result, exprs, COPIES_MAX) {
                return None;
            }
            inner = input;
        }
        let Rel::Aggregate(a) = inner else { return None };
        if !a.groups.is_empty() || !a.sets.is_empty() || !a.grouping.is_empty() || has_subquery(&result) || volatile(&result) {
            return None;
        }
        // What there is over no rows.
        let mut nothing = Vec::with_capacity(a.calls.len());
        for (col, call) in &a.calls {
            let name = call.function.0.name;
            let zero = name == "count" && call.ty == DataType::INT8;
            if !zero && !NULL_OVER_NOTHING.contains(&name) {
                return None;
            }
            nothing.push((*col, Expr::Const { value: if zero { Datum::Int8(0) } else { Datum::Null }, ty: call.ty }));
        }
        let own: ColSet = a.calls.iter().map(|c| c.0).collect();
        if !columns(&result, &self.subqueries).is_subset(&own) || !is_plain(&a.input) {
            return None;
        }
        let (input, conditions) = self.pulled(a.input.clone(), outer)?;
        let (mut groups, mut on) = (Vec::new(), Vec::new());
        for condition in conditions {
            let Expr::Call { function, args, ty } = condition else { return None };
            if comparison(function) != Some(ComparisonKind::Eq) {
                return None;
            }
            let of_inner = |e: &Expr| columns(e, &self.subqueries).is_disjoint(outer);
            let at = args.iter().position(of_inner)?;
            // Groups are to be just what the condition tells apart.
            let other = args.get(1 - at)?;
            if !columns(other, &self.subqueries).is_subset(outer) || !equality_preserves_distinctness(args[at].ty(), other.ty()) {
                return None;
            }
            if (Modifiers { cols: &self.cols, subqueries: &self.subqueries }).has_uneven_padding(&args[at]) {
                return None;
            }
            let key = self.fresh("key", args[at].ty());
            groups.push((key, args[at].clone()));
            let mut args = args;
            args[at] = self.column(key);
            on.push(Expr::Call { function, args, ty });
        }
        let (marker, _) = groups.first()?;
        let marker = self.column(*marker);
        let fresh = self.copy_of(value);
        let over_nothing = {
            let mut e = result.clone();
            substitute(&mut e, &|c| nothing.iter().find(|n| n.0 == c).map(|n| n.1.clone()));
            fold(e, self.cx)
        };
        let keys: Vec<(ColId, Expr)> = groups.iter().map(|g| (g.0, self.column(g.0))).collect();
        let grouped = Rel::Aggregate(Box::new(AggregateRel { input, groups, sets: vec![], calls: a.calls.clone(), grouping: vec![] }));
        let exprs = keys.into_iter().chain([(fresh, result)]).collect();
        let right = Rel::Project { input: Box::new(grouped), exprs };
        let found = self.column(fresh);
        let value = match over_nothing {
            Expr::Const { value: Datum::Null, .. } => found,
            other => {
                let ty = found.ty();
                let alone = Expr::IsNull { input: Box::new(marker), negated: false };
                Expr::Case { branches: vec![(alone, other)], otherwise: Some(Box::new(found)), ty }
            }
        };
        Some(Joined { right, on, value })
    }

    /// The conditions over columns around, taken out of a tree; `None` if some are left in it.
    fn pulled(&mut self, rel: Rel, outer: &ColSet) -> Option<(Rel, Vec<Expr>)> {
        let mut on = Vec::new();
        let rel = Rewriter { cx: self.cx, cols: &mut self.cols, subqueries: &mut self.subqueries }.pull(rel, outer, &mut on);
        let rest = rel.free(&self.subqueries).iter().any(|c| outer.contains(c));
        (!rest && !on.is_empty()).then_some((rel, on))
    }

    fn column(&self, id: ColId) -> Expr {
        Expr::Column { ordinal: id, ty: self.cols[id].ty }
    }

    fn fresh(&mut self, name: &str, ty: DataType) -> ColId {
        self.cols.push(ColInfo { name: name.into(), ty, typmod: -1, origin: None, not_null: false });
        self.cols.len() - 1
    }

    fn copy_of(&mut self, id: ColId) -> ColId {
        let info = ColInfo { not_null: false, ..self.cols[id].clone() };
        self.cols.push(info);
        self.cols.len() - 1
    }
}

/// Scalar subqueries in an expression that are computed whenever it is.
fn scalars(e: &Expr, out: &mut Vec<usize>) {
    match e {
        Expr::Subquery { plan, kind: SubqueryKind::Scalar, .. } => out.push(subquery_ref(plan)),
        // These may leave them out.
        Expr::Case { .. } | Expr::Coalesce { .. } | Expr::And(_) | Expr::Or(_) => {}
        _ => children(e, &mut |c| scalars(c, out)),
    }
}

fn replace(e: &mut Expr, index: usize, value: &Expr) {
    if matches!(e, Expr::Subquery { plan, kind: SubqueryKind::Scalar, .. } if subquery_ref(plan) == index) {
        *e = value.clone();
        return;
    }
    children_mut(e, &mut |c| replace(c, index, value));
}

/// What a plan costs but for the subqueries that its own node runs.
fn without_runs(plan: &Plan) -> f64 {
    match &plan.node {
        Node::Filter { input, .. } => input.cost,
        _ => plan.cost,
    }
}

/// What one evaluation costs in runs of correlated subqueries.
pub(super) fn runs(e: &Expr) -> f64 {
    let mut cost = match e {
        Expr::Subquery { plan, correlated: true, .. } => plan.cost,
        _ => 0.0,
    };
    children(e, &mut |c| cost += runs(c));
    cost
}

/// Tables, joins and conditions: no limits, no locks, nothing that counts rows.
fn is_plain(rel: &Rel) -> bool {
    match rel {
        Rel::Table(t) => t.lock.is_none(),
        Rel::Filter { input, .. } | Rel::Project { input, .. } => is_plain(input),
        Rel::Join { left, right, kind: JoinKind::Inner, .. } => is_plain(left) && is_plain(right),
        _ => false,
    }
}

/// Whether nothing in a tree can fail: as a join, it is computed for rows that nobody asks for.
pub(super) fn is_safe(rel: &Rel) -> bool {
    let mut safe = true;
    rel.exprs(&mut |e| safe = safe && cannot_fail(e));
    rel.inputs(&mut |input| safe = safe && is_safe(input));
    safe
}

/// Functions that give a value for any arguments.
const TOTAL: [&str; 12] =
    ["btrim", "concat", "length", "like", "lower", "notlike", "textcat", "textlen", "textlike", "textnlike", "upper", "char_length"];

/// Sums and products that run out of digits only for values that nobody has.
const ARITHMETIC: [&str; 3] = ["numeric_add", "numeric_mul", "numeric_sub"];

/// Whether an expression gives a value for any row.
pub(super) fn cannot_fail(e: &Expr) -> bool {
    if super::barrier::may_pass(e) {
        return true;
    }
    let harmless = match e {
        Expr::Call { function, .. } => TOTAL.contains(&function.0.name) || ARITHMETIC.contains(&function.0.name),
        Expr::Cast { from, to, .. } => matches!(
            (*from, *to),
            (DataType::INT2 | DataType::INT4, DataType::INT8 | DataType::NUMERIC | DataType::FLOAT8)
                | (DataType::INT8, DataType::NUMERIC | DataType::FLOAT8)
                | (DataType::VARCHAR | DataType::BPCHAR, DataType::TEXT)
        ),
        Expr::Case { .. } => true,
        _ => false,
    };
    let mut all = harmless;
    children(e, &mut |c| all = all && cannot_fail(c));
    all
}
