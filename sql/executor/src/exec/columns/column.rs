//! A column of some thousand rows, packed by type.
//!
//! ```text
//!   Integers   int2 to int8, date, times, numeric of one scale   4 or 8 bytes each
//!   Floats     float8                                            8 bytes each
//!   Coded      anything of few values                            2 bytes each, and every value once
//!   Texts      other text                                        its bytes in one piece, and where each ends
//!   Datums     the rest                                          as it is
//! ```
//! A value comes out as the very datum that went in: nothing here rounds, trims or folds.

use std::cmp::Ordering;
use std::sync::{Arc, LazyLock};

use num_bigint::BigInt;
use num_traits::ToPrimitive;

use super::NONE;
use crate::types::{Datum, Numeric};

/// Rows of a column that gets a dictionary although its values differ.
const DICTIONARY_MAX: usize = 1 << 14;

/// Which datum an integer stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Int2,
    Int4,
    Int8,
    Date,
    Time,
    Timestamp,
    TimestampTz,
    /// `numeric` with this many digits behind the point.
    Decimal(u32),
}

impl Kind {
    /// The kind and the integer of a datum.
    #[inline]
    pub(crate) fn of(datum: &Datum) -> Option<(Kind, i64)> {
        Some(match datum {
            Datum::Int2(v) => (Kind::Int2, i64::from(*v)),
            Datum::Int4(v) => (Kind::Int4, i64::from(*v)),
            Datum::Int8(v) => (Kind::Int8, *v),
            Datum::Date(v) => (Kind::Date, i64::from(*v)),
            Datum::Time(v) => (Kind::Time, *v),
            Datum::Timestamp(v) => (Kind::Timestamp, *v),
            Datum::TimestampTz(v) => (Kind::TimestampTz, *v),
            Datum::Numeric(number) => match &**number {
                Numeric::Finite(coefficient, scale) => (Kind::Decimal(*scale), coefficient.to_i64()?),
                _ => return None,
            },
            _ => return None,
        })
    }

    /// The datum again.
    #[inline]
    pub(crate) fn datum(self, value: i64) -> Datum {
        match self {
            Kind::Int2 => Datum::Int2(value as i16),
            Kind::Int4 => Datum::Int4(value as i32),
            Kind::Int8 => Datum::Int8(value),
            Kind::Date => Datum::Date(value as i32),
            Kind::Time => Datum::Time(value),
            Kind::Timestamp => Datum::Timestamp(value),
            Kind::TimestampTz => Datum::TimestampTz(value),
            Kind::Decimal(scale) => Datum::Numeric(Arc::new(Numeric::Finite(BigInt::from(value), scale))),
        }
    }
}

/// Integers in as few bytes as all of them fit.
#[derive(Debug)]
pub enum Integers {
    Narrow(Vec<i32>),
    Wide(Vec<i64>),
}

impl Integers {
    /// Makes a column of values that lie within these bounds. The values of rows that are NULL do not count.
    fn new(values: Vec<i64>, (least, greatest): (i64, i64)) -> Self {
        if i32::try_from(least).is_ok() && i32::try_from(greatest).is_ok() {
            Integers::Narrow(values.into_iter().map(|v| v as i32).collect())
        } else {
            Integers::Wide(values)
        }
    }

    /// One of them.
    #[inline]
    pub(crate) fn get(&self, row: usize) -> i64 {
        match self {
            Integers::Narrow(values) => i64::from(values[row]),
            Integers::Wide(values) => values[row],
        }
    }

    /// All of them.
    pub(crate) fn widened(&self) -> Vec<i64> {
        match self {
            Integers::Narrow(values) => values.iter().map(|v| i64::from(*v)).collect(),
            Integers::Wide(values) => values.clone(),
        }
    }

    fn gather(&self, rows: &[u32]) -> Integers {
        match self {
            Integers::Narrow(values) => Integers::Narrow(rows.iter().map(|row| values.get(*row as usize).copied().unwrap_or(0)).collect()),
            Integers::Wide(values) => Integers::Wide(rows.iter().map(|row| values.get(*row as usize).copied().unwrap_or(0)).collect()),
        }
    }
}

/// Strings in one piece.
#[derive(Debug, Default)]
pub struct Strings {
    bytes: Vec<u8>,
    ends: Vec<u32>,
}

impl Strings {
    /// Adds one. `false`: there is no room, and it is not there.
    pub(crate) fn push(&mut self, string: &[u8]) -> bool {
        let Ok(end) = u32::try_from(self.bytes.len() + string.len()) else { return false };
        self.bytes.extend_from_slice(string);
        self.ends.push(end);
        true
    }

    /// One of them.
    #[inline]
    pub(crate) fn get(&self, row: usize) -> &[u8] {
        let start = if row == 0 { 0 } else { self.ends[row - 1] as usize };
        &self.bytes[start..self.ends[row] as usize]
    }

    /// How many.
    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    /// Memory that they take.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.capacity() + 4 * self.ends.capacity()
    }

    /// Gives back what was taken in advance.
    pub(super) fn shrink(&mut self) {
        self.bytes.shrink_to_fit();
        self.ends.shrink_to_fit();
    }
}

/// The values of a column.
#[derive(Debug)]
pub enum Values {
    /// Integers of one kind, and bounds between which they lie.
    Integers {
        kind: Kind,
        values: Integers,
        bounds: (i64, i64),
    },
    Floats(Vec<f64>),
    Texts(Strings),
    /// NULL is a value like others here.
    Coded {
        codes: Vec<u16>,
        values: Arc<[Datum]>,
    },
    Datums(Vec<Datum>),
}

/// A column.
#[derive(Debug)]
pub struct Column {
    /// Which rows are NULL; empty if none is, or if the values say so themselves. What stands in the values of these rows means nothing.
    pub nulls: Vec<bool>,
    /// The values, one a row.
    pub values: Values,
}

/// False, true and NULL, as columns of truths have them.
static TRUTHS: LazyLock<Arc<[Datum]>> = LazyLock::new(|| Arc::from([Datum::Bool(false), Datum::Bool(true), Datum::Null]));

/// The code of a truth there.
pub(crate) fn truth_code(truth: Option<bool>) -> u16 {
    truth.map_or(2, u16::from)
}

impl Column {
    /// Packs datums of one type.
    pub(crate) fn new(datums: impl IntoIterator<Item = Datum>) -> Self {
        let mut builder = super::Builder::default();
        datums.into_iter().for_each(|datum| builder.push(datum));
        builder.finish()
    }

    /// Makes a column of truths from their [`truth_code`].
    pub(crate) fn of_truths(codes: Vec<u16>) -> Self {
        Column { nulls: Vec::new(), values: Values::Coded { codes, values: TRUTHS.clone() } }
    }

    /// The same value `rows` times.
    pub(crate) fn repeated(value: Datum, rows: usize) -> Self {
        Column { nulls: Vec::new(), values: Values::Coded { codes: vec![0; rows], values: Arc::from([value]) } }
    }

    /// Makes a column of integers, with their NULLs (or none).
    pub(crate) fn of_integers(kind: Kind, values: Vec<i64>, nulls: Vec<bool>) -> Self {
        let live = |row: &usize| !nulls.get(*row).copied().unwrap_or(false);
        let mut bounds: Option<(i64, i64)> = None;
        for value in (0..values.len()).filter(live).map(|row| values[row]) {
            bounds = Some(bounds.map_or((value, value), |(least, greatest)| (least.min(value), greatest.max(value))));
        }
        let bounds = bounds.unwrap_or((0, 0));
        Column { nulls, values: Values::Integers { kind, values: Integers::new(values, bounds), bounds } }
    }

    /// Memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        let sizes = |datums: &[Datum]| datums.iter().map(Datum::size).sum::<usize>();
        let values = match &self.values {
            Values::Integers { values: Integers::Narrow(values), .. } => 4 * values.capacity(),
            Values::Integers { values: Integers::Wide(values), .. } => 8 * values.capacity(),
            Values::Floats(values) => 8 * values.capacity(),
            Values::Texts(strings) => strings.bytes(),
            Values::Coded { codes, values } => 2 * codes.capacity() + sizes(values),
            Values::Datums(datums) => sizes(datums),
        };
        size_of::<Self>() + self.nulls.capacity() + values
    }

    /// How many rows.
    pub(crate) fn len(&self) -> usize {
        match &self.values {
            Values::Integers { values: Integers::Narrow(values), .. } => values.len(),
            Values::Integers { values: Integers::Wide(values), .. } => values.len(),
            Values::Floats(values) => values.len(),
            Values::Texts(strings) => strings.len(),
            Values::Coded { codes, .. } => codes.len(),
            Values::Datums(datums) => datums.len(),
        }
    }

    /// Whether a row is NULL, where the values do not say so themselves.
    #[inline]
    pub(crate) fn is_null(&self, row: usize) -> bool {
        self.nulls.get(row).copied().unwrap_or(false)
    }

    /// Whether a row is NULL.
    #[inline]
    pub(crate) fn has_null(&self, row: usize) -> bool {
        match &self.values {
            Values::Coded { codes, values } => values[codes[row] as usize].is_null(),
            Values::Datums(datums) => datums[row].is_null(),
            _ => self.is_null(row),
        }
    }

    /// The value of a row.
    #[inline]
    pub(crate) fn datum(&self, row: usize) -> Datum {
        if self.is_null(row) {
            return Datum::Null;
        }
        match &self.values {
            Values::Integers { kind, values, .. } => kind.datum(values.get(row)),
            Values::Floats(values) => Datum::Float8(values[row]),
            Values::Texts(strings) => text(strings.get(row)),
            Values::Coded { codes, values } => values[codes[row] as usize].clone(),
            Values::Datums(datums) => datums[row].clone(),
        }
    }

    /// The string of a row, if its value is one and is not NULL.
    #[inline]
    pub(crate) fn string(&self, row: usize) -> Option<&[u8]> {
        if self.is_null(row) {
            return None;
        }
        let datum = match &self.values {
            Values::Texts(strings) => return Some(strings.get(row)),
            Values::Coded { codes, values } => &values[codes[row] as usize],
            Values::Datums(datums) => &datums[row],
            _ => return None,
        };
        match datum {
            Datum::Text(text) => Some(text.as_bytes()),
            _ => None,
        }
    }

    /// The values of these rows, in this order. [`NONE`] is NULL.
    pub(crate) fn gather(&self, rows: &[u32]) -> Column {
        let padded = rows.contains(&NONE);
        if let Values::Datums(datums) = &self.values {
            let datums = rows.iter().map(|row| datums.get(*row as usize).cloned().unwrap_or(Datum::Null)).collect();
            return Column { nulls: Vec::new(), values: Values::Datums(datums) };
        }
        if let Values::Coded { codes, values } = &self.values {
            return gather_coded(codes, values, rows, padded);
        }
        let nulls = if padded || !self.nulls.is_empty() {
            rows.iter().map(|row| *row == NONE || self.is_null(*row as usize)).collect()
        } else {
            Vec::new()
        };
        let values = match &self.values {
            Values::Integers { kind, values, bounds } => Values::Integers { kind: *kind, values: values.gather(rows), bounds: *bounds },
            Values::Floats(values) => Values::Floats(rows.iter().map(|row| values.get(*row as usize).copied().unwrap_or(0.0)).collect()),
            Values::Texts(strings) => {
                let mut picked = Strings::default();
                if !rows.iter().all(|row| picked.push(if *row == NONE { b"".as_slice() } else { strings.get(*row as usize) })) {
                    let datums = rows.iter().map(|row| if *row == NONE { Datum::Null } else { self.datum(*row as usize) }).collect();
                    return Column { nulls: Vec::new(), values: Values::Datums(datums) };
                }
                Values::Texts(picked)
            }
            Values::Coded { .. } | Values::Datums(_) => unreachable!("gathered above"),
        };
        Column { nulls, values }
    }

    /// The same with every row's value in a dictionary, where that is larger than a word: for a column whose rows are shown again and again.
    pub(crate) fn into_dictionary(self) -> Column {
        let is_wide = matches!(self.values, Values::Texts(_) | Values::Datums(_));
        if !is_wide || self.len() >= DICTIONARY_MAX {
            return self;
        }
        let values = (0..self.len()).map(|row| self.datum(row)).collect();
        Column { nulls: Vec::new(), values: Values::Coded { codes: (0..self.len() as u16).collect(), values } }
    }

    /// Appends the value of a row as [`encode_spill`](crate::exec::value::encode_spill) does.
    pub(crate) fn encode(&self, row: usize, out: &mut Vec<u8>) {
        use crate::exec::value::encode_spill;
        match &self.values {
            Values::Coded { codes, values } => encode_spill(std::slice::from_ref(&values[codes[row] as usize]), out),
            Values::Datums(datums) => encode_spill(std::slice::from_ref(&datums[row]), out),
            _ => encode_spill(&[self.datum(row)], out),
        }
    }

    /// How the values of two rows compare, as [`Datum::compare`] has it: NULL above everything.
    pub(crate) fn compare(&self, a: usize, b: usize) -> Ordering {
        match (self.has_null(a), self.has_null(b)) {
            (false, false) => {}
            (a, b) => return a.cmp(&b),
        }
        match &self.values {
            Values::Integers { values, .. } => values.get(a).cmp(&values.get(b)),
            Values::Floats(values) => Datum::Float8(values[a]).compare(&Datum::Float8(values[b])),
            Values::Texts(strings) => compare(strings, a, b),
            Values::Coded { codes, values } => values[codes[a] as usize].compare(&values[codes[b] as usize]),
            Values::Datums(datums) => datums[a].compare(&datums[b]),
        }
    }
}

fn gather_coded(codes: &[u16], values: &Arc<[Datum]>, rows: &[u32], padded: bool) -> Column {
    if !padded {
        let codes = rows.iter().map(|row| codes[*row as usize]).collect();
        return Column { nulls: Vec::new(), values: Values::Coded { codes, values: values.clone() } };
    }
    let (null, values) = match values.iter().position(Datum::is_null) {
        Some(null) => (null, values.clone()),
        None => (values.len(), values.iter().cloned().chain([Datum::Null]).collect()),
    };
    let Ok(null) = u16::try_from(null) else {
        let datums = rows.iter().map(|row| if *row == NONE { Datum::Null } else { values[codes[*row as usize] as usize].clone() });
        return Column { nulls: Vec::new(), values: Values::Datums(datums.collect()) };
    };
    let codes = rows.iter().map(|row| if *row == NONE { null } else { codes[*row as usize] }).collect();
    Column { nulls: Vec::new(), values: Values::Coded { codes, values } }
}

/// The datum of a string that was one.
pub(crate) fn text(bytes: &[u8]) -> Datum {
    // The strict check reads ASCII a word at a time, and the lossy one does not.
    str::from_utf8(bytes).map_or_else(|_| Datum::text(String::from_utf8_lossy(bytes)), Datum::text)
}

/// How two strings of a column compare, as `text` does: by their bytes.
#[inline]
pub(crate) fn compare(strings: &Strings, a: usize, b: usize) -> Ordering {
    strings.get(a).cmp(strings.get(b))
}
