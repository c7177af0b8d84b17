//! Patterns for `ltree` paths. An `lquery` describes a whole path level by level. An `ltxtquery` asks for labels at any level.

use std::borrow::Cow;
use std::fmt::{self, Display, Write};

use super::boolean_query::BooleanQuery;
use super::ltree::{LEVELS_MAX, Ltree, Scanner, key_of, split_label};
use crate::cancel::Steps;
use crate::error::{Result, SqlError, SqlState};
use crate::types::limits::check_length;

/// Most bytes that PostgreSQL stores for one item of an `lquery`, and for the words of an `ltxtquery`. A larger pattern could not be restored there.
const STORED_BYTES_MAX: usize = 65_535;
/// Most bytes of a word of an `ltxtquery`.
const WORD_BYTES_MAX: usize = 255;

/// A label with its modifiers.
#[derive(Clone, Debug)]
pub struct LabelPattern {
    text: Box<str>,
    /// `%`: each of its words, which underscores separate, must be a word of the label.
    by_words: bool,
    /// `@`
    ignores_case: bool,
    /// `*`
    is_prefix: bool,
}

impl LabelPattern {
    /// Takes the modifiers of `label` off the front of `rest`.
    fn read(label: &str, rest: &mut &str) -> LabelPattern {
        let after = rest.trim_start_matches(['%', '@', '*']);
        let modifiers = &rest[..rest.len() - after.len()];
        let has = |modifier: char| modifiers.contains(modifier);
        let pattern = LabelPattern { text: label.into(), by_words: has('%'), ignores_case: has('@'), is_prefix: has('*') };
        *rest = after;
        pattern
    }

    fn matches(&self, label: &str) -> bool {
        let (wanted, label) = (self.folded(&self.text), self.folded(label));
        let fits = |wanted: &str, found: &str| if self.is_prefix { found.starts_with(wanted) } else { found == wanted };
        if !self.by_words {
            return fits(&wanted, &label);
        }
        wanted.split('_').filter(|word| !word.is_empty()).all(|word| label.split('_').any(|found| fits(word, found)))
    }

    fn folded<'a>(&self, text: &'a str) -> Cow<'a, str> {
        if self.ignores_case { Cow::Owned(text.chars().filter_map(|c| c.to_lowercase().next()).collect()) } else { Cow::Borrowed(text) }
    }

    /// The only label that it matches, if it has no modifiers.
    fn literal(&self) -> Option<&str> {
        (!self.by_words && !self.ignores_case && !self.is_prefix).then_some(&*self.text)
    }
}

impl Display for LabelPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        let modifiers = [(self.by_words, '%'), (self.ignores_case, '@'), (self.is_prefix, '*')];
        modifiers.into_iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, modifier)| f.write_char(modifier))
    }
}

/// What stands between two dots of an `lquery`.
#[derive(Clone, Debug)]
struct Item {
    /// `a|b`; empty for `*`.
    alternatives: Vec<LabelPattern>,
    /// `!`
    negated: bool,
    /// `{least,most}`
    repeats: Option<(usize, usize)>,
}

impl Item {
    fn read(scanner: &mut Scanner<'_>) -> Result<Item> {
        let mut item = Item { alternatives: vec![], negated: false, repeats: None };
        if !scanner.accept('*') {
            item.negated = scanner.accept('!');
            item.read_alternatives(scanner)?;
        }
        if scanner.accept('{') {
            item.repeats = Some(read_repeats(scanner)?);
        }
        Ok(item)
    }

    fn read_alternatives(&mut self, scanner: &mut Scanner<'_>) -> Result<()> {
        loop {
            let (label, rest) = split_label(scanner.rest);
            scanner.rest = rest;
            // After `!` a missing label is reported as an empty one.
            if label.is_empty() && !(self.negated && self.alternatives.is_empty()) {
                return Err(scanner.unexpected());
            }
            let after_label = *scanner;
            self.alternatives.push(LabelPattern::read(label, &mut scanner.rest));
            if !scanner.rest.is_empty() && !scanner.rest.starts_with(['|', '{', '.']) {
                return Err(scanner.unexpected());
            }
            after_label.check_label(label)?;
            if self.alternatives.len() > LEVELS_MAX {
                return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "lquery level has too many variants")
                    .detail(format!("Number of variants exceeds the maximum allowed ({LEVELS_MAX}).")));
            }
            if !scanner.accept('|') {
                return Ok(());
            }
        }
    }

    /// The size of the item in PostgreSQL: a header, and each alternative with a header of its own, aligned.
    fn stored_bytes(&self) -> usize {
        16 + self.alternatives.iter().map(|pattern| (8 + pattern.text.len()).next_multiple_of(8)).sum::<usize>()
    }

    /// The least and the most labels that it stands for.
    fn bounds(&self) -> (usize, usize) {
        self.repeats.unwrap_or(if self.alternatives.is_empty() { (0, LEVELS_MAX) } else { (1, 1) })
    }

    fn matches(&self, label: &str) -> bool {
        self.alternatives.is_empty() || self.alternatives.iter().any(|pattern| pattern.matches(label)) != self.negated
    }
}

/// Reads what follows `{`.
fn read_repeats(scanner: &mut Scanner<'_>) -> Result<(usize, usize)> {
    let least = read_limit(scanner, "Low")?;
    let bounds = if scanner.accept(',') {
        let start = *scanner;
        let (least, most) = (least.unwrap_or(0), read_limit(scanner, "High")?.unwrap_or(LEVELS_MAX));
        if least > most {
            let detail = format!("Low limit ({least}) is greater than high limit ({most}), at character {}.", start.position());
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "lquery syntax error").detail(detail));
        }
        (least, most)
    } else {
        least.map(|count| (count, count)).ok_or_else(|| scanner.unexpected())?
    };
    if scanner.accept('}') { Ok(bounds) } else { Err(scanner.unexpected()) }
}

fn read_limit(scanner: &mut Scanner<'_>, which: &str) -> Result<Option<usize>> {
    let text = scanner.rest;
    let (digits, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    if digits.is_empty() {
        return Ok(None);
    }
    let Some(limit) = digits.parse::<usize>().ok().filter(|limit| *limit <= LEVELS_MAX) else {
        let detail = format!("{which} limit ({digits}) exceeds the maximum allowed ({LEVELS_MAX}), at character {}.", scanner.position());
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "lquery syntax error").detail(detail));
    };
    scanner.rest = rest;
    Ok(Some(limit))
}

impl Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_star = self.alternatives.is_empty();
        if is_star {
            f.write_char('*')?;
        } else if self.negated {
            f.write_char('!')?;
        }
        for (at, pattern) in self.alternatives.iter().enumerate() {
            write!(f, "{}{pattern}", if at > 0 { "|" } else { "" })?;
        }
        match self.repeats {
            None => Ok(()),
            Some((least, most)) if least == most => write!(f, "{{{least}}}"),
            Some((0, LEVELS_MAX)) => f.write_str(if is_star { "" } else { "{,}" }),
            Some((0, most)) => write!(f, "{{,{most}}}"),
            Some((least, LEVELS_MAX)) => write!(f, "{{{least},}}"),
            Some((least, most)) => write!(f, "{{{least},{most}}}"),
        }
    }
}

/// `lquery`
#[derive(Clone, Debug)]
pub struct Lquery(Vec<Item>);

impl Lquery {
    /// Reads the text form.
    ///
    /// # Errors
    /// `42601`; `42622` for a long label; `54000` for too many items or alternatives.
    pub(crate) fn parse(text: &str) -> Result<Lquery> {
        let mut scanner = Scanner::new("lquery", "items", text)?;
        let (mut items, mut alternatives) = (vec![], 0);
        loop {
            let item = Item::read(&mut scanner)?;
            if item.stored_bytes() > STORED_BYTES_MAX {
                return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "lquery level is too large")
                    .detail(format!("Total size of level exceeds the maximum allowed ({STORED_BYTES_MAX} bytes).")));
            }
            alternatives += item.alternatives.len();
            check_length(alternatives * size_of::<LabelPattern>())?;
            items.push(item);
            if !scanner.accept('.') {
                return if scanner.rest.is_empty() { Ok(Lquery(items)) } else { Err(scanner.unexpected()) };
            }
        }
    }

    /// Whether the pattern describes the path. Each item is compared with each label at most once.
    ///
    /// # Errors
    /// `57014` if the statement is to stop.
    pub fn matches(&self, path: &Ltree) -> Result<bool> {
        let labels: Vec<&str> = path.labels().collect();
        let mut steps = Steps::default();
        // The numbers of leading labels that the items so far can stand for, in ascending order.
        let mut reached = vec![0_usize];
        for item in &self.0 {
            let (least, most) = item.bounds();
            let mut next: Vec<usize> = vec![];
            // The item matches all labels from the present start up to this one.
            let mut end = 0_usize;
            for start in reached {
                steps.one()?;
                end = end.max(start);
                while end - start < most && labels.get(end).is_some_and(|label| item.matches(label)) {
                    steps.one()?;
                    end += 1;
                }
                let first_new = next.last().map_or(0, |last| last + 1).max(start + least);
                next.extend(first_new..=end);
            }
            reached = next;
        }
        Ok(reached.last() == Some(&labels.len()))
    }

    /// What the [`Ltree::sort_key`] of every matching path begins with.
    pub fn key_prefix(&self) -> Vec<u8> {
        key_of(self.0.iter().map_while(|item| match &item.alternatives[..] {
            [only] if !item.negated && item.bounds() == (1, 1) => only.literal(),
            _ => None,
        }))
    }

    /// Bytes on the heap.
    pub(crate) fn size(&self) -> usize {
        let patterns = self.0.iter().flat_map(|item| &item.alternatives);
        self.0.len() * size_of::<Item>() + patterns.map(|pattern| size_of::<LabelPattern>() + pattern.text.len()).sum::<usize>()
    }
}

impl Display for Lquery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().enumerate().try_for_each(|(at, item)| write!(f, "{}{item}", if at > 0 { "." } else { "" }))
    }
}

/// `ltxtquery`
pub type LtxtQuery = BooleanQuery<LabelPattern>;

impl LtxtQuery {
    /// Reads the text form of an `ltxtquery`.
    ///
    /// # Errors
    /// `42601`; `22023` if a word, or all words together, are too long.
    pub(crate) fn parse_words(text: &str) -> Result<LtxtQuery> {
        let is_space = |c: char| c.is_whitespace() && !matches!(c, '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}');
        let mut word_bytes = 0;
        BooleanQuery::parse(text, is_space, |text| {
            let (word, mut rest) = split_label(text);
            if word.is_empty() {
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, "operand syntax error"));
            }
            let pattern = LabelPattern::read(word, &mut rest);
            if !split_label(rest).0.is_empty() {
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, "modifiers syntax error"));
            }
            if word_bytes > STORED_BYTES_MAX {
                return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "value is too big"));
            }
            if word.len() > WORD_BYTES_MAX {
                return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "operand is too long"));
            }
            word_bytes += word.len() + 1;
            Ok((pattern, rest))
        })
    }

    /// Whether the labels of a path satisfy the query.
    ///
    /// # Errors
    /// `57014` if the statement is to stop.
    pub fn matches(&self, path: &Ltree) -> Result<bool> {
        self.evaluate(|pattern| path.labels().any(|label| pattern.matches(label)))
    }
}
