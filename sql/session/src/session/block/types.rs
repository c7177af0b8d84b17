//! Types that a block names: `int`, `users.id%TYPE`, `users%ROWTYPE`.

use std::sync::Arc;

use crate::catalog::descriptor::{ColumnDescriptor, Oid, RelationKind};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::Field;
use crate::plan::bind::types::resolve;
use crate::procedural::code::VariableType;
use crate::procedural::{Declared, Types};
use crate::types::own::attributes;
use crate::types::release::Release;
use crate::types::{DataType, NO_TYPMOD};

/// The catalog, as a block sees it.
pub(super) struct CatalogTypes {
    pub catalog: Arc<CatalogSnapshot>,
    pub database: Oid,
    pub path: Vec<String>,
}

impl Types for CatalogTypes {
    fn find(&self, declared: &Declared) -> Result<Option<VariableType>> {
        match declared {
            Declared::Named(ty) => {
                let (ty, typmod) = resolve(ty)?;
                Ok(Some(row_type(ty).unwrap_or(VariableType::Value(ty, typmod))))
            }
            Declared::OfRow(names) => {
                let missing = || SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", names.join(".")));
                self.row(names).map(Some).ok_or_else(missing)
            }
            Declared::OfColumn(names) => {
                let Some((column, relation)) = names.split_last() else { return Ok(None) };
                let Some(VariableType::Row(fields, _)) = self.row(relation) else { return Ok(None) };
                let found = fields.iter().find(|field| field.name == *column);
                Ok(found.map(|field| row_type(field.ty).unwrap_or(VariableType::Value(field.ty, field.typmod))))
            }
        }
    }

    fn column_collation(&self, names: &[String]) -> Option<String> {
        let (column, relation) = names.split_last()?;
        let VariableType::Row(_, Some(row)) = self.row(relation)? else { return None };
        Some(self.catalog.field_collation(row, column).unwrap_or("default").to_owned())
    }
}

impl CatalogTypes {
    /// The rows of a relation, or a composite type.
    fn row(&self, names: &[String]) -> Option<VariableType> {
        let (name, schema) = names.split_last()?;
        let schemas = match schema.last() {
            Some(schema) => std::slice::from_ref(schema),
            None => &self.path[..],
        };
        schemas.iter().find_map(|schema| self.row_in(schema, name))
    }

    fn row_in(&self, schema: &str, name: &str) -> Option<VariableType> {
        let find = if Release::is_18() { crate::catalog::system_18::find } else { crate::catalog::system::find };
        if let Some(table) = find(schema, name) {
            let field = |(name, ty): &(&str, DataType)| Field { name: (*name).to_owned(), ty: *ty, typmod: NO_TYPMOD };
            return Some(VariableType::Row(table.columns.iter().map(field).collect(), None));
        }
        if let Some(relation) = self.catalog.relation_named(self.catalog.schema_named(self.database, schema)?, name) {
            let columns: &[ColumnDescriptor] = match &relation.kind {
                RelationKind::View(view) => &view.columns,
                _ => relation.table().map_or(&[][..], |table| &table.columns),
            };
            let field = |column: &ColumnDescriptor| Field { name: column.name.clone(), ty: column.ty, typmod: column.typmod };
            let fields = columns.iter().filter(|column| !column.hidden).map(field).collect();
            return Some(VariableType::Row(fields, row_type(DataType(relation.id)).map(|_| DataType(relation.id))));
        }
        row_type(crate::types::own::find_type(Some(schema), name)?)
    }
}

/// The fields of a composite type.
pub(in crate::session) fn row_type(ty: DataType) -> Option<VariableType> {
    let live = attributes(ty)?;
    let field =
        |attribute: &crate::types::own::Attribute| Field { name: attribute.name.to_string(), ty: attribute.ty, typmod: attribute.typmod };
    Some(VariableType::Row(live.iter().flatten().map(field).collect(), Some(ty)))
}
