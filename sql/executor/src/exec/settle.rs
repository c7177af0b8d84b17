//! What is the same for every row of a statement is computed once.
//!
//! The planner folds constants, but a plan is shared: it has parameters where there will be values, and calls of `now()`. Where a plan begins to run, both are known. So
//! `now() - interval '7 days'`, `'%' || $1 || '%'` and `array[$1, $2]` become values in a copy of the plan that serves this run alone. That spares their work for each
//! row, and conditions on columns can be computed in vectors.
//!
//! What fails stays as it is: perhaps no row ever asks for it.

use std::sync::Arc;

use meridian_clock::thresholds::{self, Threshold};

use super::context::ExecContext;
use super::dml::reentry::target_of;
use super::eval::{EvalCx, eval};
use super::{walk, weight};
use crate::functions::{FunctionBody, Volatility};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::children_mut;
use crate::plan::node::{AggregateCall, Node, Plan, Scan};
use crate::plan::routine::Callee;

const SETTLED_PLAN_COST: Threshold<f64> = thresholds::SETTLED_PLAN_COST.lowered_if(cfg!(test));
/// Deeper expressions are left alone: a copy of them wants more stack than there may be.
const DEPTH_MAX: usize = 100;

/// What is known of an expression.
#[derive(Clone, Copy)]
struct Look {
    /// Its value is the same for every row.
    is_fixed: bool,
    /// So is that of some part of it that is more than a value.
    has_fixed: bool,
    depth: usize,
}

fn is_value(expr: &Expr) -> bool {
    matches!(expr, Expr::Const { .. } | Expr::Param { .. })
}

/// Whether an expression is the same for every row if its operands are.
fn keeps(expr: &Expr) -> bool {
    match expr {
        Expr::Call { function, .. } => {
            let body = matches!(function.0.body, FunctionBody::Scalar(_) | FunctionBody::Typed(_));
            body && function.0.volatility != Volatility::Volatile && weight::is_light_function(function.0)
        }
        Expr::Const { .. }
        | Expr::Param { .. }
        | Expr::Cast { .. }
        | Expr::And(_)
        | Expr::Or(_)
        | Expr::Not(_)
        | Expr::IsNull { .. }
        | Expr::IsBool { .. }
        | Expr::IsDistinct { .. }
        | Expr::Case { .. }
        | Expr::Coalesce { .. }
        | Expr::MinMax { .. }
        | Expr::Array { .. }
        | Expr::Subscript { .. } => true,
        Expr::AnyAll { function, .. } => function.0.volatility != Volatility::Volatile && weight::is_light_function(function.0),
        // A record's fields are looked at one by one, and what a domain refuses is refused where it is stored.
        Expr::Row { .. }
        | Expr::Field { .. }
        | Expr::Domain { .. }
        | Expr::Let { .. }
        | Expr::Bound { .. }
        | Expr::Column { .. }
        | Expr::Outer { .. }
        | Expr::Subquery { .. }
        | Expr::ExecutorCall { .. } => false,
    }
}

fn look(expr: &Expr) -> Look {
    let mut all = Look { is_fixed: keeps(expr), has_fixed: false, depth: 0 };
    walk::for_each_operand(expr, &mut |operand| {
        let of = look(operand);
        all.is_fixed &= of.is_fixed;
        all.has_fixed |= of.has_fixed;
        all.depth = all.depth.max(of.depth);
    });
    all.has_fixed |= all.is_fixed && !is_value(expr);
    all.depth += 1;
    all
}

/// Whether a call can change the settings that stable functions read.
fn may_change_settings(expr: &Expr) -> bool {
    match expr {
        Expr::ExecutorCall { function, args, .. } => function.0.name == "set_config" || is_volatile_routine(*function, args),
        Expr::Subquery { volatile, .. } => *volatile,
        _ => false,
    }
}

fn is_volatile_routine(function: FunctionRef, args: &[Expr]) -> bool {
    function.0.volatility == Volatility::Volatile && Callee::of_call(function, args).is_some()
}

/// Whether a node runs a volatile routine that is none of its expressions: a trigger, or a function in FROM.
fn may_run_routine(plan: &Plan) -> bool {
    match &plan.node {
        Node::FunctionScan { function, args, .. } => is_volatile_routine(*function, args),
        _ => target_of(plan).is_some_and(|(table, _)| !table.triggers.list.is_empty()),
    }
}

/// Whether something in `plan` can be settled for a run.
pub(crate) fn can_settle(plan: &Plan) -> bool {
    if plan.cost < SETTLED_PLAN_COST.get() {
        return false;
    }
    let (mut found, mut depth, mut changes_settings) = (false, 0, false);
    walk::any_node(plan, &mut |node| {
        // Their own expressions are not settled.
        let stays = matches!(node.node, Node::Values { .. } | Node::Insert(_) | Node::Update(_) | Node::Delete(_) | Node::Merge(_));
        walk::for_each_expr(node, &mut |expr| {
            let of = look(expr);
            found |= of.has_fixed && !stays;
            depth = depth.max(of.depth);
            changes_settings |= walk::any(expr, &mut may_change_settings);
        });
        changes_settings |= may_run_routine(node);
        false
    });
    found && !changes_settings && depth <= DEPTH_MAX && plan.depth() <= DEPTH_MAX
}

/// A copy of such a plan for one run.
pub(crate) fn settled(plan: &Plan, cx: &mut ExecContext<'_>) -> Arc<Plan> {
    let mut copy = Plan::clone(plan);
    settle_node(&mut copy, &mut cx.eval());
    Arc::new(copy)
}

fn settle(expr: &mut Expr, cx: &mut EvalCx<'_>) {
    if is_value(expr) {
        return;
    }
    if look(expr).is_fixed {
        if let Ok(value) = eval(expr, &[], cx) {
            *expr = Expr::Const { ty: expr.ty(), value };
        }
        return;
    }
    children_mut(expr, &mut |operand| settle(operand, cx));
    // A changed plan is no longer shared with the copies of its expression, and each of them would run.
    if let Expr::Subquery { plan, volatile: false, .. } = expr {
        settle_node(Arc::make_mut(plan), cx);
    }
}

fn settle_all<'e>(exprs: impl IntoIterator<Item = &'e mut Expr>, cx: &mut EvalCx<'_>) {
    exprs.into_iter().for_each(|expr| settle(expr, cx));
}

fn settle_calls(calls: &mut [AggregateCall], cx: &mut EvalCx<'_>) {
    for call in calls {
        settle_all(call.args.iter_mut().chain(call.order.iter_mut().map(|key| &mut key.expr)).chain(&mut call.filter), cx);
    }
}

fn settle_scan(scan: &mut Scan, cx: &mut EvalCx<'_>) {
    settle_all(&mut scan.filter, cx);
    if let Some(search) = &mut scan.search {
        settle_all(&mut search.condition, cx);
    }
    if let Some(aggregate) = &mut scan.aggregate {
        settle_all(&mut aggregate.groups, cx);
        settle_calls(&mut aggregate.calls, cx);
    }
}

/// Settles what a node and those below it compute for each row. (Bounds, limits and the like are computed once anyway.)
fn settle_node(plan: &mut Plan, cx: &mut EvalCx<'_>) {
    match &mut plan.node {
        Node::Scan(scan) => settle_scan(scan, cx),
        Node::SystemScan { filter, .. } => settle_all(filter, cx),
        Node::Filter { input, predicate } => {
            settle(predicate, cx);
            settle_node(input, cx);
        }
        Node::Project { input, exprs } | Node::DistinctOn { input, keys: exprs } => {
            settle_all(exprs, cx);
            settle_node(input, cx);
        }
        Node::Sort { input, keys, .. } => {
            settle_all(keys.iter_mut().map(|key| &mut key.expr), cx);
            settle_node(input, cx);
        }
        Node::Aggregate(aggregate) => {
            settle_all(&mut aggregate.groups, cx);
            settle_calls(&mut aggregate.calls, cx);
            settle_node(&mut aggregate.input, cx);
        }
        Node::Window { input, calls, .. } => {
            settle_all(calls.iter_mut().flat_map(|call| call.args.iter_mut().chain(&mut call.filter)), cx);
            settle_node(input, cx);
        }
        Node::HashJoin { left, right, residual, .. } | Node::MergeJoin { left, right, residual, .. } => {
            settle_all(residual, cx);
            settle_node(left, cx);
            settle_node(right, cx);
        }
        Node::NestedLoop { left, right, predicate, .. } => {
            settle_all(predicate, cx);
            settle_node(left, cx);
            settle_node(right, cx);
        }
        Node::LookupJoin { left, lookup, residual, .. } => {
            settle_all(&mut lookup.filter, cx);
            settle_all(residual, cx);
            settle_node(left, cx);
        }
        Node::ProjectSet { input, .. } | Node::Limit { input, .. } | Node::Distinct { input } | Node::LockRows { input, .. } => {
            settle_node(input, cx);
        }
        Node::Append { inputs } => inputs.iter_mut().for_each(|input| settle_node(input, cx)),
        Node::SetOp { left, right, .. } => {
            settle_node(left, cx);
            settle_node(right, cx);
        }
        Node::With { ctes, body } => {
            ctes.iter_mut().for_each(|cte| settle_node(&mut cte.plan, cx));
            settle_node(body, cx);
        }
        Node::RecursiveUnion { base, step, .. } => {
            settle_node(base, cx);
            settle_node(step, cx);
        }
        Node::Insert(insert) => settle_node(&mut insert.source, cx),
        Node::Update(update) => settle_node(&mut update.source, cx),
        Node::Delete(delete) => settle_node(&mut delete.source, cx),
        Node::Merge(merge) => settle_node(&mut merge.source, cx),
        Node::OneRow | Node::Empty | Node::Values { .. } | Node::FunctionScan { .. } | Node::CteScan { .. } | Node::WorkTable { .. } => {}
    }
}
