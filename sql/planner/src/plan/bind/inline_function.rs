//! Replaces the call of a simple SQL function by its body.
//!
//! A body is simple if it is `SELECT expression`, without subqueries. Once it is inlined, indexes and leaseholders understand it.

use std::sync::Arc;

use sqlparser::ast;
use sqlparser::tokenizer::Span;

use super::Binder;
use super::once::Once;
use super::routine::Call;
use super::scope::Scope;
use crate::catalog::routine::{Body, Language};
use crate::front::variables::Variables;
use crate::front::{Parsed, Statement, parse, parse_in_routine, with_stack};
use crate::functions::Volatility;
use crate::plan::expr::Expr;
use crate::plan::logical::{any, children, children_mut, has_subquery, volatile};
use crate::plan::size;
use crate::types::casts::CastContext;
use crate::types::{DataType, NO_TYPMOD};

/// Calls that one statement inlines, those inside bodies included.
pub(super) const CALLS_MAX: usize = 500;
/// Bodies within bodies.
const DEPTH_MAX: usize = 8;
/// Longer bodies are called.
const BODY_BYTES_MAX: usize = 16 << 10;
const BODY_NODES_MAX: usize = 1000;

/// The expression of `SELECT expression`.
fn only_expression(parsed: &Parsed) -> Option<&ast::Expr> {
    let Statement::Query { ast: tree, as_of: None } = &parsed.statement else { return None };
    let ast::Statement::Query(query) = &**tree else { return None };
    let ast::SetExpr::Select(select) = &*query.body else { return None };
    let [item @ (ast::SelectItem::UnnamedExpr(expr) | ast::SelectItem::ExprWithAlias { expr, .. })] = &select.projection[..] else {
        return None;
    };
    (query.to_string() == format!("SELECT {item}")).then_some(expr)
}

/// Whether the expression is NULL if this parameter is.
fn is_strict_in(expr: &Expr, parameter: usize) -> bool {
    match expr {
        Expr::Param { index, .. } => *index == parameter,
        Expr::Cast { input, .. } => is_strict_in(input, parameter),
        Expr::Call { function, args, .. } => function.0.strict && args.iter().any(|arg| is_strict_in(arg, parameter)),
        _ => false,
    }
}

fn uses_of(expr: &Expr, parameter: usize) -> usize {
    let mut uses = usize::from(matches!(expr, Expr::Param { index, .. } if *index == parameter));
    children(expr, &mut |child| uses += uses_of(child, parameter));
    uses
}

fn has_texts(ty: DataType) -> bool {
    ty.base().element().unwrap_or(ty).base().is_string()
}

/// Whether the collation of a parameter reaches the value of the expression: everything between them is a text.
fn takes_collation_of(expr: &Expr, parameter: usize) -> bool {
    let mut found = matches!(expr, Expr::Param { index, .. } if *index == parameter);
    children(expr, &mut |child| found = found || has_texts(child.ty()) && takes_collation_of(child, parameter));
    found
}

fn put_arguments(expr: &mut Expr, args: &[Expr]) {
    match expr {
        Expr::Param { index, .. } => args.get(*index).into_iter().for_each(|arg| *expr = arg.clone()),
        _ => children_mut(expr, &mut |child| put_arguments(child, args)),
    }
}

/// Gives each parameter of a body the position of its argument, in place of its number in the order of use.
fn renumber(expr: &mut Expr, positions: &[usize]) {
    match expr {
        Expr::Param { index, .. } => *index = positions.get(*index).copied().unwrap_or(*index),
        _ => children_mut(expr, &mut |child| renumber(child, positions)),
    }
}

impl Binder<'_> {
    /// The body with the arguments in it; `None` if the function has to be called.
    pub(super) fn inlined(&mut self, call: &Call) -> Option<Expr> {
        let routine = &call.routine;
        let mut body = self.simple_body(call)?;
        if self.would_change_collation(call, &body) {
            return None;
        }
        let mut once = Once::among(call.args.iter().chain([&body]));
        // As in PostgreSQL, an argument that the body of a non-strict function names once runs only if the body reaches it.
        let is_lazy = |at: usize| !routine.options.strict && uses_of(&body, at) <= 1;
        let place = |(at, arg): (usize, &Expr)| if is_lazy(at) { arg.clone() } else { once.share(arg.clone()) };
        let args: Vec<Expr> = call.args.iter().enumerate().map(place).collect();
        let unguarded = args.iter().enumerate().filter(|(at, _)| routine.options.strict && !is_strict_in(&body, *at));
        let nulls: Vec<Expr> = unguarded.map(|(_, arg)| Expr::IsNull { input: Box::new(arg.clone()), negated: false }).collect();
        // `plan::folded_modifier` looks through an implicit cast: a modifier that only the arguments bring is the result's, as in PostgreSQL.
        let explicit = !nulls.is_empty() || self.modifiers().of(&body) != NO_TYPMOD;
        put_arguments(&mut body, &args);
        if !nulls.is_empty() {
            let ty = body.ty();
            body = Expr::Case { branches: vec![(Expr::Or(nulls), Self::null(ty))], otherwise: Some(Box::new(body)), ty };
        }
        self.has_inlined = true;
        // A call has no type modifier, and is not the same grouping expression as its body. Constant folding removes this cast.
        let ty = body.ty();
        Some(Expr::Cast { input: Box::new(once.around(body)), from: ty, to: ty, typmod: NO_TYPMOD, explicit })
    }

    /// The parameters and the result of a call all have the common collation of its arguments. An inlined body derives its own, which is the
    /// same if a text result is made of its only text argument. A stored expression has to be inlined anyway.
    fn would_change_collation(&self, call: &Call, body: &Expr) -> bool {
        let texts: Vec<usize> = (0..call.args.len()).filter(|at| has_texts(call.args[*at].ty())).collect();
        let derives_the_same = texts.len() <= 1
            && texts.iter().all(|at| if has_texts(body.ty()) { takes_collation_of(body, *at) } else { uses_of(body, *at) > 0 });
        !derives_the_same && (self.collated || self.has_column_collations || self.has_type_collations) && !self.options.is_persistent
    }

    /// The bound body. Its parameters are the inputs of the function.
    fn simple_body(&mut self, call: &Call) -> Option<Expr> {
        let (routine, returns) = (&call.routine, call.callee.returns);
        let is_plain = routine.language == Language::Sql && !routine.options.security_definer && routine.options.settings.is_empty();
        let has_rows = returns.is_pseudo() || returns.base().is_composite() || call.args.iter().any(|arg| arg.ty() == DataType::RECORD);
        if !is_plain || has_rows || self.inlining.len() >= DEPTH_MAX || self.inlining.contains(&routine.id) {
            return None;
        }
        let text = match &routine.body {
            Body::Source(text) | Body::Return(text) => text,
            Body::Atomic(queries) if queries.len() == 1 => &queries[0],
            _ => return None,
        };
        // In a stored expression an inlined body finds no operator of a user, so it could mean a built-in one instead.
        let is_named = |symbol: &str| matches!(routine.body, Body::Source(_)) && text.contains(symbol);
        if self.options.is_persistent
            && self.cx.catalog.user_objects_of(self.cx.database).iter().any(|object| object.operator().is_some() && is_named(&object.name))
        {
            return None;
        }
        self.inlinings_left = self.inlinings_left.checked_sub(1).filter(|_| text.len() <= BODY_BYTES_MAX)?;
        // An error in the body is reported by the call, when it runs.
        let statements = if matches!(routine.body, Body::Source(_)) { parse_in_routine(text) } else { parse(text) };
        let [parsed] = <[Parsed; 1]>::try_from(statements.ok()?).ok()?;
        let body = with_stack(parsed.depth, || self.bind_body(call, &parsed))?;
        let is_as_declared = routine.volatility() == Volatility::Volatile || !volatile(&body);
        let is_small = size::of_expr(&body) <= BODY_NODES_MAX;
        // The checks of a domain have a row of their own.
        (is_as_declared && is_small && !has_subquery(&body) && !any(&body, &|e| matches!(e, Expr::Column { .. }))).then_some(body)
    }

    fn bind_body(&mut self, call: &Call, parsed: &Parsed) -> Option<Expr> {
        let routine = &call.routine;
        let inputs = routine.parameters.iter().zip(&call.callee.parameters).filter(|(parameter, _)| parameter.mode.is_input());
        let caller_keeps = self.variables.as_ref().map_or_else(|| super::is_restoring(self.cx.session), |caller| caller.keeps_citext);
        let variables = Variables::of_parameters(&routine.name, inputs.map(|(parameter, ty)| (parameter.name.as_str(), *ty)));
        let variables = Arc::new(variables.with_keeps_citext(routine.keeps_citext(caller_keeps)));
        let mut params = Vec::new();
        let mut inner = Binder::new(self.cx, &parsed.source, &mut params).with_variables(Some(variables.clone()));
        inner.inlining = self.inlining.iter().copied().chain([routine.id]).collect();
        (inner.inlinings_left, inner.options, inner.expr_depth) = (self.inlinings_left, self.options, self.expr_depth);
        (inner.follows_release, inner.fixed_release) = (self.follows_release, routine.fixed_release().or(self.fixed_release));
        inner.finds_routines = matches!(routine.body, Body::Source(_)) && !self.options.is_persistent;
        if !variables.keeps_citext {
            inner.citext_fallback = super::citext::Fallback::Text;
        }
        let place = Some("an inlined function");
        inner.scopes.push(Scope { no_aggregates: place, no_windows: place, no_sets: place, ..Scope::default() });
        let body = inner.expr(only_expression(parsed)?);
        self.inlinings_left = inner.inlinings_left;
        let mut body = inner.try_coerce(body.ok()?, call.callee.returns, NO_TYPMOD, CastContext::Assignment, Span::empty()).ok()??;
        renumber(&mut body, &variables.used().iter().map(|used| used.slot).collect::<Vec<_>>());
        // COLLATE in the body says nothing about the result of the call.
        let names_collation = inner.collated || inner.wanted.explicit_collations;
        if names_collation && body.ty().base().element().unwrap_or(body.ty()).base().is_string() && !self.options.is_persistent {
            return None;
        }
        self.cacheable &= inner.cacheable;
        self.collated |= inner.collated;
        self.has_case |= inner.has_case;
        self.wanted.explicit_collations |= inner.wanted.explicit_collations;
        self.asked.calls_of(&inner.asked);
        Some(body)
    }
}
