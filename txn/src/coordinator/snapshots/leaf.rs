//! Leaf transactions: scans that any node runs on behalf of a transaction, their root.
//!
//! * **(E1)** A leaf has the attempt id and the snapshot of its root. So leaseholders treat its requests as the root's (T2), and its waits are in the
//!   graph of deadlocks. It takes no lock and writes nothing, so it may run twice, or be abandoned.
//! * **(E2)** The root takes over the spans that a leaf has read and the newest version that it has seen, before it uses a row (C3, C10).
//! * **(E3)** No leaf reads a span in which the root has written.
//!
//! A leaf reads single keys only for the chunks of large values. A row's digest covers their hash, so the spans are enough.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, try_join_all};
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_replication::api::NodeId;
use meridian_storage::{Key, Span};
use serde::{Deserialize, Serialize};

use crate::api::{Isolation, KvError, Trips, TxnOptions};
use crate::coordinator::distance::forwarding::Probe;
use crate::coordinator::{Gateway, Txn, snapshot};
use crate::request::{Header, SpanRead};
use crate::router::{Route, Router};

#[derive(Serialize, Deserialize)]
struct LeafState {
    header: Header,
    records_reads: bool,
}

#[derive(Serialize, Deserialize)]
struct LeafReads {
    spans: Vec<SpanRead>,
    newest: Timestamp,
}

fn malformed(error: postcard::Error) -> KvError {
    KvError::Internal(format!("a message of a leaf transaction is malformed: {error}"))
}

/// `None`: every replica serves reads of `key`.
async fn leaseholder_route(router: &Arc<Router>, key: &Key) -> Result<Option<Route>, KvError> {
    if router.is_global(key) { Ok(None) } else { router.confirmed_route(key).await.map(Some) }
}

impl Txn {
    pub(crate) fn begin_leaf(gateway: Arc<Gateway>, state: &[u8]) -> Result<Txn, KvError> {
        let LeafState { header, records_reads } = postcard::from_bytes(state).map_err(malformed)?;
        let now = snapshot(&gateway.clock);
        let at = if Control::LeafSnapshot.is_off() { now } else { header.read_ts };
        let (options, open) =
            (TxnOptions { isolation: Isolation::Serializable, ..TxnOptions::default() }, gateway.protection.open(at, now));
        let mut leaf = Txn::new(gateway, options, header.attempt, at, Some(open));
        (leaf.only_reads, leaf.background) = (!records_reads, true);
        Ok(leaf)
    }

    pub(in crate::coordinator) async fn find_leaseholders(&mut self, spans: Vec<Span>) -> Result<Vec<(Span, Option<NodeId>)>, KvError> {
        let mut parts = Vec::with_capacity(spans.len());
        for span in spans {
            parts.extend(self.ranges_of(span, usize::MAX).await?);
        }
        let router = self.gateway.router.clone();
        let routes = try_join_all(parts.iter().map(|part| leaseholder_route(&router, &part.start)).collect::<Vec<_>>()).await?;
        self.also_waited(routes.iter().flatten().fold(Trips::default(), |longest, route| longest.beside(route.looked_up)));
        // The gateway finds a way to a leaseholder that it cannot reach directly.
        let nodes = routes.into_iter().map(|route| route.map(|route| router.reachable_leaseholder(&route).unwrap_or(router.node)));
        Ok(parts.into_iter().zip(nodes).collect())
    }

    /// See `Reader::leaf_state`.
    pub(in crate::coordinator) fn leaf_state(&mut self, spans: &[Span]) -> Option<Bytes> {
        let has_special_reads = self.is_constraint_read() || self.read.at.is_some() || self.probe == Probe::On;
        let are_plain = spans.iter().all(|span| self.is_plain(span)) || Control::LeafOwnWrites.is_off();
        let has_ingested = spans.iter().any(|span| self.new_storage.is_ingested(&span.start));
        if has_special_reads || !are_plain || has_ingested || self.check_open().is_err() {
            return None;
        }
        self.count_read(false);
        spans.iter().for_each(|span| self.note_read(&span.start, Some(&span.end)));
        postcard::to_stdvec(&LeafState { header: self.header(), records_reads: self.records_reads() }).ok().map(Bytes::from)
    }

    pub(in crate::coordinator) async fn await_leaves(&mut self, nodes: &[NodeId], work: BoxFuture<'_, ()>) -> Result<(), KvError> {
        let router = self.gateway.router.clone();
        let distances: Vec<Trips> = nodes.iter().filter(|node| **node != router.node).map(|node| router.distance_to(*node)).collect();
        self.stats.remote_batches += distances.len() as u64;
        self.stats.local_batches += (nodes.len() - distances.len()) as u64;
        self.also_waited(distances.into_iter().fold(Trips::default(), Trips::beside));
        let outcome = self.guarded(pin!(work.map(Ok))).await;
        // What the leaves have seen is not known yet.
        let outcome = if outcome.is_ok() { Box::pin(self.validate_overlaid_rows()).await } else { outcome };
        self.settle(outcome)
    }

    /// See `Status::leaf_reads`.
    pub(in crate::coordinator) fn leaf_reads(&self) -> Result<Bytes, KvError> {
        let reads = LeafReads { spans: self.reads.span_reads().to_vec(), newest: self.seen };
        postcard::to_stdvec(&reads).map(Bytes::from).map_err(malformed)
    }

    /// See `Routing::add_leaf_reads`.
    pub(in crate::coordinator) fn add_leaf_reads(&mut self, reads: &[u8]) -> Result<(), KvError> {
        let LeafReads { spans, newest } = postcard::from_bytes(reads).map_err(malformed)?;
        self.seen = self.seen.max(newest);
        self.long_reads |= !spans.is_empty();
        spans.into_iter().filter(|_| !Control::LeafReads.is_off()).for_each(|read| self.reads.span(read));
        self.check_snapshot()
    }
}
