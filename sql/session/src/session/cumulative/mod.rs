//! Cumulative statistics: statements, databases, tables, and the progress of long commands. `docs/monitoring/statistics.md` lists the views.
//!
//! ```text
//!   statement ends ──▶ the session's slot ──▶ the node's totals ──▶ report ──▶ view on any node
//!                      its own lock           when a view is read, the slot is full, or the session ends
//!
//!   normalize   query ids, and texts without constants
//!   describe    the text and plan that are kept of a statement
//!   recorder    measures the statements of one session; the log of slow statements
//!   node        slots, totals, eviction, resets
//!   cluster     asks the other nodes for their reports, and has them reset
//!   progress    shows a long command while it runs
//! ```
//! A repeated statement with a cached plan does not hash its text, reads no clock of its own, and takes only the locks of its slot. It allocates only after a
//! drain, or when its time falls into a new bucket of its histogram. Nothing is stored: a node that restarts begins at zero.

mod cluster;
mod describe;
mod node;
mod normalize;
mod progress;
mod recorder;

pub(super) use cluster::{Reply, Request};
pub(super) use describe::PlanIdentity;
pub(super) use node::NodeStatistics;
#[cfg(test)]
pub(super) use node::Reset;
pub(super) use recorder::SessionStatistics;
