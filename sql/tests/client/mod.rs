//! SQL on several gateways of one store in this process, and clients of them that read answers as text.
// Each test uses its part.
#![allow(dead_code)]

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_sql::catalog::keys;
use meridian_sql::error::{Result, SqlError};
use meridian_sql::session::api::{Field, ResultSink, SessionStart};
use meridian_sql::session::{Database, Session};
use meridian_sql::types::{Datum, Io, to_text};
use meridian_storage::memory::MemoryEngine;
use meridian_txn::{Config, Kv, solo};

const REPLICAS: u32 = 3;

/// Unoptimised, a statement's futures need more than the stack of a test's thread; the server's threads have as much.
pub const STACK_BYTES: usize = 32 << 20;

/// Runs a test in simulated time.
pub fn simulated(test: impl Future<Output = ()> + Send + 'static) {
    simulated_with_low("", test);
}

/// The same with the low values of these thresholds, which are separated by commas.
pub fn simulated_with_low(thresholds: &'static str, test: impl Future<Output = ()> + Send + 'static) {
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        meridian_clock::thresholds::with_lowered(thresholds, || runtime.expect("a runtime").block_on(test));
    };
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(run).expect("a thread");
    if let Err(panic) = thread.join() {
        std::panic::resume_unwind(panic);
    }
}

/// The gateways; the leases are with the first.
pub struct Gateways {
    databases: Vec<Arc<Database>>,
    pub entropy: Entropy,
    next_pid: AtomicI32,
    pub engine: Arc<MemoryEngine>,
    pub cluster: Arc<solo::Cluster>,
    pub nodes: Vec<Arc<Kv>>,
}

impl Gateways {
    pub async fn start(seed: u64) -> Self {
        Self::with_nodes(seed, REPLICAS as usize).await
    }

    /// Of so many, the first [`REPLICAS`] have the replicas.
    pub async fn with_nodes(seed: u64, nodes: usize) -> Self {
        Self::with_config(seed, nodes, Config::default()).await
    }

    pub async fn with_config(seed: u64, nodes: usize, config: Config) -> Self {
        let entropy = Entropy::seeded(seed);
        let origin = tokio::time::Instant::now();
        let clock = || Clock::new(Arc::new(SimulatedClock::new(origin, 1_750_000_000_000_000_000))).expect("a simulated clock starts");
        let members = (0..nodes).map(|_| (clock(), TaskGroup::new())).collect();
        let engine = Arc::new(MemoryEngine::new());
        let (cluster, nodes) = solo::Cluster::start(engine.clone(), members, REPLICAS, &entropy, config);
        cluster.set_apply_delay(Some(Duration::from_millis(3)));
        cluster.set_network(solo::NetworkFaults { delay_ms_max: 3, ..Default::default() });
        nodes[0].split_at(keys::catalog_end()).await.expect("splits");
        let mut databases = vec![];
        for (n, node) in nodes.iter().enumerate() {
            let kv = node.clone();
            databases.push(Database::new(kv, entropy.fork(&format!("gateway {n}")), std::env::temp_dir()));
        }
        databases[0].bootstrap().await.expect("a first catalog");
        Gateways { databases, entropy, next_pid: AtomicI32::new(1), engine, cluster, nodes }
    }

    pub fn database(&self, gateway: usize) -> &Database {
        &self.databases[gateway]
    }

    pub fn shared_database(&self, gateway: usize) -> Arc<Database> {
        self.databases[gateway].clone()
    }

    /// Starts the background work of a gateway: automatic ANALYZE, for one.
    pub fn start_upkeep(&self, gateway: usize) {
        tokio::spawn(meridian_sql::job_handlers::run(self.databases[gateway].clone()));
    }

    pub async fn client(&self, gateway: usize) -> Client {
        self.client_of(gateway, "defaultdb").await
    }

    pub async fn client_of(&self, gateway: usize, database: &str) -> Client {
        self.client_as(gateway, "root", database).await
    }

    pub async fn client_as(&self, gateway: usize, user: &str, database: &str) -> Client {
        let start = SessionStart { user: user.into(), database: database.into(), ..SessionStart::default() };
        let pid = self.next_pid.fetch_add(1, Ordering::SeqCst);
        Client(Session::open(self.databases[gateway].clone(), start, pid).await.expect("the user may log in"))
    }
}

pub type Rows = Vec<Vec<String>>;

pub struct Client(Session);

impl Client {
    /// The rows of a query string.
    pub async fn run(&mut self, sql: &str) -> Result<Rows> {
        let mut answer = Answer::default();
        self.0.simple_query(sql, &mut answer).await.map(|()| answer.rows)
    }

    /// The notices of a statement that must not fail.
    pub async fn notices(&mut self, sql: &str) -> Vec<String> {
        let mut answer = Answer::default();
        self.0.simple_query(sql, &mut answer).await.expect(sql);
        answer.notices
    }

    /// Runs a prepared statement without parameters, as drivers do.
    pub async fn execute(&mut self, name: &str) -> Result<Rows> {
        let mut answer = Answer::default();
        self.0.bind("", name, &[], &[], &[]).await?;
        answer.fields = self.0.describe_portal("")?;
        self.0.execute("", 0, true, &mut answer).await?;
        self.0.sync(&mut answer).await?;
        Ok(answer.rows)
    }

    /// Parses and runs the unnamed statement in one pipeline.
    pub async fn unnamed(&mut self, sql: &str) -> Result<Rows> {
        self.0.parse("", sql, &[]).await?;
        self.execute("").await
    }

    /// Runs statements without parameters in one pipeline, with a single Sync after the last.
    pub async fn pipeline(&mut self, statements: &[&str]) -> Result<Rows> {
        let mut answer = Answer::default();
        for (n, sql) in statements.iter().enumerate() {
            self.0.parse("", sql, &[]).await?;
            self.0.bind("", "", &[], &[], &[]).await?;
            answer.fields = self.0.describe_portal("")?;
            self.0.execute("", 0, n + 1 == statements.len(), &mut answer).await?;
        }
        self.0.sync(&mut answer).await?;
        Ok(answer.rows)
    }

    /// Waits as an idle client does, and returns the payload of the next notification.
    pub async fn notification(&mut self) -> String {
        loop {
            if let Some(notification) = self.0.take_notifications().next() {
                return notification.payload;
            }
            self.0.notified().await;
        }
    }

    /// The settings that the next `ParameterStatus` messages would report.
    pub fn reported(&mut self) -> Vec<(String, String)> {
        self.0.untold_parameters()
    }

    /// Prepares one.
    pub async fn prepare(&mut self, name: &str, sql: &str) -> Result<()> {
        self.0.parse(name, sql, &[]).await?;
        self.0.sync(&mut Answer::default()).await
    }

    /// Runs what must not fail.
    pub async fn all(&mut self, sql: &str) {
        for statement in sql.split("; ") {
            self.run(statement).await.unwrap_or_else(|e| panic!("{statement}: {} {}", e.code.as_str(), e.message));
        }
    }

    /// Statements in a block, with a pause before its end. An error rolls back; else the rows of the first.
    pub async fn block(&mut self, statements: &[&str], pause: Duration) -> Result<Rows> {
        let outcome = self.try_block(statements, pause).await;
        if outcome.is_err() {
            self.run("rollback").await?;
        }
        outcome
    }

    async fn try_block(&mut self, statements: &[&str], pause: Duration) -> Result<Rows> {
        self.run("begin").await?;
        let mut first = None;
        for statement in statements {
            let rows = self.run(statement).await?;
            first.get_or_insert(rows);
        }
        tokio::time::sleep(pause).await;
        self.run("commit").await?;
        Ok(first.unwrap_or_default())
    }
}

#[derive(Default)]
struct Answer {
    fields: Option<Arc<[Field]>>,
    rows: Rows,
    /// Rows and notices.
    mark: (usize, usize),
    notices: Vec<String>,
}

#[async_trait]
impl ResultSink for Answer {
    async fn begin(&mut self, fields: &Arc<[Field]>) -> Result<()> {
        self.fields = Some(fields.clone());
        Ok(())
    }
    async fn rows(&mut self, datums: &[Datum], io: Io<'_>) -> Result<()> {
        let fields = self.fields.clone().ok_or_else(|| SqlError::internal("rows before their description"))?;
        let row = |row: &[Datum]| row.iter().zip(fields.iter()).map(|(datum, field)| to_text(datum, field.ty, io)).collect();
        self.rows.extend(datums.chunks_exact(fields.len()).map(row));
        Ok(())
    }
    async fn empty_rows(&mut self, _: usize) -> Result<()> {
        Ok(())
    }
    async fn complete(&mut self, _: &str) -> Result<()> {
        Ok(())
    }
    async fn empty(&mut self) -> Result<()> {
        Ok(())
    }
    async fn notice(&mut self, _: &'static str, notice: &SqlError) -> Result<()> {
        self.notices.push(notice.message.to_string());
        Ok(())
    }
    async fn copy_out(&mut self, _: bool, _: usize) -> Result<()> {
        Ok(())
    }
    async fn copy_data(&mut self, _: Bytes) -> Result<()> {
        Ok(())
    }
    async fn copy_done(&mut self) -> Result<()> {
        Ok(())
    }
    async fn copy_in(&mut self, _: bool, _: usize) -> Result<()> {
        Err(SqlError::internal("nothing is copied here"))
    }
    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        Ok(None)
    }
    fn mark(&mut self) {
        self.mark = (self.rows.len(), self.notices.len());
    }
    fn rewind(&mut self) -> bool {
        self.rows.truncate(self.mark.0);
        self.notices.truncate(self.mark.1);
        true
    }
}
