//! What RocksDB's manifest says: which files make up the database.
//!
//! `CURRENT` names a manifest; that is a log ([`super::log_format`]) of edits. An edit is a row of tagged fields; those of a group count together or not
//! at all. Of the fields only those are kept that say which files there must be; all others are stepped over.

use std::collections::BTreeMap;
use std::path::Path;

use super::log_format::{BLOCK_BYTES, Piece, pieces, pieces_from};
use crate::encryption::Keyring;

/// The families by RocksDB's numbers, and their files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Manifest {
    /// Name, and the number of the oldest log with something that is not in the family's files yet.
    pub families: BTreeMap<u32, (String, u64)>,
    /// The data files by number.
    pub files: BTreeMap<u64, DataFile>,
    /// Logs that were synced whole before the next was begun, with the bytes that they have had at least.
    pub closed_logs: BTreeMap<u64, u64>,
    min_log: u64,
}

/// A data file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DataFile {
    pub family: u32,
    pub level: u32,
    pub bytes: u64,
    /// First and last key.
    pub keys: (Vec<u8>, Vec<u8>),
}

/// A manifest as it was read.
#[derive(Debug)]
pub(super) struct Reading {
    pub manifest: Manifest,
    /// The place up to which everything was legible, in whole groups.
    pub good_until: usize,
    /// The first place that cannot be read.
    pub bad: Option<Bad>,
}

/// A place that cannot be read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bad {
    pub at: usize,
    pub why: &'static str,
    /// There is something legible behind it.
    pub more: bool,
    /// Its bytes are whole, and mean nothing to this code.
    pub strange: bool,
}

/// The number of the manifest that `CURRENT` names.
pub(super) fn current(database: &Path) -> Result<u64, String> {
    let path = database.join("CURRENT");
    let text = std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    let number = text.strip_prefix("MANIFEST-").and_then(|rest| rest.strip_suffix('\n')).and_then(|digits| digits.parse().ok());
    number.ok_or_else(|| format!("{}: names no manifest", path.display()))
}

/// The name of a manifest.
pub(super) fn file_name(number: u64) -> String {
    format!("MANIFEST-{number:06}")
}

/// Where the last whole group of edits ends in the manifest at `path`. Reads only what follows `known`, an earlier answer for that file.
pub(super) fn complete_bytes(keys: &Keyring, path: &Path, known: u64) -> std::io::Result<u64> {
    let block_start = known - known % BLOCK_BYTES as u64;
    let mut complete = known;
    for piece in pieces_from(&keys.read_from(path, block_start)?, (known - block_start) as usize) {
        let Piece::Record { end, payload, .. } = piece else { break };
        let Some(edit) = Edit::parse(&payload) else { break };
        if edit.follow == 0 {
            complete = block_start + end as u64;
        }
    }
    Ok(complete)
}

impl Manifest {
    /// The oldest log that RocksDB replays.
    pub(crate) fn first_log(&self) -> u64 {
        self.families.values().map(|(_, log)| *log).min().unwrap_or(0).max(self.min_log)
    }

    /// Reads a manifest as far as it is legible.
    pub fn read(file: &[u8]) -> Reading {
        let (mut manifest, mut group, mut good_until, mut bad) = (Manifest::default(), Vec::new(), 0, None::<Bad>);
        for piece in pieces(file) {
            match (piece, &mut bad) {
                (Piece::Record { .. }, Some(bad)) => bad.more = true,
                (Piece::Bad { .. }, Some(_)) => {}
                (Piece::Bad { start, why }, none) => *none = Some(Bad { at: start, why, more: false, strange: false }),
                (Piece::Record { start, end, payload }, none) => match Edit::parse(&payload) {
                    Some(edit) => {
                        let follow = edit.follow;
                        group.push(edit);
                        if follow == 0 {
                            group.drain(..).for_each(|edit| manifest.apply(edit));
                            good_until = end;
                        }
                    }
                    None => *none = Some(Bad { at: start, why: "an edit of no known form", more: false, strange: true }),
                },
            }
        }
        if bad.is_none() && !group.is_empty() {
            bad = Some(Bad { at: good_until, why: "the file ends in a group of edits", more: false, strange: false });
        }
        Reading { manifest, good_until, bad }
    }

    fn apply(&mut self, edit: Edit) {
        if let Some(name) = edit.family_added {
            self.families.insert(edit.family, (name, 0));
        }
        if edit.family_dropped {
            self.families.remove(&edit.family);
            self.files.retain(|_, file| file.family != edit.family);
        }
        if let (Some(log), Some((_, known))) = (edit.log, self.families.get_mut(&edit.family)) {
            *known = log.max(*known);
        }
        self.min_log = self.min_log.max(edit.min_log);
        // A file that moves to another level is removed and added in one edit.
        edit.removed.iter().for_each(|number| drop(self.files.remove(number)));
        self.files.extend(edit.added);
        for (number, bytes) in edit.closed_logs {
            let known = self.closed_logs.entry(number).or_default();
            *known = bytes.max(*known);
        }
        let first = edit.logs_dropped_below.max(self.min_log);
        self.closed_logs.retain(|number, _| *number >= first);
    }
}

/// One edit.
#[derive(Default)]
struct Edit {
    family: u32,
    family_added: Option<String>,
    family_dropped: bool,
    log: Option<u64>,
    min_log: u64,
    removed: Vec<u64>,
    added: Vec<(u64, DataFile)>,
    closed_logs: Vec<(u64, u64)>,
    logs_dropped_below: u64,
    /// This many more edits belong to its group.
    follow: u32,
}

/// Tags from here on carry their length, so that older versions can step over them.
const SKIPPABLE: u32 = 1 << 13;
const CLOSED_LOG: u32 = SKIPPABLE + 7;
const LOGS_DROPPED: u32 = SKIPPABLE + 8;

impl Edit {
    /// `None`: not an edit that this code knows how to read.
    fn parse(bytes: &[u8]) -> Option<Edit> {
        let (mut from, mut edit) = (Fields(bytes), Edit::default());
        while !from.0.is_empty() {
            match from.number32()? {
                // The comparator's name.
                1 => _ = from.bytes()?,
                2 => edit.log = Some(from.number()?),
                // Next file, last sequence, previous log, highest family.
                3 | 4 | 9 | 203 => _ = from.number()?,
                5 => _ = (from.number()?, from.bytes()?),
                6 => {
                    from.number()?;
                    edit.removed.push(from.number()?);
                }
                10 => edit.min_log = edit.min_log.max(from.number()?),
                tag @ (7 | 100 | 102 | 103) => {
                    let (number, file) = from.data_file(tag, &mut edit.min_log)?;
                    edit.added.push((number, file));
                }
                200 => edit.family = from.number32()?,
                201 => edit.family_added = Some(String::from_utf8(from.bytes()?.to_vec()).ok()?),
                202 => edit.family_dropped = true,
                300 => edit.follow = from.number32()?,
                CLOSED_LOG => {
                    let mut log = Fields(from.bytes()?);
                    let (number, mut synced) = (log.number()?, 0);
                    while log.number32()? != 1 {
                        synced = log.number()?;
                    }
                    edit.closed_logs.push((number, synced));
                }
                LOGS_DROPPED => edit.logs_dropped_below = Fields(from.bytes()?).number()?,
                tag if tag & SKIPPABLE != 0 => _ = from.bytes()?,
                _ => return None,
            }
        }
        // The family may be named after what belongs to it.
        edit.added.iter_mut().for_each(|(_, file)| file.family = edit.family);
        Some(edit)
    }
}

/// Reads fields one after the other.
pub(super) struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    /// Seven bits a byte, the lowest first.
    pub(crate) fn number(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.0.split_first()?;
            self.0 = rest;
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
        }
        None
    }

    pub(crate) fn number32(&mut self) -> Option<u32> {
        self.number()?.try_into().ok()
    }

    /// A length and as many bytes.
    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number32()? as usize;
        let (bytes, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(bytes)
    }

    /// A key as files have it: eight bytes more, for sequence and type.
    fn key(&mut self) -> Option<Vec<u8>> {
        let bytes = self.bytes()?;
        Some(bytes[..bytes.len().checked_sub(8)?].to_vec())
    }

    fn data_file(&mut self, tag: u32, min_log: &mut u64) -> Option<(u64, DataFile)> {
        let (level, number) = (self.number32()?, self.number()?);
        if tag == 102 {
            // The directory, of which there is one.
            self.number32()?;
        }
        let bytes = self.number()?;
        let keys = (self.key()?, self.key()?);
        if tag != 7 {
            // Its sequence numbers.
            self.number()?;
            self.number()?;
        }
        // Further fields, the last of which is 1.
        let mut more = tag == 103;
        while more {
            match self.number32()? {
                1 => more = false,
                3 => *min_log = u64::from_le_bytes(self.bytes()?.try_into().ok()?).max(*min_log),
                _ => _ = self.bytes()?,
            }
        }
        Some((number, DataFile { family: 0, level, bytes, keys }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rocks::{RocksEngine, RocksOptions};
    use crate::{Batch, Engine as _, Space};

    #[test]
    fn reading_only_the_tail_finds_the_same_end() {
        let dir = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(dir.path(), &RocksOptions::default()).unwrap();
        for number in 0..12 {
            let mut batch = Batch::new();
            for space in [Space::Data, Space::Meta] {
                batch.put(space, vec![number; 2000], "v");
            }
            engine.apply(&batch).unwrap();
            engine.flush().unwrap();
        }
        drop(engine);
        let database = std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().path()).find(|path| path.is_dir()).unwrap();
        let whole = std::fs::read(database.join(file_name(current(&database).unwrap()))).unwrap();
        assert!(whole.len() > 2 * BLOCK_BYTES);
        let (growing, mut known) = (dir.path().join("growing"), 0);
        for length in (0..whole.len()).step_by(997).chain([whole.len()]) {
            std::fs::write(&growing, &whole[..length]).unwrap();
            known = complete_bytes(&Keyring::default(), &growing, known).unwrap();
            assert_eq!(known, Manifest::read(&whole[..length]).good_until as u64, "{length}");
        }
        assert_eq!(known, whole.len() as u64);
    }
}
