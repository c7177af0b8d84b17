//! Lists the files of a store that hold users' data, with the keys that they are under. It needs no key, and the node may be running.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use super::KeyId;
use super::header::{self, SLOT_OFFSETS};

/// A data file, a log or a manifest.
#[derive(Clone, Debug)]
pub struct StoreFile {
    /// Where it is.
    pub path: PathBuf,
    /// Its size on disk.
    pub bytes: u64,
    /// The key of each valid slot of its header. Empty for a plain file.
    pub keys: Vec<KeyId>,
}

impl StoreFile {
    pub(crate) fn is_only_under(&self, key: KeyId) -> bool {
        self.keys == [key; SLOT_OFFSETS.len()]
    }
}

/// The files of the store in `dir`, and those that were set aside there after damage.
pub fn store_files(dir: &Path) -> io::Result<Vec<StoreFile>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if (["rocks", "lost", "ingest"].contains(&name) || name.starts_with("damaged-") || name.starts_with("lost-")) && path.is_dir() {
            files.extend(store_files(&path)?);
        } else if holds_data(name) {
            match describe(path) {
                // A compaction has deleted it.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                described => files.push(described?),
            }
        }
    }
    Ok(files)
}

fn holds_data(name: &str) -> bool {
    let number = name.strip_suffix(".sst").or_else(|| name.strip_suffix(".log")).or_else(|| name.strip_prefix("MANIFEST-"));
    number.is_some_and(|number| number.parse::<u64>().is_ok())
}

fn describe(path: PathBuf) -> io::Result<StoreFile> {
    let file = File::open(&path)?;
    let keys = header::slots(&header::read(&file)?).iter().map(|slot| slot.key).collect();
    Ok(StoreFile { path, bytes: file.metadata()?.len(), keys })
}
