//! Where an error of a block's own SQL stands: in which statement, and where there.

use crate::error::SqlError;
use crate::procedural::code::{Form, Sql};
use crate::procedural::with_context;
use crate::types::release::Release;

/// An error of a piece of the block's text.
pub(super) fn in_piece(error: SqlError, sql: &Sql) -> SqlError {
    match noun(sql) {
        None if error.more.as_ref().is_none_or(|more| more.position.is_none()) => error,
        what => within(error, what.unwrap_or_default(), &sql.text, sql.before),
    }
}

/// What a context calls a piece. `None`: the machine names the function and the statement's number.
fn noun(sql: &Sql) -> Option<&'static str> {
    match sql.form {
        Form::Expression if Release::is_18() => Some("PL/pgSQL expression"),
        Form::Expression => Some("SQL expression"),
        Form::Statement => Some("SQL statement"),
        Form::Assignment => Some("PL/pgSQL assignment"),
        Form::Body => None,
    }
}

/// The line of a context that names a piece.
pub(super) fn piece_line(sql: &Sql) -> Option<String> {
    noun(sql).map(|what| [what, " \"", &sql.text, "\""].concat())
}

/// An error of a text that the block has made.
pub(super) fn in_text(error: SqlError, text: &str) -> SqlError {
    within(error, "SQL statement", text, 0)
}

fn within(mut error: SqlError, what: &str, text: &str, before: u32) -> SqlError {
    if let Some(more) = &mut error.more
        && let Some(position) = more.position.take()
    {
        more.inner = Some((position.saturating_sub(before).max(1), text.to_owned()));
        return error;
    }
    with_context(error, &format!("{what} \"{text}\""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::SqlState;

    #[test]
    fn an_error_with_a_place_shows_the_statement_and_another_one_names_it() {
        let error = || SqlError::new(SqlState::UNDEFINED_TABLE, "no");
        let more = in_text(error().position(15), "select * from x").more.unwrap();
        assert_eq!((more.position, more.inner, more.context), (None, Some((15, "select * from x".into())), None));
        let more = in_text(error(), "select 1").more.unwrap();
        assert_eq!(more.context.as_deref(), Some("SQL statement \"select 1\""));
    }
}
