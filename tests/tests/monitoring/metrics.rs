//! The metrics follow Prometheus' conventions, and measure what their names say.

use std::fs::File;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use meridian_storage::{Batch, Engine, RocksEngine, RocksOptions, Space};
use meridian_tests::process::{Scratch, Server, ServerOptions, http_get, port, wait_until};
use meridian_tests::wire::{self, Raw};

use super::{DEADLINE, run, sample, start_cluster};

/// The names of the metrics that `promtool check metrics` objects to.
fn lint(scratch: &Scratch, server: &Server, path: &str) -> Result<Vec<String>> {
    let (status, page) = http_get(server.http_port(), path)?;
    ensure!(status == 200 && page.contains("meridian_sql_statement_duration_seconds_bucket"), "{status}: {page}");
    let file = scratch.path().join("metrics.txt");
    std::fs::write(&file, page)?;
    let output = Command::new("promtool").args(["check", "metrics"]).stdin(File::open(file)?).output()?;
    let said = String::from_utf8([output.stdout, output.stderr].concat())?;
    let names: Vec<String> = said.lines().filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect();
    ensure!(output.status.success() == names.is_empty(), "{}: {said}", output.status);
    Ok(names)
}

#[test]
fn the_metrics_pass_the_lint() -> Result<()> {
    let scratch = Scratch::new("lint")?;
    let audit = scratch.path().join("audit.json").display().to_string();
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(900)).flag("--audit-log", &audit))?;
    assert_eq!(lint(&scratch, &server, "/metrics")?, Vec::<String>::new());
    // The manual of 1b254b77 shows this parameter.
    assert_eq!(lint(&scratch, &server, "/metrics?deprecated=false")?, Vec::<String>::new());

    let (_, page) = http_get(server.http_port(), "/metrics")?;
    assert!(
        page.contains("# TYPE meridian_storage_syncs_total counter\n") && page.contains("meridian_storage_write_stall_seconds_total 0")
    );
    let mut help: Vec<&str> =
        page.lines().filter_map(|line| Some(line.strip_prefix("# HELP meridian_storage_")?.split_once(' ')?.1)).collect();
    help.sort_unstable();
    assert!(help.windows(2).all(|pair| pair[0] != pair[1]), "two storage metrics share a help text: {help:#?}");
    assert!(!page.contains("A statistic of the storage engine."), "a storage metric has no help text of its own:\n{page}");
    Ok(())
}

#[test]
fn histograms_measure_statements_commits_and_syncs() -> Result<()> {
    let scratch = Scratch::new("histograms")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(903)))?;
    let mut client = Raw::connect(port(903))?;
    run(&mut client, "CREATE TABLE t (k int PRIMARY KEY)")?;
    let series = [
        "meridian_sql_statement_duration_seconds_count",
        "meridian_sql_statement_duration_seconds_bucket{le=\"0.25\"}",
        "meridian_sql_statement_duration_seconds_sum",
        "meridian_sql_commit_duration_seconds_count",
        "meridian_storage_sync_duration_seconds_count",
        "meridian_sql_server_errors_total",
    ];
    let before = series.iter().map(|series| sample(&server, series)).collect::<Result<Vec<f64>>>()?;
    for sql in ["INSERT INTO t VALUES (1)", "BEGIN", "INSERT INTO t VALUES (2)", "COMMIT", "SELECT pg_sleep(0.3)"] {
        run(&mut client, sql)?;
    }
    let extended = [wire::parse("", "INSERT INTO t VALUES (3)"), wire::bind("", "", 0, &[]), wire::execute("", 0), wire::sync()];
    assert_eq!(client.outcome(&extended.concat())?.code, "");
    assert_eq!(client.outcome(&wire::query(b"SELECT 1 / 0"))?.code, "22012");
    assert_eq!(client.outcome(&wire::query(b"DO $$ BEGIN RAISE disk_full; END $$"))?.code, "53100");
    assert_eq!(client.outcome(&wire::query(b"DO $$ BEGIN RAISE configuration_limit_exceeded; END $$"))?.code, "53400");

    let growth = |at: usize| sample(&server, series[at]).map(|now| now - before[at]);
    assert_eq!(growth(0)?, 9.0);
    assert!(growth(1)? <= 8.0 && growth(2)? >= 0.3, "the sleep is a slow statement");
    assert_eq!(growth(3)?, 3.0, "only transactions that write");
    assert!(growth(4)? >= 3.0);
    assert_eq!(growth(5)?, 1.0, "a division by zero and a configured limit are not the server's errors");

    let age = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64() - sample(&server, "process_start_time_seconds")?;
    assert!((-2.0..600.0).contains(&age), "{age}");
    assert!(sample(&server, "process_cpu_seconds_total")? > 0.0 && sample(&server, "process_resident_memory_bytes")? > 1e6);
    assert!(sample(&server, "process_open_fds")? < sample(&server, "process_max_fds")?);
    Ok(())
}

#[test]
fn the_last_node_reports_lost_peers_and_leaderless_ranges() -> Result<()> {
    let scratch = Scratch::new("peers")?;
    let mut servers = start_cluster(scratch.path(), [port(910), port(913), port(916)], |options| options)?;
    let last = servers.remove(0);
    let is = |series: &str, value: f64| sample(&last, series).is_ok_and(|now| now == value);
    wait_until("a healthy cluster", DEADLINE, || is("meridian_peers_live", 2.0) && is("meridian_ranges_leaderless", 0.0))?;
    for counter in ["entries_appended", "entries_committed", "messages_sent", "messages_received"] {
        assert!(sample(&last, &format!("meridian_raft_{counter}_total"))? > 0.0, "{counter}");
    }
    drop(servers);
    let all_leaderless = || sample(&last, "meridian_replicas").is_ok_and(|replicas| is("meridian_ranges_leaderless", replicas));
    wait_until("no range has a leader", DEADLINE, || is("meridian_peers_live", 0.0) && all_leaderless())?;
    assert!(is("meridian_peers", 2.0));
    Ok(())
}

#[test]
fn a_failed_flush_is_a_background_error() -> Result<()> {
    let scratch = Scratch::new("background-errors")?;
    let directory = scratch.path().join("store");
    std::fs::create_dir(&directory)?;
    let engine = RocksEngine::open(&directory, &RocksOptions::default())?;
    let mut batch = Batch::new();
    batch.put(Space::Meta, &b"key"[..], &b"value"[..]);
    engine.apply(&batch)?;
    assert!(engine.counters().contains(&("background_errors_total", 0)));
    // The flush cannot create its file.
    std::fs::rename(&directory, scratch.path().join("moved"))?;
    assert!(engine.flush().is_err());
    wait_until("the error is counted", DEADLINE, || {
        engine.counters().iter().any(|(name, n)| *name == "background_errors_total" && *n > 0)
    })?;
    Ok(())
}
