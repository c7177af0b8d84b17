//! Versions, intents and transaction records, as bytes in [`Space::Data`] and [`Space::Lock`].
//!
//! A version lives at `key ‖ inverted timestamp` in `Data`, newest first. At most one intent a key lives beside it in `Lock`,
//! so a scan over committed data never steps over one. A transaction record lives in `Lock` at its anchor key, so it moves
//! with the range of the anchor when that splits.
//!
//! Every version carries the id of the attempt that wrote it: a replayed request recognises its own work by id, never by
//! comparing values (C8).
//!
//! `format` says how all this looks on disk, `read` how it is found, `collect` how old versions go, `cut` where a span
//! is cut so that several can read it. `intent_cursor` walks over intents, `spill` has those of running transactions, and `split_key` halves a range.
//! `export` reads versions for backups. `changed_keys` tells collection where to look, as `key_prefixes`.
//! [`change_log`] has what transactions record for change streams.

pub mod change_log;
mod changed_keys;
mod collect;
mod cut;
mod export;
mod format;
mod intent_cursor;
mod key_prefixes;
mod read;
mod spill;
mod split_key;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::LazyLock;

use bytes::Bytes;
use meridian_clock::Timestamp;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::engine::{Batch, BatchOp, Reader, Result, Space};
use crate::key::{INDEX_PREFIX_BYTES, Key, Span, TABLE_PREFIX};
use format::KeyBuf;

pub use changed_keys::ChangedKeys;
pub use collect::{
    Checksum, CollectLimits, Collected, checksum, checksum_state, collect, collect_and_note, collect_keys, collect_until_due,
    collection_horizon,
};
pub use cut::cuts;
pub use export::{Export, ExportPage, ExportedVersion, Selection, WrittenVersions, unpack_versions};
pub use format::{engine_bound, engine_span};
pub use intent_cursor::{IntentReading, find_intent, scan_with_intents};
pub use key_prefixes::KeyPrefixes;
pub use spill::{IntentHead, SequencedIntent, SpillBatch};
pub use split_key::{short_split_key, split_key, stored_bytes};

/// The id of one attempt of a transaction; a restart takes a new one (C1). Unique in the cluster for ever.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct AttemptId(pub u128);

impl fmt::Debug for AttemptId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// One committed version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// Commit timestamp; unique among the versions of a key.
    pub ts: Timestamp,
    /// The attempt that wrote it.
    pub writer: AttemptId,
    /// The value; `None` is a tombstone.
    pub value: Option<Bytes>,
}

/// A provisional version whose fate the record at `anchor` decides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// The attempt that wrote it.
    pub attempt: AttemptId,
    /// Where the transaction's record lives or will live.
    pub anchor: Key,
    /// Provisional commit timestamp.
    pub ts: Timestamp,
    /// The provisional value; `None` deletes.
    pub value: Option<Bytes>,
    /// Which request of the attempt laid it: 0 at the commit, else the number of the early portion. Tells a replay from a second row of the
    /// same key (C8: by id, never by comparing values). A spilled intent has flags here: see [`IntentHead`].
    pub portion: u32,
}

/// Which way a scan goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// Ascending keys.
    Forward,
    /// Descending keys.
    Reverse,
}

/// A version that borrows from the engine.
#[derive(Clone, Copy, Debug)]
pub struct VersionRef<'a> {
    /// Commit timestamp.
    pub ts: Timestamp,
    /// The attempt that wrote it.
    pub writer: AttemptId,
    /// The value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
}

/// The newest version of `key` at or below `at`, tombstones included.
pub fn get(reader: &dyn Reader, key: &[u8], at: Timestamp) -> Result<Option<Version>> {
    read::get(reader, key, at)
}

/// [`get`] of many keys, in their order.
pub fn get_many<'k>(reader: &dyn Reader, keys: impl Iterator<Item = &'k [u8]>, at: Timestamp) -> Result<Vec<Option<Version>>> {
    read::get_many(reader, keys, at)
}

/// The newest version of every key of `span` at or below `at`, tombstones included (T3 counts them), in `direction`, until
/// `visit` answers `false`.
pub fn scan(
    reader: &dyn Reader,
    span: &Span,
    at: Timestamp,
    direction: Direction,
    visit: &mut dyn FnMut(&[u8], VersionRef<'_>) -> bool,
) -> Result<()> {
    read::scan(reader, span, at, direction, visit)
}

/// The timestamp of the newest version of any key in `span`, if it lies above `above`: "did anything land here since?".
pub fn newest_above(reader: &dyn Reader, span: &Span, above: Timestamp) -> Result<Option<Timestamp>> {
    read::newest_above(reader, span, above)
}

/// The bounds in [`Space::Data`] of the index that a key of that space belongs to.
pub fn index_bounds(engine_key: &[u8]) -> Result<(Bytes, Bytes)> {
    let (length, _) = format::split_data_key(engine_key)?;
    let mut unescaped = Vec::new();
    let key = format::user_key(&engine_key[..length], &mut unescaped)?;
    Ok(engine_span(&Span::prefix(Key::copy_from_slice(&key[..key.len().min(INDEX_PREFIX_BYTES)]))))
}

/// Where a batch puts versions with one timestamp, as the engine's keys begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written<'b> {
    /// The least key.
    pub first: &'b [u8],
    /// The greatest.
    pub last: &'b [u8],
    /// Their timestamp.
    pub ts: Timestamp,
}

/// The engine keys of the versions that a batch puts.
fn version_keys(batch: &Batch) -> impl Iterator<Item = &Bytes> {
    batch.ops.iter().filter_map(|op| match op {
        BatchOp::Put { space: Space::Data, key, .. } if change_log::without_prefix(key).is_none() => Some(key),
        _ => None,
    })
}

/// The versions that a batch puts, those of one index together.
pub fn written(batch: &Batch) -> Result<SmallVec<[Written<'_>; 4]>> {
    let mut all: SmallVec<[Written<'_>; 4]> = SmallVec::new();
    for key in version_keys(batch) {
        let (n, ts) = format::split_data_key(key)?;
        let key = &key[..n];
        match all.last_mut() {
            Some(of) if of.ts == ts && of.first.iter().zip(key).take(INDEX_PREFIX_BYTES).all(|(a, b)| a == b) => {
                (of.first, of.last) = (of.first.min(key), of.last.max(key));
            }
            _ => all.push(Written { first: key, last: key, ts }),
        }
    }
    Ok(all)
}

/// Whether a batch only ends or removes what was begun before. A full disk lets that in, or nothing would ever bring space back.
pub fn settles(batch: &Batch) -> bool {
    match &batch.ops[..] {
        [BatchOp::Put { space: Space::Lock, key, .. }] => matches!(format::split_lock_key(key), Ok((_, format::LockKey::Record(_)))),
        ops => ops.iter().any(|op| !matches!(op, BatchOp::Put { .. })),
    }
}

/// Whether a batch writes only below the keys of users' tables: range addresses, cluster state, the catalog (storage id 0) and sequences (storage id 1).
pub fn is_metadata(batch: &Batch) -> bool {
    static TABLES_START: LazyLock<Bytes> = LazyLock::new(|| engine_bound(&[TABLE_PREFIX, 0, 0, 0, 2]));
    batch.ops.iter().all(|op| match op {
        BatchOp::Put { key, .. } => change_log::without_prefix(key).unwrap_or(key) < &TABLES_START[..],
        BatchOp::Delete { .. } | BatchOp::DeleteRange { .. } => true,
    })
}

/// Adds a committed version to `batch`.
pub fn put_version(batch: &mut Batch, key: &[u8], ts: Timestamp, writer: AttemptId, value: Option<&[u8]>) {
    debug_assert!(ts != Timestamp::ZERO && ts != Timestamp::MAX, "a version needs a real timestamp");
    batch.put(Space::Data, format::data_key(key, ts).into_vec(), format::encode_version(writer, value));
}

/// The intent on `key`, if there is one.
pub fn intent(reader: &dyn Reader, key: &[u8]) -> Result<Option<Intent>> {
    let engine_key = format::intent_key(key);
    reader.get(Space::Lock, &engine_key)?.map(|stored| format::decode_intent(&stored, &engine_key)).transpose()
}

/// The intents in `span`, ascending, until `visit` answers `false`.
pub fn intents(reader: &dyn Reader, span: &Span, visit: &mut dyn FnMut(&[u8], Intent) -> bool) -> Result<()> {
    SequencedIntent::scan(reader, span, Direction::Forward, &mut |key, found| Ok(visit(key, found.intent)))
}

/// Whether a stored value of the data or lock space is as it was written. What copies values without looking into them asks before it passes
/// them on, or the damage of one replica would become that of the next.
pub fn verify(engine_key: &[u8], stored: &[u8]) -> Result<()> {
    format::open(stored, engine_key).map(|_| ())
}

/// Whether nothing at all is stored in `span`: no version, no tombstone, no intent, no record.
pub fn is_untouched(reader: &dyn Reader, span: &Span) -> Result<bool> {
    Ok(is_empty(reader, Space::Lock, span)? && is_unwritten(reader, span)?)
}

/// Whether no version is stored in `span`.
pub fn is_unwritten(reader: &dyn Reader, span: &Span) -> Result<bool> {
    is_empty(reader, Space::Data, span)
}

fn is_empty(reader: &dyn Reader, space: Space, span: &Span) -> Result<bool> {
    let (lower, upper) = format::engine_span(span);
    let mut cursor = reader.cursor(space, &lower, &upper)?;
    cursor.seek_to_first();
    if cursor.valid() {
        return Ok(false);
    }
    cursor.status().map(|()| true)
}

/// A portion of the intents and records in some span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockPortion {
    /// The stretch that they take up.
    pub span: Span,
    /// Whether there are more behind it.
    pub more: bool,
    /// The keys with intents. Empty if some are of a bulk load, which fills the stretch.
    pub keys: Vec<Key>,
}

/// A portion of the intents and records in `span`, of at most so many entries and about so many bytes, but at least one key. `None`: there are none.
pub fn lock_portion(reader: &dyn Reader, span: &Span, entries: usize, bytes: usize) -> Result<Option<LockPortion>> {
    let (lower, upper) = format::engine_span(span);
    let mut cursor = reader.cursor(Space::Lock, &lower, &upper)?;
    let (mut count, mut size, mut more) = (0, 0, false);
    let (mut keys, mut loaded, mut unescaped) = (Vec::new(), false, Vec::new());
    let (mut first, mut last) = (KeyBuf::new(), KeyBuf::new());
    cursor.seek_to_first();
    while cursor.valid() {
        let (n, of) = format::split_lock_key(cursor.key())?;
        let prefix = &cursor.key()[..n];
        if *prefix != last[..] {
            if count >= entries || size >= bytes {
                more = true;
                break;
            }
            last.clear();
            last.extend_from_slice(prefix);
        }
        if count == 0 {
            first.extend_from_slice(prefix);
        }
        if matches!(of, format::LockKey::Intent) && !loaded {
            loaded = format::decode_intent_ref(cursor.value(), cursor.key())?.portion != 0;
            keys.push(Key::copy_from_slice(format::user_key(prefix, &mut unescaped)?));
        }
        count += 1;
        size += cursor.key().len() + cursor.value().len();
        cursor.next();
    }
    cursor.status()?;
    if count == 0 {
        return Ok(None);
    }
    if loaded {
        keys.clear();
    }
    let key = |prefix: &[u8]| format::user_key(prefix, &mut Vec::new()).map(Key::copy_from_slice);
    Ok(Some(LockPortion { span: Span { start: key(&first)?, end: Span::point(key(&last)?).end }, more, keys }))
}

/// Adds to `batch` what resolves the intents of `target` in `span`: versions at `at`, or nothing if it aborted. Intents and records of others stay.
/// Answers how many there were. If nothing else is stored among them they go with a single range deletion, which costs later scans nothing.
pub fn resolve_span(reader: &dyn Reader, batch: &mut Batch, span: &Span, target: AttemptId, at: Option<Timestamp>) -> Result<usize> {
    let (lower, upper) = format::engine_span(span);
    let mut cursor = reader.cursor(Space::Lock, &lower, &upper)?;
    let (mut versions, mut found, mut long_histories) = (Packed::default(), Packed::default(), Vec::new());
    // `history`: entries of the present key's history so far, if its intent is the target's.
    let (mut count, mut alone, mut history) = (0, true, None);
    cursor.seek_to_first();
    while let Some((key, value)) = cursor.entry() {
        match (format::split_lock_key(key)?, &mut history) {
            ((n, format::LockKey::Intent), _) => {
                let intent = format::decode_intent_ref(value, key)?;
                history = (intent.attempt == target).then_some(0);
                alone &= intent.attempt == target;
                if intent.attempt == target {
                    if let Some(at) = at.filter(|at| intent.head().commits_at(*at)) {
                        // Both spaces begin their keys alike.
                        let version = versions.next();
                        version.extend_from_slice(&key[..n]);
                        format::push_ts(version, at);
                        format::push_version(versions.next(), target, intent.value);
                    }
                    found.next().extend_from_slice(key);
                    count += 1;
                }
            }
            ((_, format::LockKey::History), Some(entries)) if *entries < RANGE_DELETION_FROM => {
                *entries += 1;
                found.next().extend_from_slice(key);
            }
            ((n, format::LockKey::History), Some(_)) => {
                let (first, behind) = format::history_bounds(KeyBuf::from_slice(&key[..n]));
                cursor.seek(&behind);
                long_histories.push((first, behind));
                continue;
            }
            _ => alone = false,
        }
        cursor.next();
    }
    cursor.status()?;
    versions.put_all(batch, Space::Data);
    if alone && count > RANGE_DELETION_FROM {
        batch.delete_range(Space::Lock, lower, upper);
    } else {
        found.into_pieces().for_each(|key| batch.delete(Space::Lock, key));
        long_histories.into_iter().for_each(|(first, behind)| batch.delete_range(Space::Lock, first.into_vec(), behind.into_vec()));
    }
    Ok(count)
}

/// Keys and values in one piece of memory: of a load there are too many for an allocation each.
#[derive(Default)]
struct Packed {
    bytes: Vec<u8>,
    /// Where each piece begins.
    starts: Vec<usize>,
}

impl Packed {
    fn for_entries(entries: usize) -> Self {
        Packed { bytes: Vec::with_capacity(ENTRY_BYTES * entries), starts: Vec::with_capacity(2 * entries) }
    }

    /// What is appended from here on is the next piece.
    fn next(&mut self) -> &mut Vec<u8> {
        self.starts.push(self.bytes.len());
        &mut self.bytes
    }

    fn into_pieces(mut self) -> impl Iterator<Item = Bytes> {
        self.starts.push(self.bytes.len());
        let (bytes, starts) = (Bytes::from(self.bytes), self.starts);
        (1..starts.len()).map(move |n| bytes.slice(starts[n - 1]..starts[n]))
    }

    /// Puts pairs of pieces.
    fn put_all(self, batch: &mut Batch, space: Space) {
        batch.ops.reserve(self.starts.len() / 2);
        let mut pieces = self.into_pieces();
        while let (Some(key), Some(value)) = (pieces.next(), pieces.next()) {
            batch.put(space, key, value);
        }
    }
}

/// About what an entry of a load takes.
const ENTRY_BYTES: usize = 128;

/// Intents from which on a range deletion is cheaper than so many single ones.
const RANGE_DELETION_FROM: usize = 64;

/// Adds an intent to `batch`, in place of the one that is there.
pub fn put_intent(batch: &mut Batch, key: &[u8], intent: &Intent) {
    batch.put(Space::Lock, format::intent_key(key).into_vec(), format::encode_intent(intent));
}

/// Adds intents to `batch` that differ from `like` in key and value only.
pub fn put_intents<'a>(batch: &mut Batch, like: &Intent, rows: impl ExactSizeIterator<Item = (&'a [u8], Option<&'a Bytes>)>) {
    let (mut packed, shared) = (Packed::for_entries(rows.len()), format::encode_shared(like));
    for (key, value) in rows {
        format::push_intent_key(packed.next(), key);
        format::push_intent(packed.next(), &shared, value, like.portion);
    }
    packed.put_all(batch, Space::Lock);
}

/// Adds committed versions to `batch` that all have one timestamp and writer.
pub fn put_versions<'a>(
    batch: &mut Batch,
    ts: Timestamp,
    writer: AttemptId,
    rows: impl ExactSizeIterator<Item = (&'a [u8], Option<&'a Bytes>)>,
) {
    debug_assert!(ts != Timestamp::ZERO && ts != Timestamp::MAX, "a version needs a real timestamp");
    let mut packed = Packed::for_entries(rows.len());
    for (key, value) in rows {
        let engine_key = packed.next();
        format::push_key_prefix(engine_key, key);
        format::push_ts(engine_key, ts);
        format::push_version(packed.next(), writer, value.map(|value| &value[..]));
    }
    packed.put_all(batch, Space::Data);
}

/// The first intent in `span`.
pub fn first_intent(reader: &dyn Reader, span: &Span) -> Result<Option<(Key, Intent)>> {
    let mut first = None;
    intents(reader, span, &mut |key, intent| {
        first = Some((Key::copy_from_slice(key), intent));
        false
    })?;
    Ok(first)
}

/// Adds the removal of every version in `span` to `batch`, whatever its age. Intents and records stay.
pub fn clear(batch: &mut Batch, span: &Span) {
    let (start, end) = engine_span(span);
    batch.delete_range(Space::Data, start, end);
}

/// Adds the removal of the intent on `key` to `batch`. A spilled intent needs [`resolve_span`], which removes its history too.
pub fn delete_intent(batch: &mut Batch, key: &[u8]) {
    batch.delete(Space::Lock, format::intent_key(key).into_vec());
}

/// The bytes of the transaction record of `attempt` at `anchor`.
pub fn record(reader: &dyn Reader, anchor: &[u8], attempt: AttemptId) -> Result<Option<Bytes>> {
    let engine_key = format::record_key(anchor, attempt);
    reader.get(Space::Lock, &engine_key)?.map(|stored| format::decode_record(&stored, &engine_key)).transpose()
}

/// The transaction records anchored in `span`, ascending by anchor and attempt, until `visit` answers `false`: for the sweep of abandoned ones.
pub fn records(reader: &dyn Reader, span: &Span, visit: &mut dyn FnMut(&[u8], AttemptId, Bytes) -> bool) -> Result<()> {
    if span.is_empty() {
        return Ok(());
    }
    let (lower, upper) = format::engine_span(span);
    let mut cursor = reader.cursor(Space::Lock, &lower, &upper)?;
    let mut unescaped = Vec::new();
    cursor.seek_to_first();
    while cursor.valid() {
        if let (n, format::LockKey::Record(attempt)) = format::split_lock_key(cursor.key())? {
            let record = format::decode_record(&Bytes::copy_from_slice(cursor.value()), cursor.key())?;
            if !visit(format::user_key(&cursor.key()[..n], &mut unescaped)?, attempt, record) {
                return Ok(());
            }
        }
        cursor.next();
    }
    cursor.status()
}

/// Adds a transaction record to `batch`.
pub fn put_record(batch: &mut Batch, anchor: &[u8], attempt: AttemptId, record: &[u8]) {
    batch.put(Space::Lock, format::record_key(anchor, attempt).into_vec(), format::encode_record(record));
}

/// Adds the removal of a transaction record to `batch`.
pub fn delete_record(batch: &mut Batch, anchor: &[u8], attempt: AttemptId) {
    batch.delete(Space::Lock, format::record_key(anchor, attempt).into_vec());
}
