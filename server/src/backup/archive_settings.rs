//! The settings of the archive, and how `backup archive start` changes them.
//!
//! The archiver deletes what the retention does not cover, so an omitted flag must not shorten it. Each setting comes from the first of
//! these that exists:
//!
//! 1. the flag;
//! 2. the last archive in the same target, running or stopped;
//! 3. the default.
//!
//! A stop deletes the archive's row, because nodes of earlier releases take any such row for a running archive. So the settings of earlier
//! archives are in a second row, the [`History`].

use std::time::Duration;

use bytes::Bytes;
use meridian_replication::api::SystemKv;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::Key;
use meridian_storage::key::CLUSTER_PREFIX;
use meridian_txn::System;
use serde::{Deserialize, Serialize};

use super::flags::BackupFlags;
use super::{store, unavailable};

const HISTORY_ROW: Key = Key::from_static(&[CLUSTER_PREFIX, b'a', b'h']);
/// The history keeps the settings of this many targets.
const HISTORY_TARGETS_MAX: usize = 100;
const DEFAULT_FULL_EVERY: Duration = Duration::from_secs(86_400);
const DEFAULT_RETENTION: Duration = Duration::from_secs(7 * 86_400);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Settings {
    pub target: String,
    pub full_every: Duration,
    pub retention: Duration,
}

impl Settings {
    /// The lines that `backup archive start` and `backup archive status` print.
    pub fn describe(&self) -> Vec<String> {
        let span =
            |duration: Duration| jiff::SignedDuration::try_from(duration).map_or_else(|_| "forever".to_owned(), |span| format!("{span:#}"));
        vec![
            format!("target: {}", self.target),
            format!("full backup every: {}", span(self.full_every)),
            format!("retention: {}", span(self.retention)),
        ]
    }
}

/// The flags of `backup archive start`. `None`: the flag was omitted.
#[derive(Debug)]
pub(super) struct Change {
    pub target: String,
    pub full_every: Option<Duration>,
    pub retention: Option<Duration>,
}

impl Change {
    /// Takes the omitted settings from `history`, or from the defaults if it lacks the target.
    pub async fn complete(&self, history: &History, flags: &BackupFlags) -> Result<Settings> {
        // Different URLs can name one target: `nightly` and `file:///backups/nightly`.
        let location = store::open(flags, &self.target).await?.path("");
        let mut stored = None;
        for earlier in history.0.iter().rev() {
            if store::open(flags, &earlier.target).await.is_ok_and(|store| store.path("") == location) {
                stored = Some(earlier);
                break;
            }
        }
        Ok(Settings {
            target: self.target.clone(),
            full_every: self.full_every.or(stored.map(|stored| stored.full_every)).unwrap_or(DEFAULT_FULL_EVERY),
            retention: self.retention.or(stored.map(|stored| stored.retention)).unwrap_or(DEFAULT_RETENTION),
        })
    }
}

/// The last settings of each target that the cluster has archived to, oldest first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct History(Vec<Settings>);

impl History {
    /// Adds the settings of the running archive, if there is one, to the stored history. Returns the history.
    pub async fn record(system: &System, running: Option<&Settings>) -> Result<History> {
        let invalid = |error: serde_json::Error| SqlError::new(SqlState::DATA_CORRUPTED, format!("the archive's history: {error}"));
        loop {
            let row = system.get(HISTORY_ROW).await.map_err(unavailable)?;
            let mut history = match &row {
                Some(row) => serde_json::from_slice::<History>(row).map_err(invalid)?,
                None => History::default(),
            };
            let Some(running) = running else { return Ok(history) };
            history.0.retain(|earlier| earlier.target != running.target);
            history.0.push(running.clone());
            if history.0.len() > HISTORY_TARGETS_MAX {
                history.0.remove(0);
            }
            let new_row = Bytes::from(serde_json::to_vec(&history).map_err(invalid)?);
            if system.compare_and_set(HISTORY_ROW, row, Some(new_row)).await.map_err(unavailable)? {
                return Ok(history);
            }
        }
    }
}
