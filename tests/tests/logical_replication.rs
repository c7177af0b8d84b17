//! Subscriptions, publications, `meridian changes` and `meridian migrate`, with a real PostgreSQL on the other side.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::differential::servers::{DATABASE, Meridian, Postgres, USER, postgres_bin};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, next_port, port, wait_until};
use serde_json::{Value, json};

const PATIENCE: Duration = Duration::from_secs(90);

/// A server by its port. Each call connects anew, so the server may have been restarted.
#[derive(Clone, Copy)]
pub(crate) struct At(pub u16);

impl At {
    pub(crate) fn url(self) -> String {
        format!("postgresql://{USER}@127.0.0.1:{}/{DATABASE}", self.0)
    }

    /// The rows, with `|` between values and a blank between rows; or the SQLSTATE.
    pub(crate) fn ask(self, sql: &str) -> Result<String> {
        ask(&mut Client::connect(self.0, USER, DATABASE)?, sql)
    }

    pub(crate) fn run(self, sql: &str) -> Result<()> {
        let answer = Client::connect(self.0, USER, DATABASE)?.simple(sql)?;
        ensure!(answer.error.is_none(), "{sql}: {:?}", answer.error);
        Ok(())
    }

    pub(crate) fn wait_for(self, sql: &str, expected: &str) -> Result<()> {
        let has = || self.ask(sql).is_ok_and(|answer| answer.contains(expected));
        if wait_until(sql, PATIENCE, has).is_err() {
            bail!("{sql}: {:?} instead of {expected}; {:?}", self.ask(sql), self.ask("SHOW SUBSCRIPTIONS"));
        }
        Ok(())
    }

    fn subscribe_to(self, publisher: At) -> Result<()> {
        publisher.run("CREATE PUBLICATION p FOR ALL TABLES")?;
        self.run(&format!("CREATE SUBSCRIPTION s CONNECTION '{}' PUBLICATION p", publisher.url()))
    }

    fn wait_until_equal(self, other: At, tables: &[&str]) -> Result<()> {
        tables.iter().try_for_each(|table| {
            let checksum = format!("SELECT count(*), md5(coalesce(string_agg(md5(t::text), '' ORDER BY md5(t::text)), '')) FROM {table} t");
            self.wait_for(&checksum, &other.ask(&checksum)?)
        })
    }

    pub(crate) fn meridian(self, arguments: &[&str]) -> Result<(bool, String)> {
        let output = Command::new(binary()).args(arguments).args(["--url", &self.url()]).stdin(Stdio::null()).output()?;
        Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
    }

    /// The lines of `meridian changes` up to now.
    pub(crate) fn changes(self, flags: &[&str]) -> Result<Vec<Value>> {
        let until = self.ask("SELECT pg_current_wal_lsn()")?;
        let (is_done, output) = self.meridian(&[&["changes", "--until", &until], flags].concat())?;
        ensure!(is_done, "{output}");
        Ok(output.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
    }
}

pub(crate) fn ask(client: &mut Client, sql: &str) -> Result<String> {
    let answer = client.simple(sql)?;
    let row = |row: &Vec<Option<String>>| row.iter().map(|value| value.as_deref().unwrap_or("NULL")).collect::<Vec<_>>().join("|");
    Ok(answer.error.map_or_else(|| answer.rows.iter().map(row).collect::<Vec<_>>().join(" "), |error| error.sqlstate))
}

pub(crate) fn logical_postgres() -> Result<Postgres> {
    let postgres = Postgres::start()?;
    for setting in ["wal_level = logical", "wal_retrieve_retry_interval = '200ms'"] {
        At(postgres.port).run(&format!("ALTER SYSTEM SET {setting}"))?;
    }
    postgres.crash_and_restart().map(|()| postgres)
}

pub(crate) fn program(name: &str) -> Command {
    Command::new(postgres_bin().join(name))
}

const SCHEMA: &str = "CREATE TYPE mood AS ENUM ('low', 'high');
    CREATE TABLE docs (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, place int UNIQUE, body text, m mood, tags text[], at timestamptz,
        twice int GENERATED ALWAYS AS (place * 2) STORED);
    CREATE TABLE notes (id text PRIMARY KEY, doc int REFERENCES docs, n numeric);
    CREATE TABLE heap (a int, j json, f float8); ALTER TABLE heap REPLICA IDENTITY FULL;
    CREATE TABLE parts (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
    CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (10); CREATE TABLE high PARTITION OF parts DEFAULT";

const BEFORE: &str =
    "INSERT INTO docs (place, body, m, tags, at) SELECT g, (SELECT string_agg(md5(g || '/' || i), '') FROM generate_series(1, 9000) i),
        'low', ARRAY['a b', NULL, E'\\t\\\\'], '2024-02-29 12:00:00.123456+05' FROM generate_series(1, 4) g;
    INSERT INTO notes VALUES ('é', 1, 1.50); INSERT INTO heap VALUES (1, '{}', 0.1), (1, '{}', 0.1), (NULL, NULL, NULL);
    INSERT INTO parts VALUES (1, 'a'), (2, 'b'), (11, 'c')";

const CHANGES: [&str; 8] = [
    "UPDATE docs SET m = 'high' WHERE id = 1; UPDATE docs SET body = body || 'x' WHERE id = 2",
    "UPDATE docs SET place = -place; UPDATE docs SET place = 5 + place",
    "UPDATE notes SET id = 'moved'; INSERT INTO notes VALUES ('é', 2, 'NaN'); DELETE FROM docs WHERE id = 4",
    "UPDATE heap SET a = 2 WHERE ctid = (SELECT ctid FROM heap WHERE a = 1 LIMIT 1); DELETE FROM heap WHERE a IS NULL",
    "UPDATE parts SET id = 12 WHERE id = 1",
    "BEGIN; INSERT INTO parts VALUES (3, 'lost'); ROLLBACK",
    "INSERT INTO parts VALUES (4, 'truncated'); TRUNCATE low; INSERT INTO parts VALUES (5, 'kept')",
    "DELETE FROM parts WHERE id = 11; INSERT INTO parts VALUES (11, 'again'), (13, 'last')",
];

#[test]
fn every_kind_of_change_passes_from_postgresql_through_meridian_to_postgresql() -> Result<()> {
    let servers = (logical_postgres()?, Meridian::start()?, logical_postgres()?);
    let (first, middle, last, tables) = (At(servers.0.port), At(servers.1.port), At(servers.2.port), ["docs", "notes", "heap", "parts"]);
    // PostgreSQL finds no row by a column without an equality.
    [first, middle].iter().try_for_each(|side| side.run(SCHEMA))?;
    last.run(&SCHEMA.replace("j json", "j jsonb").replace("ALWAYS AS IDENTITY", "BY DEFAULT AS IDENTITY"))?;
    first.run(BEFORE)?;
    middle.subscribe_to(first)?;
    middle.wait_until_equal(first, &tables)?;
    last.subscribe_to(middle)?;
    last.wait_for("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel", "t")?;
    CHANGES.iter().try_for_each(|change| first.run(change))?;
    [middle, last].iter().try_for_each(|side| side.wait_until_equal(first, &tables))?;

    // A rewrite of a table that another refers to, with a write in the same transaction.
    last.run("ALTER TABLE docs ALTER at TYPE date")?;
    middle.run("BEGIN; UPDATE docs SET m = 'high'; ALTER TABLE docs ALTER at TYPE date; COMMIT")?;
    last.wait_until_equal(middle, &tables)?;
    last.run("DROP SUBSCRIPTION s")?;
    middle.run("DROP SUBSCRIPTION s")?;
    assert_eq!([first, middle].map(|side| side.ask("SELECT count(*) FROM pg_replication_slots").unwrap()), ["0", "0"]);
    Ok(())
}

#[test]
fn a_chain_under_pgbench_survives_kills_of_all_three() -> Result<()> {
    let (scratch, ends) = (Scratch::new("chain")?, [logical_postgres()?, logical_postgres()?]);
    let mut node = Server::start_ready(ServerOptions::single(scratch.path(), port(828)))?;
    let (first, middle, last) = (At(ends[0].port), At(port(828)), At(ends[1].port));
    for side in [first, middle, last] {
        ensure!(program("pgbench").args(["-q", "-i", "-I", "dtp", &side.url()]).stderr(Stdio::null()).status()?.success());
    }
    first.run(
        "INSERT INTO pgbench_accounts SELECT g, 1, 0, '' FROM generate_series(1, 100000, 20) g; INSERT INTO pgbench_branches VALUES (1, 0)",
    )?;
    first.run("INSERT INTO pgbench_tellers SELECT g, 1, 0 FROM generate_series(1, 10) g")?;
    let load = || program("pgbench").args(["-n", "-c2", "-R100", "-T3", &first.url()]).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    for round in 0..5 {
        let mut pgbench = load()?;
        std::thread::sleep(Duration::from_secs(1));
        match round {
            0 => middle.subscribe_to(first).and_then(|()| last.subscribe_to(middle))?,
            1 | 4 => node.kill().and_then(|()| node.restart()).and_then(|()| node.wait_ready(PATIENCE)).map(|_| ())?,
            _ => ends[round - 2].crash_and_restart()?,
        }
        pgbench.wait()?;
    }
    let tables = ["pgbench_history", "pgbench_accounts", "pgbench_tellers", "pgbench_branches"];
    ensure!(first.ask("SELECT count(*) > 500 FROM pgbench_history")? == "t");
    [middle, last].iter().try_for_each(|side| side.wait_until_equal(first, &tables))
}

#[test]
fn a_conflict_stops_a_subscription_and_names_its_row() -> Result<()> {
    let servers = (logical_postgres()?, Meridian::start()?);
    let (publisher, subscriber) = (At(servers.0.port), At(servers.1.port));
    [publisher, subscriber].iter().try_for_each(|side| side.run("CREATE TABLE t (id int PRIMARY KEY, v text)"))?;
    publisher.run("CREATE PUBLICATION p FOR TABLE t WHERE (id < 100); INSERT INTO t VALUES (1, 'a'), (100, 'filtered')")?;
    let create = format!("CREATE SUBSCRIPTION s CONNECTION '{}?password=hunter2' PUBLICATION p WITH (disable_on_error)", publisher.url());
    assert_eq!(subscriber.ask(&format!("CREATE ROLE plain; SET ROLE plain; {create}"))?, "42501");
    assert_eq!(subscriber.ask(&create.replace("PUBLICATION p", "PUBLICATION missing"))?, "42704");
    subscriber.run(&create)?;
    assert_eq!(subscriber.ask("SELECT subconninfo FROM pg_subscription")?, publisher.url());
    assert_eq!(subscriber.ask("SELECT count(*) FROM pg_db_role_setting")?, "0");
    subscriber.wait_for("TABLE t", "1|a")?;
    subscriber.run("INSERT INTO t VALUES (7, 'local')")?;
    ["(2, 'b')", "(7, 'remote'), (8, 'skipped')", "(9, 'c')"]
        .iter()
        .try_for_each(|rows| publisher.run(&format!("INSERT INTO t VALUES {rows}")))?;
    subscriber.wait_for("SHOW SUBSCRIPTIONS", "s|disabled")?;
    let status = subscriber.ask("SHOW SUBSCRIPTIONS")?;
    ensure!(status.contains("23505") && status.contains("(id)=(7)"), "{status}");
    assert_eq!(subscriber.ask("TABLE t ORDER BY id")?, "1|a 2|b 7|local");
    subscriber.run(&format!("ALTER SUBSCRIPTION s SKIP (lsn = '{}')", status.rsplit(' ').next().unwrap()))?;
    subscriber.run("ALTER SUBSCRIPTION s ENABLE")?;
    subscriber.wait_for("TABLE t ORDER BY id", "1|a 2|b 7|local 9|c")?;
    subscriber.wait_for("SHOW SUBSCRIPTIONS", "s|streaming")?;
    subscriber.run("DELETE FROM t WHERE id = 9")?;
    publisher.run("UPDATE t SET v = 'd' WHERE id = 9")?;
    subscriber.wait_for("SHOW SUBSCRIPTIONS", "was not found. Row (id)=(9)")
}

#[test]
fn identity_columns_are_updated_and_statement_triggers_do_not_fire() -> Result<()> {
    let servers = (logical_postgres()?, Meridian::start()?);
    let (publisher, subscriber) = (At(servers.0.port), At(servers.1.port));
    let schema = "CREATE TABLE a (k text PRIMARY KEY, id int GENERATED ALWAYS AS IDENTITY);
        CREATE TABLE b (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v text);
        CREATE TABLE c (k int PRIMARY KEY, id int GENERATED ALWAYS AS IDENTITY, v text UNIQUE)";
    [publisher, subscriber].iter().try_for_each(|side| side.run(schema))?;
    subscriber.run(
        "ALTER TABLE b ADD own serial; CREATE TABLE fired (operation text);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.fired VALUES (TG_OP); RETURN NULL; END';
        CREATE TRIGGER note AFTER UPDATE OR DELETE ON c EXECUTE FUNCTION note(); ALTER TABLE c ENABLE ALWAYS TRIGGER note",
    )?;
    subscriber.subscribe_to(publisher)?;
    subscriber.wait_for("SHOW SUBSCRIPTIONS", "s|streaming")?;
    publisher.run("INSERT INTO a VALUES ('k'); INSERT INTO b (v) VALUES ('v'); INSERT INTO c (k, v) VALUES (1, 'v')")?;
    publisher.run("UPDATE a SET id = DEFAULT; UPDATE b SET id = DEFAULT; UPDATE c SET id = DEFAULT; UPDATE c SET v = 'w'")?;
    subscriber.wait_for("SELECT *, (SELECT count(*) FROM fired) FROM a, b, c", "k|2|2|v|1|1|2|w|0")
}

#[test]
fn rows_that_a_schema_change_moves_are_not_published_twice() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    at.run(
        "CREATE TABLE heap (a int); CREATE TABLE keyed (id int PRIMARY KEY, a int); CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id);
        CREATE TABLE one PARTITION OF parts DEFAULT; CREATE PUBLICATION no_truncate FOR TABLE heap, keyed WITH (publish = 'insert, update, delete');
        CREATE PUBLICATION roots FOR TABLE parts WITH (publish_via_partition_root)",
    )?;
    let from = at.ask("SELECT pg_current_wal_lsn()")?;
    let statements = [
        "INSERT INTO heap VALUES (1); INSERT INTO keyed VALUES (1, 1); INSERT INTO parts VALUES (1)",
        "ALTER TABLE heap ALTER a TYPE text",
        "ALTER TABLE keyed ALTER a TYPE text; UPDATE keyed SET a = 'x'; INSERT INTO keyed VALUES (2, '2')",
        "TRUNCATE keyed; INSERT INTO keyed VALUES (1, '3')",
        "ALTER TABLE parts DETACH PARTITION one",
        "ALTER TABLE parts ATTACH PARTITION one DEFAULT; INSERT INTO parts VALUES (2)",
    ];
    statements.iter().try_for_each(|statement| at.run(statement))?;
    let rows = |flags: &[&str]| -> Result<String> {
        let lines = at.changes(&[&["--from", &from], flags].concat())?;
        let row = |line: &Value| format!("{} {} {}", line["op"], line["table"], line["row"]).replace('"', "");
        Ok(lines.iter().filter(|line| line["op"] != "commit").map(row).collect::<Vec<_>>().join(", "))
    };
    assert_eq!(rows(&["--publication", "no_truncate", "--table", "heap"])?, "insert heap {a:1}");
    let keyed = at.changes(&["--from", &from, "--publication", "no_truncate", "--table", "keyed"])?;
    let keyed: Vec<Value> = keyed.iter().filter(|line| line["op"] != "commit").map(|line| json!([line["op"], line["row"]["a"]])).collect();
    assert_eq!(json!(keyed), json!([["insert", 1], ["update", "x"], ["insert", "2"], ["insert", "3"]]));
    assert_eq!(rows(&["--publication", "roots"])?, "insert parts {id:1}, insert parts {id:2}");
    assert_eq!(rows(&["--table", "parts"])?, "insert parts {id:1}, insert parts {id:2}");
    ensure!(rows(&["--publication", "roots", "--table", "one"]).is_err_and(|error| error.to_string().contains("does not list")));
    Ok(())
}

/// What a publication gets of `transactions`, which run after `setup`. Each change has its operation, table, key and row.
fn published(at: At, setup: &str, publication: &str, transactions: &[&str]) -> Result<String> {
    at.run(&format!("DROP SCHEMA public CASCADE; CREATE SCHEMA public; DROP PUBLICATION IF EXISTS p; {setup}"))?;
    at.run(&format!("CREATE PUBLICATION p FOR {publication}"))?;
    let from = at.ask("SELECT pg_current_wal_lsn()")?;
    transactions.iter().try_for_each(|transaction| at.run(transaction))?;
    let lines = at.changes(&["--from", &from, "--publication", "p"])?;
    let change = |line: &Value| {
        let key = if line["op"] == "insert" { &Value::Null } else { &line["key"] };
        let parts = [&line["op"], &line["table"], key, &line["row"]].into_iter().filter(|part| !part.is_null());
        parts.map(|part| part.to_string().replace('"', "")).collect::<Vec<_>>().join(" ")
    };
    Ok(lines.iter().filter(|line| line["op"] != "commit").map(change).collect::<Vec<_>>().join(", "))
}

#[test]
fn a_new_primary_key_is_published_with_updates_and_a_replaced_row_without() -> Result<()> {
    let node = Meridian::start()?;
    let setup = "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0), (252, 0)";
    let transactions = [
        "UPDATE t SET id = 4 WHERE id = 1; DELETE FROM t WHERE id = 252",
        "DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (2, 1); UPDATE t SET v = 2 WHERE id = 4",
        "INSERT INTO t VALUES (5, 0); UPDATE t SET id = 6 WHERE id = 5",
    ];
    let with = |operations: &str| published(At(node.port), setup, &format!("TABLE t WITH (publish = '{operations}')"), &transactions);
    assert_eq!(
        with("insert, update")?,
        "delete t {id:1}, insert t {id:4,v:0}, update t {id:2} {id:2,v:1}, update t {id:4} {id:4,v:2}, insert t {id:6,v:0}"
    );
    assert_eq!(with("insert, delete")?, "delete t {id:252}, delete t {id:2}, insert t {id:2,v:1}, insert t {id:5,v:0}");

    let setup = "CREATE TABLE t (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO (10);
        CREATE TABLE high PARTITION OF t DEFAULT; INSERT INTO t VALUES (1), (2)";
    let moves = ["UPDATE t SET id = CASE id WHEN 1 THEN 3 ELSE 12 END"];
    assert_eq!(published(At(node.port), setup, "TABLE t WITH (publish = 'insert')", &moves)?, "insert high {id:12}");

    // The subscriber's unique index must be free for the first row.
    let setup = "CREATE TABLE t (id int PRIMARY KEY, v int UNIQUE); INSERT INTO t VALUES (1, 10), (2, 20)";
    let handover = ["UPDATE t SET v = 30 WHERE id = 2; UPDATE t SET v = 20 WHERE id = 1"];
    assert_eq!(
        published(At(node.port), setup, "TABLE t WITH (publish = 'insert, update')", &handover)?,
        "delete t {id:2}, update t {id:1} {id:1,v:20}, insert t {id:2,v:30}"
    );
    Ok(())
}

#[test]
fn a_publication_without_updates_has_the_inserts_and_deletes_beside_key_changes() -> Result<()> {
    let node = Meridian::start()?;
    let (table, rows) = ("CREATE TABLE t (id int PRIMARY KEY, v text)", "INSERT INTO t VALUES (1, 'a'), (2, 'b')");
    let changes = |setup: &str, steps: &str| {
        let step = |step: &str| match step.split_once(" to ") {
            Some((old, new)) => format!("UPDATE t SET id = {new} WHERE id = {old}"),
            None if step.starts_with('+') => format!("INSERT INTO t VALUES ({step}, 'new')"),
            None if step.starts_with('-') => format!("DELETE FROM t WHERE -id = {step}"),
            None => step.to_owned(),
        };
        let transaction = format!("BEGIN; {}; COMMIT", steps.split(", ").map(step).collect::<Vec<_>>().join("; "));
        published(At(node.port), &format!("{setup}; {rows}"), "TABLE t WITH (publish = 'insert, delete')", &[&transaction])
    };
    for (steps, expected) in [
        ("-1, +1, 1 to 11", "delete t {id:1}, insert t {id:1,v:new}"),
        ("-1, +1, 1 to 11, +1", "delete t {id:1}, insert t {id:1,v:new}, insert t {id:1,v:new}"),
        ("1 to 10, +1, 1 to 11", "insert t {id:1,v:new}"),
        ("1 to 10, -10, +10", "delete t {id:10}, insert t {id:10,v:new}"),
        ("+10, -10, 1 to 10", "insert t {id:10,v:new}, delete t {id:10}"),
        ("+0, id to id + 10", "insert t {id:0,v:new}"),
        ("-2, 1 to 2", "delete t {id:2}"),
        ("id to id - 1", ""),
        ("1 to 10, 2 to 1, 10 to 2", ""),
        ("SAVEPOINT s, +10, ROLLBACK TO s, 1 to 10, 10 to 11", ""),
    ] {
        assert_eq!(changes(table, steps)?, expected, "{steps}");
    }
    let partitioned = format!(
        "{table} PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO (100);
        CREATE TABLE high PARTITION OF t DEFAULT"
    );
    assert_eq!(
        changes(&partitioned, "-1, 2 to 101, 101 to 1, 1 to 5, 5 to 6")?,
        "delete low {id:1}, delete low {id:2}, insert low {id:1,v:b}, insert high {id:101,v:b}, delete high {id:101}"
    );
    Ok(())
}

#[test]
fn a_row_that_one_transaction_inserts_and_deletes_is_published() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    let setup = "CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'old'), (2, 'old');
        CREATE TABLE child (id int PRIMARY KEY REFERENCES t ON DELETE CASCADE)";
    let transactions = [
        "INSERT INTO t VALUES (251, 'a'); DELETE FROM t WHERE id = 251; INSERT INTO t VALUES (251, 'b'); UPDATE t SET v = 'c';
        DELETE FROM t WHERE id <> 2",
        "BEGIN; INSERT INTO t VALUES (3, 'a'); SAVEPOINT s; DELETE FROM t WHERE id = 3; ROLLBACK TO s; COMMIT",
        "INSERT INTO t VALUES (4); INSERT INTO child VALUES (4); MERGE INTO t USING (SELECT 4 n) s ON id = n WHEN MATCHED THEN DELETE",
    ];
    assert_eq!(
        published(at, setup, "ALL TABLES", &transactions)?,
        "delete t {id:1}, insert t {id:251,v:a}, delete t {id:251}, insert t {id:251,v:c}, delete t {id:251}, update t {id:2} {id:2,v:c}, \
        insert t {id:3,v:a}, insert t {id:4,v:null}, delete t {id:4}, insert child {id:4}, delete child {id:4}"
    );

    let transaction =
        "INSERT INTO t VALUES (3); DELETE FROM t; TRUNCATE t CASCADE; INSERT INTO t VALUES (1), (4); DELETE FROM t WHERE id = 1";
    assert_eq!(
        published(at, setup, "TABLE t", &[transaction])?,
        "truncate t, insert t {id:3,v:null}, delete t {id:3}, insert t {id:1,v:null}, delete t {id:1}, insert t {id:4,v:null}"
    );

    let transaction = "DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 'a'), (3, 'a');
        DELETE FROM t WHERE v = 'a'; INSERT INTO t VALUES (3, 'b')";
    assert_eq!(
        published(at, setup, "TABLE t", &[transaction])?,
        "delete t {id:1}, insert t {id:1,v:a}, delete t {id:1}, insert t {id:3,v:a}, delete t {id:3}, insert t {id:3,v:b}"
    );

    let large: String = (0..200_000).map(|n| format!("{n:x}")).collect();
    let transaction = format!(
        "INSERT INTO t VALUES (5, '{large}'), (6, '{large}'); DELETE FROM t WHERE id = 5; DELETE FROM t WHERE id > 5;
        INSERT INTO t VALUES (7, '{large}'); UPDATE t SET id = 8 WHERE id = 7"
    );
    let changes = published(at, setup, "TABLE t WITH (publish = 'insert')", &[&transaction])?;
    assert_eq!(changes.replace(&large, "large"), "insert t {id:5,v:large}, insert t {id:6,v:large}, insert t {id:7,v:large}");

    // The subscriber's unique index must be free for the row.
    let setup = "CREATE TABLE t (id int PRIMARY KEY, v int UNIQUE); INSERT INTO t VALUES (1, 1)";
    let transaction = "UPDATE t SET v = 2; INSERT INTO t VALUES (2, 1); DELETE FROM t WHERE id = 2";
    assert_eq!(
        published(at, setup, "TABLE t", &[transaction])?,
        "delete t {id:1}, insert t {id:2,v:1}, delete t {id:2}, insert t {id:1,v:2}"
    );
    Ok(())
}

#[test]
fn writes_beside_a_schema_change_are_published() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    let (roots, no_truncate) = ("TABLE t WITH (publish_via_partition_root)", "TABLE t WITH (publish = 'insert, update, delete')");
    let tables = |key: &str| {
        format!(
            "CREATE TABLE t (id int {key}, v int) PARTITION BY LIST (id); CREATE TABLE part (v int, id int {key});
            INSERT INTO part VALUES (0, 1), (0, 2), (0, 3)"
        )
    };
    let attach = ["ALTER TABLE t ATTACH PARTITION part DEFAULT; UPDATE t SET v = 1 WHERE id = 1; DELETE FROM t WHERE id = 2"];
    assert_eq!(published(at, &tables("PRIMARY KEY"), roots, &attach)?, "delete t {id:2}, update t {id:1} {id:1,v:1}");
    assert_eq!(published(at, &tables(""), roots, &attach)?, "delete t {id:1,v:0}, delete t {id:2,v:0}, insert t {id:1,v:1}");
    let setup = format!("{}; ALTER TABLE t ATTACH PARTITION part DEFAULT", tables("PRIMARY KEY"));
    let detach = ["UPDATE t SET v = 1 WHERE id = 1; ALTER TABLE t DETACH PARTITION part; DELETE FROM part"];
    assert_eq!(published(at, &setup, roots, &detach)?, "update t {id:1} {id:1,v:1}");

    let keyed = "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 5), (3, 0)";
    let transactions = [
        "ALTER TABLE t ALTER v TYPE int USING v * 2",
        "DELETE FROM t WHERE id = 1; ALTER TABLE t ALTER id TYPE bigint; UPDATE t SET v = 1 WHERE id = 3",
        "INSERT INTO t VALUES (4, 0); TRUNCATE t; INSERT INTO t VALUES (2, 10)",
        "INSERT INTO t VALUES (5, 0); DROP TABLE t",
    ];
    assert_eq!(
        published(at, keyed, no_truncate, &transactions)?,
        "update t {id:2} {id:2,v:10}, delete t {id:1}, update t {id:3} {id:3,v:1}, \
        insert t {id:4,v:0}, insert t {id:2,v:10}, insert t {id:5,v:0}"
    );
    let unique = "CREATE TABLE t (id int PRIMARY KEY, v int UNIQUE); INSERT INTO t VALUES (1, 1), (2, 2)";
    assert_eq!(
        published(at, unique, no_truncate, &["ALTER TABLE t ALTER v TYPE bigint USING v + 1"])?,
        "delete t {id:1}, delete t {id:2}, insert t {id:1,v:2}, insert t {id:2,v:3}"
    );
    let keyless = "CREATE TABLE t (v int); INSERT INTO t VALUES (1)";
    let transactions = ["ALTER TABLE t ALTER v TYPE int USING v * 2", "TRUNCATE t; INSERT INTO t VALUES (2)"];
    assert_eq!(published(at, keyless, no_truncate, &transactions)?, "insert t {v:2}");

    // Versions do not tell what these have done, so only a slot gets them exactly.
    let consume = || at.changes(&["--slot", "s", "--publication", "p"]);
    consume()?;
    at.run("ALTER TABLE t ALTER v TYPE text; UPDATE t SET v = 'x'")?;
    at.run("TRUNCATE t; INSERT INTO t VALUES (3); TRUNCATE t")?;
    at.run("INSERT INTO t VALUES (4); ALTER PUBLICATION p DROP TABLE t; DELETE FROM t; ALTER PUBLICATION p ADD TABLE t")?;
    let rows: Vec<Value> =
        consume()?.iter().filter(|line| line["op"] != "commit").map(|line| json!([line["op"], line["row"]["v"]])).collect();
    assert_eq!(json!(rows), json!([["update", "x"], ["insert", "3"], ["insert", "4"]]));
    at.run("CREATE TABLE seeded (v int); INSERT INTO seeded VALUES (1); ALTER PUBLICATION p ADD TABLE seeded")
}

#[test]
fn a_subscription_applies_many_rows_in_one_statement() -> Result<()> {
    let servers = (logical_postgres()?, Meridian::start()?);
    let (publisher, subscriber) = (At(servers.0.port), At(servers.1.port));
    let schema = "CREATE TYPE mood AS ENUM ('low', 'high');
        CREATE TABLE t (a int, b text, m mood, n numeric(6, 2), tags text[], PRIMARY KEY (b, a));
        CREATE TABLE places (id int PRIMARY KEY, place int UNIQUE); CREATE TABLE watched (id int PRIMARY KEY, n int)";
    [publisher, subscriber].iter().try_for_each(|side| side.run(schema))?;
    subscriber.run(
        "CREATE EXTENSION pg_stat_statements; CREATE TABLE seen (n int, places int); CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
            'BEGIN INSERT INTO public.seen SELECT NEW.n, count(*) FROM public.places; RETURN NULL; END';
        CREATE TRIGGER note AFTER UPDATE ON watched FOR EACH ROW EXECUTE FUNCTION note(); ALTER TABLE watched ENABLE REPLICA TRIGGER note",
    )?;
    subscriber.subscribe_to(publisher)?;
    subscriber.wait_for("SHOW SUBSCRIPTIONS", "s|streaming")?;
    publisher.run(
        "INSERT INTO t SELECT g, 'k' || g % 3, 'low', g / 7.0, NULL FROM generate_series(1, 1500) g;
        UPDATE t SET m = 'high' WHERE a % 2 = 0; UPDATE t SET n = NULL, tags = '{x}' WHERE a % 3 = 0; DELETE FROM t WHERE a % 5 = 0;
        INSERT INTO watched VALUES (1, 0); UPDATE watched SET n = 1;
        INSERT INTO places SELECT g, g FROM generate_series(1, 4) g; UPDATE watched SET n = 2",
    )?;
    subscriber.wait_until_equal(publisher, &["t"])?;
    assert_eq!(subscriber.ask("TABLE seen ORDER BY n")?, "1|0 2|4");
    let calls: u32 =
        subscriber.ask("SELECT sum(calls) FROM pg_stat_statements WHERE query ~ '^(INSERT|UPDATE|DELETE).*public.?\\..?t\\M'")?.parse()?;
    ensure!((3..100).contains(&calls), "{calls} statements for 3,050 changes");

    // Only the last update of each row is in a batch, so these collide there.
    publisher.run("UPDATE places SET place = -place; UPDATE places SET place = 5 + place")?;
    subscriber.wait_until_equal(publisher, &["places"])?;
    assert_eq!(subscriber.ask("SELECT apply_error_count FROM pg_stat_subscription_stats")?, "0");
    Ok(())
}

#[test]
fn a_subscription_finds_rows_by_rounded_keys_and_notices_a_missing_one() -> Result<()> {
    let servers = (logical_postgres()?, Meridian::start()?);
    let (publisher, subscriber) = (At(servers.0.port), At(servers.1.port));
    publisher.run(
        "CREATE TABLE whole (v numeric); ALTER TABLE whole REPLICA IDENTITY FULL;
        CREATE TABLE keyed (k numeric, at timestamp, v int, PRIMARY KEY (k, at)); CREATE TABLE keyless (k int PRIMARY KEY, v int)",
    )?;
    subscriber.run(
        "CREATE TABLE whole (v numeric(6, 2));
        CREATE TABLE keyed (k numeric(6, 2), at timestamp(0), v int, PRIMARY KEY (k, at)); CREATE TABLE keyless (k int, v int)",
    )?;
    subscriber.subscribe_to(publisher)?;
    subscriber.wait_for("SHOW SUBSCRIPTIONS", "s|streaming")?;
    publisher.run(
        "INSERT INTO whole VALUES (1.5), (2.5); DELETE FROM whole WHERE v = 1.5; UPDATE whole SET v = 3;
        INSERT INTO keyed SELECT g + 0.126, '2020-01-01 00:00:01.1', 0 FROM generate_series(1, 9) g;
        UPDATE keyed SET v = 1; DELETE FROM keyed WHERE k > 2; INSERT INTO keyless SELECT g, 0 FROM generate_series(1, 4) g",
    )?;
    subscriber.wait_until_equal(publisher, &["keyless"])?;
    assert_eq!(subscriber.ask("SELECT * FROM whole, keyed")?, "3.00|1.13|2020-01-01 00:00:01|1");

    subscriber.run("UPDATE keyless SET k = 3 WHERE k = 2")?;
    publisher.run("UPDATE keyless SET v = 1")?;
    subscriber.wait_for("SHOW SUBSCRIPTIONS", "Row (k)=(2)")
}

#[test]
fn changes_are_json_lines_from_a_position_or_a_slot() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    at.run("CREATE TABLE t (id int PRIMARY KEY, n numeric, doc text); CREATE TABLE other (a int)")?;
    let from = at.ask("SELECT lsn FROM pg_create_logical_replication_slot('events', 'pgoutput')")?;
    at.run("INSERT INTO t VALUES (1, 1.10, repeat('x', 50000)), (2, 'NaN', NULL); INSERT INTO other VALUES (1)")?;
    at.run("UPDATE t SET n = 2 WHERE id = 1; DELETE FROM t WHERE id = 2")?;
    at.run("ALTER TABLE t RENAME n TO amount; UPDATE t SET id = 3, doc = NULL")?;
    let lines = at.changes(&["--from", &from, "--table", "t"])?;
    let operations = |lines: &[Value]| lines.iter().map(|line| line["op"].as_str().unwrap()).collect::<Vec<_>>().join(" ");
    assert_eq!(operations(&lines), "insert insert commit delete update commit delete insert commit");
    assert_eq!((lines[0]["row"]["n"].to_string(), &lines[1]["row"]), ("1.10".into(), &json!({"id": 2, "n": "NaN", "doc": null})));
    assert_eq!((&lines[4]["row"], &lines[4]["unchanged"]), (&json!({"id": 1, "n": 2}), &json!(["doc"])));
    assert_eq!((&lines[6]["key"], &lines[7]["row"]), (&json!({"id": 1}), &json!({"id": 3, "amount": 2, "doc": null})));
    assert_eq!(at.changes(&["--from", lines[2]["position"].as_str().unwrap(), "--table", "t"])?, lines[3..]);

    assert_eq!(at.changes(&["--slot", "events", "--table", "t"])?, lines);
    at.run("TRUNCATE t")?;
    assert_eq!(operations(&at.changes(&["--slot", "events"])?), "truncate commit");
    ensure!(at.changes(&["--slot", "events", "--from", &from]).is_err_and(|error| error.to_string().contains("past --from")));
    let (is_done, output) = at.meridian(&["changes", "--from", "1/0"])?;
    ensure!(!is_done && output.contains("can no longer get changes"), "{output}");
    at.run("CREATE ROLE plain LOGIN")?;
    let refused = Command::new(binary()).args(["changes", "--url", &at.url().replace(USER, "plain")]).output()?;
    ensure!(String::from_utf8(refused.stderr)?.contains("must be superuser or replication role"));
    Ok(())
}

#[test]
fn a_webhook_gets_a_batch_again_until_it_accepts_it() -> Result<()> {
    let (node, listener) = (Meridian::start()?, std::net::TcpListener::bind(("127.0.0.1", next_port()?))?);
    let (at, url) = (At(node.port), format!("http://{}/", listener.local_addr()?));
    let from = at.ask("SELECT pg_current_wal_lsn()")?;
    at.run("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")?;
    let webhook = std::thread::spawn(move || {
        ["503 Busy", "200 OK"].map(|status| {
            let mut request = BufReader::new(listener.accept().unwrap().0);
            let head: Vec<String> = (&mut request).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
            assert!(head.iter().any(|line| line.eq_ignore_ascii_case("x-token: a")), "{head:?}");
            let length = head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
            let mut body = vec![0; length.unwrap()];
            request.read_exact(&mut body).unwrap();
            write!(request.get_mut(), "HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n").unwrap();
            String::from_utf8(body).unwrap()
        })
    });
    let until = at.ask("SELECT pg_current_wal_lsn()")?;
    let (is_done, output) = at.meridian(&["changes", "--from", &from, "--until", &until, "--webhook", &url, "--header", "X-Token: a"])?;
    ensure!(is_done, "{output}");
    let [refused, accepted] = webhook.join().unwrap();
    ensure!(refused == accepted && accepted.contains(r#""row":{"id":1}"#), "{refused} {accepted}");
    Ok(())
}

#[test]
fn a_consumer_goes_on_at_another_node_without_a_gap() -> Result<()> {
    let (scratch, ports) = (Scratch::new("consumer")?, [port(804), port(814), port(824)]);
    let directory = scratch.path().join("cluster");
    let cluster =
        meridian_tests::process::LocalCluster::up(&directory, ports[0], &["--regions", "here", "--nodes-per-region", "3", "--no-latency"])?;
    let (first, second) = (At(ports[0]), At(ports[1]));
    first.run("CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION p FOR TABLE t")?;
    ensure!(program("pg_recvlogical").args(["-d", &first.url(), "-S", "s", "-P", "pgoutput", "--create-slot"]).status()?.success());
    let insert = |ids: std::ops::Range<u32>| ids.into_iter().try_for_each(|id| second.run(&format!("INSERT INTO t VALUES ({id})")));
    insert(0..3)?;
    let (until, file) = (first.ask("SELECT pg_current_wal_lsn()")?, scratch.path().join("received"));
    let flags = ["-d", &first.url(), "-S", "s", "--start", "-n", "-E", &until, "-o", "proto_version=1", "-o", "publication_names=p", "-f"];
    ensure!(program("pg_recvlogical").args(flags).arg(&file).status()?.success());
    assert_eq!(std::fs::read(&file)?.windows(4).filter(|bytes| bytes == b"N\0\x01t").count(), 3);
    insert(3..5)?;
    cluster.act("kill", 1)?;
    insert(5..7)?;
    let ids: Vec<u64> =
        second.changes(&["--slot", "s", "--publication", "p"])?.iter().filter_map(|line| line["row"]["id"].as_u64()).collect();
    assert_eq!(ids, [3, 4, 5, 6]);
    Ok(())
}

#[test]
fn a_migration_reports_copies_follows_and_cuts_over() -> Result<()> {
    let servers = (logical_postgres()?, Meridian::start()?);
    let (source, target) = (At(servers.0.port), At(servers.1.port));
    let (from, pg_dump) = (source.url(), format!("{}/pg_dump", postgres_bin().display()));
    let migrate = |flags: &[&str], succeeds: bool, expected: &str| {
        let (is_done, output) = target.meridian(&[&["migrate", "--from", &from, "--pg-dump", &pg_dump], flags].concat())?;
        ensure!(is_done == succeeds && output.contains(expected), "{flags:?}: {output}");
        Ok(())
    };
    source.run(&format!("{SCHEMA}; {BEFORE}; CREATE ROLE app LOGIN; GRANT SELECT ON docs TO app; CREATE TABLE bare (a int)"))?;
    source
        .run("CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM docs; CREATE RULE quiet AS ON DELETE TO bare DO INSTEAD NOTHING")?;
    source.run(&format!(
        "CREATE TABLE old (v int PRIMARY KEY); CREATE TABLE audit (v int PRIMARY KEY); ALTER DATABASE {DATABASE} OWNER TO app;
        CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (NEW.v); RETURN NULL; END';
        CREATE TRIGGER audit AFTER INSERT ON old FOR EACH ROW EXECUTE FUNCTION audit(); ALTER TABLE old ENABLE ALWAYS TRIGGER audit;
        INSERT INTO old VALUES (-1); ALTER TABLE old ADD CONSTRAINT positive CHECK (v > 0) NOT VALID;
        COMMENT ON CONSTRAINT positive ON old IS 'new rows'"
    ))?;
    migrate(&[], false, "blocker: public.bare has no primary key")?;
    source.run("ALTER TABLE bare REPLICA IDENTITY FULL")?;
    migrate(&[], false, "unsupported: CREATE RULE quiet")?;
    assert_eq!(
        target.ask("SELECT to_regclass('docs'), to_regrole('app'), (SELECT count(*) FROM pg_database WHERE datname ~ 'migrate')")?,
        "NULL|NULL|0"
    );
    migrate(&["--skip-unsupported"], true, "has caught up")?;
    CHANGES.iter().try_for_each(|change| source.run(change))?;
    migrate(&[], true, "has caught up")?;
    target.run("INSERT INTO bare VALUES (1)")?;
    migrate(&["--cut-over"], false, "differs: public.bare has 0 rows in PostgreSQL, and 1 in Meridian")?;
    target.run("DELETE FROM bare")?;
    source.run("CREATE UNIQUE INDEX late ON bare (a)")?;
    migrate(&["--cut-over"], false, "Definitions in PostgreSQL have changed")?;
    source.run("DROP INDEX late")?;
    migrate(&["--cut-over"], true, "The migration is complete")?;
    assert_eq!(target.ask("INSERT INTO old VALUES (-2)")?, "23514");
    let owner = "(SELECT datdba::regrole FROM pg_database WHERE datname = current_database())";
    assert_eq!(target.ask(&format!("SELECT tgenabled, {owner} FROM pg_trigger WHERE tgname = 'audit'"))?, "A|app");
    assert_eq!(
        target.ask("INSERT INTO docs DEFAULT VALUES RETURNING id, (TABLE totals), has_table_privilege('app', 'docs', 'SELECT')")?,
        "5|3|t"
    );
    assert_eq!(source.ask("SELECT (SELECT count(*) FROM pg_replication_slots), (SELECT count(*) FROM pg_publication)")?, "0|0");
    Ok(())
}

#[test]
fn a_slot_keeps_old_versions_up_to_the_limit_and_then_fails() -> Result<()> {
    let scratch = Scratch::new("slot")?;
    let options = ServerOptions::single(scratch.path(), port(832)).flag("--gc-ttl", "16s").flag("--snapshot-age-max", "35s");
    let (_node, at) = (Server::start_ready(options)?, At(port(832)));
    at.run("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)")?;
    at.run("SELECT pg_create_logical_replication_slot(name, 'pgoutput') FROM unnest('{read,left}'::name[]) name")?;
    (0..3).try_for_each(|_| at.run("UPDATE t SET n = n + 1"))?;
    std::thread::sleep(Duration::from_secs(22));
    let values: Vec<u64> = at.changes(&["--slot", "read"])?.iter().filter_map(|line| line["row"]["n"].as_u64()).collect();
    assert_eq!(values, [1, 2, 3]);
    at.wait_for("SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'left'", "lost")?;
    let (is_done, output) = at.meridian(&["changes", "--slot", "left"])?;
    ensure!(!is_done && output.contains("can no longer get changes"), "{output}");
    Ok(())
}

#[test]
fn dropping_a_database_drops_its_slots() -> Result<()> {
    let node = Meridian::start()?;
    let (at, create) =
        (At(node.port), |name: &str| format!("SELECT slot_name FROM pg_create_logical_replication_slot('{name}', 'pgoutput')"));
    at.run(&create("kept"))?;
    for _ in 0..2 {
        at.run("CREATE DATABASE shop")?;
        assert_eq!(ask(&mut Client::connect(node.port, USER, "shop")?, &create("events"))?, "events");
        at.run("DROP DATABASE shop")?;
        assert_eq!(at.ask("SELECT slot_name FROM pg_replication_slots")?, "kept");
    }
    Ok(())
}

/// The worker's search path lacks the schema of the extension.
#[test]
fn a_subscription_finds_a_citext_key_in_any_case() -> Result<()> {
    let (postgres, node) = (logical_postgres()?, Meridian::start()?);
    let (publisher, subscriber) = (At(postgres.port), At(node.port));
    [publisher, subscriber].iter().try_for_each(|at| at.run("CREATE EXTENSION citext; CREATE TABLE t (name citext PRIMARY KEY)"))?;
    publisher.run("INSERT INTO t VALUES ('ann'), ('bob')")?;
    subscriber.subscribe_to(publisher)?;
    subscriber.wait_until_equal(publisher, &["t"])?;
    subscriber.run("UPDATE t SET name = 'ANN' WHERE name = 'ann'")?;
    publisher.run("DELETE FROM t WHERE name = 'ann'")?;
    subscriber.wait_until_equal(publisher, &["t"])
}
