//! What coordinators and leaseholders say to each other.
//!
//! A [`Batch`] goes to one range and holds one [`Request`], which may name many keys. On the same node it is passed by reference. To another node it
//! travels as postcard over `Service::Kv`, inside an [`Envelope`]. The few messages that go to a node and not to a range travel there too: deadlock
//! probes, questions whether a coordinator lives.
//!
//! Every request may be repeated (C8). Reads are idempotent. A repeated write recognises its own intents and versions. Records move by compare-and-set,
//! and final states stay.

use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::thresholds::REQUEST_READ_BYTES;
use meridian_replication::api::{NodeId, NotLeaseholder, RangeDescriptor, RangeId};
use meridian_storage::mvcc::{AttemptId, Direction, Export, ExportPage};
use meridian_storage::{Key, Span};
use serde::{Deserialize, Serialize};

use crate::api::change_log::{ChangeChunk, PieceId, PolledCommits};
use crate::api::{Columns, Handed, KvError, LockStrength, LockWait, Locking};
use crate::counter::{CountRule, CountState, Numbers};
use crate::digest::Digest;

/// Names a version: when it was written and by whom. Never compared by value (C8).
pub type VersionId = (Timestamp, AttemptId);

/// The attempt that sends a request, and its snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    /// The attempt; `attempt::NOBODY` for the system itself.
    pub attempt: AttemptId,
    /// Its snapshot.
    pub read_ts: Timestamp,
    /// The request belongs to a statement that locks rows and writes none. It travels as [`Envelope::QueryBatch`].
    #[serde(skip)]
    pub is_query: bool,
}

impl Header {
    /// The header of a request whose locks are those of a writer.
    pub fn new(attempt: AttemptId, read_ts: Timestamp) -> Self {
        Header { attempt, read_ts, is_query: false }
    }
}

/// One request to one range.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// Which range the sender believes in charge.
    pub range: RangeId,
    /// The attempt and its snapshot.
    pub header: Header,
    /// What.
    pub request: Request,
    /// The sender cannot reach the leaseholder. A node that gets this request and is not the leaseholder passes it on.
    pub forward: bool,
}

/// A point read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PointGet {
    /// The key.
    pub(crate) key: Key,
    /// Lock it and read its newest version.
    pub(crate) lock: Option<Locking>,
}

/// One page of one range.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RangeScan {
    /// The part of the scan that lies in this range.
    pub(crate) span: Span,
    /// Which way.
    pub(crate) direction: Direction,
    /// What the digest covers when there is no program.
    pub(crate) columns: Columns,
    /// Output rows at most (0: no limit).
    pub(crate) limit_rows: u64,
    /// Output bytes at most, about.
    pub(crate) limit_bytes: u64,
    /// Filters, projects, aggregates.
    pub(crate) program: Option<Bytes>,
    /// Lock what comes out.
    pub(crate) lock: Option<Locking>,
    /// A locking scan of the header's snapshot instead of the newest versions (REPEATABLE READ): a row that has a newer one is a conflict.
    pub(crate) snapshot: bool,
    /// The read will be validated: what comes out is digested. Else the digest means nothing.
    pub(crate) recorded: bool,
    /// The sender takes a program's output as it is, and not as bytes. Lost when the request leaves the node.
    #[serde(skip)]
    pub(crate) takes_over: bool,
}

/// A point read to validate.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PointRead {
    /// The key.
    pub key: Key,
    /// The version seen; `None` if there was none.
    pub version: Option<VersionId>,
    /// What the reader depends on.
    pub columns: Columns,
    /// The digest of those columns as seen.
    pub digest: Digest,
    /// Validated up to here already.
    pub valid_at: Timestamp,
}

/// A span read to validate: the same scan must give the same digest.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SpanRead {
    /// Exactly the stretch that was read.
    pub span: Span,
    /// Which way.
    pub direction: Direction,
    /// What the digest covers when there is no program.
    pub columns: Columns,
    /// The program whose output the digest covers.
    pub program: Option<Bytes>,
    /// The digest of the output.
    pub digest: Digest,
    /// Validated up to here already.
    pub valid_at: Timestamp,
}

/// Reads that must hold at some timestamp.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reads {
    /// Point reads.
    pub(crate) points: Vec<PointRead>,
    /// Span reads.
    pub(crate) spans: Vec<SpanRead>,
}

impl Reads {
    /// Whether there are none.
    pub(crate) fn is_empty(&self) -> bool {
        self.points.is_empty() && self.spans.is_empty()
    }

    /// Whether one request may carry them all.
    pub(crate) fn fit_one_request(&self) -> bool {
        let points = self.points.iter().map(PointRead::wire_bytes);
        points.chain(self.spans.iter().map(SpanRead::wire_bytes)).sum::<usize>() <= REQUEST_READ_BYTES.get()
    }

    /// The same reads in their order, in parts that each fit one request and have at most `spans_max` spans.
    pub(crate) fn into_parts(self, spans_max: usize) -> Vec<Reads> {
        let (mut parts, mut part, mut bytes) = (Vec::new(), Reads::default(), 0);
        let mut make_room = |part: &mut Reads, more: usize| {
            if !part.is_empty() && (bytes + more > REQUEST_READ_BYTES.get() || part.spans.len() >= spans_max) {
                parts.push(std::mem::take(part));
                bytes = 0;
            }
            bytes += more;
        };
        for point in self.points {
            make_room(&mut part, point.wire_bytes());
            part.points.push(point);
        }
        for span in self.spans {
            make_room(&mut part, span.wire_bytes());
            part.spans.push(span);
        }
        parts.push(part);
        parts
    }
}

/// Approximate bytes of a read in a message, beside its keys and its program.
const READ_OVERHEAD_BYTES: usize = 64;

impl PointRead {
    fn wire_bytes(&self) -> usize {
        READ_OVERHEAD_BYTES + self.key.len()
    }
}

impl SpanRead {
    fn wire_bytes(&self) -> usize {
        scan_wire_bytes(&self.span, self.program.as_ref())
    }
}

/// Approximate bytes of a scan in a message. Scans that share a program in memory each carry a copy there.
pub(crate) fn scan_wire_bytes(span: &Span, program: Option<&Bytes>) -> usize {
    READ_OVERHEAD_BYTES + span.start.len() + span.end.len() + program.map_or(0, Bytes::len)
}

/// C4: what the newest version of a key must be where a write lands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Landing {
    /// The key was never read: anything.
    Any,
    /// No row.
    Absent,
    /// Exactly this version (`None`: no row).
    Version(Option<VersionId>),
    /// No row, and laid early as part of this portion (from 1) of a bulk load: an own intent of another portion is a second row with the same key.
    Fresh(u32),
    /// Exactly this version, of a row that the writer has not locked: if somebody else holds it, it is refused instead of waiting. From `Version::NEGOTIATED` on.
    Unlocked(Option<VersionId>),
    /// Exactly this version, and the writer has held the row's lock without a break since this time (R1). From `LOCK_CHECKS` on.
    Locked(Option<VersionId>, Timestamp),
}

impl Landing {
    /// The lock that such a write needs if its transaction holds none.
    pub(crate) fn lock(&self) -> Locking {
        match self {
            // A statement that has to wait does so with a lock of its own, where it can be stopped.
            Landing::Unlocked(_) | Landing::Absent => Locking { wait: LockWait::NoWait, ..LANDING_LOCK },
            _ => LANDING_LOCK,
        }
    }
}

/// Writes of rows that were read without locks, at the header's timestamp.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PageWrite {
    pub(crate) anchor: Key,
    /// All that was read.
    pub(crate) span: Span,
    /// The sequence number of all writes.
    pub(crate) seq: u64,
    /// Ascending by key.
    pub(crate) writes: Vec<(Key, Option<Bytes>)>,
}

/// A write about to land.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Write {
    /// The key.
    pub key: Key,
    /// `None` deletes.
    pub value: Option<Bytes>,
    /// C4.
    pub landing: Landing,
}

/// What a spilled [`Write`] has beside its value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sequenced {
    /// Its place among the writes of its transaction, from 1.
    pub(crate) seq: u64,
    /// The lock that its intent stands for.
    pub(crate) strength: LockStrength,
    /// Earlier writes of the key that a statement or a savepoint may still need, with their sequence numbers.
    pub(crate) history: Vec<(u64, Option<Bytes>)>,
}

/// The lock of a row that is to become a lock-only intent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SpilledLock {
    /// The row's key.
    pub(crate) key: Key,
    /// The version that was read under the lock.
    pub(crate) version: VersionId,
    /// How strong it is.
    pub(crate) strength: LockStrength,
    /// The hint that it was granted with (R1).
    pub(crate) granted: Timestamp,
}

/// A write that a transaction has spilled.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SpilledRow {
    /// The key.
    pub key: Key,
    /// `None`: a delete.
    pub value: Option<Bytes>,
    /// The lock that its intent stands for.
    pub strength: LockStrength,
    /// The sequence number of the key's last write.
    pub last_seq: u64,
}

/// The answer to [`Request::GetSpilled`] and [`Request::ScanSpilled`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SpilledPage {
    /// The writes that were found.
    pub rows: Vec<SpilledRow>,
    /// What is left of the span.
    pub resume: Option<Span>,
    /// The transaction's record lies in this range, and did not say that it was aborted.
    pub is_checked: bool,
}

/// What a request of a commit stores for change streams, in its own proposal.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Attachment {
    /// Pieces at keys that the request writes.
    pub(crate) pieces: Vec<(PieceId, Bytes)>,
    /// The anchor, the label and the chunks, if the request can commit or stage the transaction.
    pub(crate) entry: Option<(Key, Bytes, Vec<ChangeChunk>)>,
}

/// A request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Point reads, locking or not.
    Get { gets: Vec<PointGet> },
    /// A scan.
    Scan(RangeScan),
    /// Are these reads still valid at `at`? Raises the timestamp cache there like any read.
    Validate { reads: Reads, at: Timestamp },
    /// Commit in one proposal, at `at` or up to [`ONE_PHASE_REACH`] above it. `remote_reads`: there are reads elsewhere too, so a pushed commit must come back.
    OnePhase { at: Timestamp, writes: Vec<Write>, reads: Reads, remote_reads: bool },
    /// Lay intents at or above `at`; in the anchor's range also write the staging record (parallel commit).
    Intents { at: Timestamp, anchor: Key, writes: Vec<Write>, stage: Option<Vec<Key>> },
    /// Write the staging record alone (later rounds).
    Stage { at: Timestamp, anchor: Key, keys: Vec<Key> },
    /// Commit at `at` by the record alone, all intents being in place: for transactions with too many keys to list in a staging record.
    CommitRecord { at: Timestamp, anchor: Key },
    /// Write the final record (C5) and resolve `keys`, which lie in the anchor's range, in the same proposal. Only the coordinator sends it:
    /// it knows what it decided. `at`: `None` aborts.
    Finish { anchor: Key, at: Option<Timestamp>, keys: Vec<Key> },
    /// Records whose intents are all resolved go. Each is that of an attempt, at its anchor.
    Forget { records: Vec<(Key, AttemptId)> },
    /// A sign of life; creates the record if there is none.
    Heartbeat { anchor: Key },
    /// Asks for the fate of `target`, and may settle it. `to`: let it commit only above this (C7). `force`: its coordinator is known to be gone;
    /// `suspect`: it has not been reached for a while.
    Push { target: AttemptId, anchor: Key, to: Option<Timestamp>, force: bool, suspect: bool },
    /// Recovery asks for the intents of `target`; those that are not there at or below `at` are prevented for ever (C6).
    Prevent { target: AttemptId, at: Timestamp, keys: Vec<Key> },
    /// Recovery decides, if the record still stands at the very staging it asked about (C6).
    Recover { target: AttemptId, anchor: Key, staged: Timestamp, commit: bool },
    /// Makes intents of `target` versions at `at`, or removes them.
    Resolve { target: AttemptId, at: Option<Timestamp>, keys: Vec<Key> },
    /// The same for a portion of the intents of `target` in `span`; answered with what is left of it.
    ResolveSpan { target: AttemptId, at: Option<Timestamp>, span: Span },
    /// What the record of `target` says, from somebody who could reach it, after [`Refusal::Unsettled`] on `key`.
    Learn { target: AttemptId, fate: Fate, key: Key },
    /// Frees all locks of the attempt in this range, near `key`. Answered with the keys behind the range, to which a split may have moved locks.
    Release { key: Key },
    /// Makes a range begin at `key`.
    Split { key: Key },
    /// Gives up one lock of the attempt and its place in that queue, or all of the lock but `keep`.
    Unlock { key: Key, keep: Option<LockStrength> },
    /// Many scans without locks, in order; answered as far as one answer reaches.
    Scans { scans: Vec<RangeScan> },
    /// Removes every version in `span`, as far as it lies in this range. The sender knows that nobody reads there at or above `horizon`, and that no reader
    /// below it is left. Answered with the rest of the span.
    Clear { span: Span, horizon: Timestamp },
    /// The next numbers of the counter at `key`: as many as `wanted`, or up to a bound, but one at least. Repeated, it takes others.
    Count { key: Key, rule: CountRule, wanted: u64 },
    /// Gives back numbers that the attempt took last and has shown to nobody: the last `unused` of them.
    GiveBack { key: Key, unused: u64 },
    /// Where does the counter at `key` stand?
    Standing { key: Key },
    /// `OnePhase`, after these reads of other ranges have been found valid at `at`: the node that leads the range of the writes leads those as well, so that it can ask itself.
    /// From `Version::NEGOTIATED` on.
    CheckedOnePhase { elsewhere: Vec<(RangeId, Reads)>, at: Timestamp, writes: Vec<Write>, reads: Reads },
    /// Writes entries of an index that nobody reads yet, ascending by key and as of `since`, but none under whose key something was written after that.
    Fill { since: Timestamp, entries: Vec<(Key, Bytes)> },
    /// Has the attempt committed a version of `key`? If not, it never will at or below `until` (C11). From `Version::NEGOTIATED` on.
    Fence { key: Key, until: Timestamp },
    /// Frees the locks of the attempt in `span` and its places in their queues, except for `keep`, which ascends by key. From `LOCK_CHECKS` on.
    UnlockSpan { span: Span, keep: Vec<(Key, LockStrength)> },
    /// Which keys in `span` have other attempts locked `FOR UPDATE`? From `LOCK_CHECKS` on.
    LockedKeys { span: Span },
    /// Writes intents of a running transaction, ascending by key. Answered with `Pushed` and their highest timestamp. This and the following from
    /// `Version::SPILLED_WRITES` on.
    Spill { anchor: Key, writes: Vec<Write>, marks: Vec<Sequenced> },
    /// Replaces locks by lock-only intents, ascending by key. Answered with `Filled`.
    SpillLocks { anchor: Key, locks: Vec<SpilledLock> },
    /// Takes back a portion of the writes in `span` that were spilled after `savepoint`, by writes numbered `seq`. Answered with what is left.
    RollBackSpilled { span: Span, savepoint: u64, seq: u64 },
    /// The attempt's spilled writes of `keys`, as of the sequence number `view`. Without keys it goes to the anchor's range.
    GetSpilled { anchor: Key, view: u64, keys: Vec<Key> },
    /// The same for the first `limit` intents of `span`.
    ScanSpilled { anchor: Key, view: u64, span: Span, direction: Direction, limit: u64 },
    /// The record takes no more pushes. Answered with `Pushed` and the least timestamp at which it can commit, `at` or above.
    BeginValidation { at: Timestamp, anchor: Key },
    /// `OnePhase` of a transaction whose reads of other ranges hold up to `limit`, so that it may commit anywhere from `at` to there.
    BoundedOnePhase { at: Timestamp, limit: Timestamp, writes: Vec<Write>, reads: Reads },
    /// A page of versions for a backup (B1).
    Export(Export),
    /// Writes entries of a restore, ascending by key, where their keys have no version (B2). Answered with `Committed`.
    Ingest { entries: Vec<(Key, Option<Bytes>)> },
    /// `Finish` of a commit that leaves the intents on `keys` to their next writers (H1). From cluster version 10.
    ReportCommit { anchor: Key, at: Timestamp, keys: Vec<Key> },
    /// `Unlock` of many keys, each with the strength to keep. From cluster version 10.
    UnlockKeys { keys: Vec<(Key, Option<LockStrength>)> },
    /// A request of the commit of a transaction that has recorded changes. This and the following: from cluster version 10.
    Recorded(Box<Request>, Box<Attachment>),
    /// Stores pieces ahead of their commit, or removes those without a value.
    WritePieces { pieces: Vec<(PieceId, Option<Bytes>)> },
    /// Answered with `Pieces`.
    ReadPieces { pieces: Vec<PieceId> },
    /// The commit entries in `span` above the position `after`, up to the header's timestamp, which is past (O3).
    PollCommits { span: Span, after: Timestamp },
    /// Writes versions into new storage, ascending by key (Y2, Y4). Each batch has an attempt id of its own. Answered with `Committed`.
    Load { entries: Vec<(Key, Bytes)> },
    /// Answered with `Pushed` and the timestamp of its intents, or with `Done` if it is refused (W6).
    WritePage(Box<PageWrite>),
    /// Leaves a lock-only intent on `key`, so that no page around it can be written any more (W7). Answered with `Landed`.
    FencePage { anchor: Key, key: Key },
    /// Answered like `WritePage`, by whether `key` has the write with this sequence number.
    FindPage { key: Key, seq: u64 },
    /// `Kv::cuts` on the leaseholder's disk.
    Cuts { span: Span, parts: u32 },
    /// `Split`, if a steady writer has committed in the range above `since`. Answered with `Declined` otherwise.
    SplitIfWritten { key: Key, since: Timestamp },
    /// `WritePage` that locks all of its rows `FOR UPDATE`, because they change a unique key. From cluster version 11.
    WriteKeyPage(Box<PageWrite>),
    /// Which of these rows is another attempt changing, or have a version above `since`? From cluster version 11.
    ChangingRows { keys: Vec<Key>, since: Timestamp },
    /// Answered with `Done` or `Counted`, or with `Declined` if it is stale (S7). From cluster version 11.
    Raise(Box<Raise>),
}

/// Makes the counter at `key` go on above `past`, where another counter stood as of `as_of`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Raise {
    pub key: Key,
    pub rule: CountRule,
    pub past: i64,
    pub as_of: Timestamp,
}

impl Request {
    /// The request without its attachment.
    pub(crate) fn bare(&self) -> &Request {
        if let Request::Recorded(inner, _) = self { inner } else { self }
    }

    /// Separates the request from its attachment.
    pub(crate) fn detach(self) -> (Request, Option<Box<Attachment>>) {
        if let Request::Recorded(inner, attachment) = self { (*inner, Some(attachment)) } else { (self, None) }
    }

    /// Undoes [`Self::detach`].
    pub(crate) fn attach(self, attachment: Option<Box<Attachment>>) -> Request {
        if let Some(attachment) = attachment { Request::Recorded(Box::new(self), attachment) } else { self }
    }

    /// Whether the leaseholder may have to wait for another client: such a call gets a long deadline.
    pub(crate) fn may_wait_for_locks(&self) -> bool {
        match self.bare() {
            Request::Get { gets } => gets.iter().any(|g| g.lock.is_some()),
            Request::Scan(scan) => scan.lock.is_some(),
            Request::OnePhase { .. } | Request::CheckedOnePhase { .. } | Request::Intents { .. } | Request::Fill { .. } => true,
            Request::Spill { .. } | Request::BoundedOnePhase { .. } | Request::Export(_) | Request::Ingest { .. } => true,
            Request::Load { .. } | Request::WritePage(_) | Request::WriteKeyPage(_) => true,
            _ => false,
        }
    }
}

/// The answer to a [`PointGet`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PointReply {
    /// The value.
    pub value: Option<Bytes>,
    /// Which version, tombstones included (C10).
    pub version: Option<VersionId>,
    /// A write of this key could land here, as things stand: spares a round at commit.
    pub hint: Timestamp,
    /// `SKIP LOCKED` left it out.
    pub skipped: bool,
}

/// A row that a locking scan locked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LockedRow {
    /// Its key.
    pub key: Key,
    /// Its newest version.
    pub version: VersionId,
    /// Digest of the whole value.
    pub digest: Digest,
}

/// The answer to a [`RangeScan`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ScanReply {
    /// Output rows.
    pub rows: Vec<(Key, Bytes)>,
    /// What is left of the span that was asked for.
    pub resume: Option<Span>,
    /// Digest of the output of the stretch covered.
    pub digest: Digest,
    /// The newest version looked at, tombstones and filtered rows included (C10).
    pub newest: Timestamp,
    /// The stretch is as read at this timestamp, and stays so.
    pub valid_at: Timestamp,
    /// Rows locked.
    pub locked: Vec<LockedRow>,
    /// A write could land here.
    pub hint: Timestamp,
    /// The program's output behind `rows`, as it is, for a sender that takes it so.
    #[serde(skip)]
    pub handed: Option<Handed>,
}

/// What a push found or did.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Fate {
    /// Its coordinator is alive: wait.
    Live,
    /// It can commit only at or above this now.
    Pushed(Timestamp),
    /// Abandoned while staging: recover it.
    Staging { at: Timestamp, keys: Vec<Key> },
    /// Committed.
    Committed(Timestamp),
    /// Aborted.
    Aborted,
}

/// The answer to [`Request::Count`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Counted {
    /// The numbers; `None`: the counter is at its end.
    pub numbers: Option<Numbers>,
    /// C10: what the answer depends on.
    pub seen: Timestamp,
}

/// The answer to [`Request::Standing`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Standing {
    /// Where it stands; `None`: nobody has ever asked it.
    pub state: Option<CountState>,
    /// How many numbers it can give out before its row is written again.
    pub ahead: u64,
    /// C10: what the answer depends on.
    pub seen: Timestamp,
}

/// The answer to a [`Request`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    /// To `Get`, in order.
    Points(Vec<PointReply>),
    /// To `Scan`.
    Page(ScanReply),
    /// To `Validate`: all valid; the newest version compared.
    Valid(Timestamp),
    /// To `OnePhase`, `Fence`: committed at.
    Committed(Timestamp),
    /// To `OnePhase`, `Stage`, `Intents`: not done at the timestamp asked for; possible at or above this one. (Intents are laid nonetheless.)
    Pushed(Timestamp),
    /// To `Intents`, `Stage`: done at or below the timestamp asked for.
    Landed,
    /// To `Push`, `Recover`.
    Fate(Fate),
    /// To `ResolveSpan`, `Clear`, `Release`: what is left.
    Resolved(Option<Span>),
    /// To `Prevent`: whether all were there.
    AllThere(bool),
    /// Done.
    Done,
    /// To `Scans`: of the first of them, in order, at least of one.
    Pages(Vec<ScanReply>),
    /// To `Count`.
    Counted(Counted),
    /// To `Standing`.
    Standing(Standing),
    /// To `Fill`: the entries are there at or below `at`, but for those at these places.
    Filled { at: Timestamp, left_out: Vec<u32> },
    /// To `LockedKeys`. `keys`: `None` if there are too many locks. `floor`: above the commit of every previous holder of a lock in the span.
    LockedKeys { keys: Option<Vec<Key>>, floor: Timestamp },
    /// To `GetSpilled`, `ScanSpilled`.
    Spilled(SpilledPage),
    /// To `Export`.
    Exported(ExportPage),
    /// To `Recorded`, in place of `Committed(at)` or `Landed`: the commit entry has this position.
    Stamped { at: Timestamp, is_committed: bool, position: Timestamp },
    /// To `ReadPieces`: those that exist.
    Pieces(Vec<(PieceId, Bytes)>),
    /// To `PollCommits`.
    Commits(PolledCommits),
    /// To `Cuts`.
    Cuts(Vec<Key>),
    /// To `SplitIfWritten`, `Raise`.
    Declined,
    /// To `ChangingRows`.
    ChangingRows(Vec<Key>),
}

/// Why a range did not do as asked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Refusal {
    /// Go elsewhere.
    NotLeaseholder(NotLeaseholder),
    /// The keys are not (all) in this range any more; these ranges are nearby.
    Mismatch(Vec<RangeDescriptor>),
    /// It may have happened: ask again.
    Ambiguous(String),
    /// It was passed on to this node, which did not answer: it may have happened or yet happen.
    NotAnswered(NodeId),
    /// The intent of `target` on `key` is in the way, and its record cannot be reached from here. Nothing was done: whoever asked may reach both, and is to settle
    /// it, tell this range, and ask again. `suspect`: nothing was heard of its coordinator here for a while.
    Unsettled { target: AttemptId, anchor: Key, key: Key, push_to: Option<Timestamp>, suspect: bool },
    /// For the transaction.
    Kv(KvError),
}

impl From<KvError> for Refusal {
    fn from(error: KvError) -> Self {
        Refusal::Kv(error)
    }
}

impl From<meridian_storage::StorageError> for Refusal {
    fn from(error: meridian_storage::StorageError) -> Self {
        Refusal::Kv(storage_error(error))
    }
}

/// How a disk error looks to a transaction.
pub(crate) fn storage_error(error: meridian_storage::StorageError) -> KvError {
    use meridian_storage::StorageError;
    match error {
        StorageError::DiskFull(m) => KvError::DiskFull(m),
        StorageError::Corruption(m) => KvError::Corruption(m),
        other => KvError::Unavailable(other.to_string()),
    }
}

/// What a node says to a node about transactions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum NodeMessage {
    /// To the waiter's coordinator: `waiter` waits for `holders` on `key`.
    Waiting { waiter: AttemptId, holders: Vec<AttemptId>, key: Key },
    /// To the coordinator of the last of `path`: each waits for the next. Found to be a circle, the youngest dies.
    Probe { path: Vec<AttemptId>, key: Key },
    /// To the coordinator of `victim`: give up, you are part of a deadlock.
    Victim { victim: AttemptId, key: Key, detail: String },
    /// To the waiter's coordinator: a wait for another transaction has ended. From cluster version 8.
    Waited { waiter: AttemptId, micros: u64 },
}

/// All that travels over `Service::Kv`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Envelope {
    /// To a range; answered with `Result<Response, Refusal>`.
    Batch(Batch),
    /// To a node; one-way.
    Node(NodeMessage),
    /// Are these attempts still run by this node? Answered with `Vec<bool>`.
    Alive(Vec<AttemptId>),
    /// The locks of the ranges served here. Answered with `Vec<LockInfo>`.
    Locks,
    /// Which sessions do these attempts belong to? Answered with `Vec<SessionId>`.
    Sessions(Vec<AttemptId>),
    /// For a node that the sender cannot reach: a question, answered with `Option<Vec<u8>>`, or a one-way message.
    Relay { to: NodeId, body: Vec<u8> },
    /// A read in the past that the replica there may answer if it can; the answer is `Option<Response>`.
    Nearby(Batch),
    /// Between gateways, about their object locks (`coordinator::object_locks`). From `Version::GATEWAY_LEASES` on.
    ObjectLocks(Vec<u8>),
    /// To several ranges of one node; answered with a `Result<Response, Refusal>` for each. This and the next two: from cluster version 9.
    Batches(Vec<Batch>),
    /// To a node, one-way: see `RangeHost::note_group_requests`.
    GroupRequests { gateway: NodeId, requests: Vec<(RangeId, u64)> },
    /// For the node's `CallHandler`, which makes the answer.
    Call(Vec<u8>),
    /// A request that may take long, for a node that the sender cannot reach. Answered with [`Relayed`]. From cluster version 10.
    RelayCall { to: NodeId, body: Vec<u8>, timeout_ms: u64 },
    /// A round of a commit, for a node in the region of its ranges. Answered with [`Delegated`]. This and the following: from cluster version 10.
    DelegatedCommit { header: Header, validations: Vec<Request>, writes: Vec<Request> },
    /// A plain read of index entries. Answered like `Batch`, together with the rows that the entries refer to: `Vec<(Key, PointReply)>`.
    BatchWithRows { batch: Batch, mapping: Bytes },
    /// How far the replicas of this node can be read. Answered with `Vec<(RangeDescriptor, Timestamp)>`.
    ClosedTimestamps,
    /// `Request::PollCommits` for all ranges that this node leads. Answered with `(Vec<Span>, PolledCommits)`.
    PollCommits { after: Timestamp, until: Timestamp },
    /// `Batch` with [`Header::is_query`]. From cluster version 11.
    QueryBatch(Batch),
    /// The lead of a range that this node leads. Answered with `Option<Lead>`. This and the following: from cluster version 11.
    Lead(RangeId),
    /// The ranges that close ahead there. Answered with `Vec<(Span, Duration)>`.
    Leads,
    /// How far each follower is behind the ranges that close at the present there. Answered with `BTreeMap<NodeId, Duration>`.
    Lags,
    /// The node's totals, or what it has counted since the last such question. Answered with `Vec<(Key, ReadCounts)>`.
    ReadCounts { are_recent: bool },
    /// To a node, one-way: see `RangeHost::note_follower_reads`.
    FollowerReads { gateway: NodeId, reads: Vec<(RangeId, u64)> },
}

/// The outcome of [`Envelope::DelegatedCommit`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Delegated {
    /// The reads are valid, and `newest` is the newest version compared. The writes have these answers.
    Written { newest: Timestamp, answers: Vec<Response> },
    /// A request has failed.
    Failed(KvError),
    /// A range has moved or has not answered.
    Incomplete,
}

/// The outcome of [`Envelope::RelayCall`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Relayed {
    Answer(Vec<u8>),
    /// The request certainly did not arrive.
    NotDelivered,
    NoAnswer,
}

/// C11: how far above the timestamp that it names a one-phase request may commit. A commit that is pushed further takes a second round. A commit whose
/// answer was lost waits at most so long before its client hears of a refusal. All nodes must agree on it.
pub(crate) const ONE_PHASE_REACH: Duration = Duration::from_secs(1);

/// How strong a lock a landing write needs if its transaction holds none.
pub(crate) const LANDING_LOCK: Locking = Locking { strength: LockStrength::Update, wait: LockWait::Block(None) };

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::api::{LockInfo, RetryCause};
    use crate::forms::Shapes;
    use crate::record::{Record, Status};

    #[test]
    fn the_release_before_reads_requests_answers_and_records() {
        Shapes::new()
            .with::<Envelope>()
            .with::<Relayed>()
            .with::<Request>()
            .with::<Result<Response, Refusal>>()
            .with::<Response>()
            .with::<Refusal>()
            .with::<KvError>()
            .with::<RetryCause>()
            .with::<NodeMessage>()
            .with::<Fate>()
            .with::<Landing>()
            .with::<Columns>()
            .with::<Direction>()
            .with::<meridian_storage::mvcc::Selection>()
            .with::<LockStrength>()
            .with::<LockWait>()
            .with::<LockInfo>()
            .with::<Record>()
            .with::<Status>()
            .with::<meridian_replication::api::ReplicaRole>()
            .check(Path::new("src/forms.txt"));
    }
}
