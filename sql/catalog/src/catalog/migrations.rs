//! Marks of the migrations that run once in a cluster and leave no other trace.

use bytes::Bytes;
use meridian_storage::Key;
use meridian_txn::api::Expect;

use super::store::{CatalogStore, catalog_key, read};
use crate::error::Result;

fn key(name: &str) -> Key {
    catalog_key(format!("M{name}").as_bytes())
}

impl CatalogStore {
    /// Whether a node has finished this migration.
    pub async fn has_migrated(&self, name: &str) -> Result<bool> {
        self.internal(|txn| {
            let key = key(name);
            Box::pin(async move { Ok(read(txn, key).await?.is_some()) })
        })
        .await
    }

    /// Records that it is finished.
    pub async fn mark_migrated(&self, name: &str) -> Result<()> {
        self.internal(|txn| {
            let key = key(name);
            Box::pin(async move {
                read(txn, key.clone()).await?;
                Ok(txn.put(key, Bytes::from_static(b"done"), Expect::AsRead)?)
            })
        })
        .await
    }
}
