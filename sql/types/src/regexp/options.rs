//! The option letters of a regular expression.

use crate::error::{Result, SqlError, SqlState};

/// How a pattern is read and matched.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Options {
    /// `i`: case is ignored.
    pub insensitive: bool,
    /// `g`: the caller wants every match.
    pub global: bool,
    /// `q`: every character stands for itself.
    pub literal: bool,
    /// `x`: white space and comments are skipped.
    pub expanded: bool,
    /// `^` and `$` match at line ends.
    pub lines: bool,
    /// `.` and negated brackets stop at line ends.
    pub stop_at_newline: bool,
}

/// The options of a function's `flags` argument.
///
/// # Errors
/// `22023` for an unknown letter; `0A000` for the POSIX syntaxes `b` and `e`.
pub fn options(flags: &str) -> Result<Options> {
    with_flags(Options::default(), flags)
}

/// Applies option letters in their order.
pub(super) fn with_flags(mut o: Options, flags: &str) -> Result<Options> {
    for c in flags.chars() {
        match c {
            'g' => o.global = true,
            'i' => o.insensitive = true,
            'c' => o.insensitive = false,
            'n' | 'm' => (o.lines, o.stop_at_newline) = (true, true),
            's' => (o.lines, o.stop_at_newline) = (false, false),
            'p' => (o.lines, o.stop_at_newline) = (false, true),
            'w' => (o.lines, o.stop_at_newline) = (true, false),
            'x' => o.expanded = true,
            't' => o.expanded = false,
            'q' => o.literal = true,
            'b' | 'e' => return Err(SqlError::unsupported(format!("the regular expression option \"{c}\""))),
            _ => return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid regular expression option: \"{c}\""))),
        }
    }
    Ok(o)
}
