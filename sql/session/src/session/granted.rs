//! The catalog of a gateway, presumed to be current while its version is being read. Only in a cluster below version 8, where gateways have no leases.
//!
//! A gateway far from the catalog's range would wait for a trip before each transaction, only to learn that nothing has changed. So a statement begins
//! with the newest catalog that the gateway has. The version at the statement's snapshot is requested at the same time (`Txn::presume`):
//!
//! ```text
//!   take_for_granted ─▶ plan ─▶ run ─▶ rows ─▶ confirm_catalog ─▶ client
//!                                                  └ another version: the statement is taken back and run again, after a real look
//! ```
//! * The client gets nothing that rests on the presumed catalog before it is confirmed: neither rows nor errors. A statement may be wrong only because
//!   the catalog was an old one.
//! * A statement that writes and is its whole transaction need not wait. Its commit validates the entries that it relies on (`Txn::rely_on`), whatever
//!   their age.
//! * Between two statements no catalog is merely presumed.
//!
//! Nothing is presumed where the catalog's range can be read on this node, because it is led here or closes timestamps ahead.

use std::sync::Arc;

use meridian_storage::Key;
use meridian_txn::api::{Isolation, KvError, RetryCause};
use parking_lot::Mutex;

use super::Session;
use super::plan_cache::Planned;
use super::run::Commit;
use crate::error::{Result, SqlError, SqlState};
use crate::front::{Parsed, Statement as Kind};

/// The plan that a prepared statement had last.
type LastPlan = Mutex<Option<Arc<Planned>>>;

impl Session {
    /// Lets the statement that runs next begin with the newest catalog of this gateway, if its version would have to be asked for elsewhere.
    pub(super) fn take_for_granted(&mut self) -> bool {
        if !self.db.catalog.is_elsewhere() || self.temporary.schema().is_some() {
            return false;
        }
        let newest = self.db.catalog.latest();
        self.transaction();
        let (Some(txn), Some(version)) = (&mut self.txn, newest.stored.whole()) else { return false };
        // Only what can be taken back whole may turn out to be wrong.
        let whole = txn.is_unused() || txn.isolation == Isolation::ReadCommitted;
        let at = txn.kv.read_timestamp();
        let known = txn.catalog.is_some() && (txn.changes.is_some() || txn.catalog_at == at);
        if txn.leased || !whole || known || txn.failed || txn.in_the_past || txn.looks || !txn.kv.presume(version) {
            return false;
        }
        (txn.catalog, txn.catalog_at, txn.granted) = (Some(newest), at, true);
        true
    }

    /// The plan that a prepared statement had last, if that still fits the newest catalog of this gateway, which is taken for granted.
    pub(super) fn granted_plan(&mut self, last: &LastPlan) -> Option<Arc<Planned>> {
        let planned = self.fitting_plan(last)?;
        self.take_for_granted().then_some(planned)
    }

    /// The same for who only wants to know the types of parameters: they are those that the client was told, whatever has become of the catalog.
    pub(super) fn plan_to_bind(&self, parsed: &Parsed, last: &LastPlan) -> Option<Arc<Planned>> {
        let of_the_past = matches!(parsed.statement, Kind::Query { as_of: Some(_), .. });
        let of_its_own = self.txn.as_ref().is_some_and(|txn| txn.changes.is_some() || txn.in_the_past);
        if of_the_past || of_its_own { None } else { self.fitting_plan(last) }
    }

    fn fitting_plan(&self, last: &LastPlan) -> Option<Arc<Planned>> {
        if !self.db.catalog.is_elsewhere() {
            return None;
        }
        let planned = last.lock().clone()?;
        let fits = planned.prepared.cacheable && planned.environment == self.env.plan_environment;
        (fits && planned.fits(&self.db.catalog.latest())).then_some(planned)
    }

    /// Whether the present statement rests on a catalog that nobody has confirmed.
    pub(super) fn is_granted(&self) -> bool {
        self.txn.as_ref().is_some_and(|txn| txn.granted)
    }

    /// Whether the catalog that was taken for granted is that of the snapshot. If not, the next look is a real one.
    pub(super) async fn confirm_catalog(&mut self) -> Result<bool> {
        let Some(txn) = self.txn.as_mut().filter(|txn| txn.granted) else { return Ok(true) };
        txn.granted = false;
        let right = self.cancel.run(txn.kv.confirm()).await??;
        if !right {
            (txn.catalog, txn.looks) = (None, true);
        }
        Ok(right)
    }

    /// Some rows of a statement are about to be shown, or its end.
    pub(super) async fn confirm_before_showing(&mut self, writes: bool, commit: Commit) -> Result<()> {
        let by_commit = writes && commit == Commit::WithStatement && self.txn.as_ref().is_some_and(|txn| txn.deferred.is_empty());
        if by_commit || self.confirm_catalog().await? { Ok(()) } else { Err(outdated()) }
    }

    /// Whether the present statement has worked with rows that only its commit confirms.
    pub(super) fn has_guessed(&self) -> bool {
        self.txn.as_ref().is_some_and(|txn| txn.kv.has_guessed())
    }

    /// Returns the statement's error, or a retry if the statement rested on an outdated catalog or on outdated rows.
    pub(super) async fn blame(&mut self, error: SqlError) -> Result<SqlError> {
        // What may have been committed is not done again.
        let unknown = matches!(error.kv(), Some(KvError::Ambiguous(_)));
        if unknown || error.code == SqlState::QUERY_CANCELED {
            return Ok(error);
        }
        let guessed = self.has_guessed() && !matches!(error.kv(), Some(KvError::Retry { .. } | KvError::Deadlock { .. }));
        Ok(if self.confirm_catalog().await? && !guessed { error } else { outdated() })
    }
}

/// What has the statement taken back and run again.
pub(super) fn outdated() -> SqlError {
    RetryCause::ReadChanged.at(Key::new()).into()
}
