//! What a store holds and how much more its disk takes. Nodes tell each other in their heartbeats, and placement decides by it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use meridian_storage::engine::DiskSpace;
use serde::{Deserialize, Serialize};

/// A range up to this size is copied in a moment, so it never waits for larger ones.
pub(crate) const SMALL_RANGE_BYTES: u64 = 4 << 20;
/// A store reports its replica counts for this many tables: those of which it has most.
const TABLES_MAX: usize = 64;

/// The prefix that all keys of a table share. The co-located tables of a database count as one table.
pub(crate) type TablePrefix = [u8; 5];

/// The table of the range that begins at `start`.
pub(crate) fn table_of(start: &[u8]) -> TablePrefix {
    std::array::from_fn(|at| start.get(at).copied().unwrap_or(0))
}

/// The contents and free space of one store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoreUsage {
    /// The bytes of all replicas on the disk, approximately.
    pub bytes: u64,
    /// Bytes that can be written before the store refuses writes; `None` if there is no known limit.
    pub available: Option<u64>,
    /// Bytes that the store keeps free beyond those.
    pub reserve: u64,
    /// Replicas by table, for tables with more than one.
    tables: BTreeMap<TablePrefix, u32>,
}

impl StoreUsage {
    /// The usage of a store with these replicas, each given by its first key and its bytes, in key order.
    pub fn of<'a>(replicas: impl IntoIterator<Item = (&'a [u8], u64)>, space: Option<DiskSpace>) -> Self {
        let (mut bytes, mut tables) = (0, Vec::<(TablePrefix, u32)>::new());
        for (start, size) in replicas {
            bytes += size;
            match tables.last_mut() {
                Some((table, count)) if *table == table_of(start) => *count += 1,
                _ => tables.push((table_of(start), 1)),
            }
        }
        tables.retain(|(_, count)| *count > 1);
        tables.sort_by_key(|(_, count)| Reverse(*count));
        tables.truncate(TABLES_MAX);
        StoreUsage { bytes, tables: tables.into_iter().collect(), ..StoreUsage::default() }.with_space(space)
    }

    pub(crate) fn with_space(self, space: Option<DiskSpace>) -> Self {
        StoreUsage { available: space.map(|space| space.available), reserve: space.map_or(0, |space| space.reserve), ..self }
    }

    /// The replicas of a table. `None`: the store has not reported it, and may have many.
    pub(crate) fn replicas_of(&self, table: TablePrefix) -> Option<u32> {
        self.tables.get(&table).copied().or((self.tables.len() < TABLES_MAX).then_some(0))
    }

    /// Accounts for a replica that is about to come (`sign` 1) or go (-1).
    pub(crate) fn adjust(&mut self, table: TablePrefix, bytes: u64, sign: i32) {
        let change = i64::try_from(bytes).unwrap_or(i64::MAX) * i64::from(sign);
        self.bytes = self.bytes.saturating_add_signed(change);
        self.available = self.available.map(|available| available.saturating_add_signed(-change));
        if let Some(count) = self.replicas_of(table) {
            self.tables.insert(table, count.saturating_add_signed(sign));
        }
    }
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
