//! Retries of a schema change in a cluster below version 8, where it takes no table locks at first.
//!
//! Such a change runs again if another transaction writes its rows meanwhile, and beside steady writers it would never end. So after a few tries it locks
//! its tables. A table that gets its locks for this loses them afterwards: they would cost every later writer a request.

use super::Session;
use crate::catalog::descriptor::Oid;
use crate::catalog::table_locks::{self, Mode};
use crate::ddl::Job;
use crate::error::{Result, SqlState};

/// Tries after which writers wait.
const TRIES_BESIDE_WRITERS: u32 = 3;

/// What the tries of one schema change have come to.
#[derive(Default)]
pub(super) struct Tries {
    /// So many have failed.
    pub failed: u32,
    /// The tables on whose rows it works.
    tables: Vec<Oid>,
    /// Those of them that had no locks before.
    marked: Vec<Oid>,
}

impl Session {
    /// Notes the tables whose definitions the open transaction has changed, and those that `jobs` rewrite, if the jobs read rows.
    pub(super) async fn note_tables(&mut self, jobs: &[Job], tries: &mut Tries) -> Result<()> {
        if !jobs.iter().any(Job::reads_rows) {
            return Ok(());
        }
        let (own, known) = (self.catalog().await?, self.db.catalog.latest());
        let rewritten = jobs.iter().filter_map(|job| if let Job::Rewrite { table, .. } = job { Some(*table) } else { None });
        let there = table_locks::altered(&own).chain(rewritten).filter_map(|oid| known.relations.get(&oid));
        // Views and sequences have no writers to wait for.
        let tables = there.filter(|relation| relation.table().is_some()).filter_map(|table| table_locks::meant(&known, table).ok());
        tries.tables.extend(tables.flatten());
        tries.tables.sort_unstable();
        tries.tables.dedup();
        Ok(())
    }

    /// Has the writers of these tables wait until the transaction ends, if it has been overtaken often enough.
    pub(super) async fn keep_writers_out(&mut self, tries: &mut Tries) -> Result<()> {
        if tries.failed < TRIES_BESIDE_WRITERS || tries.tables.is_empty() || self.transaction().leased {
            return Ok(());
        }
        let catalog = self.catalog().await?;
        tries.tables.retain(|table| catalog.relations.get(table).is_some());
        tries.marked.extend(tries.tables.iter().filter(|table| !table_locks::is_lockable(&catalog, **table)));
        match self.lock_in_order(&tries.tables, Mode::AccessExclusive, false).await {
            // During an upgrade tables have no locks yet.
            Err(error) if error.code == SqlState::FEATURE_NOT_SUPPORTED => Ok(()),
            outcome => outcome,
        }
    }

    /// The schema change is over, either way.
    pub(super) async fn let_writers_in(&mut self, tries: Tries) {
        if tries.marked.is_empty() {
            return;
        }
        if let Some(txn) = &mut self.txn {
            // It has failed, and holds the locks still.
            txn.restart();
            txn.deferred.forget_checks();
            txn.changes = None;
        }
        if let Err(error) = self.db.catalog.make_unlockable(&tries.marked).await {
            tracing::warn!(error = %error.message, "tables keep the locks that a schema change has given them");
        }
    }
}
