//! Two transactions never both commit under one exclusive lock.
//!
//! A transaction that commits has held its lock at least from the reply that granted it until its commit was sent. Those times never overlap.

use std::collections::BTreeMap;

use super::{Kind, Violation};
use crate::sim::sql::history::{Moment, Outcome, Record};
use crate::sim::sql::script::Claim;

pub fn check(records: &[Record]) -> Vec<Violation> {
    let mut holds: BTreeMap<&str, Vec<(Moment, Moment, usize)>> = BTreeMap::new();
    for record in records.iter().filter(|record| !record.wrong_clock) {
        for (claim, step, sent) in record.claims() {
            if let (Claim::Locks(name), Outcome::Committed(_)) = (claim, record.outcome_of(step))
                && let Some((granted, commit)) = sent.replied().zip(record.commit())
            {
                holds.entry(name).or_default().push((granted, commit.at, record.id));
            }
        }
    }
    let mut violations = Vec::new();
    for (name, mut holds) in holds {
        holds.sort();
        for pair in holds.windows(2) {
            let ((_, until, first), (from, _, second)) = (pair[0], pair[1]);
            if from < until && first != second {
                let what = format!("T{second} got the lock on {name} while T{first} held it, and both committed");
                violations.push(Violation::new(Kind::SharedLock, what, [second, first]));
            }
        }
    }
    violations
}
