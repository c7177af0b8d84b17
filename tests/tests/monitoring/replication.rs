//! The metrics of slots and subscriptions.

use anyhow::Result;
use meridian_tests::process::{Scratch, Server, ServerOptions, port, wait_until};
use meridian_tests::wire::Raw;

use super::{DEADLINE, run, sample};
use crate::logical_replication::{At, logical_postgres};
use crate::stream_consumers::CREATE_SLOT;

fn wait_for(server: &Server, series: &str, is_expected: fn(f64) -> bool) -> Result<()> {
    wait_until(series, DEADLINE, || sample(server, &format!("meridian_{series}")).is_ok_and(is_expected)).map(drop)
}

#[test]
fn an_abandoned_slot_lags_and_is_then_lost() -> Result<()> {
    let scratch = Scratch::new("slot-metrics")?;
    let options = ServerOptions::single(scratch.path(), port(900)).flag("--gc-ttl", "10s").flag("--snapshot-age-max", "15s");
    let server = Server::start_ready(options)?;
    At(port(900)).run(CREATE_SLOT)?;
    wait_for(&server, "replication_slot_lag_seconds", |lag| lag >= 1.0)?;
    assert_eq!((sample(&server, "meridian_replication_slots")?, sample(&server, "meridian_replication_slots_lost")?), (1.0, 0.0));
    wait_for(&server, "replication_slots_lost", |lost| lost == 1.0)
}

#[test]
fn a_subscription_shows_its_lag_and_its_stop() -> Result<()> {
    let (scratch, postgres) = (Scratch::new("subscription-metrics")?, logical_postgres()?);
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(900)))?;
    let (publisher, subscriber, mut blocker) = (At(postgres.port), At(port(900)), Raw::connect(port(900))?);
    publisher.run("CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION p FOR TABLE t")?;
    subscriber.run("CREATE TABLE t (id int PRIMARY KEY CHECK (id > 0))")?;
    subscriber.run(&format!("CREATE SUBSCRIPTION s CONNECTION '{}' PUBLICATION p WITH (disable_on_error)", publisher.url()))?;
    subscriber.wait_for("SHOW SUBSCRIPTIONS", "streaming")?;
    run(&mut blocker, "BEGIN; LOCK t")?;
    publisher.run("INSERT INTO t VALUES (1)")?;
    wait_for(&server, "subscription_lag_seconds", |lag| (1.0..DEADLINE.as_secs_f64()).contains(&lag))?;
    run(&mut blocker, "COMMIT")?;
    wait_for(&server, "subscription_lag_seconds", |lag| lag == 0.0)?;
    assert_eq!(sample(&server, "meridian_subscriptions_stopped")?, 0.0);
    publisher.run("INSERT INTO t VALUES (-1)")?;
    wait_for(&server, "subscriptions_stopped", |stopped| stopped == 1.0)
}
