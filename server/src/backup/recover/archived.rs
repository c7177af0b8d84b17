//! Copies from backups what no survivor has.

use std::sync::Arc;

use anyhow::{Result, ensure};
use futures::TryStreamExt;
use meridian_clock::Timestamp;
use meridian_sql::catalog::backup::{CatalogImage, table_span};
use meridian_storage::mvcc::{self, AttemptId, ExportedVersion};
use meridian_storage::{Batch, Engine, Span};

use crate::backup::chain::{self, Chain};
use crate::backup::flags::BackupFlags;
use crate::backup::layer::{Layer, LayerId};
use crate::backup::progress::Progress;
use crate::backup::source::Source;
use crate::backup::target::Target;
use crate::backup::time::Millis;

pub(super) struct Archive {
    target: Arc<Target>,
    layers: Vec<LayerId>,
    /// The newest instant that it restores.
    pub end: Millis,
}

impl Archive {
    /// Fails unless the target holds backups of `cluster`.
    pub async fn open(flags: &Arc<BackupFlags>, url: &str, cluster: &str) -> Result<Archive> {
        let target = Arc::new(Target::open(flags, url).await?);
        let layers = LayerId::list(&target).await?;
        let end = chain::periods(&layers).last().map_or_else(|| chain::newest(&layers), |(_, last)| Ok(*last))?;
        for id in layers.last().into_iter().copied() {
            ensure!(Layer::read(&target, id).await?.manifest.cluster == cluster, "--archive holds the backups of another cluster");
        }
        Ok(Archive { target, layers, end })
    }

    /// Fails if it cannot restore `at`.
    pub fn chain_to(&self, at: Timestamp) -> Result<Chain> {
        Ok(Chain::to(&self.layers, at)?)
    }

    /// Replaces what `store` has in `spans`, which ascend, with the versions that restore `at`.
    pub async fn copy(&self, spans: &[Span], at: Timestamp, store: &dyn Engine) -> Result<()> {
        let chain = self.chain_to(at)?;
        let Source { image, .. } = Source::read(&self.target, &chain, at, &Progress::default()).await?;
        let mut batch = Batch::new();
        spans.iter().for_each(|span| mvcc::clear(&mut batch, span));
        store.apply(&batch)?;
        let mut layers = Layer::read_all(&self.target, chain.layers().collect());
        while let Some(layer) = layers.try_next().await? {
            for number in 0..layer.manifest.chunks.len() {
                store.apply(&select(&layer.read_chunk(&self.target, number).await?, spans, &image))?;
            }
            store.apply(&select(&layer.tail, spans, &image))?;
        }
        Ok(())
    }
}

fn select(versions: &[ExportedVersion], spans: &[Span], image: &CatalogImage) -> Batch {
    let (mut batch, tables) = (Batch::new(), table_span());
    for ExportedVersion { key, ts, value, .. } in versions {
        let is_wanted = spans[..spans.partition_point(|span| span.start <= *key)].last().is_some_and(|span| span.contains(key));
        if is_wanted && !(tables.contains(key) && image.is_dropped(key)) {
            mvcc::put_version(&mut batch, key, *ts, AttemptId::default(), value.as_deref());
        }
    }
    batch
}
