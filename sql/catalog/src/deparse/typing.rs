//! The types of the expressions that are printed, by the binder's rules. A type that is not certain is `None`: a guess would be printed as
//! a cast, and change the meaning of the text.

use sqlparser::ast::{self, BinaryOperator, Expr, UnaryOperator, Value};

use super::{Printer, column_parts, number_type, parse_type, plain_argument, string_of, unnest};
use crate::functions::{ResolvedCall, functions_named, resolve_function, resolve_operator, select_common_type};
use crate::grammar::ast_extensions::json::JsonNode;
use crate::types::own::find_type;
use crate::types::{DataType, split_name};

impl Printer<'_> {
    /// The type of an expression, `None` if it is an untyped literal or not known.
    pub fn type_of(&self, expr: &Expr) -> Option<DataType> {
        if let Some(number) = signed_number(expr) {
            return Some(number_type(&number));
        }
        match unnest(expr) {
            Expr::Identifier(_) | Expr::CompoundIdentifier(_) => {
                let parts = column_parts(expr)?;
                match self.scope {
                    Some(scope) => scope.find(parts).and_then(|c| c.1.ty),
                    None => self.columns.iter().find(|c| Some(&c.name) == parts.last().map(|p| &p.value)).map(|c| c.ty),
                }
            }
            Expr::Cast { data_type, .. } => parse_type(data_type).or_else(|| own_type(&data_type.to_string())),
            Expr::Collate { expr, .. } => self.type_of(expr),
            Expr::CompoundFieldAccess { root, access_chain } => self.accessed_type(root, access_chain),
            Expr::TypedString(typed) => parse_type(&typed.data_type),
            Expr::Value(value) => matches!(value.value, Value::Boolean(_)).then_some(DataType::BOOL),
            Expr::UnaryOp { op: UnaryOperator::Minus | UnaryOperator::Plus, expr } => self.type_of(expr),
            Expr::BinaryOp { op: BinaryOperator::And | BinaryOperator::Or, .. } => Some(DataType::BOOL),
            Expr::BinaryOp { left, op, right } => Some(self.operator(&op.to_string(), left, right)?.returns).filter(|ty| !ty.is_pseudo()),
            Expr::Case { conditions, else_result, .. } => {
                self.common_type(else_result.as_deref().into_iter().chain(conditions.iter().map(|when| &when.result)))
            }
            Expr::Function(function) if let Some(node) = JsonNode::of_call(function) => self.sql_json_type(&node),
            Expr::Function(function) => self.result_type(function),
            Expr::Substring { expr, .. } | Expr::Overlay { expr, .. } | Expr::Trim { expr, .. } => {
                matches!(self.operand_type(expr)?, DataType::TEXT | DataType::VARCHAR).then_some(DataType::TEXT)
            }
            _ => None,
        }
    }

    /// Whether a cast to `text` is of a built-in call or operator that returns it. PostgreSQL does not keep such a cast.
    pub(super) fn is_redundant_cast(&self, inner: &Expr, to: &ast::DataType) -> bool {
        let is_certain = match unnest(inner) {
            Expr::Function(ast::Function { name, args: ast::FunctionArguments::List(list), .. }) => {
                let (name, args) = (name.to_string(), list.args.iter().map(plain_argument).collect::<Option<Vec<_>>>());
                name == "coalesce" || args.is_some_and(|args| self.resolved(&name, &args).is_some())
            }
            Expr::BinaryOp { .. } | Expr::Case { .. } | Expr::CompoundFieldAccess { .. } => true,
            Expr::Substring { .. } | Expr::Overlay { .. } | Expr::Trim { .. } => true,
            _ => false,
        };
        is_certain && parse_type(to) == Some(DataType::TEXT) && self.type_of(inner) == Some(DataType::TEXT)
    }

    fn result_type(&self, function: &ast::Function) -> Option<DataType> {
        let name = function.name.to_string();
        let name = name.strip_prefix("pg_catalog.").unwrap_or(&name);
        if let ast::FunctionArguments::List(list) = &function.args
            && let Some(args) = list.args.iter().map(plain_argument).collect::<Option<Vec<&Expr>>>()
        {
            if matches!(name, "coalesce" | "greatest" | "least") {
                return self.common_type(args.into_iter());
            }
            if let Some(call) = self.resolved(name, &args) {
                return Some(call.returns).filter(|ty| !ty.is_pseudo());
            }
        }
        let overloads = functions_named(name);
        let first = overloads.first()?.returns;
        (!first.is_pseudo() && overloads.iter().all(|f| f.returns == first)).then_some(first)
    }

    /// As [`Self::type_of`], with `unknown` for an untyped literal.
    pub(super) fn operand_type(&self, expr: &Expr) -> Option<DataType> {
        if is_untyped(expr) { Some(DataType::UNKNOWN) } else { self.type_of(expr) }
    }

    /// The type to which all of these expressions are converted.
    pub fn common_type<'e>(&self, exprs: impl Iterator<Item = &'e Expr>) -> Option<DataType> {
        let types: Vec<DataType> = exprs.map(|expr| self.operand_type(expr)).collect::<Option<_>>()?;
        select_common_type(&types, "").ok()
    }

    /// Which function a call means.
    pub(super) fn resolved(&self, name: &str, args: &[&Expr]) -> Option<ResolvedCall> {
        let types: Vec<DataType> = args.iter().map(|arg| self.operand_type(arg)).collect::<Option<_>>()?;
        resolve_function(name, &types, false).ok()
    }

    /// Which function an operator means.
    pub(super) fn operator(&self, written: &str, left: &Expr, right: &Expr) -> Option<ResolvedCall> {
        let symbol = written.strip_prefix("OPERATOR(pg_catalog.").and_then(|rest| rest.strip_suffix(')')).unwrap_or(written);
        Some(resolve_operator(symbol, Some(self.operand_type(left)?), self.operand_type(right)?).ok()?.call)
    }
}

/// A user's type, by the name that is shown.
pub(super) fn own_type(name: &str) -> Option<DataType> {
    if let Some(element) = name.strip_suffix("[]") {
        return own_type(element)?.array_type();
    }
    match &split_name(name)?[..] {
        [name] => find_type(None, name),
        [schema, name] => find_type(Some(schema), name),
        _ => None,
    }
}

pub(super) fn is_null(expr: &Expr) -> bool {
    matches!(unnest(expr), Expr::Value(value) if value.value == Value::Null)
}

/// Whether an expression is a literal that takes its type from its context.
pub(super) fn is_untyped(expr: &Expr) -> bool {
    is_null(expr) || string_of(unnest(expr)).is_some()
}

/// The text of a number. The minus signs before it are part of the constant, and decide its type.
pub(super) fn signed_number(expr: &Expr) -> Option<String> {
    match unnest(expr) {
        Expr::Value(ast::ValueWithSpan { value: Value::Number(digits, _), .. }) => Some(digits.clone()),
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => {
            let number = signed_number(expr)?;
            Some(number.strip_prefix('-').map_or_else(|| format!("-{number}"), str::to_owned))
        }
        _ => None,
    }
}
