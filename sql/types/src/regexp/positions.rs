//! A set of byte offsets of a text, with one bit for each.

use super::syntax::Preference;

const WORD_BITS: usize = u64::BITS as usize;

/// Offsets at or above `base`.
pub(super) struct Positions {
    pub base: usize,
    /// The last word is never zero.
    words: Vec<u64>,
}

impl Positions {
    pub fn new(base: usize) -> Positions {
        Positions { base, words: Vec::new() }
    }

    fn place(&self, position: usize) -> (usize, u64) {
        let offset = position - self.base;
        (offset / WORD_BITS, 1 << (offset % WORD_BITS))
    }

    pub fn insert(&mut self, position: usize) {
        let (word, bit) = self.place(position);
        if word >= self.words.len() {
            self.words.resize(word + 1, 0);
        }
        self.words[word] |= bit;
    }

    pub fn contains(&self, position: usize) -> bool {
        let (word, bit) = self.place(position);
        self.words.get(word).is_some_and(|bits| bits & bit != 0)
    }

    /// The lowest position at or above `from`.
    pub(crate) fn first_from(&self, from: usize) -> Option<usize> {
        let (first, bit) = self.place(from);
        let words = self.words.iter().enumerate().skip(first);
        let mut masked = words.map(|(word, bits)| (word, if word == first { bits & !(bit - 1) } else { *bits }));
        masked.find(|(_, bits)| *bits != 0).map(|(word, bits)| self.base + word * WORD_BITS + bits.trailing_zeros() as usize)
    }

    pub fn last(&self) -> Option<usize> {
        self.words.last().map(|bits| self.base + self.words.len() * WORD_BITS - 1 - bits.leading_zeros() as usize)
    }

    /// Removes and returns the end that a part with this preference tries next.
    pub fn take(&mut self, preference: Preference) -> Option<usize> {
        let position = match preference {
            Preference::Longest => self.last()?,
            Preference::Shortest => self.first_from(self.base)?,
        };
        let (word, bit) = self.place(position);
        self.words[word] &= !bit;
        while self.words.last() == Some(&0) {
            self.words.pop();
        }
        Some(position)
    }
}
