//! What a leaseholder must refuse because it cannot know the answer.

use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_storage::memory::MemoryEngine;

use super::*;
use crate::api::{LockStrength, LockWait, Locking};
use crate::request::PointGet;
use crate::{Config, Kv, solo};

fn start() -> (Arc<Kv>, Arc<solo::Cluster>) {
    let clock = Clock::new(Arc::new(SimulatedClock::new(Instant::now(), 1_750_000_000_000_000_000))).unwrap();
    solo::start_with_host(Arc::new(MemoryEngine::new()), clock, &Entropy::seeded(7), TaskGroup::new(), Config::default())
}

fn header(node: &Kv, attempt: u128) -> Header {
    Header::new(mvcc::AttemptId(attempt), node.gateway.clock.now().latest)
}

/// A coordinator that took it for all that there is would have the record go, and whoever meets the intents elsewhere would abort a committed load.
#[tokio::test(start_paused = true)]
async fn nothing_is_said_of_intents_beyond_the_range() {
    let (node, _cluster) = start();
    node.split_at(Key::from("m")).await.unwrap();
    let leaseholders = node.gateway.router.leaseholders();
    let (left, header) = (leaseholders.serving(b"k").unwrap(), header(&node, 77));
    for (start, end, served) in [("k", "l", true), ("k", "n", false), ("n", "o", false)] {
        let span = Span { start: Key::from(start), end: Key::from(end) };
        match leaseholders.execute(&left, &header, &Request::ResolveSpan { target: header.attempt, at: None, span }).await {
            Ok(Response::Resolved(None)) => assert!(served, "{start} to {end}"),
            Err(Refusal::Mismatch(_)) => assert!(!served, "{start} to {end}"),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn what_is_read_while_a_replica_goes_is_not_told() {
    let (node, cluster) = start();
    let leaseholders = node.gateway.router.leaseholders();
    let (state, header) = (leaseholders.serving(b"k").unwrap(), header(&node, 77));
    let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });
    let get = |lock| Request::Get { gets: vec![PointGet { key: Key::from("k"), lock }] };
    let requests = [
        get(None),
        get(lock),
        Request::Validate { reads: Default::default(), at: header.read_ts },
        Request::Resolve { target: header.attempt, at: None, keys: vec![Key::from("k")] },
        Request::ResolveSpan { target: header.attempt, at: None, span: Span::point(Key::from("k")) },
    ];
    for request in &requests {
        leaseholders.execute(&state, &header, request).await.unwrap();
    }
    cluster.claim_removals();
    for request in &requests {
        let answer = leaseholders.execute(&state, &header, request).await;
        assert!(matches!(answer, Err(Refusal::NotLeaseholder(_))), "{request:?}: {answer:?}");
    }
    assert!(leaseholders.try_point(&state, &header, &PointGet { key: Key::from("k"), lock: None }).is_err());
}
