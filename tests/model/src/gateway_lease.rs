//! Gateway leases and table locks (G1 to G7 in `txn/src/coordinator/object_locks`).
//!
//! One schema change locks a table, announces its commit and commits. A second gateway renews its lease, answers the catalog's version from its cache, and
//! runs writers of that table. Every message and every step of that gateway may be delayed without a bound, which covers pauses and partitions. The gateway of
//! the schema change may evict it at any moment, also by mistake, and it may then join again in a new epoch.
//! A relay may have made the read of a renewal, at any time since the gateway has registered.
//!
//! Clocks are exact here: the code compares `earliest` and `latest` on the safe side. Queueing and deadlock detection affect only liveness and are left out.

use stateright::{Model, Property};

/// The name of the property.
pub const SAFE: &str = "no writer commits under a lock of the schema change or with the old schema after it, and no cache outlives it";

/// Ticks that a lease reaches beyond its read.
const LEASE: u8 = 2;
const TICKS: u8 = 8;
const EPOCHS: usize = 2;

/// A rule that can be taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// G1: an evicted gateway is passed over only after its lease.
    EvictionWait,
    /// G2: a gateway that joins fetches the strong locks.
    JoinFetchesLocks,
    /// G2: a lock is confirmed only when the gateways that have joined meanwhile have granted it too.
    NewMembersGrant,
    /// G3: a writer commits within its gateway's lease, or validates the gateway's row.
    LeaseCoversCommit,
    /// G3: in the epoch in which it took its lock.
    SameEpoch,
    /// G5: a schema change announces its commit.
    Announcement,
    /// G5: only a read after the end of an announcement fills the cache.
    ReadAfterAnnouncement,
    /// G6: a strong lock sees the writers on the fast path.
    FastPathLocks,
    /// G7: a lease counts from the timestamp of the read, not from its arrival.
    RelayedTimestamp,
    /// G7: a read from before the gateway has joined does not fill the cache.
    ReadAfterJoin,
}

impl Rule {
    /// All of them.
    pub const ALL: [Rule; 10] = [
        Rule::EvictionWait,
        Rule::JoinFetchesLocks,
        Rule::NewMembersGrant,
        Rule::LeaseCoversCommit,
        Rule::SameEpoch,
        Rule::Announcement,
        Rule::ReadAfterAnnouncement,
        Rule::FastPathLocks,
        Rule::RelayedTimestamp,
        Rule::ReadAfterJoin,
    ];
}

/// The protocol, perhaps without one rule.
#[derive(Clone, Copy, Debug, Default)]
pub struct Leases {
    /// The rule that is taken out.
    pub without: Option<Rule>,
}

/// The row of an epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Row {
    #[default]
    Absent,
    Live,
    /// Since this tick.
    Evicted(u8),
}

/// An epoch as the gateway of the schema change sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Peer {
    #[default]
    Unknown,
    /// It has yet to grant the present request.
    Pending,
    Granted,
    Fenced,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Change {
    #[default]
    Idle,
    Locking,
    Announcing,
    Committed,
    Released,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Stage {
    #[default]
    Unregistered,
    Registered,
    /// The answer to its request to join is on its way, with the table lock in it or not.
    Joining(bool),
    Joined,
}

/// A renewal whose answer is on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Renewal {
    at: u8,
    live: bool,
    new_schema: bool,
    /// The cache was invalidated after the read.
    outdated: bool,
}

/// One state of the world.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    now: u8,
    rows: [Row; EPOCHS],
    change: Change,
    peers: [Peer; EPOCHS],
    /// The epochs that the gateway has begun.
    epochs: usize,
    stage: Stage,
    until: Option<u8>,
    renewal: Option<Renewal>,
    /// Whether the cache has the new schema; `None`: it is invalid.
    cache: Option<bool>,
    /// The gateway's copies of the table lock and of the announcement.
    locked: bool,
    announced: bool,
    /// A writer: the epoch of its lock, and whether it has the new schema.
    writer: Option<(usize, bool)>,
    broken: bool,
}

/// A step of one party.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Tick,
    Register,
    AskToJoin,
    Join,
    ReadLease,
    Renew,
    AnswerFromCache,
    BeginWriter,
    CommitWriter,
    AbortWriter,
    BeginChange,
    Grant(usize),
    Evict(usize),
    Fence(usize),
    /// The schema change goes on to its next phase.
    Proceed,
    HearOfRelease,
}

impl Leases {
    fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    /// A step of the gateway that runs writers; `None` if it is not enabled.
    fn gateway(&self, s: &mut State, action: Action) -> Option<()> {
        let epoch = s.epochs.saturating_sub(1);
        let covered = s.stage == Stage::Joined && s.until.is_some_and(|until| s.now <= until);
        let new_schema = s.change >= Change::Committed;
        match action {
            Action::Register if s.stage == Stage::Unregistered && s.epochs < EPOCHS && s.renewal.is_none() => {
                s.rows[s.epochs] = Row::Live;
                (s.epochs, s.stage, s.until, s.locked, s.announced) = (s.epochs + 1, Stage::Registered, None, false, false);
            }
            Action::AskToJoin if s.stage == Stage::Registered => {
                let asked_later = self.has(Rule::NewMembersGrant) || s.change == Change::Idle;
                s.peers[epoch] = if asked_later { Peer::Pending } else { Peer::Granted };
                s.stage = Stage::Joining(self.has(Rule::JoinFetchesLocks) && matches!(s.change, Change::Announcing | Change::Committed));
            }
            Action::Join => {
                let Stage::Joining(locked) = s.stage else { return None };
                (s.stage, s.locked, s.cache) = (Stage::Joined, s.locked || locked, None);
                s.renewal.iter_mut().for_each(|renewal| renewal.outdated |= self.has(Rule::ReadAfterJoin));
            }
            Action::ReadLease if s.stage != Stage::Unregistered && s.renewal.is_none() => {
                s.renewal = Some(Renewal { at: s.now, live: s.rows[epoch] == Row::Live, new_schema, outdated: false });
            }
            Action::Renew if s.stage == Stage::Joined => match s.renewal.take()? {
                Renewal { live: false, .. } => s.stage = Stage::Unregistered,
                renewal => {
                    let from = if self.has(Rule::RelayedTimestamp) { renewal.at } else { s.now };
                    (s.until, s.cache) = (Some(from + LEASE), Some(renewal.new_schema).filter(|_| !renewal.outdated));
                }
            },
            Action::AnswerFromCache if covered && !s.announced => s.broken |= s.cache? != new_schema,
            // It plans after it has its lock, with a catalog that is right if the cache is.
            Action::BeginWriter if covered && !s.locked && s.writer.is_none() => s.writer = Some((epoch, new_schema)),
            Action::CommitWriter if s.stage == Stage::Joined => {
                let (locked_in, schema) = s.writer.take()?;
                let valid = covered || s.rows[epoch] == Row::Live || !self.has(Rule::LeaseCoversCommit);
                if valid && (locked_in == epoch || !self.has(Rule::SameEpoch)) {
                    s.broken |= s.change == Change::Announcing || schema != new_schema;
                }
            }
            Action::AbortWriter => drop(s.writer.take()?),
            Action::HearOfRelease if s.change == Change::Released && (s.locked || s.announced) => {
                if std::mem::take(&mut s.announced) {
                    s.cache = None;
                    s.renewal.iter_mut().for_each(|renewal| renewal.outdated = self.has(Rule::ReadAfterAnnouncement));
                }
                s.locked = false;
            }
            _ => return None,
        }
        Some(())
    }

    /// A step of the schema change; `None` if it is not enabled.
    fn change(&self, s: &mut State, action: Action) -> Option<()> {
        match action {
            Action::BeginChange if s.change == Change::Idle => s.change = Change::Locking,
            Action::Grant(epoch) if s.peers[epoch] == Peer::Pending && epoch + 1 == s.epochs => {
                match s.change {
                    Change::Locking if s.writer.is_none() || !self.has(Rule::FastPathLocks) => s.locked = true,
                    Change::Announcing => (s.locked, s.announced) = (true, self.has(Rule::Announcement)),
                    _ => return None,
                }
                s.peers[epoch] = Peer::Granted;
            }
            Action::Evict(epoch) if s.rows[epoch] == Row::Live => s.rows[epoch] = Row::Evicted(s.now),
            Action::Fence(epoch) if s.peers[epoch] != Peer::Fenced => match s.rows[epoch] {
                Row::Evicted(at) if s.now > at + LEASE || !self.has(Rule::EvictionWait) => s.peers[epoch] = Peer::Fenced,
                _ => return None,
            },
            Action::Proceed if s.change == Change::Committed => s.change = Change::Released,
            Action::Proceed if matches!(s.change, Change::Locking | Change::Announcing) && !s.peers.contains(&Peer::Pending) => {
                s.change = if s.change == Change::Locking { Change::Announcing } else { Change::Committed };
                s.peers.iter_mut().filter(|peer| **peer == Peer::Granted).for_each(|peer| *peer = Peer::Pending);
            }
            _ => return None,
        }
        Some(())
    }
}

impl Model for Leases {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([Tick, Register, AskToJoin, Join, ReadLease, Renew, AnswerFromCache, BeginWriter, CommitWriter, AbortWriter]);
        actions.extend([BeginChange, Proceed, HearOfRelease]);
        actions.extend((0..EPOCHS).flat_map(|epoch| [Grant(epoch), Evict(epoch), Fence(epoch)]));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Tick if state.now < TICKS => next.now += 1,
            _ => self.gateway(&mut next, action).or_else(|| self.change(&mut next, action))?,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always(SAFE, |_, state: &State| !state.broken)]
    }
}
