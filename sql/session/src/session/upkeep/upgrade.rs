//! Runs the migrations to cluster version 8 ([`super::pin`], [`super::padded_attributes`], [`super::verify_indexes`], the template databases) until they have succeeded for every object.
//!
//! Every node runs them, as soon as the version allows and again after each start. Each step is a transaction whose result is in the catalog,
//! so any node continues where another one died. An object that fails does not hold up the others: the node logs it, counts it in
//! [`Database::migration_failures`], and tries it again in the next pass.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use meridian_storage::Version;
use meridian_txn::api::TxnOptions;
use tokio::time::{Instant, sleep};

use super::{padded_attributes, pin, verify_indexes};
use crate::catalog::descriptor::{Oid, ROOT_ROLE_OID};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::{large_values, pinned};
use crate::error::{Result, SqlError};
use crate::session::api::SessionStart;
use crate::session::{Database, Session};

/// How often a node checks whether the cluster version has risen.
const VERSION_POLL: Duration = Duration::from_secs(1);
/// The pause after the first pass that fails. It doubles with each further one, because a rebuild blocks the writers of its table.
const RETRY_AFTER: Duration = Duration::from_secs(10);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);
/// The process id of the migration's session. Clients have positive ones.
const MIGRATION_PID: i32 = -1;

/// Waits for the cluster version, and returns when all objects are migrated.
pub(super) async fn run(database: &Arc<Database>) {
    while !database.kv().version().allows(pinned::SINCE) {
        sleep(VERSION_POLL).await;
    }
    let mut pause = RETRY_AFTER;
    loop {
        match Box::pin(pass(database)).await {
            Ok(failures) => {
                database.migration_failures.store(failures, Ordering::Relaxed);
                if failures == 0 {
                    return;
                }
                wait_for_retry(database, pause).await;
                pause = RETRY_AFTER_MAX.min(2 * pause);
            }
            Err(error) => {
                tracing::debug!(%error, "the migration cannot read the catalog yet");
                sleep(RETRY_AFTER).await;
            }
        }
    }
}

/// The migration to cluster version 9. Waits for that version, and returns when it is done.
pub(super) async fn place_large_values(database: &Database) {
    while !database.kv().version().allows(large_values::SINCE) {
        sleep(VERSION_POLL).await;
    }
    loop {
        match async { database.catalog.place_large_values(&*present_catalog(database).await?).await }.await {
            Ok(true) => return,
            Ok(false) => {}
            Err(error) => tracing::debug!(%error, "large values have no placement yet"),
        }
        sleep(VERSION_POLL).await;
    }
}

/// The migration to cluster version 10. Waits for that version, and then checks again whenever the catalog has changed.
pub(super) async fn spread_global_tables(database: &Database) {
    while !database.kv().version().allows(Version::LARGE_CLUSTERS) {
        sleep(VERSION_POLL).await;
    }
    let mut checked = None;
    loop {
        let check = async {
            let catalog = present_catalog(database).await?;
            let is_done = checked == Some(catalog.version) || database.catalog.spread_global_tables(&catalog).await?;
            Ok::<_, SqlError>(is_done.then_some(catalog.version))
        };
        checked = check.await.inspect_err(|error| tracing::debug!(%error, "GLOBAL tables are spread later")).unwrap_or(checked);
        sleep(RETRY_AFTER).await;
    }
}

/// Tries every object that is left. Returns the number of failures.
async fn pass(database: &Arc<Database>) -> Result<usize> {
    let catalog = present_catalog(database).await?;
    let unpinned = pin::pin_all(database, &catalog).await;
    let unmarked = padded_attributes::migrate_all(database, &present_catalog(database).await?).await?;
    let unverified = verify_indexes::verify_all(database, &*present_catalog(database).await?).await?;
    database.catalog.add_templates(&catalog).await?;
    Ok(unpinned + unmarked + unverified)
}

/// Ends early if an operator or another node has rebuilt or dropped an invalid index.
async fn wait_for_retry(database: &Database, pause: Duration) {
    let (until, invalid) = (Instant::now() + pause, database.invalid_indexes());
    while Instant::now() < until && database.invalid_indexes() >= invalid {
        sleep(RETRY_AFTER).await;
    }
}

pub(in crate::session) async fn present_catalog(database: &Database) -> Result<Arc<CatalogSnapshot>> {
    let mut txn = database.kv().begin(TxnOptions { read_only: true, ..TxnOptions::default() });
    let catalog = database.catalog.snapshot(txn.as_mut()).await;
    txn.rollback().await;
    catalog
}

/// A session of the superuser in the database `oid`, without the stored settings that would stop a migration.
pub(in crate::session) async fn open_session(database: &Arc<Database>, catalog: &CatalogSnapshot, oid: Oid) -> Result<Session> {
    let user = catalog.role(ROOT_ROLE_OID).map(|root| root.name.clone()).unwrap_or_default();
    let name = catalog.databases.get(&oid).map(|database| database.name.clone()).unwrap_or_default();
    let settings = [("default_transaction_read_only", "off"), ("statement_timeout", "0"), ("lock_timeout", "0")];
    let parameters = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    Session::open(database.clone(), SessionStart { user, database: name, parameters, ..SessionStart::default() }, MIGRATION_PID).await
}

impl Database {
    /// How many objects this node failed to migrate in its last pass.
    pub fn migration_failures(&self) -> usize {
        self.migration_failures.load(Ordering::Relaxed)
    }

    /// How many indexes disagree with their tables and wait for a rebuild.
    pub fn invalid_indexes(&self) -> usize {
        let catalog = self.catalog.latest();
        let indexes = catalog.relations.values().filter_map(|relation| relation.table()).flat_map(|table| &table.indexes);
        indexes.filter(|index| index.needs_rebuild()).count()
    }
}
