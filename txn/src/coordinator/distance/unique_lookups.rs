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

use super::trips::{ParallelTrips, send_read};
use crate::api::{Get, Got, KvError, LockWait, Trips};
use crate::coordinator::Txn;
use crate::coordinator::fetch::Wanted;
use crate::request::{Header, PointGet, PointReply, Request, Response};
use crate::router::{Backoff, Route, Router, SendError, unexpected};

/// The keys of one range.
struct Part {
    route: Route,
    wanted: Vec<Wanted>,
    backoff: Backoff,
    /// What earlier tries for these keys have taken.
    retried: Trips,
    trips: ParallelTrips,
    /// One for each of `wanted`, once it is answered.
    replies: Vec<PointReply>,
}

/// What a request for a [`Part`] ends with.
enum Asked {
    Answered(Box<Part>),
    /// Its keys must be asked for again, in these parts.
    Again(Vec<Part>),
}

impl Part {
    /// Each part retries by itself, so that a range that does not answer holds up no other.
    async fn ask(mut self, router: &Router, past: bool, header: &Header) -> Result<Asked, KvError> {
        let gets = self.wanted.iter().map(|want| want.get.clone()).collect();
        match send_read(router, past, &self.route, header, Request::Get { gets }, &self.trips).await {
            Ok(Response::Points(replies)) if replies.len() == self.wanted.len() => Ok(Asked::Answered(Box::new(Part { replies, ..self }))),
            Ok(other) => Err(unexpected(&other)),
            Err(SendError::Kv(error)) => Err(error),
            Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                let first = self.wanted.first().map_or(&self.route.span.start, |want| &want.get.key);
                self.backoff.pause_at(router, first, "a range does not answer").await?;
                let retried = self.retried.and(self.route.looked_up).and(router.distance(&self.route));
                let mut parts = divide(router, self.wanted, &self.trips).await?;
                parts.iter_mut().for_each(|part| (part.backoff, part.retried) = (self.backoff.clone(), retried));
                Ok(Asked::Again(parts))
            }
        }
    }
}

/// Groups keys by range. The parts prefetch rows if `trips` does.
async fn divide(router: &Router, wanted: Vec<Wanted>, trips: &ParallelTrips) -> Result<Vec<Part>, KvError> {
    let groups = router.group(&wanted.iter().map(|want| &want.get.key).collect::<Vec<_>>()).await?;
    let mut wanted: Vec<Option<Wanted>> = wanted.into_iter().map(Some).collect();
    let part = |(route, at): (Route, Vec<usize>)| Part {
        route,
        wanted: at.into_iter().filter_map(|at| wanted[at].take()).collect(),
        backoff: Backoff::new(),
        retried: Trips::default(),
        trips: trips.for_part(),
        replies: Vec::new(),
    };
    Ok(groups.into_iter().map(part).collect())
}

impl Txn {
    /// Whether [`Self::fetch_unique`] can read these keys. The present statement may have given one value to two rows, until its unique
    /// check fails or it changes one of them again.
    pub(in crate::coordinator) fn can_return_early(&self, gets: &[Get]) -> bool {
        let is_plain = |get: &Get| {
            let is_stored = !self.new_storage.is_ingested(&get.key) && self.private_span(&get.key).is_none();
            let is_unchanged = || self.buffer.visible(&get.key, true) == self.buffer.visible(&get.key, false);
            is_stored && get.lock.is_none_or(|lock| lock.wait == LockWait::SkipLocked && is_unchanged())
        };
        self.forced_lock().is_none() && gets.iter().all(is_plain)
    }

    /// Reads keys of which at most `rows` exist.
    pub(in crate::coordinator) async fn fetch_unique(&mut self, gets: Vec<Get>, rows: usize) -> Result<Vec<Got>, KvError> {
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
        let mut trips = self.parallel_reads();
        let parts = divide(&self.gateway.router, wanted, &trips).await?;
        parts.iter().for_each(|part| self.before_lock_requests(part));
        let (parts, has_all) = self.ask_until(parts, missing).await?;
        self.also_waited(parts.iter().fold(Trips::default(), |longest, part| longest.beside(part.retried)));
        let (mut is_taken, mut moved_to) = (vec![false; results.len()], Timestamp::ZERO);
        for Part { route, wanted, trips: own_trips, replies, .. } in parts {
            self.count(&route);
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

    /// Records the locks that are about to be requested.
    fn before_lock_requests(&mut self, part: &Part) {
        for (key, lock) in part.wanted.iter().filter_map(|want| Some((&want.get.key, want.get.lock?))) {
            self.enter();
            self.note_lock_request();
            self.log_lock(key, lock.strength, false);
            if !self.locked.iter().any(|span| span.contains(key)) {
                // A stale route may cover thousands of ranges, and a dropped request never learns that.
                let index = Span::prefix(key.slice(..key.len().min(INDEX_PREFIX_BYTES)));
                self.locked.push(part.route.span.intersect(&index).filter(|span| span.contains(key)).unwrap_or(index));
            }
        }
    }

    /// Returns the parts that have `rows` rows between them and `true`, or else all parts and `false`.
    async fn ask_until(&self, parts: Vec<Part>, rows: usize) -> Result<(Vec<Part>, bool), KvError> {
        let (router, header, past) = (&self.gateway.router, self.header(), self.options.as_of.is_some());
        let mut asked: FuturesUnordered<_> = parts.into_iter().map(|part| part.ask(router, past, &header)).collect();
        let rows_of = |part: &Part| part.wanted.iter().zip(&part.replies).filter(|(want, reply)| self.is_row(want, reply)).count();
        self.guarded(pin!(async {
            let (mut answered, mut found, mut unavailable) = (Vec::new(), 0, None);
            while let Some(part) = asked.next().await {
                match part {
                    Ok(Asked::Answered(part)) => {
                        found += rows_of(&part);
                        answered.push(*part);
                    }
                    Ok(Asked::Again(parts)) => {
                        for part in parts {
                            asked.push(part.ask(router, past, &header));
                        }
                        continue;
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
