//! Tables that only their own transaction can see. In a database with regions, work on them takes no trip before the commit.

use meridian_storage::Span;
use meridian_txn::api::{LockMode, ObjectLock};

use crate::catalog::colocation::table_spans;
use crate::catalog::descriptor::{RelationDescriptor, TableDescriptor};
use crate::catalog::object_locks::Lockable;
use crate::catalog::objects::Kind;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::CatalogChanges;

/// Those that the step has changed. `changes` is not flushed yet.
fn private_tables(changes: &CatalogChanges) -> impl Iterator<Item = (&RelationDescriptor, &TableDescriptor)> {
    let has_regions = |table: &RelationDescriptor| changes.snapshot().databases.get(&table.database).is_some_and(|of| of.regions.is_some());
    let private = changes.changed_relations().filter(move |table| changes.has_created(Kind::Relation, table.id) && has_regions(table));
    private.filter_map(|relation| Some((relation, relation.table()?)))
}

/// The empty storage of the tables that the step has created.
pub(super) fn new_spans(before: &CatalogSnapshot, changes: &CatalogChanges) -> Vec<Span> {
    let new =
        private_tables(changes).filter(|(relation, table)| table.storage_id == relation.id && !before.relations.contains_key(&relation.id));
    new.flat_map(|(_, table)| table_spans(table)).collect()
}

/// Removes the locks on the names of indexes that are added to such tables. The commit validates that those names are still free.
pub(super) fn skip_index_names(locks: &mut Vec<ObjectLock>, before: &CatalogSnapshot, changes: &CatalogChanges) {
    for (relation, table) in private_tables(changes).filter(|(relation, _)| before.relations.contains_key(&relation.id)) {
        for index in table.all_indexes() {
            let name = Lockable::Name(Kind::Relation, relation.schema, index.name.clone()).lock(LockMode::Exclusive);
            locks.retain(|lock| *lock != name);
        }
    }
}
