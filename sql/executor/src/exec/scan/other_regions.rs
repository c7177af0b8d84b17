//! Reads by key in a `REGIONAL BY ROW` table, for rows that are not in the gateway's region. They return once they have
//! found all rows (`Reader::get_at_most`).
//!
//! Such a row has one possible key in each region, and every session locks the key in its own region first. A session that waited while it held an absent
//! key would deadlock with a session of another region, or with the writer that moves the row there. So it releases absent keys before it waits: all of
//! them if the row exists, and otherwise those behind the awaited key, which puts all sessions into one order.

use std::collections::{BTreeMap, BTreeSet};

use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got, LockWait, Locking};

use crate::error::Result;
use crate::exec::context::ExecContext;

/// After this many waits the keys are locked in order, although the row may exist: two sessions could otherwise keep exchanging the keys of a deleted row.
const UNORDERED_WAITS: usize = 8;

/// One lookup of rows in all regions.
pub(in crate::exec) struct Lookup<'a> {
    pub(crate) columns: &'a Columns,
    pub(crate) lock: Locking,
    /// At most this many of the keys exist.
    pub(crate) rows: usize,
    /// It checks a unique constraint, so it must not rely on one: every region has to answer.
    pub(crate) is_check: bool,
}

impl Lookup<'_> {
    /// Locks and reads `keys`. `held`: the absent keys that the scan has locked so far; they are in the answer too, since they may be released
    /// and read again. Once all rows are found, a busy absent key is answered with `Got::Skipped`.
    pub async fn lock(&self, keys: Vec<Key>, held: &mut Vec<Key>, cx: &mut ExecContext<'_>) -> Result<(Vec<Key>, Vec<Got>)> {
        // A nearby replica answers only requests that would wait, and no lock is taken then.
        if keys.iter().all(|key| cx.reads_optimistically(key)) {
            let got = cx.get(gets(&keys, self.columns, Some(self.lock))).await?;
            return Ok((keys, got));
        }
        let releasable: BTreeSet<Key> =
            keys.iter().filter(|key| cx.txn.status().lock_strength(key).is_none()).chain(&*held).cloned().collect();
        let mut got: BTreeMap<Key, Got> = held.drain(..).map(|key| (key, Got::Value(None))).collect();
        got.extend(keys.into_iter().map(|key| (key, Got::Skipped)));
        let mut has_changed = false;
        for waits in 0.. {
            self.read(busy(&got), LockWait::SkipLocked, &mut got, cx).await?;
            let busy = busy(&got);
            let Some(first) = busy.first().filter(|_| !self.has_all(&got)) else { break };
            let seen = cx.get(gets(&busy, &Columns::Existence, None)).await?;
            let existing = busy.iter().zip(&seen).find(|(_, seen)| is_row(seen)).map(|(key, _)| key);
            let mut absent: Vec<Key> = releasable.iter().filter(|key| got.get(*key) == Some(&Got::Value(None))).cloned().collect();
            // A row that has just moved is in the snapshot only under its old key.
            has_changed |= absent.iter().any(|key| cx.txn.status().is_newer_than_snapshot(key));
            let is_ordered = waits >= UNORDERED_WAITS || (existing.is_none() && !has_changed);
            let awaited = existing.filter(|_| !is_ordered).unwrap_or(first).clone();
            absent.retain(|key| !is_ordered || *key > awaited);
            cx.txn.row_locks().unlock(&absent).await;
            got.extend(absent.into_iter().map(|key| (key, Got::Skipped)));
            self.read(vec![awaited], self.lock.wait, &mut got, cx).await?;
            if self.has_all(&got) {
                break;
            }
        }
        held.extend(releasable.into_iter().filter(|key| got.get(key) == Some(&Got::Value(None))));
        Ok(got.into_iter().unzip())
    }

    async fn read(&self, keys: Vec<Key>, wait: LockWait, got: &mut BTreeMap<Key, Got>, cx: &mut ExecContext<'_>) -> Result<()> {
        let missing = if self.is_check { usize::MAX } else { self.rows.saturating_sub(got.values().filter(|got| is_row(got)).count()) };
        let answers = cx.get_at_most(gets(&keys, self.columns, Some(Locking { wait, ..self.lock })), missing).await?;
        got.extend(keys.into_iter().zip(answers));
        Ok(())
    }

    fn has_all(&self, got: &BTreeMap<Key, Got>) -> bool {
        got.values().filter(|got| is_row(got)).count() >= self.rows
    }
}

/// Reads `keys`, of which at most `rows` exist. Answers in their order.
pub(in crate::exec) async fn get(
    keys: Vec<Key>,
    columns: &Columns,
    lock: Option<Locking>,
    rows: usize,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Got>> {
    let Some(lock) = lock.filter(|lock| lock.wait != LockWait::SkipLocked) else {
        return cx.get_at_most(gets(&keys, columns, lock), rows).await;
    };
    let (sorted, got) = Box::pin(Lookup { columns, lock, rows, is_check: false }.lock(keys.clone(), &mut Vec::new(), cx)).await?;
    let got: BTreeMap<Key, Got> = sorted.into_iter().zip(got).collect();
    Ok(keys.iter().map(|key| got.get(key).cloned().unwrap_or(Got::Skipped)).collect())
}

fn gets(keys: &[Key], columns: &Columns, lock: Option<Locking>) -> Vec<Get> {
    keys.iter().map(|key| Get { key: key.clone(), columns: columns.clone(), lock }).collect()
}

fn busy(got: &BTreeMap<Key, Got>) -> Vec<Key> {
    got.iter().filter(|(_, got)| **got == Got::Skipped).map(|(key, _)| key.clone()).collect()
}

fn is_row(got: &Got) -> bool {
    matches!(got, Got::Value(Some(_)))
}
