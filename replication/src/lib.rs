//! Ranges: the key space cut into Raft groups, spread over nodes.
//!
//! ```text
//!   locality       the region and zone of a node
//!   span_config    where tables want their replicas, leases and range borders
//!   load_pattern   the key that halves the load of a range
//!   store_usage    the bytes and free space of a store
//!   api            what the layers above see: ids, descriptors, leases, commands, the traits both ways
//!   transport      the transport seam: ordered messages and calls between nodes, real (tonic) and simulated
//!   store          one node's replicas: workers that own their RawNodes outright, log writer, apply
//!   liveness       promises between nodes (L1–L3)
//!   closed         closed timestamps, sent by node outside the log; the lead of ranges that close ahead
//!   addressing     where a range is, itself data in ranges
//!   consistency    checksums of replicas compared
//!   node_status    health, load and duty of a node
//!   copysets       groups of nodes that share ranges only with each other
//!   allocator      the next change of replicas for one range, as a pure function
//!   registry       who is in the cluster: ids, joining, gossip, who is alive
//!   placement      which node holds which replica: up-replication, repair, balance
//! ```
//! No two of these modules import each other, directly or through others (`txn/src/layering.rs` checks both crates).

pub mod addressing;
pub mod allocator;
pub mod api;
pub(crate) mod closed;
pub mod consistency;
mod copysets;
#[cfg(test)]
#[path = "../../storage/src/forms.rs"]
mod forms;
mod hash;
pub(crate) mod liveness;
pub mod load_pattern;
mod locality;
mod node_status;
pub mod placement;
pub(crate) mod reach;
pub mod registry;
pub mod span_config;
pub mod store;
mod store_usage;
pub mod transport;

pub use liveness::LivenessConfig;
pub use store::{Store, StoreConfig};
