//! INSERT, UPDATE, DELETE, MERGE.
//!
//! ```text
//!   source batch → new rows → generated columns → NOT NULL, CHECK → unique keys (one batched locking get) → buffered writes → RETURNING
//! ```
//! The source never sees what the statement writes (`Txn::begin_statement`), so there is no Halloween problem; locking reads do see it, so that a
//! key inserted a moment ago by the same statement counts as there ([`written_rows`] keeps it from changing a row twice). Rows of a batch are applied one after the other, as PostgreSQL does,
//! over a map of the unique keys involved: `UPDATE t SET id = id + 1` meets the same conflicts.
//!
//! A statement with triggers or volatile functions writes row by row instead ([`reentry`]). A large UPDATE or DELETE writes whole pages (`page_writes`).
//!
//! A statement that is the whole transaction and fits one batch does not read the keys it inserts: it writes with [`Expect::Absent`] and the commit
//! decides. [`describe::unique_violation_of`] then names the constraint.

mod changed_keys;
pub mod checks;
pub(super) mod companions;
mod composite_values;
mod conflict;
pub mod delete;
pub(crate) mod index_calls;
pub mod insert;
pub mod key_changes;
mod key_locks;
pub(super) mod key_owners;
pub mod loader;
pub mod merge;
mod page_changes;
pub(super) mod page_writes;
pub mod recording;
pub mod reentry;
mod row_by_row;
pub(crate) mod row_writer;
mod sorted_writes;
mod stream_markers;
pub(super) mod unique_values;
pub mod update;
mod update_locks;
pub mod writer;
pub(crate) mod written_rows;

pub use describe::{describe_key, unique_violation_of};
pub use meridian_sql_catalog::key_description as describe;
pub use writer::TableWriter;
