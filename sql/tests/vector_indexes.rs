//! Approximate nearest-neighbor indexes: what they find, when they get centroids, and what writers notice of them.

use std::time::Duration;

use crate::client::{Client, Gateways, simulated};

const TABLE: &str = "create extension vector; create table item (id int primary key, kind int, v vector(8))";

/// Rows `first..=last`, around 20 centers.
fn fill(first: u32, last: u32) -> String {
    let element = "(sin(g % 20 * i * i + i) + 0.2 * sin(g * i * 7.7 + g * g))::real";
    format!(
        "insert into item select g, g % 100, array(select {element} from generate_series(1, 8) i)::vector from generate_series({first}, {last}) g"
    )
}

fn nearest(condition: &str, operator: &str, to: u32) -> String {
    format!("select id from item where {condition} order by v {operator} (select v from item where id = {to}) limit 10")
}

async fn reads_index(client: &mut Client, query: &str) -> bool {
    client.run(&format!("explain (costs off) {query}")).await.expect(query).concat().join("\n").contains("item_v_idx")
}

/// How many of the ten nearest rows the index finds.
async fn found(client: &mut Client, query: &str) -> usize {
    let approximate = client.run(query).await.expect(query);
    client.all("set enable_indexscan = off").await;
    assert!(!reads_index(client, query).await);
    let exact = client.run(query).await.expect(query);
    client.all("reset enable_indexscan").await;
    assert_eq!((approximate.len(), exact.len()), (10, 10), "{query}");
    approximate.iter().filter(|row| exact.contains(row)).count()
}

async fn assert_consistent(client: &mut Client) {
    assert_eq!(client.run("select kind, detail from meridian_check('item')").await.unwrap(), Vec::<Vec<String>>::new());
}

#[test]
fn each_metric_finds_the_nearest_rows() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all(&format!("{TABLE}; {}; analyze item", fill(1, 4000))).await;
        for (class, operator) in [("l2", "<->"), ("ip", "<#>"), ("cosine", "<=>"), ("l1", "<+>")] {
            client.all(&format!("create index on item using hnsw (v vector_{class}_ops)")).await;
            let mut total = 0;
            for to in [7, 1234, 3999] {
                assert!(reads_index(&mut client, &nearest("true", operator, to)).await, "{class}");
                total += found(&mut client, &nearest("true", operator, to)).await;
            }
            assert!(total >= 28, "{class}: {total} of 30");
            client.all("drop index item_v_idx").await;
        }
    });
}

#[test]
fn an_index_can_be_over_a_cast_and_keeps_the_type_of_its_column() {
    simulated(async {
        let gateways = Gateways::start(4).await;
        let mut client = gateways.client(0).await;
        client.all(&format!("{TABLE}; {}; analyze item", fill(1, 4000))).await;
        for (key, class, distance) in [
            ("v::halfvec(8)", "halfvec_l2_ops", "<-> '[1,0,1,0,1,0,1,0]'"),
            ("binary_quantize(v)::bit(8)", "bit_hamming_ops", "<~> '10101010'"),
        ] {
            client.all(&format!("create index item_v_idx on item using hnsw (({key}) {class})")).await;
            let query = format!("select {key} {distance} from item order by 1 limit 10");
            assert!(reads_index(&mut client, &query).await && found(&mut client, &query).await >= 9, "{key}");
            client.all(&fill(4001, 4010)).await;
            assert_consistent(&mut client).await;
            client.all("delete from item where id > 4000; drop index item_v_idx").await;
        }
        client.all("create index on item using hnsw (v vector_l2_ops)").await;
        for (ty, code) in [("halfvec(8)", "42804"), ("vector", "22023")] {
            assert_eq!(client.run(&format!("alter table item alter v type {ty}")).await.expect_err(ty).code.as_str(), code);
        }
    });
}

#[test]
fn a_filter_does_not_shorten_the_result_and_changes_are_seen_at_once() {
    simulated(async {
        let gateways = Gateways::start(2).await;
        let (mut client, mut other) = (gateways.client(0).await, gateways.client(1).await);
        client.all(&format!("{TABLE}; {}; analyze item", fill(1, 4000))).await;
        client.all("create index on item using ivfflat (v vector_l2_ops) with (lists = 40)").await;
        // No row of these kinds lies around the center of row 7.
        assert!(found(&mut client, &nearest("kind % 20 in (3, 4)", "<->", 7)).await > 0);
        let query = "select id from item order by v <-> '[5,5,5,5,5,5,5,5]' limit 1";
        assert!(reads_index(&mut client, query).await);
        client.all("set ivfflat.probes = 3; begin; update item set v = '[5,5,5,5,5,5,5,4]' where id = 9").await;
        // Writers of one list do not wait for each other.
        other.all("insert into item values (5000, 0, '[5,5,5,5,5,5,5,3]')").await;
        client.all("commit").await;
        assert_eq!(client.run(query).await.unwrap(), [["9"]]);
        client.all("begin; delete from item where id = 9").await;
        assert_eq!(client.run(query).await.unwrap(), [["5000"]]);
        client.all("rollback; reindex index item_v_idx").await;
        assert_eq!(other.run(query).await.unwrap(), [["9"]]);
        // The centroids are no parameter.
        client.all("alter index item_v_idx reset (\"@codebook\")").await;
        assert_consistent(&mut client).await;
    });
}

/// 4,000 rows with a trained index, and a gateway that runs jobs.
async fn indexed() -> (Gateways, Client) {
    let gateways = Gateways::start(5).await;
    gateways.start_upkeep(0);
    let mut client = gateways.client(0).await;
    client.all(&format!("{TABLE}; {}; create index on item using hnsw (v vector_l2_ops); analyze item", fill(1, 4000))).await;
    (gateways, client)
}

#[test]
fn pages_by_offset_are_the_parts_of_one_result() {
    simulated(async {
        let (_gateways, mut client) = indexed().await;
        client.all("set hnsw.ef_search = 2").await;
        for to in 1..15 {
            let (query, mut pages) = (nearest("true", "<->", to), Vec::new());
            for offset in [0, 10, 20] {
                pages.extend(client.run(&format!("{query} offset {offset}")).await.unwrap());
            }
            assert!(reads_index(&mut client, &format!("{query} offset 20")).await);
            let mut whole = client.run(&query.replace("limit 10", "limit 30")).await.unwrap();
            [&mut pages, &mut whole].into_iter().for_each(|rows| rows.sort());
            assert_eq!(pages, whole);
        }
    });
}

async fn requests(client: &mut Client, query: &str) -> u32 {
    let plan = client.run(&format!("explain (analyze) {query}")).await.unwrap().concat().join(" ");
    plan.split(' ').find_map(|word| word.strip_prefix("local=")).unwrap().parse().unwrap()
}

#[test]
fn only_an_upper_bound_on_its_own_distance_ends_a_search() {
    simulated(async {
        let (_gateways, mut client) = indexed().await;
        client.all("set hnsw.ef_search = 2").await;
        let vectors = client.run("select v from item where id in (7, 8) order by id").await.unwrap().concat();
        let [own, other] = [0, 1].map(|at| format!("(v <-> '{}')", vectors[at]));
        for condition in [format!("{own} > 1.5"), format!("{own} * -1 < -1.5"), format!("{other} < 1")] {
            let query = nearest(&condition, "<->", 7);
            assert!(reads_index(&mut client, &query).await);
            assert_eq!(client.run(&query).await.unwrap().len(), 10, "{condition}");
        }
        for condition in [format!("{own} < 0.001"), format!("1 - {own} / 2 >= 0.9995"), format!("-0.001 < -{own}")] {
            let query = nearest(&condition, "<->", 7);
            assert!(reads_index(&mut client, &query).await);
            assert_eq!(client.run(&query).await.unwrap(), [["7"]]);
            // The search does not recognize a bound inside `abs`.
            let unbounded = requests(&mut client, &query.replace(&own, &format!("abs{own}"))).await;
            let bounded = requests(&mut client, &query).await;
            assert!(bounded * 2 < unbounded, "{condition}: {bounded} and {unbounded} requests");
        }
    });
}

#[test]
fn analyze_rebuilds_an_index_whose_vectors_have_changed_and_open_transactions_still_write() {
    simulated(async {
        let (gateways, mut client) = indexed().await;
        let rebuilds = "select status from meridian_jobs where job_type = 'VECTOR INDEX REBUILD'";
        assert!(client.run(rebuilds).await.unwrap().is_empty());
        client.all("update item set v = v * '[-1,1,-1,1,-1,1,-1,1]'").await;
        let (mut searcher, mut writer) = (gateways.client(1).await, gateways.client(2).await);
        searcher.all(&format!("begin isolation level repeatable read; {}", nearest("true", "<->", 7))).await;
        writer.all("begin isolation level serializable; select kind from item where id = 2").await;
        client.all("vacuum analyze item").await;
        assert_eq!(client.run(rebuilds).await.unwrap(), [["succeeded"]]);

        let far = "select id from item order by v <-> '[5,5,5,5,5,5,5,5]' limit 1";
        searcher.all("savepoint s; delete from item where id = 4; rollback to s; delete from item where id = 3").await;
        searcher.all("update item set v = '[5,5,5,5,5,5,5,4]' where id = 1").await;
        assert_eq!(searcher.run(far).await.unwrap(), [["1"]]);
        searcher.all("commit").await;
        writer.all("update item set v = '[0,0,0,0,0,0,0,0]' where id = 2; commit").await;
        assert_eq!(client.run(far).await.unwrap(), [["1"]]);
        assert_consistent(&mut client).await;
    });
}

#[test]
fn an_index_of_an_empty_table_gets_centroids_when_the_table_has_grown() {
    simulated(async {
        let gateways = Gateways::start(3).await;
        (0..3).for_each(|gateway| gateways.start_upkeep(gateway));
        let mut client = gateways.client(0).await;
        client.all(&format!("{TABLE}; create index on item using hnsw (v vector_l2_ops); {}", fill(1, 100))).await;
        let query = nearest("true", "<->", 7);
        assert_eq!(found(&mut client, &query).await, 10);
        client.all(&fill(101, 4000)).await;
        for second in 0..120 {
            client.all(&fill(5000 + second, 5000 + second)).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        assert!(reads_index(&mut client, &query).await);
        assert!(found(&mut client, &query).await >= 9);
        let indexes = client.run("select relname, reloptions is null from pg_class where relname like 'item\\_v%'").await.unwrap();
        assert_eq!(indexes, [["item_v_idx", "t"]]);
        assert_consistent(&mut client).await;
    });
}
