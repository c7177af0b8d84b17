//! COPY FROM's file as rows of a table, and where in it an error happened.

use super::binary::{self, Rows};
use super::fields::Fields;
use super::lines::{Found, Lines};
use super::options::{Format, Header, Options};
use crate::catalog::descriptor::{ColumnDescriptor, RelationDescriptor};
use crate::encoding::Encoding;
use crate::error::{Result, SqlError, SqlState};
use crate::types::{Datum, Io, parse_binary, parse_text};

/// What PostgreSQL shows of a line or a value, in bytes.
const SHOWN_BYTES: usize = 100;

/// The columns that a file gives.
pub struct Target<'r> {
    /// The table.
    pub relation: &'r RelationDescriptor,
    /// Its columns.
    pub columns: &'r [ColumnDescriptor],
    /// Places in `columns`, in the order of the file's fields.
    pub given: Vec<usize>,
    /// For each of them: NULL is read as the text that stands for it (FORCE_NOT_NULL).
    pub never_null: Vec<bool>,
    /// For each of them: the text that stands for NULL is NULL in quotes too (FORCE_NULL).
    pub null_in_quotes: Vec<bool>,
}

/// The file.
pub struct Input {
    options: Options,
    source: Source,
}

enum Source {
    Text {
        lines: Lines,
        fields: Fields,
        /// The header has not been read yet.
        header: Header,
    },
    Binary(Rows),
}

fn bad(message: String) -> SqlError {
    SqlError::new(SqlState::BAD_COPY_FILE_FORMAT, message)
}

/// Says where an error happened, unless it says so already.
fn placed(mut error: SqlError, place: String) -> SqlError {
    // A conflict between transactions has nothing to do with the line.
    if error.kv().is_none() {
        error.more.get_or_insert_default().context.get_or_insert(place);
    }
    error
}

/// PostgreSQL's `limit_printout_length`.
fn shortened(text: &str) -> String {
    if text.len() <= SHOWN_BYTES {
        return text.to_owned();
    }
    let cut = (0..=SHOWN_BYTES).rev().find(|at| text.is_char_boundary(*at)).unwrap_or(0);
    format!("{}...", &text[..cut])
}

impl Input {
    /// A file that looks like this, for a table.
    pub fn new(options: Options, target: &Target<'_>) -> Self {
        let source = match options.format {
            Format::Binary => Source::Binary(Rows::new(target.given.len())),
            _ => Source::Text { lines: Lines::new(&options), fields: Fields::default(), header: options.header },
        };
        Input { options, source }
    }

    /// More of it.
    pub fn feed(&mut self, piece: &[u8]) -> Result<()> {
        match &mut self.source {
            Source::Text { lines, .. } => lines.feed(piece),
            Source::Binary(rows) => rows.feed(piece),
        }
    }

    /// The number of the line that was read last or is being read.
    pub fn number(&self) -> u64 {
        match &self.source {
            Source::Text { lines, .. } => lines.number.max(1),
            Source::Binary(rows) => rows.number,
        }
    }

    /// An error about the line that was read last or is being read.
    pub fn place(&self, target: &Target<'_>, error: SqlError) -> SqlError {
        let text = match &self.source {
            Source::Text { lines, .. } => lines.text().map_or_else(String::new, |text| format!(": \"{}\"", shortened(text))),
            // Nothing of a row has been read yet.
            Source::Binary(rows) if rows.number == 0 => return error,
            Source::Binary(_) => String::new(),
        };
        placed(error, format!("COPY {}, line {}{text}", target.relation.name, self.number()))
    }

    /// Reads the next row: all columns of the table, those that the file does not give as NULL. `false`: feed more, or, after `last`, the end.
    pub fn next(&mut self, target: &Target<'_>, row: &mut Vec<Datum>, io: Io<'_>, last: bool) -> Result<bool> {
        let read = match &mut self.source {
            Source::Text { lines, fields, header } => read_text(&self.options, lines, fields, header, target, row, io, last),
            Source::Binary(rows) => read_binary(self.options.encoding, rows, target, row, last),
        };
        read.map_err(|error| self.place(target, error))
    }
}

#[allow(clippy::too_many_arguments)]
fn read_text(
    options: &Options,
    lines: &mut Lines,
    fields: &mut Fields,
    header: &mut Header,
    target: &Target<'_>,
    row: &mut Vec<Datum>,
    io: Io<'_>,
    last: bool,
) -> Result<bool> {
    loop {
        match lines.next(last)? {
            Found::Nothing => return Ok(false),
            // A file without a line has no names either.
            Found::End if *header != Header::Match => return Ok(false),
            _ => {}
        }
        let line = lines.text().unwrap_or_default();
        match std::mem::take(header) {
            Header::Names => continue,
            Header::Match => {
                target.read_fields(fields, line, options)?;
                target.check_names(fields, &options.null)?;
                continue;
            }
            Header::None => {}
        }
        target.read_fields(fields, line, options)?;
        target.fill(row, fields, lines.number, &options.null, io)?;
        return Ok(true);
    }
}

fn read_binary(encoding: Encoding, rows: &mut Rows, target: &Target<'_>, row: &mut Vec<Datum>, last: bool) -> Result<bool> {
    if rows.next(last)? != binary::Found::Row {
        return Ok(false);
    }
    row.clear();
    row.resize(target.columns.len(), Datum::Null);
    let place = |error, column: &ColumnDescriptor| {
        placed(error, format!("COPY {}, line {}, column {}", target.relation.name, rows.number, column.name))
    };
    let mut given = target.given.iter().map(|at| (*at, &target.columns[*at]));
    let (fields, trouble) = rows.row();
    for field in fields {
        let Some((at, column)) = given.next() else { break };
        let Some(bytes) = field else { continue };
        let value = encoding.decode_binary(column.ty, bytes).and_then(|bytes| parse_binary(column.ty, column.typmod, &bytes));
        row[at] = value.map_err(|error| place(error, column))?;
    }
    match (trouble, given.next()) {
        (Some(error), Some((_, column))) => Err(place(error.clone(), column)),
        _ => Ok(true),
    }
}

impl Target<'_> {
    fn read_fields(&self, fields: &mut Fields, line: &str, options: &Options) -> Result<()> {
        if self.given.is_empty() {
            return if line.is_empty() { Ok(()) } else { Err(bad("extra data after last expected column".into())) };
        }
        fields.read(line, options)
    }

    /// Compares the header with the columns.
    fn check_names(&self, fields: &Fields, null: &str) -> Result<()> {
        if fields.len() != self.given.len() {
            let message = format!("wrong number of fields in header line: got {}, expected {}", fields.len(), self.given.len());
            return Err(bad(message));
        }
        for (at, (column, field)) in self.given.iter().zip(fields.iter()).enumerate() {
            let (number, expected) = (at + 1, &self.columns[*column].name);
            let got = match field {
                Some(name) if name == expected => continue,
                Some(name) => format!("\"{name}\""),
                None => format!("null value (\"{null}\")"),
            };
            return Err(bad(format!("column name mismatch in header line field {number}: got {got}, expected \"{expected}\"")));
        }
        Ok(())
    }

    /// The row that these fields are.
    fn fill(&self, row: &mut Vec<Datum>, fields: &Fields, number: u64, null: &str, io: Io<'_>) -> Result<()> {
        row.clear();
        row.resize(self.columns.len(), Datum::Null);
        if self.given.is_empty() {
            return Ok(());
        }
        if fields.len() > self.given.len() {
            return Err(bad("extra data after last expected column".into()));
        }
        let mut fields = fields.iter();
        for (at, place) in self.given.iter().enumerate() {
            let column = &self.columns[*place];
            let Some(field) = fields.next() else {
                return Err(bad(format!("missing data for column \"{}\"", column.name)));
            };
            let field = match field {
                None if self.never_null[at] => Some(null),
                Some(text) if self.null_in_quotes[at] && text == null => None,
                other => other,
            };
            let Some(text) = field else { continue };
            row[*place] = parse_text(column.ty, column.typmod, text, io).map_err(|error| {
                placed(error, format!("COPY {}, line {number}, column {}: \"{}\"", self.relation.name, column.name, shortened(text)))
            })?;
        }
        Ok(())
    }
}
