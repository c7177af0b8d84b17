//! What ANALYZE stores for a statistics object (`CREATE STATISTICS`), from cluster version 8 on.
//!
//! The list of a table's objects follows its [`Detail`](super::distribution::Detail) in the same bytes.

use serde::{Deserialize, Serialize};

use super::descriptor::Oid;
use super::distribution::{Distribution, Value};
use super::snapshot::ColumnStatistics;

/// A set of an object's elements: bit `n` stands for element `n`. An object has at most eight.
pub type ElementSet = u8;

/// A column or an expression of a statistics object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Element {
    /// A column, by its id.
    Column(u32),
    /// An expression, with the statistics that a column has.
    Expression {
        /// Identifies the expression in a query (`plan::signature`).
        signature: String,
        /// Its distinct values and NULLs.
        numbers: ColumnStatistics,
        /// Its common values and histogram.
        distribution: Distribution,
    },
}

/// A functional dependency between elements.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Dependency {
    /// The elements that determine another one.
    pub from: ElementSet,
    /// The position of that element.
    pub to: u8,
    /// The share of rows for which the dependency holds.
    pub degree: f64,
}

/// A common combination of values.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Combination {
    /// One value for each element.
    pub values: Vec<Value>,
    /// The share of rows that have it.
    pub share: f64,
    /// The share that it would have if the elements were independent.
    pub independent_share: f64,
}

/// The statistics of one object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ObjectStatistics {
    /// The object's OID.
    pub id: Oid,
    /// Its columns, then its expressions.
    pub elements: Vec<Element>,
    /// `ndistinct`: the number of distinct combinations in each set of two or more elements.
    pub distinct: Vec<(ElementSet, u64)>,
    /// `dependencies`: those with a degree above zero.
    pub dependencies: Vec<Dependency>,
    /// `mcv`: the most common combination first.
    pub common: Vec<Combination>,
}

/// The positions of the elements in a set.
pub fn positions(set: ElementSet) -> impl Iterator<Item = usize> {
    (0..ElementSet::BITS as usize).filter(move |at| set >> at & 1 == 1)
}
