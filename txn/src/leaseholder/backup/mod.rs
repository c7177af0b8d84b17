//! Reads for backups.
//!
//! ```text
//!   export         the versions of a span (B1)
//!   change_buffer  the keys that were written lately, which spare a poll its scan
//! ```

pub(super) mod change_buffer;
pub(super) mod export;
