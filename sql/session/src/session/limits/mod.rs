//! When statements may run, and for how long.
//!
//! ```text
//!   admission_control  the queue for overloaded processors
//!   memory_admission   the memory that a statement reserves
//!   role_limits        concurrency and rate limits of roles
//!   timeouts           the deadlines of statements and transactions
//! ```

pub(crate) mod admission_control;
pub(super) mod memory_admission;
pub(crate) mod role_limits;
pub(super) mod timeouts;
