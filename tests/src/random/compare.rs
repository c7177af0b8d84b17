//! Two answers to one statement: the same, different, or without one right answer.

use crate::differential::client::{Answer, ServerError};
use crate::differential::compare::Outcome;

/// How two answers compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    Same,
    /// Both refuse, or PostgreSQL refuses a value that another plan would not have computed.
    Refused,
    /// Meridian says that it does not support something.
    Unsupported,
    /// Meridian runs into the time limit, and PostgreSQL does not.
    Timeout,
    /// Both answer, and the rows differ: a silent wrong answer.
    Rows,
    /// Other columns.
    Columns,
    /// Meridian refuses what PostgreSQL answers.
    WeRefuse,
    /// PostgreSQL refuses what Meridian answers, or for another reason.
    TheyRefuse,
    /// No answer at all.
    Lost,
}

impl Verdict {
    /// Whether somebody has to look.
    pub fn differs(self) -> bool {
        self >= Verdict::Unsupported
    }
}

/// OIDs of float4 and float8.
const FLOATS: [u32; 2] = [700, 701];

/// What `to_char` says of a format that is none for numbers. The SQLSTATE is that of a syntax error, but the format is a value.
const NUMBER_FORMAT_ERRORS: [&str; 2] = ["cannot use \"", "multiple decimal points"];

/// Whether an error comes from a value, and so only from a plan that computes this value.
pub fn is_of_a_value(error: &ServerError) -> bool {
    error.sqlstate.starts_with("22")
        || error.sqlstate == "42601" && NUMBER_FORMAT_ERRORS.iter().any(|words| error.message.starts_with(words))
}

/// Whether an error is met at some row while a statement runs: a value, a subquery with several rows, a violated constraint.
fn is_of_a_row(error: &ServerError) -> bool {
    is_of_a_value(error) || error.sqlstate == "21000" || error.sqlstate.starts_with("23")
}

/// Errors of values depend on which rows and expressions a plan computes at all. Only where there is nothing to choose do they have to agree.
pub fn compare(theirs: &Outcome, ours: &Outcome, ordered: bool, one_plan: bool) -> Verdict {
    let (Ok(theirs), Ok(ours)) = (theirs, ours) else { return if theirs.is_err() { Verdict::Refused } else { Verdict::Lost } };
    match (&theirs.error, &ours.error) {
        (None, None) if theirs.columns != ours.columns => Verdict::Columns,
        (None, None) if theirs.tags != ours.tags || rows(theirs, ordered) != rows(ours, ordered) => Verdict::Rows,
        (None, None) => Verdict::Same,
        (Some(theirs), Some(ours)) if theirs.sqlstate == ours.sqlstate => Verdict::Refused,
        (_, Some(ours)) if ours.sqlstate.starts_with("XX") => Verdict::WeRefuse,
        (Some(theirs), _) if theirs.sqlstate == "57014" => Verdict::Refused,
        (_, Some(ours)) if ours.sqlstate == "57014" => Verdict::Timeout,
        (_, Some(ours)) if ours.sqlstate == "0A000" => Verdict::Unsupported,
        (Some(error), _) | (None, Some(error)) if is_of_a_value(error) && !one_plan => Verdict::Refused,
        // A statement that fails at several rows may name any of them.
        (Some(theirs), Some(ours)) if is_of_a_row(theirs) && is_of_a_row(ours) && !one_plan => Verdict::Refused,
        (Some(_), _) => Verdict::TheyRefuse,
        (None, Some(_)) => Verdict::WeRefuse,
    }
}

/// Rows as they are compared: floats to twelve digits, since sums depend on the order of their terms.
pub fn rows(answer: &Answer, ordered: bool) -> Vec<Vec<Option<String>>> {
    let cell = |n: usize, cell: &Option<String>| match (cell, answer.columns.get(n)) {
        (Some(text), Some(column)) if FLOATS.contains(&column.type_oid) => Some(rounded(text)),
        _ => cell.clone(),
    };
    let mut rows: Vec<Vec<_>> = answer.rows.iter().map(|row| row.iter().enumerate().map(|(n, text)| cell(n, text)).collect()).collect();
    if !ordered {
        rows.sort();
    }
    rows
}

fn rounded(text: &str) -> String {
    match text.parse::<f64>() {
        Ok(number) if number.is_finite() && number.abs() > 1e-12 => format!("{number:.11e}"),
        Ok(number) if number.is_finite() => "0".to_owned(),
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_of_two_failing_rows_may_be_named_but_a_violation_may_not_be_invented() {
        let fails = |sqlstate: &str, message: &str| {
            Ok(Answer { error: Some(ServerError { sqlstate: sqlstate.into(), message: message.into() }), ..Answer::default() })
        };
        let (null, format, syntax) =
            (fails("23502", "null value"), fails("42601", "multiple decimal points"), fails("42601", "syntax error"));
        assert_eq!(compare(&null, &format, false, false), Verdict::Refused);
        assert_eq!(compare(&null, &syntax, false, false), Verdict::TheyRefuse);
        assert_eq!(compare(&Ok(Answer::default()), &null, false, false), Verdict::WeRefuse);
        assert_eq!(compare(&null, &Ok(Answer::default()), false, false), Verdict::TheyRefuse);
    }

    #[test]
    fn the_last_digits_of_floats_do_not_count() {
        assert_eq!(rounded("0.30000000000000004"), rounded("0.3"));
        assert_ne!(rounded("0.3001"), rounded("0.3"));
        assert_eq!(rounded("-0"), rounded("1e-17"));
        assert_eq!(rounded("NaN"), "NaN");
    }
}
