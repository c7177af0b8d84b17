//! The engine on disk: one RocksDB per store, one column family per space.
//!
//! # Durability
//!
//! ```text
//!   append ─▶ WAL buffer + memtable(log)                 sync  = WAL buffer written and fdatasynced
//!   apply  ─▶ memtables(data, lock, meta), no WAL        flush = those three memtables to SST files, in one manifest edit
//!   ingest ─▶ an SST file of `data`, durable at once (`ingest`)
//! ```
//! * Only `Log` uses the WAL. It is flushed by hand (`manual_wal_flush`), so an append is a copy in memory, and a sync is one write and one `fdatasync`
//!   for everything appended since the last.
//! * `atomic_flush` makes every flush, asked for or automatic, take the memtables of several families at the same sequence number and install them in one
//!   atomic manifest edit. So after a crash `Data`, `Lock` and `Meta` are those of one moment. What was applied later comes again from the Raft log.
//! * [`Engine::flush`] names the three state families only, so that log entries, which are cut soon, are not written a second time. Automatic flushes
//!   take all four.
//! * `Log` shares the database all the same: WAL replay brings back its memtable whatever the other families have flushed. RocksDB syncs closed WALs
//!   before it installs a flush, so no family is ever ahead of a torn WAL. Pipelined and unordered writes are off: neither goes with atomic flush.
//!
//! # Damage
//!
//! What was synced is all there, or the store does not open ([`examine()`]). RocksDB alone would replay the log up to the first damaged record and say
//! "ready". So records of the log are numbered (`numbers`), a file beside the database says how far it was synced (`witness`), and an examination before
//! every opening compares them. Blocks of data files are verified when they are read, and by a slow check of all of them (`scrub`). `trouble` has the
//! errors that end the store's life in this process.
//!
//! # Space
//!
//! RocksDB must never meet a full disk, since an error in a background job stops it for everybody. So a store refuses writes while less than a reserve is
//! free ([`RocksOptions::min_free_bytes`], which covers memtables that have yet to be flushed, and compactions):
//!
//! | refused | below |
//! |---|---|
//! | proposals, with [`StorageError::DiskFull`] | the reserve |
//! | proposals of cluster state and catalog, such as `DROP TABLE` | the limit of their append |
//! | appends: what was let in is also written | three quarters of it |
//! | applies, which carry out what the log accepted | half of it |
//! | appends that only delete, since they bring space back | a quarter |
//!
//! The reserve must never be zero. Measured on a full tmpfs: nothing synced was lost, but RocksDB refused every later write until the store was opened
//! again. The file system is asked again as it fills, and at every refused write, so the store recovers by itself. The store
//! compacts what was deleted and drops its old WAL files (`reclaim`).
//!
//! # Reads
//!
//! `Data` has a bloom filter over the key without its version, for blocks and for the memtable. So a point read asks one iterator for one prefix, and
//! files without the key are not touched. The other spaces are read by whole key. `Lock` is in memory, but for spans that hold much (`lock_space`).
//! Indexes and filters are partitioned (`options`). Every read of a file is timed, and gives up its thread's other work if the disk is slow (`read_meter`).

mod block_cache;
mod encrypted_env;
mod examine;
mod guard;
pub(crate) mod identity;
mod ingest;
mod latency;
mod lock_space;
mod log_format;
mod manifest;
mod metered_env;
mod numbers;
mod options;
mod read;
mod read_meter;
mod reclaim;
mod rekey;
mod rescue;
mod scratch;
mod scrub;
mod small_files;
mod table_counts;
mod tombstones;
mod trouble;
mod unknown_spans;
mod witness;

use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rocksdb::statistics::Ticker;
use rocksdb::{
    BottommostLevelCompaction, ColumnFamily, ColumnFamilyDescriptor, CompactOptions, DBRecoveryMode, DBWithThreadMode, ErrorKind,
    FlushOptions, Options, Range, SingleThreaded, WriteBatch, WriteBufferManager, WriteOptions,
};

use crate::disk_reads::ReadSpeed;
use crate::encryption::{KeyId, Keyring};
use crate::engine::{Batch, BatchOp, Engine, Reader, Result, Space, StorageError};
use crate::mvcc::ChangedKeys;
pub use block_cache::{BlockCache, BlockCacheUsage};
pub use examine::{Damage, DamagedFile, Examination, LogLoss, examine, examine_with, forget_damage};
use guard::{Admission, SpaceGuard};
pub use identity::{STORE_FORMAT, StoreId};
pub use latency::SYNC_DURATION;
use lock_space::LockSpace;
use numbers::Numbers;
use options::{database_options, family_options, plain_family_options};
use parking_lot::Mutex;
use read::{RocksSnapshot, bounded};
use read_meter::ReadMeter;
use reclaim::Reclaim;
pub use rekey::keys_in_use;
pub use rescue::{accept_loss, accept_loss_with, aside, read_all, read_all_with, set_aside, take_back};
pub use scratch::ScratchCopy;
use scrub::Scrub;
use trouble::Troubles;
pub use trouble::{Handler as TroubleHandler, Trouble};
use unknown_spans::KeyRange;
use witness::Witness;

type Db = DBWithThreadMode<SingleThreaded>;

/// A range of fewer keys is deleted key by key: RocksDB's range tombstones make every later read of the family dearer.
const RANGE_DELETE_FROM_KEYS: usize = 512;
/// What a write takes in RocksDB's batch beside its bytes.
const WRITE_OVERHEAD: usize = 12;
/// Log records up to this are votes, first entries of leaders and ends of transactions; what is new was refused before.
const SMALL_RECORD_BYTES: u64 = 4096;
/// A metadata proposal needs this much more free space than its append, so that the append is not refused after the proposal was admitted.
const METADATA_MARGIN_BYTES: u64 = 1 << 20;
/// RocksDB goes on by itself after some full disks. When there has been space for so long and it has not, it never will.
const RESUMES_WITHIN: Duration = Duration::from_secs(5);
/// Memtables of one family that wait for their flush in a backlog. RocksDB slows all writers at three.
const BACKLOG_MEMTABLES: u64 = 2;
/// Files of one family in level 0 in a backlog. Each of them slows reads.
const BACKLOG_LEVEL0_FILES: u64 = 16;
/// Bytes that compactions of one family have yet to rewrite in a backlog. RocksDB slows all writers at 64 GiB.
const BACKLOG_COMPACTION_BYTES: u64 = 32 << 30;

/// How a store is opened.
#[derive(Clone, Debug)]
pub struct RocksOptions {
    /// Bytes of cached blocks, indexes and filters.
    pub block_cache_bytes: usize,
    /// Bytes of memtables, all families together; beyond it the oldest are flushed.
    pub memtable_bytes: usize,
    /// Bytes of WAL at which everything is flushed, so that the WAL can be cut and a restart stays quick.
    pub wal_bytes_max: u64,
    /// Free bytes of the file system below which appends are refused.
    pub min_free_bytes: u64,
    /// Threads for flushes and compactions.
    pub background_jobs: i32,
    /// Data files kept open, of however many there are. A share of what the process may open: sockets need theirs.
    pub open_files_max: i32,
    /// Bytes of a data file, about: twice as many are half as many files.
    pub file_bytes: u64,
    /// What the slow check of the data files reads a second.
    pub scrub_bytes_per_second: u64,
}

impl Default for RocksOptions {
    fn default() -> Self {
        RocksOptions {
            block_cache_bytes: 128 << 20,
            memtable_bytes: 96 << 20,
            wal_bytes_max: 192 << 20,
            min_free_bytes: 256 << 20,
            background_jobs: 2,
            open_files_max: open_files_share(),
            file_bytes: 64 << 20,
            scrub_bytes_per_second: 4 << 20,
        }
    }
}

/// A quarter of the files that this process may open.
#[allow(unsafe_code)]
fn open_files_share() -> i32 {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the kernel only writes into the struct, which outlives the call.
    let answer = unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) };
    let files = if answer == 0 { limit.rlim_cur } else { 1024 };
    i32::try_from(files / 4).unwrap_or(i32::MAX).clamp(64, 64 << 10)
}

/// A store on disk.
pub struct RocksEngine {
    /// Fields are dropped in order: the witness looks once more at what the closed database has left, and only then others may open the store.
    db: Db,
    /// `None`: the store is only looked at.
    witness: Option<Witness>,
    _hold: File,
    dir: PathBuf,
    keys: Keyring,
    /// The key that all files were last found to be under.
    rekeyed_under: Mutex<Option<KeyId>>,
    numbers: Numbers,
    scrub: Scrub,
    reclaim: Reclaim,
    tombstones: Mutex<tombstones::Planner>,
    ingestion: ingest::Ingestion,
    troubles: Troubles,
    /// Since when a disk with space has been called full.
    stuck: Mutex<Option<Stuck>>,
    scrub_bytes_per_second: u64,
    /// Kept for its statistics.
    options: Options,
    cache: BlockCache,
    meter: Arc<ReadMeter>,
    changed_keys: ChangedKeys,
    id: StoreId,
    guard: SpaceGuard,
    locks: LockSpace,
    /// The last span of the lock space that a look could not read from the cache.
    missed_look: Mutex<Option<KeyRange>>,
    log_writes: WriteOptions,
    state_writes: WriteOptions,
    syncs: AtomicU64,
    flushes: AtomicU64,
    bytes_appended: AtomicU64,
    bytes_applied: AtomicU64,
}

/// A disk that has space and is called full.
struct Stuck {
    since: Instant,
    /// Bytes written by then: if there are more, it was over in between.
    written: u64,
}

impl fmt::Debug for RocksEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RocksEngine({})", self.db.path().display())
    }
}

fn family_name(space: Space) -> &'static str {
    match space {
        Space::Data => "data",
        Space::Lock => "lock",
        Space::Log => "log",
        Space::Meta => "meta",
    }
}

fn family_space(name: &str) -> Option<Space> {
    Space::ALL.into_iter().find(|space| family_name(*space) == name)
}

/// Keeps everybody else out of the store in `dir`, as long as the answer lives.
#[allow(unsafe_code)]
fn hold(dir: &Path) -> Result<File> {
    let in_use = || StorageError::Io(format!("{} is in use by another process", dir.display()));
    let failed = |error: std::io::Error| StorageError::Io(format!("locking {}: {error}", dir.display()));
    let file = File::open(dir).map_err(failed)?;
    match file.try_lock() {
        Err(std::fs::TryLockError::WouldBlock) => return Err(in_use()),
        // Some network file systems lock no directories; RocksDB's lock is left.
        Err(std::fs::TryLockError::Error(error)) => tracing::debug!(%error, dir = %dir.display(), "the directory cannot be locked"),
        Ok(()) => {}
    }
    // Older versions hold RocksDB's lock only.
    if let Ok(lock) = File::options().read(true).write(true).open(dir.join(identity::DATABASE_DIR).join("LOCK")) {
        // SAFETY: plain old data, which the kernel reads and writes during the call.
        let taken = unsafe {
            let mut asked: libc::flock = std::mem::zeroed();
            asked.l_type = libc::F_WRLCK as libc::c_short;
            libc::fcntl(std::os::fd::AsRawFd::as_raw_fd(&lock), libc::F_GETLK, &mut asked) == 0
                && asked.l_type != libc::F_UNLCK as libc::c_short
        };
        if taken {
            return Err(in_use());
        }
    }
    Ok(file)
}

impl RocksEngine {
    /// Opens the store in `dir`, or creates one if the directory is empty or absent.
    ///
    /// Refuses with [`StorageError::Format`] what is not a store, or one of a newer version, and with [`StorageError::Corruption`] one that lacks anything that was
    /// synced.
    pub fn open(dir: impl AsRef<Path>, options: &RocksOptions) -> Result<Self> {
        Self::open_with(dir.as_ref(), options, &Keyring::default())
    }

    /// Like [`RocksEngine::open`], and encrypts the store if there is a key. A missing key is a [`StorageError::Format`].
    pub fn open_with(dir: &Path, options: &RocksOptions, keys: &Keyring) -> Result<Self> {
        let (id, state) = identity::open_or_create(dir)?;
        let (hold, database) = (hold(dir)?, dir.join(identity::DATABASE_DIR));
        let mut last_number = 0;
        if state == identity::State::Ready {
            let seen = examine_with(dir, keys)?;
            if let Some(damage) = &seen.damage {
                return Err(StorageError::Corruption(format!("{}: {damage}", dir.display())));
            }
            seen.mend()?;
            last_number = seen.last_number;
        } else {
            rekey::require_keys(dir, keys)?;
        }
        scratch::remove_leftover(dir).and_then(|()| ingest::remove_leftovers(dir)).map_err(|error| examine::failed(dir, &error))?;
        if keys.current().is_some() {
            rekey::begin_encryption(dir, state)?;
        }
        let mut db_options = database_options(options);
        // If the store existed before, a missing database is damage, and never a reason to begin anew.
        db_options.create_if_missing(state == identity::State::Creating);
        db_options.create_missing_column_families(state == identity::State::Creating);
        let mut engine = Self::assemble(dir, id, hold, db_options, options, keys, |db_options, families| {
            Db::open_cf_descriptors(db_options, &database, families)
        })?;
        let witness = Witness::begin(dir, &database, keys, last_number);
        engine.witness = Some(witness.map_err(|e| StorageError::Io(format!("{}: the witness: {e}", dir.display())))?);
        engine.numbers = Numbers::after(last_number);
        if state == identity::State::Creating {
            engine.changed_keys = ChangedKeys::default();
        }
        identity::seal(dir, id)?;
        Ok(engine)
    }

    /// Opens what is legible of a store that may be damaged, to look at it. Nothing can be written.
    pub fn open_to_look(dir: impl AsRef<Path>, options: &RocksOptions) -> Result<Self> {
        Self::open_to_look_with(dir.as_ref(), options, &Keyring::default())
    }

    /// Like [`RocksEngine::open_to_look`], for a store that may be encrypted.
    pub fn open_to_look_with(dir: &Path, options: &RocksOptions, keys: &Keyring) -> Result<Self> {
        if !dir.join(identity::IDENTITY_FILE).exists() {
            return Err(StorageError::Format(format!("{} holds no store", dir.display())));
        }
        let (id, _) = identity::open_or_create(dir)?;
        rekey::require_keys(dir, keys)?;
        let (hold, database) = (hold(dir)?, dir.join(identity::DATABASE_DIR));
        let mut db_options = database_options(options);
        db_options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
        // Where the manifest tracks logs, a read-only open that does not verify them dereferences a null pointer in RocksDB 11.8.
        db_options.set_track_and_verify_wals_in_manifest(true);
        db_options.set_paranoid_checks(false);
        Self::assemble(dir, id, hold, db_options, options, keys, |db_options, families| {
            Db::open_cf_descriptors_read_only(db_options, &database, families, false)
        })
    }

    fn assemble(
        dir: &Path,
        id: StoreId,
        hold: File,
        mut db_options: Options,
        options: &RocksOptions,
        keys: &Keyring,
        open: impl FnOnce(&Options, Vec<ColumnFamilyDescriptor>) -> Result<Db, rocksdb::Error>,
    ) -> Result<Self> {
        let meter = Arc::new(ReadMeter::default());
        metered_env::install(&mut db_options, keys, meter.clone());
        let memtables = WriteBufferManager::new_write_buffer_manager(options.memtable_bytes, false);
        db_options.set_write_buffer_manager(&memtables);
        let cache = BlockCache::new(options.block_cache_bytes, &db_options);
        let families =
            Space::ALL.map(|space| ColumnFamilyDescriptor::new(family_name(space), family_options(space, options, &cache.cache)));
        let db = open(&db_options, families.into()).map_err(|e| opening(dir, &e))?;
        let (mut log_writes, mut state_writes) = (WriteOptions::new(), WriteOptions::new());
        log_writes.set_sync(false);
        state_writes.disable_wal(true);
        Ok(RocksEngine {
            db,
            witness: None,
            _hold: hold,
            dir: dir.to_owned(),
            keys: keys.clone(),
            rekeyed_under: Mutex::default(),
            numbers: Numbers::after(0),
            scrub: Scrub::default(),
            reclaim: Reclaim::default(),
            tombstones: Mutex::default(),
            ingestion: ingest::Ingestion::default(),
            troubles: Troubles::default(),
            stuck: Mutex::new(None),
            scrub_bytes_per_second: options.scrub_bytes_per_second,
            options: db_options,
            cache,
            meter,
            changed_keys: ChangedKeys::of_used_store(),
            id,
            guard: SpaceGuard::new(dir, options.min_free_bytes, memtables)?,
            locks: LockSpace::default(),
            missed_look: Mutex::default(),
            log_writes,
            state_writes,
            syncs: AtomicU64::new(0),
            flushes: AtomicU64::new(0),
            bytes_appended: AtomicU64::new(0),
            bytes_applied: AtomicU64::new(0),
        })
    }

    /// The identity of this store, given when it was created.
    pub fn store_id(&self) -> StoreId {
        self.id
    }

    /// The store's block cache.
    pub fn block_cache(&self) -> BlockCache {
        self.cache.clone()
    }

    /// For tests: runs `hook` as a part of every read of a data file, except those of flushes and compactions. Only the first call has an effect.
    pub fn on_read(&self, hook: impl Fn() + Send + Sync + 'static) {
        self.meter.hook.get_or_init(|| Box::new(hook));
    }

    /// Changes the reserve. Used by operators who need the last of the space, and by tests.
    pub fn set_min_free_bytes(&self, bytes: u64) {
        self.guard.set_min_free_bytes(bytes);
    }

    /// Sets the handler that is told when this store cannot go on in this process.
    pub fn on_trouble(&self, handler: TroubleHandler) {
        self.troubles.handle(handler);
    }

    /// What was told.
    pub fn trouble(&self) -> Option<Trouble> {
        self.troubles.told()
    }

    fn look_at_files(&self) {
        let look = |witness: &Witness| witness.look(|| self.numbers.written());
        if let Some(Err(error)) = self.witness.as_ref().map(look) {
            tracing::warn!(%error, "the files of the store could not be checked; this is tried again");
        }
    }

    /// RocksDB refused to read `space`: what that means to the caller. Of damage everybody hears, once it has been read again.
    fn unread(&self, space: Space, error: rocksdb::Error) -> StorageError {
        let error = translate(error);
        if let (StorageError::Io(why), Space::Log | Space::Meta) = (&error, space) {
            // A reader of rows gets an error. A replica that cannot read its own log or state stops for good.
            self.troubles.tell(Trouble::Stopped(why.clone()));
        }
        if let StorageError::Corruption(what) = &error
            && self.troubles.told().is_none()
        {
            if self.is_damaged_still(what) {
                if let Err(error) = examine::note_damage(&self.dir, what) {
                    tracing::error!(%error, "the damage could not be noted in the store");
                }
                self.troubles.tell(Trouble::Damaged(what.clone()));
            } else {
                tracing::warn!(
                    what,
                    "a checksum did not hold, and held when the file was read again: the memory or the path to the disk may be at fault"
                );
            }
        }
        error
    }

    /// Reads the file that RocksDB complains of through once more.
    fn is_damaged_still(&self, what: &str) -> bool {
        let named = |name: &str| !name.is_empty() && what.contains(name.trim_start_matches('/'));
        let Some(file) = self.db.live_files().unwrap_or_default().into_iter().find(|file| named(&file.name)) else { return true };
        let Some(space) = family_space(&file.column_family_name) else { return true };
        let from = file.start_key.unwrap_or_default();
        scrub::read_through(&self.db, space, &from, file.end_key.as_deref(), u64::MAX).is_err()
    }

    /// RocksDB refused to write, and whoever asked stops, or tries again for ever.
    fn unwritten(&self, error: rocksdb::Error) -> StorageError {
        let error = self.unread(Space::Meta, error);
        match &error {
            StorageError::DiskFull(why) => {
                let written = self.bytes_appended.load(Ordering::Relaxed) + self.bytes_applied.load(Ordering::Relaxed);
                let mut stuck = self.stuck.lock();
                match &*stuck {
                    Some(then) if then.written == written && self.guard.has_room() => {
                        if then.since.elapsed() >= RESUMES_WITHIN {
                            self.troubles.tell(Trouble::Stopped(why.clone()));
                        }
                    }
                    _ => *stuck = Some(Stuck { since: Instant::now(), written }),
                }
            }
            StorageError::Corruption(_) => {}
            StorageError::Io(why) | StorageError::Format(why) => self.troubles.tell(Trouble::Stopped(why.clone())),
        }
        error
    }

    /// Rewrites `[start, end)` of `space` so that deleted keys give their space back.
    pub fn compact(&self, space: Space, start: &[u8], end: &[u8]) -> Result<()> {
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        options.set_exclusive_manual_compaction(false);
        self.db.compact_range_cf_opt(self.family(space)?, Some(start), Some(end), &options);
        Ok(())
    }

    fn family(&self, space: Space) -> Result<&ColumnFamily> {
        // All families were opened with the database; a look-up in a map of five.
        self.db.cf_handle(family_name(space)).ok_or_else(|| StorageError::Io(format!("no column family {}", family_name(space))))
    }

    fn encode(&self, batch: &Batch) -> Result<WriteBatch> {
        let mut out = WriteBatch::with_capacity_bytes(batch.bytes() as usize + WRITE_OVERHEAD * batch.ops.len());
        let (mut puts_before, mut last) = (false, None);
        for op in &batch.ops {
            match op {
                BatchOp::Put { space, key, value } => {
                    puts_before = true;
                    // Families are found by name, which the thousands of rows of a load would notice.
                    let family = match last {
                        Some((of, family)) if of == *space => family,
                        _ => self.family(*space)?,
                    };
                    last = Some((*space, family));
                    out.put_cf(family, key, value);
                }
                BatchOp::Delete { space, key } => out.delete_cf(self.family(*space)?, key),
                BatchOp::DeleteRange { start, end, .. } if start >= end => {}
                BatchOp::DeleteRange { space, start, end } => {
                    // Puts of this very batch are not in the database yet, so a look there would miss them.
                    if puts_before || !self.delete_few(&mut out, *space, start, end)? {
                        out.delete_range_cf(self.family(*space)?, start, end);
                    }
                }
            }
        }
        Ok(out)
    }

    /// Deletes the keys of the range one by one if they are few; answers whether they were. The caller owns the range: nobody else writes there.
    fn delete_few(&self, out: &mut WriteBatch, space: Space, start: &Bytes, end: &Bytes) -> Result<bool> {
        let family = self.family(space)?;
        let mut keys = Vec::new();
        let mut iterator = self.db.raw_iterator_cf_opt(family, bounded(start, end));
        iterator.seek_to_first();
        while let Some(key) = iterator.key() {
            if keys.len() == RANGE_DELETE_FROM_KEYS {
                return Ok(false);
            }
            keys.push(key.to_vec());
            iterator.next();
        }
        iterator.status().map_err(|error| self.unwritten(error))?;
        keys.iter().for_each(|key| out.delete_cf(family, key));
        Ok(true)
    }
}

impl Drop for RocksEngine {
    fn drop(&mut self) {
        // Closing flushes the memtables that have no WAL; the log's last appends are in the WAL's buffer.
        if self.witness.is_some()
            && let Err(error) = self.sync()
        {
            tracing::error!(%error, store = %self.db.path().display(), "the last appends may be lost: the log could not be synced on closing");
        }
    }
}

impl Engine for RocksEngine {
    fn snapshot<'a>(&'a self) -> Box<dyn Reader + 'a> {
        Box::new(RocksSnapshot { engine: self, snapshot: self.db.snapshot() })
    }

    fn admit_proposal(&self, bytes: u64) -> Result<()> {
        self.guard.admit(bytes, Admission::Propose)
    }

    fn admit_metadata_proposal(&self, bytes: u64) -> Result<()> {
        // The log record adds a key and Raft's fields to the proposal.
        let kind = if bytes < SMALL_RECORD_BYTES * 3 / 4 { Admission::Apply } else { Admission::Append };
        self.guard.admit(bytes + METADATA_MARGIN_BYTES, kind)
    }

    fn disk_space(&self) -> Option<crate::engine::DiskSpace> {
        self.guard.disk_space()
    }

    fn is_backlogged(&self) -> bool {
        let reaches = |name: &str, limit: u64| Space::ALL.into_iter().any(|space| self.property_sum(&[space], name) >= limit);
        reaches("rocksdb.num-immutable-mem-table", BACKLOG_MEMTABLES)
            || reaches("rocksdb.num-files-at-level0", BACKLOG_LEVEL0_FILES)
            || reaches("rocksdb.estimate-pending-compaction-bytes", BACKLOG_COMPACTION_BYTES)
    }

    fn read_speed(&self) -> ReadSpeed {
        if self.meter.is_slow() { ReadSpeed::Slow } else { ReadSpeed::Fast }
    }

    fn cache_bytes(&self) -> Option<u64> {
        Some(self.cache.capacity() as u64)
    }

    fn changed_keys(&self) -> Option<&ChangedKeys> {
        Some(&self.changed_keys)
    }

    fn append(&self, batch: &Batch) -> Result<()> {
        let bytes = batch.bytes();
        let grows = batch.ops.iter().any(|op| matches!(op, BatchOp::Put { .. }));
        let kind = match grows {
            false => Admission::AppendDeletes,
            // A vote, a leader's first entry, the end of a transaction: without them not even reads go on.
            true if bytes < SMALL_RECORD_BYTES => Admission::Apply,
            true => Admission::Append,
        };
        self.guard.admit(bytes, kind)?;
        let mut encoded = self.encode(batch)?;
        let written = self.numbers.next(|mark| {
            encoded.put_log_data(mark.encode());
            self.db.write_opt(encoded, &self.log_writes)
        });
        written.map_err(|error| self.unwritten(error))?;
        self.reclaim.note_deletions(batch);
        self.bytes_appended.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        let _timer = SYNC_DURATION.start_timer();
        let written = self.numbers.written();
        if let Err(error) = self.db.flush_wal(true) {
            let error = translate(error);
            self.troubles.tell(Trouble::SyncFailed(error.to_string()));
            return Err(error);
        }
        let synced = self.numbers.synced(written);
        if let Some(witness) = &self.witness {
            witness.synced(synced);
        }
        self.syncs.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn apply(&self, batch: &Batch) -> Result<()> {
        let bytes = batch.bytes();
        // What frees space is let in where there is hardly any left.
        let frees = batch.ops.iter().any(|op| matches!(op, BatchOp::DeleteRange { space: Space::Data, .. }));
        self.guard.admit(bytes, if frees { Admission::AppendDeletes } else { Admission::Apply })?;
        let encoded = self.encode(batch)?;
        let written = self.db.write_opt(encoded, &self.state_writes).map_err(|error| self.unwritten(error));
        if written.is_ok() {
            self.locks.wrote(batch, &|span| self.look_at_locks(span))
        } else {
            self.locks.forget()
        }
        written?;
        self.changed_keys.note(batch);
        self.reclaim.note_deletions(batch);
        self.bytes_applied.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    fn ingest(&self, rows: &Batch) -> Result<()> {
        if self.try_ingest(rows)? { Ok(()) } else { self.apply(rows) }
    }

    fn flush(&self) -> Result<()> {
        let mut options = FlushOptions::default();
        options.set_wait(true);
        let families = [self.family(Space::Data)?, self.family(Space::Lock)?, self.family(Space::Meta)?];
        self.db.flush_cfs_opt(&[&families[0], &families[1], &families[2]], &options).map_err(|error| self.unwritten(error))?;
        self.flushes.fetch_add(1, Ordering::Relaxed);
        self.look_at_files();
        Ok(())
    }

    fn tend(&self, since_last: Duration) {
        if let Err(error) = self.reclaim_space(since_last) {
            tracing::warn!(%error, "disk space could not be reclaimed; the store tries again");
        }
        if let Err(error) = self.compact_tombstones(since_last) {
            tracing::warn!(%error, "files with many tombstones could not be compacted; the store tries again");
        }
        if let Err(error) = self.merge_small_files() {
            tracing::warn!(%error, "small data files could not be merged; the store tries again");
        }
        if let Err(error) = self.rekey() {
            tracing::warn!(%error, "the store's files could not be brought under the current key; the store tries again");
        }
        self.look_at_files();
        self.repeat_missed_look();
        let budget = self.scrub_bytes_per_second.saturating_mul(since_last.as_millis() as u64) / 1000;
        if let Err(error) = self.scrub.step(&self.db, budget) {
            let error = self.unread(Space::Data, error);
            tracing::warn!(%error, "the slow check of the data files could not go on; it tries again");
        }
    }

    fn approximate_size(&self, space: Space, start: &[u8], end: &[u8]) -> Result<u64> {
        if start >= end {
            return Ok(0);
        }
        Ok(self.db.get_approximate_sizes_cf(self.family(space)?, &[Range::new(start, end)]).iter().sum())
    }

    fn counters(&self) -> Vec<(&'static str, u64)> {
        let property = |name: &str| {
            let of = |space| self.family(space).ok().and_then(|f| self.db.property_int_value_cf(f, name).ok().flatten()).unwrap_or(0);
            Space::ALL.map(of).iter().sum::<u64>()
        };
        let (scrubbed, scrub_rounds) = self.scrub.figures();
        vec![
            ("scrubbed_bytes_total", scrubbed),
            ("scrub_rounds_total", scrub_rounds),
            ("damaged", u64::from(matches!(self.troubles.told(), Some(Trouble::Damaged(_))))),
            ("syncs_total", self.syncs.load(Ordering::Relaxed)),
            ("flushes_total", self.flushes.load(Ordering::Relaxed)),
            ("appended_bytes_total", self.bytes_appended.load(Ordering::Relaxed)),
            ("applied_bytes_total", self.bytes_applied.load(Ordering::Relaxed)),
            ("ingested_bytes_total", self.ingestion.bytes()),
            ("writes_refused_total", self.guard.refused()),
            ("free_bytes", self.guard.free_bytes().unwrap_or(0)),
            ("wal_written_bytes_total", self.options.get_ticker_count(Ticker::WalFileBytes)),
            ("flush_written_bytes_total", self.options.get_ticker_count(Ticker::FlushWriteBytes)),
            ("compaction_written_bytes_total", self.options.get_ticker_count(Ticker::CompactWriteBytes)),
            ("block_cache_hits_total", self.options.get_ticker_count(Ticker::BlockCacheHit)),
            ("block_cache_misses_total", self.options.get_ticker_count(Ticker::BlockCacheMiss)),
            ("block_cache_bytes", self.cache.usage().bytes as u64),
            ("block_cache_limit_bytes", self.cache.capacity() as u64),
            (
                "filter_skips_total",
                self.options.get_ticker_count(Ticker::NonLastLevelSeekFiltered)
                    + self.options.get_ticker_count(Ticker::LastLevelSeekFiltered),
            ),
            ("write_stall_micros_total", self.options.get_ticker_count(Ticker::StallMicros)),
            ("memtable_bytes", property("rocksdb.cur-size-all-mem-tables")),
            ("sst_bytes", property("rocksdb.total-sst-files-size")),
            ("live_data_bytes", property("rocksdb.estimate-live-data-size")),
            ("pending_compaction_bytes", property("rocksdb.estimate-pending-compaction-bytes")),
            // RocksDB counts the errors of all column families in the default one.
            ("background_errors_total", self.db.property_int_value("rocksdb.background-errors").ok().flatten().unwrap_or(0)),
        ]
    }
}

fn opening(dir: &Path, error: &rocksdb::Error) -> StorageError {
    match error.kind() {
        ErrorKind::IOError if error.as_ref().contains("lock") => {
            StorageError::Io(format!("{} is in use by another process ({error})", dir.display()))
        }
        // Files have been looked at, and are there: RocksDB does not like how it is asked. No reason to give a store up.
        ErrorKind::NotSupported | ErrorKind::InvalidArgument => StorageError::Format(format!("{}: {error}", dir.display())),
        _ => match translate(error.clone()) {
            // The manifest has been read already and is whole; RocksDB blames it for the data files that it names.
            StorageError::Corruption(detail) if !detail.contains(".sst") => {
                StorageError::Corruption(format!("{}: a data file (.sst) cannot be opened: {detail}", dir.display()))
            }
            StorageError::Corruption(detail) => StorageError::Corruption(format!("{}: {detail}", dir.display())),
            other => other,
        },
    }
}

fn translate(error: rocksdb::Error) -> StorageError {
    match error.kind() {
        ErrorKind::Corruption => StorageError::Corruption(error.into_string()),
        _ if error.as_ref().contains("No space left on device") => StorageError::DiskFull(error.into_string()),
        _ => StorageError::Io(error.into_string()),
    }
}
