//! The body of a routine in SQL, as [`Code`]: one step for each statement.

use std::sync::Arc;

use super::code::{Code, Form, Options, Place, Sql, SqlId, Step, Variable, VariableType};
use super::signature::{Header, ResultStep, Returns};
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::{Conflict, Field, Named, Names, Sight};
use crate::front::{Parsed, Statement, Transaction};
use crate::types::casts::{CastContext, find_cast};
use crate::types::{DataType, NO_TYPMOD};

/// Compiles the statements of a body.
///
/// # Errors
/// `0A000` for transaction control, `42P13` if a result is missing.
pub fn compile_sql(statements: Vec<Parsed>, header: &Header) -> Result<(Code, Vec<Sql>)> {
    let variable = |name: &str, ty: VariableType| Variable { name: Arc::from(name), ty, constant: false, not_null: false };
    let options = Options { conflict: Conflict::Column, ..Options::default() };
    let mut code = Code { options, signature: Some(header.signature.clone()), ..Code::default() };
    // The machine sets FOUND, which has no name here.
    code.variables.push(variable("", VariableType::Value(DataType::BOOL, NO_TYPMOD)));
    let mut names = Names::default();
    let mut sight = names.add(Sight::default(), &header.name, Named::Block);
    header.collation.clone().into_iter().for_each(|collation| names.collate_last(collation));
    for (known_as, ty) in &header.variables {
        let named = Named::Variable(code.variables.len(), !matches!(ty, VariableType::Value(..)));
        known_as.iter().for_each(|name| sight = names.add(sight, name, named));
        code.variables.push(variable(known_as.first().map_or("", String::as_str), ty.clone()));
    }
    code.names = Arc::new(names);
    let has_result = !matches!(header.signature.returns, Returns::Void);
    if has_result && statements.is_empty() {
        return Err(no_final_query(&header.signature.returns));
    }
    let (count, mut sql) = (statements.len(), vec![]);
    for (at, parsed) in statements.into_iter().enumerate() {
        refuse_transaction_control(&parsed)?;
        let is_result = has_result && at + 1 == count;
        let text = parsed.source.text().to_string();
        let (step, parsed) = match &parsed.statement {
            _ if is_result => (Step::Result(Box::new(ResultStep::LastStatement(SqlId(at)))), parsed),
            Statement::Call(query) => (Step::Call { sql: SqlId(at), arguments: vec![] }, (**query).clone()),
            _ => (Step::Perform(SqlId(at)), parsed),
        };
        code.steps.push(step);
        code.places.push(Place { line: at as u32 + 1, doing: "" });
        sql.push(Sql { parsed: Ok(Parsed { parameters: 0, ..parsed }), text, before: 0, form: Form::Body, sight });
    }
    code.steps.push(Step::Return);
    Ok((code, sql))
}

fn refuse_transaction_control(parsed: &Parsed) -> Result<()> {
    match &parsed.statement {
        Statement::Transaction(Transaction::Set(_) | Transaction::SetDefaults(_) | Transaction::SetConstraints { .. }) => Ok(()),
        Statement::Transaction(_) => {
            let word = parsed.text().split_whitespace().next().unwrap_or_default().to_uppercase();
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("{word} is not allowed in an SQL function")))
        }
        _ => Ok(()),
    }
}

fn mismatch(returns: &Returns, detail: String) -> SqlError {
    let ty = match returns {
        Returns::Value(ty) | Returns::Row(_, Some(ty)) => *ty,
        _ => DataType::RECORD,
    };
    SqlError::new(SqlState::of("42P13"), format!("return type mismatch in function declared to return {}", ty.name())).detail(detail)
}

/// The error for a last statement that gives no rows.
pub fn no_final_query(returns: &Returns) -> SqlError {
    mismatch(returns, "Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING.".into())
}

fn is_assignable(from: DataType, to: DataType) -> bool {
    let to = to.base();
    from == to || (from == DataType::RECORD && to.is_composite()) || find_cast(from, to, CastContext::Assignment).is_some()
}

/// Whether the one column of the last statement is the whole result row.
pub(crate) fn is_whole_row(returns: &Returns, columns: &[Field], is_procedure: bool) -> bool {
    let [only] = columns else { return false };
    match returns {
        Returns::Row(_, Some(ty)) => only.ty == ty.base() || only.ty == DataType::RECORD,
        Returns::Row(_, None) | Returns::Record => !is_procedure && (only.ty == DataType::RECORD || only.ty.is_composite()),
        _ => false,
    }
}

/// Checks the columns of the last statement against the declared result.
///
/// # Errors
/// `42P13`
pub fn check_result(returns: &Returns, columns: &[Field], is_procedure: bool) -> Result<()> {
    let problem = match (returns, columns) {
        (Returns::Value(ty), [only]) if !is_assignable(only.ty, *ty) => format!("Actual return type is {}.", only.ty.name()),
        (Returns::Value(_), [] | [_, _, ..]) => "Final statement must return exactly one column.".into(),
        (Returns::Row(fields, _), _) if !is_whole_row(returns, columns, is_procedure) => {
            match fields.iter().zip(columns).position(|(field, column)| !is_assignable(column.ty, field.ty)) {
                Some(at) => {
                    format!("Final statement returns {} instead of {} at column {}.", columns[at].ty.name(), fields[at].ty.name(), at + 1)
                }
                None if columns.len() > fields.len() => "Final statement returns too many columns.".into(),
                None if columns.len() < fields.len() => "Final statement returns too few columns.".into(),
                None => return Ok(()),
            }
        }
        _ => return Ok(()),
    };
    Err(mismatch(returns, problem))
}
