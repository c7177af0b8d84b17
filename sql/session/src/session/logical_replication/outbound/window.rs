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
use super::operations::{Markers, has_every_row_change};
use super::source::{Source, Sources};
use super::unique_keys::TakenKeys;
use crate::cancel::CancelToken;
use crate::catalog::replication::markers::{KEY_LEFT, KEY_TAKEN, REPLACED};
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

/// The kinds of entries beside markers. A kind ends the sort key inverted, so a row's markers come before its change.
const CHANGE: u8 = 0;
/// One half of an update that is not published.
const IF_REPLACED: u8 = 1;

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
fn versions(packed: Bytes) -> Result<Vec<ExportedVersion>> {
    unpack_versions(packed).map_err(|error| SqlError::new(SqlState::DATA_CORRUPTED, error.to_string()))
}

/// Reads all rows that a source has at one time.
pub(super) struct RowPages(Vec<Export>);

impl RowPages {
    pub fn of(source: &Source, at: Timestamp) -> Self {
        RowPages(source.spans.iter().rev().map(|span| Export::new(span.clone(), at, Selection::Rows)).collect())
    }

    pub async fn next(&mut self, database: &Database, cancel: &CancelToken) -> Result<Option<Vec<ExportedVersion>>> {
        let Some(export) = self.0.pop() else { return Ok(None) };
        cancel.go_on().await?;
        // A local export need not wait, and this task also sends the keepalives.
        tokio::task::yield_now().await;
        let page = database.kv.export(&export).await?;
        self.0.extend(page.rest);
        versions(page.versions).map(Some)
    }
}

/// The versions in a span that have committed above `after` and up to `until`. There must be few.
pub(super) async fn versions_between(database: &Database, span: Span, after: Timestamp, until: Timestamp) -> Result<Vec<ExportedVersion>> {
    let (mut all, mut rest) = (Vec::new(), Some(Export::new(span, until, Selection::Changes(after))));
    while let Some(export) = rest {
        let page = database.kv.export(&export).await?;
        all.extend(versions(page.versions)?);
        rest = page.rest;
    }
    Ok(all)
}

/// Ascending spans that cover those of `sources`.
fn covering_spans<'s>(sources: impl Iterator<Item = &'s Arc<Source>>) -> Vec<Span> {
    let mut spans: Vec<&Span> = sources.flat_map(|source| &source.spans).collect();
    spans.sort_by_key(|span| &span.start);
    let hull = |group: &[&Span]| Some(Span::new(group.first()?.start.clone(), group.last()?.end.clone()));
    spans.chunks(spans.len().div_ceil(SPANS_MAX).max(1)).filter_map(hull).collect()
}

/// A sorter that spills beyond [`MEMORY_BYTES`].
pub(super) fn sorter(database: &Database) -> EntrySorter {
    let memory = MemoryBudget::within(database.memory.clone(), MEMORY_BYTES);
    EntrySorter::with_memory(0, memory.reservation(), database.spill.anew())
}

impl<'s> Window<'s> {
    pub fn new(database: &'s Database, cancel: &'s CancelToken) -> Self {
        Window { database, cancel, sources: Vec::new(), sorter: sorter(database), taken: TakenKeys::default() }
    }

    /// Adds what has committed above `after` and up to `until` in the sources that are wanted.
    pub async fn add_changes(
        &mut self,
        sources: &Sources,
        (after, until): (Timestamp, Timestamp),
        is_wanted: &(dyn Fn(&Source) -> bool + Sync),
    ) -> Result<()> {
        let (kv, mut before) = (&*self.database.kv, reader(&*self.database.kv, Some(after)));
        let first_place = self.sources.len();
        self.sources.extend(sources.all.iter().cloned());
        let place_of = |key: &[u8]| sources.place_of(key).filter(|at| is_wanted(&sources.all[*at])).map(|at| first_place + at);
        let covering = covering_spans(sources.all.iter().filter(|source| is_wanted(source)));
        for spans in covering.chunks(SPANS_AT_ONCE) {
            let exports: Vec<Export> = spans.iter().map(|span| Export::new(span.clone(), until, Selection::Changes(after))).collect();
            for first in try_join_all(exports.iter().map(|export| kv.export(export))).await? {
                self.add_span(first, &mut *before, &place_of).await?;
            }
        }
        Ok(())
    }

    /// The versions of a key come newest first, so each one replaces the next. The last replaces what `before` reads.
    async fn add_span(
        &mut self,
        mut page: ExportPage,
        before: &mut dyn KvTxn,
        place_of: &(dyn Fn(&[u8]) -> Option<usize> + Sync),
    ) -> Result<()> {
        let mut newer: Option<(usize, ExportedVersion)> = None;
        loop {
            let mut oldest = Vec::new();
            for version in versions(page.versions)? {
                let Some(place) = place_of(&version.key) else { continue };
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
        let mut pages = RowPages::of(source, if are_new { commit } else { commit.prev() });
        while let Some(page) = pages.next(self.database, self.cancel).await? {
            for version in page {
                let row = version.value.as_deref();
                self.add(place, commit, &version.key, row.filter(|_| !are_new), row.filter(|_| are_new))?;
            }
        }
        Ok(())
    }

    fn add(&mut self, place: usize, commit: Timestamp, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) -> Result<()> {
        let (source, operations) = (&self.sources[place], self.sources[place].table.operations);
        let (key, entries): (&[u8], &[(u8, u8)]) = match (old, new) {
            (Some(old), Some(new)) if self.taken.note(&source.unique_keys, commit.as_raw(), old, new)? => {
                (key, &[(MAY_SPLIT, CHANGE), (UPDATE, CHANGE)])
            }
            (Some(_), Some(_)) if operations.update => (key, &[(UPDATE, CHANGE)]),
            (Some(_), Some(_)) => (key, &[(DELETE, IF_REPLACED), (INSERT, IF_REPLACED)]),
            (Some(_), None) => (key, &[(DELETE, CHANGE)]),
            (None, Some(_)) => (key, &[(INSERT, CHANGE)]),
            (None, None) => match key.split_last().filter(|_| !has_every_row_change(operations)) {
                Some((&KEY_LEFT, row)) => (row, &[(DELETE, KEY_LEFT)]),
                Some((&KEY_TAKEN, row)) => (row, &[(INSERT, KEY_TAKEN)]),
                Some((&REPLACED, row)) => (row, &[(DELETE, REPLACED), (INSERT, REPLACED)]),
                _ => return Ok(()),
            },
        };
        entries.iter().try_for_each(|(phase, kind)| {
            self.sorter.push(|out| {
                out.extend(commit.as_raw().to_be_bytes().into_iter().chain([*phase]).chain((place as u32).to_be_bytes()));
                out.extend_from_slice(key);
                out.push(!kind);
                let key_end = out.len();
                out.extend((old.map_or(0, <[u8]>::len) as u32).to_be_bytes());
                old.into_iter().chain(new).for_each(|row| out.extend_from_slice(row));
                Ok(key_end)
            })
        })
    }

    pub fn finish(self) -> Result<SortedChanges> {
        Ok(SortedChanges { sources: self.sources, entries: self.sorter.finish()?, taken: self.taken, markers: Markers::default() })
    }
}

/// The changes of a window, in order.
pub(super) struct SortedChanges {
    sources: Vec<Arc<Source>>,
    entries: SortedEntries,
    taken: TakenKeys,
    markers: Markers,
}

impl SortedChanges {
    pub fn next(&mut self) -> Result<Option<Change>> {
        while let Some((mut row, values)) = self.entries.next()? {
            let kind = row.split_off(row.len().saturating_sub(1)).first().map(|kind| !kind);
            let decoded = kind.zip(self.decode(row.clone(), values));
            let (kind, (phase, mut change)) = decoded.ok_or_else(|| SqlError::internal("a sorted change does not decode"))?;
            if !self.is_published(row, kind, phase, &change) {
                continue;
            }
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

    /// Notes a marker, which is never published itself.
    fn is_published(&mut self, row: Key, kind: u8, phase: u8, change: &Change) -> bool {
        let operations = change.source.table.operations;
        match (kind, phase) {
            (CHANGE, DELETE) => self.markers.sends_delete(&row, operations),
            (CHANGE, INSERT) => self.markers.sends_insert(&row, operations),
            (CHANGE, _) => true,
            (IF_REPLACED, DELETE) => operations.delete && self.markers.is_replaced(&row),
            (IF_REPLACED, _) => operations.insert && self.markers.is_replaced(&row),
            (marker, _) => {
                self.markers.note(change.commit.as_raw(), row, marker);
                false
            }
        }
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
