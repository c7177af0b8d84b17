//! The changes between two timestamps, each with the row that it replaces, in the order of their commits.
//!
//! Within a transaction, deletes come first, then transient rows, updates and inserts: each may free a unique key for the next. Large windows spill.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::try_join_all;
use meridian_clock::Timestamp;
use meridian_storage::Span;
use meridian_storage::mvcc::{Export, ExportPage, ExportedVersion, Selection, unpack_versions};
use meridian_txn::Txn;
use meridian_txn::api::{Columns, Get, Got};

use super::super::yield_to_keepalives;
use super::operations::has_every_row_change;
use super::sorted_changes::{CHANGE, DELETE, IF_REPLACED, INSERT, MAY_SPLIT, SortedChanges, TRANSIENT, UPDATE};
use super::source::{Source, Sources};
use super::transient_rows::{DISCARDED, OCCUPIED, VACANT};
use super::unique_keys::TakenKeys;
use crate::Streams;
use crate::cancel::CancelToken;
use crate::catalog::replication::markers::{self, DELETED, EventPiece, INSERTED, KEY_LEFT, KEY_TAKEN, MORE, POSITION_BYTES};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::backfill::sorted::EntrySorter;
use crate::exec::memory::MemoryBudget;
use crate::reader;

/// A window spills beyond this.
const MEMORY_BYTES: usize = 32 << 20;
/// With more spans, neighbours are read as one.
const SPANS_MAX: usize = 32;
/// Spans whose first pages are read at the same time.
const SPANS_AT_ONCE: usize = 8;
/// Rows before their first change that one request reads.
const OLD_ROWS_AT_ONCE: usize = 512;

/// A row before and after a change.
type Rows<'r> = (Option<&'r [u8]>, Option<&'r [u8]>);

/// A version of a row, with the place of its source.
struct RowVersion {
    place: usize,
    version: ExportedVersion,
    /// Markers of events follow the versions of its key.
    may_have_events: bool,
}

/// Collects changes.
pub(super) struct Window<'s> {
    streams: &'s Streams,
    cancel: &'s CancelToken,
    sources: Vec<Arc<Source>>,
    sorter: EntrySorter,
    taken: TakenKeys,
    /// Set while [`Self::add_transient_rows`] runs.
    skips_rows: bool,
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

    pub async fn next(&mut self, streams: &Streams, cancel: &CancelToken) -> Result<Option<Vec<ExportedVersion>>> {
        let Some(export) = self.0.pop() else { return Ok(None) };
        yield_to_keepalives(cancel).await?;
        let page = streams.kv.export(&export).await?;
        self.0.extend(page.rest);
        versions(page.versions).map(Some)
    }
}

/// The versions in a span that have committed above `after` and up to `until`. There must be few.
pub(super) async fn versions_between(streams: &Streams, span: Span, after: Timestamp, until: Timestamp) -> Result<Vec<ExportedVersion>> {
    let (mut all, mut rest) = (Vec::new(), Some(Export::new(span, until, Selection::Changes(after))));
    while let Some(export) = rest {
        let page = streams.kv.export(&export).await?;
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
pub(super) fn sorter(streams: &Streams) -> EntrySorter {
    let memory = MemoryBudget::within(streams.kv.memory(), MEMORY_BYTES);
    EntrySorter::with_memory(0, memory.reservation(), streams.spill.anew())
}

impl<'s> Window<'s> {
    pub fn new(streams: &'s Streams, cancel: &'s CancelToken) -> Self {
        Window { streams, cancel, sources: Vec::new(), sorter: sorter(streams), taken: TakenKeys::default(), skips_rows: false }
    }

    /// Adds what has committed above `after` and up to `until` in the sources that are wanted.
    pub(crate) async fn add_changes(
        &mut self,
        sources: &Sources,
        (after, until): (Timestamp, Timestamp),
        is_wanted: &(dyn Fn(&Source) -> bool + Sync),
    ) -> Result<()> {
        let (kv, mut before) = (&*self.streams.kv, reader(&self.streams.kv, Some(after)));
        let first_place = self.sources.len();
        self.sources.extend(sources.all.iter().cloned());
        let place_of = |key: &[u8]| sources.place_of(key).filter(|at| is_wanted(&sources.all[*at])).map(|at| first_place + at);
        let covering = covering_spans(sources.all.iter().filter(|source| is_wanted(source)));
        for spans in covering.chunks(SPANS_AT_ONCE) {
            let exports: Vec<Export> = spans.iter().map(|span| Export::new(span.clone(), until, Selection::Changes(after))).collect();
            for first in try_join_all(exports.iter().map(|export| kv.export(export))).await? {
                self.add_span(first, &mut before, &place_of).await?;
            }
        }
        Ok(())
    }

    /// Adds only the rows that the transaction at `commit` has inserted and deleted.
    pub(crate) async fn add_transient_rows(
        &mut self,
        sources: &Sources,
        commit: Timestamp,
        is_wanted: &(dyn Fn(&Source) -> bool + Sync),
    ) -> Result<()> {
        self.skips_rows = true;
        let outcome = self.add_changes(sources, (commit.prev(), commit), is_wanted).await;
        self.skips_rows = false;
        outcome
    }

    /// The versions of a key come newest first, so each one replaces the next. The last replaces what `before` reads.
    /// A row's markers come right after it, and no row's key is a prefix of another's.
    async fn add_span(&mut self, mut page: ExportPage, before: &mut Txn, place_of: &(dyn Fn(&[u8]) -> Option<usize> + Sync)) -> Result<()> {
        let mut last: Option<RowVersion> = None;
        loop {
            let mut oldest = Vec::new();
            for version in versions(page.versions)? {
                let Some(place) = place_of(&version.key) else { continue };
                match last.as_mut().and_then(|last| Some((version.key.strip_prefix(&last.version.key[..])?, last))) {
                    Some(([], newer)) => {
                        let rows = (version.value.as_deref(), newer.version.value.as_deref());
                        self.add(place, newer.version.ts, &version.key, rows, true)?;
                        newer.version = version;
                    }
                    Some((suffix, row)) => {
                        let Some(piece) = markers::event_piece(suffix) else { continue };
                        row.may_have_events = true;
                        self.add_event(place, version.ts, &row.version.key, &piece)?;
                    }
                    None => oldest.extend(last.replace(RowVersion { place, version, may_have_events: false })),
                }
            }
            oldest.extend(last.take_if(|_| page.rest.is_none()));
            oldest.retain(|row| row.may_have_events || !self.skips_rows);
            self.add_oldest(&oldest, before).await?;
            let Some(rest) = page.rest else { return Ok(()) };
            yield_to_keepalives(self.cancel).await?;
            page = self.streams.kv.export(&rest).await?;
        }
    }

    /// Adds the first change of each row.
    async fn add_oldest(&mut self, rows: &[RowVersion], before: &mut Txn) -> Result<()> {
        for chunk in rows.chunks(OLD_ROWS_AT_ONCE) {
            self.cancel.go_on().await?;
            let gets = chunk.iter().map(|row| Get { key: row.version.key.clone(), columns: Columns::All, lock: None }).collect();
            for (RowVersion { place, version, may_have_events }, got) in chunk.iter().zip(before.get(gets).await?) {
                let Got::Value(old) = got else { return Err(SqlError::internal("a read without a lock was skipped")) };
                self.add(*place, version.ts, &version.key, (old.as_deref(), version.value.as_deref()), *may_have_events)?;
            }
        }
        Ok(())
    }

    /// Adds an insert of each row that `source` has at `commit`, or a delete of each that it had before.
    pub async fn add_rows(&mut self, source: &Arc<Source>, commit: Timestamp, are_new: bool) -> Result<()> {
        let place = self.sources.len();
        self.sources.push(source.clone());
        let mut pages = RowPages::of(source, if are_new { commit } else { commit.prev() });
        while let Some(page) = pages.next(self.streams, self.cancel).await? {
            for version in page {
                let row = version.value.as_deref();
                self.add(place, commit, &version.key, (row.filter(|_| !are_new), row.filter(|_| are_new)), false)?;
            }
        }
        Ok(())
    }

    fn add(&mut self, place: usize, commit: Timestamp, key: &[u8], (old, new): Rows<'_>, may_have_events: bool) -> Result<()> {
        let (source, operations) = (&self.sources[place], self.sources[place].table.operations);
        let entries: &[(u8, u8)] = match (old, new) {
            _ if self.skips_rows => &[],
            (Some(old), Some(new)) if self.taken.note(&source.unique_keys, commit.as_raw(), old, new)? => {
                &[(MAY_SPLIT, CHANGE), (UPDATE, CHANGE)]
            }
            (Some(_), Some(_)) if operations.update => &[(UPDATE, CHANGE)],
            (Some(_), Some(_)) => &[(DELETE, IF_REPLACED), (INSERT, IF_REPLACED)],
            (Some(_), None) => &[(DELETE, CHANGE)],
            (None, Some(_)) => &[(INSERT, CHANGE)],
            (None, None) => &[],
        };
        // A transient row can be sent only if the consumer's row at this key is deleted first.
        let is_free = old.is_none() || entries.iter().any(|(phase, _)| *phase == DELETE);
        if may_have_events && is_free {
            let state = if old.is_some() { OCCUPIED } else { VACANT };
            self.push(place, commit, &[key, &[0; POSITION_BYTES]].concat(), &[(TRANSIENT, state)], (None, None))?;
        }
        self.push(place, commit, key, entries, (old, new))
    }

    /// Adds a marker of the row at `key`.
    fn add_event(&mut self, place: usize, commit: Timestamp, key: &[u8], piece: &EventPiece<'_>) -> Result<()> {
        let (source, kind) = (&self.sources[place], piece.kind);
        if kind == DELETED {
            self.taken.note_unknown(&source.unique_keys, commit.as_raw());
        }
        let key = [key, &piece.position[..]].concat();
        if kind != MORE && !has_every_row_change(source.table.operations) {
            self.push(place, commit, &key, &[(DELETE, kind), (INSERT, kind)], (None, None))?;
        }
        // Beside a TRUNCATE every row is sent as an insert at its last key, so its earlier keys count for nothing.
        let kind = match kind {
            KEY_TAKEN if self.skips_rows => INSERTED,
            KEY_LEFT if self.skips_rows => DISCARDED,
            other => other,
        };
        self.push(place, commit, &key, &[(TRANSIENT, kind)], (None, Some(piece.bytes)))
    }

    /// Sorts in an entry for each phase and kind of `entries`.
    fn push(&mut self, place: usize, commit: Timestamp, key: &[u8], entries: &[(u8, u8)], (old, new): Rows<'_>) -> Result<()> {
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
        Ok(SortedChanges::new(self.sources, self.sorter.finish()?, self.taken))
    }
}
