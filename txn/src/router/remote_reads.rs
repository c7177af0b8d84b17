//! The disk reads that another node has done for a request.
//!
//! They follow the encoded answer, from cluster version 10, and only if there were any.

use std::time::Duration;

use meridian_storage::disk_reads::DiskReads;

/// Appends `reads` to an encoded answer.
pub(super) fn append(answer: Vec<u8>, reads: DiskReads) -> postcard::Result<Vec<u8>> {
    if reads.count == 0 { Ok(answer) } else { postcard::to_extend(&(reads.count, reads.bytes, reads.time), answer) }
}

/// Counts the reads behind an answer for the running task.
pub(super) fn count(trailer: &[u8]) {
    if let Ok((count, bytes, time)) = postcard::from_bytes::<(u64, u64, Duration)>(trailer) {
        DiskReads::new(count, bytes, time).add_to_thread();
    }
}
