//! Cumulative statistics of three real processes: what the sessions of one node do is counted in the views of another.

use anyhow::{Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::process::{LocalCluster, wait_until};
use meridian_tests::wire::{Raw, message, query};

use super::{LONG, begin, end, ok, port_of, until_seen};

fn connect(node: u16, user: &str) -> Result<Client> {
    Ok(Client::connect(port_of(node), user, "defaultdb")?)
}

/// Waits until a query gives one value. On a busy machine a node may answer too late for one reading.
fn until(client: &mut Client, sql: &str, expected: &str) -> Result<()> {
    let mut last = None;
    let outcome = wait_until(sql, LONG, || last.insert(ok(client, sql)).as_ref().is_ok_and(|rows| *rows == [expected]));
    ensure!(outcome.is_ok(), "{sql}: expected {expected}, got {last:?}");
    Ok(())
}

fn sqlstate(client: &mut Client, sql: &str) -> Result<String> {
    Ok(client.simple(sql)?.error.map(|error| error.sqlstate).unwrap_or_default())
}

fn of_statement(columns: &str, text: &str) -> String {
    format!("SELECT concat_ws(' ', {columns}) FROM meridian_statement_statistics WHERE query = '{text}'")
}

pub fn check(cluster: &LocalCluster) -> Result<()> {
    let mut reader = connect(1, "root")?;
    ok(&mut reader, "CREATE TABLE counted (k int PRIMARY KEY, v int); INSERT INTO counted SELECT n, n FROM generate_series(1, 3000) n")?;
    statements_of_all_nodes_add_up(&mut reader)?;
    plans_follow_the_schema(&mut reader)?;
    other_roles_see_no_texts(&mut reader)?;
    waits_for_rows_are_contention(&mut reader)?;
    copy_shows_its_progress(&mut reader)?;
    schema_changes_show_their_progress(&mut reader)?;
    slow_statements_are_logged(cluster)?;
    ranges_are_named(&mut reader)?;
    a_stopped_node_is_named_in_a_warning(cluster, &mut reader)
}

fn statements_of_all_nodes_add_up(reader: &mut Client) -> Result<()> {
    let text = "SELECT v FROM counted WHERE k = $1";
    for node in [2, 3] {
        let mut client = connect(node, "root")?;
        // The first text is planned, and the later ones run from its template.
        (1..=4).try_for_each(|k| ok(&mut client, &format!("SELECT v FROM counted WHERE k = {k}")).map(drop))?;
        ensure!(client.extended(text, &[Some("0".into())])?.error.is_none());
        ensure!(sqlstate(&mut client, "SELECT 1 / (v - v) FROM counted WHERE k = 1")? == "22012");
    }
    until(reader, &of_statement("calls, rows, errors, p50_exec_time BETWEEN min_exec_time AND p99_exec_time", text), "10 8 0 t")?;
    until(reader, &of_statement("calls, errors", "SELECT $1 / (v - v) FROM counted WHERE k = $2"), "0 2")?;
    until(reader, "SELECT concat_ws(' ', idx_scan, n_tup_ins) FROM pg_stat_user_tables WHERE relname = 'counted'", "12 3000")?;

    ok(reader, "CREATE PROCEDURE nothing(int) LANGUAGE plpgsql AS 'BEGIN PERFORM 1; END'; CALL nothing(1)")?;
    until(reader, &of_statement("calls, rows, plan IS NULL", "CALL nothing($1)"), "1 0 t")?;

    ensure!(sqlstate(reader, "SELECT * FROM pg_stat_statements")? == "42P01");
    ok(reader, "CREATE EXTENSION pg_stat_statements")?;
    let calls = format!("SELECT coalesce(sum(calls), 0) FROM public.pg_stat_statements WHERE query = '{text}'");
    until(reader, &calls, "10")?;
    let reset = format!("SELECT count(pg_stat_statements_reset(0, 0, queryid)) FROM pg_stat_statements WHERE query = '{text}'");
    until(reader, &reset, "0")?;
    until(reader, &calls, "0")?;
    until(reader, &of_statement("errors", "SELECT $1 / (v - v) FROM counted WHERE k = $2"), "2")
}

fn plans_follow_the_schema(reader: &mut Client) -> Result<()> {
    let (mut client, text) = (connect(2, "root")?, "SELECT k FROM counted WHERE v = $1");
    ok(&mut client, "SELECT k FROM counted WHERE v = 1234")?;
    until(reader, &of_statement("plan LIKE '%Seq Scan on counted%', plan LIKE '%1234%'", text), "t f")?;
    ok(&mut client, "CREATE INDEX counted_v ON counted (v)")?;
    ok(&mut client, "SELECT k FROM counted WHERE v = 1234")?;
    until(reader, &of_statement("calls, plan LIKE '%using counted_v%'", text), "2 t")
}

fn other_roles_see_no_texts(reader: &mut Client) -> Result<()> {
    ok(reader, "CREATE ROLE onlooker LOGIN PASSWORD 'hunter2' /* hunter2 */")?;
    until(reader, "SELECT count(*) FROM pg_stat_statements WHERE query LIKE 'CREATE ROLE onlooker LOGIN PASSWORD $1%'", "1")?;
    until(reader, "SELECT count(*) FROM pg_stat_statements WHERE query LIKE '%hunter2%'", "0")?;
    let mut onlooker = connect(3, "onlooker")?;
    let others = "SELECT concat_ws(' ', string_agg(DISTINCT query, ''), count(queryid), count(plan) > 0) \
        FROM meridian_statement_statistics WHERE userid <> 'onlooker'::regrole";
    until(&mut onlooker, others, "<insufficient privilege> 0 f")?;
    until(&mut onlooker, "SELECT count(queryid) > 0 FROM pg_stat_statements WHERE userid = 'onlooker'::regrole", "t")?;
    ensure!(sqlstate(&mut onlooker, "SELECT max(v) FROM counted")? == "42501");
    until(&mut onlooker, &of_statement("errors, plan IS NULL", "SELECT max(v) FROM counted"), "1 t")?;
    for reset in ["SELECT pg_stat_statements_reset()", "SELECT pg_stat_reset()"] {
        ensure!(sqlstate(&mut onlooker, reset)? == "42501", "{reset}");
    }
    ok(reader, "GRANT pg_read_all_stats TO onlooker")?;
    until(&mut onlooker, "SELECT count(*) FROM pg_stat_statements WHERE queryid IS NULL", "0")
}

/// One of the waiters is at the leaseholder's node, and two are not.
fn waits_for_rows_are_contention(reader: &mut Client) -> Result<()> {
    let updates = [
        "UPDATE counted SET v = v + 1 WHERE k = 7",
        "UPDATE counted SET v = v - 1 WHERE k = 7",
        "UPDATE counted SET v = v * 1 WHERE k = 7",
    ];
    for (node, update) in (1..).zip(updates) {
        let (mut holder, waiter) = (connect(1, "root")?, Raw::connect(port_of(node))?);
        ok(&mut holder, "BEGIN; SELECT * FROM counted WHERE k = 7 FOR UPDATE")?;
        let pid = waiter.key.0;
        let waiting = begin(waiter, update);
        until_seen(reader, pid, "wait_event = 'transactionid'")?;
        ok(&mut holder, "SELECT pg_sleep(0.2); COMMIT")?;
        ensure!(end(waiting)?.1.code.is_empty());
        let text = update.replace('1', "$1").replace('7', "$2");
        until(reader, &of_statement("calls, contention_time >= 200", &text), "1 t")?;
    }
    Ok(())
}

fn copy_shows_its_progress(reader: &mut Client) -> Result<()> {
    let mut loader = Raw::connect(port_of(2))?;
    loader.send(&query(b"COPY counted FROM STDIN WHERE v > 0"))?;
    loader.send(&message(b'd', b"4001\t1\n4002\t0\n4003\t3\n"))?;
    let progress = "SELECT concat_ws(' ', relid::regclass, command, bytes_processed, tuples_processed, tuples_excluded, wait_event) \
        FROM pg_stat_progress_copy JOIN pg_stat_activity USING (pid)";
    until(reader, progress, "counted COPY FROM 21 2 1 ClientRead")?;
    ensure!(loader.outcome(&message(b'c', b""))?.code.is_empty());
    until(reader, "SELECT count(*) FROM pg_stat_progress_copy", "0")
}

/// The function stops each command at one row, for as long as the reader holds an advisory lock.
fn schema_changes_show_their_progress(reader: &mut Client) -> Result<()> {
    let gate = "BEGIN IF $1 = 2900 THEN PERFORM pg_advisory_lock(1), pg_advisory_unlock(1); END IF; RETURN $1; END";
    ok(reader, &format!("CREATE FUNCTION gate(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS '{gate}'"))?;
    ok(reader, "ANALYZE counted")?;
    for (command, progress, expected) in [
        (
            "ALTER TABLE counted ALTER v TYPE bigint USING gate(k)",
            "SELECT concat_ws(' ', relid::regclass, heap_tuples_scanned >= 2900) FROM pg_stat_progress_cluster",
            "counted t",
        ),
        (
            "CREATE INDEX counted_gate ON counted (gate(k))",
            "SELECT concat_ws(' ', relid::regclass, phase, blocks_done BETWEEN 2900 AND 3002) FROM pg_stat_progress_create_index",
            "counted building index: scanning table t",
        ),
    ] {
        ok(reader, "SELECT pg_advisory_lock(1)")?;
        let running = begin(Raw::connect(port_of(2))?, command);
        until(reader, progress, expected)?;
        ok(reader, "SELECT pg_advisory_unlock(1)")?;
        let (_, outcome) = end(running)?;
        ensure!(outcome.code.is_empty(), "{command}: {outcome:?}");
    }
    Ok(())
}

fn slow_statements_are_logged(cluster: &LocalCluster) -> Result<()> {
    let mut client = connect(2, "root")?;
    ok(&mut client, "SET log_min_duration_statement = '1h'")?;
    ok(&mut client, "SELECT 'too fast'")?;
    ok(&mut client, "SET log_min_duration_statement = 0")?;
    ok(&mut client, "ALTER ROLE onlooker PASSWORD 'hunter3'")?;
    ok(&mut client, "SET log_min_duration_statement = 20; SELECT pg_sleep(0.02), 'two\nlines'")?;
    wait_until("the slow statement is logged", LONG, || cluster.log(2).contains(r"'two\nlines'"))?;
    let log = cluster.log(2);
    ensure!(log.contains("ALTER ROLE onlooker PASSWORD") && !log.contains("hunter3") && !log.contains("too fast"), "{log}");
    Ok(())
}

fn ranges_are_named(reader: &mut Client) -> Result<()> {
    ok(reader, "CREATE TABLE named (a int, b text, PRIMARY KEY (a, b))")?;
    ok(reader, "ALTER TABLE named SPLIT AT VALUES (5, 'it''s')")?;
    let expected = ["public.named", "named_pkey", "/Table/public.named/named_pkey/5/'it''s'"].map(|cell| Some(cell.to_owned()));
    let has_range = |client: &mut Client| {
        client.simple("SHOW RANGES FROM TABLE named").is_ok_and(|answer| answer.rows.iter().any(|row| row[6..9] == expected))
    };
    wait_until("the new range is named", LONG, || has_range(reader)).map(drop)
}

fn a_stopped_node_is_named_in_a_warning(cluster: &LocalCluster, reader: &mut Client) -> Result<()> {
    cluster.act("pause", 3)?;
    let is_warned = |client: &mut Client| {
        let heard = client.overheard("SELECT count(*) FROM meridian_statement_statistics");
        let names_node = |text: &str| text.contains("statistics of node ") && text.contains(" are not available");
        heard.is_ok_and(|(answer, notices)| answer.error.is_none() && notices.iter().any(|(_, text)| names_node(text)))
    };
    let warned = wait_until("the warning", LONG, || is_warned(reader));
    cluster.act("resume", 3)?;
    warned.map(drop)
}
