//! The SQL/JSON functions. Each becomes ordinary expressions over the functions in [`crate::functions::sql_json`].
//!
//! ```text
//!   constructors   JSON, JSON_SCALAR, JSON_SERIALIZE, JSON_OBJECT, JSON_ARRAY, the two aggregates, IS JSON
//!   query          JSON_EXISTS, JSON_QUERY, JSON_VALUE
//!   behavior       ON EMPTY and ON ERROR
//!   table          JSON_TABLE
//! ```
//! This file has what they share: FORMAT JSON, RETURNING, and the rule that a user's function of the same name comes first.

mod behavior;
mod constructors;
mod query;
mod table;

use sqlparser::ast::{self, FunctionArg, FunctionArguments, Ident, ObjectName, Spanned};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::overloads::Candidates;
use super::scope::{idents, name_span};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::FunctionDef;
use crate::grammar::ast_extensions::json::{JsonEncoding, JsonForm, JsonFormat, JsonNode, JsonOperand};
use crate::plan::expr::{Expr, FunctionRef};
use crate::types::{CastContext, DataType, Datum, NO_TYPMOD};

type Node<'e> = JsonNode<&'e ast::Expr>;

/// A type and its modifier.
type Returning = (DataType, i32);

fn call(function: &'static FunctionDef, args: Vec<Expr>, ty: DataType) -> Expr {
    Expr::Call { function: FunctionRef(function), args, ty }
}

fn constant((value, ty): (Datum, DataType)) -> Expr {
    Expr::Const { value, ty }
}

fn is_string(ty: DataType) -> bool {
    ty.category() == 'S'
}

fn is_json(ty: DataType) -> bool {
    matches!(ty, DataType::JSON | DataType::JSONB)
}

/// The name that an SQL/JSON function was called by, if the call has no clause and so can mean a user's function.
pub(super) fn ordinary_name(name: &ObjectName, arguments: &[FunctionArg]) -> Option<ObjectName> {
    let form = JsonForm::of(name).filter(|_| arguments.iter().all(|argument| matches!(argument, FunctionArg::Unnamed(_))))?;
    Some(ObjectName::from(vec![Ident::with_span(name_span(name), form.words())]))
}

impl Binder<'_> {
    /// A call that the grammar has read as an SQL/JSON function.
    pub(super) fn sql_json_call(&mut self, f: &ast::Function, node: &Node<'_>) -> Result<Expr> {
        let FunctionArguments::List(list) = &f.args else { return Err(SqlError::internal("an SQL/JSON function without arguments")) };
        if let Some(name) = ordinary_name(&f.name, &list.args)
            && let Some(candidates) = self.candidates(&name)?
        {
            match self.function_among(&Candidates { includes_built_in: false, ..candidates }, f) {
                Err(error) if error.code == SqlState::UNDEFINED_FUNCTION => {}
                outcome => return outcome,
            }
        }
        let is_aggregated = f.over.is_some() || f.filter.is_some() || !list.clauses.is_empty();
        if !f.within_group.is_empty() || (is_aggregated && !node.form.is_aggregate()) {
            let name = node.form.words().to_uppercase();
            return self.fail(node.span, SqlState::SYNTAX_ERROR, format!("{name} cannot have this clause of an aggregate function"));
        }
        if node.form.is_aggregate() { self.json_aggregate(f, node) } else { self.sql_json_value(node) }
    }

    /// A function that is neither an aggregate nor a table.
    pub(super) fn sql_json_value(&mut self, node: &Node<'_>) -> Result<Expr> {
        match node.form {
            JsonForm::Parse => self.json_parse(node),
            JsonForm::Scalar => self.json_scalar(node),
            JsonForm::Serialize => self.json_serialize(node),
            JsonForm::Object | JsonForm::Array => self.json_container(node),
            JsonForm::Exists | JsonForm::Query | JsonForm::Value => self.json_query_function(node),
            form => self.fail(node.span, SqlState::SYNTAX_ERROR, format!("{} is not allowed here", form.words().to_uppercase())),
        }
    }

    /// `json(x)` is a cast or a function as in PostgreSQL 15. If `error` says that it is neither, it is the constructor.
    pub(super) fn json_constructor_instead(&mut self, f: &ast::Function, error: SqlError) -> Result<Expr> {
        let is_json = matches!(idents(&f.name)[..], [name] if name.value == "json" && name.quote_style.is_none());
        if !is_json || error.code != SqlState::UNDEFINED_FUNCTION || !error.message.starts_with("function json(") {
            return Err(error);
        }
        let args = self.arguments(f, name_span(&f.name))?;
        match args.exprs[..] {
            [value] if args.is_plain() => {
                self.sql_json_value(&Node { operands: vec![JsonOperand::plain(value)], ..Node::new(JsonForm::Parse, name_span(&f.name)) })
            }
            _ => Err(error),
        }
    }

    /// Binds an operand, and checks that only a `bytea` has an encoding. An untyped literal becomes a text.
    fn json_operand(&mut self, operand: &JsonOperand<&ast::Expr>) -> Result<Expr> {
        let value = self.expr(operand.value)?;
        self.checked_operand(value, operand.format)
    }

    fn checked_operand(&mut self, value: Expr, format: Option<JsonFormat>) -> Result<Expr> {
        match format {
            Some(JsonFormat { encoding, span }) if encoding != JsonEncoding::Default && value.ty() != DataType::BYTEA => {
                self.fail(span, SqlState::DATATYPE_MISMATCH, "JSON ENCODING clause is only allowed for bytea input type")
            }
            _ => self.settle(value),
        }
    }

    /// A `bytea` as the text that it encodes. Any other value stays as it is.
    fn decoded(&mut self, value: Expr, format: Option<JsonFormat>, span: Span) -> Result<Expr> {
        if value.ty() != DataType::BYTEA {
            return Ok(value);
        }
        let encoding = format.map(|format| format.encoding).filter(|encoding| *encoding != JsonEncoding::Default);
        let name = Datum::text(encoding.unwrap_or(JsonEncoding::Utf8).words());
        self.call_bound("convert_from", vec![value, constant((name, DataType::NAME))], span)
    }

    /// Reads a string or a `bytea` as `json`. Without `format`, the function implies the clause.
    fn read_as_json(&mut self, value: Expr, format: Option<JsonFormat>, span: Span) -> Result<Expr> {
        if is_json(value.ty()) {
            return Ok(value);
        }
        if value.ty() != DataType::BYTEA && !is_string(value.ty()) {
            let (how, span) = format.map_or(("implicit", span), |format| ("explicit", format.span));
            return self.fail(span, SqlState::DATATYPE_MISMATCH, format!("cannot use non-string types with {how} FORMAT JSON clause"));
        }
        let text = self.decoded(value, format, span)?;
        self.cast(text, DataType::JSON, NO_TYPMOD, span)
    }

    /// The type after RETURNING. `takes_any_format`: FORMAT JSON may follow any type.
    fn json_returning(&mut self, node: &Node<'_>, takes_any_format: bool) -> Result<Option<Returning>> {
        let Some(written) = &node.returning else { return Ok(None) };
        let (ty, typmod) = self.named_type(written).map_err(|error| self.at(node.span, error))?;
        let refusal = |message: &str| SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
        if ty.is_pseudo() {
            return Err(refusal("returning pseudo-types is not supported in SQL/JSON functions"));
        }
        let Some(JsonFormat { encoding, span }) = node.returning_format else { return Ok(Some((ty, typmod))) };
        let error = if !(takes_any_format || ty == DataType::BYTEA || is_json(ty) || is_string(ty)) {
            refusal("cannot use JSON format with non-string output types")
        } else if encoding != JsonEncoding::Default && ty != DataType::BYTEA {
            refusal("cannot set JSON encoding for non-bytea output types")
        } else if matches!(encoding, JsonEncoding::Utf16 | JsonEncoding::Utf32) {
            refusal("unsupported JSON encoding").hint("Only UTF8 JSON encoding is supported.")
        } else {
            return Ok(Some((ty, typmod)));
        };
        Err(self.at(span, error))
    }

    /// The result of a constructor in the type after RETURNING.
    fn json_result(&mut self, value: Expr, returning: Option<Returning>, span: Span) -> Result<Expr> {
        let (Some((to, typmod)), from) = (returning, value.ty()) else { return Ok(value) };
        if to == DataType::BYTEA {
            let text = self.cast(value, DataType::TEXT, NO_TYPMOD, span)?;
            return self.call_bound("convert_to", vec![text, constant((Datum::text("UTF8"), DataType::NAME))], span);
        }
        match self.try_coerce(value, to, typmod, CastContext::Assignment, span)? {
            Some(value) => Ok(value),
            None => Err(SqlError::new(SqlState::CANNOT_COERCE, format!("cannot cast type {} to {}", from.name(), to.name()))),
        }
    }

    /// The document of a query function or a table, as `jsonb`.
    fn json_document(&mut self, node: &Node<'_>) -> Result<Expr> {
        let operand = &node.operands[0];
        let (value, span) = (self.json_operand(operand)?, operand.value.span());
        let value = if operand.format.is_some() { self.decoded(value, operand.format, span)? } else { value };
        self.cast(value, DataType::JSONB, NO_TYPMOD, span)
    }
}
