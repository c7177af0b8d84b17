//! The executor over a real transactional store in one process, with plans made by hand.

mod columns;
mod dml;
pub(super) mod fixture;
mod ordered_calls;
mod properties;
mod reads;
mod settling;
mod skip_scans;
mod windows;
