//! Foreign keys that only one partition has, and foreign keys that refer to one partition.
//!
//! The partitioned table stores such a key among its own, because it stores the rows. The stored name begins with the partition's OID
//! between two [`MARKER`]s. So no statement on the table can name the key, and several partitions can use one name.
//!
//! A key that refers to a partition is stored as a key to the partitioned table, so locks and dependencies need no case for it. Its options
//! name the partition ([`crate::catalog::options::ForeignKeyOptions::referenced_partition`]), and only rows with that partition's numbers
//! are parents.

use crate::catalog::descriptor::{ForeignKeyDescriptor, IndexDescriptor, MARKER, Oid, RelationDescriptor, RelationKind};
use crate::catalog::snapshot::CatalogSnapshot;

impl ForeignKeyDescriptor {
    fn split_name(&self) -> Option<(Oid, &str)> {
        let (partition, name) = self.name.strip_prefix(MARKER)?.split_once(MARKER)?;
        Some((partition.parse().ok()?, name))
    }

    /// The partition that has the key, unless the whole table has it.
    pub fn partition(&self) -> Option<Oid> {
        self.split_name().map(|(partition, _)| partition)
    }

    /// The name that users see.
    pub fn shown_name(&self) -> &str {
        self.split_name().map_or(&self.name, |(_, name)| name)
    }

    /// Gives the key to a partition, or to the whole table.
    pub fn set_partition(&mut self, partition: Option<Oid>) {
        let name = self.shown_name();
        self.name = partition.map_or_else(|| name.to_owned(), |partition| format!("{MARKER}{partition}{MARKER}{name}"));
    }

    /// The relation that users see the key on: a partition, or `table`, which stores the key.
    pub fn relation<'c>(&self, catalog: &'c CatalogSnapshot, table: &'c RelationDescriptor) -> &'c RelationDescriptor {
        self.partition().and_then(|partition| catalog.relations.get(&partition)).map_or(table, |partition| partition)
    }

    /// The partition numbers of the rows that the key constrains, unless it constrains all rows of `table`.
    pub fn partition_numbers(&self, table: &RelationDescriptor) -> Option<Vec<i32>> {
        let partition = self.partition()?;
        Some(table.partitioned.as_ref().and_then(|partitioned| partitioned.part(partition)).map(|part| part.numbers()).unwrap_or_default())
    }
}

impl RelationDescriptor {
    /// The table or the partition that one of its foreign keys refers to.
    pub fn referenced_by_key(&self, key: &ForeignKeyDescriptor) -> Oid {
        self.options_of_key(key.oid).referenced_partition.unwrap_or(key.referenced_table)
    }

    /// The partition numbers of the rows of `parent` that one of its foreign keys may refer to, unless it may refer to all.
    pub fn referenced_numbers(&self, key: &ForeignKeyDescriptor, parent: &RelationDescriptor) -> Option<Vec<i32>> {
        let partition = self.options_of_key(key.oid).referenced_partition?;
        Some(parent.partitioned.as_ref().and_then(|partitioned| partitioned.part(partition)).map(|part| part.numbers()).unwrap_or_default())
    }
}

/// The unique index of `parent` in which a foreign key of `child` finds its parents.
pub fn referenced_index<'p>(
    child: &RelationDescriptor,
    key: &ForeignKeyDescriptor,
    parent: &'p RelationDescriptor,
) -> Option<&'p IndexDescriptor> {
    usable_indexes(child, key, parent).into_iter().next()
}

/// All indexes of `parent` that can serve a foreign key of `child`.
pub fn usable_indexes<'p>(
    child: &RelationDescriptor,
    key: &ForeignKeyDescriptor,
    parent: &'p RelationDescriptor,
) -> Vec<&'p IndexDescriptor> {
    let Some(table) = parent.table() else { return Vec::new() };
    let partitions = child.options_of_key(key.oid).referenced_partition.map(|partition| lineage(parent, partition)).unwrap_or_default();
    let has_all_rows = |index: &IndexDescriptor| match &index.only {
        Some(only) => only.predicate.is_none() && partitions.contains(&only.relation),
        None => index.predicate.is_none(),
    };
    let has_columns = |index: &IndexDescriptor| {
        let keys = index.declared();
        keys.len() == key.referenced_columns.len() && keys.iter().all(|part| key.referenced_columns.contains(&part.column))
    };
    table
        .all_indexes()
        .filter(|index| (index.id == table.primary.id || index.unique && has_all_rows(index)) && has_columns(index))
        .collect()
}

/// A relation as the system catalog shows it: its foreign keys name the partitions that they refer to, and those partitions' `attnum`s.
pub fn with_referenced_partitions(catalog: &CatalogSnapshot, mut relation: RelationDescriptor) -> RelationDescriptor {
    if let RelationKind::Table(table) = &mut relation.kind {
        for key in &mut table.foreign_keys {
            let partition = relation.key_options.get(&key.oid).and_then(|options| options.referenced_partition);
            if let Some(partition) = partition.and_then(|id| catalog.relations.get(&id)) {
                key.referenced_table = partition.id;
                key.referenced_columns.iter_mut().for_each(|id| *id = partition.attnum(*id));
            }
        }
    }
    relation
}

/// A partition and the partitions above it. Empty for a relation that is no partition of `table`.
pub fn lineage(table: &RelationDescriptor, partition: Oid) -> Vec<Oid> {
    table.partitioned.iter().flat_map(|partitioned| partitioned.path(partition)).map(|(_, part)| part.relation).collect()
}

/// The tables and partitions that have a foreign key to the rows of `relation`, each once.
pub fn referring_relations(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> Vec<Oid> {
    let id = relation.partition.as_ref().map_or(relation.id, |of| of.table);
    let relation_of = |id: &Oid| catalog.relations.get(id);
    let shares_rows = |target: Oid| is_covered_by(catalog, relation.id, &[target]) || is_covered_by(catalog, target, &[relation.id]);
    let mut found = Vec::new();
    for child in relation_of(&id).and_then(|stored| stored.table()).iter().flat_map(|table| &table.referenced_by).filter_map(relation_of) {
        let keys = child.table().into_iter().flat_map(|table| &table.foreign_keys);
        for key in keys.filter(|key| key.referenced_table == id && shares_rows(child.referenced_by_key(key))) {
            let referring = key.partition().unwrap_or(child.id);
            if !found.contains(&referring) {
                found.push(referring);
            }
        }
    }
    found
}

/// Whether `relation` is in `all`, or is a partition of a relation in `all` at any depth.
pub fn is_covered_by(catalog: &CatalogSnapshot, relation: Oid, all: &[Oid]) -> bool {
    let parent = |id: &Oid| Some(catalog.relations.get(id)?.partition.as_ref()?.parent);
    std::iter::successors(Some(relation), parent).any(|id| all.contains(&id))
}
