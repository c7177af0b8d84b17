//! `local_reads = regional`: which commits the clients of a region with a lag see, and what they wait for (RL1 to RL5).

use std::time::Duration;

use meridian_clock::controls::Control;
use tokio::time::{Instant, sleep};

use crate::client::{Client, Gateways, simulated};
use crate::race_script::switch_off_for_this_run;

/// The lag of `eu-west`. It is far longer than any statement takes.
const LAG: Duration = Duration::from_millis(400);
const LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];

/// A client in the primary region, and two in the region with the lag. The table `t` has the row `(1, 0)`.
struct Shop {
    gateways: Gateways,
    us: Client,
    eu: Client,
    other_eu: Client,
}

impl Shop {
    async fn open() -> Shop {
        let gateways = Gateways::start(1).await;
        let mut us = gateways.client(0).await;
        us.all("alter database defaultdb primary region \"us-east\"; alter database defaultdb add region \"eu-west\"").await;
        us.all("alter database defaultdb set local_reads = regional").await;
        us.all("create table t (id int primary key, v int); insert into t values (1, 0); create table child (id int references t)").await;
        us.run("create function bump() returns int language sql as 'update t set v = v + 1 where id = 1 returning v'").await.expect("bump");
        let mut shop = Shop { us, eu: gateways.client(1).await, other_eu: gateways.client(1).await, gateways };
        shop.set_lag(LAG).await;
        shop.settle().await;
        shop
    }

    async fn set_lag(&mut self, lag: Duration) {
        let lags = [(("us-east".to_owned(), "eu-west".to_owned()), lag)].into();
        self.gateways.database(0).catalog.set_lags(&lags).await.expect("the lag is stored");
    }

    /// Lets the longest lag pass, and has the gateway in Europe load the present catalog.
    async fn settle(&mut self) {
        sleep(Duration::from_secs(1)).await;
        value(&mut self.other_eu).await;
    }
}

async fn one(client: &mut Client, query: &str) -> String {
    client.run(query).await.expect(query).concat().join(",")
}

async fn value(client: &mut Client) -> String {
    one(client, "select v from t where id = 1").await
}

async fn time_of(client: &mut Client, sql: &str) -> Duration {
    let since = Instant::now();
    client.all(sql).await;
    since.elapsed()
}

/// `sees` returns true, and false without `control`.
fn needs<F: Future<Output = bool> + Send + 'static>(control: Control, sees: fn(Shop) -> F) {
    simulated(async move { assert!(sees(Shop::open().await).await) });
    simulated(async move {
        switch_off_for_this_run(control);
        assert!(!sees(Shop::open().await).await, "{control} makes no difference");
    });
}

#[test]
fn other_regions_read_in_the_past_and_the_primary_one_waits_for_nothing() {
    simulated(async {
        let mut shop = Shop::open().await;
        shop.us.all("create role guest login; grant select on t to guest").await;
        let mut guest = shop.gateways.client_as(1, "guest", "defaultdb").await;
        for (before, level) in LEVELS.into_iter().enumerate() {
            shop.settle().await;
            guest.all(&format!("set default_transaction_isolation = '{level}'")).await;
            assert!(time_of(&mut shop.us, "update t set v = v + 1").await < LAG / 4);
            assert_eq!(value(&mut shop.us).await, (before + 1).to_string());
            assert_eq!(value(&mut guest).await, before.to_string(), "{level}");
            assert_eq!(guest.block(&["select v from t"], Duration::ZERO).await.expect("a block"), [[before.to_string()]], "{level}");
            sleep(LAG).await;
            assert!(time_of(&mut guest, "select v from t").await < LAG / 4);
            assert_eq!(value(&mut guest).await, (before + 1).to_string(), "{level}");
        }
    });
}

#[test]
fn the_other_modes_and_a_restricted_placement_have_no_lag() {
    simulated(async {
        let mut shop = Shop::open().await;
        let changes = [
            "set local_reads = off",
            "set local_reads = on",
            "set local_reads = auto",
            "placement restricted",
            "set local_reads = regional",
        ];
        for change in changes {
            shop.us.all(&format!("alter database defaultdb {change}")).await;
            shop.settle().await;
            let written = one(&mut shop.us, "select bump()").await;
            assert_eq!(value(&mut shop.eu).await, written, "{change}");
            assert!(time_of(&mut shop.eu, "update t set v = v + 1").await < LAG / 4, "{change}");
        }
    });
}

#[test]
fn a_region_sees_its_own_commits() {
    needs(Control::RegionReply, |mut shop| async move {
        shop.eu.all("update t set v = 1").await;
        value(&mut shop.other_eu).await == "1"
    });
}

#[test]
fn a_region_sees_a_version_that_one_of_its_clients_has_locked() {
    needs(Control::RegionReply, |mut shop| async move {
        shop.us.all("update t set v = 1").await;
        shop.eu.all("begin isolation level read committed").await;
        assert_eq!(one(&mut shop.eu, "select v from t where id = 1 for update").await, "1");
        value(&mut shop.other_eu).await == "1"
    });
}

#[test]
fn a_region_sees_the_row_that_has_failed_an_insert() {
    needs(Control::RegionReply, |mut shop| async move {
        shop.us.all("insert into t values (2, 0)").await;
        assert_eq!(shop.eu.run("insert into t values (2, 0)").await.expect_err("a duplicate").code.as_str(), "23505");
        one(&mut shop.other_eu, "select count(*) from t").await == "2"
    });
}

#[test]
fn a_region_sees_the_commit_of_a_forwarded_call() {
    needs(Control::RegionReply, |mut shop| async move {
        let written = one(&mut shop.eu, "select bump()").await;
        value(&mut shop.other_eu).await == written
    });
}

#[test]
fn snapshots_do_not_go_back_when_the_lag_grows() {
    needs(Control::CatalogFloor, |mut shop| async move {
        shop.set_lag(Duration::from_millis(10)).await;
        shop.settle().await;
        shop.eu.all("update t set v = 1").await;
        shop.set_lag(LAG).await;
        sleep(LAG / 4).await;
        // A statement that loads the new catalog would read the present, and wait out the lag.
        shop.gateways.database(1).catalog.snapshot_at(shop.gateways.nodes[1].now()).await.expect("the catalog is loaded");
        value(&mut shop.other_eu).await == "1"
    });
}

#[test]
fn a_commit_waits_for_a_lag_that_has_grown_since_its_transaction_began() {
    needs(Control::CurrentLag, |mut shop| async move {
        shop.set_lag(Duration::from_millis(10)).await;
        shop.settle().await;
        shop.eu.all("begin isolation level read committed; update t set v = 1").await;
        shop.set_lag(LAG).await;
        shop.settle().await;
        shop.eu.all("commit").await;
        value(&mut shop.other_eu).await == "1"
    });
}

#[test]
fn a_table_lock_shows_the_commits_of_its_previous_holders() {
    needs(Control::LockFloor, |mut shop| async move {
        shop.us.all("update t set v = 1").await;
        shop.eu.all("begin isolation level read committed; lock table t in share mode").await;
        value(&mut shop.eu).await == "1"
    });
    needs(Control::LockFloor, |mut shop| async move {
        shop.us.all("begin; lock table child; update t set v = 1; commit").await;
        shop.eu.all("begin isolation level read committed; lock table child in row exclusive mode").await;
        value(&mut shop.eu).await == "1"
    });
}

#[test]
fn an_advisory_lock_shows_the_commits_of_its_previous_holders() {
    needs(Control::LockFloor, |mut shop| async move {
        shop.us.all("select pg_advisory_lock(7); update t set v = 1; select pg_advisory_unlock(7)").await;
        assert_eq!(one(&mut shop.eu, "select pg_try_advisory_lock(7)").await, "t");
        value(&mut shop.eu).await == "1"
    });
}

#[test]
fn a_row_lock_shows_the_commits_of_its_previous_holders() {
    needs(Control::SnapshotAfterLock, |mut shop| async move {
        shop.us.all("begin; select from t for update; insert into child values (null); commit").await;
        shop.eu.all("begin isolation level read committed; select from t for update").await;
        one(&mut shop.eu, "select count(*) from child").await == "1"
    });
}

#[test]
fn a_locking_clause_outside_a_block_returns_the_newest_version() {
    simulated(async {
        let mut shop = Shop::open().await;
        crate::regions::place(&shop.gateways).await;
        for written in ["1", "2", "3"] {
            sleep(Duration::from_secs(10)).await;
            shop.us.all("update t set v = v + 1").await;
            assert_eq!(one(&mut shop.eu, "select v from t where id = 1 for update").await, written);
        }
    });
}

#[test]
fn a_region_sees_the_commit_of_a_notification_that_it_has_received() {
    needs(Control::NotificationLag, |mut shop| async move {
        shop.eu.all("listen changes").await;
        shop.us.all("update t set v = 1 returning pg_notify('changes', 'one')").await;
        assert_eq!(shop.eu.notification().await, "one");
        value(&mut shop.other_eu).await == "1"
    });
}

#[test]
fn a_commit_before_listen_is_visible_after_it() {
    needs(Control::RegionReply, |mut shop| async move {
        shop.us.all("update t set v = 1 returning pg_notify('changes', 'one')").await;
        shop.eu.all("listen changes").await;
        value(&mut shop.eu).await == "1"
    });
}

#[test]
fn writes_and_constraints_use_the_newest_rows() {
    simulated(async {
        let mut shop = Shop::open().await;
        for (id, level) in (2..).zip(LEVELS) {
            shop.eu.all(&format!("set default_transaction_isolation = '{level}'")).await;
            let written: i32 = one(&mut shop.us, "select bump()").await.parse().expect("a number");
            assert_eq!(one(&mut shop.eu, "update t set v = v + 1 where id = 1 returning v").await, (written + 1).to_string(), "{level}");
            shop.us.all(&format!("insert into t values ({id}, 0)")).await;
            shop.settle().await;
            shop.us.all(&format!("insert into child values ({id})")).await;
            let refused = shop.eu.run(&format!("delete from t where id = {id}")).await.expect_err(level);
            assert_eq!(refused.code.as_str(), "23503", "{level}");
        }
    });
}

#[test]
fn a_block_keeps_lagging_after_a_write() {
    simulated(async {
        let mut shop = Shop::open().await;
        shop.eu.all("begin isolation level read committed; insert into t values (2, 0)").await;
        shop.us.all("update t set v = 1 where id = 1").await;
        assert_eq!(one(&mut shop.eu, "select v from t order by id").await, "0,0");
        sleep(LAG).await;
        assert_eq!(one(&mut shop.eu, "select v from t order by id").await, "1,0");
    });
}

#[test]
fn schema_changes_read_the_present_and_are_seen_at_once() {
    simulated(async {
        let mut shop = Shop::open().await;
        shop.us.all("update t set v = 1").await;
        assert!(time_of(&mut shop.eu, "create table copied as select v from t").await < LAG);
        assert_eq!(one(&mut shop.other_eu, "select v from copied").await, "1");
        shop.settle().await;
        shop.us.all("truncate copied").await;
        for _ in 0..10 {
            assert_eq!(one(&mut shop.other_eu, "select count(*) from copied").await, "0");
            sleep(LAG / 10).await;
        }
    });
}

#[test]
fn temporary_tables_sequences_and_transaction_ids_show_their_own_session() {
    simulated(async {
        let mut shop = Shop::open().await;
        shop.eu.all("create sequence s; create temporary table own (n bigint)").await;
        shop.settle().await;
        shop.eu.all("insert into own values (nextval('s')); select setval('s', 40)").await;
        assert_eq!(one(&mut shop.eu, "select n, last_value from own, s").await, "1,40");
        let id = one(&mut shop.eu, "select pg_current_xact_id()").await;
        assert_eq!(one(&mut shop.eu, &format!("select pg_visible_in_snapshot('{id}', pg_current_snapshot())")).await, "t");
        // X1: the IDs that a snapshot sees are those of the commits that it sees.
        let id = one(&mut shop.us, "update t set v = 1 returning pg_current_xact_id()").await;
        assert_eq!(one(&mut shop.eu, &format!("select v, pg_visible_in_snapshot('{id}', pg_current_snapshot()) from t")).await, "0,f");
    });
}

#[test]
fn an_exported_snapshot_is_the_lagged_one() {
    simulated(async {
        let mut shop = Shop::open().await;
        shop.us.all("update t set v = 1").await;
        shop.eu.all("begin isolation level repeatable read").await;
        let name = one(&mut shop.eu, "select pg_export_snapshot()").await;
        shop.us.all(&format!("begin isolation level repeatable read; set transaction snapshot '{name}'")).await;
        assert_eq!([value(&mut shop.eu).await, value(&mut shop.us).await], ["0", "0"]);
    });
}
