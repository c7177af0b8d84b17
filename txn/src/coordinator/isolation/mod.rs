//! What the levels below SERIALIZABLE need besides snapshots.
//!
//! ```text
//!   row_locks         the check of locks at the commit, and their early release (R1, R2)
//!   changed_rows      rows that change before they are locked (R3, R4, R6)
//!   constraint_reads  reads that are validated at every level (R5)
//!   overlaid_rows     buffered writes that are read after their lock was lost (R7)
//! ```

pub(super) mod changed_rows;
pub(super) mod constraint_reads;
pub(super) mod overlaid_rows;
pub(super) mod row_locks;
