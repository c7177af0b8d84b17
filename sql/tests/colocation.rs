//! Co-located tables answer as ordinary ones do, and their transactions commit in one range. `regions/colocation.txt` has their DDL and their trips.

use std::time::Duration;

use meridian_sql::catalog::colocation;
use meridian_storage::Span;
use meridian_storage::key::BUCKET_PREFIX;
use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Columns, Scan, TxnOptions};

use crate::client::{Client, Gateways, Rows, simulated};

/// `{key}` is the type of the tenant, and `{with}` ends a table.
const SCHEMA: &str = "create table tenant (t {key} primary key, name text unique) {with}; \
    create table item (t {key} references tenant on update cascade on delete cascade, id int, name text, tags int[], price int, primary key (t, id)) {with}; \
    create unique index on item (t, name); create index on item (t desc, price desc) include (name); create index on item (price); \
    create index on item using gin (tags); create index on item (t, lower(name)) where price > 5; \
    create table event (t {key} not null references tenant on update cascade on delete cascade, what int) {with}; \
    insert into tenant select k(n), 'tenant ' || n from generate_series(-20, 150) n; \
    insert into item select k(n), id, 'Item ' || id, array[id, n], (n * id) % 11 from generate_series(-20, 150, 3) n, generate_series(1, 6) id; \
    insert into event select k(n % 9), n from generate_series(1, 100) n";

const STATEMENTS: [&str; 44] = [
    "select * from tenant order by t",
    "select * from tenant order by t desc limit 3",
    "select min(t::text), count(*), sum(price) from item",
    "select t from item order by t limit 1",
    "select * from item where t = k(7) order by id desc",
    "select * from item where t = k(7) and id between 2 and 4 order by id",
    "select * from item where t in (k(1), k(4), k(65), k(130), k(2)) and id > 4 order by t, id",
    "select * from item where t > k(100) order by t, id limit 9",
    "select * from item where t between k(1) and k(13) and id = 2 order by t desc",
    "select * from item where (t, id) > (k(7), 4) order by t, id limit 5",
    "select * from item where id = 3 order by t",
    "select * from item where t is null",
    "select t, name from item where t = k(10) order by price desc, name",
    "select t, id from item where price = 4 order by t, id",
    "select t, id from item where tags @> '{10}' order by t, id",
    "select id from item where t = k(10) and lower(name) = 'item 2' and price > 5",
    "select t, count(*) from item group by t order by t",
    "select distinct on (t) t, id from item order by t, id desc",
    "select count(distinct t) from item",
    "select count(*), sum(price) from tenant join item using (t)",
    "select t, id from tenant join item using (t) where tenant.name in ('tenant 4', 'tenant 5') order by 1, 2",
    "select t from tenant where not exists (select from item where item.t = tenant.t) order by t limit 7",
    "select t, (select max(id) from item where item.t = tenant.t) from tenant order by t limit 7",
    "select what from event where t = k(3) order by what",
    "insert into item values (k(7), 1, 'other')",
    "insert into item values (k(7), 9, 'Item 1')",
    "insert into item values (k(999), 1, 'orphan')",
    "insert into item values (k(7), 1, 'x'), (k(8), 1, 'x') on conflict (t, id) do update set price = 99 returning *",
    "insert into item values (k(7), 77, 'Item 2') on conflict (t, name) do update set t = k(9) returning *",
    "update tenant set t = k(500) where t = k(4)",
    "update item set t = k(2) where t = k(13) and id < 3",
    "update item set price = price + 1 where price = 3",
    "delete from tenant where t in (k(1), k(22))",
    "merge into item using (values (k(16), 1), (k(17), 1)) v (t, id) on (item.t, item.id) = (v.t, v.id) when matched then delete when not matched then insert values (v.t, v.id)",
    "select t, id from item where t = k(19) order by id for update",
    "alter table item add column extra int default 5, alter column price type bigint",
    "create index on item (t, extra, id)",
    "alter table event add primary key (t, what)",
    "reindex table item",
    "select * from item order by t, id",
    "select * from event order by what",
    "select * from meridian_check('item') union all select * from meridian_check('event')",
    "truncate item",
    "select count(*) from item",
];

async fn create(gateways: &Gateways, database: &str, key: &str, with: &str) -> Client {
    gateways.client(0).await.all(&format!("create database {database}")).await;
    let mut client = gateways.client_of(1, database).await;
    let value = if key == "uuid" { "md5(n::text)::uuid".to_owned() } else { format!("n::{key}") };
    client.all(&format!("create function k(n int) returns {key} immutable return {value}")).await;
    client.all(&SCHEMA.replace("{key}", key).replace("{with}", with)).await;
    client
}

async fn answer(client: &mut Client, statement: &str) -> Result<Rows, String> {
    client
        .run(statement)
        .await
        .map_err(|error| format!("{} {} {:?}", error.code.as_str(), error.message, error.more.and_then(|more| more.detail)))
}

/// `afterwards` runs on the co-located tables before they are compared.
pub fn answers_as_ordinary_tables(key: &'static str, with: &'static str, afterwards: &'static str) {
    simulated(async move {
        let gateways = Gateways::start(1).await;
        let (mut ordinary, mut colocated) = (create(&gateways, "a", key, "").await, create(&gateways, "b", key, with).await);
        colocated.all(afterwards).await;
        let mut failed = 0;
        for statement in STATEMENTS {
            let expected = answer(&mut ordinary, statement).await;
            assert_eq!(answer(&mut colocated, statement).await, expected, "{statement}");
            failed += usize::from(expected.is_err());
        }
        assert_eq!(failed, 3, "only the three inserts violate a constraint");
    });
}

#[test]
fn integer_keys_answer_as_in_ordinary_tables() {
    answers_as_ordinary_tables("int", "with (colocate_by = t)", "alter table item split at values (1), (7), (10, 3), (40); analyze");
}

#[test]
fn text_keys_answer_as_in_ordinary_tables() {
    answers_as_ordinary_tables("text", "with (colocate_by = t, colocate_buckets = 3)", "set enable_seqscan = off");
}

#[test]
fn converted_tables_answer_as_ordinary_ones() {
    let convert =
        "alter table tenant set (colocate_by = t); alter table item set (colocate_by = t); alter table event set (colocate_by = t)";
    answers_as_ordinary_tables("uuid", "", convert);
}

#[test]
fn reverted_tables_answer_as_ordinary_ones() {
    let revert =
        "alter table item reset (colocate_by); alter table event reset (colocate_by); alter table tenant set (colocate_buckets = 1)";
    answers_as_ordinary_tables("bigint", "with (colocate_by = t)", revert);
}

/// The keys in all buckets.
async fn bucket_keys(gateways: &Gateways) -> Vec<Vec<u8>> {
    let (mut txn, mut keys) = (gateways.nodes[0].begin(TxnOptions::default()), Vec::new());
    let mut left = Some(Span::prefix(vec![BUCKET_PREFIX]));
    while let Some(span) = left {
        let (direction, columns) = (Direction::Forward, Columns::All);
        let page = txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program: None, lock: None }).await.unwrap();
        keys.extend(page.rows.iter().map(|(key, _)| key.to_vec()));
        left = page.resume;
    }
    txn.rollback().await;
    keys
}

#[test]
fn the_rows_and_index_entries_of_one_value_share_a_bucket() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("create table a (t smallint primary key) with (colocate_by = t); insert into a values (1000)").await;
        client.all("create table b (n int, t bigint) with (colocate_by = t); create index on b (t, n); create index on b (n)").await;
        client.all("insert into b values (1, 1000), (2, 1000)").await;
        let keys = bucket_keys(&gateways).await;
        let buckets: Vec<&[u8]> = keys.iter().map(|key| &key[..key.len() - colocation::ordinary_key(key).len()]).collect();
        assert_eq!(buckets, [buckets[0]; 5], "three rows, and the entries of the index that begins with the column");
    });
}

#[test]
fn dropped_rows_and_entries_leave_their_buckets() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        gateways.start_upkeep(0);
        let mut client = gateways.client(0).await;
        for table in ["kept", "dropped", "reverted"] {
            client.all(&format!("create table {table} (t int primary key, n int) with (colocate_by = t)")).await;
            client.all(&format!("create index on {table} (t, n); insert into {table} select n, n from generate_series(1, 100) n")).await;
        }
        assert_eq!(bucket_keys(&gateways).await.len(), 600);
        client.all("drop index kept_t_n_idx; drop table dropped; alter table reverted reset (colocate_by)").await;
        drop(client);
        tokio::time::sleep(meridian_txn::Config::default().gc_ttl + Duration::from_secs(600)).await;
        assert_eq!(bucket_keys(&gateways).await.len(), 100);
        assert_eq!(gateways.client(0).await.run("select count(*) from kept join reverted using (t)").await.unwrap(), [["100"]]);
    });
}
