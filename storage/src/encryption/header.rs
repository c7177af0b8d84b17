//! The header of an encrypted file.
//!
//! ```text
//!   at 0 and at 2048:   "MRDNENC1" ‖ id of the store key (8) ‖ wrapped file key (40) ‖ crc32 of these (4)
//! ```
//! The slots are in different sectors, and a rotation syncs one before it writes the other. So a crash leaves at least one valid.

use std::fs::File;
use std::io::{self, Read};

use super::{KEY_BYTES, KeyId};

/// A page, so that the blocks of the file stay aligned.
pub(crate) const HEADER_BYTES: usize = 4096;
pub(super) const SLOT_OFFSETS: [usize; 2] = [0, HEADER_BYTES / 2];
pub(super) const WRAPPED_BYTES: usize = KEY_BYTES + 8;
const MAGIC: &[u8; 8] = b"MRDNENC1";

pub(super) struct Slot {
    pub key: KeyId,
    pub wrapped: [u8; WRAPPED_BYTES],
}

impl Slot {
    pub fn encode(&self) -> Vec<u8> {
        let body = [&MAGIC[..], &self.key.0.to_be_bytes(), &self.wrapped].concat();
        [&body[..], &crc32fast::hash(&body).to_be_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Slot> {
        let (key, rest) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
        let slot = Slot { key: KeyId(u64::from_be_bytes(*key)), wrapped: *rest.first_chunk()? };
        bytes.starts_with(&slot.encode()).then_some(slot)
    }
}

/// The valid slots of a file that begins with these bytes. A plain file has none.
pub(super) fn slots(start: &[u8]) -> Vec<Slot> {
    SLOT_OFFSETS.iter().filter_map(|offset| Slot::decode(start.get(*offset..)?)).collect()
}

/// The first [`HEADER_BYTES`] of a file that was just opened, or all of a shorter one.
pub(super) fn read(file: &File) -> io::Result<Vec<u8>> {
    let mut start = Vec::with_capacity(HEADER_BYTES);
    file.take(HEADER_BYTES as u64).read_to_end(&mut start)?;
    Ok(start)
}
