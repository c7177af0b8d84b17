//! Row TTL: which rows a job deletes, with whose rights, and what its parameters refuse.

use std::time::Duration;

use tokio::time::sleep;

use crate::client::{Client, Gateways, simulated};

const MINUTE: Duration = Duration::from_secs(60);
const EACH_MINUTE: &str = "ttl_job_cron = '* * * * *'";

/// Only so many gateways run jobs. Here `pg_stat_activity` shows only the sessions of the own gateway.
async fn cluster(with_jobs: usize) -> (Gateways, Client) {
    let gateways = Gateways::start(1).await;
    (0..with_jobs).for_each(|gateway| gateways.start_upkeep(gateway));
    let client = gateways.client(0).await;
    (gateways, client)
}

async fn column(client: &mut Client, query: &str) -> Vec<String> {
    client.run(query).await.expect(query).concat()
}

#[test]
fn expired_rows_go_and_refused_ones_do_not_stop_the_job() {
    simulated(async {
        let (_gateways, mut client) = cluster(3).await;
        let with =
            format!("with (ttl_expiration_expression = 'until', ttl_delete_batch_size = 7, ttl_select_batch_size = 20, {EACH_MINUTE})");
        client.all(&format!("create table token (name text, n int, until timestamptz, primary key (name, n)) {with}")).await;
        client.all("create table pin (name text, n int, foreign key (name, n) references token)").await;
        client.all("insert into token select 'it''s', g, now() - interval '1 s' from generate_series(1, 100) g").await;
        client
            .all("insert into token values ('later', 101, now() + '1 day'), ('never', 102, null); insert into pin values ('it''s', 50)")
            .await;
        sleep(2 * MINUTE).await;
        assert_eq!(column(&mut client, "select n from token order by n").await, ["50", "101", "102"]);
    });
}

#[test]
fn a_job_shows_its_progress_and_can_be_paused() {
    simulated(async {
        let (gateways, mut client) = cluster(1).await;
        let with =
            format!("with (ttl_expiration_expression = 'until', ttl_delete_batch_size = 1, ttl_delete_rate_limit = 1, {EACH_MINUTE})");
        client.all(&format!("create table lease (id int primary key, until timestamptz) {with}")).await;
        client.all("insert into lease select g, now() from generate_series(1, 30) g").await;
        let mut other = gateways.client(0).await;
        let jobs = "select application_name from pg_stat_activity where application_name like 'row TTL: _ of 30'";
        for _ in 0..1000 {
            if !column(&mut other, jobs).await.is_empty() {
                break;
            }
            sleep(MINUTE / 300).await;
        }
        assert_eq!(column(&mut other, jobs).await.len(), 1);
        assert_eq!(column(&mut other, "update lease set until = now() + '1 day' where id = 25 returning id").await, ["25"]);
        other.all("alter table lease set (ttl_pause = true)").await;
        sleep(2 * MINUTE).await;
        assert_eq!(column(&mut client, "select count(*) > 15 from lease").await, ["t"]);
        client.all("alter table lease reset (ttl_pause)").await;
        sleep(3 * MINUTE).await;
        assert_eq!(column(&mut client, "select id from lease").await, ["25"]);
    });
}

#[test]
fn a_delete_tests_the_expiry_again_under_the_lock() {
    simulated(async {
        let (gateways, mut client) = cluster(1).await;
        client
            .all(&format!(
                "create table lease (id int primary key, until timestamptz) with (ttl_expiration_expression = 'until', {EACH_MINUTE})"
            ))
            .await;
        client.all("insert into lease values (1, now()), (2, now()); begin; update lease set until = now() + '1 day' where id = 1").await;
        let mut other = gateways.client(0).await;
        let waiting = "select 1 from pg_stat_activity where application_name like 'row TTL%' and wait_event_type = 'Lock'";
        let mut has_waited = false;
        for _ in 0..600 {
            has_waited = !column(&mut other, waiting).await.is_empty();
            if has_waited {
                break;
            }
            sleep(MINUTE / 300).await;
        }
        client.all("commit").await;
        sleep(MINUTE / 6).await;
        assert!(has_waited);
        assert_eq!(column(&mut client, "select id from lease").await, ["1"]);
    });
}

#[test]
fn every_kind_of_update_renews_a_row() {
    simulated(async {
        let (_gateways, mut client) = cluster(3).await;
        client.all("create table visit (id int primary key, n int); create view recent as select id, n from visit").await;
        client.all("insert into visit select g, 0 from generate_series(1, 6) g").await;
        client.all(&format!("alter table visit set (ttl_expire_after = '5 minutes', {EACH_MINUTE})")).await;
        sleep(4 * MINUTE).await;
        client.all("update visit set n = 1 where id = 1; update recent set n = 1 where id = 2").await;
        client.all("insert into visit values (3, 1) on conflict (id) do update set n = 1").await;
        client.all("insert into recent values (5, 1) on conflict (id) do update set n = 1").await;
        client.all("merge into visit using (values (4)) s (id) on visit.id = s.id when matched then update set n = 1").await;
        sleep(3 * MINUTE).await;
        assert_eq!(column(&mut client, "select id from visit order by id").await, ["1", "2", "3", "4", "5"]);
        client.all("alter table visit reset (ttl)").await;
        sleep(10 * MINUTE).await;
        assert_eq!(client.run("select * from visit where id = 1").await.unwrap(), [["1", "1"]]);
    });
}

#[test]
fn a_job_has_the_rights_of_the_owner_and_no_more() {
    simulated(async {
        let (_gateways, mut client) = cluster(3).await;
        client.all("create role keeper nologin; create table witness (who text); grant insert on witness to keeper").await;
        client
            .all(&format!("create table old (id int primary key) with (ttl_expiration_expression = 'to_timestamp(0)', {EACH_MINUTE})"))
            .await;
        let body = "begin reset role; insert into witness values (current_user); return null; end";
        client.run(&format!("create function tell() returns trigger language plpgsql as $$ {body} $$")).await.unwrap();
        client.all("create trigger told after delete on old for each row execute function tell()").await;
        client.all("alter table old owner to keeper; insert into old values (1)").await;
        sleep(2 * MINUTE).await;
        assert_eq!(column(&mut client, "select who from witness").await, ["keeper"]);
    });
}

#[test]
fn the_key_may_come_later_as_in_a_dump_and_be_of_any_type() {
    simulated(async {
        let (_gateways, mut client) = cluster(1).await;
        client.all("create type pair as (a int, b text)").await;
        let create =
            format!("create table odd (p pair, c char(3), b bit(2)) with (ttl_expiration_expression = 'to_timestamp(0)', {EACH_MINUTE})");
        client.all(&create).await;
        client.all("insert into odd values ('(1,x)', 'ab', '10'); alter table odd add primary key (p, c, b)").await;
        sleep(2 * MINUTE).await;
        assert_eq!(column(&mut client, "select count(*) from odd").await, ["0"]);
    });
}

#[test]
fn rows_expire_without_a_primary_key() {
    simulated(async {
        let (_gateways, mut client) = cluster(1).await;
        let ttl = format!("with (ttl_expiration_expression = 'ends', {EACH_MINUTE})");
        client.all(&format!("create table plain (n int, ends timestamptz) {ttl}")).await;
        client.all(&format!("create table parted (n int, ends timestamptz) partition by list (n) {ttl}")).await;
        client.all("create table one partition of parted for values in (1); create table rest partition of parted default").await;
        for table in ["plain", "parted"] {
            client
                .all(&format!(
                    "insert into {table} values (1, '-infinity'), (1, '-infinity'), (1, 'infinity'), (2, '-infinity'), (3, null)"
                ))
                .await;
        }
        sleep(2 * MINUTE).await;
        for table in ["plain", "parted"] {
            assert_eq!(column(&mut client, &format!("select n from {table} order by n")).await, ["1", "3"]);
        }
    });
}

#[test]
fn parameters_that_cannot_work_are_refused() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("create table t (id int primary key, until timestamptz) with (ttl_expiration_expression = 'until')").await;
        for (sql, code) in [
            ("alter table t set (ttl_expiration_expression = 'id')", "42804"),
            ("alter table t set (ttl_expiration_expression = 'until) or (true')", "42601"),
            ("alter table t set (ttl_job_cron = 'sometimes')", "22023"),
            ("alter table t set (ttl_expire_after = 'soon')", "22007"),
            ("alter table t set (ttl_delete_batch_size = 0)", "22023"),
            ("alter table t set (ttl = off)", "22023"),
            ("alter table t drop column until", "42703"),
            ("alter table t set (ttl_expiration_expression = '(select now())')", "0A000"),
            ("alter table t alter until type timestamp", "42804"),
            ("create table u (id int primary key) with (ttl_pause = true)", "22023"),
            ("create table u (id int primary key, at date) with (ttl_expiration_expression = 'at')", "42804"),
        ] {
            assert_eq!(client.run(sql).await.expect_err(sql).code.as_str(), code, "{sql}");
        }
    });
}

#[test]
fn rows_get_the_interval_of_the_table_whose_job_deletes_them() {
    let ttl = |interval: &str| format!("(ttl_expire_after = '{interval}', {EACH_MINUTE})");
    let (day, second) = (ttl("1 day"), ttl("1 second"));
    let partitioned = "create table t (id int primary key, n int) partition by range (id)";
    let attach = "alter table t attach partition part default";
    let inherited =
        format!("create table base (id int, n int) with {}; create table t (primary key (id)) inherits (base) with {day}", ttl("1 hour"));
    // The table `t` has an interval of a day. Rows are written through the second name.
    let cases = [
        (format!("{partitioned} with {day}; create table part (like t); {attach}"), "part"),
        (format!("{partitioned} with {second}; create table part (like t including defaults); alter table t set {day}; {attach}"), "part"),
        (format!("{inherited}; alter table base set {second}"), "t"),
        (format!("{inherited}; alter table base reset (ttl)"), "t"),
    ];
    simulated(async move {
        for (schema, written) in cases {
            let (_gateways, mut client) = cluster(1).await;
            client.all(&schema).await;
            client.all("insert into t (id, n, crdb_internal_expiration) select g, 0, now() + '1 min' from generate_series(1, 4) g").await;
            client.all(&format!("update {written} set n = 1 where id = 1; insert into {written} (id) values (5)")).await;
            client.all(&format!("insert into {written} (id) values (2) on conflict (id) do update set n = 1")).await;
            client.all(&format!("merge into {written} using (select 3 k) s on id = k when matched then update set n = 1")).await;
            sleep(3 * MINUTE).await;
            assert_eq!(column(&mut client, "select id from t order by id").await, ["1", "2", "3", "5"], "{schema}");
        }
    });
}

#[test]
fn an_update_renews_a_row_although_the_default_was_dropped() {
    simulated(async {
        let (_gateways, mut client) = cluster(0).await;
        client
            .all("create table t (id int primary key, n int) with (ttl_expire_after = '1 day'); insert into t values (1, 0, now())")
            .await;
        client.all("alter table t alter crdb_internal_expiration drop default; update t set n = 1").await;
        assert_eq!(column(&mut client, "select crdb_internal_expiration > now() + '23 hours' from t").await, ["t"]);
    });
}

#[test]
fn rows_expire_beside_row_security_triggers_and_unreadable_values() {
    let cases = [
        ("alter table t set (ttl_expiration_expression = $$ends::timestamptz + interval '90 days'$$)", "t", "2"),
        ("alter table t owner to app, enable row level security, force row level security; create policy p on t using (false)", "t", "2"),
        (
            "create trigger a before delete on t for each row execute function note(); create schema s; alter table t set schema s",
            "s.t",
            "2",
        ),
        ("update t set ends = 'never' where id in (1, 120)", "t", "1,2,120"),
    ];
    simulated(async move {
        for (change, table, left) in cases {
            let (_gateways, mut client) = cluster(1).await;
            let with = format!("with (ttl_expiration_expression = 'ends::timestamptz', {EACH_MINUTE})");
            let body = "begin insert into audit values (old.id); return old; end";
            client.run(&format!("create function note() returns trigger language plpgsql as $$ {body} $$")).await.unwrap();
            client
                .all(&format!("create role app; create table audit (id int); begin; create table t (id int primary key, ends text) {with}"))
                .await;
            client.all("insert into t select g, case g when 2 then 'infinity' else '1960-01-01' end from generate_series(1, 250) g").await;
            client.all(&format!("{change}; commit")).await;
            sleep(2 * MINUTE).await;
            assert_eq!(column(&mut client, &format!("select id from {table} order by id")).await.join(","), left, "{change}");
        }
    });
}

#[test]
fn the_expression_keeps_its_meaning_when_names_change() {
    simulated(async {
        let (_gateways, mut client) = cluster(1).await;
        client.all("create schema s; create type tier as enum ('free', 'paid')").await;
        client.all("create function grace() returns interval return interval '1 day'").await;
        let expression = "case when plan = 'free' then to_timestamp(at) + grace() end";
        let with = format!("with (ttl_expiration_expression = $${expression}$$, {EACH_MINUTE})");
        client.all(&format!("create table s.t (id int, plan tier, at int, primary key (plan, id)) {with}")).await;
        client.all("alter function grace rename to delay; alter table s.t rename at to since").await;
        client.all("alter type tier rename value 'free' to 'trial'; alter type tier rename value 'paid' to 'free'").await;
        client.all("create function s.to_timestamp(int) returns timestamptz return timestamptz '-infinity'").await;
        client.all("insert into s.t values (1, 'trial', -999999), (2, 'free', -999999), (3, 'trial', 2147483647)").await;
        sleep(2 * MINUTE).await;
        assert_eq!(column(&mut client, "select id from s.t order by id").await, ["2", "3"]);

        let options = "select coalesce(array_to_string(reloptions, ' '), '') from pg_class where oid = 's.t'::regclass";
        client.all("set search_path = ''").await;
        let shown = column(&mut client, options).await.concat();
        assert!(["'trial'::public.tier", "since", "public.delay()"].iter().all(|part| shown.contains(part)), "{shown}");
        assert_eq!(client.run("drop function public.delay").await.unwrap_err().code.as_str(), "2BP01");
        client.all("drop function public.delay cascade").await;
        assert_eq!(column(&mut client, options).await, [""]);
    });
}
