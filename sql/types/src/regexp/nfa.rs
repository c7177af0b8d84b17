//! Thompson's construction, over characters.
//!
//! A back-reference becomes a copy of its group without the assertions. So the NFA of such a pattern accepts more texts than the
//! pattern does, and [`super::captures`] checks each candidate.

use super::syntax::{Assertion, Atom, Direction, Group, Piece};
use crate::types::limits::deeper;

pub(super) type StateId = u32;

#[derive(Clone, Copy)]
pub(super) enum State {
    /// Consumes a member of the class with this index.
    Class(u32, StateId),
    /// Consumes any character.
    Any(StateId),
    Assert(Assertion, StateId),
    Fork(StateId, StateId),
    /// The segment with this index has been matched.
    Accept(u32),
}

/// Where a match may begin.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// Where the scan starts.
    Anchored,
    Anywhere,
}

pub(super) struct Nfa {
    pub states: Vec<State>,
    pub start: StateId,
}

impl Nfa {
    /// The NFA of consecutive segments of a pattern. It accepts after each segment that it has read, in its direction.
    pub fn new(segments: &[Vec<Piece>], direction: Direction, start: Start) -> Nfa {
        let mut builder = Builder { states: Vec::new(), direction, is_in_reference: false };
        let mut following = None;
        for index in last_read_first(segments.len(), direction) {
            let accept = builder.add(State::Accept(index as u32));
            let next = following.map_or(accept, |following| builder.add(State::Fork(accept, following)));
            following = Some(builder.pieces(&segments[index], next));
        }
        let mut entry = following.unwrap_or_else(|| builder.add(State::Accept(0)));
        if start == Start::Anywhere {
            entry = builder.repeat(entry, |builder, again| builder.add(State::Any(again)));
        }
        Nfa { states: builder.states, start: entry }
    }
}

/// Indexes in the order of construction: a state is made after the one that it leads to.
fn last_read_first(len: usize, direction: Direction) -> impl Iterator<Item = usize> {
    (0..len).map(move |index| if direction == Direction::Forward { len - 1 - index } else { index })
}

/// Each method adds the states of a part that continues at `next`, and returns the first of them.
struct Builder {
    states: Vec<State>,
    direction: Direction,
    is_in_reference: bool,
}

impl Builder {
    fn add(&mut self, state: State) -> StateId {
        self.states.push(state);
        (self.states.len() - 1) as StateId
    }

    fn pieces(&mut self, pieces: &[Piece], next: StateId) -> StateId {
        last_read_first(pieces.len(), self.direction).fold(next, |next, index| self.piece(&pieces[index], next))
    }

    fn piece(&mut self, piece: &Piece, next: StateId) -> StateId {
        let optional = match piece.max {
            None => self.repeat(next, |builder, again| builder.atom(&piece.atom, again)),
            Some(max) => (piece.min..max).fold(next, |rest, _| {
                let copy = self.atom(&piece.atom, rest);
                self.add(State::Fork(copy, next))
            }),
        };
        (0..piece.min).fold(optional, |rest, _| self.atom(&piece.atom, rest))
    }

    /// Any number of times what `body` adds.
    fn repeat(&mut self, next: StateId, body: impl FnOnce(&mut Builder, StateId) -> StateId) -> StateId {
        let fork = self.add(State::Fork(next, next));
        let entry = body(self, fork);
        self.states[fork as usize] = State::Fork(entry, next);
        fork
    }

    fn atom(&mut self, atom: &Atom, next: StateId) -> StateId {
        match atom {
            Atom::Class(index) => self.add(State::Class(*index as u32, next)),
            Atom::Assertion(_) if self.is_in_reference => next,
            Atom::Assertion(assertion) => self.add(State::Assert(*assertion, next)),
            Atom::Group(group) => deeper(|| self.group(group, next)),
            Atom::BackReference(_, group) => {
                let was_in_reference = std::mem::replace(&mut self.is_in_reference, true);
                let entry = deeper(|| self.group(group, next));
                self.is_in_reference = was_in_reference;
                entry
            }
        }
    }

    fn group(&mut self, group: &Group, next: StateId) -> StateId {
        let mut entry = None;
        for branch in &group.branches {
            let own = self.pieces(branch, next);
            entry = Some(entry.map_or(own, |others| self.add(State::Fork(own, others))));
        }
        entry.unwrap_or(next)
    }
}
