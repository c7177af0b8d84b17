//! The channels of one gateway's listeners, and the transactions that wait in them for their turn (N3 to N5).
//!
//! ```text
//!   channel a:   T1 committed at 10    T3 pending above 12    T2 committed at 15
//!   channel b:                                                T2 committed at 15    T4 committed at 16
//! ```
//! T1 is delivered. T3 may still commit below 15, so T2 waits for its outcome, and T4 waits for T2. A transaction is delivered whole, so a listener gets its
//! notifications in the order in which they were sent.
//!
//! A listener with several channels gets all of them in commit order. Such channels are *linked*: their transactions also stand in one common queue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::memory::{Budget, Charge};
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use serde::{Deserialize, Serialize};

use crate::api::{Delivery, Inbox, Notification, NotificationLoss, NotificationQueue, QueueShare};
use crate::coordinator::object_locks::{Lease, Member};

/// The notifications that wait on one node take at most so many bytes, and at most an eighth of its memory.
const QUEUE_BYTES_MAX: usize = 256 << 20;

/// A part of the notifications that a transaction has for one gateway. A part is sent when the one before it is acknowledged.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Announcement {
    pub id: AttemptId,
    /// Counts from 0.
    pub part: u32,
    /// In the first part, the channels of all parts.
    pub channels: BTreeSet<Key>,
    pub notifications: Vec<Notification>,
}

/// What became of an announced transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    /// At this timestamp, which is past.
    Committed(Timestamp),
    Aborted,
    Unknown,
}

/// A place in a channel's queue.
type Position = (Timestamp, AttemptId);

/// A transaction that is not delivered yet.
#[derive(Debug)]
struct Entry {
    sender: Member,
    /// Its commit timestamp, or its floor while it is pending.
    at: Timestamp,
    is_committed: bool,
    /// [`Queues::overdue`] has seen it pending.
    is_old: bool,
    /// The channels in whose queues it stands.
    channels: BTreeSet<Key>,
    parts: u32,
    notifications: Vec<Notification>,
    share: QueueShare,
}

#[derive(Debug)]
struct Channel<S> {
    /// Makes other gateways announce to this one, until it is dropped.
    subscription: Option<S>,
    listeners: BTreeSet<u64>,
    queue: BTreeSet<Position>,
    /// One of its listeners has had another channel.
    is_linked: bool,
    /// The last delivery.
    delivered: Option<Position>,
}

/// `S` is a subscription.
#[derive(Debug)]
pub(crate) struct Queues<S> {
    inboxes: BTreeMap<u64, Arc<Inbox>>,
    next_listener: u64,
    /// Only channels with listeners.
    channels: BTreeMap<Key, Channel<S>>,
    entries: BTreeMap<AttemptId, Entry>,
    /// The queue of all linked channels.
    linked: BTreeSet<Position>,
    /// The channel of each listener; `None` once it has had several.
    only_channels: BTreeMap<u64, Option<Key>>,
    /// The newest commit that any channel has delivered.
    delivered: Timestamp,
    lease: Lease,
    /// Bytes of all entries and inboxes.
    bytes: Arc<AtomicUsize>,
    memory: Arc<Budget>,
    charge: Charge,
}

impl<S> Queues<S> {
    pub fn new(memory: Arc<Budget>) -> Self {
        Queues {
            inboxes: BTreeMap::new(),
            next_listener: 0,
            channels: BTreeMap::new(),
            entries: BTreeMap::new(),
            linked: BTreeSet::new(),
            only_channels: BTreeMap::new(),
            delivered: Timestamp::ZERO,
            lease: Lease::default(),
            bytes: Arc::default(),
            memory,
            charge: Charge::default(),
        }
    }

    pub fn usage(&self) -> NotificationQueue {
        NotificationQueue { bytes: self.bytes.load(Ordering::Relaxed), bytes_max: QUEUE_BYTES_MAX.min(self.memory.limit() / 8) }
    }

    pub(crate) fn add_listener(&mut self, inbox: Arc<Inbox>) -> u64 {
        self.next_listener += 1;
        self.inboxes.insert(self.next_listener, inbox);
        self.next_listener
    }

    pub(crate) fn remove_listener(&mut self, listener: u64) {
        self.only_channels.remove(&listener);
        let channels = self.inboxes.remove(&listener).map(|inbox| inbox.channels());
        channels.iter().flatten().for_each(|channel| self.unlisten(listener, channel));
    }

    /// Adds the listener to a channel. It gets nothing until its inbox is told from when on. Answers `false` if the channel needs a subscription.
    pub fn listen(&mut self, listener: u64, name: &Key) -> bool {
        // A listener that has lost notifications gets no more.
        let Some(inbox) = self.inboxes.get(&listener) else { return true };
        inbox.add_channel(name, Timestamp::MAX);
        let new = || Channel { subscription: None, listeners: BTreeSet::new(), queue: BTreeSet::new(), is_linked: false, delivered: None };
        let channel = self.channels.entry(name.clone()).or_insert_with(new);
        channel.listeners.insert(listener);
        let is_subscribed = channel.subscription.is_some();
        let only = self.only_channels.entry(listener).or_insert_with(|| Some(name.clone()));
        if only.as_ref() != Some(name) {
            only.take().iter().chain([name]).for_each(|name| self.link(name));
        }
        is_subscribed
    }

    fn link(&mut self, name: &Key) {
        if let Some(channel) = self.channels.get_mut(name).filter(|channel| !channel.is_linked) {
            channel.is_linked = true;
            self.linked.extend(&channel.queue);
        }
    }

    /// Keeps the subscription that a listener has made, unless the channel has one or has lost that listener meanwhile.
    pub fn subscribe(&mut self, listener: u64, name: &Key, subscription: S) {
        if let Some(channel) = self.channels.get_mut(name).filter(|channel| channel.listeners.contains(&listener)) {
            channel.subscription.get_or_insert(subscription);
        }
    }

    pub fn unlisten(&mut self, listener: u64, name: &Key) {
        self.inboxes.get(&listener).inspect(|inbox| inbox.remove_channel(name));
        let Some(channel) = self.channels.get_mut(name) else { return };
        channel.listeners.remove(&listener);
        if !channel.listeners.is_empty() {
            return;
        }
        let mut unblocked = Vec::new();
        for (_, id) in self.channels.remove(name).into_iter().flat_map(|channel| channel.queue) {
            let Some(entry) = self.entries.get_mut(&id) else { continue };
            entry.channels.remove(name);
            match entry.channels.first() {
                Some(other) => unblocked.push(other.clone()),
                None => _ = self.dequeue(id),
            }
        }
        self.deliver(unblocked);
    }

    /// Queues a transaction as pending. Answers the timestamp above which it must commit. `now` is certainly past.
    pub fn announce(&mut self, sender: Member, announcement: Announcement, now: Timestamp) -> Timestamp {
        let Announcement { id, part, mut channels, notifications } = announcement;
        let at = now.max(self.delivered);
        channels.retain(|name| self.channels.contains_key(name));
        if !channels.is_empty() && !self.entries.contains_key(&id) {
            let share = QueueShare::new(&self.bytes, size_of::<Entry>());
            let notifications = Vec::new();
            self.enqueue(id, Entry { sender, at, is_committed: false, is_old: false, channels, parts: 0, notifications, share });
        }
        let Some(entry) = self.entries.get_mut(&id) else { return at };
        if entry.parts == part {
            entry.parts += 1;
            entry.share.grow(notifications.iter().map(Notification::bytes).sum());
            entry.notifications.extend(notifications);
        }
        entry.at
    }

    /// Takes in the outcome of a pending transaction.
    pub fn finish(&mut self, id: AttemptId, outcome: Outcome) {
        let Some(entry) = self.entries.get(&id).filter(|entry| !entry.is_committed) else { return };
        let channels: Vec<Key> = entry.channels.iter().cloned().collect();
        if outcome == Outcome::Unknown && !Control::NotificationLoss.is_off() {
            return self.lose_channels(&channels, NotificationLoss::UnknownCommit);
        }
        if let (Some(entry), Outcome::Committed(at)) = (self.dequeue(id), outcome) {
            // A first announcement commits above all that its channels deliver while it is pending.
            let is_repeated = channels.iter().filter_map(|name| self.channels.get(name)).any(|channel| channel.delivered >= Some((at, id)));
            let entry = Entry { at, is_committed: true, ..entry };
            if Control::NotificationOrder.is_off() {
                self.hand_to_listeners(id, entry);
            } else if !is_repeated {
                self.enqueue(id, entry);
            }
        }
        self.deliver(channels);
    }

    /// The transactions that were pending at the previous call too, by sender.
    pub fn overdue(&mut self) -> BTreeMap<Member, Vec<AttemptId>> {
        let mut overdue: BTreeMap<Member, Vec<AttemptId>> = BTreeMap::new();
        for (id, entry) in self.entries.iter_mut().filter(|(_, entry)| !entry.is_committed) {
            if std::mem::replace(&mut entry.is_old, true) {
                overdue.entry(entry.sender).or_default().push(*id);
            }
        }
        overdue
    }

    /// N5: subscriptions end with their epoch, and deliveries pause while the lease has lapsed.
    pub(crate) fn follow_lease(&mut self, lease: Lease) {
        let before = self.lease;
        if lease.epoch != before.epoch && !Control::NotificationLease.is_off() {
            self.lose_all(NotificationLoss::LeaseLost);
        }
        self.lease = lease;
        if lease.is_valid && !before.is_valid {
            self.deliver(self.channels.keys().cloned().collect());
        }
    }

    /// Whether listeners wait for a renewal of the lease.
    pub fn is_stalled(&self) -> bool {
        !self.channels.is_empty() && !self.lease.is_valid
    }

    /// Ends every listener that has a channel.
    pub(crate) fn lose_all(&mut self, loss: NotificationLoss) {
        self.lose_channels(&self.channels.keys().cloned().collect::<Vec<_>>(), loss);
    }

    /// While the queue is too long, gives up the listener or the channel for which the most bytes wait.
    pub(crate) fn enforce_limit(&mut self) {
        while self.usage().bytes > self.usage().bytes_max {
            let slowest = self.inboxes.iter().map(|(listener, inbox)| (inbox.bytes(), *listener)).max().filter(|(bytes, _)| *bytes > 0);
            let waiting = |channel: &Channel<S>| -> usize {
                channel.queue.iter().filter_map(|(_, id)| self.entries.get(id)).map(|entry| entry.share.bytes()).sum()
            };
            let fullest = self.channels.iter().map(|(name, channel)| (waiting(channel), name.clone())).max();
            match (slowest, fullest.filter(|(bytes, _)| *bytes > slowest.map_or(0, |(bytes, _)| bytes))) {
                (_, Some((_, channel))) => self.lose_channels(&[channel], NotificationLoss::Overflow),
                (Some((_, listener)), None) => self.lose_listeners(&[listener].into(), NotificationLoss::Overflow),
                (None, None) => break,
            }
        }
        self.charge.set(&self.memory, self.bytes.load(Ordering::Relaxed));
    }

    fn listeners_of<'a>(&self, channels: impl IntoIterator<Item = &'a Key>) -> BTreeSet<u64> {
        channels.into_iter().filter_map(|name| self.channels.get(name)).flat_map(|channel| &channel.listeners).copied().collect()
    }

    fn lose_channels(&mut self, channels: &[Key], loss: NotificationLoss) {
        self.lose_listeners(&self.listeners_of(channels), loss);
    }

    fn lose_listeners(&mut self, listeners: &BTreeSet<u64>, loss: NotificationLoss) {
        // All inboxes close first, because the removal of a channel can unblock deliveries.
        listeners.iter().filter_map(|listener| self.inboxes.get(listener)).for_each(|inbox| inbox.lose(loss));
        listeners.iter().for_each(|listener| self.remove_listener(*listener));
    }

    fn enqueue(&mut self, id: AttemptId, entry: Entry) {
        for name in &entry.channels {
            if let Some(channel) = self.channels.get_mut(name) {
                channel.queue.insert((entry.at, id));
                self.linked.extend(channel.is_linked.then_some((entry.at, id)));
            }
        }
        self.entries.insert(id, entry);
    }

    fn dequeue(&mut self, id: AttemptId) -> Option<Entry> {
        let entry = self.entries.remove(&id)?;
        self.linked.remove(&(entry.at, id));
        for name in &entry.channels {
            if let Some(channel) = self.channels.get_mut(name) {
                channel.queue.remove(&(entry.at, id));
            }
        }
        Some(entry)
    }

    /// Delivers the committed transactions that are first in all of their queues, beginning with these channels.
    fn deliver(&mut self, mut channels: Vec<Key>) {
        if !self.lease.is_valid {
            return;
        }
        // A transaction with many channels is looked at once, and again only after a delivery.
        let mut blocked = BTreeSet::new();
        channels.extend(self.first_linked_channel());
        while let Some(name) = channels.pop() {
            let Some(id) = self.first_of(&name).filter(|id| blocked.insert(*id)) else { continue };
            let is_first_linked = |position| !self.linked.contains(&position) || self.linked.first() == Some(&position);
            let is_next = |entry: &Entry| {
                entry.is_committed && is_first_linked((entry.at, id)) && entry.channels.iter().all(|name| self.first_of(name) == Some(id))
            };
            if self.entries.get(&id).is_some_and(is_next)
                && let Some(entry) = self.dequeue(id)
            {
                blocked.clear();
                channels.extend(entry.channels.iter().cloned().chain(self.first_linked_channel()));
                self.hand_to_listeners(id, entry);
            }
        }
    }

    /// A channel of the first transaction in the common queue.
    fn first_linked_channel(&self) -> Option<Key> {
        self.entries.get(&self.linked.first()?.1)?.channels.first().cloned()
    }

    fn first_of(&self, channel: &Key) -> Option<AttemptId> {
        self.channels.get(channel)?.queue.first().map(|(_, id)| *id)
    }

    fn hand_to_listeners(&mut self, id: AttemptId, entry: Entry) {
        let Entry { at, channels, mut notifications, share, .. } = entry;
        self.delivered = self.delivered.max(at);
        for name in &channels {
            if let Some(channel) = self.channels.get_mut(name) {
                channel.delivered = Some((at, id));
            }
        }
        notifications.retain(|notification| channels.contains(&notification.channel));
        if notifications.is_empty() {
            return;
        }
        let delivery = Arc::new(Delivery { committed: at, notifications, share });
        self.listeners_of(&channels).iter().filter_map(|listener| self.inboxes.get(listener)).for_each(|inbox| inbox.push(&delivery));
    }
}

#[cfg(test)]
mod tests {
    use meridian_replication::api::NodeId;

    use super::*;
    use crate::api::SessionId;

    /// What listeners of these channels have got after a commit on `b`, and after an earlier commit on `a` whose outcome arrives later.
    fn received(listeners: &[&[&'static str]]) -> [Vec<String>; 2] {
        let mut queues = Queues::<()>::new(Budget::unlimited());
        queues.follow_lease(Lease { epoch: Some(1), is_valid: true });
        let inboxes: Vec<Arc<Inbox>> = listeners.iter().map(|_| Arc::default()).collect();
        for (inbox, channels) in inboxes.iter().zip(listeners) {
            let listener = queues.add_listener(inbox.clone());
            for channel in channels.iter().map(|name| Key::from(*name)) {
                queues.listen(listener, &channel);
                inbox.add_channel(&channel, Timestamp::ZERO);
            }
        }
        for (id, name) in [(1, "a"), (2, "b")] {
            let notifications = vec![Notification { channel: name.into(), payload: name.into(), sender: SessionId::default() }];
            let announcement = Announcement { id: AttemptId(id), part: 0, channels: [name.into()].into(), notifications };
            queues.announce(Member { node: NodeId(id as u32), epoch: 1 }, announcement, Timestamp::from_raw(5));
        }
        [(2, 20), (1, 10)].map(|(id, at)| {
            queues.finish(AttemptId(id), Outcome::Committed(Timestamp::from_raw(at)));
            let taken =
                |inbox: &Arc<Inbox>| std::iter::from_fn(|| inbox.take(Timestamp::MAX)).map(|taken| char::from(taken.payload[0])).collect();
            inboxes.iter().map(taken).collect()
        })
    }

    #[test]
    fn a_listener_gets_its_channels_in_commit_order() {
        assert_eq!(received(&[&["a", "b"]]), [[""], ["ab"]]);
    }

    #[test]
    fn a_channel_whose_listeners_have_no_other_does_not_wait() {
        assert_eq!(received(&[&["a", "c"], &["b"]]), [["", "b"], ["a", ""]]);
    }
}
