//! A pattern as a tree of `regex-syntax`, which `regex-automata` and trigram indexes read.

use regex_syntax::hir::{Capture, Class, Hir, Look, Repetition};

use super::syntax::{Assertion, Atom, Group, Piece, Preference, Syntax};

/// The most levels of groups that the libraries get. They recurse on the thread's stack.
const DEPTH_MAX: usize = 50;
/// The most character ranges in a tree, which has a copy of a class for each use.
const RANGES_MAX: usize = 1 << 20;

/// A tree that matches the same texts. Its word boundaries are right only in ASCII text.
/// `None` if the pattern has a lookaround or a back-reference, or is too large.
pub(super) fn of(syntax: &Syntax) -> Option<Hir> {
    if syntax.root.depth > DEPTH_MAX || ranges(syntax, &syntax.root) > RANGES_MAX { None } else { of_group(syntax, &syntax.root) }
}

fn ranges(syntax: &Syntax, group: &Group) -> usize {
    let of_piece = |piece: &Piece| match &piece.atom {
        Atom::Class(index) => syntax.classes[*index].ranges().len(),
        Atom::Group(inner) => ranges(syntax, inner),
        Atom::Assertion(_) | Atom::BackReference(..) => 0,
    };
    group.branches.iter().flatten().map(of_piece).sum()
}

/// Whether a leftmost-first engine finds PostgreSQL's match and groups: the pattern is a row of greedily repeated classes.
///
/// Given two ways to match such a row, taking the later end of each piece is a third. So one way makes every piece end as late as it
/// can, and both rules choose it.
pub(super) fn is_greedy_row(group: &Group) -> bool {
    let fits = |piece: &Piece| match &piece.atom {
        _ if piece.preference == Some(Preference::Shortest) => false,
        Atom::Class(_) | Atom::Assertion(_) => true,
        Atom::Group(inner) => piece.is_once() && is_greedy_row(inner),
        Atom::BackReference(..) => false,
    };
    matches!(group.branches.as_slice(), [only] if only.iter().all(fits))
}

fn of_group(syntax: &Syntax, group: &Group) -> Option<Hir> {
    let of_branch = |branch: &Vec<Piece>| branch.iter().map(|piece| of_piece(syntax, piece)).collect::<Option<Vec<Hir>>>().map(Hir::concat);
    let tree = Hir::alternation(group.branches.iter().map(of_branch).collect::<Option<Vec<Hir>>>()?);
    Some(match group.number {
        Some(number) => Hir::capture(Capture { index: number as u32, name: None, sub: Box::new(tree) }),
        None => tree,
    })
}

fn of_piece(syntax: &Syntax, piece: &Piece) -> Option<Hir> {
    let atom = match &piece.atom {
        Atom::Class(index) => Hir::class(Class::Unicode(syntax.classes[*index].clone())),
        Atom::Assertion(assertion) => Hir::look(look(*assertion)?),
        Atom::Group(group) => of_group(syntax, group)?,
        Atom::BackReference(..) => return None,
    };
    Some(Hir::repetition(Repetition { min: piece.min, max: piece.max, greedy: true, sub: Box::new(atom) }))
}

fn look(assertion: Assertion) -> Option<Look> {
    Some(match assertion {
        Assertion::TextStart => Look::Start,
        Assertion::TextEnd => Look::End,
        Assertion::LineStart => Look::StartLF,
        Assertion::LineEnd => Look::EndLF,
        Assertion::WordStart => Look::WordStartAscii,
        Assertion::WordEnd => Look::WordEndAscii,
        Assertion::WordBoundary => Look::WordAscii,
        Assertion::NoWordBoundary => Look::WordAsciiNegate,
        Assertion::Lookaround(_) => return None,
    })
}
