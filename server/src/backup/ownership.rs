//! Tells the archive's layers from other backups in its target. The archiver deletes and merges only its own.
//!
//! * `backup create` writes a *marker* before any other file of its layer.
//! * Earlier releases wrote no markers. So the first archiver of a target records in [`ARCHIVE_FILE`] where the existing backups end.
//!
//! A layer is the archive's if it has no marker and does not end before that instant. An increment of `backup create` may continue the archive's
//! layers, which then stay too.

use std::collections::BTreeSet;

use meridian_sql::error::Result;
use serde::{Deserialize, Serialize};

use super::chain::{Chain, Listing};
use super::layer::LayerId;
use super::spans::SpanSet;
use super::target::{Target, read_json, to_json};
use super::time::Millis;

/// Holds a [`Record`], for all timelines of the target.
const ARCHIVE_FILE: &str = "ARCHIVE";
const MARKER_SUFFIX: &str = ".manual";

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Record {
    /// No layer of the archive ends before this.
    since: Millis,
    /// The archiver may have deleted its layers that end before this.
    expired_before: Millis,
}

/// Who wrote the layers of one timeline.
pub(super) struct Ownership {
    /// `None`: no archive has used the target.
    record: Option<Record>,
    marked: BTreeSet<LayerId>,
}

/// The archive's layers that an increment of `backup create` needs.
pub(super) struct Pinned {
    full: LayerId,
    /// The period of the increments. A merged one has chunks under the names of others within its period.
    from: Millis,
    to: Millis,
}

impl Pinned {
    pub fn contains(&self, id: &LayerId) -> bool {
        id.from.map_or(*id == self.full, |from| from >= self.from && id.to <= self.to)
    }
}

pub(super) fn is_marker(name: &str) -> bool {
    name.ends_with(MARKER_SUFFIX)
}

/// Keeps every archiver from deleting this layer.
pub(super) async fn mark_manual(target: &Target, id: LayerId) -> Result<()> {
    target.main().write(&format!("{id}{MARKER_SUFFIX}"), b"The archive does not delete this backup.\n".to_vec()).await
}

/// Records where the archive's layers begin, unless the target has that record. An archive that an earlier release began at `started` keeps its
/// layers since then.
pub(super) async fn claim(target: &Target, started: Millis) -> Result<()> {
    if read_json::<Option<Record>>(target.root(), ARCHIVE_FILE).await?.is_some() {
        return Ok(());
    }
    let mut newest = LayerId::list(target).await?.pop();
    for earlier in target.earlier_timelines().await? {
        newest = newest.max(LayerId::list(&earlier).await?.pop());
    }
    let since = newest.map_or(Millis(0), |newest| started.min(Millis(newest.to.0.saturating_add(1))));
    target.root().write_if_absent(ARCHIVE_FILE, to_json(&Record { since, expired_before: since })?).await.map(drop)
}

impl Ownership {
    /// Valid for the layers that were listed before this call.
    pub async fn read(target: &Target) -> Result<Self> {
        let record: Option<Record> = read_json(target.root(), ARCHIVE_FILE).await?;
        let names = if record.is_some() { target.main().list().await? } else { Vec::new() };
        let marked = names.iter().filter(|name| is_marker(name)).filter_map(|name| LayerId::of_file(name)).map(|(id, _)| id).collect();
        Ok(Ownership { record, marked })
    }

    pub(crate) fn is_of_archive(&self, id: &LayerId) -> bool {
        self.record.is_some_and(|record| id.to >= record.since) && !self.marked.contains(id)
    }

    /// Whether the archiver may have deleted this layer.
    pub fn has_expired(&self, id: &LayerId) -> bool {
        self.is_of_archive(id) && self.record.is_some_and(|record| id.to < record.expired_before)
    }

    /// Call this before deleting the layers that end before `limit`, so that `backup verify` does not miss them.
    pub(crate) async fn record_expiry(&self, target: &Target, limit: Millis) -> Result<()> {
        let Some(record) = self.record.filter(|record| record.expired_before < limit) else { return Ok(()) };
        target.root().write(ARCHIVE_FILE, to_json(&Record { expired_before: limit, ..record })?).await
    }

    /// What each increment with a marker needs.
    pub async fn pinned(&self, target: &Target) -> Result<Vec<Pinned>> {
        if self.marked.iter().all(|id| id.from.is_none()) {
            return Ok(Vec::new());
        }
        let listing = Listing::read(target).await?;
        let pin = |id: &LayerId| {
            let start = id.from?;
            let chain = Chain::to(&listing, start.timestamp(), &SpanSet::metadata()).ok()?;
            let from = chain.increments.iter().filter_map(|id| id.from).min().unwrap_or(start);
            let to = chain.layers().map(|id| id.to).max().unwrap_or(start);
            Some(Pinned { full: chain.full, from, to })
        };
        Ok(listing.layers.iter().filter(|id| self.marked.contains(*id)).filter_map(pin).collect())
    }
}
