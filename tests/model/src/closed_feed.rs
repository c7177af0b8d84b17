//! Timestamps that are closed ahead of the present, by commands (A1) and by the feed outside the log (A4, A5, `replication/src/closed`).
//!
//! One range has two writes, one failover and one planned move of its lease. A follower applies the log at any pace. It may receive any message of the
//! feed at any later time, or never. Clocks are exact: the main model covers their errors.

use stateright::{Model, Property};

const TIME_MAX: u8 = 3;
/// How far ahead of the present a leaseholder closes.
const LEAD: u8 = 2;
/// How far a promise reaches at most.
const PROMISE_MAX: u8 = 3;
const WRITES_MAX: u8 = 2;

/// A rule that can be taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A4: the feed publishes nothing while a write is evaluated.
    NoEvaluatedWrite,
    /// A4: nor while a write is in the log and not applied, because it names the applied index.
    NoUnappliedWrite,
    /// A4: a write goes above all that was published.
    WriteAbovePublished,
    /// A5: the feed publishes only below the end of the lease.
    WithinLease,
    /// A5: the only voter of a range, whose lease has no end, publishes nothing ahead.
    SoleVoterNotAhead,
    /// L3: a planned move hands the closed timestamp over.
    HandOver,
    /// The promises to the old leaseholder still delay a failover after a planned move.
    PromisesOutlastMove,
    /// A1: a command closes only below the writes that are not in the log yet.
    BelowEvaluatedWrites,
    /// A1: what the log has closed binds every later leaseholder.
    ClosedStays,
    /// A follower uses a published timestamp only once it has applied the index.
    FollowerApplies,
}

/// The model, with at most one rule taken out.
#[derive(Clone, Copy, Debug)]
pub struct ClosedFeed(pub Option<Rule>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Command {
    written: u8,
    closed: u8,
}

/// How far a replica has come: it has all writes at or below `closed` once it has applied `index`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Progress {
    index: usize,
    closed: u8,
}

/// One state of the range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    now: u8,
    is_sole_voter: bool,
    lease_end: u8,
    /// No other leaseholder is elected before this time.
    promised_until: u8,
    /// The leaseholder writes above this.
    floor: u8,
    /// The timestamps of the writes that are not in the log yet.
    evaluated: Vec<u8>,
    log: Vec<Command>,
    /// The leaseholder's applied index.
    applied: usize,
    /// The message of the feed that the follower will receive next.
    message: Option<Progress>,
    follower: Progress,
    writes: u8,
    has_failed_over: bool,
    has_moved: bool,
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Time passes.
    Tick,
    /// The leaseholder gets promises that reach so far.
    Renew(u8),
    /// A write picks its timestamp.
    Evaluate,
    /// The evaluated write at this position enters the log, with a closed timestamp.
    Append(usize),
    /// The leaseholder applies a command.
    Apply,
    /// The feed publishes a timestamp. A message that is delivered overtakes all earlier ones.
    Publish {
        /// Whether the message can reach the follower.
        is_delivered: bool,
    },
    /// The follower applies a command.
    Follow,
    /// The follower receives the message.
    Receive,
    /// The leaseholder dies, and the next one begins.
    FailOver,
    /// The lease moves by plan.
    Move,
}

impl ClosedFeed {
    fn has(self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }

    /// `None`: the step is not possible now.
    fn step(self, state: &mut State, action: Action) -> Option<()> {
        let has_lease = state.is_sole_voter || state.now < state.lease_end;
        match action {
            Action::Tick if state.now < TIME_MAX => state.now += 1,
            Action::Renew(reach) if !state.is_sole_voter => {
                state.lease_end = state.lease_end.max(state.now + reach);
                state.promised_until = state.promised_until.max(state.lease_end);
            }
            Action::Evaluate if has_lease && state.writes < WRITES_MAX => {
                state.writes += 1;
                state.evaluated.push(state.floor + 1);
            }
            Action::Append(position) if position < state.evaluated.len() => self.append(state, position),
            Action::Apply if state.applied < state.log.len() => state.applied += 1,
            Action::Publish { is_delivered } if has_lease => {
                let published = self.publish(state)?;
                state.message = is_delivered.then_some(published).or(state.message);
            }
            Action::Follow => {
                let command = state.log.get(state.follower.index)?;
                state.follower = Progress { index: state.follower.index + 1, closed: state.follower.closed.max(command.closed) };
            }
            Action::Receive => {
                let message =
                    state.message.take().filter(|message| message.index <= state.follower.index || !self.has(Rule::FollowerApplies))?;
                state.follower.closed = state.follower.closed.max(message.closed);
            }
            Action::FailOver if !state.has_failed_over && state.now >= state.promised_until => {
                state.has_failed_over = true;
                self.begin_lease(state, 0);
            }
            Action::Move if has_lease && !state.is_sole_voter && !state.has_moved && state.evaluated.is_empty() => {
                state.has_moved = true;
                if !self.has(Rule::PromisesOutlastMove) {
                    state.promised_until = 0;
                }
                let handed_over = if self.has(Rule::HandOver) { state.floor } else { 0 };
                self.begin_lease(state, handed_over);
            }
            _ => return None,
        }
        Some(())
    }

    /// A1: a command closes up to the lead, also beyond the lease and above its own write.
    fn append(self, state: &mut State, position: usize) {
        let written = state.evaluated.remove(position);
        let others = state.evaluated.iter().filter(|_| self.has(Rule::BelowEvaluatedWrites));
        let closed = others.fold(state.now + LEAD, |closed, other| closed.min(other - 1));
        state.floor = state.floor.max(closed);
        state.log.push(Command { written, closed });
    }

    fn publish(self, state: &mut State) -> Option<Progress> {
        let is_evaluating = !state.evaluated.is_empty() && self.has(Rule::NoEvaluatedWrite);
        let is_applying = state.applied < state.log.len() && self.has(Rule::NoUnappliedWrite);
        if is_evaluating || is_applying {
            return None;
        }
        let limit = match state.is_sole_voter {
            true if self.has(Rule::SoleVoterNotAhead) => state.now,
            false if self.has(Rule::WithinLease) => state.lease_end - 1,
            _ => u8::MAX,
        };
        let closed = limit.min(state.now + LEAD);
        if self.has(Rule::WriteAbovePublished) {
            state.floor = state.floor.max(closed);
        }
        Some(Progress { index: state.applied, closed })
    }

    /// L2: the new leaseholder has applied the log, and writes above its clock.
    fn begin_lease(self, state: &mut State, handed_over: u8) {
        let logged = state.log.iter().filter(|_| self.has(Rule::ClosedStays)).map(|command| command.closed).max();
        state.floor = state.now.max(handed_over).max(logged.unwrap_or(0));
        state.applied = state.log.len();
        state.lease_end = 0;
        state.evaluated.clear();
    }
}

impl Model for ClosedFeed {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        [false, true].map(|is_sole_voter| State { is_sole_voter, ..State::default() }).into()
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([Tick, Renew(1), Renew(PROMISE_MAX), Evaluate, Append(0), Append(1), Apply, Follow, Receive, FailOver, Move]);
        actions.extend([false, true].map(|is_delivered| Publish { is_delivered }));
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        self.step(&mut state, action).map(|()| state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("the follower has every write up to its closed timestamp", |_, state: &State| {
                state.log[state.follower.index..].iter().all(|command| command.written > state.follower.closed)
            }),
            Property::sometimes("the follower reads the present without a log entry", |_, state: &State| {
                state.log.is_empty() && state.follower.closed > state.now
            }),
        ]
    }
}
