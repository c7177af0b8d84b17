//! The integration tests of the models: one executable, with a module for each file.

mod exhaustive;
mod gateway_leases;
mod merging;
mod row_handover;
mod spilled_writes;
