//! Owner records of new storage, and the cleanup of ingested rows whose transaction has not committed.
//!
//! ```text
//!   CLUSTER_PREFIX ‖ 'o' ‖ prefix of the storage   →   Owner ‖ the prefixes of its buckets, if it is co-located
//! ```
//! **(Y5) A transaction records itself as the owner before it ingests a row, and commits only if it deletes that very version of the record (C4).**
//! Cleanup changes the record before it clears a row. So storage is either published whole or cleared. `tests/model/src/ingest.rs` is the model.
//!
//! Cleanup waits until the gateway says that the transaction has ended, because a running one reads its rows. It also deletes the span
//! configurations that a table's storage was given before its first file.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use meridian_clock::Timestamp;
use meridian_replication::api::{SystemError, SystemKv};
use meridian_replication::span_config::span_config_key;
use meridian_storage::key::{CLUSTER_PREFIX, INDEX_PREFIX_BYTES};
use meridian_storage::mvcc::AttemptId;
use meridian_storage::{Key, Span};
use serde::{Deserialize, Serialize};

use super::new_storage::TABLE_PREFIX_BYTES;
use crate::api::{Expect, KvError, LoadTarget, TxnOptions};
use crate::attempt;
use crate::coordinator::{Gateway, Txn};
use crate::leaseholder::LOAD_AGE_MAX;
use crate::request::{Request, Response, VersionId};
use crate::router::unexpected;

const RECORDS: &[u8] = &[CLUSTER_PREFIX, b'o'];
const CLEAN_EVERY: Duration = Duration::from_secs(10);
/// A transaction of this age counts as ended while its gateway does not answer.
const UNREACHABLE_AGE_MAX: Duration = Duration::from_secs(24 * 3600);
/// Tries to write a record.
const TRIES_MAX: u32 = 5;
/// Spans of one storage that are cleared at a time.
const SPANS_AT_ONCE: usize = 32;

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Owner {
    Running(AttemptId),
    /// Since when. The record stays until no batch of the load can arrive any more.
    Abandoned(Timestamp),
}

fn malformed(error: postcard::Error) -> KvError {
    KvError::Corruption(format!("the owner record of new storage: {error}"))
}

fn unavailable(error: SystemError) -> KvError {
    KvError::Unavailable(error.0)
}

fn encode(owner: Owner, storage: &LoadTarget) -> Result<Bytes, KvError> {
    let mut value = postcard::to_stdvec(&owner).map_err(malformed)?;
    value.extend(storage.buckets.iter().flatten());
    Ok(value.into())
}

fn decode(key: &Key, value: &[u8]) -> Result<(Owner, LoadTarget), KvError> {
    let (owner, buckets) = postcard::take_from_bytes(value).map_err(malformed)?;
    let buckets = buckets.chunks_exact(INDEX_PREFIX_BYTES).map(Key::copy_from_slice).collect();
    Ok((owner, LoadTarget { prefix: key.slice(RECORDS.len()..), buckets }))
}

/// Deletes the span configurations of a table's storage. Those inside an index's prefix belong to a table that still exists.
async fn delete_span_configs(kv: &dyn SystemKv, prefix: &[u8]) -> Result<(), SystemError> {
    if prefix.len() == TABLE_PREFIX_BYTES {
        for (key, value) in kv.scan(Span::prefix(span_config_key(prefix))).await? {
            kv.compare_and_set(key, Some(value), None).await?;
        }
    }
    Ok(())
}

pub(in crate::coordinator) fn record_key(prefix: &[u8]) -> Key {
    [RECORDS, prefix].concat().into()
}

/// The prefix of the storage, if `key` is that of a record.
pub(in crate::coordinator) fn recorded_prefix(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(RECORDS)
}

impl Gateway {
    /// Writes the record in a transaction of its own, and returns its version.
    pub(in crate::coordinator) async fn record_owner(
        self: &Arc<Self>,
        storage: &LoadTarget,
        owner: AttemptId,
    ) -> Result<VersionId, KvError> {
        let mut txn = Txn::begin(self.clone(), TxnOptions::default());
        loop {
            txn.put(record_key(&storage.prefix), encode(Owner::Running(owner), storage)?, Expect::AsRead)?;
            match txn.commit().await {
                Err(KvError::Retry { .. }) if txn.restarts < TRIES_MAX => txn.restart(),
                // The owner itself has certainly not committed.
                Err(KvError::Ambiguous(why)) => return Err(KvError::Unavailable(why)),
                outcome => return outcome.map(|at| (at, txn.attempt)),
            }
        }
    }

    /// Clears abandoned storage whenever this node leads the records.
    pub(crate) async fn clean_abandoned_storage(self: Arc<Self>, kv: Arc<dyn SystemKv>) {
        let records = Span::prefix(RECORDS);
        loop {
            tokio::time::sleep(CLEAN_EVERY).await;
            if !self.router.leaseholders().serves_rows_in(&records) {
                continue;
            }
            let Ok(found) = kv.scan(records.clone()).await else { continue };
            for (key, value) in found {
                if let Err(error) = self.clean(&*kv, key, value).await {
                    tracing::debug!(%error, "the rows of a failed load are removed later");
                }
            }
        }
    }

    async fn clean(&self, kv: &dyn SystemKv, key: Key, value: Bytes) -> Result<(), KvError> {
        let (owner, storage) = decode(&key, &value)?;
        let now = self.clock.now().latest;
        let replace = async |new| kv.compare_and_set(key.clone(), Some(value.clone()), new).await.map_err(unavailable);
        match owner {
            Owner::Running(owner) => {
                if self.has_ended(owner).await && replace(Some(encode(Owner::Abandoned(now), &storage)?)).await? {
                    self.clear_storage(&storage).await?;
                }
            }
            Owner::Abandoned(since) if now.since(since) > 2 * LOAD_AGE_MAX => {
                self.clear_storage(&storage).await?;
                delete_span_configs(kv, &storage.prefix).await.map_err(unavailable)?;
                replace(None).await?;
            }
            Owner::Abandoned(_) => {}
        }
        Ok(())
    }

    async fn clear_storage(&self, storage: &LoadTarget) -> Result<(), KvError> {
        let mut clears = Vec::with_capacity(1 + storage.buckets.len());
        for span in storage.spans() {
            clears.push(self.clear(span, Timestamp::ZERO));
        }
        futures::stream::iter(clears).buffer_unordered(SPANS_AT_ONCE).try_collect().await
    }

    async fn has_ended(&self, owner: AttemptId) -> bool {
        let is_too_old = || self.clock.now().latest.since(attempt::started(owner)) > UNREACHABLE_AGE_MAX;
        self.router.alive(owner).await.map_or_else(is_too_old, |is_alive| !is_alive)
    }

    /// Removes every version in `span`. No transaction may read there at or above `horizon`.
    pub(crate) async fn clear(&self, span: Span, horizon: Timestamp) -> Result<(), KvError> {
        let mut rest = Some(span);
        while let Some(span) = rest {
            match self.router.ask(&span.start.clone(), &self.router.system_header(), &Request::Clear { span, horizon }).await? {
                Response::Resolved(left) => rest = left,
                other => return Err(unexpected(&other)),
            }
        }
        Ok(())
    }
}
