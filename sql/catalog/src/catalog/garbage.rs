//! Deleting rows that nobody refers to any more.
//!
//! DROP TABLE, TRUNCATE, DROP INDEX and rewrites only take rows out of the catalog's sight, and leave a note beside the descriptors:
//!
//! ```text
//!   CATALOG ‖ 'g' ‖ be32 storage id                     every row of a table
//!   CATALOG ‖ 'g' ‖ be32 storage id ‖ be32 index id     every entry of one index
//!   … ‖ be32 index id ‖ be32 number                     those of one partition
//! ```
//!
//! The value of a note names the buckets of a co-located table, and is empty otherwise.
//!
//! A job checks the notes periodically. Once no transaction can read at a time before a note was written, the job removes all keys under its prefix,
//! with one range deletion for each range, and then the note. Until then the rows cost nothing but their place on the disk.
//!
//! **Why it is safe.** Storage and index ids are never given out twice, so nothing new can come to live under a noted prefix. A transaction that read the
//! older catalog still sees the rows: it reads at an older timestamp, and versions stay until the GC TTL has passed and no open transaction needs
//! them. One that would write there relies on the descriptor that said so, and cannot commit after the DROP.
//! **Why it is idempotent.** What is empty may be emptied again, and the note outlives the rows: a crash anywhere leaves work that is done again.

use std::collections::{BTreeMap, BTreeSet, btree_map};
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::span_config::span_config_key;
use meridian_txn::api::{Columns, Get, Got, Scan};
use meridian_txn::forget_borders;

use super::colocation::{self, Buckets};
use super::descriptor::Oid;
use super::keys::{index_prefix, partition_prefix, table_prefix};
use super::locality::{Placing, forget_area};
use super::replication::log;
use super::store::{CatalogStore, garbage_key, garbage_prefix};
use crate::error::Result;

/// The pause between two collections. A full disk takes no writes until the rows are removed.
pub const COLLECT_EVERY: Duration = Duration::from_secs(10);

/// What is to be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Garbage {
    /// A table's storage.
    pub storage: Oid,
    /// One of its indexes; `None`: all.
    pub index: Option<u32>,
    /// One partition of that index; `None`: all.
    pub partition: Option<i32>,
}

impl Garbage {
    /// The note's key tail after `'g'`.
    pub fn note(&self) -> Vec<u8> {
        let mut tail = self.storage.to_be_bytes().to_vec();
        tail.extend(self.index.iter().flat_map(|i| i.to_be_bytes()));
        tail.extend(self.partition.iter().flat_map(|n| n.to_be_bytes()));
        tail
    }

    pub(super) fn of_note(key: &[u8], prefix: usize) -> Option<Self> {
        let tail = key.get(prefix..)?;
        let word = |at: usize| tail.get(at..at + 4).and_then(|b| b.try_into().ok()).map(u32::from_be_bytes);
        Some(Garbage { storage: word(0)?, index: word(4), partition: word(8).map(u32::cast_signed) })
    }

    pub(super) fn span(&self) -> Span {
        Span::prefix(Key::from(match (self.index, self.partition) {
            (Some(index), Some(number)) => partition_prefix(self.storage, index, number),
            (Some(index), None) => index_prefix(self.storage, index),
            (None, _) => table_prefix(self.storage),
        }))
    }

    /// [`Garbage::span`], and the same keys in each bucket.
    fn spans(&self, buckets: Option<Buckets>) -> Vec<Span> {
        let ordinary = self.span();
        let in_buckets = buckets.map(|buckets| buckets.spans(&ordinary.start)).unwrap_or_default();
        [ordinary].into_iter().chain(in_buckets).collect()
    }
}

/// Whether there is any note.
pub async fn exists(store: &CatalogStore) -> Result<bool> {
    let page = store.internal(|txn| Box::pin(async move { Ok(txn.scan(scan(Span::prefix(garbage_prefix()), 1)).await?) })).await?;
    Ok(!page.rows.is_empty() || page.resume.is_some())
}

/// What one node knows of the notes: when each was written.
#[derive(Debug, Default)]
pub struct Collector {
    seen: BTreeMap<Garbage, Timestamp>,
    /// Their rows are gone, and their placement is still needed.
    emptied: BTreeSet<Garbage>,
}

impl Collector {
    /// Works off the notes that are old enough. Answers how many.
    pub async fn collect(&mut self, store: &CatalogStore) -> Result<u64> {
        let mut notes = notes(store).await?;
        self.seen.retain(|garbage, _| notes.contains_key(garbage));
        self.emptied.retain(|garbage| notes.contains_key(garbage));
        let mut cleared = 0;
        for (garbage, buckets) in notes.clone() {
            let since = match self.seen.entry(garbage) {
                btree_map::Entry::Occupied(known) => *known.get(),
                btree_map::Entry::Vacant(new) => *new.insert(written_at(store, garbage).await?),
            };
            if !self.emptied.contains(&garbage) && !clear(store, garbage.spans(buckets), since).await? {
                continue;
            }
            if needs_placement(store, garbage, buckets.is_some(), since).await? {
                self.emptied.insert(garbage);
                continue;
            }
            notes.remove(&garbage);
            let is_unused = |database: &Oid| {
                !store.latest().databases.contains_key(database) && notes.values().flatten().all(|other| other.database != *database)
            };
            forget(store, garbage, buckets, buckets.map(|buckets| buckets.database).filter(is_unused)).await?;
            self.seen.remove(&garbage);
            cleared += 1;
        }
        Ok(cleared)
    }

    /// The notes that the last collection has left.
    pub fn waiting(&self) -> u64 {
        self.seen.len() as u64
    }
}

/// `false`: an older reader may still read there.
async fn clear(store: &CatalogStore, spans: Vec<Span>, since: Timestamp) -> Result<bool> {
    for span in spans {
        if !store.kv().clear(span, since).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether the note's ranges have a placement, and may still hold changes for a slot. Those must stay in their region like the rows.
async fn needs_placement(store: &CatalogStore, garbage: Garbage, is_colocated: bool, since: Timestamp) -> Result<bool> {
    store
        .internal(move |txn| {
            Box::pin(async move {
                let placements = Span::prefix(span_config_key(&table_prefix(garbage.storage)));
                Ok(log::keeps_changes_before(txn, since).await? && (is_colocated || !txn.scan(scan(placements, 1)).await?.rows.is_empty()))
            })
        })
        .await
}

/// Deletes a note with the borders and the placement of its rows. `dropped`: a database whose buckets are now empty for good.
async fn forget(store: &CatalogStore, garbage: Garbage, buckets: Option<Buckets>, dropped: Option<Oid>) -> Result<()> {
    store
        .internal(move |txn| {
            Box::pin(async move {
                for span in garbage.spans(buckets) {
                    forget_borders(txn, &span).await?;
                }
                if garbage.partition.is_none() {
                    Placing::forget(garbage.storage, garbage.index, txn).await?;
                }
                if let Some(database) = dropped {
                    forget_borders(txn, &Span::prefix(colocation::area(database))).await?;
                    forget_area(database, txn).await?;
                }
                Ok(txn.delete(garbage_key(garbage))?)
            })
        })
        .await
}

/// When a note was written; the present if that is not known.
async fn written_at(store: &CatalogStore, garbage: Garbage) -> Result<Timestamp> {
    store
        .internal(move |txn| {
            Box::pin(async move {
                let got = txn.get(vec![Get { key: garbage_key(garbage), columns: Columns::Existence, lock: None }]).await?;
                let is_known = matches!(got[..], [Got::Value(Some(_))]) && txn.status().newest_seen() > Timestamp::ZERO;
                Ok(if is_known { txn.status().newest_seen() } else { txn.read_timestamp() })
            })
        })
        .await
}

/// The notes there are.
async fn notes(store: &CatalogStore) -> Result<BTreeMap<Garbage, Option<Buckets>>> {
    let prefix = garbage_prefix();
    store
        .internal(move |txn| {
            let prefix = prefix.clone();
            Box::pin(async move {
                let length = prefix.len();
                let (mut notes, mut rest) = (BTreeMap::new(), Some(Span::prefix(prefix)));
                while let Some(span) = rest {
                    let page = txn.scan(scan(span, 0)).await?;
                    notes
                        .extend(page.rows.iter().filter_map(|(key, value)| Some((Garbage::of_note(key, length)?, Buckets::decode(value)))));
                    rest = page.resume;
                }
                Ok(notes)
            })
        })
        .await
}

fn scan(span: Span, limit_rows: u64) -> Scan {
    Scan { span, direction: Direction::Forward, columns: Columns::All, limit_rows, limit_bytes: 0, program: None, lock: None }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
    use meridian_storage::memory::MemoryEngine;

    use meridian_txn::api::Expect;
    use meridian_txn::{Config, solo};

    use super::*;

    const TTL: Duration = Duration::from_secs(20);

    async fn write(store: &CatalogStore, keys: Vec<Vec<u8>>) {
        store
            .internal(move |txn| {
                let keys = keys.clone();
                Box::pin(async move {
                    for key in keys {
                        txn.put(key.into(), Bytes::from_static(b"row"), Expect::AsRead)?;
                    }
                    Ok(())
                })
            })
            .await
            .unwrap();
    }

    async fn count(store: &CatalogStore, prefix: Vec<u8>) -> usize {
        store
            .internal(move |txn| {
                let prefix = prefix.clone();
                Box::pin(async move { Ok(txn.scan(scan(Span::prefix(Key::from(prefix)), 0)).await?.rows.len()) })
            })
            .await
            .unwrap()
    }

    fn row(storage: Oid, index: u32, n: u32) -> Vec<u8> {
        let mut key = index_prefix(storage, index);
        key.extend(n.to_be_bytes());
        key
    }

    fn noted(garbage: Garbage) -> Vec<u8> {
        let mut key = garbage_prefix().to_vec();
        key.extend(garbage.note());
        key
    }

    #[tokio::test(start_paused = true)]
    async fn noted_rows_go_and_nothing_else() {
        let store = fixture();
        let mut collector = Collector::default();
        let table: Vec<_> = (0..1300).map(|n| row(200, 1, n)).collect();
        write(&store, table).await;
        write(&store, (0..10).flat_map(|n| [row(201, 1, n), row(201, 2, n), row(202, 1, n)]).collect()).await;
        write(
            &store,
            vec![
                noted(Garbage { storage: 200, index: None, partition: None }),
                noted(Garbage { storage: 201, index: Some(2), partition: None }),
            ],
        )
        .await;
        let many = 300..400;
        write(&store, many.map(|storage| noted(Garbage { storage, index: None, partition: None })).collect()).await;
        // Somebody may still read them.
        assert_eq!(collector.collect(&store).await.unwrap(), 0);
        assert_eq!(count(&store, table_prefix(200)).await, 1300);
        tokio::time::sleep(2 * TTL).await;
        // A node that has restarted does not wait again.
        let mut collector = Collector::default();
        assert_eq!(collector.collect(&store).await.unwrap(), 102);
        assert_eq!(count(&store, table_prefix(200)).await, 0);
        assert_eq!(count(&store, index_prefix(201, 1)).await, 10);
        assert_eq!(count(&store, index_prefix(201, 2)).await, 0);
        assert_eq!(count(&store, table_prefix(202)).await, 10);
        // The notes are gone: there is nothing to do a second time.
        assert_eq!(count(&store, garbage_prefix().to_vec()).await, 0);
        assert_eq!(collector.collect(&store).await.unwrap(), 0);
    }

    fn fixture() -> CatalogStore {
        let physical = Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000));
        let clock = Clock::new(physical).unwrap();
        let config = Config { gc_ttl: TTL, gc_period: Duration::from_secs(1), ..Config::default() };
        let (node, _) = solo::start_with_host(Arc::new(MemoryEngine::new()), clock, &Entropy::seeded(7), TaskGroup::new(), config);
        CatalogStore::new(node)
    }
}
