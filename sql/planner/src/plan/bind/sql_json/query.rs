//! `JSON_EXISTS`, `JSON_QUERY` and `JSON_VALUE`, also as the columns of `JSON_TABLE`.

use sqlparser::ast::{self, Spanned};

use super::behavior::Clause;
use super::{Node, call, constant, is_string};
use crate::error::{Result, SqlState};
use crate::functions::sql_json::{Operation, Outcome, PathCall, VARIABLE, Wrapping, is_mutable_path};
use crate::grammar::ast_extensions::json::{BehaviorKind, JsonForm, JsonOperand, JsonQuotes, JsonWrapper};
use crate::plan::bind::Binder;
use crate::plan::bind::once::first_free_slot;
use crate::plan::expr::Expr;
use crate::types::{CastContext, DataType, Datum, NO_TYPMOD};

/// The bound operands of a query function.
pub(super) struct PathOperands<'n> {
    pub document: Expr,
    pub path: Expr,
    pub variables: Vec<(&'n str, Expr)>,
}

impl Binder<'_> {
    pub(super) fn json_query_function(&mut self, node: &Node<'_>) -> Result<Expr> {
        let operation = match node.form {
            JsonForm::Exists => Operation::Exists,
            JsonForm::Query => Operation::Query,
            _ => Operation::Value,
        };
        self.check_json_clauses(node, operation)?;
        let document = self.json_document(node)?;
        let (path, span) = (self.expr(node.operands[1].value)?, node.operands[1].value.span());
        let from = path.ty();
        let Some(path) = self.try_coerce(path, DataType::JSONPATH, NO_TYPMOD, CastContext::Explicit, span)? else {
            let message = format!("JSON path expression must be of type jsonpath, not of type {}", from.name());
            return self.fail(span, SqlState::DATATYPE_MISMATCH, message);
        };
        let variables = self.json_variables(node)?;
        self.path_call(node, operation, PathOperands { document, path, variables })
    }

    /// Refuses the clauses that the grammar allows but this operation does not.
    pub(super) fn check_json_clauses(&self, node: &Node<'_>, operation: Operation) -> Result<()> {
        if let Some(format) = node.returning_format.filter(|_| operation == Operation::Value) {
            return self.fail(format.span, SqlState::SYNTAX_ERROR, "cannot specify FORMAT JSON in RETURNING clause of JSON_VALUE()");
        }
        if node.quotes == Some(JsonQuotes::Omit) && node.wrapper.is_some_and(|wrapper| wrapper != JsonWrapper::Without) {
            let message = "SQL/JSON QUOTES behavior must not be specified when WITH WRAPPER is used";
            return self.fail(node.span, SqlState::SYNTAX_ERROR, message);
        }
        self.check_behavior(node, operation, Clause::Empty)?;
        self.check_behavior(node, operation, Clause::Error)
    }

    /// The arguments of PASSING. Each becomes a `jsonb`, unless it is a date or time.
    pub(super) fn json_variables<'n>(&mut self, node: &'n Node<'_>) -> Result<Vec<(&'n str, Expr)>> {
        node.passing.iter().map(|argument| Ok((argument.name.as_str(), self.json_variable(argument)?))).collect()
    }

    fn json_variable(&mut self, argument: &JsonOperand<&ast::Expr>) -> Result<Expr> {
        use DataType as T;
        let (value, span) = (self.json_operand(argument)?, argument.value.span());
        let value = if argument.format.is_some() { self.decoded(value, argument.format, span)? } else { value };
        let value = match value.ty() {
            T::DATE | T::TIME | T::TIMETZ | T::TIMESTAMP | T::TIMESTAMPTZ if argument.format.is_none() => return Ok(value),
            T::FLOAT4 | T::FLOAT8 => self.cast(value, T::NUMERIC, NO_TYPMOD, span)?,
            T::BOOL | T::INT2 | T::INT4 | T::INT8 | T::NUMERIC => value,
            ty if is_string(ty) && argument.format.is_none() => value,
            ty if is_string(ty) || super::is_json(ty.base()) => return self.cast(value, T::JSONB, NO_TYPMOD, span),
            _ => return self.call_bound("to_jsonb", vec![value], span),
        };
        Ok(call(&VARIABLE, vec![value], T::JSONB))
    }

    /// Whether a type is a domain that has a constraint, itself or below.
    fn has_constraints(&self, mut ty: DataType) -> bool {
        while let Some(domain) = self.cx.catalog.own_type(ty).filter(|_| ty.is_domain()).and_then(|descriptor| descriptor.domain()) {
            if domain.not_null || !domain.checks.is_empty() {
                return true;
            }
            ty = domain.base;
        }
        false
    }

    /// The evaluation of a path, with the conversion of its result and the behaviors.
    pub(super) fn path_call(&mut self, node: &Node<'_>, operation: Operation, operands: PathOperands<'_>) -> Result<Expr> {
        let (returning, typmod) = self.json_returning(node, false)?.unwrap_or(match operation {
            Operation::Exists => (DataType::BOOL, NO_TYPMOD),
            Operation::Query => (DataType::JSONB, NO_TYPMOD),
            Operation::Value => (DataType::TEXT, NO_TYPMOD),
        });
        let raises = |clause: Clause| clause.of(node).is_some_and(|behavior| behavior.kind == BehaviorKind::Error);
        let mut clauses = PathCall {
            operation,
            wrapping: match node.wrapper {
                None | Some(JsonWrapper::Without) => Wrapping::Never,
                Some(JsonWrapper::Conditional) => Wrapping::IfSeveral,
                Some(JsonWrapper::Unconditional) => Wrapping::Always,
            },
            omits_quotes: operation == Operation::Value || node.quotes == Some(JsonQuotes::Omit),
            raises_if_empty: raises(Clause::Empty),
            raises_errors: raises(Clause::Error),
            reports_outcome: false,
            has_constraints: self.has_constraints(returning),
            returning,
            typmod,
        };
        let mut fallbacks = Vec::new();
        for (clause, outcome) in [(Clause::Empty, Outcome::Empty), (Clause::Error, Outcome::Failed)] {
            fallbacks.extend(self.behavior_value(node, clause, clauses)?.map(|value| (outcome, value)));
        }
        clauses.reports_outcome = !fallbacks.is_empty();
        let value = evaluation(clauses, node.name.as_ref().map_or("", |name| &name.value), operands);
        let value = if clauses.reports_outcome { self.with_fallbacks(value, fallbacks, returning, node)? } else { value };
        if typmod == NO_TYPMOD {
            return Ok(value);
        }
        Ok(Expr::Cast { input: Box::new(value), from: returning, to: returning, typmod, explicit: false })
    }

    /// The result in the record that `evaluation` answers, or the value for its outcome.
    fn with_fallbacks(&mut self, evaluation: Expr, fallbacks: Vec<(Outcome, Expr)>, ty: DataType, node: &Node<'_>) -> Result<Expr> {
        let slot = fallbacks.iter().map(|(_, value)| value).chain([&evaluation]).map(first_free_slot).max().unwrap_or(0);
        let field = |index, ty| Expr::Field { input: Box::new(Expr::Bound { slot, ty: DataType::RECORD }), index, ty };
        let mut branches = Vec::new();
        for (outcome, value) in fallbacks {
            let outcome = constant((Datum::Int4(outcome as i32), DataType::INT4));
            branches.push((self.operator("=", field(1, DataType::INT4), outcome, node.span, node.span)?, value));
        }
        let body = Expr::Case { branches, otherwise: Some(Box::new(field(0, ty))), ty };
        Ok(Expr::Let { slot, value: Box::new(evaluation), body: Box::new(body) })
    }
}

fn evaluation(clauses: PathCall, column: &str, PathOperands { document, path, variables }: PathOperands<'_>) -> Expr {
    let types: Vec<(&str, DataType)> = variables.iter().map(|(name, value)| (*name, value.ty())).collect();
    let is_immutable = matches!(&path, Expr::Const { value, .. } if !is_mutable_path(value, &types));
    let (names, values): (Vec<&str>, Vec<Expr>) = variables.into_iter().unzip();
    let args = [document, path].into_iter().chain(clauses.arguments(column, &names).map(constant)).chain(values).collect();
    call(clauses.function(is_immutable), args, if clauses.reports_outcome { DataType::RECORD } else { clauses.returning })
}
