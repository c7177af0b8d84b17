//! The job that removes the rows of dropped tables and indexes ([`garbage`]). It exists for as long as there are any.

use meridian_sql_jobs::{JobKind, JobSpec, Run, Schedule};

use crate::catalog::descriptor::ROOT_ROLE_OID;
use crate::catalog::garbage::{self, COLLECT_EVERY, Collector};
use crate::error::Result;
use crate::session::Database;

pub(super) async fn definitions(database: &Database) -> Result<Vec<JobSpec>> {
    let spec = JobSpec::new(JobKind::DroppedData, 0, (ROOT_ROLE_OID, 0), "remove dropped tables and indexes after the GC TTL");
    Ok(garbage::exists(&database.catalog).await?.then(|| spec.with_schedule(Schedule::Continuous)).into_iter().collect())
}

pub(super) async fn run(database: &Database, run: &Run) -> Result<()> {
    let (mut collector, mut removed) = (Collector::default(), 0);
    loop {
        let cleared = run.cancel_token().run(collector.collect(&database.catalog)).await??;
        if cleared > 0 {
            tracing::info!(cleared, "the rows of dropped tables and indexes were removed");
        }
        removed += cleared;
        run.set_error(None);
        run.set_progress("removed", removed, removed + collector.waiting());
        run.cancel_token().run(tokio::time::sleep(COLLECT_EVERY)).await?;
    }
}
