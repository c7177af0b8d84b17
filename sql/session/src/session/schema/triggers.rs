//! Triggers around schema changes: those of TRUNCATE, and the changes that a table refuses while triggers work on it.

use std::ops::ControlFlow;
use std::sync::Arc;

use futures::future::BoxFuture;

use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::objects::Kind;
use crate::catalog::partition::{division, parts};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::CatalogChanges;
use crate::catalog::trigger::{TriggerEvent, TriggerTiming};
use crate::catalog::uses;
use crate::ddl::{Job, command_tag};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::trigger::fire_truncate;
use crate::front::Ddl;
use crate::grammar::walk;
use crate::session::Session;
use crate::session::run::Commit;

/// Adds a relation, then its partitions and, unless `only`, its inheritance children.
fn add_with_descendants(catalog: &CatalogSnapshot, id: Oid, only: bool, found: &mut Vec<Oid>) {
    let Some(relation) = catalog.relations.get(&id).filter(|_| !found.contains(&id)) else { return };
    found.push(id);
    let table = catalog.relations.get(&relation.partition.as_ref().map_or(id, |of| of.table));
    let partitions = table.and_then(|table| division(table, id)).map(parts).unwrap_or_default();
    let new: Vec<Oid> = partitions.iter().map(|part| part.relation).filter(|partition| !found.contains(partition)).collect();
    found.extend(new);
    relation.heirs.iter().filter(|_| !only).for_each(|heir| add_with_descendants(catalog, *heir, false, found));
}

/// Whether a writer that has begun with `old` would write wrong rows or entries for `new`.
fn changes_rows(old: &RelationDescriptor, new: Option<&Arc<RelationDescriptor>>) -> bool {
    new.is_none_or(|new| (&old.kind, &old.partitioned) != (&new.kind, &new.partitioned))
}

impl Session {
    /// The query of CREATE TABLE AS runs without the transition tables, and would read a table of the same name in place of one.
    pub(in crate::session) fn refuse_transition_tables(&self, ddl: &Ddl) -> Result<()> {
        let (Some(names), Ddl::CreateTableAs(create)) = (&self.env.routines.transition, ddl) else { return Ok(()) };
        let crate::front::Statement::Query { ast: query, .. } = &create.query.statement else { return Ok(()) };
        let is_transition = |name: &sqlparser::ast::ObjectName| match &name.0[..] {
            [only] => only.as_ident().is_some_and(|only| [&names.old, &names.new].into_iter().flatten().any(|name| *name == only.value)),
            _ => false,
        };
        let find = |name: &sqlparser::ast::ObjectName| if is_transition(name) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
        if crate::front::with_stack(create.query.depth, || walk::visit_relations(&**query, find)).is_break() {
            return Err(
                SqlError::unsupported("CREATE TABLE AS over a transition table").hint("Create the table, then use INSERT ... SELECT.")
            );
        }
        Ok(())
    }

    /// The relations with TRUNCATE triggers that a statement empties, in the order in which those fire.
    pub(in crate::session) async fn truncate_triggers(&mut self, ddl: &Ddl) -> Result<Vec<Oid>> {
        let Ddl::Truncate(truncate) = ddl else { return Ok(Vec::new()) };
        let (mut found, catalog) = (self.truncated_relations(truncate).await?, self.catalog().await?);
        let fires = |relation: &Arc<RelationDescriptor>| relation.triggers.list.iter().any(|t| t.events.contains(&TriggerEvent::Truncate));
        found.retain(|id| catalog.relations.get(id).is_some_and(fires));
        Ok(found)
    }

    /// The tables and partitions that a TRUNCATE empties.
    pub(in crate::session) async fn truncated_relations(&mut self, truncate: &crate::front::statement::Truncate) -> Result<Vec<Oid>> {
        let (catalog, mut found) = (self.catalog().await?, Vec::new());
        for (name, only) in truncate.tables.iter().zip(&truncate.only) {
            // The statement itself reports a table that is missing.
            if let Ok(relation) = self.relation(name).await {
                add_with_descendants(&catalog, relation.id, *only, &mut found);
            }
        }
        let mut at = 0;
        while let Some(relation) = found.get(at).filter(|_| truncate.cascade).and_then(|id| catalog.relations.get(id)) {
            for child in crate::catalog::partition::referring_relations(&catalog, relation) {
                add_with_descendants(&catalog, child, true, &mut found);
            }
            at += 1;
        }
        Ok(found)
    }

    /// Fires the TRUNCATE triggers of a statement, and answers whether it has any.
    pub(in crate::session) async fn fire_truncate_triggers(&mut self, ddl: &Ddl, timing: TriggerTiming) -> Result<bool> {
        let relations = self.truncate_triggers(ddl).await?;
        if relations.is_empty() {
            return Ok(false);
        }
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        let mut lender = self.lender().await?;
        let mut cx = lender.context(Arc::from([]), Commit::Later, memory, spill)?;
        let fired: BoxFuture<'_, Result<()>> = Box::pin(fire_truncate(&relations, timing, &mut cx));
        fired.await.map(|()| true)
    }

    /// `55006` if a statement changes a table that an outer statement is writing, or whose deferred trigger events hold rows of its present shape.
    pub(in crate::session) fn refuse_busy_tables(
        &self,
        ddl: &Ddl,
        before: &CatalogSnapshot,
        changes: &CatalogChanges,
        jobs: &[Job],
    ) -> Result<()> {
        let Some(triggers) = self.txn.as_ref().map(|txn| &txn.deferred.triggers) else { return Ok(()) };
        let touched = changes.touched().filter(|(kind, _)| *kind == Kind::Relation).map(|(_, id)| (id, false));
        let rewritten = jobs.iter().filter_map(|job| match job {
            Job::Rewrite { table, .. } | Job::BecomePartition { table, .. } => Some((*table, true)),
            _ => None,
        });
        for (id, is_rewritten) in touched.chain(rewritten) {
            let (is_in_use, has_events) = (triggers.is_in_use(id), triggers.has_pending_events(id));
            let (old, new) = uses::unnoted(|| (before.relations.get(&id), changes.snapshot().relations.get(&id)));
            let Some(old) = old.filter(|_| is_in_use || has_events) else { continue };
            let is_altered = matches!(ddl, Ddl::AlterTable { .. }) && new != Some(old);
            let is_reshaped = is_rewritten || is_altered || changes_rows(old, new);
            let reason = match ddl {
                _ if !is_reshaped => continue,
                _ if is_in_use => "it is being used by active queries in this session",
                // A new table only adds a partition or a foreign key.
                Ddl::CreateTable(_) | Ddl::CreatePartition(_) => continue,
                _ => "it has pending trigger events",
            };
            let verb = if matches!(ddl, Ddl::Truncate(_)) { "TRUNCATE" } else { command_tag(ddl) };
            return Err(SqlError::new(SqlState::OBJECT_IN_USE, format!("cannot {verb} \"{}\" because {reason}", old.name)));
        }
        Ok(())
    }
}
