//! Which versions of a backup a restore writes, and how it changes them.

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_sql::catalog::backup::{CatalogImage, storage_spans, table_span};
use meridian_sql::catalog::database_restore::DatabaseRestore;
use meridian_sql::catalog::keys::table_prefix;
use meridian_sql::catalog::new_storage::PublishedStorage;
use meridian_sql::catalog::restore_pauses::CronTable;
use meridian_sql::catalog::snapshot::CatalogSnapshot;
use meridian_sql::error::Result;
use meridian_storage::{Key, Span, Version};

use super::layer::Chunk;
use super::spans::SpanSet;

pub(super) struct Scope {
    pub at: Timestamp,
    /// With row TTL paused.
    pub image: CatalogImage,
    /// As it is in the backup.
    pub catalog: CatalogSnapshot,
    published: PublishedStorage,
    /// The keys of the backup that hold its rows.
    pub spans: SpanSet,
    /// Of the restored databases.
    pub cron_tables: Vec<CronTable>,
    /// `None`: rows keep their keys.
    pub plan: Option<Arc<DatabaseRestore>>,
}

impl Scope {
    /// That of one database, or of the whole cluster. A database that the backup lacks has no rows.
    pub fn new(version: Version, mut image: CatalogImage, at: Timestamp, database: Option<&str>) -> Result<Self> {
        let catalog = image.snapshot()?;
        image.pause_row_ttl(&catalog, version)?;
        let id = database.map(|name| catalog.database_named(name).map(|database| database.id));
        let is_restored = |database| id.is_none_or(|id| id == Some(database));
        let spans = match id {
            Some(_) => {
                catalog.relations.values().filter(|table| is_restored(table.database)).flat_map(|table| storage_spans(table)).collect()
            }
            None => table_span().into(),
        };
        let cron_tables = CronTable::all(&catalog).into_iter().filter(|table| is_restored(table.database)).collect();
        Ok(Scope { at, image, published: PublishedStorage::of(&catalog), catalog, spans, cron_tables, plan: None })
    }

    /// The new place of a key. `None`: it is not restored.
    pub fn key(&self, key: &Key) -> Option<Key> {
        if self.image.is_dropped(key) {
            return None;
        }
        self.plan.as_ref().map_or_else(|| Some(key.clone()), |plan| plan.key(key))
    }

    /// What is written for a row of the backup.
    pub fn entry(&self, key: &Key, mut value: Bytes) -> Result<Option<(Key, Option<Bytes>)>> {
        let Some(new_key) = self.key(key).filter(|_| self.published.contains(key)) else { return Ok(None) };
        if let Some(table) = self.cron_tables.iter().find(|table| table.rows.contains(key)) {
            value = table.deactivated(&value)?;
        }
        Ok(Some((new_key, Some(if let Some(plan) = &self.plan { plan.value(key, value)? } else { value }))))
    }
}

/// Whether a chunk may have keys in `spans`.
pub(super) fn may_overlap(chunk: &Chunk, spans: &SpanSet) -> bool {
    let by_storage =
        chunk.storage.filter(|(_, last)| *last < u32::MAX).map(|(first, last)| Span::new(table_prefix(first), table_prefix(last + 1)));
    chunk.keys.as_ref().is_none_or(|keys| keys.iter().any(|span| spans.overlaps(span)))
        && by_storage.is_none_or(|span| spans.overlaps(&span))
}
