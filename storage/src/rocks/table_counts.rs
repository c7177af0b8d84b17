//! The numbers of entries and tombstones of data files. RocksDB's list of files has them only for 20 of the files that it opens or writes at a time.
#![allow(unsafe_code)]

use std::collections::BTreeMap;

use librocksdb_sys::{rocksdb_column_family_handle_t, rocksdb_t};
use rocksdb::{AsColumnFamilyRef as _, AsRawPtr as _, ColumnFamily, LiveFile};

use super::Db;

/// One call reads the properties of at most so many files.
const READS_MAX: usize = 32;

#[derive(Clone, Copy, Debug)]
#[repr(C)]
struct TableCounts {
    entries: u64,
    tombstones: u64,
}

unsafe extern "C" {
    fn meridian_table_counts(
        db: *mut rocksdb_t,
        family: *mut rocksdb_column_family_handle_t,
        name: *const u8,
        name_bytes: usize,
        key: *const u8,
        key_bytes: usize,
    ) -> TableCounts;
}

/// The counts that were read from files, by file name.
#[derive(Debug, Default)]
pub(super) struct TableCountCache(BTreeMap<String, TableCounts>);

impl TableCountCache {
    /// Fills in the counts that `files` lack, and forgets all other files.
    pub fn complete<'f>(&mut self, db: &Db, family: &ColumnFamily, files: impl Iterator<Item = &'f mut LiveFile>) {
        let (known, mut reads) = (std::mem::take(&mut self.0), 0..READS_MAX);
        for file in files.filter(|file| file.num_entries == 0) {
            if let Some(counts) = known.get(&file.name).copied().or_else(|| reads.next().and_then(|_| read(db, family, file))) {
                (file.num_entries, file.num_deletions) = (counts.entries, counts.tombstones);
                self.0.insert(file.name.clone(), counts);
            }
        }
    }
}

fn read(db: &Db, family: &ColumnFamily, file: &LiveFile) -> Option<TableCounts> {
    let (name, key) = (&file.name, file.start_key.as_deref()?);
    // SAFETY: the references keep the database, the family and both strings alive, and the function retains none of them.
    let counts = unsafe { meridian_table_counts(db.as_raw_ptr(), family.inner(), name.as_ptr(), name.len(), key.as_ptr(), key.len()) };
    (counts.entries > 0).then_some(counts)
}
