//! The placement of a database's buckets. All its co-located tables share it, so it begins with the first of them and stays until the database is gone.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_storage::Key;
use meridian_txn::Txn;
use meridian_txn::api::span_config::span_config_key;
use meridian_txn::api::{Expect, ReadOptions};

use super::{Wishes, of_area};
use crate::catalog::colocation::area;
use crate::catalog::descriptor::Oid;
use crate::catalog::follow::each_row;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;

/// The stored span configurations of a database's buckets.
async fn stored(database: Oid, txn: &mut Txn) -> Result<BTreeMap<Key, Bytes>> {
    let mut rows = BTreeMap::new();
    // A transaction that changes them relies on the database's descriptor. Preparing a range writes them too, and is no conflict.
    let mut reader = txn.reader(ReadOptions::UNVALIDATED);
    let prefix = span_config_key(&area(database));
    each_row(&mut reader, &prefix, |key, value| {
        rows.insert(key.clone(), value.clone());
        Ok(())
    })
    .await?;
    Ok(rows)
}

/// The wishes for a database's buckets that are not stored yet.
pub(super) async fn new_wishes(database: Oid, now: &CatalogSnapshot, txn: &mut Txn) -> Result<Wishes> {
    let mut wishes = now.databases.get(&database).map(|database| of_area(database)).unwrap_or_default();
    let stored = stored(database, txn).await?;
    wishes.retain(|start, _| !stored.contains_key(&span_config_key(start)));
    Ok(wishes)
}

/// Writes the placement of a database's buckets, if it has a co-located table (`is_used`) or has had one.
pub(super) async fn update(database: Oid, is_used: bool, now: &CatalogSnapshot, txn: &mut Txn) -> Result<()> {
    let Some(descriptor) = now.databases.get(&database) else { return Ok(()) };
    let mut stored = stored(database, txn).await?;
    if !is_used && stored.is_empty() {
        return Ok(());
    }
    for (start, wishes) in of_area(descriptor) {
        let (key, value) = (span_config_key(&start), wishes.to_stored());
        if stored.remove(&key).as_ref() != Some(&value) {
            txn.put(key, value, Expect::AsRead)?;
        }
    }
    Ok(stored.into_keys().try_for_each(|key| txn.delete(key))?)
}

/// Deletes the placement of a dropped database's buckets.
pub(crate) async fn forget_area(database: Oid, txn: &mut Txn) -> Result<()> {
    Ok(stored(database, txn).await?.into_keys().try_for_each(|key| txn.delete(key))?)
}
