//! What all rows of a file hold, column by column: counts and a few examples, whatever the file's size.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use anyhow::Result;

use super::date::{Date, DateOrder, Kind, read_time, second_digits};
use super::elements::{elements, fields};
use super::file::{Form as FileForm, Input};
use super::hstore;
use super::json::duplicate_key;
use super::layout::{Layout, is_fence};
use super::lists::Lists;
use super::number::{Decimal, Number, not_finite};
use super::options::{self, Reading};
use super::row::{Cell, Form, Row};
use super::second_table::SecondTable;
use super::sum::Sum;

/// Examples of each kind that are kept.
const EXAMPLES_MAX: usize = 8;
/// Different numbers of a column whose spellings are compared.
const SPELLINGS_MAX: usize = 2000;
/// Fields of a composite type, at most.
const FIELDS_MAX: usize = 1600;
/// Blank rows whose numbers are kept.
const BLANK_MAX: usize = 20;
/// A way to read a column is given up when so many values in a row did not fit and none did.
const HOPELESS: u64 = 2000;

/// Digits that `real` and `double precision` always keep.
const REAL_DIGITS: usize = 6;
const DOUBLE_DIGITS: usize = 15;

/// Words that say that there is no value.
const GAPS: [&str; 8] = ["n/a", "na", "null", "none", "nil", "\\n", "n.a.", "missing"];
/// What spreadsheets show where a formula failed.
const ERRORS: [&str; 15] = [
    "#spill!",
    "#calc!",
    "#field!",
    "#blocked!",
    "#connect!",
    "#unknown!",
    "#getting_data",
    "#n/a",
    "#div/0!",
    "#ref!",
    "#value!",
    "#name?",
    "#num!",
    "#null!",
    "#error!",
];
/// What a row of totals begins with.
const TOTALS: [&str; 12] =
    ["total", "totals", "grand total", "sum", "summe", "gesamt", "gesamtsumme", "insgesamt", "total général", "totale", "suma", "итого"];

/// Whether a word says that there is no value.
pub(crate) fn is_gap(text: &str) -> bool {
    GAPS.iter().chain(&ERRORS).any(|word| text.eq_ignore_ascii_case(word))
}

fn is_error(cell: &Cell) -> bool {
    matches!(cell.form, Form::Error | Form::InvalidDate) || ERRORS.iter().any(|word| cell.text.trim().eq_ignore_ascii_case(word))
}

/// A value and the row where it stands.
pub(crate) type Example = (u64, String);

/// How a column's values fit one way to read them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fit {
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
pub(crate) struct Numbers {
    /// How many are.
    pub fit: Fit,
    /// One that is written with a fraction, and one that is no whole number.
    pub fraction: Option<Example>,
    /// See there.
    pub broken: Option<Example>,
    /// The smallest scale that holds all, and a value that needs it.
    pub scale: Option<(i64, Example)>,
    /// One that `real` would round.
    pub beyond_real: Option<Example>,
    /// One that `double precision` would round.
    pub beyond_double: Option<Example>,
    /// Some are outside the range of `bigint`.
    pub beyond_bigint: bool,
    /// The fewest and the most digits in front of the point.
    pub digits: Option<(usize, usize)>,
    /// Some are negative.
    pub negative: bool,
    /// One whose digits are grouped like those of an address or a telephone number.
    pub grouped: Option<Example>,
    /// How many are negative by parentheses or a trailing minus, and the first of them.
    pub accounting_sign: Option<(u64, Example)>,
    /// One that looks like a code: zeros in front, a plus sign.
    pub code: Option<Example>,
    /// One whose digits an exponent hides, or that has more than a spreadsheet keeps.
    pub cut: Option<Example>,
    /// What stands beside them, with an example each.
    pub units: BTreeMap<String, Example>,
    /// Two values such as `1.1` and `1.10`: equal as numbers, and different as versions or sections.
    pub equal_spellings: Option<[Example; 2]>,
    /// The digits after the point of the first values that may be such, by their number.
    spellings: BTreeMap<String, (usize, Example)>,
    /// All rows so far together.
    sum: Sum,
}

/// A column read as dates.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dates {
    /// How many are.
    pub fit: Fit,
    /// Days, days with times, and those with an offset.
    pub kinds: [u64; 3],
    /// One with a time that is not midnight, and one with an offset.
    pub timed: Option<Example>,
    /// See there.
    pub offset: Option<Example>,
    /// The first date.
    pub first: Option<Example>,
    /// One with an offset other than UTC's.
    pub local: Option<Example>,
    /// One with a two-digit year.
    pub short_year: Option<Example>,
    /// One with a year from 30 to 69, which spreadsheets put into the 20th century and PostgreSQL into the 21st.
    pub disputed_year: Option<Example>,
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
pub(crate) struct Column {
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
    /// The first failed formula or invalid date.
    pub errors: Option<(Form, Example)>,
    /// The first formula without a result.
    pub uncalculated: Option<u64>,
    /// The first infinity or NaN.
    pub not_finite: Option<Example>,
    /// Values that look like IPv4 addresses.
    addresses: u64,
    /// The most digits in a fraction of a second, and a value that has them.
    pub second_digits: (usize, Example),
    /// A value with hours and minutes that are not all zero.
    pub with_clock: Option<Example>,
    /// A value with seconds that are not zero.
    pub with_seconds: Option<Example>,
    /// A duration such as `45:10`, which may be hours and minutes, or minutes and seconds.
    pub two_part_duration: Option<Example>,
    /// A time of day with an offset or a time zone.
    pub zoned_time: Option<Example>,
    /// The bytes of the longest value, and its beginning.
    pub longest: (usize, Example),
    /// Values with spaces around them.
    pub spaces: u64,
    /// The numbers as lists.
    pub lists: Lists,
    /// The elements of its arrays and the bounds of its ranges, if the profile looks into values.
    pub elements: Option<Box<Column>>,
    /// The fields of its rows by position, if the profile looks into values.
    pub fields: Vec<Column>,
    /// The column is the `elements` of another, or one of its `fields`.
    pub is_nested: bool,
    /// A key that JSON text has twice, if the profile looks into values.
    pub duplicate_key: Option<Example>,
    /// The same for the text of an `hstore`.
    pub duplicate_hstore_key: Option<Example>,
    /// An example for people.
    pub example: String,
}

/// A last row that begins like one of totals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Totals {
    /// Where.
    pub row: u64,
    /// Numbers in it, and how many of them are the sum of those above.
    pub numbers: usize,
    /// See there.
    pub sums: usize,
}

/// All that was counted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Profile {
    /// The columns.
    pub columns: Vec<Column>,
    /// Rows with something in them.
    pub rows: u64,
    /// Blank rows: how many, and the first of them.
    pub blank: (u64, Vec<u64>),
    /// The first blank row of a text file that has a field for each column.
    pub empty: Option<u64>,
    /// The first row of data.
    pub first: Row,
    /// A row that ends before the last column, and one that has more.
    pub short: Option<Example>,
    /// See there.
    pub long: Option<Example>,
    /// A last row of totals.
    pub totals: Option<Totals>,
    /// Rows that repeat the header and are left out: how many, and the first of them.
    pub repeated: (u64, Vec<u64>),
    /// The first row that has the header's names in another order.
    pub reordered: Option<u64>,
    /// Whether another table follows.
    pub second_table: SecondTable,
    /// Arrays, ranges, rows, JSON and `hstore` in cells are taken apart.
    looks_into_values: bool,
}

/// What a row is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It is loaded.
    Data,
    /// It has nothing in it.
    Blank,
    /// It repeats the header.
    Repeated,
    /// The header, a row above it, one that a flag leaves out, or the end of a code block.
    Outside,
}

/// Which rows are data. Every object of JSON is, even an empty one.
pub(crate) fn role(row: &Row, layout: &Layout, reading: &Reading, is_json: bool) -> Role {
    // In a single column, `""` is how a missing value differs from a blank line.
    let is_quoted_null = layout.names.len() == 1 && matches!(&row.cells[..], [cell] if cell.form == Form::Verbatim);
    let is_kept = reading.empty_rows == Some(options::Totals::Keep) && row.cells.len() >= layout.names.len();
    if row.number <= layout.header || reading.leaves_out(row.number) || (layout.fenced && is_fence(row)) {
        Role::Outside
    } else if row.filled() == 0 && !is_json && !is_quoted_null && !is_kept {
        Role::Blank
    } else if layout.repeats_header(row) && reading.repeated_header != Some(options::Totals::Keep) {
        Role::Repeated
    } else {
        Role::Data
    }
}

fn count_row((count, first): &mut (u64, Vec<u64>), row: &Row) {
    *count += 1;
    if first.len() < BLANK_MAX {
        first.push(row.number);
    }
}

impl Profile {
    /// Looks at all rows, and with `looks_into_values` at the parts of their values.
    pub fn of(input: &mut Input, layout: &Layout, reading: &Reading, looks_into_values: bool) -> Result<Self> {
        let is_text = matches!(input.form, FileForm::Table { .. });
        let mut profile = Profile { looks_into_values, ..Profile::default() };
        for name in &layout.names {
            profile.add_column(name);
        }
        let is_json = matches!(input.form, FileForm::Json(..));
        input.each(&mut |row| {
            let role = role(row, layout, reading, is_json);
            if !is_json {
                profile.second_table.take(row, role, layout, !is_text);
            }
            match role {
                Role::Data => {
                    profile.reordered = profile.reordered.or_else(|| layout.reorders_header(row).then_some(row.number));
                    profile.take(row, reading, is_text);
                }
                Role::Blank => {
                    count_row(&mut profile.blank, row);
                    profile.empty = profile.empty.or((is_text && row.cells.len() >= layout.names.len()).then_some(row.number));
                }
                Role::Repeated => count_row(&mut profile.repeated, row),
                Role::Outside => {}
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
            if self.looks_into_values {
                column.take_parts(row.number, cell, reading);
            }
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
            let read = [Decimal::Point, Decimal::Comma].map(|decimal| Number::of_cell(cell, decimal, &column.unit));
            if read.iter().any(Option::is_some) {
                numbers += 1;
                let is = if cell.form == Form::Float { Sum::is_near } else { Sum::is };
                let is_sum = |(number, numbers): (&Option<Number>, &Numbers)| number.as_ref().is_some_and(|n| is(&numbers.sum, &n.plain));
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

fn is_address(text: &str) -> bool {
    text.len() <= 15 && text.split('.').all(|part| part.parse::<u8>().is_ok()) && text.split('.').count() == 4
}

impl Column {
    /// Whether most values look like IPv4 addresses.
    pub(crate) fn holds_addresses(&self) -> bool {
        self.addresses * 2 > self.uuids.fits + self.uuids.misfits
    }

    fn take(&mut self, at: u64, cell: &Cell, reading: &Reading) {
        let text = cell.text.trim();
        if (cell.form != Form::Text && text.is_empty()) || reading.null.iter().any(|null| null == text) {
            return;
        }
        self.filled += 1;
        self.spaces += u64::from(cell.form == Form::Written && text.len() < cell.text.len());
        if cell.text.len() > self.longest.0 {
            self.longest = (cell.text.len(), (at, text.chars().take(80).collect()));
        }
        if cell.form == Form::Uncalculated {
            self.uncalculated.get_or_insert(at);
            return;
        }
        if self.example.is_empty() {
            text.clone_into(&mut self.example);
        }
        if is_error(cell) {
            self.errors.get_or_insert_with(|| (cell.form, (at, text.to_owned())));
            return;
        }
        if cell.form != Form::Text && is_gap(text) {
            self.gaps.entry(text.to_owned()).or_insert((0, at)).0 += 1;
            return;
        }
        self.json += u64::from(cell.form == Form::Json);
        self.strings += u64::from(cell.form == Form::Text);
        self.addresses += u64::from(is_address(text));
        if not_finite(text).is_some() {
            self.not_finite.get_or_insert_with(|| (at, text.to_owned()));
        } else {
            self.take_number(at, cell, text);
        }
        self.take_date(at, text, reading);
        self.take_clock(at, text);
        let booleans = cell.form != Form::Text && (text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false"));
        self.booleans.count(booleans, at, text);
        let time = read_time(text);
        self.times.1 |= time.as_ref().is_some_and(|(_, long)| *long);
        if time.as_ref().is_some_and(|(_, long)| *long) && text.matches(':').count() == 1 {
            self.two_part_duration.get_or_insert_with(|| (at, text.to_owned()));
        }
        self.times.0.count(time.is_some(), at, text);
        self.uuids.count(is_uuid(text), at, text);
    }

    fn take_parts(&mut self, at: u64, cell: &Cell, reading: &Reading) {
        let text = cell.text.trim();
        if self.duplicate_key.is_none() && matches!(cell.form, Form::Written | Form::Verbatim) && text.starts_with(['{', '[']) {
            self.duplicate_key = duplicate_key(text).map(|key| (at, key));
        }
        if self.duplicate_hstore_key.is_none() && text.contains("=>") {
            self.duplicate_hstore_key = hstore::duplicate_key(text).map(|key| (at, key));
        }
        let nested = || Column { name: self.name.clone(), is_nested: true, ..Column::default() };
        for element in elements(text) {
            self.elements.get_or_insert_with(|| Box::new(nested())).take_nested(at, element.text, reading);
        }
        let fields = fields(text);
        self.fields.resize_with(fields.len().clamp(self.fields.len(), FIELDS_MAX), nested);
        for (column, field) in self.fields.iter_mut().zip(fields) {
            if let Some(field) = field {
                column.take_nested(at, field.text, reading);
            }
        }
    }

    fn take_nested(&mut self, at: u64, text: String, reading: &Reading) {
        let cell = Cell { text, form: Form::Verbatim };
        self.take(at, &cell, reading);
        self.take_parts(at, &cell, reading);
    }

    fn take_number(&mut self, at: u64, cell: &Cell, text: &str) {
        let is_hopeless = self.numbers.iter().all(|numbers| numbers.fit.is_hopeless());
        let read = |decimal| if is_hopeless { None } else { Number::of_cell(cell, decimal, &self.unit) };
        let point = read(Decimal::Point);
        let comma = if text.contains(['.', ',']) { read(Decimal::Comma) } else { point.clone() };
        if let (Some(point), Some(comma)) = (&point, &comma)
            && point.plain != comma.plain
        {
            self.either_decimal.get_or_insert_with(|| (at, text.to_owned()));
        }
        if point.is_some() || comma.is_some() {
            self.lists.take(at, text);
        }
        for (numbers, number) in self.numbers.iter_mut().zip([point, comma]) {
            numbers.fit.count(number.is_some(), at, text);
            if let Some(number) = number {
                numbers.take(&number, (at, text));
                if !matches!(cell.form, Form::Number | Form::Float) {
                    numbers.take_spelling(&number, (at, text));
                }
            }
        }
    }

    /// Notes the parts of a time that a narrower type would drop.
    fn take_clock(&mut self, at: u64, text: &str) {
        let Some((before, after)) = text.split_once(':') else { return };
        let example = || (at, text.to_owned());
        if second_digits(text) > self.second_digits.0 {
            self.second_digits = (second_digits(text), example());
        }
        let is_nonzero = |digits: &str| digits.contains(|c: char| matches!(c, '1'..='9'));
        if is_nonzero(after) || before.rsplit(' ').next().is_some_and(is_nonzero) {
            self.with_clock.get_or_insert_with(example);
        }
        if after.split_once(':').is_some_and(|(_, seconds)| is_nonzero(seconds)) {
            self.with_seconds.get_or_insert_with(example);
        }
        let zone = after.trim_start_matches(|c: char| c.is_ascii_digit() || matches!(c, ':' | '.' | ',' | ' '));
        if !["", "am", "pm"].iter().any(|half| zone.eq_ignore_ascii_case(half)) {
            self.zoned_time.get_or_insert_with(example);
        }
    }

    fn take_date(&mut self, at: u64, text: &str, reading: &Reading) {
        let is_hopeless = self.dates.iter().all(|dates| dates.fit.is_hopeless());
        let read = |order| if is_hopeless { None } else { Date::read_in(text, order, reading.calendar()) };
        let read = [DateOrder::Dmy, DateOrder::Mdy, DateOrder::Ymd].map(read);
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
                dates.take(&date, (at, text));
            }
        }
    }
}

impl Dates {
    fn take(&mut self, date: &Date, (at, text): (u64, &str)) {
        let (earliest, latest) = self.years.unwrap_or((date.year, date.year));
        self.years = Some((earliest.min(date.year), latest.max(date.year)));
        self.kinds[date.kind as usize] += 1;
        let is_midnight = date.iso.contains(" 00:00:00") && !date.iso.contains('.');
        for (applies, example) in [
            (true, &mut self.first),
            (date.kind != Kind::Date && !is_midnight, &mut self.timed),
            (date.kind == Kind::Instant, &mut self.offset),
            (date.kind == Kind::Instant && !date.iso.ends_with("00:00"), &mut self.local),
            (date.short_year, &mut self.short_year),
            (date.short_year && (30..70).contains(&(date.year % 100)), &mut self.disputed_year),
        ] {
            if applies {
                example.get_or_insert_with(|| (at, text.to_owned()));
            }
        }
    }
}

impl Numbers {
    /// Whether the grouped digits may be identifiers: no value has a fraction, a sign or a unit, and the values do not vary as amounts do.
    pub(crate) fn may_be_identifiers(&self) -> bool {
        let vary = self.digits.is_some_and(|(fewest, most)| fewest <= 6 && fewest < most);
        self.grouped.is_some() && self.fraction.is_none() && !self.negative && !vary && self.units.keys().all(String::is_empty)
    }

    fn take_spelling(&mut self, number: &Number, (at, text): (u64, &str)) {
        let is_plain = number.plain.len() == text.len() && !text.starts_with('-');
        if self.equal_spellings.is_some() || !is_plain || number.is_whole() || number.fraction > 3 {
            return;
        }
        let value = text.trim_end_matches('0');
        match self.spellings.get(value) {
            Some((fraction, first)) if *fraction != number.fraction => self.equal_spellings = Some([first.clone(), (at, text.to_owned())]),
            None if self.spellings.len() < SPELLINGS_MAX => {
                _ = self.spellings.insert(value.to_owned(), (number.fraction, (at, text.to_owned())))
            }
            _ => {}
        }
    }

    fn take(&mut self, number: &Number, (at, text): (u64, &str)) {
        let example = || (at, text.to_owned());
        let whole = number.whole_digits();
        if number.cut {
            self.cut.get_or_insert_with(example);
        }
        if number.grouped {
            self.grouped.get_or_insert_with(example);
        }
        if number.accounting_sign {
            self.accounting_sign.get_or_insert_with(|| (0, example())).0 += 1;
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
        if let Some(scale) = number.scale().filter(|scale| self.scale.as_ref().is_none_or(|(most, _)| scale > most)) {
            self.scale = Some((scale, example()));
        }
        if self.beyond_real.is_none() && number.significant() > REAL_DIGITS && !number.survives::<f32>() {
            self.beyond_real = Some(example());
        }
        if self.beyond_double.is_none() && number.significant() > DOUBLE_DIGITS && !number.survives::<f64>() {
            self.beyond_double = Some(example());
        }
        self.beyond_bigint |= number.whole().parse::<i64>().is_err();
        self.negative |= number.plain.starts_with('-');
        self.digits = Some(self.digits.map_or((whole, whole), |(fewest, most)| (fewest.min(whole), most.max(whole))));
        if !self.units.contains_key(&number.unit) && self.units.len() < EXAMPLES_MAX {
            self.units.insert(number.unit.clone(), example());
        }
        self.sum.add(&number.plain);
    }
}
