//! Oversized statements and many hungry sessions on a node with the smallest memory budget.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::process::{Scratch, Server, metric, wait_until};
use meridian_tests::wire::{Raw, query};

const BUDGET_MIB: u64 = 256;
/// The code of an unoptimised build, which the budget does not allow for.
const DEBUG_CODE_MIB: u64 = 128;
/// A node that takes more is killed, so that a failure does not exhaust the machine.
const CAP_MIB: u64 = 2048;

fn peak_mib(pid: u32) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).context("the node has ended")?;
    Ok(peak.trim().trim_end_matches(" kB").parse::<u64>()? >> 10)
}

/// Runs `test` against a new node, given its SQL and HTTP ports, and checks that the node stayed within its budget.
fn within_budget(name: &str, offset: u16, test: impl FnOnce(u16, u16) -> Result<()>) -> Result<()> {
    struct Done<'a>(&'a AtomicBool);
    impl Drop for Done<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let scratch = Scratch::new(name)?;
    let (mut server, port): (Server, u16) = super::node(&scratch, offset, &[("--memory-mib", &BUDGET_MIB.to_string())])?;
    let (pid, http, done) = (server.pid(), server.http_port(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !done.load(Ordering::Relaxed) {
                if peak_mib(pid).is_ok_and(|peak| peak > CAP_MIB) {
                    return server.kill();
                }
                std::thread::sleep(Duration::from_millis(10));
            }
            Ok(())
        });
        let _done = Done(&done);
        test(port, http)
    })?;
    let peak = peak_mib(pid)?;
    ensure!(peak < BUDGET_MIB + DEBUG_CODE_MIB, "the node took {peak} MiB");
    Ok(())
}

fn connect(port: u16) -> Result<Client> {
    Ok(Client::connect(port, "root", "defaultdb")?)
}

/// The SQLSTATE of a statement that fails; otherwise its first value, if any.
fn outcome(client: &mut Client, sql: &str) -> Result<String> {
    let answer = client.simple(sql).with_context(|| format!("{sql:.200}"))?;
    Ok(match answer.error {
        Some(error) => error.sqlstate,
        None => answer.rows.into_iter().flatten().next().flatten().unwrap_or_default(),
    })
}

fn expect(client: &mut Client, sql: &str, expected: &str) -> Result<()> {
    let found = outcome(client, sql)?;
    ensure!(found == expected, "{sql:.200}: expected {expected:?}, found {found:.200?}");
    Ok(())
}

#[test]
fn oversized_statements() -> Result<()> {
    let rows = format!("{}'a b'{}", "row(".repeat(40), ")".repeat(40));
    let wide = "(SELECT repeat('x', 1000000) || g AS x FROM generate_series(1, 300) g OFFSET 0) wide";
    let corpus: &[(&str, &str)] = &[
        ("CREATE TABLE t (a int[], j jsonb); INSERT INTO t VALUES ('{1}', '[]')", ""),
        ("UPDATE t SET a[130000000] = 1", "54000"),
        ("UPDATE t SET a[-30000000] = 1", "53200"),
        ("UPDATE t SET j[130000000] = '1'", "54000"),
        ("UPDATE t SET j[20000000] = '1'", "53200"),
        ("SELECT repeat('x', 1000000000)", "53200"),
        ("SELECT lpad('x', 200000000)", "53200"),
        ("SELECT format('%1000000000s', 'x')", "53200"),
        ("SELECT string_to_array(repeat('x', 10000000), NULL)", "53200"),
        ("SELECT array_fill(1, ARRAY[40000000])", "53200"),
        ("SELECT array_fill(repeat('x', 1000000), ARRAY[2000])", "54000"),
        ("SELECT array_to_string(array_fill(1, ARRAY[2000]), repeat('x', 1000000))", "54000"),
        ("SELECT replace(repeat('x', 1000), 'x', repeat('y', 1000000))", "53200"),
        ("SELECT regexp_replace(repeat('x', 50000), '.+', repeat('\\&', 50000))", "53200"),
        ("SELECT to_char(now(), repeat('Month', 2000000))", "53200"),
        ("SELECT string_agg(repeat('x', 1000000), '') FROM generate_series(1, 1000)", "53200"),
        ("SELECT jsonb_pretty((repeat('[', 9000) || repeat(']', 9000))::jsonb)", "53200"),
        ("SELECT repeat('9', 1000000)::numeric", "22003"),
        ("SELECT ('0.' || repeat('9', 1000000))::numeric", "22003"),
        (&format!("SELECT {rows}"), "54000"),
        (&format!("SELECT {rows}::text"), "54000"),
        (&format!("SELECT concat({rows})"), "54000"),
        (&format!("SELECT {}1{}", "row(".repeat(40), ")::text".repeat(40)), "54000"),
        (&format!("SELECT length({}1{})", "row(".repeat(22), ")::text".repeat(22)), "4194347"),
        (&format!("SELECT length(to_json({rows})::text)"), "285"),
        (
            "DO $$ DECLARE j jsonb := to_jsonb(repeat('x', 100000)); BEGIN FOR n IN 1..40 LOOP j := jsonb_set('[0]', '{0}', j) || jsonb_build_array(j); END LOOP; END $$",
            "53200",
        ),
        (&format!("SELECT sum(octet_length(x)) FROM {wide}"), "300000792"),
        ("SELECT octet_length(max(repeat('x', 1000000) || g)) FROM generate_series(1, 300) g", "1000002"),
    ];
    within_budget("oversized", 352, |port, _| {
        let mut client = connect(port)?;
        corpus.iter().try_for_each(|(sql, expected)| expect(&mut client, sql, expected))?;
        let copied = Raw::connect(port)?.outcome(&query(format!("COPY (SELECT {rows}) TO STDOUT").as_bytes()))?;
        ensure!(copied.code == "54000", "{copied:?}");
        // Above the limit of a message, and above the memory of the node. The connection survives both.
        let mut raw = Raw::connect(port)?;
        for (mib, code) in [(300_u32, "54000"), (100, "53200")] {
            raw.send(&[b"Q".as_slice(), &((mib << 20) + 5).to_be_bytes()].concat())?;
            let blanks = vec![b' '; 1 << 20];
            (0..mib).try_for_each(|_| raw.send(&blanks))?;
            let refused = raw.outcome(b"\0")?;
            ensure!(refused.code == code && !refused.closed, "{mib} MiB: {refused:?}");
            ensure!(raw.outcome(&query(b"SELECT 1"))?.rows == 1);
        }
        Ok(())
    })
}

#[test]
fn sessions_share_the_budget() -> Result<()> {
    within_budget("shared-memory", 354, |port, http| {
        let figure = |name: &str| metric(http, &format!("meridian_{name}")).with_context(|| name.to_owned());
        let mut client = connect(port)?;
        expect(&mut client, "CREATE TABLE t (a int, b text)", "")?;
        ensure!(figure("memory_budget_bytes")? == BUDGET_MIB << 20 && figure("process_resident_memory_bytes")? > 0);

        // Eight open sorts of 40 MB, each within work_mem: they spill.
        let sort =
            "BEGIN; DECLARE c NO SCROLL CURSOR FOR SELECT g FROM generate_series(1, 400) g ORDER BY g || repeat('x', 100000); FETCH c";
        let mut sessions = (0..8).map(|_| connect(port)).collect::<Result<Vec<_>>>()?;
        sessions.iter_mut().try_for_each(|session| expect(session, sort, "100"))?;
        ensure!(figure("sql_memory_bytes")? <= figure("sql_memory_limit_bytes")?);
        sessions.iter_mut().try_for_each(|session| expect(session, "ROLLBACK", ""))?;

        // Open transactions of 12 MB: the first two fit, and small ones still run.
        let write =
            &format!("BEGIN; INSERT INTO t SELECT g, {} FROM generate_series(1, 120) g", meridian_tests::incompressible_text(100_000));
        let outcomes = sessions.iter_mut().take(4).map(|session| outcome(session, write)).collect::<Result<Vec<_>>>()?;
        ensure!(outcomes == ["", "", "53200", "53200"], "{outcomes:?}");
        expect(&mut client, "INSERT INTO t VALUES (0, 'small')", "")?;
        expect(&mut sessions[0], "COMMIT", "")?;
        sessions.iter_mut().try_for_each(|session| expect(session, "ROLLBACK", ""))?;
        expect(&mut client, "SELECT count(*) FROM t", "121")?;

        // A set that cannot spill takes 11/12 of the limit: new statements queue, can be cancelled there, and go on when it is released.
        let texts = figure("sql_memory_limit_bytes")? / 12 * 11 / 10_000;
        let set = format!("SELECT octet_length(unnest(array_fill(repeat('x', 10000), ARRAY[{texts}])))");
        expect(&mut sessions[0], &format!("BEGIN; DECLARE c NO SCROLL CURSOR FOR {set}; FETCH c"), "10000")?;
        let report = "SELECT count(DISTINCT a) FROM t";
        expect(&mut client, "SET statement_timeout = '100ms'", "")?;
        // On a busy machine the statement can time out before it reaches the queue.
        let deadline = Instant::now() + Duration::from_secs(20);
        let waits_before = figure("sql_memory_waits_total")?;
        while figure("sql_memory_waits_total")? == waits_before {
            ensure!(Instant::now() < deadline, "no statement has queued");
            expect(&mut client, report, "57014")?;
        }
        let waits_before = figure("sql_memory_waits_total")?;
        expect(&mut sessions[1], "SELECT 1", "1")?;
        std::thread::scope(|scope| {
            let (holder, others) = sessions.split_at_mut(1);
            let waiter = scope.spawn(|| expect(&mut others[0], report, "121"));
            wait_until("a statement queues", Duration::from_secs(20), || {
                figure("sql_memory_waits_total").is_ok_and(|waits| waits > waits_before)
            })?;
            expect(&mut holder[0], "ROLLBACK", "")?;
            waiter.join().map_err(|_| anyhow::anyhow!("the waiting thread panicked"))?
        })?;
        wait_until("all memory is given back", Duration::from_secs(20), || figure("sql_memory_bytes").is_ok_and(|bytes| bytes == 0))
            .map(drop)
    })
}

#[test]
fn many_sessions_stay_within_the_budget() -> Result<()> {
    within_budget("many-sessions", 358, |port, _| {
        let mut client = connect(port)?;
        expect(&mut client, "CREATE TABLE t AS SELECT g AS id, md5(g::text) AS s FROM generate_series(1, 10000) g; ANALYZE t", "")?;
        let mut sessions = (0..80).map(|_| connect(port)).collect::<Result<Vec<_>>>()?;

        // Idle sessions keep neither a long message nor many compiled routines.
        let long = format!("SELECT length('{}')", "x".repeat(3_000_000));
        sessions.iter_mut().try_for_each(|session| expect(session, &long, "3000000"))?;
        let body = "SELECT id + x INTO x FROM t LIMIT 1;".repeat(200);
        expect(
            &mut client,
            &format!("CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$ DECLARE x int; BEGIN {body} RETURN 1; END $$"),
            "",
        )?;
        sessions.iter_mut().try_for_each(|session| expect(session, "SELECT f()", "1"))?;

        // The last report waits for all others.
        sessions.iter().try_for_each(|session| session.set_read_timeout(Duration::from_secs(300)))?;
        // Together these reports need several times the budget. The planner underestimates the second, so that one runs out of memory and runs again.
        let report = "SELECT jsonb_array_length(jsonb_agg(t ORDER BY s)) FROM t";
        for report in [report, &format!("{report} WHERE id + 0 = id AND id * 1 = id")] {
            std::thread::scope(|scope| {
                let reports: Vec<_> = sessions.iter_mut().map(|session| scope.spawn(|| expect(session, report, "10000"))).collect();
                expect(&mut client, "SELECT 1", "1")?;
                reports.into_iter().try_for_each(|report| report.join().map_err(|_| anyhow::anyhow!("a report's thread panicked"))?)
            })?;
        }
        expect(&mut client, &"SELECT;".repeat(20_000), "")
    })
}

/// The syntax trees of these statements need twice the budget.
#[test]
fn prepared_statements_of_idle_sessions_are_evicted() -> Result<()> {
    within_budget("prepared-statements", 358, |port, _| {
        let mut sessions = (0..20).map(|_| connect(port)).collect::<Result<Vec<_>>>()?;
        let zeros = ",0".repeat(3000);
        for (number, session) in sessions.iter_mut().enumerate() {
            (0..30)
                .try_for_each(|name| expect(session, &format!("PREPARE p{name} AS SELECT (ARRAY[{number}{zeros}])[1] AS c{name}"), ""))?;
        }
        expect(&mut connect(port)?, "SELECT count(DISTINCT md5(g::text)) FROM generate_series(1, 50000) g", "50000")?;
        sessions.iter_mut().enumerate().try_for_each(|(number, session)| expect(session, "EXECUTE p0", &number.to_string()))
    })
}

#[test]
fn clients_that_do_not_read_hold_a_batch_each() -> Result<()> {
    within_budget("unread-results", 358, |port, http| {
        let mut client = connect(port)?;
        expect(
            &mut client,
            "CREATE TABLE t AS SELECT g AS id, repeat(md5(g::text), 60) AS s FROM generate_series(1, 15000) g; ANALYZE t",
            "",
        )?;
        let mut stalled = (0..10).map(|_| Raw::connect(port)).collect::<Result<Vec<_>, _>>()?;
        stalled.iter_mut().try_for_each(|session| session.send(&query(b"TABLE t")))?;
        let waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'ClientWrite' AND query = 'TABLE t'";
        wait_until("the clients' sockets are full", Duration::from_secs(60), || expect(&mut client, waiting, "10").is_ok())?;
        // Each result has 29 MB.
        let heap_mib = (metric(http, "meridian_memory_heap_bytes").context("the heap's size")? as u64) >> 20;
        ensure!(heap_mib < 100, "the heap has {heap_mib} MiB");
        expect(&mut client, "SELECT count(*) FROM t", "15000")
    })
}

#[test]
fn a_body_with_many_variables_takes_memory_in_proportion() -> Result<()> {
    within_budget("many-variables", 358, |port, _| {
        let each = |pattern: &str| (1..=2000).map(|n| pattern.replace('#', &n.to_string())).collect::<String>();
        expect(&mut connect(port)?, &format!("DO $$ DECLARE {} BEGIN {} END $$", each("v# int;"), each("v# := #;")), "")
    })
}

#[test]
fn deep_values_can_be_read_indexed_compared_and_deleted() -> Result<()> {
    let nested = |depth: usize| format!("(repeat('{{\"a\":[', {0}) || '1' || repeat(']}}', {0}))::jsonb", depth / 2);
    let (deepest, terms) = (nested(10_000), |count: usize| format!("(repeat('a & ', {count}) || 'b')::tsquery"));
    let corpus: &[(&str, &str)] = &[
        ("CREATE TABLE t (id int PRIMARY KEY, j jsonb, q tsquery); CREATE INDEX ON t (j); CREATE INDEX ON t USING gin (j)", ""),
        (&format!("INSERT INTO t VALUES (1, {deepest}, {}), (2, {}, NULL)", terms(10_000), nested(2000)), ""),
        ("SELECT length(j::text) FROM t ORDER BY j DESC", "45001"),
        ("SELECT count(DISTINCT j) FROM t", "2"),
        (&format!("SELECT id FROM t WHERE j = {deepest}"), "1"),
        (&format!("SELECT id FROM t WHERE j @> {deepest}"), "1"),
        ("SELECT bool_and(jsonb_strip_nulls(j) = j::text::jsonb AND j @? 'strict $.** ? (@ == 1)') FROM t", "t"),
        ("SELECT numnode(q) FROM t WHERE 'a b'::tsvector @@ q", "20001"),
        ("SELECT jsonb_build_array(j) FROM t", "54001"),
        ("SELECT jsonb_agg(j) FROM t", "54001"),
        ("SELECT jsonb_set('[0]', '{0}', j) FROM t", "54001"),
        ("SELECT j || '1' FROM t", "54001"),
        ("SELECT q && q FROM t", "54001"),
        (&format!("SELECT {}", terms(100_000)), "54001"),
        ("WITH RECURSIVE r(n, v) AS (SELECT 1, row(1) UNION ALL SELECT n + 1, row(v) FROM r) SELECT count(v) FROM r", "54001"),
        ("DELETE FROM t", ""),
        ("SELECT count(*) FROM t", "0"),
    ];
    within_budget("deep-values", 356, |port, _| {
        let mut client = connect(port)?;
        corpus.iter().try_for_each(|(sql, expected)| expect(&mut client, sql, expected))
    })
}
