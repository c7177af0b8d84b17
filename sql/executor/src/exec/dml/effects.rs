//! What the change of one row writes, and what it needs first. Nothing here waits or sends a request.
//!
//! ```text
//!   old row, new row ──▶ effects    its index entries before and after
//!                        add_needs  the unique keys to read, and the locks to strengthen
//!                        apply      uniqueness, the change record and markers, the entries that differ, parents and children to check, claims
//! ```
//! Every writer of rows uses these rules, through the stages of [`super::pipeline`]. `docs/decisions/0018-writing-rows.md` lists where each stands.

use bytes::Bytes;

use super::entry_arena::EntryArena;
use super::index_calls::IndexedRow;
use super::sink::Sink;
use super::update_locks::UpdateLocks;
use super::writer::{ByKey, Entry, TableWriter, UniqueKeys};
use crate::error::Result;
use crate::exec::context::{ExecContext, kv_error};
use crate::exec::fk;
use crate::exec::monitor::{TableAccess, count_written};
use crate::plan::node::RowChecks;
use crate::types::Datum;

/// How one statement writes the rows of one table.
#[derive(Clone, Copy)]
pub(crate) struct RowRules<'a> {
    pub writer: &'a TableWriter,
    pub checks: &'a RowChecks,
    /// By layout, the indexes whose entries the statement may change. `None`: all of them.
    pub indexes: Option<&'a [bool]>,
    pub driver: Driver,
}

/// What produces the changes, as far as the rules depend on it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Driver {
    /// A statement that has locked its rows as strongly as its assignments require.
    Batches,
    /// An INSERT all of whose rows come in one batch.
    WholeInsert,
    /// A statement or a foreign key action whose triggers may set any column.
    RowByRow,
    /// The move of rows to their parent's region.
    RegionMove,
    /// The build of an index. Functions run as the table's owner.
    IndexBuild,
}

/// The change of one row. Rows have all columns of the table.
pub(crate) struct Change<'r> {
    /// `None` for an insert. The transaction has locked it.
    pub old: Option<&'r [Datum]>,
    /// `None` for a delete.
    pub new: Option<&'r mut [Datum]>,
    pub effects: Effects,
}

/// The index entries of a row before and after its change. The entry of the row itself comes first, and has no value in `before`.
#[derive(Default)]
pub(crate) struct Effects {
    pub before: Vec<Entry>,
    pub after: Vec<Entry>,
}

/// What must be locked before some changes are applied.
#[derive(Default)]
pub(super) struct Needs {
    /// The unique keys whose present values [`RowRules::apply`] has to know.
    pub keys: Vec<Bytes>,
    pub locks: UpdateLocks,
}

impl<'r> Change<'r> {
    pub fn new(old: Option<&'r [Datum]>, new: Option<&'r mut [Datum]>) -> Self {
        Change { old, new, effects: Effects::default() }
    }

    pub fn insert(row: &'r mut [Datum]) -> Self {
        Change::new(None, Some(row))
    }

    pub fn update(old: &'r [Datum], new: &'r mut [Datum]) -> Self {
        Change::new(Some(old), Some(new))
    }

    pub fn delete(row: &'r [Datum]) -> Self {
        Change::new(Some(row), None)
    }
}

impl<'a> RowRules<'a> {
    pub fn new(writer: &'a TableWriter, checks: &'a RowChecks, driver: Driver) -> Self {
        RowRules { writer, checks, indexes: None, driver }
    }

    /// Whether the statement may change the entries of the layout `at`.
    pub(super) fn covers(&self, at: usize) -> bool {
        self.indexes.is_none_or(|indexes| indexes[at])
    }

    /// The entries of both versions of a row. With an `arena`, the new ones are allocated there.
    pub fn effects(&self, old: Option<&IndexedRow<'_>>, new: Option<&IndexedRow<'_>>, arena: Option<&mut EntryArena>) -> Result<Effects> {
        // A delete compares values only to tell whose an entry is (F2).
        let compares_values = new.is_some() || self.writer.has_building_index();
        let before = old.map(|row| self.entries(row, |at| at != 0 && compares_values, None)).transpose()?;
        let after = new.map(|row| self.entries(row, |_| true, arena)).transpose()?;
        Ok(Effects { before: before.unwrap_or_default(), after: after.unwrap_or_default() })
    }

    fn entries(&self, row: &IndexedRow<'_>, has_value: impl Fn(usize) -> bool, mut arena: Option<&mut EntryArena>) -> Result<Vec<Entry>> {
        let layouts = || self.writer.layouts.iter().enumerate().filter(|(at, _)| self.covers(*at) && row.is_in(*at));
        let (mut entries, row) = (Vec::with_capacity(layouts().count()), &row.values[..]);
        for (at, layout) in layouts() {
            if !layout.terms.is_empty() {
                entries.extend(layout.term_keys(row)?.into_iter().map(|key| Entry { layout: at, key, value: Bytes::new(), unique: false }));
                continue;
            }
            let (key, value) = match &mut arena {
                Some(arena) => (arena.key(at, layout, row)?, arena.value(at, layout, row)),
                None => (layout.key(row)?, if has_value(at) { layout.value(row) } else { Bytes::new() }),
            };
            entries.push(Entry { layout: at, key, value, unique: layout.is_arbiter(row) });
        }
        if self.covers(0) {
            self.writer.add_companions(&mut entries)?;
        }
        Ok(entries)
    }

    /// Adds what a change with its effects needs.
    pub(super) fn add_needs(&self, change: &Change<'_>, needs: &mut Needs) -> Result<()> {
        let (writer, Effects { before, after }) = (self.writer, &change.effects);
        let is_new = |entry: &&Entry| match change.old {
            None => writer.is_checked(entry),
            Some(_) => entry.unique && !before.iter().any(|old| old.key == entry.key),
        };
        // F2: in an index that is being built, the key that a row gives up or overwrites may hold the entry of another row.
        let replaced = before.iter().filter(|entry| writer.is_building(entry) && !after.contains(entry));
        needs.keys.extend(after.iter().filter(is_new).chain(replaced).map(|entry| entry.key.clone()));
        if self.driver == Driver::RowByRow || writer.is_referenced() && change.new.is_some() {
            needs.locks.add(writer, before, after)?;
        }
        Ok(())
    }

    /// Passes the effects of a change to `sink`, and to the statement's checks. Its needs are met, unless the sink checks keys itself.
    pub fn apply(&self, change: &mut Change<'_>, sink: &mut Sink<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        let Effects { before, after } = std::mem::take(&mut change.effects);
        let (writer, old, new) = (self.writer, change.old, change.new.as_deref());
        if let Some((row, known)) = new.zip(sink.known()) {
            self.check_unique(&before, &after, row, known, cx)?;
        }
        let access = match (old, new) {
            (None, _) => TableAccess::Insert,
            (Some(_), Some(_)) => TableAccess::Update,
            (Some(row), None) => writer.keep_image(row, cx).map(|()| TableAccess::Delete)?,
        };
        count_written(writer.relation.id, access, 1, cx);
        if self.driver != Driver::RegionMove || writer.shows_region() {
            writer.record(old, new, cx)?;
        }
        let kept = ByKey::new(&after);
        for entry in before.iter().filter(|entry| kept.get(&entry.key).is_none()) {
            if let Some((old, new)) = old.zip(new).filter(|_| entry.layout == 0) {
                writer.mark_key_change(&entry.key, old, new, cx)?;
                cx.txn.row_identity().mark_moved(&entry.key).map_err(kv_error)?;
            }
            if !sink.known().is_some_and(|known| writer.is_of_another_row(entry, known)) {
                sink.delete(writer, entry, cx)?;
            }
        }
        if let Some(row) = new {
            self.put_entries(&before, after, row, sink, cx)?;
        }
        old.into_iter().chain(new).try_for_each(|row| cx.state.written.record(writer, row))?;
        fk::note_change(&writer.relation, old, new, cx)
    }

    /// Passes the entries `after` that differ from those `before` to `sink`. The row itself always goes: an UPDATE writes what it has locked.
    fn put_entries(&self, before: &[Entry], after: Vec<Entry>, row: &[Datum], sink: &mut Sink<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        let replaced = ByKey::new(before);
        for entry in after {
            let earlier = replaced.get(&entry.key);
            if entry.layout != 0 && earlier.is_some_and(|earlier| earlier.value == entry.value) {
                continue;
            }
            if entry.layout == 0 && earlier.is_none() && !sink.has_only_new_keys() {
                cx.txn.row_identity().mark_if_replaced(&entry.key).map_err(kv_error)?;
                if before.is_empty() {
                    self.writer.mark_insert(&entry.key, cx)?;
                }
            }
            sink.put(self.writer, entry, earlier.is_none(), row, cx)?;
        }
        Ok(())
    }

    /// `23505` if another row has one of the unique keys `after`.
    fn check_unique(&self, before: &[Entry], after: &[Entry], row: &[Datum], known: &UniqueKeys, cx: &ExecContext<'_>) -> Result<()> {
        let writer = self.writer;
        for entry in after.iter().filter(|entry| entry.unique) {
            let Some(Some(stored)) = known.get(&entry.key) else { continue };
            let stays =
                before.iter().any(|old| old.key == entry.key && (old.value == entry.value || !writer.is_of_another_row(old, known)));
            if !stays && !writer.is_unlisted_entry_of(before, entry, stored)? {
                return Err(writer.violation(entry, row, cx));
            }
        }
        Ok(())
    }

    /// Whether deleting a row has any effect besides the removal of its primary entry. Foreign keys that refer to it are left aside.
    pub(super) fn delete_has_effects(&self, cx: &mut ExecContext<'_>) -> Result<bool> {
        let relation = &self.writer.relation;
        let is_watched = cx.functions.key_changes().is_some_and(|log| log.is_watched(relation.id));
        let has_readers = is_watched || !cx.deferred.triggers.nested_changes.is_empty() || self.writer.recorder(cx)?.is_some();
        Ok(has_readers || self.writer.layouts.len() > 1 || relation.key_ownership.is_some())
    }
}
