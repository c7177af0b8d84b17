//! Triggers: which ones a change fires, in which order, and with which rows.
//!
//! ```text
//!   BEFORE STATEMENT → for each row: BEFORE ROW → checks → write → queue AFTER ROW → queue AFTER STATEMENT
//!                    → for each level of a cascade: foreign key actions, which queue the next level → constraint checks → its events
//! ```
//! Triggers of one kind fire in the order of their names. The events of deferred constraint triggers move on to the transaction, and fire at its commit or
//! at SET CONSTRAINTS … IMMEDIATE. [`super::dml::reentry`] keeps a statement correct while its triggers run other statements.
//!
//! ```text
//!   table        the triggers of the table that a statement writes: BEFORE, INSTEAD OF, and queueing
//!   queue        AFTER events, and deferred ones
//!   transition   OLD TABLE and NEW TABLE
//!   ignored_columns   the columns that no trigger reads
//!   builtin      the trigger functions of pg_catalog
//! ```

mod builtin;
mod ignored_columns;
mod queue;
mod row_log;
mod table;
mod transition;

use std::sync::Arc;

pub use queue::finish_statement;
pub(crate) use queue::fire_deferred;
pub(crate) use table::{Holder, TableTriggers, Verdict};
pub(crate) use transition::transition_batch;

use super::context::ExecContext;
use super::large_values::is_placeholder;
use super::routine::{TriggerCall, call_trigger};
use super::subquery::eval_suspending;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::routine::Routine;
use crate::catalog::trigger::{BuiltinTrigger, Trigger, TriggerEvent, TriggerTiming, row_columns};
use crate::error::Result;
use crate::types::Datum;
use queue::{DeferredEvents, EventQueue};
use transition::{TransitionCapture, TransitionTables};

/// The trigger state of one statement.
#[derive(Default)]
pub(crate) struct StatementTriggers {
    /// The statement is part of a schema change: it fires no trigger, and enforces every foreign key.
    pub(crate) is_internal: bool,
    /// Whether `session_replication_role` is `replica`, once that was needed.
    is_replica: Option<bool>,
    /// The relations and events whose BEFORE STATEMENT triggers have fired.
    begun: Vec<(Oid, TriggerEvent)>,
    queue: Option<Box<EventQueue>>,
    captures: Vec<TransitionCapture>,
    transitions: transition::Transitions,
}

impl StatementTriggers {
    /// How many AFTER events the statement has queued.
    pub(crate) fn queued_events(&self) -> i64 {
        self.queue.as_ref().map_or(0, |queue| queue.count)
    }

    /// The session's settings have changed.
    pub(crate) fn forget_settings(&mut self) {
        self.is_replica = None;
    }
}

/// The trigger state of a transaction, which nested statements share. A savepoint keeps a copy.
#[derive(Clone, Default)]
pub struct TransactionTriggers {
    /// `pg_trigger_depth()`
    pub(crate) depth: i32,
    /// The tables that the running statements write.
    pub(crate) in_use: Vec<TableInUse>,
    /// The rows that nested statements have changed, for each running statement that is still changing rows one by one.
    pub(crate) nested_changes: Vec<super::dml::reentry::NestedChanges>,
    /// Those of the innermost running trigger.
    transition: TransitionTables,
    deferred: imbl::Vector<Arc<DeferredEvents>>,
    pinned_function: Option<Arc<Routine>>,
}

/// A table that a running statement writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TableInUse {
    pub table: Oid,
    /// The statement writes it in batches, so a nested statement must not write it.
    pub is_batched: bool,
}

impl std::fmt::Debug for TransactionTriggers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TransactionTriggers").field("depth", &self.depth).field("in_use", &self.in_use).finish_non_exhaustive()
    }
}

impl TransactionTriggers {
    /// The definition that the present trigger call must run, also if it has been replaced: the rows lack large values that this one ignores.
    pub fn take_pinned_function(&mut self) -> Option<Arc<Routine>> {
        self.pinned_function.take()
    }

    /// Whether a running statement writes the relation.
    pub fn is_in_use(&self, relation: Oid) -> bool {
        self.in_use.iter().any(|used| used.table == relation)
    }

    /// Whether deferred events wait for triggers of the relation.
    pub fn has_pending_events(&self, relation: Oid) -> bool {
        self.deferred.iter().any(|events| events.relations.contains(&relation))
    }

    /// Whether any event is deferred.
    pub(crate) fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Whether events were deferred after `earlier` was copied from this state.
    pub fn has_deferred_since(&self, earlier: &TransactionTriggers) -> bool {
        self.deferred.back().is_some_and(|last| !earlier.deferred.iter().any(|known| Arc::ptr_eq(known, last)))
    }
}

/// Whether `session_replication_role` is `replica` for this statement.
pub(crate) fn is_replica(cx: &mut ExecContext<'_>) -> bool {
    let role = || cx.session.settings.get("session_replication_role").is_some_and(|role| role == "replica");
    !cx.state.triggers.is_internal && *cx.state.triggers.is_replica.get_or_insert_with(role)
}

/// A subscription turns this setting on. It counts only beside `session_replication_role = replica`, which needs a superuser.
pub const APPLYING_SETTING: &str = "meridian.applying_changes";

/// Whether the statement stands for one replicated row. As in PostgreSQL, that fires no statement trigger.
fn applies_row_change(cx: &mut ExecContext<'_>) -> bool {
    is_replica(cx) && cx.deferred.triggers.depth == 0 && cx.session.settings.get(APPLYING_SETTING).is_some_and(|value| value == "on")
}

/// Fires the TRUNCATE triggers of these relations, in this order.
pub async fn fire_truncate(relations: &[Oid], timing: TriggerTiming, cx: &mut ExecContext<'_>) -> Result<()> {
    for relation in relations {
        let relation = cx.relation(*relation)?;
        for trigger in relation.triggers.list.iter().filter(|trigger| trigger.is(timing, TriggerEvent::Truncate)) {
            let firing = Firing { relation: &relation, trigger, event: TriggerEvent::Truncate, old: None, new: None };
            if firing.is_due(cx).await? {
                firing.call(&[], TransitionTables::default(), cx).await?;
            }
        }
    }
    Ok(())
}

/// A trigger with one event. The rows have the relation's visible columns.
struct Firing<'a> {
    relation: &'a Arc<RelationDescriptor>,
    trigger: &'a Trigger,
    event: TriggerEvent,
    old: Option<&'a [Datum]>,
    new: Option<&'a [Datum]>,
}

impl Firing<'_> {
    /// Whether the trigger is enabled and its `WHEN` condition holds.
    async fn is_due(&self, cx: &mut ExecContext<'_>) -> Result<bool> {
        if cx.state.triggers.is_internal || !self.trigger.is_enabled(is_replica(cx)) {
            return Ok(false);
        }
        if !self.trigger.for_each_row && self.event != TriggerEvent::Truncate && applies_row_change(cx) {
            return Ok(false);
        }
        if self.trigger.condition.is_none() {
            return Ok(true);
        }
        let condition = cx.expressions.trigger_condition(self.relation, self.trigger)?;
        let mut both = self.old.map_or_else(|| vec![Datum::Null; row_columns(self.relation).count()], <[Datum]>::to_vec);
        both.extend_from_slice(self.new.unwrap_or_default());
        Ok(matches!(eval_suspending(&condition, &both, cx).await?, Datum::Bool(true)))
    }

    fn has_placeholder(&self) -> bool {
        let mut values = self.old.into_iter().chain(self.new).flat_map(|row| row.iter().zip(row_columns(self.relation)));
        values.any(|(value, column)| is_placeholder(value, column.ty))
    }

    /// Calls the trigger function, and returns its row. `assigned`: the columns that an UPDATE sets.
    async fn call(&self, assigned: &[String], transition: TransitionTables, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        if let Some(function) = BuiltinTrigger::of(self.trigger.function) {
            return builtin::call(function, self, assigned, cx);
        }
        let call = TriggerCall {
            function: self.trigger.function,
            name: Arc::from(self.trigger.name.as_str()),
            timing: self.trigger.timing.words(),
            level: if self.trigger.for_each_row { "ROW" } else { "STATEMENT" },
            operation: self.event.word(),
            relation: self.relation.clone(),
            arguments: self.trigger.arguments.clone(),
            old: self.old.map(<[Datum]>::to_vec),
            new: self.new.map(<[Datum]>::to_vec),
        };
        let around = (cx.deferred.triggers.depth, std::mem::replace(&mut cx.deferred.triggers.transition, transition));
        cx.deferred.triggers.depth += 1;
        let is_pinned = cx.state.written.large.has_placeholders && self.has_placeholder();
        cx.deferred.triggers.pinned_function = is_pinned.then(|| cx.catalog.routine(call.function).cloned()).flatten();
        let returned = call_trigger(&call, cx).await;
        (cx.deferred.triggers.depth, cx.deferred.triggers.transition) = around;
        returned
    }
}
