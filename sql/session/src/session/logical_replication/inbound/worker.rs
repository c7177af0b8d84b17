//! Every node has a task for each enabled subscription. The one that gets its lock does the work, and starts over after any error.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::TaskGroup;
use meridian_txn::api::{KvTxn, LockWait};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::super::{claim, reader};
use super::apply::Applier;
use super::{SUBSCRIPTIONS_MAX, lock_name, publisher};
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::state::{self, Failures, Position, Tables};
use crate::catalog::replication::{Subscription, all_subscriptions};
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::session::api::{ROW_TTL_PIDS, background_pid};
use crate::session::upkeep::{TextRows, present_catalog};
use crate::session::{Database, Session};

/// How often a node looks at its catalog for subscriptions that have changed.
const SUPERVISE_EVERY: Duration = Duration::from_millis(250);
/// How often a node asks for the lock of a subscription.
const CLAIM_EVERY: Duration = Duration::from_secs(2);
/// Nodes that ask at the same moment refuse each other. So each adds this step to its pause, some times over, and they drift apart.
const CLAIM_STAGGER: (Duration, u32) = (Duration::from_millis(100), 23);
/// The pause after an error doubles from the first to the second.
const RETRY_AFTER: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
/// Characters of an error that are kept.
const ERROR_CHARS_MAX: usize = 2000;

const SETTINGS: [(&str, &str); 12] = [
    ("session_replication_role", "replica"),
    ("search_path", "pg_catalog"),
    ("default_transaction_isolation", "read committed"),
    ("default_transaction_read_only", "off"),
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO"),
    ("IntervalStyle", "postgres"),
    ("extra_float_digits", "1"),
    ("statement_timeout", "0"),
    ("transaction_timeout", "0"),
    ("lock_timeout", "0"),
    ("application_name", "subscription"),
];

struct Task {
    subscription: Subscription,
    /// Dropping it stops the task.
    stop: Option<oneshot::Sender<()>>,
    handle: JoinHandle<()>,
    slot: i32,
}

/// Runs for as long as the node lives.
pub(in crate::session::logical_replication) async fn supervise(database: Arc<Database>, group: TaskGroup) {
    let (mut tasks, mut version, mut enabled) = (BTreeMap::<Oid, Task>::new(), 0, Vec::new());
    loop {
        sleep(SUPERVISE_EVERY).await;
        let catalog = database.catalog.latest();
        if std::mem::replace(&mut version, catalog.version) != catalog.version {
            enabled = all_subscriptions(&catalog).inspect_err(|error| tracing::error!(%error, "no subscription runs")).unwrap_or_default();
            enabled.retain(|(_, subscription)| subscription.is_enabled);
        }
        tasks.retain(|_, task| {
            task.stop.take_if(|_| enabled.iter().all(|(_, subscription)| *subscription != task.subscription));
            !task.handle.is_finished()
        });
        for (of, subscription) in &enabled {
            let free = (ROW_TTL_PIDS..).take(SUBSCRIPTIONS_MAX).find(|slot| tasks.values().all(|task| task.slot != *slot));
            let (false, Some(slot)) = (tasks.contains_key(&subscription.id), free) else { continue };
            let ((stop, stopped), pid) = (oneshot::channel(), background_pid(database.kv.node().0, slot));
            let worker = Worker {
                database: database.clone(),
                of: *of,
                subscription: subscription.clone(),
                pid,
                failures: 0,
                failed_at: 0,
                unbatched: BTreeSet::new(),
                is_copying: false,
            };
            let handle = group.spawn(Box::pin(worker.run(stopped)));
            tasks.insert(subscription.id, Task { subscription: subscription.clone(), stop: Some(stop), handle, slot });
        }
    }
}

pub(super) struct Worker {
    pub database: Arc<Database>,
    pub of: Oid,
    pub subscription: Subscription,
    pid: i32,
    /// Errors since the last progress.
    failures: u32,
    /// The position that a failed group would have reached. Up to there each transaction is applied by itself, which finds the one that fails.
    pub failed_at: u64,
    /// The publisher's tables whose changes have failed in one statement, though not one by one: rows hand unique keys to each other.
    pub unbatched: BTreeSet<u32>,
    is_copying: bool,
}

/// An error in one line, with the row that it is about.
fn describe(error: &SqlError) -> String {
    let more = error.more.iter().flat_map(|more| [&more.detail, &more.hint, &more.context]).flatten().map(String::as_str);
    let parts: Vec<&str> = [error.message.as_str()].into_iter().chain(more).map(|part| part.trim_end_matches('.')).collect();
    format!("{}: {}", error.code, parts.join(". ")).chars().take(ERROR_CHARS_MAX).collect()
}

/// Whether the same changes would fail again.
pub(super) fn is_permanent(error: &SqlError) -> bool {
    !["08", "40", "53", "57", "58"].iter().any(|class| error.code.as_str().starts_with(class)) && error.code != SqlState::OBJECT_IN_USE
}

impl Worker {
    async fn run(mut self, mut stopped: oneshot::Receiver<()>) {
        let mut session = None;
        tokio::select! {
            biased;
            _ = &mut stopped => {}
            () = self.work_forever(&mut session) => {}
        }
        if let Some(session) = &mut session {
            session.close().await;
        }
    }

    async fn work_forever(&mut self, session: &mut Option<Session>) {
        loop {
            let Ok(Some(_lock)) = claim(&*self.database.kv, lock_name(self.subscription.id), self.pid, LockWait::NoWait).await else {
                sleep(CLAIM_EVERY + CLAIM_STAGGER.0 * (self.database.kv.node().0 % CLAIM_STAGGER.1)).await;
                continue;
            };
            let outcome = self.work(session).await;
            if let Some(mut session) = session.take() {
                session.close().await;
            }
            if let Err(error) = outcome {
                self.failures += 1;
                if let Err(error) = self.report(&error).await {
                    tracing::debug!(%error, "the error of a subscription could not be stored");
                }
            }
            sleep((RETRY_AFTER.0 * (1 << self.failures.min(8))).min(RETRY_AFTER.1)).await;
        }
    }

    async fn open_session(&self) -> Result<Session> {
        let catalog = present_catalog(&self.database).await?;
        if !catalog.role(self.subscription.owner).is_some_and(|owner| owner.superuser) {
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, "the owner of the subscription is no longer a superuser"));
        }
        Session::open_background(self.database.clone(), &catalog, (self.subscription.owner, self.of), &SETTINGS, self.pid)
    }

    /// Copies the tables that need it, and applies changes until something fails.
    async fn work(&mut self, session: &mut Option<Session>) -> Result<()> {
        let (mut txn, name) = (reader(&*self.database.kv, None), self.subscription.id.to_be_bytes());
        let Some(position): Option<Position> = state::read(&mut *txn, &name).await? else {
            let error = SqlError::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "the subscription was restored from a backup, and has no position",
            );
            return Err(error.hint("Drop it, and create it again."));
        };
        let mut tables: Tables = state::read(&mut *txn, &name).await?.unwrap_or_default();
        let failures: Failures = state::read(&mut *txn, &name).await?.unwrap_or_default();
        drop(txn);
        if position.revision != self.subscription.revision {
            return Ok(());
        }
        self.failures = self.failures.max(u32::from(failures.present.is_some()));
        let session = session.insert(self.open_session().await?);
        let mut publisher = publisher::connect(&self.database, &self.subscription).await?;
        self.is_copying = true;
        self.copy_tables(session, &mut *publisher, position, &mut tables).await?;
        self.is_copying = false;
        Applier::new(self, session, &mut *publisher, position, tables).run().await
    }

    /// Fails unless the position is still `expected`. It then stays so until the open transaction ends.
    pub async fn lock_position(&self, txn: &mut dyn KvTxn, expected: Position) -> Result<()> {
        match state::lock::<Position>(txn, &self.subscription.id.to_be_bytes()).await? == Some(expected) {
            true => Ok(()),
            false => Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, "the subscription was altered, or another node has taken it over")),
        }
    }

    /// The worker has got past what has failed before.
    pub async fn note_progress(&mut self) -> Result<()> {
        if std::mem::take(&mut self.failures) > 0 { self.store_failure(None).await } else { Ok(()) }
    }

    /// The first error may be of a group, or may pass. Only a repeated one is shown as what stops the subscription.
    async fn report(&self, error: &SqlError) -> Result<()> {
        let (name, text) = (&self.subscription.name, describe(error));
        if self.failures == 1 {
            tracing::info!(subscription = name, code = %error.code, "a subscription starts over");
            return Ok(());
        }
        tracing::warn!(subscription = name, error = text, "a subscription has failed");
        self.store_failure(Some(text)).await?;
        if self.subscription.disables_on_error && is_permanent(error) {
            let mut session = self.open_session().await?;
            let outcome = session.simple_query(&format!("ALTER SUBSCRIPTION {} DISABLE", quote(name)), &mut TextRows::default()).await;
            session.close().await;
            outcome?;
        }
        Ok(())
    }

    async fn store_failure(&self, error: Option<String>) -> Result<()> {
        async fn write(txn: &mut dyn KvTxn, name: [u8; 4], error: Option<String>, is_copying: bool) -> Result<()> {
            let mut failures: Failures = state::lock(txn, &name).await?.unwrap_or_default();
            *(if is_copying { &mut failures.copying } else { &mut failures.applying }) += i64::from(error.is_some());
            failures.present = error;
            state::write(txn, &name, Some(&failures))
        }
        let (name, is_copying) = (self.subscription.id.to_be_bytes(), self.is_copying);
        self.database.catalog.internal(|txn| Box::pin(write(txn, name, error.clone(), is_copying))).await
    }
}
