//! The integration tests of transactions: one executable, with a module for each file.

mod backup;
mod basics;
mod bulk;
mod column_scans;
mod confined_keys;
mod constraint_reads;
mod counters;
mod disk_reads;
mod fill;
mod garbage;
mod histories;
mod ingest;
mod links;
mod many;
mod optimistic_reads;
mod outcomes;
mod page_writes;
mod protect;
mod row_locks;
mod session_locks;
mod slow_requests;
mod sorted_writes;
mod spill;
mod stale_routes;
mod table_locks;
mod unused_caches;
