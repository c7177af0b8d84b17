//! Who may read the past.
//!
//! A read in the past obeys the present privileges, but policies, views and functions are those of its time, and so are the rows that they consult.
//! So it can give back access that was taken away. Naming a time is therefore a right of the database's owner and of `pg_read_history`.
//!
//! Other roles keep reads that are stale by a bounded time, and the snapshots that an open transaction has exported.

use std::sync::{Arc, Weak};
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_storage::Version;
use meridian_txn::api::TxnOptions;
use parking_lot::Mutex;

use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::uses;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::check::refused;
use crate::rights::{Rights, predefined};
use crate::session::Session;

/// The staleness that every role may ask for. `max_catalog_staleness` raises it.
const STALENESS_MAX: Duration = Duration::from_secs(10);

/// A snapshot that other sessions may import as long as this value exists.
#[derive(Debug)]
pub(in crate::session) struct ExportedSnapshot {
    pub name: String,
    pub at: Timestamp,
    pub database: Oid,
}

/// The exported snapshots of a node.
#[derive(Debug, Default)]
pub(in crate::session) struct ExportedSnapshots(Mutex<Vec<Weak<ExportedSnapshot>>>);

impl ExportedSnapshots {
    pub fn add(&self, snapshot: &Arc<ExportedSnapshot>) {
        let mut all = self.0.lock();
        if all.len() == all.capacity() {
            all.retain(|other| other.strong_count() > 0);
        }
        all.push(Arc::downgrade(snapshot));
    }

    pub fn contains(&self, name: &str, database: Oid) -> bool {
        self.0.lock().iter().filter_map(Weak::upgrade).any(|snapshot| snapshot.name == name && snapshot.database == database)
    }
}

/// Whether `role` may read `database` at any time. Superusers have the privileges of both roles.
pub(in crate::session) fn may_read_history(catalog: &CatalogSnapshot, database: Oid, role: Oid) -> bool {
    let rights = Rights::new(catalog, database, role);
    uses::unnoted(|| rights.is_superuser() || rights.has(predefined::DATABASE_OWNER) || rights.has(predefined::READ_HISTORY))
}

impl Session {
    fn may_read_history(&self) -> bool {
        may_read_history(&self.db.catalog.latest(), self.env.connected, self.env.role)
    }

    /// The same after a look at the present catalog, if the known one refuses. A role that has the right needs no other region.
    async fn may_read_history_now(&mut self) -> Result<bool> {
        Ok(self.may_read_history() || may_read_history(&*self.db.catalog.present().await?, self.env.connected, self.env.role))
    }

    /// Whether the name of the session's database belonged to another one at that time. Then `enter_former_database` checks the right.
    async fn reads_former_database(&mut self, at: Timestamp) -> bool {
        let mut txn = self.db.kv.begin(TxnOptions { read_only: true, as_of: Some(at), ..TxnOptions::default() });
        let past = self.db.catalog.snapshot(txn.as_mut()).await;
        txn.rollback().await;
        past.is_ok_and(|past| !past.databases.contains_key(&self.env.connected) && past.database_named(&self.env.database).is_some())
    }

    /// `42501` unless the session's role may name the time `at`.
    pub(in crate::session) async fn check_history_access(&mut self, at: Timestamp) -> Result<()> {
        if self.may_read_history_now().await? || Box::pin(self.reads_former_database(at)).await {
            return Ok(());
        }
        Err(refused("permission denied to read the database at a past time")
            .detail("Only the database's owner and roles with privileges of pg_read_history may name a time.")
            .hint("Every role may use follower_read_timestamp() and with_max_staleness()."))
    }

    /// The oldest snapshot that the role gets if it accepts any from `bound` on.
    pub(in crate::session) fn allowed_bound(&self, bound: Timestamp) -> Timestamp {
        let now = self.db.kv.now();
        if bound >= now.minus(STALENESS_MAX) || self.may_read_history() {
            return bound;
        }
        bound.max(now.minus(STALENESS_MAX.max(super::cut_off::allowed_age(&self.db.catalog.latest()))))
    }

    /// Fails unless the role may import the snapshot with this name.
    pub(in crate::session) async fn check_snapshot_access(&mut self, name: &str) -> Result<()> {
        // A node of an older release cannot tell what it has exported.
        if !self.db.kv.version().allows(Version::SNAPSHOT_TOKENS) {
            return Ok(());
        }
        if self.may_read_history()
            || self.cancel.run(self.db.roster.has_export(name, self.env.connected)).await?
            || self.may_read_history_now().await?
        {
            return Ok(());
        }
        Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid snapshot identifier: \"{name}\""))
            .detail("No open transaction in this database has exported it."))
    }
}
