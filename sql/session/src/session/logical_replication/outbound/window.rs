//! The changes between two timestamps, each with the row that it replaces, in the order of their commits.
//!
//! Within a transaction, deletes come first, then updates, then inserts: each may free a unique key for the next. Large windows spill.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::try_join_all;
use meridian_clock::Timestamp;
use meridian_storage::mvcc::{Export, ExportPage, ExportedVersion, Selection, unpack_versions};
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Get, Got, KvTxn};

use super::super::reader;
use super::source::{Source, Sources};
use super::unique_keys::TakenKeys;
use crate::cancel::CancelToken;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::backfill::sorted::{EntrySorter, SortedEntries};
use crate::exec::memory::MemoryBudget;
use crate::session::Database;

/// A window spills beyond this.
const MEMORY_BYTES: usize = 32 << 20;
/// With more spans, neighbours are read as one.
const SPANS_MAX: usize = 32;
/// Spans whose first pages are read at the same time.
const SPANS_AT_ONCE: usize = 8;
/// Rows before their first change that one request reads.
const OLD_ROWS_AT_ONCE: usize = 512;

/// The order within a transaction. An update that changes a unique key is sorted in as `MAY_SPLIT`, too.
const DELETE: u8 = 0;
const MAY_SPLIT: u8 = 1;
const UPDATE: u8 = 2;
const INSERT: u8 = 3;

/// The change of one row.
pub(super) struct Change {
    pub commit: Timestamp,
    pub source: Arc<Source>,
    pub key: Key,
    pub old: Option<Bytes>,
    pub new: Option<Bytes>,
}

/// Collects changes.
pub(super) struct Window<'s> {
    database: &'s Database,
    cancel: &'s CancelToken,
    sources: Vec<Arc<Source>>,
    sorter: EntrySorter,
    taken: TakenKeys,
}

/// The versions of an exported page.
pub(super) fn versions(packed: Bytes) -> Result<Vec<ExportedVersion>> {
    unpack_versions(packed).map_err(|error| SqlError::new(SqlState::DATA_CORRUPTED, error.to_string()))
}

/// Ascending spans that cover those of `sources`.
fn covering_spans(sources: &[Arc<Source>]) -> Vec<Span> {
    let mut spans: Vec<&Span> = sources.iter().flat_map(|source| &source.spans).collect();
    spans.sort_by_key(|span| &span.start);
    let hull = |group: &[&Span]| Some(Span::new(group.first()?.start.clone(), group.last()?.end.clone()));
    spans.chunks(spans.len().div_ceil(SPANS_MAX).max(1)).filter_map(hull).collect()
}

impl<'s> Window<'s> {
    pub fn new(database: &'s Database, cancel: &'s CancelToken, sources: &Sources) -> Self {
        let memory = MemoryBudget::within(database.memory.clone(), MEMORY_BYTES);
        let sorter = EntrySorter::with_memory(0, memory.reservation(), database.spill.anew());
        Window { database, cancel, sources: sources.all.clone(), sorter, taken: TakenKeys::default() }
    }

    /// Adds what has committed above `after` and up to `until` in the sources that are wanted.
    pub async fn add_changes(
        &mut self,
        sources: &Sources,
        (after, until): (Timestamp, Timestamp),
        is_wanted: &(dyn Fn(&Source) -> bool + Sync),
    ) -> Result<()> {
        let (kv, mut before) = (&*self.database.kv, reader(&*self.database.kv, Some(after)));
        for spans in covering_spans(&sources.all).chunks(SPANS_AT_ONCE) {
            let exports: Vec<Export> = spans.iter().map(|span| Export::new(span.clone(), until, Selection::Changes(after))).collect();
            for first in try_join_all(exports.iter().map(|export| kv.export(export))).await? {
                self.add_span(sources, first, &mut *before, is_wanted).await?;
            }
        }
        Ok(())
    }

    /// The versions of a key come newest first, so each one replaces the next. The last replaces what `before` reads.
    async fn add_span(
        &mut self,
        sources: &Sources,
        mut page: ExportPage,
        before: &mut dyn KvTxn,
        is_wanted: &(dyn Fn(&Source) -> bool + Sync),
    ) -> Result<()> {
        let mut newer: Option<(usize, ExportedVersion)> = None;
        loop {
            let mut oldest = Vec::new();
            for version in versions(page.versions)? {
                let Some(place) = sources.place_of(&version.key).filter(|place| is_wanted(&sources.all[*place])) else { continue };
                match newer.take() {
                    Some((_, newer)) if newer.key == version.key => {
                        self.add(place, newer.ts, &newer.key, version.value.as_deref(), newer.value.as_deref())?
                    }
                    other => oldest.extend(other),
                }
                newer = Some((place, version));
            }
            oldest.extend(newer.take_if(|_| page.rest.is_none()));
            for chunk in oldest.chunks(OLD_ROWS_AT_ONCE) {
                self.cancel.go_on().await?;
                let gets = chunk.iter().map(|(_, version)| Get { key: version.key.clone(), columns: Columns::All, lock: None }).collect();
                for ((place, version), got) in chunk.iter().zip(before.get(gets).await?) {
                    let Got::Value(old) = got else { return Err(SqlError::internal("a read without a lock was skipped")) };
                    self.add(*place, version.ts, &version.key, old.as_deref(), version.value.as_deref())?;
                }
            }
            let Some(rest) = page.rest else { return Ok(()) };
            self.cancel.go_on().await?;
            page = self.database.kv.export(&rest).await?;
        }
    }

    /// Adds an insert of each row that `source` has at `commit`, or a delete of each that it had before.
    pub async fn add_rows(&mut self, source: &Arc<Source>, commit: Timestamp, are_new: bool) -> Result<()> {
        let place = self.sources.len();
        self.sources.push(source.clone());
        for span in &source.spans {
            let mut rest = Some(Export::new(span.clone(), if are_new { commit } else { commit.prev() }, Selection::Rows));
            while let Some(export) = rest {
                self.cancel.go_on().await?;
                let page = self.database.kv.export(&export).await?;
                for version in versions(page.versions)? {
                    let row = version.value.as_deref();
                    self.add(place, commit, &version.key, row.filter(|_| !are_new), row.filter(|_| are_new))?;
                }
                rest = page.rest;
            }
        }
        Ok(())
    }

    /// For a table that has moved from `old` to `new` while the consumer keeps its rows: adds what the transaction has changed beside the move.
    /// Fails if that cannot be told, which is when rows were deleted, or when their number has changed and they have no common key.
    pub async fn add_moved_rows(&mut self, old: &Source, new: &Arc<Source>, commit: Timestamp) -> Result<()> {
        let before = self.count_rows(old, commit.prev()).await?;
        let kept = match new.has_key_of(old) {
            _ if before == 0 => self.add_rows(new, commit, true).await.map(|()| 0)?,
            true => self.add_rows_by_key(old, new, commit).await?,
            false => self.count_rows(new, commit).await?,
        };
        if kept == before {
            return Ok(());
        }
        let message = format!("cannot publish a transaction that both rewrites table \"{}\" and changes its rows", old.relation.name);
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Create a new slot, and copy the tables again."))
    }

    async fn count_rows(&self, source: &Source, at: Timestamp) -> Result<usize> {
        let mut count = 0;
        for span in &source.spans {
            let mut rest = Some(Export::new(span.clone(), at, Selection::Rows));
            while let Some(export) = rest {
                self.cancel.go_on().await?;
                let page = self.database.kv.export(&export).await?;
                (count, rest) = (count + versions(page.versions)?.len(), page.rest);
            }
        }
        Ok(count)
    }

    /// Adds an insert of each row of `new` whose key `old` did not have. The others become updates, unless they have only changed tables.
    /// Returns the number of those.
    async fn add_rows_by_key(&mut self, old: &Source, new: &Arc<Source>, commit: Timestamp) -> Result<usize> {
        let (place, mut past, mut kept) = (self.sources.len(), reader(&*self.database.kv, Some(commit.prev())), 0);
        self.sources.push(new.clone());
        for span in &new.spans {
            let mut rest = Some(Export::new(span.clone(), commit, Selection::Rows));
            while let Some(export) = rest {
                let page = self.database.kv.export(&export).await?;
                for chunk in versions(page.versions)?.chunks(OLD_ROWS_AT_ONCE) {
                    self.cancel.go_on().await?;
                    let gets = chunk.iter().map(|row| Get { key: new.key_in(old, &row.key), columns: Columns::All, lock: None });
                    for (row, got) in chunk.iter().zip(past.get(gets.collect()).await?) {
                        let (was_there, value) = (!matches!(got, Got::Value(None)), row.value.as_deref());
                        kept += usize::from(was_there);
                        if !was_there || old.table.holder.id == new.table.holder.id {
                            self.add(place, commit, &row.key, value.filter(|_| was_there), value)?;
                        }
                    }
                }
                rest = page.rest;
            }
        }
        Ok(kept)
    }

    fn add(&mut self, place: usize, commit: Timestamp, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) -> Result<()> {
        let (source, operations) = (&self.sources[place], self.sources[place].table.operations);
        let phases: &[u8] = match (old, new) {
            (Some(old), Some(new)) if self.taken.note(&source.unique_keys, commit.as_raw(), old, new)? => &[MAY_SPLIT, UPDATE],
            (Some(_), Some(_)) if operations.update => &[UPDATE],
            (Some(_), None) if operations.delete => &[DELETE],
            (None, Some(_)) if operations.insert => &[INSERT],
            // Also the tombstones that mark moved and replaced rows.
            _ => &[],
        };
        phases.iter().try_for_each(|phase| {
            self.sorter.push(|out| {
                out.extend(commit.as_raw().to_be_bytes().into_iter().chain([*phase]).chain((place as u32).to_be_bytes()));
                out.extend_from_slice(key);
                let key_end = out.len();
                out.extend((old.map_or(0, <[u8]>::len) as u32).to_be_bytes());
                old.into_iter().chain(new).for_each(|row| out.extend_from_slice(row));
                Ok(key_end)
            })
        })
    }

    pub fn finish(self) -> Result<SortedChanges> {
        Ok(SortedChanges { sources: self.sources, entries: self.sorter.finish()?, taken: self.taken })
    }
}

/// The changes of a window, in order.
pub(super) struct SortedChanges {
    sources: Vec<Arc<Source>>,
    entries: SortedEntries,
    taken: TakenKeys,
}

impl SortedChanges {
    pub fn next(&mut self) -> Result<Option<Change>> {
        while let Some((key, rows)) = self.entries.next()? {
            let (phase, mut change) = self.decode(key, rows).ok_or_else(|| SqlError::internal("a sorted change does not decode"))?;
            let is_split = match (&change.old, &change.new) {
                (Some(old), Some(new)) => self.taken.must_split(&change.source.unique_keys, change.commit.as_raw(), old, new)?,
                _ => false,
            };
            match (phase, is_split) {
                (MAY_SPLIT, false) => continue,
                (MAY_SPLIT, true) => change.new = None,
                (_, true) => change.old = None,
                (_, false) => {}
            }
            return Ok(Some(change));
        }
        Ok(None)
    }

    fn decode(&self, mut key: Key, mut rows: Bytes) -> Option<(u8, Change)> {
        use bytes::Buf;
        let (commit, phase) = (Timestamp::from_raw(key.try_get_u64().ok()?), key.try_get_u8().ok()?);
        let source = self.sources.get(key.try_get_u32().ok()? as usize)?.clone();
        let old_length = rows.try_get_u32().ok().filter(|length| *length as usize <= rows.len())?;
        let old = rows.split_to(old_length as usize);
        Some((phase, Change { commit, source, key, old: (phase != INSERT).then_some(old), new: (phase != DELETE).then_some(rows) }))
    }
}
