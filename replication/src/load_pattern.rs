//! Load-based splitting: finds a key that halves the load of a range, or the reason why none does, from a sample of its requests.
//!
//! ```text
//!   requests, oldest first      ··a··b··a··c··d··a··c··d··       each reaches from one key to another
//!   a split at k                left | both | right              in the older half of them, and in the newer
//! ```
//! A key is good if few requests reach over it, and each side gets at least a quarter of them, in the older half of the requests as well as in the newer.
//! Where every new row lies behind the last one, no key is good: all that comes after a split would go to the right. One row that gets half of the
//! requests cannot be halved either.

use std::collections::BTreeMap;

use meridian_storage::key::{bucket_of, prefix_end};
use meridian_storage::{Key, Span};
use serde::{Deserialize, Serialize};

/// Requests a second beyond which a range is split by load: about what costs a leaseholder half a core.
pub const SPLIT_REQUESTS: u64 = 20_000;
/// Fewer requests than this tell nothing.
const SAMPLES_MIN: usize = 48;

/// The keys of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Touched {
    /// The first.
    pub first: Key,
    /// The last, or where a scan ends; of a request for one row the first again.
    pub last: Key,
    /// Whether it writes.
    pub writes: bool,
}

/// What the load of a range is like.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoadPattern {
    /// A split here halves it.
    Halves(Key),
    /// Half of it or more is about this one row.
    OneRow(Key),
    /// Each new row lies behind the last one, which is this.
    Ascending(Key),
    /// Its requests reach over so many rows that either half would get most of them, or it changes too fast.
    Whole,
}

/// What the load of the range with `span` is like, by some of its requests, oldest first. `None`: they are too few.
pub fn classify_load(requests: &[Touched], span: &Span) -> Option<LoadPattern> {
    if requests.len() < SAMPLES_MIN {
        return None;
    }
    let mut rows: BTreeMap<&Key, usize> = BTreeMap::new();
    requests.iter().filter(|request| request.first == request.last).for_each(|request| *rows.entry(&request.first).or_default() += 1);
    if let Some((row, count)) = rows.iter().max_by_key(|(_, count)| **count)
        && count * 2 >= requests.len()
    {
        return Some(LoadPattern::OneRow((*row).clone()));
    }
    let (older, newer) = requests.split_at(requests.len() / 2);
    // A split inside a bucket would add a phase to the commits that make the load.
    let border = |key: &Key| bucket_of(key).map_or_else(|| key.clone(), Key::copy_from_slice);
    let keys: std::collections::BTreeSet<Key> =
        requests.iter().map(|request| border(&request.first)).filter(|key| *key > span.start && *key < span.end).collect();
    let halves = keys.into_iter().filter_map(|key| Some((cost(older, &key)? + cost(newer, &key)?, key))).min();
    if let Some((_, key)) = halves {
        return Some(LoadPattern::Halves(key));
    }
    Some(ascending(older, newer).map_or(LoadPattern::Whole, LoadPattern::Ascending))
}

/// The shortest key near `key` that halves the load too, for a range whose keys must stay private.
pub(crate) fn shortened(key: &Key, requests: &[Touched], span: &Span) -> Key {
    let shortest = bucket_of(key).map_or(1, <[u8]>::len);
    let mut candidates = (shortest..key.len()).flat_map(|length| [key.slice(..length), prefix_end(&key[..length])]);
    candidates.find(|other| *other > span.start && *other < span.end && cost(requests, other).is_some()).unwrap_or_else(|| key.clone())
}

/// How far a split at `key` is from halving these requests; `None`: it is no good.
fn cost(requests: &[Touched], key: &Key) -> Option<usize> {
    let left = requests.iter().filter(|request| request.first < *key && request.last <= *key).count();
    let right = requests.iter().filter(|request| request.first >= *key).count();
    let both = requests.len() - left - right;
    (left.min(right) * 4 >= requests.len()).then_some(left.abs_diff(right) + 2 * both)
}

/// The last row written, if new ones come behind those that were written before.
fn ascending(older: &[Touched], newer: &[Touched]) -> Option<Key> {
    let written =
        |requests: &[Touched]| requests.iter().filter(|request| request.writes).map(|request| request.first.clone()).collect::<Vec<_>>();
    let (mut before, after) = (written(older), written(newer));
    before.sort_unstable();
    let most = before.get(before.len() * 9 / 10)?;
    let behind = after.iter().filter(|key| *key > most).count();
    (after.len() >= SAMPLES_MIN / 4 && behind * 10 >= after.len() * 9).then(|| after.into_iter().max())?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(key: u32, writes: bool) -> Touched {
        let key = Key::copy_from_slice(&key.to_be_bytes());
        Touched { first: key.clone(), last: key, writes }
    }

    fn number(key: &Key) -> u32 {
        u32::from_be_bytes(key.as_ref().try_into().unwrap())
    }

    #[test]
    fn keys_asked_for_alike_are_halved() {
        let requests: Vec<Touched> = (0..200_u32).map(|n| one(n * 37 % 1000, n % 3 == 0)).collect();
        let Some(LoadPattern::Halves(key)) = classify_load(&requests, &Span::all()) else { panic!() };
        assert!((400..600).contains(&number(&key)), "{}", number(&key));
        assert_eq!(classify_load(&requests[..40], &Span::all()), None, "too few to tell");
    }

    #[test]
    fn most_of_the_load_at_one_end_is_halved_there() {
        let requests: Vec<Touched> = (0..200_u32).map(|n| one(if n % 10 == 0 { n * 1000 } else { n % 7 }, false)).collect();
        let Some(LoadPattern::Halves(key)) = classify_load(&requests, &Span::all()) else { panic!() };
        assert!((2..6).contains(&number(&key)), "{}", number(&key));
    }

    #[test]
    fn a_shortened_key_holds_no_value() {
        let key = |n: u32| Key::from(format!("t/{:03}@clinic.example", n * 37 % 1000));
        let requests: Vec<Touched> = (0..200).map(|n| Touched { first: key(n), last: key(n), writes: false }).collect();
        let Some(LoadPattern::Halves(whole)) = classify_load(&requests, &Span::all()) else { panic!() };
        assert_eq!(shortened(&whole, &requests, &Span::all()), whole.slice(..3));
    }

    #[test]
    fn a_bucket_is_not_halved() {
        let bucket = |number: u32| [&[meridian_storage::key::BUCKET_PREFIX, 0, 0, 0, 1][..], &number.to_be_bytes()].concat();
        let load = |buckets: u32| {
            let key = |n: u32| Key::from([bucket(n % buckets), (n * 37 % 1000).to_be_bytes().to_vec()].concat());
            classify_load(&(0..200).map(|n| Touched { first: key(n), last: key(n), writes: false }).collect::<Vec<_>>(), &Span::all())
        };
        assert_eq!(load(2), Some(LoadPattern::Halves(bucket(1).into())));
        assert_eq!(load(1), Some(LoadPattern::Whole));
    }

    #[test]
    fn one_row_cannot_be_halved() {
        let requests: Vec<Touched> = (0..200_u32).map(|n| one(if n % 5 < 3 { 7 } else { n }, true)).collect();
        assert_eq!(classify_load(&requests, &Span::all()), Some(LoadPattern::OneRow(one(7, true).first)));
    }

    #[test]
    fn what_only_ascends_is_not_split() {
        let requests: Vec<Touched> = (0..200_u32).map(|n| one(1000 + n, true)).collect();
        assert_eq!(classify_load(&requests, &Span::all()), Some(LoadPattern::Ascending(one(1199, true).first)));
        // But what is read evenly meanwhile can be.
        let mixed: Vec<Touched> = (0..400_u32).map(|n| if n % 4 == 0 { one(1000 + n, true) } else { one(n * 37 % 1000, false) }).collect();
        assert!(matches!(classify_load(&mixed, &Span::all()), Some(LoadPattern::Halves(_))));
    }

    #[test]
    fn scans_of_everything_are_not_halved() {
        let wide = |n: u32| Touched { last: one(1000, false).first, ..one(n % 3, false) };
        let requests: Vec<Touched> = (0..100).map(wide).collect();
        assert_eq!(classify_load(&requests, &Span::all()), Some(LoadPattern::Whole));
    }
}
