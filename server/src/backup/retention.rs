//! Deletes the archive's files that have expired, unless the timeline is being read.
//!
//! A reader may be a node of another cluster, so its lease is a file in the target. The file holds the instant at which the lease ends.

use std::sync::Arc;
use std::time::Duration;

use meridian_sql::error::{Result, SqlState};
use tokio::time::sleep;

use super::layer::LayerId;
use super::ownership::Ownership;
use super::target::{Target, if_present, read_json, to_json};
use super::time::Millis;
use super::{Cluster, chain, compute};

const LEASE_PREFIX: &str = "reader-";
/// How long the lease of a reader that has died delays deletions.
const LEASE_DURATION: Duration = Duration::from_secs(180);
const LEASE_RENEWED_EVERY: Duration = Duration::from_secs(60);

/// Runs `work` under a lease. A reader that may not write to the target goes on without one.
pub(super) async fn while_reading<T>(cluster: &Cluster, target: &Target, work: impl Future<Output = Result<T>>) -> Result<T> {
    let name = format!("{LEASE_PREFIX}{:016x}", cluster.random());
    if let Err(error) = write_lease(cluster, target, &name).await {
        tracing::debug!(error = error.message, "a backup is read without a lease");
        return work.await;
    }
    let renew = async {
        loop {
            sleep(LEASE_RENEWED_EVERY).await;
            if let Err(error) = write_lease(cluster, target, &name).await {
                tracing::warn!(error = error.message, "the lease on a backup that is being read was not renewed");
            }
        }
    };
    let outcome = tokio::select! {
        biased;
        outcome = work => outcome,
        never = renew => never,
    };
    if let Err(error) = target.log().delete(vec![name]).await {
        tracing::debug!(error = error.message, "the lease on a backup stays until it ends");
    }
    outcome
}

async fn write_lease(cluster: &Cluster, target: &Target, name: &str) -> Result<()> {
    let end = Millis(Millis::before(cluster.kv().now()).0 + LEASE_DURATION.as_millis() as u64);
    target.log().write(name, to_json(&end)?).await
}

/// Whether a reader has a lease. Deletes those that have ended.
pub(super) async fn has_readers(cluster: &Cluster, target: &Target) -> Result<bool> {
    let mut names = if_present(target.log().list().await)?.unwrap_or_default();
    // A name with a dot is a file that is being written.
    names.retain(|name| name.starts_with(LEASE_PREFIX) && !name.contains('.'));
    for name in &names {
        match read_json::<Option<Millis>>(target.log(), name).await {
            Ok(Some(end)) if end.timestamp() > cluster.kv().now() => return Ok(true),
            Err(error) if error.code != SqlState::DATA_CORRUPTED => return Err(error),
            _ => {}
        }
    }
    target.log().delete(names).await.map(|()| false)
}

/// Deletes the archive's files that no instant from `oldest` on needs, those of unfinished layers too. `false`: a reader has delayed that.
pub(super) async fn prune(cluster: &Cluster, target: &Target, oldest: Millis) -> Result<bool> {
    if has_readers(cluster, target).await? {
        return Ok(false);
    }
    let layers = LayerId::list(target).await?;
    let Some(limit) = chain::expired_before(&layers, oldest) else { return Ok(true) };
    let ownership = Arc::new(Ownership::read(target).await?);
    ownership.record_expiry(target, limit).await?;
    // A merged layer has chunks under the names of its inputs.
    let merged_from = layers.iter().filter(|id| id.to >= limit && ownership.is_of_archive(id)).filter_map(|id| id.from).min();
    let mut is_done = delete_before(cluster, target, ownership, limit, merged_from).await?;
    // This timeline covers the whole retention.
    for earlier in target.earlier_timelines().await? {
        let ownership = Arc::new(Ownership::read(&earlier).await?);
        is_done &= delete_before(cluster, &earlier, ownership, Millis(u64::MAX), None).await?;
    }
    Ok(is_done)
}

/// Deletes the archive's layers that end before `limit`, except for pinned ones and the chunks of increments that begin at `kept_from` or later.
async fn delete_before(
    cluster: &Cluster,
    target: &Target,
    ownership: Arc<Ownership>,
    limit: Millis,
    kept_from: Option<Millis>,
) -> Result<bool> {
    let pinned = Arc::new(ownership.pinned(target).await?);
    // The manifests of full backups go first, then those of increments, then chunks: what an interrupted run leaves is whole.
    for store in target.stores().await? {
        let names = if_present(store.list().await)?.unwrap_or_default();
        let (ownership, pinned) = (ownership.clone(), pinned.clone());
        let expired = compute(move || {
            let has_expired = |id: &LayerId| id.to < limit && ownership.is_of_archive(id) && !pinned.iter().any(|pin| pin.contains(id));
            let mut groups: [Vec<String>; 3] = Default::default();
            for name in names {
                let Some((id, is_manifest)) = LayerId::of_file(&name).filter(|(id, _)| has_expired(id)) else { continue };
                match is_manifest {
                    true => groups[usize::from(id.from.is_some())].push(name),
                    false if kept_from.is_some() && id.from >= kept_from => {}
                    false => groups[2].push(name),
                }
            }
            Ok(groups)
        });
        let expired = expired.await?;
        // A listing can take a minute.
        if has_readers(cluster, target).await? {
            return Ok(false);
        }
        for group in expired {
            store.delete(group).await?;
        }
    }
    Ok(true)
}
