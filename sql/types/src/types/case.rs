//! Unicode's simple case mappings, which map one character to one character.
//!
//! PostgreSQL uses them for `lower`, `upper` and `ILIKE` under the default collation, and for regular expressions under all but `C`.
//!
//! Text search and trigrams take no collation. They follow the `LC_CTYPE` of the database that the running statement sees, so in a database where only ASCII
//! has letters they run at the gateway.

use super::own;

/// Whether only ASCII has letters and cases in the database of the running statement.
pub fn has_ascii_letters() -> bool {
    own::seen().is_some_and(|catalog| catalog.has_ascii_letters())
}

/// The lower case of a character.
pub fn lower(c: char) -> char {
    // Only `İ` has a longer full mapping, `i` with a combining dot.
    c.to_lowercase().next().unwrap_or(c)
}

/// The upper case of a character. `ß` has none.
pub fn upper(c: char) -> char {
    // Greek letters with an iota subscript keep it, while their full mappings add a capital iota.
    let distance = match c {
        '\u{1f80}'..='\u{1f87}' | '\u{1f90}'..='\u{1f97}' | '\u{1fa0}'..='\u{1fa7}' => 8,
        '\u{1fb3}' | '\u{1fc3}' | '\u{1ff3}' => 9,
        _ => {
            let mut mapped = c.to_uppercase();
            return mapped.next().filter(|_| mapped.len() == 0).unwrap_or(c);
        }
    };
    char::from_u32(u32::from(c) + distance).unwrap_or(c)
}

/// A text in lower case, character by character: a final `Σ` becomes `σ`.
pub fn unicode_lower_text(text: &str) -> String {
    if text.is_ascii() { text.to_ascii_lowercase() } else { text.chars().map(lower).collect() }
}

/// A text in lower case under the database's `LC_CTYPE`.
pub fn lower_text(text: &str) -> String {
    if text.is_ascii() || has_ascii_letters() { text.to_ascii_lowercase() } else { unicode_lower_text(text) }
}
