//! What a new version of a row must pass: generated columns are computed, then NOT NULL and CHECK looked at.
//!
//! Errors of a partitioned table name the partition that the row is in.

use super::index_calls::{computes_with_calls, index_role, value_as};
use crate::catalog::descriptor::{ColumnDescriptor, MARKER, Partitioned, RelationDescriptor};
use crate::catalog::partition::{NOT_NULL, holder};
use crate::deparse::column_text;
use crate::error::{Result, RowValues, SqlError, SqlState};
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::eval::eval;
use crate::exec::subquery::eval_suspending;
use crate::exec::value;
use crate::exec::walk::suspends;
use crate::plan::expr::Expr;
use crate::plan::node::{INSERT_POLICY, RowChecks, UPDATE_POLICY};
use crate::types::Datum;

/// Bytes of a value shown in a DETAIL, as PostgreSQL cuts them.
const FIELD_BYTES_MAX: usize = 64;

/// Computes generated columns of `row` and checks NOT NULL and CHECK constraints. If they [`calls_functions`], the statement must write row by row.
pub(super) async fn check_constraints(
    relation: &RelationDescriptor,
    checks: &RowChecks,
    row: &mut [Datum],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    for (ordinal, expr) in &checks.generated {
        let is_generated = table_of(relation)?.columns.get(*ordinal).is_some_and(|column| column.generated.is_some());
        let value = value_as(index_role(relation, cx).filter(|_| is_generated), expr, row, cx).await?;
        row[*ordinal] = value;
    }
    must_be_complete(relation, row, cx)?;
    for (name, expr) in due_checks(relation, checks, cx) {
        let value = value_as(None, expr, row, cx).await?;
        must_hold(name, &value, relation, row, cx)?;
    }
    if relation.partitioned.is_some() { must_be_within(relation, row, cx) } else { Ok(()) }
}

/// Whether a CHECK constraint, a computed column or an index calls a function that the session runs.
pub(super) fn calls_functions(checks: &RowChecks) -> bool {
    table_checks(checks).any(|(_, expr)| suspends(expr)) || computes_with_calls(checks)
}

fn table_checks(checks: &RowChecks) -> impl Iterator<Item = (&str, &Expr)> {
    checks.checks.iter().filter(|(name, _)| !name.starts_with(MARKER)).map(|(name, expr)| (&**name, expr))
}

/// The checks that a row must pass. A schema change that copies rows keeps those that a `NOT VALID` check has let stay.
fn due_checks<'c>(
    relation: &RelationDescriptor,
    checks: &'c RowChecks,
    cx: &ExecContext<'_>,
) -> impl Iterator<Item = (&'c str, &'c Expr)> + use<'c> {
    let has_exempt =
        cx.state.triggers.is_internal && relation.table().is_some_and(|table| table.checks.iter().any(|check| !check.validated));
    let exempt: Vec<bool> =
        if has_exempt { relation.enforced_checks().iter().map(|(_, check)| !check.validated).collect() } else { Vec::new() };
    table_checks(checks).enumerate().filter(move |(at, _)| exempt.get(*at) != Some(&true)).map(|(_, check)| check)
}

/// Checks the partition and NOT NULL of a row whose generated columns are computed.
fn must_be_complete(relation: &RelationDescriptor, row: &[Datum], cx: &ExecContext<'_>) -> Result<()> {
    let table = table_of(relation)?;
    if let Some(partitioned) = &relation.partitioned {
        must_have_partition(relation, partitioned, row, cx)?;
    }
    for (column, datum) in table.columns.iter().zip(row.iter()) {
        if matches!(datum, Datum::Null) && (column.not_null || column.refuses_null() && !cx.state.triggers.is_internal) {
            return Err(is_null(relation, &column.name, row, cx));
        }
        super::unique_values::check_column(table, column.id, datum)?;
        super::composite_values::check(column.ty, datum)?;
    }
    Ok(())
}

/// Fails if the value of a CHECK constraint is false. NULL passes.
fn must_hold(name: &str, value: &Datum, relation: &RelationDescriptor, row: &[Datum], cx: &ExecContext<'_>) -> Result<()> {
    if !matches!(value, Datum::Bool(false)) {
        return Ok(());
    }
    // A NOT NULL constraint that only one partition has.
    if let Some(column) = name.strip_prefix(NOT_NULL) {
        return Err(is_null(relation, column, row, cx));
    }
    let holder = holder(&cx.catalog, relation, row.first());
    let message = format!("new row for relation \"{}\" violates check constraint \"{name}\"", holder.name);
    Err(SqlError::new(SqlState::CHECK_VIOLATION, message)
        .row_detail(failing_row(relation, row, cx))
        .of_relation(&cx.catalog, holder)
        .constraint(name))
}

/// The conditions of the views WITH CHECK OPTION, by the name of the view.
fn view_checks(checks: &RowChecks) -> impl Iterator<Item = (&str, &Expr)> {
    checks.checks.iter().filter_map(|(name, expr)| Some((view_of_check(name)?, expr)))
}

fn view_of_check(name: &str) -> Option<&str> {
    name.strip_prefix(MARKER).filter(|_| name != INSERT_POLICY && name != UPDATE_POLICY)
}

/// Checks what row security demands of a row that BEFORE triggers may have changed. `policy`: [`INSERT_POLICY`] or [`UPDATE_POLICY`].
pub(super) async fn check_policies(policy: &str, checks: &RowChecks, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<()> {
    for (name, expr) in &checks.checks {
        if name == policy {
            eval_suspending(expr, row, cx).await?;
        }
    }
    Ok(())
}

/// Whether the row is written through a view WITH CHECK OPTION.
pub(crate) fn has_view_checks(checks: &RowChecks) -> bool {
    view_checks(checks).next().is_some()
}

/// Whether views have conditions that ask queries.
pub(crate) fn ask_queries(checks: &RowChecks) -> bool {
    view_checks(checks).any(|(_, expr)| suspends(expr))
}

/// WITH CHECK OPTION of views. It applies to rows that were written: not to a row that ON CONFLICT has left out.
pub(crate) async fn check_views(relation: &RelationDescriptor, checks: &RowChecks, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<()> {
    for (name, expr) in &checks.checks {
        let Some(view) = view_of_check(name) else { continue };
        if !matches!(value_as(None, expr, row, cx).await?, Datum::Bool(true)) {
            return Err(is_outside(view, relation, row, cx));
        }
    }
    Ok(())
}

/// `0A000` if `ON CONFLICT DO UPDATE` would move a row to another partition. The partition's number is the first column.
pub(crate) fn must_stay_in_partition(
    relation: &RelationDescriptor,
    checks: &RowChecks,
    new: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    if relation.partitioned.is_none() {
        return Ok(());
    }
    let Some((ordinal, number)) = checks.generated.first() else { return Ok(()) };
    if eval(number, new, &mut cx.eval())? == new[*ordinal] {
        return Ok(());
    }
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "invalid ON UPDATE specification")
        .detail("The result tuple would appear in a different partition than the original tuple."))
}

/// `44000`
fn is_outside(view: &str, relation: &RelationDescriptor, row: &[Datum], cx: &ExecContext<'_>) -> SqlError {
    let error = SqlError::new(SqlState::of("44000"), format!("new row violates check option for view \"{view}\""));
    error.row_detail(failing_row(relation, row, cx))
}

/// `23502`
fn is_null(relation: &RelationDescriptor, column: &str, row: &[Datum], cx: &ExecContext<'_>) -> SqlError {
    let holder = holder(&cx.catalog, relation, row.first());
    let message = format!("null value in column \"{column}\" of relation \"{}\" violates not-null constraint", holder.name);
    SqlError::new(SqlState::NOT_NULL_VIOLATION, message)
        .row_detail(failing_row(relation, row, cx))
        .of_relation(&cx.catalog, holder)
        .column(column)
}

/// `23514` for a row that no partition takes. The first column is the partition's number, or says at which level there is none.
fn must_have_partition(relation: &RelationDescriptor, partitioned: &Partitioned, row: &[Datum], cx: &ExecContext<'_>) -> Result<()> {
    let within = &relation.within;
    let number = match row.first() {
        Some(Datum::Int4(number)) if *number < 0 => *number,
        _ => return Ok(()),
    };
    if !within.is_empty() && !within.contains(&number) {
        return must_be_within(relation, row, cx);
    }
    let levels = partitioned.levels();
    let Some((level, division)) = levels.get(number.unsigned_abs() as usize - 1) else { return Ok(()) };
    let table = table_of(relation)?;
    let owner = cx.catalog.relations.get(&level.unwrap_or(relation.id));
    let key = table.columns.iter().zip(row).filter(|(column, _)| division.key.contains(&column.id));
    let place = |(column, _): &(&ColumnDescriptor, &Datum)| division.key.iter().position(|id| *id == column.id);
    let mut key: Vec<_> = key.collect();
    key.sort_by_key(place);
    let names: Vec<String> = key.iter().map(|(column, _)| column_text(table, column)).collect();
    let values: Vec<String> = key.iter().map(|(column, value)| value::to_text(value, column.ty, &cx.session)).collect();
    let message = format!("no partition of relation \"{}\" found for row", owner.map_or(&relation.name, |owner| &owner.name));
    let detail = format!("Partition key of the failing row contains ({}) = ({}).", names.join(", "), values.join(", "));
    let error =
        SqlError::new(SqlState::CHECK_VIOLATION, message).row_detail(RowValues::new(owner.map_or(relation.id, |owner| owner.id), detail));
    Err(if let Some(owner) = owner { error.of_relation(&cx.catalog, owner) } else { error })
}

/// `23514` for a row that was written to a partition by name and is in another.
fn must_be_within(relation: &RelationDescriptor, row: &[Datum], cx: &ExecContext<'_>) -> Result<()> {
    let within = &relation.within;
    if within.is_empty() || matches!(row.first(), Some(Datum::Int4(number)) if within.contains(number)) {
        return Ok(());
    }
    let message = format!("new row for relation \"{}\" violates partition constraint", relation.name);
    Err(SqlError::new(SqlState::CHECK_VIOLATION, message).row_detail(failing_row(relation, row, cx)).of_relation(&cx.catalog, relation))
}

/// `Failing row contains (…).`
fn failing_row(relation: &RelationDescriptor, row: &[Datum], cx: &ExecContext<'_>) -> RowValues {
    let columns = relation.table().map_or(&[] as &[_], |t| &t.columns);
    let fields: Vec<String> = relation
        .visible_positions()
        .into_iter()
        .filter_map(|at| columns.get(at).zip(row.get(at)))
        .map(|(c, d)| {
            if crate::exec::large_values::is_placeholder(d, c.ty) {
                return "...".to_owned();
            }
            let mut text = if c.is_virtual { "virtual".to_owned() } else { value::to_text(d, c.ty, &cx.session) };
            if text.len() > FIELD_BYTES_MAX {
                let cut = (0..=FIELD_BYTES_MAX).rev().find(|at| text.is_char_boundary(*at)).unwrap_or(0);
                text.truncate(cut);
                text.push_str("...");
            }
            text
        })
        .collect();
    RowValues::new(relation.id, format!("Failing row contains ({}).", fields.join(", ")))
}

/// What follows a batch of new or changed rows. They begin with the columns of the table.
pub(super) async fn check_written(table: &RelationDescriptor, checks: &RowChecks, rows: &RowBatch, cx: &mut ExecContext<'_>) -> Result<()> {
    crate::exec::fk::check_many_early(cx).await?;
    for row in rows.rows().take(if has_view_checks(checks) { rows.len } else { 0 }) {
        check_views(table, checks, &row[..table_of(table)?.columns.len()], cx).await?;
    }
    Ok(())
}
