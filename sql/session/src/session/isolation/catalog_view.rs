//! The catalog that a transaction sees: the shared one at its snapshot, with its own changes and the session's temporary objects on top.
//!
//! READ COMMITTED takes a new snapshot for each statement, so it sees the newest catalog. The other levels keep schema and rows at one timestamp. Their
//! statements also look at the *present* catalog:
//!
//! * Privileges are checked against it.
//! * A statement that needs a newer object, or writes a table that has changed, moves the snapshot to the present. That succeeds if the earlier reads still
//!   hold there, rows and relations alike. Otherwise the statement fails with `40001`.

use std::sync::Arc;

use meridian_clock::controls::Control;
use meridian_txn::api::{Isolation, Known, RetryCause};
use smallvec::SmallVec;

use crate::catalog::descriptor::{Oid, RelationDescriptor, RelationKind};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::uses;
use crate::error::{Result, SqlError, SqlState};
use crate::plan::Prepared;
use crate::rights::{Rights, policy};
use crate::session::Session;
use crate::session::transaction::OpenTransaction;

/// What a transaction knows of the shared catalog.
#[derive(Default)]
pub(crate) struct CatalogView {
    /// The shared catalog at the snapshot.
    shared: Option<Arc<CatalogSnapshot>>,
    /// The relations that its statements have read, ascending. Empty at READ COMMITTED.
    read: SmallVec<[Oid; 16]>,
    /// Those of which a serializable transaction has read every column. A new column changes what it has read.
    read_whole: SmallVec<[Oid; 4]>,
    /// A statement has searched a vector index. Other transactions stop maintaining that index when it is rebuilt.
    pub(in crate::session) has_searched_vectors: bool,
    /// The present descriptors of the written tables whose vector indexes were rebuilt after the snapshot.
    pub(in crate::session) rebuilt: Vec<Arc<RelationDescriptor>>,
    /// The present catalog as the transaction would see it, if the shared one has changed since the snapshot.
    present: Option<Arc<CatalogSnapshot>>,
    /// A statement has begun since `present` was looked up.
    present_is_due: bool,
    /// The catalog that system tables were first read from. They keep showing it when the snapshot moves, until an advisory lock is taken.
    pub(in crate::session) scanned: Option<Arc<CatalogSnapshot>>,
}

impl CatalogView {
    /// The shared catalog at the snapshot.
    pub fn shared(&self) -> Option<&Arc<CatalogSnapshot>> {
        self.shared.as_ref()
    }

    /// The present catalog, if it is another than that of the snapshot.
    pub fn present(&self) -> Option<&Arc<CatalogSnapshot>> {
        self.present.as_ref()
    }

    /// Whether no statement has read a relation.
    pub(crate) fn has_read_nothing(&self) -> bool {
        self.read.is_empty()
    }

    /// The first relation whose reads do not hold under `newer`.
    fn first_invalid(&self, newer: &CatalogSnapshot) -> Option<Oid> {
        let shared = self.shared.as_ref().filter(|shared| shared.stored.version != newer.stored.version)?;
        self.read.iter().copied().find(|relation| !self.reads_hold(shared, newer, *relation))
    }

    fn reads_hold(&self, shared: &CatalogSnapshot, newer: &CatalogSnapshot, relation: Oid) -> bool {
        let width = |catalog: &CatalogSnapshot| {
            let table = uses::unnoted(|| catalog.relations.get(&relation))?.table()?;
            Some(table.columns.iter().filter(|column| !column.hidden).count())
        };
        let is_only_rebuilt = || !self.has_searched_vectors && shared.differs_only_in_centroids(newer, relation);
        (shared.reads_hold_in(newer, relation) || is_only_rebuilt())
            && !(self.read_whole.contains(&relation) && width(shared) != width(newer))
    }

    fn changed(&self, relation: Oid) -> SqlError {
        let known = self.shared.as_ref().and_then(|shared| shared.known_relation(relation));
        RetryCause::ReadChanged.at(known.map(|known| known.key).unwrap_or_default()).into()
    }
}

impl OpenTransaction {
    /// Whether it keeps one snapshot, which may be older than the present catalog.
    pub(in crate::session) fn keeps_snapshot(&self) -> bool {
        self.isolation != Isolation::ReadCommitted && !self.in_the_past
    }

    /// A statement reads these relations, and every column of `whole_rows`.
    pub(in crate::session) fn note_reads(&mut self, relations: &[Oid], whole_rows: &[Oid], searches_vectors: bool) {
        self.view.has_searched_vectors |= searches_vectors;
        for table in whole_rows.iter().filter(|_| self.isolation == Isolation::Serializable) {
            if !self.view.read_whole.contains(table) {
                self.view.read_whole.push(*table);
            }
        }
        for relation in relations.iter().filter(|_| self.isolation != Isolation::ReadCommitted) {
            if let Err(at) = self.view.read.binary_search(relation) {
                self.view.read.insert(at, *relation);
            }
        }
    }
}

/// The error of a statement that needs the present catalog, in a transaction whose snapshot cannot move there.
pub(in crate::session) fn snapshot_too_old() -> SqlError {
    SqlError::new(SqlState::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
        .detail("The statement uses an object that was changed after the transaction's snapshot, and rows that the transaction has read were changed too.")
        .hint("The transaction might succeed if retried.")
}

/// Whether a statement must not use a relation as its snapshot has it. A writer needs the present types and views. A role that does not own the relation may
/// have lost access with a change of a view, or before the relation was dropped.
fn is_outdated(relation: Oid, then: &CatalogSnapshot, rights: &Rights<'_>, present: &CatalogSnapshot, writes: bool) -> bool {
    let Some(old) = then.relations.get(&relation) else { return false };
    if writes && then.differs_in_types(present, relation) {
        return true;
    }
    match (&old.kind, present.relations.get(&relation)) {
        (_, None) => !rights.has(old.owner),
        (RelationKind::View(_), Some(new)) => {
            let is_redefined = !then.reads_hold_in(present, relation) && (writes || !rights.has(new.owner));
            is_redefined || (old.owner, &old.options) != (new.owner, &new.options)
        }
        _ => false,
    }
}

impl Session {
    /// A statement begins. In READ COMMITTED it sees the present, the schema included, and so does the first one of every block.
    pub(in crate::session) fn look_anew(&mut self) {
        self.apply_deadlock_timeout();
        let Some(txn) = &mut self.txn else { return };
        if txn.changes.is_some() && Control::CatalogRebase.is_off() {
            return;
        }
        if txn.isolation == Isolation::ReadCommitted {
            self.begin_statement();
        } else if !(txn.explicit && self.renew_unused_snapshot()) {
            let txn = self.transaction();
            txn.view.present_is_due = !txn.in_the_past;
        }
    }

    /// Gives a transaction that has not used its snapshot a new one. Returns whether it was such a transaction.
    fn renew_unused_snapshot(&mut self) -> bool {
        let is_unused = |txn: &OpenTransaction| txn.is_unused() && txn.changes.is_none() && txn.is_outside_savepoints();
        if !self.txn.as_ref().is_some_and(is_unused) || self.portals.values().any(|portal| portal.snapshot.is_some()) {
            return false;
        }
        let lagged = self.lagged_snapshot();
        let txn = self.transaction();
        match lagged {
            Some(lagged) => txn.kv.snapshot().retake_lagged(lagged),
            None => txn.kv.snapshot().retake(),
        }
        // If the snapshot has not moved, the catalog is not looked up again.
        txn.view = CatalogView { shared: txn.view.shared.take(), ..CatalogView::default() };
        true
    }

    /// A schema change begins. It reads the present in a region with a lag too, unless its transaction has used an older snapshot.
    pub(in crate::session) fn leave_lag(&mut self) {
        if self.may_lag() {
            self.raise_snapshots_to_present();
            self.renew_unused_snapshot();
        }
    }

    /// The catalog that the next statement sees.
    pub(in crate::session) async fn catalog(&mut self) -> Result<Arc<CatalogSnapshot>> {
        if let Some(catalog) = self.passed_catalog() {
            return Ok(catalog);
        }
        let txn = self.transaction();
        // It is that of the snapshot, which moves: in READ COMMITTED with every statement, else to a row that others had changed before it was locked.
        let frozen = txn.changes.is_some() && Control::CatalogRebase.is_off();
        let current = txn.catalog.clone().filter(|_| frozen || txn.catalog_at == txn.kv.read_timestamp());
        let mut catalog = match current {
            Some(catalog) => catalog,
            None => self.follow_snapshot().await?,
        };
        let txn = self.transaction();
        for rebuilt in &txn.view.rebuilt {
            if let Some(maintaining) = catalog.maintaining(rebuilt) {
                catalog = txn.catalog.insert(Arc::new(maintaining)).clone();
            }
        }
        if !txn.in_the_past {
            self.env.follow_local_reads(&catalog);
        }
        if self.transaction().view.present_is_due {
            self.look_at_present().await?;
        }
        Ok(self.readable_catalog(catalog))
    }

    /// Makes the transaction's catalog that of its snapshot.
    async fn follow_snapshot(&mut self) -> Result<Arc<CatalogSnapshot>> {
        if self.txn.as_ref().and_then(|txn| txn.staleness).is_some_and(|staleness| !staleness.is_chosen) {
            Box::pin(self.choose_stale_snapshot()).await;
        }
        let Some(txn) = &mut self.txn else { return Err(SqlError::internal("no transaction")) };
        let (store, at, accesses) = (&self.db.catalog, txn.kv.read_timestamp(), txn.kv.status().accesses());
        let shared = match store.current(txn.kv.as_mut()) {
            Some(catalog) => catalog,
            // Boxed: it is rare, and its future is large. A transaction that has written descriptors would read its own.
            None if txn.changes.is_some() => Box::pin(self.cancel.run(store.snapshot_at(at))).await??,
            None => Box::pin(self.cancel.run(store.snapshot(txn.kv.as_mut()))).await??,
        };
        txn.repeatable_accesses += txn.kv.status().accesses() - accesses;
        if let Some(relation) = txn.view.first_invalid(&shared) {
            return Err(txn.view.changed(relation));
        }
        txn.view.present.take_if(|present| present.stored.version <= shared.stored.version);
        let catalog = match &mut txn.changes {
            Some(changes) => {
                changes.rebase(&shared);
                let current = txn.catalog.take().filter(|catalog| catalog.version == changes.snapshot().version);
                current.unwrap_or_else(|| Arc::new(changes.snapshot().clone()))
            }
            // Temporary tables of today were not there then.
            None if txn.in_the_past || self.temporary.schema().is_none() => shared.clone(),
            None => {
                let at_hand = self.with_temporary.take().filter(|(version, _)| *version == shared.version).map(|(_, own)| own);
                let own = at_hand.unwrap_or_else(|| Arc::new(shared.with_temporary(&self.temporary)));
                self.with_temporary = Some((shared.version, own.clone()));
                own
            }
        };
        if txn.in_the_past {
            self.enter_former_database(&shared)?;
        }
        let txn = self.transaction();
        (txn.catalog, txn.catalog_at, txn.view.shared) = (Some(catalog.clone()), at, Some(shared));
        Ok(catalog)
    }

    /// The shared catalog of the present, and a timestamp at which it is that.
    pub(in crate::session) async fn newest_shared(&mut self) -> Result<(Arc<CatalogSnapshot>, meridian_clock::Timestamp)> {
        let now = self.db.kv.now();
        match self.db.catalog.cached_at(now) {
            Some(catalog) => Ok((catalog, now)),
            None => Ok((Box::pin(self.cancel.run(self.db.catalog.snapshot_at(now))).await??, now)),
        }
    }

    /// Looks up whether the catalog has changed since the snapshot.
    pub(in crate::session) async fn look_at_present(&mut self) -> Result<()> {
        if !self.transaction().keeps_snapshot() {
            return Ok(());
        }
        let (newest, _) = self.newest_shared().await?;
        let Some(txn) = &mut self.txn else { return Ok(()) };
        txn.view.present_is_due = false;
        let is_newer = txn.view.shared.as_ref().is_some_and(|shared| shared.stored.version < newest.stored.version);
        txn.view.present = is_newer.then(|| match txn.changes.clone() {
            Some(mut changes) => {
                changes.rebase(&newest);
                Arc::new(changes.snapshot().clone())
            }
            None if self.temporary.schema().is_some() => Arc::new(newest.with_temporary(&self.temporary)),
            None => newest,
        });
        Ok(())
    }

    /// The present catalog, if the transaction's snapshot has an older one.
    pub(in crate::session) fn newer_catalog(&self) -> Option<Arc<CatalogSnapshot>> {
        self.txn.as_ref()?.view.present.clone()
    }

    /// The catalog that privileges are checked against.
    pub(in crate::session) async fn catalog_of_rights(&mut self) -> Result<Arc<CatalogSnapshot>> {
        let catalog = self.catalog().await?;
        Ok(self.known_catalog_of_rights().unwrap_or(catalog))
    }

    /// The same, if the transaction has looked it up.
    pub(in crate::session) fn known_catalog_of_rights(&self) -> Option<Arc<CatalogSnapshot>> {
        let txn = self.txn.as_ref()?;
        if txn.in_the_past { Some(self.db.catalog.latest()) } else { txn.view.present.clone().or_else(|| txn.catalog.clone()) }
    }

    /// Moves the snapshot to the present if the earlier reads hold there; answers whether it did.
    pub(in crate::session) async fn advance(&mut self) -> Result<bool> {
        let (newest, _) = self.newest_shared().await?;
        Box::pin(self.read_tables_of_portals()).await?;
        let cancel = self.cancel.clone();
        let txn = self.transaction();
        if txn.view.first_invalid(&newest).is_some() || !cancel.run(txn.kv.snapshot().try_advance()).await?? {
            return Ok(false);
        }
        txn.view.present = None;
        self.follow_snapshot().await?;
        Ok(true)
    }

    /// The same, with `40001` if it cannot.
    pub(in crate::session) async fn advance_or_fail(&mut self) -> Result<()> {
        if self.advance().await? { Ok(()) } else { Err(snapshot_too_old()) }
    }

    /// `42501` if the role may not run it. A statement with an older snapshot needs the privileges of the present too.
    pub(in crate::session) fn may_run(&self, prepared: &Prepared) -> Result<()> {
        let rights = |catalog| Rights::new(catalog, self.database, self.env.role);
        let Some((txn, then)) = self.txn.as_ref().and_then(|txn| Some((txn, txn.catalog.as_ref()?))) else { return prepared.allowed() };
        if txn.in_the_past {
            prepared.allowed()?;
            return prepared.asked.check_now(&Rights::new(&self.db.catalog.latest(), self.database, self.env.role), then);
        }
        let Some(present) = &txn.view.present else { return prepared.allowed() };
        prepared.asked.check(&rights(present))?;
        // The present says nothing about the privileges on a relation that it no longer has.
        if prepared.relations.iter().any(|relation| !present.relations.contains_key(relation)) {
            prepared.allowed()?;
        }
        // The plan has the snapshot's policies in it, and its names were found with the snapshot's schemas.
        let schemas = prepared.relations.iter().filter_map(|relation| then.relations.get(relation)).map(|relation| relation.schema);
        let mut usable = schemas.filter(|schema| rights(then).use_schema(*schema).is_ok());
        let revoked = usable.any(|schema| rights(present).use_schema(schema).is_err());
        // `check_now` lets policies pass that hide more than the present ones would.
        let lifted =
            prepared.relations.iter().filter_map(|oid| then.relations.get(oid).zip(present.relations.get(oid))).any(|(old, new)| {
                matches!(
                    (policy::is_secured(old, &rights(then), true), policy::is_secured(new, &rights(present), true)),
                    (Ok(true), Ok(false))
                )
            });
        let is_outdated = prepared.relations.iter().any(|oid| is_outdated(*oid, then, &rights(present), present, !prepared.read_only));
        if revoked || lifted || is_outdated || prepared.asked.check_now(&rights(present), then).is_err() {
            Err(snapshot_too_old())
        } else {
            Ok(())
        }
    }

    /// Before the commit of a serializable transaction: the relations that it has read must not be truncated, rewritten or dropped below its commit.
    pub(in crate::session) async fn rely_on_relations(&mut self) -> Result<()> {
        let txn = self.transaction();
        if txn.isolation != Isolation::Serializable || txn.view.read.is_empty() {
            return Ok(());
        }
        if txn.catalog_at != txn.kv.read_timestamp() {
            self.follow_snapshot().await?;
        }
        let txn = self.transaction();
        let (true, Some(shared), at) = (txn.kv.has_writes(), txn.view.shared.clone(), txn.catalog_at) else { return Ok(()) };
        let (newest, now) = self.newest_shared().await?;
        let txn = self.transaction();
        // A relation that has changed in another way is relied on as it was: the commit may still get a timestamp below that change.
        let (kept, changed): (Vec<Oid>, Vec<Oid>) =
            txn.view.read.iter().partition(|relation| txn.view.reads_hold(&shared, &newest, **relation));
        for (catalog, relations, at) in [(newest, kept, now), (shared, changed, at)] {
            let known: Arc<[Known]> = relations.into_iter().filter_map(|relation| catalog.known_relation(relation)).collect();
            if !known.is_empty() {
                txn.kv.declare().known_values(&known, catalog.stored.whole(), at);
            }
        }
        Ok(())
    }
}
