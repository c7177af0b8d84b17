//! The search for something small that still shows a difference.

use std::collections::BTreeSet;

/// How many smaller ones are tried.
const TRIES_MAX: usize = 300;

/// Goes from `best` to something smaller as long as that is `still` what is looked for. `text` tells candidates apart; the shortest are tried first.
pub fn smallest<T>(best: T, text: impl Fn(&T) -> String, smaller: impl Fn(&T) -> Vec<T>, still: impl FnMut(&T) -> bool) -> T {
    smallest_within(TRIES_MAX, best, text, smaller, still)
}

/// The same with at most `tries` calls of `still`.
pub fn smallest_within<T>(
    tries: usize,
    mut best: T,
    text: impl Fn(&T) -> String,
    smaller: impl Fn(&T) -> Vec<T>,
    mut still: impl FnMut(&T) -> bool,
) -> T {
    let mut tried = BTreeSet::from([text(&best)]);
    // The steps that failed before the last success will probably fail again, so they are tried last.
    let mut failed = 0;
    'smaller: loop {
        let length = text(&best).len();
        let mut candidates: Vec<(String, T)> = smaller(&best).into_iter().map(|candidate| (text(&candidate), candidate)).collect();
        candidates.retain(|(text, _)| text.len() <= length);
        candidates.sort_by_key(|(text, _)| text.len());
        let count = candidates.len();
        let start = if failed < count { failed } else { 0 };
        candidates.rotate_left(start);
        for (n, (text, candidate)) in candidates.into_iter().enumerate() {
            if tried.len() > tries {
                return best;
            }
            if tried.insert(text) && still(&candidate) {
                (best, failed) = (candidate, (start + n) % count);
                continue 'smaller;
            }
        }
        return best;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::piece::fewer;

    #[test]
    fn what_matters_stays() {
        let text = |list: &Vec<u32>| format!("{list:?}");
        let found = smallest((0..50).collect(), text, |list| fewer(list).collect(), |list| list.contains(&7) && list.contains(&31));
        assert_eq!(found, [7, 31]);
    }
}
