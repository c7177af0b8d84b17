//! A job that a command creates, and whose first run is on the node of that command.
//!
//! A client that leaves cancels the job. If the node dies or drains instead, another node that reaches the target continues it.

use std::sync::Arc;
use std::time::Duration;

use meridian_sql::catalog::descriptor::ROOT_ROLE_OID;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql_jobs::{Command, ForegroundRun, Job, JobId, JobKind, JobSpec, Outcome, Run, State};
use meridian_txn::api::{KvError, TxnOptions};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use super::Cluster;
use super::progress::Progress;
use super::target::to_json;

/// How often a run reports its progress, and a client's node reads the record of a job that runs elsewhere.
const REPORT_EVERY: Duration = Duration::from_millis(250);
/// The objects of jobs are random numbers below this.
const OBJECT_LIMIT: u64 = 1 << 40;
/// A client stops waiting for a job that has failed so often in a row.
const FAILURES_AWAITED: u32 = 20;

pub(super) struct Foreground<'a> {
    cluster: &'a Cluster,
    run: Arc<Run>,
    /// `None` once the run has ended.
    job: Option<ForegroundRun>,
}

impl<'a> Foreground<'a> {
    pub async fn create(cluster: &'a Cluster, kind: JobKind, description: &str, input: &(impl Serialize + Sync)) -> Result<Self> {
        let spec = JobSpec::new(kind, (cluster.random() % OBJECT_LIMIT).cast_signed(), (ROOT_ROLE_OID, 0), description);
        let mut txn = cluster.kv().begin(TxnOptions::default());
        let job = cluster.database.jobs().create_running(spec.with_input(to_json(input)?), &mut txn)?;
        let mut job = job.ok_or_else(|| SqlError::internal("this node runs no jobs"))?;
        txn.commit().await?;
        Ok(Foreground { cluster, run: job.start(), job: Some(job) })
    }

    pub fn run(&self) -> Arc<Run> {
        self.run.clone()
    }

    /// Returns the result of `work`. `None`: the run was interrupted, and another one has completed the job.
    pub async fn supervise<T>(mut self, work: impl Future<Output = Result<T>>, progress: &Progress) -> Result<Option<T>> {
        let outcome = self.run.fenced(report(&self.run, work, progress)).await;
        let ending = match &outcome {
            Ok(_) => Outcome::Done,
            Err(_) if self.run.is_stopped() => Outcome::Interrupted,
            Err(error) => Outcome::Abandoned(error.clone()),
        };
        let is_interrupted = matches!(ending, Outcome::Interrupted);
        self.job.take().into_iter().for_each(|job| job.finish(ending.clone()));
        if is_interrupted { wait(self.cluster, self.run.job.spec.id(), progress).await.map(|()| None) } else { outcome.map(Some) }
    }
}

impl Drop for Foreground<'_> {
    fn drop(&mut self) {
        let left = Outcome::Abandoned(client_has_left());
        self.job.take().filter(|_| !self.cluster.database.jobs().is_draining()).into_iter().for_each(|job| job.finish(left.clone()));
    }
}

fn client_has_left() -> SqlError {
    SqlError::new(SqlState::QUERY_CANCELED, "the client has left")
}

pub(super) fn has_lost_its_client(job: &Job) -> bool {
    job.error == Some((&client_has_left()).into())
}

/// Does the work of a run until that is asked to stop, and copies its progress into the job.
pub(super) async fn report<T>(run: &Run, work: impl Future<Output = Result<T>>, progress: &Progress) -> Result<T> {
    let mut work = Box::pin(run.cancel_token().run(work));
    loop {
        let outcome = timeout(REPORT_EVERY, &mut work).await;
        let (phase, bytes, total) = progress.get();
        run.set_progress(&phase, bytes, total.unwrap_or(0));
        if let Ok(outcome) = outcome {
            return outcome?;
        }
    }
}

/// Waits until a job has succeeded. Dropping the future cancels the job.
pub(super) async fn wait(cluster: &Cluster, id: JobId, progress: &Progress) -> Result<()> {
    let mut cancellation = Cancellation(Some((cluster, id)));
    let outcome = loop {
        let job = match cluster.database.jobs().get(id).await {
            Ok(Some(job)) => job,
            Ok(None) => break Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("job {id} does not exist"))),
            Err(error) => break Err(error.hint(format!("SHOW JOBS shows whether job {id} goes on."))),
        };
        let phase = format!("job {id} is {}, {}", job.status(), job.progress.phase);
        progress.begin(phase.trim_end_matches(", "), Some(job.progress.total).filter(|total| *total > 0));
        progress.add(job.progress.done);
        match (job.state, job.error.as_ref().map(SqlError::from)) {
            (State::Succeeded, _) => break Ok(()),
            (State::Failed, Some(error)) => break Err(error),
            (State::Failed | State::Canceled, _) => break Err(SqlError::new(SqlState::QUERY_CANCELED, format!("job {id} was canceled"))),
            (_, Some(error)) if job.is_failing() && job.failures >= FAILURES_AWAITED => {
                break Err(error.hint(format!("Job {id} goes on trying, until CANCEL JOB ends it.")));
            }
            _ => sleep(REPORT_EVERY).await,
        }
    };
    cancellation.0 = None;
    outcome
}

struct Cancellation<'a>(Option<(&'a Cluster, JobId)>);

impl Drop for Cancellation<'_> {
    fn drop(&mut self) {
        let Some((cluster, id)) = self.0.filter(|(cluster, _)| !cluster.database.jobs().is_draining()) else { return };
        let jobs = cluster.database.jobs().clone();
        cluster.spawn_at_drop(async move { _ = jobs.command(id, Command::Cancel, |_| true).await });
    }
}

pub(super) fn input_of<T: DeserializeOwned>(job: &Job) -> Result<T> {
    serde_json::from_slice(&job.spec.input).map_err(|error| SqlError::new(SqlState::DATA_CORRUPTED, format!("the input of a job: {error}")))
}

/// Makes the runner offer the job to the next node, because this one cannot use the target.
pub(super) fn elsewhere(cluster: &Cluster, error: SqlError) -> SqlError {
    KvError::Unavailable(format!("node {} cannot use the backup target: {}", cluster.kv().node().0, error.message)).into()
}
