//! Gateway leases, and the locks on tables and other catalog objects that they protect (G1 to G5, `docs/decisions/0008-catalog.md`).
//!
//! Every gateway has a lock table. A weak lock, such as that of an `INSERT`, is taken in the session's own gateway and costs no message. A strong lock is
//! taken in the lock tables of all gateways, so it meets every weak one. The same mechanism keeps one key, the catalog's version, cached at every
//! gateway: a transaction that writes the key announces its commit to all gateways first, and they stop answering from the cache until it is over.
//!
//! ```text
//!   watched key                          the catalog's version; a value never comes twice
//!   watched key ‖ 0                      the cluster has switched to leases
//!   watched key ‖ 1 ‖ node ‖ epoch       a member: live, or evicted
//! ```
//! One scan reads all of these, and is the renewal of a lease. Only joining and eviction write.
//!
//! * **(G1)** A gateway that reads its own row as live at `r` has a lease until `r + LEASE`. A read closes its past, so an eviction that commits at `c`
//!   ends every lease of that member before `c + LEASE`. After that time the member is *fenced*.
//! * **(G2)** A strong lock is held when every member has granted it or is fenced. A new member serves only after every other member has sent it its strong
//!   locks or is fenced.
//! * **(G3)** A transaction with locks commits only within the lease of the epoch in which it took them.
//! * **(G4)** A transaction commits above the release of every conflicting lock, and keeps its own locks until its commit timestamp is past.
//! * **(G5)** A write of the watched key commits above every timestamp for which a gateway has answered from its cache.
//!
//! | | |
//! |---|---|
//! | `table` | the lock table: a state machine without I/O |
//! | `fast_path` | weak locks that stay out of the table until a strong one comes (G6) |
//! | `members` | this gateway's lease and the other members: a state machine without I/O |
//! | `lease` | joining, renewal, eviction |
//! | `relay` | renewal through other gateways, in a large cluster (G7) |
//! | `messages` | what gateways ask each other |
//! | `handle` | one transaction's locks |
//! | `acquire` | waiting for a lock at all gateways |
//! | `cover` | G3 to G5 in the commit |

mod acquire;
mod cover;
mod fast_path;
mod handle;
mod interface;
mod lease;
mod members;
mod messages;
mod relay;
mod table;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::sharded::ReadMostly;
use meridian_storage::Key;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

pub(super) use self::cover::{end_announcement, lease_lost};
use self::fast_path::FastPath;
pub(crate) use self::handle::LockStack;
pub use self::interface::ObjectLocks;
pub(crate) use self::lease::start;
pub(super) use self::lease::{ask_or_fence, wait_for_lease};
use self::members::Members;
pub(super) use self::members::{Lease, Member};
pub(crate) use self::messages::list;
pub(super) use self::messages::{Answer, Question};
use self::table::LockTable;
use super::Gateway;
use crate::api::KvError;
use crate::attempt;

/// The lease and the lock table of one gateway.
#[derive(Debug, Default)]
pub(crate) struct GatewayLocks {
    watched: OnceLock<Key>,
    /// Taken before the locks of the fast path and of the router's registry.
    state: ReadMostly<State>,
    fast_path: FastPath,
    /// The background tasks run.
    started: AtomicBool,
    /// Wakes the waiters for locks.
    lock_table_changed: Notify,
    /// Starts the next renewal early.
    renew_now: Notify,
    /// The last renewal, which this gateway relays to others.
    last_read: Mutex<Option<relay::Read>>,
    /// The error of the last renewal, if it failed.
    renewal_error: Mutex<Option<KvError>>,
    /// Wakes the waiters for a renewal in their order of arrival. A `watch` channel would pick a random order.
    renewed: Notify,
    /// Counts the changes of the watched key that this gateway has seen.
    changes: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct State {
    table: LockTable,
    members: Members,
}

impl GatewayLocks {
    /// Names the key that gateways cache. The receiver wakes when this gateway has seen a new value.
    pub(crate) fn watch(&self, key: Key) -> watch::Receiver<u64> {
        let _ = self.watched.set(key);
        self.changes.subscribe()
    }

    /// The value of the watched key at `at`, if the lease covers that timestamp (G5).
    pub(crate) fn cached(&self, at: Timestamp) -> Option<Bytes> {
        self.cached_since(at).map(|(value, _)| value)
    }

    /// The same, and the first timestamp at which this gateway has read that value.
    pub(crate) fn cached_since(&self, at: Timestamp) -> Option<(Bytes, Timestamp)> {
        let state = self.state.read();
        let cached = state.members.cached().filter(|cached| cached.since <= at)?;
        if at > cached.read_at {
            if !state.members.covers(at) || !state.table.is_unchanged_since(cached.read_at) {
                return None;
            }
            self.fast_path.note_answer(at);
        }
        Some((cached.value.clone(), cached.since))
    }

    /// How this gateway's lease stands at `now`.
    pub(super) fn lease_at(&self, now: Timestamp) -> Lease {
        let members = &self.state.read().members;
        Lease { epoch: members.serving().map(|(epoch, _)| epoch), is_valid: members.covers(now) }
    }

    /// Waits for a lease, and answers its epoch. `None`: the cluster has no leases.
    pub(super) async fn serving_epoch(&self, gateway: &Arc<Gateway>) -> Result<Option<u64>, KvError> {
        if !lease::is_active(gateway) {
            return Ok(None);
        }
        wait_for_lease(gateway).await?;
        self.state.read().members.serving().map(|(epoch, _)| Some(epoch)).ok_or_else(lease_lost)
    }

    /// The other members that may still commit transactions.
    pub(super) fn other_members(&self) -> Vec<Member> {
        self.state.read().members.unfenced().collect()
    }

    /// The members that have confirmed a strong lock on `object`.
    pub(super) fn holders_of(&self, object: &Key) -> Vec<Member> {
        let table = &self.state.read().table;
        table.confirmed(object).filter_map(|id| Some(Member { node: attempt::coordinator(id), epoch: table.holder(id)?.epoch })).collect()
    }

    /// Wakes the tasks that a change of the lock table concerns.
    fn notify(&self, table: &mut LockTable) {
        let events = table.take_events();
        if events.waiters {
            self.lock_table_changed.notify_waiters();
        }
        if events.cache_outdated {
            self.renew_now.notify_one();
        }
    }
}
