//! Stores the closed timestamps of all replicas now and then. A quiet range has its own only in memory, and recovery from a lost majority needs it.
//!
//! Nothing else reads the record, so it may be old or missing.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_storage::Version;
use meridian_storage::engine::{Batch, Reader, Space, StorageError};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::codec;
use super::context::Context;
use super::layout::StoreKey;
use crate::api::{RangeId, RangeReplica, ReplicaId};

/// An entry is renewed when its range is closed this much further.
const STEP: Duration = Duration::from_secs(1);
/// With many replicas the step is longer, so that the record costs about 20 kB a second at most.
const STEP_FOR_EACH_REPLICA: Duration = Duration::from_millis(1);
const LOOKS_PER_STEP: u32 = 3;

/// The entries of `replica` up to `index` are committed, and hold every write at or below `closed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClosedAt {
    pub replica: ReplicaId,
    pub index: u64,
    pub closed: Timestamp,
}

pub(super) type ClosedRecord = BTreeMap<RangeId, ClosedAt>;

pub(super) fn read(reader: &dyn Reader) -> Result<ClosedRecord, StorageError> {
    reader
        .get(Space::Log, &StoreKey::ClosedTimestamps.key())?
        .map_or(Ok(ClosedRecord::new()), |bytes| codec::from_bytes(&bytes, "record of closed timestamps"))
}

/// Adds a new record to `batch` if the stored one is outdated.
pub(super) fn renew(ctx: &Context, batch: &mut Batch) -> Result<(), StorageError> {
    let (now, mut due) = (Instant::now(), ctx.closed_record_due.lock());
    if !ctx.transport.version().allows(Version::STORED_CLOSED_TIMESTAMPS) || due.is_some_and(|due| now < due) {
        return Ok(());
    }
    let (stored, handles) = (read(&*ctx.engine)?, ctx.map.read().all().cloned().collect::<Vec<_>>());
    let step = STEP.max(STEP_FOR_EACH_REPLICA * handles.len() as u32);
    // A look decodes the whole record.
    *due = (step > STEP).then(|| now + step / LOOKS_PER_STEP);
    let (mut record, mut is_outdated) = (ClosedRecord::new(), false);
    for handle in handles {
        // In this order: the timestamp then holds for the index, which only rises.
        let closed = handle.closed_timestamp().max(ctx.closed.feed.closed(handle.range_id()));
        let index = handle.applied_index();
        let before = stored.get(&handle.range_id()).filter(|before| before.replica == handle.replica_id());
        is_outdated |= closed > before.map_or(Timestamp::ZERO, |before| before.closed.plus(step));
        // A node that restarts without a majority learns no timestamp, and must keep those that it had.
        let newest = before.copied().filter(|before| before.closed >= closed);
        record.insert(handle.range_id(), newest.unwrap_or(ClosedAt { replica: handle.replica_id(), index, closed }));
    }
    if is_outdated {
        batch.put(Space::Log, StoreKey::ClosedTimestamps.key(), codec::to_bytes(&record));
    }
    Ok(())
}
