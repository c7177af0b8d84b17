//! Index builds and vector rebuilds as jobs.
//!
//! The transaction that adds a write-only index also creates its job, and the client's session does the first run. If that run is interrupted, a
//! runner continues from its checkpoint, and the client waits for the outcome. No lock protects the table between two runs.

use std::sync::Arc;

use futures::FutureExt;
use meridian_sql_jobs::{Command, ForegroundRun, JobId, JobKind, JobSpec, Outcome, Run, State, decode, encode};
use meridian_storage::Key;
use meridian_txn::ObjectLocks;
use serde::{Deserialize, Serialize};

use super::online_index::Build;
use super::{Job, Step};
use crate::catalog::descriptor::{IndexDescriptor, IndexState, MARKER, Oid, RelationDescriptor};
use crate::catalog::locality::is_confined;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::backfill::FillState;
use crate::functions::quote_ident;
use crate::session::internal::{storable_error, table_name};
use crate::session::{Database, Session};
use crate::types::own;

/// The checkpoint stops advancing when its contended rows take more bytes.
const CHECKPOINT_BYTES_MAX: usize = 256 << 10;
/// A client stops waiting for its build after so many consecutive failures.
const FAILURES_AWAITED: u32 = 2;

#[derive(Serialize, Deserialize)]
struct Input {
    table: Oid,
    /// The index's number when the job was created.
    index: u32,
}

#[derive(Serialize, Deserialize)]
struct Checkpoint {
    /// The table's storage and the index's number. The checkpoint is void once one of them has changed.
    target: (Oid, u32),
    from: Key,
    contended: Vec<Key>,
}

pub(in crate::session) fn spec(
    kind: JobKind,
    catalog: &CatalogSnapshot,
    (table, index): (&RelationDescriptor, &IndexDescriptor),
    role: Oid,
) -> Result<JobSpec> {
    let description = format!("index {} on {}", quote_ident(index.name.trim_start_matches(MARKER)), table_name(catalog, table));
    Ok(JobSpec::new(kind, index.oid, (role, table.database), &description).with_input(encode(&Input { table: table.id, index: index.id })?))
}

pub(in crate::session) fn find_index(
    catalog: &CatalogSnapshot,
    table: Oid,
    is_wanted: impl Fn(&IndexDescriptor) -> bool,
) -> Option<&IndexDescriptor> {
    catalog.relations.get(&table)?.table()?.indexes.iter().find(|index| is_wanted(index))
}

/// Whether another statement has dropped the job's index, or has finished its build.
pub fn is_obsolete(spec: &JobSpec, catalog: &CatalogSnapshot) -> bool {
    let index = decode::<Input>(&spec.input).ok().and_then(|input| find_index(catalog, input.table, |index| index.oid == spec.oid()));
    index.is_none_or(|index| spec.kind == JobKind::IndexBuild && index.state == IndexState::Public)
}

/// Passes the state of a fill to its job.
pub(super) struct FillReporter<'r> {
    run: &'r Run,
    target: (Oid, u32),
    rows_expected: u64,
    /// A checkpoint would copy a key of the table to other regions.
    is_confined: bool,
}

impl<'r> FillReporter<'r> {
    pub fn new(run: &'r Run, catalog: &CatalogSnapshot, relation: &RelationDescriptor, index: u32) -> Self {
        let target = (relation.table().map_or(0, |table| table.storage_id), index);
        FillReporter {
            run,
            target,
            rows_expected: catalog.expected_rows(relation.id).unwrap_or(0),
            is_confined: is_confined(catalog, relation.id),
        }
    }

    /// Where the fill begins.
    pub fn start(&self) -> Result<FillState> {
        let (stored, mut state) = (&self.run.job.checkpoint, FillState::default());
        let checkpoint = (!stored.is_empty()).then(|| decode::<Checkpoint>(stored)).transpose()?;
        if let Some(checkpoint) = checkpoint.filter(|checkpoint| checkpoint.target == self.target) {
            (state.from, state.contended) = (checkpoint.from, checkpoint.contended);
        }
        Ok(state)
    }

    pub fn report(&self, state: &FillState) {
        let Some((written, total)) = state.entries else {
            let total = if state.rows_read <= self.rows_expected { self.rows_expected } else { 0 };
            return self.run.set_progress("reading rows", state.rows_read, total);
        };
        if !self.is_confined && state.contended.iter().map(Key::len).sum::<usize>() <= CHECKPOINT_BYTES_MAX {
            let checkpoint = Checkpoint { target: self.target, from: state.from.clone(), contended: state.contended.clone() };
            self.run.set_checkpoint(encode(&checkpoint).unwrap_or_default());
        }
        self.run.set_progress("writing entries", written, total);
    }
}

/// Submits the rebuild of a vector index. If an earlier one has not finished, it returns that job instead.
pub async fn submit_vector_rebuild(
    database: &Database,
    catalog: &CatalogSnapshot,
    relation: &RelationDescriptor,
    index: &IndexDescriptor,
) -> Result<Option<JobId>> {
    let spec = spec(JobKind::VectorRebuild, catalog, (relation, index), relation.owner)?;
    match database.jobs.get(spec.id()).await? {
        Some(job) if !job.is_finished() => Ok(Some(spec.id())),
        _ => database.jobs.submit(&spec).await.map(|_| None),
    }
}

fn dropped() -> SqlError {
    SqlError::new(SqlState::QUERY_CANCELED, "the index was dropped before it was built")
}

fn still_running(id: JobId, cause: &SqlError) -> SqlError {
    SqlError::new(SqlState::STATEMENT_COMPLETION_UNKNOWN, format!("the index is not finished: {}", cause.message)).hint(continues(id))
}

fn continues(id: JobId) -> String {
    format!("Job {id} continues the build. CANCEL JOB {id} removes the index.")
}

/// A session for the job, and the job's input. `None`: the table is gone.
async fn open_session(database: &Arc<Database>, run: &Run) -> Result<Option<(Session, Input)>> {
    let (catalog, input) = (database.catalog.present().await?, decode::<Input>(&run.job.spec.input)?);
    let Some(table) = catalog.relations.get(&input.table) else { return Ok(None) };
    let role = catalog.role(run.job.spec.role).map_or(table.owner, |role| role.id);
    let session = Session::open_for_job((database, run), &catalog, (role, table.database), &[("application_name", "index build")])?;
    Ok(Some((session, input)))
}

pub async fn run(database: &Arc<Database>, run: &Run) -> Result<()> {
    let is_rebuild = run.job.spec.kind == JobKind::VectorRebuild;
    let Some((mut session, Input { table, index })) = open_session(database, run).await? else {
        return if is_rebuild { Ok(()) } else { Err(dropped()) };
    };
    let types = session.env.types.clone();
    let work = if is_rebuild { session.retrain(run, table, index).boxed() } else { session.resume_build(run, table).boxed() };
    let outcome = own::within(&types, std::pin::pin!(work)).await;
    let outcome = outcome.map_err(|error| storable_error(database, table, session.explain_commit_error(error)));
    session.close().await;
    outcome
}

/// Removes the unfinished index, or the unfinished copy of a vector index.
pub async fn clean_up(database: &Arc<Database>, run: &Run) -> Result<()> {
    let Some((mut session, Input { table, .. })) = open_session(database, run).await? else { return Ok(()) };
    let (catalog, types) = (database.catalog.present().await?, session.env.types.clone());
    let unfinished = match find_index(&catalog, table, |index| index.oid == run.job.spec.oid()) {
        Some(original) if run.job.spec.kind == JobKind::VectorRebuild => find_index(&catalog, table, |index| index.replaces(original)),
        index => index.filter(|index| !index.damaged),
    };
    let Some(step) = unfinished.map(|index| Step::Remove { table, index: index.id }) else { return Ok(()) };
    let outcome = own::within(&types, std::pin::pin!(session.in_own_transaction(&step))).await;
    session.close().await;
    outcome.map(drop)
}

impl Session {
    /// Creates the job of a new index in the open transaction. `None`: only this session can build the index.
    pub(super) async fn create_index_job(&mut self, table: Oid, index: u32) -> Result<Option<ForegroundRun>> {
        let (catalog, jobs) = (self.catalog().await?, self.db.jobs.clone());
        let is_temporary = catalog.temporary().tables().any(|temporary| temporary.id == table);
        let found = catalog.relations.get(&table).zip(find_index(&catalog, table, |own| own.id == index));
        let Some((relation, index)) = found.filter(|_| !is_temporary) else { return Ok(None) };
        jobs.create_running(spec(JobKind::IndexBuild, &catalog, (relation, index), self.env.role)?, self.transaction().kv.as_mut())
    }

    /// The first run of a build, in the session of its statement.
    pub(super) async fn build_in_foreground(&mut self, mut build: Build, mut job: ForegroundRun, locks: &mut ObjectLocks) -> Result<()> {
        let run = job.start();
        run.stop_with(Some(&self.cancel));
        let outcome = run.fenced(self.fill_and_publish(&mut build, Some(&run))).await;
        run.stop_with(None);
        if run.is_stopped() {
            // The run has cancelled the statement, and not the client.
            self.cancel.reset();
        }
        let Err(error) = outcome.map_err(|error| self.explain_commit_error(error)) else {
            job.finish(Outcome::Done);
            return Ok(());
        };
        let is_interrupted = run.is_stopped() || self.is_ended_by_drain();
        if is_interrupted || Outcome::is_transient(&error) {
            self.abandon().await;
            locks.release_to(0);
            job.finish(if is_interrupted { Outcome::Interrupted } else { Outcome::Error(error) });
            return self.await_build(run.job.spec.id()).await;
        }
        let stored = storable_error(&self.db, build.table, error.clone());
        let is_removed = run.fenced(self.remove_after_failure(build.table, build.index, locks)).await.is_ok();
        job.finish(if is_removed { Outcome::CleanedUp(stored) } else { Outcome::Abandoned(stored) });
        Err(error)
    }

    fn is_ended_by_drain(&self) -> bool {
        self.cancel.is_ended() && self.db.jobs.is_draining()
    }

    /// Waits for a build that a runner continues. Cancelling the statement cancels the job.
    async fn await_build(&mut self, id: JobId) -> Result<()> {
        let jobs = self.db.jobs.clone();
        let job = match self.cancel.run(jobs.wait(id, |job| job.is_failing() && job.failures >= FAILURES_AWAITED)).await {
            Ok(found) => found.map_err(|error| still_running(id, &error))?.ok_or_else(dropped)?,
            Err(error) => {
                self.cancel.clean_up();
                let is_canceled = !self.is_ended_by_drain() && jobs.command(id, Command::Cancel, |_| true).await.is_ok();
                return Err(if is_canceled { error } else { error.hint(continues(id)) });
            }
        };
        match (job.state, job.error.as_ref().map(SqlError::from)) {
            (State::Succeeded, _) => Ok(()),
            (State::Canceled, _) | (_, None) => Err(SqlError::new(SqlState::QUERY_CANCELED, format!("job {id} was canceled"))),
            (State::Failed, Some(error)) => Err(error),
            (_, Some(error)) => Err(still_running(id, &error)),
        }
    }

    async fn resume_build(&mut self, run: &Run, table: Oid) -> Result<()> {
        let _locks = self.lock_for_build(&[Job::Backfill { table, index: 0 }]).await?;
        let catalog = self.db.catalog.present().await?;
        let index = find_index(&catalog, table, |index| index.oid == run.job.spec.oid()).ok_or_else(dropped)?;
        if index.state == IndexState::Public || index.damaged {
            return Ok(());
        }
        let watched = self.resumed_create_index(&catalog, table, index).map(Arc::new);
        self.fill_and_publish(&mut Build { table, index: index.id, watched }, Some(run)).await
    }
}
