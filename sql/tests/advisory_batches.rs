//! Advisory locks that one statement takes for many rows.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::client::{Client, Gateways, simulated};

async fn held(client: &mut Client) -> Vec<String> {
    let query = "select count(*), max(objid) from pg_locks where locktype = 'advisory' and granted and pid = pg_backend_pid()";
    client.run(query).await.unwrap().concat()
}

#[test]
fn many_locks_take_few_round_trips() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(1).await;
        client.all("select pg_advisory_lock(0), pg_advisory_unlock(0)").await;
        let mut times = Vec::new();
        for count in [1, 2000] {
            let began = Instant::now();
            client.all(&format!("select pg_advisory_lock(i) from generate_series(1, {count}) i")).await;
            let released = client.run(&format!("select count(*) from generate_series(1, {count}) i where pg_advisory_unlock(i)")).await;
            assert_eq!(released.unwrap(), [[count.to_string()]]);
            client.all(&format!("select pg_advisory_xact_lock_shared(i) from generate_series(1, {count}) i")).await;
            times.push(began.elapsed());
        }
        assert!(times[1] < times[0] * 30, "{times:?}");
        assert_eq!(held(&mut client).await[0], "0");
    });
}

#[test]
fn a_wait_begins_with_the_earlier_locks_and_no_later_one() {
    simulated(async {
        let gateways = Gateways::start(2).await;
        let (mut holder, mut waiter) = (gateways.client(0).await, gateways.client(1).await);
        holder.all("select pg_advisory_lock(40)").await;
        let beside = async {
            sleep(Duration::from_secs(5)).await;
            let free = holder.run("select count(*), min(i) from generate_series(1, 100) i where pg_try_advisory_xact_lock(i)").await;
            assert_eq!(free.unwrap(), [["61", "40"]]);
            holder.all("select pg_advisory_unlock(40)").await;
        };
        tokio::join!(waiter.all("select pg_advisory_lock(i) from generate_series(1, 100) i"), beside);
        assert_eq!(held(&mut waiter).await, ["100", "100"]);
    });
}

#[test]
fn an_error_leaves_the_session_the_locks_before_it() {
    simulated(async {
        let gateways = Gateways::start(3).await;
        let (mut holder, mut client) = (gateways.client(0).await, gateways.client(1).await);
        let error = client.run("select pg_advisory_lock(i + 0 / (i - 8)) from generate_series(1, 20) i").await.unwrap_err();
        assert_eq!((error.code.as_str(), held(&mut client).await), ("22012", vec!["7".to_owned(), "7".to_owned()]));
        holder.all("select pg_advisory_lock(12)").await;
        client.all("set lock_timeout = '1s'").await;
        let error = client.run("select pg_advisory_lock(i) from generate_series(1, 20) i").await.unwrap_err();
        assert_eq!((error.code.as_str(), held(&mut client).await), ("55P03", vec!["11".to_owned(), "11".to_owned()]));
        // The first seven are held twice.
        let released = client.run("select count(*) from generate_series(0, 59) i where pg_advisory_unlock(i / 3)").await;
        assert_eq!(released.unwrap(), [["18"]]);
    });
}

#[test]
fn batches_work_in_routines_and_beside_their_calls() {
    simulated(async {
        let gateways = Gateways::start(4).await;
        let mut client = gateways.client(0).await;
        let body = "begin perform pg_advisory_lock(i) from generate_series(1, 3) i;return 6;end";
        client.all(&format!("create function f() returns int language plpgsql as $$ {body} $$")).await;
        client.all("select pg_advisory_lock(i) from generate_series(4, f()) i").await;
        assert_eq!(held(&mut client).await, ["6", "6"]);
    });
}
