//! Advisory locks of one session: PostgreSQL's counting over the locks that the layer below holds (`meridian_txn`'s `session_locks`).
//!
//! A lock is named by database and one `bigint` or two `integer`s. Of each a session may hold four things, and the lock below is as strong
//! as the strongest of them:
//!
//! ```text
//!                  exclusive     shared
//!   session        counted       counted       until as many unlocks, DISCARD ALL, or the session's end
//!   transaction    counted       counted       until the transaction ends, or ROLLBACK TO a savepoint before it
//! ```

use std::time::Duration;

use imbl::OrdMap;
use meridian_clock::Timestamp;
use meridian_txn::api::{KvError, LockStrength, LockWait};
use meridian_txn::{SessionLocks, Txn};

use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError, SqlState};
use crate::types::Datum;

/// A lock's name: database, form and number, as it is below.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    database: Oid,
    /// The key is two integers, and not one bigint.
    pair: bool,
    number: u64,
}

impl Name {
    /// From a function's arguments.
    pub fn of(database: Oid, args: &[Datum]) -> Option<Self> {
        match args {
            [Datum::Int8(n)] => Some(Name { database, pair: false, number: *n as u64 }),
            [Datum::Int4(a), Datum::Int4(b)] => {
                Some(Name { database, pair: true, number: u64::from(*a as u32) << 32 | u64::from(*b as u32) })
            }
            _ => None,
        }
    }

    /// As the layer below names it.
    fn bytes(self) -> [u8; 13] {
        let mut out = [0; 13];
        out[0] = u8::from(self.pair) + 1;
        out[1..5].copy_from_slice(&self.database.to_be_bytes());
        out[5..].copy_from_slice(&self.number.to_be_bytes());
        out
    }

    /// Reads that back: database, `classid`, `objid` and `objsubid` of `pg_locks`.
    pub fn shown(bytes: &[u8]) -> Option<(Oid, Oid, Oid, i16)> {
        let word = |at: usize| Some(u32::from_be_bytes(bytes.get(at..at + 4)?.try_into().ok()?));
        let form = i16::from(*bytes.first().filter(|_| bytes.len() == 13)?);
        Some((word(1)?, word(5)?, word(9)?, form))
    }
}

/// How often a lock is held, each way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Held {
    session: [u32; 2],
    transaction: [u32; 2],
}

const EXCLUSIVE: usize = 0;
const SHARED: usize = 1;
/// The most locks that one write takes.
const BATCH_MAX: usize = 1024;

fn strength_of(mode: usize) -> LockStrength {
    if mode == EXCLUSIVE { LockStrength::Update } else { LockStrength::Share }
}

/// What a function's name has between `pg_` and its mode, and that mode.
fn action_of(function: &str) -> Option<(&str, usize)> {
    let rest = function.strip_prefix("pg_")?;
    Some(rest.strip_suffix("_shared").map_or((rest, EXCLUSIVE), |rest| (rest, SHARED)))
}

impl Held {
    fn strength(&self) -> Option<LockStrength> {
        let any = |mode: usize| self.session[mode] + self.transaction[mode] > 0;
        match (any(EXCLUSIVE), any(SHARED)) {
            (true, _) => Some(LockStrength::Update),
            (false, true) => Some(LockStrength::Share),
            _ => None,
        }
    }
}

/// A state to go back to.
#[derive(Clone, Default)]
pub(crate) struct Mark {
    held: OrdMap<Name, Held>,
    transaction: usize,
}

impl Mark {
    /// Whether any lock was held.
    pub(crate) fn has_locks(&self) -> bool {
        !self.held.is_empty()
    }
}

/// The advisory locks of a session.
pub(crate) struct Advisory {
    locks: SessionLocks,
    held: OrdMap<Name, Held>,
    /// The transaction's, in the order they were taken.
    transaction: Vec<(Name, usize)>,
    /// RL4: the previous holders of its locks have committed below this.
    pub(super) acquired_at: Timestamp,
}

impl Advisory {
    /// None yet.
    pub fn new(locks: SessionLocks) -> Self {
        Advisory { locks, held: OrdMap::new(), transaction: vec![], acquired_at: Timestamp::ZERO }
    }

    /// Whether the session holds any.
    pub fn any(&self) -> bool {
        !self.held.is_empty()
    }

    /// `57P01` when locks were lost: the session cannot go on as if it had them.
    pub fn check(&self) -> Result<()> {
        if self.any() && self.locks.lost() {
            let message = "terminating connection because its advisory locks were lost";
            return Err(SqlError::new(SqlState::ADMIN_SHUTDOWN, message)
                .detail("This node could not reach the rest of the cluster for so long that other sessions may have taken them."));
        }
        Ok(())
    }

    /// Makes `txn` commit only while the locks are held.
    pub fn protect(&self, txn: &mut Txn) {
        self.locks.protect(txn);
    }

    /// Takes a lock. `false`: not without waiting.
    async fn acquire(&mut self, name: Name, mode: usize, transaction: bool, wait: LockWait) -> Result<bool> {
        let taken = self.locks.acquire(&name.bytes(), strength_of(mode), wait).await.map_err(|e| match e {
            KvError::Deadlock { ref detail, .. } => {
                let detail = detail.clone();
                SqlError::from(e).detail(detail).hint("See server log for query details.")
            }
            other => SqlError::from(other),
        })?;
        if taken {
            self.count(name, mode, transaction);
        }
        Ok(taken)
    }

    fn count(&mut self, name: Name, mode: usize, transaction: bool) {
        let held = self.held.entry(name).or_default();
        if transaction {
            held.transaction[mode] += 1;
            self.transaction.push((name, mode));
        } else {
            held.session[mode] += 1;
        }
    }

    /// Takes locks in order. Runs of free ones are taken together, so a wait begins with all earlier locks stored and no later one held.
    async fn acquire_in_order(&mut self, mut names: &[Name], mode: usize, transaction: bool, wait: LockWait) -> Result<()> {
        let mut size = BATCH_MAX;
        while !names.is_empty() {
            let (batch, later) = names.split_at(size.min(names.len()));
            if let [name] = batch {
                self.acquire(*name, mode, transaction, wait).await?;
            } else {
                let bytes: Vec<_> = batch.iter().map(|name| name.bytes()).collect();
                match self.locks.acquire_if_free(bytes.iter().map(|name| &name[..]).collect(), strength_of(mode)).await {
                    Ok(true) => batch.iter().for_each(|name| self.count(*name, mode, transaction)),
                    Ok(false) | Err(KvError::LimitExceeded(_)) => {
                        size = 1;
                        continue;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            (names, size) = (later, (2 * size).min(BATCH_MAX));
        }
        Ok(())
    }

    /// Makes the locks below no stronger than what is counted.
    async fn settle(&mut self, names: Vec<Name>) -> Result<()> {
        let holding = |name: Name| {
            let keep = self.held.get(&name).and_then(Held::strength);
            if keep.is_none() {
                self.held.remove(&name);
            }
            (name.bytes().to_vec(), keep)
        };
        let holdings = names.into_iter().map(holding).collect();
        Ok(self.locks.release_together(holdings).await?)
    }

    /// Gives up one of the session's for each name. The result for a name is `false` if the session has none.
    async fn unlock(&mut self, names: Vec<Name>, mode: usize, warn: &mut Vec<SqlError>) -> Result<Vec<Datum>> {
        let unlock = |name: &Name| {
            let had = self.held.get_mut(name).filter(|held| held.session[mode] > 0).map(|held| held.session[mode] -= 1).is_some();
            if !had {
                let mode = if mode == EXCLUSIVE { "ExclusiveLock" } else { "ShareLock" };
                warn.push(SqlError::new(SqlState::WARNING, format!("you don't own a lock of type {mode}")));
            }
            Datum::Bool(had)
        };
        let results = names.iter().map(unlock).collect();
        self.settle(names).await.map(|()| results)
    }

    /// Gives all of the session's up.
    pub(crate) async fn unlock_all(&mut self) -> Result<()> {
        let names: Vec<Name> = self.held.keys().copied().collect();
        for name in &names {
            if let Some(held) = self.held.get_mut(name) {
                held.session = [0; 2];
            }
        }
        self.settle(names).await
    }

    /// How many the transaction has taken: what [`Advisory::rollback_to`] goes back to.
    pub(crate) fn in_transaction(&self) -> usize {
        self.transaction.len()
    }

    /// Gives up what the transaction took after it had `kept`; 0: all. A lock that cannot be given up now stays the session's until its end.
    pub async fn rollback_to(&mut self, kept: usize) {
        let taken = self.transaction.split_off(kept.min(self.transaction.len()));
        if taken.is_empty() {
            return;
        }
        for (name, mode) in &taken {
            if let Some(held) = self.held.get_mut(name) {
                held.transaction[*mode] = held.transaction[*mode].saturating_sub(1);
            }
        }
        if let Err(error) = self.settle(taken.into_iter().map(|(name, _)| name).collect()).await {
            tracing::warn!(%error, "an advisory lock was not released with its transaction; it goes with the session");
        }
    }

    /// The present state, for a statement that may have to run again.
    pub fn mark(&self) -> Mark {
        Mark { held: self.held.clone(), transaction: self.transaction.len() }
    }

    /// Whether every lock of `mark` is still held. Another session may have had one that was released since.
    pub(super) fn still_holds(&self, mark: &Mark) -> bool {
        self.held.ptr_eq(&mark.held)
            || mark.held.iter().all(|(name, before)| self.held.get(name).and_then(|held| held.strength()) >= before.strength())
    }

    /// Takes back what a statement did that runs again. The caller has checked [`Advisory::still_holds`].
    pub async fn take_back(&mut self, mark: &Mark) -> Result<()> {
        if (self.held.ptr_eq(&mark.held) || self.held == mark.held) && self.transaction.len() == mark.transaction {
            return Ok(());
        }
        self.transaction.truncate(mark.transaction);
        let names = self.held.keys().copied().collect();
        self.held = mark.held.clone();
        self.settle(names).await
    }

    /// Calls one of the `pg_…advisory…` functions with each list of arguments; `None`: another function. `warn` takes the warning of an unlock without lock.
    pub async fn call(
        &mut self,
        function: &str,
        database: Oid,
        calls: &[Vec<Datum>],
        limit: Option<Duration>,
        warn: &mut Vec<SqlError>,
    ) -> Result<Option<Vec<Datum>>> {
        let Some((action, mode)) = action_of(function) else { return Ok(None) };
        let voids = || vec![Datum::Void; calls.len()];
        if action == "advisory_unlock_all" {
            return self.unlock_all().await.map(|()| Some(voids()));
        }
        let Some(names) = calls.iter().map(|args| Name::of(database, args)).collect::<Option<Vec<Name>>>() else { return Ok(None) };
        Ok(Some(match action {
            "advisory_lock" | "advisory_xact_lock" => {
                self.acquire_in_order(&names, mode, action == "advisory_xact_lock", LockWait::Block(limit)).await?;
                voids()
            }
            "try_advisory_lock" | "try_advisory_xact_lock" => {
                let mut results = Vec::new();
                for name in names {
                    results.push(Datum::Bool(self.acquire(name, mode, action == "try_advisory_xact_lock", LockWait::NoWait).await?));
                }
                results
            }
            "advisory_unlock" => self.unlock(names, mode, warn).await?,
            _ => return Ok(None),
        }))
    }
}
