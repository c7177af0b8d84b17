//! Unicode's simple case mappings, which map one character to one character.
//!
//! PostgreSQL uses them for `lower`, `upper` and `ILIKE` under the default collation, and for regular expressions under all but `C`.
//! Index keys store their results, so they come from our own tables of Unicode 17.0 and not from the compiler's.
//!
//! Text search and trigrams take no collation. They follow the `LC_CTYPE` of the database that the running statement sees, so in a database where only ASCII
//! has letters they run at the gateway.

use super::case_tables::{CASE_IGNORABLE, CASED, LOWER, Run, UPPER};
use super::own;

/// Whether only ASCII has letters and cases in the database of the running statement.
pub fn has_ascii_letters() -> bool {
    own::seen().is_some_and(|catalog| catalog.has_ascii_letters())
}

fn mapped(runs: &[Run], c: char) -> char {
    let code = u32::from(c);
    let run = runs.get(runs.partition_point(|run| run.1 < code));
    let Some(&(first, _, step, target)) = run.filter(|run| run.0 <= code) else { return c };
    let distance = code - first;
    if distance.is_multiple_of(step) { char::from_u32(target + distance).unwrap_or(c) } else { c }
}

fn is_among(ranges: &[(u32, u32)], c: char) -> bool {
    let code = u32::from(c);
    ranges.get(ranges.partition_point(|range| range.1 < code)).is_some_and(|range| range.0 <= code)
}

/// The lower case of a character.
pub fn lower(c: char) -> char {
    if c.is_ascii() { c.to_ascii_lowercase() } else { mapped(LOWER, c) }
}

/// The upper case of a character. `ß` has none.
pub fn upper(c: char) -> char {
    if c.is_ascii() { c.to_ascii_uppercase() } else { mapped(UPPER, c) }
}

/// Whether the first character that is not case-ignorable is cased.
fn begins_cased(mut chars: impl Iterator<Item = char>) -> bool {
    chars.find(|c| !is_among(CASE_IGNORABLE, *c)).is_some_and(|c| is_among(CASED, c))
}

/// A text in lower case by Unicode's full mapping: `İ` becomes two characters, and a final `Σ` becomes `ς`.
pub fn full_lower_text(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut out = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        match c {
            'İ' => out.push_str("i\u{307}"),
            'Σ' if begins_cased(text[..at].chars().rev()) && !begins_cased(text[at + c.len_utf8()..].chars()) => out.push('ς'),
            _ => out.push(lower(c)),
        }
    }
    out
}

/// A text in lower case, character by character: a final `Σ` becomes `σ`.
pub fn unicode_lower_text(text: &str) -> String {
    if text.is_ascii() { text.to_ascii_lowercase() } else { text.chars().map(lower).collect() }
}

/// A text in lower case under the database's `LC_CTYPE`.
pub fn lower_text(text: &str) -> String {
    if text.is_ascii() || has_ascii_letters() { text.to_ascii_lowercase() } else { unicode_lower_text(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PINNED_VERSION: (u8, u8, u8) = (17, 0, 0);

    /// Unicode 16 lacks these pairs, and a later version may add others.
    #[test]
    fn the_mappings_are_those_of_the_pinned_version_under_every_compiler() {
        assert_eq!((lower('\u{a7ce}'), upper('\u{a7d3}'), lower('\u{16ea0}')), ('\u{a7cf}', '\u{a7d2}', '\u{16ebb}'));
        assert_eq!((lower('İ'), upper('ß'), upper('\u{1f80}')), ('i', 'ß', '\u{1f88}'));
        assert_eq!(full_lower_text("İ ΑΣ ΑΣ'Α Σ"), "i\u{307} ας ασ'α σ");
    }

    /// Letter classes and the upper case under ICU come from the standard library, and index expressions can use them.
    #[test]
    fn the_compiler_has_no_newer_tables() {
        let version = std::hint::black_box(char::UNICODE_VERSION);
        assert!(version <= PINNED_VERSION, "Unicode {version:?} can change stored keys: pin what still uses the standard library");
        if version < PINNED_VERSION {
            return;
        }
        for c in '\0'..=char::MAX {
            for text in [format!("{c}Σ"), format!("A{c}Σ")] {
                assert_eq!(full_lower_text(&text), text.to_lowercase(), "{c:?}");
            }
            if c.to_uppercase().len() == 1 {
                assert_eq!(Some(upper(c)), c.to_uppercase().next(), "{c:?}");
            }
        }
    }
}
