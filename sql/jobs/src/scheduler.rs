//! The scheduler: it keeps the records equal to the handlers' definitions, offers due jobs to runners, and ends the runs of lost nodes.
//!
//! A pass reads two local keys, and all records only if one has changed. It sends one message to each node that owns a job or is offered one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use meridian_clock::{TaskGroup, heavy};
use meridian_txn::api::{NodeId, NodeInfo};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::CatalogStore;
use crate::error::Result;
use crate::kind::{JobId, JobKind};
use crate::record::{Command, Job, JobSpec, Outcome, State};
use crate::runner::{Assignment, Handler, Jobs};
use crate::schedule::{Micros, Schedule, between};
use crate::store::{Records, Store, revision_key};

/// The longest and the shortest pause between two passes.
const PASS_EVERY: Duration = Duration::from_millis(500);
const PASS_PAUSE_MIN: Duration = Duration::from_millis(50);
/// A due job is offered to one node for so long, and then to the next one.
const OFFER_FOR: Duration = Duration::from_secs(1);
/// How long the scheduler waits for a runner's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// A node loses its jobs after so long without an answer: the first time if it also misses its heartbeats, and the second otherwise.
const SILENCE_MAX: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(30));
/// The pause after a handler has failed to list its jobs.
const DEFINITIONS_RETRY: Duration = Duration::from_secs(2);
/// Records that one transaction changes.
const BATCH_MAX: usize = 500;
/// Finished jobs that are kept, and for how long.
const HISTORY_MAX: usize = 1000;
const HISTORY_AGE_MAX: Duration = Duration::from_secs(14 * 24 * 3600);
/// A job that has been due for so long is overdue.
const OVERDUE_AFTER: Duration = Duration::from_secs(300);

/// Carries the scheduler's messages.
#[async_trait]
pub trait Peers: Send + Sync {
    /// Returns the result of [`Jobs::answer`] on another node.
    async fn assign(&self, node: NodeId, assignment: &Assignment) -> Option<Vec<JobId>>;
}

/// The cluster's unfinished jobs. All counts are zero on a node that is not the scheduler.
#[derive(Clone, Copy, Debug, Default)]
pub struct JobCounts {
    /// Jobs that have an owner.
    pub running: u64,
    /// Jobs that a user has paused.
    pub paused: u64,
    /// Jobs whose last run failed, and that are not paused.
    pub failing: u64,
    /// Jobs that have been due for five minutes.
    pub overdue: u64,
}

impl Jobs {
    /// Runs jobs in `tasks`, and schedules them whenever that is this node's turn. Never returns. Only the first call does anything.
    pub async fn serve(self: &Arc<Self>, tasks: &TaskGroup, catalog: &CatalogStore, peers: &dyn Peers) {
        if self.tasks.set(tasks.clone()).is_err() {
            return std::future::pending().await;
        }
        loop {
            sleep(PASS_EVERY).await;
            let handlers = self.handlers.lock().clone();
            let scheduler = Scheduler { jobs: self, store: self.store(), catalog, peers, handlers, defined: Mutex::default() };
            tokio::select! {
                biased;
                () = scheduler.run() => *self.scheduled.lock() = Arc::default(),
                () = scheduler.follow_all_definitions() => {}
            }
        }
    }

    /// Counts the jobs as the scheduler last saw them.
    pub fn counts(&self) -> JobCounts {
        let (records, now) = (self.scheduled.lock().clone(), self.now());
        let count = |is_counted: &dyn Fn(&Job) -> bool| records.values().filter(|job| !job.is_finished() && is_counted(job)).count() as u64;
        JobCounts {
            running: count(&|job| job.state == State::Running),
            paused: count(&|job| job.is_paused),
            failing: count(&|job| job.failures > 0 && !job.is_paused),
            overdue: count(&|job| job.next_run().is_some_and(|due| between(due, now) >= OVERDUE_AFTER)),
        }
    }

    /// A job as the scheduler last saw it; `None` on other nodes.
    pub fn as_scheduled(&self, id: JobId) -> Option<Job> {
        self.scheduled.lock().get(&id).cloned()
    }
}

/// What the handlers have answered.
#[derive(Default)]
struct Defined {
    jobs: BTreeMap<JobKind, BTreeMap<JobId, JobSpec>>,
    /// The stored revision of the definitions, as the last pass read it.
    revision: Option<Bytes>,
}

struct Scheduler<'a> {
    jobs: &'a Arc<Jobs>,
    store: Store,
    catalog: &'a CatalogStore,
    peers: &'a dyn Peers,
    handlers: BTreeMap<JobKind, Arc<dyn Handler>>,
    defined: Mutex<Defined>,
}

/// What one pass leaves to the next.
#[derive(Default)]
struct PassState {
    /// The revision of [`Jobs::scheduled`], once it has been read.
    revision: Option<Option<Bytes>>,
    /// Since when each node has not answered.
    silent: BTreeMap<NodeId, Instant>,
}

impl Scheduler<'_> {
    fn is_current(&self) -> bool {
        self.jobs.kv.has_lease_of(&revision_key()) && self.handlers.len() == self.jobs.handlers.lock().len()
    }

    /// Returns when this node's turn has ended.
    async fn run(&self) {
        let mut state = PassState::default();
        while self.is_current() {
            let outcome = self.pass(&mut state).await;
            heavy::leave();
            let pause = outcome.inspect_err(|error| tracing::debug!(%error, "jobs are scheduled later")).unwrap_or(PASS_EVERY);
            sleep(PASS_PAUSE_MIN).await;
            _ = timeout(pause.saturating_sub(PASS_PAUSE_MIN), self.jobs.changed.notified()).await;
        }
    }

    /// Returns the pause before the next pass.
    async fn pass(&self, state: &mut PassState) -> Result<Duration> {
        let revisions = self.store.revisions().await?;
        self.defined.lock().revision = revisions.definitions;
        if state.revision.as_ref() != Some(&revisions.records) {
            let records = self.store.list().await?;
            (*self.jobs.scheduled.lock(), state.revision) = (Arc::new(records), Some(revisions.records));
        }
        let (records, now) = (self.jobs.scheduled.lock().clone(), self.jobs.now());
        let changes = self.changed_definitions(&records, now);
        if !changes.is_empty() {
            return self.redefine(&changes, now).await.map(|()| Duration::ZERO);
        }
        let lost = self.assign(&records, &mut state.silent, now).await;
        if !lost.is_empty() {
            return self.take_away(&lost, &records).await.map(|()| Duration::ZERO);
        }
        self.resume_obsolete(&records).await?;
        let next = records.values().filter_map(Job::next_run).filter(|due| *due > now).min();
        Ok(next.map_or(PASS_EVERY, |due| between(self.jobs.now(), due).min(PASS_EVERY)))
    }

    async fn resume_obsolete(&self, records: &Records) -> Result<()> {
        for job in records.values().filter(|job| job.is_paused) {
            let is_obsolete =
                |catalog: &CatalogSnapshot| self.handlers.get(&job.spec.kind).is_some_and(|handler| handler.is_obsolete(job, catalog));
            // The cached catalog may be older than the job.
            if is_obsolete(&self.catalog.latest()) && is_obsolete(&*self.catalog.snapshot_at(self.jobs.kv.now()).await?) {
                self.jobs.command(job.spec.id(), Command::Resume, |_| true).await?;
            }
        }
        Ok(())
    }

    async fn follow_all_definitions(&self) {
        join_all(self.handlers.iter().map(|(kind, handler)| self.follow_definitions(*kind, &**handler))).await;
        std::future::pending().await
    }

    /// Asks a handler for its jobs after each change. Returns if it defines none.
    async fn follow_definitions(&self, kind: JobKind, handler: &dyn Handler) {
        let (kv, mut last) = (&self.jobs.kv, None);
        loop {
            let versions = (self.catalog.latest().stored.version, kv.version().get(), self.defined.lock().revision.clone());
            let is_fresh = |at: &Instant| handler.refresh_every().is_none_or(|period| at.elapsed() < period);
            if last.as_ref().is_none_or(|(seen, at)| *seen != versions || !is_fresh(at)) {
                match async { handler.definitions(&self.catalog.snapshot_at(kv.now()).await?).await }.await {
                    Ok(None) => return,
                    Ok(Some(specs)) => {
                        self.defined.lock().jobs.insert(kind, specs.into_iter().map(|spec| (spec.id(), spec)).collect());
                        self.jobs.changed.notify_one();
                        last = Some((versions, Instant::now()));
                    }
                    Err(error) => {
                        tracing::debug!(kind = kind.name(), %error, "the definitions of jobs are read later");
                        sleep(DEFINITIONS_RETRY).await;
                    }
                }
            }
            sleep(PASS_EVERY).await;
        }
    }

    /// Some jobs that differ from their definitions, or that have left the history. `None` removes a job.
    fn changed_definitions(&self, records: &Records, now: Micros) -> BTreeMap<JobId, Option<JobSpec>> {
        let defined = &self.defined.lock().jobs;
        let differs = |spec: &&JobSpec| records.get(&spec.id()).is_none_or(|job| job.spec != **spec || job.is_removed());
        let changed = defined.values().flat_map(BTreeMap::values).filter(differs).map(|spec| (spec.id(), Some(spec.clone())));
        let is_undefined = |job: &&Job| defined.get(&job.spec.kind).is_some_and(|specs| !specs.contains_key(&job.spec.id()));
        let undefined = records.values().filter(is_undefined).filter(|job| !job.is_removed());
        let mut history: Vec<&Job> = records.values().filter(|job| job.is_finished() && !defined.contains_key(&job.spec.kind)).collect();
        history.sort_unstable_by_key(|job| std::cmp::Reverse(job.finished));
        let recent = history.partition_point(|job| job.finished.is_some_and(|at| between(at, now) < HISTORY_AGE_MAX));
        let removed = undefined.chain(history.into_iter().skip(recent.min(HISTORY_MAX)));
        changed.chain(removed.map(|job| (job.spec.id(), None))).take(BATCH_MAX).collect()
    }

    async fn redefine(&self, changes: &BTreeMap<JobId, Option<JobSpec>>, now: Micros) -> Result<()> {
        let edit = |id, job: &mut Option<Job>| {
            match (job.as_mut(), changes.get(&id).and_then(Option::as_ref)) {
                (None, spec) => *job = spec.map(|spec| Job::new(spec.clone(), None, now)),
                // A job of the history may have been submitted again.
                (Some(job), None) if !job.is_finished() && !self.defined.lock().jobs.contains_key(&job.spec.kind) => {}
                (Some(job), spec) => job.redefine(spec, now),
            }
            Ok(())
        };
        self.store.update_all(&changes.keys().copied().collect::<Vec<_>>(), &edit).await.map(drop)
    }

    /// Sends each node its jobs and its offers. Returns the jobs whose owners do not run them.
    async fn assign(&self, records: &Records, silent: &mut BTreeMap<NodeId, Instant>, now: Micros) -> Vec<JobId> {
        let (own, started) = (self.jobs.kv.node(), Instant::now());
        let mut live = self.jobs.kv.nodes();
        live.retain(|node| node.live);
        let assignments = self.assignments(records, &live, now);
        let send = async |(node, assignment): (&NodeId, &Assignment)| match *node == own {
            true => Some(self.jobs.answer(assignment)),
            false => timeout(ANSWER_TIMEOUT, self.peers.assign(*node, assignment)).await.ok().flatten(),
        };
        let mut sending = Vec::new();
        for entry in &assignments {
            sending.push(send(entry));
        }
        let (answers, was_silent, mut lost) = (join_all(sending).await, std::mem::take(silent), Vec::new());
        for ((node, assignment), answer) in assignments.iter().zip(answers) {
            lost.extend(answer.unwrap_or_else(|| {
                let since = silent.entry(*node).or_insert(was_silent.get(node).copied().unwrap_or(started));
                let limit = if live.iter().any(|other| other.id == *node) { SILENCE_MAX.1 } else { SILENCE_MAX.0 };
                assignment.owned.iter().filter(|_| since.elapsed() >= limit).map(|(id, ..)| *id).collect()
            }));
        }
        lost
    }

    fn assignments(&self, records: &Records, live: &[NodeInfo], now: Micros) -> BTreeMap<NodeId, Assignment> {
        let (mut assignments, mut due) = (BTreeMap::<NodeId, Assignment>::new(), Vec::new());
        for (id, job) in records {
            if let Some((node, epoch)) = job.owner() {
                assignments.entry(node).or_default().owned.push((*id, epoch, job.must_stop()));
            }
            due.extend(job.next_run().filter(|due| *due <= now).map(|due| (due, job)));
        }
        due.sort_by_key(|(due, _)| *due);
        let (catalog, mut offers) = (self.catalog.latest(), BTreeMap::<JobKind, usize>::new());
        let own_region = live.iter().find(|node| node.id == self.jobs.kv.node()).and_then(|node| node.locality.tier("region"));
        for (since, job) in due {
            // Twice the slots, because the offers spread unevenly.
            if *offers.entry(job.spec.kind).and_modify(|count| *count += 1).or_default() >= 2 * job.spec.kind.slots() * live.len().max(1) {
                continue;
            }
            let regions = catalog.databases.get(&job.spec.database).and_then(|database| database.regions.as_ref());
            let node = choose_node(job, live, regions.map(|regions| regions.primary.as_str()).or(own_region), between(since, now));
            assignments.entry(node.unwrap_or(self.jobs.kv.node())).or_default().offered.push((job.spec.id(), job.spec.kind));
        }
        assignments
    }

    async fn take_away(&self, lost: &[JobId], records: &Records) -> Result<()> {
        let interrupt = |id, job: &mut Option<Job>| {
            let owner = records.get(&id).and_then(Job::owner);
            if let Some(job) = job.as_mut().filter(|job| owner.is_some() && job.owner() == owner) {
                tracing::info!(job = %id, kind = job.spec.kind.name(), node = ?job.node, "a job is taken from a node that no longer runs it");
                job.end_run(&Outcome::Interrupted, self.jobs.now());
            }
            Ok(())
        };
        self.store.update_all(lost, &interrupt).await.map(drop)
    }
}

/// The node that is offered a job which has been due for `waited`. The nodes take turns, those of `region` first.
fn choose_node(job: &Job, live: &[NodeInfo], region: Option<&str>, waited: Duration) -> Option<NodeId> {
    let mut ranked: Vec<&NodeInfo> = live.iter().collect();
    let spread = |node: &NodeInfo| job.spec.id().0.cast_unsigned().wrapping_add(u64::from(node.id.0));
    ranked.sort_by_key(|node| (node.locality.tier("region") != region, mix(spread(node))));
    // A continuous job may need a file or a host that only some nodes reach. It stays where it works, and moves on after a failure.
    let is_particular = job.spec.schedule == Schedule::Continuous || job.spec.kind.needs_files();
    let last = ranked.iter().position(|node| Some(node.id) == job.node).filter(|_| is_particular);
    let turn = last.map_or(0, |last| last + usize::from(job.failures > 0)) + waited.div_duration_f64(OFFER_FOR) as usize;
    Some(ranked[turn.checked_rem(ranked.len())?].id)
}

/// A hash that is the same on every node.
fn mix(value: u64) -> u64 {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    value.wrapping_mul(GOLDEN_RATIO).rotate_left(32).wrapping_mul(GOLDEN_RATIO)
}
