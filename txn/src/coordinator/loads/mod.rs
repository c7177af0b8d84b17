//! Writes into storage that no other transaction reads yet, and bulk work outside of transactions.
//!
//! ```text
//!   ingest          loads without intents
//!   new_storage     the transaction reads those rows back (Y3)
//!   storage_owners  the cleanup of failed loads (Y5)
//!   private_spans   reads of new tables, which need no request
//!   fill            entries of a new index
//!   backup          versions for backups, and rows of restores
//! ```

pub(super) mod backup;
pub(crate) mod fill;
pub(super) mod ingest;
pub(super) mod new_storage;
pub(super) mod private_spans;
pub(super) mod storage_owners;
