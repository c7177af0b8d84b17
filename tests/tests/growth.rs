//! Clusters beyond three nodes and a few ranges, on real processes. The simulator checks the same under more faults (`sim::availability`).

use std::collections::BTreeMap;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use meridian_tests::bank::connect;
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, metric, port, rpc_address, wait_until};
use tokio_postgres::{Client, SimpleQueryMessage};

const LIMIT: Duration = Duration::from_secs(120);

struct Cluster {
    servers: Vec<Server>,
    scratch: Scratch,
}

/// A range, as `SHOW RANGES` has it.
#[derive(Debug)]
struct Range {
    leaseholder: u64,
    voters: Vec<u64>,
}

impl Cluster {
    fn new(name: &str) -> Result<Self> {
        Ok(Cluster { servers: Vec::new(), scratch: Scratch::new(name)? })
    }

    /// Starts nodes one after the other, so node `n` has the id `n + 1`. The first founds the cluster.
    fn add(&mut self, count: usize, flags: &[(&str, &str)]) -> Result<()> {
        for number in self.servers.len()..self.servers.len() + count {
            let directory = self.scratch.path().join(number.to_string());
            std::fs::create_dir_all(&directory)?;
            let options = ServerOptions::member(&directory, port(3 * number as u16), &[port(0)]).flag("--memory-mib", "512");
            let mut server = Server::start(flags.iter().fold(options, |options, (name, value)| options.flag(name, value)))?;
            if number == 0 {
                wait_until("init", LIMIT, || meridian(0, &["init", "--alone"]).is_ok())?;
            }
            server.wait_ready(LIMIT)?;
            self.servers.push(server);
        }
        Ok(())
    }

    async fn client(&self, node: usize) -> Result<Client> {
        connect(&self.servers[node].url()).await.map_err(anyhow::Error::msg)
    }

    fn each(&self, name: &str) -> Vec<u64> {
        self.servers.iter().map(|server| metric(server.http_port(), &format!("meridian_{name} ")).unwrap_or(0)).collect()
    }
}

/// Runs a command against a node, and returns its output.
fn meridian(node: u16, arguments: &[&str]) -> Result<String> {
    let output = Command::new(binary()).args(arguments).args(["--host", &rpc_address(port(3 * node))]).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Waits until the ranges of `SHOW RANGES …` pass `test`.
async fn wait_for_ranges(client: &Client, from: &str, test: impl Fn(&[Range]) -> bool) -> Result<()> {
    let (began, ids) = (Instant::now(), |text: Option<&str>| {
        text.unwrap_or("").split(['{', ',', '}']).filter_map(|id| id.parse().ok()).collect::<Vec<u64>>()
    });
    loop {
        let rows = client.simple_query(&format!("SHOW RANGES {from}")).await?;
        let range = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => Some(Range { leaseholder: ids(row.get(3)).pop().unwrap_or(0), voters: ids(row.get(4)) }),
            _ => None,
        };
        let ranges: Vec<Range> = rows.iter().filter_map(range).collect();
        if !ranges.is_empty() && test(&ranges) {
            return Ok(());
        }
        ensure!(began.elapsed() < LIMIT, "the ranges {from} stay as they are: {ranges:?}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Creates a table with one row in each of so many ranges.
async fn create_table(client: &Client, name: &str, ranges: usize) -> Result<()> {
    client
        .batch_execute(&format!(
            "CREATE TABLE {name} (k int PRIMARY KEY, v int); INSERT INTO {name} SELECT g, 0 FROM generate_series(1, {ranges}) g"
        ))
        .await?;
    let keys: Vec<String> = (1..=ranges).map(|key| format!("({key})")).collect();
    Ok(client.batch_execute(&format!("ALTER TABLE {name} SPLIT AT VALUES {}", keys.join(","))).await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_replicas_survive_two_dead_nodes() -> Result<()> {
    let mut cluster = Cluster::new("two-down")?;
    cluster.add(5, &[])?;
    let client = cluster.client(4).await?;
    client.batch_execute("CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)").await?;
    wait_for_ranges(&client, "", |ranges| {
        ranges[..3].iter().all(|r| r.voters.len() == 5) && ranges.last().is_some_and(|r| r.voters.len() == 3)
    })
    .await?;
    let report = || meridian(4, &["node", "survival"]).unwrap_or_else(|error| error.to_string());
    let says = |words: &str| wait_until(words, LIMIT, || report().contains(words)).with_context(report);
    says("survives the loss of any one node. Losing two can stop table defaultdb.public.t.")?;

    client.batch_execute("ALTER RANGE default CONFIGURE ZONE USING num_replicas = 5").await?;
    says("survives the loss of any 2 nodes")?;
    cluster.servers[..2].iter_mut().try_for_each(Server::kill)?;
    client.batch_execute("INSERT INTO t VALUES (2); CREATE TABLE u (k int)").await?;
    let rows: i64 = cluster.client(3).await?.query_one("SELECT count(*) FROM t", &[]).await?.get(0);
    ensure!(rows == 2);
    says("The weakest is table defaultdb.public.t: one of its ranges has 3 of 5 voters up.").map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn system_ranges_grow_with_the_cluster_and_shrink_for_a_decommission() -> Result<()> {
    let mut cluster = Cluster::new("system-voters")?;
    cluster.add(5, &[])?;
    let client = cluster.client(1).await?;
    wait_for_ranges(&client, "", |ranges| ranges[..3].iter().all(|range| range.voters.len() == 5)).await?;
    meridian(1, &["node", "decommission", "4", "5"])?;
    wait_for_ranges(&client, "", |ranges| ranges.iter().all(|range| range.voters.len() == 3 && range.voters.iter().all(|id| *id <= 3)))
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_table_spreads_to_new_nodes_but_not_to_a_full_one() -> Result<()> {
    let mut cluster = Cluster::new("grow")?;
    cluster.add(3, &[])?;
    let client = cluster.client(0).await?;
    for table in ["t", "u"] {
        create_table(&client, table, 16).await?;
    }
    wait_for_ranges(&client, "", |ranges| ranges.iter().all(|range| range.voters.len() == 3)).await?;
    let free = Command::new("df").args(["--output=avail", "-BM"]).arg(cluster.scratch.path()).output()?.stdout;
    let free_mib: u64 = String::from_utf8(free)?.lines().last().context("df")?.trim().trim_end_matches('M').parse()?;
    cluster.add(1, &[("--min-free-mib", &(free_mib * 115 / 100).to_string())])?;
    cluster.add(1, &[])?;
    for table in ["FROM TABLE t", "FROM TABLE u"] {
        wait_for_ranges(&client, table, |ranges| ranges.iter().filter(|range| range.voters.contains(&5)).count() >= 8).await?;
    }
    ensure!(cluster.each("replicas")[3] == 0, "the full node has replicas: {:?}", cluster.each("replicas"));
    ensure!(client.execute("UPDATE t SET v = 1", &[]).await? == 16);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hundreds_of_ranges_find_new_leaseholders_and_go_quiet() -> Result<()> {
    const RANGES: u64 = 600;
    let mut cluster = Cluster::new("many-ranges")?;
    cluster.add(3, &[])?;
    let client = cluster.client(1).await?;
    wait_for_ranges(&client, "", |ranges| ranges.iter().all(|range| range.voters.len() == 3)).await?;
    create_table(&client, "t", 1).await?;
    let split = |part: u64| {
        let keys: Vec<String> = (part * 20..(part + 1) * 20).rev().map(|key| format!("({key})")).collect();
        let cluster = &cluster;
        async move { anyhow::Ok(cluster.client(0).await?.batch_execute(&format!("ALTER TABLE t SPLIT AT VALUES {}", keys.join(","))).await?) }
    };
    futures::future::try_join_all((0..RANGES / 20).map(split)).await?;
    let leases = cluster.each("ranges_leaseholder");
    let victim = if leases[0] > leases[2] { 0 } else { 2 };
    cluster.servers[victim].kill()?;
    ensure!(client.execute("INSERT INTO t SELECT g, 0 FROM generate_series(2, 600) g", &[]).await? == RANGES - 1);
    wait_until("every range is idle", LIMIT, || cluster.each("ranges_idle").iter().sum::<u64>() >= RANGES).map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_node_of_six_leads_more_than_a_third_of_the_inserts_of_a_sharded_key() -> Result<()> {
    const BUCKETS: usize = 16;
    let mut cluster = Cluster::new("sharded-key")?;
    cluster.add(6, &[])?;
    let clients = futures::future::try_join_all((0..6).map(|node| cluster.client(node))).await?;
    clients[0].batch_execute("CREATE TABLE event (id bigserial PRIMARY KEY USING HASH, n int)").await?;
    wait_for_ranges(&clients[0], "FROM TABLE event", |ranges| {
        let leases = |node: u64| ranges.iter().filter(|range| range.leaseholder == node).count();
        ranges.len() >= BUCKETS && (1..=6).all(|node| 3 * leases(node) <= BUCKETS)
    })
    .await?;

    // Request rates are averages over time, so inserts go on until every bucket has one.
    let began = Instant::now();
    loop {
        for _ in 0..20 {
            futures::future::try_join_all(clients.iter().map(|client| client.batch_execute("INSERT INTO event (n) VALUES (0)"))).await?;
        }
        let mut hot = clients[0].query("SHOW HOT RANGES", &[]).await?;
        hot.retain(|range| range.get::<_, String>("table_name") == "event");
        let mut led = BTreeMap::<i32, i64>::new();
        for range in &hot {
            *led.entry(range.get("leaseholder")).or_default() += range.get::<_, i64>("requests_per_second");
        }
        let total: i64 = led.values().sum();
        if hot.len() >= BUCKETS && led.values().all(|requests| *requests * 3 <= total) {
            return Ok(());
        }
        ensure!(began.elapsed() < LIMIT, "{} ranges get inserts; requests a second by node: {led:?}", hot.len());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hot_ranges_name_an_ascending_index_and_the_statement_that_shards_it() -> Result<()> {
    const STATEMENT: &str = "ALTER INDEX public.event_pkey SET (bucket_count = 16)";
    let mut cluster = Cluster::new("ascending-key")?;
    cluster.add(1, &[])?;
    let client = cluster.client(0).await?;
    client.batch_execute("CREATE TABLE event (id bigint PRIMARY KEY)").await?;
    let (began, mut rows) = (Instant::now(), 0_i64);
    let ascending = loop {
        for _ in 0..50 {
            rows += 1;
            client.batch_execute(&format!("INSERT INTO event VALUES ({rows})")).await?;
        }
        let hot = client.query("SHOW HOT RANGES", &[]).await?;
        if let Some(range) = hot.into_iter().find(|range| range.get::<_, Option<&str>>("load") == Some("ascending key")) {
            break range;
        }
        ensure!(began.elapsed() < LIMIT, "no range has an ascending key after {rows} inserts");
    };
    let [table, index, hint] = ["table_name", "index_name", "hint"].map(|column| ascending.get::<_, String>(column));
    ensure!(table == "event" && index == "event_pkey" && hint.ends_with(STATEMENT), "{table}, {index}: {hint}");

    client.batch_execute(STATEMENT).await?;
    let after =
        client.query_one("SELECT reloptions::text, (SELECT count(*) FROM event) FROM pg_class WHERE relname = 'event_pkey'", &[]).await?;
    assert_eq!((after.get::<_, &str>(0), after.get::<_, i64>(1)), ("{bucket_count=16}", rows));
    Ok(())
}

/// A benchmark: `scripts/verify snapshot-rate`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a benchmark"]
async fn snapshot_rate() -> Result<()> {
    const RATE_MIB: u32 = 32;
    const ROWS: u32 = 400_000;
    const ROW_BYTES: u32 = 1024;
    let mut cluster = Cluster::new("snapshot-rate")?;
    let matrix = cluster.scratch.path().join("distances");
    std::fs::write(&matrix, "a b 190\n")?;
    let (matrix, rate) = (matrix.display().to_string(), RATE_MIB.to_string());
    let flags = |locality| [("--latency-matrix", matrix.as_str()), ("--snapshot-rate-mib", rate.as_str()), ("--locality", locality)];
    cluster.add(1, &flags("region=a"))?;
    let client = cluster.client(0).await?;
    client
        .batch_execute("CREATE TABLE t (k int PRIMARY KEY, noise bytea); ALTER TABLE t CONFIGURE ZONE USING constraints = '[+region=a]'")
        .await?;
    let noise: Vec<String> = (0..ROW_BYTES / 64).map(|part| format!("sha512(int8send(g * 100::int8 + {part}))")).collect();
    for first in (0..ROWS).step_by(5000) {
        client
            .batch_execute(&format!("INSERT INTO t SELECT g, {} FROM generate_series({first}, {first} + 4999) g", noise.join(" || ")))
            .await?;
    }
    cluster.add(1, &flags("region=b"))?;
    for (region, node) in [("b", 2), ("a", 1), ("b", 2)] {
        let began = Instant::now();
        client.batch_execute(&format!("ALTER TABLE t CONFIGURE ZONE USING constraints = '[+region={region}]'")).await?;
        wait_for_ranges(&client, "FROM TABLE t", |ranges| ranges.iter().all(|range| range.leaseholder == node)).await?;
        let (mib, seconds) = (f64::from(ROWS * ROW_BYTES) / f64::from(1 << 20), began.elapsed().as_secs_f64());
        println!(
            "{mib:.0} MiB to region {region} in {seconds:.1} s from the statement to the lease: {:.1} MiB/s of {RATE_MIB}",
            mib / seconds
        );
        ensure!(mib / seconds >= f64::from(RATE_MIB) / 2.0, "less than half of the configured rate");
        wait_for_ranges(&client, "FROM TABLE t", |ranges| ranges.iter().all(|range| range.voters == [node])).await?;
    }
    Ok(())
}
