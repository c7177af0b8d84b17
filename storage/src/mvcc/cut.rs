//! Cuts a span into parts of about the same size, so that several tasks can read it at the same time.
//!
//! Keys between the first and the last one of the span are taken for numbers: eight bytes after what the two have in common. A binary search finds the
//! number up to which the wanted share of the bytes on disk lies. That is exact enough for keys of any distribution, needs no statistics, and reads two
//! keys. A poor cut costs balance, never rows: parts are spans like any others.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Direction;
use super::format;
use crate::engine::{Engine, Result, Space};
use crate::key::{Key, Span};

/// Halvings of the search: the error is then a millionth of the number range, or what the engine's estimate is good for.
const HALVINGS: usize = 20;
/// The search ends when it is off by one in so many of the bytes of a part. Where keys are even, its first guess is.
const NEAR: u64 = 16;

/// Cached estimates of the bytes below key numbers. An estimate of the engine is expensive, so each search begins with those of the searches before it.
struct Sizes<F> {
    known: BTreeMap<u64, u64>,
    bytes_below: F,
}

impl<F: Fn(u64) -> Result<u64>> Sizes<F> {
    /// A number with `wanted` bytes below it, within `tolerance` bytes; or else within `precision` of the number that would have them.
    fn search(&mut self, wanted: u64, tolerance: u64, guess: u64, precision: u64) -> Result<u64> {
        let mut above = self.known.iter().find(|(_, bytes)| **bytes >= wanted).map_or(guess, |(n, _)| *n);
        let mut below = self.known.range(..above).next_back().map_or(above, |(n, _)| *n);
        let mut n = if below < guess && guess < above { guess } else { below.midpoint(above) };
        while above - below > precision.max(1) {
            let bytes = (self.bytes_below)(n)?;
            self.known.insert(n, bytes);
            if bytes.abs_diff(wanted) <= tolerance {
                break;
            }
            (below, above) = if bytes < wanted { (n, above) } else { (below, n) };
            n = below.midpoint(above);
        }
        Ok(n)
    }
}

/// Ascending keys inside of `span` that cut it into at most `parts` parts.
pub fn cuts(engine: &dyn Engine, span: &Span, parts: usize) -> Result<Vec<Key>> {
    let (Some(first), Some(last)) = (edge(engine, span, Direction::Forward)?, edge(engine, span, Direction::Reverse)?) else {
        return Ok(Vec::new());
    };
    let common = first.iter().zip(&last).take_while(|(a, b)| a == b).count();
    let (low, high) = (number(&first[common..]), number(&last[common..]));
    if high - low < parts as u64 {
        return Ok(Vec::new());
    }
    let key = |n: u64| Key::from([&first[..common], &n.to_be_bytes()[..]].concat());
    let from = format::engine_bound(&first);
    let bytes_below = |n: u64| engine.approximate_size(Space::Data, &from, &format::engine_bound(&key(n)));
    let total = bytes_below(high)?;
    let (mut out, mut sizes) = (Vec::<Key>::new(), Sizes { known: BTreeMap::from([(low, 0), (high, total)]), bytes_below });
    for part in 1..parts as u64 {
        let share = |whole: u64| (u128::from(whole) * u128::from(part) / parts as u128) as u64;
        let guess = low + share(high - low);
        // What has not reached a file yet has no size: then the numbers have to do.
        let n = if total > 0 { sizes.search(share(total), total / parts as u64 / NEAR, guess, (high - low) >> HALVINGS)? } else { guess };
        let cut = key(n);
        if cut > first && out.last().is_none_or(|before| cut > *before) && span.contains(&cut) {
            out.push(cut);
        }
    }
    Ok(out)
}

/// The first or last key of the span.
fn edge(engine: &dyn Engine, span: &Span, from: Direction) -> Result<Option<Bytes>> {
    let (lower, upper) = format::engine_span(span);
    let mut cursor = engine.cursor(Space::Data, &lower, &upper)?;
    match from {
        Direction::Forward => cursor.seek_to_first(),
        Direction::Reverse => cursor.seek_to_last(),
    }
    let Some((key, _)) = cursor.entry() else { return cursor.status().map(|()| None) };
    let (n, _) = format::split_data_key(key)?;
    Ok(Some(Bytes::copy_from_slice(format::user_key(&key[..n], &mut Vec::new())?)))
}

fn number(bytes: &[u8]) -> u64 {
    let mut first = [0; 8];
    let n = bytes.len().min(8);
    first[..n].copy_from_slice(&bytes[..n]);
    u64::from_be_bytes(first)
}

#[cfg(test)]
mod tests {
    use super::super::{AttemptId, put_version};
    use super::*;
    use crate::engine::Batch;
    use crate::memory::MemoryEngine;
    use meridian_clock::Timestamp;

    fn engine(keys: impl Iterator<Item = Vec<u8>>) -> MemoryEngine {
        let engine = MemoryEngine::new();
        let mut batch = Batch::new();
        keys.for_each(|key| put_version(&mut batch, &key, Timestamp::from_raw(5), AttemptId(1), Some(b"value")));
        engine.apply(&batch).unwrap();
        engine
    }

    fn part_sizes(engine: &MemoryEngine, parts: usize) -> Vec<usize> {
        let span = Span::all();
        let mut bounds = vec![span.start.clone()];
        bounds.extend(cuts(engine, &span, parts).unwrap());
        bounds.push(span.end.clone());
        let count = |part: Span| {
            let mut n = 0;
            super::super::scan(engine, &part, Timestamp::MAX, Direction::Forward, &mut |_, _| {
                n += 1;
                true
            })
            .unwrap();
            n
        };
        bounds.windows(2).map(|w| count(Span { start: w[0].clone(), end: w[1].clone() })).collect()
    }

    #[test]
    fn parts_are_even_for_even_and_for_crowded_keys() {
        let even = (0..1000u32).map(|i| [b"table".as_slice(), &i.to_be_bytes()].concat());
        // Nine tenths of the keys lie in a thousandth of the numbers.
        let crowded = (0..1000u32).map(|i| if i < 900 { i } else { 900 + (i - 900) * 10_000 }).map(|i| i.to_be_bytes().to_vec());
        for engine in [engine(even), engine(crowded)] {
            for parts in [2, 3, 4] {
                let sizes = part_sizes(&engine, parts);
                assert_eq!(sizes.iter().sum::<usize>(), 1000, "every row lies in one part");
                assert_eq!(sizes.len(), parts);
                assert!(sizes.iter().all(|n| n.abs_diff(1000 / parts) <= 2 * 1000 / parts / NEAR as usize), "{sizes:?}");
            }
        }
    }

    #[test]
    fn searches_for_the_same_step_of_the_estimate_share_their_work() {
        let estimates = std::cell::Cell::new(0);
        let bytes_below = |n: u64| Ok(if n < 12_345 { 0 } else { 1000 }).inspect(|_| estimates.set(estimates.get() + 1));
        let mut sizes = Sizes { known: BTreeMap::from([(0, 0), (1 << 20, 1000)]), bytes_below };
        for part in 1..10 {
            assert_eq!(sizes.search(100 * part, 6, (part << 20) / 10, 1).unwrap(), 12_344);
        }
        assert!(estimates.get() <= HALVINGS, "{estimates:?}");
    }

    #[test]
    fn little_is_not_cut() {
        assert_eq!(part_sizes(&engine(std::iter::empty()), 4), [0]);
        assert_eq!(part_sizes(&engine(std::iter::once(b"only".to_vec())), 4), [1]);
    }
}
