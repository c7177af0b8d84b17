//! Regular expressions from seeds, and statements that show their matches and groups.
//!
//! Patterns and texts have few distinct characters, so that most patterns match in several ways and the rule that chooses among them shows.

use meridian_clock::{Entropy, Rng};
use rand::Rng as _;
use rand::seq::IndexedRandom;

/// Patterns of one seed.
const PATTERNS: usize = 250;
/// Texts that each pattern is tried on.
const TEXTS: usize = 6;
const DEPTH_MAX: usize = 3;

/// The last one is a combining accent, which is no word character.
const CHARACTERS: &[&str] = &["a", "a", "a", "a", "a", "b", "b", "b", "b", "c", "A", "é", "É", "1", " ", "\n", "\u{301}"];
const CLASSES: &[&str] = &["a", "a", "a", "b", "b", "c", "é", ".", ".", "[ab]", "[^a]", "[a-c]", r"\w", r"\W", r"\d", r"\s", "[[:upper:]]"];
const ASSERTIONS: &[&str] = &["^", "$", r"\A", r"\Z", r"\m", r"\M", r"\y", r"\Y"];
const LOOKAROUNDS: &[&str] = &["(?=", "(?!", "(?<=", "(?<!"];
const QUANTIFIERS: &[&str] = &["*", "*", "+", "+", "?", "?", "{0}", "{1}", "{2}", "{1,1}", "{0,2}", "{1,3}", "{2,}", "{2,3}"];
/// Only single characters get these: PostgreSQL takes seconds to compile large repetitions of groups.
const LARGE_BOUNDS: &[&str] = &["{1,30}", "{0,40}", "{3,255}"];
const FLAGS: &[&str] = &["", "", "", "", "i", "n", "w", "p"];
/// What an arbitrary pattern is made of. Most such patterns are invalid.
const FRAGMENTS: &[&str] =
    &["a", "b", "(", "(", ")", ")", "(?:", "(?=", "|", "*", "+", "?", "{", "{2}", "{2,1}", "{256}", "}", "[ab]", "^", "$", r"\1", r"\y"];

/// The statements of a seed. Each has one pattern.
pub fn statements(seed: u64) -> Vec<String> {
    let mut generator = Generator { rng: Entropy::seeded(seed).fork("patterns").rng(), opened: 0, closed: Vec::new() };
    (0..PATTERNS).map(|_| generator.statement()).collect()
}

struct Generator {
    rng: Rng,
    /// Capturing groups of the pattern so far, and the numbers of those that a back-reference can name.
    opened: usize,
    closed: Vec<usize>,
}

impl Generator {
    fn pick(&mut self, from: &[&'static str]) -> &'static str {
        from.choose(&mut self.rng).expect("no list is empty")
    }

    fn some_of(&mut self, from: &[&'static str], most: usize) -> String {
        (0..self.rng.random_range(0..=most)).map(|_| self.pick(from)).collect()
    }

    fn statement(&mut self) -> String {
        self.opened = 0;
        self.closed.clear();
        let pattern = if self.rng.random_bool(0.1) { self.some_of(FRAGMENTS, 6) } else { self.alternatives(0, false) };
        // With a back-reference, PostgreSQL can miss an empty match at the end of the text.
        let refers_back = pattern.as_bytes().windows(2).any(|pair| matches!(pair, [b'\\', b'1'..=b'9']));
        let pattern = if refers_back { format!("(?!\\Z)(?:{pattern})") } else { pattern };
        let flags = self.pick(FLAGS);
        let texts: Vec<String> = (0..TEXTS).map(|n| format!("({n}, '{}')", self.some_of(CHARACTERS, 8))).collect();
        format!(
            "select t, regexp_like(t, '{pattern}', '{flags}'), regexp_match(t, '{pattern}', '{flags}'), \
             regexp_replace(t, '{pattern}', '<\\&>', 'g{flags}'), regexp_replace(t, '{pattern}', '<\\1|\\2|\\3>', 'g{flags}') \
             from (values {}) v (n, t) order by n",
            texts.join(", ")
        )
    }

    fn alternatives(&mut self, depth: usize, is_in_lookaround: bool) -> String {
        let count = if self.rng.random_bool(0.3) { self.rng.random_range(2..=3) } else { 1 };
        let branches: Vec<String> = (0..count).map(|_| self.branch(depth, is_in_lookaround)).collect();
        branches.join("|")
    }

    fn branch(&mut self, depth: usize, is_in_lookaround: bool) -> String {
        let count = if self.rng.random_bool(0.05) { 0 } else { self.rng.random_range(1..=DEPTH_MAX + 1 - depth) };
        (0..count).map(|_| self.piece(depth, is_in_lookaround)).collect()
    }

    fn piece(&mut self, depth: usize, is_in_lookaround: bool) -> String {
        let may_nest = depth < DEPTH_MAX;
        let atom = match self.rng.random_range(0..100) {
            0..4 if depth < 2 => return self.pick(ASSERTIONS).to_owned(),
            4..8 if may_nest => return format!("{}{})", self.pick(LOOKAROUNDS), self.alternatives(depth + 1, true)),
            8..10 if depth == 0 => return format!("{}{}", self.pick(CLASSES), self.pick(LARGE_BOUNDS)),
            10..18 if !is_in_lookaround && !self.closed.is_empty() => {
                format!("\\{}", self.closed[self.rng.random_range(0..self.closed.len())])
            }
            18..28 if may_nest => format!("(?:{})", self.alternatives(depth + 1, is_in_lookaround)),
            28..58 if may_nest => self.group(depth, is_in_lookaround),
            _ => self.pick(CLASSES).to_owned(),
        };
        if self.rng.random_bool(0.45) {
            return atom;
        }
        format!("{atom}{}{}", self.pick(QUANTIFIERS), if self.rng.random_bool(0.25) { "?" } else { "" })
    }

    fn group(&mut self, depth: usize, is_in_lookaround: bool) -> String {
        self.opened += usize::from(!is_in_lookaround);
        let number = self.opened;
        let inner = self.alternatives(depth + 1, is_in_lookaround);
        if !is_in_lookaround {
            self.closed.push(number);
        }
        format!("({inner})")
    }
}
