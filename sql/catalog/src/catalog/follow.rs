//! How a gateway comes by the catalog: it reads everything once, and then what changes.
//!
//! ```text
//!   transaction looks at the version      known here: nothing is read     ─ current
//!     └ one that the gateway has          in its cache                    ─ catch_up
//!     └ a later one                       the objects named by the log    ─ follow
//!     └ one that the log does not reach   everything                      ─ load
//! ```
//! One session reads for all that find the same change. A few older catalogs stay at hand: transactions that began before a change, and reads in the past, see
//! theirs.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::{Timestamp, heavy};
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Get, Got, Locking, ReadOptions, Scan, TxnOptions};
use meridian_txn::{KvRead, Txn};

use super::descriptor::Oid;
use super::locality::lags::{LAGS_CHANGED, LAGS_KEY, Lags};
use super::log::{ChangeLog, Changed};
use super::objects::Kind;
use super::snapshot::{CatalogSnapshot, next_version};
use super::statistics::{STATISTICS_LOG_KEY, load_statistics};
use super::store::{CatalogStore, LOG_KEY, VERSION_KEY, catalog_key, decode, descriptor_key, read};
use crate::error::{Result, SqlError, SqlState};

/// Catalogs kept beside the newest.
const SNAPSHOTS_KEPT: usize = 16;
/// Descriptors read in one request by who follows the catalog.
const FOLLOWED_AT_ONCE: usize = 1024;

/// The catalogs that a gateway has at hand.
#[derive(Debug, Default)]
pub(super) struct Cache {
    /// The newest.
    pub newest: Arc<CatalogSnapshot>,
    /// Older ones, for transactions in the past and for those that began before the last change.
    older: VecDeque<Arc<CatalogSnapshot>>,
}

impl Cache {
    fn find(&self, version: u64) -> Option<Arc<CatalogSnapshot>> {
        let all = std::iter::once(&self.newest).chain(&self.older);
        all.filter(|_| version > 0).find(|snapshot| snapshot.stored.version == version).cloned()
    }

    /// The last one that is no newer than `version`.
    fn before(&self, version: u64) -> Option<Arc<CatalogSnapshot>> {
        let all = std::iter::once(&self.newest).chain(&self.older);
        all.filter(|snapshot| (1..=version).contains(&snapshot.stored.version)).max_by_key(|snapshot| snapshot.stored.version).cloned()
    }

    /// Takes a snapshot in. What is known of statistics stays known.
    fn keep(&mut self, mut snapshot: CatalogSnapshot) -> Arc<CatalogSnapshot> {
        if let Some(found) = self.find(snapshot.stored.version) {
            return found;
        }
        if self.newest.stored.statistics > snapshot.stored.statistics {
            snapshot.take_statistics(&self.newest);
        }
        if self.newest.stored.statistics >= snapshot.stored.statistics {
            snapshot.take_growth(&self.newest);
        }
        let snapshot = Arc::new(snapshot);
        let newer = snapshot.stored.version > self.newest.stored.version;
        let older = if newer { std::mem::replace(&mut self.newest, snapshot.clone()) } else { snapshot.clone() };
        self.older.push_front(older);
        self.older.truncate(SNAPSHOTS_KEPT);
        snapshot
    }
}

impl CatalogStore {
    /// The catalog as `txn` sees it. Looks at one key when the gateway has it, reads what changed when it has an earlier one. The transaction depends on none of
    /// these reads: see [`CatalogSnapshot::known`].
    pub async fn snapshot(&self, txn: &mut Txn) -> Result<Arc<CatalogSnapshot>> {
        if let Some(current) = self.current(txn) {
            return Ok(current);
        }
        self.catch_up(&mut txn.reader(ReadOptions::UNVALIDATED)).await
    }

    async fn catch_up(&self, txn: &mut dyn KvRead) -> Result<Arc<CatalogSnapshot>> {
        let (version, log) = read_version(txn, None).await?;
        if let Some(found) = self.cache.read().find(version) {
            return Ok(found);
        }
        let _alone = self.following.lock().await;
        if let Some(found) = self.cache.read().find(version) {
            return Ok(found);
        }
        let before = self.cache.read().before(version);
        let changed = before.and_then(|before| Some((log.between(before.stored.version, version)?, before)));
        let mut snapshot = match changed {
            Some((objects, before)) => follow(txn, &before, objects).await?,
            None => {
                let _stay = heavy::stay().await;
                CatalogSnapshot { forms: self.kv.version(), ..load(txn).await? }
            }
        };
        snapshot.version = next_version();
        snapshot.stored.is_version(version, log.names_kept);
        Ok(self.cache.write().keep(snapshot))
    }

    /// The same without waiting for anything: this node knows the version, and it is one at hand.
    pub fn current(&self, txn: &mut Txn) -> Option<Arc<CatalogSnapshot>> {
        let known = self.kv.watched_at(txn.read_timestamp()).or_else(|| txn.reader(ReadOptions::UNVALIDATED).get_cached(&VERSION_KEY));
        self.at_hand(&known?)
    }

    pub(super) fn at_hand(&self, version: &[u8]) -> Option<Arc<CatalogSnapshot>> {
        let version: u64 = decode("catalog version", version).ok()?;
        let cache = self.cache.read();
        if cache.newest.stored.version == version { Some(cache.newest.clone()) } else { cache.find(version) }
    }

    /// The catalog at `at`, if this gateway's lease covers that timestamp and the catalog is at hand.
    pub fn cached_at(&self, at: Timestamp) -> Option<Arc<CatalogSnapshot>> {
        self.at_hand(&self.kv.watched_at(at)?)
    }

    /// The catalog as it is now, read in a transaction of its own.
    pub async fn present(&self) -> Result<Arc<CatalogSnapshot>> {
        let mut txn = self.kv.begin(TxnOptions { read_only: true, ..TxnOptions::default() });
        let catalog = self.snapshot(txn.as_mut()).await;
        txn.rollback().await;
        catalog
    }

    /// The catalog at `at`, read in a transaction of its own.
    pub async fn snapshot_at(&self, at: Timestamp) -> Result<Arc<CatalogSnapshot>> {
        loop {
            // A snapshot that has moved to a row of a GLOBAL table is ahead of the clock.
            while self.kv.now() < at {
                tokio::time::sleep(at.since(self.kv.now())).await;
            }
            let mut txn = self.kv.begin(TxnOptions { read_only: true, as_of: Some(at), ..TxnOptions::default() });
            match self.snapshot(txn.as_mut()).await {
                // The clock's upper bound has fallen below `at` again, since its error has become smaller.
                Err(_) if self.kv.now() < at => txn.rollback().await,
                Err(error) => return Err(error),
                Ok(snapshot) => return Ok(txn.commit().await.map(|_| snapshot)?),
            }
        }
    }

    /// Reads each new version of the catalog as soon as this gateway learns of it, so that statements find it at hand. Runs for as long as the node does.
    pub async fn prefetch(&self) {
        let mut changes = self.kv.watch(VERSION_KEY.clone());
        // The first look starts the gateway's lease.
        self.cached_at(self.kv.now());
        while changes.changed().await.is_ok() {
            if let Err(error) = self.snapshot_at(self.kv.now()).await {
                tracing::debug!(%error, "a new version of the catalog is left to the next statement");
            }
            if self.latest().databases.values().any(|database| database.regions.is_some())
                && self.kv.node_count() > 1
                && let Err(error) = self.reserve_oids_ahead().await
            {
                tracing::debug!(%error, "the next schema change reserves its OIDs itself");
            }
        }
    }

    /// The newest catalog that this gateway has seen, for displays that need no consistency (metrics, messages).
    pub fn latest(&self) -> Arc<CatalogSnapshot> {
        self.cache.read().newest.clone()
    }

    /// Takes in what a transaction of this gateway has just committed.
    pub fn adopt(&self, committed: CatalogSnapshot) {
        self.cache.write().keep(committed);
    }
}

/// A log; empty if there is none.
pub(super) async fn read_log(txn: &mut dyn KvRead, key: &Key) -> Result<ChangeLog> {
    decode_log(read(txn, key.clone()).await?.as_ref())
}

fn decode_log(row: Option<&Bytes>) -> Result<ChangeLog> {
    row.map_or_else(|| Ok(ChangeLog::default()), |bytes| decode("log of the catalog", bytes))
}

/// Version and log of the catalog: as of the transaction's snapshot, or the newest, locked.
pub(super) async fn read_version(txn: &mut dyn KvRead, lock: Option<Locking>) -> Result<(u64, ChangeLog)> {
    let get = |key: &Key| Get { key: key.clone(), columns: Columns::All, lock };
    match &txn.get(vec![get(&VERSION_KEY), get(&LOG_KEY)]).await?[..] {
        [Got::Value(Some(version)), Got::Value(log)] => Ok((decode("catalog version", version)?, decode_log(log.as_ref())?)),
        _ => Err(SqlError::new(SqlState::CANNOT_CONNECT_NOW, "the cluster has not been initialised")),
    }
}

/// Calls `take` with every row whose key begins with `tail`.
pub(super) async fn each_row(txn: &mut dyn KvRead, tail: &[u8], mut take: impl FnMut(&Key, &Bytes) -> Result<()>) -> Result<()> {
    let mut span = Some(Span::prefix(catalog_key(tail)));
    while let Some(rest) = span {
        let scan = Scan {
            span: rest,
            direction: Direction::Forward,
            columns: Columns::All,
            limit_rows: 0,
            limit_bytes: 0,
            program: None,
            lock: None,
        };
        let page = txn.scan(scan).await?;
        page.rows.iter().try_for_each(|(key, value)| take(key, value))?;
        span = page.resume;
    }
    Ok(())
}

/// The OID that a key ends with.
pub(super) fn oid_at_end(key: &Key) -> Option<Oid> {
    let at = key.len().checked_sub(4)?;
    key[at..].try_into().ok().map(u32::from_be_bytes)
}

/// The whole catalog.
async fn load(txn: &mut dyn KvRead) -> Result<CatalogSnapshot> {
    let mut snapshot = CatalogSnapshot::default();
    each_row(txn, b"d", |_, value| snapshot.insert_stored(value)).await?;
    for table in load_statistics(txn).await? {
        snapshot.learn(&table);
    }
    let get = |key: &Key| Get { key: key.clone(), columns: Columns::All, lock: None };
    let [Got::Value(log), Got::Value(lags)] = &txn.get(vec![get(&STATISTICS_LOG_KEY), get(&LAGS_KEY)]).await?[..] else {
        return Err(SqlError::internal("a read without a lock was skipped"));
    };
    snapshot.stored.statistics = decode_log(log.as_ref())?.last();
    snapshot.stored.lags = Arc::new(Lags::decode(lags.as_ref())?);
    Ok(snapshot)
}

/// A later catalog than `before`, in which only `objects` are others.
async fn follow(txn: &mut dyn KvRead, before: &CatalogSnapshot, objects: BTreeSet<Changed>) -> Result<CatalogSnapshot> {
    let mut snapshot = before.clone();
    if objects.contains(&LAGS_CHANGED) {
        snapshot.stored.lags = Arc::new(Lags::read(txn).await?);
    }
    let objects: Vec<(Kind, Oid)> = objects.into_iter().filter_map(|(letter, oid)| Some((Kind::of_letter(letter)?, oid))).collect();
    for some in objects.chunks(FOLLOWED_AT_ONCE) {
        let gets = some.iter().map(|(kind, oid)| Get { key: descriptor_key(*kind, *oid), columns: Columns::All, lock: None }).collect();
        let found = txn.get(gets).await?;
        // All that is old goes first: names change hands.
        some.iter().for_each(|(kind, oid)| snapshot.remove(*kind, *oid));
        for got in found {
            if let Got::Value(Some(bytes)) = got {
                snapshot.insert_stored(&bytes)?;
            }
        }
        for (kind, oid) in some {
            if *kind == Kind::Relation && !snapshot.relations.contains_key(oid) {
                snapshot.remove(Kind::Statistics, *oid);
            }
        }
    }
    Ok(snapshot)
}

#[cfg(test)]
mod tests {
    use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
    use meridian_storage::Version;
    use meridian_storage::memory::MemoryEngine;
    use meridian_txn::Kv;
    use meridian_txn::api::{Expect, LockWait};
    use meridian_txn::solo;
    use rand::Rng as _;

    use super::*;
    use crate::catalog::changes::CatalogChanges;
    use crate::catalog::descriptor::*;
    use crate::catalog::statistics::{TableStatistics, bump_version};
    use crate::catalog::store::Descriptor;

    fn kv() -> Arc<Kv> {
        let physical = Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000));
        solo::start(Arc::new(MemoryEngine::new()), Clock::new(physical).unwrap(), &Entropy::seeded(7), TaskGroup::new())
    }

    fn schema(id: Oid, name: &str) -> Descriptor {
        Descriptor::Schema(SchemaDescriptor {
            id,
            database: DEFAULT_DATABASE_OID,
            name: name.into(),
            owner: ROOT_ROLE_OID,
            comment: None,
            ..SchemaDescriptor::default()
        })
    }

    async fn now(store: &CatalogStore) -> Arc<CatalogSnapshot> {
        let mut txn = store.kv().begin(TxnOptions::default());
        store.snapshot(txn.as_mut()).await.unwrap()
    }

    async fn change(store: &CatalogStore, work: impl FnOnce(&mut CatalogChanges)) {
        let mut txn = store.kv().begin(TxnOptions::default());
        let mut changes = CatalogChanges::new(&store.snapshot(txn.as_mut()).await.unwrap());
        work(&mut changes);
        changes.flush(txn.as_mut()).await.unwrap();
        let committed = changes.seal(txn.as_mut(), LockWait::Block(None)).await.unwrap();
        txn.commit().await.unwrap();
        committed.into_iter().for_each(|catalog| store.adopt(catalog));
    }

    /// Everything that a snapshot says, but for its number.
    fn content(snapshot: &CatalogSnapshot) -> String {
        let stored = (&snapshot.stored.fingerprints, &snapshot.stored.analyzed, snapshot.stored.version, snapshot.stored.names_kept);
        format!(
            "{:?} {:?} {:?} {:?} {:?} {:?} {:?} {stored:?}",
            snapshot.databases,
            snapshot.schemas,
            snapshot.relations,
            snapshot.roles,
            snapshot.comments,
            snapshot.by_name,
            snapshot.row_counts
        )
    }

    /// Three gateways change the catalog at random. Whoever follows has what reading everything gives.
    #[tokio::test(start_paused = true)]
    async fn following_is_the_same_as_reading_everything() {
        let kv = kv();
        let gateways: Vec<CatalogStore> = (0..3).map(|_| CatalogStore::new(kv.clone())).collect();
        gateways[0].bootstrap().await.unwrap();
        let mut rng = Entropy::seeded(3).rng();
        for _ in 0..300 {
            let gateway = &gateways[rng.random_range(0..3)];
            let (id, name) = (20_000 + rng.random_range(0..9), rng.random_range(0..9));
            let taken = now(gateway).await.schema_named(DEFAULT_DATABASE_OID, &format!("s{name}"));
            match rng.random_range(0..4) {
                0 => change(gateway, |changes| changes.drop_schema(id)).await,
                1 if taken.is_none() => change(gateway, |changes| changes.put(schema(id, &format!("s{name}")))).await,
                2 => {
                    let found = TableStatistics { table: id, rows: name, ..TableStatistics::default() };
                    gateway.set_statistics(&[found]).await.unwrap();
                    for other in &gateways {
                        tokio::time::sleep(std::time::Duration::from_secs(10)).await;
                        other.follow_statistics().await.unwrap();
                    }
                }
                _ => {}
            }
            let fresh = CatalogStore::new(kv.clone());
            assert_eq!(content(&*now(&gateways[rng.random_range(0..3)]).await), content(&*now(&fresh).await));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_of_lags_is_followed_and_changes_no_descriptor() {
        let kv = kv();
        let store = CatalogStore::new(kv.clone());
        store.bootstrap().await.unwrap();
        let before = now(&store).await;
        let millis = std::time::Duration::from_millis;
        for (reader, lag) in [("eu", 60), ("ap", 9000)] {
            store.set_lags(&[(("us".to_owned(), reader.to_owned()), millis(lag))].into()).await.unwrap();
        }
        for after in [now(&store).await, now(&CatalogStore::new(kv.clone())).await] {
            assert_eq!(["eu", "ap", "sa"].map(|reader| after.lags().between("us", reader)), [millis(60), kv.lead_max(), millis(0)]);
            assert_eq!(after.stored.fingerprints, before.stored.fingerprints);
        }
    }

    /// A node of the release before writes a descriptor and raises the version, and knows of no log.
    #[tokio::test(start_paused = true)]
    async fn what_older_nodes_write_is_seen() {
        let kv = kv();
        let store = CatalogStore::new(kv.clone());
        store.bootstrap().await.unwrap();
        change(&store, |changes| changes.put(schema(20_000, "ours"))).await;
        assert!(now(&store).await.schema_named(DEFAULT_DATABASE_OID, "ours").is_some());
        let theirs = schema(20_001, "theirs");
        let mut txn = kv.begin(TxnOptions::default());
        txn.put(theirs.key(), theirs.to_stored(Version::OLDEST).unwrap(), Expect::AsRead).unwrap();
        bump_version(txn.as_mut()).await.unwrap();
        txn.commit().await.unwrap();
        assert!(now(&store).await.schema_named(DEFAULT_DATABASE_OID, "theirs").is_some());
        change(&store, |changes| changes.put(schema(20_002, "next"))).await;
        let other = CatalogStore::new(kv.clone());
        assert_eq!(content(&*now(&store).await), content(&*now(&other).await));
    }

    /// A transaction that began before a change goes on with its own catalog, without reading it again.
    #[tokio::test(start_paused = true)]
    async fn earlier_transactions_keep_their_catalog() {
        let store = CatalogStore::new(kv());
        store.bootstrap().await.unwrap();
        let before = now(&store).await;
        let mut txn = store.kv().begin(TxnOptions::default());
        change(&store, |changes| changes.put(schema(20_000, "new"))).await;
        assert!(Arc::ptr_eq(&store.snapshot(txn.as_mut()).await.unwrap(), &before));
        assert!(now(&store).await.schema_named(DEFAULT_DATABASE_OID, "new").is_some());
    }
}
