//! Publications with `WHERE`: the events that consumers get.

use anyhow::{Context, Result};
use meridian_tests::differential::servers::Meridian;

use crate::logical_replication::{At, logical_postgres};
use crate::stream_consumers::{CREATE_SLOT, changes, consumer};

const LARGE: &str = "(SELECT string_agg(md5(g::text), '') FROM generate_series(1, 2000) g)";

/// The kinds of the row events, and a checksum of their values.
fn events(at: At, publications: &str) -> Result<String> {
    at.ask(&format!(
        "SELECT string_agg(kind, ''), string_agg(left(md5(substr(data, 6)), 6), ',')
        FROM (SELECT chr(get_byte(data, 0)) AS kind, data FROM {}) c WHERE kind IN ('I', 'U', 'D')",
        changes("peek", "NULL, NULL", publications)
    ))
}

#[test]
fn filtered_events_are_those_of_postgresql() -> Result<()> {
    let servers = (logical_postgres()?, Meridian::start()?);
    let (postgres, meridian) = (At(servers.0.port), At(servers.1.port));
    let statements = [
        "CREATE TABLE t (id int PRIMARY KEY, n int, body text); ALTER TABLE t REPLICA IDENTITY FULL;
        CREATE PUBLICATION high FOR TABLE t WHERE (n > 10); CREATE PUBLICATION long FOR TABLE t WHERE (length(body) > 60000);
        CREATE PUBLICATION whole FOR TABLE t; CREATE PUBLICATION updates FOR TABLE t WHERE (n > 20) WITH (publish = 'update')",
        CREATE_SLOT,
        &format!("INSERT INTO t VALUES (1, 1, {LARGE}), (2, 20, 'b'), (3, NULL, 'c')"),
        "UPDATE t SET n = 30 WHERE id = 1",
        "ALTER TABLE t RENAME n TO amount",
        "UPDATE t SET amount = 15 WHERE id = 2",
        "UPDATE t SET amount = 2 WHERE id = 2",
        "ALTER PUBLICATION high SET TABLE t WHERE (amount IS NULL)",
        "DELETE FROM t WHERE id = 2",
        "DELETE FROM t WHERE id = 3",
    ];
    statements.iter().try_for_each(|sql| postgres.run(sql).and(meridian.run(sql)))?;
    for (publications, kinds) in
        [("high", "IIUDD|"), ("long", "IU|"), ("high,long", "IIUUDD|"), ("high,whole", "IIIUUUDD|"), ("updates", "I|")]
    {
        let expected = events(postgres, publications)?;
        assert!(expected.starts_with(kinds), "{publications}: {expected}");
        assert_eq!(events(meridian, publications)?, expected, "{publications}");
    }
    assert_eq!(events(meridian, "high,updates")?, events(postgres, "high,updates")?);
    Ok(())
}

#[test]
fn a_subscriber_has_exactly_the_matching_rows() -> Result<()> {
    let servers = (logical_postgres()?, Meridian::start()?);
    let (subscriber, publisher) = (At(servers.0.port), At(servers.1.port));
    publisher.run(
        "CREATE TABLE t (id int PRIMARY KEY, n int, is_shared boolean); INSERT INTO t SELECT g, g, g % 2 = 0 FROM generate_series(1, 8) g;
        CREATE PUBLICATION p FOR TABLE t (id, n) WHERE (is_shared AND id < 100) WITH (publish = 'insert, update, delete')",
    )?;
    subscriber.run("CREATE TABLE t (id int PRIMARY KEY, n int)")?;
    subscriber.run(&format!("CREATE SUBSCRIPTION s CONNECTION '{}' PUBLICATION p", publisher.url()))?;
    let rows = "SELECT array_agg((id, n) ORDER BY id) FROM t";
    for sql in [
        "SELECT",
        "UPDATE t SET is_shared = NOT is_shared WHERE id < 5",
        "UPDATE t SET id = id * 20 WHERE id IN (3, 6)",
        "ALTER TABLE t ALTER n TYPE bigint; UPDATE t SET is_shared = NOT is_shared WHERE id < 3; UPDATE t SET n = 0 WHERE id > 6",
    ] {
        publisher.run(sql)?;
        subscriber.wait_for(rows, &publisher.ask(&format!("{rows} WHERE is_shared AND id < 100"))?)?;
    }
    Ok(())
}

#[test]
fn a_filter_that_fails_costs_only_its_transaction() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    at.run("CREATE TABLE t (n int PRIMARY KEY, v text); CREATE PUBLICATION p FOR TABLE t WHERE (10 / n > 0)")?;
    at.run(CREATE_SLOT)?;
    ["1, 'earlier'", "0, 'failing'", "2, 'later'"].iter().try_for_each(|row| at.run(&format!("INSERT INTO t VALUES ({row})")))?;
    let count = |limits: &str| at.ask(&format!("SELECT count(*) FROM {}", changes("peek", limits, "p")));
    assert_eq!([count("NULL, 1")?, count("NULL, 5")?], ["4", "22012"]);
    let output = consumer(at).args(["-f", "-", "-E", &at.ask("SELECT pg_current_wal_lsn()")?]).output()?;
    let [received, error] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(received.contains("earlier\nC") && !received.contains("later"), "{received}");
    let end = error.split_once("ends at ").and_then(|(_, rest)| rest.split_whitespace().next()).context(error.to_string())?;
    at.run(&format!("SELECT pg_replication_slot_advance('s', '{end}')"))?;
    assert!(events(at, "p")?.starts_with("I|"));
    Ok(())
}

#[test]
fn an_attached_table_shows_no_rows_outside_the_filter() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    at.run(
        "CREATE TABLE whole (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE part (id int PRIMARY KEY);
        INSERT INTO part VALUES (1), (2); CREATE PUBLICATION p FOR TABLE whole WHERE (id > 1) WITH (publish_via_partition_root)",
    )?;
    [CREATE_SLOT, "ALTER TABLE whole ATTACH PARTITION part DEFAULT; DELETE FROM whole"].iter().try_for_each(|sql| at.run(sql))?;
    assert!(events(at, "p")?.starts_with("D|"));
    Ok(())
}

#[test]
fn a_filter_cannot_use_what_could_be_dropped() -> Result<()> {
    let node = Meridian::start()?;
    let at = At(node.port);
    at.run("CREATE TABLE t (v text); CREATE EXTENSION citext; CREATE TEXT SEARCH CONFIGURATION own (COPY = simple)")?;
    let publish = |condition: &str| at.ask(&format!("CREATE PUBLICATION p FOR TABLE t WHERE ({condition})"));
    assert_eq!(publish("v::citext = 'a'")?, "0A000");
    assert_eq!(publish("to_tsvector('own', v) @@ 'a'")?, "0A000");
    assert_eq!(publish("to_tsvector('english', v) @@ 'a' OR v = '\"@20000'")?, "");
    Ok(())
}
