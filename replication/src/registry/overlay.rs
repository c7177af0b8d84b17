//! How the nodes of a large cluster learn each other's status: a state machine without I/O.
//!
//! Each node sends heartbeats to a few neighbours only. Its [`Status`] has its load and the neighbours that it hears, and gets a new version only when one
//! of them changes. A heartbeat carries the statuses that its receiver lacks, so every change reaches every node, and an idle cluster sends none.
//!
//! As in link-state routing, a node counts as live while a chain of nodes that hear each other leads to it. So no node has to report the loss of a whole zone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use meridian_clock::thresholds::OVERLAY_NEIGHBOURS;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::api::NodeId;
use crate::node_status::NodeLoad;
use crate::store_usage::StoreUsage;

/// Statuses in one heartbeat. The others go with the next.
const STATUSES_MAX: usize = 512;
/// Statuses that a neighbour has not acknowledged after this time are sent again.
const RESEND_AFTER: Duration = Duration::from_secs(2);
/// A node's rate of requests is news if it differs by a quarter, and by this many.
const REQUESTS_NEWS_MIN: u64 = 200;

/// What placement needs to know of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Load {
    pub held: NodeLoad,
    /// Requests a second that it answers as leaseholder.
    pub requests: u64,
    pub usage: Option<StoreUsage>,
}

impl Load {
    fn differs_notably(&self, other: &Load) -> bool {
        let usage_differs = match (&self.usage, &other.usage) {
            (Some(own), Some(other)) => own.differs_notably(other),
            (own, other) => own.is_some() != other.is_some(),
        };
        self.held != other.held || usage_differs || self.requests.abs_diff(other.requests) > (other.requests / 4).max(REQUESTS_NEWS_MIN)
    }
}

/// What a node says of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Status {
    pub node: NodeId,
    /// A counter, and the process that has written it.
    pub version: (u64, u64),
    hears: Vec<NodeId>,
    pub load: Load,
}

/// Why a heartbeat is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Reason {
    /// The sender has chosen the receiver as a neighbour, which must answer.
    Chosen,
    /// The receiver has chosen the sender.
    Answer,
    /// The two are no neighbours. The sender has just started, or the receiver still expects heartbeats from every node.
    Announcement,
}

/// The overlay's part of a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Changes {
    pub reason: Reason,
    process: u64,
    /// `statuses` are those that the sender has stored after position `since`, up to position `upto`.
    since: u64,
    upto: u64,
    statuses: Vec<Status>,
    /// The receiver's process, and the position up to which the sender has its statuses.
    received: (u64, u64),
}

#[derive(Debug)]
struct Stored {
    status: Status,
    position: u64,
    /// The node and the process that it came from.
    source: (NodeId, u64),
}

/// The exchange with one other node.
#[derive(Debug, Default)]
struct Neighbour {
    process: u64,
    heard: Option<Instant>,
    /// Its last heartbeat asked for answers.
    has_chosen_us: bool,
    received: u64,
    sent: u64,
    acknowledged: u64,
    /// Since when it has owed an acknowledgement.
    owes_since: Option<Instant>,
}

/// One node's part in the overlay.
#[derive(Debug)]
pub(super) struct Overlay {
    own: (NodeId, u64),
    live_window: Duration,
    statuses: BTreeMap<NodeId, Stored>,
    by_position: BTreeMap<u64, NodeId>,
    position: u64,
    neighbours: BTreeMap<NodeId, Neighbour>,
    /// When nodes last sent a heartbeat without [`Changes`].
    in_full_mesh: BTreeMap<NodeId, Instant>,
    /// Counts the silent nodes that were tried as neighbours.
    probes: usize,
}

impl Overlay {
    /// `process` must differ from that of the node's earlier starts.
    pub fn new(node: NodeId, process: u64, live_window: Duration) -> Self {
        let (statuses, by_position, neighbours, in_full_mesh) = Default::default();
        Overlay { own: (node, process), live_window, statuses, by_position, position: 0, neighbours, in_full_mesh, probes: 0 }
    }

    fn is_recent(&self, at: Option<Instant>, now: Instant) -> bool {
        at.is_some_and(|at| now.saturating_duration_since(at) < self.live_window)
    }

    fn store(&mut self, status: Status, source: (NodeId, u64)) {
        self.position += 1;
        self.by_position.insert(self.position, status.node);
        if let Some(old) = self.statuses.insert(status.node, Stored { status, position: self.position, source }) {
            self.by_position.remove(&old.position);
        }
    }

    /// Takes in a heartbeat. Returns whether the next ones are urgent: it may change who counts as live.
    pub fn receive(&mut self, from: NodeId, changes: Option<Changes>, now: Instant) -> bool {
        let Some(changes) = changes else {
            self.in_full_mesh.insert(from, now);
            return false;
        };
        if changes.reason == Reason::Announcement {
            return false;
        }
        let was_heard = self.is_recent(self.neighbours.get(&from).and_then(|neighbour| neighbour.heard), now);
        let neighbour = self.neighbours.entry(from).or_default();
        let is_new = !was_heard || neighbour.process != changes.process;
        neighbour.note(&changes, self.own.1, now);
        let source = (from, changes.process);
        changes.statuses.into_iter().fold(is_new, |is_urgent, status| self.merge(status, source) || is_urgent)
    }

    /// Returns whether the status is newer, and has other links.
    fn merge(&mut self, status: Status, source: (NodeId, u64)) -> bool {
        let known = self.statuses.get(&status.node).map(|stored| &stored.status);
        if known.is_some_and(|known| known.version >= status.version) {
            return false;
        }
        let has_other_links = known.is_none_or(|known| known.hears != status.hears);
        if status.node == self.own.0 {
            // An earlier process of this node has counted further.
            let version = (status.version.0.saturating_add(1), self.own.1);
            self.store(Status { version, ..known.cloned().unwrap_or(status) }, self.own);
        } else {
            self.store(status, source);
        }
        has_other_links
    }

    /// Gives this node's status a new version, if it has changed notably.
    pub fn publish(&mut self, load: Load, now: Instant) {
        let hears: Vec<NodeId> =
            self.neighbours.iter().filter(|(_, neighbour)| self.is_recent(neighbour.heard, now)).map(|(node, _)| *node).collect();
        let known = self.statuses.get(&self.own.0).map(|stored| &stored.status);
        if known.is_none_or(|known| known.hears != hears || load.differs_notably(&known.load)) {
            let version = (known.map_or(0, |known| known.version.0).saturating_add(1), self.own.1);
            self.store(Status { node: self.own.0, version, hears, load }, self.own);
        }
    }

    /// The other nodes to which a chain of links leads, with their statuses as far as those have arrived.
    pub(crate) fn reachable(&self) -> BTreeMap<NodeId, Option<&Status>> {
        let (mut found, mut next) = (BTreeMap::new(), vec![self.own.0]);
        while let Some(node) = next.pop() {
            if let std::collections::btree_map::Entry::Vacant(entry) = found.entry(node) {
                let status = *entry.insert(self.statuses.get(&node).map(|stored| &stored.status));
                next.extend(status.into_iter().flat_map(|status| &status.hears));
            }
        }
        found.remove(&self.own.0);
        found
    }

    /// The heartbeats to send now. `members`: all other nodes by id, and whether each is live.
    pub(crate) fn heartbeats(&mut self, members: &[(NodeId, bool)], now: Instant) -> Vec<(NodeId, Changes)> {
        let (chosen, mut heartbeats) = (self.choose(members), Vec::new());
        for (node, _) in members {
            let neighbour = self.neighbours.get(node).filter(|neighbour| self.is_recent(neighbour.heard, now));
            let (is_heard, has_chosen_us) = (neighbour.is_some(), neighbour.is_some_and(|neighbour| neighbour.has_chosen_us));
            if chosen.contains(node) || has_chosen_us {
                let reason = if chosen.contains(node) { Reason::Chosen } else { Reason::Answer };
                heartbeats.push((*node, if is_heard { self.changes_for(*node, reason, now) } else { self.no_changes(*node, reason) }));
            } else if self.is_recent(self.in_full_mesh.get(node).copied(), now) {
                heartbeats.push((*node, self.no_changes(*node, Reason::Announcement)));
            }
        }
        heartbeats
    }

    /// The first few nodes of a pseudo-random order keep the chains short, and the next node by id keeps the overlay connected. Of both orders, the
    /// first live nodes are chosen too. A node that knows too few live ones tries the others in turn.
    fn choose(&mut self, members: &[(NodeId, bool)]) -> BTreeSet<NodeId> {
        let (us, count) = (self.own.0, OVERLAY_NEIGHBOURS.get());
        let (mut shuffled, mut ring) = (members.to_vec(), members.to_vec());
        shuffled.sort_by_cached_key(|(node, _)| crate::hash::pair(us.0.into(), node.0.into()));
        ring.rotate_left(members.partition_point(|(node, _)| *node < us));
        let mut chosen = BTreeSet::new();
        for (order, count) in [(&shuffled, count), (&ring, 1)] {
            let live = order.iter().filter(|(_, is_live)| *is_live);
            chosen.extend(order.iter().take(count).chain(live.take(count)).map(|(node, _)| *node));
        }
        if members.iter().filter(|(_, is_live)| *is_live).count() < count {
            chosen.extend(shuffled.iter().cycle().skip(self.probes % shuffled.len().max(1)).take(count).map(|(node, _)| *node));
            self.probes += count;
        }
        chosen
    }

    /// A heartbeat for `to` without statuses.
    pub(crate) fn no_changes(&self, to: NodeId, reason: Reason) -> Changes {
        let received = self.neighbours.get(&to).map_or((0, 0), |neighbour| (neighbour.process, neighbour.received));
        Changes { reason, process: self.own.1, since: 0, upto: 0, statuses: Vec::new(), received }
    }

    fn changes_for(&mut self, to: NodeId, reason: Reason, now: Instant) -> Changes {
        let mut changes = self.no_changes(to, reason);
        let neighbour = self.neighbours.entry(to).or_default();
        if neighbour.owes_since.take_if(|since| now.saturating_duration_since(*since) >= RESEND_AFTER).is_some() {
            neighbour.sent = neighbour.acknowledged;
        }
        changes.since = neighbour.sent;
        for (position, node) in self.by_position.range(neighbour.sent.saturating_add(1)..).take(STATUSES_MAX) {
            let stored = self.statuses.get(node).filter(|stored| stored.source != (to, neighbour.process));
            changes.statuses.extend(stored.map(|stored| stored.status.clone()));
            neighbour.sent = *position;
        }
        changes.upto = neighbour.sent;
        if neighbour.sent > neighbour.acknowledged {
            neighbour.owes_since.get_or_insert(now);
        }
        changes
    }
}

impl Neighbour {
    /// `own`: the process of this node.
    fn note(&mut self, changes: &Changes, own: u64, now: Instant) {
        if self.process != changes.process {
            *self = Neighbour { process: changes.process, ..Neighbour::default() };
        }
        (self.heard, self.has_chosen_us) = (Some(now), changes.reason == Reason::Chosen);
        if changes.since <= self.received {
            self.received = self.received.max(changes.upto);
        }
        let acknowledged = if changes.received.0 == own { changes.received.1 } else { 0 };
        if acknowledged > self.acknowledged {
            self.owes_since = None;
        }
        (self.acknowledged, self.sent) = (acknowledged, self.sent.max(acknowledged));
    }
}

#[cfg(test)]
mod tests {
    use rand::{Rng as _, SeedableRng as _};

    use super::*;

    const WINDOW: Duration = Duration::from_secs(3);
    const ROUND: Duration = Duration::from_millis(500);

    struct World {
        nodes: BTreeMap<NodeId, (Overlay, Load)>,
        count: u32,
        now: Instant,
        loss: f64,
        rng: meridian_clock::Rng,
        /// Nodes up to this id do not reach the others.
        cut: u32,
    }

    impl World {
        fn new(count: u32) -> Self {
            let rng = meridian_clock::Rng::seed_from_u64(1);
            let mut world = World { nodes: BTreeMap::new(), count, now: Instant::now(), loss: 0.0, rng, cut: 0 };
            (1..=count).for_each(|id| world.start(id));
            world
        }

        fn start(&mut self, id: u32) {
            self.nodes.insert(NodeId(id), (Overlay::new(NodeId(id), self.rng.random(), WINDOW), Load::default()));
        }

        /// Returns the heartbeats and the statuses of the last round.
        fn run(&mut self, rounds: usize) -> (usize, usize) {
            let mut counts = (0, 0);
            for _ in 0..rounds {
                self.now += ROUND;
                let mut sent = Vec::new();
                for (id, (overlay, load)) in &mut self.nodes {
                    overlay.publish(load.clone(), self.now);
                    let live = overlay.reachable();
                    let members: Vec<_> = (1..=self.count).map(NodeId).filter(|n| n != id).map(|n| (n, live.contains_key(&n))).collect();
                    sent.extend(overlay.heartbeats(&members, self.now).into_iter().map(|(to, changes)| (*id, to, changes)));
                }
                counts = (sent.len(), sent.iter().map(|(.., changes)| changes.statuses.len()).sum());
                for (from, to, changes) in sent {
                    let arrives = (from.0 <= self.cut) == (to.0 <= self.cut) && !self.rng.random_bool(self.loss);
                    if let Some((overlay, _)) = self.nodes.get_mut(&to).filter(|_| arrives) {
                        overlay.receive(from, Some(changes), self.now);
                    }
                }
            }
            counts
        }

        /// Every node knows the load of exactly those that run on its side of the cut.
        #[track_caller]
        fn assert_informed(&self) {
            for (id, (overlay, _)) in &self.nodes {
                let known: Vec<_> = overlay.reachable().into_iter().map(|(node, status)| (node, status.map(|s| &s.load))).collect();
                let others = self.nodes.iter().filter(|(other, _)| *other != id && (other.0 <= self.cut) == (id.0 <= self.cut));
                assert_eq!(known, others.map(|(node, (_, load))| (*node, Some(load))).collect::<Vec<_>>(), "at {id}");
            }
        }
    }

    #[test]
    fn an_idle_node_sends_a_few_heartbeats_and_no_status() {
        for count in [20, 100] {
            let mut world = World::new(count);
            let (heartbeats, statuses) = world.run(30);
            world.assert_informed();
            assert!(heartbeats <= 8 * count as usize && statuses == 0, "{heartbeats} heartbeats, {statuses} statuses");
        }
    }

    #[test]
    fn lost_nodes_and_partitions_are_noticed_and_heal() {
        let mut world = World::new(60);
        world.run(20);
        world.nodes.retain(|id, _| id.0 % 3 == 0);
        world.run(20);
        world.assert_informed();
        for cut in [30, 3, 0] {
            world.cut = cut;
            world.run(60);
            world.assert_informed();
        }
    }

    #[test]
    fn changes_outlive_lost_messages_and_restarts() {
        let mut world = World::new(30);
        world.loss = 0.3;
        for step in 0..40_u32 {
            let id = world.rng.random_range(1..=5);
            if step % 4 == 0 {
                world.start(id);
            }
            world.nodes.get_mut(&NodeId(id)).unwrap().1.held.replicas = step.into();
            world.run(1);
        }
        world.loss = 0.0;
        world.run(30);
        world.assert_informed();
    }
}
