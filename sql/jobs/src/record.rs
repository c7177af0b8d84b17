//! One job and its state transitions.
//!
//! ```text
//!              claim                 done                  a job with a schedule returns to Pending instead
//!   Pending ──────────▶ Running ───────────────▶ Succeeded
//!      ▲                   │   abandoned
//!      └── retry, with ────┴──────────────▶ a cleanup run, if the kind needs one ──▶ Failed, Canceled
//!          backoff
//! ```
//! A pause, a cancellation or a new definition only asks the owner to stop. It takes effect when the run has ended.

use meridian_txn::api::{KvError, NodeId};
use serde::{Deserialize, Serialize};

use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError, SqlState};
use crate::kind::{JobId, JobKind, Retries};
use crate::schedule::{Micros, Schedule, after, between};

/// Characters that are stored of a description or of a part of an error.
const TEXT_CHARS_MAX: usize = 1000;

fn shortened(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).collect()
}

/// The definition of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSpec {
    /// What it does.
    pub kind: JobKind,
    /// What it works on: usually an OID.
    pub object: i64,
    /// The role that sees and controls it.
    pub role: Oid,
    /// Its database, or 0.
    pub database: Oid,
    /// Text for `SHOW JOBS`.
    pub description: String,
    /// When it runs.
    pub(crate) schedule: Schedule,
    /// Arguments for its handler. A job whose input changes starts again.
    pub input: Vec<u8>,
}

impl JobSpec {
    /// A job that runs once, without input.
    pub fn new(kind: JobKind, object: impl Into<i64>, (role, database): (Oid, Oid), description: &str) -> Self {
        let (object, description) = (object.into(), shortened(description));
        JobSpec { kind, object, role, database, description, schedule: Schedule::Once, input: Vec::new() }
    }

    /// Sets the schedule.
    #[must_use]
    pub fn with_schedule(self, schedule: Schedule) -> Self {
        JobSpec { schedule, ..self }
    }

    /// Sets the input.
    #[must_use]
    pub fn with_input(self, input: impl Into<Vec<u8>>) -> Self {
        JobSpec { input: input.into(), ..self }
    }

    /// The job's id.
    pub fn id(&self) -> JobId {
        JobId::new(self.kind, self.object)
    }

    /// The object as an OID; 0 if it is none.
    pub fn oid(&self) -> Oid {
        self.object.try_into().unwrap_or(0)
    }
}

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// It waits for its time or for a runner.
    Pending,
    /// A node owns it.
    Running,
    /// It has finished its work.
    Succeeded,
    /// It has ended with an error.
    Failed,
    /// A user has ended it.
    Canceled,
}

/// How far a run has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// What it is doing.
    pub phase: String,
    /// Units of this phase that are done.
    pub done: u64,
    /// All units, or 0 if that is not known.
    pub total: u64,
}

/// A stored error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobError {
    code: String,
    message: String,
    detail: Option<String>,
}

impl From<&SqlError> for JobError {
    fn from(error: &SqlError) -> Self {
        let detail = error.more.as_ref().and_then(|more| more.detail.as_deref()).map(shortened);
        JobError { code: error.code.to_string(), message: shortened(&error.message), detail }
    }
}

impl From<&JobError> for SqlError {
    fn from(stored: &JobError) -> Self {
        let mut error = SqlError::new(SqlState::parse(&stored.code).unwrap_or(SqlState::INTERNAL_ERROR), stored.message.clone());
        error.fields().detail.clone_from(&stored.detail);
        error
    }
}

impl std::fmt::Display for JobError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.code, self.message)?;
        self.detail.iter().try_for_each(|detail| write!(f, ". {detail}"))
    }
}

/// How a run has ended.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The work is complete.
    Done,
    /// The job's kind decides whether it runs again.
    Error(SqlError),
    /// The job has failed for good, whatever the error.
    Abandoned(SqlError),
    /// The same, and the run has cleaned up already.
    CleanedUp(SqlError),
    /// The run was asked to stop, or its node is gone.
    Interrupted,
}

impl Outcome {
    /// Whether an outage or a conflict has caused an error, so that the same work may succeed later.
    pub fn is_transient(error: &SqlError) -> bool {
        matches!(
            error.kv(),
            Some(
                KvError::Unavailable(_)
                    | KvError::Ambiguous(_)
                    | KvError::Overloaded(_)
                    | KvError::Retry { .. }
                    | KvError::Deadlock { .. }
                    | KvError::TimestampOutOfRange(_)
            )
        )
    }
}

/// What a user asks of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// `PAUSE JOB`
    Pause,
    /// `RESUME JOB`
    Resume,
    /// `CANCEL JOB`
    Cancel,
}

/// What happens when the present run has ended. A later variant overrides an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Request {
    Restart,
    Cancel,
    Remove,
}

/// The stored record of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// Its definition.
    pub spec: JobSpec,
    /// Its state.
    pub state: State,
    /// No run starts, except for a cleanup.
    pub is_paused: bool,
    request: Option<Request>,
    /// The next run cleans up, and the job then ends in this state.
    cleanup: Option<State>,
    /// The node of the present or the last run.
    pub node: Option<NodeId>,
    /// Distinguishes the runs on that node; `None` for a run in a client's session.
    pub slot: Option<u16>,
    /// Rises with every claim.
    pub(crate) epoch: u64,
    /// Where the next run continues.
    pub checkpoint: Vec<u8>,
    /// How far the present or the last run has come.
    pub progress: Progress,
    /// The last error, until the job succeeds.
    pub error: Option<JobError>,
    /// Consecutive failed runs.
    pub failures: u32,
    /// Runs so far, without cleanups.
    pub runs: u64,
    /// When it was created.
    pub created: Micros,
    /// When its last run began.
    pub started: Option<Micros>,
    /// When it last succeeded or was abandoned.
    pub finished: Option<Micros>,
    scheduled: Option<Micros>,
    retry_at: Option<Micros>,
}

impl Job {
    /// A pending job. `previous` is the finished job with the same id.
    pub(crate) fn new(spec: JobSpec, previous: Option<&Job>, now: Micros) -> Job {
        let last_run = previous.and_then(|job| job.started.zip(job.finished));
        let earliest = last_run.map_or(now, |(started, finished)| after(finished, spec.kind.cooldown(between(started, finished))));
        Job {
            scheduled: spec.schedule.first(earliest.max(now)),
            spec,
            state: State::Pending,
            is_paused: false,
            request: None,
            cleanup: None,
            node: None,
            slot: None,
            epoch: previous.map_or(0, |job| job.epoch),
            checkpoint: Vec::new(),
            progress: Progress::default(),
            error: None,
            failures: 0,
            runs: 0,
            created: now,
            started: None,
            finished: None,
            retry_at: None,
        }
    }

    /// Whether it will not run again.
    pub fn is_finished(&self) -> bool {
        !matches!(self.state, State::Pending | State::Running)
    }

    /// When it is due, if it is pending.
    pub fn next_run(&self) -> Option<Micros> {
        match (self.state, self.cleanup) {
            (State::Pending, Some(_)) => self.retry_at,
            (State::Pending, None) if !self.is_paused => self.retry_at.into_iter().chain(self.scheduled).min(),
            _ => None,
        }
    }

    /// Its status in `SHOW JOBS`.
    pub fn status(&self) -> &'static str {
        match self.state {
            State::Succeeded => "succeeded",
            State::Failed => "failed",
            State::Canceled => "canceled",
            _ if self.cleanup.is_some() => "reverting",
            _ if self.request >= Some(Request::Cancel) => "cancel-requested",
            State::Running if self.is_paused => "pause-requested",
            State::Running => "running",
            State::Pending if self.is_paused => "paused",
            State::Pending if self.is_failing() => "failing",
            State::Pending => "pending",
        }
    }

    /// Whether it waits for its next run after a failed one.
    pub fn is_failing(&self) -> bool {
        self.state == State::Pending && self.failures > 0 && self.cleanup.is_none()
    }

    pub(crate) fn is_cleaning_up(&self) -> bool {
        self.cleanup.is_some()
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.request == Some(Request::Remove)
    }

    /// The store deletes such a record.
    pub(crate) fn is_deletable(&self) -> bool {
        self.is_removed() && self.state != State::Running && self.cleanup.is_none()
    }

    /// The node and the epoch of the present run.
    pub(crate) fn owner(&self) -> Option<(NodeId, u64)> {
        self.node.filter(|_| self.state == State::Running).map(|node| (node, self.epoch))
    }

    /// Whether the present run should stop. A job that runs once completes its run before it restarts.
    pub(crate) fn must_stop(&self) -> bool {
        let is_requested = self.request.is_some_and(|request| request != Request::Restart || self.spec.schedule != Schedule::Once);
        self.cleanup.is_none() && (self.is_paused || is_requested)
    }

    /// Begins a run if one is due (J2). `epoch` is from the clock, so that it does not repeat after the record was deleted.
    pub(crate) fn claim(&mut self, (node, slot): (NodeId, Option<u16>), epoch: u64, now: Micros) -> bool {
        if self.next_run().is_none_or(|due| due > now) {
            return false;
        }
        (self.state, self.node, self.slot, self.epoch) = (State::Running, Some(node), slot, epoch.max(self.epoch + 1));
        self.retry_at = None;
        if self.cleanup.is_none() {
            (self.started, self.runs) = (Some(now), self.runs + 1);
            if self.scheduled.is_some_and(|due| due <= now) {
                self.scheduled = self.spec.schedule.next(now);
            }
        }
        true
    }

    /// Ends the present run.
    pub(crate) fn end_run(&mut self, outcome: &Outcome, now: Micros) {
        self.state = State::Pending;
        match (self.cleanup, outcome) {
            (Some(state), Outcome::Done) => self.finish(state, now),
            (Some(_), Outcome::Interrupted) => self.retry_at = Some(now),
            (Some(_), Outcome::Error(error) | Outcome::Abandoned(error) | Outcome::CleanedUp(error)) => {
                self.error.get_or_insert_with(|| error.into());
                self.failures = self.failures.saturating_add(1);
                self.retry_later(now);
            }
            (None, _) => self.end_work(outcome, now),
        }
        if self.cleanup.is_none() && self.request.take_if(|request| *request != Request::Remove) == Some(Request::Restart) {
            self.restart(now);
        }
    }

    fn end_work(&mut self, outcome: &Outcome, now: Micros) {
        let retries = self.spec.kind.retries();
        let ending = |error: &SqlError| if error.code == SqlState::QUERY_CANCELED { State::Canceled } else { State::Failed };
        if let Outcome::Error(error) | Outcome::Abandoned(error) | Outcome::CleanedUp(error) = outcome {
            self.note_failure(error);
        }
        match outcome {
            Outcome::Done => {
                (self.failures, self.error) = (0, None);
                self.finish(State::Succeeded, now);
            }
            Outcome::CleanedUp(error) => self.finish(ending(error), now),
            _ if self.request >= Some(Request::Cancel) => self.abandon(State::Canceled, now),
            Outcome::Interrupted if retries != Retries::Never => self.retry_at = Some(now),
            Outcome::Interrupted if self.is_paused => self.abandon(State::Canceled, now),
            Outcome::Interrupted => {
                self.note_failure(&SqlError::new(SqlState::ADMIN_SHUTDOWN, "the run was interrupted, and is not repeated"));
                self.abandon(State::Failed, now);
            }
            Outcome::Error(error) if retries == Retries::Always || retries == Retries::Transient && Outcome::is_transient(error) => {
                self.retry_later(now);
            }
            Outcome::Error(error) | Outcome::Abandoned(error) => self.abandon(ending(error), now),
        }
    }

    fn note_failure(&mut self, error: &SqlError) {
        (self.failures, self.error) = (self.failures.saturating_add(1), Some(error.into()));
    }

    fn retry_later(&mut self, now: Micros) {
        self.retry_at = Some(after(now, self.spec.kind.backoff(self.failures)));
    }

    fn abandon(&mut self, state: State, now: Micros) {
        match self.spec.kind.needs_cleanup() {
            true => (self.cleanup, self.retry_at) = (Some(state), Some(now)),
            false => self.finish(state, now),
        }
    }

    fn finish(&mut self, state: State, now: Micros) {
        (self.cleanup, self.retry_at, self.finished) = (None, None, Some(now));
        // A continuous job's work goes on in its next run.
        if self.spec.schedule != Schedule::Continuous {
            self.checkpoint.clear();
        }
        match self.spec.schedule {
            Schedule::Once => (self.state, self.is_paused) = (state, false),
            Schedule::Continuous => self.retry_later(now),
            // Times that passed during a canceled run do not start another one.
            _ if state == State::Canceled => self.skip_past_times(now),
            _ => {}
        }
    }

    fn skip_past_times(&mut self, now: Micros) {
        if self.scheduled.is_some_and(|due| due < now) {
            self.scheduled = self.spec.schedule.first(now);
        }
    }

    fn restart(&mut self, now: Micros) {
        (self.state, self.checkpoint) = (State::Pending, Vec::new());
        if self.retry_at.is_some() || !self.spec.schedule.is_periodic() {
            (self.retry_at, self.scheduled) = (Some(now), self.scheduled.filter(|_| self.spec.schedule.is_periodic()));
        }
    }

    /// Replaces the definition; `None` removes the job.
    pub(crate) fn redefine(&mut self, spec: Option<&JobSpec>, now: Micros) {
        let Some(spec) = spec else { return self.request = Some(Request::Remove) };
        self.request.take_if(|request| *request == Request::Remove);
        let old = std::mem::replace(&mut self.spec, spec.clone());
        if old.schedule != spec.schedule {
            // This node's clock may be behind that of the last claim (J2).
            self.scheduled = spec.schedule.first(now.max(self.started.unwrap_or(now)));
        }
        match old.input != spec.input {
            true if self.state == State::Running || self.cleanup.is_some() => self.request = self.request.max(Some(Request::Restart)),
            true => self.restart(now),
            false => {}
        }
    }

    /// Applies a user's command.
    pub(crate) fn apply(&mut self, command: Command, now: Micros) -> Result<()> {
        let (id, status) = (self.spec.id(), self.status());
        let refused = |reason: &str| SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("job {id} {reason}"));
        match command {
            Command::Cancel if self.state == State::Canceled || self.cleanup.is_some() => {}
            _ if self.is_finished() => return Err(refused(&format!("has ended with status {status}"))),
            Command::Pause => self.is_paused = true,
            Command::Resume => {
                if std::mem::take(&mut self.is_paused) {
                    self.skip_past_times(now);
                }
                self.retry_at = self.retry_at.map(|_| now);
            }
            Command::Cancel if self.spec.schedule == Schedule::Continuous || self.spec.kind == JobKind::Migration => {
                return Err(refused("cannot be canceled").hint("PAUSE JOB stops it."));
            }
            Command::Cancel if self.state == State::Running => self.request = self.request.max(Some(Request::Cancel)),
            Command::Cancel if self.spec.schedule.is_periodic() && self.retry_at.is_none() => {
                return Err(refused("is not running").hint("PAUSE JOB stops its later runs."));
            }
            Command::Cancel => self.abandon(State::Canceled, now),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
