//! An encrypted temporary file whose key exists only in memory. So no disk ever has the rows of an encrypted store or of a confined table.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;

use super::cipher::{FileCipher, random_key};

const WRITE_BUFFER_BYTES: usize = 256 << 10;

/// Writes go to the end of the file. Reads have a position of their own.
#[derive(Debug)]
pub struct TemporaryFile {
    file: File,
    cipher: FileCipher,
    length: u64,
    read_position: u64,
    /// Set while a write is incomplete: another one would use the same counters for other text.
    has_failed: bool,
}

impl TemporaryFile {
    /// Takes over an empty file.
    pub fn new(file: File) -> io::Result<Self> {
        let cipher = FileCipher::new(&random_key()?)?;
        Ok(TemporaryFile { file, cipher, length: 0, read_position: 0, has_failed: false })
    }

    /// The bytes written.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Has the next read begin at the start.
    pub fn rewind(&mut self) {
        self.read_position = 0;
    }

    /// Fills `buffer` from `offset` on.
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)?;
        self.cipher.apply(offset, buffer)
    }
}

impl Write for TemporaryFile {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        if std::mem::replace(&mut self.has_failed, true) {
            return Err(io::Error::other("an earlier write has failed"));
        }
        let mut encrypted = data[..data.len().min(WRITE_BUFFER_BYTES)].to_vec();
        self.cipher.apply(self.length, &mut encrypted)?;
        self.file.write_all_at(&encrypted, self.length)?;
        self.length += encrypted.len() as u64;
        self.has_failed = false;
        Ok(encrypted.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for TemporaryFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = (self.length - self.read_position).min(buffer.len() as u64) as usize;
        self.read_exact_at(&mut buffer[..bytes], self.read_position)?;
        self.read_position += bytes as u64;
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disk_does_not_have_the_text() {
        let (stored, text) = (tempfile::NamedTempFile::new().unwrap(), b"a row that is confined to its region");
        let mut file = TemporaryFile::new(stored.reopen().unwrap()).unwrap();
        file.write_all(text).unwrap();
        assert_ne!(std::fs::read(stored.path()).unwrap(), text);
        let mut read = Vec::new();
        file.read_to_end(&mut read).unwrap();
        assert_eq!(read, text);
    }
}
