//! The options of tables and columns that DDL stores and ANALYZE reads.

use crate::catalog::descriptor::RelationDescriptor;

/// Parameters that a table may have of its own for ANALYZE by itself.
pub const OF_ANALYZE: [&str; 3] = ["autovacuum_enabled", "autovacuum_analyze_threshold", "autovacuum_analyze_scale_factor"];

/// The option of a column that replaces the estimate of its different values. The rows of a partitioned table are those of its partitions.
pub fn distinct_option(relation: &RelationDescriptor) -> &'static str {
    if relation.partitioned.is_some() { "n_distinct_inherited" } else { "n_distinct" }
}
