//! Background checks that log what an operator must know: a lost majority, an advertised address that other nodes cannot reach, and a
//! cluster version that is too old for SQL.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use meridian_replication::api::{NodeId, RangeDescriptor, RangeHost as _};
use meridian_replication::registry::Health;
use meridian_storage::Version;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::node::Node;

/// The pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// A problem that lasts is logged again after this long.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);
/// How often a thread outside the runtime wakes it.
const WAKE_INTERVAL: Duration = Duration::from_millis(100);

/// Starts the checks. They end with the node.
pub(super) fn start(node: &Arc<Node>, has_peers: bool) -> Result<()> {
    if has_peers {
        node.tasks.spawn(watch_majority(node.clone()));
        node.tasks.spawn(watch_advertised_address(node.clone()));
    }
    keep_runtime_awake(node)
}

/// A runtime thread that blocks in a stalled sync may be the only one that polls timers and sockets, while all others sleep. Spawning a task wakes one of
/// those, and it takes the polling over.
fn keep_runtime_awake(node: &Arc<Node>) -> Result<()> {
    let (runtime, node) = (tokio::runtime::Handle::current(), Arc::downgrade(node));
    let wake = move || {
        while node.strong_count() > 0 {
            drop(runtime.spawn(async {}));
            std::thread::sleep(WAKE_INTERVAL);
        }
    };
    std::thread::Builder::new().name("runtime-waker".into()).spawn(wake).context("starting the thread that wakes the runtime")?;
    Ok(())
}

/// Describes the ranges with a replica on this node that have no live majority, if there are any.
pub(super) fn lost_majority(node: &Node) -> Option<String> {
    let silent: BTreeSet<NodeId> = node.registry.statuses().iter().filter(|peer| peer.health != Health::Live).map(|peer| peer.id).collect();
    if silent.is_empty() {
        return None;
    }
    let (mut lost, mut missing) = (0, BTreeSet::new());
    let mut count = |range: &RangeDescriptor| {
        let voters = range.replicas.iter().filter(|replica| replica.role.votes()).map(|replica| replica.node);
        let down = voters.clone().filter(|voter| silent.contains(voter));
        if down.clone().count() * 2 >= voters.count() {
            lost += 1;
            missing.extend(down);
        }
    };
    let replicas = node.store.replicas();
    replicas.iter().for_each(|replica| count(&replica.descriptor()));
    let missing: Vec<String> = missing.iter().map(ToString::to_string).collect();
    (lost > 0)
        .then(|| format!("the majority is lost for {lost} of this node's {} ranges: no answer from {}", replicas.len(), missing.join(", ")))
}

async fn watch_majority(node: Arc<Node>) {
    let mut problem = Problem::default();
    loop {
        sleep(CHECK_INTERVAL).await;
        match lost_majority(&node) {
            Some(why) if problem.record() => tracing::error!("{why}"),
            None if problem.clear() => tracing::info!("every range of this node has a majority again"),
            _ => {}
        }
    }
}

async fn watch_advertised_address(node: Arc<Node>) {
    let mut problem = Problem::default();
    loop {
        sleep(CHECK_INTERVAL).await;
        match node.registry.check_advertised_address().await {
            Some(why) if problem.record() => tracing::warn!("{why}. Check --advertise, --rpc-listen and the firewall"),
            None if problem.clear() => tracing::info!("the advertised address shows no problem any more"),
            _ => {}
        }
    }
}

/// Tells the log and the readiness check why the node serves no SQL yet. Never returns. A node that joins learns its cluster's version before the first
/// report.
pub(super) async fn report_old_version(node: &Node, not_ready: &Mutex<Option<String>>) {
    let mut problem = Problem::default();
    loop {
        sleep(CHECK_INTERVAL / 2).await;
        let blockers = match timeout(CHECK_INTERVAL / 2, node.registry.upgrade_blockers()).await {
            Ok(Ok(blockers)) => blockers,
            _ => lost_majority(node).into_iter().collect(),
        };
        let summary = format!(
            "the cluster is at version {}, and SQL needs version {}, which comes as soon as all nodes run this release: start them all with it, or go \
             back to the old binary and upgrade them one by one to release 1b254b77 first",
            node.registry.version().get(),
            Version::OLDEST_SERVED
        );
        let why = [vec![summary], blockers].concat().join("; ");
        if problem.record() {
            tracing::warn!("{why}");
        }
        *not_ready.lock() = Some(why);
    }
}

/// Decides when a problem is logged: when two checks in a row have found it, and then at intervals.
#[derive(Default)]
struct Problem {
    found: bool,
    logged: Option<Instant>,
}

impl Problem {
    /// Records that a check has found the problem. Returns whether to log it now.
    fn record(&mut self) -> bool {
        let due = std::mem::replace(&mut self.found, true) && self.logged.is_none_or(|at| at.elapsed() >= REPEAT_INTERVAL);
        if due {
            self.logged = Some(Instant::now());
        }
        due
    }

    /// Records that the problem is absent. Returns whether it had been logged.
    fn clear(&mut self) -> bool {
        std::mem::take(self).logged.is_some()
    }
}
