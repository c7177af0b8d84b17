//! What a transaction lends to the executor's functions while a batch is computed.
//!
//! Most sequences are locked before a statement starts (`locking`). A name can also be computed, so `nextval` and `setval` take the lock at the call too.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_txn::ObjectLocks;
use meridian_txn::api::{LockMode, LockWait, Queueing, RetryCause};

use super::Session;
use super::database::Database;
use super::routine::{Caller, Parts};
use super::run::Commit;
use crate::catalog::descriptor::Oid;
use crate::catalog::object_locks::on_relation;
use crate::catalog::objects::Kind;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::exec::dml::key_changes::KeyChanges;
use crate::exec::routine::Borrowed;
use crate::exec::{ExecContext, MemoryBudget, SpillArea};
use crate::types::Datum;

/// The parts of a transaction that the executor's functions change.
pub(super) struct Lent {
    pub locks: ObjectLocks,
    /// The transaction has changed the catalog.
    has_changes: bool,
    /// The timestamp of the statement's catalog.
    catalog_at: Timestamp,
    /// The sequence that was locked last: a batch usually draws from one sequence for all its rows.
    last: Option<Oid>,
    /// The catalog that system tables show, once one was read.
    pub scanned: Option<Arc<CatalogSnapshot>>,
    /// Changes of primary keys that open cursors follow.
    pub key_changes: KeyChanges,
}

impl Lent {
    /// See `ExecutorFunctions::validated_since`.
    pub fn validated_since(&self) -> Option<Timestamp> {
        (!self.has_changes).then_some(self.catalog_at)
    }

    /// `true` if the lock was free, and no conflicting one was released after the snapshot.
    pub fn try_lock(&mut self, sequence: Oid) -> bool {
        let is_locked = self.last == Some(sequence)
            || Control::TableLocks.is_off()
            || self.locks.try_acquire(&[on_relation(sequence, LockMode::RowExclusive)]).is_some_and(|released| released <= self.catalog_at);
        if is_locked {
            self.last = Some(sequence);
        }
        is_locked
    }

    /// Waits for the lock. If the sequence has changed since the snapshot, the statement must run again.
    pub async fn lock(&mut self, sequence: Oid, timeout: Option<Duration>, db: &Database) -> Result<()> {
        let lock = [on_relation(sequence, LockMode::RowExclusive)];
        if self.locks.acquire(&lock, LockWait::Block(timeout), Queueing::Fair).await? > self.catalog_at {
            let (then, now) = (db.catalog.snapshot_at(self.catalog_at).await?, db.catalog.snapshot_at(db.kv.now()).await?);
            if then.differs(&now, Kind::Relation, sequence) {
                return Err(RetryCause::ReadChanged.at(then.known_relation(sequence).map(|known| known.key).unwrap_or_default()).into());
            }
        }
        self.last = Some(sequence);
        Ok(())
    }
}

impl Session {
    /// Moves [`Lent`] to the executor's functions.
    pub(super) fn lend_locks(&mut self) {
        if let Some(txn) = &mut self.txn {
            // A transaction that has changed the catalog must see its own changes.
            let scanned = txn.view.scanned.take().filter(|_| txn.keeps_snapshot() && txn.changes.is_none());
            let key_changes = std::mem::take(&mut txn.key_changes);
            let lent = Lent {
                locks: std::mem::take(&mut txn.locks),
                catalog_at: txn.catalog_at,
                has_changes: txn.changes.is_some(),
                last: None,
                scanned,
                key_changes,
            };
            self.env.functions.lent = Some(lent);
        }
    }

    /// Moves it back.
    pub(super) fn take_back_locks(&mut self) {
        if let (Some(txn), Some(lent)) = (&mut self.txn, self.env.functions.lent.take()) {
            txn.key_changes = lent.key_changes;
            (txn.locks, txn.view.scanned) = (lent.locks, lent.scanned.filter(|_| txn.changes.is_none()));
        }
    }
}

/// Lends the session to an execution, which may call routines, and takes it back when it is dropped.
pub(super) struct Lender<'a> {
    caller: Caller<'a>,
    catalog: Arc<CatalogSnapshot>,
    /// Only if the execution may call a routine.
    parts: Option<Box<Parts>>,
}

impl<'a> Lender<'a> {
    /// `relations`: those that the execution uses. `may_call`: even without users' routines it may call one, such as `ts_stat` or `crosstab`.
    pub fn new(session: &'a mut Session, catalog: Arc<CatalogSnapshot>, relations: Option<&Arc<[Oid]>>, may_call: bool) -> Self {
        session.lend_locks();
        let parts = if may_call || catalog.has_routines() { Parts::take(session) } else { None };
        if parts.is_some() {
            session.env.routines.in_use.push(relations.cloned().unwrap_or_default());
        }
        Lender { caller: Caller { session }, catalog, parts }
    }

    /// What the executor gets for one call.
    pub fn context(&mut self, params: Arc<[Datum]>, commit: Commit, memory: MemoryBudget, spill: SpillArea) -> Result<ExecContext<'_>> {
        let Some(parts) = &mut self.parts else { return self.caller.session.lend(self.catalog.clone(), params, commit, memory, spill) };
        // The references in it are to placeholders.
        let ExecContext {
            txn: _,
            functions: _,
            sequences: _,
            deferred: _,
            rng: _,
            kv,
            params,
            session,
            catalog,
            lookup,
            system,
            expressions,
            cancel,
            memory,
            spill,
            transaction_micros,
            statement_micros,
            lock_timeout,
            autocommit,
            read_only,
            pace,
            reads,
            state,
        } = self.caller.session.lend(self.catalog.clone(), params, commit, memory, spill)?;
        let Borrowed { txn, sequences, deferred, rng, .. } = parts.borrowed();
        Ok(ExecContext {
            txn,
            functions: &mut self.caller,
            sequences,
            deferred,
            rng,
            kv,
            params,
            session,
            catalog,
            lookup,
            system,
            expressions,
            cancel,
            memory,
            spill,
            transaction_micros,
            statement_micros,
            lock_timeout,
            autocommit,
            read_only,
            pace,
            reads,
            state,
        })
    }
}

impl Drop for Lender<'_> {
    fn drop(&mut self) {
        let session = &mut *self.caller.session;
        if let Some(mut parts) = self.parts.take() {
            parts.swap(session);
            session.env.routines.in_use.pop();
            // Without a transaction nothing was swapped back, and the parts are no placeholders.
            session.env.routines.spare_parts = session.txn.is_some().then_some(parts);
        }
        session.take_back_locks();
    }
}
