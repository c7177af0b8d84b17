//! **(W1) A transaction reads its spilled writes as it reads its buffer.** The gateway fetches them from the leaseholders, and lays them between the
//! committed rows and the buffer. So committed rows are read, locked and validated as in any transaction.

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use rustc_hash::FxHashMap;

use crate::api::{Get, Got, KvError};
use crate::coordinator::Txn;
use crate::leaseholder::covered;
use crate::request::{Request, Response, SpilledPage, SpilledRow};
use crate::router::{Backoff, SendError, unexpected};

/// The spilled writes in the first part of a scan's span.
pub(in crate::coordinator) struct SpilledStretch {
    pub span: Span,
    /// In the order of the scan.
    pub rows: Vec<SpilledRow>,
}

impl Txn {
    /// The sequence number up to which a read sees spilled writes. `all`: as a locking read does.
    fn spilled_view(&self, all: bool) -> u64 {
        if all { u64::MAX } else { self.spilled().map_or(0, |spilled| spilled.view(self.buffer.statement)) }
    }

    /// The same for the question whether a read has to wait for spills. One that locks always has.
    fn spilled_horizon(&self, locks: bool) -> u64 {
        if locks || self.forced_lock().is_some() { u64::MAX } else { self.buffer.statement }
    }

    /// Whether a read of `span` may meet spilled intents that matter to it.
    pub(in crate::coordinator) fn may_read_spilled(&self, span: &Span, locks: bool) -> bool {
        let Some(spilled) = self.spilled().filter(|_| !Control::SpilledReads.is_off()) else { return false };
        spilled.within(span).any(|extent| extent.first_seq <= self.spilled_horizon(locks))
    }

    /// The same for one key.
    pub(in crate::coordinator) fn may_get_spilled(&self, key: &[u8], locks: bool) -> bool {
        let Some(spilled) = self.spilled().filter(|_| !Control::SpilledReads.is_off()) else { return false };
        spilled.around(key).is_some_and(|extent| extent.first_seq <= self.spilled_horizon(locks))
    }

    /// Point reads of which some may be of spilled keys. An intent that is strong enough spares the lock.
    pub(in crate::coordinator) async fn fetch_over_spilled(&mut self, gets: Vec<Get>) -> Result<Vec<Got>, KvError> {
        let mut own: Vec<Option<SpilledRow>> = vec![None; gets.len()];
        for all in [false, true] {
            let is_asked = |get: &Get| {
                get.lock.is_some() == all && self.may_get_spilled(&get.key, all) && (all || self.buffer.visible(&get.key, all).is_none())
            };
            let asked: Vec<usize> = (0..gets.len()).filter(|n| is_asked(&gets[*n])).collect();
            let found = self.get_spilled(asked.iter().map(|n| gets[*n].key.clone()).collect(), all).await?;
            asked.into_iter().for_each(|n| own[n] = found.get(&gets[n].key).cloned());
        }
        let is_answered =
            |get: &Get, own: &Option<SpilledRow>| own.as_ref().is_some_and(|own| get.lock.is_none_or(|lock| lock.strength <= own.strength));
        let stored = gets.iter().zip(&own).filter(|(get, own)| !is_answered(get, own)).map(|(get, _)| get.clone()).collect();
        let mut stored = self.fetch_many(stored).await?.into_iter();
        let answer = |(get, own): (&Get, Option<SpilledRow>)| {
            let got = if is_answered(get, &own) { None } else { stored.next() };
            match (got, own) {
                (Some(Got::Skipped), _) | (None, None) => Got::Skipped,
                (Some(got), None) => got,
                (_, Some(own)) => Got::Value(self.buffer.visible(&get.key, get.lock.is_some()).cloned().unwrap_or(own.value)),
            }
        };
        Ok(gets.iter().zip(own).map(answer).collect())
    }

    /// See `BulkWrites::spilled_write`.
    pub(in crate::coordinator) async fn last_spilled_write(&mut self, key: &Key) -> Result<Option<Option<Bytes>>, KvError> {
        let keys = Vec::from_iter(self.may_get_spilled(key, true).then(|| key.clone()));
        let spilled = self.get_spilled(keys, true).await?.remove(key).map(|row| row.value);
        let Some(header) = self.ingested_header(key, true).filter(|_| spilled.is_none()) else { return Ok(spilled) };
        Ok(self.version_at(key.clone(), header.read_ts).await?.value.map(Some))
    }

    /// See `BulkWrites::written_by_statement`.
    pub(in crate::coordinator) async fn find_written_by_statement(&mut self, mut keys: Vec<Key>) -> Result<Vec<Key>, KvError> {
        let asked = keys.iter().filter(|key| !self.buffer.writes(key) && self.may_get_spilled(key, true)).cloned().collect();
        let spilled = self.get_spilled(asked, true).await?;
        let last_seq = |key: &Key| self.buffer.last_seq(key).or_else(|| Some(spilled.get(key)?.last_seq));
        keys.retain(|key| last_seq(key).is_some_and(|seq| seq > self.buffer.statement));
        Ok(keys)
    }

    async fn get_spilled(&mut self, keys: Vec<Key>, all: bool) -> Result<FxHashMap<Key, SpilledRow>, KvError> {
        let mut found = FxHashMap::default();
        let Some(anchor) = self.bulk.as_ref().filter(|_| !keys.is_empty()).map(|bulk| bulk.anchor.clone()) else { return Ok(found) };
        self.finish_spills().await?;
        let (router, header, view) = (self.gateway.router.clone(), self.header(), self.spilled_view(all));
        self.also_waited(router.distance_of(&keys[0]));
        let responses = router.ask_all(&keys, &header, &|keys| Request::GetSpilled { anchor: anchor.clone(), view, keys }).await?;
        let mut is_checked = true;
        for response in responses {
            let Response::Spilled(page) = response else { return Err(unexpected(&response)) };
            is_checked &= page.is_checked;
            found.extend(page.rows.into_iter().map(|row| (row.key.clone(), row)));
        }
        if !is_checked {
            self.check_not_aborted(anchor).await?;
        }
        Ok(found)
    }

    /// The spilled writes at the beginning of `span`, as far as `limit` intents reach. `None`: there are none in all of it.
    pub(in crate::coordinator) async fn scan_spilled(
        &mut self,
        span: &Span,
        direction: Direction,
        all: bool,
        limit: u64,
    ) -> Result<Option<SpilledStretch>, KvError> {
        let Some(anchor) = self.bulk.as_ref().filter(|_| self.may_read_spilled(span, all)).map(|bulk| bulk.anchor.clone()) else {
            return Ok(None);
        };
        self.finish_spills().await?;
        let (router, header, view, mut backoff) = (self.gateway.router.clone(), self.header(), self.spilled_view(all), Backoff::new());
        loop {
            let route = match direction {
                Direction::Forward => router.route(&span.start).await?,
                Direction::Reverse => router.route_below(&span.end).await?,
            };
            let is_first = |part: &Span| if direction == Direction::Forward { part.start == span.start } else { part.end == span.end };
            if let Some(part) = span.intersect(&route.span).filter(is_first) {
                self.count(&route);
                self.went([&route]);
                let request = Request::ScanSpilled { anchor: anchor.clone(), view, span: part.clone(), direction, limit };
                match router.send(&route, &header, request).await {
                    Ok(Response::Spilled(SpilledPage { rows, resume, is_checked })) => {
                        if !is_checked {
                            self.check_not_aborted(anchor).await?;
                        }
                        return Ok(Some(SpilledStretch { span: covered(&part, direction, resume.as_ref()), rows }));
                    }
                    Ok(other) => return Err(unexpected(&other)),
                    Err(SendError::Kv(error)) => return Err(error),
                    Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {}
                }
            }
            backoff.pause_at(&router, &span.start, "a range does not answer").await?;
        }
    }

    /// Fails if others have aborted the transaction, and so may have removed what it has just looked for.
    async fn check_not_aborted(&mut self, anchor: Key) -> Result<(), KvError> {
        let (router, request) = (self.gateway.router.clone(), Request::GetSpilled { anchor: anchor.clone(), view: 0, keys: Vec::new() });
        self.also_waited(router.distance_of(&anchor));
        router.ask(&anchor, &self.header(), &request).await.map(drop)
    }
}
