//! Reads the sorted entries of a window, and turns them into the changes that a consumer gets.
//!
//! ```text
//!   key     be64 commit ‖ phase ‖ be32 place of the source ‖ stored key ‖ !kind
//!   value   be32 length of the old row ‖ old row ‖ new row
//! ```
//! The entry of an event has the marker's position behind the stored key, and its bytes as the new row.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use meridian_clock::Timestamp;
use meridian_storage::Key;

use super::super::yield_to_keepalives;
use super::ROWS_BETWEEN_YIELDS;
use super::operations::KeyEvents;
use super::source::Source;
use super::transient_rows::TransientRows;
use super::unique_keys::TakenKeys;
use crate::cancel::CancelToken;
use crate::catalog::replication::markers::POSITION_BYTES;
use crate::error::{Result, SqlError};
use crate::exec::backfill::sorted::SortedEntries;

/// The order within a transaction. An update that changes a unique key is sorted in as `MAY_SPLIT`, too.
pub(super) const DELETE: u8 = 0;
pub(super) const MAY_SPLIT: u8 = 1;
pub(super) const TRANSIENT: u8 = 2;
pub(super) const UPDATE: u8 = 3;
pub(super) const INSERT: u8 = 4;

/// The kinds of entries beside events. A kind ends the sort key inverted, so a row's events come before its change.
pub(super) const CHANGE: u8 = 0;
/// One half of an update that is not published.
pub(super) const IF_REPLACED: u8 = 1;

/// The change of one row.
#[derive(Clone)]
pub(super) struct Change {
    pub commit: Timestamp,
    pub source: Arc<Source>,
    pub key: Key,
    pub old: Option<Bytes>,
    pub new: Option<Bytes>,
}

/// The changes of a window, in order.
pub(super) struct SortedChanges {
    sources: Vec<Arc<Source>>,
    entries: SortedEntries,
    entries_read: u64,
    taken: TakenKeys,
    events: KeyEvents,
    transient: TransientRows,
    /// The delete of the transient row whose insert was returned last.
    pending_delete: Option<Change>,
}

fn undecodable() -> SqlError {
    SqlError::internal("a sorted change does not decode")
}

impl SortedChanges {
    pub fn new(sources: Vec<Arc<Source>>, entries: SortedEntries, taken: TakenKeys) -> Self {
        let (events, transient) = Default::default();
        SortedChanges { sources, entries, entries_read: 0, taken, events, transient, pending_delete: None }
    }

    pub async fn next(&mut self, cancel: &CancelToken) -> Result<Option<Change>> {
        loop {
            if let Some(delete) = self.pending_delete.take() {
                return Ok(Some(delete));
            }
            let Some((mut row, values)) = self.entries.next()? else { return Ok(None) };
            self.entries_read += 1;
            if self.entries_read.is_multiple_of(ROWS_BETWEEN_YIELDS) {
                yield_to_keepalives(cancel).await?;
            }
            let kind = row.split_off(row.len().saturating_sub(1)).first().map(|kind| !kind).ok_or_else(undecodable)?;
            let change =
                if matches!(kind, CHANGE | IF_REPLACED) { self.of_entry(row, kind, values)? } else { self.of_event(row, kind, &values)? };
            if change.is_some() {
                return Ok(change);
            }
        }
    }

    fn of_event(&mut self, mut row: Key, kind: u8, values: &[u8]) -> Result<Option<Change>> {
        row.truncate(row.len().saturating_sub(POSITION_BYTES));
        let (phase, change) = self.decode_key(row.clone()).ok_or_else(undecodable)?;
        if phase != TRANSIENT {
            self.events.note(row, kind);
            return Ok(None);
        }
        let bytes = values.get(size_of::<u32>()..).ok_or_else(undecodable)?;
        let Some(gone) = self.transient.push(&row, kind, bytes) else { return Ok(None) };
        let (sends_insert, sends_delete) = gone.published(change.source.table.operations);
        self.pending_delete = sends_delete.then(|| Change { old: Some(gone.value.clone()), ..change.clone() });
        Ok(sends_insert.then_some(Change { new: Some(gone.value), ..change }))
    }

    fn of_entry(&mut self, row: Key, kind: u8, mut values: Bytes) -> Result<Option<Change>> {
        let (phase, mut change) = self.decode_key(row.clone()).ok_or_else(undecodable)?;
        if !self.is_published(&row, kind, phase, &change) {
            return Ok(None);
        }
        let old_length = values.try_get_u32().ok().filter(|length| *length as usize <= values.len()).ok_or_else(undecodable)?;
        let old = values.split_to(old_length as usize);
        let is_split = matches!(phase, MAY_SPLIT | UPDATE)
            && self.taken.must_split(&change.source.unique_keys, change.commit.as_raw(), &old, &values)?;
        (change.old, change.new) = match (phase, is_split) {
            (MAY_SPLIT, false) => return Ok(None),
            (MAY_SPLIT | DELETE, _) => (Some(old), None),
            (UPDATE, false) => (Some(old), Some(values)),
            _ => (None, Some(values)),
        };
        Ok(Some(change))
    }

    fn is_published(&self, row: &Key, kind: u8, phase: u8, change: &Change) -> bool {
        let operations = change.source.table.operations;
        match phase {
            _ if kind == IF_REPLACED && !self.events.is_replaced(row) => false,
            DELETE => self.events.sends_delete(row, operations),
            INSERT => self.events.sends_insert(row, operations),
            _ => true,
        }
    }

    /// The phase of an entry, and its change without rows.
    fn decode_key(&self, mut key: Key) -> Option<(u8, Change)> {
        let (commit, phase) = (Timestamp::from_raw(key.try_get_u64().ok()?), key.try_get_u8().ok()?);
        let source = self.sources.get(key.try_get_u32().ok()? as usize)?.clone();
        Some((phase, Change { commit, source, key, old: None, new: None }))
    }
}
