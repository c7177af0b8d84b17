//! The SQL that repairs a finding.
//!
//! Repairs run in steps, because they depend on each other. A unique index cannot be rebuilt while it has duplicates, and deleting a duplicate
//! removes the index entry of the row that stays.
//!
//! A statement finds its row by primary key, which works whatever state the other indexes are in.

use super::finding::{Finding, NamedRow};
use super::table::CheckedTable;
use crate::catalog::descriptor::{
    ColumnDescriptor, ForeignKeyDescriptor, IndexDescriptor, ROWID_NAME, ReferentialAction, RelationDescriptor,
};
use crate::catalog::partition::{holder, index_name};
use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::fk::{ForeignKey, referencing};
use crate::exec::value;
use crate::functions::{quote_ident, quote_literal};
use crate::types::{Datum, format_type};

/// When a repair runs. `meridian_check()` shows the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    ChangeRows = 1,
    Rebuild = 2,
    Validate = 3,
}

pub(super) struct Repair {
    pub step: Step,
    pub sql: String,
}

/// The quoted name of an object in the schema of `relation`.
pub(super) fn qualified(relation: &RelationDescriptor, name: &str, cx: &ExecContext<'_>) -> String {
    let schema = cx.catalog.schemas.get(&relation.schema).map_or("pg_temp", |schema| &schema.name);
    format!("{}.{}", quote_ident(schema), quote_ident(name))
}

/// How a statement names a column.
pub(super) fn column_name(column: &ColumnDescriptor) -> String {
    if column.has_name() { quote_ident(&column.name) } else { ROWID_NAME.into() }
}

/// The columns that identify a row, with their ordinals: the primary key, and the region where the same key may have got into two regions.
pub(super) fn identifying_columns(table: &CheckedTable) -> Vec<(usize, &ColumnDescriptor)> {
    let descriptor = table.descriptor();
    let mut ids: Vec<u32> = descriptor.primary.declared().iter().map(|key| key.column).collect();
    let region = table.relation.by_row().map(|by_row| by_row.column).filter(|region| !ids.contains(region));
    ids.extend(region);
    ids.iter().filter_map(|id| descriptor.columns.iter().enumerate().find(|(_, column)| column.id == *id)).collect()
}

/// The WHERE clause that selects one row.
fn condition(table: &CheckedTable, row: &NamedRow, cx: &mut ExecContext<'_>) -> Result<String> {
    let equals = |(ordinal, column): (usize, &ColumnDescriptor)| {
        let literal = quote_literal(&value::to_text(&row.values[ordinal], column.ty, value::neutral_session()));
        match row.values[ordinal] {
            // A literal of a composite type is not inferred from the other operand.
            Datum::Record(_) => format!("{} = {literal}::{}", column_name(column), format_type(column.ty, -1)),
            _ => format!("{} = {literal}", column_name(column)),
        }
    };
    let key = identifying_columns(table).into_iter().map(equals).collect::<Vec<_>>().join(" AND ");
    if table.misplaced(&row.values, cx)?.is_none() {
        return Ok(key);
    }
    // Partition pruning would look for the row where it belongs. It cannot see through CASE.
    let holder = holder(&cx.catalog, &table.relation, row.values.first());
    let stored_in = quote_literal(&qualified(holder, &holder.name, cx));
    Ok(format!("CASE WHEN {key} THEN tableoid = {stored_in}::regclass END"))
}

/// Updates a row with `assignments`, or deletes it. The rows of a materialized view can only be computed again.
fn change_row(table: &CheckedTable, row: &NamedRow, assignments: Option<String>, cx: &mut ExecContext<'_>) -> Result<Repair> {
    let name = qualified(&table.relation, &table.relation.name, cx);
    if table.relation.materialized.is_some() {
        return Ok(Repair { step: Step::ChangeRows, sql: format!("REFRESH MATERIALIZED VIEW {name};") });
    }
    let (only, condition) = (table.relation.only(), condition(table, row, cx)?);
    let sql = match assignments {
        Some(assignments) => format!("UPDATE {only}{name} SET {assignments} WHERE {condition};"),
        None => format!("DELETE FROM {only}{name} WHERE {condition};"),
    };
    Ok(Repair { step: Step::ChangeRows, sql })
}

pub(super) fn delete(table: &CheckedTable, row: &NamedRow, cx: &mut ExecContext<'_>) -> Result<Repair> {
    change_row(table, row, None, cx)
}

/// Moves a row to `region`. The condition names the row's present region, so the statement finds it there.
pub(super) fn move_to(
    table: &CheckedTable,
    column: &ColumnDescriptor,
    region: &str,
    row: &NamedRow,
    cx: &mut ExecContext<'_>,
) -> Result<Repair> {
    change_row(table, row, Some(format!("{} = {}", column_name(column), quote_literal(region))), cx)
}

pub(super) fn reindex(table: &CheckedTable, index: &IndexDescriptor, cx: &ExecContext<'_>) -> Repair {
    // An index of one partition is known by its name in that partition.
    let partition = index.only.as_ref().and_then(|only| cx.catalog.relations.get(&only.relation));
    let owner = partition.unwrap_or(&table.relation);
    Repair { step: Step::Rebuild, sql: format!("REINDEX INDEX {};", qualified(owner, index_name(owner, index), cx)) }
}

/// Gives a column whose large value is damaged its default, or NULL.
pub(super) fn lost_value(table: &CheckedTable, column: &ColumnDescriptor, row: &NamedRow, cx: &mut ExecContext<'_>) -> Result<Repair> {
    if column.not_null {
        null(table, column, row, cx)
    } else {
        change_row(table, row, Some(format!("{} = DEFAULT", column_name(column))), cx)
    }
}

/// No statement reads such a chunk, so it costs only space.
pub(super) fn orphaned_chunk() -> Repair {
    Repair { step: Step::Rebuild, sql: "-- None is needed. The next rewrite of the table frees the space.".into() }
}

/// Gives a NULL column its default. Without a default the row is deleted.
pub(super) fn null(table: &CheckedTable, column: &ColumnDescriptor, row: &NamedRow, cx: &mut ExecContext<'_>) -> Result<Repair> {
    let has_default = column.default.is_some() || column.identity.is_some();
    change_row(table, row, has_default.then(|| format!("{} = DEFAULT", column_name(column))), cx)
}

/// An UPDATE routes a row to its partition again. A row that no partition accepts is deleted.
pub(super) fn relocate(table: &CheckedTable, row: &NamedRow, cx: &mut ExecContext<'_>) -> Result<Repair> {
    let has_partition = table.misplaced(&row.values, cx)?.is_none_or(|number| number >= 0);
    let key = table.relation.divided().map(|divided| divided.key()).unwrap_or_default();
    let columns = key.iter().filter_map(|id| table.descriptor().column(*id)).chain(&table.descriptor().columns);
    let mut assignable = columns.filter(|column| column.has_name() && column.generated.is_none() && column.identity.is_none());
    let assignment = assignable.next().filter(|_| has_partition).map(|column| format!("{0} = {0}", column_name(column)));
    change_row(table, row, assignment, cx)
}

/// Does to an orphan what `ON DELETE SET NULL` or `SET DEFAULT` would have done. Under any other action the row is deleted.
pub(super) fn orphan(table: &CheckedTable, key: &ForeignKeyDescriptor, row: &NamedRow, cx: &mut ExecContext<'_>) -> Result<Repair> {
    let some = table.relation.set_on_delete.get(&key.oid).filter(|_| !key.match_full);
    let columns: Vec<_> = some.unwrap_or(&key.columns).iter().filter_map(|id| table.descriptor().column(*id)).collect();
    let value = match key.on_delete {
        ReferentialAction::SetNull if columns.iter().all(|column| !column.not_null) => "NULL",
        ReferentialAction::SetDefault if columns.iter().all(|column| !column.not_null || column.default.is_some()) => "DEFAULT",
        _ => return delete(table, row, cx),
    };
    let assignments: Vec<String> = columns.iter().map(|column| format!("{} = {value}", column_name(column))).collect();
    change_row(table, row, Some(assignments.join(", ")), cx)
}

/// The foreign keys that refer to the key columns of an index.
fn references_to(table: &CheckedTable, index: &IndexDescriptor, cx: &ExecContext<'_>) -> Result<Vec<ForeignKey>> {
    let mut keys = referencing(&table.relation, cx)?;
    // Rows that agree in the index's columns agree in every subset of them.
    let is_duplicated = |column: &u32| index.declared().iter().any(|key| key.column == *column);
    keys.retain(|key| key.descriptor().is_ok_and(|key| key.referenced_columns.iter().all(is_duplicated)));
    Ok(keys)
}

/// Deletes a duplicate. Rows that refer to its key also refer to the row that stays, so their foreign keys must neither refuse the DELETE nor
/// cascade. The transaction drops these keys and adds them again as `NOT VALID`; [`revalidations`] has the rest.
pub(super) fn delete_duplicate(table: &CheckedTable, index: &IndexDescriptor, row: &NamedRow, cx: &mut ExecContext<'_>) -> Result<Repair> {
    let deletion = delete(table, row, cx)?;
    let (mut drops, mut adds) = (String::new(), String::new());
    for reference in references_to(table, index, cx)? {
        let key = reference.descriptor()?;
        let child = key.relation(&cx.catalog, &reference.child);
        let (child, name) = (qualified(child, &child.name, cx), quote_ident(key.shown_name()));
        let definition = cx.lookup.definition("pg_get_constraintdef", key.oid, 0);
        let definition = definition.ok_or_else(|| SqlError::internal("a foreign key has no definition"))?;
        drops += &format!("ALTER TABLE {child} DROP CONSTRAINT {name}; ");
        adds += &format!(" ALTER TABLE {child} ADD CONSTRAINT {name} {definition}{};", if key.validated { " NOT VALID" } else { "" });
    }
    if drops.is_empty() {
        return Ok(deletion);
    }
    Ok(Repair { step: Step::ChangeRows, sql: format!("BEGIN; {drops}{}{adds} COMMIT;", deletion.sql) })
}

/// One finding for each validated foreign key that refers to an index with duplicates. Its repair completes [`delete_duplicate`].
pub(super) fn revalidations(table: &CheckedTable, index: &IndexDescriptor, cx: &ExecContext<'_>) -> Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for reference in references_to(table, index, cx)? {
        let key = reference.descriptor()?;
        if key.validated {
            let child = key.relation(&cx.catalog, &reference.child);
            let relation = qualified(child, &child.name, cx);
            let sql = format!("ALTER TABLE {relation} VALIDATE CONSTRAINT {};", quote_ident(key.shown_name()));
            let detail = format!("The foreign key refers to {}, which has duplicates.", quote_ident(&index.name));
            let repair = Repair { step: Step::Validate, sql };
            findings.push(Finding {
                kind: "ambiguous reference",
                relation,
                object: key.shown_name().to_owned(),
                row: None,
                detail,
                repair,
            });
        }
    }
    Ok(findings)
}
