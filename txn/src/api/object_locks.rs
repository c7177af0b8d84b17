//! Locks on tables and other catalog objects, as SQL sees them. `coordinator::object_locks` has the protocol.

use meridian_clock::Timestamp;
use meridian_storage::mvcc::AttemptId;
use serde::{Deserialize, Serialize};

use super::{Known, ObjectLock, SessionId};

/// How a waiting request treats the requests that come after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Queueing {
    /// They queue behind it, as in PostgreSQL.
    Fair,
    /// They pass it while it waits for a long transaction.
    Online,
}

/// The conditions under which a transaction with object locks may commit.
#[derive(Clone, Debug)]
pub struct LockCover {
    /// The epoch in which the locks were taken.
    pub(crate) epoch: u64,
    /// What must be so at the commit timestamp.
    pub(crate) row: Known,
    /// The commit lies above this timestamp.
    pub(crate) floor: Timestamp,
}

/// A lock on an object that is held or waited for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectLockInfo {
    /// The object and the mode.
    pub lock: ObjectLock,
    /// Identifies the locks of one transaction.
    pub holder: AttemptId,
    /// Its session.
    pub session: SessionId,
    /// Held rather than waited for.
    pub granted: bool,
    /// The sessions that a waiter waits for.
    pub blocked_by: Vec<SessionId>,
}
