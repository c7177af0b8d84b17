//! Decides the intents in the stores of stopped nodes, for recovery from a lost majority. The stores may be of different moments.
//!
//! | the anchor's store has | the transaction |
//! |---|---|
//! | a final record | ended as the record says |
//! | no record, and a version of the attempt at the anchor | committed at that version's timestamp, and its record was deleted |
//! | neither, and the intent is older than [`ABANDONED_AFTER`] | aborted |
//! | anything else, or the anchor has no store | is undecided: it may have committed, at or above its intent |
//!
//! An early intent can be hours older than its commit. From cluster version 10 an absent or pending record bounds it by the closed timestamp of the
//! anchor (C12). That needs an anchor which is not so far ahead that it may have deleted the record again.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_storage::Span;
use meridian_storage::engine::{Batch, Engine, Reader, StorageError};
use meridian_storage::mvcc::{self, AttemptId, Intent};

use crate::record::{LARGE_RECORD_KEPT, Record, Status};

type Result<T> = std::result::Result<T, StorageError>;

/// A transaction that runs for so long has a record.
const ABANDONED_AFTER: Duration = Duration::from_secs(600);
const BATCH_VERSIONS: usize = 1024;
const BATCH_BYTES: usize = 4 << 20;

#[derive(Clone, Copy)]
enum Outcome {
    Committed(Timestamp),
    Aborted,
    /// If it has committed, then at or above this timestamp.
    Undecided(Timestamp),
}

/// The newest surviving copy of a key.
#[derive(Clone, Copy)]
pub struct Replica<'a> {
    store: &'a dyn Engine,
    closed: Option<Timestamp>,
}

impl<'a> Replica<'a> {
    /// `closed`: the closed timestamp of the key's range in that store, if the store is of cluster version 10 or later.
    pub fn new(store: &'a dyn Engine, closed: Option<Timestamp>) -> Self {
        Replica { store, closed }
    }
}

/// Writes the versions of the committed intents in `span` that are at or below `until`. Returns the timestamp, `until` at most, up to which the versions
/// of the span are then complete. The span's own closed timestamp must be `until` at least.
pub fn resolve_intents<'a>(
    store: &dyn Engine,
    span: &Span,
    until: Timestamp,
    replica_of: &dyn Fn(&[u8]) -> Option<Replica<'a>>,
) -> Result<Timestamp> {
    let (mut outcomes, mut complete) = (BTreeMap::<(AttemptId, bool), Outcome>::new(), until);
    let (mut batch, mut bytes) = (Batch::new(), 0);
    let mut resolve = |key: &[u8], intent: Intent| -> Result<()> {
        let kind = (intent.attempt, intent.head().is_early());
        let outcome = match outcomes.get(&kind) {
            Some(outcome) => *outcome,
            None => outcome_of(&intent, replica_of(&intent.anchor), until)?,
        };
        outcomes.insert(kind, outcome);
        match outcome {
            Outcome::Committed(at) if intent.head().commits_at(at) => {
                mvcc::put_version(&mut batch, key, at, intent.attempt, intent.value.as_deref());
                bytes += intent.value.as_ref().map_or(0, |value| value.len());
            }
            Outcome::Undecided(lowest) => complete = complete.min(lowest.max(intent.ts).prev()),
            Outcome::Committed(_) | Outcome::Aborted => {}
        }
        if batch.ops.len() >= BATCH_VERSIONS || bytes >= BATCH_BYTES {
            bytes = 0;
            store.apply(&std::mem::take(&mut batch))?;
        }
        Ok(())
    };
    let mut result = Ok(());
    mvcc::intents(store, span, &mut |key, intent| {
        if intent.ts <= until && !intent.head().is_lock_only() {
            result = resolve(key, intent);
        }
        result.is_ok()
    })?;
    result?;
    store.apply(&batch)?;
    Ok(complete)
}

fn outcome_of(intent: &Intent, anchor: Option<Replica<'_>>, until: Timestamp) -> Result<Outcome> {
    let Some(Replica { store, closed }) = anchor else { return Ok(Outcome::Undecided(Timestamp::ZERO)) };
    let closed = closed.filter(|_| intent.head().is_early());
    let above_closed = closed.filter(|closed| *closed < until.plus(LARGE_RECORD_KEPT / 2)).map_or(Timestamp::ZERO, Timestamp::next);
    if let Some(record) = mvcc::record(store, &intent.anchor, intent.attempt)? {
        let record = Record::decode(&record).map_err(StorageError::Corruption)?;
        return Ok(match record.status {
            Status::Committed { at } => Outcome::Committed(at),
            Status::Aborted => Outcome::Aborted,
            Status::Staging { at, .. } => Outcome::Undecided(at),
            Status::Pending => Outcome::Undecided(record.min_ts.max(above_closed)),
            Status::Validating => Outcome::Undecided(record.min_ts),
        });
    }
    Ok(match commit_at_anchor(store, intent)? {
        Some(at) => Outcome::Committed(at),
        None if closed.is_some() => Outcome::Undecided(above_closed),
        None if intent.ts.plus(ABANDONED_AFTER) < until => Outcome::Aborted,
        None => Outcome::Undecided(Timestamp::ZERO),
    })
}

/// The timestamp of the version that the intent's transaction has written at its anchor.
fn commit_at_anchor(store: &dyn Reader, intent: &Intent) -> Result<Option<Timestamp>> {
    // A late copy of a spilled intent can lie above its commit.
    let (mut at, oldest) = (Timestamp::MAX, intent.ts.minus(ABANDONED_AFTER));
    while let Some(version) = mvcc::get(store, &intent.anchor, at)?.filter(|version| version.ts > oldest) {
        if version.writer == intent.attempt {
            return Ok(Some(version.ts));
        }
        at = version.ts.prev();
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use meridian_storage::MemoryEngine;

    use super::*;

    const ATTEMPT: AttemptId = AttemptId(7);

    fn second(number: u64) -> Timestamp {
        Timestamp::ZERO.plus(Duration::from_secs(number))
    }

    /// Resolves one intent at `second(written)` up to `second(1000)`. Returns how far its span is complete, and the version that it became.
    fn resolve(written: u64, at_anchor: Option<&dyn Fn(&mut Batch)>) -> (Timestamp, Option<Timestamp>) {
        let (store, anchor_store, mut batch) = (MemoryEngine::new(), MemoryEngine::new(), Batch::new());
        let intent = Intent { attempt: ATTEMPT, anchor: Bytes::from("a"), ts: second(written), value: Some(Bytes::from("v")), portion: 0 };
        mvcc::put_intent(&mut batch, b"k", &intent);
        store.apply(&std::mem::take(&mut batch)).unwrap();
        at_anchor.inspect(|write| write(&mut batch));
        anchor_store.apply(&batch).unwrap();
        let complete =
            resolve_without_closed(&store, &Span::all(), second(1000), &|_| at_anchor.map(|_| &anchor_store as &dyn Engine)).unwrap();
        (complete, mvcc::get(&store, b"k", Timestamp::MAX).unwrap().map(|version| version.ts))
    }

    fn resolve_without_closed<'a>(
        store: &dyn Engine,
        span: &Span,
        until: Timestamp,
        store_of: &dyn Fn(&[u8]) -> Option<&'a dyn Engine>,
    ) -> Result<Timestamp> {
        resolve_intents(store, span, until, &|key| store_of(key).map(|store| Replica::new(store, None)))
    }

    #[test]
    fn an_intent_becomes_a_version_or_nothing_or_lowers_the_timestamp() {
        let with_record = |status: Status| {
            let record = Record { status, min_ts: second(992), heartbeat: Timestamp::ZERO }.encode();
            resolve(990, Some(&|batch| mvcc::put_record(batch, b"a", ATTEMPT, &record)))
        };
        assert_eq!(with_record(Status::Committed { at: second(995) }), (second(1000), Some(second(995))));
        assert_eq!(with_record(Status::Aborted), (second(1000), None));
        assert_eq!(with_record(Status::Pending), (second(992).prev(), None));
        assert_eq!(with_record(Status::Staging { at: second(994), keys: vec![] }), (second(994).prev(), None));

        let resolved_and_overwritten = |batch: &mut Batch| {
            mvcc::put_version(batch, b"a", second(995), ATTEMPT, None);
            mvcc::put_version(batch, b"a", second(997), AttemptId(8), None);
        };
        assert_eq!(resolve(990, Some(&resolved_and_overwritten)), (second(1000), Some(second(995))));
        assert_eq!(resolve(990, Some(&|_| {})), (second(990).prev(), None), "its record may be on its way");
        assert_eq!(resolve(100, Some(&|_| {})), (second(1000), None), "it is abandoned");
        assert_eq!(resolve(100, None), (second(100).prev(), None), "its anchor is lost");
        assert_eq!(resolve(1001, None), (second(1000), None));
    }

    /// How far a span with one intent from `second(100)` is complete, up to `second(1000)`, if its anchor is closed up to `closed`.
    fn complete_beside(portion: u32, status: Option<Status>, closed: u64) -> Timestamp {
        let (store, anchor_store, mut batch) = (MemoryEngine::new(), MemoryEngine::new(), Batch::new());
        let intent = Intent { attempt: ATTEMPT, anchor: Bytes::from("a"), ts: second(100), value: Some(Bytes::from("v")), portion };
        mvcc::put_intent(&mut batch, b"k", &intent);
        store.apply(&std::mem::take(&mut batch)).unwrap();
        if let Some(status) = status {
            mvcc::put_record(&mut batch, b"a", ATTEMPT, &Record { status, min_ts: second(200), heartbeat: Timestamp::ZERO }.encode());
        }
        anchor_store.apply(&batch).unwrap();
        resolve_intents(&store, &Span::all(), second(1000), &|_| Some(Replica::new(&anchor_store, Some(second(closed))))).unwrap()
    }

    #[test]
    fn the_closed_timestamp_of_its_anchor_bounds_an_open_large_transaction() {
        assert_eq!(complete_beside(1, None, 1010), second(1000));
        assert_eq!(complete_beside(1, Some(Status::Pending), 1010), second(1000));
        assert_eq!(complete_beside(1, None, 900), second(900), "the anchor's survivor is older");
        assert_eq!(complete_beside(1, None, 2000), second(100).prev(), "it is so much newer that it may have deleted the record");
        assert_eq!(complete_beside(1, Some(Status::Validating), 1010), second(200).prev(), "the timestamp is chosen");
        assert_eq!(complete_beside(0, Some(Status::Pending), 1010), second(200).prev(), "a staging record may still come");
    }
}
