//! What to do with a damaged store: put it aside and begin anew, or go on with what is left of it.
//!
//! ```text
//!   DIR/STORE, rocks/, WITNESS, DAMAGED      ──set_aside──▶  DIR/damaged-1/…        a node of a cluster, which gets everything from the others
//!                                            ◀─take_back──
//!   DIR/rocks/000012.log   ──accept_loss──▶  cut where it is whole; as it was in DIR/lost-1/
//! ```
//! Nothing is deleted. Operators remove `damaged-n` and `lost-n` once they have copied what they need.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rocksdb::{ColumnFamilyDescriptor, DBRecoveryMode, Options};

use super::examine::{Damage, DamagedFile, failed, forget_damage};
use super::manifest::{self, Manifest};
use super::witness::WITNESS_FILE;
use super::{Db, RocksEngine, RocksOptions, database_options, encrypted_env, examine, examine_with, hold, identity, scrub};
use crate::encryption::Keyring;
use crate::engine::{Result, Space};

/// Everything that makes a store. The identity goes last: without it the directory is empty to whoever opens it.
const PARTS: [&str; 4] = [identity::DATABASE_DIR, WITNESS_FILE, examine::DAMAGED_FILE, identity::IDENTITY_FILE];

/// The highest numbered entry of `dir` whose name begins with `prefix`.
fn newest(dir: &Path, prefix: &str) -> io::Result<u64> {
    let mut newest = 0;
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        newest = newest.max(name.to_str().and_then(|name| name.strip_prefix(prefix)?.parse().ok()).unwrap_or(0));
    }
    Ok(newest)
}

fn move_parts(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for part in PARTS {
        match fs::rename(from.join(part), to.join(part)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    fs::File::open(from)?.sync_all()?;
    fs::File::open(to)?.sync_all()
}

/// Puts the store in `dir` aside, so that a new one can be begun there. Answers where it is.
pub fn set_aside(dir: &Path) -> Result<PathBuf> {
    let _hold = hold(dir)?;
    let aside = || -> io::Result<PathBuf> {
        let last = newest(dir, "damaged-")?;
        // One that was being put aside when the process died is put aside to its end.
        let unfinished = last > 0 && !dir.join(format!("damaged-{last}")).join(identity::IDENTITY_FILE).exists();
        let to = dir.join(format!("damaged-{}", if unfinished { last } else { last + 1 }));
        move_parts(dir, &to)?;
        Ok(to)
    };
    aside().map_err(|error| failed(dir, &error))
}

/// The store that was put aside last.
pub fn aside(dir: &Path) -> Result<Option<PathBuf>> {
    let last = newest(dir, "damaged-").map_err(|error| failed(dir, &error))?;
    Ok((last > 0).then(|| dir.join(format!("damaged-{last}"))))
}

/// Puts the store `aside` back into `dir`, in the place of the new and empty one that is there.
pub fn take_back(dir: &Path, aside: &Path) -> Result<()> {
    let _hold = hold(dir)?;
    let back = || -> io::Result<()> {
        let empty = dir.join("empty");
        move_parts(dir, &empty)?;
        fs::remove_dir_all(&empty)?;
        move_parts(aside, dir)?;
        fs::remove_dir(aside)
    };
    back().map_err(|error| failed(dir, &error))
}

/// Reads every block of every data file of the store in `dir`, and names those that are damaged.
pub fn read_all(dir: &Path, options: &RocksOptions) -> Result<Vec<DamagedFile>> {
    read_all_with(dir, options, &Keyring::default())
}

/// Like [`read_all`], for a store that may be encrypted.
pub fn read_all_with(dir: &Path, options: &RocksOptions, keys: &Keyring) -> Result<Vec<DamagedFile>> {
    let engine = RocksEngine::open_to_look_with(dir, options, keys)?;
    let files = engine.db.live_files().map_err(super::translate)?;
    let mut damaged: Vec<DamagedFile> = Vec::new();
    for space in Space::ALL {
        let mut from = Vec::new();
        while let Err(error) = scrub::read_through(&engine.db, space, &from, None, u64::MAX) {
            let what = error.into_string();
            let named = files.iter().find(|file| what.contains(file.name.trim_start_matches('/')));
            let Some(file) = named else {
                // RocksDB does not name a file whose table of contents is damaged. Rebuilding the manifest leaves that file out.
                damaged.push(DamagedFile { name: format!("{}/*.sst", identity::DATABASE_DIR), at: None, what, keys: None });
                break;
            };
            let name = format!("{}/{}", identity::DATABASE_DIR, file.name.trim_start_matches('/'));
            let keys = (file.start_key.clone().unwrap_or_default(), file.end_key.clone().unwrap_or_default());
            // On behind that file: what else is damaged beside it shows in the next look.
            from = [keys.1.as_slice(), &[0]].concat();
            if damaged.iter().all(|known| known.name != name) {
                damaged.push(DamagedFile { name, at: None, what, keys: Some((space, keys.0, keys.1)) });
            }
        }
    }
    Ok(damaged)
}

/// Makes a store that opens of what is left in `dir`. `damaged`: data files that are to be left out, with all that is in them.
pub fn accept_loss(dir: &Path, damage: &Damage, damaged: &[DamagedFile]) -> Result<PathBuf> {
    accept_loss_with(dir, damage, damaged, &Keyring::default())
}

/// Like [`accept_loss`], for a store that may be encrypted.
pub fn accept_loss_with(dir: &Path, damage: &Damage, damaged: &[DamagedFile], keys: &Keyring) -> Result<PathBuf> {
    let _hold = hold(dir)?;
    let (keys, examination) = (&super::rekey::keys_in_use(dir, keys), examine_with(dir, keys)?);
    let database = dir.join(identity::DATABASE_DIR);
    let keep = || -> io::Result<PathBuf> {
        let to = dir.join(format!("lost-{}", newest(dir, "lost-")? + 1));
        fs::create_dir_all(&to)?;
        for entry in fs::read_dir(&database)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default();
            let is_log = path.extension().is_some_and(|extension| extension == "log");
            if is_log || name.to_string_lossy().starts_with("MANIFEST") || name == "CURRENT" {
                fs::copy(&path, to.join(name))?;
            }
        }
        Ok(to)
    };
    let kept = keep().map_err(|error| failed(dir, &error))?;
    examination.mend()?;
    let left_out: Vec<&DamagedFile> = damage.files.iter().chain(damaged).filter(|file| file.keys.is_some()).collect();
    let leave_out = || -> io::Result<()> {
        for file in &left_out {
            let from = dir.join(&file.name);
            if let (true, Some(name)) = (from.exists(), from.file_name()) {
                fs::rename(&from, kept.join(name))?;
            }
        }
        Ok(())
    };
    leave_out().map_err(|error| failed(dir, &error))?;
    let manifest_is_gone = damage.files.iter().any(|file| file.name.contains("MANIFEST") || file.name.contains("CURRENT"));
    if !left_out.is_empty() || !damaged.is_empty() || manifest_is_gone {
        rebuild_manifest(&database, !manifest_is_gone, keys)?;
    }
    // RocksDB remembers which logs there were until it is opened once without looking.
    let mut options = database_options(&RocksOptions::default());
    encrypted_env::encrypt(&mut options, keys);
    options.set_track_and_verify_wals_in_manifest(false);
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // Rebuilding the manifest drops a column family that has no data file left.
    options.create_missing_column_families(true);
    let mut families: BTreeSet<String> = Db::list_cf(&options, &database).map_err(super::translate)?.into_iter().collect();
    families.extend(Space::ALL.map(|space| super::family_name(space).to_owned()));
    let families = families.into_iter().map(|name| {
        let options = super::family_space(&name).map_or_else(Options::default, super::plain_family_options);
        ColumnFamilyDescriptor::new(name, options)
    });
    drop(Db::open_cf_descriptors(&options, &database, families).map_err(super::translate)?);
    match fs::remove_file(dir.join(WITNESS_FILE)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(dir, &error)),
        _ => {}
    }
    forget_damage(dir)?;
    Ok(kept)
}

/// Has RocksDB make a manifest of the data files that are there. `known`: the present one is whole, but for files that are gone.
fn rebuild_manifest(database: &Path, known: bool, keys: &Keyring) -> Result<()> {
    // Files that a merge has replaced and nobody has deleted yet would bring deleted rows back.
    let number = manifest::current(database).ok().filter(|_| known);
    let known = number.and_then(|number| keys.read(&database.join(manifest::file_name(number))).ok());
    let live = known.map(|bytes| Manifest::read(&bytes).manifest.files).filter(|files| !files.is_empty());
    if let Some(live) = live {
        let remove = || -> io::Result<()> {
            for entry in fs::read_dir(database)? {
                let path = entry?.path();
                let number = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".sst")?.parse::<u64>().ok());
                if number.is_some_and(|number| !live.contains_key(&number)) {
                    fs::remove_file(&path)?;
                }
            }
            Ok(())
        };
        remove().map_err(|error| failed(database, &error))?;
    }
    let mut options = super::plain_family_options(Space::Meta);
    encrypted_env::encrypt(&mut options, keys);
    Db::repair(&options, database).map_err(super::translate)
}
