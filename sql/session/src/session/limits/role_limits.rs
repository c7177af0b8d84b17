//! Limits by role on how many statements run at once on this node, and on how many start in a second.
//!
//! The limits are stored settings (`ALTER ROLE … SET`). A session reads them from the node's newest catalog, so a change reaches open connections. A
//! statement over a limit waits in the role's queue, in order of arrival. A session that holds locks is exempt from the concurrency limit, because the
//! statements that run may be waiting for it. `COMMIT` and `ROLLBACK` are exempt from both limits.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::monitor::WaitEvent;
use crate::rights::settings::{self, CONCURRENCY_LIMIT, RATE_LIMIT};
use crate::session::Session;
use crate::session::access::redact::{self, Kind};

/// A statement that has waited this long fails.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// A role that has been idle may start at once what its rate allows in this time.
const BURST: Duration = Duration::from_millis(100);

/// The queues of one node's roles.
#[derive(Debug, Default)]
pub struct RoleQueues {
    queues: Mutex<BTreeMap<Oid, Weak<RoleQueue>>>,
    waits: AtomicU64,
    refusals: AtomicU64,
}

impl RoleQueues {
    /// Statements that have waited for a limit of their role.
    pub fn waits(&self) -> u64 {
        self.waits.load(Ordering::Relaxed)
    }

    /// Statements that have failed after such a wait.
    pub fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    fn of(&self, role: Oid) -> Arc<RoleQueue> {
        let mut queues = self.queues.lock();
        if let Some(queue) = queues.get(&role).and_then(Weak::upgrade) {
            return queue;
        }
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = Arc::default();
        queues.insert(role, Arc::downgrade(&queue));
        queue
    }
}

#[derive(Debug, Default)]
struct RoleQueue {
    /// The head of the queue for the concurrency limit holds this lock, which is fair.
    head: tokio::sync::Mutex<()>,
    running: AtomicU32,
    finished: Notify,
    /// When the next statement would start at an even rate. The head of the queue for the rate limit holds the lock.
    next_start: tokio::sync::Mutex<Option<Instant>>,
}

impl RoleQueue {
    async fn enter(self: Arc<Self>, limits: Limits) -> Permit {
        let head = if limits.concurrency > 0 { Some(self.head.lock().await) } else { None };
        while head.is_some() && self.running.load(Ordering::Acquire) >= limits.concurrency {
            self.finished.notified().await;
        }
        self.running.fetch_add(1, Ordering::AcqRel);
        let permit = Permit(self.clone());
        drop(head);
        self.pace(limits.rate).await;
        permit
    }

    async fn pace(&self, rate: u32) {
        if rate == 0 {
            return;
        }
        let mut next_start = self.next_start.lock().await;
        let now = Instant::now();
        let start = next_start.map_or(now, |start| start.max(now));
        if start > now + BURST {
            tokio::time::sleep_until(start - BURST).await;
        }
        *next_start = Some(start + Duration::from_secs(1) / rate);
    }
}

/// Counts a statement as running until it is dropped.
pub(in crate::session) struct Permit(Arc<RoleQueue>);

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::AcqRel);
        self.0.finished.notify_one();
    }
}

/// 0: no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Limits {
    concurrency: u32,
    rate: u32,
}

impl Limits {
    fn of(catalog: &CatalogSnapshot, role: Oid, database: Oid) -> Limits {
        if catalog.role(role).is_some_and(|role| role.superuser) {
            return Limits::default();
        }
        let stored = settings::with_sources(catalog, role, database);
        let value = |name: &str| {
            let last = stored.iter().rfind(|(setting, _)| setting.name.eq_ignore_ascii_case(name));
            last.and_then(|(setting, _)| setting.value.parse().ok()).unwrap_or(0)
        };
        Limits { concurrency: value(CONCURRENCY_LIMIT), rate: value(RATE_LIMIT) }
    }
}

/// The limits of the role that a session logged in as.
pub(in crate::session) struct SessionLimits {
    role: Oid,
    /// The catalog that `limited` was read from.
    read_from: Weak<CatalogSnapshot>,
    limited: Option<(Limits, Arc<RoleQueue>)>,
}

impl SessionLimits {
    pub(in crate::session) fn new(role: Oid) -> Self {
        SessionLimits { role, read_from: Weak::new(), limited: None }
    }
}

impl Session {
    /// Waits until the role's limits let this statement start.
    ///
    /// # Errors
    /// `53400` after [`WAIT_MAX`]; `57014` if the statement is cancelled or times out first.
    pub(in crate::session) async fn enter_role_limits(&mut self, text: &str) -> Result<Option<Permit>> {
        let catalog = self.db.catalog.latest();
        if !std::ptr::eq(self.limits.read_from.as_ptr(), Arc::as_ptr(&catalog)) {
            let limits = Limits::of(&catalog, self.limits.role, self.database);
            self.limits.limited = (limits != Limits::default()).then(|| (limits, self.db.role_queues.of(self.limits.role)));
            self.limits.read_from = Arc::downgrade(&catalog);
        }
        let Some((limits, queue)) = self.limits_for(text) else { return Ok(None) };
        let applied = if self.holds_locks() { Limits { concurrency: 0, ..limits } } else { limits };
        Box::pin(self.wait_for_limit(queue.enter(applied), limits)).await.map(Some)
    }

    /// Waits until the role's rate lets a further statement of the same message start.
    ///
    /// # Errors
    /// As for [`Self::enter_role_limits`].
    pub(in crate::session) async fn await_role_rate(&mut self, text: &str) -> Result<()> {
        let Some((limits, queue)) = self.limits_for(text) else { return Ok(()) };
        Box::pin(self.wait_for_limit(queue.pace(limits.rate), limits)).await
    }

    fn limits_for(&self, text: &str) -> Option<(Limits, Arc<RoleQueue>)> {
        self.limits.limited.clone().filter(|_| !ends_transaction(text))
    }

    /// A statement that writes or locks rows takes a table lock first.
    fn holds_locks(&self) -> bool {
        self.txn.as_ref().is_some_and(|txn| txn.locks.count() > 0 || txn.kv.has_writes()) || self.env.functions.advisory.any()
    }

    async fn wait_for_limit<T>(&mut self, entering: impl Future<Output = T>, limits: Limits) -> Result<T> {
        let mut entering = std::pin::pin!(entering);
        if let std::task::Poll::Ready(entered) = futures::poll!(entering.as_mut()) {
            return Ok(entered);
        }
        self.db.role_queues.waits.fetch_add(1, Ordering::Relaxed);
        let _waiting = self.env.functions.statistics.monitor().waits_for(WaitEvent::RoleLimit);
        let entered = self.cancel.run(tokio::time::timeout(WAIT_MAX, entering)).await?;
        entered.map_err(|_| {
            self.db.role_queues.refusals.fetch_add(1, Ordering::Relaxed);
            let detail = format!("{CONCURRENCY_LIMIT} is {} and {RATE_LIMIT} is {} on each node.", limits.concurrency, limits.rate);
            SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, "too many statements of this role").detail(detail)
        })
    }
}

/// Whether the text is a single `COMMIT` or `ROLLBACK`, with any clauses and comments.
fn ends_transaction(mut text: &str) -> bool {
    let tokens = std::iter::from_fn(|| {
        let (kind, length) = (!text.is_empty()).then(|| redact::next(text))?;
        let (token, rest) = text.split_at(length);
        text = rest;
        Some((kind, token))
    });
    let mut tokens = tokens.filter(|(kind, _)| *kind != Kind::Blank).map(|(_, token)| token);
    let is_keyword = |word: &str| ["commit", "end", "rollback", "abort"].iter().any(|keyword| word.eq_ignore_ascii_case(keyword));
    tokens.next().is_some_and(is_keyword) && tokens.skip_while(|token| *token != ";").all(|token| token == ";")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn statements_start_at_the_rate_after_a_short_burst() {
        let (queue, began) = (Arc::new(RoleQueue::default()), Instant::now());
        for _ in 0..311 {
            queue.clone().enter(Limits { concurrency: 0, rate: 100 }).await;
        }
        assert_eq!(began.elapsed(), Duration::from_secs(3));
    }

    #[tokio::test(start_paused = true)]
    async fn a_statement_waits_for_a_running_one_and_a_waiter_that_leaves_takes_no_place() {
        let (queue, limits) = (Arc::new(RoleQueue::default()), Limits { concurrency: 2, rate: 0 });
        let enter = || tokio::time::timeout(WAIT_MAX, queue.clone().enter(limits));
        let (first, _second) = (enter().await.unwrap(), enter().await.unwrap());
        assert!(enter().await.is_err());
        drop(first);
        let _third = enter().await.unwrap();
        assert!(enter().await.is_err());
    }

    #[test]
    fn only_the_end_of_a_transaction_skips_the_queue() {
        assert!(
            ["COMMIT", " rollback work ;\n", "END;", "/* a; */ ROLLBACK TO s", "COMMIT /* b */ AND CHAIN; -- c"]
                .into_iter()
                .all(ends_transaction)
        );
        assert!(!["COMMIT; SELECT 1", "commit;select(1)", "SELECT 1", ""].into_iter().any(ends_transaction));
    }
}
