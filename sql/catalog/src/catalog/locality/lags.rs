//! How far in the past each region reads a database with `local_reads = regional`.
//!
//! There is one lag for each pair of a primary region and another region. All lags are one row of the catalog. A change of that row raises the catalog's
//! version, so every gateway learns of it as of a schema change (G5). It changes no descriptor, so plans and open transactions stay valid. The lags
//! describe this cluster's network, and no backup has them.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::Key;
use meridian_txn::KvRead;
use meridian_txn::api::{Expect, LockStrength, LockWait, Locking};
use serde::{Deserialize, Serialize};

use super::local_reads::LocalReads;
use crate::catalog::descriptor::Oid;
use crate::catalog::follow::read_version;
use crate::catalog::log::Changed;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::{CatalogStore, LOG_KEY, VERSION_KEY, catalog_key, decode, encode, read};
use crate::error::Result;

pub(in crate::catalog) static LAGS_KEY: LazyLock<Key> = LazyLock::new(|| catalog_key(b"kG"));
/// What the catalog's log says of a change of the lags. No kind of object has this letter.
pub(in crate::catalog) const LAGS_CHANGED: Changed = (b'@', 0);

/// A primary region, and a region that reads from it.
pub type RegionPair = (String, String);

/// The stored row: lags by primary region and by reading region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lags(BTreeMap<String, BTreeMap<String, Duration>>);

impl Lags {
    /// Zero if none is stored.
    pub fn between(&self, primary: &str, reader: &str) -> Duration {
        self.0.get(primary).and_then(|readers| readers.get(reader)).copied().unwrap_or_default()
    }

    pub(in crate::catalog) fn decode(row: Option<&Bytes>) -> Result<Lags> {
        row.map_or_else(|| Ok(Lags::default()), |bytes| decode("lags of regions", bytes))
    }

    pub(in crate::catalog) async fn read(txn: &mut dyn KvRead) -> Result<Lags> {
        Lags::decode(read(txn, LAGS_KEY.clone()).await?.as_ref())
    }
}

impl CatalogSnapshot {
    /// The lags of all pairs of regions, whether a database uses them or not.
    pub fn lags(&self) -> &Lags {
        &self.stored.lags
    }

    /// How far in the past the clients in `region` read `database`. A region without replicas of it gains nothing by a lag.
    pub fn lag(&self, database: Oid, region: &str) -> Duration {
        let database = self.databases.get(&database).filter(|database| database.local_reads == LocalReads::Regional);
        match database.and_then(|database| database.regions.as_ref()) {
            Some(regions) if !regions.restricted && regions.named(region).is_some() => self.lags().between(&regions.primary, region),
            _ => Duration::ZERO,
        }
    }
}

impl CatalogStore {
    /// RL1: the snapshot of a client in `region`. `None`: it reads the present, because it has no lag or the present catalog is not at hand.
    pub fn lagged_snapshot(&self, database: Oid, region: &str) -> Option<Timestamp> {
        let now = self.kv.now();
        let (version, since) = self.kv.watched_since(now)?;
        let lag = self.at_hand(&version)?.lag(database, region);
        let floor = if Control::CatalogFloor.is_off() { Timestamp::ZERO } else { since };
        (!lag.is_zero()).then(|| now.minus(lag).max(floor))
    }

    /// Whether this node is the leaseholder of the lags' row.
    pub fn leads_lags(&self) -> bool {
        self.kv.has_lease_of(&LAGS_KEY)
    }

    /// Stores the lags of these pairs, each at most `Kv::lead_max`. Other pairs keep theirs.
    pub async fn set_lags(&self, changes: &BTreeMap<RegionPair, Duration>) -> Result<()> {
        let longest = self.kv.lead_max();
        self.internal(|txn| {
            let changes = changes.clone();
            Box::pin(async move {
                let lock = Locking { strength: LockStrength::NoKeyUpdate, wait: LockWait::Block(None) };
                let (version, mut log) = read_version(txn, Some(lock)).await?;
                let mut lags = Lags::read(txn).await?;
                for ((primary, reader), lag) in changes {
                    lags.0.entry(primary).or_default().insert(reader, lag.min(longest));
                }
                log.add(version, version + 1, [LAGS_CHANGED]);
                txn.put(LAGS_KEY.clone(), encode(&lags)?, Expect::AsRead)?;
                txn.put(VERSION_KEY.clone(), encode(&(version + 1))?, Expect::AsRead)?;
                txn.put(LOG_KEY.clone(), encode(&log)?, Expect::AsRead)?;
                Ok(())
            })
        })
        .await
    }
}
