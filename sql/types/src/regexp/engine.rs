//! Compiles patterns and finds their matches.
//!
//! A match starts as early as it can, and is the longest one there, or the shortest if the pattern's first preference says so.
//! `regex-automata` finds the start wherever it can take the pattern, because it searches for literals much faster than a DFA reads.
//! It takes long to build, so a pattern gets it only after some use. It cannot be interrupted, so it gets only searches of a bounded cost.
//! The lazy DFAs of [`super::dfa`] do the rest.
//!
//! Compiled patterns are kept per thread, since a pattern is nearly always the same for every row.

use std::cell::{Cell, OnceCell, RefCell};
use std::hash::BuildHasher;
use std::ops::{ControlFlow, Range};
use std::rc::Rc;

use meridian_clock::thresholds::REGEXP_LIBRARY_WORK;
use regex_automata::{Input, meta};
use regex_syntax::hir::Hir;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::captures::{Division, Part};
use super::dfa::{Automaton, Context};
use super::nfa::Start;
use super::options::Options;
use super::positions::Positions;
use super::syntax::{Atom, Direction, Piece, Preference};
use super::{hir, parser};
use crate::cancel;
use crate::error::Result;

/// Compiled patterns that a thread keeps.
const CACHE_ENTRIES: usize = 1024;
/// The memory of their automata above which a thread evicts some.
const CACHE_BYTES: usize = 16 << 20;
/// What a search counts as beside its text.
const SEARCH_WORK: usize = 16;
/// Finding the span and the groups of a match takes this many times as long as finding that there is one.
const FIND_WORK_FACTOR: usize = 8;
/// A pattern of more states is built at once, because the lazy DFAs may reach their limit with it.
const LAZY_LIBRARY_STATES_MAX: usize = 256;
/// The memory of a pattern in `regex-automata`.
const LIBRARY_BYTES_MAX: usize = 1 << 20;
/// The largest product of a pattern's states and a text's bytes that `regex-automata` gets: about a second in its slowest engine.
const LIBRARY_STEPS_MAX: usize = 1 << 26;

/// Where a match lies (0) and its groups.
pub struct Found(Vec<Option<Range<usize>>>);

impl Found {
    /// The span of the match.
    pub fn whole(&self) -> Range<usize> {
        self.group(0).unwrap_or(0..0)
    }
    /// The span of a group, if it took part in the match.
    pub fn group(&self, i: usize) -> Option<Range<usize>> {
        self.0.get(i).cloned().flatten()
    }
    /// Number of groups, the whole match not among them.
    pub fn groups(&self) -> usize {
        self.0.len() - 1
    }
}

/// What the caller reads of a match.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// Only [`Found::whole`], which is cheaper.
    Span,
    /// The groups too.
    Groups,
}

/// A compiled pattern.
pub struct Pattern {
    context: Context,
    library: OnceCell<Option<meta::Regex>>,
    /// The work that was done without the library.
    work: Cell<usize>,
    /// The library's end and groups are right too ([`hir::is_greedy_row`]).
    is_library_exact: bool,
    /// Finds the ends of matches that start anywhere.
    any_end: Automaton,
    /// Finds the starts of matches that end anywhere.
    any_start: Automaton,
    root: OnceCell<Part>,
}

/// Finds where the matches in one text may start.
enum Starts<'a> {
    Library(&'a meta::Regex),
    Scanned(Positions),
}

impl Pattern {
    fn new(pattern: &str, options: Options) -> Result<Pattern> {
        let syntax = parser::parse(pattern, options)?;
        let work = Cell::new(if syntax.root.size > LAZY_LIBRARY_STATES_MAX { REGEXP_LIBRARY_WORK.get() } else { 0 });
        let is_library_exact = hir::is_greedy_row(&syntax.root);
        let search = |direction| Automaton::new(vec![vec![Piece::once(Atom::Group(syntax.root.clone()))]], direction, Start::Anywhere);
        let any_end = search(Direction::Forward);
        let any_start = search(Direction::Backward);
        Ok(Pattern {
            context: Context::new(syntax)?,
            library: OnceCell::new(),
            work,
            is_library_exact,
            any_end,
            any_start,
            root: OnceCell::new(),
        })
    }

    fn bytes(&self) -> usize {
        // The library's caches grow to about the size of its automata.
        self.context.bytes() + self.library.get().and_then(Option::as_ref).map_or(0, |library| 2 * library.memory_usage())
    }

    /// The library's regular expression, if it may search this text. `factor`: the work for each byte without it.
    fn library_for(&self, text: &str, factor: usize) -> Option<&meta::Regex> {
        let syntax = &self.context.syntax;
        let is_bounded = syntax.root.size.saturating_mul(text.len()) <= LIBRARY_STEPS_MAX;
        self.work.set(self.work.get().saturating_add((text.len() + SEARCH_WORK) * factor));
        if !is_bounded || self.work.get() < REGEXP_LIBRARY_WORK.get() || syntax.word.is_some() && !text.is_ascii() {
            return None;
        }
        let limits = || meta::Config::new().nfa_size_limit(Some(LIBRARY_BYTES_MAX));
        self.library.get_or_init(|| meta::Builder::new().configure(limits()).build_from_hir(&hir::of(syntax)?).ok()).as_ref()
    }

    /// Whether the pattern matches anywhere in the text.
    ///
    /// # Errors
    /// `57014`; `2201B` if the pattern's automata exceed their limit.
    pub fn is_match(&self, text: &str) -> Result<bool> {
        if let Some(library) = self.library_for(text, 1) {
            return Ok(library.is_match(text));
        }
        if self.context.syntax.root.traits.refers_back {
            return Ok(self.find(text, Wanted::Span)?.is_some());
        }
        Ok(self.any_end.first_end(&self.context, text, 0, text.len())?.is_some())
    }

    /// The first match.
    ///
    /// # Errors
    /// As [`Pattern::is_match`].
    pub fn find(&self, text: &str, wanted: Wanted) -> Result<Option<Found>> {
        self.next_match(text, 0, &self.starts(text, 0)?, wanted)
    }

    /// Passes the matches from a byte offset on to `take`, until it returns false. Each search begins where the match before ended,
    /// one character later if that was empty. Assertions see the text before the offset.
    ///
    /// # Errors
    /// As [`Pattern::is_match`], and those of `take`.
    pub fn each(&self, text: &str, from: usize, wanted: Wanted, mut take: impl FnMut(Found) -> Result<bool>) -> Result<()> {
        let starts = self.starts(text, from)?;
        let mut at = from;
        while at <= text.len() {
            cancel::check()?;
            let Some(found) = self.next_match(text, at, &starts, wanted)? else { break };
            let whole = found.whole();
            if !take(found)? {
                break;
            }
            at = whole.end;
            if whole.is_empty() {
                at += text[at..].chars().next().map_or(1, char::len_utf8);
            }
        }
        Ok(())
    }

    fn starts(&self, text: &str, from: usize) -> Result<Starts<'_>> {
        if let Some(library) = self.library_for(text, FIND_WORK_FACTOR) {
            return Ok(Starts::Library(library));
        }
        let mut starts = Positions::new(from);
        self.any_start.scan(&self.context, text, text.len(), from, |at, _| {
            starts.insert(at);
            ControlFlow::Continue(())
        })?;
        Ok(Starts::Scanned(starts))
    }

    fn next_match(&self, text: &str, mut from: usize, starts: &Starts<'_>, wanted: Wanted) -> Result<Option<Found>> {
        match starts {
            Starts::Library(library) => {
                let input = Input::new(text).range(from..);
                if self.is_library_exact && wanted == Wanted::Groups && self.context.syntax.groups > 0 {
                    let mut found = library.create_captures();
                    library.captures(input, &mut found);
                    let groups = (0..=self.context.syntax.groups).map(|i| found.get_group(i).map(|span| span.range()));
                    return Ok(found.is_match().then(|| Found(groups.collect())));
                }
                match library.find(input) {
                    Some(found) if self.is_library_exact => Ok(Some(Found(vec![Some(found.range())]))),
                    Some(found) => self.match_at(text, found.start(), wanted),
                    None => Ok(None),
                }
            }
            Starts::Scanned(starts) => {
                while let Some(start) = starts.first_from(from) {
                    if let Some(found) = self.match_at(text, start, wanted)? {
                        return Ok(Some(found));
                    }
                    from = start + 1;
                }
                Ok(None)
            }
        }
    }

    /// The preferred match that starts at this offset.
    fn match_at(&self, text: &str, start: usize, wanted: Wanted) -> Result<Option<Found>> {
        let syntax = &self.context.syntax;
        let root = self.root.get_or_init(|| Part::of_group(&syntax.root));
        let mut division = Division::new(&self.context, text);
        let end = if syntax.root.traits.refers_back {
            let mut ends = division.ends(root, start..text.len())?;
            loop {
                let Some(end) = ends.take(root.preference) else { return Ok(None) };
                if division.divide(root, start..end)? {
                    break end;
                }
            }
        } else {
            let end = match root.preference {
                Preference::Longest => root.forward.last_end(&self.context, text, start, text.len())?,
                Preference::Shortest => root.forward.first_end(&self.context, text, start, text.len())?,
            };
            let Some(end) = end else { return Ok(None) };
            if wanted == Wanted::Groups {
                division.divide(root, start..end)?;
            }
            end
        };
        division.groups[0] = Some(start..end);
        Ok(Some(Found(division.groups)))
    }
}

type Cache = FxHashMap<(String, Options), Rc<Pattern>>;

thread_local! {
    static CACHE: RefCell<Cache> = RefCell::default();
}

/// The compiled form of a pattern.
///
/// # Errors
/// `2201B`
pub fn compile(pattern: &str, options: Options) -> Result<Rc<Pattern>> {
    let key = (pattern.to_owned(), options);
    if let Some(hit) = CACHE.with_borrow(|cache| cache.get(&key).cloned()) {
        return Ok(hit);
    }
    let built = Rc::new(Pattern::new(pattern, options)?);
    CACHE.with_borrow_mut(|cache| {
        let bytes =
            |cache: &Cache| cache.iter().map(|((text, _), pattern)| text.len() * size_of::<Piece>() + pattern.bytes()).sum::<usize>();
        // Eviction is random, so that a cycle through more patterns than fit still finds most of them.
        let mut round = 0;
        while cache.len() >= CACHE_ENTRIES || bytes(cache) > CACHE_BYTES {
            round += 1;
            cache.retain(|other, _| !FxBuildHasher.hash_one((other, &key, round)).is_multiple_of(8));
        }
        cache.insert(key, built.clone());
    });
    Ok(built)
}

/// A pattern as a tree, for reading its literals. `None` if it has a lookaround or a back-reference, or is too large.
///
/// # Errors
/// `2201B`
pub fn parse(pattern: &str, options: Options) -> Result<Option<Hir>> {
    Ok(hir::of(&parser::parse(pattern, options)?))
}
