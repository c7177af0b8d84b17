//! Hash-sharded indexes answer as ordinary ones do, and ordered reads merge their buckets, and those of co-located tables.

use std::collections::BTreeMap;

use meridian_clock::thresholds::with_lowered;
use meridian_sql::catalog::descriptor::IndexDescriptor;
use meridian_sql::catalog::keys::index_prefix;
use meridian_sql::catalog::sharding::{PARAMETER, Shards};
use meridian_txn::Config;

use crate::client::{Client, Gateways, simulated};
use crate::colocation::answers_as_ordinary_tables;

const SHARD_ALL: &str = "alter index tenant_pkey set (bucket_count = 3); alter index tenant_name_key set (bucket_count = 2); \
    alter index item_pkey set (bucket_count = 16); alter index item_t_name_idx set (bucket_count = 4); \
    alter index item_price_idx set (bucket_count = 300); alter index item_t_price_name_idx set (bucket_count = 5); \
    create index on event (t) using hash; alter table tenant split at values ('7'); analyze";

#[test]
fn integer_keys_answer_as_in_ordinary_tables() {
    answers_as_ordinary_tables("int", "", SHARD_ALL);
}

#[test]
fn text_keys_answer_as_in_ordinary_tables() {
    answers_as_ordinary_tables("text", "", SHARD_ALL);
}

#[test]
fn a_colocated_table_has_sharded_indexes() {
    answers_as_ordinary_tables("int", "with (colocate_by = t)", "alter index item_t_name_idx set (bucket_count = 4)");
}

#[test]
fn the_shards_of_stored_keys_stay_and_ascending_keys_spread() {
    let shards =
        |count: &str| Shards::of(&IndexDescriptor { options: vec![(PARAMETER.into(), count.into())], ..Default::default() }).unwrap();
    assert_eq!([shards("2048").of_key(b"acme"), shards("1000").of_key(&[])], [2031, 203]);
    let mut counts = BTreeMap::new();
    (0..16_000_u64).for_each(|key| *counts.entry(shards("16").of_key(&key.to_be_bytes())).or_insert(0) += 1);
    assert!(counts.len() == 16 && counts.values().all(|count| (900..1100).contains(count)), "{counts:?}");
}

async fn text(client: &mut Client, statement: &str) -> String {
    client.run(statement).await.unwrap_or_else(|error| panic!("{statement}: {error}")).concat().join("\n")
}

const ORDERED: [&str; 12] = [
    "select id, n from t where id > 500 order by id limit 100",
    "select id from t order by id desc limit 3 offset 1500",
    "select max(id) from t",
    "select min(id) from t where id > 77",
    "select id from t where id between 10 and 14 order by id desc limit 9",
    "select id from t where n % 50 = 0 order by id limit 3",
    "select id, md5(body) from t where id >= 990 order by id limit 30",
    "select id, md5(body) from t where id >= 990 and n >= 0 order by id limit 30",
    "select id from t where length(body) > 5 order by id limit 12",
    "select id from t order by id limit 2 for update skip locked",
    "select id from t where n % 2 = 1 order by id desc limit 2 for update",
    "select t.id, u.id from t join t u on u.id = t.n order by t.id limit 5",
];

fn merges_in_order(definition: &'static str) {
    simulated(async move {
        let gateways = Gateways::start(1).await;
        let (mut plain, mut client) = (gateways.client(0).await, gateways.client(1).await);
        plain.all("create schema plain; set search_path = plain; create table t (id int primary key, n int, body text)").await;
        client.all(&format!("create table t {definition}")).await;
        let body = "case when g between 1000 and 1009 then repeat(md5(g::text), 20000) else 'short' || g % 2 end";
        let own_writes = "begin; delete from t where id % 7 = 3; insert into t values (0, 0), (9000, 1)";
        for step in
            [format!("insert into t select g, g * 7 % 1000, {body} from generate_series(1, 6000) g; analyze t").as_str(), own_writes]
        {
            plain.all(step).await;
            client.all(step).await;
            for query in ORDERED {
                assert_eq!(text(&mut client, query).await, text(&mut plain, query).await, "{query}");
                let plan = text(&mut client, &format!("explain {query}")).await;
                assert!(plan.contains("Buckets: merged in order") && !plan.contains("Sort"), "{plan}");
            }
        }
    });
}

#[test]
fn the_shards_of_a_key_are_merged_in_order() {
    merges_in_order("(id int primary key using hash, n int, body text)");
}

#[test]
fn the_buckets_of_a_colocated_table_are_merged_in_order() {
    merges_in_order("(id int primary key, n int, body text) with (colocate_by = id)");
}

const BULK_CHANGES: [&str; 6] = [
    "insert into t select g, g, g % 7 from generate_series(1, 120) g",
    "update t set code = -code, kind = (kind + 1) % 7",
    "update t set code = case id when 90 then 30 else -code end",
    "update t set kind = 3 where id between 20 and 70 and id % 3 > 0",
    "begin; update t set code = id; savepoint s; delete from t; rollback to s; commit",
    "delete from t where id % 4 > 0",
];

async fn change_and_compare_with_an_ordinary_table() {
    let gateways = Gateways::start(1).await;
    let (mut plain, mut client) = (gateways.client(0).await, gateways.client(1).await);
    plain.all("create schema plain; set search_path = plain; create table t (id int primary key, code int unique, kind int)").await;
    client.all("create table t (id int primary key using hash with (bucket_count = 3), code int, kind int)").await;
    client.all("create unique index on t (code) using hash; create index on t (kind) using hash with (bucket_count = 2)").await;
    for statement in BULK_CHANGES {
        let expected = plain.run(statement).await.err().map(|error| error.code.as_str().to_owned());
        assert_eq!(client.run(statement).await.err().map(|error| error.code.as_str().to_owned()), expected, "{statement}");
        let rows = "select * from t order by id";
        assert_eq!(text(&mut client, rows).await, text(&mut plain, rows).await, "{statement}");
        assert_eq!(text(&mut client, "select count(*) from meridian_check('t')").await, "0", "{statement}");
    }
}

#[test]
fn page_writes_keep_sharded_indexes_consistent() {
    // The test has a thread of its own, so the thresholds are lowered around each poll.
    let (low, mut test) = ("BATCH_ROWS,PAGE_WRITE_ROWS,WRITTEN_PAGE_ROWS", Box::pin(change_and_compare_with_an_ordinary_table()));
    simulated(std::future::poll_fn(move |cx| with_lowered(low, || test.as_mut().poll(cx))));
}

#[test]
fn a_merge_locks_only_the_rows_that_it_returns() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let (mut first, mut second) = (gateways.client(0).await, gateways.client(1).await);
        first.all("create table t (id int primary key using hash); insert into t select generate_series(1, 500); begin").await;
        assert_eq!(text(&mut first, "select id from t order by id limit 2 for update").await, "1\n2");
        second.all("begin").await;
        assert_eq!(text(&mut second, "select id from t order by id limit 1 for update skip locked").await, "3");
        assert_eq!(text(&mut second, "select count(*) from (select from t for update skip locked) free").await, "498");
    });
}

#[test]
fn definitions_show_the_buckets_and_unfit_indexes_are_refused() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("create table t (a int, b int); alter table t add primary key (a) using hash with (bucket_count = 4)").await;
        client
            .all("create index on t (b desc) using hash include (a); insert into t values (1, 1); create table u (like t including all)")
            .await;
        let definitions = "select indexdef from pg_indexes where tablename = 'u' order by 1";
        assert_eq!(
            text(&mut client, definitions).await,
            "CREATE INDEX u_b_a_idx ON public.u USING btree (b DESC) INCLUDE (a) WITH (bucket_count='16')\n\
             CREATE UNIQUE INDEX u_pkey ON public.u USING btree (a) WITH (bucket_count='4')"
        );
        assert!(text(&mut client, "show create table t").await.contains("PRIMARY KEY (a) WITH (bucket_count = 4)"));
        client
            .all("create table p (a int primary key, b int) partition by list (a); create table p2 partition of p for values in (2)")
            .await;
        for (statement, code) in [
            ("create index on t (b) using hash with (bucket_count = 1)", "22023"),
            ("create index on t (b) with (bucket_count = 2049)", "22023"),
            ("create index on t (b) with (bucket_count = nan)", "22023"),
            ("create index on t using brin (b) using hash", "22023"),
            ("alter table t add unique (b) using hash deferrable", "0A000"),
            ("alter table t set (colocate_by = a)", "0A000"),
            ("create index on p (b) using hash", "0A000"),
            ("create index on p2 (b) using hash", "0A000"),
            ("alter index p_pkey set (bucket_count = 2)", "0A000"),
            ("alter index p2_pkey set (bucket_count = 2)", "0A000"),
            ("alter table p attach partition t for values in (1)", "0A000"),
        ] {
            assert_eq!(client.run(statement).await.expect_err(statement).code.as_str(), code, "{statement}");
        }
        client.all("alter index t_pkey reset (bucket_count), set (fillfactor = 50); alter table u drop constraint u_pkey").await;
        assert_eq!(text(&mut client, "select reloptions from pg_class where relname = 't_pkey'").await, "{fillfactor=50}");
        assert_eq!(text(&mut client, "select b from t where a = 1").await, "1");
    });
}

#[test]
fn a_case_insensitive_index_orders_rows_but_does_not_group_spellings() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("create collation ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false)").await;
        client.all("create table t (id int primary key, name text collate ci, other text); create index on t (name)").await;
        client.all("insert into t values (1, 'a'), (2, 'A'), (3, 'a'), (4, 'B'), (5, 'c'), (6, 'D')").await;
        let last = "select name from t order by name desc limit 3";
        assert_eq!(text(&mut client, last).await, "D\nc\nB");
        assert!(!text(&mut client, &format!("explain {last}")).await.contains("Sort"));
        let groups =
            "select array_agg(id order by id) from (select * from t order by name limit 3) s group by name collate \"C\" order by 1";
        assert_eq!(text(&mut client, groups).await, "{1,3}\n{2}");
    });
}

/// The record of a load has the index's prefix as its anchor, and the range of the first shard begins two zero bytes later.
#[test]
fn a_load_commits_when_a_range_begins_at_the_first_shard() {
    simulated(async {
        let gateways = Gateways::with_config(1, 3, Config { proposal_bytes_max: 4096, ..Config::default() }).await;
        let mut client = gateways.client(0).await;
        client.all("create table t (id int primary key using hash, n int)").await;
        let table = text(&mut client, "select 't'::regclass::oid").await.parse().unwrap();
        gateways.nodes[0].split_at([index_prefix(table, 1), vec![0, 0]].concat().into()).await.unwrap();
        client.all("insert into t select g, 1 from generate_series(1, 3000) g").await;
        client.all("update t set n = 2").await;
        assert_eq!(text(&mut client, "select sum(n) from t").await, "6000");
    });
}
