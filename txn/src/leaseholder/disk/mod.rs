//! Keeps slow reads off the shared threads.
//!
//! ```text
//!   paced      the engine for evaluations that must not take long
//!   misses     what an evaluation did not find in memory
//!   disk_wait  evaluates again once that is loaded
//!   read_pool  the threads that load it
//! ```

pub(super) mod disk_wait;
pub(super) mod misses;
pub(super) mod paced;
pub(crate) mod read_pool;
