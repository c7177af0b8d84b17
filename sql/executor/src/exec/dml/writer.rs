//! Index entries of one table: which a row has, whether they may be there, writing and removing them.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::LINEAR_KNOWN_KEYS;
use meridian_txn::api::{ChangedSince, Columns, Expect, Get, Got, LockStrength};
use rustc_hash::FxHashMap;

use super::describe::unique_violation;
use super::index_calls::computes_with_calls;
use super::key_locks::KeyLocks;
use super::key_owners;
use crate::catalog::descriptor::{IndexDescriptor, IndexKey, IndexState, RelationDescriptor};
use crate::error::{Result, SqlError};
use crate::exec::context::{ExecContext, kv_error, table_of};
use crate::exec::eval::{eval, eval_bool};
use crate::exec::monitor::{TableAccess, count_written};
use crate::exec::scan::layout::{EntryReader, IndexLayout, index_of};
use crate::exec::{large_values, transaction_id};
use crate::plan::node::RowChecks;
use crate::types::Datum;

/// Room for most keys.
const KEY_BYTES_EXPECTED: usize = 128;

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
    /// Places of the columns that stand for expressions in indexes: rows are stored without them.
    expressions: Vec<usize>,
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

/// Entries of one index, in one piece of memory: for loads, where two allocations an entry would be most of its cost.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pack {
    bytes: Bytes,
    /// Where each key and each value ends.
    ends: Vec<(usize, usize)>,
}

/// A [`Pack`] that still grows.
#[derive(Debug, Default)]
pub(crate) struct PackWriter {
    bytes: Vec<u8>,
    ends: Vec<(usize, usize)>,
}

impl PackWriter {
    /// Bytes of all entries.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Takes all entries out, and passes each key and value to `take`.
    pub(in crate::exec) fn drain(&mut self, mut take: impl FnMut(&[u8], &[u8]) -> Result<()>) -> Result<()> {
        let mut start = 0;
        for (key_end, end) in self.ends.drain(..) {
            take(&self.bytes[start..key_end], &self.bytes[key_end..end])?;
            start = end;
        }
        self.bytes.clear();
        Ok(())
    }

    pub(in crate::exec) fn push(&mut self, key: &[u8], value: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.ends.push((self.bytes.len() - value.len(), self.bytes.len()));
    }

    /// What was written; the next one will take about as much.
    pub fn finish(&mut self) -> Pack {
        let (bytes, entries) = (self.bytes.len(), self.ends.len());
        let ends = std::mem::replace(&mut self.ends, Vec::with_capacity(entries));
        Pack { bytes: std::mem::replace(&mut self.bytes, Vec::with_capacity(bytes + bytes / 8)).into(), ends }
    }
}

impl Pack {
    /// Key and value of each entry, in the order in which they were written.
    pub fn entries(&self) -> impl DoubleEndedIterator<Item = (Bytes, Bytes)> + ExactSizeIterator {
        (0..self.ends.len()).map(|n| {
            let start = if n == 0 { 0 } else { self.ends[n - 1].1 };
            let (key_end, end) = self.ends[n];
            (self.bytes.slice(start..key_end), self.bytes.slice(key_end..end))
        })
    }
}

/// Unique keys that rows of a batch move to, with their present values: read under lock, then kept up to date.
pub(crate) type UniqueKeys = FxHashMap<Bytes, Option<Bytes>>;

/// Keeps `known` up to date. Of keys that no row moves to nobody asks.
fn becomes(known: &mut UniqueKeys, key: &Bytes, value: Option<&Bytes>) {
    if !known.is_empty()
        && let Some(present) = known.get_mut(key)
    {
        *present = value.cloned();
    }
}

impl TableWriter {
    /// For a table.
    pub(crate) fn new(relation: &Arc<RelationDescriptor>) -> Result<Self> {
        let table = table_of(relation)?;
        let layouts = table.kept_indexes().map(|i| IndexLayout::new(table, i)).collect::<Result<Vec<_>>>()?;
        let all: Vec<u32> = table.columns.iter().map(|c| c.id).collect();
        let reader = layouts[0].reader(table, &all)?;
        let is_hidden = |key: &IndexKey| table.column(key.column).is_some_and(|column| column.hidden);
        let hidden_key = table.primary.keys.iter().all(is_hidden) || layouts[0].has_buckets() && table.primary.constraint.is_none();
        let expressions =
            (0..table.columns.len()).filter(|at| table.columns[*at].index_expression && table.computes(&table.columns[*at])).collect();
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

    /// The value of an entry as it is stored.
    pub(crate) fn stored_value(&self, layout: usize, value: Bytes, cx: &ExecContext<'_>) -> Result<Bytes> {
        if layout != 0 || !self.records_xmin {
            return Ok(value);
        }
        let mut row = Vec::from(value);
        self.append_xmin(&mut row, cx)?;
        Ok(row.into())
    }

    /// Completes the value of a primary entry.
    pub(super) fn append_xmin(&self, row: &mut Vec<u8>, cx: &ExecContext<'_>) -> Result<()> {
        if self.records_xmin { transaction_id::append_xmin(row, 0, cx) } else { Ok(()) }
    }

    /// [`Self::stored_value`] of an entry that is about to be written. The large values of a row are written now.
    pub(super) fn value_to_write(&self, layout: usize, key: &Bytes, value: Bytes, is_new: bool, cx: &mut ExecContext<'_>) -> Result<Bytes> {
        let value = if layout == 0 { large_values::store(key, value, is_new, &self.large_columns, cx)? } else { value };
        self.stored_value(layout, value, cx)
    }

    /// A row with its expressions computed: one that was read has none.
    pub(crate) fn with_expressions<'r>(&self, row: &'r [Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<Cow<'r, [Datum]>> {
        let mut row = Cow::Borrowed(row);
        for at in &self.expressions {
            if !matches!(row[*at], Datum::Null) {
                continue;
            }
            let Some((_, expr)) = checks.generated.iter().find(|(ordinal, _)| ordinal == at) else {
                return Err(SqlError::internal("an index expression is not bound"));
            };
            let value = eval(expr, &row, &mut cx.eval())?;
            row.to_mut()[*at] = value;
        }
        Ok(row)
    }

    /// The primary key of a row.
    pub(crate) fn primary_key(&self, row: &[Datum]) -> Result<Bytes> {
        self.layouts[0].key(row)
    }

    /// Whether the key of a new row's entry may be taken.
    pub(crate) fn is_checked(&self, entry: &Entry) -> bool {
        entry.unique && !(entry.layout == 0 && self.hidden_key)
    }

    /// The entries a row has: all indexes whose predicate it satisfies, the primary first.
    pub(crate) fn entries(&self, row: &[Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<Vec<Entry>> {
        self.entries_where(row, checks, |_| true, true, cx)
    }

    /// Appends the entries of a new row to the packs of their indexes. One more pack, if there is one, takes the chunks of large values.
    pub(crate) fn pack(&self, row: &[Datum], checks: &RowChecks, packs: &mut [PackWriter], cx: &mut ExecContext<'_>) -> Result<()> {
        self.record(None, Some(row), cx)?;
        let (packs, chunks) = packs.split_at_mut(self.layouts.len().min(packs.len()));
        for (layout, pack) in self.layouts.iter().zip(packs) {
            if let Some((_, predicate)) = checks.predicates.iter().find(|(id, _)| *id == layout.id)
                && !eval_bool(predicate, row, &mut cx.eval())?
            {
                continue;
            }
            if !layout.terms.is_empty() {
                for key in layout.term_keys(row)? {
                    pack.bytes.extend_from_slice(&key);
                    pack.ends.push((pack.bytes.len(), pack.bytes.len()));
                }
                continue;
            }
            let start = pack.bytes.len();
            layout.put_key(row, &mut pack.bytes)?;
            let key_end = pack.bytes.len();
            layout.put_value(row, &mut pack.bytes);
            if let Some(chunks) = chunks.first_mut().filter(|_| layout.primary)
                && let Some(split) = large_values::split_new_row(&pack.bytes[start..key_end], &pack.bytes[key_end..], &self.large_columns)?
            {
                pack.bytes.splice(key_end.., split.row);
                split.chunks.iter().for_each(|(key, chunk)| chunks.push(key, chunk));
            }
            if self.records_xmin && layout.primary {
                transaction_id::append_xmin(&mut pack.bytes, key_end, cx)?;
            }
            pack.ends.push((key_end, pack.bytes.len()));
        }
        Ok(())
    }

    /// Those entries of a row before an update that the update may change ([`TableWriter::touched`]). The primary value is left out, since it is always written
    /// anew.
    pub(crate) fn entries_before(
        &self,
        row: &[Datum],
        checks: &RowChecks,
        touched: &[bool],
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<Entry>> {
        self.entries_where(row, checks, |at| touched[at], false, cx)
    }

    /// The same after the update.
    pub(crate) fn entries_after(
        &self,
        row: &[Datum],
        checks: &RowChecks,
        touched: &[bool],
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<Entry>> {
        self.entries_where(row, checks, |at| touched[at], true, cx)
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

    fn entries_where(
        &self,
        row: &[Datum],
        checks: &RowChecks,
        wanted: impl Fn(usize) -> bool,
        primary_value: bool,
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<Entry>> {
        let row = self.with_expressions(row, checks, cx)?;
        let mut entries = Vec::with_capacity(self.layouts.len());
        for (at, layout) in self.layouts.iter().enumerate().filter(|(at, _)| wanted(*at)) {
            if let Some((_, predicate)) = checks.predicates.iter().find(|(id, _)| *id == layout.id)
                && !eval_bool(predicate, &row, &mut cx.eval())?
            {
                continue;
            }
            self.put_entries(at, &row, primary_value, &mut entries)?;
        }
        self.add_companions(&mut entries)?;
        Ok(entries)
    }

    /// Appends the entries that a row, with its expressions computed, has in one index. `primary_value`: with the row itself in the primary one.
    pub(crate) fn put_entries(&self, at: usize, row: &[Datum], primary_value: bool, entries: &mut Vec<Entry>) -> Result<()> {
        let layout = &self.layouts[at];
        if !layout.terms.is_empty() {
            let entry = |key| Entry { layout: at, key, value: Bytes::new(), unique: false };
            entries.extend(layout.term_keys(row)?.into_iter().map(entry));
            return Ok(());
        }
        let value = if layout.primary && !primary_value { Bytes::new() } else { layout.value(row) };
        entries.push(Entry { layout: at, key: layout.key(row)?, value, unique: layout.is_arbiter(row) });
        Ok(())
    }

    /// Notes which of `keys` are taken, without a lock. It leaves out those whose rows other transactions are changing or have changed.
    pub(crate) async fn learn_taken(&self, keys: &[Bytes], known: &mut UniqueKeys, cx: &mut ExecContext<'_>) -> Result<()> {
        let look = keys.iter().map(|key| Get { key: key.clone(), columns: Columns::Existence, lock: None }).collect();
        cx.txn.glance(true);
        let seen = cx.get(look).await;
        cx.txn.glance(false);
        let mut owned = Vec::new();
        for (key, got) in keys.iter().zip(seen?) {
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

    /// Writes the entries of a new row whose unique keys are in `known` and must be free there.
    pub(crate) fn insert(&self, row: &[Datum], entries: Vec<Entry>, known: &mut UniqueKeys, cx: &mut ExecContext<'_>) -> Result<()> {
        for entry in entries.iter().filter(|e| e.unique) {
            if matches!(known.get(&entry.key), Some(Some(_))) {
                return Err(self.violation(entry, row, cx));
            }
        }
        count_written(self.relation.id, TableAccess::Insert, 1, cx);
        self.record(None, Some(row), cx)?;
        for entry in entries {
            if entry.layout == 0 {
                self.mark_insert(&entry.key, cx)?;
            }
            becomes(known, &entry.key, Some(&entry.value));
            let value = self.value_to_write(entry.layout, &entry.key, entry.value, true, cx)?;
            cx.put(entry.key, value, Expect::AsRead)?;
        }
        Ok(())
    }

    /// Whether a foreign key refers to the table.
    pub(super) fn is_referenced(&self) -> bool {
        self.relation.table().is_some_and(|table| !table.referenced_by.is_empty())
    }

    /// The unique keys that changing `old` into `new` moves to.
    pub(crate) fn moved_keys(old: &[Entry], new: &[Entry]) -> Vec<Bytes> {
        new.iter().filter(|n| n.unique && !old.iter().any(|o| o.layout == n.layout && o.key == n.key)).map(|n| n.key.clone()).collect()
    }

    /// The keys that [`TableWriter::change`] needs in `known`: those moved to, and those that the row gives up or overwrites in an index that is being built.
    pub(crate) fn keys_to_learn(&self, old: &[Entry], new: &[Entry]) -> Vec<Bytes> {
        let mut keys = Self::moved_keys(old, new);
        keys.extend(old.iter().filter(|entry| self.is_building(entry) && !new.contains(entry)).map(|entry| entry.key.clone()));
        keys
    }

    /// Whether a unique index is being built.
    pub(super) fn has_building_index(&self) -> bool {
        !self.building.is_empty()
    }

    fn is_building(&self, entry: &Entry) -> bool {
        entry.unique && self.building.contains(&entry.layout)
    }

    /// F2: whether the key of a row's entry holds the entry of another row. That can be so only until the index has been built: the value names the row.
    fn is_of_another_row(&self, entry: &Entry, known: &UniqueKeys) -> bool {
        self.is_building(entry) && matches!(known.get(&entry.key), Some(Some(value)) if *value != entry.value)
    }

    /// [`TableWriter::change`] of a row, which is also recorded for change streams.
    pub(in crate::exec) fn update(
        &self,
        (old, before): (&[Datum], &[Entry]),
        (new, after): (&[Datum], Vec<Entry>),
        known: &mut UniqueKeys,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        self.record(Some(old), Some(new), cx)?;
        self.change(before, new, after, known, cx)
    }

    /// Writes the difference between two versions of a row. [`TableWriter::keys_to_learn`] are in `known`.
    pub(crate) fn change(
        &self,
        old: &[Entry],
        row: &[Datum],
        new: Vec<Entry>,
        known: &mut UniqueKeys,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        for entry in new.iter().filter(|e| e.unique) {
            let stays = old.iter().any(|o| o.key == entry.key && (o.value == entry.value || !self.is_of_another_row(o, known)));
            if let (false, Some(Some(stored))) = (stays, known.get(&entry.key))
                && !self.is_unlisted_entry_of(old, entry, stored)?
            {
                return Err(self.violation(entry, row, cx));
            }
        }
        count_written(self.relation.id, TableAccess::Update, 1, cx);
        let after = ByKey::new(&new);
        for entry in old.iter().filter(|entry| after.get(&entry.key).is_none()) {
            if entry.layout == 0 {
                self.mark_key_change(entry, row, cx)?;
            }
            self.remove_entry(entry, known, cx)?;
            if entry.layout == 0 {
                cx.txn.mark_moved(&entry.key).map_err(kv_error)?;
            }
        }
        let before = ByKey::new(old);
        for entry in new {
            let same = before.get(&entry.key).is_some_and(|old| old.value == entry.value);
            // The primary row is written even if nothing in it changed: an UPDATE writes what it locked.
            if same && entry.layout != 0 {
                continue;
            }
            let is_new = entry.layout == 0 && before.get(&entry.key).is_none();
            if is_new {
                cx.txn.mark_if_replaced(&entry.key).map_err(kv_error)?;
            }
            becomes(known, &entry.key, Some(&entry.value));
            let value = self.value_to_write(entry.layout, &entry.key, entry.value, is_new, cx)?;
            cx.put(entry.key, value, Expect::AsRead)?;
        }
        Ok(())
    }

    /// Removes an entry of a row. If its index is being built, its key is in `known`.
    pub(crate) fn remove_entry(&self, entry: &Entry, known: &mut UniqueKeys, cx: &mut ExecContext<'_>) -> Result<()> {
        if self.is_of_another_row(entry, known) {
            return Ok(());
        }
        becomes(known, &entry.key, None);
        cx.delete(entry.key.clone())
    }

    /// Deletes rows with their entries.
    pub(crate) async fn delete_rows(&self, rows: &[&[Datum]], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<()> {
        count_written(self.relation.id, TableAccess::Delete, rows.len(), cx);
        cx.spill_writes().await?;
        self.record_deletes(rows, cx)?;
        if self.building.is_empty() && !computes_with_calls(checks) && !self.has_companions() {
            return self.remove_rows(rows.iter().copied(), checks, cx);
        }
        let (mut by_row, mut known) = (Vec::with_capacity(rows.len()), UniqueKeys::default());
        for row in rows {
            by_row.push(self.entries_with_calls(row, checks, cx).await?);
        }
        if self.has_companions() {
            Box::pin(self.use_stored_entries(by_row.iter_mut().collect(), &UniqueKeys::default(), cx)).await?;
        }
        let entries: Vec<Entry> = by_row.into_iter().flatten().collect();
        Box::pin(self.learn(self.keys_to_learn(&entries, &[]), &mut known, cx)).await?;
        entries.iter().try_for_each(|entry| self.remove_entry(entry, &mut known, cx))
    }

    /// The same for many rows: of their entries only the keys are needed, which lie in one piece of memory.
    pub(crate) fn remove_rows<'r>(
        &self,
        rows: impl Iterator<Item = &'r [Datum]>,
        checks: &RowChecks,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let (mut keys, mut ends) = (Vec::new(), Vec::new());
        for row in rows {
            self.visit_keys(row, 0, checks, cx, |_, key| {
                keys.extend_from_slice(key);
                ends.push(keys.len());
                Ok(())
            })?;
        }
        let (keys, mut start) = (Bytes::from(keys), 0);
        for end in ends {
            cx.delete(keys.slice(start..end))?;
            start = end;
        }
        Ok(())
    }

    /// Passes the layout and the key of each entry of a row to `visit`, from the layout `first` on.
    pub(super) fn visit_keys(
        &self,
        row: &[Datum],
        first: usize,
        checks: &RowChecks,
        cx: &mut ExecContext<'_>,
        mut visit: impl FnMut(usize, &[u8]) -> Result<()>,
    ) -> Result<()> {
        let (row, mut key) = (self.with_expressions(row, checks, cx)?, Vec::with_capacity(KEY_BYTES_EXPECTED));
        for (at, layout) in self.layouts.iter().enumerate().skip(first) {
            if let Some((_, predicate)) = checks.predicates.iter().find(|(id, _)| *id == layout.id)
                && !eval_bool(predicate, &row, &mut cx.eval())?
            {
                continue;
            }
            if layout.terms.is_empty() {
                key.clear();
                layout.put_key(&row, &mut key)?;
                visit(at, &key)?;
            } else {
                layout.term_keys(&row)?.iter().try_for_each(|key| visit(at, key))?;
            }
        }
        Ok(())
    }

    /// A whole row from its primary entry.
    pub(crate) fn decode(&self, key: &[u8], value: &[u8]) -> Result<Vec<Datum>> {
        let mut row = Vec::with_capacity(self.reader.width);
        self.reader.read(key, value, &mut row)?;
        Ok(row)
    }
}
