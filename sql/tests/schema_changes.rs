//! Schema changes beside transactions that use the schema, in several sessions on several gateways, in simulated time.
//!
//! What must hold (`docs/decisions/0008-catalog.md`): after a change has been committed nobody uses the old schema any more; a transaction that commits has used
//! the schema of its commit for all that it named; and what it has not named does not concern it.

#[path = "schema_changes/templates.rs"]
mod templates;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use crate::client::{Gateways, simulated};
use rand::Rng as _;

const SERIALIZATION_FAILURE: &str = "40001";

/// A default that is the number of its change, beside a row that says the same, changed in one transaction: whoever inserts must find both alike.
#[test]
fn a_transaction_uses_the_schema_of_its_commit() {
    simulated(async {
        for seed in 0..3 {
            let gateways = Gateways::start(seed).await;
            let mut admin = gateways.client(0).await;
            admin.all("create table epochs (n int primary key); insert into epochs values (0)").await;
            admin.all("create table t (id bigint primary key, g int not null default 0, e int not null)").await;
            let (committed, over) = (Arc::new(AtomicI64::new(0)), Arc::new(AtomicBool::new(false)));
            let mut writers = vec![];
            for writer in 0..6 {
                let mut client = gateways.client(writer % 3).await;
                let mut rng = gateways.entropy.fork(&format!("writer {writer}")).rng();
                let (committed, over) = (committed.clone(), over.clone());
                writers.push(tokio::spawn(async move {
                    let mut id = writer as i64 * 1_000_000;
                    let mut done = 0;
                    while !over.load(Ordering::SeqCst) {
                        id += 1;
                        let before = committed.load(Ordering::SeqCst);
                        let insert = format!("insert into t (id, e) values ({id}, (select max(n) from epochs)) returning g, e");
                        let block = rng.random_bool(0.5);
                        let outcome = if block {
                            client.block(&[&insert], Duration::from_millis(rng.random_range(0..20))).await
                        } else {
                            client.run(&insert).await
                        };
                        match outcome {
                            Ok(rows) => {
                                let (g, e): (i64, i64) = (rows[0][0].parse().unwrap(), rows[0][1].parse().unwrap());
                                assert_eq!(g, e, "the default is not that of the transaction's commit (seed {seed}, block: {block})");
                                assert!(g >= before, "change {before} had been committed, and a later transaction used {g} (seed {seed})");
                                done += 1;
                            }
                            Err(error) => assert_eq!(error.code.as_str(), SERIALIZATION_FAILURE, "{}", error.message),
                        }
                        tokio::time::sleep(Duration::from_millis(rng.random_range(0..10))).await;
                    }
                    done
                }));
            }
            let mut rng = gateways.entropy.fork("admin").rng();
            for n in 1..=25 {
                tokio::time::sleep(Duration::from_millis(rng.random_range(0..30))).await;
                let mut admin = gateways.client(n % 3).await;
                let change = format!("alter table t alter column g set default {n}");
                while admin.block(&[&change, &format!("insert into epochs values ({n})")], Duration::ZERO).await.is_err() {}
                committed.store(n as i64, Ordering::SeqCst);
            }
            over.store(true, Ordering::SeqCst);
            for writer in writers {
                assert!(writer.await.unwrap() > 20, "a writer got nowhere (seed {seed})");
            }
            let wrong = admin.run("select count(*) from t where g <> e").await.unwrap();
            assert_eq!(wrong[0][0], "0");
        }
    });
}

/// A name that stood for nothing is part of what a transaction has used: a table in an earlier schema of the search path comes and goes.
#[test]
fn a_table_in_an_earlier_schema_is_seen_by_the_next_transaction() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut admin = gateways.client(0).await;
        admin.all("create schema a; create table place (id int primary key, name text); insert into place values (1, 'public')").await;
        admin.all("create table t (id bigint primary key, at text default 'public', told text)").await;
        let over = Arc::new(AtomicBool::new(false));
        let mut writers = vec![];
        for writer in 0..6 {
            let mut client = gateways.client(writer % 3).await;
            let over = over.clone();
            writers.push(tokio::spawn(async move {
                client.all("set search_path = a, public").await;
                let (mut id, mut seen) = (writer as i64 * 1_000_000, [0, 0]);
                while !over.load(Ordering::SeqCst) {
                    id += 1;
                    match client.run(&format!("insert into t (id, told) values ({id}, (select name from place)) returning at, told")).await
                    {
                        Ok(rows) => {
                            assert_eq!(rows[0][0], rows[0][1]);
                            seen[usize::from(rows[0][0] == "a")] += 1;
                        }
                        Err(error) => assert_eq!(error.code.as_str(), SERIALIZATION_FAILURE, "{}", error.message),
                    }
                }
                seen
            }));
        }
        for n in 0..20 {
            tokio::time::sleep(Duration::from_millis(40)).await;
            let (change, name) = match n % 2 {
                0 => ("create table a.t (id bigint primary key, at text default 'a', told text)", "a"),
                _ => ("drop table a.t", "public"),
            };
            let mut admin = gateways.client(n % 3).await;
            while admin.block(&[change, &format!("update place set name = '{name}'")], Duration::ZERO).await.is_err() {}
        }
        over.store(true, Ordering::SeqCst);
        for writer in writers {
            let [public, a] = writer.await.unwrap();
            assert!(public > 0 && a > 0, "{public} rows in public, {a} in a");
        }
    });
}

/// A transaction of every level that is pushed to a later commit goes through whatever was made beside it. A change of the table that it writes waits for it.
#[test]
fn no_schema_change_fails_an_open_writer() {
    simulated(async {
        for level in ["serializable", "repeatable read", "read committed"] {
            for (change, waits) in [
                ("create table other (id int primary key); create schema s; create role r; drop table other; analyze t", false),
                ("grant select on t to public; comment on table t is 'rows'", false),
                ("alter table t add column c int default 7", true),
                ("create index on t (v)", true),
            ] {
                let gateways = Gateways::start(2).await;
                let (mut one, mut two, mut reader) = (gateways.client(1).await, gateways.client(2).await, gateways.client(0).await);
                two.all("create table t (id int primary key, v int); insert into t values (1, 1)").await;
                one.all(&format!("begin isolation level {level}; insert into t values (2, 2)")).await;
                let changing = tokio::spawn(async move { two.all(change).await });
                tokio::time::sleep(Duration::from_secs(2)).await;
                assert_eq!(changing.is_finished(), !waits, "{level}: {change}");
                // Reading the row's place pushes the commit above the changes.
                reader.all("select count(*) from t").await;
                one.all("commit").await;
                changing.await.unwrap();
                assert_eq!(reader.run("select id from t where v = 2").await.unwrap(), [["2"]], "{level}: {change}");
            }
        }
    });
}

/// A serializable transaction cannot commit after a change that takes away rows which it has read, or widens rows which it has read whole.
#[test]
fn a_serializable_reader_depends_on_the_rows_of_a_table_and_not_on_its_definition() {
    simulated(async {
        for (read, change, succeeds) in [
            ("table t", "create index on t (v)", true),
            ("select id from t", "create index on t (v); alter table t add column c int", true),
            ("table t", "alter table t add column c int", false),
            ("table t", "truncate t", false),
        ] {
            let gateways = Gateways::start(2).await;
            let (mut one, mut two) = (gateways.client(1).await, gateways.client(2).await);
            two.all("create table t (id int primary key, v int); insert into t values (1, 1); create table copy (like t)").await;
            one.all(&format!("begin; insert into copy {read}")).await;
            two.all(&format!("{change}; table copy")).await;
            let outcome = one.run("commit").await;
            assert_eq!(outcome.as_ref().err().map(|e| e.code.as_str()), (!succeeds).then_some(SERIALIZATION_FAILURE), "{change}");
        }
    });
}

/// Schema changes of two transactions meet only where they touch the same. There the second waits, and is refused as if it had come later.
#[test]
fn migrations_beside_each_other() {
    simulated(async {
        let gateways = Gateways::start(3).await;
        let (mut one, mut two) = (gateways.client(1).await, gateways.client(2).await);
        one.all("create table parent (id int primary key)").await;
        one.all("begin; create table a (id serial primary key, x text unique); create index on a (x)").await;
        two.all("begin; create table b (id int primary key, p int references parent); create schema s; create table s.a (id int)").await;
        two.all("commit").await;
        one.all("insert into a (x) values ('one'); alter table a add column y int; commit").await;
        two.all("insert into a (x, y) values ('two', 2)").await;
        let tables = "select relname from pg_class where relkind = 'r' and relnamespace >= 2200 order by oid::int8 % 1, relname";
        assert_eq!(one.run(tables).await.unwrap(), two.run(tables).await.unwrap());
        for (first, second, refusal) in [
            ("create table same (id int)", "create table same (id int)", "42P07"),
            ("drop table parent cascade", "create table late (p int references parent)", "42P01"),
            ("create schema t", "create schema t", "42P06"),
            ("drop schema s cascade", "create table s.late (id int)", "3F000"),
            ("create role r", "create role r", "42710"),
            ("alter table a rename to z", "create view v as select x from a", "42P01"),
            ("create view v as select x from z", "drop table z", "2BP01"),
            ("create table owned (); alter table owned owner to r", "drop role r", "2BP01"),
        ] {
            one.all(&format!("begin; {first}")).await;
            two.all("begin").await;
            let commit = async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                one.all("commit").await;
            };
            let error = tokio::join!(two.run(second), commit).0.expect_err(second);
            assert_eq!(error.code.as_str(), refusal, "{first} | {second}: {}", error.message);
            two.all("rollback").await;
        }
    });
}

/// An index that comes while others write has an entry for every row, at each level: its uniqueness proves it.
#[test]
fn an_index_misses_no_row() {
    simulated(async {
        for (seed, level) in [(4, "serializable"), (5, "read committed"), (6, "repeatable read")] {
            let gateways = Gateways::start(seed).await;
            let mut admin = gateways.client(0).await;
            admin.all("create table t (id bigint primary key, v bigint not null)").await;
            let over = Arc::new(AtomicBool::new(false));
            let mut writers = vec![];
            for writer in 0..4_i64 {
                let mut client = gateways.client(writer as usize % 3).await;
                let mut rng = gateways.entropy.fork(&format!("writer {writer}")).rng();
                let over = over.clone();
                writers.push(tokio::spawn(async move {
                    client.all(&format!("set default_transaction_isolation = '{level}'")).await;
                    let mut id = writer * 1_000_000;
                    while !over.load(Ordering::SeqCst) {
                        id += 1;
                        let insert = format!("insert into t values ({id}, {id})");
                        let _ = client.block(&[&insert], Duration::from_millis(rng.random_range(0..40))).await;
                    }
                }));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
            admin.all("create unique index t_v on t (v)").await;
            tokio::time::sleep(Duration::from_millis(200)).await;
            over.store(true, Ordering::SeqCst);
            for writer in writers {
                writer.await.unwrap();
            }
            let rows = admin.run("select v from t").await.unwrap();
            assert!(rows.len() > 20, "{} rows", rows.len());
            for row in rows {
                let error = admin.run(&format!("insert into t values (-1, {})", row[0])).await.expect_err("a second one");
                assert_eq!(error.code.as_str(), "23505", "{level}: row {} has no entry", row[0]);
            }
        }
    });
}

/// One that comes while rows change and go has an entry for each row as it is in the end, and no other: the second of a kind is refused exactly where there is a first.
#[test]
fn an_index_has_what_its_rows_have() {
    const ROWS: i64 = 60;
    const MOVED: i64 = 10_000;
    simulated(async {
        for (seed, level) in [(7, "serializable"), (8, "read committed")] {
            let gateways = Gateways::start(seed).await;
            let mut admin = gateways.client(0).await;
            admin.all("create table t (id bigint primary key, v bigint not null)").await;
            admin.all(&format!("insert into t select g, g from generate_series(0, {}) g", ROWS - 1)).await;
            let over = Arc::new(AtomicBool::new(false));
            let mut writers = vec![];
            for writer in 0..4_i64 {
                let mut client = gateways.client(writer as usize % 3).await;
                let mut rng = gateways.entropy.fork(&format!("writer {writer}")).rng();
                let over = over.clone();
                writers.push(tokio::spawn(async move {
                    client.all(&format!("set default_transaction_isolation = '{level}'")).await;
                    while !over.load(Ordering::SeqCst) {
                        // Each has rows of its own, so that no value comes twice.
                        let id = 4 * rng.random_range(0..ROWS / 4) + writer;
                        let change = match rng.random_range(0..4) {
                            0 => format!("update t set v = {} where id = {id}", id + MOVED),
                            1 => format!("update t set v = {id} where id = {id}"),
                            2 => format!("delete from t where id = {id}"),
                            _ => format!("insert into t values ({id}, {id}) on conflict do nothing"),
                        };
                        let _ = client.block(&[&change], Duration::from_millis(rng.random_range(0..30))).await;
                    }
                }));
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
            admin.all("create unique index t_v on t (v)").await;
            tokio::time::sleep(Duration::from_millis(100)).await;
            over.store(true, Ordering::SeqCst);
            for writer in writers {
                writer.await.unwrap();
            }
            let there: Vec<String> = admin.run("select v from t").await.unwrap().into_iter().map(|mut row| row.remove(0)).collect();
            assert!(there.len() > 10 && there.len() < ROWS as usize, "{} rows", there.len());
            for v in (0..ROWS).chain(MOVED..MOVED + ROWS) {
                let second = admin.run(&format!("insert into t values ({}, {v})", -1 - v)).await;
                let refused = second.err().map(|error| error.code.to_string());
                assert_eq!(refused.as_deref(), there.contains(&v.to_string()).then_some("23505"), "{level}: the entry of {v}");
            }
        }
    });
}

/// Changes that work on all rows end beside writers that never pause. No row is lost.
#[test]
fn steady_writers_do_not_starve_a_schema_change() {
    let changes = [
        "alter table t alter column v type numeric",
        "alter table t add column made uuid default gen_random_uuid()",
        "alter table t add check (id <> 0)",
        "alter table t drop constraint t_pkey, add primary key (v, id)",
    ];
    simulated(async move {
        for (seed, change) in changes.into_iter().enumerate() {
            let gateways = Gateways::start(seed as u64).await;
            let mut admin = gateways.client(1).await;
            admin.all("create table t (id bigint primary key, v bigint not null)").await;
            admin.all("insert into t select -n, 1 from generate_series(1, 2500) n").await;
            let over = Arc::new(AtomicBool::new(false));
            let mut writers = vec![];
            for writer in 0..6_i64 {
                let (mut client, over) = (gateways.client(writer as usize % 3).await, over.clone());
                writers.push(tokio::spawn(async move {
                    let mut rows = 0;
                    while !over.load(Ordering::SeqCst) {
                        rows += 1;
                        client.all(&format!("insert into t (id, v) values ({}, 1)", writer * 1_000_000 + rows)).await;
                    }
                    rows
                }));
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
            tokio::time::timeout(Duration::from_secs(5), admin.all(change)).await.expect(change);
            tokio::time::sleep(Duration::from_millis(100)).await;
            over.store(true, Ordering::SeqCst);
            let mut written = 0;
            for writer in writers {
                written += writer.await.unwrap();
            }
            assert_eq!(admin.run("select count(*) from t where id > 0").await.unwrap(), [[written.to_string()]], "{change}");
        }
    });
}

#[test]
fn statistics_and_function_bodies_keep_what_they_use() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("create table t (a int, b int); create type e as enum ('a'); create collation c from \"C\"").await;
        client
            .all("create function k(int) returns int immutable return $1; create function f(text) returns bool return $1 collate c < 'a'")
            .await;
        client.all("create statistics s1 on (k(a)), b from t; create statistics s2 on (case when a > 0 then 'a'::e end), b from t").await;
        for statement in ["drop function k", "drop type e", "drop collation c"] {
            assert_eq!(client.run(statement).await.expect_err(statement).code.as_str(), "2BP01");
        }
        client.all("drop function k cascade; drop type e cascade; drop function f; drop collation c").await;
        assert!(client.run("select stxname from pg_statistic_ext").await.unwrap().is_empty());
        client
            .all("create schema s; create collation s.c from \"C\"; create function s.f(text) returns bool return $1 collate s.c < 'a'")
            .await;
        client.all("drop schema s cascade").await;
    });
}
