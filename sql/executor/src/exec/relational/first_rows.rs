//! The first rows of each look-up of a join ([`Extent::Best`]).

use meridian_storage::mvcc::Direction;

use super::limit::count_of;
use super::sort::Order;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::plan::expr::Expr;
use crate::plan::node::{Extent, Scan};

/// What is kept of each look-up.
pub(super) struct Kept {
    most: usize,
    /// Columns of the order.
    keys: Vec<(usize, Order)>,
    /// Entries come in the order, in this direction.
    in_order: Option<Direction>,
}

impl Kept {
    /// Of a scan that looks up; `None`: all rows are wanted.
    pub async fn of(scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Kept>> {
        let Extent::Best(best) = &scan.extent else { return Ok(None) };
        let most = count_of(&best.most, cx).await?.map_or(usize::MAX, |most| usize::try_from(most).unwrap_or(usize::MAX));
        let column = |key: &crate::plan::node::SortKey| match &key.expr {
            Expr::Column { ordinal, .. } => Some((*ordinal, Order::of(key))),
            _ => None,
        };
        let direction = if scan.reverse { Direction::Reverse } else { Direction::Forward };
        let in_order = best.in_order.then_some(direction);
        Ok(Some(Kept { most, keys: best.keys.iter().filter_map(column).collect(), in_order }))
    }

    /// Entries to read of each stretch, and from which end.
    pub fn entries(&self) -> Option<(u64, Direction)> {
        self.in_order.filter(|_| self.most < usize::MAX).map(|direction| (self.most as u64, direction))
    }

    /// Puts the rows of a look-up in order, and leaves out those behind the first.
    pub fn cut(&self, rows: &mut RowBatch) {
        if rows.len > 1 && !self.keys.is_empty() {
            let mut order: Vec<usize> = (0..rows.len).collect();
            let compared = |a: &usize, b: &usize| {
                let (a, b) = (rows.row(*a), rows.row(*b));
                self.keys.iter().map(|(at, order)| order.compare(&a[*at], &b[*at])).find(|o| o.is_ne()).unwrap_or(std::cmp::Ordering::Equal)
            };
            // The caller's next check reports a cancellation.
            let _ = crate::types::ordering::sort_by(&mut order, crate::types::ordering::may_cycle(&rows.datums), compared);
            let mut sorted = RowBatch::with_capacity(rows.width, self.most.min(rows.len));
            order.iter().take(self.most).for_each(|at| sorted.push(rows.row(*at)));
            *rows = sorted;
        }
        rows.truncate(self.most);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Datum;

    #[test]
    fn the_best_rows_stay_in_their_order() {
        let (down, up) = (
            Order { descending: true, nulls_first: true, blank_padded: false },
            Order { descending: false, nulls_first: false, blank_padded: false },
        );
        let kept = Kept { most: 3, keys: vec![(1, down), (0, up)], in_order: None };
        let mut rows = RowBatch::new(2);
        for (id, at) in [(1, Some(5)), (2, Some(9)), (3, None), (4, Some(9)), (5, Some(7))] {
            rows.push(&[Datum::Int4(id), at.map_or(Datum::Null, Datum::Int4)]);
        }
        kept.cut(&mut rows);
        let ids: Vec<Datum> = rows.rows().map(|row| row[0].clone()).collect();
        assert_eq!(ids, [Datum::Int4(3), Datum::Int4(2), Datum::Int4(4)]);
    }
}
