//! Followers keep the closed timestamp of a quiet range when it wakes without a write.

use super::*;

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
