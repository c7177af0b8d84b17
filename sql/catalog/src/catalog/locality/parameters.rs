//! A table's locality as storage parameters, which is the only place for it in what `pg_dump` writes.
//!
//! ```text
//!   WITH (locality = global)
//!   WITH (locality = regional_by_table [, locality_region = 'eu-west'])
//!   WITH (locality = regional_by_row [, locality_column = home])
//! ```
//! A dump declares the hidden region column, so that it can copy its values. `hidden_column = crdb_region` hides it again.

use super::{REGION_COLUMN, TableLocality};
use crate::catalog::descriptor::{Oid, RelationDescriptor, RelationKind, StorageOption};
use crate::catalog::pinned::definitions;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::LocalityClause;
use crate::functions::quote_literal;
use crate::types::DataType;

/// The setting that makes the system catalogs show these parameters and the hidden column.
pub const DUMP_SETTING: &str = "dump_localities";

/// The parameter that names the kind of locality. `RESET` of it removes the locality.
pub const KIND: &str = "locality";
const REGION: &str = "locality_region";
const COLUMN: &str = "locality_column";
const HIDDEN: &str = "hidden_column";

/// The parameters that only a `REGIONAL BY ROW` table can have. An ordinary dump omits them.
pub const OF_ROWS: &[&str] = &[super::region_key::PARAMETER, super::regional_sequence::PARAMETER];

/// The value of a relation's storage parameter.
pub fn value_of<'r>(relation: &'r RelationDescriptor, name: &str) -> Option<&'r str> {
    relation.options.iter().find(|option| option.0 == name).map(|option| option.1.as_str())
}

/// Adds a table's locality to its parameters, and shows its hidden region column.
pub fn show(relation: &mut RelationDescriptor) {
    let (Some(locality), RelationKind::Table(table)) = (&relation.locality, &mut relation.kind) else { return };
    let (kind, detail) = match locality {
        TableLocality::Global => ("global", None),
        TableLocality::ByTable(region) => ("regional_by_table", region.clone().map(|region| (REGION, region))),
        TableLocality::ByRow(by_row) => ("regional_by_row", table.column(by_row.column).map(|column| (COLUMN, column.name.clone()))),
    };
    let hidden = table.columns.iter_mut().find(|column| column.unlisted).map(|column| {
        column.hidden = false;
        (HIDDEN, column.name.clone())
    });
    let parameters = [(KIND, kind.to_owned())].into_iter().chain(detail).chain(hidden);
    relation.options.extend(parameters.map(|(name, value)| (name.to_owned(), value)));
}

/// Whether a definition or a key of a database names a hidden region column. A dump without those columns could not be loaded then.
pub fn is_region_column_named(catalog: &CatalogSnapshot, database: Oid) -> bool {
    if catalog.databases.get(&database).is_none_or(|database| database.regions.is_none()) {
        return false;
    }
    let is_in_key = |relation: &RelationDescriptor| {
        let Some((table, column)) = relation.table().and_then(|table| Some((table, table.columns.iter().find(|column| column.unlisted)?)))
        else {
            return false;
        };
        let of_indexes = table.all_indexes().flat_map(|index| index.keys.iter().map(|key| &key.column).chain(&index.include));
        of_indexes.chain(table.foreign_keys.iter().flat_map(|key| &key.columns)).any(|id| *id == column.id)
    };
    let names =
        |relation: &RelationDescriptor| is_in_key(relation) || definitions(relation).iter().any(|(_, text)| text.contains(REGION_COLUMN));
    let mut of_routines = catalog.all_routines().filter(|routine| routine.database == database).flat_map(|routine| routine.definitions());
    catalog.relations.values().any(|relation| relation.database == database && names(relation))
        || of_routines.any(|text| text.contains(REGION_COLUMN))
}

/// Shows the hidden region column of a table as an ordinary one, with a default that PostgreSQL accepts.
pub fn show_region_column(relation: &mut RelationDescriptor, primary_region: &str) {
    for column in relation.own_columns_mut().iter_mut().filter(|column| column.unlisted) {
        (column.hidden, column.default) = (false, Some(format!("{}::\"@{}\"", quote_literal(primary_region), column.ty.0)));
    }
}

fn remove(parameters: &mut Vec<StorageOption>, name: &str) -> Option<String> {
    parameters.iter().position(|(given, _)| given == name).map(|at| parameters.remove(at).1)
}

/// Removes the parameters of a locality from those of a new table. Returns the locality, and the name of the column to hide.
///
/// # Errors
/// `22023` if they describe none.
pub fn take(parameters: &mut Vec<StorageOption>) -> Result<Option<(LocalityClause, Option<String>)>> {
    let [kind, region, column, hidden] = [KIND, REGION, COLUMN, HIDDEN].map(|name| remove(parameters, name));
    let locality = match (kind.as_deref(), region, column) {
        (None, None, None) if hidden.is_none() => return Ok(None),
        (Some("global"), None, None) => LocalityClause::Global,
        (Some("regional_by_table"), region, None) => LocalityClause::Table(region),
        (Some("regional_by_row"), None, column) => LocalityClause::Row(column),
        _ => {
            let hint = format!("It is global, regional_by_table with an optional {REGION}, or regional_by_row with an optional {COLUMN}.");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid value for parameter \"{KIND}\"")).hint(hint));
        }
    };
    Ok(Some((locality, hidden)))
}

/// Hides the region column that a dump has declared. `regions` is the database's type of regions.
///
/// # Errors
/// `22023` unless the table has such a column of this name.
pub fn hide_region_column(relation: &mut RelationDescriptor, name: &str, regions: Option<DataType>) -> Result<()> {
    let Some(column) = relation.own_columns_mut().iter_mut().find(|column| column.name == name && Some(column.ty) == regions) else {
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("parameter \"{HIDDEN}\" names no column of regions")));
    };
    (column.hidden, column.unlisted) = (true, true);
    Ok(())
}
