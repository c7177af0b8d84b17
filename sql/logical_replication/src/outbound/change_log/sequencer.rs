//! Appends committed transactions to the change log, and trims it.
//!
//! A *round* polls the leaseholders (O3), and appends what lies above the head, under the head's lock. So any node can run one at any time: the job
//! does regularly, and a session when it needs the current LSN.

use std::time::Duration;

use futures::future::BoxFuture;
use meridian_clock::Timestamp;
use meridian_storage::Version;
use meridian_txn::Txn;
use meridian_txn::api::{LockMode, LockWait, ObjectLock, Queueing, RecordedCommit, SessionId};

use super::super::positions::{consumed_at, head, lsn_at, position_after, times_of};
use super::format::{self, Label};
use crate::Streams;
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::log::{self, FIRST_LSN, Head, LogStart, MARK_BYTES, Page, Transaction, is_lsn};
use crate::catalog::replication::state;
use crate::error::{Result, SqlError};
use crate::exec::transaction_id;
use crate::reader;

/// A page ends when its transactions have so many chunks.
const PAGE_CHUNKS: usize = 512;
/// Without new transactions the head is written this often. Leaseholders then remove the entries of aborted ones.
const IDLE_WRITE_EVERY: Duration = Duration::from_secs(10);
/// The pause after a round that has ended below an undecided transaction.
const UNDECIDED_PAUSE: Duration = Duration::from_millis(10);

/// The lock of O4.
pub fn commit_lock(database: Oid, mode: LockMode) -> ObjectLock {
    ObjectLock { object: [&b"C"[..], &database.to_be_bytes()].concat().into(), mode }
}

/// Whether the cluster has had a slot or a recorded table.
pub async fn has_begun(streams: &Streams) -> Result<bool> {
    let catalog = streams.catalog.latest();
    let has_recorded = catalog.databases.values().any(|descriptor| descriptor.replication.recording.is_some());
    Ok(has_recorded || head(&streams.kv, None).await?.lsn > 0)
}

/// Runs one round.
pub async fn extend(streams: &Streams) -> Result<Head> {
    round(streams, None).await
}

/// Runs rounds until the head has an LSN that it got at or after `position`.
async fn extend_to(streams: &Streams, position: Timestamp) -> Result<Head> {
    loop {
        match round(streams, Some(position)).await? {
            head if head.reached_at >= position => return Ok(head),
            _ => tokio::time::sleep(UNDECIDED_PAUSE).await,
        }
    }
}

async fn round(streams: &Streams, wanted: Option<Timestamp>) -> Result<Head> {
    let (store, _turn) = (streams.kv.change_store(), streams.change_log_round.lock().await);
    let before = head(&streams.kv, None).await?;
    if wanted.is_some_and(|wanted| before.reached_at >= wanted) {
        return Ok(before);
    }
    let now = store.position_now();
    let polled = store.poll_commits(before.ordered, now).await?;
    let (until, needs_lsn) = (polled.until, wanted.is_some_and(|wanted| polled.until >= wanted));
    let is_due = until > before.ordered && (until < now || until.since(before.ordered) >= IDLE_WRITE_EVERY);
    if polled.commits.is_empty() && !needs_lsn && !is_due {
        return Ok(before);
    }
    let transactions = with_ids(streams, polled.commits).await?;
    streams.catalog.internal(|txn| Box::pin(append(txn, transactions.clone(), until, needs_lsn))).await
}

async fn with_ids(streams: &Streams, commits: Vec<RecordedCommit>) -> Result<Vec<Transaction>> {
    let labels = commits.iter().map(|commit| format::decode(&commit.label)).collect::<Result<Vec<Label>>>()?;
    let missing = labels.iter().filter(|(_, id)| id.is_none()).count();
    let mut drawn = transaction_id::draw_many(&streams.kv, missing).await?.into_iter();
    let transaction = |(commit, (of, id)): (RecordedCommit, Label)| {
        Ok(Transaction::new(of, id.or_else(|| drawn.next()).ok_or_else(|| SqlError::internal("too few transaction IDs"))?, commit))
    };
    commits.into_iter().zip(labels).map(transaction).collect()
}

/// `needs_lsn`: the head gets a new LSN even without a transaction, so that this LSN stands for a time.
async fn append(txn: &mut Txn, mut transactions: Vec<Transaction>, until: Timestamp, needs_lsn: bool) -> Result<Head> {
    let before: Head = state::lock(txn, &[]).await?.unwrap_or_default();
    let mut head = before;
    if head.lsn == 0 {
        // A restored cluster goes on above the LSNs of its source.
        head.lsn = FIRST_LSN + txn.read_timestamp().as_raw();
        head.trimmed = (head.lsn, head.lsn);
        meridian_sql_jobs::definitions_changed(txn)?;
    }
    transactions.retain(|transaction| transaction.recorded.position > head.ordered);
    let (mut page, mut chunks, mut rest) = (Page::new(), 0, transactions.into_iter().peekable());
    while let Some(mut transaction) = rest.next() {
        transaction.begin = head.lsn + MARK_BYTES;
        (head.lsn, chunks) = (transaction.end(), chunks + transaction.recorded.chunks.len());
        page.push(transaction);
        if chunks >= PAGE_CHUNKS || rest.peek().is_none() {
            state::write(txn, &head.lsn.to_be_bytes(), Some(&std::mem::take(&mut page)))?;
            chunks = 0;
        }
    }
    head.lsn += if needs_lsn { MARK_BYTES } else { 0 };
    head.ordered = head.ordered.max(until);
    head.reached_at = if head.lsn == before.lsn { head.reached_at } else { head.ordered };
    state::write(txn, &[], Some(&head)).map(|()| head)
}

/// `pg_current_wal_lsn()`: at or above every acknowledged commit, and below every later one. It is a timestamp until the log has begun.
pub async fn current_position(streams: &Streams) -> Result<u64> {
    if !has_begun(streams).await? {
        return Ok(streams.kv.now().as_raw());
    }
    Ok(extend_to(streams, streams.kv.change_store().position_now()).await?.lsn)
}

/// The position of the other kind, up to which a stream has the same transactions. `None`: it lies in the future, or there is no log.
pub async fn translate(streams: &Streams, position: u64) -> Result<Option<u64>> {
    let (kv, log_head) = (&*streams.kv, head(&streams.kv, None).await?);
    match is_lsn(position) {
        true if position <= log_head.lsn => Ok(Some(position_after(times_of(kv, position).await?.1))),
        false if log_head.lsn > 0 && consumed_at(position) <= kv.now() => {
            let least = extend_to(streams, consumed_at(position)).await?.trimmed.1;
            lsn_at(kv, consumed_at(position), least).await.map(Some)
        }
        _ => Ok(None),
    }
}

/// For [`start_at_snapshot`]: reads the clock when it is awaited.
pub fn snapshot_now(streams: &Streams) -> BoxFuture<'_, Result<Timestamp>> {
    Box::pin(async { Ok(streams.kv.now()) })
}

/// O4: takes a snapshot of the present while no commit with records is under way in the database `of`, and finds its LSN.
pub async fn start_at_snapshot(
    streams: &Streams,
    (of, pid): (Oid, i32),
    take_snapshot: BoxFuture<'_, Result<Timestamp>>,
) -> Result<LogStart> {
    let (kv, mut start) = (&*streams.kv, LogStart::default());
    let (before, mut locks) = (head(kv, None).await?, kv.object_locks(SessionId(pid)));
    locks.acquire(&[commit_lock(of, LockMode::Share)], LockWait::Block(None), Queueing::Online).await?;
    start.snapshot = take_snapshot.await?;
    kv.wait_past(start.snapshot).await;
    // This fails if the lock was lost meanwhile.
    locks.commit(&mut reader(kv, None)).await?;
    drop(locks);
    let after = extend_to(streams, start.snapshot).await?;
    // One byte further, so that no head has this LSN.
    start.lsn = lsn_at(kv, start.snapshot, if before.lsn == 0 { after.trimmed.1 } else { before.lsn }).await? + 1;
    if start.lsn > after.lsn {
        extend_to(streams, after.reached_at.next()).await?;
    }
    Ok(start)
}

/// Removes the pages up to the LSN `consumed`, with their records. Below cluster version 11 also the old ones, whose pieces older nodes expire.
pub async fn trim(streams: &Streams, consumed: u64) -> Result<()> {
    let (kv, store) = (&*streams.kv, streams.kv.change_store());
    let expired = if kv.version().allows(Version::UNLIMITED_SLOT_AGE) { Timestamp::ZERO } else { kv.now().minus(store.retention()) };
    let mut position = head(kv, None).await?.trimmed.1;
    loop {
        let mut pages = log::pages_after(&mut reader(kv, None), position, 0).await?;
        pages.retain(|page| page.last().is_some_and(|last| last.end() <= consumed || last.recorded.position < expired));
        let bounds: Vec<(u64, u64)> = pages.iter().filter_map(|page| Some((page.first()?.begin, page.last()?.end()))).collect();
        let Some(last) = bounds.last() else { return Ok(()) };
        let chunks: Vec<_> = pages.iter().flatten().flat_map(|transaction| &transaction.recorded.chunks).collect();
        store.remove_chunks(&chunks).await?;
        streams.catalog.internal(|txn| Box::pin(remove_pages(txn, bounds.clone()))).await?;
        position = last.1;
    }
}

async fn remove_pages(txn: &mut Txn, bounds: Vec<(u64, u64)>) -> Result<()> {
    let mut head: Head = state::lock(txn, &[]).await?.unwrap_or_default();
    for page in bounds {
        state::write::<Page>(txn, &page.1.to_be_bytes(), None)?;
        head.trimmed = head.trimmed.max(page);
    }
    state::write(txn, &[], Some(&head))
}
