//! A join chooses between index lookups and a scan by the rows that it really meets, and gives the same rows either way.

use crate::client::{Client, Gateways, simulated};

const ITEMS: u64 = 20_000;

/// The statistics say that `line` has `analyzed` rows, and it has `actual`.
async fn shop(analyzed: u64, actual: u64) -> (Gateways, Client) {
    let gateways = Gateways::start(1).await;
    let mut client = gateways.client(0).await;
    let lines = |count: u64| format!("insert into line select g, g * 7919::bigint % {ITEMS} from generate_series(1, {count}) g");
    client
        .all(&format!(
            "create table item (shop int, id int, price int, primary key (shop, id)); \
             insert into item select 1, g, g % 100 from generate_series(0, {ITEMS} - 1) g; \
             create table line (id int primary key, item int); {}; analyze",
            lines(analyzed),
        ))
        .await;
    // The gateway that writes the rows corrects its own estimate.
    gateways.client(1).await.all(&format!("delete from line; {}", lines(actual))).await;
    (gateways, client)
}

async fn plan(client: &mut Client, query: &str) -> String {
    client.run(&format!("explain {query}")).await.expect(query).concat().join("\n")
}

/// The rows that all statements so far have read from a table.
async fn rows_read(client: &mut Client, table: &str) -> u64 {
    let query = format!("select seq_tup_read + coalesce(idx_tup_fetch, 0) from pg_stat_user_tables where relname = '{table}'");
    client.run(&query).await.expect("statistics")[0][0].parse().expect("a count")
}

const JOIN: &str = "select count(price) from line join item on item.shop = 1 and item.id = line.item";

/// Runs the join by itself and in blocks, and answers how many items each run has read.
async fn items_read(client: &mut Client, lines: u64) -> Vec<u64> {
    let mut counts = Vec::new();
    for (before, after) in [("select", "select"), ("begin isolation level read committed", "commit"), ("begin", "commit")] {
        let start = rows_read(client, "item").await;
        client.all(before).await;
        assert_eq!(client.run(JOIN).await.expect(JOIN), [[lines.to_string()]]);
        client.all(after).await;
        counts.push(rows_read(client, "item").await - start);
    }
    counts
}

#[test]
fn an_estimate_100_times_too_high_reads_only_the_partners() {
    simulated(async {
        let (_gateways, mut client) = shop(5000, 50).await;
        let plan = plan(&mut client, JOIN).await;
        assert!(plan.contains("Hash Join"), "{plan}");
        assert_eq!(items_read(&mut client, 50).await, [50; 3]);
    });
}

#[test]
fn an_estimate_100_times_too_low_reads_the_table_once() {
    simulated(async {
        let (_gateways, mut client) = shop(500, 50_000).await;
        let plan = plan(&mut client, JOIN).await;
        assert!(plan.contains("Lookup Join"), "{plan}");
        let [alone, read_committed, serializable] = items_read(&mut client, 50_000).await[..] else { panic!("three runs") };
        assert!(alone.max(read_committed) <= ITEMS + ITEMS / 32, "{alone} and {read_committed} items");
        assert!(serializable <= ITEMS + ITEMS / 2, "{serializable} items");
    });
}

#[test]
fn a_right_estimate_of_many_rows_scans_the_table() {
    simulated(async {
        let (_gateways, mut client) = shop(5000, 5000).await;
        assert_eq!(items_read(&mut client, 5000).await, [ITEMS; 3]);
    });
}

/// `big` has indexes, `copy` has the same rows without any, and the statistics of `few` promise far more rows than it has.
const KINDS: &str = "create table big (id int primary key, grp int, name varchar(20), amount numeric, day date, note text); \
    insert into big select g, nullif(g % 3000, 7), 'n' || g, g / 10.0, date '2020-01-01' + g % 500, 'x' || g % 7 \
    from generate_series(1, 12000) g; \
    create index on big (grp desc); create unique index on big (name); create index on big (amount); create index on big (day) include (grp); \
    create table copy as select * from big; \
    create table few (id bigint primary key, grp int, name text, amount numeric); \
    insert into few select g, g, 'n' || g, g from generate_series(1, 9000) g; analyze; delete from few; \
    insert into few values (1, 5, 'n3', 1.0), (2, 5, 'n3', 1.00), (250, null, null, null), (399, 2999, 'none', 0.5), (5000000000, 7, 'n9', 7)";

/// Queries over `{t}`, each with whether it must read only a few of its rows.
const QUERIES: [(&str, bool); 14] = [
    ("select few.id, t.note from few join {t} t on t.id = few.id", true),
    ("select few.id, t.id, t.note from few join {t} t on t.grp = few.grp", true),
    ("select few.id, t.id from few join {t} t on t.name = few.name", true),
    ("select few.id, t.id from few join {t} t on t.amount = few.amount", true),
    ("select few.id, t.note from few left join {t} t on t.id = few.id and t.note <> 'x1'", true),
    ("select few.id, t.id from few join {t} t on t.grp = few.grp and t.id > few.id * 3000", true),
    ("select few.id, t.id from few join {t} t on t.id = few.id and t.grp = few.grp - 4", true),
    ("select few.id, t.id from few join {t} t on t.id = few.id where t.day > '2020-01-02' and t.day <= '2020-12-01'", true),
    ("select few.id, t.id from few join {t} t on t.grp = few.grp where t.id >= 3005", true),
    ("select few.id from few where not exists (select from {t} t where t.name = few.name)", true),
    ("select t.id from {t} t where t.grp in (select grp from few)", true),
    ("select few.id, t.id from few join {t} t on t.id = few.id where few.id < 0", true),
    ("select count(*) from {t} t left join few on t.id = few.id", false),
    ("select count(*) from few full join {t} t on t.id = few.id", false),
];

#[test]
fn lookups_give_the_rows_of_the_scan() {
    simulated(async {
        let gateways = Gateways::start(2).await;
        let mut client = gateways.client(0).await;
        client.all(KINDS).await;
        for (query, is_narrow) in QUERIES {
            let on = |table: &str| query.replace("{t}", table);
            let start = rows_read(&mut client, "big").await;
            let mut found = client.run(&on("big")).await.expect(query);
            let read = rows_read(&mut client, "big").await - start;
            let mut expected = client.run(&on("copy")).await.expect(query);
            found.sort();
            expected.sort();
            assert_eq!(found, expected, "{query}");
            assert!(!is_narrow || read < 100, "{read} rows for\n{}", plan(&mut client, &on("big")).await);
        }
    });
}

#[test]
fn each_round_of_a_recursion_looks_up_its_own_keys() {
    simulated(async {
        let (_gateways, mut client) = shop(5000, 1).await;
        let query = "with recursive chain (id) as (select item from line union all \
                     select item.id + 1 from chain join item on item.shop = 1 and item.id = chain.id where chain.id < 7930) \
                     select count(*), max(id) from chain";
        assert_eq!(client.run(query).await.expect(query), [["12", "7930"]]);
    });
}

#[test]
fn a_range_is_estimated_by_the_distance_of_its_bounds() {
    simulated(async {
        let gateways = Gateways::start(3).await;
        let mut client = gateways.client(0).await;
        let table = "create table event (id int primary key, n int, at timestamptz); \
                     insert into event select g, g, timestamptz '2020-01-01' + g * interval '1 minute' from generate_series(1, 20000) g; \
                     create table mark (id int, at timestamptz); analyze";
        client.all(table).await;
        for (condition, expected) in [
            ("id >= m.id - 20 and id < m.id", 20.0),
            ("n between m.id - 100 and 100 + m.id", 201.0),
            ("at > m.at - interval '1 hour' and at <= m.at + interval '1 hour'", 120.0),
            ("id >= 20500 and id < 20550", 50.0),
            ("n >= 20500 and n < 20550", 50.0),
        ] {
            let plan = plan(&mut client, &format!("select array(select e from event e where {condition}) from mark m")).await;
            let scan = plan.lines().find(|line| line.contains(" on event")).unwrap_or_else(|| panic!("{plan}"));
            let rows: f64 = scan.split("rows=").nth(1).and_then(|rest| rest.split([' ', ')']).next()?.parse().ok()).expect(scan);
            assert!((rows / expected - 1.0).abs() < 0.1, "{condition}: {plan}");
        }
    });
}

#[test]
fn a_lookup_join_ignores_a_filter_that_fails_on_other_rows() {
    simulated(async {
        let (_gateways, mut client) = shop(20, 3000).await;
        client.all("update item set price = -1 where id = (select min(id) from item where id not in (select item from line))").await;
        let query = format!("{JOIN} where 1000 / (price + 1) > 0");
        assert!(plan(&mut client, &query).await.contains("Lookup Join"));
        assert_eq!(client.run(&query).await.expect("the row has no partner"), [["3000"]]);
    });
}

#[test]
fn a_system_table_makes_only_the_rows_for_the_keys() {
    simulated(async {
        let gateways = Gateways::start(4).await;
        let mut client = gateways.client(0).await;
        let table = "create table watched (relation oid, tag int); insert into watched select g, g from generate_series(100000, 106000) g; \
                     insert into watched values ('watched'::regclass, -1); create index on watched (relation); analyze watched";
        client.all(table).await;
        let plan = plan(&mut client, "analyze select count(*) from pg_attribute join watched on relation = attrelid where tag < 0").await;
        let scan = plan.lines().find(|line| line.contains("on pg_attribute")).unwrap_or_else(|| panic!("{plan}"));
        let rows: u64 = scan.rsplit("rows=").next().and_then(|rest| rest.split([' ', '.']).next()?.parse().ok()).expect(scan);
        assert!(rows < 20, "{plan}");
    });
}
