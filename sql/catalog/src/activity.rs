//! The wait events, counts and progress that the executor records and the statistics views show.

use serde::{Deserialize, Serialize};

use crate::catalog::descriptor::Oid;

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
