//! The bytes of a chunk or a manifest: compressed, checksummed, and perhaps encrypted. `docs/internals/backup.md` specifies both formats.

use std::fmt;

use aws_lc_rs::aead::{Aad, NONCE_LEN, Nonce};
use bytes::Bytes;
use meridian_sql::error::{Result, SqlError, SqlState};

use super::keys::{Key, KeyId, random_bytes};
use super::store::FILE_BYTES_MAX;

const MAGIC: &[u8; 8] = b"MERIDIAN";
const PLAIN: u8 = 1;
const ENCRYPTED: u8 = 2;
const SALT_BYTES: usize = 32;
/// The magic, the format, the key's id and the salt.
const ENCRYPTED_HEADER_BYTES: usize = MAGIC.len() + 1 + size_of::<KeyId>() + SALT_BYTES;

/// The content of a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Decoded {
    pub content: Bytes,
    /// The checksum at the end of the file.
    pub crc32: u32,
    /// The key that it was encrypted with.
    pub key: Option<KeyId>,
}

/// Each file has a key of its own, so all have the same nonce.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

/// The file called `name`, and its checksum.
pub(super) fn encode(content: &[u8], name: &str, key: Option<&Key>) -> Result<(Vec<u8>, u32)> {
    if content.len() > FILE_BYTES_MAX / 2 {
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("a backup file of {} bytes is too large", content.len())));
    }
    let salt: [u8; SALT_BYTES] = random_bytes()?;
    let header = match key {
        Some(key) => [&MAGIC[..], &[ENCRYPTED], &key.id().0, &salt].concat(),
        None => [&MAGIC[..], &[PLAIN]].concat(),
    };
    let mut file = [&header[..], &(content.len() as u32).to_le_bytes(), &lz4_flex::block::compress(content)].concat();
    if let Some(key) = key {
        let authenticated = Aad::from([&header[..], name.as_bytes()].concat());
        let tag = key.cipher(&salt)?.seal_in_place_separate_tag(nonce(), authenticated, &mut file[header.len()..]);
        file.extend_from_slice(tag.map_err(|_| SqlError::internal("a backup file cannot be encrypted"))?.as_ref());
    }
    let crc32 = crc32fast::hash(&file);
    file.extend_from_slice(&crc32.to_le_bytes());
    Ok((file, crc32))
}

/// Reads the file called `name`. `path` is for messages.
pub(super) fn decode(mut file: Vec<u8>, name: &str, path: &str, keys: &[Key]) -> Result<Decoded> {
    let (covered, crc32) = file.split_last_chunk_mut().ok_or_else(|| damaged(path, "it is cut off"))?;
    let crc32 = u32::from_le_bytes(*crc32);
    if crc32fast::hash(covered) != crc32 {
        return Err(damaged(path, "its checksum does not match"));
    }
    let (body, key) = match covered.strip_prefix(MAGIC).and_then(<[u8]>::first).copied() {
        Some(PLAIN) => (&covered[MAGIC.len() + 1..], None),
        Some(ENCRYPTED) => decrypt(covered, name, path, keys).map(|(body, key)| (body, Some(key)))?,
        Some(format) => {
            let message = format!("\"{path}\" has backup format {format}, and this release reads formats {PLAIN} and {ENCRYPTED}");
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Use a newer release."));
        }
        None => return Err(damaged(path, "it is no file of a backup")),
    };
    let sized = body.split_first_chunk().map(|(length, block)| (u32::from_le_bytes(*length) as usize, block));
    let (length, block) = sized.filter(|(length, _)| *length <= FILE_BYTES_MAX).ok_or_else(|| damaged(path, "its length is invalid"))?;
    let content = lz4_flex::block::decompress(block, length).map_err(|error| damaged(path, error))?;
    Ok(Decoded { content: content.into(), crc32, key })
}

fn decrypt<'f>(file: &'f mut [u8], name: &str, path: &str, keys: &[Key]) -> Result<(&'f [u8], KeyId)> {
    let (header, sealed) = file.split_first_chunk_mut::<ENCRYPTED_HEADER_BYTES>().ok_or_else(|| damaged(path, "it is cut off"))?;
    let id = KeyId(std::array::from_fn(|at| header[MAGIC.len() + 1 + at]));
    let Some(key) = keys.iter().find(|key| key.id() == id) else {
        let known: Vec<String> = keys.iter().map(|key| key.id().to_string()).collect();
        let known = if known.is_empty() { "none".to_owned() } else { format!("only {}", known.join(", ")) };
        let error = SqlError::new(SqlState::CONFIG_FILE_ERROR, format!("\"{path}\" is encrypted with key {id}, and this node has {known}"));
        return Err(error.hint("Add that key to the node's --backup-key-file, or to the output of its --backup-key-command."));
    };
    let authenticated = Aad::from([&header[..], name.as_bytes()].concat());
    let opened = key.cipher(&header[ENCRYPTED_HEADER_BYTES - SALT_BYTES..])?.open_in_place(nonce(), authenticated, sealed);
    Ok((&*opened.map_err(|_| damaged(path, "it was changed or renamed after it was encrypted"))?, id))
}

pub(super) fn damaged(path: &str, why: impl fmt::Display) -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, format!("\"{path}\" is damaged: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTENT: &[u8] = b"some versions, some versions";

    #[test]
    fn every_changed_byte_and_every_cut_is_noticed() {
        let keys = [Key::random().unwrap()];
        for key in [None, keys.first()] {
            let (file, crc32) = encode(CONTENT, "f", key).unwrap();
            assert_eq!(decode(file.clone(), "f", "f", &keys).unwrap(), Decoded { content: CONTENT.into(), crc32, key: key.map(Key::id) });
            for at in 0..file.len() {
                let mut changed = file.clone();
                changed[at] ^= 1;
                let codes = [changed, file[..at].to_vec()].map(|file| decode(file, "f", "f", &keys).unwrap_err().code);
                assert_eq!(codes, [SqlState::DATA_CORRUPTED; 2]);
            }
        }
    }

    #[test]
    fn a_new_checksum_does_not_hide_a_change_of_an_encrypted_file() {
        let keys = [Key::random().unwrap()];
        let (file, _) = encode(CONTENT, "f", keys.first()).unwrap();
        assert!(decode(file.clone(), "other", "other", &keys).unwrap_err().message.contains("renamed"));
        assert_ne!(encode(CONTENT, "f", keys.first()).unwrap().0[ENCRYPTED_HEADER_BYTES..], file[ENCRYPTED_HEADER_BYTES..]);
        for at in 0..file.len() - 4 {
            let mut changed = file[..file.len() - 4].to_vec();
            changed[at] ^= 1;
            changed.extend(crc32fast::hash(&changed).to_le_bytes());
            assert!(decode(changed, "f", "f", &keys).is_err(), "byte {at}");
        }
    }
}
