//! An index entry is removed by the key under which it was written, although the user's routine gives another value by now.

use meridian_clock::controls::Control;

use crate::race_script::{needs, passes};

/// Session `A` is a day behind session `B`, so `day_of` and `is_first` differ between them for every row.
const SETUP: &str = "S: create function day_of(at timestamptz) returns date immutable language plpgsql as 'begin return at::date; end'
    S: create function is_first(at timestamptz) returns bool immutable language plpgsql as 'begin return extract(day from at) = 1; end'
    A: set timezone = 'America/Los_Angeles'
    B: set timezone = 'Asia/Tokyo'";
const TABLES: [&str; 4] = [
    "create table t (id int primary key, at timestamptz, n int)",
    "create table t (id int, at timestamptz, n int)",
    "create table t (id int primary key, at timestamptz, n int) with (colocate_by = id)",
    "create table t (id int primary key, at timestamptz, n int) partition by hash (id); create table t0 partition of t for values with (modulus 1, remainder 0)",
];
const ROWS: &str = "insert into t select id, '2024-01-01 20:00+00', 0 from generate_series(1, 3) id";
/// Indexes, each with a query that counts the entries which `A` has written for `ROWS`.
const INDEXES: [(&str, &str); 4] = [
    ("index i on t (day_of(at))", "select count(*) from t where day_of(at) = '2024-01-01'"),
    ("unique index i on t (day_of(at), id) include (n)", "select count(*) from t where day_of(at) = '2024-01-01'"),
    ("index i on t (n) where is_first(at)", "select count(*) from t where n >= 0 and is_first(at)"),
    ("index i on t using gin ((array[day_of(at)]))", "select count(*) from t where array[day_of(at)] @> '{2024-01-01}'"),
];
/// Each leaves no row of the first of January.
const CHANGES: [&str; 8] = [
    "delete from t",
    "delete from t where id = 1; delete from t where id > 1 returning id",
    "update t set at = at + interval '9 days'",
    "update t set at = at + interval '9 days' where id = 1; update t set at = at + interval '9 days', id = -id where id > 1",
    "update t set n = n + 1; delete from t",
    "merge into t using generate_series(1, 3) s on id = s when matched and id = 1 then delete when matched then update set at = '2024-05-05'",
    "begin; update t set n = 1 where id = 1; savepoint s; delete from t; rollback to s; delete from t; commit",
    "create function f() returns trigger language plpgsql as 'begin return old; end'; create trigger f before delete on t for each row execute function f(); delete from t",
];

fn script(table: &str, (index, count): (&str, &str), change: &str) -> String {
    format!(
        "{SETUP}
        S: {table}
        A: create {index}
        A: {ROWS}
        C: {count} => 3
        B: {change}
        C: {count} => 0"
    )
}

#[test]
fn every_writer_removes_the_stored_entry() {
    for change in CHANGES {
        for index in INDEXES {
            passes(&script(TABLES[0], index, change));
        }
        for table in &TABLES[1..] {
            passes(&script(table, INDEXES[0], change));
        }
    }
    needs(Control::IndexCompanions, &script(TABLES[0], INDEXES[0], CHANGES[0]));
}

#[test]
fn upserts_and_foreign_key_actions_remove_it_too() {
    let upsert = "insert into t select generate_series(1, 3) on conflict (id) do update set at = '2024-05-05'";
    passes(&script(TABLES[0], INDEXES[0], upsert));
    let child = "create table p (n int primary key); insert into p values (0); create table t (id int primary key, at timestamptz, n int references p on delete cascade)";
    passes(&script(child, INDEXES[0], "delete from p"));
}

#[test]
fn an_index_that_is_built_from_rows_has_companions() {
    for (index, count) in INDEXES {
        let builds = [
            format!("create {index}"),
            format!("begin; create {index}; commit"),
            format!("create {}", index.replace("index", "index concurrently")),
            format!("create {index}\nA: reindex table t"),
            format!("create {index}\nA: alter table t alter n type bigint"),
            format!("create {index}\nA: truncate t; {ROWS}"),
        ];
        for build in builds {
            passes(&format!(
                "{SETUP}
                S: {}; {ROWS}
                A: {build}
                C: {count} => 3
                B: delete from t
                C: {count} => 0",
                TABLES[0]
            ));
        }
    }
}

#[test]
fn a_unique_key_is_free_after_a_delete_from_another_time_zone() {
    passes(&format!(
        "{SETUP}
        S: {}; create unique index on t (day_of(at))
        A: insert into t values (1, '2024-01-01 20:00+00')
        B: insert into t values (2, '2024-01-01 20:00+00')
        B: delete from t where id = 1
        B: insert into t values (3, '2024-01-01 20:00+00') => 23505
        A: insert into t values (3, '2024-01-01 20:00+00')
        C: select id from t where day_of(at) = '2024-01-01' => 3",
        TABLES[0]
    ));
}

#[test]
fn a_writer_that_has_waited_removes_the_newest_entry() {
    passes(&format!(
        "{SETUP}
        S: {}
        A: create {}; {ROWS}
        A: begin; update t set at = at + interval '1 day'
        B: delete from t => waits
        A: commit
        B: ...
        C: select count(*) from t where day_of(at) > '2000-01-01' => 0",
        TABLES[0], INDEXES[0].0
    ));
}

#[test]
fn users_do_not_see_the_companion() {
    passes(&format!(
        "{SETUP}
        S: {}; create {}; alter index i set (fillfactor = 70); alter index i reset (fillfactor)
        S: select reloptions is null, pg_get_indexdef(oid) ~ 'companion' from pg_class where relname = 'i' => t f
        S: alter index i reset (\"@companion\")
        A: {ROWS}
        B: delete from t
        C: {} => 0",
        TABLES[0], INDEXES[0].0, INDEXES[0].1
    ));
}
