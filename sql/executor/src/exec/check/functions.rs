//! The SQL functions that run a check.
//!
//! `meridian_check(table [, progress])` returns one row for each finding, as they are found. `amcheck`'s functions check one index and raise
//! `XX002` at the first finding.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::finding::{Finding, Problem, describe};
use super::repair::{qualified, revalidations};
use super::table::CheckedTable;
use super::{Check, Phase, Task};
use crate::catalog::descriptor::{IndexDescriptor, IndexState, Oid, RelationDescriptor};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::ExecContext;
use crate::rights::check::{denied, word};
use crate::rights::{Privileges, Rights, policy};
use crate::types::Datum;

/// Steps between two progress rows.
const PROGRESS_STEPS: u64 = 16;

/// Findings show the values of rows. The caller must be allowed to read all of them.
fn may_read(relation: &Arc<RelationDescriptor>, cx: &ExecContext<'_>) -> bool {
    let (catalog, relation) = cx.for_privileges(relation);
    let role = catalog.role_named(&cx.session.user).map_or(0, |role| role.id);
    let rights = Rights::new(&catalog, relation.database, role);
    rights.need(&relation, Privileges::SELECT).is_ok() && policy::is_secured(&relation, &rights, true).is_ok_and(|secured| !secured)
}

/// The catalog holds the relations of all databases, and an OID can name any of them.
fn is_in_this_database(relation: &RelationDescriptor, cx: &ExecContext<'_>) -> bool {
    cx.catalog.database_named(&cx.session.database).is_some_and(|database| database.id == relation.database)
}

/// The error for an OID that is not `expected`.
fn wrong_object(oid: Oid, expected: &str, cx: &ExecContext<'_>) -> SqlError {
    let relation = cx.catalog.relations.get(&oid).or_else(|| cx.catalog.table_of_index(oid));
    let is_foreign = relation.is_some_and(|relation| !is_in_this_database(relation, cx));
    match cx.lookup.relation_name(oid, &cx.session.search_path).filter(|_| !is_foreign) {
        Some(name) => SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" is not {expected}")),
        None => SqlError::new(SqlState::UNDEFINED_TABLE, format!("could not open relation with OID {oid}")),
    }
}

/// A call of `meridian_check()` that is under way.
pub(crate) struct TableFindings {
    check: Check,
    reports_progress: bool,
    steps: u64,
    /// The last index that had duplicates.
    duplicated: Option<u32>,
}

impl TableFindings {
    /// `args`: the table, and whether to return progress rows.
    pub fn begin(args: &[Datum], cx: &ExecContext<'_>) -> Result<Self> {
        let oid = args.first().and_then(Datum::as_oid).ok_or_else(|| SqlError::internal("meridian_check() without a table"))?;
        let has_rows = |relation: &&Arc<RelationDescriptor>| relation.table().is_some() || relation.partition.is_some();
        let relation = cx.catalog.relations.get(&oid).filter(has_rows).filter(|relation| is_in_this_database(relation, cx));
        let relation = relation.ok_or_else(|| wrong_object(oid, "a table or materialized view", cx))?;
        if !may_read(relation, cx) {
            return Err(denied(word(relation), &relation.name).hint("A check needs SELECT on the table, and must bypass its row security."));
        }
        let table = CheckedTable::new(relation, cx)?;
        let reports_progress = args.get(1).and_then(Datum::as_bool).unwrap_or(false);
        Ok(TableFindings { check: Check::new(table.clone(), Task::of_table(&table)), reports_progress, steps: 0, duplicated: None })
    }

    /// The rows of one step, which may be none. `None` at the end.
    pub fn next<'a>(&'a mut self, cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<Option<Vec<Vec<Datum>>>>> {
        Box::pin(async move {
            let Some(damage) = self.check.step(cx).await? else { return Ok(None) };
            let table = &self.check.table;
            let mut findings = describe(table, &damage, cx).await?;
            if let Some(Problem::Duplicate { index, .. }) = damage.first().map(|damage| &damage.problem)
                && self.duplicated.replace(*index) != Some(*index)
            {
                findings.extend(revalidations(table, table.index(*index)?, cx)?);
            }
            let mut rows: Vec<Vec<Datum>> = findings.into_iter().map(finding_row).collect();
            self.steps += 1;
            if self.reports_progress && self.steps.is_multiple_of(PROGRESS_STEPS) {
                rows.extend(self.progress_row(cx)?);
            }
            Ok(Some(rows))
        })
    }

    fn progress_row(&self, cx: &ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        let (Some(running), table) = (&self.check.running, &self.check.table) else { return Ok(None) };
        let object: &str = match running.task {
            Task::Readable | Task::Rows | Task::Chunks => &table.relation.name,
            Task::Entries(index) | Task::Unique(index) | Task::Exclusion(index) => &table.index(index)?.name,
            Task::ForeignKey(at) => table.descriptor().foreign_keys[at].shown_name(),
        };
        let phase = if matches!(running.phase, Phase::Comparing(_)) { ", comparing" } else { "" };
        let detail = format!("{} rows read{phase}; passes left after this one: {}", running.rows_read, self.check.tasks.len());
        let (relation, null) = (Datum::text(qualified(&table.relation, &table.relation.name, cx)), Datum::Null);
        Ok(Some(vec![Datum::text("progress"), relation, Datum::text(object), null.clone(), Datum::text(detail), null.clone(), null]))
    }
}

/// The columns of `meridian_check()`: kind, relation, object, row_key, detail, step, repair.
fn finding_row(finding: Finding) -> Vec<Datum> {
    let Finding { kind, relation, object, row, detail, repair } = finding;
    let (row, step) = (row.map_or(Datum::Null, Datum::text), Datum::Int4(repair.step as i32));
    vec![Datum::text(kind), Datum::text(relation), Datum::text(object), row, Datum::text(detail), step, Datum::text(repair.sql)]
}

/// The index that an OID names in a table or partition, and its name there.
fn index_named<'t>(oid: Oid, owner: &'t RelationDescriptor, table: &'t CheckedTable) -> Option<(&'t IndexDescriptor, &'t str)> {
    let own = owner.partition.iter().flat_map(|of| &of.indexes).find(|(_, own)| own.oid == oid);
    let index = table.descriptor().all_indexes().find(|index| index.oid == own.map_or(oid, |(whole, _)| *whole))?;
    Some((index, own.map_or(&index.name, |(_, own)| &own.name)))
}

fn refuse_uncheckable(index: &IndexDescriptor, name: &str) -> Result<()> {
    let refuse =
        |detail: &str| Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot check index \"{name}\"")).detail(detail));
    if index.is_noted() {
        return refuse("The index has no entries, and no query reads it.");
    }
    if index.state != IndexState::Public {
        return refuse("Index is not valid.");
    }
    Ok(())
}

/// `bt_index_check()` and `bt_index_parent_check()`. An index has no pages here, so every form compares it with its table in both directions.
pub(crate) fn verify_index<'a>(oid: Oid, cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<Datum>> {
    Box::pin(async move {
        let owner = cx.catalog.table_of_index(oid).filter(|owner| is_in_this_database(owner, cx)).cloned();
        let owner = owner.ok_or_else(|| wrong_object(oid, "an index", cx))?;
        let table = CheckedTable::new(&owner, cx)?;
        let (index, name) = index_named(oid, &owner, &table).ok_or_else(|| wrong_object(oid, "an index", cx))?;
        refuse_uncheckable(index, name)?;
        // The entries of an exclusion constraint or a deferrable one can be right while the constraint is violated.
        let mut tasks = Task::of_index(&table, index);
        tasks.retain(|task| !matches!(task, Task::Unique(_) | Task::Exclusion(_)) || index.unique);
        let mut check = Check::new(table.clone(), tasks);
        while let Some(damage) = check.step(cx).await? {
            let Some(finding) = describe(&table, &damage[..damage.len().min(1)], cx).await?.pop() else { continue };
            let message = format!("index \"{name}\" does not agree with table \"{}\": {}", owner.name, finding.kind);
            let error = SqlError::new(SqlState::of("XX002"), message).hint("meridian check lists all findings, with their repairs.");
            let row = finding.row.map(|row| format!("Row {row}: ")).unwrap_or_default();
            return Err(if may_read(&owner, cx) { error.detail(format!("{row}{}", finding.detail)) } else { error });
        }
        Ok(Datum::Void)
    })
}
