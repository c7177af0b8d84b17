//! Statements that must succeed on a healthy cluster, although they meet a background step or a limit of the implementation.

use std::time::Duration;

use meridian_clock::controls::Control;
use meridian_txn::solo::NetworkFaults;
use tokio::time::sleep;

use crate::client::{Client, Gateways, simulated};
use crate::race_script::switch_off_for_this_run;

async fn values(client: &mut Client, query: &str) -> String {
    client.run(query).await.map_or_else(|error| error.code.as_str().to_owned(), |rows| rows.concat().join(" "))
}

/// The errors of a session that meets the intents of its previous transaction: one range is on its own node, and the other is far away.
async fn errors_of_a_lone_session() -> Vec<String> {
    let gateways = Gateways::start(3).await;
    let mut client = gateways.client(2).await;
    client.all("create table x (id int primary key); create table y (id int primary key, n int); insert into y values (1, 0)").await;
    client.all("alter table y split at values (0)").await;
    let [_, range_of_x, _] = gateways.cluster.ranges()[..] else { panic!("the catalog and each table have a range") };
    gateways.cluster.move_lease(range_of_x, gateways.nodes[2].node()).await;
    gateways.cluster.set_apply_delay(Some(Duration::from_millis(300)));
    gateways.cluster.set_network(NetworkFaults { delay_ms_max: 300, ..NetworkFaults::default() });
    let mut errors = Vec::new();
    for n in 0..20 {
        let statements = [&*format!("insert into x values ({n})"), "update y set n = n + 1", &format!("delete from x where id < {n}")];
        errors.extend(client.block(&statements, Duration::ZERO).await.err().map(|error| error.code.as_str().to_owned()));
    }
    errors.extend(gateways.database(2).counters.retries_by_cause.all().filter(|(_, n)| *n > 0).map(|(cause, _)| cause.to_owned()));
    errors
}

#[test]
fn a_session_does_not_deadlock_with_its_previous_transaction() {
    simulated(async {
        assert_eq!(errors_of_a_lone_session().await, Vec::<String>::new());
        switch_off_for_this_run(Control::DecidedAttempts);
        assert!(errors_of_a_lone_session().await.contains(&"40P01".to_owned()));
    });
}

/// How many writers get `40P01` beside the builds of a unique index. No two of them touch the same row.
async fn deadlocks_beside_an_index_build() -> usize {
    let gateways = Gateways::start(5).await;
    let mut builder = gateways.client(1).await;
    builder.all("create table t (id int primary key, k int, n int); insert into t select g, g, 0 from generate_series(1, 40) g").await;
    gateways.cluster.set_network(NetworkFaults { delay_ms_max: 40, ..NetworkFaults::default() });
    let mut writers = Vec::new();
    for first in (1..=40).step_by(4) {
        let mut writer = gateways.client(0).await;
        writers.push(tokio::spawn(async move {
            let mut deadlocks = 0;
            for _ in 0..40 {
                let change = |id| format!("update t set k = -k where id = {id}");
                let (last, middle, first) = (change(first + 3), change(first + 1), change(first));
                let outcome = writer.block(&[&last, "select pg_sleep(0.05)", &middle, &first], Duration::ZERO).await;
                deadlocks += usize::from(outcome.is_err_and(|error| error.code.as_str() == "40P01"));
            }
            deadlocks
        }));
    }
    for _ in 0..6 {
        builder.all("drop index concurrently if exists t_k; create unique index concurrently t_k on t (k)").await;
    }
    let mut deadlocks = 0;
    for writer in writers {
        deadlocks += writer.await.unwrap();
    }
    assert_eq!(values(&mut builder, "insert into t select -id, k, 0 from t on conflict (k) do nothing returning id").await, "");
    deadlocks
}

#[test]
fn an_online_index_build_makes_no_writer_a_deadlock_victim() {
    simulated(async {
        assert_eq!(deadlocks_beside_an_index_build().await, 0);
        switch_off_for_this_run(Control::IndexBuildYields);
        assert_ne!(deadlocks_beside_an_index_build().await, 0);
    });
}

#[test]
fn reads_that_fill_more_than_one_message_are_validated() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let (mut client, mut other) = (gateways.client(1).await, gateways.client(0).await);
        client.all("create table a (t int primary key, u text) with (colocate_by = t); insert into a values (1, 'x')").await;
        client.all("create table b (id int primary key, n int); insert into b values (1, 0)").await;
        // Each bucket's span is validated with its own copy of this list.
        let list: Vec<String> = (0..200).map(|n| format!("{n:04000}")).collect();
        let read = format!("select t from a where u = any ('{{{}}}')", list.join(","));
        let matching = format!("insert into a values (2, '{}')", list[7]);
        for (beside, outcome) in [("select n from b", ""), (&*format!("select n from b; {matching}"), "40001")] {
            client.all("begin isolation level serializable").await;
            assert_eq!(values(&mut client, &read).await, "");
            other.all(beside).await;
            client.all("update b set n = n + 1").await;
            assert_eq!(values(&mut client, "commit").await, outcome);
        }
    });
}

#[test]
fn read_committed_keeps_the_snapshots_of_cursors_and_outer_statements() {
    const HOUR: Duration = Duration::from_secs(3600);
    simulated(async {
        let config = meridian_txn::Config { gc_ttl: HOUR / 60, gc_period: HOUR / 600, ..Default::default() };
        let gateways = Gateways::with_config(1, 3, config).await;
        let (mut client, mut other) = (gateways.client(0).await, gateways.client(1).await);
        client.all("create table t (id int primary key, n int); insert into t values (1, 0)").await;
        client.all("begin isolation level read committed; declare k cursor for select n from t").await;
        for _ in 0..10 {
            sleep(HOUR / 200).await;
            other.all("update t set n = n + 1").await;
            client.all("select n from t").await;
        }
        assert_eq!(values(&mut client, "fetch k").await, "0");
        client.all("close k; select n from t").await;
        sleep(HOUR / 200).await;
        assert_eq!(gateways.nodes[0].protected_age(), Duration::ZERO, "a closed cursor holds nothing back");

        let body = "begin for i in 1..10 loop perform pg_sleep(18), n from t; end loop; return 1; end";
        client.run(&format!("create function slow() returns int language plpgsql as $$ {body} $$")).await.unwrap();
        assert_eq!(values(&mut client, "select (select n from t where id = s.id) from slow() s (id)").await, "10");
    });
}

#[test]
fn temporary_files_stop_at_temp_file_limit_and_at_the_reserve_of_the_disk() {
    use std::sync::Arc;

    use meridian_storage::{Engine, memory::MemoryEngine};

    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        let sort = "select count(*) from (select md5(g::text) from generate_series(1, 20000) g order by 1 offset 1) s";
        client.all("set work_mem = '64kB'; set temp_file_limit = '100kB'").await;
        assert_eq!(values(&mut client, sort).await, "53400");
        client.all("set temp_file_limit = '100MB'").await;
        assert_eq!(values(&mut client, sort).await, "19999");
        client.all("reset temp_file_limit").await;
        assert_eq!(values(&mut client, "show temp_file_limit").await, "-1");

        let disk = Arc::new(MemoryEngine::new());
        gateways.database(0).spill_beside(&(disk.clone() as Arc<dyn Engine>));
        assert_eq!(values(&mut client, sort).await, "19999");
        disk.set_capacity(Some(0));
        assert_eq!(values(&mut client, sort).await, "53100");
    });
}
