//! The errors of transactions. `meridian_txn::api` re-exports them.
//!
//! They are a crate of their own so that SQL's error type can wrap them without depending on the transaction layer.

use bytes::Bytes;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use serde::{Deserialize, Serialize};

/// What a transaction can meet. Each variant is something that the caller acts on differently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum KvError {
    /// `40001`: begin again. SQL does so itself as long as nothing has been sent to the client. `columns`: of `key`, those that were read, empty
    /// if that was all of the row or is not known; `other`: who
    /// was faster, if known.
    #[error("{cause}")]
    Retry { cause: RetryCause, key: Key, columns: Vec<u32>, other: Option<AttemptId> },
    /// `40P01`: chosen as the victim of a deadlock.
    #[error("deadlock detected")]
    Deadlock { key: Key, detail: String },
    /// `55P03` after `lock_timeout`.
    #[error("canceling statement due to lock timeout")]
    LockTimeout { key: Key },
    /// `55P03`, `NOWAIT`.
    #[error("could not obtain lock")]
    LockNotAvailable { key: Key },
    /// `23505` once SQL has named the constraint: `Expect::Absent` did not hold.
    #[error("key exists")]
    KeyExists { key: Key },
    /// `40003`: the commit may or may not have happened.
    #[error("the outcome of the commit is unknown: {0}")]
    Ambiguous(String),
    /// `53100`: no space on a store.
    #[error("could not write: {0}")]
    DiskFull(String),
    /// `53000`-class: queues are full.
    #[error("overloaded: {0}")]
    Overloaded(String),
    /// `08006`-class / `57P03`: a range cannot be reached now.
    #[error("unavailable: {0}")]
    Unavailable(String),
    /// `55000`: a read below the garbage collection horizon, or in the future.
    #[error("{0}")]
    TimestampOutOfRange(String),
    /// `54000`: a limit of the layer, named in the message.
    #[error("{0}")]
    LimitExceeded(String),
    /// A user error raised by a scan program.
    #[error("error in pushed-down expression")]
    Program(ProgramError),
    /// `25006`: a write in a read-only transaction.
    #[error("cannot write in a read-only transaction")]
    ReadOnly,
    /// `XX001`: a checksum or an invariant does not hold.
    #[error("corruption: {0}")]
    Corruption(String),
    /// `XX000`: a bug of ours.
    #[error("internal error: {0}")]
    Internal(String),
    /// `53200`: the gateway has no memory for more writes. Never sent to another node.
    #[error("out of memory")]
    OutOfMemory,
}

/// Why a transaction has to begin again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, thiserror::Error)]
pub enum RetryCause {
    /// C4, or the snapshot rule of REPEATABLE READ.
    #[error("a row that this transaction changes was changed by a concurrent transaction")]
    WriteConflict,
    /// C3.
    #[error("what this transaction read was changed by a concurrent transaction")]
    ReadChanged,
    /// A plain read, and then the lock on another version.
    #[error("a row changed between this transaction's read and its lock")]
    ChangedBeforeLock,
    /// More reads than are kept for validation.
    #[error("the transaction read too much to be validated at a later time")]
    TooManyReads,
    /// A scan's digest covers what are two ranges now.
    #[error("a range that this transaction scanned was split meanwhile")]
    RangeSplit,
    /// Readers were faster, again and again.
    #[error("the commit was pushed too often by concurrent transactions")]
    PushedTooOften,
    /// C7.
    #[error("this transaction was aborted by one that took its coordinator for dead")]
    TakenForDead,
    /// Its locks were released while it waited for another.
    #[error("the transaction was ended while it waited for another")]
    Ended,
    /// R1.
    #[error("a row lock of this transaction was lost")]
    LockLost,
}

impl RetryCause {
    /// All of them.
    pub const ALL: [RetryCause; 9] = [
        RetryCause::WriteConflict,
        RetryCause::ReadChanged,
        RetryCause::ChangedBeforeLock,
        RetryCause::TooManyReads,
        RetryCause::RangeSplit,
        RetryCause::PushedTooOften,
        RetryCause::TakenForDead,
        RetryCause::Ended,
        RetryCause::LockLost,
    ];

    /// A word for metrics.
    pub fn label(self) -> &'static str {
        match self {
            RetryCause::WriteConflict => "write_conflict",
            RetryCause::ReadChanged => "read_changed",
            RetryCause::ChangedBeforeLock => "changed_before_lock",
            RetryCause::TooManyReads => "too_many_reads",
            RetryCause::RangeSplit => "range_split",
            RetryCause::PushedTooOften => "pushed_too_often",
            RetryCause::TakenForDead => "taken_for_dead",
            RetryCause::Ended => "ended",
            RetryCause::LockLost => "lock_lost",
        }
    }

    /// The error for one key, of which nothing more is known.
    pub fn at(self, key: Key) -> KvError {
        KvError::Retry { cause: self, key, columns: Vec::new(), other: None }
    }
}

/// A user error raised while a program ran, encoded by SQL and opaque here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramError(pub Bytes);
