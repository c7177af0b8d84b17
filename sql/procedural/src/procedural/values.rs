//! Values on their way into variables: each becomes what its variable is declared as.

use std::sync::Arc;

use super::code::{Receiver, Target};
use super::extra_checks::{CheckLevel, ExtraCheck, uneven_assignment};
use super::frame::{Frame, Typed, whole};
use super::host::Host;
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::{Field, FieldCollations, Use};
use crate::types::own::attributes;
use crate::types::{Array, DataType, Datum, NO_TYPMOD};

/// `target := value`
pub(crate) fn assign(frame: &mut Frame, target: &Target, value: Typed, host: &impl Host) -> Result<()> {
    match frame.wanted(target)? {
        Some((ty, typmod)) => {
            let value = host.convert(value, ty, typmod)?;
            frame.set(target, value)?;
            match target.field {
                Some(_) => check_domain(frame, target.slot, frame.used(Use { slot: target.slot, field: None }), host),
                None => Ok(()),
            }
        }
        None if value.value.is_null() => {
            check_domain(frame, target.slot, Datum::Null, host)?;
            frame.set_no_row(target.slot)
        }
        None => match fields_of(&value) {
            Some((columns, row)) => {
                let is_named = value.ty.base().is_composite();
                let collations = if is_named { FieldCollations::OfRowType(value.ty) } else { FieldCollations::OfTypes };
                receive_row(frame, &Receiver::Row(target.slot), (&columns, collations), Some(row), host)
            }
            None => Err(SqlError::new(SqlState::DATATYPE_MISMATCH, "cannot assign non-composite value to a record variable")),
        },
    }
}

/// The same for the value that the host has computed last, whose fields keep their collations if it is an anonymous record.
pub(crate) fn assign_computed(frame: &mut Frame, target: &Target, value: Typed, host: &impl Host) -> Result<()> {
    let is_anonymous = value.ty == DataType::RECORD && target.field.is_none();
    assign(frame, target, value, host)?;
    if is_anonymous {
        frame.set_field_collations(target.slot, host.value_collations());
    }
    Ok(())
}

/// Whether a row is one of the domain that a record is declared with.
fn check_domain(frame: &Frame, slot: usize, row: Datum, host: &impl Host) -> Result<()> {
    match frame.row_type(slot) {
        Some(ty) if ty.is_domain() => host.convert(Typed::new(row, ty.base()), ty, NO_TYPMOD).map(|_| ()),
        _ => Ok(()),
    }
}

/// The fields of a row value: those of its composite type, else its own.
pub(super) fn fields_of(row: &Typed) -> Option<(Arc<[Field]>, Vec<Datum>)> {
    let Datum::Record(values) = &row.value else { return None };
    if let Some(attributes) = attributes(row.ty) {
        let mut fields = vec![];
        let mut kept = vec![];
        // A dropped attribute keeps its place in the value.
        for (at, attribute) in attributes.iter().enumerate() {
            let Some(attribute) = attribute else { continue };
            fields.push(Field { name: attribute.name.to_string(), ty: attribute.ty, typmod: attribute.typmod });
            kept.push(values.get(at).cloned().unwrap_or(Datum::Null));
        }
        return Some((fields.into(), kept));
    }
    let field = |at: usize| Field { name: values.name_at(at).to_string(), ty: values.type_at(at), typmod: values.modifier_at(at) };
    Some(((0..values.len()).map(field).collect(), values.to_vec()))
}

/// As [`receive`], and a record gets the collations of the columns too.
pub(crate) fn receive_row(
    frame: &mut Frame,
    into: &Receiver,
    (columns, collations): (&Arc<[Field]>, FieldCollations),
    row: Option<Vec<Datum>>,
    host: &impl Host,
) -> Result<()> {
    receive(frame, into, columns, row, host)?;
    if let Receiver::Row(slot) = into {
        frame.set_field_collations(*slot, collations);
    }
    Ok(())
}

/// A row goes into what INTO or a loop names. `None`: there is no row, and everything becomes NULL.
fn receive(frame: &mut Frame, into: &Receiver, columns: &Arc<[Field]>, row: Option<Vec<Datum>>, host: &impl Host) -> Result<()> {
    let row = row.unwrap_or_else(|| vec![Datum::Null; columns.len()]);
    let given = |at: usize| match (row.get(at), columns.get(at)) {
        (Some(value), Some(column)) => Typed { value: value.clone(), ty: column.ty, typmod: column.typmod },
        _ => Typed::new(Datum::Null, DataType::UNKNOWN),
    };
    match into {
        Receiver::Values(targets) => {
            check_width(frame, targets.len(), row.len(), host)?;
            for (at, target) in targets.iter().enumerate() {
                assign(frame, target, given(at), host)?;
            }
            Ok(())
        }
        Receiver::Row(slot) => match frame.fixed_fields(*slot) {
            None => frame.set_row(*slot, columns.clone(), row),
            Some(fields) => {
                // One column that is a whole row is the row.
                if row.len() == 1
                    && columns[0].ty.is_composite()
                    && let Some((columns, row)) = fields_of(&given(0))
                {
                    return receive(frame, into, &columns, Some(row), host);
                }
                check_width(frame, fields.len(), row.len(), host)?;
                let values = fields.iter().enumerate().map(|(at, field)| host.convert(given(at), field.ty, field.typmod));
                let values = values.collect::<Result<Vec<_>>>()?;
                check_domain(frame, *slot, whole(frame.row_type(*slot), &values), host)?;
                frame.set_row(*slot, fields, values)
            }
        },
    }
}

/// `strict_multi_assignment`. It warns of each missing field, and once of too many.
fn check_width(frame: &mut Frame, wanted: usize, given: usize, host: &impl Host) -> Result<()> {
    if wanted == given {
        return Ok(());
    }
    match host.extra_check(ExtraCheck::StrictMultiAssignment) {
        Some(CheckLevel::Error) => return Err(uneven_assignment(CheckLevel::Error)),
        Some(level) => frame.warnings.extend(std::iter::repeat_n(uneven_assignment(level), wanted.saturating_sub(given).max(1))),
        None => {}
    }
    Ok(())
}

/// Whether the variable of a FOREACH is an array itself.
pub(crate) fn is_array(frame: &Frame, into: &Receiver) -> bool {
    match into {
        Receiver::Values(targets) if targets.len() == 1 => {
            matches!(frame.wanted(&targets[0]), Ok(Some((ty, _))) if ty.base().element().is_some())
        }
        _ => false,
    }
}

/// What FOREACH goes through: the elements, or slices of so many dimensions, and their type.
pub(crate) fn elements(array: Typed, slice: usize, into_array: bool) -> Result<(Vec<Datum>, DataType)> {
    let wrong = |message: String| Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
    if array.value.is_null() {
        return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "FOREACH expression must not be null"));
    }
    let (Datum::Array(values), Some(element)) = (&array.value, array.ty.base().element()) else {
        return wrong(format!("FOREACH expression must yield an array, not type {}", array.ty.name()));
    };
    let dimensions = values.dims.len();
    if slice > dimensions {
        let message = format!("slice dimension ({slice}) is out of the valid range 0..{dimensions}");
        return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message));
    }
    match (slice, into_array) {
        (0, true) => wrong("FOREACH loop variable must not be of an array type".into()),
        (0, false) => Ok((values.elements.clone(), element)),
        (_, false) => wrong("FOREACH ... SLICE loop variable must be of an array type".into()),
        (_, true) => {
            let dims = &values.dims[dimensions - slice..];
            let size = dims.iter().map(|(length, _)| *length as usize).product::<usize>().max(1);
            let piece = |elements: &[Datum]| {
                Datum::Array(Arc::new(Array { element: values.element, dims: dims.to_vec(), elements: elements.to_vec() }))
            };
            Ok((values.elements.chunks(size).map(piece).collect(), array.ty))
        }
    }
}

/// An element of FOREACH goes into its variable; the fields of a row into several.
pub(crate) fn receive_element(frame: &mut Frame, into: &Receiver, element: Typed, host: &impl Host) -> Result<()> {
    match into {
        Receiver::Values(targets) if targets.len() == 1 => assign(frame, &targets[0], element, host),
        Receiver::Row(slot) => assign(frame, &Target { slot: *slot, field: None }, element, host),
        Receiver::Values(_) => match fields_of(&element) {
            Some((columns, row)) => receive(frame, into, &columns, Some(row), host),
            None => Err(SqlError::new(SqlState::DATATYPE_MISMATCH, "cannot assign non-composite value to a row variable")),
        },
    }
}
