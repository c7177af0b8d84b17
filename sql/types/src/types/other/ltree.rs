//! `ltree`: a path of labels, such as `shop.books.poetry`.

use std::cmp::Ordering;
use std::sync::LazyLock;

use regex::Regex;

use crate::error::{Result, SqlError, SqlState};

/// Most labels of a path, and most items of a pattern.
pub const LEVELS_MAX: usize = 65_535;
/// Most characters of a label.
const LABEL_CHARS_MAX: usize = 255;

/// A path, as its text. The empty text is the path without labels.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ltree(Box<str>);

/// Labels consist of letters, decimal digits and underscores.
fn is_label_char(c: char) -> bool {
    static DIGIT: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"\p{Nd}").ok());
    if c.is_ascii() {
        return c.is_ascii_alphanumeric() || c == '_';
    }
    c.is_alphabetic() || DIGIT.as_ref().is_some_and(|digit| digit.is_match(c.encode_utf8(&mut [0; 4])))
}

/// Splits a text after the label characters that it begins with.
pub(super) fn split_label(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c| !is_label_char(c)).unwrap_or(text.len()))
}

/// Reads the text of a path or of a pattern.
#[derive(Clone, Copy)]
pub(super) struct Scanner<'a> {
    type_name: &'static str,
    text: &'a str,
    /// What has not been read.
    pub rest: &'a str,
}

impl<'a> Scanner<'a> {
    /// `54000` if the text has too many levels; the message calls them `parts`.
    pub fn new(type_name: &'static str, parts: &str, text: &'a str) -> Result<Self> {
        check_levels(&format!("{type_name} {parts}"), text.bytes().filter(|byte| *byte == b'.').count() + 1)?;
        Ok(Scanner { type_name, text, rest: text })
    }

    /// The number of the next character, from 1.
    pub fn position(&self) -> usize {
        self.text[..self.text.len() - self.rest.len()].chars().count() + 1
    }

    /// Skips `c` if it comes next.
    pub fn accept(&mut self, c: char) -> bool {
        self.rest.strip_prefix(c).map(|rest| self.rest = rest).is_some()
    }

    /// The error for a text that cannot continue as it does.
    pub fn unexpected(&self) -> SqlError {
        if self.rest.is_empty() {
            return SqlError::new(SqlState::SYNTAX_ERROR, format!("{} syntax error", self.type_name)).detail("Unexpected end of input.");
        }
        self.error_here()
    }

    fn error_here(&self) -> SqlError {
        SqlError::new(SqlState::SYNTAX_ERROR, format!("{} syntax error at character {}", self.type_name, self.position()))
    }

    /// Checks the length of the label that was just read.
    pub fn check_label(&self, label: &str) -> Result<()> {
        match label.chars().count() {
            0 => Err(self.error_here().detail("Empty labels are not allowed.")),
            1..=LABEL_CHARS_MAX => Ok(()),
            length => Err(SqlError::new(SqlState::NAME_TOO_LONG, "label string is too long")
                .detail(format!("Label length is {length}, must be at most {LABEL_CHARS_MAX}, at character {}.", self.position()))),
        }
    }
}

fn check_levels(what: &str, count: usize) -> Result<()> {
    if count <= LEVELS_MAX {
        return Ok(());
    }
    Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("number of {what} ({count}) exceeds the maximum allowed ({LEVELS_MAX})")))
}

impl Ltree {
    /// Reads the text form.
    ///
    /// # Errors
    /// `42601`; `42622` for a long label; `54000` for too many labels.
    pub fn parse(text: &str) -> Result<Ltree> {
        let mut scanner = Scanner::new("ltree", "labels", text)?;
        let mut continues = !text.is_empty();
        while continues {
            let (label, rest) = split_label(scanner.rest);
            scanner.rest = rest;
            if label.is_empty() || !(rest.is_empty() || rest.starts_with('.')) {
                return Err(scanner.unexpected());
            }
            scanner.check_label(label)?;
            continues = scanner.accept('.');
        }
        Ok(Ltree(text.into()))
    }

    /// The text form.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The labels, from the root.
    pub fn labels(&self) -> impl Iterator<Item = &str> {
        self.0.split_terminator('.')
    }

    /// The number of labels.
    pub fn levels(&self) -> usize {
        self.labels().count()
    }

    /// At most `count` labels, starting at position `from`.
    pub fn slice(&self, from: usize, count: usize) -> Ltree {
        Ltree(self.labels().skip(from).take(count).collect::<Vec<_>>().join(".").into())
    }

    /// This path, followed by another.
    ///
    /// # Errors
    /// `54000` for too many labels.
    pub fn concat(&self, other: &Ltree) -> Result<Ltree> {
        check_levels("ltree levels", self.levels() + other.levels())?;
        let separator = if self.0.is_empty() || other.0.is_empty() { "" } else { "." };
        Ok(Ltree([self.as_str(), separator, other.as_str()].concat().into()))
    }

    /// Whether `other` is this path or lies below it.
    pub fn is_ancestor_of(&self, other: &Ltree) -> bool {
        self.0.is_empty() || other.0.strip_prefix(self.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// Paths are ordered label by label, and labels by their bytes.
    pub fn compare(&self, other: &Ltree) -> Ordering {
        self.labels().cmp(other.labels())
    }

    /// Each label, followed by a zero byte. The key of a path is a prefix of the keys of its descendants, and of no others.
    pub fn sort_key(&self) -> Vec<u8> {
        key_of(self.labels())
    }

    pub(super) fn from_sort_key(key: &[u8]) -> Option<Ltree> {
        let text = std::str::from_utf8(key).ok()?;
        Some(Ltree(text.trim_end_matches('\0').replace('\0', ".").into()))
    }
}

pub(super) fn key_of<'a>(labels: impl Iterator<Item = &'a str>) -> Vec<u8> {
    labels.flat_map(|label| label.bytes().chain([0])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_order_ancestry_and_value() {
        let paths = ["", "A", "a", "a.a", "a.a.b", "a.b", "a0", "a_", "aa", "ä"].map(|text| Ltree::parse(text).unwrap());
        for (i, a) in paths.iter().enumerate() {
            assert_eq!(Ltree::from_sort_key(&a.sort_key()).as_ref(), Some(a));
            for (j, b) in paths.iter().enumerate() {
                assert_eq!((a.compare(b), a.sort_key().cmp(&b.sort_key())), (i.cmp(&j), i.cmp(&j)));
                assert_eq!(a.is_ancestor_of(b), b.sort_key().starts_with(&a.sort_key()));
            }
        }
    }
}
