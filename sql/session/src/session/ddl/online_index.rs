//! CREATE INDEX outside a block, in three steps with transactions of their own.
//!
//! First the index appears as write-only, under a short lock, so that every later writer maintains it. Then the entries of the existing rows are
//! written beside the writers (`exec::backfill`). Then readers may use it. A failure on the way removes the index.
//!
//! `ddl_command_end` triggers fire in the last transaction. After a `ddl_command_start` trigger, whose work must commit with the index, only
//! CONCURRENTLY builds online.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use meridian_sql_jobs::{JobId, JobKind, Run};
use meridian_storage::Key;
use meridian_txn::ObjectLocks;
use meridian_txn::api::{LockMode, Queueing, SessionId};

use super::index_job::FillReporter;
use super::{Change, Job, Step};
use crate::catalog::descriptor::{IndexDescriptor, IndexState, Oid};
use crate::catalog::object_locks;
use crate::error::{Result, SqlError};
use crate::exec::backfill::{FillState, resume_fill};
use crate::front::statement::CreateIndex;
use crate::rights::Rights;
use crate::session::Session;
use crate::session::event_triggers::WatchedCommand;
use crate::session::run::Commit;
use crate::session::schema::ddl_locks::DdlLocking;
use crate::session::transaction::BeginOptions;

/// A write-only index that is being filled.
pub(super) struct Build {
    pub table: Oid,
    /// Its number, which changes when a vector index gets its centroids.
    pub index: u32,
    pub watched: Option<Arc<WatchedCommand>>,
}

impl Session {
    /// Commits the new indexes as write-only, and fills them beside the writers.
    pub(super) async fn build_online(&mut self, work: Vec<Job>, watched: Option<Arc<WatchedCommand>>) -> Result<()> {
        let (mut locks, mut builds) = (self.lock_for_build(&work).await?, Vec::new());
        for item in work {
            if let Job::Backfill { table, index } = item {
                builds.push((Build { table, index, watched: watched.clone() }, self.create_index_job(table, index).await?));
            }
        }
        // Every writer must maintain the index before the first row is indexed.
        self.commit_kv().await?;
        self.finish_transaction(true);
        for (mut build, job) in builds {
            if let Some(job) = job {
                self.build_in_foreground(build, job, &mut locks).boxed().await?;
            } else if let Err(error) = self.fill_and_publish(&mut build, None).await {
                return self.remove_after_failure(build.table, build.index, &mut locks).await.and(Err(error));
            }
        }
        Ok(())
    }

    /// The second and the third step.
    pub(super) fn fill_and_publish<'a>(&'a mut self, build: &'a mut Build, run: Option<&'a Run>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let _progress = self.show_index_build(build.table, build.index);
            if run.is_none_or(|run| run.job.checkpoint.is_empty()) {
                build.index = self.train_online(build.table, build.index).boxed().await?;
            }
            let Build { table, index, .. } = *build;
            self.fill_entries(table, index, run).await?;
            if self.db.catalog.latest().relations.get(&table).is_some_and(|relation| relation.by_row().is_some()) {
                // Writers that come now look for their key in the index, which has all keys by now.
                self.in_own_transaction(&Step::Compare { table, index }).await?;
            }
            self.in_own_transaction(&Step::Publish { table, index, watched: build.watched.clone() }).await.map(drop)
        })
    }

    /// `IF NOT EXISTS` must not accept an unfinished index. Waits for its build, and removes it if that has stopped.
    pub(super) async fn settle_unfinished_index(&mut self, create: &CreateIndex, whole: bool) -> Result<()> {
        let Some((table, index)) = self.unfinished_index(create).await? else { return Ok(()) };
        // In a block, the job could be waiting for this transaction.
        if whole {
            self.cancel.run(self.db.jobs.wait(JobId::new(JobKind::IndexBuild, index.oid.into()), |_| false)).await??;
        }
        let queueing = if whole { Queueing::Online } else { Queueing::Fair };
        self.transaction().ddl = DdlLocking { queueing, ..DdlLocking::default() };
        // A builder holds ROW SHARE.
        self.lock_objects(&[object_locks::on_relation(table, LockMode::Exclusive)], self.lock_wait(), queueing).await?;
        if let Some((table, index)) = self.unfinished_index(create).await? {
            self.change_catalog(Change::RemoveUnfilled { table, index: index.id }).await?;
        }
        if whole {
            self.commit_kv().await?;
            self.finish_transaction(true);
        }
        Ok(())
    }

    /// The table and the index that `IF NOT EXISTS` would find, if that index is not yet readable.
    async fn unfinished_index(&mut self, create: &CreateIndex) -> Result<Option<(Oid, IndexDescriptor)>> {
        let Some(name) = create.name.as_ref().filter(|_| create.if_not_exists) else { return Ok(None) };
        // The statement itself reports a table that is missing.
        let Ok(relation) = self.relation(&create.table).await else { return Ok(None) };
        let mut indexes = relation.table().into_iter().flat_map(|table| table.all_indexes());
        let Some(index) = indexes.find(|index| index.name == *name && index.state == IndexState::WriteOnly && !index.damaged) else {
            return Ok(None);
        };
        Rights::new(&*self.catalog_of_rights().await?, self.database, self.env.role).own(&relation)?;
        Ok(Some((relation.id, index.clone())))
    }

    /// Keeps the tables of an online index build from being dropped, truncated or altered until the value is dropped.
    pub(super) async fn lock_for_build(&mut self, jobs: &[Job]) -> Result<ObjectLocks> {
        let tables = jobs.iter().filter_map(|job| if let Job::Backfill { table, .. } = job { Some(*table) } else { None });
        let wanted: Vec<_> = tables.map(|table| object_locks::on_relation(table, LockMode::RowShare)).collect();
        let mut locks = self.db.kv.object_locks(SessionId(self.pid));
        self.cancel.run(locks.acquire(&wanted, self.lock_wait(), Queueing::Fair)).await??;
        Ok(locks)
    }

    /// Indexes all rows beside those who change them; answers those that have to be indexed once more.
    async fn fill_beside(&mut self, table: Oid, index: u32, run: Option<&Run>) -> Result<Vec<Key>> {
        // One snapshot of the present, whatever the session prefers: writers that come after it maintain the index.
        let options = BeginOptions { level: Some("serializable"), read_only: Some(false), ..BeginOptions::default() };
        let txn = self.new_transaction(false, &options);
        self.txn = Some(txn);
        self.transaction().kv.declare().read_only();
        let catalog = self.catalog().await?;
        let relation = catalog.relations.get(&table).cloned().ok_or_else(|| SqlError::internal("the table vanished"))?;
        let memory = self.memory_budget();
        let spill = self.spill_area();
        let mut lender = self.lender().await?;
        let mut cx = lender.context(Arc::from([]), Commit::Later, memory, spill)?;
        let checks = cx.expressions.row_checks(&relation)?;
        let reporter = run.map(|run| FillReporter::new(run, &catalog, &relation, index));
        let start = reporter.as_ref().map(FillReporter::start).transpose()?.unwrap_or_default();
        let report = |state: &FillState| reporter.iter().for_each(|reporter| reporter.report(state));
        let filled: BoxFuture<'_, Result<Vec<Key>>> = Box::pin(resume_fill(&relation, index, &checks, start, &report, &mut cx));
        let anew = filled.await?;
        drop(cx);
        drop(lender);
        self.transaction().kv.rollback().await;
        self.finish_transaction(true);
        Ok(anew)
    }

    pub(super) async fn remove_after_failure(&mut self, table: Oid, index: u32, build_locks: &mut ObjectLocks) -> Result<()> {
        self.abandon().await;
        // The removal may have to wait for a transaction that waits for these locks.
        build_locks.release_to(0);
        // Whatever stopped the statement does not stop this: half an index would stay, and be maintained for ever.
        self.cancel.clean_up();
        self.in_own_transaction(&Step::Remove { table, index }).await.map(|_| ())
    }

    /// Writes the entries of the existing rows, beside the writers.
    pub(super) async fn fill_entries(&mut self, table: Oid, index: u32, run: Option<&Run>) -> Result<()> {
        let rows = self.fill_beside(table, index, run).await?;
        Box::pin(self.index_contended_rows(table, index, &rows)).await?;
        self.build_companion_online(table, index).boxed().await
    }
}
