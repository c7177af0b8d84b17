//! What a session shows of its work while it runs: its wait event, its use of tables, and the progress of a long command.
//!
//! Each session has its own [`SessionMonitor`]. Only the session writes to it, so its lock is contended only while a statistics view is read.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU8, Ordering};

pub use meridian_sql_catalog::activity::{AccessCounts, LongCommand, Progress, TableAccess, WaitEvent};
use meridian_storage::disk_reads::DiskReads;
use meridian_txn::api::NodeId;
use parking_lot::Mutex;
use rustc_hash::{FxHashMap, FxHashSet};

use super::context::{ExecContext, node_id};
use crate::catalog::descriptor::Oid;
use crate::plan::node::{IndexRange, Node, Plan, Scan};

/// Shows a wait event until it is dropped.
#[must_use]
pub struct Waiting<'a>(&'a AtomicU8);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
struct State {
    accesses: FxHashMap<(Oid, TableAccess), AccessCounts>,
    command: Option<(LongCommand, Progress)>,
    /// The tables whose rows the open transaction has written, also in savepoints that it has rolled back.
    written: FxHashSet<Oid>,
    /// Those of them in which it has inserted a row, or changed a primary key.
    with_new_keys: FxHashSet<Oid>,
    /// The number of the last event that the session has marked for change streams.
    last_row_event: u64,
    /// For `EXPLAIN ANALYZE`: the disk reads of each node of the plan, with those of its inputs.
    disk_reads: FxHashMap<usize, DiskReads>,
    /// For `EXPLAIN ANALYZE`: the rows that the fragments below a node of the plan have scanned on each node of the cluster.
    fragments: FxHashMap<usize, BTreeMap<NodeId, u64>>,
}

/// See the module's description.
#[derive(Debug, Default)]
pub struct SessionMonitor {
    /// A [`WaitEvent`], or 0.
    wait: AtomicU8,
    state: Mutex<State>,
}

impl SessionMonitor {
    /// Shows that the session waits, until the result is dropped.
    pub fn waits_for(&self, event: WaitEvent) -> Waiting<'_> {
        self.wait.store(event as u8, Ordering::Relaxed);
        Waiting(&self.wait)
    }

    /// What the session waits for now.
    pub fn wait_event(&self) -> Option<WaitEvent> {
        let code = self.wait.load(Ordering::Relaxed);
        WaitEvent::ALL.into_iter().find(|event| *event as u8 == code)
    }

    /// Counts a use of a table. It advances an index build or a rewrite, which read and write through the ordinary operators.
    pub fn count(&self, table: Oid, access: TableAccess, counts: AccessCounts) {
        let mut state = self.state.lock();
        state.accesses.entry((table, access)).or_default().add(&counts);
        if counts.rows > 0 && matches!(access, TableAccess::Insert | TableAccess::Update | TableAccess::Delete) {
            state.written.insert(table);
            state.with_new_keys.extend((access == TableAccess::Insert).then_some(table));
        }
        match (&mut state.command, access) {
            (Some((LongCommand::CreateIndex(_) | LongCommand::Rewrite, progress)), TableAccess::Sequential | TableAccess::Index(_)) => {
                progress.rows_read += if progress.has_read_all { 0 } else { counts.rows };
            }
            (Some((LongCommand::Rewrite, progress)), TableAccess::Insert) => progress.rows_written += counts.rows,
            _ => {}
        }
    }

    pub(super) fn count_disk_reads(&self, node: usize, reads: DiskReads) {
        self.state.lock().disk_reads.entry(node).and_modify(|sum| *sum = sum.plus(reads)).or_insert(reads);
    }

    /// The disk reads of a node of the plan that `EXPLAIN ANALYZE` has run.
    pub fn disk_reads(&self, node: &Plan) -> DiskReads {
        self.state.lock().disk_reads.get(&node_id(node)).copied().unwrap_or_default()
    }

    pub(super) fn count_fragment(&self, plan_node: usize, node: NodeId, rows: u64) {
        *self.state.lock().fragments.entry(plan_node).or_default().entry(node).or_default() += rows;
    }

    /// Where the input of a node of that plan has run as fragments, and how many rows their scans have returned there.
    pub fn fragments(&self, node: &Plan) -> BTreeMap<NodeId, u64> {
        self.state.lock().fragments.get(&node_id(node)).cloned().unwrap_or_default()
    }

    /// Forgets the disk reads and the fragments of the last plan.
    pub fn clear_disk_reads(&self) {
        let mut state = self.state.lock();
        state.disk_reads.clear();
        state.fragments.clear();
    }

    /// What was counted since the last call.
    pub fn take_accesses(&self) -> FxHashMap<(Oid, TableAccess), AccessCounts> {
        std::mem::take(&mut self.state.lock().accesses)
    }

    /// The tables whose rows were written since [`Self::forget_written`]. A partition counts as its root.
    pub fn written(&self) -> FxHashSet<Oid> {
        self.state.lock().written.clone()
    }

    /// Forgets the written tables, except for `kept`.
    pub fn forget_written(&self, kept: &FxHashSet<Oid>) {
        let mut state = self.state.lock();
        state.written.retain(|table| kept.contains(table));
        state.with_new_keys.retain(|table| kept.contains(table));
    }

    pub(crate) fn note_new_key(&self, table: Oid) {
        self.state.lock().with_new_keys.insert(table);
    }

    pub(crate) fn has_new_keys(&self, table: Oid) -> bool {
        self.state.lock().with_new_keys.contains(&table)
    }

    pub(crate) fn next_row_event(&self) -> u64 {
        let mut state = self.state.lock();
        state.last_row_event += 1;
        state.last_row_event
    }

    /// Sets the long command that runs, and returns the one before.
    pub fn replace_command(&self, command: Option<(LongCommand, Progress)>) -> Option<(LongCommand, Progress)> {
        std::mem::replace(&mut self.state.lock().command, command)
    }

    /// The long command that runs.
    pub fn command(&self) -> Option<(LongCommand, Progress)> {
        self.state.lock().command
    }

    /// Updates the progress of the long command, if one runs.
    pub fn advance(&self, update: impl FnOnce(&mut Progress)) {
        if let Some((_, progress)) = &mut self.state.lock().command {
            update(progress);
        }
    }
}

/// Runs a read, and shows meanwhile that the session waits for a leaseholder.
pub(super) async fn reading<T>(monitor: Option<&SessionMonitor>, read: impl Future<Output = T>) -> T {
    let _waiting = monitor.map(|monitor| monitor.waits_for(WaitEvent::LeaseholderReply));
    read.await
}

/// Counts scans that begin and rows that they give.
pub(super) fn count_scan(scan: &Scan, scans: usize, rows: usize, cx: &ExecContext<'_>) {
    let (Some(monitor), Some(table)) = (cx.functions.monitor(), scan.table.table()) else { return };
    let is_primary = scan.index == table.primary.id;
    // The first key column of a partitioned or regional table is the number of the partition.
    let hidden_keys = || table.primary.keys.len() - table.primary.declared().len();
    let is_bounded = |range: &IndexRange| range.equal.len() + usize::from(range.lower.is_some() || range.upper.is_some()) > hidden_keys();
    let is_sequential = is_primary && !scan.reverse && scan.search.is_none() && !scan.ranges.iter().any(is_bounded);
    let access = if is_sequential { TableAccess::Sequential } else { TableAccess::Index(scan.index) };
    let fetched = if is_primary || scan.fetch_primary || scan.search.is_some() { rows as u64 } else { 0 };
    monitor.count(
        scan.table.id,
        access,
        AccessCounts { times: scans as u64, rows: rows as u64, fetched, last_micros: cx.statement_micros },
    );
}

/// Counts the rows of a batch, if `plan` is a scan.
pub(super) fn count_batch(plan: &Plan, rows: Option<usize>, cx: &ExecContext<'_>) {
    if let (Node::Scan(scan), Some(rows @ 1..)) = (&plan.node, rows) {
        count_scan(scan, 0, rows, cx);
    }
}

/// Counts rows that are inserted, updated or deleted.
pub(super) fn count_written(table: Oid, access: TableAccess, rows: usize, cx: &ExecContext<'_>) {
    if let Some(monitor) = cx.functions.monitor() {
        monitor.count(table, access, AccessCounts { rows: rows as u64, ..AccessCounts::default() });
    }
}

/// Counts entries that an index build is about to write.
pub(super) fn count_index_entries(entries: usize, cx: &ExecContext<'_>) {
    if let Some(monitor) = cx.functions.monitor() {
        monitor.advance(|progress| (progress.has_read_all, progress.rows_written) = (true, progress.rows_written + entries as u64));
    }
}
