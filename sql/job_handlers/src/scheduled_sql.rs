//! Runs the commands of `cron.job` ([`pg_cron`]), and records each run in `cron.job_run_details`.
//!
//! A run's row is identified by the job and the time of its claim. So the cleanup after an interruption finds that row on any node, or adds it.

use std::sync::Arc;

use async_trait::async_trait;
use futures::TryFutureExt;
use meridian_sql_catalog::pg_cron::{self, JOB_ID_LIMIT};
use meridian_sql_jobs::{JobKind, JobSpec, Run, Schedule};
use meridian_storage::Version;

use super::analyze::settings_of;
use crate::catalog::descriptor::{Oid, ROOT_ROLE_OID};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::quote_literal;
use crate::session::api::{Field, ResultSink, SessionStart, TransactionStatus};
use crate::session::internal::{TextRows, job_pid};
use crate::session::{Database, Session, access::redact};
use crate::types::{Datum, Io};

/// Rows that `cron.job_run_details` keeps.
const RUNS_KEPT: u64 = 100_000;
/// Characters of a command that `SHOW JOBS` shows.
const COMMAND_CHARS_SHOWN: usize = 200;
/// The process id of the session that reads the schedules.
const SCHEDULER_PID: i32 = -2;
const APPLICATION: (&str, &str) = ("application_name", "pg_cron");
const INTERRUPTED: &str = "the run was interrupted, and may have committed; it is not repeated";

/// The superuser's statements on the extension's tables must run no code of other roles.
const BOOKKEEPING: [(&str, &str); 6] = [
    APPLICATION,
    ("search_path", "pg_catalog"),
    ("role", "none"),
    ("session_replication_role", "replica"),
    ("default_transaction_isolation", "read committed"),
    ("standard_conforming_strings", "on"),
];

/// The settings `cron.*` of one database.
struct CronSettings {
    launches_jobs: bool,
    runs_as_superuser: bool,
    needs_both_days: bool,
    records_runs: bool,
    logs_commands: bool,
    zone: String,
}

impl CronSettings {
    fn of(db: &Database, catalog: &CatalogSnapshot, database: Oid) -> Self {
        let settings = settings_of(catalog, database);
        let is_on = |name: &str| settings.get(name).is_ok_and(|value| value == "on");
        let zone = settings.get("cron.timezone").ok().filter(|_| db.kv().version().allows(Version::CRON_SETTINGS));
        CronSettings {
            launches_jobs: is_on("cron.launch_active_jobs"),
            runs_as_superuser: is_on("cron.enable_superuser_jobs"),
            needs_both_days: is_on("cron.match_dom_and_dow"),
            records_runs: is_on("cron.log_run"),
            logs_commands: is_on("cron.log_statement"),
            zone: zone.unwrap_or_else(|| "UTC".to_owned()),
        }
    }
}

/// Whether a database has the extension's tables. The owner of `cron.job` can run statements as any role, so it must be a superuser.
fn has_tables(catalog: &CatalogSnapshot, database: Oid) -> bool {
    let owner = |name: &&str| catalog.role(pg_cron::relation(catalog, database, name)?.owner);
    pg_cron::RELATIONS.iter().all(|name| owner(name).is_some_and(|owner| owner.superuser))
}

/// Runs statements on the extension's tables. Returns no rows if they are gone.
async fn query(db: &Arc<Database>, database: Oid, pid: i32, sql: &str) -> Result<Vec<Vec<String>>> {
    let (catalog, mut rows) = (db.catalog.present().await?, TextRows::default());
    if has_tables(&catalog, database) {
        let mut session = Session::open_background(db, &catalog, (ROOT_ROLE_OID, database), &BOOKKEEPING, pid)?;
        let outcome = session.monitoring_query(sql, &mut rows).await;
        session.close().await;
        outcome?;
    }
    Ok(rows.rows)
}

/// The active jobs of all databases, and whether every database answered. One that does not keeps the jobs that it has.
pub(super) async fn definitions(db: &Arc<Database>, catalog: &CatalogSnapshot) -> Result<(Vec<JobSpec>, bool)> {
    let sql = format!(
        "SELECT jobid::text, schedule, username, coalesce(jobname, left(command, {COMMAND_CHARS_SHOWN})) FROM cron.job WHERE active"
    );
    let databases: Vec<Oid> = catalog.databases.keys().copied().filter(|database| has_tables(catalog, *database)).collect();
    let (mut specs, mut is_complete) = (Vec::new(), true);
    for database in databases {
        let settings = CronSettings::of(db, catalog, database);
        if !settings.launches_jobs {
            continue;
        }
        match query(db, database, SCHEDULER_PID, &sql).await {
            Ok(rows) => specs.extend(rows.iter().filter_map(|row| spec_of(catalog, database, &settings, row))),
            Err(error) => {
                tracing::warn!(database, %error, "cron.job cannot be read, so its jobs keep their schedules");
                let known = db.jobs.list().await?.into_iter().map(|job| job.spec);
                specs.extend(known.filter(|spec| spec.kind == JobKind::ScheduledSql && spec.database == database));
                is_complete = false;
            }
        }
    }
    Ok((specs, is_complete))
}

fn spec_of(catalog: &CatalogSnapshot, database: Oid, settings: &CronSettings, row: &[String]) -> Option<JobSpec> {
    let [id, schedule, user, name] = row else { return None };
    let object = i64::from(database) * JOB_ID_LIMIT + id.parse().ok().filter(|id| (1..JOB_ID_LIMIT).contains(id))?;
    let role = catalog.role_named(user);
    if !settings.runs_as_superuser && role.is_some_and(|role| role.superuser) {
        return None;
    }
    let role = role.map_or(ROOT_ROLE_OID, |role| role.id);
    let description = format!("cron job {id}: {}", redact::shown(name, COMMAND_CHARS_SHOWN));
    let schedule = Schedule::of_pg_cron(schedule, settings.needs_both_days).ok()?.in_zone(&settings.zone);
    Some(JobSpec::new(JobKind::ScheduledSql, object, (role, database), &description).with_schedule(schedule))
}

/// The databases whose extension [`pg_cron::is_outdated`].
pub(super) fn outdated_databases(catalog: &CatalogSnapshot) -> Vec<Oid> {
    catalog
        .databases
        .keys()
        .copied()
        .filter(|database| pg_cron::is_outdated(catalog, *database) && has_tables(catalog, *database))
        .collect()
}

/// Gives those the functions and the privileges of this release.
pub(super) async fn update_extension(db: &Arc<Database>, run: &Run) -> Result<()> {
    for database in outdated_databases(&*db.catalog.present().await?) {
        query(db, database, job_pid(&run.job), pg_cron::UPDATE).await?;
    }
    Ok(())
}

/// The row of a run in `cron.job_run_details`.
struct RunRow<'a> {
    db: &'a Arc<Database>,
    run: &'a Run,
    job_id: i64,
    /// As SQL.
    start_time: String,
    settings: CronSettings,
}

impl<'a> RunRow<'a> {
    fn of(db: &'a Arc<Database>, run: &'a Run) -> Self {
        let start_time = format!("timestamptz '2000-01-01 00:00+00' + interval '{} microseconds'", run.job.started.unwrap_or(0));
        let settings = CronSettings::of(db, &db.catalog.latest(), run.job.spec.database);
        RunRow { db, run, job_id: run.job.spec.object % JOB_ID_LIMIT, start_time, settings }
    }

    async fn query(&self, sql: &str) -> Result<Vec<Vec<String>>> {
        query(self.db, self.run.job.spec.database, job_pid(&self.run.job), sql).await
    }

    /// Adds the row, if the job is still active and runs are recorded. Returns its run id, database, role and command.
    async fn insert(&self) -> Result<Option<[String; 4]>> {
        let (RunRow { job_id, start_time, .. }, pid) = (self, job_pid(&self.run.job));
        let sql = format!(
            "INSERT INTO cron.job_run_details (jobid, job_pid, database, username, command, status, start_time) \
             SELECT jobid, {pid}, database, username, command, 'running', {start_time} FROM cron.job WHERE jobid = {job_id} AND active \
             AND NOT EXISTS (SELECT FROM cron.job_run_details WHERE jobid = {job_id} AND start_time = {start_time}) \
             RETURNING runid::text, database, username, command"
        );
        let unrecorded = || format!("SELECT '0', database, username, command FROM cron.job WHERE jobid = {job_id} AND active");
        let sql = if self.settings.records_runs { sql } else { unrecorded() };
        Ok(self.query(&sql).await?.pop().and_then(|row| row.try_into().ok()))
    }

    /// Refuses a job that came here with a copy of another database.
    async fn check_origin(&self) -> Result<()> {
        let job_id = self.job_id;
        let sql = format!("SELECT scheduled_in FROM cron.job WHERE jobid = {job_id} AND scheduled_in <> current_database()::text");
        let Some(origin) = self.query(&sql).await?.concat().pop() else { return Ok(()) };
        let message = format!("the job was scheduled in database \"{origin}\"; cron.alter_job({job_id}, database := …) enables it here");
        Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
    }

    async fn end(&self, status: &str, message: &str) -> Result<()> {
        let (RunRow { job_id, start_time, .. }, message) = (self, quote_literal(message));
        let sql = format!(
            "UPDATE cron.job_run_details SET status = '{status}', return_message = {message}, end_time = clock_timestamp() \
             WHERE jobid = {job_id} AND start_time = {start_time} AND status = 'running'"
        );
        self.query(&sql).await.map(drop)
    }
}

pub(super) async fn run(db: &Arc<Database>, run: &Run) -> Result<()> {
    let row = RunRow::of(db, run);
    let Some([run_id, database, user, command]) = row.insert().await? else { return Ok(()) };
    if row.settings.logs_commands {
        tracing::info!(job = row.job_id, command = %redact::shown(&command, COMMAND_CHARS_SHOWN), "a cron job starts");
    }
    let parameters =
        [APPLICATION, ("default_transaction_quality_of_service", "background")].map(|(name, value)| (name.into(), value.into()));
    let start = SessionStart { user, database, parameters: parameters.into(), ..SessionStart::default() };
    let outcome = row.check_origin().and_then(|()| execute(db, run, start, &command)).await;
    match &outcome {
        Ok(result) => row.end("succeeded", result).await?,
        Err(_) if run.is_stopped() => row.end("failed", "job canceled").await?,
        Err(error) => row.end("failed", &format!("ERROR: {}", error.message)).await?,
    }
    if let Some(expired) = run_id.parse::<u64>().ok().and_then(|id| id.checked_sub(RUNS_KEPT)) {
        row.query(&format!("DELETE FROM cron.job_run_details WHERE runid <= {expired} AND status <> 'running'")).await?;
    }
    outcome.map(drop)
}

/// Logs in as a client would, and runs the command. Returns its result in words.
async fn execute(db: &Arc<Database>, run: &Run, start: SessionStart, command: &str) -> Result<String> {
    let (mut session, mut tag) = (Session::open(db.clone(), start, job_pid(&run.job)).await?.without_lag(), LastTag::default());
    run.stop_with(Some(&session.cancel));
    let (outcome, status) = (session.simple_query(command, &mut tag).await, session.status());
    session.close().await;
    outcome?;
    if status != TransactionStatus::Idle {
        return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, "the command left a transaction open, which was rolled back"));
    }
    Ok(match tag.0.strip_prefix("SELECT ") {
        Some("1") => "1 row".into(),
        Some(rows) => format!("{rows} rows"),
        None => tag.0,
    })
}

/// Marks the last run as failed, unless it has recorded its own end.
pub(super) async fn record_interruption(db: &Arc<Database>, run: &Run) -> Result<()> {
    let row = RunRow::of(db, run);
    row.insert().await?;
    row.end("failed", INTERRUPTED).await
}

/// Discards rows, and keeps the last command tag.
#[derive(Default)]
struct LastTag(String);

#[async_trait]
impl ResultSink for LastTag {
    async fn begin(&mut self, _: &Arc<[Field]>) -> Result<()> {
        Ok(())
    }
    async fn rows(&mut self, _: &[Datum], _: Io<'_>) -> Result<()> {
        Ok(())
    }
    async fn complete(&mut self, tag: &str) -> Result<()> {
        tag.clone_into(&mut self.0);
        Ok(())
    }
    fn mark(&mut self) {}
    fn rewind(&mut self) -> bool {
        true
    }
}
