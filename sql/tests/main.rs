//! The integration tests of SQL on simulated clusters: one executable, with a module for each file.

mod adaptive_joins;
mod allocations;
mod client;
mod colocation;
mod consistency_check;
mod fixture;
mod forwarded_calls;
mod grown_tables;
mod indexes;
mod large_values;
mod plan_fuzz;
mod plans;
mod race_script;
mod regions;
mod released_api;
mod reported_settings;
mod rights;
mod routine_races;
mod row_races;
mod row_ttl;
mod schema_changes;
mod spread;
mod table_locks;
mod transaction_snapshots;
mod trips;
