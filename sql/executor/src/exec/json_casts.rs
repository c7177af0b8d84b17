//! A user's cast to `json`, applied inside an anonymous record whose fields the binder does not know.

use std::sync::Arc;

use super::context::ExecContext;
use super::routine::call_one;
use crate::error::{Result, SqlError};
use crate::functions::{FunctionBody, function_by_oid};
use crate::plan::routine::Callee;
use crate::types::limits::deeper;
use crate::types::{Array, DataType, Datum, NO_TYPMOD, Record, record_fields};

/// The record or array `value`, with the result of `cast` in the place of each part of type `from`.
pub(super) async fn convert_parts(cast: &Callee, from: DataType, value: &Datum, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let mut parts = Vec::new();
    replaced(value, DataType::RECORD, from, &mut |part| {
        parts.push(part.clone());
        Datum::Null
    });
    if parts.is_empty() {
        return Ok(value.clone());
    }
    for part in &mut parts {
        let args = std::slice::from_ref(&*part);
        *part = match function_by_oid(cast.routine).map(|function| function.body) {
            None => call_one(cast, args, cx).await?,
            Some(FunctionBody::Scalar(body)) => body(&mut cx.eval().functions, args)?,
            Some(_) => return Err(SqlError::unsupported(format!("{}() as the cast of a field to json", cast.name))),
        };
    }
    let mut converted = parts.into_iter();
    Ok(replaced(value, DataType::RECORD, from, &mut |_| converted.next().unwrap_or(Datum::Null)).0)
}

/// A value of type `ty` with other parts in the places of those of type `from`, and its new type. Composite values become anonymous records.
fn replaced(value: &Datum, ty: DataType, from: DataType, convert: &mut dyn FnMut(&Datum) -> Datum) -> (Datum, DataType) {
    match value {
        Datum::Null => (Datum::Null, ty),
        _ if ty.base() == from => (convert(value), DataType::JSON),
        Datum::Record(row) => {
            let fields = record_fields(ty, row);
            let names = Record::header(fields.iter().map(|(name, ..)| (&**name, NO_TYPMOD)));
            let (values, types): (Vec<_>, Vec<_>) =
                deeper(|| fields.iter().map(|(_, ty, field)| replaced(field, *ty, from, convert)).unzip());
            (Datum::Record(Record::anonymous(values, types, Some(names))), DataType::RECORD)
        }
        Datum::Array(array) => {
            let (elements, types): (Vec<_>, Vec<_>) =
                deeper(|| array.elements.iter().map(|element| replaced(element, array.element, from, convert)).unzip());
            match types.into_iter().find(|element| *element != array.element) {
                Some(element) => (Datum::Array(Arc::new(Array { element, dims: array.dims.clone(), elements })), element.array_of()),
                None => (Datum::Array(Arc::new(Array { element: array.element, dims: array.dims.clone(), elements })), ty),
            }
        }
        _ => (value.clone(), ty),
    }
}
