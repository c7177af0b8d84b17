//! The values that a scan's conditions give to the region key of its table.
//!
//! `SELECT … FROM sale WHERE tenant_id = $1` needs only the gateway's region if that tenant is found there (RF1).

use super::expr::Expr;
use super::node::{IndexRange, Scan};
use super::optimize::comparison;
use super::walk;
use crate::functions::registry::ComparisonKind;
use crate::types::{DataType, Datum};

/// What one column of the key equals.
#[derive(Clone, Copy, Debug)]
pub struct KeyValue<'p> {
    /// In a lookup join it is over the left row.
    pub expr: &'p Expr,
    /// The column equals any element of this array.
    pub is_list: bool,
}

/// The number of the region or partition that a range lies in, if it is a constant.
pub fn region_of(range: &IndexRange) -> Option<i32> {
    if let Some(Expr::Const { value: Datum::Int4(number), .. }) = range.equal.first() { Some(*number) } else { None }
}

/// One value for each column of the region key, if the scan reads the same range in each of several regions. At most one is a list.
pub fn values(scan: &Scan) -> Option<Vec<KeyValue<'_>>> {
    let ((_, key), [first, others @ ..]) = (scan.table.region_key()?, &scan.ranges[..]) else { return None };
    let region = region_of(first)?;
    if others.is_empty() || scan.search.is_some() || others.iter().any(|range| region_of(range).is_none_or(|other| other == region)) {
        return None;
    }
    let value = |column: &u32| of_range(scan, first, *column).or_else(|| of_condition(scan, scan.filter.as_ref()?, *column));
    let values: Vec<KeyValue<'_>> = key.columns.iter().map(value).collect::<Option<_>>()?;
    (values.iter().filter(|value| value.is_list).count() <= 1).then_some(values)
}

fn of_range<'p>(scan: &Scan, range: &'p IndexRange, column: u32) -> Option<KeyValue<'p>> {
    let index = scan.table.table()?.all_indexes().find(|index| index.id == scan.index && !index.has_folded_key())?;
    let at = index.stored_keys().iter().position(|key| key.column == column).filter(|at| !range.null_equal.contains(at))?;
    let expr = range.equal.get(at).filter(|expr| !walk::suspends(expr))?;
    Some(KeyValue { expr, is_list: range.is_list(at) })
}

fn of_condition<'p>(scan: &Scan, condition: &'p Expr, column: u32) -> Option<KeyValue<'p>> {
    let equal = |left: &Expr, expr: &'p Expr, is_list: bool| {
        let ty = if is_list { expr.ty().element()? } else { expr.ty() };
        (is_column(scan, left, column) && is_fixed(expr) && has_same_keys(left.ty(), ty)).then_some(KeyValue { expr, is_list })
    };
    match condition {
        Expr::And(parts) => parts.iter().find_map(|part| of_condition(scan, part, column)),
        Expr::Call { function, args, .. } if args.len() == 2 && comparison(*function) == Some(ComparisonKind::Eq) => {
            equal(&args[0], &args[1], false).or_else(|| equal(&args[1], &args[0], false))
        }
        Expr::AnyAll { left, array, function, all: false } if comparison(*function) == Some(ComparisonKind::Eq) => equal(left, array, true),
        _ => None,
    }
}

fn is_column(scan: &Scan, expr: &Expr, column: u32) -> bool {
    match expr {
        Expr::Column { ordinal, .. } => scan.columns.get(*ordinal) == Some(&column),
        Expr::Cast { input, from, to, typmod: -1, .. } => has_same_keys(*from, *to) && is_column(scan, input, column),
        _ => false,
    }
}

/// Whether an expression has one value for the whole scan.
fn is_fixed(expr: &Expr) -> bool {
    match expr {
        Expr::Const { .. } | Expr::Param { .. } | Expr::Outer { .. } => true,
        Expr::Cast { input, .. } => is_fixed(input),
        Expr::Array { elements, .. } => elements.iter().all(is_fixed),
        _ => false,
    }
}

/// Whether equal values of the two types have the same bytes in a key.
pub(crate) fn has_same_keys(a: DataType, b: DataType) -> bool {
    let are_among = |types: &[DataType]| types.contains(&a) && types.contains(&b);
    a == b || are_among(&[DataType::INT2, DataType::INT4, DataType::INT8]) || are_among(&[DataType::TEXT, DataType::VARCHAR])
}
