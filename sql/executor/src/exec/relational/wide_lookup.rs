//! Cuts a batch of a lookup join into portions whose large values fit memory.

use bytes::Bytes;
use meridian_storage::Key;
use meridian_storage::row::has_references;

use super::lookup_join::Stored;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::large_values::PAGE_BYTES;
use crate::exec::scan::layout::EntryReader;

/// A stored row, and the bytes of the large values that the join needs of it.
struct WideRow {
    key: Key,
    row: Bytes,
    bytes: usize,
}

pub(super) struct WideLookup {
    left: RowBatch,
    /// Stretch numbers of each left row.
    wanted: Vec<Vec<usize>>,
    /// The rows of each stretch.
    found: Vec<Vec<WideRow>>,
    /// A portion may end among the rows of one left row.
    may_split: bool,
    /// The next left row, and how many of its rows earlier portions had.
    next: usize,
    done: usize,
}

impl WideLookup {
    pub fn is_needed(stored: &Stored, reader: &EntryReader, cx: &ExecContext<'_>) -> Result<bool> {
        let (mut bytes, mut columns) = (0, None);
        for (_, key, row) in stored.rows.iter().filter(|(_, _, row)| has_references(row)) {
            bytes += cx.bytes_to_load(key, row, columns.get_or_insert_with(|| reader.dependency()))?;
        }
        Ok(bytes > PAGE_BYTES)
    }

    pub fn new(stored: Stored, reader: &EntryReader, may_split: bool, cx: &ExecContext<'_>) -> Result<Self> {
        let (mut found, columns) = (Vec::from_iter((0..stored.stretches).map(|_| Vec::new())), reader.dependency());
        for (stretch, key, row) in stored.rows {
            found[stretch].push(WideRow { bytes: cx.bytes_to_load(&key, &row, &columns)?, key, row });
        }
        Ok(WideLookup { left: stored.left, wanted: stored.wanted, found, may_split, next: 0, done: 0 })
    }

    pub fn is_done(&self) -> bool {
        self.next == self.left.len
    }

    /// `matched`: the left row that the last portion has left unfinished has had a match.
    pub fn next_portion(&mut self, matched: bool) -> Stored {
        let left = RowBatch::new(self.left.width);
        let mut portion = Stored { left, wanted: Vec::new(), stretches: 0, rows: Vec::new(), matched, continues: false };
        let mut bytes = 0;
        while !self.is_done() && bytes < PAGE_BYTES {
            let (wanted, first) = (&self.wanted[self.next], portion.stretches);
            let of_stretches =
                wanted.iter().zip(first..).flat_map(|(stretch, number)| self.found[*stretch].iter().map(move |row| (number, row)));
            for (number, WideRow { key, row, bytes: of_row }) in of_stretches.skip(self.done) {
                if self.may_split && bytes >= PAGE_BYTES {
                    portion.continues = true;
                    break;
                }
                portion.rows.push((number, key.clone(), row.clone()));
                (bytes, self.done) = (bytes + of_row, self.done + 1);
            }
            portion.stretches += wanted.len();
            portion.left.push(self.left.row(self.next));
            portion.wanted.push((first..portion.stretches).collect());
            if !portion.continues {
                (self.next, self.done) = (self.next + 1, 0);
            }
        }
        portion
    }
}
