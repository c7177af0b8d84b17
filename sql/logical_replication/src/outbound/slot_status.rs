//! How far slots lag and which are lost, for `pg_replication_slots` and the metrics. A slot that reads versions also protects them.

use std::time::Duration;

use futures::future::try_join_all;
use meridian_clock::Timestamp;
use meridian_txn::{Kv, Txn};

use super::super::{claims, reader};
use super::positions::{consumed_at, head, is_too_old};
use super::slots::{is_temporary, lock_name};
use crate::Streams;
use crate::catalog::replication::log::{self, Head, is_lsn};
use crate::catalog::replication::state::{self, Slot, SlotStatus};
use crate::error::Result;

/// The timestamp from which a slot needs the versions of rows.
pub(super) fn needs_versions_from(slot: &Slot) -> Option<Timestamp> {
    match slot.start {
        Some(start) if is_lsn(slot.confirmed) => (start.is_provisional && slot.confirmed == start.lsn).then_some(start.snapshot),
        _ => Some(consumed_at(slot.confirmed)),
    }
}

/// The age of the oldest change that a slot had not confirmed at `read_at`. `None`: it is lost.
async fn lag_of(kv: &Kv, slot: &Slot, (log_head, read_at): (&Head, Timestamp)) -> Result<Option<Duration>> {
    let oldest = match needs_versions_from(slot) {
        Some(at) => match head(kv, Some(at.min(read_at))).await {
            Err(error) if is_too_old(&error) => return Ok(None),
            outcome => outcome.map(|_| at)?,
        },
        None if slot.confirmed < log_head.trimmed.1 => return Ok(None),
        None => {
            let page = log::pages_after(&mut reader(kv, Some(read_at)), slot.confirmed, 1).await?.concat();
            page.iter().find(|next| next.commit() >= slot.confirmed).map_or(read_at, |next| next.recorded.position)
        }
    };
    Ok(Some(read_at.since(oldest.min(read_at))))
}

/// The rows of `pg_replication_slots`. `limit`: `max_slot_wal_keep_size` in bytes.
pub async fn slot_statuses(kv: &Kv, limit: Option<u64>) -> Result<Vec<SlotStatus>> {
    let now = kv.now();
    let mut slots = state::slots(&mut reader(kv, Some(now))).await?;
    slots.retain(|name, _| !is_temporary(name));
    if slots.is_empty() {
        return Ok(Vec::new());
    }
    let (claims, log_head) = (claims(kv).await, head(kv, Some(now)).await?);
    let reads: Vec<_> = slots.values().map(|slot| lag_of(kv, slot, (&log_head, now))).collect();
    let lags = try_join_all(reads).await?;
    let status = |((name, slot), lag): ((String, Slot), Option<Duration>)| {
        let held = slot.start.filter(|_| lag.is_some()).map(|start| log_head.lsn.saturating_sub(slot.confirmed.max(start.lsn)));
        SlotStatus {
            // Debezium refuses to resume below this, and stores the LSN of a change that it has already confirmed.
            restart: slot.start.map_or(slot.confirmed, |start| start.lsn.max(log_head.trimmed.0).min(slot.confirmed)),
            pid: claims.get(&lock_name(&name)).copied(),
            is_lost: lag.is_none(),
            bytes_left: limit.zip(held).map(|(limit, held)| limit.cast_signed().saturating_sub_unsigned(held)),
            name,
            slot,
        }
    };
    Ok(slots.into_iter().zip(lags).map(status).collect())
}

/// Keeps a transaction open for each slot that needs versions, which holds back garbage collection up to `--snapshot-age-max`. Every node does, so any
/// can serve the slot.
#[expect(clippy::vec_box, reason = "`Kv::begin` returns boxes")]
pub(crate) async fn protect_slots(streams: &Streams, held: &mut Vec<Box<Txn>>) -> Result<()> {
    let (kv, catalog) = (&*streams.kv, streams.catalog.latest());
    let read_at = kv.follower_read_timestamp();
    let mut slots = state::slots(&mut reader(kv, Some(read_at))).await?;
    slots.retain(|_, slot| catalog.databases.contains_key(&slot.database));
    // The older ones end only after the newer ones have begun.
    *held = slots.values().filter_map(needs_versions_from).map(|at| reader(kv, Some(at.min(kv.now())))).collect();
    slots.retain(|name, _| !is_temporary(name));
    let log_head = if slots.is_empty() { Head::default() } else { head(kv, Some(read_at)).await? };
    let reads: Vec<_> = slots.values().map(|slot| lag_of(kv, slot, (&log_head, read_at))).collect();
    let lags = try_join_all(reads).await?;
    *streams.gauges.slots.lock() = lags;
    kv.change_store().note_oldest_position(log::oldest_position(&mut reader(kv, Some(read_at))).await?);
    Ok(())
}
