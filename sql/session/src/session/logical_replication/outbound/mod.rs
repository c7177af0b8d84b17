//! Changes for consumers.
//!
//! ```text
//!   syntax commands   IDENTIFY_SYSTEM, CREATE_REPLICATION_SLOT, START_REPLICATION, …
//!   slot_changes      the SQL functions that return the changes of a slot
//!   stream            keepalives and feedback beside a reader
//!   slot_reader       reads a slot from versions, from the change log, or from one after the other
//!   log_job           the job that extends and trims the change log
//!   slots             positions that outlive connections, and the SQL functions for them
//!   slot_status       how far slots lag, and which are lost
//!   recorded_tables   makes writers record tables
//!   change_log        the changes that writers record, in the order of their commits
//!   versions          changes that are derived from the versions of rows
//!   positions         LSNs and timestamps, and their translation
//!   consumer frames   what a consumer asks for; the batches that it gets
//!   relation          the messages that describe tables and rows
//!   row_filter        which rows a publication with a WHERE condition gets
//! ```

mod change_log;
mod commands;
mod consumer;
mod frames;
mod log_job;
mod positions;
mod recorded_tables;
mod relation;
mod retention;
mod row_filter;
mod slot_changes;
mod slot_reader;
mod slot_status;
mod slots;
mod stream;
mod syntax;
mod versions;

pub(in crate::session) use self::change_log::{Recorders, SentMessages, current_position, emit_message};
pub(in crate::session) use self::commands::ReplicationConnection;
pub(in crate::session) use self::consumer::Consumer;
pub(in crate::session) use self::log_job::{change_log_jobs, run_change_log};
pub(in crate::session) use self::slot_changes::read_changes;
pub(super) use self::slot_status::protect_slots;
pub(in crate::session) use self::slot_status::slot_statuses;
pub(in crate::session) use self::slots::{SlotMoves, call_function, remove_slots_of};
pub use self::stream::ChangeStream;
use crate::cancel::CancelToken;
use crate::error::Result;

/// Called between two pieces of long work. One task does that work and sends the keepalives, and a local request need not wait.
async fn yield_to_keepalives(cancel: &CancelToken) -> Result<()> {
    tokio::task::yield_now().await;
    cancel.go_on().await
}
