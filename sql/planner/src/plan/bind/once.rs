//! Operands that are computed once and used several times: those of `CASE x WHEN …` and `NULLIF`.
//!
//! Most operands give the same value each time. They are copied to every place, where indexes and leaseholders understand them. A volatile one stands in
//! an [`Expr::Let`], and the places refer to it.

use crate::plan::expr::Expr;
use crate::plan::logical::volatile;

/// Such an operand, while the expression around it is bound.
pub(super) struct Once(Expr);

impl Once {
    pub fn new(operand: Expr) -> Self {
        Once(operand)
    }

    /// What stands for the operand in one place.
    pub fn place(&self) -> Expr {
        if volatile(&self.0) { Expr::Bound { ty: self.0.ty() } } else { self.0.clone() }
    }

    /// The whole expression, given the one that has the places.
    pub fn around(self, body: Expr) -> Expr {
        if volatile(&self.0) { Expr::Let { value: Box::new(self.0), body: Box::new(body) } } else { body }
    }
}
