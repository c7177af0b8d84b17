//! Whether one condition implies another, by the rules with which PostgreSQL infers a partial index for ON CONFLICT.
//!
//! `v > 5` implies `v > 0` and `v IS NOT NULL`, `s = 'a'` implies `s IN ('a', 'b')`, and `d = false` implies `NOT d`.

use std::cmp::Ordering;
use std::mem::discriminant;

use crate::cancel;
use crate::error::Result;
use crate::functions::registry::ComparisonKind as Kind;
use crate::plan::expr::Expr;
use crate::plan::optimize::comparison;
use crate::plan::same::same;
use crate::types::{DataType, Datum, compare_typed};

/// `= ANY` over a longer array of constants is not taken apart.
const ELEMENTS_MAX: usize = 100;

/// A condition with its negations moved to the innermost parts.
pub(super) enum Condition {
    All(Vec<Condition>),
    Any(Vec<Condition>),
    /// A constant is on the right, if there is one.
    Comparison(Expr, Kind, Expr),
    /// The value is NULL (`true`), or it is not.
    IsNull(Expr, bool),
    /// Any other condition, and the value that it has.
    Is(Expr, bool),
}

impl Condition {
    /// Takes apart a condition whose constants are folded.
    pub fn of(e: Expr) -> Condition {
        Condition::with_value(e, true)
    }

    /// The condition that `e` has this value.
    fn with_value(e: Expr, value: bool) -> Condition {
        let joined = |is_and: bool, parts: Vec<Condition>| if is_and == value { Condition::All(parts) } else { Condition::Any(parts) };
        let each = |parts: Vec<Expr>| parts.into_iter().map(|part| Condition::with_value(part, value)).collect();
        let kind_of = |function| comparison(function).map(|kind| if value { kind } else { negated(kind) });
        match e {
            Expr::And(parts) => joined(true, each(parts)),
            Expr::Or(parts) => joined(false, each(parts)),
            Expr::Not(inner) => Condition::with_value(*inner, !value),
            Expr::Const { value: Datum::Bool(constant), .. } => joined(constant, Vec::new()),
            Expr::IsNull { input, negated } => Condition::IsNull(*input, value != negated),
            Expr::Call { function, ref args, .. }
                if let Some(kind) = kind_of(function)
                    && let [left, right] = &args[..] =>
            {
                Condition::compared(left.clone(), kind, right.clone())
            }
            Expr::AnyAll { ref left, ref array, function, all }
                if let Some(kind) = kind_of(function)
                    && let Expr::Const { value: Datum::Array(array), .. } = &**array
                    && array.elements.len() <= ELEMENTS_MAX =>
            {
                let constant = |element: &Datum| Expr::Const { value: element.clone(), ty: array.element };
                joined(all, array.elements.iter().map(|element| Condition::compared((**left).clone(), kind, constant(element))).collect())
            }
            other => Condition::Is(other, value),
        }
    }

    fn compared(left: Expr, kind: Kind, right: Expr) -> Condition {
        match (&left, kind, &right) {
            (Expr::Const { .. }, _, other) if !matches!(other, Expr::Const { .. }) => Condition::compared(right, kind.commuted(), left),
            (_, Kind::Eq | Kind::Ne, Expr::Const { value: Datum::Bool(value), .. }) => {
                Condition::with_value(left, *value == (kind == Kind::Eq))
            }
            _ => Condition::Comparison(left, kind, right),
        }
    }

    /// Whether `needed` is proven to hold wherever this condition does. `by_bytes`: no collation orders the texts in them.
    ///
    /// # Errors
    /// The statement is cancelled.
    pub(crate) fn implies(&self, needed: &Condition, by_bytes: bool) -> Result<bool> {
        cancel::check()?;
        Ok(match (self, needed) {
            (_, Condition::All(all)) => !has(all, false, |needed| self.implies(needed, by_bytes))?,
            (Condition::Any(any), _) => !has(any, false, |given| given.implies(needed, by_bytes))?,
            (_, Condition::Any(any)) if has(any, true, |needed| self.implies(needed, by_bytes))? => true,
            (Condition::All(all), _) => has(all, true, |given| given.implies(needed, by_bytes))?,
            (Condition::Comparison(left, _, right), Condition::IsNull(value, false)) => is_strict(left, value) || is_strict(right, value),
            (Condition::Is(e, _), Condition::IsNull(value, false)) => is_strict(e, value),
            (Condition::Is(a, x), Condition::Is(b, y)) | (Condition::IsNull(a, x), Condition::IsNull(b, y)) => x == y && same(a, b),
            (Condition::Comparison(a, given, b), Condition::Comparison(c, needed, d)) => {
                same(a, c) && order(b, d, by_bytes).is_some_and(|order| follows(*given, order, *needed))
                    || same(a, d) && same(b, c) && follows(given.commuted(), Ordering::Equal, *needed)
            }
            _ => false,
        })
    }
}

/// Whether `test` has this result for one of the parts.
fn has(parts: &[Condition], result: bool, test: impl Fn(&Condition) -> Result<bool>) -> Result<bool> {
    for part in parts {
        if test(part)? == result {
            return Ok(true);
        }
    }
    Ok(false)
}

fn negated(kind: Kind) -> Kind {
    match kind {
        Kind::Eq => Kind::Ne,
        Kind::Ne => Kind::Eq,
        Kind::Lt => Kind::Ge,
        Kind::Le => Kind::Gt,
        Kind::Gt => Kind::Le,
        Kind::Ge => Kind::Lt,
    }
}

/// Whether `e` is NULL wherever `value` is.
fn is_strict(e: &Expr, value: &Expr) -> bool {
    same(e, value)
        || match e {
            Expr::Call { function, args, .. } => function.0.strict && args.iter().any(|arg| is_strict(arg, value)),
            Expr::Cast { input, .. } => is_strict(input, value),
            _ => false,
        }
}

/// The order of two operands, if it is known.
fn order(a: &Expr, b: &Expr, by_bytes: bool) -> Option<Ordering> {
    if same(a, b) {
        return Some(Ordering::Equal);
    }
    let (Expr::Const { value: x, ty }, Expr::Const { value: y, .. }) = (a, b) else { return None };
    if let Some((x, y)) = x.as_i64().zip(y.as_i64()) {
        return Some(x.cmp(&y));
    }
    let is_comparable = discriminant(x) == discriminant(y) && !x.is_null() && *ty != DataType::RECORD;
    let order = is_comparable.then(|| compare_typed(ty.base(), x, y));
    order.filter(|order| by_bytes || !ty.is_collatable() || order.is_eq())
}

/// Whether `x given a` implies `x needed b`, where `order` compares `a` with `b`.
fn follows(given: Kind, order: Ordering, needed: Kind) -> bool {
    match (given, needed) {
        (Kind::Eq, _) => needed.holds(order),
        (Kind::Ne, Kind::Ne) => order.is_eq(),
        (Kind::Lt, Kind::Lt | Kind::Le | Kind::Ne) | (Kind::Le, Kind::Le) => order.is_le(),
        (Kind::Gt, Kind::Gt | Kind::Ge | Kind::Ne) | (Kind::Ge, Kind::Ge) => order.is_ge(),
        (Kind::Le, Kind::Lt | Kind::Ne) => order.is_lt(),
        (Kind::Ge, Kind::Gt | Kind::Ne) => order.is_gt(),
        _ => false,
    }
}
