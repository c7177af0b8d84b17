//! AFTER events: queued while a statement writes, and fired when it ends.
//!
//! An event is a row of a log that spills. It names its relation and its trigger by OID, and has its own copies of `OLD` and `NEW`.
//!
//! In PostgreSQL foreign keys are triggers too, whose names begin with `RI_ConstraintTrigger`. The actions and checks of a row run after its row
//! triggers whose names sort before theirs, and before all others. The rows that their actions change are the next level.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::BoxFuture;

use super::row_log::RowLog;
use super::transition::{self, TransitionTables};
use super::{Firing, TableInUse};
use crate::catalog::descriptor::Oid;
use crate::catalog::trigger::{Trigger, TriggerEvent};
use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::fk;
use crate::exec::spill::BatchLog;
use crate::types::Datum;
use crate::types::release::Release;

/// Relation, trigger, event, number in the statement, generation of its transition tables, OLD, NEW.
const EVENT_WIDTH: usize = 7;
/// The position of its number.
const EVENT_NUMBER: usize = 3;
const FOREIGN_KEY_TRIGGERS: &str = "RI_ConstraintTrigger";

/// The AFTER events of a running statement.
pub(super) struct EventQueue {
    /// The events of the next level.
    log: Option<RowLog>,
    pub count: i64,
    /// The number of the last event of each statement trigger and generation. Foreign key actions and CTEs may queue several, and only that one fires.
    last: BTreeMap<(Oid, TriggerEvent, i64), i64>,
}

/// Events of constraint triggers that one statement has deferred.
pub(super) struct DeferredEvents {
    log: BatchLog,
    /// Their relations, and the partitioned tables of those.
    pub relations: Vec<Oid>,
    /// How many key checks the transaction had deferred before them.
    checks_before: usize,
    /// The role that has queued them, as which PostgreSQL 18 runs them.
    role: Option<Oid>,
}

/// [`DeferredEvents`] that are being collected.
#[derive(Default)]
struct Deferring {
    log: Option<RowLog>,
    relations: Vec<Oid>,
    /// The trigger of one of them precedes the foreign keys.
    has_early: bool,
}

/// One run through event logs.
#[derive(Default)]
struct Dispatch {
    deferring: Deferring,
    /// The transaction commits, so no event is deferred again.
    is_commit: bool,
    /// How many key checks the transaction had deferred before this level.
    checks_before_level: Option<usize>,
}

fn precedes_foreign_keys(trigger: &Trigger) -> bool {
    trigger.for_each_row && !trigger.has_transition_table() && trigger.name.as_str() < FOREIGN_KEY_TRIGGERS
}

/// Queues an event whose trigger is due.
pub(super) fn push(firing: &Firing<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
    let new = || Box::new(EventQueue { log: None, count: 0, last: BTreeMap::new() });
    let mut queue = cx.state.triggers.queue.take().unwrap_or_else(new);
    queue.count += 1;
    if precedes_foreign_keys(firing.trigger) {
        cx.state.checks.put_actions_after(queue.count);
    } else {
        cx.state.checks.assign_turns(queue.count - 1);
    }
    let generation = cx.state.triggers.transitions.generation(firing.relation.id, firing.event) as i64;
    if !firing.trigger.for_each_row {
        queue.last.insert((firing.trigger.id, firing.event, generation), queue.count);
    }
    let record = |row: Option<&[Datum]>| row.map_or(Datum::Null, |row| Datum::Record(row.into()));
    let (relation, trigger) = (Datum::Oid(firing.relation.id), Datum::Oid(firing.trigger.id));
    let event = [
        relation,
        trigger,
        Datum::Char(firing.event as u8),
        Datum::Int8(queue.count),
        Datum::Int8(generation),
        record(firing.old),
        record(firing.new),
    ];
    let pushed = queue.log.get_or_insert_with(|| RowLog::new(EVENT_WIDTH, cx)).push(event);
    cx.state.triggers.queue = Some(queue);
    pushed
}

/// Ends a statement that has written rows: foreign key actions, constraint checks and AFTER triggers.
pub async fn finish_statement(cx: &mut ExecContext<'_>) -> Result<()> {
    cx.state.written.check_reads()?;
    if cx.state.triggers.queue.is_none() && !cx.state.checks.has_actions() {
        return fk::finish_statement(cx).await;
    }
    let levels: BoxFuture<'_, Result<()>> = Box::pin(finish_levels(cx));
    levels.await
}

async fn finish_levels(cx: &mut ExecContext<'_>) -> Result<()> {
    let mut dispatch = Dispatch::default();
    loop {
        let queue = cx.state.triggers.queue.as_mut();
        match queue.and_then(|queue| queue.log.take()) {
            Some(log) => dispatch.run_level(&log.finish()?, cx).await?,
            // No trigger can see the state in between, so the checks of new keys wait for the last action.
            None if cx.state.checks.has_actions() => fk::run_actions(cx).await?,
            None => break,
        }
    }
    fk::finish_statement(cx).await?;
    cx.state.triggers.queue = None;
    cx.state.triggers.captures.clear();
    cx.state.triggers.transitions = Default::default();
    Ok(())
}

/// Fires the deferred events: all of them at a commit, else those whose constraints have become immediate.
pub(crate) async fn fire_deferred(is_commit: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    let deferred = std::mem::take(&mut cx.deferred.triggers.deferred);
    let (mut dispatch, in_use) = (Dispatch { is_commit, ..Dispatch::default() }, cx.deferred.triggers.in_use.len());
    for relation in deferred.iter().flat_map(|events| &events.relations) {
        if !cx.deferred.triggers.is_in_use(*relation) {
            cx.deferred.triggers.in_use.push(TableInUse { table: *relation, is_batched: false });
        }
    }
    let outcome = dispatch.run_deferred(deferred.into_iter().collect(), cx).await;
    cx.deferred.triggers.in_use.truncate(in_use);
    outcome.and_then(|()| dispatch.finish(cx))
}

impl Dispatch {
    /// Fires the events of one level. They take turns with the foreign key work of their rows, so a trigger can still change the children and
    /// the parents of later rows.
    async fn run_level(&mut self, log: &BatchLog, cx: &mut ExecContext<'_>) -> Result<()> {
        self.checks_before_level = Some(cx.deferred.key_checks());
        let (mut round, mut checks) = (fk::Round::take(cx)?, fk::ChecksInTurn::take(cx).await?);
        for index in 0..log.len() {
            let Some(batch) = log.get(index)? else { break };
            for at in 0..batch.len {
                cx.cancel.go_on().await?;
                let Datum::Int8(number) = batch.row(at)[EVENT_NUMBER] else { return Err(SqlError::internal("a damaged trigger event")) };
                round.run_before(number, cx).await?;
                if round.is_done() {
                    checks.make_before(number, cx).await?;
                }
                self.fire(batch.row(at), cx).await?;
            }
        }
        round.run_before(i64::MAX, cx).await?;
        checks.make_before(i64::MAX, cx).await?;
        self.finish(cx)
    }

    /// The deferred key checks and the events take turns in the order in which their statements ran.
    async fn run_deferred(&mut self, deferred: Vec<Arc<DeferredEvents>>, cx: &mut ExecContext<'_>) -> Result<()> {
        let mut checks = fk::DueChecks::take(self.is_commit, cx);
        for events in deferred {
            checks.make_first(events.checks_before, cx).await?;
            let outer = std::mem::replace(&mut cx.state.routine_role, events.role);
            let outcome = self.run(&events.log, cx).await.and_then(|()| self.finish(cx));
            cx.state.routine_role = outer;
            outcome?;
        }
        checks.make_first(usize::MAX, cx).await
    }

    async fn run(&mut self, log: &BatchLog, cx: &mut ExecContext<'_>) -> Result<()> {
        for index in 0..log.len() {
            let Some(batch) = log.get(index)? else { break };
            for at in 0..batch.len {
                cx.cancel.go_on().await?;
                self.fire(batch.row(at), cx).await?;
            }
        }
        Ok(())
    }

    async fn fire(&mut self, stored: &[Datum], cx: &mut ExecContext<'_>) -> Result<()> {
        let [Datum::Oid(relation), Datum::Oid(trigger), Datum::Char(event), Datum::Int8(number), Datum::Int8(generation), old, new] =
            stored
        else {
            return Err(SqlError::internal("a damaged trigger event"));
        };
        let event = *TriggerEvent::ALL.get(usize::from(*event)).ok_or_else(|| SqlError::internal("an unknown trigger event"))?;
        // The events of a dropped trigger are dropped with it.
        let Some(relation) = cx.catalog.relations.get(relation).cloned() else { return Ok(()) };
        let Some(trigger) = relation.triggers.list.iter().find(|candidate| candidate.id == *trigger) else { return Ok(()) };
        let last = cx.state.triggers.queue.as_ref().and_then(|queue| queue.last.get(&(trigger.id, event, *generation)));
        if last.is_some_and(|last| last != number) {
            return Ok(());
        }
        if !self.is_commit && trigger.constraint.as_ref().is_some_and(|constraint| cx.deferred.defers_trigger(constraint)) {
            self.deferring.has_early |= precedes_foreign_keys(trigger);
            for id in relation.partition.iter().map(|of| of.table).chain([relation.id]) {
                if !self.deferring.relations.contains(&id) {
                    self.deferring.relations.push(id);
                }
            }
            return self.deferring.log.get_or_insert_with(|| RowLog::new(EVENT_WIDTH, cx)).push(stored.iter().cloned());
        }
        let transition = match trigger.has_transition_table() {
            true => transition::tables(relation.id, event, *generation as usize, cx)?,
            false => TransitionTables::default(),
        };
        let firing = Firing { relation: &relation, trigger, event, old: fields(old), new: fields(new) };
        firing.call(&[], transition, cx).await.map(drop)
    }

    /// Hands the events that were deferred to the transaction.
    fn finish(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        if let Deferring { log: Some(log), relations, has_early } = std::mem::take(&mut self.deferring) {
            let present = cx.catalog.role_named(&cx.session.user).map(|role| role.id);
            let role = cx.state.routine_role.or(present).filter(|_| cx.session.release() == Release::Pg18);
            let checks_before = self.checks_before_level.filter(|_| has_early).unwrap_or(cx.deferred.key_checks());
            let events = DeferredEvents { log: log.finish()?, relations, checks_before, role };
            cx.deferred.triggers.deferred.push_back(Arc::new(events));
        }
        Ok(())
    }
}

fn fields(row: &Datum) -> Option<&[Datum]> {
    if let Datum::Record(fields) = row { Some(fields) } else { None }
}
