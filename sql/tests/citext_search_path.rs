//! Where `citext` outside the search path differs from PostgreSQL. `tests/differential/citext_search_path.sql` has the rest.

use crate::client::{Gateways, simulated};

const SCHEMA: &str = "create schema ext; create extension citext schema ext; create table t (a ext.citext); insert into t values ('a')";

#[test]
fn a_definition_that_would_compare_as_text_is_refused() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all(SCHEMA).await;
        for statement in [
            "create view v as select a = 'A' from t",
            "create table copied as select max(a) from t",
            "create table u (a ext.citext, b bool generated always as (a = 'A') stored)",
            "alter table t add check (a <> 'B')",
            "create index on t (strpos(a, 'A'))",
            "create policy p on t using (a in ('A', 'B'))",
            "create function f(a ext.citext) returns bool return a like 'A'",
            "create trigger same before update on t for each row when (old.a is distinct from new.a)
                execute function suppress_redundant_updates_trigger()",
            "select a from t order by a using <",
            "select rank('A') within group (order by a) from t",
        ] {
            client.all("set search_path = public").await;
            assert_eq!(client.run(statement).await.expect_err(statement).code.as_str(), "0A000", "{statement}");
            client.all("set search_path = public, ext").await;
            client.all(statement).await;
        }
    });
}

#[test]
fn a_restored_definition_and_an_immutable_routine_ignore_case() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all(SCHEMA).await;
        client.all("select pg_catalog.set_config('search_path', '', false); set check_function_bodies = false").await;
        client.all("create view public.v as select a is distinct from 'A'::ext.citext as differs from public.t").await;
        client.all("reset all").await;
        assert_eq!(client.run("select differs from v").await.unwrap(), [["f"]]);
        client.all("create function inlined(a ext.citext) returns bool immutable language sql as $$select a = 'A'$$").await;
        client
            .run("create function called(a ext.citext) returns bool immutable language plpgsql as $$begin return a = 'A'; end$$")
            .await
            .unwrap();
        assert_eq!(client.run("select inlined(a), called(a), a = 'A' from t").await.unwrap(), [["t", "t", "f"]]);
    });
}

#[test]
fn a_restore_loads_rows_whose_check_calls_a_routine() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all(SCHEMA).await;
        client.all("create function inlined(a ext.citext) returns bool language sql as $$select a = 'A'$$").await;
        client.run("create function called(a ext.citext) returns bool language plpgsql as $$begin return a = 'A'; end$$").await.unwrap();
        client.all("create table u (a ext.citext check (inlined(a)), b ext.citext check (called(b)))").await;
        for insert in ["insert into public.u values ('a', 'A')", "insert into public.u values ('A', 'a')"] {
            client.all("set search_path = ''; set check_function_bodies = off").await;
            client.all(insert).await;
            client.all("reset check_function_bodies").await;
            assert_eq!(client.run(insert).await.expect_err(insert).code.as_str(), "23514");
        }
    });
}
