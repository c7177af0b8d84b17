//! Checks the parameters of row TTL ([`crate::catalog::row_ttl`]) at the end of each statement, and keeps the column of `ttl_expire_after` in step with them.

use std::collections::{BTreeSet, VecDeque};

use croner::Cron;

use super::rename::with_column_renamed;
use super::{DdlRun, QueryShape};
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::pinned::user_objects::PINNED_BODY;
use crate::catalog::row_ttl::{self, COLUMN, ENABLED, EXPIRE_AFTER, EXPRESSION, RowTtl, SCHEDULE, is_parameter, parameter};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{Ddl, Statement};
use crate::front::{parse_expression, parse_in_routine, parse_one};
use crate::types::{DataType, NO_TYPMOD};

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn has_parameters(relation: &RelationDescriptor) -> bool {
    relation.options.iter().any(|(name, _)| is_parameter(name))
}

/// Reads a cron expression.
fn schedule(text: &str) -> Result<Cron> {
    text.parse().map_err(|error| invalid(format!("invalid value for parameter \"{SCHEDULE}\": {error}")))
}

impl DdlRun<'_> {
    pub(super) async fn apply_row_ttl(&mut self, before: &CatalogSnapshot) -> Result<()> {
        let old = |id: Oid| before.relations.get(&id).map(|relation| &**relation);
        let is_concerned = |relation: &&RelationDescriptor| has_parameters(relation) || old(relation.id).is_some_and(has_parameters);
        let changed: BTreeSet<Oid> = self.changes.changed_relations().filter(is_concerned).map(|relation| relation.id).collect();
        for id in changed {
            let Some(relation) = self.catalog().relations.get(&id).cloned() else { continue };
            if has_parameters(&relation) {
                self.check_ttl_table(&relation)?;
            }
            let (was, is) = (old(id).and_then(|old| parameter(old, EXPIRE_AFTER)), parameter(&relation, EXPIRE_AFTER));
            if was != is {
                Box::pin(self.change_expiration_column(&relation)).await?;
                Box::pin(self.restore_intervals_of_children(&relation)).await?;
            }
            self.settle_expiration(id)?;
        }
        Ok(())
    }

    fn check_ttl_table(&self, relation: &RelationDescriptor) -> Result<()> {
        let is_plain = relation.materialized.is_none() && relation.partition.is_none() && !self.is_temporary(relation);
        if !is_plain || relation.table().is_none() {
            return Err(SqlError::unsupported("row TTL for a partition, a temporary table or a materialized view"));
        }
        let ttl = RowTtl::of(relation).filter(|_| parameter(relation, ENABLED).is_none_or(row_ttl::is_on)).ok_or_else(|| {
            invalid(format!("row TTL needs parameter \"{EXPRESSION}\" or \"{EXPIRE_AFTER}\"")).hint("RESET (ttl) removes row TTL.")
        })?;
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

    /// Pins a new expression. A pinned one must stay valid after every change of its table.
    fn settle_expiration(&mut self, id: Oid) -> Result<()> {
        let mut relation = self.current(id)?;
        let explain = |name: &str, text: &str, error: SqlError| {
            without_position(error).detail(format!("Parameter \"{name}\" needs a timestamptz from: {text}"))
        };
        if parameter(&relation, EXPIRE_AFTER).is_some() {
            self.pin_expiration(&relation, COLUMN).map_err(|error| explain(EXPIRE_AFTER, COLUMN, error))?;
        }
        match (parameter(&relation, EXPRESSION), relation.ttl_expression.as_deref()) {
            (None, None) => return Ok(()),
            (Some(text), Some(pinned)) => {
                return self.check_expiration(&relation, pinned).map_err(|error| explain(EXPRESSION, text, error));
            }
            (None, Some(_)) => relation.ttl_expression = None,
            (Some(text), None) => {
                let pinned = self.pin_expiration(&relation, text).map_err(|error| explain(EXPRESSION, text, error))?;
                relation.ttl_expression = Some(pinned);
            }
        }
        self.changes.put_relation(relation);
        Ok(())
    }

    /// Binds a user's text. Names are looked up in the table's schema first.
    fn pin_expiration(&self, relation: &RelationDescriptor, text: &str) -> Result<String> {
        let path: Vec<String> =
            ["pg_catalog".to_owned(), self.schema_name(relation.schema)].into_iter().chain(self.search_path.iter().cloned()).collect();
        let (analyzer, (_, expr)) = (self.analyzer.within(&path), parse_expression(text)?);
        // As a user's query, it may name only what that user may name.
        let queries = parse_in_routine(&format!("SELECT ({text}\n) FROM {}", self.qualified(relation)))?;
        let pinned = analyzer.expression(self.catalog(), Some(relation), &expr, DataType::TIMESTAMPTZ, NO_TYPMOD, "USING")?;
        for query in queries {
            require_timestamptz(&analyzer.query(self.catalog(), &query)?)?;
        }
        Ok(pinned)
    }

    fn check_expiration(&self, relation: &RelationDescriptor, pinned: &str) -> Result<()> {
        let query = parse_one(&format!("{PINNED_BODY}SELECT ({pinned}) FROM {}", self.qualified(relation)))?;
        query.iter().try_for_each(|query| require_timestamptz(&self.analyzer.query(self.catalog(), query)?))
    }

    /// Removes all parameters. If only the expression went, `ttl_expire_after` would begin to delete rows.
    pub(super) fn remove_row_ttl(&mut self, id: Oid) {
        if let Some(mut relation) = self.catalog().relations.get(&id).map(|relation| (**relation).clone()) {
            relation.options.retain(|(name, _)| !is_parameter(name));
            relation.ttl_expression = None;
            self.changes.put_relation(relation);
        }
    }
}

/// A conversion would depend on the time zone of the job.
fn require_timestamptz(shape: &QueryShape) -> Result<()> {
    match shape.columns.iter().all(|(_, ty, _)| ty.base() == DataType::TIMESTAMPTZ) {
        true => Ok(()),
        false => Err(SqlError::new(SqlState::DATATYPE_MISMATCH, "the expiration of a row must be of type timestamp with time zone")),
    }
}

/// Applies the new name of a column to both forms of the expression.
pub(super) fn rename_in_expiration(relation: &mut RelationDescriptor, old: &str, new: &str) -> Result<()> {
    let written = relation.options.iter_mut().filter(|(name, _)| name == EXPRESSION).map(|(_, text)| text);
    for text in written.chain(&mut relation.ttl_expression) {
        *text = with_column_renamed(text, old, new)?;
    }
    Ok(())
}

/// The position of an error is in text that the client has not sent.
fn without_position(mut error: SqlError) -> SqlError {
    if let Some(more) = &mut error.more {
        more.position = None;
    }
    error
}
