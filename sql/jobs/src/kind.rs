//! The kinds of jobs, and how the runner treats each.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Subscriptions that one node runs at once.
pub const SUBSCRIPTIONS_MAX: usize = 32;

/// Jobs that one node runs at once, over all kinds.
pub const SLOTS_MAX: usize = {
    let (mut sum, mut at) = (0, 0);
    while at < JobKind::ALL.len() {
        sum += JobKind::ALL[at].slots();
        at += 1;
    }
    sum
};

/// What a job does. The order is stored: new kinds come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum JobKind {
    /// Deletes a table's expired rows.
    RowTtl,
    /// Applies a publisher's changes.
    Subscription,
    /// Gives a vector index new centroids.
    VectorRebuild,
    /// Writes the backup archive.
    Archive,
    /// Refreshes a table's statistics.
    Analyze,
    /// Updates stored data after an upgrade.
    Migration,
    /// Removes the rows of dropped tables and indexes.
    DroppedData,
    /// Fills a new index.
    IndexBuild,
    /// Runs a user's statements.
    ScheduledSql,
    /// Writes one full backup or increment.
    Backup,
    /// Restores a cluster or a database.
    Restore,
    /// Orders and trims the changes that writers record.
    ChangeLog,
}

/// Which failed runs are repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retries {
    Always,
    /// Those that an outage or a conflict has ended.
    Transient,
    /// None, and no interrupted one either.
    Never,
}

impl JobKind {
    const ALL: &[JobKind] = {
        use JobKind::*;
        &[
            RowTtl,
            Subscription,
            VectorRebuild,
            Archive,
            Analyze,
            Migration,
            DroppedData,
            IndexBuild,
            ScheduledSql,
            Backup,
            Restore,
            ChangeLog,
        ]
    };

    /// Its name in `SHOW JOBS`.
    pub fn name(self) -> &'static str {
        match self {
            JobKind::RowTtl => "ROW LEVEL TTL",
            JobKind::Subscription => "SUBSCRIPTION",
            JobKind::VectorRebuild => "VECTOR INDEX REBUILD",
            JobKind::Archive => "BACKUP ARCHIVE",
            JobKind::Analyze => "AUTO ANALYZE",
            JobKind::Migration => "MIGRATION",
            JobKind::DroppedData => "DROPPED DATA",
            JobKind::IndexBuild => "INDEX BUILD",
            JobKind::ScheduledSql => "SCHEDULED SQL",
            JobKind::Backup => "BACKUP",
            JobKind::Restore => "RESTORE",
            JobKind::ChangeLog => "CHANGE LOG",
        }
    }

    /// Jobs of this kind that one node runs at once.
    pub(crate) const fn slots(self) -> usize {
        match self {
            JobKind::Subscription => SUBSCRIPTIONS_MAX,
            JobKind::ScheduledSql => 32,
            JobKind::RowTtl | JobKind::IndexBuild | JobKind::Migration => 4,
            JobKind::Backup | JobKind::Restore => 2,
            JobKind::VectorRebuild | JobKind::Archive | JobKind::Analyze | JobKind::DroppedData | JobKind::ChangeLog => 1,
        }
    }

    pub(crate) fn retries(self) -> Retries {
        match self {
            JobKind::ScheduledSql => Retries::Never,
            JobKind::IndexBuild | JobKind::Backup | JobKind::Restore => Retries::Transient,
            _ => Retries::Always,
        }
    }

    /// Whether a run that is abandoned leaves something for `Handler::clean_up`.
    pub(crate) fn needs_cleanup(self) -> bool {
        matches!(self, JobKind::IndexBuild | JobKind::VectorRebuild | JobKind::ScheduledSql) || self.needs_files()
    }

    /// Whether it works on files that only some nodes may reach.
    pub(crate) fn needs_files(self) -> bool {
        matches!(self, JobKind::Backup | JobKind::Restore)
    }

    /// The pause after so many consecutive failures. It doubles with each.
    pub(crate) fn backoff(self, failures: u32) -> Duration {
        let (first_millis, seconds_max) = match self {
            JobKind::Subscription => (400, 5),
            JobKind::Archive | JobKind::ChangeLog => (200, 1),
            JobKind::Backup | JobKind::Restore => (200, 5),
            JobKind::IndexBuild | JobKind::ScheduledSql | JobKind::DroppedData => (500, 30),
            // Each attempt scans a table, and a migration blocks its writers.
            JobKind::RowTtl | JobKind::VectorRebuild | JobKind::Analyze | JobKind::Migration => (10_000, 3600),
        };
        Duration::from_millis(first_millis << failures.saturating_sub(1).min(16)).min(Duration::from_secs(seconds_max))
    }

    /// How long a new job waits after the previous one of its object, which ran for `took`. A busy table would otherwise be analyzed constantly.
    pub(crate) fn cooldown(self, took: Duration) -> Duration {
        if self == JobKind::Analyze { took.saturating_mul(60).min(Duration::from_secs(600)) } else { Duration::ZERO }
    }
}

/// Identifies a job. An object has at most one job of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct JobId(pub i64);

impl JobId {
    /// The object's number, followed by two digits for the kind.
    pub fn new(kind: JobKind, object: i64) -> Self {
        JobId(object.saturating_mul(100).saturating_add(kind as i64 + 1))
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
