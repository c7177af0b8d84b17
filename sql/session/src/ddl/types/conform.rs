//! Stored values of a composite type that has gained or lost an attribute.
//!
//! An older value can still be read (`types::record`), but its bytes differ from those of an equal newer one. A dropped field would keep
//! them apart in every comparison, a missing one only in index keys. In those cases the table is rewritten.

use std::collections::BTreeMap;

use crate::catalog::descriptor::{ColumnDescriptor, Oid, RelationDescriptor};
use crate::catalog::uses;
use crate::ddl::DdlRun;
use crate::ddl::names::quote;
use crate::error::Result;
use crate::types::DataType;

impl DdlRun<'_> {
    /// Rewrites the tables that need it. `has_lost`: an attribute of `ty` was dropped.
    pub(in crate::ddl) async fn conform_stored_values(&mut self, ty: DataType, has_lost: bool) -> Result<()> {
        let mut tables: BTreeMap<Oid, Vec<ColumnDescriptor>> = BTreeMap::new();
        // A table that starts to use the type meanwhile conflicts on the type itself.
        for (table, column, _) in uses::unnoted(|| self.columns_with(ty)) {
            let has_rows = table.materialized.as_ref().is_none_or(|query| query.populated);
            if has_rows && (has_lost || is_key(&table, &column)) {
                tables.entry(table.id).or_default().push(column);
            }
        }
        for (id, columns) in tables {
            let table = self.current(id)?;
            let conformed = |column: &ColumnDescriptor| format!("pg_catalog.meridian_conform({})", quote(&column.name));
            let casts: Vec<(&str, String)> = columns.iter().map(|column| (column.name.as_str(), conformed(column))).collect();
            self.rewrite(&table, table.clone(), &casts).await?;
        }
        Ok(())
    }
}

/// Whether an index may have the column's values in its keys. An index expression may be made of any column.
fn is_key(relation: &RelationDescriptor, column: &ColumnDescriptor) -> bool {
    let Some(table) = relation.table() else { return false };
    let is_meant = |id: u32| id == column.id || table.column(id).is_some_and(|key| key.index_expression && key.ty.is_own());
    table.all_indexes().flat_map(|index| &index.keys).any(|key| is_meant(key.column))
}
