//! Range partitions over texts that a collation of ICU orders.
//!
//! The key column records the locale in which its bounds are compared, and the version of ICU's sort keys under which its rows were routed.
//! A node with another version may order the bounds otherwise. It routes no row, and it prunes no partition by that column, so reads stay
//! correct. REINDEX verifies the rows and records the new version.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use crate::catalog::descriptor::*;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::collation::sort_key;
use crate::functions::sort_key::VERSION;
use crate::types::{DataType, Datum, compare_typed};

/// The order of the range bounds over one column, if that is not byte order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundOrder {
    /// The [`VERSION`] of the nodes that routed the rows.
    pub version: String,
    /// The locale of a deterministic collation.
    pub locale: String,
}

impl BoundOrder {
    /// Whether this node computes the same sort keys.
    pub fn is_current(&self) -> bool {
        self.version == VERSION
    }
}

impl ColumnDescriptor {
    /// The locale that orders the range bounds over this column; `None` for the order of its type.
    pub fn bound_locale(&self) -> Option<&str> {
        self.bound_order.as_ref().map(|order| order.locale.as_str())
    }
}

impl Partitioned {
    /// Whether the column is in the key of a `PARTITION BY RANGE`, at any level.
    pub fn has_range_key(&self, column: u32) -> bool {
        self.levels().into_iter().any(|(_, division)| division.by == PartitionBy::Range && division.key.contains(&column))
    }
}

/// Compares two values of a key column as its bounds are ordered.
///
/// # Errors
/// ICU has no such locale.
pub fn compare_values(column: &ColumnDescriptor, a: &Datum, b: &Datum) -> Result<Ordering> {
    let ty = column.ty.stored();
    let (Some(locale), Some(a), Some(b)) = (column.bound_locale(), a.as_str(), b.as_str()) else { return Ok(compare_typed(ty, a, b)) };
    let (a, b) = if ty == DataType::BPCHAR { (a.trim_end_matches(' '), b.trim_end_matches(' ')) } else { (a, b) };
    Ok(sort_key(locale, a)?.cmp(&sort_key(locale, b)?).then_with(|| a.cmp(b)))
}

/// Whether this node may route rows of the table, and add partitions to it.
///
/// # Errors
/// `55000` if its rows were routed under another version of ICU's sort keys.
pub fn check_bound_version(table: &TableDescriptor) -> Result<()> {
    for column in &table.columns {
        let Some(order) = column.bound_order.as_ref().filter(|order| !order.is_current()) else { continue };
        let message = format!("partition key \"{}\" has a collation version mismatch", column.shown_name());
        let detail =
            format!("The rows were routed with version {} of ICU's sort keys, but this node has version {VERSION}.", order.version);
        return Err(SqlError::new(SqlState::of("55000"), message)
            .detail(detail)
            .hint("Run REINDEX TABLE on the partitioned table once all nodes run the same release."));
    }
    Ok(())
}

/// Removes the order from columns that are in no range key: copies of key columns, and the keys of partitions that were dropped.
pub(super) fn clear_unused(relation: &mut RelationDescriptor) {
    let partitioned = relation.partitioned.take();
    for column in relation.own_columns_mut().iter_mut().filter(|column| column.bound_order.is_some()) {
        if partitioned.as_ref().is_none_or(|partitioned| !partitioned.has_range_key(column.id)) {
            column.bound_order = None;
        }
    }
    relation.partitioned = partitioned;
}
