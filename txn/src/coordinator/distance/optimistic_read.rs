//! Optimistic reads: the transaction uses a row as a nearby replica has it, and the commit validates it at the leaseholder.
//!
//! An UPDATE by key at a gateway far from its row would wait for two trips: one to read the row and one to write it. But the commit asks in any case
//! whether all that was read is still the same. So it does not matter where the row came from:
//!
//! ```text
//!   UPDATE t SET n = n + 1 WHERE id = 7       nearby replica: row 7, version v ─▶ the new row ─▶ its leaseholder: still v, and nobody holds it? then write
//! ```
//! **Why it is safe.** Such a read counts as valid at no time at all. So the commit writes the row only over that very version (C4), and validates
//! everything else that was read (C3). If there is nothing to write, it validates at the snapshot. Until then no result may be shown and no error
//! believed ([`Status::has_optimistic_reads`]): the transaction begins again and asks.
//!
//! A wrong guess costs a trip. So nothing is guessed where rows change often, unless this gateway made the last change (`own_writes`). A transaction that finds its row locked begins again and waits for the lock
//! in the ordinary way, with a timeout, and can be cancelled.
//!
//! [`Status::has_optimistic_reads`]: crate::Status::has_optimistic_reads

use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_replication::store::CLOSED_LAG;
use meridian_storage::mvcc::Version;
use meridian_storage::{Key, Span};
use tokio::time::timeout;

use crate::api::{Columns, Get, Got, KvError, LockStrength, LockWait, Locking, Page, Scan, Trips};
use crate::coordinator::Txn;
use crate::request::{Header, PointGet, PointReply, Request, Response, Write};

/// Rows of one transaction: few statements by key have more, and each may be the wrong one.
const ROWS_MAX: usize = 16;
/// A replica on another node answers as of this long ago: by then timestamps are closed everywhere.
const CLOSED_SINCE: Duration = CLOSED_LAG.saturating_add(Duration::from_secs(1));
/// A replica in this region answers within this time. A longer wait is not worth it.
const NEARBY: Duration = Duration::from_millis(100);

impl Txn {
    /// Answers point reads with what is at hand, all or none.
    pub(in crate::coordinator) async fn guess_points(&mut self, gets: &[Get]) -> Option<Vec<Got>> {
        if !gets.iter().all(|get| self.may_guess(&get.key, get.lock.as_ref())) {
            return None;
        }
        let keys: Vec<&Key> = gets.iter().map(|get| &get.key).collect();
        let found = self.look_around(&keys).await?;
        for (get, version) in gets.iter().zip(&found) {
            self.take_guess(&get.key, &get.columns, version.as_ref());
        }
        Some(found.into_iter().map(|version| Got::Value(version.and_then(|version| version.value))).collect())
    }

    /// The same for a single key that is scanned, since a program looks at its row.
    pub(in crate::coordinator) async fn guess_row(&mut self, scan: &Scan) -> Result<Option<Page>, KvError> {
        let key = &scan.span.start;
        if scan.span != Span::point(key.clone()) || !self.may_guess(key, scan.lock.as_ref()) {
            return Ok(None);
        }
        let Some(version) = self.look_around(&[key]).await.and_then(|mut found| found.pop()) else { return Ok(None) };
        self.take_guess(key, &Columns::All, version.as_ref());
        let mut page = Page::default();
        match (version.and_then(|version| version.value), &scan.program) {
            (None, _) => {}
            (Some(value), None) => page.rows.push((key.clone(), value)),
            (Some(value), Some(program)) => {
                let mut program = self.gateway.router.leaseholders().start_program(program)?;
                program.row(key, &value, &mut page.rows).map_err(KvError::Program)?;
                program.finish(&mut page.rows).map_err(KvError::Program)?;
            }
        }
        Ok(Some(page))
    }

    fn may_guess(&self, key: &Key, lock: Option<&Locking>) -> bool {
        // A shared lock is for rows that others write: weaker levels of isolation rely on it, and a look at the row does not replace it.
        let own = |lock: &Locking| matches!(lock.strength, LockStrength::NoKeyUpdate | LockStrength::Update);
        let writes = lock.is_none_or(|lock| own(lock) && matches!(lock.wait, LockWait::Block(_)));
        // Rows that it has laid early may not have come here yet.
        let lays = self.bulk.is_some() || self.wrote_bulk;
        // At READ COMMITTED plain reads must agree with each other at the snapshot, and only a lock reads the newest version.
        let is_validated = self.records_reads() || !self.is_strict() && lock.is_some() && !self.read.unbroken_locks;
        // A replica that has closed the snapshot answers a plain read for certain.
        let saves_trip = lock.is_some() || !self.gateway.router.is_closed_here(key, self.read_ts);
        writes && saves_trip && !lays && is_validated && self.reads.point(key).is_none() && !self.buffer.writes(key)
    }

    /// See `Topology::is_in_other_region`.
    pub(in crate::coordinator) fn is_in_other_region(&self, key: &Key) -> bool {
        let router = &self.gateway.router;
        let is_answered_here = || (self.options.as_of.is_some() || router.is_global(key)) && router.is_closed_here(key, self.read_ts);
        router.distance_of(key).regions > 0 && !is_answered_here()
    }

    /// What the replica on this node has of keys that are led in another region, or one on another node of this region.
    async fn look_around(&mut self, keys: &[&Key]) -> Option<Vec<Option<Version>>> {
        if self.guessed + keys.len() > ROWS_MAX || !keys.iter().all(|key| self.is_in_other_region(key)) {
            return None;
        }
        let settled = self.read_ts.minus(self.gateway.config.settled_after);
        let mut found = Vec::with_capacity(keys.len());
        for key in keys {
            let is_newer = |applied: &Option<Option<Version>>, own: &Version| matches!(applied, Some(Some(applied)) if applied.ts > own.ts);
            match (self.gateway.router.at_hand(key, self.read_ts), self.gateway.own_writes.take(key, self.read_ts)) {
                (applied, Some(own)) if !is_newer(&applied, &own) => found.push(Some(own)),
                (Some(version), _) if version.as_ref().is_none_or(|version| version.ts <= settled) => found.push(version),
                _ => return self.ask_around(keys).await,
            }
        }
        Some(found)
    }

    /// Keeps what a one-phase commit has written in another region, if the transaction could guess. One that had to begin again has met others.
    pub(in crate::coordinator) fn keep_for_guesses(&self, writes: &[Write], at: Timestamp) {
        if !self.is_single_statement || self.stats.trips.regions == 0 || writes.len() > ROWS_MAX {
            return;
        }
        for write in writes.iter().filter(|write| self.is_in_other_region(&write.key)) {
            self.gateway.own_writes.put(&write.key, Version { ts: at, writer: self.attempt, value: write.value.clone() });
        }
    }

    /// For a node without a replica of its own.
    async fn ask_around(&mut self, keys: &[&Key]) -> Option<Vec<Option<Version>>> {
        let router = self.gateway.router.clone();
        let route = router.route_now(keys.first()?)?;
        if !keys.iter().all(|key| route.span.contains(key)) {
            return None;
        }
        let header = Header::new(self.attempt, self.read_ts.minus(CLOSED_SINCE));
        let request = Request::Get { gets: keys.iter().map(|key| PointGet { key: (*key).clone(), lock: None }).collect() };
        let answer = timeout(NEARBY, router.read_in_region(&route, &header, &request)).await.ok()??;
        self.also_waited(Trips { nodes: 1, regions: 0 });
        let Response::Points(replies) = answer else { return None };
        let version = |reply: PointReply| reply.version.map(|(ts, writer)| Version { ts, writer, value: reply.value });
        (replies.len() == keys.len()).then(|| replies.into_iter().map(version).collect())
    }

    fn take_guess(&mut self, key: &Key, columns: &Columns, version: Option<&Version>) {
        self.guessed += 1;
        self.seen = self.seen.max(version.map_or(Timestamp::ZERO, |version| version.ts));
        let value = version.and_then(|version| version.value.as_ref());
        self.reads.plain(key, columns, version.map(|version| (version.ts, version.writer)), value, Timestamp::ZERO);
    }
}
