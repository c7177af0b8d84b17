//! Stores, reads and removes the pieces of recorded changes.
//!
//! A piece never changes, and counts only if a committed entry names it. So it needs neither an intent nor a latch. The change log removes the pieces
//! that it has, and a gateway those of a failed transaction. What a crash leaves behind expires by the time at the start of its value,
//! once that is older than the whole change log.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Timestamp, heavy};
use meridian_storage::mvcc::change_log::Kind;
use meridian_storage::{Batch, Key, Span, StorageError};

use crate::api::change_log::PieceId;
use crate::leaseholder::range::{After, Blocked, RangeState};
use crate::leaseholder::write::{Evaluated, Outcome};
use crate::leaseholder::{Leaseholders, refusal, span_of};
use crate::request::{Header, Refusal, Response};

const TIME_BYTES: usize = size_of::<u64>();
/// How often a node looks for expired pieces.
const EXPIRE_EVERY: Duration = Duration::from_secs(6 * 3600);
/// Beside the retention, this time covers the run of a piece's transaction.
const EXPIRY_MARGIN: Duration = Duration::from_secs(3 * 24 * 3600);
/// Expired pieces that one proposal removes.
const EXPIRED_MAX: usize = 4096;

/// A stored piece is its time, and an LZ4 block with its length in front.
fn decode_piece(stored: &[u8]) -> Result<Bytes, StorageError> {
    let bytes = lz4_flex::block::decompress_size_prepended(stored.get(TIME_BYTES..).unwrap_or_default());
    bytes.map(Bytes::from).map_err(|error| StorageError::Corruption(format!("change record: {error}")))
}

impl Leaseholders {
    /// See `ChangeStore::retention`.
    pub(crate) fn change_retention(&self) -> Duration {
        self.gc_ttl.get().max(self.snapshot_age_max.get()).copied().unwrap_or_default()
    }

    /// See `ChangeStore::note_oldest_position`.
    pub(crate) fn note_oldest_position(&self, position: Timestamp) {
        self.oldest_position.store(position.as_raw(), Ordering::Relaxed);
    }

    pub(in crate::leaseholder) fn put_piece(&self, batch: &mut Batch, (key, attempt, number): &PieceId, bytes: &[u8]) {
        let (time, block) = (self.clock.now().latest.as_raw().to_be_bytes(), lz4_flex::block::compress_prepend_size(bytes));
        Kind::Piece.put(batch, (key, *attempt, *number), &[&time[..], &block].concat());
    }

    pub(in crate::leaseholder) fn try_write_pieces(
        &self,
        state: &Arc<RangeState>,
        pieces: &[(PieceId, Option<Bytes>)],
    ) -> Result<Outcome, Blocked> {
        let (lease, latches, mut batch) = (state.lease_at(Timestamp::ZERO)?, self.latch_keys(state, [])?, Batch::new());
        for (id @ (key, attempt, number), bytes) in pieces {
            state.admit(&state.lock(), key)?;
            match bytes {
                Some(bytes) => self.put_piece(&mut batch, id, bytes),
                None => Kind::Piece.delete(&mut batch, (key, *attempt, *number)),
            }
        }
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after: After::default(), response: Response::Done })))
    }

    pub(in crate::leaseholder) async fn read_pieces(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        pieces: &[PieceId],
    ) -> Result<Response, Refusal> {
        let read = || {
            state.lease_at(self.clock.now().latest)?;
            let mut found = Vec::with_capacity(pieces.len());
            for id @ (key, attempt, number) in pieces {
                state.admit(&state.lock(), key)?;
                if let Some(stored) = Kind::Piece.get(self.reader(), (key, *attempt, *number))? {
                    found.push((id.clone(), decode_piece(&stored)?));
                }
            }
            Ok(Response::Pieces(found))
        };
        let _stay = heavy::stay().await;
        self.read_loop(state, header, None, &read).await
    }

    /// Never returns.
    pub(crate) async fn expire_pieces(self: Arc<Self>) {
        loop {
            tokio::time::sleep(EXPIRE_EVERY).await;
            let oldest = Timestamp::from_raw(self.oldest_position.load(Ordering::Relaxed)).min(self.clock.now().earliest);
            let horizon = oldest.minus(self.change_retention().saturating_add(EXPIRY_MARGIN));
            let _stay = heavy::stay().await;
            for state in self.all() {
                if let Err(error) = self.expire_pieces_of(&state, horizon).await {
                    tracing::debug!(range = %state.id, ?error, "expired change records are removed later");
                }
            }
        }
    }

    async fn expire_pieces_of(&self, state: &Arc<RangeState>, horizon: Timestamp) -> Result<(), Refusal> {
        let mut start = span_of(state).start;
        loop {
            let (lease, mut batch) = (state.lease_at(Timestamp::ZERO).map_err(refusal)?, Batch::new());
            let Some(span) = span_of(state).intersect(&Span::new(start.clone(), Span::all().end)) else { return Ok(()) };
            Kind::Piece.scan(self.unpaced_reader(), &span, &mut |address, bytes| {
                if bytes.first_chunk().is_some_and(|time| u64::from_be_bytes(*time) < horizon.as_raw()) {
                    Kind::Piece.delete(&mut batch, address);
                    start = Key::copy_from_slice(address.0);
                }
                Ok(batch.ops.len() < EXPIRED_MAX)
            })?;
            if batch.is_empty() {
                return Ok(());
            }
            self.propose_plain(state, lease, batch).await?;
        }
    }
}
