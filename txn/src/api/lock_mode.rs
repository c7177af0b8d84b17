//! Lock modes, and which of them conflict.

use meridian_storage::Key;
use serde::{Deserialize, Serialize};

/// PostgreSQL's table lock modes, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LockMode {
    /// Keeps the object from being dropped or rewritten.
    AccessShare,
    /// Taken by statements that lock rows.
    RowShare,
    /// Taken by statements that write rows.
    RowExclusive,
    /// Conflicts with itself and with every stronger mode.
    ShareUpdateExclusive,
    /// Conflicts with writers.
    Share,
    /// Conflicts with writers and with itself.
    ShareRowExclusive,
    /// Conflicts with every mode but `AccessShare`.
    Exclusive,
    /// Conflicts with every mode.
    AccessExclusive,
}

impl LockMode {
    /// All modes, weakest first.
    pub const ALL: [LockMode; 8] = [
        LockMode::AccessShare,
        LockMode::RowShare,
        LockMode::RowExclusive,
        LockMode::ShareUpdateExclusive,
        LockMode::Share,
        LockMode::ShareRowExclusive,
        LockMode::Exclusive,
        LockMode::AccessExclusive,
    ];

    /// Whether two transactions cannot hold these modes on one object at the same time.
    pub fn conflicts(self, other: LockMode) -> bool {
        let (weaker, stronger) = (self.min(other), self.max(other));
        match stronger {
            LockMode::AccessShare | LockMode::RowShare | LockMode::RowExclusive => false,
            LockMode::ShareUpdateExclusive => weaker == LockMode::ShareUpdateExclusive,
            LockMode::Share => matches!(weaker, LockMode::RowExclusive | LockMode::ShareUpdateExclusive),
            LockMode::ShareRowExclusive => weaker >= LockMode::RowExclusive,
            LockMode::Exclusive => weaker >= LockMode::RowShare,
            LockMode::AccessExclusive => true,
        }
    }

    /// Whether a holder of this mode keeps out every mode that `other` does.
    pub(crate) fn covers(self, other: LockMode) -> bool {
        LockMode::ALL.into_iter().all(|mode| self.conflicts(mode) || !other.conflicts(mode))
    }

    /// Whether a lock of this mode is taken at every gateway. Weak modes do not conflict with each other.
    pub fn is_strong(self) -> bool {
        self > LockMode::RowExclusive
    }
}

/// A lock on an object. The caller chooses the names of objects; the empty name is reserved.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ObjectLock {
    /// The object's name.
    pub object: Key,
    /// The mode.
    pub mode: LockMode,
}

impl ObjectLock {
    /// The announcement of a write of the watched key (G5). It conflicts with nothing.
    pub(crate) fn announcement() -> Self {
        ObjectLock { object: Key::new(), mode: LockMode::AccessShare }
    }

    pub(crate) fn is_announcement(&self) -> bool {
        self.object.is_empty()
    }

    /// Whether it is taken at every gateway.
    pub(crate) fn is_global(&self) -> bool {
        self.mode.is_strong() || self.is_announcement()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_conflict_as_in_postgres() {
        let table = [
            ".......x", // ACCESS SHARE
            "......xx", // ROW SHARE
            "....xxxx", // ROW EXCLUSIVE
            "...xxxxx", // SHARE UPDATE EXCLUSIVE
            "..xx.xxx", // SHARE
            "..xxxxxx", // SHARE ROW EXCLUSIVE
            ".xxxxxxx", // EXCLUSIVE
            "xxxxxxxx", // ACCESS EXCLUSIVE
        ];
        for (a, line) in LockMode::ALL.into_iter().zip(table) {
            for (b, sign) in LockMode::ALL.into_iter().zip(line.chars()) {
                assert_eq!(a.conflicts(b), sign == 'x', "{a:?} and {b:?}");
            }
        }
    }
}
