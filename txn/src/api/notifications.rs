//! Notifications, as SQL sees them. `coordinator::notifications` has the protocol.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::Key;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::SessionId;

/// The memory that a notification takes beside its channel and payload, in bytes.
const NOTIFICATION_OVERHEAD: usize = 128;

/// A message from a transaction to the listeners of a channel.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Notification {
    /// The channel. The caller chooses the names.
    pub channel: Key,
    /// The message.
    pub payload: Bytes,
    /// The session that sent it.
    pub sender: SessionId,
}

impl Notification {
    /// What it counts against the limit of a queue.
    pub fn bytes(&self) -> usize {
        self.channel.len() + self.payload.len() + NOTIFICATION_OVERHEAD
    }
}

/// The memory for the notifications that wait on one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NotificationQueue {
    /// Bytes that wait now.
    pub bytes: usize,
    /// Beyond this, the listeners that are furthest behind lose their notifications.
    pub bytes_max: usize,
}

/// Why a listener may have missed notifications.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotificationLoss {
    /// The node's queue was full, and this listener was furthest behind.
    Overflow,
    /// The outcome of a notifying transaction is unknown, or its gateway has died.
    UnknownCommit,
    /// This gateway has lost its lease, so other gateways may have skipped it.
    LeaseLost,
}

/// Bytes that count against a node's queue until the value is dropped.
#[derive(Debug)]
pub(crate) struct QueueShare {
    total: Arc<AtomicUsize>,
    bytes: usize,
}

impl QueueShare {
    pub fn new(total: &Arc<AtomicUsize>, bytes: usize) -> Self {
        total.fetch_add(bytes, Ordering::Relaxed);
        QueueShare { total: total.clone(), bytes }
    }

    pub fn grow(&mut self, bytes: usize) {
        self.total.fetch_add(bytes, Ordering::Relaxed);
        self.bytes += bytes;
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for QueueShare {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The notifications of one committed transaction. All listeners of a node share one copy.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub committed: Timestamp,
    pub notifications: Vec<Notification>,
    pub share: QueueShare,
}

/// The notifications that a listener has not taken yet, in the order of delivery.
#[derive(Debug, Default)]
pub struct Inbox {
    state: Mutex<InboxState>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct InboxState {
    /// The listener's channels. It gets the commits above each one's timestamp.
    channels: BTreeMap<Key, Timestamp>,
    /// Each with the share of its place in this queue.
    queue: VecDeque<(Arc<Delivery>, QueueShare)>,
    /// Notifications of the first delivery that were taken or skipped.
    taken: usize,
    /// Notifications in the queue that were not.
    remaining: usize,
    /// Bytes of the deliveries in the queue.
    bytes: usize,
    loss: Option<NotificationLoss>,
}

impl Inbox {
    /// An upper bound of the number of notifications that [`Inbox::take`] has now.
    pub fn queued(&self) -> usize {
        self.state.lock().remaining
    }

    /// The commit timestamp of the next notification.
    pub fn next_commit(&self) -> Option<Timestamp> {
        self.state.lock().queue.front().map(|(delivery, _)| delivery.committed)
    }

    /// The next notification, if there is one and it has committed at or below `until`.
    pub fn take(&self, until: Timestamp) -> Option<Notification> {
        let state = &mut *self.state.lock();
        loop {
            let (delivery, _) = state.queue.front().filter(|(delivery, _)| delivery.committed <= until)?;
            let is_wanted = |next: &&Notification| state.channels.get(&next.channel).is_some_and(|since| *since < delivery.committed);
            let wanted = delivery.notifications.get(state.taken).filter(is_wanted).cloned();
            (state.taken, state.remaining) = (state.taken + 1, state.remaining.saturating_sub(1));
            if state.taken >= delivery.notifications.len() {
                (state.taken, state.bytes) = (0, state.bytes - delivery.share.bytes());
                state.queue.pop_front();
            }
            if wanted.is_some() {
                return wanted;
            }
        }
    }

    /// Why notifications may be missing, if so. Such an inbox stays empty for good.
    pub fn loss(&self) -> Option<NotificationLoss> {
        self.state.lock().loss
    }

    /// Resolves when [`Inbox::queued`] is not zero.
    pub async fn filled(&self) {
        self.wait_for(|state| (state.remaining > 0).then_some(())).await;
    }

    /// Resolves when notifications may be missing.
    pub async fn lost(&self) -> NotificationLoss {
        self.wait_for(|state| state.loss).await
    }

    async fn wait_for<T>(&self, ready: impl Fn(&InboxState) -> Option<T>) -> T {
        loop {
            // Created before the test, so that it misses no change.
            let changed = self.changed.notified();
            let value = ready(&self.state.lock());
            if let Some(value) = value {
                return value;
            }
            changed.await;
        }
    }

    /// The listener gets the channel's commits above `since`, or above the earlier timestamp that it has already.
    pub(crate) fn add_channel(&self, channel: &Key, since: Timestamp) {
        self.state.lock().channels.entry(channel.clone()).and_modify(|known| *known = since.min(*known)).or_insert(since);
    }

    pub(crate) fn remove_channel(&self, channel: &Key) {
        self.state.lock().channels.remove(channel);
    }

    pub(crate) fn channels(&self) -> Vec<Key> {
        self.state.lock().channels.keys().cloned().collect()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.state.lock().bytes
    }

    pub(crate) fn push(&self, delivery: &Arc<Delivery>) {
        let mut state = self.state.lock();
        if state.loss.is_some() {
            return;
        }
        state.remaining += delivery.notifications.len();
        state.bytes += delivery.share.bytes();
        let place = QueueShare::new(&delivery.share.total, size_of::<(Arc<Delivery>, QueueShare)>());
        state.queue.push_back((delivery.clone(), place));
        self.changed.notify_waiters();
    }

    /// Empties the inbox for good.
    pub(crate) fn lose(&self, loss: NotificationLoss) {
        let mut state = self.state.lock();
        *state = InboxState { channels: std::mem::take(&mut state.channels), loss: state.loss.or(Some(loss)), ..InboxState::default() };
        self.changed.notify_waiters();
    }
}
