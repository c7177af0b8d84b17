//! The view `meridian_jobs`, and the functions behind `PAUSE`, `RESUME` and `CANCEL JOB`. Both cover the jobs of the roles whose privileges the
//! caller has.

use meridian_sql_jobs::{Command, Job, JobId, Jobs, Progress, State};

use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::rights::Rights;
use crate::session::Database;
use crate::types::Datum;

pub(in crate::session) async fn rows(jobs: &Jobs, catalog: &CatalogSnapshot, rights: &Rights<'_>) -> Result<Vec<Vec<Datum>>> {
    Ok(jobs.list().await?.iter().filter(|job| rights.has(job.spec.role)).map(|job| row(job, catalog)).collect())
}

fn row(job: &Job, catalog: &CatalogSnapshot) -> Vec<Datum> {
    let Progress { phase, done, total, .. } = &job.progress;
    let running_status = if *total > 0 { format!("{phase}: {done} of {total}") } else { phase.clone() };
    let fraction = if job.state == State::Succeeded { Some(1.0) } else { (*total > 0).then(|| (*done as f64 / *total as f64).min(1.0)) };
    let cells = [
        Some(Datum::Int8(job.spec.id().0)),
        Some(Datum::text(job.spec.kind.name())),
        Some(Datum::text(&job.spec.description)),
        catalog.databases.get(&job.spec.database).map(|database| Datum::text(&database.name)),
        catalog.role(job.spec.role).map(|role| Datum::text(&role.name)),
        Some(Datum::text(job.status())),
        (!phase.is_empty() && !job.is_finished()).then(|| Datum::text(running_status)),
        fraction.map(Datum::Float8),
        job.error.as_ref().map(|error| Datum::text(error.to_string())),
        Some(Datum::Int8(job.runs.cast_signed())),
        Some(Datum::Int8(job.failures.into())),
        job.node.map(|node| Datum::Int4(node.0.cast_signed())),
    ];
    let times = [Some(job.created), job.started, job.finished, job.next_run()].map(|time| time.map(Datum::TimestampTz));
    cells.into_iter().chain(times).map(|cell| cell.unwrap_or(Datum::Null)).collect()
}

/// The command that a function stands for.
pub(in crate::session) fn command_of(function: &str) -> Option<Command> {
    match function {
        "meridian_pause_job" => Some(Command::Pause),
        "meridian_resume_job" => Some(Command::Resume),
        "meridian_cancel_job" => Some(Command::Cancel),
        _ => None,
    }
}

/// Applies a command at once, outside the caller's transaction. Returns the job's new status.
pub(in crate::session) async fn apply(db: &Database, (role, database): (Oid, Oid), command: Command, id: i64) -> Result<Datum> {
    let catalog = db.catalog.present().await?;
    let status = db.jobs.command(JobId(id), command, |job| Rights::new(&catalog, database, role).has(job.spec.role)).await?;
    tracing::info!(role, job = id, ?command, "a user has changed a job");
    Ok(Datum::text(status))
}
