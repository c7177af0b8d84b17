//! Builds the companion of an index from the index's own entries ([`crate::catalog::companion`]), so no routine runs again.
//!
//! Beside writers, it also removes the entries that no row has: those of deleted rows, and those that a complete companion does not list. A writer
//! leaves such an entry behind if it computes another key than the one that was written, while the row has no companion yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::thresholds::BACKFILL_ROWS;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Expect, Get, Got, LockStrength, LockWait, Locking, Scan, Validation};
use rustc_hash::FxHashSet;

use super::{Filling, lock_keys};
use crate::catalog::companion::CompanionState;
use crate::catalog::descriptor::RelationDescriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::ExecContext;
use crate::exec::dml::companions::{Companion, lock_values};
use crate::exec::dml::writer::UniqueKeys;

/// Who else can use the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexWriters {
    /// Only the caller's transaction knows it.
    None,
    /// Writers maintain it and its companion.
    Concurrent,
}

/// An entry of the index, and the primary key of its row.
struct Stored {
    key: Key,
    value: Bytes,
    row: Key,
}

/// Adds the first entries in `span` to the companions of their rows. Returns what is left of the span.
///
/// # Errors
/// `XX002` if a writer of an earlier release has left a second entry of a row. Nothing tells which of them is right.
pub async fn build_companions(
    table: &Arc<RelationDescriptor>,
    index: u32,
    span: Span,
    writers: IndexWriters,
    cx: &mut ExecContext<'_>,
) -> Result<Option<Span>> {
    let filling = Filling::new(table, index)?;
    let (direction, columns, limit_rows) = (Direction::Forward, Columns::All, BACKFILL_ROWS.get());
    let page = cx
        .validating(Validation::Never)
        .scan(Scan { span: span.clone(), direction, columns, limit_rows, limit_bytes: 0, program: None, lock: None })
        .await?;
    let mut entries = Vec::new();
    for entry in &page.rows {
        entries.push(Stored { row: filling.row_of(entry)?, key: entry.0.clone(), value: entry.1.clone() });
    }
    if writers == IndexWriters::None {
        let known = read_companions(&filling, &entries, cx).await?;
        return add_to_companions(&filling, entries, &known, cx).await.map(|()| page.resume);
    }
    let (deleted, busy) = lock_rows(&entries, cx).await?;
    let rest = busy.map(|at| Span::new(entries[at].key.clone(), span.end.clone())).or(page.resume);
    entries.truncate(busy.unwrap_or(usize::MAX));
    let mut known = UniqueKeys::default();
    let keys = companion_keys(&filling, &entries)?.into_iter().chain(entries.iter().map(|entry| entry.key.clone())).collect();
    lock_values(keys, &mut known, cx).await?;
    // A writer has changed the others since the scan, and has written their companions.
    entries.retain(|entry| known.get(&entry.key).is_some_and(|value| value.as_ref() == Some(&entry.value)));
    for orphan in entries.extract_if(.., |entry| deleted.contains(&entry.row)) {
        cx.delete(orphan.key)?;
    }
    add_to_companions(&filling, entries, &known, cx).await.map(|()| rest)
}

fn companion_keys(filling: &Filling<'_>, entries: &[Stored]) -> Result<Vec<Key>> {
    entries.iter().map(|entry| filling.writer.companion_key(&entry.row, filling.at)).collect()
}

/// The companions that earlier pages have written. Only in an inverted index can a row have entries on several pages.
async fn read_companions(filling: &Filling<'_>, entries: &[Stored], cx: &mut ExecContext<'_>) -> Result<UniqueKeys> {
    let keys = if filling.layout().terms.is_empty() { Vec::new() } else { companion_keys(filling, entries)? };
    let got = cx.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock: None }).collect()).await?;
    Ok(keys.into_iter().zip(got).map(|(key, got)| (key, if let Got::Value(value) = got { value } else { None })).collect())
}

/// Locks the rows of `entries`, and returns those that are gone, and the first entry whose row is busy. It waits only for the first row, so
/// it never waits while it holds a lock.
async fn lock_rows(entries: &[Stored], cx: &mut ExecContext<'_>) -> Result<(FxHashSet<Key>, Option<usize>)> {
    let rows: Vec<Key> = entries.iter().map(|entry| entry.row.clone()).collect();
    let lock = |wait| Locking { strength: LockStrength::Share, wait };
    lock_keys(&rows[..rows.len().min(1)], lock(cx.lock_wait(LockWait::Block(None))), cx).await?;
    let got = lock_keys(&rows, lock(LockWait::SkipLocked), cx).await?;
    let busy = got.iter().position(|got| *got == Got::Skipped);
    Ok((rows.into_iter().zip(got).filter(|(_, got)| *got == Got::Value(None)).map(|(row, _)| row).collect(), busy))
}

async fn add_to_companions(filling: &Filling<'_>, entries: Vec<Stored>, known: &UniqueKeys, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut by_companion = BTreeMap::<Key, Vec<Key>>::new();
    for entry in entries {
        by_companion.entry(filling.writer.companion_key(&entry.row, filling.at)?).or_default().push(entry.key);
    }
    cx.spill_writes().await?;
    for (key, mut unlisted) in by_companion {
        let mut companion = known.get(&key).and_then(Option::as_deref).map(Companion::decode).transpose()?.unwrap_or_default();
        let listed: FxHashSet<&[u8]> = companion.suffixes.iter().map(Vec::as_slice).collect();
        unlisted.retain(|entry| !listed.contains(Companion::suffix_of(entry)));
        if companion.is_complete {
            unlisted.into_iter().try_for_each(|stale| cx.delete(stale))?;
        } else if !unlisted.is_empty() {
            companion.suffixes.extend(unlisted.iter().map(|entry| Companion::suffix_of(entry).to_vec()));
            if companion.suffixes.len() > 1 && filling.layout().terms.is_empty() && filling.index.companion == Some(CompanionState::Pending)
            {
                let message = format!("index \"{}\" has several entries for one row", filling.index.name);
                return Err(SqlError::new(SqlState::of("XX002"), message));
            }
            cx.put(key, companion.encode()?, Expect::AsRead)?;
        }
    }
    Ok(())
}
