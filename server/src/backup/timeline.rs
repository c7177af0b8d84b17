//! Keeps two histories of one cluster out of one timeline.
//!
//! A cluster that starts from a copy of its data directories has its old id, and another history. So each timeline has a log of numbered entries,
//! and every layer needs one before its manifest is written:
//!
//! 1. The writer records the next entry in a row of the cluster.
//! 2. It creates the entry's file, unless that exists.
//!
//! **(B3) A cluster appends only to a log whose last entry it has recorded.** A copy lacks what was recorded after it was taken, so it cannot pass
//! an entry of the other history. If both run at once, only one creates the next entry. A crash between the steps leaves a record without a file,
//! and a crash after them an entry without a manifest; neither looks foreign. An entry that both histories have recorded is harmless, because its
//! layer was read before the copy was taken.
//!
//! Only writers read the log. Manifests keep their instants in their names, so a listing shows what can be restored.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_replication::api::SystemKv;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::key::CLUSTER_PREFIX;
use meridian_storage::{Key, Version};
use meridian_txn::System;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::file::damaged;
use super::layer::{Layer, LayerId};
use super::layer_writer::SharedStores;
use super::peers::Place;
use super::target::{Target, if_present, not_now, to_json};
use super::time::Millis;
use super::{Cluster, unavailable};

/// The cluster version from which timelines have logs.
const SINCE: Version = Version::LARGE_CLUSTERS;
/// A writer deletes older entries after so many new ones, and keeps so many.
const ENTRIES_KEPT: u64 = 300;
/// How long a writer relies on the last entry that it has seen. Far fewer than [`ENTRIES_KEPT`] follow in this time.
const HEAD_KEPT: Duration = Duration::from_secs(30);
/// The records of attempts at one entry that the cluster keeps. Each failed upload leaves one.
const RECORDS_MAX: usize = 100;
/// How often a writer tries again after another one of this cluster was faster.
const ATTEMPTS_MAX: usize = 100;

/// An entry of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    /// Random, and the same in all entries of a timeline.
    timeline: u64,
    sequence: u64,
    /// `None` in entry 0, which belongs to every history.
    layer: Option<LayerId>,
}

impl Entry {
    /// The row with the cluster's records: the last entry that it has seen, and its attempts at the next one.
    fn row(&self) -> Key {
        Key::from([&[CLUSTER_PREFIX, b'a', b't'][..], &self.timeline.to_be_bytes()].concat())
    }
}

/// The content of a file of the log.
#[derive(Serialize, Deserialize)]
struct EntryFile {
    #[serde(flatten)]
    entry: Entry,
    /// The cluster had recorded the entry before this instant.
    #[serde(default)]
    recorded_before: Option<Millis>,
}

/// Tells a log from those of other targets, and from older copies of itself.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct LogPosition {
    pub id: u64,
    sequence: u64,
}

impl LogPosition {
    pub async fn is_in(&self, target: &Target) -> Result<bool> {
        Ok(last_entry(target).await?.is_some_and(|last| last.timeline == self.id && last.sequence >= self.sequence))
    }
}

fn file_name(sequence: u64) -> String {
    format!("{sequence:012}")
}

/// The numbers of the log's entries, ascending.
async fn sequences(target: &Target) -> Result<Vec<u64>> {
    let names = if_present(target.log().list().await)?.unwrap_or_default();
    let mut sequences: Vec<u64> =
        names.iter().filter_map(|name| name.parse().ok().filter(|sequence| file_name(*sequence) == *name)).collect();
    sequences.sort_unstable();
    Ok(sequences)
}

async fn read_entry(target: &Target, sequence: u64) -> Result<EntryFile> {
    let (log, name) = (target.log(), file_name(sequence));
    serde_json::from_slice(&log.read(&name).await?).map_err(|error| damaged(&log.path(&name), error))
}

async fn last_entry(target: &Target) -> Result<Option<Entry>> {
    let Some(sequence) = sequences(target).await?.pop() else { return Ok(None) };
    Ok(Some(read_entry(target, sequence).await?.entry))
}

fn decode_records(row: Option<&[u8]>) -> Result<Vec<Entry>> {
    let invalid = |error: serde_json::Error| SqlError::new(SqlState::DATA_CORRUPTED, format!("the record of a timeline: {error}"));
    Ok(row.map(serde_json::from_slice).transpose().map_err(invalid)?.unwrap_or_default())
}

/// A row of a stopped cluster, and the timestamp up to which its copy is complete. `None`: it has no copy.
pub(super) type StoredRow = Option<(Option<Bytes>, Timestamp)>;

/// Whether a timeline is the history of a stopped cluster, whose copy of the records may be behind. `None`: nothing tells.
pub(super) async fn is_history_of(target: &Target, read_row: &(dyn Fn(&Key) -> Result<StoredRow> + Sync)) -> Result<Option<bool>> {
    let Some(last) = last_entry(target).await? else { return Ok(None) };
    let Some((row, complete)) = read_row(&last.row())? else { return Ok(None) };
    let records = decode_records(row.as_deref())?;
    for sequence in sequences(target).await?.into_iter().rev().filter(|sequence| *sequence > 0) {
        let EntryFile { entry, recorded_before } = read_entry(target, sequence).await?;
        if records.contains(&entry) || records.first().is_some_and(|seen| seen.sequence > sequence) {
            return Ok(Some(true));
        }
        if recorded_before.is_some_and(|at| at.timestamp() <= complete) {
            return Ok(Some(false));
        }
    }
    Ok((!records.is_empty()).then_some(true))
}

/// A timeline to which this cluster may add layers.
pub(super) struct Timeline {
    pub cluster: Cluster,
    pub target: Arc<Target>,
    system: Arc<System>,
    /// The last entry, and when it was that.
    head: Mutex<Option<(Entry, Instant)>>,
    /// Where the log stood when it was opened.
    opened_at: LogPosition,
    pub shared_stores: SharedStores,
}

impl Timeline {
    /// Fails with `55000` if the timeline has another history.
    pub async fn open(cluster: &Cluster, target: Arc<Target>) -> Result<Timeline> {
        let (system, (head, opened_at, shared_stores)) = (System::new(cluster.kv().clone()), Default::default());
        let mut timeline = Timeline { system, cluster: cluster.clone(), target, head, opened_at, shared_stores };
        let head = timeline.own_head().await?;
        *timeline.head.get_mut() = Some((head, Instant::now()));
        timeline.opened_at = LogPosition { id: head.timeline, sequence: head.sequence };
        Ok(timeline)
    }

    /// How other nodes find it.
    pub fn place(&self) -> Place {
        let (url, timeline) = self.target.address();
        Place { url, timeline, log: self.opened_at }
    }

    /// Gives its entry to a layer that has been read.
    pub async fn append(&self, layer: LayerId) -> Result<()> {
        let mut head = self.head.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            let last = match head.take().filter(|(_, seen)| seen.elapsed() < HEAD_KEPT) {
                Some((last, _)) => last,
                None => self.own_head().await?,
            };
            let next = Entry { sequence: last.sequence.saturating_add(1), layer: Some(layer), ..last };
            if self.record(last, next).await? && self.create(next).await? {
                *head = Some((next, Instant::now()));
                if next.sequence.is_multiple_of(ENTRIES_KEPT) {
                    self.delete_before(next.sequence - ENTRIES_KEPT).await;
                }
                return Ok(());
            }
        }
        Err(SqlError::new(SqlState::OBJECT_IN_USE, format!("too many backups write to \"{}\" at once", self.target.location())))
    }

    /// The last entry, if this cluster has recorded it. Begins the log if there is none.
    async fn own_head(&self) -> Result<Entry> {
        let mut last = last_entry(&self.target).await?;
        for _ in 0..ATTEMPTS_MAX {
            match last {
                Some(entry) if self.is_recorded(entry).await? => return Ok(entry),
                None if !self.has_lost_its_log().await? => self.begin_log().await?,
                _ => {}
            }
            // Another writer of this cluster may have gone on meanwhile.
            let before = std::mem::replace(&mut last, last_entry(&self.target).await?);
            if last == before {
                break;
            }
        }
        Err(self.foreign())
    }

    fn foreign(&self) -> SqlError {
        let message =
            format!("\"{}\" holds another history of this cluster, which needs meridian backup new-timeline", self.target.location());
        not_now(message).hint("That happens after a copy of the data directories was put back, or while such a copy runs elsewhere.")
    }

    /// Whether the newest layer should have an entry. Those from before [`SINCE`] have none.
    async fn has_lost_its_log(&self) -> Result<bool> {
        let Some(newest) = LayerId::list(&self.target).await?.pop() else { return Ok(false) };
        Ok(Layer::read(&self.target, newest).await.is_ok_and(|layer| layer.manifest.cluster_version >= SINCE.0))
    }

    async fn begin_log(&self) -> Result<()> {
        self.target.log().create().await?;
        self.create(Entry { timeline: self.cluster.random(), sequence: 0, layer: None }).await.map(drop)
    }

    async fn create(&self, entry: Entry) -> Result<bool> {
        let file = EntryFile { entry, recorded_before: Some(Millis(Millis::before(self.cluster.kv().now()).0 + 1)) };
        self.target.log().write_if_absent(&file_name(entry.sequence), to_json(&file)?).await
    }

    async fn records(&self, of: Entry) -> Result<(Option<Bytes>, Vec<Entry>)> {
        let row = self.system.get(of.row()).await.map_err(unavailable)?;
        let records = decode_records(row.as_deref())?;
        Ok((row, records))
    }

    async fn is_recorded(&self, entry: Entry) -> Result<bool> {
        let (_, records) = self.records(entry).await?;
        Ok(records.contains(&entry) || entry.sequence == 0 && records.is_empty())
    }

    /// Records an attempt at the entry after `last`. `false`: another writer was faster.
    async fn record(&self, last: Entry, next: Entry) -> Result<bool> {
        let (row, mut attempts) = self.records(last).await?;
        if attempts.iter().any(|attempt| attempt.sequence > next.sequence) {
            return Ok(false);
        }
        attempts.retain(|attempt| attempt.sequence == next.sequence);
        let kept = &attempts[attempts.len().saturating_sub(RECORDS_MAX)..];
        let records = to_json(&[&[last], kept, &[next]].concat())?;
        self.system.compare_and_set(last.row(), row, Some(records.into())).await.map_err(unavailable)
    }

    /// The next call deletes what a failure leaves.
    async fn delete_before(&self, limit: u64) {
        let delete = async {
            let old: Vec<String> = sequences(&self.target).await?.into_iter().filter(|sequence| *sequence < limit).map(file_name).collect();
            self.target.log().delete(old).await
        };
        if let Err(error) = delete.await {
            tracing::warn!(error = error.message, "old entries of a backup target's log stay");
        }
    }
}

/// `backup new-timeline`. It changes nothing if the cluster can continue the newest timeline. Returns the line of the result.
pub(super) async fn begin_new(cluster: &Cluster, newest: Arc<Target>) -> Result<String> {
    newest.prepare_writing(&cluster.id).await?;
    match Timeline::open(cluster, newest.clone()).await {
        Ok(_) => return Ok(format!("this cluster continues timeline {}; nothing was changed", newest.timeline().unwrap_or(1))),
        Err(error) if [SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, SqlState::DATA_CORRUPTED].contains(&error.code) => {}
        Err(error) => return Err(error),
    }
    let number = newest.add_timeline(&cluster.id, Millis::before(cluster.kv().now())).await?;
    Ok(format!("timeline {number} has begun; it needs a full backup, which a running archive takes by itself"))
}
