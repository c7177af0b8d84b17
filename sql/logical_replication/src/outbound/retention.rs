//! Which changes the change log keeps for slots.
//!
//! From cluster version 11 it keeps them until every slot has them, however long that takes. It gives a slot up at `max_slot_wal_keep_size`, and
//! the oldest one when a disk is nearly full. A slot that reads versions is lost with them, and then holds nothing back.

use meridian_clock::Timestamp;

use super::slot_status::needs_versions_from;
use crate::catalog::replication::log::Head;
use crate::catalog::replication::state::Slot;

/// A full disk costs no slot that holds back less than this.
const EVICTED_BYTES_MIN: u64 = 16 << 20;
/// Nor one that holds back less than this part of the room that is left.
const EVICTED_PART_OF_ROOM: u64 = 4;

/// The limits on what slots hold back.
#[derive(Clone, Copy, Debug, Default)]
pub struct Limits {
    pub slot_bytes_max: Option<u64>,
    /// The bytes that the fullest disk still takes, if it is nearly full.
    pub room: Option<u64>,
    /// A slot that needs versions below this has lost them.
    pub versions_from: Timestamp,
}

/// What the log has to keep.
#[derive(Debug, PartialEq, Eq)]
pub struct Kept<'s> {
    /// The lowest position of a slot that stays.
    pub position: u64,
    /// The slots that are given up.
    pub evicted: Vec<&'s str>,
}

pub fn decide<'s>(slots: impl Iterator<Item = (&'s String, &'s Slot)>, head: &Head, limits: Limits) -> Kept<'s> {
    let has_versions = |slot: &Slot| needs_versions_from(slot).is_none_or(|at| at >= limits.versions_from);
    let position = |(name, slot): (&'s String, &Slot)| Some((slot.confirmed.max(slot.start?.lsn), name.as_str()));
    let mut positions: Vec<(u64, &str)> = slots.filter(|(_, slot)| has_versions(slot)).filter_map(position).collect();
    positions.retain(|(position, _)| *position >= head.trimmed.1);
    positions.sort_unstable();
    let held = |position: u64| head.lsn.saturating_sub(position);
    let mut count = positions.partition_point(|(position, _)| limits.slot_bytes_max.is_some_and(|most| held(*position) > most));
    if let (0, Some((oldest, _)), Some(room)) = (count, positions.first(), limits.room)
        && held(*oldest) >= EVICTED_BYTES_MIN.max(room / EVICTED_PART_OF_ROOM)
    {
        count = positions.partition_point(|(position, _)| position == oldest);
    }
    let position = positions.get(count).map_or(head.lsn, |(position, _)| head.lsn.min(*position));
    Kept { position, evicted: positions[..count].iter().map(|(_, name)| *name).collect() }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::catalog::replication::log::{FIRST_LSN, LogStart};

    const MIB: u64 = 1 << 20;

    /// How many MiB the log keeps, and the slots that it gives up. Each slot is named by the MiB that it lags.
    fn kept(lags: &[u64], limits: Limits) -> (u64, Vec<String>) {
        let head = Head { lsn: FIRST_LSN + 1000 * MIB, ..Head::default() };
        let slot = |lag: &u64| {
            let mut slot = Slot::default();
            (slot.confirmed, slot.start) = (head.lsn - lag * MIB, Some(LogStart::default()));
            (lag.to_string(), slot)
        };
        let slots: BTreeMap<String, Slot> = lags.iter().map(slot).collect();
        let kept = decide(slots.iter(), &head, limits);
        ((head.lsn - kept.position) / MIB, kept.evicted.into_iter().map(str::to_owned).collect())
    }

    #[test]
    fn slots_stay_without_a_limit() {
        assert_eq!(kept(&[900, 2], Limits::default()), (900, vec![]));
        assert_eq!(kept(&[], Limits::default()), (0, vec![]));
    }

    #[test]
    fn the_size_limit_takes_every_slot_beyond_it() {
        let limits = Limits { slot_bytes_max: Some(100 * MIB), ..Limits::default() };
        assert_eq!(kept(&[900, 101, 100, 2], limits), (100, vec!["900".into(), "101".into()]));
    }

    #[test]
    fn a_nearly_full_disk_takes_the_oldest_slot_if_that_helps() {
        let room = |mib: u64| Limits { room: Some(mib * MIB), ..Limits::default() };
        assert_eq!(kept(&[900, 500], room(100)), (500, vec!["900".into()]));
        assert_eq!(kept(&[900], room(4000)), (900, vec![]));
        assert_eq!(kept(&[15], room(0)), (15, vec![]));
    }
}
