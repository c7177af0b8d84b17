//! Which node holds which replica.
//!
//! There is one way for a replica to come to be: a range begins with one replica, and its leaseholder adds others, one step at a time, as
//! nodes join; it replaces those of nodes that stay dead in the same way. Nothing is planned centrally. [`crate::allocator`] is the decision, a pure
//! function of a range and of what is known of the nodes; [`ReplicateQueue`] asks it for every range whose lease its node holds and carries
//! the answer out through [`crate::api::RangeAdmin`].
//!
//! ```text
//!   1. finish   a learner or joint configuration that somebody left behind
//!   2. hand on  the lease, if this node is to be stopped
//!   3. add      while there are fewer voters than wanted and than nodes allow
//!   4. replace  a voter on a dead node, on one that leaves, or where none may be
//!   5. remove   a voter beyond what is wanted: dead first, then what wishes and diversity miss least
//!   6. spread   swap a voter for one that stands where it is wanted, or on a node that makes the range survive more (region, then zone, then node),
//!               or in the copyset of the range
//!   7. prefer   move the lease to where it is wanted
//!   8. silent   replicas that do not vote: as many as wanted, where they are wanted
//!   9. balance  swap a voter from a node with more replicas or bytes, or with less room, to another of the same worth; or begin a move to an emptier copyset
//!  10. follow   move the lease to the voter from whose node (or at least region) clearly most requests come
//!  11. lease    move it to a voter whose node has clearly less to do, unless the load would fetch it back
//! ```
//! Before that, a range is split where the tables above want different things on both sides ([`Wishes`]), and one that is asked for much more than its share is split where
//! that halves its load ([`crate::load_pattern`]). When nothing is to be done, ranges that are small and quiet become one, save at [`crate::span_config::borders`] that a user asked for.

mod budget;
mod forecast;
mod merge_schedule;
mod queue;
mod removal_gate;
mod status;
mod steps;
#[cfg(test)]
mod tests;

pub use queue::{QueueOptions, ReplicateQueue};
pub use status::PlacementStatus;

pub use crate::allocator::{Action, Candidate, Policy, can_spare};
pub use crate::load_pattern::{LoadPattern, SPLIT_REQUESTS, classify_load};
pub use crate::span_config::Wishes;
