//! The methods of [`Txn`] that SQL calls. The other modules do their work.
//!
//! The futures are boxed, so that those of the callers stay small and compile quickly.

use futures::future::BoxFuture;

use super::*;

/// The state of a transaction that belongs to its present statement.
#[derive(Clone, Copy, Debug)]
pub struct StatementState {
    /// What plain reads see.
    pub(crate) view: View,
    glances: bool,
    insists: bool,
    unbroken_locks: bool,
}

impl Txn {
    /// The present attempt.
    pub fn attempt(&self) -> AttemptId {
        self.attempt
    }

    /// The snapshot that reads see.
    pub fn read_timestamp(&self) -> Timestamp {
        self.read_ts
    }

    /// Starts a statement: reads see all that was written before it. READ COMMITTED takes a fresh snapshot here.
    pub fn begin_statement(&mut self) {
        self.start_statement(|txn| txn.statement_snapshot());
    }

    pub(super) fn start_statement(&mut self, snapshot: impl FnOnce(&mut Txn) -> Timestamp) {
        (self.glances, self.insists, self.unbroken_locks, self.present) = (false, false, false, None);
        self.prefetched = None;
        self.continued_under_locks |= !self.locked.is_empty();
        self.buffer.begin_statement();
        self.statement = self.statement.wrapping_add(1);
        if self.options.isolation == Isolation::ReadCommitted && self.options.as_of.is_none() {
            let at = snapshot(self);
            self.read_at(at);
            self.reads.forget_plain();
            self.forget_overlaid_rows();
        }
    }

    /// Takes the snapshot now instead of at the start of the transaction. The caller must not have returned any read result yet.
    pub fn look_now(&mut self) {
        self.replace_snapshot(|txn| snapshot(&txn.gateway.clock).max(txn.seen));
    }

    pub(super) fn replace_snapshot(&mut self, snapshot: impl FnOnce(&mut Txn) -> Timestamp) {
        if self.options.as_of.is_none() {
            self.snapshot_reads = SnapshotReads::default();
            let at = snapshot(self);
            self.read_at(at);
            self.reads.forget_plain();
        }
    }

    /// Locks keys that should be absent, and tells whether they exist. The locks protect nothing else, so the commit may take no trip for them.
    pub fn lock_absent<'a>(&'a mut self, keys: &'a [Key], lock: crate::api::Locking) -> BoxFuture<'a, Result<Vec<Got>, KvError>> {
        Box::pin(self.lock_and_read(keys, lock))
    }

    /// Plain reads see all that was written so far. Unlike [`Txn::begin_statement`], this keeps the snapshot.
    pub fn see_own_writes(&mut self) {
        self.buffer.begin_statement();
    }

    /// Gives a transaction in the past another snapshot. No result of its earlier reads may have been shown.
    pub fn move_in_past(&mut self, at: Timestamp) {
        if self.options.as_of.is_some() && self.open.is_some() {
            self.open = Some(self.gateway.protection.open(at, snapshot(&self.gateway.clock)));
            (self.options.as_of, self.read_ts) = (Some(at), at);
        }
    }

    /// Only this transaction knows `span`, and nothing is stored there. Reads and locks there need no request.
    pub fn declare_private(&mut self, span: Span) {
        self.private_spans.insert(span.start, span.end);
    }

    /// While there is a `mapping`, plain reads are of index entries whose rows are read next. Another region sends those rows along with the entries.
    pub fn prefetch_rows(&mut self, mapping: Option<Bytes>) {
        match mapping.filter(|_| self.bulk.is_none() && self.gateway.router.all_know(Version::LARGE_CLUSTERS)) {
            Some(mapping) => self.prefetched = Some(Box::new(distance::prefetched_rows::PrefetchedRows::new(mapping))),
            None => self.prefetched.iter_mut().for_each(|prefetched| prefetched.mapping = None),
        }
    }

    /// Whether `key` has a row that stays until the commit, because the transaction has locked or written it. Sends nothing, and may miss such a row.
    pub fn holds_row(&self, key: &Key) -> bool {
        let is_locked = |read: &reads::Point| read.live && read.lock.is_some_and(|lock| lock.check > isolation::row_locks::LockCheck::None);
        match self.buffer.visible(key, true) {
            Some(own) => own.is_some(),
            None => self.reads.point(key).is_some_and(is_locked) && !self.may_get_spilled(key, true),
        }
    }

    /// What plain reads see now.
    pub fn view(&self) -> View {
        View(self.buffer.statement, self.read_ts)
    }

    /// Plain reads see what they saw then: a cursor goes on after other statements.
    pub fn look_from(&mut self, View(written, at): View) {
        self.buffer.statement = written;
        if self.options.isolation == Isolation::ReadCommitted && self.options.as_of.is_none() {
            self.read_ts = at;
        }
    }

    /// Keeps `view` readable while later statements take newer snapshots. It must be the present view, or one that is held already.
    pub fn hold_snapshot(&mut self, View(_, at): View) -> crate::api::SnapshotHold {
        let moves_on = self.options.isolation == Isolation::ReadCommitted && self.options.as_of.is_none();
        if moves_on { self.held_snapshots.hold(at) } else { Default::default() }
    }

    /// What [`Txn::begin_statement`] resets. A statement that runs nested statements saves it.
    pub fn statement_state(&self) -> StatementState {
        StatementState { view: self.view(), glances: self.glances, insists: self.insists, unbroken_locks: self.unbroken_locks }
    }

    /// Continues the statement whose state was saved.
    pub fn resume_statement(&mut self, state: StatementState) {
        self.look_from(state.view);
        (self.glances, self.insists, self.unbroken_locks) = (state.glances, state.insists, state.unbroken_locks);
    }

    /// A finished transaction. A borrower swaps it for this one, to hand this one back to its owner for a while.
    pub fn placeholder(&self) -> Box<Txn> {
        Box::new(Txn::new(self.gateway.clone(), TxnOptions::default(), self.attempt, self.started, None))
    }

    /// The transaction will not write or lock, and is held to it: from here on it records no reads, like one that began read-only.
    pub fn only_reads(&mut self) {
        if self.buffer.is_empty() && self.locked.is_empty() && !self.wrote_bulk {
            self.only_reads = true;
            self.reads = ReadSet::default();
        }
    }

    /// While `on`, the transaction does not depend on its plain reads: the caller locks what it takes of them and reads it anew, which is all that
    /// `SKIP LOCKED` asks for. Off at the beginning of every statement.
    pub fn glance(&mut self, on: bool) {
        self.glances = on;
    }

    /// While `on`, what plain reads and scans find, and what they do not find, must still be so where the transaction commits, at every level of isolation: for rules that hold whatever the
    /// level. Off at the beginning of every statement.
    pub fn insist(&mut self, on: bool) {
        self.insists = on && !self.is_strict() && self.options.as_of.is_none();
    }

    /// While `on`, the plain scans of a REPEATABLE READ transaction read the present, as those of READ COMMITTED do, and it commits above that. The snapshot
    /// stays. Returns whether they do. Off at the beginning of every statement.
    pub fn scan_present(&mut self, on: bool) -> bool {
        let is_possible = self.options.isolation == Isolation::RepeatableRead && self.options.as_of.is_none() && self.checks_locks();
        self.present = (on && is_possible).then(|| self.statement_snapshot().max(self.read_ts));
        self.commit_floor = self.commit_floor.max(self.present.unwrap_or(Timestamp::ZERO));
        self.present.is_some()
    }

    /// Reads, or locks and reads, many keys at once. Answers in request order. Keys need not be sorted or distinct.
    pub fn get(&mut self, gets: Vec<Get>) -> BoxFuture<'_, Result<Vec<Got>, KvError>> {
        self.get_at_most(gets, usize::MAX)
    }

    /// [`Txn::get`] of keys of which at most `rows` exist, because of a unique constraint. Once it has found so many, it may answer that the
    /// others are absent, without waiting for their ranges and without a lock that the caller can rely on.
    pub fn get_at_most(&mut self, gets: Vec<Get>, rows: usize) -> BoxFuture<'_, Result<Vec<Got>, KvError>> {
        Box::pin(async move {
            self.count_read(gets.iter().all(|get| get.lock.is_some()));
            self.check_open()?;
            self.check_past()?;
            if let Some(first) = gets.first().filter(|_| self.probe == Probe::On) {
                Box::pin(self.probe_before_read(&first.key)).await?;
            }
            if self.has_many_absent_locks() {
                let outcome = Box::pin(self.release_absent_locks()).await;
                self.settle(outcome)?;
            }
            self.spill_if_due().await?;
            gets.iter().for_each(|get| self.note_read(&get.key, None));
            gets.iter().filter(|get| get.lock.is_none()).for_each(|get| self.note_overlaid_row(&get.key));
            let outcome = self.fetch_points(gets, rows).await;
            let outcome = self.check_overlaid_rows(outcome).await;
            // The wait for the answer may have been long, so the snapshot is checked again.
            self.check_snapshot()?;
            self.settle(outcome)
        })
    }

    /// What [`Txn::get`] would answer for one key, if this node leads the key and nothing has to wait. `None`: call that, which may find the lock taken
    /// already.
    pub fn try_get(&mut self, get: &Get) -> Option<Result<Got, KvError>> {
        if self.state != State::Open || self.bulk.is_some() || self.probe == Probe::On || self.should_spill() {
            return None;
        }
        let outcome = self.fetch_without_waiting(get)?;
        if get.lock.is_none() {
            self.note_overlaid_row(&get.key);
        }
        if outcome.is_ok() && self.must_check_overlaid_rows() {
            return None;
        }
        self.count_read(get.lock.is_some());
        self.note_read(&get.key, None);
        Some(self.check_snapshot().and_then(|()| self.settle(outcome)))
    }

    /// What [`Txn::get`] would answer to a plain read of all of `key`, if there is a value and this node knows it without waiting for anything. `None`: ask.
    pub fn read_known(&mut self, key: &Key) -> Option<Bytes> {
        self.count_read(false);
        // `get` finds the error again, and can report it.
        self.check_open().ok()?;
        let value = self.known_here(key).filter(|_| !self.must_check_overlaid_rows())?;
        self.note_read(key, None);
        self.check_snapshot().ok()?;
        Some(value)
    }

    /// What the transaction's buffer has for `key`, whichever statement that was of: a value, or `None` for a delete. Where it has nothing and
    /// [`Txn::may_have_spilled`] says so, ask [`Txn::spilled_write`].
    pub fn own_write(&self, key: &Key) -> Option<Option<Bytes>> {
        self.buffer.visible(key, true).cloned()
    }

    /// Whether a write of `key` may have left the buffer. Keys of the catalog and of sequences never do.
    pub fn may_have_spilled(&self, key: &Key) -> bool {
        self.may_get_spilled(key, true) || self.new_storage.is_ingested(key)
    }

    /// The last write of `key` that has left the buffer, as in [`Txn::own_write`].
    pub fn spilled_write<'a>(&'a mut self, key: &'a Key) -> BoxFuture<'a, Result<Option<Option<Bytes>>, KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let outcome = self.last_spilled_write(key).await;
            self.settle(outcome)
        })
    }

    /// Those of `keys` that the transaction has written since the present statement began. Only a transaction that spills has to answer.
    pub fn written_by_statement(&mut self, keys: Vec<Key>) -> BoxFuture<'_, Result<Vec<Key>, KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let outcome = self.find_written_by_statement(keys).await;
            self.settle(outcome)
        })
    }

    /// Whether the transaction has so many writes or locks in memory that [`Txn::spill`] is due.
    pub fn is_spill_due(&self) -> bool {
        self.should_spill() || self.has_many_records()
    }

    /// Moves writes and locks from memory to their leaseholders, if that is due. Every read does so first; a caller that only writes must call this now
    /// and then. An error may be that of an earlier spill.
    pub fn spill(&mut self) -> BoxFuture<'_, Result<(), KvError>> {
        Box::pin(async move {
            self.check_open()?;
            self.spill_if_due().await?;
            if self.has_many_records() { Box::pin(self.store_records()).await } else { Ok(()) }
        })
    }

    /// The caller knows that these keys had these values at `at`, without having read them in this transaction, and acts on it. If the transaction writes, they must
    /// still have them where it commits, at every level of isolation. For as long as `whole` has its value all of them have theirs: one look spares many. To be said
    /// again after a restart.
    pub fn rely_on(&mut self, known: &Arc<[Known]>, whole: Option<&Known>, at: Timestamp) {
        // Without writes a transaction is as of its snapshot, where the caller knows it.
        if !self.options.read_only && !self.only_reads && self.options.as_of.is_none() {
            self.reads.rely_on(known, whole, at);
        }
    }

    /// The transaction is one statement that writes, and nothing of it is told to anybody before its commit. So it may work with a few rows as a replica on this node has them,
    /// however old, and without their locks, where that spares a trip to another region: its commit asks whether they still are what they were.
    pub fn guess(&mut self) {
        // A transaction that had to begin again has met others, so it does not guess again.
        self.guesses = self.restarts == 0 && self.records_reads() && self.gateway.router.all_know(Version::NEGOTIATED);
    }

    /// The same at READ COMMITTED, for locking reads alone. The statement's locks must protect nothing but their own rows.
    pub fn guess_locked_rows(&mut self) {
        let is_possible = self.options.isolation == Isolation::ReadCommitted && !self.options.read_only;
        self.guesses |= is_possible && self.restarts == 0 && self.gateway.router.all_know(Version::NEGOTIATED);
    }

    /// Later reads go to the leaseholder. A lock that the client asks for must wait for its holder, and return the newest version.
    pub fn stop_guessing(&mut self) {
        self.guesses = false;
    }

    /// Whether it has guessed. Then an error may come from rows that are not so any more; without guesses, after a restart, it is the truth.
    pub fn has_guessed(&self) -> bool {
        self.guessed > 0
    }

    /// While `on`, the next read of a table decides where the transaction should run. If this node leads those rows, it goes on. Otherwise the read is not
    /// sent: it fails with [`KvError::Retry`], and [`Txn::better_gateway`] names their leaseholder.
    pub fn probe_leaseholder(&mut self, on: bool) {
        if !matches!(self.probe, Probe::Found(_)) {
            self.probe = if on && self.options.as_of.is_none() { Probe::On } else { Probe::Off };
        }
    }

    /// See [`Txn::probe_leaseholder`].
    pub fn better_gateway(&self) -> Option<NodeId> {
        if let Probe::Found(node) = self.probe { Some(node) } else { None }
    }

    /// The client of this new transaction is at `origin`. Leases follow that node.
    pub fn run_for(&mut self, origin: NodeId) {
        self.origin = Some(origin);
        self.announce_origin();
    }

    /// Takes the next number of `counter` as the ID of this attempt, in place of an earlier one. `None`: the counter is at its end.
    pub fn take_id<'a>(&'a mut self, counter: &'a Key, rule: &'a CountRule) -> BoxFuture<'a, Result<Option<u64>, KvError>> {
        Box::pin(self.take_transaction_id(counter, rule))
    }

    /// The IDs of [`Txn::take_id`] whose transactions had not ended at the snapshot, on all gateways.
    pub fn open_ids<'a>(&'a mut self, counter: &'a Key, rule: &'a CountRule) -> BoxFuture<'a, Result<OpenIds, KvError>> {
        Box::pin(self.open_transaction_ids(counter, rule))
    }

    /// Reads one page. Pages of one scan see one snapshot.
    pub fn scan(&mut self, scan: Scan) -> BoxFuture<'_, Result<Page, KvError>> {
        Box::pin(self.scan_page(scan, LockedRows::Present))
    }

    /// [`Txn::scan`], but a locking scan at READ COMMITTED returns only rows that the snapshot has too, each in its newest version (R4). Fails
    /// like [`Txn::check_not_moved`] if a row of the snapshot has moved.
    pub fn scan_snapshot_rows(&mut self, scan: Scan) -> BoxFuture<'_, Result<Page, KvError>> {
        Box::pin(self.scan_page(scan, LockedRows::OfSnapshot))
    }

    /// Reads the first page of each of many scans, in order. An implementation may read them in parallel; a lookup join asks for hundreds at once.
    pub fn scan_many(&mut self, scans: Vec<Scan>) -> BoxFuture<'_, Result<Vec<Page>, KvError>> {
        Box::pin(async move {
            self.count_read(false);
            self.check_open()?;
            self.check_past()?;
            if let Some(first) = scans.first().filter(|_| self.probe == Probe::On) {
                Box::pin(self.probe_before_read(&first.span.start)).await?;
            }
            self.spill_if_due().await?;
            self.note_scans(&scans);
            let outcome = self.fetch_pages(scans).await;
            let outcome = self.check_overlaid_rows(outcome).await;
            self.check_snapshot()?;
            self.settle(outcome)
        })
    }

    /// How many scans with a program one [`Txn::scan_many`] reads at the same time.
    pub fn scan_tasks(&self) -> usize {
        self.gateway.config.scan_tasks
    }

    /// A span cut at the borders of its ranges, in order, into `most` parts at most: the last one has what is left.
    pub fn scan_ranges(&mut self, span: Span, most: usize) -> BoxFuture<'_, Result<Vec<Span>, KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let outcome = self.ranges_of(span, most).await;
            self.settle(outcome)
        })
    }

    /// `spans` cut at the borders of their ranges, each part with its leaseholder as far as this gateway knows it. `None`: any node may read that part.
    pub fn leaseholders(&mut self, spans: Vec<Span>) -> BoxFuture<'_, Result<Vec<(Span, Option<NodeId>)>, KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let outcome = self.find_leaseholders(spans).await;
            self.settle(outcome)
        })
    }

    /// Awaits `work`, in which leaves read at `nodes`. Fails if the transaction has to give up meanwhile, as in a deadlock.
    pub fn wait_for_leaves<'a>(&'a mut self, nodes: &'a [NodeId], work: BoxFuture<'a, ()>) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move { self.await_leaves(nodes, work).await })
    }

    /// Buffers a value.
    pub fn put(&mut self, key: Key, value: Bytes, expect: Expect) -> Result<(), KvError> {
        self.write(key, Some(value), expect)
    }

    /// Buffers a delete.
    pub fn delete(&mut self, key: Key) -> Result<(), KvError> {
        self.write(key, None, Expect::AsRead)
    }

    /// Sets [`super::RecordedCommit::label`].
    pub fn label_changes(&mut self, label: Bytes) {
        self.recording.get_or_insert_default().label = Some(label);
    }

    /// The fastest way to write new rows into `target` now.
    pub fn load_method(&self, target: &LoadTarget, size: LoadSize) -> LoadMethod {
        if self.state != State::Open || self.options.read_only || self.only_reads || self.options.as_of.is_some() {
            return LoadMethod::Buffer;
        }
        if size == LoadSize::Large && self.can_ingest(target) {
            return LoadMethod::Files;
        }
        // A new row in place of a deleted one needs its marker (R6).
        let has_deletes = |span: &Span| self.spilled().is_some_and(|spilled| spilled.within(span).any(|extent| extent.has_deletes));
        if target.spans().any(|span| has_deletes(&span) || self.buffer.keeps_back(&span)) {
            LoadMethod::Buffer
        } else {
            LoadMethod::Intents
        }
    }

    /// Bulk load: writes rows whose keys must be new as intents right away, without lock, read or buffer. Only where
    /// [`Txn::load_method`] says so. A few portions are on their way at a time: an error may be that of an earlier one. After an error only
    /// `rollback` is allowed; [`KvError::KeyExists`] names the key that was there, in the store or in an earlier portion. `rows` ascend by key.
    pub fn lay(&mut self, rows: Vec<(Key, Bytes)>) -> BoxFuture<'_, Result<(), KvError>> {
        Box::pin(async move {
            self.accesses += 1;
            self.check_open()?;
            let outcome = self.lay_portion(rows).await;
            self.bulk_step(outcome)
        })
    }

    /// Waits for the portions that are on their way.
    pub fn settle_laid(&mut self) -> BoxFuture<'_, Result<(), KvError>> {
        Box::pin(async move {
            let outcome = self.land_portions(0).await;
            self.bulk_step(outcome)
        })
    }

    /// The first page of a forward scan, without locks, for [`Txn::write_page`]. The read counts only if the page is written. The transaction
    /// becomes a large one. `None`: the rows of this span need locks of their own, for example because the transaction has written there.
    pub fn read_page(&mut self, scan: Scan) -> BoxFuture<'_, Result<Option<Page>, KvError>> {
        Box::pin(async move {
            self.check_open()?;
            if !self.can_write_pages(&scan.span) {
                return Ok(None);
            }
            self.count_read(false);
            self.note_scans(std::slice::from_ref(&scan));
            let outcome = self.read_unlocked_page(scan).await;
            self.check_snapshot()?;
            self.settle(outcome).map(Some)
        })
    }

    /// Sends new values or deletes for rows of the page that was read last, ascending by key. The outcome of the page before must be known.
    ///
    /// Updated rows are locked with `strength`. [`LockStrength::Update`] for them needs cluster version 11.
    pub fn write_page(&mut self, writes: Vec<(Key, Option<Bytes>)>, strength: LockStrength) -> Result<(), KvError> {
        self.check_open()?;
        self.start_page_write(writes, strength)
    }

    /// Waits for the page that was sent last. `false`: none of it is written, and the caller has to read its rows again, with locks.
    pub fn is_page_written(&mut self) -> BoxFuture<'_, Result<bool, KvError>> {
        Box::pin(self.finish_page_write())
    }

    /// Writes or deletes many index entries of rows that the transaction holds. The keys ascend.
    pub fn write_sorted(&mut self, entries: Vec<(Key, Option<Bytes>)>) -> BoxFuture<'_, Result<(), KvError>> {
        Box::pin(async move {
            self.check_open()?;
            if self.spilled().is_none() {
                return entries.into_iter().try_for_each(|(key, value)| self.write(key, value, Expect::AsRead));
            }
            entries.iter().try_for_each(|(key, value)| super::check_size(key.len() + value.as_ref().map_or(0, Bytes::len)))?;
            let outcome = self.spill_sorted(entries).await;
            self.bulk_step(outcome)
        })
    }

    /// Declares the prefix of a table or an index as new storage. Nothing was ever stored there, other transactions learn of it only by this one's
    /// commit, and after a rollback it is never used again.
    pub fn declare_new_storage(&mut self, prefix: Key) {
        self.new_storage.unread.insert(prefix, self.buffer.position());
    }

    /// Begins a load with [`LoadMethod::Files`]. Until [`Txn::finish_ingest`] has succeeded, the transaction cannot commit, and must not write
    /// the loaded indexes in another way.
    pub fn begin_ingest<'a>(&'a mut self, target: &'a LoadTarget) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            let outcome = self.begin_load(target).await;
            self.settle(outcome)
        })
    }

    /// Sends the rows of one file, which ascend by key. An error may be that of an earlier call. [`KvError::KeyExists`]: two calls had that key.
    pub fn ingest<'a>(&'a mut self, prefix: &'a Key, rows: Vec<(Key, Bytes)>) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let outcome = self.load_batch(prefix, rows).await;
            self.settle(outcome)
        })
    }

    /// Waits until all rows are stored. They then count as writes of the present statement that have left the buffer.
    pub fn finish_ingest<'a>(&'a mut self, prefix: &'a Key) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let outcome = self.finish_load(prefix).await;
            self.settle(outcome)
        })
    }

    /// Records that the row which this transaction deletes at `key` continues under another key (R3).
    pub fn mark_moved(&mut self, key: &Key) -> Result<(), KvError> {
        self.write(isolation::changed_rows::move_marker(key), None, Expect::AsRead)
    }

    /// READ COMMITTED: fails with [`KvError::Retry`] if the row of one of these locked keys has moved to another key since the snapshot (R3). Sends
    /// nothing unless a key has changed since the snapshot.
    pub fn check_not_moved<'a>(&'a mut self, keys: &'a [Key]) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let outcome = self.check_locked_not_moved(keys).await;
            self.settle(outcome)
        })
    }

    /// Call before a new row is written at `key`. If the transaction has deleted a row there, this records that the two are different rows (R6).
    pub fn mark_if_replaced(&mut self, key: &Key) -> Result<(), KvError> {
        // Where a delete may have been spilled, the marker is written without asking: it is true of every new row.
        let may_be_deleted = || self.spilled().and_then(|spilled| spilled.around(key)).is_some_and(|extent| extent.has_deletes);
        match self.buffer.visible(key, true).map_or_else(may_be_deleted, Option::is_none) {
            true => self.write(isolation::changed_rows::replacement_marker(key), None, Expect::AsRead),
            false => Ok(()),
        }
    }

    /// READ COMMITTED: what has become of the row that `key` had in `since` (R6). The transaction must have locked the key.
    pub fn row_fate<'a>(&'a mut self, key: &'a Key, View(_, since): View) -> BoxFuture<'a, Result<crate::api::RowFate, KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let outcome = self.fate_since(key, since).await;
            self.settle(outcome)
        })
    }

    /// The timestamp of the newest version that the transaction has looked at. Locking reads can take it above the snapshot.
    pub fn newest_seen(&self) -> Timestamp {
        self.seen
    }

    /// Keeps the snapshot of a REPEATABLE READ or SERIALIZABLE transaction from moving: other transactions share it.
    pub fn pin_snapshot(&mut self) {
        self.pinned = self.options.isolation != Isolation::ReadCommitted;
    }

    /// Whether the version that was read under the lock of `key` is newer than the snapshot.
    pub fn is_newer_than_snapshot(&self, key: &Key) -> bool {
        self.changed_at(key).is_some()
    }

    /// Whether a lock on `key` would be answered from a nearby replica instead of being taken ([`Txn::guess`]).
    pub fn would_guess(&self, key: &Key) -> bool {
        self.guesses && self.is_in_other_region(key)
    }

    /// How strongly the transaction has locked `key`.
    pub fn lock_strength(&self, key: &Key) -> Option<LockStrength> {
        self.lock_on(key).map(|lock| lock.strength)
    }

    /// How strongly it had locked `key` when the current statement began.
    pub fn lock_strength_before_statement(&self, key: &Key) -> Option<LockStrength> {
        self.lock_on(key)?.strength_before(self.statement)
    }

    /// The lock that the transaction holds on `key` protects more than that row: the commit fails if it was lost, also if the row is written (R1).
    pub fn require_unbroken(&mut self, key: &Key) {
        self.reads.require_unbroken(key);
    }

    /// While `on`, [`Txn::require_unbroken`] applies to every lock that is asked for. Off at the beginning of every statement.
    pub fn require_unbroken_locks(&mut self, on: bool) {
        self.unbroken_locks = on;
    }

    /// For [`SessionLocks::protect`]: the commit must lie within this generation of the node's lease on session locks.
    pub(crate) fn require_session_locks(&mut self, generation: u64) {
        self.session_locks = Some(generation);
    }

    /// Releases the locks on `keys`. No buffered write may depend on them.
    pub fn unlock<'a>(&'a mut self, keys: &'a [Key]) -> BoxFuture<'a, ()> {
        Box::pin(self.unlock_keys(keys))
    }

    /// The transaction's locks in `span`, ascending by key. Locks that have spilled are left out.
    pub fn locks_within(&self, span: &Span) -> Vec<(Key, LockStrength)> {
        if span.is_empty() { Vec::new() } else { self.reads.locks_within(span) }
    }

    /// Weakens the lock on each key to the given strength, or releases it. No buffered write may depend on more.
    pub fn weaken_locks<'a>(&'a mut self, locks: &'a [(Key, Option<LockStrength>)]) -> BoxFuture<'a, ()> {
        Box::pin(self.weaken_row_locks(locks))
    }

    /// Below version 11: whether the transaction has locked a row `FOR UPDATE` in a range whose timestamps are closed ahead. Its later snapshots may then lack the
    /// commits of that lock's previous holders (R2), so only [`Txn::insist`] proves that the row has no children.
    pub fn has_lock_closed_ahead(&self) -> bool {
        self.has_lock_closed_ahead
    }

    /// The keys that a locking `scan` would probably lock first. Takes no lock, and the transaction does not depend on the answer.
    pub fn preview_keys<'a>(&'a mut self, scan: &'a Scan) -> BoxFuture<'a, Result<Vec<Key>, KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let outcome = self.preview_locking_scan(scan).await;
            self.settle(outcome)
        })
    }

    /// Releases the locks that were taken since `savepoint`, and weakens those that were made stronger. The writes since then must not be committed.
    pub fn unlock_since(&mut self, savepoint: Savepoint) -> BoxFuture<'_, ()> {
        Box::pin(self.undo_locks(savepoint))
    }

    /// The keys in `span` that other transactions have locked `FOR UPDATE`; `None` if the span has too many locks to list. From then on the commit,
    /// and later snapshots of READ COMMITTED, lie above the commits of all previous holders of locks there. Only from [`LOCK_CHECKS`] on.
    pub fn locked_by_others(&mut self, span: Span) -> BoxFuture<'_, Result<Option<Vec<Key>>, KvError>> {
        Box::pin(async move {
            self.accesses += 1;
            self.check_open()?;
            let outcome = self.list_locks(span).await;
            self.settle(outcome)
        })
    }

    /// Those of `rows` that another transaction has locked in order to write them, or has written `since`. It takes no lock and does not wait.
    /// Below cluster version 11 it returns all of them.
    pub fn changing_rows<'a>(&'a mut self, rows: &'a [Key], since: crate::api::ChangedSince) -> BoxFuture<'a, Result<Vec<Key>, KvError>> {
        Box::pin(async move {
            self.accesses += 1;
            self.check_open()?;
            let outcome = self.find_changing_rows(rows, since).await;
            self.settle(outcome)
        })
    }

    /// Marks the present state of the write buffer.
    pub fn savepoint(&mut self) -> Savepoint {
        let savepoint = self.buffer.savepoint();
        self.recording.iter_mut().for_each(|recording| recording.records.savepoint(savepoint.0));
        savepoint
    }

    /// Restores the write buffer to the mark exactly. The mark stays usable. Reads made since then still count.
    pub fn rollback_to(&mut self, savepoint: Savepoint) -> Result<(), KvError> {
        if let Some(failure) = self.bulk.as_ref().and_then(|bulk| bulk.failure.clone()) {
            let is_lost = |reason: String| format!("the transaction has lost writes, and needs a full ROLLBACK: {reason}");
            return Err(if let KvError::DiskFull(reason) = failure { KvError::DiskFull(is_lost(reason)) } else { failure });
        }
        self.buffer.rollback_to(savepoint)?;
        self.roll_back_spilled(savepoint);
        self.new_storage.rollback_to(savepoint.0);
        self.recording.iter_mut().for_each(|recording| recording.records.rollback_to(savepoint.0));
        self.buffer_charge.set(&self.gateway.config.memory, self.buffer.bytes());
        self.reads.insisted.rollback_to(savepoint);
        self.packed.rollback_to(savepoint);
        // What failed was a read, or the wait for a lock. Whatever it had read or locked by then still counts, so the transaction may go on without it.
        if self.state == State::Failed {
            self.state = State::Open;
            if let Some(live) = &self.live {
                live.acquit();
            }
        }
        Ok(())
    }

    /// The caller will not roll back to this savepoint, so what is kept for its sake may be merged. Other savepoints stay.
    pub fn release(&mut self, savepoint: Savepoint) {
        self.buffer.release(savepoint);
        self.recording.iter_mut().for_each(|recording| recording.records.release(savepoint.0));
        if !self.buffer.has_savepoints() {
            self.lock_log.clear();
        }
    }

    /// Commits, waits out the reply rule (T3), and answers with the commit timestamp (the read timestamp if nothing was written).
    pub fn commit(&mut self) -> BoxFuture<'_, Result<Timestamp, KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let _stay = self.stay_if_large().await;
            if self.has_recorded_changes() {
                Box::pin(self.store_records_ahead()).await?;
            }
            let announcement = if self.writes_watched() { Some(Box::pin(self.announce()).await?) } else { None };
            self.state = State::Doomed;
            let (mut id, writes) = (self.id.take(), self.has_writes());
            if let Some(id) = id.as_mut().filter(|_| writes) {
                id.outcome = sequences::transaction_ids::Outcome::Unknown;
            }
            // Most transactions only read. Their commit gets a small future of its own.
            let outcome = if self.bulk.is_none() && self.buffer.is_empty() {
                self.commit_without_writes().await
            } else {
                Box::pin(self.commit_now()).await
            };
            if outcome.is_ok() {
                self.state = State::Done;
                self.note_range_group();
            }
            self.count_retry(&outcome);
            if matches!(outcome, Err(KvError::Ambiguous(_))) {
                self.gateway.unknown_commits.fetch_add(1, Ordering::Relaxed);
            }
            if let Some(mut id) = id.filter(|_| writes) {
                id.outcome = sequences::transaction_ids::Outcome::of(&outcome);
            }
            let position = self.finish_recording(&outcome);
            let release = self.let_go();
            // T3, C10: an error depends on what was seen, too.
            let seen = if Control::SeenVersions.is_off() { Timestamp::ZERO } else { self.seen };
            let depends_on = match &outcome {
                Ok(at) if self.has_writes() => seen.max(*at).max(position),
                _ => seen,
            };
            self.gateway.wait_past(depends_on).await;
            release.wait().await;
            if let Some(announcement) = announcement {
                object_locks::end_announcement(announcement, &outcome);
            }
            outcome
        })
    }

    /// Gives up: locks are released, intents removed behind the caller's back.
    pub fn rollback(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _stay = self.stay_if_large().await;
            if self.state != State::Done {
                self.state = State::Done;
                self.let_go().wait().await;
            }
            self.id = None;
        })
    }

    /// Waits until `now().earliest` has passed everything seen so far: before a result leaves inside an open transaction (C10).
    pub fn wait_reply(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(self.gateway.wait_past(self.seen))
    }

    /// Begins again after [`KvError::Retry`] or [`KvError::Deadlock`]: a new attempt, a new `L`, an empty buffer. From the second restart on, plain reads take locks (C9).
    pub fn restart(&mut self) {
        self.earlier_contention = self.take_contention_time();
        self.let_go();
        let now = snapshot(&self.gateway.clock);
        // C1: a new attempt, a new L. What the earlier attempts saw still counts for the answer (C10).
        self.attempt = next_attempt(&self.gateway, self.started);
        self.read_ts = self.options.as_of.unwrap_or(now);
        self.newest_snapshot = self.newest_snapshot.max(now);
        self.open = Some(self.gateway.protection.open(self.read_ts, now));
        self.restarts += 1;
        if self.forced_lock().is_some() {
            self.attempt.0 |= u128::from(attempt::LOCKS_READS);
        }
        self.announce_origin();
        if std::mem::take(&mut self.snapshot_ended) {
            self.options.isolation = Isolation::RepeatableRead;
        }
        (self.guesses, self.guessed) = (false, 0);
        (self.prefetched, self.private_spans, self.contended, self.absent_at, self.packed) = Default::default();
        (self.buffer, self.buffer_charge) = (WriteBuffer::default(), Charge::default());
        (self.wrote_bulk, self.pinned, self.present, self.unspilled) = (false, false, None, large::spill::Unspilled::default());
        (self.continued_under_locks, self.read_under_locks) = (false, false);
        self.has_lock_closed_ahead = false;
        (self.snapshot_reads, self.lease_epoch, self.id) = (SnapshotReads::default(), None, None);
        (self.reads, self.long_reads) = (ReadSet::default(), false);
        (self.hint, self.commit_floor) = (Timestamp::ZERO, Timestamp::ZERO);
        self.state = State::Open;
    }

    /// Moves the snapshot of a strict transaction to the present, if all that it has read is still so; else it stays. For one that has waited
    /// for something outside of itself (an advisory lock), and would otherwise go on from before the wait.
    pub fn advance(&mut self) -> BoxFuture<'_, Result<(), KvError>> {
        Box::pin(async move {
            self.check_open()?;
            // Reads that were not recorded cannot be validated at another timestamp.
            if self.options.read_only || self.options.as_of.is_some() || self.only_reads {
                return Ok(());
            }
            // If reads are no longer valid, the transaction keeps its snapshot, and nothing is lost.
            match self.move_to(self.gateway.clock.now().latest).await {
                Err(KvError::Retry { .. }) => Ok(()),
                other => self.settle(other),
            }
        })
    }

    /// Moves the snapshot to the present, at any level of isolation, if all that the transaction has read is still so. Answers whether it did.
    pub fn try_advance(&mut self) -> BoxFuture<'_, Result<bool, KvError>> {
        Box::pin(async move {
            self.check_open()?;
            Box::pin(self.advance_snapshot()).await
        })
    }

    /// The last statement is over. From here on a locking read of REPEATABLE READ returns the newest version instead of failing.
    pub fn end_snapshot(&mut self) {
        if self.options.isolation == Isolation::RepeatableRead {
            (self.options.isolation, self.snapshot_ended) = (Isolation::ReadCommitted, true);
        }
    }

    /// Whether anything is buffered or was written.
    pub fn has_writes(&self) -> bool {
        !self.buffer.is_empty() || self.wrote_bulk
    }

    /// A count that rises with every read, lock and write, over all attempts. While it stands still, a restart loses nothing.
    pub fn accesses(&self) -> u64 {
        self.accesses
    }

    /// Whether it had to begin again, since it met others.
    pub fn has_restarted(&self) -> bool {
        self.restarts > 0
    }

    /// How long it has waited for the locks and intents of other transactions since the last call.
    pub fn take_contention_time(&mut self) -> std::time::Duration {
        std::mem::take(&mut self.earlier_contention).saturating_add(self.gateway.router.registry.lock_waits.take(self.attempt))
    }

    /// Counters so far.
    pub fn stats(&self) -> TxnStats {
        self.stats
    }
}
