//! A page that is written without locks (W6 and W7, `txn/src/coordinator/large/page_writes.rs`), explored exhaustively.
//!
//! The page has one row, a counter. The large transaction adds 1 to it, and another one may lock it and add 10. Copies of the page arrive at any time.

use stateright::{Model, Property};

/// A rule that can be taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A page is refused where a row is locked.
    Unlocked,
    /// It is refused where a row has changed.
    Unchanged,
    /// The gateway fences a page that is not confirmed.
    Fence,
    /// It then looks whether the page was written.
    Find,
}

/// The model, with at most one rule taken out.
#[derive(Clone, Copy, Debug)]
pub struct PageWrites(pub Option<Rule>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Phase {
    #[default]
    Begun,
    Sent,
    Fenced,
    Refused,
    Written,
    Committed,
}

/// One state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    phase: Phase,
    counter: u8,
    /// What the page has read.
    page: Option<u8>,
    intent: Option<u8>,
    has_fence: bool,
    /// What the other transaction has read under its lock.
    locked: Option<u8>,
    /// The sum of all commits, which no step reads.
    added: u8,
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The gateway takes its next step, without an answer to the page.
    Gateway,
    /// A copy of the page arrives; the gateway may hear of it.
    Deliver(bool),
    /// The other transaction locks the row.
    Lock,
    /// It commits or rolls back.
    Unlock(bool),
}

impl Model for PageWrites {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([Gateway, Deliver(true), Deliver(false), Lock, Unlock(true), Unlock(false)]);
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let (mut state, has) = (before.clone(), |rule| self.0 != Some(rule));
        match (action, state.phase) {
            (Action::Gateway, Phase::Begun) => (state.phase, state.page) = (Phase::Sent, Some(state.counter)),
            (Action::Gateway, Phase::Sent) => (state.phase, state.has_fence) = (Phase::Fenced, has(Rule::Fence)),
            (Action::Gateway, Phase::Fenced) => {
                state.phase = if state.intent.is_some() && has(Rule::Find) { Phase::Written } else { Phase::Refused }
            }
            // A locking scan reads the transaction's own writes.
            (Action::Gateway, Phase::Refused) if state.locked.is_none() => {
                (state.phase, state.intent) = (Phase::Written, Some(state.intent.unwrap_or(state.counter) + 1));
            }
            (Action::Gateway, Phase::Written) => {
                (state.phase, state.counter, state.has_fence, state.added) =
                    (Phase::Committed, state.intent.take()?, false, state.added + 1);
            }
            (Action::Deliver(is_heard), phase) if state.intent.is_none() && !state.has_fence => {
                let is_touched = state.locked.is_some() && has(Rule::Unlocked) || state.page? != state.counter && has(Rule::Unchanged);
                state.intent = Some(state.page.filter(|_| !is_touched)? + 1);
                state.phase = if is_heard && phase == Phase::Sent { Phase::Written } else { phase };
            }
            (Action::Lock, _) if state.intent.is_none() && state.locked.is_none() && state.counter < 10 => {
                state.locked = Some(state.counter)
            }
            (Action::Unlock(true), _) => (state.counter, state.added) = (state.locked.take()? + 10, state.added + 10),
            (Action::Unlock(false), _) => state.locked = None,
            _ => return None,
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("each commit counts once", |_, state: &State| state.counter == state.added),
            Property::sometimes("both commit", |_, state: &State| state.counter == 11),
        ]
    }
}
