//! The engines behind regular expressions.
//!
//! Nearly all patterns run on automata, in time linear in the text. Their engine takes the first of several alternatives, PostgreSQL the longest match (or the
//! shortest, if the pattern's first quantifier is a lazy one). Where that differs the place of a match is found first, then its length by an automaton that follows
//! all ways at once, then the groups within it. Look-around and back-references need an engine that tries and goes back; a limit on how often bounds its cost.
//!
//! Compiled patterns are kept per thread, since a pattern is nearly always the same for every row.

use std::borrow::Cow;
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use regex_automata::meta;
use regex_automata::nfa::thompson::{self, pikevm};
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input, MatchKind};
use regex_syntax::hir::Hir;
use rustc_hash::FxHashMap;

use super::cases::check_for_back_references;
use super::locale::PatternLocale;
use super::translate::{Length, Options, bad_pattern, translate};
use crate::cancel;
use crate::error::{Result, SqlError, SqlState};

/// Compiled patterns a thread keeps.
const CACHE_ENTRIES: usize = 64;
/// Memory one compiled pattern may take.
const PROGRAM_BYTES: usize = 1 << 20;
/// How often the engine that goes back may do so in one search.
const BACKTRACKS_MAX: usize = 1_000_000;

/// Where a match lies (0) and its groups.
pub struct Found(Vec<Option<Range<usize>>>);

impl Found {
    pub fn whole(&self) -> Range<usize> {
        self.0.first().cloned().flatten().unwrap_or(0..0)
    }
    pub fn group(&self, i: usize) -> Option<Range<usize>> {
        self.0.get(i).cloned().flatten()
    }
    /// Number of groups, the whole match not among them.
    pub fn groups(&self) -> usize {
        self.0.len() - 1
    }
}

pub struct Pattern(Engine);

enum Engine {
    First(meta::Regex),
    Measured(Box<Measured>),
    Backtracking(Box<Backtracking>),
}

struct Backtracking {
    regex: fancy_regex::Regex,
    references: References,
}

/// How the back-references of a pattern compare.
#[derive(Clone, Copy)]
enum References {
    Exactly,
    /// They ignore only the case of ASCII letters, which the engine cannot do.
    IgnoringAsciiCase,
    IgnoringCase,
}

impl Backtracking {
    /// The text to search. Its characters have the same offsets.
    fn subject<'t>(&self, text: &'t str) -> Result<Cow<'t, str>> {
        match self.references {
            References::Exactly => Ok(Cow::Borrowed(text)),
            References::IgnoringAsciiCase => Ok(Cow::Owned(text.to_ascii_lowercase())),
            References::IgnoringCase => check_for_back_references(text).map(|()| Cow::Borrowed(text)),
        }
    }
}

/// Finds a match by its length.
struct Measured {
    place: meta::Regex,
    ends: pikevm::PikeVM,
    cache: RefCell<pikevm::Cache>,
    shortest: bool,
    /// The pattern up to the end of the text that it is given.
    inside: meta::Regex,
}

fn captures(re: &meta::Regex, input: Input<'_>) -> Option<Found> {
    let mut found = re.create_captures();
    re.captures(input, &mut found);
    found.is_match().then(|| Found((0..found.group_len()).map(|i| found.get_group(i).map(|s| s.range())).collect()))
}

impl Measured {
    fn captures(&self, text: &str, from: usize) -> Option<Found> {
        let start = self.place.find(Input::new(text).range(from..))?.start();
        let input = Input::new(text).range(start..).anchored(Anchored::Yes).earliest(self.shortest);
        let end = self.ends.find(&mut self.cache.borrow_mut(), input)?.end();
        captures(&self.inside, Input::new(&text[..end]).range(start..).anchored(Anchored::Yes)).or_else(|| {
            // What looks beyond the end is no longer there: the groups stay unknown, the match does not.
            let mut found = vec![None; self.inside.captures_len()];
            found[0] = Some(start..end);
            Some(Found(found))
        })
    }
}

#[cold]
fn gave_up(e: &fancy_regex::Error) -> SqlError {
    if matches!(e, fancy_regex::Error::RuntimeError(_)) {
        return SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "regular expression failed: too much backtracking")
            .hint("Look-around and back-references are tried in all ways; make the parts around them match less.");
    }
    bad_pattern("not supported by this implementation")
}

impl Pattern {
    pub fn is_match(&self, text: &str) -> Result<bool> {
        match &self.0 {
            Engine::First(re) => Ok(re.is_match(text)),
            Engine::Measured(m) => Ok(m.place.is_match(text)),
            Engine::Backtracking(b) => b.regex.is_match(&*b.subject(text)?).map_err(|e| gave_up(&e)),
        }
    }
    /// The first match from a byte offset on. What stands before is still there for `^` and word boundaries.
    pub fn find_at(&self, text: &str, from: usize) -> Result<Option<Found>> {
        match &self.0 {
            Engine::First(re) => Ok(captures(re, Input::new(text).range(from..))),
            Engine::Measured(m) => Ok(m.captures(text, from)),
            Engine::Backtracking(b) => {
                let subject = b.subject(text)?;
                let found = b.regex.captures_from_pos(&*subject, from).map_err(|e| gave_up(&e))?;
                Ok(found.map(|c| Found((0..c.len()).map(|i| c.get(i).map(|m| m.start()..m.end())).collect())))
            }
        }
    }
    /// All matches, each search beginning where the match before ended, one character later if that was empty.
    pub fn each(&self, text: &str, from: usize, mut take: impl FnMut(Found) -> Result<bool>) -> Result<()> {
        let mut at = from;
        while at <= text.len() {
            cancel::check()?;
            let Some(found) = self.find_at(text, at)? else { break };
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
}

thread_local! {
    static CACHE: RefCell<FxHashMap<(String, Options), Rc<Pattern>>> = RefCell::default();
}

/// The compiled form of a pattern.
///
/// # Errors
/// `2201B`
pub fn compile(pattern: &str, o: Options) -> Result<Rc<Pattern>> {
    let key = (pattern.to_owned(), o);
    if let Some(hit) = CACHE.with_borrow(|c| c.get(&key).cloned()) {
        return Ok(hit);
    }
    let built = Rc::new(build(pattern, o)?);
    CACHE.with_borrow_mut(|c| {
        if c.len() >= CACHE_ENTRIES {
            c.clear();
        }
        c.insert(key, built.clone());
    });
    Ok(built)
}

fn config(o: Options) -> syntax::Config {
    syntax::Config::new().dot_matches_new_line(!o.stop_at_newline).multi_line(o.lines)
}

/// A pattern for automata as a tree.
pub fn parse(pattern: &str, mut o: Options) -> Result<Option<Hir>> {
    let translated = translate(pattern, &mut o)?;
    Ok(if translated.backtracks { None } else { syntax::parse_with(&translated.text, &config(o)).ok() })
}

fn build(pattern: &str, mut o: Options) -> Result<Pattern> {
    let translated = translate(pattern, &mut o)?;
    if translated.backtracks {
        let regex = fancy_regex::RegexBuilder::new(&translated.text)
            .dot_matches_new_line(!o.stop_at_newline)
            .multi_line(o.lines)
            .backtrack_limit(BACKTRACKS_MAX)
            .delegate_size_limit(PROGRAM_BYTES)
            .build()
            .map_err(|e| describe(&e.to_string(), false))?;
        let references = match PatternLocale::of(pattern).0 {
            _ if !(o.insensitive && translated.refers_back) => References::Exactly,
            PatternLocale::Ascii => References::IgnoringAsciiCase,
            _ => References::IgnoringCase,
        };
        return Ok(Pattern(Engine::Backtracking(Box::new(Backtracking { regex, references }))));
    }
    let config = config(o);
    let compile = |text: &str| {
        let limits = meta::Config::new().nfa_size_limit(Some(PROGRAM_BYTES));
        let built = meta::Builder::new().syntax(config).configure(limits).build(text);
        built.map_err(|e| describe(&e.syntax_error().map_or_else(|| e.to_string(), ToString::to_string), e.size_limit().is_some()))
    };
    let place = compile(&translated.text)?;
    if translated.length == Length::Any {
        return Ok(Pattern(Engine::First(place)));
    }
    let ends = pikevm::Builder::new()
        .syntax(config)
        .thompson(thompson::Config::new().nfa_size_limit(Some(PROGRAM_BYTES)))
        .configure(pikevm::Config::new().match_kind(MatchKind::All))
        .build(&translated.text)
        .map_err(|_| bad_pattern("regular expression is too complex"))?;
    let inside = compile(&format!("(?:{})\\z", translated.text))?;
    let cache = RefCell::new(ends.create_cache());
    Ok(Pattern(Engine::Measured(Box::new(Measured { place, ends, cache, shortest: translated.length == Length::Shortest, inside }))))
}

/// An engine's refusal in PostgreSQL's words.
fn describe(text: &str, too_big: bool) -> SqlError {
    bad_pattern(if text.contains("unclosed group") || text.contains("unopened group") {
        "parentheses () not balanced"
    } else if text.contains("character class range") {
        "invalid character range"
    } else if text.contains("repetition") {
        if text.contains("missing expression") { "quantifier operand invalid" } else { "invalid repetition count(s)" }
    } else if too_big {
        "regular expression is too complex"
    } else {
        "not supported by this implementation"
    })
}
