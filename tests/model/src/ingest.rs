//! A load of new storage beside the cleanup of abandoned loads (Y5, `txn/src/coordinator/loads/storage_owners.rs`), explored exhaustively.
//!
//! Cleanup may take a running transaction for ended, and a copy of the load's batch may arrive at any time.

use stateright::{Model, Property};

/// A rule that can be taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The record is written before the first row is sent.
    RecordFirst,
    /// The commit needs the record as its transaction has written it.
    CommitChecksRecord,
    /// Cleanup changes the record before it clears.
    AbandonFirst,
    /// Cleanup clears once more when no batch can arrive any more.
    ClearAgain,
}

/// The model, with at most one rule taken out.
#[derive(Clone, Copy, Debug)]
pub struct Ingest(pub Option<Rule>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Record {
    #[default]
    Unwritten,
    Running,
    Abandoned,
    Deleted,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Phase {
    #[default]
    Begun,
    Sent,
    Loaded,
    Committed,
    Failed,
}

/// One state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    phase: Phase,
    record: Record,
    is_batch_in_flight: bool,
    has_rows: bool,
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The transaction records itself as the owner.
    WriteRecord,
    /// It sends its rows.
    Send,
    /// A copy of them arrives.
    Ingest,
    /// All copies have become too old.
    Expire,
    /// It publishes the storage.
    Commit,
    /// It rolls back, or its gateway dies.
    Fail,
    /// Cleanup changes the record.
    Abandon,
    /// It removes the rows.
    Clear,
    /// It removes the record.
    Forget,
}

impl Model for Ingest {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([WriteRecord, Send, Action::Ingest, Expire, Commit, Fail, Abandon, Clear, Forget]);
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let (mut state, lacks) = (before.clone(), |rule| self.0 == Some(rule));
        match (action, state.phase, state.record) {
            (Action::WriteRecord, _, Record::Unwritten) => state.record = Record::Running,
            (Action::Send, Phase::Begun, record) if record == Record::Running || lacks(Rule::RecordFirst) => {
                (state.phase, state.is_batch_in_flight) = (Phase::Sent, true);
            }
            (Action::Ingest, phase, _) if state.is_batch_in_flight => {
                (state.has_rows, state.phase) = (true, if phase == Phase::Sent { Phase::Loaded } else { phase });
            }
            (Action::Expire, ..) => state.is_batch_in_flight = false,
            (Action::Commit, Phase::Loaded, record) if record == Record::Running || lacks(Rule::CommitChecksRecord) => {
                (state.phase, state.record) = (Phase::Committed, Record::Deleted);
            }
            (Action::Fail, phase, _) if phase != Phase::Committed => state.phase = Phase::Failed,
            (Action::Abandon, _, Record::Running) => state.record = Record::Abandoned,
            (Action::Clear, _, Record::Abandoned) => state.has_rows = false,
            (Action::Clear, _, Record::Running) if lacks(Rule::AbandonFirst) => state.has_rows = false,
            (Action::Forget, _, Record::Abandoned) if !state.has_rows && (!state.is_batch_in_flight || lacks(Rule::ClearAgain)) => {
                state.record = Record::Deleted;
            }
            _ => return None,
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("published storage is whole", |_, state: &State| state.phase != Phase::Committed || state.has_rows),
            Property::always("unpublished rows have a record", |_, state: &State| {
                !state.has_rows || state.phase == Phase::Committed || matches!(state.record, Record::Running | Record::Abandoned)
            }),
            Property::sometimes("a load commits", |_, state: &State| state.phase == Phase::Committed),
        ]
    }
}
