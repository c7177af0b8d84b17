//! One total order over the values of a type, for `min`/`max`, arrays, `greatest`/`least` and the rarer comparison operators.

use std::cmp::Ordering;

use crate::error::{Result, SqlError, SqlState};
use crate::types::own::attributes;
use crate::types::{DataType, Datum, compare_typed};

/// Compares two non-NULL values of one type. `bpchar` blanks are not stripped here: its operators do that.
///
/// # Errors
/// None today; a type without an order would be one.
pub(crate) fn order(a: &Datum, b: &Datum) -> Result<Ordering> {
    Ok(a.compare(b))
}

/// Compares two values of `oidvector`.
pub(super) fn vector_order(a: &Datum, b: &Datum) -> Ordering {
    compare_typed(DataType::OIDVECTOR, a, b)
}

/// Refuses a type that has no B-tree order, or that contains such a type.
///
/// # Errors
/// `42883`
pub(super) fn require_order(ty: DataType) -> Result<()> {
    use DataType as T;
    let ty = ty.base().element().unwrap_or(ty).base();
    if ty.category() == 'G' || matches!(ty, T::JSON | T::JSONPATH | T::XID | T::CID | T::ACLITEM | T::PG_SNAPSHOT | T::TXID_SNAPSHOT) {
        return Err(SqlError::new(
            SqlState::UNDEFINED_FUNCTION,
            format!("could not identify a comparison function for type {}", ty.name()),
        ));
    }
    attributes(ty).unwrap_or_default().iter().flatten().try_for_each(|attribute| require_order(attribute.ty))
}
