//! What the sessions of one gateway share.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use meridian_clock::Entropy;
use meridian_clock::memory::Budget;
use meridian_sql_jobs::Jobs;
use meridian_sql_logical_replication::Streams;
use meridian_storage::Engine;
use meridian_txn::Kv;
use meridian_txn::api::{KvError, RetryCause, TxnOptions};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::access::audit::Witness;
use super::extras::Extras;
use super::monitoring::peers::{OtherNodes, Roster};
use super::plan_cache::PlanCache;
use super::settings::Settings;
use super::written_rows::Changes;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::Oid;
use crate::catalog::store::CatalogStore;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::program::SqlPrograms;
use crate::exec::spill::SpillArea;
use crate::system_catalog::SystemCatalog;
use crate::system_catalog::extras::{PreparedStatement, Tls};
use crate::system_catalog::login_rules::LoginRuleSource;

/// Counters of one gateway's SQL layer.
#[derive(Debug, Default)]
pub struct SqlCounters {
    /// Statements begun.
    pub statements: AtomicU64,
    /// Statements that ended in an error.
    pub errors: AtomicU64,
    /// Statements and transactions run again inside the server.
    pub retries: AtomicU64,
    /// Serialization failures that reached a client.
    pub serialization_failures: AtomicU64,
    /// The same retries by cause; the last is deadlock.
    pub retries_by_cause: CauseCounters,
    /// Conflicts that reached a client, by cause.
    pub conflicts_by_cause: CauseCounters,
    /// Statements that failed for lack of memory.
    pub out_of_memory: AtomicU64,
    /// Statements planned anew.
    pub plans: AtomicU64,
    /// Transactions committed.
    pub commits: AtomicU64,
    /// Transactions rolled back.
    pub rollbacks: AtomicU64,
}

/// The transactions that this node's sessions have ended in one database.
#[derive(Debug, Default)]
pub(super) struct TransactionCounts {
    pub commits: AtomicU64,
    pub rollbacks: AtomicU64,
}

/// One counter for each cause of a retry, and one for deadlocks.
#[derive(Debug, Default)]
pub struct CauseCounters([AtomicU64; RetryCause::ALL.len() + 1]);

impl CauseCounters {
    fn add(&self, error: &SqlError) {
        let at = match error.kv() {
            Some(KvError::Retry { cause, .. }) => RetryCause::ALL.iter().position(|c| c == cause),
            Some(KvError::Deadlock { .. }) => Some(RetryCause::ALL.len()),
            _ => None,
        };
        if let Some(counter) = at.and_then(|at| self.0.get(at)) {
            SqlCounters::add(counter);
        }
    }

    /// Cause and count.
    pub fn all(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let labels = RetryCause::ALL.iter().map(|c| c.label()).chain(["deadlock"]);
        labels.zip(self.0.iter().map(|n| n.load(Ordering::Relaxed)))
    }
}

impl SqlCounters {
    /// Something is run again inside the server because of this.
    pub(crate) fn retried(&self, error: &SqlError) {
        Self::add(&self.retries);
        self.retries_by_cause.add(error);
    }

    /// Counts an error that reaches a client.
    pub(crate) fn shown_to_client(&self, error: &SqlError) {
        Self::add(&self.errors);
        if error.code == SqlState::SERIALIZATION_FAILURE {
            Self::add(&self.serialization_failures);
        }
        if error.code == SqlState::OUT_OF_MEMORY {
            Self::add(&self.out_of_memory);
        }
        self.conflicts_by_cause.add(error);
    }

    /// Adds one.
    pub(crate) fn add(counter: &AtomicU64) {
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

/// A session as others see it (`pg_stat_activity`, `pg_cancel_backend`).
#[derive(Clone, Debug)]
pub struct SessionEntry {
    /// User.
    pub user: String,
    /// Database.
    pub database: String,
    /// Client address.
    pub client: String,
    /// `application_name`.
    pub(crate) application: String,
    /// The present or last statement.
    pub(crate) query: Arc<str>,
    /// `track_activities`: whether others may see what it does.
    pub(crate) is_tracked: bool,
    /// Whether it runs.
    pub(crate) active: bool,
    /// Whether its transaction has failed.
    pub(crate) failed: bool,
    /// When that last changed.
    pub(crate) changed: Instant,
    /// Kind and name of what the statement waits for, if it says so itself.
    pub(crate) wait: Option<(&'static str, &'static str)>,
    /// When its open transaction began, microseconds since 2000-01-01 UTC.
    pub(crate) transaction_started: Option<i64>,
    /// When it began, microseconds since 2000-01-01 UTC.
    pub(crate) started: i64,
    /// When its last statement began, 0 if there was none.
    pub(crate) statement_started: i64,
    /// Its named prepared statements.
    pub(crate) prepared: BTreeMap<String, PreparedStatement>,
    /// Its cursors.
    pub(crate) cursors: super::portal::portals::ListedCursors,
    /// Cancels the present statement.
    pub(crate) cancel: CancelToken,
}

/// Sessions by process id.
pub(crate) type SessionTable = BTreeMap<i32, SessionEntry>;

/// What the system catalog shows of a session beside its [`SessionEntry`].
#[derive(Debug)]
pub(super) struct SessionDetails {
    /// Its settings, as of their last change.
    pub settings: Arc<Mutex<Settings>>,
    pub tls: Option<Tls>,
    /// The result columns of its named prepared statements. It may still have some that were deallocated.
    pub result_types: BTreeMap<String, Option<Vec<crate::types::DataType>>>,
}

/// SQL on one gateway.
#[derive(Debug)]
pub struct Database {
    pub(super) kv: Arc<Kv>,
    /// The catalog.
    pub catalog: Arc<CatalogStore>,
    pub(super) system: Arc<SystemCatalog>,
    pub(super) plans: PlanCache,
    pub(super) named_statements: super::planning::named_statements::NamedStatements,
    pub(super) routines: super::routine::Pool,
    pub(super) entropy: Entropy,
    /// How often [`Database::new_generator`] was called.
    generators: AtomicU64,
    /// Latencies and server errors.
    pub service_levels: super::monitoring::telemetry::ServiceLevels,
    /// What was written since tables were analyzed.
    pub changes: Changes,
    /// Where queries spill.
    pub(super) spill: SpillArea,
    /// The memory that the statements of this node share.
    pub(super) memory: Arc<Budget>,
    /// Counters.
    pub counters: SqlCounters,
    pub(super) sessions: Arc<Mutex<SessionTable>>,
    pub(super) roster: Arc<Roster>,
    door: Arc<OnceLock<Arc<dyn LoginRuleSource>>>,
    /// Where changes of schemas, roles and rights are written down.
    pub(super) witness: OnceLock<Arc<dyn Witness>>,
    /// New transactions that wait because the node is overloaded.
    pub admission: super::limits::admission_control::AdmissionControl,
    /// Statements that wait for a limit of their role.
    pub role_queues: super::limits::role_limits::RoleQueues,
    /// Below it lie the files that COPY may use.
    pub(super) copy_dir: OnceLock<PathBuf>,
    pub jobs: Arc<Jobs>,
    /// When this gateway started, microseconds since 2000-01-01 UTC.
    pub started: i64,
    pub(super) pauses: super::forward::Pauses,
    pub(super) forwarded_calls: AtomicU64,
    pub(super) fragment_rows: Arc<AtomicU64>,
    pub(super) proxy_calls: super::forward::RunningCalls,
    /// Logical replication.
    pub streams: Arc<Streams>,
    pub(super) backups: OnceLock<std::sync::Weak<dyn super::Backups>>,
}

meridian_clock::impl_auto_traits!(Send, Sync for Database {
    kv, catalog, system, plans, routines, entropy, generators, service_levels, changes, spill, memory, counters, sessions, roster, door, witness,
    admission, role_queues, copy_dir, jobs, started, pauses, forwarded_calls, fragment_rows, proxy_calls,
    streams, backups, named_statements,
});

impl Database {
    /// A random generator with a stream of its own. A process id cannot name the stream, because later sessions reuse it.
    pub(super) fn new_generator(&self, purpose: &str) -> meridian_clock::Rng {
        let number = self.generators.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        self.entropy.fork(&format!("{purpose} {number} of node {}", self.kv.node().0)).rng()
    }

    /// SQL over `kv`. Queries that need more memory than they may take write to `spill_dir`.
    pub fn new(kv: Arc<Kv>, entropy: Entropy, spill_dir: PathBuf) -> Arc<Self> {
        kv.register_programs(Arc::new(SqlPrograms));
        let roster = Arc::new(Roster::new(kv.clone()));
        let (door, jobs) = (Arc::default(), Jobs::new(kv.clone()));
        let extras = Extras { kv: kv.clone(), roster: roster.clone(), door: Arc::clone(&door), jobs: jobs.clone() };
        let (catalog, spill) = (Arc::new(CatalogStore::new(kv.clone())), SpillArea::new(spill_dir, u64::MAX));
        Arc::new(Database {
            streams: Arc::new(Streams::new(kv.clone(), catalog.clone(), spill.clone())),
            catalog,
            started: crate::catalog::kv_micros(&kv),
            memory: kv.memory(),
            routines: super::routine::Pool::new(kv.memory().limit()),
            kv,
            system: Arc::new(SystemCatalog::new(Arc::new(extras))),
            plans: PlanCache::default(),
            named_statements: Default::default(),
            changes: Changes::default(),
            entropy,
            generators: AtomicU64::new(0),
            service_levels: Default::default(),
            spill,
            counters: SqlCounters::default(),
            sessions: roster.sessions.clone(),
            roster,
            door,
            witness: OnceLock::new(),
            admission: Default::default(),
            role_queues: Default::default(),
            copy_dir: OnceLock::new(),
            jobs,
            pauses: Default::default(),
            forwarded_calls: AtomicU64::new(0),
            fragment_rows: Arc::default(),
            proxy_calls: Default::default(),
            backups: OnceLock::new(),
        })
    }

    /// Counts an automatic ANALYZE in the cumulative statistics.
    pub fn count_auto_analyze(&self, database: Oid, table: Oid) {
        self.roster.statistics.count_auto_analyze(database, table);
    }

    /// Has temporary files leave the reserve of this store's disk free. Once.
    pub fn spill_beside(&self, store: &Arc<dyn Engine>) {
        self.spill.keep_reserve_of(store);
    }

    /// Tells how other nodes are reached, whose sessions are seen and ended from here too. Once.
    pub fn meet(&self, others: Arc<dyn OtherNodes>) {
        self.roster.meet(others);
    }

    /// Makes the door's rules visible to roles that may read them. Called once.
    pub fn show_door(&self, rules: Arc<dyn LoginRuleSource>) {
        let _ = self.door.set(rules);
    }

    /// Has changes of schemas, roles and rights written down. Once.
    pub fn tell(&self, witness: Arc<dyn Witness>) {
        let _ = self.witness.set(witness);
    }

    /// Lets COPY use files below a directory. Once.
    pub fn copy_files_in(&self, directory: PathBuf) {
        let _ = self.copy_dir.set(directory);
    }

    /// Answers what another node asks about sessions; `None` to what this one does not understand.
    pub fn answer(&self, question: &[u8]) -> Option<Bytes> {
        self.roster.answer(&self.catalog.latest(), question)
    }

    /// Passes a client's cancel request on, for a session that is not here. Nobody learns what became of it.
    pub async fn pass_cancel_on(&self, pid: i32, secret: &[u8]) {
        self.roster.pass_cancel_on(pid, secret).await;
    }

    /// The store below.
    pub fn kv(&self) -> &Arc<Kv> {
        &self.kv
    }

    /// The job runner, for the server. It is not part of the stable API.
    pub fn jobs(&self) -> &Arc<Jobs> {
        &self.jobs
    }

    /// Writes the first catalog if there is none. Any node may do so, any number of times.
    pub async fn bootstrap(&self) -> Result<()> {
        self.catalog.bootstrap().await
    }

    /// Whether the catalog can be read now.
    pub async fn probe(&self) -> Result<()> {
        let mut txn = self.kv.begin(TxnOptions { read_only: true, ..TxnOptions::default() });
        let outcome = self.catalog.snapshot(txn.as_mut()).await.map(|_| ());
        txn.rollback().await;
        outcome
    }

    /// The SCRAM verifier of a role, whether it is valid now or not; `None` if there is no such role or it has no password.
    pub async fn password_verifier(&self, user: &str) -> Result<Option<String>> {
        let mut txn = self.kv.begin(TxnOptions { read_only: true, ..TxnOptions::default() });
        let snapshot = self.catalog.snapshot(txn.as_mut()).await;
        txn.rollback().await;
        Ok(snapshot?.role_named(user).and_then(|role| role.verifier.clone()))
    }

    /// Sets a role's password (the first start of a secure cluster).
    pub async fn set_password(&self, user: &str, password: &str) -> Result<()> {
        let verifier = crate::ddl::scram_verifier(password);
        self.catalog.set_verifier(user, verifier).await
    }

    /// How many calls this gateway has sent to the node that leads their rows.
    pub fn forwarded_calls(&self) -> u64 {
        self.forwarded_calls.load(Ordering::Relaxed)
    }

    /// How many rows the fragments of queries and index builds have scanned on this node.
    pub fn fragment_rows(&self) -> u64 {
        self.fragment_rows.load(Ordering::Relaxed)
    }

    /// Plans in the cache now.
    pub fn cached_plans(&self) -> usize {
        self.plans.entries()
    }

    /// The estimated memory of the compiled routines that the node and its sessions keep.
    pub fn compiled_routine_bytes(&self) -> usize {
        self.routines.bytes()
    }

    /// The estimated memory of the syntax trees and plans of named prepared statements.
    pub fn prepared_statement_bytes(&self) -> usize {
        self.named_statements.bytes()
    }

    /// Sessions now.
    pub fn sessions(&self) -> Vec<(i32, SessionEntry)> {
        self.sessions.lock().iter().map(|(pid, entry)| (*pid, entry.clone())).collect()
    }
}
