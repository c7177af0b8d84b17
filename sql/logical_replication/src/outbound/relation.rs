//! The messages that describe a published table, its types, and the change of a row.

use super::super::pgoutput::{Column, FULL_IDENTITY, Message, OldRow, Relation, Value};
use crate::catalog::advice::ReplicaIdentity;
use crate::catalog::descriptor::{ColumnDescriptor, Oid, TableDescriptor};
use crate::catalog::replication::PublishedTable;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::types::DataType;

pub(super) fn schema_name<'c>(catalog: &'c CatalogSnapshot, table: &PublishedTable) -> &'c str {
    catalog.schemas.get(&table.shown_as.schema).map_or("", |schema| &schema.name)
}

/// The kind of the replica identity, and its columns. Where PostgreSQL would refuse updates for lack of one, it is the whole row.
fn identity(table: &PublishedTable, stored: &TableDescriptor, columns: &[u32]) -> (u8, Vec<u32>) {
    let own_oid = |oid: Oid| table.shown_as.partition.as_ref().and_then(|of| of.indexes.get(&oid)).map_or(oid, |own| own.oid);
    let (kind, index) = match table.shown_as.replica_identity {
        ReplicaIdentity::Default => (b'd', stored.primary_key().filter(|index| index.deferrable.is_none())),
        ReplicaIdentity::Index(oid) => (b'i', stored.all_indexes().find(|index| own_oid(index.oid) == oid)),
        ReplicaIdentity::Full | ReplicaIdentity::Nothing => (FULL_IDENTITY, None),
    };
    let key = index.map(|index| index.declared().iter().map(|key| key.column).collect::<Vec<_>>());
    key.filter(|key| key.iter().all(|column| columns.contains(column))).map_or((FULL_IDENTITY, columns.to_vec()), |key| (kind, key))
}

/// The relation that a consumer sees, and the ids of its columns.
pub(super) fn describe(catalog: &CatalogSnapshot, table: &PublishedTable, stored: &TableDescriptor) -> (Relation, Vec<u32>) {
    let mut shown: Vec<&ColumnDescriptor> = table.columns().collect();
    shown.sort_by_key(|column| table.shown_as.attnum(column.id));
    let columns: Vec<u32> = shown.iter().map(|column| column.id).collect();
    let (identity, key) = identity(table, stored, &columns);
    let describe = |of: &&ColumnDescriptor| Column { is_key: key.contains(&of.id), name: of.name.clone(), ty: of.ty.0, typmod: of.typmod };
    let (schema, name) = (schema_name(catalog, table).to_owned(), table.shown_as.name.clone());
    let relation = Relation { id: table.shown_as.id, schema, name, identity, columns: shown.iter().map(describe).collect() };
    (relation, columns)
}

/// The OID, schema and name of a user's type. As in PostgreSQL, a domain has the name of its base type, and `pg_catalog` is an empty name.
pub(super) fn describe_type(catalog: &CatalogSnapshot, ty: DataType) -> Option<(Oid, String, String)> {
    let (oid, base) = (catalog.own_type(ty)?.ty.0, ty.base());
    let own = |ty: DataType| catalog.own_type(ty).map(|own| (own.schema, own.name.clone()));
    Some(match own(base).or_else(|| own(base.element()?).map(|(schema, name)| (schema, format!("_{name}")))) {
        Some((schema, name)) => (oid, catalog.schemas.get(&schema).map(|schema| schema.name.clone()).unwrap_or_default(), name),
        None => (oid, String::new(), base.typname().to_owned()),
    })
}

/// Of `old` only the replica identity is sent, and for an update only if the consumer needs it.
pub(super) fn row_message(relation: &Relation, old: Option<Vec<Value>>, new: Option<Vec<Value>>) -> Option<Message> {
    let (id, columns) = (relation.id, &relation.columns);
    let old = old.map(|mut values| {
        values.iter_mut().zip(columns).filter(|(_, column)| !column.is_key).for_each(|(value, _)| *value = Value::Null);
        OldRow { is_whole: relation.identity == FULL_IDENTITY, values }
    });
    Some(match (old, new) {
        (Some(old), Some(new)) => {
            let has_new_key = columns.iter().zip(old.values.iter().zip(&new)).any(|(column, (old, new))| column.is_key && old != new);
            Message::Update(id, (old.is_whole || has_new_key).then_some(old), new)
        }
        (None, Some(new)) => Message::Insert(id, new),
        (Some(old), None) => Message::Delete(id, old),
        (None, None) => return None,
    })
}
