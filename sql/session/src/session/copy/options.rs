//! COPY's options: what they mean together, and which of them PostgreSQL refuses, in its order.

use crate::encoding::Encoding;
use crate::error::{Result, SqlError, SqlState};
use crate::front::{CopyOption, CopyValue};

/// What a file looks like.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Lines of fields, with backslash sequences.
    #[default]
    Text,
    /// Comma-separated values.
    Csv,
    /// PostgreSQL's own (see [`super::binary`]).
    Binary,
}

/// What happens to the first line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Header {
    /// It is data.
    #[default]
    None,
    /// It holds names, which nobody reads.
    Names,
    /// It must hold the names of the columns.
    Match,
}

/// Columns that an option is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Columns {
    /// `*`
    All,
    /// These.
    Named(Vec<String>),
}

/// Which way the data goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// COPY FROM
    In,
    /// COPY TO
    Out,
}

/// Options with their defaults filled in and checked.
#[derive(Clone, Debug)]
pub struct Options {
    /// What the file looks like.
    pub format: Format,
    /// What its text is in: ENCODING, or what the client speaks (always, in binary).
    pub encoding: Encoding,
    /// Between fields.
    pub delimiter: u8,
    /// How NULL is written.
    pub null: String,
    /// The first line.
    pub header: Header,
    /// Around fields of a CSV.
    pub quote: u8,
    /// Before a quote inside of one.
    pub escape: u8,
    /// FREEZE
    pub freeze: bool,
    /// FORCE_QUOTE
    pub force_quote: Option<Columns>,
    /// FORCE_NOT_NULL
    pub force_not_null: Option<Columns>,
    /// FORCE_NULL
    pub force_null: Option<Columns>,
}

/// Options as given.
#[derive(Default)]
struct Given {
    format: Option<Format>,
    freeze: Option<bool>,
    delimiter: Option<String>,
    null: Option<String>,
    header: Option<Header>,
    quote: Option<String>,
    escape: Option<String>,
    force_quote: Option<Columns>,
    force_not_null: Option<Columns>,
    force_null: Option<Columns>,
    encoding: Option<Encoding>,
}

fn unsupported(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn syntax(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}

fn at(option: &CopyOption, error: SqlError) -> SqlError {
    match option.position {
        Some(position) => error.position(position),
        None => error,
    }
}

/// Takes a value for an option that has none yet.
fn once<T>(slot: &mut Option<T>, option: &CopyOption, value: impl FnOnce(&CopyOption) -> Result<T>) -> Result<()> {
    if slot.is_some() {
        return Err(at(option, syntax("conflicting or redundant options")));
    }
    *slot = Some(value(option)?);
    Ok(())
}

fn text(option: &CopyOption) -> Result<String> {
    match &option.value {
        CopyValue::Absent => Err(syntax(format!("{} requires a parameter", option.name))),
        CopyValue::Text(text) | CopyValue::Number(text) => Ok(text.clone()),
        CopyValue::All => Ok("*".into()),
        CopyValue::List(names) => Ok(names.join(".")),
    }
}

/// `None`: neither true nor false.
fn boolean(option: &CopyOption) -> Result<Option<bool>> {
    Ok(match &option.value {
        CopyValue::Absent => Some(true),
        CopyValue::Number(number) => ["0", "1"].iter().position(|known| known == number).map(|at| at == 1),
        _ => match text(option)?.to_ascii_lowercase().as_str() {
            "true" | "on" => Some(true),
            "false" | "off" => Some(false),
            _ => None,
        },
    })
}

fn freeze(option: &CopyOption) -> Result<bool> {
    boolean(option)?.ok_or_else(|| syntax(format!("{} requires a Boolean value", option.name)))
}

fn header(option: &CopyOption, direction: Direction) -> Result<Header> {
    match boolean(option)? {
        Some(true) => Ok(Header::Names),
        Some(false) => Ok(Header::None),
        None => {
            let value = text(option)?;
            if !value.eq_ignore_ascii_case("match") {
                return Err(syntax(format!("{} requires a Boolean value or \"match\"", option.name)));
            }
            match direction {
                Direction::In => Ok(Header::Match),
                Direction::Out => Err(unsupported(format!("cannot use \"{value}\" with HEADER in COPY TO"))),
            }
        }
    }
}

fn format(option: &CopyOption) -> Result<Format> {
    let name = text(option)?;
    match name.as_str() {
        "text" => Ok(Format::Text),
        "csv" => Ok(Format::Csv),
        "binary" => Ok(Format::Binary),
        _ => Err(at(option, invalid(format!("COPY format \"{name}\" not recognized")))),
    }
}

fn columns(option: &CopyOption) -> Result<Columns> {
    match &option.value {
        CopyValue::List(names) => Ok(Columns::Named(names.clone())),
        CopyValue::All if option.name == "force_quote" => Ok(Columns::All),
        _ => Err(at(option, invalid(format!("argument to option \"{}\" must be a list of column names", option.name)))),
    }
}

fn encoding(option: &CopyOption) -> Result<Encoding> {
    let named = Encoding::named(&text(option)?);
    named.ok_or_else(|| at(option, invalid(format!("argument to option \"{}\" must be a valid encoding name", option.name))))
}

fn given(options: &[CopyOption], direction: Direction) -> Result<Given> {
    let mut all = Given::default();
    for option in options {
        match option.name.as_str() {
            "format" => once(&mut all.format, option, format)?,
            "freeze" => once(&mut all.freeze, option, freeze)?,
            "delimiter" => once(&mut all.delimiter, option, text)?,
            "null" => once(&mut all.null, option, text)?,
            "header" => once(&mut all.header, option, |option| header(option, direction))?,
            "quote" => once(&mut all.quote, option, text)?,
            "escape" => once(&mut all.escape, option, text)?,
            "force_quote" => once(&mut all.force_quote, option, columns)?,
            "force_not_null" => once(&mut all.force_not_null, option, columns)?,
            "force_null" => once(&mut all.force_null, option, columns)?,
            "encoding" => once(&mut all.encoding, option, encoding)?,
            name => return Err(at(option, syntax(format!("option \"{name}\" not recognized")))),
        }
    }
    Ok(all)
}

fn one_byte(option: &str, value: &str) -> Result<u8> {
    match value.as_bytes() {
        [byte] => Ok(*byte),
        _ => Err(unsupported(format!("COPY {option} must be a single one-byte character"))),
    }
}

/// What the file's text is in, if it can be converted.
fn convertible(encoding: Encoding, direction: Direction) -> Result<Encoding> {
    if encoding.is_convertible() {
        return Ok(encoding);
    }
    let (source, target) = match direction {
        Direction::In => (encoding.name(), "UTF8"),
        Direction::Out => ("UTF8", encoding.name()),
    };
    let message = format!("default conversion function for encoding \"{source}\" to \"{target}\" does not exist");
    Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message))
}

impl Options {
    /// Puts options together. `client`: what the client speaks.
    pub fn new(options: &[CopyOption], direction: Direction, client: Encoding) -> Result<Self> {
        let given = given(options, direction)?;
        let format = given.format.unwrap_or_default();
        let (csv, binary) = (format == Format::Csv, format == Format::Binary);
        if binary && given.delimiter.is_some() {
            return Err(syntax("cannot specify DELIMITER in BINARY mode"));
        }
        if binary && given.null.is_some() {
            return Err(syntax("cannot specify NULL in BINARY mode"));
        }
        let null = given.null.clone().unwrap_or_else(|| if csv { String::new() } else { "\\N".into() });
        let delimiter = delimiter(given.delimiter.as_deref(), &null, csv)?;
        let header = given.header.unwrap_or_default();
        if binary && header != Header::None {
            return Err(unsupported("cannot specify HEADER in BINARY mode"));
        }
        let (quote, escape) = quotes(&given, delimiter, csv)?;
        check_forced(&given, direction, csv)?;
        if null.as_bytes().contains(&delimiter) {
            return Err(unsupported("COPY delimiter must not appear in the NULL specification"));
        }
        if csv && null.as_bytes().contains(&quote) {
            return Err(unsupported("CSV quote character must not appear in the NULL specification"));
        }
        Ok(Options {
            format,
            encoding: if binary { client } else { given.encoding.unwrap_or(client) },
            delimiter,
            null,
            header,
            quote,
            escape,
            freeze: given.freeze.unwrap_or(false),
            force_quote: given.force_quote,
            force_not_null: given.force_not_null,
            force_null: given.force_null,
        })
    }

    /// Refuses an encoding that the server has no table for. PostgreSQL looks after the columns have been found.
    pub fn check_encoding(&self, direction: Direction) -> Result<()> {
        convertible(self.encoding, direction).map(|_| ())
    }
}

fn delimiter(given: Option<&str>, null: &str, csv: bool) -> Result<u8> {
    let delimiter = one_byte("delimiter", given.unwrap_or(if csv { "," } else { "\t" }))?;
    if matches!(delimiter, b'\n' | b'\r') {
        return Err(invalid("COPY delimiter cannot be newline or carriage return"));
    }
    if null.contains(['\r', '\n']) {
        return Err(invalid("COPY null representation cannot use newline or carriage return"));
    }
    // A backslash before them would be read as something else.
    if !csv && (delimiter.is_ascii_lowercase() || delimiter.is_ascii_digit() || matches!(delimiter, b'\\' | b'.')) {
        return Err(invalid(format!("COPY delimiter cannot be \"{}\"", char::from(delimiter))));
    }
    Ok(delimiter)
}

fn quotes(given: &Given, delimiter: u8, csv: bool) -> Result<(u8, u8)> {
    if !csv && given.quote.is_some() {
        return Err(unsupported("COPY quote available only in CSV mode"));
    }
    let quote = one_byte("quote", given.quote.as_deref().unwrap_or("\""))?;
    if csv && delimiter == quote {
        return Err(invalid("COPY delimiter and quote must be different"));
    }
    if !csv && given.escape.is_some() {
        return Err(unsupported("COPY escape available only in CSV mode"));
    }
    let escape = given.escape.as_deref().map_or(Ok(quote), |escape| one_byte("escape", escape))?;
    Ok((quote, escape))
}

fn check_forced(given: &Given, direction: Direction, csv: bool) -> Result<()> {
    let forced = [
        (&given.force_quote, "force quote", Direction::Out, "COPY TO"),
        (&given.force_not_null, "force not null", Direction::In, "COPY FROM"),
        (&given.force_null, "force null", Direction::In, "COPY FROM"),
    ];
    for (columns, what, side, using) in forced {
        if columns.is_some() && !csv {
            return Err(unsupported(format!("COPY {what} available only in CSV mode")));
        }
        if columns.is_some() && side != direction {
            return Err(unsupported(format!("COPY {what} only available using {using}")));
        }
    }
    Ok(())
}
