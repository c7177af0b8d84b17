//! The integration tests of the storage engine: one executable, with a module for each file.

mod damage;
mod disk_reads;
mod encryption;
mod engine_conformance;
mod ingest;
