//! Which keys a request is about. Splits by load are decided by that (`meridian_replication::load_pattern`).

use meridian_replication::api::NodeId;
use meridian_replication::load_pattern::Touched;
use meridian_storage::Key;
use meridian_storage::mvcc::{AttemptId, Direction};

use super::Leaseholders;
use super::range::RangeState;
use crate::attempt;
use crate::request::{RangeScan, Request};

impl Leaseholders {
    /// The node that the requests of an attempt count for. What a forwarded transaction does here counts for its client's node, so that the lease still
    /// follows the clients. Node 0 means that they count for no node.
    pub(super) fn client_node(&self, attempt: AttemptId) -> NodeId {
        let coordinator = attempt::coordinator(attempt);
        if attempt.0 & u128::from(attempt::FORWARDED) == 0 || self.host.get().is_none_or(|host| host.node() != coordinator) {
            return coordinator;
        }
        self.origins.lock().get(&attempt).copied().unwrap_or(NodeId(0))
    }
}

impl RangeState {
    /// Counts a request of a client at `gateway` towards the load of this range.
    pub(super) fn note_request(&self, gateway: NodeId, request: &Request) {
        if self.replica.asked_by(gateway)
            && let Some(touched) = touched(request)
        {
            self.replica.asked_for(touched);
        }
    }

    /// A transaction of this node, whose client is at `gateway`, has read one row here, or a few from there on, without a request.
    pub(crate) fn asked_at(&self, gateway: NodeId, key: &Key) {
        if self.replica.asked_by(gateway) {
            let key = Key::copy_from_slice(key);
            self.replica.asked_for(Touched { first: key.clone(), last: key, writes: false });
        }
    }
}

/// The keys of a request, copied: a slice would keep all of its message in memory. `None`: what follows from another request, which has been counted.
pub(crate) fn touched(request: &Request) -> Option<Touched> {
    match request.bare() {
        Request::Get { gets } => reach(gets.iter().map(|get| &get.key), false),
        Request::Scan(scan) => Some(of_scan(scan)),
        Request::Scans { scans } => scans.first().map(of_scan),
        Request::OnePhase { writes, .. } | Request::BoundedOnePhase { writes, .. } | Request::Intents { writes, .. } => {
            reach(writes.iter().map(|write| &write.key), true)
        }
        Request::Spill { writes, .. } => reach(writes.iter().map(|write| &write.key), true),
        Request::Count { key, .. } => reach([key].into_iter(), false),
        _ => None,
    }
}

fn reach<'a>(keys: impl Iterator<Item = &'a Key> + Clone, writes: bool) -> Option<Touched> {
    let copy = |key: &Key| Key::copy_from_slice(key);
    Some(Touched { first: keys.clone().min().map(copy)?, last: keys.max().map(copy)?, writes })
}

fn of_scan(scan: &RangeScan) -> Touched {
    let (start, end) = (&scan.span.start, &scan.span.end);
    // A few rows are wanted, and they are at one end.
    let (first, last) = match (scan.limit_rows, scan.direction) {
        (0, _) => (start, end),
        (_, Direction::Forward) => (start, start),
        (_, Direction::Reverse) => (end, end),
    };
    Touched { first: Key::copy_from_slice(first), last: Key::copy_from_slice(last), writes: false }
}
