//! Schema changes. `meridian-sql` re-exports the module `ddl`; the other public items are for the session.

mod change;
pub mod connection_string;
pub mod ddl;
pub mod subscription_options;

pub use change::Change;
pub use ddl::regions::{Altered, has_row_placement, with_variables};
pub use ddl::replication::{RemoteWork, boolean_option};
pub use ddl::rights::{condition_of_policy, query_of_policy};
pub use ddl::types::conform::padded_columns;
pub use ddl::vector_index::CodebookChange;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_catalog::{analyze_options, catalog, dependency, rights};
use meridian_sql_functions::functions;
use meridian_sql_planner::plan;
use meridian_sql_syntax::{front, grammar};
use meridian_sql_system_catalog::system_catalog;
use meridian_sql_types::{encoding, error, types};
