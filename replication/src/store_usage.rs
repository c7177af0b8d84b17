//! What a store holds and how much more its disk takes. Nodes tell each other in their heartbeats, and placement decides by it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use meridian_storage::engine::DiskSpace;
use meridian_storage::key::INDEX_PREFIX_BYTES;
use serde::{Deserialize, Serialize};

/// A range up to this size is copied in a moment, so it never waits for larger ones.
pub(crate) const SMALL_RANGE_BYTES: u64 = 4 << 20;
/// A store reports its replica counts for this many tables, and as many indexes: those of which it has most.
const TABLES_MAX: usize = 64;
/// Sizes differ notably by more than this part of them, and by at least so many bytes.
const NOTABLE_PART: u64 = 64;
const NOTABLE_BYTES_MIN: u64 = 1 << 20;

/// The prefix that all keys of a table share. The co-located tables of a database count as one table.
pub(crate) type TablePrefix = [u8; 5];

/// The table of the range that begins at `start`.
pub(crate) fn table_of(start: &[u8]) -> TablePrefix {
    std::array::from_fn(|at| start.get(at).copied().unwrap_or(0))
}

/// The prefix that all keys of an index share.
pub(crate) type IndexPrefix = [u8; INDEX_PREFIX_BYTES];

/// The index of the range that begins at `start`.
pub(crate) fn index_of(start: &[u8]) -> IndexPrefix {
    std::array::from_fn(|at| start.get(at).copied().unwrap_or(0))
}

/// What a store has of one index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct IndexUsage {
    pub replicas: u32,
    pub leases: u32,
}

/// The contents and free space of one store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreUsage {
    /// The bytes of all replicas on the disk, approximately.
    pub(crate) bytes: u64,
    /// Bytes that can be written before the store refuses writes; `None` if there is no known limit.
    pub(crate) available: Option<u64>,
    /// Bytes that the store keeps free beyond those.
    pub(crate) reserve: u64,
    /// Replicas by table, for tables with more than one.
    tables: BTreeMap<TablePrefix, u32>,
    /// The same by index. Which indexes are listed does not depend on leases, so moving a lease never changes what is known.
    indexes: BTreeMap<IndexPrefix, IndexUsage>,
}

impl StoreUsage {
    /// The usage of a store with these replicas, each given by its first key and its bytes, in key order.
    pub(crate) fn of<'a>(replicas: impl IntoIterator<Item = (&'a [u8], u64)>, space: Option<DiskSpace>) -> Self {
        let (mut bytes, mut tables, mut indexes) = (0, Vec::new(), Vec::new());
        for (start, size) in replicas {
            bytes += size;
            count_in_order(&mut tables, table_of(start));
            count_in_order(&mut indexes, index_of(start));
        }
        let indexes = largest(indexes).map(|(index, replicas)| (index, IndexUsage { replicas, leases: 0 })).collect();
        StoreUsage { bytes, tables: largest(tables).collect(), indexes, ..StoreUsage::default() }.with_space(space)
    }

    /// Adds the leases that the store holds, each given by the first key of its range.
    pub(crate) fn with_leases<'a>(mut self, starts: impl IntoIterator<Item = &'a [u8]>) -> Self {
        for start in starts {
            self.adjust_leases(index_of(start), 1);
        }
        self
    }

    pub(crate) fn with_space(self, space: Option<DiskSpace>) -> Self {
        StoreUsage { available: space.map(|space| space.available), reserve: space.map_or(0, |space| space.reserve), ..self }
    }

    /// Whether the store should give up data.
    pub(crate) fn is_nearly_full(&self) -> bool {
        self.available.is_some_and(|available| available <= (self.reserve / 2).max(self.bytes.saturating_add(available) / 20))
    }

    /// Whether placement could decide otherwise by `other`. A few writes make no such difference.
    pub(crate) fn differs_notably(&self, other: &StoreUsage) -> bool {
        let differ = |own: u64, other: u64| own.abs_diff(other) > (own.min(other) / NOTABLE_PART).max(NOTABLE_BYTES_MIN);
        let space_differs = match (self.available, other.available) {
            (Some(own), Some(other)) => differ(own, other),
            (own, other) => own != other,
        };
        space_differs
            || differ(self.bytes, other.bytes)
            || (self.reserve, &self.tables, &self.indexes) != (other.reserve, &other.tables, &other.indexes)
    }

    /// The replicas of a table. `None`: the store has not reported it, and may have many.
    pub(crate) fn replicas_of(&self, table: TablePrefix) -> Option<u32> {
        self.tables.get(&table).copied().or((self.tables.len() < TABLES_MAX).then_some(0))
    }

    /// The same for an index, with its leases.
    pub(crate) fn index(&self, index: IndexPrefix) -> Option<IndexUsage> {
        self.indexes.get(&index).copied().or((self.indexes.len() < TABLES_MAX).then_some(IndexUsage::default()))
    }

    pub(crate) fn indexes(&self) -> impl Iterator<Item = (&IndexPrefix, &IndexUsage)> {
        self.indexes.iter()
    }

    /// Accounts for a lease that comes (`sign` 1) or goes (-1).
    pub(crate) fn adjust_leases(&mut self, index: IndexPrefix, sign: i32) {
        if let Some(usage) = self.indexes.get_mut(&index) {
            usage.leases = usage.leases.saturating_add_signed(sign);
        }
    }

    /// Accounts for a replica that is about to come (`sign` 1) or go (-1).
    pub(crate) fn adjust(&mut self, table: TablePrefix, index: IndexPrefix, bytes: u64, sign: i32) {
        let change = i64::try_from(bytes).unwrap_or(i64::MAX) * i64::from(sign);
        self.bytes = self.bytes.saturating_add_signed(change);
        self.available = self.available.map(|available| available.saturating_add_signed(-change));
        if let Some(count) = self.replicas_of(table) {
            self.tables.insert(table, count.saturating_add_signed(sign));
        }
        if let Some(usage) = self.index(index) {
            self.indexes.insert(index, IndexUsage { replicas: usage.replicas.saturating_add_signed(sign), ..usage });
        }
    }
}

/// Counts one more of `prefix`. Equal prefixes come one after the other.
fn count_in_order<P: PartialEq>(counts: &mut Vec<(P, u32)>, prefix: P) {
    match counts.last_mut() {
        Some((last, count)) if *last == prefix => *count += 1,
        _ => counts.push((prefix, 1)),
    }
}

/// The counts that are worth reporting.
fn largest<P>(mut counts: Vec<(P, u32)>) -> impl Iterator<Item = (P, u32)> {
    counts.retain(|(_, count)| *count > 1);
    counts.sort_by_key(|(_, count)| Reverse(*count));
    counts.into_iter().take(TABLES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_largest_tables_are_reported() {
        let keys: Vec<[u8; 6]> = (0..100).flat_map(|table| (0..table).map(move |range| [0x10, 0, 0, 0, table, range])).collect();
        let usage = StoreUsage::of(keys.iter().map(|key| (&key[..], 10)), Some(DiskSpace::new(700, 200)));
        assert_eq!((usage.bytes, usage.available, usage.reserve), (49_500, Some(500), 200));
        assert_eq!([99, 36, 35].map(|table| usage.replicas_of([0x10, 0, 0, 0, table])), [Some(99), Some(36), None]);
        assert_eq!(StoreUsage::default().replicas_of(table_of(b"a")), Some(0));
    }
}
