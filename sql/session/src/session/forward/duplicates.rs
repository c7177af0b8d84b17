//! Recognizes a call that the network delivers a second time (D1).

use std::collections::{BTreeMap, VecDeque};

use meridian_txn::api::NodeId;

use super::message::CallId;

/// Calls are remembered for so many sweeps. An older call is refused.
const SWEEPS_KEPT: usize = 15;

/// The calls that have arrived lately. Times are raw timestamps.
pub(super) struct Arrivals {
    /// The times of the last sweeps, at first that of the node's start. The oldest is the limit for calls.
    sweeps: VecDeque<u64>,
    /// When the newest call of each client was sent, by gateway and process id.
    newest: BTreeMap<(NodeId, i32), u64>,
}

impl Arrivals {
    pub(super) fn new(now: u64) -> Self {
        Arrivals { sweeps: VecDeque::from([now]), newest: BTreeMap::new() }
    }

    /// Whether a call has certainly not arrived before. A client has one call at a time.
    pub(super) fn admit(&mut self, id: CallId) -> bool {
        let limit = self.sweeps[0];
        let newest = self.newest.entry((id.gateway, id.pid)).or_insert(limit);
        let is_new = id.sent > *newest;
        *newest = id.sent.max(*newest);
        is_new
    }

    pub(super) fn sweep(&mut self, now: u64) {
        self.sweeps.push_back(now);
        if self.sweeps.len() > SWEEPS_KEPT {
            self.sweeps.pop_front();
        }
        let limit = self.sweeps[0];
        self.newest.retain(|_, sent| *sent > limit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_is_admitted_once_also_after_it_is_forgotten() {
        let (mut arrivals, call) = (Arrivals::new(10), |pid, sent| CallId { gateway: NodeId(2), pid, sent });
        assert!(!arrivals.admit(call(1, 9)), "it may have run before the node started");
        assert_eq!([call(1, 20), call(1, 20), call(2, 15), call(1, 19)].map(|id| arrivals.admit(id)), [true, false, true, false]);
        (0..SWEEPS_KEPT as u64).for_each(|n| arrivals.sweep(100 + n));
        assert!(arrivals.newest.is_empty());
        assert_eq!([call(1, 20), call(1, 101)].map(|id| arrivals.admit(id)), [false, true]);
    }
}
