//! Compares a history with what its statements claim.
//!
//! ```text
//!   answers     each reply by itself: the errors that its level allows, queries that must be empty, rows that must be found
//!   sets        every acknowledged write is present, no refused one, and each transaction whole or not at all
//!   registers   a committed change of the catalog binds every later statement
//!   real_time   snapshots lie on one time line, and include earlier answers: under `local_reads = regional` those of their region
//!   locks       two transactions never both commit under one exclusive lock
//!   notifications   a listener gets each committed notification once and in order, or its session ends
//! ```
//! A transaction with an unknown outcome may have taken effect or not, at any time after its commit was sent.

mod answers;
mod locks;
mod notifications;
mod real_time;
mod registers;
mod sets;
#[cfg(test)]
mod tests;

use std::fmt;

use super::history::{Moment, Record, Sent};
use super::script::Freshness;
use crate::sim::plan::Level;

/// What is violated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An index and its table disagree.
    IndexMismatch,
    /// A snapshot has rows that a constraint forbids.
    BrokenConstraint,
    /// An acknowledged write is missing.
    LostWrite,
    /// A write is visible that was refused, rolled back or not yet committed; or it is there twice.
    PhantomWrite,
    /// A row is visible after its removal was acknowledged.
    StaleRow,
    /// A statement saw a part of a transaction, or two snapshots.
    TornSnapshot,
    /// A statement missed a row that exists in every snapshot.
    SkippedRow,
    /// A name was resolved against an outdated catalog.
    StaleCatalog,
    /// A privilege or policy was outdated.
    StalePrivilege,
    /// Two transactions committed under one exclusive lock.
    SharedLock,
    /// A listener got a notification twice, or one that was not committed, or before it could read the commit.
    PhantomNotification,
    /// A listener got notifications in another order than that of their commits.
    NotificationOrder,
    /// A listener missed a notification, and its session went on.
    LostNotification,
    /// A client got this SQLSTATE, which its level does not allow.
    ForbiddenError(String),
    /// A client makes no progress although every fault has healed.
    Hang,
}

/// One finding.
#[derive(Clone, Debug)]
pub struct Violation {
    pub kind: Kind,
    pub what: String,
    /// Records: first the one that saw it, last the one that is most likely its cause.
    pub involved: Vec<usize>,
}

impl Violation {
    pub fn new(kind: Kind, what: String, involved: impl IntoIterator<Item = usize>) -> Violation {
        Violation { kind, what, involved: involved.into_iter().collect() }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Kind::ForbiddenError(code) => write!(f, "ForbiddenError {code}"),
            other => write!(f, "{other:?}"),
        }
    }
}

/// Everything that is wrong with a history.
pub fn all(records: &[Record]) -> Vec<Violation> {
    [answers::check, sets::check, registers::check, real_time::check, locks::check, notifications::check]
        .into_iter()
        .flat_map(|check| check(records))
        .collect()
}

/// A read must see every commit that was acknowledged before this moment.
fn fresh_from(record: &Record, sent: &Sent, freshness: Freshness) -> Moment {
    match (freshness, record.level) {
        (Freshness::Statement, _) | (Freshness::Snapshot, Level::ReadCommitted) => sent.at,
        _ => record.sent.first().map_or(sent.at, |first| first.at),
    }
}
