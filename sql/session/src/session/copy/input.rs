//! COPY FROM's file as rows of a table, and where in it an error happened.

use super::binary::{self, Rows};
use super::fields::Fields;
use super::lines::{Found, Lines};
use super::options::{Format, Header, Options, Verbosity};
use crate::catalog::descriptor::{ColumnDescriptor, RelationDescriptor};
use crate::encoding::Encoding;
use crate::error::{Result, SqlError, SqlState};
use crate::types::{Datum, Io, parse_binary, parse_text};

/// What PostgreSQL shows of a line or a value, in bytes.
const SHOWN_BYTES: usize = 100;

/// The columns that a file gives.
pub(crate) struct Target<'r> {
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
pub(crate) struct Input {
    options: Options,
    source: Source,
    skipped: u64,
    /// Notices about skipped rows that have not been sent yet.
    pub notices: Vec<SqlError>,
}

/// What reading a line has given.
enum Read {
    /// Nothing: more input is needed, or it has ended.
    Nothing,
    Row,
    /// The field with this number is no value of its column's type.
    Rejected(usize),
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
        Input { options, source, skipped: 0, notices: Vec::new() }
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
        loop {
            let read = match &mut self.source {
                Source::Text { lines, fields, header } => read_text(&self.options, lines, fields, header, target, row, io, last),
                Source::Binary(rows) => {
                    read_binary(self.options.encoding, rows, target, row, last).map(|found| if found { Read::Row } else { Read::Nothing })
                }
            };
            match read.map_err(|error| self.place(target, error))? {
                Read::Nothing => return Ok(false),
                Read::Row => return Ok(true),
                Read::Rejected(field) => self.skip(target, field)?,
            }
        }
    }

    /// Whether the file may give the DEFAULT marker for a column.
    pub(crate) fn has_default_marker(&self) -> bool {
        self.options.default.is_some()
    }

    /// Whether rows with bad values are skipped.
    pub(crate) fn ignores_errors(&self) -> bool {
        self.options.ignores_errors
    }

    /// The numbers of the fields of the last row that are the DEFAULT marker.
    pub(crate) fn default_fields(&self) -> &[usize] {
        match &self.source {
            Source::Text { fields, .. } => &fields.defaults,
            Source::Binary(_) => &[],
        }
    }

    /// Counts the last row as skipped because of one of its fields.
    pub fn skip(&mut self, target: &Target<'_>, field: usize) -> Result<()> {
        let Source::Text { fields, .. } = &self.source else { return Ok(()) };
        let value = fields.iter().nth(field).flatten().map_or_else(|| "null input".to_owned(), |text| format!("\"{}\"", shortened(text)));
        let (table, line, column) = (&target.relation.name, self.number(), &target.columns[target.given[field]].name);
        self.skipped += 1;
        if self.options.verbosity == Verbosity::Verbose {
            let message = format!("skipping row due to data type incompatibility at line {line} for column \"{column}\": {value}");
            self.notices.push(placed(SqlError::new(SqlState::SUCCESS, message), format!("COPY {table}")));
        }
        let Some(limit) = self.options.reject_limit.filter(|limit| self.skipped > *limit) else { return Ok(()) };
        let message = format!("skipped more than REJECT_LIMIT ({limit}) rows due to data type incompatibility");
        let error = SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message);
        Err(placed(error, format!("COPY {table}, line {line}, column {column}: {value}")))
    }

    /// The number of rows that were skipped so far.
    pub fn skipped(&self) -> u64 {
        self.skipped
    }

    /// The notice with the number of skipped rows.
    pub fn summary(&self) -> Option<SqlError> {
        let rows = match self.skipped {
            _ if self.options.verbosity == Verbosity::Silent => return None,
            0 => return None,
            1 => "1 row was".to_owned(),
            many => format!("{many} rows were"),
        };
        Some(SqlError::new(SqlState::SUCCESS, format!("{rows} skipped due to data type incompatibility")))
    }
}

/// Whether an error says that a text is no value of its type or domain, which ON_ERROR can ignore.
pub(crate) fn is_bad_value(error: &SqlError) -> bool {
    let code = error.code.as_str();
    // Names of objects, as `regclass` reads them, and the syntax of `tsquery` and the like have class 42.
    code.starts_with("22") || code.starts_with("23") || code.starts_with("42") && error.code != SqlState::INSUFFICIENT_PRIVILEGE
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
) -> Result<Read> {
    loop {
        match lines.next(last)? {
            Found::Nothing => return Ok(Read::Nothing),
            // A file without a line has no names either.
            Found::End if *header != Header::Match => return Ok(Read::Nothing),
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
        return target.fill(row, fields, lines.number, options, io);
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
    fn fill(&self, row: &mut Vec<Datum>, fields: &Fields, number: u64, options: &Options, io: Io<'_>) -> Result<Read> {
        let null = options.null.as_str();
        row.clear();
        row.resize(self.columns.len(), Datum::Null);
        if self.given.is_empty() {
            return Ok(Read::Row);
        }
        if fields.len() > self.given.len() {
            return Err(bad("extra data after last expected column".into()));
        }
        let (defaults, mut fields) = (&fields.defaults, fields.iter());
        for (at, place) in self.given.iter().enumerate() {
            let column = &self.columns[*place];
            let Some(field) = fields.next() else {
                return Err(bad(format!("missing data for column \"{}\"", column.name)));
            };
            let field = match field {
                None if defaults.contains(&at) => {
                    must_have_default(column)?;
                    None
                }
                None if self.never_null[at] => Some(null),
                Some(text) if self.null_in_quotes[at] && text == null => None,
                other => other,
            };
            let Some(text) = field else { continue };
            row[*place] = match parse_text(column.ty, column.typmod, text, io) {
                Ok(value) => value,
                Err(error) if options.ignores_errors && is_bad_value(&error) => return Ok(Read::Rejected(at)),
                Err(error) => {
                    let place = format!("COPY {}, line {number}, column {}: \"{}\"", self.relation.name, column.name, shortened(text));
                    return Err(placed(error, place));
                }
            };
        }
        Ok(Read::Row)
    }
}

fn must_have_default(column: &ColumnDescriptor) -> Result<()> {
    if column.default.is_some() || column.identity.is_some() || column.ty.is_domain() {
        return Ok(());
    }
    Err(bad("unexpected default marker in COPY data".into()).detail(format!("Column \"{}\" has no default value.", column.name)))
}
