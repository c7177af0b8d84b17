//! The rows of the change log: the order of the transactions that have recorded changes, without those changes. Backups leave them out.
//!
//! ```text
//!   CATALOG ‖ "kH"                        the head
//!   CATALOG ‖ "kW" ‖ be64 end LSN         a page of transactions
//!   CATALOG ‖ "kM" ‖ be32 oid ‖ attempt   the tombstone of a transaction that has records and no other write
//! ```

use meridian_clock::Timestamp;
use meridian_storage::mvcc::{AttemptId, Direction};
use meridian_storage::{Key, Span};
use meridian_txn::Txn;
use meridian_txn::api::{Columns, RecordedCommit, Scan};
use serde::{Deserialize, Serialize};

use super::state::StateRow;
use crate::catalog::descriptor::Oid;
use crate::catalog::store::{catalog_key, decode};
use crate::error::Result;

/// The LSNs of the log lie above this one. Lower positions are commit timestamps, which reach it in 2058.
pub const FIRST_LSN: u64 = 1 << 62;
/// The bytes that a transaction takes for its begin, and for its commit.
pub const MARK_BYTES: u64 = 8;
/// One read returns about so many bytes of pages.
const READ_BYTES: u64 = 256 << 10;

/// Whether a position is an LSN of the log, and not a timestamp.
pub fn is_lsn(position: u64) -> bool {
    position >= FIRST_LSN
}

/// How far the log reaches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// At or above the end of every transaction in the log.
    pub lsn: u64,
    /// The log has all transactions up to this position.
    pub ordered: Timestamp,
    /// What `ordered` was when `lsn` got its value.
    pub reached_at: Timestamp,
    /// The first and the end LSN of the last page that was removed.
    pub trimmed: (u64, u64),
}

/// Where a slot's stream from the log begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogStart {
    /// The transactions below this LSN are those that `snapshot` has.
    pub lsn: u64,
    /// A timestamp.
    pub snapshot: Timestamp,
    /// Its database has recorded no table for it. Until it moves, it keeps the versions of `snapshot` for its first consumer.
    pub is_provisional: bool,
}

/// A transaction in the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Transaction {
    /// The LSN of its first byte.
    pub begin: u64,
    /// Its database.
    pub database: Oid,
    /// Its ID.
    pub xid: u32,
    /// Its times, and where its changes are.
    pub recorded: RecordedCommit,
}

impl Transaction {
    /// One without an LSN yet.
    pub fn new(database: Oid, xid: u32, recorded: RecordedCommit) -> Self {
        Transaction { begin: 0, database, xid, recorded }
    }

    /// The LSN of its commit, above those of its changes.
    pub fn commit(&self) -> u64 {
        self.begin + self.recorded.chunks.iter().map(|chunk| chunk.bytes()).sum::<u64>()
    }

    /// The position of a consumer that has it.
    pub fn end(&self) -> u64 {
        self.commit() + MARK_BYTES
    }
}

/// Consecutive transactions. Its name is the end of the last one.
pub type Page = Vec<Transaction>;

impl StateRow for Head {
    const PREFIX: &'static [u8] = b"kH";
}
impl StateRow for Page {
    const PREFIX: &'static [u8] = b"kW";
}

/// The first pages that end above `position`; at most `limit`, unless that is 0. Empty only if there are none.
pub async fn pages_after(txn: &mut Txn, position: u64, limit: u64) -> Result<Vec<Page>> {
    let start = catalog_key(&[Page::PREFIX, &position.saturating_add(1).to_be_bytes()].concat());
    let mut span = Span::new(start, Span::prefix(catalog_key(Page::PREFIX)).end);
    loop {
        let (direction, columns) = (Direction::Forward, Columns::All);
        let read =
            txn.scan(Scan { span, direction, columns, limit_rows: limit, limit_bytes: READ_BYTES, program: None, lock: None }).await?;
        match read.resume.filter(|_| read.rows.is_empty()) {
            Some(rest) => span = rest,
            None => return read.rows.iter().map(|(_, page)| decode("page of the change log", page)).collect(),
        }
    }
}

/// The log neither has nor will get a transaction below this position.
pub async fn oldest_position(txn: &mut Txn) -> Result<Timestamp> {
    let Some(head) = super::state::read::<Head>(txn, &[]).await? else { return Ok(txn.read_timestamp()) };
    Ok(pages_after(txn, head.trimmed.1, 1).await?.concat().first().map_or(head.ordered, |oldest| oldest.recorded.position))
}

/// Whether the log has a transaction from before `time`, or may yet get one.
pub(crate) async fn keeps_changes_before(txn: &mut Txn, time: Timestamp) -> Result<bool> {
    let Some(head) = super::state::read::<Head>(txn, &[]).await? else { return Ok(false) };
    let first_page = pages_after(txn, head.trimmed.1, 1).await?.concat();
    Ok(head.ordered < time || first_page.first().is_some_and(|oldest| oldest.recorded.position <= time))
}

/// A key that only this attempt writes.
pub fn key_of_attempt(database: Oid, attempt: AttemptId) -> Key {
    catalog_key(&[&b"kM"[..], &database.to_be_bytes(), &attempt.0.to_be_bytes()].concat())
}
