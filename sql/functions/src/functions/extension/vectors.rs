//! `vector`: the functions, operators and aggregates of pgvector. One body serves `vector`, `halfvec` and `sparsevec`.

use crate::error::{Result, SqlError, SqlState};
use crate::functions::args::{Entry, array, err, f8, i4, i8, mismatch, one_dimension, s};
use crate::functions::compare::{six, three_way};
use crate::functions::{Accumulator, FunctionBody};
use crate::types::other::bits::Bits;
use crate::types::other::vector::{Vector, VectorKind, distance};
use crate::types::{DataType, Datum, Other};

fn vector(value: &Datum) -> Result<&Vector> {
    match value {
        Datum::Other(other) if let Other::Vector(vector) = &**other => Ok(vector),
        _ => Err(mismatch("vector", value)),
    }
}

fn datum(vector: Result<Vector>) -> Result<Datum> {
    vector.map(|vector| Other::Vector(vector).into())
}

fn measure(x: &[Datum], distance: fn(&Vector, &Vector) -> Result<f64>, finish: fn(f64) -> f64) -> Result<Datum> {
    Ok(Datum::Float8(finish(distance(vector(&x[0])?, vector(&x[1])?)?)))
}

fn out_of_range(which: &str) -> SqlError {
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("value out of range: {which}"))
}

/// The results of arithmetic as a value.
fn computed(kind: VectorKind, values: impl Iterator<Item = f32>) -> Result<Vector> {
    let values: Vec<f32> = values.map(|value| kind.round(value)).collect();
    if values.iter().any(|value| value.is_infinite()) { Err(out_of_range("overflow")) } else { Vector::new(kind, values) }
}

fn elementwise(a: &Vector, b: &Vector, operation: fn(f32, f32) -> f32) -> Result<Vector> {
    a.check_same_dimensions(b.dimensions())?;
    computed(a.kind(), a.values().iter().zip(b.values()).map(|(x, y)| operation(*x, *y)))
}

fn multiply(a: &Vector, b: &Vector) -> Result<Vector> {
    let product = elementwise(a, b, |x, y| x * y)?;
    let underflows = a.values().iter().zip(b.values()).zip(product.values()).any(|((x, y), z)| *z == 0.0 && *x != 0.0 && *y != 0.0);
    if underflows { Err(out_of_range("underflow")) } else { Ok(product) }
}

fn normalize(vector: &Vector) -> Result<Vector> {
    let norm = distance::norm(vector.values());
    let scaled = |value: f32| if norm > 0.0 { (f64::from(value) / norm) as f32 } else { 0.0 };
    match vector.kind() {
        VectorKind::Sparse => Vector::sparse(vector.dimensions(), vector.elements().map(|(at, value)| (at, scaled(value))).collect()),
        kind => computed(kind, vector.values().iter().map(|value| scaled(*value))),
    }
}

/// `count` elements from position `start`, which counts from 1. As in `substring`, the span may reach beyond both ends.
fn subvector(vector: &Vector, start: i32, count: i32) -> Result<Vector> {
    let first = i64::from(start).max(1) - 1;
    let end = (i64::from(start) + i64::from(count) - 1).min(vector.dimensions() as i64);
    let length = vector.kind().check_dimensions(end - first)?;
    Vector::new(vector.kind(), vector.values().iter().skip(first as usize).take(length).copied().collect())
}

/// The ones in `a AND b` and in `a OR b`.
fn count_bits(x: &[Datum]) -> Result<(f64, f64)> {
    let bits = |at: usize| match &x[at] {
        Datum::Other(other) if let Other::Bits(bits) = &**other => Ok(bits),
        other => Err(mismatch("bit", other)),
    };
    let (a, b) = (bits(0)?, bits(1)?);
    if a.len() != b.len() {
        return err(SqlState::of("22000"), format!("different bit lengths {} and {}", a.len(), b.len()));
    }
    let ones = |join: fn(u8, u8) -> u8| a.bytes().iter().zip(b.bytes()).map(|(x, y)| join(*x, *y).count_ones()).sum::<u32>();
    Ok((ones(|x, y| x & y).into(), ones(|x, y| x | y).into()))
}

/// `sum` and `avg`. The sums have double precision, so that the order of rows hardly matters.
struct Sums {
    kind: VectorKind,
    count: i64,
    sums: Vec<f64>,
    is_average: bool,
}

impl Sums {
    fn add(&mut self, count: i64, values: impl ExactSizeIterator<Item = f64>) -> Result<()> {
        if self.count == 0 {
            self.sums = vec![0.0; values.len()];
        }
        let (expected, found) = (self.sums.len(), values.len());
        if expected != found {
            let message = match self.is_average {
                true => format!("expected {expected} dimensions, not {found}"),
                false => format!("different {} dimensions {expected} and {found}", self.kind.name()),
            };
            return err(SqlState::of("22000"), message);
        }
        self.count += count;
        self.sums.iter_mut().zip(values).for_each(|(sum, value)| *sum += value);
        Ok(())
    }
}

impl Accumulator for Sums {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        if args[0].is_null() { Ok(()) } else { self.add(1, vector(&args[0])?.values().iter().map(|value| f64::from(*value))) }
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        Ok(vec![Datum::Int8(self.count), one_dimension(DataType::FLOAT8, self.sums.iter().copied().map(Datum::Float8).collect())])
    }
    fn merge(&mut self, partial: &[Datum]) -> Result<()> {
        let (count, sums) = (i8(&partial[0])?, array(&partial[1])?.elements.iter().map(f8).collect::<Result<Vec<f64>>>()?);
        if count == 0 { Ok(()) } else { self.add(count, sums.into_iter()) }
    }
    fn finish(&self) -> Result<Datum> {
        let divisor = if self.is_average { self.count as f64 } else { 1.0 };
        if self.count == 0 { Ok(Datum::Null) } else { datum(computed(self.kind, self.sums.iter().map(|sum| (sum / divisor) as f32))) }
    }
    fn size(&self) -> usize {
        size_of::<Self>() + size_of_val(&self.sums[..])
    }
}

fn sums(kind: VectorKind, is_average: bool) -> Box<dyn Accumulator> {
    Box::new(Sums { kind, count: 0, sums: Vec::new(), is_average })
}

const fn aggregate(key: &'static str, new: fn(&[DataType]) -> Box<dyn Accumulator>) -> Entry {
    (key, FunctionBody::Aggregate { new, partial: &[DataType::INT8, DataType::FLOAT8_ARRAY] })
}

pub(in crate::functions) const COMPARISON: &[Entry] = six! {
    "vector_eq" "vector_ne" "vector_lt" "vector_le" "vector_gt" "vector_ge": |x| vector(&x[0])?.compare(vector(&x[1])?);
};

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("vector_cmp", |_, x| Ok(three_way(vector(&x[0])?.compare(vector(&x[1])?)))),
    s("l2_distance", |_, x| measure(x, distance::l2_squared, f64::sqrt)),
    s("l2_squared_distance", |_, x| measure(x, distance::l2_squared, |d| d)),
    s("l1_distance", |_, x| measure(x, distance::l1, |d| d)),
    s("cosine_distance", |_, x| measure(x, distance::cosine, |d| d)),
    s("inner_product", |_, x| measure(x, distance::inner_product, |d| d)),
    s("negative_inner_product", |_, x| measure(x, distance::inner_product, |d| -d)),
    s("spherical_distance", |_, x| measure(x, distance::inner_product, |d| d.clamp(-1.0, 1.0).acos() / std::f64::consts::PI)),
    s("hamming_distance", |_, x| count_bits(x).map(|(both, either)| Datum::Float8(either - both))),
    s("jaccard_distance", |_, x| count_bits(x).map(|(both, either)| Datum::Float8(if both == 0.0 { 1.0 } else { 1.0 - both / either }))),
    s("vector_dims", |_, x| Ok(Datum::Int4(vector(&x[0])?.dimensions() as i32))),
    s("vector_norm", |_, x| Ok(Datum::Float8(distance::norm(vector(&x[0])?.values())))),
    s("l2_normalize", |_, x| datum(normalize(vector(&x[0])?))),
    s("binary_quantize", |_, x| Ok(Other::Bits(Bits::collect(vector(&x[0])?.values().iter().map(|value| *value > 0.0))).into())),
    s("subvector", |_, x| datum(subvector(vector(&x[0])?, i4(&x[1])?, i4(&x[2])?))),
    s("vector_add", |_, x| datum(elementwise(vector(&x[0])?, vector(&x[1])?, |a, b| a + b))),
    s("vector_sub", |_, x| datum(elementwise(vector(&x[0])?, vector(&x[1])?, |a, b| a - b))),
    s("vector_mul", |_, x| datum(multiply(vector(&x[0])?, vector(&x[1])?))),
    s("vector_concat", |_, x| datum(Vector::new(vector(&x[0])?.kind(), [vector(&x[0])?.values(), vector(&x[1])?.values()].concat()))),
    aggregate("sum(vector)", |_| sums(VectorKind::Single, false)),
    aggregate("avg(vector)", |_| sums(VectorKind::Single, true)),
    aggregate("sum(halfvec)", |_| sums(VectorKind::Half, false)),
    aggregate("avg(halfvec)", |_| sums(VectorKind::Half, true)),
];
