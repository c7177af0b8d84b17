//! Tombstones by which a writer tells change streams what the versions of rows cannot.
//!
//! A marker is a key that never has a value. Scans skip it, and garbage collection removes it. Only a database with [`super::Definitions`] gets any.
//!
//! ```text
//!   row key ‖ KEY_LEFT          an update has given this row another primary key
//!   row key ‖ KEY_TAKEN         an update has given a row this primary key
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

const TRUNCATED: &[u8] = b"kR";

/// Whether writers in this database leave markers.
pub fn are_needed(catalog: &CatalogSnapshot, database: Oid) -> bool {
    catalog.databases.get(&database).is_some_and(|database| database.settings.iter().any(super::is_hidden))
}

/// The marker of this kind for a row.
pub fn of_row(key: &[u8], kind: u8) -> Key {
    [key, &[kind]].concat().into()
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
