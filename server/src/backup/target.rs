//! A target: the store with the backups of one cluster, the stores for rows that must stay in a region, and the keys.
//!
//! A target has one *timeline* for each history of its cluster. The first is the store itself. Each later one is a folder in it, with all the
//! files of a target, so no chain of layers leads from one timeline to another. A [`Target`] is one timeline.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_sql::error::{Result, SqlError, SqlState};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::file::damaged;
use super::flags::BackupFlags;
use super::keys::{self, Key, random_bytes};
use super::store::{self, Store};
use super::time::Millis;

/// The file with the id of the cluster that writes to a store.
const CLUSTER_FILE: &str = "CLUSTER";
/// The file that says where the regional stores are.
const REGIONS_FILE: &str = "REGIONS";
/// This file exists from the first encrypted backup on. A node without a key then refuses to write.
const ENCRYPTED_FILE: &str = "ENCRYPTED";
/// The file that says when each timeline after the first began.
const TIMELINES_FILE: &str = "TIMELINES";
/// The folder with a timeline's log, and with the leases of its readers.
const LOG_FOLDER: &str = "log";

/// Which timeline of a target is wanted.
#[derive(Clone, Copy, Debug)]
pub(super) enum TimelineChoice {
    Newest,
    /// They count from 1.
    Number(usize),
    /// The newest one that had begun by then.
    At(Timestamp),
}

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
    url: String,
    /// The store that the target's URL names.
    root: Arc<dyn Store>,
    /// The content of [`TIMELINES_FILE`].
    later_timelines: Vec<Millis>,
    timeline: usize,
    main: Arc<dyn Store>,
    log: Arc<dyn Store>,
    regions: BTreeMap<String, RegionalTarget>,
    /// A regional store is opened at its first use, so that a restore which does not need it works without it.
    opened: Mutex<BTreeMap<String, Arc<dyn Store>>>,
    keys: Mutex<Arc<[Key]>>,
}

pub(super) fn not_now(message: String) -> SqlError {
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
    /// The newest timeline of the target that `url` names. It need not exist.
    pub async fn open(flags: &Arc<BackupFlags>, url: &str) -> Result<Target> {
        Target::open_timeline(flags, url, TimelineChoice::Newest).await
    }

    pub(crate) async fn open_timeline(flags: &Arc<BackupFlags>, url: &str, choice: TimelineChoice) -> Result<Target> {
        let target = Target::open_without_keys(flags, url, choice).await?;
        target.reload_keys().await.map(|()| target)
    }

    /// For a node that only writes chunks, and gets their key from the node that writes the manifest.
    pub(crate) async fn open_for_chunks(flags: &Arc<BackupFlags>, url: &str, timeline: usize) -> Result<Target> {
        Target::open_without_keys(flags, url, TimelineChoice::Number(timeline)).await
    }

    async fn open_without_keys(flags: &Arc<BackupFlags>, url: &str, choice: TimelineChoice) -> Result<Target> {
        let root: Arc<dyn Store> = store::open(flags, url).await?;
        let later: Vec<Millis> = read_json(&*root, TIMELINES_FILE).await?;
        let timeline = match choice {
            TimelineChoice::Newest => 1 + later.len(),
            TimelineChoice::At(at) => 1 + later.iter().take_while(|start| start.timestamp() <= at).count(),
            TimelineChoice::Number(number) if (1..=1 + later.len()).contains(&number) => number,
            TimelineChoice::Number(number) => {
                return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("\"{}\" has no timeline {number}", root.path(""))));
            }
        };
        Target::new(flags, (url, root), later, timeline, Arc::default()).await
    }

    async fn new(
        flags: &Arc<BackupFlags>,
        (url, root): (&str, Arc<dyn Store>),
        later_timelines: Vec<Millis>,
        timeline: usize,
        keys: Arc<[Key]>,
    ) -> Result<Target> {
        let main = if timeline == 1 { root.clone() } else { root.folder(&format!("timeline-{timeline}")).await? };
        let (log, regions) = (main.folder(LOG_FOLDER).await?, read_json(&*main, REGIONS_FILE).await?);
        Ok(Target {
            flags: flags.clone(),
            url: url.to_owned(),
            root,
            later_timelines,
            timeline,
            main,
            log,
            regions,
            opened: Mutex::default(),
            keys: Mutex::new(keys),
        })
    }

    /// The timelines before this one, oldest first.
    pub(crate) async fn earlier_timelines(&self) -> Result<Vec<Target>> {
        let open = |timeline| Target::new(&self.flags, (&self.url, self.root.clone()), self.later_timelines.clone(), timeline, self.keys());
        futures::future::try_join_all((1..self.timeline).map(open)).await
    }

    /// Begins an empty timeline after this one, which is the newest. It has the same regional targets. Returns its number.
    pub(crate) async fn add_timeline(&self, cluster: &str, now: Millis) -> Result<usize> {
        let later = [&self.later_timelines[..], &[now]].concat();
        let mut new = Target::new(&self.flags, (&self.url, self.root.clone()), later, self.timeline + 1, self.keys()).await?;
        new.create(cluster, &self.regions().map(|(region, url)| (region.to_owned(), url.to_owned())).collect()).await?;
        self.root.write(TIMELINES_FILE, to_json(&new.later_timelines)?).await?;
        Ok(new.timeline)
    }

    /// The number of this timeline, if the target has several.
    pub fn timeline(&self) -> Option<usize> {
        Some(self.timeline).filter(|_| !self.later_timelines.is_empty())
    }

    /// The URL and the timeline under which another node opens it.
    pub fn address(&self) -> (String, usize) {
        (self.url.clone(), self.timeline)
    }

    pub fn flags(&self) -> &BackupFlags {
        &self.flags
    }

    /// Whether a newer timeline exists by now.
    pub(crate) async fn is_superseded(&self) -> Result<bool> {
        Ok(read_json::<Vec<Millis>>(&*self.root, TIMELINES_FILE).await?.len() >= self.timeline)
    }

    /// The path or URL of the whole target.
    pub fn location(&self) -> String {
        self.root.path("")
    }

    /// The store that all timelines share.
    pub fn root(&self) -> &dyn Store {
        &*self.root
    }

    /// See [`LOG_FOLDER`].
    pub fn log(&self) -> &dyn Store {
        &*self.log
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
        let store: Arc<dyn Store> = store::open(&self.flags, &format!("{}/{folder}", url.trim_end_matches('/'))).await?;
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

    pub(crate) async fn reload_keys(&self) -> Result<()> {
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
            self.main.write(REGIONS_FILE, to_json(&self.regions)?).await?;
        }
        self.prepare_writing(cluster).await
    }

    /// Fails unless this node sees all stores as they were created for `cluster`, and has a key if the target needs one.
    pub(crate) async fn prepare_writing(&self, cluster: &str) -> Result<()> {
        for store in self.stores().await?.into_iter().skip(1) {
            check_cluster(&*store, &store.read(CLUSTER_FILE).await?, cluster)?;
        }
        self.prepare_main(cluster).await
    }

    /// The same without the regional stores. The archive goes on while one of them is away.
    pub(crate) async fn prepare_main(&self, cluster: &str) -> Result<()> {
        check_cluster(&*self.main, &self.main.read(CLUSTER_FILE).await?, cluster)?;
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
        let stored: BTreeMap<String, RegionalTarget> = read_json(&*self.main, REGIONS_FILE).await?;
        if self.regions.iter().all(|(region, target)| stored.get(region) == Some(target)) {
            return Ok(());
        }
        Err(not_now(format!("\"{}\" was changed during the backup", self.main.path(REGIONS_FILE))).hint("Repeat the command."))
    }

    pub async fn is_encrypted(&self) -> Result<bool> {
        Ok(if_present(self.main.read(ENCRYPTED_FILE).await)?.is_some())
    }

    pub(crate) fn needs_key(&self) -> SqlError {
        let error = not_now(format!("the backups in \"{}\" are encrypted, and this node has no key", self.main.path("")));
        error.hint("Start it with --backup-key-file or --backup-key-command.")
    }
}

/// The default value if the file is missing.
pub(super) async fn read_json<T: Default + DeserializeOwned>(store: &dyn Store, name: &str) -> Result<T> {
    let value = if_present(store.read(name).await)?.map(|json| serde_json::from_slice(&json)).transpose();
    Ok(value.map_err(|error| damaged(&store.path(name), error))?.unwrap_or_default())
}

pub(super) fn to_json(value: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec_pretty(value).map_err(|error| SqlError::internal(error.to_string()))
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
