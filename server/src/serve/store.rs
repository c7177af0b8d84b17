//! What a node keeps on its disk and in its caches.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use meridian_clock::thresholds;
use meridian_replication::registry::SET_ASIDE_META_KEY;
use meridian_storage::cold::ColdEngine;
use meridian_storage::disk_reads::ReadSpeed;
use meridian_storage::encryption::Keyring;
use meridian_storage::rocks::{self, BlockCache, RocksEngine, RocksOptions, Trouble};
use meridian_storage::{Batch, Engine, Reader, Space, StorageError};
use meridian_txn::Config as TxnConfig;

use super::flags;
use super::memory::{self, MemoryPlan};
use crate::http::Metric;
use crate::logging::print_and_flush;

/// Cores that one statement's scan of a large table takes at most.
const SCAN_TASKS_MAX: usize = 4;

/// Threads for flushes and compactions at most.
const BACKGROUND_JOBS_MAX: usize = 16;

/// Set in the environment of a process that began anew because its store could not go on.
const REOPENS: &str = "MERIDIAN_STORE_REOPENS";
/// Between two tries to open the store then.
const REOPEN_PAUSE: Duration = Duration::from_secs(1);
/// A store that another process holds is asked for again for so long.
const IN_USE_PATIENCE: Duration = Duration::from_secs(5);

/// Flags about data.
#[derive(Clone, Debug, clap::Args)]
pub struct StoreFlags {
    /// Directory for the node's data. It is created if it does not exist.
    #[arg(long)]
    pub(crate) data_dir: PathBuf,
    /// Directory in which COPY may read and write server files, for superusers and members of pg_read_server_files and
    /// pg_write_server_files. By default COPY cannot use server files.
    #[arg(long, value_parser = flags::directory)]
    pub(crate) copy_dir: Option<PathBuf>,
    /// Memory limit of the node in MiB, including the cache. Near it, statements spill to disk, then wait, then fail with 53200.
    /// The default is 80% of the machine's memory, or of the cgroup's limit if that is lower.
    #[arg(long, help_heading = "Memory")]
    pub(crate) memory_mib: Option<usize>,
    /// Cache size in MiB. Columns for aggregation get an eighth. Storage blocks and frequently read rows share the rest, by their hit rates.
    /// `auto` is a third of --memory-mib.
    #[arg(long, value_parser = memory::parse_cache_mib, default_value = "auto", help_heading = "Memory")]
    pub(crate) cache_mib: usize,
    /// Disables these caches, comma-separated: rows, runs, dead, columns. Use it to measure how much each one helps a workload.
    #[arg(long, value_delimiter = ',', value_name = "CACHES", help_heading = "Memory")]
    pub(crate) without_cache: Vec<meridian_txn::CacheKind>,
    /// Free disk space in MiB below which the node refuses writes.
    #[arg(long, default_value_t = 256)]
    pub(crate) min_free_mib: u64,
    /// How long old row versions are kept. Must be the same on all nodes.
    #[arg(long, value_parser = flags::duration, default_value = "4h")]
    pub(crate) gc_ttl: Duration,
    /// Maximum age of a snapshot that may delay garbage collection. Older transactions fail with 55000. If it does not exceed --gc-ttl,
    /// open transactions never delay garbage collection.
    #[arg(long, value_parser = flags::duration, default_value = "24h")]
    pub(crate) snapshot_age_max: Duration,
    /// Size in MiB at which a range splits.
    #[arg(long, default_value_t = 512)]
    pub(crate) range_max_mib: u64,
    /// Time after which small adjacent ranges with little traffic merge. 0 disables merging.
    #[arg(long, value_parser = flags::duration, default_value = "10m")]
    pub(crate) range_merge_after: Duration,
}

/// Has the store remember whether a damaged one lies beside it, so that `init` founds nothing there.
fn note_set_aside(engine: &RocksEngine, lies_there: bool) -> Result<()> {
    if engine.get(Space::Meta, SET_ASIDE_META_KEY)?.is_some() == lies_there {
        return Ok(());
    }
    let mut batch = Batch::new();
    match lies_there {
        true => batch.put(Space::Meta, SET_ASIDE_META_KEY, Vec::new()),
        false => batch.delete(Space::Meta, SET_ASIDE_META_KEY),
    }
    Ok(engine.apply(&batch)?)
}

/// Opens the store, or creates it. A damaged one of a node that `has_peers` is put aside, and the node joins anew: the others have everything. Alone, a node with a
/// damaged store serves nothing. At most `open_files` data files are kept open.
pub(super) fn open(
    flags: &StoreFlags,
    memory: &MemoryPlan,
    keys: &Keyring,
    open_files: u64,
    has_peers: bool,
) -> Result<(Arc<dyn Engine>, BlockCache)> {
    let dir = &flags.data_dir;
    std::fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    crate::permissions::restrict_store(dir);
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let background_jobs = background_jobs(processors);
    tracing::info!(processors, background_jobs, "threads for flushes and compactions");
    let rocks = RocksOptions {
        background_jobs,
        block_cache_bytes: memory.block_cache(),
        memtable_bytes: memory.memtables,
        wal_bytes_max: RocksOptions::default().wal_bytes_max.max(2 * memory.memtables as u64),
        min_free_bytes: flags.min_free_mib << 20,
        open_files_max: i32::try_from(open_files).unwrap_or(i32::MAX),
        ..RocksOptions::default()
    };
    let (reopens, begun) = (std::env::var_os(REOPENS).is_some(), std::time::Instant::now());
    let engine = loop {
        match RocksEngine::open_with(dir, &rocks, keys) {
            Ok(engine) => break engine,
            // The node's former process is gone only with its last thread, which has to wait for a processor like everybody.
            Err(StorageError::Io(what)) if what.contains("in use by another process") && begun.elapsed() < IN_USE_PATIENCE => {
                std::thread::sleep(REOPEN_PAUSE / 10);
            }
            Err(StorageError::Corruption(what)) if has_peers => {
                let aside = rocks::set_aside(dir).with_context(|| format!("putting the damaged store in {} aside", dir.display()))?;
                tracing::error!(
                    what,
                    aside = %aside.display(),
                    "the store of this node is damaged and was put aside: the node joins the cluster as a new one and is given everything by the others. If it cannot join \
                     because most of them are damaged too, `meridian store accept-loss` goes on with what is left"
                );
            }
            Err(StorageError::Corruption(what)) => bail!(
                "the store is damaged, and nothing is served: {what}. `meridian store check --data-dir {}` lists what is lost; `meridian store accept-loss` goes on with \
                 what is left",
                dir.display()
            ),
            // The process began anew because of such an error: it goes on when the cause has ended.
            Err(error @ (StorageError::Io(_) | StorageError::DiskFull(_))) if reopens => {
                tracing::warn!(%error, "the store cannot be opened yet");
                std::thread::sleep(REOPEN_PAUSE);
            }
            Err(error) => return Err(error).with_context(|| format!("opening the store in {}", dir.display())),
        }
    };
    note_set_aside(&engine, rocks::aside(dir)?.is_some())?;
    refuse_large_files_aloud();
    let dir = dir.clone();
    engine.on_trouble(Box::new(move |trouble| end(trouble, &dir, has_peers)));
    let block_cache = engine.block_cache();
    Ok((with_forced_misses(Arc::new(engine)), block_cache))
}

/// The test switch of debug builds: with `MERIDIAN_FORCE_MISSES`, every first read misses the cache.
fn with_forced_misses(engine: Arc<dyn Engine>) -> Arc<dyn Engine> {
    let is_forced = cfg!(debug_assertions) && std::env::var_os("MERIDIAN_FORCE_MISSES").is_some();
    if is_forced { Arc::new(ColdEngine::new(engine, ReadSpeed::Slow)) } else { engine }
}

/// Threads for flushes and compactions: half of the processors that the affinity mask and the cgroup allow, and one more.
pub(super) fn background_jobs(processors: usize) -> i32 {
    (processors / 2 + 1).clamp(2, BACKGROUND_JOBS_MAX) as i32
}

/// A file that may not grow any more (`ulimit -f`) is an error like a full disk, and no reason to die without a word.
#[allow(unsafe_code)]
fn refuse_large_files_aloud() {
    // SAFETY: ignoring a signal installs no handler.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
}

/// Whether the node has been told to end: it does not begin anew, then, whatever its store says.
static LEAVING: AtomicBool = AtomicBool::new(false);

/// The node has been told to end.
pub(super) fn leave() {
    LEAVING.store(true, Ordering::Relaxed);
}

/// Ends this process: its store cannot go on in it. What must not be acknowledged has not been yet, so nothing is tidied up.
#[allow(unsafe_code)]
fn end(trouble: &Trouble, dir: &Path, has_peers: bool) {
    let begins_anew = match trouble {
        Trouble::SyncFailed(_) => false,
        Trouble::Stopped(_) => true,
        Trouble::Damaged(_) => has_peers,
    };
    if begins_anew && LEAVING.load(Ordering::Relaxed) {
        print_and_flush(&format!("meridian: {trouble}; the process was ending"));
    } else if begins_anew {
        print_and_flush(&format!("meridian: {trouble}; the process begins anew"));
        let mut arguments = std::env::args_os();
        let mut again = std::process::Command::new("/proc/self/exe");
        again.arg0(arguments.next().unwrap_or_default()).args(arguments).env(REOPENS, "1");
        // Answers only if it fails.
        let error = again.exec();
        print_and_flush(&format!("meridian: could not begin anew: {error}"));
    } else if matches!(trouble, Trouble::Damaged(_)) {
        print_and_flush(&format!(
            "meridian: {trouble}; nothing is served. `meridian store check --data-dir {}` lists what is lost",
            dir.display()
        ));
    } else {
        print_and_flush(&format!("meridian: {trouble}; the process ends, and the next one reads what is on the disk"));
    }
    // SAFETY: the call does not return. Destructors would wait for threads that wait for this one.
    unsafe { libc::_exit(1) }
}

/// How transactions use memory and keep old versions.
pub(super) fn txn_config(flags: &StoreFlags, memory: &MemoryPlan, collected_below: meridian_clock::Timestamp) -> TxnConfig {
    let defaults = TxnConfig::default();
    // A short TTL wants to be followed closely.
    let gc_period = (flags.gc_ttl / 4).clamp(Duration::from_secs(1), defaults.gc_period);
    let scan_tasks = std::thread::available_parallelism().map_or(1, |cores| cores.get().min(SCAN_TASKS_MAX));
    TxnConfig {
        gc_ttl: flags.gc_ttl,
        snapshot_age_max: flags.snapshot_age_max,
        collected_below,
        gc_period,
        proposal_bytes_max: proposal_bytes_of_tests().unwrap_or(defaults.proposal_bytes_max.min(thresholds::PROPOSAL_BYTES_CAP.get())),
        column_block_rows: defaults.column_block_rows.min(thresholds::COLUMN_BLOCK_ROWS_CAP.get()),
        scan_tasks,
        row_cache_bytes: memory.cache / 8 * 5,
        column_cache_bytes: memory.cache / 8,
        memory: memory.statements.clone(),
        unused_caches: flags.without_cache.clone(),
        ..defaults
    }
}

/// The test switch of debug builds: with `MERIDIAN_PROPOSAL_BYTES`, transactions spill after a few rows.
fn proposal_bytes_of_tests() -> Option<usize> {
    std::env::var("MERIDIAN_PROPOSAL_BYTES").ok().filter(|_| cfg!(debug_assertions))?.parse().ok()
}

/// Figures of the storage engine.
pub(super) fn metrics(engine: &dyn Engine) -> Vec<Metric> {
    let figures = engine.counters().into_iter();
    let metric = |(name, value): (&str, u64)| {
        let (full_name, help) = (format!("storage_{name}"), super::metrics::storage_help(name));
        if let Some(stem) = full_name.strip_suffix("_micros_total") {
            return Metric::seconds(&format!("{stem}_seconds_total"), help, std::time::Duration::from_micros(value));
        }
        if name.ends_with("_total") { Metric::counter(&full_name, help, value) } else { Metric::gauge(&full_name, help, value) }
    };
    figures.map(metric).collect()
}
