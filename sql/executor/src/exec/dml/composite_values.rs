//! Refuses to store a composite value that was built before one of its attributes got another type.
//!
//! A variable or a cursor can hold such a value. No table can, because a column of the type prevents the change.

use crate::error::{Result, SqlError, SqlState};
use crate::types::own::attributes;
use crate::types::{DataType, Datum};

/// The types whose values have a representation that no other type shares.
const DISTINCT_TYPES: [DataType; 13] = [
    DataType::BOOL,
    DataType::INT2,
    DataType::FLOAT4,
    DataType::FLOAT8,
    DataType::NUMERIC,
    DataType::DATE,
    DataType::TIME,
    DataType::TIMETZ,
    DataType::TIMESTAMP,
    DataType::TIMESTAMPTZ,
    DataType::INTERVAL,
    DataType::UUID,
    DataType::JSONB,
];

/// Checks a value for a column of type `ty`.
pub(super) fn check(ty: DataType, value: &Datum) -> Result<()> {
    match value {
        Datum::Array(array) if matches!(array.elements.iter().find(|element| !element.is_null()), Some(Datum::Record(_))) => {
            let Some(element_type) = ty.base().element() else { return Ok(()) };
            array.elements.iter().try_for_each(|element| check(element_type, element))
        }
        Datum::Record(fields) => {
            let attributes = attributes(ty.base()).unwrap_or_default();
            for (attribute, field) in attributes.iter().zip(fields.iter()).filter(|(_, field)| !field.is_null()) {
                let Some(attribute) = attribute else { continue };
                if has_other_type(attribute.ty.base(), field) {
                    let message = format!("attribute \"{}\" has changed its type since this value was built", attribute.name);
                    return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
                }
                check(attribute.ty, field)?;
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn has_other_type(expected: DataType, value: &Datum) -> bool {
    let (expected, actual) = (if expected == DataType::VARCHAR { DataType::TEXT } else { expected }, value.natural_type());
    let is_natural = matches!(expected, DataType::INT4 | DataType::INT8 | DataType::TEXT | DataType::BYTEA);
    expected != actual && (is_natural || DISTINCT_TYPES.contains(&expected) || DISTINCT_TYPES.contains(&actual))
}
