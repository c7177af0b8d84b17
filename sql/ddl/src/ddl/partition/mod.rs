//! Partitioned tables: PARTITION BY, PARTITION OF, ATTACH, DETACH, and what partitions have of their own. How they are stored: `catalog::partition`.
//!
//! ```text
//!   key       PARTITION BY
//!   bound     FOR VALUES …
//!   bound_order  range bounds under a collation of ICU
//!   settle    what partitions take over from their table
//!   attach    ATTACH and DETACH
//!   own       ALTER TABLE of a partition
//!   index     indexes of partitions, attached and not
//!   foreign_key  foreign keys that only a partition has
//!   referenced   foreign keys that refer to a partition
//!   identity  identity columns that partitions share with their table
//!   remove    DROP and TRUNCATE of a partition
//! ```

mod attach;
mod bound;
mod bound_order;
mod foreign_key;
mod identity;
mod index;
mod key;
mod own;
mod referenced;
mod remove;
mod settle;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use bound_order::partitioned_too_early;
pub(super) use foreign_key::merge_foreign_keys;
pub(super) use index::OfPartition;
pub(super) use key::must_have_partition_key;

use super::{DdlRun, Job, JobError};
use crate::catalog::descriptor::*;
use crate::catalog::partition::{as_declared, as_table, condition, division, division_mut};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AlterAction, ColumnChange, ColumnProperty, CreatePartition, TableElement};

impl DdlRun<'_> {
    /// CREATE TABLE … PARTITION OF.
    pub(super) async fn create_partition(&mut self, create: &CreatePartition) -> Result<()> {
        let (schema, name) = self.creation_target(&create.name, create.persistence).await?;
        if create.if_not_exists && self.exists_already(schema, &name) {
            return Ok(());
        }
        self.must_be_free(schema, &name)?;
        self.row_type_must_be_free(schema, &name)?;
        let parent = self.relation(&create.parent)?;
        let mut table = self.divided(&parent)?;
        let id = self.store.allocate_oid().await?;
        let mut partition = self.new_relation(id, schema, name, RelationKind::View(window_on(&table, parent.id)));
        partition.column_order = parent.column_order.iter().copied().filter(|id| *id != 0).collect();
        self.must_last_alike(&table, &partition, "create", &parent.name)?;
        let bound = self.bound(&table, parent.id, &partition.name, &create.bound)?;
        let rows = match &create.partition_key {
            Some(key) => PartRows::Divided(self.division(&mut table, key)?),
            None => PartRows::Numbered(next_number(&mut table)),
        };
        self.apply_options(&mut partition, create.persistence, &create.options)?;
        if create.options.locality.is_some() {
            return Err(SqlError::unsupported("LOCALITY of a partition").hint("CONFIGURE ZONE says of each partition where it is."));
        }
        partition.partition =
            Some(PartitionOf { table: table.id, parent: parent.id, indexes: BTreeMap::new(), constraints: BTreeMap::new() });
        self.add_part(&mut table, parent.id, Part { relation: id, bound, rows, checks: vec![], not_null: vec![] })?;
        let table_id = table.id;
        self.changes.put_relation(table);
        self.changes.put_relation(partition);
        self.settle_new_partition(table_id, &parent, id).await?;
        self.add_own(id, &create.elements).await
    }

    /// The table with the rows of a relation that is partitioned; `42P17` for one that is not.
    fn divided(&self, relation: &RelationDescriptor) -> Result<RelationDescriptor> {
        let table = self.current(relation.partition.as_ref().map_or(relation.id, |of| of.table))?;
        match division(&table, relation.id) {
            Some(_) => Ok(table),
            None => Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, format!("\"{}\" is not partitioned", relation.name))),
        }
    }

    /// A relation as it is shown: a partition is a table like any other.
    pub(super) fn as_shown(&self, relation: RelationDescriptor) -> RelationDescriptor {
        let table = relation.partition.as_ref().and_then(|of| self.current(of.table).ok());
        match table.and_then(|table| as_table(&relation, &table)) {
            Some(shown) => shown,
            None if relation.partitioned.is_some() => as_declared(&relation),
            None => relation,
        }
    }

    /// A table and its partitions are temporary, or none of them is.
    fn must_last_alike(&self, table: &RelationDescriptor, partition: &RelationDescriptor, verb: &str, parent: &str) -> Result<()> {
        let (whole, part) = match (self.is_temporary(table), self.is_temporary(partition)) {
            (false, true) => ("permanent", "temporary"),
            (true, false) => ("temporary", "permanent"),
            _ => return Ok(()),
        };
        let message = format!("cannot {verb} a {part} relation as partition of {whole} relation \"{parent}\"");
        Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
    }

    /// Adds a partition to a table. Rows of the default partition that would be in it stand in the way.
    fn add_part(&mut self, table: &mut RelationDescriptor, parent: Oid, part: Part) -> Result<()> {
        let missing = || SqlError::internal("partitions of no table");
        let (Some(own), Some(divided)) = (table.table(), division(table, parent)) else { return Err(missing()) };
        let default = divided.default_part().and_then(|part| self.catalog().relations.get(&part.relation)).cloned();
        if let (Some(default), Some(condition)) = (default, condition(own, parent, divided, &part.bound)) {
            let message = format!("updated partition constraint for default partition \"{}\" would be violated by some row", default.name);
            // Written so, the condition is not taken for what the default partition cannot have any more.
            self.jobs.push(must_be_empty(format!("{} WHERE ({condition}) IS TRUE", self.qualified(&default)), message, &default));
        }
        let divided_anew = part.division().is_some();
        division_mut(table, parent).ok_or_else(missing)?.parts.push(part);
        if divided_anew {
            let unique: Vec<u32> = table.table().map(key::unique_indexes).unwrap_or_default();
            unique.into_iter().try_for_each(|index| must_have_partition_key(table, index))?;
        }
        Ok(())
    }

    /// What a partition has beyond its table, of which there are no rows yet.
    async fn add_own(&mut self, id: Oid, elements: &[TableElement]) -> Result<()> {
        let mut actions = vec![];
        let mut named = BTreeSet::new();
        for element in elements {
            let column = match element {
                TableElement::Column(column) => column,
                TableElement::Constraint(constraint) => {
                    actions.push(AlterAction::AddConstraint(Box::new(constraint.clone())));
                    continue;
                }
                TableElement::Like(_) => return Err(SqlError::unsupported("LIKE in a partition")),
            };
            let relation = self.current(id)?;
            let known = matches!(&relation.kind, RelationKind::View(own) if own.columns.iter().any(|c| c.name == column.name));
            if !known {
                return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column \"{}\" does not exist", column.name)));
            }
            if !named.insert(&column.name) {
                return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, format!("column \"{}\" specified more than once", column.name)));
            }
            let change = |change| AlterAction::AlterColumn { name: column.name.clone(), change };
            for property in &column.properties {
                actions.push(match property {
                    ColumnProperty::Null | ColumnProperty::Harmless(_) => continue,
                    ColumnProperty::NotNull => change(ColumnChange::NotNull(true)),
                    ColumnProperty::Default(expr) => change(ColumnChange::Default(Some(expr.clone()))),
                    ColumnProperty::Constraint(constraint) => AlterAction::AddConstraint(Box::new(constraint.clone())),
                    ColumnProperty::Identity { .. } => {
                        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "identity columns are not supported on partitions"));
                    }
                    ColumnProperty::Generated(_) | ColumnProperty::Virtual(_) => {
                        return Err(SqlError::unsupported("a generated column that only a partition has"));
                    }
                });
            }
        }
        for action in &actions {
            if !matches!(action, AlterAction::AddConstraint(constraint) if self.merge_check_of_partition(id, constraint)?) {
                self.alter(id, action).await?;
            }
        }
        if actions.is_empty() { Ok(()) } else { self.settle_partitions(id).await }
    }
}

/// The number for one more partition with rows.
fn next_number(table: &mut RelationDescriptor) -> i32 {
    let Some(partitioned) = &mut table.partitioned else { return 0 };
    partitioned.next += 1;
    partitioned.next - 1
}

/// What a partition's relation holds of its own: no rows and no query. Its columns come when it is settled.
fn window_on(table: &RelationDescriptor, parent: Oid) -> ViewDescriptor {
    let depends_on = if parent == table.id { vec![parent] } else { vec![table.id, parent] };
    ViewDescriptor { columns: vec![], query: String::new(), depends_on }
}

/// The work that finds a row which a partition may not have.
pub(super) fn must_be_empty(rows: String, message: String, relation: &RelationDescriptor) -> Job {
    let error = JobError { code: SqlState::CHECK_VIOLATION, message, detail: None, table: relation.id, constraint: None, column: None };
    Job::MustBeEmpty { query: format!("SELECT 1 FROM {rows} LIMIT 1"), error: Box::new(error) }
}
