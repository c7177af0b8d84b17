//! One run of a job, as its handler sees it.

use meridian_sql_catalog::fence;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::cancel::{CancelToken, Reason};
use crate::error::{Result, SqlError};
use crate::record::{Job, JobError, Outcome, Progress};
use crate::store::{self, Store};

/// What a run has reported. The runner copies it into the record every second, and at the end.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Report {
    progress: Progress,
    checkpoint: Vec<u8>,
    error: Option<JobError>,
    failures: u32,
    /// `error` is from this run, and stays although the run completes.
    has_own_error: bool,
}

impl Report {
    pub fn store_in(&self, job: &mut Job) {
        (job.progress, job.checkpoint) = (self.progress.clone(), self.checkpoint.clone());
        (job.error, job.failures) = (self.error.clone(), self.failures);
    }

    pub fn end_run(&self, job: &mut Job, outcome: &Outcome, now: i64) {
        self.store_in(job);
        job.end_run(outcome, now);
        if self.has_own_error && matches!(outcome, Outcome::Done) {
            (job.error, job.failures) = (self.error.clone(), self.failures);
        }
    }
}

/// A run of a job on this node.
#[derive(Debug)]
pub struct Run {
    /// The record as the claim wrote it.
    pub job: Job,
    pub(crate) store: Store,
    pub(crate) report: Mutex<Report>,
    /// When this node last learned that it still owns the job.
    pub(crate) confirmed: Mutex<Instant>,
    stop: CancelToken,
    /// The session that stops with the run.
    session: Mutex<Option<CancelToken>>,
}

impl Run {
    pub(crate) fn new(job: Job, store: Store) -> Self {
        let (progress, checkpoint, error) = (job.progress.clone(), job.checkpoint.clone(), job.error.clone());
        let report = Mutex::new(Report { progress, checkpoint, error, failures: job.failures, has_own_error: false });
        Run { job, store, report, confirmed: Mutex::new(Instant::now()), stop: CancelToken::default(), session: Mutex::default() }
    }

    /// Reports the progress. `total` is 0 if it is not known.
    pub fn set_progress(&self, phase: &str, done: u64, total: u64) {
        self.report.lock().progress = Progress { phase: phase.to_owned(), done, total };
    }

    /// Sets where a later run continues. That run may get an earlier checkpoint.
    pub fn set_checkpoint(&self, checkpoint: Vec<u8>) {
        self.report.lock().checkpoint = checkpoint;
    }

    /// Shows the job as failing although the run goes on, or with `None` as healthy again.
    pub fn set_error(&self, error: Option<&SqlError>) {
        let mut report = self.report.lock();
        report.failures = if error.is_some() { self.job.failures.saturating_add(1) } else { 0 };
        (report.error, report.has_own_error) = (error.map(JobError::from), error.is_some());
    }

    /// Whether the run was asked to stop.
    pub fn is_stopped(&self) -> bool {
        self.stop.is_ended()
    }

    /// Ends waits when the run is asked to stop.
    pub fn cancel_token(&self) -> &CancelToken {
        &self.stop
    }

    /// Makes the statements of a session fail when the run is asked to stop. It replaces the previous session.
    pub fn stop_with(&self, session: Option<&CancelToken>) {
        *self.session.lock() = session.cloned();
        if self.is_stopped() {
            self.stop();
        }
    }

    pub(crate) fn stop(&self) {
        self.stop.stop(Reason::Shutdown);
        // A client's session outlives the run.
        let reason = if self.job.slot.is_some() { Reason::Shutdown } else { Reason::Request };
        self.session.lock().iter().for_each(|session| session.stop(reason));
    }

    /// Does `work`, whose transactions commit only while this run owns the job (J1).
    pub async fn fenced<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        fence::scope(store::fence(&self.job), work).await
    }
}
