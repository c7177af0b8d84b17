//! The order of a change stream that writers record, as a model that is explored exhaustively.
//!
//! A transaction that writes published rows also writes a *commit entry* at its anchor, in the proposal of its staging record or of its one-phase
//! commit. The anchor's leaseholder stamps the entry with a *position*: it raises its hybrid clock to `now().latest`, and takes the commit timestamp
//! if that is higher. Every message carries the hybrid clock, so a transaction is stamped above those whose writes it has seen.
//!
//! A job orders the entries in rounds. A round ends at a time that is past, so every later stamp lies above it. Leaseholders therefore store no closed
//! position, hand none over, and push no writer.
//!
//! The model has two ranges with one key each, and two transactions. It has no locks: a write names the version that it replaces (C4), which permits
//! more interleavings than locks do. Once, a lease may move or a leaseholder restart. The job polls by key span, and asks again for a span that no
//! node has answered. So splits and merges are left out: they neither stamp nor drop entries.
//!
//! The job only sorts by position. So pairs of transactions run without it, for their order, and it runs beside each transaction alone.

use stateright::{Model, Property};

const TIME_MAX: u8 = 3;
/// The steps of the hybrid clock within one tick.
const LOGICAL: u8 = 8;
/// The width of a clock's interval. One leaseholder's `latest` is true time, and the other's is so far ahead.
const WIDTH: u8 = 1;

/// A rule that can be taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A position is at least the leaseholder's `now().latest`.
    StampAtLatest,
    /// It is at least the commit timestamp.
    StampAtTimestamp,
    /// Messages carry the hybrid clock.
    Causality,
    /// A node that starts waits until the hybrid reading that it has forgotten is past.
    RestartWaits,
    /// An unread write that meets a version is pushed, so its transaction stages again, and recovery cannot commit the first staging.
    PushUnreadWrites,
    /// A late copy of a staging request leaves the position as it is.
    ReplayKeepsStamp,
    /// The client's answer waits until the position is past.
    ReplyWaits,
    /// A round ends in the past.
    RoundInPast,
    /// A leaseholder answers the job when its stamped proposals are applied.
    AwaitProposals,
    /// The job waits for the outcome of a staged entry.
    AwaitOutcome,
}

/// What a transaction does beside writing its anchor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Program {
    /// Nothing, so it commits in one phase.
    Update,
    /// The same on a key of the anchor's range that no other transaction uses.
    Unrelated,
    /// The same, at a timestamp in the future, as in a `GLOBAL` table.
    Ahead,
    /// It reads the other key, as a child reads its parent.
    ReadOther,
    /// It reads and writes the other key.
    UpdateOther,
    /// It writes the other key without reading it.
    OverwriteOther,
}

const PROGRAMS: [Program; 6] =
    [Program::Update, Program::Unrelated, Program::Ahead, Program::ReadOther, Program::UpdateOther, Program::OverwriteOther];

/// Ordered by the higher of stamp and timestamp, and then by the stamp.
type Position = (u8, u8);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    New,
    /// It has read its rows, and its client may ask for the commit.
    Open,
    /// The entry is stamped, and its proposal is not applied yet.
    Proposed(Position),
    /// It has committed if its other intent counts, but its record does not say so yet.
    Staged(Position),
    Committed(Position),
    Aborted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Transaction {
    program: Program,
    anchor: usize,
    phase: Phase,
    /// Of its gateway.
    hybrid: u8,
    timestamp: u8,
    /// The writers of the versions that it has read.
    seen: [Option<usize>; 2],
    /// Its intent on the other key is there, and `Some(true)` if that counts for its present staging.
    other_intent: Option<bool>,
    /// Ghost: the stream must have the other transaction first.
    follows: bool,
    was_stamped: bool,
    is_answered: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Range {
    /// How far its leaseholder's `latest` is ahead of true time.
    lead: u8,
    hybrid: u8,
    /// Of the newest version.
    writer: Option<usize>,
    /// The transaction that has a latch or an intent on the key.
    holder: Option<usize>,
}

/// One state of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    now: u8,
    ranges: [Range; 2],
    transactions: [Transaction; 2],
    has_moved_lease: bool,
    /// The stream has every position below this tick.
    frontier: u8,
    /// The end of the job's round, and the ranges that have answered.
    round: Option<(u8, [bool; 2])>,
    has_job: bool,
    /// How often the round has found the first transaction, and how often the stream has it.
    gathered: u8,
    streamed: u8,
}

/// One atomic step. A number names a transaction, except in the last three.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Time passes.
    Tick,
    /// A transaction reads its rows.
    Read(usize),
    /// The anchor's leaseholder stamps its entry, and proposes it.
    Stamp(usize),
    /// A late copy of that request arrives.
    Replay(usize),
    /// That proposal is applied.
    Apply(usize),
    /// Its intent on the other key is written.
    WriteOther(usize),
    /// Its record and its entry become final, and its intents versions.
    Commit(usize),
    /// It gives up, or recovery aborts it.
    Abort(usize),
    /// Its client gets the answer.
    Answer(usize),
    /// The job begins a round.
    BeginRound,
    /// The job stores the order of the round's entries.
    EndRound,
    /// A range answers the job.
    Poll(usize),
    /// A range gets a leaseholder with another clock. Raft's messages have brought it the hybrid reading.
    MoveLease(usize),
    /// The same, and the new leaseholder has restarted since.
    Restart(usize),
}

/// The model, with at most one rule taken out.
#[derive(Clone, Copy, Debug)]
pub struct StreamPositions(pub Option<Rule>);

impl Transaction {
    fn writes_other(&self) -> bool {
        matches!(self.program, Program::UpdateOther | Program::OverwriteOther)
    }

    fn committed_at(&self) -> Option<Position> {
        match self.phase {
            Phase::Committed(at) => Some(at),
            Phase::Staged(at) | Phase::Proposed(at) if self.is_answered => Some(at),
            Phase::Staged(at) if self.other_intent == Some(true) => Some(at),
            _ => None,
        }
    }
}

impl State {
    /// Ends what a transaction holds. `writer`: its writes become versions.
    fn release(&mut self, id: usize, writer: Option<usize>) {
        for range in self.ranges.iter_mut().filter(|range| range.holder == Some(id)) {
            (range.holder, range.writer) = (None, writer.or(range.writer));
        }
    }

    /// The transaction uses the newest version of a key.
    fn depend_on(&mut self, id: usize, key: usize) {
        if let Some(writer) = self.ranges[key].writer {
            let above = self.transactions[writer].timestamp;
            let own = &mut self.transactions[id];
            (own.timestamp, own.follows) = (own.timestamp.max(above), true);
        }
    }
}

impl StreamPositions {
    fn has(self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }

    /// A request of a transaction to a range, and its answer.
    fn exchange(self, state: &mut State, id: usize, key: usize) {
        if self.has(Rule::Causality) {
            let hybrid = state.ranges[key].hybrid.max(state.transactions[id].hybrid);
            (state.ranges[key].hybrid, state.transactions[id].hybrid) = (hybrid, hybrid);
        }
    }

    fn read(self, state: &mut State, id: usize) -> Option<()> {
        let Transaction { program, anchor, .. } = state.transactions[id];
        state.transactions[id].timestamp = state.now + if program == Program::Ahead { WIDTH + 1 } else { 0 };
        let reads_other = matches!(program, Program::ReadOther | Program::UpdateOther);
        for key in (0..2).filter(|key| *key == anchor && program != Program::Unrelated || reads_other) {
            state.ranges[key].holder.is_none().then_some(())?;
            state.transactions[id].seen[key] = state.ranges[key].writer;
            state.depend_on(id, key);
            self.exchange(state, id, key);
        }
        state.transactions[id].phase = Phase::Open;
        Some(())
    }

    fn stamp(self, state: &mut State, id: usize) -> Option<()> {
        let (own, is_other_answered) = (state.transactions[id], state.transactions[1 - id].is_answered);
        let range = state.ranges[own.anchor];
        let is_unrelated = own.program == Program::Unrelated;
        (is_unrelated || range.holder.is_none_or(|holder| holder == id) && range.writer == own.seen[own.anchor]).then_some(())?;
        self.exchange(state, id, own.anchor);
        let latest = state.now + range.lead;
        let physical = if self.has(Rule::StampAtLatest) { latest } else { latest.saturating_sub(WIDTH) };
        let stamp = (physical * LOGICAL).max(state.ranges[own.anchor].hybrid + 1);
        let position = (if self.has(Rule::StampAtTimestamp) { stamp.max(own.timestamp * LOGICAL) } else { stamp }, stamp);
        state.ranges[own.anchor] = Range { hybrid: stamp, holder: if is_unrelated { range.holder } else { Some(id) }, ..range };
        let follows = own.follows || is_other_answered && !own.was_stamped;
        state.transactions[id] = Transaction { phase: Phase::Proposed(position), follows, was_stamped: true, ..state.transactions[id] };
        Some(())
    }

    fn write_other(self, state: &mut State, id: usize) -> Option<()> {
        let (own, key) = (state.transactions[id], 1 - state.transactions[id].anchor);
        let (range, is_blind) = (state.ranges[key], own.program == Program::OverwriteOther);
        let may_write = is_blind || range.writer == own.seen[key];
        (own.writes_other() && own.other_intent.is_none() && range.holder.is_none() && may_write).then_some(())?;
        state.depend_on(id, key);
        self.exchange(state, id, key);
        if is_blind && range.writer.is_some() && self.has(Rule::PushUnreadWrites) {
            state.transactions[id].timestamp += 1;
        }
        state.ranges[key].holder = Some(id);
        state.transactions[id].other_intent = Some(state.transactions[id].timestamp == own.timestamp);
        Some(())
    }

    fn commit(self, state: &mut State, id: usize, at: Position) {
        let own = state.transactions[id];
        self.exchange(state, id, own.anchor);
        if own.writes_other() {
            self.exchange(state, id, 1 - own.anchor);
        }
        state.release(id, Some(id));
        state.transactions[id].phase = Phase::Committed(at);
    }

    /// `None`: the step is not possible now.
    fn transaction_step(self, state: &mut State, id: usize, action: Action) -> Option<()> {
        let own = state.transactions[id];
        match (action, own.phase) {
            (Action::Read(_), Phase::New) => self.read(state, id)?,
            (Action::Stamp(_), Phase::Open) => {
                state.transactions[id].other_intent = own.other_intent.map(|_| true);
                self.stamp(state, id)?;
            }
            (Action::Stamp(_), Phase::Staged(_)) if own.other_intent == Some(false) => {
                state.transactions[id].other_intent = Some(true);
                self.stamp(state, id)?;
            }
            (Action::Replay(_), Phase::Staged(_)) if !self.has(Rule::ReplayKeepsStamp) => self.stamp(state, id)?,
            (Action::Apply(_), Phase::Proposed(at)) if own.writes_other() => state.transactions[id].phase = Phase::Staged(at),
            (Action::Apply(_), Phase::Proposed(at)) => self.commit(state, id, at),
            (Action::WriteOther(_), Phase::Open | Phase::Proposed(_) | Phase::Staged(_)) => self.write_other(state, id)?,
            (Action::Commit(_), Phase::Staged(at)) if own.other_intent == Some(true) => self.commit(state, id, at),
            (Action::Abort(_), Phase::Staged(_)) if own.other_intent != Some(true) => {
                state.release(id, None);
                state.transactions[id].phase = Phase::Aborted;
            }
            (Action::Answer(_), _) if !own.is_answered => {
                let (position, _) = own.committed_at()?;
                let awaited = if self.has(Rule::ReplyWaits) { own.timestamp.max(position / LOGICAL) } else { own.timestamp };
                state.transactions[id].is_answered = (awaited < state.now).then_some(true)?;
            }
            _ => return None,
        }
        Some(())
    }

    fn poll(self, state: &mut State, key: usize) -> Option<()> {
        let (end, mut answered) = state.round.filter(|(_, answered)| !answered[key])?;
        let is_due = |at: Position| (state.frontier..end).contains(&(at.0 / LOGICAL));
        match Some(state.transactions[0]).filter(|own| own.anchor == key).map(|own| own.phase) {
            Some(Phase::Proposed(at)) if is_due(at) && self.has(Rule::AwaitProposals) => return None,
            Some(Phase::Staged(at)) if is_due(at) && self.has(Rule::AwaitOutcome) => return None,
            Some(Phase::Committed(at)) if is_due(at) => state.gathered += 1,
            _ => {}
        }
        answered[key] = true;
        state.round = Some((end, answered));
        Some(())
    }

    /// A proposal that is under way may be lost. If it is kept, it is applied before the new leaseholder serves.
    fn move_lease(self, state: &mut State, key: usize, has_restarted: bool) -> Option<()> {
        let range = state.ranges[key];
        let is_past = !has_restarted || range.hybrid / LOGICAL < state.now || !self.has(Rule::RestartWaits);
        (is_past && !std::mem::replace(&mut state.has_moved_lease, true)).then_some(())?;
        state.ranges[key] = Range { lead: WIDTH - range.lead, hybrid: if has_restarted { 0 } else { range.hybrid }, ..range };
        let is_lost = |id: &usize| state.transactions[*id].anchor == key && matches!(state.transactions[*id].phase, Phase::Proposed(_));
        if let Some(id) = (0..2).find(is_lost) {
            state.release(id, None);
            state.transactions[id].phase = Phase::Aborted;
        }
        Some(())
    }

    fn step(self, state: &mut State, action: Action) -> Option<()> {
        use Action::*;
        match action {
            Tick => state.now = (state.now < TIME_MAX).then_some(state.now + 1)?,
            Read(id) | Stamp(id) | Replay(id) | Apply(id) | WriteOther(id) | Commit(id) | Abort(id) | Answer(id) => {
                self.transaction_step(state, id, action)?
            }
            BeginRound => {
                let end = state.now + u8::from(!self.has(Rule::RoundInPast));
                state.round = Some((state.has_job && state.round.is_none() && end > state.frontier).then_some((end, [false; 2]))?);
            }
            Poll(key) => self.poll(state, key)?,
            EndRound => {
                (state.frontier, _) = state.round.take().filter(|(_, answered)| *answered == [true; 2])?;
                state.streamed += std::mem::take(&mut state.gathered);
            }
            MoveLease(key) | Restart(key) => self.move_lease(state, key, action == Restart(key))?,
        }
        Some(())
    }
}

/// The name of the property that a missing rule breaks.
pub const CORRECT: &str = "the stream has each commit once, in order, and not early";

fn is_correct(state: &State) -> bool {
    let [first, second] = state.transactions;
    let is_due = first.committed_at().is_some_and(|at| at.0 / LOGICAL < state.frontier);
    let is_in_order = match (first.committed_at(), second.committed_at()) {
        (Some(a), Some(b)) => (!first.follows || b < a) && (!second.follows || a < b),
        _ => true,
    };
    is_in_order && state.streamed == u8::from(is_due) && (!is_due || first.timestamp < state.now)
}

impl Model for StreamPositions {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let transaction = |program, anchor| Transaction {
            program,
            anchor,
            phase: Phase::New,
            hybrid: 0,
            timestamp: 0,
            seen: [None; 2],
            other_intent: None,
            follows: false,
            was_stamped: false,
            is_answered: false,
        };
        // The first range has the clock that is ahead. The two transactions are alike, so one order of each pair is enough.
        let all: Vec<Transaction> = PROGRAMS.into_iter().flat_map(|program| [0, 1].map(|anchor| transaction(program, anchor))).collect();
        let pairs = (0..all.len()).flat_map(|first| (first..all.len()).map(move |second| (first, second)));
        let state = |transactions, has_job| State {
            now: 0,
            ranges: [Range { lead: WIDTH, ..Range::default() }, Range::default()],
            transactions,
            has_moved_lease: false,
            frontier: 0,
            round: None,
            has_job,
            gathered: 0,
            streamed: 0,
        };
        let alone = all.iter().map(|own| state([*own, Transaction { phase: Phase::Aborted, ..*own }], true));
        alone.chain(pairs.map(|(first, second)| state([all[first], all[second]], false))).collect()
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([Tick, BeginRound, EndRound]);
        let numbered: [fn(usize) -> Action; 11] = [Read, Stamp, Replay, Apply, WriteOther, Commit, Abort, Answer, Poll, MoveLease, Restart];
        actions.extend(numbered.into_iter().flat_map(|action| [action(0), action(1)]));
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        self.step(&mut state, action).map(|()| state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = vec![Property::always(CORRECT, |_, state| is_correct(state))];
        // With one property, the search for a missing rule ends at its first finding.
        if self.0.is_none() {
            all.push(Property::sometimes("a commit is streamed", |_, state: &State| state.streamed == 1));
            all.push(Property::sometimes("an older timestamp comes later", |_, state: &State| {
                let [first, second] = state.transactions;
                first.committed_at().zip(second.committed_at()).is_some_and(|(a, b)| a < b && first.timestamp > second.timestamp)
            }));
            all.push(Property::sometimes("an unread write follows another write", |_, state: &State| {
                state.transactions.iter().any(|own| own.program == Program::OverwriteOther && own.follows && own.committed_at().is_some())
            }));
        }
        all
    }
}
