//! Reading changes under faults, as the backup archive does (B1).
//!
//! One client polls for the versions since its last poll, at any gateway. In the end each period that it has read must hold exactly the versions that the
//! replicas have there, tombstones included.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Entropy, Timestamp};
use meridian_replication::api::RangeHost as _;
use meridian_storage::mvcc::{self, Export, ExportedVersion, Selection};
use meridian_storage::{Key, Reader, Span};
use meridian_txn::Kv;
use meridian_txn::api::KvError;
use rand::Rng as _;
use tokio::time::sleep;

use super::cluster::Cluster;
use super::signal::Watcher;
use super::workload::key;

/// The versions that polling has returned for the timestamps above `after`, up to `until`.
pub struct Period {
    after: Timestamp,
    until: Timestamp,
    versions: Vec<ExportedVersion>,
}

/// Polls until `stop`, and until one poll has succeeded: under faults and a short TTL, all may expire.
pub async fn poll(cluster: Arc<Cluster>, stop: Watcher<bool>) -> Vec<Period> {
    let mut rng = Entropy::seeded(cluster.plan.seed).fork("changes").rng();
    let (mut periods, mut after) = (Vec::new(), None);
    while !stop.get() || periods.is_empty() {
        sleep(Duration::from_millis(rng.random_range(10..300))).await;
        let mut up = cluster.up(rng.random_range(0..cluster.plan.nodes));
        let Some(kv) = up.take() else { continue };
        let until = kv.now();
        let Some(from) = after.replace(until) else { continue };
        if until <= from {
            after = Some(from);
            continue;
        }
        let outcome = tokio::select! {
            biased;
            _ = up.changed() => Err(KvError::Unavailable("the gateway has died".into())),
            outcome = read(&kv, from, until) => outcome,
        };
        match outcome {
            Ok(versions) => periods.push(Period { after: from, until, versions }),
            // Garbage collection has passed the last poll.
            Err(KvError::TimestampOutOfRange(_)) => {}
            Err(_) => after = Some(from),
        }
    }
    periods
}

async fn read(kv: &Kv, after: Timestamp, until: Timestamp) -> Result<Vec<ExportedVersion>, KvError> {
    let (mut versions, mut next) = (Vec::new(), Some(Export::new(Span::prefix(key("")), until, Selection::Changes(after))));
    while let Some(export) = next {
        let page = kv.export(&export).await?;
        versions.extend(mvcc::unpack_versions(page.versions).map_err(|error| KvError::Corruption(error.to_string()))?);
        next = page.rest;
    }
    Ok(versions)
}

/// Compares the periods with what is stored or was collected. All intents must be resolved.
pub fn check(cluster: &Cluster, periods: &[Period]) -> Result<(), String> {
    let mut stored = stored_versions(&*cluster.archive, Span::prefix(key("")))?;
    for (range, process) in cluster.served()? {
        let Some(span) = range.span.intersect(&Span::prefix(key(""))) else { continue };
        stored.extend(stored_versions(&**process.store.engine(), span)?);
    }
    for Period { after, until, versions } in periods {
        let expected: BTreeSet<_> = stored.iter().filter(|version| *after < version.ts && version.ts <= *until).map(content).collect();
        let read: BTreeSet<_> = versions.iter().map(content).collect();
        if let Some((key, ts, _)) = expected.symmetric_difference(&read).next() {
            let fault = if read.len() < expected.len() { "miss" } else { "differ in" };
            return Err(format!("B1: the changes from {after} to {until} {fault} the version of {key:?} at {ts}"));
        }
        if read.len() != versions.len() {
            return Err(format!("B1: the changes from {after} to {until} have a version twice"));
        }
    }
    if periods.is_empty() { Err("no poll for changes has succeeded".into()) } else { Ok(()) }
}

fn content(version: &ExportedVersion) -> (&Key, Timestamp, Option<&[u8]>) {
    (&version.key, version.ts, version.value.as_deref())
}

pub(super) fn stored_versions(disk: &dyn Reader, span: Span) -> Result<Vec<ExportedVersion>, String> {
    let (mut versions, mut next) = (Vec::new(), Some(Export::new(span, Timestamp::MAX, Selection::Newer(Timestamp::ZERO))));
    while let Some(export) = next {
        let page = export.scan(disk).map_err(|error| error.to_string())?;
        versions.extend(mvcc::unpack_versions(page.versions).map_err(|error| error.to_string())?);
        next = page.rest;
    }
    Ok(versions)
}
