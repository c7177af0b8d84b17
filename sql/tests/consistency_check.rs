//! `meridian_check()` and `amcheck` on damage that is planted through the key-value layer: it is found, and the repairs remove it.

use std::time::Duration;

use crate::client::{Client, Gateways, simulated};
use bytes::Bytes;
use meridian_sql::catalog::keys::{index_prefix, table_prefix};
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Expect, Scan, TxnOptions};

/// The id of a new table's first secondary index.
const FIRST_INDEX: u32 = 2;

type Stored = Vec<(Key, Bytes)>;

struct Bench {
    gateways: Gateways,
    sql: Client,
}

impl Bench {
    async fn new(schema: &str) -> Bench {
        let gateways = Gateways::start(1).await;
        let mut sql = gateways.client(0).await;
        sql.all(schema).await;
        Bench { gateways, sql }
    }

    async fn one(&mut self, query: &str) -> String {
        self.sql.run(query).await.unwrap_or_else(|error| panic!("{query}: {error:?}")).concat().join("|")
    }

    /// The SQLSTATE of a statement.
    async fn state(&mut self, statement: &str) -> String {
        self.sql.run(statement).await.map_or_else(|error| error.code.to_string(), |_| "00000".into())
    }

    /// All keys of a table that was never rewritten, and those of its secondary indexes.
    async fn spans(&mut self, table: &str) -> (Span, Span) {
        let oid = self.one(&format!("select '{table}'::regclass::oid")).await.parse().unwrap();
        let all = Span::prefix(table_prefix(oid));
        (all.clone(), Span::new(index_prefix(oid, FIRST_INDEX), all.end))
    }

    async fn read(&mut self, span: &Span) -> Stored {
        let (mut txn, mut rest, mut stored) = (self.gateways.nodes[0].begin(TxnOptions::default()), Some(span.clone()), Vec::new());
        while let Some(span) = rest {
            let (direction, columns) = (Direction::Forward, Columns::All);
            let page = txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program: None, lock: None }).await.unwrap();
            stored.extend(page.rows);
            rest = page.resume;
        }
        txn.rollback().await;
        stored
    }

    async fn write(&mut self, removed: Stored, added: Stored) {
        let mut txn = self.gateways.nodes[0].begin(TxnOptions::default());
        let writes = removed.into_iter().map(|(key, _)| (key, None)).chain(added.into_iter().map(|(key, value)| (key, Some(value))));
        writes.for_each(|(key, value)| txn.write(key, value, Expect::AsRead).unwrap());
        txn.commit().await.unwrap();
    }

    /// Runs statements as if they did not maintain the table's secondary indexes.
    async fn bypass_indexes(&mut self, table: &str, statements: &str) {
        let (_, indexes) = self.spans(table).await;
        let before = self.read(&indexes).await;
        self.sql.all(statements).await;
        let after = self.read(&indexes).await;
        self.write(after, before).await;
    }

    /// Runs statements, then puts back the rows and entries that the table had before.
    async fn resurrect(&mut self, table: &str, statements: &str) {
        let (all, _) = self.spans(table).await;
        let before = self.read(&all).await;
        self.sql.all(statements).await;
        self.write(Vec::new(), before).await;
    }

    /// The distinct findings, sorted.
    async fn findings(&mut self, table: &str) -> Vec<String> {
        let query = format!("select distinct concat_ws(' ', kind, object, row_key) from meridian_check('{table}') order by 1");
        self.sql.run(&query).await.unwrap_or_else(|error| panic!("{query}: {error:?}")).concat()
    }

    /// Runs the repairs, after which the table must have no findings.
    async fn repair(&mut self, table: &str) {
        let repairs = self.sql.run(&format!("select distinct step, repair from meridian_check('{table}') order by 1, 2")).await.unwrap();
        assert!(!repairs.is_empty());
        for repair in repairs {
            self.one(&repair[1]).await;
        }
        assert_eq!(self.findings(table).await, [""; 0]);
    }
}

const INDEXES: &str = "create index plain on t (a desc); create unique index uniq on t (a); create index part on t (a) where a > 0; \
    create index expr on t ((a * 2), lower(b)); create index cover on t (id) include (n); create index terms on t using gin (tags)";
const COLUMNS: &str = "id int, a int, b text, n numeric, tags int[], primary key (id)";
const ROWS: &str = "insert into t select g, g, 'B' || g, 1.0, array[g, g, 0] from generate_series(1, 9) g; insert into t values (10)";
const CHANGES: &str = "insert into t values (11, 11, 'x', 1, '{1}'); delete from t where id = 2; \
    update t set a = 30, tags = '{30}' where id = 3; update t set n = 1.00 where id = 4";

/// What [`CHANGES`] leave behind in [`INDEXES`] that are not maintained.
fn stale_entries() -> Vec<String> {
    let mut expected = vec!["wrong entry cover (id)=(4)".to_owned()];
    for index in ["plain", "uniq", "part", "expr", "cover", "terms"] {
        expected.extend([format!("missing entry {index} (id)=(11)"), format!("dangling entry {index} (id)=(2)")]);
        if index != "cover" {
            expected.extend([format!("missing entry {index} (id)=(3)"), format!("dangling entry {index} (id)=(3)")]);
        }
    }
    expected.sort();
    expected
}

#[test]
fn every_kind_of_index_is_compared_in_both_directions() {
    simulated(async {
        let mut bench = Bench::new(&format!("create table t ({COLUMNS}); {INDEXES}; {ROWS}")).await;
        assert_eq!(bench.findings("t").await, [""; 0]);
        assert_eq!(bench.state("select bt_index_check(indexrelid, true) from pg_index where indrelid = 't'::regclass").await, "00000");
        bench.bypass_indexes("t", CHANGES).await;
        assert_eq!(bench.findings("t").await, stale_entries());
        for index in ["plain", "uniq", "part", "expr", "cover", "terms"] {
            assert_eq!(bench.state(&format!("select bt_index_check('{index}')")).await, "XX002", "{index}");
            assert_eq!(bench.state(&format!("select bt_index_parent_check('{index}', true, rootdescend => true)")).await, "XX002");
        }
        assert_eq!(bench.state("select bt_index_check('t_pkey')").await, "00000");
        bench.repair("t").await;
        assert_eq!(bench.one("select count(*) from t").await, "10");
    });
}

#[test]
fn an_entry_that_cannot_be_decoded_is_found() {
    simulated(async {
        let mut bench = Bench::new("create table t (id int primary key, a int unique); insert into t values (1, 1)").await;
        let (_, indexes) = bench.spans("t").await;
        bench.write(Vec::new(), vec![([&indexes.start[..], b"\xfe"].concat().into(), Bytes::from_static(b"\xff\xff"))]).await;
        assert_eq!(bench.findings("t").await, ["wrong entry t_a_key"]);
        bench.repair("t").await;
    });
}

#[test]
fn partitions_are_checked_together_and_alone() {
    simulated(async {
        let mut bench = Bench::new(
            "create table t (id int primary key, a int, tags int[]) partition by range (id); create index on t (a); \
             create index on t using gin (tags); create table low partition of t for values from (0) to (10); \
             create table gone partition of t for values from (10) to (20); create table rest partition of t default; \
             create unique index own on low (a); alter table low add constraint small check (a < 100); \
             insert into t select g, g, array[g] from generate_series(1, 29, 2) g; drop table gone; \
             alter table rest add constraint unproven check (a < 0) not valid",
        )
        .await;
        assert_eq!(bench.findings("t").await, [""; 0], "rows of a dropped partition, and an unvalidated constraint");
        bench.bypass_indexes("t", "update t set a = 50, tags = '{}' where id = 1").await;
        let found = bench.findings("low").await;
        assert!(found.contains(&"missing entry own (id)=(1)".into()) && found.contains(&"dangling entry low_tags_idx (id)=(1)".into()));
        assert_eq!((bench.findings("t").await, bench.findings("rest").await), (found, vec![]));
        for (index, state) in [("t_a_idx", "XX002"), ("low_a_idx", "XX002"), ("own", "XX002"), ("rest_a_idx", "00000")] {
            assert_eq!(bench.state(&format!("select bt_index_check('{index}')")).await, state, "{index}");
        }
        bench.repair("t").await;

        bench.resurrect("t", "delete from t where id = 21; create table late partition of t for values from (20) to (22)").await;
        assert!(bench.findings("t").await.contains(&"partition rest (id)=(21)".into()));
        bench.repair("t").await;
        assert_eq!(bench.one("select tableoid::regclass, a from t where id = 21").await, "late|21");
    });
}

#[test]
fn a_key_is_unique_over_all_regions() {
    simulated(async {
        let [first, second, ..] = meridian_txn::solo::REGIONS;
        let mut bench = Bench::new(&format!("create database shop primary region \"{first}\" regions \"{second}\"")).await;
        bench.sql = bench.gateways.client_of(0, "shop").await;
        bench.sql.all("create table t (id int primary key, mail text unique) locality regional by row").await;
        bench.sql.all(&format!("insert into t (id, mail, crdb_region) values (1, 'a', '{first}'), (2, 'b', '{first}')")).await;
        assert_eq!(bench.findings("t").await, [""; 0]);
        let elsewhere = format!("delete from t; insert into t (id, mail, crdb_region) values (1, 'c', '{second}'), (3, 'b', '{second}')");
        bench.resurrect("t", &elsewhere).await;
        let expected = [("t_mail_key", 3), ("t_pkey", 1)].map(|(key, id)| format!("duplicate {key} (id, crdb_region)=({id}, {second})"));
        assert_eq!(bench.findings("t").await, expected);
        assert_eq!(bench.state("select bt_index_check('t_pkey')").await, "XX002");
        bench.repair("t").await;
        assert_eq!(bench.one("select id, mail from t order by id").await, "1|a|2|b");
        bench.bypass_indexes("t", "update t set mail = 'z' where id = 1").await;
        assert_eq!(bench.findings("t").await.len(), 2);
        bench.repair("t").await;
    });
}

#[test]
fn duplicates_are_deleted_whatever_identifies_their_rows() {
    let keys = [
        ("id int primary key", "1", "2"),
        ("id text primary key", "'a'", r"E'it''s \\ \n-- ü'"),
        ("id numeric primary key", "1.0", "2.50"),
        ("id float8 primary key", "0.1", "0.1::float8 + 0.2"),
        ("id timestamptz primary key", "'2020-01-01'", "'2021-01-01 10:00:00.123456+05'"),
        ("id pair primary key", "(1, 'a')", "(2, 'b,\"')"),
        ("id mood primary key", "'sad'", "'glad'"),
        ("id bytea[] primary key", r"array['\x00'::bytea]", r"array['\x27'::bytea, null]"),
        ("id int", "1", "1"),
        ("id int primary key deferrable", "1", "2"),
    ];
    simulated(async move {
        let mut bench =
            Bench::new("create type pair as (a int, b text); create type mood as enum ('sad', 'glad'); create schema \"A b\"").await;
        bench.sql.all("set timezone = 'Asia/Tokyo'; set datestyle = 'SQL, DMY'; set extra_float_digits = 0").await;
        let table = "\"A b\".\"select \"\"x\"\"\"";
        for (key, first, second) in keys {
            bench.sql.all(&format!("create table {table} ({key}, \"K\" int, constraint \"Once only\" unique (\"K\"))")).await;
            bench.sql.all(&format!("insert into {table} values ({first}, 5)")).await;
            bench.resurrect(table, &format!("delete from {table}; insert into {table} values ({second}, 5)")).await;
            let found = bench.findings(table).await;
            assert!(matches!(&found[..], [a, b] if a.starts_with("duplicate Once only") && b.starts_with("missing")), "{key}: {found:?}");
            bench.repair(table).await;
            assert_eq!(bench.one(&format!("select count(*) from {table} where \"K\" = 5")).await, "1", "{key}");
            bench.sql.all(&format!("drop table {table}")).await;
        }
    });
}

#[test]
fn nulls_and_deferrable_keys_count_as_their_constraint_says() {
    simulated(async {
        let mut bench = Bench::new(
            "create table t (id int primary key, a int unique, b int unique nulls not distinct, c int unique deferrable); \
             insert into t values (1, null, null, 1), (2, null, 2, 2)",
        )
        .await;
        bench.resurrect("t", "delete from t; insert into t values (3, null, null, 3), (4, null, 4, 2)").await;
        let expected = ["duplicate t_b_key (id)=(3)", "duplicate t_c_key (id)=(4)", "missing entry t_b_key (id)=(3)"];
        assert_eq!(bench.findings("t").await, expected);
        bench.repair("t").await;
    });
}

#[test]
fn deleting_a_duplicate_keeps_the_rows_that_refer_to_its_key() {
    simulated(async {
        let mut bench = Bench::new(
            "create table t (id int primary key, k int unique); insert into t values (1, 5); \
             create table a (k int references t (k) on delete cascade); create table b (k int references t (k)) partition by list (k); \
             create table b5 partition of b default",
        )
        .await;
        bench
            .resurrect("t", "delete from t; insert into t values (2, 5), (3, 6); insert into a values (5); insert into b values (5)")
            .await;
        let constraints = "select conname, pg_get_constraintdef(oid) from pg_constraint where contype = 'f' order by 1, 2";
        let before = bench.one(constraints).await;
        assert!(bench.findings("t").await.contains(&"ambiguous reference a_k_fkey".into()));
        bench.repair("t").await;
        assert_eq!(bench.one("select t.id from t join a using (k) join b using (k)").await, "1");
        assert_eq!(bench.one(constraints).await, before);
    });
}

#[test]
fn orphans_get_the_action_of_their_foreign_key() {
    simulated(async {
        let mut bench = Bench::new(
            "create table p (id bigint primary key, code text unique); insert into p values (0, 'none'), (1, 'one'), (2, 'two'); \
             create table c (id int primary key, a smallint references p, b int references p on delete set null, \
             d varchar(9) default 'none' references p (code) on delete set default, up int references c, loose int); \
             insert into c values (1, 1, 1, 'one', null, 9), (2, 2, null, null, 1, 9), (3, 1, 2, null, 1, 9), (4, 1, 1, 'two', 4, 9); \
             alter table c add foreign key (loose) references p not valid",
        )
        .await;
        assert_eq!(bench.findings("c").await, [""; 0]);
        bench.resurrect("c", "delete from c; delete from p where id = 2").await;
        assert_eq!(bench.findings("c").await, ["orphan c_a_fkey (id)=(2)", "orphan c_b_fkey (id)=(3)", "orphan c_d_fkey (id)=(4)"]);
        bench.repair("c").await;
        assert_eq!(bench.one("select id, coalesce(b, -1), coalesce(d, '') from c order by id").await, "1|1|one|3|-1||4|1|none");

        // A parent that its index has lost is still a parent.
        bench.bypass_indexes("p", "insert into p values (3, 'three'); insert into c (id, d) values (5, 'three')").await;
        assert_eq!(bench.findings("c").await, [""; 0]);

        bench.sql.all("create table pair (a int, b int, primary key (a, b)); create table f (id int primary key, a int, b int)").await;
        bench.sql.all("insert into f values (1, null, null), (2, 1, null)").await;
        bench.resurrect("f", "delete from f; alter table f add foreign key (a, b) references pair match full").await;
        assert_eq!(bench.findings("f").await, ["orphan f_a_b_fkey (id)=(2)"]);
        bench.repair("f").await;
    });
}

#[test]
fn check_and_not_null_constraints_are_verified() {
    simulated(async {
        let mut bench = Bench::new(
            "create table t (id int primary key, a int, b int, c int default 7, due timestamptz); create table heir () inherits (t); \
             insert into t values (1, 1, 1, 1, '2000-01-01'), (2, -1, 1, 1, null), (3, null, null, 1, null), (4, 1, 1, null, null), \
             (5, 0, 1, 1, null)",
        )
        .await;
        let constrain = "delete from t; alter table t add constraint positive check (10 / a > 0); alter table t alter b set not null; \
            alter table t alter c set not null; alter table t add check (due > now()); alter table t add check (a > 5) not valid";
        bench.resurrect("t", constrain).await;
        let expected = ["check positive (id)=(2)", "check positive (id)=(5)", "not null b (id)=(3)", "not null c (id)=(4)"];
        assert_eq!(bench.findings("t").await, expected);
        bench.sql.all("alter table t drop constraint t_a_check; insert into heir values (2, 1, 1, 1)").await;
        bench.repair("t").await;
        assert_eq!(bench.one("select id, c from t order by id").await, "1|1|2|1|4|7");
    });
}

#[test]
fn rows_that_exclude_each_other_are_found() {
    simulated(async {
        let mut bench = Bench::new(
            "create extension btree_gist; \
             create table t (id int primary key, room int, during int4range, exclude using gist (during with &&, room with =)); \
             insert into t values (1, 1, '[0,100)'), (2, 2, '[0,5)'), (3, null, '[0,5)'), (4, 1, 'empty')",
        )
        .await;
        let others = "delete from t; insert into t values (5, 1, '[10,20)'), (6, 1, '[30,40)'), (7, 2, '[5,9)'), (8, null, '[0,5)')";
        bench.resurrect("t", others).await;
        assert_eq!(bench.findings("t").await, ["exclusion t_during_room_excl (id)=(5)", "exclusion t_during_room_excl (id)=(6)"]);
        bench.repair("t").await;
        bench.bypass_indexes("t", "delete from t where id = 7").await;
        assert_eq!(bench.findings("t").await, ["dangling entry t_during_room_excl (id)=(7)"]);
        bench.repair("t").await;

        // More rows in one group than fit in their share of memory.
        bench.sql.all("create table s (id int primary key, c circle, exclude using gist (c with &&))").await;
        bench.sql.all("insert into s select g, circle(point(10 * g, 0), 1) from generate_series(1, 300) g").await;
        bench.resurrect("s", "delete from s; insert into s values (301, '<(10,0),1>'), (302, '<(2990,1),1>'), (303, '<(5,50),1>')").await;
        bench.sql.all("set work_mem = '64kB'").await;
        assert_eq!(bench.findings("s").await, ["exclusion s_c_excl (id)=(301)", "exclusion s_c_excl (id)=(302)"]);
    });
}

#[test]
fn a_large_table_spills_reports_progress_and_can_be_cancelled() {
    simulated(async {
        let mut bench = Bench::new(
            "create table t (id int primary key, a text); insert into t select g, repeat(md5(g::text), 8) from generate_series(1, 9000) g; \
             create unique index on t (a); set work_mem = '64kB'",
        )
        .await;
        bench.bypass_indexes("t", "delete from t where id = 8000").await;
        assert_eq!(bench.findings("t").await, ["dangling entry t_a_idx (id)=(8000)"]);
        // A sort shows the disk space that it and its input hold. Its own single row does not spill, and the check stops with its files open.
        let plan = bench.one("explain analyze select * from (select * from meridian_check('t') limit 1) first order by 1").await;
        assert!(plan.to_lowercase().contains("disk"), "{plan}");
        let progress = bench.one("select object, detail from meridian_check('t', progress => true) where kind = 'progress' limit 1").await;
        assert!(progress.starts_with("t_a_idx|") && progress.contains(" rows read"), "{progress}");
        // Each page is a message with a delay from this gateway.
        bench.sql = bench.gateways.client(1).await;
        bench.sql.all("set statement_timeout = '10ms'").await;
        assert_eq!(bench.state("select bt_index_check('t_a_idx')").await, "57014");
    });
}

#[test]
fn a_check_beside_writers_and_schema_changes_finds_nothing() {
    simulated(async {
        let mut bench = Bench::new(&format!("create table t ({COLUMNS}); {INDEXES}; {ROWS}")).await;
        let mut writer = bench.gateways.client(2).await;
        let writing = tokio::spawn(async move {
            for round in 1..=40 {
                writer.all(&format!("update t set a = a + 100, tags = array[{round}], id = id + 100 where id % 3 = {}", round % 3)).await;
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        });
        let mut admin = std::mem::replace(&mut bench.sql, bench.gateways.client(1).await);
        while !writing.is_finished() {
            assert_eq!(bench.findings("t").await, [""; 0]);
        }
        writing.await.unwrap();

        // The entries of an index that is newer than the snapshot are not in the snapshot.
        let table = bench.one("select 't'::regclass::oid").await;
        bench.sql.all("begin isolation level repeatable read; select count(*) from pg_class").await;
        admin.all("create index later on t (b); reindex index plain").await;
        match bench.sql.run(&format!("select * from meridian_check({table})")).await {
            Ok(findings) => assert_eq!(findings, Vec::<Vec<String>>::new()),
            Err(error) => assert_eq!(error.code.as_str(), "40001"),
        }
    });
}

#[test]
fn the_functions_need_a_grant_and_show_values_only_to_readers() {
    simulated(async {
        let mut bench = Bench::new(
            "create extension amcheck; create role clerk; create table t (id int primary key, a text unique, p point); \
             create index noted on t using gist (p); create view v as select 1",
        )
        .await;
        bench.bypass_indexes("t", "insert into t values (1, 'secret')").await;
        for (call, state) in [
            ("bt_index_check('t')", "42809"),
            ("bt_index_check(4000000)", "42P01"),
            ("bt_index_check('noted')", "0A000"),
            ("bt_index_check(null)", "00000"),
            ("* from meridian_check('v')", "42809"),
            ("* from meridian_check(null)", "00000"),
            ("meridian_check('t')", "0A000"),
        ] {
            assert_eq!(bench.state(&format!("select {call}")).await, state, "{call}");
        }
        let (check, list) = ("select bt_index_check(index => 't_a_key')", "select * from meridian_check('t')");
        let may = "select has_function_privilege('clerk', 'bt_index_check(regclass)', 'execute')";
        bench.sql.all("set role clerk").await;
        assert_eq!([bench.state(check).await, bench.state(list).await, bench.one(may).await], ["42501", "42501", "f"]);
        bench.sql.all("reset role; grant execute on function bt_index_check(regclass), meridian_check to clerk; set role clerk").await;
        assert_eq!([bench.state(check).await, bench.state(list).await, bench.one(may).await], ["XX002", "42501", "t"]);
        assert_eq!(bench.state("select bt_index_parent_check('t_a_key')").await, "42501");
        assert_eq!(bench.one("select has_function_privilege('public', 'bt_index_check(regclass)', 'execute')").await, "f");
        for (change, may_read) in
            [("select 1", false), ("grant select on t to clerk", true), ("alter table t enable row level security", false)]
        {
            bench.sql.all(&format!("reset role; {change}; set role clerk")).await;
            assert_eq!(format!("{:?}", bench.sql.run(check).await).contains("secret"), may_read, "{change}");
            assert_eq!(bench.state(list).await, if may_read { "00000" } else { "42501" }, "{change}");
        }
    });
}

#[test]
fn periods_and_partitions_limit_which_parents_count() {
    simulated(async {
        let mut bench = Bench::new(
            "create table p (k int4range, at int4range, primary key (k, at without overlaps)); \
             insert into p values ('[1,2)', '[0,5)'), ('[1,2)', '[5,9)'), ('[1,2)', '[9,20)'), ('[2,3)', '[0,20)'); \
             create table c (id int primary key, k int4range, at int4range, foreign key (k, period at) references p); \
             insert into c values (1, '[1,2)', '[1,8)'), (2, '[1,2)', '[8,12)'), (3, '[2,3)', '[1,2)'), (4, null, '[50,60)'); \
             create table t (kind int, id int, at int4range, unique (kind, id)) partition by list (kind); \
             create table t1 partition of t (unique (id), exclude using gist (at with &&)) for values in (1); \
             create table t2 partition of t default; insert into t values (1, 1, '[1,2)'), (1, 2, '[2,3)'), (2, 1, '[1,3)'); \
             create table r (id int primary key references t1 (id)); insert into r values (1), (2)",
        )
        .await;
        for table in ["c", "t", "r"] {
            assert_eq!(bench.findings(table).await, [""; 0]);
        }
        bench.resurrect("c", "delete from c; delete from p where at = '[9,20)' or k = '[2,3)'").await;
        assert_eq!(bench.findings("c").await, ["orphan c_k_at_fkey (id)=(2)", "orphan c_k_at_fkey (id)=(3)"]);
        bench.repair("c").await;
        bench.resurrect("r", "delete from r; delete from t1 where id = 1").await;
        assert_eq!(bench.findings("r").await, ["orphan r_id_fkey (id)=(1)"]);
    });
}
