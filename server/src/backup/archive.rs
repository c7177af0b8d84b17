//! The settings and the state of the continuous archive, and which node writes it.
//!
//! One row of the cluster holds the settings and the state. The archiver is a job, which rewrites the row every second and continues after the
//! newest layer in the target. Two archivers of one history only write layers that overlap, so they need no fencing.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_replication::api::SystemKv;
use meridian_replication::span_config::SpanConfig;
use meridian_sql::catalog::descriptor::ROOT_ROLE_OID;
use meridian_sql::catalog::snapshot::CatalogSnapshot;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql_jobs::{Handler, JobId, JobKind, JobSpec, Run, Schedule};
use meridian_storage::Key;
use meridian_storage::key::CLUSTER_PREFIX;
use meridian_txn::System;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::archive_settings::{Change, History, Settings};
use super::archiver::Archiver;
use super::holes::Lag;
use super::increments::POLL;
use super::layer::LayerId;
use super::residency::Stores;
use super::target::Target;
use super::tenure::Tenure;
use super::time::Millis;
use super::{Cluster, ownership, unavailable};

const ROW: Key = Key::from_static(&[CLUSTER_PREFIX, b'a']);
/// How often nodes look at the row while there is no archive.
const IDLE_POLL: Duration = Duration::from_secs(5);
/// An archiver that has written the row within this time is running.
const HEARTBEAT_AGE_MAX: Duration = Duration::from_secs(3);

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
    /// The full backup and the last layer of `restorable`, so that the next archiver need not list the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    position: Option<(LayerId, LayerId)>,
    /// The last file that a check has missed. It stays after a new full backup, because earlier instants are lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<String>,
    /// The databases that keep `restorable` behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<Lag>,
    /// So that a node which does not reach the target can check a placement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stores: Option<Stores>,
    /// It was started with `--allow-unencrypted`. An archiver of an earlier release drops this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_unencrypted: bool,
}

impl State {
    /// The age of the newest restorable instant, or of the archive while there is none.
    pub fn age(&self, now: Timestamp) -> Duration {
        now.since(self.restorable.unwrap_or(self.started).timestamp())
    }

    /// Whether it writes without a key, although nobody has allowed that.
    pub fn lacks_key(&self) -> bool {
        self.restorable.is_some() && self.key.is_none() && !self.allows_unencrypted
    }

    /// Copies into the row what the archiver knows by now.
    fn report(&mut self, tenure: &Tenure, cluster: &Cluster) {
        let unrepaired = tenure.loss.clone().filter(|_| tenure.base.is_none());
        self.key = tenure.key.map(|key| key.to_string());
        if tenure.newest().is_some() || unrepaired.is_some() {
            self.restorable = tenure.restorable();
            self.lag = tenure.newest().and_then(|(newest, base)| tenure.holes.lag(&cluster.database.catalog.latest(), base.to, newest));
            // Only a listing tells the next archiver of the holes.
            self.position = tenure
                .base
                .map(|base| (base, tenure.written.unwrap_or(base)))
                .filter(|_| tenure.holes.all().keys().all(|hole| hole.is_dropped));
        }
        if tenure.loss.is_some() {
            self.loss.clone_from(&tenure.loss);
        }
        if tenure.has_outcome() {
            self.error = tenure.poll_error.clone().or_else(|| tenure.error.clone()).or(unrepaired);
        }
    }

    fn encode(&self) -> Result<Bytes> {
        serde_json::to_vec(self).map(Bytes::from).map_err(|error| SqlError::internal(format!("encoding the archive's state: {error}")))
    }
}

/// The archive, as one node takes part in it.
#[derive(Debug)]
pub(super) struct Archive {
    cluster: Cluster,
    system: Arc<System>,
    /// The row as this node last saw it.
    seen: Mutex<Option<State>>,
    changed: Notify,
}

/// Weak, because the archive refers to the database, which owns the runner.
struct ArchiveJob(Weak<Archive>);

#[async_trait]
impl Handler for ArchiveJob {
    async fn definitions(&self, _: &Arc<CatalogSnapshot>) -> Result<Option<Vec<JobSpec>>> {
        let Some(archive) = self.0.upgrade() else { return Ok(None) };
        let state = archive.read().await?;
        let spec = |(_, state): (Bytes, State)| {
            let spec = JobSpec::new(JobKind::Archive, 0, (ROOT_ROLE_OID, 0), &format!("archive to {}", state.settings.target));
            spec.with_schedule(Schedule::Continuous)
        };
        Ok(Some(state.map(spec).into_iter().collect()))
    }

    fn refresh_every(&self) -> Option<Duration> {
        Some(IDLE_POLL)
    }

    async fn run(&self, run: &Arc<Run>) -> Result<()> {
        let Some(archive) = self.0.upgrade() else { return Ok(()) };
        let outcome = run.cancel_token().run(archive.take_turn(run)).await?;
        if let Some(error) = outcome.as_ref().err().filter(|error| run.job.error != Some((*error).into())) {
            tracing::warn!(error = error.message, "this node cannot write the backup archive");
        }
        outcome
    }
}

impl Archive {
    pub fn new(cluster: Cluster) -> Self {
        Archive { system: System::new(cluster.kv().clone()), cluster, seen: Mutex::default(), changed: Notify::new() }
    }

    /// See [`State::age`]. `None`: there is no archive.
    pub fn age(&self) -> Option<Duration> {
        self.seen.lock().as_ref().map(|state| state.age(self.cluster.kv().now()))
    }

    /// See [`State::lacks_key`].
    pub fn lacks_key(&self) -> bool {
        self.seen.lock().as_ref().is_some_and(State::lacks_key)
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

    /// The archiver's job, if a user has paused it. A recent heartbeat in `state` rules that out.
    pub(crate) async fn paused_job(&self, state: &State) -> Result<Option<JobId>> {
        let heartbeat = state.archiver.map_or(state.started, |(_, at)| at);
        if self.cluster.kv().now().since(heartbeat.timestamp()) < HEARTBEAT_AGE_MAX {
            return Ok(None);
        }
        let job = self.cluster.database.jobs().get(JobId::new(JobKind::Archive, 0)).await?;
        Ok(job.filter(|job| job.is_paused).map(|job| job.spec.id()))
    }

    /// Starts the archive or changes its settings. Returns the new settings.
    pub async fn start(&self, change: &Change, target: &Target, allows_unencrypted: bool) -> Result<Settings> {
        loop {
            let (row, old) = self.read().await?.unzip();
            let history = History::record(&self.system, old.as_ref().map(|old| &old.settings)).await?;
            let settings = change.complete(&history, &self.cluster.flags).await?;
            let restorable = old.filter(|old| old.settings.target == settings.target).and_then(|old| old.restorable);
            let started = Millis::before(self.cluster.kv().now());
            let state = State {
                settings: settings.clone(),
                started,
                archiver: None,
                restorable,
                key: None,
                error: None,
                position: None,
                loss: None,
                lag: None,
                stores: Some(Stores::of(target)),
                allows_unencrypted,
            };
            if self.replace(row, Some(state)).await? {
                self.announce_change().await;
                return Ok(settings);
            }
        }
    }

    /// Fails if the archive could not store rows with one of these placements.
    pub async fn check_placement(&self, configs: &[SpanConfig]) -> Result<()> {
        if configs.is_empty() {
            return Ok(());
        }
        let Some((_, State { stores: Some(stores), archiver, .. })) = self.read().await? else { return Ok(()) };
        let archiver = self.cluster.kv().nodes().into_iter().find(|node| archiver.is_some_and(|(id, _)| id == node.id.0));
        let locality = archiver.map_or_else(|| self.cluster.locality.clone(), |node| node.locality);
        configs.iter().try_for_each(|config| stores.check_placement(config, &locality))
    }

    /// Stops the archive. Returns the settings that it had, which stay in the history.
    pub async fn stop(&self) -> Result<Option<Settings>> {
        loop {
            let Some((row, old)) = self.read().await? else { return Ok(None) };
            History::record(&self.system, Some(&old.settings)).await?;
            if self.replace(Some(row), None).await? {
                self.announce_change().await;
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

    async fn announce_change(&self) {
        self.changed.notify_one();
        if let Err(error) = self.cluster.database.jobs().definitions_changed().await {
            tracing::debug!(error = error.message, "the scheduler finds the archive's change at its next refresh");
        }
    }

    /// Lets this node run the archiver, and keeps [`Archive::age`] current. Runs for as long as the node.
    pub async fn serve(self: Arc<Self>) {
        self.cluster.database.jobs().register(JobKind::Archive, ArchiveJob(Arc::downgrade(&self)));
        loop {
            if let Err(error) = self.read().await {
                tracing::debug!(error = error.message, "the archive's age is not updated");
            }
            let pause = if self.seen.lock().is_some() { POLL } else { IDLE_POLL };
            _ = timeout(pause, self.changed.notified()).await;
        }
    }

    /// Archives until the settings change, another node takes over, or something fails.
    async fn take_turn(&self, run: &Run) -> Result<()> {
        let Some((row, state)) = self.read().await? else { return Ok(()) };
        let (node, now) = (self.cluster.kv().node().0, self.cluster.kv().now());
        let (settings, position) = (state.settings.clone(), state.position);
        let target = Arc::new(Target::open(&self.cluster.flags, &settings.target).await?);
        // A node with another directory under that path must not split the archive.
        target.prepare_main(&self.cluster.id).await?;
        ownership::claim(&target, state.started).await?;
        let claimed = State { archiver: Some((node, Millis::before(now))), stores: Some(Stores::of(&target)), ..state };
        if !self.replace(Some(row), Some(claimed)).await? {
            return Ok(());
        }
        tracing::info!(target = settings.target, "this node writes the backup archive");
        let tenure = Mutex::default();
        let archiver = Archiver { cluster: &self.cluster, settings: &settings, run, tenure: &tenure, upkeep: Default::default() };
        let error = tokio::select! {
            biased;
            outcome = self.send_heartbeats(run, &settings, &tenure) => return outcome,
            outcome = archiver.write_layers(target, position) => outcome.err(),
        };
        let Some(error) = error else { return Ok(()) };
        self.update(&settings, |state| state.error = Some(format!("node {node}: {}", error.message))).await?;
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
    async fn send_heartbeats(&self, run: &Run, settings: &Settings, tenure: &Mutex<Tenure>) -> Result<()> {
        loop {
            sleep(POLL).await;
            let beat = |state: &mut State| {
                let (kv, tenure) = (self.cluster.kv(), tenure.lock());
                state.archiver = Some((kv.node().0, Millis::before(kv.now())));
                state.report(&tenure, &self.cluster);
                if tenure.has_outcome() {
                    run.set_error(state.error.as_ref().map(|error| SqlError::new(SqlState::of("58000"), error)).as_ref());
                }
            };
            if matches!(self.update(settings, beat).await, Ok(false)) {
                return Ok(());
            }
        }
    }
}
