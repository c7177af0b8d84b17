//! The stores and the backup that `scripts/store-fixture` has written with the binary of 1b254b77.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::process::{Scratch, Server, next_port, port, wait_until};

use super::fixtures::{ensure_slot_delivers_once, restore_backup, start_upgraded, unpack_encrypted_store, unpack_store};
use super::{answers_as_released, ensure_no_findings, same, sql};

const RELEASE: &str = "1b254b77";
const LIMIT: Duration = Duration::from_secs(30);

/// The ingested table, the sharded indexes, the schedules and the region keys.
fn ensure_contents(server: &Server, sql_port: u16, name: &str) -> Result<()> {
    ensure_no_findings(server)?;
    answers_as_released(sql_port, "1b254b77-questions", name)?;
    ensure_no_findings(server)
}

/// The jobs have their owners and states, and the paused one can be resumed.
fn ensure_jobs_are_kept(sql_port: u16) -> Result<()> {
    let jobs = "SELECT description, user_name, status FROM meridian_jobs WHERE description ~ '^cron job|keyless_by_text' ORDER BY 1";
    let expected = |second: &str| {
        format!(
            "cron job 1: yearly|scheduler|pending\ncron job 2: paused|root|{second}\nindex keyless_by_text on public.keyless|root|succeeded"
        )
    };
    // After New Year, the first job has a late run.
    let wait_for = |second: &str| {
        let waited = wait_until("the jobs", LIMIT, || sql(sql_port, jobs).is_ok_and(|found| found == expected(second)));
        waited.with_context(|| sql(sql_port, jobs).unwrap_or_default())
    };
    wait_for("paused")?;
    sql(sql_port, "RESUME JOBS SELECT job_id FROM meridian_jobs WHERE status = 'paused'")?;
    wait_for("pending").map(drop)
}

/// The release let every role with `USAGE` on the schema call all functions of pg_cron.
fn ensure_cron_has_its_default_privileges(sql_port: u16) -> Result<()> {
    let mut scheduler = Client::connect(sql_port, "scheduler", "defaultdb")?;
    let mut code = |sql: &str| scheduler.simple(sql).map(|answer| answer.error.map(|error| error.sqlstate).unwrap_or_default());
    let is_refused = || code("SELECT cron.alter_job(1, active := true)").is_ok_and(|code| code == "42501");
    wait_until("cron.alter_job is refused", LIMIT, is_refused)?;
    same(&code("SELECT cron.schedule_in_database('other', '0 5 1 1 *', 'SELECT 3', 'defaultdb')")?, "42501", "schedule_in_database")?;
    same(&code("SELECT cron.schedule('own', '0 5 1 1 *', 'SELECT 3')")?, "", "schedule")?;
    same(&code("SELECT cron.unschedule('own')")?, "", "unschedule")
}

fn ensure_store_is_whole(server: &Server, sql_port: u16, name: &str) -> Result<()> {
    ensure_slot_delivers_once(RELEASE, server, sql_port)?;
    ensure_jobs_are_kept(sql_port)?;
    ensure_contents(server, sql_port, name)
}

/// The node stays at the release's cluster version, as during a rolling upgrade.
#[test]
fn the_stopped_store_opens_whole() -> Result<()> {
    let scratch = Scratch::new("1b254b77-stopped")?;
    let sql_port = port(956);
    let options = unpack_store(RELEASE, "stopped", &scratch, sql_port)?;
    let identity_file = options.data_dir.join("STORE");
    let server = Server::start_ready(options)?;
    ensure_store_is_whole(&server, sql_port, "the stopped store")?;
    let identity = std::fs::read_to_string(identity_file)?;
    let is_as_released = identity.contains("\nformat 3\n") && identity.contains("\nversion 10\n");
    ensure!(is_as_released, "the released binary can no longer open the store:\n{identity}");
    Ok(())
}

/// At version 10 an index has no companion, so a delete from another time zone leaves its entry behind.
#[test]
fn the_upgrade_builds_index_companions_and_removes_orphaned_entries() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("1b254b77-companions")?, next_port()?);
    let options = unpack_store(RELEASE, "stopped", &scratch, sql_port)?;
    let server = Server::start_ready(options.clone())?;
    let in_zone = |zone: &str, statement: &str| sql(sql_port, &format!("SET timezone = '{zone}'; {statement}"));
    let entries = || sql(sql_port, "SELECT count(*) FROM days WHERE day_of(at) = '2024-01-01'");
    let ensure_entries = |count: &str| entries().and_then(|found| same(found.lines().last().unwrap_or_default(), count, "the entries"));
    sql(sql_port, "CREATE FUNCTION day_of(at timestamptz) RETURNS date IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN at::date; END'")?;
    sql(sql_port, "CREATE TABLE days (id int PRIMARY KEY, at timestamptz); CREATE INDEX ON days (day_of(at))")?;
    in_zone("UTC", "INSERT INTO days SELECT generate_series(1, 3000), '2024-01-01 20:00+00'")?;
    in_zone("Asia/Tokyo", "DELETE FROM days WHERE id <= 1000")?;
    ensure_entries("3000")?;
    sql(sql_port, "CREATE TABLE moved (LIKE days INCLUDING ALL)")?;
    in_zone("UTC", "INSERT INTO moved VALUES (1, '2024-01-01 20:00+00')")?;
    in_zone("Asia/Tokyo", "UPDATE moved SET at = '2024-06-01 00:00+00'")?;
    let stale = || sql(sql_port, "SELECT count(*) FROM moved WHERE day_of(at) = '2024-01-01'");
    ensure!(stale()?.ends_with('1'));
    drop(server);

    let server = start_upgraded(options)?;
    let job = "SELECT status FROM meridian_jobs WHERE description LIKE 'version 11:%'";
    let is_migrated =
        || entries().is_ok_and(|found| found.ends_with("2000")) && sql(sql_port, job).is_ok_and(|status| status == "succeeded");
    wait_until("the migration", LIMIT, is_migrated)?;
    ensure!(stale()?.ends_with('0'), "the entry that an update has left is still there");
    in_zone("Asia/Tokyo", "DELETE FROM days WHERE id <= 2000")?;
    ensure_entries("1000")?;
    ensure_no_findings(&server)
}

#[test]
fn the_killed_store_opens_whole() -> Result<()> {
    let scratch = Scratch::new("1b254b77-killed")?;
    let sql_port = port(958);
    let server = start_upgraded(unpack_store(RELEASE, "killed", &scratch, sql_port)?)?;
    ensure_store_is_whole(&server, sql_port, "the killed store")?;
    ensure_cron_has_its_default_privileges(sql_port)
}

#[test]
fn the_encrypted_store_opens_whole() -> Result<()> {
    let scratch = Scratch::new("1b254b77-encrypted")?;
    let sql_port = port(971);
    let server = start_upgraded(unpack_encrypted_store(RELEASE, &scratch, sql_port)?)?;
    ensure_store_is_whole(&server, sql_port, "the encrypted store")?;
    ensure_cron_has_its_default_privileges(sql_port)
}

#[test]
fn the_backup_is_restored_whole() -> Result<()> {
    let scratch = Scratch::new("1b254b77-backup")?;
    let sql_port = port(973);
    let server = restore_backup(RELEASE, &scratch, sql_port)?;
    ensure_contents(&server, sql_port, "the backup")?;
    ensure_cron_has_its_default_privileges(sql_port)
}
