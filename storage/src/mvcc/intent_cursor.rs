//! Walks over intents, and scans that read intents as versions.

use std::cmp::Ordering;

use meridian_clock::Timestamp;

use super::format::{self, KeyBuf, LockKey};
use super::{AttemptId, Direction, Intent, IntentHead, VersionRef, read};
use crate::engine::{Cursor, Reader, Result, Space};
use crate::key::{Key, Span};

/// After stepping over this many earlier values of one key, the cursor seeks.
const STEPS_BEFORE_SEEK: usize = 6;

/// A cursor over the intents of a span. It leaves out records and earlier values.
pub(super) struct IntentCursor<'a> {
    cursor: Box<dyn Cursor + 'a>,
    direction: Direction,
    /// The user's key of the present intent. It means nothing at the end.
    key: Vec<u8>,
    unescaped: Vec<u8>,
}

impl<'a> IntentCursor<'a> {
    /// Stands on the first intent in `direction`.
    pub fn new(reader: &'a dyn Reader, span: &Span, direction: Direction) -> Result<Self> {
        let (lower, upper) = format::engine_span(span);
        let mut cursor = reader.cursor(Space::Lock, &lower, &upper)?;
        match direction {
            Direction::Forward => cursor.seek_to_first(),
            Direction::Reverse => cursor.seek_to_last(),
        }
        let mut intents = IntentCursor { cursor, direction, key: Vec::new(), unescaped: Vec::new() };
        intents.skip_to_intent()?;
        Ok(intents)
    }

    /// The user's key, the engine's key and the stored value. `None` at the end.
    pub fn entry(&self) -> Option<(&[u8], &[u8], &[u8])> {
        self.cursor.entry().map(|(engine_key, stored)| (&self.key[..], engine_key, stored))
    }

    /// Moves to the next intent.
    pub fn advance(&mut self) -> Result<()> {
        self.step();
        self.skip_to_intent()
    }

    fn step(&mut self) {
        match self.direction {
            Direction::Forward => self.cursor.next(),
            Direction::Reverse => self.cursor.prev(),
        }
    }

    fn skip_to_intent(&mut self) -> Result<()> {
        let mut steps = 0;
        while let Some((engine_key, _)) = self.cursor.entry() {
            match format::split_lock_key(engine_key)? {
                (n, LockKey::Intent) => {
                    self.key.clear();
                    self.key.extend_from_slice(format::user_key(&engine_key[..n], &mut self.unescaped)?);
                    return Ok(());
                }
                (n, LockKey::History) if steps >= STEPS_BEFORE_SEEK => {
                    let (first, behind) = format::history_bounds(KeyBuf::from_slice(&engine_key[..n]));
                    match self.direction {
                        Direction::Forward => self.cursor.seek(&behind),
                        Direction::Reverse => self.cursor.seek_for_prev(&first),
                    }
                    steps = 0;
                }
                _ => {
                    self.step();
                    steps += 1;
                }
            }
        }
        self.cursor.status()
    }
}

/// The first intent of `span` in `direction` that is `wanted`. Nothing is allocated for the others.
pub fn find_intent(
    reader: &dyn Reader,
    span: &Span,
    direction: Direction,
    wanted: &mut dyn FnMut(IntentHead) -> bool,
) -> Result<Option<(Key, Intent)>> {
    if span.is_empty() {
        return Ok(None);
    }
    let mut intents = IntentCursor::new(reader, span, direction)?;
    while let Some((key, engine_key, stored)) = intents.entry() {
        if wanted(format::decode_intent_ref(stored, engine_key)?.head()) {
            return Ok(Some((Key::copy_from_slice(key), format::decode_intent(stored, engine_key)?)));
        }
        intents.advance()?;
    }
    Ok(None)
}

/// What a scan does with an intent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IntentReading {
    /// It reads the version below the intent.
    Ignore,
    /// It reads the intent as a version with this timestamp.
    Committed(Timestamp),
    /// It ends before the intent's key.
    Stop,
}

/// Stands for a key that has nothing but an ignored intent, so that the caller can count the work.
const NO_VERSION: VersionRef<'static> = VersionRef { ts: Timestamp::ZERO, writer: AttemptId(0), value: None };

/// [`super::scan`] with the intents laid over the versions, as `decide` says. Returns the intent at which it has stopped.
///
/// A key with only an ignored intent is visited as a tombstone of timestamp zero.
pub fn scan_with_intents(
    reader: &dyn Reader,
    span: &Span,
    at: Timestamp,
    direction: Direction,
    decide: &dyn Fn(IntentHead) -> IntentReading,
    visit: &mut dyn FnMut(&[u8], VersionRef<'_>) -> bool,
) -> Result<Option<(Key, Intent)>> {
    if span.is_empty() {
        return Ok(None);
    }
    // The cursor of intents opens first. So an intent that is resolved meanwhile is seen at least once.
    let mut merge = Merge { intents: IntentCursor::new(reader, span, direction)?, decide, visit, stopped_at: None };
    let mut goes_on = Ok(true);
    read::scan(reader, span, at, direction, &mut |key, version| {
        goes_on = merge.up_to(Some((key, version)));
        matches!(goes_on, Ok(true))
    })?;
    if goes_on? {
        merge.up_to(None)?;
    }
    Ok(merge.stopped_at)
}

struct Merge<'a, 'f> {
    intents: IntentCursor<'a>,
    decide: &'f dyn Fn(IntentHead) -> IntentReading,
    visit: &'f mut dyn FnMut(&[u8], VersionRef<'_>) -> bool,
    stopped_at: Option<(Key, Intent)>,
}

impl Merge<'_, '_> {
    /// Visits the intents before the key of `stored` and then that key; without it, all that are left. Returns whether the scan goes on.
    fn up_to(&mut self, stored: Option<(&[u8], VersionRef<'_>)>) -> Result<bool> {
        while let Some((key, engine_key, bytes)) = self.intents.entry() {
            let order = match (stored, self.intents.direction) {
                (None, _) => Ordering::Less,
                (Some((other, _)), Direction::Forward) => key.cmp(other),
                (Some((other, _)), Direction::Reverse) => other.cmp(key),
            };
            if order.is_gt() {
                break;
            }
            let intent = format::decode_intent_ref(bytes, engine_key)?;
            let version = match (self.decide)(intent.head()) {
                IntentReading::Committed(ts) => VersionRef { ts, writer: intent.attempt, value: intent.value },
                IntentReading::Ignore => stored.filter(|_| order.is_eq()).map_or(NO_VERSION, |(_, version)| version),
                IntentReading::Stop => {
                    self.stopped_at = Some((Key::copy_from_slice(key), format::decode_intent(bytes, engine_key)?));
                    return Ok(false);
                }
            };
            if !(self.visit)(key, version) {
                return Ok(false);
            }
            self.intents.advance()?;
            if order.is_eq() {
                return Ok(true);
            }
        }
        Ok(stored.is_none_or(|(key, version)| (self.visit)(key, version)))
    }
}
