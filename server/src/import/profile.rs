//! What all rows of a file hold, column by column: counts and a few examples, whatever the file's size.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use anyhow::Result;

use super::date::{Date, DateOrder, Kind, read_time};
use super::file::{Form as FileForm, Input};
use super::layout::Layout;
use super::number::{Decimal, Number};
use super::options::Reading;
use super::row::{Cell, Form, Row};
use super::sum::Sum;

/// Examples of each kind that are kept.
const EXAMPLES_MAX: usize = 8;
/// Blank rows whose numbers are kept.
const BLANK_MAX: usize = 20;
/// A way to read a column is given up when so many values in a row did not fit and none did.
const HOPELESS: u64 = 2000;

/// Words that say that there is no value.
const GAPS: [&str; 8] = ["n/a", "na", "null", "none", "nil", "\\n", "n.a.", "missing"];
/// What spreadsheets show where a formula failed.
const ERRORS: [&str; 8] = ["#n/a", "#div/0!", "#ref!", "#value!", "#name?", "#num!", "#null!", "#error!"];
/// What a row of totals begins with.
const TOTALS: [&str; 12] =
    ["total", "totals", "grand total", "sum", "summe", "gesamt", "gesamtsumme", "insgesamt", "total général", "totale", "suma", "итого"];

/// Whether a word says that there is no value.
pub fn is_gap(text: &str) -> bool {
    GAPS.iter().chain(&ERRORS).any(|word| text.eq_ignore_ascii_case(word))
}

fn is_error(cell: &Cell) -> bool {
    cell.form == Form::Error || ERRORS.iter().any(|word| cell.text.trim().eq_ignore_ascii_case(word))
}

/// A value and the row where it stands.
pub type Example = (u64, String);

/// How a column's values fit one way to read them.
#[derive(Clone, Debug, Default)]
pub struct Fit {
    /// Values that do.
    pub fits: u64,
    /// Values that do not, and the first of them.
    pub misfits: u64,
    /// Examples of those.
    pub examples: Vec<Example>,
}

impl Fit {
    fn count(&mut self, fits: bool, at: u64, text: &str) {
        if fits {
            self.fits += 1;
            return;
        }
        self.misfits += 1;
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push((at, text.to_owned()));
        }
    }

    fn is_hopeless(&self) -> bool {
        self.fits == 0 && self.misfits > HOPELESS
    }

    /// Without the values of these rows.
    pub fn without(&self, rows: &[u64]) -> Fit {
        let examples: Vec<Example> = self.examples.iter().filter(|(row, _)| !rows.contains(row)).cloned().collect();
        Fit { fits: self.fits, misfits: self.misfits - (self.examples.len() - examples.len()) as u64, examples }
    }
}

/// A column read as numbers.
#[derive(Clone, Debug, Default)]
pub struct Numbers {
    /// How many are.
    pub fit: Fit,
    /// One that is written with a fraction, and one that is no whole number.
    pub fraction: Option<Example>,
    /// See there.
    pub broken: Option<Example>,
    /// Most digits behind the point, without zeros at the end, and a value that has them.
    pub scale: (usize, Example),
    /// Most digits that count, and a value that has them.
    pub significant: (usize, Example),
    /// Most digits in front of the point.
    pub digits: usize,
    /// One that looks like a code: zeros in front, a plus sign.
    pub code: Option<Example>,
    /// One whose digits an exponent hides, or that has more than a spreadsheet keeps.
    pub cut: Option<Example>,
    /// What stands beside them, with an example each.
    pub units: BTreeMap<String, Example>,
    /// All rows so far together.
    sum: Sum,
}

/// A column read as dates.
#[derive(Clone, Debug, Default)]
pub struct Dates {
    /// How many are.
    pub fit: Fit,
    /// Days, days with times, and those with an offset.
    pub kinds: [u64; 3],
    /// One with a time that is not midnight, and one with an offset.
    pub timed: Option<Example>,
    /// See there.
    pub offset: Option<Example>,
    /// The earliest and the latest year.
    years: Option<(u32, u32)>,
}

impl Dates {
    /// How many years lie between the earliest and the latest.
    pub fn spread(&self) -> u32 {
        self.years.map_or(0, |(earliest, latest)| latest - earliest)
    }
}

/// A column.
#[derive(Clone, Debug, Default)]
pub struct Column {
    /// Its name in the file.
    pub name: String,
    /// A unit that the name tells.
    pub unit: String,
    /// Cells with something in them.
    pub filled: u64,
    /// With a decimal point, and with a decimal comma.
    pub numbers: [Numbers; 2],
    /// A number that these two read differently.
    pub either_decimal: Option<Example>,
    /// With the day first, with the month first, and with the year first.
    pub dates: [Dates; 3],
    /// A date that the first two read differently.
    pub either_order: Option<Example>,
    /// A date that has another year if the year comes first.
    pub either_year: Option<Example>,
    /// true and false.
    pub booleans: Fit,
    /// Times of day; `true`: some are longer than a day.
    pub times: (Fit, bool),
    /// 32 hexadecimal digits in five groups.
    pub uuids: Fit,
    /// Lists and objects of JSON.
    pub json: u64,
    /// Strings that are no numbers whatever they look like.
    pub strings: u64,
    /// Words that say that there is no value.
    pub gaps: BTreeMap<String, (u64, u64)>,
    /// Failed formulas.
    pub errors: Option<Example>,
    /// Values with spaces around them.
    pub spaces: u64,
    /// An example for people.
    pub example: String,
}

/// A last row that begins like one of totals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Totals {
    /// Where.
    pub row: u64,
    /// Numbers in it, and how many of them are the sum of those above.
    pub numbers: usize,
    /// See there.
    pub sums: usize,
}

/// All that was counted.
#[derive(Clone, Debug, Default)]
pub struct Profile {
    /// The columns.
    pub columns: Vec<Column>,
    /// Rows with something in them.
    pub rows: u64,
    /// Blank rows: how many, and the first of them.
    pub blank: (u64, Vec<u64>),
    /// The first row of data.
    pub first: Row,
    /// A row that ends before the last column, and one that has more.
    pub short: Option<Example>,
    /// See there.
    pub long: Option<Example>,
    /// A last row of totals.
    pub totals: Option<Totals>,
}

/// Which rows are data.
pub fn is_data(row: &Row, layout: &Layout, reading: &Reading) -> bool {
    row.number > layout.header && !reading.skip.contains(&row.number) && row.filled() > 0 && !row.text(0).starts_with("```")
}

impl Profile {
    /// Looks at all rows.
    pub fn of(input: &mut Input, layout: &Layout, reading: &Reading) -> Result<Self> {
        let is_text = matches!(input.form, FileForm::Table { .. });
        let mut profile = Profile::default();
        for name in &layout.names {
            profile.add_column(name);
        }
        input.each(&mut |row| {
            if is_data(row, layout, reading) {
                profile.take(row, reading, is_text);
            } else if row.number > layout.header && row.filled() == 0 {
                profile.blank.0 += 1;
                if profile.blank.1.len() < BLANK_MAX {
                    profile.blank.1.push(row.number);
                }
            }
            Ok(ControlFlow::Continue(()))
        })?;
        // Objects may have names that the first ones lack.
        for (column, name) in profile.columns.iter_mut().zip(&input.names) {
            column.name.clone_from(name);
        }
        Ok(profile)
    }

    fn add_column(&mut self, name: &str) {
        self.columns.push(Column { name: name.to_owned(), unit: unit(name), ..Column::default() });
    }

    fn take(&mut self, row: &Row, reading: &Reading, is_text: bool) {
        self.rows += 1;
        if self.rows == 1 {
            self.first = row.clone();
        }
        let shown = || (0..row.cells.len().min(5)).map(|at| row.text(at)).collect::<Vec<_>>().join(", ");
        if is_text && row.cells.len() < self.columns.len() && self.short.is_none() {
            self.short = Some((row.number, shown()));
        }
        if is_text && row.width() > self.columns.len() && self.long.is_none() {
            self.long = Some((row.number, shown()));
        }
        while !is_text && self.columns.len() < row.cells.len() {
            self.add_column("");
        }
        self.totals = self.totals_in(row);
        for (column, cell) in self.columns.iter_mut().zip(&row.cells) {
            column.take(row.number, cell, reading);
        }
    }

    fn totals_in(&self, row: &Row) -> Option<Totals> {
        let first = row.cells.iter().map(|cell| cell.text.trim()).find(|text| !text.is_empty())?;
        let word = first.trim_end_matches(':').to_lowercase();
        if !TOTALS.contains(&word.as_str()) {
            return None;
        }
        let (mut numbers, mut sums) = (0, 0);
        for (column, cell) in self.columns.iter().zip(&row.cells) {
            let read = [Decimal::Point, Decimal::Comma].map(|decimal| Number::read(&cell.text, decimal, &column.unit));
            if read.iter().any(Option::is_some) {
                numbers += 1;
                let is_sum = |(number, numbers): (&Option<Number>, &Numbers)| number.as_ref().is_some_and(|n| numbers.sum.is(&n.plain));
                sums += usize::from(read.iter().zip(&column.numbers).any(is_sum));
            }
        }
        Some(Totals { row: row.number, numbers, sums })
    }
}

/// The unit in a name such as `weight (kg)`, `weight_kg` or `Price €`.
fn unit(name: &str) -> String {
    let name = name.trim().trim_end_matches([')', ']']);
    let last = name.rsplit(['(', '[', '_', ' ', '/']).next().unwrap_or_default().trim();
    let is_unit = last.len() < name.len() && last.chars().count() <= 4 && !last.starts_with(|c: char| c.is_numeric());
    if is_unit { last.to_owned() } else { String::new() }
}

fn is_uuid(text: &str) -> bool {
    text.len() == 36
        && text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}

impl Column {
    fn take(&mut self, at: u64, cell: &Cell, reading: &Reading) {
        let text = cell.text.trim();
        if (cell.form != Form::Text && text.is_empty()) || reading.null.iter().any(|null| null == text) {
            return;
        }
        self.filled += 1;
        self.spaces += u64::from(text.len() < cell.text.len());
        if self.example.is_empty() {
            text.clone_into(&mut self.example);
        }
        if is_error(cell) {
            self.errors.get_or_insert_with(|| (at, text.to_owned()));
            return;
        }
        if cell.form != Form::Text && is_gap(text) {
            self.gaps.entry(text.to_owned()).or_insert((0, at)).0 += 1;
            return;
        }
        self.json += u64::from(cell.form == Form::Json);
        self.strings += u64::from(cell.form == Form::Text);
        self.take_number(at, cell, text);
        self.take_date(at, text);
        let booleans = cell.form != Form::Text && (text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false"));
        self.booleans.count(booleans, at, text);
        let time = read_time(text);
        self.times.1 |= time.as_ref().is_some_and(|(_, long)| *long);
        self.times.0.count(time.is_some(), at, text);
        self.uuids.count(is_uuid(text), at, text);
    }

    fn take_number(&mut self, at: u64, cell: &Cell, text: &str) {
        let read = |decimal, numbers: &Numbers, unit: &str| {
            let may_be = cell.form == Form::Written || (cell.form == Form::Number && decimal == Decimal::Point);
            (may_be && !numbers.fit.is_hopeless()).then(|| Number::read(text, decimal, unit)).flatten()
        };
        let point = read(Decimal::Point, &self.numbers[0], &self.unit);
        let plain = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
        let comma = if plain && cell.form == Form::Written { point.clone() } else { read(Decimal::Comma, &self.numbers[1], &self.unit) };
        if let (Some(point), Some(comma)) = (&point, &comma)
            && point.plain != comma.plain
        {
            self.either_decimal.get_or_insert_with(|| (at, text.to_owned()));
        }
        for (numbers, number) in self.numbers.iter_mut().zip([point, comma]) {
            numbers.fit.count(number.is_some(), at, text);
            if let Some(number) = number {
                numbers.take(&number, (at, text), cell.form == Form::Number);
            }
        }
    }

    fn take_date(&mut self, at: u64, text: &str) {
        let read = |order, dates: &Dates| if dates.fit.is_hopeless() { None } else { Date::read(text, order) };
        let read = [DateOrder::Dmy, DateOrder::Mdy, DateOrder::Ymd].map(|order| read(order, &self.dates[order as usize]));
        if let [day, month, Some(first)] = &read
            && [day, month].into_iter().flatten().any(|last| last.year != first.year)
        {
            self.either_year.get_or_insert_with(|| (at, text.to_owned()));
        }
        if let [Some(day), Some(month), _] = &read
            && day.iso != month.iso
        {
            self.either_order.get_or_insert_with(|| (at, text.to_owned()));
        }
        for (dates, date) in self.dates.iter_mut().zip(read) {
            dates.fit.count(date.is_some(), at, text);
            if let Some(date) = date {
                let (earliest, latest) = dates.years.unwrap_or((date.year, date.year));
                dates.years = Some((earliest.min(date.year), latest.max(date.year)));
                let example = || (at, text.to_owned());
                if date.kind != Kind::Date && !date.iso.contains(" 00:00:00") {
                    dates.timed.get_or_insert_with(example);
                }
                if date.kind == Kind::Instant {
                    dates.offset.get_or_insert_with(example);
                }
                dates.kinds[match date.kind {
                    Kind::Date => 0,
                    Kind::Timestamp => 1,
                    Kind::Instant => 2,
                }] += 1;
            }
        }
    }
}

impl Numbers {
    fn take(&mut self, number: &Number, (at, text): (u64, &str), computed: bool) {
        let example = || (at, text.to_owned());
        let whole = number.whole().trim_start_matches('-').len();
        // Spreadsheets keep fifteen digits.
        if number.cut || (computed && whole > 15) {
            self.cut.get_or_insert_with(example);
        }
        if number.code {
            self.code.get_or_insert_with(example);
        }
        if number.fraction > 0 {
            self.fraction.get_or_insert_with(example);
        }
        if !number.is_whole() {
            self.broken.get_or_insert_with(example);
        }
        let fraction = number.plain.split_once('.').map_or(0, |(_, fraction)| fraction.trim_end_matches('0').len());
        if fraction > self.scale.0 {
            self.scale = (fraction, example());
        }
        if number.significant() > self.significant.0 {
            self.significant = (number.significant(), example());
        }
        self.digits = self.digits.max(whole);
        if !self.units.contains_key(&number.unit) && self.units.len() < EXAMPLES_MAX {
            self.units.insert(number.unit.clone(), example());
        }
        self.sum.add(&number.plain);
    }
}
