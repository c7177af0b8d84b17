//! The migrations after an upgrade: one job for each cluster version that has any.
//!
//! Each step is a transaction whose result is in the catalog, so any node continues where another one died, and a repeated run changes nothing.
//! An object that fails does not hold up the others: the job logs it, goes on, and fails at its end, so that the runner repeats it.

mod index_companions;
mod padded_attributes;
mod pin;
mod verify_indexes;

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use meridian_sql_jobs::{JobId, JobKind, JobSpec, Run, encode};
use meridian_storage::Version;
use rustc_hash::FxHasher;

use super::scheduled_sql;
use crate::catalog::descriptor::{Oid, ROOT_ROLE_OID};
use crate::catalog::locality::TableLocality;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::session::{Database, Session};

/// A job runs again when its input changes. A restore can bring old data back, so that is also whenever a process becomes the scheduler.
pub(super) fn definitions(database: &Database, catalog: &CatalogSnapshot) -> Result<Vec<JobSpec>> {
    let mut global_tables = FxHasher::default();
    let relations = catalog.relations.values().filter(|relation| relation.locality == Some(TableLocality::Global));
    relations.for_each(|relation| relation.id.hash(&mut global_tables));
    let all = [
        (Version::GATEWAY_LEASES, "pin definitions and verify expression indexes", invalid_indexes(catalog) as u64),
        (Version::SPILLED_WRITES, "place large values with their rows", 0),
        (Version::LARGE_CLUSTERS, "spread GLOBAL tables over regions", global_tables.finish()),
        (
            Version::CRON_SETTINGS,
            "restrict pg_cron's functions and update expression indexes",
            scheduled_sql::outdated_databases(catalog).into_iter().map(u64::from).sum::<u64>()
                + index_companions::outdated(catalog).iter().map(|(table, index)| u64::from(table.id) + u64::from(index.id)).sum::<u64>(),
        ),
    ];
    let spec = |(version, what, state): (Version, &str, u64)| {
        let spec = JobSpec::new(JobKind::Migration, version.0, (ROOT_ROLE_OID, 0), &format!("version {version}: {what}"));
        Ok(spec.with_input(encode(&(database.started, state))?))
    };
    all.into_iter().filter(|(version, ..)| database.kv().version().allows(*version) && catalog.stored.version > 0).map(spec).collect()
}

pub(super) async fn run(database: &Arc<Database>, run: &Run) -> Result<()> {
    let is_for = |version: Version| run.job.spec.object == i64::from(version.0);
    if is_for(Version::GATEWAY_LEASES) {
        return migrate_to_8(database, run).await;
    }
    if is_for(Version::CRON_SETTINGS) {
        return migrate_to_11(database, run).await;
    }
    loop {
        run.cancel_token().check()?;
        let catalog = database.catalog.present().await?;
        let is_done = match is_for(Version::SPILLED_WRITES) {
            true => database.catalog.place_large_values(&catalog).await?,
            false => database.catalog.spread_global_tables(&catalog).await?,
        };
        if is_done {
            return Ok(());
        }
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
}

async fn migrate_to_8(database: &Arc<Database>, run: &Run) -> Result<()> {
    let catalog = database.catalog.present().await?;
    let unpinned = pin::pin_all(database, run, &catalog).await?;
    let unmarked = padded_attributes::migrate_all(database, run, &database.catalog.present().await?).await?;
    let unverified = verify_indexes::verify_all(database, run, &*database.catalog.present().await?, &verify_indexes::OF_VERSION_7).await?;
    database.catalog.add_templates(&catalog).await?;
    let failures = unpinned + unmarked + unverified;
    run.set_progress("migrating the remaining objects", 0, failures as u64);
    let message = format!("{failures} objects could not be migrated; the log of node {} names them", database.kv().node().0);
    if failures == 0 { Ok(()) } else { Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)) }
}

async fn migrate_to_11(database: &Arc<Database>, run: &Run) -> Result<()> {
    scheduled_sql::update_extension(database, run).await?;
    let catalog = database.catalog.present().await?;
    let failures = verify_indexes::verify_all(database, run, &catalog, &verify_indexes::OF_REGULAR_EXPRESSIONS).await?;
    index_companions::build_all(database, run).await?;
    let message = format!("{failures} indexes could not be verified; the log of node {} names them", database.kv().node().0);
    if failures == 0 { Ok(()) } else { Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)) }
}

/// A session of the superuser in the database `within`.
pub(super) fn open_session(database: &Arc<Database>, run: &Run, catalog: &CatalogSnapshot, within: Oid) -> Result<Session> {
    Session::open_for_job((database, run), catalog, (ROOT_ROLE_OID, within), &[("application_name", "migration")])
}

/// How many indexes disagree with their tables and wait for a rebuild.
pub fn invalid_indexes(catalog: &CatalogSnapshot) -> usize {
    let indexes = catalog.relations.values().filter_map(|relation| relation.table()).flat_map(|table| &table.indexes);
    indexes.filter(|index| index.needs_rebuild()).count()
}

/// How many objects the last run of the migration has left. Only the node that schedules jobs counts them.
pub fn migration_failures(database: &Database) -> usize {
    let job = database.jobs.as_scheduled(JobId::new(JobKind::Migration, Version::GATEWAY_LEASES.0.into()));
    job.map_or(0, |job| job.progress.total as usize)
}
