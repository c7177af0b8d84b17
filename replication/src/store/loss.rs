//! A store that has lost a part of its log: what it held, and how it is made fit to go on with what is left.
//!
//! A replica that forgets how it voted may vote twice in one term. One that forgets entries which it acknowledged may elect a leader that lacks them. So
//! a node of a cluster gives a damaged store up and comes back as another node, whose replicas have never promised anything. The old ones count as dead
//! for ever.
//!
//! Sometimes too many replicas are lost for that, or there is no other node. Then an operator has the store go on ([`go_on`]):
//!
//! * Every replica leaps over the terms in which it may have voted, so that no term gets two leaders.
//! * What it had acknowledged is gone. If no other replica has it, so are the commits in it.
//! * Range ids that were given out are not given out again, and the silence after a start is as long as any promise can have reached.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use meridian_storage::Engine;
use meridian_storage::engine::{Batch, Reader, Space, StorageError};
use raft::prelude::HardState;

use super::codec::{self, RaftMessage as _, corrupt};
use super::layout;
use crate::api::{RangeDescriptor, RangeId, ReplicaId};

/// More terms than any group goes through while a log is as long as it may become.
const TERMS: u64 = 1 << 20;
/// More range ids than a node gives out in that time.
const RANGE_IDS: u64 = 1 << 20;
/// Farther than any promise.
const REACH: Duration = Duration::from_secs(10);

/// The ranges whose log a key with these first bytes belongs to.
pub fn ranges_of(prefixes: &BTreeSet<[u8; 8]>) -> BTreeSet<RangeId> {
    prefixes.iter().map(|prefix| RangeId(u64::from_be_bytes(*prefix))).filter(|range| range.0 != 0).collect()
}

/// The ranges that have a replica in a store, with its id, as far as they are legible.
pub fn replicas_in(reader: &dyn Reader) -> Result<Vec<(ReplicaId, RangeDescriptor)>, StorageError> {
    let (lower, upper) = layout::kind_bounds(1);
    let mut cursor = reader.cursor(Space::Meta, &lower, &upper)?;
    let mut found = Vec::new();
    cursor.seek_to_first();
    while cursor.valid() {
        let range = layout::range_of(cursor.key()).ok_or_else(|| corrupt("a key among the replicas"))?;
        if cursor.key() == layout::record_key(range) {
            let record: layout::ReplicaRecord = codec::from_bytes(cursor.value(), "replica record")?;
            found.push((record.replica, record.descriptor));
        }
        cursor.seek(&layout::replica_meta_bounds(range).1);
    }
    cursor.status()?;
    Ok(found)
}

/// Makes a store fit to go on although it has lost records of its log.
pub fn go_on(engine: &dyn Engine) -> Result<(), StorageError> {
    let mut batch = Batch::new();
    for (replica, descriptor) in replicas_in(engine)? {
        let key = layout::hard_state_key(descriptor.id, replica);
        let known = engine.get(Space::Log, &key)?.map(|bytes| HardState::parse(&bytes, "hard state")).transpose()?.unwrap_or_default();
        let term = known.term.max(layout::read_applied(engine, descriptor.id)?.term) + TERMS;
        batch.put(Space::Log, key, HardState { term, vote: 0, ..known }.bytes());
    }
    let next = match engine.get(Space::Log, &layout::StoreKey::RangeIdCounter.key())? {
        Some(bytes) => u64::from_be_bytes(bytes.as_ref().try_into().map_err(|_| corrupt("range id counter"))?),
        None => 1,
    };
    batch.put(Space::Log, layout::StoreKey::RangeIdCounter.key(), Bytes::copy_from_slice(&(next + RANGE_IDS).to_be_bytes()));
    layout::put_reach(&mut batch, REACH);
    engine.append(&batch)?;
    engine.sync()
}

#[cfg(test)]
mod tests {
    use meridian_storage::MemoryEngine;

    use super::super::Store;
    use super::*;
    use crate::api::NodeId;

    #[test]
    fn every_replica_leaps_over_the_terms_in_which_it_may_have_voted() {
        let engine = MemoryEngine::new();
        Store::bootstrap(&engine, NodeId(1), 7).unwrap();
        let replicas = replicas_in(&engine).unwrap();
        assert_eq!(replicas.len(), 3);
        for _ in 0..2 {
            let term = |range| {
                let bytes = engine.get(Space::Log, &layout::hard_state_key(range, ReplicaId(1))).unwrap();
                bytes.map_or(crate::api::INITIAL_TERM, |bytes| HardState::parse(&bytes, "").unwrap().term)
            };
            let before: Vec<u64> = replicas.iter().map(|(_, d)| term(d.id)).collect();
            go_on(&engine).unwrap();
            assert!(replicas.iter().zip(before).all(|((_, d), before)| term(d.id) == before + TERMS));
        }
        assert_eq!(layout::read_reach(&engine).unwrap(), REACH);
        let prefix = layout::entry_key(RangeId(3), ReplicaId(1), 11)[..8].try_into().unwrap();
        assert_eq!(ranges_of(&[prefix, [0; 8]].into()), [RangeId(3)].into());
    }
}
