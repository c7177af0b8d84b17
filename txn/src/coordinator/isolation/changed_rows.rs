//! Rows that change between the snapshot of a READ COMMITTED statement and its lock.
//!
//! A lock reads the newest version of a key. PostgreSQL locks the rows of the statement's snapshot and follows each to its newest version. Two rules give
//! the same result, and neither sends a request unless something in the locked stretch is newer than the snapshot:
//!
//! **(R3) A statement runs again if a row that it locks has moved to another key.** A row with a new primary key, partition or region is deleted and
//! inserted. Its writer also deletes a *move marker*, a key right behind the old one that never has a value. That leaves a tombstone, which scans skip and
//! garbage collection removes. A marker that is newer than the snapshot tells a move from a delete.
//! The statement first releases the keys that rows have left: their writers may move them back.
//!
//! **(R4) A locking scan returns only rows that its snapshot has too.** The stretch is read again at the snapshot, and other rows are unlocked.
//!
//! A cursor reads at an older snapshot than the statement that changes its row, so it needs a third rule:
//!
//! **(R6) The history of a key tells whether it has the same row still.** A delete leaves a tombstone. A transaction that deletes a row and writes
//! another under its key leaves none, so it deletes a *replacement marker*, which is a key like the move marker.

use std::pin::pin;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::PAGE_BYTES;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use rustc_hash::FxHashSet;

use crate::api::{Isolation, KvError, RetryCause, RowFate};
use crate::coordinator::Txn;
use crate::request::{Header, PointGet, PointReply, RangeScan, Request, Response, ScanReply};
use crate::router::unexpected;

/// The move marker of a row. No row's key is a prefix of another's, so this is the key of no row.
pub(in crate::coordinator) fn move_marker(key: &[u8]) -> Key {
    [key, &[0xFF]].concat().into()
}

/// The replacement marker of a row.
pub(in crate::coordinator) fn replacement_marker(key: &[u8]) -> Key {
    [key, &[0xFE]].concat().into()
}

impl Txn {
    /// See `RowIdentity::row_fate`. Sends nothing unless the key has changed after `since`.
    pub(in crate::coordinator) async fn fate_since(&mut self, key: &Key, since: Timestamp) -> Result<RowFate, KvError> {
        let newest = self.reads.point(key).and_then(|point| point.version).map(|(written, _)| written);
        if newest.is_some_and(|written| written <= since) {
            return Ok(RowFate::Present);
        }
        let mut until = newest.unwrap_or(self.read_ts.max(self.seen));
        for (marker, fate) in [(move_marker(key), RowFate::Moved), (replacement_marker(key), RowFate::Deleted)] {
            if self.version_at(marker, until).await?.version.is_some_and(|(written, _)| written > since) {
                return Ok(fate);
            }
        }
        loop {
            let reply = self.version_at(key.clone(), until).await?;
            match reply.version.filter(|(written, _)| *written > since) {
                None => return Ok(RowFate::Present),
                Some(_) if reply.value.is_none() => return Ok(RowFate::Deleted),
                Some((written, _)) => until = written.prev(),
            }
        }
    }

    /// The newest version of `key` that is no later than `until`. The read is not recorded.
    pub(in crate::coordinator) async fn version_at(&mut self, key: Key, until: Timestamp) -> Result<PointReply, KvError> {
        let (router, header) = (self.gateway.router.clone(), Header::new(self.attempt, until));
        self.also_waited(router.distance_of(&key));
        let get = |keys: Vec<Key>| Request::Get { gets: keys.into_iter().map(|key| PointGet { key, lock: None }).collect() };
        let keys = [key];
        let reply = match self.guarded(pin!(router.ask_all(&keys, &header, &get))).await?.into_iter().next() {
            Some(Response::Points(replies)) => replies.into_iter().next(),
            Some(response) => return Err(unexpected(&response)),
            None => None,
        };
        reply.ok_or_else(|| KvError::Internal("a read of one key has no reply".into()))
    }

    /// When the version that was read under the lock of `key` was written, if that was after the snapshot.
    pub(in crate::coordinator) fn changed_at(&self, key: &[u8]) -> Option<Timestamp> {
        let (written, _) = self.reads.point(key)?.version?;
        (written > self.read_ts).then_some(written)
    }

    /// See `RowIdentity::check_not_moved`.
    pub(in crate::coordinator) async fn check_locked_not_moved(&mut self, keys: &[Key]) -> Result<(), KvError> {
        let changed: Vec<Key> = keys.iter().filter(|key| self.changed_at(key).is_some()).cloned().collect();
        let newest = changed.iter().filter_map(|key| self.changed_at(key)).max();
        let Some(until) = newest.filter(|_| self.options.isolation == Isolation::ReadCommitted) else { return Ok(()) };
        let checked = Box::pin(self.check_markers(&changed, until)).await;
        if matches!(checked, Err(KvError::Retry { .. })) {
            let is_vacated = |key: &Key| self.reads.point(key).is_some_and(|point| !point.live) && !self.buffer.writes(key);
            let vacated: Vec<Key> = changed.into_iter().filter(is_vacated).collect();
            Box::pin(self.unlock_keys(&vacated)).await;
        }
        checked
    }

    /// R3: fails if the row of one of `keys` has moved after the snapshot and no later than `until`.
    async fn check_markers(&mut self, keys: &[Key], until: Timestamp) -> Result<(), KvError> {
        let Some(first) = keys.first().filter(|_| !Control::MovedRows.is_off()) else { return Ok(()) };
        let markers: Vec<Key> = keys.iter().map(|key| move_marker(key)).collect();
        let (router, header) = (self.gateway.router.clone(), Header::new(self.attempt, until));
        self.also_waited(router.distance_of(first));
        let get = |keys: Vec<Key>| Request::Get { gets: keys.into_iter().map(|key| PointGet { key, lock: None }).collect() };
        for response in self.guarded(pin!(router.ask_all(&markers, &header, &get))).await? {
            let Response::Points(replies) = response else { return Err(unexpected(&response)) };
            if let Some((_, mover)) = replies.iter().filter_map(|reply| reply.version).find(|(moved, _)| *moved > self.read_ts) {
                let cause = RetryCause::ChangedBeforeLock;
                return Err(KvError::Retry { cause, key: first.clone(), columns: Vec::new(), other: Some(mover) });
            }
        }
        Ok(())
    }

    /// R3 and R4 for the `reply` to a locking `scan` that has met versions above the snapshot in `stretch`.
    pub(in crate::coordinator) async fn keep_snapshot_rows(
        &mut self,
        scan: &RangeScan,
        stretch: &Span,
        reply: &mut ScanReply,
    ) -> Result<(), KvError> {
        let in_snapshot = self.keys_in_snapshot(scan, stretch).await?;
        let unchanged: FxHashSet<&Key> = reply.locked.iter().filter(|row| row.version.0 <= self.read_ts).map(|row| &row.key).collect();
        // A row that the transaction has written, and so holds, may have changed only before this statement's lock.
        let changed = |key: &&Key| !unchanged.contains(key) && !self.buffer.writes(key);
        let changed: Vec<Key> = in_snapshot.iter().filter(changed).cloned().collect();
        self.check_markers(&changed, reply.newest).await?;
        if Control::StatementSnapshot.is_off() {
            return Ok(());
        }
        let in_snapshot: FxHashSet<Key> = in_snapshot.into_iter().collect();
        reply.rows.retain(|(key, _)| in_snapshot.contains(key));
        let later: Vec<Key> = reply.locked.extract_if(.., |row| !in_snapshot.contains(&row.key)).map(|row| row.key).collect();
        self.send_unlocks(&later).await;
        Ok(())
    }

    /// The keys of the rows that `scan` gives in `stretch` at the snapshot.
    async fn keys_in_snapshot(&mut self, scan: &RangeScan, stretch: &Span) -> Result<Vec<Key>, KvError> {
        let (mut keys, mut left) = (Vec::new(), stretch.clone());
        while !left.is_empty() {
            let plain = RangeScan {
                span: left.clone(),
                direction: Direction::Forward,
                limit_rows: 0,
                limit_bytes: PAGE_BYTES.get(),
                lock: None,
                recorded: false,
                takes_over: false,
                ..scan.clone()
            };
            let (part, reply) = self.scan_range(self.header(), plain).await?;
            keys.extend(reply.rows.into_iter().map(|(key, _)| key));
            left.start = reply.resume.map_or(part.span.end, |resume| resume.start);
        }
        Ok(keys)
    }
}
