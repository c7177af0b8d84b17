//! Immutable functions whose results changed between PostgreSQL 15 and 18.
//!
//! An index must not depend on the session that writes a row. So the binder chooses the function of 18 only in statements and views, and
//! never in the expressions of a table or in routines, which an index can call.

use super::Binder;
use crate::error::Result;
use crate::functions::FunctionDef;
use crate::functions::results_of_18::variant_of;
use crate::plan::expr::Expr;
use crate::types::release::Release;

impl Binder<'_> {
    /// The function that computes a call under the session's release.
    pub(super) fn of_release(&self, function: &'static FunctionDef, args: &[Expr]) -> &'static FunctionDef {
        let first = if let Some(Expr::Const { value, .. }) = args.first() { value.as_str() } else { None };
        variant_of(function, first).filter(|_| self.follows_release && self.cx.session.release() >= Release::Pg18).unwrap_or(function)
    }

    /// Binds an expression of a table, or one that must match such an expression.
    pub(super) fn at_any_release(&mut self, bind: impl FnOnce(&mut Self) -> Result<Expr>) -> Result<Expr> {
        let saved = std::mem::replace(&mut self.follows_release, false);
        let bound = bind(self);
        self.follows_release = saved;
        bound
    }
}
