//! LOCK TABLE. In a cluster below version 8 it takes the locks of [`table_locks`], and so do the writers of a table that is marked for them.

use meridian_txn::api::{Columns, Get, Isolation, KvError, LockMode, LockWait, Locking, Queueing};
use sqlparser::ast;

use super::Session;
use crate::catalog::descriptor::Oid;
use crate::catalog::object_locks;
use crate::catalog::table_locks::{self, Lock, Mode, Wanted};
use crate::error::{Result, SqlError, SqlState};

impl Session {
    /// Locks tables, one after the other as they are named.
    pub(super) async fn lock_whole(&mut self, names: &[ast::ObjectName], mode: &str, nowait: bool) -> Result<()> {
        let mode = Mode::named(mode).ok_or_else(|| SqlError::internal("an unknown lock mode"))?;
        if mode.is_strong() && self.transaction().read_only {
            let message = "cannot execute LOCK TABLE in a read-only transaction";
            return Err(SqlError::new(SqlState::READ_ONLY_SQL_TRANSACTION, message));
        }
        if self.transaction().leased {
            let wait = if nowait { LockWait::NoWait } else { self.lock_wait() };
            for name in names {
                while self.lock_relation(name, mode.into(), wait).await? {}
            }
            return Ok(());
        }
        let mut tables = vec![];
        for name in names {
            let relation = self.relation(name).await?;
            let catalog = self.catalog().await?;
            let is_table = |id: &Oid| catalog.relations.get(id).is_some_and(|relation| relation.table().is_some());
            tables.extend(table_locks::meant(&catalog, &relation)?.into_iter().filter(is_table));
        }
        self.lock_in_order(&tables, mode, nowait).await
    }

    /// Answers whether the catalog has changed meanwhile, so that the name may stand for another relation.
    async fn lock_relation(&mut self, name: &ast::ObjectName, mode: LockMode, wait: LockWait) -> Result<bool> {
        let relation = self.relation(name).await?;
        let mut relations = table_locks::meant(&*self.catalog().await?, &relation)?;
        if self.transaction().in_the_past {
            // No schema change alters the past.
            return Ok(false);
        }
        relations.extend((!relations.contains(&relation.id)).then_some(relation.id));
        let locks: Vec<_> = relations.into_iter().map(|relation| object_locks::on_relation(relation, mode)).collect();
        self.lock_objects(&locks, wait, Queueing::Fair).await
    }

    /// Locks tables that have rows of their own, in this order.
    pub(super) async fn lock_in_order(&mut self, tables: &[Oid], mode: Mode, nowait: bool) -> Result<()> {
        loop {
            if mode.is_strong() {
                self.make_lockable(tables).await?;
                self.transaction().locked_marked_table = true;
            }
            for table in tables {
                let locks = table_locks::needed(&*self.catalog().await?, &[Wanted::new(*table, mode)]);
                self.take_table_locks(&locks, nowait).await?;
            }
            if !mode.is_strong() {
                return Ok(());
            }
            self.see_present().await?;
            // The previous holder may have taken the mark away (`ddl_retry`).
            if self.unmarked(tables).await?.is_empty() {
                return Ok(());
            }
        }
    }

    /// Those of `tables` that others may write without a lock. What only this session has nobody else writes.
    async fn unmarked(&mut self, tables: &[Oid]) -> Result<Vec<Oid>> {
        let (catalog, known) = (self.catalog().await?, self.db.catalog.latest());
        let is_unmarked = |table: &Oid| !table_locks::is_lockable(&catalog, *table) && known.relations.get(table).is_some();
        Ok(tables.iter().copied().filter(is_unmarked).collect())
    }

    /// What COPY needs to write a table.
    pub(super) async fn lock_marked_to_write(&mut self, table: Oid) -> Result<()> {
        if self.transaction().leased {
            return Ok(());
        }
        let locks = table_locks::needed(&*self.catalog().await?, &[Wanted::new(table, Mode::RowExclusive)]);
        self.take_table_locks(&locks, false).await
    }

    /// After a change of definitions, waits for the transactions that have locked these tables.
    pub(super) async fn lock_altered(&mut self) -> Result<()> {
        let own = self.txn.as_ref().filter(|txn| txn.changes.is_some() && !txn.leased).and_then(|txn| txn.catalog.clone());
        let locks = own.map(|catalog| table_locks::needed_to_alter(&catalog, &self.db.catalog.latest()));
        self.take_table_locks(&locks.unwrap_or_default(), false).await
    }

    /// Takes locks. Whoever has to wait for one goes on from the present: what was done under it is what he waited for.
    pub(super) async fn take_table_locks(&mut self, locks: &[Lock], nowait: bool) -> Result<()> {
        if locks.is_empty() {
            return Ok(());
        }
        let gets = |wait| -> Vec<Get> {
            let get = |(key, strength): &Lock| {
                let lock = Some(Locking { strength: *strength, wait });
                Get { key: key.clone(), columns: Columns::Existence, lock }
            };
            locks.iter().map(get).collect()
        };
        let cancel = self.cancel.clone();
        let wait = LockWait::Block(self.env.settings.ready().lock_timeout);
        let txn = self.transaction();
        let at_once = cancel.run(txn.kv.get(gets(LockWait::NoWait))).await?;
        match at_once {
            Ok(_) => return Ok(()),
            Err(KvError::LockNotAvailable { key }) if nowait => return Err(self.not_available(&key)),
            Err(KvError::LockNotAvailable { .. }) => {}
            Err(error) => return Err(cancel.check().err().unwrap_or_else(|| error.into())),
        }
        let locked = cancel.run(txn.kv.get(gets(wait))).await?;
        locked.map_err(|error| cancel.check().err().unwrap_or_else(|| error.into()))?;
        self.see_present().await
    }

    fn not_available(&self, key: &[u8]) -> SqlError {
        let catalog = self.txn.as_ref().and_then(|txn| txn.catalog.clone()).unwrap_or_else(|| self.db.catalog.latest());
        let table = table_locks::table_of(key).and_then(|table| catalog.relations.get(&table)).map_or("", |table| table.name.as_str());
        SqlError::new(SqlState::LOCK_NOT_AVAILABLE, format!("could not obtain lock on relation \"{table}\""))
    }

    /// Moves the snapshot to the present, if nothing that was read speaks against it.
    async fn see_present(&mut self) -> Result<()> {
        let cancel = self.cancel.clone();
        let txn = self.transaction();
        if txn.isolation == Isolation::ReadCommitted {
            txn.kv.begin_statement();
            return Ok(());
        }
        if txn.isolation == Isolation::RepeatableRead && txn.is_unused() {
            txn.kv.look_now();
            return Ok(());
        }
        cancel.run(txn.kv.advance()).await??;
        Ok(())
    }

    /// Sees to it that all who write these tables take their locks, this transaction among them.
    async fn make_lockable(&mut self, tables: &[Oid]) -> Result<()> {
        let tables = self.unmarked(tables).await?;
        if tables.is_empty() {
            return Ok(());
        }
        let (catalog, known) = (self.catalog().await?, self.db.catalog.latest());
        if tables.iter().any(|table| table_locks::is_altered(&catalog, &known, *table)) {
            return Err(SqlError::unsupported("the first LOCK TABLE of a table in a transaction that has changed its definition")
                .hint("Lock the table before it is changed."));
        }
        self.db.catalog.make_lockable(&tables).await?;
        let untouched = self.savepoints() == 0;
        let txn = self.transaction();
        if untouched && txn.is_unused() && txn.changes.is_none() && !txn.kv.has_writes() {
            txn.kv.restart();
            txn.catalog = None;
        } else {
            self.see_present().await?;
        }
        let catalog = self.catalog().await?;
        if tables.iter().all(|table| table_locks::is_lockable(&catalog, *table)) {
            return Ok(());
        }
        // Its snapshot cannot move to where the table has locks.
        let message = "could not serialize access due to concurrent update";
        Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, message)
            .detail("A table that nobody has locked before gets its locks now, and this transaction has used it without.")
            .hint("The transaction might succeed if retried."))
    }
}
