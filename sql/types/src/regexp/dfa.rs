//! Lazy DFAs: a state is a set of NFA states, and is computed when a scan first reaches it.
//!
//! An assertion depends on the text around a position, so a state that has reached one is *pending*. The scan evaluates the assertion,
//! and takes transition 0 or 1 without consuming a character. A lookaround is a scan of another automaton.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;

use rustc_hash::FxHashMap;

use super::alphabet::{Alphabet, contains};
use super::nfa::{Nfa, Start, State, StateId};
use super::syntax::{Assertion, Atom, Direction, Piece, Syntax, too_complex};
use crate::cancel;
use crate::error::Result;
use crate::types::limits::deeper;

/// The most NFA states of all automata of a pattern.
const NFA_STATES_MAX: usize = 1 << 22;
/// The memory of an NFA state, with its entry in [`Dfa::visited`].
const NFA_STATE_BYTES: usize = size_of::<State>() + size_of::<u64>();
/// Once the DFA states of a pattern take this much, an automaton that needs a new state forgets its others.
const CACHE_BYTES: usize = 2 << 20;
/// An automaton keeps this much whatever the others take.
const OWN_CACHE_BYTES: usize = 16 << 10;
/// A transition that has not been computed.
const UNKNOWN: u32 = u32::MAX;

/// What the automata of one pattern share.
pub(super) struct Context {
    pub syntax: Syntax,
    alphabet: Alphabet,
    lookarounds: Vec<Automaton>,
    nfa_states: Cell<usize>,
    cache_bytes: Cell<usize>,
}

impl Context {
    pub fn new(syntax: Syntax) -> Result<Context> {
        let alphabet = Alphabet::new(&syntax.classes)?;
        let lookarounds = (syntax.lookarounds.iter())
            .map(|around| Automaton::new(vec![vec![Piece::once(Atom::Group(around.group.clone()))]], around.direction, Start::Anchored))
            .collect();
        Ok(Context { syntax, alphabet, lookarounds, nfa_states: Cell::new(0), cache_bytes: Cell::new(0) })
    }

    /// The memory of the automata that have been built.
    pub fn bytes(&self) -> usize {
        self.nfa_states.get() * NFA_STATE_BYTES + self.cache_bytes.get()
    }

    fn holds(&self, assertion: Assertion, text: &str, at: usize) -> Result<bool> {
        let is_word = |c: Option<char>| c.zip(self.syntax.word.as_ref()).is_some_and(|(c, word)| contains(word, c));
        let words = || (is_word(text[..at].chars().next_back()), is_word(text[at..].chars().next()));
        Ok(match assertion {
            Assertion::TextStart => at == 0,
            Assertion::TextEnd => at == text.len(),
            Assertion::LineStart => at == 0 || text[..at].ends_with('\n'),
            Assertion::LineEnd => at == text.len() || text[at..].starts_with('\n'),
            Assertion::WordStart => words() == (false, true),
            Assertion::WordEnd => words() == (true, false),
            Assertion::WordBoundary => matches!(words(), (false, true) | (true, false)),
            Assertion::NoWordBoundary => matches!(words(), (false, false) | (true, true)),
            Assertion::Lookaround(index) => {
                let around = &self.syntax.lookarounds[index as usize];
                let limit = if around.direction == Direction::Forward { text.len() } else { 0 };
                deeper(|| self.lookarounds[index as usize].first_end(self, text, at, limit))?.is_some() != around.is_negated
            }
        })
    }
}

/// Matches consecutive segments of a pattern. Its first scan builds it.
pub(super) struct Automaton {
    segments: Vec<Vec<Piece>>,
    direction: Direction,
    start: Start,
    dfa: RefCell<Option<Box<Dfa>>>,
}

impl Automaton {
    pub fn new(segments: Vec<Vec<Piece>>, direction: Direction, start: Start) -> Automaton {
        Automaton { segments, direction, start, dfa: RefCell::new(None) }
    }

    /// Reads the text from `from` to at most `limit`. Calls `visit` with each position at which segments end, and their indexes in order.
    ///
    /// # Errors
    /// `57014`; `2201B` if the pattern's automata exceed their limit.
    pub fn scan(
        &self,
        context: &Context,
        text: &str,
        from: usize,
        limit: usize,
        mut visit: impl FnMut(usize, &[u32]) -> ControlFlow<()>,
    ) -> Result<()> {
        cancel::check()?;
        // A scan starts only those of lookarounds within it, so never one of its own automaton.
        let mut slot = self.dfa.borrow_mut();
        let dfa = match &mut *slot {
            Some(dfa) => dfa,
            empty => empty.insert(Box::new(self.build(context)?)),
        };
        let is_forward = self.direction == Direction::Forward;
        let mut chars = text[from.min(limit)..from.max(limit)].chars();
        let mut steps = cancel::Steps::default();
        let mut state = dfa.start(context);
        let mut at = from;
        loop {
            while let Some(assertion) = dfa.states[state].pending {
                state = dfa.decide(context, state, assertion, context.holds(assertion, text, at)?)?;
            }
            let DfaState { accepted, is_last, .. } = &dfa.states[state];
            if (!accepted.is_empty() && visit(at, accepted).is_break()) || *is_last {
                return Ok(());
            }
            let Some(c) = (if is_forward { chars.next() } else { chars.next_back() }) else { return Ok(()) };
            at = if is_forward { at + c.len_utf8() } else { at - c.len_utf8() };
            state = dfa.consume(context, state, c)?;
            steps.one()?;
        }
    }

    /// The nearest position at which a match from `from` ends.
    pub(crate) fn first_end(&self, context: &Context, text: &str, from: usize, limit: usize) -> Result<Option<usize>> {
        let mut end = None;
        self.scan(context, text, from, limit, |at, _| {
            end = Some(at);
            ControlFlow::Break(())
        })?;
        Ok(end)
    }

    /// The farthest position at which a match from `from` ends.
    pub(crate) fn last_end(&self, context: &Context, text: &str, from: usize, limit: usize) -> Result<Option<usize>> {
        let mut end = None;
        self.scan(context, text, from, limit, |at, _| {
            end = Some(at);
            ControlFlow::Continue(())
        })?;
        Ok(end)
    }

    fn build(&self, context: &Context) -> Result<Dfa> {
        let nfa = Nfa::new(&self.segments, self.direction, self.start);
        let total = context.nfa_states.get() + nfa.states.len();
        if total > NFA_STATES_MAX {
            return Err(too_complex());
        }
        context.nfa_states.set(total);
        Ok(Dfa {
            visited: vec![0; nfa.states.len()],
            closures: 0,
            nfa,
            stride: context.alphabet.len.max(2),
            states: Vec::new(),
            indexes: FxHashMap::default(),
            transitions: Vec::new(),
            start: None,
            bytes: 0,
        })
    }
}

/// What identifies a DFA state.
#[derive(PartialEq, Eq, Hash)]
struct Key {
    /// The NFA states that consume, accept, or wait for an assertion, in order.
    members: Vec<StateId>,
    /// In a pending state, the assertions that have been evaluated at this position.
    decided: Vec<(Assertion, bool)>,
}

struct DfaState {
    key: Rc<Key>,
    pending: Option<Assertion>,
    /// The segments that end here, in order.
    accepted: Vec<u32>,
    /// No member consumes a character.
    is_last: bool,
}

struct Dfa {
    nfa: Nfa,
    /// For each NFA state, the number of the last closure that reached it.
    visited: Vec<u64>,
    closures: u64,
    /// The transitions of one state.
    stride: usize,
    states: Vec<DfaState>,
    indexes: FxHashMap<Rc<Key>, usize>,
    transitions: Vec<u32>,
    start: Option<usize>,
    bytes: usize,
}

impl Dfa {
    fn start(&mut self, context: &Context) -> usize {
        if let Some(start) = self.start {
            return start;
        }
        let key = self.closure(vec![self.nfa.start], Vec::new());
        let start = self.intern(context, key);
        *self.start.insert(start)
    }

    #[inline]
    fn consume(&mut self, context: &Context, state: usize, c: char) -> Result<usize> {
        let transition = state * self.stride + context.alphabet.symbol(c);
        if self.transitions[transition] != UNKNOWN {
            return Ok(self.transitions[transition] as usize);
        }
        let follow = |member: &StateId| match self.nfa.states[*member as usize] {
            State::Class(class, next) => contains(&context.syntax.classes[class as usize], c).then_some(next),
            State::Any(next) => Some(next),
            State::Assert(..) | State::Fork(..) | State::Accept(_) => None,
        };
        let seeds = self.states[state].key.members.iter().filter_map(follow).collect();
        self.add_transition(context, transition, seeds, Vec::new())
    }

    #[inline]
    fn decide(&mut self, context: &Context, state: usize, assertion: Assertion, holds: bool) -> Result<usize> {
        let transition = state * self.stride + usize::from(holds);
        if self.transitions[transition] != UNKNOWN {
            return Ok(self.transitions[transition] as usize);
        }
        let key = self.states[state].key.clone();
        let decided = key.decided.iter().copied().chain([(assertion, holds)]).collect();
        self.add_transition(context, transition, key.members.clone(), decided)
    }

    #[cold]
    fn add_transition(
        &mut self,
        context: &Context,
        transition: usize,
        seeds: Vec<StateId>,
        decided: Vec<(Assertion, bool)>,
    ) -> Result<usize> {
        cancel::check()?;
        let key = self.closure(seeds, decided);
        if self.bytes > OWN_CACHE_BYTES && context.cache_bytes.get() > CACHE_BYTES {
            context.cache_bytes.set(context.cache_bytes.get() - std::mem::take(&mut self.bytes));
            self.states = Vec::new();
            self.indexes = FxHashMap::default();
            self.transitions = Vec::new();
            self.start = None;
            return Ok(self.intern(context, key));
        }
        let target = self.intern(context, key);
        self.transitions[transition] = target as u32;
        Ok(target)
    }

    /// The states that the seeds reach without consuming a character or passing an undecided assertion.
    fn closure(&mut self, mut seeds: Vec<StateId>, mut decided: Vec<(Assertion, bool)>) -> Key {
        self.closures += 1;
        let mut members = Vec::new();
        while let Some(id) = seeds.pop() {
            if std::mem::replace(&mut self.visited[id as usize], self.closures) == self.closures {
                continue;
            }
            match self.nfa.states[id as usize] {
                State::Fork(first, second) => seeds.extend([first, second]),
                State::Assert(assertion, next) => match decided.iter().find(|(known, _)| *known == assertion) {
                    Some((_, holds)) => seeds.extend(holds.then_some(next)),
                    None => members.push(id),
                },
                State::Class(..) | State::Any(_) | State::Accept(_) => members.push(id),
            }
        }
        members.sort_unstable();
        if !members.iter().any(|id| matches!(self.nfa.states[*id as usize], State::Assert(..))) {
            decided.clear();
        }
        Key { members, decided }
    }

    fn intern(&mut self, context: &Context, key: Key) -> usize {
        if let Some(index) = self.indexes.get(&key) {
            return *index;
        }
        let key = Rc::new(key);
        let mut state = DfaState { key: key.clone(), pending: None, accepted: Vec::new(), is_last: true };
        for member in &key.members {
            match self.nfa.states[*member as usize] {
                State::Assert(assertion, _) => state.pending = Some(assertion),
                State::Accept(segment) => state.accepted.push(segment),
                State::Class(..) | State::Any(_) | State::Fork(..) => state.is_last = false,
            }
        }
        state.accepted.sort_unstable();
        let numbers = key.members.capacity() + state.accepted.capacity() + self.stride;
        let bytes = size_of::<DfaState>() + size_of::<Key>() + size_of_val(key.decided.as_slice()) + numbers * size_of::<u32>();
        self.bytes += bytes;
        context.cache_bytes.set(context.cache_bytes.get() + bytes);
        let index = self.states.len();
        self.states.push(state);
        self.indexes.insert(key, index);
        self.transitions.resize((index + 1) * self.stride, UNKNOWN);
        index
    }
}
