//! `ts_rewrite(query, 'SELECT target, substitute …')`: the query in the text is one of the statement's own.

use sqlparser::ast;

use super::Binder;
use super::hypothetical::{place, with_parts};
use crate::error::Result;
use crate::grammar::CloneTree;
use crate::plan::expr::Expr;

impl Binder<'_> {
    pub(super) fn rewritten_by(&mut self, whole: &ast::Expr, rules: &str) -> Result<Expr> {
        let rules = rules.trim().trim_end_matches(';');
        let pairs = format!("ARRAY(SELECT ARRAY[target, substitute] FROM ({rules}) AS rules (target, substitute))");
        let text = format!("ts_rewrite_all({}, {pairs})", place('q', 0));
        let tree = with_parts(&text, |what, _| (what == "q").then(|| whole.clone_tree()))?;
        self.expr(&tree)
    }
}
