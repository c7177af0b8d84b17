//! Bulk loading: intents of new rows are written while the statement still runs.
//!
//! ```text
//!   lay      portions of ascending new keys ─▶ intents (Landing::Fresh, numbered), a few portions on their way at a time
//!   commit   intents for the other writes, too; then the record alone decides (too many keys for a staging record)
//!   behind   intents become versions span by span
//! ```
//! Nothing is locked, read or listed per row, so a row costs its bytes. A lock and a read would have shown that the key is free. Instead this is checked
//! in the step that writes the portion's intents (C4), and from then on the intent keeps the key.
//!
//! The portions are spilled writes (`spill`), which the transaction can read again.
//!
//! Each portion has a sequence number. A portion that is sent again recognises its own intents by it. Another row of the transaction with the same key has another
//! number, and is a duplicate (C8).

use std::collections::VecDeque;

use bytes::Bytes;
use futures::StreamExt as _;
use meridian_clock::Timestamp;
use meridian_storage::{Key, Span};
use tokio::sync::oneshot;

use super::commit::Written;
use super::large::page_writes::Pages;
use super::large::spill::Spilled;
use super::{State, Txn, check_size};
use crate::api::KvError;
use crate::request::{Header, Request, Response};
use crate::router::{Backoff, Router, SendError, unexpected};

/// Portions on their way at a time.
const PORTIONS_MAX: usize = 4;
/// Ranges that get their parts of a portion at a time.
const RANGES_AT_ONCE: usize = 32;

/// What a transaction has laid early.
pub(super) struct Bulk {
    /// Where its record will stand: below all rows of the first index, so that it is never among the intents.
    pub anchor: Key,
    pub spilled: Spilled,
    /// The highest timestamp of an intent.
    pub highest: Timestamp,
    under_way: VecDeque<UnderWay>,
    /// The error of a portion. Its writes are lost, so the transaction cannot go on.
    pub failure: Option<KvError>,
    pub pages: Option<Box<Pages>>,
}

/// A portion on its way.
pub(super) type UnderWay = oneshot::Receiver<Result<Landed, KvError>>;

/// What a portion has done.
#[derive(Default)]
pub(super) struct Landed {
    /// The highest timestamp of its intents.
    pub highest: Timestamp,
    /// The keys whose locks have become lock-only intents.
    pub locks: Vec<Key>,
}

impl Bulk {
    pub fn new(anchor: Key) -> Self {
        Bulk { anchor, spilled: Spilled::default(), highest: Timestamp::ZERO, under_way: VecDeque::new(), failure: None, pages: None }
    }

    /// Spans that cover all intents.
    pub fn spans(&self) -> Vec<Span> {
        self.spilled.spans()
    }
}

impl Txn {
    pub(super) async fn lay_portion(&mut self, rows: Vec<(Key, Bytes)>) -> Result<(), KvError> {
        rows.iter().try_for_each(|(key, value)| check_size(key.len() + value.len()))?;
        self.spill_new_rows(rows).await?;
        self.land_portions(PORTIONS_MAX - 1).await
    }

    /// Runs the sending of a portion in a task of its own.
    pub(super) fn start_portion(&mut self, sending: impl Future<Output = Result<Landed, KvError>> + Send + 'static) {
        let (answer, answered) = oneshot::channel();
        self.gateway.router.tasks.spawn(async move {
            let _ = answer.send(sending.await);
        });
        if let Some(bulk) = &mut self.bulk {
            bulk.under_way.push_back(answered);
        }
    }

    /// Waits until at most `left` portions are under way. A portion counts as under way until it has answered, whatever happens to this wait: what it
    /// lays would otherwise be forgotten.
    pub(super) async fn land_portions(&mut self, left: usize) -> Result<(), KvError> {
        while let (Some(bulk), Some(live)) = (&mut self.bulk, &self.live)
            && bulk.under_way.len() > left
            && let Some(answered) = bulk.under_way.front_mut()
        {
            let landed = tokio::select! {
                biased;
                verdict = live.condemned() => return Err(verdict),
                landed = answered => landed,
            };
            bulk.under_way.pop_front();
            self.gateway.router.registry.goes_on(self.attempt);
            match landed.unwrap_or_else(|_| Err(KvError::Unavailable("the node is shutting down".into()))) {
                Ok(landed) => {
                    bulk.highest = bulk.highest.max(landed.highest);
                    if !landed.locks.is_empty() {
                        self.forget_locks(&landed.locks);
                    }
                }
                Err(error) => {
                    self.state = State::Doomed;
                    return Err(bulk.failure.insert(error).clone());
                }
            }
        }
        Ok(())
    }

    /// The load will not be committed: its intents go, behind the caller's back.
    pub(super) fn abandon_bulk(&mut self) {
        let Some(bulk) = self.bulk.take() else { return };
        let written = Written { spans: bulk.spans(), under_way: bulk.under_way.into(), ..Written::default() };
        self.finish_behind(bulk.anchor, written, None);
    }
}

/// Sends `entries` in one request a range, until all of them have landed.
pub(super) async fn send_all<T: Clone + Send + Sync>(
    router: &Router,
    header: &Header,
    mut pending: Vec<T>,
    key_of: fn(&T) -> &Key,
    request: &(dyn Fn(Vec<T>) -> Request + Sync),
) -> Result<Landed, KvError> {
    let (mut landed, mut backoff) = (Landed { highest: header.read_ts, locks: Vec::new() }, None);
    loop {
        let groups = router.group(&pending.iter().map(key_of).collect::<Vec<_>>()).await?;
        let (mut again, mut sends) = (Vec::new(), Vec::with_capacity(groups.len()));
        for (route, of_range) in &groups {
            sends.push(router.send(route, header, request(of_range.iter().map(|n| pending[*n].clone()).collect())));
        }
        let answers: Vec<_> = futures::stream::iter(sends).buffered(RANGES_AT_ONCE).collect().await;
        for (answer, (_, of_range)) in answers.into_iter().zip(&groups) {
            match answer {
                Ok(Response::Landed) => {}
                Ok(Response::Pushed(to)) => landed.highest = landed.highest.max(to),
                Ok(Response::Filled { at, left_out }) => {
                    landed.highest = landed.highest.max(at);
                    let replaced = (0..).zip(of_range).filter(|(place, _)| left_out.binary_search(place).is_err());
                    landed.locks.extend(replaced.map(|(_, n)| key_of(&pending[*n]).clone()));
                }
                Ok(other) => return Err(unexpected(&other)),
                Err(SendError::Kv(KvError::Overloaded(_)) | SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                    again.extend(of_range.iter().map(|n| pending[*n].clone()));
                }
                Err(SendError::Kv(e)) => return Err(e),
            }
        }
        if again.is_empty() {
            return Ok(landed);
        }
        pending = again;
        backoff.get_or_insert_with(Backoff::new).discount_long_try().pause(router, "a range does not answer").await?;
    }
}
