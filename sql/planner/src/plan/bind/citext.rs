//! The operators over `citext` that are bound as operators of `text`.

use sqlparser::ast::BinaryOperator;
use sqlparser::tokenizer::Span;

use super::Binder;
use super::expr::call_expr;
use crate::catalog::descriptor::Oid;
use crate::catalog::extension::excludes_citext;
use crate::error::{Result, SqlError};
use crate::functions::function_by_oid;
use crate::plan::expr::Expr;
use crate::types::DataType;

/// `lower(text)`
const LOWER: Oid = 870;

impl Binder<'_> {
    /// An operand of `operator`. Those of `pg_catalog` take a `citext` as `text`.
    pub(super) fn operand_of(&mut self, operator: &BinaryOperator, value: Expr) -> Result<Expr> {
        if value.ty().base() != DataType::CITEXT || !excludes_citext(operator) {
            return Ok(value);
        }
        self.coerce(value, DataType::TEXT, Span::empty())
    }

    /// Both operands. Two row constructors are compared field by field.
    pub(super) fn operands_of(&mut self, operator: &BinaryOperator, left: Expr, right: Expr) -> Result<(Expr, Expr)> {
        let compares_fields = matches!((&left, &right), (Expr::Row { .. }, Expr::Row { .. }));
        let mut converted = |value: Expr| match value {
            Expr::Row { fields } if compares_fields => {
                fields.into_iter().map(|field| self.operand_of(operator, field)).collect::<Result<_>>().map(|fields| Expr::Row { fields })
            }
            value => self.operand_of(operator, value),
        };
        Ok((converted(left)?, converted(right)?))
    }

    /// The array of `ANY` or `ALL` as an operand.
    pub(super) fn array_operand_of(&mut self, operator: &BinaryOperator, array: Expr) -> Result<Expr> {
        if array.ty().stored().element() != Some(DataType::CITEXT) || !excludes_citext(operator) {
            return Ok(array);
        }
        self.coerce(array, DataType::TEXT_ARRAY, Span::empty())
    }

    /// The operands of an operator. The pattern operators compare the bytes of the lower case.
    pub(super) fn citext_operands(&mut self, name: &str, left: Expr, right: Expr) -> Result<(Expr, Expr)> {
        if !matches!(name, "~<~" | "~<=~" | "~>~" | "~>=~") {
            return Ok((left, right));
        }
        let types = [left.ty().base(), right.ty().base()];
        if !types.contains(&DataType::CITEXT) || types.iter().any(|ty| !matches!(*ty, DataType::CITEXT | DataType::UNKNOWN)) {
            return Ok((left, right));
        }
        let (left, right) = (self.coerce(left, DataType::TEXT, Span::empty())?, self.coerce(right, DataType::TEXT, Span::empty())?);
        self.has_case = true;
        let lower = function_by_oid(LOWER).ok_or_else(|| SqlError::internal("no function lower"))?;
        Ok((call_expr(lower, vec![left], DataType::TEXT), call_expr(lower, vec![right], DataType::TEXT)))
    }
}
