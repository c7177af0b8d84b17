//! What gateways ask each other about locks, and the answers. Every message may be lost, late or repeated.

use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use meridian_replication::api::NodeId;
use meridian_storage::mvcc::AttemptId;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};

use super::lease::is_active;
use super::members::Member;
use super::table::{Holder, Progress, Request, Update};
use super::{State, relay};
use crate::api::{LOCKS_SHOWN_MAX, ObjectLock, ObjectLockInfo};
use crate::attempt;
use crate::coordinator::{Gateway, notifications, sequences::transaction_ids};
use crate::request::Envelope;
use crate::router::ObjectLockService;

/// The longest time for which an answer is held back. A question to a node times out after 700 ms.
pub(super) const POLL_MAX: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::coordinator) enum Question {
    /// The next state of a holder. The answer comes when its request is granted, or after `wait`.
    Update { update: Update, wait: Duration },
    /// The sender is a new member, and needs the strong locks of the receiver's transactions.
    Join,
    /// The state of those of these holders that still exist.
    Holders(Vec<AttemptId>),
    /// Answered with [`Answer::Notifications`].
    Notifications(notifications::Request),
    /// Answered with [`Answer::OpenIds`].
    OpenIds(transaction_ids::Request),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::coordinator) enum Answer {
    /// How the request stands.
    Progress(Progress),
    /// The receiver lacks an earlier update, and needs the holder's whole state.
    Incomplete,
    /// Whole states of holders.
    Holders(Vec<Update>),
    /// The member that was asked has stopped serving.
    OtherEpoch,
    Notifications(notifications::Reply),
    OpenIds(transaction_ids::Reply),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Message {
    /// Answered with an [`Answer`].
    Question { from: Member, to: Member, question: Question },
    /// Answered with the [`ObjectLockInfo`] of the receiver's own transactions.
    List,
    /// Answered with an optional [`relay::Reply`]. Only from cluster version 10 on.
    Poll(relay::Poll),
}

fn envelope(message: &Message) -> Option<Envelope> {
    postcard::to_stdvec(message).ok().map(Envelope::ObjectLocks)
}

/// Asks a member once; `None`: no answer.
pub(super) async fn ask(gateway: &Gateway, to: Member, question: &Question) -> Option<Answer> {
    let from = gateway.object_locks.state.read().members.registered()?;
    gateway.router.question(to.node, &envelope(&Message::Question { from, to, question: question.clone() })?).await
}

/// Asks the gateway of `node` for its next read (G7).
pub(super) async fn poll_for_read(gateway: &Gateway, node: NodeId, poll: relay::Poll) -> Option<relay::Reply> {
    gateway.router.question::<Option<relay::Reply>>(node, &envelope(&Message::Poll(poll))?).await?
}

/// Sends the next state of a holder to every member, without waiting.
pub(super) fn broadcast(gateway: &Gateway, state: &State, update: &Update) {
    let Some(from) = state.members.own().filter(|own| own.epoch == update.epoch) else { return };
    for to in state.members.unfenced().filter(|to| to.node != gateway.router.node) {
        let question = Question::Update { update: update.clone(), wait: Duration::ZERO };
        envelope(&Message::Question { from, to, question }).inspect(|envelope| gateway.router.tell_node(to.node, envelope));
    }
}

/// Applies the state of another gateway's holder. `false`: an earlier update is missing.
pub(super) fn install(gateway: &Gateway, update: Update) -> bool {
    install_in(gateway, &mut gateway.object_locks.state.write(), update)
}

fn install_in(gateway: &Gateway, state: &mut State, update: Update) -> bool {
    let (id, at) = (update.holder, update.at);
    if update.request.is_some() || !update.push.is_empty() {
        gateway.object_locks.fast_path.move_all(&mut state.table);
    }
    let applied = state.table.apply(update);
    if state.table.holder(id).is_some_and(|holder| holder.held.is_empty() && holder.request().is_none()) {
        state.table.remove(id, at);
    }
    gateway.object_locks.notify(&mut state.table);
    applied
}

/// The state of one of this gateway's holders for the other gateways, which know its first `keep` confirmed locks already.
pub(super) fn shared_state(gateway: &Gateway, id: AttemptId, holder: &Holder, keep: usize) -> Update {
    let global = |locks: &[ObjectLock]| locks.iter().filter(|lock| lock.is_global()).cloned().collect::<Vec<_>>();
    let (kept, pushed) = holder.held.split_at(keep.min(holder.held.len()));
    let request = holder.request().map(|request| Request { locks: global(&request.locks), ..*request });
    Update {
        holder: id,
        session: holder.session,
        epoch: holder.epoch,
        sequence: holder.sequence,
        at: gateway.clock.now().latest,
        keep: kept.iter().filter(|lock| lock.is_global()).count(),
        push: global(pushed),
        request: request.filter(|request| !request.locks.is_empty()),
    }
}

/// How the request of a holder stands at this gateway, when it is granted or after `wait`. `None`: it has no request here.
pub(super) async fn poll(gateway: &Gateway, id: AttemptId, wait: Duration) -> Option<Progress> {
    let (locks, deadline) = (&gateway.object_locks, Instant::now() + wait.min(POLL_MAX));
    loop {
        let changed = locks.lock_table_changed.notified();
        {
            let mut state = locks.state.write();
            match state.table.progress(id)? {
                Progress::Blocked(_) if Instant::now() < deadline => {}
                progress => return Some(with_own_blockers(gateway, &mut state, progress)),
            }
        }
        let _ = timeout_at(deadline, changed).await;
    }
}

/// Registers this gateway's blockers for the search for deadlocks, and notes which of them wait.
fn with_own_blockers(gateway: &Gateway, state: &mut State, mut progress: Progress) -> Progress {
    let Progress::Blocked(blockers) = &mut progress else { return progress };
    let is_own = |id| attempt::coordinator(id) == gateway.router.node;
    for blocker in blockers.iter_mut().filter(|blocker| is_own(blocker.holder)) {
        if let Some(holder) = state.table.holder_mut(blocker.holder).filter(|holder| !holder.registered) {
            holder.registered = true;
            gateway.router.registry.enter(blocker.holder, holder.session);
        }
        blocker.waits = blocker.ticket.is_none()
            && (!gateway.router.registry.waits_of(blocker.holder).is_empty()
                || state.table.holders().any(|(id, other)| other.session == blocker.session && is_own(id) && other.request().is_some()));
    }
    progress
}

/// Does what a question asks for. `None`: it is an update that was applied, and the answer is the progress of its request.
fn receive(gateway: &Gateway, from: Member, to: Member, question: Question) -> Option<Answer> {
    let mut state = gateway.object_locks.state.write();
    if state.members.own() != Some(to) {
        return Some(Answer::OtherEpoch);
    }
    state.members.heard(from, gateway.clock.now().latest);
    let own = |id, holder: &Holder| attempt::coordinator(id) == gateway.router.node && holder.epoch == to.epoch;
    let whole = |(id, holder)| own(id, holder).then(|| shared_state(gateway, id, holder, 0));
    match question {
        Question::Update { update, .. } => (!install_in(gateway, &mut state, update)).then_some(Answer::Incomplete),
        Question::Join => {
            let all = state.table.holders().filter_map(whole);
            Some(Answer::Holders(all.filter(|update| !update.push.is_empty() || update.request.is_some()).collect()))
        }
        Question::Holders(ids) => {
            Some(Answer::Holders(ids.into_iter().filter_map(|id| Some((id, state.table.holder(id)?))).filter_map(whole).collect()))
        }
        Question::OpenIds(request) => Some(Answer::OpenIds(gateway.transaction_ids.lock().answer(request))),
        Question::Notifications(request) => {
            // The queues of notifications are locked before the lock table.
            drop(state);
            Some(Answer::Notifications(notifications::serve(gateway, from, request)))
        }
    }
}

#[async_trait]
impl ObjectLockService for Gateway {
    async fn serve(&self, body: &[u8]) -> postcard::Result<Vec<u8>> {
        let (from, to, question) = match postcard::from_bytes(body)? {
            Message::Question { from, to, question } => (from, to, question),
            Message::List => return postcard::to_stdvec(&list_own(self)),
            Message::Poll(poll) => return postcard::to_stdvec(&relay::serve(self, poll).await),
        };
        let polled = match &question {
            Question::Update { update, wait } => Some((update.holder, *wait)),
            Question::Join | Question::Holders(_) | Question::Notifications(_) | Question::OpenIds(_) => None,
        };
        let answer = match (receive(self, from, to, question), polled) {
            (Some(answer), _) => answer,
            (None, Some((holder, wait))) => poll(self, holder, wait).await.map_or(Answer::Incomplete, Answer::Progress),
            (None, None) => Answer::Incomplete,
        };
        postcard::to_stdvec(&answer)
    }

    fn hear(&self, body: &[u8]) {
        match postcard::from_bytes(body) {
            Ok(Message::Question { from, to, question }) => drop(receive(self, from, to, question)),
            Ok(Message::List | Message::Poll(_)) | Err(_) => tracing::warn!("a malformed message about table locks"),
        }
    }
}

fn list_own(gateway: &Gateway) -> Vec<ObjectLockInfo> {
    let mut state = gateway.object_locks.state.write();
    gateway.object_locks.fast_path.move_all(&mut state.table);
    let mut all = Vec::new();
    for (id, holder) in state.table.holders().filter(|(id, _)| attempt::coordinator(*id) == gateway.router.node) {
        let mut blocked_by = holder.blocked_by.clone();
        if let Some(Progress::Blocked(blockers)) = state.table.progress(id) {
            blocked_by.extend(blockers.iter().map(|blocker| blocker.session));
        }
        let held = holder.held.iter().map(|lock| (lock, true));
        let requested = holder.request().into_iter().flat_map(|request| &request.locks).map(|lock| (lock, false));
        all.extend(held.chain(requested).filter(|(lock, _)| !lock.is_announcement()).map(|(lock, granted)| {
            let blocked_by = if granted { Vec::new() } else { blocked_by.clone() };
            ObjectLockInfo { lock: lock.clone(), holder: id, session: holder.session, granted, blocked_by }
        }));
    }
    all.sort_by_key(|info| (info.granted, info.holder));
    all.truncate(LOCKS_SHOWN_MAX);
    all
}

/// The object locks of all gateways that answer.
pub(crate) async fn list(gateway: &Gateway) -> Vec<ObjectLockInfo> {
    let mut all = list_own(gateway);
    let Some(question) = envelope(&Message::List).filter(|_| is_active(gateway)) else { return all };
    let others: Vec<NodeId> =
        gateway.router.nodes().iter().filter(|node| node.live && node.id != gateway.router.node).map(|node| node.id).collect();
    let answers = join_all(others.iter().map(|node| gateway.router.question::<Vec<ObjectLockInfo>>(*node, &question))).await;
    all.extend(answers.into_iter().flatten().flatten());
    all
}
