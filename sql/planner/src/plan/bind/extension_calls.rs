//! Names the schemas of the extensions' operators and functions in a stored query, for display.
//!
//! Stored text has these names without a schema. A dump is restored with an empty search path, where PostgreSQL would not find them, or
//! would compare `citext` values as `text`. Only the types of its operands tell whose operator a symbol means, so the query is bound.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use sqlparser::ast::{self, BinaryOperator, Ident, ObjectName, ObjectNamePart, Spanned, TableFactor, VisitMut};
use sqlparser::tokenizer::Location;

use super::Binder;
use super::expr::operator_name;
use crate::catalog::extension::function_prefix;
use crate::catalog::pinned::each_factor;
use crate::error::{Result, SqlError};
use crate::front::{self, Statement};
use crate::functions::functions_named;
use crate::grammar::CloneTree;
use crate::grammar::walk;
use crate::plan::PlanContext;
use crate::plan::expr::{Expr, SubqueryKind};

/// The calls in a query whose extensions are outside the search path.
#[derive(Debug, Default)]
pub struct ExtensionCalls {
    /// The schema of each, as SQL, by the place of its syntax.
    schemas: BTreeMap<(Location, Location), String>,
    /// How many of them are operators.
    operators: usize,
}

impl ExtensionCalls {
    /// Finds the calls in a stored query.
    ///
    /// # Errors
    /// Those of the query, if it is not valid in the catalog of `cx`.
    pub fn of(cx: &PlanContext<'_>, query: &str) -> Result<Self> {
        let no_query = || SqlError::internal("a view without a query");
        let parsed = front::parse_one(query)?.ok_or_else(no_query)?;
        let Statement::Query { ast, .. } = &parsed.statement else { return Err(no_query()) };
        front::with_stack(parsed.depth, || {
            let mut params = Vec::new();
            let mut binder = Binder::new(cx, &parsed.source, &mut params);
            binder.recording.get_or_insert_default().extension_calls = Some(ExtensionCalls::default());
            binder.statement(ast)?;
            Ok(binder.recording.take().and_then(|recording| recording.extension_calls).unwrap_or_default())
        })
    }

    /// The number of operators that need a schema.
    pub fn operators(&self) -> usize {
        self.operators
    }

    /// Writes the schemas into the tree of the same text.
    pub fn qualify(&self, tree: &mut impl VisitMut) {
        let _ = walk::visit_expressions_mut(tree, |expr| {
            let schema = if self.schemas.is_empty() || !may_call(expr) { None } else { self.schemas.get(&place(expr)) };
            if let ast::Expr::Function(call) = expr {
                qualify_function(&mut call.name, schema);
            } else if let Some(qualified) = schema.and_then(|schema| qualified_operator(expr, schema)) {
                *expr = *nested(&qualified);
            }
            ControlFlow::<()>::Continue(())
        });
        each_factor(tree, |factor| {
            if let TableFactor::Table { name, args: Some(_), .. } | TableFactor::Function { name, .. } = factor {
                qualify_function(name, None);
            }
        });
    }
}

impl Binder<'_> {
    /// Notes that `syntax` was bound to a call of an extension, if [`ExtensionCalls::of`] asks.
    pub(super) fn record_extension_call(&mut self, syntax: &ast::Expr, bound: &Expr) {
        let calls = self.recording.as_deref_mut().and_then(|recording| recording.extension_calls.as_mut());
        let Some(calls) = calls.filter(|_| self.view_depth == 0 && may_call(syntax)) else { return };
        let Some(schema) = called_schema(bound) else { return };
        if calls.schemas.insert(place(syntax), schema).is_none() {
            calls.operators = calls.operators.saturating_add(printed_operators(syntax));
        }
    }
}

/// How many operators with a schema the printed form of an expression needs. PostgreSQL's form of `IN (query)` has no place for a schema,
/// so no number is enough there.
fn printed_operators(syntax: &ast::Expr) -> usize {
    match syntax {
        ast::Expr::Function(_) => 0,
        ast::Expr::Between { .. } => 2,
        ast::Expr::In { target: ast::InTarget::Subquery(_), .. } => usize::MAX,
        _ => 1,
    }
}

fn place(expr: &ast::Expr) -> (Location, Location) {
    let span = expr.span();
    (span.start, span.end)
}

fn may_call(expr: &ast::Expr) -> bool {
    use ast::Expr as E;
    match expr {
        E::BinaryOp { op, .. } => !matches!(op, BinaryOperator::And | BinaryOperator::Or),
        E::Function(_) | E::AnyOp { .. } | E::AllOp { .. } | E::Like { .. } | E::ILike { .. } | E::In { .. } | E::Between { .. } => true,
        _ => false,
    }
}

/// The schema of a function, unless it is built in or in the search path.
fn schema_of(function: u32) -> Option<String> {
    function_prefix(function).strip_suffix('.').map(str::to_owned)
}

/// The schema of the function that an expression calls, or of all comparisons that it stands for.
fn called_schema(bound: &Expr) -> Option<String> {
    match bound {
        Expr::Call { function, .. }
        | Expr::AnyAll { function, .. }
        | Expr::Subquery { kind: SubqueryKind::AnyAll { function, .. }, .. } => schema_of(function.0.oid),
        Expr::Not(inner) | Expr::Let { body: inner, .. } => called_schema(inner),
        Expr::And(terms) | Expr::Or(terms) => terms.iter().map(called_schema).reduce(|a, b| a.filter(|a| Some(a) == b.as_ref()))?,
        _ => None,
    }
}

/// `bound`: the schema of the overload that the call means. A name that only an extension has needs none.
fn qualify_function(name: &mut ObjectName, bound: Option<&String>) {
    let [ObjectNamePart::Identifier(function)] = &name.0[..] else { return };
    let schemas: Vec<Option<String>> = functions_named(&function.value).iter().map(|def| schema_of(def.oid)).collect();
    let only = schemas.first().filter(|first| schemas.iter().all(|schema| schema == *first)).and_then(Option::as_ref);
    // A construct such as COALESCE may be bound to one of its arguments.
    let overload = bound.filter(|bound| schemas.iter().flatten().any(|schema| schema == *bound));
    if let Some(schema) = overload.or(only) {
        name.0.insert(0, ObjectNamePart::Identifier(Ident::new(schema)));
    }
}

fn nested(expr: &ast::Expr) -> Box<ast::Expr> {
    Box::new(if matches!(expr, ast::Expr::Nested(_)) { expr.clone_tree() } else { ast::Expr::Nested(Box::new(expr.clone_tree())) })
}

/// The expression with `OPERATOR(schema.…)`. That form has a precedence of its own, so its operands get parentheses.
fn qualified_operator(expr: &ast::Expr, schema: &str) -> Option<ast::Expr> {
    use ast::Expr as E;
    let operator = |symbol: &str| BinaryOperator::PGCustomBinaryOperator(vec![schema.to_owned(), symbol.to_owned()]);
    let binary = |left: &E, symbol: &str, right: &E| E::BinaryOp { left: nested(left), op: operator(symbol), right: nested(right) };
    let quantified = |left: &E, symbol: &str, right: E, is_all: bool| {
        let (left, compare_op, right) = (nested(left), operator(symbol), Box::new(right));
        if is_all { E::AllOp { left, compare_op, right } } else { E::AnyOp { left, compare_op, right, is_some: false } }
    };
    Some(match expr {
        E::BinaryOp { left, op, right } => binary(left, &operator_name(op)?, right),
        E::AnyOp { left, compare_op, right, .. } => quantified(left, &operator_name(compare_op)?, (**right).clone_tree(), false),
        E::AllOp { left, compare_op, right } => quantified(left, &operator_name(compare_op)?, (**right).clone_tree(), true),
        E::Like { negated, expr, pattern, escape_char: None, .. } => binary(expr, if *negated { "!~~" } else { "~~" }, pattern),
        E::ILike { negated, expr, pattern, escape_char: None, .. } => binary(expr, if *negated { "!~~*" } else { "~~*" }, pattern),
        E::In { expr, target, negated, .. } => {
            let right = match target {
                ast::InTarget::List(items) => E::Array(ast::Array { elem: items.clone_tree(), named: true }),
                ast::InTarget::Subquery(query) => E::Subquery(query.clone_tree()),
                _ => return None,
            };
            quantified(expr, if *negated { "<>" } else { "=" }, right, *negated)
        }
        // The lower bound of BETWEEN SYMMETRIC is a prefixed expression.
        E::Between { expr, negated, low, high } if !matches!(**low, E::Prefixed { .. }) => {
            let (lower, op, upper) = if *negated { ("<", BinaryOperator::Or, ">") } else { (">=", BinaryOperator::And, "<=") };
            E::BinaryOp { left: Box::new(binary(expr, lower, low)), op, right: Box::new(binary(expr, upper, high)) }
        }
        _ => return None,
    })
}
