//! Snapshots other than the present one of the transaction's own gateway.
//!
//! ```text
//!   held_snapshots    those that cursors and outer statements still read
//!   lagged_snapshots  slightly in the past, for local_reads = regional
//!   snapshot_reads    moves a snapshot whose reads the commit does not validate
//!   leaf              scans that other nodes run for the transaction (E1 to E3)
//! ```

pub(super) mod held_snapshots;
pub(super) mod lagged_snapshots;
pub(super) mod leaf;
pub(super) mod snapshot_reads;
