//! GROUP BY.
//!
//! Hashing: groups live in memory; once the budget is spent, rows of groups that are not there yet go to disk, split by hash, and each part is
//! aggregated afterwards in the same way. So memory is bounded and groups that came early cost nothing extra. Sorted input streams, one group at a time.
//! Grouping sets: each row is fed once per set. The key has the set's number and the set's own columns, padded with NULLs to those of the widest set.
//!
//! Input that comes in columns is grouped and fed in columns, as long as all groups are in memory.

use async_trait::async_trait;

use super::basic::mismatch;
use super::group::{CallSpec, CallState, GroupSpec, Groups};
use super::partition::Partitions;
use super::presorted::{Presorted, may_be_presorted};
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::columns::grouping::ByWords;
use crate::exec::columns::{Batch, ColumnBatch};
use crate::exec::context::ExecContext;
use crate::exec::memory::Reservation;
use crate::exec::spill::SpillReader;
use crate::exec::{Operator, cancel, subquery, value, walk};
use crate::plan::node::{Aggregate, AggregatePhase, Node, Plan};
use crate::types::Datum;

/// The operator for an aggregation.
pub(crate) fn open(input: Box<dyn Operator>, aggregate: &Aggregate) -> Box<dyn Operator> {
    if aggregate.sorted && aggregate.sets.is_empty() && !aggregate.groups.is_empty() {
        Box::new(SortedAggregate { input, current: None, done: false, calls_in_order: false })
    } else if may_be_presorted(aggregate) {
        Box::new(Presorted::new(input))
    } else {
        Box::new(HashAggregate::new(input))
    }
}

/// What is known of an aggregation before its first row.
struct Prepared<'p> {
    spec: GroupSpec<'p>,
    aggregate: &'p Aggregate,
    suspends: bool,
    /// Group key width in the table.
    key_width: usize,
}

impl<'p> Prepared<'p> {
    fn new(aggregate: &'p Aggregate) -> Result<Self> {
        let spec = GroupSpec::new(&aggregate.groups, &aggregate.calls, aggregate.phase)?;
        let suspends = walk::any_suspends(spec.exprs.iter().copied());
        let key_width = aggregate.sets.iter().map(|set| 1 + set.len()).max().unwrap_or(spec.groups);
        Ok(Prepared { spec, aggregate, suspends, key_width })
    }

    /// Whether rows may be fed from columns.
    fn takes_columns(&self) -> bool {
        self.aggregate.phase == AggregatePhase::Complete && self.aggregate.sets.is_empty() && self.spec.takes_columns()
    }

    /// The keys and arguments of some rows of `batch`, and the rows that are left.
    async fn project(&self, batch: RowBatch, cx: &mut ExecContext<'_>) -> Result<(RowBatch, Option<RowBatch>)> {
        if self.aggregate.phase == AggregatePhase::Final {
            return Ok((batch, None));
        }
        subquery::project_part(&self.spec.exprs, self.suspends, batch, cx).await
    }

    /// The output row of a group.
    fn output(&self, key: &[Datum], states: Vec<CallState>, out: &mut RowBatch) -> Result<()> {
        let set = match key.first() {
            Some(Datum::Int4(set)) => self.aggregate.sets.get(*set as usize),
            _ => None,
        };
        if let Some(set) = set {
            let first = out.datums.len();
            out.datums.resize(first + self.spec.groups, Datum::Null);
            set.iter().zip(&key[1..]).for_each(|(group, value)| out.datums[first + group] = value.clone());
        } else {
            out.datums.extend_from_slice(&key[..self.spec.groups]);
        }
        for (call, state) in self.spec.calls.iter().zip(states) {
            out.datums.push(call.finish(state)?);
        }
        for uses in &self.aggregate.grouping {
            let mask = uses.iter().fold(0, |mask, group| mask << 1 | i32::from(set.is_some_and(|s| !s.contains(group))));
            out.datums.push(Datum::Int4(mask));
        }
        out.len += 1;
        Ok(())
    }

    fn output_width(&self) -> usize {
        self.spec.groups + self.spec.calls.len() + self.aggregate.grouping.len()
    }
}

type FinishedGroups = std::iter::Peekable<Box<dyn Iterator<Item = (Vec<Datum>, Vec<CallState>)> + Send>>;

/// Hash aggregation.
pub(crate) struct HashAggregate {
    input: Box<dyn Operator>,
    started: bool,
    /// The groups that have not been returned. Their rows may be far wider than their keys, so they are made a batch at a time.
    output: Option<FinishedGroups>,
    /// Parts on disk and their level.
    pending: Vec<(SpillReader, u32)>,
}

struct Table {
    groups: Groups,
    by_words: Option<ByWords>,
    reservation: Reservation,
    overflow: Option<Partitions>,
    level: u32,
}

impl Table {
    fn new(plan: &Prepared<'_>, level: u32, cx: &ExecContext<'_>) -> Self {
        Table { groups: Groups::new(plan.key_width), by_words: None, reservation: cx.memory.reservation(), overflow: None, level }
    }

    /// Feeds `row` (projected) to the group `key`.
    fn feed(&mut self, plan: &Prepared<'_>, key: &[Datum], row: &[Datum], cx: &ExecContext<'_>) -> Result<()> {
        let hash = value::hash_row(key, u64::from(self.level));
        let group = match self.groups.find(hash, key) {
            Some(group) => group,
            None if self.overflow.is_some() => return self.spill(hash, key, &row[plan.spec.groups..]),
            None => {
                let (group, bytes) = self.groups.add(hash, key, &plan.spec.calls);
                if !self.reservation.grow(bytes) && self.groups.len() > 16 {
                    self.overflow = Some(Partitions::new(key.len() + row.len() - plan.spec.groups, self.level + 1, &cx.spill));
                }
                group
            }
        };
        let bytes = self.groups.feed(group, row, &plan.spec.calls)?;
        if bytes > 0 {
            self.reservation.require(bytes, "An aggregate")?;
        }
        Ok(())
    }

    /// Feeds rows in columns, while all groups are here.
    fn feed_columns(&mut self, plan: &Prepared<'_>, columns: &ColumnBatch, cx: &mut ExecContext<'_>) -> Result<()> {
        let (bytes, held) = plan.spec.feed(columns, &mut self.groups, &mut self.by_words, &mut cx.eval())?;
        if held > 0 {
            self.reservation.require(held, "An aggregate")?;
        }
        if !self.reservation.grow(bytes) && self.groups.len() > 16 {
            self.overflow = Some(Partitions::new(plan.key_width + plan.spec.exprs.len() - plan.spec.groups, self.level + 1, &cx.spill));
            self.by_words = None;
        }
        Ok(())
    }

    /// `arguments`: the projected row without its group columns.
    fn spill(&mut self, hash: u64, key: &[Datum], arguments: &[Datum]) -> Result<()> {
        let whole = [key, arguments].concat();
        match &mut self.overflow {
            Some(overflow) => overflow.push(hash, &whole),
            None => Ok(()),
        }
    }
}

impl HashAggregate {
    /// Over input in any order.
    pub fn new(input: Box<dyn Operator>) -> Self {
        HashAggregate { input, output: None, pending: Vec::new(), started: false }
    }

    async fn consume(&mut self, plan: &Prepared<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        let aggregate = plan.aggregate;
        let mut table = Table::new(plan, 0, cx);
        let mut key = Vec::with_capacity(plan.key_width);
        while let Some(batch) = self.input.next_batch(&aggregate.input, cx).await? {
            cx.cancel.go_on().await?;
            let batch = match batch {
                Batch::Columns(columns) if table.overflow.is_none() && plan.takes_columns() => {
                    table.feed_columns(plan, &columns, cx)?;
                    continue;
                }
                batch => batch.into_rows(),
            };
            let mut left = Some(batch);
            while let Some(batch) = left {
                let rows;
                (rows, left) = plan.project(batch, cx).await?;
                for row in rows.rows() {
                    if aggregate.sets.is_empty() {
                        table.feed(plan, &row[..plan.spec.groups], row, cx)?;
                        continue;
                    }
                    for (number, set) in aggregate.sets.iter().enumerate() {
                        key.clear();
                        key.push(Datum::Int4(number as i32));
                        key.extend(set.iter().map(|group| row[*group].clone()));
                        key.resize(plan.key_width, Datum::Null);
                        table.feed(plan, &key, row, cx)?;
                    }
                }
            }
        }
        self.add_empty_groups(plan, &mut table);
        self.emit(plan, table)
    }

    /// A set without columns has a row even over no input.
    fn add_empty_groups(&self, plan: &Prepared<'_>, table: &mut Table) {
        let mut add = |key: &[Datum]| {
            let hash = value::hash_row(key, 0);
            if table.groups.find(hash, key).is_none() {
                table.groups.add(hash, key, &plan.spec.calls);
            }
        };
        if plan.aggregate.sets.is_empty() {
            if plan.spec.groups == 0 {
                add(&[]);
            }
            return;
        }
        for (number, _) in plan.aggregate.sets.iter().enumerate().filter(|(_, set)| set.is_empty()) {
            let mut key = vec![Datum::Null; plan.key_width];
            key[0] = Datum::Int4(number as i32);
            // A spilled table has rows, so every set has its group already, in memory or on disk.
            if table.overflow.is_none() {
                add(&key);
            }
        }
    }

    fn emit(&mut self, plan: &Prepared<'_>, table: Table) -> Result<()> {
        if let Some(overflow) = table.overflow {
            let level = overflow.level;
            self.pending.extend(overflow.finish()?.into_iter().flatten().map(|part| (part, level)));
        }
        let groups: Box<dyn Iterator<Item = _> + Send> = Box::new(table.groups.drain(plan.spec.calls.len()));
        self.output = Some(groups.peekable());
        Ok(())
    }

    async fn next_part(&mut self, plan: &Prepared<'_>, cx: &mut ExecContext<'_>) -> Result<bool> {
        let Some((mut reader, level)) = self.pending.pop() else { return Ok(false) };
        let mut table = Table::new(plan, level, cx);
        let mut projected = vec![Datum::Null; plan.spec.groups];
        while let Some(batch) = reader.next()? {
            cx.cancel.go_on().await?;
            for row in batch.rows() {
                let (key, arguments) = row.split_at(plan.key_width);
                projected.truncate(plan.spec.groups);
                projected.extend_from_slice(arguments);
                table.feed(plan, key, &projected, cx)?;
            }
        }
        self.emit(plan, table)?;
        Ok(true)
    }
}

#[async_trait]
impl Operator for HashAggregate {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Aggregate(aggregate) = &plan.node else { return Err(mismatch()) };
        if self.started && self.pending.is_empty() && self.output.as_mut().is_none_or(|groups| groups.peek().is_none()) {
            return Ok(None);
        }
        let plan = Prepared::new(aggregate)?;
        if !std::mem::replace(&mut self.started, true) {
            self.consume(&plan, cx).await?;
        }
        loop {
            let mut batch = RowBatch::new(plan.output_width());
            while let Some((key, states)) = self.output.as_mut().filter(|_| !batch.is_full()).and_then(Iterator::next) {
                plan.output(&key, states, &mut batch)?;
            }
            if !batch.is_empty() {
                cancel::check()?;
                return Ok(Some(batch));
            }
            self.output = None;
            if !self.next_part(&plan, cx).await? {
                return Ok(None);
            }
        }
    }
}

/// Aggregation of input sorted by the groups.
pub(crate) struct SortedAggregate {
    input: Box<dyn Operator>,
    current: Option<(Vec<Datum>, Vec<CallState>)>,
    done: bool,
    /// The rows of a group come in the order that its calls want.
    calls_in_order: bool,
}

impl SortedAggregate {
    /// Over input sorted by the groups and by what their calls want.
    pub fn in_order(input: Box<dyn Operator>) -> Self {
        SortedAggregate { input, current: None, done: false, calls_in_order: true }
    }

    /// Feeds projected rows, and appends the groups that they end to `out`.
    fn feed_rows(&mut self, plan: &Prepared<'_>, rows: &RowBatch, held: &mut Reservation, out: &mut RowBatch) -> Result<()> {
        for row in rows.rows() {
            let key = &row[..plan.spec.groups];
            if !self.current.as_ref().is_some_and(|(current, _)| value::equal_rows(current, key)) {
                if let Some((key, states)) = self.current.take() {
                    plan.output(&key, states, out)?;
                    held.release();
                }
                self.current = Some((key.to_vec(), plan.spec.calls.iter().map(|c| c.start()).collect()));
            }
            if let Some((_, states)) = &mut self.current {
                for (call, state) in plan.spec.calls.iter().zip(states) {
                    let bytes = call.feed(state, row)?;
                    if bytes > 0 {
                        held.require(bytes, "An aggregate")?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Feeds rows in columns. All of their groups but the last are over.
    fn feed_columns(
        &mut self,
        plan: &Prepared<'_>,
        columns: &ColumnBatch,
        held: &mut Reservation,
        out: &mut RowBatch,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let mut groups = match self.current.take() {
            Some((key, states)) => Groups::going_on(&key, states),
            None => Groups::new(plan.spec.groups),
        };
        let (_, bytes) = plan.spec.feed(columns, &mut groups, &mut None, &mut cx.eval())?;
        if groups.len() > 1 {
            held.release();
        }
        if bytes > 0 {
            held.require(bytes, "An aggregate")?;
        }
        let last = groups.len().saturating_sub(1);
        for (at, (key, states)) in groups.drain(plan.spec.calls.len()).enumerate() {
            if at == last {
                self.current = Some((key, states));
            } else {
                plan.output(&key, states, out)?;
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Operator for SortedAggregate {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Aggregate(aggregate) = &plan.node else { return Err(mismatch()) };
        if self.done {
            return Ok(None);
        }
        let mut plan = Prepared::new(aggregate)?;
        if self.calls_in_order {
            plan.spec.calls.iter_mut().for_each(CallSpec::take_in_order);
        }
        // Without groups there is one row, even over no input.
        if self.current.is_none() && plan.spec.groups == 0 {
            self.current = Some((Vec::new(), plan.spec.calls.iter().map(CallSpec::start).collect()));
        }
        let mut out = RowBatch::new(plan.output_width());
        let mut held = cx.memory.reservation();
        while out.is_empty() {
            cx.cancel.go_on().await?;
            let Some(batch) = self.input.next_batch(&aggregate.input, cx).await? else {
                self.done = true;
                if let Some((key, states)) = self.current.take() {
                    plan.output(&key, states, &mut out)?;
                }
                break;
            };
            let batch = match batch {
                Batch::Columns(columns) if plan.takes_columns() => {
                    self.feed_columns(&plan, &columns, &mut held, &mut out, cx)?;
                    continue;
                }
                batch => batch.into_rows(),
            };
            let mut left = Some(batch);
            while let Some(batch) = left {
                let rows;
                (rows, left) = plan.project(batch, cx).await?;
                self.feed_rows(&plan, &rows, &mut held, &mut out)?;
            }
        }
        Ok((!out.is_empty()).then_some(out))
    }
}
