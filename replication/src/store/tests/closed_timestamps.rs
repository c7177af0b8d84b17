//! Closed timestamps outside the log: followers keep them when a range wakes, and read the present where it closes ahead.

use meridian_clock::controls::{Control, switch_off};

use super::*;
use crate::span_config::{LocalReads, SpanConfig, Wishes, span_config_key};

const TABLES: RangeId = RangeId(3);

fn closed(world: &World, node: u32, key: &[u8]) -> Timestamp {
    world.store(node).replica_for_key(key).unwrap().closed_timestamp()
}

/// A cluster whose ranges are quiet, and the closed timestamp of a follower.
async fn quiet_cluster() -> (World, Timestamp) {
    let world = World::replicated(1, 4).await;
    world.run(Duration::from_secs(10)).await;
    let before = closed(&world, 2, b"\x10a");
    assert!(before > Timestamp::ZERO);
    (world, before)
}

async fn assert_stays_closed(world: &World, node: u32, key: &[u8], before: Timestamp) {
    for _ in 0..200 {
        assert!(closed(world, node, key) >= before);
        world.run(10 * MS).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_lease_transfer_keeps_the_closed_timestamp() {
    let (world, before) = quiet_cluster().await;
    world.until_done(world.store(1).transfer_lease(TABLES, NodeId(3))).await.unwrap();
    assert_stays_closed(&world, 2, b"\x10a", before).await;
}

#[tokio::test(start_paused = true)]
async fn the_right_half_of_a_split_inherits_the_closed_timestamp() {
    let (world, before) = quiet_cluster().await;
    world.until_done(world.store(1).replica(TABLES).unwrap().split(Bytes::from_static(b"\x105"))).await.unwrap();
    assert_stays_closed(&world, 2, b"\x10a", before).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_replica_inherits_the_closed_timestamp() {
    let (world, before) = quiet_cluster().await;
    world.until_done(world.store(1).change_replicas(TABLES, Some(NodeId(4)), None)).await.unwrap();
    assert_stays_closed(&world, 4, b"\x10a", before).await;
}

/// A quiet cluster in which all tables close ahead.
async fn closing_ahead(lead_max: Duration) -> World {
    let world = World::replicated(1, 3).await;
    let span = world.store(1).replica(TABLES).unwrap().descriptor().span.clone();
    let config = SpanConfig { end: span.end.to_vec(), local_reads: LocalReads::On, ..SpanConfig::default() };
    let wishes = Arc::new(Wishes::of_rows(&[(span_config_key(&span.start), config.to_stored())]));
    for store in world.stores() {
        store.limit_lead(lead_max);
        store.heed(wishes.clone());
    }
    world.run(Duration::from_secs(5)).await;
    world
}

fn latest(world: &World, node: u32) -> Timestamp {
    world.store(node).ctx.clock.now().latest
}

async fn assert_reads_the_present(world: &World, node: u32, key: &[u8]) {
    for _ in 0..200 {
        let (closed, now) = (closed(world, node, key), latest(world, node));
        assert!(now <= closed && closed < now.plus(200 * MS), "closed at {closed}, and it is {now}");
        world.run(7 * MS).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_quiet_range_closes_ahead_without_raft_messages() {
    let world = closing_ahead(500 * MS).await;
    let raft = || world.network.trace().iter().filter(|line| line.contains("Raft")).count();
    let before = raft();
    assert_reads_the_present(&world, 2, b"\x10a").await;
    assert_eq!(raft(), before);
}

#[tokio::test(start_paused = true)]
async fn both_halves_of_a_split_and_the_next_leaseholder_close_ahead() {
    let world = closing_ahead(500 * MS).await;
    world.until_done(world.store(1).replica(TABLES).unwrap().split(Bytes::from_static(b"\x105"))).await.unwrap();
    world.until_done(world.store(1).transfer_lease(TABLES, NodeId(3))).await.unwrap();
    world.run(300 * MS).await;
    for key in [b"\x101", b"\x10a"] {
        assert_reads_the_present(&world, 2, key).await;
    }
}

/// Whether a follower's closed timestamp passes the end of the lease, once the leader takes its peers for distant.
async fn closes_beyond_the_lease() -> bool {
    let world = closing_ahead(Duration::from_secs(5)).await;
    let leader = world.store(1);
    let mut is_beyond = false;
    for _ in 0..300 {
        [2, 3].into_iter().for_each(|node| leader.ctx.closed.delays.note(NodeId(node), MS, Duration::from_secs(1)));
        world.run(MS).await;
        is_beyond |= closed(&world, 2, b"\x10a") >= leader.replica(TABLES).unwrap().lease().unwrap().expiration;
    }
    is_beyond
}

#[tokio::test(start_paused = true)]
async fn the_feed_closes_only_within_the_lease() {
    assert!(!closes_beyond_the_lease().await);
    let _off = switch_off(&[Control::FeedWithinLease]);
    assert!(closes_beyond_the_lease().await);
}
