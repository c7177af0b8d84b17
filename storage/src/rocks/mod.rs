//! The engine on disk: one RocksDB per store, one column family per space.
//!
//! # Durability
//!
//! ```text
//!   append ─▶ WAL buffer + memtable(log)                 sync  = WAL buffer written and fdatasynced
//!   apply  ─▶ memtables(data, lock, meta), no WAL        flush = those three memtables to SST files, in one manifest edit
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

mod encrypted_env;
mod examine;
mod guard;
pub(crate) mod identity;
mod latency;
mod lock_space;
mod log_format;
mod manifest;
mod numbers;
mod reclaim;
mod rekey;
mod rescue;
mod scratch;
mod scrub;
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
use rocksdb::statistics::{StatsLevel, Ticker};
use rocksdb::{
    BlockBasedOptions, BottommostLevelCompaction, Cache, ColumnFamily, ColumnFamilyDescriptor, CompactOptions, DBCompressionType,
    DBRawIteratorWithThreadMode, DBRecoveryMode, DBWithThreadMode, ErrorKind, FlushOptions, Options, Range, ReadOptions, SingleThreaded,
    SliceTransform, SnapshotWithThreadMode, WriteBatch, WriteBufferManager, WriteOptions,
};

use crate::encryption::{KeyId, Keyring};
use crate::engine::{Batch, BatchOp, Bounds, Cursor, Engine, Reader, Result, Space, StorageError};
pub use examine::{Damage, DamagedFile, Examination, LogLoss, examine, examine_with, forget_damage};
use guard::{Admission, SpaceGuard};
pub use identity::{STORE_FORMAT, StoreId};
pub use latency::SYNC_DURATION;
use lock_space::{Entries, LOOK_MAX, LockSpace};
use numbers::Numbers;
use parking_lot::Mutex;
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
/// Deleted entries that a look at the lock space steps over.
const SKIPS_MAX: u64 = 16_384;
/// What a write takes in RocksDB's batch beside its bytes.
const WRITE_OVERHEAD: usize = 12;
/// Bytes of the version part of a `Data` key.
const VERSION_BYTES: usize = 8;
/// Log records up to this are votes, first entries of leaders and ends of transactions; what is new was refused before.
const SMALL_RECORD_BYTES: u64 = 4096;
/// A metadata proposal needs this much more free space than its append, so that the append is not refused after the proposal was admitted.
const METADATA_MARGIN_BYTES: u64 = 1 << 20;
/// RocksDB goes on by itself after some full disks. When there has been space for so long and it has not, it never will.
const RESUMES_WITHIN: Duration = Duration::from_secs(5);
/// Memtables of one family that wait for their flush in a backlog. RocksDB slows all writers at three.
const BACKLOG_MEMTABLES: u64 = 2;
/// Files of one family in level 0 in a backlog. RocksDB slows all writers at twenty.
const BACKLOG_LEVEL0_FILES: u64 = 16;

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
    troubles: Troubles,
    /// Since when a disk with space has been called full.
    stuck: Mutex<Option<Stuck>>,
    scrub_bytes_per_second: u64,
    /// Kept for its statistics.
    options: Options,
    cache: Cache,
    id: StoreId,
    guard: SpaceGuard,
    locks: LockSpace,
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
        scratch::remove_leftover(dir).map_err(|error| examine::failed(dir, &error))?;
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
        encrypted_env::encrypt(&mut db_options, keys);
        let cache = Cache::new_hyper_clock_cache(options.block_cache_bytes, 0);
        let families = Space::ALL.map(|space| ColumnFamilyDescriptor::new(family_name(space), family_options(space, options, &cache)));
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
            troubles: Troubles::default(),
            stuck: Mutex::new(None),
            scrub_bytes_per_second: options.scrub_bytes_per_second,
            options: db_options,
            cache,
            id,
            guard: SpaceGuard::new(dir, options.min_free_bytes)?,
            locks: LockSpace::default(),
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

    /// What the lock space holds in `span`, if that is little. Not where one would have to step over many deleted entries to find out.
    fn look_at_locks(&self, span: &KeyRange) -> Option<Entries> {
        let mut options = ReadOptions::default();
        options.set_total_order_seek(true);
        if let Some(end) = &span.end {
            options.set_iterate_upper_bound(&end[..]);
        }
        options.set_max_skippable_internal_keys(SKIPS_MAX);
        let mut iterator = self.db.raw_iterator_cf_opt(self.family(Space::Lock).ok()?, options);
        let mut found = Vec::new();
        iterator.seek(&span.start);
        while let Some((key, value)) = iterator.item() {
            if found.len() == LOOK_MAX {
                return None;
            }
            found.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            iterator.next();
        }
        iterator.status().is_ok().then_some(found)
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

impl Reader for RocksEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>> {
        if space == Space::Lock
            && let Some(known) = self.locks.get(key, &|span| self.look_at_locks(span))
        {
            return Ok(known);
        }
        let found = self.db.get_pinned_cf(self.family(space)?, key).map_err(|error| self.unread(space, error))?;
        Ok(found.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        if space == Space::Lock
            && let Some(cursor) = self.locks.cursor(lower, upper, &|span| self.look_at_locks(span))
        {
            return Ok(Box::new(cursor));
        }
        let iterator = self.db.raw_iterator_cf_opt(self.family(space)?, bounded(lower, upper));
        Ok(Box::new(RocksCursor { engine: self, space, iterator }))
    }

    fn uncached_cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        let mut options = bounded(lower, upper);
        options.fill_cache(false);
        Ok(Box::new(RocksCursor { engine: self, space, iterator: self.db.raw_iterator_cf_opt(self.family(space)?, options) }))
    }

    fn first_in(&self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Option<(Bytes, Bytes)>> {
        let options = point_options(space, lower, upper).unwrap_or_else(|| bounded(lower, upper));
        first(&mut self.db.raw_iterator_cf_opt(self.family(space)?, options), lower, upper).map_err(|error| self.unread(space, error))
    }

    fn firsts(&self, space: Space, bounds: &[Bounds]) -> Result<Vec<Option<(Bytes, Bytes)>>> {
        let Some((lower, upper)) = bounds.first() else { return Ok(Vec::new()) };
        // One iterator for all keys: making one costs as much as a search, and the filters are asked at every seek.
        if bounds.len() == 1 || !bounds.iter().all(|(lower, upper)| is_one_key(space, lower, upper)) {
            return bounds.iter().map(|(lower, upper)| self.first_in(space, lower, upper)).collect();
        }
        let options = point_options(space, lower, upper).unwrap_or_else(|| bounded(lower, upper));
        let mut iterator = self.db.raw_iterator_cf_opt(self.family(space)?, options);
        bounds.iter().map(|(lower, upper)| first(&mut iterator, lower, upper).map_err(|error| self.unread(space, error))).collect()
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
        reaches("rocksdb.num-immutable-mem-table", BACKLOG_MEMTABLES) || reaches("rocksdb.num-files-at-level0", BACKLOG_LEVEL0_FILES)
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
        self.reclaim.note_deletions(batch);
        self.bytes_applied.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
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
        if let Err(error) = self.rekey() {
            tracing::warn!(%error, "the store's files could not be brought under the current key; the store tries again");
        }
        self.look_at_files();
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
            ("scrubbed_bytes", scrubbed),
            ("scrub_rounds", scrub_rounds),
            ("damaged", u64::from(matches!(self.troubles.told(), Some(Trouble::Damaged(_))))),
            ("syncs", self.syncs.load(Ordering::Relaxed)),
            ("flushes", self.flushes.load(Ordering::Relaxed)),
            ("bytes_appended", self.bytes_appended.load(Ordering::Relaxed)),
            ("bytes_applied", self.bytes_applied.load(Ordering::Relaxed)),
            ("writes_refused", self.guard.refused()),
            ("free_bytes", self.guard.free_bytes().unwrap_or(0)),
            ("wal_bytes_written", self.options.get_ticker_count(Ticker::WalFileBytes)),
            ("flush_bytes_written", self.options.get_ticker_count(Ticker::FlushWriteBytes)),
            ("compaction_bytes_written", self.options.get_ticker_count(Ticker::CompactWriteBytes)),
            ("block_cache_hits", self.options.get_ticker_count(Ticker::BlockCacheHit)),
            ("block_cache_misses", self.options.get_ticker_count(Ticker::BlockCacheMiss)),
            ("block_cache_bytes", self.cache.get_usage() as u64),
            (
                "filter_skips",
                self.options.get_ticker_count(Ticker::NonLastLevelSeekFiltered)
                    + self.options.get_ticker_count(Ticker::LastLevelSeekFiltered),
            ),
            ("write_stall_micros", self.options.get_ticker_count(Ticker::StallMicros)),
            ("memtable_bytes", property("rocksdb.cur-size-all-mem-tables")),
            ("sst_bytes", property("rocksdb.total-sst-files-size")),
            ("live_data_bytes", property("rocksdb.estimate-live-data-size")),
            ("pending_compaction_bytes", property("rocksdb.estimate-pending-compaction-bytes")),
            // RocksDB counts the errors of all column families in the default one.
            ("background_errors", self.db.property_int_value("rocksdb.background-errors").ok().flatten().unwrap_or(0)),
        ]
    }
}

struct RocksSnapshot<'a> {
    engine: &'a RocksEngine,
    snapshot: SnapshotWithThreadMode<'a, Db>,
}

impl Reader for RocksSnapshot<'_> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>> {
        let found = self.snapshot.get_pinned_cf(self.engine.family(space)?, key).map_err(|error| self.engine.unread(space, error))?;
        Ok(found.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        let iterator = self.snapshot.raw_iterator_cf_opt(self.engine.family(space)?, bounded(lower, upper));
        Ok(Box::new(RocksCursor { engine: self.engine, space, iterator }))
    }

    fn uncached_cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        let mut options = bounded(lower, upper);
        options.fill_cache(false);
        let iterator = self.snapshot.raw_iterator_cf_opt(self.engine.family(space)?, options);
        Ok(Box::new(RocksCursor { engine: self.engine, space, iterator }))
    }

    fn first_in(&self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Option<(Bytes, Bytes)>> {
        let options = point_options(space, lower, upper).unwrap_or_else(|| bounded(lower, upper));
        let mut iterator = self.snapshot.raw_iterator_cf_opt(self.engine.family(space)?, options);
        first(&mut iterator, lower, upper).map_err(|error| self.engine.unread(space, error))
    }
}

struct RocksCursor<'a> {
    engine: &'a RocksEngine,
    space: Space,
    iterator: DBRawIteratorWithThreadMode<'a, Db>,
}

impl Cursor for RocksCursor<'_> {
    fn seek(&mut self, key: &[u8]) {
        self.iterator.seek(key);
    }
    fn seek_for_prev(&mut self, key: &[u8]) {
        self.iterator.seek_for_prev(key);
    }
    fn seek_to_first(&mut self) {
        self.iterator.seek_to_first();
    }
    fn seek_to_last(&mut self) {
        self.iterator.seek_to_last();
    }
    fn next(&mut self) {
        self.iterator.next();
    }
    fn prev(&mut self) {
        self.iterator.prev();
    }
    fn valid(&self) -> bool {
        self.iterator.valid()
    }
    fn key(&self) -> &[u8] {
        self.iterator.key().unwrap_or_default()
    }
    fn value(&self) -> &[u8] {
        self.iterator.value().unwrap_or_default()
    }
    fn entry(&self) -> Option<(&[u8], &[u8])> {
        self.iterator.item()
    }
    fn status(&self) -> Result<()> {
        self.iterator.status().map_err(|error| self.engine.unread(self.space, error))
    }
}

fn first(iterator: &mut DBRawIteratorWithThreadMode<'_, Db>, lower: &[u8], upper: &[u8]) -> Result<Option<(Bytes, Bytes)>, rocksdb::Error> {
    iterator.seek(lower);
    match iterator.item() {
        Some((key, value)) if key < upper => Ok(Some((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)))),
        Some(_) => Ok(None),
        None => iterator.status().map(|()| None),
    }
}

/// An iterator over `[lower, upper)` that ignores prefixes and their filters.
fn bounded(lower: &[u8], upper: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_total_order_seek(true);
    options.set_iterate_lower_bound(lower);
    options.set_iterate_upper_bound(upper.max(lower));
    options
}

/// Whether these are the bounds of the versions of one key: `lower` is a prefix that ends in 00 00 and a version, `upper` the same prefix ending in
/// 00 01 (see `mvcc::format`).
fn is_one_key(space: Space, lower: &[u8], upper: &[u8]) -> bool {
    let prefix = lower.len().checked_sub(VERSION_BYTES).filter(|&n| n >= 2 && n == upper.len());
    prefix.is_some_and(|n| space == Space::Data && lower[..n].ends_with(&[0, 0]) && upper[n - 1] == 1 && lower[..n - 1] == upper[..n - 1])
}

/// For the versions of one key: the filters apply, and no bounds have to be copied because the prefix ends the iteration.
fn point_options(space: Space, lower: &[u8], upper: &[u8]) -> Option<ReadOptions> {
    is_one_key(space, lower, upper).then(|| {
        let mut options = ReadOptions::default();
        options.set_prefix_same_as_start(true);
        options
    })
}

fn database_options(options: &RocksOptions) -> Options {
    // A compaction waits for its last megabyte before it writes the next, so the log's fsync never queues behind more. The crate has no setter.
    let mut db = Options::default().get_options_from_string("strict_bytes_per_sync=true").unwrap_or_default();
    db.set_atomic_flush(true);
    db.set_manual_wal_flush(true);
    // The look before the opening has cut off what was never synced, and refused the store if anything else is not whole. Every other mode goes on after some
    // damage, and says so in RocksDB's own log at most: the point-in-time mode replays up to the first damaged record, whatever was synced behind it.
    db.set_wal_recovery_mode(DBRecoveryMode::AbsoluteConsistency);
    db.set_track_and_verify_wals_in_manifest(true);
    db.set_max_total_wal_size(options.wal_bytes_max);
    db.set_write_buffer_manager(&WriteBufferManager::new_write_buffer_manager(options.memtable_bytes, false));
    db.set_max_background_jobs(options.background_jobs.max(2));
    db.set_max_open_files(options.open_files_max);
    // Written steadily in the background instead of all at once, which would stall the log's fsync.
    db.set_bytes_per_sync(1 << 20);
    db.set_keep_log_file_num(4);
    db.set_max_log_file_size(8 << 20);
    db.set_stats_dump_period_sec(0);
    db.enable_statistics();
    db.set_statistics_level(StatsLevel::ExceptHistogramOrTimers);
    db
}

fn family_options(space: Space, options: &RocksOptions, cache: &Cache) -> Options {
    let mut family = Options::default();
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    table.set_cache_index_and_filter_blocks(true);
    table.set_cache_index_and_filter_blocks_with_high_priority(true);
    table.set_pin_l0_filter_and_index_blocks_in_cache(true);
    table.set_format_version(5);
    table.set_block_size(16 << 10);
    table.set_bloom_filter(10.0, false);
    table.set_optimize_filters_for_memory(true);
    family.set_level_compaction_dynamic_level_bytes(true);
    family.set_write_buffer_size((options.memtable_bytes / 2).clamp(1 << 20, 64 << 20));
    family.set_max_write_buffer_number(4);
    family.set_target_file_size_base(options.file_bytes);
    family.set_compression_type(DBCompressionType::Lz4);
    match space {
        Space::Data => {
            table.set_whole_key_filtering(false);
            family.set_prefix_extractor(SliceTransform::create("meridian.key", without_version, Some(has_version)));
            family.set_memtable_prefix_bloom_ratio(0.1);
            // Collected versions leave tombstones that every scan would step over.
            family.add_compact_on_deletion_collector_factory(4096, 2048, 0.5);
        }
        Space::Lock => {
            family.set_memtable_prefix_bloom_ratio(0.1);
            family.set_memtable_whole_key_filtering(true);
            // By density, not by share: a file that holds nothing but the range deletions of a load would have its intents merged while most of them still stand.
            family.add_compact_on_deletion_collector_factory(1024, 256, 0.0);
            short_lived(&mut family);
        }
        Space::Log => short_lived(&mut family),
        Space::Meta => {}
    }
    family.set_block_based_table_factory(&table);
    family
}

/// What RocksDB must know of a family to read it, and no more.
fn plain_family_options(space: Space) -> Options {
    family_options(space, &RocksOptions::default(), &Cache::new_hyper_clock_cache(1 << 20, 0))
}

/// Most of it is gone before it would be worth merging, or compressing.
fn short_lived(family: &mut Options) {
    family.set_level_zero_file_num_compaction_trigger(8);
    let (fresh, merged) = (DBCompressionType::None, DBCompressionType::Lz4);
    family.set_compression_per_level(&[fresh, merged, merged, merged, merged, merged, merged]);
}

fn without_version(key: &[u8]) -> &[u8] {
    &key[..key.len() - VERSION_BYTES]
}

fn has_version(key: &[u8]) -> bool {
    key.len().checked_sub(VERSION_BYTES).is_some_and(|n| key[..n].ends_with(&[0, 0]))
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

/// Opens the store and hands it out as the disk seam.
pub fn open(dir: impl AsRef<Path>, options: &RocksOptions) -> Result<Arc<dyn Engine>> {
    Ok(Arc::new(RocksEngine::open(dir, options)?))
}
