//! Where data lives.
//!
//! The regions of a database are those of the cluster's nodes. A table's locality says how the table is spread over them. Zones say the rest, for a
//! database, a table, an index or a partition; the narrower zone wins. Localities and zones together become wishes for spans of the key space
//! ([`wishes`]), which leaseholders carry out.
//!
//! ```text
//!   REGIONAL BY TABLE [IN r]   the table is written and read near r
//!   REGIONAL BY ROW            each row is in the region that its column `crdb_region` names
//!   GLOBAL                     every region reads it at home, and writers wait
//! ```
//! **Rows by region** are stored like the partitions of a table ([`super::partition`]). A hidden column holds the number of the region, every index
//! begins with it, and it is computed from the region whenever a row is written. One thing differs from partitions: unique keys hold over all regions,
//! although they do not name the region. So a reader that looks a row up by its key looks at home first, and in the other regions only for keys that were
//! not found. A writer checks in the other regions that its key is new (`exec::fk::regional`). Neither is needed where the region follows from the key
//! (`REGIONAL BY ROW AS` a column that is generated from it).
//!
//! ```text
//!   wishes   what placement is asked for, as a pure function of descriptors
//!   placing  writes what has changed of it, in the schema change's transaction
//!   areas    the same for the buckets of co-located tables
//!   default_zone  the zone around all others
//!   local_reads  the setting that lets every region read from its own replicas
//!   lags     how far in the past each region reads in its mode `regional`
//!   migration  updates the placement that earlier versions have stored
//!   zone     what CONFIGURE ZONE can say
//!   words    localities and zones as SQL
//!   parameters  localities in dumps
//!   confinement  what confines a table, in dumps
//!   region_key  rows that take their region from a parent
//!   regional_sequence  a counter for each region, and the owners of keys
//! ```

mod areas;
pub mod confinement;
pub mod default_zone;
pub mod lags;
pub mod local_reads;
mod migration;
pub mod parameters;
mod placing;
pub mod region_key;
pub mod regional_sequence;
mod wishes;
mod words;
mod zone;

use serde::{Deserialize, Serialize};

pub(crate) use areas::forget_area;
pub use placing::{Placing, is_confined, of_relation};
pub(crate) use wishes::of_area;
pub use wishes::{Wishes, of_table};
pub use words::{list, locality_words, zone_words};
pub use zone::{Zone, parse_constraints, parse_preferences};

use super::descriptor::*;
use super::partition;
use crate::catalog::names::columns_used;
use crate::error::{SqlError, SqlState};
use crate::types::{DataType, Datum};
use crate::value;

/// The column that names a row's region, unless the table has one of its own for that.
pub const REGION_COLUMN: &str = "crdb_region";
/// The type of regions, which every database with regions has.
pub const REGION_TYPE: &str = "crdb_internal_region";
/// What the column gets if nobody says anything: the region in which the statement is run, if the database has it.
pub const REGION_DEFAULT: &str = "default_to_database_primary_region(gateway_region())";

/// With this many regions, the loss of one can be survived.
const REGIONS_TO_SURVIVE: usize = 3;

/// The regions of a database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regions {
    /// In the order in which they came.
    pub all: Vec<Region>,
    /// Where tables are that say nothing else.
    pub primary: String,
    /// What the database outlives.
    pub survives: Survival,
    /// `PLACEMENT RESTRICTED`: regional tables have no replica outside of their region.
    pub restricted: bool,
    /// The number that the next region gets: none is given out twice.
    pub next: i32,
    /// [`REGION_TYPE`]
    pub ty: DataType,
}

/// A region of a database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Region {
    /// Its name, as nodes have it.
    pub name: String,
    /// What stands for it in keys.
    pub number: i32,
}

/// What a database outlives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Survival {
    /// The loss of a zone.
    #[default]
    Zone,
    /// The loss of a region.
    Region,
}

/// How a table is spread over the regions of its database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableLocality {
    /// `REGIONAL BY TABLE`; `None`: in the primary region, whichever that is.
    ByTable(Option<String>),
    /// `GLOBAL`
    Global,
    /// `REGIONAL BY ROW`
    ByRow(ByRow),
}

/// Rows that name their region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ByRow {
    /// The column that does.
    pub column: u32,
    /// The columns that decide about it: that one, or those from which it is generated.
    pub decided_by: Vec<u32>,
    /// Which number stands for which region: a list of its values, as of a partitioned table, but without relations.
    pub rows: Partitioned,
}

impl Regions {
    /// A region by name.
    pub fn named(&self, name: &str) -> Option<&Region> {
        self.all.iter().find(|region| region.name == name)
    }

    /// A region by name if there is one, else the primary one.
    pub fn or_primary<'r>(&'r self, name: &str) -> &'r str {
        self.named(name).map_or(&self.primary, |region| &region.name)
    }

    /// The loss of a region where there are enough of them, and else the database's own goal.
    fn most_survivable(&self) -> Survival {
        if self.all.len() >= REGIONS_TO_SURVIVE { Survival::Region } else { self.survives }
    }

    /// The names.
    pub fn names(&self) -> Vec<&str> {
        self.all.iter().map(|region| region.name.as_str()).collect()
    }
}

impl Survival {
    /// As SQL has it.
    pub fn word(self) -> &'static str {
        match self {
            Survival::Zone => "zone",
            Survival::Region => "region",
        }
    }
}

impl RelationDescriptor {
    /// Its rows name their region.
    pub fn by_row(&self) -> Option<&ByRow> {
        match &self.locality {
            Some(TableLocality::ByRow(by_row)) => Some(by_row),
            _ => None,
        }
    }

    /// How its rows are divided where they are stored, by number: into partitions, or by region.
    pub fn divided(&self) -> Option<&Partitioned> {
        self.partitioned.as_ref().or_else(|| self.by_row().map(|by_row| &by_row.rows))
    }
}

impl ByRow {
    /// Reads off the table which columns decide.
    pub(crate) fn settle(&mut self, table: &TableDescriptor) {
        self.decided_by = match table.column(self.column).and_then(|column| column.generated.as_deref()) {
            Some(text) => columns_used(text, &table.columns),
            None => vec![self.column],
        };
    }

    /// Whether rows with the same key of an index are in one region by that alone.
    pub fn follows_from(&self, index: &IndexDescriptor) -> bool {
        self.decided_by.iter().all(|id| index.declared().iter().any(|key| key.column == *id))
    }

    /// The numbers of all regions.
    pub fn numbers(&self) -> Vec<i32> {
        self.rows.leaves().into_iter().map(|(number, _)| number).collect()
    }

    /// The value that names each region, by its number.
    pub fn values(&self, table: &TableDescriptor) -> Vec<(i32, Datum)> {
        let Some(column) = table.column(self.column) else { return vec![] };
        let value = |(number, part): (i32, &Part)| match &part.bound {
            PartitionBound::List(values) => Some((number, partition::read(values.first()?.as_deref()?, column).ok()?)),
            _ => None,
        };
        self.rows.leaves().into_iter().filter_map(value).collect()
    }

    /// The names of the regions, by their numbers.
    pub fn regions(&self, table: &TableDescriptor) -> Vec<(i32, String)> {
        let text = |value: &Datum| value::to_text(value, DataType::TEXT, value::neutral_session());
        self.values(table).iter().map(|(number, region)| (*number, text(region))).collect()
    }
}

/// Something asks for regions in a database that has none.
pub fn without_regions() -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the database has no regions")
        .hint("Give it a first one: ALTER DATABASE … PRIMARY REGION ….")
}

#[cfg(test)]
mod tests;
