//! References: what a row holds in place of a value that is stored apart.
//!
//! A row with references begins with the byte [`MARK`], which begins no other row. [`RowReader`] gives a reference as the integer [`Reference::tag`]. So
//! readers can compare it, and one that expects the value fails on the wrong kind.

use super::{ColumnId, ColumnValue, KIND_MASK, REFERENCE, RowReader, RowWriter};
use crate::encoding::EncodingError;

pub(super) const MARK: u8 = 0;
/// The length as four bytes, little endian, and the hash.
pub(super) const REFERENCE_BYTES: usize = 20;

/// Names a value by its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference {
    /// Bytes of the value.
    pub length: u32,
    /// A cryptographic hash of them.
    pub hash: [u8; 16],
}

impl Reference {
    /// See the fields.
    pub fn new(length: u32, hash: [u8; 16]) -> Self {
        Reference { length, hash }
    }

    /// The first half of the hash.
    pub fn tag(self) -> i64 {
        u128::from_le_bytes(self.hash) as i64
    }

    pub(super) fn decode(bytes: &[u8; REFERENCE_BYTES]) -> Self {
        let [a, b, c, d, hash @ ..] = *bytes;
        Reference { length: u32::from_le_bytes([a, b, c, d]), hash }
    }
}

/// Whether a row has a reference.
#[inline]
pub fn has_references(row: &[u8]) -> bool {
    row.first() == Some(&MARK)
}

/// The references of a row, by ascending column id.
pub fn references(row: &[u8]) -> Result<Vec<(ColumnId, Reference)>, EncodingError> {
    if !has_references(row) {
        return Ok(Vec::new());
    }
    stored_columns(row).filter_map(|column| column.map(|(id, _, reference)| Some((id, reference?))).transpose()).collect()
}

/// A copy of a row in which the columns of `inline` have these values, and those of `apart` these references. Only columns that the row has are replaced.
pub fn replace_columns(
    row: &[u8],
    inline: &[(ColumnId, ColumnValue<'_>)],
    apart: &[(ColumnId, Reference)],
) -> Result<Vec<u8>, EncodingError> {
    let replace = |(id, value, reference)| match (find(inline, id), find(apart, id)) {
        (Some(value), _) => (id, value, None),
        (None, new) => (id, value, new.or(reference)),
    };
    let columns: Vec<StoredColumn<'_>> = stored_columns(row).map(|column| column.map(replace)).collect::<Result<_, _>>()?;
    let payload = |column: &StoredColumn<'_>| if let (_, ColumnValue::Bytes(bytes), None) = column { bytes.len() } else { 0 };
    let mut writer = RowWriter::with_capacity(columns.iter().map(|column| payload(column) + REFERENCE_BYTES + 6).sum());
    writer.out.extend(columns.iter().any(|(_, _, reference)| reference.is_some()).then_some(MARK));
    for (id, value, reference) in columns {
        match reference {
            Some(Reference { length, hash }) => {
                writer.header(id, REFERENCE);
                writer.out.extend(length.to_le_bytes().into_iter().chain(hash));
            }
            None => writer.push(id, value),
        }
    }
    Ok(writer.finish())
}

fn find<T: Copy>(columns: &[(ColumnId, T)], id: ColumnId) -> Option<T> {
    columns.iter().find(|column| column.0 == id).map(|column| column.1)
}

type StoredColumn<'a> = (ColumnId, ColumnValue<'a>, Option<Reference>);

fn stored_columns(row: &[u8]) -> impl Iterator<Item = Result<StoredColumn<'_>, EncodingError>> {
    let mut columns = RowReader::new(row).iter();
    std::iter::from_fn(move || {
        let before = columns.rest;
        let column = columns.next()?;
        let read = &before[..before.len() - columns.rest.len()];
        // The kind is in the low bits of the header's first byte.
        let reference = read.last_chunk().filter(|_| u64::from(read[0]) & KIND_MASK == REFERENCE).map(Reference::decode);
        Some(column.map(|(id, value)| (id, value, reference)))
    })
}

#[cfg(test)]
mod tests {
    use super::super::columns_equal;
    use super::*;

    const DOCUMENT: ColumnValue<'static> = ColumnValue::Bytes(b"a document of more than twenty bytes");

    fn row() -> Vec<u8> {
        let mut writer = RowWriter::new();
        [(1, ColumnValue::Int(7)), (40, DOCUMENT), (41, DOCUMENT)].into_iter().for_each(|(id, value)| writer.push(id, value));
        writer.finish()
    }

    #[test]
    fn a_value_becomes_a_reference_and_a_value_again() {
        let reference = Reference::new(36, [9; 16]);
        let apart = replace_columns(&row(), &[], &[(40, reference)]).unwrap();
        assert_eq!(references(&apart).unwrap(), [(40, reference)]);
        assert_eq!(apart[..9], [MARK, 11, 14, 0xbe, 2, 36, 0, 0, 0], "the stored form");
        let read = [1, 40, 41].map(|id| RowReader::new(&apart).find(id).unwrap().unwrap());
        assert_eq!(read, [ColumnValue::Int(7), ColumnValue::Int(reference.tag()), DOCUMENT]);
        assert_eq!(replace_columns(&apart, &[(40, DOCUMENT)], &[]).unwrap(), row());
    }

    #[test]
    fn validation_sees_a_changed_reference() {
        let [a, b] = [1, 2].map(|byte| replace_columns(&row(), &[], &[(40, Reference::new(36, [byte; 16]))]).unwrap());
        assert!(columns_equal(&a, &b, &[1, 41]).unwrap() && !columns_equal(&a, &b, &[40]).unwrap());
    }

    #[test]
    fn a_short_reference_is_an_error() {
        assert!(references(&[MARK, 14, 1, 2, 3]).is_err());
    }
}
