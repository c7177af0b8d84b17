//! Latency histograms and trace spans of statements and commits.

use std::sync::atomic::AtomicU64;

use meridian_clock::histogram::Histogram;
use meridian_clock::trace::{self, Span, SpanKind};
use tokio::time::Instant;

use crate::error::{SqlError, SqlState};
use crate::session::{Session, SqlCounters, monitoring::span_text, monitoring::sql_comment};

/// What service level objectives are measured by, for one gateway.
#[derive(Debug, Default)]
pub struct ServiceLevels {
    /// The duration of each Query or Execute message.
    pub statements: Histogram,
    /// The duration of each commit that writes, from its first request to its outcome.
    pub commits: Histogram,
    /// Errors that the database caused, not the statement.
    pub server_errors: AtomicU64,
}

/// A commit in progress.
pub(in crate::session) struct CommitObservation {
    /// `None` if the transaction has only read: such a commit is not recorded.
    started: Option<Instant>,
    pub span: Span,
}

impl CommitObservation {
    pub(in crate::session) fn begin(has_writes: bool) -> Self {
        let span = if has_writes { Span::child("commit", SpanKind::Internal) } else { Span::NONE };
        CommitObservation { started: has_writes.then(Instant::now), span }
    }

    pub(in crate::session) fn end(mut self, levels: &ServiceLevels, failed: bool) {
        if let Some(started) = self.started {
            levels.commits.record(started.elapsed());
        }
        if failed {
            self.span.set_failed();
        }
    }
}

impl Session {
    /// Begins the span of a statement. One without a `traceparent` inherits the last one of its transaction: instrumented clients send
    /// `COMMIT` without a comment, and the writes happen then.
    pub(in crate::session) fn statement_span(&mut self, sql: &str) -> Span {
        if !trace::is_enabled() {
            return Span::NONE;
        }
        self.trace_parent = sql_comment::trace_parent(sql).or(self.trace_parent);
        Span::statement("SQL", self.trace_parent)
    }

    /// A Query or Execute message has ended. The histogram, the statistics and `pg_stat_activity` share one reading of the clock.
    pub(in crate::session) fn end_message(&mut self, source: &str, error: Option<&SqlError>) {
        let now = Instant::now();
        self.db.service_levels.statements.record(now.duration_since(self.env.functions.statistics.message_started));
        self.log_error(error, source);
        self.end_measuring(source, error, now);
        self.end_activity(error, now);
    }

    pub(in crate::session) fn count_server_error(&self, error: Option<&SqlError>) {
        if error.is_some_and(|error| is_server_error(error.code)) {
            SqlCounters::add(&self.db.service_levels.server_errors);
        }
    }

    pub(in crate::session) fn forget_trace_outside_transaction(&mut self) {
        if self.txn.is_none() {
            self.trace_parent = None;
        }
    }

    /// Counts a server error, and ends the span of a statement. The message of an error may quote data, so the span has only its code.
    pub(in crate::session) fn record_outcome(&mut self, mut span: Span, sql: &str, error: Option<&SqlError>) {
        self.count_server_error(error);
        self.forget_trace_outside_transaction();
        if !span.is_sampled() {
            return;
        }
        let summary = span_text::summarize(sql);
        span.rename(summary.operation);
        span.set_text("db.system.name", "postgresql");
        if let Some(entry) = self.db.sessions.lock().get(&self.pid) {
            span.set_text("db.namespace", &entry.database);
        }
        // In a statement that failed, a constant with the wrong quotes may have passed for a name.
        match (error, summary.text) {
            (Some(error), _) => {
                span.set_text("db.response.status_code", error.code.as_str());
                span.set_failed();
            }
            (None, Some(text)) => span.set_text("db.query.text", &text),
            (None, None) => {}
        }
    }
}

/// Insufficient resources, unavailable data, an unknown commit outcome, and system and internal errors. A limit that an operator has set for a role
/// or a session (`53400`) is no fault of the database.
fn is_server_error(code: SqlState) -> bool {
    if code == SqlState::CONFIGURATION_LIMIT_EXCEEDED {
        return false;
    }
    matches!(code, SqlState::CANNOT_CONNECT_NOW | SqlState::STATEMENT_COMPLETION_UNKNOWN)
        || ["53", "58", "XX"].iter().any(|class| code.as_str().starts_with(class))
}
