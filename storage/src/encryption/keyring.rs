//! The operator's keys, and what they do with a file's header.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, io};

use aws_lc_rs::digest;
use aws_lc_rs::key_wrap::{AES_256, AesKek, KeyWrap};
use parking_lot::RwLock;

use super::cipher::{FileCipher, library_error, random_key};
use super::header::{self, SLOT_OFFSETS, Slot, WRAPPED_BYTES};
use super::{HEADER_BYTES, KEY_BYTES};

/// Names a key without revealing it: the first 16 digits of the SHA-256 of its hexadecimal text in lower case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyId(pub(super) u64);

impl KeyId {
    /// The id of this key.
    pub fn of(secret: &[u8; KEY_BYTES]) -> KeyId {
        let text: String = hex::encode(secret);
        let hash = digest::digest(&digest::SHA256, text.as_bytes());
        KeyId(u64::from_be_bytes(std::array::from_fn(|at| hash.as_ref()[at])))
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The keys of a store. The first one encrypts; with none, the store is plain. Clones share the keys.
#[derive(Clone, Default)]
pub struct Keyring(Arc<RwLock<Vec<(KeyId, [u8; KEY_BYTES])>>>);

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keyring({})", list(&self.ids()))
    }
}

fn list(ids: &[KeyId]) -> String {
    ids.iter().map(KeyId::to_string).collect::<Vec<_>>().join(", ")
}

impl Keyring {
    /// A keyring of these keys.
    pub fn new(secrets: &[[u8; KEY_BYTES]]) -> Self {
        let keys = Keyring::default();
        keys.prepend(secrets);
        keys
    }

    /// Puts these keys first. The others stay, since files may still be under them.
    pub fn prepend(&self, secrets: &[[u8; KEY_BYTES]]) {
        let mut keys = self.0.write();
        keys.retain(|(_, known)| !secrets.contains(known));
        keys.splice(..0, secrets.iter().map(|secret| (KeyId::of(secret), *secret)));
    }

    /// The key that encrypts.
    pub fn current(&self) -> Option<KeyId> {
        self.0.read().first().map(|(id, _)| *id)
    }

    fn ids(&self) -> Vec<KeyId> {
        self.0.read().iter().map(|(id, _)| *id).collect()
    }

    /// Fails, and names both sides, if a file that is under the keys `needed` cannot be read.
    pub(crate) fn require_one_of(&self, needed: &[KeyId]) -> io::Result<()> {
        let given = self.ids();
        match needed.first() {
            Some(first) if !needed.iter().any(|id| given.contains(id)) => {
                let given =
                    if given.is_empty() { "no encryption key was given".into() } else { format!("the given keys are {}", list(&given)) };
                Err(io::Error::other(format!("the file is encrypted under key {first}, and {given}")))
            }
            _ => Ok(()),
        }
    }

    fn wrap(&self, file_key: &[u8; KEY_BYTES]) -> io::Result<Slot> {
        let (key, secret) = *self.0.read().first().ok_or_else(|| io::Error::other("there is no encryption key"))?;
        let mut wrapped = [0; WRAPPED_BYTES];
        AesKek::new(&AES_256, &secret).and_then(|wrapper| wrapper.wrap(file_key, &mut wrapped).map(drop)).map_err(library_error)?;
        Ok(Slot { key, wrapped })
    }

    /// `None` for a plain file.
    fn unwrap_file_key(&self, header: &[u8]) -> io::Result<Option<[u8; KEY_BYTES]>> {
        let slots = header::slots(header);
        self.require_one_of(&slots.iter().map(|slot| slot.key).collect::<Vec<_>>())?;
        let keys = self.0.read();
        let known = slots.iter().find_map(|slot| Some((slot, keys.iter().find(|(id, _)| *id == slot.key)?.1)));
        let Some((slot, secret)) = known else { return Ok(None) };
        let mut file_key = [0; KEY_BYTES];
        let unwrapped = AesKek::new(&AES_256, &secret).and_then(|wrapper| KeyWrap::unwrap(wrapper, &slot.wrapped, &mut file_key).map(drop));
        unwrapped.map(|()| Some(file_key)).map_err(library_error)
    }

    /// Generates the key of a new file, and fills in its header.
    pub(crate) fn create_cipher(&self, header: &mut [u8; HEADER_BYTES]) -> io::Result<FileCipher> {
        let file_key = random_key()?;
        let slot = self.wrap(&file_key)?.encode();
        SLOT_OFFSETS.iter().for_each(|offset| header[*offset..][..slot.len()].copy_from_slice(&slot));
        FileCipher::new(&file_key)
    }

    /// The cipher of a file that begins with `header`; `None` for a plain file.
    pub(crate) fn open_cipher(&self, header: &[u8]) -> io::Result<Option<FileCipher>> {
        self.unwrap_file_key(header)?.map(|file_key| FileCipher::new(&file_key)).transpose()
    }

    /// The plain text of a whole file.
    pub(crate) fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let mut bytes = std::fs::read(path)?;
        if let Some(cipher) = self.open_cipher(&bytes)? {
            bytes.drain(..HEADER_BYTES.min(bytes.len()));
            cipher.apply(0, &mut bytes)?;
        }
        Ok(bytes)
    }

    /// The text of a file from `offset` on.
    pub(crate) fn read_from(&self, path: &Path, offset: u64) -> io::Result<Vec<u8>> {
        use std::io::{Read as _, Seek as _};
        let mut file = File::open(path)?;
        let cipher = self.open_cipher(&header::read(&file)?)?;
        file.seek(io::SeekFrom::Start(offset + if cipher.is_some() { HEADER_BYTES as u64 } else { 0 }))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        if let Some(cipher) = cipher {
            cipher.apply(offset, &mut bytes)?;
        }
        Ok(bytes)
    }

    /// The bytes of a file that come before its text.
    pub(crate) fn header_bytes(&self, path: &Path) -> io::Result<u64> {
        let has_header = self.current().is_some() && !header::slots(&header::read(&File::open(path)?)?).is_empty();
        Ok(if has_header { HEADER_BYTES as u64 } else { 0 })
    }

    /// The length of a file's text.
    pub(crate) fn text_bytes(&self, path: &Path) -> io::Result<u64> {
        Ok(std::fs::metadata(path)?.len().saturating_sub(self.header_bytes(path)?))
    }

    /// Wraps the file's key with the current key. Others may read, append to or delete the file meanwhile.
    pub(crate) fn rewrap(&self, path: &Path) -> io::Result<()> {
        let file = match File::options().read(true).write(true).open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            opened => opened?,
        };
        let header = header::read(&file)?;
        let Some(file_key) = self.unwrap_file_key(&header)? else { return Ok(()) };
        let slot = self.wrap(&file_key)?.encode();
        // A slot that is invalid, or under a key that is gone, goes first: the other one is then the only copy.
        let mut offsets = SLOT_OFFSETS;
        if matches!(self.unwrap_file_key(&header[..SLOT_OFFSETS[1].min(header.len())]), Ok(Some(_))) {
            offsets.reverse();
        }
        offsets.iter().try_for_each(|offset| file.write_all_at(&slot, *offset as u64).and_then(|()| file.sync_data()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: [u8; KEY_BYTES] = [1; KEY_BYTES];
    const NEW: [u8; KEY_BYTES] = [2; KEY_BYTES];

    #[test]
    fn a_rotation_that_is_torn_at_any_byte_leaves_the_file_readable() {
        let dir = tempfile::tempdir().unwrap();
        let (path, mut header, mut text) = (dir.path().join("1.sst"), [0; HEADER_BYTES], *b"a row");
        Keyring::new(&[OLD]).create_cipher(&mut header).unwrap().apply(0, &mut text).unwrap();
        let before = [&header[..], &text].concat();
        std::fs::write(&path, &before).unwrap();
        let both = Keyring::new(&[NEW, OLD]);
        both.rewrap(&path).unwrap();
        let after = std::fs::read(&path).unwrap();

        let mut torn = before.clone();
        for at in (2048..2108).chain(0..60) {
            torn[at] = after[at];
            std::fs::write(&path, &torn).unwrap();
            assert_eq!(both.read(&path).unwrap(), b"a row");
            both.rewrap(&path).unwrap();
            assert_eq!(Keyring::new(&[NEW]).read(&path).unwrap(), b"a row");
        }
        let refusal = Keyring::new(&[OLD]).read(&path).unwrap_err().to_string();
        assert_eq!(refusal, format!("the file is encrypted under key {}, and the given keys are {}", KeyId::of(&NEW), KeyId::of(&OLD)));
    }

    #[test]
    fn no_two_files_share_a_key_stream() {
        let stream = || {
            let mut zeros = [0; 32];
            Keyring::new(&[OLD]).create_cipher(&mut [0; HEADER_BYTES]).unwrap().apply(0, &mut zeros).unwrap();
            zeros
        };
        assert_ne!(stream(), stream());
    }
}
