//! Cumulative statistics as nodes exchange them. Each node reports what its own sessions did, and the node that reads a view adds the reports up.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::activity::{AccessCounts, LongCommand, Progress, TableAccess};
use crate::catalog::descriptor::Oid;

/// A histogram divides each power of two into `1 << SUB_BUCKET_BITS` buckets, so a percentile is off by at most 1/16.
const SUB_BUCKET_BITS: u32 = 3;
const NANOS_PER_MILLI: f64 = 1e6;

/// The part of a [`Report`] that a view needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Topic {
    /// `statements`, `evictions` and `statements_since`.
    Statements,
    /// `databases`
    Databases,
    /// `accesses`, of the tables of this database.
    Tables(Oid),
    /// `commands`
    Progress,
}

/// What statements are grouped by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StatementKey {
    /// The role that ran it.
    pub role: Oid,
    /// Its database.
    pub database: Oid,
    /// The hash of its normalized text.
    pub query_id: i64,
}

/// The counters of one statement. Times are in nanoseconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StatementCounts {
    /// Executions that succeeded.
    pub calls: u64,
    /// Their time.
    pub total_nanos: u64,
    /// The fastest; 0 if there was none.
    pub min_nanos: u64,
    /// The slowest.
    pub max_nanos: u64,
    /// The sum of their squared times in milliseconds.
    squares: f64,
    /// Calls by bucket, in the order of the buckets. Empty buckets are left out.
    histogram: Vec<(u16, u64)>,
    /// Rows that they returned or changed.
    pub rows: u64,
    /// Executions that failed.
    pub errors: u64,
    /// Their time.
    pub error_nanos: u64,
    /// Runs that were repeated inside the server.
    pub retries: u64,
    /// Round trips between regions, one after the other.
    pub region_round_trips: u64,
    /// Time spent waiting for locks and for other transactions.
    pub contention_nanos: u64,
    /// Bytes written to temporary files.
    pub temp_bytes: u64,
}

/// A duration in nanoseconds.
pub fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Nanoseconds in milliseconds.
pub fn millis(nanos: u64) -> f64 {
    nanos as f64 / NANOS_PER_MILLI
}

fn bucket_of(nanos: u64) -> u16 {
    let nanos = nanos.max(1 << SUB_BUCKET_BITS);
    let shift = nanos.ilog2() - SUB_BUCKET_BITS;
    ((shift << SUB_BUCKET_BITS) as u64 + (nanos >> shift) - (1 << SUB_BUCKET_BITS)) as u16
}

/// The middle of a bucket, in nanoseconds.
fn middle_of(bucket: u16) -> f64 {
    let (shift, step) = (bucket >> SUB_BUCKET_BITS, bucket % (1 << SUB_BUCKET_BITS));
    (f64::from(step + (1 << SUB_BUCKET_BITS)) + 0.5) * 2_f64.powi(shift.into())
}

fn add_all<const N: usize>(pairs: [(&mut u64, u64); N]) {
    pairs.into_iter().for_each(|(sum, more)| *sum = sum.saturating_add(more));
}

impl StatementCounts {
    /// Counts an execution that succeeded.
    pub fn add_call(&mut self, nanos: u64) {
        self.min_nanos = if self.calls == 0 { nanos } else { self.min_nanos.min(nanos) };
        self.max_nanos = self.max_nanos.max(nanos);
        self.squares += millis(nanos) * millis(nanos);
        add_all([(&mut self.calls, 1), (&mut self.total_nanos, nanos)]);
        self.add_to_bucket(bucket_of(nanos), 1);
    }

    fn add_to_bucket(&mut self, bucket: u16, calls: u64) {
        match self.histogram.binary_search_by_key(&bucket, |entry| entry.0) {
            Ok(at) => add_all([(&mut self.histogram[at].1, calls)]),
            Err(at) => self.histogram.insert(at, (bucket, calls)),
        }
    }

    /// Adds other counters to these.
    pub fn add(&mut self, other: &StatementCounts) {
        if other.calls > 0 {
            self.min_nanos = if self.calls == 0 { other.min_nanos } else { self.min_nanos.min(other.min_nanos) };
        }
        self.max_nanos = self.max_nanos.max(other.max_nanos);
        self.squares += other.squares;
        other.histogram.iter().for_each(|(bucket, calls)| self.add_to_bucket(*bucket, *calls));
        add_all([
            (&mut self.calls, other.calls),
            (&mut self.total_nanos, other.total_nanos),
            (&mut self.rows, other.rows),
            (&mut self.errors, other.errors),
            (&mut self.error_nanos, other.error_nanos),
            (&mut self.retries, other.retries),
            (&mut self.region_round_trips, other.region_round_trips),
            (&mut self.contention_nanos, other.contention_nanos),
            (&mut self.temp_bytes, other.temp_bytes),
        ]);
    }

    /// The mean time of a call.
    pub(crate) fn mean_millis(&self) -> f64 {
        millis(self.total_nanos) / self.calls.max(1) as f64
    }

    /// The population standard deviation of the times.
    pub(crate) fn stddev_millis(&self) -> f64 {
        if self.calls < 2 { 0.0 } else { (self.squares / self.calls as f64 - self.mean_millis().powi(2)).max(0.0).sqrt() }
    }

    /// The time within which this share of the calls has ended; 0 without calls.
    pub(crate) fn percentile_millis(&self, share: f64) -> f64 {
        let (rank, mut seen) = ((self.calls as f64 * share).ceil() as u64, 0_u64);
        let found = self.histogram.iter().find(|(_, calls)| {
            seen = seen.saturating_add(*calls);
            seen >= rank
        });
        found.map_or(0.0, |(bucket, _)| (middle_of(*bucket) / NANOS_PER_MILLI).min(millis(self.max_nanos)).max(millis(self.min_nanos)))
    }
}

/// One statement in a report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StatementReport {
    /// Its text without constants.
    pub text: String,
    /// Its last plan without constants, if it has one.
    pub plan: Option<String>,
    /// When it last began, in microseconds since 2000-01-01 UTC.
    pub last_micros: i64,
    /// Its counters.
    pub counts: StatementCounts,
}

/// The counters of one database. Times are in nanoseconds.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct DatabaseCounts {
    /// Transactions committed.
    pub commits: u64,
    /// Transactions rolled back.
    pub rollbacks: u64,
    /// Rows that scans gave.
    pub rows_returned: u64,
    /// Rows of tables that index scans gave.
    pub rows_fetched: u64,
    /// Rows inserted.
    pub rows_inserted: u64,
    /// Rows updated.
    pub rows_updated: u64,
    /// Rows deleted.
    pub rows_deleted: u64,
    /// Temporary files that queries created.
    pub temp_files: u64,
    /// Bytes written to them.
    pub temp_bytes: u64,
    /// Deadlocks, those that were retried inside the server included.
    pub deadlocks: u64,
    /// Sessions opened.
    pub sessions: u64,
    /// Their time.
    pub session_nanos: u64,
    /// The part of it in statements.
    pub active_nanos: u64,
    /// The part of it between the statements of a transaction.
    pub idle_in_transaction_nanos: u64,
    /// When counting began, in microseconds since 2000-01-01 UTC.
    pub since_micros: i64,
}

impl DatabaseCounts {
    /// Adds other counters to these.
    pub fn add(&mut self, other: &DatabaseCounts) {
        self.since_micros = self.since_micros.max(other.since_micros);
        add_all([
            (&mut self.commits, other.commits),
            (&mut self.rollbacks, other.rollbacks),
            (&mut self.rows_returned, other.rows_returned),
            (&mut self.rows_fetched, other.rows_fetched),
            (&mut self.rows_inserted, other.rows_inserted),
            (&mut self.rows_updated, other.rows_updated),
            (&mut self.rows_deleted, other.rows_deleted),
            (&mut self.temp_files, other.temp_files),
            (&mut self.temp_bytes, other.temp_bytes),
            (&mut self.deadlocks, other.deadlocks),
            (&mut self.sessions, other.sessions),
            (&mut self.session_nanos, other.session_nanos),
            (&mut self.active_nanos, other.active_nanos),
            (&mut self.idle_in_transaction_nanos, other.idle_in_transaction_nanos),
        ]);
    }

    /// Adds a use of one of the database's tables.
    pub fn add_access(&mut self, access: TableAccess, counts: &AccessCounts) {
        match access {
            TableAccess::Sequential => add_all([(&mut self.rows_returned, counts.rows)]),
            TableAccess::Index(_) => add_all([(&mut self.rows_returned, counts.rows), (&mut self.rows_fetched, counts.fetched)]),
            TableAccess::Insert => add_all([(&mut self.rows_inserted, counts.rows)]),
            TableAccess::Update => add_all([(&mut self.rows_updated, counts.rows)]),
            TableAccess::Delete => add_all([(&mut self.rows_deleted, counts.rows)]),
            TableAccess::Analyze | TableAccess::AutoAnalyze => {}
        }
    }
}

/// A long command that runs now.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct CommandReport {
    /// Its session.
    pub pid: i32,
    /// The role that has logged in there.
    pub role: Oid,
    /// Its database.
    pub database: Oid,
    /// What it is.
    pub command: LongCommand,
    /// How far it is.
    pub progress: Progress,
}

/// The statistics of one node or of several. Only the fields of one [`Topic`] are filled.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// Statements.
    pub statements: BTreeMap<StatementKey, StatementReport>,
    /// How often statements were evicted to make room.
    pub evictions: u64,
    /// When the statements were last reset, or a node last started, in microseconds since 2000-01-01 UTC.
    pub statements_since: i64,
    /// Databases.
    pub databases: BTreeMap<Oid, DatabaseCounts>,
    /// Uses of tables.
    pub accesses: BTreeMap<(Oid, TableAccess), AccessCounts>,
    /// Long commands.
    pub commands: Vec<CommandReport>,
}

impl Report {
    /// Adds the report of another node. The node that ran a statement last gives its plan.
    pub fn add(&mut self, other: Report) {
        for (key, theirs) in other.statements {
            let ours = self.statements.entry(key).or_default();
            ours.counts.add(&theirs.counts);
            if theirs.last_micros >= ours.last_micros {
                (ours.text, ours.last_micros) = (theirs.text, theirs.last_micros);
                ours.plan = theirs.plan.or(ours.plan.take());
            }
        }
        self.evictions = self.evictions.saturating_add(other.evictions);
        self.statements_since = self.statements_since.max(other.statements_since);
        other.databases.iter().for_each(|(database, counts)| self.databases.entry(*database).or_default().add(counts));
        other.accesses.iter().for_each(|(key, counts)| self.accesses.entry(*key).or_default().add(counts));
        self.commands.extend(other.commands);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_middle_of_a_bucket_is_near_its_values() {
        for nanos in [8, 15, 16, 1_000, 123_456, 1 << 40, (1 << 40) - 1, u64::MAX] {
            let error = (middle_of(bucket_of(nanos)) - nanos as f64).abs() / nanos as f64;
            assert!(error <= 1.0 / 16.0, "{nanos}: {error}");
        }
    }

    #[test]
    fn counters_of_two_nodes_add_up_to_those_of_one() {
        let (mut fast, mut slow) = (StatementCounts::default(), StatementCounts::default());
        (1..=100).for_each(|ms| if ms <= 50 { &mut fast } else { &mut slow }.add_call(ms * 1_000_000));
        slow.add(&StatementCounts::default());
        slow.add(&fast);
        assert_eq!((slow.calls, slow.min_nanos, slow.max_nanos, slow.mean_millis()), (100, 1_000_000, 100_000_000, 50.5));
        assert!((slow.stddev_millis() - 28.866).abs() < 0.001);
        for (share, exact) in [(0.5, 50.0), (0.9, 90.0), (0.99, 99.0)] {
            assert!((slow.percentile_millis(share) - exact).abs() <= exact / 16.0, "{share}");
        }
    }
}
