//! Replication slots, and how far subscriptions have come. Writing these rows does not change the catalog's version.
//!
//! ```text
//!   CATALOG ‖ "kL" ‖ name        a slot
//!   CATALOG ‖ "kP" ‖ be32 oid    a subscription's position
//!   CATALOG ‖ "kT" ‖ be32 oid    its tables
//!   CATALOG ‖ "kE" ‖ be32 oid    its errors
//!   CATALOG ‖ "kI"               the system identifier
//! ```
//! Backups leave them out. So a restored cluster has no slots, and its subscriptions cannot take changes from those of the original.

use std::collections::BTreeMap;

use meridian_storage::Key;
use meridian_txn::Txn;
use meridian_txn::api::{Columns, Expect, Get, Got, LockStrength, LockWait, Locking};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::log::LogStart;
use crate::catalog::descriptor::Oid;
use crate::catalog::follow::each_row;
use crate::catalog::store::{self, catalog_key, decode, encode};
use crate::error::Result;

/// A kind of row.
pub trait StateRow: Serialize + DeserializeOwned {
    /// What its keys begin with.
    const PREFIX: &'static [u8];
}

/// A logical replication slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slot {
    /// Its database.
    pub database: Oid,
    /// The consumer has all transactions that committed below this position: an LSN of the log, or a timestamp while it reads versions.
    pub confirmed: u64,
    /// Where it goes from versions to the log, or has begun there.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "trailing")]
    pub start: Option<LogStart>,
}

/// A last field that the rows of 1b53b990 lack.
fn trailing<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<LogStart>, D::Error> {
    Ok(Option::deserialize(deserializer).unwrap_or_default())
}

/// How far a subscription has applied changes. The transaction that applies them writes it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The revision of the subscription that may apply changes.
    pub revision: u64,
    /// The end LSN of the last transaction; 0 before the first.
    pub applied: u64,
    /// When that committed at the publisher, in microseconds since 2000-01-01 UTC.
    pub committed_micros: i64,
}

/// The tables of a subscription by their OIDs here. Each has the LSN from which it needs changes; `None` until it is copied.
pub type Tables = BTreeMap<Oid, Option<u64>>;

/// What has gone wrong with a subscription.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// The error that stops it now.
    pub present: Option<String>,
    /// Errors while it applied changes.
    pub applying: i64,
    /// Errors while it copied tables.
    pub copying: i64,
}

/// The number that `IDENTIFY_SYSTEM` returns.
pub type SystemIdentifier = u64;

impl StateRow for Slot {
    const PREFIX: &'static [u8] = b"kL";
}
impl StateRow for Position {
    const PREFIX: &'static [u8] = b"kP";
}
impl StateRow for Tables {
    const PREFIX: &'static [u8] = b"kT";
}
impl StateRow for Failures {
    const PREFIX: &'static [u8] = b"kE";
}
impl StateRow for SystemIdentifier {
    const PREFIX: &'static [u8] = b"kI";
}

fn key<R: StateRow>(name: &[u8]) -> Key {
    catalog_key(&[R::PREFIX, name].concat())
}

/// The key of the catalog's version, which every schema change writes.
pub fn catalog_version_key() -> Key {
    store::VERSION_KEY.clone()
}

/// Reads a row. `name` is a slot's name, or a subscription's OID in big-endian bytes.
pub async fn read<R: StateRow>(txn: &mut Txn, name: &[u8]) -> Result<Option<R>> {
    store::read(txn, key::<R>(name)).await?.map(|row| decode("state of replication", &row)).transpose()
}

/// Locks a row, and reads its newest version.
pub async fn lock<R: StateRow>(txn: &mut Txn, name: &[u8]) -> Result<Option<R>> {
    let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });
    match txn.get(vec![Get { key: key::<R>(name), columns: Columns::All, lock }]).await?.pop() {
        Some(Got::Value(Some(row))) => decode("state of replication", &row).map(Some),
        _ => Ok(None),
    }
}

/// Writes a row; `None` deletes it.
pub fn write<R: StateRow>(txn: &mut Txn, name: &[u8], row: Option<&R>) -> Result<()> {
    Ok(txn.write(key::<R>(name), row.map(encode).transpose()?, Expect::AsRead)?)
}

/// All slots by name.
pub async fn slots(txn: &mut Txn) -> Result<BTreeMap<String, Slot>> {
    let (mut slots, prefix) = (BTreeMap::new(), key::<Slot>(&[]).len());
    each_row(txn, Slot::PREFIX, |key, row| {
        slots.insert(String::from_utf8_lossy(&key[prefix..]).into_owned(), decode("replication slot", row)?);
        Ok(())
    })
    .await?;
    Ok(slots)
}

/// A slot as views show it.
#[derive(Clone, Debug, Default)]
pub struct SlotStatus {
    /// Its name.
    pub name: String,
    /// Its row.
    pub slot: Slot,
    /// The session that streams from it.
    pub pid: Option<i32>,
    /// This node can no longer read at its position.
    pub is_lost: bool,
    /// `restart_lsn`
    pub restart: u64,
    /// `safe_wal_size`: the bytes that the log may still grow before the slot is given up. `None`: it is lost, or there is no limit.
    pub bytes_left: Option<i64>,
}

/// A subscription as views show it.
#[derive(Clone, Debug, Default)]
pub struct SubscriptionStatus {
    /// `None` in a cluster that was restored from a backup.
    pub position: Option<Position>,
    /// Its tables.
    pub tables: Tables,
    /// Its errors.
    pub failures: Failures,
    /// The session of its worker.
    pub pid: Option<i32>,
}
