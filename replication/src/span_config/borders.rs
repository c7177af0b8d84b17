//! Borders between ranges that somebody has asked for (`ALTER TABLE … SPLIT AT`). They stay until he takes them back, however small and quiet the ranges on both sides are.
//!
//! ```text
//!   0x02 ‖ 'b' ‖ key   → 1
//! ```
//! Nodes read these rows together with what tables want ([`super::Wishes`]).

use bytes::Bytes;
use meridian_storage::key::CLUSTER_PREFIX;
use meridian_storage::{Key, Span};

/// Where is noted that a range is to begin at `key`.
pub fn border_key(key: &[u8]) -> Key {
    Bytes::from([&[CLUSTER_PREFIX, b'b'][..], key].concat())
}

/// The notes of all borders in `span`.
pub fn border_rows(span: &Span) -> Span {
    Span { start: border_key(&span.start), end: border_key(&span.end) }
}

/// The border that a row is about.
pub(crate) fn border_of(row: &Key) -> Key {
    row.slice(border_key(&[]).len().min(row.len())..)
}
