//! Whether two expressions are the same: grouping, ordering and partial indexes ask, for every pair of what they have.

use super::expr::Expr;
use crate::value::identical_rows;

/// Structural equality. What differs in its text only (`1.0` and `1.00`) is not the same.
pub fn same(a: &Expr, b: &Expr) -> bool {
    match (a, b) {
        (Expr::Column { ordinal: x, .. }, Expr::Column { ordinal: y, .. }) => x == y,
        (Expr::Const { value: x, ty: t }, Expr::Const { value: y, ty: u }) => {
            t == u && identical_rows(std::slice::from_ref(x), std::slice::from_ref(y))
        }
        (Expr::Outer { depth: d, ordinal: x, .. }, Expr::Outer { depth: e, ordinal: y, .. }) => (d, x) == (e, y),
        (Expr::Param { index: x, ty: t }, Expr::Param { index: y, ty: u }) => (x, t) == (y, u),
        (Expr::Call { function: f, args: x, ty: t }, Expr::Call { function: g, args: y, ty: u })
        | (Expr::ExecutorCall { function: f, args: x, ty: t }, Expr::ExecutorCall { function: g, args: y, ty: u }) => {
            f == g && t == u && all_same(x, y)
        }
        (
            Expr::Cast { input: x, from: f, to: t, typmod: m, explicit: e },
            Expr::Cast { input: y, from: g, to: u, typmod: n, explicit: i },
        ) => (f, t, m) == (g, u, n) && (e == i || *m == crate::types::NO_TYPMOD) && same(x, y),
        (Expr::And(x), Expr::And(y)) | (Expr::Or(x), Expr::Or(y)) | (Expr::Row { fields: x }, Expr::Row { fields: y }) => all_same(x, y),
        (Expr::Not(x), Expr::Not(y)) => same(x, y),
        (Expr::IsNull { input: x, negated: n }, Expr::IsNull { input: y, negated: m }) => n == m && same(x, y),
        (Expr::IsBool { input: x, value: v, negated: n }, Expr::IsBool { input: y, value: w, negated: m }) => {
            (v, n) == (w, m) && same(x, y)
        }
        (Expr::IsDistinct { left: a, right: b, negated: n }, Expr::IsDistinct { left: c, right: d, negated: m }) => {
            n == m && same(a, c) && same(b, d)
        }
        (Expr::Case { branches: x, otherwise: a, ty: t }, Expr::Case { branches: y, otherwise: b, ty: u }) => {
            let branches = x.len() == y.len() && x.iter().zip(y).all(|(x, y)| same(&x.0, &y.0) && same(&x.1, &y.1));
            let otherwise = match (a, b) {
                (Some(a), Some(b)) => same(a, b),
                (None, None) => true,
                _ => false,
            };
            t == u && branches && otherwise
        }
        (Expr::Coalesce { args: x, ty: t }, Expr::Coalesce { args: y, ty: u }) => t == u && all_same(x, y),
        (Expr::MinMax { args: x, greatest: g, ty: t }, Expr::MinMax { args: y, greatest: h, ty: u }) => (g, t) == (h, u) && all_same(x, y),
        (Expr::AnyAll { left: a, array: b, function: f, all: l }, Expr::AnyAll { left: c, array: d, function: g, all: m }) => {
            f == g && l == m && same(a, c) && same(b, d)
        }
        (Expr::Array { elements: x, element: t, nested: n }, Expr::Array { elements: y, element: u, nested: m }) => {
            (t, n) == (u, m) && all_same(x, y)
        }
        (Expr::Field { input: x, index: i, ty: t }, Expr::Field { input: y, index: j, ty: u }) => (i, t) == (j, u) && same(x, y),
        (Expr::Let { slot: s, value: a, body: b }, Expr::Let { slot: t, value: c, body: d }) => s == t && same(a, c) && same(b, d),
        (Expr::Bound { slot: s, .. }, Expr::Bound { slot: t, .. }) => s == t,
        // Rare ones, by their printed form, which has everything.
        (Expr::Subscript { .. }, Expr::Subscript { .. })
        | (Expr::Subquery { .. }, Expr::Subquery { .. })
        | (Expr::Domain { .. }, Expr::Domain { .. }) => format!("{a:?}") == format!("{b:?}"),
        _ => false,
    }
}

pub(crate) fn all_same(a: &[Expr], b: &[Expr]) -> bool {
    a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same(a, b))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{DataType, Datum, Numeric};

    #[test]
    fn expressions_are_the_same_to_the_last_digit() {
        let column = |ordinal| Expr::Column { ordinal, ty: DataType::NUMERIC };
        let constant =
            |text: &str| Expr::Const { value: Datum::Numeric(std::sync::Arc::new(Numeric::parse(text).unwrap())), ty: DataType::NUMERIC };
        let either = |a: Expr, b: Expr| Expr::Or(vec![Expr::Not(Box::new(a)), b]);
        assert!(same(&either(column(1), constant("1.0")), &either(column(1), constant("1.0"))));
        assert!(!same(&either(column(1), constant("1.0")), &either(column(1), constant("1.00"))));
        assert!(!same(&either(column(1), constant("1.0")), &either(column(2), constant("1.0"))));
        assert!(!same(&Expr::And(vec![column(1)]), &Expr::Or(vec![column(1)])));
    }
}
