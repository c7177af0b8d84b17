//! The earlier snapshots of a READ COMMITTED transaction that a cursor, or a statement with nested statements, still reads.
//!
//! A snapshot is registered with the node's [`Protection`] only when the transaction moves on while it is held. So an ordinary statement takes no lock.

use std::sync::Arc;

use meridian_clock::{Clock, Timestamp};
use smallvec::SmallVec;

use crate::api::SnapshotHold;
use crate::protect::{Open, Protection};

struct Held {
    at: Timestamp,
    /// Each [`SnapshotHold`] has a reference.
    token: Arc<()>,
    /// `None` while the transaction's own registration covers it.
    open: Option<Open>,
}

#[derive(Default)]
pub(in crate::coordinator) struct HeldSnapshots(SmallVec<[Held; 1]>);

impl HeldSnapshots {
    pub fn hold(&mut self, at: Timestamp) -> SnapshotHold {
        if let Some(held) = self.0.iter().find(|held| held.at == at) {
            return SnapshotHold::new(&held.token);
        }
        let token = Arc::new(());
        let hold = SnapshotHold::new(&token);
        self.0.push(Held { at, token, open: None });
        hold
    }

    /// Call this before the transaction's own registration moves. It also forgets the snapshots that are no longer held.
    pub fn register(&mut self, protection: &Arc<Protection>, clock: &Clock) {
        self.0.retain(|held| Arc::strong_count(&held.token) > 1);
        for held in self.0.iter_mut().filter(|held| held.open.is_none()) {
            held.open = Some(protection.open(held.at, clock.now().latest));
        }
    }
}
