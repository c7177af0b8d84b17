//! Gives transactions with recorded changes their positions. `tests/model/src/stream_positions.rs` is the model.
//!
//! **(O2) A transaction's position lies above that of every transaction that it depends on, or that was answered before its commit began.** The proposal
//! that commits or stages it also writes its *commit entry*, at its anchor. The leaseholder stamps the entry from its hybrid clock, which it first raises
//! to `now().latest`. Every message carries that clock, and the client's answer waits until the position is past.
//!
//! The outcome of a staged entry is in the transaction record, and moves into the entry when that record is deleted.

use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_storage::mvcc::change_log::Kind;
use meridian_storage::mvcc::{self, AttemptId};
use meridian_storage::{Batch, Key, StorageError};
use serde::{Deserialize, Serialize};

use crate::api::{KvError, RecordedCommit};
use crate::leaseholder::range::{Blocked, RangeState};
use crate::leaseholder::records::taken_for_dead;
use crate::leaseholder::write::{Evaluated, Outcome};
use crate::leaseholder::{Leaseholders, disk::misses};
use crate::request::{Attachment, Header, Request, Response};

#[derive(Debug, Serialize, Deserialize)]
pub(in crate::leaseholder) struct CommitEntry {
    pub commit: RecordedCommit,
    /// If not, the transaction record decides. Without a record, the transaction was aborted.
    pub is_committed: bool,
}

impl CommitEntry {
    pub fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        postcard::from_bytes(bytes).map_err(|error| StorageError::Corruption(format!("commit entry: {error}")))
    }

    fn put(&self, batch: &mut Batch, anchor: &Key, attempt: AttemptId) -> Result<(), Blocked> {
        let bytes = postcard::to_stdvec(self).map_err(|error| KvError::Internal(format!("encoding a commit entry: {error}")))?;
        Kind::CommitEntry.put(batch, (anchor, attempt, 0), &bytes);
        Ok(())
    }
}

impl Leaseholders {
    pub(in crate::leaseholder) fn commit_entry(&self, anchor: &Key, attempt: AttemptId) -> Result<Option<CommitEntry>, Blocked> {
        Ok(Kind::CommitEntry.get(self.reader(), (anchor, attempt, 0))?.map(|bytes| CommitEntry::decode(&bytes)).transpose()?)
    }

    /// Evaluates a request of a commit, and adds its attachment to the proposal.
    pub(in crate::leaseholder) fn try_recorded(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        request: &Request,
        attachment: &Attachment,
    ) -> Result<Outcome, Blocked> {
        let mut outcome = match request {
            Request::Intents { at, anchor, writes, stage } => {
                self.try_intents(state, header, *at, anchor, (writes, true), stage.as_deref())?
            }
            _ => self.try_change(state, header, request)?,
        };
        if let Outcome::Propose(evaluated) = &mut outcome {
            attachment.pieces.iter().for_each(|(id, bytes)| self.put_piece(&mut evaluated.batch, id, bytes));
            misses::waiting(|| self.add_entry(state, header.attempt, (request, attachment), evaluated))?;
        }
        Ok(outcome)
    }

    /// Adds the commit entry to a proposal that commits or stages its transaction.
    fn add_entry(
        &self,
        state: &RangeState,
        attempt: AttemptId,
        (request, attachment): (&Request, &Attachment),
        evaluated: &mut Evaluated,
    ) -> Result<(), Blocked> {
        let Some((anchor, label, chunks)) = &attachment.entry else { return Ok(()) };
        let (at, is_committed) = match (request, &evaluated.response) {
            (Request::Intents { at, .. } | Request::Stage { at, .. }, Response::Landed) => (*at, false),
            (Request::OnePhase { .. } | Request::BoundedOnePhase { .. } | Request::CommitRecord { .. }, Response::Committed(at)) => {
                (*at, true)
            }
            _ => return Ok(()),
        };
        let position = match self.earlier_entry(request, anchor, attempt)?.filter(|old| old.is_committed || old.commit.timestamp >= at) {
            Some(kept) => kept.commit.position,
            None => {
                let (position, stamp) = {
                    // Under the mutex, so that a poll either finds the entry or has ended below it.
                    let inner = &mut *state.lock();
                    state.admit(inner, anchor)?;
                    let stamp = self.clock.tick_at_latest();
                    inner.commits.insert((stamp.max(at), attempt), anchor, Some(evaluated.latches.id()));
                    (stamp.max(at), stamp)
                };
                let commit = RecordedCommit { position, stamp, timestamp: at, label: label.clone(), chunks: chunks.clone() };
                CommitEntry { commit, is_committed }.put(&mut evaluated.batch, anchor, attempt)?;
                position
            }
        };
        evaluated.response = Response::Stamped { at, is_committed, position };
        Ok(())
    }

    /// The entry that an earlier request has written. Refuses the late copies of requests that could give a transaction a second position.
    fn earlier_entry(&self, request: &Request, anchor: &Key, attempt: AttemptId) -> Result<Option<CommitEntry>, Blocked> {
        let has_intent = || mvcc::intent(self.reader(), anchor).map(|intent| intent.is_some_and(|intent| intent.attempt == attempt));
        match request {
            Request::OnePhase { .. } | Request::BoundedOnePhase { .. } => {
                if has_intent()? || self.load(anchor, attempt)?.is_some() {
                    Err(taken_for_dead(anchor))
                } else {
                    Ok(None)
                }
            }
            Request::Stage { .. } if !has_intent()? => Err(taken_for_dead(anchor)),
            _ => self.commit_entry(anchor, attempt),
        }
    }

    /// Call when the record of a transaction that has committed `at` is deleted.
    pub(in crate::leaseholder) fn keep_outcome_in_entry(
        &self,
        batch: &mut Batch,
        anchor: &Key,
        attempt: AttemptId,
        at: Timestamp,
    ) -> Result<(), Blocked> {
        let Some(staged) = self.commit_entry(anchor, attempt)?.filter(|entry| !entry.is_committed) else { return Ok(()) };
        CommitEntry { commit: RecordedCommit { timestamp: at, ..staged.commit }, is_committed: true }.put(batch, anchor, attempt)
    }
}
