//! What is certain about the rows of a tree: keys, order and nullability. Rewrites take these facts from here and nowhere else.
//!
//! ```text
//!   keys    columns in which no two rows agree      join removal, semi joins as inner joins, LIMIT below joins, scalar subqueries as joins
//!   nulls   columns that are never NULL             NOT IN as an anti join, outer joins as inner or anti joins
//!   order   the order in which rows come            sort elimination, merge joins, streaming aggregation
//! ```
//! Each derivation may know less than is true, never more: a node without a rule has no properties. Estimates play no part.
//!
//! A debug build attaches the derived properties to each plan node ([`Guarantees`]), and the executor checks them against the rows.

mod keys;
mod nulls;
pub(super) mod order;

pub(super) use keys::{at_most_one_row, equality_preserves_distinctness, one_partner};
pub(super) use nulls::rejects_nulls;

use super::lower::Phys;
use crate::plan::expr::Expr;
use crate::plan::logical::{ColId, ColInfo, ColSet, Rel};
use crate::plan::node::{Guarantees, SortKey};

/// Whether a locking scan may return another value in this column than the one that it found the row by ([`order::after_lock`]).
fn is_replaced_by_lock(rel: &Rel, col: ColId) -> bool {
    match rel {
        Rel::Sort { input, .. } => is_replaced_by_lock(input, col),
        Rel::Table(t) if t.lock.is_some() => {
            let is_key = |id: u32| t.table.table().is_some_and(|table| table.primary.keys.iter().any(|key| key.column == id));
            t.cols.iter().any(|(own, id)| *own == col && !is_key(*id))
        }
        _ => false,
    }
}

/// The properties of `rel` that can be seen in the columns of its plan; `None` if there are none.
///
/// Nullability is left out if the statement `writes`: the repair of a damaged table deletes or updates rows that violate NOT NULL.
pub(super) fn guarantees(rel: &Rel, phys: &Phys, infos: &[ColInfo], writes: bool) -> Option<Guarantees> {
    let place = |col: ColId| phys.layout.iter().position(|c| *c == col);
    let never_null = if writes { ColSet::default() } else { nulls::not_null_columns(rel, infos) };
    let not_null: Vec<usize> = (0..phys.layout.len()).filter(|at| never_null.contains(&phys.layout[*at])).collect();
    let keys: Vec<Vec<usize>> = keys::keys(rel).into_iter().filter_map(|key| key.into_iter().map(place).collect()).collect();
    let sort_key = |o: &super::access::OrderCol| {
        let expr = Expr::Column { ordinal: place(o.col)?, ty: infos[o.col].ty };
        Some(SortKey { expr, descending: o.descending, nulls_first: o.nulls_first })
    };
    let order: Vec<SortKey> =
        phys.order.iter().take_while(|o| o.locale.is_none() && !is_replaced_by_lock(rel, o.col)).map_while(sort_key).collect();
    (!not_null.is_empty() || !keys.is_empty() || !order.is_empty()).then_some(Guarantees { keys, not_null, order })
}
