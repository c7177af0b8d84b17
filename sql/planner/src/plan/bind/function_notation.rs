//! `t.f` for `f(t)`, where the relation `t` has no column `f`, and `a(t)` for `(t).a`, where no function `a` takes the row.

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident, ObjectName};

use super::Binder;
use super::overloads::Candidates;
use super::scope::{name_span, shown};
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::CloneTree;
use crate::plan::expr::Expr;
use crate::types::DataType;
use crate::types::own::attributes;

/// The call `f(t.*)` that the parts of the name `t.f` stand for.
pub(super) fn call_of(parts: &[Ident]) -> Option<ast::Function> {
    let (function, relation) = parts.split_last()?;
    let row = ast::Expr::QualifiedWildcard(ObjectName::from(relation.to_vec()), ast::helpers::attached_token::AttachedToken::empty());
    let args = vec![FunctionArg::Unnamed(FunctionArgExpr::Expr(row))];
    Some(ast::Function {
        name: ObjectName::from(vec![function.clone()]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList { duplicate_treatment: None, args, clauses: Vec::new() }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}

/// The selection `(row).a` that the call `a(row)` may stand for. Only a name counts as the row.
pub(super) fn selection_of(call: &ast::Function) -> Option<ast::Expr> {
    let ([name], FunctionArguments::List(list), None, None) = (&call.name.0[..], &call.args, &call.over, &call.filter) else { return None };
    let [FunctionArg::Unnamed(FunctionArgExpr::Expr(row))] = &list.args[..] else { return None };
    let is_name = matches!(row, ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_) | ast::Expr::QualifiedWildcard(..));
    let access_chain = vec![ast::AccessExpr::Dot(ast::Expr::Identifier(name.as_ident()?.clone()))];
    (is_name && list.clauses.is_empty() && list.duplicate_treatment.is_none())
        .then(|| ast::Expr::CompoundFieldAccess { root: Box::new(ast::Expr::Nested(Box::new(row.clone_tree()))), access_chain })
}

/// Whether `t.name` can call a built-in function. It is never a cast or a keyword, nor an aggregate that takes rows only since PostgreSQL 16.
fn may_be_built_in(name: &str) -> bool {
    let is_excluded = matches!(name, "min" | "max" | "any_value" | "coalesce" | "greatest" | "least" | "row" | "grouping");
    !is_excluded && DataType::from_call_name(name).is_none() && !crate::functions::functions_named(name).is_empty()
}

impl Binder<'_> {
    /// Binds a call that fits no function as the selection of a field. Returns `no_function` if the argument has no such field.
    pub(super) fn field_in_place_of_call(&mut self, call: &ast::Function, no_function: SqlError) -> Result<Expr> {
        let Some(selection) = selection_of(call).filter(|_| self.is_client_text()) else { return Err(no_function) };
        let ast::Expr::CompoundFieldAccess { root, .. } = &selection else { return Err(no_function) };
        let (name, row) = (shown(&call.name), self.expr(root)?);
        let of_type = attributes(row.ty().base()).is_some_and(|fields| fields.iter().flatten().any(|field| *field.name == name));
        if !of_type && !self.record_fields(&row).is_some_and(|fields| fields.iter().any(|(field, _)| *field == name)) {
            return Err(no_function);
        }
        if let Some(recording) = self.recorder() {
            recording.fields_as_calls.insert(name_span(&call.name).start);
        }
        self.expr(&selection)
    }

    /// Binds a qualified name that is no column as a call. Returns `no_column` if no function takes the row.
    pub(super) fn call_in_place_of_column(&mut self, parts: &[Ident], no_column: SqlError) -> Result<Expr> {
        let (Some(call), Some(name)) = (call_of(parts), parts.last()) else { return Err(no_column) };
        if !self.is_client_text() {
            return Err(no_column);
        }
        let value = match self.candidates(&call.name)? {
            Some(candidates) => {
                let includes_built_in = candidates.includes_built_in && may_be_built_in(&name.value);
                self.function_among(&Candidates { includes_built_in, ..candidates }, &call)
            }
            None if may_be_built_in(&name.value) => self.function(&call),
            None => return Err(no_column),
        };
        match value {
            Err(error) if matches!(error.code, SqlState::UNDEFINED_FUNCTION | SqlState::WRONG_OBJECT_TYPE | SqlState::UNDEFINED_TABLE) => {
                Err(no_column)
            }
            value => {
                if let Some(recording) = self.recorder() {
                    recording.calls_as_columns.insert(name.span.start);
                }
                value
            }
        }
    }
}
