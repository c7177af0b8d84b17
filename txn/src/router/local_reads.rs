//! Collects from all nodes what they know about `local_reads`: counts, leads and lags. Nodes that do not answer are left out.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{join, join_all};
use meridian_replication::api::NodeId;
use meridian_replication::span_config::{Closing, LocalReads};
use meridian_replication::store::PRESENT_LAG;
use meridian_storage::{Key, Span, Version};
use serde::de::DeserializeOwned;

use super::Router;
use crate::leaseholder::span_of;
use crate::read_counts::ReadCounts;
use crate::request::Envelope;

/// A span that other regions read locally, or may.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpanReads {
    /// The keys of one span config.
    pub span: Span,
    /// The region that is to lead it.
    pub home: Option<String>,
    /// What its ranges are to do.
    pub closing: Closing,
    /// The longest lead of those of its ranges that close ahead now.
    pub lead: Option<Duration>,
    /// Of all nodes, since each of them started.
    pub counts: ReadCounts,
}

impl Router {
    /// The answers of the other live nodes, and `own`.
    async fn ask_every_node<T: DeserializeOwned>(&self, envelope: &Envelope, own: T) -> Vec<(NodeId, T)> {
        let nodes = if self.all_know(Version::LOCAL_READS) { self.directory.nodes() } else { Vec::new() };
        let others = nodes.iter().filter(|node| node.live && node.id != self.node);
        let answers = join_all(others.map(|node| async move { Some((node.id, self.question(node.id, envelope).await?)) })).await;
        answers.into_iter().flatten().chain([(self.node, own)]).collect()
    }

    /// Answers [`Envelope::ReadCounts`].
    pub(super) fn counts_here(&self, are_recent: bool) -> Vec<(Key, ReadCounts)> {
        if are_recent { self.leaseholders.counts.take_recent() } else { self.leaseholders.counts.totals() }
    }

    /// Answers [`Envelope::Leads`].
    pub(super) fn leads_here(&self) -> Vec<(Span, Duration)> {
        let ahead = self.leaseholders.all().into_iter().filter(|state| state.closing() == Closing::Ahead);
        ahead.map(|state| (span_of(&state), self.leaseholders.lead(&state).length)).collect()
    }

    /// Answers [`Envelope::Lags`].
    pub(super) fn lags_here(&self) -> BTreeMap<NodeId, Duration> {
        let mut lags = BTreeMap::new();
        let at_present = self.leaseholders.all().into_iter().filter(|state| state.closing() == Closing::Present);
        for (node, lead) in at_present.filter_map(|state| state.replica.leads()).flatten() {
            raise(&mut lags, node, lead + PRESENT_LAG);
        }
        lags
    }

    /// The counts of all nodes, by the start of each span config.
    pub(crate) async fn read_counts(&self, are_recent: bool) -> BTreeMap<Key, ReadCounts> {
        let mut sums = BTreeMap::<Key, ReadCounts>::new();
        for (_, counts) in self.ask_every_node(&Envelope::ReadCounts { are_recent }, self.counts_here(are_recent)).await {
            counts.into_iter().for_each(|(start, counts)| sums.entry(start).or_default().add(&counts));
        }
        sums
    }

    /// See `Kv::local_reads`.
    pub(crate) async fn local_reads(&self) -> Vec<SpanReads> {
        let (counts, leads) = join(self.read_counts(false), self.ask_every_node(&Envelope::Leads, self.leads_here())).await;
        let leads: BTreeMap<Key, (Key, Duration)> =
            leads.into_iter().flat_map(|(_, leads)| leads).map(|(span, lead)| (span.start, (span.end, lead))).collect();
        let wishes = self.host.wishes();
        let spans = wishes.all().filter(|(_, config)| config.local_reads != LocalReads::Off || config.closed_ahead);
        spans
            .map(|(start, config)| {
                let span = Span::new(start.clone(), config.end.clone());
                let overlapping = leads.range(..span.end.clone()).rev().take_while(|(_, (end, _))| end > start);
                let lead = overlapping.map(|(_, (_, lead))| *lead).max();
                let home = config.leases.iter().flatten().find(|wanted| wanted.tier == "region").map(|wanted| wanted.value.clone());
                SpanReads { span, home, closing: config.closing(), lead, counts: counts.get(start).copied().unwrap_or_default() }
            })
            .collect()
    }

    /// See `Kv::measured_lags`.
    pub(crate) async fn measured_lags(&self) -> BTreeMap<(String, String), Duration> {
        let region = |node: NodeId| Some(self.directory.node(node)?.locality.tier("region")?.to_owned());
        let mut by_regions = BTreeMap::new();
        for (leader, lags) in self.ask_every_node(&Envelope::Lags, self.lags_here()).await {
            for (follower, lag) in lags {
                if let Some(pair) = region(leader).zip(region(follower)).filter(|(from, to)| from != to) {
                    raise(&mut by_regions, pair, lag);
                }
            }
        }
        by_regions
    }
}

fn raise<K: Ord>(longest: &mut BTreeMap<K, Duration>, key: K, duration: Duration) {
    let known = longest.entry(key).or_default();
    *known = duration.max(*known);
}
