//! What changed last: how a gateway follows the catalog without reading all of it.
//!
//! ```text
//!   CATALOG ‖ 'v'   7
//!   CATALOG ‖ 'l'   4→5: table 16400 · 5→6: schema 16390, role 16391 · 6→7: table 16400
//! ```
//! A gateway that has version 5 and finds 7 reads the objects of the last two changes. If the log does not lead from its version to the present one, it reads
//! everything: because it was away for too long, or because a node of a release that knows no log has written ([`ChangeLog::names_kept`]).
//!
//! What ANALYZE found out has a log of its own, of the same form. Nobody depends on it, so that is read now and then, from the nearest replica.

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::descriptor::Oid;

/// Objects that the log names at most, so that it stays a small row, which every change writes anew: a change of more is followed by reading everything.
const OBJECTS_MAX: usize = 1024;

/// An object: the letter of its kind, and its OID.
pub(crate) type Changed = (u8, Oid);

/// The changes of the last versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChangeLog {
    /// Every node that changes the catalog writes this log and the keys of names, now and for ever. This is set once the cluster can no longer have nodes of a
    /// release that does not write them.
    pub names_kept: bool,
    changes: VecDeque<Change>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Change {
    from: u64,
    to: u64,
    objects: Vec<Changed>,
}

impl ChangeLog {
    /// Without changes.
    pub fn empty(names_kept: bool) -> Self {
        ChangeLog { names_kept, changes: VecDeque::new() }
    }

    /// Adds the change that led from one version to the next.
    pub fn add(&mut self, from: u64, to: u64, objects: impl IntoIterator<Item = Changed>) {
        self.changes.push_back(Change { from, to, objects: objects.into_iter().collect() });
        let mut named: usize = self.changes.iter().map(|c| c.objects.len() + 1).sum();
        while named > OBJECTS_MAX {
            let Some(oldest) = self.changes.pop_front() else { break };
            named -= oldest.objects.len() + 1;
        }
        if self.changes.is_empty() {
            // So that the last version is known all the same.
            self.changes.push_back(Change { from: to, to, objects: vec![] });
        }
    }

    /// What changed between two versions; `None` if the log does not lead from one to the other.
    pub fn between(&self, from: u64, to: u64) -> Option<BTreeSet<Changed>> {
        let (mut at, mut objects) = (from, BTreeSet::new());
        for change in &self.changes {
            if at != to && change.from == at {
                objects.extend(change.objects.iter().copied());
                at = change.to;
            }
        }
        (at == to).then_some(objects)
    }

    /// The version that the last change led to, 0 if there is none.
    pub fn last(&self) -> u64 {
        self.changes.back().map_or(0, |change| change.to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(oid: Oid) -> Changed {
        (b'r', oid)
    }

    #[test]
    fn leads_from_version_to_version() {
        let mut log = ChangeLog::default();
        log.add(4, 5, [table(1)]);
        log.add(5, 6, [table(2), table(3)]);
        log.add(6, 7, [table(1)]);
        assert_eq!(log.between(5, 7), Some([table(1), table(2), table(3)].into()));
        assert_eq!(log.between(5, 6), Some([table(2), table(3)].into()), "a reader in the past");
        assert_eq!(log.between(7, 7), Some([].into()));
        assert_eq!((log.between(3, 7), log.between(7, 8), log.last()), (None, None, 7));
    }

    #[test]
    fn a_change_by_a_node_without_a_log_breaks_it() {
        let mut log = ChangeLog::default();
        log.add(4, 5, [table(1)]);
        // Somebody else led from 5 to 6.
        log.add(6, 7, [table(2)]);
        assert_eq!((log.between(4, 7), log.between(5, 7)), (None, None));
        assert_eq!(log.between(6, 7), Some([table(2)].into()));
    }

    #[test]
    fn stays_small() {
        let mut log = ChangeLog::default();
        for version in 1..100 {
            log.add(version, version + 1, (0..100).map(table));
        }
        assert!(log.between(90, 100).is_some() && log.between(1, 100).is_none());
        log.add(100, 101, (0..OBJECTS_MAX as u32).map(table));
        assert_eq!((log.between(100, 101), log.last()), (None, 101));
        log.add(101, 102, [table(1)]);
        assert_eq!(log.between(101, 102), Some([table(1)].into()));
    }
}
