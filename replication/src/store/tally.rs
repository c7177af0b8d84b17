//! Counts the requests to one range by the gateway that they come from, so that the lease can follow them (`allocator::demand`).
//!
//! Each request costs one relaxed addition, in a cache line of the range's own. The slots are emptied whenever the counts are taken, so that a gateway
//! that asks now finds a free one. A request that is counted at that very moment may be lost.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::api::NodeId;

/// Gateways told apart between two takings. Of more that ask for much, none asks for most.
const GATEWAYS: usize = 7;
/// One request; below it in a slot stands the node.
const ONE: u64 = 1 << 32;

/// The counts of one range.
#[derive(Debug, Default)]
#[repr(align(64))]
pub(crate) struct Tally {
    slots: [AtomicU64; GATEWAYS],
    /// The count for all gateways that found no slot.
    others: AtomicU64,
}

impl Tally {
    /// A request came from `gateway`. Node 0 is nobody. Answers which one it is, of those counted where it is.
    pub fn count(&self, gateway: NodeId) -> u64 {
        if gateway.0 == 0 {
            return 0;
        }
        for slot in &self.slots {
            let seen = slot.load(Ordering::Relaxed);
            let free = seen % ONE == 0;
            let ours = seen % ONE == u64::from(gateway.0)
                || free && slot.compare_exchange(seen, gateway.0.into(), Ordering::Relaxed, Ordering::Relaxed).is_ok();
            if ours {
                return slot.fetch_add(ONE, Ordering::Relaxed) / ONE + 1;
            }
        }
        self.others.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// The requests since this was last called, by gateway; those of gateways that found no slot come from node 0.
    pub fn take(&self) -> Vec<(NodeId, u64)> {
        let mut taken: Vec<(NodeId, u64)> = Vec::new();
        // The slots fill from the front, and most ranges are asked nothing.
        if self.slots[0].load(Ordering::Relaxed) == 0 {
            return taken;
        }
        for slot in &self.slots {
            let seen = slot.swap(0, Ordering::Relaxed);
            let gateway = NodeId((seen % ONE) as u32);
            // What was counted while a slot was emptied belongs to nobody.
            if gateway.0 != 0 {
                taken.push((gateway, seen / ONE));
            }
        }
        let others = self.others.swap(0, Ordering::Relaxed);
        if others > 0 {
            taken.push((NodeId(0), others));
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// The tally counts as a map would, whichever gateways ask and whenever the counts are taken.
        #[test]
        fn counts_every_request_once(asked in proptest::collection::vec(proptest::option::weighted(0.9, 0..12_u32), 0..200)) {
            let (tally, mut expected) = (Tally::default(), BTreeMap::<NodeId, u64>::new());
            for gateway in asked.into_iter().chain([None]) {
                if let Some(gateway) = gateway {
                    tally.count(NodeId(gateway));
                    *expected.entry(NodeId(gateway)).or_default() += u64::from(gateway != 0);
                    continue;
                }
                let taken = tally.take();
                prop_assert_eq!(taken.iter().map(|(_, n)| n).sum::<u64>(), expected.values().sum::<u64>());
                for (gateway, count) in taken.into_iter().filter(|(gateway, _)| gateway.0 != 0) {
                    prop_assert_eq!(expected.get(&gateway), Some(&count));
                }
                expected.clear();
            }
        }
    }
}
