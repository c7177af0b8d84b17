//! The outcome of a one-phase request that was never answered (C11).
//!
//! Such a request may still be on its way, or wait somewhere. That a later copy was refused says nothing about it: the key that exists now may be deleted,
//! and the row that has changed may change back. So before a client hears of the refusal, the first request is made unable to commit.
//!
//! ```text
//!   at                      at + REACH
//!   ├── it may commit here ──┤ above this the leaseholder answers `Pushed`, and writes nothing
//!                            ▲ the fence: the first key counts as read here, by everybody (C2). Nothing can land at or below.
//! ```
//! The leaseholder that sets the fence also looks for a version of the attempt. What it finds is the outcome, for good. A commit that gets its answers
//! sets no fence. It takes a second round only if it is pushed beyond its reach.

use meridian_clock::Timestamp;
use meridian_storage::{Key, Version};

use super::Txn;
use crate::api::KvError;
use crate::request::{ONE_PHASE_REACH, Request, Response};
use crate::router::unexpected;

impl Txn {
    /// The outcome of a commit that has failed with `error`, while a one-phase request for `at` or below has no answer. `key` is one that it writes.
    pub(super) async fn settle_unanswered(&self, key: &Key, at: Timestamp, error: KvError) -> Result<Timestamp, KvError> {
        // Nobody has answered for a long time, or some node does not know the rule.
        if matches!(error, KvError::Unavailable(_)) || !self.gateway.router.all_know(Version::NEGOTIATED) {
            return Err(KvError::Ambiguous(error.to_string()));
        }
        let until = at.plus(ONE_PHASE_REACH);
        // A fence in the future would hold up the other writers of the key.
        self.gateway.clock.wait_until_past(until).await;
        match self.gateway.router.ask(key, &self.header(), &Request::Fence { key: key.clone(), until }).await {
            Ok(Response::Committed(at)) => Ok(at),
            Ok(Response::Done) => Err(error),
            Ok(other) => Err(KvError::Ambiguous(unexpected(&other).to_string())),
            Err(unknown) => Err(KvError::Ambiguous(unknown.to_string())),
        }
    }
}
