//! Functions that act on the session or on other sessions, called by the executor by name.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use meridian_sql_logical_replication::outbound::change_log::{Recorders, SentMessages, current_position, emit_message};
use meridian_sql_logical_replication::outbound::consumer::Consumer;
use meridian_sql_logical_replication::outbound::slot_changes::read_changes;
use meridian_sql_logical_replication::outbound::slots::{SlotMoves, call_function};
use meridian_txn::api::SessionId;
use parking_lot::Mutex;

use super::advisory::{self, Advisory};
use super::cumulative::SessionStatistics;
use super::database::Database;
use super::forward::ProxyCall;
use super::lending::Lent;
use super::monitoring::blockers::Blockers;
use super::monitoring::peers::{Signal, Signalled};
use super::notifications::Notifications;
use super::settings::Settings;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::ExecutorFunctions;
use crate::exec::dml::recording::TableRecorder;
use crate::exec::monitor::SessionMonitor;
use crate::functions::{FunctionDef, SessionView, UuidV7Sequence};
use crate::types::{DataType, Datum};

/// What such functions are lent for one batch.
pub(crate) struct SessionFunctions {
    db: Arc<Database>,
    cancel: CancelToken,
    pid: i32,
    /// In whose name sessions are ended.
    pub role: Oid,
    /// `set_config` calls: name, value (`None`: reset), local. Applied by the session after the batch.
    changes: Vec<(String, Option<String>, bool)>,
    /// The last value in `changes` of each setting, by its name in lower case.
    pending: std::collections::BTreeMap<String, Option<String>>,
    /// The session's settings, as of their last change.
    pub(super) settings: Arc<Mutex<Settings>>,
    /// Warnings to send after the batch.
    warnings: Vec<SqlError>,
    database: Oid,
    /// The session's advisory locks.
    pub advisory: Advisory,
    /// The session's channels, and what its transaction notifies.
    pub(super) notifications: Notifications,
    /// Counts what the session does.
    pub(super) statistics: SessionStatistics,
    /// `lock_timeout`
    pub lock_timeout: Option<Duration>,
    /// The newest catalog, if the statement's is older.
    pub newer_catalog: Option<Arc<CatalogSnapshot>>,
    /// What the transaction lends while a batch is computed.
    pub(super) lent: Option<Lent>,
    /// `SYSTEM_USER`
    pub(super) system_user: Option<String>,
    /// The forwarded call that this proxy session runs, or has run last.
    pub(super) proxy: Option<Arc<ProxyCall>>,
    /// What `pg_blocking_pids` has found out in this batch.
    blockers: Blockers,
    /// The transaction has changed `cron.job`.
    pub(super) changes_schedules: bool,
    /// The replication slots whose changes the transaction has consumed.
    pub(super) slot_moves: SlotMoves,
    pub(super) sent_messages: SentMessages,
    pub(super) recorders: Recorders,
    /// The snapshots that the transaction, or the last replication command, has exported.
    pub(super) exported: Vec<Arc<super::access::history_access::ExportedSnapshot>>,
    uuids: UuidV7Sequence,
    uuid_rng: meridian_clock::Rng,
}

impl SessionFunctions {
    /// For one session.
    pub fn new(db: &Arc<Database>, cancel: CancelToken, pid: i32, role: Oid, database: Oid) -> Self {
        let advisory = Advisory::new(db.kv.session_locks(SessionId(pid)));
        SessionFunctions {
            db: db.clone(),
            cancel,
            pid,
            role,
            changes: vec![],
            pending: Default::default(),
            settings: Arc::default(),
            warnings: vec![],
            blockers: Blockers::default(),
            database,
            advisory,
            notifications: Notifications::new(db.kv.clone(), SessionId(pid), database),
            statistics: SessionStatistics::new(db, pid, role, database),
            lock_timeout: None,
            newer_catalog: None,
            lent: None,
            system_user: None,
            proxy: None,
            changes_schedules: false,
            slot_moves: SlotMoves::default(),
            sent_messages: SentMessages::default(),
            recorders: Recorders::default(),
            exported: Vec::new(),
            uuids: UuidV7Sequence::default(),
            uuid_rng: db.new_generator("uuids"),
        }
    }

    /// Lets go of all advisory locks at once: the session ends.
    pub fn forget_locks(&mut self) {
        self.advisory = Advisory::new(self.db.kv.session_locks(SessionId(self.pid)));
    }

    /// Its part of a checkpoint.
    pub(super) fn checkpoint(&self) -> advisory::Mark {
        #[rustfmt::skip]
        let SessionFunctions {
            advisory,
            // In the transaction's state, or derived from its settings.
            notifications: _, settings: _, role: _, lock_timeout: _,
            // Empty between batches. `restore` empties those of a batch that has failed.
            changes: _, blockers: _, pending: _, warnings: _, lent: _, newer_catalog: _,
            // A retry counts in the statistics, and gets new UUIDs.
            statistics: _, uuids: _, uuid_rng: _,
            // The checkpoint has a mark of its own for these.
            slot_moves: _, sent_messages: _,
            // A cache, by the version of the catalog.
            recorders: _,
            // They end with the transaction.
            exported: _,
            // A needless reload does no harm.
            changes_schedules: _,
            // No statement changes these.
            db: _, cancel: _, pid: _, database: _, system_user: _, proxy: _,
        } = self;
        advisory.mark()
    }

    /// Returns to a checkpoint.
    pub(super) async fn restore(&mut self, advisory: &advisory::Mark) -> Result<()> {
        self.take_changes();
        self.warnings.clear();
        self.advisory.take_back(advisory).await
    }

    /// Warnings of the batch.
    pub(crate) fn take_warnings(&mut self) -> Vec<SqlError> {
        self.warnings.extend(self.statistics.take_warning());
        std::mem::take(&mut self.warnings)
    }

    /// Ends the batch. Returns the settings that it changed.
    pub(crate) fn take_changes(&mut self) -> Vec<(String, Option<String>, bool)> {
        self.pending.clear();
        self.blockers = Blockers::default();
        std::mem::take(&mut self.changes)
    }

    /// `set_config`: answers the new value as SHOW will print it. A value that is refused fails the statement when the change is applied.
    fn set_config(&mut self, name: &str, value: Option<&str>, local: bool) -> Datum {
        self.changes.push((name.to_owned(), value.map(str::to_owned), local));
        self.pending.insert(name.to_ascii_lowercase(), value.map(str::to_owned));
        let mut after = self.settings.lock().clone();
        let changed = match value {
            Some(value) => after.set(name, value),
            None => after.reset(name),
        };
        Datum::text(changed.and_then(|name| after.get(&name)).unwrap_or_else(|_| value.unwrap_or_default().to_owned()))
    }

    /// `view` with the `set_config` calls that the session has not applied yet. A value that is refused is left out.
    pub(in crate::session) fn with_pending_changes(&self, view: &SessionView) -> Option<Arc<SessionView>> {
        if self.changes.is_empty() {
            return None;
        }
        let mut after = self.settings.lock().clone();
        let mut shown = view.settings.clone();
        // Only the last value of each setting counts, and a statement can make a call for each of its rows.
        for (name, value) in &self.pending {
            let changed = match (super::show::identity_setting(name), value) {
                (Some(own), _) => {
                    after.set_identity(own, value.as_deref(), true, &self.db.catalog.latest(), self.database).map(|()| own.into())
                }
                (None, Some(value)) => after.set(name, value),
                (None, None) => after.reset(name),
            };
            if let Ok((name, value)) = changed.and_then(|name| after.get(&name).map(|value| (name, value))) {
                shown.insert(name.to_ascii_lowercase(), value);
            }
        }
        let changed = super::environment::view(&after, &view.database, self.pid);
        let moves_path = self.pending.contains_key("search_path");
        let search_path = if moves_path { changed.search_path } else { view.search_path.clone() };
        Some(Arc::new(SessionView {
            settings: shown,
            search_path,
            seeded: view.seeded.clone(),
            ctid_handles: view.ctid_handles.clone(),
            client: view.client.clone(),
            ..changed
        }))
    }

    /// `pg_cancel_backend` and `pg_terminate_backend`: whether there was somebody to tell.
    async fn signal(&mut self, pid: i32, signal: Signal) -> Result<bool> {
        let refused = |message: &str| Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        let catalog = self.db.catalog.latest();
        let signalled = self.db.roster.signal(&catalog, pid, signal, self.role).await;
        match (signalled, signal) {
            (Signalled::Done, _) => {
                tracing::info!(role = self.role, pid, ?signal, "a session was cancelled or ended by another one");
                Ok(true)
            }
            (Signalled::NoSession, _) => {
                self.warnings.push(SqlError::new(SqlState::WARNING, format!("PID {pid} is not a PostgreSQL backend process")));
                Ok(false)
            }
            (Signalled::Silence, _) => {
                let message = format!("could not send signal to process {pid}: its node does not answer");
                self.warnings.push(SqlError::new(SqlState::WARNING, message));
                Ok(false)
            }
            (Signalled::OnlySuperusers, Signal::Cancel) => refused("must be a superuser to cancel superuser query"),
            (Signalled::OnlySuperusers, Signal::End) => refused("must be a superuser to terminate superuser process"),
            (Signalled::OnlyMembers, Signal::Cancel) => {
                refused("must be a member of the role whose query is being canceled or member of pg_signal_backend")
            }
            (Signalled::OnlyMembers, Signal::End) => {
                refused("must be a member of the role whose process is being terminated or member of pg_signal_backend")
            }
        }
    }

    /// `pg_terminate_backend` with a time to wait for the end, in milliseconds; 0: not at all.
    async fn terminate(&mut self, pid: i32, wait: i64) -> Result<bool> {
        let Ok(millis) = u64::try_from(wait) else {
            return Err(SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "\"timeout\" must not be negative"));
        };
        let told = self.signal(pid, Signal::End).await?;
        if !told || millis == 0 {
            return Ok(told);
        }
        let gone = self.db.roster.wait_gone(pid, Duration::from_millis(millis));
        if self.cancel.run(gone).await? {
            return Ok(true);
        }
        let message = format!("backend with PID {pid} did not terminate within {millis} millisecond{}", if millis == 1 { "" } else { "s" });
        self.warnings.push(SqlError::new(SqlState::WARNING, message));
        Ok(false)
    }

    /// Lets others see what this session waits for.
    fn show_wait(&mut self, event: Option<(&'static str, &'static str)>) {
        if let Some(entry) = self.db.sessions.lock().get_mut(&self.pid) {
            entry.wait = event;
        }
    }
}

#[async_trait]
impl ExecutorFunctions for SessionFunctions {
    fn changed_settings(&mut self, seen: &Arc<SessionView>) -> Option<Arc<SessionView>> {
        self.with_pending_changes(seen)
    }

    fn monitor(&self) -> Option<&SessionMonitor> {
        Some(self.statistics.monitor())
    }

    fn fragment_envelope(&self) -> Option<crate::exec::FragmentEnvelope> {
        Some(super::forward::fragment_request)
    }

    fn newer_catalog(&self) -> Option<&Arc<CatalogSnapshot>> {
        self.newer_catalog.as_ref()
    }

    fn table_recorder(&self, catalog: &Arc<CatalogSnapshot>, table: Oid) -> Result<Option<Arc<dyn TableRecorder>>> {
        Ok(self.recorders.of_table(catalog, self.newer_catalog.as_ref(), table)?.map(|recorder| recorder as _))
    }

    fn export_snapshot(&mut self, at: meridian_clock::Timestamp) -> Result<String> {
        if let Some(last) = self.exported.last().filter(|last| last.at == at) {
            return Ok(last.name.clone());
        }
        let name = crate::exec::snapshot::new_name(at, self.db.kv.version().get(), &mut self.uuid_rng);
        let snapshot = Arc::new(super::access::history_access::ExportedSnapshot { name: name.clone(), at, database: self.database });
        self.db.roster.exports.add(&snapshot);
        self.exported.push(snapshot);
        Ok(name)
    }

    async fn emit_message(&mut self, args: &[Datum], txn: &mut meridian_txn::Txn) -> Result<Datum> {
        if let Some(call) = &self.proxy {
            call.check_function("pg_logical_emit_message")?;
        }
        emit_message(&self.db.streams, self.database, args, txn, &mut self.sent_messages).await.map(crate::system_catalog::lsn)
    }

    fn key_changes(&mut self) -> Option<&mut crate::exec::dml::key_changes::KeyChanges> {
        self.lent.as_mut().map(|lent| &mut lent.key_changes)
    }

    fn catalog_to_scan(&mut self, current: &Arc<CatalogSnapshot>) -> Arc<CatalogSnapshot> {
        self.lent.as_mut().map_or(current, |lent| lent.scanned.get_or_insert_with(|| current.clone())).clone()
    }

    fn object_locks(&mut self) -> Option<&mut meridian_txn::ObjectLocks> {
        self.lent.as_mut().map(|lent| &mut lent.locks)
    }

    fn validated_since(&self) -> Option<meridian_clock::Timestamp> {
        self.lent.as_ref()?.validated_since()
    }

    fn try_lock_sequence(&mut self, sequence: Oid) -> bool {
        self.lent.as_mut().is_none_or(|lent| lent.try_lock(sequence))
    }

    async fn lock_sequence(&mut self, sequence: Oid) -> Result<()> {
        match &mut self.lent {
            Some(lent) => lent.lock(sequence, self.lock_timeout, &self.db).await,
            None => Ok(()),
        }
    }

    async fn call_set(
        &mut self,
        function: &'static FunctionDef,
        args: &[Datum],
        view: Arc<SessionView>,
        emit: &mut (dyn FnMut(Vec<Datum>) -> Result<()> + Send),
    ) -> Result<()> {
        if let Some(call) = &self.proxy {
            call.check_function(function.name)?;
        }
        let encoding = self.settings.lock().get("client_encoding")?;
        let consumer = Consumer::new(self.db.streams.clone(), self.db.clone(), self.database, (view, &encoding), self.cancel.clone())?;
        let moves = (function.name == "pg_logical_slot_get_binary_changes").then_some(&mut self.slot_moves);
        Box::pin(read_changes(consumer, (self.role, self.pid), args, moves, emit)).await
    }

    async fn call_advisory(&mut self, function: &'static FunctionDef, calls: &[Vec<Datum>]) -> Result<Vec<Datum>> {
        let name = function.name;
        if let Some(call) = &self.proxy {
            call.check_function(name)?;
        }
        let may_wait = !name.contains("unlock") && !name.contains("try");
        let _timer = may_wait.then(|| self.statistics.time_lock());
        // Migration tools wait for such a lock, and then look at what the previous holder has created.
        if let Some(lent) = self.lent.as_mut().filter(|_| !name.contains("unlock")) {
            lent.scanned = None;
        }
        let Self { advisory, database, lock_timeout, warnings, .. } = self;
        let results = advisory.call(name, *database, calls, *lock_timeout, warnings).await;
        // A wait may fail after earlier locks were taken.
        if !name.contains("unlock") && !matches!(&results, Ok(Some(results)) if matches!(results[..], [Datum::Bool(false)])) {
            self.advisory.acquired_at = self.advisory.acquired_at.max(self.db.kv.now());
        }
        results?.ok_or_else(|| SqlError::unsupported(format!("function {name}")))
    }

    async fn call(&mut self, function: &'static FunctionDef, args: &[Datum]) -> Result<Datum> {
        if let Some(call) = &self.proxy {
            call.check_function(function.name)?;
        }
        match (function.name, args) {
            ("clock_timestamp" | "timeofday", []) => Ok(Datum::TimestampTz(super::environment::clock_micros(&self.db))),
            ("uuidv7", []) => Ok(self.uuids.generate(super::environment::clock_micros(&self.db), &mut self.uuid_rng)),
            ("uuidv7", [Datum::Interval(shift)]) => {
                let zone = self.pending.get("timezone").cloned().flatten().or_else(|| self.settings.lock().get("timezone").ok());
                let now = super::environment::clock_micros(&self.db);
                self.uuids.generate_shifted(now, shift, zone.as_deref().unwrap_or("UTC"), &mut self.uuid_rng)
            }
            ("system_user", []) => Ok(self.system_user.as_deref().map_or(Datum::Null, Datum::text)),
            ("pg_sleep" | "pg_sleep_for" | "pg_sleep_until", [how_long]) => {
                let seconds = match how_long {
                    Datum::Float8(seconds) => *seconds,
                    Datum::Interval(span) => span.span() as f64 / 1e6,
                    Datum::TimestampTz(end) => end.saturating_sub(super::environment::clock_micros(&self.db)) as f64 / 1e6,
                    _ => 0.0,
                };
                let limit = Duration::try_from_secs_f64(seconds.max(0.0)).unwrap_or(Duration::from_secs(86_400 * 365));
                self.show_wait(Some(("Timeout", "PgSleep")));
                let slept = self.cancel.run(tokio::time::sleep(limit)).await;
                self.show_wait(None);
                slept.map(|()| Datum::Void)
            }
            ("set_config", [Datum::Text(name), value, local]) => Ok(self.set_config(name, value.as_str(), local.as_bool() == Some(true))),
            ("set_config", _) => Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "SET requires parameter name")),
            ("pg_notify", [channel, payload]) => {
                self.notifications.notify(channel.as_str().unwrap_or_default(), payload.as_str().unwrap_or_default()).map(|()| Datum::Void)
            }
            ("pg_notification_queue_usage", []) => Ok(Datum::Float8(self.notifications.queue_usage())),
            // A node reads its flags once, when it starts.
            ("pg_postmaster_start_time" | "pg_conf_load_time", []) => Ok(Datum::TimestampTz(self.db.started)),
            ("pg_current_wal_lsn" | "pg_current_wal_flush_lsn" | "pg_current_wal_insert_lsn", []) => {
                Box::pin(current_position(&self.db.streams)).await.map(crate::system_catalog::lsn)
            }
            (name, args) if name.contains("_replication_slot") => {
                let caller = (self.role, self.database, self.pid);
                Box::pin(call_function(&self.db.streams, caller, name, args, &mut self.slot_moves)).await
            }
            (name, [Datum::Int8(id)]) if let Some(command) = super::monitoring::job_control::command_of(name) => {
                Box::pin(super::monitoring::job_control::apply(&self.db, (self.role, self.database), command, *id)).await
            }
            ("meridian_reload_schedule", [schedule]) => {
                self.changes_schedules = true;
                schedule.as_str().map(|text| meridian_sql_jobs::Schedule::of_pg_cron(text, false)).transpose().map(|_| Datum::Void)
            }
            ("current_query", []) => {
                Ok(self.db.sessions.lock().get(&self.pid).map_or(Datum::Null, |entry| Datum::Text(entry.query.clone())))
            }
            ("pg_cancel_backend", [Datum::Int4(pid)]) => self.signal(*pid, Signal::Cancel).await.map(Datum::Bool),
            ("pg_terminate_backend", [Datum::Int4(pid)]) => self.terminate(*pid, 0).await.map(Datum::Bool),
            ("pg_terminate_backend", [Datum::Int4(pid), Datum::Int8(wait)]) => self.terminate(*pid, *wait).await.map(Datum::Bool),
            ("pg_blocking_pids", [Datum::Int4(pid)]) => {
                Ok(crate::system_catalog::array(DataType::INT4, self.blockers.of(&self.db.kv, *pid).await))
            }
            (name, args) if name.starts_with("pg_stat_") => {
                self.cancel.run(self.statistics.call(name, args)).await?.ok_or_else(|| SqlError::unsupported(format!("function {name}")))
            }
            (name, args) if name.contains("advisory") => {
                Ok(self.call_advisory(function, &[args.to_vec()]).await?.pop().unwrap_or(Datum::Null))
            }
            (name, _) => Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("function {name} is not supported"))),
        }
    }
}
