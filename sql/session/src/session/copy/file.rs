//! COPY with a file of the server: what would go over the wire goes into the file, or comes out of it.
//!
//! Only files below the directory that the server was started with can be named, and only by roles that may have them.

use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};

use crate::error::{Result, SqlError, SqlState};
use crate::session::api::{Field, ResultSink};
use crate::types::{Datum, Io};

/// Bytes that are read at a time, and kept before they are written.
const PIECE_BYTES: usize = 64 << 10;

/// A file as a statement names it, and the directory that it must lie in.
struct Named<'a> {
    directory: &'a Path,
    name: &'a str,
}

impl Named<'_> {
    fn open_to_read(&self) -> Result<File> {
        let path = self.directory.join(self.name);
        self.check_words(&path)?;
        let (open, instructs) = ("could not open file", "COPY FROM instructs the server to read a file.");
        let failed = |error: &io::Error| self.failed(open, " for reading", error).hint(format!("{instructs} {CLIENT_SIDE}"));
        let path = self.place(path.canonicalize().map_err(|error| failed(&error))?)?;
        self.check_kind(&path)?;
        File::open(path).map_err(|error| failed(&error))
    }

    fn open_to_write(&self) -> Result<File> {
        let path = Path::new(self.name);
        if !path.is_absolute() {
            return Err(SqlError::new(SqlState::INVALID_NAME, "relative path not allowed for COPY to file"));
        }
        self.check_words(path)?;
        let (open, instructs) = ("could not open file", "COPY TO instructs the server to write a file.");
        let failed = |error: &io::Error| self.failed(open, " for writing", error).hint(format!("{instructs} {CLIENT_SIDE}"));
        let real = match (path.symlink_metadata(), path.parent(), path.file_name()) {
            (Err(_), Some(parent), Some(name)) => parent.canonicalize().map(|parent| parent.join(name)),
            _ => path.canonicalize(),
        };
        let path = self.place(real.map_err(|error| failed(&error))?)?;
        self.check_kind(&path)?;
        let is_new = !path.exists();
        let file = File::create(path).map_err(|error| failed(&error))?;
        if is_new {
            // As in PostgreSQL, an export is for other users to read, whatever the server's umask. Some file systems have no modes.
            let _ = file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o644));
        }
        Ok(file)
    }

    /// Refuses a name outside the directory before anything tells whether there is such a file.
    fn check_words(&self, path: &Path) -> Result<()> {
        let climbs = path.components().any(|part| part == Component::ParentDir);
        if climbs || !path.starts_with(self.directory) { Err(self.outside()) } else { Ok(()) }
    }

    /// Links may lead out of the directory.
    fn place(&self, real: PathBuf) -> Result<PathBuf> {
        let inside = self.directory.canonicalize().is_ok_and(|directory| real.starts_with(directory));
        if inside { Ok(real) } else { Err(self.outside()) }
    }

    fn outside(&self) -> SqlError {
        let message = format!("COPY may not use the file \"{}\"", self.name);
        SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
            .detail(format!("The server was started with --copy-dir {}.", self.directory.display()))
    }

    /// A pipe or a device could keep the server waiting.
    fn check_kind(&self, path: &Path) -> Result<()> {
        match path.metadata() {
            Ok(found) if found.is_dir() => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is a directory", self.name))),
            Ok(found) if !found.is_file() => {
                Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a regular file", self.name)))
            }
            _ => Ok(()),
        }
    }

    fn failed(&self, what: &str, why: &str, error: &io::Error) -> SqlError {
        let code = match error.kind() {
            io::ErrorKind::NotFound => SqlState::UNDEFINED_FILE,
            io::ErrorKind::PermissionDenied => SqlState::INSUFFICIENT_PRIVILEGE,
            io::ErrorKind::StorageFull => SqlState::DISK_FULL,
            _ => SqlState::IO_ERROR,
        };
        let said = error.to_string();
        let said = said.split(" (os error").next().unwrap_or_default();
        SqlError::new(code, format!("{what} \"{}\"{why}: {said}", self.name))
    }
}

const CLIENT_SIDE: &str = "You may want a client-side facility such as psql's \\copy.";

/// The client, but for the data of a COPY.
pub(super) struct WithFile<'a> {
    client: &'a mut dyn ResultSink,
    named: Named<'a>,
    data: Data,
}

enum Data {
    Closed,
    Read(File),
    Written(BufWriter<File>),
}

impl<'a> WithFile<'a> {
    /// The file is opened when the statement has been checked.
    pub(super) fn new(client: &'a mut dyn ResultSink, directory: &'a Path, name: &'a str) -> Self {
        WithFile { client, named: Named { directory, name }, data: Data::Closed }
    }
}

#[async_trait]
impl ResultSink for WithFile<'_> {
    async fn begin(&mut self, fields: &Arc<[Field]>) -> Result<()> {
        self.client.begin(fields).await
    }

    async fn rows(&mut self, datums: &[Datum], io: Io<'_>) -> Result<()> {
        self.client.rows(datums, io).await
    }

    async fn empty_rows(&mut self, count: usize) -> Result<()> {
        self.client.empty_rows(count).await
    }

    async fn complete(&mut self, tag: &str) -> Result<()> {
        self.client.complete(tag).await
    }

    async fn empty(&mut self) -> Result<()> {
        self.client.empty().await
    }

    async fn notice(&mut self, severity: &'static str, notice: &SqlError) -> Result<()> {
        self.client.notice(severity, notice).await
    }

    async fn copy_out(&mut self, _: bool, _: usize) -> Result<()> {
        self.data = Data::Written(BufWriter::with_capacity(PIECE_BYTES, self.named.open_to_write()?));
        Ok(())
    }

    async fn copy_data(&mut self, data: Bytes) -> Result<()> {
        let Data::Written(file) = &mut self.data else { return Err(SqlError::internal("a COPY that did not begin")) };
        let written = file.write_all(&data);
        written.map_err(|error| self.named.failed("could not write to COPY file", "", &error))
    }

    async fn copy_done(&mut self) -> Result<()> {
        let Data::Written(mut file) = std::mem::replace(&mut self.data, Data::Closed) else { return Ok(()) };
        file.flush().map_err(|error| self.named.failed("could not write to COPY file", "", &error))
    }

    async fn copy_in(&mut self, _: bool, _: usize) -> Result<()> {
        self.data = Data::Read(self.named.open_to_read()?);
        Ok(())
    }

    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        let Data::Read(file) = &mut self.data else { return Err(SqlError::internal("a COPY that did not begin")) };
        let mut piece = BytesMut::zeroed(PIECE_BYTES);
        match file.read(&mut piece) {
            Ok(0) => Ok(None),
            Ok(read) => {
                piece.truncate(read);
                Ok(Some(piece.freeze()))
            }
            Err(error) => Err(self.named.failed("could not read from COPY file", "", &error)),
        }
    }

    fn mark(&mut self) {
        self.client.mark();
    }

    fn rewind(&mut self) -> bool {
        self.client.rewind()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(error: &SqlError) -> String {
        format!("{} {}", error.code.as_str(), error.message)
    }

    #[test]
    fn files_outside_the_directory_are_out_of_reach() {
        let all = std::env::temp_dir().join(format!("meridian-copy-{}", std::process::id()));
        let inside = all.join("inside");
        std::fs::create_dir_all(&inside).unwrap();
        std::fs::write(all.join("secret"), "secret\n").unwrap();
        std::os::unix::fs::symlink(all.join("secret"), inside.join("link")).unwrap();
        let within = |name: &str| inside.join(name).display().to_string();
        let read = |name: &str| {
            let file = Named { directory: &inside, name }.open_to_read();
            file.map(|file| io::read_to_string(file).unwrap()).map_err(|error| told(&error))
        };
        let write = |name: &str| {
            let file = Named { directory: &inside, name }.open_to_write();
            file.map(|mut file| file.write_all(b"1\n").unwrap()).map_err(|error| told(&error))
        };

        assert_eq!(write(&within("t")), Ok(()));
        assert_eq!(read(&within("t")), Ok("1\n".into()));
        assert_eq!(read("t"), Ok("1\n".into()));
        for name in ["link", "../secret", "/etc/hostname", "../nothing"] {
            assert_eq!(read(name), Err(format!("42501 COPY may not use the file \"{name}\"")));
        }
        for name in [within("link"), within("../secret"), all.join("new").display().to_string()] {
            assert_eq!(write(&name), Err(format!("42501 COPY may not use the file \"{name}\"")));
        }
        assert_eq!(write("t"), Err("42602 relative path not allowed for COPY to file".into()));
        assert_eq!(read("."), Err("42809 \".\" is a directory".into()));
        assert_eq!(read("none"), Err("58P01 could not open file \"none\" for reading: No such file or directory".into()));
        assert_eq!(std::fs::read_to_string(all.join("secret")).unwrap(), "secret\n");
        std::fs::remove_dir_all(&all).unwrap();
    }
}
