//! Operands that are written once and used several times: those of `CASE x WHEN …`, `NULLIF`, `BETWEEN`, `IN` and row comparisons.
//!
//! A small operand that gives the same value each time is copied to every place, where indexes and leaseholders understand it.
//! Any other is computed once in an [`Expr::Let`], and the places refer to it. So nested forms grow linearly.

use super::Binder;
use super::scope::PendingWindow;
use crate::error::{Result, SqlError, SqlState};
use crate::plan::expr::Expr;
use crate::plan::logical::{Rel, children, children_mut, same, volatile};
use crate::plan::size;

/// Operands of up to this many nodes are copied.
const COPIED_NODES_MAX: usize = 100;
/// The largest `x` in a `(x).*` that stands inside another expression.
const EXPANDED_NODES_MAX: usize = 10_000;

/// The shared operands of one construct, while it is bound.
pub(super) struct Once {
    values: Vec<(usize, Expr)>,
    next_slot: usize,
    hides_operands: bool,
}

/// The first slot that nothing in the expression refers to.
pub(crate) fn first_free_slot(expr: &Expr) -> usize {
    let mut free = if let Expr::Bound { slot, .. } = expr { slot + 1 } else { 0 };
    children(expr, &mut |child| free = free.max(first_free_slot(child)));
    free
}

impl Once {
    /// `operands` may refer to the values of an enclosing construct, so new values get slots that they do not use. Slots
    /// depend on nothing else: an expression that is written twice is bound to equal trees.
    pub fn among<'e>(operands: impl IntoIterator<Item = &'e Expr>) -> Self {
        Once { values: Vec::new(), hides_operands: false, next_slot: operands.into_iter().map(first_free_slot).max().unwrap_or(0) }
    }

    /// Returns an expression for the operand that may be cloned to any number of places. The operand runs once.
    pub fn share(&mut self, operand: Expr) -> Expr {
        let hides = self.hides_operands;
        self.share_if(operand, &|e| volatile(e) || is_large(e) || hides && !matches!(e, Expr::Const { .. } | Expr::Param { .. }))
    }

    /// Shares small operands too, so that a comparison inside the construct equals no expression of the statement.
    pub(crate) fn hiding_operands(self, hides_operands: bool) -> Self {
        Once { hides_operands, ..self }
    }

    /// The same where PostgreSQL defines the construct by repeating the operand: a small volatile one runs in each place.
    pub fn repeat(&mut self, operand: Expr) -> Expr {
        self.share_if(operand, &is_large)
    }

    fn share_if(&mut self, mut operand: Expr, must_share: &dyn Fn(&Expr) -> bool) -> Expr {
        if !must_share(&operand) {
            return operand;
        }
        // A row constructor is compared field by field, so it stays one.
        if matches!(operand, Expr::Row { .. }) {
            children_mut(&mut operand, &mut |field| *field = self.share_if(std::mem::replace(field, Expr::And(Vec::new())), must_share));
            return operand;
        }
        let (slot, ty) = (self.next_slot, operand.ty());
        self.next_slot += 1;
        self.values.push((slot, operand));
        Expr::Bound { slot, ty }
    }

    /// Wraps `body` in the values that have been shared since the last call.
    pub fn around(&mut self, body: Expr) -> Expr {
        self.values.drain(..).rev().fold(body, |body, (slot, value)| Expr::Let { slot, value: Box::new(value), body: Box::new(body) })
    }
}

impl Binder<'_> {
    /// Computes a volatile expression once for each row of `rel`, and puts its column in the place of `expr`. For values that
    /// two operators read, such as a sort and the window above it.
    pub(super) fn compute_if_volatile(&mut self, rel: &mut Rel, expr: &mut Expr) {
        if !volatile(expr) {
            return;
        }
        let (id, ty) = (self.column("?value?", expr.ty(), -1), expr.ty());
        let value = std::mem::replace(expr, Expr::Column { ordinal: id, ty });
        let kept = rel.outputs().into_iter().map(|col| (col, Expr::Column { ordinal: col, ty: self.cols[col].ty }));
        let exprs = kept.chain([(id, value)]).collect();
        *rel = Rel::Project { input: Box::new(std::mem::replace(rel, Rel::OneRow)), exprs };
    }

    /// Computes the volatile keys of windows as columns of `rel`. As in PostgreSQL, every equal expression in a window or in `users` has that value.
    pub(super) fn compute_volatile_keys<'e>(&mut self, rel: &mut Rel, windows: &'e mut [PendingWindow], mut users: Vec<&'e mut Expr>) {
        let mut computed: Vec<(Expr, Expr)> = Vec::new();
        for window in windows {
            for key in window.partition.iter_mut().chain(window.order.iter_mut().map(|key| &mut key.expr)).filter(|key| volatile(key)) {
                if let Some((_, column)) = computed.iter().find(|(value, _)| same(value, key)) {
                    *key = column.clone();
                    continue;
                }
                let value = key.clone();
                self.compute_if_volatile(rel, key);
                computed.push((value, key.clone()));
            }
            users.extend(window.call.args.iter_mut().chain(&mut window.call.filter));
        }
        if !computed.is_empty() {
            users.into_iter().for_each(|user| replace_computed(user, &computed));
        }
    }
}

fn replace_computed(e: &mut Expr, computed: &[(Expr, Expr)]) {
    match computed.iter().find(|(value, _)| same(value, e)) {
        Some((_, column)) => *e = column.clone(),
        None => children_mut(e, &mut |child| replace_computed(child, computed)),
    }
}

fn is_large(operand: &Expr) -> bool {
    size::of_expr(operand) > COPIED_NODES_MAX
}

/// Refuses a large `x` in `(x).*`. As in PostgreSQL that stands for a copy of `x` for each field, so nesting multiplies it.
pub(super) fn check_expansion(record: &Expr) -> Result<()> {
    if size::of_expr(record) <= EXPANDED_NODES_MAX {
        return Ok(());
    }
    Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "the expression before \".*\" is too large to be repeated for each field")
        .hint("Compute it in a subquery in FROM."))
}
