//! A restore pauses row TTL and scheduled SQL. Either may be what has deleted the rows that the restore brings back.

use bytes::Bytes;
use meridian_storage::encoding::{Order, read_int};
use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::row::{ColumnValue, RowReader, replace_columns};
use meridian_storage::{Span, Version};

use super::backup::CatalogImage;
use super::descriptor::{Oid, RelationDescriptor};
use super::keys::index_prefix;
use super::row_ttl::{self, RowTtl};
use super::sharding::{SHARD_BYTES, Shards};
use super::snapshot::CatalogSnapshot;
use super::store::Descriptor;
use crate::error::Result;
use crate::pg_cron;

/// The tables whose rows expire, unless that is paused.
pub fn tables_with_ttl(catalog: &CatalogSnapshot) -> impl Iterator<Item = &RelationDescriptor> {
    catalog.relations.values().map(|relation| &**relation).filter(|relation| RowTtl::of(relation).is_some_and(|ttl| !ttl.is_paused))
}

impl CatalogImage {
    /// Sets `ttl_pause` on [`tables_with_ttl`]. `catalog` is this image's snapshot, and `version` the cluster version of its backup.
    pub fn pause_row_ttl(&mut self, catalog: &CatalogSnapshot, version: Version) -> Result<()> {
        for relation in tables_with_ttl(catalog) {
            let mut relation = relation.clone();
            relation.options.retain(|(name, _)| name != row_ttl::PAUSE);
            relation.options.push((row_ttl::PAUSE.to_owned(), "true".to_owned()));
            self.replace(&Descriptor::Relation(Box::new(relation)), version)?;
        }
        Ok(())
    }
}

/// The table `cron.job` of one database.
#[derive(Clone, Debug)]
pub struct CronTable {
    /// The database.
    pub database: Oid,
    /// The keys of its rows.
    pub rows: Span,
    /// The id of the column `active`.
    active: u32,
    /// Where a key has the id of its job.
    id_offset: usize,
}

impl CronTable {
    /// Those of all databases.
    pub fn all(catalog: &CatalogSnapshot) -> Vec<CronTable> {
        let of_database = |database: &Oid| {
            let table = pg_cron::relation(catalog, *database, "job")?.table()?;
            let active = table.columns.iter().find(|column| column.name == "active")?.id;
            let id_offset = INDEX_PREFIX_BYTES + Shards::of(&table.primary).map_or(0, |_| SHARD_BYTES);
            Some(CronTable { database: *database, rows: Span::prefix(index_prefix(table.storage_id, table.primary.id)), active, id_offset })
        };
        catalog.databases.keys().filter_map(of_database).collect()
    }

    /// The id of the job in a row, if the job is active.
    pub fn active_job(&self, key: &[u8], row: &[u8]) -> Result<Option<i64>> {
        if RowReader::new(row).find(self.active)? != Some(ColumnValue::Bool(true)) {
            return Ok(None);
        }
        Ok(key.get(self.id_offset..).and_then(|id| read_int(id, Order::Ascending).ok()).map(|(id, _)| id))
    }

    /// The same row, not active.
    pub fn deactivated(&self, row: &[u8]) -> Result<Bytes> {
        Ok(replace_columns(row, &[(self.active, ColumnValue::Bool(false))], &[])?.into())
    }
}
