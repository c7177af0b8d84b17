//! `VALUES … ORDER BY`, whose keys can be expressions over the columns.

use sqlparser::ast::{self, Spanned};

use super::Binder;
use super::query::Output;
use super::scope::{RelEntry, RelKind, Scope, ScopeCol};
use crate::error::Result;
use crate::plan::logical::Rel;
use crate::plan::node::SortKey;

impl Binder<'_> {
    /// The sort keys. Adds columns to `rel` for those that are computed.
    pub(super) fn values_order(&mut self, rel: &mut Rel, output: &Output, order: &[&ast::OrderByExpr]) -> Result<Vec<SortKey>> {
        let star: Vec<ScopeCol> = output.iter().map(|(id, name)| ScopeCol { name: name.clone(), id: *id }).collect();
        self.scopes.push(Scope { entries: vec![RelEntry::new("*VALUES*", star.clone(), RelKind::Subquery)], star, ..Scope::default() });
        let keys = self.restricted("VALUES", |binder| order.iter().map(|key| binder.values_key(rel, output, key)).collect());
        self.scopes.pop();
        keys
    }

    fn values_key(&mut self, rel: &mut Rel, output: &Output, key: &ast::OrderByExpr) -> Result<SortKey> {
        let column = match self.output_position(&key.expr, output, "ORDER BY")? {
            Some(at) => output[at].0,
            None => {
                let value = self.expr(&key.expr)?;
                let value = self.settle(value)?;
                let id = self.column_for("?sort?", &value);
                let exprs = rel.outputs().into_iter().map(|id| (id, self.column_expr(id))).chain([(id, value)]).collect();
                *rel = Rel::Project { input: Box::new(std::mem::replace(rel, Rel::OneRow)), exprs };
                id
            }
        };
        self.sort_key(self.column_expr(column), &key.options, key.expr.span())
    }
}
