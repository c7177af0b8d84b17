//! Updates of one transaction that take a unique key from each other.
//!
//! A stream has each row's net change, so a swap of two keys would violate the subscriber's index in either order. An update whose old key
//! another update takes is therefore sent as a delete and an insert. Keys are compared by hash, and a false match only splits an update.

use std::hash::{BuildHasher, Hash, Hasher};

use meridian_storage::row::{ColumnValue, RowReader, columns_equal};
use rustc_hash::{FxBuildHasher, FxHashMap, FxHasher};

use crate::catalog::descriptor::{IndexDescriptor, TableDescriptor};
use crate::error::Result;
use crate::value::key_is_exact;

/// With more new keys in one window, every update of a key is split.
const KEYS_MAX: usize = 1 << 20;

/// A unique or exclusion index other than the one with the rows.
pub(super) struct UniqueKey {
    oid: u32,
    /// The columns that its entries depend on, ascending.
    watched: Vec<u32>,
    /// Those of its keys in which conflicting rows have the same bytes.
    hashed: Vec<u32>,
    are_nulls_equal: bool,
}

impl UniqueKey {
    pub fn all_of(table: &TableDescriptor) -> Vec<UniqueKey> {
        let is_checked_at_once = |index: &&IndexDescriptor| (index.unique || index.exclusion.is_some()) && index.deferrable.is_none();
        table.indexes.iter().filter(is_checked_at_once).map(|index| UniqueKey::of(table, index)).collect()
    }

    fn of(table: &TableDescriptor, index: &IndexDescriptor) -> UniqueKey {
        let keys = || index.declared().iter().enumerate().filter_map(|(place, key)| Some((place, table.column(key.column)?)));
        let expressions: Vec<&String> = keys().filter_map(|(_, column)| column.generated.as_ref()).chain(&index.predicate).collect();
        let is_named = |name: &str| expressions.iter().any(|text| text.contains(name) || name.contains('"'));
        let columns = table.columns.iter().filter(|column| keys().any(|(_, key)| key.id == column.id) || is_named(&column.name));
        let mut watched: Vec<u32> = columns.map(|column| column.id).collect();
        watched.sort_unstable();
        // A column of the primary key is not in the row's value, and a missing one reads as its default.
        let is_in_value = |id: u32| table.primary.keys.iter().all(|key| key.column != id);
        let comparable = keys().filter(|(place, column)| {
            let is_equality = index.exclusion.as_ref().is_none_or(|exclusion| exclusion.is_equal(*place));
            let is_stored = column.generated.is_none() && column.missing_value.is_none() && is_in_value(column.id);
            is_equality && is_stored && key_is_exact(column.ty.stored()) && index.sort_keys.is_none()
        });
        let hashed = comparable.map(|(_, column)| column.id).collect();
        UniqueKey { oid: index.oid, watched, hashed, are_nulls_equal: index.nulls_not_distinct }
    }

    pub fn depends_on(&self, column: u32) -> bool {
        self.watched.contains(&column)
    }

    pub fn is_changed(&self, old: &[u8], new: &[u8]) -> Result<bool> {
        Ok(!columns_equal(old, new, &self.watched)?)
    }

    /// Stands for all keys of this index in one transaction.
    fn hash_of_any(&self, commit: u64) -> u64 {
        FxBuildHasher.hash_one((commit, self.oid, u8::MAX))
    }

    /// `None`: the row conflicts with no other.
    fn hash(&self, commit: u64, row: &[u8]) -> Result<Option<u64>> {
        let mut hasher = FxHasher::default();
        (commit, self.oid).hash(&mut hasher);
        for column in &self.hashed {
            match RowReader::new(row).find(*column)?.unwrap_or(ColumnValue::Null) {
                ColumnValue::Null if !self.are_nulls_equal => return Ok(None),
                ColumnValue::Null => hasher.write_u8(2),
                ColumnValue::Bool(value) => value.hash(&mut hasher),
                ColumnValue::Int(value) => value.hash(&mut hasher),
                ColumnValue::Float(value) => value.to_bits().hash(&mut hasher),
                ColumnValue::Bytes(value) => value.hash(&mut hasher),
            }
        }
        Ok(Some(hasher.finish()))
    }
}

/// How many updates have taken each key, by transaction.
#[derive(Default)]
pub(super) struct TakenKeys(FxHashMap<u64, u32>);

impl TakenKeys {
    /// Notes an update. Returns whether it changes any of `keys`.
    pub fn note(&mut self, keys: &[UniqueKey], commit: u64, old: &[u8], new: &[u8]) -> Result<bool> {
        let mut is_changed = false;
        for key in keys {
            if key.is_changed(old, new)? {
                is_changed = true;
                key.hash(commit, new)?
                    .filter(|_| self.0.len() < KEYS_MAX)
                    .into_iter()
                    .for_each(|hash| *self.0.entry(hash).or_default() += 1);
            }
        }
        Ok(is_changed)
    }

    /// Notes a transient row, whose keys are not known yet.
    pub(crate) fn note_unknown(&mut self, keys: &[UniqueKey], commit: u64) {
        if self.0.len() < KEYS_MAX {
            self.0.extend(keys.iter().map(|key| (key.hash_of_any(commit), 1)));
        }
    }

    /// Whether another row may take a key that this one gives up.
    pub(crate) fn must_split(&self, keys: &[UniqueKey], commit: u64, old: &[u8], new: &[u8]) -> Result<bool> {
        for key in keys {
            let (true, Some(given_up)) = (key.is_changed(old, new)?, key.hash(commit, old)?) else { continue };
            let by_itself = u32::from(key.hash(commit, new)? == Some(given_up));
            let is_taken = self.0.get(&given_up).is_some_and(|takers| *takers > by_itself);
            if is_taken || self.0.len() >= KEYS_MAX || self.0.contains_key(&key.hash_of_any(commit)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
