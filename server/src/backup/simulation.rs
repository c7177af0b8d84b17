//! Backups in the simulator: the node's own code, over files that the simulator keeps. Not a stable interface.

use std::fmt;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use meridian_clock::{Entropy, TaskGroup};
use meridian_replication::api::Locality;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::Database;

use super::Cluster;
use super::flags::{BackupFlags, Simulation};
use super::service::BackupService;
use super::store::Store;

/// With these, a few rows fill a chunk, and a slow target makes a backup take several rounds.
const CHUNK_BYTES: usize = 256;
const ROUND_TIME: Duration = Duration::from_millis(700);

/// An object store, as one node sees it. A file that is missing is [`ErrorKind::NotFound`].
#[async_trait]
pub trait Files: fmt::Debug + Send + Sync {
    /// All paths that begin with `prefix`.
    async fn list(&self, prefix: &str) -> io::Result<Vec<String>>;
    /// The content of a file.
    async fn read(&self, path: &str) -> io::Result<Vec<u8>>;
    /// Returns whether it has written the file.
    async fn write(&self, path: &str, content: Vec<u8>, only_if_absent: bool) -> io::Result<bool>;
    /// Deletes files, also if they are missing.
    async fn delete(&self, paths: Vec<String>) -> io::Result<()>;
}

/// The backups of one simulated node.
#[derive(Clone)]
pub struct SimulatedBackups(Arc<BackupService>);

impl SimulatedBackups {
    /// Has the node take part in backups, as a node of the server does.
    pub fn start(database: Arc<Database>, locality: Locality, tasks: &TaskGroup, entropy: &Entropy, files: Arc<dyn Files>) -> Self {
        let simulation =
            Simulation { store: Arc::new(Folder { files, prefix: String::new() }), chunk_bytes: CHUNK_BYTES, round_time: ROUND_TIME };
        let flags = BackupFlags { simulation: Some(simulation), ..BackupFlags::default() };
        SimulatedBackups(BackupService::on(Cluster::new(0, database, locality, flags, tasks, entropy), None, false))
    }

    /// Runs a request, which is the JSON that the commands send. Returns the lines of its result.
    pub async fn request(&self, json: &str) -> Result<Vec<String>> {
        let request = serde_json::from_str(json).map_err(|error| SqlError::new(SqlState::SYNTAX_ERROR, error.to_string()))?;
        Box::pin(self.0.run(&request, &Default::default())).await
    }
}

#[derive(Debug)]
struct Folder {
    files: Arc<dyn Files>,
    prefix: String,
}

impl Folder {
    fn checked<T>(&self, name: &str, outcome: io::Result<T>) -> Result<T> {
        outcome.map_err(|error| {
            let code = if error.kind() == ErrorKind::NotFound { SqlState::UNDEFINED_FILE } else { SqlState::IO_ERROR };
            SqlError::new(code, format!("\"{}\": {error}", self.path(name)))
        })
    }
}

#[async_trait]
impl Store for Folder {
    fn path(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn is_local(&self) -> bool {
        false
    }

    /// As in S3, a folder is only a prefix.
    async fn create(&self) -> Result<()> {
        Ok(())
    }

    async fn folder(&self, name: &str) -> Result<Arc<dyn Store>> {
        Ok(Arc::new(Folder { files: self.files.clone(), prefix: format!("{}/", self.path(name)) }))
    }

    async fn list(&self) -> Result<Vec<String>> {
        let paths = self.checked("", self.files.list(&self.prefix).await)?;
        Ok(paths.iter().filter_map(|path| path.strip_prefix(&self.prefix)).filter(|name| !name.contains('/')).map(str::to_owned).collect())
    }

    async fn read(&self, name: &str) -> Result<Vec<u8>> {
        self.checked(name, self.files.read(&self.path(name)).await)
    }

    async fn write(&self, name: &str, content: Vec<u8>) -> Result<()> {
        self.checked(name, self.files.write(&self.path(name), content, false).await).map(drop)
    }

    async fn write_if_absent(&self, name: &str, content: Vec<u8>) -> Result<bool> {
        self.checked(name, self.files.write(&self.path(name), content, true).await)
    }

    async fn delete(&self, names: Vec<String>) -> Result<()> {
        self.checked("", self.files.delete(names.iter().map(|name| self.path(name)).collect()).await)
    }
}
