//! Writes of large transactions, loads, restores and index builds.
//!
//! ```text
//!   spill            writes and locks of a running transaction as intents (W1 to W4)
//!   spilled_reads    the transaction reads them back
//!   early_intents    how other transactions read and lock beside them (W3, W5)
//!   page_writes      a page of rows that were not locked (W6, W7)
//!   ingest           versions without intents, for loads and restores (Y2, Y4, B2)
//!   fill             entries of a new index, beside the writers of its rows (F1)
//!   stored_versions  the newest versions of many ascending keys
//!   last_commits     whether a load delays other writers
//! ```

pub(super) mod early_intents;
pub(super) mod fill;
pub(super) mod ingest;
pub(super) mod last_commits;
pub(super) mod page_writes;
pub(super) mod spill;
pub(super) mod spilled_reads;
pub(super) mod stored_versions;
