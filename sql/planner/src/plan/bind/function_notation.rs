//! `t.f` for `f(t)`, where the relation `t` has no column `f`.

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident, ObjectName};

use super::Binder;
use super::overloads::Candidates;
use crate::error::{Result, SqlError, SqlState};
use crate::plan::expr::Expr;
use crate::types::DataType;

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

/// Whether `t.name` can call a built-in function. It is never a cast or a keyword, nor an aggregate that takes rows only since PostgreSQL 16.
fn may_be_built_in(name: &str) -> bool {
    let is_excluded = matches!(name, "min" | "max" | "any_value" | "coalesce" | "greatest" | "least" | "row" | "grouping");
    !is_excluded && DataType::from_call_name(name).is_none() && !crate::functions::functions_named(name).is_empty()
}

impl Binder<'_> {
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
