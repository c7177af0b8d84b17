//! Range hints: possibly stale descriptors from this node or its region. The router tries them before range addressing, which may be far away.
//!
//! ```text
//!   a replica of the range on this node               has its descriptor, and knows the leader
//!   a replica of range addressing, here or nearby     has the descriptor as it was some seconds ago
//! ```
//! An outdated hint costs a redirect, never a wrong answer. The cache refuses a hint that has failed before ([`RangeCache::insert_hint`]), so the next
//! lookup goes to the leaseholder of range addressing.
//!
//! An address does not name the leader. Until the router has found it in the background, the voter that it asks forwards plain reads.
//!
//! [`RangeCache::insert_hint`]: super::cache::RangeCache::insert_hint

use std::time::Duration;

use meridian_replication::api::{NodeId, RangeDescriptor, RangeId};
use meridian_replication::store::CLOSED_LAG;

use super::meta::{addressing_from, first_entry};
use super::{Router, voters};
use crate::api::Trips;
use crate::attempt::NOBODY;
use crate::request::{Batch, Header, Refusal, Request, Response};

/// A timestamp of this age is closed at every replica.
const FOLLOWER_READ_AGE: Duration = CLOSED_LAG.saturating_add(Duration::from_secs(1));

impl Router {
    /// Puts the range of `key` into the cache, if a nearby replica knows it. Returns the trips that this took.
    pub(super) async fn load_range_hint(&self, key: &[u8]) -> Trips {
        if let Some(replica) = self.host.replica_for_key(key)
            && let Some(leader) = self.leader_of(&*replica).filter(|leader| *leader != self.node)
        {
            self.cache.write().insert_hint(&replica.descriptor(), Some(leader));
            return Trips::default();
        }
        let Some((descriptor, taken)) = self.addressed_nearby(key).await else {
            self.load_ranges_if_cut_off(|span| span.contains(key)).await;
            return Trips::default();
        };
        let likely = self.likely_leader(&descriptor);
        let mut cache = self.cache.write();
        cache.insert_hint(&descriptor, None);
        cache.guess_leader(descriptor.id, likely);
        taken
    }

    /// The descriptor of the range of `key` as range addressing had it some seconds ago, from a replica of that here or in this region.
    pub(super) async fn addressed_nearby(&self, key: &[u8]) -> Option<(RangeDescriptor, Trips)> {
        let span = addressing_from(key);
        // Where it is led it is as good as new.
        let route = self.addressing_route(&span).filter(|route| !route.is_local())?;
        let header = Header::new(NOBODY, self.clock.now().earliest.minus(FOLLOWER_READ_AGE));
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
        let may_lead = |voter: &NodeId| {
            self.directory.node(*voter).is_some_and(|node| node.live && wanted.iter().all(|constraint| constraint.admits(&node.locality)))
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
            let mut cache = me.cache.write();
            // Others ask the same at the same time. What is known already is no try in vain.
            if leader.is_some() && cache.is_guess(range) {
                cache.redirect(range, leader);
            }
        });
    }
}
