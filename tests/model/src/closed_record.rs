//! Recovery from a lost majority beside a large transaction (C12, `txn/src/offline.rs`), as a model that is explored exhaustively.
//!
//! The transaction has an early intent in one range, and its record in another. Each range has one survivor, which is a copy from any moment. The
//! cluster goes on after the copies are taken, so the transaction may commit later at an old timestamp.

use stateright::{Model, Property};

const TIME_MAX: u8 = 7;
/// The timestamp of the intent.
const WRITTEN: u8 = 1;
/// How long a committed record stays after the intent is resolved. Recovery trusts a missing record for half of that.
const RECORD_KEPT: u8 = 4;

/// A rule that can be taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A pending record commits only above the closed timestamp of its range.
    CommitAboveClosed,
    /// It begins its validation only there.
    ValidateAboveClosed,
    /// A committed record stays for a while.
    RecordKept,
    /// Recovery does not trust an anchor that is far ahead of the intent's range.
    NearbyAnchor,
}

/// The model, with at most one rule taken out.
#[derive(Clone, Copy, Debug)]
pub struct ClosedRecord(pub Option<Rule>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Record {
    /// Or pending, which recovery treats alike.
    #[default]
    Absent,
    Validating(u8),
    Committed(u8),
}

/// A range as a replica has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Range<T> {
    closed: u8,
    content: T,
}

/// One state of the cluster and of the survivors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    now: u8,
    anchor: Range<Record>,
    /// When the intent was resolved.
    rows: Range<Option<u8>>,
    /// The commit timestamp, which no step of recovery reads.
    committed: Option<u8>,
    surviving_anchor: Option<Range<Record>>,
    surviving_rows: Option<Range<Option<u8>>>,
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Time passes.
    Tick,
    /// The record's range closes the past.
    CloseAnchor,
    /// The intent's range does.
    CloseRows,
    /// The transaction fixes its least timestamp.
    BeginValidation(u8),
    /// It commits at this timestamp.
    Commit(u8),
    /// Its intent becomes a version.
    Resolve,
    /// Its record is deleted.
    Forget,
    /// A replica of the record's range stops, and will survive.
    CopyAnchor,
    /// One of the intent's range does.
    CopyRows,
}

impl ClosedRecord {
    fn has(self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }

    /// `None`: the step is not possible now.
    fn step(self, state: &mut State, action: Action) -> Option<()> {
        let (past, State { anchor, rows, .. }) = (state.now.saturating_sub(1), state.clone());
        let is_allowed = |at: u8, rule: Rule| state.committed.is_none() && at <= state.now && (at > anchor.closed || !self.has(rule));
        match (action, anchor.content) {
            (Action::Tick, _) if state.now < TIME_MAX => state.now += 1,
            (Action::CloseAnchor, _) => state.anchor.closed = past,
            (Action::CloseRows, _) => state.rows.closed = past,
            (Action::BeginValidation(at), Record::Absent) if is_allowed(at, Rule::ValidateAboveClosed) => {
                state.anchor.content = Record::Validating(at);
            }
            (Action::Commit(at), Record::Absent) if is_allowed(at, Rule::CommitAboveClosed) => state.commit(at),
            (Action::Commit(at), Record::Validating(least)) if least <= at && at <= state.now => state.commit(at),
            (Action::Resolve, Record::Committed(_)) if rows.content.is_none() => state.rows.content = Some(state.now),
            (Action::Forget, Record::Committed(_)) if state.now >= rows.content? + RECORD_KEPT || !self.has(Rule::RecordKept) => {
                // Every command closes the past.
                state.anchor = Range { closed: past, content: Record::Absent };
            }
            (Action::CopyAnchor, _) if state.surviving_anchor.is_none() => state.surviving_anchor = Some(anchor),
            (Action::CopyRows, _) if state.surviving_rows.is_none() => state.surviving_rows = Some(rows),
            _ => return None,
        }
        Some(())
    }

    /// The instant that recovery chooses, if it leaves the intent out. `None`: the survivors have the version, or can write it.
    fn instant_without_intent(self, state: &State) -> Option<u8> {
        let (anchor, rows) = (state.surviving_anchor?, state.surviving_rows.filter(|rows| rows.content.is_none())?);
        let until = anchor.closed.min(rows.closed);
        let least = match anchor.content {
            Record::Committed(_) => return None,
            Record::Validating(least) => least,
            Record::Absent if anchor.closed < until + RECORD_KEPT / 2 || !self.has(Rule::NearbyAnchor) => anchor.closed + 1,
            Record::Absent => WRITTEN,
        };
        Some(until.min(least - 1))
    }
}

impl State {
    fn commit(&mut self, at: u8) {
        (self.anchor.content, self.committed) = (Record::Committed(at), Some(at));
    }
}

impl Model for ClosedRecord {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State { now: WRITTEN, ..State::default() }]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([Tick, CloseAnchor, CloseRows, Resolve, Forget, CopyAnchor, CopyRows]);
        actions.extend((WRITTEN..=TIME_MAX).flat_map(|at| [BeginValidation(at), Commit(at)]));
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        self.step(&mut state, action).map(|()| state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no commit up to the instant is missing", |model: &Self, state| {
                model.instant_without_intent(state).zip(state.committed).is_none_or(|(instant, committed)| instant < committed)
            }),
            Property::sometimes("an open transaction costs nothing", |model: &Self, state| {
                model.instant_without_intent(state) == Some(TIME_MAX - 1)
            }),
        ]
    }
}
