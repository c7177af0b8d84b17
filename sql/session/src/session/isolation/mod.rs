//! What a transaction sees and locks, and how it begins again.
//!
//! ```text
//!   catalog_view  its catalog
//!   locking       its locks on tables and other objects
//!   lock_table    LOCK TABLE
//!   checkpoint    the state that a rollback restores
//!   retry         retries inside the server
//!   starvation    a large statement beside steady writers
//!   past          snapshots for dumps of the past
//!   stale_reads   snapshots with bounded staleness
//!   region_lag    snapshots of local_reads = regional (RL1 to RL5)
//! ```

pub(super) mod catalog_view;
pub(super) mod checkpoint;
pub(super) mod lock_table;
pub(super) mod locking;
pub(super) mod past;
pub(super) mod region_lag;
pub(super) mod retry;
pub(super) mod stale_reads;
pub(super) mod starvation;
