//! The leaseholder's part of change streams.
//!
//! ```text
//!   commit_entries  the positions of transactions (O2)
//!   commit_poll     finds the entries between two positions (O3)
//!   commit_index    the entries of one lease by position
//!   change_pieces   the recorded changes of those transactions
//! ```

pub(super) mod change_pieces;
pub(super) mod commit_entries;
pub(super) mod commit_index;
pub(super) mod commit_poll;
