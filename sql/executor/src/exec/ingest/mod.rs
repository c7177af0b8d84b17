//! Loads that write a table's new storage as sorted files (`BulkWrites::ingest`).
//!
//! ```text
//!   first rows ──▶ held until the load is known to be large ──▶ new storage? ──▶ sorted for each index ──▶ ingested
//!                                                               an empty table asks its session for some
//! ```

mod index_entries;
mod sorted_load;

use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Columns, LoadTarget, Scan, Validation};

pub(super) use self::sorted_load::SortedLoad;
use super::context::{ExecContext, ExecState, table_of};
use crate::catalog::colocation::index_spans;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::keys::table_prefix;
use crate::catalog::new_storage::{is_replaceable, load_target};
use crate::error::Result;

/// Approximate bytes that the store adds to a key and its value.
const VERSION_OVERHEAD_BYTES: usize = 32;

pub(super) fn stored_bytes(key: &[u8], value: &[u8]) -> usize {
    key.len() + value.len() + VERSION_OVERHEAD_BYTES
}

pub(super) fn storage_of(relation: &RelationDescriptor) -> Result<LoadTarget> {
    let table = table_of(relation)?;
    Ok(load_target(table_prefix(table.storage_id), table.primary.buckets))
}

/// Whether a statement may pause so that its session can give an empty table new storage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StorageRequest {
    #[default]
    Refused,
    Allowed,
    Pending(Oid),
}

impl ExecState {
    /// Lets the statement ask for new storage, once.
    pub fn allow_storage_request(&mut self) {
        self.written.new_storage = StorageRequest::Allowed;
    }

    /// Whether the statement waits for [`Self::take_storage_request`].
    pub fn has_storage_request(&self) -> bool {
        matches!(self.written.new_storage, StorageRequest::Pending(_))
    }

    /// The empty table that should get new storage. The statement goes on with or without it.
    pub fn take_storage_request(&mut self) -> Option<Oid> {
        let StorageRequest::Pending(table) = self.written.new_storage else { return None };
        self.written.new_storage = StorageRequest::Refused;
        Some(table)
    }
}

/// Whether the statement may still ask for new storage, and sees no row in the table. The transaction does not depend on that.
pub(super) async fn may_get_storage(relation: &RelationDescriptor, cx: &mut ExecContext<'_>) -> Result<bool> {
    if cx.state.written.new_storage == StorageRequest::Refused || !is_replaceable(relation) {
        return Ok(false);
    }
    let (table, direction) = (table_of(relation)?, Direction::Forward);
    let first_row = |span| Scan { span, direction, columns: Columns::Existence, limit_rows: 1, limit_bytes: 0, program: None, lock: None };
    let pages = cx.validating(Validation::Never).scan_many(index_spans(table, &table.primary).into_iter().map(first_row).collect()).await?;
    Ok(pages.iter().all(|page| page.rows.is_empty() && page.resume.is_none()))
}

/// Has the statement pause for new storage. `false`: it has done so already.
pub(super) fn request_storage(relation: &RelationDescriptor, cx: &mut ExecContext<'_>) -> bool {
    let request = &mut cx.state.written.new_storage;
    if *request != StorageRequest::Refused {
        *request = StorageRequest::Pending(relation.id);
    }
    *request != StorageRequest::Refused
}
