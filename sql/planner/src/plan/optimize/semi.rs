//! Semi joins that may begin at their other side.
//!
//! ```text
//!   FROM orders WHERE customer_id IN (SELECT id FROM customers WHERE city = 'Rome')
//!     one partner at most: an inner join, whose order is free
//!   FROM customers WHERE id IN (SELECT customer_id FROM orders WHERE total > 1000)
//!     several partners: an inner join with their different values, if that is cheaper
//! ```
//! As a semi join, the outer side is read as a whole, however few rows of it are asked for.

use meridian_clock::thresholds::REVERSED_SEMI_JOIN_ROWS;

use super::access::OrderCol;
use super::cost;
use super::lower::{Lowerer, Phys};
use super::properties::{equality_preserves_distinctness, one_partner};
use super::scalar::TRIALS;
use crate::error::Result;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::JoinKind;

const FEWER: f64 = 4.0;

/// Whether a join gives the same as an inner one, as far as anybody looks.
pub(super) fn is_inner(kind: JoinKind, right: &Rel, on: &[Expr]) -> bool {
    kind == JoinKind::Inner || kind == JoinKind::Semi && one_partner(right, on)
}

impl Lowerer<'_> {
    /// A semi join both ways, and the better one; `as_is` lowers it as one.
    pub(super) fn semi(
        &mut self,
        (left, right, on): (&Rel, &Rel, &[Expr]),
        need: &ColSet,
        want: &[OrderCol],
        as_is: &mut dyn FnMut(&mut Self) -> Result<Phys>,
    ) -> Result<Phys> {
        let Some(inner) = self.with_different(left, right, on) else { return as_is(self) };
        self.trials += 1;
        let semi = as_is(self)?;
        let inner = self.lower(&inner, need, want, None)?;
        // Whoever wants an order makes it, if it is not there.
        let whole = |phys: &Phys| match phys.order.starts_with(want) {
            true => phys.plan.cost,
            false => phys.plan.cost + cost::sort(phys.plan.rows),
        };
        Ok(if whole(&inner) < whole(&semi) { inner } else { semi })
    }

    /// An inner join with the different values of the right side, if these are few and nothing but equalities joins them.
    fn with_different(&mut self, left: &Rel, right: &Rel, on: &[Expr]) -> Option<Rel> {
        let (outer, inner) = (self.estimates().rows(left), self.estimates().rows(right));
        if self.trials >= TRIALS || on.is_empty() || outer < REVERSED_SEMI_JOIN_ROWS.get() || inner * FEWER > outer {
            return None;
        }
        let lcols: ColSet = left.outputs().into_iter().collect();
        let rcols: ColSet = right.outputs().into_iter().collect();
        if right.free(&self.subqueries).iter().any(|c| lcols.contains(c)) {
            return None;
        }
        let (mut keys, mut renamed, mut conditions) = (Vec::new(), Vec::new(), Vec::new());
        for p in on {
            self.equality(p, &lcols, &rcols)?;
            let Expr::Call { function, args, ty } = p else { return None };
            let at = args.iter().position(|arg| !columns(arg, &self.subqueries).is_disjoint(&rcols))?;
            let Expr::Column { ordinal, ty: of } = args[at] else { return None };
            let modifiers = crate::plan::modifier::Modifiers { cols: &self.cols, subqueries: &self.subqueries };
            if !equality_preserves_distinctness(of, args[1 - at].ty()) || modifiers.has_uneven_padding(&args[at]) {
                return None;
            }
            // Of its values each is there once now: what is known of the column is no help.
            self.cols.push(ColInfo { origin: None, ..self.cols[ordinal].clone() });
            let new = self.cols.len() - 1;
            let mut args = args.clone();
            args[at] = Expr::Column { ordinal: new, ty: of };
            if !keys.contains(&ordinal) {
                keys.push(ordinal);
            }
            renamed.push((new, Expr::Column { ordinal, ty: of }));
            conditions.push(Expr::Call { function: *function, args, ty: *ty });
        }
        let picked = keys.iter().map(|key| (*key, Expr::Column { ordinal: *key, ty: self.cols[*key].ty })).collect();
        let picked = Rel::Project { input: Box::new(right.clone()), exprs: picked };
        let different = Rel::Distinct { input: Box::new(picked), cols: keys };
        let right = Box::new(Rel::Project { input: Box::new(different), exprs: renamed });
        Some(Rel::Join { left: Box::new(left.clone()), right, kind: JoinKind::Inner, on: conditions })
    }
}
