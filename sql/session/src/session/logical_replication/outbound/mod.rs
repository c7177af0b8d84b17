//! Changes for consumers.
//!
//! ```text
//!   syntax commands   IDENTIFY_SYSTEM, CREATE_REPLICATION_SLOT, START_REPLICATION, …
//!   slots             positions that outlive connections, and the SQL functions for them
//!   slot_changes      the SQL functions that return the changes of a slot
//!   stream            polls for changes, and follows the catalog
//!   source            a published table at one time: where its rows are, and how to decode them
//!   window            the changes between two timestamps, with the rows that they replace, in the order of their commits
//!   sorted_changes    reads a window, and gives the changes that a consumer gets
//!   operations        which changes a publication gets that has only some of insert, update and delete
//!   row_filter        which rows a publication with a WHERE condition gets
//!   schema_change     a transaction that changes published tables, and may move their rows to other storage
//!   moved_rows        the difference between a table's rows before and after such a move
//!   writer_checks     transactions that cannot be published are refused
//!   transient_rows    rows that come to a key and go from it in one transaction
//!   unique_keys       updates that take a unique key from each other
//!   encoder           changes as messages
//! ```
//! **(O1) A stream has every committed change once, in the order of commit timestamps.** Each poll exports what lies between the end of the last
//! one and a timestamp that every clock has passed. By B1 nothing commits there afterwards.

mod commands;
mod encoder;
mod moved_rows;
mod operations;
mod row_filter;
mod schema_change;
mod slot_changes;
mod slots;
mod sorted_changes;
mod source;
mod stream;
mod syntax;
mod transient_rows;
mod unique_keys;
mod window;
mod writer_checks;

pub(in crate::session) use self::commands::ReplicationConnection;
pub(in crate::session) use self::slot_changes::read_changes;
pub(super) use self::slots::protect_slots;
pub(in crate::session) use self::slots::{SlotMoves, call_function, remove_slots_of, slot_statuses};
pub use self::stream::ChangeStream;
pub(in crate::session) use self::stream::Consumer;
use crate::cancel::CancelToken;
use crate::error::Result;

/// After so many rows without a message for the consumer, a loop calls [`yield_to_keepalives`].
const ROWS_BETWEEN_YIELDS: u64 = 10_000;

/// Called between two pieces of long work. One task does that work and sends the keepalives, and a local request need not wait.
async fn yield_to_keepalives(cancel: &CancelToken) -> Result<()> {
    tokio::task::yield_now().await;
    cancel.go_on().await
}
