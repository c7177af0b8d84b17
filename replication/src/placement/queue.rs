//! Carries the allocator's answers out, for the ranges whose lease this node holds.
//!
//! A pass looks at every such range, every `interval` and whenever the registry has news. Decisions of one pass see each other's
//! effects on the nodes' loads, so that a hundred ranges in need do not all choose the emptiest node. A few steps run at once, each range
//! only one; a step that fails makes its range wait, longer each time. Moves for balance are rationed ([`ReplicateQueue::balance_budget`]): the
//! loads of other nodes are half a second old, and everybody moving at once would overshoot for ever. Leases that follow their load are not: where they go depends on
//! nobody else. Replicas that do are, to a few at once, and so are those that go where a table wants them.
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
use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;
use std::sync::Weak;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use meridian_clock::{Entropy, Rng, TaskGroup};
use meridian_storage::key::TABLE_PREFIX;
use meridian_storage::{Key, Span, Version};
use parking_lot::Mutex;
use rand::Rng as _;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::allocator::demand::{Demand, Workload};
use crate::allocator::fit::{Misfit, Wanted};
use crate::allocator::{Action, Candidate, Policy, Why, burden, fullness, next_action};
use crate::api::{AdminError, Locality, NodeId, RangeAdmin, RangeDescriptor, RangeId, ReplicaRole, SystemError};
use crate::load_pattern::{LoadPattern, SPLIT_REQUESTS};
use crate::registry::{Duty, Health, NodeLoad, Registry};
use crate::span_config::borders::border_rows;
use crate::span_config::{Wishes, span_config_rows};

/// A range that has asked its neighbour in vain does so again after so many looks for ranges to merge.
const MERGE_AGAIN: u32 = 24;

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
    /// Most moves per pass for balance only, of replicas and of leases each.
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

/// The ranges whose lease this node holds, counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PlacementStatus {
    /// All of them.
    pub ranges: u64,
    /// With fewer live voters than wanted.
    pub under_replicated: u64,
    /// With more voters than wanted.
    pub over_replicated: u64,
    /// With a voter on a node that is not live.
    pub impaired: u64,
    /// In the middle of a change: a learner or a joint configuration.
    pub changing: u64,
    /// With replicas, or the lease, elsewhere than a table wants them.
    pub misplaced: u64,
}

impl PlacementStatus {
    /// Name and value of every figure, for metrics.
    pub fn counters(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("leaseholder_ranges", self.ranges),
            ("under_replicated_ranges", self.under_replicated),
            ("over_replicated_ranges", self.over_replicated),
            ("impaired_ranges", self.impaired),
            ("changing_ranges", self.changing),
            ("misplaced_ranges", self.misplaced),
        ]
    }

    /// The status of these ranges, whose lease `us` holds.
    pub fn of(ranges: &[Arc<RangeDescriptor>], nodes: &[Candidate], policy: &Policy, wishes: &Wishes, us: NodeId) -> Self {
        let mut status = PlacementStatus { ranges: ranges.len() as u64, ..Default::default() };
        let live = |node: NodeId| nodes.iter().any(|candidate| candidate.id == node && candidate.health == Health::Live);
        for range in ranges {
            let wanted = Wanted::new(policy, wishes.at(&range.span.start));
            let voters = || range.replicas.iter().filter(|replica| replica.role == ReplicaRole::Voter);
            let live_voters = voters().filter(|replica| live(replica.node)).count();
            status.under_replicated += u64::from(live_voters < wanted.voters());
            status.over_replicated += u64::from(voters().count() > wanted.voters());
            status.impaired += u64::from(live_voters < voters().count());
            status.changing += u64::from(range.replicas.iter().any(|replica| !replica.role.stands()));
            status.misplaced += u64::from(is_misplaced(range, nodes, &wanted, us));
        }
        status
    }
}

/// Whether replicas or the lease of a range stand elsewhere than wanted, or some are missing there.
fn is_misplaced(range: &RangeDescriptor, nodes: &[Candidate], wanted: &Wanted<'_>, us: NodeId) -> bool {
    let holders = |role: ReplicaRole| {
        let of_role = range.replicas.iter().filter(move |replica| replica.role == role);
        of_role.filter_map(|replica| nodes.iter().find(|node| node.id == replica.node)).collect::<Vec<&Candidate>>()
    };
    let (voters, silent) = (holders(ReplicaRole::Voter), holders(ReplicaRole::NonVoter));
    let at: Vec<&Locality> = voters.iter().map(|node| &node.locality).collect();
    let beside: Vec<&Locality> = silent.iter().map(|node| &node.locality).collect();
    let lease = voters.iter().zip(wanted.lease_places(&at)).any(|(node, wanted)| node.id == us && !wanted);
    lease || silent.len() < wanted.others() || wanted.misfit(&at, &beside) != Misfit::default()
}

/// What is done about one range.
#[derive(Clone, Debug)]
enum Step {
    /// What the allocator says.
    Place(Action),
    /// It is split here, since tables want different things on both sides.
    Border(Key),
    /// It is split here, since that halves its load.
    Halve(Key),
    /// It becomes a part of its left neighbour.
    Merge,
}

/// One node's placement.
pub struct ReplicateQueue {
    admin: Arc<dyn RangeAdmin>,
    registry: Arc<Registry>,
    us: NodeId,
    options: QueueOptions,
    /// Ranges whose last step failed: when they may be tried again, and the pause after that.
    waiting: Mutex<BTreeMap<RangeId, (Instant, Duration)>>,
    /// The [`signature`] under which the last pass wanted nothing: until it changes there is nothing to decide, so that ten thousand quiet
    /// ranges cost a pass next to nothing.
    settled: Mutex<Option<u64>>,
    /// What is asked of the ranges whose lease this node holds. Those that are asked anything are looked at in every pass.
    workload: Mutex<Workload>,
    /// Leases given to where their load comes from.
    followed: AtomicU64,
    /// What tables want of their ranges.
    wishes: Mutex<Arc<Wishes>>,
    /// Whether that is known.
    looked: AtomicBool,
    /// Ranges that are asked for more than their share: since when, and when that was last seen.
    hot: Mutex<BTreeMap<RangeId, (Instant, Instant)>>,
    /// Ranges split by load.
    halved: AtomicU64,
    /// When it is time to look for ranges to merge, and which have asked their neighbours in vain.
    merges: Mutex<(Instant, BTreeMap<RangeId, Instant>)>,
    /// No move for balance before this: heartbeats must have carried the effect of the last ones.
    balance_due: Mutex<Instant>,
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
            waiting: Mutex::default(),
            settled: Mutex::default(),
            workload: Mutex::new(Workload::new(Instant::now())),
            followed: AtomicU64::new(0),
            wishes: Mutex::default(),
            looked: AtomicBool::new(false),
            hot: Mutex::default(),
            halved: AtomicU64::new(0),
            merges: Mutex::new((Instant::now(), BTreeMap::new())),
            balance_due: Mutex::new(Instant::now()),
            rng,
        });
        tasks.spawn(passes(Arc::downgrade(&queue), changes, options.interval));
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
        let Some(wishes) = self.read_wishes().await else { return };
        let is_first = !self.looked.swap(true, Ordering::Relaxed);
        if **self.wishes.lock() != wishes {
            tracing::info!(spans = wishes.all().count(), "the placement wishes of tables have changed");
            let wishes = Arc::new(wishes);
            self.admin.heed(wishes.clone());
            *self.wishes.lock() = wishes;
            *self.settled.lock() = None;
        } else if !is_first {
            return;
        }
        self.registry.tell_news();
    }

    /// `None`: they cannot be read now.
    async fn read_wishes(&self) -> Option<Wishes> {
        let kv = self.registry.kv().ok().filter(|_| self.registry.version().allows(Version::NEGOTIATED));
        // Before that version nobody can have written any.
        let Some(kv) = kv else { return Some(Wishes::default()) };
        let read = async { Ok::<_, SystemError>((kv.scan(span_config_rows()).await?, kv.scan(border_rows(&Span::all())).await?)) };
        match read.await {
            Ok((rows, borders)) => Some(Wishes::of_rows(&rows).with_borders(&borders)),
            Err(error) => {
                tracing::debug!(%error, "what tables want of their ranges is looked up later");
                None
            }
        }
    }

    /// Whether there was anything to do.
    async fn pass(&self) -> bool {
        let mut ranges = self.admin.leaseholder_ranges();
        let (asked, requests) = {
            let mut workload = self.workload.lock();
            let asked = workload.note(Instant::now(), &ranges, self.admin.take_requests());
            workload.note_groups(self.admin.take_group_requests());
            (asked, workload.per_second())
        };
        // Nodes of the release before do not say what they are asked for: beside them only numbers are balanced, as they do it.
        let requests = if self.registry.version().allows(Version::NEGOTIATED) { requests } else { 0 };
        self.registry.set_load(NodeLoad { replicas: self.admin.replica_count(), leases: ranges.len() as u64 }, requests);
        if !self.looked.load(Ordering::Relaxed) {
            // A process that has just begun does not know yet where rows may not be.
            ranges.retain(|range| range.span.end[..] <= [TABLE_PREFIX][..]);
        }
        let nodes = self.registry.placement_statuses();
        let signature = signature(&ranges, &nodes);
        let merge = self.next_merge(&ranges, &nodes);
        if *self.settled.lock() == Some(signature) {
            ranges.retain(|range| asked.binary_search(&range.id).is_ok());
            if ranges.is_empty() && merge.is_none() {
                return false;
            }
        }
        let (mut steps, settled) = self.decide(&ranges, nodes);
        *self.settled.lock() = settled.then_some(signature);
        // Where something else is to be done, that comes first.
        steps.extend(merge.filter(|_| steps.is_empty()).map(|range| (range, Step::Merge)));
        let busy = !steps.is_empty();
        let running = futures::stream::iter(steps).map(|(range, step)| self.carry_out(range, step));
        running.buffer_unordered(self.options.concurrency.max(1)).collect::<()>().await;
        busy
    }

    /// The steps of this pass, the most urgent first; and whether nothing is wanted at all, now or when a pause is over.
    fn decide(&self, ranges: &[Arc<RangeDescriptor>], mut nodes: Vec<Candidate>) -> (Vec<(RangeId, Step)>, bool) {
        let (now, wishes) = (Instant::now(), self.wishes.lock().clone());
        let (mut waiting, workload) = (self.waiting.lock(), self.workload.lock());
        waiting.retain(|id, _| ranges.iter().any(|range| range.id == *id));
        let mut budget = self.balance_budget(&nodes, now);
        // A pass waits for its steps, so what is urgent must not stand behind many copies.
        let (mut copies, mut splits) = (self.options.concurrency as u64, self.options.concurrency);
        let (mut urgent, mut balance, mut settled) = (Vec::new(), Vec::new(), true);
        for range in ranges {
            if waiting.get(&range.id).is_some_and(|(until, _)| *until > now) {
                settled = false;
                continue;
            }
            let demand = workload.of(range.id);
            if let Some(step) = self.split_of(range, &wishes, &nodes, demand.as_ref(), now) {
                settled = false;
                if let Some(left) = splits.checked_sub(1) {
                    splits = left;
                    urgent.push((range.id, step));
                }
                continue;
            }
            let (wish, requests) = (wishes.at(&range.span.start), demand.as_ref().map_or(0, Demand::per_second));
            let action = next_action(range, &nodes, &self.options.policy, wish, self.us, workload.with_group(range.id, self.us).as_ref());
            settled &= action == Action::Nothing;
            let left = match action {
                Action::Nothing => continue,
                Action::Replace { why: Why::Balance, .. } | Action::TransferLease { why: Why::StepAside, .. } => &mut budget.replicas,
                Action::TransferLease { why: Why::Balance, .. } => &mut budget.leases,
                Action::Replace { why: Why::Load | Why::Wish, .. } | Action::AddNonVoter(_) => &mut copies,
                Action::Finish | Action::Add(_) | Action::Remove(_) | Action::Replace { .. } | Action::TransferLease { .. } => {
                    urgent.push((range.id, Step::Place(action)));
                    foresee(&mut nodes, action, self.us, requests);
                    continue;
                }
            };
            let Some(less) = left.checked_sub(1) else { continue };
            *left = less;
            balance.push((range.id, Step::Place(action)));
            foresee(&mut nodes, action, self.us, requests);
        }
        urgent.extend(balance);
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
        // The addressing range stays whole: gossip alone must be enough to find it.
        if range.span.start.is_empty() || range.replicas.iter().any(|replica| !replica.role.stands()) {
            return None;
        }
        if let Some(key) = wishes.border_in(&range.span) {
            return Some(Step::Border(key));
        }
        self.is_too_hot(range.id, nodes, demand?, now).then(|| self.admin.load_shape(range.id)).flatten().and_then(|shape| match shape {
            LoadPattern::Halves(key) if range.span.contains(&key) && key > range.span.start => Some(Step::Halve(key)),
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
        let mut merges = self.merges.lock();
        let (due, asked) = &mut *merges;
        // Who is gone for good stays on the list. A merge asks all members of its ranges anyway.
        let is_well = |node: &Candidate| node.health == Health::Dead || node.health == Health::Live && node.duty == Duty::Serving;
        if now < *due || !self.registry.version().allows(Version::NEGOTIATED) || !nodes.iter().all(is_well) {
            return None;
        }
        asked.retain(|_, again| now < *again);
        let stands = |range: &RangeDescriptor| range.replicas.iter().all(|replica| replica.role.stands());
        let may = |range: &RangeDescriptor| stands(range) && !wishes.wants_border(&range.span.start);
        let wants = |range: &&Arc<RangeDescriptor>| !asked.contains_key(&range.id) && may(range) && self.admin.wants_merge(range.id);
        *due = now + self.options.merge_look;
        ranges.iter().find(wants).map(|range| range.id)
    }

    async fn merge(&self, range: RangeId) {
        match tokio::time::timeout(self.options.step_deadline, self.admin.merge(range)).await {
            Ok(Ok(true)) => return tracing::info!(%range, "a small and quiet range was merged into its neighbour"),
            Ok(Ok(false)) => {}
            Ok(Err(error)) => tracing::info!(%range, %error, "a small and quiet range could not be merged yet"),
            Err(_) => tracing::info!(%range, "merging a range takes too long"),
        }
        self.merges.lock().1.insert(range, Instant::now() + self.options.merge_look * MERGE_AGAIN);
    }

    /// How many moves for balance this pass may make. Loads of others are as old as their last heartbeat, and every node that sees the same
    /// imbalance acts on it: each takes the share that makes all of them together close about half of the gap, by chance where it is below one.
    fn balance_budget(&self, nodes: &[Candidate], now: Instant) -> NodeLoad {
        let mut rng = self.rng.lock();
        let mut due = self.balance_due.lock();
        if now < *due {
            return NodeLoad::default();
        }
        *due = now + self.options.interval.mul_f64(rng.random_range(0.75..1.25));
        let live = || nodes.iter().filter(|candidate| candidate.health == Health::Live);
        let mut share = |most: Option<u64>, least: Option<u64>| {
            let gap = most.unwrap_or(0).saturating_sub(least.unwrap_or(0));
            let share = gap as f64 / (2 * live().count().max(1)) as f64;
            let chance = rng.random_bool(share.fract());
            (share as u64 + u64::from(chance)).min(self.options.balance_moves)
        };
        let replicas = share(live().map(fullness).max(), live().map(fullness).min());
        let own = live().find(|c| c.id == self.us).map(burden);
        NodeLoad { replicas, leases: share(own, live().map(burden).min()) }
    }

    async fn carry_out(&self, range: RangeId, step: Step) {
        let Step::Merge = step else { return self.change(range, step).await };
        self.merge(range).await;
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

/// Differs (but for a collision, which the next change of anything ends) when anything that decisions depend on does.
fn signature(ranges: &[Arc<RangeDescriptor>], nodes: &[Candidate]) -> u64 {
    let mut hasher = rustc_hash::FxHasher::default();
    for range in ranges {
        (range.id, range.generation, range.replicas.len()).hash(&mut hasher);
    }
    for node in nodes {
        // Requests always change a little: only their size counts here.
        let busy = (node.requests / 1000).checked_ilog2();
        (node.id, node.health as u8, node.duty, busy, node.load.replicas, node.load.leases, &node.locality).hash(&mut hasher);
    }
    hasher.finish()
}

/// What the loads will be after `action` on a range that is asked for so many `requests` a second.
fn foresee(nodes: &mut [Candidate], action: Action, us: NodeId, requests: u64) {
    let mut bump = |node: NodeId, replicas: i64, leases: i64| {
        if let Some(candidate) = nodes.iter_mut().find(|candidate| candidate.id == node) {
            candidate.load.replicas = candidate.load.replicas.saturating_add_signed(replicas);
            candidate.load.leases = candidate.load.leases.saturating_add_signed(leases);
        }
    };
    match action {
        Action::Nothing | Action::Finish => {}
        Action::Add(node) | Action::AddNonVoter(node) => bump(node, 1, 0),
        Action::Remove(node) => bump(node, -1, 0),
        Action::Replace { add, remove, .. } => {
            bump(add, 1, 0);
            bump(remove, -1, 0);
        }
        Action::TransferLease { to, .. } => {
            bump(to, 0, 1);
            bump(us, 0, -1);
            for node in nodes.iter_mut() {
                if node.id == to {
                    node.requests += requests;
                } else if node.id == us {
                    node.requests = node.requests.saturating_sub(requests);
                }
            }
        }
    }
}

async fn looks(queue: Weak<ReplicateQueue>, interval: Duration) {
    let Some(changed) = queue.upgrade().map(|queue| queue.admin.wishes_changed()) else { return };
    loop {
        let looked = {
            let Some(queue) = queue.upgrade() else { return };
            queue.look().await;
            queue.looked.load(Ordering::Relaxed)
        };
        tokio::select! {
            biased;
            () = changed.notified() => {}
            () = tokio::time::sleep(if looked { interval } else { interval / 10 }) => {}
        }
    }
}

async fn passes(queue: Weak<ReplicateQueue>, mut changes: watch::Receiver<u64>, interval: Duration) {
    loop {
        let busy = {
            let Some(queue) = queue.upgrade() else { return };
            queue.pass().await
        };
        // A pass that found work is followed by another one soon: most ranges need more than one step.
        let pause = if busy { interval / 10 } else { interval };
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
