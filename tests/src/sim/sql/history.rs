//! Every statement of a run with its answer, in real-time order.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::check::{Kind, Violation};
use super::script::{Claim, Fate, Script, Step, Token};
use crate::sim::plan::Level;
use crate::sim::report::simulated_millis;

/// A point in real time. No two events have the same `order`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    pub order: u64,
    pub millis: u64,
}

/// What a statement returned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    pub rows: Vec<Vec<String>>,
    /// The number in its command tag.
    pub count: u64,
    /// Channel and payload of the notifications that the client had received since the previous statement was sent.
    pub notifications: Vec<(String, String)>,
}

/// The error of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub code: String,
    pub message: String,
}

/// One statement that was sent.
#[derive(Clone, Debug)]
pub struct Sent {
    pub at: Moment,
    /// `None`: the gateway died first, or the statement hangs.
    pub reply: Option<(Moment, Result<Answer, Failure>)>,
}

/// How a transaction ended, as far as its client knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was acknowledged then.
    Committed(Moment),
    /// Its commit was sent, and may take effect at any later time.
    Unknown,
    /// It was refused or rolled back, or its commit was never sent.
    Aborted,
}

/// One run of a script.
#[derive(Clone, Debug)]
pub struct Record {
    /// Its place in the history.
    pub id: usize,
    pub scenario: &'static str,
    pub script: Script,
    pub gateway: usize,
    /// The gateway's region. Region 0 is the primary one.
    pub region: usize,
    pub level: Level,
    /// One for each step that was reached.
    pub sent: Vec<Sent>,
    /// An injected fault may have reached it.
    pub disturbed: bool,
    /// The clock of its gateway was outside its bound, so that its reads and its place in real time promise nothing.
    pub wrong_clock: bool,
    /// SQLSTATEs that the settings and faults of the run explain.
    pub excused: Vec<&'static str>,
}

/// All records of a run.
#[derive(Default)]
pub struct History {
    records: Mutex<Vec<Record>>,
    events: AtomicU64,
    tokens: AtomicU64,
    healed_millis: Mutex<Option<u64>>,
}

impl Answer {
    /// All numbers in the first column: tokens, alone or in arrays.
    pub fn tokens(&self) -> impl Iterator<Item = Token> {
        let cells = self.rows.iter().filter_map(|row| row.first());
        cells.flat_map(|cell| cell.split(|c: char| !c.is_ascii_digit())).filter_map(|digits| digits.parse().ok())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.code, self.message)
    }
}

impl Sent {
    pub fn answer(&self) -> Option<&Answer> {
        self.reply.as_ref()?.1.as_ref().ok()
    }

    pub fn failure(&self) -> Option<&Failure> {
        self.reply.as_ref()?.1.as_ref().err()
    }

    pub fn replied(&self) -> Option<Moment> {
        self.reply.as_ref().map(|(at, _)| *at)
    }
}

impl Record {
    pub fn steps(&self) -> impl Iterator<Item = (&Step, &Sent)> {
        self.script.steps.iter().zip(&self.sent)
    }

    /// The claims of all statements that were sent.
    pub fn claims(&self) -> impl Iterator<Item = (&Claim, &Step, &Sent)> {
        self.steps().flat_map(|(step, sent)| step.claims.iter().map(move |claim| (claim, step, sent)))
    }

    /// The statement that asked for the commit, if it was sent.
    pub fn commit(&self) -> Option<&Sent> {
        self.sent.last().filter(|_| self.script.commits() && self.sent.len() == self.script.steps.len())
    }

    pub fn outcome(&self) -> Outcome {
        match self.commit().map(|commit| &commit.reply) {
            Some(Some((at, Ok(_)))) => Outcome::Committed(*at),
            Some(Some((_, Err(failure)))) if failure.code == "40003" => Outcome::Unknown,
            Some(None) => Outcome::Unknown,
            _ => Outcome::Aborted,
        }
    }

    /// What became of the writes of one of its statements.
    pub fn outcome_of(&self, step: &Step) -> Outcome {
        if step.fate == Fate::Undone { Outcome::Aborted } else { self.outcome() }
    }
}

impl History {
    fn now(&self) -> Moment {
        Moment { order: self.events.fetch_add(1, Ordering::Relaxed), millis: simulated_millis() as u64 }
    }

    /// A token that no write has had. They begin above the keys that schemas and scripts pick by themselves.
    pub(super) fn token(&self) -> Token {
        1000 + self.tokens.fetch_add(1, Ordering::Relaxed)
    }

    /// Adds a record, and returns the id that it has been given.
    pub(super) fn begin(&self, record: Record) -> usize {
        let mut records = self.records.lock();
        let id = records.len();
        records.push(Record { id, ..record });
        id
    }

    /// The next statement of a record is sent.
    pub(super) fn send(&self, id: usize) {
        self.records.lock()[id].sent.push(Sent { at: self.now(), reply: None });
    }

    /// That statement has its reply.
    pub(super) fn reply(&self, id: usize, reply: Result<Answer, Failure>, note: impl FnOnce(&mut Record)) {
        let record = &mut self.records.lock()[id];
        if let Some(sent) = record.sent.last_mut() {
            sent.reply = Some((self.now(), reply));
        }
        note(record);
    }

    pub(super) fn healed(&self) {
        *self.healed_millis.lock() = Some(simulated_millis() as u64);
    }

    /// When the last fault was lifted.
    pub(super) fn healed_millis(&self) -> Option<u64> {
        *self.healed_millis.lock()
    }

    pub(super) fn records(&self) -> Vec<Record> {
        self.records.lock().clone()
    }

    /// A violation that names the latest statements without a reply.
    pub(super) fn hang(&self, what: String) -> Violation {
        let records = self.records.lock();
        let waiting = records.iter().rev().filter(|record| record.sent.last().is_some_and(|sent| sent.reply.is_none()));
        Violation::new(Kind::Hang, what, waiting.take(6).map(|record| record.id))
    }

    /// How many transactions were acknowledged, have an unknown outcome, and did not commit.
    pub fn tally(&self) -> (usize, usize, usize) {
        let records = self.records.lock();
        let count = |wanted: fn(Outcome) -> bool| records.iter().filter(|record| wanted(record.outcome())).count();
        (count(|o| matches!(o, Outcome::Committed(_))), count(|o| o == Outcome::Unknown), count(|o| o == Outcome::Aborted))
    }

    /// Every statement with its times and its reply, for the trace.
    pub fn lines(&self) -> Vec<String> {
        let records = self.records.lock();
        records.iter().flat_map(|record| record.steps().map(|(step, sent)| format!("T{} {} {sent:?}", record.id, step.sql))).collect()
    }
}
