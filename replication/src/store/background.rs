//! Starts the services and periodic tasks of a store. Flushes applied state, and cuts logs.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_storage::engine::{Batch, Space, StorageError};
use tokio::time::{Instant, MissedTickBehavior};

use super::Store;
use super::admin::AdminHandler;
use super::arrivals::SnapshotReceiver;
use super::codec::{self, Packet};
use super::context::{Context, on_disk};
use super::heartbeats::{self, LivenessReceiver};
use super::worker::{Internal, WorkerMessage};
use super::{layout, sizes};
use crate::api::{NodeId, RangeReplica as _};
use crate::transport::{Handler, Service};

/// Registers the services of the store.
pub(crate) fn serve(store: &Arc<Store>) {
    let ctx = &store.ctx;
    ctx.transport.serve(Service::Raft, Arc::new(RaftReceiver(ctx.clone())));
    ctx.transport.serve(Service::Liveness, Arc::new(LivenessReceiver(ctx.clone())));
    ctx.transport.serve(Service::Snapshot, Arc::new(SnapshotReceiver(ctx.clone())));
    ctx.transport.serve(Service::Admin, Arc::new(AdminHandler(store.clone())));
}

/// Starts the periodic tasks.
pub(crate) fn start(ctx: &Arc<Context>) {
    heartbeats::start(ctx);
    ctx.tasks.spawn(flusher(ctx.clone()));
    ctx.tasks.spawn(sizes::run(ctx.clone()));
}

struct RaftReceiver(Arc<Context>);

#[async_trait]
impl Handler for RaftReceiver {
    fn message(&self, from: NodeId, body: Bytes) {
        let packets: Vec<Packet> = match codec::from_bytes(&body, "raft packets") {
            Ok(packets) => packets,
            Err(error) => return tracing::warn!(%from, %error, "raft packets dropped"),
        };
        let mut by_worker: Vec<Vec<Packet>> = self.0.workers.iter().map(|_| Vec::new()).collect();
        for packet in packets {
            by_worker[self.0.worker_index(packet.range)].push(packet);
        }
        for (worker, packets) in self.0.workers.iter().zip(by_worker) {
            // A full queue drops them: Raft sends again, and a queue that grows without bound helps nobody.
            if !packets.is_empty() && worker.requests.try_send(WorkerMessage::Packets { from, packets }).is_err() {
                tracing::debug!(%from, "worker busy: raft packets dropped");
            }
        }
    }

    async fn call(&self, _: NodeId, _: Bytes) -> Result<Bytes, String> {
        Err("raft takes messages, not calls".into())
    }
}

/// Makes applied state durable when the log has grown enough, then lets logs be cut below it. Looks after the engine in between.
async fn flusher(ctx: Arc<Context>) {
    let mut ticks = tokio::time::interval(ctx.config.flush_interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut flushed, mut log_bytes, mut at) = (Vec::new(), 0, Instant::now());
    let mut tended = Instant::now();
    loop {
        ticks.tick().await;
        ctx.tell_workers(|| Internal::Tidy);
        on_disk(|| ctx.engine.tend(std::mem::replace(&mut tended, Instant::now()).elapsed()));
        let appended = ctx.log_writer.appended_bytes();
        let due = appended - log_bytes >= ctx.config.flush_log_bytes || at.elapsed() >= ctx.config.flush_age;
        if !due && ctx.log_garbage.lock().is_empty() {
            continue;
        }
        let applied = applied_indexes(&ctx);
        if applied == flushed && ctx.log_garbage.lock().is_empty() {
            continue;
        }
        match flush(&ctx).await {
            Ok(()) => (flushed, log_bytes, at) = (applied, appended, Instant::now()),
            Err(error) => tracing::warn!(%error, "flush failed; logs are not cut"),
        }
    }
}

fn applied_indexes(ctx: &Context) -> Vec<(crate::api::RangeId, u64)> {
    ctx.map.read().all().map(|h| (h.range_id(), h.applied_index())).collect()
}

pub(crate) async fn flush(ctx: &Context) -> Result<(), StorageError> {
    let applied = applied_indexes(ctx);
    let garbage = std::mem::take(&mut *ctx.log_garbage.lock());
    if let Err(error) = ctx.flush().await {
        ctx.log_garbage.lock().extend(garbage);
        return Err(error);
    }
    for (index, worker) in ctx.workers.iter().enumerate() {
        let mine = applied.iter().filter(|(range, _)| ctx.worker_index(*range) == index).copied().collect();
        let _ = worker.internal.send(Internal::Flushed(mine));
    }
    if garbage.is_empty() {
        return Ok(());
    }
    let mut batch = Batch::new();
    for (range, least) in &garbage {
        let (start, end) = layout::log_below(*range, *least);
        batch.delete_range(Space::Log, start, end);
    }
    let done = Box::new(|result: Result<(), StorageError>| {
        if let Err(error) = result {
            tracing::warn!(%error, "logs of removed replicas not deleted; the next start will");
        }
    });
    ctx.log_writer.submit(&batch, done)
}
