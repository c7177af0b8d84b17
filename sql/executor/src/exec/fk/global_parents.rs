//! Parents in `GLOBAL` tables, which a child locks without leaving the region.
//!
//! A row lock would take a trip to the leaseholder. So a child's writer takes a weak object lock on the row at its own gateway, and reads the
//! nearest replica. A transaction that deletes the row, changes its key or locks it `FOR UPDATE` takes the strong lock at all gateways (G2).
//! The later of the two sees what the earlier one has committed (G4).
//!
//! * **A child never waits for an object lock.** If it cannot have one at once, it locks the row at the leaseholder, like any other child. So a strong
//!   lock on a row that is not locked there delays no child.
//! * **A parent's writer takes the object lock before the row lock.** While it waits for a child, that child can still update the row.
//! * **A writer of many parents keeps one lock, [`Object::Gate`].** No new child gets past it. The writer then only has to wait for the older
//!   children, and releases the object lock of each row at once.

use meridian_clock::controls::Control;
use meridian_clock::thresholds::GLOBAL_PARENT_LOCKS;
use meridian_storage::{Key, Version};
use meridian_txn::ObjectLocks;
use meridian_txn::api::{
    Columns, Get, Got, Isolation, KvError, LockMode, LockStrength, LockWait, Locking, ObjectLock, Page, Queueing, Scan,
};
use rustc_hash::FxHashSet;

use super::parent_locks::ParentLocks;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::locality::TableLocality;
use crate::error::Result;
use crate::exec::context::{ExecContext, kv_error};

/// Each of these modes conflicts with the other, and not with itself.
const OF_CHILD: LockMode = LockMode::RowExclusive;
const OF_PARENT: LockMode = LockMode::Share;

/// What an object lock stands for.
#[derive(Clone, Copy)]
enum Object<'k> {
    /// The row with this primary key.
    Row(&'k [u8]),
    /// Every child holds it beside the locks of its rows.
    AnyRow,
    /// A child holds it only while it takes the others. From cluster version 11.
    Gate,
}

impl Object<'_> {
    fn lock(self, table: Oid, mode: LockMode) -> ObjectLock {
        // No primary key is empty or a single byte.
        let suffix: &[u8] = match self {
            Object::Row(key) => key,
            Object::AnyRow => &[],
            Object::Gate => &[0],
        };
        ObjectLock { object: [&b"K"[..], &table.to_be_bytes(), suffix].concat().into(), mode }
    }
}

fn has_room(count: usize, locks: &ObjectLocks) -> bool {
    locks.count() + count <= GLOBAL_PARENT_LOCKS.get()
}

/// Whether children may hold such locks on the rows of a table.
pub(in crate::exec) fn is_global_parent(relation: &RelationDescriptor) -> bool {
    matches!(relation.locality, Some(TableLocality::Global)) && relation.table().is_some_and(|table| !table.referenced_by.is_empty())
}

/// Whether a child's writer can lock so many parents at its gateway. REPEATABLE READ neither sees nor validates the present, so it locks the rows.
pub(super) fn can_lock(count: usize, cx: &mut ExecContext<'_>) -> bool {
    cx.pace.isolation != Isolation::RepeatableRead && cx.functions.object_locks().is_some_and(|locks| has_room(count, locks))
}

/// Which of the `keys` of a unique index of `table` exist. Their rows stay until the transaction ends. `None`: the caller must lock the rows.
pub(super) async fn found(table: Oid, keys: &[Key], index: &ParentLocks, cx: &mut ExecContext<'_>) -> Result<Option<Vec<bool>>> {
    cx.txn.snapshot().see_own_writes();
    let mut rows = index.read_row_keys(keys, cx).await?;
    loop {
        cx.cancel.go_on().await?;
        let mut distinct: Vec<&Key> = rows.iter().flatten().collect();
        distinct.sort_unstable();
        distinct.dedup();
        let objects = distinct.into_iter().map(|row| Object::Row(row)).chain([Object::AnyRow, Object::Gate]);
        let wanted: Vec<ObjectLock> = objects.map(|object| object.lock(table, OF_CHILD)).collect();
        let Some(locks) = cx.functions.object_locks() else { return Ok(None) };
        let Some(released) = locks.try_acquire(&wanted) else { return Ok(None) };
        // The gate is the last of them.
        locks.release_to(locks.count().saturating_sub(1));
        if released <= cx.txn.read_timestamp() && rows.iter().all(Option::is_some) {
            return Ok(Some(vec![true; keys.len()]));
        }
        // A parent may have come or gone since the snapshot.
        cx.txn.begin_statement();
        let locked = std::mem::replace(&mut rows, index.read_row_keys(keys, cx).await?);
        if locked == rows {
            return Ok(Some(rows.iter().map(Option::is_some).collect()));
        }
    }
}

/// `FOR UPDATE` locks on rows of a `GLOBAL` parent.
#[derive(Clone, Copy)]
pub(in crate::exec) struct ParentWriter {
    table: Oid,
    wait: LockWait,
}

impl ParentWriter {
    /// `None`: reads of `relation` with this lock conflict with no child's lock at a gateway.
    pub fn of(relation: &RelationDescriptor, lock: Option<Locking>) -> Option<Self> {
        let lock = lock.filter(|lock| lock.strength == LockStrength::Update && is_global_parent(relation))?;
        (!Control::GlobalParentLocks.is_off()).then_some(ParentWriter { table: relation.id, wait: lock.wait })
    }

    /// [`ExecContext::get`] for locking reads of rows. It waits for their children first.
    pub async fn get(self, mut gets: Vec<Get>, cx: &mut ExecContext<'_>) -> Result<Vec<Got>> {
        let keys: Vec<Key> = gets.iter().map(|get| get.key.clone()).collect();
        let skipped = self.exclude_children(&keys, cx).await?;
        gets.retain(|get| !skipped.contains(&get.key));
        let mut answers = cx.get(gets).await?.into_iter();
        Ok(keys.iter().filter_map(|key| if skipped.contains(key) { Some(Got::Skipped) } else { answers.next() }).collect())
    }

    /// The same for one page of a locking scan of the primary index. `of_snapshot`: by [`ExecContext::scan_snapshot_rows`].
    pub async fn scan(self, scan: Scan, of_snapshot: bool, cx: &mut ExecContext<'_>) -> Result<Page> {
        let mut held = Vec::new();
        if self.wait == LockWait::SkipLocked {
            held = cx.txn.status().locks_within(&scan.span);
        } else {
            let expected = cx.cancel.run(cx.txn.row_locks().preview_keys(&scan)).await?.map_err(kv_error)?;
            self.exclude_children(&expected, cx).await?;
        }
        let mut page = if of_snapshot { cx.scan_snapshot_rows(scan).await? } else { cx.scan(scan).await? };
        let skipped = self.exclude_children(&page.rows.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>(), cx).await?;
        let strength_before = |key: &Key| held.binary_search_by(|(other, _)| other.cmp(key)).ok().map(|at| held[at].1);
        let left_out = page.rows.extract_if(.., |(key, _)| skipped.contains(key));
        let restored: Vec<_> = left_out.map(|(key, _)| (key.clone(), strength_before(&key))).collect();
        cx.txn.row_locks().weaken(&restored).await;
        Ok(page)
    }

    /// Waits for the writers of children of these rows, and makes later ones lock the rows. Returns the rows that `SKIP LOCKED` leaves out.
    ///
    /// Before it waits for one row it locks those in front of it, so that rows are locked in the statement's order.
    pub(crate) async fn exclude_children(self, mut rows: &[Key], cx: &mut ExecContext<'_>) -> Result<FxHashSet<Key>> {
        if self.wait == LockWait::SkipLocked {
            return self.skip_busy(rows.to_vec(), cx).await;
        }
        let mut count = rows.len();
        while count > 0 {
            let busy = self.lock_objects(&rows[..count], None, cx).await?;
            match rows[..count].iter().position(|row| busy.contains(row)) {
                Some(0) if self.wait == LockWait::NoWait => return Err(KvError::LockNotAvailable { key: rows[0].clone() }.into()),
                Some(0) => {
                    self.lock_objects(&rows[..1], Some(self.wait), cx).await?;
                    count = 1;
                }
                Some(first) => {
                    count = first;
                    continue;
                }
                None => {}
            }
            let (free, rest) = rows.split_at(count);
            if !rest.is_empty() {
                let lock = Some(Locking { strength: LockStrength::Update, wait: self.wait });
                cx.get(free.iter().map(|key| Get { key: key.clone(), columns: Columns::Existence, lock }).collect()).await?;
            }
            (rows, count) = (rest, rest.len());
        }
        Ok(FxHashSet::default())
    }

    async fn skip_busy(self, mut rows: Vec<Key>, cx: &mut ExecContext<'_>) -> Result<FxHashSet<Key>> {
        let mut skipped = FxHashSet::default();
        while !rows.is_empty() {
            let busy = self.lock_objects(&rows, None, cx).await?;
            if busy.is_empty() {
                break;
            }
            rows.retain(|row| !busy.contains(row));
            skipped.extend(busy);
        }
        Ok(skipped)
    }

    /// Excludes the children of all of `rows`, or of none and returns some rows that have one. `wait`: how to wait for them instead.
    async fn lock_objects(self, rows: &[Key], wait: Option<LockWait>, cx: &mut ExecContext<'_>) -> Result<FxHashSet<Key>> {
        let has_gate = cx.kv.version().allows(Version::EXACT_BULK_LOCKS);
        let Some(locks) = cx.functions.object_locks() else { return Ok(FxHashSet::default()) };
        cx.cancel.run(self.lock_objects_in(locks, rows, wait, has_gate)).await?.map_err(kv_error)
    }

    async fn lock_objects_in(
        self,
        locks: &mut ObjectLocks,
        rows: &[Key],
        wait: Option<LockWait>,
        has_gate: bool,
    ) -> Result<FxHashSet<Key>, KvError> {
        let lock = |object: Object<'_>| object.lock(self.table, OF_PARENT);
        let mut wanted: Vec<ObjectLock> = rows.iter().map(|row| lock(Object::Row(row))).collect();
        let missing = locks.count_missing(&wanted);
        if missing == 0 {
            return Ok(FxHashSet::default());
        }
        let are_few = has_room(missing, locks);
        if !are_few && has_gate {
            locks.acquire(&[lock(Object::Gate)], LockWait::Block(None), Queueing::Fair).await?;
            if locks.acquire_unless_busy(&[lock(Object::AnyRow)]).await?.is_empty() {
                return Ok(FxHashSet::default());
            }
        } else if !are_few {
            // Children on nodes of version 10 do not know the gate, so every row counts as busy while any has a child.
            wanted.fill(lock(Object::AnyRow));
        }
        let mark = locks.count();
        let busy: FxHashSet<Key> = match wait {
            Some(wait) => locks.acquire(&wanted, wait, Queueing::Fair).await.map(|_| FxHashSet::default())?,
            None => locks.acquire_unless_busy(&wanted).await?.into_iter().collect(),
        };
        if !are_few && has_gate {
            locks.release_to(mark);
        }
        Ok(rows.iter().zip(&wanted).filter(|(_, lock)| busy.contains(&lock.object)).map(|(row, _)| row.clone()).collect())
    }
}

/// [`ParentWriter::get`] if there is a `writer`, and otherwise [`ExecContext::get`].
pub(in crate::exec) async fn get(writer: Option<ParentWriter>, gets: Vec<Get>, cx: &mut ExecContext<'_>) -> Result<Vec<Got>> {
    match writer {
        Some(writer) => Box::pin(writer.get(gets, cx)).await,
        None => cx.get(gets).await,
    }
}
