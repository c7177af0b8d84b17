//! Publishes a transaction that changes the definitions of published tables.
//!
//! TRUNCATE, a rewrite, and attaching or detaching a partition move a table to other storage. So may a load into an empty table. The timestamps
//! there do not tell written rows from moved ones, and ingested rows lie below the commit. So new storage is read whole.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_storage::Span;

use super::super::consumer::Selection;
use super::encoder::{Encoder, Types};
use super::moved_rows::{MovedRows, Side};
use super::source::{Source, Sources};
use super::window::{Window, versions_between};
use crate::Streams;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::markers;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::types::own;

pub(super) struct SchemaChange<'s> {
    pub streams: &'s Streams,
    pub of: Oid,
    pub cancel: &'s CancelToken,
    pub commit: Timestamp,
    pub before: (&'s Sources, &'s Types),
    pub after: (&'s Sources, &'s Types),
}

/// What a consumer gets of a table that has moved.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sent {
    /// A TRUNCATE if that is published, and all rows.
    AllRows,
    /// All rows: the table was empty.
    Loaded,
    /// The rows that differ.
    Difference,
    /// The table was only rewritten. `session::replication::writer_checks` has made sure of that.
    Nothing,
}

struct Move {
    old: Arc<Source>,
    new: Arc<Source>,
    sent: Sent,
    is_truncated: bool,
}

impl SchemaChange<'_> {
    pub async fn send(&self, encoder: &mut Encoder) -> Result<()> {
        let (moves, commit) = (self.moves().await?, self.commit);
        let ((before, old_types), (after, new_types)) = (self.before, self.after);
        let sent: BTreeMap<Oid, Sent> = moves.iter().map(|moved| (moved.new.table.id, moved.sent)).collect();
        let replaced = || moves.iter().filter(|moved| moved.sent == Sent::AllRows);
        let emptied: Vec<&Arc<Source>> =
            replaced().filter_map(|moved| before.find(moved.old.table.id)).filter(|old| old.table.operations.truncate).collect();
        let truncated = self.as_truncate(&emptied);
        // The old storage has what was written before the statement.
        let has_earlier_writes = |old: &Source| match sent.get(&old.table.id) {
            Some(sent) => *sent == Sent::AllRows && !old.table.operations.truncate,
            None => self.has_left(old),
        };
        let is_filled =
            |new: &&Arc<Source>| sent.get(&new.table.id) == Some(&Sent::Loaded) || !before.catalog.relations.contains_key(&new.table.id);
        let filled: BTreeMap<Oid, &Arc<Source>> = after.all.iter().filter(is_filled).map(|new| (new.table.id, new)).collect();
        let mut window = Window::new(self.streams, self.cancel);
        window.add_changes(before, (commit.prev(), commit), &has_earlier_writes).await?;
        window
            .add_changes(after, (commit.prev(), commit), &|new| !sent.contains_key(&new.table.id) && !filled.contains_key(&new.table.id))
            .await?;
        // After another move, a row that was moved and deleted would look like a transient one.
        let fresh: BTreeSet<Oid> =
            moves.iter().filter(|moved| moved.is_truncated).map(|moved| moved.new.table.id).chain(filled.keys().copied()).collect();
        window.add_transient_rows(before, commit, &|old| fresh.contains(&old.table.id) && !has_earlier_writes(old)).await?;
        window.add_transient_rows(after, commit, &|new| fresh.contains(&new.table.id)).await?;
        for old in emptied.iter().filter(|_| truncated.is_none()) {
            window.add_rows(old, commit, false).await?;
        }
        for moved in replaced() {
            window.add_rows(&moved.new, commit, true).await?;
        }
        for new in filled.values() {
            window.add_rows(new, commit, true).await?;
        }
        let (mut changes, mut differences) = (window.finish()?, Vec::new());
        for Move { old, new, .. } in moves.iter().filter(|moved| moved.sent == Sent::Difference) {
            let sides = [Side { source: old, types: old_types, at: commit.prev() }, Side { source: new, types: new_types, at: commit }];
            let rows = MovedRows::new(self.streams, self.cancel, sides);
            differences.push((rows.compare(encoder).await?, rows));
        }
        encoder.truncate(commit, &truncated.unwrap_or_default(), old_types);
        while let Some(change) = changes.next(self.cancel).await? {
            let is_current = after.find(change.source.table.id).is_some_and(|source| Arc::ptr_eq(source, &change.source));
            encoder.change(change, if is_current { new_types } else { old_types }).await?;
        }
        for (changes, rows) in differences {
            rows.send(changes, encoder).await?;
        }
        encoder.commit();
        Ok(())
    }

    /// Whether a table is no longer published because of a statement on the table, and not on a publication.
    fn has_left(&self, old: &Source) -> bool {
        let standing = |catalog: &CatalogSnapshot| {
            let relation = catalog.relations.get(&old.table.id)?;
            Some((relation.schema, relation.unlogged, old.table.lineage(catalog).collect::<Vec<Oid>>()))
        };
        self.after.0.find(old.table.id).is_none() && standing(&self.before.0.catalog) != standing(&self.after.0.catalog)
    }

    /// The sources whose rows have moved to other storage. A table that has just become a partition was perhaps not published.
    async fn moves(&self) -> Result<Vec<Move>> {
        let ((before, types), (after, _)) = (self.before, self.after);
        let has_new_partition = after.all.iter().any(|new| new.table.partition.is_some() && before.find(new.table.id).is_none());
        let all_tables = || own::within_now(&types.seen, || Sources::of(before.catalog.clone(), self.of, &Selection::AllTables, None));
        let unpublished = has_new_partition.then(all_tables).transpose()?;
        let (truncated, loaded) = (self.marked(markers::truncations()).await?, self.marked(markers::loads()).await?);
        let moved = after.all.iter().filter_map(|new| {
            let is_attached = |old: &&Arc<Source>| old.table.holder.id != new.table.holder.id;
            let old = before.find(new.table.id).or_else(|| unpublished.as_ref()?.find(new.table.id).filter(is_attached))?;
            let is_truncated = new.table.lineage(&after.catalog).any(|id| truncated.contains(&id));
            let sent = match old.spans == new.spans {
                true => return None,
                false if is_truncated => Sent::AllRows,
                false if loaded.contains(&new.table.id) => Sent::Loaded,
                false if is_attached(&old) || old.relation.id != new.relation.id => Sent::Difference,
                false if new.table.operations.truncate && old.table.operations.truncate => Sent::AllRows,
                false if new.table.has_unmatched_rows(&old.table) => Sent::Nothing,
                false => Sent::Difference,
            };
            Some(Move { old: old.clone(), new: new.clone(), sent, is_truncated })
        });
        Ok(moved.collect())
    }

    /// The relations for which the transaction has left a marker in `span`.
    async fn marked(&self, span: Span) -> Result<BTreeSet<Oid>> {
        let markers = versions_between(self.streams, span, self.commit.prev(), self.commit).await?;
        Ok(markers.iter().filter_map(|marker| markers::truncated_relation(&marker.key)).collect())
    }

    /// The relations whose TRUNCATE removes just the rows of `emptied`. `None`: it would remove more, or foreign keys would prevent it.
    fn as_truncate(&self, emptied: &[&Arc<Source>]) -> Option<Vec<Arc<Source>>> {
        let (before, after) = (self.before.0, self.after.0);
        let shown: BTreeMap<Oid, &Arc<Source>> = emptied.iter().map(|source| (source.relation.id, *source)).collect();
        let is_whole = before.all.iter().filter(|source| shown.contains_key(&source.relation.id)).count() == emptied.len();
        let storage =
            |catalog: &CatalogSnapshot, id: &Oid| catalog.relations.get(id).and_then(|of| of.table()).map(|table| table.storage_id);
        let mut children = emptied.iter().filter_map(|source| source.table.holder.table()).flat_map(|table| &table.referenced_by);
        let is_closed = children.all(|child| storage(&before.catalog, child) != storage(&after.catalog, child));
        (is_whole && is_closed).then(|| shown.into_values().cloned().collect())
    }
}
