//! A client's text of any number of statements.
//!
//! A syntax error anywhere in the text must come before the first statement runs, and syntax trees take about 150 times the memory of their text. So a
//! long text is checked as a whole, and then parsed again in parts.

use super::{Author, LONG_BYTES, Parsed, Source, parse_for, parse_part};
use crate::cancel;
use crate::error::Result;
use crate::grammar::lexer::Boundary;
use crate::types::own;
use crate::types::release::Release;

/// A part ends with the first statement after so many bytes.
const PART_BYTES: usize = 8 << 10;

/// The statements of a text that has no syntax error.
#[derive(Debug)]
pub struct QueryString {
    /// The present part. It is empty only if no statement is left.
    pub statements: Vec<Parsed>,
    /// The number of statements in all parts.
    pub count: usize,
    rest: Option<(Release, Source, Boundary)>,
}

impl From<Vec<Parsed>> for QueryString {
    fn from(statements: Vec<Parsed>) -> QueryString {
        QueryString { count: statements.len(), statements, rest: None }
    }
}

impl QueryString {
    /// Checks the text, and keeps its first part.
    ///
    /// # Errors
    /// As [`parse_for`].
    pub fn parse(release: Release, text: &str) -> Result<QueryString> {
        if text.len() <= PART_BYTES {
            return parse_for(release, text).map(QueryString::from);
        }
        let source = Source::new(text);
        interruptibly(text.len(), move || {
            let (statements, after) = next_part(release, &source, Boundary::first(&source))?;
            let (mut count, mut unchecked) = (statements.len(), after);
            while let Some(from) = unchecked {
                let (statements, after) = next_part(release, &source, from)?;
                (count, unchecked) = (count + statements.len(), after);
            }
            let rest = after.filter(|_| count > statements.len()).map(|after| (release, source, after));
            Ok(QueryString { statements, count, rest })
        })
    }

    /// Whether a part may follow the present one.
    pub fn has_more(&self) -> bool {
        self.rest.is_some()
    }

    /// Replaces the present part with the next one.
    ///
    /// # Errors
    /// `57014`, `53200`
    pub fn advance(&mut self) -> Result<()> {
        self.statements.clear();
        if let Some((release, source, from)) = self.rest.take() {
            let shared = source.clone();
            let (statements, after) = interruptibly(source.text().len(), move || next_part(release, &shared, from))?;
            (self.statements, self.rest) = (statements, after.map(|after| (release, source, after)));
        }
        Ok(())
    }
}

/// The parser does not check for cancellation, so a long text is parsed on another thread.
fn interruptibly<T: Send + 'static>(text_bytes: usize, parse: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    if text_bytes <= LONG_BYTES { parse() } else { cancel::apart(own::carried(parse))? }
}

/// Skips the parts that have only comments and semicolons.
fn next_part(release: Release, source: &Source, mut from: Boundary) -> Result<(Vec<Parsed>, Option<Boundary>)> {
    loop {
        match parse_part(release, Author::User, source, (from, PART_BYTES))? {
            (statements, Some(after)) if statements.is_empty() => from = after,
            part => return Ok(part),
        }
    }
}
