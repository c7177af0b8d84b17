//! What a directory must say of itself before it is opened as a store.
//!
//! ```text
//!   DIR/STORE     meridian-store            what it is
//!                 format 3                  the shape of this file and of everything below
//!                 id 9f0c…                  this store, for ever
//!                 state ready               `creating` until the database was opened once
//!                 version 7                 the newest forms that may be in it (`crate::version`)
//!                 crc32 5d1e…               of the lines above
//!   DIR/rocks/    the database
//! ```
//! Format 2 is that of binaries that know no versions: it has no such line, and stands for [`Version::OLDEST`]. A store stays in it until its cluster's active
//! version rises, so that its node can go back to such a binary; afterwards that binary refuses the store and says why.
//!
//! The file is written to a temporary name, synced and renamed, the directory synced. Never a guess: an unknown format, a
//! checksum that does not hold, a database without its file or a finished file without its database are refused.

use std::fmt;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use meridian_clock::Entropy;
use rand::Rng;

use crate::engine::{Result, StorageError};
use crate::version::Version;

/// The format of stores that are not encrypted, written from [`Version::NEGOTIATED`] on.
pub const STORE_FORMAT: u32 = 3;
/// The format of encrypted stores. The file has the lines of format 3.
const ENCRYPTED_FORMAT: u32 = 4;
/// The format of binaries that know no versions.
const UNVERSIONED_FORMAT: u32 = 2;

pub(super) const DATABASE_DIR: &str = "rocks";
pub(super) const IDENTITY_FILE: &str = "STORE";
const TEMPORARY_FILE: &str = "STORE.tmp";
const MAGIC: &str = "meridian-store";

/// Names a store for ever.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct StoreId(pub u128);

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// How far a store has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Its database has never been opened.
    Creating,
    /// It has.
    Ready,
}

/// Reads the identity of the store in `dir`, or gives one to an empty directory. A [`State::Creating`] store may still lack its database.
pub(super) fn open_or_create(dir: &Path) -> Result<(StoreId, State)> {
    fs::create_dir_all(dir).map_err(|e| io("creating", dir, &e))?;
    let path = dir.join(IDENTITY_FILE);
    let has_database = dir.join(DATABASE_DIR).exists();
    match fs::read(&path) {
        Ok(bytes) => {
            let Identity { id, state, .. } = parse(&bytes).map_err(|refusal| refusal.at(&path))?;
            if state == State::Ready && !has_database {
                return Err(StorageError::Corruption(format!(
                    "{} names a store, but its database {DATABASE_DIR}/ is missing",
                    path.display()
                )));
            }
            Ok((id, state))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let mut names: Vec<_> = fs::read_dir(dir)
                .and_then(|entries| entries.map(|e| e.map(|e| e.file_name())).collect::<std::io::Result<Vec<_>>>())
                .map_err(|e| io("listing", dir, &e))?;
            // What a crash during the very first start may leave, and what file systems put into their root.
            names.retain(|name| name != TEMPORARY_FILE && name != "lost+found");
            if names.iter().any(|name| name == DATABASE_DIR) {
                return Err(StorageError::Format(format!(
                    "{} holds a database but no {IDENTITY_FILE} file: refusing to guess whose it is",
                    dir.display()
                )));
            }
            let id = StoreId(Entropy::from_os().rng().random());
            write(dir, &Identity { id, state: State::Creating, version: Version::OLDEST, is_encrypted: false })?;
            Ok((id, State::Creating))
        }
        Err(error) => Err(io("reading", &path, &error)),
    }
}

/// Notes that the database of a new store is there.
pub(super) fn seal(dir: &Path, id: StoreId) -> Result<()> {
    let known = read(dir)?;
    // One of format 1 is of format 2 from here on, before anything is written that a binary which knows only the first would take for damage.
    let sealed = Identity { id, state: State::Ready, ..known };
    if fs::read(dir.join(IDENTITY_FILE)).is_ok_and(|bytes| bytes == render(&sealed).as_bytes()) { Ok(()) } else { write(dir, &sealed) }
}

/// The newest forms that may be in the store.
pub(crate) fn version(dir: &Path) -> Result<Version> {
    read(dir).map(|identity| identity.version)
}

/// Notes that forms of `version` may be in the store from here on.
pub(crate) fn raise(dir: &Path, version: Version) -> Result<()> {
    let known = read(dir)?;
    if known.version >= version { Ok(()) } else { write(dir, &Identity { version, ..known }) }
}

/// Whether the store may have encrypted files.
pub(super) fn is_encrypted(dir: &Path) -> bool {
    read(dir).is_ok_and(|identity| identity.is_encrypted)
}

/// Notes that it may have from here on.
pub(super) fn mark_encrypted(dir: &Path) -> Result<()> {
    write(dir, &Identity { is_encrypted: true, ..read(dir)? })
}

fn read(dir: &Path) -> Result<Identity> {
    let path = dir.join(IDENTITY_FILE);
    let bytes = fs::read(&path).map_err(|e| io("reading", &path, &e))?;
    parse(&bytes).map_err(|refusal| refusal.at(&path))
}

/// What the file says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Identity {
    id: StoreId,
    state: State,
    version: Version,
    is_encrypted: bool,
}

fn render(identity: &Identity) -> String {
    let state = match identity.state {
        State::Creating => "creating",
        State::Ready => "ready",
    };
    let (format, version) = match identity.version {
        version if identity.is_encrypted => (ENCRYPTED_FORMAT, format!("version {version}\n")),
        Version::OLDEST => (UNVERSIONED_FORMAT, String::new()),
        version => (STORE_FORMAT, format!("version {version}\n")),
    };
    let body = format!("{MAGIC}\nformat {format}\nid {}\nstate {state}\n{version}", identity.id);
    let crc = crc32fast::hash(body.as_bytes());
    format!("{body}crc32 {crc:08x}\n")
}

fn write(dir: &Path, identity: &Identity) -> Result<()> {
    let temporary = dir.join(TEMPORARY_FILE);
    let write = || -> std::io::Result<()> {
        let mut file = File::create(&temporary)?;
        file.write_all(render(identity).as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, dir.join(IDENTITY_FILE))?;
        File::open(dir)?.sync_all()
    };
    write().map_err(|e| io("writing", &temporary, &e))
}

enum Refusal {
    Format(String),
    Damaged(&'static str),
}

impl Refusal {
    fn at(self, path: &Path) -> StorageError {
        match self {
            Refusal::Format(what) => StorageError::Format(format!("{}: {what}", path.display())),
            Refusal::Damaged(what) => StorageError::Corruption(format!("{}: {what}", path.display())),
        }
    }
}

fn parse(bytes: &[u8]) -> Result<Identity, Refusal> {
    let text = std::str::from_utf8(bytes).map_err(|_| Refusal::Damaged("not text"))?;
    let mut lines = text.lines();
    if lines.next() != Some(MAGIC) {
        return Err(Refusal::Format("not a Meridian store".into()));
    }
    // The format is read before the checksum: a newer version may compute that in another way.
    let format = field(lines.next(), "format").and_then(|v| v.parse::<u32>().ok()).ok_or(Refusal::Damaged("no format line"))?;
    if format > ENCRYPTED_FORMAT {
        let what = format!("the store has format {format}, this version reads up to {ENCRYPTED_FORMAT}: run a newer version");
        return Err(Refusal::Format(what));
    }
    let id = field(lines.next(), "id").and_then(|v| u128::from_str_radix(v, 16).ok()).ok_or(Refusal::Damaged("no id line"))?;
    let state = match field(lines.next(), "state") {
        Some("creating") => State::Creating,
        Some("ready") => State::Ready,
        _ => return Err(Refusal::Damaged("no state line")),
    };
    let version = if format <= UNVERSIONED_FORMAT {
        Version::OLDEST
    } else {
        field(lines.next(), "version").and_then(|v| v.parse().ok()).map(Version).ok_or(Refusal::Damaged("no version line"))?
    };
    let crc = field(lines.next(), "crc32").and_then(|v| u32::from_str_radix(v, 16).ok()).ok_or(Refusal::Damaged("no checksum"))?;
    let body = text.rfind("crc32 ").unwrap_or(0);
    if crc32fast::hash(&bytes[..body]) != crc || lines.next().is_some() {
        return Err(Refusal::Damaged("the checksum does not hold"));
    }
    if version > Version::newest() {
        let newest = Version::newest();
        return Err(Refusal::Format(format!(
            "its cluster is at version {version}, this binary speaks up to {newest}: run a newer version"
        )));
    }
    Ok(Identity { id: StoreId(id), state, version, is_encrypted: format == ENCRYPTED_FORMAT })
}

fn field<'a>(line: Option<&'a str>, name: &str) -> Option<&'a str> {
    line?.strip_prefix(name)?.strip_prefix(' ')
}

fn io(doing: &str, path: &Path, error: &std::io::Error) -> StorageError {
    if error.kind() == std::io::ErrorKind::StorageFull {
        StorageError::DiskFull(format!("{doing} {}: {error}", path.display()))
    } else {
        StorageError::Io(format!("{doing} {}: {error}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_keeps_its_identity_and_refuses_what_is_not_one() {
        let dir = tempfile::tempdir().unwrap();
        let (id, _) = open_or_create(dir.path()).unwrap();
        assert_eq!(open_or_create(dir.path()).unwrap(), (id, State::Creating), "a crash before the first opening");
        fs::create_dir(dir.path().join(DATABASE_DIR)).unwrap();
        seal(dir.path(), id).unwrap();
        assert_eq!(open_or_create(dir.path()).unwrap(), (id, State::Ready));

        let file = dir.path().join(IDENTITY_FILE);
        let good = fs::read_to_string(&file).unwrap();
        fs::write(&file, good.replace("format 2", "format 5")).unwrap();
        assert!(matches!(open_or_create(dir.path()), Err(StorageError::Format(m)) if m.contains("newer version")));
        // One of the first format is read, and is one of this format once it is opened.
        let body = format!("{MAGIC}\nformat 1\nid {id}\nstate ready\n");
        fs::write(&file, format!("{body}crc32 {:08x}\n", crc32fast::hash(body.as_bytes()))).unwrap();
        assert_eq!(open_or_create(dir.path()).unwrap(), (id, State::Ready));
        seal(dir.path(), id).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), good);
        // It says of itself when new forms may be in it, which binaries that know no versions refuse by its format.
        assert_eq!(version(dir.path()).unwrap(), Version::OLDEST);
        raise(dir.path(), Version::NEWEST).unwrap();
        raise(dir.path(), Version::OLDEST).unwrap();
        seal(dir.path(), id).unwrap();
        assert_eq!((version(dir.path()).unwrap(), open_or_create(dir.path()).unwrap()), (Version::NEWEST, (id, State::Ready)));
        let raised = fs::read_to_string(&file).unwrap();
        assert!(raised.contains("\nformat 3\n") && raised.contains(&format!("\nversion {}\n", Version::NEWEST)), "{raised}");
        let newer = Identity { id, state: State::Ready, version: Version(Version::NEWEST.0 + 1), is_encrypted: false };
        fs::write(&file, render(&newer)).unwrap();
        assert!(matches!(open_or_create(dir.path()), Err(StorageError::Format(m)) if m.contains("newer version")));
        every_damage_is_refused(dir.path(), &raised);
        every_damage_is_refused(dir.path(), &good);
        fs::remove_file(&file).unwrap();
        assert!(matches!(open_or_create(dir.path()), Err(StorageError::Format(_))), "a database without its file");
        fs::write(&file, &good).unwrap();
        fs::remove_dir(dir.path().join(DATABASE_DIR)).unwrap();
        assert!(matches!(open_or_create(dir.path()), Err(StorageError::Corruption(_))), "a file without its database");
    }

    fn every_damage_is_refused(dir: &Path, good: &str) {
        let file = dir.join(IDENTITY_FILE);
        for (at, byte) in good.bytes().enumerate() {
            let mut bad = good.to_owned().into_bytes();
            bad[at] = byte ^ 1;
            fs::write(&file, &bad).unwrap();
            assert!(open_or_create(dir).is_err(), "byte {at} flipped");
        }
        for cut in 0..good.len() - 1 {
            fs::write(&file, &good[..cut]).unwrap();
            assert!(open_or_create(dir).is_err(), "cut at {cut}");
        }
    }
}
