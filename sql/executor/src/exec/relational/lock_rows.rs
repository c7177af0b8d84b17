//! Row locks of `SELECT … FOR UPDATE/SHARE`, UPDATE and DELETE, for rows whose scan does not lock them.
//!
//! ```text
//!   Limit, portal ──(Pace: so many rows are wanted)──▶ LockRows ──▶ Sort, joins, scans: read ahead without a lock
//!                                                          └──▶ locks just so many, refreshes them from the versions found under the locks,
//!                                                               evaluates the conditions again
//! ```
//! So exactly the rows that come out are locked, as in PostgreSQL: `ORDER BY size LIMIT 1 FOR UPDATE SKIP LOCKED` leaves the rest of the queue to others.
//! Rows that OFFSET skips are locked too, and so are rows that no longer pass the conditions once they are locked.
//!
//! If a row has changed since it was read, its newest version is used (PostgreSQL's EvalPlanQual), but the row keeps its place in the order. Some changes
//! could have decided otherwise in a way that cannot be evaluated here; then the statement is run again. So it is if the row has moved to another key.
//!
//! The scan below takes the locks itself, as it reads, in two cases: where exactly the rows that it reads come out, and where every row is wanted anyway.
//! A strictly serializable transaction then reads the newest versions at once, instead of finding out under the lock that the version it has read is old.

use std::sync::Arc;

use async_trait::async_trait;
use meridian_clock::thresholds::FIRST_STEP_ROWS;
use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got, Isolation, KvError, LockWait, Locking, RetryCause, Validation};
use rustc_hash::FxHashSet;

use super::basic::mismatch;
use super::hash_join::passes;
use crate::catalog::descriptor::IndexDescriptor;
use crate::catalog::trigger::TriggerEvent;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::batch::{BATCH_ROWS, RowBatch};
use crate::exec::columns::Batch;
use crate::exec::context::{ExecContext, node_id, table_of};
use crate::exec::dml::describe::describe_key;
use crate::exec::dml::reentry::already_modified;
use crate::exec::dml::written_rows::{may_be_written_later, written_later};
use crate::exec::fk::global_parents::ParentWriter;
use crate::exec::scan::ScanOperator;
use crate::exec::scan::layout::{EntryReader, IndexLayout};
use crate::exec::{Operator, value, walk};
use crate::plan::logical::{TABLEOID_COLUMN, has_effects};
use crate::plan::node::{LockTarget, Node, Plan, ScanLocks};
use crate::types::Datum;

const STEP_GROWTH: u64 = 8;

/// How many rows the consumer will take, so that no more are locked and few more are read.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Rows wanted of the next batch; `u64::MAX`: all there are.
    pub wanted: u64,
    /// The transaction's isolation.
    pub isolation: Isolation,
    /// A `LockRows` above locks what the scan below yields.
    pub locked_above: bool,
}

impl Pace {
    /// Everything is wanted.
    pub fn all(isolation: Isolation) -> Self {
        Pace { wanted: u64::MAX, isolation, locked_above: false }
    }

    /// The rows to read next for a consumer that wants only a few, after a step of `last` rows (0: none). `None`: a whole batch.
    pub(in crate::exec) fn next_step(self, last: u64) -> Option<u64> {
        let step = self.wanted.saturating_add(self.wanted / 2).max(FIRST_STEP_ROWS.get()).max(last.saturating_mul(STEP_GROWTH));
        (step < BATCH_ROWS as u64).then_some(step)
    }
}

/// Between an operator and an input that locks rows or reads ahead, where the two do not keep the same pace.
pub(crate) struct Paced {
    input: Box<dyn Operator>,
    takes: Takes,
}

/// How an operator takes the rows of an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Takes {
    /// All of them, before it yields anything.
    All,
    /// One may give it any number of rows.
    Singly,
}

impl Paced {
    /// The input as it is, if its rows are taken singly and nothing in it locks any.
    pub fn input(plan: &Plan, takes: Takes, input: Box<dyn Operator>) -> Box<dyn Operator> {
        let locks = |p: &Plan| match &p.node {
            Node::LockRows { .. } => true,
            Node::Scan(scan) => scan.lock.is_some(),
            _ => false,
        };
        if takes == Takes::All || walk::any_node(plan, &mut |p| locks(p)) { Box::new(Paced { input, takes }) } else { input }
    }

    fn wanted(&self, asked: Pace) -> u64 {
        match self.takes {
            Takes::All => u64::MAX,
            Takes::Singly if asked.wanted < u64::MAX => 1,
            Takes::Singly => asked.wanted,
        }
    }
}

#[async_trait]
impl Operator for Paced {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let asked = cx.pace;
        cx.pace.wanted = self.wanted(asked);
        let next = self.input.next(plan, cx).await;
        cx.pace = asked;
        next
    }

    async fn next_batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let asked = cx.pace;
        cx.pace.wanted = self.wanted(asked);
        let next = self.input.next_batch(plan, cx).await;
        cx.pace = asked;
        next
    }

    fn exhausted(&self) -> bool {
        self.input.exhausted()
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        self.input.narrow(plan, column, values);
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        self.input.begin_again(plan)
    }
}

/// State of a `LockRows`.
pub(crate) struct LockRows {
    input: Box<dyn Operator>,
    /// Rows read and not locked yet: those of `read` from `next` on.
    read: RowBatch,
    next: usize,
    /// Whether the scan below locks; known once somebody has asked for rows.
    below: Option<bool>,
    /// Rows locked so far, if anything about them is decisive: the statement itself may have changed them since.
    locked: FxHashSet<Key>,
}

impl LockRows {
    /// Over an input.
    pub fn new(input: Box<dyn Operator>) -> Self {
        LockRows { input, read: RowBatch::default(), next: 0, below: None, locked: FxHashSet::default() }
    }

    /// The next rows that are read and not locked, `wanted` of them at most.
    fn take(&mut self, wanted: u64) -> RowBatch {
        let rows = usize::try_from(wanted.max(1)).unwrap_or(usize::MAX).min(self.read.len - self.next);
        if self.next == 0 && rows == self.read.len {
            return std::mem::take(&mut self.read);
        }
        let mut batch = RowBatch::with_capacity(self.read.width, rows);
        (self.next..self.next + rows).for_each(|at| batch.push(self.read.row(at)));
        self.next += rows;
        batch
    }
}

/// Whether the scan below locks as it reads.
fn scan_locks(below: ScanLocks, input: &Plan, targets: &[LockTarget], cx: &ExecContext<'_>) -> bool {
    // Every row is wanted, and nobody asked not to wait for those that are not.
    let rough = || {
        cx.pace.isolation == Isolation::Serializable
            && cx.pace.wanted == u64::MAX
            && targets.iter().all(|t| matches!(t.lock.wait, LockWait::Block(_)))
    };
    match below {
        ScanLocks::Never => false,
        // It reads ahead in every bucket.
        _ if matches!(&input.node, Node::Scan(scan) if scan.extent.merges_buckets()) => false,
        // Q2: it would find the rows of nested statements.
        _ if cx.state.reentry.is_possible && !(cx.state.reentry.is_draining && cx.state.routine_calls == 0) => false,
        // A locking scan would evaluate its conditions on the versions that this statement has written.
        _ if !cx.state.written.is_empty() && targets.iter().any(|t| cx.state.written.tracks(t.table.id)) => false,
        ScanLocks::Roughly => rough(),
        ScanLocks::Exactly if matches!(&input.node, Node::Scan(scan) if scan.filter.is_none()) => true,
        ScanLocks::Exactly => !cx.txn.has_writes() || rough(),
    }
}

/// Where a row of an inheritance parent has its `tableoid`. `None`: the target is not one of a parent's tables.
fn tableoid_ordinal(target: &LockTarget) -> Option<usize> {
    target.columns.first().filter(|(_, id)| *id == TABLEOID_COLUMN).map(|(ordinal, _)| *ordinal)
}

fn is_row_of(target: &LockTarget, row: &[Datum]) -> bool {
    tableoid_ordinal(target).is_none_or(|at| matches!(row[at], Datum::Oid(table) if table == target.table.id))
}

/// The columns that are refreshed.
fn stored_columns(target: &LockTarget) -> impl Iterator<Item = &(usize, u32)> {
    target.columns.iter().filter(|(_, id)| *id != TABLEOID_COLUMN)
}

/// Whether the input reads the tables of one inheritance parent and no others.
fn reads_one_parent(input: &Plan, targets: &[LockTarget]) -> bool {
    let is_plain = |plan: &Plan| {
        matches!(
            plan.node,
            Node::Scan(_) | Node::Empty | Node::Append { .. } | Node::Project { .. } | Node::Filter { .. } | Node::Sort { .. }
        )
    };
    targets.iter().all(|target| tableoid_ordinal(target).is_some()) && !walk::any_node(input, &mut |plan| !is_plain(plan))
}

/// A target's table, ready to find and read its rows.
struct Rows<'p> {
    target: &'p LockTarget,
    primary: IndexLayout,
    reader: EntryReader,
    lock: Locking,
}

impl<'p> Rows<'p> {
    fn new(target: &'p LockTarget, cx: &ExecContext<'_>) -> Result<Self> {
        let table = table_of(&target.table)?;
        let primary = IndexLayout::new(table, &table.primary)?;
        let ids: Vec<u32> = stored_columns(target).map(|(_, id)| *id).collect();
        let reader = primary.reader(table, &ids)?;
        Ok(Rows { target, primary, reader, lock: Locking { strength: target.lock.strength, wait: cx.lock_wait(target.lock.wait) } })
    }

    /// The key of the row; `None` on the padded side of an outer join, which has no row, and for a row of another table.
    fn key(&self, row: &[Datum]) -> Result<Option<Key>> {
        let values: Vec<Datum> = self.target.key.iter().map(|at| row[*at].clone()).collect();
        if values.iter().any(|v| matches!(v, Datum::Null)) || !is_row_of(self.target, row) {
            return Ok(None);
        }
        self.primary.key_of_values(&values).map(Some)
    }

    /// Puts the version that was found under the lock into the row.
    fn refresh(&self, key: &Key, found: &[u8], fresh: &mut Vec<Datum>, row: &mut [Datum], locked: &mut FxHashSet<Key>) -> Result<()> {
        fresh.clear();
        self.reader.read(key, found, fresh)?;
        let first_time = self.target.decisive.is_empty() || locked.insert(key.clone());
        for ((ordinal, id), datum) in stored_columns(self.target).zip(fresh.drain(..)) {
            let old = std::mem::replace(&mut row[*ordinal], datum);
            let same = || value::identical_rows(std::slice::from_ref(&old), std::slice::from_ref(&row[*ordinal]));
            if first_time && self.target.decisive.contains(ordinal) && !same() {
                let cause = RetryCause::ChangedBeforeLock;
                return Err(KvError::Retry { cause, key: key.clone(), columns: vec![*id], other: None }.into());
            }
        }
        Ok(())
    }
}

/// Locks the rows of some targets, row by row, and refreshes them. A row that is gone, skipped or written by this statement is not kept. Answers the keys that have changed since
/// the snapshot, each with its place in the batch.
async fn lock_targets(
    rows: &[Rows<'_>],
    input: &Plan,
    batch: &mut RowBatch,
    keep: &mut [bool],
    locked: &mut FxHashSet<Key>,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<(usize, Key)>> {
    let (mut places, mut gets) = (Vec::new(), Vec::new());
    for (at, keep) in keep.iter_mut().enumerate().filter(|(_, keep)| **keep) {
        for table in rows {
            let Some(key) = table.key(batch.row(at))? else { continue };
            if cx.state.written.contains(&key) {
                *keep = false;
                break;
            }
            gets.push(Get { key: key.clone(), columns: Columns::All, lock: Some(table.lock) });
            places.push((at, table, key));
        }
    }
    for table in rows {
        let Some(writer) = ParentWriter::of(&table.target.table, Some(table.lock)) else { continue };
        let keys: Vec<Key> = places.iter().filter(|(_, of, _)| std::ptr::eq(*of, table)).map(|(_, _, key)| key.clone()).collect();
        let skipped = Box::pin(writer.exclude_children(&keys, cx)).await.map_err(|e| name_relation(e, cx))?;
        places.extract_if(.., |(_, _, key)| skipped.contains(key)).for_each(|(at, ..)| keep[at] = false);
        gets.retain(|get| !skipped.contains(&get.key));
    }
    let mut got = cx.get(gets).await.map_err(|e| name_relation(e, cx))?;
    let mut rest = &mut got[..];
    for of_table in places.chunk_by(|a, b| std::ptr::eq(a.1, b.1)).collect::<Vec<_>>() {
        let answers = rest.split_off_mut(..of_table.len()).unwrap_or_default();
        let keys: Vec<&Key> = of_table.iter().map(|(_, _, key)| key).collect();
        cx.load_answers(keys, answers, &of_table[0].1.reader, true).await?;
    }
    if may_be_written_later(cx) || (cx.state.reentry.is_possible && cx.state.routine_calls > 0) {
        let later = Box::pin(written_later(places.iter().map(|(_, _, key)| key.clone()).collect(), cx)).await?;
        if let Some((_, event)) = cx.state.reentry.target.filter(|(target, _)| *target == node_id(input) && !later.is_empty()) {
            let has_before_row = rows.iter().any(|rows| rows.target.table.triggers.may_change_rows(event));
            return Err(already_modified(if event == TriggerEvent::Delete && !has_before_row { "deleted" } else { "updated" }));
        }
        places.iter().filter(|(_, _, key)| later.contains(key)).for_each(|(at, ..)| keep[*at] = false);
    }
    let (mut fresh, mut changed, width) = (Vec::new(), Vec::new(), batch.width);
    for ((at, table, key), got) in places.into_iter().zip(got) {
        match got {
            Got::Value(Some(found)) if keep[at] => {
                table.refresh(&key, &found, &mut fresh, &mut batch.datums[at * width..(at + 1) * width], locked)?;
            }
            Got::Value(Some(_)) => {}
            Got::Value(None) | Got::Skipped => keep[at] = false,
        }
        if table.lock.wait != LockWait::SkipLocked && cx.txn.status().is_newer_than_snapshot(&key) {
            changed.push((at, key));
        }
    }
    Ok(changed)
}

/// Locks the rows of a batch; those stay that still pass.
async fn lock(
    targets: &[LockTarget],
    input: &Plan,
    batch: &mut RowBatch,
    locked: &mut FxHashSet<Key>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let targets: Vec<&LockTarget> = targets.iter().filter(|t| batch.rows().any(|row| is_row_of(t, row))).collect();
    let rows = targets.iter().map(|t| Rows::new(t, cx)).collect::<Result<Vec<_>>>()?;
    let mut keep = vec![true; batch.len];
    // What one target skips, the next need not lock.
    let skips = targets.iter().any(|t| t.lock.wait == LockWait::SkipLocked);
    let mut changed = Vec::new();
    for together in rows.chunks(if skips { 1 } else { rows.len().max(1) }) {
        changed.extend(lock_targets(together, input, batch, &mut keep, locked, cx).await?);
    }
    for (target, recheck) in targets.iter().filter_map(|t| Some((t, t.recheck.as_ref()?))) {
        let suspends = walk::suspends(recheck);
        for (at, keep) in keep.iter_mut().enumerate().filter(|(at, keep)| **keep && is_row_of(target, batch.row(*at))) {
            *keep = passes(recheck, suspends, batch.row(at), cx).await?;
        }
    }
    // The row that has a unique key now is the right one, whichever had its primary key before.
    changed.retain(|(at, _)| !(keep[*at] && reads_one_unique_key(input)));
    cx.check_not_moved(&changed.into_iter().map(|(_, key)| key).collect::<Vec<_>>()).await?;
    if keep.iter().any(|kept| !kept) {
        batch.retain(&keep);
    }
    Ok(())
}

/// Whether `input` reads the one row that has a key of a unique index.
fn reads_one_unique_key(input: &Plan) -> bool {
    let Node::Scan(scan) = &input.node else { return false };
    let ([range], Some(table)) = (&scan.ranges[..], scan.table.table()) else { return false };
    let is_unique = |index: &IndexDescriptor| index.unique || index.id == table.primary.id;
    let is_one_key = |index: &IndexDescriptor| range.equal.len() == index.keys.len() && range.null_equal.is_empty() && !range.has_lists();
    table.all_indexes().any(|index| index.id == scan.index && is_unique(index) && is_one_key(index))
}

/// A row lock that was not waited for: the message names the table, as PostgreSQL's does.
fn name_relation(mut error: SqlError, cx: &ExecContext<'_>) -> SqlError {
    if error.code == SqlState::LOCK_NOT_AVAILABLE
        && let Some(KvError::LockNotAvailable { key }) = error.kv()
        && let Some(found) = describe_key(&cx.catalog, key)
    {
        error.message = format!("could not obtain lock on row in relation \"{}\"", found.holder.name);
    }
    error
}

/// Whether the last condition of a plan calls a volatile function, which must run for no more rows than it takes to find the wanted ones.
fn has_volatile_filter(input: &Plan) -> bool {
    match &input.node {
        Node::Project { input, .. } => has_volatile_filter(input),
        Node::Filter { predicate, .. } => has_effects(predicate),
        _ => false,
    }
}

/// Whether conditions have subqueries of their own.
fn asks(input: &Plan) -> bool {
    walk::any_node(input, &mut |node| {
        let mut asks = false;
        walk::for_each_expr(node, &mut |expr| asks |= walk::suspends(expr));
        asks
    })
}

#[async_trait]
impl Operator for LockRows {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::LockRows { input, targets, below } = &plan.node else { return Err(mismatch()) };
        let asked = cx.pace;
        let alone = *below != ScanLocks::Never;
        let below = match self.below {
            Some(known) => known,
            None => *self.below.insert(scan_locks(*below, input, targets, cx)),
        };
        // A worker that takes one free row from a queue does not depend on the rows that it skips, but on what subqueries in its conditions read.
        let skips = !below && targets.iter().all(|t| t.lock.wait == LockWait::SkipLocked);
        let is_queue = skips && (alone || reads_one_parent(input, targets)) && !asks(input);
        let validation = if is_queue { Validation::Never } else { cx.reads.validation.max(Validation::ByIsolation) };
        loop {
            if self.next == self.read.len {
                // A scan reads a little ahead; a sort reads everything anyway.
                let is_paced = below || alone && matches!(input.node, Node::Scan(_)) || has_volatile_filter(input);
                let wanted = if is_paced { asked.wanted } else { u64::MAX };
                cx.pace = Pace { wanted, locked_above: alone && !below, ..asked };
                let read = self.input.next(input, &mut cx.validating(validation)).await;
                cx.pace = asked;
                let Some(batch) = read? else { return Ok(None) };
                if below && !batch.is_empty() {
                    return Ok(Some(batch));
                }
                (self.read, self.next) = (batch, 0);
                continue;
            }
            let mut batch = self.take(asked.wanted);
            lock(targets, input, &mut batch, &mut self.locked, cx).await?;
            if !batch.is_empty() {
                return Ok(Some(batch));
            }
        }
    }

    fn source_scan(&mut self) -> Option<&mut ScanOperator> {
        self.input.source_scan().filter(|_| self.next == self.read.len)
    }
}
