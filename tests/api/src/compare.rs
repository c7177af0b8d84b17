//! Finds the breaking changes and the additions between a listing and the current items.

use crate::items::Renames;
use crate::listing::{Entry, Listing, line};

pub struct Differences<'r> {
    renames: &'r Renames,
    /// Changes that can stop a program from compiling.
    pub breaking: Vec<String>,
    /// Compatible changes that the listing lacks.
    pub added: Vec<String>,
}

impl<'r> Differences<'r> {
    pub fn new(renames: &'r Renames) -> Self {
        Differences { renames, breaking: Vec::new(), added: Vec::new() }
    }

    /// Adds the differences in the crate `name`.
    pub fn compare(&mut self, name: &str, listed: &Listing, current: &Listing) {
        for (key, old) in &listed.entries {
            let place = format!("{name}: {key}");
            match current.entries.get(key) {
                Some(new) => self.compare_entries(&place, old, new),
                None => self.breaking.push(format!("{place}: removed")),
            }
        }
        for (key, new) in current.entries.iter().filter(|(key, _)| !listed.entries.contains_key(*key)) {
            self.added.push(format!("{name}: {}", line(key, &new.signature)));
        }
    }

    fn compare_entries(&mut self, place: &str, old: &Entry, new: &Entry) {
        self.compare_signatures(place, &old.signature, &new.signature);
        for (key, signature) in &old.members {
            // The key of a trait implementation can name a renamed type.
            let found = new.members.get_key_value(key).or_else(|| new.members.iter().find(|(other, _)| self.is_same(key, other)));
            match found {
                Some((_, current)) => self.compare_signatures(&format!("{place}: {key}"), signature, current),
                None => self.breaking.push(format!("{place}: {key}: removed")),
            }
        }
        for (key, signature) in new.members.iter().filter(|(key, _)| !old.members.contains_key(*key)) {
            let is_breaking = signature.starts_with("required ")
                || (key.starts_with("field ") && old.signature.starts_with("exhaustive struct"))
                || (key.starts_with("variant ") && old.signature.starts_with("exhaustive enum"));
            if is_breaking {
                self.breaking.push(format!("{place}: {key}: added to a released {}", old.signature));
            } else {
                self.added.push(format!("{place}: {}", line(key, signature)));
            }
        }
    }

    fn compare_signatures(&mut self, place: &str, old: &str, new: &str) {
        if allows_more(old, new) {
            self.added.push(format!("{place}: now `{new}`"));
        } else if !self.is_same(old, new) {
            self.breaking.push(format!("{place}: changed from `{old}` to `{new}`"));
        }
    }

    /// Whether the texts differ only in the names of types that are still public under their old names.
    fn is_same(&self, old: &str, new: &str) -> bool {
        if old == new {
            return true;
        }
        let is_delimiter = |character: char| !character.is_alphanumeric() && character != '_';
        let is_same_word = |(old, new): (&str, &str)| old == new || self.renames.contains(&(old.to_owned(), new.to_owned()));
        old.matches(is_delimiter).eq(new.matches(is_delimiter)) && old.split(is_delimiter).zip(new.split(is_delimiter)).all(is_same_word)
    }
}

/// Whether a type has become exhaustive, a function `const`, or a trait's member optional.
pub fn allows_more(old: &str, new: &str) -> bool {
    new.strip_prefix("exhaustive ") == Some(old) || new.strip_prefix("const ") == Some(old) || old.strip_prefix("required ") == Some(new)
}
