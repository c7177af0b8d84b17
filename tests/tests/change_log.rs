//! What a slot gets from the change log: its positions, its snapshot, and changes whose tables and versions are gone.

use std::time::Duration;

use anyhow::{Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::differential::servers::{DATABASE, Meridian, USER};
use meridian_tests::process::{Scratch, Server, ServerOptions, next_port, port};

use crate::logical_replication::{At, ask, logical_postgres};
use crate::stream_consumers::{CREATE_SLOT, changes};

const PUBLISHED_TABLE: &str = "CREATE TABLE t (id int PRIMARY KEY, n int); CREATE PUBLICATION p FOR ALL TABLES";

/// Consumes the slot `s`. Each change has its operation, table and row.
fn consume(at: At, flags: &[&str]) -> Result<String> {
    let lines = at.changes(&[&["--slot", "s"], flags].concat())?;
    let rows = lines.iter().filter(|line| line["op"] != "commit").map(|line| format!("{} {} {}", line["op"], line["table"], line["row"]));
    Ok(rows.collect::<Vec<_>>().join(", ").replace('"', ""))
}

#[test]
fn a_consumer_returns_after_ddl_a_dropped_table_and_garbage_collection() -> Result<()> {
    let (scratch, at) = (Scratch::new("returning-consumer")?, At(port(828)));
    let mut node = Server::start_ready(ServerOptions::single(scratch.path(), at.0).flag("--gc-ttl", "2s"))?;
    let first = at.ask("SELECT pg_current_wal_lsn()")?;
    let statements = [
        "CREATE TYPE mood AS ENUM ('low'); CREATE TABLE t (id int PRIMARY KEY, m mood, v text); CREATE PUBLICATION p FOR TABLE t",
        CREATE_SLOT,
        "INSERT INTO t VALUES (1, 'low', repeat('x', 1000000))",
        "ALTER TYPE mood RENAME VALUE 'low' TO 'calm'; ALTER TABLE t RENAME TO u; ALTER TABLE u ALTER id TYPE bigint; UPDATE u SET v = 'y'",
        "DELETE FROM u; DROP TABLE u; DROP TYPE mood",
    ];
    statements.iter().try_for_each(|sql| at.run(sql))?;
    let positions = format!("SELECT lsn, xid FROM {}", changes("peek", "NULL, NULL", "p"));
    let before = at.ask(&positions)?;
    let is_clearing = "SELECT 'DROPPED DATA' IN (SELECT job_type FROM meridian_jobs)";
    at.wait_for(is_clearing, "t").and_then(|()| at.wait_for(is_clearing, "f"))?;
    node.kill().and_then(|()| node.restart()).and_then(|()| node.wait_ready(Duration::from_secs(90)))?;
    ensure!(at.changes(&["--from", &first]).is_err_and(|error| error.to_string().contains("can no longer get changes")));
    assert_eq!(at.ask(&positions)?, before);
    assert_eq!(
        consume(at, &["--publication", "p"])?.replace(&"x".repeat(1_000_000), "large"),
        "insert t {id:1,m:low,v:large}, update u {id:1,m:calm,v:y}, delete u null"
    );
    Ok(())
}

#[test]
fn a_slot_is_given_up_for_its_size_and_not_for_its_age() -> Result<()> {
    let (scratch, at) = (Scratch::new("old-slot")?, At(next_port()?));
    let options = ServerOptions::single(scratch.path(), at.0).flag("--gc-ttl", "1s").flag("--snapshot-age-max", "1s");
    let _node = Server::start_ready(options)?;
    let status = "SELECT slot_name, wal_status FROM pg_replication_slots ORDER BY 1";
    at.run(PUBLISHED_TABLE)?;
    at.run(CREATE_SLOT)?;
    at.run("INSERT INTO t VALUES (1, 1)")?;
    // The log is trimmed every 15 seconds.
    std::thread::sleep(Duration::from_secs(35));
    assert_eq!(consume(at, &["--publication", "p"])?, "insert t {id:1,n:1}");

    at.run("INSERT INTO t SELECT id, id FROM generate_series(2, 200000) id")?;
    at.wait_for("SELECT pg_current_wal_lsn() - confirmed_flush_lsn > 1 << 20 FROM pg_replication_slots", "t")?;
    at.run(&CREATE_SLOT.replace("'s'", "'young'"))?;
    at.run("ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'")?;
    at.wait_for(&format!("SELECT string_agg(slot_name || ' ' || wal_status, ', ') FROM ({status}) slots"), "s lost, young reserved")?;
    assert_eq!(at.ask("SELECT string_agg(slot_name, ' ') FROM pg_replication_slots WHERE safe_wal_size BETWEEN 1 AND 1 << 20")?, "young");
    ensure!(consume(at, &["--publication", "p"]).is_err_and(|error| error.to_string().contains("can no longer get changes")));
    Ok(())
}

#[test]
fn transactions_come_in_the_order_of_their_commits_and_a_consumer_fails_no_writer() -> Result<()> {
    let node = Meridian::start()?;
    let (at, mut slow) = (At(node.port), Client::connect(node.port, USER, DATABASE)?);
    [PUBLISHED_TABLE, "INSERT INTO t VALUES (1, 0)", CREATE_SLOT].iter().try_for_each(|sql| at.run(sql))?;
    // It can only commit at a timestamp before the update.
    ask(&mut slow, "BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO t SELECT 2, n FROM t WHERE id = 1")?;
    let id = ask(&mut slow, "SELECT pg_current_xact_id()::xid")?;
    at.run("UPDATE t SET n = 1 WHERE id = 1")?;
    assert_eq!(consume(at, &["--publication", "p"])?, "update t {id:1,n:1}");
    let between = at.ask("SELECT pg_current_wal_lsn()")?;
    assert_eq!(ask(&mut slow, "COMMIT")?, "");
    let columns = format!("DISTINCT xid::text, lsn - '{between}' BETWEEN 0 AND 1000");
    assert_eq!(at.ask(&format!("SELECT {columns} FROM {}", changes("peek", "NULL, NULL", "p")))?, format!("{id}|t"));
    Ok(())
}

#[test]
fn a_slot_without_a_publication_records_its_tables() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    at.run("CREATE TABLE outbox (id int PRIMARY KEY); CREATE TABLE other (id int)")?;
    assert_eq!(consume(at, &["--table", "outbox"])?, "");
    at.run("INSERT INTO outbox VALUES (2), (1); INSERT INTO other VALUES (3); DELETE FROM outbox WHERE id = 2")?;
    assert_eq!(consume(at, &["--table", "outbox"])?, "insert outbox {id:2}, insert outbox {id:1}, delete outbox null");
    // The slot does not list this table yet, so the writer records no change.
    at.run("INSERT INTO other VALUES (4)")?;
    assert_eq!(consume(at, &[])?, "insert other {id:4}");
    Ok(())
}

#[test]
fn only_a_transactional_message_is_rolled_back() -> Result<()> {
    let servers = (logical_postgres()?, Meridian::start()?);
    for at in [At(servers.0.port), At(servers.1.port)] {
        let emit = "SELECT pg_logical_emit_message(true, 'p', 'inside'), pg_logical_emit_message(false, 'p', 'beside'::bytea)";
        [PUBLISHED_TABLE, CREATE_SLOT, &format!("BEGIN; {emit}; ROLLBACK"), emit].iter().try_for_each(|sql| at.run(sql))?;
        let messages = |options: &str| {
            let message = "CASE chr(get_byte(data, 0)) WHEN 'M' THEN encode(substr(data, 17), 'escape') ELSE chr(get_byte(data, 0)) END";
            at.ask(&format!("SELECT {message} FROM {}", changes("peek", "NULL, NULL", options)))
        };
        assert_eq!(messages("p', 'messages', 'true")?, "beside beside B inside C");
        ensure!(messages("p")?.is_empty());
    }
    Ok(())
}

#[cfg(debug_assertions)]
#[test]
fn a_retry_inside_the_server_repeats_no_message() -> Result<()> {
    let node = Meridian::start_with_env(&[("MERIDIAN_FORCE_RETRIES", "1")])?;
    let at = At(node.port);
    at.run(PUBLISHED_TABLE).and_then(|()| consume(at, &["--publication", "p"]))?;
    at.run("INSERT INTO t SELECT count(pg_logical_emit_message(false, 'p', 'twice')) FROM generate_series(1, 2)")?;
    let all = changes("peek", "NULL, NULL", "p', 'messages', 'true");
    assert_eq!(at.ask(&format!("SELECT string_agg(chr(get_byte(data, 0)), '') FROM {all}"))?, "MMBRIC");
    Ok(())
}

#[test]
fn a_slot_starts_at_a_timestamp() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    let first = at.ask("SELECT pg_current_wal_lsn()")?;
    [PUBLISHED_TABLE, CREATE_SLOT, "INSERT INTO t VALUES (1)"].iter().try_for_each(|sql| at.run(sql))?;
    ["INSERT INTO t VALUES (2)", "INSERT INTO t VALUES (3)"].iter().try_for_each(|sql| at.run(sql))?;
    let lines = at.changes(&["--from", &first])?;
    let rest = consume(at, &["--publication", "p", "--from", lines[3]["position"].as_str().unwrap()])?;
    // The transaction at that timestamp may have a later position, and then comes again.
    assert_eq!(rest.trim_start_matches("insert t {id:2,n:null}, "), "insert t {id:3,n:null}");
    Ok(())
}

#[test]
fn an_insert_that_waits_for_a_large_transaction_stops_no_stream() -> Result<()> {
    let node = Meridian::start()?;
    let (at, mut large) = (At(node.port), Client::connect(node.port, USER, DATABASE)?);
    let set_up = [PUBLISHED_TABLE, "ALTER TABLE t ADD v text", "ALTER TABLE t SPLIT AT VALUES (10)", CREATE_SLOT];
    set_up.iter().try_for_each(|sql| at.run(sql))?;
    assert_eq!(ask(&mut large, "BEGIN; INSERT INTO t SELECT g, 0, repeat('x', 4000) FROM generate_series(10, 10000) g")?, "");
    let insert = std::thread::spawn(move || at.ask("INSERT INTO t VALUES (1), (10)"));
    at.wait_for("SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'INSERT%' AND now() - query_start > '1 s'", "1")?;
    at.run("SET statement_timeout = '20s'; SELECT pg_current_wal_lsn()")?;
    ask(&mut large, "ROLLBACK")?;
    assert_eq!(insert.join().unwrap()?, "");
    assert_eq!(consume(at, &["--publication", "p"])?, "insert t {id:1,n:null,v:null}, insert t {id:10,n:null,v:null}");
    Ok(())
}

#[test]
fn the_same_command_gets_the_last_changes_of_a_dropped_table() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    at.run("CREATE TABLE t (id int) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF t DEFAULT")?;
    ensure!(consume(at, &["--publication", "missing"]).is_err() && at.ask("TABLE pg_replication_slots")?.is_empty());
    consume(at, &["--table", "public.t"])?;
    at.run("INSERT INTO t VALUES (1); DROP TABLE t")?;
    ensure!(consume(at, &["--table", "missing"]).is_err_and(|error| error.to_string().contains("does not exist")));
    assert_eq!(consume(at, &["--table", "public.t"])?, "insert t {id:1}");
    Ok(())
}

#[test]
fn a_named_table_whose_changes_are_not_streamed_is_refused() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    at.run(
        "CREATE UNLOGGED TABLE cart (id int); CREATE MATERIALIZED VIEW total AS SELECT 1;
        CREATE TABLE t (id int) PARTITION BY LIST (id); CREATE UNLOGGED TABLE part PARTITION OF t DEFAULT",
    )?;
    for (table, reason) in
        [("cart", "cart is unlogged"), ("t", "part is unlogged"), ("total", "not a table"), ("pg_class", "a system table")]
    {
        let outcome = consume(at, &["--table", table]);
        ensure!(outcome.as_ref().is_err_and(|error| error.to_string().contains(reason)), "{table}: {outcome:?}");
    }
    ensure!(at.ask("TABLE pg_replication_slots")?.is_empty());
    at.run("ALTER TABLE part SET LOGGED")?;
    consume(at, &["--table", "t"])?;
    assert_eq!(at.ask("ALTER TABLE part SET UNLOGGED")?, "55000");
    Ok(())
}

#[test]
fn an_inheritance_parent_is_refused_without_its_children() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    at.run(
        "CREATE TABLE t (id int); CREATE TABLE child () INHERITS (t); CREATE TABLE grandchild () INHERITS (child);
        CREATE PUBLICATION whole FOR TABLE t; CREATE PUBLICATION own FOR TABLE ONLY t",
    )?;
    for (flags, missing) in [
        (&["--table", "t"][..], "--table public.child"),
        (&["--table", "t", "--publication", "whole"], "--table public.child"),
        (&["--table", "t", "--table", "child"], "--table public.grandchild"),
    ] {
        let outcome = consume(at, flags);
        ensure!(outcome.as_ref().is_err_and(|error| error.to_string().contains(missing)), "{flags:?}: {outcome:?}");
    }
    at.changes(&["--table", "t", "--publication", "own"])?;
    let all = ["--table", "t", "--table", "child", "--table", "public.grandchild"];
    consume(at, &all)?;
    at.run("INSERT INTO grandchild VALUES (1)")?;
    assert_eq!(consume(at, &all)?, "insert grandchild {id:1}");
    Ok(())
}

#[test]
fn a_published_table_cannot_become_unlogged() -> Result<()> {
    let node = Meridian::start()?;
    assert_eq!(At(node.port).ask("CREATE TABLE t (); CREATE PUBLICATION p FOR TABLE t; ALTER TABLE t SET UNLOGGED")?, "55000");
    Ok(())
}
