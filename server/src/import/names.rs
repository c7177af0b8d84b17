//! Names: a file's as SQL writes them, and a table's columns for them.

use sha2::{Digest, Sha256};

/// Bytes of a name in PostgreSQL.
pub(crate) const NAME_BYTES_MAX: usize = 63;

/// Columns that every table has.
const SYSTEM_COLUMNS: [&str; 6] = ["tableoid", "ctid", "xmin", "xmax", "cmin", "cmax"];

/// A name for SQL: `Order ID` and `orderId` are `order_id`.
pub(crate) fn plain(name: &str) -> String {
    truncated(&snake_case(name), NAME_BYTES_MAX).to_owned()
}

fn truncated(name: &str, bytes: usize) -> &str {
    (0..=bytes).rev().find_map(|end| name.get(..end)).unwrap_or_default()
}

/// A long name without its middle, since the names of a survey's columns often differ only at the end.
fn abbreviated(name: &str) -> String {
    if name.len() <= NAME_BYTES_MAX {
        return name.to_owned();
    }
    let half = NAME_BYTES_MAX / 2;
    let tail = (name.len() - half..name.len()).find_map(|start| name.get(start..)).unwrap_or_default();
    let words = tail.split_once('_').map_or(tail, |(_, words)| words);
    format!("{}_{words}", truncated(name, half).trim_end_matches('_'))
}

/// The beginning of a long name, and a hash of all of it.
fn hashed(name: &str) -> String {
    let hash: String = Sha256::digest(name)
        .iter()
        .take(4)
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect();
    format!("{}_{hash}", truncated(name, NAME_BYTES_MAX - hash.len() - 1))
}

/// Shortens a name so that it differs from the `others`. The result does not depend on their order, so a second file finds the same columns.
fn shortened(name: &str, others: &[String]) -> String {
    let is_distinct = |shorten: &dyn Fn(&str) -> String| others.iter().all(|other| other == name || shorten(other) != shorten(name));
    let beginning = |name: &str| truncated(name, NAME_BYTES_MAX).to_owned();
    if name.len() <= NAME_BYTES_MAX || is_distinct(&beginning) {
        beginning(name)
    } else if is_distinct(&abbreviated) {
        abbreviated(name)
    } else {
        hashed(name)
    }
}

fn snake_case(name: &str) -> String {
    let (mut out, mut before) = (String::new(), ' ');
    for character in name.trim().chars() {
        if !character.is_alphanumeric() {
            before = ' ';
            continue;
        }
        let new_word = before == ' ' || (character.is_uppercase() && (before.is_lowercase() || before.is_numeric()));
        if new_word && !out.is_empty() {
            out.push('_');
        }
        out.extend(character.to_lowercase());
        before = character;
    }
    if out.starts_with(|c: char| c.is_numeric()) {
        out.insert(0, '_');
    }
    out
}

/// Names for the columns of a new table: different ones, and one for each that has none.
pub(crate) fn unique(names: &[String]) -> Vec<String> {
    let mut given: Vec<String> = vec![];
    let full: Vec<String> = names.iter().map(|name| snake_case(name)).collect();
    for (at, name) in full.iter().enumerate() {
        let name = if name.is_empty() { format!("column_{}", at + 1) } else { shortened(name, &full) };
        let numbered = |n: usize| {
            let suffix = if n == 1 { String::new() } else { format!("_{n}") };
            format!("{}{suffix}", truncated(&name, NAME_BYTES_MAX - suffix.len()))
        };
        // A numbered name must not take the name that a later column has of its own.
        let is_free = |other: &String| {
            !given.contains(other) && !SYSTEM_COLUMNS.contains(&other.as_str()) && (*other == name || !full.contains(other))
        };
        let free = (1..).map(numbered).find(is_free);
        given.extend(free);
    }
    given
}

/// Letters and digits alone: what two spellings of a name have in common.
fn bare(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// How well a table's column fits a name of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Likeness {
    /// Not at all.
    None,
    /// But for a letter or two, or a unit.
    Near,
    /// But for case, spaces and signs.
    Same,
}

/// Compares a name of the file with a column of the table.
pub(crate) fn likeness(name: &str, column: &str) -> Likeness {
    let (name, column) = (bare(name), bare(column));
    if name == column && !name.is_empty() {
        return Likeness::Same;
    }
    let shorter = name.len().min(column.len());
    let begins = shorter >= 4 && (name.starts_with(&column) || column.starts_with(&name));
    let slips = distance(&name, &column);
    if begins || (slips == 1 && shorter >= 4) || (slips == 2 && shorter >= 7) { Likeness::Near } else { Likeness::None }
}

/// Letters that must be changed, added or taken away to make one word of the other.
fn distance(one: &str, other: &str) -> usize {
    let other: Vec<char> = other.chars().collect();
    let mut row: Vec<usize> = (0..=other.len()).collect();
    for (at, letter) in one.chars().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], at + 1);
        for (column, wanted) in other.iter().enumerate() {
            let change = diagonal + usize::from(letter != *wanted);
            diagonal = row[column + 1];
            row[column + 1] = change.min(diagonal + 1).min(row[column] + 1);
        }
    }
    row[other.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_for_sql() {
        assert_eq!(
            ["Order ID", "orderId", " ORDER-ID ", "2019", "Größe (cm)", "HTTPStatus", "a1B"].map(plain),
            ["order_id", "order_id", "order_id", "_2019", "größe_cm", "httpstatus", "a1_b"]
        );
        assert_eq!(unique(&["a".into(), "A".into(), String::new(), "a".into()]), ["a", "a_2", "column_3", "a_3"]);
    }

    #[test]
    fn names_that_match() {
        assert_eq!(likeness("Order ID", "order_id"), Likeness::Same);
        assert_eq!(likeness("Adress", "address"), Likeness::Near);
        assert_eq!(likeness("Weight (kg)", "weight"), Likeness::Near);
        assert_eq!(likeness("name", "city"), Likeness::None);
        assert_eq!(likeness("", "city"), Likeness::None);
    }
}
