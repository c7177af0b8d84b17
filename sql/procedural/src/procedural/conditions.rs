//! Errors by name, as `EXCEPTION WHEN` and `RAISE` call them.

use std::sync::LazyLock;

use crate::error::{Result, SqlError, SqlState};

static NAMED: LazyLock<Vec<(SqlState, &str)>> = LazyLock::new(|| {
    let lines = include_str!("conditions.txt").lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split_once(' ')).map(|(code, name)| (SqlState::of(code), name)).collect()
});

/// What a handler catches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    /// OTHERS: all but what is to end the statement, and failed assertions.
    Others,
    /// One error; with `000` at its end all of its class.
    State(SqlState),
}

impl Condition {
    /// Whether it catches this error.
    pub fn catches(self, code: SqlState) -> bool {
        match self {
            Condition::Others => code != SqlState::QUERY_CANCELED && code != ASSERT_FAILURE,
            Condition::State(state) => state == code || state.as_str().ends_with("000") && state.as_str()[..2] == code.as_str()[..2],
        }
    }
}

/// `P0004`
pub(crate) const ASSERT_FAILURE: SqlState = SqlState::of("P0004");

/// The conditions that a name stands for.
///
/// # Errors
/// `42704`
pub(crate) fn conditions(name: &str) -> Result<Vec<Condition>> {
    if name == "others" {
        return Ok(vec![Condition::Others]);
    }
    let found: Vec<Condition> = NAMED.iter().filter(|known| known.1 == name).map(|known| Condition::State(known.0)).collect();
    if found.is_empty() { Err(unknown(name)) } else { Ok(found) }
}

/// The error that a name or five characters stand for.
///
/// # Errors
/// `42704`
pub(crate) fn state(name: &str) -> Result<SqlState> {
    if let Some(state) = SqlState::parse(name) {
        return Ok(state);
    }
    NAMED.iter().find(|known| known.1 == name).map(|known| known.0).ok_or_else(|| unknown(name))
}

fn unknown(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("unrecognized exception condition \"{name}\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_classes_catch_what_they_say() {
        let catches = |name: &str, code| conditions(name).unwrap().iter().any(|condition| condition.catches(SqlState::of(code)));
        assert!(catches("duplicate_object", "42710") && !catches("duplicate_object", "42P07"));
        assert!(catches("integrity_constraint_violation", "23505") && !catches("unique_violation", "23503"));
        assert!(catches("null_value_not_allowed", "22004") && catches("null_value_not_allowed", "39004"));
        assert!(catches("others", "XX000") && !catches("others", "57014") && !catches("others", "P0004"));
        assert!(catches("query_canceled", "57014"));
        assert_eq!(conditions("nothing").unwrap_err().message, "unrecognized exception condition \"nothing\"");
    }

    #[test]
    fn codes_are_what_their_characters_say() {
        assert_eq!((state("division_by_zero").unwrap().as_str(), state("ZZ123").unwrap().as_str()), ("22012", "ZZ123"));
        assert_eq!(state("zz123").unwrap_err().message, "unrecognized exception condition \"zz123\"");
    }
}
