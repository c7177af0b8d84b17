//! The sizes of replicas: measures them, sums them up for placement, and splits ranges that are too large.
//!
//! The engine estimates a size from its files, so the estimate changes until the last write is flushed. After that a replica is measured rarely.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use meridian_storage::engine::StorageError;
use meridian_storage::{Key, Span, mvcc};
use parking_lot::Mutex;
use tokio::time::MissedTickBehavior;

use super::context::Context;
use super::handle::ReplicaHandle;
use crate::addressing::may_split_at;
use crate::api::RangeReplica as _;
use crate::store_usage::StoreUsage;

/// A replica without unflushed writes is measured once in this many rounds, since compactions change its size too.
const ROUNDS_PER_UNCHANGED: u64 = 30;

/// The size of one replica.
#[derive(Debug, Default)]
pub(crate) struct Size {
    bytes: AtomicU64,
    /// The applied index that is known to be in the engine's files.
    flushed: AtomicU64,
    /// The same at the time of the measurement.
    measured: AtomicU64,
}

impl Size {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(super) fn note_flushed(&self, index: u64) {
        self.flushed.fetch_max(index, Ordering::Relaxed);
    }
}

/// The sum of all sizes, and the value of `Context::membership` at which it was taken. Placement asks for it every second.
#[derive(Debug, Default)]
pub(crate) struct CachedUsage(Mutex<Option<(u64, StoreUsage)>>);

/// About how many bytes a replica of `span` takes, with the changes that it keeps for slots.
pub(super) fn replica_bytes(ctx: &Context, span: &Span) -> Result<u64, StorageError> {
    mvcc::change_log::replicated_spans(span).iter().map(|(space, (start, end))| ctx.engine.approximate_size(*space, start, end)).sum()
}

pub(super) fn measure(ctx: &Context, handle: &ReplicaHandle) {
    let flushed = handle.size.flushed.load(Ordering::Relaxed);
    match replica_bytes(ctx, &handle.descriptor().span) {
        Ok(bytes) => {
            handle.size.bytes.store(bytes, Ordering::Relaxed);
            handle.size.measured.store(flushed, Ordering::Relaxed);
        }
        Err(error) => tracing::warn!(range = %handle.range_id(), %error, "size of range unknown"),
    }
}

/// What the store holds, by the last measurements, and how much more its disk takes.
pub(super) fn usage(ctx: &Context) -> StoreUsage {
    let (space, membership, mut cached) = (ctx.engine.disk_space(), ctx.membership.load(Ordering::Relaxed), ctx.usage.0.lock());
    let sum = || StoreUsage::of(ctx.map.read().by_key().map(|(start, handle)| (&start[..], handle.size.bytes())), None);
    let usage = cached.take().filter(|(taken_at, _)| *taken_at == membership).map_or_else(sum, |(_, usage)| usage);
    cached.insert((membership, usage)).1.clone().with_space(space)
}

/// Runs for as long as the store does.
pub(super) async fn run(ctx: Arc<Context>) {
    let mut ticks = tokio::time::interval(ctx.config.size_interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for round in 0_u64.. {
        ticks.tick().await;
        let handles: Vec<_> = ctx.map.read().all().cloned().collect();
        for handle in handles {
            let may_have_changed = handle.size.measured.load(Ordering::Relaxed) < handle.applied_index();
            if may_have_changed || round.wrapping_add(handle.range_id().0).is_multiple_of(ROUNDS_PER_UNCHANGED) {
                measure(&ctx, &handle);
                tokio::task::consume_budget().await;
            }
            if handle.size.bytes() > 0 && handle.lease().is_ok() {
                split_if_too_large(&ctx, &handle).await;
            }
        }
        *ctx.usage.0.lock() = None;
    }
}

async fn split_if_too_large(ctx: &Context, handle: &ReplicaHandle) {
    let descriptor = handle.descriptor();
    let (span, limit) = (&descriptor.span, ctx.size_limit(&descriptor.span.start));
    if handle.size.bytes() <= limit {
        return;
    }
    match middle_key(ctx, span, limit) {
        Ok(Some(key)) if may_split_at(&key, ctx.transport.version().get()) => {
            tracing::info!(range = %handle.range_id(), ?key, "range is too large and is split");
            if let Err(error) = handle.split(key).await {
                tracing::info!(range = %handle.range_id(), %error, "split by size did not happen");
            }
        }
        Ok(_) => {}
        Err(error) => tracing::warn!(range = %handle.range_id(), %error, "size of range unknown"),
    }
}

/// The key at which a range with more than `most` bytes is best split; `None` if it is not that large or cannot be split.
fn middle_key(ctx: &Context, span: &Span, most: u64) -> Result<Option<Key>, StorageError> {
    if mvcc::stored_bytes(&*ctx.engine, span)? <= most {
        return Ok(None);
    }
    if ctx.is_confined(span) { mvcc::short_split_key(&*ctx.engine, span) } else { mvcc::split_key(&*ctx.engine, span) }
}
