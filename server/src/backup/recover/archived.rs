//! Copies from backups what no survivor has.

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use futures::TryStreamExt;
use meridian_clock::Timestamp;
use meridian_sql::catalog::backup::{CatalogImage, table_span};
use meridian_sql::error::SqlError;
use meridian_storage::mvcc::{self, AttemptId, ExportedVersion};
use meridian_storage::{Batch, Engine, Key, Span};

use super::survivor::Survivor;
use crate::backup::chain::{Chain, Listing};
use crate::backup::flags::BackupFlags;
use crate::backup::layer::Layer;
use crate::backup::progress::Progress;
use crate::backup::source::Source;
use crate::backup::spans::SpanSet;
use crate::backup::target::Target;
use crate::backup::time::Millis;
use crate::backup::timeline::{self, StoredRow};

pub(super) struct Archive {
    target: Arc<Target>,
    listing: Listing,
    /// The newest instant that it restores.
    pub end: Millis,
    /// The survivors have recorded its timeline.
    is_confirmed: bool,
}

impl Archive {
    /// Fails unless the target holds backups of `cluster`, in a timeline that may be the history of the survivors.
    pub async fn open(flags: &Arc<BackupFlags>, url: &str, cluster: &str, survivors: &[Survivor]) -> Result<Archive> {
        let newest = Target::open(flags, url).await?;
        for id in Listing::read(&newest).await?.layers.last().into_iter().copied() {
            ensure!(Layer::read(&newest, id).await?.manifest.cluster == cluster, "--archive holds the backups of another cluster");
        }
        let (target, is_confirmed) = choose_timeline(newest, survivors).await?;
        let listing = Listing::read(&target).await?;
        let end = listing.periods().last().map_or_else(|| listing.newest(), |(_, last)| Ok(*last))?;
        Ok(Archive { target: Arc::new(target), listing, end, is_confirmed })
    }

    pub fn warning(&self) -> Option<String> {
        let warning =
            "No survivor confirms that the archive has its history. It has another if the cluster was started from a copy of its data.";
        (!self.is_confirmed).then(|| warning.to_owned())
    }

    /// Fails if it cannot restore `at`.
    pub(crate) fn chain_to(&self, at: Timestamp) -> Result<Chain> {
        Ok(Chain::to(&self.listing, at, &SpanSet::all())?)
    }

    /// Writes to `store` the versions that restore `at` in `spans`, which ascend.
    pub async fn copy(&self, spans: &[Span], at: Timestamp, store: &dyn Engine) -> Result<()> {
        let Some(last) = spans.last() else { return Ok(()) };
        let has_rows = last.end > table_span().start;
        let chain = self.chain_to(at)?;
        let Source { image, .. } = Source::read(&self.target, chain.layers().collect(), at, &Progress::default()).await?;
        let mut layers = Layer::read_all(&self.target, chain.layers().collect());
        while let Some(layer) = layers.try_next().await? {
            // An increment may have a version below the full backup, and lack the tombstone that followed it.
            let after = layer.id.from.map_or(Timestamp::ZERO, |_| chain.full.to.timestamp());
            for (number, _) in layer.manifest.chunks.iter().enumerate().filter(|(_, chunk)| has_rows || chunk.has_metadata) {
                store.apply(&select(&layer.read_chunk(&self.target, number).await?, (spans, after), &image))?;
            }
            store.apply(&select(&layer.tail(&self.target)?, (spans, after), &image))?;
        }
        Ok(())
    }
}

/// The newest timeline that the survivors have recorded, or else the newest that they do not contradict. `true` in the first case.
async fn choose_timeline(newest: Target, survivors: &[Survivor]) -> Result<(Target, bool)> {
    let read_row = |key: &Key| -> Result<StoredRow, SqlError> {
        let copies = survivors.iter().filter_map(|survivor| Some((survivor, survivor.closed_at(key)?)));
        let Some((survivor, closed)) = copies.max_by_key(|(_, closed)| *closed) else { return Ok(None) };
        let version = mvcc::get(&survivor.engine, key, Timestamp::MAX).map_err(|error| SqlError::internal(error.to_string()))?;
        Ok(Some((version.and_then(|version| version.value), closed)))
    };
    let (mut timelines, mut unknown) = (newest.earlier_timelines().await?, None);
    timelines.push(newest);
    for target in timelines.into_iter().rev() {
        match timeline::is_history_of(&target, &read_row).await? {
            Some(true) => return Ok((target, true)),
            Some(false) => {}
            None => _ = unknown.get_or_insert(target),
        }
    }
    let Some(target) = unknown else { bail!("--archive holds another history of this cluster, which was started from a copy of its data") };
    Ok((target, false))
}

fn select(versions: &[ExportedVersion], (spans, after): (&[Span], Timestamp), image: &CatalogImage) -> Batch {
    let (mut batch, tables) = (Batch::new(), table_span());
    for ExportedVersion { key, ts, value, .. } in versions {
        let is_wanted = spans[..spans.partition_point(|span| span.start <= *key)].last().is_some_and(|span| span.contains(key));
        if is_wanted && *ts > after && !(tables.contains(key) && image.is_dropped(key)) {
            mvcc::put_version(&mut batch, key, *ts, AttemptId::default(), value.as_deref());
        }
    }
    batch
}
