//! A scan asks all ranges that other nodes lead at the same time. It gives the same rows in the same order wherever they are led, and what it has read counts in
//! every one of them.

use std::time::Duration;

use crate::client::{Client, Gateways, simulated};

/// The rows of one range fill several pages.
const TABLE: &str = "create table t (g int, id int, v int, pad text, primary key (g, id)); create index on t (v); \
    insert into t select n % 10, n, n * 7 % 1000, repeat(md5(n::text), 120) from generate_series(1, 3000) n; analyze t; \
    alter table t split at values (1, 0), (2, 1500), (3, 0), (3, 700), (6, 0), (9, 2900)";

const QUERIES: [&str; 10] = [
    "select * from t order by g, id",
    "select g, id, pad from t where v % 2 = 0 order by g desc, id desc",
    "select g, id from t where g between 2 and 3 and id > 2900 order by g, id",
    "select id, pad from t where g in (0, 2, 3, 9) and v > 10 order by g, id",
    "select id from t where g in (2, 3, 9) and id between 600 and 800 order by g desc, id desc",
    "select id from t where g = 3 and id in (3, 693, 703, 2993, 4) and v >= 0 order by g, id",
    "select g, count(*), sum(v), max(pad) from t group by g order by g",
    "select count(*), min(id) from t where g in (1, 3, 6) and v < 500",
    "select id from t where v between 100 and 103 order by v, g, id",
    "select id from t where v > 990 order by g, id limit 5",
];

async fn loaded() -> (Gateways, Client) {
    let gateways = Gateways::start(1).await;
    let mut client = gateways.client(0).await;
    client.all(TABLE).await;
    (gateways, client)
}

/// Has the n-th range led by the node that `leader` names for it.
async fn lead(gateways: &Gateways, leader: impl Fn(usize) -> usize) {
    for (n, range) in gateways.cluster.ranges().into_iter().enumerate().skip(1) {
        gateways.cluster.move_lease(range, gateways.nodes[leader(n)].node()).await;
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
}

/// The answers, by themselves and over own writes in one of the ranges.
async fn answers(client: &mut Client) -> Vec<Vec<Vec<String>>> {
    let mut all = Vec::new();
    for before in ["begin", "begin; delete from t where g = 3 and id < 100; insert into t values (3, 4, 102, 'own')"] {
        client.all(before).await;
        for query in QUERIES {
            all.push(client.run(query).await.expect(query));
        }
        client.all("rollback").await;
    }
    all
}

#[test]
fn rows_are_the_same_wherever_their_ranges_are_led() {
    simulated(async {
        let (gateways, mut client) = loaded().await;
        let at_home = answers(&mut client).await;
        assert!(at_home[0].len() == 3000 && at_home.iter().all(|rows| !rows.is_empty()));
        let layouts: [fn(usize) -> usize; 2] = [|_| 1, |n| n % 3];
        for layout in layouts {
            lead(&gateways, layout).await;
            for (n, rows) in answers(&mut client).await.iter().enumerate() {
                assert!(*rows == at_home[n], "{}", QUERIES[n % QUERIES.len()]);
            }
        }
    });
}

#[test]
fn a_row_that_comes_into_any_range_of_a_sum_is_a_conflict() {
    simulated(async {
        let (gateways, mut reader) = loaded().await;
        let mut writer = gateways.client(1).await;
        reader.all("create table total (sum bigint); insert into total values (0)").await;
        lead(&gateways, |n| n % 3).await;
        for group in [0, 1, 2, 3, 6, 9] {
            reader.all("begin isolation level serializable; select sum(v) from t").await;
            // Each reads what the other one writes.
            writer
                .all(&format!(
                    "begin isolation level serializable; select * from total; insert into t values ({group}, 5000, 1, ''); commit"
                ))
                .await;
            let refused = reader.run("update total set sum = sum + 1; commit").await.expect_err("both have committed");
            assert_eq!(refused.code.as_str(), "40001", "group {group}");
            reader.all("rollback").await;
        }
    });
}

/// Each write holds its latch while it is replicated, and there is always one.
#[test]
fn reads_of_many_rows_end_beside_writers_that_never_pause() {
    simulated(async {
        let gateways = Gateways::start(2).await;
        gateways.cluster.set_apply_delay(Some(Duration::from_millis(75)));
        let mut reader = gateways.client(0).await;
        reader.all("create table t (id int primary key, v int); insert into t select n, 0 from generate_series(1, 20) n").await;
        reader.all("create table noted (rows bigint)").await;
        for id in 1..=20 {
            let mut writer = gateways.client(id % 3).await;
            tokio::spawn(async move { while writer.run(&format!("update t set v = v + 1 where id = {id}")).await.is_ok() {} });
            tokio::time::sleep(Duration::from_millis(7)).await;
        }
        for (statements, rows) in [
            (&["select count(*) from t"][..], "20"),
            (&["select count(*) from (select * from t limit 15) some_rows"], "15"),
            (&["select count(id) from t", "insert into t values (21, 0)"], "20"),
            (&["select count(*) from t where id in (1, 3, 5, 7, 9, 11, 13, 15, 17, 19)", "insert into noted values (1)"], "10"),
        ] {
            let answer = tokio::time::timeout(Duration::from_secs(5), reader.block(statements, Duration::ZERO)).await;
            assert_eq!(answer.expect(statements[0]).expect(statements[0]), [[rows]]);
        }
    });
}
