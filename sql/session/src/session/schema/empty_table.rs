//! Gives an empty table new storage in the middle of a large load, so that the rows can be ingested.
//!
//! The change is that of TRUNCATE, under an `EXCLUSIVE` lock. It is only an optimization: it waits for no lock, and moves no snapshot. It also serves
//! a table that the transaction has created or truncated before a savepoint, such as that of each READ COMMITTED statement.

use meridian_storage::Span;
use meridian_storage::mvcc::Direction;
use meridian_txn::api::span_config::borders::border_rows;
use meridian_txn::api::{Columns, KvError, LockMode, LockWait, Queueing, ReadOptions, Scan, TxnOptions};

use super::ddl_locks::DdlLocking;
use crate::catalog::colocation::index_spans;
use crate::catalog::descriptor::{Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::keys::table_prefix;
use crate::catalog::objects::Kind;
use crate::catalog::replication::markers;
use crate::catalog::store::CatalogChanges;
use crate::catalog::uses::Uses;
use crate::error::Result;
use crate::session::Session;

impl Session {
    /// Whether the next statement may ask for new storage. A calling statement, a bound portal or a deferred check would go on using the old one.
    pub(in crate::session) fn may_replace_storage(&self) -> bool {
        let is_top_level =
            self.env.routines.depth == 0 && self.altered.is_none() && self.portals.values().all(|portal| portal.snapshot.is_none());
        is_top_level && self.txn.as_ref().is_some_and(|txn| txn.deferred.is_empty() && txn.view.rebuilt.is_empty())
    }

    /// Does nothing if another transaction uses the table, or has written it. The running statement must see no row there.
    pub(in crate::session) async fn replace_empty_storage(&mut self, table: Oid) -> Result<()> {
        let (catalog, cancel) = (self.planned_with().await?, self.cancel.clone());
        let Some((relation, stored)) = catalog.relations.get(&table).and_then(|relation| Some((relation, relation.table()?))) else {
            return Ok(());
        };
        let txn = self.transaction();
        let published = txn.view.shared().and_then(|shared| shared.relations.get(&table)?.table());
        let is_published = published.is_some_and(|published| published.storage_id == stored.storage_id);
        // In a block a new lock would last for as long as the client likes, and could block that client's other connections.
        if is_published && txn.explicit {
            return Ok(());
        }
        let storage = cancel.run(self.db.catalog.allocate_oid()).await??;
        let txn = self.transaction();
        let mut changes = txn.changes.clone().unwrap_or_else(|| CatalogChanges::new(&catalog));
        changes.replace_storage(RelationDescriptor::clone(relation), storage);
        let locks =
            DdlLocking { tables: Some(LockMode::Exclusive), ..DdlLocking::default() }.locks(&catalog, &changes, &Uses::default(), &[]);
        let held_before = txn.locks.count();
        match cancel.run(txn.locks.acquire(&locks, LockWait::NoWait, Queueing::Fair)).await? {
            Err(KvError::LockNotAvailable { .. }) => return Ok(()),
            acquired => acquired?,
        };
        if !cancel.run(self.is_unused(table, stored)).await?? || !cancel.run(self.prepare_confined_ranges(&mut changes)).await?? {
            self.transaction().locks.release_to(held_before);
            return Ok(());
        }
        let txn = self.transaction();
        if is_published {
            txn.kv.delete(markers::of_load(table))?;
        }
        let snapshot = changes.flush(txn.kv.as_mut()).await?;
        (txn.catalog, txn.changes) = (Some(snapshot), Some(changes));
        self.see_temporary();
        if self.newer_catalog().is_some() { self.look_at_present().await } else { Ok(()) }
    }

    /// Moves the ranges of the new storage to where its rows may be. `false`: they did not get there, so the load uses the old storage.
    async fn prepare_confined_ranges(&mut self, changes: &mut CatalogChanges) -> Result<bool> {
        let kv = self.db.kv.clone();
        match changes.prepare_ranges(&kv, self.transaction().kv.as_mut()).await {
            Err(error) if matches!(error.kv(), Some(KvError::Unavailable(_))) => Ok(false),
            prepared => prepared.map(|()| true),
        }
    }

    /// Whether the locked table has the same definition at present, no committed row, and no range boundary that a user has asked for.
    async fn is_unused(&mut self, table: Oid, stored: &TableDescriptor) -> Result<bool> {
        let (newest, _) = self.newest_shared().await?;
        if self.transaction().view.shared().is_none_or(|shared| shared.differs(&newest, Kind::Relation, table)) {
            return Ok(false);
        }
        let mut spans = index_spans(stored, &stored.primary);
        spans.push(border_rows(&Span::prefix(table_prefix(stored.storage_id))));
        let first_row = |span| Scan {
            span,
            direction: Direction::Forward,
            columns: Columns::Existence,
            limit_rows: 1,
            limit_bytes: 0,
            program: None,
            lock: None,
        };
        let mut reader = self.db.kv.begin(TxnOptions { read_only: true, ..TxnOptions::default() });
        let pages = reader.reader(ReadOptions::DEFAULT).scan_many(spans.into_iter().map(first_row).collect()).await?;
        Ok(pages.iter().all(|page| page.rows.is_empty() && page.resume.is_none()))
    }
}
