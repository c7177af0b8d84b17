//! What becomes of a file: which of its rows and columns go where, and as what.

use std::ops::ControlFlow;

use anyhow::{Result, bail};

use super::check::Origin;
use super::date::{Date, DateOrder};
use super::file::{Form, Input};
use super::hstore::is_hstore;
use super::json::array_of_objects;
use super::layout::Layout;
use super::names::{Likeness, likeness, plain, unique};
use super::number::Decimal;
use super::options::quoted;
use super::options::{Answer, Question, Reading, Totals};
use super::profile::{Column, Example, Fit, Profile, Role, is_gap, role};
use super::serial::Epoch;
use super::table::NO_SEPARATOR;
use super::types::{Conventions, Family, Subject, Typed, is_identifier_name};
use super::user_types::UserTypes;

/// A column of a table that is there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableColumn {
    /// Its name.
    pub name: String,
    /// Its type in SQL.
    pub sql: String,
    /// It must have a value, and has none of its own.
    pub required: bool,
    /// `NOT NULL`, with or without a default.
    pub is_not_null: bool,
    /// The table is not made yet: the column is planned for an earlier file.
    pub planned: bool,
}

/// A file's column and its place in the table, before its values are judged.
struct Placed<'p> {
    source: usize,
    column: &'p Column,
    name: String,
    /// The type that the table or a flag gives it.
    given: Option<(String, Origin)>,
}

impl<'p> Placed<'p> {
    /// The values that may be read as dates: the column's own, or parts of them.
    fn dates(&self, types: &UserTypes) -> Vec<&'p Column> {
        match &self.given {
            Some((sql, _)) if !self.is_parsed(types) => dates_in(self.column, types.base(sql), types),
            _ => self.is_parsed(types).then_some(self.column).into_iter().collect(),
        }
    }

    fn is_given_text(&self, types: &UserTypes) -> bool {
        self.given.as_ref().is_some_and(|(sql, _)| matches!(Family::of(types.base(sql)), Family::Text(_)))
    }

    /// Whether its values may be read as numbers or dates, so that their spelling matters.
    fn is_parsed(&self, types: &UserTypes) -> bool {
        match &self.given {
            Some((sql, _)) => !matches!(Family::of(types.base(sql)), Family::Text(_) | Family::Json | Family::Time | Family::Other),
            None => !is_identifier_name(&self.name) && !self.column.holds_addresses(),
        }
    }
}

/// The values of a column of type `sql`, or their elements and fields at any depth, that are dates.
fn dates_in<'p>(column: &'p Column, sql: &str, types: &UserTypes) -> Vec<&'p Column> {
    if Family::of(sql) == Family::Date {
        return vec![column];
    }
    let fields = types.fields(sql).map(|(_, sql)| sql).zip(&column.fields);
    let parts = types.element(sql).zip(column.elements.as_deref()).into_iter().chain(fields);
    parts.flat_map(|(sql, part)| dates_in(part, sql, types)).collect()
}

/// Whether values of a type have parts that are checked.
fn has_parts(sql: &str, types: &UserTypes) -> bool {
    types.element(sql).is_some() || types.fields(sql).next().is_some() || is_hstore(sql) || Family::of(sql) == Family::Json
}

/// Where a file's column goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ColumnPlan {
    /// Its place in the file.
    pub source: usize,
    /// Its name there.
    pub from: String,
    /// The table's column.
    pub name: String,
    /// Type, and how values are written.
    pub typed: Typed,
    /// A value of it.
    pub example: String,
}

/// A file that can be loaded.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The file.
    pub input: Input,
    /// Where its table begins.
    pub layout: Layout,
    /// The columns that are loaded.
    pub columns: Vec<ColumnPlan>,
    /// Rows that are left out, and why.
    pub left_out: Vec<(u64, String)>,
    /// Blank rows: how many, and the first of them.
    pub blank: (u64, Vec<u64>),
    /// Rows that repeat the header: how many, and the first of them.
    pub repeated: (u64, Vec<u64>),
    /// Rows that are loaded.
    pub rows: u64,
    /// How numbers and dates are written, where that matters.
    pub conventions: (Option<(Decimal, Example)>, Option<(DateOrder, Example)>),
    /// What else people should know.
    pub notes: Vec<String>,
    reading: Reading,
}

impl Plan {
    /// Reads a file once and decides. `table`: the columns of the table, if it is there.
    ///
    /// # Errors
    /// Also a [`Question`].
    pub fn new(mut input: Input, reading: &Reading, table: Option<&[TableColumn]>) -> Result<Self> {
        let layout = Layout::find(&mut input, reading)?;
        check_merged(&input, &layout, reading)?;
        let mut given = table.into_iter().flatten().map(|column| &column.sql).chain(reading.types.iter().map(|pair| &pair.1));
        let types = &reading.user_types;
        let profile = Profile::of(&mut input, &layout, reading, given.any(|sql| has_parts(types.base(sql), types)))?;
        let unit = input.unit();
        check_repeated(&profile, unit, reading)?;
        if !reading.one_table {
            profile.second_table.check(unit)?;
        }
        check_widths(&profile, unit, reading)?;
        let mut left_out = vec![];
        if let Some(row) = totals(&profile, unit, reading)? {
            left_out.push((row, "totals".to_owned()));
        }
        let mut notes: Vec<String> = reading.last_line.iter().map(|last| format!("everything below {unit} {last} is left out")).collect();
        notes.extend(wrapped_rows(&profile).filter(|_| matches!(input.form, Form::Json(_, _, None))));
        let placed = place_columns(&profile, table, reading, &mut notes)?;
        check_empty_rows(&profile, &layout, &placed, table, reading)?;
        // Words that go to text columns are values.
        if is_units(&profile) && !placed.iter().all(|placed| placed.is_given_text(types) || profile.first.text(placed.source).is_empty()) {
            left_out.push((profile.first.number, "units".into()));
        }
        let rows: Vec<u64> = left_out.iter().map(|(row, _)| *row).collect();
        let parsed: Vec<&Column> = placed.iter().filter(|placed| placed.is_parsed(types)).map(|placed| placed.column).collect();
        let epoch = if let Form::Workbook { epoch, .. } = input.form { epoch } else { Epoch::Year1900 };
        let (decimal, decimal_example) = decimal(&parsed, &rows, &input.form, unit, reading)?;
        let dates: Vec<&Column> = placed.iter().flat_map(|placed| placed.dates(types)).collect();
        let (order, order_example) = date_order(&dates, &rows, unit, reading)?;
        let is_comma_separated = matches!(&input.form, Form::Table { dialect, .. } if dialect.separator == ',');
        let conventions = Conventions { decimal, order, epoch, is_comma_separated, is_padded: layout.is_padded };
        let mut plan = Plan {
            layout,
            columns: vec![],
            left_out,
            blank: profile.blank.clone(),
            repeated: profile.repeated.clone(),
            rows: profile.rows - rows.len() as u64,
            conventions: (decimal_example.map(|example| (decimal, example)), order_example.map(|example| (order, example))),
            notes,
            reading: reading.clone(),
            input,
        };
        plan.add_columns(placed, conventions, &rows)?;
        plan.note_missing(table)?;
        Ok(plan)
    }

    fn add_columns(&mut self, placed: Vec<Placed<'_>>, file: Conventions, left_out: &[u64]) -> Result<()> {
        for placed in placed {
            let conventions = own_conventions(placed.column, file, left_out, &self.reading);
            let Placed { source, column, name, given } = placed;
            let subject = Subject { column, name: &name, conventions, left_out, unit: self.input.unit(), reading: &self.reading };
            let typed = match given {
                Some((sql, origin)) => subject.check(&sql, origin)?,
                None => subject.infer()?,
            };
            self.columns.push(ColumnPlan { source, from: column.name.clone(), name, typed, example: column.example.clone() });
        }
        Ok(())
    }

    /// A date as it is loaded.
    pub(crate) fn read_date(&self, text: &str, order: DateOrder) -> Option<Date> {
        Date::read_in(text, order, self.reading.calendar())
    }

    /// Columns of the table that the file does not have.
    fn note_missing(&mut self, table: Option<&[TableColumn]>) -> Result<()> {
        let missing: Vec<&TableColumn> =
            table.unwrap_or_default().iter().filter(|column| self.columns.iter().all(|own| own.name != column.name)).collect();
        if let Some(required) = missing.iter().find(|column| column.required) {
            bail!(
                "column {} of the table must have a value, and the file has no such column (--rename NAME={} names one)",
                required.name,
                required.name
            );
        }
        if !missing.is_empty() {
            let names: Vec<&str> = missing.iter().map(|column| column.name.as_str()).collect();
            self.notes.push(format!("not in the file, so with their defaults: {}", names.join(", ")));
        }
        Ok(())
    }

    /// Gives each row that is loaded, as values of the table's columns.
    pub fn each(&self, take: &mut dyn FnMut(u64, &[Option<String>]) -> Result<ControlFlow<()>>) -> Result<()> {
        let mut input = self.input.clone();
        let (unit, is_json) = (input.unit(), matches!(input.form, Form::Json(..)));
        let mut values = vec![None; self.columns.len()];
        input.each(&mut |row| {
            if role(row, &self.layout, &self.reading, is_json) != Role::Data
                || self.left_out.iter().any(|(number, _)| *number == row.number)
            {
                return Ok(ControlFlow::Continue(()));
            }
            for (value, column) in values.iter_mut().zip(&self.columns) {
                *value = match row.cells.get(column.source) {
                    None => None,
                    Some(cell) => match column.typed.value(&self.layout.content(cell), &self.reading.null) {
                        Ok(value) => value,
                        Err(_) => bail!(
                            "{unit} {}: \"{}\" is no {}: the file has changed since it was read first",
                            row.number,
                            cell.text,
                            column.typed.sql
                        ),
                    },
                };
            }
            take(row.number, &values)
        })
    }
}

/// A warning about a file of one JSON object, whose rows are probably in an array inside it.
fn wrapped_rows(profile: &Profile) -> Option<String> {
    let cells = profile.columns.iter().zip(&profile.first.cells).filter(|_| profile.rows == 1);
    let paths = cells.filter(|(column, _)| column.json > 0).filter_map(|(column, cell)| array_of_objects(&column.name, &cell.text));
    let (_, path) = paths.max()?;
    Some(format!("the file is one object, and becomes ONE row; --unwrap {} loads the objects of that array as rows", quoted(&path)))
}

/// Finds the name, and the type if one is given, of each column that is loaded.
fn place_columns<'p>(
    profile: &'p Profile,
    table: Option<&[TableColumn]>,
    reading: &Reading,
    notes: &mut Vec<String>,
) -> Result<Vec<Placed<'p>>> {
    let names: Vec<String> = profile.columns.iter().map(|column| column.name.clone()).collect();
    let mut placed: Vec<Placed<'p>> = vec![];
    for (source, (column, own)) in profile.columns.iter().zip(&unique(&names)).enumerate() {
        if reading.ignore.iter().any(|name| *name == column.name || name == own) {
            notes.push(format!("column \"{}\" is left out", column.name));
            continue;
        }
        // Every line of some files ends with a separator.
        if column.name.is_empty() && column.filled == 0 {
            continue;
        }
        let target = table.map(|table| target(column, own, table, &names, reading)).transpose()?;
        let renamed = reading.rename.iter().find(|pair| pair.0 == column.name || pair.0 == *own).map(|pair| &pair.1);
        let name = target.map(|target| &target.name).or(renamed).unwrap_or(own);
        if placed.iter().any(|other| other.name == *name) {
            bail!("two columns of the file go to column {name}: leave one out with --ignore");
        }
        let said = reading.types.iter().find(|pair| pair.0 == *name || pair.0 == column.name).map(|pair| &pair.1);
        let given = match (target, said) {
            (Some(target), Some(said)) if !target.planned && Family::of(said) == Family::of(&target.sql) => {
                Some((&target.sql, Origin::Flag))
            }
            (Some(target), _) if !target.planned => {
                notes.extend(said.map(|said| format!("--type does not change column {name} from {} to {said}", target.sql)));
                Some((&target.sql, Origin::Table))
            }
            (_, Some(said)) => Some((said, Origin::Flag)),
            (target, None) => target.map(|target| (&target.sql, Origin::EarlierFile)),
        };
        placed.push(Placed { source, column, name: name.clone(), given: given.map(|(sql, origin)| (sql.clone(), origin)) });
    }
    if placed.is_empty() {
        bail!("there is no column to load");
    }
    Ok(placed)
}

/// The table's column for one of the file.
fn target<'t>(column: &Column, own: &str, table: &'t [TableColumn], names: &[String], reading: &Reading) -> Result<&'t TableColumn> {
    let named = |name: &str| table.iter().find(|column| column.name == name);
    if let Some(pair) = reading.rename.iter().find(|pair| pair.0 == column.name || pair.0 == own) {
        return named(&pair.1).ok_or_else(|| anyhow::anyhow!("the table has no column {}, which --rename names", pair.1));
    }
    // A name that a new table would number or abbreviate goes to the column that it would have there.
    let alike = || table.iter().find(|other| likeness(&column.name, &other.name) == Likeness::Same);
    if let Some(same) =
        named(own).filter(|_| own != plain(&column.name)).or_else(|| named(&column.name)).or_else(|| named(own)).or_else(alike)
    {
        return Ok(same);
    }
    let mut question = Question::new(format!("The table has no column for \"{}\" of the file", column.name));
    let free = |other: &&TableColumn| names.iter().all(|name| likeness(name, &other.name) != Likeness::Same);
    for near in table.iter().filter(|other| likeness(&column.name, &other.name) == Likeness::Near).filter(free) {
        question = question.or(Answer::Rename(column.name.clone(), near.name.clone()), format!("it is {}", near.name));
    }
    let name = if column.name.is_empty() { own } else { &column.name };
    Err(question.or(Answer::Ignore(name.to_owned()), "it is left out").into())
}

fn check_merged(input: &Input, layout: &Layout, reading: &Reading) -> Result<()> {
    let Form::Workbook { sheet, .. } = &input.form else { return Ok(()) };
    if reading.merged.is_some() {
        return Ok(());
    }
    let merged = super::workbook::Workbook::open(&input.path)?.merged(sheet)?;
    match merged.iter().find(|(_, last, _)| *last > layout.header) {
        None => Ok(()),
        Some((_, _, place)) => {
            let question = Question::new(format!("Cells {place} are merged, and only the first of them has a value"));
            let fill = (Answer::Merged(super::workbook::Merged::Fill), "the others have the same value");
            let empty = (Answer::Merged(super::workbook::Merged::Empty), "the others are empty");
            Err(question.or(fill.0, fill.1).or(empty.0, empty.1).into())
        }
    }
}

/// Asks about repeated headers that cannot simply be left out. In a single column, the column's name may also be a value.
fn check_repeated(profile: &Profile, unit: &str, reading: &Reading) -> Result<(), Question> {
    if let Some(row) = profile.reordered.filter(|_| reading.repeated_header != Some(Totals::Keep)) {
        let about =
            format!("The header is repeated in {unit} {row} in another order. If the rows below it have that order, split the file");
        let question = Question::new(about).or(Answer::Skip(row), "it is left out, and the order of the columns stays");
        return Err(question.or(Answer::RepeatedHeader(Totals::Keep), "it is a row like the others"));
    }
    let named = profile.columns.iter().filter(|column| !column.name.is_empty()).count();
    let Some(row) = profile.repeated.1.first().filter(|_| named < 2 && reading.repeated_header.is_none()) else { return Ok(()) };
    let question = Question::new(format!("The name of the column is repeated in {unit} {row}"));
    let question = question.or(Answer::RepeatedHeader(Totals::Skip), "such rows are left out");
    Err(question.or(Answer::RepeatedHeader(Totals::Keep), "it is a value"))
}

/// Asks about a row of separators if it could be a row of NULLs. It cannot be one in a report, which has a title or totals, or for a table that
/// refuses NULL in a loaded column.
fn check_empty_rows(
    profile: &Profile,
    layout: &Layout,
    placed: &[Placed<'_>],
    table: Option<&[TableColumn]>,
    reading: &Reading,
) -> Result<(), Question> {
    let Some(row) = profile.empty.filter(|_| reading.empty_rows.is_none()) else { return Ok(()) };
    let is_report = !layout.above.is_empty() || (profile.totals.is_some() && reading.totals != Some(Totals::Keep));
    let refuses_null = |column: &TableColumn| column.is_not_null && placed.iter().any(|placed| placed.name == column.name);
    if is_report || table.unwrap_or_default().iter().any(refuses_null) {
        return Ok(());
    }
    let question = Question::new(format!("All fields of line {row} are empty"));
    let question = question.or(Answer::EmptyRows(Totals::Keep), "such rows are data, as in PostgreSQL's CSV");
    Err(question.or(Answer::EmptyRows(Totals::Skip), "such rows are left out"))
}

fn check_widths(profile: &Profile, unit: &str, reading: &Reading) -> Result<()> {
    let columns = profile.columns.len();
    if let Some((row, text)) = &profile.long {
        let question = Question::new(format!("The table has {columns} columns, and {unit} {row} has more fields: {text}"));
        let question = if columns == 1 { question.or(Answer::Separator(NO_SEPARATOR), "each line is one value") } else { question };
        return Err(question.or(Answer::Skip(*row), "it is left out").into());
    }
    match &profile.short {
        Some((row, text)) if !reading.short_rows => {
            let question = Question::new(format!("The table has {columns} columns, and {unit} {row} has fewer fields: {text}"));
            Err(question.or(Answer::Skip(*row), "it is left out").or(Answer::ShortRows, "what is missing is empty, in all rows").into())
        }
        _ => Ok(()),
    }
}

/// The last row, if it holds totals.
fn totals(profile: &Profile, unit: &str, reading: &Reading) -> Result<Option<u64>> {
    let Some(totals) = &profile.totals else { return Ok(None) };
    match reading.totals {
        Some(Totals::Keep) => Ok(None),
        Some(Totals::Skip) => Ok(Some(totals.row)),
        None if totals.numbers == 0 => Ok(None),
        None if totals.sums == totals.numbers && profile.rows > 1 => Ok(Some(totals.row)),
        None => {
            let about =
                format!("The last {unit}, {}, begins like one of totals, but its numbers are not the sums of those above", totals.row);
            let question = Question::new(about).or(Answer::Totals(Totals::Skip), "it is left out");
            Err(question.or(Answer::Totals(Totals::Keep), "it is a row like the others").into())
        }
    }
}

/// Most values fit.
fn mostly(fit: &Fit) -> bool {
    fit.fits > 0 && fit.fits * 3 >= (fit.fits + fit.misfits) * 2
}

/// Whether the first row only names the units of the columns below: it has words, or nothing, exactly where the others have numbers.
fn is_units(profile: &Profile) -> bool {
    let first = &profile.first;
    let mut named = false;
    for (at, column) in profile.columns.iter().enumerate() {
        let text = first.text(at);
        let fit = if column.numbers[0].fit.fits >= column.numbers[1].fit.fits { &column.numbers[0].fit } else { &column.numbers[1].fit };
        let stray = fit.examples.first().is_some_and(|(row, _)| *row == first.number);
        let is_unit = stray && text.chars().count() <= 12 && !text.bytes().any(|byte| byte.is_ascii_digit()) && !is_gap(text);
        if mostly(fit) {
            if !is_unit && !text.is_empty() {
                return false;
            }
            named |= is_unit;
        } else if !matches!(text, "" | "-") {
            return false;
        }
    }
    named && profile.rows > 1 && profile.columns.len() > 1
}

/// What a column says about the decimal mark, or about the order of day and month: the first way, the second, either (an example), or nothing.
enum Says {
    First,
    Second,
    Either(Example),
    Nothing,
}

fn says(fits: [&Fit; 2], either: Option<&Example>, left_out: &[u64]) -> Says {
    let [first, second] = fits.map(|fit| fit.without(left_out));
    match (mostly(&first), mostly(&second), either) {
        (true, false, _) => Says::First,
        (false, true, _) => Says::Second,
        (true, true, _) if first.fits > second.fits => Says::First,
        (true, true, _) if first.fits < second.fits => Says::Second,
        (true, true, Some(example)) => Says::Either(example.clone()),
        _ => Says::Nothing,
    }
}

fn of_decimal(column: &Column, left_out: &[u64]) -> Says {
    says([&column.numbers[0].fit, &column.numbers[1].fit], column.either_decimal.as_ref(), left_out)
}

fn of_order(column: &Column, left_out: &[u64]) -> Says {
    says([&column.dates[0].fit, &column.dates[1].fit], column.either_order.as_ref(), left_out)
}

/// What the columns say together: whether some are for the first way, for the second, and the first that could be either.
fn together(columns: &[&Column], says: impl Fn(&Column) -> Says) -> (bool, bool, Option<(String, Example)>) {
    let (mut first, mut second, mut open) = (false, false, None);
    for column in columns {
        match says(column) {
            Says::First => first = true,
            Says::Second => second = true,
            Says::Either(example) => _ = open.get_or_insert((column.name.clone(), example)),
            Says::Nothing => {}
        }
    }
    (first, second, open)
}

fn decimal(columns: &[&Column], left_out: &[u64], form: &Form, unit: &str, reading: &Reading) -> Result<(Decimal, Option<Example>)> {
    let (point, comma, open) = together(columns, |column| match of_decimal(column, left_out) {
        // The points of an identifier say nothing about the other columns.
        Says::Second if column.numbers[1].may_be_identifiers() => Says::Nothing,
        says => says,
    });
    let example = columns.iter().find_map(|column| column.either_decimal.clone());
    if let Some(decimal) = reading.decimal {
        return Ok((decimal, example));
    }
    // Where fields end with a comma, fractions do not begin with one.
    let usual = !matches!(form, Form::Table { dialect, .. } if dialect.separator != ',');
    // There `"1,2"` may be a list, which must not turn the 1.234 of another column into 1234.
    let is_doubtful = usual && open.is_some();
    match (point, comma, open) {
        (false, true, _) if !is_doubtful => Ok((Decimal::Comma, example.or_else(|| comma_example(columns)))),
        (_, _, None) | (true, false, _) => Ok((Decimal::Point, example)),
        (false, false, Some(_)) if usual => Ok((Decimal::Point, example)),
        (_, _, Some((name, (row, text)))) => {
            let read = |decimal| super::number::Number::read(&text, decimal, "").map(|number| number.plain).unwrap_or_default();
            let question = Question::new(format!("Column \"{name}\" can be read in two ways, {unit} {row}: \"{text}\""));
            let question = question.or(Answer::Decimal(Decimal::Point), format!("it is {}", read(Decimal::Point)));
            Err(question.or(Answer::Decimal(Decimal::Comma), format!("it is {}", read(Decimal::Comma))).into())
        }
    }
}

fn comma_example(columns: &[&Column]) -> Option<Example> {
    columns.iter().filter(|column| mostly(&column.numbers[1].fit)).find_map(|column| column.numbers[1].fraction.clone())
}

fn date_order(columns: &[&Column], left_out: &[u64], unit: &str, reading: &Reading) -> Result<(DateOrder, Option<Example>)> {
    let (day, month, open) = together(columns, |column| of_order(column, left_out));
    let example = columns.iter().find_map(|column| column.either_order.clone());
    if let Some(order) = reading.date_order {
        return Ok((order, example.or_else(|| columns.iter().find_map(|column| column.either_year.clone()))));
    }
    if let Some((column, example)) = columns.iter().find_map(|column| Some((column, year_may_lead(column, left_out)?))) {
        return Err(which_order(&column.name, unit, example, &[DateOrder::Ymd, DateOrder::Dmy, DateOrder::Mdy]).into());
    }
    match (day, month, open) {
        (true, false, _) => Ok((DateOrder::Dmy, example)),
        (false, true, _) => Ok((DateOrder::Mdy, example)),
        (_, _, None) => Ok((DateOrder::Dmy, None)),
        (_, _, Some((name, example))) => Err(which_order(&name, unit, &example, &[DateOrder::Dmy, DateOrder::Mdy]).into()),
    }
}

/// A date of a column that reads as well with a year of two digits first. Days that are taken for years scatter over three decades, so the reading whose
/// years lie closer together is the likely one. Where that says nothing, dashes do: they are how dates with the year first are written.
fn year_may_lead<'c>(column: &'c Column, left_out: &[u64]) -> Option<&'c Example> {
    let example = column.either_year.as_ref()?;
    let [day, month, year] = &column.dates;
    let last = if day.fit.fits >= month.fit.fits { day } else { month };
    let fits = year.fit.without(left_out);
    let likely = fits.fits > last.fit.fits || year.spread() < last.spread() || year.spread() == last.spread() && example.1.contains('-');
    (mostly(&fits) && fits.fits >= last.fit.fits && likely).then_some(example)
}

/// The question in which of these orders a date is meant.
fn which_order(column: &str, unit: &str, (row, text): &Example, orders: &[DateOrder]) -> Question {
    let readings: Vec<_> = orders.iter().filter_map(|order| Some((*order, Date::read(text, *order)?.iso))).collect();
    let ways = if readings.len() > 2 { "three" } else { "two" };
    let question = Question::new(format!("Column \"{column}\" can be read in {ways} ways, {unit} {row}: \"{text}\""));
    readings.into_iter().fold(question, |question, (order, iso)| question.or(Answer::DateOrder(order), format!("it is {iso}")))
}

/// The file's conventions, but for a column whose own values leave no doubt.
pub(crate) fn own_conventions(column: &Column, file: Conventions, left_out: &[u64], reading: &Reading) -> Conventions {
    let decimal = match of_decimal(column, left_out) {
        Says::First if reading.decimal.is_none() => Decimal::Point,
        Says::Second if reading.decimal.is_none() => Decimal::Comma,
        _ => file.decimal,
    };
    let order = match of_order(column, left_out) {
        Says::First if reading.date_order.is_none() => DateOrder::Dmy,
        Says::Second if reading.date_order.is_none() => DateOrder::Mdy,
        _ => file.order,
    };
    Conventions { decimal, order, ..file }
}
