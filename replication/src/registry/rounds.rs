//! What the registry does again and again: heartbeats, and the reading of records. Both end with the registry.

use std::sync::Weak;
use std::time::Duration;

use meridian_clock::Rng;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::FULL_MESH_NODES;
use meridian_storage::Version;
use meridian_storage::key::KEY_MIN;
use rand::Rng as _;
use tokio::time::{Instant, sleep, timeout};

use super::overlay::{Changes, Load, Reason};
use super::records::{Gossip, Knowledge, NodeRecord, Said};
use super::table::Table;
use super::{Health, Registry, RegistryError, RegistryOptions};
use crate::api::NodeId;

/// Urgent heartbeats keep this distance.
const HEARTBEAT_PAUSE_MIN: Duration = Duration::from_millis(100);
/// Beyond this many nodes, each polls the cluster's state less often, so that the rate at its leaseholder stays the same.
const POLLING_NODES: f64 = 32.0;

pub(super) fn jittered(pause: Duration, rng: &mut Rng) -> Duration {
    pause.mul_f64(rng.random_range(0.75..1.25))
}

/// Tells the other nodes that this one is alive, and notices those that have fallen silent.
pub(super) async fn heartbeats(registry: Weak<Registry>, interval: Duration, mut rng: Rng) {
    let Some(urgent) = registry.upgrade().map(|registry| registry.heartbeat_now.clone()) else { return };
    let (mut healths, mut is_first) = (Vec::new(), true);
    loop {
        {
            let Some(registry) = registry.upgrade() else { return };
            registry.heartbeat(std::mem::take(&mut is_first));
            let now = registry.healths();
            if now != healths {
                registry.changes.send_modify(|_| {});
                healths = now;
            }
        }
        let began = Instant::now();
        if timeout(jittered(interval, &mut rng), urgent.notified()).await.is_ok() {
            sleep(HEARTBEAT_PAUSE_MIN.saturating_sub(began.elapsed())).await;
        }
    }
}

/// Registers, then reads the records of all nodes again and again; asks the join addresses when nobody is heard.
pub(super) async fn refreshes(registry: Weak<Registry>, options: RegistryOptions, mut rng: Rng) {
    let mut registered = false;
    let Some(look) = registry.upgrade().map(|registry| registry.look.clone()) else { return };
    loop {
        let period = {
            let Some(registry) = registry.upgrade() else { return };
            if let Some(why) = registry.among_strangers().await {
                registry.stop_serving(why);
            }
            if !registered {
                let outcome = registry.enrol().await;
                registered = outcome.is_ok();
                registry.heed(outcome);
            }
            if registered {
                registry.heed(registry.refresh().await);
            }
            if !registry.version().allows(Version::OLDEST_SERVED) {
                // Clients wait for the rise.
                options.retry
            } else if registry.keeps_copysets() {
                options.refresh
            } else {
                registry.poll_period(options.refresh)
            }
        };
        let pause = jittered(if registered { period } else { options.retry }, &mut rng);
        tokio::select! {
            biased;
            () = look.notified(), if registered => {}
            () = sleep(pause) => {}
        }
    }
}

impl Registry {
    fn heed(&self, outcome: Result<(), RegistryError>) {
        match outcome {
            Ok(()) => {}
            Err(RegistryError::Removed(_)) => self.stand_down(),
            Err(error @ RegistryError::OtherCluster { .. }) => tracing::error!("{error}"),
            Err(error) => tracing::debug!("registry: {error}"),
        }
    }

    async fn enrol(&self) -> Result<(), RegistryError> {
        self.register().await?;
        self.settle_version().await
    }

    async fn refresh(&self) -> Result<(), RegistryError> {
        let members = self.members().await?;
        self.note_duties(members.iter().map(|(record, abilities)| (record.id, abilities.duty)));
        let records: Vec<NodeRecord> = members.iter().map(|(record, _)| record.clone()).collect();
        self.learn(Knowledge { records: records.clone(), first_range: None })?;
        self.refresh_copysets(&records).await?;
        self.tend_upgrade(&members).await
    }

    /// The pause between two polls of cluster state whose changes are also announced. `base`: that of a small cluster.
    pub(crate) fn poll_period(&self, base: Duration) -> Duration {
        let factor = self.table.lock().members().count() as f64 / POLLING_NODES;
        if factor > 1.0 { base.mul_f64(factor) } else { base }
    }

    fn healths(&self) -> Vec<(NodeId, Health)> {
        let (table, now) = (self.table.lock(), Instant::now());
        table.records().map(|record| (record.id, self.health_in(&table, record.id, now))).collect()
    }

    /// `is_first`: all nodes are to hear of this process at once.
    fn heartbeat(&self, is_first: bool) {
        if let Some(replica) = self.host.get().and_then(|host| host.replica_for_key(KEY_MIN)) {
            self.publish_first_range(&replica.descriptor());
        }
        let us = self.transport.local();
        let (mut said, receivers) = {
            let mut table = self.table.lock();
            let Some(record) = table.record(us).cloned() else { return };
            let first_generation = table.first_range().map_or(0, |first| first.generation);
            let ((held, requests), usage) = (*self.own_load.lock(), table.usage(us));
            let gossip = Gossip::Heartbeat { record, load: held, digest: table.digest(), first_generation };
            let receivers = self.receivers(&mut table, Load { held, requests, usage: usage.clone() }, is_first);
            (Said { gossip, requests, usage, changes: None }, receivers)
        };
        for (peer, changes) in receivers {
            said.changes = changes;
            self.tell(peer, said.encode());
        }
    }

    /// The nodes that get a heartbeat now: all, or the neighbours in the overlay.
    fn receivers(&self, table: &mut Table, load: Load, is_first: bool) -> Vec<(NodeId, Option<Changes>)> {
        let (us, now) = (self.transport.local(), Instant::now());
        let others: Vec<NodeId> = table.members().filter(|node| *node != us).collect();
        if others.len() < FULL_MESH_NODES.get() || !self.version().allows(Version::LARGE_CLUSTERS) || Control::StatusOverlay.is_off() {
            table.set_reachable(&Default::default(), now);
            return others.into_iter().map(|node| (node, None)).collect();
        }
        let mut overlay = self.overlay.lock();
        overlay.publish(load, now);
        table.set_reachable(&overlay.reachable(), now);
        let members: Vec<_> = others.iter().map(|node| (*node, self.health_in(table, *node, now) == Health::Live)).collect();
        let announcements: Vec<_> =
            others.iter().filter(|_| is_first).map(|node| (*node, overlay.no_changes(*node, Reason::Announcement))).collect();
        announcements.into_iter().chain(overlay.heartbeats(&members, now)).map(|(node, changes)| (node, Some(changes))).collect()
    }
}
