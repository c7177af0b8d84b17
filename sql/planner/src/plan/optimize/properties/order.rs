//! Order: what operators keep of the order of their input. An order begins at a sort or at an index (`access::Path::order`).

use crate::catalog::sort_keys::FOLDED;
use crate::plan::expr::Expr;
use crate::plan::logical::{ColId, LockRel};
use crate::plan::node::JoinKind;
use crate::plan::optimize::access::OrderCol;

/// The order after a join that goes through its left rows in turn. A full join adds the unmatched right rows at the end.
pub(crate) fn after_join(kind: JoinKind, left: &[OrderCol]) -> Vec<OrderCol> {
    if kind == JoinKind::Full { Vec::new() } else { left.to_vec() }
}

/// The order in terms of computed columns, up to the first column that is not among them unchanged. Of several copies of a column, it
/// names the one in the wanted order.
pub(crate) fn after_projection(exprs: &[(ColId, Expr)], input: &[OrderCol], want: &[OrderCol]) -> Vec<OrderCol> {
    let output = |col: ColId| {
        let copies = exprs.iter().filter(|(_, e)| matches!(e, Expr::Column { ordinal, .. } if *ordinal == col)).map(|e| e.0);
        copies.min_by_key(|id| want.iter().all(|wanted| wanted.col != *id))
    };
    input.iter().map_while(|o| Some(OrderCol { col: output(o.col)?, ..o.clone() })).collect()
}

/// The order after rows are locked. A locked row is replaced by its newest version, in which only the primary key is sure to be the same.
pub(crate) fn after_lock(targets: &[LockRel], input: &[OrderCol]) -> Vec<OrderCol> {
    let may_change = |target: &LockRel, col: ColId| {
        let is_key = |id: u32| target.table.table().is_some_and(|table| table.primary.keys.iter().any(|k| k.column == id));
        target.cols.iter().any(|(own, id)| *own == col && !is_key(*id))
    };
    input.iter().take_while(|o| !targets.iter().any(|target| may_change(target, o.col))).cloned().collect()
}

/// Whether rows in this order come group by group: the groups are columns that lead the order, in any sequence.
pub(crate) fn is_grouped(groups: &[(ColId, Expr)], order: &[OrderCol]) -> bool {
    let Some(leading) = order.get(..groups.len()).filter(|leading| !leading.is_empty()) else { return false };
    // A nondeterministic collation leaves different texts interleaved.
    if leading.iter().any(|o| o.locale.as_ref().is_some_and(|locale| locale.starts_with(FOLDED))) {
        return false;
    }
    let is = |e: &Expr, o: &OrderCol| matches!(e, Expr::Column { ordinal, .. } if *ordinal == o.col);
    leading.iter().all(|o| groups.iter().any(|g| is(&g.1, o))) && groups.iter().all(|g| leading.iter().any(|o| is(&g.1, o)))
}
