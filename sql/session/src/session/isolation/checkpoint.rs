//! The state of a session that a rollback restores.
//!
//! `ROLLBACK TO` restores a [`TransactionState`]. A retry inside the server must be invisible, so it restores a [`Checkpoint`], which also has what
//! outlasts a rollback in PostgreSQL: prepared statements, the positions of cursors, advisory locks of the session, `currval`, the random seed,
//! and the positions of the replication slots that it has read.
//!
//! The functions here destructure the session's types without `..`. A new field does not compile until it is saved, or listed as one that needs no saving.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_clock::{Rng, Timestamp};

use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::CatalogChanges;
use crate::error::Result;
use crate::exec::fk::DeferredChecks;
use crate::exec::sequence::CurrentValues;
use crate::session::environment::Environment;
use crate::session::planning::named_statements::KeptStatement;
use crate::session::portal::portals::PortalMarks;
use crate::session::settings::Settings;
use crate::session::transaction::OpenTransaction;
use crate::session::{Session, advisory};

/// What a transaction has done to the session, apart from its writes, locks and cursors.
pub(in crate::session) struct TransactionState {
    settings: Settings,
    local_settings: BTreeMap<String, String>,
    /// Its changes of the catalog, and the catalog that has them.
    changes: Option<Box<(CatalogChanges, Option<Arc<CatalogSnapshot>>)>>,
    deferred: DeferredChecks,
    pub read_only: bool,
    /// How many primary keys it had changed.
    pub key_changes: usize,
    /// How many LISTEN, UNLISTEN and NOTIFY it had run.
    notifications: usize,
    /// How many of its changes were in the audit log.
    audited: usize,
}

/// All state of the session that a statement can change, apart from the writes and locks of its transaction.
pub(in crate::session) struct Checkpoint {
    transaction: TransactionState,
    statements: Arc<BTreeMap<String, KeptStatement>>,
    portals: PortalMarks,
    advisory: advisory::Mark,
    /// How often the transaction had consumed changes of a replication slot.
    slot_moves: usize,
    sent_messages: usize,
    sequences: CurrentValues,
    rng: Rng,
    /// The state of `random()` after `setseed`.
    seeded: Option<[u64; 2]>,
}

impl Checkpoint {
    /// Whether the session held advisory locks, which no retry releases.
    pub(crate) fn has_advisory_locks(&self) -> bool {
        self.advisory.has_locks()
    }
}

impl Session {
    /// The present state of the open transaction, which begins now if there is none.
    pub(in crate::session) fn transaction_state(&mut self) -> TransactionState {
        let (settings, local_settings) = (self.env.settings.clone(), self.local_settings.clone());
        let (notifications, audited) = (self.env.functions.notifications.mark(), self.open_changes.len());
        #[rustfmt::skip]
        let OpenTransaction {
            changes, catalog, deferred, read_only, key_changes,
            // The caller rolls these back: to a savepoint, or by a restart.
            kv: _, locks: _, savepoints: _, locks_released: _, statements: _, repeatable_accesses: _,
            // Looked up again for the snapshot.
            catalog_at: _, view: _,
            // Only the client's transaction commands change these.
            explicit: _, failed: _, isolation: _, level: _, deferrable: _, start_micros: _, in_the_past: _, staleness: _, only_planned: _,
            reads_optimistically: _,
            // Set for one statement.
            ddl: _, portal_snapshot: _, portal_follows_settings: _,
            // An estimate for ANALYZE.
            written: _,
        } = self.transaction();
        TransactionState {
            settings,
            local_settings,
            changes: changes.as_ref().map(|changes| Box::new((changes.clone(), catalog.clone()))),
            deferred: deferred.clone(),
            read_only: *read_only,
            key_changes: key_changes.mark(),
            notifications,
            audited,
        }
    }

    /// Returns to that state. The result is the mark to pass to [`Session::tell_of_rollback`].
    #[must_use]
    pub(in crate::session) fn restore_transaction(&mut self, state: &TransactionState) -> usize {
        let TransactionState { settings, local_settings, changes, deferred, read_only, key_changes, notifications, audited } = state;
        if let Some(txn) = &mut self.txn {
            let (changes, catalog) = changes.as_deref().cloned().unzip();
            // The snapshot may have moved since.
            (txn.changes, txn.catalog, txn.catalog_at) = (changes, catalog.flatten(), Timestamp::ZERO);
            (txn.deferred, txn.read_only) = (deferred.clone(), *read_only);
            txn.key_changes.rollback_to(*key_changes);
        }
        self.local_settings = local_settings.clone();
        if *settings != self.env.settings {
            self.env.settings = settings.clone();
            self.env.refresh();
        }
        self.show_modes();
        self.see_temporary();
        self.env.functions.notifications.rollback_to(*notifications);
        *audited
    }

    /// The state before a statement that may run again.
    pub(in crate::session) fn take_checkpoint(&mut self) -> Checkpoint {
        let transaction = self.transaction_state();
        #[rustfmt::skip]
        let Session {
            env, statements, portals,
            // In `transaction`.
            txn: _, local_settings: _, open_changes: _,
            // Kept for the checkpoints that have them.
            closed_portals: _,
            // Only the begin and the end of a transaction change these.
            temporary: _, settings_at_begin: _,
            // Derived from other state.
            with_temporary: _, database_spans: _, deadlock_timeout: _, transaction_commands: _,
            // Its timestamps only rise.
            lag: _,
            // Each try of a schema change has its own.
            altered: _,
            // They hold for all tries of a statement.
            db: _, pid: _, database: _, cancel: _, deadlines: _, limits: _, in_pipeline: _, is_monitoring: _, trace_parent: _, transactions: _, replication: _,
        } = self;
        #[rustfmt::skip]
        let Environment {
            sequences, rng, functions, view,
            // In `transaction`, or derived from the settings and the catalog.
            settings: _, viewed: _, modes: _, plan_environment: _, role: _, temporary_schema: _, names: _, types: _, transaction_timeout: _, encoding: _,
            local_reads: _, followed_catalog: _,
            // A call restores these when it returns.
            blocks: _, routines: _,
            // They hold for all tries of a statement.
            statement_micros: _, database: _, connected: _, former: _, ttl_table: _, snapshot_time: _, pid: _, several_statements: _, told: _,
        } = env;
        Checkpoint {
            transaction,
            statements: statements.clone(),
            portals: portals.marks().clone(),
            advisory: functions.checkpoint(),
            slot_moves: functions.slot_moves.mark(),
            sent_messages: functions.sent_messages.current,
            sequences: sequences.current_values(),
            rng: rng.clone(),
            seeded: *view.seeded.0.lock(),
        }
    }

    /// Whether [`Session::restore`] is possible. It is not if a cursor has moved that cannot go back, or an advisory lock was released.
    pub(in crate::session) fn can_restore(&self, checkpoint: &Checkpoint) -> bool {
        self.env.functions.advisory.still_holds(&checkpoint.advisory)
            && checkpoint.portals.iter().all(|(name, mark)| self.can_restore_portal(name, mark))
    }

    /// Whether a sequence has given a number since the checkpoint. A retry gets other numbers.
    pub(in crate::session) fn has_used_sequences(&self, checkpoint: &Checkpoint) -> bool {
        self.env.sequences.has_given_since(&checkpoint.sequences)
    }

    /// Returns to a checkpoint, and drops the notices and warnings that wait to be sent. The caller has rolled the writes back.
    pub(in crate::session) async fn restore(&mut self, checkpoint: &Checkpoint) -> Result<()> {
        let Checkpoint { transaction, statements, portals, advisory, slot_moves, sent_messages, sequences, rng, seeded } = checkpoint;
        self.env.routines.notices = Default::default();
        let audited = self.restore_transaction(transaction);
        if !Arc::ptr_eq(statements, &self.statements) {
            self.statements = statements.clone();
            self.list_statements();
        }
        self.restore_portals(portals);
        self.env.sequences.restore(sequences);
        self.env.functions.sent_messages.current = *sent_messages;
        self.env.rng = rng.clone();
        *self.env.view.seeded.0.lock() = *seeded;
        self.tell_of_rollback(audited).await;
        self.env.functions.slot_moves.undo(&self.db.streams, *slot_moves).await?;
        self.env.functions.restore(advisory).await
    }
}
