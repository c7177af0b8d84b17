//! Tombstones by which a writer tells change streams what the versions of rows cannot.
//!
//! A marker is a key that never has a value. Scans skip it, and garbage collection removes it. Only a database with [`super::Definitions`] gets any.
//!
//! ```text
//!   row key ‖ KEY_LEFT          an update has given this row another primary key
//!   row key ‖ KEY_TAKEN         an update has given a row this primary key
//!   row key ‖ IMAGE ‖ be64 image ‖ be32 piece ‖ bytes ‖ MORE or IMAGE     a piece of a deleted row, which the transaction may have inserted
//!   CATALOG ‖ "kR" ‖ be32 oid   TRUNCATE has emptied this table or partition
//! ```

use meridian_storage::{Key, Span};

use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::catalog_key;

/// The last byte of the marker at a row's old key.
pub const KEY_LEFT: u8 = 0xFC;
/// The last byte of the marker at a row's new key.
pub const KEY_TAKEN: u8 = 0xFD;
/// The last byte of the marker of `KvTxn::mark_if_replaced`, which every database gets: the row was deleted, and another was written.
pub const REPLACED: u8 = 0xFE;

/// The first byte behind the row's key in every piece of an image, and the last byte of its last piece.
pub const IMAGE: u8 = 0xFB;
/// The last byte of the other pieces.
const MORE: u8 = 0xFA;
const PIECE_BYTES: usize = 1024;

const TRUNCATED: &[u8] = b"kR";

/// Whether writers in this database leave markers.
pub fn are_needed(catalog: &CatalogSnapshot, database: Oid) -> bool {
    catalog.databases.get(&database).is_some_and(|database| database.settings.iter().any(super::is_hidden))
}

/// The marker of this kind for a row.
pub fn of_row(key: &[u8], kind: u8) -> Key {
    [key, &[kind]].concat().into()
}

/// The markers that hold `row`, ascending. `image` tells apart the rows that one transaction deletes at `key`.
pub fn of_image(key: &[u8], image: u64, row: &[u8]) -> impl Iterator<Item = Key> {
    let pieces = row.len().div_ceil(PIECE_BYTES).max(1);
    (0..pieces).map(move |piece| {
        let bytes = &row[piece * PIECE_BYTES..row.len().min((piece + 1) * PIECE_BYTES)];
        let end = if piece + 1 == pieces { IMAGE } else { MORE };
        [key, &[IMAGE], &image.to_be_bytes(), &(piece as u32).to_be_bytes(), bytes, &[end]].concat().into()
    })
}

/// The bytes in a piece of an image, and whether it is the last. `suffix` is what a marker has behind its row's key.
pub fn image_piece(suffix: &[u8]) -> Option<(&[u8], bool)> {
    let (end, bytes) = suffix.strip_prefix(&[IMAGE])?.get(size_of::<u64>() + size_of::<u32>()..)?.split_last()?;
    Some((bytes, *end == IMAGE))
}

pub(in crate::catalog) fn of_truncation(relation: Oid) -> Key {
    catalog_key(&[TRUNCATED, &relation.to_be_bytes()].concat())
}

/// Where the markers of TRUNCATE are.
pub fn truncations() -> Span {
    Span::prefix(catalog_key(TRUNCATED))
}

/// The relation of a marker in [`truncations`].
pub fn truncated_relation(marker: &[u8]) -> Option<Oid> {
    marker.last_chunk().copied().map(Oid::from_be_bytes)
}
