//! The work of the node that writes the archive: increments, full backups on a schedule, checks, merges, and the deletion of what has expired.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_sql::catalog::backup::table_span;
use meridian_sql::error::Result;
use meridian_sql_jobs::Run;
use meridian_storage::Span;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::Cluster;
use super::archive_settings::Settings;
use super::chain::{Chain, Listing};
use super::create::{Backup, CheckpointName, is_kept};
use super::health::{ChainCheck, Finding};
use super::increments::{Increments, POLL};
use super::layer::{Layer, LayerId};
use super::merge::merge_increments;
use super::progress::Progress;
use super::retention::prune;
use super::spans::SpanSet;
use super::target::Target;
use super::tenure::Tenure;
use super::time::Millis;
use super::timeline::Timeline;

/// The pause after a full backup or a deletion has failed.
const FAILURE_PAUSE: Duration = Duration::from_secs(30);
/// How often the archiver reads its keys again.
const KEYS_KEPT: Duration = Duration::from_secs(60);
/// At least this often, expired files are deleted, increments are merged, and the whole chain is checked.
const UPKEEP_EVERY_MAX: Duration = Duration::from_secs(600);
/// The manifest of the newest full backup is read at least this often.
const CHECK_EVERY_MAX: Duration = Duration::from_secs(30);

pub(super) struct Archiver<'a> {
    pub cluster: &'a Cluster,
    pub settings: &'a Settings,
    pub run: &'a Run,
    pub tenure: &'a Mutex<Tenure>,
    /// Held while pruning and while merging. Pruning must know every merged layer, because those name older chunks.
    pub upkeep: tokio::sync::Mutex<()>,
}

impl Archiver<'_> {
    /// Returns with an error, or when the target has a newer timeline. `position` is the full backup and the last increment of its predecessor.
    pub(crate) async fn write_layers(&self, target: Arc<Target>, position: Option<(LayerId, LayerId)>) -> Result<()> {
        let timeline = &Timeline::open(self.cluster, target).await?;
        let previous = match position {
            Some((base, last)) if self.can_continue(&timeline.target, base, last).await? => {
                self.tenure.lock().base = Some(base);
                Some(last)
            }
            _ => self.find_position(&timeline.target).await?,
        };
        self.tenure.lock().is_new = previous.is_none();
        self.tenure.lock().key = timeline.target.keys().first().map(|key| key.id());
        let increments = Increments { timeline, tenure: self.tenure, progress: Progress::default() };
        tokio::select! {
            biased;
            outcome = Box::pin(increments.write(previous)) => outcome,
            () = Box::pin(self.write_fulls(timeline)) => Ok(()),
            outcome = follow_keys(&timeline.target) => outcome,
            () = self.check_health(&timeline.target) => Ok(()),
            () = self.merge(timeline) => Ok(()),
        }
    }

    fn upkeep_period(&self) -> Duration {
        UPKEEP_EVERY_MAX.min(self.settings.retention / 4)
    }

    async fn can_continue(&self, target: &Target, base: LayerId, last: LayerId) -> Result<bool> {
        let (base_read, last_read) = tokio::join!(biased; Layer::read(target, base), Layer::read(target, last));
        Ok(base_read.is_ok() && last_read.is_ok() && is_kept(self.cluster.kv(), last.to).await?)
    }

    /// Finds the base and the holes. Returns the layer that the next increment continues.
    async fn find_position(&self, target: &Target) -> Result<Option<LayerId>> {
        let (kv, listing) = (&**self.cluster.kv(), Listing::read(target).await?);
        let (increment, full) = (listing.last_increment(), listing.fulls().next_back());
        let previous = match (increment, full) {
            (Some(increment), _) if is_kept(kv, increment.to).await? => increment,
            (_, Some(full)) if is_kept(kv, full.to).await? => full,
            _ => return Ok(None),
        };
        let reached = full.map_or(previous.to, |full| full.to.max(previous.to));
        self.tenure.lock().base = Chain::to(&listing, reached.timestamp(), &SpanSet::metadata()).ok().map(|chain| chain.full);
        self.find_holes(&listing, previous.to).await.map(|()| Some(previous))
    }

    /// Notes the holes up to `end`: those after the newest full backup, and earlier ones whose versions are still stored.
    async fn find_holes(&self, listing: &Listing, end: Millis) -> Result<()> {
        let (increments, next_fulls) = (listing.increments(), listing.fulls().skip(1).map(Some).chain([None]));
        for (full, next) in listing.fulls().zip(next_fulls).collect::<Vec<_>>() {
            let limit = next.map_or(end, |next| next.to.min(end));
            let chain = Chain::extend(full, &increments, listing, limit.timestamp());
            let (to, mut holes) = (chain.reach_of(&SpanSet::metadata()).min(limit), BTreeMap::<Millis, Vec<Span>>::new());
            for (span, reach) in chain.reach.parts(&table_span()).into_iter().filter(|(_, reach)| **reach < to) {
                holes.entry(*reach).or_default().push(span);
            }
            for (from, spans) in holes {
                if next.is_none() || is_kept(self.cluster.kv(), from).await? {
                    self.tenure.lock().holes.add(&spans.into_iter().collect(), from, to);
                }
            }
        }
        Ok(())
    }

    /// Discards a base from which the present cannot be restored, so that a full backup replaces it. Returns when the target has a newer timeline.
    async fn check_health(&self, target: &Arc<Target>) {
        let mut check = ChainCheck::new(self.cluster, self.upkeep_period());
        loop {
            let instants = {
                let tenure = self.tenure.lock();
                tenure.newest().zip(tenure.restorable())
            };
            let Some(((newest, base), at)) = instants else {
                sleep(POLL).await;
                continue;
            };
            let finding = check.run(target, base, (newest, at)).await;
            // After a new full backup, the checked one may have expired.
            match (finding, Some(self.tenure.lock()).filter(|tenure| tenure.base == Some(base))) {
                (Ok(Finding::Superseded), _) => return,
                (Ok(Finding::Restorable(full)), Some(mut tenure)) => tenure.base = Some(full),
                (Ok(Finding::Lost(error)), Some(mut tenure)) => {
                    tracing::warn!(error = error.message, "the backup archive cannot be restored, and takes a new full backup");
                    (tenure.base, tenure.loss) = (None, Some(format!("at {at} the archive could not be restored: {}", error.message)));
                }
                (Err(error), _) => tracing::warn!(error = error.message, "the backup archive could not be checked"),
                (Ok(_), None) => {}
            }
            sleep(CHECK_EVERY_MAX.min(self.upkeep_period()).max(POLL)).await;
        }
    }

    /// Never returns.
    async fn merge(&self, timeline: &Timeline) {
        let window = self.upkeep_period().max(POLL);
        loop {
            sleep(window).await;
            // The last increment stays, because the archive's row names it.
            let Some(before) = self.tenure.lock().written.and_then(|last| last.from) else { continue };
            if let Err(error) = Box::pin(merge_increments(timeline, window, before, &self.upkeep)).await {
                tracing::warn!(error = error.message, "some increments of the backup archive were not merged");
            }
        }
    }

    /// Never returns. Its failures are reported, and do not stop the increments.
    async fn write_fulls(&self, timeline: &Timeline) {
        let (kv, settings, mut next_prune) = (&**self.cluster.kv(), self.settings, Instant::now());
        let mut unfinished = CheckpointName::of(self.run);
        loop {
            let mut outcome = Ok(());
            // Before the next full backup, which may need the space.
            if Instant::now() >= next_prune {
                let _upkeep = self.upkeep.lock().await;
                match prune(self.cluster, &timeline.target, Millis::before(kv.now().minus(settings.retention))).await {
                    Ok(true) => next_prune = Instant::now() + self.upkeep_period(),
                    Ok(false) => next_prune = Instant::now() + CHECK_EVERY_MAX.min(settings.retention / 16),
                    Err(error) => outcome = Err(error),
                }
            }
            let base = Some(self.tenure.lock()).filter(|tenure| !tenure.needs_full).and_then(|tenure| tenure.base);
            if base.is_none_or(|base| kv.now().since(base.to.timestamp()) >= settings.full_every) {
                outcome = self.write_full(timeline, unfinished.take()).await.and(outcome);
                self.run.set_checkpoint(Vec::new());
            }
            let error = outcome.err().map(|error| format!("node {}: {}", kv.node().0, error.message));
            if let Some(error) = &error {
                tracing::warn!(error, "a full backup or a deletion in the backup archive has failed");
            }
            let pause = if error.is_some() { FAILURE_PAUSE } else { POLL };
            self.tenure.lock().error = error;
            sleep(pause).await;
        }
    }

    /// Continues the full backup of an earlier archiver, if there is one that the increments can follow.
    async fn write_full(&self, timeline: &Timeline, unfinished: Option<CheckpointName>) -> Result<()> {
        let (kv, has_base) = (&**self.cluster.kv(), self.tenure.lock().base.is_some());
        let resumed = match unfinished {
            Some(name) if self.can_resume(timeline, &name, has_base).await? => Some(name.layer),
            _ => None,
        };
        let id = match resumed {
            Some(id) => id,
            None => LayerId::new(None, Millis::present(kv).await, self.cluster.random()),
        };
        let progress = &Progress::default();
        let bytes = Backup { timeline, id, previous: None, run: self.run, is_resumed: resumed.is_some(), progress }.write().await?;
        tracing::info!(at = %id.to, bytes, "the archive has a new full backup");
        let mut tenure = self.tenure.lock();
        (tenure.base, tenure.needs_full) = (Some(id), false);
        Ok(())
    }

    async fn can_resume(&self, timeline: &Timeline, name: &CheckpointName, has_base: bool) -> Result<bool> {
        if !is_kept(self.cluster.kv(), name.layer.to).await? || name.read(&timeline.target).await?.is_none() {
            return Ok(false);
        }
        if has_base {
            return Ok(self.tenure.lock().base.is_some_and(|base| base.to < name.layer.to));
        }
        // Without a base, only the listing tells whether the increments since then have a gap or a hole.
        let listing = Listing::read(&timeline.target).await?;
        let Some(last) = listing.last_increment().filter(|_| !self.tenure.lock().is_new) else { return Ok(false) };
        Ok(Chain::extend(name.layer, &listing.increments(), &listing, last.to.timestamp()).reach_of(&SpanSet::all()) >= last.to)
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
