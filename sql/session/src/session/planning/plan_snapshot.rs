//! A plan and its snapshot belong together.
//!
//! **(PS1) No read uses an index or a table's storage that its snapshot does not have.** It would find no rows there.
//!
//! Most statements plan with the catalog of the snapshot that they read. A function that is not volatile reads its caller's snapshot, so it plans with
//! the catalog of that snapshot too. Every execution is checked before its first read, whatever has planned it.

use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_txn::api::{RetryCause, View};

use crate::catalog::descriptor::{IndexDescriptor, IndexState, RelationDescriptor};
use crate::catalog::objects::Kind;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::uses;
use crate::error::Result;
use crate::plan::node::{Node, Plan};
use crate::plan::walk;
use crate::session::Session;
use crate::session::plan_cache::Planned;

/// What a statement sees, with the catalog of the same moment.
#[derive(Clone)]
pub(in crate::session) struct StatementSnapshot {
    view: View,
    at: Timestamp,
    catalog: Arc<CatalogSnapshot>,
}

/// Whether `snapshot` has the storage and the readable indexes that a plan knows of a table. A table that it lacks is a temporary one, or
/// the transaction's own: no plan names another transaction's table before the snapshot has passed its commit.
fn has_storage_of(snapshot: &CatalogSnapshot, planned: &RelationDescriptor) -> bool {
    let (Some(wanted), Some(there)) = (planned.table(), snapshot.relations.get(&planned.id).and_then(|relation| relation.table())) else {
        return true;
    };
    let is_public = |index: &&IndexDescriptor| index.state == IndexState::Public;
    let is_there = |index: &IndexDescriptor| there.all_indexes().filter(is_public).any(|other| other.id == index.id);
    wanted.storage_id == there.storage_id && wanted.all_indexes().filter(is_public).all(is_there)
}

impl Session {
    /// Starts a statement in the transaction. Inside a function that is not volatile it keeps the caller's snapshot.
    pub(in crate::session) fn begin_statement(&mut self) {
        let frozen = self.env.routines.frozen.filter(|_| !Control::PlanSnapshot.is_off());
        self.begin_client_statement();
        let kv = &mut self.transaction().kv;
        frozen.into_iter().for_each(|view| kv.snapshot().restore(view));
    }

    /// The present snapshot, if `planned` is known to fit its catalog.
    pub(in crate::session) fn snapshot_of_plan(&self, planned: &Planned) -> Option<StatementSnapshot> {
        if let Some(caller) = self.env.routines.frozen_snapshot.as_ref().filter(|caller| planned.fits(&caller.catalog)) {
            return Some(caller.clone());
        }
        let txn = self.txn.as_ref()?;
        let catalog = txn.catalog.as_ref().filter(|catalog| txn.catalog_at == txn.kv.read_timestamp() && planned.fits(catalog))?;
        Some(StatementSnapshot { view: txn.kv.view(), at: txn.catalog_at, catalog: catalog.clone() })
    }

    /// Whether an execution that was planned for `snapshot` needs [`Session::check_snapshot`] before it reads.
    pub(in crate::session) fn may_differ_from(&self, snapshot: Option<&StatementSnapshot>) -> bool {
        let Some(txn) = &self.txn else { return false };
        snapshot.is_none_or(|snapshot| snapshot.at != txn.kv.read_timestamp()) && !Control::PlanSnapshot.is_off()
    }

    /// PS1. Fails with a conflict, so that the statement runs again with a new snapshot where that is possible.
    pub(in crate::session) async fn check_snapshot(&mut self, plan: &Plan) -> Result<()> {
        let at = self.transaction().kv.read_timestamp();
        let then = match self.db.catalog.cached_at(at) {
            Some(catalog) => catalog,
            None => self.cancel.run(self.db.catalog.snapshot_at(at)).await??,
        };
        let txn = self.transaction();
        let own = txn.changes.as_ref().map(|changes| changes.snapshot()).zip(txn.view.shared());
        let is_own = |table: &RelationDescriptor| own.is_some_and(|(own, shared)| own.differs(shared, Kind::Relation, table.id));
        let mut outdated = None;
        uses::unnoted(|| {
            walk::any_node(plan, &mut |part| {
                if let Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } = &part.node {
                    outdated = (!has_storage_of(&then, &scan.table) && !is_own(&scan.table)).then_some(scan.table.id);
                }
                outdated.is_some()
            })
        });
        match outdated {
            Some(table) => Err(RetryCause::ReadChanged.at(then.known_relation(table).map(|known| known.key).unwrap_or_default()).into()),
            None => Ok(()),
        }
    }

    /// The snapshot for a function that reads at `view`: that of the outermost statement which reads there.
    pub(in crate::session) fn callers_snapshot(&self, view: View) -> Option<StatementSnapshot> {
        let routines = &self.env.routines;
        let mut candidates = routines.frozen_snapshot.iter().chain(&routines.caller);
        candidates.find(|caller| caller.view == view && !Control::PlanSnapshot.is_off()).cloned()
    }

    /// Inside a function that is not volatile, its caller's catalog if the transaction's has moved past it. That saves loading it again.
    pub(in crate::session) fn passed_catalog(&self) -> Option<Arc<CatalogSnapshot>> {
        let (caller, txn) = (self.env.routines.frozen_snapshot.as_ref()?, self.txn.as_ref()?);
        let has_moved = txn.changes.is_none() && txn.catalog_at > caller.at && txn.kv.read_timestamp() == caller.at;
        has_moved.then(|| caller.catalog.clone())
    }

    /// `catalog`, unless the transaction itself has indexed or rewritten a table since the snapshot of the calling statement. Then that statement's.
    pub(in crate::session) fn readable_catalog(&self, catalog: Arc<CatalogSnapshot>) -> Arc<CatalogSnapshot> {
        let has_changes = self.txn.as_ref().is_some_and(|txn| txn.changes.is_some());
        let caller = self.env.routines.frozen_snapshot.as_ref().filter(|caller| has_changes && caller.catalog.version != catalog.version);
        match caller {
            Some(caller) if uses::unnoted(|| !catalog.relations.values().all(|table| has_storage_of(&caller.catalog, table))) => {
                caller.catalog.clone()
            }
            _ => catalog,
        }
    }

    /// After a function that is not volatile: if it has taken the transaction's catalog back from `before`, the next use looks it up again.
    pub(in crate::session) fn forget_older_catalog(&mut self, before: Timestamp) {
        if let Some(txn) = self.txn.as_mut().filter(|txn| txn.catalog_at < before) {
            (txn.catalog, txn.catalog_at) = (None, Timestamp::ZERO);
        }
    }
}
