//! Concurrency control beyond the latches, the lock table and the timestamp cache.
//!
//! ```text
//!   lock_checks     whether a committing transaction still holds its locks (R1)
//!   changing_rows   which rows other transactions are changing (R8)
//!   row_handover    hands a contended row to its next writer (H1)
//!   span_claims     keeps writers from starving a scan
//!   recent          the latest writes, for validation
//!   tscache_budget  the memory of all timestamp caches of a node
//!   wait_timer      measures waits for other transactions
//! ```

pub(super) mod changing_rows;
pub(super) mod lock_checks;
pub(super) mod recent;
pub(super) mod row_handover;
pub(super) mod span_claims;
pub(super) mod tscache_budget;
pub(super) mod wait_timer;
