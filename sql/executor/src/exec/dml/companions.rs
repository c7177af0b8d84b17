//! Maintains the companions of indexes ([`crate::catalog::companion`]).
//!
//! A companion is one more [`Entry`] of its row, so it is written and removed with the others. Before a row changes, the entries that were computed
//! for its old version are replaced by those that the companion lists.
//!
//! A row has no complete companion until it is written or the index is built, and none if the build has found no entry for it. Then the writer
//! computes the entries, and reads which of them are the row's own.

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_storage::key::{INDEX_PREFIX_BYTES, bucket_of};
use meridian_storage::row::{ColumnValue, RowReader, RowWriter};
use meridian_txn::api::{Columns, Get, Got, LockStrength, LockWait, Locking};
use serde::{Deserialize, Serialize};

use super::key_owners::owner_of;
use super::pipeline::refresh;
use super::writer::{ByKey, Entry, TableWriter, UniqueKeys};
use crate::catalog::colocation::ordinary_key;
use crate::catalog::companion::companion_key;
use crate::catalog::keys::index_prefix;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::{ExecContext, table_of};
use crate::types::Datum;

/// A companion is stored as a row with this one column, because a restore reads all values of a table as rows.
const COLUMN: u32 = 1 << 20;
/// The value of an old entry that is absent or was not read. It equals no real one, so the new entry is written.
const UNKNOWN: Bytes = Bytes::from_static(&[0xff]);

/// The entries of one row in one index.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::exec) struct Companion {
    /// A writer of the row has listed them all. Otherwise they are those that the build has found so far.
    pub(crate) is_complete: bool,
    /// Their keys behind the prefix of the index, which a restore changes.
    pub(crate) suffixes: Vec<Vec<u8>>,
}

impl Companion {
    pub(crate) fn suffix_of(entry: &[u8]) -> &[u8] {
        ordinary_key(entry).get(INDEX_PREFIX_BYTES..).unwrap_or_default()
    }

    pub fn encode(&self) -> Result<Bytes> {
        let mut row = RowWriter::new();
        let bytes = postcard::to_stdvec(self).map_err(|error| SqlError::internal(format!("encoding an index companion: {error}")))?;
        row.push(COLUMN, ColumnValue::Bytes(&bytes));
        Ok(row.finish().into())
    }

    pub fn decode(stored: &[u8]) -> Result<Self> {
        let decoded = match RowReader::new(stored).find(COLUMN)? {
            Some(ColumnValue::Bytes(bytes)) => postcard::from_bytes(bytes).ok(),
            _ => None,
        };
        decoded.ok_or_else(|| SqlError::new(SqlState::DATA_CORRUPTED, "the companion of an index is damaged").hint("REINDEX the table."))
    }
}

/// Locks those of `keys` that `known` lacks, and adds their newest values to it.
pub(in crate::exec) async fn lock_values(mut keys: Vec<Bytes>, known: &mut UniqueKeys, cx: &mut ExecContext<'_>) -> Result<()> {
    keys.retain(|key| !known.contains_key(key));
    keys.sort_unstable();
    keys.dedup();
    let lock = Some(Locking { strength: LockStrength::NoKeyUpdate, wait: cx.lock_wait(LockWait::Block(None)) });
    let got = cx.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock }).collect()).await?;
    known.extend(keys.into_iter().zip(got).map(|(key, got)| (key, if let Got::Value(value) = got { value } else { None })));
    Ok(())
}

impl TableWriter {
    pub(in crate::exec) fn has_companions(&self) -> bool {
        !self.companions.is_empty()
    }

    /// The key of the companion that the row with the primary key `row` has in the layout `at`.
    pub(in crate::exec) fn companion_key(&self, row: &[u8], at: usize) -> Result<Bytes> {
        companion_key(row, self.layouts[at].id).ok_or_else(|| SqlError::internal("a row's key has no index"))
    }

    /// The keys of all companions of a row.
    fn companion_keys(&self, row: &[u8]) -> Result<Vec<Bytes>> {
        self.companions.iter().map(|at| self.companion_key(row, *at)).collect()
    }

    /// Adds its companions to the entries of a row. The first of them is the row itself.
    pub(super) fn add_companions(&self, entries: &mut Vec<Entry>) -> Result<()> {
        for &at in &self.companions {
            let suffixes = entries.iter().filter(|entry| entry.layout == at).map(|entry| Companion::suffix_of(&entry.key).to_vec());
            let value = Companion { is_complete: true, suffixes: suffixes.collect() }.encode()?;
            entries.push(Entry { layout: at, key: self.companion_key(primary_key(entries)?, at)?, value, unique: false });
        }
        Ok(())
    }

    /// Locks the companions of those of `rows` that the transaction has locked, in one round, and returns their values.
    pub(super) async fn lock_companions(&self, rows: Vec<&[Datum]>, cx: &mut ExecContext<'_>) -> Result<UniqueKeys> {
        let (mut keys, mut known) = (Vec::new(), UniqueKeys::default());
        if !self.has_companions() {
            return Ok(known);
        }
        for row in rows {
            let key = self.primary_key(row)?;
            if cx.txn.status().lock_strength(&key) >= Some(LockStrength::NoKeyUpdate) {
                keys.extend(self.companion_keys(&key)?);
            }
        }
        Box::pin(lock_values(keys, &mut known, cx)).await.map(|()| known)
    }

    /// Replaces the computed entries of locked rows by those that they have. `ahead`: companions as they were when they were locked.
    pub(super) async fn use_stored_entries(
        &self,
        mut rows: Vec<&mut Vec<Entry>>,
        ahead: &UniqueKeys,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        if Control::IndexCompanions.is_off() {
            return Ok(());
        }
        let (mut keys, mut known) = (Vec::new(), UniqueKeys::default());
        for entries in &rows {
            keys.extend(self.companion_keys(primary_key(entries)?)?);
        }
        refresh(&keys, ahead, &mut known, cx).await?;
        lock_values(keys, &mut known, cx).await?;
        let mut unverified = Vec::new();
        for (number, entries) in rows.iter_mut().enumerate() {
            for &at in &self.companions {
                unverified.extend(self.use_companion(entries, at, &known)?.into_iter().map(|entry| (number, entry)));
            }
        }
        lock_values(unverified.iter().map(|(_, entry)| entry.key.clone()).collect(), &mut known, cx).await?;
        for (number, entry) in unverified {
            let stored = known.get(&entry.key).cloned().flatten();
            let owner = stored.as_ref().filter(|_| entry.unique).map(|value| owner_of(self, &entry.key, value)).transpose()?;
            let row = primary_key(rows[number])?;
            if owner.is_none_or(|owner| owner == *row) {
                // An absent entry is removed too, so that a build which is under way does not write it (F1).
                rows[number].push(Entry { value: stored.unwrap_or(UNKNOWN), unique: false, ..entry });
            }
        }
        Ok(())
    }

    /// Whether the key of `entry`, with the value `stored`, belongs to the row that has the entries `old`, whose companion is not built yet.
    pub(super) fn is_unlisted_entry_of(&self, old: &[Entry], entry: &Entry, stored: &[u8]) -> Result<bool> {
        Ok(!old.is_empty() && self.companions.contains(&entry.layout) && owner_of(self, &entry.key, stored)? == *primary_key(old)?)
    }

    /// Replaces a row's entries in the layout `at` by those of its companion. Returns the computed ones that the row may have besides.
    fn use_companion(&self, entries: &mut Vec<Entry>, at: usize, known: &UniqueKeys) -> Result<Vec<Entry>> {
        let row = primary_key(entries)?.clone();
        let key = self.companion_key(&row, at)?;
        let mut computed: Vec<Entry> = entries.extract_if(.., |entry| entry.layout == at).filter(|entry| entry.key != key).collect();
        let stored = known.get(&key).cloned().flatten();
        let companion = stored.as_deref().map(Companion::decode).transpose()?.unwrap_or_default();
        let layout = &self.layouts[at];
        let bucket = bucket_of(&row).filter(|_| layout.has_buckets()).unwrap_or_default();
        let (prefix, by_key) = (index_prefix(table_of(&self.relation)?.storage_id, layout.id), ByKey::new(&computed));
        let listed = |suffix: &Vec<u8>| {
            let key = Bytes::from([bucket, &prefix[..], &suffix[..]].concat());
            // The entry is the row's own, so F2 need not ask.
            Entry { layout: at, value: by_key.get(&key).map_or(UNKNOWN, |entry| entry.value.clone()), key, unique: false }
        };
        let listed: Vec<Entry> = companion.suffixes.iter().map(listed).collect();
        let by_key = ByKey::new(&listed);
        computed.retain(|entry| !companion.is_complete && by_key.get(&entry.key).is_none());
        entries.extend(listed);
        entries.push(Entry { layout: at, key, value: stored.unwrap_or(UNKNOWN), unique: false });
        Ok(computed)
    }
}

fn primary_key(entries: &[Entry]) -> Result<&Bytes> {
    entries.first().filter(|row| row.layout == 0).map(|row| &row.key).ok_or_else(|| SqlError::internal("entries without their row"))
}
