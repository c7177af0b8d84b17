//! What SQL sees of the layers below: an ordered, strictly serializable key-value store.
//!
//! SQL hands over keys, opaque row values in the storage row format, and opaque scan programs that it registered an
//! evaluator for; nothing below names a SQL type.

mod calls;
pub(crate) mod change_log;
mod load;
mod lock_mode;
mod notifications;
mod object_locks;
mod read_options;
mod snapshot_hold;
mod transaction_ids;

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
pub use meridian_replication::api::HotRange;
use meridian_replication::api::RangeDescriptor;
pub use meridian_replication::api::{NodeId, NodeInfo};
pub use meridian_replication::load_pattern::LoadPattern;
pub use meridian_replication::span_config;
use meridian_storage::mvcc::{AttemptId, Direction};
use meridian_storage::{Key, Span, Version};
pub use meridian_txn_error::{KvError, ProgramError, RetryCause};
use serde::{Deserialize, Serialize};

pub use self::calls::{CallFailure, CallHandler};
pub use self::change_log::{ChangeChunk, ChangeStore, PolledCommits, RecordReader, RecordedCommit};
pub use self::load::{LoadMethod, LoadSize, LoadTarget};
pub use self::lock_mode::{LockMode, ObjectLock};
pub(crate) use self::notifications::{Delivery, QueueShare};
pub use self::notifications::{Inbox, Notification, NotificationLoss, NotificationQueue};
pub use self::object_locks::{LockCover, ObjectLockInfo, Queueing};
pub use self::read_options::{ReadOptions, Validation};
pub use self::snapshot_hold::SnapshotHold;
pub use self::transaction_ids::OpenIds;
pub use crate::counter::{CountRule, CountState, Numbers};
pub use crate::digest::Columns;
use crate::digest::{self, Digest};

/// How isolated a transaction is. Each gives at least what PostgreSQL documents for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Isolation {
    /// Strictly serializable: the default and the product.
    #[default]
    Serializable,
    /// One snapshot; write-write conflicts end in `40001`.
    RepeatableRead,
    /// A fresh snapshot per statement; write-write conflicts wait and go on with the newest version.
    ReadCommitted,
}

/// How to begin a transaction.
#[derive(Clone, Debug, Default)]
pub struct TxnOptions {
    /// Isolation level.
    pub isolation: Isolation,
    /// Whether writes are refused.
    pub read_only: bool,
    /// Reads in the past: no locks, no waits, read-only.
    pub as_of: Option<Timestamp>,
    /// The session that the transaction belongs to.
    pub session: SessionId,
}

/// The cluster version from which leaseholders check locks at the commit (R1), release them by span and list them.
pub(crate) const LOCK_CHECKS: Version = Version::GATEWAY_LEASES;

/// The row-lock strengths of PostgreSQL, weakest first, with its compatibility table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LockStrength {
    /// `FOR KEY SHARE`
    KeyShare,
    /// `FOR SHARE`
    Share,
    /// `FOR NO KEY UPDATE`, and updates that change no key
    NoKeyUpdate,
    /// `FOR UPDATE`, deletes, key updates, inserts
    Update,
}

/// What to do about a lock that somebody else holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockWait {
    /// Queue, at most this long (`None`: until it is free). Past it: [`KvError::LockTimeout`].
    Block(Option<Duration>),
    /// [`KvError::LockNotAvailable`] at once.
    NoWait,
    /// Leave the row out.
    SkipLocked,
}

/// A lock asked for together with a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locking {
    /// How strong.
    pub strength: LockStrength,
    /// What to do if it is held.
    pub wait: LockWait,
}

/// Which committed changes [`crate::RowLocks::changing_rows`] reports beside the open ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangedSince {
    /// Those that the snapshot lacks.
    Snapshot,
    /// None.
    Now,
}

/// A point read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Get {
    /// The key.
    pub key: Key,
    /// What the reader depends on.
    pub columns: Columns,
    /// Lock the key (present or not) and read its *newest* version.
    pub lock: Option<Locking>,
}

/// The answer to a [`Get`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Got {
    /// The value, `None` if there is no row.
    Value(Option<Bytes>),
    /// `SKIP LOCKED` left it out.
    Skipped,
}

/// A scan of one page. A program filters, projects and aggregates at the leaseholder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scan {
    /// The keys.
    pub span: Span,
    /// Which way.
    pub direction: Direction,
    /// What the reader depends on, when there is no program. With a program the dependency is the program's output.
    pub columns: Columns,
    /// At most this many output rows (0: no limit).
    pub limit_rows: u64,
    /// Stop after about this many output bytes (0: the default page size).
    pub limit_bytes: u64,
    /// Evaluated at the leaseholder by the registered [`ProgramEvaluator`]; output rows are then the program's.
    pub program: Option<Bytes>,
    /// Lock every row that the scan outputs (that the program lets pass, if there is one; such a program must be row-wise).
    pub lock: Option<Locking>,
}

/// What a scan gave.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// Key and value; or, with a program, the key of the input row (empty for aggregates) and the program's output.
    pub rows: Vec<(Key, Bytes)>,
    /// What is left of the span; `None` when the scan is complete.
    pub resume: Option<Span>,
    /// Behind `rows`: output of a program on this node that was handed over as it is.
    #[serde(skip)]
    pub handed: Option<Handed>,
}

/// Output of a program that is no bytes: whoever asked is on the same node, and `sql` knows what it is.
#[derive(Clone, Debug)]
pub struct Handed {
    /// What the program has made.
    pub content: Arc<dyn Any + Send + Sync>,
    /// How many rows.
    pub rows: usize,
}

impl PartialEq for Handed {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.content, &other.content)
    }
}

impl Eq for Handed {}

/// A scan program, as `sql` registers it with `txn` (which never looks inside).
pub trait ProgramEvaluator: Send + Sync + fmt::Debug {
    /// Readies a program. `Err` is a message for a developer: the program came from our own planner.
    fn start(&self, program: &Bytes) -> Result<Box<dyn Program>, String>;
    /// The keys of the rows that index entries refer to, by [`ReadOptions::row_mapping`]. It may leave any of them out.
    fn row_keys(&self, mapping: &[u8], entries: &[(&Key, &Bytes)]) -> Vec<Key> {
        let _ = (mapping, entries);
        Vec::new()
    }
}

/// One run of a scan program over a stretch of rows.
pub trait Program: Send {
    /// Feeds a row. May push output rows. An `Err` is a user error (for instance division by zero), encoded by SQL.
    fn row(&mut self, key: &[u8], value: &[u8], out: &mut Vec<(Key, Bytes)>) -> Result<(), ProgramError>;
    /// The end of this stretch: partial aggregates come out here.
    fn finish(&mut self, out: &mut Vec<(Key, Bytes)>) -> Result<(), ProgramError>;
    /// The same program over blocks of rows, if it can.
    fn over_blocks(&mut self) -> Option<&mut dyn BlockProgram> {
        None
    }
    /// Said before the first row: whoever asked is on this node and takes the output as it is, from [`Program::handed`]. `digested`: it is to come as bytes as well.
    /// `false`: it comes as bytes alone.
    fn hand_over(&mut self, digested: bool) -> bool {
        let _ = digested;
        false
    }
    /// Memory of what is to be handed over so far, that of blocks aside.
    fn handed_bytes(&self) -> u64 {
        0
    }
    /// What there is to hand over, at the end.
    fn handed(&mut self) -> Option<Handed> {
        None
    }
}

/// Consecutive rows in a form that programs read faster than rows, kept by the leaseholder for as long as the rows are what they are.
#[derive(Clone, Debug)]
pub struct Block {
    /// What the evaluator made of the rows.
    pub content: Arc<dyn Any + Send + Sync>,
    /// Memory that it takes.
    pub bytes: usize,
    /// The same block without what only spares later work. It takes this one's place when memory is short.
    pub lean: Option<Arc<Block>>,
}

/// A [`Program`] that reads blocks as well as rows, in any alternation.
pub trait BlockProgram {
    /// What the program needs to run over rows of which `block` is there already.
    fn needs(&self, block: Option<&Block>) -> Needs;
    /// Feeds all rows of a block that needs nothing: what comes out, or goes wrong, is to the byte what feeding them one by one gives. Answers the work, in rows
    /// fed one by one that would take as long.
    fn block(&mut self, block: &Block, out: &mut Vec<(Key, Bytes)>) -> Result<usize, ProgramError>;
}

/// What [`BlockProgram::needs`].
pub enum Needs {
    /// The block as it is.
    Nothing,
    /// A block that this makes of the same rows; it has all that the one before had.
    Packing(Box<dyn Packer>),
    /// This block, which was made of the one before alone.
    Made(Block),
}

/// Makes a block.
pub trait Packer: Send {
    /// Said before the first row: there is room for all of the rows, so that what later programs want need not be read again.
    fn keep_all(&mut self) {}
    /// Adds the next row. `false`: there will be no block of these rows.
    fn row(&mut self, key: &[u8], value: &[u8]) -> bool;
    /// The block.
    fn finish(self: Box<Self>) -> Block;
}

/// A value in sixteen bytes: two values have the same fingerprint only if they are the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Fingerprint(pub(crate) Digest);

impl Fingerprint {
    /// The expectation that a row has this value now; `None`: that there is no row.
    pub fn of(value: Option<&Bytes>) -> Self {
        Fingerprint(digest::point(value, &Columns::All))
    }
}

/// What somebody knows of a key without reading it ([`crate::Declarations::known_values`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Known {
    /// The key.
    pub key: Key,
    /// Its value; `None`: there is no row.
    pub value: Option<Fingerprint>,
}

/// What must hold where a buffered write lands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expect {
    /// The version that this transaction read under its lock (C4), or nothing if it never read the key.
    AsRead,
    /// No row: otherwise the commit fails with [`KvError::KeyExists`]. Spares an insert the round trip of a locking read.
    Absent,
}

/// A mark in the write buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Savepoint(pub u64);

/// What plain reads see: how much of the own writes, and, in READ COMMITTED, of which moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct View(pub(crate) u64, pub(crate) Timestamp);

/// What other transactions have done to a row since a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowFate {
    /// It has its key still, and may have been updated.
    Present,
    /// It was deleted. Another row may have its key now.
    Deleted,
    /// It has moved to another key, or a later row under its key has.
    Moved,
}

/// Messages there and back that somebody has waited for one after the other. Those that were on their way together count once, and what the other side does before it
/// answers (replication, waits for others) is not in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Trips {
    /// Between nodes, wherever they stand.
    pub nodes: u32,
    /// Those of them that went to another region.
    pub regions: u32,
}

impl Trips {
    /// These, and then those.
    #[must_use]
    pub(crate) fn and(self, next: Trips) -> Trips {
        Trips { nodes: self.nodes + next.nodes, regions: self.regions + next.regions }
    }

    /// Both at the same time.
    #[must_use]
    pub fn beside(self, other: Trips) -> Trips {
        Trips { nodes: self.nodes.max(other.nodes), regions: self.regions.max(other.regions) }
    }

    /// What came after `before`.
    #[must_use]
    pub fn since(self, before: Trips) -> Trips {
        Trips { nodes: self.nodes.saturating_sub(before.nodes), regions: self.regions.saturating_sub(before.regions) }
    }
}

/// Counters of one transaction, for `EXPLAIN ANALYZE`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TxnStats {
    /// Batches sent to leaseholders on this node.
    pub local_batches: u64,
    /// Batches sent over the network.
    pub remote_batches: u64,
    /// Distinct ranges touched.
    pub ranges: u64,
    /// Times that `read_ts` moved and reads were validated.
    pub validations: u64,
    /// What it has waited for on the way, its commit included.
    pub trips: Trips,
    /// Times that its commit has waited until something was replicated.
    pub(crate) replications: u32,
}

/// What can be read off an attempt id: the node that runs the transaction, and when it began.
pub fn who(attempt: AttemptId) -> (NodeId, Timestamp) {
    (crate::attempt::coordinator(attempt), crate::attempt::started(attempt))
}

/// Locks of sessions live below this prefix (see `coordinator::session_locks`), as storage's map of the key space has it.
pub(crate) const SESSION_LOCK_PREFIX: u8 = meridian_storage::key::SESSION_PREFIX;

/// The name of a session's lock by its key in the lock table.
pub(crate) fn lock_name(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(&[SESSION_LOCK_PREFIX, b'k'])
}

/// A session of a node: transactions of one session, and the locks it holds beside them, count as one in the search for deadlocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SessionId(pub i32);

impl SessionId {
    /// Work of the node itself.
    pub const NONE: SessionId = SessionId(0);
}

/// A lock that is held or waited for, as `pg_locks` shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockInfo {
    /// What is locked.
    pub key: Key,
    /// The name, if it is a lock of a session rather than of a row.
    pub name: Option<Vec<u8>>,
    /// By or for whom.
    pub attempt: AttemptId,
    /// The node that runs the attempt.
    pub node: NodeId,
    /// The session there, if it could be asked and is one.
    pub session: SessionId,
    /// How strongly.
    pub strength: LockStrength,
    /// Held rather than waited for.
    pub granted: bool,
    /// The attempts that a waiter waits for.
    pub(crate) waits_for: Vec<AttemptId>,
    /// Their sessions, as far as known.
    pub blocked_by: Vec<SessionId>,
}

/// Numbers that a counter gave to somebody.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The numbers.
    pub numbers: Numbers,
    /// In whose name they were taken.
    pub(crate) taker: AttemptId,
    /// What was waited for on the way to them.
    pub trips: Trips,
}

/// A counter that is kept past the numbers of another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowingCounter {
    /// Its row.
    pub key: Key,
    /// The counters of one group lie in one region. A group that cannot be reached delays no other.
    pub group: u64,
}

/// Where a counter stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The last number, and whether it was given out; `None`: nobody has ever asked for one.
    pub state: Option<CountState>,
    /// How many more can be given out before its row is written again.
    pub ahead: u64,
}

/// One row of `SHOW RANGES`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeInfo {
    /// The descriptor, as range addressing has it.
    pub descriptor: RangeDescriptor,
    /// The leaseholder, as far as this gateway knows.
    pub leaseholder: Option<NodeId>,
}

/// How long a session waits for a lock before it searches for deadlocks, unless it sets a longer time.
pub const DEADLOCK_TIMEOUT: Duration = Duration::from_millis(40);

/// Locks that one node shows.
pub(crate) const LOCKS_SHOWN_MAX: usize = 20_000;
