//! Finds the key that halves a span by size, from the engine's estimates and without a scan.

use super::format;
use super::{Direction, read};
use crate::engine::{Engine, Result, Space};
use crate::key::{Key, Span, bucket_of, prefix_end};

/// The search compares this many bytes of keys. Keys that are the same up to there are not separated.
const KEY_BYTES: usize = 256;
/// The search ends when a half is off by less than one part in this many.
const TOLERANCE: u64 = 16;
/// A short split key leaves each side at least one part in this many.
const SMALLEST_SHARE: u64 = 8;

/// About how many bytes `span` takes, with its old versions and its intents.
pub fn stored_bytes(engine: &dyn Engine, span: &Span) -> Result<u64> {
    let (start, end) = format::engine_span(span);
    Ok(engine.approximate_size(Space::Data, &start, &end)? + engine.approximate_size(Space::Lock, &start, &end)?)
}

/// A key with stored keys of `span` on both sides, before which about half of its bytes lie. It cuts a bucket only if the span has nothing else.
/// `None`: the span has fewer than two keys.
pub fn split_key(engine: &dyn Engine, span: &Span) -> Result<Option<Key>> {
    let Some(key) = middle_key(engine, span)? else { return Ok(None) };
    let Some(bucket) = bucket_of(&key) else { return Ok(Some(key)) };
    let (start, end) = (Key::copy_from_slice(bucket), prefix_end(bucket));
    for (border, outside) in [(&start, Span::new(span.start.clone(), start.clone())), (&end, Span::new(end.clone(), span.end.clone()))] {
        if !outside.is_empty() && first_key(engine, &outside)?.is_some() {
            return Ok(Some(border.clone()));
        }
    }
    Ok(Some(key))
}

/// [`split_key`] for rows whose keys must stay private: the shortest prefix that leaves each side a fair share of the bytes. If only a whole key
/// does, any shorter one that has stored keys on both sides.
pub fn short_split_key(engine: &dyn Engine, span: &Span) -> Result<Option<Key>> {
    let (Some(key), Some(first)) = (split_key(engine, span)?, first_key(engine, span)?) else { return Ok(None) };
    let (total, mut uneven) = (stored_bytes(engine, span)?, None);
    let shortest = bucket_of(&key).map_or(1, <[u8]>::len);
    for candidate in (shortest..key.len().min(KEY_BYTES)).flat_map(|length| [key.slice(..length), prefix_end(&key[..length])]) {
        if candidate <= first || candidate >= span.end || first_key(engine, &Span::new(candidate.clone(), span.end.clone()))?.is_none() {
            continue;
        }
        let below = stored_bytes(engine, &Span::new(span.start.clone(), candidate.clone()))?;
        if below.min(total.saturating_sub(below)) >= total / SMALLEST_SHARE {
            return Ok(Some(candidate));
        }
        uneven = Some(candidate);
    }
    Ok(uneven.or(Some(key)))
}

/// A stored key of `span`, but not the first, before which about half of its bytes lie.
fn middle_key(engine: &dyn Engine, span: &Span) -> Result<Option<Key>> {
    let Some(first) = first_key(engine, span)? else { return Ok(None) };
    let half = stored_bytes(engine, span)? / 2;
    let (mut low, mut high) = (padded(&first), padded(&span.end));
    for _ in 0..KEY_BYTES * 8 {
        let middle = midpoint(&low, &high);
        let below = stored_bytes(engine, &Span::new(span.start.clone(), middle.clone()))?;
        if middle == low || below.abs_diff(half) <= half / TOLERANCE {
            low = middle;
            break;
        }
        *(if below < half { &mut low } else { &mut high }) = middle;
    }
    let second = Span::point(first).end;
    let significant = low.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let from = Key::copy_from_slice(&low[..significant]).max(second.clone());
    match first_key(engine, &Span::new(from, span.end.clone()))? {
        Some(key) => Ok(Some(key)),
        None => first_key(engine, &Span::new(second, span.end.clone())),
    }
}

fn padded(key: &[u8]) -> Vec<u8> {
    key.iter().copied().chain(std::iter::repeat(0)).take(KEY_BYTES).collect()
}

/// The mean of two big-endian numbers of the same length, rounded down.
fn midpoint(low: &[u8], high: &[u8]) -> Vec<u8> {
    let (mut sum, mut carry) = (vec![0; low.len()], 0);
    for (digit, (low, high)) in sum.iter_mut().zip(low.iter().zip(high)).rev() {
        let total = u16::from(*low) + u16::from(*high) + carry;
        (*digit, carry) = (total as u8, total >> 8);
    }
    for digit in &mut sum {
        let total = carry << 8 | u16::from(*digit);
        (*digit, carry) = ((total >> 1) as u8, total & 1);
    }
    sum
}

/// The first key of `span` that has a version or an intent.
fn first_key(engine: &dyn Engine, span: &Span) -> Result<Option<Key>> {
    let mut with_version = None;
    read::scan(engine, span, meridian_clock::Timestamp::MAX, Direction::Forward, &mut |key, _| {
        with_version = Some(Key::copy_from_slice(key));
        false
    })?;
    let before = Span::new(span.start.clone(), with_version.clone().unwrap_or_else(|| span.end.clone()));
    Ok(super::first_intent(engine, &before)?.map(|(key, _)| key).or(with_version))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use meridian_clock::Timestamp;

    use super::super::{AttemptId, SpillBatch, put_version};
    use super::*;
    use crate::engine::Batch;
    use crate::memory::MemoryEngine;

    fn key(n: u32) -> Key {
        [b"a long prefix that all keys share".as_slice(), &n.to_be_bytes()].concat().into()
    }

    fn assert_splits_near(batch: &Batch, expected: u32) {
        let engine = MemoryEngine::new();
        engine.apply(batch).unwrap();
        let found = split_key(&engine, &Span::all()).unwrap().unwrap();
        assert!(key(expected - 40) <= found && found <= key(expected + 40), "{found:?}");
    }

    #[test]
    fn intents_count() {
        let mut intents = SpillBatch::new(AttemptId(1), &Bytes::new(), 0);
        (0..1000).for_each(|n| intents.put_intent(&key(n), Timestamp::from_raw(5), 1, 3, false, Some(None)));
        assert_splits_near(&intents.finish(), 500);
    }

    #[test]
    fn old_versions_count() {
        let mut batch = Batch::new();
        for n in 0..1000 {
            // The first 100 keys have half of all versions.
            (1..=if n < 100 { 9 } else { 1 }).for_each(|ts| put_version(&mut batch, &key(n), Timestamp::from_raw(ts), AttemptId(1), None));
        }
        assert_splits_near(&batch, 110);
    }

    #[test]
    fn a_short_split_key_holds_no_value() {
        let (engine, mut batch) = (MemoryEngine::new(), Batch::new());
        for n in 0..1000u32 {
            let key = format!("table/{:03}-{n}@clinic.example", n * 37 % 1000);
            put_version(&mut batch, key.as_bytes(), Timestamp::from_raw(1), AttemptId(1), None);
        }
        engine.apply(&batch).unwrap();
        let found = short_split_key(&engine, &Span::all()).unwrap().unwrap();
        assert!(["table/4", "table/5"].iter().any(|expected| found == expected.as_bytes()), "{found:?}");
    }

    #[test]
    fn one_key_is_not_split() {
        let (engine, mut batch) = (MemoryEngine::new(), Batch::new());
        (1..100).for_each(|ts| put_version(&mut batch, &key(1), Timestamp::from_raw(ts), AttemptId(1), None));
        engine.apply(&batch).unwrap();
        assert_eq!(split_key(&engine, &Span::all()).unwrap(), None);
    }
}
