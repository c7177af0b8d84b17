//! The sessions of one SQL port, found by their process ids: cancelled from other connections, and given up when nobody waits for them any more.
//!
//! A session that works does not read its socket, so it would go on for a client that has long left. Somebody else looks: every [`LOOK`] at the
//! sockets of those who have been answering the same message since the last look. Short statements are never looked at, and cost two stores.
//!
//! ```text
//!   nothing said                     the client is there
//!   "I send nothing more" (FIN)      closed, killed, or only done with talking: a message that tells nothing new is sent, and the other system says whether anybody
//!                                    takes it. Under TLS nobody stops talking and goes on listening: the client has gone.
//!   "nobody takes this" (RST)        the client has gone: what it asked for is cancelled
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use meridian_sql::session::CancelHandle;
use meridian_sql::session::api::{BACKGROUND_PIDS, PID_BITS};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::socket::{Line, OtherEnd};

/// How often the clients of working sessions are looked at.
const LOOK: Duration = Duration::from_millis(50);
/// How soon again when one of them has fallen silent.
const SECOND_LOOK: Duration = Duration::from_millis(10);
/// How often a client that only listens is sent something.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

const NODE_MASK: i32 = 0x3ff;

/// The node whose session has this process id, if the cluster has no more than 1,024 nodes.
pub(crate) fn node_of(pid: i32) -> u32 {
    (pid >> PID_BITS & NODE_MASK) as u32 + 1
}

/// What a session is at, as far as others must know.
#[derive(Debug, Default)]
pub(crate) struct Work {
    /// Odd while a message is being answered, another number for each.
    turn: AtomicU64,
    /// `client_connection_check_interval` in milliseconds.
    check_interval_ms: AtomicU64,
}

impl Work {
    /// A message is being answered until the guard is dropped.
    pub fn begin(&self) -> Answering<'_> {
        self.turn.store(self.turn.load(Ordering::Relaxed) | 1, Ordering::Relaxed);
        Answering(self)
    }

    /// How often to look whether the client is there; zero: never.
    pub(crate) fn set_check_interval(&self, interval: Duration) {
        self.check_interval_ms.store(interval.as_millis() as u64, Ordering::Relaxed);
    }
}

/// A message is being answered.
pub(crate) struct Answering<'a>(&'a Work);

impl Drop for Answering<'_> {
    fn drop(&mut self) {
        let Work { turn, .. } = self.0;
        turn.store(turn.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    }
}

struct Entry {
    secret: i32,
    cancel: CancelHandle,
    work: Arc<Work>,
    line: Line,
    /// The message that was being answered at the last look.
    turn: u64,
    looked: Instant,
    probed: Option<Instant>,
}

/// All sessions of a port.
pub(crate) struct Sessions {
    /// What the process ids of this node begin with.
    node: i32,
    next: AtomicI32,
    entries: Mutex<BTreeMap<i32, Entry>>,
    /// How many have answered something between the last two looks.
    at_work: Arc<AtomicUsize>,
}

impl Sessions {
    /// None yet, on the node of this number.
    pub fn new(node: u32) -> Self {
        Sessions {
            node: (node.wrapping_sub(1) as i32 & NODE_MASK) << PID_BITS,
            next: AtomicI32::new(1),
            entries: Mutex::default(),
            at_work: Arc::default(),
        }
    }

    /// A process id that no session of this node has, and no other node gives: `pg_locks` shows sessions of all nodes.
    pub(crate) fn free_pid(&self) -> i32 {
        let entries = self.entries.lock();
        loop {
            let pid = self.node | (self.next.fetch_add(1, Ordering::Relaxed) & ((1 << PID_BITS) - 1));
            let is_reserved = pid & ((1 << PID_BITS) - 1) >= (1 << PID_BITS) - BACKGROUND_PIDS;
            if pid != 0 && !is_reserved && !entries.contains_key(&pid) {
                return pid;
            }
        }
    }

    /// How many sessions were at work lately, as of the last look.
    pub(crate) fn at_work(&self) -> Arc<AtomicUsize> {
        self.at_work.clone()
    }

    /// A session has begun.
    pub fn add(&self, pid: i32, secret: i32, cancel: CancelHandle, work: Arc<Work>, line: Line) {
        let entry = Entry { secret, cancel, work, line, turn: 0, looked: Instant::now(), probed: None };
        self.entries.lock().insert(pid, entry);
    }

    /// It has ended.
    pub fn remove(&self, pid: i32) {
        self.entries.lock().remove(&pid);
    }

    /// Cancels what the session is at, if there is one here with this process id and secret; `false` if not.
    pub fn cancel(&self, pid: i32, secret: &[u8]) -> bool {
        let entries = self.entries.lock();
        let found = entries.get(&pid).filter(|entry| secret == entry.secret.to_be_bytes());
        found.map(|entry| entry.cancel.cancel()).is_some()
    }

    /// Cancels what all sessions are at, and whatever they would do next.
    pub(crate) fn cancel_all(&self) {
        self.entries.lock().values().for_each(|entry| entry.cancel.end());
    }

    /// Cancels what is done for clients that have gone. Answers when to look again.
    pub fn look(&self) -> Duration {
        let now = Instant::now();
        let (mut next, mut at_work) = (LOOK, 0);
        for (pid, entry) in self.entries.lock().iter_mut() {
            let turn = entry.work.turn.load(Ordering::Relaxed);
            at_work += usize::from(turn != entry.turn || !turn.is_multiple_of(2));
            if turn != entry.turn {
                (entry.turn, entry.looked, entry.probed) = (turn, now, None);
                continue;
            }
            let interval = Duration::from_millis(entry.work.check_interval_ms.load(Ordering::Relaxed));
            if turn.is_multiple_of(2) || interval.is_zero() || (entry.probed.is_none() && now + LOOK < entry.looked + interval) {
                continue;
            }
            entry.looked = now;
            let gone = match entry.line.other_end() {
                OtherEnd::There => false,
                OtherEnd::Gone => true,
                OtherEnd::Silent if entry.probed.is_some_and(|probed| now < probed + PROBE_INTERVAL) => false,
                OtherEnd::Silent => {
                    (entry.probed, next) = (Some(now), SECOND_LOOK);
                    !entry.line.send_anything()
                }
            };
            if gone {
                tracing::debug!(pid, "the client has gone: its statement is cancelled");
                entry.cancel.cancel();
            }
        }
        self.at_work.store(at_work, Ordering::Relaxed);
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_id_names_its_node() {
        for node in [1, 2, 3, 1000, 1024] {
            let sessions = Sessions::new(node);
            let (one, other) = (sessions.free_pid(), sessions.free_pid());
            assert!(one > 0 && one != other);
            assert_eq!([node_of(one), node_of(other)], [node; 2]);
        }
    }
}
