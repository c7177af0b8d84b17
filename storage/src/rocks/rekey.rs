//! Brings every file of an open store under the current key: it rewraps the keys of encrypted files, and compacts plain ones.

use std::path::Path;
use std::time::{Duration, Instant};

use super::examine::failed;
use super::{RocksEngine, family_space, identity};
use crate::encryption::{Keyring, store_files};
use crate::engine::{Result, StorageError};
use crate::version::Version;

/// The store's other upkeep waits for a round.
const ROUND_TIME: Duration = Duration::from_secs(1);

/// Fails if `keys` lacks a key that the database in `dir` needs. It runs before every check for damage.
pub(super) fn require_keys(dir: &Path, keys: &Keyring) -> Result<()> {
    let (database, is_encrypted) = (dir.join(identity::DATABASE_DIR), identity::is_encrypted(dir));
    // The headers count even if the identity file is damaged. A plain store with an unreadable file goes on to the checks for damage.
    let files =
        store_files(&database).or_else(|error| if is_encrypted && database.exists() { Err(failed(dir, &error)) } else { Ok(vec![]) })?;
    for file in files.iter().filter(|file| file.path.parent() == Some(&database)) {
        keys.require_one_of(&file.keys).map_err(|missing| StorageError::Format(format!("{}: {missing}", file.path.display())))?;
    }
    if is_encrypted && keys.current().is_none() {
        return Err(StorageError::Format(format!("{} is encrypted, and no encryption key was given", dir.display())));
    }
    Ok(())
}

/// `keys` if the store is encrypted, and otherwise none: only a node begins to encrypt a store.
pub fn keys_in_use(dir: &Path, keys: &Keyring) -> Keyring {
    if identity::is_encrypted(dir) { keys.clone() } else { Keyring::default() }
}

/// Marks the store as encrypted before its first encrypted file exists, so that a binary without encryption refuses it by its format.
pub(super) fn begin_encryption(dir: &Path, state: identity::State) -> Result<()> {
    if identity::is_encrypted(dir) {
        return Ok(());
    }
    let version = identity::version(dir)?;
    if state == identity::State::Ready && version < Version::ENCRYPTED_STORES {
        return Err(StorageError::Format(format!(
            "{} is at cluster version {version}, and encrypting an existing store needs version {}: start all nodes once without the key",
            dir.display(),
            Version::ENCRYPTED_STORES
        )));
    }
    // RocksDB's own logs have keys of rows in them.
    for entry in std::fs::read_dir(dir.join(identity::DATABASE_DIR)).into_iter().flatten().flatten() {
        if entry.file_name().to_str().is_some_and(|name| name == "LOG" || name.starts_with("LOG.old.")) {
            std::fs::remove_file(entry.path()).map_err(|error| failed(&entry.path(), &error))?;
        }
    }
    identity::mark_encrypted(dir)
}

impl RocksEngine {
    /// Works for about a second. Returns whether all files of the database are under the current key.
    pub fn rekey(&self) -> Result<bool> {
        let mut finished_under = self.rekeyed_under.lock();
        let Some(current) = self.keys.current().filter(|current| *finished_under != Some(*current)) else { return Ok(true) };
        *finished_under = None;
        let (deadline, database) = (Instant::now() + ROUND_TIME, self.dir.join(identity::DATABASE_DIR));
        let mut plain = Vec::new();
        for file in store_files(&self.dir).map_err(|error| failed(&self.dir, &error))? {
            if file.keys.is_empty() {
                // A file that RocksDB is just creating counts too: it may get its header under the previous key.
                plain.extend(file.path.strip_prefix(&database).ok().filter(|name| name.iter().count() == 1).map(Path::to_owned));
            } else if !file.is_only_under(current) && self.keys.require_one_of(&file.keys).is_ok() {
                self.keys.rewrap(&file.path).map_err(|error| failed(&file.path, &error))?;
                if Instant::now() > deadline {
                    return Ok(false);
                }
            }
        }
        if plain.is_empty() {
            tracing::info!(key = %current, "all files of the store are encrypted under this key");
            *finished_under = Some(current);
        }
        while !plain.is_empty() && Instant::now() < deadline && self.guard.has_room() {
            // The lowest level first: its files have the narrowest key ranges, so each compaction stays small.
            let live = self.db.live_files().map_err(super::translate)?.into_iter();
            let is_plain = |name: &str| plain.iter().any(|plain| plain == Path::new(name.trim_start_matches('/')));
            let Some(file) = live.filter(|file| is_plain(&file.name)).max_by_key(|file| file.level) else { break };
            let Some(space) = family_space(&file.column_family_name) else { break };
            self.compact(space, &file.start_key.unwrap_or_default(), &file.end_key.unwrap_or_default())?;
        }
        Ok(*finished_under == Some(current))
    }
}
