//! The deadlines of a running statement: `statement_timeout` cancels it, and `transaction_timeout` ends its session.

use std::time::Duration;

use tokio::time::Instant;

use crate::error::{SqlError, SqlState};
use crate::session::Session;

/// Timers and the start of a transaction use different clocks, which agree to about this.
const TIMER_PRECISION: Duration = Duration::from_millis(5);

/// When each timeout expires, if it is set.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::session) struct Deadlines {
    statement: Option<Instant>,
    transaction: Option<Instant>,
}

pub(in crate::session) fn transaction_timed_out() -> SqlError {
    SqlError::new(SqlState::TRANSACTION_TIMEOUT, "terminating connection due to transaction timeout")
}

impl Session {
    /// A statement begins.
    pub(in crate::session) fn start_timeout(&mut self) {
        self.deadlines.statement = self.env.settings.ready().statement_timeout.map(|limit| Instant::now() + limit);
        self.start_transaction_timeout();
    }

    /// A statement begins, or a procedure has begun another transaction.
    pub(in crate::session) fn start_transaction_timeout(&mut self) {
        self.deadlines.transaction = self.transaction_time_left().map(|left| Instant::now() + left);
        self.cancel.set_deadline(self.deadlines.statement.into_iter().chain(self.deadlines.transaction).min());
    }

    /// What is left of `transaction_timeout` for the open transaction, or for one that begins now.
    pub(in crate::session) fn transaction_time_left(&self) -> Option<Duration> {
        let limit = self.env.transaction_timeout?;
        let elapsed = self.txn.as_ref().map_or(0, |txn| self.env.now_micros(&self.db) - txn.start_micros);
        Some(limit.saturating_sub(Duration::from_micros(elapsed.max(0).unsigned_abs())))
    }

    /// Whether the open transaction has used up `transaction_timeout`, within the precision of a timer.
    pub(in crate::session) fn is_out_of_transaction_time(&self) -> bool {
        self.transaction_time_left().is_some_and(|left| left <= TIMER_PRECISION)
    }

    /// The error for the client, if a statement was cancelled because its transaction had timed out.
    pub(in crate::session) fn with_transaction_timeout(&self, error: SqlError) -> SqlError {
        let has_expired = self.deadlines.transaction.is_some_and(|deadline| deadline <= Instant::now());
        if has_expired && error.code == SqlState::QUERY_CANCELED { transaction_timed_out() } else { error }
    }
}
