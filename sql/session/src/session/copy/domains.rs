//! Columns of domains whose checks call functions of users. Input functions cannot call one, so the writer checks such a column.

use crate::catalog::descriptor::{ColumnDescriptor, RelationDescriptor};
use crate::catalog::trigger::TriggerEvent;
use crate::error::Result;
use crate::plan::walk::suspends;
use crate::session::Session;

impl Session {
    /// The columns as COPY FROM parses them: those of such a domain have its base type.
    pub(super) async fn parsed_columns(
        &mut self,
        relation: &RelationDescriptor,
        columns: &[ColumnDescriptor],
    ) -> Result<Vec<ColumnDescriptor>> {
        let mut columns = columns.to_vec();
        // The rows of a view go to its trigger without the writer's checks.
        if relation.triggers.replaces(TriggerEvent::Insert) || !columns.iter().any(|column| column.ty.is_domain()) {
            return Ok(columns);
        }
        let catalog = self.catalog().await?;
        let checks = self.names(&catalog).expressions.row_checks(relation)?;
        for (at, check) in &checks.generated {
            if let Some(column) = columns.get_mut(*at).filter(|_| suspends(check)) {
                (column.ty, column.typmod) = column.ty.base_with(column.typmod);
            }
        }
        Ok(columns)
    }
}
