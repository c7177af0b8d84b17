//! Values that are stored apart from their rows: what a statement writes and reads of them, and that no chunk stays behind.

use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_sql::catalog::keys::index_prefix;
use meridian_sql::catalog::large_values;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Expect, Scan, TxnOptions};

use crate::client::{Client, Gateways, simulated};

/// `noise(n, bytes)` hardly compresses. 300,000 bytes are three chunks.
const SCHEMA: &str = "create function noise(n int, bytes int) returns text immutable language sql as \
    $$ select left(string_agg(md5(n || '-' || g), ''), bytes) from generate_series(0, bytes / 32) g $$; \
    create table t (id int primary key, state text, views int check (views >= 0), doc text not null)";

struct Bench {
    gateways: Gateways,
    sql: Client,
}

impl Bench {
    /// Rows 1 to 3 have large documents, and row 4 a small one.
    async fn new() -> Bench {
        let gateways = Gateways::start(1).await;
        let mut sql = gateways.client(1).await;
        sql.all(SCHEMA).await;
        sql.all("insert into t select g, 'new', 0, noise(g, 10000) from generate_series(1, 3) g; insert into t values (4, 'new', 0, 'x')")
            .await;
        Bench { gateways, sql }
    }

    /// The values of a statement, or its SQLSTATE.
    async fn answer(&mut self, statement: &str) -> String {
        self.sql.run(statement).await.map_or_else(|error| error.code.to_string(), |rows| rows.concat().join(" "))
    }

    async fn expect(&mut self, statement: &str, answer: &str) {
        assert_eq!(self.answer(statement).await, answer, "{statement}");
    }

    /// The entries of the chunks or of the rows of `t`, and when the last of them was written.
    async fn stored(&mut self, of_chunks: bool) -> (Vec<(Key, Bytes)>, Timestamp) {
        let oid = self.answer("select 't'::regclass::oid").await.parse().unwrap();
        let catalog = self.gateways.database(1).catalog.latest();
        let table = catalog.relations.get(&oid).unwrap().table().unwrap();
        let mut left =
            if of_chunks { large_values::spans(table) } else { vec![Span::prefix(index_prefix(table.storage_id, table.primary.id))] };
        let (mut txn, mut stored) = (self.gateways.nodes[0].begin(TxnOptions::default()), Vec::new());
        while let Some(span) = left.pop() {
            let (direction, columns) = (Direction::Forward, Columns::All);
            let page = txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program: None, lock: None }).await.unwrap();
            stored.extend(page.rows);
            left.extend(page.resume);
        }
        let written = txn.status().newest_seen();
        txn.rollback().await;
        (stored, written)
    }

    async fn expect_chunks(&mut self, statements: &str, count: usize) {
        self.sql.all(statements).await;
        assert_eq!(self.stored(true).await.0.len(), count, "{statements}");
        self.expect("select kind from meridian_check('t')", "").await;
    }

    async fn write(&mut self, writes: impl IntoIterator<Item = (Key, Option<Bytes>)>) {
        let mut txn = self.gateways.nodes[0].begin(TxnOptions::default());
        writes.into_iter().for_each(|(key, value)| txn.write(key, value, Expect::AsRead).unwrap());
        txn.commit().await.unwrap();
    }

    async fn lose_chunks(&mut self) {
        let (chunks, _) = self.stored(true).await;
        self.write(chunks.into_iter().map(|(key, _)| (key, None))).await;
    }
}

#[test]
fn an_update_beside_a_large_value_writes_a_small_row_and_no_chunk() {
    simulated(async {
        let mut bench = Bench::new().await;
        let before = bench.stored(true).await;
        let trigger = "create function same() returns trigger language plpgsql as $$ begin return new; end $$; \
            create trigger same before update on t for each row execute function same()";
        for statement in [
            "update t set views = views + 1 where id = 1",
            "update t set views = length(doc) where state = 'new'",
            "update t set doc = noise(id, 10000) where id < 4",
            "insert into t values (2, 'x', 0, '') on conflict (id) do update set views = 1",
            "merge into t using (values (3)) v (id) on t.id = v.id when matched then update set views = 2",
            trigger,
            "update t set views = views + 1",
        ] {
            bench.sql.run(statement).await.unwrap();
            assert!(bench.stored(true).await == before, "{statement}");
            assert!(bench.stored(false).await.0.iter().all(|(_, row)| row.len() < 50), "{statement}");
        }
        bench.expect("select count(*) from t where doc = noise(id, 10000)", "3").await;
    });
}

#[test]
fn only_a_statement_that_uses_a_large_value_reads_it() {
    simulated(async {
        let mut bench = Bench::new().await;
        bench.sql.all("create index on t (state); create table other (id int primary key, n int); insert into other values (1, 7)").await;
        bench.lose_chunks().await;
        for (statement, answer) in [
            ("select state from t where id = 1", "new"),
            ("select id from t order by id limit 2", "1 2"),
            ("select count(*) from t where views = 0", "4"),
            ("select id from t where state = 'new' order by id for update", "1 2 3 4"),
            ("select doc from t where views = 0 and id + 0 = 4", "x"),
            ("update t set views = 1 where id = 1 returning state", "new"),
            ("update t set views = 2 where views = 0 returning id", "2 3 4"),
            ("update t set state = 'old' where state = 'new' and views = 1 returning id", "1"),
            ("update t set views = n from other where t.id = other.id returning views", "7"),
            ("update t set views = 3 where id = (select id from t where state = 'old' for update skip locked) returning id", "1"),
            ("update t set views = -1 where id = 1", "23514"),
            ("analyze t", ""),
            ("update t set doc = 'replaced' where id = 2 returning doc", "replaced"),
            ("delete from t where id = 3 returning state", "new"),
            ("select doc from t where id = 1", "XX001"),
            ("select id from t where doc like 'x%'", "XX001"),
            ("update t set views = 0 where id = 1 returning doc", "XX001"),
            ("update t set views = (select length(doc) + n from other) where id = 1", "XX001"),
            ("update t set id = 9 where id = 1", "XX001"),
        ] {
            bench.expect(statement, answer).await;
        }
    });
}

#[test]
fn a_large_value_is_read_after_sorting_limits_and_tests_for_null() {
    simulated(async {
        let mut bench = Bench::new().await;
        let rows = "insert into t select g, 's' || g % 7, g, noise(g, 9000) from generate_series(5, 40) g";
        bench.sql.all(&format!("alter table t alter doc drop not null; {rows}; analyze t")).await;
        bench.lose_chunks().await;
        bench.sql.all("insert into t values (41, 'a', 0, 'y'), (42, 'b', 0, null)").await;
        for (statement, answer) in [
            ("select id, doc from t order by state limit 1", "41 y"),
            ("select doc, upper(state) from t where views < 30 order by state, id limit 1", "y A"),
            ("select upper(doc) from t order by id limit 1 offset 3", "X"),
            ("select left(doc, 5) || views, id from t order by state limit 1", "y0 41"),
            ("select length(doc) + id, upper(state) s from t order by s, views limit 1", "42 A"),
            ("select left(doc, 5) d from t order by d limit 1", "XX001"),
            ("select * from t order by id limit 1 offset 3", "4 new 0 x"),
            ("select count(*) from t where doc is null", "1"),
            ("select count(*) filter (where doc is not null), max(id) from t", "41 42"),
            ("select id, doc is null from t where id in (1, 42) order by id", "1 f 42 t"),
            ("select count(*) from t a join t b on b.id = a.id + 1 where a.doc is not null and b.doc is null", "1"),
            ("select id from t order by doc limit 1", "XX001"),
            ("select doc from t where doc is not null order by id limit 1", "XX001"),
            ("select count(*) from t where doc is null or doc = 'x'", "XX001"),
            ("select count(distinct doc) from t where doc is not null", "XX001"),
            ("select count(*) from t where doc is not null and exists (select from generate_series(1, 2) g where g::text = doc)", "XX001"),
        ] {
            bench.expect(statement, answer).await;
        }
    });
}

fn trigger_function(body: &str) -> String {
    format!("create or replace function f() returns trigger language plpgsql as $f$ begin {body}; end $f$")
}

#[test]
fn only_a_trigger_that_uses_a_large_value_reads_it() {
    simulated(async {
        let mut bench = Bench::new().await;
        bench.lose_chunks().await;
        let row = "before update or delete on t for each row";
        for (trigger, body, answer) in [
            (row, "new.views := old.views + 1; return new", "1"),
            ("after update or delete on t for each row when (old.state = 'new')", "return null", "1"),
            ("after update or delete on t", "return null", "1"),
            (row, "return coalesce(new, old)", "1"),
            (row, "perform length(old.doc); return old", "XX001"),
            (row, "perform to_jsonb(old); return old", "XX001"),
            ("after update or delete on t for each row when (old.doc <> '')", "return null", "XX001"),
        ] {
            bench.sql.run(&trigger_function(body)).await.unwrap();
            bench.sql.all(&format!("create or replace trigger f {trigger} execute function f()")).await;
            for statement in ["update t set views = 1 where id = 1 returning id", "delete from t where id + 0 = 1 returning id"] {
                bench.sql.all("begin; update t set views = 0 where id = 4").await;
                assert_eq!(bench.answer(statement).await, answer, "{trigger}: {body}: {statement}");
                bench.sql.all("rollback").await;
            }
        }
    });
}

#[test]
fn a_row_keeps_the_large_value_that_its_trigger_ignores() {
    let replaces_itself =
        format!("execute $e${}$e$; return new", trigger_function("new.state := new.doc; return new").replace("$f$", "$g$"));
    for (body, statements) in [
        ("new.id := new.id + 10; return new", "update t set views = 1"),
        ("return coalesce(new, old)", "update t set views = 1"),
        ("return coalesce(old, new)", "update t set doc = 'lost'"),
        ("return old", "update t set doc = 'lost'"),
        ("return new", "begin; update t set views = 1; update t set views = 2; commit"),
        (&replaces_itself, "update t set views = 1"),
    ] {
        let function = trigger_function(body);
        simulated(async move {
            let mut bench = Bench::new().await;
            bench.sql.run(&function).await.unwrap();
            bench.sql.all("create trigger f before update on t for each row execute function f()").await;
            bench.expect_chunks(statements, 3).await;
            bench.expect("select count(*) from t where doc = noise(id % 10, 10000) and state = 'new'", "3").await;
        });
    }
}

#[test]
fn the_trigger_of_one_partition_gets_its_large_value() {
    simulated(async {
        let mut bench = Bench::new().await;
        bench.sql.run(&trigger_function("new.views := length(new.doc); return new")).await.unwrap();
        let parts = "create table p (like t) partition by list (id); create table p1 partition of p for values in (1); \
            create table p2 partition of p default; insert into p table t";
        bench.sql.all(&format!("{parts}; create trigger f before update on p1 for each row execute function f()")).await;
        bench.sql.all("update p set views = 7").await;
        bench.expect("select views, length(doc) from p where id < 3 order by id", "10000 10000 7 10000").await;
    });
}

#[test]
fn a_foreign_key_action_reads_only_the_large_values_that_it_needs() {
    simulated(async {
        let mut bench = Bench::new().await;
        let key = "alter table t add foreign key (views) references o on delete cascade on update cascade";
        bench.sql.all(&format!("create table o (v int primary key); insert into o values (0); {key}")).await;
        bench.expect_chunks("create index i on t (views, md5(doc)); update o set v = 1", 3).await;
        bench.expect_chunks("drop index i; update o set v = 2", 3).await;
        bench.sql.run(&trigger_function("update t set doc = doc || 'x' where id = 2 and old.id = 1; return old")).await.unwrap();
        bench.sql.all("begin; create trigger f before delete on t for each row execute function f()").await;
        bench.expect("delete from o", "27000").await;
        bench.sql.all("rollback").await;
        bench.lose_chunks().await;
        bench.expect("update o set v = 3 returning v", "3").await;
        bench.expect_chunks("delete from o", 0).await;
    });
}

/// Each statement is one batch by its rows, and several by their bytes.
#[test]
fn a_writer_that_splits_a_wide_batch_changes_each_row_once() {
    simulated(async {
        let mut bench = Bench::new().await;
        let (doc, ids) = ("repeat(chr(64 + t.id + t.views), 1000000)", "generate_series(1, 12) g");
        let upsert =
            |id: &str| format!("insert into t select {id}, 's', 0, '' from {ids} on conflict (id) do update set views = t.views + 1");
        bench.sql.all(&format!("truncate t; {}", upsert("g"))).await;
        for statement in [
            format!("update t set doc = {doc}, views = views + 1 from {ids}, (values (1), (2)) twice where id = g"),
            format!("merge into t using {ids} on id = g when matched then update set doc = {doc}, views = views + 1"),
            format!("{}, doc = {doc}", upsert("g")),
        ] {
            bench.sql.all(&format!("update t set doc = '', views = 0; {statement}; {statement}; {}", upsert("g"))).await;
            bench.expect("select count(*) from t where views = 3 and doc = repeat(chr(65 + id), 1000000)", "12").await;
        }
        bench.expect(&upsert("g % 11 + 1"), "21000").await;
    });
}

#[test]
fn a_locking_scan_through_an_index_on_a_large_value_finds_its_row() {
    simulated(async {
        let mut bench = Bench::new().await;
        bench.sql.all("insert into t select g, 's', 0, g::text from generate_series(5, 2000) g; create index on t (doc); analyze t").await;
        bench.expect("select id, doc is null from t where doc = noise(2, 10000) for update", "2 f").await;
        bench.expect("update t set state = 'old' where doc = noise(2, 10000) returning id", "2").await;
    });
}

/// Nine rows of a megabyte are more than one batch.
#[test]
fn rows_that_are_read_by_key_come_in_batches_of_limited_bytes() {
    simulated(async {
        let mut bench = Bench::new().await;
        let rows = "insert into t select g, 's', g % 3, repeat(chr(64 + g), 1000000) from generate_series(1, 27) g";
        let small = "insert into t select g, 's', g, 'x' from generate_series(100, 3000) g";
        let other = "create table o (v int primary key); insert into o values (0), (1), (2), (3)";
        bench.sql.all(&format!("truncate t; {rows}; {small}; create index on t (views); {other}; analyze")).await;
        let letters = "string_agg(left(doc, 1), '' order by id)";
        for (statement, answer) in [
            (format!("select {letters} from t where id = any (array(select generate_series(1, 12)))"), "ABCDEFGHIJKL"),
            (format!("select {letters} from t where views = 1"), "ADGJMPSVY"),
            (format!("select {letters} from (select * from t where views = 1 for update) s"), "ADGJMPSVY"),
            ("select v, count(doc), sum(length(doc)) from o left join t on views = v group by v order by v limit 1".into(), "0 9 9000000"),
            (
                "select v, count(*), count(id) from o left join t on views = v and doc like 'A%' group by v order by v".into(),
                "0 1 0 1 1 1 2 1 0 3 1 0",
            ),
            ("select v from o where exists (select from t where views = v and ascii(doc) + v in (67, 90)) order by v".into(), "0 1"),
            ("select v from o where not exists (select from t where views = v and ascii(doc) + v in (67, 90)) order by v".into(), "2 3"),
            ("with u as (update t set doc = 'z' || doc where views < 3 returning 1) select count(*) from u".into(), "27"),
            ("select sum(length(doc)) from t where views < 3".into(), "27000027"),
        ] {
            bench.expect(&statement, answer).await;
        }
        let plan = bench.answer("explain select count(doc) from o left join t on views = v").await;
        assert!(plan.contains("Nested Loop") || plan.contains("Lookup"), "{plan}");
        bench.expect("select kind from meridian_check('t')", "").await;
    });
}

#[test]
fn a_cte_gives_its_values_to_an_update_that_does_not_use_its_own() {
    simulated(async {
        let mut bench = Bench::new().await;
        let all = "with c as materialized (select * from t)";
        bench.expect(&format!("{all} delete from t where id not in (select min(id) from c group by doc) returning id"), "").await;
        bench.sql.all(&format!("{all} update t set doc = c.doc from c where c.id = t.id + 1")).await;
        bench.expect("select id from t where doc = noise(id + 1, 10000) order by id", "1 2").await;
    });
}

#[test]
fn a_row_that_replaces_a_locked_and_deleted_one_gets_its_own_chunks() {
    simulated(async {
        let mut bench = Bench::new().await;
        bench.sql.all("create function remove(i int) returns int language sql as 'delete from t where id = i returning id'").await;
        bench.expect_chunks("insert into t select remove(id), 'again', 0, doc from (select * from t for update) old", 3).await;
    });
}

#[test]
fn no_chunk_outlives_its_value() {
    simulated(async {
        let mut bench = Bench::new().await;
        for (statements, chunks) in [
            ("update t set doc = noise(1, 300000) where id = 1", 5),
            ("update t set doc = noise(1, 200000) where id = 1", 4),
            ("update t set id = id + 10", 4),
            ("begin; savepoint s; update t set doc = noise(9, 300000); rollback to s; commit", 4),
            ("begin; update t set doc = noise(9, 300000) where id = 12; update t set doc = 'y' where id = 12; commit", 3),
            ("alter table t alter views type bigint", 3),
            ("alter table t set (colocate_by = id)", 3),
            ("insert into t select g, 'many', 0, repeat('ab', 5000) from generate_series(100, 699) g", 603),
            ("delete from t where state = 'many' and doc like 'ab%'", 3),
            ("alter table t add more text; update t set more = noise(5, 9000)", 7),
            ("alter table t drop doc", 4),
            ("update t set views = 1; delete from t where id = 11", 3),
            ("truncate t", 0),
        ] {
            bench.expect_chunks(statements, chunks).await;
        }
    });
}

#[test]
fn a_waiting_update_reads_the_value_that_it_has_waited_for() {
    for condition in ["id = 1", "id + 0 = 1", "length(doc) >= 10000 and id + 0 = 1"] {
        simulated(async move {
            let mut bench = Bench::new().await;
            let mut first = bench.gateways.client(2).await;
            first.all("begin; update t set doc = noise(7, 200000) where id = 1").await;
            bench.sql.all("begin isolation level read committed").await;
            let commit = async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                first.all("commit").await;
            };
            let update = format!("update t set doc = doc || '!' where {condition} returning doc = noise(7, 200000) || '!'");
            tokio::join!(bench.expect(&update, "t"), commit);
            bench.expect_chunks("commit", 4).await;
        });
    }
}

#[test]
fn a_filter_on_a_large_value_locks_only_the_rows_that_pass() {
    simulated(async {
        let mut bench = Bench::new().await;
        let mut other = bench.gateways.client(2).await;
        other.all("begin; update t set views = 1 where id = 1").await;
        bench.sql.all("set lock_timeout = '1s'; set default_transaction_isolation = 'read committed'").await;
        bench.expect("update t set views = 2 where doc = noise(2, 10000) returning id", "2").await;
    });
}

#[test]
fn a_commit_fails_with_a_conflict_when_a_filtered_value_has_become_large() {
    simulated(async {
        let mut bench = Bench::new().await;
        let mut other = bench.gateways.client(2).await;
        bench.sql.all("update t set doc = 'x'; create table log (n int)").await;
        bench.sql.all("begin isolation level serializable; insert into log select count(*) from t where doc like 'x%'").await;
        other.all("begin; select from log; update t set doc = noise(1, 10000) where id = 1; commit").await;
        bench.expect("commit", "40001").await;
    });
}

#[test]
fn scans_keep_their_order_among_large_and_small_values() {
    simulated(async {
        let mut bench = Bench::new().await;
        let doc = "repeat('a', case when g % 700 = 0 then 3000000 else g % 5 end)";
        bench.sql.all(&format!("truncate t; insert into t select g, 's', g, {doc} from generate_series(1, 3000) g; analyze t")).await;
        let long = "from t where length(doc) > 3 and views % 350 < 5";
        bench.expect(&format!("select id {long} order by id limit 6"), "4 354 700 704 1054 1400").await;
        bench.expect(&format!("select id {long} order by id desc limit 4"), "2804 2800 2454 2104").await;
        bench.expect("select sum(length(doc)), count(*) from t", "12006000 3000").await;
        let ids: Vec<String> = bench
            .sql
            .run("select id, doc from t where views > 0 order by id")
            .await
            .unwrap()
            .into_iter()
            .map(|row| row[0].clone())
            .collect();
        assert!(ids.into_iter().eq((1..=3000).map(|id| id.to_string())));
    });
}

#[test]
fn the_check_finds_missing_and_orphaned_chunks() {
    simulated(async {
        let mut bench = Bench::new().await;
        let (chunks, _) = bench.stored(true).await;
        bench.sql.all("alter table t alter doc drop not null; delete from t where id = 1").await;
        let [first, second, _] = chunks.try_into().unwrap();
        bench.write([(first.0, Some(first.1)), (second.0, None)]).await;
        let findings = "select kind, object, row_key from meridian_check('t') order by 1";
        bench.expect(findings, "missing chunk doc (id)=(2) orphaned chunk doc (id)=(1)").await;
        let repair = bench.answer("select repair from meridian_check('t') where kind = 'missing chunk'").await;
        bench.sql.all(&repair).await;
        bench.expect_chunks("alter table t alter views type bigint", 1).await;
    });
}
