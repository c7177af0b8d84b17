//! Takes the locks on tables and other objects that statements need (`catalog::object_locks`), and brings the snapshot up to what their last holders did.

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_txn::api::{Isolation, KvError, LockMode, LockWait, ObjectLock, Queueing, RetryCause, SessionId};

use super::catalog_view::snapshot_too_old;
use crate::catalog::descriptor::{Oid, RelationKind};
use crate::catalog::object_locks::{self, Lockable};
use crate::catalog::objects::Kind;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::uses::{Use, Uses};
use crate::error::{Result, SqlError, SqlState};
use crate::front::Parsed;
use crate::plan::{Command, Prepared};
use crate::session::Session;
use crate::session::plan_cache::Planned;
use crate::types::{DataType, Datum};

impl Session {
    /// Waits for at most `lock_timeout`.
    pub(in crate::session) fn lock_wait(&self) -> LockWait {
        LockWait::Block(self.env.settings.ready().lock_timeout)
    }

    /// Tells the search for deadlocks when `deadlock_timeout` has changed.
    pub(in crate::session) fn apply_deadlock_timeout(&mut self) {
        let timeout = self.env.settings.ready().deadlock_timeout;
        if std::mem::replace(&mut self.deadlock_timeout, timeout) != timeout {
            self.db.kv.set_deadlock_timeout(SessionId(self.pid), timeout);
        }
    }

    /// Takes the locks of a statement that writes or locks rows. Answers whether the transaction's catalog has changed with that.
    pub(in crate::session) async fn lock_for_statement(&mut self, locks: &[ObjectLock]) -> Result<bool> {
        if locks.is_empty() || Control::TableLocks.is_off() {
            return Ok(false);
        }
        let txn = self.transaction();
        match txn.locks.try_acquire(locks) {
            Some(released) if released <= txn.catalog_at => Ok(false),
            Some(released) => Box::pin(self.catch_up(locks, released)).await,
            None => Box::pin(self.lock_objects(locks, self.lock_wait(), Queueing::Fair)).await,
        }
    }

    /// Locks the sequences that a statement is given as parameters. Auto-parameterization makes one of the name in `nextval('s')`.
    pub(in crate::session) async fn lock_sequence_parameters(&mut self, planned: &Planned, params: &[Datum]) -> Result<()> {
        if !changes_sequences(&planned.prepared) {
            return Ok(());
        }
        let catalog = self.catalog().await?;
        let is_sequence = |oid: &Oid| catalog.relations.get(oid).is_some_and(|r| matches!(r.kind, RelationKind::Sequence(_)));
        let named = planned.parameters.iter().zip(params).filter(|(ty, _)| **ty == DataType::REGCLASS);
        let sequences: BTreeSet<Oid> = named.filter_map(|(_, value)| value.as_oid()).filter(is_sequence).collect();
        let locks: Vec<ObjectLock> = sequences.into_iter().map(|oid| object_locks::on_relation(oid, LockMode::RowExclusive)).collect();
        self.lock_for_statement(&locks).await.map(drop)
    }

    /// [`Session::lock_for_statement`] for COPY.
    pub(in crate::session) async fn lock_to_write(&mut self, table: Oid) -> Result<bool> {
        let catalog = self.catalog().await?;
        let mut locks = object_locks::for_statement(&catalog, &[object_locks::Target::written(table, true, false)]).to_vec();
        let columns = catalog.relations.get(&table).and_then(|relation| relation.table()).into_iter().flat_map(|table| &table.columns);
        locks.extend(columns.filter_map(|column| column.owned_sequence).map(|oid| object_locks::on_relation(oid, LockMode::RowExclusive)));
        self.lock_for_statement(&locks).await
    }

    /// Plans a statement that is going to run, and takes its table locks.
    pub(in crate::session) async fn plan_and_lock(&mut self, parsed: &Parsed, declared: &[Option<DataType>]) -> Result<Arc<Planned>> {
        loop {
            let planned = self.plan(parsed, declared, false).await?;
            if self.may_run(&planned.prepared).is_err() || !self.lock_for_statement(planned.prepared.object_locks()).await? {
                return Ok(planned);
            }
        }
    }

    /// A statement that waited for a row works with its newest version, which may have an enum label or an attribute that the statement's catalog lacks.
    /// It must run again then.
    pub(in crate::session) async fn check_types_of_newer_rows(&mut self, relations: &[Oid]) -> Result<()> {
        let (newest, _) = self.newest_shared().await?;
        let Some(shared) = self.transaction().view.shared().filter(|shared| shared.stored.version != newest.stored.version) else {
            return Ok(());
        };
        match relations.iter().find(|relation| shared.differs_in_types(&newest, **relation)) {
            Some(relation) => {
                Err(RetryCause::ReadChanged.at(shared.known_relation(*relation).map(|known| known.key).unwrap_or_default()).into())
            }
            None => Ok(()),
        }
    }

    /// Takes locks of any mode. Answers whether the transaction's catalog has changed with that.
    ///
    /// # Errors
    /// `40001` if a table to be written has changed since a snapshot that cannot move.
    pub(in crate::session) async fn lock_objects(&mut self, locks: &[ObjectLock], wait: LockWait, queueing: Queueing) -> Result<bool> {
        if locks.is_empty() {
            return Ok(false);
        }
        let cancel = self.cancel.clone();
        let _timer = self.env.functions.statistics.time_lock();
        let released = match cancel.run(self.transaction().locks.acquire(locks, wait, queueing)).await? {
            Ok(released) => released,
            Err(KvError::LockNotAvailable { key }) => {
                let message = format!("could not obtain lock on {}", describe(&*self.catalog().await?, &key).unwrap_or_default());
                return Err(SqlError::new(SqlState::LOCK_NOT_AVAILABLE, message));
            }
            Err(error) => return Err(error.into()),
        };
        self.catch_up(locks, released).await
    }

    /// Conflicting locks were last released at `released`. If that is after the snapshot, their holders may have changed what these locks protect.
    async fn catch_up(&mut self, locks: &[ObjectLock], released: Timestamp) -> Result<bool> {
        // A release is in the past, whatever another node's clock read.
        let released = released.min(self.db.kv.now());
        let strong = locks.iter().any(|lock| lock.mode.is_strong());
        self.raise_snapshots_after_lock(released, strong);
        let txn = self.transaction();
        if strong {
            txn.locks_released = txn.locks_released.max(released);
        }
        if released <= txn.catalog_at {
            return Ok(false);
        }
        let before = txn.catalog.as_ref().map(|catalog| catalog.stored.version);
        if txn.isolation == Isolation::ReadCommitted {
            self.begin_statement();
        } else {
            let catalog = self.catalog().await?;
            self.look_at_present().await?;
            let txn = self.transaction();
            let changed = txn.view.present().is_some_and(|present| locks.iter().any(|lock| has_changed(&catalog, present, lock)));
            let unused = !txn.has_statements() || (strong && txn.view.has_read_nothing());
            let moves = changed || unused || txn.isolation == Isolation::Serializable;
            let advanced = moves && self.advance().await?;
            if changed && !advanced {
                self.maintain_rebuilt_indexes(locks).ok_or_else(snapshot_too_old)?;
                return Ok(self.catalog().await?.version != catalog.version);
            }
        }
        Ok(Some(self.catalog().await?.stored.version) != before)
    }

    /// Lets a REPEATABLE READ writer keep its snapshot if only vector indexes have changed. `None`: more has.
    fn maintain_rebuilt_indexes(&mut self, locks: &[ObjectLock]) -> Option<()> {
        let txn = self.txn.as_mut().filter(|txn| txn.isolation == Isolation::RepeatableRead)?;
        let (shared, present) = (txn.view.shared()?.clone(), txn.view.present()?.clone());
        for lock in locks.iter().filter(|lock| has_changed(&shared, &present, lock)) {
            let Lockable::Object(_, table) = Lockable::of(&lock.object)? else { return None };
            let has_other_change = shared.differs_in_types(&present, table) || shared.differs_in_regions(&present, table);
            if lock.mode.is_strong() || has_other_change || !shared.differs_only_in_centroids(&present, table) {
                return None;
            }
            txn.view.rebuilt.retain(|other| other.id != table);
            txn.view.rebuilt.push(present.relations.get(&table)?.clone());
        }
        Some(())
    }
}

fn changes_sequences(prepared: &Prepared) -> bool {
    prepared.asked.calls("nextval") || prepared.asked.calls("setval")
}

/// Adds the locks on the sequences that a statement takes numbers from: those that it names, and those of the table that it inserts into.
pub(in crate::session) fn add_sequences(prepared: &mut Prepared, catalog: &CatalogSnapshot, uses: &Uses) {
    let inserts = matches!(prepared.command, Command::Insert | Command::Merge);
    if !inserts && !changes_sequences(prepared) {
        return;
    }
    let written = |oid: Oid| object_locks::on_relation(oid, LockMode::RowExclusive);
    let mut locks: BTreeSet<ObjectLock> = prepared.object_locks().iter().cloned().collect();
    for one in uses.iter() {
        let Use::Object(Kind::Relation, oid) = one else { continue };
        match catalog.relations.get(oid).map(|relation| &relation.kind) {
            Some(RelationKind::Sequence(_)) => _ = locks.insert(written(*oid)),
            Some(RelationKind::Table(table)) if inserts && prepared.object_locks().contains(&written(*oid)) => {
                locks.extend(table.columns.iter().filter_map(|column| column.owned_sequence).map(written));
            }
            _ => {}
        }
    }
    Arc::make_mut(&mut prepared.asked).object_locks = locks.into_iter().collect();
}

/// Whether a table that is locked for more than reading has another definition in `present`, or its types or regions have.
fn has_changed(catalog: &CatalogSnapshot, present: &CatalogSnapshot, lock: &ObjectLock) -> bool {
    match Lockable::of(&lock.object) {
        Some(Lockable::Object(Kind::Relation, oid)) if lock.mode > LockMode::AccessShare => {
            catalog.differs(present, Kind::Relation, oid)
                || catalog.differs_in_types(present, oid)
                || catalog.differs_in_regions(present, oid)
        }
        _ => false,
    }
}

/// What the name of an object lock stands for, in words.
pub(in crate::session) fn describe(catalog: &CatalogSnapshot, object: &[u8]) -> Option<String> {
    let named = |kind, oid: Oid| match kind {
        Kind::Relation => catalog.relations.get(&oid).map(|relation| format!("relation \"{}\"", relation.name)),
        Kind::Schema => catalog.schemas.get(&oid).map(|schema| format!("schema \"{}\"", schema.name)),
        Kind::Database => catalog.databases.get(&oid).map(|database| format!("database \"{}\"", database.name)),
        Kind::Role => catalog.roles.get(&oid).map(|role| format!("role \"{}\"", role.name)),
        Kind::Routines => catalog.routines.get(&oid).map(|overloads| format!("function \"{}\"", overloads.name)),
        Kind::UserObjects => Some("the operators, casts and text search objects of the database".into()),
        Kind::Type | Kind::Comment | Kind::Statistics => None,
    };
    let named = |kind, oid| named(kind, oid).unwrap_or_else(|| format!("object {oid}"));
    Some(match Lockable::of(object)? {
        Lockable::Object(kind, oid) => named(kind, oid),
        Lockable::Definition(kind, oid) => format!("the definition of {}", named(kind, oid)),
        Lockable::Name(_, _, name) => format!("the name \"{name}\""),
        Lockable::Memberships => "the memberships of roles".into(),
    })
}
