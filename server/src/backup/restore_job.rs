//! `meridian restore` as a job. The command's node fixes the instant and the new OIDs, so every run of the job writes the same rows.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use meridian_clock::Timestamp;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql_jobs::{Handler, JobKind, Run};
use serde::{Deserialize, Serialize};

use super::Cluster;
use super::archive::Archive;
use super::foreground::{self, Foreground, elsewhere, input_of, report};
use super::progress::Progress;
use super::protocol::DatabaseChoice;
use super::restore::{Reader, Restore};
use super::restore_report;
use super::retention::while_reading;
use super::target::{Target, TimelineChoice};
use super::time::format_time;

/// What the user has asked for.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct RestoreRequest {
    pub target: String,
    pub at: Option<Timestamp>,
    pub timeline: Option<usize>,
    pub database: Option<DatabaseChoice>,
    pub ignores_placement: bool,
}

#[derive(Serialize, Deserialize)]
struct Input {
    request: RestoreRequest,
    timeline: usize,
    at: Timestamp,
    /// The id of the backup's cluster. The same URL may name other backups on another node.
    source: String,
    /// Of one database: the first of its new OIDs, and its own.
    oids: Option<(u32, u32)>,
    /// The lines of the result.
    report: Vec<String>,
}

impl Input {
    /// Whether it is published, and a restored database still has its name.
    async fn is_in_place(&self, cluster: &Cluster) -> Result<bool> {
        let Some((choice, (_, oid))) = self.request.database.as_ref().zip(self.oids) else { return self.is_published(cluster).await };
        let catalog = cluster.database.catalog.snapshot_at(cluster.kv().now()).await?;
        Ok(catalog.database_named(&choice.new_name).is_some_and(|database| database.id == oid))
    }

    async fn is_published(&self, cluster: &Cluster) -> Result<bool> {
        let catalog = &cluster.database.catalog;
        match self.oids {
            Some((_, database)) => Ok(catalog.snapshot_at(cluster.kv().now()).await?.databases.contains_key(&database)),
            None => Ok(!catalog.is_being_restored().await?),
        }
    }
}

/// Returns the lines of the result.
pub(super) async fn restore(cluster: &Cluster, archive: &Archive, request: RestoreRequest, progress: &Progress) -> Result<Vec<String>> {
    if let Some(lines) = wait_for_resumed(cluster, &request, progress).await? {
        return Ok(lines);
    }
    let choice = request.timeline.map(TimelineChoice::Number).or(request.at.map(TimelineChoice::At)).unwrap_or(TimelineChoice::Newest);
    let target = Arc::new(Target::open_timeline(&cluster.flags, &request.target, choice).await?);
    while_reading(cluster, &target, Box::pin(restore_from(cluster, archive, &target, &request, progress))).await
}

/// A user whose connection was lost repeats the command. It then waits for the job of the first one, which may also have ended already.
async fn wait_for_resumed(cluster: &Cluster, request: &RestoreRequest, progress: &Progress) -> Result<Option<Vec<String>>> {
    let jobs = cluster.database.jobs();
    for job in jobs.list().await?.into_iter().filter(|job| job.spec.kind == JobKind::Restore) {
        let Some(input) = input_of::<Input>(&job).ok().filter(|input| input.request == *request) else { continue };
        let is_wanted = match job.status() {
            "succeeded" => job.runs > 1 && input.is_in_place(cluster).await?,
            status => ["running", "pending", "failing", "paused", "pause-requested"].contains(&status),
        };
        if !is_wanted {
            continue;
        }
        let (id, outcome) = (job.spec.id(), foreground::wait(cluster, job.spec.id(), progress).await);
        // The user may have interrupted the first command a moment ago.
        if outcome.is_ok() || !jobs.get(id).await?.is_some_and(|job| foreground::has_lost_its_client(&job)) {
            return outcome
                .map(|()| Some([input.report, vec![format!("job {id}, of an earlier command, has done this restore")]].concat()));
        }
    }
    Ok(None)
}

async fn restore_from(
    cluster: &Cluster,
    archive: &Archive,
    target: &Arc<Target>,
    request: &RestoreRequest,
    progress: &Progress,
) -> Result<Vec<String>> {
    let (catalog, mut reader) = (&cluster.database.catalog, Reader::new(cluster, target, request.database.as_ref(), progress).await?);
    let (mut scope, chosen) = reader.choose(request.at).await?;
    if let Some(DatabaseChoice { name, new_name }) = &request.database {
        let plan = catalog.plan_database_restore(&scope.image, name, new_name).await?;
        scope.plan = Some(Arc::new(catalog.plan_restore_job(&scope.image, name, new_name, plan.first_oid()).await?));
    }
    let (at, oids) = (scope.at, scope.plan.as_ref().map(|plan| (plan.first_oid(), plan.new_oid())));
    let mut restore = Restore { reader: &mut reader, scope: Arc::new(scope), chosen, ignores_placement: request.ignores_placement };
    archive.check_placement(&restore.check_placement()?).await?;
    let (report, source) = (restore_report::describe(&restore, request.at.is_none()).await?, restore.chosen.summary.cluster.clone());
    if oids.is_none() {
        restore.reserve_cluster().await?;
    }
    let input = Input { request: request.clone(), timeline: target.address().1, at, source, oids, report };
    let what = request.database.as_ref().map_or_else(|| "the cluster".to_owned(), |choice| format!("database {}", choice.new_name));
    let description = format!("restore {what} from {} to {}", request.target, format_time(at));
    let job = Foreground::create(cluster, JobKind::Restore, &description, &input).await?;
    let run = job.run();
    job.supervise(restore.complete(&run), progress).await?;
    tracing::info!(target = target.location(), at = format_time(at), what, "a backup was restored");
    // An attacker with write access to the target can add a layer that is not encrypted.
    let plain = restore.chosen.summary.keys.get(&None).filter(|_| !target.keys().is_empty());
    let warning = plain.map(|count| format!("warning: {count} of the restored backups and increments were not encrypted"));
    let avoided = reader.avoided.iter().map(|error| format!("warning: {}; other backups were used instead", error.message));
    Ok(input.report.into_iter().chain(warning).chain(avoided).collect())
}

/// Weak, because the cluster refers to the database, which owns the runner.
pub(super) struct RestoreJob(pub Weak<Cluster>);

async fn resume(cluster: &Cluster, target: &Arc<Target>, input: &Input, run: &Run, progress: &Progress) -> Result<()> {
    let read = async {
        let mut reader = Reader::new(cluster, target, input.request.database.as_ref(), progress).await?;
        let (scope, chosen) = reader.choose(Some(input.at)).await?;
        let is_same = chosen.summary.cluster == input.source;
        is_same.then_some((reader, scope, chosen)).ok_or_else(|| super::target::not_now("it has the backups of another cluster".into()))
    };
    let (mut reader, mut scope, chosen) = read.await.map_err(|error| elsewhere(cluster, error))?;
    if let Some((DatabaseChoice { name, new_name }, (first_oid, _))) = input.request.database.as_ref().zip(input.oids) {
        scope.plan = Some(Arc::new(cluster.database.catalog.plan_restore_job(&scope.image, name, new_name, first_oid).await?));
    }
    Restore { reader: &mut reader, scope: Arc::new(scope), chosen, ignores_placement: input.request.ignores_placement }.complete(run).await
}

#[async_trait]
impl Handler for RestoreJob {
    async fn run(&self, run: &Arc<Run>) -> Result<()> {
        let cluster = self.0.upgrade().ok_or_else(|| SqlError::new(SqlState::ADMIN_SHUTDOWN, "the node is stopping"))?;
        let (input, progress): (Input, _) = (input_of(&run.job)?, &Progress::default());
        if input.is_published(&cluster).await? {
            return Ok(());
        }
        let work = async {
            let target = Target::open_timeline(&cluster.flags, &input.request.target, TimelineChoice::Number(input.timeline)).await;
            let target = Arc::new(target.map_err(|error| elsewhere(&cluster, error))?);
            while_reading(&cluster, &target, Box::pin(resume(&cluster, &target, &input, run, progress))).await
        };
        match report(run, work, progress).await {
            // A former run, or a second command, was faster.
            Err(_) if !run.is_stopped() && input.is_published(&cluster).await? => Ok(()),
            outcome => outcome,
        }
    }

    /// The rows of a whole cluster stay, for the next command to continue with.
    async fn clean_up(&self, run: &Run) -> Result<()> {
        match (self.0.upgrade(), input_of::<Input>(&run.job)?.oids) {
            (Some(cluster), Some((first_oid, _))) => cluster.database.catalog.abandon_restore_job(first_oid).await,
            _ => Ok(()),
        }
    }
}
