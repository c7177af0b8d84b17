//! Generated columns: what a virtual one may be made of and used in, and SET EXPRESSION.

use sqlparser::ast;

use super::DdlRun;
use super::column::{refuse_generated_source, visible_column};
use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::catalog::routine;
use crate::error::{Result, SqlError, SqlState};
use crate::types::DataType;

const USER_TYPES: &str = "Virtual generated columns that make use of user-defined types are not yet supported.";

fn unsupported(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
}

fn is_user_defined(ty: DataType) -> bool {
    ty.is_own() || ty.element().is_some_and(DataType::is_own)
}

/// Refuses a virtual column that depends on what users define. Every reader of the table would run that code.
pub(super) fn check_virtual(column: &ColumnDescriptor, table: &TableDescriptor) -> Result<()> {
    let Some(text) = column.generated.as_deref().filter(|_| column.is_virtual) else { return Ok(()) };
    if column.ty.is_domain() {
        return Err(unsupported(format!("virtual generated column \"{}\" cannot have a domain type", column.name)));
    }
    if is_user_defined(column.ty) {
        return Err(unsupported(format!("virtual generated column \"{}\" cannot have a user-defined type", column.name)).detail(USER_TYPES));
    }
    if routine::pinned_in(text).next().is_some() {
        return Err(unsupported("generation expression uses user-defined function")
            .detail("Virtual generated columns that make use of user-defined functions are not yet supported."));
    }
    let inputs = columns_used(text, &table.columns).into_iter().filter_map(|id| Some(table.column(id)?.ty));
    let named = text.split("\"@").skip(1).filter_map(|rest| rest.split(['"', '.']).next()?.parse().ok()).map(DataType);
    if inputs.chain(named).any(is_user_defined) {
        return Err(unsupported("generation expression uses user-defined type").detail(USER_TYPES));
    }
    Ok(())
}

/// Refuses an index with a virtual column in its keys, its expressions, its predicate or its included columns.
pub(super) fn refuse_virtual_in_index(table: &TableDescriptor, index: &IndexDescriptor) -> Result<()> {
    if !table.columns.iter().any(|column| column.is_virtual) {
        return Ok(());
    }
    let listed = || index.keys.iter().map(|key| key.column).chain(index.included());
    let expressions = listed().filter_map(|id| table.column(id).filter(|column| column.index_expression)?.generated.as_deref());
    let read = expressions.chain(index.predicate.as_deref()).flat_map(|text| columns_used(text, &table.columns));
    if !listed().chain(read).any(|id| table.column(id).is_some_and(|column| column.is_virtual)) {
        return Ok(());
    }
    let what = match index.constraint {
        Some(ConstraintKind::Primary(_)) => "primary keys",
        Some(_) => "unique constraints",
        None => "indexes",
    };
    Err(unsupported(format!("{what} on virtual generated columns are not supported")))
}

/// Refuses a child's generated column that is stored where its parent's is virtual, or the reverse.
pub(super) fn must_be_same_kind(parent: &ColumnDescriptor, child: &ColumnDescriptor, code: SqlState) -> Result<()> {
    if parent.generated.is_none() || child.generated.is_none() || parent.is_virtual == child.is_virtual {
        return Ok(());
    }
    let kind = |column: &ColumnDescriptor| if column.is_virtual { "VIRTUAL" } else { "STORED" };
    Err(SqlError::new(code, format!("column \"{}\" inherits from generated column of different kind", child.name)).detail(format!(
        "Parent column is {}, child column is {}.",
        kind(parent),
        kind(child)
    )))
}

/// `0A000` for an action of ALTER TABLE on a virtual column.
pub(super) fn not_for_virtual(action: &str, condition: &str, column: &str, table: &str) -> SqlError {
    unsupported(format!("ALTER TABLE / {action} is not supported for virtual generated columns{condition}"))
        .detail(format!("Column \"{column}\" of relation \"{table}\" is a virtual generated column."))
}

impl DdlRun<'_> {
    /// `ALTER COLUMN … SET EXPRESSION AS (…)`. A stored column is computed anew in every row.
    pub(super) async fn set_expression(&mut self, old: RelationDescriptor, name: &str, expr: &ast::Expr) -> Result<()> {
        let mut new = old.clone();
        let (RelationKind::Table(table), Some(before)) = (&mut new.kind, old.table()) else {
            return Err(SqlError::internal("a column of no table"));
        };
        let column = visible_column(table, name, &old.name)?;
        if column.generated.is_none() {
            let message = format!("column \"{name}\" of relation \"{}\" is not a generated column", old.name);
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        if column.is_virtual && !before.checks.is_empty() {
            return Err(not_for_virtual("SET EXPRESSION", " in tables with check constraints", name, &old.name));
        }
        if old.partitioned.as_ref().is_some_and(|partitioned| self.only && !partitioned.division.parts.is_empty()) {
            return Err(SqlError::unsupported("a generation expression that the partitions of a table do not share"));
        }
        refuse_generated_source(&expr.to_string(), &old)?;
        if old.by_row().is_some_and(|by_row| by_row.column == column.id) {
            self.analyzer.expression(self.changes.snapshot(), Some(&old), expr, column.ty, column.typmod, "PARTITION BY")?;
        }
        column.generated =
            Some(self.analyzer.expression(self.changes.snapshot(), Some(&old), expr, column.ty, column.typmod, "GENERATED")?);
        check_virtual(column, before)?;
        if column.is_virtual {
            let checks = self.checks_of_virtual(&old, column)?;
            self.jobs.extend(checks);
            self.changes.put_relation(new);
            return Ok(());
        }
        let changed = [column.id];
        let checks = self.checks_of_keys_over(&new, &changed)?;
        self.rewrite(&old, new, &[]).await?;
        self.jobs.extend(checks);
        Ok(())
    }

    /// The work that checks the constraints on a virtual column: those of the table, and those that only its partitions have.
    fn checks_of_virtual(&self, relation: &RelationDescriptor, column: &ColumnDescriptor) -> Result<Vec<super::Job>> {
        let mut jobs: Vec<_> = column.not_null.then(|| self.not_null_rows(relation, &column.name)).into_iter().collect();
        for part in relation.partitioned.iter().flat_map(|partitioned| crate::catalog::partition::parts(&partitioned.division)) {
            let partition = self.current(part.relation)?;
            jobs.extend(part.not_null.contains(&column.id).then(|| self.not_null_rows(&partition, &column.name)));
            jobs.extend(part.checks.iter().filter(|check| check.validated).map(|check| self.check_rows(&partition, check)));
        }
        Ok(jobs)
    }
}
