//! The continuous archive: one node writes an increment every second, takes full backups on a schedule, and deletes what has expired.
//!
//! One row of the cluster holds the settings, the archiver and its state. The archiver rewrites the row every second. Another node takes over when the row
//! is stale, and continues after the newest layer in the target. Two archivers at once only write layers that overlap, so none needs fencing.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_replication::api::{SystemError, SystemKv};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::Key;
use meridian_storage::key::CLUSTER_PREFIX;
use meridian_txn::System;
use meridian_txn::api::BACKUPS;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{Instant, MissedTickBehavior, sleep, timeout};

use super::archive_settings::{Change, History, Settings};
use super::chain::{self, Chain};
use super::create::{LayerWriter, is_kept, protect, table_ranges, write_layer};
use super::flags::BackupFlags;
use super::keys::KeyId;
use super::layer::LayerId;
use super::progress::Progress;
use super::target::Target;
use super::time::Millis;
use super::{Cluster, blocking};

const ROW: Key = Key::from_static(&[CLUSTER_PREFIX, b'a']);
/// How often the archiver reads changes, and how often nodes look at the row.
const POLL: Duration = Duration::from_secs(1);
/// How often nodes look at the row while there is no archive.
const IDLE_POLL: Duration = Duration::from_secs(5);
/// The archiver reads this far behind the present, so that it pushes no short transaction to a later timestamp.
const LAG: Duration = Duration::from_millis(500);
/// Another node takes over when the row is this old.
const TAKEOVER_AFTER: Duration = Duration::from_secs(3);
/// Without changes, the archiver writes an empty increment this often.
const EMPTY_LAYER_EVERY: Duration = Duration::from_secs(10);
/// How long the archiver uses the borders of ranges before it looks them up again.
const BORDERS_KEPT: Duration = Duration::from_secs(30);
/// The pause after a full backup or a deletion has failed.
const FAILURE_PAUSE: Duration = Duration::from_secs(30);
/// How often the archiver reads its keys again.
const KEYS_KEPT: Duration = Duration::from_secs(60);
/// Expired files are deleted at least this often.
const PRUNE_EVERY_MAX: Duration = Duration::from_secs(600);

/// The content of the row.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct State {
    pub settings: Settings,
    pub started: Millis,
    /// The archiver's node, and when it last wrote the row.
    pub archiver: Option<(u32, Millis)>,
    /// The newest instant that can be restored.
    pub restorable: Option<Millis>,
    /// The id of the key of the last increment.
    #[serde(default)]
    pub key: Option<String>,
    /// The last failure, until the archiver succeeds again.
    pub error: Option<String>,
}

impl State {
    /// The age of the newest restorable instant, or of the archive while there is none.
    pub fn age(&self, now: Timestamp) -> Duration {
        now.since(self.restorable.unwrap_or(self.started).timestamp())
    }

    fn encode(&self) -> Result<Bytes> {
        serde_json::to_vec(self).map(Bytes::from).map_err(|error| SqlError::internal(format!("encoding the archive's state: {error}")))
    }
}

/// The archive, as one node takes part in it.
#[derive(Debug)]
pub(super) struct Archive {
    cluster: Cluster,
    flags: Arc<BackupFlags>,
    system: Arc<System>,
    /// The row as this node last saw it.
    seen: Mutex<Option<State>>,
    changed: Notify,
}

/// What the activities of an archiver share.
#[derive(Debug, Default)]
struct Tenure {
    /// The end of the last increment that this archiver has written.
    written: Option<Millis>,
    /// The key that it was encrypted with.
    key: Option<KeyId>,
    /// The newest full backup from which the increments have no gap.
    base: Option<Millis>,
    /// Why the last full backup or deletion has failed.
    error: Option<String>,
    /// Why the last poll has failed.
    poll_error: Option<String>,
}

pub(super) fn unavailable(error: SystemError) -> SqlError {
    SqlError::new(SqlState::CANNOT_CONNECT_NOW, format!("the archive's state cannot be reached: {}", error.0))
}

impl Archive {
    pub fn new(cluster: Cluster, flags: Arc<BackupFlags>) -> Self {
        Archive { system: System::new(cluster.kv().clone()), cluster, flags, seen: Mutex::default(), changed: Notify::new() }
    }

    /// See [`State::age`]. `None`: there is no archive.
    pub fn age(&self) -> Option<Duration> {
        self.seen.lock().as_ref().map(|state| state.age(self.cluster.kv().now()))
    }

    /// The row's bytes, and what they say.
    pub async fn read(&self) -> Result<Option<(Bytes, State)>> {
        let row = self.system.get(ROW).await.map_err(unavailable)?;
        let decode = |row: Bytes| serde_json::from_slice(&row).map(|state| (row, state));
        let found: Option<(Bytes, State)> = row
            .map(decode)
            .transpose()
            .map_err(|error| SqlError::new(SqlState::DATA_CORRUPTED, format!("the archive's state: {error}")))?;
        *self.seen.lock() = found.as_ref().map(|(_, state)| state.clone());
        Ok(found)
    }

    /// Starts the archive or changes its settings. Returns the new settings.
    pub async fn start(&self, change: &Change) -> Result<Settings> {
        loop {
            let (row, old) = self.read().await?.unzip();
            let history = History::record(&self.system, old.as_ref().map(|old| &old.settings)).await?;
            let settings = change.complete(&history, &self.flags).await?;
            let restorable = old.filter(|old| old.settings.target == settings.target).and_then(|old| old.restorable);
            let started = Millis::before(self.cluster.kv().now());
            let state = State { settings: settings.clone(), started, archiver: None, restorable, key: None, error: None };
            if self.replace(row, Some(state)).await? {
                self.changed.notify_one();
                return Ok(settings);
            }
        }
    }

    /// Stops the archive. Returns the settings that it had, which stay in the history.
    pub async fn stop(&self) -> Result<Option<Settings>> {
        loop {
            let Some((row, old)) = self.read().await? else { return Ok(None) };
            History::record(&self.system, Some(&old.settings)).await?;
            if self.replace(Some(row), None).await? {
                self.changed.notify_one();
                return Ok(Some(old.settings));
            }
        }
    }

    /// Writes the row if it still has the bytes `expected`.
    async fn replace(&self, expected: Option<Bytes>, state: Option<State>) -> Result<bool> {
        let row = state.as_ref().map(State::encode).transpose()?;
        let is_replaced = self.system.compare_and_set(ROW, expected, row).await.map_err(unavailable)?;
        if is_replaced {
            *self.seen.lock() = state;
        }
        Ok(is_replaced)
    }

    /// Watches the row, and archives whenever no other node does. Runs for as long as the node.
    pub async fn run(&self) {
        let mut last_error = None;
        loop {
            let outcome = if self.cluster.kv().version().allows(BACKUPS) { self.take_turn().await } else { Ok(()) };
            let error = outcome.err().map(|error| error.message).filter(|_| self.seen.lock().is_some());
            if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                tracing::warn!(error, "this node cannot write the backup archive");
            }
            last_error = error;
            let pause = if self.seen.lock().is_some() { POLL } else { IDLE_POLL };
            _ = timeout(pause, self.changed.notified()).await;
        }
    }

    /// Archives until the settings change, another node takes over, or something fails. Returns at once if another node archives.
    async fn take_turn(&self) -> Result<()> {
        let Some((row, state)) = self.read().await? else { return Ok(()) };
        let (node, now) = (self.cluster.kv().node().0, self.cluster.kv().now());
        if state.archiver.is_some_and(|(_, heartbeat)| now.since(heartbeat.timestamp()) < TAKEOVER_AFTER) {
            return Ok(());
        }
        let settings = state.settings.clone();
        let target = Arc::new(Target::open(&self.flags, &settings.target).await?);
        // A node with another directory under that path must not split the archive.
        target.prepare_writing(&self.cluster.id).await?;
        if !self.replace(Some(row), Some(State { archiver: Some((node, Millis::before(now))), ..state })).await? {
            return Ok(());
        }
        tracing::info!(target = settings.target, "this node writes the backup archive");
        let tenure = Mutex::default();
        let error = tokio::select! {
            biased;
            outcome = self.send_heartbeats(&settings, &tenure) => return outcome,
            outcome = self.write_layers(&target, &settings, &tenure) => outcome.err(),
        };
        let Some(error) = error else { return Ok(()) };
        self.update(&settings, |state| state.error = Some(format!("node {node}: {}", error.message))).await?;
        // The other nodes try first.
        sleep(TAKEOVER_AFTER + 2 * POLL).await;
        Err(error)
    }

    /// Changes the row if this node archives with these settings. Returns whether it does.
    async fn update(&self, settings: &Settings, change: impl FnOnce(&mut State) + Send) -> Result<bool> {
        let is_own =
            |state: &State| state.settings == *settings && state.archiver.is_some_and(|(node, _)| node == self.cluster.kv().node().0);
        let Some((row, mut state)) = self.read().await?.filter(|(_, state)| is_own(state)) else { return Ok(false) };
        change(&mut state);
        self.replace(Some(row), Some(state)).await.map(|_| true)
    }

    /// Returns when this node is no longer the archiver. It survives a row that is unavailable, so that a long full backup does too.
    async fn send_heartbeats(&self, settings: &Settings, tenure: &Mutex<Tenure>) -> Result<()> {
        loop {
            sleep(POLL).await;
            let beat = |state: &mut State| {
                let (kv, tenure) = (self.cluster.kv(), tenure.lock());
                state.archiver = Some((kv.node().0, Millis::before(kv.now())));
                state.key = tenure.key.map(|key| key.to_string());
                if let (Some(written), Some(base)) = (tenure.written, tenure.base) {
                    state.restorable = Some(written.max(base));
                }
                if tenure.written.is_some() || tenure.poll_error.is_some() {
                    state.error = tenure.poll_error.clone().or_else(|| tenure.error.clone());
                }
            };
            if matches!(self.update(settings, beat).await, Ok(false)) {
                return Ok(());
            }
        }
    }

    /// Returns only with an error.
    async fn write_layers(&self, target: &Arc<Target>, settings: &Settings, tenure: &Mutex<Tenure>) -> Result<()> {
        let (kv, layers) = (&**self.cluster.kv(), LayerId::list(target).await?);
        let (increment, full) = (layers.iter().rfind(|layer| layer.from.is_some()).copied(), chain::fulls(&layers).next_back());
        let start = match (increment, full) {
            (Some(increment), _) if is_kept(kv, increment.to).await? => increment.to,
            (_, Some(full)) if is_kept(kv, full.to).await? => full.to,
            _ => Millis::present(kv).await,
        };
        let reached = full.map_or(start, |full| full.to.max(start));
        tenure.lock().base = Chain::to(&layers, reached.timestamp()).ok().map(|chain| chain.full.to);
        drop(layers);
        let (increments, fulls) = (self.write_increments(target, start, tenure), self.write_fulls(target, settings, tenure));
        futures::future::try_join3(increments, fulls, follow_keys(target)).await.map(|_| ())
    }

    async fn write_increments(&self, target: &Arc<Target>, start: Millis, tenure: &Mutex<Tenure>) -> Result<()> {
        let (kv, progress) = (&**self.cluster.kv(), Progress::default());
        let (mut tables, mut looked_up) = (table_ranges(kv).await?, Instant::now());
        // Nothing has changed between these two.
        let (mut written, mut polled) = (start, start);
        let mut ticks = tokio::time::interval(POLL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let _protection = protect(kv, polled);
            ticks.tick().await;
            if looked_up.elapsed() >= BORDERS_KEPT {
                (tables, looked_up) = (table_ranges(kv).await?, Instant::now());
            }
            let to = Millis::before(kv.now().minus(LAG));
            if to <= polled {
                continue;
            }
            let mut writer = LayerWriter::new(&self.cluster, target, LayerId::new(Some(written), to), &progress)?;
            match writer.read(Some(polled), &tables).await {
                // Another archiver would fare no better, and would begin a running full backup again.
                Err(error) if error.code == SqlState::CANNOT_CONNECT_NOW => {
                    tenure.lock().poll_error = Some(format!("node {}: {}", kv.node().0, error.message));
                    continue;
                }
                outcome => outcome?,
            }
            (polled, tenure.lock().poll_error) = (to, None);
            if !writer.is_empty() || written == start || to.timestamp().since(written.timestamp()) >= EMPTY_LAYER_EVERY {
                let key = target.keys().first().map(|key| key.id());
                writer.finish().await?;
                written = to;
                let mut tenure = tenure.lock();
                (tenure.written, tenure.key) = (Some(to), key);
            }
        }
    }

    /// Never returns. Its failures are reported, and do not stop the increments.
    async fn write_fulls(&self, target: &Arc<Target>, settings: &Settings, tenure: &Mutex<Tenure>) -> Result<()> {
        let (kv, mut next_prune) = (&**self.cluster.kv(), Instant::now());
        loop {
            let mut outcome = Ok(());
            // Before the next full backup, which may need the space.
            if Instant::now() >= next_prune {
                outcome = prune(target, Millis::before(kv.now().minus(settings.retention))).await;
                if outcome.is_ok() {
                    next_prune = Instant::now() + PRUNE_EVERY_MAX.min(settings.retention / 4);
                }
            }
            let base = tenure.lock().base;
            if base.is_none_or(|base| kv.now().since(base.timestamp()) >= settings.full_every) {
                outcome = self.write_full(target, tenure).await.and(outcome);
            }
            let error = outcome.err().map(|error| format!("node {}: {}", kv.node().0, error.message));
            if let Some(error) = &error {
                tracing::warn!(error, "a full backup or a deletion in the backup archive has failed");
            }
            let pause = if error.is_some() { FAILURE_PAUSE } else { POLL };
            tenure.lock().error = error;
            sleep(pause).await;
        }
    }

    async fn write_full(&self, target: &Arc<Target>, tenure: &Mutex<Tenure>) -> Result<()> {
        let id = LayerId::new(None, Millis::present(&**self.cluster.kv()).await);
        let bytes = write_layer(&self.cluster, target, id, &Progress::default()).await?;
        tracing::info!(at = %id.to, bytes, "the archive has a new full backup");
        tenure.lock().base = Some(id.to);
        Ok(())
    }
}

/// Returns an error if the target has begun to need a key, and this node has none. While its keys cannot be read, it goes on with those that it has.
async fn follow_keys(target: &Target) -> Result<()> {
    loop {
        sleep(KEYS_KEPT).await;
        if let Err(error) = target.reload_keys().await {
            tracing::warn!(error = error.message, "the backup archive keeps its present key");
        }
        if target.keys().is_empty() && target.is_encrypted().await.unwrap_or(false) {
            return Err(target.needs_key());
        }
    }
}

/// Deletes the files that no instant from `oldest` on needs, those of unfinished layers too.
async fn prune(target: &Target, oldest: Millis) -> Result<()> {
    let Some(limit) = chain::expired_before(&LayerId::list(target).await?, oldest) else { return Ok(()) };
    // The manifests of full backups go first, then those of increments, then chunks: what an interrupted run leaves is whole.
    for store in target.stores().await? {
        let names = store.list().await?;
        let expired = blocking(move || {
            let mut groups: [Vec<String>; 3] = Default::default();
            for name in names {
                let Some((id, is_manifest)) = LayerId::of_file(&name).filter(|(id, _)| id.to < limit) else { continue };
                groups[if is_manifest { usize::from(id.from.is_some()) } else { 2 }].push(name);
            }
            Ok(groups)
        });
        for group in expired.await? {
            store.delete(group).await?;
        }
    }
    Ok(())
}
