//! Closed timestamps that travel outside the log.
//!
//! A command carries the closed timestamp of its range, so a range that is written moves on by itself. A range without writes has no commands, and ten
//! thousand of them must cost next to nothing. So their closed timestamps travel *by node*, in the liveness exchange.
//!
//! ```text
//!   leader, no writes ──join──▶ Feed ──delta: ranges that joined or left, closed timestamps by group──▶ Inlet ◀── replica: closed?
//!   leader, a write ──leave───▶      ◀──────────── how far the receiver has got (sequence) ────────────
//! ```
//! **(A4) A range is in the feed only while none of its writes is being evaluated or waits to be applied.** The transactional layer says so under the lock
//! that evaluation takes (`RangeReplica::enter_idle`), and the feed notes the applied index. An ordinary range joins when it goes quiet. One that closes at
//! the present or ahead joins after each write.
//!
//! A range **leaves** before anything is evaluated again. What is evaluated then is written above everything that was published for it until that moment
//! (`RangeReplica::leave_idle`). Joining, leaving and publishing share one lock.
//!
//! **(A5) The feed closes timestamps only within the lease.** The only voter of a range has no promises, so it closes nothing ahead of its clock.
//!
//! **Why a follower may believe it.** Say `C` was published for range `r` at index `i`, and a replica has applied `i` or more. Then all writes of `r` at
//! or below `C` are among the entries up to `i`:
//!
//! * This leaseholder writes above `C` from there on.
//! * So does every later one. `C` lies below the end of the lease at the moment of publishing, so the promises of a quorum reach beyond `C`. By L2
//!   whoever is elected begins above it. A planned move hands `C` over, and its voters keep the old promises against all but the successor.
//!
//! So it stays true, whatever becomes of leader, term and membership. It says nothing about indexes below `i`. It also says nothing about the right half
//! of a split: hence a range leaves the feed before it splits.
//!
//! **A replica's closed timestamp never decreases.** It keeps the last published one when its range leaves, and passes it on in a split
//! and in a snapshot. Otherwise stale reads would go back to before the range's last write until the range is quiet again.
//!
//! **Groups.** The end of a lease is the quorum-minimum of its voters' promises in the epochs that were acknowledged. Ranges with the same
//! promises and the same [`lead`] form a group, and one timestamp a group is computed and sent. A range whose lease or setting changes moves to another one.
//!
//! **Deltas.** Messages are lost. So each delta begins at what the receiver last said that it has, and can be repeated. The receiver takes only deltas
//! that begin at or before its own position and do not end before it. A receiver that restarted is sent everything. A delta that is cut short by its
//! limit carries no timestamps.

pub(crate) mod lead;

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_clock::controls::Control;
use meridian_clock::{ClockInterval, Timestamp};
use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use self::lead::{Delays, PRESENT_LAG, ahead_target};
use crate::api::{NodeId, RangeId};
use crate::span_config::Closing;

/// Changes in one delta. What is beyond goes with the next message.
const CHANGES_MAX: usize = 4096;

/// Ranges that stand on the same promises.
pub(crate) type Group = u32;

/// The promises that a lease rests on: the voters other than the leader, and the epochs they acknowledged.
pub(crate) type Basis = SmallVec<[(NodeId, u64); 4]>;

/// The nodes of the other replicas of a range.
pub(crate) type Followers = SmallVec<[NodeId; 4]>;

/// What decides the closed timestamp of a range in the feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Terms {
    pub basis: Basis,
    pub followers: Followers,
    pub closing: Closing,
}

/// The terms that the ranges of a group share. Only a lead depends on the followers.
type GroupKey = (Basis, Closing, Followers);

/// One step of what a node publishes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Delta {
    /// Which numbering: a later one begins with everything.
    pub stream: u64,
    /// It holds what happened after this.
    pub since: u64,
    /// And up to this.
    pub upto: u64,
    /// Ranges, with the index from which the group's timestamp holds.
    pub joined: Vec<(RangeId, u64, Group)>,
    /// Ranges that left.
    pub left: Vec<RangeId>,
    /// The closed timestamps of the receiver's groups as of `upto`; empty if `upto` is not the present.
    pub closed: Vec<(Group, Timestamp)>,
}

#[derive(Debug)]
struct GroupState {
    key: GroupKey,
    closed: Timestamp,
    ranges: usize,
}

#[derive(Debug)]
struct Member {
    group: Group,
    index: u64,
    terms: Terms,
}

/// What one receiver is told.
#[derive(Debug, Default)]
struct Outlet {
    /// Incarnation of the receiver.
    incarnation: u64,
    stream: u64,
    seq: u64,
    acked: u64,
    /// The last change of each range that is in or left lately, and the same by sequence.
    changes: BTreeMap<u64, (RangeId, bool)>,
    at: BTreeMap<RangeId, u64>,
    groups: BTreeMap<Group, usize>,
}

impl Outlet {
    fn change(&mut self, range: RangeId, joins: bool) {
        if let Some(old) = self.at.remove(&range) {
            self.changes.remove(&old);
        }
        self.seq += 1;
        self.changes.insert(self.seq, (range, joins));
        self.at.insert(range, self.seq);
    }

    fn join(&mut self, range: RangeId, group: Group) {
        self.change(range, true);
        *self.groups.entry(group).or_insert(0) += 1;
    }

    fn leave(&mut self, range: RangeId, group: Group) {
        self.change(range, false);
        if let Some(count) = self.groups.get_mut(&group) {
            *count -= 1;
            if *count == 0 {
                self.groups.remove(&group);
            }
        }
    }

    /// The receiver has everything up to `seq`: of what left, nothing more need be said.
    fn ack(&mut self, seq: u64) {
        if seq <= self.acked || seq > self.seq {
            return;
        }
        let said: Vec<(u64, RangeId)> = self.changes.range(self.acked + 1..=seq).filter(|(_, c)| !c.1).map(|(s, c)| (*s, c.0)).collect();
        for (seq, range) in said {
            self.changes.remove(&seq);
            self.at.remove(&range);
        }
        self.acked = seq;
    }
}

#[derive(Debug, Default)]
struct FeedState {
    groups: BTreeMap<Group, GroupState>,
    by_key: BTreeMap<GroupKey, Group>,
    next_group: Group,
    streams: u64,
    members: BTreeMap<RangeId, Member>,
    outlets: BTreeMap<NodeId, Outlet>,
}

/// What a node publishes for the ranges that it leads.
///
/// Whenever a range leaves a group, the feed raises that range's `published` to the group's timestamp. It does so under its lock, so a writer that
/// finds its range gone also finds that timestamp.
#[derive(Debug, Default)]
pub(crate) struct Feed {
    state: Mutex<FeedState>,
}

impl Feed {
    /// No write of `range` is in flight, and its leader has applied `index`. Without `terms` it does not join. They are read under the feed's lock, so
    /// no [`Feed::change_terms`] is missed.
    pub(crate) fn join(&self, range: RangeId, index: u64, terms: impl FnOnce() -> Option<Terms>, published: &AtomicU64) {
        let mut state = self.state.lock();
        if let Some(terms) = terms() {
            state.join(range, index, terms, published);
        }
    }

    /// If `range` is in the feed, it gets other terms, or leaves without any.
    pub(crate) fn change_terms(&self, range: RangeId, terms: impl FnOnce() -> Option<Terms>, published: &AtomicU64) {
        let mut state = self.state.lock();
        let Some(index) = state.members.get(&range).map(|member| member.index) else { return };
        match terms() {
            Some(terms) => state.join(range, index, terms, published),
            None => state.leave(range, published),
        }
    }

    /// Nothing more is published for `range`.
    pub(crate) fn leave(&self, range: RangeId, published: &AtomicU64) {
        self.state.lock().leave(range, published);
    }

    /// What to tell `to`, which is in its `incarnation` and has everything of a stream up to some sequence.
    pub(crate) fn delta(&self, to: NodeId, incarnation: u64, (stream, acked): (u64, u64)) -> Option<Delta> {
        let mut state = self.state.lock();
        if state.outlets.get(&to)?.incarnation != incarnation {
            state.begin_anew(to, incarnation);
        }
        let FeedState { groups, members, outlets, .. } = &mut *state;
        let outlet = outlets.get_mut(&to)?;
        if stream == outlet.stream {
            outlet.ack(acked);
        }
        let mut delta = Delta { stream: outlet.stream, since: outlet.acked, upto: outlet.seq, ..Delta::default() };
        for (count, (seq, (range, joins))) in outlet.changes.range(outlet.acked + 1..).enumerate() {
            if count == CHANGES_MAX {
                delta.upto = seq - 1;
                return Some(delta);
            }
            match members.get(range).filter(|_| *joins) {
                Some(member) => delta.joined.push((*range, member.index, member.group)),
                None => delta.left.push(*range),
            }
        }
        delta.closed = outlet.groups.keys().filter_map(|g| Some((*g, groups.get(g)?.closed))).collect();
        Some(delta)
    }

    /// Up to where `range` is published as closed; zero if it is not in.
    pub(crate) fn closed(&self, range: RangeId) -> Timestamp {
        let state = self.state.lock();
        state.members.get(&range).and_then(|member| state.groups.get(&member.group)).map_or(Timestamp::ZERO, |group| group.closed)
    }

    /// How many ranges are in.
    pub(crate) fn ranges(&self) -> usize {
        self.state.lock().members.len()
    }
}

impl FeedState {
    fn join(&mut self, range: RangeId, index: u64, terms: Terms, published: &AtomicU64) {
        if self.members.get(&range).is_some_and(|member| member.index == index && member.terms == terms) {
            return;
        }
        self.leave(range, published);
        let readers = if terms.closing == Closing::Ahead { terms.followers.clone() } else { Followers::new() };
        let key = (terms.basis.clone(), terms.closing, readers);
        let group = *self.by_key.entry(key.clone()).or_insert_with(|| {
            self.next_group += 1;
            self.next_group
        });
        self.groups.entry(group).or_insert(GroupState { key, closed: Timestamp::ZERO, ranges: 0 }).ranges += 1;
        for node in &terms.followers {
            self.outlets.entry(*node).or_default().join(range, group);
        }
        self.members.insert(range, Member { group, index, terms });
    }

    fn leave(&mut self, range: RangeId, published: &AtomicU64) {
        let Some(member) = self.members.remove(&range) else { return };
        for node in &member.terms.followers {
            if let Some(outlet) = self.outlets.get_mut(node) {
                outlet.leave(range, member.group);
            }
        }
        let Some(group) = self.groups.get_mut(&member.group) else { return };
        published.fetch_max(group.closed.as_raw(), Ordering::SeqCst);
        group.ranges -= 1;
        if group.ranges == 0 {
            self.by_key.remove(&group.key);
            self.groups.remove(&member.group);
        }
    }

    /// The receiver is a new process, which knows nothing.
    fn begin_anew(&mut self, to: NodeId, incarnation: u64) {
        self.streams += 1;
        let mut outlet = Outlet { incarnation, stream: self.streams, ..Outlet::default() };
        for (range, member) in self.members.iter().filter(|(_, m)| m.terms.followers.contains(&to)) {
            outlet.join(*range, member.group);
        }
        self.outlets.insert(to, outlet);
    }
}

/// Both sides, and what a lead is computed from.
#[derive(Debug, Default)]
pub(crate) struct Closed {
    pub feed: Feed,
    pub inlet: Inlet,
    pub delays: Delays,
    /// The part of every lead that is not measured: the time between two updates of the feed, and a margin.
    pub allowance: Duration,
    /// The longest lead. The transactional layer sets it.
    pub lead_max: OnceLock<Duration>,
}

impl Closed {
    /// Moves every group on, as far as its leases reach. `lag`: how far ordinary ranges trail the clock.
    pub(crate) fn advance(&self, now: ClockInterval, lag: Duration, lease_end: impl Fn(&Basis) -> Timestamp) {
        let lead_max = self.lead_max.get().copied().unwrap_or_default();
        for GroupState { key: (basis, closing, readers), closed, .. } in self.feed.state.lock().groups.values_mut() {
            let target = match closing {
                Closing::Behind | Closing::OnDemand => now.earliest.minus(lag),
                Closing::Present => now.earliest.minus(PRESENT_LAG),
                Closing::Ahead => {
                    let voters: Followers = basis.iter().map(|(node, _)| *node).collect();
                    let leads = self.delays.leads(&voters, readers, self.allowance);
                    ahead_target(now, leads.iter().map(|(_, lead)| *lead).max().unwrap_or_default(), lead_max)
                }
            };
            let limit = match basis.is_empty() {
                _ if *closing == Closing::Ahead && Control::FeedWithinLease.is_off() => Timestamp::MAX,
                true => now.earliest,
                false => lease_end(basis).prev(),
            };
            *closed = (*closed).max(target.min(limit));
        }
    }
}

/// What one other node publishes, as far as it arrived.
#[derive(Debug, Default)]
struct Source {
    incarnation: u64,
    stream: u64,
    seq: u64,
    groups: BTreeMap<Group, Timestamp>,
    ranges: BTreeMap<RangeId, (u64, Group)>,
}

/// What a node knows of the ranges that others lead.
#[derive(Debug, Default)]
pub(crate) struct Inlet {
    sources: RwLock<BTreeMap<NodeId, Source>>,
}

impl Inlet {
    /// Takes what `from` in its `incarnation` says.
    pub(crate) fn take(&self, from: NodeId, incarnation: u64, delta: &Delta) {
        let mut sources = self.sources.write();
        let source = sources.entry(from).or_default();
        if source.incarnation != incarnation || source.stream < delta.stream {
            *source = Source { incarnation, stream: delta.stream, ..Source::default() };
        }
        if delta.stream < source.stream {
            return;
        }
        if delta.since > source.seq || delta.upto < source.seq {
            return;
        }
        source.seq = delta.upto;
        for range in &delta.left {
            source.ranges.remove(range);
        }
        for (range, index, group) in &delta.joined {
            source.ranges.insert(*range, (*index, *group));
        }
        if !delta.closed.is_empty() {
            for (group, closed) in &delta.closed {
                let known = source.groups.entry(*group).or_default();
                *known = (*known).max(*closed);
            }
            source.groups.retain(|group, _| delta.closed.iter().any(|(g, _)| g == group));
        }
    }

    /// The ranges whose closed timestamps [`Inlet::take`] may forget for `delta`. Their replicas keep them first.
    pub(crate) fn replaced_by(&self, from: NodeId, incarnation: u64, delta: &Delta) -> Vec<RangeId> {
        match self.sources.read().get(&from) {
            None => Vec::new(),
            Some(source) if source.incarnation != incarnation || source.stream < delta.stream => source.ranges.keys().copied().collect(),
            Some(_) => delta.left.iter().copied().chain(delta.joined.iter().map(|(range, ..)| *range)).collect(),
        }
    }

    /// How far this node has got with what `from` publishes: its incarnation, stream and sequence.
    pub(crate) fn position(&self, from: NodeId) -> (u64, u64, u64) {
        self.sources.read().get(&from).map_or((0, 0, 0), |source| (source.incarnation, source.stream, source.seq))
    }

    /// Up to where `range` is closed for a replica that has applied `applied`, by anybody's word.
    pub(crate) fn closed(&self, range: RangeId, applied: u64) -> Timestamp {
        let closed = |source: &Source| {
            let (index, group) = source.ranges.get(&range)?;
            source.groups.get(group).copied().filter(|_| *index <= applied)
        };
        self.sources.read().values().filter_map(closed).max().unwrap_or(Timestamp::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Step {
        Join(u64),
        Leave(u64),
        Advance,
        Send {
            lost: bool,
        },
        /// An old message comes once more.
        Replay(usize),
        Restart,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            3 => (1..6_u64).prop_map(Step::Join),
            3 => (1..6_u64).prop_map(Step::Leave),
            2 => Just(Step::Advance),
            4 => any::<bool>().prop_map(|lost| Step::Send { lost }),
            1 => any::<usize>().prop_map(Step::Replay),
            1 => Just(Step::Restart),
        ]
    }

    proptest! {
        /// Whatever is lost or comes twice: a receiver never believes more of a range than was published while the range was in, and when messages get
        /// through it believes all of it.
        #[test]
        fn receivers_believe_what_was_published(steps in prop::collection::vec(step(), 1..120)) {
            let (feed, mut inlet) = (Feed::default(), Inlet::default());
            let (us, them, followers) = (NodeId(1), NodeId(2), SmallVec::from_slice(&[NodeId(2)]));
            let (mut incarnation, mut clock) = (1, 0_u64);
            // Model: what was ever published for a range, whether it is in, and its last index.
            let (mut published, mut inside, mut index) = (BTreeMap::<u64, Timestamp>::new(), BTreeMap::<u64, u64>::new(), 0);
            let mut sent: Vec<Delta> = Vec::new();
            let advance = |clock: u64| {
                let mut state = feed.state.lock();
                for group in state.groups.values_mut() {
                    group.closed = Timestamp::from_raw(clock);
                }
            };
            for step in steps {
                match step {
                    Step::Join(range) => {
                        index += 1;
                        let basis = Basis::from_slice(&[(NodeId(2), range % 2)]);
                        let terms = Terms { basis, followers: followers.clone(), closing: Closing::Behind };
                        feed.join(RangeId(range), index, || Some(terms), &AtomicU64::new(0));
                        inside.insert(range, index);
                    }
                    Step::Leave(range) => {
                        let (before, kept) = (feed.closed(RangeId(range)), AtomicU64::new(0));
                        feed.leave(RangeId(range), &kept);
                        prop_assert_eq!(kept.into_inner(), before.as_raw());
                        prop_assert!(inside.remove(&range).is_some() || before == Timestamp::ZERO);
                    }
                    Step::Advance => {
                        clock += 1;
                        advance(clock);
                    }
                    Step::Send { lost } => {
                        let (_, stream, seq) = inlet.position(us);
                        if let Some(delta) = feed.delta(them, incarnation, (stream, seq)) {
                            sent.push(delta.clone());
                            if !lost {
                                inlet.take(us, 7, &delta);
                                let state = feed.state.lock();
                                for (range, at) in &inside {
                                    let closed = state.groups[&state.members[&RangeId(*range)].group].closed;
                                    prop_assert_eq!(inlet.closed(RangeId(*range), *at), closed);
                                    prop_assert_eq!(inlet.closed(RangeId(*range), at - 1), Timestamp::ZERO);
                                }
                            }
                        }
                    }
                    Step::Replay(which) if !sent.is_empty() => {
                        // Even what was meant for an earlier process of the receiver, and what the sender numbered before it heard of the new one.
                        inlet.take(us, 7, &sent[which % sent.len()]);
                    }
                    Step::Replay(_) => {}
                    Step::Restart => {
                        incarnation += 1;
                        inlet = Inlet::default();
                    }
                }
                {
                    let state = feed.state.lock();
                    for range in inside.keys() {
                        let closed = state.groups[&state.members[&RangeId(*range)].group].closed;
                        let known = published.entry(*range).or_default();
                        *known = (*known).max(closed);
                    }
                }
                for range in 1..6 {
                    let believed = inlet.closed(RangeId(range), u64::MAX);
                    prop_assert!(believed <= published.get(&range).copied().unwrap_or_default(), "{range}: {believed}");
                }
            }
        }
    }
}
