//! Columns that a join makes equal.
//!
//! ```text
//!   c.nation = s.nation AND s.nation = n.id     says c.nation = n.id as well
//! ```
//! So customers may be joined with nations before anybody knows the suppliers. Every pair of a class stands among the conditions of a group; of those that a step could look at,
//! one for each column of the new table is enough, because the others are equal already.

use super::pushdown::comparison;
use crate::functions::registry::ComparisonKind;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::types::DataType;
use crate::types::other::is_shape;

/// Columns of a class from which on the pairs would be too many.
const CLASS_MAX: usize = 6;

/// Two columns of one type that must be equal.
pub(super) fn pair(p: &Expr) -> Option<(ColId, ColId, DataType, FunctionRef)> {
    let Expr::Call { function, args, .. } = p else { return None };
    let [Expr::Column { ordinal: a, ty }, Expr::Column { ordinal: b, ty: other }] = &args[..] else { return None };
    // The `=` of geometric types holds for what is nearly equal, and so from one to the next it goes ever farther.
    let is_exact = ty == other && !is_shape(*ty);
    (a != b && is_exact && comparison(*function) == Some(ComparisonKind::Eq)).then_some((*a, *b, *ty, *function))
}

/// Adds the equalities that follow from others.
pub(super) fn close(preds: &mut Vec<Expr>) {
    let mut classes: Vec<(Vec<ColId>, DataType, FunctionRef)> = Vec::new();
    for (a, b, ty, function) in preds.iter().filter_map(pair) {
        let mut class = vec![a, b];
        classes.retain(|(known, ..)| {
            let meets = known.contains(&a) || known.contains(&b);
            if meets {
                class.extend(known.iter().filter(|c| **c != a && **c != b));
            }
            !meets
        });
        classes.push((class, ty, function));
    }
    let known: Vec<(ColId, ColId)> = preds.iter().filter_map(pair).map(|(a, b, ..)| (a, b)).collect();
    for (class, ty, function) in classes.into_iter().filter(|(class, ..)| (3..=CLASS_MAX).contains(&class.len())) {
        for (n, a) in class.iter().enumerate() {
            for b in class[n + 1..].iter().filter(|b| !known.contains(&(*a, **b)) && !known.contains(&(**b, *a))) {
                let column = |c: ColId| Expr::Column { ordinal: c, ty };
                preds.push(Expr::Call { function, args: vec![column(*a), column(*b)], ty: DataType::BOOL });
            }
        }
    }
}

/// The conditions that join a table with `own` columns, without equalities that say again what another one says. `all`: the conditions of the group, which have made
/// equal what is there.
pub(super) fn without_repetitions(on: Vec<Expr>, own: &ColSet, all: &[Expr]) -> Vec<Expr> {
    if on.len() < 2 {
        return on;
    }
    let linked = |x: ColId, y: ColId| x == y || all.iter().filter_map(pair).any(|(a, b, ..)| (a, b) == (x, y) || (b, a) == (x, y));
    let mut seen: Vec<(ColId, ColId)> = Vec::new();
    let says_more = |p: &Expr| {
        let Some((a, b, ..)) = pair(p) else { return true };
        let (column, other) = match (own.contains(&a), own.contains(&b)) {
            (true, false) => (a, b),
            (false, true) => (b, a),
            // Both are of one side: nothing has made them equal yet.
            _ => return true,
        };
        let is_known = seen.iter().any(|(of, before)| *of == column && linked(*before, other));
        seen.push((column, other));
        !is_known
    };
    on.into_iter().filter(says_more).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::functions::operators_named;

    fn equal(a: ColId, b: ColId) -> Expr {
        let found = operators_named("=").iter().find(|o| o.left == Some(DataType::INT4) && o.right == DataType::INT4).unwrap();
        let column = |ordinal| Expr::Column { ordinal, ty: DataType::INT4 };
        Expr::Call { function: FunctionRef(found.function), args: vec![column(a), column(b)], ty: DataType::BOOL }
    }

    #[test]
    fn what_is_equal_to_the_same_is_equal() {
        let mut preds = vec![equal(1, 2), equal(5, 6), equal(3, 2), equal(4, 3)];
        close(&mut preds);
        let mut pairs: Vec<(ColId, ColId)> = preds.iter().filter_map(pair).map(|(a, b, ..)| (a.min(b), a.max(b))).collect();
        pairs.sort_unstable();
        assert_eq!(pairs, [(1, 2), (1, 3), (1, 4), (2, 3), (2, 4), (3, 4), (5, 6)]);
        let on = without_repetitions(preds.clone(), &ColSet::from_iter([3, 5]), &preds);
        assert_eq!(on.iter().filter_map(pair).filter(|(a, b, ..)| [*a, *b].contains(&3)).count(), 1);
    }
}
