//! Forwarded calls: a `CALL`, or a `SELECT` of functions, that is a transaction by itself runs at the node that leads its first rows.
//!
//! ```text
//!   gateway   the call begins here ── first read is led here ──▶ it goes on
//!                   └── led elsewhere: the read is not sent, and the session returns to its checkpoint
//!                         └── text, values, settings ──▶ proxy session there ──▶ rows, notices, settings
//!
//!   exchange   sends a call, polls while it runs, cancels it        proxy    the sessions that run calls for other nodes
//!   message    what travels                                         output   the sinks at both ends
//!   pauses     routines that stay at their gateway for a while      duplicates   calls that arrive twice
//!   running    the calls that run here, and their end when the node stops
//! ```
//! A proxy *declines* a call that needs state which only the client's session has, before anything is committed. The gateway then runs it itself.
//!
//! **(D1) A call takes effect at most once.** After a lost answer it runs again only if its proxy was told to decline every write. Otherwise the client gets
//! `40003`.

mod backups;
mod duplicates;
mod exchange;
mod job_peers;
mod message;
mod output;
mod pauses;
mod proxy;
mod running;

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_clock::controls::Control;
use meridian_txn::api::{CallFailure, NodeId};

pub use self::backups::Backups;
pub use self::job_peers::JobPeers;
pub(super) use self::message::fragment_request;
use self::message::{Call, CallId, Outcome, Parameters, SessionState, Value};
use self::output::ClientOutput;
pub(super) use self::pauses::Pauses;
pub(super) use self::proxy::ProxyCall;
pub use self::proxy::serve;
pub(super) use self::running::RunningCalls;
use super::Session;
use super::api::{Field, ResultSink};
use super::extended::PortalState;
use super::plan_cache::Planned;
use super::routine::CallQuery;
use super::run::{Commit, Ran};
use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{Routine, RoutineKind};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::RowBatch;
use crate::front::Parsed;
use crate::functions::{SessionView, Volatility};
use crate::plan::Command;
use crate::procedural::code::{Code, Step};
use crate::types::{DataType, Datum};

/// The setting that allows forwarding.
pub(super) const SETTING: &str = "forward_calls";

/// A statement that may be forwarded.
#[derive(Clone, Copy)]
pub(super) struct Forwardable<'a> {
    /// Its text.
    pub parsed: &'a Parsed,
    pub kind: Kind<'a>,
}

#[derive(Clone, Copy)]
pub(super) enum Kind<'a> {
    Procedure(CallQuery<'a>),
    /// `declared`: the types of parameters, if the statement is a prepared one.
    Query {
        planned: &'a Arc<Planned>,
        declared: Option<&'a [Option<DataType>]>,
        values: &'a Arc<[Datum]>,
        fields: Option<&'a Arc<[Field]>>,
    },
}

/// What a gateway learns of a statement until its first read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Probe {
    /// The routine that the statement has called first.
    routine: Option<Oid>,
    may_write: bool,
    /// Its rows go to the client. Those of a `CALL`'s query are arguments.
    pub is_query: bool,
}

impl Session {
    /// Whether a planned statement only calls functions of users, and may be forwarded.
    #[inline]
    pub(super) fn is_forwardable(&self, planned: &Planned, commit: Commit) -> bool {
        let only_calls =
            planned.prepared.asked.calls_routines() && planned.relations.is_empty() && planned.prepared.command == Command::Select;
        only_calls && commit == Commit::WithStatement && self.may_forward()
    }

    /// Whether the next statement is a transaction by itself, and a proxy can have all of the session that it may see.
    pub(super) fn may_forward(&self) -> bool {
        let (env, ready) = (&self.env, self.env.settings.ready());
        let is_new = self.txn.as_ref().is_none_or(|txn| {
            let has_default_modes = txn.level == ready.isolation && txn.read_only == ready.read_only;
            !txn.explicit && txn.is_unused() && has_default_modes && txn.portal_snapshot.is_none()
        });
        let has_changes = env.functions.notifications.has_actions()
            || self.settings_at_begin.as_ref().is_some_and(|settings| settings.revision() != env.settings.revision());
        let has_cursors = self.portals.values().any(|portal| portal.cursor.is_some() || matches!(portal.state, PortalState::Running(_)));
        let is_client =
            env.routines.depth == 0 && env.blocks == 0 && env.functions.proxy.is_none() && !meridian_sql_catalog::fence::is_set();
        is_new
            && is_client
            && !(has_changes || has_cursors || self.has_temporary() || env.functions.advisory.any())
            && self.db.kv.node_count() > 1
            && env.settings.get(SETTING).is_ok_and(|value| value == "on")
    }

    /// A routine begins. The first one of a statement that may be forwarded switches the probe on. `retries`: no handler catches a conflict.
    pub(super) fn probe_routine(&mut self, routine: &Routine, code: &Code, retries: bool) {
        let (Some(probe), Some(txn), 0..=1) = (&mut self.env.routines.probe, &mut self.txn, self.env.routines.depth) else { return };
        probe.may_write |= !txn.read_only && (routine.kind == RoutineKind::Procedure || routine.volatility() == Volatility::Volatile);
        let is_first = probe.routine.is_none();
        probe.routine.get_or_insert(routine.id);
        if code.steps.iter().any(|step| matches!(step, Step::End { .. })) {
            txn.kv.routing().probe_leaseholder(false);
        } else if is_first && retries && self.db.pauses.allows(routine.id) {
            txn.kv.routing().probe_leaseholder(true);
        }
    }

    /// Whether the present error ends the statement, since that is to run at another node. Neither a handler nor a retry may take it.
    pub(super) fn is_changing_node(&self) -> bool {
        self.txn.as_ref().is_some_and(|txn| txn.kv.topology().better_gateway().is_some())
            || self.env.functions.proxy.as_ref().is_some_and(|call| call.is_declined())
    }

    /// Runs a statement here or at the leaseholder of its first rows. A `CALL` gets its tag, too.
    pub(super) fn run_or_forward<'a>(&'a mut self, statement: Forwardable<'a>, sink: &'a mut dyn ResultSink) -> BoxFuture<'a, Result<Ran>> {
        Box::pin(self.probe_and_run(statement, sink))
    }

    async fn probe_and_run(&mut self, statement: Forwardable<'_>, sink: &mut dyn ResultSink) -> Result<Ran> {
        let (checkpoint, mut output) = (self.take_checkpoint(), ClientOutput::new(sink));
        self.env.routines.probe = Some(Probe { is_query: matches!(statement.kind, Kind::Query { .. }), ..Probe::default() });
        let outcome = self.run_here(statement.kind, &mut output).await;
        let probe = self.env.routines.probe.take().unwrap_or_default();
        let node = self.txn.as_mut().and_then(|txn| {
            txn.kv.routing().probe_leaseholder(false);
            txn.kv.topology().better_gateway()
        });
        let (Err(_), Some(node), Some(routine)) = (&outcome, node, probe.routine) else { return outcome };
        self.restore(&checkpoint).await?;
        self.end_unused_transaction().await;
        output.rewind();
        output.begin_again();
        let call = self.call_message(statement, parameters_of(statement.kind), probe.may_write);
        match self.exchange(node, call, &mut output).await? {
            Ok(Some(outcome)) => {
                self.db.pauses.count(routine, outcome.was_local);
                return self.finish_forwarded(statement.kind, outcome, &mut output).await;
            }
            Ok(None) => self.db.pauses.pause(routine),
            Err(CallFailure::NotDelivered) => {}
            Err(_) if !probe.may_write || Control::ForwardOnce.is_off() => {}
            Err(_) => return Err(lost_answer(node)),
        }
        self.cancel.check()?;
        output.begin_again();
        self.run_here(statement.kind, &mut output).await
    }

    async fn run_here(&mut self, kind: Kind<'_>, sink: &mut dyn ResultSink) -> Result<Ran> {
        match kind {
            Kind::Procedure(query) => Box::pin(self.call_statement(query, true, sink)).await.map(|()| Ran::Complete(0)),
            Kind::Query { planned, values, fields, .. } => {
                Box::pin(self.run_planned(planned, values.clone(), fields, 0, Commit::WithStatement, sink)).await
            }
        }
    }

    /// Ends a transaction that has done nothing. It counts neither as a commit nor as a rollback.
    async fn end_unused_transaction(&mut self) {
        if let Some(mut txn) = self.txn.take() {
            txn.kv.rollback().await;
        }
        self.finish_transaction(true);
    }

    fn call_message(&self, statement: Forwardable<'_>, parameters: Option<Parameters>, may_write: bool) -> Call {
        let columns = match statement.kind {
            Kind::Query { fields, .. } => fields.map(|fields| fields.iter().map(|field| field.ty).collect()),
            Kind::Procedure(_) => None,
        };
        Call {
            id: CallId { gateway: self.db.kv.node(), pid: self.pid, sent: self.db.kv.now().as_raw() },
            database: (self.database, self.env.database.clone()),
            client: self.env.view.client.clone(),
            system_user: self.env.functions.system_user.clone(),
            statement_micros: self.env.statement_micros,
            settings: self.env.settings.export(),
            state: self.export_state(),
            channels: self.env.functions.notifications.channels.lock().in_order(),
            text: statement.parsed.source.text().to_string(),
            parameters,
            columns,
            may_write,
        }
    }

    fn export_state(&self) -> SessionState {
        SessionState { sequences: self.env.sequences.export(), seeded: *self.env.view.seeded.0.lock() }
    }

    fn import_state(&mut self, state: SessionState) {
        self.env.sequences.import(state.sequences);
        *self.env.view.seeded.0.lock() = state.seeded;
    }

    /// Takes over what the proxy has changed of the session, and gives its result to the client.
    async fn finish_forwarded(&mut self, kind: Kind<'_>, outcome: Outcome, output: &mut ClientOutput<'_>) -> Result<Ran> {
        // RL2: the proxy has read the present.
        self.wait_for_region(self.db.kv.now()).await;
        self.import_state(outcome.state);
        if let Some(settings) = outcome.settings {
            self.env.settings.import(settings);
            self.env.refresh();
            self.show_application_name();
        }
        // The gateway knows why it has cancelled.
        let cause =
            |error: SqlError| if error.code == SqlState::QUERY_CANCELED { self.cancel.check().err().unwrap_or(error) } else { error };
        let rows = outcome.result.map_err(|error| cause(error.into()))?;
        let fields = match kind {
            Kind::Query { fields, .. } => fields.cloned(),
            Kind::Procedure(_) => rows.fields.map(|fields| fields.into_iter().map(Field::from).collect()),
        };
        if let Some(fields) = fields {
            output.begin(&fields).await?;
            let batch = RowBatch { width: fields.len(), len: rows.count, datums: rows.values.into_iter().map(|value| value.0).collect() };
            self.give_under(rows.printed_under, &batch, output).await?;
        }
        self.note_rows(rows.count as u64);
        if matches!(kind, Kind::Procedure(_)) {
            self.note_call();
            output.complete("CALL").await?;
        }
        Ok(Ran::Complete(rows.count as u64))
    }

    /// Gives rows to the client, printed under `view` if there is one.
    async fn give_under(&mut self, view: Option<Box<SessionView>>, batch: &RowBatch, output: &mut ClientOutput<'_>) -> Result<()> {
        let Some(view) = view else { return self.give(batch, output).await };
        let own = std::mem::replace(&mut self.env.view, view.into());
        *self.env.names.lock() = None;
        let given = self.give(batch, output).await;
        self.env.view = own;
        *self.env.names.lock() = None;
        given
    }
}

/// `None`: the statement is not a prepared one.
fn parameters_of(kind: Kind<'_>) -> Option<Parameters> {
    let (declared, types, values) = match kind {
        Kind::Procedure(CallQuery::Text(_)) => return None,
        Kind::Procedure(CallQuery::Prepared(query, values)) => (&query.declared[..], query.parameter_types(), values),
        Kind::Query { planned, declared, values, .. } => (declared?, planned.parameters.clone(), values),
    };
    Some(Parameters { declared: declared.to_vec(), types, values: values.iter().cloned().map(Value).collect() })
}

fn lost_answer(node: NodeId) -> SqlError {
    let error = SqlError::new(SqlState::STATEMENT_COMPLETION_UNKNOWN, "the outcome of the call is unknown");
    error
        .detail(format!("It ran at node {}, which does not answer.", node.0))
        .hint("It may have committed. Check that before you repeat it.")
}
