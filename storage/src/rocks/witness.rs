//! What a store notes beside its database, so that a file that was cut short or lost is missed.
//!
//! Records in the middle of the log vouch for those before them ([`super::numbers`]). Nothing vouches for the last ones, or for the end of the manifest.
//! So `DIR/WITNESS` says how far the log was synced, and which files there were:
//! ```text
//!   0     "meridian witness"
//!   64    last synced number (48 bits), check (16)          after every sync: one store into mapped memory
//!   128   one list of the files                             \ alternately, so that one of the two is always whole;
//!   256   the one before it                                 / of the two the one with the higher count is the newer
//! ```
//! The file is never synced by itself. A process that dies loses nothing of it. After a power cut it may be as old as the kernel lets dirty pages become,
//! half a minute. That is harmless: everything it says goes on being true. A store without a witness, or with an illegible one, is taken as it is.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::manifest;
use crate::encryption::Keyring;

/// Its name in the store's directory.
pub(super) const WITNESS_FILE: &str = "WITNESS";
const MAGIC: &[u8; 16] = b"meridian witness";
const FILE_BYTES: usize = 4096;
const SYNCED_AT: usize = 64;
const SIGHTS_AT: [usize; 2] = [128, 256];
const SIGHT_WORDS: usize = 6;

/// The files of the database as they were at one moment, all of it durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sight {
    /// Raised with every sight.
    pub count: u64,
    /// The newest log.
    pub log: u64,
    /// Records with higher numbers are in that log or in later ones.
    pub number: u64,
    /// The manifest in use, and what was in it at least.
    pub manifest: u64,
    pub manifest_bytes: u64,
}

impl Sight {
    fn words(&self) -> [u64; SIGHT_WORDS] {
        let said = [self.count, self.log, self.number, self.manifest, self.manifest_bytes];
        let bytes: Vec<u8> = said.iter().flat_map(|word| word.to_le_bytes()).collect();
        [said[0], said[1], said[2], said[3], said[4], u64::from(crc32fast::hash(&bytes))]
    }

    fn parse(bytes: &[u8]) -> Option<Sight> {
        let (words, _) = bytes.as_chunks::<8>();
        let word = |at: usize| words.get(at).map(|word| u64::from_le_bytes(*word));
        let sight = Sight { count: word(0)?, log: word(1)?, number: word(2)?, manifest: word(3)?, manifest_bytes: word(4)? };
        (sight.count > 0 && sight.words()[5] == word(5)?).then_some(sight)
    }
}

/// What the file said when the store was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Testimony {
    /// Records up to this number had been synced.
    pub synced: u64,
    pub sight: Option<Sight>,
}

impl Testimony {
    /// Reads what was noted in the store `dir`.
    pub fn read(dir: &Path) -> Testimony {
        let Ok(bytes) = std::fs::read(dir.join(WITNESS_FILE)) else { return Testimony::default() };
        if bytes.len() != FILE_BYTES || !bytes.starts_with(MAGIC) {
            return Testimony::default();
        }
        let word = bytes[SYNCED_AT..].first_chunk().map_or(0, |word| u64::from_le_bytes(*word));
        let sights = SIGHTS_AT.iter().filter_map(|at| Sight::parse(&bytes[*at..]));
        Testimony { synced: unsealed(word), sight: sights.max_by_key(|sight| sight.count) }
    }
}

/// A number with a check on it, in one word, so that it is written whole or not at all.
fn sealed(number: u64) -> u64 {
    number << 16 | u64::from(crc32fast::hash(&number.to_le_bytes()[..6]) & 0xffff)
}

fn unsealed(word: u64) -> u64 {
    if sealed(word >> 16) == word { word >> 16 } else { 0 }
}

/// The file, open and mapped.
#[derive(Debug)]
pub(super) struct Witness {
    database: PathBuf,
    keys: Keyring,
    page: Page,
    last: Mutex<Look>,
}

/// The last look at the files.
#[derive(Debug, Default)]
struct Look {
    /// Newest log, manifest, its length: while they stay the same there is nothing new.
    seen: (u64, u64, u64),
    sight: Sight,
}

impl Witness {
    /// Begins to note what becomes of the store `dir`, whose database has just been opened: records up to `number` are there.
    pub fn begin(dir: &Path, database: &Path, keys: &Keyring, number: u64) -> io::Result<Witness> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(dir.join(WITNESS_FILE))?;
        let mut bytes = [0; FILE_BYTES];
        bytes[..MAGIC.len()].copy_from_slice(MAGIC);
        bytes[SYNCED_AT..SYNCED_AT + 8].copy_from_slice(&sealed(number).to_le_bytes());
        // Written before it is mapped, so that its block exists whatever becomes of the disk's space.
        file.set_len(FILE_BYTES as u64)?;
        file.write_all_at(&bytes, 0)?;
        file.sync_all()?;
        let witness = Witness { database: database.to_owned(), keys: keys.clone(), page: Page::map(&file)?, last: Mutex::default() };
        witness.look(|| number)?;
        Ok(witness)
    }

    /// Everything up to `number` has been synced.
    pub fn synced(&self, number: u64) {
        self.page.word(SYNCED_AT).store(sealed(number).to_le(), Ordering::Release);
    }

    /// How far everything is synced, as noted.
    fn number(&self) -> u64 {
        unsealed(u64::from_le(self.page.word(SYNCED_AT).load(Ordering::Acquire)))
    }

    /// Notes which files there are. `written` is asked after the look.
    pub fn look(&self, written: impl FnOnce() -> u64) -> io::Result<()> {
        let mut last = self.last.lock();
        let manifest = manifest::current(&self.database).map_err(io::Error::other)?;
        let log = logs(&self.database)?.last().copied().unwrap_or(0);
        let number = written();
        let path = self.database.join(manifest::file_name(manifest));
        let seen = (log, manifest, std::fs::metadata(&path)?.len());
        if last.seen == seen {
            return Ok(());
        }
        // Only whole groups of edits: the last may be on its way.
        let known = if last.sight.manifest == manifest { last.sight.manifest_bytes } else { 0 };
        let manifest_bytes = manifest::complete_bytes(&self.keys, &path, known)?;
        // RocksDB syncs both itself; but this look may have come in between.
        File::open(&path)?.sync_data()?;
        File::open(&self.database)?.sync_all()?;
        last.seen = seen;
        last.sight = Sight { count: last.sight.count + 1, log, number, manifest, manifest_bytes };
        let last = last.sight;
        let at = SIGHTS_AT[(last.count % 2) as usize];
        for (word, value) in last.words().into_iter().enumerate() {
            self.page.word(at + 8 * word).store(value.to_le(), Ordering::Release);
        }
        Ok(())
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        // The database is closed: these are the files that the next process has to find.
        let number = self.number();
        if let Err(error) = self.look(|| number) {
            tracing::warn!(%error, "the last look at the files of the store failed");
        }
    }
}

/// The numbers of the logs in `database`, oldest first.
pub(super) fn logs(database: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in std::fs::read_dir(database)? {
        let name = entry?.file_name();
        numbers.extend(name.to_str().and_then(|name| name.strip_suffix(".log")?.parse::<u64>().ok()));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// One page of a file, mapped for good.
#[derive(Debug)]
struct Page(*mut u8);

// SAFETY: the page is reached through atomics only.
#[allow(unsafe_code)]
unsafe impl Send for Page {}
// SAFETY: as above.
#[allow(unsafe_code)]
unsafe impl Sync for Page {}

impl Page {
    #[allow(unsafe_code)]
    fn map(file: &File) -> io::Result<Page> {
        // SAFETY: a new mapping, at an address that the kernel chooses; the file has this length, and nobody cuts it while the store is open.
        let at = unsafe {
            libc::mmap(std::ptr::null_mut(), FILE_BYTES, libc::PROT_READ | libc::PROT_WRITE, libc::MAP_SHARED, file.as_raw_fd(), 0)
        };
        if at == libc::MAP_FAILED { Err(io::Error::last_os_error()) } else { Ok(Page(at.cast())) }
    }

    #[allow(unsafe_code)]
    fn word(&self, at: usize) -> &AtomicU64 {
        assert!(at.is_multiple_of(8) && at < FILE_BYTES);
        // SAFETY: within the page, aligned, mapped for as long as `self` lives, and reached through atomics only.
        unsafe { AtomicU64::from_ptr(self.0.add(at).cast()) }
    }
}

impl Drop for Page {
    #[allow(unsafe_code)]
    fn drop(&mut self) {
        // SAFETY: the mapping that `map` made, to which no reference is left.
        unsafe { libc::munmap(self.0.cast(), FILE_BYTES) };
    }
}
