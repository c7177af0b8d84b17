//! The lock modes of schema changes, which are PostgreSQL's, and the locks of their work on rows.

use meridian_txn::api::{Isolation, LockMode, ObjectLock, Queueing};

use crate::catalog::changes::CatalogChanges;
use crate::catalog::descriptor::Oid;
use crate::catalog::object_locks::ChangeLocks;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::uses::Uses;
use crate::ddl::Job;
use crate::error::Result;
use crate::front::statement::{RegionStatement, RightsStatement, Rule, TriggerStatement, TypeAction, TypeStatement};
use crate::front::{AlterAction, ColumnChange, Ddl};
use crate::session::Session;
use crate::session::run::Running;

/// How the steps of one schema change lock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DdlLocking {
    /// The mode for the tables that it changes; `None`: their writers are not concerned.
    pub tables: Option<LockMode>,
    /// The table of an ALTER TABLE. It is locked also if the statement finds nothing to change.
    pub named: Option<Oid>,
    pub queueing: Queueing,
    /// A serializable transaction keeps the writers of the tables that it only reads waiting. Otherwise they would fail its commit, on every try.
    pub locks_sources: bool,
}

impl Default for DdlLocking {
    fn default() -> Self {
        DdlLocking { tables: None, named: None, queueing: Queueing::Fair, locks_sources: false }
    }
}

impl DdlLocking {
    /// `whole`: the statement is a transaction of its own, which runs again after a conflict. `failed`: how often it has.
    pub fn of(ddl: &Ddl, whole: bool, failed: u32) -> Self {
        let queueing = if whole { Queueing::Online } else { Queueing::Fair };
        DdlLocking { tables: table_mode(ddl), named: None, queueing, locks_sources: !whole || failed > 0 }
    }

    /// Whether it keeps the writers of its tables waiting.
    fn excludes_writers(self) -> bool {
        self.tables.is_some_and(|mode| mode.conflicts(LockMode::RowExclusive))
    }

    /// The locks of one step: `changes` has what it did to `before`, `uses` what it looked up, and `jobs` what it leaves to do.
    pub fn locks(self, before: &CatalogSnapshot, changes: &CatalogChanges, uses: &Uses, jobs: &[Job]) -> Vec<ObjectLock> {
        let mut locks = ChangeLocks::new(before, changes);
        locks.changed(self.tables);
        locks.used(uses);
        if let Some((table, mode)) = self.named.zip(self.tables) {
            locks.table(table, mode);
        }
        // Taken now, so that the jobs need no stronger lock than the one that they begin with.
        let mode = self.tables.unwrap_or(LockMode::Share);
        for job in jobs {
            match job {
                Job::Backfill { table, .. } | Job::CheckExclusion { table, .. } | Job::Rewrite { table, .. } => locks.table(*table, mode),
                Job::MustBeEmpty { error, .. } if self.excludes_writers() => locks.table(error.table, LockMode::Share),
                Job::BecomePartition { table, parent } => [*table, *parent].into_iter().for_each(|table| locks.table(table, mode)),
                Job::LeaveTable { partition, .. } => locks.table(*partition, mode),
                Job::ResetSequence { sequence, .. } | Job::KeepSequence { sequence, .. } => {
                    locks.table(*sequence, LockMode::ShareRowExclusive)
                }
                // The tables that this step has listed and has checked must be all.
                Job::Regions(statement) => {
                    if let RegionStatement::Database { name, .. } = &**statement {
                        locks.regions(name);
                    }
                }
                _ => {}
            }
        }
        locks.finish()
    }
}

/// Whether the statement runs a query of the user's, whose reads have the session's isolation level.
pub(in crate::session) fn runs_query(ddl: &Ddl) -> bool {
    matches!(ddl, Ddl::CreateTableAs(_) | Ddl::Refresh(_))
}

fn table_mode(ddl: &Ddl) -> Option<LockMode> {
    Some(match ddl {
        Ddl::Rights(statement) if matches!(**statement, RightsStatement::Privileges(..)) => return None,
        // A new label restricts no row.
        Ddl::Types(statement) if adds_label(statement) => return None,
        Ddl::Comment { .. } | Ddl::Statistics(_) => LockMode::ShareUpdateExclusive,
        Ddl::CreateIndex(_) | Ddl::Reindex { .. } => LockMode::Share,
        // The tables that a new one refers to, or inherits from.
        Ddl::CreateTable(_) | Ddl::AlterSequence { .. } => LockMode::ShareRowExclusive,
        Ddl::Trigger(statement) if matches!(**statement, TriggerStatement::Create(_)) => LockMode::ShareRowExclusive,
        Ddl::Refresh(refresh) if refresh.concurrently => LockMode::Exclusive,
        Ddl::AlterTable { actions, .. } => actions.iter().map(action_mode).max()?,
        _ => LockMode::AccessExclusive,
    })
}

fn adds_label(statement: &TypeStatement) -> bool {
    matches!(statement, TypeStatement::Alter { action, .. } if matches!(**action, TypeAction::AddValue { .. }))
}

fn action_mode(action: &AlterAction) -> LockMode {
    match action {
        AlterAction::ValidateConstraint(_)
        | AlterAction::Harmless(_)
        | AlterAction::AlterColumn { change: ColumnChange::Statistics(_) | ColumnChange::Harmless(_), .. } => {
            LockMode::ShareUpdateExclusive
        }
        AlterAction::AddConstraint(constraint) if matches!(constraint.rule, Rule::Foreign(_) | Rule::ForeignWith(..)) => {
            LockMode::ShareRowExclusive
        }
        AlterAction::TriggerFiring { .. } => LockMode::ShareRowExclusive,
        _ => LockMode::AccessExclusive,
    }
}

impl Session {
    /// Begins a statement that a schema change runs on rows. `role`: it has a query of this user in it. Without one, it checks or copies rows, and every row
    /// that commits before the schema change must be among them.
    pub(in crate::session) async fn begin_job(&mut self, sql: &str, role: Option<Oid>) -> Result<Running> {
        let parsed = crate::session::run::parse_generated(sql)?;
        loop {
            self.transaction().kv.begin_statement();
            let catalog = self.catalog().await?;
            let planned = self.plan_anew(&catalog, &parsed, &[], role, &[]).await?;
            planned.prepared.allowed()?;
            if !planned.prepared.asked.untracked_xmin.is_empty() && self.track_xmin(&planned.prepared).await? {
                continue;
            }
            let txn = self.transaction();
            let (locking, all_rows) = (txn.ddl, role.is_none() && txn.ddl.excludes_writers());
            let mut locks = planned.prepared.object_locks().to_vec();
            if let Some(changes) = &txn.changes
                && (all_rows || (locking.locks_sources && txn.isolation == Isolation::Serializable && changes.is_shared()))
            {
                let mut sources = ChangeLocks::new(&catalog, changes);
                let tables =
                    planned.prepared.relations.iter().filter(|oid| catalog.relations.get(oid).is_some_and(|r| r.table().is_some()));
                tables.for_each(|table| sources.table(*table, LockMode::Share));
                locks.extend(sources.finish());
            }
            let changed = self.lock_objects(&locks, self.lock_wait(), locking.queueing).await?;
            let outdated = changed || (all_rows && self.see_locked_work().await?);
            if !outdated {
                return Ok(self.running(&planned, false));
            }
        }
    }

    /// Moves the snapshot above the work of the last holders of the tables that the transaction has locked. Answers whether it had to.
    pub(in crate::session) async fn see_locked_work(&mut self) -> Result<bool> {
        let txn = self.transaction();
        if txn.locks_released <= txn.kv.read_timestamp() {
            return Ok(false);
        }
        self.advance_or_fail().await.map(|()| true)
    }
}
