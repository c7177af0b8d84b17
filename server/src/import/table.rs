//! CSV, TSV and their relatives: which separator, and the rows.

use std::io::Read;
use std::ops::ControlFlow;

use anyhow::{Context, Result};

use super::options::Question;
use super::row::{Form, Row, Taker};
use super::text::Tidied;

/// Separators that are looked for.
pub(crate) const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];

/// The separator of a file with one column: as a byte it never occurs in UTF-8.
pub(crate) const NO_SEPARATOR: char = '\u{ff}';

/// How a table's text is cut into fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Dialect {
    /// Between fields.
    pub separator: char,
    /// The first line only names the separator.
    pub hint: bool,
    /// Quotes may enclose fields.
    pub quotes: bool,
}

/// Rows that decide which separator it is.
const ROWS_LOOKED_AT: usize = 200;

/// Gives the rows of a table.
pub(crate) fn each(text: impl Read, Dialect { separator, hint, quotes }: Dialect, take: &mut Taker<'_>) -> Result<()> {
    let separator = u8::try_from(separator).context("a separator must be a plain character")?;
    let mut reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(separator)
        .buffer_capacity(64 << 10)
        .from_reader(Tidied::new(text, separator, quotes));
    let (mut record, mut row) = (csv::StringRecord::new(), Row::default());
    while reader.read_record(&mut record).map_err(plain)? {
        row.number = record.position().map_or(0, csv::Position::line);
        let index = record.position().map_or(0, csv::Position::record);
        row.resize(record.len());
        for (at, text) in record.iter().enumerate() {
            row.set(at, text, if reader.get_mut().was_quoted(index, at) { Form::Verbatim } else { Form::Written });
        }
        if hint && row.number == 1 {
            continue;
        }
        if take(&row)? == ControlFlow::Break(()) {
            break;
        }
    }
    Ok(())
}

/// The reader's own words about an error of the text below it say less than that error.
fn plain(error: csv::Error) -> anyhow::Error {
    match error.into_kind() {
        csv::ErrorKind::Io(error) => error.downcast::<Question>().map_or_else(Into::into, Into::into),
        other => anyhow::anyhow!("{other:?}"),
    }
}

/// The separator that Excel's first line `sep=;` names.
pub(crate) fn hinted(sample: &str) -> Option<char> {
    let first = sample.split(['\r', '\n']).next()?.trim_matches('"');
    let named = first.strip_prefix("sep=").or_else(|| first.strip_prefix("SEP="))?;
    let mut named = named.chars();
    named.next().filter(|_| named.next().is_none())
}

/// The separators that cut the beginning of a file into a table, the best first. None: it has one column. `whole`: the sample is all there is.
pub(crate) fn separators(sample: &str, whole: bool, quotes: bool) -> Vec<char> {
    let scored = SEPARATORS.map(|separator| (score(sample, Dialect { separator, hint: false, quotes }, whole), separator));
    let best = scored.iter().map(|(score, _)| *score).max().unwrap_or(0);
    scored.iter().filter(|(score, _)| best > 0 && *score == best).map(|(_, separator)| *separator).collect()
}

/// How many of a hundred rows have the same number of fields, two at least.
fn score(sample: &str, dialect: Dialect, whole: bool) -> usize {
    let mut widths = vec![];
    let read = each(sample.as_bytes(), dialect, &mut |row| {
        if row.filled() > 0 {
            widths.push(row.cells.len());
        }
        Ok(if widths.len() < ROWS_LOOKED_AT { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    });
    // A sample ends anywhere: its last row is cut, or never given if that is within quotes.
    if !whole && read.is_ok() && widths.len() < ROWS_LOOKED_AT {
        widths.pop();
    }
    let count = |width: usize| widths.iter().filter(|other| **other == width).count();
    let Some(common) = widths.iter().copied().filter(|width| *width > 1).max_by_key(|width| (count(*width), *width)) else { return 0 };
    count(common) * 100 / widths.len().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(text: &str, separator: char) -> Vec<(u64, Vec<String>)> {
        let mut rows = vec![];
        each(text.as_bytes(), Dialect { separator, hint: hinted(text).is_some(), quotes: true }, &mut |row| {
            rows.push((row.number, row.cells.iter().map(|cell| cell.text.clone()).collect()));
            Ok(ControlFlow::Continue(()))
        })
        .unwrap();
        rows
    }

    #[test]
    fn rows_know_their_lines() {
        let row = |number: u64, cells: &[&str]| (number, cells.iter().map(|cell| (*cell).to_owned()).collect::<Vec<_>>());
        let expected = [row(1, &["a", "b"]), row(2, &[""]), row(3, &["1", "two\nlines"]), row(5, &["2", "x"])];
        assert_eq!(rows("a,b\n\n1,\"two\nlines\"\n2,x", ','), expected);
        assert_eq!(rows("sep=;\r\na;b\r\n", ';'), [row(2, &["a", "b"])]);
    }

    #[test]
    fn which_separator() {
        let separators = |sample, whole| separators(sample, whole, true);
        assert_eq!(separators("a,b\n1,2\n", true), [',']);
        assert_eq!(separators("a;b\n1,5;2,5\n3,5;4,5\n", true), [';']);
        assert_eq!(separators("a\tb\n1, 2\t3\n", true), ['\t']);
        assert_eq!(separators("A title\n\na|b\n1|\"x|y\"\n", true), ['|']);
        assert!(separators("a\n1\n", true).is_empty());
        assert_eq!(separators("1,5;2,5\n3,5;4,5\n", true), [',', ';']);
        assert_eq!(separators("a,b\n1,\"cut in the mid", false), [',']);
    }
}
