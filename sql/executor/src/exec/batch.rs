//! A batch of rows: what operators hand each other, so that an async boundary is crossed once per thousand rows.

pub use crate::plan::node::BATCH_ROWS;
use meridian_clock::thresholds;

use crate::types::{Datum, limits};

/// Bytes of a batch, about, at most.
pub(crate) const BATCH_BYTES: usize = 256 * 1024;
/// A batch of wide rows ends at about this many bytes, however few rows it has.
pub(super) const WIDE_BATCH_BYTES: usize = 4 << 20;
/// Of a batch with more rows, only every so many rows are measured.
const MEASURED_ROWS: usize = 16;

/// The bytes of the long values among these, about.
pub(super) fn bytes_of(values: &[Datum]) -> usize {
    values.iter().map(limits::estimated_bytes).sum()
}

/// Rows, flattened: `datums.len() == width * len`.
#[derive(Clone, Debug, Default)]
pub struct RowBatch {
    /// Datums a row.
    pub width: usize,
    /// Rows. Not derived from `datums`, because rows may have no columns.
    pub len: usize,
    /// Row after row.
    pub datums: Vec<Datum>,
}

impl RowBatch {
    /// A copy of one row.
    pub fn of_row(row: &[Datum]) -> Self {
        RowBatch { width: row.len(), len: 1, datums: row.to_vec() }
    }
    /// An empty batch of rows of this width.
    pub fn new(width: usize) -> Self {
        RowBatch { width, len: 0, datums: Vec::new() }
    }
    /// An empty batch with room for `rows`.
    pub(crate) fn with_capacity(width: usize, rows: usize) -> Self {
        RowBatch { width, len: 0, datums: Vec::with_capacity(width * rows) }
    }
    /// Whether there is no row.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
    /// Whether it is time to hand it on.
    pub fn is_full(&self) -> bool {
        self.len >= thresholds::BATCH_ROWS.get() || self.is_wide()
    }
    /// Whether it has too many bytes to take more rows, judging by its last row.
    #[inline]
    pub fn is_wide(&self) -> bool {
        if self.len > MEASURED_ROWS && !self.len.is_multiple_of(MEASURED_ROWS) {
            return false;
        }
        let last = &self.datums[self.datums.len().saturating_sub(self.width)..];
        bytes_of(last).saturating_mul(self.len) >= WIDE_BATCH_BYTES
    }
    /// A row.
    pub fn row(&self, index: usize) -> &[Datum] {
        &self.datums[index * self.width..(index + 1) * self.width]
    }
    /// All rows, in order.
    pub fn rows(&self) -> impl Iterator<Item = &[Datum]> {
        (0..self.len).map(move |i| self.row(i))
    }
    /// Appends a row by cloning its datums.
    pub fn push(&mut self, row: &[Datum]) {
        debug_assert_eq!(row.len(), self.width);
        self.datums.extend_from_slice(row);
        self.len += 1;
    }
    /// Appends a row.
    pub fn push_owned(&mut self, row: impl IntoIterator<Item = Datum>) {
        self.datums.extend(row);
        self.len += 1;
        debug_assert_eq!(self.datums.len(), self.width * self.len);
    }
    /// Appends `left ++ right`.
    pub(crate) fn push_pair(&mut self, left: &[Datum], right: &[Datum]) {
        self.datums.extend_from_slice(left);
        self.datums.extend_from_slice(right);
        self.len += 1;
    }
    /// Appends `left ++ nulls`.
    pub(crate) fn push_padded(&mut self, left: &[Datum], nulls: usize) {
        self.datums.extend_from_slice(left);
        self.datums.extend(std::iter::repeat_n(Datum::Null, nulls));
        self.len += 1;
    }
    /// Appends `nulls ++ right`.
    pub(crate) fn push_padded_left(&mut self, nulls: usize, right: &[Datum]) {
        self.datums.extend(std::iter::repeat_n(Datum::Null, nulls));
        self.datums.extend_from_slice(right);
        self.len += 1;
    }
    /// Keeps the first `rows` rows.
    pub fn truncate(&mut self, rows: usize) {
        if rows < self.len {
            self.len = rows;
            self.datums.truncate(rows * self.width);
        }
    }
    /// A copy of up to `count` rows, from the row `first` on.
    pub(crate) fn part(&self, first: usize, count: usize) -> RowBatch {
        let len = count.min(self.len - first);
        RowBatch { width: self.width, len, datums: self.datums[first * self.width..][..len * self.width].to_vec() }
    }
    /// Keeps the first `rows` rows, and returns the others if there are any.
    pub(super) fn split_off(&mut self, rows: usize) -> Option<RowBatch> {
        let len = self.len.checked_sub(rows).filter(|len| *len > 0)?;
        self.len = rows;
        Some(RowBatch { width: self.width, len, datums: self.datums.split_off(rows * self.width) })
    }
    /// Drops the first `rows` rows.
    pub fn skip(&mut self, rows: usize) {
        let rows = rows.min(self.len);
        self.datums.drain(..rows * self.width);
        self.len -= rows;
    }
    /// Keeps the rows for which `keep` says so.
    pub(crate) fn retain(&mut self, keep: &[bool]) {
        if self.width == 0 {
            self.len = keep.iter().filter(|k| **k).count();
            return;
        }
        let width = self.width;
        let mut index = 0;
        self.datums.retain(|_| {
            let kept = keep[index / width];
            index += 1;
            kept
        });
        self.len = self.datums.len() / width;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Jsonb;

    #[test]
    fn a_long_member_of_a_json_object_makes_a_batch_wide() {
        let document = |bytes: usize| {
            let members = vec![("a".into(), Jsonb::Null), ("body".into(), Jsonb::String("x".repeat(bytes).into()))];
            RowBatch::of_row(&[Datum::Jsonb(Jsonb::Object(members).into())])
        };
        assert!(document(WIDE_BATCH_BYTES).is_wide() && !document(100).is_wide());
    }
}
