//! The shapes of plans that fragments can run.

use crate::exec::context::ExecContext;
use crate::exec::walk;
use crate::plan::expr::Expr;
use crate::plan::node::{AggregatePhase, Extent, JoinKind, Node, Plan, Scan};
use crate::plan::optimize::KeyLookup;
use crate::types::DataType;

/// The deepest input that is distributed.
const DEPTH_MAX: usize = 32;

pub(super) struct Join<'p> {
    pub sides: [&'p Plan; 2],
    pub kind: JoinKind,
    pub keys: [Vec<&'p Expr>; 2],
    pub residual: Option<&'p Expr>,
}

impl<'p> Join<'p> {
    pub(crate) fn of(plan: &'p Plan) -> Option<Self> {
        let (left, right, kind, residual, keys) = match &plan.node {
            Node::HashJoin { left, right, kind, left_keys, right_keys, residual } => {
                (left, right, kind, residual, [left_keys, right_keys].map(|keys| keys.iter().collect()))
            }
            Node::MergeJoin { left, right, kind, left_keys, right_keys, residual } => {
                (left, right, kind, residual, [left_keys, right_keys].map(|keys| keys.iter().map(|key| &key.expr).collect()))
            }
            _ => return None,
        };
        Some(Join { sides: [&**left, &**right], kind: *kind, keys, residual: residual.as_ref() })
    }

    /// The side whose rows the fragments divide among them.
    pub(crate) fn divided_side(&self) -> Option<usize> {
        let [left, right] = self.sides.map(largest_scan);
        Some(usize::from(is_right_divided(self.kind, left?, right?)))
    }

    /// Whether a filter may leave so few rows of one side that the gateway would look their partners up, instead of scanning the other side.
    pub(crate) fn may_look_up(&self, cx: &ExecContext<'_>) -> bool {
        [(0, 1), (1, 0)].into_iter().any(|(scanned, other)| {
            let is_filtered = &mut |plan: &Plan| matches!(&plan.node, Node::Scan(scan) if scan.filter.is_some() || !scan.ranges.is_empty());
            let lookup = KeyLookup::find(self.sides[scanned], &self.keys[scanned], false, &cx.catalog);
            lookup.is_some_and(|lookup| self.sides[other].rows <= 10.0 * lookup.keys_max(self.sides[scanned]) as f64)
                && walk::any_node(self.sides[other], is_filtered)
        })
    }
}

/// The input of a node that reduces its rows and can do so in two phases.
pub(super) fn reduced_input(plan: &Plan) -> Option<&Plan> {
    match &plan.node {
        Node::Sort { input, limit: Some(_), .. } | Node::Distinct { input } => Some(input),
        Node::Aggregate(aggregate) if aggregate.phase == AggregatePhase::Complete && aggregate.sets.is_empty() && !aggregate.sorted => {
            Some(&aggregate.input)
        }
        _ => None,
    }
}

/// The scan that would be partitioned, if the shape of `plan` allows fragments. It allocates nothing.
pub(super) fn partitioned_scan(plan: &Plan) -> Option<&Plan> {
    largest_scan(reduced_input(plan)?)
}

/// The scan that the fragments of `plan` divide among them.
pub(super) fn largest_scan(plan: &Plan) -> Option<&Plan> {
    scan_within(plan, DEPTH_MAX)
}

fn is_right_divided(kind: JoinKind, left: &Plan, right: &Plan) -> bool {
    kind == JoinKind::Inner && right.rows > left.rows
}

fn is_plain(scan: &Scan) -> bool {
    scan.lock.is_none() && scan.limit.is_none() && scan.search.is_none() && !scan.fetch_primary && matches!(scan.extent, Extent::Whole)
}

fn scan_within(plan: &Plan, depth: usize) -> Option<&Plan> {
    let depth = depth.checked_sub(1)?;
    match &plan.node {
        Node::Scan(scan) => (is_plain(scan) && scan.aggregate.is_none()).then_some(plan),
        Node::Filter { input, .. } | Node::Project { input, .. } => scan_within(input, depth),
        Node::HashJoin { left, right, kind, .. } | Node::MergeJoin { left, right, kind, .. } if *kind != JoinKind::Full => {
            let (left, right) = (scan_within(left, depth)?, scan_within(right, depth)?);
            Some(if is_right_divided(*kind, left, right) { right } else { left })
        }
        Node::Aggregate(aggregate) if !aggregate.groups.is_empty() && aggregate.sets.is_empty() && aggregate.grouping.is_empty() => {
            match (aggregate.phase, &aggregate.input.node) {
                (AggregatePhase::Complete, _) => scan_within(&aggregate.input, depth),
                (AggregatePhase::Final, Node::Scan(scan)) => (is_plain(scan) && scan.aggregate.is_some()).then_some(&aggregate.input),
                (AggregatePhase::Final, _) => None,
            }
        }
        _ => None,
    }
}

/// The scan whose column an expression over `plan` is, and that column's id. No outer join pads it.
pub(super) fn origin<'p>(plan: &'p Plan, expr: &Expr) -> Option<(&'p Plan, u32)> {
    use DataType as T;
    let (ordinal, ty) = match expr {
        Expr::Column { ordinal, ty } => (*ordinal, *ty),
        Expr::Cast { input, from: T::INT2 | T::INT4, to: T::INT4 | T::INT8, .. }
        | Expr::Cast { input, from: T::VARCHAR, to: T::TEXT, typmod: -1, .. } => return origin(plan, input),
        _ => return None,
    };
    match &plan.node {
        Node::Scan(scan) => Some((plan, *scan.columns.get(ordinal)?)),
        Node::Filter { input, .. } => origin(input, expr),
        Node::Project { input, exprs } => origin(input, exprs.get(ordinal)?),
        _ => {
            let Join { sides: [left, right], kind, .. } = Join::of(plan)?;
            match ordinal.checked_sub(left.columns.len()) {
                None => origin(left, expr),
                Some(ordinal) => origin(right, &Expr::Column { ordinal, ty }).filter(|_| kind == JoinKind::Inner),
            }
        }
    }
}
