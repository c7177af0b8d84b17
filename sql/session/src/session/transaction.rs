//! Transactions of a session: blocks, savepoints, failed blocks.
//!
//! Outside a block every statement (or query string, or pipeline up to Sync) is an implicit transaction. The KV transaction is begun
//! by the first statement that needs one, which is also when `now()` stands still.

use std::pin::pin;
use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_sql_catalog::fence;
use meridian_txn::api::{Isolation, KvError, LockWait, RetryCause, Savepoint, SessionId, TxnOptions};
use meridian_txn::{ObjectLocks, Txn};

use super::Session;
use super::api::ResultSink;
use super::database::SqlCounters;
use super::environment::ShownModes;
use super::isolation::catalog_view::CatalogView;
use super::isolation::checkpoint::TransactionState;
use super::isolation::stale_reads::Staleness;
use super::monitoring::telemetry::CommitObservation;
use super::portal::portal_snapshot::PortalSnapshot;
use super::schema::ddl_locks::DdlLocking;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::CatalogChanges;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::dml::key_changes::KeyChanges;
use crate::exec::fk::DeferredChecks;
use crate::exec::monitor::WaitEvent;
use crate::exec::snapshot;
use crate::front;

/// The name of savepoints that procedural blocks make for their handlers. No user can write it.
pub(crate) const GUARD: &str = "\0";

/// An open transaction.
pub(crate) struct OpenTransaction {
    /// The KV transaction.
    pub kv: Box<Txn>,
    /// Began with BEGIN.
    pub explicit: bool,
    /// An error happened: only ROLLBACK (TO) goes on.
    pub failed: bool,
    /// How isolated.
    pub isolation: Isolation,
    /// The level as it was asked for: READ UNCOMMITTED is READ COMMITTED under its own name.
    pub level: &'static str,
    /// Writes are refused.
    pub read_only: bool,
    /// DEFERRABLE. A read-only serializable transaction reads one snapshot that no later commit can make inconsistent, so it never waits for a
    /// safe one and is never aborted: what the word asks for holds either way.
    pub deferrable: bool,
    /// `now()`.
    pub start_micros: i64,
    /// The catalog it sees, once read.
    pub catalog: Option<Arc<CatalogSnapshot>>,
    /// The moment of that catalog, its own changes aside.
    pub catalog_at: Timestamp,
    /// What it knows of the shared catalog.
    pub view: CatalogView,
    /// Its locks on tables and other objects.
    pub locks: ObjectLocks,
    /// When locks that conflict with its strong ones were last released.
    pub locks_released: Timestamp,
    /// How the schema change that runs now locks.
    pub ddl: DdlLocking,
    /// What it changed in the catalog.
    pub changes: Option<CatalogChanges>,
    /// Rows that it has written, by table: they count for ANALYZE once it has committed.
    pub written: super::written_rows::Changes,
    /// Constraint checks put off to commit.
    pub deferred: DeferredChecks,
    /// Changes of primary keys that its cursors follow.
    pub key_changes: KeyChanges,
    /// The snapshot of the portal that is about to run.
    pub portal_snapshot: Option<PortalSnapshot>,
    /// The portal that is about to start can outlast other statements, which may change settings.
    pub portal_follows_settings: bool,
    /// Queries, and other statements that look at data, which the present attempt has run or is running nested statements for.
    pub(super) statements: u64,
    /// Those of [`meridian_txn::Status::accesses`] that a restart does not lose: reads of the catalog, and all of earlier attempts.
    pub(super) repeatable_accesses: u64,
    /// Reads in the past.
    pub in_the_past: bool,
    /// It reads at any snapshot within a bound.
    pub(super) staleness: Option<Staleness>,
    /// Begun in the past only to plan a query (Parse, Bind); a statement that is executed meanwhile and does not ask for the past begins anew.
    pub only_planned: bool,
    /// `ReadOptions::optimistic` of its statements.
    pub(super) reads_optimistically: bool,
    pub(super) savepoints: Vec<NamedSavepoint>,
}

pub(super) struct NamedSavepoint {
    name: String,
    kv: Savepoint,
    state: TransactionState,
    /// Portals there were: later ones go with what the savepoint takes back.
    portals: super::portal::portals::PortalMarks,
    /// How many advisory locks the transaction had taken.
    locks: usize,
    /// How many object locks.
    object_locks: usize,
}

/// What BEGIN may say, resolved.
#[derive(Clone, Debug, Default)]
pub(crate) struct BeginOptions {
    /// ISOLATION LEVEL, by its name.
    pub level: Option<&'static str>,
    /// READ ONLY
    pub read_only: Option<bool>,
    /// DEFERRABLE
    pub deferrable: Option<bool>,
    /// AS OF SYSTEM TIME
    pub as_of: Option<Timestamp>,
    /// `as_of` is only the oldest snapshot that will do.
    pub is_bound: bool,
}

impl OpenTransaction {
    /// Begins a new attempt, without locks and with a new snapshot. Savepoints stand at the new beginning.
    pub(super) fn restart(&mut self) {
        self.kv.restart();
        (self.statements, self.repeatable_accesses) = (0, self.kv.status().accesses());
        self.key_changes.rollback_to(0);
        self.locks.release_to(0);
        (self.catalog, self.view) = (None, CatalogView::default());
        for savepoint in &mut self.savepoints {
            (savepoint.kv, savepoint.object_locks, savepoint.state.key_changes) = (self.kv.savepoint(), 0, 0);
        }
    }

    pub(super) fn note_statement(&mut self) {
        self.statements += 1;
    }

    pub(super) fn has_statements(&self) -> bool {
        self.statements > 0
    }

    /// Whether it began without BEGIN, and no statement belongs to it yet.
    pub(super) fn is_new_implicit(&self) -> bool {
        !self.explicit && !self.has_statements()
    }

    /// Whether a restart would lose nothing. The key-value transaction counts what is read, locked and written, whichever part of the session does it.
    pub(super) fn is_unused(&self) -> bool {
        !self.has_statements() && (self.kv.status().accesses() == self.repeatable_accesses || Control::RestartReads.is_off())
    }

    pub(super) fn is_outside_savepoints(&self) -> bool {
        self.savepoints.is_empty()
    }

    /// The modes of a transaction that follows this one (AND CHAIN).
    fn again(&self) -> BeginOptions {
        BeginOptions {
            level: Some(self.level),
            read_only: Some(self.read_only),
            deferrable: Some(self.deferrable),
            ..BeginOptions::default()
        }
    }

    /// Modes for a transaction that has done something: only what is so already, and READ ONLY.
    fn change_later(&mut self, options: &BeginOptions) -> Result<()> {
        let refuse = |what: &str| Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, what));
        if options.level.is_some_and(|l| l != self.level) {
            return refuse(if self.savepoints.is_empty() || self.has_statements() {
                "SET TRANSACTION ISOLATION LEVEL must be called before any query"
            } else {
                "SET TRANSACTION ISOLATION LEVEL must not be called in a subtransaction"
            });
        }
        if options.read_only == Some(false) && self.read_only {
            return refuse(if self.savepoints.is_empty() {
                "transaction read-write mode must be set before any query"
            } else {
                "cannot set transaction read-write mode inside a read-only transaction"
            });
        }
        if options.deferrable.is_some() {
            return refuse(if self.savepoints.is_empty() {
                "SET TRANSACTION [NOT] DEFERRABLE must be called before any query"
            } else {
                "SET TRANSACTION [NOT] DEFERRABLE cannot be called within a subtransaction"
            });
        }
        if options.as_of.is_some() {
            return refuse("AS OF SYSTEM TIME must be set before any query");
        }
        self.read_only |= options.read_only == Some(true);
        Ok(())
    }
}

impl Session {
    /// The open transaction, begun now (implicitly) if there is none.
    pub(super) fn transaction(&mut self) -> &mut OpenTransaction {
        if self.txn.is_none() {
            let txn = self.new_transaction(false, &BeginOptions::default());
            self.txn = Some(txn);
        }
        match &mut self.txn {
            Some(txn) => txn,
            // Invariant: set just above.
            None => unreachable!("a transaction was just begun"),
        }
    }

    /// Whether the next statement is the first of an implicit transaction.
    pub(super) fn begins_implicit(&self) -> bool {
        self.txn.as_ref().is_none_or(OpenTransaction::is_new_implicit)
    }

    pub(super) fn new_transaction(&mut self, explicit: bool, options: &BeginOptions) -> OpenTransaction {
        self.leave_former_database();
        self.env.functions.slot_moves = Default::default();
        self.env.functions.sent_messages = Default::default();
        let ready = self.env.settings.ready();
        let level = options.level.unwrap_or(ready.isolation);
        let isolation = isolation_named(level);
        let deferrable = options.deferrable.unwrap_or(ready.deferrable);
        // Asked for by the session, refused by an explicit READ WRITE. Not silently: what writes then says that the transaction is read-only.
        let kv = &self.db.kv;
        let nearby = || match ready.max_staleness {
            Some(most) => Some(kv.now().minus(most)),
            None => ready.follower_reads.then(|| kv.follower_read_timestamp()),
        };
        let as_of = options.as_of.or_else(|| if options.read_only == Some(false) { None } else { nearby() });
        let bound = as_of.filter(|_| options.is_bound || options.as_of.is_none() && ready.max_staleness.is_some());
        let bound = bound.map(|bound| self.allowed_bound(bound));
        let as_of = bound.map(|bound| kv.closed_nearby().max(bound).min(kv.now())).or(as_of);
        let read_only = options.read_only.unwrap_or(ready.read_only);
        let read_only = read_only || as_of.is_some();
        let mut kv = self.db.kv.begin(TxnOptions {
            isolation,
            // The catalog version may be written by DDL in a read-write transaction only; SQL refuses writes of its own accord.
            read_only,
            as_of,
            session: SessionId(self.pid),
        });
        if let Some(lagged) = self.lagged_snapshot() {
            kv.snapshot().retake_lagged(lagged);
        }
        if let Some(call) = &self.env.functions.proxy {
            kv.declare().origin(call.gateway);
        }
        // One that takes the place of another goes back to where that one began.
        if self.settings_at_begin.is_none() {
            self.settings_at_begin = Some(self.env.settings.clone());
        }
        self.env.show_modes(ShownModes { level, read_only, deferrable });
        let locks = self.db.kv.object_locks(SessionId(self.pid));
        OpenTransaction {
            kv,
            view: CatalogView::default(),
            locks,
            locks_released: Timestamp::ZERO,
            ddl: DdlLocking::default(),
            explicit,
            failed: false,
            isolation,
            level,
            read_only,
            deferrable,
            // A transaction begins with its first statement: now() = statement_timestamp() there.
            start_micros: match self.env.statement_micros {
                0 => self.env.now_micros(&self.db),
                micros => micros,
            },
            catalog: None,
            catalog_at: Timestamp::ZERO,
            changes: None,
            written: super::written_rows::Changes::default(),
            deferred: DeferredChecks::default(),
            key_changes: KeyChanges::default(),
            portal_snapshot: None,
            portal_follows_settings: false,
            statements: 0,
            repeatable_accesses: 0,
            in_the_past: as_of.is_some(),
            staleness: bound.map(|bound| Staleness { bound, is_chosen: false }),
            only_planned: false,
            reads_optimistically: false,
            savepoints: vec![],
        }
    }

    /// BEGIN.
    pub(super) async fn begin(&mut self, modes: &front::TransactionModes, sink: &mut dyn ResultSink) -> Result<()> {
        if self.txn.as_ref().is_some_and(|t| t.explicit) {
            let warning = SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, "there is already a transaction in progress");
            self.send_notices(vec![("WARNING", warning)], sink).await?;
            return self.set_transaction(modes).await;
        }
        let options = self.begin_options(modes).await?;
        match &mut self.txn {
            // Earlier statements of this query string belong to the block, as in PostgreSQL.
            Some(txn) if txn.has_statements() => {
                txn.change_later(&options)?;
                txn.explicit = true;
                self.show_modes();
            }
            _ => {
                // Only settings have come before it in this message, and they belong to the block.
                if let Some(txn) = &mut self.txn {
                    txn.kv.rollback().await;
                }
                let txn = self.new_transaction(true, &options);
                self.txn = Some(txn);
            }
        }
        Ok(())
    }

    async fn begin_options(&mut self, modes: &front::TransactionModes) -> Result<BeginOptions> {
        if let Some(name) = &modes.snapshot {
            // The exporter's clock may allow for a later time than this node's, whose turn comes soon.
            for _ in 0..100 {
                if snapshot::named(name).is_none_or(|at| at <= self.db.kv.now()) {
                    break;
                }
                self.cancel.run(tokio::time::sleep(std::time::Duration::from_millis(10))).await?;
            }
            return self.imported(name).await;
        }
        let time = match &modes.as_of {
            Some(expr) => self.options_at(expr).await?,
            None => BeginOptions::default(),
        };
        Ok(BeginOptions { level: modes.isolation.map(level), read_only: modes.read_only, deferrable: modes.deferrable, ..time })
    }

    /// SET TRANSACTION SNAPSHOT: a read in the past, at the time of another transaction's snapshot, or at a given time.
    async fn imported(&mut self, name: &str) -> Result<BeginOptions> {
        if self.txn.as_ref().is_some_and(|txn| txn.isolation == Isolation::ReadCommitted) {
            let message = "a snapshot-importing transaction must have isolation level SERIALIZABLE or REPEATABLE READ";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if super::isolation::past::is_absolute_time(name) {
            return Ok(BeginOptions { as_of: Some(self.snapshot_at_time(name).await?), ..BeginOptions::default() });
        }
        // Who has exported it has answered, so its time has come everywhere.
        let at = snapshot::named(name).filter(|at| *at <= self.db.kv.now());
        let invalid = || SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid snapshot identifier: \"{name}\""));
        let at = at.ok_or_else(invalid)?;
        self.check_snapshot_access(name).await?;
        Ok(BeginOptions { as_of: Some(at), ..BeginOptions::default() })
    }

    /// SET TRANSACTION: only before the first query.
    pub(super) async fn set_transaction(&mut self, modes: &front::TransactionModes) -> Result<()> {
        let options = self.begin_options(modes).await?;
        self.change_modes(&options)
    }

    /// Whether more statements may follow in this transaction: after BEGIN, in procedural code, and in a query string of several.
    pub(super) fn is_in_block(&self) -> bool {
        self.env.blocks > 0 || self.env.routines.depth > 0 || self.env.several_statements || self.txn.as_ref().is_some_and(|t| t.explicit)
    }

    /// Gives the open transaction, if there is one, other modes; most only before its first query.
    pub(super) fn change_modes(&mut self, options: &BeginOptions) -> Result<()> {
        let Some(txn) = &mut self.txn else { return Ok(()) };
        let untouched = !txn.has_statements() && !txn.kv.has_writes() && txn.savepoints.is_empty();
        if !untouched {
            txn.change_later(options)?;
            self.show_modes();
            return Ok(());
        }
        let explicit = txn.explicit;
        let merged = BeginOptions {
            level: Some(options.level.unwrap_or(txn.level)),
            read_only: Some(options.read_only.unwrap_or(txn.read_only)),
            deferrable: Some(options.deferrable.unwrap_or(txn.deferrable)),
            is_bound: options.is_bound || options.as_of.is_none() && txn.staleness.is_some(),
            as_of: options
                .as_of
                .or(txn.staleness.map(|staleness| staleness.bound))
                .or_else(|| txn.in_the_past.then(|| txn.kv.read_timestamp())),
        };
        // The one that is dropped has done nothing; dropping it rolls it back.
        let txn = self.new_transaction(explicit, &merged);
        self.txn = Some(txn);
        Ok(())
    }

    /// Lets `current_setting` and `pg_settings` see the modes of the open transaction, after one of them has changed.
    pub(super) fn show_modes(&mut self) {
        if let Some(txn) = &self.txn {
            self.env.show_modes(ShownModes { level: txn.level, read_only: txn.read_only, deferrable: txn.deferrable });
        }
    }

    /// COMMIT. Answers with the tag: `ROLLBACK` if the block had failed.
    pub(super) async fn commit_block(&mut self, chain: bool, sink: &mut dyn ResultSink) -> Result<&'static str> {
        let open = self.txn.as_ref().map(|t| (t.explicit, t.failed, t.again()));
        if !open.as_ref().is_some_and(|(explicit, ..)| *explicit) {
            if chain {
                return Err(SqlError::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, "COMMIT AND CHAIN can only be used in transaction blocks"));
            }
            let warning = SqlError::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, "there is no transaction in progress");
            self.send_notices(vec![("WARNING", warning)], sink).await?;
        }
        let Some((_, failed, again)) = open else { return Ok("COMMIT") };
        let tag = if failed {
            self.abandon().await;
            "ROLLBACK"
        } else {
            self.commit().await?;
            "COMMIT"
        };
        if chain {
            let txn = self.new_transaction(true, &again);
            self.txn = Some(txn);
        }
        Ok(tag)
    }

    /// ROLLBACK.
    pub(super) async fn rollback_block(&mut self, chain: bool, sink: &mut dyn ResultSink) -> Result<()> {
        let again = self.txn.as_ref().map(OpenTransaction::again);
        if !self.txn.as_ref().is_some_and(|t| t.explicit) {
            if chain {
                let message = "ROLLBACK AND CHAIN can only be used in transaction blocks";
                return Err(SqlError::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, message));
            }
            let warning = SqlError::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, "there is no transaction in progress");
            self.send_notices(vec![("WARNING", warning)], sink).await?;
        }
        self.abandon().await;
        if let (true, Some(options)) = (chain, again) {
            let txn = self.new_transaction(true, &options);
            self.txn = Some(txn);
        }
        Ok(())
    }

    /// Commits what is open: deferred checks, the KV commit with its wait (T3), settings. After an error nothing is open.
    pub(super) async fn commit(&mut self) -> Result<()> {
        if self.txn.is_none() {
            return Ok(());
        }
        let changes_catalog = self.txn.as_ref().is_some_and(|txn| txn.changes.is_some());
        let outcome = self.commit_kv().await;
        match outcome {
            Ok(()) => {
                SqlCounters::add(&self.db.counters.commits);
                self.free_advisory_locks().await;
                self.finish_transaction(true);
                if changes_catalog {
                    Box::pin(self.tell_of_commit()).await;
                }
                Ok(())
            }
            Err(error) => {
                let error = self.explain_commit_error(error);
                self.abandon().await;
                Err(error)
            }
        }
    }

    /// The commit proper; on an error the transaction is left for the caller to run again or abandon.
    pub(super) async fn commit_kv(&mut self) -> Result<()> {
        let outcome = self.check_and_commit().await;
        if let Err(error) = &outcome
            && error.code == SqlState::STATEMENT_COMPLETION_UNKNOWN
            && self.txn.as_ref().is_some_and(|txn| txn.changes.is_some())
        {
            Box::pin(self.tell_of_unknown_commit(error)).await;
        }
        outcome
    }

    async fn check_and_commit(&mut self) -> Result<()> {
        self.run_deferred_checks(false).await?;
        while let Some(cursor) = self.unread_held_cursor() {
            self.read_held_cursor(cursor).await?;
        }
        if self.txn.is_some() && self.has_temporary() {
            Box::pin(self.apply_on_commit()).await?;
        }
        if self.txn.as_ref().is_some_and(|txn| txn.kv.status().has_recorded_changes()) {
            Box::pin(self.prepare_recorded_commit()).await?;
        }
        if self.txn.is_some() {
            self.rely_on_relations().await?;
            if let Err(refusal) = self.check_published_rewrites() {
                Box::pin(self.refuse_unless_recorded(refusal)).await?;
            }
        }
        self.env.functions.advisory.check()?;
        let cancel = self.cancel.clone();
        let wait = LockWait::Block(self.env.settings.ready().lock_timeout);
        match &mut self.txn {
            // A commit is not given up half way: its outcome would be unknown.
            Some(txn) => {
                cancel.check()?;
                if let Some(call) = &self.env.functions.proxy {
                    call.begin_commit(txn.kv.as_ref(), self.env.functions.notifications.has_actions())?;
                }
                self.env.functions.advisory.protect(txn.kv.as_mut());
                let committed = match &mut txn.changes {
                    Some(changes) => {
                        if changes.is_shared() {
                            txn.kv.declare().known_values(&changes.take_relied(), None, Timestamp::ZERO);
                        }
                        // The catalog's version is a counter: that other schema changes have raised it is no conflict.
                        txn.kv.snapshot().end();
                        Box::pin(cancel.run(changes.seal(txn.kv.as_mut(), wait))).await??
                    }
                    None => None,
                };
                if self.env.functions.changes_schedules && txn.kv.has_writes() {
                    meridian_sql_jobs::definitions_changed(txn.kv.as_mut())?;
                }
                fence::apply(txn.kv.as_mut());
                let notifications = &mut self.env.functions.notifications;
                let mut publication = None;
                if notifications.has_actions() {
                    publication = Box::pin(cancel.run(notifications.prepare_commit(txn.kv.as_mut(), wait))).await?.map_err(as_conflict)?;
                }
                let observation = CommitObservation::begin(txn.kv.has_writes());
                let _waiting = self.env.functions.statistics.monitor().waits_for(WaitEvent::TransactionCommit);
                let outcome = if txn.read_only && !txn.kv.has_writes() {
                    txn.kv.commit().await
                } else {
                    let commit = pin!(txn.locks.commit(txn.kv.as_mut()));
                    observation.span.scope(commit).await.map_err(as_conflict)
                };
                observation.end(&self.db.service_levels, outcome.is_err());
                if notifications.has_actions() {
                    Box::pin(notifications.finish_commit(publication, &outcome)).await;
                }
                let at = outcome?;
                committed.into_iter().for_each(|catalog| self.db.catalog.adopt(catalog));
                if let Some(changes) = &txn.changes {
                    (self.temporary, self.with_temporary) = (changes.snapshot().temporary().clone(), None);
                }
                let depends_on = self.commit_depends_on(at);
                self.lag.wait_for(depends_on, self.txn.as_mut()).await;
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Gives back the advisory locks of a transaction that is over.
    pub(super) async fn free_advisory_locks(&mut self) {
        if self.env.functions.advisory.in_transaction() > 0 {
            Box::pin(self.env.functions.advisory.rollback_to(0)).await;
        }
    }

    /// After a commit or rollback: settings, cursors.
    pub(super) fn finish_transaction(&mut self, committed: bool) {
        self.collect_waits(true);
        if self.txn.is_some() {
            SqlCounters::add(if committed { &self.transactions.commits } else { &self.transactions.rollbacks });
        }
        if let Some(txn) = self.txn.take()
            && committed
        {
            self.open_changes.clear();
            txn.written.commit_to(&self.db);
        }
        self.env.functions.statistics.monitor().forget_written(&Default::default());
        self.leave_former_database();
        self.env.functions.notifications.end_transaction();
        self.env.functions.exported.clear();
        self.env.view.ctid_handles.clear();
        self.env.functions.changes_schedules = false;
        let begin = self.settings_at_begin.take();
        if !committed {
            if let Some(settings) = begin {
                self.env.settings = settings;
                self.env.refresh();
            }
        } else if !self.local_settings.is_empty() || self.env.settings.identity().is_local() {
            for (name, value) in std::mem::take(&mut self.local_settings) {
                // They were values of these settings before, so they are valid.
                let _ = self.env.settings.set(&name, &value);
            }
            self.env.settings.end_local_identity(&self.db.catalog.latest());
            self.env.refresh();
        }
        self.local_settings.clear();
        self.see_temporary();
        if !self.portals.is_empty() {
            self.portals.end_transaction(committed);
            self.list_cursors();
        }
    }

    /// Rolls back what is open, if anything is.
    pub(super) async fn abandon(&mut self) {
        if let Some(txn) = &mut self.txn {
            txn.kv.rollback().await;
            SqlCounters::add(&self.db.counters.rollbacks);
            self.env.functions.advisory.rollback_to(0).await;
            self.finish_transaction(false);
            self.tell_of_rollback(0).await;
        }
    }

    /// SAVEPOINT.
    pub(super) fn savepoint(&mut self, name: &str) -> Result<()> {
        self.block("SAVEPOINT", name)?;
        let (state, portals) = (self.transaction_state(), self.portals.marks().clone());
        let locks = self.env.functions.advisory.in_transaction();
        let txn = self.transaction();
        let (kv, object_locks) = (txn.kv.savepoint(), txn.locks.count());
        txn.savepoints.push(NamedSavepoint { name: name.to_owned(), kv, state, portals, locks, object_locks });
        Ok(())
    }

    /// RELEASE SAVEPOINT.
    pub(super) fn release(&mut self, name: &str) -> Result<()> {
        let txn = self.block("RELEASE SAVEPOINT", name)?;
        let at = find_savepoint(txn, name)?;
        // What was said of it since the savepoint ends with that.
        txn.read_only = txn.savepoints[at].state.read_only;
        txn.savepoints.drain(at..).for_each(|savepoint| txn.kv.release(savepoint.kv));
        self.show_modes();
        Ok(())
    }

    /// ROLLBACK TO SAVEPOINT: also what gets a failed block going again.
    pub(super) async fn rollback_to(&mut self, name: &str) -> Result<()> {
        let txn = self.block("ROLLBACK TO SAVEPOINT", name)?;
        let at = find_savepoint(txn, name)?;
        let savepoint = &txn.savepoints[at];
        txn.kv.rollback_to(savepoint.kv)?;
        txn.kv.row_locks().unlock_since(savepoint.kv).await;
        txn.locks.release_to(savepoint.object_locks);
        txn.savepoints.truncate(at + 1);
        txn.failed = false;
        let Some(savepoint) = txn.savepoints.pop() else { return Ok(()) };
        let (audited, locks) = (self.restore_transaction(&savepoint.state), savepoint.locks);
        self.portals.retain(|name, _| savepoint.portals.contains_key(name));
        self.transaction().savepoints.push(savepoint);
        self.list_cursors();
        self.env.functions.advisory.rollback_to(locks).await;
        self.tell_of_rollback(audited).await;
        Ok(())
    }

    /// The transaction, if it can have a savepoint of this name.
    fn block(&mut self, command: &str, name: &str) -> Result<&mut OpenTransaction> {
        match &mut self.txn {
            Some(txn) if txn.explicit || name == GUARD => Ok(txn),
            _ => {
                let message = format!("{command} can only be used in transaction blocks");
                Err(SqlError::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, message))
            }
        }
    }

    /// How many savepoints there are.
    pub(super) fn savepoints(&self) -> usize {
        self.txn.as_ref().map_or(0, |txn| txn.savepoints.len())
    }

    /// Forgets all savepoints but the first ones: those of procedural blocks that have failed.
    pub(super) fn forget_savepoints(&mut self, keep: usize) {
        if let Some(txn) = &mut self.txn
            && txn.savepoints.len() > keep
        {
            txn.savepoints.drain(keep..).for_each(|savepoint| txn.kv.release(savepoint.kv));
        }
    }

    /// After a schema change, a commit or a rollback: the schema of temporary objects is the first of the search path, if there is one.
    pub(super) fn see_temporary(&mut self) {
        let changes = self.txn.as_ref().and_then(|txn| txn.changes.as_ref());
        let temporary = changes.map_or(&self.temporary, |changes| changes.snapshot().temporary());
        let schema = temporary.schema().map(|schema| schema.name.clone());
        if schema != self.env.temporary_schema {
            self.env.temporary_schema = schema;
            self.env.refresh();
        }
    }

    /// Refuses statements in a failed block, and all in a session that lost what it relies on.
    pub(super) fn check_usable(&self) -> Result<()> {
        self.env.functions.advisory.check()?;
        self.env.functions.notifications.check()?;
        match &self.txn {
            Some(txn) if txn.failed => {
                let message = "current transaction is aborted, commands ignored until end of transaction block";
                Err(SqlError::new(SqlState::IN_FAILED_SQL_TRANSACTION, message))
            }
            _ => Ok(()),
        }
    }

    /// After a failed statement: a block stays, failed; an implicit transaction is rolled back.
    pub(super) async fn statement_failed(&mut self) {
        match &mut self.txn {
            Some(txn) if txn.explicit && !self.cancel.is_ended() => {
                // Cursors stay: ROLLBACK TO a savepoint goes on with those declared before it.
                txn.failed = true;
                txn.locks.release_to(txn.savepoints.last().map_or(0, |savepoint| savepoint.object_locks));
                if let Some(last) = txn.savepoints.last() {
                    // What followed the last savepoint can only be rolled back.
                    txn.kv.row_locks().unlock_since(last.kv).await;
                    self.env.functions.advisory.rollback_to(last.locks).await;
                } else {
                    // Nothing can go on from here, so nobody has to wait for what it locked until its client says ROLLBACK.
                    txn.kv.rollback().await;
                    self.env.functions.advisory.rollback_to(0).await;
                }
                let known = |name: &str| txn.savepoints.iter().any(|savepoint| savepoint.portals.contains_key(name));
                self.portals.retain(|name, portal| portal.cursor.is_some() || known(name));
            }
            _ => self.abandon().await,
        }
    }
}

/// A commit waits only for other commits whose writes it validates, or for a lock that it has lost. A cycle there is a serialization failure.
fn as_conflict(error: KvError) -> KvError {
    match error {
        KvError::Deadlock { key, .. } => RetryCause::Ended.at(key),
        other => other,
    }
}

fn find_savepoint(txn: &OpenTransaction, name: &str) -> Result<usize> {
    let at = txn.savepoints.iter().rposition(|s| s.name == name);
    at.ok_or_else(|| SqlError::new(SqlState::INVALID_SAVEPOINT, format!("savepoint \"{name}\" does not exist")))
}

/// A level's name.
pub(super) fn level(asked: front::Isolation) -> &'static str {
    match asked {
        front::Isolation::ReadUncommitted => "read uncommitted",
        front::Isolation::ReadCommitted => "read committed",
        front::Isolation::RepeatableRead => "repeatable read",
        front::Isolation::Serializable => "serializable",
    }
}

/// The level of this name, written in any case.
pub(super) fn level_named(name: &str) -> Option<&'static str> {
    ["serializable", "repeatable read", "read committed", "read uncommitted"].into_iter().find(|l| l.eq_ignore_ascii_case(name))
}

/// The isolation that gives at least what a level asks for.
fn isolation_named(level: &str) -> Isolation {
    match level {
        "read committed" | "read uncommitted" => Isolation::ReadCommitted,
        "repeatable read" => Isolation::RepeatableRead,
        _ => Isolation::Serializable,
    }
}
