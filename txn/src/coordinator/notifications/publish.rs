//! The sender's side: the announcement before a commit, and the outcome after it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;

use super::messages::{Reply, Request, ask, serve};
use super::queues::{Announcement, Outcome};
use super::{barrier, subscription};
use crate::Txn;
use crate::api::{KvError, LockCover, LockMode, LockWait, Notification, ObjectLock, Queueing, SessionId};
use crate::coordinator::object_locks::{LockStack, Member};
use crate::coordinator::{Gateway, next_attempt};

/// A message carries about so many bytes of notifications at most, so that it is answered before it is repeated.
const PART_BYTES: usize = 512 << 10;
/// The pause before an outcome is sent again by a gateway that could neither deliver it nor evict the recipient.
const SEND_AGAIN: Duration = Duration::from_millis(200);

/// One transaction's notifications, from their announcement to the outcome. Dropping the value sends the outcome.
pub struct Publication {
    gateway: Arc<Gateway>,
    id: AttemptId,
    /// The barriers of the channels (N1).
    barriers: LockStack,
    recipients: Vec<Member>,
    /// The transaction takes its place in the channels above this timestamp.
    floor: Timestamp,
    outcome: Outcome,
}

/// Announces the notifications of `txn`, and binds its commit to them. The caller commits next.
pub(crate) async fn publish(
    gateway: &Arc<Gateway>,
    session: SessionId,
    notifications: &[Notification],
    txn: &mut Txn,
    wait: LockWait,
) -> Result<Publication, KvError> {
    let channels: BTreeSet<&Key> = notifications.iter().map(|notification| &notification.channel).collect();
    let locks: Vec<ObjectLock> = channels.iter().map(|channel| barrier(channel, LockMode::RowExclusive)).collect();
    let mut barriers = LockStack::new(gateway.clone(), session);
    barriers.acquire(&locks, wait, Queueing::Fair).await?;
    let mut subscribed: BTreeMap<Member, BTreeSet<Key>> = BTreeMap::new();
    for channel in channels {
        for member in gateway.object_locks.holders_of(&subscription(channel).object) {
            subscribed.entry(member).or_default().insert(channel.clone());
        }
    }
    let id = next_attempt(gateway, gateway.clock.now().latest);
    let recipients: Vec<Member> = subscribed.keys().copied().collect();
    if recipients.iter().any(|member| member.node != gateway.router.node) {
        gateway.notifications.unfinished.lock().insert(id);
    }
    let mut announced =
        Publication { gateway: gateway.clone(), id, barriers, recipients, floor: Timestamp::ZERO, outcome: Outcome::Aborted };
    let floors = try_join_all(subscribed.into_iter().map(|(to, channels)| announce(gateway, id, to, channels, notifications))).await?;
    if let Some(floor) = floors.into_iter().max() {
        // N3: above every commit that was acknowledged before, and every commit that the transaction has seen.
        announced.floor = floor.max(gateway.clock.now().latest).max(txn.status().newest_seen());
    }
    announced.bind(txn).await?;
    (announced.outcome, announced.barriers.in_doubt) = (Outcome::Unknown, true);
    Ok(announced)
}

/// N4: hands a gateway the notifications of its channels, or waits until it is fenced. Answers its floor.
async fn announce(
    gateway: &Arc<Gateway>,
    id: AttemptId,
    to: Member,
    mut channels: BTreeSet<Key>,
    all: &[Notification],
) -> Result<Timestamp, KvError> {
    let mut rest = all.iter().filter(|next| channels.contains(&next.channel)).collect::<Vec<_>>().into_iter();
    let (mut floor, mut part) = (Timestamp::ZERO, 0);
    while !rest.as_slice().is_empty() {
        let (mut notifications, mut bytes) = (Vec::new(), 0);
        while bytes < PART_BYTES
            && let Some(next) = rest.next()
        {
            bytes += next.bytes();
            notifications.push(next.clone());
        }
        let announcement = Announcement { id, part, channels: std::mem::take(&mut channels), notifications };
        match ask(gateway, to, Request::Announce(announcement)).await? {
            Some(Reply::Floor(at)) => floor = floor.max(at),
            Some(other) => return Err(KvError::Internal(format!("unexpected answer to an announcement: {other:?}"))),
            None => break,
        }
        part += 1;
    }
    Ok(floor)
}

impl Publication {
    /// Gives the notifications their place above the floor, and makes the transaction commit within the lease under which the subscriptions were looked up (G3).
    async fn bind(&mut self, txn: &mut Txn) -> Result<(), KvError> {
        if txn.has_writes() && !txn.is_strict() {
            let cover = self.barriers.cover()?;
            return txn.cover(LockCover { floor: cover.floor.max(self.floor), ..cover });
        }
        // A commit without writes has no timestamp of its own. It takes effect here, while it still has its row locks. A serializable one keeps its
        // timestamp, because its reads may not hold at the floor. Every transaction that sees its writes then begins to commit above the floor.
        self.gateway.wait_past(self.floor.next()).await;
        if txn.has_writes() {
            return txn.cover(self.barriers.cover()?);
        }
        self.barriers.wait_for_lease().await?;
        self.barriers.cover().map(|_| ())
    }
}

impl Publication {
    /// Delivers or withdraws the notifications, according to the result of the commit.
    pub async fn finish(mut self, outcome: &Result<Timestamp, KvError>) {
        self.outcome = match outcome {
            Ok(at) => {
                let at = self.floor.next().max(*at);
                // N2. A commit with writes has waited already.
                self.gateway.wait_past(at).await;
                Outcome::Committed(at)
            }
            Err(KvError::Ambiguous(_)) => Outcome::Unknown,
            Err(_) => Outcome::Aborted,
        };
        self.barriers.in_doubt = self.outcome == Outcome::Unknown;
    }
}

impl Drop for Publication {
    fn drop(&mut self) {
        let (gateway, id, outcome) = (self.gateway.clone(), self.id, self.outcome);
        let (here, others): (Vec<Member>, Vec<Member>) = self.recipients.iter().partition(|member| member.node == gateway.router.node);
        if let Some(own) = here.first() {
            serve(&gateway, *own, Request::Finish(id, outcome));
        }
        if others.is_empty() || tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        self.gateway.router.tasks.spawn(async move {
            join_all(others.into_iter().map(|to| send_outcome(&gateway, to, id, outcome))).await;
            gateway.notifications.unfinished.lock().remove(&id);
        });
    }
}

/// Ends when the recipient has acknowledged the outcome or is fenced.
async fn send_outcome(gateway: &Arc<Gateway>, to: Member, id: AttemptId, outcome: Outcome) {
    while let Err(error) = ask(gateway, to, Request::Finish(id, outcome)).await {
        tracing::debug!(node = %to.node, %error, "the outcome of a notifying transaction is sent again");
        tokio::time::sleep(SEND_AGAIN).await;
    }
}
