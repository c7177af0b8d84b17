//! The gateways of a large cluster renew their leases through relays, so that the catalog's leaseholder serves one read instead of one for each.
//!
//! ```text
//!   the leaseholder's gateway  ◀── long poll ──  one relay for each group of a region  ◀── long poll ──  the other gateways of the group
//! ```
//! Each poll returns the next read that its receiver takes in, and the members' rows only if they have changed. A gateway whose poll fails reads for itself.
//!
//! **(G7)** A relayed read counts as the gateway's own read at the same timestamp. It is taken only if it is newer than the gateway's last one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::LEASE_RELAY_GROUP;
use meridian_replication::api::{NodeId, NodeInfo};
use meridian_storage::{Key, Version};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::members::Member;
use crate::api::Fingerprint;
use crate::coordinator::Gateway;
use crate::digest::Digest;

/// How long a poll is held back. Reads come more often.
const HOLD_MAX: Duration = Duration::from_millis(300);
/// After this time a gateway reads for itself, which leaves it a round trip between continents before its lease ends.
const POLL_TIMEOUT: Duration = Duration::from_millis(350);
/// Between two reads for one urgent poll. The sender's last read may be ahead of this node's clock.
const URGENT_PAUSE: Duration = Duration::from_millis(5);
/// For so long a gateway keeps its choice of a relay, or reads for itself after a failure.
const CHOICE_KEPT: Duration = Duration::from_secs(3);

/// The rows of all members; `true` stands for a live one.
#[derive(Debug)]
pub(super) struct Rows {
    pub by_member: BTreeMap<Member, bool>,
    digest: Digest,
}

impl Rows {
    pub(crate) fn new(by_member: BTreeMap<Member, bool>) -> Arc<Self> {
        let mut bytes = Vec::new();
        for (member, is_live) in &by_member {
            bytes.extend(member.node.0.to_be_bytes().into_iter().chain(member.epoch.to_be_bytes()).chain([u8::from(*is_live)]));
        }
        Arc::new(Rows { by_member, digest: Fingerprint::of(Some(&bytes.into())).0 })
    }
}

/// One read of the watched key and the rows of all members.
#[derive(Clone, Debug)]
pub(super) struct Read {
    pub at: Timestamp,
    /// `None`: the key was left out, or has no value yet.
    pub value: Option<Bytes>,
    pub rows: Arc<Rows>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Poll {
    /// The timestamp and the rows of the sender's last read.
    after: Timestamp,
    rows: Digest,
    /// Statements wait for a read that begins after this poll.
    is_urgent: bool,
    /// The sender takes the receiver for the leaseholder. Any other node refuses, so polls form no cycle.
    is_for_leaseholder: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Reply {
    at: Timestamp,
    value: Option<Bytes>,
    /// `None`: they are those of the poll.
    rows: Option<BTreeMap<Member, bool>>,
}

/// Whether the gateways are so many that they use relays.
pub(super) fn is_in_use(gateway: &Gateway) -> bool {
    let is_large = gateway.object_locks.last_read.lock().as_ref().is_some_and(|read| read.rows.by_member.len() > LEASE_RELAY_GROUP.get());
    is_large && gateway.router.all_know(Version::LARGE_CLUSTERS) && !Control::LeaseRelays.is_off()
}

pub(super) fn is_leaseholder(gateway: &Gateway) -> bool {
    gateway.object_locks.watched.get().is_some_and(|watched| gateway.router.leaseholders().serving(watched).is_some())
}

/// The relay of `own`: the first of its group, which is a run of the live gateways in its region. `nodes` ascend by id.
fn relay_of(own: NodeId, nodes: &[NodeInfo], rows: &Rows) -> Option<NodeId> {
    let region = nodes.iter().find(|node| node.id == own)?.locality.tier("region");
    let gateways: BTreeSet<NodeId> = rows.by_member.iter().filter(|(_, is_live)| **is_live).map(|(member, _)| member.node).collect();
    let near = nodes.iter().filter(|node| node.live && gateways.contains(&node.id) && node.locality.tier("region") == region);
    let near: Vec<NodeId> = near.map(|node| node.id).collect();
    near.chunks(LEASE_RELAY_GROUP.get()).find(|group| group.contains(&own))?.first().copied()
}

/// Where a gateway gets its reads from.
#[derive(Debug, Default)]
pub(super) struct Upstream {
    /// Its relay, which may be the gateway itself, and when it was chosen.
    choice: Option<(Option<NodeId>, Instant)>,
}

impl Upstream {
    /// The next relayed read. `None`: the gateway must read for itself.
    pub(crate) async fn next_read(&mut self, gateway: &Gateway, watched: &Key, is_urgent: bool) -> Option<Read> {
        if !is_in_use(gateway) || is_leaseholder(gateway) {
            return None;
        }
        let (router, last) = (&gateway.router, gateway.object_locks.last_read.lock().clone()?);
        self.choice.take_if(|(_, chosen)| chosen.elapsed() >= CHOICE_KEPT);
        let relay = self.choice.get_or_insert_with(|| (relay_of(router.node, &router.nodes(), &last.rows), Instant::now())).0?;
        let is_for_leaseholder = relay == router.node;
        let node = if is_for_leaseholder { router.reachable_leaseholder(&router.route_now(watched)?)? } else { relay };
        let poll = |is_urgent| {
            let poll = Poll { after: last.at, rows: last.rows.digest, is_urgent, is_for_leaseholder };
            async move { timeout(POLL_TIMEOUT, super::messages::poll_for_read(gateway, node, poll)).await.ok().flatten() }
        };
        let reply = tokio::select! {
            biased;
            () = gateway.object_locks.renew_now.notified(), if !is_urgent => poll(true).await,
            reply = poll(is_urgent) => reply,
        };
        let Some(Reply { at, value, rows }) = reply.filter(|reply| reply.at > last.at) else {
            tracing::debug!(%node, "a relay has no read: this gateway renews its lease by itself");
            self.choice = Some((None, Instant::now()));
            return None;
        };
        Some(Read { at, value, rows: rows.map_or(last.rows, Rows::new) })
    }
}

/// Answers a poll with the next read of this gateway.
pub(super) async fn serve(gateway: &Gateway, poll: Poll) -> Option<Reply> {
    if poll.is_for_leaseholder && !is_leaseholder(gateway) {
        return None;
    }
    let (locks, deadline) = (&gateway.object_locks, Instant::now() + HOLD_MAX);
    let wanted = if poll.is_urgent { gateway.clock.now().latest } else { Timestamp::ZERO };
    let mut pause = Duration::ZERO;
    let read = loop {
        // Created before the test, so that it misses no renewal.
        let renewed = locks.renewed.notified();
        let read = locks.last_read.lock().clone().filter(|read| read.at > poll.after);
        if read.as_ref().is_some_and(|read| read.at >= wanted) || Instant::now() >= deadline {
            break read?;
        }
        if poll.is_urgent {
            if !pause.is_zero() {
                sleep(pause).await;
            }
            pause = URGENT_PAUSE;
            locks.renew_now.notify_one();
        }
        let has_renewed = timeout_at(deadline, renewed).await.is_ok();
        if has_renewed && locks.renewal_error.lock().is_some() {
            return None;
        }
    };
    Some(Reply { at: read.at, value: read.value, rows: (read.rows.digest != poll.rows).then(|| read.rows.by_member.clone()) })
}

#[cfg(test)]
mod tests {
    use meridian_replication::api::Locality;

    use super::*;

    #[test]
    fn a_relay_is_a_live_gateway_of_the_region_and_serves_one_group() {
        let node = |id: u32| NodeInfo {
            id: NodeId(id),
            rpc_address: String::new(),
            sql_address: String::new(),
            http_address: String::new(),
            locality: Locality(vec![("region".into(), (id % 2).to_string())]),
            live: id != 1,
        };
        let nodes: Vec<NodeInfo> = (1..=80).map(node).collect();
        let rows = Rows::new((1..=80).map(|id| (Member { node: NodeId(id), epoch: 7 }, id != 2)).collect());
        let mut groups = BTreeMap::<u32, usize>::new();
        for id in 3..=80 {
            let relay = relay_of(NodeId(id), &nodes, &rows).unwrap().0;
            assert!(relay <= id && relay % 2 == id % 2);
            *groups.entry(relay).or_default() += 1;
        }
        assert_eq!(groups, [(3, 16), (4, 16), (35, 16), (36, 16), (67, 7), (68, 7)].into());
    }
}
