//! The integration tests of the storage engine: one executable, with a module for each file.

mod damage;
mod engine_conformance;
