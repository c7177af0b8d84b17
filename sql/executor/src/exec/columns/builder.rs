//! A column in the making, value by value or from parts of others.
//!
//! It takes the form of its first value and keeps it for as long as the others are alike; one that is not makes it a list of datums.

use meridian_clock::thresholds::DICTIONARY_TRIAL_ROWS;
use rustc_hash::FxHashMap;

use super::column::{Column, Kind, Strings, Values, text, truth_code};
use super::{NONE, Rows};
use crate::exec::value;
use crate::types::Datum;

/// A column pays for a dictionary if it has at most one different value in so many rows.
const ROWS_A_CODE: usize = 4;

/// See above.
#[derive(Debug, Default)]
pub struct Builder {
    form: Form,
    /// One a row, once there is a NULL.
    nulls: Vec<bool>,
    rows: usize,
}

#[derive(Debug, Default)]
enum Form {
    /// Nothing but NULLs so far.
    #[default]
    Empty,
    Integers(Kind, Vec<i64>),
    Floats(Vec<f64>),
    Texts(Strings),
    /// By their codes; NULLs among them.
    Truths(Vec<u16>),
    /// NULLs among them.
    Datums(Vec<Datum>),
}

impl Builder {
    /// Adds a value.
    pub(crate) fn push(&mut self, datum: Datum) {
        match &datum {
            Datum::Null => return self.push_null(),
            Datum::Text(text) if self.push_text(text.as_bytes()) => return,
            Datum::Float8(value) if self.push_float(*value) => return,
            Datum::Bool(value) if self.push_truth(*value) => return,
            _ => {
                if let Some((kind, value)) = Kind::of(&datum)
                    && self.push_integer(kind, value)
                {
                    return;
                }
            }
        }
        self.as_datums().push(datum);
        self.live();
    }

    /// Adds a NULL.
    pub(crate) fn push_null(&mut self) {
        match &mut self.form {
            Form::Empty => {}
            Form::Integers(_, values) => values.push(0),
            Form::Floats(values) => values.push(0.0),
            Form::Truths(codes) => codes.push(truth_code(None)),
            Form::Datums(datums) => datums.push(Datum::Null),
            Form::Texts(strings) => {
                if !strings.push(b"") {
                    self.as_datums().push(Datum::Null);
                }
            }
        }
        if self.nulls.is_empty() {
            self.nulls = vec![false; self.rows];
        }
        self.nulls.push(true);
        self.rows += 1;
    }

    /// Adds an integer, if the column is one of that kind.
    #[inline]
    pub(crate) fn push_integer(&mut self, kind: Kind, value: i64) -> bool {
        match &mut self.form {
            Form::Integers(own, values) if *own == kind => values.push(value),
            Form::Empty => {
                let mut values = vec![0; self.rows];
                values.push(value);
                self.form = Form::Integers(kind, values);
            }
            _ => return false,
        }
        self.live();
        true
    }

    /// Adds a `float8`, if the column is one of those.
    #[inline]
    pub(crate) fn push_float(&mut self, value: f64) -> bool {
        match &mut self.form {
            Form::Floats(values) => values.push(value),
            Form::Empty => {
                let mut values = vec![0.0; self.rows];
                values.push(value);
                self.form = Form::Floats(values);
            }
            _ => return false,
        }
        self.live();
        true
    }

    /// Adds a truth, if the column is one of those.
    #[inline]
    pub(crate) fn push_truth(&mut self, value: bool) -> bool {
        match &mut self.form {
            Form::Truths(codes) => codes.push(truth_code(Some(value))),
            Form::Empty => {
                let mut codes = vec![truth_code(None); self.rows];
                codes.push(truth_code(Some(value)));
                self.form = Form::Truths(codes);
            }
            _ => return false,
        }
        self.live();
        true
    }

    /// Adds a string, which is UTF-8, if the column is one of text and has room for it.
    #[inline]
    pub(crate) fn push_text(&mut self, string: &[u8]) -> bool {
        if matches!(self.form, Form::Empty) {
            let mut strings = Strings::default();
            (0..self.rows).for_each(|_| {
                strings.push(b"");
            });
            self.form = Form::Texts(strings);
        }
        let taken = match &mut self.form {
            Form::Texts(strings) => strings.push(string),
            _ => false,
        };
        if taken {
            self.live();
        }
        taken
    }

    /// Adds rows of another column: these, or all.
    pub(crate) fn append(&mut self, column: &Column, rows: &Rows) {
        match rows {
            Some(rows) => rows.iter().for_each(|row| self.append_row(column, *row)),
            None => (0..column.len() as u32).for_each(|row| self.append_row(column, row)),
        }
    }

    #[inline]
    fn append_row(&mut self, column: &Column, row: u32) {
        if row == NONE || column.is_null(row as usize) {
            return self.push_null();
        }
        let row = row as usize;
        let taken = match &column.values {
            Values::Integers { kind, values, .. } => self.push_integer(*kind, values.get(row)),
            Values::Floats(values) => self.push_float(values[row]),
            Values::Texts(strings) => self.push_text(strings.get(row)),
            Values::Coded { .. } | Values::Datums(_) => match column.string(row) {
                Some(string) => self.push_text(string),
                None => false,
            },
        };
        if !taken {
            self.push(column.datum(row));
        }
    }

    /// One more that is not NULL.
    #[inline]
    fn live(&mut self) {
        self.rows += 1;
        if !self.nulls.is_empty() {
            self.nulls.push(false);
        }
    }

    /// What is there so far as datums, for one more that is not like them.
    fn as_datums(&mut self) -> &mut Vec<Datum> {
        if !matches!(self.form, Form::Datums(_)) {
            let (form, nulls) = (std::mem::take(&mut self.form), &self.nulls);
            let datum = |row: usize| match &form {
                _ if nulls.get(row) == Some(&true) => Datum::Null,
                Form::Integers(kind, values) => kind.datum(values[row]),
                Form::Floats(values) => Datum::Float8(values[row]),
                Form::Texts(strings) => text(strings.get(row)),
                Form::Truths(codes) => Datum::Bool(codes[row] == truth_code(Some(true))),
                Form::Empty | Form::Datums(_) => Datum::Null,
            };
            self.form = Form::Datums((0..self.rows).map(datum).collect());
        }
        match &mut self.form {
            Form::Datums(datums) => datums,
            _ => unreachable!("made above"),
        }
    }

    /// The column.
    pub(crate) fn finish(self) -> Column {
        let Builder { form, nulls, rows } = self;
        match form {
            Form::Empty => Column::repeated(Datum::Null, rows),
            Form::Integers(kind, values) => Column::of_integers(kind, values, nulls),
            Form::Floats(values) => Column { nulls, values: Values::Floats(values) },
            Form::Truths(codes) => Column::of_truths(codes),
            Form::Texts(mut strings) => match coded_texts(&strings, &nulls) {
                Some(values) => Column { nulls: Vec::new(), values },
                None => {
                    strings.shrink();
                    Column { nulls, values: Values::Texts(strings) }
                }
            },
            Form::Datums(datums) => match coded(&datums) {
                Some(values) => Column { nulls: Vec::new(), values },
                None => Column { nulls: Vec::new(), values: Values::Datums(datums) },
            },
        }
    }
}

/// Codes being given out.
struct Codes {
    codes: Vec<u16>,
    values: usize,
    most: usize,
}

impl Codes {
    fn new(rows: usize) -> Self {
        Codes { codes: Vec::with_capacity(rows), values: 0, most: (rows / ROWS_A_CODE + 1).min(usize::from(u16::MAX)) }
    }

    /// The code of a new value, unless there are too many.
    fn next(&mut self) -> Option<u16> {
        let too_many = self.values == self.most || self.codes.len() >= DICTIONARY_TRIAL_ROWS.get() && self.values > self.codes.len() / 2;
        if too_many {
            return None;
        }
        self.values += 1;
        Some((self.values - 1) as u16)
    }
}

fn coded_texts(strings: &Strings, nulls: &[bool]) -> Option<Values> {
    let mut known: FxHashMap<Option<&[u8]>, u16> = FxHashMap::default();
    let (mut codes, mut values) = (Codes::new(strings.len()), Vec::new());
    for row in 0..strings.len() {
        let string = (nulls.get(row) != Some(&true)).then(|| strings.get(row));
        let code = match known.get(&string) {
            Some(code) => *code,
            None => {
                let code = codes.next()?;
                known.insert(string, code);
                values.push(string.map_or(Datum::Null, text));
                code
            }
        };
        codes.codes.push(code);
    }
    Some(Values::Coded { codes: codes.codes, values: values.into() })
}

/// Codes by the bytes of the value: what is equal but not the same (`1.0` and `1.00`) has two.
fn coded(datums: &[Datum]) -> Option<Values> {
    let mut known: FxHashMap<Vec<u8>, u16> = FxHashMap::default();
    let (mut codes, mut values, mut bytes) = (Codes::new(datums.len()), Vec::new(), Vec::new());
    for datum in datums {
        bytes.clear();
        value::encode_spill(std::slice::from_ref(datum), &mut bytes);
        let code = match known.get(&bytes) {
            Some(code) => *code,
            None => {
                let code = codes.next()?;
                known.insert(bytes.clone(), code);
                values.push(datum.clone());
                code
            }
        };
        codes.codes.push(code);
    }
    Some(Values::Coded { codes: codes.codes, values: values.into() })
}
