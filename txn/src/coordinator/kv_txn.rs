//! [`KvTxn`] for a transaction: the entry points that SQL calls. The other modules do their work.

use super::*;

#[async_trait]
impl KvTxn for Txn {
    fn attempt(&self) -> AttemptId {
        self.attempt
    }

    fn read_timestamp(&self) -> Timestamp {
        self.read_ts
    }

    fn is_strict(&self) -> bool {
        self.strict()
    }

    fn begin_statement(&mut self) {
        (self.glances, self.insists, self.unbroken_locks, self.present) = (false, false, false, None);
        self.prefetched = None;
        self.continued_under_locks |= !self.locked.is_empty();
        self.buffer.begin_statement();
        self.statement = self.statement.wrapping_add(1);
        if self.options.isolation == Isolation::ReadCommitted && self.options.as_of.is_none() {
            self.read_at(self.statement_snapshot());
            self.reads.forget_plain();
            self.forget_overlaid_rows();
        }
    }

    fn look_now(&mut self) {
        if self.options.as_of.is_none() {
            self.snapshot_reads = SnapshotReads::default();
            self.read_at(snapshot(&self.gateway.clock).max(self.seen));
            self.reads.forget_plain();
        }
    }

    async fn lock_absent(&mut self, keys: &[Key], lock: crate::api::Locking) -> Result<Vec<Got>, KvError> {
        self.lock_and_read(keys, lock).await
    }

    fn see_own_writes(&mut self) {
        self.buffer.begin_statement();
    }

    fn move_in_past(&mut self, at: Timestamp) {
        if self.options.as_of.is_some() && self.open.is_some() {
            self.open = Some(self.gateway.protection.open(at, snapshot(&self.gateway.clock)));
            (self.options.as_of, self.read_ts) = (Some(at), at);
        }
    }

    fn declare_private(&mut self, span: Span) {
        self.private_spans.insert(span.start, span.end);
    }

    fn prefetch_rows(&mut self, mapping: Option<Bytes>) {
        match mapping.filter(|_| self.bulk.is_none() && self.gateway.router.all_know(Version::LARGE_CLUSTERS)) {
            Some(mapping) => self.prefetched = Some(Box::new(prefetched_rows::PrefetchedRows::new(mapping))),
            None => self.prefetched.iter_mut().for_each(|prefetched| prefetched.mapping = None),
        }
    }

    fn holds_row(&self, key: &Key) -> bool {
        let is_locked = |read: &reads::Point| read.live && read.lock.is_some_and(|lock| lock.check > row_locks::LockCheck::None);
        match self.buffer.visible(key, true) {
            Some(own) => own.is_some(),
            None => self.reads.point(key).is_some_and(is_locked) && !self.may_get_spilled(key, true),
        }
    }

    fn is_in_other_region(&self, key: &Key) -> bool {
        self.is_far(key)
    }

    fn view(&self) -> View {
        View(self.buffer.statement, self.read_ts)
    }

    fn statement_state(&self) -> StatementState {
        StatementState { view: self.view(), glances: self.glances, insists: self.insists, unbroken_locks: self.unbroken_locks }
    }

    fn resume_statement(&mut self, state: StatementState) {
        self.look_from(state.view);
        (self.glances, self.insists, self.unbroken_locks) = (state.glances, state.insists, state.unbroken_locks);
    }

    fn placeholder(&self) -> Option<Box<dyn KvTxn>> {
        Some(Box::new(Txn::new(self.gateway.clone(), TxnOptions::default(), self.attempt, self.started, None)))
    }

    fn exchange(&mut self, other: &mut dyn KvTxn) -> bool {
        other.as_any().and_then(|other| other.downcast_mut::<Txn>()).map(|other| std::mem::swap(self, other)).is_some()
    }

    fn as_any(&mut self) -> Option<&mut dyn std::any::Any> {
        Some(self)
    }

    fn look_from(&mut self, View(written, at): View) {
        self.buffer.statement = written;
        if self.options.isolation == Isolation::ReadCommitted && self.options.as_of.is_none() {
            self.read_ts = at;
        }
    }

    fn hold_snapshot(&mut self, View(_, at): View) -> crate::api::SnapshotHold {
        let moves_on = self.options.isolation == Isolation::ReadCommitted && self.options.as_of.is_none();
        if moves_on { self.held_snapshots.hold(at) } else { Default::default() }
    }

    fn glance(&mut self, on: bool) {
        self.glances = on;
    }

    fn insist(&mut self, on: bool) {
        self.insists = on && !self.strict() && self.options.as_of.is_none();
    }

    fn scan_present(&mut self, on: bool) -> bool {
        let is_possible = self.options.isolation == Isolation::RepeatableRead && self.options.as_of.is_none() && self.checks_locks();
        self.present = (on && is_possible).then(|| self.statement_snapshot().max(self.read_ts));
        self.commit_floor = self.commit_floor.max(self.present.unwrap_or(Timestamp::ZERO));
        self.present.is_some()
    }

    fn only_reads(&mut self) {
        if self.buffer.is_empty() && self.locked.is_empty() && !self.wrote_bulk {
            self.only_reads = true;
            self.reads = ReadSet::default();
        }
    }

    async fn get(&mut self, gets: Vec<Get>) -> Result<Vec<Got>, KvError> {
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
        let outcome = self.fetch_points(gets).await;
        let outcome = self.check_overlaid_rows(outcome).await;
        // The wait for the answer may have been long, so the snapshot is checked again.
        self.check_snapshot()?;
        self.settle(outcome)
    }

    fn try_get(&mut self, get: &Get) -> Option<Result<Got, KvError>> {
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

    fn read_known(&mut self, key: &Key) -> Option<Bytes> {
        self.count_read(false);
        // `get` finds the error again, and can report it.
        self.check_open().ok()?;
        let value = self.known_here(key).filter(|_| !self.must_check_overlaid_rows())?;
        self.note_read(key, None);
        self.check_snapshot().ok()?;
        Some(value)
    }

    fn own_write(&self, key: &Key) -> Option<Option<Bytes>> {
        self.buffer.visible(key, true).cloned()
    }

    fn may_have_spilled(&self, key: &Key) -> bool {
        self.may_get_spilled(key, true) || self.new_storage.is_ingested(key)
    }

    async fn spilled_write(&mut self, key: &Key) -> Result<Option<Option<Bytes>>, KvError> {
        self.check_open()?;
        let outcome = self.last_spilled_write(key).await;
        self.settle(outcome)
    }

    async fn written_by_statement(&mut self, keys: Vec<Key>) -> Result<Vec<Key>, KvError> {
        self.check_open()?;
        let outcome = self.find_written_by_statement(keys).await;
        self.settle(outcome)
    }

    fn is_spill_due(&self) -> bool {
        self.should_spill() || self.has_many_records()
    }

    async fn spill(&mut self) -> Result<(), KvError> {
        self.check_open()?;
        self.spill_if_due().await?;
        if self.has_many_records() { Box::pin(self.store_records()).await } else { Ok(()) }
    }

    fn record_change(&mut self, row: &Key, placement: Option<u64>, header: &Bytes, body: &[u8]) -> Result<(), KvError> {
        self.append_record(row, placement, header, body)
    }

    fn has_recorded_changes(&self) -> bool {
        self.has_records()
    }

    fn label_changes(&mut self, label: Bytes) {
        self.recording.get_or_insert_default().label = Some(label);
    }

    fn rely_on(&mut self, known: &Arc<[Known]>, whole: Option<&Known>, at: Timestamp) {
        // Without writes a transaction is as of its snapshot, where the caller knows it.
        if !self.options.read_only && !self.only_reads && self.options.as_of.is_none() {
            self.reads.rely_on(known, whole, at);
        }
    }

    fn presume(&mut self, known: &Known) -> bool {
        self.state == State::Open && self.presume_now(known)
    }

    async fn confirm(&mut self) -> Result<bool, KvError> {
        Ok(self.confirm_now().await? && !self.presumed_wrongly)
    }

    fn guess(&mut self) {
        // A transaction that had to begin again has met others, so it does not guess again.
        self.guesses = self.restarts == 0 && self.records_reads() && self.gateway.router.all_know(Version::NEGOTIATED);
    }

    fn guess_locked_rows(&mut self) {
        let is_possible = self.options.isolation == Isolation::ReadCommitted && !self.options.read_only;
        self.guesses |= is_possible && self.restarts == 0 && self.gateway.router.all_know(Version::NEGOTIATED);
    }

    fn has_guessed(&self) -> bool {
        self.guessed > 0
    }

    fn probe_leaseholder(&mut self, on: bool) {
        if !matches!(self.probe, Probe::Found(_)) {
            self.probe = if on && self.options.as_of.is_none() { Probe::On } else { Probe::Off };
        }
    }

    fn better_gateway(&self) -> Option<NodeId> {
        if let Probe::Found(node) = self.probe { Some(node) } else { None }
    }

    fn run_for(&mut self, origin: NodeId) {
        self.origin = Some(origin);
        self.announce_origin();
    }

    fn also_waited(&mut self, trips: Trips) {
        self.waited(trips);
    }

    async fn scan(&mut self, scan: Scan) -> Result<Page, KvError> {
        self.scan_page(scan, LockedRows::Present).await
    }

    async fn scan_snapshot_rows(&mut self, scan: Scan) -> Result<Page, KvError> {
        self.scan_page(scan, LockedRows::OfSnapshot).await
    }

    async fn scan_many(&mut self, scans: Vec<Scan>) -> Result<Vec<Page>, KvError> {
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
    }

    fn scan_parts(&self, span: &Span) -> Vec<Span> {
        self.parts_of(span)
    }

    fn scan_tasks(&self) -> usize {
        self.gateway.config.scan_tasks
    }

    fn scan_pieces(&self, span: &Span, pieces: usize) -> Vec<Span> {
        self.pieces_of(span, pieces)
    }

    fn is_elsewhere(&self, span: &Span) -> bool {
        self.is_led_elsewhere(span)
    }

    async fn scan_ranges(&mut self, span: Span, most: usize) -> Result<Vec<Span>, KvError> {
        self.check_open()?;
        let outcome = self.ranges_of(span, most).await;
        self.settle(outcome)
    }

    async fn leaseholders(&mut self, spans: Vec<Span>) -> Result<Vec<(Span, Option<NodeId>)>, KvError> {
        self.check_open()?;
        let outcome = self.find_leaseholders(spans).await;
        self.settle(outcome)
    }

    fn leaf_state(&mut self, spans: &[Span]) -> Option<Bytes> {
        self.state_for_leaf(spans)
    }

    async fn wait_for_leaves(&mut self, nodes: &[NodeId], work: futures::future::BoxFuture<'_, ()>) -> Result<(), KvError> {
        self.await_leaves(nodes, work).await
    }

    fn leaf_reads(&self) -> Result<Bytes, KvError> {
        self.encode_leaf_reads()
    }

    fn add_leaf_reads(&mut self, reads: &[u8]) -> Result<(), KvError> {
        self.merge_leaf_reads(reads)
    }

    fn write(&mut self, key: Key, value: Option<Bytes>, expect: Expect) -> Result<(), KvError> {
        self.buffer_write(key, value, expect)
    }

    fn can_lay(&self, within: &Span) -> bool {
        let writable = !self.options.read_only && !self.only_reads && self.options.as_of.is_none();
        // A new row in place of a deleted one needs its marker (R6).
        let has_deletes = self.spilled().is_some_and(|spilled| spilled.within(within).any(|extent| extent.has_deletes));
        self.state == State::Open && writable && !has_deletes && !self.buffer.keeps_back(within)
    }

    async fn lay(&mut self, within: &Span, rows: Vec<(Key, Bytes)>, keep: bool) -> Result<(), KvError> {
        self.accesses += 1;
        self.check_open()?;
        let outcome = self.lay_portion(within, rows, keep).await;
        self.bulk_step(outcome)
    }

    async fn settle_laid(&mut self) -> Result<(), KvError> {
        let outcome = self.land_portions(0).await;
        self.bulk_step(outcome)
    }

    fn can_write_pages(&self, span: &Span) -> bool {
        self.may_write_pages(span)
    }

    async fn read_page(&mut self, scan: Scan) -> Result<Page, KvError> {
        self.count_read(false);
        self.check_open()?;
        self.note_scans(std::slice::from_ref(&scan));
        let outcome = self.read_unlocked_page(scan).await;
        self.check_snapshot()?;
        self.settle(outcome)
    }

    fn write_page(&mut self, writes: Vec<(Key, Option<Bytes>)>, strength: LockStrength) -> Result<(), KvError> {
        self.check_open()?;
        self.start_page_write(writes, strength)
    }

    async fn is_page_written(&mut self) -> Result<bool, KvError> {
        self.finish_page_write().await
    }

    async fn write_sorted(&mut self, entries: Vec<(Key, Option<Bytes>)>) -> Result<(), KvError> {
        self.check_open()?;
        if self.spilled().is_none() {
            return entries.into_iter().try_for_each(|(key, value)| self.buffer_write(key, value, Expect::AsRead));
        }
        entries.iter().try_for_each(|(key, value)| super::check_size(key.len() + value.as_ref().map_or(0, Bytes::len)))?;
        let outcome = self.spill_sorted(entries).await;
        self.bulk_step(outcome)
    }

    fn declare_new_storage(&mut self, prefix: Key) {
        self.new_storage.unread.insert(prefix, self.buffer.position());
    }

    fn can_ingest(&self, prefix: &Key) -> bool {
        self.may_ingest(prefix)
    }

    async fn begin_ingest(&mut self, prefix: &Key) -> Result<(), KvError> {
        let outcome = self.begin_load(prefix).await;
        self.settle(outcome)
    }

    async fn ingest(&mut self, prefix: &Key, rows: Vec<(Key, Bytes)>) -> Result<(), KvError> {
        self.check_open()?;
        let outcome = self.load_batch(prefix, rows).await;
        self.settle(outcome)
    }

    async fn finish_ingest(&mut self, prefix: &Key) -> Result<(), KvError> {
        self.check_open()?;
        let outcome = self.finish_load(prefix).await;
        self.settle(outcome)
    }

    fn mark_moved(&mut self, key: &Key) -> Result<(), KvError> {
        self.buffer_write(changed_rows::move_marker(key), None, Expect::AsRead)
    }

    async fn check_not_moved(&mut self, keys: &[Key]) -> Result<(), KvError> {
        self.check_open()?;
        let outcome = self.check_locked_not_moved(keys).await;
        self.settle(outcome)
    }

    fn mark_if_replaced(&mut self, key: &Key) -> Result<(), KvError> {
        // Where a delete may have been spilled, the marker is written without asking: it is true of every new row.
        let may_be_deleted = || self.spilled().and_then(|spilled| spilled.around(key)).is_some_and(|extent| extent.has_deletes);
        match self.buffer.visible(key, true).map_or_else(may_be_deleted, Option::is_none) {
            true => self.buffer_write(changed_rows::replacement_marker(key), None, Expect::AsRead),
            false => Ok(()),
        }
    }

    async fn row_fate(&mut self, key: &Key, View(_, since): View) -> Result<crate::api::RowFate, KvError> {
        self.check_open()?;
        let outcome = self.fate_since(key, since).await;
        self.settle(outcome)
    }

    fn newest_seen(&self) -> Timestamp {
        self.seen
    }

    fn pin_snapshot(&mut self) {
        self.pinned = self.options.isolation != Isolation::ReadCommitted;
    }

    fn is_newer_than_snapshot(&self, key: &Key) -> bool {
        self.changed_at(key).is_some()
    }

    fn would_guess(&self, key: &Key) -> bool {
        self.guesses && self.is_far(key)
    }

    fn lock_strength(&self, key: &Key) -> Option<LockStrength> {
        self.lock_on(key).map(|lock| lock.strength)
    }

    fn lock_strength_before_statement(&self, key: &Key) -> Option<LockStrength> {
        self.lock_on(key)?.strength_before(self.statement)
    }

    fn require_unbroken(&mut self, key: &Key) {
        self.reads.require_unbroken(key);
    }

    fn require_unbroken_locks(&mut self, on: bool) {
        self.unbroken_locks = on;
    }

    fn require_session_locks(&mut self, generation: u64) {
        self.session_locks = Some(generation);
    }

    async fn unlock(&mut self, keys: &[Key]) {
        self.unlock_keys(keys).await;
    }

    fn locks_within(&self, span: &Span) -> Vec<(Key, LockStrength)> {
        if span.is_empty() { Vec::new() } else { self.reads.locks_within(span) }
    }

    async fn weaken_locks(&mut self, locks: &[(Key, Option<LockStrength>)]) {
        self.weaken_row_locks(locks).await;
    }

    fn has_lock_closed_ahead(&self) -> bool {
        self.has_lock_closed_ahead
    }

    async fn preview_keys(&mut self, scan: &Scan) -> Result<Vec<Key>, KvError> {
        self.check_open()?;
        let outcome = self.preview_locking_scan(scan).await;
        self.settle(outcome)
    }

    async fn unlock_since(&mut self, savepoint: Savepoint) {
        self.undo_locks(savepoint).await;
    }

    async fn locked_by_others(&mut self, span: Span) -> Result<Option<Vec<Key>>, KvError> {
        self.accesses += 1;
        self.check_open()?;
        let outcome = self.list_locks(span).await;
        self.settle(outcome)
    }

    async fn changing_rows(&mut self, rows: &[Key], since: crate::api::ChangedSince) -> Result<Vec<Key>, KvError> {
        self.accesses += 1;
        self.check_open()?;
        let outcome = self.find_changing_rows(rows, since).await;
        self.settle(outcome)
    }

    fn savepoint(&mut self) -> Savepoint {
        let savepoint = self.buffer.savepoint();
        self.recording.iter_mut().for_each(|recording| recording.records.savepoint(savepoint.0));
        savepoint
    }

    fn release(&mut self, savepoint: Savepoint) {
        self.buffer.release(savepoint);
        self.recording.iter_mut().for_each(|recording| recording.records.release(savepoint.0));
        if !self.buffer.has_savepoints() {
            self.lock_log.clear();
        }
    }

    fn rollback_to(&mut self, savepoint: Savepoint) -> Result<(), KvError> {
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

    async fn commit(&mut self) -> Result<Timestamp, KvError> {
        self.check_open()?;
        let _stay = self.stay_if_large().await;
        if self.has_records() {
            Box::pin(self.store_records_ahead()).await?;
        }
        let announcement = if self.writes_watched() { Some(Box::pin(self.announce()).await?) } else { None };
        self.state = State::Doomed;
        let (mut id, writes) = (self.id.take(), self.has_writes());
        if let Some(id) = id.as_mut().filter(|_| writes) {
            id.outcome = transaction_ids::Outcome::Unknown;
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
        if matches!(outcome, Err(KvError::Ambiguous(_))) {
            self.gateway.unknown_commits.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(mut id) = id.filter(|_| writes) {
            id.outcome = transaction_ids::Outcome::of(&outcome);
        }
        let position = self.finish_recording(&outcome);
        let release = self.let_go();
        // T3, C10: an error depends on what was seen, too.
        let seen = if controls::off(Control::SeenVersions) { Timestamp::ZERO } else { self.seen };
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
    }

    fn cover(&mut self, cover: LockCover) -> Result<(), KvError> {
        self.take_cover(cover)
    }

    async fn try_advance(&mut self) -> Result<bool, KvError> {
        self.check_open()?;
        Box::pin(self.advance_snapshot()).await
    }

    fn end_snapshot(&mut self) {
        if self.options.isolation == Isolation::RepeatableRead {
            (self.options.isolation, self.snapshot_ended) = (Isolation::ReadCommitted, true);
        }
    }

    async fn rollback(&mut self) {
        let _stay = self.stay_if_large().await;
        if self.state != State::Done {
            self.state = State::Done;
            self.let_go().wait().await;
        }
        self.id = None;
    }

    async fn take_id(&mut self, counter: &Key, rule: &CountRule) -> Result<Option<u64>, KvError> {
        self.take_transaction_id(counter, rule).await
    }

    async fn open_ids(&mut self, counter: &Key, rule: &CountRule) -> Result<OpenIds, KvError> {
        self.open_transaction_ids(counter, rule).await
    }

    async fn wait_reply(&mut self) {
        self.gateway.wait_past(self.seen).await;
    }

    fn restart(&mut self) {
        self.earlier_contention = self.take_contention_time();
        self.let_go();
        let now = snapshot(&self.gateway.clock);
        // C1: a new attempt, a new L. What the earlier attempts saw still counts for the answer (C10).
        self.attempt = next_attempt(&self.gateway, self.started);
        self.read_ts = self.options.as_of.unwrap_or(now);
        self.open = Some(self.gateway.protection.open(self.read_ts, now));
        self.restarts += 1;
        if self.forced_lock().is_some() {
            self.attempt.0 |= u128::from(attempt::LOCKS_READS);
        }
        self.announce_origin();
        if std::mem::take(&mut self.snapshot_ended) {
            self.options.isolation = Isolation::RepeatableRead;
        }
        (self.presumed, self.presumed_wrongly) = (None, false);
        (self.guesses, self.guessed) = (false, 0);
        (self.prefetched, self.private_spans, self.contended, self.absent_at, self.packed) = Default::default();
        (self.buffer, self.buffer_charge) = (WriteBuffer::default(), Charge::default());
        (self.wrote_bulk, self.pinned, self.present, self.unspilled) = (false, false, None, spill::Unspilled::default());
        (self.continued_under_locks, self.read_under_locks) = (false, false);
        self.has_lock_closed_ahead = false;
        (self.snapshot_reads, self.lease_epoch, self.id) = (SnapshotReads::default(), None, None);
        (self.reads, self.long_reads) = (ReadSet::default(), false);
        (self.hint, self.commit_floor) = (Timestamp::ZERO, Timestamp::ZERO);
        self.state = State::Open;
    }

    async fn advance(&mut self) -> Result<(), KvError> {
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
    }

    fn has_writes(&self) -> bool {
        !self.buffer.is_empty() || self.wrote_bulk
    }

    fn accesses(&self) -> u64 {
        self.accesses
    }

    fn has_restarted(&self) -> bool {
        self.restarts > 0
    }

    fn take_contention_time(&mut self) -> std::time::Duration {
        std::mem::take(&mut self.earlier_contention).saturating_add(self.gateway.router.registry.lock_waits.take(self.attempt))
    }

    fn stats(&self) -> TxnStats {
        self.stats
    }
}
