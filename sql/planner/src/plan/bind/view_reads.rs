//! What the query of an existing view reads, for the system catalog.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Binder;
use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{Body, Routine};
use crate::error::{Result, SqlError};
use crate::front::variables::Variables;
use crate::front::{self, Statement};
use crate::plan::PlanContext;
use crate::plan::logical::ColId;

/// Binds a view's stored query, and returns the columns that it names, each by relation and number.
///
/// # Errors
/// Those of the query, if it is not valid in the catalog of `cx`.
pub fn columns_read(cx: &PlanContext<'_>, query: &str) -> Result<Vec<(Oid, u32)>> {
    read_with(cx, query, None)
}

/// For each result column of a view's stored query, the relation and the id of the column that it shows unchanged.
///
/// # Errors
/// As for [`columns_read`].
pub fn column_origins(cx: &PlanContext<'_>, query: &str) -> Result<Vec<Option<(Oid, i16)>>> {
    bind_stored(cx, query, None, |binder, output| output.iter().map(|(id, _)| binder.cols[*id].origin).collect())
}

/// The same for the body of a routine. A body that is a string names no columns until it runs.
///
/// # Errors
/// Those of its queries.
pub fn columns_read_by(cx: &PlanContext<'_>, routine: &Routine) -> Result<Vec<(Oid, u32)>> {
    let queries = match &routine.body {
        Body::Return(query) => std::slice::from_ref(query),
        Body::Atomic(queries) => &queries[..],
        Body::Source(_) | Body::Aggregate(_) | Body::MovingAggregate { .. } => &[],
    };
    let mut read = BTreeSet::new();
    for query in queries {
        let variables = Variables::of_parameters(&routine.name, routine.inputs().map(|input| (input.name.as_str(), input.ty)));
        read.extend(read_with(cx, query, Some(Arc::new(variables)))?);
    }
    Ok(read.into_iter().collect())
}

fn read_with(cx: &PlanContext<'_>, query: &str, variables: Option<Arc<Variables>>) -> Result<Vec<(Oid, u32)>> {
    bind_stored(cx, query, variables, |binder, _| std::mem::take(&mut binder.asked).finish(&binder.cols).own_reads())
}

fn bind_stored<T>(
    cx: &PlanContext<'_>,
    query: &str,
    variables: Option<Arc<Variables>>,
    inspect: fn(&mut Binder<'_>, &[(ColId, String)]) -> T,
) -> Result<T> {
    let no_query = || SqlError::internal("a view without a query");
    let parsed = front::parse_one(query)?.ok_or_else(no_query)?;
    let (Statement::Query { ast, .. } | Statement::Dml(ast)) = &parsed.statement else { return Err(no_query()) };
    front::with_stack(parsed.depth, || {
        let mut params = Vec::new();
        let mut binder = Binder::new(cx, &parsed.source, &mut params).with_variables(variables);
        let output = binder.statement(ast)?.output;
        Ok(inspect(&mut binder, &output))
    })
}
