//! Runs RAISE and GET DIAGNOSTICS, and adds the CONTEXT to errors of a block.

use super::code::{Diagnostic, Level, Raise, RaiseOption, Target};
use super::conditions;
use super::frame::{Frame, Typed};
use super::host::Host;
use super::machine::Machine;
use super::values::assign;
use crate::error::{Result, SqlError, SqlState};
use crate::types::limits;
use crate::types::{DataType, Datum};

/// `P0001`
const RAISE_EXCEPTION: SqlState = SqlState::of("P0001");
/// `0Z002`
const NO_HANDLER: SqlState = SqlState::of("0Z002");

/// An error with one more line that says where it came from, the innermost first.
pub fn with_context(mut error: SqlError, line: &str) -> SqlError {
    let context = &mut error.more.get_or_insert_default().context;
    match context {
        Some(context) => {
            context.push('\n');
            context.push_str(line);
        }
        None => *context = Some(line.to_owned()),
    }
    error
}

/// RAISE: an error, or something for the client.
pub(crate) async fn raise(machine: &mut Machine, raise: &Raise, host: &mut impl Host) -> Result<()> {
    if raise.is_bare() {
        let Some(error) = machine.error.as_deref().cloned() else {
            return Err(SqlError::new(NO_HANDLER, "RAISE without parameters cannot be used outside an exception handler"));
        };
        machine.again = true;
        return Err(error);
    }
    let mut code = raise.condition.as_deref().map(conditions::state).transpose()?;
    let mut condition = raise.condition.clone();
    let mut message = match &raise.message {
        Some(format) => Some(formatted(&machine.frame, format, raise, host).await?),
        None => None,
    };
    let mut options: Vec<(RaiseOption, String)> = vec![];
    for (option, value) in &raise.options {
        let value = host.value(*value, &machine.frame).await?;
        if value.value.is_null() {
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "RAISE statement option cannot be null"));
        }
        let _claim = limits::reserve_text_form(&value.value)?;
        let text = host.text(&value);
        let given = match option {
            RaiseOption::Errcode => code.is_some(),
            RaiseOption::Message => message.is_some(),
            other => options.iter().any(|known| known.0 == *other),
        };
        if given {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("RAISE option already specified: {}", option.word())));
        }
        match option {
            RaiseOption::Errcode => (code, condition) = (Some(conditions::state(&text)?), Some(text)),
            RaiseOption::Message => message = Some(text),
            other => options.push((*other, text)),
        }
    }
    let code = code.unwrap_or(match raise.level {
        Level::Exception => RAISE_EXCEPTION,
        Level::Warning => SqlState::WARNING,
        _ => SqlState::SUCCESS,
    });
    let message = message.or(condition).unwrap_or_else(|| code.to_string());
    let said = with_options(SqlError::new(code, message), options);
    let severity = match raise.level {
        Level::Exception => return Err(said),
        Level::Warning => "WARNING",
        Level::Notice => "NOTICE",
        Level::Info => "INFO",
        Level::Log => "LOG",
        Level::Debug => "DEBUG",
    };
    let said = with_context(said, &machine.context());
    host.say(severity, said).await
}

fn with_options(mut error: SqlError, options: Vec<(RaiseOption, String)>) -> SqlError {
    if options.is_empty() {
        return error;
    }
    let fields = error.more.get_or_insert_default();
    for (option, text) in options {
        let field = match option {
            RaiseOption::Detail => &mut fields.detail,
            RaiseOption::Hint => &mut fields.hint,
            RaiseOption::Column => &mut fields.column,
            RaiseOption::Constraint => &mut fields.constraint,
            RaiseOption::Datatype => &mut fields.datatype,
            RaiseOption::Table => &mut fields.table,
            RaiseOption::Schema => &mut fields.schema,
            RaiseOption::Errcode | RaiseOption::Message => continue,
        };
        *field = Some(text);
    }
    error
}

/// The message with a value in the place of each `%`.
async fn formatted(frame: &Frame, format: &str, raise: &Raise, host: &mut impl Host) -> Result<String> {
    let (mut out, mut rest, mut values) = (String::new(), format, raise.parameters.iter());
    while let Some((before, after)) = rest.split_once('%') {
        out.push_str(before);
        rest = match after.strip_prefix('%') {
            Some(after) => {
                out.push('%');
                after
            }
            None => {
                let Some(value) = values.next() else { return Err(SqlError::internal("RAISE has too few values")) };
                let value = host.value(*value, frame).await?;
                let _claim = limits::reserve_text_form(&value.value)?;
                limits::check_length(out.len())?;
                out.push_str(&if value.value.is_null() { "<NULL>".to_owned() } else { host.text(&value) });
                after
            }
        };
    }
    out.push_str(rest);
    Ok(out)
}

fn with_callers(context: String, host: &mut impl Host) -> String {
    match host.call_stack() {
        Some(stack) => stack.with_callers(context),
        None => context,
    }
}

/// GET DIAGNOSTICS.
pub(crate) fn diagnose(machine: &mut Machine, stacked: bool, items: &[(Target, Diagnostic)], host: &mut impl Host) -> Result<()> {
    let error = machine.error.as_deref().cloned();
    if stacked && error.is_none() {
        return Err(SqlError::new(NO_HANDLER, "GET STACKED DIAGNOSTICS cannot be used outside an exception handler"));
    }
    let fields = error.as_ref().and_then(|error| error.more.as_deref().cloned()).unwrap_or_default();
    for (target, item) in items {
        let text = match item {
            Diagnostic::RowCount => {
                let count = Typed::new(Datum::Int8(machine.count as i64), DataType::INT8);
                assign(&mut machine.frame, target, count, host)?;
                continue;
            }
            Diagnostic::Context => Some(with_callers(machine.context(), host)),
            Diagnostic::Detail => fields.detail.clone(),
            Diagnostic::Hint => fields.hint.clone(),
            Diagnostic::ErrorContext => fields.context.clone().map(|context| with_callers(context, host)),
            Diagnostic::Column => fields.column.clone(),
            Diagnostic::Constraint => fields.constraint.clone(),
            Diagnostic::Datatype => fields.datatype.clone(),
            Diagnostic::Table => fields.table.clone(),
            Diagnostic::Schema => fields.schema.clone(),
            Diagnostic::Message => error.as_ref().map(|error| error.message.clone()),
            Diagnostic::State => error.as_ref().map(|error| error.code.to_string()),
        };
        assign(&mut machine.frame, target, Typed::new(Datum::text(text.unwrap_or_default()), DataType::TEXT), host)?;
    }
    Ok(())
}
