//! Row estimates for tables that have grown far beyond their statistics.
//!
//! A gateway adds up the rows that it inserts and deletes. Once a table has [`FACTOR`] times the rows that its plans assume, the gateway raises its
//! own estimate, which invalidates those plans. The next ANALYZE replaces the estimate. Nothing is stored, and other gateways wait for that ANALYZE.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_txn::api::Fingerprint;

use super::descriptor::Oid;
use super::snapshot::{CatalogSnapshot, ColumnStatistics, next_version};
use super::store::CatalogStore;

/// Growth at which statements are planned again.
const FACTOR: u64 = 4;
/// Rows that the planner assumes for a table without statistics. Statistics of fewer rows say nothing about a table that has outgrown them.
pub const DEFAULT_ROWS: u64 = 1000;

impl CatalogStore {
    /// Records that this gateway has added `rows` rows to a table. A negative number stands for deleted rows.
    pub fn count_growth(&self, table: Oid, rows: i64) {
        let mut added = self.added_rows.lock();
        let latest = self.latest();
        if !added.contains_key(&table) {
            added.retain(|table, _| latest.relations.contains_key(table));
        }
        let total = added.entry(table).or_default();
        *total = total.saturating_add(rows);
        let present = latest.row_counts.get(&table).copied().unwrap_or(0).saturating_add_signed(*total);
        let assumed = latest.expected_rows(table).unwrap_or(DEFAULT_ROWS);
        if present >= assumed.saturating_mul(FACTOR).max(DEFAULT_ROWS) && latest.relations.contains_key(&table) {
            let mut cache = self.cache.write();
            let mut snapshot = (*cache.newest).clone();
            snapshot.stored.grown.insert(table, present);
            snapshot.version = next_version();
            cache.newest = Arc::new(snapshot);
        }
    }
}

impl CatalogSnapshot {
    /// The rows that plans assume for a table: those of the last ANALYZE, unless it has outgrown them. `None`: unknown.
    pub fn expected_rows(&self, table: Oid) -> Option<u64> {
        let analyzed = self.row_counts.get(&table);
        self.stored.grown.get(&table).or(analyzed).copied()
    }

    /// The column statistics that plans may rely on.
    pub fn usable_column_statistics(&self, table: Oid) -> Option<&BTreeMap<u32, ColumnStatistics>> {
        let is_outgrown = self.stored.grown.contains_key(&table) && self.row_counts.get(&table).is_none_or(|rows| *rows < DEFAULT_ROWS);
        self.column_statistics.get(&table).filter(|_| !is_outgrown)
    }

    /// Changes whenever the estimates for a table do.
    pub(super) fn estimate_fingerprint(&self, table: Oid) -> Option<Fingerprint> {
        let grown = self.stored.grown.get(&table).map(|rows| Fingerprint::of(Some(&bytes::Bytes::copy_from_slice(&rows.to_be_bytes()))));
        grown.or_else(|| self.stored.analyzed.get(&table).copied())
    }

    /// Takes over the raised estimates of a snapshot whose statistics are at least as new.
    pub(super) fn take_growth(&mut self, from: &CatalogSnapshot) {
        let exists = |(table, _): &(&Oid, &u64)| super::uses::unnoted(|| self.relations.contains_key(table));
        self.stored.grown = from.stored.grown.iter().filter(exists).map(|(table, rows)| (*table, *rows)).collect();
    }
}
