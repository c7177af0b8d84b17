//! Foreign keys that only one partition has.
//!
//! The partitioned table stores such a key among its own, because it stores the rows. The stored name begins with the partition's OID
//! between two [`MARKER`]s. So no statement on the table can name the key, and several partitions can use one name.

use meridian_storage::Version;

use crate::catalog::descriptor::{ForeignKeyDescriptor, MARKER, Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;

/// The cluster version from which a partition can have a foreign key. Earlier nodes would check it on the rows of all partitions.
pub const OWN_FOREIGN_KEYS: Version = Version::GATEWAY_LEASES;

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

/// A partition and the partitions above it. Empty for a relation that is no partition of `table`.
pub fn lineage(table: &RelationDescriptor, partition: Oid) -> Vec<Oid> {
    table.partitioned.iter().flat_map(|partitioned| partitioned.path(partition)).map(|(_, part)| part.relation).collect()
}

/// The tables and partitions that have a foreign key to the rows of `relation`, each once.
pub fn referring_relations(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> Vec<Oid> {
    let id = relation.partition.as_ref().map_or(relation.id, |of| of.table);
    let table_of = |id: &Oid| catalog.relations.get(id).and_then(|relation| relation.table());
    let mut found = Vec::new();
    for child in table_of(&id).iter().flat_map(|table| &table.referenced_by) {
        for key in table_of(child).iter().flat_map(|table| &table.foreign_keys).filter(|key| key.referenced_table == id) {
            let referring = key.partition().unwrap_or(*child);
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
