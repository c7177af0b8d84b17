//! Joins of which only the first rows are wanted: below LIMIT and EXISTS, and in cursors.
//!
//! A hash join has a start-up cost, since it reads one side before it yields a row, and so has a sort. The alternative has none: it reads one
//! table in the wanted order and looks up the partners of each row. It costs only as much as the rows that it must read to reach the goal.
//!
//! If the joins drop more rows than was estimated, each lookup join turns to a hash table at run time (`exec/relational/whole_table.rs`).

use super::access::OrderCol;
use super::classes;
use super::cost;
use super::join::{flatten, plain};
use super::lower::{Lowerer, Phys};
use super::order::Group;
use super::scalar::TRIALS;
use super::semi::is_inner;
use crate::error::Result;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::{JoinKind, Node};

/// Relations of one join that are tried as its first one.
const FIRST_TRIED_MAX: usize = 4;

/// Whether a tree reads the table that has this column.
fn reads(rel: &Rel, column: ColId) -> bool {
    let mut found = matches!(rel, Rel::Table(table) if table.cols.iter().any(|own| own.0 == column));
    rel.inputs(&mut |input| found = found || reads(input, column));
    found
}

/// The rows of an input that give `goal` rows of a join, if all `input` rows give `output` rows.
fn input_goal(goal: f64, input: f64, output: f64) -> f64 {
    // The rows that survive need not be spread evenly. The fewer they are, the more that matters.
    let dropped = (1.0 - output / input).max(0.0);
    (input * (goal / output + cost::UNEVEN * dropped.powi(4))).clamp(1.0, input.max(1.0))
}

impl Lowerer<'_> {
    /// A tree of joins, of which `goal` rows are expected to be taken.
    pub(super) fn joins_with_goal(&mut self, rel: &Rel, need: &ColSet, want: &[OrderCol], goal: Option<f64>) -> Result<Phys> {
        if self.nearest.as_ref().is_some_and(|nearest| reads(rel, nearest.column))
            && let Some(goal) = goal
            && let Some(by_distance) = self.first_rows(rel, need, want, goal)?
        {
            return Ok(by_distance);
        }
        let whole = self.join_tree(rel, need, want)?;
        let Some(goal) = goal.filter(|goal| *goal < whole.plan.rows && self.trials < TRIALS) else { return Ok(whole) };
        self.trials += 1;
        let sort = if whole.order.starts_with(want) { 0.0 } else { cost::first_of_sorted(whole.plan.rows, goal) };
        Ok(self.first_rows(rel, need, want, goal)?.filter(|early| early.plan.cost < whole.plan.cost + sort).unwrap_or(whole))
    }

    /// A plan without a start-up cost in the wanted order. Its rows and cost are those up to the goal.
    fn first_rows(&mut self, rel: &Rel, need: &ColSet, want: &[OrderCol], goal: f64) -> Result<Option<Phys>> {
        let Rel::Join { left, right, kind, on } = plain(rel) else {
            let mut phys = self.lower(rel, need, want, Some(goal))?;
            phys.plan.rows = phys.plan.rows.min(goal);
            return Ok(phys.order.starts_with(want).then_some(phys));
        };
        if is_inner(*kind, right, on) {
            return self.first_rows_of_group(rel, need, want, goal);
        }
        if self.is_unused(right, *kind, on, need) {
            return self.first_rows(left, need, want, goal);
        }
        let outputs = left.outputs();
        if *kind == JoinKind::Full || !want.iter().all(|wanted| outputs.contains(&wanted.col)) {
            return Ok(None);
        }
        let rows = self.estimates().rows(left);
        let joined = if *kind == JoinKind::Left { rows } else { self.estimates().rows(rel) };
        let inner = self.needed_below(right, on, need);
        let Some(first) = self.first_rows(left, &inner, want, input_goal(goal, rows, joined))? else { return Ok(None) };
        self.join_in_order(first, right, *kind, on, need)
    }

    fn first_rows_of_group(&mut self, rel: &Rel, need: &ColSet, want: &[OrderCol], goal: f64) -> Result<Option<Phys>> {
        let (mut rels, mut preds) = (Vec::new(), Vec::new());
        flatten(rel, &mut rels, &mut preds);
        classes::close(&mut preds);
        let mut group = self.group(&rels, preds);
        let leading = self.nearest.as_ref().map(|nearest| nearest.column).filter(|column| reads(rel, *column));
        let may_lead = |at: &usize| {
            let member = &group.members[*at];
            let has_order = want.iter().all(|wanted| member.cols.contains(&wanted.col));
            member.is_independent() && has_order && leading.is_none_or(|column| reads(member.rel, column))
        };
        let firsts: Vec<usize> = (0..rels.len()).filter(may_lead).take(FIRST_TRIED_MAX).collect();
        let mut best: Option<Phys> = None;
        for first in firsts {
            let found = self.first_rows_from(&mut group, first, need, want, goal)?;
            best = best.into_iter().chain(found).min_by(|a, b| a.plan.cost.total_cmp(&b.plan.cost));
        }
        Ok(best)
    }

    fn first_rows_from(
        &mut self,
        group: &mut Group<'_>,
        first: usize,
        need: &ColSet,
        want: &[OrderCol],
        goal: f64,
    ) -> Result<Option<Phys>> {
        let rows = group.members[first].rows;
        let (order, fan_out) = self.order_from(group, first, goal.min(rows));
        let inner = self.needed_in_group(group, need);
        let (steps, rest) = group.conditions_by_step(&order);
        let goal = input_goal(goal, rows, (rows * fan_out).max(1.0));
        let Some(mut current) = self.first_rows(group.members[first].rel, &inner, want, goal)? else { return Ok(None) };
        for (member, on) in order.iter().zip(steps) {
            let joined = match *member == first {
                true => Some(self.filtered(current, &on)?),
                false => self.join_in_order(current, group.members[*member].rel, JoinKind::Inner, &on, &inner)?,
            };
            let Some(joined) = joined else { return Ok(None) };
            current = joined;
        }
        self.filtered(current, &rest).map(Some)
    }

    /// A join that goes through its left rows in turn.
    fn join_in_order(&mut self, left: Phys, right: &Rel, kind: JoinKind, on: &[Expr], need: &ColSet) -> Result<Option<Phys>> {
        let cheapest = self.join(left.clone(), right, kind, on, need)?;
        if matches!(cheapest.plan.node, Node::LookupJoin { .. } | Node::NestedLoop { .. }) {
            return Ok(Some(cheapest));
        }
        if let Some(lookup) = self.lookup(&left, plain(right), kind, on, need, None)? {
            return Ok(Some(lookup));
        }
        self.for_each_row(&left, plain(right), kind, on, need)
    }
}
