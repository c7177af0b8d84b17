//! Where a range is, as this node and its neighbours have heard: asked before range addressing, which may be far away.
//!
//! ```text
//!   a replica of the range here                       has its descriptor, and follows somebody
//!   a replica of range addressing, here or nearby     has the descriptor as it was some seconds ago
//! ```
//! Either may be outdated, as what the cache holds may be: that costs a redirect, never an answer. A descriptor that has led nowhere is not believed again
//! ([`RangeCache::believe`]), so who was misled once asks the leaseholder of range addressing.
//!
//! An address does not say who leads. As long as that is a guess, the voter that is asked passes on what only looks, and the guess is made good behind the caller's back.
//!
//! [`RangeCache::believe`]: super::cache::RangeCache::believe

use std::time::Duration;

use meridian_replication::api::{NodeId, RangeDescriptor, RangeId};
use meridian_replication::store::CLOSED_LAG;

use super::meta::{addressing_from, first_entry};
use super::{Router, voters};
use crate::api::Trips;
use crate::attempt::NOBODY;
use crate::request::{Batch, Header, Refusal, Request, Response};

/// What is so old is closed at every replica.
const CLOSED_SINCE: Duration = CLOSED_LAG.saturating_add(Duration::from_secs(1));

impl Router {
    /// Has the cache know the range of `key`, if anybody near does. Answers what that has taken.
    pub(super) async fn hear_of(&self, key: &[u8]) -> Trips {
        if let Some(replica) = self.host.replica_for_key(key)
            && let Some(leader) = self.leader_of(&*replica).filter(|leader| *leader != self.node)
        {
            self.cache.lock().believe(&replica.descriptor(), Some(leader));
            return Trips::default();
        }
        let Some((descriptor, taken)) = self.addressed_nearby(key).await else { return Trips::default() };
        let likely = self.likely_leader(&descriptor);
        let mut cache = self.cache.lock();
        cache.believe(&descriptor, None);
        cache.suppose(descriptor.id, likely);
        taken
    }

    /// The descriptor of the range of `key` as range addressing had it some seconds ago, from a replica of that here or in this region.
    pub(super) async fn addressed_nearby(&self, key: &[u8]) -> Option<(RangeDescriptor, Trips)> {
        let span = addressing_from(key);
        // Where it is led it is as good as new.
        let route = self.addressing_route(&span).filter(|route| !route.is_local())?;
        let header = Header { attempt: NOBODY, read_ts: self.clock.now().earliest.minus(CLOSED_SINCE) };
        let request = Request::Scan(first_entry(span.intersect(&route.span)?));
        let (answer, taken) = match self.read_nearby(&header, &request) {
            Some(answer) => (answer.ok()?, Trips::default()),
            None => (self.read_in_region(&route, &header, &request).await?, Trips { nodes: 1, regions: 0 }),
        };
        let Response::Page(page) = answer else { return None };
        let (_, value) = page.rows.first()?;
        let descriptor: RangeDescriptor = postcard::from_bytes(value).ok()?;
        descriptor.span.contains(key).then_some((descriptor, taken))
    }

    /// The voter that probably leads a range: one that stands where the lease is wanted.
    pub(super) fn likely_leader(&self, descriptor: &RangeDescriptor) -> Option<NodeId> {
        let wishes = self.host.wishes();
        let wanted = wishes.at(&descriptor.span.start).leases.first()?;
        let nodes = self.directory.nodes();
        let may_lead = |voter: &NodeId| {
            let place = nodes.iter().find(|node| node.id == *voter && node.live).map(|node| &node.locality);
            place.is_some_and(|place| wanted.iter().all(|constraint| constraint.admits(place)))
        };
        voters(descriptor).into_iter().find(may_lead)
    }

    /// `asked` has answered for a range of which nobody had said who leads it, or has passed the question on. The next one is to go to the leaseholder itself.
    pub(super) fn find_leader(&self, range: RangeId, asked: NodeId) {
        let Some(me) = self.registry.router() else { return };
        self.tasks.spawn(async move {
            let nothing = Request::Get { gets: Vec::new() };
            let leader = match me.call_replica(asked, Batch { range, header: me.system_header(), request: nothing, forward: false }).await {
                Ok(Ok(_)) => Some(asked),
                Ok(Err(Refusal::NotLeaseholder(refusal))) => refusal.leader,
                Ok(Err(_)) | Err(_) => None,
            };
            let mut cache = me.cache.lock();
            // Others ask the same at the same time. What is known already is no try in vain.
            if leader.is_some() && cache.is_guess(range) {
                cache.redirect(range, leader);
            }
        });
    }
}
