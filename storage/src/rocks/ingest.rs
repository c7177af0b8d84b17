//! Stores a sorted batch as an SST file of its own, which skips the memtable and most compaction.
//!
//! RocksDB pauses all writers, the log included, while it adds a file, and would flush an overlapping memtable within that pause. So a small batch
//! goes to the memtable, and so does one whose span holds keys. Overlapping tombstones are flushed beforehand.
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

use librocksdb_sys::{rocksdb_column_family_handle_t, rocksdb_t};
use meridian_clock::thresholds::INGEST_FILE_BYTES_MIN;
use rocksdb::{AsColumnFamilyRef as _, AsRawPtr as _, ErrorKind, IngestExternalFileOptions};

use super::guard::Admission;
use super::{RocksEngine, translate};
use crate::engine::{Batch, Engine as _, Reader as _, Result, Space, StorageError};

/// The directory in the store that holds files while they are written.
const INGEST_DIR: &str = "ingest";

#[repr(C)]
struct Entry {
    key: *const u8,
    key_bytes: usize,
    value: *const u8,
    value_bytes: usize,
}

unsafe extern "C" {
    fn meridian_write_sst(
        db: *mut rocksdb_t,
        family: *mut rocksdb_column_family_handle_t,
        path: *const c_char,
        entries: *const Entry,
        count: usize,
    ) -> *mut c_char;
}

/// The counters of one store.
#[derive(Debug, Default)]
pub(super) struct Ingestion {
    next_file: AtomicU64,
    bytes: AtomicU64,
}

impl Ingestion {
    /// Bytes of the keys and values that were ingested.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }
}

/// Deletes the files that a crash has left in the store `dir`. One may be a second link to a data file, and must not be overwritten.
pub(super) fn remove_leftovers(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir.join(INGEST_DIR)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

impl RocksEngine {
    /// `false`: the rows must go to the memtable. That write also reports a disk that has failed.
    pub(super) fn try_ingest(&self, rows: &Batch) -> Result<bool> {
        let bytes = rows.bytes();
        let Some(puts) = (bytes >= INGEST_FILE_BYTES_MIN.get()).then(|| rows.data_puts()).flatten() else { return Ok(false) };
        let (Some((first, _)), Some((last, _))) = (puts.first(), puts.last()) else { return Ok(false) };
        if self.has_data_between(first, last)? {
            return Ok(false);
        }
        self.guard.admit(bytes, Admission::Apply)?;
        let path = self.dir.join(INGEST_DIR).join(format!("{}.sst", self.ingestion.next_file.fetch_add(1, Ordering::Relaxed)));
        let encryption_key = self.keys.current();
        if let Err(error) = self.write_sst(&path, &puts).and_then(|()| self.add_sst(&path)) {
            tracing::warn!(%error, "a file could not be ingested; its rows go to the memtable");
            // The next start deletes a file that stays.
            let _ = fs::remove_file(&path);
            return Ok(false);
        }
        if self.keys.current() != encryption_key {
            // The key rotation may have missed the file while it moved.
            *self.rekeyed_under.lock() = None;
        }
        self.changed_keys.note_file(&puts);
        self.ingestion.bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(true)
    }

    fn has_data_between(&self, first: &[u8], last: &[u8]) -> Result<bool> {
        let mut cursor = self.uncached_cursor(Space::Data, first, &[last, &[0]].concat())?;
        cursor.seek_to_first();
        cursor.status().map(|()| cursor.valid())
    }

    fn write_sst(&self, path: &Path, puts: &[(&[u8], &[u8])]) -> Result<()> {
        let failed = |why: &dyn std::fmt::Display| StorageError::Io(format!("{}: {why}", path.display()));
        fs::create_dir_all(self.dir.join(INGEST_DIR)).map_err(|error| failed(&error))?;
        let (name, family) = (CString::new(path.as_os_str().as_bytes()).map_err(|error| failed(&error))?, self.family(Space::Data)?);
        let entry = |(key, value): &(&[u8], &[u8])| Entry {
            key: key.as_ptr(),
            key_bytes: key.len(),
            value: value.as_ptr(),
            value_bytes: value.len(),
        };
        let entries: Vec<Entry> = puts.iter().map(entry).collect();
        // SAFETY: the references keep the database, the family and all bytes alive, and the function retains none of them. A message is a string
        // from `malloc`, which is freed once.
        unsafe {
            let message = meridian_write_sst(self.db.as_raw_ptr(), family.inner(), name.as_ptr(), entries.as_ptr(), entries.len());
            let outcome = if message.is_null() { Ok(()) } else { Err(failed(&CStr::from_ptr(message).to_string_lossy())) };
            libc::free(message.cast());
            outcome
        }
    }

    /// Moves the file into the database.
    fn add_sst(&self, path: &Path) -> Result<()> {
        let (family, mut options) = (self.family(Space::Data)?, IngestExternalFileOptions::default());
        options.set_move_files(true);
        options.set_allow_blocking_flush(false);
        let add = || self.db.ingest_external_file_cf_opts(family, &options, vec![path]);
        match add() {
            // A memtable overlaps it.
            Err(error) if error.kind() == ErrorKind::InvalidArgument => self.flush().and_then(|()| add().map_err(translate)),
            added => added.map_err(translate),
        }
    }
}
