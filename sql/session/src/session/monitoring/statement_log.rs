//! What a session writes to its node's log under the `log_…` settings: statements, errors, messages, lock waits and temporary files.
//! `cumulative/recorder.rs` logs durations.
//!
//! Names and texts are JSON strings in the log, so they cannot forge a line. Passwords are taken out, and parameters are not logged.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::blockers::Blockers;
use crate::error::{SqlError, SqlState};
use crate::exec::spill::SpillObserver;
use crate::front::{Ddl, Statement};
use crate::session::database::SessionTable;
use crate::session::settings::{Severity, StatementKind};
use crate::session::{Session, access::redact};

/// Bytes of a statement or a message that are logged.
const TEXT_BYTES_MAX: usize = 64 << 10;
/// Finding out whom a session waits for takes a trip to every node. So a statement is first looked at after this time at the earliest,
/// and the pause doubles up to the maximum.
const LOCK_CHECK_PAUSE_MIN: Duration = Duration::from_secs(1);
const LOCK_CHECK_PAUSE_MAX: Duration = Duration::from_secs(32);

/// Logs a line about the statement that a session runs, from outside that session.
macro_rules! log_running {
    ($sessions:expr, $pid:expr, $($fields:tt)+) => {{
        let entry = $sessions.lock().get(&$pid).map(|entry| (entry.user.clone(), entry.database.clone(), entry.query.clone()));
        let (user, database, text) = entry.unwrap_or_else(|| (String::new(), String::new(), Arc::from("")));
        let statement = redact::condensed(&text, TEXT_BYTES_MAX);
        tracing::info!(pid = $pid, user = user.as_str(), database = database.as_str(), statement = statement.as_str(), $($fields)+);
    }};
}

/// Logs the sessions that a statement waits for, until it is dropped.
pub(in crate::session) struct LockWatch(AbortHandle);

impl Drop for LockWatch {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[derive(Debug)]
struct TemporaryFileLog {
    sessions: Arc<Mutex<SessionTable>>,
    pid: i32,
    min_bytes: u64,
}

impl SpillObserver for TemporaryFileLog {
    fn file_written(&self, bytes: u64) {
        if bytes >= self.min_bytes {
            log_running!(self.sessions, self.pid, bytes, "temporary file");
        }
    }
}

impl Session {
    /// Logs a statement of the client before it runs, if `log_statement` covers its kind. Each execution is logged once.
    #[inline]
    pub(in crate::session) fn log_statement(&mut self, statement: &Statement, text: &str) {
        let Some(logged) = self.env.functions.statistics.reporting.logged_statements else { return };
        if self.kind_of(statement) <= logged && self.env.functions.statistics.claim_log_line() {
            tracing::info!(
                pid = self.pid,
                user = %self.env.view.session_user,
                database = %self.env.view.database,
                statement = %redact::condensed(text, TEXT_BYTES_MAX),
                "statement"
            );
        }
    }

    fn kind_of(&self, statement: &Statement) -> StatementKind {
        match statement {
            Statement::Ddl(ddl) if matches!(**ddl, Ddl::Truncate(_)) => StatementKind::Mod,
            Statement::Ddl(_) | Statement::Cluster { .. } => StatementKind::Ddl,
            Statement::Dml(_) => StatementKind::Mod,
            Statement::Copy(copy) if copy.from => StatementKind::Mod,
            Statement::Prepare { statement, .. } => self.kind_of(&statement.statement),
            Statement::Explain(options, inner) if options.analyze => self.kind_of(&inner.statement),
            Statement::Execute { name, .. } => {
                let prepared = self.statement_named(name).ok();
                if prepared
                    .as_ref()
                    .and_then(|prepared| prepared.parsed.as_ref())
                    .is_some_and(|parsed| matches!(parsed.statement, Statement::Dml(_)))
                {
                    StatementKind::Mod
                } else {
                    StatementKind::Other
                }
            }
            _ => StatementKind::Other,
        }
    }

    /// Logs the error that the client gets for this text, under `log_min_messages` and `log_lock_failures`.
    #[inline]
    pub(in crate::session) fn log_error(&self, error: Option<&SqlError>, text: &str) {
        let Some(error) = error.filter(|_| !self.is_monitoring) else { return };
        let reporting = &self.env.functions.statistics.reporting;
        let is_lock_failure = reporting.logs_lock_failures && error.code == SqlState::LOCK_NOT_AVAILABLE;
        if is_lock_failure || Severity::named("ERROR") >= reporting.min_message {
            self.write_message("ERROR", error, text);
        }
    }

    /// Logs a notice, or what a routine raises below an error, under `log_min_messages`.
    pub(in crate::session) fn log_message(&self, severity: &str, message: &SqlError) {
        if Severity::named(severity) >= self.env.functions.statistics.reporting.min_message {
            let text = self.db.sessions.lock().get(&self.pid).map(|entry| entry.query.clone());
            self.write_message(severity, message, text.as_deref().unwrap_or(""));
        }
    }

    #[cold]
    fn write_message(&self, severity: &str, message: &SqlError, text: &str) {
        let reporting = &self.env.functions.statistics.reporting;
        let message = redact::error(message.clone(), text);
        let more = message.more.as_deref().filter(|_| !reporting.is_terse);
        let shown = |field: Option<&String>| field.map(|field| redact::shown(field, TEXT_BYTES_MAX));
        let detail = shown(more.and_then(|more| more.detail.as_ref()));
        let hint = shown(more.and_then(|more| more.hint.as_ref()));
        let context = shown(more.and_then(|more| more.context.as_ref()));
        let has_statement = !text.is_empty() && Severity::named(severity) >= reporting.min_error_statement;
        let statement = has_statement.then(|| redact::condensed(text, TEXT_BYTES_MAX));
        tracing::info!(
            severity,
            sqlstate = message.code.as_str(),
            text = %redact::shown(&message.message, TEXT_BYTES_MAX),
            detail = detail.as_deref(),
            hint = hint.as_deref(),
            context = context.as_deref(),
            pid = self.pid,
            user = %self.env.view.session_user,
            database = %self.env.view.database,
            statement = statement.as_deref(),
            "session message"
        );
    }

    /// Begins to watch the statement that starts now, if `log_lock_waits` is on.
    #[inline]
    pub(in crate::session) fn watch_locks(&self) -> Option<LockWatch> {
        let mut pause = self.env.functions.statistics.reporting.min_lock_wait?.max(LOCK_CHECK_PAUSE_MIN);
        let kv = self.db.kv.clone();
        let sessions = self.db.sessions.clone();
        let pid = self.pid;
        let started = Instant::now();
        let watch = async move {
            let mut logged = Vec::new();
            loop {
                tokio::time::sleep(pause).await;
                let blockers = Blockers::default().of(&kv, pid).await;
                if !blockers.is_empty() && blockers != logged {
                    let running_ms = started.elapsed().as_secs_f64() * 1e3;
                    log_running!(sessions, pid, blocked_by = ?blockers, running_ms, "still waiting for a lock");
                }
                logged = blockers;
                pause = (pause * 2).min(LOCK_CHECK_PAUSE_MAX);
            }
        };
        Some(LockWatch(tokio::spawn(watch).abort_handle()))
    }

    /// What logs the session's temporary files, under `log_temp_files`.
    pub(in crate::session) fn temporary_file_log(&self) -> Option<Arc<dyn SpillObserver>> {
        let min_bytes = self.env.functions.statistics.reporting.min_temp_file_bytes?;
        Some(Arc::new(TemporaryFileLog { sessions: self.db.sessions.clone(), pid: self.pid, min_bytes }))
    }
}
