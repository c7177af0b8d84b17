//! Operators and casts of users in pinned text.
//!
//! Pinned text sees none of them, except in an expression that lists those that it uses:
//!
//! ```text
//! written   a IN (1, 2)
//! stored    "@using"(a IN (1, 2), "@o16400"(), "@c23 25 0 i i"(), "@f134234112"())
//! ```
//! The list applies to the top node of the expression, and not to its operands. It names an operator by OID and a cast by its whole
//! definition, because DROP CAST changes no view. It also names their routines, so that the text depends on them like any caller.

use sqlparser::ast::{self, BinaryOperator, Expr, FunctionArg, FunctionArgExpr, Ident, ObjectName, UnaryOperator};
use sqlparser::tokenizer::Span;

use crate::catalog::descriptor::Oid;
use crate::catalog::routine;
use crate::catalog::user_objects::UserCast;
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::ExprNode;
use crate::types::{DataType, own};

const WRAPPER: &str = "@using";

/// Put before the pinned body of a routine when it runs. A body without relations has no other sign that it is pinned.
pub const PINNED_BODY: &str = "/* pinned */ ";

/// An object of a user that an expression uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pin {
    /// An operator.
    Operator(Oid),
    /// A cast.
    Cast(UserCast),
    /// The routine of one of them.
    Routine(Oid),
}

impl Pin {
    fn name(self) -> Ident {
        match self {
            Pin::Operator(oid) => Ident::with_quote('"', format!("@o{oid}")),
            Pin::Cast(c) => Ident::with_quote('"', format!("@c{} {} {} {} {}", c.from.0, c.to.0, c.function, c.context, c.method)),
            Pin::Routine(oid) => routine::reference(oid),
        }
    }

    /// The inverse of [`Self::name`], for operators and casts.
    fn named(name: &str) -> Option<Pin> {
        if let Some(oid) = name.strip_prefix("@o") {
            return oid.parse().ok().map(Pin::Operator);
        }
        let fields: Vec<&str> = name.strip_prefix("@c")?.split(' ').collect();
        let [from, to, function, context, method] = fields[..] else { return None };
        let (from, to) = (DataType(from.parse().ok()?), DataType(to.parse().ok()?));
        Some(Pin::Cast(UserCast {
            from,
            to,
            function: function.parse().ok()?,
            context: context.parse().ok()?,
            method: method.parse().ok()?,
        }))
    }
}

/// Whether a pinned text uses an operator or a cast of a user.
pub fn has_pins(text: &str) -> bool {
    text.contains("\"@using\"(")
}

fn call(name: Ident, args: Vec<Expr>) -> Expr {
    let args = args.into_iter().map(|arg| FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))).collect();
    Expr::Function(ast::Function {
        name: ObjectName::from(vec![name]),
        uses_odbc_syntax: false,
        parameters: ast::FunctionArguments::None,
        args: ast::FunctionArguments::List(ast::FunctionArgumentList { duplicate_treatment: None, args, clauses: vec![] }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: vec![],
    })
}

fn called(expr: &Expr) -> Option<(&str, &[FunctionArg])> {
    let Expr::Function(ast::Function { name, args: ast::FunctionArguments::List(list), .. }) = expr else { return None };
    let [name] = &name.0[..] else { return None };
    Some((&name.as_ident()?.value, &list.args))
}

fn value_of(argument: &FunctionArg) -> Option<&Expr> {
    if let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument { Some(value) } else { None }
}

/// The expression with the list of what it uses.
pub fn wrap(expr: Expr, pins: &[Pin]) -> Expr {
    let listed = pins.iter().map(|pin| call(pin.name(), vec![]));
    call(Ident::with_quote('"', WRAPPER), std::iter::once(expr).chain(listed).collect())
}

/// The inverse of [`wrap`], without the routines.
pub fn unwrap(expr: &Expr) -> Option<(&Expr, Vec<Pin>)> {
    let (_, args) = called(expr).filter(|(name, _)| *name == WRAPPER)?;
    let (inner, listed) = args.split_first()?;
    Some((value_of(inner)?, listed.iter().filter_map(|pin| Pin::named(called(value_of(pin)?)?.0)).collect()))
}

/// Replaces a wrapped expression by ordinary SQL. A user's operator becomes `OPERATOR(symbol)`, with its schema if it is not visible.
pub(crate) fn show(expr: &mut Expr) {
    let Some((inner, pins)) = unwrap(expr) else { return };
    let name = |pin: &Pin| if let Pin::Operator(oid) = pin { own::seen()?.operator_name(*oid) } else { None };
    let operators = Operators(pins.iter().filter_map(name).collect());
    let shown = if operators.0.is_empty() { None } else { operators.spelled_out(inner) };
    *expr = match shown.unwrap_or_else(|| inner.clone_tree()) {
        shown @ (Expr::Function(_) | Expr::Cast { .. }) => shown,
        shown => Expr::Nested(Box::new(shown)),
    };
}

fn nested(expr: &Expr) -> Box<Expr> {
    let is_atom = matches!(expr, Expr::Nested(_) | Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Value(_) | Expr::Function(_));
    Box::new(if is_atom { expr.clone_tree() } else { Expr::Nested(Box::new(expr.clone_tree())) })
}

/// The names of the operators that one expression uses, each as its parts.
struct Operators(Vec<Vec<String>>);

impl Operators {
    fn named(&self, symbol: &str) -> BinaryOperator {
        match self.0.iter().find(|name| name.last().is_some_and(|last| last == symbol)) {
            Some(name) => BinaryOperator::PGCustomBinaryOperator(name.clone()),
            None => BinaryOperator::Custom(symbol.to_owned()),
        }
    }

    fn binary(&self, left: &Expr, symbol: &str, right: &Expr) -> Expr {
        Expr::BinaryOp { left: nested(left), op: self.named(symbol), right: nested(right) }
    }

    /// The expression with its operators written out; `None` if its syntax has no place for them.
    fn spelled_out(&self, expr: &Expr) -> Option<Expr> {
        let first = self.0.first()?;
        let symbol = first.last()?.as_str();
        let joined = |a: Expr, b: Expr, is_and: bool| {
            let op = if is_and { BinaryOperator::And } else { BinaryOperator::Or };
            Expr::BinaryOp { left: Box::new(a), op, right: Box::new(b) }
        };
        let any = |left: &Expr, right: Box<Expr>| Expr::AnyOp { left: nested(left), compare_op: self.named(symbol), right, is_some: false };
        let prefixed =
            |operand: &Expr| ExprNode::PrefixOperator { name: &first.join("."), operand: *nested(operand) }.into_expr(Span::empty());
        if let Some(ExprNode::PrefixOperator { operand, .. }) = ExprNode::of(expr) {
            return Some(prefixed(operand));
        }
        Some(match expr {
            Expr::BinaryOp { left, right, .. } => self.binary(left, symbol, right),
            Expr::UnaryOp { expr, .. } => prefixed(expr),
            Expr::AnyOp { left, right, .. } => any(left, right.clone_tree()),
            Expr::AllOp { left, right, .. } => {
                Expr::AllOp { left: nested(left), compare_op: self.named(symbol), right: right.clone_tree() }
            }
            Expr::Like { expr, pattern, escape_char: None, .. } | Expr::ILike { expr, pattern, escape_char: None, .. } => {
                self.binary(expr, symbol, pattern)
            }
            Expr::In { expr, target: ast::InTarget::List(items), negated, .. } => {
                items.iter().map(|item| self.binary(expr, symbol, item)).reduce(|a, b| joined(a, b, *negated))?
            }
            Expr::In { expr, target: ast::InTarget::Subquery(query), negated, .. } => {
                let test = any(expr, Box::new(Expr::Subquery(query.clone_tree())));
                if *negated { Expr::UnaryOp { op: UnaryOperator::Not, expr: nested(&test) } } else { test }
            }
            // The lower bound of BETWEEN SYMMETRIC is a prefixed expression.
            Expr::Between { expr, negated, low, high } if !matches!(**low, Expr::Prefixed { .. }) => {
                let (lower, upper) = if *negated { ("<", ">") } else { (">=", "<=") };
                joined(self.binary(expr, lower, low), self.binary(expr, upper, high), !*negated)
            }
            _ => return None,
        })
    }
}
