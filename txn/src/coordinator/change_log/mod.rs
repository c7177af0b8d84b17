//! The gateway's part of change streams.
//!
//! ```text
//!   change_records  the records of one transaction
//!   recording       their way to the leaseholders
//! ```

pub(super) mod change_records;
pub(super) mod recording;
