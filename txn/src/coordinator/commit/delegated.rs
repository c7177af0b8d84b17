//! A commit whose writes all lie in one other region takes one trip: a node there validates the reads of that region, and then writes.
//!
//! The requests and their order are those of the parallel commit (C3). The gateway validates the reads of other regions first.
//! Whatever goes wrong, the gateway assumes that intents may be there, and sends the next round itself.

use std::pin::pin;

use meridian_clock::Timestamp;
use meridian_replication::api::NodeId;
use meridian_storage::{Key, Span, Version};

use super::{Commit, Txn};
use crate::api::KvError;
use crate::request::{Delegated, Reads, Request, Response};
use crate::router::Route;

/// Ranges that a delegated commit writes at most.
const RANGES_MAX: usize = 64;

/// The node that runs a round, and the reads that it validates, by range.
pub(super) struct Delegation {
    node: NodeId,
    reads: Vec<(Route, Reads)>,
}

impl Txn {
    /// The node that could run a round of this commit.
    pub(super) fn delegate_for(&self, groups: &[(Route, Vec<usize>)], commit: &Commit<'_>) -> Option<NodeId> {
        let router = &self.gateway.router;
        let node = groups.first().and_then(|(route, _)| router.far_leaseholder(route))?;
        let is_small = !commit.large && !commit.after_bulk_load && !commit.is_detached && groups.len() <= RANGES_MAX;
        let is_there = || groups.iter().all(|(route, _)| router.is_led_beside(route, node));
        (is_small && router.all_know(Version::LARGE_CLUSTERS) && is_there()).then_some(node)
    }

    /// Whether a one-phase commit at `route` would first take a trip to validate reads in the region of `node`.
    pub(super) fn validation_takes_trip(&mut self, node: NodeId, route: &Route, at: Timestamp) -> bool {
        if !self.reads.any_outside(&route.span) {
            return false;
        }
        self.renew_relied(at);
        let there = self.take_reads_beside(node, &mut self.reads_at(at));
        let travels_along = |other: &Route| self.live.is_none() && self.gateway.router.is_on_the_way(route, &other.span.start);
        there.iter().any(|(other, _)| other.range != route.range && !travels_along(other))
    }

    /// C3 for the reads that `delegate` will not validate. Returns the others.
    pub(super) async fn validate_before_intents(&mut self, delegate: Option<NodeId>, at: Timestamp) -> Result<Option<Delegation>, KvError> {
        if !self.packed.is_empty() {
            Box::pin(self.validate_packed(at)).await?;
        }
        self.renew_relied(at);
        let mut reads = self.reads_at(at);
        self.stats.validations += u64::from(!reads.is_empty());
        let delegation = delegate.map(|node| Delegation { node, reads: self.take_reads_beside(node, &mut reads) });
        self.validate(reads, at).await?;
        Ok(delegation.filter(|delegation| !delegation.reads.is_empty()))
    }

    /// Removes the reads that need a leaseholder in the region of `node`, and returns them by range.
    fn take_reads_beside(&self, node: NodeId, reads: &mut Reads) -> Vec<(Route, Reads)> {
        let mut parts = Vec::new();
        if reads.fit_one_request() {
            let point = |key: &Key| Span::point(key.clone());
            reads
                .points
                .retain(|read| self.part_of(node, &mut parts, &point(&read.key)).map(|part| part.points.push(read.clone())).is_none());
            reads.spans.retain(|read| self.part_of(node, &mut parts, &read.span).map(|part| part.spans.push(read.clone())).is_none());
        }
        parts
    }

    fn part_of<'p>(&self, node: NodeId, parts: &'p mut Vec<(Route, Reads)>, span: &Span) -> Option<&'p mut Reads> {
        let (router, known) = (&self.gateway.router, parts.iter().position(|(route, _)| route.span.covers(span)));
        if known.is_none() {
            let route = router.route_now(&span.start).filter(|route| route.span.covers(span) && router.is_led_beside(route, node))?;
            parts.push((route, Reads::default()));
        }
        let at = known.unwrap_or(parts.len() - 1);
        Some(&mut parts[at].1)
    }

    /// Has the delegate validate its reads at `at` and then send `writes`. Returns their answers; `None` if some are missing.
    pub(super) async fn send_delegated(
        &mut self,
        Delegation { node, reads }: Delegation,
        at: Timestamp,
        (route, writes): (&Route, Vec<Request>),
    ) -> Result<Option<Vec<Response>>, KvError> {
        self.check_kept(at)?;
        reads.iter().for_each(|(route, _)| self.count(route));
        let validations = reads.iter().map(|(_, reads)| Request::Validate { reads: reads.clone(), at }).collect();
        let (router, header, count) = (self.gateway.router.clone(), self.header(), writes.len());
        match self.guarded(pin!(async { Ok(router.delegate_commit(node, route, header, validations, writes).await) })).await? {
            Delegated::Written { newest, answers } if answers.len() == count => {
                self.seen = self.seen.max(newest);
                reads.iter().for_each(|(_, reads)| self.reads.validated(reads, at));
                Ok(Some(answers))
            }
            Delegated::Failed(error) => Err(error),
            Delegated::Written { .. } | Delegated::Incomplete => Ok(None),
        }
    }
}
