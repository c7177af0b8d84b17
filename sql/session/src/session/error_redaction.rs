//! Error redaction: removes row values from errors for roles that may not read those rows.

use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{SqlError, SqlState};
use crate::rights::{Privileges, Rights, policy};

/// Whether an error of this kind tells of rows in its DETAIL.
fn shows_rows(code: SqlState) -> bool {
    // Violated constraints, and conflicts.
    code.as_str().starts_with("235") || code == SqlState::SERIALIZATION_FAILURE
}

/// An error as a role may see it: without its DETAIL if that may show rows of a table that are closed to it.
pub(super) fn redact_row_values(mut error: SqlError, catalog: &CatalogSnapshot, database: Oid, role: Oid) -> SqlError {
    let rights = Rights::new(catalog, database, role);
    let Some(more) = error.more.as_mut().filter(|more| more.detail.is_some() && shows_rows(error.code)) else { return error };
    if rights.is_superuser() {
        return error;
    }
    let Some(table) = &more.table else { return error };
    let schema = more.schema.as_deref().and_then(|schema| catalog.schema_named(database, schema));
    let named = |relation: &&RelationDescriptor| {
        relation.database == database && relation.name == *table && schema.is_none_or(|schema| schema == relation.schema)
    };
    let hidden = |relation: &RelationDescriptor| {
        !rights.on_relation(relation, Privileges::SELECT).has(Privileges::SELECT)
            || policy::is_secured(relation, &rights, true).unwrap_or(true)
    };
    // The key of a violated foreign key may be that of a row in the other table.
    let other = |relation: &RelationDescriptor| {
        let stored_in = relation.partition.as_ref().and_then(|of| catalog.relations.get(&of.table)).map_or(relation, |table| table);
        let keys = stored_in.table().map_or(&[][..], |table| &table.foreign_keys);
        let named = keys.iter().filter(|key| Some(key.shown_name()) == more.constraint.as_deref());
        named.filter_map(|key| catalog.relations.get(&stored_in.referenced_by_key(key))).any(|relation| hidden(relation))
    };
    if catalog.relations.values().map(|relation| &**relation).filter(named).any(|relation| hidden(relation) || other(relation)) {
        more.detail = None;
    }
    error
}
