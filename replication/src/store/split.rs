//! Splits of a range, as its leader sees them.
//!
//! The right half is led by whoever leads the left when the split is applied there; until then the leader may serve keys of the right half under the left one's lease. So the right
//! replicas are born bound as the left ones are, only the leader's own right replica campaigns with a release, and a replica that has not yet taken up the right half votes for nobody
//! as long as the left half covers the span, or the right half waits for its flush.

use meridian_storage::Key;
use tokio::sync::oneshot;

use super::codec::{self, AdminCommand, Release};
use super::replica::{Replica, Waiter};
use crate::addressing::may_split_at;
use crate::api::{AdminError, INITIAL_TERM, RangeId, Term};

impl Replica {
    pub(super) fn propose_split(&mut self, key: Key, right: RangeId, done: oneshot::Sender<Result<(), AdminError>>) {
        // M4 of `merge`: for a moment after one nothing else changes.
        let Some(descriptor) = self.descriptor.clone().filter(|_| self.stage.is_none()) else {
            let _ = done.send(Err(self.not_leaseholder().into()));
            return;
        };
        if descriptor.span.start == key {
            let _ = done.send(Ok(()));
            return;
        }
        if !descriptor.span.contains(&key) {
            let _ = done.send(Err(AdminError::Invalid(format!("the key lies outside {}", self.range))));
            return;
        }
        if !may_split_at(&key, self.ctx.transport.version().get()) {
            let _ = done.send(Err(AdminError::Invalid("the key must stay in the first range".into())));
            return;
        }
        if codec::is_joint(&descriptor) || self.leadership.split_in_flight || self.transfer.is_some() {
            let _ = done.send(Err(AdminError::Invalid(format!("{} is being changed", self.range))));
            return;
        }
        let (mut left, mut new) = ((*descriptor).clone(), (*descriptor).clone());
        left.generation += 1;
        new.generation += 1;
        left.span_epoch += 1;
        new.span_epoch += 1;
        new.id = right;
        left.span.end = key.clone();
        new.span.start = key;
        let request = self.own_request();
        let command = AdminCommand::Split { request, at_generation: descriptor.generation, left: Box::new(left), right: Box::new(new) };
        let before = self.pending.len();
        self.propose(Term(self.term()), codec::encode_admin(&command), Waiter::Admin(done));
        self.set_split_in_flight(self.pending.len() > before);
    }

    pub(super) fn set_split_in_flight(&mut self, in_flight: bool) {
        self.leadership.split_in_flight = in_flight;
        self.choose_commit_broadcast();
    }

    /// Followers hear of each commit at once during a split, and where they read the present. Otherwise see `Replica::tell_commit`.
    pub(super) fn choose_commit_broadcast(&mut self) {
        self.raw.skip_bcast_commit(!self.leadership.split_in_flight && !self.has_local_readers());
    }

    /// The right half of a split, on the node that led the left: it leads here too, with everything in memory.
    pub(crate) fn lead_after_split(&mut self) {
        if self.term() > INITIAL_TERM {
            return;
        }
        let handover = self.ctx.events.hand_over(self.range);
        self.leadership.gift = Some((Release { leader: self.id, term: INITIAL_TERM }, handover));
        self.campaign_released();
    }
}
