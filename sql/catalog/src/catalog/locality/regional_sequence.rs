//! Regional sequences: `WITH (regional_sequences = on)` makes each region draw the values of a table's sequences from a counter of its own.
//!
//! With n regions, the one at position `value mod n` *owns* a value, and only its counter gives that value out. After a draw, the
//! other counters are raised past it in the background (S6), so values ascend across regions.
//!
//! ```text
//!   sequence_key(oid)                                                  the state that was last set for all regions
//!   sequence_key(2³² − 1) ‖ be32 database ‖ be32 region ‖ be32 oid     the counter of one region
//!   prefix of CLAIM_INDEX ‖ owning region ‖ be64 key ‖ be32 region     a claim, without a value
//! ```
//! **(RS1) If the primary key is such a column, a row outside the region that owns its key has a *claim* in that region.** So the owner alone can tell
//! that a key is free. That does not depend on the counters: explicit values, `setval` and `RESTART` cannot cause a duplicate.
//!
//! Keys up to a *floor*, the highest key when the owners were assigned, have no owner.

use meridian_storage::Key;
use meridian_txn::api::{CountRule, CountState, FollowingCounter};

use super::parameters::value_of;
use crate::catalog::descriptor::{Oid, RelationDescriptor, RelationKind};
use crate::catalog::keys::{partition_prefix, sequence_key};
use crate::types::DataType;

/// The storage parameter of the table.
pub const PARAMETER: &str = "regional_sequences";
/// The id of the hidden index of claims. No descriptor lists it.
pub(super) const CLAIM_INDEX: u32 = 1 << 29;

/// The numbers of the regions that a table's parameter asks to have counters. Empty if it is off.
pub fn wanted_regions(table: &RelationDescriptor) -> Vec<i32> {
    let is_on = |value: &str| value.eq_ignore_ascii_case("on") || value.starts_with(['1', 't', 'T', 'y', 'Y']);
    table.by_row().filter(|_| value_of(table, PARAMETER).is_some_and(is_on)).map(|by_row| by_row.numbers()).unwrap_or_default()
}

/// Where the counters of one region of a database lie.
pub(super) fn counters_prefix(database: Oid, region: i32) -> Vec<u8> {
    [&sequence_key(Oid::MAX)[..], &database.to_be_bytes(), &region.to_be_bytes()].concat()
}

/// The stored rows of a sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counters {
    /// The sequence.
    pub sequence: Oid,
    /// Its database.
    pub database: Oid,
    /// The numbers of the regions that have a counter. Empty unless the sequence is regional.
    pub regions: Vec<i32>,
}

impl Counters {
    /// Those of any sequence.
    pub fn of(sequence: &RelationDescriptor) -> Counters {
        Counters { sequence: sequence.id, database: sequence.database, regions: sequence.counter_regions.clone() }
    }

    fn key(&self, region: i32) -> Key {
        [&counters_prefix(self.database, region)[..], &self.sequence.to_be_bytes()].concat().into()
    }

    /// The keys of all rows. The sequence stands where the most advanced of them does.
    pub fn keys(&self) -> Vec<Key> {
        [sequence_key(self.sequence)].into_iter().chain(self.regions.iter().map(|region| self.key(*region))).collect()
    }

    /// The counter that a session in `region` draws from, and how it counts. `rule` is that of the whole sequence.
    pub fn for_region(&self, region: Option<i32>, rule: CountRule) -> (Key, CountRule) {
        match self.regions.iter().find(|other| Some(**other) == region).or(self.regions.first()) {
            Some(region) => (self.key(*region), CountRule { increment: self.regions.len() as i64, ..rule }),
            None => (sequence_key(self.sequence), rule),
        }
    }

    /// The counters of all regions but the one at `leader`.
    pub fn followers(&self, leader: &Key) -> Vec<FollowingCounter> {
        let group = |region: i32| (u64::from(self.database) << u32::BITS) | u64::from(region.cast_unsigned());
        let all = self.regions.iter().map(|region| FollowingCounter { key: self.key(*region), group: group(*region) });
        all.filter(|follower| follower.key != *leader).collect()
    }

    /// The rows with which the sequence stands at `state`. Each region goes on with the first value from there that it owns.
    pub fn rows(&self, state: CountState) -> Vec<(Key, CountState)> {
        let (used, count) = (i128::from(state.last) - i128::from(!state.called), self.regions.len() as i128);
        let of_region = |(region, position): (&i32, i128)| {
            let last = used - (used - position).rem_euclid(count);
            let at_least_bigint = |_| CountState { last: (last + count) as i64, called: false };
            (self.key(*region), i64::try_from(last).map_or_else(at_least_bigint, |last| CountState { last, called: true }))
        };
        [(sequence_key(self.sequence), state)].into_iter().chain(self.regions.iter().zip(0..).map(of_region)).collect()
    }
}

/// What a table's descriptor records of [`KeyOwners`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyOwnership {
    /// The only column of the key when the owners were assigned.
    pub column: u32,
    /// The highest key at that time.
    pub floor: i64,
    /// The numbers of the regions.
    pub regions: Vec<i32>,
}

/// The owners of the values of a table's primary key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyOwners {
    /// The only column of the key.
    pub column: u32,
    /// The numbers of the regions.
    pub regions: Vec<i32>,
    floor: i64,
    storage: Oid,
}

impl KeyOwners {
    /// The column whose values can have owners: an integer that is the whole primary key.
    pub fn key_column(relation: &RelationDescriptor) -> Option<u32> {
        let RelationKind::Table(table) = &relation.kind else { return None };
        let [key] = table.primary.declared() else { return None };
        let column = table.column(key.column).filter(|column| !column.hidden && relation.by_row().is_some())?;
        matches!(column.ty, DataType::INT2 | DataType::INT4 | DataType::INT8).then_some(column.id)
    }

    /// `None`: the table's keys have no owners.
    pub fn of(relation: &RelationDescriptor) -> Option<KeyOwners> {
        let KeyOwnership { column, floor, regions } = relation.key_ownership.clone()?;
        let is_current = !regions.is_empty() && Self::key_column(relation) == Some(column);
        is_current.then_some(KeyOwners { column, regions, floor, storage: relation.table()?.storage_id })
    }

    /// The key of the claim that a row with `key` in `region` has. `None`: it needs none.
    pub fn claim(&self, key: i64, region: i32) -> Option<Key> {
        let owner = *self.regions.get(key.checked_rem_euclid(self.regions.len() as i64)? as usize)?;
        let claim = || [&partition_prefix(self.storage, CLAIM_INDEX, owner)[..], &key.to_be_bytes(), &region.to_be_bytes()].concat().into();
        (key > self.floor && owner != region).then(claim)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_regions_go_on_with_the_next_values_and_each_with_one_that_it_owns() {
        let counters = Counters { sequence: 9, database: 5, regions: vec![1, 2, 4] };
        let owners = KeyOwners { column: 1, regions: counters.regions.clone(), floor: i64::MIN, storage: 7 };
        let whole = CountRule { start: 1, increment: 1, min: i64::MIN, max: i64::MAX, cycle: false };
        for (last, called) in [(1, false), (1, true), (-5, true), (i64::MIN, false), (i64::MAX - 2, true), (i64::MAX, true)] {
            let (rows, mut drawn) = (counters.rows(CountState { last, called }), Vec::new());
            for region in &counters.regions {
                let (key, rule) = counters.for_region(Some(*region), whole);
                let next = rule.numbers(rows.iter().find(|row| row.0 == key).unwrap().1, 1).map(|numbers| numbers.first);
                assert_eq!(next.and_then(|next| owners.claim(next, *region)), None);
                drawn.extend(next);
            }
            drawn.sort_unstable();
            assert_eq!(drawn, (0..3).filter_map(|n| last.checked_add(n + i64::from(called))).collect::<Vec<_>>());
        }
    }
}
