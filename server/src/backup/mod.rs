//! Backups, the continuous archive, and restores. `docs/operations/backup.md` is the manual, and `docs/internals/backup.md` has the design and the format.
//!
//! ```text
//!   commands   cli, drill, protocol, service, inspect, recover
//!   jobs       backup_job, restore_job, foreground
//!   archive    archive (its row), archive_settings, archiver, tenure, increments, holes, merge, health, retention, ownership
//!   writing    create (a whole layer), layer_writer (asks the nodes), copy (one node's part), chunks, residency, timeline
//!   restoring  restore, restore_report, source (the catalog), scope, load (divides the keys), sorted_run
//!   both       peers (messages between nodes), chain, layer, spans, progress
//!   files      target, file, store, keys, flags, time, simulation
//! ```

mod archive;
mod archive_settings;
mod archiver;
mod backup_job;
mod chain;
mod chunks;
pub(crate) mod cli;
mod copy;
mod create;
mod drill;
mod file;
pub(crate) mod flags;
mod foreground;
mod health;
mod holes;
mod increments;
mod inspect;
pub(crate) mod keys;
mod layer;
mod layer_writer;
mod load;
mod merge;
mod ownership;
mod peers;
mod progress;
pub(crate) mod protocol;
pub(crate) mod recover;
mod residency;
mod restore;
mod restore_job;
mod restore_report;
mod retention;
mod scope;
pub(crate) mod service;
pub mod simulation;
mod sorted_run;
mod source;
mod spans;
mod store;
mod target;
mod tenure;
mod time;
mod timeline;

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Entropy, Rng, TaskGroup, heavy};
use meridian_replication::api::{Locality, SystemError};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::Database;
use meridian_txn::Kv;
use meridian_txn::api::KvError;
use parking_lot::Mutex;
use rand::Rng as _;
use tokio::task::JoinError;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use self::flags::BackupFlags;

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
    flags: Arc<BackupFlags>,
    tasks: TaskGroup,
    generator: Arc<Mutex<Rng>>,
}

impl Cluster {
    fn new(id: u128, database: Arc<Database>, locality: Locality, flags: BackupFlags, tasks: &TaskGroup, entropy: &Entropy) -> Self {
        let generator = Arc::new(Mutex::new(entropy.fork("backups").rng()));
        Cluster { id: format!("{id:032x}"), database, locality, flags: Arc::new(flags), tasks: tasks.clone(), generator }
    }

    /// For names, never for keys.
    fn random(&self) -> u64 {
        self.generator.lock().random()
    }

    /// Starts a task, unless the runtime is gone.
    fn spawn_at_drop(&self, work: impl Future<Output = ()> + Send + 'static) {
        if tokio::runtime::Handle::try_current().is_ok() {
            self.tasks.spawn(work);
        }
    }

    fn kv(&self) -> &Arc<Kv> {
        self.database.kv()
    }
}

fn unavailable(error: SystemError) -> SqlError {
    SqlError::new(SqlState::CANNOT_CONNECT_NOW, format!("the archive's state cannot be reached: {}", error.0))
}

/// Starts `work` as a task of its own, which may move to a thread of low priority. Dropping the future ends the task.
fn in_task<T: Send + 'static>(work: impl Future<Output = Result<T>> + Send + 'static) -> impl Future<Output = Result<T>> + Send + 'static {
    let task = AbortOnDropHandle::new(tokio::spawn(heavy::movable(work)));
    async move { task.await.map_err(task_failed)? }
}

/// Runs work that computes for long.
async fn compute<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let on_own_thread = async move {
        heavy::enter().await;
        work()
    };
    in_task(on_own_thread).await
}

/// Runs work that waits for files.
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
