//! Examines a store before it is opened: is everything there that was synced?
//!
//! ```text
//!   DAMAGED       what a process found in this store before it ended              → damaged
//!   CURRENT       names a manifest, no older one than the witness saw             ┐
//!   MANIFEST-n    legible as far as it was ever synced                            │ else damaged
//!   n.sst         as many bytes as the manifest says (blocks: when they are read) │
//!   n.log         every record that was synced is there and legible               ┘
//! ```
//! **The log.** After a power cut, what was written since the last sync may be there whole, in part, or with holes. Nobody was told of it. So the log is
//! cut at the first record that is not whole ([`Examination::mend`]), and RocksDB replays what comes before, to the last byte. RocksDB is told to accept
//! nothing else (`AbsoluteConsistency`), so that the two never disagree. By itself it would step over a zeroed page and replay what stands behind it.
//!
//! Whether a missing record had been synced is known from elsewhere: from [`super::numbers`], from [`super::witness`], and from the manifest for logs
//! that were closed.
//!
//! **Logs without marks**, of versions that knew none, say less. A damaged place with nothing legible behind it counts as the end of what was written.
//! One with something behind it counts as damage, although it may be the trace of a power cut: nothing tells the two apart.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use super::log_format::{Piece, pieces};
use super::manifest::{self, Bad, Manifest};
use super::numbers::LogRecord;
use super::witness::{Testimony, logs};
use super::{family_space, identity, rekey};
use crate::encryption::Keyring;
use crate::engine::{Result, Space, StorageError};

/// What is wrong with a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Damage {
    /// The damaged and missing files.
    pub files: Vec<DamagedFile>,
    /// What the log has lost.
    pub log: Option<LogLoss>,
}

/// A file that is not as it was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedFile {
    /// Its name, from the store's directory on.
    pub name: String,
    /// The first damaged byte.
    pub at: Option<u64>,
    /// What is wrong.
    pub what: String,
    /// The data that it holds: the space, the first and the last key.
    pub keys: Option<(Space, Vec<u8>, Vec<u8>)>,
}

/// What the log has lost: every record from a moment on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogLoss {
    /// Records that had been synced, as far as they can be counted. Zero: it cannot be told whether they had.
    pub records: u64,
    /// When the last record before the damaged place was written, in milliseconds since 1970.
    pub since: Option<u64>,
    /// The first eight bytes of the keys that the legible records write. The layer that wrote them knows what they name.
    pub prefixes: BTreeSet<[u8; 8]>,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, file) in self.files.iter().enumerate() {
            let at = file.at.map_or(String::new(), |at| format!(" at byte {at}"));
            write!(f, "{}{}{at}: {}", if n == 0 { "" } else { "; " }, file.name, file.what)?;
        }
        match &self.log {
            Some(LogLoss { records: 0, .. }) => f.write_str("; whether what follows there had been acknowledged cannot be told"),
            Some(loss) => write!(f, "; {} synced log records are lost", loss.records),
            None => Ok(()),
        }
    }
}

/// What a look has found.
#[derive(Debug, Default)]
pub struct Examination {
    /// `None`: everything that was ever synced is there, as far as can be told without reading the data files.
    pub damage: Option<Damage>,
    /// Where files end in earnest: cutting them there makes RocksDB read what is left, and nothing that stands behind a hole.
    ends: Vec<(PathBuf, u64)>,
    /// The number of the last record.
    pub(super) last_number: u64,
    keys: Keyring,
}

/// Looks at the store in `dir`, which nobody may have open. Changes nothing.
pub fn examine(dir: &Path) -> Result<Examination> {
    examine_with(dir, &Keyring::default())
}

/// Like [`examine()`], for a store that may be encrypted. A missing key is an error, and never damage.
pub fn examine_with(dir: &Path, keys: &Keyring) -> Result<Examination> {
    rekey::require_keys(dir, keys)?;
    let database = dir.join(identity::DATABASE_DIR);
    let mut found = Examination { keys: keys.clone(), ..Examination::default() };
    let mut damage = Damage::default();
    if let Some(known) = noted_damage(dir)? {
        damage.files.push(DamagedFile { name: DAMAGED_FILE.into(), at: None, what: known.trim().replace('\n', "; "), keys: None });
    }
    let testimony = Testimony::read(dir);
    match manifest(&database, &testimony, &mut found, &mut damage) {
        Some(manifest) => {
            data_files(&database, &manifest, keys, &mut damage);
            log(&database, &manifest, &testimony, &mut found, &mut damage).map_err(|error| failed(&database, &error))?;
        }
        None => found.last_number = testimony.synced,
    }
    found.damage = (!damage.files.is_empty()).then_some(damage);
    Ok(found)
}

impl Examination {
    /// Cuts files where they end in earnest. Of a damaged store this makes one that opens, with less in it.
    pub(crate) fn mend(&self) -> Result<()> {
        for (path, end) in &self.ends {
            let cut = || -> io::Result<bool> {
                let file = File::options().write(true).open(path)?;
                let end = self.keys.header_bytes(path)? + end;
                let shorter = file.metadata()?.len() > end;
                if shorter {
                    file.set_len(end)?;
                    file.sync_all()?;
                }
                Ok(shorter)
            };
            if cut().map_err(|error| failed(path, &error))? {
                tracing::info!(file = %path.display(), end, "cut where the last whole record ends");
            }
        }
        Ok(())
    }
}

pub(super) fn failed(path: &Path, error: &io::Error) -> StorageError {
    StorageError::Io(format!("{}: {error}", path.display()))
}

fn in_database(name: &str) -> String {
    format!("{}/{name}", identity::DATABASE_DIR)
}

/// Where a process notes the damage for which it ends.
pub(super) const DAMAGED_FILE: &str = "DAMAGED";

/// Notes damage, so that the store is not opened again as if nothing were.
pub(super) fn note_damage(dir: &Path, what: &str) -> io::Result<()> {
    std::fs::write(dir.join(DAMAGED_FILE), format!("{what}\n"))?;
    File::open(dir.join(DAMAGED_FILE))?.sync_all()?;
    File::open(dir)?.sync_all()
}

/// What was noted.
pub(super) fn noted_damage(dir: &Path) -> Result<Option<String>> {
    match std::fs::read(dir.join(DAMAGED_FILE)) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed(&dir.join(DAMAGED_FILE), &error)),
    }
}

/// Forgets it: the store has been read through, or what is left of it is to be used.
pub fn forget_damage(dir: &Path) -> Result<()> {
    match std::fs::remove_file(dir.join(DAMAGED_FILE)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(&dir.join(DAMAGED_FILE), &error)),
        _ => Ok(()),
    }
}

/// The manifest, if it can be read at all.
fn manifest(database: &Path, testimony: &Testimony, found: &mut Examination, damage: &mut Damage) -> Option<Manifest> {
    let mut wrong = |name: &str, at: Option<usize>, what: String| {
        damage.files.push(DamagedFile { name: in_database(name), at: at.map(|at| at as u64), what, keys: None });
    };
    let number = match manifest::current(database) {
        Ok(number) => number,
        Err(why) => {
            wrong("CURRENT", None, why);
            return None;
        }
    };
    let sight = testimony.sight.unwrap_or_default();
    if number < sight.manifest {
        wrong("CURRENT", None, format!("names {}, but {} was in use", manifest::file_name(number), manifest::file_name(sight.manifest)));
        return None;
    }
    let name = manifest::file_name(number);
    let path = database.join(&name);
    let bytes = match found.keys.read(&path) {
        Ok(bytes) => bytes,
        Err(error) => {
            wrong(&name, None, format!("{error}, and CURRENT names it"));
            return None;
        }
    };
    let reading = Manifest::read(&bytes);
    let synced = if number == sight.manifest { sight.manifest_bytes as usize } else { 0 };
    match reading.bad {
        // A newer RocksDB may have written this edit, so nothing is cut off.
        Some(Bad { at, why, strange: true, .. }) => wrong(&name, Some(at), why.into()),
        Some(Bad { at, why, .. }) if reading.good_until < synced => {
            wrong(&name, Some(at), format!("{why}, but {synced} bytes had been synced"))
        }
        Some(Bad { at, why, more: true, .. }) if synced == 0 => wrong(&name, Some(at), format!("{why}, and there is more behind it")),
        None if reading.good_until < synced => wrong(&name, Some(bytes.len()), format!("ends here, but {synced} bytes had been synced")),
        _ => {}
    }
    if reading.bad.as_ref().is_some_and(|bad| !bad.strange) {
        found.ends.push((path, reading.good_until as u64));
    }
    if reading.manifest.families.is_empty() {
        wrong(&name, Some(0), "no column family is in it".into());
        return None;
    }
    Some(reading.manifest)
}

/// Whether the data files are there, with all their bytes.
fn data_files(database: &Path, manifest: &Manifest, keys: &Keyring, damage: &mut Damage) {
    for (number, file) in &manifest.files {
        let name = format!("{number:06}.sst");
        let what = match keys.text_bytes(&database.join(&name)) {
            Ok(there) if there == file.bytes => continue,
            Ok(there) => format!("has {} of {} bytes", there, file.bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => "is missing".into(),
            Err(error) => error.to_string(),
        };
        let space = manifest.families.get(&file.family).and_then(|(name, _)| family_space(name));
        let keys = space.map(|space| (space, file.keys.0.clone(), file.keys.1.clone()));
        damage.files.push(DamagedFile { name: in_database(&name), at: None, what, keys });
    }
}

/// What the records of the log say, one after the other.
#[derive(Default)]
struct Story {
    /// The last record before the first place at which one is missing: its number, and when it was written.
    last: Option<(u64, u64)>,
    /// The first damaged place: log, byte, and what is wrong.
    hole: Option<(u64, usize, String)>,
    /// The number of the first legible record behind it.
    resumed: Option<u64>,
    /// Something without a mark is legible behind it, or in it.
    unmarked_behind: bool,
    /// Some record, or the witness, says that everything up to here was synced.
    synced: u64,
    prefixes: BTreeSet<[u8; 8]>,
}

impl Story {
    fn read(&mut self, log: u64, bytes: &[u8]) {
        for piece in pieces(bytes) {
            let (start, payload) = match &piece {
                Piece::Record { start, payload, .. } => (*start, payload),
                Piece::Bad { start, why } => {
                    self.hole.get_or_insert_with(|| (log, *start, (*why).into()));
                    continue;
                }
            };
            let Some(record) = LogRecord::parse(payload) else {
                self.hole.get_or_insert_with(|| (log, start, "a record of no known form".into()));
                self.unmarked_behind = true;
                continue;
            };
            self.take(log, start, &record);
        }
    }

    fn take(&mut self, log: u64, start: usize, record: &LogRecord<'_>) {
        if let Some(mark) = record.mark {
            self.synced = self.synced.max(mark.synced);
            match self.last {
                Some((last, _)) if self.hole.is_none() && mark.number != last + 1 => {
                    self.hole = Some((log, start, format!("record {} follows record {last}", mark.number)));
                }
                _ => {}
            }
            if self.hole.is_none() {
                self.last = Some((mark.number, mark.millis));
                return;
            }
            self.resumed.get_or_insert(mark.number);
        }
        if self.hole.is_some() {
            // RocksDB itself writes empty records when it opens a database.
            self.unmarked_behind |= record.mark.is_none() && !record.keys.is_empty();
            self.prefixes.extend(record.keys.iter().filter_map(|key| key.first_chunk::<8>().copied()));
        }
    }

    /// How many synced records are missing, at least. `None`: none, as far as is known.
    fn lost(&self, first_log: u64, testimony: &Testimony) -> Option<u64> {
        let sight = testimony.sight.unwrap_or_default();
        let before = match (self.last, self.resumed) {
            (Some((last, _)), _) => last,
            // The one before the first legible one is certainly missing, if there was one.
            (None, Some(resumed)) => resumed.checked_sub(2)?,
            // Nothing is legible at all. Records that were written since the last look at the files are in logs that must be here, unless all is in data files.
            (None, None) if sight.log >= first_log => sight.number,
            (None, None) => return None,
        };
        self.synced.checked_sub(before).filter(|lost| *lost > 0)
    }
}

fn log(database: &Path, manifest: &Manifest, testimony: &Testimony, found: &mut Examination, damage: &mut Damage) -> io::Result<()> {
    let first = manifest.first_log();
    let mut live = logs(database)?;
    live.retain(|log| *log >= first);
    let mut story = Story { synced: testimony.synced, ..Story::default() };
    let mut missing = Vec::new();
    // What was closed and synced must be there, and so must the newest log that was seen.
    let mut expected = manifest.closed_logs.clone();
    expected.entry(testimony.sight.unwrap_or_default().log).or_default();
    expected.retain(|log, _| *log >= first.max(1));
    let mut lengths = Vec::new();
    for log in &live {
        while let Some(entry) = expected.first_entry().filter(|entry| entry.key() < log) {
            missing.push(entry.remove_entry().0);
        }
        if let Some(gone) = missing.first() {
            story.hole.get_or_insert_with(|| (*gone, 0, "the log is missing".into()));
        }
        let bytes = found.keys.read(&log_path(database, *log))?;
        story.read(*log, &bytes);
        lengths.push((*log, bytes.len()));
        if let Some(closed) = expected.remove(log).filter(|closed| *closed > bytes.len() as u64) {
            story.hole.get_or_insert_with(|| (*log, bytes.len(), format!("ends here, but {closed} bytes had been synced")));
            missing.push(*log);
        }
    }
    missing.extend(expected.into_keys());
    if let Some(gone) = missing.first() {
        story.hole.get_or_insert_with(|| (*gone, 0, "the log is missing".into()));
    }
    found.last_number = story.synced.max(story.last.map_or(0, |(last, _)| last));
    let mut lost = story.lost(first, testimony);
    if story.hole.is_none() && lost.is_some() {
        // Every record is legible, and there were more.
        let (log, end) = lengths.last().copied().unwrap_or((first, 0));
        story.hole = Some((log, end, "the log ends here".into()));
    }
    let Some((log, at, why)) = story.hole.take() else { return Ok(()) };
    if lost.is_none() && (!missing.is_empty() || story.unmarked_behind) {
        lost = Some(0);
    }
    if let Some(records) = lost {
        let name = in_database(&log_name(log));
        damage.files.push(DamagedFile { name, at: Some(at as u64), what: why, keys: None });
        damage.log = Some(LogLoss { records, since: story.last.map(|(_, millis)| millis), prefixes: story.prefixes });
    }
    // Nothing behind the hole may be replayed.
    found.ends.extend(lengths.iter().filter(|(other, _)| *other >= log).map(|(other, _)| {
        let end = if *other == log { at as u64 } else { 0 };
        (log_path(database, *other), end)
    }));
    Ok(())
}

fn log_name(number: u64) -> String {
    format!("{number:06}.log")
}

fn log_path(database: &Path, number: u64) -> PathBuf {
    database.join(log_name(number))
}
