//! A node's background tasks, and the handlers of its jobs (`meridian_sql_jobs`).
//!
//! ```text
//!   handlers         connects each kind of job with its code
//!   analyze          automatic ANALYZE; vector_indexes: rebuilds of outgrown ones
//!   row_ttl          deletes expired rows
//!   dropped_data     removes the rows of dropped tables and indexes
//!   scheduled_sql    pg_cron
//!   change_log       orders and trims published changes
//!   subscription/    copies and applies the changes of a publisher
//!   migrations/      what follows an upgrade
//!   region_lags      follows the measured lags between regions
//! ```

// A proof of `Send` descends through nested futures and then through a syntax tree.
#![recursion_limit = "256"]

mod analyze;
mod change_log;
mod dropped_data;
mod handlers;
mod migrations;
mod region_lags;
mod row_ttl;
mod scheduled_sql;
mod subscription;
mod vector_indexes;

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::TaskGroup;
use meridian_sql_jobs::JobKind;
use meridian_sql_logical_replication::Connector;
use meridian_storage::Span;
use meridian_txn::api::KvError;
use meridian_txn::{Kv, keep_border};
use tokio::sync::Notify;

use self::handlers::serve_jobs;
pub use self::migrations::{invalid_indexes, migration_failures};
use crate::catalog::keys;
use crate::session::Database;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_catalog::{catalog, rights};
use meridian_sql_ddl::ddl;
use meridian_sql_executor::{exec, statistics};
use meridian_sql_functions::functions;
use meridian_sql_planner::plan;
use meridian_sql_session::session;
use meridian_sql_system_catalog::system_catalog;
use meridian_sql_types::{error, types, value};

/// How often a node looks whether ANALYZE has found something out elsewhere.
const STATISTICS_EVERY: Duration = Duration::from_secs(5);
/// How long a node waits before it looks for rows of temporary tables again, until it could.
const SWEEP_RETRY: Duration = Duration::from_secs(10);
/// How often a node looks whether the catalog has its range, until it has.
const RANGE_EVERY: Duration = Duration::from_secs(10);

/// Tasks that end with the future that owns them.
#[derive(Default)]
struct OwnedTasks(TaskGroup);

impl Drop for OwnedTasks {
    fn drop(&mut self) {
        self.0.abort_all();
    }
}

/// Does what [`start`] does, for as long as the future lives.
pub async fn run(database: Arc<Database>) {
    let tasks = OwnedTasks::default();
    start(&database, &tasks.0);
    std::future::pending().await
}

/// Starts the node's background tasks and its job runner in `tasks`.
pub fn start(database: &Arc<Database>, tasks: &TaskGroup) {
    use JobKind::*;
    serve_jobs(database, tasks, &[RowTtl, VectorRebuild, Analyze, Migration, DroppedData, IndexBuild, ScheduledSql]);
    let database = database.clone();
    tasks.spawn(async move {
        let statistics_followed = Notify::new();
        tokio::join!(
            database.catalog.prefetch(),
            follow_statistics(&database, &statistics_followed),
            vector_indexes::watch(&database, &statistics_followed),
            analyze::watch(&database),
            give_a_range(database.kv()),
            sweep(&database),
            region_lags::follow_measurements(&database),
            session::serve_forwarded_calls(database.clone())
        );
    });
}

/// Starts this node's share of the work on slots and subscriptions. Subscriptions reach their publishers through `connector`.
pub fn start_replication(database: &Arc<Database>, connector: Arc<dyn Connector>, tasks: &TaskGroup) {
    if database.streams.connector.set(connector).is_ok() {
        tasks.spawn(Box::pin(database.streams.clone().maintain()));
        serve_jobs(database, tasks, &[JobKind::Subscription, JobKind::ChangeLog]);
    }
}

/// Sessions that a crash has ended leave rows of temporary tables.
async fn sweep(database: &Database) {
    while let Err(error) = database.catalog.sweep_temporary().await {
        tracing::debug!(%error, "rows of temporary tables are still there");
        tokio::time::sleep(SWEEP_RETRY).await;
    }
}

async fn follow_statistics(database: &Database, followed: &Notify) {
    loop {
        tokio::time::sleep(STATISTICS_EVERY).await;
        if let Err(error) = database.catalog.follow_statistics().await {
            tracing::debug!(%error, "statistics of other gateways could not be read");
        }
        followed.notify_waiters();
    }
}

/// The catalog has a range of its own: everybody reads it and hardly anybody writes, so it is to be placed, and one day read, unlike the tables beside it. A cluster
/// begins without that border, whichever release began it.
async fn give_a_range(kv: &Kv) {
    loop {
        match separate(kv).await {
            Ok(true) => return,
            Ok(false) => {}
            Err(error) => tracing::debug!(%error, "the catalog has no range of its own yet"),
        }
        tokio::time::sleep(RANGE_EVERY).await;
    }
}

/// Whether a range ends where the catalog does. The node with the lease makes it so.
async fn separate(kv: &Kv) -> Result<bool, KvError> {
    let end = keys::catalog_end();
    keep_border(kv, &end).await?;
    let ranges = kv.ranges(Span::point(end.clone())).await?;
    let Some(range) = ranges.first() else { return Ok(false) };
    if range.descriptor.span.start != end {
        if range.leaseholder != Some(kv.node()) {
            return Ok(false);
        }
        kv.split_at(end).await?;
    }
    Ok(true)
}
