//! How the executor hands the transaction back to the session for a call.
//!
//! An execution borrows parts of the session, and a routine needs all of it. So the parts move out of the session while a batch is computed
//! ([`Parts`]), and the executor gets the rest of the session as its functions ([`Caller`]). For a call the parts are swapped back in.

use std::sync::Arc;

use async_trait::async_trait;
use meridian_clock::Rng;
use meridian_txn::Txn;

use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError};
use crate::exec::ExecutorFunctions;
use crate::exec::dml::key_changes::KeyChanges;
use crate::exec::dml::recording::TableRecorder;
use crate::exec::fk::DeferredChecks;
use crate::exec::routine::{Borrowed, Returned, RoutineCall};
use crate::exec::sequence::Sequences;
use crate::functions::{FunctionDef, SessionView};
use crate::session::Session;
use crate::session::block::on_enough_stack;
use crate::types::Datum;

/// The parts of a session that an execution borrows.
pub(in crate::session) struct Parts {
    kv: Box<Txn>,
    sequences: Sequences,
    deferred: DeferredChecks,
    rng: Rng,
}

impl Parts {
    /// Moves them out, and leaves placeholders. [`Parts::swap`] moves them back.
    pub fn take(session: &mut Session) -> Option<Box<Parts>> {
        let (kv, env) = (&session.txn.as_ref()?.kv, &mut session.env);
        let mut parts = env.routines.spare_parts.take().unwrap_or_else(|| {
            let (sequences, deferred) = Default::default();
            Box::new(Parts { kv: kv.placeholder(), sequences, deferred, rng: env.rng.clone() })
        });
        parts.swap(session);
        Some(parts)
    }

    pub fn swap(&mut self, session: &mut Session) {
        exchange(session, &mut self.borrowed());
    }

    pub fn borrowed(&mut self) -> Borrowed<'_> {
        let Parts { kv, sequences, deferred, rng } = self;
        Borrowed { txn: kv.as_mut(), sequences, deferred, rng, role: None }
    }
}

fn exchange(session: &mut Session, borrowed: &mut Borrowed<'_>) {
    let Some(txn) = &mut session.txn else { return };
    std::mem::swap(&mut *txn.kv, borrowed.txn);
    std::mem::swap(&mut txn.deferred, borrowed.deferred);
    std::mem::swap(&mut session.env.sequences, borrowed.sequences);
    std::mem::swap(&mut session.env.rng, borrowed.rng);
}

/// The session without its [`Parts`], as the functions of an execution.
pub(in crate::session) struct Caller<'a> {
    pub(crate) session: &'a mut Session,
}

/// The whole session, for the duration of a call. The future of a call can be dropped at any point, so `Drop` gives the parts back.
struct Reentered<'a, 'b> {
    session: &'a mut Session,
    borrowed: Borrowed<'b>,
    newer_catalog: Option<Arc<CatalogSnapshot>>,
}

impl Drop for Reentered<'_, '_> {
    fn drop(&mut self) {
        self.session.env.functions.newer_catalog = self.newer_catalog.take();
        self.session.lend_locks();
        exchange(self.session, &mut self.borrowed);
    }
}

#[async_trait]
impl ExecutorFunctions for Caller<'_> {
    async fn call_routine(&mut self, call: RoutineCall<'_>, mut borrowed: Borrowed<'_>) -> Result<Returned> {
        if self.session.txn.is_none() {
            return Err(SqlError::internal("a call without a transaction"));
        }
        exchange(self.session, &mut borrowed);
        self.session.take_back_locks();
        let newer_catalog = self.session.env.functions.newer_catalog.clone();
        let role = borrowed.role;
        let whole = Reentered { session: self.session, borrowed, newer_catalog };
        on_enough_stack(|| whole.session.run_routine_as(role, call)).await
    }

    async fn call(&mut self, function: &'static FunctionDef, args: &[Datum]) -> Result<Datum> {
        self.session.env.functions.call(function, args).await
    }

    async fn call_advisory(&mut self, function: &'static FunctionDef, calls: &[Vec<Datum>]) -> Result<Vec<Datum>> {
        self.session.env.functions.call_advisory(function, calls).await
    }

    async fn call_set(
        &mut self,
        function: &'static FunctionDef,
        args: &[Datum],
        view: Arc<SessionView>,
        emit: &mut (dyn FnMut(Vec<Datum>) -> Result<()> + Send),
    ) -> Result<()> {
        self.session.env.functions.call_set(function, args, view, emit).await
    }

    fn changed_settings(&mut self, seen: &Arc<SessionView>) -> Option<Arc<SessionView>> {
        let env = &self.session.env;
        env.functions.with_pending_changes(&env.view).or_else(|| (!Arc::ptr_eq(&env.view, seen)).then(|| env.view.clone()))
    }

    fn monitor(&self) -> Option<&crate::exec::monitor::SessionMonitor> {
        self.session.env.functions.monitor()
    }

    fn fragment_envelope(&self) -> Option<crate::exec::FragmentEnvelope> {
        self.session.env.functions.fragment_envelope()
    }

    fn newer_catalog(&self) -> Option<&Arc<CatalogSnapshot>> {
        self.session.env.functions.newer_catalog()
    }

    fn table_recorder(&self, catalog: &Arc<CatalogSnapshot>, table: Oid) -> Result<Option<Arc<dyn TableRecorder>>> {
        self.session.env.functions.table_recorder(catalog, table)
    }

    fn export_snapshot(&mut self, at: meridian_clock::Timestamp) -> Result<String> {
        self.session.env.functions.export_snapshot(at)
    }

    async fn emit_message(&mut self, args: &[Datum], txn: &mut meridian_txn::Txn) -> Result<Datum> {
        self.session.env.functions.emit_message(args, txn).await
    }

    fn key_changes(&mut self) -> Option<&mut KeyChanges> {
        self.session.env.functions.key_changes()
    }

    fn catalog_to_scan(&mut self, current: &Arc<CatalogSnapshot>) -> Arc<CatalogSnapshot> {
        self.session.env.functions.catalog_to_scan(current)
    }

    fn object_locks(&mut self) -> Option<&mut meridian_txn::ObjectLocks> {
        self.session.env.functions.object_locks()
    }

    fn validated_since(&self) -> Option<meridian_clock::Timestamp> {
        self.session.env.functions.validated_since()
    }

    fn try_lock_sequence(&mut self, sequence: Oid) -> bool {
        self.session.env.functions.try_lock_sequence(sequence)
    }

    async fn lock_sequence(&mut self, sequence: Oid) -> Result<()> {
        self.session.env.functions.lock_sequence(sequence).await
    }
}
