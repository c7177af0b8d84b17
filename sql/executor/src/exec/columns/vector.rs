//! Expressions over all rows of a batch at once, where the result certainly equals that of [`eval`](crate::plan::eval::eval) row by row.
//!
//! Covered are comparisons and arithmetic of integers, floats and `numeric`, strings against constants, AND, OR, NOT, IS NULL, CASE, COALESCE, and
//! expressions that can be evaluated once for many rows. If anything else turns up (an overflow, a NaN, a function that is not known here), the answer is
//! `None`, and the rows are evaluated one by one. So only the row-wise evaluator reports errors, and their order is its own.

use super::column::{Column, Kind, Values, truth_code};
use super::operand::{each_value, ordinals};
use super::strings;
use crate::exec::eval::fast::{self, Operation};
use crate::exec::eval::{EvalCx, constant, eval};
use crate::plan::expr::Expr;
use crate::types::datetime::MICROS_PER_DAY;
use crate::types::numeric::MAX_SCALE;
use crate::types::{DataType, Datum};

/// What has the same value in so many rows one after the other, on average, is evaluated once for them.
const ROWS_A_RUN: usize = 8;

/// The value of an expression in each row.
pub(crate) struct Vector {
    /// Which are NULL; empty if none is. What stands in their lanes means nothing.
    pub nulls: Vec<bool>,
    /// The values.
    pub lanes: Lanes,
}

/// Values of one type.
pub(crate) enum Lanes {
    Integers(Kind, Vec<i64>),
    /// `numeric` with digits behind the point that differ from row to row.
    Scaled(Vec<i64>, Vec<u32>),
    Floats(Vec<f64>),
    Truths(Vec<bool>),
}

impl Vector {
    /// The value of a row.
    #[inline]
    pub fn datum(&self, row: usize) -> Datum {
        if self.nulls.get(row).copied().unwrap_or(false) {
            return Datum::Null;
        }
        match &self.lanes {
            Lanes::Integers(kind, values) => kind.datum(values[row]),
            Lanes::Scaled(values, scales) => Kind::Decimal(scales[row]).datum(values[row]),
            Lanes::Floats(values) => Datum::Float8(values[row]),
            Lanes::Truths(values) => Datum::Bool(values[row]),
        }
    }

    /// The same as a column.
    pub(crate) fn into_column(self) -> Column {
        if let Lanes::Scaled(values, _) = &self.lanes {
            return Column::new((0..values.len()).map(|row| self.datum(row)));
        }
        let Vector { nulls, lanes } = self;
        match lanes {
            Lanes::Integers(kind, values) => Column::of_integers(kind, values, nulls),
            Lanes::Scaled(..) => unreachable!("it was made above"),
            Lanes::Floats(values) => Column { nulls, values: Values::Floats(values) },
            Lanes::Truths(values) => {
                let live = |row: usize| !nulls.get(row).copied().unwrap_or(false);
                Column::of_truths(values.iter().enumerate().map(|(row, value)| truth_code(live(row).then_some(*value))).collect())
            }
        }
    }
}

/// What expressions are evaluated over.
pub(crate) struct Input<'i, 'c> {
    /// The columns that they read, at the ordinals that they name.
    pub columns: &'i [&'i Column],
    /// How many rows.
    pub rows: usize,
    /// The rows whose values matter: what takes long is evaluated for them alone.
    pub selected: &'i [u32],
    /// Parameters and rows of queries around.
    pub cx: &'i mut EvalCx<'c>,
}

/// Evaluates over all rows.
pub(crate) fn vector(expr: &Expr, input: &mut Input<'_, '_>) -> Option<Vector> {
    if let Some(value) = constant(expr, input.cx) {
        return repeated(value, input.rows);
    }
    let reads = ordinals(expr);
    if expr.ty() == DataType::BOOL
        && let [ordinal] = reads[..]
        && let Values::Coded { codes, values } = &input.columns[ordinal].values
    {
        let (results, failure) = each_value(expr, (ordinal, input.columns.len()), codes, values, input.selected, input.cx);
        return if failure.is_some() { None } else { looked_up(&results, codes) };
    }
    known(expr, input).or_else(|| match reads[..] {
        [ordinal] if !matches!(expr, Expr::Column { .. }) => by_runs(expr, ordinal, input),
        _ => None,
    })
}

/// What can be done in vectors.
fn known(expr: &Expr, input: &mut Input<'_, '_>) -> Option<Vector> {
    match expr {
        Expr::Column { ordinal, .. } => {
            let column = input.columns.get(*ordinal)?;
            let lanes = match &column.values {
                Values::Integers { kind, values, .. } => Lanes::Integers(*kind, values.widened()),
                Values::Floats(values) => Lanes::Floats(values.clone()),
                _ => return None,
            };
            Some(Vector { nulls: column.nulls.clone(), lanes })
        }
        Expr::Call { function, args, .. } => {
            let [left, right] = &args[..] else { return None };
            if let Some(truths) = strings::test(function.0.oid, left, right, input) {
                return Some(truths);
            }
            let operation = operation(function.0.oid)?;
            let (left, right) = (vector(left, input)?, vector(right, input)?);
            let nulls = either(left.nulls, right.nulls);
            let lanes = match (left.lanes, right.lanes) {
                (Lanes::Integers(Kind::Decimal(a), left), Lanes::Integers(Kind::Decimal(b), right)) => {
                    decimals(operation, (a, left), (b, right))?
                }
                (Lanes::Integers(Kind::Date, left), Lanes::Integers(Kind::Timestamp, right)) => {
                    integers(operation, Kind::Timestamp, Kind::Timestamp, &midnights(left)?, &right)?
                }
                (Lanes::Integers(a, left), Lanes::Integers(b, right)) => integers(operation, a, b, &left, &right)?,
                (Lanes::Floats(left), Lanes::Floats(right)) => floats(operation, &left, &right)?,
                _ => return None,
            };
            Some(Vector { nulls, lanes })
        }
        Expr::And(args) => junction(args, false, input),
        Expr::Or(args) => junction(args, true, input),
        Expr::Not(arg) => match vector(arg, input)? {
            Vector { nulls, lanes: Lanes::Truths(values) } => {
                Some(Vector { nulls, lanes: Lanes::Truths(values.into_iter().map(|v| !v).collect()) })
            }
            _ => None,
        },
        Expr::IsNull { input: arg, negated } => {
            let nulls = match strings::plain(arg, input) {
                Some((_, nulls)) => nulls.to_vec(),
                None => vector(arg, input)?.nulls,
            };
            let truths =
                if nulls.is_empty() { vec![*negated; input.rows] } else { nulls.into_iter().map(|null| null != *negated).collect() };
            Some(Vector { nulls: Vec::new(), lanes: Lanes::Truths(truths) })
        }
        Expr::Cast { input: arg, from: DataType::INT2 | DataType::INT4 | DataType::INT8, to: DataType::FLOAT8, .. } => {
            let Vector { nulls, lanes: Lanes::Integers(_, values) } = vector(arg, input)? else { return None };
            Some(Vector { nulls, lanes: Lanes::Floats(values.into_iter().map(|value| value as f64).collect()) })
        }
        Expr::Cast { input: arg, from, to, typmod: -1, .. } => {
            let kind = widens(*from, *to)?;
            let Vector { nulls, lanes: Lanes::Integers(_, values) } = vector(arg, input)? else { return None };
            Some(Vector { nulls, lanes: Lanes::Integers(kind, values) })
        }
        Expr::Case { branches, otherwise, .. } => case(branches, otherwise.as_deref(), input),
        Expr::Coalesce { args, .. } => coalesce(args, input),
        _ => None,
    }
}

/// Anything over a column that has the same value in many rows one after the other, as one side of a join has: evaluated once for all of them.
fn by_runs(expr: &Expr, ordinal: usize, input: &mut Input<'_, '_>) -> Option<Vector> {
    let column = input.columns[ordinal];
    let Values::Integers { values, .. } = &column.values else { return None };
    let value = |row: u32| (!column.is_null(row as usize)).then(|| values.get(row as usize));
    let runs = input.selected.windows(2).filter(|rows| value(rows[0]) != value(rows[1])).count();
    if input.selected.is_empty() || runs > input.selected.len() / ROWS_A_RUN {
        return None;
    }
    let (mut results, mut codes) = (Vec::with_capacity(runs + 1), vec![0_u32; input.rows]);
    let (mut row, mut last) = (vec![Datum::Null; input.columns.len()], None);
    for at in input.selected {
        let value = value(*at);
        if last.replace(value) != Some(value) {
            row[ordinal] = column.datum(*at as usize);
            results.push(eval(expr, &row, input.cx).ok()?);
        }
        codes[*at as usize] = results.len() as u32 - 1;
    }
    looked_up(&results, &codes)
}

/// Results by the number that each row has, if they are of a kind that there are lanes for.
fn looked_up<C: Copy + Into<u32>>(results: &[Datum], codes: &[C]) -> Option<Vector> {
    fn spread<C: Copy + Into<u32>, T: Copy>(values: &[T], codes: &[C]) -> Vec<T> {
        let of = |code: u32| values[code as usize];
        codes.iter().map(|code| of((*code).into())).collect()
    }
    let nulls: Vec<bool> = results.iter().map(Datum::is_null).collect();
    let lanes = match results.iter().find(|result| !result.is_null()) {
        None | Some(Datum::Bool(_)) => {
            let truths: Vec<bool> = results.iter().map(|result| result.as_bool() == Some(true)).collect();
            Lanes::Truths(spread(&truths, codes))
        }
        Some(Datum::Float8(_)) => {
            let floats: Vec<f64> = results.iter().map(|result| if let Datum::Float8(value) = result { *value } else { 0.0 }).collect();
            Lanes::Floats(spread(&floats, codes))
        }
        Some(first) => {
            let (kind, _) = Kind::of(first)?;
            let integer = |result: &Datum| match Kind::of(result) {
                Some((of, value)) => (of == kind).then_some(value),
                None => result.is_null().then_some(0),
            };
            Lanes::Integers(kind, spread(&results.iter().map(integer).collect::<Option<Vec<i64>>>()?, codes))
        }
    };
    Some(Vector { nulls: unless_none(spread(&nulls, codes)), lanes })
}

/// Which rows are NULL, as [`Vector`] has it.
fn unless_none(nulls: Vec<bool>) -> Vec<bool> {
    if nulls.contains(&true) { nulls } else { Vec::new() }
}

fn repeated(value: &Datum, rows: usize) -> Option<Vector> {
    let lanes = match value {
        Datum::Float8(value) => Lanes::Floats(vec![*value; rows]),
        Datum::Bool(value) => Lanes::Truths(vec![*value; rows]),
        _ => Kind::of(value).map(|(kind, value)| Lanes::Integers(kind, vec![value; rows]))?,
    };
    Some(Vector { nulls: Vec::new(), lanes })
}

/// What a function does, by its OID: those of [`fast`], and the same of `numeric` and of dates beside timestamps.
fn operation(oid: u32) -> Option<Operation> {
    Some(match oid {
        1718 | 2340 => Operation::Compare(false, true, false),
        1719 | 2343 => Operation::Compare(true, false, true),
        1720 | 2341 => Operation::Compare(false, false, true),
        1721 | 2342 => Operation::Compare(false, true, true),
        1722 | 2338 => Operation::Compare(true, false, false),
        1723 | 2339 => Operation::Compare(true, true, false),
        1724 => Operation::Add,
        1725 => Operation::Subtract,
        1726 => Operation::Multiply,
        _ => return fast::operation(oid),
    })
}

/// What integers become that are cast without loss.
fn widens(from: DataType, to: DataType) -> Option<Kind> {
    match (from, to) {
        (DataType::INT2, DataType::INT4) => Some(Kind::Int4),
        (DataType::INT2 | DataType::INT4, DataType::INT8) => Some(Kind::Int8),
        (DataType::INT2 | DataType::INT4 | DataType::INT8, DataType::NUMERIC) => Some(Kind::Decimal(0)),
        _ => None,
    }
}

/// Dates as timestamps, if all of them are.
fn midnights(mut dates: Vec<i64>) -> Option<Vec<i64>> {
    // Half of what timestamps reach; the infinities lie far outside.
    let most = i64::MAX / MICROS_PER_DAY / 2;
    let all = dates.iter().all(|date| date.abs() < most);
    dates.iter_mut().for_each(|date| *date = date.wrapping_mul(MICROS_PER_DAY));
    all.then_some(dates)
}

fn either(left: Vec<bool>, right: Vec<bool>) -> Vec<bool> {
    match (left.is_empty(), right.is_empty()) {
        (true, _) => right,
        (_, true) => left,
        _ => left.into_iter().zip(right).map(|(a, b)| a | b).collect(),
    }
}

/// AND (`dominant` false) and OR (`dominant` true): NULL unless some value decides. Nothing here fails, so that it does not matter that all are evaluated.
fn junction(args: &[Expr], dominant: bool, input: &mut Input<'_, '_>) -> Option<Vector> {
    let (mut decided, mut unknown) = (vec![false; input.rows], Vec::new());
    for arg in args {
        let Vector { nulls, lanes: Lanes::Truths(values) } = vector(arg, input)? else { return None };
        if nulls.is_empty() {
            decided.iter_mut().zip(values).for_each(|(decided, value)| *decided |= value == dominant);
        } else {
            decided
                .iter_mut()
                .zip(values.into_iter().zip(&nulls))
                .for_each(|(decided, (value, null))| *decided |= (value == dominant) & !null);
            unknown = either(unknown, nulls);
        }
    }
    unknown.iter_mut().zip(&decided).for_each(|(unknown, decided)| *unknown &= !decided);
    Some(Vector { nulls: unknown, lanes: Lanes::Truths(decided.into_iter().map(|decided| decided == dominant).collect()) })
}

/// What a row gets of several integers.
struct Choice {
    /// `None`: nothing but NULLs so far.
    kind: Option<Kind>,
    nulls: Vec<bool>,
    values: Vec<i64>,
    /// Digits behind the point, once they differ.
    scales: Option<Vec<u32>>,
}

impl Choice {
    /// NULL in all rows.
    fn new(rows: usize) -> Self {
        Choice { kind: None, nulls: vec![true; rows], values: vec![0; rows], scales: None }
    }

    /// Gives some rows the value of another expression instead. `None`: it is of another kind.
    fn put(&mut self, expr: &Expr, input: &mut Input<'_, '_>, takes: impl Fn(usize, bool) -> bool) -> Option<()> {
        if constant(expr, input.cx).is_some_and(Datum::is_null) {
            (0..input.rows).filter(|row| takes(*row, true)).for_each(|row| self.nulls[row] = true);
            return Some(());
        }
        let Vector { nulls, lanes: Lanes::Integers(own, values) } = vector(expr, input)? else { return None };
        match (*self.kind.get_or_insert(own), own) {
            (kind, own) if kind == own => {}
            (Kind::Decimal(scale), Kind::Decimal(_)) => {
                self.scales.get_or_insert_with(|| vec![scale; input.rows]);
            }
            _ => return None,
        }
        for row in 0..input.rows {
            let is_null = nulls.get(row) == Some(&true);
            if takes(row, is_null) {
                self.values[row] = values[row];
                self.nulls[row] = is_null;
                if let (Some(scales), Kind::Decimal(own)) = (&mut self.scales, own) {
                    scales[row] = own;
                }
            }
        }
        Some(())
    }

    fn finish(self) -> Option<Vector> {
        let lanes = match self.scales {
            Some(scales) => Lanes::Scaled(self.values, scales),
            None => Lanes::Integers(self.kind?, self.values),
        };
        Some(Vector { nulls: unless_none(self.nulls), lanes })
    }
}

/// Nothing here fails, so that it does not matter that all branches are evaluated. All must give integers.
fn case(branches: &[(Expr, Expr)], otherwise: Option<&Expr>, input: &mut Input<'_, '_>) -> Option<Vector> {
    let mut choice = Choice::new(input.rows);
    if let Some(otherwise) = otherwise {
        choice.put(otherwise, input, |_, _| true)?;
    }
    for (condition, result) in branches.iter().rev() {
        let Vector { nulls: unknown, lanes: Lanes::Truths(truths) } = vector(condition, input)? else { return None };
        choice.put(result, input, |row, _| truths[row] && unknown.get(row) != Some(&true))?;
    }
    choice.finish()
}

/// The same for the first value that is not NULL.
fn coalesce(args: &[Expr], input: &mut Input<'_, '_>) -> Option<Vector> {
    let mut choice = Choice::new(input.rows);
    for arg in args.iter().rev() {
        choice.put(arg, input, |_, is_null| !is_null)?;
    }
    choice.finish()
}

fn compare<T: PartialOrd + Copy>(left: &[T], right: &[T], (less, equal, greater): (bool, bool, bool)) -> Lanes {
    let truth = |(a, b): (&T, &T)| (less & (a < b)) | (equal & (a == b)) | (greater & (a > b));
    Lanes::Truths(left.iter().zip(right).map(truth).collect())
}

fn integers(operation: Operation, a: Kind, b: Kind, left: &[i64], right: &[i64]) -> Option<Lanes> {
    if let Operation::Compare(less, equal, greater) = operation {
        return Some(compare(left, right, (less, equal, greater)));
    }
    let (kind, least, greatest) = match (a, b) {
        (Kind::Int2, Kind::Int2) => (Kind::Int2, i64::from(i16::MIN), i64::from(i16::MAX)),
        (Kind::Int2 | Kind::Int4, Kind::Int2 | Kind::Int4) => (Kind::Int4, i64::from(i32::MIN), i64::from(i32::MAX)),
        (Kind::Int2 | Kind::Int4 | Kind::Int8, Kind::Int2 | Kind::Int4 | Kind::Int8) => (Kind::Int8, i64::MIN, i64::MAX),
        _ => return None,
    };
    let bounds = (least, greatest);
    let values = match operation {
        Operation::Add => calculated(left, right, bounds, i64::overflowing_add),
        Operation::Subtract => calculated(left, right, bounds, i64::overflowing_sub),
        Operation::Multiply => calculated(left, right, bounds, i64::overflowing_mul),
        // What stands in the place of a NULL may be a zero, too: then rows are looked at one by one.
        Operation::Divide => calculated(left, right, bounds, |a, b| if b == 0 { (0, true) } else { a.overflowing_div(b) }),
        Operation::Remainder => calculated(left, right, bounds, |a, b| if b == 0 { (0, true) } else { (a.wrapping_rem(b), false) }),
        Operation::Compare(..) => None,
    };
    values.map(|values| Lanes::Integers(kind, values))
}

/// The results of a calculation, if all are within bounds.
fn calculated(left: &[i64], right: &[i64], (least, greatest): (i64, i64), calculate: impl Fn(i64, i64) -> (i64, bool)) -> Option<Vec<i64>> {
    let (mut values, mut out_of_range) = (Vec::with_capacity(left.len()), false);
    for (a, b) in left.iter().zip(right) {
        let (value, overflow) = calculate(*a, *b);
        out_of_range |= overflow | (value < least) | (value > greatest);
        values.push(value);
    }
    (!out_of_range).then_some(values)
}

/// Values of `numeric` by scale and coefficient: sums have the larger scale, products the sum of both.
fn decimals(operation: Operation, (a, left): (u32, Vec<i64>), (b, right): (u32, Vec<i64>)) -> Option<Lanes> {
    if matches!(operation, Operation::Multiply) {
        let scale = a.checked_add(b).filter(|scale| *scale <= MAX_SCALE)?;
        return Some(relabelled(integers(operation, Kind::Int8, Kind::Int8, &left, &right)?, scale));
    }
    let scale = a.max(b);
    let (left, right) = (rescaled(left, scale - a)?, rescaled(right, scale - b)?);
    Some(relabelled(integers(operation, Kind::Int8, Kind::Int8, &left, &right)?, scale))
}

/// Integers as coefficients of this scale.
fn relabelled(lanes: Lanes, scale: u32) -> Lanes {
    match lanes {
        Lanes::Integers(_, values) => Lanes::Integers(Kind::Decimal(scale), values),
        truths => truths,
    }
}

/// With so many more digits behind the point, if all have room for them.
fn rescaled(mut values: Vec<i64>, digits: u32) -> Option<Vec<i64>> {
    if digits == 0 {
        return Some(values);
    }
    let (factor, mut overflows) = (10_i64.checked_pow(digits)?, false);
    for value in &mut values {
        let (scaled, overflow) = value.overflowing_mul(factor);
        overflows |= overflow;
        *value = scaled;
    }
    (!overflows).then_some(values)
}

fn floats(operation: Operation, left: &[f64], right: &[f64]) -> Option<Lanes> {
    let (mut odd, mut values) = (false, Vec::with_capacity(left.len()));
    match operation {
        Operation::Compare(less, equal, greater) => {
            // NaN sorts above everything in PostgreSQL: left to the function.
            odd = left.iter().chain(right).any(|v| v.is_nan());
            return (!odd).then(|| compare(left, right, (less, equal, greater)));
        }
        // Overflow has its error, and a product that is zero may have one.
        Operation::Add => left.iter().zip(right).for_each(|(a, b)| values.push(a + b)),
        Operation::Subtract => left.iter().zip(right).for_each(|(a, b)| values.push(a - b)),
        Operation::Multiply => left.iter().zip(right).for_each(|(a, b)| {
            let value = a * b;
            odd |= (value == 0.0) & (*a != 0.0) & (*b != 0.0);
            values.push(value);
        }),
        Operation::Divide => left.iter().zip(right).for_each(|(a, b)| {
            let value = a / b;
            odd |= (value == 0.0) & (*a != 0.0);
            values.push(value);
        }),
        Operation::Remainder => return None,
    }
    odd |= values.iter().any(|v| !v.is_finite());
    (!odd).then_some(Lanes::Floats(values))
}
