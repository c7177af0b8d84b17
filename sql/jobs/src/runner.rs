//! The runner of one node: it claims jobs, runs their handlers, and stores what they report.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use meridian_clock::TaskGroup;
use meridian_txn::{Kv, Txn};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::kind::{JobId, JobKind, SLOTS_MAX};
use crate::record::{Command, Job, JobSpec, Outcome};
use crate::run::Run;
use crate::schedule::{self, Micros};
use crate::store::{self, Records, Store};

/// How often a run stores its progress, if that has changed.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// A run that the scheduler has not confirmed for so long reads its own record.
const UNCONFIRMED_MAX: Duration = Duration::from_secs(3);
/// Attempts to store the end of a run. After them the scheduler treats the run as interrupted.
const END_ATTEMPTS: usize = 3;
/// How often a caller that waits for a job reads its record.
const WAIT_POLL: Duration = Duration::from_millis(250);
/// How long a draining node waits for runs that it has asked to stop.
const STOP_LIMIT: Duration = Duration::from_secs(2);

/// The work of one kind of job.
#[async_trait]
pub trait Handler: Send + Sync {
    /// All jobs of this kind that should exist. `None`: callers submit them instead. The scheduler asks again when the catalog changes.
    async fn definitions(&self, _catalog: &Arc<CatalogSnapshot>) -> Result<Option<Vec<JobSpec>>> {
        Ok(None)
    }

    /// How often the scheduler also asks without such a change.
    fn refresh_every(&self) -> Option<Duration> {
        None
    }

    /// Whether a paused job has no work left, so that it should run to its end.
    fn is_obsolete(&self, _job: &Job, _catalog: &CatalogSnapshot) -> bool {
        false
    }

    /// Does the work. It must return soon after the run is asked to stop.
    async fn run(&self, run: &Arc<Run>) -> Result<()>;

    /// Removes what an abandoned run has left.
    async fn clean_up(&self, _run: &Run) -> Result<()> {
        Ok(())
    }
}

/// The scheduler's message to a runner. The answer lists the `owned` jobs that do not run there.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Assignment {
    /// The node's jobs, each with its epoch and whether it must stop.
    pub(crate) owned: Vec<(JobId, u64, bool)>,
    /// Jobs that are due.
    pub(crate) offered: Vec<(JobId, JobKind)>,
}

/// A job that this node runs or is claiming.
struct Active {
    kind: JobKind,
    slot: Option<u16>,
    run: Option<Arc<Run>>,
}

/// Lists a job as active until it is dropped.
struct Registration {
    jobs: Arc<Jobs>,
    id: JobId,
    slot: Option<u16>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        if self.jobs.active.lock().remove(&self.id).is_some_and(|active| active.run.is_some()) {
            self.jobs.changed.notify_one();
        }
    }
}

/// A run that a client's session does itself. If the value is dropped, a runner continues the job.
pub struct ForegroundRun {
    run: Arc<Run>,
    outcome: oneshot::Sender<Outcome>,
    start: Option<oneshot::Sender<()>>,
}

impl ForegroundRun {
    /// Begins the run. The transaction that created the job has committed.
    pub fn start(&mut self) -> Arc<Run> {
        self.start.take().into_iter().for_each(|start| _ = start.send(()));
        self.run.clone()
    }

    /// Ends the run. A task stores the outcome, so the statement takes no trip for it.
    pub fn finish(self, outcome: Outcome) {
        _ = self.outcome.send(outcome);
    }
}

/// The jobs of the cluster, as one node takes part in them.
pub struct Jobs {
    pub(crate) kv: Arc<Kv>,
    pub(crate) handlers: Mutex<BTreeMap<JobKind, Arc<dyn Handler>>>,
    pub(crate) tasks: OnceLock<TaskGroup>,
    active: Mutex<BTreeMap<JobId, Active>>,
    /// The records as the scheduler last read them; empty on other nodes.
    pub(crate) scheduled: Mutex<Arc<Records>>,
    /// Wakes the scheduler if it is this node.
    pub(crate) changed: Notify,
    is_draining: AtomicBool,
    failed_runs: AtomicU64,
}

impl std::fmt::Debug for Jobs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.active.lock().keys()).finish()
    }
}

impl Jobs {
    /// A runner without handlers. It runs nothing before [`Jobs::serve`].
    pub fn new(kv: Arc<Kv>) -> Arc<Self> {
        let (handlers, tasks, active, scheduled, changed, is_draining, failed_runs) = Default::default();
        Arc::new(Jobs { kv, handlers, tasks, active, scheduled, changed, is_draining, failed_runs })
    }

    /// Lets this node run jobs of a kind.
    pub fn register(&self, kind: JobKind, handler: impl Handler + 'static) {
        self.handlers.lock().insert(kind, Arc::new(handler));
    }

    /// Whether this node runs jobs of a kind.
    pub fn handles(&self, kind: JobKind) -> bool {
        self.tasks.get().is_some() && self.handlers.lock().contains_key(&kind)
    }

    pub(crate) fn store(&self) -> Store {
        Store(self.kv.clone())
    }

    pub(crate) fn now(&self) -> Micros {
        schedule::now(&self.kv)
    }

    /// All jobs, by id.
    pub async fn list(&self) -> Result<Vec<Job>> {
        Ok(self.store().list().await?.into_values().collect())
    }

    /// One job.
    pub async fn get(&self, id: JobId) -> Result<Option<Job>> {
        self.store().get(id).await
    }

    /// Waits until a job has finished or satisfies `is_enough`. `None`: it does not exist.
    pub async fn wait(&self, id: JobId, is_enough: impl Fn(&Job) -> bool) -> Result<Option<Job>> {
        loop {
            match self.get(id).await? {
                Some(job) if !job.is_finished() && !is_enough(&job) => sleep(WAIT_POLL).await,
                job => return Ok(job),
            }
        }
    }

    /// Makes the scheduler ask the handlers for their jobs again.
    pub async fn definitions_changed(&self) -> Result<()> {
        self.store().definitions_changed().await.inspect(|()| self.changed.notify_one())
    }

    /// Creates a job, unless its object has an unfinished one of that kind. Returns the task of its run, if this node begins one.
    pub async fn submit(self: &Arc<Self>, spec: &JobSpec) -> Result<Option<JoinHandle<()>>> {
        let create = |_, job: &mut Option<Job>| {
            if job.as_ref().is_none_or(Job::is_finished) {
                *job = Some(Job::new(spec.clone(), job.as_ref(), self.now()));
            }
            Ok(())
        };
        let due = self.store().update(spec.id(), &create).await?.and_then(|job| job.next_run());
        Ok(due.filter(|due| *due <= self.now()).and_then(|_| self.start(spec.id(), spec.kind)))
    }

    /// Creates the job of a new object in `txn`, owned by this node. `None`: this node runs no jobs of that kind.
    pub fn create_running(self: &Arc<Self>, spec: JobSpec, txn: &mut Txn) -> Result<Option<ForegroundRun>> {
        let Some(tasks) = self.tasks.get().filter(|_| self.handles(spec.kind)) else { return Ok(None) };
        let (id, kind, now) = (spec.id(), spec.kind, self.now());
        let mut job = Job::new(spec, None, now);
        job.claim((self.kv.node(), None), self.kv.now().as_raw(), now);
        store::write(txn, id, None, Some(&job))?;
        let run = Arc::new(Run::new(job, self.store()));
        self.active.lock().insert(id, Active { kind, slot: None, run: Some(run.clone()) });
        let (registration, supervised) = (Registration { jobs: self.clone(), id, slot: None }, run.clone());
        let ((start, started), (outcome, ended)) = (oneshot::channel(), oneshot::channel());
        tasks.spawn(async move {
            if started.await.is_ok() {
                registration.jobs.supervise(&supervised, async { ended.await.unwrap_or(Outcome::Interrupted) }).await;
            }
            drop(registration);
        });
        Ok(Some(ForegroundRun { run, outcome, start: Some(start) }))
    }

    /// Applies a user's command, and returns the job's new status. Jobs that are not `is_visible` count as missing.
    pub async fn command(&self, id: JobId, command: Command, is_visible: impl Fn(&Job) -> bool + Sync) -> Result<&'static str> {
        let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("job {id} does not exist"));
        let apply = |_, job: &mut Option<Job>| job.as_mut().filter(|job| is_visible(job)).ok_or_else(missing)?.apply(command, self.now());
        let job = self.store().update(id, &apply).await?.ok_or_else(missing)?;
        self.changed.notify_one();
        Ok(job.status())
    }

    /// Acts on the scheduler's message, and returns the owned jobs that do not run here.
    pub fn answer(self: &Arc<Self>, assignment: &Assignment) -> Vec<JobId> {
        let mut lost = Vec::new();
        for (id, epoch, must_stop) in &assignment.owned {
            match self.active.lock().get(id).map(|active| active.run.as_ref().filter(|run| run.job.epoch == *epoch)) {
                None => lost.push(*id),
                Some(Some(run)) if *must_stop => run.stop(),
                Some(Some(run)) => *run.confirmed.lock() = Instant::now(),
                Some(None) => {}
            }
        }
        for (id, kind) in &assignment.offered {
            self.start(*id, *kind);
        }
        lost
    }

    /// The kinds of the jobs that run on this node.
    pub fn running(&self) -> Vec<JobKind> {
        self.active.lock().values().filter(|active| active.run.is_some()).map(|active| active.kind).collect()
    }

    /// Runs that have ended with an error on this node.
    pub fn failed_runs(&self) -> u64 {
        self.failed_runs.load(Ordering::Relaxed)
    }

    /// Whether [`Jobs::drain`] has begun.
    pub fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }

    /// Claims no further job, and gives up the running ones. Scheduled SQL cannot continue elsewhere, so it gets `limit` to finish.
    pub async fn drain(&self, limit: Duration) {
        self.is_draining.store(true, Ordering::Relaxed);
        let until_ended = |is_awaited: fn(&Active) -> bool| async move {
            while self.active.lock().values().any(is_awaited) {
                sleep(WAIT_POLL / 10).await;
            }
        };
        self.stop_runs(|run| run.job.slot.is_some() && run.job.spec.kind != JobKind::ScheduledSql);
        _ = timeout(limit, until_ended(|active| active.kind == JobKind::ScheduledSql)).await;
        self.stop_runs(|run| run.job.slot.is_some());
        _ = timeout(STOP_LIMIT, until_ended(|active| active.slot.is_some())).await;
    }

    fn stop_runs(&self, is_chosen: impl Fn(&Run) -> bool) {
        self.active.lock().values().filter_map(|active| active.run.as_ref()).filter(|run| is_chosen(run)).for_each(|run| run.stop());
    }

    /// Takes a free slot for a job that is not active here.
    fn reserve(self: &Arc<Self>, id: JobId, kind: JobKind) -> Option<Registration> {
        let mut active = self.active.lock();
        let is_full = active.values().filter(|other| other.kind == kind && other.slot.is_some()).count() >= kind.slots();
        if is_full || self.is_draining() || active.contains_key(&id) {
            return None;
        }
        let slot = (0..SLOTS_MAX as u16).map(Some).find(|slot| active.values().all(|other| other.slot != *slot))?;
        active.insert(id, Active { kind, slot, run: None });
        Some(Registration { jobs: self.clone(), id, slot })
    }

    /// Claims and runs a job in a new task, if this node has room for it.
    fn start(self: &Arc<Self>, id: JobId, kind: JobKind) -> Option<JoinHandle<()>> {
        let (tasks, handler) = (self.tasks.get()?.clone(), self.handlers.lock().get(&kind)?.clone());
        let registration = self.reserve(id, kind)?;
        Some(tasks.clone().spawn(async move {
            match registration.jobs.claim(id, registration.slot).await {
                Ok(Some(run)) => {
                    // A task of its own, because the handler may compute for long on a thread of low priority.
                    let work = tasks.spawn(work(handler, run.clone()));
                    let panicked = |_| Outcome::Error(SqlError::internal("the job failed: see the node's log"));
                    registration.jobs.supervise(&run, async { work.await.unwrap_or_else(panicked) }).await;
                }
                Ok(None) => {}
                Err(error) => tracing::debug!(job = %id, %error, "a job could not be claimed"),
            }
            drop(registration);
        }))
    }

    async fn claim(&self, id: JobId, slot: Option<u16>) -> Result<Option<Arc<Run>>> {
        let (store, is_claimed) = (self.store(), AtomicBool::new(false));
        let claim = |_, job: &mut Option<Job>| {
            let claims = job.as_mut().is_some_and(|job| job.claim((self.kv.node(), slot), self.kv.now().as_raw(), self.now()));
            is_claimed.store(claims, Ordering::Relaxed);
            Ok(())
        };
        let job = store.update(id, &claim).await?.filter(|_| is_claimed.load(Ordering::Relaxed));
        let run = job.map(|job| Arc::new(Run::new(job, store)));
        self.active.lock().entry(id).and_modify(|active| active.run.clone_from(&run));
        Ok(run)
    }

    /// Stores the reports of a run until it ends, and then its outcome.
    async fn supervise(&self, run: &Run, ended: impl Future<Output = Outcome>) {
        let mut ended = std::pin::pin!(ended);
        let (id, mut stored) = (run.job.spec.id(), None);
        let outcome = loop {
            if let Ok(outcome) = timeout(REPORT_EVERY, &mut ended).await {
                break outcome;
            }
            let report = run.report.lock().clone();
            if stored.as_ref() != Some(&report) || run.confirmed.lock().elapsed() >= UNCONFIRMED_MAX {
                match update_own(run, &|job| report.store_in(job)).await {
                    Ok(Some(job)) if job.owner() == run.job.owner() && !job.must_stop() => stored = Some(report),
                    Ok(_) => run.stop(),
                    Err(error) => tracing::debug!(job = %id, %error, "the progress of a job could not be stored"),
                }
            }
        };
        if let (Outcome::Error(error), Some(_)) = (&outcome, run.job.slot) {
            self.failed_runs.fetch_add(1, Ordering::Relaxed);
            if run.job.error != Some(error.into()) {
                // The message may quote rows.
                tracing::warn!(job = %id, kind = run.job.spec.kind.name(), code = %error.code, "a job has failed; SHOW JOBS has its error");
            }
        }
        let report = run.report.lock().clone();
        for _ in 0..END_ATTEMPTS {
            match update_own(run, &|job| report.end_run(job, &outcome, self.now())).await {
                Ok(_) => return,
                Err(error) => tracing::debug!(job = %id, %error, "the end of a job's run could not be stored"),
            }
            sleep(REPORT_EVERY).await;
        }
    }
}

/// Edits the record if the run still owns it, and returns the record either way.
async fn update_own(run: &Run, edit: &(dyn Fn(&mut Job) + Sync)) -> Result<Option<Job>> {
    let edit_own = |_, job: &mut Option<Job>| {
        job.iter_mut().filter(|job| job.owner() == run.job.owner()).for_each(edit);
        Ok(())
    };
    run.store.update(run.job.spec.id(), &edit_own).await
}

async fn work(handler: Arc<dyn Handler>, run: Arc<Run>) -> Outcome {
    run.cancel_token().attach();
    match run.fenced(if run.job.is_cleaning_up() { handler.clean_up(&run) } else { handler.run(&run) }).await {
        Ok(()) => Outcome::Done,
        Err(_) if run.is_stopped() => Outcome::Interrupted,
        Err(error) => Outcome::Error(error),
    }
}
