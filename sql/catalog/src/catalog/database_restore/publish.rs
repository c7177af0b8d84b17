//! The transactions of a database's restore.
//!
//! Until the database is published, its storage is noted like that of this node's temporary tables. So the garbage job gets the rows of a restore that
//! is abandoned, or whose node starts again. The notes of a job belong to no node, because the job continues elsewhere.

use meridian_txn::api::{Expect, KvError, LockMode, LockWait, ObjectLock, Queueing, SessionId, TxnOptions};
use meridian_txn::{ObjectLocks, Txn};

use super::{DatabaseRestore, name_taken};
use crate::catalog::changes::CatalogChanges;
use crate::catalog::colocation::Buckets;
use crate::catalog::descriptor::{Oid, RoleDescriptor};
use crate::catalog::follow::{each_row, oid_at_end};
use crate::catalog::object_locks::Lockable;
use crate::catalog::objects::Kind;
use crate::catalog::store::{CatalogStore, Descriptor, INTERNAL_RETRIES};
use crate::catalog::temporary::{Home, discard};
use crate::error::{Result, SqlError, SqlState};

impl DatabaseRestore {
    fn storage_ids(&self) -> Vec<Oid> {
        self.tables.values().map(|table| table.storage).collect()
    }

    /// The name stays free, and the roles stay.
    fn locks(&self) -> Vec<ObjectLock> {
        let roles = self.roles.keys().map(|role| Lockable::Object(Kind::Role, *role).lock(LockMode::AccessShare));
        let changed = self.role_settings.keys().map(|role| Lockable::Definition(Kind::Role, *role).lock(LockMode::Exclusive));
        let name = Lockable::Name(Kind::Database, 0, self.name.clone()).lock(LockMode::Exclusive);
        let mut locks: Vec<ObjectLock> = roles.chain(changed).chain([name]).collect();
        locks.sort_unstable();
        locks
    }
}

impl CatalogStore {
    /// Notes the storage of a restore. Its rows may be written from now on.
    pub async fn begin_database_restore(&self, restore: &DatabaseRestore) -> Result<()> {
        let home = restore.job_home.unwrap_or(self.home);
        self.internal(|txn| {
            let notes: Vec<_> = restore.tables.values().map(|table| (home.note(table.storage), Buckets::encode(table.buckets))).collect();
            Box::pin(async move { Ok(notes.into_iter().try_for_each(|(key, buckets)| txn.put(key, buckets, Expect::AsRead))?) })
        })
        .await
    }

    /// Leaves the rows of a restore of [`CatalogStore::plan_restore_job`] to the garbage job, unless its database has been published.
    pub async fn abandon_restore_job(&self, first_oid: Oid) -> Result<()> {
        let home = Home::of_restore(first_oid);
        self.internal(|txn| {
            let mut noted = Vec::new();
            Box::pin(async move {
                each_row(txn, &home.own_prefix(), |key, _| {
                    noted.extend(oid_at_end(key));
                    Ok(())
                })
                .await?;
                for id in noted {
                    discard(txn, home.note(id), id).await?;
                }
                Ok(())
            })
        })
        .await
    }

    /// Publishes the database in one transaction, and then its statistics.
    pub async fn finish_database_restore(&self, restore: &DatabaseRestore) -> Result<()> {
        let mut tries = 0;
        while let Err(error) = self.try_publish(restore).await {
            tries += 1;
            if tries > INTERNAL_RETRIES || !matches!(error.kv(), Some(KvError::Retry { .. } | KvError::Deadlock { .. })) {
                return Err(error);
            }
        }
        if let Err(error) = self.set_statistics(&restore.statistics).await {
            tracing::warn!(%error, database = restore.name, "the restored database has no statistics: run ANALYZE");
        }
        Ok(())
    }

    async fn try_publish(&self, restore: &DatabaseRestore) -> Result<()> {
        let mut locks = self.kv.object_locks(SessionId::NONE);
        locks.wait_for_lease().await?;
        locks.acquire(&restore.locks(), LockWait::Block(None), Queueing::Fair).await?;
        let mut txn = self.kv.begin(TxnOptions::default());
        let outcome = self.publish(restore, txn.as_mut(), &mut locks).await;
        txn.rollback().await;
        outcome
    }

    async fn publish(&self, restore: &DatabaseRestore, txn: &mut Txn, locks: &mut ObjectLocks) -> Result<()> {
        let catalog = self.snapshot(txn).await?;
        if catalog.database_named(&restore.name).is_some() {
            return Err(name_taken(&restore.name));
        }
        let mut changes = CatalogChanges::new(&catalog);
        for (id, name) in &restore.roles {
            let dropped = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role \"{name}\" was dropped during the restore"));
            let role = catalog.roles.get(id).ok_or_else(dropped)?;
            if let Some(added) = restore.role_settings.get(id) {
                let mut role = RoleDescriptor::clone(role);
                role.settings.extend_from_slice(&added.own);
                role.settings_of_all.extend_from_slice(&added.of_all);
                changes.put(Descriptor::Role(role));
            }
        }
        restore.descriptors.iter().for_each(|descriptor| changes.put(descriptor.clone()));
        let at = txn.read_timestamp();
        txn.declare().known_values(&changes.take_relied(), catalog.stored.whole(), at);
        changes.flush(txn).await?;
        restore.other_rows.iter().try_for_each(|(key, value)| txn.put(key.clone(), value.clone(), Expect::AsRead))?;
        restore.storage_ids().into_iter().try_for_each(|id| txn.delete(restore.job_home.unwrap_or(self.home).note(id)))?;
        let sealed = changes.seal(txn, LockWait::Block(None)).await?;
        locks.commit(txn).await?;
        sealed.into_iter().for_each(|committed| self.adopt(committed));
        Ok(())
    }
}
