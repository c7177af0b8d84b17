//! `local_reads = regional`: the clients of each region read slightly in the past, and still see each other's answers.
//!
//! ```text
//!   snapshot   max(now.latest − lag, the newest change of the catalog, the session's floor)
//!   answer     leaves when now.earliest > what it depends on + lag
//! ```
//! * **(RL1)** A snapshot takes its lag from the catalog of the present, and includes that catalog's commit. So it never goes back when the lag grows.
//! * **(RL2)** An answer waits until the lag has passed after everything that it depends on: the versions seen and the commit.
//! * **(RL3)** That lag comes from a catalog at or above that timestamp. A later snapshot has the same catalog, or includes a newer one (RL1). If no such
//!   catalog answers, the longest lag is waited out.
//! * **(RL4)** A table lock or an advisory lock raises the session's snapshots above the commits of its previous holders. For row locks R2 does so.
//! * **(RL5)** A notification is an answer that depends on its commit.
//!
//! Reading the present is always right, so only the lag of snapshots depends on the mode that the session has last seen. Answers look it up in every
//! mode, because it may have been switched on meanwhile.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_txn::api::Isolation;

use crate::catalog::descriptor::Oid;
use crate::catalog::locality::local_reads::LocalReads;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError};
use crate::exec::transaction_id;
use crate::session::transaction::OpenTransaction;
use crate::session::{Database, Session};

/// The classes of errors that say nothing about rows: connections, features, states of the session, names, rights, resources, cancellations.
const ERRORS_WITHOUT_ROWS: [&str; 10] = ["08", "0A", "25", "26", "34", "3D", "3F", "42", "53", "57"];

/// The region of a client, in its database.
#[derive(Clone)]
struct ClientRegion {
    db: Arc<Database>,
    database: Oid,
    name: Arc<str>,
}

/// A session's part in the lag of its region.
#[derive(Default)]
pub(in crate::session) struct RegionLag {
    /// `None`: the session reads the present and waits for no lag. It works for the node, or the node has no region.
    region: Option<ClientRegion>,
    /// Its snapshots lie at or above this.
    floor: Timestamp,
    /// An answer that depends on this timestamp or an earlier one needs no further wait.
    waited_for: Timestamp,
}

impl ClientRegion {
    fn lag_in(&self, catalog: &CatalogSnapshot) -> Duration {
        catalog.lag(self.database, &self.name)
    }

    /// RL3: the lag in a catalog at or above `depends_on`, if one is at hand.
    fn lag_at_hand(&self, depends_on: Timestamp, txn: Option<&OpenTransaction>) -> Option<Duration> {
        match txn.filter(|txn| txn.catalog_at >= depends_on || Control::CurrentLag.is_off()).and_then(|txn| txn.view.shared()) {
            Some(catalog) => Some(self.lag_in(catalog)),
            None => self.db.catalog.cached_at(self.db.kv.now().max(depends_on)).map(|catalog| self.lag_in(&catalog)),
        }
    }

    /// RL2 and RL3. `known`: the lag in a catalog at or above `depends_on`.
    async fn wait(&self, depends_on: Timestamp, known: Option<Duration>) {
        let kv = &self.db.kv;
        let lag = match known {
            Some(lag) => lag,
            None => tokio::select! {
                biased;
                () = kv.wait_past(depends_on.plus(kv.lead_max())) => return,
                Ok(catalog) = self.db.catalog.snapshot_at(kv.now().max(depends_on)) => self.lag_in(&catalog),
            },
        };
        if !lag.is_zero() {
            kv.wait_past(depends_on.plus(lag)).await;
        }
    }

    /// RL5: the region's snapshots from now on include the past commits up to this timestamp.
    fn included_until(&self) -> Timestamp {
        let kv = &self.db.kv;
        let earliest = kv.earliest();
        let lag = self.db.catalog.cached_at(kv.now()).map_or(kv.lead_max(), |catalog| self.lag_in(&catalog));
        if lag.is_zero() { Timestamp::MAX } else { earliest.minus(lag) }
    }
}

impl RegionLag {
    /// For a client that has logged in to `database` at a node in `region`.
    pub(in crate::session) fn of_client(db: &Arc<Database>, database: Oid, region: Option<&str>) -> Self {
        RegionLag { region: region.map(|name| ClientRegion { db: db.clone(), database, name: name.into() }), ..RegionLag::default() }
    }

    /// [`Session::wait_for_region`]. It takes at most the longest lag, and cannot be cancelled.
    pub(in crate::session) async fn wait_for(&mut self, depends_on: Timestamp, txn: Option<&mut OpenTransaction>) {
        let Some(region) = self.region.as_ref().filter(|_| depends_on > self.waited_for && !Control::RegionReply.is_off()) else { return };
        let known = region.lag_at_hand(depends_on, txn.as_deref());
        if known != Some(Duration::ZERO) {
            Box::pin(region.wait(depends_on, known)).await;
        }
        self.waited_for = depends_on;
    }

    /// RL5: a function that tells up to which commit timestamp notifications may be sent. It outlives the borrow of the session.
    pub(in crate::session) fn notification_horizon(&self) -> impl Fn() -> Timestamp + Send + Sync + use<> {
        let region = self.region.clone().filter(|_| !Control::NotificationLag.is_off());
        let waited_for = self.waited_for;
        move || region.as_ref().map_or(Timestamp::MAX, |region| region.included_until().max(waited_for))
    }
}

impl Session {
    /// Makes this a session of the node itself, which reads the present.
    pub fn without_lag(mut self) -> Self {
        self.lag = RegionLag::default();
        self
    }

    /// Whether the session's snapshots may lie in the past.
    pub(in crate::session) fn may_lag(&self) -> bool {
        self.env.local_reads == LocalReads::Regional && self.lag.region.is_some()
    }

    /// RL1 and RL4: where a new snapshot lies. `None`: at the present.
    pub(in crate::session) fn lagged_snapshot(&self) -> Option<Timestamp> {
        let region = self.lag.region.as_ref().filter(|_| self.may_lag())?;
        let lagged = self.db.catalog.lagged_snapshot(region.database, &region.name)?;
        let advisory = if Control::LockFloor.is_off() { Timestamp::ZERO } else { self.env.functions.advisory.acquired_at };
        Some(lagged.max(self.lag.floor).max(advisory))
    }

    /// The session's later snapshots include the present.
    pub(in crate::session) fn raise_snapshots_to_present(&mut self) {
        self.lag.floor = self.lag.floor.max(self.db.kv.now());
    }

    /// RL4, after a table lock whose conflicting locks were last released at `released`.
    pub(in crate::session) fn raise_snapshots_after_lock(&mut self, released: Timestamp, is_strong: bool) {
        if !Control::LockFloor.is_off() {
            self.lag.floor = self.lag.floor.max(if is_strong { self.db.kv.now() } else { released });
        }
    }

    /// Starts a statement of the client in the transaction. At READ COMMITTED that takes a snapshot.
    pub(in crate::session) fn begin_client_statement(&mut self) {
        let takes_snapshot = self.transaction().isolation == Isolation::ReadCommitted;
        match takes_snapshot.then(|| self.lagged_snapshot()).flatten() {
            Some(lagged) => self.transaction().kv.snapshot().begin_lagged_statement(lagged),
            None => self.transaction().kv.begin_statement(),
        }
    }

    /// T3 and RL2, before something leaves that tells of what the open transaction has read.
    pub(in crate::session) async fn wait_reply(&mut self) -> Result<()> {
        let Some(txn) = &mut self.txn else { return Ok(()) };
        self.cancel.run(txn.kv.wait_reply()).await?;
        let seen = txn.kv.status().newest_seen();
        self.wait_for_region(seen).await;
        Ok(())
    }

    /// What the answer to a successful commit at `at` depends on.
    pub(in crate::session) fn commit_depends_on(&self, at: Timestamp) -> Timestamp {
        let Some(txn) = self.txn.as_ref().filter(|_| self.lag.region.is_some()) else { return Timestamp::ZERO };
        if txn.changes.as_ref().is_some_and(|changes| changes.is_shared()) {
            // RL1: every later snapshot includes it.
            return Timestamp::ZERO;
        }
        let has_writes = txn.kv.has_writes();
        // LISTEN (N1), and the end of a transaction that has an ID and no writes (X1), have happened just now.
        let has_id = transaction_id::assigned(&self.env.sequences, &txn.kv).is_some();
        let is_of_present = self.env.functions.notifications.is_listener_acting() || has_id && !has_writes;
        let own = match (is_of_present, has_writes) {
            (true, _) => at.max(self.db.kv.now()),
            (false, true) => at,
            (false, false) => Timestamp::ZERO,
        };
        own.max(txn.kv.status().newest_seen())
    }

    /// RL2 for an error. A conflict or a taken key tells of a commit whose timestamp the gateway has not seen.
    pub(in crate::session) async fn wait_before_error(&mut self, error: &SqlError) {
        if !ERRORS_WITHOUT_ROWS.iter().any(|class| error.code.as_str().starts_with(class)) {
            self.wait_for_region(self.db.kv.now()).await;
        }
    }

    /// RL2: waits until the snapshots of the session's region include `depends_on`.
    pub(in crate::session) async fn wait_for_region(&mut self, depends_on: Timestamp) {
        self.lag.wait_for(depends_on, self.txn.as_mut()).await;
    }
}
