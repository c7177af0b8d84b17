//! Runs one planned statement: it sends the rows to the sink, and repeats the statement inside the server when a retry is called for.
//!
//! A statement may be repeated as long as none of its output has left. How far it is rolled back depends on its transaction. A transaction that has
//! done nothing else is restarted whole. A READ COMMITTED statement goes back to its own beginning. The client handles every
//! other serialization failure.

use std::pin::pin;
use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_clock::heavy;
use meridian_storage::Key;
use meridian_txn::api::{Isolation, KvError, ObjectLock, ReadOptions, RetryCause, SnapshotHold, View};

use super::access::error_redaction::reveal_row_values;
use super::api::{Field, Format, ResultSink};
use super::database::SqlCounters;
use super::environment::{Environment, Names};
use super::isolation::retry::{RetryPoint, forced_conflict};
use super::lending::Lender;
use super::plan_cache::{PlanKey, Planned};
use super::planning::plan_snapshot::StatementSnapshot;
use super::{Session, isolation::starvation};
use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::uses;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::monitor::WaitEvent;
use crate::exec::relational::lock_rows::Pace;
use crate::exec::{self, ExecContext, ExecState, Execution, MemoryBudget, RowBatch, SpillArea};
use crate::front::Parsed;
use crate::plan::weight::is_light;
use crate::plan::{self, Command, PlanContext, Prepared};
use crate::types::{DataType, Datum, Io, own};

/// Runs inside the server before a serialization failure is shown.
const MAX_STATEMENT_RETRIES: u32 = 50;
/// Times that one statement marks tables to record `xmin`. A concurrent rewrite undoes a mark.
const MAX_XMIN_MARKS: u32 = 3;
/// Rows a statement of ours may give.
const INTERNAL_ROWS: usize = 10_000;

/// How a statement stands to the transaction's end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Commit {
    /// The statement is the whole implicit transaction: it commits with it.
    WithStatement,
    /// Somebody commits later.
    Later,
}

/// What a run statement left behind.
pub(crate) enum Ran {
    /// It is done; rows affected or returned.
    Complete(u64),
    /// It has more rows; the execution goes on later.
    Suspended(Box<Running>),
    /// Nothing has happened: what it was planned with has changed, so it is to be planned anew.
    Outdated,
}

/// An execution with what belongs to it.
pub(crate) struct Running {
    pub(super) execution: Execution,
    /// Rows pulled but not asked for yet.
    rest: Option<RowBatch>,
    memory: MemoryBudget,
    spill: SpillArea,
    /// Whether it may begin on a thread that others need.
    light: bool,
    /// Whether it changes or locks rows.
    writes: bool,
    has_locking_clause: bool,
    /// Whether a batch has been asked of it.
    has_begun: bool,
    /// The object locks that it needs, until the transaction has taken them and noted `relations`.
    uses: Option<Arc<[ObjectLock]>>,
    /// The relations that were looked up for it.
    relations: Arc<[Oid]>,
    /// Those that it names, reads or writes.
    in_use: Arc<[Oid]>,
    /// Those of which it reads every column.
    whole_rows: Arc<[Oid]>,
    searches_vectors: bool,
    calls_routines: bool,
    /// What it saw last: other statements may come between two portions.
    pub(super) view: Option<View>,
    /// Keeps its first view readable, and with that all later ones.
    hold: Option<SnapshotHold>,
    /// The snapshot for whose catalog its plan is known to be right.
    snapshot: Option<StatementSnapshot>,
}

impl Session {
    /// Plans a query or DML statement, or finds its plan. `cache`: the text is worth remembering.
    pub(super) async fn plan(&mut self, parsed: &Parsed, declared: &[Option<DataType>], cache: bool) -> Result<Arc<Planned>> {
        let mut marks = 0;
        loop {
            let planned = self.plan_with_present(parsed, declared, cache).await?;
            if planned.prepared.asked.untracked_xmin.is_empty() || marks == MAX_XMIN_MARKS || !self.track_xmin(&planned.prepared).await? {
                return Ok(planned);
            }
            marks += 1;
        }
    }

    async fn plan_with_present(&mut self, parsed: &Parsed, declared: &[Option<DataType>], cache: bool) -> Result<Arc<Planned>> {
        let planned = self.plan_in_snapshot(parsed, declared, cache).await;
        let Some(present) = self.newer_catalog().filter(|_| planned.is_err()) else { return planned };
        // It may name an object that is newer than the snapshot.
        Box::pin(async {
            if self.plan_anew(&present, parsed, declared, Some(self.env.role), &[]).await.is_err() {
                return planned;
            }
            self.advance_or_fail().await?;
            self.plan_in_snapshot(parsed, declared, cache).await
        })
        .await
    }

    async fn plan_in_snapshot(&mut self, parsed: &Parsed, declared: &[Option<DataType>], cache: bool) -> Result<Arc<Planned>> {
        let catalog = self.catalog().await?;
        if let Some(cursor) = super::portal::current_row::cursor_of(parsed) {
            return Box::pin(self.plan_at_current_row(&catalog, parsed, declared, cursor)).await.map(Arc::new);
        }
        let mut key = PlanKey::new(parsed.text(), declared, &self.env.plan_environment);
        if cache && let Some(planned) = self.db.plans.get(&mut key, &catalog) {
            return Ok(planned);
        }
        SqlCounters::add(&self.db.counters.plans);
        let planned = Arc::new(self.plan_anew(&catalog, parsed, declared, Some(self.env.role), &[]).await?);
        if cache {
            self.db.evict_under_pressure();
            self.db.plans.insert(key, planned.clone(), &catalog);
        }
        Ok(planned)
    }

    /// Plans a statement. What costs much is left out at first, and the rest is for nothing then: planning looks at nothing that can change, so it is done again
    /// on a thread of its own. `role`: whose rights count. `values`: what parameters are about to be, for estimates.
    pub(super) async fn plan_anew(
        &mut self,
        catalog: &Arc<CatalogSnapshot>,
        parsed: &Parsed,
        declared: &[Option<DataType>],
        role: Option<Oid>,
        values: &[Datum],
    ) -> Result<Planned> {
        heavy::was_put_off();
        let planned = self.plan_against(catalog, parsed, declared, role, (values, None));
        if !heavy::was_put_off() {
            return planned;
        }
        self.cancel.enter().await;
        self.plan_against(catalog, parsed, declared, role, (values, None))
    }

    /// `fraction`: of the rows of a cursor, which are likely to be fetched.
    pub(super) fn plan_against(
        &self,
        catalog: &Arc<CatalogSnapshot>,
        parsed: &Parsed,
        declared: &[Option<DataType>],
        role: Option<Oid>,
        (values, fraction): (&[Datum], Option<f64>),
    ) -> Result<Planned> {
        let lookup = self.lookup(catalog);
        let cx = PlanContext {
            catalog,
            database: self.database,
            session: &self.env.view,
            lookup: Some(&*lookup),
            now: self.txn.as_ref().map(|t| t.start_micros),
            system: crate::catalog::system::find,
            role,
            values,
        };
        let mut types = declared.to_vec();
        let (prepared, uses) = uses::of(|| plan::prepare_for(parsed, &cx, &mut types, fraction));
        let mut prepared = prepared?;
        check_temporary_types(catalog, &prepared.relations)?;
        super::isolation::locking::add_sequences(&mut prepared, catalog, &uses);
        let parameters = types.iter().enumerate().map(|(n, ty)| ty.ok_or_else(|| indeterminate(n))).collect::<Result<Vec<_>>>()?;
        let fields = prepared.returns_rows.then(|| fields_of(&prepared));
        let light = is_light(&prepared.plan);
        Ok(Planned::new(prepared, light, parameters, fields, self.env.plan_environment.clone(), (catalog, &uses)))
    }

    /// Runs a planned statement from its beginning. `max_rows` 0: all. With [`Ran::Outdated`] the caller plans it again.
    pub(super) async fn run_planned(
        &mut self,
        planned: &Arc<Planned>,
        params: Arc<[Datum]>,
        fields: Option<&Arc<[Field]>>,
        max_rows: u64,
        commit: Commit,
        sink: &mut dyn ResultSink,
    ) -> Result<Ran> {
        let mut snapshot = self.txn.as_mut().and_then(|txn| txn.portal_snapshot.take());
        let follows_settings = self.txn.as_mut().is_some_and(|txn| std::mem::take(&mut txn.portal_follows_settings));
        self.note_plan(planned);
        self.check_writable(&planned.prepared)?;
        if let Err(error) = self.may_run(&planned.prepared) {
            if error.code == SqlState::SERIALIZATION_FAILURE {
                return Box::pin(self.advance_or_fail()).await.map(|()| Ran::Outdated);
            }
            return Err(error);
        }
        let mut admitted = if self.needs_admission(planned) { Some(Box::pin(self.admit(planned, 0)).await?) } else { None };
        if commit == Commit::WithStatement && self.transaction().staleness.is_some() && Box::pin(self.freshen_for(planned)).await? {
            snapshot = None;
        }
        sink.mark();
        let (mut tries, mut first_failure, mut memory_failures) = (0, None, 0);
        loop {
            if planned.parameters.contains(&DataType::REGCLASS) {
                Box::pin(self.lock_sequence_parameters(planned, &params)).await?;
            }
            if !pin!(self.begin_locked(planned)).await? {
                return Ok(Ran::Outdated);
            }
            if let Some(row) = &planned.unlocked_row
                && !Box::pin(self.lock_current_row(row)).await?
            {
                return Ok(Ran::Outdated);
            }
            let txn = self.transaction();
            // Another run has a new snapshot, which would show what the transaction has done since Bind.
            let is_repeatable = snapshot.is_none_or(|snapshot| snapshot.statements == txn.statements);
            let (is_first, is_read_committed) = (txn.is_unused(), txn.isolation == Isolation::ReadCommitted);
            let may_write = || planned.prepared.asked.calls_routines() || planned.prepared.asked.calls("pg_logical_emit_message");
            if commit == Commit::WithStatement && planned.prepared.read_only && !txn.explicit && !may_write() {
                txn.kv.declare().read_only();
            }
            let point = match is_repeatable && self.env.routines.frozen.is_none() {
                true if is_first => Some(self.restart_point()),
                // Only READ COMMITTED goes back to the beginning of a statement. Its savepoint keeps new rows from being written while it runs.
                true if is_read_committed => Some(self.statement_point()),
                _ => None,
            };
            let mut running = self.running(planned, false);
            if follows_settings {
                running.execution.follow_settings();
            }
            (running.uses, running.view) = (None, snapshot.take().map(|snapshot| snapshot.view).or(self.env.routines.frozen));
            if let Some(fields) = fields {
                sink.begin(fields).await?;
            }
            let retries_outside = self.env.routines.retries_outside;
            self.env.routines.retries_outside |= point.as_ref().is_some_and(RetryPoint::restarts);
            let mut outcome = pin!(self.pull(&mut running, params.clone(), max_rows, commit, sink)).await;
            if tries == 0 && outcome.is_ok() && point.as_ref().is_some_and(|point| self.forces_retry(point)) && sink.rewind() {
                outcome = Err(forced_conflict());
            }
            // The rows of a statement that is complete, and then fails a deferred constraint.
            let (mut completed, mut is_committing) = (None, false);
            if let (Ok((rows, true)), Commit::WithStatement) = (&outcome, commit) {
                let rows = *rows;
                if let Err(error) = self.run_deferred_checks(false).await {
                    completed = Some(if planned.prepared.command == Command::Select { rows } else { running.execution.affected() });
                    outcome = Err(error);
                } else if let Err(error) = pin!(self.commit_kv()).await {
                    (outcome, is_committing) = (Err(error), true);
                }
            }
            self.env.routines.retries_outside = retries_outside;
            let returned = outcome.as_ref().map_or(0, |(rows, _)| *rows);
            self.note_rows(if planned.fields.is_some() { returned } else { running.execution.affected() });
            let error = match outcome {
                Ok((rows, is_complete)) => {
                    self.release_point(point);
                    self.transaction().note_statement();
                    if !is_complete {
                        return Ok(Ran::Suspended(Box::new(running)));
                    }
                    return self.complete(planned, rows, running.execution.affected(), commit, sink).await.map(Ran::Complete);
                }
                Err(error) if self.is_changing_node() => return Err(error),
                Err(error) if is_committing && self.may_have_missed_writer(&error) || self.may_have_guessed_wrongly(&error) => {
                    RetryCause::ReadChanged.at(Key::new()).into()
                }
                Err(error) => error,
            };
            tries += 1;
            // After a failed commit only a restart is possible.
            let is_possible = |point: &&RetryPoint| tries <= MAX_STATEMENT_RETRIES && (point.restarts() || !is_committing);
            let back = point.as_ref().filter(is_possible).filter(|point| {
                self.may_retry(point, &error, tries) || self.may_wait_for_memory(point, &error, admitted.as_ref(), memory_failures)
            });
            let Some(back) = back.filter(|_| sink.rewind()) else {
                return Err(Box::pin(self.give_up(error, completed.map(|rows| tag(planned.prepared.command, rows)), sink)).await);
            };
            drop(running);
            self.cancel.withdraw_out_of_memory();
            Box::pin(self.return_to(back, &error)).await?;
            if error.code == SqlState::OUT_OF_MEMORY {
                drop(admitted.take());
                memory_failures += 1;
                admitted = Some(Box::pin(self.admit(planned, memory_failures)).await?);
            }
            let since = *first_failure.get_or_insert_with(tokio::time::Instant::now);
            if back.restarts() && error.code != SqlState::OUT_OF_MEMORY && starvation::is_starved(planned, tries, since) {
                Box::pin(self.lock_out_writers(planned)).await?;
            }
            self.release_point(point);
            self.look_anew();
            let catalog = self.catalog().await?;
            if !planned.fits(&catalog) {
                return Ok(Ran::Outdated);
            }
        }
    }

    /// Ends a statement that has returned `rows` and changed `affected` rows. Returns the number for its tag.
    async fn complete(&mut self, planned: &Planned, rows: u64, affected: u64, commit: Commit, sink: &mut dyn ResultSink) -> Result<u64> {
        if commit == Commit::WithStatement {
            SqlCounters::add(&self.db.counters.commits);
            self.free_advisory_locks().await;
            let changes_catalog = self.txn.as_ref().is_some_and(|txn| txn.changes.is_some());
            self.finish_transaction(true);
            if changes_catalog {
                Box::pin(self.tell_of_commit()).await;
            }
            if !self.env.routines.notices.is_empty() {
                Box::pin(self.send_queued_notices(sink)).await?;
            }
        }
        if planned.prepared.command == Command::Select {
            return Ok(rows);
        }
        self.count_written(&planned.prepared.plan, affected);
        Ok(affected)
    }

    /// The error to report for a statement that does not run again. `completed`: its tag, if only a deferred constraint has failed.
    async fn give_up(&mut self, error: SqlError, completed: Option<String>, sink: &mut dyn ResultSink) -> SqlError {
        // T3: an error tells of what was seen, too.
        let _ = self.wait_reply().await;
        let mut sent = self.send_queued_notices(sink).await;
        // In the extended protocol that error is the answer to Sync, and Execute has its own.
        if let Some(tag) = completed.filter(|_| self.in_pipeline && sent.is_ok()) {
            sent = sink.complete(&tag).await;
        }
        sent.err().unwrap_or_else(|| self.explain_commit_error(error))
    }

    /// Takes the statement's table locks, then its snapshot. `false`: the plan does not fit the catalog of that snapshot.
    pub(super) async fn begin_locked(&mut self, planned: &Planned) -> Result<bool> {
        self.lock_for_statement(planned.prepared.object_locks()).await?;
        self.begin_statement();
        if !planned.fits(&*self.catalog().await?) {
            return Ok(false);
        }
        self.transaction().note_reads(&planned.relations, &planned.whole_rows, planned.searches_vectors);
        Ok(true)
    }

    /// Pulls rows until the end or `max_rows`; answers with their number and whether it was the end.
    pub(super) async fn pull(
        &mut self,
        running: &mut Running,
        params: Arc<[Datum]>,
        max_rows: u64,
        commit: Commit,
        sink: &mut dyn ResultSink,
    ) -> Result<(u64, bool)> {
        let mut rows = 0;
        loop {
            let room = if max_rows == 0 { u64::MAX } else { max_rows - rows };
            let batch = pin!(self.next_rows(running, params.clone(), room, commit)).await?;
            if !self.env.routines.notices.is_empty() {
                Box::pin(self.send_queued_notices(sink)).await?;
            }
            let warnings = self.env.functions.take_warnings();
            if !warnings.is_empty() {
                Box::pin(self.send_notices(warnings.into_iter().map(|w| ("WARNING", w)).collect(), sink)).await?;
            }
            let Some(batch) = batch else { return Ok((rows, true)) };
            rows += batch.len as u64;
            self.give(&batch, sink).await?;
            if max_rows > 0 && rows >= max_rows {
                return Ok((rows, false));
            }
            if running.rest.is_none() && running.execution.is_done() {
                return Ok((rows, true));
            }
        }
    }

    /// The next rows, `room` of them at most; what the executor gave beyond that waits for the next call.
    pub(super) async fn next_rows(
        &mut self,
        running: &mut Running,
        params: Arc<[Datum]>,
        room: u64,
        commit: Commit,
    ) -> Result<Option<RowBatch>> {
        let Some(mut batch) = pin!(self.next_wanted(running, params, room, commit)).await? else { return Ok(None) };
        let room = usize::try_from(room).unwrap_or(usize::MAX);
        if batch.len > room {
            let mut rest = batch.clone();
            rest.skip(room);
            batch.truncate(room);
            running.rest = Some(rest);
        }
        Ok(Some(batch))
    }

    /// Hands rows to the client once the clock allows (T3, C10).
    pub(super) async fn give(&mut self, batch: &RowBatch, sink: &mut dyn ResultSink) -> Result<()> {
        if let Some(txn) = &mut self.txn {
            if self.env.routines.probe.is_some_and(|probe| probe.is_query) && self.env.routines.depth == 0 {
                // A statement whose rows have left cannot begin again elsewhere.
                txn.kv.routing().probe_leaseholder(false);
                self.env.routines.probe = None;
            }
            let monitor = self.env.functions.statistics.monitor();
            let seen = txn.kv.status().newest_seen();
            let _waiting = monitor.waits_for(WaitEvent::ClockUncertainty);
            self.cancel.run(txn.kv.wait_reply()).await?;
            self.lag.wait_for(seen, Some(txn)).await;
        }
        let _waiting = self.env.functions.statistics.monitor().waits_for(WaitEvent::ClientWrite);
        if batch.width == 0 {
            return sink.empty_rows(batch.len).await;
        }
        let catalog = self.txn.as_ref().and_then(|t| t.catalog.clone()).unwrap_or_else(|| self.db.catalog.latest());
        let lookup = self.lookup(&catalog);
        sink.rows(&batch.datums, Io { session: &self.env.view, now: None, catalog: Some(&*lookup) }).await
    }

    /// `work_mem` for one execution, as a part of the node's memory.
    pub(super) fn memory_budget(&self) -> MemoryBudget {
        MemoryBudget::within(self.db.memory.clone(), self.env.settings.ready().work_mem_bytes)
    }

    /// Room on the disk for one execution, up to `temp_file_limit`.
    pub(super) fn spill_area(&self) -> SpillArea {
        let mut area = self.db.spill.anew();
        area.limit = self.env.settings.temp_file_limit().unwrap_or(area.limit);
        area.observer = self.temporary_file_log();
        area
    }

    /// An execution about to begin, with its memory and disk allowances.
    pub(super) fn running(&self, planned: &Planned, analyze: bool) -> Running {
        Running {
            execution: exec::open_compiled(planned.compiled(), analyze),
            rest: None,
            memory: self.memory_budget(),
            spill: self.spill_area(),
            light: planned.light,
            writes: !planned.prepared.read_only,
            has_locking_clause: planned.prepared.asked.has_locking_clause(),
            has_begun: false,
            uses: Some(planned.prepared.object_locks().clone()),
            relations: planned.relations.clone(),
            in_use: planned.in_use.clone(),
            whole_rows: planned.whole_rows.clone(),
            searches_vectors: planned.searches_vectors,
            calls_routines: planned.prepared.asked.calls_routines(),
            view: None,
            hold: None,
            snapshot: self.snapshot_of_plan(planned),
        }
    }

    /// The same for a cursor: it sees what there is now, whenever its rows are asked for.
    pub(super) fn running_from_now(&mut self, planned: &Planned) -> Running {
        let view = self.env.routines.frozen.or_else(|| self.txn.as_ref().map(|txn| txn.kv.view()));
        let hold = self.txn.as_mut().zip(view).map(|(txn, view)| txn.kv.snapshot().hold(view));
        Running { view, hold, ..self.running(planned, false) }
    }

    /// The next batch of an execution of which everything is wanted.
    pub(super) async fn next_batch(&mut self, running: &mut Running, params: Arc<[Datum]>, commit: Commit) -> Result<Option<RowBatch>> {
        self.next_wanted(running, params, u64::MAX, commit).await
    }

    /// Plain reads see what they saw in `view`. Answers what they saw until now, if that is something else.
    fn look_from(&mut self, view: Option<View>) -> Option<View> {
        let (Some(txn), Some(view)) = (&mut self.txn, view) else { return None };
        let present = txn.kv.view();
        (present != view).then(|| {
            txn.kv.snapshot().restore(view);
            present
        })
    }

    /// The next batch of an execution. No more than `wanted` rows of it are locked, if the statement locks rows.
    pub(super) async fn next_wanted(
        &mut self,
        running: &mut Running,
        params: Arc<[Datum]>,
        wanted: u64,
        commit: Commit,
    ) -> Result<Option<RowBatch>> {
        if let Some(rest) = running.rest.take() {
            return Ok(Some(rest));
        }
        if !running.light {
            self.cancel.enter().await;
        }
        let is_first_batch = !std::mem::replace(&mut running.has_begun, true);
        if let Some(locks) = running.uses.take() {
            // The caller cannot plan again. It has usually taken the locks when it planned.
            if self.lock_for_statement(&locks).await? {
                return Err(super::isolation::catalog_view::snapshot_too_old());
            }
            self.transaction().note_reads(&running.relations, &running.whole_rows, running.searches_vectors);
        }
        match &mut self.txn {
            // A lock that the client asks for must wait for its holder. This may be a statement of a trigger, whose caller reads optimistically.
            Some(txn) if running.has_locking_clause => txn.reads_optimistically = false,
            Some(txn) if running.writes && commit == Commit::WithStatement => {
                txn.reads_optimistically = txn.kv.is_strict()
                    || is_first_batch && self.env.view.region().is_some() && plan::trips::locks_only_own_rows(running.execution.plan());
                if txn.reads_optimistically {
                    txn.kv.declare().single_statement();
                }
            }
            _ => {}
        }
        let (memory, spill) = (running.memory.clone(), running.spill.clone());
        let catalog = self.planned_with().await?;
        let present = self.look_from(running.view);
        if running.hold.is_none() {
            let kv = &mut self.transaction().kv;
            let view = kv.view();
            running.hold = Some(kv.snapshot().hold(view));
        }
        if is_first_batch
            && self.may_differ_from(running.snapshot.as_ref())
            && let Err(error) = Box::pin(self.check_snapshot(running.execution.plan())).await
        {
            self.look_from(present);
            return Err(error);
        }
        let caller = std::mem::replace(&mut self.env.routines.caller, running.snapshot.take());
        let load = running.execution.load_state().filter(|_| is_first_batch && self.may_replace_storage());
        let params_of_load = load.map(ExecState::allow_storage_request).map(|()| params.clone());
        let mut batch = {
            let mut lender = Lender::new(self, catalog, Some(&running.in_use), running.calls_routines);
            let mut cx = lender.context(params, commit, memory, spill)?;
            cx.pace.wanted = wanted;
            running.execution.next(&mut cx).await
        };
        if let Some(params) = params_of_load.filter(|_| batch.is_ok())
            && let Some(table) = running.execution.load_state().and_then(ExecState::take_storage_request)
        {
            batch = Box::pin(self.resume_load(running, table, params, commit)).await;
        }
        running.snapshot = std::mem::replace(&mut self.env.routines.caller, caller);
        running.view = self.txn.as_ref().map(|txn| txn.kv.view());
        self.look_from(present);
        self.env.functions.statistics.count_spill(&running.spill);
        if self.txn.as_ref().is_some_and(|txn| txn.kv.status().newest_seen() > txn.catalog_at) {
            Box::pin(self.check_types_of_newer_rows(&running.relations)).await?;
        }
        self.apply_function_effects()?;
        batch
    }

    /// Runs the rest of an INSERT that has paused to ask for new storage.
    async fn resume_load(&mut self, running: &mut Running, table: Oid, params: Arc<[Datum]>, commit: Commit) -> Result<Option<RowBatch>> {
        self.replace_empty_storage(table).await?;
        let catalog = self.planned_with().await?;
        let mut lender = Lender::new(self, catalog, Some(&running.in_use), running.calls_routines);
        running.execution.next(&mut lender.context(params, commit, running.memory.clone(), running.spill.clone())?).await
    }

    /// The session for work outside of a plan that may call routines.
    pub(super) async fn lender(&mut self) -> Result<Lender<'_>> {
        let catalog = self.planned_with().await?;
        Ok(Lender::new(self, catalog, None, true))
    }

    /// What the executor is lent for one call, in which it calls no routine.
    pub(super) async fn exec_context(
        &mut self,
        params: Arc<[Datum]>,
        commit: Commit,
        memory: MemoryBudget,
        spill: SpillArea,
    ) -> Result<ExecContext<'_>> {
        let catalog = self.planned_with().await?;
        self.lend(catalog, params, commit, memory, spill)
    }

    /// The catalog that the statement was planned against, also for READ COMMITTED, which reads it anew for the next one.
    pub(super) async fn planned_with(&mut self) -> Result<Arc<CatalogSnapshot>> {
        match self.txn.as_ref().and_then(|txn| txn.catalog.clone()) {
            Some(catalog) => Ok(catalog),
            None => self.catalog().await,
        }
    }

    pub(super) fn lend(
        &mut self,
        catalog: Arc<CatalogSnapshot>,
        params: Arc<[Datum]>,
        commit: Commit,
        memory: MemoryBudget,
        spill: SpillArea,
    ) -> Result<ExecContext<'_>> {
        let Names { lookup, expressions, .. } = self.names(&catalog);
        let system = self.system_tables();
        let lock_timeout = self.env.settings.ready().lock_timeout;
        let Some(txn) = &mut self.txn else { return Err(SqlError::internal("no transaction")) };
        let Environment { view, sequences, rng, statement_micros, functions, .. } = &mut self.env;
        functions.newer_catalog = if txn.in_the_past { Some(self.db.catalog.latest()) } else { txn.view.present().cloned() };
        Ok(ExecContext {
            txn: txn.kv.as_mut(),
            kv: self.db.kv.clone(),
            params,
            session: view.clone(),
            catalog,
            lookup,
            system,
            functions,
            expressions,
            sequences,
            deferred: &mut txn.deferred,
            rng,
            cancel: self.cancel.clone(),
            memory,
            spill,
            transaction_micros: txn.start_micros,
            statement_micros: *statement_micros,
            lock_timeout,
            autocommit: commit == Commit::WithStatement,
            read_only: txn.read_only,
            pace: Pace::all(txn.isolation),
            reads: ReadOptions { optimistic: txn.reads_optimistically, ..ReadOptions::DEFAULT },
            state: Default::default(),
        })
    }

    /// `set_config` and the like take effect once the executor has let go of the session.
    pub(super) fn apply_function_effects(&mut self) -> Result<()> {
        for (name, value, local) in self.env.functions.take_changes() {
            if super::show::is_transaction_mode(&name) {
                // The query that calls the function counts, although it has not ended.
                self.transaction().note_statement();
            }
            self.apply_setting(&name, value.as_deref(), local)?;
        }
        Ok(())
    }

    /// Checks put off to commit.
    pub(super) async fn run_deferred_checks(&mut self, only_immediate: bool) -> Result<()> {
        if self.txn.as_ref().is_none_or(|t| t.deferred.is_empty()) {
            return Ok(());
        }
        let checks = async {
            let (memory, spill) = (self.memory_budget(), self.spill_area());
            let mut lender = self.lender().await?;
            let mut cx = lender.context(Arc::from([]), Commit::Later, memory, spill)?;
            let checks: BoxFuture<'_, Result<()>> = Box::pin(exec::fk::run_deferred(only_immediate, &mut cx));
            checks.await
        };
        Box::pin(checks).await
    }

    fn check_writable(&mut self, prepared: &Prepared) -> Result<()> {
        let command = match prepared.command {
            Command::Insert => "INSERT",
            Command::Update => "UPDATE",
            Command::Delete => "DELETE",
            Command::Merge => "MERGE",
            Command::Select => "SELECT",
        };
        let command = if prepared.command == Command::Select { "SELECT FOR UPDATE" } else { command };
        if !prepared.read_only && self.env.routines.frozen.is_some() {
            return Err(not_in_stable_function(command));
        }
        if !prepared.read_only && self.transaction().read_only {
            let message = format!("cannot execute {command} in a read-only transaction");
            return Err(SqlError::new(SqlState::READ_ONLY_SQL_TRANSACTION, message));
        }
        Ok(())
    }

    /// Runs a query of ours inside the open transaction and gives back its rows. `role`: with whose rights, if something in it is a user's.
    pub(super) async fn internal(&mut self, sql: &str, role: Option<Oid>) -> Result<Vec<Vec<Datum>>> {
        let mut running = self.begin_internal(sql, role).await?;
        let mut rows = vec![];
        while let Some(batch) = self.next_batch(&mut running, Arc::from([]), Commit::Later).await? {
            rows.extend(batch.rows().map(<[Datum]>::to_vec));
            if rows.len() > INTERNAL_ROWS {
                return Err(SqlError::internal("a statement of ours gave too many rows"));
            }
        }
        Ok(rows)
    }

    /// Runs a writing statement of ours inside the open transaction; answers how many rows it wrote.
    pub(super) async fn internal_write(&mut self, sql: &str, role: Option<Oid>) -> Result<u64> {
        let mut running = self.begin_internal(sql, role).await?;
        running.execution.fire_no_triggers();
        while self.next_batch(&mut running, Arc::from([]), Commit::Later).await?.is_some() {}
        Ok(running.execution.affected())
    }

    pub(super) async fn begin_internal(&mut self, sql: &str, role: Option<Oid>) -> Result<Running> {
        let parsed = parse_generated(sql)?;
        loop {
            let catalog = self.catalog().await?;
            let planned = self.plan_anew(&catalog, &parsed, &[], role, &[]).await?;
            planned.prepared.allowed()?;
            if self.begin_locked(&planned).await? {
                return Ok(self.running(&planned, false));
            }
        }
    }

    /// Names table and key of an error that the KV layer could name only by bytes.
    pub(super) fn explain_commit_error(&self, error: SqlError) -> SqlError {
        // A leaseholder on this node abandons the reads of a cancelled statement. The client is told of the cancellation.
        let is_abandoned = matches!(error.kv(), Some(KvError::Unavailable(_)));
        let error = self.cancel.check().err().filter(|_| is_abandoned).unwrap_or(error);
        let error = self.with_transaction_timeout(error);
        let catalog = self.txn.as_ref().and_then(|t| t.catalog.clone()).unwrap_or_else(|| self.db.catalog.latest());
        let error = super::conflict::explain(error, &catalog);
        reveal_row_values(error, &catalog, self.newer_catalog().as_deref(), self.database, self.env.role)
    }
}

/// Parses a statement that the server has generated.
pub(super) fn parse_generated(sql: &str) -> Result<crate::front::Parsed> {
    let marked = format!("{}{sql}", crate::plan::bind::GENERATED_SQL);
    crate::front::parse_one(&marked)?.ok_or_else(|| SqlError::internal("an empty statement of ours"))
}

/// `0A000`
pub(super) fn not_in_stable_function(command: &str) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("{command} is not allowed in a non-volatile function"))
}

/// Other sessions cannot see that a temporary table uses a type, and may drop it. Its values have no meaning then.
fn check_temporary_types(catalog: &CatalogSnapshot, relations: &[Oid]) -> Result<()> {
    let Some(schema) = catalog.temporary().schema() else { return Ok(()) };
    let temporary = relations.iter().filter(|oid| catalog.relations.get(oid).is_some_and(|relation| relation.schema == schema.id));
    let is_dropped = |ty: &DataType| match ty.own_kind() {
        Some(own::OwnKind::Row(relation)) => catalog.relations.get(&relation).is_none(),
        _ => catalog.own_type(*ty).is_none(),
    };
    match temporary.flat_map(|relation| catalog.types_of(*relation)).find(is_dropped) {
        Some(ty) => Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("type with OID {} does not exist", ty.0))
            .detail("Another session has dropped the type of a column of a temporary table.")),
        None => Ok(()),
    }
}

/// `42P18`
pub(super) fn indeterminate(parameter: usize) -> SqlError {
    let message = format!("could not determine data type of parameter ${}", parameter + 1);
    SqlError::new(SqlState::INDETERMINATE_DATATYPE, message)
}

/// Result columns in text format.
pub(super) fn fields_of(prepared: &Prepared) -> Arc<[Field]> {
    let mut fields = written_fields(prepared);
    prepared.asked.folded_modifiers.iter().for_each(|(at, typmod)| fields[*at].typmod = *typmod);
    fields.into()
}

impl Planned {
    /// The result columns of `EXECUTE`, which describes the statement as it is written.
    pub(super) fn written_fields(&self) -> Option<Arc<[Field]>> {
        self.fields.as_ref().map(|_| written_fields(&self.prepared).into())
    }
}

/// Result columns as Describe of a statement shows them.
pub(super) fn written_fields(prepared: &Prepared) -> Vec<Field> {
    let field = |c: &plan::node::OutputColumn| Field {
        name: c.name.clone(),
        table: c.origin.map_or(0, |o| o.0),
        column: c.origin.map_or(0, |o| o.1),
        // PostgreSQL sends a literal whose type is still unknown as text, and tells clients the base type of a domain.
        ty: if c.ty == DataType::UNKNOWN { DataType::TEXT } else { c.ty.base() },
        typmod: c.ty.base_with(c.typmod).1,
        format: Format::Text,
    };
    prepared.plan.columns.iter().map(field).collect()
}

/// CommandComplete's tag.
pub(super) fn tag(command: Command, rows: u64) -> String {
    match command {
        Command::Select => format!("SELECT {rows}"),
        Command::Insert => format!("INSERT 0 {rows}"),
        Command::Update => format!("UPDATE {rows}"),
        Command::Delete => format!("DELETE {rows}"),
        Command::Merge => format!("MERGE {rows}"),
    }
}
