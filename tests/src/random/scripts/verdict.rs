//! Compares the replies of both servers: rows, their order, column names, types and modifiers, command tags, SQLSTATEs, transaction status.
//!
//! Values are compared as text, floats included. Only three things are not differences: PostgreSQL itself has no answer; a write fails on
//! both servers, at different rows; or Meridian gives exactly an error that the list of known differences pins.

use std::fmt::Write as _;

use super::query::SORTED;
use super::server::{EXCHANGE_DUMPS, End, Part, Reply};
use crate::random::known::Known;

/// Rows of each answer that a report shows.
const SHOWN_ROWS_MAX: usize = 12;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    Rows,
    Order,
    ColumnTypes,
    ColumnNames,
    TypeModifiers,
    /// Another command tag or transaction status.
    Status,
    /// Meridian fails where PostgreSQL answers, or has an internal error.
    Refuses(String),
    /// Meridian answers where PostgreSQL fails.
    Accepts(String),
    OtherError(String, String),
    /// A timeout or a lost connection.
    NoAnswer,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Same,
    /// Both servers fail alike at some step, with this error.
    BothFail(String),
    /// PostgreSQL gives no answer to compare with.
    NoReference,
    /// A listed difference, by its reason.
    Known(String),
    /// With both answers, as text.
    Differs(Difference, String),
}

/// The verdict on a script. The first step that differs decides: later differences may follow from it.
pub fn judge(steps: &[&str], theirs: &[Reply], ours: &[Reply], known: &Known) -> Verdict {
    let mut result = Verdict::Same;
    for ((step, theirs), ours) in steps.iter().zip(theirs).zip(ours) {
        // Replies end in Ready or Lost, so those of different lengths differ in some pair as well.
        let missing = Part::from(End::Complete("(nothing more)".to_owned()));
        for n in 0..theirs.len().max(ours.len()) {
            let (theirs, ours) = (theirs.get(n).unwrap_or(&missing), ours.get(n).unwrap_or(&missing));
            match compare(step, theirs, ours, known) {
                Verdict::Same => {}
                failure @ Verdict::BothFail(_) if result == Verdict::Same => result = failure,
                Verdict::BothFail(_) => {}
                // A modifier has no effect on later steps, whose differences matter more.
                Verdict::Differs(Difference::TypeModifiers, _) => {
                    result = Verdict::Differs(Difference::TypeModifiers, report(step, theirs, ours))
                }
                Verdict::Differs(difference, _) => return Verdict::Differs(difference, report(step, theirs, ours)),
                excused => return excused,
            }
        }
    }
    result
}

/// An error without the names and values in its message, so that its occurrences group.
fn error_kind(sqlstate: &str, message: &str) -> String {
    let outside_quotes = message.split(": ").next().unwrap_or_default().split('"').step_by(2);
    format!("{sqlstate} {}", outside_quotes.collect::<Vec<_>>().join("_").replace(|c: char| c.is_ascii_digit(), ""))
}

/// Whether a write meets this error at some row: a constraint, a row changed twice, a policy.
fn is_of_a_written_row(sqlstate: &str) -> bool {
    sqlstate.starts_with("23") || sqlstate == "21000" || sqlstate == "42501"
}

fn updates_rows_of_a_cte(step: &str) -> bool {
    step.starts_with("with ") && step.contains(" returning *) update ") && step.contains(".id in (select id from w")
}

fn compare(step: &str, theirs: &Part, ours: &Part, known: &Known) -> Verdict {
    let differs = |difference| Verdict::Differs(difference, String::new());
    match (&theirs.end, &ours.end) {
        (_, End::Lost(_)) => differs(Difference::NoAnswer),
        (_, End::Error { sqlstate, message }) if sqlstate.starts_with("XX") && theirs.end != ours.end => {
            differs(Difference::Refuses(error_kind(sqlstate, message)))
        }
        (_, End::Error { sqlstate, message }) if step == EXCHANGE_DUMPS => differs(Difference::Refuses(error_kind(sqlstate, message))),
        (End::Lost(_), _) => Verdict::NoReference,
        (End::Error { sqlstate, message }, _)
            if sqlstate == "57014" || sqlstate.starts_with("XX") || message.starts_with("FULL JOIN is only supported") =>
        {
            Verdict::NoReference
        }
        (_, End::Error { sqlstate, .. }) if sqlstate == "57014" => differs(Difference::NoAnswer),
        (End::Error { sqlstate: expected, message }, End::Error { sqlstate, message: our_message }) => {
            let is_write = ["insert ", "update ", "delete ", "call "].iter().any(|verb| step.contains(verb));
            if expected == sqlstate || is_write && is_of_a_written_row(expected) && is_of_a_written_row(sqlstate) {
                return Verdict::BothFail(error_kind(expected, message));
            }
            differs(Difference::OtherError(expected.clone(), error_kind(sqlstate, our_message)))
        }
        // PostgreSQL checks the new row before it finds that a CTE has changed the old one, and that it will not write it.
        (End::Error { sqlstate, .. }, _) if sqlstate != "21000" && is_of_a_written_row(sqlstate) && updates_rows_of_a_cte(step) => {
            Verdict::NoReference
        }
        (End::Error { sqlstate, message }, _) => differs(Difference::Accepts(error_kind(sqlstate, message))),
        (_, End::Error { sqlstate, message }) => match known.refusal(sqlstate, message) {
            Some(reason) => Verdict::Known(reason.to_owned()),
            None => differs(Difference::Refuses(error_kind(sqlstate, message))),
        },
        _ => compare_results(theirs, ours).map_or(Verdict::Same, differs),
    }
}

fn sorted_rows(part: &Part) -> Vec<&Vec<Option<String>>> {
    let mut rows: Vec<_> = part.rows.iter().collect();
    rows.sort_unstable();
    rows
}

fn compare_results(theirs: &Part, ours: &Part) -> Option<Difference> {
    let columns = || theirs.columns.iter().zip(&ours.columns);
    let keys = theirs.columns.iter().take_while(|column| column.name.starts_with(SORTED)).count();
    if theirs.rows != ours.rows && sorted_rows(theirs) != sorted_rows(ours) {
        Some(Difference::Rows)
    } else if theirs.rows.iter().zip(&ours.rows).any(|(theirs, ours)| theirs.get(..keys) != ours.get(..keys)) {
        Some(Difference::Order)
    } else if theirs.end != ours.end {
        Some(Difference::Status)
    } else if theirs.columns.len() != ours.columns.len() || columns().any(|(theirs, ours)| theirs.type_oid != ours.type_oid) {
        Some(Difference::ColumnTypes)
    } else if columns().any(|(theirs, ours)| theirs.name != ours.name) {
        Some(Difference::ColumnNames)
    } else {
        columns().any(|(theirs, ours)| theirs.modifier != ours.modifier).then_some(Difference::TypeModifiers)
    }
}

/// Both answers. Where the rows differ, only those that the other answer lacks are shown.
fn report(step: &str, theirs: &Part, ours: &Part) -> String {
    let mut text = format!("at: {}\n", step.chars().take(100).collect::<String>());
    for (server, own, other) in [("PostgreSQL", theirs, ours), ("Meridian", ours, theirs)] {
        let columns: Vec<String> =
            own.columns.iter().map(|column| format!("{} {}({})", column.name, column.type_oid, column.modifier)).collect();
        let _ = writeln!(text, "{server}: {:?} {}", own.end, columns.join(", "));
        let mut unmatched = sorted_rows(other);
        let same_rows = unmatched == sorted_rows(own);
        let is_shown = |row: &&Vec<Option<String>>| same_rows || unmatched.binary_search(row).map(|n| unmatched.remove(n)).is_err();
        for row in own.rows.iter().filter(is_shown).take(SHOWN_ROWS_MAX) {
            let cells: Vec<&str> = row.iter().map(|cell| cell.as_deref().unwrap_or("NULL")).collect();
            let _ = writeln!(text, "    {}", cells.join(" | ").chars().take(300).collect::<String>());
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::server::Column;
    use super::*;

    fn rows(name: &str, values: &[&str]) -> Part {
        let columns = vec![Column { name: name.to_owned(), type_oid: 23, modifier: -1 }];
        Part {
            columns,
            rows: values.iter().map(|value| vec![Some((*value).to_owned())]).collect(),
            end: End::Complete("SELECT".to_owned()),
        }
    }

    fn difference(theirs: &Part, ours: &Part) -> Option<Difference> {
        match compare("select", theirs, ours, &Known::default()) {
            Verdict::Differs(difference, _) => Some(difference),
            _ => None,
        }
    }

    #[test]
    fn only_sort_keys_are_compared_in_sequence() {
        assert_eq!(difference(&rows("o1", &["1", "2"]), &rows("o1", &["2", "1"])), None);
        assert_eq!(difference(&rows("sorted0", &["1", "2"]), &rows("sorted0", &["2", "1"])), Some(Difference::Order));
        assert_eq!(difference(&rows("o1", &["1", "1", "2"]), &rows("o1", &["1", "2", "2"])), Some(Difference::Rows));
    }

    #[test]
    fn an_error_on_one_side_is_a_difference() {
        for sqlstate in ["0A000", "57014", "XX000", "22012"] {
            let error = Part::from(End::Error { sqlstate: sqlstate.to_owned(), message: String::new() });
            assert!(difference(&rows("o1", &["1"]), &error).is_some(), "{sqlstate}");
        }
    }
}
