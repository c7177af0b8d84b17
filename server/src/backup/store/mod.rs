//! Where files are kept: in a directory, or under a prefix in an S3 bucket. No reader ever sees a part of a file.

mod directory;
mod s3;
mod s3_config;
mod s3_retry;

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use meridian_sql::error::{Result, SqlError, SqlState};

use self::directory::Directory;
use self::s3::S3;
use super::flags::BackupFlags;

/// No file of a backup is larger. S3 takes 5 GB in one request, so no upload needs several parts.
pub(super) const FILE_BYTES_MAX: usize = 256 << 20;

/// A flat set of files. A file that is missing is `58P01`.
#[async_trait]
pub(super) trait Store: fmt::Debug + Send + Sync {
    /// The path or URL of a file, for messages.
    fn path(&self, name: &str) -> String;
    /// Whether the files are on a file system of this node.
    fn is_local(&self) -> bool;
    /// Makes the store ready for its first file.
    async fn create(&self) -> Result<()>;
    /// The store below this one that has this name. It need not exist.
    async fn folder(&self, name: &str) -> Result<Arc<dyn Store>>;
    /// The names of all files, in no order. Those of folders may be among them.
    async fn list(&self) -> Result<Vec<String>>;
    async fn read(&self, name: &str) -> Result<Vec<u8>>;
    /// Adds or replaces a file, durably.
    async fn write(&self, name: &str, content: Vec<u8>) -> Result<()>;
    /// Adds a file unless it exists, and returns whether it did. After a lost answer, `false` can mean that it found its own file.
    async fn write_if_absent(&self, name: &str, content: Vec<u8>) -> Result<bool>;
    /// Deletes files, in no order. Those that are gone already do no harm.
    async fn delete(&self, names: Vec<String>) -> Result<()>;
}

/// The store that `url` names. It need not exist.
pub(super) async fn open(flags: &BackupFlags, url: &str) -> Result<Arc<dyn Store>> {
    if let Some(simulation) = &flags.simulation {
        return simulation.store.folder(url).await;
    }
    let backup_dir = flags.backup_dir.as_deref();
    Ok(match url.split_once("://") {
        None if is_mistyped_url(url) => {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "the backup target begins like a URL, and lacks \"://\""));
        }
        None => Arc::new(Directory::open(backup_dir, url).await?),
        Some(("file", path)) => Arc::new(Directory::open(backup_dir, path).await?),
        Some(("s3", location)) => Arc::new(S3::open(flags.backup_s3_config.as_deref(), location).await?),
        // The message leaves the URL out, since it may hold credentials.
        Some(_) => return Err(SqlError::unsupported("a backup target other than a directory or an s3:// URL")),
    })
}

/// `s3:/bucket` must not become a directory on the node.
fn is_mistyped_url(path: &str) -> bool {
    let first = path.split([':', '/']).next().unwrap_or_default();
    let rest = &path[first.len()..];
    (first.eq_ignore_ascii_case("s3") || first == "file") && (rest.starts_with(':') || rest.starts_with("//"))
}

/// Whether a URL certainly holds no credentials. [`open`] refuses all others.
pub(super) fn is_printable(url: &str) -> bool {
    match url.split_once("://") {
        None => !is_mistyped_url(url),
        Some(("file", _)) => true,
        Some((scheme, location)) => scheme == "s3" && s3::split_location(location).is_some(),
    }
}
