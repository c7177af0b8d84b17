//! Files in a directory below the node's `--backup-dir`.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use meridian_sql::error::{Result, SqlError, SqlState};
use tokio::sync::Semaphore;

use super::{FILE_BYTES_MAX, Store};
use crate::backup::blocking;

/// A file system that takes longer for one operation counts as broken, so that another node takes the archive over.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(120);
/// Bounds the threads that a file system which hangs can block.
static OPERATIONS: Semaphore = Semaphore::const_new(32);
/// Files that one operation deletes.
const DELETED_AT_ONCE: usize = 1000;
/// A file has this suffix until it is complete.
const PARTIAL_SUFFIX: &str = ".partial";

#[derive(Debug)]
pub(super) struct Directory {
    /// The node's `--backup-dir`.
    root: PathBuf,
    directory: PathBuf,
}

impl Directory {
    /// `path` is relative to `backup_dir`, or inside it.
    pub async fn open(backup_dir: Option<&Path>, path: &str) -> Result<Directory> {
        let Some(root) = backup_dir.map(Path::to_owned) else {
            let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "this node has no directory for backups");
            return Err(error.hint("Start it with --backup-dir."));
        };
        if path.is_empty() {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "the backup target is empty"));
        }
        Directory::inside(root.join(path), root).await
    }

    async fn inside(directory: PathBuf, root: PathBuf) -> Result<Directory> {
        file_operation(move || {
            if is_inside(&directory, &root) {
                return Ok(Directory { root, directory });
            }
            let message = format!("the target \"{}\" is outside of --backup-dir {}", directory.display(), root.display());
            Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
        })
        .await
    }

    /// Writes a temporary file, and has `publish` give it its name.
    async fn write_with(&self, name: &str, content: Vec<u8>, publish: fn(&Path, &Path) -> io::Result<bool>) -> Result<bool> {
        let (directory, path) = (self.directory.clone(), self.directory.join(name));
        let partial = directory.join(format!("{name}.{:08x}{PARTIAL_SUFFIX}", rand::random::<u32>()));
        file_operation(move || {
            let write = || {
                let mut file = File::create_new(&partial)?;
                file.write_all(&content)?;
                file.sync_all()?;
                let is_published = publish(&partial, &path)?;
                File::open(&directory)?.sync_all().map(|()| is_published)
            };
            write().map_err(|error| {
                _ = fs::remove_file(&partial);
                failed("write", &path, &error)
            })
        })
        .await
    }
}

/// Returns whether `to` was absent. `from` is gone either way.
fn rename_if_absent(from: &Path, to: &Path) -> io::Result<bool> {
    let was_absent = match fs::hard_link(from, to) {
        Ok(()) => true,
        Err(_) if to.try_exists()? => false,
        // The file system has no hard links.
        Err(_) => return fs::rename(from, to).map(|()| true),
    };
    fs::remove_file(from).map(|()| was_absent)
}

#[async_trait]
impl Store for Directory {
    fn path(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }

    fn is_local(&self) -> bool {
        true
    }

    async fn create(&self) -> Result<()> {
        let directory = self.directory.clone();
        file_operation(move || {
            let create = || {
                let missing = directory.ancestors().take_while(|ancestor| !ancestor.exists()).count();
                fs::create_dir_all(&directory)?;
                // The entry of each new directory is in its parent.
                directory.ancestors().skip(1).take(missing).try_for_each(|parent| File::open(parent)?.sync_all())
            };
            create().map_err(|error| failed("create", &directory, &error))
        })
        .await
    }

    async fn folder(&self, name: &str) -> Result<Arc<dyn Store>> {
        Ok(Arc::new(Directory::inside(self.directory.join(name), self.root.clone()).await?))
    }

    async fn list(&self) -> Result<Vec<String>> {
        let directory = self.directory.clone();
        file_operation(move || {
            let name = |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
            let names: io::Result<Vec<String>> = fs::read_dir(&directory).and_then(|entries| entries.map(name).collect());
            names.map_err(|error| failed("list", &directory, &error))
        })
        .await
    }

    async fn read(&self, name: &str) -> Result<Vec<u8>> {
        let path = self.directory.join(name);
        file_operation(move || {
            let read = || match path.symlink_metadata()? {
                // A pipe would block, and a link may lead out of the directory.
                found if !found.is_file() => Err(io::Error::other("not a regular file")),
                found if found.len() > FILE_BYTES_MAX as u64 => Err(io::Error::other("larger than any file of a backup")),
                _ => fs::read(&path),
            };
            read().map_err(|error| failed("read", &path, &error))
        })
        .await
    }

    async fn write(&self, name: &str, content: Vec<u8>) -> Result<()> {
        self.write_with(name, content, |from, to| fs::rename(from, to).map(|()| true)).await.map(drop)
    }

    async fn write_if_absent(&self, name: &str, content: Vec<u8>) -> Result<bool> {
        self.write_with(name, content, rename_if_absent).await
    }

    async fn delete(&self, names: Vec<String>) -> Result<()> {
        for some in names.chunks(DELETED_AT_ONCE) {
            let paths: Vec<PathBuf> = some.iter().map(|name| self.directory.join(name)).collect();
            let delete = |path: &PathBuf| match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed("delete", path, &error)),
                _ => Ok(()),
            };
            file_operation(move || paths.iter().try_for_each(delete)).await?;
        }
        Ok(())
    }
}

async fn file_operation<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let run = async {
        let permit = OPERATIONS.acquire().await;
        blocking(move || {
            let _permit = permit;
            work()
        })
        .await
    };
    let message = || format!("the backup directory has not answered for {} s", OPERATION_TIMEOUT.as_secs());
    tokio::time::timeout(OPERATION_TIMEOUT, run).await.map_err(|_| SqlError::new(SqlState::IO_ERROR, message()))?
}

/// Whether `path` lies in `root` by its name, and after its links are followed.
fn is_inside(path: &Path, root: &Path) -> bool {
    if !path.starts_with(root) || path.components().any(|part| part == Component::ParentDir) {
        return false;
    }
    let existing = path.ancestors().find(|ancestor| ancestor.symlink_metadata().is_ok());
    matches!((existing.map(Path::canonicalize), root.canonicalize()), (Some(Ok(real)), Ok(root)) if real.starts_with(&root))
}

fn failed(action: &str, path: &Path, error: &io::Error) -> SqlError {
    let code = match error.kind() {
        io::ErrorKind::NotFound => SqlState::UNDEFINED_FILE,
        io::ErrorKind::PermissionDenied => SqlState::INSUFFICIENT_PRIVILEGE,
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => SqlState::DISK_FULL,
        _ => SqlState::IO_ERROR,
    };
    SqlError::new(code, format!("could not {action} \"{}\": {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::flags::BackupFlags;
    use crate::backup::store::open;

    #[tokio::test]
    async fn a_target_stays_inside_the_backup_directory() {
        let scratch = tempfile::tempdir().unwrap();
        let (root, other) = (scratch.path().join("backups"), scratch.path().join("backups2"));
        [&root, &other].into_iter().for_each(|directory| fs::create_dir(directory).unwrap());
        std::os::unix::fs::symlink(&other, root.join("link")).unwrap();
        std::os::unix::fs::symlink(other.join("absent"), root.join("dangling")).unwrap();
        let flags = BackupFlags { backup_dir: Some(root.clone()), ..BackupFlags::default() };
        for inside in ["nightly".to_owned(), "a/b".to_owned(), format!("file://{}/nightly", root.display())] {
            assert!(open(&flags, &inside).await.is_ok(), "{inside}");
        }
        for outside in ["../backups2", "a/../../x", "link", "link/new", "dangling", &format!("file://{}", other.display())] {
            assert_eq!(open(&flags, outside).await.unwrap_err().code, SqlState::INSUFFICIENT_PRIVILEGE, "{outside}");
        }
        let unsupported = open(&flags, "gs://key:secret@bucket").await.unwrap_err();
        assert!(unsupported.code == SqlState::FEATURE_NOT_SUPPORTED && !unsupported.message.contains("secret"));
    }
}
