//! A target: the store with the backups of one cluster, the stores for rows that must stay in a region, and the keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_sql::error::{Result, SqlError, SqlState};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::file::damaged;
use super::flags::BackupFlags;
use super::keys::{self, Key, random_bytes};
use super::store::{self, Store};

/// The file with the id of the cluster that writes to a store.
const CLUSTER_FILE: &str = "CLUSTER";
/// The file that says where the regional stores are.
const REGIONS_FILE: &str = "REGIONS";
/// This file exists from the first encrypted backup on. A node without a key then refuses to write.
const ENCRYPTED_FILE: &str = "ENCRYPTED";

/// An entry of [`REGIONS_FILE`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RegionalTarget {
    url: String,
    /// A random name below the URL, so that no two targets share a regional store.
    folder: String,
}

#[derive(Debug)]
pub(super) struct Target {
    flags: Arc<BackupFlags>,
    main: Arc<dyn Store>,
    regions: BTreeMap<String, RegionalTarget>,
    /// A regional store is opened at its first use, so that a restore which does not need it works without it.
    opened: Mutex<BTreeMap<String, Arc<dyn Store>>>,
    keys: Mutex<Arc<[Key]>>,
}

fn not_now(message: String) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// `None` if the file is missing.
pub(super) fn if_present<T>(read: Result<T>) -> Result<Option<T>> {
    match read {
        Err(error) if error.code == SqlState::UNDEFINED_FILE => Ok(None),
        read => read.map(Some),
    }
}

impl Target {
    /// The target that `url` names. It need not exist.
    pub async fn open(flags: &Arc<BackupFlags>, url: &str) -> Result<Target> {
        let main: Arc<dyn Store> = store::open(flags, url).await?.into();
        let keys = Mutex::new(keys::load(flags).await?.into());
        let regions = read_regions(&*main).await?;
        Ok(Target { flags: flags.clone(), main, regions, opened: Mutex::default(), keys })
    }

    /// The store of the manifests.
    pub fn main(&self) -> &dyn Store {
        &*self.main
    }

    /// The regions that have a store, each with its URL.
    pub fn regions(&self) -> impl Iterator<Item = (&str, &str)> {
        self.regions.iter().map(|(region, target)| (region.as_str(), target.url.as_str()))
    }

    /// The store of a region, or the main one.
    pub async fn store(&self, region: Option<&str>) -> Result<Arc<dyn Store>> {
        let Some(region) = region else { return Ok(self.main.clone()) };
        if let Some(store) = self.opened.lock().get(region) {
            return Ok(store.clone());
        }
        let unknown = || not_now(format!("\"{}\" names no target for region \"{region}\"", self.main.path(REGIONS_FILE)));
        let RegionalTarget { url, folder } = self.regions.get(region).ok_or_else(unknown)?;
        let store: Arc<dyn Store> = store::open(&self.flags, &format!("{}/{folder}", url.trim_end_matches('/'))).await?.into();
        self.opened.lock().insert(region.to_owned(), store.clone());
        Ok(store)
    }

    /// The main store, and then the regional ones.
    pub async fn stores(&self) -> Result<Vec<Arc<dyn Store>>> {
        let mut stores = vec![self.main.clone()];
        for region in self.regions.keys() {
            stores.push(self.store(Some(region)).await?);
        }
        Ok(stores)
    }

    /// The keys of this node; the first one encrypts.
    pub fn keys(&self) -> Arc<[Key]> {
        self.keys.lock().clone()
    }

    pub async fn reload_keys(&self) -> Result<()> {
        let keys = keys::load(&self.flags).await?;
        *self.keys.lock() = keys.into();
        Ok(())
    }

    /// Creates the target for `cluster` unless it exists, and adds the URLs in `regional` by region. A target holds the backups of one cluster.
    pub async fn create(&mut self, cluster: &str, regional: &BTreeMap<String, String>) -> Result<()> {
        claim(&*self.main, cluster).await?;
        let known = self.regions.len();
        for (region, url) in regional {
            // The URL must be valid by itself.
            store::open(&self.flags, url).await?;
            if let Some(other) = self.regions.get(region) {
                if other.url.trim_end_matches('/') != url.trim_end_matches('/') {
                    return Err(not_now(format!("this target keeps the rows of region \"{region}\" in \"{}\"", other.url)));
                }
                continue;
            }
            if let Some((other, _)) = self.regions().find(|(_, used)| used.trim_end_matches('/') == url.trim_end_matches('/')) {
                return Err(not_now(format!("\"{url}\" cannot be in both region \"{other}\" and region \"{region}\"")));
            }
            let folder = format!("{:016x}", u64::from_le_bytes(random_bytes()?));
            self.regions.insert(region.clone(), RegionalTarget { url: url.clone(), folder });
            claim(&*self.store(Some(region)).await?, cluster).await?;
        }
        if self.regions.len() > known {
            let json = serde_json::to_vec_pretty(&self.regions).map_err(|error| SqlError::internal(error.to_string()))?;
            self.main.write(REGIONS_FILE, json).await?;
        }
        self.prepare_writing(cluster).await
    }

    /// Fails unless this node sees all stores as they were created for `cluster`, and has a key if the target needs one.
    pub async fn prepare_writing(&self, cluster: &str) -> Result<()> {
        for store in self.stores().await? {
            check_cluster(&*store, &store.read(CLUSTER_FILE).await?, cluster)?;
        }
        match (self.is_encrypted().await?, !self.keys().is_empty()) {
            (false, true) => self.main.write(ENCRYPTED_FILE, b"Only a node with a key may write here.\n".to_vec()).await,
            (true, false) => Err(self.needs_key()),
            _ => Ok(()),
        }
    }

    /// Fails if another node has named other regional stores at the same time as this one: a restore would not find what this one writes.
    pub async fn check_regions(&self) -> Result<()> {
        if self.regions.is_empty() {
            return Ok(());
        }
        let stored = read_regions(&*self.main).await?;
        if self.regions.iter().all(|(region, target)| stored.get(region) == Some(target)) {
            return Ok(());
        }
        Err(not_now(format!("\"{}\" was changed during the backup", self.main.path(REGIONS_FILE))).hint("Repeat the command."))
    }

    pub async fn is_encrypted(&self) -> Result<bool> {
        Ok(if_present(self.main.read(ENCRYPTED_FILE).await)?.is_some())
    }

    pub fn needs_key(&self) -> SqlError {
        let error = not_now(format!("the backups in \"{}\" are encrypted, and this node has no key", self.main.path("")));
        error.hint("Start it with --backup-key-file or --backup-key-command.")
    }
}

async fn read_regions(main: &dyn Store) -> Result<BTreeMap<String, RegionalTarget>> {
    let regions = if_present(main.read(REGIONS_FILE).await)?.map(|json| serde_json::from_slice(&json)).transpose();
    Ok(regions.map_err(|error| damaged(&main.path(REGIONS_FILE), error))?.unwrap_or_default())
}

async fn claim(store: &dyn Store, cluster: &str) -> Result<()> {
    store.create().await?;
    match if_present(store.read(CLUSTER_FILE).await)? {
        Some(owner) => check_cluster(store, &owner, cluster),
        None => store.write(CLUSTER_FILE, format!("{cluster}\n").into_bytes()).await,
    }
}

fn check_cluster(store: &dyn Store, owner: &[u8], cluster: &str) -> Result<()> {
    if owner.trim_ascii() == cluster.as_bytes() {
        return Ok(());
    }
    let error = not_now(format!("the target \"{}\" holds backups of another cluster", store.path("")));
    Err(error.hint("A restored cluster needs a target of its own."))
}
