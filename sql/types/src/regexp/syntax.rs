//! The syntax tree of a regular expression.

use std::rc::Rc;

use regex_syntax::hir::ClassUnicode;

use crate::error::{SqlError, SqlState};

/// `2201B`
#[cold]
pub(super) fn bad_pattern(what: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_REGULAR_EXPRESSION, format!("invalid regular expression: {what}"))
}

/// The error of a pattern that exceeds a limit.
#[cold]
pub(super) fn too_complex() -> SqlError {
    bad_pattern("regular expression is too complex")
}

/// A parsed pattern.
pub(super) struct Syntax {
    pub root: Rc<Group>,
    /// The distinct character classes. A literal is a class too.
    pub classes: Vec<ClassUnicode>,
    pub lookarounds: Vec<Lookaround>,
    /// The number of capturing groups.
    pub groups: usize,
    /// The class of `\w`, if the pattern has a word boundary.
    pub word: Option<ClassUnicode>,
    pub case: Case,
}

/// How a back-reference compares characters.
#[derive(Clone, Copy)]
pub(super) enum Case {
    Exact,
    IgnoredInAscii,
    Ignored,
}

/// Alternatives in parentheses, or the whole pattern.
pub(super) struct Group {
    /// `None` if the group does not capture.
    pub number: Option<usize>,
    pub branches: Vec<Vec<Piece>>,
    pub traits: Traits,
    /// An upper bound on the states of its NFA.
    pub size: usize,
    /// The levels of groups within it, counting through back-references.
    pub depth: usize,
}

/// An atom with its quantifier.
#[derive(Clone)]
pub(super) struct Piece {
    pub atom: Atom,
    pub min: u32,
    pub max: Option<u32>,
    /// The quantifier's own preference. `{n}` has none.
    pub preference: Option<Preference>,
}

#[derive(Clone)]
pub(super) enum Atom {
    /// An index into [`Syntax::classes`].
    Class(usize),
    Assertion(Assertion),
    Group(Rc<Group>),
    BackReference(usize, Rc<Group>),
}

/// A condition on a position of the text.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Assertion {
    TextStart,
    TextEnd,
    LineStart,
    LineEnd,
    WordStart,
    WordEnd,
    WordBoundary,
    NoWordBoundary,
    /// An index into [`Syntax::lookarounds`].
    Lookaround(u32),
}

pub(super) struct Lookaround {
    pub group: Rc<Group>,
    /// The direction in which it reads from its position.
    pub direction: Direction,
    pub is_negated: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Forward,
    Backward,
}

/// Which of several possible lengths a part of the pattern takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Preference {
    Longest,
    Shortest,
}

/// What decides how a part of the pattern divides its match.
#[derive(Clone, Copy, Default)]
pub(super) struct Traits {
    /// That of its first part that has one.
    pub preference: Option<Preference>,
    /// It has parts with both preferences.
    pub is_mixed: bool,
    pub captures: bool,
    pub refers_back: bool,
}

impl Traits {
    /// The traits of this part followed by another.
    pub fn then(self, next: Traits) -> Traits {
        let disagree = self.preference.zip(next.preference).is_some_and(|(first, second)| first != second);
        Traits {
            preference: self.preference.or(next.preference),
            is_mixed: self.is_mixed || next.is_mixed || disagree,
            captures: self.captures || next.captures,
            refers_back: self.refers_back || next.refers_back,
        }
    }

    /// The traits of consecutive pieces.
    pub fn of(pieces: &[Piece]) -> Traits {
        pieces.iter().map(Piece::traits).fold(Traits::default(), Traits::then)
    }

    /// Whether it matters how the part divides its match.
    pub(crate) fn needs_division(self) -> bool {
        self.captures || self.refers_back
    }
}

impl Group {
    pub fn new(number: Option<usize>, branches: Vec<Vec<Piece>>) -> Group {
        let own =
            Traits { preference: (branches.len() > 1).then_some(Preference::Longest), captures: number.is_some(), ..Traits::default() };
        let traits = branches.iter().map(|branch| Traits::of(branch)).fold(own, Traits::then);
        let size = branches.iter().flatten().map(Piece::size).fold(branches.len(), usize::saturating_add);
        let depth = 1 + branches.iter().flatten().filter_map(Piece::group).map(|group| group.depth).max().unwrap_or(0);
        Group { number, branches, traits, size, depth }
    }
}

impl Piece {
    /// An atom without a quantifier.
    pub fn once(atom: Atom) -> Piece {
        Piece { atom, min: 1, max: Some(1), preference: None }
    }

    pub(crate) fn is_once(&self) -> bool {
        self.min == 1 && self.max == Some(1)
    }

    pub(crate) fn traits(&self) -> Traits {
        let of_atom = match &self.atom {
            _ if self.max == Some(0) => return Traits::default(),
            Atom::Class(_) | Atom::Assertion(_) => Traits::default(),
            Atom::Group(group) => group.traits,
            Atom::BackReference(..) => Traits { refers_back: true, ..Traits::default() },
        };
        Traits { preference: self.preference, ..Traits::default() }.then(of_atom)
    }

    /// An upper bound on the states of its NFA: each copy of the atom, and a fork before each optional copy.
    pub fn size(&self) -> usize {
        let copies = self.max.unwrap_or(self.min + 1);
        self.group().map_or(1, |group| group.size).saturating_mul(copies as usize).saturating_add((copies - self.min) as usize)
    }

    fn group(&self) -> Option<&Group> {
        match &self.atom {
            Atom::Group(group) | Atom::BackReference(_, group) => Some(group),
            Atom::Class(_) | Atom::Assertion(_) => None,
        }
    }
}
