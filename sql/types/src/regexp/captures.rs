//! Divides a match among the parts of its pattern by PostgreSQL's rule, which gives the groups and checks the back-references.
//!
//! Each part takes the longest or the shortest text that lets the rest match, and earlier parts choose first. A forward scan gives
//! the positions where a part can end, and a backward scan those where the rest can begin:
//!
//! ```text
//!   (Mr|Mrs)\.?\s*(.*)      M r s .   S m i t h
//!   the group can end          ^ ^
//!   the rest can begin     ^ ^ ^ ^ ^ ^ ^ ^ ^ ^ ^      so the group, which prefers the longest, takes "Mrs"
//! ```
//!
//! A part is only given text that its automaton accepts. So a choice fails, and the next is tried, only because of a back-reference.

use std::ops::{ControlFlow, Range};
use std::rc::Rc;

use super::dfa::{Automaton, Context};
use super::nfa::Start;
use super::positions::Positions;
use super::syntax::{Atom, Case, Direction, Group, Piece, Preference, Traits};
use crate::cancel;
use crate::error::Result;
use crate::types::case::lower;
use crate::types::limits::deeper;

/// A part of the pattern that chooses its length as a whole.
pub(super) struct Part {
    kind: Kind,
    /// The group that captures its text.
    number: Option<usize>,
    pub preference: Preference,
    pub forward: Automaton,
    refers_back: bool,
}

enum Kind {
    /// It has no group and no back-reference within it.
    Plain,
    /// The parts, and a backward automaton with a segment for each.
    Sequence(Vec<Part>, Automaton),
    Alternatives(Vec<Part>),
    Repetition(Box<Part>, Bounds),
    BackReference(usize, Bounds),
}

#[derive(Clone, Copy)]
struct Bounds {
    min: usize,
    max: Option<usize>,
}

impl Part {
    fn new(pieces: &[Piece], kind: Kind) -> Part {
        let traits = Traits::of(pieces);
        Part {
            kind,
            number: None,
            preference: traits.preference.unwrap_or(Preference::Longest),
            forward: Automaton::new(vec![pieces.to_vec()], Direction::Forward, Start::Anchored),
            refers_back: traits.refers_back,
        }
    }

    pub(crate) fn of_group(group: &Rc<Group>) -> Part {
        let branches = deeper(|| group.branches.iter().map(|branch| Part::of_branch(branch)).collect::<Vec<Part>>());
        let is_plain = branches.iter().all(|branch| matches!(branch.kind, Kind::Plain) && branch.number.is_none());
        let kind = if is_plain { Kind::Plain } else { Kind::Alternatives(branches) };
        Part { number: group.number, ..Part::new(&[Piece::once(Atom::Group(group.clone()))], kind) }
    }

    /// Neighbouring pieces choose together while they agree in their preference and have nothing to divide.
    fn of_branch(pieces: &[Piece]) -> Part {
        let divided = pieces.iter().rposition(|piece| piece.traits().needs_division()).map_or(0, |last| last + 1);
        let mut segments: Vec<&[Piece]> = Vec::new();
        let mut run_start = 0;
        let mut run = Traits::default();
        for (index, piece) in pieces[..divided].iter().enumerate() {
            run = run.then(piece.traits());
            if run.is_mixed || run.needs_division() {
                segments.extend([&pieces[run_start..index], &pieces[index..=index]]);
                run_start = index + 1;
                run = Traits::default();
            }
        }
        segments.push(&pieces[divided..]);
        segments.retain(|segment| !segment.is_empty());
        if segments.len() <= 1 {
            return Part::of_segment(pieces);
        }
        let parts = segments.iter().map(|segment| Part::of_segment(segment)).collect();
        Part::sequence(pieces, parts, segments.iter().map(|segment| segment.to_vec()).collect())
    }

    fn sequence(pieces: &[Piece], parts: Vec<Part>, segments: Vec<Vec<Piece>>) -> Part {
        Part::new(pieces, Kind::Sequence(parts, Automaton::new(segments, Direction::Backward, Start::Anchored)))
    }

    fn of_segment(pieces: &[Piece]) -> Part {
        let [piece] = pieces else { return Part::new(pieces, Kind::Plain) };
        let bounds = Bounds { min: piece.min as usize, max: piece.max.map(|max| max as usize) };
        let group = match &piece.atom {
            _ if !piece.traits().needs_division() => return Part::new(pieces, Kind::Plain),
            Atom::Class(_) | Atom::Assertion(_) => return Part::new(pieces, Kind::Plain),
            Atom::BackReference(number, _) => return Part::new(pieces, Kind::BackReference(*number, bounds)),
            Atom::Group(group) => group,
        };
        let inner = Part::of_group(group);
        let preference = piece.traits().preference.unwrap_or(Preference::Longest);
        if piece.is_once() {
            return Part { preference, ..inner };
        }
        if piece.min == 0 || inner.refers_back {
            return Part::new(pieces, Kind::Repetition(Box::new(inner), bounds));
        }
        // Only the last repetition captures, so `x{m,n}` is `x{m-1,n-1}x`.
        let earlier = vec![Piece { min: piece.min - 1, max: piece.max.map(|max| max - 1), ..piece.clone() }];
        let parts = vec![Part { preference, ..Part::new(&earlier, Kind::Plain) }, inner];
        Part::sequence(pieces, parts, vec![earlier, vec![Piece::once(piece.atom.clone())]])
    }
}

/// The groups of one match while they are being found.
pub(super) struct Division<'a> {
    context: &'a Context,
    text: &'a str,
    /// The span of each group by its number.
    pub groups: Vec<Option<Range<usize>>>,
    /// The numbers of the groups that are set, oldest first.
    assigned: Vec<usize>,
}

impl<'a> Division<'a> {
    pub fn new(context: &'a Context, text: &'a str) -> Division<'a> {
        Division { context, text, groups: vec![None; context.syntax.groups + 1], assigned: Vec::new() }
    }

    /// Divides a span that the part's automaton accepts. If that fails, the groups are as they were.
    pub fn divide(&mut self, part: &Part, span: Range<usize>) -> Result<bool> {
        cancel::check()?;
        let is_match = match &part.kind {
            Kind::Plain => true,
            Kind::Sequence(parts, backward) => deeper(|| self.sequence(parts, backward, part.refers_back, span.clone()))?,
            Kind::Alternatives(branches) => deeper(|| self.alternatives(branches, span.clone()))?,
            Kind::Repetition(inner, bounds) => deeper(|| self.repetition(inner, *bounds, span.clone()))?,
            Kind::BackReference(number, bounds) => self.back_reference(*number, *bounds, span.clone()),
        };
        if let Some(number) = part.number.filter(|_| is_match) {
            self.groups[number] = Some(span);
            self.assigned.push(number);
        }
        Ok(is_match)
    }

    /// Unsets all groups but the first `kept` that were set.
    fn undo(&mut self, kept: usize) {
        for number in self.assigned.drain(kept..) {
            self.groups[number] = None;
        }
    }

    /// The positions within the span at which a match of the part from the span's start ends.
    pub fn ends(&self, part: &Part, span: Range<usize>) -> Result<Positions> {
        let mut ends = Positions::new(span.start);
        part.forward.scan(self.context, self.text, span.start, span.end, |at, _| {
            ends.insert(at);
            ControlFlow::Continue(())
        })?;
        Ok(ends)
    }

    fn accepts(&self, part: &Part, span: Range<usize>) -> Result<bool> {
        Ok(part.forward.last_end(self.context, self.text, span.start, span.end)? == Some(span.end))
    }

    fn alternatives(&mut self, branches: &[Part], span: Range<usize>) -> Result<bool> {
        for branch in branches {
            if (branches.len() == 1 || self.accepts(branch, span.clone())?) && self.divide(branch, span.clone())? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn sequence(&mut self, parts: &[Part], backward: &Automaton, may_fail: bool, span: Range<usize>) -> Result<bool> {
        // For each part that has begun: the ends that it has not tried, and the number of groups that were set before it.
        let mut open = vec![(self.splits(parts, 0, backward, may_fail, span.clone())?, self.assigned.len())];
        while let Some((mut untried, kept)) = open.pop() {
            let index = open.len();
            self.undo(kept);
            let Some(end) = untried.take(parts[index].preference) else { continue };
            let start = untried.base;
            open.push((untried, kept));
            if !self.divide(&parts[index], start..end)? {
                continue;
            }
            if index + 1 == parts.len() {
                return Ok(true);
            }
            open.push((self.splits(parts, index + 1, backward, may_fail, end..span.end)?, self.assigned.len()));
        }
        Ok(false)
    }

    /// The positions at which `parts[index]` can end, if it and the parts after it are to match the span.
    fn splits(&self, parts: &[Part], index: usize, backward: &Automaton, may_fail: bool, span: Range<usize>) -> Result<Positions> {
        let mut splits = Positions::new(span.start);
        if index + 1 == parts.len() {
            splits.insert(span.end);
            return Ok(splits);
        }
        let ends = self.ends(&parts[index], span.clone())?;
        let first = ends.first_from(span.start);
        let Some(lowest) = first.filter(|_| first != ends.last()) else { return Ok(ends) };
        let is_one_enough = !may_fail && parts[index].preference == Preference::Longest;
        let rest = index as u32 + 1;
        backward.scan(self.context, self.text, span.end, lowest, |at, segments| {
            if !ends.contains(at) || segments.binary_search(&rest).is_err() {
                return ControlFlow::Continue(());
            }
            splits.insert(at);
            if is_one_enough { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(splits)
    }

    /// Each repetition chooses by the preference of the repeated part, not by that of the quantifier. The last one captures.
    fn repetition(&mut self, inner: &Part, bounds: Bounds, span: Range<usize>) -> Result<bool> {
        if span.is_empty() && bounds.min == 0 {
            // A greedy part matches the empty text once if it can, which sets its groups.
            if inner.preference == Preference::Longest && self.accepts(inner, span.clone())? {
                self.divide(inner, span)?;
            }
            return Ok(true);
        }
        let kept = self.assigned.len();
        // Where each repetition so far has ended, and the end that the next one has tried last.
        let mut ends: Vec<usize> = Vec::new();
        let mut tried = None;
        // Positions from which the rest of the span cannot be matched by any number of repetitions.
        let mut hopeless = Positions::new(span.start);
        loop {
            self.undo(kept);
            let start = ends.last().copied().unwrap_or(span.start);
            let count = ends.len() + 1;
            let Some(end) = self.next_end(inner, start..span.end, tried)? else {
                if bounds.max.is_none() && count >= bounds.min {
                    hopeless.insert(start);
                }
                let Some(previous) = ends.pop() else { return Ok(false) };
                tried = Some(previous);
                continue;
            };
            tried = Some(end);
            let is_allowed = if end == span.end {
                count >= bounds.min
            } else {
                // A repetition is empty only if the remaining characters are too few for the minimum.
                let may_be_empty = || count < bounds.min && self.text[start..span.end].chars().nth(bounds.min - count).is_none();
                bounds.max.is_none_or(|max| count < max)
                    && (end > start || may_be_empty())
                    && (count < bounds.min || !hopeless.contains(end))
            };
            if !is_allowed || ((inner.refers_back || end == span.end) && !self.divide(inner, start..end)?) {
                continue;
            }
            if end == span.end {
                return Ok(true);
            }
            ends.push(end);
            tried = None;
        }
    }

    /// The end within the span that the part prefers after the one that it has tried.
    fn next_end(&self, part: &Part, span: Range<usize>, tried: Option<usize>) -> Result<Option<usize>> {
        let is_longest = part.preference == Preference::Longest;
        let limit = tried.filter(|_| is_longest).unwrap_or(span.end);
        let mut next = None;
        part.forward.scan(self.context, self.text, span.start, limit, |at, _| {
            if tried.is_none_or(|tried| if is_longest { at < tried } else { at > tried }) {
                next = Some(at);
            }
            if next.is_some() && !is_longest { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(next)
    }

    /// A reference to a group that took no part in the match fails, also if it is optional.
    fn back_reference(&self, number: usize, bounds: Bounds, span: Range<usize>) -> bool {
        let Some(captured) = self.groups[number].clone().map(|group| &self.text[group]) else { return false };
        if captured.is_empty() {
            return span.is_empty();
        }
        let is_same = |a: char, b: char| match self.context.syntax.case {
            Case::Exact => a == b,
            Case::IgnoredInAscii => a.eq_ignore_ascii_case(&b),
            Case::Ignored => a == b || lower(a) == lower(b),
        };
        if matches!(self.context.syntax.case, Case::Exact | Case::IgnoredInAscii) && !span.len().is_multiple_of(captured.len()) {
            return false;
        }
        let mut rest = self.text[span].chars();
        let mut count = 0;
        while !rest.as_str().is_empty() {
            if bounds.max == Some(count) || !captured.chars().all(|wanted| rest.next().is_some_and(|c| is_same(c, wanted))) {
                return false;
            }
            count += 1;
        }
        count >= bounds.min
    }
}
