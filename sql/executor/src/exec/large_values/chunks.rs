//! A value as chunks, and back.
//!
//! Each chunk holds [`CHUNK_BYTES`] of the value, the last one the rest. It is stored as a row of two columns: the tag of the value, and the bytes, which
//! are an LZ4 block if that is smaller by a tenth.

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_storage::Key;
use meridian_storage::row::{ColumnValue, Reference, RowReader, RowWriter};
use meridian_txn::api::{Columns, Get, Got, Locking, ReadOptions};
use meridian_txn::{KvRead as _, Txn};
use sha2::{Digest as _, Sha256};

use crate::cancel::CancelToken;
use crate::catalog::large_values::chunk_key;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::kv_error;

/// Stored references rest on this size, so it must not change.
const CHUNK_BYTES: usize = 128 << 10;
/// The most bytes of a value.
const VALUE_BYTES_MAX: usize = 256 << 20;
/// The most bytes and chunks of one request.
const REQUEST_BYTES: usize = 8 << 20;
const REQUEST_CHUNKS: usize = 1024;

/// The columns of a chunk. No table has these ids.
const TAG: u32 = 1 << 30;
const PLAIN: u32 = TAG + 1;
const COMPRESSED: u32 = TAG + 2;

/// A value that is stored apart.
#[derive(Clone, Debug)]
pub(crate) struct Stored {
    /// The key of its row.
    pub row: Key,
    pub column: u32,
    pub reference: Reference,
}

/// `54000` if the value is too large.
pub(crate) fn reference_of(value: &[u8]) -> Result<Reference> {
    if value.len() > VALUE_BYTES_MAX {
        let message = format!("a value of {} bytes is larger than the {VALUE_BYTES_MAX} bytes that a column may take", value.len());
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let digest = Sha256::digest(value);
    Ok(Reference::new(value.len() as u32, std::array::from_fn(|at| digest[at])))
}

/// How many chunks a value has.
pub(crate) fn count(reference: Reference) -> u32 {
    reference.length.div_ceil(CHUNK_BYTES as u32)
}

pub(super) fn key(row: &[u8], column: u32, number: u32) -> Result<Key> {
    chunk_key(row, column, number).ok_or_else(|| SqlError::internal("a large value outside of a table"))
}

/// The chunks of a value, in order.
pub(super) fn encode(value: &[u8], reference: Reference) -> impl Iterator<Item = Bytes> {
    value.chunks(CHUNK_BYTES).map(move |plain| {
        let compressed = lz4_flex::block::compress(plain);
        let (column, bytes) =
            if compressed.len() < plain.len() - plain.len() / 10 { (COMPRESSED, &compressed[..]) } else { (PLAIN, plain) };
        let mut chunk = RowWriter::with_capacity(bytes.len() + 32);
        chunk.push(TAG, ColumnValue::Int(reference.tag()));
        chunk.push(column, ColumnValue::Bytes(bytes));
        chunk.finish().into()
    })
}

/// Whether a chunk is one of this value.
pub(crate) fn belongs_to(chunk: &[u8], reference: Reference) -> bool {
    RowReader::new(chunk).find(TAG).is_ok_and(|tag| tag == Some(ColumnValue::Int(reference.tag())))
}

/// Appends the next chunk to a value. `None`: it is one of another value, or damaged.
fn append(value: &mut Vec<u8>, chunk: &[u8], reference: Reference) -> Option<()> {
    let (start, end) = (value.len(), (value.len() + CHUNK_BYTES).min(reference.length as usize));
    let is_right = belongs_to(chunk, reference) || Control::ChunkTags.is_off();
    match RowReader::new(chunk).iter().nth(1).filter(|_| is_right)?.ok()? {
        (PLAIN, ColumnValue::Bytes(bytes)) => value.extend_from_slice(bytes),
        (COMPRESSED, ColumnValue::Bytes(bytes)) => {
            value.resize(end, 0);
            let length = lz4_flex::block::decompress_into(bytes, &mut value[start..]).ok()?;
            value.truncate(start + length);
        }
        _ => return None,
    }
    (value.len() == end).then_some(())
}

/// Reads values, in order. `None`: a chunk of that value is missing. The transaction depends on the references in the rows, and not on these reads.
pub(crate) async fn read(values: &[Stored], lock: Option<Locking>, txn: &mut Txn, cancel: &CancelToken) -> Result<Vec<Option<Vec<u8>>>> {
    let length = |at: usize| values[at].reference.length as usize;
    let mut found: Vec<_> = (0..values.len()).map(|at| (length(at) <= VALUE_BYTES_MAX).then(Vec::new)).collect();
    let chunks: Vec<(usize, u32)> = (0..values.len()).flat_map(|at| (0..count(values[at].reference)).map(move |n| (at, n))).collect();
    let mut chunks = chunks.into_iter();
    loop {
        let (mut owners, mut gets, mut bytes) = (Vec::new(), Vec::new(), 0);
        while bytes < REQUEST_BYTES
            && gets.len() < REQUEST_CHUNKS
            && let Some((at, number)) = chunks.find(|(at, _)| found[*at].is_some())
        {
            gets.push(Get { key: key(&values[at].row, values[at].column, number)?, columns: Columns::All, lock });
            owners.push(at);
            bytes += length(at).min(CHUNK_BYTES);
        }
        if gets.is_empty() {
            return Ok(found);
        }
        let answers =
            cancel.run(txn.reader(ReadOptions::UNVALIDATED).get(gets)).await?.or_else(|error| cancel.check().and(Err(kv_error(error))))?;
        for (at, got) in owners.into_iter().zip(answers) {
            let (Some(mut value), Got::Value(Some(chunk))) = (found[at].take(), got) else { continue };
            value.reserve_exact(length(at) - value.len());
            found[at] = append(&mut value, &chunk, values[at].reference).map(|()| value);
        }
    }
}

/// `XX001` for a value whose chunks are not there.
pub(crate) fn missing(value: &Stored) -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, format!("missing chunk of a large value in column number {}", value.column))
        .hint("meridian check names the row.")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(chunks: impl Iterator<Item = Bytes>, reference: Reference) -> Option<Vec<u8>> {
        chunks.into_iter().try_fold(Vec::new(), |mut value, chunk| append(&mut value, &chunk, reference).map(|()| value))
    }

    #[test]
    fn values_come_back_and_only_repetitive_ones_are_compressed() {
        let noise = (0..10_000_u32).flat_map(|n| Sha256::digest(n.to_be_bytes()).to_vec()).collect();
        for (value, is_compressed) in [(noise, false), (vec![7; 2 * CHUNK_BYTES], true), (vec![7], false)] {
            let reference = reference_of(&value).unwrap();
            assert_eq!(encode(&value, reference).count(), count(reference) as usize);
            assert_eq!(encode(&value, reference).map(|chunk| chunk.len()).sum::<usize>() < value.len() / 2, is_compressed);
            assert_eq!(decode(encode(&value, reference), reference), Some(value));
        }
    }

    #[test]
    fn chunks_of_another_value_are_refused() {
        let (old, new) = (reference_of(b"old").unwrap(), reference_of(b"new").unwrap());
        assert_eq!(decode(encode(b"old", old), new), None);
    }

    #[test]
    fn the_hash_of_stored_references_stays() {
        assert_eq!(reference_of(b"abc").unwrap().hash[..4], [0xba, 0x78, 0x16, 0xbf]);
    }
}
