//! This gateway's lease, and what it knows of the other members (G1).

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_replication::api::NodeId;
use meridian_storage::Key;
use serde::{Deserialize, Serialize};

/// How far a lease reaches beyond the read that renewed it. Two round trips between continents fit in. All nodes must agree on it.
pub(crate) const LEASE: Duration = Duration::from_millis(800);

/// The value of a live member's row.
pub(crate) const LIVE: Bytes = Bytes::from_static(b"live");
/// The value of an evicted member's row. The row is deleted when the member is fenced.
pub(crate) const EVICTED: Bytes = Bytes::from_static(b"evicted");

/// A gateway from its joining to its eviction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Member {
    pub node: NodeId,
    /// The raw timestamp at which it began to join.
    pub epoch: u64,
}

impl Member {
    /// The key of its row.
    pub(crate) fn key(self, watched: &Key) -> Key {
        [&watched[..], &[1], &self.node.0.to_be_bytes(), &self.epoch.to_be_bytes()].concat().into()
    }

    /// The member whose row this is.
    pub(crate) fn of_key(watched: &Key, key: &[u8]) -> Option<Member> {
        let (node, epoch) = key.strip_prefix(&watched[..])?.strip_prefix(&[1])?.split_first_chunk::<4>()?;
        Some(Member { node: NodeId(u32::from_be_bytes(*node)), epoch: u64::from_be_bytes(epoch.try_into().ok()?) })
    }
}

/// The key that every joining gateway writes. A transaction that began before the cluster's version rose commits only where it is absent.
pub(crate) fn switch_key(watched: &Key) -> Key {
    [&watched[..], &[0]].concat().into()
}

/// This gateway's lease at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lease {
    /// The epoch in which the gateway serves, if it does.
    pub epoch: Option<u64>,
    /// The lease reaches that moment.
    pub is_valid: bool,
}

/// How another member stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Its row was there at this timestamp.
    Live(Timestamp),
    /// Its last lease ends before this timestamp.
    Evicted(Timestamp),
    /// Its last lease is over.
    Fenced,
}

/// How far this gateway has come in its present epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Its row may not be there.
    #[default]
    Unregistered,
    /// It has a row, but not yet the strong locks of the others.
    Registered,
    /// It serves.
    Joined,
}

/// The watched key as this gateway has read it.
#[derive(Clone, Debug)]
pub(crate) struct Cached {
    pub value: Bytes,
    /// The first and the last timestamp at which it was read with this value.
    pub since: Timestamp,
    pub read_at: Timestamp,
}

#[derive(Debug, Default)]
pub(crate) struct Members {
    /// This gateway, and the key of its row.
    own: Option<(Member, Key)>,
    pub stage: Stage,
    /// The end of its lease.
    until: Timestamp,
    cached: Option<Cached>,
    others: BTreeMap<Member, Standing>,
}

impl Members {
    pub fn own(&self) -> Option<Member> {
        self.own.as_ref().map(|(member, _)| *member)
    }

    /// This gateway, once its row is written. Only then may it send messages: the receiver takes its row for granted.
    pub fn registered(&self) -> Option<Member> {
        self.own().filter(|_| self.stage >= Stage::Registered)
    }

    /// The present epoch and the key of its row, once this gateway serves in it.
    pub fn serving(&self) -> Option<(u64, &Key)> {
        self.own.as_ref().filter(|_| self.stage == Stage::Joined).map(|(member, key)| (member.epoch, key))
    }

    /// Whether this gateway serves and its lease reaches `at`.
    pub fn covers(&self, at: Timestamp) -> bool {
        self.stage == Stage::Joined && at <= self.until
    }

    pub fn cached(&self) -> Option<&Cached> {
        self.cached.as_ref()
    }

    /// Begins a new epoch, without a lease.
    pub(crate) fn begin_epoch(&mut self, own: Member, watched: &Key) {
        (self.own, self.stage, self.until) = (Some((own, own.key(watched))), Stage::Unregistered, Timestamp::ZERO);
    }

    /// `member` has sent a message, so its row was written before `now`.
    pub fn heard(&mut self, member: Member, now: Timestamp) {
        if let Standing::Live(since) = self.others.entry(member).or_insert(Standing::Live(now)) {
            *since = now.max(*since);
        }
    }

    pub fn standing(&self, member: Member) -> Standing {
        self.others.get(&member).copied().unwrap_or(Standing::Fenced)
    }

    /// The other members that may still commit transactions.
    pub(crate) fn unfenced(&self) -> impl Iterator<Item = Member> + '_ {
        self.others.iter().filter(|(_, standing)| **standing != Standing::Fenced).map(|(member, _)| *member)
    }

    /// The members that are evicted or fenced, and still have a row.
    pub(crate) fn departed(&self) -> Vec<(Member, Standing)> {
        self.others
            .iter()
            .filter(|(_, standing)| !matches!(standing, Standing::Live(_)))
            .map(|(member, standing)| (*member, *standing))
            .collect()
    }

    /// Notes that every lease of `member` ends before `fenced_at`.
    pub fn evicted(&mut self, member: Member, fenced_at: Timestamp) {
        let standing = self.others.entry(member).or_insert(Standing::Evicted(fenced_at));
        match *standing {
            Standing::Live(_) => *standing = Standing::Evicted(fenced_at),
            Standing::Evicted(known) => *standing = Standing::Evicted(known.min(fenced_at)),
            Standing::Fenced => {}
        }
    }

    /// Notes that the last lease of `member` is over. Answers whether that is news.
    pub fn fence(&mut self, member: Member) -> bool {
        self.others.get_mut(&member).is_some_and(|standing| std::mem::replace(standing, Standing::Fenced) != Standing::Fenced)
    }

    /// Takes in the rows of all members as of `at`; `true` stands for a live one. The lease counts from `lease_from`, which is not later.
    /// Answers the members that are newly known to be fenced.
    pub fn read(&mut self, rows: &BTreeMap<Member, bool>, at: Timestamp, lease_from: Timestamp) -> Vec<Member> {
        let own = self.own();
        if own.is_some_and(|own| rows.get(&own) == Some(&true)) {
            self.until = self.until.max(lease_from.plus(LEASE));
        } else {
            self.stage = Stage::Unregistered;
        }
        let others = || rows.iter().filter(|(member, _)| Some(**member) != own);
        let known = self.others.iter().map(|(member, standing)| matches!(standing, Standing::Live(_)).then_some(*member));
        if others().all(|(_, live)| *live) && others().map(|(member, _)| Some(*member)).eq(known) {
            return Vec::new();
        }
        for (member, live) in others() {
            if *live { self.heard(*member, at) } else { self.evicted(*member, at.plus(LEASE)) }
        }
        let mut fenced = Vec::new();
        self.others.retain(|member, standing| {
            // A member that was heard of or evicted after the read may have a newer row.
            let may_be_newer = match *standing {
                Standing::Live(since) => since > at,
                Standing::Evicted(fenced_at) => fenced_at > at.plus(LEASE),
                Standing::Fenced => false,
            };
            let deleted = !rows.contains_key(member) && !may_be_newer;
            if deleted && *standing != Standing::Fenced {
                fenced.push(*member);
            }
            !deleted
        });
        fenced
    }

    /// Takes in the value of the watched key at `at`. Answers whether it is a new one.
    pub fn cache(&mut self, value: Bytes, at: Timestamp) -> bool {
        match &mut self.cached {
            Some(cached) if cached.value == value => {
                cached.read_at = at;
                false
            }
            cached => {
                *cached = Some(Cached { value, since: at, read_at: at });
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WATCHED: Key = Key::from_static(b"v");

    fn member(node: u32) -> Member {
        Member { node: NodeId(node), epoch: 7 }
    }

    fn ms(millis: u64) -> Timestamp {
        Timestamp::from_unix_nanos((1_750_000_000_000 + millis) * 1_000_000)
    }

    #[test]
    fn keys_name_their_member() {
        assert_eq!(Member::of_key(&WATCHED, &member(3).key(&WATCHED)), Some(member(3)));
        assert_eq!((Member::of_key(&WATCHED, &WATCHED), Member::of_key(&WATCHED, &switch_key(&WATCHED))), (None, None));
    }

    #[test]
    fn a_lease_ends_with_the_eviction_of_its_row() {
        let mut members = Members::default();
        members.begin_epoch(member(1), &WATCHED);
        members.stage = Stage::Joined;
        members.read(&[(member(1), true)].into(), ms(1000), ms(1000));
        assert!(members.covers(ms(1000).plus(LEASE)) && !members.covers(ms(1001).plus(LEASE)));
        members.read(&[(member(1), false)].into(), ms(1100), ms(1100));
        assert!(!members.covers(ms(1100)) && members.serving().is_none());
    }

    #[test]
    fn an_older_read_does_not_fence_a_member_that_has_just_joined() {
        let mut members = Members::default();
        members.heard(member(2), ms(1000));
        assert_eq!(members.read(&BTreeMap::new(), ms(900), ms(900)), []);
        assert_eq!(members.read(&BTreeMap::new(), ms(1100), ms(1100)), [member(2)]);
    }

    #[test]
    fn an_older_read_does_not_fence_a_member_that_has_joined_and_was_evicted_since() {
        let mut members = Members::default();
        members.evicted(member(2), ms(1000).plus(LEASE));
        assert_eq!(members.read(&BTreeMap::new(), ms(900), ms(900)), []);
        assert_eq!(members.standing(member(2)), Standing::Evicted(ms(1000).plus(LEASE)));
    }
}
