//! Carries the allocator's answers out, for the ranges whose lease this node holds.
//!
//! A pass looks at every such range, every `interval` and whenever the registry has news. Decisions of one pass see each other's
//! effects on the nodes' loads (`forecast`), so that a hundred ranges in need do not all choose the emptiest node. A few steps run at once, each range
//! only one (`steps`); a step that fails makes its range wait, longer each time. Moves that are not urgent are rationed (`budget`).
//!
//! The queue also reads what tables want of their ranges, every few seconds and whenever it is told to, and tells the store.
//!
//! **Splits by load.** A range that is asked for more than [`QueueOptions::split_requests`] for [`QueueOptions::split_after`] is split where that halves its load
//! ([`crate::load_pattern`]), and balance then parts the halves. Not where no other node can take one, and not where one gateway asks for nearly all: its node leads the range, or
//! soon will, and transactions over two ranges cost more than those over one.
//!
//! **Merges.** A range that is small and has been quiet for long ([`RangeAdmin::wants_merge`]) becomes a part of the range to its left, if that is, too, and if nobody wants the border
//! between them: the tables above, or somebody who asked for it (`SPLIT AT`). One at a time, and only while every node is well.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::Weak;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use meridian_clock::controls::Control;
use meridian_clock::{Entropy, Rng, TaskGroup};
use meridian_storage::key::TABLE_PREFIX;
use meridian_storage::{Span, Version};
use parking_lot::Mutex;
use rand::Rng as _;
use tokio::sync::watch;
use tokio::time::Instant;

use super::budget::{Budget, Priority};
use super::forecast::Forecast;
use super::merge_schedule::MergeSchedule;
use super::removal_gate::RemovalGate;
use super::status::PlacementStatus;
use super::steps::{Planned, Running, Step};
use crate::addressing::may_split_at;
use crate::allocator::balance::{Footprint, Stores};
use crate::allocator::demand::{Demand, Workload};
use crate::allocator::readers::ReaderTable;
use crate::allocator::{Action, Candidate, Policy, Why, decide, one_per_locality, system_voters};
use crate::api::{AdminError, NodeId, RangeAdmin, RangeDescriptor, RangeId, SystemError};
use crate::load_pattern::{LoadPattern, SPLIT_REQUESTS};
use crate::registry::{Duty, Health, NodeLoad, Registry};
use crate::span_config::borders::border_rows;
use crate::span_config::{Wishes, chosen_rows, is_system_key, span_config_rows};

/// How long a pass waits for one step before it starts the next.
const STEP_WAIT: Duration = Duration::from_secs(1);
/// Passes keep this distance for each range, up to a few intervals, so that they take a small share of a processor.
const PAUSE_PER_RANGE: Duration = Duration::from_micros(100);

/// How the queue works.
#[derive(Clone, Copy, Debug)]
pub struct QueueOptions {
    /// What is wanted.
    pub policy: Policy,
    /// Between two passes without news, and between two passes that balance: several heartbeats.
    pub interval: Duration,
    /// Steps that run at once.
    pub concurrency: usize,
    /// A step that takes longer is given up (the change may still happen; the next pass sees).
    pub step_deadline: Duration,
    /// Most moves per pass for balance only, of replicas and of leases each. A node with hundreds of leases moves more of them.
    pub balance_moves: u64,
    /// First and longest pause of a range whose step failed.
    pub retry_min: Duration,
    /// See `retry_min`.
    pub retry_max: Duration,
    /// Between two looks at what tables want of their ranges.
    pub look: Duration,
    /// A range that is asked for more often than this in a second is split by load; 0: none is.
    pub split_requests: u64,
    /// For so long it must have been.
    pub split_after: Duration,
    /// Between two looks for a range to merge: each costs flushes on all of its nodes, so that they are rationed.
    pub merge_look: Duration,
}

impl Default for QueueOptions {
    fn default() -> Self {
        QueueOptions {
            policy: Policy::default(),
            interval: Duration::from_secs(1),
            concurrency: 4,
            step_deadline: Duration::from_secs(120),
            balance_moves: 8,
            retry_min: Duration::from_millis(200),
            retry_max: Duration::from_secs(30),
            look: Duration::from_secs(5),
            split_requests: SPLIT_REQUESTS,
            split_after: Duration::from_secs(10),
            merge_look: Duration::from_secs(5),
        }
    }
}

/// What tables want of their ranges, as it is stored.
struct StoredWishes {
    wishes: Wishes,
    most_voters: usize,
    /// The voters of system ranges with which the wishes to follow were last derived.
    system_voters: Option<usize>,
}

/// One node's placement.
pub struct ReplicateQueue {
    admin: Arc<dyn RangeAdmin>,
    registry: Arc<Registry>,
    us: NodeId,
    options: QueueOptions,
    tasks: TaskGroup,
    running: Running,
    /// Ranges whose last step failed: when they may be tried again, and the pause after that.
    waiting: Mutex<BTreeMap<RangeId, (Instant, Duration)>>,
    /// The [`Forecast::signature`] under which the last pass wanted nothing: until it changes there is nothing to decide, so that ten thousand quiet
    /// ranges cost a pass next to nothing.
    settled: Mutex<Option<u64>>,
    /// What is asked of the ranges whose lease this node holds. Those that are asked anything are looked at in every pass.
    workload: Mutex<Workload>,
    /// Locked after `workload`.
    readers: Mutex<ReaderTable>,
    /// Leases given to where their load comes from.
    followed: AtomicU64,
    /// `None` until they have been read.
    stored_wishes: Mutex<Option<StoredWishes>>,
    /// The wishes to follow.
    wishes: Mutex<Arc<Wishes>>,
    /// Raised after each change of them.
    wishes_version: AtomicU64,
    /// Ranges that are asked for more than their share: since when, and when that was last seen.
    hot: Mutex<BTreeMap<RangeId, (Instant, Instant)>>,
    /// Ranges split by load.
    halved: AtomicU64,
    merges: Mutex<MergeSchedule>,
    removals: Mutex<RemovalGate>,
    /// No move for balance before this: heartbeats must have carried the effect of the last ones.
    balance_due: Mutex<Instant>,
    /// The leases that this node held at the last pass, and whether their arrival has put off the next moves for balance.
    arrivals: Mutex<(u64, bool)>,
    rng: Mutex<Rng>,
}

impl ReplicateQueue {
    /// Starts the queue of node `us`, in `tasks`. It ends when the last handle is dropped.
    pub fn start(
        admin: Arc<dyn RangeAdmin>,
        registry: Arc<Registry>,
        us: NodeId,
        options: QueueOptions,
        entropy: &Entropy,
        tasks: &TaskGroup,
    ) -> Arc<Self> {
        let changes = registry.changes();
        registry.set_policy(options.policy);
        let rng = Mutex::new(entropy.fork("replicate queue").rng());
        let queue = Arc::new(ReplicateQueue {
            admin,
            registry,
            us,
            options,
            tasks: tasks.clone(),
            running: Running::default(),
            waiting: Mutex::default(),
            settled: Mutex::default(),
            workload: Mutex::new(Workload::new(Instant::now())),
            readers: Mutex::new(ReaderTable::new(Instant::now())),
            followed: AtomicU64::new(0),
            wishes: Mutex::default(),
            wishes_version: AtomicU64::new(0),
            stored_wishes: Mutex::default(),
            hot: Mutex::default(),
            halved: AtomicU64::new(0),
            merges: Mutex::new(MergeSchedule::new(options.merge_look, Instant::now())),
            removals: Mutex::default(),
            balance_due: Mutex::new(Instant::now()),
            arrivals: Mutex::default(),
            rng,
        });
        tasks.spawn(passes(Arc::downgrade(&queue), changes));
        tasks.spawn(looks(Arc::downgrade(&queue), options.look));
        queue
    }

    /// The status of the ranges whose lease this node holds now.
    pub fn status(&self) -> PlacementStatus {
        let (wishes, ranges) = (self.wishes.lock().clone(), self.admin.leaseholder_ranges());
        PlacementStatus::of(&ranges, &self.registry.placement_statuses(), &self.options.policy, &wishes, self.us)
    }

    /// How many leases this node has given to where most of their requests come from.
    pub fn leases_followed(&self) -> u64 {
        self.followed.load(Ordering::Relaxed)
    }

    /// How many ranges this node has split because of their load.
    pub fn ranges_halved(&self) -> u64 {
        self.halved.load(Ordering::Relaxed)
    }

    /// Learns what tables want of their ranges.
    async fn look(&self) {
        self.removals.lock().begin_read();
        let Some(stored) = self.read_wishes().await.map(Wishes::with_defaults) else { return };
        self.store_wishes(stored);
        if self.removals.lock().finish_read() {
            self.registry.tell_news();
        }
    }

    fn store_wishes(&self, stored: Wishes) {
        let mut known = self.stored_wishes.lock();
        if known.as_ref().is_none_or(|known| known.wishes != stored) {
            tracing::info!(spans = stored.all().count(), "the placement wishes of tables have changed");
            *known = Some(StoredWishes { most_voters: stored.most_voters(), wishes: stored, system_voters: None });
            drop(known);
            self.update_wishes(&self.registry.placement_statuses());
            self.registry.tell_news();
        }
    }

    /// Derives the wishes to follow from the stored ones and the number of nodes. Returns whether the stored ones are known.
    fn update_wishes(&self, nodes: &[Candidate]) -> bool {
        let (mut stored, policy) = (self.stored_wishes.lock(), &self.options.policy);
        let Some(stored) = stored.as_mut() else { return false };
        let is_raised = policy.replication_factor > 1 && self.is_at(Version::LARGE_CLUSTERS) && !Control::SystemReplication.is_off();
        let voters = if is_raised { system_voters(nodes, policy, stored.most_voters) } else { 0 };
        if stored.system_voters.replace(voters) != Some(voters) {
            let wishes = Arc::new(stored.wishes.with_system_voters(voters, policy.replication_factor));
            self.admin.heed(wishes.clone());
            *self.wishes.lock() = wishes;
            self.wishes_version.fetch_add(1, Ordering::SeqCst);
        }
        true
    }

    fn is_at(&self, version: Version) -> bool {
        self.registry.version().allows(version)
    }

    /// `None`: they cannot be read now.
    async fn read_wishes(&self) -> Option<Wishes> {
        let kv = self.registry.kv().ok().filter(|_| self.registry.version().allows(Version::NEGOTIATED));
        // Before that version nobody can have written any.
        let Some(kv) = kv else { return Some(Wishes::default()) };
        let read = async {
            let wishes = Wishes::of_rows(&kv.scan(span_config_rows()).await?).with_borders(&kv.scan(border_rows(&Span::all())).await?);
            let chosen = if wishes.has_local_reads() { kv.scan(chosen_rows()).await? } else { Vec::new() };
            Ok::<_, SystemError>(wishes.with_chosen(&chosen))
        };
        match read.await {
            Ok(wishes) => Some(wishes),
            Err(error) => {
                tracing::debug!(%error, "what tables want of their ranges is looked up later");
                None
            }
        }
    }

    /// Returns the pause before the next pass.
    async fn pass(self: &Arc<Self>) -> Duration {
        let (mut ranges, interval) = (self.admin.leaseholder_ranges(), self.options.interval);
        // A pass that found work is followed by another one soon: most ranges need more than one step.
        let for_ranges = PAUSE_PER_RANGE * ranges.len() as u32;
        let (short_pause, interval) = (for_ranges.clamp(interval / 10, interval), for_ranges.clamp(interval, interval * 3));
        let (asked, mut forecast) = self.exchange_loads(&ranges);
        let knows_wishes = self.update_wishes(&forecast.nodes);
        if !knows_wishes {
            // A process that has just begun does not know yet where rows may not be.
            ranges.retain(|range| range.span.end[..] <= [TABLE_PREFIX][..]);
        }
        let signature = forecast.signature(&ranges) ^ self.wishes_version.load(Ordering::SeqCst);
        let merge = self.next_merge(&ranges, &forecast.nodes);
        if *self.settled.lock() == Some(signature) {
            ranges.retain(|range| asked.binary_search(&range.id).is_ok());
            if ranges.is_empty() && merge.is_none() {
                return interval;
            }
        }
        let (mut steps, settled) = self.decide(&ranges, &mut forecast);
        *self.settled.lock() = (settled && knows_wishes).then_some(signature);
        // Where something else is to be done, that comes first.
        let merge = merge.filter(|_| steps.is_empty() && self.running.is_empty());
        steps.extend(merge.map(|range| Planned { range, step: Step::Merge, footprint: Footprint::default() }));
        let pause = if steps.is_empty() { interval } else { short_pause };
        self.start_steps(steps).await;
        pause
    }

    /// Reports this node's load, and learns that of all. Also returns the ranges whose demand may have changed.
    fn exchange_loads(&self, ranges: &[Arc<RangeDescriptor>]) -> (Vec<RangeId>, Forecast) {
        let (mut asked, requests) = {
            let mut workload = self.workload.lock();
            let asked = workload.note(Instant::now(), ranges, self.admin.take_requests());
            workload.note_groups(self.admin.take_group_requests());
            (asked, workload.per_second())
        };
        let follower_reads = self.admin.take_follower_reads();
        self.readers.lock().update(Instant::now(), ranges, &follower_reads);
        asked.extend(follower_reads.keys().map(|(range, _)| *range));
        asked.sort_unstable();
        // Beside nodes of older releases only those figures are balanced that they know too.
        let requests = if self.is_at(Version::NEGOTIATED) { requests } else { 0 };
        let usage = if self.is_at(Version::LARGE_CLUSTERS) { self.admin.usage() } else { None };
        let usage = usage.map(|usage| usage.with_leases(ranges.iter().map(|range| &range.span.start[..])));
        self.registry.set_load(NodeLoad { replicas: self.admin.replica_count(), leases: ranges.len() as u64 }, requests);
        let nodes = self.registry.placement_statuses();
        let (stores, copysets) = (Stores::new(self.registry.exchange_usage(usage), &nodes), self.registry.copysets());
        (asked, Forecast { localities: one_per_locality(&nodes), nodes, stores, copysets, us: self.us })
    }

    /// The steps of this pass, the most urgent first; and whether nothing is wanted at all, now or when a pause is over.
    fn decide(&self, ranges: &[Arc<RangeDescriptor>], forecast: &mut Forecast) -> (Vec<Planned>, bool) {
        // Locked first: the wishes are then at least as new as the gate says.
        let mut removals = self.removals.lock();
        removals.retain(ranges);
        let (now, wishes, running) = (Instant::now(), self.wishes.lock().clone(), self.running.all());
        let (mut waiting, workload, readers) = (self.waiting.lock(), self.workload.lock(), self.readers.lock());
        waiting.retain(|id, _| ranges.binary_search_by_key(id, |range| range.id).is_ok());
        running.values().for_each(|planned| forecast.foresee(planned, 0));
        let mut budget = self.budget(&forecast.peers(), now);
        let (mut urgent, mut rationed, mut settled) = (Vec::new(), Vec::new(), true);
        for range in ranges {
            if running.contains_key(&range.id) || waiting.get(&range.id).is_some_and(|(until, _)| *until > now) {
                settled = false;
                continue;
            }
            let demand = workload.of(range.id);
            let footprint = Footprint::new(&range.span.start, self.admin.range_bytes(range.id));
            let (step, gap) = match self.split_of(range, &wishes, &forecast.nodes, demand.as_ref(), now) {
                Some(split) => (split, 0),
                None => {
                    let (wish, demand) = (wishes.at(&range.span.start), workload.with_group(range.id, self.us));
                    let decision =
                        decide(range, footprint, wish, demand.as_ref(), readers.of(range.id), forecast.view(&self.options.policy));
                    (Step::Place(decision.action), decision.gap)
                }
            };
            if matches!(step, Step::Place(Action::Nothing)) {
                continue;
            }
            settled = false;
            if matches!(step, Step::Place(Action::Remove(_))) && !removals.allows(range) {
                self.admin.wishes_changed().notify_one();
                continue;
            }
            let planned = Planned { range: range.id, step, footprint };
            let Some(priority) = budget.admit(&planned, gap) else { continue };
            forecast.foresee(&planned, demand.as_ref().map_or(0, Demand::per_second));
            let is_first = is_system_key(&range.span.start) && priority == Priority::Urgent;
            let steps = if priority == Priority::Urgent { &mut urgent } else { &mut rationed };
            steps.insert(if is_first { 0 } else { steps.len() }, planned);
        }
        urgent.extend(rationed);
        (urgent, settled)
    }

    /// Whether a range is to be split, rather than placed as it is.
    fn split_of(
        &self,
        range: &RangeDescriptor,
        wishes: &Wishes,
        nodes: &[Candidate],
        demand: Option<&Demand>,
        now: Instant,
    ) -> Option<Step> {
        if range.replicas.iter().any(|replica| !replica.role.stands()) {
            return None;
        }
        if let Some(key) = wishes.border_in(&range.span) {
            return Some(Step::Border(key));
        }
        let version = self.registry.version().get();
        self.is_too_hot(range.id, nodes, demand?, now).then(|| self.admin.load_shape(range.id)).flatten().and_then(|shape| match shape {
            LoadPattern::Halves(key) if range.span.contains(&key) && key > range.span.start && may_split_at(&key, version) => {
                Some(Step::Halve(key))
            }
            shape => {
                tracing::info!(range = %range.id, ?shape, "a range gets far more requests than its share, and no split would halve them");
                None
            }
        })
    }

    /// Whether a range has been asked for more than its share for long enough, by gateways that would gain by a split.
    fn is_too_hot(&self, range: RangeId, nodes: &[Candidate], demand: &Demand, now: Instant) -> bool {
        let (most, after) = (self.options.split_requests, self.options.split_after);
        let mut hot = self.hot.lock();
        let (all, busiest) = (demand.0.values().sum::<u64>(), demand.0.values().max().copied().unwrap_or(0));
        let alone = nodes.iter().filter(|node| node.health == Health::Live).count() < 2;
        if most == 0 || demand.per_second() <= most || alone || busiest * 4 > all * 3 {
            hot.remove(&range);
            return false;
        }
        // One that was led elsewhere meanwhile begins anew.
        hot.retain(|_, (_, seen)| now.saturating_duration_since(*seen) < after);
        let (since, seen) = hot.entry(range).or_insert((now, now));
        *seen = now;
        let due = now.saturating_duration_since(*since) >= after;
        if due {
            *since = now;
        }
        due
    }

    /// A range that had better be one with its left neighbour.
    fn next_merge(&self, ranges: &[Arc<RangeDescriptor>], nodes: &[Candidate]) -> Option<RangeId> {
        let (now, wishes) = (Instant::now(), self.wishes.lock().clone());
        // Who is gone for good stays on the list. A merge asks all members of its ranges anyway.
        let is_well = |node: &Candidate| node.health == Health::Dead || node.health == Health::Live && node.duty == Duty::Serving;
        if !self.registry.version().allows(Version::NEGOTIATED) || !nodes.iter().all(is_well) {
            return None;
        }
        let stands = |range: &RangeDescriptor| range.replicas.iter().all(|replica| replica.role.stands());
        let may = |range: &RangeDescriptor| stands(range) && !wishes.wants_border(&range.span.start);
        let candidates = ranges.iter().filter(|range| may(range)).map(|range| range.id);
        self.merges.lock().next(now, candidates, |range| self.admin.wants_merge(range))
    }

    async fn merge(&self, range: RangeId) {
        match tokio::time::timeout(self.options.step_deadline, self.admin.merge(range)).await {
            Ok(Ok(true)) => return tracing::info!(%range, "a small and quiet range was merged into its neighbour"),
            Ok(Ok(false)) => return self.merges.lock().declined(range, Instant::now()),
            Ok(Err(error)) => tracing::info!(%range, %error, "a small and quiet range could not be merged yet"),
            Err(_) => tracing::info!(%range, "merging a range takes too long"),
        }
        self.merges.lock().failed(range, Instant::now());
    }

    /// What this pass may do. Moves for balance wait until heartbeats have carried the effect of the last ones.
    fn budget(&self, nodes: &[Candidate], now: Instant) -> Budget {
        let (mut rng, mut due) = (self.rng.lock(), self.balance_due.lock());
        let budget = Budget::new(self.options.concurrency, self.running.large_copies());
        let (leases, mut arrivals) =
            (nodes.iter().find(|node| node.id == self.us).map_or(0, |node| node.load.leases), self.arrivals.lock());
        // The load of a node that has just given leases to this one still counts them. Once only, since a table may keep splitting.
        if std::mem::replace(&mut arrivals.0, leases) < leases && now >= *due && !std::mem::replace(&mut arrivals.1, true) {
            *due = now + self.options.interval / 2;
        }
        if now < *due {
            return budget;
        }
        arrivals.1 = false;
        *due = now + self.options.interval.mul_f64(rng.random_range(0.75..1.25));
        budget.with_balance(nodes, self.us, self.options.balance_moves, rng.random())
    }

    /// Starts steps in order, a few at a time, for one interval. A step that takes long goes on beside later passes.
    async fn start_steps(self: &Arc<Self>, steps: Vec<Planned>) {
        let (until, concurrency) = (Instant::now() + self.options.interval, self.options.concurrency.max(1));
        let start = |planned: Planned| async move {
            if Instant::now() >= until || !self.running.insert(&planned, concurrency) {
                return;
            }
            let queue = self.clone();
            let task = self.tasks.spawn(async move {
                match planned.step {
                    Step::Merge => queue.merge(planned.range).await,
                    step => queue.change(planned.range, step).await,
                }
                queue.running.remove(planned.range);
            });
            _ = tokio::time::timeout(STEP_WAIT, task).await;
        };
        futures::stream::iter(steps).for_each_concurrent(concurrency, start).await;
    }

    async fn change(&self, range: RangeId, step: Step) {
        let change = async {
            match &step {
                Step::Border(key) | Step::Halve(key) => self.admin.split(range, key.clone()).await,
                Step::Merge => Ok(()),
                Step::Place(action) => match *action {
                    Action::Nothing => Ok(()),
                    Action::Finish => self.admin.change_replicas(range, None, None).await,
                    Action::Add(node) => self.admin.change_replicas(range, Some(node), None).await,
                    Action::AddNonVoter(node) => self.admin.add_non_voter(range, node).await,
                    Action::Remove(node) => self.admin.change_replicas(range, None, Some(node)).await,
                    Action::Replace { add, remove, .. } => self.admin.change_replicas(range, Some(add), Some(remove)).await,
                    Action::TransferLease { to, .. } => self.admin.transfer_lease(range, to).await,
                },
            }
        };
        match tokio::time::timeout(self.options.step_deadline, change).await {
            Ok(Ok(())) => {
                tracing::info!(%range, ?step, "placement step done");
                self.waiting.lock().remove(&range);
                match step {
                    Step::Place(Action::TransferLease { why: Why::Load, .. }) => _ = self.followed.fetch_add(1, Ordering::Relaxed),
                    Step::Halve(_) => _ = self.halved.fetch_add(1, Ordering::Relaxed),
                    _ => {}
                }
            }
            // The lease has moved: the range is somebody else's.
            Ok(Err(AdminError::NotLeaseholder(_))) => {}
            Ok(Err(error)) => self.postpone(range, &step, &error.to_string()),
            Err(_) => self.postpone(range, &step, "it takes too long"),
        }
    }

    fn postpone(&self, range: RangeId, step: &Step, error: &str) {
        let mut waiting = self.waiting.lock();
        let pause = waiting.get(&range).map_or(self.options.retry_min, |(_, pause)| *pause);
        let jittered = pause.mul_f64(self.rng.lock().random_range(0.75..1.25));
        waiting.insert(range, (Instant::now() + jittered, (pause * 2).min(self.options.retry_max)));
        tracing::warn!(%range, ?step, "placement step failed, again in {jittered:?}: {error}");
    }
}

async fn looks(queue: Weak<ReplicateQueue>, interval: Duration) {
    let Some(changed) = queue.upgrade().map(|queue| queue.admin.wishes_changed()) else { return };
    loop {
        let pause = {
            let Some(queue) = queue.upgrade() else { return };
            queue.look().await;
            let has_looked = queue.stored_wishes.lock().is_some();
            if has_looked { queue.registry.poll_period(interval) } else { interval / 10 }
        };
        tokio::select! {
            biased;
            () = changed.notified() => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
}

async fn passes(queue: Weak<ReplicateQueue>, mut changes: watch::Receiver<u64>) {
    loop {
        let pause = {
            let Some(queue) = queue.upgrade() else { return };
            queue.pass().await
        };
        tokio::select! {
            biased;
            changed = changes.changed() => {
                if changed.is_err() {
                    return;
                }
            }
            () = tokio::time::sleep(pause) => {}
        }
    }
}

impl fmt::Debug for ReplicateQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReplicateQueue").field("us", &self.us).field("options", &self.options).finish_non_exhaustive()
    }
}
