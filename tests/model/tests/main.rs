//! The integration tests of the models: one executable, with a module for each file.

mod absent_keys;
mod exhaustive;
mod gateway_leases;
mod merging;
mod row_handover;
mod spilled_writes;
