//! LOCK TABLE.

use meridian_txn::api::{LockMode, LockWait, Queueing};

use crate::catalog::object_locks;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::LockedTable;
use crate::session::Session;

impl Session {
    /// Locks tables, one after the other as they are named.
    pub(in crate::session) async fn lock_whole(&mut self, tables: &[LockedTable], mode: &str, nowait: bool) -> Result<()> {
        let mode = object_locks::mode_named(mode).ok_or_else(|| SqlError::internal("an unknown lock mode"))?;
        if mode.is_strong() && self.transaction().read_only {
            let message = "cannot execute LOCK TABLE in a read-only transaction";
            return Err(SqlError::new(SqlState::READ_ONLY_SQL_TRANSACTION, message));
        }
        let wait = if nowait { LockWait::NoWait } else { self.lock_wait() };
        for table in tables {
            while self.lock_relation(table, mode, wait).await? {}
        }
        Ok(())
    }

    /// Answers whether the catalog has changed meanwhile, so that the name may stand for another relation.
    async fn lock_relation(&mut self, table: &LockedTable, mode: LockMode, wait: LockWait) -> Result<bool> {
        let relation = self.relation(&table.name).await?;
        let mut relations = object_locks::for_lock_table(&*self.catalog().await?, &relation)?;
        if self.transaction().in_the_past {
            // No schema change alters the past.
            return Ok(false);
        }
        if table.only && !relation.heirs.is_empty() {
            relations.clear();
        }
        relations.extend((!relations.contains(&relation.id)).then_some(relation.id));
        let locks: Vec<_> = relations.into_iter().map(|relation| object_locks::on_relation(relation, mode)).collect();
        self.lock_objects(&locks, wait, Queueing::Fair).await
    }
}
