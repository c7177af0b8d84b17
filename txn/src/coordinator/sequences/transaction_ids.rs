//! Transaction IDs, and which of them a snapshot sees (X1 to X3).
//!
//! IDs come from a counter. Nothing else is stored: each gateway remembers the IDs of its own transactions, and when they ended. A reader asks the
//! counter how far it has come, and then every gateway which of the IDs below that had not ended at the reader's timestamp.
//!
//! * **(X1)** A gateway answers only when it knows the ID of every transaction that asked the counter before the reader did.
//! * **(X2)** A transaction commits only in the gateway's epoch in which it took its ID. So the IDs of a fenced gateway have ended, and a reader whose
//!   timestamp is older than the fence starts again.
//! * **(X3)** A transaction with an unknown outcome ends above every timestamp at which it can commit.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use serde::{Deserialize, Serialize};

use crate::api::{CountRule, KvError, OpenIds, RetryCause};
use crate::coordinator::object_locks::{Answer, Member, Question, ask_or_fence, lease_lost, wait_for_lease};
use crate::coordinator::{Gateway, Txn, sequences::counters};
use crate::request::ONE_PHASE_REACH;

/// How many ended transactions a gateway remembers: 4 MiB.
const ENDED_MAX: usize = 1 << 18;
/// The first and the longest pause before a gateway that waits for the counter is asked again.
const PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));

/// What a reader asks a gateway.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::coordinator) struct Request {
    /// The reader's snapshot.
    at: Timestamp,
    /// The counter had given out only IDs below this one…
    below: u64,
    /// …before this time.
    counted: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::coordinator) enum Reply {
    Open(Vec<u64>),
    /// X1: a transaction still waits for its ID.
    Waiting,
    /// The gateway does not remember that far back.
    Forgotten,
}

#[derive(Clone, Copy, Debug)]
enum Running {
    /// It has asked the counter after this time.
    Waiting(Timestamp),
    Has(u64),
}

/// The IDs of one gateway's transactions.
#[derive(Debug, Default)]
pub(crate) struct IdTable {
    running: BTreeMap<AttemptId, Running>,
    /// IDs with their ends, in the order of the ends.
    ended: VecDeque<(Timestamp, u64)>,
    /// Transactions that are not in the table may have ended until this time.
    complete_from: Timestamp,
}

impl IdTable {
    /// Transactions that this gateway knows nothing of may have committed until `now` (X2).
    pub(in crate::coordinator) fn forget_before(&mut self, now: Timestamp) {
        self.complete_from = self.complete_from.max(now);
    }

    fn end(&mut self, attempt: AttemptId, at: Timestamp) {
        let Some(Running::Has(id)) = self.running.remove(&attempt) else { return };
        let place = self.ended.partition_point(|(end, _)| *end <= at);
        self.ended.insert(place, (at, id));
        if self.ended.len() > ENDED_MAX
            && let Some((end, _)) = self.ended.pop_front()
        {
            self.forget_before(end);
        }
    }

    pub(in crate::coordinator) fn answer(&self, request: Request) -> Reply {
        if request.at < self.complete_from {
            return Reply::Forgotten;
        }
        let mut open = Vec::new();
        for running in self.running.values() {
            match *running {
                Running::Waiting(since) if since <= request.counted => return Reply::Waiting,
                Running::Waiting(_) => {}
                Running::Has(id) => open.push(id),
            }
        }
        if !Control::EndedIds.is_off() {
            open.extend(self.ended.iter().rev().take_while(|(end, _)| *end > request.at).map(|(_, id)| *id));
        }
        open.retain(|id| *id < request.below);
        Reply::Open(open)
    }
}

/// A transaction's entry in the [`IdTable`]. Dropping it ends the entry.
#[derive(Debug)]
pub(in crate::coordinator) struct IdEntry {
    gateway: Arc<Gateway>,
    attempt: AttemptId,
    /// X2: the gateway's epoch.
    pub epoch: Option<u64>,
    pub outcome: Outcome,
}

#[derive(Clone, Copy, Debug)]
pub(in crate::coordinator) enum Outcome {
    NothingWritten,
    Unknown,
    Committed(Timestamp),
}

impl Outcome {
    pub(in crate::coordinator) fn of(commit: &Result<Timestamp, KvError>) -> Outcome {
        match commit {
            Ok(at) => Outcome::Committed(*at),
            Err(KvError::Ambiguous(_)) => Outcome::Unknown,
            Err(_) => Outcome::NothingWritten,
        }
    }
}

impl Drop for IdEntry {
    fn drop(&mut self) {
        let (gateway, now) = (&self.gateway, self.gateway.clock.now().latest);
        let end = match self.outcome {
            Outcome::NothingWritten => now,
            Outcome::Unknown => now.plus(gateway.config.closed_lead + 2 * ONE_PHASE_REACH),
            Outcome::Committed(at) => at,
        };
        gateway.transaction_ids.lock().end(self.attempt, end);
    }
}

impl Txn {
    /// [`crate::api::Txn::take_id`]
    pub(in crate::coordinator) async fn take_transaction_id(&mut self, counter: &Key, rule: &CountRule) -> Result<Option<u64>, KvError> {
        let (gateway, attempt) = (self.gateway.clone(), self.attempt);
        self.id = None;
        let epoch = gateway.object_locks.serving_epoch(&gateway).await?;
        gateway.transaction_ids.lock().running.insert(attempt, Running::Waiting(gateway.clock.now().earliest));
        let entry = IdEntry { gateway: gateway.clone(), attempt, epoch, outcome: Outcome::NothingWritten };
        let Some(grant) = counters::count(&gateway, self.options.session, counter, rule, 1).await? else { return Ok(None) };
        let id = grant.numbers.first.unsigned_abs();
        gateway.transaction_ids.lock().running.insert(attempt, Running::Has(id));
        self.id = Some(Box::new(entry));
        self.also_waited(grant.trips);
        Ok(Some(id))
    }

    /// [`crate::api::Txn::open_ids`]
    pub(in crate::coordinator) async fn open_transaction_ids(&mut self, counter: &Key, rule: &CountRule) -> Result<OpenIds, KvError> {
        let gateway = self.gateway.clone();
        let state = counters::standing(&gateway, self.options.session, counter).await?.state;
        let below = state.map_or(rule.start, |state| state.last.saturating_add(i64::from(state.called))).unsigned_abs();
        let request = Request { at: self.read_ts, below, counted: gateway.clock.now().latest };
        // A gateway under a lease has heard of every other one that serves (G2).
        wait_for_lease(&gateway).await?;
        let others = gateway.object_locks.other_members().into_iter().map(Some);
        let mut replies = try_join_all(others.map(|member| ask(&gateway, member, request))).await?;
        // Last, because this gateway's table has the time at which another one was fenced.
        replies.push(ask(&gateway, None, request).await?);
        let Some(open) = replies.into_iter().collect::<Option<Vec<_>>>() else {
            return Err(match self.options.as_of {
                Some(at) => KvError::TimestampOutOfRange(format!("the transactions that were open at {at} are not known any more")),
                None => RetryCause::ReadChanged.at(counter.clone()),
            });
        };
        let mut open = open.concat();
        open.sort_unstable();
        Ok(OpenIds { open, below })
    }

    /// X2
    pub(in crate::coordinator) fn check_id_epoch(&self, epoch: u64) -> Result<(), KvError> {
        if self.id.as_ref().and_then(|id| id.epoch).is_some_and(|taken_in| taken_in != epoch) { Err(lease_lost()) } else { Ok(()) }
    }
}

/// The open IDs of a member, or of this gateway. `None`: it does not remember.
async fn ask(gateway: &Arc<Gateway>, member: Option<Member>, request: Request) -> Result<Option<Vec<u64>>, KvError> {
    let mut pause = PAUSES.0;
    loop {
        let reply = match member {
            None => gateway.transaction_ids.lock().answer(request),
            Some(member) => match ask_or_fence(gateway, member, &Question::OpenIds(request)).await? {
                Some(Answer::OpenIds(reply)) => reply,
                Some(other) => return Err(KvError::Internal(format!("a gateway has answered {other:?} when asked for its transactions"))),
                None => Reply::Forgotten,
            },
        };
        match reply {
            Reply::Open(open) => return Ok(Some(open)),
            Reply::Forgotten => return Ok(None),
            Reply::Waiting => tokio::time::sleep(pause).await,
        }
        pause = (pause * 2).min(PAUSES.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Timestamp {
        Timestamp::from_unix_nanos((1_750_000_000_000 + millis) * 1_000_000)
    }

    #[test]
    fn an_id_is_open_until_its_end() {
        let mut table = IdTable::default();
        table.running.extend([(AttemptId(1), Running::Has(7)), (AttemptId(2), Running::Has(8)), (AttemptId(3), Running::Has(9))]);
        table.end(AttemptId(2), ms(30));
        table.end(AttemptId(1), ms(20));
        let open_at = |table: &IdTable, at| table.answer(Request { at: ms(at), below: 9, counted: ms(40) });
        assert_eq!([19, 20, 30].map(|at| open_at(&table, at)), [vec![8, 7], vec![8], vec![]].map(Reply::Open));
        table.running.insert(AttemptId(4), Running::Waiting(ms(41)));
        assert_eq!(open_at(&table, 30), Reply::Open(vec![]));
        table.running.insert(AttemptId(5), Running::Waiting(ms(40)));
        assert_eq!(open_at(&table, 30), Reply::Waiting);
        table.forget_before(ms(31));
        assert_eq!(open_at(&table, 30), Reply::Forgotten);
    }
}
