//! The interface of one transaction at its gateway.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use meridian_clock::Timestamp;
use meridian_storage::mvcc::AttemptId;
use meridian_storage::{Key, Span};

use super::{
    Columns, CountRule, Expect, Get, Got, Known, KvError, LockCover, LockStrength, Locking, NodeId, OpenIds, Page, RowFate, Savepoint,
    Scan, SnapshotHold, Trips, TxnStats, View,
};

/// The state of a transaction that belongs to its present statement.
#[derive(Clone, Copy, Debug)]
pub struct StatementState {
    /// What plain reads see.
    pub view: View,
    pub(crate) glances: bool,
    pub(crate) insists: bool,
    pub(crate) unbroken_locks: bool,
}

/// A transaction at its gateway. Dropping it unfinished rolls it back.
///
/// Reads overlay the transaction's own buffered writes up to the last [`KvTxn::begin_statement`], so that a statement does not see
/// its own effects; locking reads overlay all of them.
///
/// After an error other than `LockNotAvailable`, `LockTimeout`, `KeyExists` from a locking read, or `Program`, only `rollback` and `restart` are
/// allowed, and `rollback_to` if the commit has not begun: the transaction goes on from the mark, with the locks and the reads it has.
#[async_trait]
pub trait KvTxn: Send {
    /// The present attempt.
    fn attempt(&self) -> AttemptId;
    /// The snapshot that reads see.
    fn read_timestamp(&self) -> Timestamp;
    /// Whether plain reads are proof of what they saw, up to the commit. Otherwise only those under a lock are.
    fn is_strict(&self) -> bool {
        true
    }
    /// Starts a statement: reads see all that was written before it. READ COMMITTED takes a fresh snapshot here.
    fn begin_statement(&mut self);
    /// Takes the snapshot now instead of at the start of the transaction. The caller must not have returned any read result yet.
    fn look_now(&mut self) {}
    /// Locks keys that should be absent, and tells whether they exist. The locks protect nothing else, so the commit may take no trip for them.
    async fn lock_absent(&mut self, keys: &[Key], lock: Locking) -> Result<Vec<Got>, KvError> {
        self.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::Existence, lock: Some(lock) }).collect()).await
    }
    /// Plain reads see all that was written so far. Unlike [`KvTxn::begin_statement`], this keeps the snapshot.
    fn see_own_writes(&mut self) {
        self.begin_statement();
    }
    /// Gives a transaction in the past another snapshot. No result of its earlier reads may have been shown.
    fn move_in_past(&mut self, at: Timestamp) {
        let _ = at;
    }
    /// Only this transaction knows `span`, and nothing is stored there. Reads and locks there need no request.
    fn declare_private(&mut self, span: Span) {
        let _ = span;
    }
    /// While there is a `mapping`, plain reads are of index entries whose rows are read next. Another region sends those rows along with the entries.
    fn prefetch_rows(&mut self, mapping: Option<Bytes>) {
        let _ = mapping;
    }
    /// Whether `key` has a row that stays until the commit, because the transaction has locked or written it. Sends nothing, and may miss such a row.
    fn holds_row(&self, key: &Key) -> bool {
        matches!(self.own_write(key), Some(Some(_)))
    }
    /// Whether another region leads `key`, as far as this gateway knows, and no replica here can answer for it.
    fn is_in_other_region(&self, key: &Key) -> bool {
        let _ = key;
        false
    }
    /// What plain reads see now.
    fn view(&self) -> View;
    /// Plain reads see what they saw then: a cursor goes on after other statements.
    fn look_from(&mut self, view: View);
    /// Keeps `view` readable while later statements take newer snapshots. It must be the present view, or one that is held already.
    fn hold_snapshot(&mut self, view: View) -> SnapshotHold {
        let _ = view;
        SnapshotHold::default()
    }
    /// What [`KvTxn::begin_statement`] resets. A statement that runs nested statements saves it.
    fn statement_state(&self) -> StatementState {
        StatementState { view: self.view(), glances: false, insists: false, unbroken_locks: false }
    }
    /// Continues the statement whose state was saved.
    fn resume_statement(&mut self, state: StatementState) {
        self.look_from(state.view);
    }
    /// A finished transaction for [`KvTxn::exchange`]. `None`: this implementation cannot be exchanged.
    fn placeholder(&self) -> Option<Box<dyn KvTxn>> {
        None
    }
    /// Swaps the two transactions, so that a borrower can hand the transaction back to its owner for a while. `false`: they are of different kinds.
    fn exchange(&mut self, other: &mut dyn KvTxn) -> bool {
        let _ = other;
        false
    }
    /// For [`KvTxn::exchange`].
    fn as_any(&mut self) -> Option<&mut dyn std::any::Any> {
        None
    }
    /// The transaction will not write or lock, and is held to it: from here on it records no reads, like one that began read-only.
    fn only_reads(&mut self) {}
    /// While `on`, the transaction does not depend on its plain reads: the caller locks what it takes of them and reads it anew, which is all that
    /// `SKIP LOCKED` asks for. Off at the beginning of every statement.
    fn glance(&mut self, on: bool) {
        let _ = on;
    }
    /// While `on`, what plain reads and scans find, and what they do not find, must still be so where the transaction commits, at every level of isolation: for rules that hold whatever the
    /// level. Off at the beginning of every statement.
    fn insist(&mut self, on: bool) {
        let _ = on;
    }
    /// While `on`, the plain scans of a REPEATABLE READ transaction read the present, as those of READ COMMITTED do, and it commits above that. The snapshot
    /// stays. Returns whether they do. Off at the beginning of every statement.
    fn scan_present(&mut self, on: bool) -> bool {
        let _ = on;
        false
    }
    /// Reads, or locks and reads, many keys at once. Answers in request order. Keys need not be sorted or distinct.
    async fn get(&mut self, gets: Vec<Get>) -> Result<Vec<Got>, KvError>;
    /// What [`KvTxn::get`] would answer for one key, if this node leads the key and nothing has to wait. `None`: call that, which may find the lock taken
    /// already.
    fn try_get(&mut self, get: &Get) -> Option<Result<Got, KvError>> {
        let _ = get;
        None
    }
    /// What [`KvTxn::get`] would answer to a plain read of all of `key`, if there is a value and this node knows it without waiting for anything. `None`: ask.
    fn read_known(&mut self, key: &Key) -> Option<Bytes> {
        let _ = key;
        None
    }
    /// What the transaction's buffer has for `key`, whichever statement that was of: a value, or `None` for a delete. Where it has nothing and
    /// [`KvTxn::may_have_spilled`] says so, ask [`KvTxn::spilled_write`].
    fn own_write(&self, key: &Key) -> Option<Option<Bytes>>;
    /// Whether a write of `key` may have left the buffer. Keys of the catalog and of sequences never do.
    fn may_have_spilled(&self, key: &Key) -> bool {
        let _ = key;
        false
    }
    /// The last write of `key` that has left the buffer, as in [`KvTxn::own_write`].
    async fn spilled_write(&mut self, key: &Key) -> Result<Option<Option<Bytes>>, KvError> {
        let _ = key;
        Ok(None)
    }
    /// Those of `keys` that the transaction has written since the present statement began. Only a transaction that spills has to answer.
    async fn written_by_statement(&mut self, keys: Vec<Key>) -> Result<Vec<Key>, KvError> {
        let _ = keys;
        Err(KvError::Internal("this transaction does not spill".into()))
    }
    /// Whether the transaction has so many writes or locks in memory that [`KvTxn::spill`] is due.
    fn is_spill_due(&self) -> bool {
        false
    }
    /// Moves writes and locks from memory to their leaseholders, if that is due. Every read does so first; a caller that only writes must call this now
    /// and then. An error may be that of an earlier spill.
    async fn spill(&mut self) -> Result<(), KvError> {
        Ok(())
    }
    /// The caller knows that these keys had these values at `at`, without having read them in this transaction, and acts on it. If the transaction writes, they must
    /// still have them where it commits, at every level of isolation. For as long as `whole` has its value all of them have theirs: one look spares many. To be said
    /// again after a restart.
    fn rely_on(&mut self, known: &Arc<[Known]>, whole: Option<&Known>, at: Timestamp) {
        let _ = (known, whole, at);
    }
    /// The caller assumes that `known` holds at the snapshot, and continues while the leaseholder checks it. On `false`, the caller must read the key instead.
    /// Until [`KvTxn::confirm`] has said that it was right, nothing that rests on it may be told to anybody.
    fn presume(&mut self, known: &Known) -> bool {
        let _ = known;
        false
    }
    /// Whether what was presumed is so. From then on what was said to be relied on since the beginning of time ([`KvTxn::rely_on`]) is known at that snapshot.
    async fn confirm(&mut self) -> Result<bool, KvError> {
        Ok(true)
    }
    /// The transaction is one statement that writes, and nothing of it is told to anybody before its commit. So it may work with a few rows as a replica on this node has them,
    /// however old, and without their locks, where that spares a trip to another region: its commit asks whether they still are what they were.
    fn guess(&mut self) {}
    /// The same at READ COMMITTED, for locking reads alone. The statement's locks must protect nothing but their own rows.
    fn guess_locked_rows(&mut self) {}
    /// Whether it has. Then an error may come from rows that are not so any more; without guesses, after a restart, it is the truth.
    fn has_guessed(&self) -> bool {
        false
    }
    /// While `on`, the next read of a table decides where the transaction should run. If this node leads those rows, it goes on. Otherwise the read is not
    /// sent: it fails with [`KvError::Retry`], and [`KvTxn::better_gateway`] names their leaseholder.
    fn probe_leaseholder(&mut self, on: bool) {
        let _ = on;
    }
    /// See [`KvTxn::probe_leaseholder`].
    fn better_gateway(&self) -> Option<NodeId> {
        None
    }
    /// The client of this new transaction is at `origin`. Leases follow that node.
    fn run_for(&mut self, origin: NodeId) {
        let _ = origin;
    }
    /// On behalf of the transaction something outside of it was waited for, such as numbers of a counter.
    fn also_waited(&mut self, trips: Trips) {
        let _ = trips;
    }
    /// Takes the next number of `counter` as the ID of this attempt, in place of an earlier one. `None`: the counter is at its end.
    async fn take_id(&mut self, counter: &Key, rule: &CountRule) -> Result<Option<u64>, KvError> {
        let _ = (counter, rule);
        Err(KvError::Internal("this transaction takes no ID".into()))
    }
    /// The IDs of [`KvTxn::take_id`] whose transactions had not ended at the snapshot, on all gateways. Only from [`super::OPEN_IDS`] on.
    async fn open_ids(&mut self, counter: &Key, rule: &CountRule) -> Result<OpenIds, KvError> {
        let _ = (counter, rule);
        Err(KvError::Internal("this transaction knows no IDs".into()))
    }
    /// Reads one page. Pages of one scan see one snapshot.
    async fn scan(&mut self, scan: Scan) -> Result<Page, KvError>;
    /// [`KvTxn::scan`], but a locking scan at READ COMMITTED returns only rows that the snapshot has too, each in its newest version (R4). Fails
    /// like [`KvTxn::check_not_moved`] if a row of the snapshot has moved.
    async fn scan_snapshot_rows(&mut self, scan: Scan) -> Result<Page, KvError> {
        self.scan(scan).await
    }
    /// Reads the first page of each of many scans, in order. An implementation may read them in parallel; a lookup join asks for hundreds at once.
    async fn scan_many(&mut self, scans: Vec<Scan>) -> Result<Vec<Page>, KvError> {
        let mut pages = Vec::with_capacity(scans.len());
        for scan in scans {
            pages.push(self.scan(scan).await?);
        }
        Ok(pages)
    }
    /// Parts of a span that are worth reading by one [`KvTxn::scan_many`], in order; the span alone if it is to be read in one piece. For scans without
    /// a lock or a limit of rows, of many rows.
    fn scan_parts(&self, span: &Span) -> Vec<Span> {
        vec![span.clone()]
    }
    /// How many scans with a program one [`KvTxn::scan_many`] reads at the same time.
    fn scan_tasks(&self) -> usize {
        1
    }
    /// About so many pieces of a span, in order, each to be read by a scan of its own; the span alone if it had better be read in one piece. As for [`KvTxn::scan_parts`].
    fn scan_pieces(&self, span: &Span, pieces: usize) -> Vec<Span> {
        let _ = pieces;
        vec![span.clone()]
    }
    /// Whether other nodes serve some of a span, and would answer a scan without a lock all by themselves. Then each request is a trip, and those of one
    /// [`KvTxn::scan_many`] share it.
    fn is_elsewhere(&self, span: &Span) -> bool {
        let _ = span;
        false
    }
    /// A span cut at the borders of its ranges, in order, into `most` parts at most: the last one has what is left.
    async fn scan_ranges(&mut self, span: Span, most: usize) -> Result<Vec<Span>, KvError> {
        let _ = most;
        Ok(vec![span])
    }
    /// `spans` cut at the borders of their ranges, each part with its leaseholder as far as this gateway knows it. `None`: any node may read that part.
    async fn leaseholders(&mut self, spans: Vec<Span>) -> Result<Vec<(Span, Option<NodeId>)>, KvError> {
        Ok(spans.into_iter().map(|span| (span, None)).collect())
    }
    /// What [`Kv::begin_leaf`](super::Kv::begin_leaf) needs to scan `spans` for the present statement. `None`: only this transaction can scan them.
    fn leaf_state(&mut self, spans: &[Span]) -> Option<Bytes> {
        let _ = spans;
        None
    }
    /// Awaits `work`, in which leaves read at `nodes`. Fails if the transaction has to give up meanwhile, as in a deadlock.
    async fn wait_for_leaves(&mut self, nodes: &[NodeId], work: BoxFuture<'_, ()>) -> Result<(), KvError> {
        let _ = nodes;
        work.await;
        Ok(())
    }
    /// What a leaf has read, for [`KvTxn::add_leaf_reads`].
    fn leaf_reads(&self) -> Result<Bytes, KvError> {
        Err(KvError::Internal("this transaction is no leaf".into()))
    }
    /// Makes the reads of a leaf those of this transaction. Call it before any row of the leaf is used, and before the next read.
    fn add_leaf_reads(&mut self, reads: &[u8]) -> Result<(), KvError> {
        let _ = reads;
        Err(KvError::Internal("this transaction has no leaves".into()))
    }
    /// Buffers a write; without a value the key is deleted. Nothing is sent before the commit or a spill.
    fn write(&mut self, key: Key, value: Option<Bytes>, expect: Expect) -> Result<(), KvError>;
    /// Buffers a value.
    fn put(&mut self, key: Key, value: Bytes, expect: Expect) -> Result<(), KvError> {
        self.write(key, Some(value), expect)
    }
    /// Buffers a delete.
    fn delete(&mut self, key: Key) -> Result<(), KvError> {
        self.write(key, None, Expect::AsRead)
    }
    /// Appends a record for change streams. Savepoints and [`KvTxn::spill`] apply to it. Equal headers are stored once.
    ///
    /// With a `placement`, the record stays in the range of `row`, or of another row with the same placement. Only from cluster version 10 on.
    fn record_change(&mut self, row: &Key, placement: Option<u64>, header: &Bytes, body: &[u8]) -> Result<(), KvError> {
        let _ = (row, placement, header, body);
        Err(KvError::Internal("this transaction records no changes".into()))
    }
    /// Whether the transaction has records. Its commit then needs a label and a write.
    fn has_recorded_changes(&self) -> bool {
        false
    }
    /// Sets [`super::RecordedCommit::label`].
    fn label_changes(&mut self, label: Bytes) {
        let _ = label;
    }
    /// Whether new rows of an index, all of whose entries lie in `within`, can be laid early.
    fn can_lay(&self, within: &Span) -> bool {
        let _ = within;
        false
    }
    /// Bulk load: writes rows whose keys must be new as intents right away, without lock, read or (unless `keep`) buffer. Only where
    /// [`KvTxn::can_lay`] says so. A few portions are on their way at a time: an error may be that of an earlier one. After an error only
    /// `rollback` is allowed; [`KvError::KeyExists`] names the key that was there, in the store or in an earlier portion. `rows` ascend by key.
    /// Without `keep` the transaction must not read `within` again. From [`Version::SPILLED_WRITES`] on, `keep` costs no memory.
    async fn lay(&mut self, within: &Span, rows: Vec<(Key, Bytes)>, keep: bool) -> Result<(), KvError> {
        let _ = (within, rows, keep);
        Err(KvError::Internal("this transaction lays nothing early".into()))
    }
    /// Waits for the portions that are on their way.
    async fn settle_laid(&mut self) -> Result<(), KvError> {
        Ok(())
    }
    /// Whether the rows of `span` can be changed with [`KvTxn::write_page`]: the transaction has not written there.
    fn can_write_pages(&self, span: &Span) -> bool {
        let _ = span;
        false
    }
    /// The first page of a forward scan of such a span, without locks. The read counts only if the page is written. The transaction becomes a large one.
    async fn read_page(&mut self, scan: Scan) -> Result<Page, KvError> {
        let _ = scan;
        Err(KvError::Internal("this transaction writes no pages".into()))
    }
    /// Sends new values or deletes for rows of the page that was read last, ascending by key. The outcome of the page before must be known.
    ///
    /// Updated rows are locked with `strength`. [`LockStrength::Update`] for them needs cluster version 11.
    fn write_page(&mut self, writes: Vec<(Key, Option<Bytes>)>, strength: LockStrength) -> Result<(), KvError>;
    /// Waits for the page that was sent last. `false`: none of it is written, and the caller has to read its rows again, with locks.
    async fn is_page_written(&mut self) -> Result<bool, KvError> {
        Ok(false)
    }
    /// Writes or deletes many index entries of rows that the transaction holds. The keys ascend.
    async fn write_sorted(&mut self, entries: Vec<(Key, Option<Bytes>)>) -> Result<(), KvError> {
        entries.into_iter().try_for_each(|(key, value)| self.write(key, value, Expect::AsRead))
    }
    /// Declares the prefix of a table or an index as new storage. Nothing was ever stored there, other transactions learn of it only by this one's
    /// commit, and after a rollback it is never used again.
    fn declare_new_storage(&mut self, prefix: Key) {
        let _ = prefix;
    }
    /// Whether new storage can be loaded without intents: it has not been read or written, and no newer savepoint is open.
    fn can_ingest(&self, prefix: &Key) -> bool {
        let _ = prefix;
        false
    }
    /// Begins such a load. Until [`KvTxn::finish_ingest`] has succeeded, the transaction cannot commit, and must not write there in another way.
    async fn begin_ingest(&mut self, prefix: &Key) -> Result<(), KvError> {
        let _ = prefix;
        Err(KvError::Internal("this transaction does not ingest".into()))
    }
    /// Sends the rows of one file, which ascend by key. An error may be that of an earlier call. [`KvError::KeyExists`]: two calls had that key.
    async fn ingest(&mut self, prefix: &Key, rows: Vec<(Key, Bytes)>) -> Result<(), KvError> {
        let _ = (prefix, rows);
        Err(KvError::Internal("this transaction does not ingest".into()))
    }
    /// Waits until all rows are stored. They then count as writes of the present statement that have left the buffer.
    async fn finish_ingest(&mut self, prefix: &Key) -> Result<(), KvError> {
        let _ = prefix;
        Err(KvError::Internal("this transaction does not ingest".into()))
    }
    /// Records that the row which this transaction deletes at `key` continues under another key (R3).
    fn mark_moved(&mut self, key: &Key) -> Result<(), KvError> {
        let _ = key;
        Ok(())
    }
    /// READ COMMITTED: fails with [`KvError::Retry`] if the row of one of these locked keys has moved to another key since the snapshot (R3). Sends
    /// nothing unless a key has changed since the snapshot.
    async fn check_not_moved(&mut self, keys: &[Key]) -> Result<(), KvError> {
        let _ = keys;
        Ok(())
    }
    /// Call before a new row is written at `key`. If the transaction has deleted a row there, this records that the two are different rows (R6).
    fn mark_if_replaced(&mut self, key: &Key) -> Result<(), KvError> {
        let _ = key;
        Ok(())
    }
    /// READ COMMITTED: what has become of the row that `key` had in `since` (R6). The transaction must have locked the key.
    async fn row_fate(&mut self, key: &Key, since: View) -> Result<RowFate, KvError> {
        let _ = (key, since);
        Err(KvError::Internal("this transaction does not read the history of rows".into()))
    }
    /// The timestamp of the newest version that the transaction has looked at. Locking reads can take it above the snapshot.
    fn newest_seen(&self) -> Timestamp {
        Timestamp::ZERO
    }
    /// Keeps the snapshot of a REPEATABLE READ or SERIALIZABLE transaction from moving: other transactions share it.
    fn pin_snapshot(&mut self) {}
    /// Whether the version that was read under the lock of `key` is newer than the snapshot.
    fn is_newer_than_snapshot(&self, key: &Key) -> bool {
        let _ = key;
        false
    }
    /// Whether a lock on `key` would be answered from a nearby replica instead of being taken ([`KvTxn::guess`]).
    fn would_guess(&self, key: &Key) -> bool {
        let _ = key;
        false
    }
    /// How strongly the transaction has locked `key`.
    fn lock_strength(&self, key: &Key) -> Option<LockStrength> {
        let _ = key;
        None
    }
    /// How strongly it had locked `key` when the current statement began.
    fn lock_strength_before_statement(&self, key: &Key) -> Option<LockStrength>;
    /// The lock that the transaction holds on `key` protects more than that row: the commit fails if it was lost, also if the row is written (R1).
    fn require_unbroken(&mut self, key: &Key) {
        let _ = key;
    }
    /// While `on`, [`KvTxn::require_unbroken`] applies to every lock that is asked for. Off at the beginning of every statement.
    fn require_unbroken_locks(&mut self, on: bool) {
        let _ = on;
    }
    /// For [`SessionLocks::protect`]: the commit must lie within this generation of the node's lease on session locks.
    fn require_session_locks(&mut self, generation: u64) {
        let _ = generation;
    }
    /// Releases the locks on `keys`. No buffered write may depend on them.
    async fn unlock(&mut self, keys: &[Key]) {
        let _ = keys;
    }
    /// The transaction's locks in `span`, ascending by key. Locks that have spilled are left out.
    fn locks_within(&self, span: &Span) -> Vec<(Key, LockStrength)>;
    /// Weakens the lock on each key to the given strength, or releases it. No buffered write may depend on more.
    async fn weaken_locks(&mut self, locks: &[(Key, Option<LockStrength>)]);
    /// Whether the transaction has locked a row `FOR UPDATE` in a range whose timestamps are closed ahead. Its later snapshots may then lack the
    /// commits of that lock's previous holders (R2), so only [`KvTxn::insist`] proves that the row has no children.
    fn has_lock_closed_ahead(&self) -> bool;
    /// The keys that a locking `scan` would probably lock first. Takes no lock, and the transaction does not depend on the answer.
    async fn preview_keys(&mut self, scan: &Scan) -> Result<Vec<Key>, KvError>;
    /// Releases the locks that were taken since `savepoint`, and weakens those that were made stronger. The writes since then must not be committed.
    async fn unlock_since(&mut self, savepoint: Savepoint) {
        let _ = savepoint;
    }
    /// The keys in `span` that other transactions have locked `FOR UPDATE`; `None` if the span has too many locks to list. From then on the commit,
    /// and later snapshots of READ COMMITTED, lie above the commits of all previous holders of locks there. Only from [`LOCK_CHECKS`] on.
    async fn locked_by_others(&mut self, span: Span) -> Result<Option<Vec<Key>>, KvError> {
        let _ = span;
        Ok(None)
    }
    /// Those of `rows` that another transaction has locked in order to write them, or has written `since`. It takes no lock and does not wait.
    /// Below cluster version 11 it returns all of them.
    async fn changing_rows(&mut self, rows: &[Key], since: super::ChangedSince) -> Result<Vec<Key>, KvError>;
    /// Marks the present state of the write buffer.
    fn savepoint(&mut self) -> Savepoint;
    /// Restores the write buffer to the mark exactly. The mark stays usable. Reads made since then still count.
    fn rollback_to(&mut self, savepoint: Savepoint) -> Result<(), KvError>;
    /// The caller will not roll back to this savepoint, so what is kept for its sake may be merged. Other savepoints stay.
    fn release(&mut self, savepoint: Savepoint);
    /// Commits, waits out the reply rule (T3), and answers with the commit timestamp (the read timestamp if nothing was written).
    async fn commit(&mut self) -> Result<Timestamp, KvError>;
    /// Gives up: locks are released, intents removed behind the caller's back.
    async fn rollback(&mut self);
    /// Waits until `now().earliest` has passed everything seen so far: before a result leaves inside an open transaction (C10).
    async fn wait_reply(&mut self);
    /// Begins again after [`KvError::Retry`] or [`KvError::Deadlock`]: a new attempt, a new `L`, an empty buffer. From the second restart on, plain reads take locks (C9).
    fn restart(&mut self);
    /// Moves the snapshot of a strict transaction to the present, if all that it has read is still so; else it stays. For one that has waited
    /// for something outside of itself (an advisory lock), and would otherwise go on from before the wait.
    async fn advance(&mut self) -> Result<(), KvError>;
    /// Moves the snapshot to the present, at any level of isolation, if all that the transaction has read is still so. Answers whether it did.
    async fn try_advance(&mut self) -> Result<bool, KvError> {
        Ok(false)
    }
    /// The last statement is over. From here on a locking read of REPEATABLE READ returns the newest version instead of failing.
    fn end_snapshot(&mut self) {}
    /// Binds the commit to the transaction's object locks; [`ObjectLocks::commit`] calls it.
    fn cover(&mut self, cover: LockCover) -> Result<(), KvError> {
        let _ = cover;
        Ok(())
    }
    /// Whether anything is buffered or was written.
    fn has_writes(&self) -> bool;
    /// A count that rises with every read, lock and write, over all attempts. While it stands still, a restart loses nothing.
    fn accesses(&self) -> u64 {
        u64::from(self.has_writes())
    }
    /// Whether it had to begin again, since it met others.
    fn has_restarted(&self) -> bool {
        false
    }
    /// How long it has waited for the locks and intents of other transactions since the last call.
    fn take_contention_time(&mut self) -> Duration {
        Duration::ZERO
    }
    /// Counters so far.
    fn stats(&self) -> TxnStats;
}
