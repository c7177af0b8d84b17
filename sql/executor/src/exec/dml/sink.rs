//! Where the entries of changed rows go, and which effects each sink can take.
//!
//! | sink | for | unique keys |
//! |---|---|---|
//! | the transaction's buffer | any change | are locked and read first, or checked by the commit |
//! | pages at the leaseholder | a large UPDATE or DELETE (`page_writes`) | go through the buffer |
//! | a load, as intents or sorted files | many new rows (`exec::copy`) | are checked by the leaseholder |
//!
//! The transaction has conditions of its own: `Reader::read_page` and `Status::load_method` apply them.

use bytes::Bytes;
use meridian_storage::{Key, Version};
use meridian_txn::api::{Expect, KvError, LoadMethod, LoadSize, LoadTarget, LockStrength};

use super::effects::{Driver, RowRules};
use super::index_calls::computes_with_calls;
use super::sorted_writes::SortedWrites;
use super::writer::{Entry, TableWriter, UniqueKeys};
use crate::error::Result;
use crate::exec::context::{ExecContext, kv_error, table_of};
use crate::exec::{fk, large_values};
use crate::plan::expr::Expr;
use crate::types::Datum;

/// Takes the entries that [`RowRules::apply`] writes and deletes.
pub(crate) enum Sink<'s> {
    /// The buffer, and the present values of the unique keys that the changes need.
    Buffer(&'s mut UniqueKeys),
    /// The buffer. The commit checks that the unique keys are free.
    Unchecked,
    /// The secondary entries of a page whose rows are written.
    Page { known: &'s mut UniqueKeys, sorted: &'s mut SortedWrites, is_delete: bool },
    /// One list for each layout, and a last one for the chunks of large values.
    Load(&'s mut [EntryList]),
}

/// Entries of one index that wait to be sent.
#[derive(Default)]
pub(crate) struct EntryList {
    pub entries: Vec<(Key, Bytes)>,
    pub bytes: usize,
}

impl EntryList {
    pub fn push(&mut self, key: Key, value: Bytes) {
        self.bytes += key.len() + value.len();
        self.entries.push((key, value));
    }
}

impl Sink<'_> {
    /// `None`: the commit or the leaseholder checks unique keys.
    pub(super) fn known(&self) -> Option<&UniqueKeys> {
        match self {
            Sink::Buffer(known) | Sink::Page { known, .. } => Some(known),
            Sink::Unchecked | Sink::Load(_) => None,
        }
    }

    /// Whether the transaction has certainly deleted no row under the keys that it takes.
    pub(super) fn has_only_new_keys(&self) -> bool {
        matches!(self, Sink::Load(_))
    }

    /// An entry that contains its row's primary key belongs to that row alone, so it can wait for the end of the statement. So can the unique
    /// entries of a DELETE, unless their index is being built.
    fn sorter(&mut self, writer: &TableWriter, entry: &Entry) -> Option<&mut SortedWrites> {
        let Sink::Page { sorted, is_delete, .. } = self else { return None };
        (!writer.layouts[entry.layout].unique || *is_delete && !writer.is_building(entry)).then_some(sorted)
    }

    /// Notes the new value of a key, if a change needs it.
    fn update_known(&mut self, key: &Key, value: Option<&Bytes>) {
        if let Sink::Buffer(known) | Sink::Page { known, .. } = self
            && !known.is_empty()
            && let Some(present) = known.get_mut(key)
        {
            *present = value.cloned();
        }
    }

    pub(super) fn delete(&mut self, writer: &TableWriter, entry: &Entry, cx: &mut ExecContext<'_>) -> Result<()> {
        if let Some(sorted) = self.sorter(writer, entry) {
            return sorted.push(entry.layout, &entry.key, None);
        }
        self.update_known(&entry.key, None);
        cx.delete(entry.key.clone())
    }

    /// Writes an entry of `row`. `is_new`: the row did not have this key before.
    pub(super) fn put(
        &mut self,
        writer: &TableWriter,
        mut entry: Entry,
        is_new: bool,
        row: &[Datum],
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        if let Some(sorted) = self.sorter(writer, &entry) {
            return sorted.push(entry.layout, &entry.key, Some(&entry.value));
        }
        self.update_known(&entry.key, Some(&entry.value));
        let mut value = std::mem::take(&mut entry.value);
        if entry.layout == 0 {
            value = writer.with_xmin(self.store_large_values(writer, &entry.key, value, is_new, cx)?, cx)?;
        }
        match self {
            Sink::Load(lists) => lists[entry.layout].push(entry.key, value),
            Sink::Unchecked if entry.unique => {
                if !table_of(&writer.relation)?.foreign_keys.is_empty() {
                    fk::note_unchecked_key(&entry.key, cx);
                }
                cx.txn.put(entry.key.clone(), value, Expect::Absent).map_err(|error| match error {
                    KvError::KeyExists { .. } => writer.violation(&entry, row, cx),
                    other => kv_error(other),
                })?;
            }
            _ => cx.put(entry.key, value, Expect::AsRead)?,
        }
        Ok(())
    }

    /// Writes the chunks of a row's large values, and returns the row without them.
    fn store_large_values(&mut self, writer: &TableWriter, key: &Key, row: Bytes, is_new: bool, cx: &mut ExecContext<'_>) -> Result<Bytes> {
        let Sink::Load([.., chunks]) = self else { return large_values::store(key, row, is_new, &writer.large_columns, cx) };
        let Some(split) = large_values::split_new_row(key, &row, &writer.large_columns)? else { return Ok(row) };
        split.chunks.into_iter().for_each(|(key, chunk)| chunks.push(key, chunk));
        Ok(split.row.into())
    }
}

impl RowRules<'_> {
    /// Whether [`Sink::Unchecked`] may be used. A transaction that has met others waits for them with locks instead.
    pub(in crate::exec) fn may_leave_keys_to_commit(&self, cx: &ExecContext<'_>) -> bool {
        self.driver == Driver::WholeInsert && cx.autocommit && !cx.txn.status().has_restarted()
    }

    /// How a load of this size writes its rows.
    pub(in crate::exec) fn load_method(&self, target: &LoadTarget, size: LoadSize, cx: &ExecContext<'_>) -> LoadMethod {
        if self.writer.has_companions() {
            return LoadMethod::Buffer;
        }
        // The parents of a region key are looked up meanwhile. They may be in the same table, and files cannot be read until the load is complete.
        cx.txn.status().load_method(target, if self.writer.relation.region_key().is_some() { LoadSize::Small } else { size })
    }

    /// Whether [`Sink::Page`] can take the effects of an UPDATE with these `assignments`, or else of a DELETE. Their rows are written before
    /// their other effects are known, and get no row locks.
    pub(super) fn allows_pages(&self, assignments: Option<&[(u32, Expr)]>, strength: LockStrength, cx: &ExecContext<'_>) -> bool {
        let writer = self.writer;
        // Companions and images are written from the stored row.
        if writer.has_companions() || writer.keeps_images(cx) || computes_with_calls(self.checks) {
            return false;
        }
        // Only a row lock makes the search for children see those that were committed a moment ago (R2).
        let Some(assignments) = assignments else { return !writer.is_referenced() };
        let changes_unique_key = writer.layouts.iter().enumerate().any(|(at, layout)| at != 0 && layout.unique && self.covers(at));
        let region_key = writer.relation.region_key().map_or(&[][..], |(_, key)| &key.columns);
        let changes_parent = assignments.iter().any(|(column, _)| region_key.contains(column));
        let is_supported = strength < LockStrength::Update || cx.kv.version().allows(Version::EXACT_BULK_LOCKS);
        is_supported && !changes_parent && !(changes_unique_key && writer.is_referenced())
    }
}
