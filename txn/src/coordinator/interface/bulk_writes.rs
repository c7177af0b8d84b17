//! Writes that leave the gateway before the commit: spills, pages, and loads as intents or as files.

use super::*;

/// The writes of a large transaction.
#[must_use]
pub struct BulkWrites<'a> {
    pub(in crate::coordinator) txn: &'a mut Txn,
}

impl<'a> BulkWrites<'a> {
    /// Moves writes and locks from memory to their leaseholders, if that is due. Every read does so first; a caller that only writes must call this now
    /// and then. An error may be that of an earlier spill.
    pub fn spill(self) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            self.txn.spill_if_due().await?;
            if self.txn.has_many_records() { Box::pin(self.txn.store_records()).await } else { Ok(()) }
        })
    }

    /// The last write of `key` that has left the buffer, as in [`Status::own_write`].
    pub fn spilled_write(self, key: &'a Key) -> BoxFuture<'a, Result<Option<Option<Bytes>>, KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            let outcome = self.txn.last_spilled_write(key).await;
            self.txn.settle(outcome)
        })
    }

    /// Those of `keys` that the transaction has written since the present statement began. Only a transaction that spills has to answer.
    pub fn written_by_statement(self, keys: Vec<Key>) -> BoxFuture<'a, Result<Vec<Key>, KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            let outcome = self.txn.find_written_by_statement(keys).await;
            self.txn.settle(outcome)
        })
    }

    /// Writes or deletes many index entries of rows that the transaction holds. The keys ascend.
    pub fn write_sorted(self, entries: Vec<(Key, Option<Bytes>)>) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            if self.txn.spilled().is_none() {
                return entries.into_iter().try_for_each(|(key, value)| self.txn.write(key, value, Expect::AsRead));
            }
            entries.iter().try_for_each(|(key, value)| super::check_size(key.len() + value.as_ref().map_or(0, Bytes::len)))?;
            let outcome = self.txn.spill_sorted(entries).await;
            self.txn.bulk_step(outcome)
        })
    }

    /// Sends new values or deletes for rows of the page that was read last, ascending by key. The outcome of the page before must be known.
    ///
    /// Updated rows are locked with `strength`. [`LockStrength::Update`] for them needs cluster version 11.
    pub fn write_page(self, writes: Vec<(Key, Option<Bytes>)>, strength: LockStrength) -> Result<(), KvError> {
        self.txn.check_open()?;
        self.txn.start_page_write(writes, strength)
    }

    /// Waits for the page that was sent last. `false`: none of it is written, and the caller has to read its rows again, with locks.
    pub fn is_page_written(self) -> BoxFuture<'a, Result<bool, KvError>> {
        Box::pin(self.txn.finish_page_write())
    }

    /// Bulk load: writes rows whose keys must be new as intents right away, without lock, read or buffer. Only where
    /// [`Status::load_method`] says so. A few portions are on their way at a time: an error may be that of an earlier one. After an error only
    /// `rollback` is allowed; [`KvError::KeyExists`] names the key that was there, in the store or in an earlier portion. `rows` ascend by key.
    pub fn write_intents(self, rows: Vec<(Key, Bytes)>) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            self.txn.accesses += 1;
            self.txn.check_open()?;
            let outcome = self.txn.lay_portion(rows).await;
            self.txn.bulk_step(outcome)
        })
    }

    /// Waits for the portions that are on their way.
    pub fn flush_intents(self) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            let outcome = self.txn.land_portions(0).await;
            self.txn.bulk_step(outcome)
        })
    }

    /// Begins a load with [`LoadMethod::Files`]. Until [`BulkWrites::finish_ingest`] has succeeded, the transaction cannot commit, and must not write
    /// the loaded indexes in another way.
    pub fn begin_ingest(self, target: &'a LoadTarget) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            let outcome = self.txn.begin_load(target).await;
            self.txn.settle(outcome)
        })
    }

    /// Sends the rows of one file, which ascend by key. An error may be that of an earlier call. [`KvError::KeyExists`]: two calls had that key.
    pub fn ingest(self, prefix: &'a Key, rows: Vec<(Key, Bytes)>) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            let outcome = self.txn.load_batch(prefix, rows).await;
            self.txn.settle(outcome)
        })
    }

    /// Waits until all rows are stored. They then count as writes of the present statement that have left the buffer.
    pub fn finish_ingest(self, prefix: &'a Key) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            let outcome = self.txn.finish_load(prefix).await;
            self.txn.settle(outcome)
        })
    }
}
