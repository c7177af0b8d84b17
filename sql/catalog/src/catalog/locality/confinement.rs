//! What confines a table's rows, as storage parameters, so that the load of a dump does not store them anywhere else.
//!
//! ```text
//!   zone_constraints = '[+region=eu-west]', zone_num_replicas = 3     the table's own zone, which the load sets
//!   placement = restricted [, primary_region = 'eu-west']             what the load requires of its database
//!   database_constraints = '[+region=eu-west]'
//! ```

use std::collections::BTreeMap;

use super::words::zone_variables;
use super::{TableLocality, Zone, parse_constraints};
use crate::catalog::descriptor::{DatabaseDescriptor, Oid, RelationDescriptor, StorageOption};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::{quote_ident, quote_literal};

const ZONE_PREFIX: &str = "zone_";
const PLACEMENT: &str = "placement";
const RESTRICTED: &str = "restricted";
const PRIMARY_REGION: &str = "primary_region";
const DATABASE_CONSTRAINTS: &str = "database_constraints";

/// The zone, if it has a constraint on every replica.
fn confining(zone: &Option<Box<Zone>>) -> Option<&Zone> {
    zone.as_deref().filter(|zone| zone.constraints.iter().flatten().any(|share| share.replicas == 0))
}

/// Whether the rows of some table of a database are confined.
pub fn has_confined_tables(catalog: &CatalogSnapshot, database: Oid) -> bool {
    let Some(descriptor) = catalog.databases.get(&database) else { return false };
    catalog.relations.values().any(|relation| relation.database == database && !parameters_of(relation, descriptor).is_empty())
}

/// The parameters of a table or a partition. None if nothing confines it.
pub fn parameters_of(relation: &RelationDescriptor, database: &DatabaseDescriptor) -> Vec<StorageOption> {
    // A dump adds the primary key after the rows, so the table takes the zone of its primary index.
    let zones = confining(&relation.zone).into_iter().chain(relation.table().and_then(|table| confining(&table.primary.zone)));
    let variables: BTreeMap<&str, String> = zones.flat_map(zone_variables).collect();
    let mut parameters: Vec<StorageOption> = variables.into_iter().map(|(name, value)| (format!("{ZONE_PREFIX}{name}"), value)).collect();
    if relation.table().is_none() || !parameters.is_empty() {
        return parameters;
    }
    let of_database = confining(&database.zone).filter(|_| relation.locality.is_none()).into_iter().flat_map(zone_variables);
    parameters.extend(of_database.filter(|(name, _)| *name == "constraints").map(|(_, value)| (DATABASE_CONSTRAINTS.to_owned(), value)));
    if let Some(regions) = database.regions.as_ref().filter(|regions| regions.restricted)
        && !matches!(relation.locality, Some(TableLocality::Global))
    {
        parameters.push((PLACEMENT.to_owned(), RESTRICTED.to_owned()));
        let follows_primary = matches!(relation.locality, None | Some(TableLocality::ByTable(None)));
        parameters.extend(follows_primary.then(|| (PRIMARY_REGION.to_owned(), regions.primary.clone())));
    }
    parameters
}

/// Removes these parameters from those of a new table, and returns the variables of its zone.
///
/// # Errors
/// `55000` if `database` would not confine the table as they require.
pub fn take(parameters: &mut Vec<StorageOption>, database: &DatabaseDescriptor) -> Result<Vec<(String, Option<String>)>> {
    let is_requirement = |name: &str| [PLACEMENT, PRIMARY_REGION, DATABASE_CONSTRAINTS].contains(&name);
    let requirements: Vec<StorageOption> = parameters.extract_if(.., |(name, _)| is_requirement(name)).collect();
    requirements.iter().try_for_each(|(name, value)| check_requirement(name, value, database))?;
    let variables = parameters.extract_if(.., |(name, _)| name.starts_with(ZONE_PREFIX));
    Ok(variables.map(|(name, value)| (name[ZONE_PREFIX.len()..].to_owned(), Some(value))).collect())
}

fn check_requirement(name: &str, value: &str, database: &DatabaseDescriptor) -> Result<()> {
    let regions = database.regions.as_ref();
    let (is_met, clause) = match name {
        PLACEMENT if value == RESTRICTED && regions.is_none() => {
            (false, "PRIMARY REGION …, ADD REGION … and PLACEMENT RESTRICTED".to_owned())
        }
        PLACEMENT if value == RESTRICTED => (regions.is_some_and(|regions| regions.restricted), "PLACEMENT RESTRICTED".to_owned()),
        PRIMARY_REGION => (regions.is_some_and(|regions| regions.primary == value), format!("PRIMARY REGION {}", quote_ident(value))),
        DATABASE_CONSTRAINTS => {
            let present = database.zone.as_ref().and_then(|zone| zone.constraints.as_ref());
            (present == Some(&parse_constraints(value)?), format!("CONFIGURE ZONE USING constraints = {}", quote_literal(value)))
        }
        _ => return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid value for parameter \"{name}\": {value}"))),
    };
    if is_met {
        return Ok(());
    }
    let message = format!("database \"{}\" would store the rows of a confined table in other places", database.name);
    let hint = format!("Run ALTER DATABASE {} {clause} first.", quote_ident(&database.name));
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint))
}
