//! Where the table begins: its header, and what stands above it.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

use anyhow::{Result, bail};

use super::date::{Date, DateOrder};
use super::file::{Form, Input};
use super::number::{Decimal, Number};
use super::options::{Answer, Question, Reading};
use super::profile::is_gap;
use super::row::{Cell, Form as CellForm, Row};
use super::table::NO_SEPARATOR;

/// Rows at the beginning that are looked at.
const ROWS_LOOKED_AT: usize = 100;
/// Rows that may stand above the header.
const ABOVE_MAX: usize = 30;

/// The table's place and names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layout {
    /// The row with the names; zero: there is none.
    pub header: u64,
    /// Names of the columns as the file has them.
    pub names: Vec<String>,
    /// Rows with something in them above the header.
    pub above: Vec<u64>,
    /// The table stands in a Markdown code block.
    pub fenced: bool,
    /// The header has a space after each separator, so spaces around unquoted fields are padding.
    pub is_padded: bool,
    /// The file's writer quotes only some fields, so `""` is an empty string and not NULL.
    pub has_empty_strings: bool,
}

impl Layout {
    /// Finds the table in a file.
    ///
    /// # Errors
    /// Also a [`Question`].
    pub fn find(input: &mut Input, reading: &Reading) -> Result<Self> {
        let mut rows = vec![];
        let wanted = reading.header.unwrap_or(0).max(1);
        input.each(&mut |row| {
            if row.filled() > 0 && !reading.leaves_out(row.number) {
                rows.push(row.clone());
            }
            let enough = rows.len() >= ROWS_LOOKED_AT && row.number >= wanted;
            Ok(if enough { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        if matches!(input.form, Form::Json(..)) {
            // Names that come up later are found when all rows are looked at.
            return Ok(Layout { names: input.names.clone(), ..Layout::default() });
        }
        if rows.is_empty() {
            bail!("there is no row with anything in it");
        }
        if let Form::Table { dialect, .. } = &input.form
            && reading.separator.is_none()
            && !dialect.hint
            && reading.header.is_none_or(|header| header == rows[0].number)
        {
            check_single_column(&rows, dialect.separator)?;
        }
        if matches!(input.form, Form::Table { .. }) && has_row_names(&rows) {
            rows[0].cells.insert(0, Cell::default());
        }
        let fenced = is_fence(&rows[0]);
        let at = match reading.header {
            Some(0) => None,
            Some(number) => match rows.iter().position(|row| row.number == number) {
                Some(at) => Some(at),
                None => bail!("{} {number}, which --header names, is empty or not there", input.unit()),
            },
            None => Some(find_header(&rows, input.unit())?),
        };
        let is_text = matches!(input.form, Form::Table { .. });
        let Some(at) = at else {
            let has_empty_strings = is_text && rows.iter().any(has_unquoted_value);
            let width = rows.iter().map(Row::width).max().unwrap_or(0);
            return Ok(Layout {
                names: (1..=width).map(|n| format!("column {n}")).collect(),
                fenced,
                has_empty_strings,
                ..Layout::default()
            });
        };
        let data = &rows[at + 1..];
        let width = rows[at].width().max(common_width(data));
        let names = (0..width).map(|column| rows[at].text(column).to_owned()).collect();
        Ok(Layout {
            header: rows[at].number,
            names,
            above: rows[..at].iter().map(|row| row.number).collect(),
            fenced,
            is_padded: is_text && is_padded(&rows[at]),
            has_empty_strings: is_text && has_unquoted_value(&rows[at]),
        })
    }

    /// A cell without the padding and the empty quotes that this file puts on every field.
    pub fn content<'c>(&self, cell: &'c Cell) -> Cow<'c, Cell> {
        match cell.form {
            CellForm::Written if self.is_padded => Cow::Owned(Cell { text: cell.text.trim().to_owned(), form: cell.form }),
            CellForm::Verbatim if cell.text.is_empty() && !self.has_empty_strings => Cow::Owned(Cell::default()),
            _ => Cow::Borrowed(cell),
        }
    }

    /// Whether a row has the header's names in another order.
    pub(crate) fn reorders_header(&self, row: &Row) -> bool {
        let is_name = |at: usize| self.names.iter().any(|name| name == row.text(at));
        let is_in_row = |name: &String| (0..self.names.len()).any(|at| name == row.text(at));
        self.header > 0 && (0..self.names.len()).all(is_name) && self.names.iter().all(is_in_row) && !self.repeats_header(row)
    }

    /// Whether a row below the header has the header's names, as in files that were concatenated.
    pub(crate) fn repeats_header(&self, row: &Row) -> bool {
        let is_same =
            |(at, name): (usize, &String)| row.text(at).trim_start_matches('\u{feff}').trim_matches('"').eq_ignore_ascii_case(name);
        self.header > 0 && self.names.iter().enumerate().all(is_same) && row.width() <= self.names.len()
    }
}

fn is_padded(header: &Row) -> bool {
    let mut unquoted = header.cells.iter().skip(1).filter(|cell| cell.form == CellForm::Written && !cell.text.is_empty()).peekable();
    unquoted.peek().is_some() && unquoted.all(|cell| cell.text.starts_with(' '))
}

fn has_unquoted_value(row: &Row) -> bool {
    row.cells.iter().any(|cell| cell.form == CellForm::Written && !cell.text.is_empty())
}

/// Whether a row begins or ends a Markdown code block.
pub(crate) fn is_fence(row: &Row) -> bool {
    row.width() == 1 && row.text(0).starts_with("```")
}

/// R's `write.table` quotes names, and writes no field in the header for the first column, which holds the rows' names.
fn has_row_names(rows: &[Row]) -> bool {
    let [header, data @ ..] = rows else { return false };
    let is_quoted = |cell: &Cell| cell.form == CellForm::Verbatim;
    let is_longer = |row: &Row| row.cells.len() == header.cells.len() + 1 && is_quoted(&row.cells[0]);
    let is_full = header.filled() == header.cells.len() && common_width(data) > header.cells.len();
    header.cells.len() > 1 && header.cells.iter().all(is_quoted) && data.iter().all(is_longer) && is_full
}

/// Whether a row is recognizably a remark: a comment, or a label with its value.
fn is_remark(row: &Row) -> bool {
    is_fence(row) || (row.text(0).starts_with('#') && row.text(0) != "#") || row.text(0).ends_with(':')
}

/// The beginning of a row, for messages.
pub(crate) fn shown(row: &Row) -> String {
    (0..row.width().min(4)).map(|at| row.text(at)).collect::<Vec<_>>().join(", ")
}

/// A first line with one field is a title, or the name of the only column, whose values contain the separator.
fn check_single_column(rows: &[Row], separator: char) -> Result<(), Question> {
    let [first, second, below @ ..] = rows else { return Ok(()) };
    let Some(split) = rows.iter().find(|row| row.cells.len() > 1) else { return Ok(()) };
    if first.cells.len() > 1 || second.number > first.number + 1 || is_remark(first) {
        return Ok(());
    }
    if let Ok(header @ 1..) = find_header(rows, "line") {
        let (names, data) = (&rows[header], &rows[header + 1..]);
        let has_values = |at: usize| !data.is_empty() && data.iter().take(3).all(|row| row.cells.get(at).is_some_and(is_value));
        let is_prose = names.cells.iter().any(|cell| cell.text.starts_with(' '));
        let is_wide = names.cells.len() > 2 && below.iter().all(|row| row.cells.len() == names.cells.len());
        if (0..names.cells.len()).any(has_values) || (is_wide && !is_prose && first.text(0).contains(' ')) {
            return Ok(());
        }
    }
    let about = format!("Line {} has one field, \"{}\", and line {} has {}", first.number, first.text(0), split.number, split.cells.len());
    let question = Question::new(about).or(Answer::Separator(NO_SEPARATOR), "the file has one column");
    Err(question.or(Answer::Separator(separator), format!("it has several, and line {} is a title", first.number)))
}

/// The width that half of the rows have at least.
fn common_width(rows: &[Row]) -> usize {
    let mut widths: Vec<usize> = rows.iter().map(Row::width).collect();
    widths.sort_unstable();
    widths.get(widths.len() / 2).copied().unwrap_or(0)
}

/// Whether a value is one that no name is. Years are names.
pub(crate) fn is_value(cell: &Cell) -> bool {
    let text = cell.text.trim();
    let year = text.len() == 4 && text.parse::<u32>().is_ok_and(|year| (1800..2200).contains(&year));
    !year
        && (cell.form == CellForm::Float
            || [Decimal::Point, Decimal::Comma].iter().any(|decimal| Number::read(text, *decimal, "").is_some())
            || Date::read(text, DateOrder::Dmy).or(Date::read(text, DateOrder::Mdy)).is_some())
}

/// Whether a cell is a date that names a column of numbers, as in a table with one column for each day.
fn is_date_above_numbers(cell: &Cell, at: usize, below: &[Row]) -> bool {
    let is_date = |text: &str| Date::read(text, DateOrder::Dmy).or(Date::read(text, DateOrder::Mdy)).is_some();
    let is_number = |text: &str| [Decimal::Point, Decimal::Comma].iter().any(|decimal| Number::read(text, *decimal, "").is_some());
    let mut values = below.iter().map(|row| row.text(at)).filter(|text| !text.is_empty() && !is_gap(text)).peekable();
    is_date(cell.text.trim()) && values.peek().is_some() && values.all(|text| is_number(text) && !is_date(text))
}

/// Whether a row may hold names: different ones, in as many columns as the rows below it fill.
fn is_header(row: &Row, below: &[Row]) -> bool {
    let texts: Vec<&str> = (0..row.width()).map(|at| row.text(at)).filter(|text| !text.is_empty()).collect();
    let different: BTreeSet<String> = texts.iter().map(|text| text.to_lowercase()).collect();
    let mut filled: Vec<usize> = below.iter().map(Row::filled).collect();
    filled.sort_unstable();
    let usual = filled.get(filled.len() / 2).copied().unwrap_or(0);
    // pandas and R leave the column of row labels without a name, and pandas numbers columns that have none.
    let has_index = row.text(0).is_empty() && texts.len() + 1 == row.width() && row.width() >= common_width(below);
    let is_numbered = has_index && texts.iter().enumerate().all(|(at, text)| *text == at.to_string());
    let is_name = |(at, cell): (usize, &Cell)| !is_value(cell) || is_date_above_numbers(cell, at, below);
    let is_named = different.len() == texts.len() && row.cells.iter().enumerate().all(is_name) && !is_fence(row);
    texts.len() + usize::from(has_index) >= usual && (is_named || is_numbered)
}

fn find_header(rows: &[Row], unit: &str) -> Result<usize> {
    let candidates = (0..rows.len().min(ABOVE_MAX)).filter(|at| is_header(&rows[*at], &rows[at + 1..]));
    let Some(found) = candidates.min() else {
        let first = &rows[0];
        let question = Question::new(format!("No {unit} looks like the names of the columns; the first is: {}", shown(first)));
        let (none, names) = ("there are no names: the columns are column_1, column_2, …", "these are the names");
        return Err(question.or(Answer::Header(0), none).or(Answer::Header(first.number), names).into());
    };
    // A row above that fills most columns may be the header, with a name missing or repeated. Then `found` is data.
    let is_wide = |row: &Row| row.filled() > 1 && row.filled() * 2 > rows[found].filled() && !is_remark(row);
    // So may a row that lacks only the first names, which are those of a pandas index.
    let lacks_index =
        |row: &Row| row.width() == rows[found].width() && (row.width() - row.filled()..row.width()).all(|at| !row.text(at).is_empty());
    if let Some(above) = rows[..found].iter().find(|row| is_wide(row) || (lacks_index(row) && !is_remark(row))) {
        let question = Question::new(format!("It is not clear which {unit} has the names of the columns."));
        let question = question.or(Answer::Header(above.number), shown(above)).or(Answer::Header(rows[found].number), shown(&rows[found]));
        return Err(question.or(Answer::Header(0), "there are no names").into());
    }
    // Names of groups above the names of columns: both rows are full of names, and values come only below.
    if let Some(next) = rows.get(found + 1)
        && found + 2 < rows.len()
        && next.filled() >= rows[found].filled()
        && next.filled() > 1
        && !(0..next.width()).any(|at| is_gap(next.text(at)))
        && is_header(next, &rows[found + 2..])
        && rows[found + 2..].iter().all(|row| row.cells.iter().any(is_value))
    {
        let question = Question::new(format!("Two {unit}s look like the names of the columns."));
        return Err(question
            .or(Answer::Header(rows[found].number), shown(&rows[found]))
            .or(Answer::Header(next.number), shown(next))
            .into());
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(text: &str) -> Vec<Row> {
        let cell = |text: &str| Cell { text: text.into(), form: CellForm::Written };
        let row = |(at, line): (usize, &str)| Row { number: at as u64 + 1, cells: line.split(',').map(cell).collect() };
        text.lines().enumerate().map(row).filter(|row| row.filled() > 0).collect()
    }

    fn header(text: &str) -> String {
        let rows = rows(text);
        find_header(&rows, "line").map_or_else(|question| question.to_string(), |at| rows[at].number.to_string())
    }

    #[test]
    fn what_stands_above_the_names_is_found() {
        assert_eq!(header("id,name\n1,Anna\n2,Ben"), "1");
        assert_eq!(header("Berlin report,\n,\nid,name\n1,Anna\n2,Ben"), "3");
        assert_eq!(header("# Exported: today\n# Source: a, b\nid,name,city,sum\n1,Anna,Rom,5\n2,Ben,Oslo,6"), "3");
        assert_eq!(header("Details,,Values,\nid,name,x,y\n1,Anna,5,6\n2,Ben,6,7"), "2");
        assert_eq!(header("country,2019,2020\nPeru,1,2\nChad,3,4"), "1");
        assert_eq!(header("first,last\nAnna,Bo\nBen,Li"), "1");
        assert_eq!(header("city,2024-01-01,1/2/24\nRome,1,2.5\nOslo,3,"), "1");
        assert!(header("Rome,2024-01-01\nOslo,2024-01-02").contains("--header 0"));
        assert!(header("1,Anna\n2,Ben").contains("--header 0"));
        assert!(header("A,B\nid,sum\n1,5\n2,6").starts_with("Two lines look like"));
    }
}
