//! LISTEN, UNLISTEN and NOTIFY in one session: PostgreSQL's transactional rules over the notifications of `meridian_txn`.
//!
//! The statements and `pg_notify` only record an action. A rollback, to a savepoint or for a retry inside the server, drops the actions since then. The
//! commit carries out the rest:
//!
//! ```text
//!   prepare_commit    begins to listen on new channels, so that the session gets its own notifications; announces the notifications
//!   the commit
//!   finish_commit     tells the listeners the outcome; after a success, LISTEN and UNLISTEN take effect
//!   end_transaction   leaves the channels that the session does not have in the end
//! ```
//! The wire takes notifications from the session between transactions only.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_txn::api::{Inbox, KvError, LockWait, Notification, NotificationLoss, SessionId};
use meridian_txn::{Kv, Listener, Publication, Txn};
use parking_lot::Mutex;

use super::Session;
use super::api::{NotificationResponse, ResultSink};
use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError, SqlState};
use crate::front::{MAX_IDENTIFIER, NotificationStatement};
use crate::system_catalog::channels::Channels;

/// The longest payload in bytes, as in PostgreSQL.
const PAYLOAD_BYTES_MAX: usize = 7999;
/// How often a listener looks whether its region's snapshots include the next notification (RL5).
const HORIZON_EVERY: Duration = Duration::from_millis(5);

/// What a transaction does when it commits.
enum Action {
    Listen(String),
    /// `None`: all channels.
    Unlisten(Option<String>),
    Notify(Notification),
}

impl Action {
    fn bytes(&self) -> usize {
        match self {
            Action::Notify(notification) => notification.bytes(),
            Action::Listen(_) | Action::Unlisten(_) => size_of::<Action>() + MAX_IDENTIFIER,
        }
    }
}

/// The channels of a session, and the actions of its open transaction.
pub(super) struct Notifications {
    kv: Arc<Kv>,
    session: SessionId,
    database: Oid,
    /// Made by the first LISTEN that reaches its commit.
    listener: Option<Listener>,
    /// As of the last commit. `pg_listening_channels()` shares them.
    pub channels: Arc<Mutex<Channels>>,
    /// Channels of the listener that may not be in that list when the transaction ends.
    unsettled: Vec<String>,
    actions: Vec<Action>,
    /// The notifications among the actions. A transaction sends equal ones once.
    distinct: BTreeSet<Notification>,
    /// Bytes of all actions.
    bytes: usize,
}

impl Notifications {
    pub fn new(kv: Arc<Kv>, session: SessionId, database: Oid) -> Self {
        Notifications {
            kv,
            session,
            database,
            listener: None,
            channels: Arc::default(),
            unsettled: Vec::new(),
            actions: Vec::new(),
            distinct: BTreeSet::new(),
            bytes: 0,
        }
    }

    /// The channel's name in the cluster. Each database has its own channels.
    fn key(&self, channel: &str) -> Key {
        [&self.database.to_be_bytes(), channel.as_bytes()].concat().into()
    }

    /// NOTIFY and `pg_notify`.
    pub fn notify(&mut self, channel: &str, payload: &str) -> Result<()> {
        let invalid = |message: &str| Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        if channel.is_empty() {
            return invalid("channel name cannot be empty");
        }
        if channel.len() > MAX_IDENTIFIER {
            return invalid("channel name too long");
        }
        if payload.len() > PAYLOAD_BYTES_MAX {
            return invalid("payload string too long");
        }
        let payload = Bytes::copy_from_slice(payload.as_bytes());
        let notification = Notification { channel: self.key(channel), payload, sender: self.session };
        if !self.distinct.contains(&notification) {
            self.record(Action::Notify(notification.clone()))?;
            self.distinct.insert(notification);
        }
        Ok(())
    }

    /// One transaction may fill half of a node's queue, so that it cannot end a listener that keeps up.
    fn record(&mut self, action: Action) -> Result<()> {
        let limit = self.kv.notification_queue().bytes_max / 2;
        if self.bytes + action.bytes() > limit {
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "too many notifications in the NOTIFY queue")
                .detail(format!("The notifications of one transaction may take {} MiB.", limit >> 20)));
        }
        self.bytes += action.bytes();
        self.actions.push(action);
        Ok(())
    }

    /// `pg_notification_queue_usage()`: of this node.
    pub(crate) fn queue_usage(&self) -> f64 {
        let queue = self.kv.notification_queue();
        (queue.bytes as f64 / queue.bytes_max.max(1) as f64).min(1.0)
    }

    /// The number of actions so far: a mark for [`Notifications::rollback_to`].
    pub fn mark(&self) -> usize {
        self.actions.len()
    }

    /// Drops the actions since the mark.
    pub fn rollback_to(&mut self, mark: usize) {
        for action in self.actions.drain(mark.min(self.actions.len())..) {
            self.bytes -= action.bytes();
            if let Action::Notify(notification) = action {
                self.distinct.remove(&notification);
            }
        }
    }

    /// Whether the commit has anything to do here.
    pub fn has_actions(&self) -> bool {
        !self.actions.is_empty()
    }

    /// Whether the transaction has actions in a session that listens, so that it may begin to listen or notify itself.
    pub fn is_listener_acting(&self) -> bool {
        self.listener.is_some() && self.has_actions()
    }

    /// The channels that the actions add.
    fn new_channels(&self) -> BTreeSet<String> {
        let (mut added, channels) = (BTreeSet::new(), self.channels.lock());
        for action in &self.actions {
            match action {
                Action::Listen(name) if !channels.contains(name) => _ = added.insert(name.clone()),
                Action::Unlisten(Some(name)) => _ = added.remove(name),
                Action::Unlisten(None) => added.clear(),
                Action::Listen(_) | Action::Notify(_) => {}
            }
        }
        added
    }

    /// The last step before the commit of `txn`.
    pub(crate) async fn prepare_commit(&mut self, txn: &mut Txn, wait: LockWait) -> Result<Option<Publication>, KvError> {
        for name in self.new_channels() {
            let key = self.key(&name);
            self.unsettled.push(name);
            let listener = match &mut self.listener {
                Some(listener) => listener,
                none => none.insert(self.kv.listener(self.session)?),
            };
            listener.listen(&key, wait).await?;
        }
        if self.distinct.is_empty() {
            return Ok(None);
        }
        let mut notifications = Vec::with_capacity(self.distinct.len());
        for action in &self.actions {
            if let Action::Notify(notification) = action {
                notifications.push(notification.clone());
            }
        }
        self.kv.publish(self.session, &notifications, txn, wait).await.map(Some)
    }

    /// The first step after the commit. After a failure the actions stay, since the transaction may run again.
    pub(crate) async fn finish_commit(&mut self, publication: Option<Publication>, outcome: &Result<Timestamp, KvError>) {
        if let Some(publication) = publication {
            publication.finish(outcome).await;
        }
        let mut channels = self.channels.lock();
        for action in self.actions.iter().filter(|_| outcome.is_ok()) {
            match action {
                Action::Listen(name) => channels.add(name.clone()),
                Action::Unlisten(Some(name)) => self.unsettled.extend(channels.remove(name)),
                Action::Unlisten(None) => self.unsettled.extend(std::mem::take(&mut *channels).in_order()),
                Action::Notify(_) => {}
            }
        }
    }

    /// After a commit or a rollback.
    pub fn end_transaction(&mut self) {
        if self.has_actions() {
            (self.actions, self.distinct, self.bytes) = Default::default();
        }
        if self.unsettled.is_empty() {
            return;
        }
        let channels = self.channels.lock();
        for name in std::mem::take(&mut self.unsettled).into_iter().filter(|name| !channels.contains(name)) {
            let key = self.key(&name);
            self.listener.iter_mut().for_each(|listener| listener.unlisten(&key));
        }
    }

    /// Leaves all channels at once: the session ends.
    pub fn close(&mut self) {
        self.listener = None;
    }

    fn inbox(&self) -> Option<&Arc<Inbox>> {
        self.listener.as_ref().map(|listener| listener.inbox())
    }

    /// `57P01` when notifications may have been lost: the session cannot go on as if it had them all.
    pub fn check(&self) -> Result<()> {
        self.inbox().and_then(|inbox| inbox.loss()).map_or(Ok(()), |loss| Err(terminated(loss)))
    }

    /// Resolves with that error.
    pub fn lost(&self) -> impl Future<Output = SqlError> + use<> {
        let inbox = self.inbox().cloned();
        async move {
            match inbox {
                Some(inbox) => terminated(inbox.lost().await),
                None => std::future::pending().await,
            }
        }
    }
}

fn terminated(loss: NotificationLoss) -> SqlError {
    let detail = match loss {
        NotificationLoss::Overflow => "The NOTIFY queue of this node was full, and this session was furthest behind.",
        NotificationLoss::UnknownCommit => {
            "It is unknown whether a transaction that notified one of this session's channels has committed."
        }
        NotificationLoss::LeaseLost => "This node was cut off from the rest of the cluster.",
    };
    SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection because notifications may have been lost")
        .detail(detail)
        .hint("Connect again, LISTEN, and then read the current state.")
}

impl Session {
    /// LISTEN, UNLISTEN or NOTIFY.
    pub(super) async fn notification_statement(&mut self, statement: &NotificationStatement, sink: &mut dyn ResultSink) -> Result<()> {
        let tag = match statement {
            NotificationStatement::Listen(channel) => {
                self.record_action(|notifications| notifications.record(Action::Listen(channel.clone())))?;
                "LISTEN"
            }
            NotificationStatement::Unlisten(channel) => {
                self.unlisten(Some(channel))?;
                "UNLISTEN"
            }
            NotificationStatement::Notify { channel, payload } => {
                self.record_action(|notifications| notifications.notify(channel, payload))?;
                "NOTIFY"
            }
        };
        sink.complete(tag).await
    }

    /// UNLISTEN of one channel, or of all.
    pub(super) fn unlisten(&mut self, channel: Option<&str>) -> Result<()> {
        let notifications = &self.env.functions.notifications;
        // Connection pools send it whenever they take a connection back.
        if !notifications.has_actions() && notifications.channels.lock().is_empty() {
            return Ok(());
        }
        self.record_action(|notifications| notifications.record(Action::Unlisten(channel.map(str::to_owned))))
    }

    /// Records the action of a statement in the open transaction, or in a new one.
    fn record_action(&mut self, record: impl FnOnce(&mut Notifications) -> Result<()>) -> Result<()> {
        self.transaction();
        record(&mut self.env.functions.notifications)
    }

    /// The session's inbox, while it is between transactions.
    fn open_inbox(&self) -> Option<&Arc<Inbox>> {
        self.env.functions.notifications.inbox().filter(|_| self.txn.is_none())
    }

    /// The notifications to send to the client now: those that have arrived by this call, and none inside a transaction.
    pub fn take_notifications(&self) -> impl Iterator<Item = NotificationResponse> + Send + use<> {
        let inbox = self.open_inbox().cloned();
        let queued = inbox.as_ref().map_or(0, |inbox| inbox.queued());
        let until = if queued > 0 { self.lag.notification_horizon()() } else { Timestamp::ZERO };
        std::iter::from_fn(move || inbox.as_ref()?.take(until)).take(queued).map(|notification| NotificationResponse {
            pid: notification.sender.0,
            channel: String::from_utf8_lossy(notification.channel.get(size_of::<Oid>()..).unwrap_or_default()).into_owned(),
            payload: String::from_utf8_lossy(&notification.payload).into_owned(),
        })
    }

    /// Resolves when [`Session::take_notifications`] may have something for an idle client.
    pub fn notified(&self) -> impl Future<Output = ()> + Send + use<> {
        let listener = self.open_inbox().map(|inbox| (inbox.clone(), self.lag.notification_horizon()));
        async move {
            let Some((inbox, horizon)) = listener else { return std::future::pending().await };
            inbox.filled().await;
            while inbox.next_commit().is_some_and(|committed| committed > horizon()) {
                tokio::time::sleep(HORIZON_EVERY).await;
            }
        }
    }
}
