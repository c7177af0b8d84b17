//! Table locks between sessions of different gateways, in simulated time: who waits for whom, and what each sees afterwards. The outcomes are PostgreSQL's
//! unless a test says otherwise.

use std::time::Duration;

use crate::client::{Client, Gateways, Rows, simulated};
use meridian_clock::controls::{Control, switch_off};
use meridian_sql::error::Result;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

/// Longer than any statement of these tests takes that waits for nothing.
const PAUSE: Duration = Duration::from_millis(600);

/// A query string that runs while the test goes on.
struct Waiting(JoinHandle<(Client, Result<Rows>)>);

/// Starts a query string that must wait.
async fn waiting(mut client: Client, sql: &str) -> Waiting {
    let text = sql.to_owned();
    let running = tokio::spawn(async move {
        let outcome = client.run(&text).await;
        (client, outcome)
    });
    sleep(PAUSE).await;
    assert!(!running.is_finished(), "{sql} does not wait: {:?}", running.await.unwrap().1);
    Waiting(running)
}

impl Waiting {
    /// Its session, and its rows or its SQLSTATE.
    async fn end(self) -> (Client, String) {
        let (client, outcome) = timeout(Duration::from_secs(10), self.0).await.expect("the wait ends").unwrap();
        (client, shown(outcome))
    }

    async fn succeeds(self) -> Client {
        let (client, outcome) = self.end().await;
        assert_eq!(outcome, "");
        client
    }
}

fn shown(outcome: Result<Rows>) -> String {
    outcome.map_or_else(|error| error.code.to_string(), |rows| rows.iter().map(|row| row.join("|")).collect::<Vec<_>>().join(" "))
}

/// The rows or the SQLSTATE of a query string that must not wait.
async fn at_once(client: &mut Client, sql: &str) -> String {
    shown(timeout(PAUSE, client.run(sql)).await.unwrap_or_else(|_| panic!("{sql} waits")))
}

/// A READ COMMITTED session at each of three gateways, after `setup`.
async fn sessions(setup: &str) -> (Gateways, [Client; 3]) {
    let gateways = Gateways::start(1).await;
    let mut clients = [gateways.client(0).await, gateways.client(1).await, gateways.client(2).await];
    for client in &mut clients {
        client.all("set default_transaction_isolation = 'read committed'").await;
    }
    clients[0].all(setup).await;
    sleep(Duration::from_secs(1)).await;
    (gateways, clients)
}

const TABLE: &str = "create table t (id int primary key, v int); insert into t values (1, 1)";

#[test]
fn a_writer_waits_for_a_migration_and_follows_the_name() {
    simulated(async {
        for (migration, check) in [
            ("alter table t rename to old; create table t (like old including all); insert into t table old; drop table old", "v"),
            ("alter table t add column w int; update t set w = v; alter table t drop column v", "w"),
            ("alter table t alter column v type bigint", "v"),
        ] {
            let (_gateways, [mut a, b, mut c]) = sessions(TABLE).await;
            a.all(&format!("begin; {migration}")).await;
            let insert = waiting(b, "insert into t values (2, 2)").await;
            assert_eq!(at_once(&mut c, "select v from t").await, "1", "a plain read never waits");
            a.all("commit").await;
            insert.succeeds().await;
            assert_eq!(at_once(&mut c, &format!("select sum({check}) from t")).await, "3", "{migration}");
        }
    });
}

#[test]
fn a_schema_change_waits_for_an_open_writer_at_every_level() {
    simulated(async {
        for level in ["read committed", "repeatable read", "serializable"] {
            for change in ["alter table t add column w int", "create unique index on t (v)", "alter table t alter column v type bigint"] {
                let (_gateways, [a, mut b, mut c]) = sessions(TABLE).await;
                b.all(&format!("begin isolation level {level}; insert into t values (2, 2)")).await;
                let change = waiting(a, change).await;
                assert_eq!(at_once(&mut c, "insert into t values (3, 3)").await, "", "an online change queues no new writer");
                b.all("update t set v = 4 where id = 2; commit").await;
                change.succeeds().await;
                assert_eq!(at_once(&mut c, "select id from t where v in (3, 4) order by id").await, "2 3");
            }
        }
    });
}

#[test]
fn new_writers_queue_behind_a_waiting_block() {
    simulated(async {
        let (_gateways, [mut a, mut b, c]) = sessions(TABLE).await;
        b.all("begin; insert into t values (2, 2)").await;
        a.all("begin").await;
        let lock = waiting(a, "lock table t in share mode").await;
        let insert = waiting(c, "insert into t values (3, 3)").await;
        let locks = "select mode, granted, cardinality(pg_blocking_pids(pid)) from pg_locks where relation = 't'::regclass and locktype = 'relation'";
        let expected = "RowExclusiveLock|f|1 RowExclusiveLock|t|0 ShareLock|f|1";
        assert_eq!(at_once(&mut b, &format!("{locks} order by 1, 2")).await, expected);
        b.all("commit").await;
        let mut a = lock.succeeds().await;
        assert_eq!(at_once(&mut a, "select count(*) from t").await, "2");
        a.all("commit").await;
        insert.succeeds().await;
    });
}

#[test]
fn waits_end_by_nowait_timeout_and_savepoint() {
    simulated(async {
        let (_gateways, [mut a, mut b, _]) = sessions(TABLE).await;
        a.all("begin; savepoint s; lock table t").await;
        assert_eq!(at_once(&mut b, "begin; lock table t in access share mode nowait").await, "55P03");
        b.all("rollback; set lock_timeout = '100ms'").await;
        for statement in ["delete from t", "select * from t for update", "drop table t"] {
            assert_eq!(at_once(&mut b, statement).await, "55P03", "{statement}");
        }
        b.all("reset lock_timeout").await;
        let delete = waiting(b, "delete from t").await;
        a.all("rollback to s").await;
        delete.succeeds().await;
        a.all("commit").await;
    });
}

#[test]
fn deadlocks_are_found_across_tables_rows_and_advisory_locks() {
    simulated(async {
        for (first, second) in [
            ("lock table u", "lock table u"),
            ("update u set v = 2", "update u set v = 3"),
            ("select pg_advisory_xact_lock(7)", "select pg_advisory_xact_lock(7)"),
        ] {
            let (_gateways, [mut a, mut b, _]) = sessions(&format!("{TABLE}; create table u as table t")).await;
            a.all("begin; insert into t values (2, 2)").await;
            b.all(&format!("begin; {first}")).await;
            let alter = waiting(b, "alter table t add column w int").await;
            let of_a = shown(timeout(Duration::from_secs(5), a.run(second)).await.expect("a deadlock is found"));
            let (_, of_b) = alter.end().await;
            assert!((of_a == "40P01") != (of_b == "40P01"), "{second}: {of_a:?} and {of_b:?}");
        }
    });
}

#[test]
fn deadlock_timeout_delays_the_search() {
    simulated(async {
        let (_gateways, [mut a, mut b, _]) = sessions(&format!("{TABLE}; create table u (id int)")).await;
        a.all("set deadlock_timeout = '3s'; begin; lock table t").await;
        b.all("set deadlock_timeout = '3s'; begin; lock table u").await;
        let since = Instant::now();
        let (first, second) = (waiting(a, "lock table u").await, waiting(b, "lock table t").await);
        let mut outcomes = [first.end().await.1, second.end().await.1];
        outcomes.sort();
        assert_eq!(outcomes, ["", "40P01"]);
        assert!(since.elapsed() >= Duration::from_secs(3), "{:?}", since.elapsed());
    });
}

/// A waits for B, B for C's row, and C only for A's place in the queue.
#[test]
fn a_cycle_through_a_queue_is_no_deadlock() {
    simulated(async {
        let (_gateways, [mut a, mut b, mut c]) = sessions(&format!("{TABLE}; create table u as table t")).await;
        b.all("begin; insert into t values (2, 2)").await;
        c.all("begin; update u set v = 2").await;
        a.all("begin").await;
        let lock = waiting(a, "lock table t").await;
        let insert = waiting(c, "insert into t values (3, 3); commit").await;
        assert_eq!(shown(timeout(Duration::from_secs(5), b.run("update u set v = 3; commit")).await.expect("the cycle ends")), "");
        insert.succeeds().await;
        lock.succeeds().await;
    });
}

/// The request that ends the cycle has to pass two others.
#[test]
fn a_cycle_through_two_places_in_a_queue_is_no_deadlock() {
    simulated(async {
        let (gateways, [mut a, mut b, _]) = sessions("create table t (); create table u ()").await;
        a.all("begin; lock table t in share row exclusive mode").await;
        b.all("begin; lock table u in access share mode").await;
        let mut waits = vec![waiting(b, "lock table t in share mode; commit").await];
        for gateway in [1, 2] {
            waits.push(waiting(gateways.client(gateway).await, "begin; lock table u; commit").await);
        }
        timeout(Duration::from_secs(10), a.all("lock table u in share mode; commit")).await.expect("the cycle ends");
        for wait in waits {
            wait.succeeds().await;
        }
    });
}

#[test]
fn nextval_waits_also_when_its_sequence_is_a_parameter_or_computed() {
    simulated(async {
        // A text that has run before is auto-parameterized.
        let computed = "select max(nextval(left('s' || n, 1)::regclass)) from generate_series(1, 15) n";
        for statement in ["select max(nextval('s')) from generate_series(1, 15)", "execute draw ('s')", computed] {
            let (_gateways, [mut a, mut b, _]) = sessions("create sequence s").await;
            b.all("prepare draw (regclass) as select max(nextval($1)) from generate_series(1, 15)").await;
            for _ in 0..3 {
                b.all(statement).await;
            }
            a.all("begin; alter sequence s maxvalue 50").await;
            let next = waiting(b, statement).await;
            a.all("commit").await;
            assert_eq!(next.end().await.1, "2200H", "{statement}");
        }
    });
}

#[test]
fn nextval_waits_for_a_change_of_its_sequence() {
    simulated(async {
        for statement in ["select nextval('t_id_seq')", "insert into t default values returning id"] {
            let (_gateways, [mut a, b, mut c]) = sessions("create table t (id serial)").await;
            a.all("begin; alter sequence t_id_seq restart with 70").await;
            let next = waiting(b, statement).await;
            assert_eq!(at_once(&mut c, "select last_value from t_id_seq").await, "1");
            a.all("commit").await;
            assert_eq!(next.end().await.1, "70");
        }
    });
}

#[test]
fn simultaneous_locks_from_all_gateways_take_turns() {
    simulated(async {
        let (_gateways, clients) = sessions(TABLE).await;
        let rounds = clients.map(|mut client| {
            tokio::spawn(async move {
                for _ in 0..10 {
                    client.all("begin; lock table t").await;
                    let v: i32 = at_once(&mut client, "select v from t").await.parse().unwrap();
                    client.all(&format!("update t set v = {}; commit", v + 1)).await;
                }
                client
            })
        });
        let mut clients = vec![];
        for round in rounds {
            clients.push(timeout(Duration::from_secs(20), round).await.expect("no livelock").unwrap());
        }
        assert_eq!(at_once(&mut clients[0], "select v from t").await, "31");
    });
}

#[test]
fn a_block_with_ddl_of_its_own_sees_the_changes_of_others() {
    simulated(async {
        for own in ["create temp table x (a int)", "create table x (a int)"] {
            let setup = format!("{TABLE}; create role r; grant select on t to r; grant create on schema public to r");
            let (_gateways, [mut a, mut b, _]) = sessions(&setup).await;
            a.all(&format!("set role r; begin; {own}; insert into x values (5)")).await;
            b.all("truncate t; insert into t values (2, 2)").await;
            assert_eq!(at_once(&mut a, "select id, a from t, x").await, "2|5");
            b.all("alter table t enable row level security").await;
            assert_eq!(at_once(&mut a, "select count(*) from t").await, "0");
            b.all("revoke select on t from r").await;
            assert_eq!(at_once(&mut a, "savepoint s; select id from t").await, "42501");
            a.all("rollback to s; commit").await;
            assert_eq!(at_once(&mut a, "table x").await, "5");
        }
    });
}

#[test]
fn a_snapshot_moves_to_a_newer_table_if_its_reads_hold() {
    simulated(async {
        for begin in
            ["begin isolation level repeatable read", "begin isolation level serializable", "begin isolation level serializable read only"]
        {
            for (change, expected) in [("select 1", "7"), ("update t set v = 2", "40001"), ("truncate t", "40001")] {
                let (_gateways, [mut a, mut b, _]) = sessions(TABLE).await;
                a.all(&format!("{begin}; table t")).await;
                b.all(&format!("{change}; create table late as select 7")).await;
                assert_eq!(at_once(&mut a, "select v from t").await, "1", "{begin}: {change}");
                assert_eq!(at_once(&mut a, "table late").await, expected, "{begin}: {change}");
            }
        }
    });
}

#[test]
fn privileges_are_those_of_the_present_at_every_level() {
    simulated(async {
        for level in ["read committed", "repeatable read", "serializable"] {
            for (change, expected) in [
                ("revoke select on s.t from g", "42501"),
                ("revoke g from r", "42501"),
                ("revoke usage on schema s from r", "42501"),
                ("alter table s.t enable row level security", "0"),
            ] {
                let setup = "create schema s; create table s.t as select 1; create role g; create role r in role g; grant select on s.t to g; \
                    grant usage on schema s to r";
                let (_gateways, [mut a, mut b, _]) = sessions(setup).await;
                a.all(&format!("set role r; begin isolation level {level}; table s.t")).await;
                b.all(change).await;
                assert_eq!(at_once(&mut a, "select count(*) from s.t").await, expected, "{level}: {change}");
            }
        }
    });
}

#[test]
fn privileges_that_are_checked_at_run_time_are_those_of_the_present_too() {
    simulated(async {
        let setup = "create table t (id int primary key); insert into t values (1); analyze t; create sequence s; create role g; \
            create role r in role g; grant select on t to g; grant usage on s to g; grant pg_checkpoint to g; \
            grant execute on function meridian_check to r";
        for level in ["repeatable read", "serializable"] {
            let (_gateways, [mut a, mut b, _]) = sessions(setup).await;
            for (sql, before, after) in [
                ("select nextval('s'::text) > 0", "t", "42501"),
                ("select has_table_privilege('t', 'select')", "t", "f"),
                ("select pg_has_role('g', 'member')", "t", "f"),
                ("select count(*) from pg_stats where tablename = 't'", "1", "0"),
                ("select count(last_value) from pg_sequences", "1", "0"),
                ("select count(*) from meridian_check('t')", "0", "42501"),
                ("checkpoint; select 1", "1", "42501"),
                ("set local role g; reset role; select 1", "1", "42501"),
            ] {
                a.all(&format!("set session authorization r; begin isolation level {level}; select 1")).await;
                assert_eq!(at_once(&mut a, sql).await, before, "{level}: {sql}");
                b.all("revoke g from r").await;
                assert_eq!(at_once(&mut a, sql).await, after, "{level}: {sql}");
                a.all("rollback").await;
                b.all("grant g to r").await;
            }
        }
    });
}

#[test]
fn an_old_snapshot_writes_only_with_the_present_schema() {
    simulated(async {
        for level in ["repeatable read", "serializable"] {
            for (change, expected) in [("select 1", "23505"), ("update t set v = 5 where id = 1", "40001")] {
                let (_gateways, [mut a, mut b, _]) = sessions(&format!("{TABLE}; insert into t values (2, 2)")).await;
                a.all(&format!("begin isolation level {level}; select v from t where id = 1")).await;
                b.all(&format!("create unique index on t (v); {change}")).await;
                assert_eq!(at_once(&mut a, "insert into t values (3, 2); commit").await, expected, "{level}: {change}");
            }
        }
    });
}

#[test]
fn an_old_snapshot_obeys_a_new_constraint_of_a_domain() {
    simulated(async {
        let (_gateways, [mut a, mut b, _]) = sessions("create domain d as int; create table t (v d)").await;
        a.all("begin isolation level repeatable read; select 1").await;
        b.all("alter domain d add check (value > 0)").await;
        assert_eq!(at_once(&mut a, "insert into t values (0)").await, "23514");
    });
}

#[test]
fn an_index_of_an_old_snapshot_has_the_later_rows() {
    simulated(async {
        let (_gateways, [mut a, mut b, _]) = sessions(TABLE).await;
        a.all("begin isolation level repeatable read; select 1").await;
        b.all("insert into t values (2, 2)").await;
        a.all("create unique index on t (v); commit").await;
        assert_eq!(at_once(&mut b, "insert into t values (3, 2)").await, "23505");
    });
}

#[test]
fn schema_changes_of_unrelated_objects_neither_wait_nor_fail() {
    simulated(async {
        for level in ["read committed", "repeatable read", "serializable"] {
            let (_gateways, [mut a, mut b, _]) = sessions(&format!("{TABLE}; create table u (id int); create view w as table u")).await;
            a.all(&format!("begin isolation level {level}; drop table t; create table a (id serial); grant select on a to public")).await;
            let other = "drop view w; alter table u rename to z; create table b (id serial); create role r; create schema s; commit";
            assert_eq!(at_once(&mut b, &format!("begin isolation level {level}; {other}")).await, "", "{level}");
            assert_eq!(at_once(&mut a, "select count(*) > 0 from pg_class; comment on table a is 'a'; commit").await, "t", "{level}");
            let tables = "select relname from pg_class where relkind in ('r', 'v') and relnamespace = 'public'::regnamespace order by 1";
            assert_eq!(at_once(&mut b, tables).await, "a b z");
        }
    });
}

#[test]
fn two_indexes_on_one_table_are_built_at_the_same_time() {
    simulated(async {
        let (_gateways, [mut a, mut b, mut c]) = sessions("create table t as select g id, g v from generate_series(1, 500) g").await;
        tokio::join!(a.all("create unique index on t (id)"), b.all("create unique index on t (v)"));
        a.all("begin; create index i on t (v, id)").await;
        let second = waiting(b, "begin; create index j on t (id, v); commit").await;
        a.all("commit").await;
        second.succeeds().await;
        assert_eq!(at_once(&mut c, "select count(*) from pg_indexes where tablename = 't'").await, "4");
        assert_eq!(at_once(&mut c, "insert into t values (0, 500)").await, "23505");
        assert_eq!(at_once(&mut c, "insert into t values (500, 0)").await, "23505");
    });
}

#[test]
fn a_foreign_key_that_is_added_in_a_block_keeps_its_parents() {
    simulated(async {
        let (_gateways, [mut a, b, _]) = sessions(&format!("{TABLE}; create table c as select 1 p")).await;
        a.all("begin; alter table c add foreign key (p) references t").await;
        let delete = waiting(b, "delete from t").await;
        a.all("commit").await;
        assert_eq!(delete.end().await.1, "23503");
    });
}

#[test]
fn copies_of_a_table_end_beside_its_steady_writers() {
    simulated(async {
        for level in ["read committed", "serializable"] {
            let (_gateways, [mut a, mut b, _]) = sessions(&format!("{TABLE}; create materialized view m as select sum(v) from t")).await;
            a.all(&format!("set default_transaction_isolation = '{level}'")).await;
            let writer = async {
                loop {
                    b.all("update t set v = v + 1").await;
                }
            };
            let copies = "refresh materialized view m; create table one as table t; begin; create table two as table t; \
                refresh materialized view m; alter table t alter column id type bigint; commit";
            tokio::select! {
                biased;
                () = writer => {}
                outcome = timeout(Duration::from_secs(5), a.all(copies)) => outcome.expect(level),
            }
        }
    });
}

#[test]
fn an_unnamed_statement_that_waits_has_the_new_columns() {
    simulated(async {
        let (_gateways, [mut a, mut b, _]) = sessions(TABLE).await;
        a.all("begin; alter table t add z int default 4").await;
        let commit = async {
            sleep(PAUSE).await;
            a.all("commit").await;
        };
        assert_eq!(shown(tokio::join!(b.unnamed("update t set v = 7 returning *"), commit).0), "1|7|4");
    });
}

#[test]
fn if_not_exists_does_not_accept_an_unfinished_index() {
    simulated(async {
        let (gateways, [mut a, _, mut c]) = sessions("create table t as select g id, g v from generate_series(1, 3000) g").await;
        let build = tokio::spawn(async move { c.run("create unique index i on t (v)").await });
        while at_once(&mut a, "select indisvalid from pg_index where indexrelid = to_regclass('i')").await != "f" {
            assert!(!build.is_finished());
            sleep(Duration::from_millis(1)).await;
        }
        build.abort();
        gateways.cluster.kill(gateways.nodes[2].node(), Duration::ZERO);
        a.all("create unique index if not exists i on t (v)").await;
        assert_eq!(at_once(&mut a, "select indisvalid from pg_index where indexrelid = 'i'::regclass").await, "t");
        assert_eq!(at_once(&mut a, "insert into t values (0, 3000)").await, "23505");
    });
}

#[test]
fn a_dead_gateway_delays_one_schema_change() {
    simulated(async {
        let (gateways, [mut a, b, mut c]) = sessions(TABLE).await;
        c.all("begin; lock table t").await;
        let insert = waiting(b, "insert into t values (2, 2)").await;
        gateways.cluster.kill(gateways.nodes[2].node(), Duration::ZERO);
        let since = Instant::now();
        a.all("create table u (id int)").await;
        assert!((Duration::from_millis(800)..Duration::from_secs(1)).contains(&since.elapsed()), "{:?}", since.elapsed());
        insert.succeeds().await;
        assert_eq!(at_once(&mut a, "drop table u").await, "");
    });
}

/// A scenario gives `right`, and `wrong` without a rule.
fn needs<F: Future<Output = String> + Send + 'static>(control: Control, scenario: fn(Option<Control>) -> F, right: &str, wrong: &str) {
    for (without, expected) in [(None, right.to_owned()), (Some(control), wrong.to_owned())] {
        simulated(async move { assert_eq!(scenario(without).await, expected, "without {without:?}") });
    }
}

/// Each run has a thread of its own, and the switch ends with that thread.
fn take_out(control: Option<Control>) {
    std::mem::forget(switch_off(control.as_slice()));
}

#[test]
fn a_migration_loses_no_row() {
    let scenario = |control| async move {
        let (_gateways, [mut a, mut b, _]) = sessions(TABLE).await;
        take_out(control);
        a.all("begin; alter table t alter column v type bigint").await;
        let commit = async {
            sleep(PAUSE).await;
            a.all("commit").await;
        };
        tokio::join!(b.all("insert into t values (2, 2)"), commit);
        at_once(&mut a, "select count(*) from t").await
    };
    needs(Control::TableLocks, scenario, "2", "1");
}

#[test]
fn a_revoke_binds_the_next_statement_at_every_gateway() {
    let scenario = |control| async move {
        let (_gateways, [mut a, mut b, _]) = sessions(&format!("{TABLE}; create role r; grant select on t to r")).await;
        take_out(control);
        b.all("set role r; table t").await;
        a.all("revoke select on t from r").await;
        at_once(&mut b, "select v from t").await
    };
    needs(Control::CatalogAnnouncement, scenario, "42501", "1");
}

#[test]
fn a_temporary_table_does_not_freeze_the_catalog() {
    let scenario = |control| async move {
        let (_gateways, [mut a, mut b, _]) = sessions(TABLE).await;
        take_out(control);
        a.all("begin; create temp table x (a int)").await;
        b.all("truncate t").await;
        at_once(&mut a, "select count(*) from t").await
    };
    // Without the rule the plan has the truncated storage, which the check of PS1 refuses.
    needs(Control::CatalogRebase, scenario, "0", "40001");
}

/// A gateway that another cannot reach is evicted. Its writer has lost its lock and cannot commit; the gateway joins again.
#[test]
fn a_writer_at_an_evicted_gateway_cannot_commit() {
    let scenario = |control| async move {
        let gateways = Gateways::with_nodes(1, 2).await;
        let (mut a, mut b) = (gateways.client(0).await, gateways.client(1).await);
        a.all(TABLE).await;
        take_out(control);
        b.all("begin isolation level read committed; insert into t values (2, 2)").await;
        gateways.cluster.set_cut(Some((gateways.nodes[0].node(), gateways.nodes[1].node())));
        a.all("alter table t alter column v type bigint").await;
        gateways.cluster.set_cut(None);
        let commit = shown(b.run("commit").await);
        b.all("insert into t values (3, 3)").await;
        format!("commit: {commit}; rows: {}", at_once(&mut a, "select id from t order by id").await)
    };
    needs(Control::GatewayLease, scenario, "commit: 40001; rows: 1 3", "commit: ; rows: 1 3");
}

#[test]
fn a_lapsed_lease_alone_fails_no_transaction() {
    simulated(async {
        let (gateways, [_, mut b, _]) = sessions(TABLE).await;
        b.all("begin; insert into t values (2, 2)").await;
        gateways.cluster.lose_lease(gateways.cluster.ranges()[0], gateways.nodes[2].node(), Duration::from_secs(2));
        sleep(Duration::from_millis(1500)).await;
        b.all("commit").await;
        assert_eq!(at_once(&mut b, "select count(*) from t").await, "2");
    });
}

#[test]
fn two_transactions_do_not_give_statistics_objects_one_name() {
    simulated(async {
        let (_gateways, [mut a, b, _]) = sessions("create table t (a int, b int); create table u (a int, b int)").await;
        a.all("begin; create statistics s on a, b from t").await;
        let second = waiting(b, "create statistics s on a, b from u").await;
        a.all("commit").await;
        assert_eq!(second.end().await.1, "42710");
    });
}

#[test]
fn a_child_keeps_its_parent_in_the_referenced_partition() {
    simulated(async {
        let setup = "create table p (kind int, id int) partition by list (kind); create table p1 partition of p (primary key (id)) \
                     for values in (1); create table p2 partition of p default; insert into p values (1, 1); \
                     create table c (id int references p1)";
        for change in ["update p set kind = 2", "delete from p"] {
            let (_gateways, [mut a, b, _]) = sessions(setup).await;
            a.all("begin; insert into c values (1)").await;
            let parent = waiting(b, change).await;
            a.all("commit").await;
            let (b, outcome) = parent.end().await;
            assert_eq!(outcome, "23503", "{change}");

            a.all("delete from c").await;
            a.all(&format!("begin; {change}")).await;
            let child = waiting(b, "insert into c values (1)").await;
            a.all("commit").await;
            assert_eq!(child.end().await.1, "23503", "{change}");
        }
    });
}
