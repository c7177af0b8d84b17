//! Which forms of bytes may be written: messages, log entries, catalog rows, scan programs, the store.
//!
//! ```text
//!   OLDEST ──────────── OLDEST_SERVED ──────────── active ──────────── NEWEST
//!   the oldest stores   from here on, nodes        what every node     what this binary
//!   that open           serve SQL and run jobs     writes now          can read and write
//! ```
//! A node reads every form from [`Version::OLDEST`] to [`Version::NEWEST`] and writes only those of the cluster's **active version**. The active
//! version rises when every node of the cluster can read the next one, and never falls. Until it rises, each node can go back to the binary that it
//! had: nothing that the older binary cannot read has been written.
//!
//! A node that learns of a rise notes it in its store first ([`ActiveVersion::raise`]), so that a store with new forms in it always says so, and an
//! older binary refuses it by name instead of taking them for damage. How the news travels is in `meridian_replication::registry::upgrade`.
//!
//! A new form takes three steps: raise `NEWEST` with a constant that names the form, read both forms, and write the new one where
//! [`ActiveVersion::allows`] it. A field more is easier still: see [`crate::grown`].

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
#[cfg(debug_assertions)]
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::engine::{Result, StorageError};
use crate::rocks::identity;

/// A version of all that nodes write for each other and for their later selves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version(pub u32);

impl Version {
    /// The oldest whose stores open.
    pub const OLDEST: Version = Version(6);
    /// The oldest at which a node serves SQL and runs jobs. The binary of every peer must speak it, and a cluster below it rises to it at once.
    pub const OLDEST_SERVED: Version = Version::LARGE_CLUSTERS;
    /// The first in which nodes negotiate.
    pub const NEGOTIATED: Version = Version(7);
    /// The first in which gateways hold leases and table locks.
    pub const GATEWAY_LEASES: Version = Version(8);
    /// The first in which running transactions spill their writes and locks as intents.
    pub const SPILLED_WRITES: Version = Version(9);
    /// The first in which a store that has data can become encrypted.
    pub(crate) const ENCRYPTED_STORES: Version = Version(9);
    /// The first in which stores keep the closed timestamps of quiet ranges.
    pub const STORED_CLOSED_TIMESTAMPS: Version = Version(9);
    /// The first with relayed requests, windowed snapshots, connections for liveness, placement by bytes, and five voters for system ranges.
    pub const LARGE_CLUSTERS: Version = Version(10);
    /// The first in which bulk changes lock exactly their rows, and as strongly as single changes do.
    pub const EXACT_BULK_LOCKS: Version = Version(11);
    /// The first in which schedules have time zones, and pg_cron's functions have their privileges.
    pub const CRON_SETTINGS: Version = Version(11);
    /// The first in which a lock table tells the locks of writers from those of queries.
    pub const WRITER_LOCKS: Version = Version(11);
    /// The first in which the name of an exported snapshot has a random token.
    pub const SNAPSHOT_TOKENS: Version = Version(11);
    /// The first in which changes stay for a slot however old they are.
    pub const UNLIMITED_SLOT_AGE: Version = Version(11);
    /// The first in which an index that calls a user's routine has a companion.
    pub const INDEX_COMPANIONS: Version = Version(11);
    /// The first in which nodes measure their distances and close timestamps ahead outside the log, and databases have `local_reads`.
    pub const LOCAL_READS: Version = Version(11);
    /// The first with comments on policies, statistics objects, collations, publications and subscriptions.
    pub const MORE_COMMENTS: Version = Version(11);
    /// The first in which a user's aggregate has an inverse function.
    pub const MOVING_AGGREGATES: Version = Version(11);
    /// The newest that this release reads and writes.
    pub const NEWEST: Version = Version::EXACT_BULK_LOCKS;

    /// The newest that this process reads and writes: [`Version::NEWEST`], save that a debug build can be told to be an older release, for tests of upgrades.
    pub fn newest() -> Version {
        #[cfg(debug_assertions)]
        {
            static TOLD: LazyLock<Option<Version>> =
                LazyLock::new(|| std::env::var("MERIDIAN_NEWEST_VERSION").ok().and_then(|text| text.parse().ok()).map(Version));
            if let Some(told) = *TOLD {
                return told.clamp(Version::OLDEST, Version::NEWEST);
            }
        }
        Version::NEWEST
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// The cluster's active version as this node knows it. Clones share it; it only rises.
#[derive(Clone, Debug)]
pub struct ActiveVersion(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    version: AtomicU32,
    /// The store that keeps it; `None`: nothing outlives the process.
    store: Option<PathBuf>,
    /// Held while a rise is written.
    raising: Mutex<()>,
}

impl ActiveVersion {
    /// Begins at `version`, and is kept nowhere.
    pub fn new(version: Version) -> Self {
        ActiveVersion(Arc::new(Shared { version: AtomicU32::new(version.0), store: None, raising: Mutex::new(()) }))
    }

    /// What the store in `dir` has noted; it notes every rise.
    pub fn of_store(dir: &Path) -> Result<Self> {
        let version = AtomicU32::new(identity::version(dir)?.0);
        Ok(ActiveVersion(Arc::new(Shared { version, store: Some(dir.to_owned()), raising: Mutex::new(()) })))
    }

    /// The version in which this node writes.
    pub fn get(&self) -> Version {
        Version(self.0.version.load(Ordering::Acquire))
    }

    /// Whether forms of `version` may be written.
    pub fn allows(&self, version: Version) -> bool {
        self.get() >= version
    }

    /// Takes note that the cluster has reached `version`: in the store first, which takes a sync, and once in the life of a version. Answers whether that was
    /// news.
    ///
    /// # Errors
    /// The store could not be written, or this binary does not know the version. The node goes on as before then, and must not take in what made it ask.
    pub fn raise(&self, version: Version) -> Result<bool> {
        if self.allows(version) {
            return Ok(false);
        }
        if version > Version::newest() {
            return Err(StorageError::Format(format!(
                "the cluster is at version {version}, this binary speaks up to {}",
                Version::newest()
            )));
        }
        let _one = self.0.raising.lock();
        if let (Some(dir), false) = (&self.0.store, self.allows(version)) {
            identity::raise(dir, version)?;
        }
        Ok(self.0.version.fetch_max(version.0, Ordering::AcqRel) < version.0)
    }
}

impl Default for ActiveVersion {
    /// The newest: a cluster that begins with this binary has nobody to wait for.
    fn default() -> Self {
        ActiveVersion::new(Version::newest())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_active_version_only_rises() {
        let active = ActiveVersion::new(Version::OLDEST);
        let shared = active.clone();
        assert!(!shared.allows(Version::NEGOTIATED));
        assert!(active.raise(Version::NEGOTIATED).unwrap(), "news");
        assert!(!active.raise(Version::OLDEST).unwrap() && !active.raise(Version::NEGOTIATED).unwrap(), "no news");
        assert!(shared.allows(Version::NEGOTIATED) && shared.allows(Version::OLDEST));
        assert!(active.raise(Version(Version::NEWEST.0 + 1)).is_err(), "nobody here could read that");
    }
}
