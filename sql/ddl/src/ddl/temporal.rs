//! Keys `WITHOUT OVERLAPS`, and what foreign keys with a `PERIOD` may refer to.
//!
//! Such a key is an exclusion constraint with `=` for its leading columns and `&&` for the last. A table whose primary key it is has its rows
//! under hidden keys.

use sqlparser::ast::ReferentialAction::NoAction;

use super::DdlRun;
use super::constraint::{column_ids, deferral};
use crate::catalog::descriptor::*;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ConstraintDefinition, ForeignClauses, ForeignDefinition, KeyDefinition};
use crate::functions::resolve_operator;

impl DdlRun<'_> {
    /// Adds the key, and returns the id of its index.
    pub(super) async fn add_temporal_key(
        &mut self,
        relation: &mut RelationDescriptor,
        constraint: &ConstraintDefinition,
        key: &KeyDefinition,
    ) -> Result<u32> {
        let operators = operators_of(relation, key)?;
        // Like a deferrable key, it has an index that is not unique and does not hold the rows.
        let id = self.add_key(relation, &ConstraintDefinition { deferrable: Some(true), ..constraint.clone() }, key).await?;
        if let RelationKind::Table(table) = &mut relation.kind
            && let Some(index) = table.indexes.iter_mut().find(|index| index.id == id)
        {
            index.deferrable = deferral(constraint);
            index.method = Some("gist".to_owned());
            index.exclusion = Some(Exclusion { operators, beside: Vec::new() });
            index.without_overlaps = true;
        }
        super::partition::must_have_partition_key(relation, id)?;
        Ok(id)
    }

    /// ALTER TABLE … ADD of such a key.
    pub(super) async fn alter_add_temporal_key(
        &mut self,
        mut relation: RelationDescriptor,
        constraint: &ConstraintDefinition,
        key: &KeyDefinition,
    ) -> Result<()> {
        let index = self.add_temporal_key(&mut relation, constraint, key).await?;
        for column in key.columns.iter().filter(|_| key.primary) {
            self.jobs.push(self.not_null_rows(&relation, column));
        }
        self.refuse_empty_periods(&relation, key);
        self.hide_until_filled(&mut relation, index);
        self.jobs.push(super::Job::CheckExclusion { table: relation.id, index });
        self.changes.put_relation(relation);
        Ok(())
    }

    /// Adds the work that finds a row whose period is empty.
    pub(super) fn refuse_empty_periods(&mut self, relation: &RelationDescriptor, key: &KeyDefinition) {
        if let Some(period) = key.columns.last() {
            let message = format!("empty WITHOUT OVERLAPS value found in column \"{period}\" in relation \"{}\"", relation.name);
            let rows = format!("{} WHERE pg_catalog.isempty({})", self.own_rows(relation), super::names::quote(period));
            self.jobs.push(super::partition::must_be_empty(rows, message, relation));
        }
    }
}

/// The operator for each column of the key.
fn operators_of(relation: &RelationDescriptor, key: &KeyDefinition) -> Result<Vec<(String, Oid)>> {
    let table = relation.table().ok_or_else(|| SqlError::internal("a key of no table"))?;
    let ids = column_ids(table, &relation.name, &key.columns)?;
    let columns: Vec<&ColumnDescriptor> = ids.iter().filter_map(|id| table.column(*id)).collect();
    if let Some(period) = columns.last().filter(|period| !period.ty.stored().is_range() && !period.ty.stored().is_multirange()) {
        let message = format!("column \"{}\" in WITHOUT OVERLAPS is not a range or multirange type", period.name);
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
    }
    if columns.len() < 2 {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "constraint using WITHOUT OVERLAPS needs at least two columns"));
    }
    if key.nulls_not_distinct {
        return Err(SqlError::unsupported("NULLS NOT DISTINCT in a key WITHOUT OVERLAPS"));
    }
    let operator = |(at, column): (usize, &&ColumnDescriptor)| {
        let (symbol, ty) = (if at + 1 == columns.len() { "&&" } else { "=" }, column.ty.base());
        Ok((symbol.to_owned(), resolve_operator(symbol, Some(ty), ty)?.operator.oid))
    };
    columns.iter().enumerate().map(operator).collect()
}

/// The referenced columns of a foreign key that has a PERIOD or refers to a key WITHOUT OVERLAPS. `None`: it does neither.
pub(super) fn referenced_period(target: &RelationDescriptor, key: &ForeignDefinition, clauses: ForeignClauses) -> Result<Option<Vec<u32>>> {
    let invalid = |message: &str| Err(SqlError::new(SqlState::INVALID_FOREIGN_KEY, message));
    let Some(table) = target.table() else { return Ok(None) };
    let (ids, has_period): (Vec<u32>, bool) = if key.referenced.is_empty() {
        let Some(primary) = table.primary_key() else { return Ok(None) };
        (primary.declared().iter().map(|key| key.column).collect(), primary.without_overlaps)
    } else {
        let Ok(ids) = column_ids(table, &target.name, &key.referenced) else { return Ok(None) };
        (ids, clauses.referenced_period)
    };
    let index = table.indexes.iter().find(|index| index.is_temporal_key_over(&ids) && index.state == IndexState::Public);
    match (clauses.period, has_period) {
        (false, false) if index.is_some() => {
            return invalid("foreign key must use PERIOD when referencing a primary key using WITHOUT OVERLAPS");
        }
        (false, false) => return Ok(None),
        (false, true) => return invalid("foreign key uses PERIOD on the referenced table but not the referencing table"),
        (true, false) => return invalid("foreign key uses PERIOD on the referencing table but not the referenced table"),
        (true, true) => {}
    }
    if ids.iter().enumerate().any(|(at, id)| ids[..at].contains(id)) {
        return invalid("foreign key referenced-columns list must not contain duplicates");
    }
    let Some(index) = index else {
        return invalid(&format!("there is no unique constraint matching given keys for referenced table \"{}\"", target.name));
    };
    if index.deferrable.is_some() {
        let message = format!("cannot use a deferrable unique constraint for referenced table \"{}\"", target.name);
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    match [("UPDATE", key.on_update), ("DELETE", key.on_delete)].into_iter().find(|(_, action)| *action != NoAction) {
        Some((event, _)) => Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("unsupported ON {event} action for foreign key constraint using PERIOD"),
        )),
        None => Ok(Some(ids)),
    }
}
