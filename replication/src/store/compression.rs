//! Compresses the log entries of bulk writes, such as a restore's. That spares the log, its flushes and the network most of their bytes.
//!
//! ```text
//!   compressed := length of the entry ‖ len LZ4 block ‖ zeros        lengths are LEB128
//! ```
//! Raft bounds what a replica applies at once by encoded bytes. So zeros pad an entry that would shrink by more than [`RATIO_MAX`].

use bytes::{BufMut, Bytes, BytesMut};
use meridian_storage::{Batch, BatchOp, Space, StorageError, Version};

use super::codec::{COMPRESSED, corrupt, put_bytes, put_number, take_bytes, take_number};
use super::handle::MAX_COMMAND_BYTES;

/// The cluster version from which every node reads compressed entries.
const SINCE: Version = Version::SPILLED_WRITES;
/// Smaller entries stay as they are.
const BYTES_MIN: usize = 256 << 10;
const RATIO_MAX: usize = 8;

/// The bytes to propose for `entry`, which encodes `batch`. Only a large batch of nothing but committed versions is compressed, and only if that saves a quarter.
pub(super) fn compress(entry: Vec<u8>, batch: &Batch, active: Version) -> Vec<u8> {
    let is_version = |op: &BatchOp| matches!(op, BatchOp::Put { space: Space::Data, .. });
    if entry.len() < BYTES_MIN || active < SINCE || !batch.ops.iter().all(is_version) {
        return entry;
    }
    let block = lz4_flex::block::compress(&entry);
    if block.len() > entry.len() / 4 * 3 {
        return entry;
    }
    let mut out = BytesMut::with_capacity(block.len() + 16);
    out.put_u8(COMPRESSED);
    put_number(&mut out, entry.len() as u64);
    put_bytes(&mut out, &block);
    out.resize(out.len().max(entry.len() / RATIO_MAX + 2), 0);
    out.into()
}

/// The entry that [`compress`] was given. `input` begins behind the kind.
pub(super) fn decompress(mut input: Bytes) -> Result<Bytes, StorageError> {
    let limit = MAX_COMMAND_BYTES.min(input.len() * RATIO_MAX);
    let length = take_number(&mut input)?;
    if length > limit as u64 {
        return Err(corrupt("compressed entry: too long"));
    }
    let entry = lz4_flex::block::decompress(&take_bytes(&mut input)?, length as usize).ok().filter(|entry| entry.len() as u64 == length);
    entry.map(Bytes::from).ok_or_else(|| corrupt("compressed entry: bad block"))
}

#[cfg(test)]
mod tests {
    use meridian_clock::Timestamp;

    use super::super::codec::{Payload, decode_payload, encode_command};
    use super::*;
    use crate::api::{Command, RequestId};

    fn command(space: Space, value_bytes: usize) -> Command {
        let mut batch = Batch::new();
        batch.put(space, &b"key"[..], vec![7; value_bytes]);
        Command { request: RequestId(1), closed: Timestamp::ZERO, batch }
    }

    fn proposed(command: &Command, active: Version) -> Vec<u8> {
        compress(encode_command(command, 5).unwrap(), &command.batch, active)
    }

    #[test]
    fn a_bulk_write_shrinks_by_the_ratio_at_most() {
        for bytes in BYTES_MIN..BYTES_MIN + RATIO_MAX {
            let command = command(Space::Data, bytes);
            let entry = proposed(&command, SINCE);
            assert!((bytes / RATIO_MAX..bytes / RATIO_MAX + 16).contains(&entry.len()), "{}", entry.len());
            assert!(decode_payload(entry[..entry.len() - 16].to_vec()).is_err());
            assert_eq!(decode_payload(entry).unwrap(), Payload::Command(command, 5));
        }
    }

    #[test]
    fn other_entries_and_older_clusters_keep_the_released_form() {
        let cases = [(Space::Data, BYTES_MIN, Version::GATEWAY_LEASES), (Space::Lock, BYTES_MIN, SINCE), (Space::Data, 1000, SINCE)];
        for (space, bytes, active) in cases {
            let command = command(space, bytes);
            assert_eq!(proposed(&command, active), encode_command(&command, 5).unwrap());
        }
    }
}
