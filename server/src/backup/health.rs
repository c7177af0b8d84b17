//! Checks that the archive's newest instant can be restored: its chain has no gap, its manifests can be read with the node's keys, and its chunks
//! exist. Only `backup verify` reads the chunks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use meridian_sql::error::{Result, SqlError, SqlState};
use tokio::time::Instant;

use super::Cluster;
use super::chain::{Chain, Listing};
use super::layer::{Layer, LayerId};
use super::source::Summary;
use super::spans::SpanSet;
use super::target::Target;
use super::time::Millis;

/// A missing file, a damaged one, a missing key, and a gap.
const LOSSES: [SqlState; 4] =
    [SqlState::UNDEFINED_FILE, SqlState::DATA_CORRUPTED, SqlState::CONFIG_FILE_ERROR, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE];

pub(super) enum Finding {
    /// From this full backup.
    Restorable(LayerId),
    Lost(SqlError),
    /// The target has a newer timeline.
    Superseded,
}

/// The checks of one archiver. It reads the manifest of each increment once.
pub(super) struct ChainCheck<'a> {
    cluster: &'a Cluster,
    /// How often it lists the target. In between it reads only the manifest of the full backup.
    list_every: Duration,
    listed: Option<Instant>,
    /// The layers in `summary`.
    read: BTreeSet<LayerId>,
    summary: Summary,
}

impl<'a> ChainCheck<'a> {
    pub fn new(cluster: &'a Cluster, list_every: Duration) -> Self {
        ChainCheck { cluster, list_every, listed: None, read: BTreeSet::new(), summary: Summary::default() }
    }

    /// Checks the newest instant of the catalog and that of the whole cluster, whose full backup was `base`. An error says that the target does
    /// not answer.
    pub async fn run(&mut self, target: &Arc<Target>, base: LayerId, at: (Millis, Millis)) -> Result<Finding> {
        if target.is_superseded().await? {
            return Ok(Finding::Superseded);
        }
        if Layer::read(target, base).await.is_ok() && self.has_keys(target) {
            if self.listed.is_some_and(|listed| listed.elapsed() < self.list_every) {
                return Ok(Finding::Restorable(base));
            }
            if let Ok(full) = self.check_chain(target, at).await {
                return Ok(Finding::Restorable(full));
            }
        }
        // A rotation may have changed the keys of the manifests, and of the node.
        self.forget();
        target.reload_keys().await?;
        match self.check_chain(target, at).await {
            Ok(full) => Ok(Finding::Restorable(full)),
            // A target that is not mounted has lost nothing.
            Err(error) if LOSSES.contains(&error.code) => target.prepare_writing(&self.cluster.id).await.map(|()| Finding::Lost(error)),
            Err(error) => Err(error),
        }
    }

    fn has_keys(&self, target: &Target) -> bool {
        let keys = target.keys();
        self.summary.keys.keys().flatten().all(|used| keys.iter().any(|key| key.id() == *used))
    }

    fn forget(&mut self) {
        *self = ChainCheck::new(self.cluster, self.list_every);
    }

    /// Returns the chain's full backup.
    async fn check_chain(&mut self, target: &Arc<Target>, (newest, restorable): (Millis, Millis)) -> Result<LayerId> {
        let listing = Listing::read(target).await?;
        let chain = Chain::to(&listing, newest.timestamp(), &SpanSet::metadata())?;
        chain.require(&listing, restorable.timestamp(), &SpanSet::all())?;
        // A new full backup or a merge has replaced layers.
        if !self.read.is_subset(&chain.layers().collect()) {
            self.forget();
        }
        let mut unread = Layer::read_all(target, chain.layers().filter(|id| !self.read.contains(id)).collect());
        while let Some(layer) = unread.try_next().await? {
            self.read.insert(layer.id);
            self.summary.add(&layer);
        }
        self.summary.check_chunks(target, &|_| true).await?;
        self.listed = Some(Instant::now());
        Ok(chain.full)
    }
}
