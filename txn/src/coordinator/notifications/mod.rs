//! Notifications from committing transactions to listeners on any node (N1 to N5, `docs/decisions/0015-notifications.md`).
//!
//! Nothing is stored. The sender's gateway announces the notifications to the gateways that listen, commits, and then tells them the outcome:
//!
//! ```text
//!   sender                               a gateway with listeners
//!   Announce(notifications)  ─────────▶  queued as pending in each of their channels
//!                            ◀─────────  a floor for the commit timestamp
//!   commit at c, above all floors
//!   wait until c is past
//!   Finish(c)                ─────────▶  moved to c in the queues; delivered when it is first in all of them
//! ```
//! Object locks tell a sender which gateways listen. A gateway's *subscription* is a SHARE lock, which every gateway knows (G2) and which ends when its
//! holder is fenced. A second lock of each channel is its *barrier*: a sender holds it ROW EXCLUSIVE during the commit, and a new subscription takes it
//! SHARE for a moment. Senders do not conflict with each other.
//!
//! * **(N1)** When `listen` returns, every notifying transaction is either in the past or announced to this gateway.
//! * **(N2)** A notification is delivered only after its commit timestamp is past, so a read on receipt sees the commit.
//! * **(N3)** A listener gets its channels in the order of commits, and each transaction once. A transaction's place is not below its commit timestamp, and lies above
//!   the floors of its recipients and the start of its commit. It waits in the queue for the pending ones that may still get a place below it.
//! * **(N4)** A transaction commits only after every subscribed gateway has acknowledged the announcement or is fenced. A gateway that never learns the
//!   outcome ends the listeners of those channels.
//! * **(N5)** A gateway delivers only under its lease, and ends its listeners when it loses the lease.
//!
//! | | |
//! |---|---|
//! | `queues` | the channels of this gateway's listeners: a state machine without I/O |
//! | `publish` | the sender's side of a commit |
//! | `listen` | subscriptions, and the tasks that notice a dead sender or a lost lease |
//! | `messages` | what gateways tell each other |

mod listen;
mod messages;
mod publish;
mod queues;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use meridian_clock::memory::Budget;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use parking_lot::Mutex;

pub use self::listen::Listener;
pub(super) use self::messages::{Reply, Request, serve};
pub use self::publish::Publication;
pub(crate) use self::publish::publish;
use self::queues::Queues;
use super::Gateway;
use super::object_locks::LockStack;
use crate::api::{LockMode, NotificationQueue, ObjectLock};

/// The notifications of one gateway.
#[derive(Debug)]
pub(crate) struct Notifications {
    /// Locked before the gateway's lock table, and before any inbox.
    queues: Mutex<Queues<LockStack>>,
    /// This gateway's publications whose outcome some other gateway has not acknowledged.
    unfinished: Mutex<BTreeSet<AttemptId>>,
    /// The background tasks run.
    started: AtomicBool,
}

impl Notifications {
    pub(crate) fn new(memory: Arc<Budget>) -> Self {
        Notifications { queues: Mutex::new(Queues::new(memory)), unfinished: Mutex::default(), started: AtomicBool::new(false) }
    }

    pub(crate) fn queue(&self) -> NotificationQueue {
        self.queues.lock().usage()
    }
}

/// Changes the queues, after they have been told how the gateway's lease stands (N5).
fn with_queues<T>(gateway: &Gateway, change: impl FnOnce(&mut Queues<LockStack>) -> T) -> T {
    let mut queues = gateway.notifications.queues.lock();
    queues.follow_lease(gateway.object_locks.lease_at(gateway.clock.now().latest));
    let result = change(&mut queues);
    queues.enforce_limit();
    result
}

/// The object whose SHARE locks are a channel's subscriptions. It sorts before the barrier, so it lies below it in a stack that takes both at once.
fn subscription(channel: &Key) -> ObjectLock {
    ObjectLock { object: [b"Na", &channel[..]].concat().into(), mode: LockMode::Share }
}

fn barrier(channel: &Key, mode: LockMode) -> ObjectLock {
    ObjectLock { object: [b"Nb", &channel[..]].concat().into(), mode }
}
