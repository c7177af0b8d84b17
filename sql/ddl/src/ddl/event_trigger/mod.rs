//! What statements about event triggers do to the catalog. `named` resolves the objects that any statement names, for those triggers.

mod named;

pub use named::NamedObjects;
use sqlparser::ast;

use super::DdlRun;
use super::names::display;
use crate::catalog::descriptor::Oid;
use crate::catalog::event_trigger::{DdlEvent, EventTrigger, is_command_tag};
use crate::catalog::routine::EVENT_TRIGGER;
use crate::catalog::store::Descriptor;
use crate::catalog::trigger::TriggerFiring;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{EventTriggerAction, EventTriggerStatement, RoutineWord};
use crate::rights::check::{not_owner, refused};

fn syntax_error<T>(message: String) -> Result<T> {
    Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
}

fn event_named(name: &str) -> Result<DdlEvent> {
    match DdlEvent::named(name) {
        Some(event) => Ok(event),
        None if name == "login" => Err(SqlError::unsupported("an event trigger on login")),
        None => syntax_error(format!("unrecognized event name \"{name}\"")),
    }
}

/// The tags after WHEN, in upper case.
fn checked_tags(event: DdlEvent, filters: &[(String, Vec<String>)]) -> Result<Vec<String>> {
    for (at, (variable, _)) in filters.iter().enumerate() {
        if variable != "tag" {
            return syntax_error(format!("unrecognized filter variable \"{variable}\""));
        }
        if at > 0 {
            return syntax_error(format!("filter variable \"{variable}\" specified more than once"));
        }
    }
    let checked = |written: &String| match written.to_ascii_uppercase() {
        tag if event.occurs_in(&tag) => Ok(tag),
        tag if event == DdlEvent::TableRewrite || is_command_tag(&tag) => {
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("event triggers are not supported for {written}")))
        }
        _ => syntax_error(format!("filter value \"{written}\" not recognized for filter variable \"tag\"")),
    };
    filters.iter().flat_map(|(_, tags)| tags).map(checked).collect()
}

impl DdlRun<'_> {
    pub(super) async fn change_event_trigger(&mut self, statement: &EventTriggerStatement) -> Result<()> {
        match statement {
            EventTriggerStatement::Create { name, event, filters, function } => {
                if !self.rights().is_superuser() {
                    let error = refused(format!("permission denied to create event trigger \"{name}\""));
                    return Err(error.hint("Must be superuser to create an event trigger."));
                }
                let event = event_named(event)?;
                let tags = checked_tags(event, filters)?;
                self.must_be_new_event_trigger(name)?;
                let (function, id) = (self.event_trigger_function(function)?, self.store.allocate_oid().await?);
                let (name, owner, firing) = (name.clone(), self.role, TriggerFiring::Origin);
                self.edit_event_triggers(|all| all.push(EventTrigger { id, name, event, owner, function, firing, tags, comment: None }))
            }
            EventTriggerStatement::Alter { name, action } => {
                let mut trigger = self.owned_event_trigger(name)?;
                self.alter_event_trigger(&mut trigger, action)?;
                self.edit_event_triggers(|all| all.iter_mut().filter(|old| old.id == trigger.id).for_each(|old| old.clone_from(&trigger)))
            }
            EventTriggerStatement::Drop { if_exists, names } => {
                let mut dropped = vec![];
                for name in names {
                    match self.owned_event_trigger(name) {
                        Err(error) if *if_exists && error.code == SqlState::UNDEFINED_OBJECT => {
                            self.notice(SqlState::SUCCESS, format!("{}, skipping", error.message));
                        }
                        found => dropped.push(found?.id),
                    }
                }
                self.edit_event_triggers(|all| all.retain(|trigger| !dropped.contains(&trigger.id)))
            }
        }
    }

    /// Changes the event triggers of the database. Its descriptor is written only if they differ afterwards.
    pub(super) fn edit_event_triggers(&mut self, edit: impl FnOnce(&mut Vec<EventTrigger>)) -> Result<()> {
        let mut database = self.current_database()?;
        edit(&mut database.event_triggers);
        if database.event_triggers != self.catalog().event_triggers(self.database) {
            self.changes.put(Descriptor::Database(database));
        }
        Ok(())
    }

    fn must_be_new_event_trigger(&self, name: &str) -> Result<()> {
        if self.catalog().event_triggers(self.database).iter().any(|trigger| trigger.name == name) {
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, format!("event trigger \"{name}\" already exists")));
        }
        Ok(())
    }

    fn owned_event_trigger(&self, name: &str) -> Result<EventTrigger> {
        match self.catalog().event_triggers(self.database).iter().find(|trigger| trigger.name == name) {
            None => Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("event trigger \"{name}\" does not exist"))),
            Some(trigger) if !self.rights().has(trigger.owner) => Err(not_owner("event trigger", name)),
            Some(trigger) => Ok(trigger.clone()),
        }
    }

    fn event_trigger_function(&self, name: &ast::ObjectName) -> Result<Oid> {
        let is_built_in = crate::functions::functions_named(&self.split_name(name)?.1).iter().any(|function| function.args.is_empty());
        match self.find_routine(RoutineWord::Routine, name, Some(&[]))? {
            Some(routine) if self.catalog().temporary().schema().is_some_and(|own| own.id == routine.schema) => {
                Err(SqlError::unsupported("an event trigger with a temporary function"))
            }
            Some(routine) if routine.returns == EVENT_TRIGGER => Ok(routine.id),
            None if !is_built_in => {
                Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("function {}() does not exist", display(name))))
            }
            _ => Err(SqlError::new(
                SqlState::INVALID_OBJECT_DEFINITION,
                format!("function {} must return type event_trigger", display(name)),
            )),
        }
    }

    fn alter_event_trigger(&self, trigger: &mut EventTrigger, action: &EventTriggerAction) -> Result<()> {
        match action {
            EventTriggerAction::Firing(firing) => trigger.firing = *firing,
            EventTriggerAction::Comment(comment) => trigger.comment = comment.clone().filter(|text| !text.is_empty()),
            EventTriggerAction::Rename(name) => {
                self.must_be_new_event_trigger(name)?;
                trigger.name.clone_from(name);
            }
            EventTriggerAction::Owner(owner) => self.give_event_trigger(trigger, self.role_oid(owner)?)?,
        }
        Ok(())
    }

    fn give_event_trigger(&self, trigger: &mut EventTrigger, owner: Oid) -> Result<()> {
        if owner != trigger.owner && !self.catalog().role(owner).is_some_and(|role| role.superuser) {
            let error = refused(format!("permission denied to change owner of event trigger \"{}\"", trigger.name));
            return Err(error.hint("The owner of an event trigger must be a superuser."));
        }
        trigger.owner = owner;
        Ok(())
    }

    /// REASSIGN OWNED.
    pub(super) fn reassign_event_triggers(&mut self, from: Oid, to: Oid) -> Result<()> {
        let mut triggers = self.catalog().event_triggers(self.database).to_vec();
        triggers.iter_mut().filter(|trigger| trigger.owner == from).try_for_each(|trigger| self.give_event_trigger(trigger, to))?;
        self.edit_event_triggers(|all| *all = triggers)
    }
}
