//! The catalog in backups: which keys they hold, what these say about one instant, and how a restore publishes that.
//!
//! A restore writes the rows first, where no descriptor leads to them. One transaction then replaces the catalog, so clients see all of it or nothing.
//! Until then the row of the OID counter names the restore behind its number, and no session can create an object.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::key::{KEY_MAX, prefix_end};
use meridian_storage::mvcc::ExportedVersion;
use meridian_storage::{Key, Span, Version};
use meridian_txn::Txn;
use meridian_txn::api::span_config::borders::border_key;
use meridian_txn::api::span_config::span_config_rows;
use meridian_txn::api::{CountState, Expect, LockStrength, LockWait, Locking};

use super::colocation::{area, ordinary_key};
use super::descriptor::{FIRST_USER_OID, Oid, RelationDescriptor, RelationKind};
use super::follow::{each_row, oid_at_end, read_version};
use super::garbage::Garbage;
use super::keys::{CATALOG_STORAGE, SEQUENCE_STORAGE, table_prefix};
use super::log::ChangeLog;
use super::objects::Kind;
use super::snapshot::CatalogSnapshot;
use super::store::{
    CatalogStore, Descriptor, LOG_KEY, VERSION_KEY, catalog_key, decode, described_there, descriptor_key, encode, garbage_prefix, read,
};
use crate::error::{Result, SqlError, SqlState};

/// The counter of transaction IDs is stored like a sequence with this OID.
const TRANSACTION_ID_COUNTER: Oid = 1;

/// The keys of the rows and index entries of all tables.
pub fn table_span() -> Span {
    Span::new(table_prefix(SEQUENCE_STORAGE + 1), KEY_MAX)
}

/// The storage id in a key of [`table_span`].
pub fn storage_of(key: &[u8]) -> Option<Oid> {
    ordinary_key(key).get(1..)?.first_chunk().map(|id| Oid::from_be_bytes(*id))
}

/// The keys that may hold the rows and index entries of a relation. A co-located table also has keys in the buckets of its database.
pub fn storage_spans(relation: &RelationDescriptor) -> Vec<Span> {
    let Some(table) = relation.table() else { return Vec::new() };
    let buckets = table.primary.buckets.map(|buckets| area(buckets.database));
    [table_prefix(table.storage_id)].into_iter().chain(buckets).map(Span::prefix).collect()
}

/// The other keys that a backup holds: placement, the catalog and sequences. The login secret and the leases of gateways stay with their cluster.
pub fn metadata_spans() -> Vec<Span> {
    vec![
        Span::prefix(border_key(&[])),
        span_config_rows(),
        Span::new(table_prefix(CATALOG_STORAGE), catalog_key(b"k")),
        Span::new(LOG_KEY.clone(), Span::point(VERSION_KEY.clone()).end),
        Span::new(prefix_end(&VERSION_KEY), table_span().start),
    ]
}

/// The keys of counters. They are written outside of transactions, so a transaction can use a number and commit below the version that covers it.
/// A backup therefore also holds their versions above its own timestamp.
pub fn counter_spans() -> [Span; 2] {
    [Span::point(oid_counter_key()), Span::prefix(table_prefix(SEQUENCE_STORAGE))]
}

/// The keys of the notes about dropped storage.
pub fn garbage_notes() -> Span {
    Span::prefix(garbage_prefix())
}

/// The keys that one of the [`garbage_notes`] is about.
pub fn garbage_span(note: &[u8]) -> Option<Span> {
    Garbage::of_note(note, garbage_prefix().len()).map(|garbage| garbage.span())
}

fn oid_counter_key() -> Key {
    catalog_key(b"o")
}

/// The next free OID, and the name of the restore that has begun, if one has.
fn decode_oid_counter(row: &[u8]) -> Result<(Oid, &[u8])> {
    postcard::take_from_bytes(row)
        .map_err(|error| SqlError::new(SqlState::DATA_CORRUPTED, format!("stored OID counter does not decode: {error}")))
}

fn not_now(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// The next free OID, for a caller that wants to create objects.
pub(super) fn next_free_oid(row: &[u8]) -> Result<Oid> {
    match decode_oid_counter(row)? {
        (next, []) => Ok(next),
        _ => Err(not_now("the restore of this cluster is not complete")
            .hint("Wait for meridian restore, or run it again if it was interrupted.")),
    }
}

/// Collects the metadata of backups, in any order, for a restore to one instant.
#[derive(Debug)]
pub struct CatalogHistory {
    at: Timestamp,
    /// The newest version of each key at or below `at`.
    rows: BTreeMap<Key, (Timestamp, Option<Bytes>)>,
    /// The values of counters above `at`.
    later: Vec<(Key, Bytes)>,
    /// Key prefixes of dropped storage. The garbage job clears it without leaving versions, so every note up to `at` counts, also a deleted one.
    dropped: BTreeSet<Key>,
    counters: [Span; 2],
    notes: Key,
}

impl CatalogHistory {
    /// An empty history for the instant `at`.
    pub fn new(at: Timestamp) -> Self {
        CatalogHistory {
            at,
            rows: BTreeMap::new(),
            later: Vec::new(),
            dropped: BTreeSet::new(),
            counters: counter_spans(),
            notes: garbage_prefix(),
        }
    }

    /// Adds a version of a key in [`metadata_spans`].
    pub fn add(&mut self, version: &ExportedVersion) {
        // Copies do not keep the memory of a whole file.
        let (key, value) = (Key::copy_from_slice(&version.key), version.value.as_deref().map(Bytes::copy_from_slice));
        if version.ts > self.at {
            let is_counter = self.counters.iter().any(|span| span.contains(&key));
            return self.later.extend(value.filter(|_| is_counter).map(|value| (key, value)));
        }
        if key.starts_with(&self.notes) {
            self.dropped.extend(Garbage::of_note(&key, self.notes.len()).map(|garbage| garbage.span().start));
        }
        if self.rows.get(&key).is_none_or(|(ts, _)| *ts < version.ts) {
            self.rows.insert(key, (version.ts, value));
        }
    }

    /// The metadata at the instant. Counters stand at their furthest known value, and temporary tables are left out.
    pub fn finish(self) -> Result<CatalogImage> {
        let CatalogHistory { rows, later, mut dropped, .. } = self;
        let mut rows: BTreeMap<Key, Bytes> = rows.into_iter().filter_map(|(key, (_, value))| Some((key, value?))).collect();
        let temporary = catalog_key(b"e");
        dropped.extend(rows.keys().filter(|key| key.starts_with(&temporary)).filter_map(oid_at_end).map(|id| Key::from(table_prefix(id))));
        rows.retain(|key, _| !key.starts_with(&temporary));
        let (Some(counter), true) = (rows.get(&oid_counter_key()), rows.contains_key(&*VERSION_KEY)) else {
            return Err(SqlError::new(SqlState::DATA_CORRUPTED, "the backup has no catalog"));
        };
        let (mut next_oid, []) = decode_oid_counter(counter)? else {
            return Err(not_now("at that time the cluster was itself being restored"));
        };
        for (key, value) in later {
            if key == oid_counter_key() {
                next_oid = next_oid.max(decode_oid_counter(&value)?.0);
            } else if is_further(&rows, &key, &value)? {
                rows.insert(key, value);
            }
        }
        rows.insert(oid_counter_key(), encode(&next_oid)?);
        let mut dropped: Vec<Key> = dropped.into_iter().collect();
        dropped.dedup_by(|inner, outer| inner.starts_with(outer));
        let catalog = rows.split_off(&Key::from(table_prefix(CATALOG_STORAGE)));
        Ok(CatalogImage { placement: rows, catalog, dropped })
    }
}

/// Whether a later state of a sequence is valid for its definition in `rows`, and beyond its state there.
fn is_further(rows: &BTreeMap<Key, Bytes>, key: &Key, later: &[u8]) -> Result<bool> {
    let Some(oid) = oid_at_end(key) else { return Ok(false) };
    let descriptor = rows.get(&descriptor_key(Kind::Relation, oid)).map(|stored| Descriptor::from_stored(stored)).transpose()?;
    let (increment, allowed) = match descriptor {
        Some(Descriptor::Relation(relation)) => match &relation.kind {
            RelationKind::Sequence(sequence) => (sequence.increment, sequence.min..=sequence.max),
            _ => return Ok(false),
        },
        None if oid == TRANSACTION_ID_COUNTER => (1, 0..=i64::MAX),
        _ => return Ok(false),
    };
    let progress = |state: CountState| (i128::from(state.last) * i128::from(increment.signum()), state.called);
    let (later, known) = (CountState::decode(later)?, rows.get(key).map(|row| CountState::decode(row)).transpose()?);
    Ok(allowed.contains(&later.last) && known.is_none_or(|known| progress(later) > progress(known)))
}

/// The metadata of a cluster at one instant.
#[derive(Debug)]
pub struct CatalogImage {
    /// The rows of span configurations and requested range borders.
    placement: BTreeMap<Key, Bytes>,
    /// The rows of the catalog and of sequences.
    catalog: BTreeMap<Key, Bytes>,
    /// Ascending key prefixes, none inside another.
    dropped: Vec<Key>,
}

impl CatalogImage {
    /// Whether a key of [`table_span`] belongs to storage that was dropped or temporary.
    pub fn is_dropped(&self, key: &[u8]) -> bool {
        let key = ordinary_key(key);
        self.dropped[..self.dropped.partition_point(|prefix| prefix[..] <= *key)].last().is_some_and(|prefix| key.starts_with(prefix))
    }

    pub(super) fn descriptors(&self) -> Result<Vec<Descriptor>> {
        self.catalog.iter().filter(|(key, _)| described_there(key).is_some()).map(|(_, row)| Descriptor::from_stored(row)).collect()
    }

    /// Its descriptors, decoded.
    pub fn snapshot(&self) -> Result<CatalogSnapshot> {
        let mut catalog = CatalogSnapshot::default();
        self.descriptors()?.into_iter().for_each(|descriptor| catalog.insert(descriptor));
        Ok(catalog)
    }

    /// Replaces a descriptor, in the forms of `version`.
    pub(super) fn replace(&mut self, descriptor: &Descriptor, version: Version) -> Result<()> {
        self.catalog.insert(descriptor.key(), descriptor.to_stored(version)?);
        Ok(())
    }

    /// A row of the catalog or of a sequence.
    pub(super) fn catalog_row(&self, key: &Key) -> Option<&Bytes> {
        self.catalog.get(key)
    }

    /// The rows that say where ranges are placed.
    pub fn placement_rows(&self) -> Vec<(Key, Bytes)> {
        self.placement.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
    }
}

impl CatalogStore {
    /// Reserves a new cluster for the restore called `name`, and writes the image's placement. Also succeeds if that same restore has begun before.
    pub async fn begin_restore(&self, name: &str, image: &CatalogImage) -> Result<()> {
        self.internal(|txn| {
            let (name, placement) = (name.to_owned(), image.placement_rows());
            Box::pin(async move {
                let row = read(txn, oid_counter_key()).await?.ok_or_else(|| not_now("the cluster has not been initialised"))?;
                match decode_oid_counter(&row)? {
                    (FIRST_USER_OID, []) => {}
                    (_, []) => {
                        let error = not_now("this cluster is not new: objects have been created in it");
                        return Err(error.hint("Restore into a cluster with empty data directories."));
                    }
                    (_, begun) if begun == name.as_bytes() => {}
                    (_, begun) => {
                        let error = not_now(format!("another restore has begun in this cluster: {}", String::from_utf8_lossy(begun)));
                        return Err(error.hint("Repeat that restore with its time as --at, or use a cluster with empty data directories."));
                    }
                }
                txn.put(oid_counter_key(), [&encode(&FIRST_USER_OID)?[..], name.as_bytes()].concat().into(), Expect::AsRead)?;
                Ok(placement.into_iter().try_for_each(|(key, value)| txn.put(key, value, Expect::AsRead))?)
            })
        })
        .await
    }

    /// Whether a restore of the whole cluster has begun, and has not ended.
    pub async fn is_being_restored(&self) -> Result<bool> {
        let row = self.internal(|txn| Box::pin(read(txn, oid_counter_key()))).await?;
        Ok(row.as_deref().map(decode_oid_counter).transpose()?.is_some_and(|(_, name)| !name.is_empty()))
    }

    /// Replaces the catalog and the sequences with the image's, which ends the restore called `name`.
    pub async fn finish_restore(&self, name: &str, image: &CatalogImage) -> Result<()> {
        self.internal(|txn| {
            let (name, rows) = (name.to_owned(), image.catalog.clone());
            Box::pin(async move {
                let row = read(txn, oid_counter_key()).await?.unwrap_or_default();
                if decode_oid_counter(&row)?.1 != name.as_bytes() {
                    return Err(not_now("another session has finished this restore"));
                }
                replace_catalog(txn, rows).await
            })
        })
        .await
    }
}

async fn replace_catalog(txn: &mut Txn, mut rows: BTreeMap<Key, Bytes>) -> Result<()> {
    let (version, _) = read_version(txn, Some(Locking { strength: LockStrength::NoKeyUpdate, wait: LockWait::Block(None) })).await?;
    let mut present = Vec::new();
    // Descriptors, names, and the marks of migrations.
    for tail in [b"d", b"n", b"M"] {
        each_row(txn, tail, |key, _| {
            present.push(key.clone());
            Ok(())
        })
        .await?;
    }
    present.into_iter().filter(|key| !rows.contains_key(key)).try_for_each(|key| txn.delete(key))?;
    // A log that does not lead to the new version makes every gateway read the whole catalog.
    let log: ChangeLog = rows.get(&*LOG_KEY).map_or_else(|| Ok(ChangeLog::default()), |row| decode("log of the catalog", row))?;
    rows.insert(LOG_KEY.clone(), encode(&ChangeLog::empty(log.names_kept))?);
    rows.insert(VERSION_KEY.clone(), encode(&(version + 1))?);
    Ok(rows.into_iter().try_for_each(|(key, value)| txn.put(key, value, Expect::AsRead))?)
}
