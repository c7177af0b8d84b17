//! Limits by role on concurrent statements and their rate.

use std::time::Duration;

use tokio::time::Instant;

use crate::client::{Client, Gateways, simulated};

async fn app(gateways: &Gateways) -> Client {
    gateways.client_as(1, "app", "defaultdb").await
}

async fn sqlstate(client: &mut Client, sql: &str) -> String {
    client.run(sql).await.expect_err(sql).code.as_str().to_owned()
}

/// Whole seconds that these clients take for one `pg_sleep(1)` each, started together.
async fn seconds_to_sleep(clients: &mut [Client]) -> u64 {
    let began = Instant::now();
    futures::future::join_all(clients.iter_mut().map(|client| client.all("select pg_sleep(1)"))).await;
    began.elapsed().as_secs()
}

#[test]
fn limits_reach_open_sessions_at_another_gateway() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut root = gateways.client(0).await;
        root.all("create role app login").await;
        let mut clients = futures::future::join_all((0..6).map(|_| app(&gateways))).await;
        assert_eq!(seconds_to_sleep(&mut clients).await, 1);

        root.all("alter role app set max_concurrent_statements = 2").await;
        clients[0].all("select from pg_class").await;
        assert_eq!(seconds_to_sleep(&mut clients).await, 3);

        root.all("alter role app reset all; alter role app set max_statements_per_second = 10").await;
        clients[0].all("select from pg_class").await;
        let began = Instant::now();
        for at in 0..30 {
            clients[at % 6].unnamed("select 1").await.unwrap();
        }
        assert!(began.elapsed().abs_diff(Duration::from_secs(3)) <= Duration::from_millis(300), "{:?}", began.elapsed());

        let began = Instant::now();
        clients[0].all(&"select 1;".repeat(30)).await;
        assert!(began.elapsed().abs_diff(Duration::from_secs(3)) <= Duration::from_millis(300), "one message: {:?}", began.elapsed());
    });
}

#[test]
fn a_role_cannot_lift_its_own_limit() {
    simulated(async {
        let gateways = Gateways::start(2).await;
        let mut root = gateways.client(0).await;
        root.all("create role app login; alter role app set max_concurrent_statements = 1; alter database defaultdb owner to app").await;
        let mut clients = [app(&gateways).await, app(&gateways).await];
        for (sql, expected) in [
            ("set max_concurrent_statements = 0", "55P02"),
            ("alter role app set max_concurrent_statements = 0", "42501"),
            ("alter role app reset max_concurrent_statements", "42501"),
            ("alter role app in database defaultdb set max_concurrent_statements = 0", "42501"),
            ("alter database defaultdb set max_statements_per_second = 1", "42501"),
        ] {
            assert_eq!(sqlstate(&mut clients[0], sql).await, expected, "{sql}");
        }
        clients[0].all("alter role app reset all").await;
        assert_eq!(seconds_to_sleep(&mut clients).await, 2);
    });
}

#[test]
fn a_lock_holder_goes_on_past_the_limit_and_other_waits_are_bounded() {
    simulated(async {
        let gateways = Gateways::start(3).await;
        let mut root = gateways.client(0).await;
        root.all("create role app login; create table t (k int primary key, n int); insert into t values (1, 0); grant all on t to app")
            .await;
        root.all("alter role app set max_concurrent_statements = 1").await;
        let (mut holder, mut blocked, mut third) = (app(&gateways).await, app(&gateways).await, app(&gateways).await);
        holder.all("begin; update t set n = n + 1").await;
        let others = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert_eq!(sqlstate(&mut third, "select 1").await, "53400");
            holder.all("update t set n = n + 1").await;
            holder.all("commit /* traceparent='none' */").await;
        };
        tokio::join!(blocked.all("update t set n = n + 1"), others);
        assert_eq!(third.run("select n from t").await.unwrap(), [["3"]]);
    });
}
