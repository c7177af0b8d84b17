//! `backup create`, and the last increment of an archive: one layer, as a job.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql_jobs::{Handler, JobKind, Run};
use serde::{Deserialize, Serialize};

use super::Cluster;
use super::chain::{Chain, Listing};
use super::create::{Backup, is_kept, remove_unused_files};
use super::foreground::{Foreground, elsewhere, input_of, report};
use super::layer::{Layer, LayerId};
use super::ownership::mark_manual;
use super::peers::Place;
use super::progress::{Progress, format_bytes};
use super::spans::SpanSet;
use super::target::{Target, TimelineChoice, not_now};
use super::time::Millis;
use super::timeline::Timeline;

/// The files of an abandoned backup stay if so many attempts have not reached its target.
const CLEANUP_ATTEMPTS_MAX: u32 = 20;

/// Where an increment begins.
#[derive(Clone, Copy)]
pub(super) struct Continuation {
    from: Millis,
    /// The layer that ends there, if one does for all spans.
    previous: Option<LayerId>,
}

impl Continuation {
    /// The end of the target's backups. `closes_gap`: the start of its oldest gap whose changes are still stored.
    pub async fn of(cluster: &Cluster, target: &Target, closes_gap: bool) -> Result<Continuation> {
        let (kv, listing, hint) = (&**cluster.kv(), Listing::read(target).await?, "Make a full backup.");
        let newest = listing.newest().map_err(|error| error.hint(hint))?;
        let chain = Chain::to(&listing, newest.timestamp(), &SpanSet::metadata()).map_err(|error| error.hint(hint))?;
        // An increment is of no use behind a backup whose key is gone.
        for id in [chain.full].iter().chain(chain.increments.last()) {
            Layer::read(target, *id).await?;
        }
        let from = chain.reach_of(&SpanSet::all());
        if !is_kept(kv, from).await? {
            return Err(not_now(format!("the last backup, at {from}, is older than --gc-ttl")).hint(hint));
        }
        // A full backup can be ahead of the increments, or of a hole that the archiver has not filled yet.
        let gaps = if closes_gap { listing.periods() } else { Vec::new() };
        for (_, end) in gaps.into_iter().filter(|(_, end)| *end < from) {
            if is_kept(kv, end).await? {
                return Ok(Continuation { from: end, previous: listing.last_increment().filter(|last| last.to == end) });
            }
        }
        Ok(Continuation { from, previous: chain.layers().find(|id| id.to == from) })
    }
}

#[derive(Serialize, Deserialize)]
struct Input {
    place: Place,
    id: LayerId,
    previous: Option<LayerId>,
}

/// For whom a layer is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    /// It expires with the archive's retention.
    Archive,
    User,
}

/// Writes a layer up to the present: an increment that continues `after`, or a full backup. Returns the line of the result.
pub(super) async fn write(timeline: &Timeline, after: Option<Continuation>, owner: Owner, progress: &Progress) -> Result<String> {
    let (cluster, previous) = (&timeline.cluster, after.and_then(|after| after.previous));
    let id = LayerId::new(after.map(|after| after.from), Millis::present(cluster.kv()).await, cluster.random());
    let what = id.from.map_or_else(|| format!("full backup at {}", id.to), |from| format!("increment from {from} to {}", id.to));
    progress.begin("writing", None);
    if owner == Owner::User {
        mark_manual(&timeline.target, id).await?;
    }
    let input = Input { place: timeline.place(), id, previous };
    let job = Foreground::create(cluster, JobKind::Backup, &format!("{what} in {}", input.place.url), &input).await?;
    let run = job.run();
    let backup = Backup { timeline, id, previous, run: &run, is_resumed: false, progress };
    let bytes = match job.supervise(backup.write(), progress).await? {
        Some(bytes) => bytes,
        None => Layer::read(&timeline.target, id).await?.bytes(),
    };
    tracing::info!(file = timeline.target.main().path(&id.manifest_file()), bytes, "a backup was written");
    Ok(format!("{what}, {}", format_bytes(bytes)))
}

/// Weak, because the cluster refers to the database, which owns the runner.
pub(super) struct BackupJob(pub Weak<Cluster>);

async fn open(cluster: &Cluster, place: &Place) -> Result<Arc<Target>> {
    let open = async {
        let target = Target::open_timeline(&cluster.flags, &place.url, TimelineChoice::Number(place.timeline)).await?;
        target.prepare_writing(&cluster.id).await?;
        place.log.is_in(&target).await?.then(|| Arc::new(target)).ok_or_else(|| not_now("it has other files under that name".into()))
    };
    open.await.map_err(|error| elsewhere(cluster, error))
}

#[async_trait]
impl Handler for BackupJob {
    async fn run(&self, run: &Arc<Run>) -> Result<()> {
        let cluster = self.0.upgrade().ok_or_else(|| SqlError::new(SqlState::ADMIN_SHUTDOWN, "the node is stopping"))?;
        let (Input { place, id, previous }, progress) = (input_of(&run.job)?, &Progress::default());
        progress.begin("writing", None);
        let work = async {
            let timeline = &Timeline::open(&cluster, open(&cluster, &place).await?).await?;
            let backup = Backup { timeline, id, previous, run, is_resumed: true, progress };
            // The runner would repeat the error of a timestamp that is too old.
            match is_kept(cluster.kv(), id.from.unwrap_or(id.to)).await? || Layer::read(&timeline.target, id).await.is_ok() {
                true => backup.write().await.map(drop),
                false => Err(not_now("the backup was interrupted for longer than --gc-ttl".into())),
            }
        };
        report(run, work, progress).await
    }

    async fn clean_up(&self, run: &Run) -> Result<()> {
        let (Some(cluster), Input { place, id, .. }) = (self.0.upgrade(), input_of(&run.job)?) else { return Ok(()) };
        match async { remove_unused_files(&*open(&cluster, &place).await?, id).await }.await {
            Err(error) if run.job.failures < CLEANUP_ATTEMPTS_MAX => return Err(error),
            Err(error) => tracing::warn!(error = error.message, "the chunks of an unfinished backup stay"),
            Ok(()) => {}
        }
        Ok(())
    }
}
