//! How far this node and its peers are behind with their work.
//!
//! A node that is busy answers late, but it answers. So while one lags, a follower waits longer before it withdraws its promise, and a leader with a
//! valid lease does not step down for lack of answers. A worker that is stuck reports no lag, so it gains no time.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use meridian_clock::controls::Control;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::api::NodeId;

/// Shorter delays are no lag.
const LAG_MIN: Duration = Duration::from_millis(100);
/// How long a measurement counts.
const LAG_KEPT: Duration = Duration::from_secs(5);
/// An exchange with the leader waits several times for its worker, and for this one.
const WAITS_PER_EXCHANGE: u32 = 4;
/// The longest delay of a withdrawal.
const WITHDRAWAL_DELAY_MAX: Duration = Duration::from_secs(4);

/// The recent lag of each node that has some.
#[derive(Debug, Default)]
pub(crate) struct Lags {
    by_node: Mutex<BTreeMap<NodeId, (Duration, Instant)>>,
    is_any: AtomicBool,
}

impl Lags {
    /// Work on `node` has waited for `lag`.
    pub(super) fn note(&self, node: NodeId, lag: Duration) {
        if lag < LAG_MIN || Control::ElectionPacing.is_off() {
            return;
        }
        let mut by_node = self.by_node.lock();
        if by_node.get(&node).is_none_or(|(known, _)| *known <= lag) {
            by_node.insert(node, (lag, Instant::now()));
            self.is_any.store(true, Ordering::Relaxed);
        }
    }

    /// Forgets old measurements.
    pub(super) fn expire(&self) {
        let mut by_node = self.by_node.lock();
        by_node.retain(|_, (_, at)| at.elapsed() < LAG_KEPT);
        self.is_any.store(!by_node.is_empty(), Ordering::Relaxed);
    }

    pub(super) fn of(&self, node: NodeId) -> Duration {
        self.by_node.lock().get(&node).map_or(Duration::ZERO, |(lag, _)| *lag)
    }

    /// Whether this node or a peer lags. Cheap.
    pub(super) fn is_any(&self) -> bool {
        self.is_any.load(Ordering::Relaxed)
    }

    /// How much longer than usual a replica on `follower` waits for its leader before it withdraws its promise.
    pub(super) fn withdrawal_delay(&self, follower: NodeId, leader: NodeId) -> Duration {
        (self.of(follower).max(self.of(leader)) * WAITS_PER_EXCHANGE).min(WITHDRAWAL_DELAY_MAX)
    }
}
