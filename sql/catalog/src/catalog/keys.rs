//! Where things live in the key space.
//!
//! ```text
//!   TABLE_PREFIX ‖ be32 storage id ‖ be32 index id ‖ key columns…            → row / index entry
//!   TABLE_PREFIX ‖ be32 0 ‖ …                                               the catalog itself
//!   TABLE_PREFIX ‖ be32 1 ‖ be32 sequence oid                                a sequence's last value
//! ```
//! A [co-located](super::colocation) index has a bucket in front of these keys.
//! A primary entry's value holds every column (by column id) that its key does not give back exactly. A unique secondary entry
//! whose key has no NULL is `key columns → primary key columns + include columns`; any other secondary entry appends the primary key
//! columns to the key, and its value holds the include columns.

use meridian_storage::Key;
use meridian_storage::key::TABLE_PREFIX;

use super::descriptor::Oid;
use crate::types::{DataType, Datum};
use crate::value;

/// Storage id of the catalog.
pub const CATALOG_STORAGE: Oid = 0;
/// Storage id of sequence states.
pub const SEQUENCE_STORAGE: Oid = 1;

/// The prefix of all keys of a table.
pub fn table_prefix(storage: Oid) -> Vec<u8> {
    let mut key = Vec::with_capacity(9);
    key.push(TABLE_PREFIX);
    key.extend_from_slice(&storage.to_be_bytes());
    key
}

/// Where the catalog ends, and a range with it.
pub fn catalog_end() -> Key {
    table_prefix(SEQUENCE_STORAGE).into()
}

/// The prefix of all entries of an index.
pub fn index_prefix(storage: Oid, index: u32) -> Vec<u8> {
    let mut key = table_prefix(storage);
    key.extend_from_slice(&index.to_be_bytes());
    key
}

/// Where the guards of an index stand, as if they were another index.
pub const fn guard_index(index: u32) -> u32 {
    index | 1 << 31
}

/// The prefix of the entries that an index has of a partition, or of a region.
pub fn partition_prefix(storage: Oid, index: u32, number: i32) -> Vec<u8> {
    let mut prefix = index_prefix(storage, index);
    // An integer of a key has one form, which cannot fail.
    let _ = value::encode_key(&Datum::Int4(number), DataType::INT4, false, false, &mut prefix);
    prefix
}

/// Where a sequence keeps its state.
pub fn sequence_key(sequence: Oid) -> Key {
    let mut key = table_prefix(SEQUENCE_STORAGE);
    key.extend_from_slice(&sequence.to_be_bytes());
    key.into()
}
