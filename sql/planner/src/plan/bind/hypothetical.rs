//! `rank`, `dense_rank`, `percent_rank` and `cume_dist` as aggregates: where a row would stand among those of its group.
//!
//! ```text
//!   rank(3) WITHIN GROUP (ORDER BY x)   →   count(*) FILTER (WHERE x < 3) + 1
//! ```

use std::ops::ControlFlow;

use sqlparser::ast::{self, Ident};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::arguments::Args;
use super::citext::Fallback;
use super::sort_operator::{is_descending, sort_operator};
use crate::error::{Result, SqlError, SqlState};
use crate::front::parse_expression;
use crate::grammar::CloneTree;
use crate::grammar::walk;
use crate::plan::expr::Expr;

/// The places of an argument and of a key in a text that is parsed without them.
pub(super) fn place(what: char, at: usize) -> String {
    format!("\"{what} {at}\"")
}

/// An expression from a text, with others in the places of it.
pub(super) fn with_parts(text: &str, part: impl Fn(&str, usize) -> Option<ast::Expr>) -> Result<ast::Expr> {
    let (_, mut tree) = parse_expression(text)?;
    let part = |ident: &Ident| {
        let (what, at) = ident.value.split_once(' ')?;
        part(what, at.parse().ok()?)
    };
    let _ = walk::visit_expressions_mut(&mut tree, |e| {
        if let ast::Expr::Identifier(ident) = e
            && ident.quote_style.is_some()
            && let Some(part) = part(ident)
        {
            *e = super::access::one_value(part);
        }
        ControlFlow::<()>::Continue(())
    });
    Ok(tree)
}

/// What is true of rows that stand before the one that is asked for, and of those that stand beside it.
fn conditions(order: &[ast::OrderByExpr]) -> (String, String) {
    let (mut before, mut beside) = ("false".to_owned(), "true".to_owned());
    for (at, key) in order.iter().enumerate().rev() {
        // Both get their common type, and rows are compared as values.
        // The key comes first in the choice of that type, as ELSE does.
        let either = |is_key: bool| format!("CASE WHEN {} THEN {} ELSE {} END", !is_key, place('a', at), place('k', at));
        let (own, asked) = (either(true), either(false));
        let (descending, smaller) = (is_descending(&key.options), sort_operator(&key.options));
        let (first, last) = if key.options.nulls_first.unwrap_or(descending) { (&own, &asked) } else { (&asked, &own) };
        let equal = format!("{own} IS NOT DISTINCT FROM {asked}");
        before = format!("(coalesce({own} {smaller} {asked}, {first} IS NULL AND {last} IS NOT NULL) OR {equal} AND {before})");
        beside = format!("({equal} AND {beside})");
    }
    (before, beside)
}

/// The function as an expression over counts of rows for which `filter` is true.
fn formula(function: &str, order: &[ast::OrderByExpr], filter: &str) -> String {
    let (before, beside) = conditions(order);
    let keys = (0..order.len()).map(|at| place('k', at)).collect::<Vec<_>>().join(", ");
    // It names the keys, so that it belongs to the same query as the other counts.
    let all = format!("count(*) FILTER (WHERE CASE WHEN false THEN ROW({keys}) IS NULL ELSE {filter} END)");
    let counted = |condition: &str| format!("count(*) FILTER (WHERE {condition} AND {filter})");
    match function {
        "rank" => format!("{} + 1", counted(&before)),
        "dense_rank" => format!("count(DISTINCT ROW({keys})) FILTER (WHERE {before} AND {filter}) + 1"),
        "percent_rank" => format!("CASE {all} WHEN 0 THEN 0 ELSE {}::float8 / {all} END", counted(&before)),
        _ => format!("({} + 1)::float8 / ({all} + 1)", counted(&format!("({before} OR {beside})"))),
    }
}

/// Hypothetical-set aggregates in the subqueries of the arguments of one.
const NESTED_CALLS_MAX: usize = 2;

fn nested_calls(f: &ast::Function) -> usize {
    let mut count = 0;
    let _: ControlFlow<()> = walk::visit_expressions(f, |e| {
        let is_call = matches!(e, ast::Expr::Function(inner) if !inner.within_group.is_empty() && is_hypothetical(&inner.name.to_string()));
        count += usize::from(is_call);
        ControlFlow::Continue(())
    });
    count
}

fn is_hypothetical(name: &str) -> bool {
    matches!(name.trim_start_matches("pg_catalog."), "rank" | "dense_rank" | "percent_rank" | "cume_dist")
}

impl Binder<'_> {
    pub(super) fn hypothetical(&mut self, name: &str, f: &ast::Function, args: &Args<'_>, span: Span) -> Result<Expr> {
        if !is_hypothetical(name) {
            let message = format!("{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP");
            return self.fail(span, SqlState::WRONG_OBJECT_TYPE, message);
        }
        let (given, wanted) = (args.exprs.len(), f.within_group.len());
        if given != wanted {
            let message = format!("function {name} with {given} arguments and {wanted} ordering columns does not exist");
            let error = SqlError::new(SqlState::UNDEFINED_FUNCTION, message).hint(format!(
                "To use the hypothetical-set aggregate {name}, the number of hypothetical direct arguments (here {given}) must match the number of ordering columns (here {wanted})."
            ));
            return Err(self.at(span, error));
        }
        // The formula repeats its arguments, so each level of nesting would multiply the statement.
        if nested_calls(f) > NESTED_CALLS_MAX {
            return self.fail(span, SqlState::STATEMENT_TOO_COMPLEX, "hypothetical-set aggregates are nested too deeply");
        }
        if self.has_volatile_part(f, args)? {
            return self.aggregate_or_window(name, f, args, span);
        }
        if self.scopes.last().is_some_and(|scope| scope.has_grouping_sets) {
            let direct = args.exprs.iter().map(|e| self.expr(e)).collect::<Result<Vec<_>>>()?;
            self.scope()?.direct_arguments.extend(direct);
        }
        let filter = if f.filter.is_some() { "\"f 0\"" } else { "true" };
        let value = formula(name, &f.within_group, filter);
        // The arguments stand outside the counts too: there, only grouped columns may.
        let asked: Vec<String> = (0..given).map(|at| place('a', at)).collect();
        let text = format!("CASE WHEN ROW({}) IS NULL THEN {value} ELSE {value} END", asked.join(", "));
        let part = |what: &str, at: usize| match what {
            "k" => f.within_group.get(at).map(|key| key.expr.clone_tree()),
            "a" => args.exprs.get(at).map(|e| (*e).clone_tree()),
            _ => f.filter.as_deref().map(CloneTree::clone_tree),
        };
        let tree = with_parts(&text, part)?;
        // The formula's comparisons stand for the order of the keys, so they must not become those of `text`.
        let fallback = if self.citext_fallback == Fallback::Text { Fallback::Refused } else { self.citext_fallback };
        self.with_citext_fallback(fallback, |binder| binder.expr(&tree))
    }
}
