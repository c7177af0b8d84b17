//! Runs users' functions, procedures and triggers.
//!
//! ```text
//!   reentry    how the executor hands the transaction back for a call
//!   compile    bodies as code, and the session's cache of them
//!   context    what is in force during a call: role, settings, snapshot
//!   procedure  CALL
//!   aggregate  users' aggregates
//!   notices    notices that wait for the calling statement
//!   restricted what the functions of a materialized view may not do
//!   table_functions  `crosstab`, `connectby` and `ts_stat`
//! ```
//! The statements of a routine are statements of the session, in its transaction. They never restart that transaction: a conflict goes up to
//! the client's statement, which runs again as a whole.

mod aggregate;
mod cache;
mod compile;
mod context;
mod notices;
mod procedure;
mod reentry;
mod restricted;
mod table_functions;

use std::sync::Arc;

use meridian_txn::api::View;

use self::cache::Cache;
pub(super) use self::cache::Pool;
use super::Session;
use super::api::ResultSink;
use super::block::{BlockHost, on_enough_stack};
use crate::catalog::descriptor::Oid;
use crate::catalog::event_trigger::DdlEvent;
use crate::catalog::routine::Routine;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::routine::{Returned, RoutineCall, TriggerCall};
use crate::exec::spill::RowStore;
use crate::front::variables::TransitionNames;
use crate::plan::routine::Callee;
use crate::procedural::call_stack::CallStack;
use crate::procedural::frame::Typed;
use crate::procedural::signature::Returns;
use crate::procedural::{self, Results};
use crate::system_catalog::CurrentEvent;
use crate::types::{Array, DataType, Datum};
use compile::Instance;
pub(super) use procedure::{CallQuery, Control, ProcedureCall, result_fields};
pub(super) use reentry::{Caller, Parts};

/// Calls within calls.
pub(crate) const DEPTH_MAX: usize = 500;

/// What a session keeps for routines.
#[derive(Default)]
pub(crate) struct Routines {
    /// Calls in progress.
    pub depth: usize,
    /// The innermost routine is not volatile: its statements only read, and see what its caller saw.
    pub frozen: Option<View>,
    /// A call with the rights of the routine's owner is in progress.
    pub is_definer: bool,
    /// A materialized view is being refreshed as its owner, whose functions must leave nothing behind in this session.
    pub is_restricted: bool,
    /// A conflict makes an enclosing statement run again, so no handler may catch it.
    pub(super) retries_outside: bool,
    /// The relations of the statements that have called the routines in progress.
    pub(super) in_use: Vec<Arc<[Oid]>>,
    /// The snapshot of [`Self::frozen`] with its catalog, if that is known.
    pub(super) frozen_snapshot: Option<super::planning::plan_snapshot::StatementSnapshot>,
    /// The snapshot of the statement that is computing a batch, for the functions that it calls.
    pub(super) caller: Option<super::planning::plan_snapshot::StatementSnapshot>,
    /// The transition tables of the innermost routine, if it runs as a trigger that has some.
    pub(super) transition: Option<Arc<TransitionNames>>,
    /// [`Routine::fixed_release`] of the innermost routine.
    pub(super) fixed_release: Option<crate::types::release::Release>,
    /// [`Routine::keeps_citext`] of the innermost routine.
    pub(super) keeps_citext: bool,
    pub(super) notices: notices::Queue,
    /// The event of the innermost event trigger.
    pub(super) event: CurrentEvent,
    pub(super) stack: CallStack,
    /// The client's statement may be forwarded.
    pub(super) probe: Option<super::forward::Probe>,
    /// The placeholders that the last execution used, for the next one.
    pub(super) spare_parts: Option<Box<Parts>>,
    cache: Cache,
}

impl Routines {
    /// A statement of the client has ended.
    pub(super) fn trim(&mut self, pool: &Pool) {
        self.cache.trim(pool);
    }

    /// A statement of the client begins. The calls of the last one may have been dropped unfinished.
    pub(super) fn forget_calls(&mut self) {
        (self.depth, self.frozen, self.is_definer, self.retries_outside, self.caller) = (0, None, false, false, None);
        (self.is_restricted, self.frozen_snapshot) = (false, None);
        (self.fixed_release, self.probe) = (None, None);
        self.keeps_citext = false;
        self.in_use.clear();
        self.stack.truncate(0);
        self.transition = None;
        self.event.replace(None);
    }
}

/// A call inside a statement.
enum Nested<'a> {
    Executor(RoutineCall<'a>),
    EventTrigger(Arc<Routine>, Vec<Typed>),
}

/// `54001` if no further call may begin while `depth` calls are in progress.
fn check_depth(depth: usize) -> Result<()> {
    if depth < DEPTH_MAX {
        return Ok(());
    }
    let error = SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded");
    Err(error.detail(format!("Functions and triggers can call each other to a depth of {DEPTH_MAX}.")))
}

fn routine_of(catalog: &CatalogSnapshot, oid: Oid) -> Result<Arc<Routine>> {
    let missing = || SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("function with OID {oid} does not exist"));
    catalog.routine(oid).cloned().ok_or_else(missing)
}

impl Session {
    /// Runs a call of the executor. The session has its transaction back.
    async fn run_routine(&mut self, call: RoutineCall<'_>) -> Result<Returned> {
        if let RoutineCall::Function(callee, _) | RoutineCall::Frames(callee, _) = call {
            self.must_execute(callee.routine).await?;
        }
        self.run_nested(Nested::Executor(call), false).await
    }

    /// Runs the function of an event trigger. `retries`: a conflict makes the schema change run again.
    pub(super) async fn call_event_trigger(&mut self, function: Oid, event: DdlEvent, tag: &str, retries: bool) -> Result<()> {
        // The function sees what the schema change and earlier triggers have written.
        self.transaction().kv.begin_statement();
        let routine = routine_of(&*self.catalog().await?, function)?;
        let arguments = [event.name(), tag].map(|text| Typed::new(Datum::text(text), DataType::TEXT)).into();
        self.run_nested(Nested::EventTrigger(routine, arguments), retries).await.map(|_| ())
    }

    /// Runs a routine inside the current statement, which goes on afterwards.
    async fn run_nested(&mut self, call: Nested<'_>, retries: bool) -> Result<Returned> {
        self.apply_function_effects()?;
        let txn = self.transaction();
        let (view, ddl) = (txn.kv.view(), txn.ddl);
        // No nested statement is the first of the transaction.
        txn.note_statement();
        let retries_outside = self.env.routines.retries_outside;
        self.env.routines.retries_outside |= retries;
        let outcome = match call {
            Nested::Executor(RoutineCall::Function(callee, args)) => self.call_function(callee, args).await,
            Nested::Executor(RoutineCall::Frames(callee, partition)) => Box::pin(self.fold_frames(callee, partition)).await,
            Nested::Executor(RoutineCall::Trigger(trigger)) => self.call_trigger(trigger).await,
            Nested::EventTrigger(routine, arguments) => self.call_queued(&routine, Instance::EventTrigger, arguments).await,
        };
        self.env.routines.retries_outside = retries_outside;
        let txn = self.transaction();
        txn.kv.snapshot().restore(view);
        txn.ddl = ddl;
        outcome
    }

    async fn call_function(&mut self, callee: &Callee, args: &[Datum]) -> Result<Returned> {
        if let Some(function) = crate::functions::function_by_oid(callee.routine) {
            return Box::pin(self.call_table_function(function, callee, args)).await;
        }
        let routine = routine_of(&*self.planned_with().await?, callee.routine)?;
        if let Some(aggregate) = routine.body.aggregate() {
            return Box::pin(self.fold(&routine, aggregate, callee, args)).await.map(Returned::Value);
        }
        if routine.options.strict && args.iter().any(Datum::is_null) {
            return Ok(if routine.returns_set { Returned::Set(Box::new(self.set_store())) } else { Returned::Value(Datum::Null) });
        }
        let arguments = arguments(&routine, callee, args);
        self.call_queued(&routine, Instance::Call(callee), arguments).await
    }

    async fn call_trigger(&mut self, trigger: &TriggerCall) -> Result<Returned> {
        let catalog = self.planned_with().await?;
        let pinned = self.transaction().deferred.triggers.take_pinned_function();
        let routine = pinned.map_or_else(|| routine_of(&catalog, trigger.function), Ok)?;
        let arguments = trigger_arguments(trigger, &catalog);
        self.env.routines.in_use.push(Arc::from([trigger.relation.id]));
        let outcome = self.call_queued(&routine, Instance::Trigger(trigger), arguments).await;
        self.env.routines.in_use.pop();
        outcome
    }

    /// Runs a routine whose notices wait for the calling statement.
    async fn call_queued(&mut self, routine: &Arc<Routine>, instance: Instance<'_>, arguments: Vec<Typed>) -> Result<Returned> {
        let mut notices = std::mem::take(&mut self.env.routines.notices);
        let mut control = Control { may_commit: false, retries: self.env.routines.retries_outside, cursors: vec![] };
        let outcome = self.invoke(routine, instance, arguments, &mut control, &mut notices).await;
        notices.append(std::mem::take(&mut self.env.routines.notices));
        self.env.routines.notices = notices;
        outcome
    }

    /// Runs the body of a routine.
    async fn invoke(
        &mut self,
        routine: &Arc<Routine>,
        instance: Instance<'_>,
        arguments: Vec<Typed>,
        control: &mut Control,
        client: &mut dyn ResultSink,
    ) -> Result<Returned> {
        check_depth(self.env.routines.depth)?;
        let savepoints = self.savepoints();
        let context = self.enter_routine(routine).await?;
        let transition = std::mem::replace(&mut self.env.routines.transition, instance.transition().map(Arc::new));
        let outcome = self.run_body(routine, instance, arguments, control, client).await;
        self.env.routines.transition = transition;
        self.leave_routine(context);
        self.forget_savepoints(savepoints);
        outcome
    }

    async fn run_body(
        &mut self,
        routine: &Arc<Routine>,
        instance: Instance<'_>,
        arguments: Vec<Typed>,
        control: &mut Control,
        client: &mut dyn ResultSink,
    ) -> Result<Returned> {
        let mut compiled = self.compiled(routine, instance).await?;
        self.probe_routine(routine, &compiled.code, control.retries);
        let results = match compiled.code.signature.as_ref().ok_or_else(|| SqlError::internal("a routine without a signature"))? {
            signature if signature.returns_set => Results::set(self.set_store()),
            signature if matches!(signature.returns, Returns::Void) && !signature.is_sql => Results::one(Datum::Void),
            _ => Results::one(Datum::Null),
        };
        let may_commit = control.may_commit && !routine.options.security_definer && routine.options.settings.is_empty();
        let mut host = BlockHost::new(self, client, vec![], &compiled.code, may_commit, control.retries);
        (host.pieces, host.outer_cursors) = (std::mem::take(&mut compiled.pieces), control.cursors.clone());
        let (code, name) = (compiled.code.clone(), compiled.name.clone());
        let outcome = on_enough_stack(|| procedural::run_routine(code, name, arguments, results, &mut host)).await;
        (compiled.pieces, control.retries) = (host.pieces, host.again);
        self.env.routines.cache.put(compiled, &self.db.routines);
        outcome
    }

    fn set_store(&self) -> RowStore {
        RowStore::new(1, &self.memory_budget(), &self.spill_area())
    }

    /// `55006` if a schema change has altered a table that a calling statement is using.
    pub(super) fn check_tables_in_use(&self, before: &CatalogSnapshot, command: &str) -> Result<()> {
        let Some(after) = self.txn.as_ref().and_then(|txn| txn.changes.as_ref()).map(|changes| changes.snapshot()) else { return Ok(()) };
        for relation in self.env.routines.in_use.iter().flat_map(|relations| relations.iter()).filter_map(|oid| before.relations.get(oid)) {
            if relation.table().is_some() && after.relations.get(&relation.id).map(|new| &new.kind) != Some(&relation.kind) {
                let command = command.strip_suffix(" TABLE").filter(|verb| *verb == "TRUNCATE").unwrap_or(command);
                let message = format!("cannot {command} \"{}\" because it is being used by active queries in this session", relation.name);
                return Err(SqlError::new(SqlState::OBJECT_IN_USE, message));
            }
        }
        Ok(())
    }
}

/// A value for each variable that [`compile`] declares for a call.
fn arguments(routine: &Routine, callee: &Callee, inputs: &[Datum]) -> Vec<Typed> {
    let mut inputs = inputs.iter().cloned();
    let mut value = |is_input: bool| if is_input { inputs.next().unwrap_or(Datum::Null) } else { Datum::Null };
    routine.parameters.iter().zip(&callee.parameters).map(|(parameter, ty)| Typed::new(value(parameter.mode.is_input()), *ty)).collect()
}

/// The same for a trigger, in the order of [`compile::TRIGGER_VARIABLES`] after NEW and OLD.
fn trigger_arguments(trigger: &TriggerCall, catalog: &CatalogSnapshot) -> Vec<Typed> {
    let row = |row: &Option<Vec<Datum>>| Typed::new(row.as_deref().map_or(Datum::Null, |row| Datum::Record(row.into())), DataType::RECORD);
    let (relation, count) = (&trigger.relation, trigger.arguments.len() as i32);
    let schema = catalog.schemas.get(&relation.schema).map_or("", |schema| &schema.name);
    let elements = trigger.arguments.iter().map(Datum::text).collect();
    let argv =
        if count == 0 { Datum::Null } else { Datum::Array(Arc::new(Array { element: DataType::TEXT, dims: vec![(count, 0)], elements })) };
    let texts = [&*trigger.name, trigger.timing, trigger.level, trigger.operation, &relation.name, &relation.name, schema].map(Datum::text);
    let values = texts.into_iter().chain([Datum::Oid(relation.id), Datum::Int4(count), argv]);
    let values = values.zip(compile::TRIGGER_VARIABLES).map(|(value, (_, ty))| Typed::new(value, ty));
    [row(&trigger.new), row(&trigger.old)].into_iter().chain(values).collect()
}
