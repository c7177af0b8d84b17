//! The messages with which a backup or a restore gives work to the other nodes, and the answers of those nodes.
//!
//! No answer carries an error. The sender does whatever another node has failed to do, and so meets a real error itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, Shared};
use meridian_txn::api::NodeId;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};

use super::Cluster;
use super::chunks::{ChunkWriter, Written};
use super::copy::CopyTask;
use super::keys::Key;
use super::load::{LoadTask, RemoteLoads};
use super::progress::Progress;
use super::spans::SpanSet;
use super::target::Target;
use super::timeline::LogPosition;

/// How long a node relies on what it has found out about a target.
const TARGET_KEPT: Duration = Duration::from_secs(60);
/// What is smaller than this part of a chunk goes into the answer, so that a small layer stays one file.
const INLINE_DIVISOR: usize = 16;

#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    /// Answered with [`Copied`].
    Copy { task: CopyTask, place: Place, chunk_key: Option<String> },
    /// Starts a load with this id, if there is a task. Answered with its status.
    Load { id: u64, task: Option<Box<LoadTask>> },
}

/// A timeline, as the sender sees it. The same URL may name other files on another node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Place {
    pub url: String,
    pub timeline: usize,
    pub log: LogPosition,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Copied {
    pub written: Written,
    /// The spans that the node leads, and whose versions are not all in the chunks.
    pub unwritten: SpanSet,
    /// An error has stopped it, and not the time limit.
    pub has_failed: bool,
}

/// `None` if the node does not answer in time.
pub(super) async fn call<T: DeserializeOwned>(cluster: &Cluster, node: NodeId, message: &Message, limit: Duration) -> Option<T> {
    let message = serde_json::to_vec(message).ok()?;
    serde_json::from_slice(&timeout(limit, cluster.database.call_backups(node, message.into())).await.ok()??).ok()
}

/// `None`: this node does not reach the target.
type Opening = Shared<BoxFuture<'static, Option<Arc<Target>>>>;

/// Does the work that other nodes ask for.
#[derive(Default)]
pub(super) struct Worker {
    /// By the id of the timeline's log.
    targets: Mutex<BTreeMap<u64, (Instant, Opening)>>,
    loads: RemoteLoads,
}

impl Worker {
    pub async fn answer(&self, cluster: &Cluster, message: &[u8]) -> Option<Vec<u8>> {
        match serde_json::from_slice(message).ok()? {
            Message::Copy { task, place, chunk_key } => serde_json::to_vec(&self.copy(cluster, &task, place, chunk_key).await?).ok(),
            Message::Load { id, task } => serde_json::to_vec(&self.loads.status(cluster, id, task.map(|task| *task))?).ok(),
        }
    }

    async fn copy(&self, cluster: &Cluster, task: &CopyTask, place: Place, chunk_key: Option<String>) -> Option<Copied> {
        let key = match chunk_key {
            Some(text) => Some(Key::parse(&text)?),
            None => None,
        };
        let target = timeout(task.time_limit / 8, self.open(cluster, place)).await.ok().flatten();
        let (progress, chunk_bytes) = (Progress::default(), cluster.flags.chunk_bytes());
        let chunks = ChunkWriter::tagged(target, (task.layer, Some(cluster.random())), key, chunk_bytes, &progress);
        let (led, mut error) = task.run(cluster.kv(), &chunks).await;
        if chunks.can_write() {
            let flushed = timeout(task.time_limit, chunks.flush(|_, bytes| bytes >= chunk_bytes / INLINE_DIVISOR)).await;
            error = error.or(flushed.ok().and_then(Result::err));
        }
        if let Some(error) = &error {
            tracing::debug!(error = error.message, "this node leaves a part of a backup to the node that has asked for it");
        }
        let written = chunks.into_written();
        Some(Copied { unwritten: led.minus(&written.spans), written, has_failed: error.is_some() })
    }

    /// A task of its own opens the target, so that one which hangs delays no answer.
    fn open(&self, cluster: &Cluster, place: Place) -> Opening {
        let mut targets = self.targets.lock();
        targets.retain(|_, (opened, _)| opened.elapsed() < TARGET_KEPT);
        let id = place.log.id;
        let begin = || {
            let flags = cluster.flags.clone();
            let task = cluster.tasks.spawn(async move {
                let target = Target::open_for_chunks(&flags, &place.url, place.timeline).await.ok()?;
                place.log.is_in(&target).await.ok()?.then(|| Arc::new(target))
            });
            (Instant::now(), task.map(|opened| opened.ok().flatten()).boxed().shared())
        };
        targets.entry(id).or_insert_with(begin).1.clone()
    }
}
