//! Schema changes of a session: the catalog part by `ddl`, then the work on rows, all in one transaction.
//!
//! Each step changes a copy of the transaction's catalog, and then locks what it has changed and looked up (`ddl_locks`). If the catalog has changed by the
//! time that it has the locks, the step runs again.
//!
//! CREATE INDEX outside a block runs online (`online_index`), as a job (`index_job`).

mod contended_rows;
mod extension_script;
mod index_companions;
mod index_in_transaction;
pub mod index_job;
mod new_tables;
mod online_index;
mod row_placement;
mod sequences;
mod vector_index;

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
pub(super) use meridian_sql_ddl::Change;
use meridian_sql_ddl::{Altered, CodebookChange};
use meridian_sql_logical_replication::outbound::slots::remove_slots_of;
use meridian_storage::{Key, Span};
use meridian_txn::api::{LockMode, Queueing};

use super::Session;
use super::analyze::SessionAnalyzer;
use super::api::ResultSink;
use super::database::SqlCounters;
use super::event_triggers::WatchedCommand;
use super::isolation::retry::{RetryPoint, forced_conflict, is_conflict};
use super::pin;
use super::run::Commit;
use super::schema::ddl_locks::{DdlLocking, runs_query};
use super::transaction::BeginOptions;
use crate::catalog::companion::CompanionState;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::CatalogChanges;
use crate::catalog::trigger::TriggerTiming;
use crate::catalog::uses::{self, Recorder, Uses};
use crate::ddl::{DdlRun, Job, JobError, NamedObjects, VALUES, command_tag, duplicates, pass};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::backfill::{IndexWriters, backfill_rows};
use crate::front::statement::ReplicationStatement;
use crate::front::{AlterAction, ColumnChange, Ddl, NameAction};
use crate::rights::Rights;
use crate::rights::check::refused;
use crate::types::{DataType, Datum};

/// Runs of a schema change inside the server before a serialization failure is shown.
const MAX_DDL_RETRIES: u32 = 30;

impl Session {
    /// Runs a schema change and answers for it.
    pub(super) async fn ddl(&mut self, ddl: &Ddl, text: &str, alone: bool, sink: &mut dyn ResultSink) -> Result<()> {
        self.leave_lag();
        let prepared = self.with_prepared_query(ddl).await?;
        let ddl = prepared.as_ref().unwrap_or(ddl);
        self.refuse_transition_tables(ddl)?;
        if let Ddl::SplitAt { relation, index, change, rows } = ddl {
            if !self.is_superuser() {
                return Err(refused("must be superuser to split ranges"));
            }
            return self.split_at(relation, index.as_ref(), *change, rows, sink).await;
        }
        let whole = alone && self.begins_implicit();
        if matches!(ddl, Ddl::CreateDatabase { .. } | Ddl::DropDatabase { .. }) && !whole {
            let word = if matches!(ddl, Ddl::CreateDatabase { .. }) { "CREATE DATABASE" } else { "DROP DATABASE" };
            let message = format!("{word} cannot run inside a transaction block");
            return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
        }
        if self.transaction().read_only {
            let message = format!("cannot execute {} in a read-only transaction", command_tag(ddl));
            return Err(SqlError::new(SqlState::READ_ONLY_SQL_TRANSACTION, message));
        }
        if let Some(change) = super::schema::default_zone::change_of(ddl) {
            return Box::pin(self.configure_default_zone(change, sink)).await;
        }
        let with_value = self.with_value(ddl)?;
        let ddl = with_value.as_ref().unwrap_or(ddl);
        self.clear_for(ddl).await?;
        if let Ddl::CreateIndex(create) = ddl {
            self.settle_unfinished_index(create, whole).await?;
        }
        if whole {
            // Its table locks keep the rows that it checks or copies from changing.
            let has_event_triggers = !self.db.catalog.latest().event_triggers(self.database).is_empty();
            let runs_query = has_event_triggers || runs_query(ddl) || !self.truncate_triggers(ddl).await?.is_empty();
            let txn = self.transaction();
            let level = if runs_query { txn.level } else { "read committed" };
            if level != txn.level {
                self.change_modes(&BeginOptions { level: Some(level), ..BeginOptions::default() })?;
            }
        }
        sink.mark();
        let mut notices = Vec::new();
        let replication = if let Ddl::Replication { statement, .. } = ddl { Some(&**statement) } else { None };
        let outcome = match replication {
            // What it does at the publisher cannot be repeated, so the caller commits it.
            Some(ReplicationStatement::Subscription(name, change)) => {
                let before = self.replication_definitions().await?;
                match self.ddl_until_done(ddl, text, false, &mut notices).boxed().await {
                    Ok(tag) => self.finish_subscription_change((name, change), &before, whole).boxed().await.map(|()| tag),
                    failed => failed,
                }
            }
            _ => self.ddl_until_done(ddl, text, whole, &mut notices).await,
        };
        self.send_queued_notices(sink).await?;
        self.send_notices(notices, sink).await?;
        sink.complete(&outcome?).await
    }

    /// A schema change that is a `whole` transaction runs again after a conflict. `notices` gets those of the last try, also if that fails.
    async fn ddl_until_done(&mut self, ddl: &Ddl, text: &str, whole: bool, notices: &mut Notices) -> Result<String> {
        let point = whole.then(|| Box::new(self.restart_point()));
        let mut failures = 0;
        loop {
            notices.clear();
            let outside = self.env.routines.retries_outside;
            self.env.routines.retries_outside |= whole;
            let altered_outside = self.altered.replace(Altered::new());
            let outcome = self.ddl_once(ddl, text, point.as_deref(), failures, notices).await;
            self.altered = altered_outside;
            self.env.routines.retries_outside = outside;
            let error = match outcome {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            failures += 1;
            match point.as_deref().filter(|point| failures <= MAX_DDL_RETRIES && self.may_retry(point, &error, failures)) {
                Some(point) => Box::pin(self.return_to(point, &error)).await?,
                None => return Err(self.explain_commit_error(error)),
            }
        }
    }

    /// Databases are dropped and renamed when nobody else is in them.
    async fn clear_for(&mut self, ddl: &Ddl) -> Result<()> {
        let (name, force) = match ddl {
            Ddl::DropDatabase { name, force, .. } => (name, *force),
            Ddl::AlterDatabase { name, action: NameAction::Rename(_) } => (name, false),
            _ => return Ok(()),
        };
        let catalog = self.catalog().await?;
        let current = catalog.databases.get(&self.database).is_some_and(|d| d.name == *name);
        // A role that may not drop the database ends nobody's session: the statement itself refuses it.
        let rights = Rights::new(&catalog, self.database, self.env.role);
        let may_go = catalog.database_named(name).is_none_or(|d| rights.has(d.owner) && !d.is_marked_template());
        if current || !may_go { Ok(()) } else { self.clear_database(name, force).await }
    }

    /// `point`: where the schema change begins, if it is a whole transaction.
    async fn ddl_once(
        &mut self,
        ddl: &Ddl,
        text: &str,
        point: Option<&RetryPoint>,
        failures: u32,
        notices: &mut Notices,
    ) -> Result<String> {
        let whole = point.is_some();
        self.transaction().ddl = DdlLocking::of(ddl, whole, failures);
        let mut watched = Box::pin(self.start_command(ddl, text, whole)).await?;
        if let (Ddl::AlterTable { name, .. }, false) = (ddl, whole) {
            let named = self.relation(name).await.ok().map(|table| table.id);
            self.transaction().ddl.named = named;
        }
        let (mut tag, mut rows) = (String::new(), 0);
        let steps = extension_script::steps(ddl, &*self.catalog().await?, self.database)?.or_else(|| in_steps(ddl));
        let steps: Vec<&Ddl> = steps.iter().flatten().chain(steps.is_none().then_some(ddl)).collect();
        for (n, step) in steps.iter().enumerate() {
            let mut changed = self.change_catalog_with_notices(Change::Statement(step), notices).await?;
            if let Some(command) = &mut watched {
                Box::pin(self.watch_step(command, step, &mut changed)).await?;
            }
            if let Some(dropped) = dropped_database(step, &changed.before) {
                Box::pin(remove_slots_of(dropped, self.transaction().kv.as_mut())).await?;
            }
            if n == 0 {
                tag = changed.tag;
            }
            notices.extend(changed.notices);
            if whole && builds_online(ddl, &changed.jobs, watched.as_ref()) {
                if let Some(command) = &mut watched {
                    Box::pin(self.describe_command(command, ddl, text)).await?;
                    self.run_deferred_checks(false).await?;
                }
                self.build_online(changed.jobs, watched.map(Arc::new)).await?;
                return Ok(tag);
            }
            for job in changed.jobs {
                if let (Some(command), Job::Rewrite { table, .. }) = (&watched, &job) {
                    Box::pin(self.announce_rewrite(command, step, *table)).await?;
                }
                rows += self.job(job).await?;
            }
            if changed.skipped {
                break;
            }
        }
        if self.alters_row_placement() {
            self.settle_row_placement(notices).boxed().await?;
        }
        if let Ddl::Truncate(truncate) = ddl {
            Box::pin(self.record_truncate(truncate)).await?;
        }
        self.fire_truncate_triggers(ddl, TriggerTiming::After).await?;
        if let Some(command) = &mut watched {
            Box::pin(self.describe_command(command, ddl, text)).await?;
            Box::pin(self.end_command(command)).await?;
        }
        if let Some(point) = point {
            if failures == 0 && self.forces_retry(point) {
                return Err(forced_conflict());
            }
            self.commit_kv().await?;
            SqlCounters::add(&self.db.counters.commits);
            self.finish_transaction(true);
        }
        Ok(if tag == "SELECT" { format!("SELECT {rows}") } else { tag })
    }

    /// Notes a step for event triggers, and queues its notices behind theirs.
    async fn watch_step(&mut self, command: &mut WatchedCommand, step: &Ddl, changed: &mut Changed) -> Result<()> {
        self.queue_notices(std::mem::take(&mut changed.notices)).await?;
        command.note_step(changed.before.clone(), std::mem::take(&mut changed.named));
        self.announce_in_place(command, step, &changed.before, &changed.jobs).await
    }

    /// Changes the catalog under its locks, and writes what was changed into the open transaction.
    pub(super) async fn change_catalog(&mut self, change: Change<'_>) -> Result<Changed> {
        self.change_catalog_with_notices(change, &mut Vec::new()).await
    }

    /// The same. If the change is refused, the notices that came before its error are added to `before_error`.
    async fn change_catalog_with_notices(&mut self, change: Change<'_>, before_error: &mut Notices) -> Result<Changed> {
        let mut has_fired = false;
        let (changed, mut changes) = loop {
            let catalog = self.catalog().await?;
            let looked = Recorder::default();
            let mut notices = Vec::new();
            let outcome = looked.during(self.change_copy(&catalog, change.clone(), &mut notices)).await;
            let uses = looked.take();
            if self.newer_catalog().is_some_and(|present| catalog.differs_in(&present, &uses)) {
                self.advance_or_fail().await?;
                continue;
            }
            before_error.append(&mut notices);
            let (changed, changes) = outcome?;
            if self.lock_change(&catalog, &changes, &uses, &changed.jobs).await? {
                continue;
            }
            if let Change::Statement(ddl) = change {
                self.refuse_busy_tables(ddl, &catalog, &changes, &changed.jobs)?;
                let check =
                    if matches!(ddl, Ddl::Truncate(_)) { Self::check_published_truncation } else { Self::check_altered_publications };
                if let Err(refusal) = check(self, &catalog, changes.snapshot()) {
                    Box::pin(self.refuse_unless_recorded(refusal)).await?;
                }
                // BEFORE TRUNCATE triggers see the rows under the locks, and may change the catalog.
                if !std::mem::replace(&mut has_fired, true) && self.fire_truncate_triggers(ddl, TriggerTiming::Before).await? {
                    continue;
                }
            }
            break (changed, changes);
        };
        let (db, with_dropped_values) = (self.db.clone(), super::schema::dropped_values::tables(&changed.before, &changes));
        db.check_archive_stores(&changes.new_confinements()).await?;
        self.note_altered(&changed, &changes);
        let txn = self.transaction();
        new_tables::new_spans(&changed.before, &changes).into_iter().for_each(|span| txn.kv.declare().private_span(span));
        changes.prepare_ranges(&db.kv, txn.kv.as_mut()).await?;
        let snapshot = changes.flush(txn.kv.as_mut()).await?;
        (txn.catalog, txn.changes) = (Some(snapshot), Some(changes));
        if self.newer_catalog().is_some() {
            self.look_at_present().await?;
        }
        self.see_temporary();
        for table in with_dropped_values {
            Box::pin(self.remove_dropped_values(table)).await?;
        }
        Ok(changed)
    }

    /// Takes the locks of a step. Answers whether the step has to run again, on a newer catalog.
    async fn lock_change(&mut self, before: &CatalogSnapshot, changes: &CatalogChanges, uses: &Uses, jobs: &[Job]) -> Result<bool> {
        let locking = self.transaction().ddl;
        let mut locks = locking.locks(before, changes, uses, jobs);
        new_tables::skip_index_names(&mut locks, before, changes);
        if self.lock_objects(&locks, self.lock_wait(), locking.queueing).await? {
            return Ok(true);
        }
        // The last holders may have added rows, or objects that depend on what this step changes.
        let is_strong = locks.iter().any(|lock| lock.mode.is_strong());
        let works_on_rows =
            jobs.iter().any(|job| job.reads_rows() && !matches!(job, Job::RunAs { .. } | Job::Rewrite { role: Some(_), .. }));
        if works_on_rows || (is_strong && self.newer_catalog().is_some()) {
            self.see_locked_work().await?;
        }
        if self.newer_catalog().is_some_and(|present| before.differs_in(&present, uses)) {
            self.advance_or_fail().await?;
        }
        Ok(self.catalog().await?.stored.version != before.stored.version)
    }

    /// Carries a change out on a copy of the transaction's catalog.
    async fn change_copy(
        &mut self,
        catalog: &Arc<CatalogSnapshot>,
        change: Change<'_>,
        before_error: &mut Notices,
    ) -> Result<(Changed, CatalogChanges)> {
        // Types of users are found by what the session sees.
        uses::unnoted(|| self.lookup(catalog));
        let now = self.transaction().start_micros;
        let analyzer = SessionAnalyzer::new(self.database, self.env.view.clone()).at(now);
        let rights = Rights::new(catalog, self.database, self.env.role);
        // Schemas that the role may not use are not there for it.
        let usable = |name: &&String| catalog.schema_named(self.database, name).is_none_or(|schema| rights.use_schema(schema).is_ok());
        let search_path: Vec<String> = uses::unnoted(|| self.env.view.search_path.iter().filter(usable).cloned().collect());
        let db = self.db.clone();
        let (database, role) = (self.database, self.env.role);
        let session_role = self.env.settings.identity().session().id;
        let txn = self.transaction();
        let mut changes = txn.changes.clone().unwrap_or_else(|| CatalogChanges::new(catalog));
        let mut run = DdlRun {
            changes: &mut changes,
            store: &db.catalog,
            analyzer: &analyzer,
            database,
            search_path: &search_path,
            role,
            session_role,
            notices: vec![],
            jobs: vec![],
            skipped: false,
            only: false,
            orphans: vec![],
        };
        let named = uses::unnoted(|| match &change {
            Change::Statement(ddl) if !catalog.event_triggers(database).is_empty() => run.named_objects(ddl),
            _ => NamedObjects::default(),
        });
        let work = change.apply(&mut run);
        let outcome = work.await;
        let tag = outcome.inspect_err(|_| before_error.append(&mut run.notices))?;
        let changed = Changed { tag, notices: run.notices, jobs: run.jobs, skipped: run.skipped, before: catalog.clone(), named };
        Ok((changed, changes))
    }

    /// One piece of work on rows, inside the open transaction; answers how many rows a statement of ours wrote.
    async fn job(&mut self, job: Job) -> Result<u64> {
        match job {
            Job::Backfill { table, index } => {
                let _progress = self.show_index_build(table, index);
                let index = self.train_inside(table, index).boxed().await?;
                let index = self.fill_inside(table, index).boxed().await?;
                self.build_companion_inside(table, index).boxed().await?;
                self.unique_over_regions(table, index).await?;
                self.change_catalog(Change::Publish { table, index }).await?;
            }
            Job::CheckExclusion { table, index } => {
                let catalog = self.catalog().await?;
                let relation = catalog.relations.get(&table).cloned().ok_or_else(|| SqlError::internal("the table vanished"))?;
                self.transaction().kv.begin_statement();
                let memory = self.memory_budget();
                let spill = self.spill_area();
                let mut cx = self.exec_context(Arc::from([]), Commit::Later, memory, spill).await?;
                let rows: BoxFuture<'_, Result<()>> = Box::pin(crate::exec::fk::exclude::validate(&relation, index, &mut cx));
                rows.await?;
            }
            Job::MustBeEmpty { query, error } => self.must_be_empty(&query, *error).await?,
            Job::Run(sql) => return self.write_rows(&sql, None).await,
            Job::RunAs { sql, role } => return self.write_rows(&sql, Some(role)).await,
            Job::Rewrite { sql, table, scratch, role } => {
                let _progress = self.show_progress(crate::exec::monitor::LongCommand::Rewrite, table);
                self.env.functions.recorders.scratch_table = Some(scratch);
                let catalog = self.catalog().await?;
                let before = self.env.settings.clone();
                if let Some(owner) = role.and_then(|role| catalog.role(role)) {
                    // Functions and policies see the owner, and what they set ends with the statement.
                    self.env.settings.act_as(super::settings::Identity::new(owner.id, &owner.name), &catalog);
                    self.env.refresh();
                }
                let routines = &mut self.env.routines;
                let outside = (routines.is_definer, routines.is_restricted);
                (routines.is_definer, routines.is_restricted) = (outside.0 || role.is_some(), outside.1 || role.is_some());
                let deferred = role.and(self.txn.as_ref()).map(|txn| txn.deferred.triggers.clone());
                let outcome = self.write_rows(&sql, role).await;
                let outcome = outcome.and_then(|rows| deferred.map_or(Ok(()), |before| self.refuse_deferred_since(&before)).map(|()| rows));
                (self.env.routines.is_definer, self.env.routines.is_restricted) = outside;
                if role.is_some() {
                    self.env.settings = before;
                    self.env.refresh();
                }
                let catalog = self.catalog().await?;
                return outcome.map_err(|error| of_the_original(error, &catalog, table, scratch));
            }
            Job::Adopt { table, scratch } => _ = self.change_catalog(Change::Adopt { table, scratch }).await?,
            Job::BecomePartition { table, parent } => _ = self.change_catalog(Change::BecomePartition { table, parent }).await?,
            Job::LeaveTable { partition, copy } => _ = self.change_catalog(Change::LeaveTable { partition, copy }).await?,
            Job::Regions(statement) => _ = self.change_catalog(Change::Statement(&Ddl::Regions(statement))).await?,
            Job::ResetSequence { sequence, last } => self.reset_sequence(sequence, last).await?,
            Job::CheckRoutine { routine, before } => Box::pin(self.check_routine(routine, before)).await?,
            Job::KeepSequence { sequence, start } => self.keep_sequence(sequence, start).await?,
        }
        Ok(0)
    }

    /// The first row that a query of ours gives. It says nothing of a limit: a plan for one row would be a bad one for all, which are looked through where there is none.
    async fn first_row(&mut self, query: &str) -> Result<Option<Vec<Datum>>> {
        let mut running = self.begin_job(query, None).await?;
        while let Some(batch) = self.next_batch(&mut running, Arc::from([]), Commit::Later).await? {
            if let Some(row) = batch.rows().next() {
                return Ok(Some(row.to_vec()));
            }
        }
        Ok(None)
    }

    /// Runs a writing statement of ours; answers how many rows it wrote.
    async fn write_rows(&mut self, sql: &str, role: Option<Oid>) -> Result<u64> {
        let mut running = self.begin_job(sql, role).await?;
        if role.is_none() {
            running.execution.fire_no_triggers();
        }
        let written_by_user = self.env.functions.statistics.monitor().written();
        while self.next_batch(&mut running, Arc::from([]), Commit::Later).await?.is_some() {}
        self.note_rows(running.execution.affected());
        match role {
            Some(_) => self.count_written(running.execution.plan(), running.execution.affected()),
            None => self.env.functions.statistics.monitor().forget_written(&written_by_user),
        }
        Ok(running.execution.affected())
    }

    /// Begins the statement that indexes some rows of a table, and returns that table.
    async fn begin_chunk(&mut self, table: Oid) -> Result<Arc<RelationDescriptor>> {
        let catalog = self.catalog().await?;
        let (relation, uses) = uses::of(|| catalog.relations.get(&table).cloned());
        let relation = relation.ok_or_else(|| SqlError::internal("the table vanished"))?;
        let txn = self.transaction();
        txn.kv.declare().known_values(&catalog.known(&uses), catalog.stored.whole(), txn.catalog_at);
        txn.kv.begin_statement();
        Ok(relation)
    }

    /// Indexes rows in the open transaction.
    async fn index_rows(&mut self, table: Oid, index: u32, rows: &[Key]) -> Result<()> {
        let relation = self.begin_chunk(table).await?;
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        let mut lender = self.lender().await?;
        let mut cx = lender.context(Arc::from([]), Commit::Later, memory, spill)?;
        let checks = cx.expressions.row_checks(&relation)?;
        backfill_rows(&relation, index, &checks, rows, &mut cx).boxed().await
    }

    /// Fails if a query gives a row.
    async fn must_be_empty(&mut self, query: &str, error: JobError) -> Result<()> {
        let Some(row) = self.first_row(query).await? else { return Ok(()) };
        let values = row.iter().map(|d| crate::types::to_text(d, DataType::TEXT, self.io())).collect::<Vec<_>>().join(", ");
        Err(job_error(error, &values, &*self.catalog().await?))
    }

    /// An index of rows that name their region is filled region by region. If it is unique, no two of them may have the same key.
    async fn unique_over_regions(&mut self, table: Oid, index: u32) -> Result<()> {
        let catalog = self.catalog().await?;
        let Some(relation) = catalog.relations.get(&table) else { return Ok(()) };
        let of = relation.table().and_then(|table| table.all_indexes().find(|i| i.id == index && i.unique));
        let (Some(by_row), Some(of)) = (relation.by_row(), of) else { return Ok(()) };
        if by_row.follows_from(of) {
            return Ok(());
        }
        match duplicates(&self.qualified_name(&catalog, relation), relation, index) {
            Some(Job::MustBeEmpty { query, error }) => self.must_be_empty(&query, *error).await,
            _ => Ok(()),
        }
    }

    async fn step(&mut self, step: &Step) -> Result<Option<Span>> {
        match step {
            Step::Rows { table, index, rows } => self.index_rows(*table, *index, rows).await.map(|()| None),
            Step::TryRows { table, index, rows } => Box::pin(self.try_rows(*table, *index, rows)).await,
            Step::AwaitLock(key) => Box::pin(self.await_lock(key.clone())).await.map(|()| None),
            Step::Compare { table, index } => self.unique_over_regions(*table, *index).await.map(|()| None),
            Step::Publish { table, index, watched } => {
                self.change_catalog(Change::Publish { table: *table, index: *index }).await?;
                if let Some(command) = watched {
                    Box::pin(self.end_command(command)).await?;
                }
                Ok(None)
            }
            Step::Remove { table, index } => {
                self.change_catalog(Change::RemoveUnfilled { table: *table, index: *index }).await.map(|_| None)
            }
            Step::Invalidate { table, index } => {
                self.change_catalog(Change::Invalidate { table: *table, index: *index }).await.map(|_| None)
            }
            Step::Companions { table, index, span } => {
                Box::pin(self.build_companion_part(*table, *index, span.clone(), IndexWriters::Concurrent)).await
            }
            &Step::BeginCompanion { table, index } => {
                // Every later writer must maintain it.
                self.transaction().ddl = DdlLocking { tables: Some(LockMode::Share), queueing: Queueing::Online, ..DdlLocking::default() };
                self.change_catalog(Change::Companion { table, index, state: CompanionState::Pending }).await.map(|_| None)
            }
            Step::MarkPadded { table } => Box::pin(self.rewrite_padded(*table)).await.map(|()| None),
            Step::Codebook(table, change) => {
                // Every later writer must compute entries with the new centroids.
                self.transaction().ddl = DdlLocking { tables: Some(LockMode::Share), queueing: Queueing::Online, ..DdlLocking::default() };
                self.change_catalog(Change::Codebook(*table, change.clone())).await.map(|_| None)
            }
            Step::Online(change) => {
                self.transaction().ddl = DdlLocking { queueing: Queueing::Online, ..DdlLocking::default() };
                self.change_catalog(change.clone()).await.map(|_| None)
            }
            &Step::Pin(object) => {
                let session = self.env.view.clone();
                let change = Change::Pin(Arc::new(move |catalog| pin::pinned_descriptor(catalog, object, &session)));
                self.change_catalog(change).await.map(|_| None)
            }
        }
    }

    /// Changes the catalog in a transaction of its own.
    pub(super) async fn change_catalog_online(&mut self, change: Change<'static>) -> Result<()> {
        self.in_own_transaction(&Step::Online(change)).await.map(|_| ())
    }

    /// Pins the definitions of an object, in a transaction of its own.
    pub async fn pin_definitions(&mut self, object: pin::Object) -> Result<()> {
        self.in_own_transaction(&Step::Pin(object)).await.map(|_| ())
    }

    /// Rewrites a table whose composite values may have unmarked trailing blanks, in a transaction of its own.
    pub async fn mark_padded_attributes(&mut self, table: Oid) -> Result<()> {
        self.in_own_transaction(&Step::MarkPadded { table }).await.map(|_| ())
    }

    async fn rewrite_padded(&mut self, table: Oid) -> Result<()> {
        self.transaction().ddl =
            DdlLocking { tables: Some(LockMode::AccessExclusive), queueing: Queueing::Online, ..DdlLocking::default() };
        self.change_catalog_and_rows(Change::MarkPadded { table }).await
    }

    /// Makes a change that no statement names, and the rewrites that it needs. The caller has asked for table locks.
    pub(super) async fn change_catalog_and_rows(&mut self, change: Change<'_>) -> Result<()> {
        for job in self.change_catalog(change).await?.jobs {
            self.job(job).await?;
        }
        Ok(())
    }

    /// Closes an index to readers until it is rebuilt, in a transaction of its own.
    pub async fn invalidate_index(&mut self, table: Oid, index: u32) -> Result<()> {
        self.in_own_transaction(&Step::Invalidate { table, index }).await.map(|_| ())
    }

    /// Takes a step in a transaction of its own, again while it meets conflicts.
    async fn in_own_transaction(&mut self, step: &Step) -> Result<Option<Span>> {
        let mut tries = 0;
        loop {
            // Event triggers run at the session's isolation level.
            if self.txn.is_none()
                && matches!(
                    step,
                    Step::Publish { watched: None, .. }
                        | Step::Remove { .. }
                        | Step::MarkPadded { .. }
                        | Step::Companions { .. }
                        | Step::BeginCompanion { .. }
                        | Step::Codebook(..)
                        | Step::Online(_)
                )
            {
                let options = BeginOptions { level: Some("read committed"), read_only: Some(false), ..BeginOptions::default() };
                self.txn = Some(self.new_transaction(false, &options));
            }
            let checkpoint = Box::new(self.take_checkpoint());
            let notices = std::mem::take(&mut self.env.routines.notices);
            let outcome = match self.step(step).await {
                Ok(value) => self.commit_kv().await.map(|()| value),
                Err(error) => Err(error),
            };
            let again =
                outcome.as_ref().is_err_and(is_conflict) && self.can_restore(&checkpoint) && self.restore(&checkpoint).await.is_ok();
            let later = std::mem::replace(&mut self.env.routines.notices, notices);
            self.env.routines.notices.append(later);
            match outcome {
                Ok(value) => {
                    self.finish_transaction(true);
                    return Ok(value);
                }
                Err(error) => {
                    tries += 1;
                    let error = self.explain_commit_error(error);
                    self.abandon().await;
                    if !again || tries > MAX_DDL_RETRIES {
                        return Err(error);
                    }
                }
            }
        }
    }
}

/// Notices with their severities.
type Notices = Vec<(&'static str, SqlError)>;

/// What a change of the catalog leaves to be done and said.
pub(super) struct Changed {
    tag: String,
    notices: Notices,
    jobs: Vec<Job>,
    /// IF EXISTS found nothing.
    skipped: bool,
    /// The catalog that it has changed.
    before: Arc<CatalogSnapshot>,
    /// What a statement names, if the database has event triggers.
    named: NamedObjects,
}

/// The database that a statement drops.
fn dropped_database(ddl: &Ddl, before: &CatalogSnapshot) -> Option<Oid> {
    let Ddl::DropDatabase { name, .. } = ddl else { return None };
    before.database_named(name).map(|database| database.id)
}

/// Whether a statement that is a transaction of its own fills its index in later ones.
fn builds_online(ddl: &Ddl, jobs: &[Job], watched: Option<&WatchedCommand>) -> bool {
    let Ddl::CreateIndex(create) = ddl else { return false };
    let builds_one = jobs.iter().filter(|job| matches!(job, Job::Backfill { .. })).count() == 1;
    watched.is_none_or(|command| builds_one && (create.concurrently || !command.has_started))
}

/// ALTER TABLE with several actions, as one statement for each, in the order in which PostgreSQL carries them out. New types of columns stay together. `None`: any
/// other statement.
fn in_steps(ddl: &Ddl) -> Option<Vec<Ddl>> {
    let Ddl::AlterTable { object, if_exists, only, name, actions } = ddl else { return None };
    if actions.len() < 2 {
        return None;
    }
    let is_type = |action: &AlterAction| matches!(action, AlterAction::AlterColumn { change: ColumnChange::Type { .. }, .. });
    let reads = |action: &AlterAction| matches!(action, AlterAction::AlterColumn { change: ColumnChange::Type { using: Some(_), .. }, .. });
    let reads = actions.iter().any(reads);
    let mut ordered = actions.clone();
    ordered.sort_by_key(|action| pass(action, reads));
    let step = |actions: &[AlterAction]| Ddl::AlterTable {
        object: *object,
        if_exists: *if_exists,
        only: *only,
        name: name.clone(),
        actions: actions.to_vec(),
    };
    Some(ordered.chunk_by(|a, b| is_type(a) && is_type(b)).map(step).collect())
}

/// One transaction of an online CREATE INDEX, or of a migration.
enum Step {
    /// Index these rows, waiting for their locks.
    Rows { table: Oid, index: u32, rows: Vec<Key> },
    /// Index these rows, unless one of their keys is locked.
    TryRows { table: Oid, index: u32, rows: Vec<Key> },
    /// Wait until a key is not locked.
    AwaitLock(Key),
    /// See that no two regions have the same key.
    Compare { table: Oid, index: u32 },
    /// Open the index to readers, and fire the event triggers that follow the statement.
    Publish { table: Oid, index: u32, watched: Option<Arc<WatchedCommand>> },
    /// Remove the index.
    Remove { table: Oid, index: u32 },
    /// Close the index to readers.
    Invalidate { table: Oid, index: u32 },
    /// Give an index of an earlier release a companion.
    BeginCompanion { table: Oid, index: u32 },
    /// Add the first entries of the span to the companions of their rows.
    Companions { table: Oid, index: u32, span: Span },
    /// Mark the trailing blanks in the composite values of a table.
    MarkPadded { table: Oid },
    /// Change the centroids of a vector index of a table.
    Codebook(Oid, CodebookChange),
    /// Pin the definitions of an object.
    Pin(pin::Object),
    /// Change the catalog, while writers go on as far as possible.
    Online(Change<'static>),
}

/// A rewrite's error, told of the table the user knows instead of the copy.
fn of_the_original(mut error: SqlError, catalog: &CatalogSnapshot, table: Oid, scratch: Oid) -> SqlError {
    let Some(relation) = catalog.relations.get(&table) else { return error };
    if let Some(detail) = error.more.as_mut().and_then(|fields| fields.row_detail.as_mut()) {
        detail.values = detail.values.clone().moved_to(table);
    }
    let what = match error.code {
        SqlState::UNIQUE_VIOLATION => "unique index",
        SqlState::EXCLUSION_VIOLATION => "exclusion constraint",
        _ => return error,
    };
    let fields = error.more.unwrap_or_default();
    let copy = fields.constraint.unwrap_or_default();
    let index = copy.strip_suffix(&format!("_{scratch}")).unwrap_or(&copy).to_owned();
    let error = SqlError::new(error.code, format!("could not create {what} \"{index}\"")).of_relation(catalog, relation).constraint(index);
    let restated = |text: &str| text.replace("already exists.", "is duplicated.").replace("with existing key", "with key");
    match fields.row_detail {
        Some(detail) => error.row_detail(detail.values.map(restated)),
        None => error,
    }
}

fn job_error(error: JobError, values: &str, catalog: &CatalogSnapshot) -> SqlError {
    let mut out = SqlError::new(error.code, error.message);
    if let Some(relation) = catalog.relations.get(&error.table) {
        out = out.of_relation(catalog, relation);
    }
    if let Some(detail) = error.detail {
        out = match detail.contains(VALUES) {
            true => out.row_detail(crate::error::RowValues::new(error.table, detail.replace(VALUES, values))),
            false => out.detail(detail),
        };
    }
    let fields = out.more.get_or_insert_default();
    (fields.constraint, fields.column) = (error.constraint, error.column);
    out
}
