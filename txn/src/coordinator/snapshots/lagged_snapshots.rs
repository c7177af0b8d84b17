//! Snapshots slightly in the past, which the replicas of the gateway's region can serve (`local_reads = regional`).
//!
//! The caller chooses the timestamp, and waits out the lag before it answers (RL1 to RL5). A transaction with such a snapshot behaves like one that
//! began earlier and was stalled, with two exceptions. It commits above the present. And its snapshot never falls below an earlier one, a version that
//! it has seen, or the previous holders of its row locks (R2).
//!
//! Restarts, and the statements that check constraints, read the present.

use meridian_clock::Timestamp;

use crate::coordinator::{Txn, snapshot};

impl Txn {
    pub(in crate::coordinator) fn lagged_snapshot(&mut self, lagged: Timestamp) -> Timestamp {
        self.commit_floor = self.commit_floor.max(snapshot(&self.gateway.clock));
        self.above_locks_and_reads(lagged).max(self.newest_snapshot)
    }
}
