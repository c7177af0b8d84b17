//! Bulk loads: where their rows lie, and how a transaction writes them.

use meridian_storage::{Key, Span};

/// The table or index that a load writes.
#[derive(Clone, Debug)]
pub struct LoadTarget {
    /// The prefix of its keys.
    pub prefix: Key,
    /// The prefixes of the buckets in which it has keys too, if it is co-located.
    pub buckets: Vec<Key>,
}

impl LoadTarget {
    /// A target that is not co-located.
    pub fn new(prefix: Key) -> Self {
        LoadTarget { prefix, buckets: Vec::new() }
    }

    /// The spans of all its keys.
    pub(crate) fn spans(&self) -> impl Iterator<Item = Span> {
        let in_buckets = self.buckets.iter().map(|bucket| Span::prefix([&bucket[..], &self.prefix].concat()));
        std::iter::once(Span::prefix(self.prefix.clone())).chain(in_buckets)
    }
}

/// How a load writes its rows, from the fastest way to the slowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadMethod {
    /// As sorted files of versions, with `BulkWrites::ingest`.
    Files,
    /// As intents that are sent at once, with `BulkWrites::write_intents`.
    Intents,
    /// Through the write buffer, like any other rows.
    Buffer,
}

/// Whether a load has enough rows for files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadSize {
    /// Files would be too small, or the caller cannot write them.
    Small,
    /// It has.
    Large,
}
