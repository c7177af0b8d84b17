//! Loads a transaction's new storage with versions instead of intents, so that each row is written once. From cluster version 10.
//!
//! ```text
//!   begin    the owner record, in a transaction of its own                        (Y5, `storage_owners`)
//!   rows     sorted batches, a few at a time; each replica ingests a file         (Y2, Y4, `leaseholder::bulk::ingest`)
//!   finish   from here on the transaction reads the rows                          (Y3, `new_storage`)
//!   commit   publishes the storage in the catalog, and deletes the owner record
//! ```
//! Co-located storage has a span in each bucket, between the rows of other tables. A request latches everything between its first and its last key,
//! so it carries the rows of one bucket only.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use meridian_clock::Timestamp;
use meridian_clock::memory::Charge;
use meridian_clock::thresholds::INGEST_RANGE_BYTES;
use meridian_storage::key::{bucket_of, separator};
use meridian_storage::mvcc::AttemptId;
use meridian_storage::{Key, Span, Version};
use tokio::sync::oneshot;

use super::new_storage::{Load, without_bucket};
use crate::api::{Expect, KvError, LoadTarget};
use crate::coordinator::{Gateway, Txn, check_size, loads::storage_owners, next_attempt, snapshot};
use crate::request::{Header, Request, Response};
use crate::router::{Backoff, SendError, unexpected};

/// Batches in flight while the statement fills the next one.
const BATCHES_IN_FLIGHT: usize = 2;
/// Requests of one batch that are in flight at a time.
const REQUESTS_AT_ONCE: usize = 64;
/// The first version whose cleanup finds the rows of a failed load in buckets.
const CO_LOCATED_LOADS: Version = Version::EXACT_BULK_LOCKS;

/// The batches of a running load. Dropping them ends their retries.
pub(in crate::coordinator) struct Batches {
    in_flight: VecDeque<oneshot::Receiver<Result<Timestamp, KvError>>>,
    /// What the load has sent to its present range.
    range_bytes: usize,
    /// The load has split that range off, so it holds no other storage.
    has_own_range: bool,
    failure: Option<KvError>,
}

fn not_running() -> KvError {
    KvError::Internal("no load is running in this storage".into())
}

impl Txn {
    /// Whether new storage can be loaded without intents: it has not been read or written, and no newer savepoint is open.
    pub(in crate::coordinator) fn can_ingest(&self, target: &LoadTarget) -> bool {
        let is_unused = self.new_storage.unread.get(&target.prefix).is_some_and(|declared| *declared >= self.buffer.last_savepoint());
        let version = if target.buckets.is_empty() { Version::LARGE_CLUSTERS } else { CO_LOCATED_LOADS };
        is_unused && self.gateway.router.all_know(version) && !target.spans().any(|span| self.has_written_in(&span))
    }

    pub(in crate::coordinator) async fn begin_load(&mut self, target: &LoadTarget) -> Result<(), KvError> {
        self.check_open()?;
        let prefix = &target.prefix;
        if !self.can_ingest(target) {
            return Err(KvError::Internal("this storage cannot be ingested".into()));
        }
        self.new_storage.unread.remove(prefix);
        // It commits like any large transaction, whose validation readers cannot outrun.
        self.spilling(prefix);
        let (gateway, record) = (self.gateway.clone(), storage_owners::record_key(prefix));
        self.also_waited(gateway.router.distance_of(&record));
        let owner = gateway.record_owner(target, self.attempt).await?;
        self.write(record, None, Expect::AsRead)?;
        let batches = Batches { in_flight: VecDeque::new(), range_bytes: 0, has_own_range: false, failure: None };
        self.new_storage
            .loads
            .insert(prefix.clone(), Load { seq: self.buffer.next_seq(), owner, highest: owner.0, batches: Some(batches) });
        Ok(())
    }

    pub(in crate::coordinator) async fn load_batch(&mut self, prefix: &Key, rows: Vec<(Key, Bytes)>) -> Result<(), KvError> {
        let sizes = || rows.iter().map(|(key, value)| key.len() + value.len());
        sizes().try_for_each(check_size)?;
        let (Some((first, _)), Some((last, _)), bytes) = (rows.first(), rows.last(), sizes().sum::<usize>()) else { return Ok(()) };
        if !rows.iter().all(|(key, _)| without_bucket(key).starts_with(prefix)) || !rows.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(KvError::Internal("ingested rows must ascend within their storage".into()));
        }
        let (gateway, writer) = (self.gateway.clone(), next_attempt(&self.gateway, self.started));
        let load = self.new_storage.loads.get_mut(prefix).ok_or_else(not_running)?;
        let floor = load.owner.0.next();
        let batches = load.wait_for_batches(BATCHES_IN_FLIGHT - 1).await?;
        // All nodes learn a boundary, so it must not be the key of a confined row.
        let is_confined = [first, last].iter().any(|key| gateway.router.span_configs().confined_start(key).is_some());
        let boundary = if is_confined { separator(first, last) } else { first.clone() };
        // Buckets belong to all co-located tables, and split by their size.
        if bucket_of(last).is_none() && (!is_confined || boundary != *last) {
            batches.split_if_due(&gateway, prefix, &boundary, bytes, floor).await;
        }
        let (mut answer, answered) = oneshot::channel();
        batches.in_flight.push_back(answered);
        self.gateway.router.tasks.spawn(async move {
            let mut charge = Charge::default();
            charge.set(&gateway.config.memory, bytes);
            tokio::select! {
                biased;
                () = answer.closed() => {}
                outcome = gateway.send_batch(writer, floor, rows) => drop(answer.send(outcome)),
            }
        });
        Ok(())
    }

    pub(in crate::coordinator) async fn finish_load(&mut self, prefix: &Key) -> Result<(), KvError> {
        let load = self.new_storage.loads.get_mut(prefix).ok_or_else(not_running)?;
        load.wait_for_batches(0).await?;
        // A range that closes timestamps ahead has written in the future, and serves no read there yet.
        self.gateway.wait_past(load.highest).await;
        self.commit_floor = self.commit_floor.max(load.highest.next());
        load.batches = None;
        Ok(())
    }

    /// A commit would publish a part of a load that has failed or was cancelled.
    pub(in crate::coordinator) fn check_loads_finished(&self) -> Result<(), KvError> {
        match self.new_storage.loads.values().any(|load| load.batches.is_some()) {
            true => Err(KvError::Internal("a load has not finished; only rollback is possible".into())),
            false => Ok(()),
        }
    }
}

impl Load {
    /// Waits until at most `left` batches are in flight.
    async fn wait_for_batches(&mut self, left: usize) -> Result<&mut Batches, KvError> {
        let batches = self.batches.as_mut().ok_or_else(not_running)?;
        while batches.failure.is_none() && batches.in_flight.len() > left {
            match (&mut batches.in_flight[0]).await.unwrap_or_else(|_| Err(KvError::Unavailable("the node is shutting down".into()))) {
                Ok(at) => self.highest = self.highest.max(at),
                Err(error) => batches.failure = Some(error),
            }
            batches.in_flight.pop_front();
        }
        batches.failure.clone().map_or(Ok(batches), Err)
    }
}

impl Batches {
    /// Begins a range with the batch at `key` if the present one is full, so that the allocator can spread the load. One node gains nothing by that.
    ///
    /// The load leaves its first range earlier only if others keep committing there `since` it began: they wait behind its batches in the log.
    /// Otherwise small tables stay in one range, where transactions commit in one phase.
    ///
    /// The first split comes with one at the end of the storage, because other tables lie on both sides of it.
    async fn split_if_due(&mut self, gateway: &Gateway, prefix: &Key, key: &Key, bytes: usize, since: Timestamp) {
        let (router, key) = (&gateway.router, Key::copy_from_slice(key));
        self.range_bytes += bytes;
        let is_full = self.range_bytes > INGEST_RANGE_BYTES.get();
        if router.node_count() <= 1 || self.has_own_range && !is_full {
            return;
        }
        let request = if is_full { Request::Split { key: key.clone() } } else { Request::SplitIfWritten { key: key.clone(), since } };
        if matches!(gateway.try_split(&key, &request).await, Some(Response::Declined)) {
            return;
        }
        if !self.has_own_range {
            let end = Span::prefix(prefix.clone()).end;
            gateway.try_split(&end, &Request::Split { key: end.clone() }).await;
        }
        (self.range_bytes, self.has_own_range) = (bytes, true);
    }
}

impl Gateway {
    /// Asks for a split at `key`. `None`: the request failed.
    async fn try_split(&self, key: &Key, request: &Request) -> Option<Response> {
        let answer = self.router.ask(key, &self.router.system_header(), request).await;
        answer.inspect_err(|error| tracing::debug!(%error, "a load goes on without a split")).ok()
    }

    /// Sends `rows` to all their ranges at once, until each has answered. Returns their highest timestamp, which is at least `floor`.
    async fn send_batch(self: &Arc<Self>, writer: AttemptId, floor: Timestamp, mut rows: Vec<(Key, Bytes)>) -> Result<Timestamp, KvError> {
        let (router, mut highest, mut backoff) = (&self.router, floor, None);
        loop {
            let (mut parts, mut rest) = (Vec::new(), &rows[..]);
            while let Some((first, _)) = rest.first() {
                let route = router.route(first).await?;
                let length = rest.partition_point(|(key, _)| *key < route.span.end && bucket_of(key) == bucket_of(first));
                let (part, behind) = rest.split_at(length.max(1));
                parts.push((route, part));
                rest = behind;
            }
            let (header, mut sends, mut again) = (Header::new(writer, snapshot(&self.clock).max(floor)), Vec::new(), Vec::new());
            for (route, part) in &parts {
                sends.push(router.send(route, &header, Request::Load { entries: part.to_vec() }));
            }
            let answers: Vec<_> = futures::stream::iter(sends).buffered(REQUESTS_AT_ONCE).collect().await;
            for (answer, (_, part)) in answers.into_iter().zip(&parts) {
                match answer {
                    Ok(Response::Committed(at)) => highest = highest.max(at),
                    Ok(other) => return Err(unexpected(&other)),
                    Err(SendError::Kv(KvError::Overloaded(_)) | SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                        again.extend_from_slice(part);
                    }
                    Err(SendError::Kv(error)) => return Err(error),
                }
            }
            let Some((first, _)) = again.first() else { return Ok(highest) };
            // The deadline begins with the first failure, because a leaseholder may have been working on the batch until then.
            backoff.get_or_insert_with(Backoff::new).pause_at(router, first, "a range does not answer").await?;
            rows = again;
        }
    }
}
