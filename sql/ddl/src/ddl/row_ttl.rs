//! Checks the parameters of row TTL ([`crate::catalog::row_ttl`]) at the end of each statement, and keeps the column of `ttl_expire_after` in step with them.

use std::collections::{BTreeSet, VecDeque};

use croner::Cron;

use super::DdlRun;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::row_ttl::{self, COLUMN, ENABLED, EXPIRE_AFTER, EXPRESSION, RowTtl, SCHEDULE, SINCE, is_parameter, parameter};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{Ddl, Statement};
use crate::front::{parse_expression, parse_one};
use crate::types::{DataType, NO_TYPMOD};

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn has_parameters(relation: &RelationDescriptor) -> bool {
    relation.options.iter().any(|(name, _)| is_parameter(name))
}

/// Reads a cron expression.
pub fn schedule(text: &str) -> Result<Cron> {
    text.parse().map_err(|error| invalid(format!("invalid value for parameter \"{SCHEDULE}\": {error}")))
}

/// The schemas in which a table's expiration expression finds functions and types.
pub fn search_path(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> Vec<String> {
    catalog.schemas.get(&relation.schema).map(|schema| schema.name.clone()).into_iter().collect()
}

impl DdlRun<'_> {
    pub(super) async fn apply_row_ttl(&mut self, before: &CatalogSnapshot) -> Result<()> {
        let old = |id: Oid| before.relations.get(&id).map(|relation| &**relation);
        let is_concerned = |relation: &&RelationDescriptor| has_parameters(relation) || old(relation.id).is_some_and(has_parameters);
        let changed: BTreeSet<Oid> = self.changes.changed_relations().filter(is_concerned).map(|relation| relation.id).collect();
        for id in changed {
            let Some(relation) = self.catalog().relations.get(&id).cloned() else { continue };
            if has_parameters(&relation) {
                self.check_ttl_table(&relation, old(id))?;
            }
            let (was, is) = (old(id).and_then(|old| parameter(old, EXPIRE_AFTER)), parameter(&relation, EXPIRE_AFTER));
            if was != is {
                Box::pin(self.change_expiration_column(&relation)).await?;
                Box::pin(self.restore_intervals_of_children(&relation)).await?;
            }
            self.check_expiration(&self.current(id)?)?;
        }
        Ok(())
    }

    fn check_ttl_table(&mut self, relation: &RelationDescriptor, old: Option<&RelationDescriptor>) -> Result<()> {
        if !self.catalog().forms.allows(SINCE) {
            return Err(SqlError::unsupported("row TTL before the upgrade of the cluster is complete"));
        }
        let is_plain = relation.materialized.is_none() && relation.partition.is_none() && !self.is_temporary(relation);
        let Some(table) = relation.table().filter(|_| is_plain) else {
            return Err(SqlError::unsupported("row TTL for a partition, a temporary table or a materialized view"));
        };
        let ttl = RowTtl::of(relation).filter(|_| parameter(relation, ENABLED).is_none_or(row_ttl::is_on)).ok_or_else(|| {
            invalid(format!("row TTL needs parameter \"{EXPRESSION}\" or \"{EXPIRE_AFTER}\"")).hint("RESET (ttl) removes row TTL.")
        })?;
        // A dump adds the key after the rows.
        if table.primary_key().is_none() && old.is_none_or(|old| !has_parameters(old)) {
            self.notice(SqlState::WARNING, "no row of the table expires until it has a primary key".to_owned());
        }
        schedule(&ttl.schedule).map(drop)
    }

    /// A change of the column reaches the tables that inherit it. Those with an interval of their own get that back.
    async fn restore_intervals_of_children(&mut self, parent: &RelationDescriptor) -> Result<()> {
        // A table comes again after each of its parents, whose changes reach it too.
        let mut pending = VecDeque::from(parent.heirs.clone());
        while let Some(id) = pending.pop_front() {
            let child = self.current(id)?;
            if parameter(&child, EXPIRE_AFTER).is_some() {
                self.change_expiration_column(&child).await?;
            }
            pending.extend(&child.heirs);
        }
        Ok(())
    }

    /// Adds the column, changes its default, or drops it. A column that exists, as in a dump, keeps its values.
    async fn change_expiration_column(&mut self, relation: &RelationDescriptor) -> Result<()> {
        let exists = relation.table().is_some_and(|table| table.column_named(COLUMN).is_some());
        let action = match row_ttl::renewal(relation) {
            Some(default) if exists => format!("ALTER COLUMN {COLUMN} SET DEFAULT {default}"),
            Some(default) => format!("ADD COLUMN {COLUMN} timestamptz NOT NULL DEFAULT {default}"),
            None => format!("DROP COLUMN IF EXISTS {COLUMN}"),
        };
        let parsed = parse_one(&format!("ALTER TABLE t {action}"))?.map(|parsed| parsed.statement);
        let Some(Statement::Ddl(ddl)) = &parsed else { return Err(SqlError::internal("ALTER TABLE is no schema change")) };
        let Ddl::AlterTable { actions, .. } = &**ddl else { return Err(SqlError::internal("ALTER TABLE alters no table")) };
        self.only = false;
        for action in actions {
            self.alter(relation.id, action).await.map_err(without_position)?;
        }
        self.settle_partitions(relation.id).await
    }

    /// The expression must be valid after every change of the table, so its columns can be neither dropped nor renamed.
    fn check_expiration(&self, relation: &RelationDescriptor) -> Result<()> {
        let of_interval = parameter(relation, EXPIRE_AFTER).map(|_| (EXPIRE_AFTER, COLUMN));
        for (name, text) in parameter(relation, EXPRESSION).map(|text| (EXPRESSION, text)).into_iter().chain(of_interval) {
            let analyzer = self.analyzer.within(&search_path(self.catalog(), relation));
            let checked = parse_expression(text).and_then(|(_, expr)| {
                analyzer.expression(self.catalog(), Some(relation), &expr, DataType::TIMESTAMPTZ, NO_TYPMOD, "check constraint")?;
                let query = parse_one(&format!("SELECT ({text}\n) FROM {}", self.qualified(relation)))?;
                let shape = query.map(|query| analyzer.query(self.catalog(), &query)).transpose()?;
                // A conversion would depend on the time zone of the job.
                match shape.iter().flat_map(|shape| &shape.columns).all(|(_, ty, _)| ty.base() == DataType::TIMESTAMPTZ) {
                    true => Ok(()),
                    false => {
                        Err(SqlError::new(SqlState::DATATYPE_MISMATCH, "the expiration of a row must be of type timestamp with time zone"))
                    }
                }
            });
            checked.map_err(|error| without_position(error).detail(format!("Parameter \"{name}\" needs a timestamptz from: {text}")))?;
        }
        Ok(())
    }
}

/// The position of an error is in text that the client has not sent.
fn without_position(mut error: SqlError) -> SqlError {
    if let Some(more) = &mut error.more {
        more.position = None;
    }
    error
}
