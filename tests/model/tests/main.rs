//! The integration tests of the models: one executable, with a module for each file.

mod absent_keys;
mod closed_feed;
mod closed_record;
mod exhaustive;
mod gateway_leases;
mod ingest;
mod merging;
mod page_writes;
mod region_lag;
mod row_handover;
mod spilled_writes;
mod stream_positions;
