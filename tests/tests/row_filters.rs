//! Publications with `WHERE`: the events that consumers get.

use anyhow::Result;
use meridian_tests::differential::servers::Meridian;

use crate::logical_replication::{At, logical_postgres};
use crate::stream_consumers::{CREATE_SLOT, changes};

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
    assert_eq!(events(meridian, "high,updates")?, "0A000");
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
