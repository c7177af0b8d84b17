//! What a gateway knows of the leads of ranges, and so where its commits aim. It also counts what those leads save and cost (`read_counts`).
//!
//! A gateway that uses a range of a database with `local_reads` asks its leaseholder for the lead now and then, in the background. A wrong aim costs
//! one more round.

use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_replication::api::{NodeId, RangeId};
use meridian_replication::span_config::{Closing, SpanConfig};
use meridian_replication::store::PRESENT_LAG;
use meridian_storage::Key;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tokio::time::Instant;

use super::near::{RANGES_MAX, Reminder};
use super::{Route, Router, Target};
use crate::leaseholder::Lead;
use crate::request::{Envelope, Response};

const ASK_EVERY: Duration = Duration::from_secs(5);
/// For what a commit does between choosing its timestamp and sending its writes.
const AIM_MARGIN: Duration = Duration::from_millis(4);
/// The round trip to another region before it is measured.
const USUAL_ROUND_TRIP: Duration = Duration::from_millis(75);

/// Where a commit's writes can land in a range, as far as its closed timestamp goes. The greatest of its ranges holds for the commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Aim {
    /// At the transaction's snapshot.
    Snapshot,
    /// From this timestamp on.
    At(Timestamp),
    /// In the future, perhaps beyond the lease. Intents come first, and show where.
    Unknown,
}

#[derive(Clone, Copy, Debug)]
struct Report {
    lead: Lead,
    round_trip: Duration,
}

/// The last reports of leaseholders.
#[derive(Debug, Default)]
pub(super) struct Leads {
    by_range: Mutex<FxHashMap<RangeId, Lead>>,
    by_node: Mutex<FxHashMap<NodeId, Report>>,
    asked: Reminder,
}

impl Leads {
    /// The ranges of one node mostly have the same lead.
    fn get(&self, range: RangeId, node: NodeId) -> Option<Report> {
        let report = *self.by_node.lock().get(&node)?;
        Some(Report { lead: self.by_range.lock().get(&range).copied().unwrap_or(report.lead), ..report })
    }

    fn note(&self, range: RangeId, node: NodeId, lead: Lead, sample: Duration) {
        let (mut by_node, mut by_range) = (self.by_node.lock(), self.by_range.lock());
        if by_range.len() >= RANGES_MAX {
            by_range.clear();
        }
        by_range.insert(range, lead);
        // A late answer says little about the distance.
        let round_trip = by_node.get(&node).map_or(sample, |before| sample.min((before.round_trip * 3 + sample) / 4));
        by_node.insert(node, Report { lead, round_trip });
    }
}

impl Router {
    /// The round trip to `node`, which is in another region.
    pub(super) fn round_trip(&self, node: NodeId) -> Duration {
        self.leads.by_node.lock().get(&node).map_or(USUAL_ROUND_TRIP, |report| report.round_trip)
    }

    /// Where a write that is sent along `route` now can land.
    pub(crate) fn aim(&self, route: &Route) -> Aim {
        let (closing, report) = match &route.target {
            Target::Local(state) => match state.closing() {
                Closing::Behind => return Aim::Snapshot,
                closing => (closing, Some(Report { lead: self.leaseholders.lead(state), round_trip: Duration::ZERO })),
            },
            Target::Remote(node) => match self.host.wishes().at(&route.span.start).closing() {
                Closing::Behind => return Aim::Snapshot,
                closing => (closing, self.leads.get(route.range, *node)),
            },
        };
        let (now, way) = (self.clock.now(), report.map_or(Duration::ZERO, |report| report.round_trip / 2) + AIM_MARGIN);
        match (closing, report) {
            (Closing::Present, _) => Aim::At(now.earliest.minus(PRESENT_LAG).plus(way)),
            (Closing::Ahead, Some(Report { lead, .. })) if lead.is_within_lease => Aim::At(now.latest.plus(way + lead.length)),
            _ => Aim::Unknown,
        }
    }

    /// Notes the answer to a read of `key`, whose range `leader` leads on another node. `is_plain`: a replica could give it.
    ///
    /// A search of a table by row asks all regions, and mostly finds nothing there. Closing one of them ahead would not save its trip.
    pub(super) fn note_remote_read(&self, key: &[u8], (range, leader): (RangeId, NodeId), is_plain: bool, has_rows: bool) {
        let wishes = self.host.wishes();
        let Some((_, config)) = wishes.with_local_reads(key) else { return };
        self.refresh_lead(range, leader);
        if is_plain && (has_rows || !config.is_by_row) && self.links.is_far(leader) && self.may_have_replica(config) {
            let round_trip = self.round_trip(leader);
            self.leaseholders.counts.add(&wishes, key, |counts| {
                counts.remote_reads += 1;
                counts.saved += round_trip;
            });
        }
    }

    /// [`Router::note_remote_read`] for a request that `route` has answered.
    pub(crate) fn note_answer(&self, route: &Route, key: &[u8], is_plain: bool, response: &Response) {
        let has_rows = match response {
            Response::Points(replies) => replies.iter().any(|reply| reply.value.is_some()),
            Response::Page(page) => !page.rows.is_empty(),
            Response::Pages(pages) => pages.iter().any(|page| !page.rows.is_empty()),
            _ => false,
        };
        if let Target::Remote(leader) = route.target {
            self.note_remote_read(key, (route.range, leader), is_plain, has_rows);
        }
    }

    fn may_have_replica(&self, config: &SpanConfig) -> bool {
        config.bans().next().is_none() || self.directory.node(self.node).is_some_and(|own| config.allows(&own.locality))
    }

    /// Notes a commit that writes `keys`, which ascend.
    pub(crate) fn note_commit<'k>(&self, keys: impl Iterator<Item = &'k Key>) {
        let wishes = self.host.wishes();
        if !wishes.has_local_reads() {
            return;
        }
        let mut counted: &[u8] = &[];
        for key in keys {
            let Some((_, config)) = (key[..] >= *counted).then(|| wishes.with_local_reads(key)).flatten() else { continue };
            counted = &config.end;
            let cost = self.route_now(key).and_then(|route| self.wait_of_commit(&route)).unwrap_or(2 * USUAL_ROUND_TRIP);
            self.leaseholders.counts.add(&wishes, key, |counts| {
                counts.commits += 1;
                counts.cost += cost;
            });
        }
    }

    /// How long the lead of a range delays a commit. The answer's way back counts towards it.
    fn wait_of_commit(&self, route: &Route) -> Option<Duration> {
        match &route.target {
            Target::Local(state) => Some(self.leaseholders.lead(state).length),
            Target::Remote(node) => {
                self.refresh_lead(route.range, *node);
                self.leads.get(route.range, *node).map(|report| report.lead.length.saturating_sub(report.round_trip / 2))
            }
        }
    }

    fn refresh_lead(&self, range: RangeId, leader: NodeId) {
        let Some(me) = self.leads.asked.is_due(range, ASK_EVERY).then(|| self.registry.router()).flatten() else { return };
        self.tasks.spawn(async move {
            let sent = Instant::now();
            if let Some(Some(lead)) = me.question::<Option<Lead>>(leader, &Envelope::Lead(range)).await {
                me.leads.note(range, leader, lead, sent.elapsed());
            }
        });
    }
}
