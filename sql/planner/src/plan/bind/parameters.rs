//! Type inference for parameters that the client has not declared.
//!
//! The first use of a parameter that needs a type decides it, so the order in which clauses are bound matters for a parameter that is
//! used twice: in `SELECT n / $1 … WHERE price > $1` it is an integer. Such a statement is bound a second time, in PostgreSQL's order.
//! If it is invalid in that order, the first binding stays: `compatibility.md` lists that leniency.

use super::Binder;
use crate::error::{Result, SqlError, SqlState};
use crate::plan::expr::Expr;
use crate::types::DataType;

impl Binder<'_> {
    /// Binds `first` and then `second`, or the reverse where PostgreSQL's order is wanted.
    pub(super) fn reversed_for_parameters<A, B>(
        &mut self,
        first: impl FnOnce(&mut Self) -> Result<A>,
        second: impl FnOnce(&mut Self) -> Result<B>,
    ) -> Result<(A, B)> {
        if self.options.parameter_order {
            let second = second(self)?;
            return Ok((first(self)?, second));
        }
        Ok((first(self)?, second(self)?))
    }

    /// The type that another use has given to an untyped parameter since `expr` was bound.
    pub(super) fn inferred_type(&self, expr: &Expr) -> Option<DataType> {
        let Expr::Param { index, ty: DataType::UNKNOWN } = expr else { return None };
        self.params.get(*index).copied().flatten().filter(|ty| *ty != DataType::UNKNOWN)
    }

    /// The expression with its [`Self::inferred_type`], if it has one.
    pub(super) fn with_inferred_type(&self, expr: Expr) -> Expr {
        match (self.inferred_type(&expr), expr) {
            (Some(ty), Expr::Param { index, .. }) => Expr::Param { index, ty },
            (_, other) => other,
        }
    }
}

/// The error for a parameter whose uses need types that do not fit each other.
pub(super) fn inconsistent_types(index: usize, first: DataType, second: DataType) -> SqlError {
    SqlError::new(SqlState::of("42P08"), format!("inconsistent types deduced for parameter ${}", index + 1)).detail(format!(
        "{} versus {}",
        first.name(),
        second.name()
    ))
}
