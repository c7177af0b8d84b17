//! Who may change each setting, and the settings that promise a log or privacy.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::differential::servers::{DATABASE, Meridian, Postgres, USER};
use meridian_tests::process::{Scratch, Server, ServerOptions, port, wait_until};
use meridian_tests::wire::{self, Answer, Raw};
use serde_json::Value;

use super::SOON;

/// The rows of a statement that must succeed. NULL is the empty text.
fn rows(client: &mut Client, sql: &str) -> Result<Vec<Vec<String>>> {
    let answer = client.simple(sql)?;
    ensure!(answer.error.is_none(), "{sql}: {:?}", answer.error);
    Ok(answer.rows.into_iter().map(|row| row.into_iter().map(Option::unwrap_or_default).collect()).collect())
}

fn sqlstate(client: &mut Client, sql: &str) -> Result<String> {
    Ok(client.simple(sql)?.error.map(|error| error.sqlstate).unwrap_or_default())
}

#[test]
fn every_setting_has_the_context_of_postgresql() -> Result<()> {
    let (postgres, meridian) = (Postgres::start()?, Meridian::start()?);
    let open = |port: u16| -> Result<(BTreeMap<String, String>, Client)> {
        let mut root = Client::connect(port, USER, DATABASE)?;
        // PostgreSQL checks the right to remove a value only if the role has any.
        rows(&mut root, "CREATE ROLE plain LOGIN; ALTER ROLE plain SET app.kept = 1")?;
        let contexts = rows(&mut root, "SELECT name, context FROM pg_settings")?;
        Ok((contexts.into_iter().map(|row| (row[0].clone(), row[1].clone())).collect(), Client::connect(port, "plain", DATABASE)?))
    };
    let (their_contexts, mut theirs) = open(postgres.port)?;
    let (our_contexts, mut ours) = open(meridian.port)?;
    let shared: Vec<&String> = our_contexts.keys().filter(|name| their_contexts.contains_key(*name)).collect();
    ensure!(shared.len() > 150, "only {} settings are compared", shared.len());
    for name in shared {
        assert_eq!(our_contexts[name], their_contexts[name], "{name}");
        for sql in [format!("RESET {name}"), format!("ALTER ROLE plain RESET {name}")] {
            let refusals = [sqlstate(&mut ours, &sql)?, sqlstate(&mut theirs, &sql)?].map(|code| !code.is_empty());
            // The owner of a database may choose its `autovacuum…` here, so no role needs a right to remove such a value.
            let is_own_rule = name.starts_with("autovacuum") && sql.starts_with("ALTER");
            ensure!(is_own_rule || refusals[0] == refusals[1], "{sql}: refused here and there: {refusals:?}");
        }
    }
    Ok(())
}

#[test]
fn a_startup_option_needs_the_right_to_set_it() -> Result<()> {
    let meridian = Meridian::start()?;
    rows(&mut Client::connect(meridian.port, USER, DATABASE)?, "CREATE ROLE plain LOGIN")?;
    for (user, option, refusal) in [
        ("plain", "temp_file_limit=-1", Some("42501")),
        ("plain", "work_mem=1MB", None),
        (USER, "temp_file_limit=-1", None),
        (USER, "autovacuum=off", Some("55P02")),
    ] {
        let mut raw = Raw::dial(meridian.port)?;
        raw.send(&wire::startup(196_608, &[("user", user), ("database", DATABASE), ("options", &format!("-c {option}"))]))?;
        let found =
            raw.until_ready()?.into_iter().find_map(|answer| if let Answer::Error(_, code, _) = answer { Some(code) } else { None });
        assert_eq!(found.as_deref(), refusal, "{user} with {option}");
    }
    Ok(())
}

struct Node {
    server: Server,
    port: u16,
    _scratch: Scratch,
}

impl Node {
    fn start(name: &str, port: u16) -> Result<Node> {
        let scratch = Scratch::new(name)?;
        Ok(Node { server: Server::start_ready(ServerOptions::single(scratch.path(), port))?, port, _scratch: scratch })
    }

    fn client(&self) -> Result<Client> {
        Ok(Client::connect(self.port, USER, DATABASE)?)
    }

    fn lines(&self, message: &str) -> Vec<Value> {
        let log = self.server.log();
        log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()).filter(|line| line["message"] == message).collect()
    }

    /// The first line with this message, once the log has one.
    fn line(&self, message: &str) -> Result<Value> {
        wait_until(message, SOON, || !self.lines(message).is_empty())?;
        self.lines(message).into_iter().next().context("the line is gone")
    }
}

#[test]
fn log_statement_logs_the_statements_of_its_kind() -> Result<()> {
    let node = Node::start("log-statement", port(690))?;
    let mut client = node.client()?;
    let mut expected = Vec::new();
    let mut run = |sql: &str, logged: &[&str]| {
        expected.extend(logged.iter().map(|text| (*text).to_owned()));
        rows(&mut client, sql).map(drop)
    };
    run("SET log_statement = ddl", &[])?;
    run("CREATE TABLE t (a int); INSERT INTO t VALUES (0); TRUNCATE t", &["CREATE TABLE t (a int)"])?;
    run("CREATE ROLE r PASSWORD 'secret'", &["CREATE ROLE r PASSWORD '********'"])?;
    run("SET log_statement = mod", &[])?;
    // A repeated text is not parsed again.
    for n in 1..6 {
        let insert = format!("INSERT INTO t VALUES ({n})");
        run(&insert, &[&insert])?;
        run("SELECT count(*) FROM t", &[])?;
    }
    run("PREPARE p AS DELETE FROM t; EXECUTE p; EXPLAIN DELETE FROM t", &["PREPARE p AS DELETE FROM t", "EXECUTE p"])?;
    run("SET log_statement = 'all'", &[])?;
    client.extended("SELECT $1::text", &[Some("parameter".to_owned())])?;
    expected.push("SELECT $1::text".to_owned());

    wait_until("the last statement", SOON, || node.server.log().contains("SELECT $1::text"))?;
    let lines = node.lines("statement");
    assert_eq!(lines.iter().filter_map(|line| line["statement"].as_str()).collect::<Vec<_>>(), expected);
    Ok(())
}

#[test]
fn errors_messages_durations_and_temporary_files_are_logged_on_request() -> Result<()> {
    let node = Node::start("log-messages", port(692))?;
    let mut client = node.client()?;
    assert_eq!(sqlstate(&mut client, "SELECT 'unlogged'::int")?, "22P02");
    rows(&mut client, "DO $$ BEGIN RAISE WARNING 'quiet'; RAISE LOG 'raised'; END $$")?;
    rows(&mut client, "SET log_min_messages = error")?;
    assert_eq!(sqlstate(&mut client, "SELECT 1 / 0")?, "22012");
    rows(&mut client, "SET log_min_error_statement = panic")?;
    assert_eq!(sqlstate(&mut client, "SELECT 2 / 0")?, "22012");
    rows(&mut client, "SET log_temp_files = 0; SET work_mem = '64kB'")?;
    let sort = "SELECT count(*) FROM (SELECT md5(g::text) FROM generate_series(1, 20000) g ORDER BY 1 OFFSET 1) s";
    rows(&mut client, sort)?;
    rows(&mut client, "SET log_duration = on")?;

    assert_eq!(node.line("statement duration")?["statement"], Value::Null);
    assert_eq!(node.line("temporary file")?["statement"], sort);
    let lines = node.lines("session message");
    assert_eq!(lines.iter().map(|line| &line["text"]).collect::<Vec<_>>(), ["raised", "division by zero", "division by zero"]);
    assert_eq!(lines[1]["statement"], "SELECT 1 / 0");
    assert_eq!(lines[2]["statement"], Value::Null);
    Ok(())
}

#[test]
fn a_lock_wait_is_logged_while_it_lasts_and_when_it_ends() -> Result<()> {
    let node = Node::start("log-lock-waits", port(694))?;
    let (mut holder, mut waiter) = (node.client()?, node.client()?);
    rows(&mut holder, "CREATE TABLE t (a int PRIMARY KEY); INSERT INTO t VALUES (1)")?;
    let pid = rows(&mut holder, "BEGIN; SELECT pg_backend_pid() FROM t FOR UPDATE")?.concat().concat();
    rows(&mut waiter, "SET log_lock_waits = on; SET log_lock_failures = on")?;
    assert_eq!(sqlstate(&mut waiter, "SELECT FROM t FOR UPDATE NOWAIT")?, "55P03");
    assert_eq!(node.line("session message")?["sqlstate"], "55P03");

    let waiting = std::thread::spawn(move || rows(&mut waiter, "DELETE FROM t"));
    let line = node.line("still waiting for a lock")?;
    assert_eq!(line["statement"], "DELETE FROM t");
    assert_eq!(line["blocked_by"], format!("[{pid}]"));
    rows(&mut holder, "COMMIT")?;
    waiting.join().expect("the waiter does not panic")?;
    wait_until("the end of the wait", SOON, || node.lines("waited for locks").iter().any(|line| line["statement"] == "DELETE FROM t"))?;
    Ok(())
}

#[test]
fn statistics_follow_their_settings_and_refuse_what_they_do_not_count() -> Result<()> {
    let meridian = Meridian::start()?;
    let (mut client, mut other) = (Client::connect(meridian.port, USER, DATABASE)?, Client::connect(meridian.port, USER, DATABASE)?);
    rows(&mut client, "CREATE EXTENSION pg_stat_statements; CREATE TABLE t (a int)")?;
    for setting in ["pg_stat_statements.track = none", "compute_query_id = off"] {
        rows(&mut client, &format!("SET {setting}; SELECT 1 AS untracked; RESET ALL"))?;
    }
    rows(&mut client, "SET pg_stat_statements.track_utility = off; COMMENT ON TABLE t IS 'untracked'; SELECT 1 AS tracked")?;
    assert_eq!(rows(&mut other, "SELECT query FROM pg_stat_statements WHERE query LIKE '%tracked%'")?, [["SELECT $1 AS tracked"]]);

    let inserted = "SELECT n_tup_ins FROM pg_stat_user_tables WHERE relname = 't'";
    assert_eq!(rows(&mut client, &format!("SET stats_fetch_consistency = cache; BEGIN; {inserted}"))?, [["0"]]);
    rows(&mut other, "INSERT INTO t VALUES (1)")?;
    assert_eq!(rows(&mut client, inserted)?, [["0"]]);
    assert_eq!(rows(&mut client, &format!("COMMIT; {inserted}"))?, [["1"]]);

    for setting in ["track_functions = 'all'", "track_counts = off", "log_planner_stats = on", "pg_stat_statements.track = 'all'"] {
        assert_eq!(sqlstate(&mut client, &format!("SET {setting}"))?, "0A000", "{setting}");
    }
    assert_eq!(sqlstate(&mut client, "ALTER SYSTEM SET cron.host = 'elsewhere'")?, "0A000");
    assert_eq!(sqlstate(&mut client, "ALTER SYSTEM SET cron.use_background_workers = off")?, "0A000");
    assert_eq!(sqlstate(&mut client, "ALTER SYSTEM SET cron.database_name = 'other'")?, "55P02");
    assert_eq!(rows(&mut client, "SHOW cron.database_name")?, [[DATABASE]]);
    Ok(())
}

/// PostgreSQL 15 cannot be asked: it lacks the locale here, and its `RESET` skips the check.
#[test]
fn reset_keeps_a_transaction_read_only_and_lc_monetary_has_its_symbol() -> Result<()> {
    let meridian = Meridian::start()?;
    let mut client = Client::connect(meridian.port, USER, DATABASE)?;
    for sql in
        ["RESET transaction_read_only", "SET transaction_read_only TO DEFAULT", "SELECT set_config('transaction_read_only', NULL, true)"]
    {
        rows(&mut client, "BEGIN READ ONLY; SELECT 1")?;
        assert_eq!(sqlstate(&mut client, sql)?, "25001", "{sql}");
        rows(&mut client, "ROLLBACK")?;
    }
    assert_eq!(rows(&mut client, "SET lc_monetary = 'en_US.UTF-8'; SELECT to_char(12.5, 'FML99D00')")?, [["$12.50"]]);
    Ok(())
}
