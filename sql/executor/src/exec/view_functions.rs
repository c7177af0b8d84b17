//! Functions that read a system view: `pg_show_all_settings()`, `pg_stat_get_numscans(oid)` and the like.

use super::context::ExecContext;
use super::relational::system_scan::{Asked, catalog_for};
use crate::catalog::system;
use crate::error::{Result, SqlError};
use crate::functions::{FunctionDef, output_columns};
use crate::types::{DataType, Datum};

fn position(view: &str, column: &str) -> Result<usize> {
    let found = system::relation_named(view).and_then(|view| view.columns.iter().position(|(name, _)| *name == column));
    found.ok_or_else(|| SqlError::internal(format!("{view} has no column {column}")))
}

async fn rows(view: &'static str, asked: &[Asked], cx: &mut ExecContext<'_>) -> Result<Vec<Vec<Datum>>> {
    let (catalog, system, session) = (catalog_for(view, cx), cx.system.clone(), cx.session.clone());
    cx.cancel.run(system.rows(view, asked, &catalog, &session)).await?
}

/// The rows of `view`, in the function's columns.
pub(super) async fn set(function: &FunctionDef, view: &'static str, cx: &mut ExecContext<'_>) -> Result<Vec<Vec<Datum>>> {
    let positions: Vec<usize> = output_columns(function).iter().map(|(name, _)| position(view, name)).collect::<Result<_>>()?;
    let selected = |row: Vec<Datum>| positions.iter().map(|at| row.get(*at).cloned().unwrap_or(Datum::Null)).collect();
    Ok(rows(view, &[], cx).await?.into_iter().map(selected).collect())
}

/// The value for an object in the first of the views that has a row for it. Without one, a counter is zero and a time is NULL.
pub(super) async fn counter(
    function: &FunctionDef,
    views: &[(&'static str, &str)],
    object: &Datum,
    cx: &mut ExecContext<'_>,
) -> Result<Datum> {
    for &(view, column) in views {
        // The row of an index begins with the OID of its table.
        let key = position(view, "indexrelid").unwrap_or(0);
        let found = rows(view, &[Asked { column: key, values: [object.clone()].into() }], cx).await?;
        if let Some(row) = found.iter().find(|row| row.get(key) == Some(object)) {
            return Ok(row.get(position(view, column)?).cloned().unwrap_or(Datum::Null));
        }
    }
    Ok(match function.returns {
        DataType::INT4 => Datum::Int4(0),
        DataType::INT8 => Datum::Int8(0),
        DataType::FLOAT8 => Datum::Float8(0.0),
        _ => Datum::Null,
    })
}
