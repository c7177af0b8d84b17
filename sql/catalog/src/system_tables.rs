//! The interface between the executor and the system catalog.

use std::sync::Arc;

use async_trait::async_trait;

use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::functions::SessionView;
use crate::types::Datum;

/// Rows whose column has none of the values are not needed.
#[derive(Clone, Debug)]
pub struct Asked {
    /// Which column of the table.
    pub column: usize,
    /// The values.
    pub values: Arc<[Datum]>,
}

/// `pg_catalog` and `information_schema` as the executor sees them: implemented by `system_catalog`.
#[async_trait]
pub trait SystemTables: Send + Sync {
    /// The rows of a system table that are `asked` for, at least, with all its columns in order.
    async fn rows(
        &self,
        table: &'static str,
        asked: &[Asked],
        catalog: &Arc<CatalogSnapshot>,
        session: &SessionView,
    ) -> Result<Vec<Vec<Datum>>>;

    /// Appends to such rows the columns that only PostgreSQL 18 has ([`crate::catalog::system_18`]).
    fn add_columns_of_18(&self, table: &str, _rows: &mut [Vec<Datum>], _: &Arc<CatalogSnapshot>, _: &SessionView) -> Result<()> {
        Err(crate::error::SqlError::unsupported(format!("{table} of PostgreSQL 18")))
    }
}

/// Whether a view hides the work of other roles from some readers.
pub fn shows_other_roles(table: &str) -> bool {
    matches!(table, "meridian_jobs" | "meridian_statement_statistics" | "pg_stat_statements") || table.starts_with("pg_stat_progress_")
}
