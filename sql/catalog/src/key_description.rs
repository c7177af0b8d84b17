//! Keys in words: which constraint a key that exists violates, and what a conflict was about.

use meridian_storage::key::TABLE_PREFIX;

use crate::catalog::colocation::ordinary_key;
use crate::catalog::descriptor::{IndexDescriptor, Oid, PARTITION_NUMBER, RelationDescriptor, TableDescriptor};
use crate::catalog::keys::guard_index;
use crate::catalog::partition::{holder, index_name};
use crate::catalog::sharding::{SHARD_BYTES, Shards};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::deparse::column_text;
use crate::error::{RowValues, SqlError, SqlState};
use crate::rights::policy::is_secured;
use crate::rights::{Privileges, Rights};
use crate::types::Datum;
use crate::value;

/// A key taken apart.
#[derive(Clone, Debug)]
pub struct DescribedKey<'c> {
    /// Its table.
    pub relation: &'c RelationDescriptor,
    /// What its row is in: a partition, or the table.
    pub holder: &'c RelationDescriptor,
    /// The name of its index there.
    pub index: &'c str,
    /// Whether that is the primary index.
    pub is_primary: bool,
    /// `(a, b)=(1, 2)`
    pub text: RowValues,
}

/// Finds table and index of a key and prints its columns; `None` if it is no key of a table in this catalog.
pub fn describe_key<'c>(catalog: &'c CatalogSnapshot, key: &[u8]) -> Option<DescribedKey<'c>> {
    let rest = ordinary_key(key).strip_prefix(&[TABLE_PREFIX])?;
    let storage = u32::from_be_bytes(rest.get(..4)?.try_into().ok()?);
    let index = u32::from_be_bytes(rest.get(4..8)?.try_into().ok()?) & !guard_index(0);
    // The storage id differs from the OID only after a rewrite.
    let owns = |r: &&RelationDescriptor| r.table().is_some_and(|t| t.storage_id == storage);
    let by_oid = catalog.relations.get(&storage).map(|r| &**r).filter(owns);
    let relation = by_oid.or_else(|| catalog.relations.values().map(|r| &**r).find(owns))?;
    let table = relation.table()?;
    // The key of a chunk or a companion begins like that of its row.
    let index = if index & crate::catalog::large_values::INDEX != 0 { table.primary.id } else { index };
    // The keys of an inverted index are terms, which say little.
    let index = table.all_indexes().find(|i| i.id == index && !i.inverted)?;
    let (mut columns, mut values) = (Vec::new(), Vec::new());
    let mut input = rest.get(8 + Shards::of(index).map_or(0, |_| SHARD_BYTES)..)?;
    for (at, part) in index.stored_keys().iter().enumerate() {
        // The guard of an exclusion constraint ends behind what must be equal.
        if input.is_empty() && index.exclusion.is_some() && !columns.is_empty() {
            break;
        }
        if index.locale_of_key(at).is_some() {
            value::decode_key(&mut input, crate::types::DataType::BYTEA, part.descending).ok()?;
        }
        let column = table.column(part.column)?;
        // A folded key does not have the text.
        let is_folded = index.folding_of_key(at).is_some();
        values.push(if is_folded { Datum::text("...") } else { value::decode_key(&mut input, column.ty, part.descending).ok()? });
        columns.push(part.column);
    }
    let number = usize::from(columns.first() == Some(&PARTITION_NUMBER));
    let holder = holder(catalog, relation, values.first());
    let text = columns_text(holder.id, table, &columns[number..], &values[number..]);
    Some(DescribedKey { relation, holder, index: index_name(holder, index), is_primary: index.id == table.primary.id, text })
}

/// `(a, b)=(1, 2)`, of a row in the table or partition `holder`.
pub fn key_text(holder: Oid, table: &TableDescriptor, index: &IndexDescriptor, values: &[Datum]) -> RowValues {
    let declared = index.declared();
    // The number of the partition stands before what the index was declared over.
    let values = &values[index.keys.len() - declared.len()..];
    let columns: Vec<u32> = declared.iter().map(|key| key.column).collect();
    columns_text(holder, table, &columns, values)
}

/// `(a, b)=(1, 2)` for any columns of a table.
pub fn columns_text(holder: Oid, table: &TableDescriptor, columns: &[u32], values: &[Datum]) -> RowValues {
    let columns: Vec<_> = columns.iter().filter_map(|id| table.column(*id)).collect();
    let names: Vec<String> = columns.iter().map(|c| column_text(table, c)).collect();
    let values: Vec<String> = columns.iter().zip(values).map(|(c, v)| value::to_text(v, c.ty, value::neutral_session())).collect();
    RowValues::new(holder, format!("({})=({})", names.join(", "), values.join(", ")))
}

/// Whether a role may see every value of every row of a table. `None`: its catalog has no such table.
pub fn may_see_rows(rights: &Rights<'_>, table: Oid) -> Option<bool> {
    if rights.is_superuser() {
        return Some(true);
    }
    let relation = rights.members.catalog.relations.get(&table)?;
    Some(
        rights.on_relation(relation, Privileges::SELECT).has(Privileges::SELECT) && matches!(is_secured(relation, rights, true), Ok(false)),
    )
}

/// `23505` for a unique index. `values`: those of its keys.
pub fn unique_violation(catalog: &CatalogSnapshot, relation: &RelationDescriptor, index: &IndexDescriptor, values: &[Datum]) -> SqlError {
    let holder = holder(catalog, relation, values.first());
    let key = relation.table().map_or_else(|| RowValues::new(holder.id, String::new()), |table| key_text(holder.id, table, index, values));
    exists_already(catalog, holder, index_name(holder, index), key)
}

fn exists_already(catalog: &CatalogSnapshot, relation: &RelationDescriptor, index: &str, key: RowValues) -> SqlError {
    SqlError::new(SqlState::UNIQUE_VIOLATION, format!("duplicate key value violates unique constraint \"{index}\""))
        .row_detail(key.map(|key| format!("Key {key} already exists.")))
        .of_relation(catalog, relation)
        .constraint(index)
}

/// `23505` for a key that was there although it was expected to be absent (`KvError::KeyExists`, from a put or a commit).
pub fn unique_violation_of(catalog: &CatalogSnapshot, key: &[u8]) -> SqlError {
    match describe_key(catalog, key) {
        Some(found) => exists_already(catalog, found.holder, found.index, found.text),
        None => SqlError::new(SqlState::UNIQUE_VIOLATION, "duplicate key value violates unique constraint"),
    }
}
