//! Chooses at run time how a hash or merge join reads a table that has an index on the join keys.
//!
//! The join reads its other side first. If that ends after few rows, index lookups of their keys replace the scan ([`KeyLookup`]). Otherwise the
//! scan runs as planned. Either way the join then runs as usual, and begins with the rows that were read ahead. For the opposite case, a lookup
//! join that meets many rows, see `whole_table.rs`.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;

use super::basic::{Instrumented, mismatch};
use super::hash_join::HashJoin;
use super::merge_join::MergeJoin;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::columns::{Batch, Rest};
use crate::exec::context::ExecContext;
use crate::exec::memory::Reservation;
use crate::exec::{Operator, open_node, subquery, value, walk};
use crate::plan::expr::Expr;
use crate::plan::logical::has_effects;
use crate::plan::node::{JoinKind, Node, Plan};
use crate::plan::optimize::KeyLookup;
use crate::types::Datum;

const LEFT: usize = 0;
const RIGHT: usize = 1;

/// State of a `HashJoin` or a `MergeJoin`.
pub(in crate::exec) struct AdaptiveJoin {
    /// The left and the right input, until the join has started.
    inputs: Option<[Box<dyn Operator>; 2]>,
    join: Option<Box<dyn Operator>>,
    /// Hints that the consumer gave before the start.
    hints: Vec<(usize, Arc<[Datum]>)>,
    /// Whether a scan was replaced.
    looks_up: bool,
}

/// One input of a join.
struct Side<'p> {
    plan: &'p Plan,
    keys: Vec<&'p Expr>,
}

/// What the choice depends on.
struct Shape<'p> {
    sides: [Side<'p>; 2],
    kind: JoinKind,
    is_merge: bool,
}

impl<'p> Shape<'p> {
    fn of(plan: &'p Plan) -> Result<Self> {
        let (plans, kind, keys, is_merge): (_, _, [Vec<&Expr>; 2], _) = match &plan.node {
            Node::HashJoin { left, right, kind, left_keys, right_keys, .. } => {
                ([left, right], *kind, [left_keys, right_keys].map(|keys| keys.iter().collect()), false)
            }
            Node::MergeJoin { left, right, kind, left_keys, right_keys, .. } => {
                ([left, right], *kind, [left_keys, right_keys].map(|keys| keys.iter().map(|key| &key.expr).collect()), true)
            }
            _ => return Err(mismatch()),
        };
        let [left_keys, right_keys] = keys;
        Ok(Shape { sides: [Side { plan: plans[LEFT], keys: left_keys }, Side { plan: plans[RIGHT], keys: right_keys }], kind, is_merge })
    }

    /// The side whose scan may be replaced, and how. If both may, it is the more expensive one.
    fn lookup(&self, cx: &ExecContext<'_>) -> Option<(usize, KeyLookup)> {
        let wants_all = cx.pace.wanted == u64::MAX;
        // A merge join gives its first rows without reading either side to its end.
        if cx.state.setting_order.is_interleaved || !wants_all && (self.is_merge || cx.state.setting_order.is_cursor) {
            return None;
        }
        let drops_unmatched = |side: usize| match self.kind {
            JoinKind::Inner | JoinKind::Semi => true,
            JoinKind::Left | JoinKind::Anti => side == RIGHT,
            JoinKind::Full => false,
        };
        let lookup = |side: usize| {
            let (table, other) = (&self.sides[side], &self.sides[1 - side]);
            let lookup = KeyLookup::find(table.plan, &table.keys, self.is_merge, &cx.catalog)?;
            // The join would not begin its left side if the right one has no rows.
            let may_be_wasted = side == RIGHT && other.plan.cost > table.plan.cost && reads_all_first(other.plan);
            (lookup.keys_max(table.plan) > 0 && !may_be_wasted && may_read_ahead(other, wants_all)).then_some((side, lookup))
        };
        let order = if self.sides[LEFT].plan.cost > self.sides[RIGHT].plan.cost { [LEFT, RIGHT] } else { [RIGHT, LEFT] };
        order.into_iter().filter(|side| drops_unmatched(*side)).find_map(lookup)
    }
}

/// Whether a plan goes through all of an input before it yields its first row.
fn reads_all_first(plan: &Plan) -> bool {
    walk::any_node(plan, &mut |part| matches!(part.node, Node::Sort { .. } | Node::Aggregate(_) | Node::Window { .. } | Node::SetOp { .. }))
}

/// Whether reading a side earlier or further than the join would has no visible effect.
fn may_read_ahead(side: &Side<'_>, wants_all: bool) -> bool {
    !walk::any_suspends(side.keys.iter().copied()) && !is_affected_by_reading_ahead(side.plan, wants_all)
}

/// Whether reading a plan earlier or further than its consumer asks can have a visible effect.
pub(super) fn is_affected_by_reading_ahead(plan: &Plan, wants_all: bool) -> bool {
    let mut is_affected = |plan: &Plan| {
        let mut calls_volatile = false;
        walk::for_each_expr(plan, &mut |expr| calls_volatile |= has_effects(expr));
        calls_volatile
            || match &plan.node {
                // A system table makes only the rows for the join's keys, if it has not begun when those are known.
                Node::LockRows { .. } | Node::SystemScan { .. } => true,
                Node::Scan(scan) => scan.lock.is_some(),
                // These may have no end, and rely on a LIMIT above the join.
                Node::CteScan { .. } | Node::RecursiveUnion { .. } | Node::FunctionScan { .. } => !wants_all,
                _ => false,
            }
    };
    walk::any_node(plan, &mut is_affected)
}

impl AdaptiveJoin {
    pub(in crate::exec) fn new(left: Box<dyn Operator>, right: Box<dyn Operator>) -> Self {
        AdaptiveJoin { inputs: Some([left, right]), join: None, hints: Vec::new(), looks_up: false }
    }

    /// The join proper. The first call chooses its inputs.
    async fn started(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<&mut Box<dyn Operator>> {
        if let Some(mut inputs) = self.inputs.take() {
            let shape = Shape::of(plan)?;
            if let Some((side, lookup)) = shape.lookup(cx) {
                inputs = Box::pin(self.choose(&shape, side, lookup, inputs, cx)).await?;
            }
            let [left, right] = inputs;
            let mut join: Box<dyn Operator> =
                if shape.is_merge { Box::new(MergeJoin::new(left, right)) } else { Box::new(HashJoin::new(left, right)) };
            self.hints.drain(..).for_each(|(column, values)| join.narrow(plan, column, &values));
            self.join = Some(join);
        }
        self.join.as_mut().ok_or_else(mismatch)
    }

    /// Reads the other side ahead, and replaces the scan of `side` if that has few keys.
    async fn choose(
        &mut self,
        shape: &Shape<'_>,
        side: usize,
        lookup: KeyLookup,
        [left, right]: [Box<dyn Operator>; 2],
        cx: &mut ExecContext<'_>,
    ) -> Result<[Box<dyn Operator>; 2]> {
        let (mut scan, other) = if side == LEFT { (left, right) } else { (right, left) };
        let (scan_plan, other_side) = (shape.sides[side].plan, &shape.sides[1 - side]);
        let mut other = ReadAhead::read(other, other_side.plan, lookup.keys_max(scan_plan), cx).await?;
        if other.is_complete {
            let exprs: Vec<&Expr> = lookup.key_positions().map(|position| other_side.keys[position]).collect();
            let keys = other.distinct_keys(&exprs, cx).await?;
            let keys: Vec<&[Datum]> = (0..keys.len()).map(|number| keys.key(number)).collect();
            if let Some(plan) = lookup.plan(scan_plan, &keys, &cx.catalog) {
                let lookups = Box::new(Replacement { operator: open_node(&plan, false), plan });
                scan = if cx.state.stats.is_some() { Box::new(Instrumented::new(lookups)) } else { lookups };
                self.looks_up = true;
            }
        }
        let other: Box<dyn Operator> = Box::new(other);
        Ok(if side == LEFT { [scan, other] } else { [other, scan] })
    }
}

#[async_trait]
impl Operator for AdaptiveJoin {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        self.started(plan, cx).await?.next(plan, cx).await
    }

    async fn next_batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        self.started(plan, cx).await?.next_batch(plan, cx).await
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        match &mut self.join {
            Some(join) => join.narrow(plan, column, values),
            None => self.hints.push((column, values.clone())),
        }
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        // The lookups have found only the rows for this round's keys.
        !self.looks_up && self.join.as_mut().is_some_and(|join| join.begin_again(plan))
    }
}

/// An input whose first batches have been read already.
struct ReadAhead {
    input: Box<dyn Operator>,
    batches: VecDeque<Batch>,
    /// The input has no rows beyond `batches`.
    is_complete: bool,
    rest: Rest,
    memory: Reservation,
}

impl ReadAhead {
    /// Reads until the input ends, has given more than `rows_max` rows, or fills the statement's memory.
    async fn read(input: Box<dyn Operator>, plan: &Plan, rows_max: usize, cx: &mut ExecContext<'_>) -> Result<Self> {
        let mut ahead =
            ReadAhead { input, batches: VecDeque::new(), is_complete: false, rest: Rest::default(), memory: cx.memory.reservation() };
        let mut rows = 0;
        while let Some(batch) = ahead.input.next_batch(plan, cx).await? {
            cx.cancel.go_on().await?;
            rows += batch.len();
            let fits = ahead.memory.grow(match &batch {
                Batch::Rows(rows) => value::row_size(&rows.datums),
                Batch::Columns(columns) => columns.size(),
            });
            ahead.batches.push_back(batch);
            if rows > rows_max || !fits {
                return Ok(ahead);
            }
        }
        ahead.is_complete = true;
        Ok(ahead)
    }

    /// The distinct values of `exprs` without NULLs, in the order of the rows.
    async fn distinct_keys(&mut self, exprs: &[&Expr], cx: &mut ExecContext<'_>) -> Result<value::KeyMap> {
        let mut keys = value::KeyMap::new(exprs.len());
        for batch in &self.batches {
            let values = match batch {
                Batch::Rows(rows) => subquery::project(exprs, false, rows, cx).await?,
                Batch::Columns(columns) => subquery::project(exprs, false, &columns.rows(0, columns.len), cx).await?,
            };
            values.rows().filter(|key| !key.iter().any(Datum::is_null)).for_each(|key| _ = keys.insert(value::hash_row(key, 0), key));
        }
        Ok(keys)
    }

    /// The next batch that was read ahead. From the first one on, the join accounts for the rows that it keeps.
    fn take(&mut self) -> Option<Batch> {
        self.memory.release();
        self.rest.take().map(Batch::Rows).or_else(|| self.batches.pop_front())
    }
}

#[async_trait]
impl Operator for ReadAhead {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        match self.take() {
            Some(batch) => Ok(Some(self.rest.unpack(batch))),
            None if self.is_complete => Ok(None),
            None => self.input.next(plan, cx).await,
        }
    }

    async fn next_batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        match self.take() {
            Some(batch) => Ok(Some(batch)),
            None if self.is_complete => Ok(None),
            None => self.input.next_batch(plan, cx).await,
        }
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        self.is_complete = false;
        self.batches.is_empty() && self.rest.is_empty() && self.input.begin_again(plan)
    }
}

/// Runs its own plan in the place of the one that the join passes.
struct Replacement {
    plan: Plan,
    operator: Box<dyn Operator>,
}

#[async_trait]
impl Operator for Replacement {
    async fn next(&mut self, _: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        self.operator.next(&self.plan, cx).await
    }

    async fn next_batch(&mut self, _: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        self.operator.next_batch(&self.plan, cx).await
    }
}
