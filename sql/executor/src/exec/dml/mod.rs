//! INSERT, UPDATE, DELETE, MERGE.
//!
//! ```text
//!   operator       the choice of a driver, and RETURNING
//!   drivers        insert, update, delete, merge, conflict    batches and point plans
//!                  row_by_row, row_writer, loader             statements with triggers or volatile functions; COPY
//!                  page_writes, page_changes                  large UPDATE and DELETE
//!   pipeline       the stages that every changed row passes
//!   effects        the rules; parts are in checks, index_calls, companions, update_locks, recording, stream_markers
//!   sink           where entries go: the buffer, pages, a load
//! ```
//! The source never sees what the statement writes (`Txn::begin_statement`), so there is no Halloween problem; locking reads do see it, so that a
//! key inserted a moment ago by the same statement counts as there ([`written_rows`] keeps it from changing a row twice). Rows of a batch are applied one after the other, as PostgreSQL does,
//! over a map of the unique keys involved: `UPDATE t SET id = id + 1` meets the same conflicts.
//!
//! A statement with triggers or volatile functions writes row by row instead ([`reentry`]).
//!
//! A statement that is the whole transaction and fits one batch does not read the keys it inserts: it writes with [`Expect::Absent`] and the commit
//! decides. [`describe::unique_violation_of`] then names the constraint.

mod changed_keys;
pub mod checks;
pub(super) mod companions;
mod composite_values;
mod conflict;
pub mod delete;
pub(crate) mod effects;
pub(crate) mod entry_arena;
pub(crate) mod index_calls;
pub mod insert;
pub mod key_changes;
mod key_locks;
pub(super) mod key_owners;
pub mod loader;
pub mod merge;
pub(super) mod operator;
mod page_changes;
pub(super) mod page_writes;
pub(crate) mod pipeline;
pub mod recording;
pub mod reentry;
mod row_by_row;
pub(crate) mod row_writer;
pub(crate) mod sink;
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
