//! The migrations to cluster version 8, on nodes that die after every step of them.
//!
//! The run plants what version 7 leaves: views that name their tables, and expression indexes that lack their entries. One of them is unique and
//! has let a duplicate in, so that its rebuild fails until the duplicate is deleted. Then all nodes restart, which starts the migrations.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Rng;
use meridian_sql::catalog::descriptor::{IndexState, RelationKind};
use meridian_sql::catalog::store::CatalogChanges;
use meridian_sql::error::Result as SqlResult;
use meridian_sql::job_handlers::{invalid_indexes, migration_failures};
use meridian_sql::session::Database;
use meridian_txn::api::{LockWait, TxnOptions};
use rand::Rng as _;
use tokio::time::sleep;

use super::gateway::Connection;
use super::storage;
use crate::sim::cluster::Cluster;
use crate::sim::plan::{Damage, Level};
use crate::sim::{eventually, start_nodes};

/// The name under which `--scenarios` asks for this run.
pub const NAME: &str = "upgrade";
/// The first table has the unique index, so that its failure comes before the work on the others.
const TABLES: [&str; 3] = ["duplicated", "plain", "partitioned"];
/// A new cluster's own migration, which finds nothing to do, is over after this time.
const FIRST_PASS: Duration = Duration::from_secs(12);
/// A step of the migration takes less, retries included.
const STEP_LIMIT: Duration = Duration::from_secs(120);

/// What the migrations have done, as one node sees it.
#[derive(Debug, PartialEq)]
struct Progress {
    unpinned_views: usize,
    /// Of each table's index. A rebuild gives it a new id.
    indexes: Vec<(u32, IndexState)>,
}

pub async fn run_phases(cluster: &Arc<Cluster>, rng: &mut Rng) -> Result<(), String> {
    sleep(FIRST_PASS).await;
    plant(cluster).await?;
    let planted = progress(cluster)?;
    let is_rebuilt = |now: &Progress| now.indexes.iter().zip(&planted.indexes).skip(1).all(|(now, planted)| now.0 != planted.0);
    let mut restarts = 0;
    loop {
        restart_all(cluster, rng).await?;
        let before = progress(cluster)?;
        if before.unpinned_views == 0 && is_rebuilt(&before) {
            break;
        }
        let moves_on = || if progress(cluster)? == before { Err(format!("{before:?}")) } else { Ok(()) };
        eventually(STEP_LIMIT, "the migration resumes", moves_on).await?;
        sleep(Duration::from_millis(rng.random_range(0..20))).await;
        restarts += 1;
    }
    tracing::info!(restarts, "the migration has done what it can");
    check_lasting_failure(cluster).await
}

async fn plant(cluster: &Arc<Cluster>) -> Result<(), String> {
    let process = cluster.process(0).ok_or("the first node is down")?;
    let mut connection = connect(cluster).await?;
    for table in TABLES {
        let unique = if table == TABLES[0] { "UNIQUE" } else { "" };
        let (layout, indexed) = match table {
            "partitioned" => ("PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF partitioned DEFAULT", "part"),
            _ => ("", table),
        };
        run(&mut connection, &format!("CREATE TABLE {table} (id int PRIMARY KEY, k int) {layout}")).await?;
        run(&mut connection, &format!("CREATE {unique} INDEX {table}_k ON {indexed} ((k + 1))")).await?;
        run(&mut connection, &format!("CREATE VIEW {table}_view AS SELECT id FROM {table}")).await?;
        run(&mut connection, &format!("INSERT INTO {table} VALUES (1, 1), (2, 2)")).await?;
        storage::plant(&process, &Damage::IndexEntries(table)).await?;
    }
    run(&mut connection, "INSERT INTO duplicated VALUES (3, 1)").await?;
    connection.close().await;
    unpin_views(&process.sql()?.database).await.map_err(|error| format!("storing the views of version 7: {error}"))
}

async fn unpin_views(database: &Database) -> SqlResult<()> {
    let mut txn = database.kv().begin(TxnOptions::default());
    let catalog = database.catalog.snapshot(txn.as_mut()).await?;
    let mut changes = CatalogChanges::new(&catalog);
    for relation in catalog.relations.values().filter(|relation| relation.partition.is_none()) {
        let mut relation = relation.as_ref().clone();
        if let RelationKind::View(view) = &mut relation.kind {
            view.query = format!("SELECT id FROM public.{}", relation.name.trim_end_matches("_view"));
            changes.put_relation(relation);
        }
    }
    changes.flush(txn.as_mut()).await?;
    changes.seal(txn.as_mut(), LockWait::Block(None)).await?;
    txn.commit().await?;
    Ok(())
}

/// All at once, so that no node can finish what another one began.
async fn restart_all(cluster: &Arc<Cluster>, rng: &mut Rng) -> Result<(), String> {
    (0..cluster.plan.nodes).for_each(|index| _ = cluster.crash(index, rng));
    start_nodes(cluster).await?;
    let database = first_database(cluster)?;
    while database.probe().await.is_err() {
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// The index that cannot be rebuilt is reported and not read, and is rebuilt once that is possible.
async fn check_lasting_failure(cluster: &Arc<Cluster>) -> Result<(), String> {
    let database = first_database(cluster)?;
    let reports = |expected: usize| {
        let failures =
            cluster.processes().iter().filter_map(|process| process.sql().ok()).map(|sql| migration_failures(&sql.database)).sum();
        let found = (failures, invalid_indexes(&database.catalog.latest()));
        if found == (expected, expected) { Ok(()) } else { Err(format!("failures and invalid indexes: {found:?}")) }
    };
    let mut connection = connect(cluster).await?;
    expect(&mut connection, "SELECT id FROM duplicated WHERE k + 1 = 2 ORDER BY id", "1 3").await?;
    eventually(STEP_LIMIT, "the failure is reported", || reports(1)).await?;
    expect(&mut connection, "SELECT indexrelid::regclass FROM pg_index WHERE NOT indisvalid", "duplicated_k").await?;
    expect(&mut connection, "SELECT count(*) FROM meridian_check('duplicated') WHERE kind = 'duplicate'", "1").await?;
    run(&mut connection, "DELETE FROM duplicated WHERE id = 3").await?;
    eventually(STEP_LIMIT, "the rebuild is repeated", || reports(0)).await?;
    for table in TABLES {
        expect(&mut connection, &format!("SELECT id FROM {table} WHERE k + 1 = 2"), "1").await?;
        expect(&mut connection, &format!("SELECT count(*) FROM {table}_view"), "2").await?;
        expect(&mut connection, &format!("SELECT count(*) FROM meridian_check('{table}')"), "0").await?;
    }
    connection.close().await;
    Ok(())
}

fn first_database(cluster: &Cluster) -> Result<Arc<Database>, String> {
    Ok(cluster.process(0).ok_or("the first node is down")?.sql()?.database.clone())
}

fn progress(cluster: &Cluster) -> Result<Progress, String> {
    let catalog = first_database(cluster)?.catalog.latest();
    let is_unpinned = |kind: &RelationKind| matches!(kind, RelationKind::View(view) if !view.query.contains("\"@"));
    let indexes = catalog.relations.values().filter_map(|relation| relation.table()).flat_map(|table| &table.indexes);
    Ok(Progress {
        // A partition is stored as a view of its table, and has no query of a user.
        unpinned_views: catalog.relations.values().filter(|relation| relation.partition.is_none() && is_unpinned(&relation.kind)).count(),
        indexes: indexes.map(|index| (index.id, index.state)).collect(),
    })
}

async fn connect(cluster: &Cluster) -> Result<Connection, String> {
    let process = cluster.process(0).ok_or("the first node is down")?;
    process.sql()?.connect(Level::ReadCommitted, false).await.map_err(|error| format!("logging in: {error}"))
}

/// The values that a statement returns, separated by blanks.
async fn run(connection: &mut Connection, sql: &str) -> Result<String, String> {
    Ok(connection.run(sql).await.map_err(|error| format!("{sql}: {error}"))?.rows.concat().join(" "))
}

async fn expect(connection: &mut Connection, sql: &str, expected: &str) -> Result<(), String> {
    let found = run(connection, sql).await?;
    if found == expected { Ok(()) } else { Err(format!("{sql}: found {found:?} instead of {expected:?}")) }
}
