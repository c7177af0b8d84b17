//! Immutable functions whose results changed between PostgreSQL 15 and 18.
//!
//! An index must not depend on the session that writes a row. So the binder chooses the function by this table:
//!
//! | the call is in | release |
//! |---|---|
//! | an expression of a table | 15 |
//! | an immutable routine, which an index can call | the one under which its body was written |
//! | any other statement, view or routine | the session's |

use super::Binder;
use crate::error::Result;
use crate::functions::FunctionDef;
use crate::functions::results_of_18::{variant_of, zone_variant_of};
use crate::plan::expr::Expr;
use crate::types::release::Release;

impl Binder<'_> {
    /// The function that computes a call under the release that applies here.
    pub(super) fn of_release(&self, function: &'static FunctionDef, args: &[Expr]) -> &'static FunctionDef {
        let of_session = self.follows_release.then(|| self.cx.session.release());
        if self.fixed_release.or(of_session).is_none_or(|release| release < Release::Pg18) {
            return function;
        }
        let constants: Vec<_> = args.iter().map(|arg| if let Expr::Const { value, .. } = arg { Some(value) } else { None }).collect();
        let of_zone = || zone_variant_of(function, &constants, &self.cx.session.timezone).filter(|_| self.fixed_release.is_none());
        variant_of(function, &constants).or_else(of_zone).unwrap_or(function)
    }

    /// Binds an expression of a table, or one that must match such an expression.
    pub(super) fn at_any_release(&mut self, bind: impl FnOnce(&mut Self) -> Result<Expr>) -> Result<Expr> {
        let saved = (std::mem::replace(&mut self.follows_release, false), self.fixed_release.take());
        let bound = bind(self);
        (self.follows_release, self.fixed_release) = saved;
        bound
    }
}
