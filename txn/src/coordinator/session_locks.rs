//! Locks that a session holds across transactions: PostgreSQL's advisory locks.
//!
//! A lock is two things, and the second is the proof:
//!
//! ```text
//!   0x03 'k' ‖ name                 in the lock table of its range, held by the session's *owner* attempt: a fair queue, deadlock detection,
//!                                   handed over in planned lease moves. Nothing is ever written at this key.
//!   0x03 'h' ‖ name ‖ 0 ‖ owner     a row that says "owner holds it, so strongly", written by a serializable transaction that has looked at
//!                                   the rows beside it: two sessions can no more both have an exclusive lock than they can both insert a key.
//!   0x03 'n' ‖ node                 until when the owners of a node live without being asked: the node's lease, renewed while it has owners.
//! ```
//! To acquire a lock, a session takes the first and then writes the second. To release it, it goes the other way round. If a leaseholder dies, the queue
//! is lost and the rows are not. Whoever comes first in the new queue finds the row, and looks at it again and again until it is gone.
//! Meanwhile it reports that wait to the search for deadlocks itself.
//!
//! **Whose row counts.** An owner is an attempt like any other (`router::registry`), so its node answers whether it lives.
//!
//! * Others believe that an unreachable node keeps its owners until its lease has certainly run out (`now().earliest` beyond it).
//! * The node itself counts its owners' locks as lost as soon as the lease may have run out (`now().latest`), and when a renewal finds that it had run
//!   out in between.
//! * A transaction of a session that holds locks commits only below the end of the lease, however long its commit takes ([`SessionLocks::protect`]).
//!
//! So a lock is never with two sessions, and a session that has lost one is told so ([`SessionLocks::lost`]). Whoever meets rows of dead owners removes
//! them. Their own node does so, too, when it has started again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use itertools::Itertools;
use meridian_clock::Timestamp;
use meridian_replication::api::NodeId;
use meridian_storage::mvcc::{AttemptId, Direction};
use meridian_storage::{Key, Span};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::{Instant, sleep};

use super::{Gateway, Txn, next_attempt};
use crate::api::{Columns, Expect, Get, Got, KvError, LockStrength, LockWait, Locking, SESSION_LOCK_PREFIX, Scan, SessionId, TxnOptions};
use crate::attempt;
use crate::leaseholder::conflicts;
use crate::request::{Header, NodeMessage, PointGet, Request, Response};
use crate::router::{Backoff, Live, SendError, unexpected};

/// How long a node's owners live without a word from it.
const LEASE: Duration = Duration::from_secs(12);
/// How often the lease is renewed while the node has owners.
const RENEW_EVERY: Duration = Duration::from_secs(3);
/// Pauses between two tries of a waiter that has lost its place in the queue (rare: the leaseholder with the queue is gone).
const LOOK_AGAIN: Duration = Duration::from_millis(100);
/// Tries of the short transactions before their conflict is reported.
const TRIES_MAX: u32 = 100;
/// Locks that one short transaction writes or removes.
const BATCH_MAX: usize = 1024;
/// Locks that one session may hold.
const HELD_MAX: usize = 100_000;

fn named(kind: u8, name: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(name.len() + 20);
    key.extend_from_slice(&[SESSION_LOCK_PREFIX, kind]);
    key.extend_from_slice(name);
    key
}

/// The key of the lock table.
fn lock_key(name: &[u8]) -> Key {
    named(b'k', name).into()
}

/// The prefix of a lock's holders. Names are of one length for each first byte (SQL's are), so none is another's prefix.
fn holders(name: &[u8]) -> Key {
    let mut key = named(b'h', name);
    key.push(0);
    key.into()
}

fn holder_key(name: &[u8], owner: AttemptId) -> Key {
    let mut key = holders(name).to_vec();
    key.extend_from_slice(&owner.0.to_be_bytes());
    key.into()
}

fn holder_of(key: &[u8]) -> Option<AttemptId> {
    let owner = key.get(key.len().checked_sub(16)?..)?;
    Some(AttemptId(u128::from_be_bytes(owner.try_into().ok()?)))
}

fn lease_key(node: NodeId) -> Key {
    named(b'n', &node.0.to_be_bytes()).into()
}

fn encoded(strength: LockStrength) -> Bytes {
    postcard::to_stdvec(&strength).unwrap_or_default().into()
}

/// The lease of this node's owners.
#[derive(Debug, Default)]
pub(crate) struct OwnersLease {
    /// Raw timestamp until which the owners live; 0: never had one.
    expires: AtomicU64,
    /// Goes up when the lease had run out: owners of before are gone.
    generation: AtomicU64,
    /// The renewing task runs, and rows of an earlier life of this node were looked for.
    begun: AtomicBool,
}

impl OwnersLease {
    fn valid(&self, gateway: &Gateway) -> bool {
        gateway.clock.now().latest.as_raw() < self.expires.load(Ordering::Acquire)
    }

    /// Whether the locks that were taken in `generation` are certainly held at `at`.
    pub(super) fn covers(&self, generation: u64, at: Timestamp) -> bool {
        at.as_raw() < self.expires.load(Ordering::Acquire) && generation == self.generation.load(Ordering::Acquire)
    }

    /// Writes the lease anew. A commit that comes after the end of the old one says that there was a gap.
    async fn renew(&self, gateway: &Arc<Gateway>) -> Result<(), KvError> {
        let key = lease_key(gateway.router.node);
        for _ in 0..TRIES_MAX {
            let until = gateway.clock.now().latest.plus(LEASE);
            let mut txn = short(gateway);
            let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });
            txn.get(vec![Get { key: key.clone(), columns: Columns::All, lock }]).await?;
            txn.put(key.clone(), until.as_raw().to_be_bytes().to_vec().into(), Expect::AsRead)?;
            match txn.commit().await {
                Ok(_) => {
                    let before = self.expires.load(Ordering::Acquire);
                    if before != 0 && gateway.clock.now().latest.as_raw() >= before {
                        self.generation.fetch_add(1, Ordering::AcqRel);
                        tracing::warn!("the lease of this node's session locks had run out: sessions have lost theirs");
                    }
                    // After the generation, so that the new end never counts for the old one.
                    self.expires.store(until.as_raw(), Ordering::Release);
                    return Ok(());
                }
                Err(KvError::Retry { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Err(KvError::Unavailable("the lease of session locks could not be renewed".into()))
    }

    /// Makes sure that there is a lease, and somebody who renews it.
    async fn ensure(self: &Arc<Self>, gateway: &Arc<Gateway>) -> Result<(), KvError> {
        // The lease is not renewed while the node has no owners. What is left of it must outlast the wait for the next renewal.
        if gateway.clock.now().latest.plus(LEASE / 2).as_raw() >= self.expires.load(Ordering::Acquire) {
            self.renew(gateway).await?;
        }
        if !self.begun.swap(true, Ordering::AcqRel) {
            gateway.router.tasks.spawn(renew_while_needed(self.clone(), gateway.clone()));
        }
        Ok(())
    }
}

async fn renew_while_needed(lease: Arc<OwnersLease>, gateway: Arc<Gateway>) {
    if let Err(error) = sweep(&gateway).await {
        tracing::debug!(%error, "session locks of an earlier life of this node are left to those who meet them");
    }
    loop {
        sleep(RENEW_EVERY).await;
        if gateway.owners.load(Ordering::Acquire) == 0 && !lease.valid(&gateway) {
            continue;
        }
        if gateway.owners.load(Ordering::Acquire) > 0
            && let Err(error) = lease.renew(&gateway).await
        {
            tracing::warn!(%error, "the lease of session locks was not renewed");
        }
    }
}

/// Removes what sessions of an earlier life of this node have left.
async fn sweep(gateway: &Arc<Gateway>) -> Result<(), KvError> {
    let mut left = Some(Span::prefix(named(b'h', &[])));
    while let Some(span) = left {
        let mut txn = short(gateway);
        let page = txn.scan(all_of(span)).await?;
        for (key, _) in &page.rows {
            if let Some(owner) = holder_of(key)
                && attempt::coordinator(owner) == gateway.router.node
                && !gateway.router.registry.is_alive(owner)
            {
                txn.delete(key.clone())?;
            }
        }
        txn.commit().await?;
        left = page.resume;
    }
    Ok(())
}

fn all_of(span: Span) -> Scan {
    Scan { span, direction: Direction::Forward, columns: Columns::All, limit_rows: 0, limit_bytes: 0, program: None, lock: None }
}

fn short(gateway: &Arc<Gateway>) -> Txn {
    Txn::begin(gateway.clone(), TxnOptions::default())
}

/// The attempt in whose name a session holds its locks.
#[derive(Debug)]
struct Owner {
    attempt: AttemptId,
    live: Arc<Live>,
    generation: u64,
    held: BTreeMap<Vec<u8>, LockStrength>,
}

/// Locks by name that one session holds, across its transactions. Dropping it releases them; so does the death of its node.
pub struct SessionLocks {
    gateway: Arc<Gateway>,
    session: SessionId,
    owner: Option<Owner>,
    /// One change at a time; what a cancelled one has left behind is cleaned up under it.
    turn: Arc<Mutex<()>>,
}

impl SessionLocks {
    pub(crate) fn new(gateway: Arc<Gateway>, session: SessionId) -> Self {
        SessionLocks { gateway, session, owner: None, turn: Arc::default() }
    }

    fn owner(&mut self) -> &mut Owner {
        let (gateway, session) = (&self.gateway, self.session);
        self.owner.get_or_insert_with(|| {
            let attempt = next_attempt(gateway, gateway.clock.now().latest);
            gateway.owners.fetch_add(1, Ordering::AcqRel);
            Owner {
                attempt,
                live: gateway.router.registry.enter(attempt, session),
                generation: gateway.lease.generation.load(Ordering::Acquire),
                held: BTreeMap::new(),
            }
        })
    }

    /// Ends an owner that holds nothing, so that the next lock gets a new one. Other sessions report for up to a second that they wait for the old
    /// one; if that one queued behind them meanwhile, the search for deadlocks would find a cycle that never existed.
    fn retire_idle_owner(&mut self) {
        if let Some(owner) = self.owner.take_if(|owner| owner.held.is_empty()) {
            self.gateway.router.registry.leave(owner.attempt);
            self.gateway.owners.fetch_sub(1, Ordering::AcqRel);
        }
    }
}

/// The name of a lock, and how strongly an owner is to hold it.
type Holding = (Vec<u8>, Option<LockStrength>);

/// Undoes a half-made acquisition, also when the caller stops waiting for it.
struct HalfMade {
    gateway: Arc<Gateway>,
    attempt: AttemptId,
    before: Vec<Holding>,
    /// A row may have been written.
    claimed: bool,
    turn: Option<OwnedMutexGuard<()>>,
}

impl Drop for HalfMade {
    fn drop(&mut self) {
        let Some(turn) = self.turn.take() else { return };
        if tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        let (gateway, attempt, before) = (self.gateway.clone(), self.attempt, std::mem::take(&mut self.before));
        let claimed = self.claimed;
        self.gateway.router.tasks.spawn(async move {
            let _turn = turn;
            let undone = match claimed {
                true => set(&gateway, attempt, &before).await,
                false => unlock(&gateway, attempt, &before).await,
            };
            if let Err(error) = undone {
                tracing::warn!(%error, "a session lock that was given up stays until its session ends");
            }
        });
    }
}

/// Makes rows and lock table say that `attempt` holds each lock so strongly (at most as it did), or not at all.
async fn set(gateway: &Arc<Gateway>, attempt: AttemptId, holdings: &[Holding]) -> Result<(), KvError> {
    for batch in holdings.chunks(BATCH_MAX) {
        let mut tries = 0;
        loop {
            let mut txn = short(gateway);
            for (name, keep) in batch {
                match keep {
                    Some(strength) => txn.put(holder_key(name, attempt), encoded(*strength), Expect::AsRead)?,
                    None => txn.delete(holder_key(name, attempt))?,
                }
            }
            match txn.commit().await {
                Ok(_) => break,
                Err(KvError::Retry { .. }) if tries < TRIES_MAX => tries += 1,
                Err(error) => return Err(error),
            }
        }
        unlock(gateway, attempt, batch).await?;
    }
    Ok(())
}

/// The same in the lock table alone.
async fn unlock(gateway: &Arc<Gateway>, attempt: AttemptId, holdings: &[Holding]) -> Result<(), KvError> {
    let header = Header::new(attempt, Timestamp::ZERO);
    let request = |(name, keep): &Holding| (lock_key(name), Request::Unlock { key: lock_key(name), keep: *keep });
    let requests: Vec<(Key, Request)> = holdings.iter().map(request).collect();
    let outcomes = join_all(requests.iter().map(|(key, request)| gateway.router.ask(key, &header, request))).await;
    gateway.router.registry.has_unlocked(attempt);
    outcomes.into_iter().try_for_each(|outcome| outcome.map(drop))
}

/// Asks for the places in the lock table, in order.
async fn queue(gateway: &Arc<Gateway>, attempt: AttemptId, mut keys: &[Key], lock: Locking) -> Result<(), KvError> {
    let router = &gateway.router;
    let mut backoff: Option<Backoff> = None;
    while let [first, others @ ..] = keys {
        let route = router.route(first).await?;
        let (here, later) = keys.split_at(1 + others.iter().take_while(|key| route.span.contains(key)).count());
        let gets = here.iter().map(|key| PointGet { key: key.clone(), lock: Some(lock) }).collect();
        let header = Header::new(attempt, gateway.clock.now().latest);
        let asked = Instant::now();
        match router.send(&route, &header, Request::Get { gets }).await {
            Ok(Response::Points(_)) => keys = later,
            Ok(other) => return Err(unexpected(&other)),
            Err(SendError::Kv(error)) => return Err(error),
            Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                // It was there as long as this waited.
                if asked.elapsed() > LOOK_AGAIN {
                    backoff = None;
                }
                backoff.get_or_insert_with(Backoff::new).pause(router, "the range of a session lock does not answer").await?
            }
        }
    }
    Ok(())
}

/// Writes the rows of `attempt`, unless a row of another owner is in the way. Returns the owners of such rows.
async fn claim(gateway: &Arc<Gateway>, attempt: AttemptId, names: &[&[u8]], strength: LockStrength) -> Result<Vec<AttemptId>, KvError> {
    let (mut txn, mut others) = (short(gateway), Vec::new());
    let mut left: Vec<Span> = names.iter().map(|name| Span::prefix(holders(name))).collect();
    while !left.is_empty() {
        let pages = txn.reader(crate::api::ReadOptions::DEFAULT).scan_many(left.drain(..).map(all_of).collect()).await?;
        for page in pages {
            for (key, value) in page.rows {
                let (Some(owner), Ok(theirs)) = (holder_of(&key), postcard::from_bytes::<LockStrength>(&value)) else {
                    return Err(KvError::Corruption("a row of a session lock cannot be read".into()));
                };
                if owner == attempt || !conflicts(theirs, strength) {
                    continue;
                }
                if is_gone(gateway, &mut txn, owner).await? {
                    txn.delete(key)?;
                } else {
                    others.push(owner);
                }
            }
            left.extend(page.resume);
        }
    }
    if !others.is_empty() {
        txn.rollback().await;
        return Ok(others);
    }
    names.iter().try_for_each(|name| txn.put(holder_key(name, attempt), encoded(strength), Expect::AsRead))?;
    txn.commit().await.map(|_| others)
}

/// Pauses for owners that hold a lock by their rows alone. No lock table knows of this wait, so the waiter reports it.
async fn wait_for_rows(gateway: &Gateway, waiter: AttemptId, live: &Live, key: &Key, holders: Vec<AttemptId>) -> Result<(), KvError> {
    gateway.router.registry.hear(NodeMessage::Waiting { waiter, holders, key: key.clone() }, &gateway.router);
    tokio::select! {
        biased;
        verdict = live.condemned() => Err(verdict),
        () = sleep(LOOK_AGAIN) => Ok(()),
    }
}

/// Whether an owner is certainly dead.
async fn is_gone(gateway: &Arc<Gateway>, txn: &mut Txn, owner: AttemptId) -> Result<bool, KvError> {
    if let Some(alive) = gateway.router.alive(owner).await {
        return Ok(!alive);
    }
    let lease = Get { key: lease_key(attempt::coordinator(owner)), columns: Columns::All, lock: None };
    let until = match txn.get(vec![lease]).await?.pop() {
        Some(Got::Value(Some(bytes))) => bytes.as_ref().try_into().map(u64::from_be_bytes).unwrap_or(u64::MAX),
        _ => 0,
    };
    Ok(gateway.clock.now().earliest.as_raw() > until)
}

impl SessionLocks {
    /// Takes a lock, or makes one that is held as strong as asked. `false`: not without waiting.
    ///
    /// # Errors
    /// [`KvError::LockTimeout`], [`KvError::Deadlock`], or the range cannot be reached; nothing has changed then.
    pub fn acquire<'a>(&'a mut self, name: &'a [u8], strength: LockStrength, wait: LockWait) -> BoxFuture<'a, Result<bool, KvError>> {
        self.acquire_together(vec![name], strength, wait)
    }

    /// Takes all of these locks with one write, if that needs no wait. `false`: it has taken none.
    ///
    /// # Errors
    /// As [`SessionLocks::acquire`].
    pub fn acquire_if_free<'a>(&'a mut self, names: Vec<&'a [u8]>, strength: LockStrength) -> BoxFuture<'a, Result<bool, KvError>> {
        self.acquire_together(names, strength, LockWait::NoWait)
    }

    fn acquire_together<'a>(
        &'a mut self,
        names: Vec<&'a [u8]>,
        strength: LockStrength,
        wait: LockWait,
    ) -> BoxFuture<'a, Result<bool, KvError>> {
        Box::pin(async move {
            let turn = self.turn.clone().lock_owned().await;
            let gateway = self.gateway.clone();
            gateway.lease.ensure(&gateway).await?;
            self.retire_idle_owner();
            let owner = self.owner();
            let is_missing = |name: &&[u8]| owner.held.get(*name).is_none_or(|held| *held < strength);
            let names: Vec<&[u8]> = names.into_iter().filter(is_missing).unique().collect();
            let keys: Vec<Key> = names.iter().map(|name| lock_key(name)).collect();
            let Some(key) = keys.first() else { return Ok(true) };
            if owner.held.len() + names.len() > HELD_MAX {
                return Err(KvError::LimitExceeded(format!("a session may hold at most {HELD_MAX} advisory locks")));
            }
            let before = names.iter().map(|name| (name.to_vec(), owner.held.get(*name).copied())).collect();
            let (attempt, live) = (owner.attempt, owner.live.clone());
            let deadline = match wait {
                LockWait::Block(Some(limit)) => Some(Instant::now() + limit),
                _ => None,
            };
            let mut half = HalfMade { gateway: gateway.clone(), attempt, before, claimed: false, turn: Some(turn) };
            let mut generation = 0;
            let outcome = async {
                let waiting = queue(&gateway, attempt, &keys, Locking { strength, wait });
                let waited = tokio::select! {
                    biased;
                    verdict = live.condemned() => Err(verdict),
                    waited = waiting => waited,
                };
                gateway.router.registry.goes_on(attempt);
                live.acquit();
                match waited {
                    Err(KvError::LockNotAvailable { .. }) if !matches!(wait, LockWait::Block(_)) => return Ok(false),
                    other => other?,
                }
                let mut tries = 0;
                half.claimed = true;
                loop {
                    // A gap in the lease during the wait has cost this lock nothing.
                    gateway.lease.ensure(&gateway).await?;
                    generation = gateway.lease.generation.load(Ordering::Acquire);
                    match claim(&gateway, attempt, &names, strength).await {
                        Ok(holders) if holders.is_empty() => return Ok(true),
                        Ok(_) if !matches!(wait, LockWait::Block(_)) => return Ok(false),
                        Ok(_) if deadline.is_some_and(|d| Instant::now() >= d) => return Err(KvError::LockTimeout { key: key.clone() }),
                        Ok(holders) => wait_for_rows(&gateway, attempt, &live, key, holders).await?,
                        Err(KvError::Retry { .. }) if tries < TRIES_MAX => tries += 1,
                        Err(error) => return Err(error),
                    }
                }
            }
            .await;
            gateway.router.registry.goes_on(attempt);
            live.acquit();
            match outcome {
                Ok(true) => {
                    half.turn = None;
                    let owner = self.owner();
                    if owner.held.is_empty() {
                        owner.generation = generation;
                    }
                    owner.held.extend(names.iter().map(|name| (name.to_vec(), strength)));
                    Ok(true)
                }
                // Dropping `half` takes back what there is.
                other => other,
            }
        })
    }

    /// Gives a lock up, or all of it but `keep`.
    pub fn release<'a>(&'a mut self, name: &'a [u8], keep: Option<LockStrength>) -> BoxFuture<'a, Result<(), KvError>> {
        self.release_together(vec![(name.to_vec(), keep)])
    }

    /// [`SessionLocks::release`] for many locks, with one write for each batch.
    pub fn release_together(&mut self, mut holdings: Vec<(Vec<u8>, Option<LockStrength>)>) -> BoxFuture<'_, Result<(), KvError>> {
        Box::pin(async move {
            let turn = self.turn.clone().lock_owned().await;
            let Some(owner) = &mut self.owner else { return Ok(()) };
            holdings.retain(|(name, keep)| {
                let is_weaker = owner.held.get(name).is_some_and(|held| *keep < Some(*held));
                if is_weaker {
                    match keep {
                        Some(strength) => owner.held.insert(name.clone(), *strength),
                        None => owner.held.remove(name),
                    };
                }
                is_weaker
            });
            if holdings.is_empty() {
                return Ok(());
            }
            // A task of its own: a caller that goes away must not leave half of it done.
            let (gateway, attempt) = (self.gateway.clone(), owner.attempt);
            let release = async move {
                let _turn = turn;
                set(&gateway, attempt, &holdings).await
            };
            match self.gateway.router.tasks.spawn(release).await {
                Ok(outcome) => outcome,
                Err(_) => Err(KvError::Unavailable("the node is stopping".into())),
            }
        })
    }

    /// Whether locks were lost: this node could not be heard for so long that others may have taken them.
    pub fn lost(&self) -> bool {
        let lease = &self.gateway.lease;
        self.owner.as_ref().is_some_and(|owner| {
            !owner.held.is_empty() && (owner.generation != lease.generation.load(Ordering::Acquire) || !lease.valid(&self.gateway))
        })
    }

    /// Makes `txn` commit only at a timestamp at which no other session can have taken the locks that are held now.
    pub fn protect(&self, txn: &mut Txn) {
        if let Some(owner) = self.owner.as_ref().filter(|owner| !owner.held.is_empty()) {
            txn.require_session_locks(owner.generation);
        }
    }
}

impl Drop for SessionLocks {
    fn drop(&mut self) {
        let Some(owner) = self.owner.take() else { return };
        let gateway = self.gateway.clone();
        // From here on its rows are those of the dead: nobody needs to wait for the cleaning up.
        gateway.router.registry.leave(owner.attempt);
        gateway.owners.fetch_sub(1, Ordering::AcqRel);
        if tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        let tasks = gateway.router.tasks.clone();
        let turn = self.turn.clone();
        tasks.spawn(async move {
            let _turn = turn.lock_owned().await;
            let holdings: Vec<Holding> = owner.held.into_keys().map(|name| (name, None)).collect();
            if let Err(error) = set(&gateway, owner.attempt, &holdings).await {
                tracing::debug!(%error, "the row of a session lock is left to those who meet it");
            }
        });
    }
}
