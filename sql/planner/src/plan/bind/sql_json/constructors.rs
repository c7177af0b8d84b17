//! The constructors, the aggregates and `IS JSON`.

use sqlparser::ast::{self, FunctionArgumentClause, FunctionArguments, JsonKeyUniqueness, JsonPredicateType, Spanned};

use super::{Node, Returning, call, constant, is_json, is_string};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::sql_json::{Constructor, ConstructorOptions, IS_JSON, JsonKind, UNIQUE_JSON, has_immutable_json};
use crate::grammar::ast_extensions::json::{JsonEncoding, JsonForm};
use crate::plan::bind::Binder;
use crate::plan::bind::arguments::Args;
use crate::plan::expr::Expr;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// Whether a constructor builds a `jsonb`. Without RETURNING it does if an operand is one.
fn builds_jsonb(node: &Node<'_>, returning: Option<Returning>, operands: &[Expr]) -> bool {
    match returning {
        Some((ty, _)) => ty == DataType::JSONB && node.returning_format.is_none(),
        None => operands.iter().any(|operand| operand.ty() == DataType::JSONB),
    }
}

impl Binder<'_> {
    fn constructed(&mut self, constructor: Constructor, operands: Vec<Expr>, node: &Node<'_>) -> Result<Expr> {
        let function = constructor.function(operands.iter().all(|operand| has_immutable_json(operand.ty())));
        let options = ConstructorOptions { skips_nulls: node.skips_nulls(), has_unique_keys: node.has_unique_keys };
        let mut operands = self.with_json_casts(operands, node.span)?;
        operands.push(constant((options.value(), DataType::INT4)));
        Ok(call(function, operands, function.returns))
    }

    /// `JSON(…)`
    pub(super) fn json_parse(&mut self, node: &Node<'_>) -> Result<Expr> {
        let (operand, span) = (&node.operands[0], node.operands[0].value.span());
        if !node.has_unique_keys {
            let value = self.json_operand(operand)?;
            let value = self.decoded(value, operand.format, span)?;
            return self.cast(value, DataType::JSON, NO_TYPMOD, span);
        }
        let value = self.expr(operand.value)?;
        if let Some(format) = operand.format.filter(|format| format.encoding != JsonEncoding::Default && value.ty() != DataType::BYTEA) {
            let message = "cannot use JSON FORMAT ENCODING clause for non-bytea input types";
            return self.fail(format.span, SqlState::FEATURE_NOT_SUPPORTED, message);
        }
        let value = self.decoded(value, operand.format, span)?;
        if value.ty() != DataType::UNKNOWN && !is_string(value.ty()) {
            return self.fail(node.span, SqlState::DATATYPE_MISMATCH, "cannot use non-string types with WITH UNIQUE KEYS clause");
        }
        Ok(call(&UNIQUE_JSON, vec![self.coerce(value, DataType::TEXT, span)?], DataType::JSON))
    }

    pub(super) fn json_scalar(&mut self, node: &Node<'_>) -> Result<Expr> {
        let operand = self.json_operand(&node.operands[0])?;
        self.constructed(Constructor::JsonScalar, vec![operand], node)
    }

    pub(super) fn json_serialize(&mut self, node: &Node<'_>) -> Result<Expr> {
        let operand = &node.operands[0];
        let value = self.json_operand(operand)?;
        let json = self.read_as_json(value, operand.format, operand.value.span())?;
        let (ty, typmod) = self.json_returning(node, true)?.unwrap_or((DataType::TEXT, NO_TYPMOD));
        if ty != DataType::BYTEA && !is_string(ty) {
            let message = format!("cannot use type {} in RETURNING clause of JSON_SERIALIZE()", ty.name());
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).hint("Try returning a string type or bytea."));
        }
        self.json_result(json, Some((ty, typmod)), node.span)
    }

    /// Applies the FORMAT clauses to the bound keys, values or elements.
    fn formatted_operands(&mut self, node: &Node<'_>, bound: Vec<Expr>) -> Result<Vec<Expr>> {
        let mut out = Vec::with_capacity(bound.len() + 1);
        for (value, operand) in bound.into_iter().zip(&node.operands) {
            let value = self.checked_operand(value, operand.format)?;
            out.push(if operand.format.is_some() { self.read_as_json(value, operand.format, node.span)? } else { value });
        }
        Ok(out)
    }

    /// `JSON_OBJECT` and `JSON_ARRAY`
    pub(super) fn json_container(&mut self, node: &Node<'_>) -> Result<Expr> {
        let bound = node.operands.iter().map(|operand| self.expr(operand.value)).collect::<Result<_>>()?;
        let operands = self.formatted_operands(node, bound)?;
        let returning = self.json_returning(node, true)?;
        let constructor = match (node.form, builds_jsonb(node, returning, &operands)) {
            (JsonForm::Object, false) => Constructor::JsonObject,
            (JsonForm::Object, true) => Constructor::JsonbObject,
            (_, false) => Constructor::JsonArray,
            (_, true) => Constructor::JsonbArray,
        };
        let value = self.constructed(constructor, operands, node)?;
        self.json_result(value, returning, node.span)
    }

    /// `JSON_OBJECTAGG` and `JSON_ARRAYAGG`, as calls of the aggregate that [`Self::chosen_aggregate`] chooses.
    pub(super) fn json_aggregate(&mut self, f: &ast::Function, node: &Node<'_>) -> Result<Expr> {
        if node.is_of_query && self.scopes.last().is_some_and(|scope| scope.star.len() != 1) {
            return self.fail(node.span, SqlState::SYNTAX_ERROR, "subquery must return only one column");
        }
        let mut args = Args { exprs: node.operands.iter().map(|operand| operand.value).collect(), ..Args::default() };
        if let FunctionArguments::List(list) = &f.args
            && let [FunctionArgumentClause::OrderBy(keys)] = &list.clauses[..]
        {
            args.order.extend(keys);
        }
        if f.over.is_some() && !args.order.is_empty() {
            return self.fail(node.span, SqlState::FEATURE_NOT_SUPPORTED, "aggregate ORDER BY is not implemented for window functions");
        }
        let value = self.aggregate_or_window(node.form.words(), f, &args, node.span)?;
        let returning = self.json_returning(node, true)?;
        self.json_result(value, returning, node.span)
    }

    /// The name of the aggregate that a call means, and its arguments. For an SQL/JSON aggregate they depend on the arguments' types.
    pub(in crate::plan::bind) fn chosen_aggregate(
        &mut self,
        name: &str,
        f: &ast::Function,
        bound: Vec<Expr>,
    ) -> Result<(String, Vec<Expr>)> {
        let Some(node) = Node::of_call(f) else { return Ok((name.to_owned(), bound)) };
        let operands = self.formatted_operands(&node, bound)?;
        let returning = self.json_returning(&node, true)?;
        let parts = [
            if builds_jsonb(&node, returning, &operands) { "jsonb" } else { "json" },
            if node.form == JsonForm::ObjectAgg { "_object_agg" } else { "_agg" },
            if node.has_unique_keys { "_unique" } else { "" },
            if node.skips_nulls() { "_strict" } else { "" },
        ];
        Ok((parts.concat(), operands))
    }

    /// `IS JSON`, without its NOT.
    pub(in crate::plan::bind) fn is_json_test(
        &mut self,
        operand: &ast::Expr,
        kind: Option<&JsonPredicateType>,
        uniqueness: Option<&JsonKeyUniqueness>,
    ) -> Result<Expr> {
        let (value, span) = (self.expr(operand)?, operand.span());
        let value = match self.decoded(value, None, span)? {
            value if is_json(value.ty()) => value,
            value if value.ty() == DataType::UNKNOWN || is_string(value.ty()) => self.coerce(value, DataType::TEXT, span)?,
            other => {
                let message = format!("cannot use type {} in IS JSON predicate", other.ty().name());
                return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
            }
        };
        let kind = match kind {
            None | Some(JsonPredicateType::Value) => JsonKind::Value,
            Some(JsonPredicateType::Scalar) => JsonKind::Scalar,
            Some(JsonPredicateType::Array) => JsonKind::Array,
            Some(JsonPredicateType::Object) => JsonKind::Object,
        };
        let is_unique = Datum::Bool(matches!(uniqueness, Some(JsonKeyUniqueness::WithUniqueKeys)));
        let args = vec![value, constant((Datum::Int4(kind as i32), DataType::INT4)), constant((is_unique, DataType::BOOL))];
        Ok(call(&IS_JSON, args, DataType::BOOL))
    }
}
