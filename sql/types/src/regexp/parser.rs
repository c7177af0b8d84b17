//! Parses PostgreSQL's advanced regular expressions. [`super::classes`] reads the atoms that match one character.

use std::rc::Rc;

use regex_syntax::hir::ClassUnicode;
use rustc_hash::FxHashMap;

use super::classes;
use super::locale::PatternLocale;
use super::options::{Options, with_flags};
use super::syntax::{Assertion, Atom, Case, Direction, Group, Lookaround, Piece, Preference, Syntax, bad_pattern, too_complex};
use crate::cancel;
use crate::error::{Result, SqlState};
use crate::types::limits::deeper;

/// The largest bound of `{m,n}`, as in PostgreSQL.
const REPETITIONS_MAX: u32 = 255;
/// The most NFA states of a pattern, with all repetitions written out. PostgreSQL has room for fewer.
const STATES_MAX: usize = 1 << 20;
/// The most levels of parentheses.
const DEPTH_MAX: usize = 1000;
/// The most character ranges in the distinct classes of a pattern.
const RANGES_MAX: usize = 1 << 20;

/// Parses a pattern, which may begin with the mark of a locale.
///
/// # Errors
/// `2201B`
pub(super) fn parse(pattern: &str, options: Options) -> Result<Syntax> {
    let (locale, pattern) = PatternLocale::of(pattern);
    let (pattern, options) = without_prefixes(pattern, options)?;
    let mut parser = Parser {
        chars: pattern.chars().collect(),
        at: 0,
        options,
        locale,
        classes: Vec::new(),
        class_indexes: FxHashMap::default(),
        ranges: 0,
        lookarounds: Vec::new(),
        groups: Vec::new(),
        has_word_boundary: false,
        is_in_lookaround: false,
        depth: 0,
        pieces: 0,
    };
    let root = parser.alternatives(None)?;
    if parser.at < parser.chars.len() {
        return Err(bad_pattern("parentheses () not balanced"));
    }
    let word = parser.has_word_boundary.then(|| classes::parse(&locale.shorthand('w').unwrap_or_default())).transpose()?;
    let case = match locale {
        _ if !options.insensitive => Case::Exact,
        PatternLocale::Ascii => Case::IgnoredInAscii,
        PatternLocale::Default | PatternLocale::Icu(_) => Case::Ignored,
    };
    Ok(Syntax { root, classes: parser.classes, lookarounds: parser.lookarounds, groups: parser.groups.len(), word, case })
}

/// Applies a director (`***=`) and embedded options (`(?i)`), and returns the rest of the pattern.
fn without_prefixes(mut pattern: &str, mut options: Options) -> Result<(&str, Options)> {
    if options.literal {
        return Ok((pattern, options));
    }
    if let Some(rest) = pattern.strip_prefix("***=") {
        return Ok((rest, Options { literal: true, ..options }));
    }
    pattern = pattern.strip_prefix("***:").unwrap_or(pattern);
    if let Some(rest) = pattern.strip_prefix("(?").filter(|rest| rest.starts_with(char::is_alphabetic)) {
        let invalid = || bad_pattern("invalid embedded option");
        let (letters, rest) = rest.split_once(')').filter(|(letters, _)| !letters.contains('g')).ok_or_else(invalid)?;
        options = with_flags(options, letters).map_err(|e| if e.code == SqlState::FEATURE_NOT_SUPPORTED { e } else { invalid() })?;
        pattern = rest;
    }
    Ok((pattern, options))
}

struct Parser<'a> {
    chars: Vec<char>,
    at: usize,
    options: Options,
    locale: PatternLocale<'a>,
    classes: Vec<ClassUnicode>,
    /// The index of each class by its text in the syntax of `regex-syntax`.
    class_indexes: FxHashMap<String, usize>,
    ranges: usize,
    lookarounds: Vec<Lookaround>,
    /// The capturing groups that have been opened; `None` until one is closed.
    groups: Vec<Option<Rc<Group>>>,
    has_word_boundary: bool,
    is_in_lookaround: bool,
    depth: usize,
    pieces: usize,
}

impl Parser<'_> {
    fn peek(&self) -> Option<char> {
        self.chars.get(self.at).copied()
    }

    /// Consumes an ASCII text if it comes next.
    fn take(&mut self, text: &str) -> bool {
        let is_next = self.chars[self.at..].iter().copied().take(text.len()).eq(text.chars());
        self.at += if is_next { text.len() } else { 0 };
        is_next
    }

    fn skip_past(&mut self, end: char) {
        self.at = self.chars[self.at..].iter().position(|c| *c == end).map_or(self.chars.len(), |length| self.at + length + 1);
    }

    /// Skips comments, and the white space of the expanded syntax.
    fn skip_ignored(&mut self) {
        while !self.options.literal {
            if self.take("(?#") {
                self.skip_past(')');
            } else if self.options.expanded && self.take("#") {
                self.skip_past('\n');
            } else if self.options.expanded && self.peek().is_some_and(char::is_whitespace) {
                self.at += 1;
            } else {
                break;
            }
        }
    }

    /// Branches up to a closing parenthesis or the end.
    fn alternatives(&mut self, number: Option<usize>) -> Result<Rc<Group>> {
        let mut branches = vec![self.branch()?];
        while self.take("|") {
            self.count_piece()?;
            branches.push(self.branch()?);
        }
        let group = Group::new(number, branches);
        if group.size > STATES_MAX || group.depth > DEPTH_MAX { Err(too_complex()) } else { Ok(Rc::new(group)) }
    }

    fn count_piece(&mut self) -> Result<()> {
        self.pieces += 1;
        if self.pieces > STATES_MAX { Err(too_complex()) } else { cancel::check() }
    }

    fn branch(&mut self) -> Result<Vec<Piece>> {
        let mut pieces = Vec::new();
        self.skip_ignored();
        while let Some(next) = self.peek().filter(|next| self.options.literal || !matches!(next, '|' | ')')) {
            self.count_piece()?;
            pieces.push(if self.options.literal { Piece::once(self.literal(next)?) } else { self.piece(next)? });
            self.skip_ignored();
        }
        // PostgreSQL drops a `{1,1}` or `{1,1}?` that ends a branch, if its group has no preference of its own.
        if let Some(last) = pieces.last_mut()
            && last.is_once()
            && matches!(&last.atom, Atom::Group(group) if group.traits.preference.is_none() && group.traits.needs_division())
        {
            last.preference = None;
        }
        Ok(pieces)
    }

    fn piece(&mut self, first: char) -> Result<Piece> {
        if let Some(assertion) = self.assertion()? {
            return Ok(Piece::once(Atom::Assertion(assertion)));
        }
        if matches!(first, '*' | '+' | '?') || self.take_bound_start() {
            return Err(bad_pattern("quantifier operand invalid"));
        }
        let atom = self.atom(first)?;
        self.skip_ignored();
        let (min, max, has_preference) = if self.take("*") {
            (0, None, true)
        } else if self.take("+") {
            (1, None, true)
        } else if self.take("?") {
            (0, Some(1), true)
        } else if self.take_bound_start() {
            self.bounds()?
        } else {
            return Ok(Piece::once(atom));
        };
        let preference = if self.take("?") { Preference::Shortest } else { Preference::Longest };
        Ok(Piece { atom, min, max, preference: has_preference.then_some(preference) })
    }

    /// Consumes a `{` that a digit follows. Any other is a literal.
    fn take_bound_start(&mut self) -> bool {
        let start = self.at;
        if self.take("{") {
            self.skip_bound_space();
            if self.peek().is_some_and(|c| c.is_ascii_digit()) {
                return true;
            }
        }
        self.at = start;
        false
    }

    fn skip_bound_space(&mut self) {
        while self.options.expanded && self.peek().is_some_and(char::is_whitespace) {
            self.at += 1;
        }
    }

    /// The rest of `{m}`, `{m,}` or `{m,n}`, and whether it has a comma.
    fn bounds(&mut self) -> Result<(u32, Option<u32>, bool)> {
        let min = self.bound().unwrap_or(0);
        let has_comma = self.take(",");
        let max = if has_comma { self.bound() } else { Some(min) };
        if self.peek().is_none() {
            return Err(bad_pattern("braces {} not balanced"));
        }
        if !self.take("}") || min > REPETITIONS_MAX || max.is_some_and(|max| max < min || max > REPETITIONS_MAX) {
            return Err(bad_pattern("invalid repetition count(s)"));
        }
        Ok((min, max, has_comma))
    }

    fn bound(&mut self) -> Option<u32> {
        let mut value = None;
        self.skip_bound_space();
        while let Some(digit) = self.peek().and_then(|c| c.to_digit(10)) {
            value = Some(value.unwrap_or(0u32).saturating_mul(10).saturating_add(digit));
            self.at += 1;
            self.skip_bound_space();
        }
        value
    }

    fn assertion(&mut self) -> Result<Option<Assertion>> {
        const WORDS: &[(&str, Assertion)] = &[
            ("\\m", Assertion::WordStart),
            ("[[:<:]]", Assertion::WordStart),
            ("\\M", Assertion::WordEnd),
            ("[[:>:]]", Assertion::WordEnd),
            ("\\y", Assertion::WordBoundary),
            ("\\Y", Assertion::NoWordBoundary),
        ];
        const LOOKAROUNDS: &[(&str, Direction)] =
            &[("(?=", Direction::Forward), ("(?!", Direction::Forward), ("(?<=", Direction::Backward), ("(?<!", Direction::Backward)];
        if let Some((_, assertion)) = WORDS.iter().find(|(text, _)| self.take(text)) {
            self.has_word_boundary = true;
            return Ok(Some(*assertion));
        }
        if let Some((text, direction)) = LOOKAROUNDS.iter().find(|(text, _)| self.take(text)) {
            let was_in_lookaround = std::mem::replace(&mut self.is_in_lookaround, true);
            let group = self.parenthesized(None)?;
            self.is_in_lookaround = was_in_lookaround;
            let index = self.lookarounds.len() as u32;
            self.lookarounds.push(Lookaround { group, direction: *direction, is_negated: text.ends_with('!') });
            return Ok(Some(Assertion::Lookaround(index)));
        }
        let anchors = [
            ("^", if self.options.lines { Assertion::LineStart } else { Assertion::TextStart }),
            ("$", if self.options.lines { Assertion::LineEnd } else { Assertion::TextEnd }),
            ("\\A", Assertion::TextStart),
            ("\\Z", Assertion::TextEnd),
        ];
        Ok(anchors.into_iter().find(|(text, _)| self.take(text)).map(|(_, assertion)| assertion))
    }

    fn atom(&mut self, first: char) -> Result<Atom> {
        let mut token = String::new();
        match first {
            '(' => return self.group(),
            '.' => {
                self.at += 1;
                token.push_str(if self.options.stop_at_newline { "[^\\n]" } else { "(?s:.)" });
            }
            '[' => self.at = classes::bracket(&self.chars, self.at, &mut token, self.options, self.locale)?,
            '\\' => {
                if let Some(reference) = self.back_reference()? {
                    return Ok(reference);
                }
                self.at = classes::escape(&self.chars, self.at, &mut token, self.locale)?;
            }
            _ => return self.literal(first),
        }
        self.class(token)
    }

    fn literal(&mut self, c: char) -> Result<Atom> {
        self.at += 1;
        self.class(classes::escaped(c))
    }

    fn class(&mut self, token: String) -> Result<Atom> {
        if let Some(index) = self.class_indexes.get(&token) {
            return Ok(Atom::Class(*index));
        }
        let class = classes::of_token(&token, self.options, self.locale)?;
        self.ranges += class.ranges().len();
        if self.ranges > RANGES_MAX {
            return Err(too_complex());
        }
        let index = self.classes.len();
        self.classes.push(class);
        self.class_indexes.insert(token, index);
        Ok(Atom::Class(index))
    }

    fn group(&mut self) -> Result<Atom> {
        // Parentheses within a lookaround do not capture.
        if self.take("(?:") || (self.take("(") && self.is_in_lookaround) {
            return self.parenthesized(None).map(Atom::Group);
        }
        self.groups.push(None);
        let number = self.groups.len();
        let group = self.parenthesized(Some(number))?;
        self.groups[number - 1] = Some(group.clone());
        Ok(Atom::Group(group))
    }

    /// What follows an opening parenthesis, with the closing one.
    fn parenthesized(&mut self, number: Option<usize>) -> Result<Rc<Group>> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(too_complex());
        }
        let group = deeper(|| self.alternatives(number))?;
        self.depth -= 1;
        if self.take(")") { Ok(group) } else { Err(bad_pattern("parentheses () not balanced")) }
    }

    /// One digit after a backslash is a back-reference. Several are one if that many groups were opened, and otherwise an octal escape.
    fn back_reference(&mut self) -> Result<Option<Atom>> {
        let digits: String = self.chars[self.at + 1..].iter().take_while(|c| c.is_ascii_digit()).collect();
        let number = digits.parse::<usize>().ok().filter(|number| digits.len() == 1 || *number <= self.groups.len());
        let Some(number) = number.filter(|_| !digits.starts_with('0')) else { return Ok(None) };
        let group = self.groups.get(number - 1).cloned().flatten().filter(|_| !self.is_in_lookaround);
        self.at += 1 + digits.len();
        group.map(|group| Some(Atom::BackReference(number, group))).ok_or_else(|| bad_pattern("invalid backreference number"))
    }
}
