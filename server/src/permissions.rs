//! File modes. The store holds password verifiers and every row, so only the user that runs the node may read what the node writes.
//!
//! New files get that from the process's umask, which also covers the files that RocksDB creates. Existing files are restricted at the start.
//! A failure to do so is a warning: a mounted volume or secret may belong to another user.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The permission bits of the group and of other users.
const GROUP_AND_OTHERS: u32 = 0o077;
const OTHERS: u32 = 0o007;
/// Marks a directory that all users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// How the names of a store's entries in a data directory begin.
const STORE_ENTRIES: [&str; 7] = ["rocks", "spill", "STORE", "WITNESS", "DAMAGED", "damaged-", "lost-"];

/// From now on this process creates files and directories for their owner only.
#[allow(unsafe_code)]
pub(crate) fn create_files_for_owner_only() {
    // SAFETY: `umask` sets a number of the process and cannot fail.
    unsafe { libc::umask(0o077) };
}

/// Restricts a data directory, and the store in it, to their owner. Other files in the directory keep their modes.
pub(crate) fn restrict_store(dir: &Path) {
    let restrict_all = || -> io::Result<()> {
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if STORE_ENTRIES.iter().any(|name| entry.file_name().to_string_lossy().starts_with(name)) {
                restrict_tree(&entry.path())?;
            }
        }
        Ok(())
    };
    if fs::metadata(dir).is_ok_and(|metadata| metadata.permissions().mode() & STICKY == 0) {
        warn(dir, restrict(dir));
    }
    warn(dir, restrict_all());
}

/// Restricts a regular file to its owner. Devices and pipes, such as `/dev/stdout`, keep their modes.
pub(crate) fn restrict_file(path: &Path) {
    if path.is_file() {
        warn(path, restrict(path));
    }
}

/// Restricts a private key that every user can read. A key that only its group can read keeps its mode: root may own it and share it that way.
pub(crate) fn restrict_key(path: &Path) {
    if fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & OTHERS != 0) {
        restrict_file(path);
    }
}

fn restrict_tree(path: &Path) -> io::Result<()> {
    restrict(path)?;
    // The target of a symbolic link is restricted, and not entered.
    if fs::symlink_metadata(path)?.is_dir() {
        for entry in fs::read_dir(path)? {
            restrict_tree(&entry?.path())?;
        }
    }
    Ok(())
}

fn restrict(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & GROUP_AND_OTHERS == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !GROUP_AND_OTHERS))
}

fn warn(path: &Path, outcome: io::Result<()>) {
    if let Err(error) = outcome {
        tracing::warn!(path = %path.display(), %error, "could not restrict this path to its owner: other users may be able to read it");
    }
}
