//! Brings a transaction's change records to the leaseholders.
//!
//! The last chunk travels with the commit: each piece with the write of its key, so a parallel commit that has all its intents has all its pieces.
//! Earlier chunks are stored while the transaction runs. So is the last one if a written key is confined (`confined_keys`).

use bytes::Bytes;
use futures::future::try_join_all;
use meridian_clock::Timestamp;
use meridian_clock::memory::{Charge, Level};
use meridian_storage::Key;

use super::change_records::ChangeRecords;
use crate::api::change_log::PieceId;
use crate::api::{ChangeStore, KvError};
use crate::coordinator::distance::confined_keys::public_key_beside;
use crate::coordinator::{Txn, check_size};
use crate::request::{Attachment, Request, Response, Write};

const CHUNK_BYTES_MAX: usize = 1 << 20;
/// Records spill when they fill so many chunks, which are stored at the same time.
const CHUNKS_AT_ONCE: usize = 4;
/// What a commit entry takes for a piece beside its key, about.
const PIECE_ID_BYTES: usize = 32;

#[derive(Default)]
pub(in crate::coordinator) struct Recording {
    pub records: ChangeRecords,
    pub label: Option<Bytes>,
    charge: Charge,
    /// The pieces that may be stored. They are removed unless the transaction commits.
    sent: Vec<PieceId>,
    /// What the requests of the commit carry.
    attachment: Option<Attachment>,
    /// The timestamp of the last commit or staging whose position is known, and that position.
    stamped: Option<(Timestamp, Timestamp)>,
}

impl Txn {
    fn chunk_bytes(&self) -> usize {
        (self.gateway.config.proposal_bytes_max / CHUNKS_AT_ONCE).clamp(1, CHUNK_BYTES_MAX)
    }

    /// Appends a record for change streams. Savepoints and [`crate::BulkWrites::spill`] apply to it. Equal headers are stored once.
    ///
    /// With a `placement`, the record stays in the range of `row`, or of another row with the same placement. Only from cluster version 10 on.
    pub fn record_change(&mut self, row: &Key, placement: Option<u64>, header: &Bytes, body: &[u8]) -> Result<(), KvError> {
        self.accesses += 1;
        self.check_open()?;
        if self.options.read_only || self.only_reads || self.options.as_of.is_some() {
            return Err(KvError::ReadOnly);
        }
        if u32::try_from(header.len() + body.len()).is_err() {
            return Err(KvError::LimitExceeded("a published change is larger than 4 GiB".into()));
        }
        let (Recording { records, charge, .. }, memory) = (&mut **self.recording.get_or_insert_default(), &self.gateway.config.memory);
        if charge.set(memory, records.unstored_bytes() + body.len()) && memory.exceeds(Level::RefuseWrites) {
            charge.set(memory, records.unstored_bytes());
            return Err(KvError::OutOfMemory);
        }
        records.push(row, placement, header, body);
        Ok(())
    }

    pub(in crate::coordinator) fn has_many_records(&self) -> bool {
        self.recording.as_ref().is_some_and(|recording| recording.records.unstored_bytes() >= self.chunk_bytes() * (CHUNKS_AT_ONCE - 1))
    }

    /// Stores all records. If this fails or is cancelled, the rest stays in memory.
    pub(in crate::coordinator) async fn store_records(&mut self) -> Result<(), KvError> {
        let chunk_bytes = self.chunk_bytes();
        let Some(Recording { records, charge, sent, .. }) = self.recording.as_deref_mut() else { return Ok(()) };
        while let length @ 1.. = records.unstored_bytes() {
            let (mut chunks, mut writes) = (Vec::new(), Vec::new());
            for start in (0..length).step_by(chunk_bytes).take(CHUNKS_AT_ONCE) {
                let (mut chunk, mut pieces) = records.pack(start..length.min(start + chunk_bytes), self.attempt, None);
                for (listed, (stored, _)) in chunk.pieces.iter_mut().zip(&mut pieces) {
                    stored.0 = public_key_beside(&self.gateway.router, &stored.0).await?;
                    listed.0 = stored.0.clone();
                }
                sent.extend(chunk.pieces.iter().cloned());
                writes.push(self.gateway.router.write_pieces(pieces.into_iter().map(|(id, bytes)| (id, Some(bytes))).collect()));
                chunks.push(chunk);
            }
            try_join_all(writes).await?;
            chunks.into_iter().for_each(|chunk| records.advance(chunk));
        }
        charge.set(&self.gateway.config.memory, 0);
        Ok(())
    }

    /// Before the commit: stores the records that cannot travel with it.
    pub(in crate::coordinator) async fn store_records_ahead(&mut self) -> Result<(), KvError> {
        let Some(Recording { records, label, .. }) = self.recording.as_deref() else { return Ok(()) };
        if label.is_none() || (self.buffer.is_empty() && self.bulk.is_none()) {
            return Err(KvError::Internal("a transaction with change records has no label or no write".into()));
        }
        check_size(records.chunks.iter().flat_map(|chunk| &chunk.pieces).map(|(key, ..)| key.len() + PIECE_ID_BYTES).sum())?;
        let is_small = self.bulk.is_none() && records.unstored_bytes() <= self.chunk_bytes();
        let can_travel = is_small && records.placed_rows().all(|row| self.buffer.writes(row)) && !self.writes_confined_key();
        if can_travel { Ok(()) } else { self.store_records().await }
    }

    /// Packs the remaining records for the commit's requests.
    pub(in crate::coordinator) fn attach_records(&mut self, anchor: &Key) {
        let Some(recording) = self.recording.as_deref_mut().filter(|recording| recording.records.len() > 0) else { return };
        let Recording { records, label, sent, .. } = recording;
        let (last, pieces) = records.pack(0..records.unstored_bytes(), self.attempt, Some(anchor));
        sent.extend(last.pieces.iter().cloned());
        records.advance(last);
        let entry = (anchor.clone(), label.clone().unwrap_or_default(), std::mem::take(&mut records.chunks));
        recording.attachment = Some(Attachment { pieces, entry: Some(entry) });
    }

    /// Adds its share of the records to a request of the commit.
    pub(in crate::coordinator) fn with_records(&self, request: Request) -> Request {
        let Some(all) = self.recording.as_ref().and_then(|recording| recording.attachment.as_ref()) else { return request };
        let pieces_of =
            |writes: &[Write]| all.pieces.iter().filter(|(id, _)| writes.iter().any(|write| write.key == id.0)).cloned().collect();
        let share = match &request {
            Request::Intents { writes, stage, .. } => {
                Attachment { pieces: pieces_of(writes), entry: stage.as_ref().and_then(|_| all.entry.clone()) }
            }
            Request::Stage { .. } | Request::CommitRecord { .. } => Attachment { pieces: Vec::new(), entry: all.entry.clone() },
            _ => all.clone(),
        };
        request.attach(Some(Box::new(share)))
    }

    /// Takes the position out of an answer to such a request.
    pub(in crate::coordinator) fn without_stamp(&mut self, response: Response) -> Response {
        let (&Response::Stamped { at, is_committed, position }, Some(recording)) = (&response, &mut self.recording) else {
            return response;
        };
        recording.stamped = Some((at, position));
        if is_committed { Response::Committed(at) } else { Response::Landed }
    }

    /// After the commit: returns a timestamp at or above its position, which the client's answer waits for (O2).
    pub(in crate::coordinator) fn finish_recording(&mut self, outcome: &Result<Timestamp, KvError>) -> Timestamp {
        let may_be_committed = matches!(outcome, Ok(_) | Err(KvError::Ambiguous(_)));
        match (self.recording.take_if(|recording| recording.attachment.take().is_some() && may_be_committed), outcome) {
            (Some(recording), Ok(at)) => match recording.stamped {
                Some((stamped_at, position)) if stamped_at == *at => position,
                _ => self.gateway.router.position_now(),
            },
            _ => Timestamp::ZERO,
        }
    }

    /// Removes the pieces of a transaction that has not committed them. With an attachment, its commit was interrupted and may have happened.
    pub(in crate::coordinator) fn discard_records(&mut self) {
        let Some(recording) = self.recording.take().filter(|recording| !recording.sent.is_empty() && recording.attachment.is_none()) else {
            return;
        };
        let (router, pieces) = (self.gateway.router.clone(), recording.sent);
        if tokio::runtime::Handle::try_current().is_ok() {
            self.gateway.router.tasks.spawn(async move {
                if let Err(error) = router.remove_pieces(pieces).await {
                    tracing::debug!(%error, "the change records of a failed transaction are left to expire");
                }
            });
        }
    }
}
