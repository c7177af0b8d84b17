//! Which earlier answers a snapshot must include, and the order of snapshots among themselves.
//!
//! A snapshot includes every answer that was given before it. Under `local_reads = regional`, one outside the primary region includes only the answers
//! of its own region. In every mode all snapshots lie on one time line: of two listings of a set that only grows, one contains the other.

use std::collections::{BTreeMap, BTreeSet};

use super::registers::Register;
use super::{Kind, Violation, fresh_from};
use crate::sim::sql::history::{Moment, Record};
use crate::sim::sql::script::{Claim, Freshness, LOCAL_READS, Token};

const PRIMARY_REGION: usize = 0;

/// The modes of `local_reads` over the time of a run.
pub(super) struct Modes<'a>(Register<'a>);

/// The answers that a snapshot must include.
#[derive(Clone, Copy)]
pub(super) struct Horizon {
    before: Moment,
    /// `None`: those of all regions.
    region: Option<usize>,
}

impl<'a> Modes<'a> {
    pub(super) fn of(records: &'a [Record]) -> Self {
        Modes(Register::named(LOCAL_READS, records))
    }

    /// For a snapshot that `reader` has taken between these moments.
    pub(super) fn horizon(&self, reader: &Record, from: Moment, replied: Moment) -> Horizon {
        let may_lag = reader.region != PRIMARY_REGION && self.0.may_have("regional", from, replied);
        Horizon { before: from, region: may_lag.then_some(reader.region) }
    }
}

impl Horizon {
    pub(super) fn includes(self, answered: Moment, region: usize) -> bool {
        answered < self.before && self.region.is_none_or(|own| own == region)
    }
}

struct Snapshot<'a> {
    record: &'a Record,
    horizon: Horizon,
    replied: Moment,
    tokens: BTreeSet<Token>,
}

pub fn check(records: &[Record]) -> Vec<Violation> {
    let modes = Modes::of(records);
    let mut sets: BTreeMap<&str, Vec<Snapshot>> = BTreeMap::new();
    for record in records.iter().filter(|record| !record.wrong_clock) {
        for (claim, _, sent) in record.claims() {
            let (Claim::Grows(name), Some((replied, Ok(answer)))) = (claim, &sent.reply) else { continue };
            let horizon = modes.horizon(record, fresh_from(record, sent, Freshness::Snapshot), *replied);
            sets.entry(name).or_default().push(Snapshot { record, horizon, replied: *replied, tokens: answer.tokens().collect() });
        }
    }
    let mut violations = Vec::new();
    for (name, mut snapshots) in sets {
        snapshots.sort_by_key(|snapshot| snapshot.tokens.len());
        violations.extend(first_fork(name, &snapshots).or_else(|| first_step_back(name, &snapshots)));
    }
    violations
}

/// `snapshots` ascend by size.
fn first_fork(name: &str, snapshots: &[Snapshot]) -> Option<Violation> {
    let pair = snapshots.windows(2).find(|pair| !pair[0].tokens.is_subset(&pair[1].tokens))?;
    let ids = [pair[1].record.id, pair[0].record.id];
    Some(Violation::new(Kind::TornSnapshot, format!("T{} and T{} each see a write of {name} that the other lacks", ids[0], ids[1]), ids))
}

/// Each of `snapshots` contains the one before it.
fn first_step_back(name: &str, snapshots: &[Snapshot]) -> Option<Violation> {
    snapshots.iter().enumerate().find_map(|(place, smaller)| {
        let mut larger = snapshots[place..].iter().filter(|other| other.tokens.len() > smaller.tokens.len());
        let earlier = larger.find(|other| smaller.horizon.includes(other.replied, other.record.region))?;
        let what = format!("{name} lacks a write that T{} had seen", earlier.record.id);
        Some(Violation::new(Kind::LostWrite, what, [smaller.record.id, earlier.record.id]))
    })
}
