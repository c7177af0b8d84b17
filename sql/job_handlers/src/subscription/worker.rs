//! The job of an enabled subscription. It copies tables and applies changes until an error, after which the runner starts it again.

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_sql_jobs::{JobKind, JobSpec, Run, Schedule, decode, encode};
use meridian_txn::Txn;

use super::apply::Applier;
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::state::{self, Failures, Position, Tables};
use crate::catalog::replication::{Definitions, Subscription, all_subscriptions};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::session::internal::TextRows;
use crate::session::{Database, Session};
use meridian_sql_logical_replication::publisher;
use meridian_sql_logical_replication::reader;

/// Characters of an error that are kept.
const ERROR_CHARS_MAX: usize = 2000;

const SETTINGS: [(&str, &str); 9] = [
    ("session_replication_role", "replica"),
    ("search_path", "pg_catalog"),
    // See `plan::bind::is_restoring`.
    ("check_function_bodies", "off"),
    ("default_transaction_isolation", "read committed"),
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO"),
    ("IntervalStyle", "postgres"),
    ("extra_float_digits", "1"),
    ("application_name", "subscription"),
];

pub(crate) fn definitions(catalog: &CatalogSnapshot) -> Result<Vec<JobSpec>> {
    let spec = |(database, Subscription { id, name, owner, revision, .. })| {
        let spec = JobSpec::new(JobKind::Subscription, id, (owner, database), &format!("subscription {name}"));
        Ok(spec.with_schedule(Schedule::Continuous).with_input(encode(&(revision, owner))?))
    };
    all_subscriptions(catalog).into_iter().filter(|(_, subscription)| subscription.is_enabled).map(spec).collect()
}

pub(crate) async fn run(database: &Arc<Database>, run: &Arc<Run>) -> Result<()> {
    let (of, id) = (run.job.spec.database, run.job.spec.oid());
    let all = Definitions::in_database(&*database.catalog.present().await?, of).subscriptions;
    let Some(subscription) = all.into_iter().find(|subscription| subscription.id == id && subscription.is_enabled) else { return Ok(()) };
    let (failures, failed_at, unbatched) = if run.job.checkpoint.is_empty() { Default::default() } else { decode(&run.job.checkpoint)? };
    let mut worker =
        Worker { database: database.clone(), run: run.clone(), of, subscription, failures, failed_at, unbatched, is_copying: false };
    let mut session = None;
    let outcome = run.cancel_token().run(worker.work(&mut session)).await.and_then(|outcome| outcome);
    if let Some(mut session) = session.take() {
        session.close().await;
    }
    if let Some(error) = outcome.as_ref().err().filter(|_| !run.is_stopped()) {
        worker.failures += 1;
        if let Err(error) = worker.report(error).await {
            tracing::debug!(%error, "the error of a subscription could not be stored");
        }
    }
    worker.save_checkpoint().and(outcome)
}

pub(super) struct Worker {
    pub database: Arc<Database>,
    pub of: Oid,
    pub subscription: Subscription,
    run: Arc<Run>,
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
    fn save_checkpoint(&self) -> Result<()> {
        encode(&(self.failures, self.failed_at, &self.unbatched)).map(|checkpoint| self.run.set_checkpoint(checkpoint))
    }

    async fn open_session(&self) -> Result<Session> {
        let catalog = self.database.catalog.present().await?;
        if !catalog.role(self.subscription.owner).is_some_and(|owner| owner.superuser) {
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, "the owner of the subscription is no longer a superuser"));
        }
        Session::open_for_job((&self.database, &self.run), &catalog, (self.subscription.owner, self.of), &SETTINGS)
    }

    /// Copies the tables that need it, and applies changes until something fails.
    async fn work(&mut self, session: &mut Option<Session>) -> Result<()> {
        let (mut txn, name) = (reader(self.database.kv(), None), self.subscription.id.to_be_bytes());
        let Some(position): Option<Position> = state::read(&mut txn, &name).await? else {
            let error = SqlError::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "the subscription was restored from a backup, and has no position",
            );
            return Err(error.hint("Drop it, and create it again."));
        };
        let mut tables: Tables = state::read(&mut txn, &name).await?.unwrap_or_default();
        let failures: Failures = state::read(&mut txn, &name).await?.unwrap_or_default();
        drop(txn);
        if position.revision != self.subscription.revision {
            return Ok(());
        }
        self.failures = self.failures.max(u32::from(failures.present.is_some()));
        let session = session.insert(self.open_session().await?);
        let mut publisher = publisher::connect(&self.database.streams, &self.subscription).await?;
        self.is_copying = true;
        self.run.set_progress("copying tables", 0, 0);
        self.copy_tables(session, &mut *publisher, position, &mut tables).await?;
        self.is_copying = false;
        self.run.set_progress("applying changes", 0, 0);
        Applier::new(self, session, &mut *publisher, position, tables).run().await
    }

    /// Fails unless the position is still `expected`. It then stays so until the open transaction ends.
    pub(crate) async fn lock_position(&self, txn: &mut Txn, expected: Position) -> Result<()> {
        match state::lock::<Position>(txn, &self.subscription.id.to_be_bytes()).await? == Some(expected) {
            true => Ok(()),
            false => Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, "the subscription was altered, or another node has taken it over")),
        }
    }

    /// The worker has got past what has failed before.
    pub async fn note_progress(&mut self) -> Result<()> {
        self.run.set_error(None);
        if std::mem::take(&mut self.failures) > 0 { self.save_checkpoint().and(self.store_failure(None).await) } else { Ok(()) }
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
        async fn write(txn: &mut Txn, name: [u8; 4], error: Option<String>, is_copying: bool) -> Result<()> {
            let mut failures: Failures = state::lock(txn, &name).await?.unwrap_or_default();
            *(if is_copying { &mut failures.copying } else { &mut failures.applying }) += i64::from(error.is_some());
            failures.present = error;
            state::write(txn, &name, Some(&failures))
        }
        let (name, is_copying) = (self.subscription.id.to_be_bytes(), self.is_copying);
        self.database.catalog.internal(|txn| Box::pin(write(txn, name, error.clone(), is_copying))).await
    }
}
