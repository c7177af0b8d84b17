//! Loads that write a table's new storage as sorted files (`Txn::ingest`).
//!
//! ```text
//!   first rows ──▶ held until the load is known to be large ──▶ new storage? ──▶ sorted for each index ──▶ ingested
//!                                                               an empty table asks its session for some
//! ```

mod index_entries;
mod sorted_load;

use meridian_clock::thresholds::{BULK_LOAD_ROWS, INGEST_LOAD_BYTES};
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Scan};

pub(super) use self::sorted_load::SortedLoad;
use super::context::{ExecContext, ExecState, table_of};
use super::dml::writer::TableWriter;
use super::value;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::keys::{index_prefix, table_prefix};
use crate::catalog::new_storage::{is_ingestible, is_replaceable};
use crate::error::Result;
use crate::types::Datum;

/// Approximate bytes that the store adds to a key and its value.
const VERSION_OVERHEAD_BYTES: usize = 32;

pub(super) fn stored_bytes(key: &[u8], value: &[u8]) -> usize {
    key.len() + value.len() + VERSION_OVERHEAD_BYTES
}

pub(super) fn storage_prefix(relation: &RelationDescriptor) -> Result<Key> {
    Ok(table_prefix(table_of(relation)?.storage_id).into())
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

/// The first rows of a load, until it is decided how they are written.
#[derive(Default)]
pub(super) struct HeldRows {
    /// Each with its line.
    pub rows: Vec<(Option<u64>, Vec<Datum>)>,
    bytes: usize,
    /// The table has new storage, or may get some.
    is_candidate: bool,
}

impl HeldRows {
    /// `None`: loads of this table are not ingested. The records of a published table are stored beside intents.
    pub(crate) fn for_table(writer: &TableWriter, cx: &ExecContext<'_>) -> Option<Self> {
        (is_ingestible(&writer.relation) && !writer.has_companions() && matches!(writer.recorder(cx), Ok(None))).then(HeldRows::default)
    }

    /// `true`: [`Self::must_wait`] is due.
    pub fn push(&mut self, line: Option<u64>, row: Vec<Datum>) -> bool {
        self.bytes += value::row_size(&row);
        self.rows.push((line, row));
        self.is_large() || !self.is_candidate && self.rows.len() >= BULK_LOAD_ROWS.get()
    }

    pub fn is_large(&self) -> bool {
        self.bytes >= INGEST_LOAD_BYTES.get()
    }

    /// Whether the decision waits for more rows, or for the session.
    pub async fn must_wait(&mut self, relation: &RelationDescriptor, cx: &mut ExecContext<'_>) -> Result<bool> {
        if cx.txn.can_ingest(&storage_prefix(relation)?) {
            self.is_candidate = true;
            return Ok(!self.is_large());
        }
        if cx.state.written.new_storage == StorageRequest::Refused {
            return Ok(false);
        }
        // The table's lock would stop the writers of the tables that its foreign keys connect it with.
        let is_alone = relation.table().is_some_and(|table| table.foreign_keys.is_empty() && table.referenced_by.is_empty());
        self.is_candidate = self.is_candidate || is_alone && is_replaceable(&cx.catalog, relation) && is_empty(relation, cx).await?;
        if self.is_candidate && self.is_large() {
            cx.state.written.new_storage = StorageRequest::Pending(relation.id);
        }
        Ok(self.is_candidate)
    }
}

/// Whether the statement sees no row. The transaction does not depend on that.
async fn is_empty(relation: &RelationDescriptor, cx: &mut ExecContext<'_>) -> Result<bool> {
    let table = table_of(relation)?;
    let (span, direction) = (Span::prefix(index_prefix(table.storage_id, table.primary.id)), Direction::Forward);
    let statement = cx.txn.statement_state();
    cx.txn.glance(true);
    let page =
        cx.scan(Scan { span, direction, columns: Columns::Existence, limit_rows: 1, limit_bytes: 0, program: None, lock: None }).await;
    cx.txn.resume_statement(statement);
    page.map(|page| page.rows.is_empty() && page.resume.is_none())
}
