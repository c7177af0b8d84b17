//! Finds the present leaseholders of ranges, for people who list them. The router's cache only knows who led a range when this node last used it.

use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, StreamExt};
use meridian_replication::api::{NodeId, RangeDescriptor};

use super::{Router, voters};
use crate::api::RangeInfo;
use crate::request::{Batch, Refusal, Request};

/// Ranges that are asked at the same time.
const PARALLEL_PROBES: usize = 256;
/// After this, the remaining ranges keep their last known leaseholder.
const TIME_LIMIT: Duration = Duration::from_secs(2);

impl Router {
    /// Replaces each leaseholder by the one that this node's replica names, or that confirms it. A range without either keeps what it has.
    pub(crate) async fn confirm_leaseholders(&self, ranges: &mut [RangeInfo]) {
        let mut probes: Vec<BoxFuture<'_, ()>> = Vec::new();
        for range in ranges {
            match self.host.replica(range.descriptor.id).and_then(|replica| self.leader_of(&*replica)) {
                Some(leader) => range.leaseholder = Some(leader),
                None => probes.push(Box::pin(self.probe(range))),
            }
        }
        let all: BoxFuture<'_, usize> = Box::pin(stream::iter(probes).buffer_unordered(PARALLEL_PROBES).count());
        _ = tokio::time::timeout(TIME_LIMIT, all).await;
    }

    async fn probe(&self, range: &mut RangeInfo) {
        range.leaseholder = self.ask_for_leaseholder(&range.descriptor, range.leaseholder).await.or(range.leaseholder);
    }

    /// Asks `known` first, then whomever a refusal names, then the other voters.
    async fn ask_for_leaseholder(&self, descriptor: &RangeDescriptor, known: Option<NodeId>) -> Option<NodeId> {
        let (mut candidates, mut asked) = (voters(descriptor), vec![self.node]);
        candidates.extend(known);
        while let Some(node) = candidates.pop() {
            if asked.contains(&node) || self.looks_dead(node) {
                continue;
            }
            asked.push(node);
            let nothing = Request::Get { gets: Vec::new() };
            match self
                .call_replica(node, Batch { range: descriptor.id, header: self.system_header(), request: nothing, forward: false })
                .await
            {
                Ok(Ok(_)) => return Some(node),
                Ok(Err(Refusal::NotLeaseholder(refusal))) => candidates.extend(refusal.leader),
                Ok(Err(_)) | Err(_) => {}
            }
        }
        None
    }
}
