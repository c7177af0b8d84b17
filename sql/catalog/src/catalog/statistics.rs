//! The results of ANALYZE, in KV and on every gateway.
//!
//! Statistics are part of a catalog snapshot, and plans rest on them, but no transaction depends on them. So ANALYZE does not raise the catalog's
//! version. It says in a log of its own which tables it has examined.
//!
//! Rows and columns have the form that the first release gave them. Later additions ([`Detail`]) stand behind the columns as one numbered field of bytes.
//! A node reads that field when a plan first asks for it. A cluster has such fields once all of its nodes keep them.
//!
//! [`Detail`]: super::distribution::Detail

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use meridian_storage::grown::{self, Writer};
use meridian_storage::{Key, Version};
use meridian_txn::api::{Expect, Fingerprint, ReadOptions, TxnOptions};
use meridian_txn::{KvRead, Txn};

use super::descriptor::Oid;
use super::distribution::{Known, StoredDetail};
use super::follow::{each_row, oid_at_end, read_log};
use super::objects::Kind;
use super::snapshot::{CatalogSnapshot, ColumnStatistics, next_version};
use super::store::{CatalogStore, LOG_KEY, VERSION_KEY, catalog_key, decode, encode, read};
use crate::error::{Result, SqlError, SqlState};

/// The number of the field behind a table's columns.
const DETAIL: u32 = 1;

/// The log of what ANALYZE found out.
pub(super) static STATISTICS_LOG_KEY: LazyLock<Key> = LazyLock::new(|| catalog_key(b"a"));

/// Rows of a table.
pub(super) fn statistics_key(oid: Oid) -> Key {
    let mut tail = vec![b's'];
    tail.extend_from_slice(&oid.to_be_bytes());
    catalog_key(&tail)
}

/// What ANALYZE found out about its columns.
pub(super) fn column_statistics_key(oid: Oid) -> Key {
    let mut tail = vec![b't'];
    tail.extend_from_slice(&oid.to_be_bytes());
    catalog_key(&tail)
}

/// How much was written to a table since ANALYZE looked at it (`job_handlers::analyze`).
pub(super) fn changes_key(oid: Oid) -> Key {
    let mut tail = vec![b'c'];
    tail.extend_from_slice(&oid.to_be_bytes());
    catalog_key(&tail)
}

/// What ANALYZE found out about a table.
#[derive(Clone, Debug, Default)]
pub struct TableStatistics {
    /// Which.
    pub table: Oid,
    /// Its rows.
    pub rows: u64,
    /// Its columns by id.
    pub columns: BTreeMap<u32, ColumnStatistics>,
    /// The rest, as it is stored.
    pub detail: Bytes,
}

impl TableStatistics {
    /// What is stored of the columns.
    fn stored_columns(&self, active: Version) -> Result<Bytes> {
        let mut writer = Writer::new(&self.columns, active).map_err(|e| SqlError::internal(format!("encoding for the catalog: {e}")))?;
        let written = writer.field(Version::OLDEST, DETAIL, &self.detail.to_vec());
        written.map_err(|early| SqlError::internal(early.to_string()))?;
        Ok(writer.finish().into())
    }

    /// Reads it again.
    pub(super) fn read_columns(&mut self, stored: &[u8]) -> Result<()> {
        let damaged = |e: postcard::Error| SqlError::new(SqlState::DATA_CORRUPTED, format!("stored column statistics do not decode: {e}"));
        let (columns, mut fields) = grown::read::<BTreeMap<u32, ColumnStatistics>>(stored).map_err(damaged)?;
        self.columns = columns;
        self.detail = fields.take::<Vec<u8>>(DETAIL).map_err(damaged)?.into();
        Ok(())
    }
}

/// What all gateways together have written to a table since somebody took it on.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
struct Changed {
    rows: u64,
    /// The end of a claim, before cluster version 10. It is only stored.
    taken_until: i64,
}

async fn read_changed(txn: &mut Txn, table: Oid) -> Result<Changed> {
    read(txn, changes_key(table)).await?.map_or_else(|| Ok(Changed::default()), |bytes| decode("count of changes", &bytes))
}

impl CatalogStore {
    /// Adds rows that this gateway has written to a table. Answers whether that is `enough`. The count then starts again, and the caller analyzes the table.
    pub async fn take_on(&self, table: Oid, rows: u64, enough: impl Fn(u64) -> bool + Copy + Send + Sync + 'static) -> Result<bool> {
        self.internal(move |txn| {
            Box::pin(async move {
                let mut changed = read_changed(txn, table).await?;
                changed.rows = changed.rows.saturating_add(rows);
                let taken = enough(changed.rows);
                if taken {
                    changed = Changed::default();
                }
                txn.put(changes_key(table), encode(&changed)?, Expect::AsRead)?;
                Ok(taken)
            })
        })
        .await
    }
}

impl CatalogStore {
    /// Records what ANALYZE found out about tables. This gateway makes plans anew at once, others within seconds ([`CatalogStore::follow_statistics`]); no transaction
    /// depends on it.
    pub async fn set_statistics(&self, found: &[TableStatistics]) -> Result<()> {
        let active = self.kv.version().get();
        let tables = found.to_vec();
        let learned = tables.clone();
        let version = self
            .internal(move |txn| {
                let found = tables.clone();
                Box::pin(async move {
                    for table in &found {
                        txn.put(statistics_key(table.table), encode(&table.rows)?, Expect::AsRead)?;
                        txn.put(column_statistics_key(table.table), table.stored_columns(active)?, Expect::AsRead)?;
                    }
                    let catalog_log = read_log(&mut txn.reader(ReadOptions::UNVALIDATED), &LOG_KEY).await?;
                    if !catalog_log.names_kept {
                        // Nodes of a release that knows no logs look at the version alone.
                        bump_version(txn).await?;
                    }
                    let mut log = read_log(txn, &STATISTICS_LOG_KEY).await?;
                    let from = log.last();
                    log.add(from, from + 1, found.iter().map(|table| (Kind::Statistics.letter(), table.table)));
                    txn.put(STATISTICS_LOG_KEY.clone(), encode(&log)?, Expect::AsRead)?;
                    Ok(from + 1)
                })
            })
            .await?;
        self.learn(&learned, version - 1, version);
        Ok(())
    }

    /// Takes statistics into the newest catalog: those with which the log went from one version to another.
    fn learn(&self, found: &[TableStatistics], from: u64, to: u64) {
        let mut added = self.added_rows.lock();
        let mut cache = self.cache.write();
        let mut snapshot = (*cache.newest).clone();
        for table in found {
            added.remove(&table.table);
            snapshot.learn(table);
        }
        // With a gap, the rest is still to be read.
        if snapshot.stored.statistics == from {
            snapshot.stored.statistics = to;
        }
        snapshot.version = next_version();
        cache.newest = Arc::new(snapshot);
    }

    /// Reads what ANALYZE has found out on other gateways, from the nearest replica: a few seconds old is new enough.
    pub async fn follow_statistics(&self) -> Result<()> {
        let latest = self.latest();
        if latest.stored.version == 0 {
            return Ok(());
        }
        let as_of = Some(self.kv.follower_read_timestamp());
        let mut txn = self.kv.begin(TxnOptions { read_only: true, as_of, ..TxnOptions::default() });
        let outcome = self.new_statistics(txn.as_mut(), latest.stored.statistics).await;
        txn.rollback().await;
        if let Some((found, to)) = outcome? {
            self.learn(&found, latest.stored.statistics, to);
        }
        Ok(())
    }

    async fn new_statistics(&self, txn: &mut Txn, seen: u64) -> Result<Option<(Vec<TableStatistics>, u64)>> {
        let log = read_log(txn, &STATISTICS_LOG_KEY).await?;
        if log.last() <= seen {
            return Ok(None);
        }
        let Some(tables) = log.between(seen, log.last()) else {
            return Ok(Some((load_statistics(txn).await?, log.last())));
        };
        let mut found = vec![];
        for (_, table) in tables {
            let rows = read(txn, statistics_key(table)).await?;
            let columns = read(txn, column_statistics_key(table)).await?;
            if let (Some(rows), Some(columns)) = (rows, columns) {
                let mut of_table = TableStatistics { table, rows: decode("statistics", &rows)?, ..TableStatistics::default() };
                of_table.read_columns(&columns)?;
                found.push(of_table);
            }
        }
        Ok(Some((found, log.last())))
    }
}

/// Raises the version within `txn`.
pub(super) async fn bump_version(txn: &mut Txn) -> Result<()> {
    let version: u64 = match read(txn, VERSION_KEY.clone()).await? {
        Some(bytes) => decode("catalog version", &bytes)?,
        None => 0,
    };
    Ok(txn.put(VERSION_KEY.clone(), encode(&(version + 1))?, Expect::AsRead)?)
}

impl CatalogSnapshot {
    /// Takes in what ANALYZE found out about a table.
    pub(super) fn learn(&mut self, found: &TableStatistics) {
        let bytes = encode(&(found.rows, &found.columns, &found.detail[..])).unwrap_or_default();
        self.stored.analyzed.insert(found.table, Fingerprint::of(Some(&bytes)));
        self.stored.grown.remove(&found.table);
        self.row_counts.insert(found.table, found.rows);
        self.column_statistics.insert(found.table, found.columns.clone());
        self.details.insert(found.table, StoredDetail::new(found.detail.clone()));
    }

    /// What is known of statistics, from another snapshot.
    pub(super) fn take_statistics(&mut self, from: &CatalogSnapshot) {
        self.row_counts = from.row_counts.clone();
        self.column_statistics = from.column_statistics.clone();
        self.details = from.details.clone();
        self.stored.analyzed = from.stored.analyzed.clone();
        self.stored.statistics = from.stored.statistics;
    }
}

/// All statistics that are stored.
pub(super) async fn load_statistics(txn: &mut dyn KvRead) -> Result<Vec<TableStatistics>> {
    let mut found: BTreeMap<Oid, TableStatistics> = BTreeMap::new();
    each_row(txn, b"s", |key, value| {
        let Some(table) = oid_at_end(key) else { return Ok(()) };
        found.insert(table, TableStatistics { table, rows: decode("statistics", value)?, ..TableStatistics::default() });
        Ok(())
    })
    .await?;
    each_row(txn, b"t", |key, value| {
        if let Some(statistics) = oid_at_end(key).and_then(|table| found.get_mut(&table)) {
            statistics.read_columns(value)?;
        }
        Ok(())
    })
    .await?;
    Ok(found.into_values().collect())
}

impl CatalogSnapshot {
    /// What ANALYZE has found out about a column.
    pub fn known_of(&self, table: Oid, column: u32) -> Option<Known<'_>> {
        let numbers = *self.usable_column_statistics(table)?.get(&column)?;
        let rows = self.row_counts.get(&table).map_or(0.0, |rows| *rows as f64).max(1.0);
        let distribution = self.details.get(&table).and_then(|detail| detail.get().columns.get(&column));
        Some(Known { rows, numbers, distribution })
    }
}
