//! Strictly serializable transactions over ranges.
//!
//! ```text
//!   api            the types that SQL shares with this crate: reads, errors, scan programs
//!   kv             the store as SQL sees it: `Kv` begins each `Txn`
//!   node           the assembly of one node
//!   config         limits and periods
//!   coordinator    one transaction at its gateway: buffer, savepoints, read set, commit, the reply rule (T1, T3, C1–C11)
//!   router         range cache; batches grouped by range; local call or one RPC
//!   counter        numbers in order, for SQL's sequences: the rule and the row
//!   request        what coordinators and leaseholders say to each other
//!   leaseholder    latches, lock table, timestamp cache, evaluation, one proposal (T2)
//!   broadcast      requests to all nodes: hot ranges, a reload of span configurations
//!   read_counts    what closing timestamps ahead saves and costs for each span
//!   auto_reads     `local_reads = auto`: chooses the spans that close ahead
//!   borders        where ranges begin because somebody asked for it
//!   residency      ranges for tables whose rows may not be everywhere
//!   protect        open transactions keep what they read: protected timestamps, the horizon of collection
//!   system         cluster state for the control plane
//!   solo           a whole store in one process, without Raft, for tests and embedded use
//! ```
//! No two of these modules import each other, directly or through others (`layering`).
//!
//! The protocol is that of `ARCHITECTURE.md`, section "Transactions"; its rules T1–T3 and C1–C11 are named where the code upholds them.

pub mod api;
mod attempt;
mod auto_reads;
mod borders;
mod broadcast;
mod config;
mod coordinator;
mod counter;
mod digest;
#[cfg(test)]
#[path = "../../storage/src/forms.rs"]
mod forms;
mod kv;
#[cfg(test)]
mod layering;
mod leaseholder;
mod node;
pub mod offline;
mod protect;
mod read_counts;
mod record;
mod request;
mod residency;
mod router;
pub mod solo;
mod system;

pub use attempt::coordinator;
pub use borders::{forget_borders, keep_border, release_borders, split_for_good};
pub use config::{CacheKind, Config};
pub use coordinator::notifications::{Listener, Publication};
pub use coordinator::object_locks::ObjectLocks;
pub use coordinator::{
    BulkWrites, Declarations, KvRead, Reader, Routing, RowIdentity, RowLocks, SessionLocks, Snapshot, Status, Topology, Txn,
};
pub use kv::Kv;
pub use leaseholder::disk::read_pool::DiskReadGuard;
pub use leaseholder::{Leaseholders, RowCacheUsage};
pub use node::Foundation;
pub use read_counts::ReadCounts;
pub use record::staged_at;
pub use residency::prepare;
pub use router::SpanReads;
pub use system::System;
