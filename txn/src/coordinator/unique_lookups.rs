//! Lookups by a unique key in several regions, which return as soon as they have their rows.
//!
//! The caller names the keys that its rows may have, and knows that at most so many of them exist. Once that many are found, the other keys
//! are absent, so their requests are dropped and their ranges may be unavailable. If fewer are found, this is an ordinary read of all keys.
//!
//! * **The read set** gets only the rows. A key is unique at every timestamp, so where the commit validates a row, no other region has it.
//! * **Locks.** Only requests that do not wait are dropped, so none stays in a queue. One may still lock its absent key. Nothing depends on
//!   that lock: it is logged for savepoints before it is sent, and ends with the transaction like any other.
//! * **Trips** are those of the requests that have found a row.

use std::pin::pin;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::{Key, Span};

use super::Txn;
use super::fetch::Wanted;
use super::trips::{ParallelTrips, send_read};
use crate::api::{Get, Got, KvError, LockWait};
use crate::request::{Header, PointGet, PointReply, Request, Response};
use crate::router::{Backoff, Route, Router, SendError, unexpected};

/// The keys of one range.
struct Part {
    /// Those of the requests that were sent.
    routes: Vec<Route>,
    /// Ascending by key.
    wanted: Vec<Wanted>,
    trips: ParallelTrips,
    /// One for each of `wanted`, once all are answered.
    replies: Vec<PointReply>,
}

impl Part {
    /// Each part retries by itself, so that a range that does not answer holds up no other.
    async fn ask(mut self, router: &Router, past: bool, header: &Header, mut route: Route) -> Result<Part, KvError> {
        let mut backoff = Backoff::new();
        loop {
            let left = &self.wanted[self.replies.len()..];
            let count = 1 + left.iter().skip(1).take_while(|want| route.span.contains(&want.get.key)).count();
            let gets = left.iter().take(count).map(|want| want.get.clone()).collect();
            match send_read(router, past, &route, header, Request::Get { gets }, &self.trips).await {
                Ok(Response::Points(replies)) if replies.len() == count => self.replies.extend(replies),
                Ok(other) => return Err(unexpected(&other)),
                Err(SendError::Kv(error)) => return Err(error),
                Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                    backoff.pause_at(router, &self.wanted[self.replies.len()].get.key, "a range does not answer").await?;
                }
            }
            self.routes.push(route);
            let Some(next) = self.wanted.get(self.replies.len()) else { return Ok(self) };
            route = router.route(&next.get.key).await?;
        }
    }
}

impl Txn {
    /// Whether [`Self::fetch_unique`] can read these keys. The present statement may have given one value to two rows, until its unique
    /// check fails or it changes one of them again.
    pub(super) fn can_return_early(&self, gets: &[Get]) -> bool {
        let is_plain = |get: &Get| {
            let is_stored = !self.new_storage.is_ingested(&get.key) && self.private_span(&get.key).is_none();
            let is_unchanged = || self.buffer.visible(&get.key, true) == self.buffer.visible(&get.key, false);
            is_stored && get.lock.is_none_or(|lock| lock.wait == LockWait::SkipLocked && is_unchanged())
        };
        self.forced_lock().is_none() && gets.iter().all(is_plain)
    }

    /// Reads keys of which at most `rows` exist.
    pub(super) async fn fetch_unique(&mut self, gets: Vec<Get>, rows: usize) -> Result<Vec<Got>, KvError> {
        let (mut results, mut wanted) = (vec![Got::Value(None); gets.len()], Vec::new());
        for (at, Get { key, columns, lock }) in gets.into_iter().enumerate() {
            self.check_lock(lock.as_ref())?;
            match self.buffer.visible(&key, false).filter(|_| lock.is_none()) {
                Some(own) => results[at] = Got::Value(own.clone()),
                None => wanted.push(Wanted { at, columns, get: PointGet { key, lock }, explicit: lock.is_some() }),
            }
        }
        let missing = rows.saturating_sub(results.iter().filter(|got| matches!(got, Got::Value(Some(_)))).count());
        if missing == 0 {
            return Ok(results);
        }
        let locked: Vec<(usize, Key)> = wanted.iter().filter(|want| want.explicit).map(|want| (want.at, want.get.key.clone())).collect();
        let parts = self.divide(wanted).await?;
        let mut trips = self.parallel_reads();
        let (parts, has_all) = self.ask_until(parts, missing).await?;
        let (mut is_taken, mut moved_to) = (vec![false; results.len()], Timestamp::ZERO);
        for Part { routes, wanted, trips: own_trips, replies } in parts {
            routes.iter().for_each(|route| self.count(route));
            trips.include(own_trips);
            for (want, reply) in wanted.iter().zip(replies) {
                if !has_all || self.is_row(want, &reply) {
                    (results[want.at], is_taken[want.at]) = (self.take_point(want, reply, &mut moved_to)?, true);
                }
            }
        }
        self.count_parallel_trips(&trips);
        self.packed.missed.extend(locked.into_iter().filter(|(at, _)| !is_taken[*at]).map(|(_, key)| key));
        self.move_to(moved_to).await?;
        Ok(results)
    }

    /// Groups keys by range, and records the locks that are about to be requested.
    async fn divide(&mut self, mut wanted: Vec<Wanted>) -> Result<Vec<(Route, Part)>, KvError> {
        wanted.sort_by(|a, b| a.get.key.cmp(&b.get.key));
        let groups = self.gateway.router.group(&wanted.iter().map(|want| &want.get.key).collect::<Vec<_>>()).await?;
        let (mut wanted, mut parts): (Vec<Option<Wanted>>, _) = (wanted.into_iter().map(Some).collect(), Vec::new());
        for (route, at) in groups {
            let wanted: Vec<Wanted> = at.into_iter().filter_map(|at| wanted[at].take()).collect();
            for (key, lock) in wanted.iter().filter_map(|want| Some((&want.get.key, want.get.lock?))) {
                self.enter();
                self.note_lock_request();
                self.log_lock(key, lock.strength, false);
                if !self.locked.iter().any(|span| span.contains(key)) {
                    // A stale route may cover thousands of ranges, and a dropped request never learns that.
                    let index = Span::prefix(key.slice(..key.len().min(INDEX_PREFIX_BYTES)));
                    self.locked.push(route.span.intersect(&index).filter(|span| span.contains(key)).unwrap_or(index));
                }
            }
            parts.push((route, Part { routes: Vec::new(), wanted, trips: self.parallel_reads(), replies: Vec::new() }));
        }
        Ok(parts)
    }

    /// Returns the parts that have `rows` rows between them and `true`, or else all parts and `false`.
    async fn ask_until(&self, parts: Vec<(Route, Part)>, rows: usize) -> Result<(Vec<Part>, bool), KvError> {
        let (router, header, past) = (&self.gateway.router, self.header(), self.options.as_of.is_some());
        let mut asked: FuturesUnordered<_> = parts.into_iter().map(|(route, part)| part.ask(router, past, &header, route)).collect();
        let rows_of = |part: &Part| part.wanted.iter().zip(&part.replies).filter(|(want, reply)| self.is_row(want, reply)).count();
        self.guarded(pin!(async {
            let (mut answered, mut found, mut unavailable) = (Vec::new(), 0, None);
            while let Some(part) = asked.next().await {
                match part {
                    Ok(part) => {
                        found += rows_of(&part);
                        answered.push(part);
                    }
                    Err(error @ KvError::Unavailable(_)) => unavailable = Some(error),
                    Err(error) => return Err(error),
                }
                if found >= rows || Control::CompleteLookups.is_off() {
                    answered.retain(|part| rows_of(part) > 0);
                    return Ok((answered, true));
                }
            }
            unavailable.map_or(Ok((answered, false)), Err)
        }))
        .await
    }

    fn is_row(&self, want: &Wanted, reply: &PointReply) -> bool {
        !reply.skipped && self.buffer.visible(&want.get.key, false).map_or(reply.value.is_some(), Option::is_some)
    }
}
