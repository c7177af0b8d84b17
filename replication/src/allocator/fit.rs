//! How well nodes meet what is wanted of a range.

use super::Policy;
use crate::api::Locality;
use crate::span_config::{Constraint, Share, SpanConfig};

/// What stands against a set of replicas, the worst first: less is better. Nothing does where nothing is wanted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Misfit {
    /// Replicas where none may be.
    pub banned: u64,
    /// Voters that are missing where they are wanted, or stand elsewhere.
    pub voters: u64,
    /// Replicas of either kind that are missing where they are wanted.
    pub replicas: u64,
}

/// What is wanted of a range, with the cluster's own defaults where nothing is said.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted<'a> {
    policy: &'a Policy,
    wish: &'a SpanConfig,
}

impl<'a> Wanted<'a> {
    pub fn new(policy: &'a Policy, wish: &'a SpanConfig) -> Self {
        Wanted { policy, wish }
    }

    /// Voters, if there are nodes for them. A cluster of one node is one on purpose.
    pub fn voters(&self) -> usize {
        if self.wish.voters == 0 || self.policy.replication_factor == 1 {
            self.policy.replication_factor
        } else {
            self.wish.voters as usize
        }
    }

    /// Replicas that do not vote, likewise.
    pub fn others(&self) -> usize {
        if self.policy.replication_factor == 1 { 0 } else { (self.wish.replicas as usize).saturating_sub(self.voters()) }
    }

    /// Whether all places are alike.
    pub fn anywhere(&self) -> bool {
        self.wish.placed.is_empty() && self.wish.voters_placed.is_empty()
    }

    /// Whether a replica may be there at all.
    pub fn allows(&self, place: &Locality) -> bool {
        self.wish.allows(place)
    }

    /// What stands against voters and other replicas at these places.
    pub fn misfit(&self, voters: &[&Locality], others: &[&Locality]) -> Misfit {
        let wish = self.wish;
        let all = || voters.iter().chain(others).copied();
        Misfit {
            banned: all().filter(|place| !self.allows(place)).count() as u64,
            voters: wish.voters_placed.iter().map(|share| missing(share, voters.iter().copied())).sum(),
            replicas: wish.placed.iter().filter(|share| share.replicas > 0).map(|share| missing(share, all())).sum(),
        }
    }

    /// The best places for the lease that there are among `places`: those that meet the first wish that any of them meets; all, if none does.
    pub(crate) fn lease_places(&self, places: &[&Locality]) -> Vec<bool> {
        let met = |wish: &Vec<Constraint>| places.iter().map(|place| meets(wish, place)).collect::<Vec<bool>>();
        self.wish.leases.iter().map(met).find(|met| met.contains(&true)).unwrap_or_else(|| vec![true; places.len()])
    }
}

fn meets(constraints: &[Constraint], place: &Locality) -> bool {
    constraints.iter().all(|constraint| constraint.admits(place))
}

/// How many of a share are not where they are wanted.
fn missing<'a>(share: &Share, places: impl Iterator<Item = &'a Locality>) -> u64 {
    let (mut all, mut there) = (0, 0);
    for place in places {
        all += 1;
        there += u64::from(meets(&share.constraints, place));
    }
    let wanted = if share.replicas == 0 { all } else { u64::from(share.replicas) };
    wanted.saturating_sub(there)
}
