//! One client's session: what `server` talks to.
//!
//! ```text
//!   api                  the seam to the wire: results, fields, how an Execute ended
//!   entry_points         the asynchronous methods that other crates call
//!   database             what the sessions of a gateway share: catalog, plan cache, counters, the list of sessions
//!   simple extended      query strings; Parse, Bind, Describe, Execute, Close, Sync
//!   transaction          BEGIN to COMMIT: savepoints, isolation, failed blocks
//!   run                  one planned statement: execution, retries inside the server, the reply rule for rows
//!   environment lending  what an execution is lent; background: the same for jobs
//!   conflict             40001 and 40P01 in words
//!   plan_cache           plans by text
//!   settings             SET, SHOW, RESET
//!   cursor               DECLARE, FETCH, MOVE, CLOSE
//!   ddl analyze          schema changes and their work on rows; the binder for them
//!   copy explain show    COPY, EXPLAIN, SHOW and the other statements that make rows themselves
//!   functions            functions that act on the session: set_config, pg_sleep, …
//!   written_rows         counts for automatic ANALYZE
//!   advisory             advisory locks
//!   notifications        LISTEN, UNLISTEN and NOTIFY
//!
//!   access/              logins, audit and redaction
//!   limits/              admission control, role limits, timeouts
//!   planning/            generic and custom plans, prepared statements
//!   isolation/           catalog views, table locks, snapshots, retries
//!   portal/              portals and the state of cursors
//!   schema/              particular schema changes; event_triggers/ fires around them
//!   routine/ block/      functions, procedures and triggers of users; DO and CALL
//!   forward/             calls that run at the node that leads their rows
//!   monitoring/          sessions, logs, traces and ranges for operators; cumulative/ has statistics
//!   replication/         the commands and statements of logical replication
//!   internal/            sessions of jobs
//! ```

pub mod access;
mod advisory;
mod analyze;
pub mod api;
pub mod background;
mod block;
mod boxed;
mod conflict;
mod copy;
mod cumulative;
mod cursor;
mod database;
mod ddl;
mod entry_points;
mod environment;
mod event_triggers;
mod explain;
mod extended;
mod extras;
mod forward;
mod functions;
pub mod internal;
mod isolation;
mod lending;
pub(crate) mod limits;
pub mod monitoring;
mod notifications;
mod plan_cache;
mod planning;
mod portal;
pub mod replication;
mod routine;
mod run;
mod schema;
pub mod settings;
mod show;
mod simple;
mod statistics;
mod transaction;
mod written_rows;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

pub use database::{Database, SessionEntry, SqlCounters};
use meridian_clock::heavy;
use meridian_txn::api::{DEADLOCK_TIMEOUT, SessionId};

use crate::cancel::{CancelToken, Reason};
use crate::catalog::descriptor::{DatabaseDescriptor, Oid, RoleDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::temporary::Temporary;
use crate::error::{Result, SqlError, SqlState};
use crate::types::context::LOCALITY_SETTING;
use api::{ResultSink, SessionStart, TransactionStatus};
pub use ddl::index_job;
use environment::Environment;
use extended::Portal;
pub use extended::RESULT_TYPE_CHANGED;
pub use forward::{Backups, JobPeers, serve as serve_forwarded_calls};
use planning::named_statements::KeptStatement;
pub use schema::pin;
use settings::Settings;
use transaction::OpenTransaction;

/// How often an idle session with advisory locks looks whether it still has them.
const LOCKS_LOOK: Duration = Duration::from_millis(500);

/// Bytes of a statement or of its parameters that are read where others wait.
const LIGHT_BYTES: usize = 8 * 1024;

/// Text and values that come in long are read on a thread of its own.
async fn enter_for_bytes(bytes: usize, cancel: &CancelToken) {
    if bytes > LIGHT_BYTES {
        cancel.enter().await;
    }
}

/// `pg_stat_activity` keeps so much of the last statement of an idle session.
const IDLE_QUERY_BYTES: usize = 64 << 10;
/// A session that ends tries for so long to say that its temporary tables can go.
const TEMPORARY_DROP_MAX: Duration = Duration::from_secs(5);

/// One client's session.
pub struct Session {
    db: Arc<Database>,
    pid: i32,
    database: Oid,
    env: Environment,
    txn: Option<OpenTransaction>,
    /// What the session has made for itself, as of its last commit.
    temporary: Temporary,
    /// The last shared catalog with that in it, and which it was.
    with_temporary: Option<(u64, Arc<CatalogSnapshot>)>,
    /// Settings as they were when the transaction began, and SET LOCAL's: what rollback and commit go back to.
    settings_at_begin: Option<Settings>,
    local_settings: BTreeMap<String, String>,
    /// Shared with checkpoints.
    statements: Arc<BTreeMap<String, KeptStatement>>,
    portals: portal::portals::Portals,
    /// Portals that the running statement has closed, and that a retry opens again.
    closed_portals: Vec<Portal>,
    /// Texts of BEGIN, COMMIT and ROLLBACK that the client has sent, parsed.
    transaction_commands: Vec<Arc<crate::front::Parsed>>,
    pub cancel: CancelToken,
    deadlines: limits::timeouts::Deadlines,
    limits: limits::role_limits::SessionLimits,
    open_changes: Vec<access::audit::OpenChange>,
    /// While a schema change runs: the relations whose row placement it has to settle.
    altered: Option<meridian_sql_ddl::Altered>,
    database_spans: isolation::stale_reads::DatabaseSpans,
    lag: isolation::region_lag::RegionLag,
    /// Extended-protocol messages have come since the last Sync.
    in_pipeline: bool,
    /// The running statement is a [`Session::monitoring_query`].
    is_monitoring: bool,
    /// The last `traceparent` that the client sent in the current transaction.
    trace_parent: Option<meridian_clock::trace::TraceParent>,
    /// `deadlock_timeout` as the key-value layer knows it.
    deadlock_timeout: Duration,
    /// Shared by this node's sessions in the same database.
    transactions: Arc<database::TransactionCounts>,
    replication: Option<Box<replication::ReplicationConnection>>,
}

meridian_clock::impl_auto_traits!(Send for Session {
    db, pid, database, env, txn, temporary, with_temporary, settings_at_begin, local_settings, statements, portals, closed_portals,
    transaction_commands, cancel, deadlines, limits, open_changes, altered, database_spans, in_pipeline, is_monitoring, trace_parent,
    deadlock_timeout, transactions, replication, lag,
});

/// Cancels what a session is doing, from another connection.
#[derive(Clone, Debug)]
pub struct CancelHandle(CancelToken);

impl CancelHandle {
    /// Asks the present statement to stop.
    pub fn cancel(&self) {
        self.0.cancel();
    }

    /// Asks the present statement to stop, and every later one: the session is to end (`57P01`).
    pub fn end(&self) {
        self.0.stop(Reason::Shutdown);
    }

    /// Resolves when somebody has.
    pub async fn ended(&self) {
        self.0.ended().await;
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.db.sessions.lock().remove(&self.pid);
        self.db.roster.details.lock().remove(&self.pid);
        if self.deadlock_timeout != DEADLOCK_TIMEOUT {
            self.db.kv.set_deadlock_timeout(SessionId(self.pid), DEADLOCK_TIMEOUT);
        }
    }
}

impl Session {
    async fn open_session(db: Arc<Database>, start: SessionStart, pid: i32) -> Result<Self> {
        let snapshot = db.catalog_for_login().await?;
        let (role, database) = access::admission::admitted(&snapshot, &start)?;
        db.check_limits(role, database).await?;
        let mut session = Session::open_admitted(db, &snapshot, (role, database), &start, pid)?;
        if session.replication.is_none() {
            session.lag = isolation::region_lag::RegionLag::of_client(&session.db, database.id, session.env.view.region());
        }
        Ok(session)
    }

    fn open_admitted(
        db: Arc<Database>,
        catalog: &CatalogSnapshot,
        (role, database): (&RoleDescriptor, &DatabaseDescriptor),
        start: &SessionStart,
        pid: i32,
    ) -> Result<Self> {
        let mut settings = access::admission::settings_of(catalog, role, database, start)?;
        settings.force("node_id", &db.kv.node().0.to_string());
        settings.force(LOCALITY_SETTING, &monitoring::regions::own_locality(&db.kv));
        let (collate, ctype) = database.locale_names();
        settings.force("lc_collate", collate);
        settings.force("lc_ctype", ctype);
        settings.force("server_encoding", database.encoding().name());
        let replication = replication::ReplicationConnection::open(start, role)?;
        let mut session = Session::assemble(db, settings, start, pid, (role.id, database.id));
        session.replication = replication;
        session.env.follow_local_reads(catalog);
        session.list(start);
        session.cancel.attach();
        Ok(session)
    }

    /// A session that no view lists yet.
    fn assemble(db: Arc<Database>, settings: Settings, start: &SessionStart, pid: i32, (role, database): (Oid, Oid)) -> Self {
        let transactions = db.roster.transactions.lock().entry(database).or_default().clone();
        let cancel = CancelToken::default();
        Session {
            env: Environment::new(&db, cancel.clone(), settings, start, pid, database),
            db,
            pid,
            database,
            txn: None,
            temporary: Temporary::default(),
            with_temporary: None,
            transaction_commands: Vec::new(),
            deadlines: Default::default(),
            limits: limits::role_limits::SessionLimits::new(role),
            open_changes: Vec::new(),
            altered: None,
            database_spans: Default::default(),
            lag: Default::default(),
            settings_at_begin: None,
            local_settings: BTreeMap::new(),
            statements: Arc::default(),
            portals: Default::default(),
            closed_portals: Vec::new(),
            cancel,
            in_pipeline: false,
            is_monitoring: false,
            trace_parent: None,
            deadlock_timeout: DEADLOCK_TIMEOUT,
            transactions,
            replication: None,
        }
    }

    /// Lets others see the session, and cancel it.
    fn list(&self, start: &SessionStart) {
        let entry = SessionEntry {
            user: start.user.clone(),
            database: start.database.clone(),
            client: start.client.clone(),
            application: self.env.settings.get("application_name").unwrap_or_default(),
            query: Arc::from(""),
            is_tracked: self.env.functions.statistics.reporting.tracks_activity,
            active: false,
            failed: false,
            changed: Instant::now(),
            wait: None,
            transaction_started: None,
            started: self.env.now_micros(&self.db),
            statement_started: 0,
            prepared: BTreeMap::new(),
            cursors: Default::default(),
            cancel: self.cancel.clone(),
        };
        self.db.sessions.lock().insert(self.pid, entry);
        let details = database::SessionDetails { settings: self.env.functions.settings.clone(), tls: None, result_types: BTreeMap::new() };
        self.db.roster.details.lock().insert(self.pid, details);
    }

    /// ReadyForQuery's status.
    pub fn status(&self) -> TransactionStatus {
        match &self.txn {
            Some(txn) if txn.explicit && txn.failed => TransactionStatus::Failed,
            Some(txn) if txn.explicit => TransactionStatus::InTransaction,
            _ => TransactionStatus::Idle,
        }
    }

    /// A handle for cancel requests.
    pub fn cancel_handle(&self) -> CancelHandle {
        CancelHandle(self.cancel.clone())
    }

    /// How long the client may be idle in its present state.
    pub fn idle_timeout(&self) -> Option<Duration> {
        match self.status() {
            TransactionStatus::Idle => self.env.settings.ready().idle_session_timeout,
            _ => self.env.settings.ready().idle_in_transaction_timeout.into_iter().chain(self.transaction_time_left()).min(),
        }
    }

    /// What the client is told when it was idle for too long.
    pub fn idle_timeout_error(&self) -> SqlError {
        match self.status() {
            TransactionStatus::Idle => SqlError::new(SqlState::of("57P05"), "terminating connection due to idle-session timeout"),
            _ if self.is_out_of_transaction_time() => limits::timeouts::transaction_timed_out(),
            _ => {
                let message = "terminating connection due to idle-in-transaction timeout";
                SqlError::new(SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT, message)
            }
        }
    }

    /// Resolves, with what to tell the client, when the session must end although its client says nothing: somebody has ended it, or it has lost
    /// advisory locks or notifications. What it held is free by then.
    pub async fn must_end(&mut self) -> SqlError {
        let (cancel, notifications_lost) = (self.cancel.clone(), self.env.functions.notifications.lost());
        let error = tokio::select! {
            biased;
            error = cancel.ended() => error,
            error = notifications_lost => error,
            error = self.advisory_locks_lost() => error,
        };
        self.abandon().await;
        error
    }

    async fn advisory_locks_lost(&mut self) -> SqlError {
        loop {
            if let Err(error) = self.env.functions.advisory.check() {
                return error;
            }
            match self.env.functions.advisory.any() {
                true => tokio::time::sleep(LOCKS_LOOK).await,
                // It can take none while nobody talks to it.
                false => std::future::pending::<()>().await,
            }
        }
    }

    /// Records that the session's connection is encrypted, for `pg_stat_ssl`.
    pub fn set_tls(&self, tls: crate::system_catalog::extras::Tls) {
        if let Some(details) = self.db.roster.details.lock().get_mut(&self.pid) {
            details.tls = Some(tls);
        }
    }

    /// Records how the client was authenticated and as whom, for `SYSTEM_USER`.
    pub fn set_system_user(&mut self, method: &str, identity: &str) {
        self.env.functions.system_user = Some(format!("{method}:{identity}"));
    }

    async fn close_session(&mut self) {
        self.portals.clear();
        self.abandon().await;
        if self.temporary.has_routines() || self.temporary.has_users_in(&self.db.catalog.latest()) {
            let _ = tokio::time::timeout(TEMPORARY_DROP_MAX, self.drop_users_of_temporary_objects()).await;
            self.abandon().await;
        }
        self.env.functions.forget_locks();
        self.env.functions.notifications.close();
        let temporary = std::mem::take(&mut self.temporary);
        // What is left behind the node's next start finds.
        let _ = tokio::time::timeout(TEMPORARY_DROP_MAX, self.db.catalog.drop_temporary(&temporary)).await;
    }

    /// A statement begins: others can see it, and cancel it.
    fn begin_activity(&mut self, text: &str) {
        #[cfg(debug_assertions)]
        meridian_clock::polls::working_on(&access::redact::shown(text, 800));
        self.cancel.reset();
        self.env.routines.forget_calls();
        let started = Instant::now();
        if !self.is_monitoring {
            SqlCounters::add(&self.db.counters.statements);
            self.begin_measuring(started);
        }
        self.start_timeout();
        self.env.statement_micros = self.env.now_micros(&self.db);
        let now = self.env.statement_micros;
        let transaction = self.txn.as_ref().map_or(now, |txn| txn.start_micros);
        if let Some(entry) = self.db.sessions.lock().get_mut(&self.pid) {
            entry.statement_started = now;
            if entry.query.as_ref() != text {
                entry.query = Arc::from(text);
            }
            (entry.active, entry.transaction_started) = (true, Some(transaction));
            entry.changed = started;
        }
    }

    /// A statement has ended.
    fn end_activity(&mut self, failed: Option<&SqlError>, now: Instant) {
        self.closed_portals.clear();
        self.env.routines.trim(&self.db.routines);
        heavy::leave();
        if let Some(error) = failed.filter(|_| !self.is_monitoring) {
            self.db.counters.shown_to_client(error);
        }
        self.show_idle(now);
    }

    /// Lets others see how the session stands between two statements.
    fn show_idle(&self, now: Instant) {
        let transaction = self.txn.as_ref().map(|txn| txn.start_micros);
        if let Some(entry) = self.db.sessions.lock().get_mut(&self.pid) {
            (entry.active, entry.transaction_started, entry.failed) = (false, transaction, self.status() == TransactionStatus::Failed);
            entry.changed = now;
            if entry.query.len() > IDLE_QUERY_BYTES {
                entry.query = Arc::from(&entry.query[..entry.query.floor_char_boundary(IDLE_QUERY_BYTES)]);
            }
            entry.is_tracked = self.env.functions.statistics.reporting.tracks_activity;
        }
    }

    /// Sends notices that `client_min_messages` lets through.
    async fn send_notices(&mut self, notices: Vec<(&'static str, SqlError)>, sink: &mut dyn ResultSink) -> Result<()> {
        if notices.is_empty() {
            return Ok(());
        }
        let level = self.env.settings.get("client_min_messages").unwrap_or_default();
        for (severity, notice) in notices {
            self.log_message(severity, &notice);
            let shown = match level.as_str() {
                level if severity.starts_with("DEBUG") => level.starts_with("debug"),
                "error" => false,
                "warning" => severity == "WARNING",
                _ => true,
            };
            if shown {
                sink.notice(severity, &notice).await?;
            }
        }
        Ok(())
    }
}
