//! ON CONFLICT: finds and locks the rows that are in the way of new ones.

use bytes::Bytes;
use meridian_storage::row::has_references;
use meridian_txn::api::LockStrength;
use rustc_hash::{FxHashMap, FxHashSet};

use super::effects::{Change, Effects, RowRules};
use super::key_locks::{KeyLocks, StoredRows};
use super::merge::fill;
use super::pipeline::LockedKeys;
use super::sink::Sink;
use super::writer::{Entry, UniqueKeys};
use crate::catalog::descriptor::IndexDescriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::fk::regional::is_untouched;
use crate::exec::fk::regional_conflicts::{Found, Search, find_beside_parents, propose_duplicates_together, propose_where_found};
use crate::exec::large_values::PAGE_BYTES;
use crate::exec::{fk, subquery};
use crate::plan::node::{ConflictUpdate, Insert, OnConflict};
use crate::plan::update_lock::{UpdatedBy, lock_strength};
use crate::types::Datum;

/// An INSERT with ON CONFLICT.
#[derive(Clone, Copy)]
pub(super) struct Upsert<'a> {
    pub rules: RowRules<'a>,
    pub insert: &'a Insert,
    pub conflict: &'a OnConflict,
}

/// The unique keys of some proposed rows, locked.
pub(super) struct Locked {
    /// The index entries of each row, or only of the first ones if the rows in their way are wide.
    pub entries: Vec<Vec<Entry>>,
    pub keys: LockedKeys,
    /// The rows that had keys of the arbiters, by those keys.
    pub existing: FxHashMap<Bytes, Vec<Datum>>,
}

/// What is in the way of a proposed row.
pub(super) enum Met<'a> {
    Nothing,
    /// A row, and the statement does nothing.
    Skip,
    /// This row, which the statement updates.
    Update(&'a ConflictUpdate, Vec<Datum>),
}

/// Whether an upsert looks for conflicts before it locks the parents that give its rows their regions. A serializable commit would have to validate
/// that search, so there the parents come first if they spare it.
pub(super) fn searches_before_placing(insert: &Insert, cx: &ExecContext<'_>) -> Result<bool> {
    Ok(insert.conflict.is_some() && insert.table.region_key().is_some() && !(cx.txn.is_strict() && is_confined_by_parent(insert)?))
}

/// Whether each arbiter has the columns of the region key. A locked parent then confines the search to one region.
fn is_confined_by_parent(insert: &Insert) -> Result<bool> {
    let (Some(conflict), Some((_, key))) = (&insert.conflict, insert.table.region_key()) else { return Ok(false) };
    let table = table_of(&insert.table)?;
    let is_arbiter = |index: &&IndexDescriptor| index.unique && (conflict.arbiters.is_empty() || conflict.arbiters.contains(&index.id));
    let has_parent = |index: &IndexDescriptor| key.columns.iter().all(|id| index.keys.iter().any(|part| part.column == *id));
    Ok(table.primary_key().into_iter().chain(&table.indexes).filter(is_arbiter).all(has_parent))
}

/// `21000`
pub(super) fn affected_twice() -> SqlError {
    SqlError::new(SqlState::CARDINALITY_VIOLATION, "ON CONFLICT DO UPDATE command cannot affect row a second time")
        .hint("Ensure that no rows proposed for insertion within the same command have duplicate constrained values.")
}

impl<'a> Upsert<'a> {
    fn is_arbiter(&self, entry: &Entry) -> bool {
        let arbiters = &self.conflict.arbiters;
        entry.unique && (arbiters.is_empty() || arbiters.contains(&self.rules.writer.layouts[entry.layout].id))
    }

    /// Whether a row is in the way is known at once only by constraints that cannot be put off.
    fn must_be_immediate(&self, cx: &ExecContext<'_>) -> Result<()> {
        let asked = |index: &&IndexDescriptor| self.conflict.arbiters.is_empty() || self.conflict.arbiters.contains(&index.id);
        let Some(index) = table_of(&self.insert.table)?.indexes.iter().filter(asked).find(|index| index.deferrable.is_some()) else {
            return Ok(());
        };
        let message = "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
        let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        Err(error.of_relation(&cx.catalog, &self.insert.table).constraint(&index.name))
    }

    /// Finds and locks the rows that are in the way of `rows`. `is_placed`: they have their parents' regions, if the table has a region key.
    pub async fn lock(&self, rows: &mut [Vec<Datum>], is_placed: bool, cx: &mut ExecContext<'_>) -> Result<Locked> {
        self.must_be_immediate(cx)?;
        if self.insert.table.by_row().is_some() {
            return Box::pin(self.lock_in_any_region(rows, is_placed, cx)).await;
        }
        self.lock_keys(rows, &mut Vec::new(), cx).await
    }

    async fn lock_in_any_region(&self, rows: &mut [Vec<Datum>], is_placed: bool, cx: &mut ExecContext<'_>) -> Result<Locked> {
        let (table, arbiters, checks) = (&self.insert.table, &self.conflict.arbiters, &self.insert.checks);
        let (mut search, mut in_snapshot) = (Search::First, None);
        if !is_placed && is_confined_by_parent(self.insert)? {
            let found = in_snapshot.insert(find_beside_parents(table, arbiters, checks, rows, cx).await?);
            self.place_new_rows(rows, found, cx).await?;
        }
        loop {
            let must_place = !is_placed && in_snapshot.is_none();
            let mut found = propose_where_found(table, arbiters, checks, rows, search, in_snapshot.take().unwrap_or_default(), cx).await?;
            if self.conflict.update.is_none() {
                cx.txn.row_locks().unlock(&std::mem::take(&mut found.locks)).await;
            }
            if must_place {
                self.place_new_rows(rows, &found, cx).await?;
            }
            propose_duplicates_together(table, arbiters, checks, rows, &mut found, cx)?;
            let locked = self.lock_keys(rows, &mut found.locks, cx).await?;
            // Unless the statement has removed it itself, such a row may be in another region now.
            let has_left = |entry: &Bytes| locked.keys.known.get(entry) == Some(&None) && cx.txn.status().own_write(entry).is_none();
            if !found.entries.iter().any(has_left) {
                return Ok(locked);
            }
            found.locks.retain(|key| cx.txn.status().lock_strength(key).is_some());
            cx.txn.row_locks().unlock(&found.locks).await;
            found.undo(table, rows)?;
            search = Search::Again;
            cx.cancel.go_on().await?;
        }
    }

    /// Gives the rows without a conflict the regions of their parents. The parents of the others stay unlocked.
    async fn place_new_rows(&self, rows: &mut [Vec<Datum>], found: &Found, cx: &mut ExecContext<'_>) -> Result<()> {
        let new = rows.iter_mut().enumerate().filter(|(at, _)| !found.rows.contains(at));
        let mut changes: Vec<Change<'_>> = new.map(|(_, row)| Change::insert(row)).collect();
        self.rules.complete(&mut changes, cx).await
    }

    /// Reads the keys of all rows in one round, and the rows behind conflicting secondary entries in another.
    ///
    /// `releasable`: locks that the statement gives up before it waits for a row. Those that it takes here in a table with regions are added.
    async fn lock_keys(&self, rows: &[Vec<Datum>], releasable: &mut Vec<Bytes>, cx: &mut ExecContext<'_>) -> Result<Locked> {
        let Upsert { rules: RowRules { writer, .. }, insert, conflict } = *self;
        let mut known = UniqueKeys::default();
        let mut entries = Vec::with_capacity(rows.len());
        let mut keys = Vec::new();
        for row in rows {
            let of_row = self.rules.entries_of(row, cx).await?;
            keys.extend(of_row.iter().filter(|e| writer.is_checked(e)).map(|e| e.key.clone()));
            entries.push(of_row);
        }
        let skips_in_block = conflict.update.is_none() && !cx.autocommit;
        if skips_in_block {
            writer.learn_taken(&keys, &mut known, cx).await?;
            // The plain reads above do not see that the statement, or a nested one, has deleted a key.
            for key in &keys {
                if known.contains_key(key) && cx.own_write(key).await? == Some(None) {
                    known.remove(key);
                }
            }
            // A row that is known to be skipped locks none of its keys.
            let is_skipped = |of_row: &[Entry]| of_row.iter().any(|e| self.is_arbiter(e) && known.contains_key(&e.key));
            let to_insert = entries.iter().filter(|of_row| !is_skipped(of_row)).flatten();
            keys = to_insert.filter(|e| writer.is_checked(e)).map(|e| e.key.clone()).collect();
        }
        let (strength, arbiters) = match &conflict.update {
            Some(update) => (lock_strength(&insert.table, &update.assignments, UpdatedBy::Conflict), &conflict.arbiters[..]),
            None => (LockStrength::NoKeyUpdate, &[][..]),
        };
        let new: Vec<Bytes> = keys.iter().filter(|key| insert.table.by_row().is_some() && is_untouched(key, cx)).cloned().collect();
        let untouched: Vec<Bytes> = keys.iter().filter(|key| skips_in_block && is_untouched(key, cx)).cloned().collect();
        let locks = KeyLocks { writer, strength, arbiters };
        let needs_all = |entry: &Entry| !writer.is_checked(entry) || self.is_arbiter(entry);
        let stored = if entries.iter().flatten().all(needs_all) || keys.iter().any(|key| cx.reads_optimistically(key)) {
            locks.take_or_release(keys, releasable, &mut known, cx).await?
        } else {
            Box::pin(self.lock_arbiters_first(&locks, keys, &entries, releasable, &mut known, cx)).await?
        };
        releasable.extend(new);
        self.unlock_skipped(untouched, &entries, &mut known, cx).await;
        let mut rows = self.first_page(&mut entries, stored, cx)?;
        cx.load_rows(&mut rows, &writer.reader, true).await?;
        let existing = rows.into_iter().map(|(asked, key, row)| Ok((asked, writer.decode(&key, &row)?))).collect::<Result<_>>()?;
        Ok(Locked { entries, keys: LockedKeys { known, ..LockedKeys::default() }, existing })
    }

    /// Releases those of the new `locks` that only skipped rows have asked for.
    async fn unlock_skipped(&self, mut locks: Vec<Bytes>, entries: &[Vec<Entry>], known: &mut UniqueKeys, cx: &mut ExecContext<'_>) {
        let is_skipped = |of_row: &&Vec<Entry>| of_row.iter().any(|e| self.is_arbiter(e) && matches!(known.get(&e.key), Some(Some(_))));
        if locks.is_empty() || !entries.iter().any(|of_row| is_skipped(&of_row)) {
            return;
        }
        let needed: FxHashSet<&Bytes> = entries.iter().filter(|of_row| !is_skipped(of_row)).flatten().map(|entry| &entry.key).collect();
        locks.retain(|key| !needed.contains(key) && cx.txn.status().lock_strength(key).is_some());
        for key in &locks {
            if known.get(key) == Some(&None) {
                known.remove(key);
            }
        }
        cx.txn.row_locks().unlock(&locks).await;
    }

    /// A row that is not inserted needs only its keys in the arbiters. The statement neither waits for its other keys nor keeps them locked.
    /// It still takes one round for all `keys` if none is busy.
    async fn lock_arbiters_first(
        &self,
        locks: &KeyLocks<'_>,
        keys: Vec<Bytes>,
        entries: &[Vec<Entry>],
        releasable: &[Bytes],
        known: &mut UniqueKeys,
        cx: &mut ExecContext<'_>,
    ) -> Result<StoredRows> {
        let needed = |known: &UniqueKeys, may_insert: bool| {
            let has_conflict = |of_row: &[Entry]| of_row.iter().any(|e| self.is_arbiter(e) && matches!(known.get(&e.key), Some(Some(_))));
            let mut needed = FxHashSet::default();
            for of_row in entries {
                let is_inserted = may_insert && !has_conflict(of_row);
                needed.extend(of_row.iter().filter(|entry| is_inserted || self.is_arbiter(entry)).map(|entry| &entry.key));
            }
            keys.iter().filter(|key| needed.contains(key)).cloned().collect::<Vec<Bytes>>()
        };
        let mut spare: Vec<Bytes> = keys.iter().filter(|key| is_untouched(key, cx)).cloned().collect();
        let Some(stored) = locks.try_take(keys.clone(), known, cx).await? else {
            let stored = locks.take_or_release(needed(known, false), releasable, known, cx).await?;
            self.rules.writer.learn(needed(known, true), known, cx).await?;
            return Ok(stored);
        };
        let kept: FxHashSet<Bytes> = needed(known, true).into_iter().chain(stored.values().map(|(row, _)| row.clone())).collect();
        // A statement that commits at once spares the round trip for keys that no row has.
        spare.retain(|key| !kept.contains(key) && (!cx.autocommit || matches!(known.get(key), Some(Some(_)))));
        spare.iter().for_each(|key| _ = known.remove(key));
        cx.txn.row_locks().unlock(&spare).await;
        Ok(stored)
    }

    /// Keeps as many proposed rows as have one page of large values in their way. Returns the rows in their way.
    fn first_page(
        &self,
        entries: &mut Vec<Vec<Entry>>,
        mut stored: StoredRows,
        cx: &ExecContext<'_>,
    ) -> Result<Vec<(Bytes, Bytes, Bytes)>> {
        let (mut rows, mut count, mut bytes) = (Vec::with_capacity(stored.len()), 0, 0);
        while count < entries.len() && bytes < PAGE_BYTES {
            for (asked, (key, row)) in entries[count].iter().filter_map(|entry| stored.remove_entry(&entry.key)) {
                if has_references(&row) {
                    bytes += cx.bytes_to_load(&key, &row, &self.rules.writer.reader.dependency())?;
                }
                rows.push((asked, key, row));
            }
            count += 1;
        }
        entries.truncate(count);
        Ok(rows)
    }

    /// What is in the way of `row`, which has these entries.
    pub async fn met(&self, row: &[Datum], entries: &[Entry], locked: &mut Locked, cx: &mut ExecContext<'_>) -> Result<Met<'a>> {
        let Upsert { rules: RowRules { writer, .. }, insert, conflict } = *self;
        let taken = entries.iter().find(|e| self.is_arbiter(e) && matches!(locked.keys.known.get(&e.key), Some(Some(_))));
        match (taken, &conflict.update) {
            (None, update) => {
                if update.is_none()
                    && fk::exclude::excludes(table_of(&insert.table)?)
                    && fk::exclude::is_excluded(&insert.table, &conflict.arbiters, row, &insert.checks, cx).await?
                {
                    return Ok(Met::Skip);
                }
                // An earlier row of the statement may have moved the row that was in the way.
                let unlocked = entries.iter().filter(|entry| writer.is_checked(entry) && !locked.keys.known.contains_key(&entry.key));
                writer.learn(unlocked.map(|entry| entry.key.clone()).collect(), &mut locked.keys.known, cx).await?;
                Ok(Met::Nothing)
            }
            (Some(_), None) => Ok(Met::Skip),
            // A key without an existing row was put there by this very statement.
            (Some(entry), Some(update)) => match locked.existing.get(&entry.key) {
                Some(old) if !cx.state.written.contains_row(writer, old)? => Ok(Met::Update(update, old.clone())),
                _ => Err(affected_twice()),
            },
        }
    }

    /// Inserts a row with these entries, which has met nothing.
    pub async fn insert(&self, row: &mut [Datum], entries: Vec<Entry>, locked: &mut Locked, cx: &mut ExecContext<'_>) -> Result<()> {
        self.rules.writer.prepare(cx).await?;
        let mut change = Change { effects: Effects { before: Vec::new(), after: entries }, ..Change::insert(row) };
        self.rules.apply(&mut change, &mut Sink::Buffer(&mut locked.keys.known), cx)
    }

    /// The new version of the row in the way, unless the condition of `DO UPDATE` leaves it alone.
    pub async fn updated(
        &self,
        update: &ConflictUpdate,
        old: &[Datum],
        excluded: &[Datum],
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<Vec<Datum>>> {
        let both = [old, excluded].concat();
        if let Some(predicate) = &update.predicate
            && !matches!(subquery::eval_suspending(predicate, &both, cx).await?, Datum::Bool(true))
        {
            return Ok(None);
        }
        // A subquery in the assignments may run a writing CTE, which must leave this row alone.
        cx.state.written.record(self.rules.writer, old)?;
        let mut new = old.to_vec();
        fill(table_of(&self.insert.table)?, &update.assignments, &both, &mut new, cx).await?;
        Ok(Some(new))
    }
}
