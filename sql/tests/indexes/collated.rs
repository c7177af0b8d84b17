//! Indexes in the order of a collation: which plans use them, and what a node with other sort keys does.

use meridian_sql::catalog::descriptor::RelationKind;
use meridian_sql::catalog::store::CatalogChanges;
use meridian_txn::api::{Kv, LockWait, TxnOptions};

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
        // An index follows the collation of its column.
        client.all("alter table word alter w type text collate \"sv-x-icu\"").await;
        assert!(!plan(&mut client, "select w from word order by w limit 5").await.contains("Sort"));
    });
}

/// Makes the indexes of `word` look as if another release had built them.
async fn age_indexes(gateways: &Gateways, table: u32) {
    let store = &gateways.database(0).catalog;
    let mut txn = gateways.nodes[0].begin(TxnOptions::default());
    let catalog = store.snapshot(txn.as_mut()).await.unwrap();
    let mut relation = catalog.relations.get(&table).unwrap().as_ref().clone();
    let RelationKind::Table(descriptor) = &mut relation.kind else { panic!("no table") };
    descriptor.indexes.iter_mut().for_each(|index| index.sort_keys.as_mut().expect("sort keys").version = "0.1".into());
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
