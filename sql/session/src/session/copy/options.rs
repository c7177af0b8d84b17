//! COPY's options: what they mean together, and which of them PostgreSQL refuses, in its order.

use crate::encoding::Encoding;
use crate::error::{Result, SqlError, SqlState};
use crate::front::{CopyOption, CopyValue};
use crate::types::release::Release;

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
pub(crate) enum Header {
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
pub(crate) enum Columns {
    /// `*`
    All,
    /// These.
    Named(Vec<String>),
}

/// Which way the data goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    /// COPY FROM
    In,
    /// COPY TO
    Out,
}

/// Which notices tell of skipped rows (LOG_VERBOSITY).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Verbosity {
    /// None.
    Silent,
    /// One at the end, with their number.
    #[default]
    Summary,
    /// Also one for each row.
    Verbose,
}

/// Options with their defaults filled in and checked.
#[derive(Clone, Debug)]
pub(crate) struct Options {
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
    /// DEFAULT: how a field that takes its column's default is written.
    pub default: Option<String>,
    /// `ON_ERROR ignore`: a row is skipped if a field is no value of its type.
    pub ignores_errors: bool,
    /// REJECT_LIMIT: how many rows may be skipped.
    pub reject_limit: Option<u64>,
    /// LOG_VERBOSITY
    pub verbosity: Verbosity,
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
    default: Option<String>,
    ignores_errors: Option<bool>,
    reject_limit: Option<u64>,
    verbosity: Option<Verbosity>,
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
        CopyValue::All => Ok(Columns::All),
        _ => Err(at(option, invalid(format!("argument to option \"{}\" must be a list of column names", option.name)))),
    }
}

fn encoding(option: &CopyOption) -> Result<Encoding> {
    let named = Encoding::named(&text(option)?);
    named.ok_or_else(|| at(option, invalid(format!("argument to option \"{}\" must be a valid encoding name", option.name))))
}

fn on_error(option: &CopyOption, direction: Direction) -> Result<bool> {
    let value = text(option)?;
    if direction == Direction::Out {
        return Err(at(option, invalid("COPY ON_ERROR cannot be used with COPY TO")));
    }
    match value.to_ascii_lowercase().as_str() {
        "stop" => Ok(false),
        "ignore" => Ok(true),
        _ => Err(at(option, invalid(format!("COPY ON_ERROR \"{value}\" not recognized")))),
    }
}

fn reject_limit(option: &CopyOption) -> Result<u64> {
    let limit: i64 = match &option.value {
        CopyValue::Text(text) | CopyValue::Number(text) => text.trim().parse().map_err(|_| {
            SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("invalid input syntax for type bigint: \"{text}\""))
        })?,
        _ => return Err(syntax(format!("{} requires a numeric value", option.name))),
    };
    u64::try_from(limit).ok().filter(|limit| *limit > 0).ok_or_else(|| invalid(format!("REJECT_LIMIT ({limit}) must be greater than zero")))
}

fn verbosity(option: &CopyOption) -> Result<Verbosity> {
    let value = text(option)?;
    match value.to_ascii_lowercase().as_str() {
        "silent" => Ok(Verbosity::Silent),
        "default" => Ok(Verbosity::Summary),
        "verbose" => Ok(Verbosity::Verbose),
        _ => Err(at(option, invalid(format!("COPY LOG_VERBOSITY \"{value}\" not recognized")))),
    }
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
            "default" => once(&mut all.default, option, text)?,
            "on_error" => once(&mut all.ignores_errors, option, |option| on_error(option, direction))?,
            "reject_limit" => once(&mut all.reject_limit, option, reject_limit)?,
            "log_verbosity" => once(&mut all.verbosity, option, verbosity)?,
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
        if binary && given.default.is_some() {
            return Err(syntax("cannot specify DEFAULT in BINARY mode"));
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
            return Err(match Release::is_18() {
                true => invalid("COPY delimiter character must not appear in the NULL specification"),
                false => unsupported("COPY delimiter must not appear in the NULL specification"),
            });
        }
        if csv && null.as_bytes().contains(&quote) {
            let message = "CSV quote character must not appear in the NULL specification";
            return Err(if Release::is_18() { invalid(message) } else { unsupported(message) });
        }
        if Release::is_18() && given.freeze == Some(true) && direction == Direction::Out {
            return Err(invalid("COPY FREEZE cannot be used with COPY TO"));
        }
        if let Some(default) = &given.default {
            check_default(default, &null, delimiter, csv.then_some(quote), direction)?;
        }
        let ignores_errors = given.ignores_errors.unwrap_or(false);
        if binary && ignores_errors {
            return Err(syntax("only ON_ERROR STOP is allowed in BINARY mode"));
        }
        if given.reject_limit.is_some() && !ignores_errors {
            return Err(invalid("COPY REJECT_LIMIT requires ON_ERROR to be set to IGNORE"));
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
            default: given.default,
            ignores_errors,
            reject_limit: given.reject_limit,
            verbosity: given.verbosity.unwrap_or_default(),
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
        return Err(needs_csv("quote"));
    }
    let quote = one_byte("quote", given.quote.as_deref().unwrap_or("\""))?;
    if csv && delimiter == quote {
        return Err(invalid("COPY delimiter and quote must be different"));
    }
    if !csv && given.escape.is_some() {
        return Err(needs_csv("escape"));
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
            return Err(needs_csv(what));
        }
        if columns.is_some() && side != direction {
            let name = what.to_ascii_uppercase().replace(' ', "_");
            return Err(match (Release::is_18(), direction) {
                (false, _) => unsupported(format!("COPY {what} only available using {using}")),
                (true, Direction::In) => unsupported(format!("COPY {name} cannot be used with COPY FROM")),
                (true, Direction::Out) => invalid(format!("COPY {name} cannot be used with COPY TO")),
            });
        }
    }
    Ok(())
}

fn needs_csv(option: &str) -> SqlError {
    match Release::is_18() {
        true => unsupported(format!("COPY {} requires CSV mode", option.to_ascii_uppercase().replace(' ', "_"))),
        false => unsupported(format!("COPY {option} available only in CSV mode")),
    }
}

/// `quote`: that of a CSV.
fn check_default(default: &str, null: &str, delimiter: u8, quote: Option<u8>, direction: Direction) -> Result<()> {
    if default.contains(['\r', '\n']) {
        Err(invalid("COPY default representation cannot use newline or carriage return"))
    } else if direction == Direction::Out {
        Err(unsupported("COPY DEFAULT cannot be used with COPY TO"))
    } else if default.as_bytes().contains(&delimiter) {
        Err(unsupported("COPY delimiter character must not appear in the DEFAULT specification"))
    } else if quote.is_some_and(|quote| default.as_bytes().contains(&quote)) {
        Err(unsupported("CSV quote character must not appear in the DEFAULT specification"))
    } else if default == null {
        Err(unsupported("NULL specification and DEFAULT specification cannot be the same"))
    } else {
        Ok(())
    }
}
