//! Columns of a subquery that can fail are computed for the rows that reach their use.
//!
//! ```text
//!   SELECT s.n FROM (SELECT id, value::int AS n FROM attribute) s JOIN numbers USING (id)
//!     → the join first, then the cast
//! ```
//! PostgreSQL merges such a subquery into the query around it, and queries rely on that to keep rows away from a cast or a division.

use super::limits::COPIES_MAX;
use super::pushdown::Rewriter;
use super::scalar::cannot_fail;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::JoinKind;
use crate::plan::size::{can_inline, inline};

/// Computed columns.
type Deferred = Vec<(ColId, Expr)>;

/// Whether an expression can fail, and may be computed later or more often.
fn is_deferrable(e: &Expr) -> bool {
    !matches!(e, Expr::Column { .. } | Expr::Const { .. }) && !cannot_fail(e) && !volatile(e) && !has_subquery(e)
}

/// Whether an expression is NULL where all of `cols` are.
fn is_strict(e: &Expr, cols: &ColSet) -> bool {
    match e {
        Expr::Column { ordinal, .. } => cols.contains(ordinal),
        Expr::Cast { input, .. } => is_strict(input, cols),
        Expr::Call { function, args, .. } => {
            function.0.strict && args.iter().any(|arg| is_strict(arg, cols)) && args.iter().all(|arg| is_strict(arg, cols) || is_fixed(arg))
        }
        _ => false,
    }
}

fn is_fixed(e: &Expr) -> bool {
    matches!(e, Expr::Const { .. } | Expr::Param { .. })
}

impl Rewriter<'_> {
    /// A join with `above` as its filter, and the columns of its sides that can fail computed after both.
    pub(super) fn join_then_compute(&self, mut left: Rel, mut right: Rel, kind: JoinKind, mut on: Vec<Expr>, above: Vec<Expr>) -> Rel {
        let is_output = !matches!(kind, JoinKind::Semi | JoinKind::Anti);
        if !(has_deferrable(&left) || is_output && has_deferrable(&right)) {
            return self.filter(Rel::Join { left: Box::new(left), right: Box::new(right), kind, on }, above);
        }
        let mut outputs = left.outputs();
        let lateral: ColSet = right.free(self.subqueries).into_iter().collect();
        let mut deferred = self.defer(&mut left, &mut on.iter_mut().collect::<Vec<_>>(), &lateral, kind == JoinKind::Full);
        if is_output {
            outputs.extend(right.outputs());
            deferred.extend(self.defer(&mut right, &mut on.iter_mut().collect::<Vec<_>>(), &ColSet::default(), kind != JoinKind::Inner));
        }
        let join = Rel::Join { left: Box::new(left), right: Box::new(right), kind, on };
        if deferred.is_empty() {
            return self.filter(join, above);
        }
        let (mut before, mut after) = (Vec::new(), Vec::new());
        for mut p in above {
            let is_independent = deferred.iter().all(|(id, _)| !columns(&p, self.subqueries).contains(id));
            if is_independent || !has_subquery(&p) && inline(&mut p, &deferred, COPIES_MAX) { before.push(p) } else { after.push(p) }
        }
        let value = |id: ColId| deferred.iter().find(|d| d.0 == id).map_or_else(|| self.column(id), |d| d.1.clone());
        let exprs = outputs.into_iter().map(|id| (id, value(id))).collect();
        self.filter(Rel::Project { input: Box::new(self.filter(join, before)), exprs }, after)
    }

    /// Computes the columns that can fail within the calls that use them, where FILTER or CASE may keep rows away from them.
    pub(super) fn compute_in_aggregates(&self, aggregate: &mut AggregateRel) {
        if !has_deferrable(&aggregate.input) {
            return;
        }
        let mut grouped = ColSet::default();
        aggregate.groups.iter().for_each(|group| columns_of(&group.1, self.subqueries, &mut grouped));
        let mut users = Vec::new();
        for (_, call) in &mut aggregate.calls {
            users.extend(call.args.iter_mut().chain(call.order.iter_mut().map(|key| &mut key.expr)).chain(&mut call.filter));
        }
        self.defer(&mut aggregate.input, &mut users, &grouped, false);
    }

    fn column(&self, id: ColId) -> Expr {
        Expr::Column { ordinal: id, ty: self.cols[id].ty }
    }

    /// Takes the columns that can fail out of a projection, which yields what they need instead. `users` get their definitions, and `kept` columns
    /// stay. `padded`: an outer join may replace the projection's row by NULLs.
    fn defer(&self, rel: &mut Rel, users: &mut [&mut Expr], kept: &ColSet, padded: bool) -> Deferred {
        if !has_deferrable(rel) {
            return Vec::new();
        }
        let Rel::Project { input, exprs } = rel else { return Vec::new() };
        let available: ColSet = input.outputs().into_iter().collect();
        let is_copy = |(id, e): &&(ColId, Expr)| matches!(e, Expr::Column { ordinal, .. } if ordinal == id);
        let mut kept = kept.clone();
        users.iter().filter(|e| has_subquery(e)).for_each(|e| columns_of(e, self.subqueries, &mut kept));
        // The input's value under such a number cannot come out.
        let redefined: ColSet = exprs.iter().filter(|x| !is_copy(x)).map(|x| x.0).collect();
        let may_leave = |(id, e): &&(ColId, Expr)| {
            is_deferrable(e)
                && !kept.contains(id)
                && (!padded || is_strict(e, &available))
                && columns(e, self.subqueries).is_disjoint(&redefined)
        };
        let deferred: Deferred = exprs.iter().filter(may_leave).cloned().collect();
        if !users.iter().all(|e| can_inline(e, &deferred, COPIES_MAX)) {
            return Vec::new();
        }
        users.iter_mut().for_each(|e| _ = inline(e, &deferred, COPIES_MAX));
        exprs.retain(|(id, _)| deferred.iter().all(|d| d.0 != *id));
        let mut needed = ColSet::default();
        deferred.iter().for_each(|d| columns_of(&d.1, self.subqueries, &mut needed));
        let missing: Vec<ColId> =
            input.outputs().into_iter().filter(|id| needed.contains(id) && exprs.iter().all(|x| x.0 != *id)).collect();
        exprs.extend(missing.into_iter().map(|id| (id, self.column(id))));
        deferred
    }
}

/// Whether a tree ends in a projection with a column that can fail. PostgreSQL does not merge one that groups or is volatile.
pub(super) fn has_deferrable(rel: &Rel) -> bool {
    let Rel::Project { input, exprs } = rel else { return false };
    let is_mergeable = !matches!(**input, Rel::Aggregate(_) | Rel::Window { .. } | Rel::OneRow);
    is_mergeable && exprs.iter().any(|x| is_deferrable(&x.1)) && !exprs.iter().any(|x| volatile(&x.1))
}
