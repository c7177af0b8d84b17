//! Transactions that outgrow the gateway's memory.
//!
//! ```text
//!   spill          writes and locks become intents
//!   spilled_reads  the transaction reads them back (W1)
//!   page_writes    pages of a large UPDATE or DELETE (W7)
//!   packed_keys    many locks on absent keys
//! ```

pub(super) mod packed_keys;
pub(super) mod page_writes;
pub(super) mod spill;
pub(super) mod spilled_reads;
