//! The items of a `VALUES` row directly under INSERT, where `DEFAULT` is allowed and `x.*` stands for several values.

use sqlparser::ast::{self, Spanned};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::target::is_default;
use crate::error::Result;
use crate::plan::expr::Expr;

/// What one target column is given.
pub(super) enum ValuesItem<'a> {
    /// It is bound when its column is known.
    Written(&'a ast::Expr),
    /// One field of `x.*` or `(x).*`.
    Field(Box<Expr>, Span),
}

impl ValuesItem<'_> {
    pub fn span(&self) -> Span {
        match self {
            ValuesItem::Written(e) => e.span(),
            ValuesItem::Field(_, span) => *span,
        }
    }

    pub fn is_default(&self) -> bool {
        matches!(self, ValuesItem::Written(e) if is_default(e))
    }
}

impl Binder<'_> {
    /// The items of a row, with each `x.*` expanded.
    pub(super) fn values_items<'a>(&mut self, row: &'a [ast::Expr]) -> Result<Vec<ValuesItem<'a>>> {
        let mut items = Vec::with_capacity(row.len());
        for e in row {
            match self.expanded(e)? {
                Some(fields) => items.extend(fields.into_iter().map(|(_, value)| ValuesItem::Field(Box::new(value), e.span()))),
                None => items.push(ValuesItem::Written(e)),
            }
        }
        Ok(items)
    }

    pub(super) fn values_item(&mut self, item: &ValuesItem<'_>) -> Result<Expr> {
        match item {
            ValuesItem::Written(e) => self.expr(e),
            ValuesItem::Field(value, _) => Ok((**value).clone()),
        }
    }
}
