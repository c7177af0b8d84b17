//! Locks on the unique keys that a statement is about to write.
//!
//! A transaction that deletes or changes a row locks the row at once, and needs the row's entries in secondary indexes only when it commits. So a statement
//! must never wait for a row while it holds an entry that may be that row's: the two would deadlock. Rows and entries are asked for in one round, the
//! rows without waiting. If a row is busy, the statement releases what it has just locked, waits for the rows alone, and asks again.
//! It does the same if a key is taken by a row that another transaction is changing ([`key_owners`]).

use bytes::Bytes;
use meridian_txn::api::{ChangedSince, Columns, Get, Got, LockStrength, LockWait, Locking, Validation};
use rustc_hash::{FxHashMap, FxHashSet};

use super::key_owners;
use super::writer::{TableWriter, UniqueKeys};
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::fk::global_parents::ParentWriter;
use crate::exec::fk::regional::is_untouched;

/// Primary keys and rows without their large values, by the key under which each was asked for.
pub(super) type StoredRows = FxHashMap<Bytes, (Bytes, Bytes)>;

/// How unique keys of one table are locked.
pub(super) struct KeyLocks<'a> {
    pub writer: &'a TableWriter,
    pub strength: LockStrength,
    /// The indexes in which the row that has a key is locked and returned too (`ON CONFLICT DO UPDATE`).
    pub arbiters: &'a [u32],
}

impl KeyLocks<'_> {
    /// Locks those of `keys` that `known` does not have yet, and adds their values to it. Answers the rows that have keys of the arbiters, by those keys.
    pub async fn take(&self, keys: Vec<Bytes>, known: &mut UniqueKeys, cx: &mut ExecContext<'_>) -> Result<StoredRows> {
        self.take_or_release(keys, &[], known, cx).await
    }

    /// [`Self::take`] for a statement that has just locked `releasable`, and gives those locks up too before it waits for a row.
    pub(crate) async fn take_or_release(
        &self,
        mut keys: Vec<Bytes>,
        releasable: &[Bytes],
        known: &mut UniqueKeys,
        cx: &mut ExecContext<'_>,
    ) -> Result<StoredRows> {
        keys.retain(|key| !known.contains_key(key));
        // In key order, so that two statements that want the same keys do not deadlock.
        keys.sort_unstable();
        keys.dedup();
        if let ([key], []) = (&keys[..], self.arbiters)
            && self.is_row(key)
        {
            let got = cx.get_one(&self.get(key, cx.lock_wait(LockWait::Block(None)))).await?;
            if cx.txn.status().has_optimistic_reads() && got != Got::Value(None) {
                Box::pin(key_owners::changing(vec![key.clone()], ChangedSince::Now, cx)).await?;
            }
            known.insert(key.clone(), if let Got::Value(value) = got { value } else { None });
            return Ok(FxHashMap::default());
        }
        if keys.is_empty() {
            return Ok(FxHashMap::default());
        }
        Ok(Box::pin(self.take_several(keys, Some(releasable), known, cx)).await?.unwrap_or_default())
    }

    /// [`Self::take`] if no key and no row is busy. Otherwise it takes nothing.
    pub(crate) async fn try_take(
        &self,
        mut keys: Vec<Bytes>,
        known: &mut UniqueKeys,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<StoredRows>> {
        keys.retain(|key| !known.contains_key(key));
        keys.sort_unstable();
        keys.dedup();
        Box::pin(self.take_several(keys, None, known, cx)).await
    }

    /// Locks `keys`, and `parents` `FOR KEY SHARE`, in one round. Unless all keys are free and no parent is busy, it keeps no lock and leaves `known`
    /// alone: as in PostgreSQL, the statement must not hold a parent while it waits for a key or for an earlier parent.
    pub async fn try_with_parents(
        &self,
        keys: &[Bytes],
        parents: Vec<Bytes>,
        known: &mut UniqueKeys,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let mut new_locks: Vec<Bytes> = keys.iter().chain(&parents).filter(|key| is_untouched(key, cx)).cloned().collect();
        let lock = Some(Locking { strength: LockStrength::KeyShare, wait: LockWait::SkipLocked });
        let mut gets: Vec<Get> = keys.iter().map(|key| self.get(key, LockWait::SkipLocked)).collect();
        gets.extend(parents.into_iter().map(|key| Get { key, columns: Columns::Existence, lock }));
        let got = cx.get(gets).await?;
        if !got.contains(&Got::Skipped) && got.iter().take(keys.len()).all(|got| *got == Got::Value(None)) {
            known.extend(keys.iter().map(|key| (key.clone(), None)));
            return Ok(());
        }
        new_locks.retain(|key| cx.txn.status().lock_strength(key).is_some());
        cx.txn.row_locks().unlock(&new_locks).await;
        Ok(())
    }

    /// Without `releasable` it does not wait for a lock, and answers `None` instead.
    async fn take_several(
        &self,
        keys: Vec<Bytes>,
        releasable: Option<&[Bytes]>,
        known: &mut UniqueKeys,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<StoredRows>> {
        let block = cx.lock_wait(LockWait::Block(None));
        let skips_rows = releasable.is_none() || keys.iter().any(|key| !self.is_row(key) && !cx.reads_optimistically(key));
        let row_wait = if skips_rows { LockWait::SkipLocked } else { block };
        let entry_wait = if releasable.is_none() { LockWait::SkipLocked } else { block };
        let mut new_locks: Vec<Bytes> =
            keys.iter().filter(|key| skips_rows && cx.txn.status().lock_strength(key).is_none()).cloned().collect();
        new_locks.extend_from_slice(releasable.unwrap_or_default());
        let lock = Locking { strength: self.strength, wait: block };
        let global_parent = ParentWriter::of(&self.writer.relation, Some(lock)).filter(|_| !self.arbiters.is_empty());
        if let Some(parent) = global_parent {
            // Before any entry is locked: the writer of a child may need it.
            let seen =
                cx.validating(Validation::Never).get(keys.iter().map(|key| Get { lock: None, ..self.get(key, block) }).collect()).await?;
            let by_key = keys.iter().zip(&seen).filter(|(key, got)| self.is_row(key) && self.is_arbiter(0) && **got != Got::Value(None));
            let by_entry = self.owners(&keys, &seen)?.into_iter().map(|(_, row)| row);
            parent.exclude_children(&by_key.map(|(key, _)| key.clone()).chain(by_entry).collect::<Vec<_>>(), cx).await?;
        }
        let mut awaited = FxHashSet::default();
        loop {
            let got = cx.get(keys.iter().map(|key| self.get(key, if self.is_row(key) { row_wait } else { entry_wait })).collect()).await?;
            let owners = self.owners(&keys, &got)?;
            new_locks.extend(owners.iter().map(|(_, row)| row).filter(|row| cx.txn.status().lock_strength(row).is_none()).cloned());
            let owner_rows = cx.get(owners.iter().map(|(_, row)| self.get(row, row_wait)).collect()).await?;
            let is_busy = got.iter().chain(&owner_rows).any(|got| *got == Got::Skipped);
            let changing = if is_busy { Vec::new() } else { self.changing_owners(&keys, &got, &awaited, cx).await? };
            if !is_busy && changing.is_empty() {
                let found =
                    keys.iter().zip(&got).filter(|(key, _)| self.is_row(key) && self.is_arbiter(0)).map(|(key, got)| (key, key, got));
                let rows = present(found.chain(owners.iter().zip(&owner_rows).map(|((entry, row), got)| (entry, row, got))));
                known.extend(keys.into_iter().zip(got).map(|(key, got)| (key, if let Got::Value(value) = got { value } else { None })));
                return Ok(Some(rows));
            }
            new_locks.sort_unstable();
            new_locks.dedup();
            let held: Vec<Bytes> = new_locks.iter().filter(|key| cx.txn.status().lock_strength(key).is_some()).cloned().collect();
            cx.txn.row_locks().unlock(&held).await;
            if releasable.is_none() {
                return Ok(None);
            }
            if !is_busy {
                awaited.extend(changing.iter().cloned());
                key_owners::wait_for_writers(changing, cx).await?;
                continue;
            }
            let mut rows: Vec<&Bytes> = keys.iter().filter(|key| self.is_row(key)).chain(owners.iter().map(|(_, row)| row)).collect();
            rows.sort_unstable();
            cx.get(rows.into_iter().map(|row| self.get(row, block)).collect()).await?;
        }
    }

    fn get(&self, key: &Bytes, wait: LockWait) -> Get {
        Get { key: key.clone(), columns: Columns::All, lock: Some(Locking { strength: self.strength, wait }) }
    }

    fn is_row(&self, key: &[u8]) -> bool {
        self.writer.layouts[0].has_key(key)
    }

    fn is_arbiter(&self, layout: usize) -> bool {
        self.arbiters.contains(&self.writer.layouts[layout].id)
    }

    /// The entries of secondary arbiters that are there, each with the primary key of its row.
    fn owners(&self, keys: &[Bytes], got: &[Got]) -> Result<Vec<(Bytes, Bytes)>> {
        let is_wanted = |key: &Bytes| !self.is_row(key) && self.is_in_arbiter(key);
        let entries = taken(keys, got).filter(|(key, _)| is_wanted(key));
        entries.map(|(key, value)| Ok((key.clone(), key_owners::owner_of(self.writer, key, value)?))).collect()
    }

    fn is_in_arbiter(&self, key: &[u8]) -> bool {
        self.writer.layouts.iter().any(|layout| self.arbiters.contains(&layout.id) && layout.has_key(key))
    }

    /// The rows that have one of `keys` outside the arbiters, and that other transactions are changing. The statement waits once for each row, so
    /// that a steady stream of writers cannot starve it.
    async fn changing_owners(
        &self,
        keys: &[Bytes],
        got: &[Got],
        awaited: &FxHashSet<Bytes>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<Bytes>> {
        let entries = taken(keys, got).filter(|(key, _)| !self.is_in_arbiter(key) && cx.txn.status().own_write(key).is_none());
        let mut rows = entries.map(|(key, value)| key_owners::owner_of(self.writer, key, value)).collect::<Result<Vec<_>>>()?;
        rows.retain(|row| !awaited.contains(row));
        key_owners::changing(rows, ChangedSince::Now, cx).await
    }
}

/// Those of `keys` that are there, with their values.
fn taken<'k>(keys: &'k [Bytes], got: &'k [Got]) -> impl Iterator<Item = (&'k Bytes, &'k Bytes)> {
    keys.iter().zip(got).filter_map(|(key, got)| if let Got::Value(Some(value)) = got { Some((key, value)) } else { None })
}

/// The rows that are there. `found`: the key under which each was asked for, its own, and the row.
fn present<'k>(found: impl Iterator<Item = (&'k Bytes, &'k Bytes, &'k Got)>) -> StoredRows {
    let row = |got: &Got| if let Got::Value(row) = got { row.clone() } else { None };
    found.filter_map(|(asked, key, got)| Some((asked.clone(), (key.clone(), row(got)?)))).collect()
}
