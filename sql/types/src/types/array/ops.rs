//! Operations on arrays, as plain methods for operators and functions.

use meridian_clock::thresholds::LINEAR_ARRAY_ELEMENTS;

use super::{MAX_DIMENSIONS, too_large};
use crate::error::{Result, SqlError, SqlState};
use crate::types::{Array, Datum, compare_typed, limits};

fn incompatible(detail: &str) -> SqlError {
    SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, "cannot concatenate incompatible arrays").detail(detail)
}

fn subscript_error(message: &str) -> SqlError {
    SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message)
}

impl Array {
    fn equal(&self, a: &Datum, b: &Datum) -> bool {
        compare_typed(self.element, a, b).is_eq()
    }
    /// A test of whether a value is an element; NULL is none. It searches a sorted copy if there will be many `tests`.
    fn membership(&self, tests: usize) -> impl Fn(&Datum) -> bool {
        let present = || self.elements.iter().filter(|element| !element.is_null());
        let sorted = (tests.min(self.elements.len()) > LINEAR_ARRAY_ELEMENTS.get()).then(|| {
            let mut sorted: Vec<&Datum> = present().collect();
            sorted.sort_unstable_by(|a, b| compare_typed(self.element, a, b));
            sorted
        });
        move |value| match &sorted {
            _ if value.is_null() => false,
            Some(sorted) => sorted.binary_search_by(|element| compare_typed(self.element, element, value)).is_ok(),
            None => present().any(|element| self.equal(element, value)),
        }
    }
    /// Position in `elements` of a full set of subscripts; None if out of bounds.
    fn offset(&self, subscripts: &[i32]) -> Option<usize> {
        if subscripts.len() != self.dims.len() || subscripts.is_empty() {
            return None;
        }
        let mut at = 0usize;
        for ((length, lower), subscript) in self.dims.iter().zip(subscripts) {
            let i = i64::from(*subscript) - i64::from(*lower);
            if i < 0 || i >= i64::from(*length) {
                return None;
            }
            at = at * *length as usize + i as usize;
        }
        Some(at)
    }
    /// `a[l:u]…`: a missing bound is the array's own; a missing dimension is taken whole. The result's lower bounds are 1.
    pub(crate) fn slice(&self, bounds: &[(Option<i32>, Option<i32>)]) -> Array {
        if self.dims.is_empty() || bounds.len() > self.dims.len() {
            return Array::empty(self.element);
        }
        let mut ranges = Vec::with_capacity(self.dims.len());
        for (i, (length, lower)) in self.dims.iter().enumerate() {
            let (first, last) = (i64::from(*lower), i64::from(*lower) + i64::from(*length) - 1);
            let (l, u) = bounds.get(i).copied().unwrap_or((None, None));
            let from = l.map_or(first, |l| i64::from(l).max(first));
            let to = u.map_or(last, |u| i64::from(u).min(last));
            if from > to {
                return Array::empty(self.element);
            }
            ranges.push(((from - first) as usize, (to - from + 1) as usize));
        }
        let mut elements = Vec::with_capacity(ranges.iter().map(|r| r.1).product());
        self.collect(&ranges, 0, 0, &mut elements);
        Array { element: self.element, dims: ranges.iter().map(|r| (r.1 as i32, 1)).collect(), elements }
    }
    fn collect(&self, ranges: &[(usize, usize)], depth: usize, base: usize, out: &mut Vec<Datum>) {
        let (from, count) = ranges[depth];
        for i in from..from + count {
            let at = base * self.dims[depth].0 as usize + i;
            if depth + 1 == ranges.len() {
                out.push(self.elements[at].clone());
            } else {
                self.collect(ranges, depth + 1, at, out);
            }
        }
    }
    /// `SET a[i]… = value`: a one-dimensional array grows, with NULLs between; others must be hit inside.
    pub fn set(&self, subscripts: &[i32], value: Datum) -> Result<Array> {
        let mut out = self.clone();
        if out.dims.is_empty() {
            if subscripts.len() > MAX_DIMENSIONS {
                return Err(super::too_many_dimensions(subscripts.len()));
            }
            out.dims = subscripts.iter().map(|s| (1, *s)).collect();
            out.elements = vec![value];
            return Ok(out);
        }
        if subscripts.len() != out.dims.len() {
            return Err(subscript_error("wrong number of array subscripts"));
        }
        if let Some(at) = out.offset(subscripts) {
            out.elements[at] = value;
            return Ok(out);
        }
        if out.dims.len() != 1 {
            return Err(subscript_error("array subscript out of range"));
        }
        let (length, lower) = out.dims[0];
        let at = i64::from(subscripts[0]);
        let (first, end) = (i64::from(lower), i64::from(lower) + i64::from(length));
        let new_length = if at < first { end - at } else { at - first + 1 };
        let _claim = limits::reserve_array(new_length as usize, 0)?;
        if at < first {
            let mut elements = Vec::with_capacity(new_length as usize);
            elements.push(value);
            elements.resize((first - at) as usize, Datum::Null);
            elements.append(&mut out.elements);
            out.elements = elements;
            out.dims[0] = (new_length as i32, subscripts[0]);
        } else {
            out.elements.reserve_exact(new_length as usize - out.elements.len());
            out.elements.resize((at - first) as usize, Datum::Null);
            out.elements.push(value);
            out.dims[0] = (new_length as i32, lower);
        }
        Ok(out)
    }
    /// `array || element`
    pub fn append(&self, value: Datum) -> Result<Array> {
        match self.dims[..] {
            [] => Ok(Array { element: self.element, dims: vec![(1, 1)], elements: vec![value] }),
            [(length, lower)] => {
                let mut out = self.clone();
                out.elements.push(value);
                out.dims[0] = (length.checked_add(1).ok_or_else(too_large)?, lower);
                Ok(out)
            }
            _ => Err(SqlError::new(SqlState::of("22000"), "argument must be empty or one-dimensional array")),
        }
    }
    /// `element || array`; the lower bound stays.
    pub fn prepend(&self, value: Datum) -> Result<Array> {
        let mut out = self.append(Datum::Null)?;
        out.elements.pop();
        out.elements.insert(0, value);
        Ok(out)
    }
    /// `array || array`
    pub fn concat(&self, other: &Array) -> Result<Array> {
        if self.dims.is_empty() {
            return Ok(other.clone());
        }
        if other.dims.is_empty() {
            return Ok(self.clone());
        }
        let (a, b) = (self.dims.len(), other.dims.len());
        let _claim = limits::reserve_array(self.elements.len() + other.elements.len(), 0)?;
        let add = |x: i32, y: i32| x.checked_add(y).ok_or_else(too_large);
        let dims = if a == b {
            if self.dims[1..] != other.dims[1..] {
                return Err(incompatible("Arrays with differing element dimensions are not compatible for concatenation."));
            }
            let mut dims = self.dims.clone();
            dims[0].0 = add(dims[0].0, other.dims[0].0)?;
            dims
        } else if a == b + 1 || b == a + 1 {
            let (outer, inner) = if a > b { (self, other) } else { (other, self) };
            if outer.dims[1..] != inner.dims {
                return Err(incompatible("Arrays with differing dimensions are not compatible for concatenation."));
            }
            let mut dims = outer.dims.clone();
            dims[0].0 = add(dims[0].0, 1)?;
            dims
        } else {
            return Err(incompatible(&format!("Arrays of {a} and {b} dimensions are not compatible for concatenation.")));
        };
        Ok(Array { element: self.element, dims, elements: [&self.elements[..], &other.elements].concat() })
    }
    /// `array_positions(a, value)`
    pub fn positions(&self, value: &Datum) -> Result<Vec<i32>> {
        match self.dims[..] {
            [] => Ok(vec![]),
            [(_, lower)] => {
                let hit = |e: &Datum| if value.is_null() || e.is_null() { value.is_null() && e.is_null() } else { self.equal(e, value) };
                Ok(self.elements.iter().zip(lower..).filter(|(e, _)| hit(e)).map(|(_, i)| i).collect())
            }
            _ => Err(SqlError::unsupported("searching for elements in multidimensional arrays")),
        }
    }
    /// `a @> b`: every element of `b` is in `a`; a NULL in `b` is never found.
    pub fn contains(&self, other: &Array) -> bool {
        other.elements.iter().all(self.membership(other.elements.len()))
    }
    /// `a && b`: some element is in both; NULLs do not count.
    pub fn overlaps(&self, other: &Array) -> bool {
        other.elements.iter().any(self.membership(other.elements.len()))
    }
    /// `array_remove(a, value)`; one-dimensional.
    pub fn remove(&self, value: &Datum) -> Result<Array> {
        if self.dims.len() > 1 {
            return Err(SqlError::unsupported("removing elements from multidimensional arrays"));
        }
        let gone = |e: &Datum| if value.is_null() || e.is_null() { value.is_null() && e.is_null() } else { self.equal(e, value) };
        let elements: Vec<Datum> = self.elements.iter().filter(|e| !gone(e)).cloned().collect();
        if elements.is_empty() {
            return Ok(Array::empty(self.element));
        }
        let lower = self.dims.first().map_or(1, |d| d.1);
        Ok(Array { element: self.element, dims: vec![(elements.len() as i32, lower)], elements })
    }
    /// `array_replace(a, from, to)`
    pub fn replace(&self, from: &Datum, to: &Datum) -> Array {
        let hit = |e: &Datum| if from.is_null() || e.is_null() { from.is_null() && e.is_null() } else { self.equal(e, from) };
        let elements = self.elements.iter().map(|e| if hit(e) { to.clone() } else { e.clone() }).collect();
        Array { element: self.element, dims: self.dims.clone(), elements }
    }
    /// `array_dims(a)`: `[1:2][1:3]`; None for `{}`.
    pub fn dims_text(&self) -> Option<String> {
        let text: String =
            self.dims.iter().map(|(length, lower)| format!("[{}:{}]", lower, i64::from(*lower) + i64::from(*length) - 1)).collect();
        (!text.is_empty()).then_some(text)
    }
    /// `trim_array(a, n)`: without the last `n` elements of the first dimension.
    pub fn trim(&self, n: i32) -> Result<Array> {
        let length = self.dims.first().map_or(0, |d| d.0);
        if n < 0 || n > length {
            return Err(SqlError::new(SqlState::of("2202E"), format!("number of elements to trim must be between 0 and {length}")));
        }
        let Some((_, lower)) = self.dims.first() else { return Ok(self.clone()) };
        Ok(self.slice(&[(None, Some(lower + (length - n) - 1))]))
    }
}
