//! A temporary file whose key exists only in memory.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};

use super::cipher::{FileCipher, random_key};

const WRITE_BUFFER_BYTES: usize = 256 << 10;

static IS_ENCRYPTING: AtomicBool = AtomicBool::new(false);

/// Has every later [`TemporaryFile`] of this process encrypt.
pub fn encrypt_temporary_files() {
    IS_ENCRYPTING.store(true, Ordering::Relaxed);
}

/// Writes go to the end of the file. Reads have a position of their own.
#[derive(Debug)]
pub struct TemporaryFile {
    file: File,
    cipher: Option<FileCipher>,
    length: u64,
    read_position: u64,
    /// Set while a write is incomplete: another one would use the same counters for other text.
    has_failed: bool,
}

impl TemporaryFile {
    /// Takes over an empty file.
    pub fn new(file: File) -> io::Result<Self> {
        let cipher = IS_ENCRYPTING.load(Ordering::Relaxed).then(|| FileCipher::new(&random_key()?)).transpose()?;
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
        self.cipher.as_ref().map_or(Ok(()), |cipher| cipher.apply(offset, buffer))
    }
}

impl Write for TemporaryFile {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        if std::mem::replace(&mut self.has_failed, true) {
            return Err(io::Error::other("an earlier write has failed"));
        }
        let written = match &self.cipher {
            None => self.file.write_all_at(data, self.length).map(|()| data.len())?,
            Some(cipher) => {
                let mut encrypted = data[..data.len().min(WRITE_BUFFER_BYTES)].to_vec();
                cipher.apply(self.length, &mut encrypted)?;
                self.file.write_all_at(&encrypted, self.length).map(|()| encrypted.len())?
            }
        };
        self.length += written as u64;
        self.has_failed = false;
        Ok(written)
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
