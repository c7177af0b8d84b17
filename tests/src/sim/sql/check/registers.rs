//! A committed change of the catalog binds every later statement.
//!
//! A read may return the value of any write that was sent before its reply, unless another write began after that one was acknowledged and
//! was itself acknowledged before the read began. Before the first write it may return anything.

use std::collections::BTreeMap;

use super::{Violation, fresh_from};
use crate::sim::sql::history::{Moment, Outcome, Record};
use crate::sim::sql::script::{Claim, Freshness};

struct Write<'a> {
    record: usize,
    value: &'a str,
    began: Moment,
    commit_sent: Moment,
    acknowledged: Option<Moment>,
}

impl Write<'_> {
    /// Whether a read may return it that is answered at `replied`, and must see `newest` or a later write.
    fn is_possible(&self, newest: Option<&Write>, replied: Moment) -> bool {
        self.commit_sent < replied && self.acknowledged.zip(newest).is_none_or(|(at, newest)| at > newest.began)
    }
}

/// The writes of one register.
pub(super) struct Register<'a>(Vec<Write<'a>>);

impl<'a> Register<'a> {
    pub(super) fn named(name: &str, records: &'a [Record]) -> Self {
        Register(writes(records).remove(name).unwrap_or_default())
    }

    /// Whether it may have had `value` at some time between these moments.
    pub(super) fn may_have(&self, value: &str, from: Moment, until: Moment) -> bool {
        let newest = newest_before(&self.0, from);
        self.0.iter().any(|write| write.value == value && write.is_possible(newest, until))
    }
}

fn newest_before<'w, 'a>(writes: &'w [Write<'a>], from: Moment) -> Option<&'w Write<'a>> {
    writes.iter().filter(|write| write.acknowledged.is_some_and(|at| at < from)).max_by_key(|write| write.began)
}

pub fn check(records: &[Record]) -> Vec<Violation> {
    let writes = writes(records);
    let mut violations = Vec::new();
    for record in records.iter().filter(|record| !record.wrong_clock) {
        for (claim, _, sent) in record.claims() {
            let (Claim::Reads(register, freshness, kind), Some((replied, reply))) = (claim, &sent.reply) else { continue };
            let Some(writes) = writes.get(register.as_str()) else { continue };
            let (value, freshness) = match reply {
                Ok(answer) => (answer.rows.first().and_then(|row| row.first()).map_or("", String::as_str), *freshness),
                Err(failure) if record.script.expected.contains(&failure.code.as_str()) => (failure.code.as_str(), Freshness::Statement),
                Err(_) => continue,
            };
            let Some(newest) = newest_before(writes, fresh_from(record, sent, freshness)) else { continue };
            if !writes.iter().any(|write| write.value == value && write.is_possible(Some(newest), *replied)) {
                let what = format!("{register} was {value:?} after T{} had made it {:?}", newest.record, newest.value);
                violations.push(Violation::new(kind.clone(), what, [record.id, newest.record]));
            }
        }
    }
    violations
}

/// The writes that may have committed, by register.
fn writes(records: &[Record]) -> BTreeMap<&str, Vec<Write<'_>>> {
    let mut writes: BTreeMap<&str, Vec<Write>> = BTreeMap::new();
    for record in records {
        for (claim, step, sent) in record.claims() {
            let (Claim::Sets(register, value), Some(commit)) = (claim, record.commit()) else { continue };
            let acknowledged = match record.outcome_of(step) {
                Outcome::Aborted => continue,
                Outcome::Committed(at) if !record.wrong_clock => Some(at),
                _ => None,
            };
            let began = fresh_from(record, sent, Freshness::Transaction);
            writes.entry(register).or_default().push(Write { record: record.id, value, began, commit_sent: commit.at, acknowledged });
        }
    }
    writes
}
