//! The commit entries of one lease by position, so that a poll scans the engine only at its start and after an overflow.

use std::collections::BTreeMap;

use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;

use crate::leaseholder::latches::LatchId;

/// Entries that wait for a poll. Those with higher positions are only in the engine.
const WAITING_MAX: usize = 2048;
/// A scan keeps so many more. It visits a whole backlog, so it must serve many polls.
const SCANNED_MAX: usize = 1 << 16;
/// Entries that wait for their removal. Further ones stay until the next scan finds them.
const ORDERED_MAX: usize = 1 << 18;

/// A position, and the attempt that has it.
pub(crate) type EntryId = (Timestamp, AttemptId);

#[derive(Debug, Default)]
pub(crate) struct CommitIndex {
    /// Each with its anchor, and the latches of its proposal. Some were never applied, or have been stamped again.
    waiting: BTreeMap<EntryId, (Key, Option<LatchId>)>,
    /// `waiting` has all entries up to this position.
    complete_until: Timestamp,
    /// By how many entries of a scan `waiting` may exceed its limit.
    scanned: usize,
    overflows: u64,
    /// Entries whose transactions the change log has.
    ordered: BTreeMap<EntryId, Key>,
}

impl CommitIndex {
    /// An index for the entries of a scan.
    pub(crate) fn for_scan() -> Self {
        CommitIndex { complete_until: Timestamp::MAX, scanned: SCANNED_MAX, ..Self::default() }
    }

    pub(crate) fn complete_until(&self) -> Timestamp {
        self.complete_until
    }

    /// The highest position at which one poll may end.
    pub(crate) fn poll_limit(&mut self) -> Timestamp {
        self.scanned = self.scanned.min(self.waiting.len());
        self.waiting.keys().nth(WAITING_MAX).map_or(self.complete_until, |id| id.0.min(self.complete_until))
    }

    /// Changes whenever an entry is left out.
    pub fn overflows(&self) -> u64 {
        self.overflows
    }

    pub fn insert(&mut self, id: EntryId, anchor: &[u8], latch: Option<LatchId>) {
        self.waiting.entry(id).or_insert_with(|| (Key::copy_from_slice(anchor), latch));
        if self.waiting.len() > WAITING_MAX + self.scanned
            && let Some(((position, _), _)) = self.waiting.pop_last()
        {
            (self.complete_until, self.overflows) = (self.complete_until.min(position.prev()), self.overflows + 1);
        }
    }

    pub fn remove(&mut self, id: EntryId) {
        self.waiting.remove(&id);
    }

    /// Adds a scan that began after the position `begun`, when [`Self::overflows`] had this value.
    pub(crate) fn add_scan(&mut self, scanned: CommitIndex, begun: Timestamp, overflows: u64) {
        self.complete_until = if overflows == self.overflows { scanned.complete_until } else { scanned.complete_until.min(begun) };
        self.scanned = scanned.waiting.len();
        scanned.waiting.iter().for_each(|(id, (anchor, _))| self.insert(*id, anchor, None));
        self.ordered.extend(scanned.ordered.into_iter().take(ORDERED_MAX.saturating_sub(self.ordered.len())));
    }

    /// The waiting entries up to a position, ascending.
    pub fn until(&self, until: Timestamp) -> impl Iterator<Item = (EntryId, &Key, Option<LatchId>)> {
        self.waiting.iter().take_while(move |(id, _)| id.0 <= until).map(|(id, (anchor, latch))| (*id, anchor, *latch))
    }

    /// The change log has all transactions up to this position.
    pub(crate) fn mark_ordered(&mut self, until: Timestamp) {
        while let Some(first) = self.waiting.first_entry().filter(|first| first.key().0 <= until) {
            let (id, (anchor, _)) = first.remove_entry();
            if self.ordered.len() < ORDERED_MAX {
                self.ordered.insert(id, anchor);
            }
        }
    }

    pub(crate) fn oldest_ordered(&self) -> Option<Timestamp> {
        self.ordered.first_key_value().map(|(id, _)| id.0)
    }

    /// Takes the oldest ordered entry, if it lies at or below a position.
    pub(crate) fn pop_ordered(&mut self, until: Timestamp) -> Option<(EntryId, Key)> {
        Some(self.ordered.first_entry().filter(|first| first.key().0 <= until)?.remove_entry())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_scan_of_a_backlog_serves_many_polls() {
        let (mut index, mut scanned) = (CommitIndex::default(), CommitIndex::for_scan());
        (1..=20_000).for_each(|position| scanned.insert((Timestamp::from_raw(position), AttemptId(1)), b"k", None));
        index.add_scan(scanned, Timestamp::MAX, 0);
        let polls = [(); 10].map(|()| {
            let limit = index.poll_limit();
            let count = index.until(limit).count();
            index.mark_ordered(limit);
            count
        });
        assert_eq!((polls.iter().sum(), polls.iter().max()), (20_000, Some(&(WAITING_MAX + 1))));
    }
}
