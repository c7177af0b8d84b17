//! Whether a column's values fit a type that is given, by a table or by `--type`.
//!
//! The server rounds and truncates some input without an error, so the client looks for such values before it sends any.

use anyhow::Result;

use super::hstore::is_hstore;
use super::json::{DuplicateKeys, which_value};
use super::number::Decimal;
use super::options::{Answer, Question};
use super::plan::own_conventions;
use super::profile::{Column, Example};
use super::types::{Conventions, Convert, Family, Subject, Typed, modifiers};

/// Digits of a fraction of a second that SQL's types keep.
pub(crate) const SECOND_DIGITS_MAX: usize = 6;

/// Where a column's type comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// `--type`, which also confirms that the values are of this type whatever their format.
    Flag,
    /// A table that exists.
    Table,
    /// An earlier file for the same new table, so `--type` can still change it.
    EarlierFile,
}

impl Subject<'_> {
    /// Checks that all values can be loaded as `sql`.
    ///
    /// # Errors
    /// A [`Question`] if a value does not fit, or would lose information.
    pub fn check(&self, sql: &str, origin: Origin) -> Result<Typed> {
        self.check_formulas()?;
        let checked = self.check_values(self.reading.user_types.base(sql), origin).map_err(|question| match origin {
            Origin::EarlierFile if matches!(sql, "bigint" | "date") => {
                let wider = if sql == "date" { "timestamp" } else { "numeric" };
                question.or(self.keep_as(wider), "a wider type in all files").or(self.keep_as("text"), "text in all files")
            }
            Origin::EarlierFile => question.or(self.keep_as("text"), "text in all files"),
            Origin::Flag | Origin::Table => question,
        });
        Ok(Typed { sql: sql.to_owned(), ..checked? })
    }

    fn check_values(&self, sql: &str, origin: Origin) -> Result<Typed, Question> {
        let family = Family::of(sql);
        let error = self.error_cell().filter(|_| !self.column.is_nested);
        if let Some((problem, example)) = error.filter(|_| !matches!(family, Family::Text(_))) {
            return Err(self.without_value(format!("Column {} ({sql}) has {problem}, {}", self.name, self.place(example)), example));
        }
        let mut typed = match family {
            Family::Integer | Family::Numeric(_) | Family::Real | Family::Double => self.check_numbers(sql, family, origin)?,
            Family::Date => self.check_dates(sql)?,
            Family::Time => self.check_times(sql)?,
            Family::Text(Some(bytes)) if self.column.longest.0 > bytes => {
                self.refuse_loss(sql, Some(&self.column.longest.1))?;
                self.typed(sql, Convert::Text)
            }
            Family::Json => self.check_json(sql)?,
            Family::Other if is_hstore(sql) => self.check_hstore(sql)?,
            Family::Other => self.check_parts(sql, origin)?,
            Family::Text(_) => self.typed(sql, Convert::Text),
        };
        typed.notes.extend(error.map(|(problem, example)| format!("{problem} is loaded as text, {}", self.place(example))));
        Ok(typed)
    }

    /// `jsonb` keeps one value of each key. `json` keeps its text.
    fn check_json(&self, sql: &str) -> Result<Typed, Question> {
        let duplicate = self.column.duplicate_key.as_ref().filter(|_| sql.eq_ignore_ascii_case("jsonb"));
        Ok(self.typed(sql, self.kept_value(sql, duplicate)?.map_or(Convert::Json, Convert::JsonWithoutDuplicates)))
    }

    fn check_hstore(&self, sql: &str) -> Result<Typed, Question> {
        let kept = self.kept_value(sql, self.column.duplicate_hstore_key.as_ref())?;
        Ok(self.typed(sql, kept.map_or(Convert::Text, Convert::HstoreWithoutDuplicates)))
    }

    /// Which value of a repeated key counts, if there is such a key.
    fn kept_value(&self, sql: &str, duplicate: Option<&Example>) -> Result<Option<DuplicateKeys>, Question> {
        let Some((row, key)) = duplicate else { return Ok(None) };
        let about = || format!("Column {} ({sql}) has the key \"{key}\" twice in {} {row}, with different values", self.name, self.unit);
        self.reading.duplicate_keys.map(Some).ok_or_else(|| which_value(about()))
    }

    /// Checks the elements of arrays, the bounds of ranges and the fields of rows.
    fn check_parts(&self, sql: &str, origin: Origin) -> Result<Typed, Question> {
        let (mut typed, types) = (self.typed(sql, Convert::Text), &self.reading.user_types);
        if let Some((element_sql, column)) = types.element(sql).zip(self.column.elements.as_deref()) {
            let mut elements = self.check_part(sql, self.name, (element_sql, column), origin)?;
            typed.notes.append(&mut elements.notes);
            if !elements.keeps_text() {
                typed.convert = Convert::Elements(Box::new(elements));
            }
        }
        let mut fields = vec![];
        for ((name, field_sql), column) in types.fields(sql).zip(&self.column.fields) {
            let mut field = self.check_part(sql, &format!("{}.{name}", self.name), (field_sql, column), origin)?;
            typed.notes.extend(field.notes.drain(..).map(|note| format!("{name}: {note}")));
            fields.push(field);
        }
        if !fields.iter().all(Typed::keeps_text) {
            typed.convert = Convert::Fields(fields);
        }
        Ok(typed)
    }

    /// Checks a part of values of type `whole` like a column of the part's type.
    fn check_part(&self, whole: &str, name: &str, (sql, column): (&str, &Column), origin: Origin) -> Result<Typed, Question> {
        let conventions = Conventions { decimal: Decimal::Point, ..own_conventions(column, self.conventions, self.left_out, self.reading) };
        Subject { column, name, conventions, ..*self }.check_values(sql, origin).map_err(|mut question| {
            // `--type` names the type of the column.
            for (answer, _) in question.choices.iter_mut().filter(|(answer, _)| matches!(answer, Answer::Type(..))) {
                *answer = self.keep_as(whole);
            }
            question
        })
    }

    /// A question that offers to load NULL instead of a value, or to leave its row out.
    fn without_value(&self, about: String, (row, text): &Example) -> Question {
        Question::new(about).or(Answer::Null(text.clone()), "no value").or(Answer::Skip(*row), "the whole row is left out")
    }

    fn refuse_misfit(&self, sql: &str, kind: &str, misfit: Option<&Example>) -> Result<(), Question> {
        // The server reads an element that is not understood here, such as `infinity`, or refuses it.
        let Some(misfit) = misfit.filter(|_| !self.column.is_nested) else { return Ok(()) };
        Err(self.without_value(format!("Column {} takes {kind} ({sql}), and not {}", self.name, self.place(misfit)), misfit))
    }

    fn refuse_loss(&self, sql: &str, lossy: Option<&Example>) -> Result<(), Question> {
        let Some(lossy) = lossy.filter(|_| !self.reading.round) else { return Ok(()) };
        let question = Question::new(format!("Column {} ({sql}) has no room for all of {}", self.name, self.place(lossy)));
        Err(question.or(Answer::Round, "what does not fit is rounded or left out"))
    }

    fn check_numbers(&self, sql: &str, family: Family, origin: Origin) -> Result<Typed, Question> {
        let numbers = self.numbers();
        self.refuse_misfit(sql, "numbers", self.fit(&numbers.fit).examples.first())?;
        self.refuse_misfit(sql, "whole numbers", self.column.not_finite.as_ref().filter(|_| family == Family::Integer))?;
        let leave_out = |question: Question| question.or(Answer::Ignore(self.column.name.clone()), "the column is left out");
        if let [one, other, ..] = self.units()[..] {
            let about = format!("Column {} has numbers in different units, {} and {}", self.name, self.place(one.1), self.place(other.1));
            return Err(leave_out(Question::new(about)));
        }
        if let Some(format) = self.format_loss().filter(|_| origin != Origin::Flag) {
            let question = Question::new(format!("Column {} ({sql}) would lose the format of {format}", self.name));
            return Err(leave_out(question.or(self.keep_as(sql), "they are plain numbers")));
        }
        let lossy = match family {
            Family::Integer => numbers.broken.as_ref(),
            Family::Numeric(Some(scale)) => numbers.scale.as_ref().filter(|(needed, _)| *needed > scale).map(|(_, example)| example),
            Family::Real => numbers.beyond_real.as_ref(),
            Family::Double => numbers.beyond_double.as_ref(),
            _ => None,
        };
        if let Some(lossy) = lossy.filter(|_| !self.reading.round) {
            let question = Question::new(format!("Column {} ({sql}) has no room for all digits of {}", self.name, self.place(lossy)));
            return Err(question.or(Answer::Round, "numbers are rounded"));
        }
        let mut typed = self.typed_numbers(sql);
        typed.notes.extend(numbers.cut.iter().map(|cut| format!("a spreadsheet has probably cut {}", self.place(cut))));
        Ok(typed)
    }

    /// Describes values whose format means something that a number does not keep.
    fn format_loss(&self) -> Option<String> {
        let numbers = self.numbers();
        let signed_quantities = numbers.fraction.is_some() || numbers.negative;
        let code = numbers.code.as_ref().filter(|(_, text)| !(signed_quantities && text.starts_with('+')));
        let address = numbers.grouped.as_ref().filter(|_| self.column.holds_addresses());
        code.or(address).map(|example| self.place(example)).or_else(|| self.partial_unit())
    }

    fn check_dates(&self, sql: &str) -> Result<Typed, Question> {
        let (dates, numbers) = (self.dates(), self.numbers());
        let is_date = sql.eq_ignore_ascii_case("date");
        if let Some((example, day)) = self.serial_date().filter(|_| dates.fit.fits == 0) {
            self.refuse_loss(sql, numbers.broken.as_ref().filter(|_| is_date))?;
            let mut typed = self.typed(sql, Convert::Serial(self.conventions.decimal, self.conventions.epoch));
            typed.notes.push(format!("a spreadsheet's dates: {} is {day}", example.1));
            return Ok(typed);
        }
        self.refuse_misfit(sql, "dates", self.fit(&dates.fit).examples.first())?;
        self.refuse_loss(sql, dates.timed.as_ref().filter(|_| is_date))?;
        self.refuse_loss(sql, dates.offset.as_ref().filter(|_| !has_time_zone(sql)))?;
        self.check_seconds(sql)?;
        let mut typed = self.typed_dates(sql)?;
        if has_time_zone(sql) && dates.kinds[0] + dates.kinds[1] > 0 {
            typed.notes.push("times without an offset are in the time zone of the session".into());
        }
        Ok(typed)
    }

    /// The server reads times and intervals, since it knows more of their spellings.
    fn check_times(&self, sql: &str) -> Result<Typed, Question> {
        self.refuse_loss(sql, self.column.dates.iter().find_map(|dates| dates.first.as_ref()))?;
        let lower = sql.to_lowercase();
        if lower.starts_with("time") && !has_time_zone(sql) {
            self.refuse_loss(sql, self.column.zoned_time.as_ref())?;
        }
        // `interval day`, for example, drops all smaller fields.
        if lower.starts_with("interval ") && !lower.contains("second") {
            let dropped = if lower.ends_with("minute") { &self.column.with_seconds } else { &self.column.with_clock };
            self.refuse_loss(sql, dropped.as_ref())?;
        }
        self.check_seconds(sql)?;
        Ok(self.typed(sql, Convert::Text))
    }

    fn check_seconds(&self, sql: &str) -> Result<(), Question> {
        let precision = modifiers(sql).first().and_then(|digits| usize::try_from(*digits).ok()).unwrap_or(SECOND_DIGITS_MAX);
        let (digits, example) = &self.column.second_digits;
        self.refuse_loss(sql, (*digits > precision.min(SECOND_DIGITS_MAX)).then_some(example))
    }
}

fn has_time_zone(sql: &str) -> bool {
    let sql = sql.to_lowercase();
    sql.starts_with("timestamptz") || sql.starts_with("timetz") || sql.ends_with("with time zone")
}
