//! What a session shows of its work while it runs: its wait event, its use of tables, and the progress of a long command.
//!
//! Each session has its own [`SessionMonitor`]. Only the session writes to it, so its lock is contended only while a statistics view is read.

use std::sync::atomic::{AtomicU8, Ordering};

use meridian_storage::disk_reads::DiskReads;
use parking_lot::Mutex;
use rustc_hash::{FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};

use super::context::{ExecContext, node_id};
use crate::catalog::descriptor::Oid;
use crate::plan::node::{IndexRange, Node, Plan, Scan};

/// What a running statement waits for. Waits for locks are found in the lock tables instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitEvent {
    /// Data of `COPY FROM`.
    ClientRead = 1,
    /// Room in the client's socket.
    ClientWrite,
    /// The answer to a read.
    LeaseholderReply,
    /// The end of a commit.
    TransactionCommit,
    /// The reply rule (T3).
    ClockUncertainty,
    /// Room in the node's memory budget.
    MemoryQueue,
    /// Admission to an overloaded node.
    AdmissionQueue,
    /// A limit of the session's role.
    RoleLimit,
}

impl WaitEvent {
    /// All of them.
    pub const ALL: [WaitEvent; 8] = [
        Self::ClientRead,
        Self::ClientWrite,
        Self::LeaseholderReply,
        Self::TransactionCommit,
        Self::ClockUncertainty,
        Self::MemoryQueue,
        Self::AdmissionQueue,
        Self::RoleLimit,
    ];

    /// `wait_event_type`, `wait_event`, and the description in `pg_wait_events`.
    pub fn labels(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::ClientRead => ("Client", "ClientRead", "The client has not sent its next message"),
            Self::ClientWrite => ("Client", "ClientWrite", "Rows are being sent to the client"),
            Self::LeaseholderReply => ("IPC", "LeaseholderReply", "A leaseholder has not answered a read yet"),
            Self::TransactionCommit => ("IPC", "TransactionCommit", "The commit is being validated, replicated and synced"),
            Self::ClockUncertainty => ("Timeout", "ClockUncertainty", "The answer is held until its timestamp is past on every clock"),
            Self::MemoryQueue => ("IPC", "MemoryQueue", "The statement is queued until the node has free memory"),
            Self::AdmissionQueue => ("IPC", "AdmissionQueue", "The transaction is queued because the node is overloaded"),
            Self::RoleLimit => ("IPC", "RoleLimit", "The statement is queued for a limit of its role"),
        }
    }
}

/// Shows a wait event until it is dropped.
#[must_use]
pub struct Waiting<'a>(&'a AtomicU8);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

/// A way of using a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TableAccess {
    /// A scan that EXPLAIN shows as `Seq Scan`.
    Sequential,
    /// Any other scan, by the id of its index.
    Index(u32),
    /// New rows.
    Insert,
    /// Changed rows.
    Update,
    /// Deleted rows.
    Delete,
    /// `ANALYZE`
    Analyze,
    /// The automatic `ANALYZE`.
    AutoAnalyze,
}

/// The counters of one table and one [`TableAccess`].
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct AccessCounts {
    /// Scans, or runs of `ANALYZE`.
    pub times: u64,
    /// Rows read or written.
    pub rows: u64,
    /// Rows of a scan that came from the table, and not from a secondary index alone.
    pub fetched: u64,
    /// When the last scan's statement began, in microseconds since 2000-01-01 UTC.
    pub last_micros: i64,
}

impl AccessCounts {
    /// One scan or run, without rows.
    pub const ONCE: AccessCounts = AccessCounts { times: 1, rows: 0, fetched: 0, last_micros: 0 };

    /// Adds other counters to these.
    pub fn add(&mut self, other: &AccessCounts) {
        self.times = self.times.saturating_add(other.times);
        self.rows = self.rows.saturating_add(other.rows);
        self.fetched = self.fetched.saturating_add(other.fetched);
        self.last_micros = self.last_micros.max(other.last_micros);
    }
}

/// A command that reports its progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LongCommand {
    /// Builds the index with this OID.
    CreateIndex(Oid),
    /// `COPY`
    Copy {
        /// `COPY FROM`, and not `COPY TO`.
        is_from: bool,
        /// Its other end is a file on the server.
        has_file: bool,
    },
    /// `ANALYZE`
    Analyze,
    /// Copies the rows of a table into a new one.
    Rewrite,
}

/// How far a long command is.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Progress {
    /// The table; 0 for `COPY` of a query.
    pub table: Oid,
    /// The rows that it is expected to read; 0 if that is not known.
    pub rows_expected: u64,
    /// Rows read so far.
    pub rows_read: u64,
    /// Rows or index entries written so far.
    pub rows_written: u64,
    /// Rows that the `WHERE` of `COPY` has left out.
    pub rows_excluded: u64,
    /// Rows that `COPY … ON_ERROR ignore` has left out.
    pub rows_skipped: u64,
    /// Bytes that `COPY` has received or sent.
    pub bytes: u64,
    /// All rows are read: the command writes the index, or computes the statistics.
    pub has_read_all: bool,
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

    /// Forgets the disk reads of the last plan.
    pub fn clear_disk_reads(&self) {
        self.state.lock().disk_reads.clear();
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
