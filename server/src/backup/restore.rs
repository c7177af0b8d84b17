//! Restores a whole cluster into a new one, or one database into a running one.
//!
//! A restore reads the metadata of its chain first. It then writes the rows where no descriptor leads to them, and at last publishes the catalog.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql_jobs::Run;
use meridian_storage::{Key, Version};

use super::chain::{Chain, Listing};
use super::layer::LayerId;
use super::load::{Load, LoadTask};
use super::progress::Progress;
use super::protocol::DatabaseChoice;
use super::scope::{Scope, may_overlap};
use super::source::{Source, Summary};
use super::spans::SpanSet;
use super::target::Target;
use super::time::format_time;
use super::{Cluster, residency, with_retries};

/// How long the ranges of tables that are confined to a region may take to get there.
const PLACEMENT_LIMIT: Duration = Duration::from_secs(600);
/// Ranges that are split at the same time.
const PARALLEL_SPLITS: usize = 8;

/// Chooses chains, and does without the layers that turn out to be damaged.
pub(super) struct Reader<'a> {
    pub cluster: &'a Cluster,
    pub target: &'a Arc<Target>,
    pub progress: &'a Progress,
    /// `None`: the whole cluster.
    pub database: Option<&'a DatabaseChoice>,
    listing: Listing,
    lost: BTreeSet<LayerId>,
    /// The errors of the layers that it had to do without.
    pub avoided: Vec<SqlError>,
}

/// A chain that reaches the instant of its scope, and whose files exist.
pub(super) struct Chosen {
    pub layers: Vec<LayerId>,
    pub summary: Summary,
    /// The size of the files that the restore reads.
    bytes: u64,
}

impl<'a> Reader<'a> {
    pub async fn new(
        cluster: &'a Cluster,
        target: &'a Arc<Target>,
        database: Option<&'a DatabaseChoice>,
        progress: &'a Progress,
    ) -> Result<Self> {
        Ok(Reader {
            cluster,
            target,
            progress,
            database,
            listing: Listing::read(target).await?,
            lost: BTreeSet::new(),
            avoided: Vec::new(),
        })
    }

    /// The newest instant that has a catalog.
    pub fn newest(&self) -> Result<Timestamp> {
        Ok(self.listing.newest()?.timestamp())
    }

    /// Reads the catalog of the instant `wanted`, or of the newest that all of the restored tables reach.
    pub async fn choose(&mut self, wanted: Option<Timestamp>) -> Result<(Scope, Chosen)> {
        let mut at = wanted.map_or_else(|| self.newest(), Ok)?;
        loop {
            let chain = Chain::to(&self.listing, at, &SpanSet::metadata())?;
            match self.read(&chain, at).await {
                Ok((scope, _)) if wanted.is_none() && chain.reach_of(&self.needed(&scope)).timestamp() < at => {
                    at = chain.reach_of(&self.needed(&scope)).timestamp();
                }
                Ok((scope, chosen)) => return chain.require(&self.listing, at, &self.needed(&scope)).map(|()| (scope, chosen)),
                Err(error) => self.avoid(error, &chain.layers().collect::<Vec<_>>(), at).await?,
            }
        }
    }

    fn needed(&self, scope: &Scope) -> SpanSet {
        scope.spans.union(&SpanSet::metadata())
    }

    async fn read(&self, chain: &Chain, at: Timestamp) -> Result<(Scope, Chosen)> {
        let (version, layers) = (self.cluster.kv().version().get(), chain.layers().collect::<Vec<_>>());
        let Source { image, summary } = Source::read(self.target, layers.clone(), at, self.progress).await?;
        if summary.cluster_version > version.0 {
            let message = format!("the backup is of cluster version {}, and this cluster is at {version}", summary.cluster_version);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Use a newer release."));
        }
        let scope = Scope::new(Version(summary.cluster_version), image, at, self.database.map(|choice| choice.name.as_str()))?;
        let bytes = summary.check_chunks(self.target, &|chunk| may_overlap(chunk, &scope.spans)).await?;
        Ok((scope, Chosen { layers, summary, bytes }))
    }

    /// Returns `error`, unless it is about one of `layers` and the others reach `at` too.
    async fn avoid(&mut self, error: SqlError, layers: &[LayerId], at: Timestamp) -> Result<()> {
        let Some(lost) = layers.iter().rfind(|id| id.is_lost_by(&error)).copied() else { return Err(error) };
        // The archiver may have merged it meanwhile.
        self.listing = Listing::read(self.target).await?;
        let is_damaged = self.listing.layers.contains(&lost);
        self.lost.insert(lost);
        self.listing.layers.retain(|id| !self.lost.contains(id));
        if Chain::to(&self.listing, at, &SpanSet::metadata()).is_err() {
            let earlier = self.listing.periods().into_iter().map(|(_, last)| last).rfind(|last| last.timestamp() < at);
            let hint = earlier.map(|last| format!("An earlier instant does not need that file: --at {last}"));
            return Err(hint.into_iter().fold(error, SqlError::hint));
        }
        self.avoided.extend(is_damaged.then_some(error));
        Ok(())
    }
}

/// A restore whose instant is fixed.
pub(super) struct Restore<'a, 'r> {
    pub reader: &'r mut Reader<'a>,
    pub scope: Arc<Scope>,
    pub chosen: Chosen,
    /// A drill has one node for all regions.
    pub ignores_placement: bool,
}

impl Restore<'_, '_> {
    fn placement_rows(&self) -> Vec<(Key, bytes::Bytes)> {
        match &self.scope.plan {
            _ if self.ignores_placement => Vec::new(),
            Some(plan) => plan.placement_rows(),
            None => self.scope.image.placement_rows(),
        }
    }

    /// Fails unless this cluster has nodes for the confined tables. Returns their placements.
    pub fn check_placement(&self) -> Result<Vec<meridian_replication::span_config::SpanConfig>> {
        let confined = residency::confined_spans(self.placement_rows());
        residency::check_nodes(&confined, &self.reader.cluster.kv().nodes())?;
        Ok(confined.into_iter().map(|(_, config)| config).collect())
    }

    fn name(&self) -> String {
        format!("cluster {} at {}", self.chosen.summary.cluster, format_time(self.scope.at))
    }

    /// Reserves a new cluster for this restore. That may be repeated.
    pub(crate) async fn reserve_cluster(&self) -> Result<()> {
        self.reader.cluster.database.catalog.begin_restore(&self.name(), &self.scope.image).await
    }

    /// Writes the rows that `run` has not written before, and publishes the catalog.
    pub async fn complete(&mut self, run: &Run) -> Result<()> {
        let catalog = &self.reader.cluster.database.catalog;
        let Some(plan) = self.scope.plan.clone() else {
            self.write_rows(run).await?;
            return catalog.finish_restore(&self.name(), &self.scope.image).await;
        };
        catalog.begin_database_restore(&plan).await?;
        self.write_rows(run).await?;
        catalog.finish_database_restore(&plan).await
    }

    /// Places the ranges, splits them where those of the source were split, and fills them.
    async fn write_rows(&mut self, run: &Run) -> Result<()> {
        let &mut Reader { cluster, target, progress, database, .. } = self.reader;
        progress.begin("moving the ranges of confined tables to their regions, which needs all their nodes", None);
        meridian_txn::prepare(cluster.kv(), &residency::confined_spans(self.placement_rows()), PLACEMENT_LIMIT).await?;
        progress.begin("splitting ranges", None);
        let borders = self.chosen.summary.borders.iter().filter(|border| self.scope.spans.contains(border));
        split_at_all(cluster, &borders.filter_map(|border| self.scope.key(border)).collect::<Vec<_>>()).await?;
        let stored = serde_json::from_slice::<SpanSet>(&run.job.checkpoint).ok();
        let mut remaining = stored.unwrap_or_else(|| self.scope.spans.clone());
        let database = database.cloned().zip(self.scope.plan.as_ref().map(|plan| plan.first_oid()));
        loop {
            progress.begin("restoring rows", Some(self.chosen.bytes));
            let (address, layers, at) = (target.address(), self.chosen.layers.clone(), self.scope.at);
            let task = LoadTask { address, layers, at, database: database.clone(), spans: SpanSet::default() };
            let load = Load { cluster, target, scope: &self.scope, summary: &self.chosen.summary, task, run, progress };
            let Err(error) = load.write(&mut remaining).await else { break };
            self.reader.avoid(error, &self.chosen.layers, at).await?;
            self.chosen = self.reader.choose(Some(at)).await?.1;
        }
        progress.begin("publishing the catalog", None);
        Ok(())
    }
}

/// Splits in the middle first, so that several ranges can be split at once.
async fn split_at_all(cluster: &Cluster, borders: &[Key]) -> Result<()> {
    let mut parts: std::collections::VecDeque<&[Key]> = [borders].into();
    loop {
        parts.retain(|part| !part.is_empty());
        let mut splits = Vec::new();
        for part in parts.drain(..parts.len().min(PARALLEL_SPLITS)).collect::<Vec<_>>() {
            let middle = part.len() / 2;
            parts.extend([&part[..middle], &part[middle + 1..]]);
            splits.push(with_retries(move || cluster.kv().split_at(part[middle].clone())));
        }
        if futures::future::try_join_all(splits).await?.is_empty() {
            return Ok(());
        }
    }
}
