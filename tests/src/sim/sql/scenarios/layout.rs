//! Where the rows of a table live: partitions and localities. Every such table has a column `part` with a value below [`PARTS`].

use meridian_clock::Rng;

use super::{Setting, pick};

/// Values of `part`, and regions.
pub const PARTS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    Plain,
    List,
    Range,
    Hash,
    RegionalByRow,
    RegionalByTable,
    Global,
}

impl Layout {
    pub fn draw(setting: Setting, rng: &mut Rng) -> Layout {
        use Layout::*;
        match setting.regions {
            true => pick(rng, &[RegionalByRow, RegionalByRow, RegionalByRow, RegionalByTable, Global, List]),
            false => pick(rng, &[Plain, Plain, Plain, List, Range, Hash]),
        }
    }

    /// The same without partitions, for tables whose keys cannot include `part`.
    pub fn unpartitioned(self) -> Layout {
        if self.is_partitioned() { Layout::Plain } else { self }
    }

    pub fn is_partitioned(self) -> bool {
        matches!(self, Layout::List | Layout::Range | Layout::Hash)
    }

    /// Whether [`Layout::move_to`] moves a row. A statement that waited for such a row may get `40001` at any level, as in PostgreSQL.
    pub fn moves_rows(self) -> bool {
        self.is_partitioned() || self == Layout::RegionalByRow
    }

    /// The columns of a unique key: that of a partitioned table includes the partition key.
    pub fn key(self, columns: &str) -> String {
        if self.is_partitioned() { format!("{columns}, part") } else { columns.to_owned() }
    }

    /// Assignments that move a row to another partition or region.
    pub fn move_to(self, part: usize) -> String {
        match self {
            Layout::RegionalByRow => format!("part = {part}, crdb_region = 'region-{part}'"),
            _ => format!("part = {part}"),
        }
    }

    /// Creates the table and its partitions.
    pub fn create(self, table: &str, columns: &str) -> Vec<String> {
        let clause = match self {
            Layout::Plain => "",
            Layout::List => " PARTITION BY LIST (part)",
            Layout::Range => " PARTITION BY RANGE (part)",
            Layout::Hash => " PARTITION BY HASH (part)",
            Layout::RegionalByRow => " LOCALITY REGIONAL BY ROW",
            Layout::RegionalByTable => " LOCALITY REGIONAL BY TABLE IN \"region-1\"",
            Layout::Global => " LOCALITY GLOBAL",
        };
        let bounds = |part: usize| match self {
            Layout::List if part == 0 => Some("DEFAULT".to_owned()),
            Layout::List => Some(format!("FOR VALUES IN ({part})")),
            Layout::Range => Some(format!("FOR VALUES FROM ({part}) TO ({})", part + 1)),
            Layout::Hash => Some(format!("FOR VALUES WITH (MODULUS {PARTS}, REMAINDER {part})")),
            _ => None,
        };
        let partitions = (0..PARTS).filter_map(|part| Some(format!("CREATE TABLE {table}_{part} PARTITION OF {table} {}", bounds(part)?)));
        [format!("CREATE TABLE {table} ({columns}){clause}")].into_iter().chain(partitions).collect()
    }
}
