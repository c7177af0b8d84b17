//! Chains of one kind of UNION. Their syntax tree is balanced, so that its depth does not grow with their length.
//!
//! The tree prints without parentheses, as it was written. Its grouping has no meaning: types are resolved from left to right over [`operands`].

use itertools::Itertools;
use sqlparser::ast::{SetExpr, SetOperator, SetQuantifier};

/// The tree of a chain. The last operand is the right side of the root, where a recursive query has its recursive term.
pub(super) fn of(mut operands: Vec<SetExpr>, op: SetOperator, set_quantifier: SetQuantifier) -> Option<SetExpr> {
    let both = |left, right| SetExpr::SetOperation { left: Box::new(left), op, set_quantifier, right: Box::new(right) };
    let last = operands.pop()?;
    Some(both(operands.into_iter().tree_reduce(both)?, last))
}

/// The operands of a set operation, in order: all of a chain of one kind of UNION, else two.
pub fn operands(operation: &SetExpr) -> Vec<&SetExpr> {
    let SetExpr::SetOperation { left, op, set_quantifier, right } = operation else { return vec![operation] };
    let (mut found, mut pending) = (Vec::new(), vec![&**right, &**left]);
    while let Some(next) = pending.pop() {
        match next {
            SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier: inner, right }
                if *op == SetOperator::Union && inner == set_quantifier =>
            {
                pending.extend([&**right, &**left]);
            }
            operand => found.push(operand),
        }
    }
    found
}
