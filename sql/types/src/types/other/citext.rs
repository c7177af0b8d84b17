//! `citext`: a text that is compared, hashed and indexed by its lower case.
//!
//! The database decides what the lower case is ([`CaseFolding`]), and leaseholders do not know the database. So the rule is applied when a
//! value is read from text, and a value records it where it matters:
//!
//! | the rule gives | value | stored form |
//! |---|---|---|
//! | the same as [`CaseFolding::Full`], as for all ASCII | [`Other::CiText`] | the text |
//! | another lower case | [`Other::FoldedCiText`] | a byte that UTF-8 never has, then the text |
//!
//! Only databases created from cluster version 8 have another rule than `Full`, so the keys and rows of earlier releases keep their meaning.

use std::sync::Arc;

use super::Other;
use crate::types::{case, own};

const SIMPLE_TAG: u8 = 0xfe;
const ASCII_TAG: u8 = 0xff;

/// How `citext` computes the lower case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CaseFolding {
    /// Unicode's full mapping: `İ` becomes two characters, and a final `Σ` becomes `ς`.
    #[default]
    Full,
    /// Unicode's simple mapping, character by character, as in PostgreSQL.
    Simple,
    /// Only ASCII letters have a case, as under `LC_CTYPE 'C'`.
    Ascii,
}

impl CaseFolding {
    /// The rule of the running statement's database.
    pub fn current() -> CaseFolding {
        own::seen().map_or(CaseFolding::Full, |catalog| catalog.citext_folding())
    }

    /// The lower case of a text.
    pub(crate) fn lower(self, text: &str) -> String {
        match self {
            CaseFolding::Full => case::full_lower_text(text),
            CaseFolding::Simple => case::unicode_lower_text(text),
            CaseFolding::Ascii => text.to_ascii_lowercase(),
        }
    }

    /// The `citext` value of a text under this rule.
    fn value(self, text: Arc<str>) -> Other {
        let is_usual = self == CaseFolding::Full || text.is_ascii() || self.lower(&text) == CaseFolding::Full.lower(&text);
        if is_usual { Other::CiText(text) } else { Other::FoldedCiText(text, self) }
    }

    /// The byte before the text in the stored form.
    pub(super) fn tag(self) -> Option<u8> {
        match self {
            CaseFolding::Full => None,
            CaseFolding::Simple => Some(SIMPLE_TAG),
            CaseFolding::Ascii => Some(ASCII_TAG),
        }
    }
}

/// The `citext` value of a text in the running statement's database.
pub(super) fn from_text(text: Arc<str>) -> Other {
    if text.is_ascii() { Other::CiText(text) } else { CaseFolding::current().value(text) }
}

/// Reads the stored form. `None`: it is not UTF-8.
pub(super) fn from_stored(bytes: &[u8]) -> Option<Other> {
    let text = |bytes: &[u8]| std::str::from_utf8(bytes).ok().map(Arc::<str>::from);
    Some(match bytes {
        [SIMPLE_TAG, rest @ ..] => Other::FoldedCiText(text(rest)?, CaseFolding::Simple),
        [ASCII_TAG, rest @ ..] => Other::FoldedCiText(text(rest)?, CaseFolding::Ascii),
        _ => Other::CiText(text(bytes)?),
    })
}

/// A value that has this key. A key has no ASCII capitals, so the ASCII rule maps it to itself.
pub(super) fn from_key(key: &[u8]) -> Option<Other> {
    Some(CaseFolding::Ascii.value(std::str::from_utf8(key).ok()?.into()))
}

impl Other {
    /// The lower case of a `citext` value; empty for another type.
    pub(super) fn citext_key(&self) -> String {
        match self {
            Other::CiText(text) => CaseFolding::Full.lower(text),
            Other::FoldedCiText(text, folding) => folding.lower(text),
            _ => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_keeps_its_key_without_a_database() {
        let keys = [(CaseFolding::Full, "äi\u{307}ς"), (CaseFolding::Simple, "äiσ"), (CaseFolding::Ascii, "ÄİΣ")];
        for (folding, key) in keys {
            let stored = folding.value("ÄİΣ".into()).stored();
            assert_eq!(from_stored(&stored).unwrap().citext_key(), key);
            assert_eq!(from_key(key.as_bytes()).unwrap().citext_key(), key);
        }
        assert_eq!(CaseFolding::Full.value("İΣ".into()).stored(), "İΣ".as_bytes());
        assert_eq!(CaseFolding::Simple.value("Ä".into()).stored(), "Ä".as_bytes());
    }
}
