//! What a transaction knows about itself. Nothing here sends a request.

use super::*;

/// What a transaction has read, locked and written so far.
#[derive(Clone, Copy)]
pub struct Status<'a> {
    pub(in crate::coordinator) txn: &'a Txn,
}

impl Status<'_> {
    /// Counters so far.
    pub fn stats(self) -> TxnStats {
        self.txn.stats
    }

    /// A count that rises with every read, lock and write, over all attempts. While it stands still, a restart loses nothing.
    pub fn accesses(self) -> u64 {
        self.txn.accesses
    }

    /// Whether it had to begin again, since it met others.
    pub fn has_restarted(self) -> bool {
        self.txn.restarts > 0
    }

    /// The timestamp of the newest version that the transaction has looked at. Locking reads can take it above the snapshot.
    pub fn newest_seen(self) -> Timestamp {
        self.txn.seen
    }

    /// Whether it has used rows of a nearby replica. Then an error may come from an outdated row, and only a restart shows whether it is real.
    pub fn has_optimistic_reads(self) -> bool {
        self.txn.guessed > 0
    }

    /// Whether the transaction has records. Its commit then needs a label and a write.
    pub fn has_recorded_changes(self) -> bool {
        self.txn.recording.as_ref().is_some_and(|recording| recording.records.len() > 0)
    }

    /// What the transaction's buffer has for `key`, whichever statement that was of: a value, or `None` for a delete. Where it has nothing and
    /// [`Status::may_have_spilled`] says so, ask [`BulkWrites::spilled_write`].
    pub fn own_write(self, key: &Key) -> Option<Option<Bytes>> {
        self.txn.buffer.visible(key, true).cloned()
    }

    /// Whether a write of `key` may have left the buffer. Keys of the catalog and of sequences never do.
    pub fn may_have_spilled(self, key: &Key) -> bool {
        self.txn.may_get_spilled(key, true) || self.txn.new_storage.is_ingested(key)
    }

    /// Whether the transaction has so many writes or locks in memory that [`BulkWrites::spill`] is due.
    pub fn is_spill_due(self) -> bool {
        self.txn.should_spill() || self.txn.has_many_records()
    }

    /// The fastest way to write new rows into `target` now.
    pub fn load_method(self, target: &LoadTarget, size: LoadSize) -> LoadMethod {
        if self.txn.state != State::Open || self.txn.options.read_only || self.txn.only_reads || self.txn.options.as_of.is_some() {
            return LoadMethod::Buffer;
        }
        if size == LoadSize::Large && self.txn.can_ingest(target) {
            return LoadMethod::Files;
        }
        // A new row in place of a deleted one needs its marker (R6).
        let has_deletes = |span: &Span| self.txn.spilled().is_some_and(|spilled| spilled.within(span).any(|extent| extent.has_deletes));
        if target.spans().any(|span| has_deletes(&span) || self.txn.buffer.keeps_back(&span)) {
            LoadMethod::Buffer
        } else {
            LoadMethod::Intents
        }
    }

    /// Whether `key` has a row that stays until the commit, because the transaction has locked or written it. Sends nothing, and may miss such a row.
    pub fn holds_row(self, key: &Key) -> bool {
        let is_locked = |read: &reads::Point| read.live && read.lock.is_some_and(|lock| lock.check > isolation::row_locks::LockCheck::None);
        match self.txn.buffer.visible(key, true) {
            Some(own) => own.is_some(),
            None => self.txn.reads.point(key).is_some_and(is_locked) && !self.txn.may_get_spilled(key, true),
        }
    }

    /// How strongly the transaction has locked `key`.
    pub fn lock_strength(self, key: &Key) -> Option<LockStrength> {
        self.txn.lock_on(key).map(|lock| lock.strength)
    }

    /// How strongly it had locked `key` when the current statement began.
    pub fn lock_strength_before_statement(self, key: &Key) -> Option<LockStrength> {
        self.txn.lock_on(key)?.strength_before(self.txn.statement)
    }

    /// The transaction's locks in `span`, ascending by key. Locks that have spilled are left out.
    pub fn locks_within(self, span: &Span) -> Vec<(Key, LockStrength)> {
        if span.is_empty() { Vec::new() } else { self.txn.reads.locks_within(span) }
    }

    /// Below version 11: whether the transaction has locked a row `FOR UPDATE` in a range whose timestamps are closed ahead. Its later snapshots may then lack the
    /// commits of that lock's previous holders (R2), so only [`Validation::Always`] proves that the row has no children.
    pub fn has_lock_closed_ahead(self) -> bool {
        self.txn.has_lock_closed_ahead
    }

    /// Whether the version that was read under the lock of `key` is newer than the snapshot.
    pub fn is_newer_than_snapshot(self, key: &Key) -> bool {
        self.txn.changed_at(key).is_some()
    }

    /// What a leaf has read, for [`Routing::add_leaf_reads`].
    pub fn leaf_reads(self) -> Result<Bytes, KvError> {
        self.txn.leaf_reads()
    }
}
