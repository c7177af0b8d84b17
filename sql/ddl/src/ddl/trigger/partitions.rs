//! The clones that partitions have of the row triggers above them.
//!
//! A clone has its own OID, comment and ENABLE state, and follows its parent in everything else.

use super::duplicate;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::partition::{division, parts};
use crate::catalog::trigger::{Trigger, TriggerConstraint};
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};

impl DdlRun<'_> {
    /// Stores a relation whose triggers have changed, and returns the table that has its rows. Writers depend on that table's descriptor, so it gets a new
    /// version too.
    pub(super) fn put_triggers(&mut self, relation: RelationDescriptor) -> Result<Oid> {
        let (id, table) = (relation.id, relation.partition.as_ref().map_or(relation.id, |of| of.table));
        self.changes.put_relation(relation);
        if table != id {
            self.changes.put_relation(self.current(table)?);
        }
        Ok(table)
    }

    /// The partitions of a table or of a partition, at all depths, each after its parent.
    pub(in crate::ddl) fn partitions_below(&self, id: Oid) -> Result<Vec<Oid>> {
        let relations = &self.catalog().relations;
        let table = relations.get(&id).and_then(|relation| relations.get(&relation.partition.as_ref().map_or(id, |of| of.table)));
        let table = table.ok_or_else(|| SqlError::internal("the relation vanished"))?;
        let below = division(table, id).map(parts).unwrap_or_default().into_iter().map(|part| part.relation);
        // One that is being attached is still a table of its own.
        Ok(below.filter(|id| relations.get(id).is_some_and(|relation| relation.partition.is_some())).collect())
    }

    /// The row triggers of a partition's parent.
    fn triggers_above(&self, partition: Oid) -> Vec<Trigger> {
        let relations = &self.catalog().relations;
        let parent = relations.get(&partition).and_then(|partition| relations.get(&partition.partition.as_ref()?.parent));
        parent.iter().flat_map(|parent| &parent.triggers.list).filter(|trigger| trigger.for_each_row).cloned().collect()
    }

    /// Brings the clones in all partitions of a table up to date. `replaced`: this trigger takes the place of those with its name, and enables them.
    pub(in crate::ddl) async fn clone_triggers(&mut self, table: Oid, replaced: Option<Oid>) -> Result<()> {
        let mut replacing: Vec<Oid> = replaced.into_iter().collect();
        for id in self.partitions_below(table)? {
            let above = self.triggers_above(id);
            if above.is_empty() {
                continue;
            }
            let mut partition = self.current(id)?;
            let before = partition.triggers.clone();
            for parent in above {
                let replaces = replacing.contains(&parent.id);
                let clone = self.clone_of(parent, &partition, replaces).await?;
                replacing.extend(replaces.then_some(clone.id));
                partition.triggers.put(clone);
            }
            if partition.triggers != before {
                self.changes.put_relation(partition);
            }
        }
        self.prune_trigger_clones(table)
    }

    async fn clone_of(&mut self, parent: Trigger, partition: &RelationDescriptor, replaces: bool) -> Result<Trigger> {
        let namesake = partition.triggers.named(&parent.name);
        let known = partition.triggers.list.iter().find(|own| own.parent == Some(parent.id));
        let known = known.or(namesake.filter(|own| replaces && own.constraint.is_none()));
        if namesake.is_some_and(|namesake| known.is_none_or(|known| known.id != namesake.id)) {
            return Err(duplicate(&parent.name, partition));
        }
        let Some(known) = known else {
            let constraint = match parent.constraint.clone() {
                Some(constraint) => Some(TriggerConstraint { id: self.store.allocate_oid().await?, ..constraint }),
                None => None,
            };
            return Ok(Trigger { id: self.store.allocate_oid().await?, parent: Some(parent.id), constraint, comment: None, ..parent });
        };
        let firing = if replaces { parent.firing } else { known.firing };
        Ok(Trigger {
            id: known.id,
            parent: Some(parent.id),
            constraint: known.constraint.clone(),
            comment: known.comment.clone(),
            firing,
            ..parent
        })
    }

    /// Removes the clones whose parents are gone, and notes in the table whether any of its partitions still has triggers.
    pub(in crate::ddl) fn prune_trigger_clones(&mut self, table: Oid) -> Result<()> {
        let mut in_partitions = false;
        for id in self.partitions_below(table)? {
            if self.catalog().relations.get(&id).is_none_or(|partition| partition.triggers == Default::default()) {
                continue;
            }
            let (above, mut partition) = (self.triggers_above(id), self.current(id)?);
            let before = partition.triggers.clone();
            partition.triggers.list.retain(|own| own.parent.is_none_or(|parent| above.iter().any(|trigger| trigger.id == parent)));
            partition.triggers.in_partitions = false;
            in_partitions |= !partition.triggers.is_empty();
            if partition.triggers != before {
                self.changes.put_relation(partition);
            }
        }
        if self.catalog().relations.get(&table).is_some_and(|table| table.triggers.in_partitions != in_partitions) {
            let mut table = self.current(table)?;
            table.triggers.in_partitions = in_partitions;
            self.changes.put_relation(table);
        }
        Ok(())
    }

    /// A table whose row triggers have transition tables cannot become `what`: a partition, or an inheritance child.
    pub(in crate::ddl) fn refuse_transition_triggers(&self, table: &RelationDescriptor, what: &str, where_not: &str) -> Result<()> {
        let Some(trigger) = table.triggers.list.iter().find(|trigger| trigger.for_each_row && trigger.has_transition_table()) else {
            return Ok(());
        };
        let message = format!("trigger \"{}\" prevents table \"{}\" from becoming {what}", trigger.name, table.name);
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .detail(format!("ROW triggers with transition tables are not supported {where_not}.")))
    }
}
