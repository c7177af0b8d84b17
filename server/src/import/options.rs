//! What the user says about a file, and what has to be asked because neither the file nor the user says it.

use std::fmt;

use super::date::{Calendar, DateOrder, FIRST_YEAR_DEFAULT};
use super::json::DuplicateKeys;
use super::number::Decimal;
use super::table::NO_SEPARATOR;
use super::user_types::UserTypes;
use super::workbook::{Formulas, Merged};

/// `name=value` of a flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pair(pub String, pub String);

impl std::str::FromStr for Pair {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, value) = text.split_once('=').ok_or_else(|| format!("\"{text}\" is not of the form name=value"))?;
        Ok(Pair(name.to_owned(), value.to_owned()))
    }
}

fn separator(text: &str) -> Result<char, String> {
    let mut characters = text.chars();
    match (text, characters.next(), characters.next()) {
        ("tab" | "\\t", ..) => Ok('\t'),
        ("none", ..) => Ok(NO_SEPARATOR),
        (_, Some(one), None) if one.is_ascii() && !matches!(one, '"' | '\n' | '\r') => Ok(one),
        _ => Err("a separator is one plain character, \"tab\" or \"none\"".into()),
    }
}

/// What happens to a row that may be no data: totals, a repeated header, or an empty row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Totals {
    /// Skip the row.
    Skip,
    /// Import the row as data.
    Keep,
}

/// How files are read.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct Reading {
    /// Character encoding of files without a byte-order mark, such as windows-1252. The default is UTF-8.
    #[arg(long, value_name = "NAME")]
    pub encoding: Option<String>,
    /// Field separator: one character, "tab", or "none" for a file with one column.
    #[arg(long, value_name = "CHARACTER", value_parser = separator)]
    pub separator: Option<char>,
    /// Treats quotes as ordinary characters.
    #[arg(long)]
    pub no_quotes: bool,
    /// Line number of the header, or 0 if there is none.
    #[arg(long, value_name = "LINE")]
    pub header: Option<u64>,
    /// Skips this line; may be repeated.
    #[arg(long, value_name = "LINE")]
    pub skip: Vec<u64>,
    /// Last line to import.
    #[arg(long, value_name = "LINE")]
    pub last_line: Option<u64>,
    /// Reads the file as one table, even if a row looks like the header of a second one.
    #[arg(long)]
    pub one_table: bool,
    /// Worksheet to import.
    #[arg(long, value_name = "NAME")]
    pub sheet: Option<String>,
    /// Decimal separator.
    #[arg(long, value_enum)]
    pub decimal: Option<Decimal>,
    /// Order of day, month and year in ambiguous dates such as 03/04/2025 and 24-01-31.
    #[arg(long, value_enum)]
    pub date_order: Option<DateOrder>,
    /// Start of the 100-year window for two-digit years. With 1930, 68 means 1968 and 24 means 2024.
    #[arg(long, value_name = "YEAR", value_parser = clap::value_parser!(u32).range(1..=9900))]
    pub first_year: Option<u32>,
    /// Text that means NULL, such as n/a; may be repeated.
    #[arg(long, value_name = "TEXT", allow_negative_numbers = true)]
    pub null: Vec<String>,
    /// Sets a column's type, such as zip=text; may be repeated.
    #[arg(long = "type", value_name = "COLUMN=TYPE")]
    pub types: Vec<Pair>,
    /// Maps a column name in the file to a column of the table; may be repeated.
    #[arg(long, value_name = "NAME=COLUMN")]
    pub rename: Vec<Pair>,
    /// Skips a column, given by its name in the file; may be repeated.
    #[arg(long, value_name = "NAME")]
    pub ignore: Vec<String>,
    /// How to handle a final row of totals.
    #[arg(long, value_enum)]
    pub totals: Option<Totals>,
    /// How to handle rows that repeat the header.
    #[arg(long, value_enum, value_name = "ACTION")]
    pub repeated_header: Option<Totals>,
    /// How to handle rows whose fields are all empty. PostgreSQL writes a row of NULLs that way.
    #[arg(long, value_enum, value_name = "ACTION")]
    pub empty_rows: Option<Totals>,
    /// Which value to use if a JSON object or an hstore has a duplicate key.
    #[arg(long, value_enum, value_name = "WHICH")]
    pub duplicate_keys: Option<DuplicateKeys>,
    /// Imports the array under this key of a JSON object, such as data, or under a path, such as result.items.
    #[arg(long, value_name = "KEY")]
    pub unwrap: Option<String>,
    /// What the server has said of the types that the table and `--type` name.
    #[arg(skip)]
    pub user_types: UserTypes,
    /// What to import for formulas that were never calculated.
    #[arg(long, value_enum)]
    pub formulas: Option<Formulas>,
    /// What to import for the cells of a merged range after the first.
    #[arg(long, value_enum)]
    pub merged: Option<Merged>,
    /// Accepts rows with too few fields, and treats the missing ones as empty.
    #[arg(long)]
    pub short_rows: bool,
    /// Allows rounding numbers, and dropping the time from dates, to fit the table's columns.
    #[arg(long)]
    pub round: bool,
}

/// An answer to a question: the flag that gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Separator(char),
    Header(u64),
    Skip(u64),
    LastLine(u64),
    OneTable,
    Sheet(String),
    Decimal(Decimal),
    DateOrder(DateOrder),
    Null(String),
    Type(String, String),
    Rename(String, String),
    Ignore(String),
    Totals(Totals),
    Merged(Merged),
    FirstYear(u32),
    RepeatedHeader(Totals),
    EmptyRows(Totals),
    DuplicateKeys(DuplicateKeys),
    Formulas(Formulas),
    NoQuotes,
    ShortRows,
    Round,
}

/// A value as a shell takes it.
pub(crate) fn quoted(value: &str) -> String {
    let plain = !value.is_empty() && value.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | ',' | '=' | '/' | ':'));
    if plain { value.to_owned() } else { format!("'{}'", value.replace('\'', "'\\''")) }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lower = |value: &dyn fmt::Debug| format!("{value:?}").to_lowercase();
        match self {
            Answer::Separator('\t') => f.write_str("--separator tab"),
            Answer::Separator(NO_SEPARATOR) => f.write_str("--separator none"),
            Answer::Separator(character) => write!(f, "--separator '{character}'"),
            Answer::Header(line) => write!(f, "--header {line}"),
            Answer::Skip(line) => write!(f, "--skip {line}"),
            Answer::LastLine(line) => write!(f, "--last-line {line}"),
            Answer::OneTable => f.write_str("--one-table"),
            Answer::Sheet(name) => write!(f, "--sheet {}", quoted(name)),
            Answer::Decimal(decimal) => write!(f, "--decimal {decimal}"),
            Answer::DateOrder(order) => write!(f, "--date-order {}", lower(order)),
            Answer::Null(text) => write!(f, "--null {}", quoted(text)),
            Answer::Type(column, ty) => write!(f, "--type {}", quoted(&format!("{column}={ty}"))),
            Answer::Rename(name, column) => write!(f, "--rename {}", quoted(&format!("{name}={column}"))),
            Answer::Ignore(name) => write!(f, "--ignore {}", quoted(name)),
            Answer::Totals(totals) => write!(f, "--totals {}", lower(totals)),
            Answer::Merged(merged) => write!(f, "--merged {}", lower(merged)),
            Answer::FirstYear(year) => write!(f, "--first-year {year}"),
            Answer::RepeatedHeader(action) => write!(f, "--repeated-header {}", lower(action)),
            Answer::EmptyRows(action) => write!(f, "--empty-rows {}", lower(action)),
            Answer::DuplicateKeys(which) => write!(f, "--duplicate-keys {}", lower(which)),
            Answer::Formulas(formulas) => write!(f, "--formulas {}", lower(formulas)),
            Answer::NoQuotes => f.write_str("--no-quotes"),
            Answer::ShortRows => f.write_str("--short-rows"),
            Answer::Round => f.write_str("--round"),
        }
    }
}

impl Reading {
    /// Whether `--skip` or `--last-line` leaves a row out.
    pub(crate) fn leaves_out(&self, row: u64) -> bool {
        self.skip.contains(&row) || self.last_line.is_some_and(|last| row > last)
    }

    /// What the flags say about dates.
    pub fn calendar(&self) -> Calendar {
        Calendar { first_year: self.first_year.unwrap_or(FIRST_YEAR_DEFAULT), month_first: self.date_order == Some(DateOrder::Mdy) }
    }

    /// Does as if the flag had been given.
    pub fn hear(&mut self, answer: Answer) {
        match answer {
            Answer::Separator(character) => self.separator = Some(character),
            Answer::Header(line) => self.header = Some(line),
            Answer::Skip(line) => self.skip.push(line),
            Answer::LastLine(line) => self.last_line = Some(line),
            Answer::OneTable => self.one_table = true,
            Answer::Sheet(name) => self.sheet = Some(name),
            Answer::Decimal(decimal) => self.decimal = Some(decimal),
            Answer::DateOrder(order) => self.date_order = Some(order),
            Answer::Null(text) => self.null.push(text),
            Answer::Type(column, ty) => self.types.insert(0, Pair(column, ty)),
            Answer::Rename(name, column) => self.rename.push(Pair(name, column)),
            Answer::Ignore(name) => self.ignore.push(name),
            Answer::Totals(totals) => self.totals = Some(totals),
            Answer::Merged(merged) => self.merged = Some(merged),
            Answer::FirstYear(year) => self.first_year = Some(year),
            Answer::RepeatedHeader(action) => self.repeated_header = Some(action),
            Answer::EmptyRows(action) => self.empty_rows = Some(action),
            Answer::DuplicateKeys(which) => self.duplicate_keys = Some(which),
            Answer::Formulas(formulas) => self.formulas = Some(formulas),
            Answer::NoQuotes => self.no_quotes = true,
            Answer::ShortRows => self.short_rows = true,
            Answer::Round => self.round = true,
        }
    }
}

/// Something that can be read in more than one way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Question {
    /// What, and where it stands.
    pub about: String,
    /// The ways: the flag, and what it means here.
    pub choices: Vec<(Answer, String)>,
}

impl Question {
    /// A question without its choices.
    pub fn new(about: impl Into<String>) -> Self {
        Question { about: about.into(), choices: vec![] }
    }

    /// Adds a choice.
    pub fn or(mut self, answer: Answer, meaning: impl Into<String>) -> Self {
        self.choices.push((answer, meaning.into()));
        self
    }
}

impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.about)?;
        let flags: Vec<String> = self.choices.iter().map(|(answer, _)| answer.to_string()).collect();
        let width = flags.iter().map(|flag| flag.chars().count()).max().unwrap_or(0);
        for (flag, (_, meaning)) in flags.iter().zip(&self.choices) {
            write!(f, "\n  {flag:<width$}  {meaning}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Question {}
