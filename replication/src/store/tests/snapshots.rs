//! Snapshots that do not come to their end take nothing of their neighbours along.

use meridian_storage::engine::Space;
use meridian_storage::{Engine, Span};

use super::*;
use crate::store::snapshot::{Mark, clean_up};
use crate::store::{codec, layout};

const TABLES: RangeId = RangeId(3);

#[tokio::test(start_paused = true)]
async fn a_crash_in_the_snapshot_of_a_left_half_spares_the_right_half() {
    let mut world = World::replicated(19, 3).await;
    world.config.snapshot_chunk_bytes = 256;
    world.config.snapshot_bytes_per_second = 2_000;
    for sender in [NodeId(1), NodeId(2)] {
        world.crash(sender);
        world.start(sender);
    }
    world.put("\x10z", "right").await;
    world.run(Duration::from_secs(1)).await;

    // The third node misses a split, and so much of the left half that its snapshot takes seconds.
    world.crash(NodeId(3));
    for i in 0..200 {
        world.put(&format!("\x10{i:03}"), "left").await;
    }
    let (holder, _) = world.await_lease(TABLES, None).await;
    let whole = world.store(holder.0).replica(TABLES).unwrap();
    world.until_done(whole.split(Bytes::from_static(b"\x10y"))).await.unwrap();
    world.run(Duration::from_secs(2)).await;
    world.start(NodeId(3));
    let right_is_in_place = |store: &Store| store.replica_for_key(b"\x10z").is_some_and(|replica| replica.range_id() != TABLES);
    for _ in 0..20_000 {
        if right_is_in_place(world.store(3)) {
            break;
        }
        world.run(MS).await;
    }
    assert!(right_is_in_place(world.store(3)) && world.store(3).replica(TABLES).is_none(), "the snapshots came in another order");

    world.crash(NodeId(3));
    world.start(NodeId(3));
    assert_eq!(world.get(3, "\x10z").as_deref(), Some("right"));
    assert_eq!(world.get(3, "\x10000"), None);
    world.run(Duration::from_secs(30)).await;
    assert_eq!(world.get(3, "\x10199").as_deref(), Some("left"));
}

#[tokio::test(start_paused = true)]
async fn a_mark_that_names_the_keys_of_a_complete_replica_leaves_them() {
    let mut world = World::new(20);
    for key in ["\x10a", "\x10m", "\x10z"] {
        world.put(key, "v").await;
    }
    for border in [b"\x10y", b"\x10l"] {
        let left = world.store(1).replica(TABLES).unwrap();
        world.until_done(left.split(Bytes::from_static(border))).await.unwrap();
    }
    let last = world.store(1).replica_for_key(b"\x10z").unwrap().range_id();
    let engine = world.nodes[&NodeId(1)].engine.clone();
    let mut batch = Batch::new();
    for range in [TABLES, last] {
        batch.delete(Space::Meta, layout::record_key(range));
    }
    batch.put(Space::Meta, layout::incoming_key(TABLES), codec::to_bytes(&Mark { spans: vec![Span::prefix(&b"\x10"[..])] }));
    engine.apply(&batch).unwrap();

    clean_up(&*engine).unwrap();
    assert_eq!(["\x10a", "\x10m", "\x10z"].map(|key| world.get(1, key).is_some()), [false, true, false]);
}

/// In simulated time, so it counts round trips and not the machine's speed.
#[tokio::test(start_paused = true)]
async fn distance_does_not_limit_the_rate_of_a_snapshot() {
    const MIB: u64 = 16;
    let mut world = World::new(21);
    let engine = MemoryEngine::new();
    Store::initialise(&engine, NodeId(2), CLUSTER).unwrap();
    world.add(NodeId(2), engine);
    let mut batch = Batch::new();
    for row in 0..MIB * 16 {
        let mut noise = vec![0_u8; 64 << 10];
        world.rng.fill(&mut noise[..]);
        mvcc::put_version(&mut batch, format!("\x10{row:04}").as_bytes(), Timestamp::from_raw(1), AttemptId(1), Some(&noise));
    }
    world.nodes[&NodeId(1)].engine.apply(&batch).unwrap();
    for (from, to) in [(1, 2), (2, 1)] {
        world.network.set_delay(NodeId(from), NodeId(to), 95 * MS, Duration::ZERO);
    }
    world.run(Duration::from_secs(1)).await;
    let (store, began) = (world.store(1).clone(), tokio::time::Instant::now());
    world.until_done(store.change_replicas(TABLES, Some(NodeId(2)), None)).await.unwrap();
    let at_the_rate = Duration::from_secs_f64((MIB << 20) as f64 / world.config.snapshot_bytes_per_second as f64);
    // One piece a round trip would take six seconds.
    assert!((at_the_rate..at_the_rate + 12 * 190 * MS).contains(&began.elapsed()), "{:?}", began.elapsed());
    assert!(mvcc::get(&*world.nodes[&NodeId(2)].engine, b"\x100255", Timestamp::MAX).unwrap().is_some());
}
