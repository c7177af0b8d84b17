//! Triggers: CREATE, ALTER and DROP TRIGGER, comments on them, ENABLE and DISABLE.
//!
//! ```text
//!   create       CREATE TRIGGER, and what it refuses
//!   partitions   the clones that partitions have of row triggers
//!   dependents   triggers follow the columns and tables that they name, or go with them
//! ```

mod create;
mod dependents;
mod partitions;

use sqlparser::ast;

use super::DdlRun;
use super::names::display;
use super::remove::kind_word;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::trigger::{Trigger, TriggerFiring};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{TriggerSelection, TriggerStatement};
use crate::rights::check::{not_owner, refused};

fn undefined(name: &str, relation: &RelationDescriptor) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("trigger \"{name}\" for table \"{}\" does not exist", relation.name))
}

fn duplicate(name: &str, relation: &RelationDescriptor) -> SqlError {
    SqlError::new(SqlState::DUPLICATE_OBJECT, format!("trigger \"{name}\" for relation \"{}\" already exists", relation.name))
}

fn must_take_triggers(relation: &RelationDescriptor) -> Result<()> {
    match kind_word(relation) {
        "table" | "view" => Ok(()),
        kind => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("relation \"{}\" cannot have triggers", relation.name))
            .detail(format!("This operation is not supported for {kind}s."))),
    }
}

impl DdlRun<'_> {
    pub(super) async fn change_trigger(&mut self, statement: &TriggerStatement) -> Result<()> {
        match statement {
            TriggerStatement::Create(create) => self.create_trigger(create).await,
            TriggerStatement::Rename { name, table, to } => self.rename_trigger(name, table, to).await,
            TriggerStatement::Drop { if_exists, name, table } => self.drop_trigger(*if_exists, name, table),
        }
    }

    /// The relation that a statement about triggers names.
    fn relation_with_triggers(&self, name: &ast::ObjectName) -> Result<RelationDescriptor> {
        self.must_see(name)?;
        self.relation(name)
    }

    /// The same, with one of its triggers, for the relation's owner.
    fn own_trigger(&self, name: &str, table: &ast::ObjectName) -> Result<(RelationDescriptor, Trigger)> {
        let relation = self.relation_with_triggers(table)?;
        let trigger = relation.triggers.named(name).cloned().ok_or_else(|| undefined(name, &relation))?;
        if self.rights().has(relation.owner) { Ok((relation, trigger)) } else { Err(not_owner("relation", &relation.name)) }
    }

    /// `trigger audit on table account`
    pub(super) fn trigger_shown(&self, relation: &RelationDescriptor, name: &str) -> String {
        format!("trigger {name} on {} {}", kind_word(relation), self.shown(relation))
    }

    async fn rename_trigger(&mut self, name: &str, table: &ast::ObjectName, to: &str) -> Result<()> {
        let mut relation = self.relation_with_triggers(table)?;
        must_take_triggers(&relation)?;
        self.rights().own(&relation)?;
        let trigger = relation.triggers.named(name).cloned().ok_or_else(|| undefined(name, &relation))?;
        if let Some(of) = relation.partition.as_ref().filter(|_| trigger.parent.is_some()) {
            let message = format!("cannot rename trigger \"{name}\" on table \"{}\"", relation.name);
            let hint = format!("Rename the trigger on the partitioned table \"{}\" instead.", self.current(of.parent)?.name);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint(hint));
        }
        if to != name && relation.triggers.named(to).is_some() {
            return Err(duplicate(to, &relation));
        }
        relation.triggers.put(Trigger { name: to.to_owned(), ..trigger });
        let table = self.put_triggers(relation)?;
        self.clone_triggers(table, None).await
    }

    fn drop_trigger(&mut self, if_exists: bool, name: &str, table: &ast::ObjectName) -> Result<()> {
        let (relation, trigger) = match self.own_trigger(name, table) {
            Ok(found) => found,
            Err(error)
                if if_exists
                    && [SqlState::UNDEFINED_OBJECT, SqlState::UNDEFINED_TABLE, SqlState::INVALID_SCHEMA_NAME].contains(&error.code) =>
            {
                let is_schema_missing = |schema: &String| self.catalog().schema_named(self.database, schema).is_none();
                let missing = match self.split_name(table)?.0.filter(is_schema_missing) {
                    Some(schema) => format!("schema \"{schema}\""),
                    None if error.code == SqlState::UNDEFINED_OBJECT => format!("trigger \"{name}\" for relation \"{}\"", display(table)),
                    None => format!("relation \"{}\"", display(table)),
                };
                self.notice(SqlState::SUCCESS, format!("{missing} does not exist, skipping"));
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        if let Some(of) = relation.partition.as_ref().filter(|_| trigger.parent.is_some()) {
            let (own, parent) = (self.trigger_shown(&relation, name), self.trigger_shown(&self.current(of.parent)?, name));
            let message = format!("cannot drop {own} because {parent} requires it");
            return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).hint(format!("You can drop {parent} instead.")));
        }
        self.remove_trigger(relation.id, trigger.id)
    }

    /// Removes a trigger, with its clones.
    pub(super) fn remove_trigger(&mut self, relation: Oid, trigger: Oid) -> Result<()> {
        if !self.catalog().relations.contains_key(&relation) {
            return Ok(());
        }
        let mut relation = self.current(relation)?;
        relation.triggers.list.retain(|other| other.id != trigger);
        let table = self.put_triggers(relation)?;
        self.prune_trigger_clones(table)
    }

    pub(super) fn comment_on_trigger(
        &mut self,
        name: &ast::ObjectName,
        on: Option<&ast::ObjectName>,
        comment: Option<String>,
    ) -> Result<()> {
        let table = on.ok_or_else(|| SqlError::internal("a trigger without its table"))?;
        let (mut relation, trigger) = self.own_trigger(&self.split_name(name)?.1, table)?;
        relation.triggers.put(Trigger { comment: comment.filter(|text| !text.is_empty()), ..trigger });
        self.changes.put_relation(relation);
        Ok(())
    }

    /// ALTER TABLE … ENABLE or DISABLE TRIGGER. It reaches the clones in partitions, unless ONLY is said.
    pub(super) fn set_trigger_firing(&mut self, id: Oid, which: &TriggerSelection, firing: TriggerFiring) -> Result<()> {
        let relation = self.current(id)?;
        let mut selected: Vec<Oid> = match which {
            TriggerSelection::Named(name) => vec![relation.triggers.named(name).ok_or_else(|| undefined(name, &relation))?.id],
            TriggerSelection::User | TriggerSelection::All => relation.triggers.list.iter().map(|trigger| trigger.id).collect(),
        };
        let table = relation.partition.as_ref().map_or(id, |of| of.table);
        let keys = if *which == TriggerSelection::All { self.keys_from_and_to(table, id) } else { Vec::new() };
        if !keys.is_empty() && !self.rights().is_superuser() {
            return Err(refused(format!("permission denied: the foreign keys of \"{}\" are system triggers", relation.name)));
        }
        let below = if self.only { Vec::new() } else { self.partitions_below(id)? };
        for id in std::iter::once(id).chain(below) {
            let mut relation = self.current(id)?;
            let before = relation.triggers.clone();
            for trigger in &mut relation.triggers.list {
                if selected.contains(&trigger.id) || trigger.parent.is_some_and(|parent| selected.contains(&parent)) {
                    trigger.firing = firing;
                    selected.push(trigger.id);
                }
            }
            if *which == TriggerSelection::All {
                relation.triggers.disabled_keys.retain(|key| !keys.contains(key));
                relation.triggers.disabled_keys.extend(keys.iter().filter(|_| firing == TriggerFiring::Disabled));
            }
            if relation.triggers != before {
                self.put_triggers(relation)?;
            }
        }
        self.prune_trigger_clones(table)
    }

    /// The foreign keys of a table, and those that refer to it. `named`: the table, or the partition whose keys are meant.
    fn keys_from_and_to(&self, id: Oid, named: Oid) -> Vec<Oid> {
        let table_of = |id: &Oid| self.catalog().relations.get(id).and_then(|relation| relation.table());
        let Some(table) = table_of(&id) else { return Vec::new() };
        let incoming = table.referenced_by.iter().filter_map(table_of).flat_map(|child| &child.foreign_keys);
        let is_had = |partition: Oid| crate::catalog::partition::is_covered_by(self.catalog(), named, &[partition]);
        let outgoing = table.foreign_keys.iter().filter(|key| key.partition().is_none_or(is_had));
        let mut keys: Vec<Oid> = incoming.filter(|key| key.referenced_table == id).chain(outgoing).map(|key| key.oid).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }
}
