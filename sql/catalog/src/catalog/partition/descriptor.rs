//! The parts of a relation's descriptor that define partitioning.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::catalog::descriptor::{CheckDescriptor, Oid, PartitionBy};

/// How the rows of a table are divided. See [`crate::catalog::partition`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partitioned {
    /// By what, and into what.
    pub division: Division,
    /// The number that the next partition gets: none is given out twice.
    pub next: i32,
}

/// `PARTITION BY`, and the partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Division {
    /// By what.
    pub by: PartitionBy,
    /// The columns that decide. One that stands for an expression is hidden.
    pub key: Vec<u32>,
    /// `COLLATE`, by place in the key. For show, as in an index.
    pub collations: BTreeMap<u32, String>,
    /// Operator classes other than the default, by place in the key.
    pub classes: BTreeMap<u32, String>,
    /// The partitions, in the order in which they came.
    pub parts: Vec<Part>,
}

/// A partition, as the table with its rows knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The relation of its name.
    pub relation: Oid,
    /// Which rows are in it.
    pub bound: PartitionBound,
    /// How they are known.
    pub rows: PartRows,
    /// Constraints that the table does not have.
    pub checks: Vec<CheckDescriptor>,
    /// Columns that may be NULL elsewhere.
    pub not_null: Vec<u32>,
}

/// How the rows of a partition are known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartRows {
    /// By this number.
    Numbered(i32),
    /// The partition is partitioned itself.
    Divided(Division),
}

/// `FOR VALUES …`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionBound {
    /// DEFAULT: the rows that no other has.
    Default,
    /// `IN (…)`: values as text; `None` is NULL.
    List(Vec<Option<String>>),
    /// `FROM (…) TO (…)`
    Range {
        /// The least row.
        from: Vec<RangeBound>,
        /// What is above all rows.
        to: Vec<RangeBound>,
    },
    /// `WITH (MODULUS …, REMAINDER …)`
    Hash {
        /// What the hash is divided by.
        modulus: i32,
        /// What is left of it.
        remainder: i32,
    },
}

/// A column's bound of a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RangeBound {
    /// MINVALUE
    Min,
    /// A value as text.
    Value(String),
    /// MAXVALUE
    Max,
}

/// A partition, as its own relation knows it. That is kept as a view without a query, whose columns have the partition's own defaults and comments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionOf {
    /// The table that has the rows.
    pub table: Oid,
    /// The relation that was partitioned: that table, or one of its partitions.
    pub parent: Oid,
    /// What stands for the table's indexes here, by their OIDs there.
    pub indexes: BTreeMap<Oid, OwnIndex>,
    /// OIDs of what stands for its checks and foreign keys.
    pub constraints: BTreeMap<Oid, Oid>,
}

/// What stands for a table's index in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnIndex {
    /// Its OID.
    pub oid: Oid,
    /// Its name.
    pub name: String,
    /// The OID of its constraint, if it has one.
    pub constraint: Option<Oid>,
    /// It waits for `ALTER INDEX … ATTACH PARTITION`.
    pub loose: bool,
}

/// The partition to which an index belongs. Its `predicate` says so, too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnlyOf {
    /// The partition.
    pub relation: Oid,
    /// The predicate that was declared.
    pub predicate: Option<String>,
}
