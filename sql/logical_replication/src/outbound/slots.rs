//! Replication slots. A slot is a row of the cluster, so its consumer can go on at any node. A lock keeps a second consumer out.

use std::time::Duration;

use futures::future::BoxFuture;
use meridian_clock::Timestamp;
pub use meridian_sql_ddl::subscription_options::check_slot_name;
use meridian_txn::api::{KvError, LockCover, LockWait};
use meridian_txn::{ObjectLocks, Txn};

use super::super::{claim, claims, reader};
use super::change_log;
use super::positions::{head, position_after, times_of};
use crate::Streams;
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::log::is_lsn;
use crate::catalog::replication::state::{self, Slot, SystemIdentifier};
use crate::error::{Result, SqlError, SqlState};
use crate::rights::check::refused;
use crate::system_catalog::lsn;
use crate::types::{Datum, Other};

/// The slots of a cluster: `max_replication_slots`.
const SLOTS_MAX: usize = 100;
/// How long a session waits for a slot whose last consumer has just left.
pub const HANDOVER: LockWait = LockWait::Block(Some(Duration::from_secs(1)));

/// The name of a temporary slot's row. No client can use it, since it has a blank.
pub fn temporary_name(name: &str, pid: i32) -> String {
    format!("{name} {pid}")
}

pub fn is_temporary(name: &str) -> bool {
    name.contains(' ')
}

pub fn check_plugin(plugin: &str) -> Result<()> {
    if plugin == "pgoutput" { Ok(()) } else { Err(SqlError::unsupported(format!("output plugin \"{plugin}\"")).hint("Use pgoutput.")) }
}

/// Fails unless the role may read all changes, and the cluster can deliver them.
pub fn check_allowed(streams: &Streams, role: Oid) -> Result<()> {
    let catalog = streams.catalog.latest();
    if !catalog.role(role).is_some_and(|role| role.superuser || role.replication) {
        return Err(refused("must be superuser or replication role to use replication slots"));
    }
    Ok(())
}

pub fn missing(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("replication slot \"{name}\" does not exist"))
}

pub fn duplicate(name: &str) -> SqlError {
    SqlError::new(SqlState::DUPLICATE_OBJECT, format!("replication slot \"{name}\" already exists"))
}

pub fn lock_name(slot: &str) -> Vec<u8> {
    [b"L", slot.as_bytes()].concat()
}

/// Keeps other sessions from a slot, which need not exist.
pub async fn lock(streams: &Streams, name: &str, pid: i32, wait: LockWait) -> Result<ObjectLocks> {
    if let Some(lock) = claim(&streams.kv, lock_name(name), pid, wait).await? {
        return Ok(lock);
    }
    let holder = claims(&streams.kv).await.get(&lock_name(name)).map(|pid| format!(" for PID {pid}")).unwrap_or_default();
    Err(SqlError::new(SqlState::OBJECT_IN_USE, format!("replication slot \"{name}\" is active{holder}")))
}

/// Fails if the session has lost the lock of its slot, which another session may have by now.
pub async fn confirm_lock(lock: &ObjectLocks) -> Result<Option<LockCover>> {
    lock.confirm().await.map_err(|error| match error {
        KvError::Retry { .. } => SqlError::new(SqlState::OBJECT_IN_USE, "this session has lost its replication slot")
            .detail("Its node did not answer the other nodes for several seconds, so another consumer may have taken the slot.")
            .hint("Connect again."),
        other => other.into(),
    })
}

pub async fn find(streams: &Streams, name: &str) -> Result<Option<Slot>> {
    state::read(&mut reader(&streams.kv, None), name.as_bytes()).await
}

/// Takes a slot for one session.
pub async fn acquire(streams: &Streams, name: &str, pid: i32, wait: LockWait) -> Result<(Slot, ObjectLocks)> {
    check_slot_name(name)?;
    let lock = lock(streams, name, pid, wait).await?;
    Ok((find(streams, name).await?.ok_or_else(|| missing(name))?, lock))
}

/// `55000` if the slot is one of another database.
pub fn check_database(name: &str, slot: &Slot, database: Oid) -> Result<()> {
    if slot.database == database {
        return Ok(());
    }
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("replication slot \"{name}\" was not created in this database")))
}

/// Makes a slot for the changes after the snapshot that `take_snapshot` returns. Returns that snapshot, and the slot's position.
pub async fn create(
    streams: &Streams,
    name: &str,
    (of, pid): (Oid, i32),
    take_snapshot: BoxFuture<'_, Result<Timestamp>>,
) -> Result<(Timestamp, u64)> {
    let (definitions, mut slot) = (streams.present_definitions(of).await?, Slot::default());
    let is_unpublished = definitions.publications.is_empty();
    let snapshot = if is_unpublished || definitions.recording.is_some() {
        let start = slot.start.insert(change_log::start_at_snapshot(streams, (of, pid), take_snapshot).await?);
        start.is_provisional = is_unpublished && !definitions.recording.is_some_and(|slots| slots.contains_key(name));
        start.snapshot
    } else {
        take_snapshot.await?
    };
    (slot.database, slot.confirmed) = (of, slot.start.map_or(position_after(snapshot), |start| start.lsn));
    streams.catalog.internal(|txn| Box::pin(insert(txn, name.to_owned(), slot.clone()))).await?;
    Ok((snapshot, slot.confirmed))
}

/// A temporary slot replaces the one that an earlier session with its process id has left.
async fn insert(txn: &mut Txn, name: String, slot: Slot) -> Result<()> {
    let mut all = if is_temporary(&name) { Default::default() } else { state::slots(txn).await? };
    all.retain(|name, _| !is_temporary(name));
    match all.contains_key(&name) {
        true => Err(duplicate(&name)),
        false if all.len() >= SLOTS_MAX => Err(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, "all replication slots are in use")),
        false => state::write(txn, name.as_bytes(), Some(&slot)),
    }
}

pub async fn remove(streams: &Streams, name: &str, pid: i32, wait: LockWait) -> Result<()> {
    let (_, lock) = acquire(streams, name, pid, wait).await?;
    remove_locked(streams, name, &lock).await
}

pub async fn remove_locked(streams: &Streams, name: &str, lock: &ObjectLocks) -> Result<()> {
    let cover = confirm_lock(lock).await?;
    let remove = |txn: &mut Txn| {
        cover.iter().try_for_each(|cover| txn.declare().object_locks(cover.clone()))?;
        state::write::<Slot>(txn, name.as_bytes(), None)
    };
    streams.catalog.internal(|txn| Box::pin(std::future::ready(remove(txn)))).await
}

/// Removes the slots of a database, in the transaction that drops it. No consumer is connected to it any more.
pub async fn remove_slots_of(database: Oid, txn: &mut Txn) -> Result<()> {
    let slots = state::slots(txn).await?;
    slots.iter().filter(|(_, slot)| slot.database == database).try_for_each(|(name, _)| state::write::<Slot>(txn, name.as_bytes(), None))
}

/// Moves a slot to `position`, unless it is further. Returns where it is.
pub(super) async fn advance(streams: &Streams, name: &str, lock: &ObjectLocks, position: u64) -> Result<u64> {
    let kv = &*streams.kv;
    let end = if is_lsn(position) { head(kv, None).await?.lsn } else { 0 };
    let position = position.min(end.max(kv.now().as_raw()));
    let confirmed = edit_locked(streams, name, lock, move |slot| confirm(slot, position)).await?.confirmed;
    if is_lsn(confirmed) || !is_lsn(position) {
        return Ok(confirmed);
    }
    let as_timestamp = position_after(times_of(kv, position).await?.0);
    Ok(edit_locked(streams, name, lock, move |slot| confirm(slot, as_timestamp)).await?.confirmed)
}

/// An LSN counts only from the slot's start in the log.
fn confirm(slot: &mut Slot, position: u64) {
    if !is_lsn(position) || slot.start.is_some_and(|start| position >= start.lsn) {
        slot.confirmed = slot.confirmed.max(position);
    }
}

/// The slots that a transaction has moved, each with its position before. A retry inside the server must read their changes again.
#[derive(Default)]
pub struct SlotMoves(Vec<(String, u64)>);

impl SlotMoves {
    pub(super) async fn advance(
        &mut self,
        streams: &Streams,
        (name, slot): (&str, &Slot),
        lock: &ObjectLocks,
        position: u64,
    ) -> Result<u64> {
        self.0.push((name.to_owned(), slot.confirmed));
        advance(streams, name, lock, position).await
    }

    pub fn mark(&self) -> usize {
        self.0.len()
    }

    /// Undoes the moves since `mark`.
    pub async fn undo(&mut self, streams: &Streams, mark: usize) -> Result<()> {
        for (name, position) in self.0.split_off(mark.min(self.0.len())) {
            Box::pin(edit(streams, &name, move |slot| slot.confirmed = slot.confirmed.min(position))).await?;
        }
        Ok(())
    }
}

/// Changes a slot's row, and returns it.
pub async fn edit(streams: &Streams, name: &str, change: impl Fn(&mut Slot) + Copy + Send + Sync + 'static) -> Result<Slot> {
    edit_locked(streams, name, &ObjectLocks::default(), change).await
}

/// The same, in a transaction that commits only while `lock` is held.
pub async fn edit_locked(
    streams: &Streams,
    name: &str,
    lock: &ObjectLocks,
    change: impl Fn(&mut Slot) + Copy + Send + Sync + 'static,
) -> Result<Slot> {
    async fn write(txn: &mut Txn, name: String, cover: Option<LockCover>, change: impl Fn(&mut Slot)) -> Result<Slot> {
        let mut slot: Slot = state::lock(txn, name.as_bytes()).await?.ok_or_else(|| missing(&name))?;
        change(&mut slot);
        cover.into_iter().try_for_each(|cover| txn.declare().object_locks(cover))?;
        state::write(txn, name.as_bytes(), Some(&slot)).map(|()| slot)
    }
    let cover = confirm_lock(lock).await?;
    streams.catalog.internal(|txn| Box::pin(write(txn, name.to_owned(), cover.clone(), change))).await
}

/// The cluster's identifier. The first caller draws it.
pub async fn system_identifier(streams: &Streams) -> Result<SystemIdentifier> {
    async fn read_or_write(txn: &mut Txn) -> Result<SystemIdentifier> {
        if let Some(known) = state::read(txn, &[]).await? {
            return Ok(known);
        }
        let new = txn.read_timestamp().as_raw();
        state::write(txn, &[], Some(&new)).map(|()| new)
    }
    streams.catalog.internal(|txn| Box::pin(read_or_write(txn))).await
}

/// A SQL function for slots. `caller`: role, database and process id.
pub async fn call_function(
    streams: &Streams,
    caller: (Oid, Oid, i32),
    function: &str,
    args: &[Datum],
    moves: &mut SlotMoves,
) -> Result<Datum> {
    let (role, of, pid) = caller;
    check_allowed(streams, role)?;
    let name = args.first().and_then(Datum::as_str).unwrap_or_default();
    let position = match (function, args) {
        ("pg_drop_replication_slot", _) => return remove(streams, name, pid, HANDOVER).await.map(|()| Datum::Void),
        ("pg_create_logical_replication_slot", [_, _, Datum::Bool(true), ..]) => {
            return Err(SqlError::unsupported("a temporary slot outside of a replication connection"));
        }
        ("pg_create_logical_replication_slot", [_, plugin, ..]) => {
            check_plugin(plugin.as_str().unwrap_or_default())?;
            check_slot_name(name)?;
            create(streams, name, (of, pid), change_log::snapshot_now(streams)).await?.1
        }
        ("pg_replication_slot_advance", [_, Datum::Other(target)]) => {
            let Other::Lsn(target) = **target else { return Err(SqlError::internal("a position of another type")) };
            let (slot, lock) = acquire(streams, name, pid, HANDOVER).await?;
            check_database(name, &slot, of)?;
            if target < slot.confirmed {
                let (target, least) = (super::super::pgoutput::Lsn(target), super::super::pgoutput::Lsn(slot.confirmed));
                let message = format!("cannot advance replication slot to {target}, minimum is {least}");
                return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
            }
            moves.advance(streams, (name, &slot), &lock, target).await?
        }
        _ => return Err(SqlError::unsupported(format!("function {function}"))),
    };
    Ok(Datum::Record(vec![Datum::text(name), lsn(position)].into()))
}
