//! Notifications between three real processes: order, retries inside the server, a listener that does not read, and nodes that stop or die.

use std::thread;

use anyhow::{Result, bail, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::process::{LocalCluster, Scratch, port, wait_until};
use meridian_tests::wire::{Answer, Raw, query};

use super::{LONG, begin, end, ok};

/// First port of the three nodes, ten for each.
const PORTS: u16 = 520;
/// Raises the counter and sends its value, so payloads count the commits in their order.
const COUNT: &str = "UPDATE counter SET n = n + 1 RETURNING pg_notify('count', n::text)";

fn port_of(node: u16) -> u16 {
    port(PORTS) + 10 * (node - 1)
}

fn connect(node: u16) -> Result<Client> {
    Ok(Client::connect(port_of(node), "root", "defaultdb")?)
}

fn listen(node: u16, channel: &str) -> Result<Raw> {
    let mut session = Raw::connect(port_of(node))?;
    let outcome = session.outcome(&query(format!("LISTEN {channel}").as_bytes()))?;
    ensure!(outcome.code.is_empty(), "{outcome:?}");
    Ok(session)
}

/// The payload of an idle listener's next notification. `None`: the server has ended the session because of a possible loss.
fn next(listener: &mut Raw) -> Result<Option<String>> {
    match listener.answer()? {
        Answer::Other(b'A', body) => Ok(body[4..].split(|byte| *byte == 0).nth(1).map(|text| String::from_utf8_lossy(text).into_owned())),
        Answer::Error(_, code, message) if code == "57P01" && message.contains("notifications may have been lost") => Ok(None),
        other => bail!("a listener got {other:?}"),
    }
}

/// Repeats a statement while the cluster recovers from a fault.
fn eventually(client: &mut Client, sql: &str) -> Result<Vec<String>> {
    let mut rows = Vec::new();
    wait_until(sql, LONG, || ok(client, sql).map(|answer| rows = answer).is_ok())?;
    Ok(rows)
}

#[test]
fn reach_every_node_once_or_end_the_listener() -> Result<()> {
    let scratch = Scratch::new("notifications")?;
    let cluster = LocalCluster::up(&scratch.path().join("c"), port(PORTS), &["--no-latency", "--dead-after", "600"])?;
    ok(&mut connect(1)?, "CREATE TABLE counter (k int PRIMARY KEY, n int); INSERT INTO counter VALUES (1, 0)")?;
    arrive_in_commit_order()?;
    a_retry_sends_nothing_twice()?;
    a_large_transaction_arrives_whole()?;
    a_listener_that_does_not_read_is_ended()?;
    a_stopped_node_ends_its_listeners(&cluster)?;
    a_dead_sender_loses_nothing_silently(&cluster)
}

fn arrive_in_commit_order() -> Result<()> {
    const EACH: usize = 20;
    let (mut first, mut second, mut reader) = (listen(1, "count")?, listen(3, "count")?, connect(3)?);
    let count = |node| (0..EACH).try_fold(connect(node)?, |mut client, _| ok(&mut client, COUNT).map(|_| client)).map(drop);
    let writers = [1, 2, 3].map(|node| thread::spawn(move || count(node)));
    for expected in 1..=3 * EACH {
        for listener in [&mut second, &mut first] {
            let got = next(listener)?;
            ensure!(got == Some(expected.to_string()), "{got:?} instead of {expected}");
            ensure!(ok(&mut reader, &format!("SELECT n >= {expected} FROM counter"))? == ["t"], "{expected} came before its commit");
        }
    }
    writers.into_iter().try_for_each(|writer| writer.join().expect("a writer panicked"))
}

/// Each statement reads the counter and notifies. Another session changes the counter before it commits, so the server runs it again.
fn a_retry_sends_nothing_twice() -> Result<()> {
    let (mut listener, mut other) = (listen(1, "retry")?, connect(3)?);
    ok(&mut other, "CREATE TABLE copies (n int)")?;
    let statement = "INSERT INTO copies SELECT n FROM counter
        WHERE (pg_notify('retry', n::text) IS NULL) = (pg_advisory_xact_lock(n * 0) IS NULL)";
    let block = "DO $$ DECLARE seen int := (SELECT n FROM counter);
        BEGIN PERFORM pg_notify('retry', seen::text); PERFORM pg_advisory_xact_lock(0); INSERT INTO copies VALUES (seen); END $$";
    for sql in [statement, block] {
        ok(&mut other, "SELECT pg_advisory_lock(0)")?;
        let waiting = begin(Raw::connect(port_of(2))?, sql);
        let waiters = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted";
        wait_until("the statement waits", LONG, || ok(&mut other, waiters).is_ok_and(|rows| !rows.is_empty()))?;
        let changed = ok(&mut other, "UPDATE counter SET n = n + 1 RETURNING n")?.pop();
        // After this read the insert cannot commit below the update.
        ok(&mut other, "SELECT count(*) FROM copies")?;
        ok(&mut other, "SELECT pg_advisory_unlock(0)")?;
        let (_, outcome) = end(waiting)?;
        ensure!(outcome.code.is_empty(), "{outcome:?}");
        ok(&mut other, "NOTIFY retry, 'end'")?;
        let got = [next(&mut listener)?, next(&mut listener)?];
        ensure!(got == [changed, Some("end".into())], "{sql}: {got:?}");
    }
    Ok(())
}

/// More than one message between nodes carries.
fn a_large_transaction_arrives_whole() -> Result<()> {
    let mut listener = listen(1, "large")?;
    ok(&mut connect(2)?, "SELECT count(pg_notify('large', rpad(g::text, 4000))) FROM generate_series(1, 500) g")?;
    for expected in 1..=500 {
        ensure!(next(&mut listener)?.is_some_and(|payload| payload.trim_end() == expected.to_string()), "{expected} is missing");
    }
    Ok(())
}

/// A listener inside a transaction gets nothing, so its notifications fill the node's queue. The writer and a listener that keeps up go on.
fn a_listener_that_does_not_read_is_ended() -> Result<()> {
    let (mut slow, mut quick, mut writer) = (listen(1, "flood")?, listen(1, "quiet")?, connect(1)?);
    ensure!(slow.outcome(&query(b"BEGIN"))?.code.is_empty());
    let flood = |count| format!("SELECT count(pg_notify('flood', g || repeat('x', 7900))) FROM generate_series(1, {count}) g");
    let mut usages = vec![];
    while usages.last() != Some(&0.0) {
        ensure!(usages.len() < 100, "the queue has no limit: {usages:?}");
        ok(&mut writer, &flood(1000))?;
        usages.push(ok(&mut writer, "SELECT pg_notification_queue_usage()")?[0].parse::<f64>()?);
    }
    ensure!(usages.iter().any(|usage| *usage > 0.5), "{usages:?}");
    ensure!(next(&mut slow)?.is_none() && slow.answer()? == Answer::Closed);
    let refused = writer.simple(&flood(20_000))?.error;
    ensure!(refused.as_ref().is_some_and(|error| error.sqlstate == "54000"), "{refused:?}");
    ok(&mut writer, "NOTIFY quiet, 'still here'")?;
    ensure!(next(&mut quick)?.as_deref() == Some("still here"));
    Ok(())
}

fn a_stopped_node_ends_its_listeners(cluster: &LocalCluster) -> Result<()> {
    let (mut healthy, mut stopped, mut writer) = (listen(1, "news")?, listen(3, "news")?, connect(2)?);
    cluster.act("pause", 3)?;
    let sent = eventually(&mut writer, "NOTIFY news, 'during the pause'");
    ensure!(sent.is_ok() && next(&mut healthy)?.as_deref() == Some("during the pause"), "{sent:?}");
    // The first notification may still wait in the stopped node's socket. This one is not sent there.
    eventually(&mut writer, "NOTIFY news, 'missed'")?;
    cluster.act("resume", 3)?;
    ensure!(next(&mut stopped)?.is_none(), "the listener of an evicted node goes on");
    wait_until("the node serves again", LONG, || cluster.is_ready(3))?;
    let mut again = listen(3, "news")?;
    ok(&mut writer, "NOTIFY news, 'afterwards'")?;
    ensure!(next(&mut again)?.as_deref() == Some("afterwards"));
    Ok(())
}

/// The sender commits without a pause, so its death mostly falls between an announcement and its outcome.
fn a_dead_sender_loses_nothing_silently(cluster: &LocalCluster) -> Result<()> {
    let mut other = connect(3)?;
    ok(&mut other, "UPDATE counter SET n = 0")?;
    let (mut listener, mut unrelated, mut sender) = (listen(1, "count")?, listen(1, "quiet")?, connect(2)?);
    let sending = thread::spawn(move || while ok(&mut sender, COUNT).is_ok() {});
    ensure!(next(&mut listener)?.as_deref() == Some("1"));
    cluster.act("kill", 2)?;
    sending.join().expect("the sender panicked");
    eventually(&mut other, "NOTIFY count, 'end'; NOTIFY quiet, 'end'")?;
    let mut last = 1;
    while let Some(payload) = next(&mut listener)? {
        if payload == "end" {
            ensure!(eventually(&mut other, "SELECT n FROM counter")? == [last.to_string()], "commits after {last} were lost silently");
            break;
        }
        last += 1;
        ensure!(payload == last.to_string(), "{payload} instead of {last}");
    }
    ensure!(next(&mut unrelated)?.as_deref() == Some("end"), "a listener of another channel was ended");
    Ok(())
}
