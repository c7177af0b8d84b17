//! A writable copy of a store, which costs little: data files never change, so it links them.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::examine::{DAMAGED_FILE, failed};
use super::witness::WITNESS_FILE;
use super::{RocksEngine, RocksOptions, hold, identity, rekey};
use crate::encryption::Keyring;
use crate::engine::{Result, StorageError};

const SCRATCH_DIR: &str = "scratch-copy";

/// Deletes the copy of a process that was interrupted. The caller holds the store.
pub(super) fn remove_leftover(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir.join(SCRATCH_DIR)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// A copy inside the store's directory. It locks the original against other processes, and dropping it deletes it.
#[derive(Debug)]
pub struct ScratchCopy {
    path: PathBuf,
    _hold: File,
}

impl ScratchCopy {
    /// Copies the store in `dir`, on which no node may run.
    pub fn of(dir: &Path) -> Result<Self> {
        if !dir.join(identity::IDENTITY_FILE).exists() {
            return Err(StorageError::Format(format!("{} holds no store", dir.display())));
        }
        let copy = ScratchCopy { _hold: hold(dir)?, path: dir.join(SCRATCH_DIR) };
        copy.fill(dir).map_err(|error| failed(&copy.path, &error))?;
        Ok(copy)
    }

    /// The directory of the copy.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Opens the copy. A plain one stays plain.
    pub fn open(&self, keys: &Keyring) -> Result<RocksEngine> {
        RocksEngine::open_with(&self.path, &RocksOptions::default(), &rekey::keys_in_use(&self.path, keys))
    }

    fn fill(&self, dir: &Path) -> io::Result<()> {
        remove_leftover(dir)?;
        let database = self.path.join(identity::DATABASE_DIR);
        fs::create_dir_all(&database)?;
        for name in [identity::IDENTITY_FILE, WITNESS_FILE, DAMAGED_FILE].into_iter().filter(|name| dir.join(name).exists()) {
            fs::copy(dir.join(name), self.path.join(name))?;
        }
        for entry in fs::read_dir(dir.join(identity::DATABASE_DIR))? {
            let entry = entry?;
            let (from, to) = (entry.path(), database.join(entry.file_name()));
            let is_linked = from.extension().is_some_and(|extension| extension == "sst") && fs::hard_link(&from, &to).is_ok();
            if !is_linked && from.is_file() {
                fs::copy(&from, &to)?;
            }
        }
        Ok(())
    }
}

impl Drop for ScratchCopy {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            tracing::warn!(%error, path = %self.path.display(), "the scratch copy could not be deleted");
        }
    }
}
