//! Repeated keys in the text of an `hstore`: `a=>1, "a"=>2`. The server keeps one of their values without an error.
//!
//! Malformed text is left for the server to refuse.

use std::collections::BTreeMap;

use super::json::DuplicateKeys;

/// A key and its value.
struct Pair<'t> {
    key: String,
    /// `None`: NULL.
    value: Option<String>,
    /// Both as they are written.
    text: &'t str,
}

/// Whether this is the name of the type, in whatever schema.
pub(crate) fn is_hstore(sql: &str) -> bool {
    sql.rsplit('.').next().is_some_and(|name| name.eq_ignore_ascii_case("hstore"))
}

/// The first key that has two different values.
pub(crate) fn duplicate_key(text: &str) -> Option<String> {
    let mut seen = BTreeMap::new();
    let is_duplicate = |pair: &Pair<'_>| *seen.entry(pair.key.clone()).or_insert_with(|| pair.value.clone()) != pair.value;
    pairs(text)?.into_iter().find(is_duplicate).map(|pair| pair.key)
}

/// The text with one pair for each key.
pub(crate) fn without_duplicates(text: &str, which: DuplicateKeys) -> Option<String> {
    let mut kept = BTreeMap::new();
    for pair in pairs(text)? {
        if which == DuplicateKeys::Last || !kept.contains_key(&pair.key) {
            kept.insert(pair.key, pair.text);
        }
    }
    Some(kept.into_values().collect::<Vec<_>>().join(", "))
}

fn pairs(text: &str) -> Option<Vec<Pair<'_>>> {
    let (mut found, mut rest) = (vec![], skip_blanks(text));
    while !rest.is_empty() {
        let (key, after_key) = word(rest, '=')?;
        let written = skip_blanks(skip_blanks(after_key).strip_prefix("=>")?);
        let (value, after) = word(written, ',')?;
        let value = Some(value).filter(|value| written.starts_with('"') || !value.eq_ignore_ascii_case("null"));
        found.push(Pair { key, value, text: &rest[..rest.len() - after.len()] });
        let after = skip_blanks(after);
        rest = if after.is_empty() { after } else { skip_blanks(after.strip_prefix(',')?) };
    }
    Some(found)
}

fn skip_blanks(text: &str) -> &str {
    text.trim_start_matches(|c: char| c.is_ascii_whitespace())
}

/// A key or a value, and the text after it. Without quotes it ends at a blank or at `end`.
fn word(text: &str, end: char) -> Option<(String, &str)> {
    let is_quoted = text.starts_with('"');
    let (mut word, mut chars) = (String::new(), text.char_indices().skip(usize::from(is_quoted)));
    while let Some((at, c)) = chars.next() {
        match c {
            '\\' => word.push(chars.next()?.1),
            '"' if is_quoted => return Some((word, &text[at + 1..])),
            _ if !is_quoted && (c == end || c.is_ascii_whitespace()) => return Some((word, &text[at..])),
            _ => word.push(c),
        }
    }
    (!is_quoted).then_some((word, ""))
}
