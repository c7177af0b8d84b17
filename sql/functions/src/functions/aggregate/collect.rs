//! `string_agg`, `array_agg`, ordered-set aggregates. They keep what they are given, so they are not sent to leaseholders in parts
//! (the order between parts would be lost): `partial` types are empty.
//!
//! An ordered-set aggregate (`percentile_cont(0.5) WITHIN GROUP (ORDER BY x)`) gets its direct arguments before the ordered ones in
//! every row; see [`crate::functions::ordered_set_direct_arguments`].

use std::sync::Arc;

use super::agg;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::Accumulator;
use crate::functions::args::{Entry, array, bytes, err, f8, one_dimension, text};
use crate::types::datetime::{interval_add, interval_mul, interval_sub};
use crate::types::{Array, DataType, Datum, limits};

fn not_mergeable<T>() -> Result<T> {
    Err(SqlError::internal("this aggregate has no partial form"))
}

#[derive(Default)]
struct StringAgg(Option<String>);

impl Accumulator for StringAgg {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        if let Datum::Null = args[0] {
            return Ok(());
        }
        let value = text(&args[0])?;
        match &mut self.0 {
            None => self.0 = Some(value.to_owned()),
            Some(all) => {
                if !matches!(args[1], Datum::Null) {
                    all.push_str(text(&args[1])?);
                }
                all.push_str(value);
                crate::functions::text_basic::check_length(all.len())?;
            }
        }
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        not_mergeable()
    }
    fn merge(&mut self, _: &[Datum]) -> Result<()> {
        not_mergeable()
    }
    fn finish(&self) -> Result<Datum> {
        Ok(self.0.as_deref().map_or(Datum::Null, crate::functions::args::txt))
    }
    fn size(&self) -> usize {
        24 + self.0.as_ref().map_or(0, String::capacity)
    }
}

#[derive(Default)]
struct BytesAgg(Option<Vec<u8>>);

impl Accumulator for BytesAgg {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        if let Datum::Null = args[0] {
            return Ok(());
        }
        let value = bytes(&args[0])?;
        match &mut self.0 {
            None => self.0 = Some(value.to_vec()),
            Some(all) => {
                if !matches!(args[1], Datum::Null) {
                    all.extend_from_slice(bytes(&args[1])?);
                }
                all.extend_from_slice(value);
                crate::functions::text_basic::check_length(all.len())?;
            }
        }
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        not_mergeable()
    }
    fn merge(&mut self, _: &[Datum]) -> Result<()> {
        not_mergeable()
    }
    fn finish(&self) -> Result<Datum> {
        Ok(self.0.as_deref().map_or(Datum::Null, |b| Datum::Bytea(b.into())))
    }
    fn size(&self) -> usize {
        24 + self.0.as_ref().map_or(0, Vec::capacity)
    }
}

/// `array_agg` of scalars; NULLs are elements.
struct ArrayAgg {
    element: DataType,
    items: Vec<Datum>,
    bytes: usize,
}

impl Accumulator for ArrayAgg {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        self.bytes += args[0].size();
        self.items.push(args[0].clone());
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        not_mergeable()
    }
    fn merge(&mut self, _: &[Datum]) -> Result<()> {
        not_mergeable()
    }
    fn finish(&self) -> Result<Datum> {
        // No rows give NULL, not an empty array.
        let _claim = limits::reserve_array(self.items.len(), 0)?;
        limits::checked(if self.items.is_empty() { Datum::Null } else { one_dimension(self.element, self.items.clone()) })
    }
    fn size(&self) -> usize {
        48 + self.bytes
    }
}

/// `array_agg` of arrays: one more dimension.
struct ArrayOfArrays {
    parts: Vec<Arc<Array>>,
    bytes: usize,
}

impl Accumulator for ArrayOfArrays {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        let bad = |m: &str| err(SqlState::ARRAY_SUBSCRIPT_ERROR, m);
        if let Datum::Null = args[0] {
            return err(SqlState::NULL_VALUE_NOT_ALLOWED, "cannot accumulate null arrays");
        }
        let part = array(&args[0])?;
        if part.elements.is_empty() {
            return bad("cannot accumulate empty arrays");
        }
        if let Some(first) = self.parts.first()
            && first.dims != part.dims
        {
            return bad("cannot accumulate arrays of different dimensionality");
        }
        self.bytes += args[0].size();
        self.parts.push(part.clone());
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        not_mergeable()
    }
    fn merge(&mut self, _: &[Datum]) -> Result<()> {
        not_mergeable()
    }
    fn finish(&self) -> Result<Datum> {
        let Some(first) = self.parts.first() else { return Ok(Datum::Null) };
        let mut dims = vec![(i32::try_from(self.parts.len()).unwrap_or(i32::MAX), 1)];
        dims.extend(first.dims.iter().copied());
        let _claim = limits::reserve_array(self.parts.len().saturating_mul(first.elements.len()), 0)?;
        let elements = self.parts.iter().flat_map(|p| p.elements.iter().cloned()).collect();
        Ok(Datum::Array(Arc::new(Array { element: first.element, dims, elements })))
    }
    fn size(&self) -> usize {
        48 + self.bytes
    }
}

#[derive(Clone, Copy, PartialEq)]
enum OrderedSet {
    Continuous,
    Discrete,
    Mode,
    /// All values, for a function that gets the direct arguments later.
    All,
}

/// `percentile_cont`, `percentile_disc`, `mode`.
struct Ordered {
    kind: OrderedSet,
    fraction: Datum,
    element: DataType,
    items: Items,
}

/// Values in the order of WITHIN GROUP. There may be millions of them.
enum Items {
    Floats(Vec<f64>),
    Others { values: Vec<Datum>, bytes: usize },
}

impl Items {
    fn len(&self) -> usize {
        match self {
            Items::Floats(values) => values.len(),
            Items::Others { values, .. } => values.len(),
        }
    }
    fn push(&mut self, value: &Datum) {
        match (&mut *self, value) {
            (Items::Floats(values), Datum::Float8(value)) => values.push(*value),
            (Items::Floats(values), _) => {
                let values: Vec<Datum> = values.drain(..).map(Datum::Float8).collect();
                *self = Items::Others { bytes: values.iter().map(Datum::size).sum(), values };
                self.push(value);
            }
            (Items::Others { values, bytes }, value) => {
                *bytes += value.size();
                values.push(value.clone());
            }
        }
    }
    fn get(&self, at: usize) -> Datum {
        match self {
            Items::Floats(values) => Datum::Float8(values[at]),
            Items::Others { values, .. } => values[at].clone(),
        }
    }
    /// The first of those that come most often, NULL if there is none.
    fn most_common(&self, ty: DataType) -> Result<Datum> {
        let (mut best, mut most, mut first) = (Datum::Null, 0, 0);
        while first < self.len() {
            let (value, mut end) = (self.get(first), first + 1);
            while end < self.len() && crate::types::compare_typed(ty, &value, &self.get(end)).is_eq() {
                end += 1;
            }
            if end - first > most {
                (best, most) = (value, end - first);
            }
            first = end;
        }
        Ok(best)
    }
}

impl Ordered {
    fn boxed(kind: OrderedSet, types: &[DataType]) -> Box<dyn Accumulator> {
        let element = types.last().copied().unwrap_or(DataType::TEXT);
        Box::new(Ordered { kind, fraction: Datum::Null, element, items: Items::Floats(vec![]) })
    }
    fn at(&self, fraction: &Datum) -> Result<Datum> {
        let n = self.items.len();
        if matches!(fraction, Datum::Null) {
            return Ok(Datum::Null);
        }
        let p = f8(fraction)?;
        if !(0.0..=1.0).contains(&p) {
            return err(
                SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
                format!("percentile value {} is not between 0 and 1", crate::types::float::f64_to_text(p)),
            );
        }
        if n == 0 {
            return Ok(Datum::Null);
        }
        if self.kind == OrderedSet::Discrete {
            let row = (p * n as f64).ceil() as usize;
            return Ok(self.items.get(row.max(1) - 1));
        }
        let exact = p * (n - 1) as f64;
        let (lo, hi) = (exact.floor() as usize, exact.ceil() as usize);
        if lo == hi {
            return Ok(self.items.get(lo));
        }
        interpolate(&self.items.get(lo), &self.items.get(hi), exact - exact.floor())
    }
}

/// The accumulator of [`crate::functions::ordered_set::COLLECTED`].
pub(in crate::functions) fn collected_values(types: &[DataType]) -> Box<dyn Accumulator> {
    Ordered::boxed(OrderedSet::All, types)
}

/// `percentile_cont` or `percentile_disc` of sorted values.
pub(in crate::functions) fn percentile_of(is_continuous: bool, fraction: &Datum, values: &Array) -> Result<Datum> {
    let kind = if is_continuous { OrderedSet::Continuous } else { OrderedSet::Discrete };
    let items = Items::Others { values: values.elements.clone(), bytes: 0 };
    Ordered { kind, fraction: fraction.clone(), element: values.element, items }.finish()
}

fn interpolate(lo: &Datum, hi: &Datum, part: f64) -> Result<Datum> {
    match (lo, hi) {
        (Datum::Interval(a), Datum::Interval(b)) => interval_add(&interval_mul(&interval_sub(b, a)?, part)?, a).map(Datum::Interval),
        _ => {
            let (a, b) = (f8(lo)?, f8(hi)?);
            Ok(Datum::Float8(a + part * (b - a)))
        }
    }
}

impl Accumulator for Ordered {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        let [direct @ .., value] = args else { return Ok(()) };
        // It is the same in all rows of a group.
        if let (Datum::Null, Some(fraction)) = (&self.fraction, direct.first()) {
            self.fraction = fraction.clone();
        }
        if !matches!(value, Datum::Null) {
            self.items.push(value);
        }
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        not_mergeable()
    }
    fn merge(&mut self, _: &[Datum]) -> Result<()> {
        not_mergeable()
    }
    fn finish(&self) -> Result<Datum> {
        // The items came in the order of WITHIN GROUP, which may be a descending one.
        if self.kind == OrderedSet::Mode {
            return self.items.most_common(self.element.base());
        }
        if self.kind == OrderedSet::All {
            let _claim = limits::reserve_array(self.items.len(), 0)?;
            let elements: Vec<Datum> = (0..self.items.len()).map(|at| self.items.get(at)).collect();
            let dims = if elements.is_empty() { Vec::new() } else { vec![(elements.len() as i32, 1)] };
            return Ok(Datum::Array(Arc::new(Array { element: self.element, dims, elements })));
        }
        if let Datum::Array(fractions) = &self.fraction {
            if self.items.len() == 0 {
                return Ok(Datum::Null);
            }
            let elements = fractions.elements.iter().map(|f| self.at(f)).collect::<Result<_>>()?;
            return Ok(Datum::Array(Arc::new(Array { element: self.element, dims: fractions.dims.clone(), elements })));
        }
        self.at(&self.fraction)
    }
    fn size(&self) -> usize {
        96 + match &self.items {
            Items::Floats(values) => 8 * values.len(),
            Items::Others { bytes, .. } => *bytes,
        }
    }
}

fn array_agg(types: &[DataType]) -> Box<dyn Accumulator> {
    let element = types.first().copied().unwrap_or(DataType::TEXT);
    Box::new(ArrayAgg { element, items: vec![], bytes: 0 })
}

pub(super) const ENTRIES: &[Entry] = &[
    agg("string_agg(text,text)", |_| Box::<StringAgg>::default(), &[]),
    agg("string_agg(bytea,bytea)", |_| Box::<BytesAgg>::default(), &[]),
    agg("array_agg(anynonarray)", array_agg, &[]),
    agg("array_agg(anyarray)", |_| Box::new(ArrayOfArrays { parts: vec![], bytes: 0 }), &[]),
    agg("percentile_cont(float8,float8)", |t| Ordered::boxed(OrderedSet::Continuous, t), &[]),
    agg("percentile_cont(float8,interval)", |t| Ordered::boxed(OrderedSet::Continuous, t), &[]),
    agg("percentile_cont(_float8,float8)", |t| Ordered::boxed(OrderedSet::Continuous, t), &[]),
    agg("percentile_cont(_float8,interval)", |t| Ordered::boxed(OrderedSet::Continuous, t), &[]),
    agg("percentile_disc(float8,anyelement)", |t| Ordered::boxed(OrderedSet::Discrete, t), &[]),
    agg("percentile_disc(_float8,anyelement)", |t| Ordered::boxed(OrderedSet::Discrete, t), &[]),
    agg("mode(anyelement)", |t| Ordered::boxed(OrderedSet::Mode, t), &[]),
];
