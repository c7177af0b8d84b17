//! `ORDER BY … LIMIT` above left joins and unions: the rows are taken below.
//!
//! ```text
//!   SELECT … FROM orders o LEFT JOIN customers c ON c.id = o.customer_id ORDER BY o.placed DESC LIMIT 20
//!     → the twenty orders first, then their customers
//!   SELECT … FROM orders UNION ALL SELECT … FROM archive ORDER BY placed DESC LIMIT 20
//!     → the first twenty of each
//! ```
//! A left join with one partner at most for each row neither adds rows nor takes any away. The order is made once more above, of a few rows.

use super::limits::COPIES_MAX;
use super::lower::Lowerer;
use super::properties::one_partner;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::{JoinKind, SetOpKind, SortKey};
use crate::plan::size::inline;

impl Lowerer<'_> {
    /// The tree in which `count` rows are taken below the joins; `None` if that is not the same, or no news.
    pub(super) fn taken_early(&self, rel: &Rel, keys: &[SortKey], count: &Expr) -> Option<Rel> {
        match rel {
            Rel::Project { input, exprs } if !exprs.iter().any(|e| volatile(&e.1)) => {
                let mut keys = keys.to_vec();
                for key in &mut keys {
                    if !inline(&mut key.expr, exprs, COPIES_MAX) || volatile(&key.expr) || has_subquery(&key.expr) {
                        return None;
                    }
                }
                Some(Rel::Project { input: Box::new(self.taken_early(input, &keys, count)?), exprs: exprs.clone() })
            }
            Rel::Join { left, right, kind: JoinKind::Left, on } if one_partner(right, on) => {
                let there: ColSet = left.outputs().into_iter().collect();
                if !keys.iter().all(|key| columns(&key.expr, &self.subqueries).is_subset(&there)) {
                    return None;
                }
                let taken = self.first_of(left, keys, count);
                Some(Rel::Join { left: Box::new(taken), right: right.clone(), kind: JoinKind::Left, on: on.clone() })
            }
            Rel::SetOp { kind: SetOpKind::Union, all: true, cols, left, left_cols, right, right_cols } => {
                let of_side = |side: &Rel, own: &[ColId]| {
                    let mut keys = keys.to_vec();
                    let column = |c: ColId| {
                        let ordinal = *own.get(cols.iter().position(|col| *col == c)?)?;
                        Some(Expr::Column { ordinal, ty: self.cols[ordinal].ty })
                    };
                    keys.iter_mut().for_each(|key| substitute(&mut key.expr, &column));
                    Box::new(self.first_of(side, &keys, count))
                };
                if keys.iter().any(|key| volatile(&key.expr) || has_subquery(&key.expr)) {
                    return None;
                }
                let (left, right) = (of_side(left, left_cols), of_side(right, right_cols));
                let (left_cols, right_cols) = (left_cols.clone(), right_cols.clone());
                Some(Rel::SetOp { kind: SetOpKind::Union, all: true, cols: cols.clone(), left, left_cols, right, right_cols })
            }
            _ => None,
        }
    }

    /// The first rows by `keys`.
    fn first_of(&self, rel: &Rel, keys: &[SortKey], count: &Expr) -> Rel {
        self.taken_early(rel, keys, count).unwrap_or_else(|| {
            let sorted = Rel::Sort { input: Box::new(rel.clone()), keys: keys.to_vec() };
            Rel::Limit { input: Box::new(sorted), limit: Some(count.clone()), offset: None, with_ties: None }
        })
    }
}
