//! What consumers of a change stream ask for: binary values, a timeout, and the functions that subscribers call.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Result, ensure};
use meridian_tests::differential::servers::Meridian;
use meridian_tests::process::{LocalCluster, Scratch, port, wait_until};

use crate::logical_replication::{At, logical_postgres, program};

const PUBLISH: &str = "CREATE PUBLICATION p FOR ALL TABLES";
pub(crate) const CREATE_SLOT: &str = "SELECT pg_create_logical_replication_slot('s', 'pgoutput')";

pub(crate) fn consumer(at: At) -> Command {
    let mut command = program("pg_recvlogical");
    command.args(["-d", &at.url(), "-S", "s", "--start", "-n", "-o", "proto_version=1", "-o", "publication_names=p"]);
    command
}

#[test]
fn binary_values_and_the_names_of_types_are_those_of_postgresql() -> Result<()> {
    let (servers, scratch) = ((logical_postgres()?, Meridian::start()?), Scratch::new("binary")?);
    let (postgres, meridian) = (At(servers.0.port), At(servers.1.port));
    let schema = "CREATE TYPE mood AS ENUM ('low', 'high'); CREATE DOMAIN cents AS bigint; CREATE DOMAIN feeling AS mood;
        CREATE TABLE t (id int PRIMARY KEY, c cents, f feeling, n numeric, j jsonb, a text[], at timestamptz, b bytea, none text)";
    let insert = "INSERT INTO t VALUES (1, 2, 'high', -1.50, '{\"a\": 1}', '{x,NULL}', '2020-02-29 12:00+01', '\\x00ff', NULL)";
    for side in [postgres, meridian] {
        [schema, PUBLISH, CREATE_SLOT, insert].iter().try_for_each(|sql| side.run(sql))?;
    }
    let (until, file) = (meridian.ask("SELECT pg_current_wal_lsn()")?, scratch.path().join("received"));
    ensure!(consumer(meridian).args(["-o", "binary=true", "-E", &until, "-f"]).arg(&file).status()?.success());
    let received: String = std::fs::read(&file)?.iter().map(|byte| format!("{byte:02x}")).collect();
    // Both kinds of messages begin with an OID, which differs.
    let expected = postgres.ask(
        "SELECT encode(substr(data, 6), 'hex') FROM pg_logical_slot_peek_binary_changes('s', NULL, NULL, 'proto_version', '1',
            'publication_names', 'p', 'binary', 'true') WHERE chr(get_byte(data, 0)) IN ('Y', 'I')",
    )?;
    assert_eq!(expected.split(' ').count(), 3);
    expected.split(' ').for_each(|message| assert!(received.contains(message), "{message} is not in {received}"));
    Ok(())
}

struct KilledOnDrop(Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn a_consumer_keeps_its_slot_while_it_answers_and_loses_it_when_it_freezes() -> Result<()> {
    let node = Meridian::start()?;
    let (at, is_active) = (At(node.port), "SELECT active FROM pg_replication_slots");
    ["CREATE TABLE t (id int PRIMARY KEY, v text)", PUBLISH, CREATE_SLOT].iter().try_for_each(|sql| at.run(sql))?;
    // With these flags it sends feedback only when it is asked.
    let mut command = consumer(at);
    command.args(["-s", "0", "-F", "0", "-f", "-"]).env("PGOPTIONS", "-c wal_sender_timeout=4s").stdout(Stdio::null());
    let child = KilledOnDrop(command.spawn()?);
    at.wait_for(is_active, "t")?;
    std::thread::sleep(Duration::from_secs(5));
    assert_eq!(at.ask(is_active)?, "t");

    // The socket's buffers are full before the timeout, so the server cannot send its request.
    at.run("BEGIN; INSERT INTO t SELECT g, repeat('x', 1000000) FROM generate_series(1, 40) g; COMMIT")?;
    ensure!(Command::new("kill").args(["-STOP", &child.0.id().to_string()]).status()?.success());
    at.wait_for(is_active, "f")
}

#[test]
fn a_stream_ends_when_its_paused_node_has_lost_the_slot() -> Result<()> {
    let scratch = Scratch::new("slot-lost")?;
    let cluster = LocalCluster::up(&scratch.path().join("c"), port(140), &["--no-latency", "--dead-after", "600"])?;
    let (paused, other) = (At(port(140)), At(port(150)));
    ["CREATE TABLE t (id int PRIMARY KEY)", PUBLISH, CREATE_SLOT].iter().try_for_each(|sql| other.run(sql))?;
    let mut first = KilledOnDrop(consumer(paused).args(["-f", "-"]).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?);
    other.wait_for("SELECT active FROM pg_replication_slots", "t")?;
    cluster.act("pause", 1)?;
    let take_slot = "SELECT pg_replication_slot_advance('s', pg_current_wal_lsn())";
    let taken = wait_until("another session gets the slot", Duration::from_secs(60), || other.run(take_slot).is_ok());
    cluster.act("resume", 1)?;
    taken?;
    wait_until("the first stream ends", Duration::from_secs(60), || first.0.try_wait().is_ok_and(|status| status.is_some()))?;
    let said = std::io::read_to_string(first.0.stderr.take().expect("a pipe"))?;
    ensure!(said.contains("has lost its replication slot"), "{said}");
    Ok(())
}

#[test]
fn a_subscriber_of_release_18_gets_the_tables_of_all_its_publications() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    at.run(
        "CREATE TABLE t (a int, b int, c int); CREATE TABLE whole (id int) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF whole DEFAULT;
        CREATE PUBLICATION leaves FOR TABLE t (a, c), whole; CREATE PUBLICATION roots FOR TABLE whole WITH (publish_via_partition_root)",
    )?;
    let of_18 = |sql: &str| at.ask(&format!("SET postgresql_version = 18; {sql}"));
    let tables = |names: &str| {
        of_18(&format!(
            "SELECT relid::regclass::text, attrs FROM (SELECT (pg_get_publication_tables(VARIADIC array_agg(pubname::text))).*
            FROM pg_publication WHERE pubname IN ({names})) t ORDER BY 1"
        ))
    };
    assert_eq!(tables("'leaves'")?, "part|1 t|1 3");
    assert_eq!(tables("'leaves', 'roots'")?, "t|1 3 whole|1");
    assert_eq!(of_18("SELECT pubid = p.oid FROM pg_publication p, pg_get_publication_tables(pubname) WHERE pubname = 'roots'")?, "t");
    assert_eq!(at.ask("SELECT attrs FROM pg_get_publication_tables('roots')")?, "NULL");
    Ok(())
}

/// A call that returns changes of the slot `s`. `limits`: the position and the number of rows.
pub(crate) fn changes(verb: &str, limits: &str, publications: &str) -> String {
    format!("pg_logical_slot_{verb}_binary_changes('s', {limits}, 'proto_version', '1', 'publication_names', '{publications}')")
}

/// The first letter of each message, and the number of transactions.
fn kinds(at: At, verb: &str, limits: &str) -> Result<String> {
    let call = changes(verb, limits, "p");
    at.ask(&format!("SELECT string_agg(chr(get_byte(data, 0)), ''), count(DISTINCT xid::text) FROM {call}"))
}

#[test]
fn functions_return_and_consume_whole_transactions() -> Result<()> {
    let servers = (logical_postgres()?, Meridian::start()?);
    for at in [At(servers.0.port), At(servers.1.port)] {
        let set_up = ["CREATE TABLE t (id int PRIMARY KEY, n int); CREATE ROLE guest", PUBLISH, CREATE_SLOT];
        set_up.iter().chain(&["INSERT INTO t VALUES (1), (2)", "UPDATE t SET n = 1"]).try_for_each(|sql| at.run(sql))?;
        let until_update = format!("'{}', NULL", at.ask("SELECT pg_current_wal_lsn()")?);
        at.run("DELETE FROM t WHERE id = 1")?;
        assert_eq!(kinds(at, "peek", "NULL, NULL")?, "BRIICBUUCBDC|3");
        assert_eq!(kinds(at, "peek", "'0/0', 6")?, "BRIICBUUC|2");
        assert_eq!(kinds(at, "get", "NULL, 1")?, "BRIIC|1");
        assert_eq!(kinds(at, "get", &until_update)?, "BRUUC|1");
        assert_eq!(kinds(at, "peek", "NULL, 0")?, "BRDC|1");
        let all = changes("peek", "NULL, NULL", "p");
        for (sql, state) in [
            (format!("SET ROLE guest; SELECT {all}"), "42501"),
            (format!("SELECT {}", all.replace("'s'", "'missing'")), "42704"),
            (format!("SELECT {}", all.replace("'s'", "NULL")), "22004"),
            (format!("SELECT {}", all.replace(", 'p'", "")), "0A000"),
            (format!("SELECT {}", all.replace("_binary", "")), "0A000"),
            (format!("SELECT {}", changes("get", "NULL, NULL", "missing")), "42704"),
        ] {
            assert_eq!(at.ask(&sql)?, state, "{sql}");
        }
        at.run(&format!("SELECT pg_replication_slot_advance('s', max(lsn)) FROM {all}"))?;
        assert_eq!(kinds(at, "get", "NULL, NULL")?, "NULL|0");
    }
    Ok(())
}

#[cfg(debug_assertions)]
#[test]
fn a_statement_that_the_server_retries_gets_its_changes_again() -> Result<()> {
    let node = Meridian::start_with_env(&[("MERIDIAN_FORCE_RETRIES", "1")])?;
    let at = At(node.port);
    at.run("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE log (data bytea); CREATE PUBLICATION p FOR TABLE t")?;
    ensure!(program("pg_recvlogical").args(["-d", &at.url(), "-S", "s", "--create-slot", "-P", "pgoutput"]).status()?.success());
    at.run("INSERT INTO t VALUES (1)")?;
    for _ in 0..2 {
        at.run(&format!("INSERT INTO log SELECT data FROM {}", changes("get", "NULL, NULL", "p")))?;
        assert_eq!(at.ask("SELECT count(*) FROM log")?, "4");
    }
    at.run("INSERT INTO t VALUES (2)")?;
    at.run(&format!(
        "WITH c AS (SELECT * FROM {}), i AS (INSERT INTO log SELECT data FROM c) SELECT pg_replication_slot_advance('s', max(lsn)) FROM c",
        changes("peek", "NULL, NULL", "p")
    ))?;
    assert_eq!(at.ask("SELECT count(*) FROM log")?, "8");
    Ok(())
}
