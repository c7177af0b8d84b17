//! Tombstones by which a writer tells change streams what the versions of rows cannot.
//!
//! A marker is a key that never has a value. Scans skip it, and garbage collection removes it. Only a database with [`super::Definitions`] gets any.
//!
//! ```text
//!   row key ‖ ROW_EVENT ‖ be64 number ‖ be32 piece ‖ bytes ‖ kind     a row has come to this key, or gone from it
//!   CATALOG ‖ "kR" ‖ be32 oid                                         TRUNCATE has emptied this table or partition
//!   CATALOG ‖ "kN" ‖ be32 oid                                         a load has given this empty table new storage; in every database
//! ```
//! Events are numbered in the order in which they happen. Two need no marker, because the versions of the key tell them: an insert at a key that the
//! transaction has not used, and the delete of a row that it has not written. A row that goes leaves its value in `bytes` if it may be a new one.

use meridian_storage::{Key, Span};

use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::catalog_key;

/// An insert has given the key a row.
pub const INSERTED: u8 = 0x10;
/// An update has given a row this primary key.
pub const KEY_TAKEN: u8 = 0x11;
/// The key's row is deleted.
pub const DELETED: u8 = 0x12;
/// An update has given the key's row another primary key.
pub const KEY_LEFT: u8 = 0x13;
/// The next piece has more of the row's value, and the last one has the event's kind.
pub const MORE: u8 = 0x14;

/// The length of an event's number and piece.
pub const POSITION_BYTES: usize = size_of::<u64>() + size_of::<u32>();

const ROW_EVENT: u8 = 0xFB;
/// The last byte of the marker of `RowIdentity::mark_if_replaced`, which every database gets.
const REPLACED: u8 = 0xFE;
const PIECE_BYTES: usize = 1024;

const TRUNCATED: &[u8] = b"kR";
const LOADED: &[u8] = b"kN";

/// Whether writers in this database leave markers.
pub fn are_needed(catalog: &CatalogSnapshot, database: Oid) -> bool {
    catalog.databases.get(&database).is_some_and(|database| database.replication != super::Definitions::default())
}

/// The marker that `RowIdentity::mark_if_replaced` writes.
pub fn of_replacement(key: &[u8]) -> Key {
    [key, &[REPLACED]].concat().into()
}

/// The markers of one event at `key`, ascending.
pub fn of_event(key: &[u8], number: u64, kind: u8, row: &[u8]) -> impl Iterator<Item = Key> {
    let pieces = row.len().div_ceil(PIECE_BYTES).max(1);
    (0..pieces).map(move |piece| {
        let bytes = &row[piece * PIECE_BYTES..row.len().min((piece + 1) * PIECE_BYTES)];
        let end = if piece + 1 == pieces { kind } else { MORE };
        [key, &[ROW_EVENT], &number.to_be_bytes(), &(piece as u32).to_be_bytes(), bytes, &[end]].concat().into()
    })
}

/// One marker of an event.
pub struct EventPiece<'m> {
    /// Orders the pieces of a key.
    pub position: &'m [u8; POSITION_BYTES],
    /// A part of the row's value.
    pub bytes: &'m [u8],
    /// The event's kind, or [`MORE`].
    pub kind: u8,
}

/// Decodes what a marker has behind its row's key. `None`: it is no marker of an event.
pub fn event_piece(suffix: &[u8]) -> Option<EventPiece<'_>> {
    let (position, rest) = suffix.strip_prefix(&[ROW_EVENT])?.split_first_chunk()?;
    let (kind, bytes) = rest.split_last()?;
    Some(EventPiece { position, bytes, kind: *kind })
}

pub(in crate::catalog) fn of_truncation(relation: Oid) -> Key {
    catalog_key(&[TRUNCATED, &relation.to_be_bytes()].concat())
}

/// Where the markers of TRUNCATE are.
pub fn truncations() -> Span {
    Span::prefix(catalog_key(TRUNCATED))
}

/// The marker of an empty table that gets new storage.
pub fn of_load(relation: Oid) -> Key {
    catalog_key(&[LOADED, &relation.to_be_bytes()].concat())
}

/// Where those markers are.
pub fn loads() -> Span {
    Span::prefix(catalog_key(LOADED))
}

/// The relation of a marker in [`truncations`] or [`loads`].
pub fn truncated_relation(marker: &[u8]) -> Option<Oid> {
    marker.last_chunk().copied().map(Oid::from_be_bytes)
}
