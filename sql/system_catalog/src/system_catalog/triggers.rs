//! Triggers: `pg_trigger`, `pg_get_triggerdef`, their rows in `pg_constraint`, and the views of the standard.

use super::Cx;
use super::cells::{Row, row, vector};
use super::query::{Innermost, QueryPrinter};
use super::view::{Class, View};
use crate::catalog::descriptor::{Deferrable, Oid, RelationDescriptor};
use crate::catalog::trigger::{BuiltinTrigger, Trigger, TriggerConstraint, TriggerEvent, TriggerFiring, TriggerTiming, row_columns};
use crate::deparse::scope::{Scope, ScopeColumn, ScopeRelation};
use crate::deparse::string_constant;
use crate::functions::quote_ident;
use crate::types::{DataType, Datum};

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    Some(match table {
        "pg_trigger" => all(cx).map(|(relation, trigger)| stored(&cx.view, relation, trigger)).collect(),
        "triggers" => all(cx).flat_map(|(relation, trigger)| standard(cx, relation, trigger)).collect(),
        "triggered_update_columns" => {
            let database = cx.view.database_name();
            let columns = all(cx).flat_map(|(relation, trigger)| trigger.columns.iter().map(move |column| (relation, trigger, column)));
            let schema = |relation: &RelationDescriptor| cx.view.schema_name(relation.schema);
            columns.map(|(r, trigger, column)| row![database, schema(r), &trigger.name, database, schema(r), &r.name, column]).collect()
        }
        _ => return None,
    })
}

/// The triggers of the relations that rows are wanted of.
fn all<'c>(cx: &'c Cx<'_>) -> impl Iterator<Item = (&'c RelationDescriptor, &'c Trigger)> {
    cx.relations().flat_map(|relation| relation.triggers.list.iter().map(move |trigger| (relation, trigger)))
}

/// The `attnum`s of columns, in a relation as it is shown.
pub(super) fn column_numbers(relation: &RelationDescriptor, names: &[String]) -> Vec<u32> {
    names.iter().filter_map(|name| row_columns(relation).find(|column| column.name == *name)).map(|column| column.id).collect()
}

/// `tgtype`
fn type_bits(trigger: &Trigger) -> i16 {
    let timing = match trigger.timing {
        TriggerTiming::Before => 1 << 1,
        TriggerTiming::After => 0,
        TriggerTiming::InsteadOf => 1 << 6,
    };
    trigger.events.iter().fold(i16::from(trigger.for_each_row) | timing, |bits, event| bits | 4 << *event as u8)
}

fn stored(view: &View, relation: &RelationDescriptor, trigger: &Trigger) -> Row {
    let enabled = match trigger.firing {
        TriggerFiring::Origin => 'O',
        TriggerFiring::Replica => 'R',
        TriggerFiring::Always => 'A',
        TriggerFiring::Disabled => 'D',
    };
    let constraint = trigger.constraint.as_ref();
    let deferrable = constraint.and_then(|constraint| constraint.deferrable);
    let arguments: Vec<u8> = trigger.arguments.iter().flat_map(|argument| argument.bytes().chain([0])).collect();
    row![
        trigger.id,
        relation.id,
        trigger.parent.unwrap_or(0),
        &trigger.name,
        trigger.function,
        type_bits(trigger),
        enabled,
        false,
        constraint.and_then(|constraint| constraint.referenced).unwrap_or(0),
        0_u32,
        constraint.map_or(0, |constraint| constraint.id),
        deferrable.is_some(),
        deferrable.is_some_and(|deferrable| deferrable.initially_deferred),
        trigger.arguments.len() as i16,
        vector(DataType::INT2, column_numbers(relation, &trigger.columns).into_iter().map(|number| number as i16)),
        Datum::Bytea(arguments.into()),
        condition(view, relation, trigger, false),
        trigger.old_table.as_ref(),
        trigger.new_table.as_ref()
    ]
}

/// `information_schema.triggers` has a row for each event but TRUNCATE.
fn standard(cx: &Cx<'_>, relation: &RelationDescriptor, trigger: &Trigger) -> Vec<Row> {
    let (database, schema) = (cx.view.database_name(), cx.view.schema_name(relation.schema));
    let of_event = |event: &TriggerEvent| {
        let peers =
            relation.triggers.list.iter().filter(|peer| peer.for_each_row == trigger.for_each_row && peer.is(trigger.timing, *event));
        row![
            database,
            schema,
            &trigger.name,
            event.word(),
            database,
            schema,
            &relation.name,
            peers.filter(|peer| peer.name <= trigger.name).count() as i32,
            condition(&cx.view, relation, trigger, false).filter(|_| cx.rights().has(relation.owner)),
            action(&cx.view, trigger),
            level(trigger),
            trigger.timing.words(),
            trigger.old_table.as_ref(),
            trigger.new_table.as_ref(),
            (),
            (),
            ()
        ]
    };
    trigger.events.iter().filter(|event| **event != TriggerEvent::Truncate).map(of_event).collect()
}

fn level(trigger: &Trigger) -> &'static str {
    if trigger.for_each_row { "ROW" } else { "STATEMENT" }
}

/// `WHEN` as PostgreSQL prints it.
fn condition(view: &View, relation: &RelationDescriptor, trigger: &Trigger, pretty: bool) -> Option<String> {
    let text = trigger.condition.as_ref()?;
    let columns: Vec<ScopeColumn> = row_columns(relation).map(|column| ScopeColumn::new(&column.name, Some(column.ty))).collect();
    let row =
        |name: &str| ScopeRelation { name: name.to_owned(), shown: name.to_owned(), columns: columns.clone(), schema: None, listed: false };
    let scope = Scope { relations: vec![row("old"), row("new")], ..Scope::default() };
    Some(view.print_in(&scope, pretty, &Innermost(QueryPrinter { view, pretty }), |printer| printer.expression(text)).0)
}

/// `EXECUTE FUNCTION name('argument', …)`
fn action(view: &View, trigger: &Trigger) -> String {
    let function = match view.catalog.routine(trigger.function) {
        Some(routine) => view.name_in(routine.schema, &routine.name),
        None => BuiltinTrigger::of(trigger.function).map_or("", BuiltinTrigger::name).to_owned(),
    };
    let arguments: Vec<String> = trigger.arguments.iter().map(|argument| string_constant(argument)).collect();
    format!("EXECUTE FUNCTION {function}({})", arguments.join(", "))
}

/// The comment on a trigger.
pub(super) fn comment(view: &View, oid: Oid) -> Option<String> {
    find(view, oid).filter(|(_, trigger)| trigger.id == oid)?.1.comment.clone()
}

/// What `pg_describe_object` calls a trigger.
pub(super) fn describe(view: &View, oid: Oid) -> Option<String> {
    let (relation, trigger) = find(view, oid).filter(|(_, trigger)| trigger.id == oid)?;
    let kind = if relation.table().is_some() || relation.partition.is_some() { "table" } else { "view" };
    Some(format!("trigger {} on {kind} {}", trigger.name, view.shown_name(relation.id)?))
}

/// The trigger that has this OID, or whose constraint has it.
fn find(view: &View, oid: Oid) -> Option<(&RelationDescriptor, &Trigger)> {
    let Class::Relation(relation) = view.class(view.owner(oid)?)? else { return None };
    let has_oid = |trigger: &&Trigger| trigger.id == oid || trigger.constraint.as_ref().is_some_and(|constraint| constraint.id == oid);
    Some((relation, relation.triggers.list.iter().find(has_oid)?))
}

/// `pg_get_triggerdef`
pub(super) fn definition(view: &View, oid: Oid, pretty: bool) -> Option<String> {
    let (relation, trigger) = find(view, oid).filter(|(_, trigger)| trigger.id == oid)?;
    let columns: Vec<String> = trigger.columns.iter().map(|column| quote_ident(column).to_string()).collect();
    let event = |event: &TriggerEvent| match event {
        TriggerEvent::Update if !columns.is_empty() => format!("UPDATE OF {}", columns.join(", ")),
        other => other.word().to_owned(),
    };
    let mut words = vec![
        if trigger.constraint.is_some() { "CREATE CONSTRAINT TRIGGER" } else { "CREATE TRIGGER" }.to_owned(),
        format!("{} {}", quote_ident(&trigger.name), trigger.timing.words()),
        trigger.events.iter().map(event).collect::<Vec<_>>().join(" OR "),
        format!("ON {}", if pretty { view.shown_name(relation.id)? } else { view.qualified_name(&Class::Relation(relation)) }),
    ];
    if let Some(constraint) = &trigger.constraint {
        words.extend(constraint.referenced.and_then(|table| view.shown_name(table)).map(|table| format!("FROM {table}")));
        words.push(match constraint.deferrable {
            None => "NOT DEFERRABLE INITIALLY IMMEDIATE".to_owned(),
            Some(Deferrable { initially_deferred: false }) => "DEFERRABLE INITIALLY IMMEDIATE".to_owned(),
            Some(Deferrable { initially_deferred: true }) => "DEFERRABLE INITIALLY DEFERRED".to_owned(),
        });
    }
    words.extend(trigger.has_transition_table().then(|| "REFERENCING".to_owned()));
    words.extend(trigger.old_table.as_ref().map(|name| format!("OLD TABLE AS {}", quote_ident(name))));
    words.extend(trigger.new_table.as_ref().map(|name| format!("NEW TABLE AS {}", quote_ident(name))));
    words.push(format!("FOR EACH {}", level(trigger)));
    words.extend(condition(view, relation, trigger, pretty).map(|condition| format!("WHEN ({condition})")));
    words.push(action(view, trigger));
    Some(words.join(" "))
}

/// `pg_get_constraintdef` of a constraint trigger.
pub(super) fn constraint_definition(view: &View, oid: Oid) -> Option<String> {
    let constraint = find(view, oid)?.1.constraint.as_ref().filter(|constraint| constraint.id == oid)?;
    let timing = match constraint.deferrable {
        None => "",
        Some(Deferrable { initially_deferred: false }) => " DEFERRABLE",
        Some(Deferrable { initially_deferred: true }) => " DEFERRABLE INITIALLY DEFERRED",
    };
    Some(format!("TRIGGER{timing}"))
}

/// The rows of constraint triggers in `pg_constraint`.
pub(super) fn constraints(cx: &Cx<'_>) -> Vec<Row> {
    let of = |relation: &RelationDescriptor, constraint: &TriggerConstraint| {
        let (deferrable, deferred) = (constraint.deferrable.is_some(), constraint.deferrable.is_some_and(|of| of.initially_deferred));
        let mut cells = row![constraint.id, &constraint.name, relation.schema, 't', deferrable, deferred, true, relation.id];
        cells.extend(row![0_u32, 0_u32, 0_u32, 0_u32, ' ', ' ', ' ', true, 0_i32, true, (), (), (), (), (), (), (), ()]);
        cells
    };
    all(cx).filter_map(|(relation, trigger)| Some(of(relation, trigger.constraint.as_ref()?))).collect()
}
