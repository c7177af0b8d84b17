//! The background work of a gateway: joining, renewing its lease, evicting members that do not answer, and repairing its copies of strong locks (G1, G2).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::mvcc::{AttemptId, Direction};
use meridian_storage::{Key, Span, Version};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::State;
use super::members::{EVICTED, LEASE, LIVE, Member, Stage, Standing, switch_key};
use super::messages::{Answer, Question, ask, install};
use super::relay::{self, Read, Rows, Upstream};
use crate::api::{Columns, Expect, Get, Got, Isolation, KvError, LockStrength, LockWait, Locking, Scan, TxnOptions};
use crate::attempt;
use crate::coordinator::{Gateway, Txn};
use crate::router::UNREACHABLE_AFTER;

/// How often a gateway renews its lease.
const RENEW_EVERY: Duration = Duration::from_millis(200);
/// How often a gateway compares its copies of strong locks with their owners.
const REPAIR_EVERY: Duration = Duration::from_millis(300);
/// A member that leaves questions unanswered for so long is evicted, even if its node looks alive.
const SILENT_MAX: Duration = Duration::from_secs(3);
/// The same in a large cluster, whose stores watch only a few nodes, if calls to the member fail.
const UNREACHED_MAX: Duration = Duration::from_secs(1);
/// The pause before an unanswered question is repeated.
const ASK_AGAIN: Duration = Duration::from_millis(50);

/// Starts the background tasks, once.
pub(crate) fn start(gateway: &Arc<Gateway>) {
    let locks = &gateway.object_locks;
    let Some(watched) = locks.watched.get() else { return };
    if !locks.started.load(Ordering::Relaxed) && !locks.started.swap(true, Ordering::AcqRel) {
        gateway.router.tasks.spawn(keep_lease(gateway.clone(), watched.clone()));
        gateway.router.tasks.spawn(repair_locks(gateway.clone()));
    }
}

/// Whether the cluster's version allows leases.
pub(super) fn is_active(gateway: &Gateway) -> bool {
    gateway.router.all_know(Version::GATEWAY_LEASES) && gateway.object_locks.watched.get().is_some()
}

/// Waits until this gateway serves under a lease that reaches the present.
pub(in crate::coordinator) async fn wait_for_lease(gateway: &Arc<Gateway>) -> Result<(), KvError> {
    start(gateway);
    let locks = &gateway.object_locks;
    let (now, deadline) = (gateway.clock.now().latest, Instant::now() + UNREACHABLE_AFTER);
    loop {
        // Created before the test, so that it misses no renewal.
        let renewed = locks.renewed.notified();
        if locks.state.read().members.covers(now) {
            return Ok(());
        }
        locks.renew_now.notify_one();
        if timeout_at(deadline, renewed).await.is_err() {
            return Err(KvError::Unavailable("this gateway cannot renew its lease: the catalog's range does not answer".into()));
        }
        match &*locks.renewal_error.lock() {
            None | Some(KvError::Retry { .. } | KvError::Deadlock { .. } | KvError::Ambiguous(_) | KvError::TimestampOutOfRange(_)) => {}
            Some(error) => return Err(error.clone()),
        }
    }
}

/// A transaction that no client waits for, and whose trips are not counted.
fn background(gateway: &Arc<Gateway>, options: TxnOptions) -> Txn {
    let mut txn = Txn::begin(gateway.clone(), options);
    txn.background = true;
    txn
}

async fn keep_lease(gateway: Arc<Gateway>, watched: Key) {
    let locks = &gateway.object_locks;
    let mut renewer =
        Renewer { gateway: &gateway, watched: &watched, last_renewal: gateway.clock.now().latest, upstream: Upstream::default() };
    let mut is_urgent = false;
    loop {
        let next = Instant::now() + RENEW_EVERY;
        if is_active(&gateway) {
            let outcome = renewer.renew(std::mem::take(&mut is_urgent)).await;
            if let Err(error) = &outcome {
                tracing::debug!(%error, "the gateway's lease was not renewed");
                sleep(ASK_AGAIN).await;
            }
            let was_relayed = outcome == Ok(true);
            *locks.renewal_error.lock() = outcome.err();
            locks.renewed.notify_waiters();
            if was_relayed {
                // The relay sets the pace.
                continue;
            }
        }
        tokio::select! {
            biased;
            () = locks.renew_now.notified() => is_urgent = true,
            () = sleep_until(next) => {}
        }
    }
}

struct Renewer<'a> {
    gateway: &'a Arc<Gateway>,
    watched: &'a Key,
    /// No earlier epoch of this node renews after this timestamp.
    last_renewal: Timestamp,
    upstream: Upstream,
}

impl Renewer<'_> {
    /// Returns whether a relay has made the read.
    async fn renew(&mut self, is_urgent: bool) -> Result<bool, KvError> {
        let (gateway, watched) = (self.gateway, self.watched);
        let stage = || gateway.object_locks.state.read().members.stage;
        if stage() == Stage::Unregistered {
            register(gateway, watched).await?;
        }
        if stage() == Stage::Registered {
            let before = self.last_renewal;
            self.take(read_members(gateway, watched).await?, false);
            join(gateway, before).await?;
        }
        if stage() != Stage::Joined {
            return Ok(false);
        }
        let relayed = self.upstream.next_read(gateway, watched, is_urgent).await;
        let is_relayed = relayed.is_some();
        let read = match relayed {
            Some(read) => read,
            None => read_members(gateway, watched).await?,
        };
        self.take(read, is_relayed);
        if stage() != Stage::Joined {
            tracing::warn!("this gateway was evicted because it did not answer: its open transactions with table locks cannot commit");
        }
        Ok(is_relayed)
    }

    fn take(&mut self, read: Read, is_relayed: bool) {
        let (gateway, locks) = (self.gateway, &self.gateway.object_locks);
        let lease_from = match is_relayed {
            false => read.at,
            true if Control::RelayedTimestamp.is_off() => gateway.clock.now().latest,
            // The next process of this node knows only its own clock, and must outwait this lease.
            true => read.at.min(gateway.clock.now().latest),
        };
        self.last_renewal = self.last_renewal.max(lease_from);
        let mut state = locks.state.write();
        for member in state.members.read(&read.rows.by_member, read.at, lease_from) {
            drop_locks_of(gateway, &mut state, member);
        }
        if read.value.clone().is_some_and(|value| state.members.cache(value, read.at)) {
            locks.changes.send_modify(|changes| *changes += 1);
        }
        *locks.last_read.lock() = Some(read);
    }
}

/// Writes the row of a new epoch. An epoch is written once: a second write could undo its eviction.
async fn register(gateway: &Arc<Gateway>, watched: &Key) -> Result<(), KvError> {
    let now = gateway.clock.now().latest;
    let own = {
        let mut state = gateway.object_locks.state.write();
        let epoch = now.as_raw().max(state.members.own().map_or(0, |own| own.epoch + 1));
        let own = Member { node: gateway.router.node, epoch };
        state.members.begin_epoch(own, watched);
        // The owners send their locks again.
        drop_holders(gateway, &mut state, now, |holder, _| attempt::coordinator(holder) != gateway.router.node);
        own
    };
    let mut txn = background(gateway, TxnOptions::default());
    txn.put(switch_key(watched), Bytes::new(), Expect::AsRead)?;
    txn.put(own.key(watched), LIVE, Expect::AsRead)?;
    txn.commit().await?;
    gateway.object_locks.state.write().members.stage = Stage::Registered;
    Ok(())
}

/// Reads the watched key and the rows of all members.
async fn read_members(gateway: &Arc<Gateway>, watched: &Key) -> Result<Read, KvError> {
    let mut txn = background(gateway, TxnOptions { read_only: true, ..TxnOptions::default() });
    txn.declare().read_only();
    let mut span = Span::prefix(watched.clone());
    if gateway.object_locks.state.read().table.is_announced() {
        // The value is about to change, and reading it would push that commit.
        span.start = switch_key(watched);
    }
    let (mut value, mut rows, mut rest) = (None, BTreeMap::new(), Some(span));
    while let Some(span) = rest {
        let (direction, columns) = (Direction::Forward, Columns::All);
        let page = txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program: None, lock: None }).await?;
        for (key, row) in page.rows {
            if key == watched {
                value = Some(row);
            } else if let Some(member) = Member::of_key(watched, &key) {
                rows.insert(member, row == LIVE);
            }
        }
        rest = page.resume;
    }
    // T3: statements that use the cached value do not wait for its timestamp.
    let at = txn.commit().await?;
    Ok(Read { at, value, rows: Rows::new(rows) })
}

/// G2: fetches the strong locks of every other member, or waits until it is fenced.
async fn join(gateway: &Arc<Gateway>, last_renewal: Timestamp) -> Result<(), KvError> {
    let locks = &gateway.object_locks;
    let others: Vec<Member> = locks.state.read().members.unfenced().collect();
    let fetch = async |member: Member| {
        if member.node == gateway.router.node {
            evict(gateway, member).await?;
            locks.state.write().members.evicted(member, last_renewal.plus(LEASE));
        }
        if let Some(Answer::Holders(updates)) = ask_or_fence(gateway, member, &Question::Join).await? {
            updates.into_iter().for_each(|update| _ = install(gateway, update));
        }
        Ok::<(), KvError>(())
    };
    try_join_all(others.into_iter().map(fetch)).await?;
    let mut state = locks.state.write();
    if state.members.stage == Stage::Registered {
        let now = gateway.clock.now().latest;
        state.table.raise_low_water(now);
        gateway.transaction_ids.lock().forget_before(now);
        state.members.stage = Stage::Joined;
    }
    Ok(())
}

/// Asks a member until it answers. If it does not, evicts it, waits until it is fenced, and answers `None`.
pub(in crate::coordinator) async fn ask_or_fence(
    gateway: &Arc<Gateway>,
    member: Member,
    question: &Question,
) -> Result<Option<Answer>, KvError> {
    let since = Instant::now();
    loop {
        let standing = gateway.object_locks.state.read().members.standing(member);
        match standing {
            Standing::Fenced => return Ok(None),
            Standing::Evicted(fenced_at) => {
                gateway.clock.wait_until_past(fenced_at).await;
                fence(gateway, member);
            }
            Standing::Live(_) => match ask(gateway, member, question).await {
                Some(Answer::OtherEpoch) => evict(gateway, member).await?,
                Some(answer) => return Ok(Some(answer)),
                None if is_given_up(gateway, member, since.elapsed()) => evict(gateway, member).await?,
                None => sleep(ASK_AGAIN).await,
            },
        }
    }
}

fn is_given_up(gateway: &Gateway, member: Member, silence: Duration) -> bool {
    let is_unreached = || relay::is_in_use(gateway) && gateway.router.is_unreached(member.node);
    gateway.router.looks_dead(member.node) || silence > SILENT_MAX || silence > UNREACHED_MAX && is_unreached()
}

/// Marks the row of a member as evicted (G1).
async fn evict(gateway: &Arc<Gateway>, member: Member) -> Result<(), KvError> {
    let locks = &gateway.object_locks;
    let Some(key) = locks.watched.get().map(|watched| member.key(watched)) else { return Ok(()) };
    let mut txn = background(gateway, TxnOptions { isolation: Isolation::ReadCommitted, ..TxnOptions::default() });
    let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });
    let outcome = async {
        let row = txn.get(vec![Get { key: key.clone(), columns: Columns::All, lock }]).await?.pop();
        if row == Some(Got::Value(Some(LIVE))) {
            // A gateway that was evicted itself evicts no other member: its view of the cluster is the doubtful one.
            let own = locks.state.read().members.own().zip(locks.watched.get()).map(|(own, watched)| own.key(watched));
            let gets = own.into_iter().map(|key| Get { key, columns: Columns::All, lock: None }).collect();
            if txn.get(gets).await?.pop() != Some(Got::Value(Some(LIVE))) {
                return Err(super::cover::lease_lost());
            }
            tracing::info!(node = %member.node, "evicting a gateway that does not answer or has restarted");
            txn.put(key, EVICTED, Expect::AsRead)?;
        }
        txn.commit().await?;
        // The commit has waited until the newest version of the row is past.
        Ok(if row == Some(Got::Value(None)) { Timestamp::ZERO } else { gateway.clock.now().latest.plus(LEASE) })
    };
    match outcome.await {
        Ok(fenced_at) => locks.state.write().members.evicted(member, fenced_at),
        Err(error) if error == super::cover::lease_lost() => {
            locks.state.write().members.stage = Stage::Unregistered;
            return Err(error);
        }
        // The caller finds the member as it was, and tries again.
        Err(KvError::Retry { .. } | KvError::Deadlock { .. } | KvError::Ambiguous(_)) if member.node != gateway.router.node => {}
        Err(error) => return Err(error),
    }
    Ok(())
}

fn fence(gateway: &Gateway, member: Member) {
    let mut state = gateway.object_locks.state.write();
    if state.members.fence(member) {
        drop_locks_of(gateway, &mut state, member);
    }
}

/// A fenced member's transactions may have committed until now, under any lock (G4).
fn drop_locks_of(gateway: &Gateway, state: &mut State, member: Member) {
    let now = gateway.clock.now().latest;
    state.table.raise_low_water(now);
    gateway.transaction_ids.lock().forget_before(now);
    let of_member = |holder, epoch| member.node != gateway.router.node && Member { node: attempt::coordinator(holder), epoch } == member;
    drop_holders(gateway, state, now, of_member);
}

fn drop_holders(gateway: &Gateway, state: &mut State, now: Timestamp, which: impl Fn(AttemptId, u64) -> bool) {
    let holders: Vec<AttemptId> = state.table.holders().filter(|(id, holder)| which(*id, holder.epoch)).map(|(id, _)| id).collect();
    holders.into_iter().for_each(|holder| drop(state.table.remove(holder, now)));
    gateway.object_locks.notify(&mut state.table);
}

/// Confirmations and releases are one-way messages, and a holder's gateway may die. This task repairs both, and deletes the rows of fenced members.
async fn repair_locks(gateway: Arc<Gateway>) {
    let mut before: BTreeMap<AttemptId, u64> = BTreeMap::new();
    loop {
        sleep(REPAIR_EVERY).await;
        let mut unchanged: BTreeMap<Member, Vec<AttemptId>> = BTreeMap::new();
        let members = {
            let mut state = gateway.object_locks.state.write();
            gateway.object_locks.fast_path.move_history(&mut state.table);
            gateway.object_locks.notify(&mut state.table);
            let remote = || state.table.holders().filter(|(id, _)| attempt::coordinator(*id) != gateway.router.node);
            for (id, holder) in remote().filter(|(id, holder)| before.get(id) == Some(&holder.sequence)) {
                unchanged.entry(Member { node: attempt::coordinator(id), epoch: holder.epoch }).or_default().push(id);
            }
            before = remote().map(|(id, holder)| (id, holder.sequence)).collect();
            state.members.departed()
        };
        let repairs = join_all(unchanged.into_iter().map(|(member, holders)| repair(&gateway, member, holders))).await;
        let removals = join_all(members.into_iter().map(|(member, standing)| remove_if_fenced(&gateway, member, standing))).await;
        for error in repairs.into_iter().chain(removals).filter_map(Result::err) {
            tracing::debug!(%error, "the locks of another gateway were not checked");
        }
    }
}

async fn repair(gateway: &Arc<Gateway>, member: Member, holders: Vec<AttemptId>) -> Result<(), KvError> {
    let updates = match ask_or_fence(gateway, member, &Question::Holders(holders.clone())).await? {
        Some(Answer::Holders(updates)) => updates,
        Some(_) => return Ok(()),
        None => Vec::new(),
    };
    // A gateway has a holder for each channel that it listens on, so there may be thousands.
    let mut gone: BTreeSet<AttemptId> = holders.into_iter().collect();
    updates.iter().for_each(|update| _ = gone.remove(&update.holder));
    drop_holders(gateway, &mut gateway.object_locks.state.write(), gateway.clock.now().latest, |holder, _| gone.contains(&holder));
    updates.into_iter().for_each(|update| _ = install(gateway, update));
    Ok(())
}

async fn remove_if_fenced(gateway: &Arc<Gateway>, member: Member, standing: Standing) -> Result<(), KvError> {
    match (standing, gateway.object_locks.watched.get()) {
        (Standing::Evicted(fenced_at), _) if gateway.clock.now().earliest > fenced_at => fence(gateway, member),
        // Many gateways would all write the same rows.
        (Standing::Fenced, Some(watched)) if !relay::is_in_use(gateway) || relay::is_leaseholder(gateway) => {
            let mut txn = background(gateway, TxnOptions::default());
            txn.delete(member.key(watched))?;
            txn.commit().await?;
        }
        _ => {}
    }
    Ok(())
}
