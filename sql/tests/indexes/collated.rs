//! Indexes in the order of a collation: which plans use them, and what a node with other sort keys does.

use meridian_sql::catalog::descriptor::{PartitionBound, RangeBound, RelationDescriptor, RelationKind};
use meridian_sql::catalog::store::CatalogChanges;
use meridian_txn::api::{LockWait, TxnOptions};

use crate::client::{Client, Gateways, simulated};

const WORDS: &str =
    "insert into word select g, (array['a', 'B', 'ä', 'Z'])[1 + g % 4] || md5(g::text), g % 3 from generate_series(1, 600) g";

async fn plan(client: &mut Client, query: &str) -> String {
    client.run(&format!("explain (costs off) {query}")).await.expect(query).concat().join("\n")
}

#[test]
fn ranges_prefixes_and_pages_read_the_index() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        gateways.client(0).await.all("create database english locale 'en_US.UTF-8'").await;
        let mut client = gateways.client_of(1, "english").await;
        client.all("create table word (id int primary key, w text, n int); create index by_word on word (w, id)").await;
        client.all(&format!("{WORDS}; analyze word")).await;
        for (clauses, condition) in [
            ("order by w limit 5", "by_word"),
            ("where w > 'b' order by w, id limit 5", "Index Cond: (w > 'b'"),
            ("where (w, id) < ('b', 7) order by w desc, id desc limit 5", "Index Cond: (w <= 'b'"),
            ("where w = 'b'", "Index Cond: (w = 'b'"),
            ("where w like 'Bc%'", "Index Cond: (w >= "),
        ] {
            let plan = plan(&mut client, &format!("select id, w from word {clauses}")).await;
            assert!(plan.contains(condition) && !plan.contains("Sort"), "{clauses}:\n{plan}");
        }
        // The index does not give byte order. A pattern index serves a prefix by its bytes.
        let by_bytes = "select w from word order by w collate \"C\" limit 5";
        assert!(plan(&mut client, by_bytes).await.contains("Sort"));
        client.all("create index on word (w text_pattern_ops)").await;
        client.all("begin; drop index by_word").await;
        let by_prefix = plan(&mut client, "select w from word where w like 'äb%'").await;
        assert!(by_prefix.contains("word_w_idx") && by_prefix.contains("Index Cond: (w >= 'äb'"), "{by_prefix}");
        client.all("rollback").await;
        client.all("begin; create index by_bytes on word (w collate \"C\")").await;
        assert!(!plan(&mut client, by_bytes).await.contains("Sort"));
        client.all("rollback").await;
        // An index follows the collation of its column.
        client.all("alter table word alter w type text collate \"sv-x-icu\"").await;
        assert!(!plan(&mut client, "select w from word order by w limit 5").await.contains("Sort"));
    });
}

/// Makes the indexes and partitions of a table look as if another release had built them.
async fn age_indexes(gateways: &Gateways, table: u32) {
    change_table(gateways, table, |relation| {
        let RelationKind::Table(descriptor) = &mut relation.kind else { panic!("no table") };
        descriptor.indexes.iter_mut().for_each(|index| index.sort_keys.as_mut().expect("sort keys").version = "0.1".into());
        descriptor.columns.iter_mut().flat_map(|column| &mut column.bound_order).for_each(|order| order.version = "0.1".into());
    })
    .await;
}

async fn change_table(gateways: &Gateways, table: u32, change: impl FnOnce(&mut RelationDescriptor)) {
    let store = &gateways.database(0).catalog;
    let mut txn = gateways.nodes[0].begin(TxnOptions::default());
    let catalog = store.snapshot(txn.as_mut()).await.unwrap();
    let mut relation = catalog.relations.get(&table).unwrap().as_ref().clone();
    change(&mut relation);
    let mut changes = CatalogChanges::new(&catalog);
    changes.put_relation(relation);
    changes.flush(txn.as_mut()).await.unwrap();
    let sealed = changes.seal(txn.as_mut(), LockWait::Block(None)).await.unwrap();
    txn.commit().await.unwrap();
    sealed.into_iter().for_each(|committed| store.adopt(committed));
}

#[test]
fn an_index_of_another_version_is_refused_until_it_is_rebuilt() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(1).await;
        client.all("create table word (id int primary key, w text collate \"sv-x-icu\" unique, n int)").await;
        client.all(&format!("create index by_n on word (n, w); {WORDS}")).await;
        let first = "select w from word order by w limit 3";
        let before = client.run(first).await.unwrap();
        let table = client.run("select 'word'::regclass::oid").await.unwrap()[0][0].parse().unwrap();
        age_indexes(&gateways, table).await;

        let write = "insert into word values (0, 'x', 0)";
        for statement in [first, "select id from word where w = 'a'", write, "delete from word where id = 1"] {
            let error = client.run(statement).await.expect_err(statement);
            assert_eq!((error.code.as_str(), &*error.message), ("55000", "index \"word_w_key\" has a collation version mismatch"));
        }
        assert_eq!(client.run("select n from word where id = 4").await.unwrap(), [["1"]]);

        client.all(&format!("reindex index by_n; {write}")).await;
        assert_eq!(client.run(first).await.unwrap(), before);
        assert_eq!(client.run("select count(*) from meridian_check('word')").await.unwrap(), [["0"]]);
    });
}

const RANGED: &str = "create table word (w text collate \"sv-x-icu\", n int) partition by range (w);
    create table late partition of word for values from ('N') to ('ä'); create table early partition of word for values from ('a') to ('N');
    create table other partition of word default; insert into word values ('B', 1), ('z', 2), ('ö', 3)";

#[test]
fn ranges_of_a_language_are_pruned_and_read_in_order() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client
            .all(&format!("{RANGED}; create index on word (w); insert into word select 'c' || g, g from generate_series(1, 600) g"))
            .await;
        for (clauses, partitions) in [
            ("where w = 'B'", "early (1 of 3)"),
            ("where w >= 'o' and w < 'Å'", "late (1 of 3)"),
            ("where w > 'Ä'", "other (1 of 3)"),
            ("where w > 'Ä' collate \"C\"", "all 3"),
            ("where w = (select 'z')", "one of 3"),
            ("where w >= 'a' and w < 'z' order by w limit 3", "early, late (2 of 3)"),
        ] {
            let plan = plan(&mut client, &format!("select w from word {clauses}")).await;
            assert!(plan.contains(partitions) && !plan.contains("Sort"), "{clauses}:\n{plan}");
        }
        let twice = "create table sub partition of word for values from ('0') to ('9') partition by range (w collate \"C\")";
        for statement in [twice, "create table listed (w text[] collate \"sv-x-icu\") partition by range (w)"] {
            assert_eq!(client.run(statement).await.expect_err(statement).code.as_str(), "0A000");
        }
    });
}

/// Earlier releases ordered `tsvector` by its keys, and their rows stay where that order put them.
#[test]
fn rows_that_another_order_has_routed_are_found() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(1).await;
        client.all("create table document (v tsvector, n int) partition by range (v)").await;
        client.all("create table low partition of document for values from (minvalue) to ('a b')").await;
        client.all("create table high partition of document for values from ('a b') to (maxvalue)").await;
        client.all("insert into document values ('b', 1), ('a c', 2)").await;
        let table = client.run("select 'document'::regclass::oid").await.unwrap()[0][0].parse().unwrap();
        change_table(&gateways, table, |relation| {
            let [low, high] = &mut relation.partitioned.as_mut().expect("partitions").division.parts[..] else { panic!("two partitions") };
            std::mem::swap(&mut low.bound, &mut high.bound);
        })
        .await;
        for condition in ["v = 'b'", "v in ('a', 'b')", "v = (select 'b'::tsvector)"] {
            assert_eq!(client.run(&format!("select n from document where {condition}")).await.unwrap(), [["1"]], "{condition}");
        }
    });
}

#[test]
fn partitions_of_another_version_are_read_whole_until_they_are_verified() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(1).await;
        client.all(RANGED).await;
        let table = client.run("select 'word'::regclass::oid").await.unwrap()[0][0].parse().unwrap();
        age_indexes(&gateways, table).await;

        let (read, write) = ("select n from word where w = 'z'", "insert into word values ('c', 4)");
        for statement in [write, "update word set w = 'c'", "create table digit partition of word for values from ('0') to ('9')"] {
            assert_eq!(client.run(statement).await.expect_err(statement).code.as_str(), "55000");
        }
        assert!(plan(&mut client, read).await.contains("all 3"));
        assert_eq!(client.run(read).await.unwrap(), [["2"]]);
        client.all(&format!("reindex table word; {write}")).await;
        assert!(plan(&mut client, read).await.contains("late (1 of 3)"));

        // A bound that has moved stands for a version that orders 'B' below it.
        change_table(&gateways, table, |relation| {
            let early = &mut relation.partitioned.as_mut().expect("partitions").division.parts[1];
            let PartitionBound::Range { from, .. } = &mut early.bound else { panic!("no range") };
            from[0] = RangeBound::Value("c".into());
        })
        .await;
        age_indexes(&gateways, table).await;
        assert_eq!(client.run("reindex table word").await.expect_err("a misplaced row").code.as_str(), "23514");
        assert_eq!(client.run("select n from word where w = 'B'").await.unwrap(), [["1"]]);
    });
}

#[test]
fn range_boundaries_show_the_texts() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("create table word (w text collate \"sv-x-icu\", n int); create index by_word on word (w desc, n)").await;
        client.all("alter index by_word split at values ('ä', 1), ('B')").await;
        let shown = client.run("show ranges from table word").await.unwrap().concat();
        for boundary in ["/Table/public.word/by_word/'ä'/1", "/Table/public.word/by_word/'B'"] {
            assert!(shown.iter().any(|cell| cell == boundary), "{boundary}: {shown:?}");
        }
    });
}

#[test]
fn an_index_under_a_nondeterministic_collation_serves_equality() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("create collation any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false)").await;
        client.all("create table word (id int, w text collate any_case primary key, n int)").await;
        client.all("create table usage (w text collate any_case references word)").await;
        client.all(&format!("{WORDS}; insert into usage select upper(w collate \"C\") from word; analyze")).await;
        for (condition, is_served) in [("w = 'b'", true), ("w in ('b', 'c')", true), ("w collate \"C\" = 'b'", false)] {
            let plan = plan(&mut client, &format!("select n from word where {condition}")).await;
            assert_eq!(plan.contains("Index Cond"), is_served, "{condition}:\n{plan}");
        }
        for table in ["word", "usage"] {
            assert!(client.run(&format!("select * from meridian_check('{table}')")).await.unwrap().is_empty(), "{table}");
        }
        for sql in ["create table other (w text references word)", "alter table word alter w type text"] {
            assert_eq!(client.run(sql).await.expect_err(sql).code.as_str(), "42P21", "{sql}");
        }
    });
}
