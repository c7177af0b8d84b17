//! Reads with options.

use super::*;

/// Reads of a transaction with one set of [`ReadOptions`].
#[must_use]
pub struct Reader<'a> {
    txn: &'a mut Txn,
}

/// A transaction or a [`Reader`], for code that reads with the options of its caller.
pub trait KvRead: Send {
    /// Reads, or locks and reads, many keys at once. Answers in request order. Keys need not be sorted or distinct.
    fn get(&mut self, gets: Vec<Get>) -> BoxFuture<'_, Result<Vec<Got>, KvError>>;
    /// Reads one page. Pages of one scan see one snapshot.
    fn scan(&mut self, scan: Scan) -> BoxFuture<'_, Result<Page, KvError>>;
}

impl KvRead for Txn {
    fn get(&mut self, gets: Vec<Get>) -> BoxFuture<'_, Result<Vec<Got>, KvError>> {
        Txn::get(self, gets)
    }

    fn scan(&mut self, scan: Scan) -> BoxFuture<'_, Result<Page, KvError>> {
        Txn::scan(self, scan)
    }
}

impl KvRead for Reader<'_> {
    fn get(&mut self, gets: Vec<Get>) -> BoxFuture<'_, Result<Vec<Got>, KvError>> {
        self.txn.get(gets)
    }

    fn scan(&mut self, scan: Scan) -> BoxFuture<'_, Result<Page, KvError>> {
        self.txn.scan(scan)
    }
}

impl Drop for Reader<'_> {
    fn drop(&mut self) {
        self.txn.read = ReadOptions::DEFAULT;
    }
}

impl<'a> Reader<'a> {
    pub(super) fn new(txn: &'a mut Txn, options: ReadOptions) -> Self {
        txn.read = options;
        Reader { txn }
    }
}

impl Reader<'_> {
    /// [`Txn::get`] of keys of which at most `rows` exist, because of a unique constraint. Once it has found so many, it may answer that the
    /// others are absent, without waiting for their ranges and without a lock that the caller can rely on.
    pub fn get_at_most(&mut self, gets: Vec<Get>, rows: usize) -> BoxFuture<'_, Result<Vec<Got>, KvError>> {
        Box::pin(self.txn.get_points(gets, rows))
    }

    /// What [`Txn::get`] would answer for one key, if this node leads the key and nothing has to wait. `None`: call that, which may find the lock taken
    /// already.
    pub fn try_get(&mut self, get: &Get) -> Option<Result<Got, KvError>> {
        if self.txn.state != State::Open || self.txn.bulk.is_some() || self.txn.probe == Probe::On || self.txn.should_spill() {
            return None;
        }
        let outcome = self.txn.fetch_without_waiting(get)?;
        if get.lock.is_none() {
            self.txn.note_overlaid_row(&get.key);
        }
        if outcome.is_ok() && self.txn.must_check_overlaid_rows() {
            return None;
        }
        self.txn.count_read(get.lock.is_some());
        self.txn.note_read(&get.key, None);
        Some(self.txn.check_snapshot().and_then(|()| self.txn.settle(outcome)))
    }

    /// What [`Txn::get`] would answer to a plain read of all of `key`, if there is a value and this node knows it without waiting for anything. `None`: ask.
    pub fn get_cached(&mut self, key: &Key) -> Option<Bytes> {
        self.txn.count_read(false);
        // `get` finds the error again, and can report it.
        self.txn.check_open().ok()?;
        let value = self.txn.known_here(key).filter(|_| !self.txn.must_check_overlaid_rows())?;
        self.txn.note_read(key, None);
        self.txn.check_snapshot().ok()?;
        Some(value)
    }

    /// [`Txn::scan`], but a locking scan at READ COMMITTED returns only rows that the snapshot has too, each in its newest version (R4). Fails
    /// like [`RowIdentity::check_not_moved`] if a row of the snapshot has moved.
    pub fn scan_snapshot_rows(&mut self, scan: Scan) -> BoxFuture<'_, Result<Page, KvError>> {
        Box::pin(self.txn.scan_page(scan, LockedRows::OfSnapshot))
    }

    /// Reads the first page of each of many scans, in order. An implementation may read them in parallel; a lookup join asks for hundreds at once.
    pub fn scan_many(&mut self, scans: Vec<Scan>) -> BoxFuture<'_, Result<Vec<Page>, KvError>> {
        Box::pin(async move {
            self.txn.count_read(false);
            self.txn.check_open()?;
            self.txn.check_past()?;
            if let Some(first) = scans.first().filter(|_| self.txn.probe == Probe::On) {
                Box::pin(self.txn.probe_before_read(&first.span.start)).await?;
            }
            self.txn.spill_if_due().await?;
            self.txn.note_scans(&scans);
            let outcome = self.txn.fetch_pages(scans).await;
            let outcome = self.txn.check_overlaid_rows(outcome).await;
            self.txn.check_snapshot()?;
            self.txn.settle(outcome)
        })
    }

    /// Locks keys that should be absent, and tells whether they exist. The locks protect nothing else, so the commit may take no trip for them.
    pub fn lock_absent<'a>(&'a mut self, keys: &'a [Key], lock: crate::api::Locking) -> BoxFuture<'a, Result<Vec<Got>, KvError>> {
        Box::pin(self.txn.lock_and_read(keys, lock))
    }

    /// The first page of a forward scan, without locks, for [`BulkWrites::write_page`]. The read counts only if the page is written. The transaction
    /// becomes a large one. `None`: the rows of this span need locks of their own, for example because the transaction has written there.
    pub fn read_page(&mut self, scan: Scan) -> BoxFuture<'_, Result<Option<Page>, KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            if !self.txn.can_write_pages(&scan.span) {
                return Ok(None);
            }
            self.txn.count_read(false);
            self.txn.note_scans(std::slice::from_ref(&scan));
            let outcome = self.txn.read_unlocked_page(scan).await;
            self.txn.check_snapshot()?;
            self.txn.settle(outcome).map(Some)
        })
    }

    /// What [`Kv::begin_leaf`](crate::coordinator::Kv::begin_leaf) needs to scan `spans` for the present statement. `None`: only this transaction can scan them.
    pub fn leaf_state(&mut self, spans: &[Span]) -> Option<Bytes> {
        self.txn.leaf_state(spans)
    }
}
