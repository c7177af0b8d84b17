//! The metrics of slots and subscriptions. A scrape reads memory only.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::try_join_all;
use parking_lot::Mutex;

use super::reader;
use crate::Streams;
use crate::catalog::kv_micros;
use crate::catalog::replication::all_subscriptions;
use crate::catalog::replication::state::{self, Failures};
use crate::error::Result;

/// The state of logical replication, as one node sees it.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplicationMetrics {
    /// The slots of the cluster.
    pub slots: u64,
    /// Those whose changes this node can no longer read.
    pub lost_slots: u64,
    /// The age of the oldest position among the others.
    pub slot_lag: Duration,
    /// The subscriptions of the cluster that `disable_on_error` has disabled.
    pub stopped_subscriptions: u64,
    /// The time since the publisher's commit of the oldest transaction that this node is applying.
    pub subscription_lag: Duration,
}

/// When the oldest transaction that a subscription is applying committed at the publisher, in microseconds since 2000-01-01 UTC.
pub type OldestUnapplied = Mutex<Option<i64>>;

#[derive(Debug, Default)]
pub struct ReplicationGauges {
    /// The lag of each slot; `None` if it is lost.
    pub(super) slots: Mutex<Vec<Option<Duration>>>,
    stopped_subscriptions: AtomicU64,
    appliers: Mutex<Vec<Weak<OldestUnapplied>>>,
}

impl ReplicationGauges {
    /// The result counts until it is dropped.
    pub fn register_applier(&self) -> Arc<OldestUnapplied> {
        let (oldest, mut appliers) = (Arc::default(), self.appliers.lock());
        appliers.retain(|applier| applier.strong_count() > 0);
        appliers.push(Arc::downgrade(&oldest));
        oldest
    }
}

/// A disabled subscription has no job, so the metrics of jobs do not show its error.
pub(super) async fn count_stopped_subscriptions(streams: &Streams) -> Result<()> {
    async fn has_failed(streams: &Streams, subscription: u32) -> Result<bool> {
        let mut txn = reader(&streams.kv, Some(streams.kv.follower_read_timestamp()));
        Ok(state::read::<Failures>(&mut txn, &subscription.to_be_bytes()).await?.is_some_and(|failures| failures.present.is_some()))
    }
    let all = all_subscriptions(&streams.catalog.latest());
    let disabled = all.iter().filter(|(_, subscription)| !subscription.is_enabled && subscription.disables_on_error);
    let reads: Vec<_> = disabled.map(|(_, subscription)| has_failed(streams, subscription.id)).collect();
    let count = try_join_all(reads).await?.into_iter().map(u64::from).sum();
    streams.gauges.stopped_subscriptions.store(count, Ordering::Relaxed);
    Ok(())
}

impl Streams {
    /// The values that concern the whole cluster are some seconds old.
    pub fn metrics(&self) -> ReplicationMetrics {
        let gauges = &self.gauges;
        let oldest = gauges.appliers.lock().iter().filter_map(|applier| *applier.upgrade()?.lock()).min();
        let lag_micros = oldest.and_then(|commit| u64::try_from(kv_micros(&self.kv).saturating_sub(commit)).ok());
        let slots = gauges.slots.lock();
        ReplicationMetrics {
            slots: slots.len() as u64,
            lost_slots: slots.iter().filter(|lag| lag.is_none()).count() as u64,
            slot_lag: slots.iter().flatten().copied().max().unwrap_or_default(),
            stopped_subscriptions: gauges.stopped_subscriptions.load(Ordering::Relaxed),
            subscription_lag: Duration::from_micros(lag_micros.unwrap_or(0)),
        }
    }
}
