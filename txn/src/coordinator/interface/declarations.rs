//! Facts that the caller guarantees, and by which the transaction saves work.

use super::*;

/// Tells a transaction what it cannot know by itself.
#[must_use]
pub struct Declarations<'a> {
    pub(in crate::coordinator) txn: &'a mut Txn,
}

impl Declarations<'_> {
    /// The transaction will not write or lock, and is held to it: from here on it records no reads, like one that began read-only.
    pub fn read_only(self) {
        if self.txn.buffer.is_empty() && self.txn.locked.is_empty() && !self.txn.wrote_bulk {
            self.txn.only_reads = true;
            self.txn.reads = ReadSet::default();
        }
    }

    /// The client of this new transaction is at `origin`. Leases follow that node.
    pub fn origin(self, origin: NodeId) {
        self.txn.origin = Some(origin);
        self.txn.announce_origin();
    }

    /// Only this transaction knows `span`, and nothing is stored there. Reads and locks there need no request.
    pub fn private_span(self, span: Span) {
        self.txn.private_spans.insert(span.start, span.end);
    }

    /// Declares the prefix of a table or an index as new storage. Nothing was ever stored there, other transactions learn of it only by this one's
    /// commit, and after a rollback it is never used again.
    pub fn new_storage(self, prefix: Key) {
        self.txn.new_storage.unread.insert(prefix, self.txn.buffer.position());
    }

    /// The caller knows that these keys had these values at `at`, without having read them in this transaction, and acts on it. If the transaction writes, they must
    /// still have them where it commits, at every level of isolation. For as long as `whole` has its value all of them have theirs: one look spares many. To be said
    /// again after a restart.
    pub fn known_values(self, known: &Arc<[Known]>, whole: Option<&Known>, at: Timestamp) {
        // Without writes a transaction is as of its snapshot, where the caller knows it.
        if !self.txn.options.read_only && !self.txn.only_reads && self.txn.options.as_of.is_none() {
            self.txn.reads.rely_on(known, whole, at);
        }
    }

    /// What a commit under these locks must meet. Fails if they were taken in an earlier epoch.
    pub fn object_locks(self, cover: LockCover) -> Result<(), KvError> {
        self.txn.cover(cover)
    }

    /// The transaction is one statement that writes, and its client gets no result before the commit. [`ReadOptions::optimistic`] requires that.
    pub fn single_statement(self) {
        let txn = self.txn;
        let is_validated = txn.records_reads() || txn.options.isolation == Isolation::ReadCommitted && !txn.options.read_only;
        // A transaction that has restarted has met others, so it asks the leaseholders.
        txn.is_single_statement = is_validated && txn.restarts == 0 && txn.gateway.router.all_know(Version::NEGOTIATED);
    }
}
