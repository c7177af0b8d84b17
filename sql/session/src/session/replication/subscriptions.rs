//! What statements about subscriptions do beside the catalog, and `SHOW SUBSCRIPTIONS`.

use std::sync::Arc;

use meridian_sql_ddl::RemoteWork;
use meridian_sql_jobs::{Job, JobId, JobKind, Jobs, State};
use meridian_sql_logical_replication::publisher::{self, Publisher, local_table, remote_tables};
use meridian_sql_logical_replication::reader;
use meridian_txn::Kv;

use crate::catalog::descriptor::Oid;
use crate::catalog::replication::state::{self, Failures, Position, SubscriptionStatus, Tables};
use crate::catalog::replication::{Definitions, Subscription};
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::SubscriptionChange;
use crate::rights::check::refused;
use crate::session::Session;
use crate::session::api::{Field, ResultSink};
use crate::session::internal::job_pid;
use crate::session::show::{field, text};
use crate::system_catalog::lsn;
use crate::types::{DataType, Datum};

/// The columns of `SHOW SUBSCRIPTIONS`.
pub(in crate::session) fn subscription_fields() -> Arc<[Field]> {
    Arc::from([
        field("name", DataType::TEXT),
        field("state", DataType::TEXT),
        field("tables", DataType::INT8),
        field("tables_copied", DataType::INT8),
        field("applied_lsn", DataType::PG_LSN),
        field("last_commit", DataType::TIMESTAMPTZ),
        field("error", DataType::TEXT),
    ])
}

pub(in crate::session) async fn subscription_status(kv: &Kv, jobs: &Jobs, subscription: Oid) -> Result<SubscriptionStatus> {
    let (mut txn, name, mut status) = (reader(kv, None), subscription.to_be_bytes(), SubscriptionStatus::default());
    status.position = state::read(&mut txn, &name).await?;
    status.tables = state::read(&mut txn, &name).await?.unwrap_or_default();
    status.failures = state::read(&mut txn, &name).await?.unwrap_or_default();
    status.pid = job_of(jobs, subscription).await?.filter(|job| job.state == State::Running).map(|job| job_pid(&job));
    Ok(status)
}

async fn job_of(jobs: &Jobs, subscription: Oid) -> Result<Option<Job>> {
    jobs.get(JobId::new(JobKind::Subscription, subscription.into())).await
}

fn in_block(what: &str) -> SqlError {
    SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, format!("{what} cannot run inside a transaction block"))
}

impl Session {
    /// The definitions that the open transaction sees.
    pub(in crate::session) async fn replication_definitions(&mut self) -> Result<Definitions> {
        Ok(Definitions::in_database(&*self.catalog().await?, self.database))
    }

    /// Completes a statement whose change of the catalog is in the open transaction. `is_whole`: it is the only one there.
    pub(in crate::session) async fn finish_subscription_change(
        &mut self,
        (name, change): (&str, &SubscriptionChange),
        before: &Definitions,
        is_whole: bool,
    ) -> Result<()> {
        if let SubscriptionChange::Drop(_) = change {
            let Ok(dropped) = before.subscription(name) else { return Ok(()) };
            return self.drop_subscription_state(dropped, is_whole).await;
        }
        let name = if let SubscriptionChange::Rename(new) = change { new } else { name };
        let (subscription, work) = (self.replication_definitions().await?.subscription(name)?.clone(), RemoteWork::of(change)?);
        if work.creates_slot && !is_whole {
            return Err(in_block("CREATE SUBSCRIPTION ... WITH (create_slot = true)"));
        }
        if matches!(change, SubscriptionChange::Create(..) | SubscriptionChange::Connection(_)) {
            publisher::connector(&self.db.streams)?.check(&subscription.connection)?;
        }
        self.fence_worker(&subscription, matches!(change, SubscriptionChange::Create(..))).await?;
        if work.refreshes {
            let cancel = self.cancel.clone();
            cancel.run(self.refresh_subscription(&subscription, work)).await??;
        }
        Ok(())
    }

    /// From the commit on, no worker of an earlier revision can commit.
    async fn fence_worker(&mut self, subscription: &Subscription, is_new: bool) -> Result<()> {
        let (txn, name) = (self.transaction().kv.as_mut(), subscription.id.to_be_bytes());
        let Some(mut position) = state::lock::<Position>(txn, &name).await?.or(is_new.then(Position::default)) else { return Ok(()) };
        position.revision = subscription.revision;
        state::write(txn, &name, Some(&position))
    }

    /// Makes the subscription's tables those of its publications.
    async fn refresh_subscription(&mut self, subscription: &Subscription, work: RemoteWork) -> Result<()> {
        let mut publisher = publisher::connect(&self.db.streams, subscription).await?;
        let (remote, catalog, name) =
            (remote_tables(&mut *publisher, subscription).await?, self.catalog().await?, subscription.id.to_be_bytes());
        let known: Tables = state::lock(self.transaction().kv.as_mut(), &name).await?.unwrap_or_default();
        let mut tables = Tables::new();
        for table in &remote {
            let id = local_table(&catalog, self.database, &table.schema, &table.name)?.id;
            tables.insert(id, known.get(&id).copied().unwrap_or((!work.copies).then_some(0)));
        }
        state::write(self.transaction().kv.as_mut(), &name, Some(&tables))?;
        if let Some(slot) = subscription.slot.as_ref().filter(|_| work.creates_slot) {
            publisher.query(&format!("CREATE_REPLICATION_SLOT {} LOGICAL pgoutput NOEXPORT_SNAPSHOT", quote(slot))).await?;
        }
        Ok(())
    }

    /// The slot can be dropped only after the commit, which ends the worker that uses it.
    async fn drop_subscription_state(&mut self, subscription: &Subscription, is_whole: bool) -> Result<()> {
        let (txn, name) = (self.transaction().kv.as_mut(), subscription.id.to_be_bytes());
        let is_restored = state::lock::<Position>(txn, &name).await?.is_none();
        state::write::<Position>(txn, &name, None)?;
        state::write::<Tables>(txn, &name, None)?;
        state::write::<Failures>(txn, &name, None)?;
        // The slot of a restored subscription belongs to the original cluster.
        let Some(slot) = subscription.slot.as_ref().filter(|_| !is_restored) else { return Ok(()) };
        if !is_whole {
            return Err(in_block("DROP SUBSCRIPTION"));
        }
        let hint = "Use ALTER SUBSCRIPTION ... DISABLE and SET (slot_name = NONE) to drop the subscription without its slot.";
        let cancel = self.cancel.clone();
        let mut publisher: Box<dyn Publisher> =
            cancel.run(publisher::connect(&self.db.streams, subscription)).await?.map_err(|error| error.hint(hint))?;
        self.commit().await?;
        match cancel.run(publisher.query(&format!("DROP_REPLICATION_SLOT {} WAIT", quote(slot)))).await.and_then(|outcome| outcome) {
            Err(error) if error.code != SqlState::UNDEFINED_OBJECT => {
                Err(error.hint(format!("The subscription is dropped. Drop its slot \"{slot}\" on the publisher.")))
            }
            _ => Ok(()),
        }
    }

    /// `SHOW SUBSCRIPTIONS`
    pub(in crate::session) async fn show_subscriptions(&mut self, sink: &mut dyn ResultSink) -> Result<()> {
        // Errors quote rows.
        if !self.is_superuser() {
            return Err(refused("must be superuser to show subscriptions"));
        }
        let (all, catalog) = (self.replication_definitions().await?.subscriptions, self.catalog().await?);
        sink.begin(&subscription_fields()).await?;
        for subscription in &all {
            let mut status = subscription_status(&self.db.kv, &self.db.jobs, subscription.id).await?;
            let is_paused = job_of(&self.db.jobs, subscription.id).await?.is_some_and(|job| job.is_paused);
            status.tables.retain(|table, _| catalog.relations.contains_key(table));
            let (tables, copied) = (status.tables.len(), status.tables.values().flatten().count());
            let state = match () {
                () if !subscription.is_enabled => "disabled",
                () if is_paused => "paused",
                () if status.failures.present.is_some() => "failing",
                () if status.pid.is_none() => "starting",
                () if copied < tables => "copying",
                () => "streaming",
            };
            let position = status.position.filter(|position| position.applied > 0);
            let row = [
                text(&subscription.name),
                text(state),
                Datum::Int8(tables as i64),
                Datum::Int8(copied as i64),
                position.map_or(Datum::Null, |at| lsn(at.applied)),
                position.map_or(Datum::Null, |at| Datum::TimestampTz(at.committed_micros)),
                status.failures.present.map_or(Datum::Null, text),
            ];
            sink.rows(&row, self.io()).await?;
        }
        sink.complete("SHOW").await
    }
}
