//! Backups, the continuous archive, and restores. `docs/operations/backup.md` is the manual, and `docs/internals/backup.md` has the design and the format.
//!
//! ```text
//!   cli         the commands, which send a request to a node and print its answers
//!   protocol    requests and answers on a SQL connection
//!   service     checks and runs a request on the node
//!   archive     the elected archiver
//!   archive_settings   its schedule and retention, and those of earlier archives
//!   create      reads the versions of one layer: a full backup or an increment
//!   chunks      writes them in chunks
//!   restore     restores a cluster or a database
//!   recover     writes a full backup from the stores that a lost majority has left
//!   load        writes the rows of a restore
//!   source      reads the catalog of a chain; verifies a target
//!   residency   rows that must stay in a region
//!   progress    how far a request has come
//!   chain       which layers restore an instant
//!   layer       the files of a layer
//!   target      the stores and keys of one cluster's backups
//!   file        compression, checksum and encryption of a file
//!   store       files in a directory or in S3
//!   keys        the node's keys
//!   flags       the node's flags
//!   time        instants in names and messages
//! ```

mod archive;
mod archive_settings;
mod chain;
mod chunks;
pub(crate) mod cli;
mod create;
mod file;
pub(crate) mod flags;
pub(crate) mod keys;
mod layer;
mod load;
mod progress;
pub(crate) mod protocol;
pub(crate) mod recover;
mod residency;
mod restore;
pub(crate) mod service;
mod source;
mod store;
mod target;
mod time;

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::heavy;
use meridian_replication::api::Locality;
use meridian_sql::error::{Result, SqlError};
use meridian_sql::session::Database;
use meridian_txn::api::{Kv, KvError};
use tokio::task::JoinError;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

/// How long a backup or a restore waits for a range that is unavailable.
const UNAVAILABLE_MAX: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The cluster, as one node sees it.
#[derive(Clone, Debug)]
struct Cluster {
    /// In hexadecimal.
    id: String,
    database: Arc<Database>,
    /// The node's locality.
    locality: Locality,
}

impl Cluster {
    fn kv(&self) -> &Arc<dyn Kv> {
        self.database.kv()
    }
}

/// Runs `work` as a task of its own, which may move to a thread of low priority. Dropping the future ends the task.
async fn in_task<T: Send + 'static>(work: impl Future<Output = Result<T>> + Send + 'static) -> Result<T> {
    AbortOnDropHandle::new(tokio::spawn(heavy::movable(work))).await.map_err(task_failed)?
}

/// Runs work that waits for files or computes for long.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(task_failed)?
}

fn task_failed(error: JoinError) -> SqlError {
    SqlError::internal(format!("a backup task failed: {error}"))
}

/// Repeats a request while its range is unavailable, for up to [`UNAVAILABLE_MAX`].
async fn with_retries<T, F: Future<Output = Result<T, KvError>>>(mut request: impl FnMut() -> F) -> Result<T> {
    let mut deadline = None;
    loop {
        match request().await {
            Err(KvError::Unavailable(_)) if Instant::now() < *deadline.get_or_insert(Instant::now() + UNAVAILABLE_MAX) => {}
            outcome => return Ok(outcome?),
        }
        sleep(RETRY_PAUSE).await;
    }
}
