//! `pg_event_trigger`, and what the functions `pg_event_trigger_…` tell a trigger.

use std::sync::Arc;

use parking_lot::Mutex;

use super::Cx;
use super::cells::{Row, array, row};
use super::view::View;
use crate::catalog::descriptor::Oid;
use crate::catalog::event_trigger::EventTrigger;
use crate::catalog::trigger::TriggerFiring;
use crate::error::{Result, SqlError, SqlState};
use crate::types::{DataType, Datum, Record};

/// Rows of the table of this topic.
pub(super) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    let stored = |trigger: &EventTrigger| {
        let enabled = match trigger.firing {
            TriggerFiring::Origin => 'O',
            TriggerFiring::Replica => 'R',
            TriggerFiring::Always => 'A',
            TriggerFiring::Disabled => 'D',
        };
        let tags = (!trigger.tags.is_empty()).then(|| array(DataType::TEXT, &trigger.tags));
        row![trigger.id, &trigger.name, trigger.event.name(), trigger.owner, trigger.function, enabled, tags]
    };
    (table == "pg_event_trigger").then(|| cx.view.event_triggers().iter().map(stored).collect())
}

impl View {
    /// The event triggers of this database.
    pub(super) fn event_triggers(&self) -> &[EventTrigger] {
        self.catalog.event_triggers(self.database)
    }

    /// One of them.
    pub(super) fn event_trigger(&self, oid: Oid) -> Option<&EventTrigger> {
        self.event_triggers().iter().find(|trigger| trigger.id == oid)
    }
}

/// What an event trigger can ask about its event.
#[derive(Clone, Debug, Default)]
pub struct EventFacts {
    /// The rows of `pg_event_trigger_ddl_commands()`.
    pub commands: Arc<[Vec<Datum>]>,
    /// In `sql_drop`: the rows of `pg_event_trigger_dropped_objects()`.
    pub dropped: Option<Arc<[Vec<Datum>]>>,
    /// In `table_rewrite`: the table and the reason.
    pub rewrite: Option<(Oid, i32)>,
}

/// The event of the innermost event trigger that a session is running. The session sets it, and its lookups read it.
#[derive(Clone, Debug, Default)]
pub struct CurrentEvent(Arc<Mutex<Option<EventFacts>>>);

impl CurrentEvent {
    /// Sets the event, and returns the one before.
    pub fn replace(&self, facts: Option<EventFacts>) -> Option<EventFacts> {
        std::mem::replace(&mut self.0.lock(), facts)
    }

    /// The result of a function `pg_event_trigger_…`. A set is a record of records.
    pub(super) fn answer(&self, function: &str) -> Result<Datum> {
        let set = |rows: Arc<[Row]>| {
            let records: Vec<Datum> = rows.iter().map(|row| Datum::Record(Record::from(row.clone()))).collect();
            Datum::Record(Record::from(records))
        };
        let facts = self.0.lock().clone();
        let (answer, place) = match function {
            "pg_event_trigger_ddl_commands" => (facts.map(|facts| set(facts.commands)), "an"),
            "pg_event_trigger_dropped_objects" => (facts.and_then(|facts| facts.dropped).map(set), "a sql_drop"),
            "pg_event_trigger_table_rewrite_oid" => (facts.and_then(|facts| Some(Datum::Oid(facts.rewrite?.0))), "a table_rewrite"),
            _ => (facts.and_then(|facts| Some(Datum::Int4(facts.rewrite?.1))), "a table_rewrite"),
        };
        answer.ok_or_else(|| {
            SqlError::new(SqlState::of("39P03"), format!("{function}() can only be called in {place} event trigger function"))
        })
    }
}
