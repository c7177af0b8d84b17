//! What the audit log records, and a node whose log is not read.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, http_get, metric, port, wait_until};
use serde_json::Value;

use super::SOON;

#[test]
fn the_audit_log_shows_what_was_undone_and_keeps_the_point_of_long_input() -> Result<()> {
    let scratch = Scratch::new("audit")?;
    let file = scratch.path().join("audit.json");
    let options = ServerOptions::single(scratch.path(), port(680)).flag("--audit-log", &file.display().to_string());
    let server = Server::start_ready(options)?;
    let commented = format!("CREATE /* {} */ ROLE hidden", "x".repeat(100_000));
    let statements = [
        "BEGIN",
        "CREATE ROLE kept",
        "SAVEPOINT s",
        "CREATE ROLE undone",
        "ROLLBACK TO s",
        &commented,
        "COMMIT",
        "BEGIN",
        "COMMENT ON ROLE kept IS 'db://u:geheim@host'",
        "ROLLBACK",
    ];
    let mut psql = Command::new("psql");
    ensure!(psql.args(["-Xq", &server.url()]).args(statements.iter().flat_map(|sql| ["-c", sql])).status()?.success());
    ensure!(Client::connect(port(680), &"u".repeat(9000), "defaultdb").is_err());

    let audit = std::fs::read_to_string(&file)?;
    let events: Vec<Value> = audit.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    let changes: Vec<_> = events
        .iter()
        .filter(|event| event["event"] != "login")
        .map(|event| (event["event"].as_str().unwrap_or_default(), event["statement"].as_str().unwrap_or_default()))
        .collect();
    let comment = "COMMENT ON ROLE kept IS 'db://u:********@host'";
    let expected = [
        ("role", "CREATE ROLE kept"),
        ("role", "CREATE ROLE undone"),
        ("rollback", "CREATE ROLE undone"),
        ("role", "CREATE ROLE hidden"),
        ("commit", ""),
        ("schema", comment),
        ("rollback", comment),
    ];
    assert_eq!(changes, expected);
    ensure!(audit.contains("uuu [truncated]"), "the refused login is missing");
    ensure!(audit.lines().chain(server.log().lines()).all(|line| !line.contains(&"u".repeat(2000))), "the whole name is in a log");
    Ok(())
}

struct KilledOnDrop(Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn a_node_whose_log_is_not_read_serves_and_counts_the_dropped_lines() -> Result<()> {
    let scratch = Scratch::new("unread-log")?;
    let (sql, http) = (port(684), port(685));
    let mut start = Command::new(binary());
    start.args(["start-single-node", "--insecure", "--listen", &format!("127.0.0.1:{sql}"), "--http", &format!("127.0.0.1:{http}")]);
    start.arg("--data-dir").arg(scratch.path()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut node = KilledOnDrop(start.spawn()?);
    let is_ready = || http_get(http, "/health/ready").is_ok_and(|(status, _)| status == 200);
    wait_until("the node", SOON, is_ready)?;

    // Each statement is a line of several kilobytes.
    let mut client = Client::connect(sql, "root", "defaultdb")?;
    client.simple("SET log_min_duration_statement = 0")?;
    let (long, dropped) =
        (format!("SELECT /* {} */ 1", "x".repeat(8000)), || metric(http, "meridian_log_dropped_lines_total ").unwrap_or(0));
    wait_until("dropped lines", SOON * 4, || {
        (0..100).for_each(|_| assert!(client.simple(&long).is_ok()));
        dropped() > 0
    })?;
    Client::connect(sql, "root", "defaultdb")?;
    ensure!(is_ready());

    let log = BufReader::new(node.0.stderr.take().context("standard error")?);
    ensure!(log.lines().map_while(Result::ok).any(|line| line.contains("log lines were dropped")));
    Ok(())
}
