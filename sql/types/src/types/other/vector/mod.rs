//! `vector`, `halfvec` and `sparsevec`, the types of the extension `vector`. Their text and binary forms are pgvector's.
//!
//! All three hold `f32` elements. Those of a `halfvec` are rounded to 16 bits, and a `sparsevec` leaves out its zeros.

pub mod distance;
mod text;

use std::cmp::Ordering;

use half::f16;

use crate::error::{Result, SqlError, SqlState};
use crate::types::binary_io::Cursor;
use crate::types::{Array, DataType, Datum};

/// Dimensions of a `vector` or `halfvec`, and non-zero elements of a `sparsevec`.
pub(crate) const ELEMENTS_MAX: usize = 16_000;
const SPARSE_DIMENSIONS_MAX: usize = 1_000_000_000;

/// Which of the three types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VectorKind {
    /// `vector`
    Single,
    /// `halfvec`
    Half,
    /// `sparsevec`
    Sparse,
}

impl VectorKind {
    /// The kind of a type's values.
    pub fn of(ty: DataType) -> Option<Self> {
        match ty {
            DataType::VECTOR => Some(Self::Single),
            DataType::HALFVEC => Some(Self::Half),
            DataType::SPARSEVEC => Some(Self::Sparse),
            _ => None,
        }
    }

    /// The type.
    pub(crate) fn data_type(self) -> DataType {
        match self {
            Self::Single => DataType::VECTOR,
            Self::Half => DataType::HALFVEC,
            Self::Sparse => DataType::SPARSEVEC,
        }
    }

    /// The name of the type.
    pub fn name(self) -> &'static str {
        self.data_type().typname()
    }

    /// The most dimensions that a value may have.
    pub fn dimensions_max(self) -> usize {
        if self == Self::Sparse { SPARSE_DIMENSIONS_MAX } else { ELEMENTS_MAX }
    }

    /// The nearest value that an element can have; infinite on overflow.
    pub fn round(self, value: f32) -> f32 {
        if self == Self::Half { f16::from_f32(value).to_f32() } else { value }
    }

    /// Refuses a number of dimensions that no value has.
    ///
    /// # Errors
    /// `22000` below 1, `54000` above the limit.
    pub fn check_dimensions(self, dimensions: i64) -> Result<usize> {
        match usize::try_from(dimensions) {
            Ok(0) | Err(_) => Err(invalid(format!("{} must have at least 1 dimension", self.name()))),
            Ok(count) if count > self.dimensions_max() => {
                let message = format!("{} cannot have more than {} dimensions", self.name(), self.dimensions_max());
                Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message))
            }
            Ok(count) => Ok(count),
        }
    }

    fn element(self, value: f32) -> Result<f32> {
        let rounded = self.round(value);
        match value {
            _ if rounded.is_finite() => Ok(rounded),
            _ if value.is_nan() => Err(invalid(format!("NaN not allowed in {}", self.name()))),
            _ if value.is_infinite() => Err(invalid(format!("infinite value not allowed in {}", self.name()))),
            _ => Err(self.out_of_range(&text::float_text(value))),
        }
    }

    fn out_of_range(self, text: &str) -> SqlError {
        SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("\"{text}\" is out of range for type {}", self.name()))
    }
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::of("22000"), message)
}

fn check_non_zero_count(count: usize) -> Result<()> {
    if count > ELEMENTS_MAX {
        let message = format!("sparsevec cannot have more than {ELEMENTS_MAX} non-zero elements");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}

/// A value of one of the three types. Its elements are finite.
#[derive(Clone, Debug)]
pub struct Vector {
    kind: VectorKind,
    dimensions: usize,
    values: Box<[f32]>,
    /// For a `sparsevec`: the position of each value, ascending from 0.
    positions: Box<[u32]>,
}

impl Vector {
    /// A value with these elements.
    ///
    /// # Errors
    /// There are none or too many, or one is not finite.
    pub fn new(kind: VectorKind, mut values: Vec<f32>) -> Result<Vector> {
        let dimensions = kind.check_dimensions(values.len() as i64)?;
        if kind == VectorKind::Sparse {
            return Vector::sparse(dimensions, (0..).zip(values).filter(|(_, value)| *value != 0.0).collect());
        }
        if kind == VectorKind::Half || !values.iter().fold(true, |all, value| all & value.is_finite()) {
            values = values.into_iter().map(|value| kind.element(value)).collect::<Result<_>>()?;
        }
        Ok(Vector { kind, dimensions, values: values.into(), positions: Box::default() })
    }

    /// A `sparsevec` of elements with their positions, which ascend from 0. Zeros are dropped.
    ///
    /// # Errors
    /// A position is out of bounds or out of order, there are too many elements, or one is not finite.
    pub fn sparse(dimensions: usize, mut elements: Vec<(u32, f32)>) -> Result<Vector> {
        let kind = VectorKind::Sparse;
        check_non_zero_count(elements.len())?;
        for (at, (position, value)) in elements.iter().enumerate() {
            match at.checked_sub(1).map(|before| elements[before].0.cmp(position)) {
                _ if *position as usize >= dimensions => return Err(invalid("sparsevec index out of bounds")),
                Some(Ordering::Equal) => return Err(invalid("sparsevec indices must not contain duplicates")),
                Some(Ordering::Greater) => return Err(invalid("sparsevec indices must be in ascending order")),
                _ => _ = kind.element(*value)?,
            }
        }
        elements.retain(|(_, value)| *value != 0.0);
        let (positions, values): (Vec<u32>, Vec<f32>) = elements.into_iter().unzip();
        Ok(Vector { kind, dimensions, values: values.into(), positions: positions.into() })
    }

    /// The value of an array of numbers.
    ///
    /// # Errors
    /// As [`Vector::new`]; the array has several dimensions or a NULL.
    pub(crate) fn from_array(kind: VectorKind, array: &Array) -> Result<Vector> {
        if array.dims.len() > 1 {
            return Err(invalid("array must be 1-D"));
        }
        let element = |value: &Datum| match value {
            Datum::Null => Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls")),
            Datum::Int4(n) => Ok(*n as f32),
            Datum::Float4(n) => Ok(*n),
            Datum::Float8(n) => Ok(*n as f32),
            Datum::Numeric(n) => crate::types::float::parse_f32(&n.to_string()),
            _ => Err(invalid("unsupported array type")),
        };
        Vector::new(kind, array.elements.iter().map(element).collect::<Result<_>>()?)
    }

    /// Its type.
    pub fn kind(&self) -> VectorKind {
        self.kind
    }

    /// Its dimensions.
    pub fn dimensions(&self) -> usize {
        self.dimensions
    }

    /// Its elements; of a `sparsevec`, those that are not zero.
    pub fn values(&self) -> &[f32] {
        &self.values
    }

    /// [`Vector::values`] with their positions.
    pub fn elements(&self) -> impl Iterator<Item = (u32, f32)> + '_ {
        (0..).zip(&self.values).map(|(at, value): (u32, _)| (self.positions.get(at as usize).copied().unwrap_or(at), *value))
    }

    /// The same value in another of the three types.
    ///
    /// # Errors
    /// It does not fit that type.
    pub(crate) fn convert(&self, kind: VectorKind) -> Result<Vector> {
        if kind == self.kind {
            return Ok(self.clone());
        }
        let mut values = vec![0.0; kind.check_dimensions(self.dimensions as i64)?];
        self.elements().for_each(|(position, value)| values[position as usize] = value);
        Vector::new(kind, values)
    }

    /// Checks it against the modifier of its type.
    ///
    /// # Errors
    /// `22000`
    pub(crate) fn check_modifier(&self, typmod: i32) -> Result<()> {
        match usize::try_from(typmod) {
            Ok(expected) if expected != self.dimensions => Err(invalid(format!("expected {expected} dimensions, not {}", self.dimensions))),
            _ => Ok(()),
        }
    }

    /// Checks that it can be combined with a vector of so many dimensions.
    ///
    /// # Errors
    /// `22000`
    pub fn check_same_dimensions(&self, other: usize) -> Result<()> {
        if self.dimensions != other {
            return Err(invalid(format!("different {} dimensions {} and {other}", self.kind.name(), self.dimensions)));
        }
        Ok(())
    }

    /// Bytes on the heap.
    pub(crate) fn size(&self) -> usize {
        size_of_val(&*self.values) + size_of_val(&*self.positions)
    }

    /// The order of `<`: by the first element that differs, then by dimensions.
    pub fn compare(&self, other: &Vector) -> Ordering {
        if self.kind == VectorKind::Sparse || other.kind == VectorKind::Sparse {
            return self.sort_key().cmp(&other.sort_key());
        }
        self.values.partial_cmp(&other.values).unwrap_or(Ordering::Equal)
    }

    /// Bytes in the order of [`Vector::compare`].
    pub(super) fn sort_key(&self) -> Vec<u8> {
        // Adding 0 turns -0 into 0.
        let ordered = |value: f32| if value < 0.0 { !value.to_bits() } else { (value + 0.0).to_bits() | 1 << 31 }.to_be_bytes();
        if self.kind != VectorKind::Sparse {
            return self.values.iter().flat_map(|value| ordered(*value)).collect();
        }
        // The other value has a zero where an element comes earlier, so an earlier negative element is less and an earlier positive one greater.
        let mut key = Vec::with_capacity(9 * self.values.len() + 5);
        for (position, value) in self.elements() {
            let (tag, position) = if value < 0.0 { (NEGATIVE, position) } else { (POSITIVE, !position) };
            key.extend([tag].into_iter().chain(position.to_be_bytes()).chain(ordered(value)));
        }
        key.extend([END].into_iter().chain((self.dimensions as u32).to_be_bytes()));
        key
    }

    pub(super) fn from_sort_key(kind: VectorKind, mut key: &[u8]) -> Option<Vector> {
        let value = |bytes: [u8; 4]| match u32::from_be_bytes(bytes) {
            bits if bits >> 31 == 1 => f32::from_bits(bits ^ 1 << 31),
            bits => f32::from_bits(!bits),
        };
        if kind != VectorKind::Sparse {
            return Vector::new(kind, key.as_chunks::<4>().0.iter().map(|bytes| value(*bytes)).collect()).ok();
        }
        let mut elements = Vec::new();
        loop {
            let (tag, rest) = key.split_first()?;
            let (number, rest) = rest.split_first_chunk::<4>()?;
            let number = u32::from_be_bytes(*number);
            if *tag == END {
                return Vector::sparse(number as usize, elements).ok();
            }
            let (bytes, rest) = rest.split_first_chunk::<4>()?;
            elements.push((if *tag == NEGATIVE { number } else { !number }, value(*bytes)));
            key = rest;
        }
    }

    pub(super) fn write_binary(&self, out: &mut Vec<u8>) {
        if self.kind == VectorKind::Sparse {
            let header = [self.dimensions as u32, self.values.len() as u32, 0];
            out.extend(header.iter().chain(&self.positions).flat_map(|number| number.to_be_bytes()));
        } else {
            out.extend([self.dimensions as u16, 0].into_iter().flat_map(u16::to_be_bytes));
        }
        match self.kind {
            VectorKind::Half => out.extend(self.values.iter().flat_map(|value| f16::from_f32(*value).to_be_bytes())),
            _ => out.extend(self.values.iter().flat_map(|value| value.to_be_bytes())),
        }
    }

    pub(super) fn read_binary(kind: VectorKind, input: &mut Cursor<'_>) -> Result<Vector> {
        let (dimensions, count, unused) = match kind {
            VectorKind::Sparse => (input.i32()?, input.i32()?, input.i32()?),
            _ => input.i16().and_then(|count| Ok((count.into(), count.into(), input.i16()?.into())))?,
        };
        let dimensions = kind.check_dimensions(dimensions.into())?;
        let count = usize::try_from(count).map_err(|_| invalid("sparsevec cannot have negative number of elements"))?;
        check_non_zero_count(count)?;
        if unused != 0 {
            return Err(invalid(format!("expected unused to be 0, not {unused}")));
        }
        let floats = |bytes: &[u8]| -> Vec<f32> { bytes.as_chunks::<4>().0.iter().map(|bytes| f32::from_be_bytes(*bytes)).collect() };
        match kind {
            VectorKind::Single => Vector::new(kind, floats(input.take(4 * count)?)),
            VectorKind::Half => Vector::new(
                kind,
                input.take(2 * count)?.as_chunks::<2>().0.iter().map(|bytes| f16::from_be_bytes(*bytes).to_f32()).collect(),
            ),
            VectorKind::Sparse => {
                let positions = input.take(4 * count)?.as_chunks::<4>().0.iter().map(|bytes| u32::from_be_bytes(*bytes));
                let values = floats(input.take(4 * count)?);
                if values.contains(&0.0) {
                    return Err(invalid("binary representation of sparsevec cannot contain zero values"));
                }
                Vector::sparse(dimensions, positions.zip(values).collect())
            }
        }
    }
}

/// Tags in the sort key of a `sparsevec`.
const NEGATIVE: u8 = 3;
const END: u8 = 4;
const POSITIVE: u8 = 5;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn elements() -> impl Strategy<Value = Vec<f32>> {
        prop::collection::vec(prop::sample::select(vec![-2.5, -1.0, -0.0, 0.0, 0.0, 0.5, 3.0]), 4)
    }

    proptest! {
        #[test]
        fn keys_and_binary_forms_keep_order_and_value(a in elements(), b in elements()) {
            for kind in [VectorKind::Single, VectorKind::Half, VectorKind::Sparse] {
                let (x, y) = (Vector::new(kind, a.clone()).unwrap(), Vector::new(kind, b.clone()).unwrap());
                prop_assert_eq!(Some(x.compare(&y)), a.partial_cmp(&b));
                prop_assert_eq!(x.sort_key().cmp(&y.sort_key()), x.compare(&y));
                prop_assert!(Vector::from_sort_key(kind, &x.sort_key()).unwrap().compare(&x).is_eq());
                let mut bytes = Vec::new();
                x.write_binary(&mut bytes);
                prop_assert!(Vector::read_binary(kind, &mut Cursor(&bytes)).unwrap().compare(&x).is_eq());
                prop_assert!(Vector::read_binary(kind, &mut Cursor(&bytes[..bytes.len() - 1])).is_err());
            }
        }
    }
}
