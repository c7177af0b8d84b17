//! Stalled and slow disks: leases move if that helps, and stay otherwise.

use std::sync::atomic::Ordering;

use super::*;
use crate::store::closed_record::{self, ClosedAt, ClosedRecord};
use crate::store::layout::StoreKey;

const TABLES: RangeId = RangeId(3);
const SECOND: Duration = Duration::from_secs(1);

/// Three monitored nodes, of which the first holds all leases.
async fn monitored(seed: u64) -> World {
    let mut world = World::replicated(seed, 3).await;
    world.stores().iter().for_each(|store| store.monitor_disk());
    world.put("\x10a", "1").await;
    world.run(SECOND).await;
    world
}

fn set_sync_time(world: &World, node: u32, time: Duration) {
    world.nodes[&NodeId(node)].sync_micros.store(time.as_micros() as u64, Ordering::Relaxed);
}

fn leases(world: &World, node: u32) -> usize {
    world.store(node).leaseholder_ranges().len()
}

#[tokio::test(start_paused = true)]
async fn leases_leave_an_impaired_disk_and_may_return_after_its_recovery() {
    for (seed, sync_time) in [(1, 700 * MS), (2, 8 * SECOND)] {
        let mut world = monitored(seed).await;
        set_sync_time(&world, 1, sync_time);
        let begun = tokio::time::Instant::now();
        world.put("\x10a", "2").await;
        world.run((5 * SECOND).checked_sub(begun.elapsed()).expect("the write took too long")).await;
        assert_eq!((leases(&world, 1), leases(&world, 2) + leases(&world, 3)), (0, 3), "{sync_time:?}");
        let holder = world.store(world.leaseholder(TABLES).unwrap().0.0).clone();
        assert!(world.until_done(holder.transfer_lease(TABLES, NodeId(1))).await.is_err());

        set_sync_time(&world, 1, 2 * MS);
        world.run(10 * SECOND).await;
        assert!(!world.store(1).has_impaired_disk(NodeId(1)));
        world.until_done(holder.transfer_lease(TABLES, NodeId(1))).await.unwrap();
        world.put("\x10a", "3").await;
    }
}

#[tokio::test(start_paused = true)]
async fn leases_stay_when_all_disks_are_slow() {
    let mut world = monitored(3).await;
    let term = world.leaseholder(TABLES).unwrap().1.term;
    (1..=3).for_each(|node| set_sync_time(&world, node, 400 * MS));
    for _ in 0..15 {
        world.put("\x10a", "2").await;
        assert!(world.stores().iter().all(|store| !store.has_impaired_disk(store.node())));
    }
    assert_eq!(world.leaseholder(TABLES).unwrap().1.term, term);
}

#[tokio::test(start_paused = true)]
async fn a_slow_leader_stays_when_the_quorum_needs_it() {
    let mut world = monitored(4).await;
    let term = world.leaseholder(TABLES).unwrap().1.term;
    world.crash(NodeId(3));
    set_sync_time(&world, 1, 700 * MS);
    for _ in 0..8 {
        world.put("\x10a", "2").await;
    }
    assert!(world.store(2).has_impaired_disk(NodeId(1)));
    assert_eq!(world.leaseholder(TABLES).unwrap().1.term, term);
}

#[tokio::test(start_paused = true)]
async fn probes_of_a_slow_disk_leave_the_record_of_closed_timestamps() {
    let world = monitored(4).await;
    world.run(10 * SECOND).await;
    // A node stores the record with its time mark, which these clocks do not have.
    for store in world.stores() {
        let replica = store.ctx.map.read().all().find(|handle| handle.range_id() == TABLES).unwrap().replica_id();
        let record = ClosedRecord::from([(TABLES, ClosedAt { replica, index: 1, closed: meridian_clock::Timestamp::ZERO })]);
        let mut batch = meridian_storage::engine::Batch::new();
        batch.put(meridian_storage::engine::Space::Log, StoreKey::ClosedTimestamps.key(), crate::store::codec::to_bytes(&record));
        store.ctx.engine.append(&batch).unwrap();
    }
    set_sync_time(&world, 3, 400 * MS);
    for _ in 0..60 {
        world.run(100 * MS).await;
        for (id, node) in &world.nodes {
            assert!(closed_record::read(&*node.engine).unwrap().contains_key(&TABLES), "{id} has no record");
        }
    }
}
