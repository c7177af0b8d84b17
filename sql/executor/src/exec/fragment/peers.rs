//! Messages to the [`FragmentWorker`](super::FragmentWorker)s of one run.

use std::sync::Arc;
use std::time::Duration;

use meridian_txn::Kv;
use meridian_txn::api::NodeId;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::FragmentEnvelope;
use super::message::{Chunk, ChunkId, Request, RunId};

/// A fragment or a message is lost when its node has not answered for so long.
pub(super) const LOST_AFTER: Duration = Duration::from_secs(3);
/// How often a chunk is requested from a node that does not answer.
const FETCH_TRIES: usize = 3;

#[derive(Clone)]
pub(super) struct Peers {
    pub kv: Arc<Kv>,
    pub envelope: FragmentEnvelope,
    pub id: RunId,
}

impl Peers {
    pub async fn call<T: DeserializeOwned>(&self, node: NodeId, request: Request) -> Option<T> {
        let body = (self.envelope)(postcard::to_stdvec(&request).ok()?);
        postcard::from_bytes(&self.kv.call(node, body, false).await.ok()?).ok()
    }

    /// `None`: the output is lost.
    pub async fn fetch(&self, node: NodeId, chunk: ChunkId, bytes: usize) -> Option<Chunk> {
        for _ in 0..FETCH_TRIES {
            if let Ok(answer) = timeout(LOST_AFTER, self.call::<Option<Chunk>>(node, Request::Fetch(self.id, chunk, bytes))).await {
                return answer?;
            }
        }
        None
    }
}
