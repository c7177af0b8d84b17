//! Which relations `pg_catalog` and `information_schema` have, and their columns: those of PostgreSQL 15, in every database the same. What they show is made in
//! `system_catalog`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::descriptor::{INFORMATION_SCHEMA_OID, Oid, PG_CATALOG_OID};
use super::statement_views;
use crate::types::DataType;

/// A system table as the planner sees it.
#[derive(Clone, Copy, Debug)]
pub struct SystemTable {
    /// The name `SystemScan` carries.
    pub name: &'static str,
    /// Its OID in `pg_class`, 0 if it has none.
    pub oid: Oid,
    /// Columns.
    pub columns: &'static [(&'static str, DataType)],
}

/// A table or view of `pg_catalog` or `information_schema`.
#[derive(Debug)]
pub struct SystemRelation {
    /// OID, as in PostgreSQL.
    pub oid: Oid,
    /// Its schema's OID.
    pub schema: Oid,
    /// Name.
    pub name: &'static str,
    /// `r` or `v`.
    pub kind: char,
    /// The type of its rows.
    pub row_type: Oid,
    /// Names and types.
    pub columns: &'static [(&'static str, DataType)],
    /// Which columns are NOT NULL.
    pub not_null: Vec<bool>,
}

fn leak<T>(v: Vec<T>) -> &'static [T] {
    Box::leak(v.into_boxed_slice())
}

/// The nearest type that Meridian has: statistics of any type, addresses and the like are shown as text.
pub fn known(ty: DataType) -> DataType {
    if ty.info().is_none() || ty.is_pseudo() { DataType::TEXT } else { ty }
}

/// Reads `oid|schema|name|kind|row type|column:type column:type!`, where `!` is NOT NULL.
pub(super) fn parse_relation(line: &'static str) -> Option<SystemRelation> {
    let mut fields = line.split('|');
    let (oid, schema, name, kind) = (fields.next()?.parse().ok()?, fields.next()?, fields.next()?, fields.next()?.chars().next()?);
    let row_type = fields.next()?.parse().ok()?;
    let mut columns = vec![];
    let mut not_null = vec![];
    for column in fields.next()?.split(' ') {
        let (name, ty) = column.split_once(':')?;
        not_null.push(ty.ends_with('!'));
        columns.push((name, known(DataType(ty.trim_end_matches('!').parse().ok()?))));
    }
    let schema = if schema == "pg_catalog" { PG_CATALOG_OID } else { INFORMATION_SCHEMA_OID };
    Some(SystemRelation { oid, schema, name, kind, row_type, columns: leak(columns), not_null })
}

static RELATIONS: LazyLock<Vec<SystemRelation>> =
    LazyLock::new(|| include_str!("system_relations.txt").lines().filter_map(parse_relation).collect());

static BY_NAME: LazyLock<BTreeMap<&'static str, usize>> =
    LazyLock::new(|| RELATIONS.iter().enumerate().map(|(i, r)| (r.name, i)).collect());

/// Every system relation, `pg_catalog` first, by name.
pub fn relations() -> &'static [SystemRelation] {
    &RELATIONS
}

/// The columns of the primary key of a system table.
pub fn primary_key(table: Oid) -> Option<impl Iterator<Item = &'static str>> {
    let mut keys = include_str!("system_keys.txt").lines().filter_map(|line| line.split_once('|'));
    keys.find(|(oid, _)| oid.parse() == Ok(table)).map(|(_, columns)| columns.split(' '))
}

/// A system relation by its name alone: no two schemas share one.
pub fn relation_named(name: &str) -> Option<&'static SystemRelation> {
    BY_NAME.get(name).map(|i| &RELATIONS[*i]).or_else(|| statement_views::find(|view| view.name == name))
}

/// A system relation by OID.
pub fn relation_by_oid(oid: Oid) -> Option<&'static SystemRelation> {
    static BY_OID: LazyLock<BTreeMap<Oid, usize>> = LazyLock::new(|| RELATIONS.iter().enumerate().map(|(i, r)| (r.oid, i)).collect());
    BY_OID.get(&oid).map(|i| &RELATIONS[*i]).or_else(|| statement_views::find(|view| view.oid == oid))
}

/// The table that the binder reads a sequence through: all sequences' states by OID. Not a relation that anybody can name otherwise.
pub const SEQUENCE_STATES: SystemTable = SystemTable {
    name: "pg_sequence_state",
    oid: 0,
    columns: &[("seqrelid", DataType::OID), ("last_value", DataType::INT8), ("log_cnt", DataType::INT8), ("is_called", DataType::BOOL)],
};

/// Finds a table of `pg_catalog` or `information_schema`.
pub fn find(schema: &str, name: &str) -> Option<SystemTable> {
    if (schema, name) == ("pg_catalog", SEQUENCE_STATES.name) {
        return Some(SEQUENCE_STATES);
    }
    let relation = relation_named(name)?;
    let schema_oid = match schema {
        "pg_catalog" => PG_CATALOG_OID,
        "information_schema" => INFORMATION_SCHEMA_OID,
        _ => return None,
    };
    (relation.schema == schema_oid).then_some(SystemTable { name: relation.name, oid: relation.oid, columns: relation.columns })
}

/// The name of a relation of the system.
pub fn relation_name(oid: Oid) -> Option<&'static str> {
    relation_by_oid(oid).map(|relation| relation.name)
}
