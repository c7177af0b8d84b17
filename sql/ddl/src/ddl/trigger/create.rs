//! CREATE TRIGGER. The checks come in PostgreSQL's order.

use sqlparser::ast;

use super::{duplicate, must_take_triggers};
use crate::catalog::descriptor::{Deferrable, Oid, PG_CATALOG_OID, RelationDescriptor};
use crate::catalog::partition::division;
use crate::catalog::routine;
use crate::catalog::trigger::{
    BuiltinTrigger, RowReference, Trigger, TriggerConstraint, TriggerEvent, TriggerFiring, TriggerTiming, row_columns, row_references,
};
use crate::ddl::DdlRun;
use crate::ddl::constraint::undefined_column;
use crate::ddl::names::display;
use crate::ddl::remove::kind_word;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{CreateTrigger, TransitionName};
use crate::functions::functions_named;
use crate::rights::Privileges;
use crate::rights::check::denied;

fn unsupported<T>(message: impl Into<String>) -> Result<T> {
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
}

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message))
}

fn wrong_kind<T>(relation: &RelationDescriptor, detail: &str) -> Result<T> {
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is a {}", relation.name, kind_word(relation))).detail(detail))
}

impl DdlRun<'_> {
    pub(super) async fn create_trigger(&mut self, create: &CreateTrigger) -> Result<()> {
        let mut relation = self.relation_with_triggers(&create.table)?;
        self.must_suit_relation(create, &relation)?;
        let referenced = create.constraint.as_ref().and_then(|clause| clause.referenced.as_ref());
        let referenced = referenced.map(|name| self.relation_with_triggers(name)).transpose()?;
        std::iter::once(&relation).chain(&referenced).try_for_each(|table| self.rights().need(table, Privileges::TRIGGER))?;
        must_be_consistent(create)?;
        let (old_table, new_table) = transition_tables(create, &relation)?;
        let condition = self.trigger_condition(create, &relation)?;
        let function = self.trigger_function(&create.function)?;
        let replaced = replaced(create, &relation)?;
        let mut constraint = None;
        if let Some(clause) = &create.constraint {
            let deferrable = clause.deferrable.then_some(Deferrable { initially_deferred: clause.initially_deferred });
            let (id, referenced) = (self.store.allocate_oid().await?, referenced.map(|table| table.id));
            constraint = Some(TriggerConstraint { id, name: create.name.clone(), referenced, deferrable });
        }
        let id = match &replaced {
            Some(old) => old.id,
            None => self.store.allocate_oid().await?,
        };
        let trigger = Trigger {
            id,
            name: create.name.clone(),
            timing: create.timing,
            events: create.events.clone(),
            for_each_row: create.for_each_row,
            columns: updated_columns(create, &relation)?,
            condition,
            function,
            arguments: create.arguments.clone(),
            old_table,
            new_table,
            constraint,
            firing: TriggerFiring::Origin,
            parent: None,
            comment: replaced.and_then(|old| old.comment),
        };
        relation.triggers.put(trigger);
        let table = self.put_triggers(relation)?;
        self.clone_triggers(table, create.or_replace.then_some(id)).await
    }

    fn must_suit_relation(&self, create: &CreateTrigger, relation: &RelationDescriptor) -> Result<()> {
        must_take_triggers(relation)?;
        let is_instead = create.timing == TriggerTiming::InsteadOf;
        if kind_word(relation) == "view" {
            if !is_instead && create.for_each_row {
                return wrong_kind(relation, "Views cannot have row-level BEFORE or AFTER triggers.");
            }
            let truncates = create.events.contains(&TriggerEvent::Truncate);
            return if truncates { wrong_kind(relation, "Views cannot have TRUNCATE triggers.") } else { Ok(()) };
        }
        if is_instead {
            return wrong_kind(relation, "Tables cannot have INSTEAD OF triggers.");
        }
        let table = self.current(relation.partition.as_ref().map_or(relation.id, |of| of.table))?;
        if division(&table, relation.id).is_some() && create.for_each_row && !create.transitions.is_empty() {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("\"{}\" is a partitioned table", relation.name))
                .detail("ROW triggers with transition tables are not supported on partitioned tables."));
        }
        Ok(())
    }

    /// The pinned text of `WHEN`.
    fn trigger_condition(&self, create: &CreateTrigger, relation: &RelationDescriptor) -> Result<Option<String>> {
        let Some((source, condition)) = &create.condition else { return Ok(None) };
        let text = self.analyzer.trigger_condition(self.catalog(), relation, source, condition)?;
        for reference in row_references(condition) {
            must_be_available(create, relation, &reference).map_err(|error| source.at(error, reference.span))?;
        }
        Ok(Some(text))
    }

    /// The function of that name without parameters, which must return `trigger`.
    fn trigger_function(&self, name: &ast::ObjectName) -> Result<Oid> {
        self.must_see(name)?;
        let (schema, last) = self.split_name(name)?;
        let schemas: Vec<Oid> = match &schema {
            Some(schema) => vec![self.catalog().schema_named(self.database, schema).map_or_else(|| self.schema_oid(schema), Ok)?],
            None => {
                let implicit = self.search_path.iter().all(|schema| schema != "pg_catalog").then_some(PG_CATALOG_OID);
                let named = self.search_path.iter().filter(|schema| !schema.starts_with("pg_temp"));
                implicit.into_iter().chain(named.filter_map(|schema| self.catalog().schema_named(self.database, schema))).collect()
            }
        };
        let in_schema = |schema: &Oid| {
            if *schema == PG_CATALOG_OID {
                let trigger = BuiltinTrigger::ALL.into_iter().find(|builtin| builtin.name() == last).map(|builtin| (builtin as Oid, true));
                return trigger.or_else(|| functions_named(&last).iter().find(|f| f.args.is_empty()).map(|f| (f.oid, false)));
            }
            let routine = self.catalog().routines_named(*schema, &last).iter().find(|routine| routine.inputs().next().is_none())?;
            Some((routine.id, routine.returns == routine::TRIGGER))
        };
        let Some((function, returns_trigger)) = schemas.iter().find_map(in_schema) else {
            return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("function {}() does not exist", display(name))));
        };
        if !self.rights().on_function(function) {
            return Err(denied("function", &display(name)));
        }
        if returns_trigger { Ok(function) } else { invalid(format!("function {} must return type trigger", display(name))) }
    }
}

fn must_be_consistent(create: &CreateTrigger) -> Result<()> {
    match create.timing {
        _ if create.for_each_row && create.events.contains(&TriggerEvent::Truncate) => {
            unsupported("TRUNCATE FOR EACH ROW triggers are not supported")
        }
        TriggerTiming::InsteadOf if !create.for_each_row => unsupported("INSTEAD OF triggers must be FOR EACH ROW"),
        TriggerTiming::InsteadOf if create.condition.is_some() => unsupported("INSTEAD OF triggers cannot have WHEN conditions"),
        TriggerTiming::InsteadOf if !create.columns.is_empty() => unsupported("INSTEAD OF triggers cannot have column lists"),
        _ => Ok(()),
    }
}

/// The names of `OLD TABLE` and `NEW TABLE`.
fn transition_tables(create: &CreateTrigger, relation: &RelationDescriptor) -> Result<(Option<String>, Option<String>)> {
    let (mut old, mut new) = (None, None);
    for transition in &create.transitions {
        must_take_transition(create, relation, transition)?;
        let (name, word, events, lacking) = match transition.is_new {
            true => (&mut new, "NEW", "an INSERT", TriggerEvent::Delete),
            false => (&mut old, "OLD", "a DELETE", TriggerEvent::Insert),
        };
        if create.events.contains(&lacking) {
            return invalid(format!("{word} TABLE can only be specified for {events} or UPDATE trigger"));
        }
        if name.replace(transition.name.clone()).is_some() {
            return invalid(format!("{word} TABLE cannot be specified multiple times"));
        }
    }
    if old.is_some() && old == new { invalid("OLD TABLE name and NEW TABLE name cannot be the same") } else { Ok((old, new)) }
}

fn must_take_transition(create: &CreateTrigger, relation: &RelationDescriptor, transition: &TransitionName) -> Result<()> {
    if !transition.is_table {
        let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "ROW variable naming in the REFERENCING clause is not supported");
        Err(error.hint("Use OLD TABLE or NEW TABLE for naming transition tables."))
    } else if kind_word(relation) == "view" {
        wrong_kind(relation, "Triggers on views cannot have transition tables.")
    } else if create.for_each_row && relation.partition.is_some() {
        unsupported("ROW triggers with transition tables are not supported on partitions")
    } else if create.for_each_row && !relation.parents.is_empty() {
        unsupported("ROW triggers with transition tables are not supported on inheritance children")
    } else if create.timing != TriggerTiming::After {
        invalid("transition table name can only be specified for an AFTER trigger")
    } else if create.events.contains(&TriggerEvent::Truncate) {
        unsupported("TRUNCATE triggers with transition tables are not supported")
    } else if create.events.len() > 1 {
        unsupported("transition tables cannot be specified for triggers with more than one event")
    } else if !create.columns.is_empty() {
        unsupported("transition tables cannot be specified for triggers with column lists")
    } else {
        Ok(())
    }
}

/// Refuses a reference in `WHEN` to a value that the trigger does not have.
fn must_be_available(create: &CreateTrigger, relation: &RelationDescriptor, reference: &RowReference) -> Result<()> {
    if !create.for_each_row {
        return invalid("statement trigger's WHEN condition cannot reference column values");
    }
    if !reference.is_new && create.events.contains(&TriggerEvent::Insert) {
        return invalid("INSERT trigger's WHEN condition cannot reference OLD values");
    }
    if reference.is_new && create.events.contains(&TriggerEvent::Delete) {
        return invalid("DELETE trigger's WHEN condition cannot reference NEW values");
    }
    if !reference.is_new || create.timing != TriggerTiming::Before {
        return Ok(());
    }
    let mut generated = row_columns(relation).filter(|column| column.generated.is_some());
    let detail = match &reference.column {
        Some(name) if row_columns(relation).all(|column| column.name != *name) => {
            return unsupported("BEFORE trigger's WHEN condition cannot reference NEW system columns");
        }
        Some(name) => generated.find(|column| column.name == *name).map(|_| format!("Column \"{name}\" is a generated column.")),
        None => generated.next().map(|_| "A whole-row reference is used and the table contains generated columns.".to_owned()),
    };
    let message = "BEFORE trigger's WHEN condition cannot reference NEW generated columns";
    detail.map_or(Ok(()), |detail| Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message).detail(detail)))
}

/// The trigger that OR REPLACE replaces.
fn replaced(create: &CreateTrigger, relation: &RelationDescriptor) -> Result<Option<Trigger>> {
    let Some(old) = relation.triggers.named(&create.name) else { return Ok(None) };
    let kind = match old {
        _ if !create.or_replace => return Err(duplicate(&create.name, relation)),
        Trigger { parent: Some(_), .. } => "an internal or a child trigger",
        Trigger { constraint: Some(_), .. } => "a constraint trigger",
        _ => return Ok(Some(old.clone())),
    };
    Err(SqlError::new(SqlState::DUPLICATE_OBJECT, format!("trigger \"{}\" for relation \"{}\" is {kind}", old.name, relation.name)))
}

fn updated_columns(create: &CreateTrigger, relation: &RelationDescriptor) -> Result<Vec<String>> {
    for (at, name) in create.columns.iter().enumerate() {
        if row_columns(relation).all(|column| column.name != *name) {
            return Err(undefined_column(name, &relation.name));
        }
        if create.columns[..at].contains(name) {
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once")));
        }
    }
    Ok(create.columns.clone())
}
