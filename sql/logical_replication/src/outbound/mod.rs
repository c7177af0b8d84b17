//! Changes for consumers.
//!
//! ```text
//!   syntax            IDENTIFY_SYSTEM, CREATE_REPLICATION_SLOT, START_REPLICATION, …
//!   slot_changes      the SQL functions that return the changes of a slot
//!   stream            keepalives and feedback beside a reader
//!   slot_reader       reads a slot from versions, from the change log, or from one after the other
//!   retention         what the change log keeps for slots
//!   slots             positions that outlive connections, and the SQL functions for them
//!   slot_status       how far slots lag, and which are lost
//!   change_log        the changes that writers record, in the order of their commits
//!   versions          changes that are derived from the versions of rows
//!   positions         LSNs and timestamps, and their translation
//!   consumer frames   what a consumer asks for; the batches that it gets
//!   relation          the messages that describe tables and rows
//!   row_filter        which rows a publication with a WHERE condition gets
//! ```

pub mod change_log;
pub mod consumer;
mod frames;
pub mod positions;
mod relation;
pub mod retention;
mod row_filter;
pub mod slot_changes;
pub mod slot_reader;
pub mod slot_status;
pub mod slots;
mod stream;
pub mod syntax;
mod versions;

pub(crate) use self::slot_status::protect_slots;
pub use self::stream::ChangeStream;
use crate::cancel::CancelToken;
use crate::error::Result;

/// Called between two pieces of long work. One task does that work and sends the keepalives, and a local request need not wait.
async fn yield_to_keepalives(cancel: &CancelToken) -> Result<()> {
    tokio::task::yield_now().await;
    cancel.go_on().await
}
