//! ANALYZE by itself: how much was written to a table since anybody looked at it.
//!
//! ```text
//!   statement ends ──▶ this gateway's count ──every autovacuum_naptime──▶ CATALOG ‖ 'c' ‖ be32 oid → all gateways' count
//!                                                                          └ the gateway that reaches the threshold resets it and submits a job
//! ```
//! Counts that a crash takes along are made up for by later ones. What is enough PostgreSQL says:
//! `autovacuum_analyze_threshold` rows and `autovacuum_analyze_scale_factor` of those that there are, as ALTER SYSTEM, ALTER DATABASE or the table's own parameters have them.
//!
//! The table is read a few seconds in the past, where nobody's write has to wait for it and it waits for nobody.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::heavy;
use meridian_sql_jobs::{JobKind, JobSpec, Run};
use meridian_txn::api::TxnOptions;

use crate::catalog::descriptor::{DEFAULT_DATABASE_OID, Oid, ROOT_ROLE_OID, RelationDescriptor};
use crate::catalog::locality::is_confined;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::rights::settings::at_login;
use crate::session::index_job::submit_vector_rebuild;
use crate::session::internal::table_name;
use crate::session::settings::Settings;
use crate::session::{Database, background};
use crate::statistics::gather::Gatherer;
use crate::system_catalog::Lookup;
use crate::types::own::{self, Seen};

/// What is read lies a few seconds in the past: what was counted has to be there by then.
const SETTLES: Duration = Duration::from_secs(10);
/// A count that would not be enough if so many gateways had the same stays here.
const GATEWAYS: u64 = 8;

/// When a table is to be looked at again.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Thresholds {
    rows: f64,
    share: f64,
}

impl Thresholds {
    /// For a table; `None`: never by itself.
    fn of(settings: &Settings, relation: &RelationDescriptor) -> Option<Thresholds> {
        let own = |name: &str| relation.options.iter().find(|(option, _)| option == name).map(|(_, value)| value.clone());
        let off = |value: &str| matches!(value.to_ascii_lowercase().as_str(), "off" | "false" | "0" | "no");
        if own("autovacuum_enabled").is_some_and(|value| off(&value)) {
            return None;
        }
        let number = |name: &str| own(name).or_else(|| settings.get(name).ok()).and_then(|value| value.parse().ok());
        Some(Thresholds { rows: number("autovacuum_analyze_threshold")?, share: number("autovacuum_analyze_scale_factor")? })
    }

    fn are_passed(self, changed: u64, rows: u64) -> bool {
        changed as f64 > self.rows + self.share * rows as f64
    }
}

/// The settings that hold for a database's tables while nobody is connected.
pub(super) fn settings_of(catalog: &CatalogSnapshot, database: Oid) -> Settings {
    Settings::at_start(&at_login(catalog, ROOT_ROLE_OID, database), &[]).unwrap_or_default()
}

/// Submits a job for each table that has changed enough.
pub(super) async fn watch(database: &Arc<Database>) {
    loop {
        let catalog = database.catalog.latest();
        let settings = settings_of(&catalog, DEFAULT_DATABASE_OID);
        tokio::time::sleep(settings.millis("autovacuum_naptime").max(Duration::from_secs(1))).await;
        let changed = database.changes.take();
        if changed.is_empty() || settings.get("autovacuum").is_ok_and(|value| value == "off") {
            continue;
        }
        tokio::time::sleep(SETTLES).await;
        for (table, rows) in changed {
            if let Err(error) = look_after(database, table, rows).await {
                // What was written is not forgotten.
                database.changes.add(table, rows);
                tracing::debug!(table, %error, "a table could not be analyzed");
            }
        }
    }
}

async fn look_after(database: &Arc<Database>, table: Oid, rows: u64) -> Result<()> {
    let catalog = database.catalog.latest();
    // Until every name has its key, ANALYZE counts as a change of the whole catalog, and every writer would have to begin again.
    if !catalog.stored.names_kept {
        database.changes.add(table, rows);
        return Ok(());
    }
    // Temporary ones are their sessions' business, and not there.
    let Some(relation) = catalog.relations.get(&table).filter(|relation| relation.table().is_some()).cloned() else { return Ok(()) };
    let Some(thresholds) = Thresholds::of(&settings_of(&catalog, relation.database), &relation) else { return Ok(()) };
    let known = catalog.row_counts.get(&table).copied().unwrap_or(0);
    let description = format!("analyze {}", table_name(&catalog, &relation));
    let spec = JobSpec::new(JobKind::Analyze, table, (relation.owner, relation.database), &description);
    let is_enough = thresholds.are_passed(rows.saturating_mul(GATEWAYS), known);
    if !is_enough || database.jobs.get(spec.id()).await?.is_some_and(|job| !job.is_finished()) {
        database.changes.add(table, rows);
        return Ok(());
    }
    if database.catalog.take_on(table, rows, move |rows| thresholds.are_passed(rows, known)).await?
        && let Some(run) = database.jobs.submit(&spec).await?
    {
        // The next table would find no free slot here.
        _ = run.await;
    }
    Ok(())
}

pub(super) async fn run_analyze(database: &Arc<Database>, run: &Run) -> Result<()> {
    let catalog = database.catalog.present().await?;
    let Some(relation) = catalog.relations.get(&run.job.spec.oid()) else { return Ok(()) };
    analyze(database, run, &catalog, relation).await
}

async fn analyze(database: &Arc<Database>, run: &Run, catalog: &Arc<CatalogSnapshot>, relation: &RelationDescriptor) -> Result<()> {
    let Some(table) = relation.table() else { return Ok(()) };
    let _stay = heavy::stay().await;
    let as_of = Some(database.kv().follower_read_timestamp());
    let mut txn = database.kv().begin(TxnOptions { read_only: true, as_of, ..TxnOptions::default() });
    let (session, lookup, expressions) = background::lent(database, catalog, relation.database);
    let mut rng = background::randomness(database, "analyze");
    let settings = settings_of(catalog, relation.database);
    let mut gatherer = Gatherer {
        txn: txn.as_mut(),
        kv: database.kv().clone(),
        cancel: run.cancel_token().clone(),
        rng: &mut rng,
        session,
        lookup,
        expressions,
        target: settings.statistics_target(),
        at: background::now_micros(database),
        by_itself: true,
        confined: is_confined(catalog, relation.id),
    };
    // Rows with values of user-defined types cannot be decoded without the catalog.
    let types = Seen::of(Arc::new(Lookup::new(catalog.clone(), relation.database)));
    let found = own::within(&types, pin!(gatherer.table(relation, table))).await?;
    database.catalog.set_statistics(&[found]).await?;
    database.count_auto_analyze(relation.database, relation.id);
    for index in table.indexes.iter().filter(|_| database.jobs.handles(JobKind::VectorRebuild)) {
        if own::within(&types, pin!(gatherer.has_drifted(relation, index))).await? {
            submit_vector_rebuild(database, catalog, relation, index).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_looked_at_when_a_tenth_of_it_has_changed() {
        let settings = Settings::default();
        let number = |name: &str| settings.get(name).unwrap().parse::<f64>().unwrap();
        let usual = Thresholds { rows: number("autovacuum_analyze_threshold"), share: number("autovacuum_analyze_scale_factor") };
        assert_eq!(usual, Thresholds { rows: 50.0, share: 0.1 });
        assert!(!usual.are_passed(50, 0) && usual.are_passed(51, 0));
        assert!(!usual.are_passed(1050, 10_000) && usual.are_passed(1051, 10_000));
    }
}
