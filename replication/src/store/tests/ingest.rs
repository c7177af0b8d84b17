//! Ingested rows are durable ahead of the applied position (Y1). A replay ends in the right state all the same.

use meridian_clock::controls::{Control, switch_off};
use meridian_storage::{Engine, Span};

use super::*;

const TABLES: RangeId = RangeId(3);
const SECOND: Duration = Duration::from_secs(1);

impl World {
    async fn ingest(&mut self, key: &str, value: &str) {
        let range = self.store(1).replica_for_key(key.as_bytes()).unwrap().range_id();
        let (command, (holder, _)) = (self.command(key, value), self.await_lease(range, None).await);
        let replica = self.store(holder.0).replica(range).unwrap();
        self.until_done(replica.propose_ingest(&replica.lease().unwrap(), command)).await.unwrap();
    }

    fn ingested_bytes(&self, node: u32) -> u64 {
        self.nodes[&NodeId(node)].engine.counters().into_iter().find(|(name, _)| *name == "ingested_bytes_total").unwrap().1
    }

    /// Kills a node, whose disk keeps only what was durable.
    fn lose_unflushed(&mut self, node: u32) {
        let engine = Arc::new(self.nodes[&NodeId(node)].engine.crash_losing_all());
        self.crash(NodeId(node));
        self.nodes.get_mut(&NodeId(node)).unwrap().engine = engine;
    }
}

#[tokio::test(start_paused = true)]
async fn a_replay_across_a_clear_and_a_split_ends_in_the_same_state() {
    for seed in 0..6 {
        let mut world = World::replicated(seed, 3).await;
        world.ingest("\x10a", "cleared").await;
        let (mut clear, request, whole) = (Batch::new(), world.request(), world.store(1).replica(TABLES).unwrap());
        mvcc::clear(&mut clear, &Span::new("\x10a", "\x10m"));
        world.until_done(whole.propose(&whole.lease().unwrap(), Command { request, closed: Timestamp::ZERO, batch: clear })).await.unwrap();
        world.ingest("\x10b", "kept").await;
        world.ingest("\x10y", "older").await;
        if seed % 2 == 0 {
            world.until_done(whole.split(Bytes::from_static(b"\x10x"))).await.unwrap();
        }
        world.ingest("\x10y", "newer").await;
        assert!(world.ingested_bytes(1) > 0);
        world.lose_unflushed(1);
        world.crash(NodeId(2));
        (1..=2).for_each(|node| world.start(NodeId(node)));
        world.run(8 * SECOND).await;
        for node in 1..=3 {
            assert_eq!(["\x10a", "\x10b", "\x10y"].map(|key| world.get(node, key)), [None, Some("kept".into()), Some("newer".into())]);
        }
    }
}

/// Whether a node still has rows of a snapshot that its crash has interrupted.
async fn keeps_rows_of_an_unfinished_snapshot() -> bool {
    let mut world = World::new(7);
    world.config =
        StoreConfig { snapshot_chunk_bytes: 64, snapshot_bytes_per_second: 2_000, flush_interval: 600 * SECOND, ..world.config.clone() };
    world.crash(NodeId(1));
    world.start(NodeId(1));
    for row in 0..100 {
        world.put(&format!("\x10{row:03}"), "row").await;
    }
    let engine = MemoryEngine::new();
    Store::initialise(&engine, NodeId(2), CLUSTER).unwrap();
    world.add(NodeId(2), engine);
    let store = world.store(1).clone();
    tokio::spawn(async move { store.change_replicas(TABLES, Some(NodeId(2)), None).await });
    for _ in 0..20_000 {
        if world.ingested_bytes(2) == 0 {
            world.run(MS).await;
        }
    }
    world.lose_unflushed(2);
    assert!(world.get(2, "\x10000").is_some() && world.get(2, "\x10099").is_none());
    world.start(NodeId(2));
    world.get(2, "\x10000").is_some()
}

#[tokio::test(start_paused = true)]
async fn the_files_of_an_unfinished_snapshot_are_removed() {
    assert!(!keeps_rows_of_an_unfinished_snapshot().await);
    let _off = switch_off(&[Control::FlushBeforeIngest]);
    assert!(keeps_rows_of_an_unfinished_snapshot().await);
}
