//! Tests of real `meridian` processes: one executable, with a module for each file.
//!
//! Run them with `scripts/test NAME`, which gives each test a process and ports of its own. Within one process, the ports of two modules can collide.

mod advisory;
mod backup;
mod bad_input;
mod benchmarks;
mod catalog_queries;
mod clients;
mod clocks;
mod cluster;
mod combinations;
mod conflicts;
mod connections;
mod console;
mod copy;
mod crash;
mod damage;
mod differential;
mod disk_full;
mod domicile;
mod drivers;
mod encryption_at_rest;
mod everyday;
mod failover;
mod follow_load;
mod follower_reads;
mod founding;
mod fuzz;
mod growth;
mod heavy;
mod import;
mod isolation;
mod literals;
mod local_cluster;
mod logical_replication;
mod lost_majority;
mod lost_region;
#[path = "monitoring/main.rs"]
mod monitoring;
mod nodes;
mod other_nodes_sessions;
mod package;
mod psql;
mod random;
mod reference;
mod regions;
mod rights;
mod row_locks;
mod security;
mod sessions;
mod shell;
mod splits;
mod startup;
mod test_layout;
mod upgrade;
mod workloads;
