//! The handover of a contended row (H1 and H2, `txn/src/leaseholder/concurrency/row_handover.rs`), as a model that is explored exhaustively.
//!
//! A transaction is staged with all its intents in place, so it has committed. The next writer replaces its intent in the record's range.
//! Proposals can be refused, a new leader can lose the end of the log, heartbeats arrive late, and recovery can run at any time.
//! Whatever the order, recovery must not abort the transaction.

use stateright::{Model, Property};

/// Proposals that are under way at once.
const PROPOSALS_MAX: usize = 3;

/// A rule that can be taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// H1: the proposal that replaces the intent also writes the COMMITTED record.
    RecordInProposal,
    /// H2: a leaseholder that knows of the commit writes no other state to the record.
    RecordStaysCommitted,
}

/// The model, with at most one rule taken out.
#[derive(Clone, Copy, Debug)]
pub struct RowHandover(pub Option<Rule>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Record {
    #[default]
    Staging,
    Committed,
    Aborted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Proposal {
    /// Holds the latch of the record.
    Record(Record),
    /// Holds the latch of the row.
    NextWrite,
}

/// One state of the record's range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    record: Record,
    is_intent_replaced: bool,
    leaseholder_knows: bool,
    unapplied: Vec<Proposal>,
    /// What recovery has concluded from the intents.
    verdict: Option<Record>,
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The gateway reports the commit, and the leaseholder proposes the record.
    Report,
    /// The same, but Raft refuses the proposal.
    RefusedReport,
    /// The next writer's request is evaluated.
    NextWrite,
    /// A late heartbeat rewrites the record.
    Heartbeat,
    /// The oldest proposal is applied.
    Apply,
    /// Another leader takes over, without the proposals that are not applied.
    Failover,
    /// Recovery looks for the intent.
    Inspect,
    /// Recovery writes its verdict, if the record is still staged.
    Recover,
}

impl RowHandover {
    fn has(self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }

    /// Proposes `wanted` in place of a staged record. `None`: the record is latched or final.
    fn rewrite_record(self, state: &mut State, wanted: Record) -> Option<()> {
        let is_latched = state.unapplied.iter().any(|proposal| matches!(proposal, Proposal::Record(_)));
        let record = if state.leaseholder_knows && self.has(Rule::RecordStaysCommitted) { Record::Committed } else { wanted };
        (!is_latched && state.record == Record::Staging).then(|| state.unapplied.push(Proposal::Record(record)))
    }

    fn apply(self, state: &mut State) {
        match state.unapplied.remove(0) {
            Proposal::Record(record) => state.record = record,
            Proposal::NextWrite if self.has(Rule::RecordInProposal) => (state.is_intent_replaced, state.record) = (true, Record::Committed),
            Proposal::NextWrite => state.is_intent_replaced = true,
        }
    }
}

impl Model for RowHandover {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        use Action::{Apply, Failover, Heartbeat, Inspect, NextWrite, Recover, RefusedReport, Report};
        actions.extend([Report, RefusedReport, NextWrite, Heartbeat, Apply, Failover, Inspect, Recover]);
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        let is_row_free = !state.unapplied.contains(&Proposal::NextWrite);
        match action {
            Action::Report | Action::RefusedReport => {
                self.rewrite_record(&mut state, Record::Committed)?;
                state.leaseholder_knows = true;
                state.unapplied.pop_if(|_| action == Action::RefusedReport);
            }
            Action::NextWrite if is_row_free && state.leaseholder_knows && !state.is_intent_replaced => {
                state.unapplied.push(Proposal::NextWrite)
            }
            Action::Heartbeat => self.rewrite_record(&mut state, Record::Staging)?,
            Action::Apply if !state.unapplied.is_empty() => self.apply(&mut state),
            Action::Failover => (state.leaseholder_knows, state.unapplied) = (false, Vec::new()),
            Action::Inspect if is_row_free => {
                state.verdict = Some(if state.is_intent_replaced { Record::Aborted } else { Record::Committed })
            }
            Action::Recover => self.rewrite_record(&mut state, before.verdict?)?,
            Action::NextWrite | Action::Apply | Action::Inspect => return None,
        }
        (state.unapplied.len() <= PROPOSALS_MAX).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("a committed transaction is not aborted", |_, state: &State| state.record != Record::Aborted)]
    }
}
