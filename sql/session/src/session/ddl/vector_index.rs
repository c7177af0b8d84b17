//! The work on rows that is particular to vector indexes: training their centroids before they are filled, and again when the table has grown.

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_sql_ddl::CodebookChange;
use meridian_sql_jobs::Run;

use super::{Change, Job, Step, index_job};
use crate::catalog::descriptor::{IndexDescriptor, Oid};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::vector_index::Codebook;
use crate::error::{Result, SqlError};
use crate::exec::backfill::train_codebook;
use crate::session::Session;
use crate::session::run::Commit;
use crate::session::transaction::BeginOptions;

fn find_index(catalog: &CatalogSnapshot, table: Oid, is_wanted: impl Fn(&IndexDescriptor) -> bool) -> Result<IndexDescriptor> {
    index_job::find_index(catalog, table, is_wanted).cloned().ok_or_else(|| SqlError::internal("the index vanished"))
}

impl Session {
    /// Trains an index that the open transaction is about to fill, if it is a vector index. Returns the number that it has then.
    pub(super) async fn train_inside(&mut self, table: Oid, index: u32) -> Result<u32> {
        let catalog = self.catalog().await?;
        let Ok(index) = find_index(&catalog, table, |own| own.id == index && own.metric().is_some()) else { return Ok(index) };
        let codebook = self.train(table, index.id).await?;
        self.change_catalog(Change::Codebook(table, CodebookChange::Set(index.oid, codebook))).await?;
        Ok(find_index(&*self.catalog().await?, table, |own| own.oid == index.oid)?.id)
    }

    /// The same for an index that writers maintain already. They wait only while its descriptor changes.
    pub(super) async fn train_online(&mut self, table: Oid, index: u32) -> Result<u32> {
        let catalog = self.db.catalog.latest();
        if !catalog.databases.get(&self.database).is_some_and(|database| database.extensions.iter().any(|e| e.name == "vector")) {
            return Ok(index);
        }
        let catalog = self.db.catalog.present().await?;
        let Ok(index) = find_index(&catalog, table, |own| own.id == index && own.metric().is_some()) else { return Ok(index) };
        let Some(codebook) = self.train_beside(table, index.id).await? else { return Ok(index.id) };
        self.in_own_transaction(&Step::Codebook(table, CodebookChange::Set(index.oid, Some(codebook)))).await?;
        Ok(find_index(&*self.db.catalog.present().await?, table, |own| own.oid == index.oid)?.id)
    }

    /// Rebuilds the job's index with new centroids beside readers and writers, unless it has been rebuilt since it had the number `outdated`.
    pub(super) async fn retrain(&mut self, run: &Run, table: Oid, outdated: u32) -> Result<()> {
        let index = run.job.spec.oid();
        let _locks = self.lock_for_build(&[Job::Backfill { table, index: 0 }]).await?;
        let catalog = self.db.catalog.present().await?;
        let Ok(original) = find_index(&catalog, table, |own| own.oid == index) else { return Ok(()) };
        if find_index(&catalog, table, |own| own.replaces(&original)).is_err() {
            if original.id != outdated {
                return Ok(());
            }
            run.set_progress("training centroids", 0, 0);
            let Some(codebook) = self.train_beside(table, original.id).await? else { return Ok(()) };
            self.in_own_transaction(&Step::Codebook(table, CodebookChange::AddCopy(index, codebook))).await?;
        }
        let copy = find_index(&*self.db.catalog.present().await?, table, |own| own.replaces(&original))?.id;
        let _progress = self.show_index_build(table, copy);
        self.fill_entries(table, copy, Some(run)).await?;
        self.in_own_transaction(&Step::Codebook(table, CodebookChange::Swap(index))).await.map(drop)
    }

    /// Trains on a snapshot of the present, in a transaction of its own.
    async fn train_beside(&mut self, table: Oid, index: u32) -> Result<Option<Arc<Codebook>>> {
        let options = BeginOptions { level: Some("serializable"), read_only: Some(false), ..BeginOptions::default() };
        self.txn = Some(self.new_transaction(false, &options));
        self.transaction().kv.declare().read_only();
        let codebook = self.train(table, index).await?;
        self.transaction().kv.rollback().await;
        self.finish_transaction(true);
        Ok(codebook)
    }

    async fn train(&mut self, table: Oid, index: u32) -> Result<Option<Arc<Codebook>>> {
        let catalog = self.catalog().await?;
        let relation = catalog.relations.get(&table).cloned().ok_or_else(|| SqlError::internal("the table vanished"))?;
        self.transaction().kv.begin_statement();
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        let mut lender = self.lender().await?;
        let mut cx = lender.context(Arc::from([]), Commit::Later, memory, spill)?;
        let checks = cx.expressions.row_checks(&relation)?;
        let trained: BoxFuture<'_, Result<Option<Codebook>>> = Box::pin(train_codebook(&relation, index, &checks, &mut cx));
        Ok(trained.await?.map(Arc::new))
    }
}
