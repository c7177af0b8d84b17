//! Each reply by itself.

use super::{Kind, Violation};
use crate::sim::plan::Level;
use crate::sim::sql::history::Record;
use crate::sim::sql::script::Claim;

/// What a fault may lead to at any level: a lost lock or lease, an unknown outcome, no quorum, a full disk, a lost advisory lock.
const AFTER_A_FAULT: [&str; 6] = ["40001", "40003", "57P03", "53100", "53000", "57P01"];

pub fn check(records: &[Record]) -> Vec<Violation> {
    let mut violations = Vec::new();
    for record in records {
        for failure in record.sent.iter().filter_map(|sent| sent.failure()).filter(|failure| !allows(record, &failure.code)) {
            let what = format!("at {}: {failure}", record.level.sql());
            violations.push(Violation::new(Kind::ForbiddenError(failure.code.clone()), what, [record.id]));
        }
        for (claim, _, sent) in record.claims().filter(|_| !record.wrong_clock) {
            let (kind, what) = match (claim, sent.answer()) {
                (Claim::Empty(kind), Some(answer)) if !answer.rows.is_empty() => (kind.clone(), format!("found {:?}", answer.rows)),
                (Claim::FindsRow, Some(answer)) if answer.count != 1 => (Kind::SkippedRow, format!("{} rows instead of 1", answer.count)),
                _ => continue,
            };
            violations.push(Violation::new(kind, what, [record.id]));
        }
    }
    violations
}

fn allows(record: &Record, code: &str) -> bool {
    let may_conflict = record.level != Level::ReadCommitted && !record.script.independent;
    record.script.expected.contains(&code)
        || record.excused.contains(&code)
        || (code == "40001" && may_conflict)
        || (record.disturbed && AFTER_A_FAULT.contains(&code))
        || (record.wrong_clock && code != "XX000")
}
