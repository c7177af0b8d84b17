//! Numbers that are drawn outside of transactions.
//!
//! ```text
//!   counters            requests for the numbers of a counter
//!   count_queues        combines the requests for a remote counter
//!   following_counters  raises the counters of other regions after a draw (S6, S7)
//!   transaction_ids     transaction IDs, and which of them a snapshot sees (X1 to X3)
//! ```

pub(super) mod count_queues;
pub(crate) mod counters;
pub(crate) mod following_counters;
pub(super) mod transaction_ids;
