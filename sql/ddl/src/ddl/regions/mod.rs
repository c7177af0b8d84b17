//! Regions of databases, localities of tables, zones. What becomes of them: `catalog::locality`.
//!
//! ```text
//!   database   ALTER DATABASE … REGION, SURVIVE, PLACEMENT, SET local_reads
//!   table      LOCALITY
//!   region_key the parameters of REGIONAL BY ROW tables
//!   zone       CONFIGURE ZONE
//! ```

mod database;
mod region_key;
mod table;
mod zone;

pub use region_key::{Altered, has_row_placement};
pub(super) use table::beside_regions;
pub use zone::with_variables;

use super::DdlRun;
use crate::catalog::descriptor::*;
use crate::catalog::locality::{Regions, list, without_regions};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::RegionStatement;

impl DdlRun<'_> {
    /// Carries such a statement out.
    pub(super) async fn change_regions(&mut self, statement: &RegionStatement) -> Result<()> {
        match statement {
            RegionStatement::Database { name, change } => self.change_regions_of(name, change).await,
            RegionStatement::Zone { of, change } => self.configure_zone(of, change),
        }
    }

    /// A database as changed so far.
    fn database_called(&self, name: &str) -> Result<DatabaseDescriptor> {
        match self.catalog().database_named(name) {
            Some(database) => Ok(database.as_ref().clone()),
            None => Err(SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"))),
        }
    }

    /// The regions of the database that a relation is in.
    fn regions_around(&self, relation: &RelationDescriptor) -> Result<Regions> {
        let database = self.catalog().databases.get(&relation.database);
        database.and_then(|database| database.regions.clone()).ok_or_else(without_regions)
    }
}

/// `42704` for a region that a database does not have.
fn not_of_database(region: &str, regions: &Regions) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("region \"{region}\" is not one of the database"))
        .detail(format!("It has {}.", list(&regions.names())))
        .hint("Add a region with ALTER DATABASE … ADD REGION ….")
}
