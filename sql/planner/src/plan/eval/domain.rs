//! Values that become those of a domain.

use super::{EvalCx, eval};
use crate::error::{Result, SqlError, SqlState};
use crate::plan::expr::{DomainChecks, Expr};
use crate::types::Datum;

/// The value, if it is one that the domain takes.
pub fn checked(input: &Expr, checks: &DomainChecks, row: &[Datum], cx: &mut EvalCx<'_>) -> Result<Datum> {
    let value = eval(input, row, cx)?;
    match &value {
        // NULL in the place of a whole array is none of the domain's business.
        Datum::Null if checks.ty.is_array() => {}
        Datum::Array(array) if checks.ty.is_array() => array.elements.iter().try_for_each(|element| one(element, checks, cx))?,
        one_value => one(one_value, checks, cx)?,
    }
    Ok(value)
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
