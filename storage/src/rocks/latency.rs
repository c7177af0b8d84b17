//! How long the disk takes.

use meridian_clock::histogram::Histogram;

/// The duration of every log sync in this process: the write of the buffered log and its `fdatasync`.
pub static SYNC_DURATION: Histogram = Histogram::new();
