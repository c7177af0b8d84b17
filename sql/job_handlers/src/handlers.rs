//! Connects each kind of job with the code that defines it, runs it and cleans up after it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use meridian_clock::TaskGroup;
use meridian_sql_jobs::{Handler, Job, JobKind, JobSpec, Run};

use super::{analyze, change_log, dropped_data, migrations, row_ttl, scheduled_sql, subscription};
use crate::catalog::garbage;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::session::internal::storable_error;
use crate::session::{Database, JobPeers, index_job};

/// The pause before the scheduler reads a `cron.job` again that it could not read.
const INCOMPLETE_RETRY: Duration = Duration::from_secs(5);

/// Lets this node run jobs of these kinds, and starts its runner if it has none yet.
pub(crate) fn serve_jobs(database: &Arc<Database>, tasks: &TaskGroup, kinds: &[JobKind]) {
    for &kind in kinds {
        database.jobs.register(kind, SqlHandler { database: Arc::downgrade(database), kind, is_incomplete: AtomicBool::new(false) });
    }
    let (database, group) = (database.clone(), tasks.clone());
    tasks.spawn(async move { database.jobs.serve(&group, &database.catalog, &JobPeers(database.kv())).await });
}

struct SqlHandler {
    /// Weak, because the database owns the runner.
    database: Weak<Database>,
    kind: JobKind,
    /// Some of the last definitions could not be read.
    is_incomplete: AtomicBool,
}

impl SqlHandler {
    fn database(&self) -> Result<Arc<Database>> {
        self.database.upgrade().ok_or_else(|| SqlError::new(SqlState::ADMIN_SHUTDOWN, "the node is stopping"))
    }
}

#[async_trait]
impl Handler for SqlHandler {
    async fn definitions(&self, catalog: &Arc<CatalogSnapshot>) -> Result<Option<Vec<JobSpec>>> {
        let database = self.database()?;
        Ok(Some(match self.kind {
            JobKind::RowTtl => row_ttl::definitions(catalog),
            JobKind::Subscription => subscription::definitions(catalog)?,
            JobKind::ChangeLog => change_log::definitions(&database, catalog).await?,
            JobKind::Migration => migrations::definitions(&database, catalog)?,
            JobKind::DroppedData => dropped_data::definitions(&database).await?,
            JobKind::ScheduledSql => {
                let (specs, is_complete) = scheduled_sql::definitions(&database, catalog).await?;
                self.is_incomplete.store(!is_complete, Ordering::Relaxed);
                specs
            }
            _ => return Ok(None),
        }))
    }

    fn refresh_every(&self) -> Option<Duration> {
        match self.kind {
            // Temporary tables leave garbage without a change of the catalog.
            JobKind::DroppedData => Some(garbage::COLLECT_EVERY),
            _ => self.is_incomplete.load(Ordering::Relaxed).then_some(INCOMPLETE_RETRY),
        }
    }

    fn is_obsolete(&self, job: &Job, catalog: &CatalogSnapshot) -> bool {
        matches!(self.kind, JobKind::IndexBuild | JobKind::VectorRebuild) && index_job::is_obsolete(&job.spec, catalog)
    }

    async fn run(&self, run: &Arc<Run>) -> Result<()> {
        let database = &self.database()?;
        let of_table = |error| storable_error(database, run.job.spec.oid(), error);
        match self.kind {
            JobKind::RowTtl => row_ttl::run(database, run).boxed().await.map_err(of_table),
            JobKind::Analyze => analyze::run_analyze(database, run).boxed().await.map_err(of_table),
            JobKind::Subscription => subscription::run(database, run).boxed().await,
            JobKind::ChangeLog => change_log::run(database, run).boxed().await,
            JobKind::Migration => migrations::run(database, run).boxed().await,
            JobKind::DroppedData => dropped_data::run(database, run).boxed().await,
            JobKind::IndexBuild | JobKind::VectorRebuild => index_job::run(database, run).boxed().await,
            JobKind::ScheduledSql => scheduled_sql::run(database, run).boxed().await,
            kind => Err(SqlError::internal(format!("no handler for jobs of type {}", kind.name()))),
        }
    }

    async fn clean_up(&self, run: &Run) -> Result<()> {
        match self.kind {
            JobKind::IndexBuild | JobKind::VectorRebuild => index_job::clean_up(&self.database()?, run).boxed().await,
            JobKind::ScheduledSql => scheduled_sql::record_interruption(&self.database()?, run).boxed().await,
            _ => Ok(()),
        }
    }
}
