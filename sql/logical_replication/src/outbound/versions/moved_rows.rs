//! What a transaction has changed in a table whose rows it has also moved to other storage, for a consumer that keeps its rows.
//!
//! The move and the writes have the same timestamp. So the rows before and after are compared in their text forms: by primary key if both
//! sides have the same one, and otherwise as a whole. Equal checksums of both sides spare the sort.

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got};
use sha2::{Digest, Sha256};

use super::super::yield_to_keepalives;
use super::ROWS_BETWEEN_YIELDS;
use super::encoder::{Encoder, Types};
use super::source::Source;
use super::window::{RowPages, sorter};
use crate::Streams;
use crate::cancel::CancelToken;
use crate::error::{Result, SqlError};
use crate::exec::backfill::sorted::{EntrySorter, SortedEntries};
use crate::pgoutput::Value;
use crate::reader;

const HASH_BYTES: usize = size_of::<u128>();
/// Where a scanned row has its key, behind two hashes.
const KEY_START: usize = 2 * HASH_BYTES;
/// Changed rows that one request reads.
const ROWS_AT_ONCE: usize = 256;

/// A table before or after its move.
pub(super) struct Side<'s> {
    pub source: &'s Arc<Source>,
    pub types: &'s Types,
    pub at: Timestamp,
}

pub(super) struct MovedRows<'s> {
    streams: &'s Streams,
    cancel: &'s CancelToken,
    /// Before and after.
    sides: [Side<'s>; 2],
    /// For each published column, its place among the old ones. A new column was NULL.
    old_places: Vec<Option<usize>>,
    /// The places of the columns that identify a row.
    identity: Vec<usize>,
    /// The places of the columns in other unique keys. A row that changes one is deleted and inserted, since another may take its key.
    unique: Vec<usize>,
}

/// The keys of a changed row before and after. An empty key: there is no such row.
type KeyPair = [Key; 2];

fn hash<'v>(values: impl Iterator<Item = &'v Value>) -> u128 {
    let mut hasher = Sha256::new();
    for value in values {
        let text = if let Value::Text(text) | Value::Binary(text) = value { Some(text) } else { None };
        hasher.update(text.map_or(u64::MAX, |text| text.len() as u64).to_be_bytes());
        text.into_iter().for_each(|text| hasher.update(text));
    }
    hasher.finalize().iter().take(HASH_BYTES).fold(0, |hash, byte| hash << 8 | u128::from(*byte))
}

impl<'s> MovedRows<'s> {
    pub fn new(streams: &'s Streams, cancel: &'s CancelToken, sides: [Side<'s>; 2]) -> Self {
        let (old, new) = (sides[0].source, sides[1].source);
        // The ids of columns differ between tables, and their names can change within one.
        let old_place = |at: usize| match old.table.holder.id == new.table.holder.id {
            true => old.columns.iter().position(|id| *id == new.columns[at]),
            false => old.relation.columns.iter().position(|column| column.name == new.relation.columns[at].name),
        };
        let old_places: Vec<Option<usize>> = (0..new.columns.len()).map(old_place).collect();
        let key_places =
            |of: &Source| -> Option<Vec<usize>> { of.table.key()?.iter().map(|key| of.columns.iter().position(|id| id == key)).collect() };
        let key = key_places(new).filter(|key| key.iter().map(|at| old_places[*at]).collect::<Option<Vec<_>>>() == key_places(old));
        let identity = key.unwrap_or_else(|| (0..old_places.len()).collect());
        let unique = (0..old_places.len()).filter(|at| new.unique_keys.iter().any(|key| key.depends_on(new.columns[*at]))).collect();
        MovedRows { streams, cancel, sides, old_places, identity, unique }
    }

    /// A row of either side in the published columns.
    async fn values(&self, side: usize, row: (&Key, &Bytes), encoder: &Encoder) -> Result<Vec<Value>> {
        let Side { source, types, at } = self.sides[side];
        let values = encoder.values(source, row, at, &source.columns, types).await?;
        let old_value = |place: &Option<usize>| place.map_or(Value::Null, |at| values[at].clone());
        Ok(if side == 0 { self.old_places.iter().map(old_value).collect() } else { values })
    }

    async fn passes_filter(&self, side: usize, row: (&Key, &Bytes), encoder: &Encoder) -> Result<bool> {
        let Side { source, types, at } = self.sides[side];
        encoder.passes_filter(source, row, (at, self.sides[1].at), types).await
    }

    /// Returns the checksum of a side. `rows` gets the hash of each row's identity, with the hashes of the row and of its unique keys, and its key.
    async fn scan(&self, side: usize, encoder: &Encoder, mut rows: Option<&mut EntrySorter>) -> Result<u128> {
        let (mut pages, mut checksum) = (RowPages::of(self.sides[side].source, self.sides[side].at), 0u128);
        let [before, after] = self.sides.each_ref().map(|side| (side.source.relation.id, side.source.filter.is_some()));
        let has_one_filter = before == after;
        while let Some(page) = pages.next(self.streams, self.cancel).await? {
            for version in page {
                let Some(row) = &version.value else { continue };
                let values = self.values(side, (&version.key, row), encoder).await?;
                // A change of a column that is not published can take a row into or out of the filter.
                let is_filtered_out = has_one_filter && !self.passes_filter(side, (&version.key, row), encoder).await?;
                let content = hash(values.iter().chain(is_filtered_out.then_some(&Value::Null)));
                checksum = checksum.wrapping_add(content);
                let Some(rows) = &mut rows else { continue };
                rows.push(|out| {
                    out.extend(hash(self.identity.iter().map(|at| &values[*at])).to_be_bytes());
                    let key_end = out.len();
                    out.extend(content.to_be_bytes());
                    let unique = if self.unique.is_empty() { 0 } else { hash(self.unique.iter().map(|at| &values[*at])) };
                    out.extend(unique.to_be_bytes());
                    out.extend_from_slice(&version.key);
                    Ok(key_end)
                })?;
            }
        }
        Ok(checksum)
    }

    async fn sorted(&self, side: usize, encoder: &Encoder) -> Result<SortedEntries> {
        let mut rows = sorter(self.streams);
        self.scan(side, encoder, Some(&mut rows)).await?;
        rows.finish()
    }

    /// The published changes: deletes, then updates, then inserts.
    pub async fn compare(&self, encoder: &Encoder) -> Result<SortedEntries> {
        let (mut changes, operations) = (sorter(self.streams), self.sides[1].source.table.operations);
        if self.scan(0, encoder, None).await? == self.scan(1, encoder, None).await? {
            return changes.finish();
        }
        let (mut old_rows, mut new_rows) = (self.sorted(0, encoder).await?, self.sorted(1, encoder).await?);
        let (mut old, mut new, mut compared) = (old_rows.next()?, new_rows.next()?, 0u64);
        while let Some(identity) = old.iter().chain(&new).map(|(identity, _)| identity.clone()).min() {
            compared += 1;
            if compared.is_multiple_of(ROWS_BETWEEN_YIELDS) {
                yield_to_keepalives(self.cancel).await?;
            }
            let take = |head: &mut Option<(Key, Bytes)>, rest: &mut SortedEntries| match head.take_if(|head| head.0 == identity) {
                Some((_, row)) => rest.next().map(|next| *head = next).map(|()| Some(row)),
                None => Ok(None),
            };
            let (before, after) = (take(&mut old, &mut old_rows)?, take(&mut new, &mut new_rows)?);
            match (before.as_deref(), after.as_deref()) {
                (Some(before), Some(after)) if before[HASH_BYTES..KEY_START] != after[HASH_BYTES..KEY_START] => {
                    push_change(&mut changes, Some(before), None)?;
                    push_change(&mut changes, None, Some(after))?;
                }
                (Some(before), Some(after)) if !operations.update || before[..HASH_BYTES] == after[..HASH_BYTES] => {}
                (Some(_), None) if !operations.delete => {}
                (None, _) if !operations.insert => {}
                (before, after) => push_change(&mut changes, before, after)?,
            }
        }
        changes.finish()
    }

    /// Sends what [`Self::compare`] has found.
    pub async fn send(&self, mut changes: SortedEntries, encoder: &mut Encoder) -> Result<()> {
        let Side { source, types, at: commit } = self.sides[1];
        loop {
            let pairs = std::iter::from_fn(|| changes.next().transpose()).take(ROWS_AT_ONCE).map(|entry| key_pair(entry?));
            let pairs = pairs.collect::<Result<Vec<KeyPair>>>()?;
            if pairs.is_empty() {
                return Ok(());
            }
            let mut rows = [self.read(0, &pairs).await?.into_iter(), self.read(1, &pairs).await?.into_iter()];
            for pair in &pairs {
                let mut values = [None, None];
                for (side, key) in pair.iter().enumerate().filter(|(_, key)| !key.is_empty()) {
                    let Some(Got::Value(Some(row))) = rows[side].next() else { return Err(SqlError::internal("a moved row is missing")) };
                    if self.passes_filter(side, (key, &row), encoder).await? {
                        values[side] = Some(self.values(side, (key, &row), encoder).await?);
                    }
                }
                let [old, new] = values;
                encoder.put_row(commit, source, old, new, types).await?;
            }
        }
    }

    async fn read(&self, side: usize, pairs: &[KeyPair]) -> Result<Vec<Got>> {
        let keys = pairs.iter().map(|pair| pair[side].clone()).filter(|key| !key.is_empty());
        let gets: Vec<Get> = keys.map(|key| Get { key, columns: Columns::All, lock: None }).collect();
        Ok(reader(&self.streams.kv, Some(self.sides[side].at)).get(gets).await?)
    }
}

/// Sorts in the change between two scanned rows. The entry has its phase and both keys, with the length of the new one.
fn push_change(changes: &mut EntrySorter, before: Option<&[u8]>, after: Option<&[u8]>) -> Result<()> {
    changes.push(|out| {
        out.push(u8::from(after.is_some()) + u8::from(before.is_none()));
        out.extend(before.iter().flat_map(|row| &row[KEY_START..]));
        // The new key also orders the inserts, so that every stream has the same order.
        let old_end = out.len();
        out.extend(after.iter().flat_map(|row| &row[KEY_START..]));
        let key_end = out.len();
        out.extend(((key_end - old_end) as u32).to_be_bytes());
        Ok(key_end)
    })
}

fn key_pair((keys, new_length): (Key, Bytes)) -> Result<KeyPair> {
    let old_end = new_length.first_chunk().and_then(|length| keys.len().checked_sub(u32::from_be_bytes(*length) as usize));
    let old_end = old_end.filter(|end| *end > 0).ok_or_else(|| SqlError::internal("a sorted change does not decode"))?;
    Ok([keys.slice(1..old_end), keys.slice(old_end..)])
}
