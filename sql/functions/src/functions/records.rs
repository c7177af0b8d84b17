//! Functions over rows as values. The binder calls them; only `meridian_conform` has a name in SQL.

use std::cmp::Ordering;

use super::args::{Entry, array, mismatch, one_dimension};
use super::{FunctionBody, FunctionDef, TypedFn, Volatility};
use crate::error::{Result, SqlError, SqlState};
use crate::types::own::{Attribute, attributes};
use crate::types::range::Bound;
use crate::types::{Array, DataType, Datum, Multirange, Range, Record, record_fields};

/// `(names text[], fields…)`: the whole row of a relation that has no row type.
pub static NAMED_ROW: FunctionDef = typed("named_row", DataType::RECORD, |_, types, x| {
    Ok(Datum::Record(Record::anonymous(x[1..].to_vec(), types[1..].iter().copied(), Some(array(&x[0])?.clone()))))
});

/// `(fields…)`: a row without names and types, which is what a gateway of cluster version 7 can decode.
pub static PLAIN_ROW: FunctionDef = typed("plain_row", DataType::RECORD, |_, _, x| Ok(Datum::Record(x.into())));

/// `(composite)`: the same row, or array of rows, without the places of dropped attributes.
pub static WITHOUT_DROPPED: FunctionDef = typed("record", DataType::RECORD, |_, types, x| without_dropped(types[0], &x[0]));

fn without_dropped(ty: DataType, value: &Datum) -> Result<Datum> {
    if let Datum::Array(rows) = value {
        let element = ty.base().element().unwrap_or(rows.element);
        let elements = rows.elements.iter().map(|row| without_dropped(element, row)).collect::<Result<_>>()?;
        return Ok(Datum::Array(Array { element: DataType::RECORD, dims: rows.dims.clone(), elements }.into()));
    }
    let Datum::Record(row) = value else { return Ok(Datum::Null) };
    let fields = record_fields(ty, row);
    let names = one_dimension(DataType::TEXT, fields.iter().map(|field| Datum::Text(field.0.clone())).collect());
    let values = fields.iter().map(|field| field.2.clone()).collect();
    Ok(Datum::Record(Record::anonymous(values, fields.iter().map(|field| field.1), Some(array(&names)?.clone()))))
}

/// `(array, elements)`: the elements in the dimensions of an array that has as many.
pub static RESHAPED_ARRAY: FunctionDef = typed("reshaped_array", DataType::ANYARRAY, |_, _, x| {
    let (Datum::Array(shape), Datum::Array(flat)) = (&x[0], &x[1]) else { return Ok(Datum::Null) };
    if shape.elements.len() != flat.elements.len() {
        return Err(SqlError::internal("an array has lost or gained elements in a conversion"));
    }
    Ok(Datum::Array(Array { element: flat.element, dims: shape.dims.clone(), elements: flat.elements.clone() }.into()))
});

/// `row IS NULL`: the row is NULL, or all of its fields are.
pub static ROW_IS_NULL: FunctionDef = typed("row_is_null", DataType::BOOL, |_, types, x| {
    let Datum::Record(row) = &x[0] else { return Ok(Datum::Bool(true)) };
    Ok(Datum::Bool(record_fields(types[0], row).iter().all(|field| field.2.is_null())))
});

/// `row IS NOT NULL`: neither the row nor one of its fields is NULL.
pub static ROW_IS_NOT_NULL: FunctionDef = typed("row_is_not_null", DataType::BOOL, |_, types, x| {
    let Datum::Record(row) = &x[0] else { return Ok(Datum::Bool(false)) };
    Ok(Datum::Bool(record_fields(types[0], row).iter().all(|field| !field.2.is_null())))
});

pub(super) const ENTRIES: &[Entry] = &[super::strings::t("meridian_conform", |_, types, x| Ok(conformed(types[0], &x[0])))];

/// The value as it would be written now: each row in it has all attributes of its type, with NULL for the dropped ones.
fn conformed(ty: DataType, value: &Datum) -> Datum {
    match (value, attributes(ty)) {
        (Datum::Record(row), Some(attributes)) => {
            let field = |(at, a): (usize, &Option<Attribute>)| a.as_ref().map_or(Datum::Null, |a| conformed(a.ty, row.value_at(at)));
            Datum::Record(Record::composite(attributes.iter().enumerate().map(field).collect(), &attributes))
        }
        (Datum::Array(array), _) => {
            let elements = array.elements.iter().map(|element| conformed(array.element, element)).collect();
            Datum::Array(Array { element: array.element, dims: array.dims.clone(), elements }.into())
        }
        (Datum::Range(range), _) => Datum::Range(conformed_range(range).into()),
        (Datum::Multirange(all), _) => {
            Datum::Multirange(Multirange { ty: all.ty, ranges: all.ranges.iter().map(conformed_range).collect() }.into())
        }
        _ => value.clone(),
    }
}

fn conformed_range(range: &Range) -> Range {
    let Some(subtype) = range.ty.range_subtype() else { return range.clone() };
    let bound = |bound: &Bound| Bound::new(bound.value.as_ref().map(|value| conformed(subtype, value)), bound.inclusive);
    let bounds = range.bounds.as_ref().map(|(lower, upper)| (bound(lower), bound(upper)));
    Range { ty: range.ty, bounds }
}

const fn typed(name: &'static str, returns: DataType, body: TypedFn) -> FunctionDef {
    let (volatility, body) = (Volatility::Immutable, FunctionBody::Typed(body));
    FunctionDef { oid: 0, name, args: &[], variadic: true, optional: 0, returns, strict: false, volatility, body }
}

/// The order of two rows, for the comparison operators.
///
/// # Errors
/// `42804` if fields that have to be compared differ in type, or the rows in length.
pub(super) fn record_order(a: &Datum, b: &Datum) -> Result<Ordering> {
    let (Datum::Record(a), Datum::Record(b)) = (a, b) else { return Err(mismatch("record", a)) };
    let refuse = |message: String| Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
    let order = a.compare(b);
    for (index, (x, y)) in a.iter().zip(b.iter()).enumerate() {
        let are_integers = x.as_i64().is_some() && y.as_i64().is_some();
        if !x.is_null() && !y.is_null() && !are_integers && std::mem::discriminant(x) != std::mem::discriminant(y) {
            let (left, right) = (a.type_at(index).name(), b.type_at(index).name());
            return refuse(format!("cannot compare dissimilar column types {left} and {right} at record column {}", index + 1));
        }
        if order.is_ne() && x != y {
            return Ok(order);
        }
    }
    if a.len() != b.len() && (a.is_described() && a.len() < b.len() || b.is_described() && b.len() < a.len()) {
        return refuse("cannot compare record types with different numbers of columns".to_owned());
    }
    Ok(order)
}
