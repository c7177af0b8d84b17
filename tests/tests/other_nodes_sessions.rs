//! Sessions of other nodes: seen, cancelled and ended from any node of three real processes, with one of them stopped in the end.

#[path = "other_nodes_sessions/notifications.rs"]
mod notifications;
#[path = "other_nodes_sessions/statistics.rs"]
mod statistics;

use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::process::{LocalCluster, Scratch, port, wait_until};
use meridian_tests::wire::{Outcome, Raw, query};

/// First port of the three nodes, ten for each.
const PORTS: u16 = 480;
/// Far above what anything here takes.
const LONG: Duration = Duration::from_secs(30);

fn port_of(node: u16) -> u16 {
    port(PORTS) + 10 * (node - 1)
}

/// A statement of a session that is going to wait.
fn begin(mut session: Raw, sql: &'static str) -> JoinHandle<Result<(Raw, Outcome)>> {
    thread::spawn(move || session.outcome(&query(sql.as_bytes())).map(|outcome| (session, outcome)))
}

fn end(waiting: JoinHandle<Result<(Raw, Outcome)>>) -> Result<(Raw, Outcome)> {
    waiting.join().map_err(|_| anyhow::anyhow!("the waiting session panicked"))?
}

/// A cancel request at a node.
fn cancel(node: u16, (pid, secret): (i32, i32)) -> Result<()> {
    let words = [16, 80_877_102, pid, secret];
    Raw::dial(port_of(node))?.send(&words.map(i32::to_be_bytes).concat())
}

/// The first column of what must succeed.
fn ok(client: &mut Client, sql: &str) -> Result<Vec<String>> {
    let answer = client.simple(sql)?;
    if let Some(error) = answer.error {
        anyhow::bail!("{sql}: {} {}", error.sqlstate, error.message);
    }
    Ok(answer.rows.into_iter().map(|r| r.into_iter().next().flatten().unwrap_or_default()).collect())
}

/// Waits until `watcher` sees the session as `what` says.
fn until_seen(watcher: &mut Client, pid: i32, what: &str) -> Result<()> {
    let sql = format!("SELECT pid FROM pg_stat_activity WHERE pid = {pid} AND {what}");
    wait_until(what, LONG, || ok(watcher, &sql).is_ok_and(|rows| !rows.is_empty())).map(drop)
}

#[test]
fn from_any_node() -> Result<()> {
    let scratch = Scratch::new("other-nodes-sessions")?;
    let cluster = LocalCluster::up(&scratch.path().join("c"), port(PORTS), &["--no-latency", "--dead-after", "600"])?;
    let (mut here, mut there) = (Client::connect(port_of(1), "root", "defaultdb")?, Raw::connect(port_of(2))?);
    ok(&mut here, "CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0)")?;
    let key = there.key;
    let pid = key.0;

    // Seen: what it does, and what it waits for.
    ensure!(there.outcome(&query(b"SET application_name = 'far'; BEGIN; UPDATE t SET v = 1 WHERE k = 1"))?.code.is_empty());
    let idle = "state = 'idle in transaction' AND application_name = 'far' AND wait_event = 'ClientRead' AND xact_start < state_change";
    until_seen(&mut here, pid, idle)?;
    ok(&mut here, "BEGIN; UPDATE t SET v = 2 WHERE k = 2")?;
    let waiting = begin(there, "UPDATE t SET v = 3 WHERE k = 2");
    until_seen(&mut here, pid, "state = 'active' AND wait_event_type = 'Lock'")?;

    // Cancelled, and the session lives.
    ensure!(ok(&mut here, &format!("SELECT pg_cancel_backend({pid})"))? == ["t"]);
    let (mut there, outcome) = end(waiting)?;
    ensure!((outcome.code.as_str(), outcome.closed) == ("57014", false), "{outcome:?}");
    ensure!(there.outcome(&query(b"ROLLBACK"))?.code.is_empty());

    // A cancel request that came to the wrong node finds its session; one with a wrong secret does nothing.
    let waiting = begin(there, "SELECT pg_sleep(60)");
    until_seen(&mut here, pid, "wait_event = 'PgSleep'")?;
    cancel(3, (pid, key.1 ^ 1))?;
    cancel(1, (pid, 0))?;
    ok(&mut here, "ROLLBACK; SELECT pg_sleep(0.3)")?;
    until_seen(&mut here, pid, "wait_event = 'PgSleep'")?;
    cancel(3, key)?;
    let (mut there, outcome) = end(waiting)?;
    ensure!((outcome.code.as_str(), outcome.closed) == ("57014", false), "{outcome:?}");

    // Ended while it is idle in a transaction: its lock is free at once.
    ensure!(there.outcome(&query(b"BEGIN; UPDATE t SET v = 4 WHERE k = 1"))?.code.is_empty());
    ensure!(ok(&mut here, &format!("SELECT pg_terminate_backend({pid}, 20000)"))? == ["t"]);
    ensure!(ok(&mut here, "UPDATE t SET v = 5 WHERE k = 1 RETURNING v")? == ["5"]);
    let outcome = there.finish()?;
    let words = "terminating connection due to administrator command";
    ensure!((outcome.code.as_str(), outcome.message.as_str(), outcome.closed) == ("57P01", words, true), "{outcome:?}");
    ensure!(ok(&mut here, &format!("SELECT pg_terminate_backend({pid})"))? == ["f"], "it is gone");

    // Ended in the middle of a statement.
    let there = Raw::connect(port_of(2))?;
    let pid = there.key.0;
    let waiting = begin(there, "SELECT pg_sleep(60)");
    until_seen(&mut here, pid, "wait_event = 'PgSleep'")?;
    ensure!(ok(&mut here, &format!("SELECT pg_terminate_backend({pid})"))? == ["t"]);
    let (_, outcome) = end(waiting)?;
    ensure!((outcome.code.as_str(), outcome.closed) == ("57P01", true), "{outcome:?}");

    let mut far = Client::connect(port_of(2), "root", "defaultdb")?;
    let far_pid = ok(&mut far, "SELECT pg_backend_pid()")?.concat();
    ensure!(ok(&mut here, &format!("SELECT ssl FROM pg_stat_ssl WHERE pid = {far_pid}"))? == ["f"]);

    statistics::check(&cluster)?;

    // A node that is stopped holds nobody up.
    cluster.act("pause", 3)?;
    let began = Instant::now();
    let seen = ok(&mut here, "SELECT pid FROM pg_stat_activity");
    let took = began.elapsed();
    cluster.act("resume", 3)?;
    ensure!(!seen?.is_empty() && took < Duration::from_secs(5), "the answer took {took:?}");
    Ok(())
}
