//! Ingesting rows under faults, as a restore does (B2).
//!
//! One client sends overlapping batches, at any gateway, and repeats each until it succeeds. In the end each key must have one version: its first value.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Entropy;
use meridian_replication::api::RangeHost as _;
use meridian_storage::{Key, Span};
use rand::Rng as _;
use tokio::time::sleep;

use super::changes::stored_versions;
use super::cluster::Cluster;
use super::signal::Watcher;

/// Beyond the keys of the transactions, whose history explains every version there.
const PREFIX: &str = "\x11ingest/";
/// A batch chooses among this many keys. The next batch shares all but one of them.
const WINDOW: usize = 8;

fn key(number: usize) -> Key {
    Key::from(format!("{PREFIX}{number:06}"))
}

/// Ingests until `stop`. Returns the first value of each key.
pub async fn run(cluster: Arc<Cluster>, stop: Watcher<bool>) -> BTreeMap<Key, Bytes> {
    let (mut rng, mut first_values) = (Entropy::seeded(cluster.plan.seed).fork("ingest").rng(), BTreeMap::new());
    for batch in (0..).take_while(|_| !stop.get()) {
        let value = Bytes::from(batch.to_string());
        let entries: Vec<_> = (batch..batch + WINDOW).filter(|_| rng.random()).map(|number| (key(number), Some(value.clone()))).collect();
        let mut is_done = false;
        while !is_done {
            sleep(Duration::from_millis(rng.random_range(10..300))).await;
            let (mut up, splits) = (cluster.up(rng.random_range(0..cluster.plan.nodes)), rng.random_ratio(1, 20));
            let Some(kv) = up.take() else { continue };
            let split = async { splits && kv.split_at(key(batch + WINDOW / 2)).await.is_ok() };
            is_done = tokio::select! {
                biased;
                _ = up.changed() => false,
                (outcome, _) = futures::future::join(kv.ingest(&entries), split) => outcome.is_ok(),
            };
        }
        entries.into_iter().for_each(|(key, _)| _ = first_values.entry(key).or_insert_with(|| value.clone()));
    }
    first_values
}

/// Compares the first values with what is stored.
pub fn check(cluster: &Cluster, mut first_values: BTreeMap<Key, Bytes>) -> Result<(), String> {
    for (range, process) in cluster.served()? {
        let Some(span) = range.span.intersect(&Span::prefix(Key::from(PREFIX))) else { continue };
        for version in stored_versions(&**process.store.engine(), span)? {
            if first_values.remove(&version.key) != version.value {
                return Err(format!("B2: {:?} has the version {:?}, which is not its first", version.key, version.value));
            }
        }
    }
    first_values.keys().next().map_or(Ok(()), |key| Err(format!("B2: the ingested key {key:?} is lost")))
}
