//! What the writers of one table know of it and of its indexes. [`super::effects`] has the rules that use it.

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::LINEAR_KNOWN_KEYS;
use meridian_txn::api::{ChangedSince, Columns, Get, Got, LockStrength, Validation};
use rustc_hash::FxHashMap;

use super::describe::unique_violation;
use super::key_locks::KeyLocks;
use super::key_owners;
use crate::catalog::descriptor::{IndexDescriptor, IndexKey, IndexState, RelationDescriptor};
use crate::error::{Result, SqlError};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::scan::layout::{EntryReader, IndexLayout, index_of};
use crate::exec::transaction_id;
use crate::plan::node::RowChecks;
use crate::types::Datum;

/// Writes rows of one table.
pub struct TableWriter {
    /// The table.
    pub relation: Arc<RelationDescriptor>,
    /// Layouts: the primary index first, then the others in catalog order.
    pub layouts: Vec<IndexLayout>,
    /// Reads whole rows from primary entries.
    pub reader: EntryReader,
    /// The primary key is generated and cannot collide.
    pub hidden_key: bool,
    /// The place of each index among the layouts, with that of each column that stands for one of its expressions. Rows are stored without them.
    pub(super) expressions: Vec<(usize, usize)>,
    /// Places among the layouts of the unique indexes that are still being built.
    building: Vec<usize>,
    /// Places among the layouts of the indexes that have companions.
    pub(super) companions: Vec<usize>,
    /// Rows are stored with the ID of their transaction.
    records_xmin: bool,
    /// The ids of the columns whose large values are stored apart.
    pub(crate) large_columns: Vec<u32>,
}

/// One index entry of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Which layout.
    pub layout: usize,
    /// Its key.
    pub key: Bytes,
    /// Its value.
    pub value: Bytes,
    /// No other row may have this key.
    pub unique: bool,
}

/// Entries of a row by key, which tells the index too. A row has few, unless there are inverted indexes.
pub(super) enum ByKey<'e> {
    Few(&'e [Entry]),
    Many(FxHashMap<&'e Bytes, &'e Entry>),
}

impl<'e> ByKey<'e> {
    pub fn new(entries: &'e [Entry]) -> Self {
        if entries.len() <= LINEAR_KNOWN_KEYS.get() {
            ByKey::Few(entries)
        } else {
            ByKey::Many(entries.iter().map(|entry| (&entry.key, entry)).collect())
        }
    }

    pub fn get(&self, key: &Bytes) -> Option<&'e Entry> {
        match self {
            ByKey::Few(entries) => entries.iter().find(|entry| entry.key == *key),
            ByKey::Many(entries) => entries.get(key).copied(),
        }
    }
}

/// Unique keys that rows of a batch move to, with their present values: read under lock, then kept up to date.
pub(crate) type UniqueKeys = FxHashMap<Bytes, Option<Bytes>>;

impl TableWriter {
    /// For a table.
    pub(crate) fn new(relation: &Arc<RelationDescriptor>) -> Result<Self> {
        let table = table_of(relation)?;
        let layouts = table.kept_indexes().map(|i| IndexLayout::new(table, i)).collect::<Result<Vec<_>>>()?;
        let all: Vec<u32> = table.columns.iter().map(|c| c.id).collect();
        let reader = layouts[0].reader(table, &all)?;
        let is_hidden = |key: &IndexKey| table.column(key.column).is_some_and(|column| column.hidden);
        let hidden_key = table.primary.keys.iter().all(is_hidden) || layouts[0].has_buckets() && table.primary.constraint.is_none();
        let mut expressions = Vec::new();
        for (ordinal, column) in table.columns.iter().enumerate().filter(|(_, column)| column.index_expression && table.computes(column)) {
            expressions.extend((0..layouts.len()).filter(|at| layouts[*at].holds(column.id)).map(|at| (at, ordinal)));
        }
        let is_building = |index: &IndexDescriptor| index.unique && index.state != IndexState::Public && !Control::IndexEntryOwner.is_off();
        let building = table.kept_indexes().enumerate().filter(|(_, index)| is_building(index)).map(|(at, _)| at).collect();
        let companions = table.kept_indexes().enumerate().filter(|(_, index)| index.companion.is_some()).map(|(at, _)| at).collect();
        let records_xmin = relation.initial_xmin().is_some();
        let large_columns = crate::catalog::large_values::columns(table);
        Ok(TableWriter {
            relation: relation.clone(),
            layouts,
            reader,
            hidden_key,
            expressions,
            building,
            companions,
            records_xmin,
            large_columns,
        })
    }

    /// Takes the transaction's ID if the table records `xmin`, and makes room in its buffer. Must be called before a row or a batch is written.
    pub(crate) async fn prepare(&self, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.spill_writes().await?;
        if self.records_xmin { transaction_id::current(cx).await.map(drop) } else { Ok(()) }
    }

    /// Completes the value of a primary entry.
    pub(super) fn with_xmin(&self, row: Bytes, cx: &ExecContext<'_>) -> Result<Bytes> {
        if !self.records_xmin {
            return Ok(row);
        }
        let mut row = row.to_vec();
        transaction_id::append_xmin(&mut row, cx)?;
        Ok(row.into())
    }

    /// The primary key of a row.
    pub(crate) fn primary_key(&self, row: &[Datum]) -> Result<Bytes> {
        self.layouts[0].key(row)
    }

    /// Whether the key of a new row's entry may be taken.
    pub(crate) fn is_checked(&self, entry: &Entry) -> bool {
        entry.unique && !(entry.layout == 0 && self.hidden_key)
    }

    /// By layout, whether an update of the columns at `ordinals` may change its entries. The primary ones always.
    pub(crate) fn touched(&self, ordinals: &[usize], checks: &RowChecks) -> Result<Vec<bool>> {
        let columns = &table_of(&self.relation)?.columns;
        let changed = || ordinals.iter().copied().chain(checks.generated.iter().map(|(ordinal, _)| *ordinal)).map(|at| columns[at].id);
        let conditional = |layout: &IndexLayout| checks.predicates.iter().any(|(id, _)| *id == layout.id);
        let is_touched = |(at, l): (usize, &IndexLayout)| {
            l.primary || self.companions.contains(&at) || conditional(l) || changed().any(|column| l.holds(column))
        };
        Ok(self.layouts.iter().enumerate().map(is_touched).collect())
    }

    /// Notes which of `keys` are taken, without a lock. It leaves out those whose rows other transactions are changing or have changed.
    pub(crate) async fn learn_taken(&self, keys: &[Bytes], known: &mut UniqueKeys, cx: &mut ExecContext<'_>) -> Result<()> {
        let look = keys.iter().map(|key| Get { key: key.clone(), columns: Columns::Existence, lock: None }).collect();
        let seen = cx.validating(Validation::Never).get(look).await?;
        let mut owned = Vec::new();
        for (key, got) in keys.iter().zip(seen) {
            if let Got::Value(Some(value)) = got {
                owned.push((key_owners::owner_of(self, key, &value)?, key));
            }
        }
        owned.sort_unstable();
        owned.dedup();
        let changing = key_owners::changing(owned.iter().map(|(row, _)| row.clone()).collect(), ChangedSince::Snapshot, cx).await?;
        owned.retain(|(row, _)| changing.binary_search(row).is_err());
        if cx.txn.is_strict() {
            // It would depend on what it has read of such a key before the wait.
            key_owners::wait_for_writers(changing, cx).await?;
        }
        // Without a lock: two who leave a row alone and then want it FOR UPDATE would wait for each other. A strict commit looks whether it is still there.
        let got =
            cx.get(owned.iter().map(|(_, key)| Get { key: (*key).clone(), columns: Columns::Existence, lock: None }).collect()).await?;
        let there = owned.into_iter().zip(got).filter(|(_, got)| matches!(got, Got::Value(Some(_))));
        known.extend(there.map(|((_, key), _)| (key.clone(), Some(Bytes::new()))));
        Ok(())
    }

    /// Reads, under lock, those of `keys` that `known` does not have yet.
    pub(crate) async fn learn(&self, keys: Vec<Bytes>, known: &mut UniqueKeys, cx: &mut ExecContext<'_>) -> Result<()> {
        KeyLocks { writer: self, strength: LockStrength::Update, arbiters: &[] }.take(keys, known, cx).await.map(drop)
    }

    /// `23505` for an entry that is there already.
    pub(crate) fn violation(&self, entry: &Entry, row: &[Datum], cx: &ExecContext<'_>) -> SqlError {
        let layout = &self.layouts[entry.layout];
        let values: Vec<Datum> = layout.keys.iter().map(|k| row[k.ordinal].clone()).collect();
        match table_of(&self.relation).and_then(|table| index_of(table, layout.id)) {
            Ok(index) => unique_violation(&cx.catalog, &self.relation, index, &values),
            Err(error) => error,
        }
    }

    /// Whether a foreign key refers to the table.
    pub(super) fn is_referenced(&self) -> bool {
        self.relation.table().is_some_and(|table| !table.referenced_by.is_empty())
    }

    /// Whether a unique index is being built.
    pub(super) fn has_building_index(&self) -> bool {
        !self.building.is_empty()
    }

    pub(super) fn is_building(&self, entry: &Entry) -> bool {
        entry.unique && self.building.contains(&entry.layout)
    }

    /// F2: whether the key of a row's entry holds the entry of another row. That can be so only until the index has been built: the value names the row.
    pub(super) fn is_of_another_row(&self, entry: &Entry, known: &UniqueKeys) -> bool {
        self.is_building(entry) && matches!(known.get(&entry.key), Some(Some(value)) if *value != entry.value)
    }

    /// A whole row from its primary entry.
    pub(crate) fn decode(&self, key: &[u8], value: &[u8]) -> Result<Vec<Datum>> {
        let mut row = Vec::with_capacity(self.reader.width);
        self.reader.read(key, value, &mut row)?;
        Ok(row)
    }
}
