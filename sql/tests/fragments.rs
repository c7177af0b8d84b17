//! Queries give the same answers as fragments on three nodes, and keep the guarantees of their transaction.

use std::time::Duration;

use meridian_txn::api::NodeId;
use meridian_txn::solo::NetworkFaults;

use crate::client::{Client, Gateways, simulated, simulated_with_low};

/// A gateway without replicas.
const GATEWAY: usize = 3;
const ORDERS: u64 = 1200;
const LINES: u64 = 3 * ORDERS;
const REPORT: &str = "select kind, count(*), sum(amount) from orders join lines using (id) group by kind order by kind";

/// `key` follows the primary keys, and `with` the tables.
async fn start(key: &str, with: &str) -> (Gateways, Client) {
    let gateways = Gateways::with_nodes(1, 4).await;
    (0..4).for_each(|gateway| gateways.start_upkeep(gateway));
    let mut client = gateways.client(GATEWAY).await;
    for statement in [
        format!("create table orders (id int primary key {key}, kind int, note text) {with}"),
        format!("create table notes (id int primary key {key}, note varchar) {with}"),
        format!("create table lines (id bigint, n int, amount numeric, at timestamptz, primary key (id, n) {key}) {with}"),
        "create table kinds as select g as kind, 'kind ' || g % 4 as name from generate_series(0, 7) g".into(),
        format!(
            "insert into orders select g, nullif(g % 11, 10), repeat(md5(g::text), case g when 7 then 900 else 1 end) from generate_series(1, {ORDERS}) g"
        ),
        "insert into notes select 2 * g, g % 5 from generate_series(1, 700) g".into(),
        format!("insert into lines select g / 3 + 9, g % 3, g * 7 % 97, to_timestamp(g * 600) from generate_series(1, {LINES}) g"),
        "alter table lines split at values (200, 1), (401), (602, 2), (803), (1004, 1); alter table orders split at values (333), (777)"
            .into(),
        "analyze; set distsql = on; set timezone = 'Asia/Tokyo'".into(),
    ] {
        client.all(&statement).await;
    }
    for (range, node) in gateways.cluster.ranges().into_iter().zip((1..=3).cycle()) {
        gateways.cluster.move_lease(range, NodeId(node)).await;
    }
    client.all("select count(*) from lines; select count(*) from orders").await;
    (gateways, client)
}

/// The nodes that have run fragments of a query, each with the rows that it has scanned.
async fn fragments(client: &mut Client, query: &str) -> Vec<(u64, u64)> {
    let plan = client.run(&format!("explain analyze {query}")).await.unwrap().concat();
    let line = plan.iter().find(|line| line.contains("Fragments:")).map_or("", String::as_str);
    let numbers: Vec<u64> = line.split(|c: char| !c.is_ascii_digit()).filter_map(|number| number.parse().ok()).collect();
    numbers.chunks(2).map(|pair| (pair[0], pair[1])).collect()
}

async fn assert_same_answer(client: &mut Client, query: &str) {
    let distributed = client.run(query).await.unwrap();
    client.all("set distsql = off").await;
    assert_eq!(distributed, client.run(query).await.unwrap(), "{query}");
    client.all("set distsql = on").await;
}

const QUERIES: [&str; 14] = [
    REPORT,
    "select * from lines order by amount desc, at limit 10 offset 5",
    "select id, md5(note) from orders order by length(note) desc, kind nulls first, note limit 4",
    "select distinct amount % 5, n from lines order by 1, 2",
    "select n, count(distinct amount), sum(distinct id % 9) filter (where amount > 90) from lines group by n order by n",
    "select name, avg(amount), min(at) from lines join orders using (id) join kinds using (kind) group by name order by name",
    "select kind, count(*) from lines left join orders using (id) group by kind order by kind",
    "select count(*), count(amount) from orders left join lines on lines.id = orders.id and amount > kind * 9",
    "select count(*), sum(id) from lines where not exists (select from notes where notes.id = lines.id)",
    "select count(*) from orders where exists (select from lines where lines.id = orders.id and n > 0)",
    "select notes.note, count(*) from orders join notes using (id) group by 1 order by 1",
    "select at::date, count(*) from lines join orders using (id) join notes using (id) where id > 150 group by 1 order by 1",
    "select count(*), sum(kind) from lines join orders on orders.id = lines.n + 1",
    "select count(*), count(t.id) from lines l join orders o on o.id = l.id + l.n left join notes t on t.id = l.id and t.id = o.id",
];

fn answers_as_the_gateway(key: &'static str, with: &'static str) {
    simulated(async move {
        let (_gateways, mut client) = start(key, with).await;
        for query in QUERIES {
            assert_same_answer(&mut client, query).await;
            let nodes = fragments(&mut client, query).await;
            assert!(nodes.len() > 1 && nodes.iter().all(|(node, _)| *node <= 3), "{query}: {nodes:?}");
        }
    });
}

#[test]
fn ordinary_tables_answer_as_at_the_gateway() {
    answers_as_the_gateway("", "");
}

#[test]
fn sharded_tables_answer_as_at_the_gateway() {
    answers_as_the_gateway("using hash with (bucket_count = 4)", "");
}

#[test]
fn colocated_tables_answer_as_at_the_gateway() {
    answers_as_the_gateway("", "with (colocate_by = id, colocate_buckets = 8)");
}

#[test]
fn no_node_reads_more_than_half_of_a_join() {
    simulated(async {
        let (_gateways, mut client) = start("", "").await;
        let nodes = fragments(&mut client, REPORT).await;
        assert!(nodes.len() == 3 && nodes.iter().all(|(_, rows)| *rows <= (ORDERS + LINES) / 2), "{nodes:?}");
        let repeated = nodes.iter().map(|(_, rows)| rows).sum::<u64>() - ORDERS - LINES;
        assert!(repeated <= 3, "only three orders have lines in two ranges: {nodes:?}");
        client.all("reset distsql").await;
        assert_eq!(fragments(&mut client, REPORT).await, [], "small tables are joined at the gateway");
    });
}

#[test]
fn the_gateway_runs_the_fragment_with_own_writes() {
    simulated(async {
        let (_gateways, mut client) = start("", "").await;
        client.all("begin; update lines set amount = 5000 where id = 20; delete from orders where id = 21").await;
        assert_same_answer(&mut client, REPORT).await;
        assert!(matches!(fragments(&mut client, REPORT).await[..], [_, _, (4, _)]));
    });
}

#[test]
fn fragments_keep_the_snapshot_and_are_validated() {
    simulated(async {
        let (gateways, mut client) = start("", "").await;
        let mut other = gateways.client(0).await;
        for (change, outcome) in [("at = now()", None), ("amount = amount + 1", Some("40001"))] {
            client.all("begin isolation level serializable").await;
            let before = client.run(REPORT).await.unwrap();
            other.all(&format!("begin; select count(*) from kinds; update lines set {change} where id = 500; commit")).await;
            assert_eq!(client.run(REPORT).await.unwrap(), before);
            let committed = client.run("insert into kinds values (9); commit").await;
            assert_eq!(committed.as_ref().err().map(|error| error.code.as_str()), outcome, "{change}");
        }
    });
}

#[test]
fn fragments_keep_row_security_and_report_errors() {
    simulated(async {
        let (_gateways, mut client) = start("", "").await;
        let failing = "select sum(100 / n) from lines join orders using (id)";
        assert_eq!(client.run(failing).await.unwrap_err().code.as_str(), "22012");
        client.all("create role reader; grant select on lines, orders to reader; alter table lines enable row level security").await;
        client.all("create policy p on lines using (n > current_setting('app.above')::int); set role reader; set app.above = 0").await;
        assert_same_answer(&mut client, failing).await;
        assert_eq!(client.run("select count(distinct n) from lines").await.unwrap(), [["2"]]);
    });
}

#[test]
fn a_lost_node_costs_no_row_and_a_timeout_ends_the_wait() {
    simulated(async {
        let (gateways, mut client) = start("", "").await;
        let expected = client.run(REPORT).await.unwrap();
        gateways.cluster.kill(NodeId(2), Duration::from_millis(500));
        assert_eq!(client.run(REPORT).await.unwrap(), expected);
        client.all("set statement_timeout = 5").await;
        gateways.cluster.set_network(NetworkFaults { delay_ms_max: 300, ..Default::default() });
        let began = tokio::time::Instant::now();
        assert_eq!(client.run(REPORT).await.unwrap_err().code.as_str(), "57014");
        assert!(began.elapsed() < Duration::from_millis(50));
    });
}

#[test]
fn trailing_blanks_of_a_domain_do_not_count() {
    simulated(async {
        let (_gateways, mut client) = start("", "").await;
        client.all("create domain padded as bpchar; create table t (id int primary key, c padded)").await;
        client.all("insert into t values (1, 'a '), (2, 'a')").await;
        assert_eq!(client.run("select id from t order by c, id limit 1").await.unwrap(), [["1"]]);
    });
}

/// Neither side is small, and no key leads both tables.
const EXCHANGED: [&str; 6] = [
    "select count(*), sum(a.amount * b.n) from lines a join lines b on a.at = b.at + interval '10 min'",
    "select b.n, count(*) from lines a left join lines b on a.id + a.n = b.id * 3 + b.n and b.amount > 9 group by 1 order by 1",
    "select count(*) from lines a where not exists (select from lines b where b.amount * 3.0 + b.id = a.id * 2 + a.n)",
    "select at::date, amount, count(*), avg(id) from lines group by 1, 2 order by 3 desc, 1, 2 limit 7",
    "select count(*), max(total) from (select id, sum(amount) total from lines group by 1 having max(amount) > 50) s",
    "select kind, a.amount, count(*) from lines a join lines b on a.at = b.at join orders on orders.id = b.id + 1 group by 1, 2 order by 3, 1, 2 limit 9",
];

/// Whether an operator below the first distributed one has received rows on three nodes.
async fn has_exchange(client: &mut Client, query: &str) -> bool {
    let plan = client.run(&format!("explain analyze {query}")).await.unwrap().concat();
    plan.iter().filter(|line| line.contains("Fragments:")).skip(1).any(|line| line.matches("node").count() == 3)
}

#[test]
fn large_joins_and_groups_are_repartitioned() {
    simulated_with_low("EXCHANGE_CHUNK_BYTES,CORE_FRAGMENT_ROWS", async {
        let (_gateways, mut client) = start("", "").await;
        for query in EXCHANGED {
            assert_same_answer(&mut client, query).await;
            assert!(has_exchange(&mut client, query).await, "{query}");
        }
        let nodes = fragments(&mut client, EXCHANGED[0]).await;
        assert!(nodes.len() == 3 && nodes.iter().all(|(_, rows)| *rows <= LINES), "each node reads at most half: {nodes:?}");
    });
}

#[test]
fn the_gateway_runs_a_plan_whose_exchange_has_own_writes_or_loses_a_node() {
    simulated_with_low("EXCHANGE_CHUNK_BYTES", async {
        let (gateways, mut client) = start("", "").await;
        let expected = client.run(EXCHANGED[0]).await.unwrap();
        client.all("begin; update lines set amount = 5000 where id = 20").await;
        assert_same_answer(&mut client, EXCHANGED[0]).await;
        client.all("rollback").await;
        let kill = async {
            tokio::time::sleep(Duration::from_millis(60)).await;
            gateways.cluster.kill(NodeId(2), Duration::from_millis(500));
        };
        assert_eq!(tokio::join!(client.run(EXCHANGED[0]), kill).0.unwrap(), expected);
    });
}

#[test]
fn the_cores_of_one_node_share_a_join() {
    simulated_with_low("CORE_FRAGMENT_ROWS", async {
        let (gateways, _) = start("using hash with (bucket_count = 4)", "").await;
        for range in gateways.cluster.ranges() {
            gateways.cluster.move_lease(range, NodeId(1)).await;
        }
        let mut client = gateways.client(0).await;
        client.all("set distsql = on").await;
        for query in [REPORT, EXCHANGED[0]] {
            assert_same_answer(&mut client, query).await;
            assert!(matches!(fragments(&mut client, query).await[..], [(1, _)]), "{query}");
        }
    });
}

const LOW_FOR_INDEXES: &str = "AUTO_FRAGMENT_ROWS,EXCHANGE_CHUNK_BYTES";

fn fragment_rows(gateways: &Gateways) -> Vec<u64> {
    (0..4).map(|node| gateways.database(node).fragment_rows()).collect()
}

async fn assert_indexes_are_whole(client: &mut Client) {
    assert_eq!(client.run("select kind, object, detail from meridian_check('lines')").await.unwrap(), Vec::<Vec<String>>::new());
}

#[test]
fn no_node_reads_more_than_half_of_an_index_build() {
    simulated_with_low(LOW_FOR_INDEXES, async {
        let (gateways, mut client) = start("", "").await;
        for (build, rows) in [
            ("create index on lines (amount)", LINES),
            ("create unique index on lines (at desc) include (amount)", LINES),
            ("create index on lines (lower(amount::text) collate \"und-x-icu\", n) where n > 0", LINES / 3 * 2),
            ("create index on lines (at) using hash with (bucket_count = 4)", LINES),
        ] {
            let before = fragment_rows(&gateways);
            client.all(build).await;
            let read: Vec<u64> = fragment_rows(&gateways).into_iter().zip(before).map(|(after, before)| after - before).collect();
            assert!(read.iter().sum::<u64>() == rows && read.iter().all(|own| *own <= rows / 2), "{build}: {read:?}");
        }
        assert_indexes_are_whole(&mut client).await;
        assert_eq!(client.run("create unique index on lines (amount)").await.unwrap_err().code.as_str(), "23505");
    });
}

#[test]
fn an_index_build_outlasts_a_node_that_is_lost_during_the_merge() {
    simulated_with_low(LOW_FOR_INDEXES, async {
        let (gateways, mut client) = start("", "").await;
        let before = fragment_rows(&gateways)[1];
        let kill = async {
            let began = tokio::time::Instant::now();
            while fragment_rows(&gateways)[1] == before {
                assert!(began.elapsed() < Duration::from_secs(10), "node 2 has run no fragment");
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            // By then the gateway is merging.
            tokio::time::sleep(Duration::from_millis(50)).await;
            gateways.cluster.set_cut(Some((NodeId(2), NodeId(4))));
            gateways.cluster.kill(NodeId(2), Duration::from_millis(500));
        };
        tokio::join!(client.all("create unique index on lines (at)"), kill);
        gateways.cluster.set_cut(None);
        assert_indexes_are_whole(&mut client).await;
    });
}
