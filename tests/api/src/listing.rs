//! The public items of one crate, and their file.
//!
//! ```text
//! type Span: exhaustive struct         an item: its kind, its public path and its signature
//!     impls Clone Debug                traits without parameters or associated types
//!     field start: Bytes               any other member
//!     fn contains: (&self, &[u8]) -> bool
//! mod key
//! type key::Span: like Span            the same signature and members as that path
//! ```

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context, Result};

const HEADER: &str = "# The public items of this crate. docs/reference/rust-api.md says how to change this file.";
const INDENT: &str = "    ";

/// Signatures by kind and name, such as `fn new` or `impl Clone`.
pub type Members = BTreeMap<String, String>;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    pub signature: String,
    pub members: Members,
}

impl Entry {
    pub fn plain(signature: String) -> Self {
        Entry { signature, members: Members::new() }
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// By kind and path, such as `type key::Span`.
    pub entries: BTreeMap<String, Entry>,
}

impl Listing {
    pub fn parse(text: &str) -> Result<Listing> {
        let mut items: Vec<(String, Entry)> = Vec::new();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (key, signature) = line.trim().split_once(": ").unwrap_or((line.trim(), ""));
            if !line.starts_with(INDENT) {
                items.push((key.to_owned(), Entry::plain(signature.to_owned())));
                continue;
            }
            let (_, entry) = items.last_mut().with_context(|| format!("{key} belongs to no item"))?;
            match key.strip_prefix("impls ") {
                Some(traits) => entry.members.extend(traits.split(' ').map(|name| (format!("impl {name}"), String::new()))),
                None => _ = entry.members.insert(key.to_owned(), signature.to_owned()),
            }
        }
        let written: BTreeMap<String, Entry> = items.into_iter().collect();
        let mut listing = Listing::default();
        for (key, entry) in &written {
            let entry = match entry.signature.strip_prefix("like ") {
                Some(path) => written.get(&format!("type {path}")).with_context(|| format!("{key}: {path} is not listed"))?,
                None => entry,
            };
            listing.entries.insert(key.clone(), entry.clone());
        }
        Ok(listing)
    }

    /// Adds the items and members that only `other` has. Takes a signature from `other` only if `replaces(own, other)`.
    pub fn merge(&mut self, other: &Listing, replaces: fn(&str, &str) -> bool) {
        let update = |own: &mut String, other: &str| {
            if replaces(own, other) {
                other.clone_into(own);
            }
        };
        for (key, offered) in &other.entries {
            let entry = self.entries.entry(key.clone()).or_insert_with(|| offered.clone());
            update(&mut entry.signature, &offered.signature);
            for (member, signature) in &offered.members {
                update(entry.members.entry(member.clone()).or_insert_with(|| signature.clone()), signature);
            }
        }
    }
}

impl fmt::Display for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}")?;
        let mut sorted: Vec<(&String, &Entry)> = self.entries.iter().collect();
        sorted.sort_by_key(|&(key, _)| path_of(key));
        let mut first_paths: BTreeMap<(&str, &Entry), &str> = BTreeMap::new();
        for (key, entry) in sorted {
            let path = path_of(key);
            // Small types with different names are often equal by chance.
            let name = if entry.members.len() < 10 { path.rsplit("::").next().unwrap_or(path) } else { "" };
            let first_path = *first_paths.entry((name, entry)).or_insert(path);
            if first_path != path && !entry.members.is_empty() {
                writeln!(f, "{key}: like {first_path}")?;
            } else {
                writeln!(f, "{}", line(key, &entry.signature))?;
                write_members(f, &entry.members)?;
            }
        }
        Ok(())
    }
}

fn path_of(key: &str) -> &str {
    key.split_once(' ').map_or(key, |(_, path)| path)
}

pub fn line(key: &str, signature: &str) -> String {
    if signature.is_empty() { key.to_owned() } else { format!("{key}: {signature}") }
}

fn write_members(f: &mut fmt::Formatter<'_>, members: &Members) -> fmt::Result {
    let (mut traits, mut others) = (Vec::new(), Vec::new());
    for (key, signature) in members {
        match key.strip_prefix("impl ") {
            Some(name) if signature.is_empty() && !name.contains([' ', '<']) => traits.push(name),
            _ => others.push(line(key, signature)),
        }
    }
    if !traits.is_empty() {
        writeln!(f, "{INDENT}impls {}", traits.join(" "))?;
    }
    others.iter().try_for_each(|other| writeln!(f, "{INDENT}{other}"))
}
