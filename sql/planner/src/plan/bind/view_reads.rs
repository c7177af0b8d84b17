//! What the query of an existing view reads, for the system catalog.

use super::Binder;
use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError};
use crate::front::{self, Statement};
use crate::plan::PlanContext;

/// Binds a view's stored query, and returns the columns that it names, each by relation and number.
///
/// # Errors
/// Those of the query, if it is not valid in the catalog of `cx`.
pub fn columns_read(cx: &PlanContext<'_>, query: &str) -> Result<Vec<(Oid, u32)>> {
    let no_query = || SqlError::internal("a view without a query");
    let parsed = front::parse_one(query)?.ok_or_else(no_query)?;
    let Statement::Query { ast, .. } = &parsed.statement else { return Err(no_query()) };
    front::with_stack(parsed.depth, || {
        let mut params = Vec::new();
        let mut binder = Binder::new(cx, &parsed.source, &mut params);
        binder.statement(ast)?;
        Ok(std::mem::take(&mut binder.asked).finish(&binder.cols).own_reads())
    })
}
