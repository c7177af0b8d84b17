//! Unique checks in another region at READ COMMITTED (`txn/src/coordinator/distance/absent_keys.rs`), as a model that is explored exhaustively.
//!
//! Two transactions insert the same value, each under the key of its own region, and check the other key. The model has no locks, so it covers
//! their loss at any time. A third transaction writes a row that later statements of the two may read.

use stateright::{Model, Property};

/// Snapshots and the third transaction take any timestamp up to this.
const TIME_MAX: u8 = 3;

/// A rule that can be taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The check also reads the key at its snapshot.
    ReadAtSnapshot,
    /// A commit above that snapshot validates the key.
    ValidateAbove,
    /// A transaction that has seen a newer version does not return to that snapshot.
    NothingNewerSeen,
}

/// The model, with at most one rule taken out.
#[derive(Clone, Copy, Debug)]
pub struct AbsentKeys(pub Option<Rule>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Phase {
    #[default]
    New,
    Checked,
    Committing,
    Committed,
    Failed,
}

/// A transaction, and the key that it writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Writer {
    phase: Phase,
    /// Its snapshot, and then its commit timestamp.
    at: u8,
    /// The other key counts as absent up to this.
    valid_at: u8,
    /// The newest version that it has read.
    seen: u8,
    /// The timestamp of its intent, which stays as a version.
    intent: Option<u8>,
    /// The highest timestamp at which its key has been read.
    read_mark: u8,
}

/// One state of the two regions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    writers: [Writer; 2],
}

/// One atomic step of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// It checks the other key, at this snapshot.
    Check(u8),
    /// A later statement takes a new snapshot, and reads a version with this timestamp.
    Read(u8),
    /// It chooses its commit timestamp.
    BeginCommit,
    /// It validates the other key.
    Validate,
    /// It writes its intent. That commits it, unless a read pushes it.
    Write,
    /// Its key gets a new leaseholder with this low-water mark.
    Failover(u8),
}

impl AbsentKeys {
    fn has(self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }

    /// `None`: the step is not possible now.
    fn step(self, own: &mut Writer, other: &mut Writer, action: Action) -> Option<()> {
        let must_validate = own.at > own.valid_at && self.has(Rule::ValidateAbove);
        match (own.phase, action) {
            (Phase::New, Action::Check(at)) if other.intent.is_none() => {
                (own.phase, own.at, own.valid_at) = (Phase::Checked, at, at);
                if self.has(Rule::ReadAtSnapshot) {
                    other.read_mark = other.read_mark.max(at);
                }
            }
            (Phase::Checked, Action::Read(version)) => (own.at, own.seen) = (TIME_MAX, own.seen.max(version)),
            (Phase::Checked, Action::BeginCommit) => {
                own.phase = Phase::Committing;
                if own.seen <= own.valid_at || !self.has(Rule::NothingNewerSeen) {
                    own.at = own.valid_at;
                }
            }
            (Phase::Committing, Action::Validate) if must_validate => match other.intent {
                Some(at) if at <= own.at => (own.phase, own.intent) = (Phase::Failed, None),
                _ => (own.valid_at, other.read_mark) = (own.at, other.read_mark.max(own.at)),
            },
            (Phase::Committing, Action::Write) if !must_validate => match *own.intent.get_or_insert(own.at.max(own.read_mark + 1)) {
                pushed if pushed > own.at => own.at = pushed,
                _ => own.phase = Phase::Committed,
            },
            (_, Action::Failover(mark)) => own.read_mark = own.read_mark.max(mark),
            _ => return None,
        }
        Some(())
    }
}

impl Model for AbsentKeys {
    type State = State;
    type Action = (usize, Action);

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Self::Action>) {
        let timed = (1..=TIME_MAX).flat_map(|at| [Action::Check(at), Action::Read(at), Action::Failover(at)]);
        actions.extend(timed.chain([Action::BeginCommit, Action::Validate, Action::Write]).flat_map(|action| [(0, action), (1, action)]));
    }

    fn next_state(&self, before: &State, (writer, action): Self::Action) -> Option<State> {
        let mut state = before.clone();
        let [own, other] = state.writers.get_disjoint_mut([writer, 1 - writer]).ok()?;
        self.step(own, other, action)?;
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn committed(state: &State) -> impl Iterator<Item = &Writer> {
            state.writers.iter().filter(|writer| writer.phase == Phase::Committed)
        }
        vec![
            Property::always("the value is unique", |_, state| committed(state).count() < 2),
            Property::always("a commit follows what it has read", |_, state| committed(state).all(|writer| writer.seen <= writer.at)),
        ]
    }
}
