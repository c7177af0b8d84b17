//! A position in a word, for rules that look at the letters around it.

/// A word in upper case, and the position of the letter that is being encoded. Offsets count from there.
#[derive(Clone, Copy)]
pub(super) struct Spelling<'a> {
    pub word: &'a [u8],
    pub at: usize,
}

impl Spelling<'_> {
    /// The byte at an offset; 0 outside the word.
    pub fn letter(self, offset: isize) -> u8 {
        self.at.checked_add_signed(offset).and_then(|at| self.word.get(at)).copied().unwrap_or(0)
    }

    /// Whether the byte at an offset is one of `letters`.
    pub fn is(self, offset: isize, letters: &str) -> bool {
        letters.as_bytes().contains(&self.letter(offset))
    }

    /// Whether one of the `|`-separated spellings begins at an offset.
    pub fn has(self, offset: isize, spellings: &str) -> bool {
        let rest = self.at.checked_add_signed(offset).and_then(|at| self.word.get(at..));
        rest.is_some_and(|rest| spellings.split('|').any(|spelling| rest.starts_with(spelling.as_bytes())))
    }

    /// Whether the word begins with one of the `|`-separated spellings.
    pub fn begins(self, spellings: &str) -> bool {
        Spelling { at: 0, ..self }.has(0, spellings)
    }
}
