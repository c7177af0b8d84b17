//! Parents in `GLOBAL` tables, which a child locks without leaving the region.
//!
//! A row lock would take a trip to the leaseholder. So a child's writer takes a weak object lock on the row at its own gateway, and reads the
//! nearest replica. A transaction that deletes the row, changes its key or locks it `FOR UPDATE` takes the strong lock at all gateways (G2).
//! The two wait for each other as with row locks, and the later one sees what the earlier one has committed (G4).

use meridian_clock::Timestamp;
use meridian_clock::controls::Mechanism;
use meridian_storage::{Key, Version};
use meridian_txn::api::{Got, Isolation, KvError, LockMode, LockStrength, LockWait, Locking, ObjectLock, Queueing};

use super::parent_locks::ParentLocks;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::locality::TableLocality;
use crate::error::{Result, SqlError};
use crate::exec::context::{ExecContext, kv_error};

/// The object locks of one transaction. Beyond that a child's writer locks or validates rows, and a parent's writer excludes the children of the whole table.
const LOCKS_MAX: usize = 512;
/// The first byte of the names of these locks.
const PREFIX: u8 = b'K';
/// Each of these modes conflicts with the other, and not with itself.
const OF_CHILD: LockMode = LockMode::RowExclusive;
const OF_PARENT: LockMode = LockMode::Share;

/// The lock on a row by its primary key. An empty key stands for all rows.
fn lock(table: Oid, row: &[u8], mode: LockMode) -> ObjectLock {
    ObjectLock { object: [&[PREFIX][..], &table.to_be_bytes(), row].concat().into(), mode }
}

fn has_room(count: usize, cx: &mut ExecContext<'_>) -> bool {
    cx.functions.object_locks().is_some_and(|locks| locks.is_active() && locks.count() + count <= LOCKS_MAX)
}

/// Whether children may hold such locks on the rows of a table.
pub(in crate::exec) fn is_global_parent(relation: &RelationDescriptor) -> bool {
    matches!(relation.locality, Some(TableLocality::Global)) && relation.table().is_some_and(|table| !table.referenced_by.is_empty())
}

/// Whether a child's writer can lock so many parents at its gateway. REPEATABLE READ neither sees nor validates the present, so it locks the rows.
pub(super) fn can_lock(count: usize, cx: &mut ExecContext<'_>) -> bool {
    cx.pace.isolation != Isolation::RepeatableRead && cx.kv.version().allows(Version::LARGE_CLUSTERS) && has_room(count, cx)
}

/// Takes locks. Returns when conflicting ones were last released.
async fn acquire(mut wanted: Vec<ObjectLock>, wait: LockWait, cx: &mut ExecContext<'_>) -> Result<Result<Timestamp, KvError>> {
    let Some(locks) = cx.functions.object_locks().filter(|locks| locks.is_active()) else { return Ok(Ok(Timestamp::ZERO)) };
    wanted.sort_unstable();
    wanted.dedup();
    match locks.try_acquire(&wanted) {
        Some(released) => Ok(Ok(released)),
        None => cx.cancel.run(locks.acquire(&wanted, wait, Queueing::Fair)).await,
    }
}

/// Which of the `keys` of a unique index of `table` exist. Their rows stay until the transaction ends.
pub(super) async fn found(table: Oid, keys: &[Key], index: &ParentLocks, cx: &mut ExecContext<'_>) -> Result<Vec<bool>> {
    cx.txn.see_own_writes();
    let mut rows = index.read_row_keys(keys, cx).await?;
    loop {
        cx.cancel.go_on().await?;
        let wanted = rows.iter().flatten().map(|row| &row[..]).chain([&[][..]]).map(|row| lock(table, row, OF_CHILD)).collect();
        let released = acquire(wanted, cx.lock_wait(LockWait::Block(None)), cx).await?.map_err(kv_error)?;
        if released <= cx.txn.read_timestamp() && rows.iter().all(Option::is_some) {
            return Ok(vec![true; keys.len()]);
        }
        // A parent may have come or gone since the snapshot.
        cx.txn.begin_statement();
        let locked = std::mem::replace(&mut rows, index.read_row_keys(keys, cx).await?);
        if locked == rows {
            return Ok(rows.iter().map(Option::is_some).collect());
        }
    }
}

/// Waits for the writers of children of these rows, which the transaction has locked `FOR UPDATE`, and keeps new ones waiting.
/// Returns the rows that `SKIP LOCKED` leaves out.
pub(in crate::exec) async fn exclude_children(
    table: Oid,
    mut rows: Vec<Key>,
    wait: LockWait,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Key>> {
    let (mut skipped, skips) = (Vec::new(), wait == LockWait::SkipLocked);
    while !rows.is_empty() && !Mechanism::GlobalParentLocks.is_off() {
        let are_few = has_room(rows.len(), cx);
        let lock_of = |row: &Key| lock(table, if are_few { row } else { &[] }, OF_PARENT);
        match acquire(rows.iter().map(lock_of).collect(), if skips { LockWait::NoWait } else { wait }, cx).await? {
            Ok(_) => break,
            Err(KvError::LockNotAvailable { key }) if skips && rows.iter().any(|row| lock_of(row).object == key) => {
                skipped.extend(rows.extract_if(.., |row| lock_of(row).object == key));
            }
            Err(error) => return Err(SqlError::from(error)),
        }
    }
    Ok(skipped)
}

/// The table and the manner of waiting, if a read with this lock must call [`exclude_children`].
pub(in crate::exec) fn excluded_by(relation: &RelationDescriptor, lock: Option<Locking>) -> Option<(Oid, LockWait)> {
    lock.filter(|lock| lock.strength == LockStrength::Update && is_global_parent(relation)).map(|lock| (relation.id, lock.wait))
}

/// [`exclude_children`] for the answers to a locking read of `keys`.
pub(in crate::exec) async fn exclude_children_of_answers(
    (table, wait): (Oid, LockWait),
    keys: &[&Key],
    answers: &mut [Got],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let rows = keys.iter().zip(&*answers).filter(|(_, got)| matches!(got, Got::Value(Some(_)))).map(|(key, _)| (*key).clone()).collect();
    let skipped = exclude_children(table, rows, wait, cx).await?;
    keys.iter().zip(answers).filter(|(key, _)| skipped.contains(key)).for_each(|(_, got)| *got = Got::Skipped);
    Ok(())
}
