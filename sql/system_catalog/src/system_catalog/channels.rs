//! The channels that a session listens on.

use std::collections::BTreeMap;

/// A set of channels that remembers the order in which they were added.
#[derive(Debug, Default)]
pub struct Channels {
    positions: BTreeMap<String, u64>,
    added: u64,
}

impl Channels {
    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    /// Whether this is one of them.
    pub fn contains(&self, name: &str) -> bool {
        self.positions.contains_key(name)
    }

    /// Adds a channel, unless it is there.
    pub fn add(&mut self, name: String) {
        self.added += 1;
        self.positions.entry(name).or_insert(self.added);
    }

    /// Removes a channel, and returns its name if it was there.
    pub fn remove(&mut self, name: &str) -> Option<String> {
        self.positions.remove_entry(name).map(|(name, _)| name)
    }

    /// The names, oldest first, as `pg_listening_channels()` returns them.
    pub fn in_order(&self) -> Vec<String> {
        let mut names: Vec<(&String, &u64)> = self.positions.iter().collect();
        names.sort_unstable_by_key(|(_, position)| **position);
        names.into_iter().map(|(name, _)| name.clone()).collect()
    }
}

impl From<Vec<String>> for Channels {
    fn from(names: Vec<String>) -> Self {
        Channels { added: names.len() as u64, positions: names.into_iter().zip(0..).collect() }
    }
}
