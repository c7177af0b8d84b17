//! What becomes of temporary tables at the end of a transaction, and when the session throws them away.

use futures::future::BoxFuture;
use meridian_txn::api::LockMode;

use super::ddl_locks::DdlLocking;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::{OnCommit, RelationDescriptor};
use crate::catalog::temporary::Temporary;
use crate::ddl::quote;
use crate::error::Result;
use crate::session::Session;
use crate::session::ddl::Change;
use crate::session::internal::Discard;

impl Session {
    /// The temporary objects that the transaction sees.
    fn temporary_now(&self) -> &Temporary {
        match self.txn.as_ref().and_then(|txn| txn.changes.as_ref()) {
            Some(changes) => changes.snapshot().temporary(),
            None => &self.temporary,
        }
    }

    /// Whether ON COMMIT may have something to do.
    pub(in crate::session) fn has_temporary(&self) -> bool {
        self.temporary_now().schema().is_some()
    }

    /// What ON COMMIT says, right before the commit.
    pub(in crate::session) async fn apply_on_commit(&mut self) -> Result<()> {
        let temporary = self.temporary_now();
        let which = |what: OnCommit| temporary.tables_and_partitions().filter(move |table| table.on_commit == what);
        let dropped: Vec<_> = which(OnCommit::Drop).map(|table| table.id).collect();
        let schema = temporary.schema().map(|schema| quote(&schema.name)).unwrap_or_default();
        let name = |table: &RelationDescriptor| format!("{schema}.{}", quote(&table.name));
        // Partitions and children have their own ON COMMIT.
        let emptied: Vec<String> = which(OnCommit::DeleteRows).filter(|table| table.partitioned.is_none()).map(name).collect();
        // Without writes, the transaction has put no rows there.
        let written = self.txn.as_ref().is_some_and(|txn| txn.kv.has_writes());
        for table in emptied.iter().filter(|_| written) {
            self.internal_write(&format!("DELETE FROM ONLY {table}"), None).await?;
        }
        if !dropped.is_empty() {
            self.drop_temporary(Change::Discard(dropped)).await?;
        }
        Ok(())
    }

    /// DISCARD TEMP
    pub(in crate::session) async fn discard_temporary(&mut self) -> Result<()> {
        if self.temporary_now().is_empty() { Ok(()) } else { self.drop_temporary(Change::DiscardTemporary).await }
    }

    /// Drops temporary objects. Permanent ones that depend on them change too, so they are locked.
    async fn drop_temporary(&mut self, change: Change<'_>) -> Result<()> {
        let locking = DdlLocking { tables: Some(LockMode::AccessExclusive), ..DdlLocking::default() };
        let around = std::mem::replace(&mut self.transaction().ddl, locking);
        let outcome = Box::pin(self.change_catalog_and_rows(change)).await;
        self.transaction().ddl = around;
        outcome
    }

    /// Drops the columns, defaults, triggers and other permanent objects that use the temporary types or routines of a session that ends.
    pub(in crate::session) fn drop_users_of_temporary_objects(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // The session's own token may be cancelled for good.
            self.cancel = CancelToken::default();
            if let Err(error) = self.simple_query("DISCARD TEMP", &mut Discard).await {
                tracing::warn!(%error, "objects that use temporary types or functions of an ended session are still there");
            }
        })
    }
}
