//! Secondary indexes that order texts by a collation of ICU.
//!
//! ```text
//!   a key column in byte order      … ‖ text ‖ …
//!   one in a language's order       … ‖ sort key ‖ text ‖ …
//!   a folded one                    … ‖ sort key ‖ …           → text
//! ```
//! The text behind the sort key orders the texts that the language does not tell apart, and lets a scan read the column from the index.
//! Equal texts still have equal keys and different texts different ones, so lookups and uniqueness work as in any index.
//!
//! A key under a nondeterministic collation is *folded*: texts that the collation calls equal have one key, and the entry's value has the text.
//!
//! The locales are fixed when the entries are built, together with the version of the sort keys. A node with another version would
//! compute other keys for the same text, so it refuses the index. The primary index never has sort keys: REINDEX could not rebuild it.

use serde::{Deserialize, Serialize};

use super::descriptor::IndexDescriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::collation::sort_key;
use crate::functions::sort_key::VERSION;
use crate::types::{DataType, Datum};
use crate::value;

/// Stands before the locale of a folded key in [`SortKeys::locales`]. So that locale differs from the deterministic one.
pub const FOLDED: char = '=';

/// The sort keys in the entries of an index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SortKeys {
    /// The [`VERSION`] of the node that built the index.
    pub version: String,
    /// The locale of each declared key; `None` for one in byte order.
    pub locales: Vec<Option<String>>,
}

/// Whether the keys of this type can have sort keys. The keys of `character` and `citext` do not have their exact texts.
pub fn is_supported(ty: DataType) -> bool {
    matches!(ty.stored(), DataType::TEXT | DataType::VARCHAR | DataType::NAME)
}

/// Appends what stands before a text in an index key: its sort key, or NULL for NULL.
///
/// # Errors
/// ICU has no such locale.
pub fn encode(locale: &str, text: &Datum, descending: bool, nulls_first: bool, out: &mut Vec<u8>) -> Result<()> {
    let key = match text.as_str() {
        Some(text) => Datum::Bytea(sort_key(locale.trim_start_matches(FOLDED), text)?.into()),
        None => Datum::Null,
    };
    value::encode_key(&key, DataType::BYTEA, descending, nulls_first, out)
}

impl IndexDescriptor {
    /// The locale that orders `keys[at]`; `None` for byte order.
    pub fn locale_of_key(&self, at: usize) -> Option<&str> {
        let locales = &self.sort_keys.as_ref()?.locales;
        // Counted from the end, because the number of a partition may stand before the declared keys.
        locales.get((locales.len() + at).checked_sub(self.keys.len())?)?.as_deref()
    }

    /// The locale of `keys[at]`, if that key is folded.
    pub fn folding_of_key(&self, at: usize) -> Option<&str> {
        self.locale_of_key(at)?.strip_prefix(FOLDED)
    }

    /// Whether entries with equal keys can have different texts.
    pub fn has_folded_key(&self) -> bool {
        self.sort_keys.iter().flat_map(|keys| keys.locales.iter().flatten()).any(|locale| locale.starts_with(FOLDED))
    }

    /// Appends the value of `keys[at]`, which has the type `ty`, to a key.
    ///
    /// # Errors
    /// ICU has no such locale, or the type has no key form.
    pub fn encode_key(&self, at: usize, value: &Datum, ty: DataType, out: &mut Vec<u8>) -> Result<()> {
        let Some(key) = self.keys.get(at) else { return Err(SqlError::internal("more values than keys")) };
        if let Some(locale) = self.locale_of_key(at) {
            encode(locale, value, key.descending, key.nulls_first, out)?;
        }
        if self.folding_of_key(at).is_some() { Ok(()) } else { value::encode_key(value, ty, key.descending, key.nulls_first, out) }
    }

    /// The version of its sort keys, if this node computes other ones.
    pub fn other_sort_key_version(&self) -> Option<&str> {
        self.sort_keys.as_ref().map(|keys| keys.version.as_str()).filter(|version| *version != VERSION)
    }

    /// Whether this node may read and write the entries.
    ///
    /// # Errors
    /// `55000` if they have sort keys of another version.
    pub fn check_sort_key_version(&self) -> Result<()> {
        let Some(version) = self.other_sort_key_version() else { return Ok(()) };
        let name = self.name.trim_start_matches(super::descriptor::MARKER);
        Err(SqlError::new(SqlState::of("55000"), format!("index \"{name}\" has a collation version mismatch"))
            .detail(format!("The index was built with version {version} of ICU's sort keys, but this node has version {VERSION}."))
            .hint("Rebuild it with REINDEX once all nodes run the same release."))
    }
}
