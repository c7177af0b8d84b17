//! Measures the statements that a client sends, and logs the slow ones. What runs inside a routine or a `DO` block counts for the statement around it.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::describe::{Description, identify};
use super::node::{Entry, Pending, Slot};
use crate::catalog::descriptor::Oid;
use crate::error::{SqlError, SqlState};
use crate::exec::SpillArea;
use crate::exec::monitor::SessionMonitor;
use crate::front::{self, Parsed};
use crate::functions::SessionView;
use crate::session::extended::Statement;
use crate::session::monitoring::statement_log::LockWatch;
use crate::session::plan_cache::Planned;
use crate::session::settings::Reporting;
use crate::session::{Database, Session, access::redact};
use crate::system_catalog::report::{StatementKey, nanos};

/// Different statements that a session counts by itself before it drains its slot.
const PENDING_STATEMENTS_MAX: usize = 256;
/// A session drains its slot after so many statements, which bounds its counters of dropped tables.
const DRAIN_EVERY: u32 = 4096;
/// A statement that alternates between plans has its plan printed at most so often.
const REPLAN_INTERVAL: Duration = Duration::from_secs(1);
/// Bytes of a slow statement that are logged.
const LOGGED_BYTES_MAX: usize = 8192;

/// The statement that runs.
#[derive(Default)]
struct Execution {
    /// `None`: no statement is measured.
    started: Option<Instant>,
    role: Oid,
    /// Its bytes in the client's text, if it was parsed.
    range: Option<Range<usize>>,
    /// The statement that it runs, if it is `EXECUTE`.
    prepared: Option<Arc<Statement>>,
    planned: Option<Arc<Planned>>,
    /// It fetches more rows of a portal, and is no new call.
    is_resumed: bool,
    /// It is neither a query nor a change of rows.
    is_utility: bool,
    /// `log_statement` has logged it.
    is_logged: bool,
    lock_watch: Option<LockWatch>,
    rows: u64,
    retries: u64,
    deadlocks: u64,
    region_round_trips: u64,
    contention: Duration,
    temp_files: u64,
    temp_bytes: u64,
}

/// How an execution has ended.
struct Outcome<'e> {
    nanos: u64,
    /// The time for which its transaction block was idle before it.
    idle_nanos: u64,
    /// When its message began, in microseconds since 2000-01-01 UTC.
    started_micros: i64,
    error: Option<&'e SqlError>,
    /// The next statement sees the statistics that this one has read.
    keeps_reports: bool,
}

impl Outcome<'_> {
    fn failed_with(&self, code: SqlState) -> bool {
        self.error.is_some_and(|error| error.code == code)
    }
}

impl Execution {
    fn add_to_statement(&self, entry: &mut Entry, outcome: &Outcome<'_>) {
        let counts = &mut entry.counts;
        if outcome.error.is_some() {
            counts.errors += 1;
            counts.error_nanos += outcome.nanos;
        } else if self.is_resumed {
            counts.total_nanos += outcome.nanos;
        } else {
            counts.add_call(outcome.nanos);
        }
        counts.rows += if outcome.error.is_some() { 0 } else { self.rows };
        counts.retries += self.retries;
        counts.region_round_trips += self.region_round_trips;
        counts.contention_nanos = counts.contention_nanos.saturating_add(nanos(self.contention));
        counts.temp_bytes += self.temp_bytes;
        entry.last_micros = outcome.started_micros;
    }

    /// Also drops the reports that the statement has read.
    fn add_to_database(&self, pending: &mut Pending, outcome: &Outcome<'_>) {
        if !outcome.keeps_reports {
            pending.snapshots.clear();
        }
        let counts = &mut pending.database;
        counts.active_nanos += outcome.nanos;
        counts.idle_in_transaction_nanos += outcome.idle_nanos;
        counts.deadlocks += self.deadlocks + u64::from(outcome.failed_with(SqlState::DEADLOCK_DETECTED));
        counts.temp_files += self.temp_files;
        counts.temp_bytes += self.temp_bytes;
    }
}

/// Counts the time until it is dropped as contention of the running statement.
#[must_use]
pub(crate) struct LockTimer(Arc<Slot>, Instant);

impl Drop for LockTimer {
    fn drop(&mut self) {
        self.0.lock_wait_nanos.fetch_add(nanos(self.1.elapsed()), Ordering::Relaxed);
    }
}

/// The statistics of one session.
pub(crate) struct SessionStatistics {
    pub(super) db: Arc<Database>,
    pub(super) slot: Arc<Slot>,
    /// What the session's settings ask to be logged and counted.
    pub(in crate::session) reporting: Reporting,
    /// When the client's current or last message began to run.
    pub message_started: Instant,
    current: Execution,
    /// The trips between regions that are already counted of the open transaction.
    trips_counted: u32,
    /// When the last statement ended, if it has left a transaction block open.
    idle_in_transaction_since: Option<Instant>,
    statements_since_drain: u32,
}

impl Drop for SessionStatistics {
    fn drop(&mut self) {
        self.db.roster.statistics.close_slot(&self.slot, &self.db.catalog.latest());
    }
}

impl SessionStatistics {
    /// For a session that `role` has opened.
    pub fn new(db: &Arc<Database>, pid: i32, role: Oid, database: Oid) -> Self {
        SessionStatistics {
            db: db.clone(),
            slot: db.roster.statistics.open_slot(pid, role, database),
            reporting: Reporting::default(),
            message_started: Instant::now(),
            current: Execution::default(),
            trips_counted: 0,
            idle_in_transaction_since: None,
            statements_since_drain: 0,
        }
    }

    /// For a proxy, whose client's session is counted at its gateway.
    pub(crate) fn leave_session_uncounted(&self) {
        self.slot.pending.lock().database.sessions = 0;
    }

    /// Takes wait events, uses of tables and progress.
    pub fn monitor(&self) -> &SessionMonitor {
        &self.slot.monitor
    }

    /// Begins to time the acquisition of a table lock or an advisory lock.
    pub(crate) fn time_lock(&self) -> LockTimer {
        LockTimer(self.slot.clone(), Instant::now())
    }

    /// The statement runs again inside the server because of `error`.
    pub(crate) fn count_retry(&mut self, error: &SqlError) {
        self.current.retries += 1;
        self.current.deadlocks += u64::from(error.code == SqlState::DEADLOCK_DETECTED);
    }

    /// Counts the temporary files that an execution has written since the last call.
    pub(crate) fn count_spill(&mut self, spill: &SpillArea) {
        let (files, bytes) = spill.take_totals();
        self.current.temp_files += files;
        self.current.temp_bytes += bytes;
    }

    /// The client's Execute message goes on with a portal that has begun before.
    pub(crate) fn note_resumed(&mut self) {
        self.current.is_resumed = true;
    }

    /// Whether the running statement is one of the client that has not been logged. It counts as logged afterwards.
    pub(in crate::session) fn claim_log_line(&mut self) -> bool {
        self.current.started.is_some() && !std::mem::replace(&mut self.current.is_logged, true)
    }

    /// The execution that has ended, with its waits for locks.
    fn take_execution(&mut self) -> Execution {
        let mut ended = std::mem::take(&mut self.current);
        // Most statements have not waited, and a load is cheaper than a swap.
        if self.slot.lock_wait_nanos.load(Ordering::Relaxed) > 0 {
            let waited = Duration::from_nanos(self.slot.lock_wait_nanos.swap(0, Ordering::Relaxed));
            ended.contention = ended.contention.saturating_add(waited);
        }
        ended
    }

    /// Counts an execution that has ended, and returns its query id.
    fn record(&mut self, ended: &Execution, text: &str, outcome: &Outcome<'_>, view: &SessionView) -> i64 {
        // As with EXPLAIN, a role does not see the plan of a statement that it may not run.
        let planned = ended.planned.as_deref().filter(|_| !outcome.failed_with(SqlState::INSUFFICIENT_PRIVILEGE));
        let (query_id, shape) = identify(text, planned);
        let key = StatementKey { role: ended.role, database: self.slot.database, query_id };
        let is_current = |entry: &Entry| entry.description.fits(shape) || entry.replanned.is_some_and(|at| at.elapsed() < REPLAN_INTERVAL);
        let mut pending = self.slot.pending.lock();
        ended.add_to_database(&mut pending, outcome);
        if let Some(entry) = pending.statements.get_mut(&key).filter(|entry| is_current(entry)) {
            ended.add_to_statement(entry, outcome);
            return query_id;
        }
        let is_in_slot = pending.statements.contains_key(&key);
        drop(pending);
        let node = &self.db.roster.statistics;
        let describe = || Arc::new(Description::new(text, planned, shape, view));
        let description = match node.description(&key) {
            Some(known) if known.fits(shape) => known,
            // A new statement goes straight to the totals, so that all sessions share one copy of its text and plan.
            None if !is_in_slot => {
                let mut entry = Entry::new(describe());
                ended.add_to_statement(&mut entry, outcome);
                node.add_statement(key, entry);
                return query_id;
            }
            _ => describe(),
        };
        let mut pending = self.slot.pending.lock();
        let replace = |entry: &mut Entry| (entry.description, entry.replanned) = (description.clone(), Some(Instant::now()));
        let entry = pending.statements.entry(key).and_modify(replace).or_insert_with(|| Entry::new(description.clone()));
        ended.add_to_statement(entry, outcome);
        if pending.statements.len() >= PENDING_STATEMENTS_MAX {
            self.statements_since_drain = DRAIN_EVERY;
        }
        query_id
    }

    fn drain_if_due(&mut self) {
        self.statements_since_drain += 1;
        if self.statements_since_drain >= DRAIN_EVERY {
            self.statements_since_drain = 0;
            self.db.roster.statistics.drain(&self.slot, &self.db.catalog.latest());
        }
    }
}

impl Session {
    /// A message of the client begins to run. Trips and waits of its Parse and Bind count for it.
    pub(in crate::session) fn begin_measuring(&mut self, now: Instant) {
        self.env.functions.statistics.message_started = now;
        self.start_execution(now);
    }

    fn start_execution(&mut self, now: Instant) {
        self.env.functions.statistics.current.lock_watch = self.watch_locks();
        let current = &mut self.env.functions.statistics.current;
        (current.started, current.role) = (Some(now), self.env.role);
    }

    /// The next statement of the message begins, and the one before it has succeeded.
    pub(in crate::session) fn measure_statement(&mut self, parsed: &Parsed) {
        if self.env.functions.statistics.current.range.is_some() {
            let now = Instant::now();
            self.end_measuring(parsed.source.text(), None, now);
            self.start_execution(now);
        }
        let current = &mut self.env.functions.statistics.current;
        current.range = Some(parsed.range.clone());
        current.is_utility =
            !matches!(parsed.statement, front::Statement::Query { .. } | front::Statement::Dml(_) | front::Statement::Execute { .. });
        self.log_statement(&parsed.statement, parsed.text());
    }

    /// The running statement, unless a routine or a block has started what runs now.
    fn top_level(&mut self) -> Option<&mut Execution> {
        (self.env.routines.depth == 0 && self.env.blocks == 0).then_some(&mut self.env.functions.statistics.current)
    }

    /// The statement runs with this plan.
    pub(in crate::session) fn note_plan(&mut self, planned: &Arc<Planned>) {
        self.top_level().into_iter().for_each(|current| current.planned = Some(planned.clone()));
    }

    /// The statement is `EXECUTE`, and counts as the prepared statement.
    pub(in crate::session) fn note_prepared(&mut self, statement: &Arc<Statement>) {
        self.top_level().into_iter().for_each(|current| current.prepared = Some(statement.clone()));
    }

    /// The statement is `CALL`. The plan and the row of the query that has computed its arguments are not its own.
    pub(in crate::session) fn note_call(&mut self) {
        self.top_level().into_iter().for_each(|current| (current.planned, current.rows) = (None, 0));
    }

    /// The statement has returned or changed so many rows.
    pub(in crate::session) fn note_rows(&mut self, rows: u64) {
        self.top_level().into_iter().for_each(|current| current.rows = rows);
    }

    /// Counts for the running statement what the open transaction has waited for since the last call. `ends`: the transaction is over.
    pub(in crate::session) fn collect_waits(&mut self, ends: bool) {
        let Some(txn) = &mut self.txn else { return };
        let (statistics, trips) = (&mut self.env.functions.statistics, txn.kv.status().stats().trips.regions);
        statistics.current.region_round_trips += u64::from(trips.saturating_sub(statistics.trips_counted));
        statistics.trips_counted = if ends { 0 } else { trips };
        statistics.current.contention = statistics.current.contention.saturating_add(txn.kv.take_contention_time());
    }

    /// Forgets the waits that were measured outside a statement.
    pub(in crate::session) fn discard_measurements(&mut self) {
        self.env.functions.statistics.take_execution();
    }

    /// A statement has ended at `now`. `source` is the client's whole text.
    pub(in crate::session) fn end_measuring(&mut self, source: &str, error: Option<&SqlError>, now: Instant) {
        self.collect_waits(false);
        let statistics = &mut self.env.functions.statistics;
        let mut ended = statistics.take_execution();
        drop(ended.lock_watch.take());
        let Some(started) = ended.started else { return };
        let elapsed = now.duration_since(started);
        let idle_nanos = statistics.idle_in_transaction_since.map_or(0, |since| nanos(started.duration_since(since)));
        let is_in_block = self.txn.as_ref().is_some_and(|txn| txn.explicit);
        let keeps_reports = is_in_block && statistics.reporting.caches_statistics;
        let outcome = Outcome { nanos: nanos(elapsed), idle_nanos, started_micros: self.env.statement_micros, error, keeps_reports };
        statistics.idle_in_transaction_since = is_in_block.then_some(now);
        // A text that does not parse may be anything, a password too.
        if ended.range.is_none() && ended.planned.is_none() {
            return ended.add_to_database(&mut statistics.slot.pending.lock(), &outcome);
        }
        let sent = ended.range.clone().and_then(|range| source.get(range)).unwrap_or(source);
        let text = ended.prepared.as_ref().and_then(|statement| statement.parsed.as_ref()).map_or(sent, Parsed::text);
        let query_id = if statistics.reporting.tracks_statements && (statistics.reporting.tracks_utility || !ended.is_utility) {
            statistics.record(&ended, text, &outcome, &self.env.view)
        } else {
            ended.add_to_database(&mut statistics.slot.pending.lock(), &outcome);
            0
        };
        statistics.drain_if_due();
        self.log_end(&ended, (sent, query_id), elapsed, error);
    }

    /// Logs a statement that has ended, under `log_lock_waits`, `log_min_duration_statement` and `log_duration`.
    fn log_end(&self, ended: &Execution, (text, query_id): (&str, i64), elapsed: Duration, error: Option<&SqlError>) {
        let reporting = &self.env.functions.statistics.reporting;
        if reporting.min_lock_wait.is_some_and(|threshold| ended.contention >= threshold) {
            self.log_execution("waited for locks", ended, (Some(text), query_id), elapsed, error);
        }
        if reporting.min_duration.is_some_and(|threshold| elapsed >= threshold) {
            self.log_execution("slow statement", ended, (Some(text), query_id), elapsed, error);
        } else if reporting.logs_durations {
            self.log_execution("statement duration", ended, (None, query_id), elapsed, error);
        }
    }

    /// Names and the text are JSON strings in the log, so they cannot forge a line.
    fn log_execution(
        &self,
        what: &str,
        ended: &Execution,
        (text, query_id): (Option<&str>, i64),
        elapsed: Duration,
        error: Option<&SqlError>,
    ) {
        let statement = text.map(|text| redact::shown(text, LOGGED_BYTES_MAX));
        tracing::info!(
            duration_ms = elapsed.as_micros() as f64 / 1e3,
            contention_ms = ended.contention.as_micros() as f64 / 1e3,
            rows = ended.rows,
            retries = ended.retries,
            region_round_trips = ended.region_round_trips,
            sqlstate = error.map_or("00000", |error| error.code.as_str()),
            pid = self.pid,
            user = %self.env.view.session_user,
            database = %self.env.view.database,
            query_id,
            statement = statement.as_deref(),
            "{what}"
        );
    }
}
