//! Compares an index with its table: a merge of the entries that the rows should have with those that are stored.
//!
//! ```text
//!   sort record:  entry key → length of the row's key ‖ the row's key ‖ entry value
//! ```
//! In a damaged unique index several rows may expect the same key. The stored entry serves the row that it points to, and is missing for the others.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_storage::Key;

use super::finding::{Damage, Problem};
use super::table::{CheckedTable, Pages};
use super::{CHECK_STEP_ROWS, Output, Pass, push_record};
use crate::error::{Result, SqlError};
use crate::exec::backfill::sorted::SortedEntries;
use crate::exec::context::ExecContext;
use crate::exec::scan::layout::{EntryReader, IndexLayout};
use crate::exec::value;
use crate::types::Datum;

/// An entry that a row should have.
struct Expected {
    key: Key,
    value: Bytes,
    row: Key,
}

impl Expected {
    fn next(sorted: &mut SortedEntries) -> Result<Option<Expected>> {
        let Some((key, record)) = sorted.next()? else { return Ok(None) };
        let length = record.first_chunk().ok_or_else(|| SqlError::internal("a sort record is too short"))?;
        let row_end = length.len() + u32::from_be_bytes(*length) as usize;
        Ok(Some(Expected { key, row: record.slice(length.len()..row_end), value: record.slice(row_end..) }))
    }
}

pub(super) struct EntriesPass {
    table: Arc<CheckedTable>,
    layout: IndexLayout,
    /// Reads the primary key from an entry.
    row_reader: EntryReader,
    /// Reads all columns of an entry.
    full_reader: EntryReader,
    /// The stored entries that have not been read. `None`: all have been.
    pages: Option<Pages>,
    stored: VecDeque<(Key, Bytes)>,
    /// Whether the first of `stored` points to a row that expects it.
    is_claimed: bool,
    expected: Option<Expected>,
}

impl EntriesPass {
    pub fn new(table: &Arc<CheckedTable>, index: u32) -> Result<Self> {
        let descriptor = table.descriptor();
        let layout = IndexLayout::new(descriptor, table.index(index)?)?;
        let primary: Vec<u32> = descriptor.primary.keys.iter().map(|key| key.column).collect();
        let all: Vec<u32> = descriptor.columns.iter().map(|column| column.id).filter(|id| layout.holds(*id)).collect();
        let (row_reader, full_reader) = (layout.reader(descriptor, &primary)?, layout.reader(descriptor, &all)?);
        let (pages, stored) = (Some(table.entries(index)), VecDeque::new());
        Ok(EntriesPass { table: table.clone(), layout, row_reader, full_reader, pages, stored, is_claimed: false, expected: None })
    }

    /// The key of the row that a stored entry points to. `None`: the entry cannot be decoded.
    fn row_of(&self, key: &[u8], value: &[u8]) -> Option<Key> {
        self.layout.row_of_entry((key, value), &self.row_reader, &self.table.primary)
    }

    /// Whether two values of one entry decode to the same columns. A NULL may be stored or left out, for example.
    fn same_columns(&self, key: &[u8], stored: &[u8], expected: &[u8]) -> bool {
        let read = |value: &[u8]| {
            let mut columns = Vec::new();
            self.full_reader.read(key, value, &mut columns).ok().map(|()| columns)
        };
        read(stored).zip(read(expected)).is_some_and(|(stored, expected)| value::identical_rows(&stored, &expected))
    }

    /// Compares an expected entry with the first stored one, which does not sort before it.
    fn verify(&mut self, expected: Expected) -> Option<Damage> {
        let index = self.layout.id;
        let missing = |row| Some(Damage { problem: Problem::MissingEntry { index }, row });
        let Some((key, value)) = self.stored.front().filter(|(key, _)| *key == expected.key) else { return missing(expected.row) };
        if *value == expected.value {
            self.is_claimed = true;
            return None;
        }
        if self.layout.unique && self.row_of(key, value).as_ref() != Some(&expected.row) {
            return missing(expected.row);
        }
        self.is_claimed = true;
        (!self.same_columns(key, value, &expected.value)).then_some(Damage { problem: Problem::WrongEntry { index }, row: expected.row })
    }

    /// Moves past the first stored entry, which no further row can expect.
    fn pass_stored(&mut self) -> Option<Damage> {
        let (key, value) = self.stored.pop_front()?;
        if std::mem::take(&mut self.is_claimed) {
            return None;
        }
        let index = self.layout.id;
        Some(match self.row_of(&key, &value) {
            Some(row) => Damage { problem: Problem::DanglingEntry { index }, row },
            None => Damage { problem: Problem::UnreadableEntry { index }, row: key },
        })
    }
}

#[async_trait]
impl Pass for EntriesPass {
    fn read_row(&mut self, key: &Key, row: &mut [Datum], out: Output<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        if !self.table.prepare_for(&self.layout, row, cx)? {
            return Ok(());
        }
        let length = (key.len() as u32).to_be_bytes();
        if self.layout.terms.is_empty() {
            return push_record(out.sorter, &[&self.layout.key(row)?], &[&length, key, &self.layout.value(row)]);
        }
        let mut entries = self.layout.term_keys(row)?;
        entries.sort_unstable();
        entries.dedup();
        entries.iter().try_for_each(|entry| push_record(out.sorter, &[entry], &[&length, key]))
    }

    async fn compare(&mut self, sorted: &mut SortedEntries, found: &mut Vec<Damage>, cx: &mut ExecContext<'_>) -> Result<bool> {
        for _ in 0..CHECK_STEP_ROWS.get() {
            if let Some(pages) = self.pages.as_mut().filter(|_| self.stored.is_empty()) {
                match pages.next(cx).await? {
                    Some(page) => self.stored = page.into(),
                    None => self.pages = None,
                }
                return Ok(true);
            }
            if self.expected.is_none() {
                self.expected = Expected::next(sorted)?;
            }
            let stored = self.stored.front();
            match self.expected.take_if(|expected| stored.is_none_or(|(key, _)| expected.key <= *key)) {
                Some(expected) => found.extend(self.verify(expected)),
                None if stored.is_some() => found.extend(self.pass_stored()),
                None => return Ok(false),
            }
        }
        Ok(true)
    }
}
