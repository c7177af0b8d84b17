//! Changes that transactions record for change streams, and the order of those transactions.
//!
//! A transaction's records form one byte string. It is stored in *chunks*, and a chunk in one *piece* for each placement of its rows.
//!
//! ```text
//!   record   be32 number of its header ‖ be32 length ‖ body
//!   header   be32 FFFFFFFF ‖ be32 length ‖ bytes                once, before its first record
//!   piece    (be32 offset in the chunk ‖ be32 length ‖ bytes)…
//! ```

use std::time::Duration;

use async_trait::async_trait;
use bytes::{Buf, Bytes, BytesMut};
use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use serde::{Deserialize, Serialize};

use super::KvError;

/// In place of a header's number, where the header itself follows.
pub(crate) const NEW_HEADER: u32 = u32::MAX;
/// The two numbers before each record, header or part of a piece.
const FRAME_BYTES: usize = 2 * size_of::<u32>();
/// A poll returns at most so many transactions.
const POLLED_MAX: usize = 16_384;

/// The key whose range stores a piece, its attempt, and its number.
pub(crate) type PieceId = (Key, AttemptId, u32);

/// Consecutive bytes of a transaction's records: 1 MiB at most.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeChunk {
    /// A rollback to a savepoint can make it shorter than its pieces.
    pub(crate) length: u32,
    pub(crate) stored_length: u32,
    pub(crate) pieces: Vec<PieceId>,
}

impl ChangeChunk {
    /// Its length.
    pub fn bytes(&self) -> u64 {
        self.length.into()
    }

    /// The length of its pieces, which a read transfers.
    pub fn stored_bytes(&self) -> u64 {
        self.stored_length.into()
    }
}

/// A committed transaction that has recorded changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedCommit {
    /// Its place in change streams: at or above `timestamp`, and past when its client is answered (O2).
    pub position: Timestamp,
    /// The leaseholder's hybrid reading, which orders equal positions.
    pub(crate) stamp: Timestamp,
    /// Its commit timestamp.
    pub timestamp: Timestamp,
    /// See [`super::Txn::label_changes`].
    pub label: Bytes,
    /// Where its records are.
    pub chunks: Vec<ChangeChunk>,
}

/// The result of [`ChangeStore::poll_commits`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PolledCommits {
    /// No other transaction has or will get a position up to here (O3).
    pub until: Timestamp,
    /// In the order of the stream.
    pub commits: Vec<RecordedCommit>,
}

impl PolledCommits {
    pub(crate) fn empty(until: Timestamp) -> Self {
        PolledCommits { until, commits: Vec::new() }
    }

    /// Adds the result for other keys. The spans may overlap. [`Self::sort`] must follow the last one.
    pub(crate) fn merge(&mut self, other: PolledCommits) {
        self.until = self.until.min(other.until);
        self.commits.extend(other.commits);
        if self.commits.len() > 2 * POLLED_MAX {
            self.sort();
        }
    }

    pub(crate) fn sort(&mut self) {
        let attempt = |commit: &RecordedCommit| commit.chunks.iter().flat_map(|chunk| &chunk.pieces).next().map(|piece| piece.1);
        self.commits.sort_by_key(|commit| (commit.position, commit.stamp, attempt(commit)));
        self.commits.dedup_by_key(|commit| attempt(commit));
        if let Some(excess) = self.commits.get(POLLED_MAX) {
            self.until = self.until.min(excess.position.prev());
        }
        self.commits.retain(|commit| commit.position <= self.until);
    }
}

/// Reads and removes what transactions have recorded.
#[async_trait]
pub trait ChangeStore: Send + Sync {
    /// A position at or above that of every transaction whose commit this node can know of.
    fn position_now(&self) -> Timestamp;
    /// How long versions can be held back. Pieces stay at least as long, unless they are removed.
    fn retention(&self) -> Duration;
    /// Tells this node that the change log neither has nor will get a transaction below `position`. Only older pieces expire.
    fn note_oldest_position(&self, position: Timestamp);
    /// The bytes that the fullest disk of the cluster still takes, if one is nearly full.
    fn scarce_room(&self) -> Option<u64>;
    /// The transactions above the position `after`, and up to `until` at most. It waits until that is past, and pushes no writer.
    /// Leaseholders forget those up to `after`, so the caller must have stored them.
    async fn poll_commits(&self, after: Timestamp, until: Timestamp) -> Result<PolledCommits, KvError>;
    /// The bytes of each chunk. `None`: it was removed. The chunks must fit one message.
    async fn read_chunks(&self, chunks: &[&ChangeChunk]) -> Result<Vec<Option<Bytes>>, KvError>;
    /// Removes chunks for good.
    async fn remove_chunks(&self, chunks: &[&ChangeChunk]) -> Result<(), KvError>;
}

/// The number at the start of `bytes`, and the length that follows it.
pub(crate) fn frame_of(mut bytes: &[u8]) -> Option<(u32, usize)> {
    let (number, length) = (bytes.try_get_u32().ok()?, bytes.try_get_u32().ok()? as usize);
    (length <= bytes.len()).then_some((number, length))
}

/// Copies the parts of a piece to their places in its chunk.
pub(crate) fn unpack_piece(mut piece: &[u8], chunk: &mut [u8]) {
    while let Some((offset, length)) = frame_of(piece) {
        let target = chunk.get_mut(offset as usize..).unwrap_or_default();
        let kept = length.min(target.len());
        target[..kept].copy_from_slice(&piece[FRAME_BYTES..][..kept]);
        piece.advance(FRAME_BYTES + length);
    }
}

/// Splits the chunks of one transaction into its records.
#[derive(Debug, Default)]
pub struct RecordReader {
    pending: BytesMut,
    offset: u64,
    headers: Vec<Bytes>,
}

impl RecordReader {
    /// Appends the next chunk.
    pub fn push(&mut self, chunk: &[u8]) {
        self.pending.extend_from_slice(chunk);
    }

    /// The offset, header and body of the next record. `None`: it needs the next chunk.
    pub fn next_record(&mut self) -> Result<Option<(u64, Bytes, Bytes)>, KvError> {
        while let Some((number, length)) = frame_of(&self.pending) {
            let (offset, body) = (self.offset, self.pending.split_to(FRAME_BYTES + length).freeze().slice(FRAME_BYTES..));
            self.offset += (FRAME_BYTES + length) as u64;
            match self.headers.get(number as usize) {
                Some(header) => return Ok(Some((offset, header.clone(), body))),
                None if number == NEW_HEADER => self.headers.push(Bytes::copy_from_slice(&body)),
                None => return Err(KvError::Corruption("a change record has no header".into())),
            }
        }
        Ok(None)
    }
}
