//! Relations that an outer join may leave without a row. Their whole row is NULL then, and no row of NULLs: `count(t)` does not count it, `to_json(t)` is NULL.

use sqlparser::ast;

use super::Binder;
use super::scope::RelEntry;
use crate::plan::expr::Expr;
use crate::plan::logical::ColId;

impl Binder<'_> {
    /// Notes the relations on the side of a join that may stay without a row.
    pub(super) fn may_be_missing(&mut self, entries: &[RelEntry]) {
        for entry in entries {
            let Some(first) = entry.cols.first() else { continue };
            let never_null = entry.cols.iter().map(|column| column.id).find(|id| self.cols[*id].not_null);
            self.missing.insert(first.id, never_null);
        }
    }

    /// What is true where a relation has no row, if `bound` is the whole row of one that may be missing.
    pub(super) fn is_missing(&self, e: &ast::Expr, bound: &Expr) -> Option<Expr> {
        let (Expr::Row { fields }, ast::Expr::Identifier(_) | ast::Expr::QualifiedWildcard(..)) = (bound, e) else { return None };
        let Some(Expr::Column { ordinal, .. }) = fields.first() else { return None };
        let never_null: Option<ColId> = *self.missing.get(ordinal)?;
        // Without a column that is never NULL, a row of nothing but NULLs counts as none.
        let shown = never_null.map_or_else(|| bound.clone(), |id| self.column_expr(id));
        Some(Expr::IsNull { input: Box::new(shown), negated: false })
    }

    /// `value`, but NULL where `missing`.
    pub(super) fn unless_missing(missing: Option<Expr>, value: Expr) -> Expr {
        let Some(missing) = missing else { return value };
        let ty = value.ty();
        Expr::Case { branches: vec![(missing, Self::null(ty))], otherwise: Some(Box::new(value)), ty }
    }
}
