//! A table's locality as storage parameters, which is the only place for it in what `pg_dump` writes.
//!
//! ```text
//!   WITH (locality = global)
//!   WITH (locality = regional_by_table [, locality_region = 'eu-west'])
//!   WITH (locality = regional_by_row [, locality_column = home])
//! ```
//! Without `locality_column`, the regions of rows are in the hidden column. A dump declares that column, so that it can copy its values.

use super::{REGION_COLUMN, TableLocality};
use crate::catalog::descriptor::{RelationDescriptor, RelationKind, StorageOption};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::LocalityClause;

/// The setting that makes the system catalogs show these parameters and the hidden column.
pub const DUMP_SETTING: &str = "dump_localities";

const KIND: &str = "locality";
const REGION: &str = "locality_region";
const COLUMN: &str = "locality_column";

/// Adds a table's locality to its parameters, and shows its hidden region column.
pub fn show(relation: &mut RelationDescriptor) {
    let (Some(locality), RelationKind::Table(table), None) = (&relation.locality, &mut relation.kind, &relation.materialized) else {
        return;
    };
    let (kind, detail) = match locality {
        TableLocality::Global => ("global", None),
        TableLocality::ByTable(region) => ("regional_by_table", region.clone().map(|region| (REGION.to_owned(), region))),
        TableLocality::ByRow(by_row) => {
            let column = table.columns.iter_mut().find(|column| column.id == by_row.column);
            let named = column.and_then(|column| (!std::mem::take(&mut column.hidden)).then(|| column.name.clone()));
            ("regional_by_row", named.map(|name| (COLUMN.to_owned(), name)))
        }
    };
    relation.options.extend([(KIND.to_owned(), kind.to_owned())].into_iter().chain(detail));
}

/// Removes the parameters of a locality from those of a new table, and returns it.
///
/// # Errors
/// `22023` if they describe none.
pub fn take(parameters: &mut Vec<StorageOption>) -> Result<Option<LocalityClause>> {
    let mut take = |name: &str| parameters.iter().position(|(given, _)| given == name).map(|at| parameters.remove(at).1);
    match (take(KIND).as_deref(), take(REGION), take(COLUMN)) {
        (None, None, None) => Ok(None),
        (Some("global"), None, None) => Ok(Some(LocalityClause::Global)),
        (Some("regional_by_table"), region, None) => Ok(Some(LocalityClause::Table(region))),
        (Some("regional_by_row"), None, column) => Ok(Some(LocalityClause::Row(column))),
        _ => {
            let hint = format!("It is global, regional_by_table with an optional {REGION}, or regional_by_row with an optional {COLUMN}.");
            Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid value for parameter \"{KIND}\"")).hint(hint))
        }
    }
}

/// Hides the region column that a dump has declared.
pub fn hide_region_column(relation: &mut RelationDescriptor) {
    if let Some(column) = relation.own_columns_mut().iter_mut().find(|column| column.name == REGION_COLUMN) {
        (column.hidden, column.unlisted) = (true, true);
    }
}
