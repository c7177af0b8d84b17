//! Every listing of a set has the tokens that were acknowledged before it, none that was refused or removed, and each transaction whole.

use std::collections::{BTreeMap, BTreeSet};

use super::real_time::{Horizon, Modes};
use super::{Kind, Violation, fresh_from};
use crate::sim::sql::history::{Answer, Moment, Outcome, Record, Sent};
use crate::sim::sql::script::{Claim, Freshness, Token};

/// A statement that adds or removes tokens.
#[derive(Clone, Copy)]
struct Write {
    record: usize,
    region: usize,
    began: Moment,
    /// When its commit was sent; `None` if it certainly has no effect.
    commit_sent: Option<Moment>,
    acknowledged: Option<Moment>,
}

#[derive(Default)]
struct Set {
    added: BTreeMap<Token, Write>,
    removed: BTreeMap<Token, Vec<Write>>,
    cleared: Vec<Write>,
}

/// One answer with all tokens of a set.
struct Listing {
    record: usize,
    horizon: Horizon,
    replied: Moment,
    tokens: BTreeSet<Token>,
}

impl Write {
    fn must_show(&self, listing: &Listing) -> bool {
        self.acknowledged.is_some_and(|at| listing.horizon.includes(at, self.region))
    }

    fn may_show(&self, listing: &Listing) -> bool {
        self.record == listing.record || self.commit_sent.is_some_and(|at| at < listing.replied)
    }
}

pub fn check(records: &[Record]) -> Vec<Violation> {
    let sets = sets(records);
    let modes = Modes::of(records);
    let (mut violations, empty) = (Vec::new(), Set::default());
    for record in records.iter().filter(|record| !record.wrong_clock) {
        for (claim, _, sent) in record.claims() {
            let (Claim::Lists(name, freshness), Some((replied, Ok(answer)))) = (claim, &sent.reply) else { continue };
            let mut tokens = BTreeSet::new();
            for token in answer.tokens().filter(|token| !tokens.insert(*token)) {
                violations.push(Violation::new(Kind::PhantomWrite, format!("{name} has {token} twice"), [record.id]));
            }
            let horizon = modes.horizon(record, fresh_from(record, sent, *freshness), *replied);
            let listing = Listing { record: record.id, horizon, replied: *replied, tokens };
            violations.extend(sets.get(name).unwrap_or(&empty).judge(name, &listing));
        }
    }
    violations
}

fn sets(records: &[Record]) -> BTreeMap<&'static str, Set> {
    let mut sets: BTreeMap<&'static str, Set> = BTreeMap::new();
    for record in records {
        for (claim, step, sent) in record.claims() {
            let outcome = if affects_nothing(claim, sent) { Outcome::Aborted } else { record.outcome_of(step) };
            let write = Write {
                record: record.id,
                region: record.region,
                began: fresh_from(record, sent, Freshness::Transaction),
                commit_sent: record.commit().filter(|_| outcome != Outcome::Aborted).map(|commit| commit.at),
                acknowledged: if let Outcome::Committed(at) = outcome { Some(at) } else { None },
            };
            match claim {
                Claim::Adds(name, token) => {
                    sets.entry(name).or_default().added.insert(*token, write);
                }
                Claim::Removes(name) => {
                    for token in sent.answer().into_iter().flat_map(Answer::tokens) {
                        sets.entry(name).or_default().removed.entry(token).or_default().push(write);
                    }
                }
                Claim::Clears(name) => sets.entry(name).or_default().cleared.push(write),
                _ => {}
            }
        }
    }
    sets
}

fn affects_nothing(claim: &Claim, sent: &Sent) -> bool {
    matches!(claim, Claim::Adds(..)) && sent.answer().is_some_and(|answer| answer.count == 0 && answer.rows.is_empty())
}

impl Set {
    fn judge(&self, name: &str, listing: &Listing) -> Vec<Violation> {
        let mut violations = Vec::new();
        let mut found = |kind, what: String, cause: Option<usize>| {
            violations.push(Violation::new(kind, what, [listing.record].into_iter().chain(cause)));
        };
        for token in listing.tokens.iter().filter(|token| !self.added.contains_key(token)) {
            found(Kind::PhantomWrite, format!("{name} has {token}, which no statement wrote"), None);
        }
        // For each transaction: whether the first of its tokens that nothing can have removed is listed.
        let mut shown: BTreeMap<usize, bool> = BTreeMap::new();
        for (token, add) in &self.added {
            let (present, writer) = (listing.tokens.contains(token), add.record);
            let may_be_gone = self.possible_removals(*token, add).any(|removal| removal.may_show(listing));
            if present && !add.may_show(listing) {
                found(Kind::PhantomWrite, format!("{name} has {token}, which T{writer} had not committed"), Some(writer));
            } else if let Some(removal) = self.certain_removals(*token, add).find(|removal| present && removal.must_show(listing)) {
                found(Kind::StaleRow, format!("{name} has {token}, which T{} had removed", removal.record), Some(removal.record));
            } else if !present && !may_be_gone && add.must_show(listing) {
                found(Kind::LostWrite, format!("{name} lacks {token}, which T{writer} had committed"), Some(writer));
            } else if !may_be_gone
                && add.commit_sent.is_some()
                && writer != listing.record
                && *shown.entry(writer).or_insert(present) != present
            {
                found(Kind::TornSnapshot, format!("{name} has only a part of what T{writer} wrote"), Some(writer));
            }
        }
        violations
    }

    fn possible_removals(&self, token: Token, add: &Write) -> impl Iterator<Item = &Write> {
        let later = move |clear: &&Write| clear.acknowledged.is_none_or(|at| at > add.began);
        self.removed.get(&token).into_iter().flatten().chain(self.cleared.iter().filter(later))
    }

    fn certain_removals(&self, token: Token, add: &Write) -> impl Iterator<Item = &Write> {
        let later = move |clear: &&Write| add.acknowledged.is_some_and(|at| at < clear.began);
        self.removed.get(&token).into_iter().flatten().chain(self.cleared.iter().filter(later))
    }
}
