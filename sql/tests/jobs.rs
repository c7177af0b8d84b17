//! Background jobs as users see and control them, and scheduled SQL.

use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::client::{Client, Gateways, simulated};

async fn cluster() -> (Gateways, Client) {
    let gateways = Gateways::start(1).await;
    (0..3).for_each(|gateway| gateways.start_upkeep(gateway));
    let mut client = gateways.client(1).await;
    client.all("create extension pg_cron; create table log (who text); create user ann; create user bob").await;
    client.all("grant usage on schema cron to ann, bob; grant insert on log to ann").await;
    (gateways, client)
}

async fn text(client: &mut Client, query: &str) -> String {
    client.run(query).await.map_or_else(|error| error.code.as_str().to_owned(), |rows| rows.concat().join(" "))
}

async fn seconds(count: u64) {
    sleep(Duration::from_secs(count)).await;
}

#[test]
fn a_command_runs_once_for_each_time_with_the_rights_of_its_owner() {
    simulated(async {
        let (gateways, mut root) = cluster().await;
        let (mut ann, mut bob) = (gateways.client_as(1, "ann", "defaultdb").await, gateways.client_as(2, "bob", "defaultdb").await);
        let schedule = "select cron.schedule('note', '* * * * *', 'insert into log values (current_user)')";
        ann.all(schedule).await;
        bob.all(schedule).await;
        root.all(&format!("begin; {schedule}; rollback")).await;
        seconds(180).await;
        let runs = "select status, return_message, count(*) from cron.job_run_details group by 1, 2";
        assert_eq!(text(&mut ann, runs).await, "succeeded INSERT 0 1 3");
        assert_eq!(text(&mut bob, runs).await, "failed ERROR: permission denied for table log 3");
        assert_eq!(text(&mut bob, "select status, num_failures from meridian_jobs").await, "failing 3");
        ann.all("select cron.unschedule('note')").await;
        seconds(120).await;
        assert_eq!(text(&mut root, "table log").await, "ann ann ann");
        assert_eq!(text(&mut ann, "show jobs").await, "");
        assert_eq!(text(&mut ann, "select cron.schedule('often', 'select 1')").await, "22023");
    });
}

#[test]
fn a_role_sees_and_controls_only_its_own_jobs() {
    simulated(async {
        let (gateways, mut root) = cluster().await;
        let (mut ann, mut bob) = (gateways.client_as(1, "ann", "defaultdb").await, gateways.client_as(2, "bob", "defaultdb").await);
        ann.all("select cron.schedule('10 seconds', 'insert into log values (1)')").await;
        seconds(3).await;
        let id = text(&mut ann, "select job_id from meridian_jobs").await;
        assert_eq!(text(&mut bob, "show jobs").await + &text(&mut bob, "table cron.job").await, "");
        for refused in
            [format!("pause job {id}"), format!("resume job {id}"), format!("cancel job {id}"), "select cron.unschedule(1)".into()]
        {
            assert_eq!(text(&mut bob, &refused).await, "42704", "{refused}");
        }
        for refused in
            ["update cron.job set username = 'root'", "select cron.schedule_in_database('a', '1 second', '', 'defaultdb', 'root')"]
        {
            assert_eq!(text(&mut ann, refused).await, "42501", "{refused}");
        }
        assert_eq!(text(&mut ann, &format!("pause job {id}")).await, "paused");
        root.all("delete from log").await;
        seconds(60).await;
        assert_eq!(text(&mut root, "table log").await, "");
        root.all("resume jobs select job_id from meridian_jobs where status = 'paused'").await;
        seconds(15).await;
        assert_eq!(text(&mut root, "select count(*) between 1 and 3 from log").await, "t");
    });
}

#[test]
fn a_canceled_run_is_recorded_as_failed_and_not_repeated() {
    simulated(async {
        let (_gateways, mut root) = cluster().await;
        root.all("select cron.schedule('* * * * *', 'insert into log select pg_sleep(20)::text')").await;
        while text(&mut root, "select status from cron.job_run_details").await.is_empty() {
            seconds(1).await;
        }
        root.all("cancel jobs select job_id from meridian_jobs where job_type = 'SCHEDULED SQL'").await;
        seconds(40).await;
        assert_eq!(text(&mut root, "select status, (select count(*) from log) from cron.job_run_details").await, "failed 0");
        seconds(50).await;
        assert_eq!(text(&mut root, "select status from cron.job_run_details order by runid").await, "failed succeeded");
    });
}

const BUILD: &str = "from meridian_jobs where job_type = 'INDEX BUILD'";
const INDEXES: &str = "select indisvalid from pg_index where indrelid = 'log'::regclass and not indisprimary";

/// A build that takes ten seconds, and has begun.
async fn start_build(gateways: &Gateways, statement: &'static str) -> JoinHandle<String> {
    let mut client = gateways.client(2).await;
    client.all("insert into log select g % 9 from generate_series(1, 10) g").await;
    client
        .run("create function slow(text) returns text immutable language plpgsql as 'begin perform pg_sleep(1); return $1; end'")
        .await
        .unwrap();
    let build = tokio::spawn(async move { text(&mut client, statement).await });
    seconds(4).await;
    build
}

#[test]
fn the_client_of_a_paused_build_waits_for_its_outcome() {
    let (plain, unique) = ("create index on log (slow(who))", "create unique index on log (slow(who))");
    for (statement, command, expected) in [
        (plain, "resume", ["", "succeeded", "t"]),
        (plain, "cancel", ["57014", "canceled", ""]),
        (unique, "resume", ["23505", "failed", ""]),
    ] {
        simulated(async move {
            let (gateways, mut root) = cluster().await;
            let build = start_build(&gateways, statement).await;
            root.all(&format!("pause jobs select job_id {BUILD}")).await;
            seconds(30).await;
            assert_eq!([text(&mut root, &format!("select status {BUILD}")).await, text(&mut root, INDEXES).await], ["paused", "f"]);
            root.all(&format!("insert into log values ('new'); {command} jobs select job_id {BUILD}")).await;
            assert_eq!(
                [build.await.unwrap(), text(&mut root, &format!("select status {BUILD}")).await, text(&mut root, INDEXES).await],
                expected
            );
            assert_eq!(text(&mut root, "select count(*) from meridian_check('log')").await, "0");
        });
    }
}

#[test]
fn a_build_outlives_a_session_that_vanishes() {
    simulated(async {
        let (gateways, mut root) = cluster().await;
        start_build(&gateways, "create index on log (slow(who))").await.abort();
        root.all("create index if not exists log_slow_idx on log (slow(who))").await;
        assert_eq!(
            [text(&mut root, &format!("select status, num_runs {BUILD}")).await, text(&mut root, INDEXES).await],
            ["succeeded 2", "t"]
        );
    });
}

#[test]
fn runs_with_one_process_id_get_different_random_values() {
    simulated(async {
        let (_gateways, mut root) = cluster().await;
        root.all("select cron.schedule('* * * * *', 'insert into log values (gen_random_uuid()), (random())')").await;
        seconds(180).await;
        assert_eq!(text(&mut root, "select count(distinct job_pid) from cron.job_run_details").await, "1");
        assert_eq!(text(&mut root, "select count(distinct who) from log").await, "6");
    });
}

#[test]
fn a_repeated_migration_does_not_bind_definitions_to_newer_functions() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut root = gateways.client(0).await;
        root.all("create table t (n int check (sqrt(n) > 1), d int default sqrt(16), g int generated always as (sqrt(n)) stored)").await;
        root.all("create function public.sqrt(int) returns float8 immutable return 0").await;
        gateways.start_upkeep(0);
        seconds(20).await;
        assert_eq!(text(&mut root, "select distinct status from meridian_jobs where job_type = 'MIGRATION'").await, "succeeded");
        assert_eq!(text(&mut root, "insert into t values (9) returning *").await, "9 4 3");
    });
}

#[test]
fn a_paused_build_ends_when_another_statement_drops_or_finishes_its_index() {
    for (statement, expected) in [("drop table log", ["57014", "canceled"]), ("reindex table log", ["", "succeeded"])] {
        simulated(async move {
            let (gateways, mut root) = cluster().await;
            let build = start_build(&gateways, "create index on log (slow(who))").await;
            root.all(&format!("pause jobs select job_id {BUILD}; select pg_sleep(5); {statement}; select pg_sleep(5)")).await;
            assert!(build.is_finished());
            assert_eq!([build.await.unwrap(), text(&mut root, &format!("select status {BUILD}")).await], expected);
        });
    }
}

#[test]
fn a_copy_of_a_database_does_not_run_its_schedules_in_the_original() {
    simulated(async {
        let (gateways, mut root) = cluster().await;
        root.all("select cron.schedule('* * * * *', 'insert into log values (1)'); create database other").await;
        let row = text(&mut root, "delete from cron.job returning quote_literal(job)").await;
        let mut copy = gateways.client_of(0, "other").await;
        copy.all(&format!("create extension pg_cron; create table log (who text); insert into cron.job select ({row}::cron.job).*")).await;
        seconds(60).await;
        copy.all("select cron.alter_job(1, database := 'other')").await;
        seconds(60).await;
        assert_eq!(text(&mut copy, "select status from cron.job_run_details order by runid").await, "failed succeeded");
        assert_eq!([text(&mut root, "table log").await, text(&mut copy, "table log").await], ["", "1"]);
    });
}

#[test]
fn a_ttl_job_does_not_keep_its_database_from_being_dropped() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        gateways.start_upkeep(0);
        let mut root = gateways.client(0).await;
        root.all("create database other").await;
        let with = "ttl_expire_after = '1 s', ttl_job_cron = '* * * * *', ttl_delete_batch_size = 1, ttl_delete_rate_limit = 1";
        let fill = format!("create table t (id int primary key) with ({with}); insert into t select generate_series(1, 200)");
        gateways.client_of(0, "other").await.all(&fill).await;
        seconds(65).await;
        let status = "select status from meridian_jobs where job_type = 'ROW LEVEL TTL'";
        assert_eq!(text(&mut root, status).await, "running");
        root.all("drop database other; select pg_sleep(5)").await;
        assert_eq!(text(&mut root, status).await, "");
    });
}

/// The requests between nine nodes in a minute without work, beside so many TTL tables and as many schedules.
async fn idle_requests(jobs: usize) -> u64 {
    let gateways = Gateways::with_nodes(1, 9).await;
    (0..9).for_each(|gateway| gateways.start_upkeep(gateway));
    let mut root = gateways.client(0).await;
    let table = |n| format!("create table t{n} (id int primary key) with (ttl_expire_after = '1 day', ttl_job_cron = '@yearly');");
    root.run(&(0..jobs).map(table).collect::<String>()).await.unwrap();
    root.all(&format!("create extension pg_cron; select cron.schedule('@yearly', 'select 1') from generate_series(1, {jobs})")).await;
    seconds(60).await;
    assert_eq!(text(&mut root, "select count(*) from meridian_jobs where status = 'pending'").await, (2 * jobs).to_string());
    let requests = || gateways.nodes.iter().map(|node| node.remote_requests()).sum::<u64>();
    let (before, scheduler_before) = (requests(), gateways.nodes[0].remote_requests());
    seconds(60).await;
    assert_eq!(gateways.nodes[0].remote_requests(), scheduler_before, "the scheduler sends nothing");
    requests() - before
}

#[test]
fn idle_jobs_cause_no_requests() {
    simulated(async {
        let (few, many) = (idle_requests(1).await, idle_requests(100).await);
        // The requests renew the gateways' leases, with jitter. One request a minute for each job would add 198.
        assert!(many < few + 50, "{few} requests beside 2 jobs, and {many} beside 200");
    });
}

#[test]
fn only_a_superuser_alters_jobs_and_schedules_them_elsewhere() {
    simulated(async {
        let (gateways, mut root) = cluster().await;
        let mut ann = gateways.client_as(1, "ann", "defaultdb").await;
        ann.all("select cron.schedule('0 0 * * *', 'select 1')").await;
        let (alter, elsewhere) =
            ("select cron.alter_job(1, active := false)", "select cron.schedule_in_database('a', '0 0 * * *', 'select 1', 'defaultdb')");
        for refused in [alter, elsewhere, "alter system set cron.timezone = 'Asia/Tokyo'"] {
            assert_eq!(text(&mut ann, refused).await, "42501", "{refused}");
        }
        root.all("grant execute on all functions in schema cron to ann").await;
        ann.all(alter).await;
        ann.all(elsewhere).await;
    });
}

#[test]
fn a_schedule_is_in_the_zone_of_cron_timezone() {
    simulated(async {
        let (_gateways, mut root) = cluster().await;
        root.all("alter system set cron.timezone = 'Asia/Kolkata'").await;
        for zone in ["Asia/Kolkata", "UTC"] {
            let soon = format!("to_char((now() + interval '2 minutes') at time zone '{zone}', 'FMMI FMHH24 * * *')");
            root.all(&format!("select cron.schedule({soon}, $$insert into log values ('{zone}')$$)")).await;
        }
        seconds(240).await;
        assert_eq!(text(&mut root, "table log").await, "Asia/Kolkata");
        assert_eq!(text(&mut root, "alter system set cron.timezone = 'Nowhere'").await, "22023");
    });
}
