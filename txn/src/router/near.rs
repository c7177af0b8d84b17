//! How far it is to a range, and which replica answers a read of the present without the leaseholder.
//!
//! Some ranges close their timestamps ahead of the present (`leaseholder/ahead`). There a replica on this node answers by itself. Where this node has
//! none, one on another node of this region does. A replica here says how far it is closed. Of replicas elsewhere only the wishes of the tables are known
//! (`RangeHost::wishes`). If the leaseholder is in another region, a replica that is slightly behind waits instead of sending the reader there.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_replication::api::{NodeId, RangeDescriptor, RangeId, RangeReplica, ReplicaRole};
use meridian_replication::span_config::Closing;
use meridian_storage::mvcc::Version;
use meridian_storage::{Key, Version as Release};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tokio::time::{Instant, sleep};

use super::moved::first_key;
use super::{CALL_TIMEOUT, Route, Router, Target};
use crate::api::{KvError, Trips};
use crate::request::{Batch, Envelope, Header, PointGet, Reads, Request, Response};

/// How often a leaseholder is told of readers at a replica here: well within the time for which it goes on closing ahead.
const TELL_EVERY: Duration = Duration::from_secs(10);
/// A read of a time that lies this far back needs nobody to close timestamps for it.
const PRESENT: Duration = Duration::from_secs(1);
/// For so many ranges this is remembered; beyond that the list starts afresh.
pub(super) const RANGES_MAX: usize = 10_000;
/// A closed timestamp moves in steps of this length.
const CLOSED_STEP: Duration = Duration::from_millis(60);
/// How long a replica waits for the resolution of an intent: two round trips from a distant gateway.
const RESOLUTION_WAIT: Duration = Duration::from_millis(400);
/// How often a waiting reader looks at the replica.
const LOOK_EVERY: Duration = Duration::from_millis(2);

/// When something was last done for each range.
#[derive(Debug, Default)]
pub(super) struct Reminder(Mutex<FxHashMap<RangeId, Instant>>);

impl Reminder {
    /// Whether it is time to do it: for the first time, or again.
    pub(super) fn is_due(&self, range: RangeId, every: Duration) -> bool {
        self.ask(range, every).unwrap_or(true)
    }

    /// The same, but the first question only starts the clock.
    fn is_due_again(&self, range: RangeId, every: Duration) -> bool {
        self.ask(range, every).unwrap_or(false)
    }

    /// `None`: this is the first question.
    fn ask(&self, range: RangeId, every: Duration) -> Option<bool> {
        let mut done = self.0.lock();
        if done.len() >= RANGES_MAX {
            done.clear();
        }
        let due = done.get(&range).map(|last| last.elapsed() >= every);
        if due != Some(false) {
            done.insert(range, Instant::now());
        }
        due
    }
}

/// Whether a request only reads, and takes no lock.
pub(crate) fn is_plain(request: &Request) -> bool {
    match request {
        Request::Get { gets } => gets.iter().all(|get| get.lock.is_none()),
        Request::Scan(scan) => scan.lock.is_none(),
        Request::Scans { scans } => scans.iter().all(|scan| scan.lock.is_none()),
        _ => false,
    }
}

impl Router {
    /// Whether every node understands what came with this release.
    pub(crate) fn all_know(&self, release: Release) -> bool {
        self.version.allows(release)
    }

    /// The trips that a request along a route takes.
    pub(crate) fn distance(&self, route: &Route) -> Trips {
        match &route.target {
            Target::Local(_) => Trips::default(),
            Target::Remote(node) => self.distance_to(*node),
        }
    }

    /// The trips that a request about `key` takes.
    pub(crate) fn distance_of(&self, key: &[u8]) -> Trips {
        if self.leaseholders.serving(key).is_some() {
            return Trips::default();
        }
        self.route_now(key).map_or_else(Trips::default, |route| self.distance(&route))
    }

    /// Whether the leaseholder of `key` is in another region, and no recent round trip there has been as short as `time`.
    pub(crate) fn is_farther_than(&self, key: &[u8], time: Duration) -> bool {
        let is_far = |node: NodeId| self.links.is_far(node) && !self.links.has_answered_within(node, time);
        matches!(self.route_now(key), Some(Route { target: Target::Remote(node), .. }) if is_far(node))
    }

    pub(crate) fn distance_to(&self, node: NodeId) -> Trips {
        Trips { nodes: 1, regions: u32::from(self.links.is_far(node)) }
    }

    /// The trips that finding the range of `key` takes, which this node does not know.
    pub(super) fn distance_of_addressing(&self, key: &[u8]) -> Trips {
        if self.directory.first_range().is_some_and(|first| first.span.contains(key)) {
            return Trips::default();
        }
        self.route_now(&super::meta::addressing_from(key).start).map_or(Trips { nodes: 1, regions: 0 }, |route| self.distance(&route))
    }

    /// Whether the node that `route` leads to leads the range of `key` as well, as far as this one knows, and can validate what was read there before it does what is asked.
    pub(crate) fn is_on_the_way(&self, route: &Route, key: &[u8]) -> bool {
        let Target::Remote(node) = &route.target else { return false };
        self.all_know(Release::NEGOTIATED)
            && !self.links.is_unreached(*node)
            && matches!(self.route_now(key), Some(Route { target: Target::Remote(other), .. }) if other == *node)
    }

    /// `reads` by range, if all of them are on the way.
    pub(crate) fn on_the_way(&self, route: &Route, reads: &Reads) -> Option<Vec<(RangeId, Reads)>> {
        if route.is_local() {
            return None;
        }
        let mut parts: Vec<(Route, Reads)> = Vec::new();
        for read in &reads.points {
            self.part_on_the_way(route, &mut parts, &read.key)?.points.push(read.clone());
        }
        for read in &reads.spans {
            self.part_on_the_way(route, &mut parts, &read.span.start)?.spans.push(read.clone());
        }
        let whole = parts.iter().all(|(of, part)| part.spans.iter().all(|read| of.span.covers(&read.span)));
        whole.then(|| parts.into_iter().map(|(of, part)| (of.range, part)).collect())
    }

    fn part_on_the_way<'p>(&self, route: &Route, parts: &'p mut Vec<(Route, Reads)>, key: &[u8]) -> Option<&'p mut Reads> {
        let at = match parts.iter().position(|(of, _)| of.span.contains(key)) {
            Some(at) => at,
            None => {
                let of = self.route_now(key).filter(|_| self.is_on_the_way(route, key))?;
                parts.push((of, Reads::default()));
                parts.len() - 1
            }
        };
        parts.get_mut(at).map(|(_, part)| part)
    }

    /// Whether to try a read of the present near here first: it takes no lock, and a replica is closed up to there,
    /// will be soon, or one in this region may be.
    pub(crate) fn may_be_near(&self, route: &Route, header: &Header, request: &Request) -> bool {
        let (Target::Remote(leader), Some(key)) = (&route.target, first_key(request)) else { return false };
        if !is_plain(request) {
            return false;
        }
        match self.has_local_reads(key) {
            true if self.links.is_far(*leader) => true,
            // Only the leaseholder keeps rows and columns in memory.
            true if !self.is_global(key) && !matches!(request, Request::Get { .. }) => false,
            _ => self.is_closed_here(key, header.read_ts),
        }
    }

    fn has_local_reads(&self, key: &[u8]) -> bool {
        self.host.wishes().at(key).closing() != Closing::Behind
    }

    /// [`Router::load_nearby`], which waits for the replica if that is likely to be quicker than asking the leaseholder.
    pub(crate) async fn wait_for_nearby(&self, header: &Header, request: &Request) -> Option<Result<Response, KvError>> {
        let begun = Instant::now();
        loop {
            if let Some(answer) = self.load_nearby(header, request).await {
                return Some(answer);
            }
            match self.patience(header, request) {
                Some(patience) if begun.elapsed() < patience => sleep(LOOK_EVERY).await,
                // The obstacle may have gone between the two looks.
                _ => return self.load_nearby(header, request).await,
            }
        }
    }

    /// How long a read may wait for the replica on this node. `None`: waiting would not help.
    fn patience(&self, header: &Header, request: &Request) -> Option<Duration> {
        let key = first_key(request).filter(|key| is_plain(request) && self.has_local_reads(key))?;
        let replica = self.host.replica_for_key(key)?;
        let worth_waiting = self.round_trip(replica.leader().filter(|leader| self.links.is_far(*leader))?) + CLOSED_STEP;
        match replica.closed_timestamp() {
            closed if closed >= header.read_ts => self.leaseholders.meets_committing(header, request).then_some(RESOLUTION_WAIT),
            closed => (header.read_ts.since(closed) <= worth_waiting).then_some(worth_waiting + CLOSED_STEP),
        }
    }

    /// The version of a key at `header.read_ts`, if a replica on this node has applied what closes that and nothing is in the way.
    pub(crate) fn point_near(&self, key: &Key, header: &Header) -> Option<(RangeId, Option<Version>)> {
        let replica = self.host.replica_for_key(key)?;
        if replica.closed_timestamp() < header.read_ts {
            return None;
        }
        let get = Request::Get { gets: vec![PointGet { key: key.clone(), lock: None }] };
        let Response::Points(mut replies) = self.read_nearby(header, &get)?.ok()? else { return None };
        let reply = replies.pop()?;
        replica.leader().inspect(|leader| self.note_remote_read(key, (replica.range_id(), *leader), true, reply.value.is_some()));
        let version = reply.version.map(|(ts, writer)| Version { ts, writer, value: reply.value });
        Some((replica.range_id(), version))
    }

    /// Whether the replica on this node can be read at `at` by itself.
    pub(crate) fn is_closed_here(&self, key: &Key, at: Timestamp) -> bool {
        self.host.replica_for_key(key).is_some_and(|replica| replica.closed_timestamp() >= at)
    }

    /// What the replica on this node has of a key, be it old or new. `None`: there is no replica, or somebody is changing the key.
    pub(crate) fn at_hand(&self, key: &Key, at: Timestamp) -> Option<Option<Version>> {
        self.host.replica_for_key(key)?;
        self.leaseholders.applied(key, at)
    }

    /// A read from a replica in this node's own region, if the leaseholder is in another and this node has none that is closed far enough.
    pub(crate) async fn read_in_region(&self, route: &Route, header: &Header, request: &Request) -> Option<Response> {
        let Target::Remote(leader) = &route.target else { return None };
        let own_replica = self.host.replica_for_key(&route.span.start);
        let descriptor = match &own_replica {
            Some(replica) if replica.closed_timestamp() >= header.read_ts => return None,
            // A replica that has just arrived, or has just been removed, knows the other one of its region.
            Some(replica) => replica.descriptor(),
            None => self.cache.read().get(&route.span.start)?.descriptor.clone(),
        };
        if !self.links.is_far(*leader) {
            return None;
        }
        let response = match self.neighbour_with_replica(&descriptor) {
            Some(neighbour) => self.read_at(neighbour, route, header, request).await,
            None => None,
        };
        if response.is_none() && own_replica.is_none() {
            // As long as the leaseholder stays and answers, nobody tells this node that a replica has come.
            self.renew_behind(route);
        }
        response
    }

    /// Another live node of this region that has a replica of the range.
    fn neighbour_with_replica(&self, descriptor: &RangeDescriptor) -> Option<NodeId> {
        let is_live = |node: NodeId| self.directory.node(node).is_some_and(|info| info.live) && !self.links.is_unreached(node);
        let near = descriptor
            .replicas
            .iter()
            .filter(|replica| replica.node != self.node && is_live(replica.node) && !self.links.is_far(replica.node));
        // The descriptor may date from the middle of a move, after which only the newer replica is left.
        near.max_by_key(|replica| (replica.role != ReplicaRole::Learner, replica.id)).map(|replica| replica.node)
    }

    async fn read_at(&self, near: NodeId, route: &Route, header: &Header, request: &Request) -> Option<Response> {
        let batch = Batch { range: route.range, header: *header, request: request.clone(), forward: false };
        let body = postcard::to_stdvec(&Envelope::Nearby(batch)).ok()?;
        let answer = self.unless_lost(route.range, near, self.links.call(near, body.into(), CALL_TIMEOUT)).await.ok()?;
        postcard::from_bytes::<Option<Response>>(&answer).ok()?
    }

    /// Whether points that were read still hold at `at`, if a replica on this node can say so. Answers the newest version compared.
    pub(crate) fn valid_near(&self, reads: &Reads, at: Timestamp) -> Option<Timestamp> {
        let first = reads.points.first()?;
        let replica = self.host.replica_for_key(&first.key)?;
        self.leaseholders.valid_closed(&*replica, reads, at)
    }

    /// The same of another node in this region, where this one has no replica.
    pub(crate) async fn valid_in_region(&self, route: &Route, header: &Header, reads: &Reads, at: Timestamp) -> Option<Timestamp> {
        if !reads.spans.is_empty() {
            return None;
        }
        match self.read_in_region(route, header, &Request::Validate { reads: reads.clone(), at }).await? {
            Response::Valid(newest) => Some(newest),
            _ => None,
        }
    }

    /// Whether `route` leads to a `GLOBAL` table on another node.
    pub(crate) fn is_remote_global(&self, route: &Route) -> bool {
        !route.is_local() && self.host.wishes().at(&route.span.start).closed_ahead
    }

    /// The placement rules that this node knows.
    pub(crate) fn span_configs(&self) -> Arc<meridian_replication::span_config::Wishes> {
        self.host.wishes()
    }

    /// Whether `key` belongs to a `GLOBAL` table, or has `global_reads`.
    pub(crate) fn is_global(&self, key: &[u8]) -> bool {
        self.host.wishes().at(key).closed_ahead
    }

    /// Notes that a replica here has answered a read at `at` for its leaseholder. The leaseholder is told now and then, since otherwise it would stop closing
    /// ahead.
    pub(super) fn note_read(&self, replica: &Arc<dyn RangeReplica>, key: &Key, at: Timestamp) {
        if at.plus(PRESENT) < self.clock.now().earliest || !self.told.is_due_again(replica.range_id(), TELL_EVERY) {
            return;
        }
        let Some(me) = self.registry.router() else { return };
        let key = key.clone();
        self.tasks.spawn(async move {
            // The request asks for nothing: its arrival is the news.
            let nothing = Request::Get { gets: Vec::new() };
            if let Err(error) = me.ask(&key, &me.system_header(), &nothing).await {
                tracing::debug!(%error, "a leaseholder does not hear that its range is read here");
            }
        });
    }
}
