//! Exchanges reports and samples between nodes.
//!
//! Every node asks its live peers for their [`Report`] and their new samples every five seconds. So a node still has the history of a peer that died,
//! and a restarted node gets the peers' history back. In a large cluster it asks only the next few by id, and all of them whenever a health page
//! refreshes. The duration of the call is the measured round trip.
//!
//! A message is [`MESSAGE_TAG`] followed by JSON, on `Service::Sql`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use meridian_clock::thresholds::FULL_MESH_NODES;
use meridian_replication::api::{NodeId, RangeHost as _};
use meridian_replication::registry::Health;
use meridian_replication::transport::{Handler, Service, TrafficClass, Transport};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::history::{HISTORY_SECONDS, History, Point, SAMPLE_SECONDS, Sample, cluster_points};
use super::sampler::{self, Gauges};
use super::shortfalls::{self, Shortfall};
use crate::http::NodeStatus;
use crate::node::Node;

/// The first byte of the console's messages. Messages about sessions begin with a small number.
pub(crate) const MESSAGE_TAG: u8 = 0xC0;
/// How long a peer has to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(700);
/// Requests within this time after a round share its answers.
const ROUND_REUSE: Duration = Duration::from_millis(250);
/// Samples in one answer. A longer backlog takes several rounds.
const SAMPLES_PER_ANSWER_MAX: usize = 120;
/// The round trip to a peer is the shortest of this many calls, which leaves out queueing.
const ROUND_TRIPS_KEPT: usize = 5;

/// The present state of a node, as it describes itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Report {
    /// The reason that `/health/ready` gives.
    pub not_ready: Option<String>,
    /// Connection problems that an operator has to fix.
    pub troubles: Vec<String>,
    pub gauges: Gauges,
    /// Other nodes take this node's leases because its disk is stalled or slow.
    pub disk_impaired: bool,
    /// The duration of the latest sync of the log, also while it has not returned.
    pub latest_sync_ms: f64,
    /// Of the ranges that the node leads, those with too few replicas.
    pub ranges_underreplicated: u64,
    /// Those with too many replicas, or in the middle of a membership change.
    pub ranges_moving: u64,
    /// Those whose replicas or lease violate their table's placement.
    pub ranges_misplaced: u64,
    /// What the under-replicated and the misplaced ones lack.
    pub shortfalls: Vec<Shortfall>,
    /// By peer id.
    pub round_trips_ms: BTreeMap<u32, f64>,
}

#[derive(Serialize, Deserialize)]
struct Question {
    samples_after: u64,
}

#[derive(Serialize, Deserialize)]
struct Answer {
    report: Report,
    samples: Vec<Sample>,
}

/// What this node knows of another, or of itself.
#[derive(Debug, Default)]
pub(super) struct Observed {
    /// The last report and when it arrived.
    pub report: Option<(Report, Instant)>,
    /// The last call failed.
    pub missed_call: bool,
    pub history: History,
    round_trips: VecDeque<Duration>,
}

pub(super) struct Monitor {
    node: Arc<Node>,
    status: Arc<dyn NodeStatus>,
    transport: Arc<dyn Transport>,
    gauges: Mutex<Gauges>,
    observed: Mutex<BTreeMap<NodeId, Observed>>,
    /// When the last round ended, if it asked all peers. Held during a round, so that only one runs.
    last_round: tokio::sync::Mutex<Option<Instant>>,
}

impl Monitor {
    pub fn start(node: Arc<Node>, status: Arc<dyn NodeStatus>, transport: Arc<dyn Transport>) -> Arc<Self> {
        let (gauges, observed, last_round) = Default::default();
        let monitor = Arc::new(Monitor { node: node.clone(), status: status.clone(), transport, gauges, observed, last_round });
        let recorder = monitor.clone();
        node.tasks.spawn(sampler::run(status, node.store.clock().clone(), move |gauges, sample| recorder.record(gauges, sample)));
        let gatherer = monitor.clone();
        node.tasks.spawn(async move {
            loop {
                gatherer.gather_from(FULL_MESH_NODES.get()).await;
                tokio::time::sleep(Duration::from_secs(SAMPLE_SECONDS)).await;
            }
        });
        monitor
    }

    pub fn transport(&self) -> &dyn Transport {
        &*self.transport
    }

    /// Seconds since 1970.
    pub fn now(&self) -> u64 {
        sampler::unix_time(self.node.store.clock()).as_secs()
    }

    /// Brings the reports and histories of all live nodes up to date, within twice [`ANSWER_TIMEOUT`].
    pub async fn gather(&self) {
        self.gather_from(usize::MAX).await;
    }

    /// The same for at most so many peers.
    async fn gather_from(&self, most: usize) {
        let mut last_round = self.last_round.lock().await;
        if last_round.is_some_and(|ended| ended.elapsed() < ROUND_REUSE) {
            return;
        }
        let (here, members) = (self.node.id(), self.node.registry.statuses());
        let mut peers: Vec<NodeId> = members.iter().filter(|m| m.id != here && m.health == Health::Live).map(|m| m.id).collect();
        peers.sort_by_key(|peer| (*peer < here, *peer));
        join_all(peers.iter().take(most).map(|peer| self.ask(*peer))).await;
        let (report, expired) = (self.own_report(), self.now().saturating_sub(HISTORY_SECONDS));
        let mut observed = self.observed.lock();
        observed.retain(|id, node| node.history.newest_time() > expired || members.iter().any(|member| member.id == *id));
        observed.entry(here).or_default().report = Some((report, Instant::now()));
        *last_round = (peers.len() <= most).then(Instant::now);
    }

    /// Reads what is known of the nodes.
    pub(crate) fn with_observed<T>(&self, read: impl FnOnce(&BTreeMap<NodeId, Observed>) -> T) -> T {
        read(&self.observed.lock())
    }

    /// The cluster's last hour. The newest interval is left out for a second or two, until all nodes have sampled it.
    pub fn history(&self) -> Vec<Point> {
        let now = self.now();
        let mut points = cluster_points(self.observed.lock().values().map(|node| &node.history), now.saturating_sub(HISTORY_SECONDS));
        points.retain(|point| point.time.saturating_add(1) < now);
        points
    }

    fn record(&self, gauges: Gauges, sample: Option<Sample>) {
        *self.gauges.lock() = gauges;
        if let Some(sample) = sample {
            self.observed.lock().entry(self.node.id()).or_default().history.push(sample);
        }
    }

    fn own_report(&self) -> Report {
        let placement = self.node.placement();
        let shortest = |(id, peer): (&NodeId, &Observed)| Some((id.0, peer.round_trips.iter().min()?.as_secs_f64() * 1000.0));
        let round_trips_ms = self.observed.lock().iter().filter_map(shortest).collect();
        let gauges = self.gauges.lock().clone();
        Report {
            not_ready: self.status.not_ready(),
            troubles: self.transport.troubles(),
            gauges,
            // These two come from the store, since the sampler may block on a stalled disk.
            disk_impaired: self.node.store.has_impaired_disk(self.node.id()),
            latest_sync_ms: self.node.store.sync_latency().as_secs_f64() * 1000.0,
            ranges_underreplicated: placement.under_replicated,
            ranges_moving: placement.changing.max(placement.over_replicated),
            ranges_misplaced: placement.misplaced,
            shortfalls: if placement.under_replicated + placement.misplaced > 0 { shortfalls::of_node(&self.node) } else { Vec::new() },
            round_trips_ms,
        }
    }

    async fn ask(&self, id: NodeId) {
        let samples_after = self.observed.lock().get(&id).map_or(0, |peer| peer.history.newest_time());
        let Ok(question) = encode(&Question { samples_after }) else { return };
        let sent = Instant::now();
        let call = self.transport.call(id, TrafficClass::Kv, Service::Sql, question, ANSWER_TIMEOUT).await;
        let round_trip = sent.elapsed();
        let answer = call.map_err(|error| error.to_string()).and_then(|body| decode::<Answer>(&body));
        let mut observed = self.observed.lock();
        let peer = observed.entry(id).or_default();
        peer.missed_call = answer.is_err();
        match answer {
            Ok(Answer { report, samples }) => {
                peer.report = Some((report, Instant::now()));
                samples.into_iter().for_each(|sample| peer.history.push(sample));
                peer.round_trips.push_front(round_trip);
                peer.round_trips.truncate(ROUND_TRIPS_KEPT);
            }
            Err(error) => tracing::debug!(node = %id, %error, "a node sent no report for the console"),
        }
    }
}

#[async_trait]
impl Handler for Monitor {
    fn message(&self, _from: NodeId, _body: Bytes) {}

    async fn call(&self, _from: NodeId, body: Bytes) -> Result<Bytes, String> {
        let Question { samples_after } = decode(&body)?;
        let newer = |own: &Observed| own.history.after(samples_after).take(SAMPLES_PER_ANSWER_MAX).cloned().collect::<Vec<_>>();
        let samples = self.observed.lock().get(&self.node.id()).map(newer).unwrap_or_default();
        encode(&Answer { report: self.own_report(), samples })
    }
}

fn encode(message: &impl Serialize) -> Result<Bytes, String> {
    let mut body = vec![MESSAGE_TAG];
    serde_json::to_writer(&mut body, message).map_err(|error| error.to_string())?;
    Ok(body.into())
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    let json = body.strip_prefix(&[MESSAGE_TAG]).ok_or("not a console message")?;
    serde_json::from_slice(json).map_err(|error| format!("malformed console message: {error}"))
}
