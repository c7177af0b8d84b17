//! Values that become those of a domain.

use super::{EvalCx, eval};
use crate::error::{Result, SqlError, SqlState};
use crate::plan::expr::{DomainChecks, Expr};
use crate::types::Datum;

/// The value, if it is one that the domain takes.
pub(crate) fn checked(input: &Expr, checks: &DomainChecks, row: &[Datum], cx: &mut EvalCx<'_>) -> Result<Datum> {
    let value = eval(input, row, cx)?;
    match &value {
        // NULL in the place of a whole array is none of the domain's business.
        Datum::Null if checks.ty.is_array() => {}
        Datum::Array(array) if checks.ty.is_array() => {
            for (at, element) in array.elements.iter().enumerate() {
                in_own_slots(input, at, cx, |cx| one(element, checks, cx))?;
            }
        }
        one_value => in_own_slots(input, 0, cx, |cx| one(one_value, checks, cx))?,
    }
    Ok(value)
}

/// All values of a domain share the expressions of its checks. The calls in them get separate slots for each place and element.
fn in_own_slots(place: &Expr, element: usize, cx: &mut EvalCx<'_>, check: impl FnOnce(&mut EvalCx<'_>) -> Result<()>) -> Result<()> {
    let around = cx.slot_salt;
    cx.slot_salt = (around ^ std::ptr::from_ref(place).addr()).wrapping_mul(0x9E37_79B9_7F4A_7C15).wrapping_add(element.reverse_bits());
    let outcome = check(cx);
    cx.slot_salt = around;
    outcome
}

fn one(value: &Datum, checks: &DomainChecks, cx: &mut EvalCx<'_>) -> Result<()> {
    let of_domain = |mut error: SqlError| {
        let fields = error.more.get_or_insert_default();
        (fields.schema, fields.datatype) = (Some(checks.place.0.clone()), Some(checks.place.1.clone()));
        error
    };
    if checks.not_null && value.is_null() {
        let message = format!("domain {} does not allow null values", checks.shown);
        return Err(of_domain(SqlError::new(SqlState::NOT_NULL_VIOLATION, message)));
    }
    for (name, condition) in &checks.conditions {
        // NULL passes.
        if matches!(eval(condition, std::slice::from_ref(value), cx)?, Datum::Bool(false)) {
            let message = format!("value for domain {} violates check constraint \"{name}\"", checks.shown);
            return Err(of_domain(SqlError::new(SqlState::CHECK_VIOLATION, message).constraint(name)));
        }
    }
    Ok(())
}
