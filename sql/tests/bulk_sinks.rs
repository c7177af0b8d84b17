//! Loads and bulk changes of co-located, regional and published tables are written as files and as pages.
#![cfg(debug_assertions)]

use std::time::Duration;

use meridian_sql::catalog::keys::{SEQUENCE_STORAGE, table_prefix};
use meridian_storage::{Span, mvcc};
use tokio::time::sleep;

use crate::client::{Client, Gateways, simulated_with_low};
use crate::regional_keys::three_regions;
use crate::regions::{place, wishes};

const LOW: &str =
    "BULK_LOAD_ROWS,INGEST_LOAD_BYTES,INGEST_FILE_BYTES,PARENT_KEYS_IN_MEMORY,PAGE_WRITE_ROWS,WRITTEN_PAGE_ROWS,BATCH_ROWS,PAGE_BYTES";
const ROWS: usize = 600;
const COLUMNS: &str = "(tenant int, id int, code int unique, n int, primary key (tenant, id))";
const INDEXES: &str = "create index on t (tenant, n); create index on t (n) where n > 3";
const BY_ROW: &str = "locality regional by row";
const CO_LOCATED: &str = "with (colocate_by = tenant, colocate_buckets = 4)";
const REGION: &str = "(array['us-east', 'eu-west', 'ap-south'])[g % 3 + 1]::crdb_internal_region";

/// The ends of `CREATE TABLE`.
fn layouts() -> [String; 4] {
    [CO_LOCATED.to_owned(), BY_ROW.to_owned(), format!("{CO_LOCATED} {BY_ROW}"), "locality regional by table in \"eu-west\"".to_owned()]
}

/// `code`: an expression of the row's number `g`.
fn load(layout: &str, code: &str) -> String {
    let (column, value) = if layout.contains(BY_ROW) { (", crdb_region", format!(", {REGION}")) } else { ("", String::new()) };
    format!("insert into t (tenant, id, code, n{column}) select g % 7, g, {code}, g % 10{value} from generate_series(1, {ROWS}) g")
}

/// The intents among the rows and index entries of all tables.
fn intents(gateways: &Gateways) -> usize {
    let (tables, mut count) = (Span::new(table_prefix(SEQUENCE_STORAGE + 1), Span::all().end), 0);
    mvcc::intents(&*gateways.engine, &tables, &mut |_, _| {
        count += 1;
        true
    })
    .unwrap();
    count
}

async fn number(client: &mut Client, query: &str) -> usize {
    client.run(query).await.unwrap()[0][0].parse().unwrap()
}

async fn assert_is_whole(client: &mut Client, rows: usize) {
    assert_eq!(number(client, "select count(*) from t").await, rows);
    assert_eq!(client.run("select * from meridian_check('t')").await.unwrap(), Vec::<Vec<String>>::new());
}

/// The versions of rows and index entries that are stored, whether they are published or not.
async fn versions(gateways: &Gateways) -> usize {
    let (tables, node) = (Span::new(table_prefix(SEQUENCE_STORAGE + 1), Span::all().end), &gateways.nodes[0]);
    let mut count = 0;
    for range in node.ranges(tables.clone()).await.unwrap() {
        let export = mvcc::Export::new(range.descriptor.span.intersect(&tables).unwrap(), node.now(), mvcc::Selection::Rows);
        count += mvcc::unpack_versions(node.export(&export).await.unwrap().versions).unwrap().len();
    }
    count
}

#[test]
fn a_load_of_new_storage_is_stored_and_placed_before_its_commit_without_intents() {
    for layout in layouts() {
        simulated_with_low(LOW, async move {
            let (gateways, [mut client, ..]) = three_regions(&format!("create table t {COLUMNS} {layout}; {INDEXES}")).await;
            let configs = wishes(&gateways).await.len();
            client.all(&format!("begin; truncate t; {}", load(&layout, "g"))).await;
            assert_eq!(intents(&gateways), 0, "{layout}");
            assert!(versions(&gateways).await >= 3 * ROWS, "{layout}");
            assert!(wishes(&gateways).await.len() > configs, "{layout}");
            client.all("update t set n = 0 where code <= 5; delete from t where tenant = 1 and id = 8; commit").await;
            assert_is_whole(&mut client, ROWS - 1).await;
        });
    }
}

#[test]
fn a_duplicate_fails_the_load_of_an_empty_table_and_leaves_nothing() {
    for layout in layouts() {
        simulated_with_low(LOW, async move {
            let (gateways, [mut client, ..]) = three_regions(&format!("create table t {COLUMNS} {layout}; {INDEXES}")).await;
            let configs = wishes(&gateways).await;
            // The first row is in the region of row 400, and in another one than row 500.
            for second in [400, 500] {
                let error = client.run(&load(&layout, &format!("case g when {second} then 1 else g end"))).await.unwrap_err();
                assert_eq!(error.message, "duplicate key value violates unique constraint \"t_code_key\"", "{layout}");
            }
            assert!(wishes(&gateways).await.len() > configs.len(), "{layout} got no new storage");
            sleep(Duration::from_secs(200)).await;
            assert_eq!((versions(&gateways).await, wishes(&gateways).await), (0, configs), "{layout}");
            client.all(&load(&layout, "g")).await;
            assert_is_whole(&mut client, ROWS).await;
        });
    }
}

#[test]
fn loaded_rows_get_the_regions_of_their_parents() {
    simulated_with_low(LOW, async {
        let schema = format!(
            "create table parent (id int primary key) {BY_ROW}; \
             insert into parent (id, crdb_region) select g, {REGION} from generate_series(0, 6) g; \
             create table t (id int primary key, parent int constraint owner references parent) with (region_from = owner) {BY_ROW}"
        );
        let (_gateways, [mut client, ..]) = three_regions(&schema).await;
        client.all(&format!("insert into t select g, g % 7 from generate_series(1, {ROWS}) g")).await;
        assert_eq!(
            number(&mut client, "select count(*) from t join parent p on (p.id, p.crdb_region) = (parent, t.crdb_region)").await,
            ROWS
        );
    });
}

const WITH_CLAIMS: &str = "create table t (id bigserial primary key, n int) with (regional_sequences = on) locality regional by row";

#[test]
fn claims_come_and_go_with_their_rows() {
    simulated_with_low(LOW, async {
        let (gateways, [mut america, mut europe, _]) = three_regions(WITH_CLAIMS).await;
        america.all(&format!("insert into t select g, 0 from generate_series(1, {ROWS}) g")).await;
        place(&gateways).await;
        assert_eq!(versions(&gateways).await, ROWS + ROWS / 3 * 2);
        for id in 1..=3 {
            assert_eq!(europe.run(&format!("insert into t values ({id}, 1)")).await.unwrap_err().code.as_str(), "23505");
        }
        america.all("delete from t where id = 1; delete from t where id = 2; delete from t").await;
        sleep(Duration::from_secs(5)).await;
        assert_eq!(versions(&gateways).await, 0);
    });
}

/// Runs a statement that changes all rows, and checks that it has locked few of them.
async fn assert_writes_pages(gateways: &Gateways, client: &mut Client, statement: &str) {
    client.all(&format!("begin; {statement}")).await;
    let locks = gateways.nodes[0].locks().await.len();
    assert!(locks < ROWS / 4 && intents(gateways) > ROWS / 2, "{statement}: {locks} locks, {} intents", intents(gateways));
    client.all("commit").await;
    sleep(Duration::from_secs(5)).await;
}

#[test]
fn bulk_changes_write_pages() {
    for layout in layouts() {
        simulated_with_low(LOW, async move {
            let schema = format!("create table t {COLUMNS} {layout}; {INDEXES}; {}; analyze t", load(&layout, "g"));
            let (gateways, [mut client, ..]) = three_regions(&schema).await;
            assert_writes_pages(&gateways, &mut client, "update t set n = n + 1").await;
            client.all("update t set code = -code").await;
            assert_eq!(client.run("update t set code = -1 where id > 0 and (n = n or id = 500)").await.unwrap_err().code.as_str(), "23505");
            assert_is_whole(&mut client, ROWS).await;
            assert_writes_pages(&gateways, &mut client, "delete from t where id % 100 > 0").await;
            assert_is_whole(&mut client, ROWS / 100).await;
        });
    }
}

#[test]
fn a_bulk_change_of_far_buckets_writes_pages_although_few_rows_were_expected() {
    simulated_with_low("PAGE_WRITE_ROWS", async {
        let schema = format!(
            "create table t (tenant int, id int, n int, primary key (tenant, id)) {CO_LOCATED} {BY_ROW}; \
             insert into t values (0, 0, 0); analyze t"
        );
        let (gateways, [mut client, ..]) = three_regions(&schema).await;
        client.all("insert into t (tenant, id, n, crdb_region) select g % 50, g, 0, 'eu-west' from generate_series(1, 12000) g").await;
        sleep(Duration::from_secs(5)).await;
        client.all("begin; update t set n = 1").await;
        assert!(intents(&gateways) > 4000, "{} intents", intents(&gateways));
        client.all("commit").await;
        assert_eq!(number(&mut client, "select sum(n) from t").await, 12001);
    });
}

#[test]
fn a_bulk_delete_of_a_published_table_writes_pages_and_streams_each_row() {
    simulated_with_low(LOW, async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(1).await;
        gateways.start_upkeep(0);
        client.all(&format!("create table t {COLUMNS}; create publication p for table t; {}", load("", "g"))).await;
        client.all("select pg_create_logical_replication_slot('s', 'pgoutput')").await;
        assert_writes_pages(&gateways, &mut client, "delete from t").await;
        let deletes = "select count(*) from pg_logical_slot_peek_binary_changes('s', null, null, 'proto_version', '1', 'publication_names', 'p') \
                       where get_byte(data, 0) = ascii('D')";
        assert_eq!(number(&mut client, deletes).await, ROWS);
    });
}
