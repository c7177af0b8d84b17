//! What a user of `meridian cluster` sees of distance and faults: the tour, partitions, node numbers, leaseholders, and the trips of scans.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::{LocalCluster, Scratch, port, wait_until};

const LIMIT: Duration = Duration::from_secs(60);

fn sql(cluster: &LocalCluster, node: usize, statements: &[&str]) -> Result<String> {
    let commands = statements.iter().flat_map(|statement| ["-c", statement]);
    let output = Command::new("psql").args(["-XqAt", "-v", "ON_ERROR_STOP=1", &cluster.url(node)]).args(commands).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// The leaseholder of `t`, once the table has its own range. Before that a split makes the gateways' routes stale.
fn leaseholder(cluster: &LocalCluster, node: usize) -> Option<String> {
    let range = sql(cluster, node, &["SHOW RANGES FROM TABLE t"]).ok().filter(|range| range.contains("|/Table/public.t|/Table/"))?;
    Some(range.split('|').nth(3)?.to_owned())
}

#[test]
fn the_tour_shows_local_reads_and_the_cluster_survives_a_partition() -> Result<()> {
    let scratch = Scratch::new("tour")?;
    let cluster = LocalCluster::up(&scratch.path().join("c"), port(1000), &["--no-latency", "--sample-data"])?;
    ensure!((1..=3).all(|node| cluster.metric(node, "meridian_node_id ") == Some(node as u64)));
    let by_region = "SELECT region, count(*) FROM orders JOIN customers USING (customer_id) WHERE orders.crdb_region::text = region GROUP BY 1 ORDER BY 1";
    ensure!(sql(&cluster, 2, &[by_region])? == "ap-south|334\neu-west|333\nus-east|333");
    let tour = cluster.run(&["tour"])?;
    let count = |what: &str, trips: &str| tour.lines().filter(|line| line.contains(what) && line.contains(trips)).count();
    ensure!(count("read a customer who lives here", " 0 trips") == 3 && count("read a customer in", " 1 trip ") == 3, "{tour}");
    ensure!(count("has updated a customer", "s later") == 4 && cluster.is_ready(3), "{tour}");

    cluster.run(&["partition", "eu-west"])?;
    let rename = ["SET statement_timeout = '2s'", "UPDATE customers SET name = 'Ann' WHERE customer_id = 1"];
    wait_until("the majority writes a row of the lost region", LIMIT, || sql(&cluster, 1, &rename).is_ok())?;
    let read = ["SET statement_timeout = '2s'", "SELECT name FROM customers WHERE customer_id = 1"];
    ensure!(sql(&cluster, 2, &read).is_err(), "the node that is cut off answers");
    ensure!(cluster.run(&["partition", "mars"]).is_err() && cluster.run(&["partition", "1", "2", "3"]).is_err());
    cluster.run(&["heal"])?;
    wait_until("the node is back", LIMIT, || sql(&cluster, 2, &read).is_ok_and(|name| name == "Ann")).map(drop)
}

#[test]
fn each_bucket_of_a_sharded_key_gets_a_range() -> Result<()> {
    let scratch = Scratch::new("sharded-key")?;
    let cluster = LocalCluster::up(&scratch.path().join("c"), port(240), &["--no-latency"])?;
    sql(&cluster, 1, &["CREATE TABLE t (id bigserial PRIMARY KEY USING HASH WITH (bucket_count = 4))"])?;
    let begins_bucket = |range: &&str| range.split('|').nth(8).is_some_and(|start| start.contains("/t_pkey/Bucket "));
    let is_split = || sql(&cluster, 1, &["SHOW RANGES FROM TABLE t"]).is_ok_and(|ranges| ranges.lines().filter(begins_bucket).count() == 4);
    wait_until("the ranges are split", LIMIT, is_split).map(drop)
}

/// Node 4 has no replica of the table.
#[test]
fn a_far_gateway_names_the_present_leaseholder_and_scans_in_one_trip() -> Result<()> {
    let scratch = Scratch::new("far-gateway")?;
    let cluster = LocalCluster::up(&scratch.path().join("c"), port(1040), &["--no-latency", "--regions", "a,b,c,far"])?;
    let table = "CREATE TABLE t AS SELECT g AS id, 'n' || g AS note, 'low'::level AS level FROM generate_series(1, 5000) g";
    sql(&cluster, 1, &["CREATE TYPE level AS ENUM ('low', 'high')", table])?;
    for (node, region) in [(1, "a"), (2, "b")] {
        let zone = format!("constraints = '[-region=far]', lease_preferences = '[[+region={region}]]'");
        sql(&cluster, 1, &[&format!("ALTER TABLE t CONFIGURE ZONE USING {zone}")])?;
        wait_until("the lease moves", LIMIT, || leaseholder(&cluster, node) == Some(node.to_string()))?;
        wait_until("all gateways see that", LIMIT, || (1..=4).all(|gateway| leaseholder(&cluster, gateway) == Some(node.to_string())))?;
        sql(&cluster, 4, &["SELECT count(*) FROM t"])?;
    }
    let filters = [
        ("note = 'n' || 4081", "1"),
        ("note = format('n%s', 7)", "1"),
        ("note = current_schema()", "0"),
        ("note = 'high'::level::text", "0"),
        ("level = enum_last(NULL::level)", "0"),
        ("id = 'pg_class'::regclass::int", "1"),
    ];
    for (filter, rows) in filters {
        let query = format!("SELECT id FROM t WHERE {filter}");
        ensure!(sql(&cluster, 4, &[&query])?.lines().count().to_string() == rows, "{filter}");
        let plan = sql(&cluster, 4, &[&format!("EXPLAIN ANALYZE {query}")])?;
        ensure!(plan.split("Round Trips: ").nth(1).context("no trips")?.starts_with("1,"), "{plan}");
    }
    let plan = sql(&cluster, 4, &["EXPLAIN ANALYZE SELECT id FROM t WHERE random() < 2"])?;
    ensure!(plan.contains("Round Trips: 2,"), "the first page, and the rest: {plan}");
    // A volatile part has a value for each row, and one that fails does so only if a row needs it.
    let kept = ["SELECT count(*) BETWEEN 1 AND 4999 FROM t WHERE note < 'n' || (random() * 9)::int", "CREATE SEQUENCE s"];
    ensure!(sql(&cluster, 4, &kept)? == "t");
    ensure!(sql(&cluster, 4, &["SELECT count(*) FROM t WHERE note = 'n' || nextval('s')"])? == "5000");
    ensure!(sql(&cluster, 4, &["SELECT count(*) FROM t WHERE CASE WHEN id > 0 THEN true ELSE note = format('%z', 1) END"])? == "5000");
    sql(&cluster, 2, &["UPDATE t SET note = repeat(md5(note), 64)"])?;
    sql(&cluster, 4, &["SELECT count(note) FROM t"])?;
    let plan = sql(&cluster, 4, &["EXPLAIN ANALYZE SELECT note FROM t WHERE random() < 2"])?;
    ensure!(plan.contains("Round Trips: 5,"), "10 MB: the first page, and four that double: {plan}");
    Ok(())
}
