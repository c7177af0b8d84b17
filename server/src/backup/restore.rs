//! Restores a whole cluster into a new one, or one database into a running one.
//!
//! A restore reads the metadata of its chain first. It then writes the rows where no descriptor leads to them, and at last publishes the catalog.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_replication::span_config::SpanConfig;
use meridian_sql::catalog::database_restore::DatabaseRestore;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::Database;
use meridian_storage::Key;

use super::chain::{self, Chain};
use super::layer::LayerId;
use super::load::{Scope, load};
use super::progress::Progress;
use super::protocol::DatabaseChoice;
use super::source::{KeyUse, Source, Summary};
use super::target::Target;
use super::time::format_time;
use super::{Cluster, residency, with_retries};

/// How long the ranges of tables that are confined to a region may take to get there.
const PLACEMENT_LIMIT: Duration = Duration::from_secs(600);

/// A restore whose chain has been chosen and read.
struct Restore<'a> {
    cluster: &'a Cluster,
    target: &'a Arc<Target>,
    progress: &'a Arc<Progress>,
    chain: Chain,
    summary: Summary,
    scope: Arc<Scope>,
    /// The size of the files that it reads.
    bytes: u64,
}

/// Restores the instant `at`, or the newest. Returns the instant, and the keys of its layers.
pub(super) async fn restore(
    cluster: &Cluster,
    target: &Arc<Target>,
    at: Option<Timestamp>,
    database: Option<&DatabaseChoice>,
    progress: &Arc<Progress>,
) -> Result<(Timestamp, KeyUse)> {
    let (version, layers) = (cluster.kv().version().get(), LayerId::list(target).await?);
    let at = at.unwrap_or(chain::newest(&layers)?.timestamp());
    let chain = Chain::to(&layers, at)?;
    let Source { image, summary } = Source::read(target, &chain, at, progress).await?;
    if summary.cluster_version > version.0 {
        let message = format!("the backup is of cluster version {}, and this cluster is at {version}", summary.cluster_version);
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Use a newer release."));
    }
    let plan = match database {
        Some(choice) => Some(Arc::new(cluster.database.catalog.plan_database_restore(&image, &choice.name, &choice.new_name).await?)),
        None => None,
    };
    let scope = Arc::new(Scope::new(at, image, plan.clone()));
    let bytes = summary.check_chunks(target, &|chunk| scope.needs(chunk)).await?;
    let restore = Restore { cluster, target, progress, chain, summary, scope, bytes };
    match plan {
        Some(plan) => restore.database(plan).await?,
        None => restore.whole_cluster(at).await?,
    }
    Ok((at, restore.summary.keys))
}

impl Restore<'_> {
    async fn whole_cluster(&self, at: Timestamp) -> Result<()> {
        let (catalog, image) = (&self.cluster.database.catalog, &self.scope.image);
        let confined = residency::confined_spans(image.placement_rows(), &self.cluster.kv().nodes())?;
        let name = format!("cluster {} at {}", self.summary.cluster, format_time(at));
        catalog.begin_restore(&name, image).await?;
        self.write_rows(&confined).await?;
        catalog.finish_restore(&name, image).await
    }

    async fn database(&self, plan: Arc<DatabaseRestore>) -> Result<()> {
        let catalog = &self.cluster.database.catalog;
        let confined = residency::confined_spans(plan.placement_rows(), &self.cluster.kv().nodes())?;
        let _cleanup = Cleanup { database: self.cluster.database.clone(), plan: plan.clone() };
        catalog.begin_database_restore(&plan).await?;
        self.write_rows(&confined).await?;
        catalog.finish_database_restore(&plan).await
    }

    /// Places the ranges, splits them where those of the source were split, and fills them.
    async fn write_rows(&self, confined: &[(Key, SpanConfig)]) -> Result<()> {
        let kv = self.cluster.kv();
        self.progress.begin("placing ranges", None);
        meridian_txn::prepare(&**kv, confined, PLACEMENT_LIMIT).await?;
        let borders: Vec<Key> = self.summary.borders.iter().filter_map(|border| self.scope.key(border)).collect();
        for border in &borders {
            with_retries(|| kv.split_at(border.clone())).await?;
        }
        self.progress.begin("restoring rows", Some(self.bytes));
        load(kv, self.target, &self.chain, &borders, &self.scope, self.progress).await?;
        self.progress.begin("publishing the catalog", None);
        Ok(())
    }
}

/// When it is dropped, the garbage job gets the rows of a database that was not published.
struct Cleanup {
    database: Arc<Database>,
    plan: Arc<DatabaseRestore>,
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let (database, plan) = (self.database.clone(), self.plan.clone());
        runtime.spawn(async move {
            if let Err(error) = database.catalog.abandon_database_restore(&plan).await {
                tracing::warn!(%error, "the rows of an unfinished restore stay until this node starts again");
            }
        });
    }
}
