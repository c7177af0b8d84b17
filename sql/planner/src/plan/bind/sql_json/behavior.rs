//! `ON EMPTY` and `ON ERROR`.

use std::sync::Arc;

use sqlparser::ast::{self, BinaryOperator, FunctionArguments, Spanned, UnaryOperator};

use super::{Node, call, constant};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::sql_json::{BEHAVIOR, Operation, PathCall};
use crate::grammar::ast_extensions::ExprNode;
use crate::grammar::ast_extensions::json::{BehaviorKind as Kind, JsonBehavior, JsonForm};
use crate::plan::bind::Binder;
use crate::plan::bind::call::is_syntax;
use crate::plan::bind::row_subquery::bare;
use crate::plan::bind::scope::idents;
use crate::plan::expr::Expr;
use crate::types::{CastContext, DataType, Datum, Jsonb};

/// One of the two clauses.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Clause {
    Empty,
    Error,
}

impl Clause {
    pub fn of<'n, 'e>(self, node: &'n Node<'e>) -> Option<&'n JsonBehavior<&'e ast::Expr>> {
        if self == Clause::Empty { node.on_empty.as_ref() } else { node.on_error.as_ref() }
    }

    fn words(self) -> &'static str {
        if self == Clause::Empty { "ON EMPTY" } else { "ON ERROR" }
    }
}

fn jsonb(value: Jsonb) -> Expr {
    constant((Datum::Jsonb(Arc::new(value)), DataType::JSONB))
}

/// Whether an expression is a constant, a call or an operator, perhaps under casts.
fn may_be_default(mut e: &ast::Expr) -> bool {
    use ast::Expr as E;
    while let E::Nested(inner) | E::Cast { expr: inner, .. } | E::Collate { expr: inner, .. } = e {
        e = inner;
    }
    match e {
        E::Value(value) => !matches!(value.value, ast::Value::Placeholder(_)),
        E::BinaryOp { op, .. } => !matches!(op, BinaryOperator::And | BinaryOperator::Or),
        E::UnaryOp { op, .. } => *op != UnaryOperator::Not,
        E::Function(f) => matches!(f.args, FunctionArguments::List(_)) && !is_syntax(&f.name) && JsonForm::of(&f.name).is_none(),
        E::TypedString(_) | E::Interval(_) | E::AtTimeZone { .. } | E::Like { .. } | E::ILike { .. } | E::SimilarTo { .. } => true,
        E::Extract { .. } | E::Position { .. } | E::Substring { .. } | E::Trim { .. } | E::Overlay { .. } => true,
        other => matches!(ExprNode::of(other), Some(ExprNode::PrefixOperator { .. })),
    }
}

impl Binder<'_> {
    /// Refuses a behavior that the operation does not have.
    pub(super) fn check_behavior(&self, node: &Node<'_>, operation: Operation, clause: Clause) -> Result<()> {
        let (kinds, listed, function, columns): (&[Kind], _, _, _) = match operation {
            Operation::Exists => (
                &[Kind::Error, Kind::True, Kind::False, Kind::Unknown],
                "ERROR, TRUE, FALSE, or UNKNOWN",
                "JSON_EXISTS()",
                "EXISTS columns",
            ),
            Operation::Query => (
                &[Kind::Error, Kind::Null, Kind::EmptyArray, Kind::EmptyObject, Kind::Default],
                "ERROR, NULL, EMPTY ARRAY, EMPTY OBJECT, or DEFAULT expression",
                "JSON_QUERY()",
                "formatted columns",
            ),
            Operation::Value => {
                (&[Kind::Error, Kind::Null, Kind::Default], "ERROR, NULL, or DEFAULT expression", "JSON_VALUE()", "scalar columns")
            }
        };
        let Some(behavior) = clause.of(node).filter(|behavior| !kinds.contains(&behavior.kind)) else { return Ok(()) };
        let (of_column, place) = match &node.name {
            Some(name) => (format!(" for column \"{}\"", name.value), columns),
            None => (String::new(), function),
        };
        let error = SqlError::new(SqlState::SYNTAX_ERROR, format!("invalid {} behavior{of_column}", clause.words()));
        Err(self.at(behavior.span, error.detail(format!("Only {listed} is allowed in {} for {place}.", clause.words()))))
    }

    /// The value of a clause in the result's type. `None`: the function needs none, because it raises an error or answers a plain NULL.
    pub(super) fn behavior_value(&mut self, node: &Node<'_>, clause: Clause, clauses: PathCall) -> Result<Option<Expr>> {
        let (to, behavior) = (clauses.returning, clause.of(node));
        let kind = behavior.map_or(if clauses.operation == Operation::Exists { Kind::False } else { Kind::Null }, |written| written.kind);
        let value = match (kind, behavior.and_then(|behavior| behavior.value)) {
            _ if clause == Clause::Empty && clauses.operation == Operation::Exists => return Ok(None),
            (Kind::Error, _) => return Ok(None),
            (Kind::Null | Kind::Unknown, _) if !clauses.has_constraints => return Ok(None),
            (Kind::True | Kind::False, _) => match (to.base(), kind == Kind::True) {
                (DataType::BOOL, truth) => constant((Datum::Bool(truth), DataType::BOOL)),
                (DataType::INT4, truth) => constant((Datum::Int4(truth.into()), DataType::INT4)),
                (_, truth) => jsonb(Jsonb::Bool(truth)),
            },
            (Kind::EmptyArray, _) => jsonb(Jsonb::Array(Vec::new())),
            (Kind::EmptyObject, _) => jsonb(Jsonb::Object(Vec::new())),
            (Kind::Default, Some(written)) => self.behavior_default(written, clauses)?,
            _ => Self::null(to.base()),
        };
        if value.ty() == to {
            return Ok(Some(value));
        }
        // Under ERROR ON ERROR, PostgreSQL reports the conversion's own error.
        let named = format!("{} expression ({})", clause.words(), kind.words());
        let named = if clauses.raises_errors { Self::null(DataType::JSONB) } else { jsonb(Jsonb::string(&named)) };
        let (typmod, omits_quotes) = ((Datum::Int4(clauses.typmod), DataType::INT4), (Datum::Bool(clauses.omits_quotes), DataType::BOOL));
        Ok(Some(call(&BEHAVIOR, vec![value, Self::null(to), constant(typmod), constant(omits_quotes), named], to)))
    }

    /// The expression after DEFAULT, as a `jsonb` or in the result's type or base type.
    fn behavior_default(&mut self, written: &ast::Expr, clauses: PathCall) -> Result<Expr> {
        let (to, span) = (clauses.returning, written.span());
        let value = match self.checked_default(written)? {
            Expr::Domain { input, checks } if checks.ty == to && to.is_domain() => *input,
            value => value,
        };
        self.check_default_collation(written, to)?;
        let (from, (base, typmod)) = (value.ty(), to.base_with(clauses.typmod));
        if from == to || from == DataType::JSONB {
            return Ok(value);
        }
        if matches!(value, Expr::Const { value: Datum::Null, .. }) {
            return Ok(Self::null(base));
        }
        // A string that is too long is an error, as in an assignment.
        let context = if matches!(to.category(), 'S' | 'V') { CastContext::Assignment } else { CastContext::Explicit };
        self.try_coerce(value, base, typmod, context, span)?.ok_or_else(|| {
            let message = format!("cannot cast behavior expression of type {} to {}", from.name(), to.name());
            let hint = format!("You will need to explicitly cast the expression to type {}.", to.name());
            self.at(span, SqlError::new(SqlState::CANNOT_COERCE, message).hint(hint))
        })
    }

    /// Binds the expression after DEFAULT, which must not depend on the row.
    fn checked_default(&mut self, written: &ast::Expr) -> Result<Expr> {
        let value = self.expr(written)?;
        let used = crate::plan::logical::columns(&value, &self.subqueries);
        let is_set = self.scopes.last().is_some_and(|scope| scope.sets.iter().any(|set| used.contains(&set.0)));
        let is_aggregate = !is_set && matches!(value, Expr::Column { .. });
        let message = if !may_be_default(written) || is_aggregate {
            "can only specify a constant, non-aggregate function, or operator expression for DEFAULT"
        } else if is_set {
            "DEFAULT expression must not return a set"
        } else if self.has_own_columns(&value) {
            "DEFAULT expression must not contain column references"
        } else {
            return Ok(value);
        };
        self.fail(written.span(), SqlState::DATATYPE_MISMATCH, message)
    }

    fn check_default_collation(&self, written: &ast::Expr, to: DataType) -> Result<()> {
        let ast::Expr::Collate { collation, .. } = bare(written) else { return Ok(()) };
        let own = idents(collation).last().map_or("", |name| name.value.as_str());
        let wanted = self.cx.catalog.domain_collation(to).unwrap_or("default");
        if own == wanted || !to.base().is_collatable() {
            return Ok(());
        }
        let error = SqlError::new(SqlState::COLLATION_MISMATCH, "collation of DEFAULT expression conflicts with RETURNING clause");
        Err(self.at(written.span(), error.detail(format!("\"{own}\" versus \"{wanted}\""))))
    }
}
