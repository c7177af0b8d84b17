//! Where large values are stored: in chunks, in a hidden index of their table.
//!
//! ```text
//!   the key of the row, with INDEX for the id of its index ‖ be32 column id ‖ be32 number of the chunk
//! ```
//! So a chunk has the bucket, partition and region of its row. The row holds a reference (`meridian_storage::row`).

use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::{Key, Span};

use super::colocation::ordinary_key;
use super::descriptor::{ColumnDescriptor, TableDescriptor};
use super::keys::index_prefix;
use crate::types::DataType;

/// The id of the hidden index. No descriptor lists it.
pub const INDEX: u32 = 1 << 30;
/// A value of more bytes is stored apart.
pub(crate) const INLINE_BYTES_MAX: usize = meridian_clock::thresholds::INLINE_BYTES.usual();

/// The bytes behind the row's part of a chunk's key.
const SUFFIX_BYTES: usize = 8;
/// What the modifier of `varchar(n)` and `char(n)` adds to `n`, and the most bytes of a character.
const MODIFIER_OFFSET: i32 = 4;
const CHARACTER_BYTES: usize = 4;

/// Whether values of a built-in type can be stored apart. Those with OIDs cannot: a restore renumbers them in the rows.
fn is_eligible(ty: DataType) -> bool {
    match ty.element() {
        Some(element) => !(element.is_own() || element.is_oid_like() || element == DataType::ACLITEM),
        None => {
            let is_document = matches!(ty, DataType::BYTEA | DataType::JSON | DataType::JSONB | DataType::XML | DataType::TSVECTOR);
            is_document || ty.extension().is_some() || ty.is_string() && ty != DataType::NAME
        }
    }
}

/// Whether a column may have large values, as far as its descriptor tells. Every domain may.
pub fn may_be_large(column: &ColumnDescriptor) -> bool {
    let characters = usize::try_from(column.typmod.saturating_sub(MODIFIER_OFFSET)).ok().filter(|_| column.ty.is_string());
    let is_short = characters.is_some_and(|characters| characters <= INLINE_BYTES_MAX / CHARACTER_BYTES);
    let is_domain = column.ty.is_domain() || column.ty.is_own() && column.ty.element().is_some_and(DataType::is_domain);
    !(is_short || column.index_expression || column.is_virtual) && (is_domain || is_eligible(column.ty))
}

/// Whether a table may have chunks.
pub(crate) fn has_large_columns(table: &TableDescriptor) -> bool {
    table.columns.iter().any(may_be_large)
}

/// The ids of the columns whose large values a writer stores apart. Columns of the primary key and of foreign keys stay in the row.
pub fn columns(table: &TableDescriptor) -> Vec<u32> {
    let is_key =
        |id: u32| table.primary.keys.iter().any(|key| key.column == id) || table.foreign_keys.iter().any(|key| key.columns.contains(&id));
    let large = table.columns.iter().filter(|column| may_be_large(column) && is_eligible(column.ty.stored()));
    large.map(|column| column.id).filter(|id| !is_key(*id)).collect()
}

/// A copy of a key of a table, in another index.
pub(super) fn in_index(key: &[u8], index: u32) -> Option<Vec<u8>> {
    let end = key.len() - ordinary_key(key).len() + INDEX_PREFIX_BYTES;
    let mut copy = Vec::with_capacity(key.len() + SUFFIX_BYTES);
    copy.extend_from_slice(key);
    copy.get_mut(end - size_of::<u32>()..end)?.copy_from_slice(&index.to_be_bytes());
    Some(copy)
}

/// The key of a chunk. `None`: `row` is no key of a table.
pub fn chunk_key(row: &[u8], column: u32, number: u32) -> Option<Key> {
    let mut key = in_index(row, INDEX)?;
    key.extend(column.to_be_bytes().into_iter().chain(number.to_be_bytes()));
    Some(key.into())
}

/// The key of the row, the column and the number of a chunk of this table. `None`: it is no key of a chunk.
pub fn parse_chunk_key(table: &TableDescriptor, key: &[u8]) -> Option<(Key, u32, u32)> {
    let (rest, number) = key.split_last_chunk()?;
    let (row, column) = rest.split_last_chunk().filter(|_| ordinary_key(key).starts_with(&index_prefix(table.storage_id, INDEX)))?;
    Some((in_index(row, table.primary.id)?.into(), u32::from_be_bytes(*column), u32::from_be_bytes(*number)))
}

/// Where the chunks of a table lie, ascending.
pub fn spans(table: &TableDescriptor) -> Vec<Span> {
    let prefix = index_prefix(table.storage_id, INDEX);
    table.primary.buckets.map_or_else(|| vec![Span::prefix(prefix.clone())], |buckets| buckets.spans(&prefix))
}
