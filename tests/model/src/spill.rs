//! Spilled writes (W1 to W5 in `txn/src/leaseholder/bulk/spill.rs` and `early_intents.rs`).
//!
//! One transaction has read a row and spills writes of it, around a savepoint and a rollback to it. It reads the row after each step, and commits. Each of its
//! requests may arrive again at any later time, also after the commit and the resolution. Others may abort it at any moment, read the row, push it, and
//! overwrite the row once.
//!
//! Clocks are exact here. Locks in memory are left out, as if they were lost at once.

use stateright::{Model, Property};

/// The name of the property.
pub const SAFE: &str = "the transaction reads and commits its last write that counts, loses no update, and changes no past read";

const TICKS: u8 = 5;
/// The value that the other writer writes.
const OTHER: u8 = 9;

/// A rule that can be taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// W1: a read of the transaction's own writes fails if its record is aborted.
    OwnReadChecksRecord,
    /// W2: an intent only moves to a higher sequence number.
    SequenceNumbersRise,
    /// W2: a rollback has a sequence number of its own.
    RollbackIsAWrite,
    /// W3: other writers wait for the intent.
    IntentBlocksWriters,
    /// W4: resolution counts as a read at the commit timestamp.
    ResolutionIsARead,
    /// W4: an intent above the commit timestamp never becomes a version.
    LateIntentIsDropped,
    /// W5: a reader takes the intent of a committed transaction for a version.
    CommittedIntentIsRead,
    /// W5: a reader passes the intent of a running transaction only after a push.
    ReaderPushes,
}

impl Rule {
    /// All of them.
    pub const ALL: &[Rule] = &[
        Rule::OwnReadChecksRecord,
        Rule::SequenceNumbersRise,
        Rule::RollbackIsAWrite,
        Rule::IntentBlocksWriters,
        Rule::ResolutionIsARead,
        Rule::LateIntentIsDropped,
        Rule::CommittedIntentIsRead,
        Rule::ReaderPushes,
    ];
}

/// The protocol, perhaps without one rule.
#[derive(Clone, Copy, Debug, Default)]
pub struct Spill {
    without: Option<Rule>,
}

/// A request of the transaction. Its sequence number is its place in the program, from 1, and a write's value is that number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Request {
    Write,
    /// To the savepoint after this sequence number.
    RollBack(u8),
}

const PROGRAMS: [&[Request]; 4] = [
    &[Request::Write, Request::Write],
    &[Request::Write, Request::RollBack(0)],
    &[Request::Write, Request::Write, Request::RollBack(1)],
    &[Request::Write, Request::RollBack(0), Request::Write],
];

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Intent {
    ts: u8,
    /// Sequence numbers and values, the newest last. A value of `None` only locks the row.
    writes: Vec<(u8, Option<u8>)>,
}

impl Intent {
    fn seq(&self) -> u8 {
        self.writes.last().map_or(0, |(seq, _)| *seq)
    }

    fn value_at(&self, seq: u8) -> Option<u8> {
        self.writes.iter().rev().find(|(written, _)| *written <= seq)?.1
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Record {
    /// It commits at or above this timestamp.
    Pending(u8),
    Committed(u8),
    Aborted,
}

/// One state of the world.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    now: u8,
    program: usize,
    /// The requests that have been answered, and the highest timestamp among the answers.
    answered: u8,
    highest: u8,
    record: Record,
    intent: Option<Intent>,
    /// Timestamps and values, the newest last. The transaction has read the row before the first of them.
    versions: Vec<(u8, u8)>,
    /// The timestamp cache: nothing lands at or below this.
    read_up_to: u8,
    /// A ghost: the timestamp and the result of the last read by others.
    served: Option<(u8, Option<u8>)>,
    broken: bool,
}

/// A step of one party.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Tick,
    /// The request with this sequence number arrives: the next one, or a copy of an earlier one.
    Arrive(u8),
    ReadOwn,
    Commit,
    Abort,
    Push,
    Resolve,
    Read,
    Overwrite,
}

impl State {
    /// The transaction's value of the row after its first `requests` requests.
    fn expected(&self, requests: u8) -> Option<u8> {
        match PROGRAMS[self.program][..usize::from(requests)].last()? {
            Request::Write => Some(requests),
            Request::RollBack(savepoint) => self.expected(*savepoint),
        }
    }

    /// What a read at `ts` should return, given the outcome of the transaction so far.
    fn truth(&self, ts: u8) -> Option<u8> {
        let other = self.versions.iter().copied().find(|(_, value)| *value == OTHER);
        let own = if let Record::Committed(at) = self.record { self.expected(self.answered).map(|value| (at, value)) } else { None };
        other.into_iter().chain(own).filter(|(at, _)| *at <= ts).max().map(|(_, value)| value)
    }
}

impl Spill {
    /// The protocol without `rule`.
    pub fn without(rule: Rule) -> Self {
        Spill { without: Some(rule) }
    }

    fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    /// The leaseholder evaluates a request. Returns the timestamp of its answer; `None` if it is refused.
    fn evaluate(&self, s: &mut State, seq: u8) -> Option<u8> {
        let floor = s.read_up_to + 1;
        match PROGRAMS[s.program][usize::from(seq - 1)] {
            Request::Write if s.intent.as_ref().is_some_and(|intent| intent.seq() >= seq) && self.has(Rule::SequenceNumbersRise) => {}
            // C4.
            Request::Write if !s.versions.is_empty() => return None,
            Request::Write => {
                let intent = s.intent.get_or_insert(Intent { ts: floor, writes: Vec::new() });
                intent.ts = intent.ts.max(floor);
                intent.writes.retain(|(written, _)| *written < seq);
                intent.writes.push((seq, Some(seq)));
            }
            Request::RollBack(savepoint) => match s.intent.as_mut().filter(|intent| savepoint < intent.seq() && intent.seq() < seq) {
                Some(intent) if self.has(Rule::RollbackIsAWrite) => intent.writes.push((seq, intent.value_at(savepoint))),
                Some(intent) => intent.writes.retain(|(written, _)| *written <= savepoint),
                None => {}
            },
        }
        Some(s.intent.as_ref().map_or(0, |intent| intent.ts))
    }

    /// A step of the transaction; `None` if it is not enabled.
    fn transaction(&self, s: &mut State, action: Action) -> Option<()> {
        let is_complete = usize::from(s.answered) == PROGRAMS[s.program].len();
        match (action, s.record) {
            (Action::Arrive(seq), _) if seq <= s.answered => drop(self.evaluate(s, seq)?),
            (Action::Arrive(seq), _) if seq == s.answered + 1 && !is_complete => {
                (s.highest, s.answered) = (s.highest.max(self.evaluate(s, seq)?), seq);
            }
            (Action::ReadOwn, Record::Aborted) if self.has(Rule::OwnReadChecksRecord) => {}
            (Action::ReadOwn, Record::Pending(_) | Record::Aborted) => {
                s.broken |= s.intent.as_ref().and_then(|intent| intent.value_at(u8::MAX)) != s.expected(s.answered);
            }
            (Action::Commit, Record::Pending(least)) if is_complete => {
                s.record = Record::Committed(least.max(s.highest));
                s.broken |= !s.versions.is_empty();
            }
            _ => return None,
        }
        Some(())
    }

    /// The version that the intent stands for, if its transaction has committed.
    fn committed_intent(&self, s: &State) -> Option<(u8, u8)> {
        let (Record::Committed(at), Some(intent)) = (s.record, &s.intent) else { return None };
        intent.value_at(u8::MAX).filter(|_| intent.ts <= at || !self.has(Rule::LateIntentIsDropped)).map(|value| (at, value))
    }

    /// A step of the others; `None` if it is not enabled.
    fn others(&self, s: &mut State, action: Action) -> Option<()> {
        let in_the_way = s.intent.as_ref().is_some_and(|intent| intent.ts <= s.now && intent.value_at(u8::MAX).is_some());
        match (action, s.record) {
            (Action::Abort, Record::Pending(_)) => s.record = Record::Aborted,
            (Action::Push, Record::Pending(least)) => s.record = Record::Pending(least.max(s.now + 1)),
            (Action::Resolve, Record::Aborted) => drop(s.intent.take()?),
            (Action::Resolve, Record::Committed(at)) => {
                s.versions.extend(self.committed_intent(s));
                s.intent.take()?;
                s.read_up_to = if self.has(Rule::ResolutionIsARead) { s.read_up_to.max(at) } else { s.read_up_to };
            }
            (Action::Read, Record::Pending(least)) if in_the_way && least <= s.now && self.has(Rule::ReaderPushes) => return None,
            (Action::Read, _) => {
                let intent = self.committed_intent(s).filter(|_| in_the_way && self.has(Rule::CommittedIntentIsRead));
                let newest = s.versions.iter().copied().chain(intent).filter(|(ts, _)| *ts <= s.now).max();
                (s.served, s.read_up_to) = (Some((s.now, newest.map(|(_, value)| value))), s.read_up_to.max(s.now));
            }
            (Action::Overwrite, _) if s.intent.is_some() && self.has(Rule::IntentBlocksWriters) => return None,
            (Action::Overwrite, _) if s.versions.iter().all(|(_, value)| *value != OTHER) => {
                let newest = s.versions.last().map_or(0, |(ts, _)| *ts);
                s.versions.push((s.now.max(s.read_up_to + 1).max(newest + 1), OTHER));
            }
            _ => return None,
        }
        Some(())
    }
}

impl Model for Spill {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let begin = |program| State {
            now: 1,
            program,
            answered: 0,
            highest: 0,
            record: Record::Pending(0),
            intent: None,
            versions: Vec::new(),
            read_up_to: 0,
            served: None,
            broken: false,
        };
        (0..PROGRAMS.len()).map(begin).collect()
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([Tick, Arrive(1), Arrive(2), Arrive(3), ReadOwn, Commit, Abort, Push, Resolve, Read, Overwrite]);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Tick if state.now < TICKS => next.now += 1,
            _ => self.transaction(&mut next, action).or_else(|| self.others(&mut next, action))?,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always(SAFE, |_, s: &State| !s.broken && s.served.is_none_or(|(ts, value)| value == s.truth(ts)))]
    }
}
