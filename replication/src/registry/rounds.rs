//! What the registry does again and again: heartbeats, and the reading of records. Both end with the registry.

use std::sync::Weak;
use std::time::Duration;

use meridian_clock::Rng;
use meridian_storage::key::KEY_MIN;
use rand::Rng as _;

use super::records::{Gossip, Knowledge, Said};
use super::{Registry, RegistryError, RegistryOptions};

pub(super) fn jittered(pause: Duration, rng: &mut Rng) -> Duration {
    pause.mul_f64(rng.random_range(0.75..1.25))
}

/// Tells the other nodes that this one is alive, and notices those that have fallen silent.
pub(super) async fn heartbeats(registry: Weak<Registry>, interval: Duration, mut rng: Rng) {
    let mut healths = Vec::new();
    loop {
        {
            let Some(registry) = registry.upgrade() else { return };
            registry.heartbeat();
            let now: Vec<_> = registry.statuses().into_iter().map(|status| (status.id, status.health)).collect();
            if now != healths {
                registry.changes.send_modify(|_| {});
                healths = now;
            }
        }
        tokio::time::sleep(jittered(interval, &mut rng)).await;
    }
}

/// Registers, then reads the records of all nodes again and again; asks the join addresses when nobody is heard.
pub(super) async fn refreshes(registry: Weak<Registry>, options: RegistryOptions, mut rng: Rng) {
    let mut registered = false;
    let Some(look) = registry.upgrade().map(|registry| registry.look.clone()) else { return };
    loop {
        {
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
        }
        let pause = jittered(if registered { options.refresh } else { options.retry }, &mut rng);
        tokio::select! {
            biased;
            () = look.notified(), if registered => {}
            () = tokio::time::sleep(pause) => {}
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
        let records = members.iter().map(|(record, _)| record.clone()).collect();
        self.learn(Knowledge { records, first_range: None })?;
        self.tend_upgrade(&members).await
    }

    fn heartbeat(&self) {
        if let Some(replica) = self.host.get().and_then(|host| host.replica_for_key(KEY_MIN)) {
            self.publish_first_range(&replica.descriptor());
        }
        let us = self.transport.local();
        let (message, peers) = {
            let table = self.table.lock();
            let Some(record) = table.record(us).cloned() else { return };
            let first_generation = table.first_range().map_or(0, |first| first.generation);
            let (load, requests) = *self.own_load.lock();
            let gossip = Gossip::Heartbeat { record, load, digest: table.digest(), first_generation };
            (
                Said { gossip, requests, usage: table.usage(us) }.encode(),
                table.records().filter(|r| r.id != us && !r.removed).map(|r| r.id).collect::<Vec<_>>(),
            )
        };
        for peer in peers {
            self.tell(peer, message.clone());
        }
    }
}
