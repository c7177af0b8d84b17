//! Routines beside other sessions: retries inside the server, snapshots beside schema changes, and locks ([`crate::race_script`] has the format).

use std::time::Duration;

use meridian_clock::controls::Control;
use tokio::time::Instant;

use crate::allocations::allocated_bytes;
use crate::client::{Gateways, simulated};
use crate::race_script::{needs, passes};

const COUNTER: &str = "S: create table t (id int primary key, n int); insert into t values (1, 0)
    A: set default_transaction_isolation = 'serializable'";

/// A `CALL` of `body`, followed by an increment that meets a concurrent one, so that the server runs the `CALL` again.
fn retried_call(before: &str, body: &str, after: &str) {
    passes(&format!(
        "{COUNTER}
        S: create procedure p() language plpgsql as $$ declare v int; c refcursor = 'held'; begin {body}; select n into v from t; update t set n = v + 1; end $$
        A: {before}
        B: begin; update t set n = n + 100
        A: call p() => waits
        B: commit
        A: ...
        A: select n from t => 101
        {after}"
    ));
}

#[test]
fn a_cursor_after_commit_loses_no_update() {
    let script = format!(
        "{COUNTER}
        S: create procedure p() language plpgsql as $$ declare c cursor for select n from t where id = 1; v int; begin commit; open c; fetch c into v; close c; update t set n = v + 1 where id = 1; end $$
        B: begin; update t set n = n + 100
        A: call p() => waits
        B: commit
        A: ... => 40001
        A: select n from t => 100"
    );
    needs(Control::RestartReads, &script);
}

/// A retry of the `UPDATE` alone would release the cursor's lock, and another worker could take the same job.
#[test]
fn a_cursor_after_commit_does_not_continue_without_its_lock() {
    passes(&format!(
        "{COUNTER}
        S: create table job (id int primary key); insert into job values (1)
        S: create procedure p() language plpgsql as $$ declare c cursor for select id from job for update skip locked; v int; begin commit; open c; fetch c into v; update t set n = n + 1 where (select sum(n) from t) >= 0; delete from job where id = v; end $$
        B: begin; update t set n = n + 100
        A: call p() => waits
        B: select count(*) from (select id from job for update skip locked) free => 0
        B: commit
        A: ... => 40001
        B: select id from job for update => 1"
    ));
}

#[test]
fn a_retry_releases_the_advisory_locks_of_the_failed_attempt() {
    retried_call("select 1", "perform pg_advisory_lock(7)", "A: select pg_advisory_unlock(7) => t\nB: select pg_try_advisory_lock(7) => t");
}

#[test]
fn a_retry_releases_an_advisory_lock_only_once() {
    retried_call(
        "select pg_advisory_lock(7), pg_advisory_lock(7)",
        "perform pg_advisory_unlock(7)",
        "B: select pg_try_advisory_lock(7) => f\nA: select pg_advisory_unlock(7) => t\nB: select pg_try_advisory_lock(7) => t",
    );
}

#[test]
fn a_call_that_has_released_an_advisory_lock_is_not_retried() {
    passes(&format!(
        "{COUNTER}
        S: create procedure p() language plpgsql as $$ declare v int; begin perform pg_advisory_unlock(7); select n into v from t; update t set n = v + 1; end $$
        A: select pg_advisory_lock(7)
        B: begin; update t set n = n + 100
        A: call p() => waits
        B: select pg_advisory_lock(7); commit
        A: ... => 40001"
    ));
}

#[test]
fn a_retry_skips_no_row_of_a_held_cursor() {
    retried_call("declare held cursor with hold for select generate_series(1, 5)", "fetch c into v", "A: fetch held => 2");
}

#[test]
fn a_retry_prepares_its_statements_again() {
    retried_call("select 1", "execute 'prepare q as select 5'", "A: execute q => 5");
}

#[test]
fn a_retry_starts_from_the_same_settings_and_sequence_values() {
    retried_call(
        "create sequence s; select nextval('s'); set app.seen = ''",
        "perform set_config('app.seen', current_setting('app.seen') || currval('s'), false); perform nextval('s')",
        "A: show app.seen => 1",
    );
}

#[test]
fn a_retry_draws_the_same_random_numbers_after_setseed() {
    retried_call(
        "select setseed(0.5)",
        "perform set_config('app.drawn', random()::text, false)",
        "A: select setseed(0.5)\nA: select random()::text = current_setting('app.drawn') => t",
    );
}

#[test]
fn a_retry_keeps_a_setting_that_precedes_it_in_a_pipeline() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let (mut caller, mut other) = (gateways.client(1).await, gateways.client(2).await);
        caller.all("create table t (id int primary key, n int); insert into t values (1, 0); create sequence tries").await;
        let body = "perform nextval('tries'); select n into v from t; update t set n = v + current_setting('app.step')::int";
        caller.run(&format!("create procedure p() language plpgsql as $$ declare v int; begin {body}; end $$")).await.unwrap();
        caller.all("set default_transaction_isolation = 'serializable'; set app.step = 1").await;
        other.all("begin; update t set n = n + 100").await;
        let call = tokio::spawn(async move {
            caller.pipeline(&["set app.step = 5", "call p()"]).await.unwrap();
            caller
        });
        tokio::time::sleep(Duration::from_secs(2)).await;
        other.all("commit").await;
        let mut caller = call.await.unwrap();
        assert_eq!(caller.run("select currval('tries') > 1").await.unwrap(), [["t"]], "the call was not retried");
        assert_eq!(caller.run("select n, current_setting('app.step') from t").await.unwrap(), [["105", "5"]]);
    });
}

/// The function waits for B's advisory lock before it reads, so the schema changes after the caller's snapshot.
fn members(kind: &str) -> String {
    format!(
        "S: create {kind} member as select g u, 0 w from generate_series(1, 2000) g; create table doc as select generate_series(1, 3) u; analyze member
        S: create function is_member(x int) returns bool stable language plpgsql as $$ begin perform pg_advisory_xact_lock_shared(1); return exists (select from member where u = x); end $$"
    )
}

const CHANGES: [(&str, &str); 3] = [
    ("table", "create index on member (u)"),
    ("table", "alter table member alter w type numeric"),
    ("materialized view", "refresh materialized view member"),
];

#[test]
fn a_stable_function_loses_no_row_beside_a_schema_change() {
    for (kind, change) in CHANGES {
        let script = format!(
            "{}
            B: select pg_advisory_lock(1)
            A: delete from doc where not is_member(u) => waits
            S: {change}
            B: select pg_advisory_unlock(1)
            A: ...
            A: select count(*) from doc => 3",
            members(kind)
        );
        needs(Control::PlanSnapshot, &script);
    }
}

#[test]
fn a_cursor_calls_stable_functions_with_its_own_snapshot() {
    for (kind, change) in CHANGES {
        passes(&format!(
            "{}
            A: begin; declare c cursor for select u from doc where is_member(u)
            S: {change}
            A: fetch all c => 1 2 3",
            members(kind)
        ));
    }
}

#[test]
fn policies_and_triggers_call_stable_functions_beside_a_schema_change() {
    let policy = "create role r; grant all on doc, member to r; alter table doc enable row level security; create policy p on doc using (is_member(u))";
    let trigger = "create function guard() returns trigger stable language plpgsql as $$ begin return case when is_member(old.u) then old end; end $$; create trigger guard before delete on doc for each row execute function guard()";
    for ((kind, change), (guard, role)) in CHANGES.into_iter().flat_map(|change| [(change, (policy, "r")), (change, (trigger, "none"))]) {
        passes(&format!(
            "{}; {guard}
            A: set role {role}
            B: select pg_advisory_lock(1)
            A: delete from doc => waits
            S: {change}
            B: select pg_advisory_unlock(1)
            A: ...
            S: select count(*) from doc => 0",
            members(kind)
        ));
    }
}

const INDEXED_LATER: &str =
    "S: create table u (k int primary key, a int); insert into u select g, g from generate_series(1, 2000) g; analyze u
    S: create function through() returns int stable language plpgsql as $$ begin return inner_call(); end $$";
const LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];

#[test]
fn a_stable_function_does_not_read_an_index_that_its_transaction_has_built_since() {
    for level in LEVELS {
        passes(&format!(
            "{INDEXED_LATER}
            S: create function inner_call() returns int stable language plpgsql as $$ begin begin raise 'x'; exception when others then null; end; return (select count(*) from u where a = 1); end $$
            A: begin isolation level {level}; declare c cursor for select through() from generate_series(1, 2)
            A: create index on u (a)
            A: fetch all c => 1 1"
        ));
    }
}

#[test]
fn a_volatile_function_inside_a_stable_one_has_the_present_catalog() {
    let volatile = |body: &str| format!("create function inner_call() returns int language plpgsql as $$ begin {body}; return 1; end $$");
    for level in LEVELS {
        passes(&format!(
            "{INDEXED_LATER}; {}
            A: begin isolation level {level}; declare c cursor for select through() from generate_series(1, 1)
            A: create unique index on u (a)
            A: fetch c; commit => 23505",
            volatile("insert into u values (0, 1)")
        ));
        passes(&format!(
            "{INDEXED_LATER}; {}
            A: begin isolation level {level}; select through()
            A: insert into u values (0, 0); commit
            A: select k from u => 0",
            volatile("truncate u")
        ));
    }
}

#[test]
fn a_stable_function_finds_a_table_that_its_statement_has_created() {
    passes(
        "S: create function make() returns text language plpgsql as $$ begin create table made (); return 'made'; end $$
        S: create function is_there(name text) returns bool stable language plpgsql as $$ begin return exists (select from made); end $$
        A: select is_there(make()) => f",
    );
}

const KEYED: &str = "S: create table k (v int); insert into k values (1), (2)
    S: create function f(int) returns int immutable language sql as 'select $1'";
const REPLACE: &str = "create or replace function f(int) returns int immutable language sql as 'select $1 + 1'";

#[test]
fn an_index_build_waits_for_the_replacement_of_its_function() {
    passes(&format!(
        "{KEYED}
        A: begin; {REPLACE}
        B: create unique index on k (f(v)) => waits
        A: commit
        B: ...
        S: insert into k values (2) => 23505
        S: select count(*) from meridian_check('k') => 0"
    ));
}

#[test]
fn a_replacement_waits_for_an_index_on_its_function() {
    passes(&format!(
        "{KEYED}
        B: begin; create unique index on k (f(v))
        A: {REPLACE} => waits
        B: commit
        A: ... => 0A000
        S: insert into k values (2) => 23505"
    ));
}

#[test]
fn reads_that_rest_on_the_lost_lock_of_an_update_do_not_commit() {
    let script = "S: create table orders (id int primary key, closed bool, total int); create table line (amount int); insert into orders values (1, false, 0)
        A: begin; update orders set closed = true where id = 1
        A: update orders set total = (select sum(amount) from line) where id = 1
        failover
        B: insert into line select 5 from orders where id = 1 and not closed for share
        A: commit => 40001";
    needs(Control::UnbrokenLocks, script);
}

#[test]
fn a_deadlock_of_advisory_locks_is_found() {
    for (begin, fault) in [("select 1", ""), ("begin; select 1", ""), ("select 1", "failover"), ("begin; select 1", "failover")] {
        simulated(async move {
            let gateways = Gateways::start(1).await;
            let mut clients = [gateways.client(1).await, gateways.client(2).await];
            for (n, client) in clients.iter_mut().enumerate() {
                client.all(&format!("set statement_timeout = '10s'; select pg_advisory_lock({n})")).await;
            }
            if fault == "failover" {
                let (cluster, to) = (&gateways.cluster, gateways.nodes[1].node());
                cluster.ranges().into_iter().for_each(|range| cluster.lose_lease(range, to, Duration::from_millis(50)));
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            let waiters = clients.into_iter().enumerate().map(|(n, mut client)| {
                tokio::spawn(async move {
                    client.all(begin).await;
                    let outcome = client.run(&format!("select pg_advisory_lock({})", 1 - n)).await;
                    client.all("rollback; select pg_advisory_unlock_all()").await;
                    outcome.err().map(|error| error.code.as_str().to_owned())
                })
            });
            let mut errors = Vec::new();
            for waiter in waiters.collect::<Vec<_>>() {
                errors.extend(waiter.await.unwrap());
            }
            assert_eq!(errors, ["40P01"], "{begin} {fault}");
        });
    }
}

const JOBS: &str = "S: create table job (id int primary key); insert into job select generate_series(1, 300)";

#[test]
fn a_loop_locks_only_the_rows_that_it_reaches() {
    passes(&format!(
        "{JOBS}
        S: create function take() returns int language plpgsql as $$ declare r record; begin for r in select id from job order by id for update skip locked loop return r.id; end loop; return null; end $$
        A: begin; select take() => 1
        B: begin; select take() <= 11 => t"
    ));
}

#[test]
fn a_handler_in_a_loop_releases_no_lock_of_a_later_row() {
    passes(
        "S: create table t (id int primary key, n int); insert into t values (1, 0), (2, 0)
        S: create procedure p(id int) language plpgsql as $$ begin assert id > 1; end $$
        B: select pg_advisory_lock(1)
        A: do $$ declare r record; begin for r in select * from t order by id for update loop begin call p(r.id); perform pg_advisory_lock(1); update t set n = r.n + 1 where id = r.id; exception when assert_failure then null; end; end loop; end $$ => waits
        S: update t set n = n + 100 where id = 2 => waits
        B: select pg_advisory_unlock(1)
        A: ...
        S: ...
        S: select n from t where id = 2 => 101",
    );
}

#[test]
fn a_volatile_condition_runs_only_for_the_rows_under_a_limit() {
    let take = "begin; select id from job where pg_try_advisory_xact_lock(id) limit 1 for update";
    passes(&format!("{JOBS}\nA: {take} => 1\nB: {take} => 2"));
}

#[test]
fn a_listener_does_not_fail_a_serializable_sender() {
    passes(&format!(
        "{COUNTER}
        S: create table event (id int); listen events
        A: begin; select n from t
        B: update t set n = 1
        A: insert into event values (1); notify events; commit"
    ));
}

/// Each request takes simulated time, so the time counts requests.
#[test]
fn taking_and_deleting_the_first_row_is_not_quadratic() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(1).await;
        client.all("create table job (id int primary key); insert into job select generate_series(1, 200)").await;
        let started = Instant::now();
        let take = "select id into i from job order by id limit 1; exit when not found; delete from job where id = i";
        client.run(&format!("do $$ declare i int; begin loop {take}; end loop; end $$")).await.unwrap();
        assert!(started.elapsed() < Duration::from_secs(20), "{:?}", started.elapsed());
        assert_eq!(client.run("select count(*) from job").await.unwrap(), [["0"]]);
    });
}

/// Four times the elements allocate at most four times the bytes, or sixteen times if each assignment copies the array.
#[test]
fn filling_an_array_is_not_quadratic() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(1).await;
        // The last case is the control: an array that another variable shares must be copied.
        for (step, is_linear) in [("a[i] := i", true), ("a := array_append(a, i)", true), ("b := a; a[i] := i", false)] {
            let mut bytes = Vec::new();
            // The first run fills the caches.
            for length in [10, 1000, 4000] {
                let fill = format!("for i in 1..{length} loop {step}; end loop; assert cardinality(a) = {length}");
                let before = allocated_bytes();
                client.run(&format!("do $$ declare a int[]; b int[]; begin {fill}; end $$")).await.unwrap();
                bytes.push(allocated_bytes() - before);
            }
            assert_eq!(bytes[2] < 8 * bytes[1], is_linear, "{step}: {bytes:?}");
        }
    });
}

#[test]
fn an_array_that_is_filled_in_place_leaves_its_copies_unchanged() {
    passes(
        "S: create function f() returns text language plpgsql as $$ declare a int[]; b int[]; begin for i in 1..3 loop a[i] := i; end loop; b := a; a[2] := 9; a := array_append(a, 4); a[6] := 6; return a::text || b::text; end $$
        S: select f() => {1,9,3,4,NULL,6}{1,2,3}",
    );
}
