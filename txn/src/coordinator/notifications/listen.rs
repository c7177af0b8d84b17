//! The listener's side: subscriptions (N1), and the tasks that notice a dead sender (N4) or a lost lease (N5).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::future::join_all;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use tokio::time::sleep;

use super::messages::{Reply, Request, ask};
use super::queues::Outcome;
use super::{barrier, subscription, with_queues};
use crate::api::{Inbox, KvError, LockMode, LockWait, NotificationLoss, Queueing, SessionId};
use crate::coordinator::Gateway;
use crate::coordinator::object_locks::{LockStack, Member, wait_for_lease};

/// How often a gateway with listeners looks at its lease, and for announcements whose outcome is overdue.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// The channels of one session. The sessions of a gateway share one subscription for each channel.
pub struct Listener {
    gateway: Arc<Gateway>,
    session: SessionId,
    /// Its name in the queues.
    id: u64,
    inbox: Arc<Inbox>,
}

impl Listener {
    pub(crate) fn new(gateway: Arc<Gateway>, session: SessionId) -> Self {
        if !gateway.notifications.started.swap(true, Ordering::AcqRel) {
            gateway.router.tasks.spawn(watch_lease(gateway.clone()));
            gateway.router.tasks.spawn(watch_senders(gateway.clone()));
        }
        let inbox = Arc::new(Inbox::default());
        let id = gateway.notifications.queues.lock().add_listener(inbox.clone());
        Listener { gateway, session, id, inbox }
    }
}

impl Listener {
    /// Begins to listen. A notifying transaction is either visible to reads that begin after the call, or its notifications arrive in the inbox. After an
    /// error or a cancellation the caller must call [`Listener::unlisten`].
    pub fn listen<'a>(&'a mut self, channel: &'a Key, wait: LockWait) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            let gateway = &self.gateway;
            wait_for_lease(gateway).await?;
            // The channel's queue must exist before another gateway can see the subscription.
            if !with_queues(gateway, |queues| queues.listen(self.id, channel)) {
                let mut locks = LockStack::new(gateway.clone(), self.session);
                locks.acquire(&[subscription(channel), barrier(channel, LockMode::Share)], wait, Queueing::Online).await?;
                locks.release_to(1);
                with_queues(gateway, |queues| queues.subscribe(self.id, channel, locks));
            }
            // Below `since`, some commits were announced here and others not, so the listener gets none. Every later commit and read lies above it.
            let since = gateway.clock.now().latest;
            self.inbox.add_channel(channel, since);
            gateway.wait_past(since).await;
            Ok(())
        })
    }

    /// Stops listening. The channel's notifications that are still in the inbox are skipped.
    pub fn unlisten(&mut self, channel: &Key) {
        with_queues(&self.gateway, |queues| queues.unlisten(self.id, channel));
    }

    /// Where the notifications arrive.
    pub fn inbox(&self) -> &Arc<Inbox> {
        &self.inbox
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        with_queues(&self.gateway, |queues| queues.remove_listener(self.id));
    }
}

/// N5: delivers what has waited for a renewal, and ends the listeners of a gateway that was evicted or cannot renew its lease.
async fn watch_lease(gateway: Arc<Gateway>) {
    loop {
        sleep(CHECK_EVERY).await;
        if with_queues(&gateway, |queues| queues.is_stalled()) {
            let renewed = wait_for_lease(&gateway).await;
            with_queues(&gateway, |queues| {
                if renewed.is_err() {
                    queues.lose_all(NotificationLoss::LeaseLost);
                }
            });
        }
    }
}

/// N4: asks the senders of announcements whose outcome is overdue.
async fn watch_senders(gateway: Arc<Gateway>) {
    loop {
        sleep(CHECK_EVERY).await;
        let overdue = gateway.notifications.queues.lock().overdue();
        let remote = overdue.into_iter().filter(|(sender, _)| sender.node != gateway.router.node);
        join_all(remote.map(|(sender, ids)| check_sender(&gateway, sender, ids))).await;
    }
}

async fn check_sender(gateway: &Arc<Gateway>, sender: Member, mut ids: Vec<AttemptId>) {
    let outcome = match ask(gateway, sender, Request::Unfinished(ids.clone())).await {
        // The sender has our acknowledgement of the other outcomes, so those announcements are late copies.
        Ok(Some(Reply::Unfinished(unfinished))) => {
            ids.retain(|id| !unfinished.contains(id));
            Outcome::Aborted
        }
        Ok(None) => Outcome::Unknown,
        other => return tracing::debug!(node = %sender.node, ?other, "the sender of notifications is asked again"),
    };
    with_queues(gateway, |queues| ids.into_iter().for_each(|id| queues.finish(id, outcome)));
}
