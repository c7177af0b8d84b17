//! How a counter counts, and the row that says how far. Who hands out its numbers is `leaseholder::counters`.

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_txn_error::KvError;
use serde::{Deserialize, Serialize};

/// The numbers of a counter: SQL's sequences have these parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountRule {
    /// The first number of a counter that has no row yet.
    pub start: i64,
    /// From one number to the next. Not 0.
    pub increment: i64,
    /// The least number.
    pub min: i64,
    /// The greatest.
    pub max: i64,
    /// Whether it goes on at the other end when it has reached one.
    pub cycle: bool,
}

/// Where a counter stands. This is also what its row holds: releases that know no counters write the same bytes by transactions of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountState {
    /// The last number.
    pub last: i64,
    /// Whether that has been given out; else it comes next.
    pub called: bool,
}

/// Numbers that follow each other, up to a bound of the counter at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Numbers {
    /// The first.
    pub first: i64,
    /// How many; at least one.
    pub count: u64,
}

impl CountRule {
    /// The next numbers: as many as `wanted`, or up to the bound, but one at least. `None`: there are no more.
    pub fn numbers(&self, from: CountState, wanted: u64) -> Option<Numbers> {
        let first = self.next(from)?;
        let bound = if self.increment > 0 { self.max } else { self.min };
        let further = (i128::from(bound) - i128::from(first)).checked_div(i128::from(self.increment)).unwrap_or(0);
        let further = u64::try_from(further).unwrap_or(0).min(wanted.saturating_sub(1));
        Some(Numbers { first, count: further.saturating_add(1) })
    }

    /// Number `n` from 0 of `numbers`.
    pub fn nth(&self, numbers: &Numbers, n: u64) -> i64 {
        numbers.first.wrapping_add(self.increment.wrapping_mul(n as i64))
    }

    /// Where the counter stands when `numbers` have been given out.
    pub fn after(&self, numbers: &Numbers) -> CountState {
        CountState { last: self.nth(numbers, numbers.count - 1), called: true }
    }

    fn next(&self, from: CountState) -> Option<i64> {
        if !from.called {
            return Some(from.last);
        }
        let next = from.last.checked_add(self.increment).filter(|next| (self.min..=self.max).contains(next));
        next.or_else(|| self.cycle.then_some(if self.increment > 0 { self.min } else { self.max }))
    }
}

impl CountState {
    /// The state of a counter before its first number.
    pub fn fresh(rule: &CountRule) -> Self {
        CountState { last: rule.start, called: false }
    }

    /// The row.
    pub fn encode(&self) -> Bytes {
        // Plain data into memory: postcard has nothing to refuse there.
        postcard::to_stdvec(self).unwrap_or_default().into()
    }

    /// The row as a leaseholder writes it. It ends with the time at which a transaction last wrote it, which all readers of the state ignore.
    pub(crate) fn encode_counted(&self, set_at: Timestamp) -> Bytes {
        postcard::to_stdvec(&(self, set_at)).unwrap_or_default().into()
    }

    /// The time in a row of [`Self::encode_counted`].
    pub(crate) fn set_at(row: &[u8]) -> Option<Timestamp> {
        postcard::from_bytes::<(CountState, Timestamp)>(row).ok().map(|(_, set_at)| set_at)
    }

    /// From the row.
    ///
    /// # Errors
    /// It is none.
    pub fn decode(row: &[u8]) -> Result<Self, KvError> {
        postcard::from_bytes(row).map_err(|error| KvError::Corruption(format!("a sequence's state cannot be read: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// One number after the other, as the definition has it.
    fn one_by_one(rule: &CountRule, mut from: CountState, wanted: u64) -> Vec<i64> {
        let mut all: Vec<i64> = Vec::new();
        while (all.len() as u64) < wanted.max(1) {
            let Some(next) = rule.next(from) else { break };
            if all.last().is_some_and(|last| last.checked_add(rule.increment) != Some(next)) {
                break;
            }
            all.push(next);
            from = CountState { last: next, called: true };
        }
        all
    }

    proptest! {
        #[test]
        fn many_at_once_are_the_same_as_one_by_one(
            (min, width, increment, cycle) in (-20..20_i64, 1..40_i64, prop_oneof![-7..0_i64, 1..8_i64], any::<bool>()),
            (at, called, wanted) in (0..40_i64, any::<bool>(), 0..60_u64),
        ) {
            let rule = CountRule { start: min, increment, min, max: min + width, cycle };
            let from = CountState { last: min + at.min(width), called };
            let expected = one_by_one(&rule, from, wanted);
            match rule.numbers(from, wanted) {
                None => prop_assert!(expected.is_empty()),
                Some(numbers) => {
                    let all: Vec<i64> = (0..numbers.count).map(|n| rule.nth(&numbers, n)).collect();
                    prop_assert_eq!(&all, &expected);
                    prop_assert_eq!(rule.after(&numbers), CountState { last: all[all.len() - 1], called: true });
                }
            }
        }
    }

    #[test]
    fn the_ends_of_64_bits_are_no_trap() {
        let whole = CountRule { start: i64::MIN, increment: 1, min: i64::MIN, max: i64::MAX, cycle: false };
        assert_eq!(whole.numbers(CountState::fresh(&whole), u64::MAX), Some(Numbers { first: i64::MIN, count: u64::MAX }));
        let last = CountState { last: i64::MAX - 1, called: true };
        assert_eq!(whole.numbers(last, 5), Some(Numbers { first: i64::MAX, count: 1 }));
        assert_eq!(whole.numbers(CountState { last: i64::MAX, called: true }, 5), None);
        let wide = CountRule { start: 1, increment: i64::MIN, min: i64::MIN, max: 1, cycle: true };
        assert_eq!(wide.numbers(CountState::fresh(&wide), 5), Some(Numbers { first: 1, count: 2 }));
        let broken = CountRule { increment: 0, ..whole };
        assert_eq!(broken.numbers(CountState::fresh(&broken), 5), Some(Numbers { first: i64::MIN, count: 1 }));
    }

    #[test]
    fn the_row_is_that_of_every_release() {
        let state = CountState { last: 138, called: true };
        assert_eq!(&state.encode()[..], postcard::to_stdvec(&(138_i64, true)).unwrap());
        assert_eq!(CountState::decode(&state.encode()), Ok(state));
        assert!(CountState::decode(b"").is_err());
        let (set_at, row) = (Timestamp::from_raw(7), state.encode_counted(Timestamp::from_raw(7)));
        assert_eq!(
            (CountState::decode(&row), CountState::set_at(&row), CountState::set_at(&state.encode())),
            (Ok(state), Some(set_at), None)
        );
    }
}
