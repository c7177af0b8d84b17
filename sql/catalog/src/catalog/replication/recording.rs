//! Which tables record their changes: those of publications, and those that slots stream without a publication.

use std::collections::{BTreeMap, BTreeSet};

use super::{Definitions, Publication, is_publishable};
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;

/// Tables as `name` or `schema.name`. An empty set stands for all tables.
pub type TableNames = BTreeSet<String>;

/// By slot, the tables that it streams without a publication.
pub type SlotTables = BTreeMap<String, TableNames>;

/// Whether `names` has this relation.
pub fn is_named(names: &TableNames, catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> bool {
    let has_qualified = |schema: &str| names.contains(&format!("{schema}.{}", relation.name));
    names.is_empty()
        || names.contains(&relation.name)
        || catalog.schemas.get(&relation.schema).is_some_and(|schema| has_qualified(&schema.name))
}

/// The tables that get a new consumer by a change of their database's definitions. Their writers must not overlap that change.
/// `true`: tables that are created at the same time may get one too.
pub(in crate::catalog) fn newly_recorded(before: &CatalogSnapshot, after: &CatalogSnapshot, database: Oid) -> (BTreeSet<Oid>, bool) {
    let [old, new] = [before, after]
        .map(|catalog| Some(Definitions::in_database(catalog, database)).filter(|all| all.recording.is_some()).unwrap_or_default());
    let (mut tables, mut schemas, mut has_all, none) = (BTreeSet::new(), BTreeSet::<Oid>::new(), false, Publication::default());
    for publication in &new.publications {
        let former = old.publications.iter().find(|former| former.name == publication.name).unwrap_or(&none);
        tables.extend(publication.tables.keys().filter(|id| !former.tables.contains_key(id) && after.relations.contains_key(id)));
        schemas.extend(publication.schemas.difference(&former.schemas));
        has_all |= publication.has_all_tables && !former.has_all_tables;
    }
    let (old_slots, mut slots) = (old.recording.unwrap_or_default(), new.recording.unwrap_or_default());
    slots.retain(|slot, names| old_slots.get(slot) != Some(names));
    let is_open = has_all || !schemas.is_empty() || !slots.is_empty();
    if is_open {
        let all = after.relations.values().filter(|relation| relation.database == database && is_publishable(after, relation));
        let chosen = all.filter(|of| has_all || schemas.contains(&of.schema) || slots.values().any(|names| is_named(names, after, of)));
        tables.extend(chosen.map(|relation| relation.id));
    }
    (tables, is_open)
}
