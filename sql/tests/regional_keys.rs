//! Lookups by a unique key that do not wait for every region, and regional sequences that follow each other.

use std::time::Duration;

use meridian_txn::solo::{NetworkFaults, REGIONS};
use tokio::time::{Instant, sleep};

use crate::client::{Client, Gateways, simulated};
use crate::regions::place;

const SECOND: Duration = Duration::from_secs(1);

/// A client in each of America, Europe and Asia.
pub async fn three_regions(schema: &str) -> (Gateways, [Client; 3]) {
    let gateways = Gateways::start(21).await;
    let mut clients = [gateways.client(0).await, gateways.client(1).await, gateways.client(2).await];
    for (action, region) in ["primary", "add", "add"].into_iter().zip(REGIONS) {
        clients[0].all(&format!("alter database defaultdb {action} region \"{region}\"")).await;
    }
    clients[0].all(schema).await;
    place(&gateways).await;
    (gateways, clients)
}

/// Nothing gets from America to Asia, until America finds the way through Europe.
fn cut_off_asia(gateways: &Gateways) {
    gateways.cluster.set_cut(Some((gateways.nodes[0].node(), gateways.nodes[2].node())));
}

async fn value(client: &mut Client, query: &str) -> i64 {
    client.run(query).await.expect("runs")[0][0].parse().expect("a number")
}

const CUSTOMERS: &str = "create table customer (id int primary key, email text unique, n int) locality regional by row; \
    create table sale (id uuid primary key default gen_random_uuid(), customer int references customer) locality regional by row; \
    insert into customer (id, email, n, crdb_region) values (1, 'a', 0, 'us-east'), (2, 'b', 0, 'eu-west'), (3, 'c', 0, 'ap-south')";

#[test]
fn a_lookup_does_not_wait_for_a_region_without_its_row() {
    simulated(async {
        let (gateways, [mut america, ..]) = three_regions(CUSTOMERS).await;
        gateways.cluster.kill(gateways.nodes[2].node(), 3600 * SECOND);
        for level in ["serializable", "repeatable read", "read committed"] {
            for statement in [
                "select id from customer where id = 2",
                "select id from customer where email = 'b' and n >= 0",
                "select max(id) from customer where id in (1, 2)",
                "select id from customer where id = 2 limit 1 for update",
                "select id from customer where id = 2 for update skip locked",
                "select id from customer where email = 'b' for share",
                "select c.id from generate_series(2, 2) v join customer c on c.id = v",
                "update customer set n = n + 1 where id = 2 returning id",
                "insert into sale (customer) values (2) returning customer",
            ] {
                let began = Instant::now();
                america.all(&format!("begin isolation level {level}")).await;
                assert_eq!(value(&mut america, statement).await, 2, "{level}: {statement}");
                // A commit that writes validates what the transaction has read.
                america.all("update customer set n = n + 1 where id = 1; commit").await;
                assert!(began.elapsed() < SECOND, "{level}: {statement} took {:?}", began.elapsed());
            }
        }
        assert!(america.run("select id from customer where id in (2, 4)").await.is_err(), "Asia may have the other row");
    });
}

#[test]
fn the_locks_of_dropped_requests_end_with_the_savepoint_or_the_transaction() {
    simulated(async {
        let (gateways, [mut america, ..]) = three_regions(CUSTOMERS).await;
        for (end, rest) in [("rollback to s", "commit"), ("commit", "select 1"), ("rollback", "select 1")] {
            america.all("begin; savepoint s; select from customer where id = 2 for update").await;
            america.all(&format!("select from customer where id = 3 for update; select pg_sleep(1); {end}")).await;
            sleep(SECOND).await;
            assert_eq!(gateways.nodes[0].locks().await.len(), 0, "{end}");
            america.all(rest).await;
        }
    });
}

/// The rows that America finds in the two other regions.
async fn rows_found() -> i64 {
    let (_gateways, [mut america, ..]) = three_regions(CUSTOMERS).await;
    value(&mut america, "select count(n) from customer where id in (1, 2, 3, 4)").await
}

#[test]
fn a_lookup_of_several_rows_waits_for_all_of_them() {
    simulated(async { assert_eq!(rows_found().await, 3) });
}

#[test]
fn a_row_that_the_statement_has_moved_is_not_taken_for_a_missing_one() {
    simulated(async {
        let (_gateways, [mut america, ..]) = three_regions(CUSTOMERS).await;
        let moved = america.run("update customer set crdb_region = 'eu-west', n = n + 1 where id in (1, 3) returning id").await;
        assert_eq!(moved.expect("runs"), [["1"], ["3"]]);
    });
}

const EVENTS: &str = "create table event (id bigserial primary key) with (regional_sequences = on) locality regional by row";
const DRAW: &str = "select nextval('event_id_seq')";
const DRAW_MANY: &str = "select max(nextval('event_id_seq')) from generate_series(1, 500)";

#[test]
fn values_ascend_across_regions_and_only_draws_move_a_counter() {
    simulated(async {
        let (gateways, mut clients) = three_regions(EVENTS).await;
        let mut last = 0;
        for (region, pause) in [(1, 1), (2, 1), (0, 60), (2, 1), (1, 60)] {
            let first = value(&mut clients[region], DRAW).await;
            let trips = gateways.nodes[region].trips().1;
            assert!(last < first && first <= last + 3, "{first} after {last}");
            last = value(&mut clients[region], DRAW_MANY).await;
            assert_eq!(gateways.nodes[region].trips().1, trips);
            sleep(pause * SECOND).await;
        }
        assert_eq!(value(&mut clients[0], "select last_value from event_id_seq").await, last);

        clients[0].all("begin; truncate event restart identity; insert into event select from generate_series(1, 10); commit").await;
        assert!(value(&mut clients[1], DRAW).await > value(&mut clients[1], "select max(id) from event").await);
        sleep(SECOND).await;
        // The rows of the other counters run ahead of this value.
        let set = value(&mut clients[1], "select setval('event_id_seq', currval('event_id_seq') + 20)").await;
        assert!(value(&mut clients[2], DRAW).await > set);
    });
}

#[test]
fn a_region_that_is_cut_off_delays_no_draw_and_follows_later() {
    simulated(async {
        let (gateways, [mut america, mut europe, mut asia]) = three_regions(EVENTS).await;
        cut_off_asia(&gateways);
        let (began, last) = (Instant::now(), value(&mut america, DRAW_MANY).await);
        assert!(began.elapsed() < SECOND / 10);
        sleep(SECOND).await;
        gateways.cluster.set_cut(None);
        sleep(20 * SECOND).await;
        assert!(value(&mut asia, DRAW).await > last && value(&mut europe, DRAW).await > last);
    });
}

/// Europe restarts the sequence while America's raise of Asia is delayed. Returns Asia's next value.
async fn value_after_a_late_raise() -> i64 {
    let (gateways, [mut america, mut europe, mut asia]) = three_regions(EVENTS).await;
    europe.all("select last_value from event_id_seq").await;
    cut_off_asia(&gateways);
    america.all(DRAW_MANY).await;
    sleep(SECOND / 5).await;
    europe.all("select setval('event_id_seq', 1)").await;
    gateways.cluster.set_cut(None);
    sleep(20 * SECOND).await;
    value(&mut asia, DRAW).await
}

#[test]
fn a_late_raise_does_not_undo_a_setval() {
    simulated(async { assert_eq!(value_after_a_late_raise().await, 2) });
}

#[cfg(debug_assertions)]
mod controls {
    use meridian_clock::controls::{Control, switch_off};

    use super::*;

    #[test]
    fn stale_raises() {
        simulated(async {
            // The switch ends with the thread of this test.
            std::mem::forget(switch_off(&[Control::StaleRaises]));
            assert!(value_after_a_late_raise().await > 500);
        });
    }

    #[test]
    fn complete_lookups() {
        simulated(async {
            std::mem::forget(switch_off(&[Control::CompleteLookups]));
            assert!(rows_found().await < 3);
        });
    }
}

/// A write goes to the leaseholder in any case, so it must save the same trips where a replica answers reads.
#[test]
fn local_reads_add_no_trip_to_an_update() {
    simulated(async {
        let schema = "create table total (id int primary key, n int); insert into total values (1, 0); alter database defaultdb set local_reads = on";
        let (gateways, [_, mut europe, _]) = three_regions(schema).await;
        let mut trips = Vec::new();
        for _ in 0..4 {
            sleep(10 * SECOND).await;
            europe.all("table total").await;
            let before = gateways.nodes[1].trips().1;
            europe.all("update total set n = n + 1 where id = 1").await;
            trips.push(gateways.nodes[1].trips().1 - before);
        }
        assert_eq!(trips.last(), Some(&1), "{trips:?}");
    });
}

/// An optimistic read takes no lock, so it cannot serve a locking clause.
#[test]
fn a_locking_clause_outside_a_block_waits_for_a_holder_in_another_region() {
    simulated(async {
        let schema = "create table total (id int primary key, n int); insert into total values (1, 0); create table log (n int)";
        let (_gateways, [mut america, mut europe, _]) = three_regions(schema).await;
        let body = "begin return (select n from total where id = 1 for update); end";
        america.run(&format!("create function locked() returns int language plpgsql as '{body}'")).await.expect("runs");
        for statement in [
            "select n from total where id = 1 for update",
            "select n from total where id = 1 for no key update",
            "with held as (select n from total where id = 1 for update) insert into log table held returning n",
            "insert into log values (locked()) returning n",
        ] {
            europe.all("table total").await;
            sleep(10 * SECOND).await;
            america.all("begin; select from total for update").await;
            let holder = async {
                sleep(2 * SECOND).await;
                value(&mut america, "update total set n = n + 1 returning n; commit").await
            };
            let (written, read) = tokio::join!(holder, value(&mut europe, statement));
            assert_eq!(read, written, "{statement}");
        }
    });
}

/// The end of a transaction waits for the release of its locks unless their region is far. One slow trip does not make it far.
#[test]
fn locks_in_a_near_region_are_free_after_a_transaction_with_slow_trips() {
    simulated(async {
        let schema = "create table total (id int primary key); insert into total values (1)";
        let (gateways, [mut america, mut europe, _]) = three_regions(schema).await;
        let set_delay = |delay_ms_max| gateways.cluster.set_network(NetworkFaults { delay_ms_max, ..Default::default() });
        europe.all("begin; select from total for update; commit").await;
        for round in 0..10 {
            set_delay(100);
            europe.all("begin; select from total for update").await;
            set_delay(8);
            europe.all("rollback").await;
            let free = value(&mut america, "select count(*) from (select from total for update skip locked) t").await;
            assert_eq!(free, 1, "round {round}");
        }
    });
}

#[test]
fn a_partial_unique_index_costs_about_as_much_as_a_full_one() {
    simulated(async {
        let table = |name: &str| format!("create table {name} (id int primary key, u int, v int) locality regional by row");
        let indexes = "create unique index on every_row (u); create unique index on some_rows (u) where v > 0";
        let (_gateways, [mut client, ..]) = three_regions(&format!("{}; {}; {indexes}", table("every_row"), table("some_rows"))).await;
        let mut bytes = Vec::new();
        for name in ["every_row", "some_rows"] {
            let before = crate::allocations::allocated_bytes();
            client.all(&format!("insert into {name} select i, -i, 1 from generate_series(1, 300) i")).await;
            bytes.push(crate::allocations::allocated_bytes() - before);
        }
        assert!(2 * bytes[1] < 3 * bytes[0], "{bytes:?}");
    });
}
