//! Random transactions with DDL and savepoints run on both servers, and their streams must have the same events in the same order.
//!
//! `MERIDIAN_STREAM_SEED` chooses other transactions. An update or a delete names one row, because the order of several depends on the plan.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::differential::servers::{DATABASE, Meridian, USER};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::logical_replication::{At, ask, logical_postgres};
use crate::stream_consumers::CREATE_SLOT;

const TRANSACTIONS: usize = 1000;
const TABLES: [&str; 6] = ["plain", "whole", "indexed", "parts", "child", "late"];

const SCHEMA: &str = "CREATE TYPE mood AS ENUM ('m0', 'm1');
    CREATE TABLE plain (id int PRIMARY KEY, n int, v text, m mood DEFAULT 'm0');
    CREATE TABLE whole (id int UNIQUE, n int, v text); ALTER TABLE whole REPLICA IDENTITY FULL;
    CREATE TABLE indexed (v text, id int NOT NULL UNIQUE, n int); ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_id_key;
    CREATE TABLE parts (id int PRIMARY KEY, n int, v text) PARTITION BY RANGE (id);
    CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (5); CREATE TABLE high PARTITION OF parts DEFAULT;
    CREATE TABLE child (id int PRIMARY KEY REFERENCES plain ON UPDATE CASCADE ON DELETE CASCADE, n int, v text);
    CREATE TABLE audit (old int, new int);
    CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (OLD.id, NEW.id); RETURN NEW; END';
    CREATE TRIGGER audit AFTER INSERT OR DELETE ON whole FOR EACH ROW EXECUTE FUNCTION audit();
    CREATE TRIGGER audit BEFORE INSERT OR UPDATE ON indexed FOR EACH ROW EXECUTE FUNCTION audit();
    CREATE PUBLICATION everything FOR ALL TABLES;
    CREATE PUBLICATION chosen FOR TABLE plain WHERE (id > 3), parts WITH (publish_via_partition_root)";

/// In a statement, `@` is a table, and each `#` is a digit of its own.
const WRITES: [&str; 12] = [
    "INSERT INTO @ (id, n, v) VALUES (#, #, 'v#')",
    "INSERT INTO @ (id, n) VALUES (#, #), (#, NULL), (#, #) ON CONFLICT DO NOTHING",
    "INSERT INTO @ (id, n) SELECT g, # FROM generate_series(#, #, -1) g ON CONFLICT (id) DO UPDATE SET n = excluded.n",
    "UPDATE @ SET n = n + # WHERE id = #",
    "UPDATE @ SET v = nullif('v#', 'v0') WHERE id = #",
    "UPDATE @ SET id = # WHERE id = #",
    "DELETE FROM @ WHERE id = #",
    "MERGE INTO @ USING (SELECT # AS k) s ON id = k WHEN MATCHED AND n > # THEN DELETE WHEN MATCHED THEN UPDATE SET n = #
        WHEN NOT MATCHED THEN INSERT (id) VALUES (k)",
    "DO 'BEGIN DELETE FROM @ WHERE id = #; INSERT INTO @ (id) VALUES (#); EXCEPTION WHEN unique_violation THEN NULL; END'",
    "SELECT count(pg_logical_emit_message(true, '@', 'text #'))",
    "SAVEPOINT s",
    "ROLLBACK TO s",
];

const SCHEMA_CHANGES: [&str; 19] = [
    "ALTER TABLE @ ADD c# int DEFAULT #",
    "ALTER TABLE @ DROP c#",
    "ALTER TABLE @ RENAME c# TO c#",
    "ALTER TABLE @ ALTER n TYPE bigint USING n + 1",
    "ALTER TABLE @ ALTER n TYPE numeric(9, 1)",
    "ALTER TABLE plain REPLICA IDENTITY FULL",
    "ALTER TABLE plain REPLICA IDENTITY DEFAULT",
    "ALTER TABLE parts DETACH PARTITION low",
    "ALTER TABLE parts ATTACH PARTITION low FOR VALUES FROM (0) TO (5)",
    "ALTER TYPE mood RENAME VALUE 'm0' TO 'renamed'",
    "ALTER TYPE mood RENAME VALUE 'renamed' TO 'm0'",
    "CREATE TABLE late (id int PRIMARY KEY, n int, v text)",
    "CREATE TABLE late AS SELECT # AS id, # AS n, 'copied' AS v; ALTER TABLE late ADD PRIMARY KEY (id)",
    "DROP TABLE late",
    "TRUNCATE @ CASCADE",
    "ALTER PUBLICATION chosen ADD TABLE @ WHERE (id <> #)",
    "ALTER PUBLICATION chosen DROP TABLE @",
    "ALTER PUBLICATION chosen SET (publish = 'insert, delete')",
    "ALTER PUBLICATION chosen SET (publish = 'insert, update, delete, truncate')",
];

fn statement(rng: &mut ChaCha8Rng) -> String {
    let templates: &[&str] = if rng.random_bool(0.12) { &SCHEMA_CHANGES } else { &WRITES };
    let template = templates[rng.random_range(0..templates.len())].replace('@', TABLES[rng.random_range(0..TABLES.len())]);
    template.chars().map(|letter| if letter == '#' { rng.random_range('0'..='9') } else { letter }).collect()
}

/// Returns its statements.
fn run_transaction(clients: &mut [Client; 2], rng: &mut ChaCha8Rng) -> Result<Vec<String>> {
    let mut script = Vec::new();
    let mut succeeds = |sql: &str| {
        script.push(sql.to_owned());
        let (expected, found) = (clients[0].simple(sql)?.error, clients[1].simple(sql)?.error);
        ensure!(expected.is_some() == found.is_some(), "{script:#?}: {found:?} instead of {expected:?}");
        Ok(expected.is_none())
    };
    if rng.random_bool(0.2) {
        succeeds(&statement(rng))?;
        return Ok(script);
    }
    let level = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"][rng.random_range(0..3)];
    succeeds(&format!("BEGIN ISOLATION LEVEL {level}; SAVEPOINT s"))?;
    for _ in 0..rng.random_range(1..12) {
        if !succeeds(&statement(rng))? {
            succeeds("ROLLBACK TO s")?;
        }
    }
    succeeds(if rng.random_bool(0.9) { "COMMIT" } else { "ROLLBACK" })?;
    Ok(script)
}

/// The names, the replica identity and the columns in a Relation message. The OIDs of user types differ between the servers.
fn describe_relation(mut rest: &[u8]) -> String {
    let name = |rest: &mut &[u8]| rest.split_off(..=rest.iter().position(|byte| *byte == 0).unwrap()).unwrap().escape_ascii().to_string();
    let mut text = name(&mut rest) + &name(&mut rest) + &rest.split_off(..3).unwrap().escape_ascii().to_string();
    while let Some(flags) = rest.split_off_first() {
        let column = name(&mut rest);
        let [oid, modifier] = [(); 2].map(|()| i32::from_be_bytes(rest.split_off(..4).unwrap().try_into().unwrap()));
        text += &format!(" {flags}:{column}:{}:{modifier}", oid.min(16384));
    }
    // The manual lists this difference: a table without a key is published with `REPLICA IDENTITY FULL`.
    if text.contains(" 1:") { text } else { text.replace("\\x00d\\x00", "\\x00f\\x00").replace(" 0:", " 1:") }
}

/// The events without positions and IDs. Each has the definition of its table, so it does not matter how often a server repeats that.
fn events(client: &mut Client, publications: &str) -> Result<Vec<String>> {
    let options = format!("'proto_version', '1', 'messages', 'true', 'publication_names', '{publications}'");
    let answer =
        client.simple(&format!("SELECT encode(data, 'hex') FROM pg_logical_slot_peek_binary_changes('s', NULL, NULL, {options})"))?;
    ensure!(answer.error.is_none(), "{:?}", answer.error);
    let (mut relations, mut events) = (BTreeMap::new(), Vec::new());
    for hex in answer.rows.concat().into_iter().flatten() {
        let bytes = (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16)).collect::<Result<Vec<_>, _>>()?;
        match (char::from(bytes[0]), &bytes[1..]) {
            ('Y', _) => {}
            ('R', body) => _ = relations.insert(body[..4].to_vec(), describe_relation(&body[4..])),
            (kind @ ('B' | 'C'), _) => events.push(kind.to_string()),
            ('M', body) => events.push(format!("M {} {}", body[0], body[9..].escape_ascii())),
            ('T', body) => events.push(format!("T {} {:?}", body[4], body[5..].chunks(4).map(|oid| &relations[oid]).collect::<Vec<_>>())),
            (kind, body) => events.push(format!("{kind} {} {}", relations[&body[..4]], body[4..].escape_ascii())),
        }
    }
    Ok(events)
}

fn compare(node: &Meridian, transactions: usize) -> Result<()> {
    let postgres = logical_postgres()?;
    let ports = [postgres.port, node.port];
    ports.iter().try_for_each(|port| At(*port).run(SCHEMA).and_then(|()| At(*port).run(CREATE_SLOT)))?;
    let mut clients = ports.map(|port| Client::connect(port, USER, DATABASE).unwrap());
    let mut rng = ChaCha8Rng::seed_from_u64(std::env::var("MERIDIAN_STREAM_SEED").map_or(Ok(1), |seed| seed.parse())?);
    let mut compared = 0;
    for _ in 0..transactions / 10 {
        let scripts = (0..10).map(|_| run_transaction(&mut clients, &mut rng)).collect::<Result<Vec<_>>>()?;
        for publications in ["everything", "chosen"] {
            let (expected, found) = (events(&mut clients[0], publications)?, events(&mut clients[1], publications).context("Meridian")?);
            let same = expected.iter().zip(&found).take_while(|(left, right)| left == right).count();
            let around = |events: &[String]| events[same.saturating_sub(2)..events.len().min(same + 3)].join("\n").replace("\\x00", ".");
            ensure!(expected == found, "{scripts:#?}\n{publications} has\n{}\ninstead of\n{}", around(&found), around(&expected));
            compared += same;
        }
        clients.iter_mut().try_for_each(|client| ask(client, "SELECT pg_replication_slot_advance('s', pg_current_wal_lsn())").map(drop))?;
    }
    ensure!(compared > 3 * transactions, "only {compared} events");
    Ok(())
}

#[test]
fn random_transactions_have_the_events_of_postgresql() -> Result<()> {
    compare(&Meridian::start()?, TRANSACTIONS)
}

#[cfg(debug_assertions)]
#[test]
fn spilled_transactions_have_the_same_events() -> Result<()> {
    compare(&Meridian::start_with_env(&[("MERIDIAN_PROPOSAL_BYTES", "64")])?, TRANSACTIONS / 5)
}

/// Rows are loaded in key order and changed once, so both servers visit them in the same order.
#[cfg(debug_assertions)]
#[test]
fn files_and_pages_have_the_same_events() -> Result<()> {
    let low = "BULK_LOAD_ROWS,INGEST_LOAD_BYTES,INGEST_FILE_BYTES,BATCH_ROWS,PAGE_WRITE_ROWS,WRITTEN_PAGE_ROWS,PAGE_BYTES";
    let (postgres, node) = (logical_postgres()?, Meridian::start_with_env(&[("MERIDIAN_LOW_THRESHOLDS", low)])?);
    let schema = "CREATE TABLE t (id int PRIMARY KEY, code int UNIQUE, v text); CREATE TABLE whole (LIKE t INCLUDING ALL);
        ALTER TABLE whole REPLICA IDENTITY FULL; CREATE PUBLICATION everything FOR ALL TABLES;
        CREATE PUBLICATION chosen FOR TABLE t WHERE (id % 5 > 0)";
    let statements = [
        "INSERT INTO @ SELECT g, g, md5(g::text) FROM generate_series(1, 300) g",
        "BEGIN; SAVEPOINT s; DELETE FROM @; ROLLBACK TO s; DELETE FROM @ WHERE id % 3 = 0; COMMIT",
        "UPDATE @ SET code = -code, v = upper(v)",
    ];
    let [expected, found] = [postgres.port, node.port].map(|port| -> Result<_> {
        let changes = statements.iter().flat_map(|statement| ["t", "whole"].map(|table| statement.replace('@', table)));
        [schema.to_owned(), CREATE_SLOT.to_owned()].into_iter().chain(changes).try_for_each(|sql| At(port).run(&sql))?;
        let mut client = Client::connect(port, USER, DATABASE)?;
        Ok([events(&mut client, "everything")?, events(&mut client, "chosen")?].concat())
    });
    let (expected, found) = (expected?, found?);
    ensure!(expected.len() > 1200, "only {} events", expected.len());
    ensure!(expected == found, "{:?}", expected.iter().zip(&found).find(|(left, right)| left != right));
    Ok(())
}
