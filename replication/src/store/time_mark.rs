//! What a store remembers of its node's time ([`Mark`]), so that no process on it begins below what an earlier one gave.
//!
//! The mark stands in `Space::Log`, which is durable by itself, and travels with the log writer's group commits. The first is durable before anything is served.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Clock, Mark, Timestamp};
use meridian_storage::Engine;
use meridian_storage::engine::{Batch, Space, StorageError};
use raft::prelude::EntryType;

use super::codec::{Payload, corrupt, decode_payload};
use super::context::{CLOSED_LAG, Context};
use super::layout::{self, StoreKey};
use super::raft_log::parse_record;

/// Entries at the end of a log in which the newest closed timestamp is looked for.
const ENTRIES: usize = 32;
/// Commits may lie so far above the clock.
const PUSHED: Duration = Duration::from_secs(1);

/// What the store in `engine` remembers; `None` if it is new. A store that a version without marks has used last knows it from its newest closed timestamps.
pub fn time_mark(engine: &dyn Engine) -> Result<Option<Mark>, StorageError> {
    if layout::StoreIdent::read(engine)?.is_none() {
        return Ok(None);
    }
    let closed = newest_closed(engine)?;
    if let Some(bytes) = engine.get(Space::Log, &StoreKey::TimeMark.key())? {
        let mark = Mark::from_bytes(&bytes).ok_or_else(|| corrupt("the mark of the node's time is malformed"))?;
        if !mark.is_outdated(closed) {
            return Ok(Some(mark));
        }
    }
    Ok((closed > Timestamp::ZERO).then(|| Mark::at(closed.plus(CLOSED_LAG + PUSHED))))
}

/// The newest closed timestamp of any replica's applied state and log.
fn newest_closed(engine: &dyn Engine) -> Result<Timestamp, StorageError> {
    let (mut newest, mut replicas) = (Timestamp::ZERO, Vec::new());
    let (lower, upper) = layout::kind_bounds(1);
    let mut cursor = engine.cursor(Space::Meta, &lower, &upper)?;
    cursor.seek_to_first();
    while cursor.valid() {
        let Some(range) = layout::range_of(cursor.key()) else { break };
        replicas.push(range);
        cursor.seek(&layout::replica_meta_bounds(range).1);
    }
    cursor.status()?;
    for range in replicas {
        let Some(record) = layout::read_record(engine, range)? else { continue };
        newest = newest.max(layout::read_applied(engine, range)?.closed);
        let (lower, upper) = layout::all_entries(range, record.replica);
        let mut cursor = engine.cursor(Space::Log, &lower, &upper)?;
        cursor.seek_to_last();
        for _ in 0..ENTRIES {
            if !cursor.valid() {
                break;
            }
            let (entry, _) = parse_record(cursor.value())?;
            // Membership entries have other data.
            if entry.get_entry_type() == EntryType::EntryNormal
                && let Payload::Command(command, _) = decode_payload(entry.data)?
            {
                newest = newest.max(command.closed);
            }
            cursor.prev();
        }
        cursor.status()?;
    }
    Ok(newest)
}

fn batch(mark: &Mark) -> Batch {
    let mut batch = Batch::new();
    batch.put(Space::Log, StoreKey::TimeMark.key(), mark.to_bytes().to_vec());
    batch
}

/// Makes the first mark of a process durable. A store that takes no writes now serves reads all the same, and is asked again.
pub(super) fn begin(engine: &dyn Engine, clock: &Clock) {
    let Some(mark) = clock.to_remember() else { return };
    let outcome = engine.append(&batch(&mark)).and_then(|()| engine.sync());
    if let Err(error) = &outcome {
        tracing::warn!(%error, "the store cannot remember the node's time yet");
    }
    clock.remembered(mark, outcome.is_ok());
}

/// Renews the mark when it is time.
pub(super) fn renew(ctx: &Arc<Context>) {
    let Some(mark) = ctx.clock.to_remember() else { return };
    let clock = ctx.clock.clone();
    let done = Box::new(move |outcome: Result<(), StorageError>| {
        if let Err(error) = &outcome {
            tracing::warn!(%error, "the store cannot remember the node's time: a restart may find it lower");
        }
        clock.remembered(mark, outcome.is_ok());
    });
    // The closed timestamps share the mark's sync.
    let mut batch = batch(&mark);
    if let Err(error) = super::closed_record::renew(ctx, &mut batch) {
        tracing::warn!(%error, "the store cannot keep its closed timestamps");
    }
    if ctx.log_writer.submit(&batch, done).is_err() {
        ctx.clock.remembered(mark, false);
    }
}

#[cfg(test)]
mod tests {
    use meridian_storage::memory::MemoryEngine;
    use raft::prelude::Entry;

    use super::super::codec::{RaftMessage, encode_command};
    use super::*;
    use crate::api::{Command, NodeId, RequestId};
    use crate::api::{RangeId, ReplicaId};
    use crate::store::Store;

    #[test]
    fn a_store_without_a_mark_knows_its_time_from_what_it_closed() {
        let engine = MemoryEngine::new();
        assert_eq!(time_mark(&engine).unwrap(), None);
        Store::bootstrap(&engine, NodeId(1), 7).unwrap();
        assert_eq!(time_mark(&engine).unwrap(), None);
        let closed = Timestamp::from_unix_nanos(1_790_000_000_000_000_000);
        let mut changed = Batch::new();
        let applied = layout::Applied { closed, ..layout::read_applied(&engine, RangeId(2)).unwrap() };
        layout::put_applied(&mut changed, RangeId(2), &applied);
        engine.apply(&changed).unwrap();
        assert_eq!(time_mark(&engine).unwrap(), Some(Mark::at(closed.plus(CLOSED_LAG + PUSHED))));
        // A mark of its own says it better, as long as it was renewed.
        let mark = Mark::at(closed);
        engine.append(&batch(&mark)).unwrap();
        assert_eq!(time_mark(&engine).unwrap(), Some(mark));
        engine.append(&batch(&Mark::at(Timestamp::from_unix_nanos(closed.unix_nanos() - 1_000_000_000)))).unwrap();
        assert_eq!(time_mark(&engine).unwrap(), Some(Mark::at(closed.plus(CLOSED_LAG + PUSHED))));
    }

    #[test]
    fn a_store_without_a_mark_knows_the_time_from_a_log_with_changes_of_members() {
        let (engine, closed) = (MemoryEngine::new(), Timestamp::from_raw(1 << 60));
        Store::bootstrap(&engine, NodeId(1), 7).unwrap();
        let command = Command { request: RequestId(1), closed, batch: Batch::new() };
        let mut batch = Batch::new();
        let entries = [(EntryType::EntryNormal, encode_command(&command, 0).unwrap()), (EntryType::EntryConfChangeV2, vec![26, 0])];
        for (index, (kind, data)) in (11..).zip(entries) {
            let mut entry = Entry { index, data, ..Entry::default() };
            entry.set_entry_type(kind);
            let record = [entry.bytes(), vec![0; 8]].concat();
            batch.put(Space::Log, layout::entry_key(RangeId(1), ReplicaId(1), index), record);
        }
        engine.append(&batch).unwrap();
        assert_eq!(newest_closed(&engine).unwrap(), closed);
    }
}
