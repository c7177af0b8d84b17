//! TOAST tables, as far as `toast.…` storage parameters need them.
//!
//! Meridian has no TOAST tables. But `pg_dump` and `psql` read a table's `toast.…` parameters from the `pg_class` row of its
//! TOAST table. So a table with such parameters has that row, in the schema `pg_toast`. No statement can read it.

use super::view::View;
use crate::catalog::descriptor::{Oid, RelationDescriptor, StorageOption};

/// The schema of TOAST tables.
pub(crate) const SCHEMA: (Oid, &str) = (99, "pg_toast");
/// What is added to the OID of a table for that of its TOAST table. No relation has an OID as high.
const OID_OFFSET: Oid = 0x7000_0000;

/// The `toast.…` parameters of a table, without that prefix.
pub(crate) fn options(relation: &RelationDescriptor) -> Vec<StorageOption> {
    relation.options.iter().filter_map(|(name, value)| Some((name.strip_prefix("toast.")?.to_owned(), value.clone()))).collect()
}

/// The OID of a table's TOAST table. As in PostgreSQL, a table has none unless it stores a column whose values can be long.
pub(crate) fn oid(relation: &RelationDescriptor) -> Option<Oid> {
    let table = relation.table().filter(|_| relation.partitioned.is_none() && !options(relation).is_empty())?;
    let has_long_values = table.columns.iter().any(|column| !column.hidden && column.ty.len() == -1);
    relation.id.checked_add(OID_OFFSET).filter(|_| has_long_values)
}

/// The name of a table's TOAST table.
pub(crate) fn name(table: Oid) -> String {
    format!("pg_toast_{table}")
}

impl View {
    /// The table whose TOAST table has this OID.
    pub(super) fn table_of_toast(&self, toast: Oid) -> Option<Oid> {
        let relation = self.shown(self.catalog.relations.get(&toast.checked_sub(OID_OFFSET)?)?);
        oid(relation).map(|_| relation.id)
    }

    /// The table whose TOAST table has this name.
    pub(super) fn table_of_toast_named(&self, name: &str) -> Option<Oid> {
        self.table_of_toast(name.strip_prefix("pg_toast_")?.parse::<Oid>().ok()?.checked_add(OID_OFFSET)?)
    }
}
