//! Assignments to parts of a value: `SET a[2] = …`, `SET a[1:2] = …`, `SET j['k']['l'] = …`.
//!
//! Nobody can call these by name: the binder puts them where a column gets a new value. Their arguments are the value as it was, what is put into it,
//! and where.

use std::sync::Arc;

use super::{FunctionBody, FunctionDef, ScalarFn, Volatility};
use crate::error::{Result, SqlError, SqlState};
use crate::types::json::{MAX_DEPTH, key_order};
use crate::types::{Array, DataType, Datum, Jsonb, limits};

const fn definition(name: &'static str, returns: DataType, body: ScalarFn) -> FunctionDef {
    FunctionDef {
        oid: 0,
        name,
        args: &[],
        variadic: true,
        optional: 0,
        returns,
        strict: false,
        volatility: Volatility::Immutable,
        body: FunctionBody::Scalar(body),
    }
}

/// `(array, element, OID of the element type, subscript, …)`
pub static ARRAY_ELEMENT: FunctionDef = definition("array_assign_element", DataType::ANYARRAY, |_, x| element(&x[0], &x[1], &x[2..]));
/// `(array, array, [lower, lower is given, upper, upper is given], …)`
pub static ARRAY_SLICE: FunctionDef = definition("array_assign_slice", DataType::ANYARRAY, |_, x| slice(&x[0], &x[1], &x[2..]));
/// `(jsonb, jsonb, path as text[], whether the first step is a number)`
pub static JSONB_PATH: FunctionDef = definition("jsonb_assign", DataType::JSONB, |_, x| jsonb(&x[0], &x[1], &x[2], &x[3]));

fn null_subscript(what: &str) -> SqlError {
    SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, format!("{what} subscript in assignment must not be null"))
}

fn out_of_place(message: &str) -> SqlError {
    SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message)
}

fn integer(datum: &Datum) -> Result<i32> {
    match datum {
        Datum::Int4(n) => Ok(*n),
        _ => Err(null_subscript("array")),
    }
}

/// The array as it was, or an empty one.
fn before(base: &Datum, element: DataType) -> Array {
    match base {
        Datum::Array(array) => (**array).clone(),
        _ => Array { element, dims: Vec::new(), elements: Vec::new() },
    }
}

fn element(base: &Datum, value: &Datum, place: &[Datum]) -> Result<Datum> {
    let Some((Datum::Oid(ty), subscripts)) = place.split_first() else { return Err(SqlError::internal("an assignment without a type")) };
    let subscripts = subscripts.iter().map(integer).collect::<Result<Vec<_>>>()?;
    Ok(Datum::Array(Arc::new(before(base, DataType(*ty)).set(&subscripts, value.clone())?)))
}

fn slice(base: &Datum, value: &Datum, bounds: &[Datum]) -> Result<Datum> {
    let Datum::Array(value) = value else { return Ok(base.clone()) };
    let array = before(base, value.element);
    let mut ranges = Vec::with_capacity(bounds.len() / 4);
    for (n, bound) in bounds.chunks(4).enumerate() {
        let [lower, has_lower, upper, has_upper] = bound else { return Err(SqlError::internal("a slice without bounds")) };
        let known = array.dims.get(n).copied();
        let given = |datum: &Datum, is: &Datum, otherwise: Option<i32>| match (is, otherwise) {
            (Datum::Bool(true), _) => integer(datum),
            (_, Some(bound)) => Ok(bound),
            _ => Err(out_of_place("array slice subscript must provide both boundaries")
                .detail("When assigning to a slice of an empty array value, slice boundaries must be fully specified.")),
        };
        let from = given(lower, has_lower, known.map(|d| d.1))?;
        let to = given(upper, has_upper, known.map(|d| d.1 + d.0 - 1))?;
        if i64::from(to) < i64::from(from) - 1 {
            return Err(out_of_place("upper bound cannot be less than lower bound"));
        }
        ranges.push((from, to));
    }
    fill(array, value, &ranges).map(|array| Datum::Array(Arc::new(array)))
}

/// Puts the elements of `value` in the places of `array` that the ranges span, in their order.
fn fill(mut array: Array, value: &Array, ranges: &[(i32, i32)]) -> Result<Array> {
    let lengths: Vec<usize> = ranges.iter().map(|(from, to)| (i64::from(*to) - i64::from(*from) + 1) as usize).collect();
    let count = lengths.iter().try_fold(1usize, |all, n| all.checked_mul(*n)).unwrap_or(usize::MAX);
    if count > value.elements.len() {
        return Err(out_of_place("source array too small"));
    }
    if array.dims.is_empty() {
        let dims = ranges.iter().zip(&lengths).map(|((from, _), n)| (*n as i32, *from)).collect();
        return Ok(Array { element: array.element, dims, elements: value.elements[..count].to_vec() });
    }
    if ranges.len() > array.dims.len() {
        return Err(out_of_place("wrong number of array subscripts"));
    }
    if let ([(from, to)], [_]) = (ranges, &array.dims[..]) {
        // Grown at both ends first, so that the rest is one stretch.
        for end in [*from, *to] {
            let (length, base) = array.dims[0];
            if end < base || i64::from(end) >= i64::from(base) + i64::from(length) {
                array = array.set(&[end], Datum::Null)?;
            }
        }
        let start = (i64::from(*from) - i64::from(array.dims[0].1)) as usize;
        array.elements[start..start + count].clone_from_slice(&value.elements[..count]);
        return Ok(array);
    }
    let whole = |n: usize| (array.dims[n].1, array.dims[n].1 + array.dims[n].0 - 1);
    let ranges: Vec<(i32, i32)> = (0..array.dims.len()).map(|n| ranges.get(n).copied().unwrap_or_else(|| whole(n))).collect();
    if (0..ranges.len()).any(|n| ranges[n].0 < whole(n).0 || ranges[n].1 > whole(n).1) {
        return Err(out_of_place("array subscript out of range"));
    }
    let places = places(&array.dims, &ranges);
    if places.len() > value.elements.len() {
        return Err(out_of_place("source array too small"));
    }
    for (place, element) in places.into_iter().zip(&value.elements) {
        array.elements[place] = element.clone();
    }
    Ok(array)
}

/// Where the elements within the ranges stand, in row-major order.
fn places(dims: &[(i32, i32)], ranges: &[(i32, i32)]) -> Vec<usize> {
    let mut out = vec![0usize];
    for ((length, base), (from, to)) in dims.iter().zip(ranges) {
        let steps = (*from..=*to).map(|at| (at - base) as usize);
        out = out.iter().flat_map(|before| steps.clone().map(move |at| before * *length as usize + at)).collect();
    }
    out
}

fn jsonb(base: &Datum, value: &Datum, path: &Datum, by_number: &Datum) -> Result<Datum> {
    let Datum::Array(path) = path else { return Err(null_subscript("jsonb")) };
    let steps: Option<Vec<&str>> = path.elements.iter().map(|e| if let Datum::Text(s) = e { Some(&**s) } else { None }).collect();
    let steps = steps.ok_or_else(|| null_subscript("jsonb"))?;
    if steps.len() > MAX_DEPTH {
        return Err(limits::too_deep("JSON", MAX_DEPTH));
    }
    let value = if let Datum::Jsonb(value) = value { (**value).clone() } else { Jsonb::Null };
    let mut base = match (base, by_number) {
        (Datum::Jsonb(base), _) => (**base).clone(),
        (_, Datum::Bool(true)) => Jsonb::Array(Vec::new()),
        _ => Jsonb::Object(Vec::new()),
    };
    put(&mut base, &steps, 0, value)?;
    Ok(Datum::Jsonb(Arc::new(base)))
}

/// Puts a value where the path leads, and makes what is missing on the way: an array where a number comes next, else an object.
fn put(place: &mut Jsonb, path: &[&str], depth: usize, value: Jsonb) -> Result<()> {
    let Some(step) = path.get(depth) else {
        *place = value;
        return Ok(());
    };
    match place {
        Jsonb::Object(pairs) => {
            let at = pairs.binary_search_by(|(k, _)| key_order(k, step)).unwrap_or_else(|at| {
                pairs.insert(at, (Arc::from(*step), missing(path, depth + 1)));
                at
            });
            limits::deeper(|| put(&mut pairs[at].1, path, depth + 1, value))
        }
        Jsonb::Array(elements) => {
            let index: i64 = step.parse().map_err(|_| {
                let message = format!("path element at position {} is not an integer: \"{step}\"", depth + 1);
                SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
            })?;
            let at = if index < 0 { index + elements.len() as i64 } else { index };
            let at = usize::try_from(at).map_err(|_| {
                let message = format!("path element at position {} is out of range: {index}", depth + 1);
                SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
            })?;
            if at > limits::VALUE_BYTES_MAX / size_of::<Jsonb>() {
                return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "number of jsonb array elements exceeds the maximum allowed"));
            }
            if at >= elements.len() {
                let _claim = limits::reserve((at + 1) * size_of::<Jsonb>())?;
                elements.reserve_exact(at + 1 - elements.len());
                elements.resize(at, Jsonb::Null);
                elements.push(missing(path, depth + 1));
            }
            limits::deeper(|| put(&mut elements[at], path, depth + 1, value))
        }
        _ => Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "cannot replace existing key")
            .detail("The path assumes key is a composite object, but it is a scalar value.")),
    }
}

fn missing(path: &[&str], next: usize) -> Jsonb {
    match path.get(next) {
        None => Jsonb::Null,
        Some(step) if step.parse::<i32>().is_ok() => Jsonb::Array(Vec::new()),
        Some(_) => Jsonb::Object(Vec::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn array(elements: &[i32]) -> Datum {
        Datum::Array(Arc::new(Array::vector(DataType::INT4, elements.iter().map(|n| Datum::Int4(*n)).collect())))
    }

    fn shown(datum: Result<Datum>) -> String {
        match datum {
            Ok(Datum::Array(a)) => {
                let element = |d: &Datum| if let Datum::Int4(n) = d { n.to_string() } else { "-".into() };
                format!("{:?} {}", a.dims, a.elements.iter().map(element).collect::<Vec<_>>().join(","))
            }
            Ok(Datum::Jsonb(j)) => j.to_string(),
            Ok(other) => format!("{other:?}"),
            Err(e) => format!("{} {}", e.code.as_str(), e.message),
        }
    }

    #[test]
    fn slices_grow_arrays_and_fill_them_in_order() {
        let bounds = |from: i32, to: i32| [Datum::Int4(from), Datum::Bool(true), Datum::Int4(to), Datum::Bool(true)];
        assert_eq!(shown(slice(&array(&[1, 2, 3]), &array(&[8, 9]), &bounds(2, 3))), "[(3, 1)] 1,8,9");
        assert_eq!(shown(slice(&array(&[1]), &array(&[8, 9]), &bounds(3, 4))), "[(4, 1)] 1,-,8,9");
        assert_eq!(shown(slice(&Datum::Null, &array(&[8, 9]), &bounds(0, 1))), "[(2, 0)] 8,9");
        assert_eq!(shown(slice(&array(&[1]), &array(&[8]), &bounds(1, 2))), "2202E source array too small");
        assert_eq!(shown(slice(&array(&[1]), &Datum::Null, &bounds(1, 2))), "[(1, 1)] 1");
    }

    #[test]
    fn paths_of_jsonb_are_made_where_they_are_missing() {
        let set = |base: &str, path: &[&str]| {
            let base = crate::types::json::parse(base).map(|j| Datum::Jsonb(Arc::new(j))).unwrap();
            let path = Array::vector(DataType::TEXT, path.iter().map(Datum::text).collect());
            let one = Datum::Jsonb(Arc::new(Jsonb::Bool(true)));
            shown(jsonb(&base, &one, &Datum::Array(Arc::new(path)), &Datum::Bool(false)))
        };
        assert_eq!(set("{}", &["a", "1", "b"]), r#"{"a": [null, {"b": true}]}"#);
        assert_eq!(set("[1]", &["-1"]), "[true]");
        assert_eq!(set("[1]", &["3"]), "[1, null, null, true]");
        assert_eq!(set(r#"{"a": 1}"#, &["a", "b"]), "22023 cannot replace existing key");
    }
}
