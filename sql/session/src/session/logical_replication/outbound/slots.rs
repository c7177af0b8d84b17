//! Replication slots. A slot is a row of the cluster, so its consumer can go on at any node. A lock keeps a second consumer out.

use std::time::Duration;

use meridian_clock::Timestamp;
pub(super) use meridian_sql_ddl::subscription_options::check_slot_name;
use meridian_txn::api::{Kv, KvError, KvTxn, LockWait, ObjectLocks};

use super::super::{claim, claims, reader};
use crate::catalog::descriptor::Oid;
use crate::catalog::replication;
use crate::catalog::replication::state::{self, Slot, SlotStatus, SystemIdentifier};
use crate::error::{Result, SqlError, SqlState};
use crate::rights::check::refused;
use crate::session::Database;
use crate::system_catalog::lsn;
use crate::types::{Datum, Other};

/// The slots of a cluster: `max_replication_slots`.
const SLOTS_MAX: usize = 100;
/// Consumers confirm their position about this often. The metrics test only older positions for loss.
const ACTIVE_LAG_MAX: Duration = Duration::from_secs(10);
/// How long a session waits for a slot whose last consumer has just left.
pub(super) const HANDOVER: LockWait = LockWait::Block(Some(Duration::from_secs(1)));

/// The newest timestamp that a consumer at `position` has.
pub(super) fn consumed_at(position: u64) -> Timestamp {
    Timestamp::from_raw(position.saturating_sub(1))
}

/// The position of a consumer that has everything up to `at`.
pub(super) fn position_after(at: Timestamp) -> u64 {
    at.as_raw().saturating_add(1)
}

pub(super) fn check_plugin(plugin: &str) -> Result<()> {
    if plugin == "pgoutput" { Ok(()) } else { Err(SqlError::unsupported(format!("output plugin \"{plugin}\"")).hint("Use pgoutput.")) }
}

/// Fails unless the role may read all changes, and the cluster can deliver them.
pub(super) fn check_allowed(database: &Database, role: Oid) -> Result<()> {
    let catalog = database.catalog.latest();
    if !catalog.role(role).is_some_and(|role| role.superuser || role.replication) {
        return Err(refused("must be superuser or replication role to use replication slots"));
    }
    if !catalog.forms.allows(replication::SINCE) {
        return Err(SqlError::unsupported("logical replication before the cluster's upgrade is complete"));
    }
    Ok(())
}

fn missing(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("replication slot \"{name}\" does not exist"))
}

pub(super) fn duplicate(name: &str) -> SqlError {
    SqlError::new(SqlState::DUPLICATE_OBJECT, format!("replication slot \"{name}\" already exists"))
}

fn lock_name(slot: &str) -> Vec<u8> {
    [b"L", slot.as_bytes()].concat()
}

/// Takes a slot for one session.
pub(super) async fn acquire(database: &Database, name: &str, pid: i32, wait: LockWait) -> Result<(Slot, ObjectLocks)> {
    check_slot_name(name)?;
    let Some(lock) = claim(&*database.kv, lock_name(name), pid, wait).await? else {
        let holder = claims(&*database.kv).await.get(&lock_name(name)).map(|pid| format!(" for PID {pid}")).unwrap_or_default();
        return Err(SqlError::new(SqlState::OBJECT_IN_USE, format!("replication slot \"{name}\" is active{holder}")));
    };
    let slot = state::read(&mut *reader(&*database.kv, None), name.as_bytes()).await?;
    Ok((slot.ok_or_else(|| missing(name))?, lock))
}

/// `55000` if the slot is one of another database.
pub(super) fn check_database(name: &str, slot: &Slot, database: Oid) -> Result<()> {
    if slot.database == database {
        return Ok(());
    }
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("replication slot \"{name}\" was not created in this database")))
}

/// Makes a slot for the changes after `at`.
pub(super) async fn create(database: &Database, name: &str, of: Oid, at: Timestamp) -> Result<()> {
    check_slot_name(name)?;
    let mut slot = Slot::default();
    (slot.database, slot.confirmed) = (of, position_after(at));
    let write = async |txn: &mut dyn KvTxn, name: String, slot: Slot| match state::slots(txn).await? {
        all if all.contains_key(&name) => Err(duplicate(&name)),
        all if all.len() >= SLOTS_MAX => Err(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, "all replication slots are in use")),
        _ => state::write(txn, name.as_bytes(), Some(&slot)),
    };
    database.catalog.internal(|txn| Box::pin(write(txn, name.to_owned(), slot.clone()))).await
}

pub(super) async fn remove(database: &Database, name: &str, pid: i32, wait: LockWait) -> Result<()> {
    async fn delete(txn: &mut dyn KvTxn, name: String) -> Result<()> {
        state::write::<Slot>(txn, name.as_bytes(), None)
    }
    let _lock = acquire(database, name, pid, wait).await?;
    database.catalog.internal(|txn| Box::pin(delete(txn, name.to_owned()))).await
}

/// Removes the slots of a database, in the transaction that drops it. No consumer is connected to it any more.
pub(in crate::session) async fn remove_slots_of(database: Oid, txn: &mut dyn KvTxn) -> Result<()> {
    let slots = state::slots(txn).await?;
    slots.iter().filter(|(_, slot)| slot.database == database).try_for_each(|(name, _)| state::write::<Slot>(txn, name.as_bytes(), None))
}

/// Moves a slot to `position`, unless it is further. Returns where it is.
pub(super) async fn advance(database: &Database, name: &str, position: u64) -> Result<u64> {
    move_slot(database, name, position, u64::max).await
}

/// The slots that a transaction has moved, each with its position before. A retry inside the server must read their changes again.
#[derive(Default)]
pub(in crate::session) struct SlotMoves(Vec<(String, u64)>);

impl SlotMoves {
    pub(super) async fn advance(&mut self, database: &Database, (name, slot): (&str, &Slot), position: u64) -> Result<u64> {
        self.0.push((name.to_owned(), slot.confirmed));
        advance(database, name, position).await
    }

    pub fn mark(&self) -> usize {
        self.0.len()
    }

    /// Undoes the moves since `mark`.
    pub async fn undo(&mut self, database: &Database, mark: usize) -> Result<()> {
        for (name, position) in self.0.split_off(mark.min(self.0.len())) {
            Box::pin(move_slot(database, &name, position, u64::min)).await?;
        }
        Ok(())
    }
}

async fn move_slot(database: &Database, name: &str, position: u64, choose: fn(u64, u64) -> u64) -> Result<u64> {
    async fn write(txn: &mut dyn KvTxn, name: String, position: u64, choose: fn(u64, u64) -> u64) -> Result<u64> {
        let mut slot: Slot = state::lock(txn, name.as_bytes()).await?.ok_or_else(|| missing(&name))?;
        slot.confirmed = choose(slot.confirmed, position);
        state::write(txn, name.as_bytes(), Some(&slot)).map(|()| slot.confirmed)
    }
    database.catalog.internal(|txn| Box::pin(write(txn, name.to_owned(), position, choose))).await
}

/// The cluster's identifier. The first caller draws it.
pub(super) async fn system_identifier(database: &Database) -> Result<SystemIdentifier> {
    async fn read_or_write(txn: &mut dyn KvTxn) -> Result<SystemIdentifier> {
        if let Some(known) = state::read(txn, &[]).await? {
            return Ok(known);
        }
        let new = txn.read_timestamp().as_raw();
        state::write(txn, &[], Some(&new)).map(|()| new)
    }
    database.catalog.internal(|txn| Box::pin(read_or_write(txn))).await
}

/// An open transaction at a position. `None`: the versions there may be gone.
async fn reader_at(kv: &dyn Kv, position: u64) -> Result<Option<Box<dyn KvTxn>>> {
    let mut txn = reader(kv, Some(consumed_at(position).min(kv.now())));
    match state::read::<SystemIdentifier>(&mut *txn, &[]).await {
        Err(error) if matches!(error.kv(), Some(KvError::TimestampOutOfRange(_))) => Ok(None),
        outcome => outcome.map(|_| Some(txn)),
    }
}

/// The rows of `pg_replication_slots`.
pub(in crate::session) async fn slot_statuses(kv: &dyn Kv) -> Result<Vec<SlotStatus>> {
    let slots = state::slots(&mut *reader(kv, None)).await?;
    let (claims, mut statuses) = (if slots.is_empty() { Default::default() } else { claims(kv).await }, Vec::new());
    for (name, slot) in slots {
        let mut status = SlotStatus::default();
        (status.pid, status.is_lost) = (claims.get(&lock_name(&name)).copied(), reader_at(kv, slot.confirmed).await?.is_none());
        (status.name, status.slot) = (name, slot);
        statuses.push(status);
    }
    Ok(statuses)
}

/// Keeps a transaction open at each slot, which holds back garbage collection up to `--snapshot-age-max`. Every node does, so any can serve the slot.
pub(in crate::session::logical_replication) async fn protect_slots(database: &Database, held: &mut Vec<Box<dyn KvTxn>>) -> Result<()> {
    let (kv, catalog) = (&*database.kv, database.catalog.latest());
    let read_at = kv.follower_read_timestamp();
    let mut slots = state::slots(&mut *reader(kv, Some(read_at))).await?;
    slots.retain(|_, slot| catalog.databases.contains_key(&slot.database));
    // The older ones end only after the newer ones have begun.
    *held = slots.values().map(|slot| reader(kv, Some(consumed_at(slot.confirmed).min(kv.now())))).collect();
    let reads: Vec<_> = slots.values().map(|slot| lag_of(kv, slot.confirmed, read_at)).collect();
    let lags = futures::future::try_join_all(reads).await?;
    *database.replication_gauges.slots.lock() = lags;
    Ok(())
}

/// The age of a position at the time when it was read. `None`: the slot is lost.
async fn lag_of(kv: &dyn Kv, position: u64, read_at: Timestamp) -> Result<Option<Duration>> {
    let lag = read_at.since(consumed_at(position).min(read_at));
    Ok((lag < ACTIVE_LAG_MAX || reader_at(kv, position).await?.is_some()).then_some(lag))
}

/// A SQL function for slots. `caller`: role, database and process id.
pub(in crate::session) async fn call_function(
    database: &Database,
    caller: (Oid, Oid, i32),
    function: &str,
    args: &[Datum],
    moves: &mut SlotMoves,
) -> Result<Datum> {
    let (role, of, pid) = caller;
    check_allowed(database, role)?;
    let name = args.first().and_then(Datum::as_str).unwrap_or_default();
    let position = match (function, args) {
        ("pg_drop_replication_slot", _) => return remove(database, name, pid, HANDOVER).await.map(|()| Datum::Void),
        ("pg_create_logical_replication_slot", [_, _, Datum::Bool(true), ..]) => {
            return Err(SqlError::unsupported("a temporary slot outside of a replication connection"));
        }
        ("pg_create_logical_replication_slot", [_, plugin, ..]) => {
            check_plugin(plugin.as_str().unwrap_or_default())?;
            let at = database.kv.now();
            create(database, name, of, at).await.map(|()| position_after(at))?
        }
        ("pg_replication_slot_advance", [_, Datum::Other(target)]) => {
            let Other::Lsn(target) = **target else { return Err(SqlError::internal("a position of another type")) };
            let (slot, _lock) = acquire(database, name, pid, HANDOVER).await?;
            check_database(name, &slot, of)?;
            if target < slot.confirmed {
                let (target, least) = (super::super::pgoutput::Lsn(target), super::super::pgoutput::Lsn(slot.confirmed));
                let message = format!("cannot advance replication slot to {target}, minimum is {least}");
                return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
            }
            moves.advance(database, (name, &slot), target.min(database.kv.now().as_raw())).await?
        }
        _ => return Err(SqlError::unsupported(format!("function {function}"))),
    };
    Ok(Datum::Record(vec![Datum::text(name), lsn(position)].into()))
}
