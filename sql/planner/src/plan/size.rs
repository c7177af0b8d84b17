//! Sizes of bound expressions and trees, and the limits on copying them.
//!
//! Indexes and leaseholder programs understand only plain expressions, so the binder and the optimizer copy an operand to
//! each place that uses it. Copies of copies grow exponentially. Every rewrite that copies therefore measures first, and
//! above its limit it computes the value once: in an `Expr::Let`, or as a column of a projection.

use rustc_hash::FxHashMap;

use super::expr::Expr;
use super::logical::{ColId, Rel, children, substitute};

/// Substitution makes no expression deeper than this, because walks over expressions are recursive.
const INLINED_DEPTH_MAX: usize = 200;

/// The number of nodes of a bound expression, those of its subqueries included.
pub(crate) fn of_expr(expr: &Expr) -> usize {
    let mut size = match expr {
        Expr::Subquery { plan, .. } => (plan.cost as usize).max(1),
        _ => 1,
    };
    children(expr, &mut |child| size = size.saturating_add(of_expr(child)));
    size
}

/// The number of nodes of a tree and its expressions.
pub(crate) fn of_tree(rel: &Rel) -> usize {
    let mut size: usize = 1;
    rel.exprs(&mut |expr| size = size.saturating_add(of_expr(expr)));
    rel.inputs(&mut |input| size = size.saturating_add(of_tree(input)));
    size
}

fn depth(expr: &Expr) -> usize {
    let mut below = 0;
    children(expr, &mut |child| below = below.max(depth(child)));
    below + 1
}

fn count_uses(expr: &Expr, uses: &mut FxHashMap<ColId, usize>) {
    if let Expr::Column { ordinal, .. } = expr {
        *uses.entry(*ordinal).or_default() += 1;
    }
    children(expr, &mut |child| count_uses(child, uses));
}

/// Whether the columns of `expr` can be replaced by their definitions with at most `copies_max` nodes in repeated copies.
pub(crate) fn can_inline(expr: &Expr, definitions: &[(ColId, Expr)], copies_max: usize) -> bool {
    let mut uses = FxHashMap::default();
    count_uses(expr, &mut uses);
    let (mut copies, mut deepest) = (0usize, 1);
    for (column, definition) in definitions {
        let Some(count) = uses.get(column) else { continue };
        copies = copies.saturating_add((count - 1).saturating_mul(of_expr(definition) - 1));
        deepest = deepest.max(depth(definition));
    }
    copies <= copies_max && (deepest == 1 || deepest + depth(expr) <= INLINED_DEPTH_MAX)
}

/// Replaces the columns of `expr` by their definitions if [`can_inline`] allows it. Returns whether it did.
pub(crate) fn inline(expr: &mut Expr, definitions: &[(ColId, Expr)], copies_max: usize) -> bool {
    let allowed = can_inline(expr, definitions, copies_max);
    if allowed {
        substitute(expr, &|column| definitions.iter().find(|d| d.0 == column).map(|d| d.1.clone()));
    }
    allowed
}
