//! The checks that `plpgsql.extra_errors` and `plpgsql.extra_warnings` switch on.

use std::collections::BTreeMap;

use crate::error::{SqlError, SqlState};

/// The two settings.
pub const SETTINGS: [&str; 2] = ["plpgsql.extra_errors", "plpgsql.extra_warnings"];
const NAMES: [&str; 3] = ["shadowed_variables", "too_many_rows", "strict_multi_assignment"];

/// One of the checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExtraCheck {
    /// A variable hides one of an enclosing block.
    ShadowedVariables,
    /// `INTO` gets more than one row.
    TooManyRows,
    /// A row has another number of fields than its target.
    StrictMultiAssignment,
}

/// What a check does when it fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckLevel {
    /// It raises an error.
    Error,
    /// It sends a warning.
    Warning,
}

impl ExtraCheck {
    /// Its level under these settings; `None`: it is off.
    pub fn level(self, settings: &BTreeMap<String, String>) -> Option<CheckLevel> {
        let is_it = |word: &str| ["all", NAMES[self as usize]].iter().any(|name| word.trim().eq_ignore_ascii_case(name));
        let is_on = |setting: &str| settings.get(setting).is_some_and(|list| list.split(',').any(is_it));
        SETTINGS.into_iter().zip([CheckLevel::Error, CheckLevel::Warning]).find(|(setting, _)| is_on(setting)).map(|(_, level)| level)
    }
}

/// Whether the settings take this value.
pub fn is_valid(list: &str) -> bool {
    let is_among = |word: &str, names: &[&str]| names.iter().any(|name| word.trim().eq_ignore_ascii_case(name));
    is_among(list, &["", "all", "none"]) || list.split(',').all(|word| is_among(word, &NAMES))
}

/// The report of [`ExtraCheck::StrictMultiAssignment`].
pub(super) fn uneven_assignment(level: CheckLevel) -> SqlError {
    let setting = if level == CheckLevel::Error { "extra_errors" } else { "extra_warnings" };
    SqlError::new(SqlState::DATATYPE_MISMATCH, "number of source and target fields in assignment does not match")
        .detail(format!("strict_multi_assignment check of {setting} is active."))
        .hint("Make sure the query returns the exact list of columns.")
}
