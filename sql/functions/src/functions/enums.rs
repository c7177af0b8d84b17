//! Functions and operators of enums. They are the same for every enum, which the type of the argument tells, be it NULL.

use super::args::{Entry, err, one_dimension, s};
use super::compare::{six, three_way};
use super::order::order;
use super::strings::t;
use crate::error::{Result, SqlState};
use crate::types::own::{Label, labels};
use crate::types::{DataType, Datum, Position};

/// The enum that an argument is of.
fn of(types: &[DataType]) -> DataType {
    types.first().copied().unwrap_or(DataType::UNKNOWN)
}

fn end(types: &[DataType], pick: fn(&[Label]) -> Option<&Label>) -> Result<Datum> {
    let (ty, labels) = (of(types), labels(of(types)));
    match pick(&labels) {
        Some(label) => Ok(Datum::Enum(ty, label.position)),
        None => err(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("enum {} contains no values", ty.name())),
    }
}

/// All values between two positions, which belong to the range; None: from the first, to the last.
fn range(types: &[DataType], from: Option<Position>, to: Option<Position>) -> Datum {
    let ty = of(types);
    let inside = |position: Position| from.is_none_or(|from| from <= position) && to.is_none_or(|to| position <= to);
    let all = labels(ty);
    one_dimension(ty, all.iter().map(|label| label.position).filter(|p| inside(*p)).map(|p| Datum::Enum(ty, p)).collect())
}

fn position(value: &Datum) -> Option<Position> {
    match value {
        Datum::Enum(_, position) => Some(*position),
        _ => None,
    }
}

/// Comparison operators.
pub(super) const COMPARISON: &[Entry] = six! {
    "enum_eq" "enum_ne" "enum_lt" "enum_le" "enum_gt" "enum_ge": |x| order(&x[0], &x[1])?;
};

pub(super) const ENTRIES: &[Entry] = &[
    t("enum_first", |_, types, _| end(types, <[Label]>::first)),
    t("enum_last", |_, types, _| end(types, <[Label]>::last)),
    t("enum_range_all", |_, types, _| Ok(range(types, None, None))),
    t("enum_range_bounds", |_, types, x| Ok(range(types, position(&x[0]), position(&x[1])))),
    s("enum_cmp", |_, x| Ok(three_way(order(&x[0], &x[1])?))),
];
