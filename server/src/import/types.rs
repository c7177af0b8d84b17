//! A column's type and how its values are written for it. A new table's column gets a type only if that loses no information; `check` handles types that are given.

use anyhow::Result;

use super::check::SECOND_DIGITS_MAX;
use super::date::{Calendar, Date, DateOrder, read_time};
use super::elements::{Element, elements, fields, replaced};
use super::hstore;
use super::json::{DuplicateKeys, without_duplicates};
use super::names::NAME_BYTES_MAX;
use super::number::{Decimal, Number, not_finite};
use super::options::{Answer, Question, Reading};
use super::profile::{Column, Dates, Example, Fit, Numbers, is_gap};
use super::row::{Cell, Form};
use super::serial::{self, Epoch};
use super::workbook::Formulas;

/// Last words of the names of columns whose values are identifiers, even if they are written like `1.10` or `555 100`.
const IDENTIFIER_NAMES: [&str; 8] = ["version", "release", "phone", "telephone", "telefon", "tel", "fax", "ip"];

/// What a type asks of a value's text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    /// Whole numbers.
    Integer,
    /// Exact numbers, with this scale.
    Numeric(Option<i64>),
    /// `real`.
    Real,
    /// `double precision`.
    Double,
    /// Dates, with or without a time.
    Date,
    /// Times of day and intervals.
    Time,
    /// Strings, which the server truncates to so many bytes without an error.
    Text(Option<usize>),
    /// `json` and `jsonb`.
    Json,
    /// Nothing that is known here: the server judges.
    Other,
}

impl Family {
    /// The family of a type, by the type's name in SQL.
    pub fn of(sql: &str) -> Self {
        let modifiers = modifiers(sql);
        match sql.split('(').next().unwrap_or_default().trim().to_lowercase().as_str() {
            _ if sql.ends_with(']') => Family::Other,
            "smallint" | "integer" | "bigint" | "int" | "int2" | "int4" | "int8" | "smallserial" | "serial" | "bigserial" => {
                Family::Integer
            }
            "numeric" | "decimal" | "dec" => Family::Numeric(modifiers.first().map(|_| modifiers.get(1).copied().unwrap_or(0))),
            "money" => Family::Numeric(Some(2)),
            "float" if modifiers.first().is_some_and(|bits| *bits <= 24) => Family::Real,
            "real" | "float4" => Family::Real,
            "double precision" | "float8" | "float" => Family::Double,
            "text" | "varchar" | "character varying" | "char" | "character" | "bpchar" | "citext" => Family::Text(None),
            "name" => Family::Text(Some(NAME_BYTES_MAX)),
            "\"char\"" => Family::Text(Some(1)),
            "json" | "jsonb" => Family::Json,
            name => match name.split(' ').next().unwrap_or_default() {
                "date" | "timestamp" | "timestamptz" => Family::Date,
                "time" | "timetz" | "interval" => Family::Time,
                _ => Family::Other,
            },
        }
    }
}

/// The numbers in a type's parentheses.
pub(crate) fn modifiers(sql: &str) -> Vec<i64> {
    sql.split(['(', ')']).nth(1).unwrap_or_default().split(',').filter_map(|number| number.trim().parse().ok()).collect()
}

/// A value that cannot be written as its column's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Misfit;

/// How values are written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Convert {
    /// As they are.
    Text,
    /// As SQL writes numbers.
    Number {
        /// What stands before the fraction.
        decimal: Decimal,
        /// What may stand beside it.
        unit: String,
        /// Rounded to whole numbers.
        whole: bool,
    },
    /// As SQL writes dates.
    Date(DateOrder, Calendar),
    /// The same, from a spreadsheet's serial numbers.
    Serial(Decimal, Epoch),
    /// As SQL writes times of day.
    Time,
    /// As JSON.
    Json,
    /// As JSON with one value for each key.
    JsonWithoutDuplicates(DuplicateKeys),
    /// As an array or a range whose elements are converted.
    Elements(Box<Typed>),
    /// As a row whose fields are converted.
    Fields(Vec<Typed>),
    /// As an `hstore` with one value for each key.
    HstoreWithoutDuplicates(DuplicateKeys),
}

impl Typed {
    /// A value for SQL; `None`: there is none.
    ///
    /// # Errors
    /// If it cannot be read so.
    pub fn value(&self, cell: &Cell, null: &[String]) -> Result<Option<String>, Misfit> {
        let text = cell.text.trim();
        let is_verbatim = self.convert == Convert::Text && !self.gaps;
        let is_empty = if is_verbatim { cell.text.is_empty() && cell.form != Form::Verbatim } else { text.is_empty() };
        let nothing = cell.form != Form::Text && (is_empty || (self.gaps && is_gap(text)));
        if nothing || null.iter().any(|null| null == text) {
            return Ok(None);
        }
        let value = match &self.convert {
            Convert::Text if is_verbatim => Some(cell.text.clone()),
            Convert::Text => Some(text.to_owned()),
            Convert::Number { decimal, unit, whole } => match Number::of_cell(cell, *decimal, unit) {
                Some(number) => Some(if *whole { number.rounded() } else { number.plain }),
                None => not_finite(text).map(str::to_owned),
            },
            Convert::Date(order, calendar) => Date::read_in(text, *order, *calendar).map(|date| date.iso),
            Convert::Serial(decimal, epoch) => Number::of_cell(cell, *decimal, "").and_then(|number| from_serial(&number, *epoch)),
            Convert::Time => read_time(text).map(|(time, _)| time),
            Convert::Json | Convert::JsonWithoutDuplicates(_) if cell.form == Form::Text => {
                Some(serde_json::Value::String(cell.text.clone()).to_string())
            }
            Convert::Json => Some(text.to_owned()),
            Convert::JsonWithoutDuplicates(which) => Some(without_duplicates(text, *which).unwrap_or_else(|| text.to_owned())),
            Convert::Elements(typed) => Some(replaced(text, elements(text).into_iter().map(|element| (typed.part(&element), element)))),
            Convert::Fields(all) => {
                let converted = |(typed, field): (&Typed, Option<Element>)| field.map(|field| (typed.part(&field), field));
                Some(replaced(text, all.iter().zip(fields(text)).filter_map(converted)))
            }
            Convert::HstoreWithoutDuplicates(which) => Some(hstore::without_duplicates(text, *which).unwrap_or_else(|| text.to_owned())),
        };
        value.map(Some).ok_or(Misfit)
    }

    /// Whether values go to the server as they are written.
    pub(crate) fn keeps_text(&self) -> bool {
        matches!(self.convert, Convert::Text | Convert::Json)
    }

    /// An element or a field for SQL; `None`: it stays as it is.
    fn part(&self, part: &Element) -> Option<String> {
        if self.keeps_text() { None } else { self.value(&Cell { text: part.text.clone(), form: Form::Verbatim }, &[]).ok().flatten() }
    }
}

/// The day of a spreadsheet's number.
fn from_serial(number: &Number, epoch: Epoch) -> Option<String> {
    serial::date(number.plain.parse().ok()?, epoch)
}

/// A type with all that goes with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Typed {
    /// Its name in SQL.
    pub sql: String,
    /// How values are written for it.
    pub convert: Convert,
    /// Words such as n/a are no value.
    pub gaps: bool,
    /// What people should know.
    pub notes: Vec<String>,
}

/// What the whole file says about numbers and dates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Conventions {
    /// In numbers.
    pub decimal: Decimal,
    /// In dates.
    pub order: DateOrder,
    /// In serial dates.
    pub epoch: Epoch,
    /// Commas separate the file's fields.
    pub is_comma_separated: bool,
    /// Spaces around unquoted fields are dropped.
    pub is_padded: bool,
}

/// A column that is given a type.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'c> {
    /// What it holds.
    pub column: &'c Column,
    /// Its name in the table.
    pub name: &'c str,
    /// How its numbers and dates are written.
    pub conventions: Conventions,
    /// Rows that are no data.
    pub left_out: &'c [u64],
    /// "line" or "row".
    pub unit: &'c str,
    /// What the user has said.
    pub reading: &'c Reading,
}

impl Subject<'_> {
    /// The type `sql`, with notes on the values that become NULL or have outer spaces.
    pub fn typed(&self, sql: &str, convert: Convert) -> Typed {
        let gaps = !matches!(Family::of(sql), Family::Text(_) | Family::Json | Family::Other) || matches!(sql, "boolean" | "uuid");
        // In an array only NULL is no value, and the server refuses other words.
        let words = self.column.gaps.iter().filter(|_| !self.column.is_nested);
        let notes = words.map(|(word, (times, _))| match gaps {
            true => format!("\"{word}\" is no value ({times} times)"),
            false => format!("\"{word}\" is a text like others ({times} times; --null '{word}' makes it no value)"),
        });
        let mut notes: Vec<String> = notes.collect();
        if !gaps && convert == Convert::Text && self.column.spaces > 0 {
            let how = if self.conventions.is_padded { "without" } else { "with the" };
            notes.push(format!("{how} spaces around {} values", self.column.spaces));
        }
        Typed { sql: sql.into(), convert, gaps, notes }
    }

    /// A type of numbers, with notes on the unit that is dropped and on unusual signs.
    pub(crate) fn typed_numbers(&self, sql: &str) -> Typed {
        let whole = Family::of(sql) == Family::Integer;
        let mut typed = self.typed(sql, Convert::Number { decimal: self.conventions.decimal, unit: self.column.unit.clone(), whole });
        typed.notes.extend(self.units().iter().map(|(unit, example)| format!("without \"{unit}\": {}", self.place(example))));
        typed.notes.extend(self.numbers().accounting_sign.iter().map(|(_, example)| format!("negative: {}", self.place(example))));
        typed
    }

    /// A type of dates, with notes on centuries and offsets.
    ///
    /// # Errors
    /// If the century of a two-digit year is open. `--date-order` settles the years on which spreadsheets and PostgreSQL agree.
    pub(crate) fn typed_dates(&self, sql: &str) -> Result<Typed, Question> {
        let (dates, order, calendar) = (self.dates(), self.conventions.order, self.reading.calendar());
        let read = |text: &str, first_year| Date::read_in(text, order, Calendar { first_year, ..calendar });
        let open = dates.disputed_year.as_ref().or(dates.short_year.as_ref().filter(|_| self.reading.date_order.is_none()));
        if let Some(example) = open.filter(|_| self.reading.first_year.is_none()) {
            let mut question = Question::new(format!("Column {} has years without a century, {}", self.name, self.place(example)));
            for first_year in [1930, 1900, 2000] {
                if let Some(date) = read(&example.1, first_year) {
                    question =
                        question.or(Answer::FirstYear(first_year), format!("{first_year} to {}: it is {}", first_year + 99, date.iso));
                }
            }
            return Err(question);
        }
        let mut typed = self.typed(sql, Convert::Date(order, calendar));
        if dates.short_year.is_some() {
            typed.notes.push(format!("two-digit years are {} to {}", calendar.first_year, calendar.first_year + 99));
        }
        typed.notes.extend(dates.local.iter().map(|local| format!("offsets are not stored: {}", self.place(local))));
        Ok(typed)
    }

    /// Without the rows that are no data.
    pub fn fit(&self, fit: &Fit) -> Fit {
        fit.without(self.left_out)
    }

    /// The column read as numbers.
    pub fn numbers(&self) -> &Numbers {
        &self.column.numbers[self.conventions.decimal as usize]
    }

    /// The column read as dates.
    pub fn dates(&self) -> &Dates {
        &self.column.dates[self.conventions.order as usize]
    }

    /// The answer that gives the column a type.
    pub(crate) fn keep_as(&self, ty: &str) -> Answer {
        Answer::Type(self.name.to_owned(), ty.to_owned())
    }

    /// A value and its row, for messages.
    pub fn place(&self, (row, text): &Example) -> String {
        format!("{} {row}: \"{text}\"", self.unit)
    }

    fn is_loaded(&self, (row, _): &Example) -> bool {
        !self.left_out.contains(row)
    }

    /// The units beside the numbers, with an example each.
    pub fn units(&self) -> Vec<(&String, &Example)> {
        self.numbers().units.iter().filter(|(unit, example)| !unit.is_empty() && self.is_loaded(example)).collect()
    }

    /// Describes a number with a unit and one without. The name of the column may give the unit, but `0.3` among percentages is still open.
    pub(crate) fn partial_unit(&self) -> Option<String> {
        let bare = self.numbers().units.get("").filter(|example| self.is_loaded(example))?;
        let (_, with) = self.units().into_iter().find(|(unit, _)| **unit != self.column.unit || *unit == "%")?;
        Some(format!("{} beside {}", self.place(with), self.place(bare)))
    }

    /// An example and its date, if all values are numbers of five digits, as a spreadsheet's dates from 1927 to 2173 are.
    pub(crate) fn serial_date(&self) -> Option<(&Example, String)> {
        let numbers = self.numbers();
        let are_plain = self.fit(&numbers.fit).misfits == 0 && self.column.not_finite.is_none() && self.units().is_empty();
        let example = numbers.units.get("").filter(|_| are_plain && numbers.digits == Some((5, 5)) && !numbers.negative)?;
        let number = [self.conventions.decimal, Decimal::Point].into_iter().find_map(|decimal| Number::read(&example.1, decimal, ""))?;
        Some((example, from_serial(&number, self.conventions.epoch)?))
    }

    /// What is wrong with the first cell that holds an error, and where it is.
    pub(crate) fn error_cell(&self) -> Option<(&'static str, &Example)> {
        let (form, example) = self.column.errors.as_ref().filter(|(_, example)| self.is_loaded(example))?;
        Some((if *form == Form::InvalidDate { "a date outside the spreadsheet's calendar" } else { "a formula that failed" }, example))
    }

    /// Refuses formulas that were never calculated.
    pub(crate) fn check_formulas(&self) -> Result<(), Question> {
        let Some(row) = self.column.uncalculated.filter(|row| !self.left_out.contains(row)) else { return Ok(()) };
        let about = format!("Column {} has a formula that seems never to have been calculated, {} {row}.", self.name, self.unit);
        let question = Question::new(format!("{about} Recalculate and save the workbook in a spreadsheet, or say what such formulas hold"));
        let question = question.or(Answer::Formulas(Formulas::Empty), "no value");
        Err(question.or(Answer::Formulas(Formulas::Stored), "zero if the workbook stores that, otherwise no value"))
    }

    /// The type that holds all values.
    ///
    /// # Errors
    /// A [`Question`] if nearly all are of one type, or if they may not be what they look like.
    pub(crate) fn infer(&self) -> Result<Typed> {
        let column = self.column;
        self.check_formulas()?;
        if let Some((problem, error)) = self.error_cell() {
            let question = Question::new(format!("Column {} has {problem}, {}", self.name, self.place(error)));
            return Err(question.or(Answer::Null(error.1.clone()), "no value").or(self.keep_as("text"), "text as it is").into());
        }
        if column.json > 0 {
            return Ok(self.typed("jsonb", Convert::Json));
        }
        let kinds: [(&str, Fit); 5] = [
            ("numbers", self.fit(&self.numbers().fit)),
            ("dates", self.fit(&self.dates().fit)),
            ("true and false", self.fit(&column.booleans)),
            ("times", self.fit(&column.times.0)),
            ("UUIDs", self.fit(&column.uuids)),
        ];
        let (kind, best) = kinds.iter().max_by_key(|(_, fit)| fit.fits).map_or(("", Fit::default()), |(kind, fit)| (*kind, fit.clone()));
        let values = best.fits + best.misfits;
        if best.fits == 0 || best.fits * 3 < values * 2 || (best.misfits > 0 && best.fits < 2) || (kind == "numbers" && column.strings > 0)
        {
            return Ok(self.text());
        }
        if let Some(example) = self.needs_text(kind) {
            let mut text = self.text();
            text.notes.push(format!("text, because of {}", self.place(example)));
            return Ok(text);
        }
        if let Some(stray) = best.examples.first().filter(|_| best.misfits > 0) {
            let question =
                Question::new(format!("Column {} holds {kind}, but for {} of {values}: {}", self.name, best.misfits, self.place(stray)));
            let question = question.or(self.keep_as("text"), "text as it is").or(Answer::Null(stray.1.clone()), "no value");
            return Err(question.or(Answer::Skip(stray.0), "the whole row is left out").into());
        }
        match kind {
            "numbers" => self.number(),
            "dates" => self.date(),
            "times" => Ok(self.typed(if column.times.1 { "interval" } else { "time" }, Convert::Time)),
            "UUIDs" => Ok(self.typed("uuid", Convert::Text)),
            _ => Ok(self.typed("boolean", Convert::Text)),
        }
    }

    fn text(&self) -> Typed {
        self.typed("text", Convert::Text)
    }

    /// A value that looks like one of this kind, and would lose information as one.
    fn needs_text(&self, kind: &str) -> Option<&Example> {
        let (numbers, (second_digits, precise)) = (self.numbers(), &self.column.second_digits);
        match kind {
            "numbers" => {
                let is_identifier = is_identifier_name(self.name) || self.column.holds_addresses();
                let formatted = numbers.grouped.as_ref().or(numbers.fraction.as_ref()).or(self.column.either_decimal.as_ref());
                // `(1)`, `(2)`, `(3)` are references and `10-`, `20-` open ranges, not negative amounts.
                let are_whole = numbers.fraction.is_none() && self.units().is_empty();
                let references = numbers.accounting_sign.as_ref().filter(|(count, _)| *count == numbers.fit.fits && are_whole);
                numbers.code.as_ref().or(formatted.filter(|_| is_identifier)).or(references.map(|(_, example)| example))
            }
            "dates" if self.name.ends_with("version") => self.dates().short_year.as_ref(),
            "times" if self.column.two_part_duration.is_some() => self.column.two_part_duration.as_ref(),
            "dates" | "times" => (*second_digits > SECOND_DIGITS_MAX).then_some(precise),
            _ => None,
        }
    }

    fn number(&self) -> Result<Typed> {
        let numbers = self.numbers();
        let is_bigint = numbers.fraction.is_none() && !numbers.beyond_bigint && self.column.not_finite.is_none();
        let sql = if is_bigint { "bigint" } else { "numeric" };
        let or_text = |about: String| Question::new(format!("Column {} {about}", self.name)).or(self.keep_as("text"), "text as it is");
        if let Some(cut) = &numbers.cut {
            let about = format!("Column {} has numbers that a spreadsheet has probably cut, {}", self.name, self.place(cut));
            return Err(Question::new(about).or(self.keep_as("numeric"), "as they are").or(self.keep_as("text"), "text as it is").into());
        }
        if let Some(grouped) = numbers.grouped.as_ref().filter(|_| numbers.may_be_identifiers()) {
            let question = or_text(format!("has groups of digits, as identifiers and amounts have, {}", self.place(grouped)));
            return Err(question.or(self.keep_as(sql), "numbers with thousands separators").into());
        }
        if let Some([one, other]) = numbers.equal_spellings.as_ref().filter(|both| both.iter().all(|value| self.is_loaded(value))) {
            let question = or_text(format!("has values that are equal only as numbers, {} and {}", self.place(one), self.place(other)));
            return Err(question.or(self.keep_as(sql), "numbers").into());
        }
        let lists = self.column.lists.ambiguous(self.conventions.decimal, self.conventions.is_comma_separated);
        if let Some(list) = lists.filter(|_| self.reading.decimal.is_none()) {
            let question = or_text(format!("has numbers with commas, which may be lists, {}", self.place(list)));
            return Err(question.or(self.keep_as(sql), "each value is one number").into());
        }
        let named_date = ["date", "datum", "fecha", "day"].iter().any(|word| self.name.contains(word));
        if let Some((example, day)) = self.serial_date().filter(|_| named_date) {
            let about = format!("Column {} is named like a date and holds numbers like those of a spreadsheet's dates", self.name);
            let question = Question::new(format!("{about}, {}", self.place(example)));
            let dates = self.keep_as(if numbers.broken.is_some() { "timestamp" } else { "date" });
            return Err(question.or(dates, format!("{} is {day}", example.1)).or(self.keep_as(sql), "numbers").into());
        }
        if let [(_, one), (_, other), ..] = self.units()[..] {
            return Err(or_text(format!("has numbers in different units, {} and {}", self.place(one), self.place(other))).into());
        }
        if let Some(examples) = self.partial_unit() {
            let question = or_text(format!("has numbers with and without a unit, {examples}"));
            return Err(question.or(self.keep_as(sql), "all are in that unit, which is dropped").into());
        }
        Ok(self.typed_numbers(sql))
    }

    fn date(&self) -> Result<Typed> {
        let [days, moments, instants] = self.dates().kinds;
        if instants > 0 && days + moments > 0 {
            let question = Question::new(format!("Column {} has times with an offset and others without", self.name));
            let question = question.or(self.keep_as("timestamptz"), "those without one are in the time zone of the session");
            return Err(question.or(self.keep_as("text"), "text as it is").into());
        }
        let sql = if instants > 0 {
            "timestamptz"
        } else if moments > 0 {
            "timestamp"
        } else {
            "date"
        };
        Ok(self.typed_dates(sql).map_err(|question| question.or(self.keep_as("text"), "text as it is"))?)
    }
}

/// Whether a column's name says that it holds identifiers.
pub(crate) fn is_identifier_name(name: &str) -> bool {
    name.rsplit('_').find(|word| !matches!(*word, "number" | "no" | "nr")).is_some_and(|word| IDENTIFIER_NAMES.contains(&word))
}
