//! SQL on one simulated node, assembled as `server::node::Node::start` does; and a client's connection to it, without the wire.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian::backup_simulation::SimulatedBackups;
use meridian_clock::{Entropy, TaskGroup};
use meridian_replication::api::Locality;
use meridian_replication::registry::FOUNDER;
use meridian_sql::error::{Result as SqlResult, SqlError};
use meridian_sql::job_handlers;
use meridian_sql::session::api::{Field, ResultSink, SessionStart, TransactionStatus};
use meridian_sql::session::{Database, Session};
use meridian_sql::types::{Datum, Io, to_text};
use meridian_txn::Kv;

use super::backups;
use super::bucket::Access;
use super::history::{Answer, Failure};
use super::loopback::Loopback;
use crate::sim::node::Machine;
use crate::sim::plan::{Level, Plan};

/// Pause between two attempts to write the first catalog.
const BOOTSTRAP_RETRY: Duration = Duration::from_millis(300);
/// Process ids of each node.
const PIDS_PER_NODE: i32 = 1 << 20;

/// SQL on one process.
pub struct Gateway {
    pub(super) database: Arc<Database>,
    pub(super) backups: Option<SimulatedBackups>,
    next_pid: Arc<AtomicI32>,
}

/// One session.
pub(super) struct Connection {
    session: Session,
    pub level: Level,
    /// With the extended protocol: the names of the statements that are prepared, by text.
    prepared: Option<BTreeMap<String, String>>,
}

impl Gateway {
    /// Starts SQL and its background tasks over `kv`.
    pub fn start(kv: Arc<Kv>, entropy: &Entropy, tasks: &TaskGroup) -> Gateway {
        // Row ids must not depend on other clusters in this process.
        meridian_sql::functions::count_row_ids_on_this_thread();
        let node = kv.node();
        let database = Database::new(kv, entropy.fork("sql"), std::env::temp_dir());
        if node == FOUNDER {
            let database = database.clone();
            tasks.spawn(async move {
                while database.bootstrap().await.is_err() {
                    tokio::time::sleep(BOOTSTRAP_RETRY).await;
                }
            });
        }
        job_handlers::start(&database, tasks);
        Gateway { database, backups: None, next_pid: Arc::new(AtomicI32::new(node.0 as i32 * PIDS_PER_NODE)) }
    }

    /// Also runs slots and subscriptions, if one of `scenarios` needs them. Their tasks would change the schedules of all recorded seeds.
    pub(crate) fn for_scenarios(self, scenarios: &[String], tasks: &TaskGroup) -> Gateway {
        if scenarios.iter().any(|name| name == "change_streams" || name == "stream_events" || name == super::jobs::NAME) {
            let loopback = Loopback { database: Arc::downgrade(&self.database), tasks: tasks.clone(), next_pid: self.next_pid.clone() };
            job_handlers::start_replication(&self.database, Arc::new(loopback), tasks);
        }
        self
    }

    /// Also takes part in backups, if the run is about them.
    pub(crate) fn for_backups(self, plan: &Plan, machine: &Machine, entropy: &Entropy, tasks: &TaskGroup) -> Gateway {
        let start = || {
            let access =
                Access { bucket: machine.bucket.clone(), is_allowed: backups::reaches_target(plan.seed, self.database.kv().node().0) };
            let locality = Locality(vec![("region".into(), machine.region.clone())]);
            SimulatedBackups::start(self.database.clone(), locality, tasks, entropy, Arc::new(access))
        };
        Gateway { backups: backups::is_chosen(&plan.overrides).then(start), ..self }
    }

    /// Logs in as the superuser, with `level` as the default of the session.
    pub(super) async fn connect(&self, level: Level, extended: bool) -> Result<Connection, Failure> {
        self.connect_to("defaultdb", level, extended).await
    }

    /// The same in any database.
    pub(super) async fn connect_to(&self, database: &str, level: Level, extended: bool) -> Result<Connection, Failure> {
        let parameters = vec![("default_transaction_isolation".to_owned(), level.sql().to_owned())];
        let start = SessionStart { user: "root".into(), database: database.into(), parameters, ..SessionStart::default() };
        let pid = self.next_pid.fetch_add(1, Ordering::Relaxed);
        let session = Box::pin(Session::open(self.database.clone(), start, pid)).await.map_err(failure)?;
        Ok(Connection { session, level, prepared: extended.then(BTreeMap::new) })
    }
}

impl Connection {
    /// Runs one statement.
    pub async fn run(&mut self, sql: &str) -> Result<Answer, Failure> {
        let mut sink = Sink::default();
        sink.answer.notifications = self.session.take_notifications().map(|received| (received.channel, received.payload)).collect();
        let outcome = match self.prepared {
            None => Box::pin(self.session.simple_query(sql, &mut sink)).await,
            Some(_) => {
                let executed = Box::pin(self.execute(sql, &mut sink)).await;
                if executed.is_err() {
                    Box::pin(self.session.extended_failed()).await;
                }
                executed.and(Box::pin(self.session.sync(&mut sink)).await)
            }
        };
        outcome.map(|()| sink.answer).map_err(failure)
    }

    /// Parse (once for each text, as drivers do), Bind, Describe and Execute.
    async fn execute(&mut self, sql: &str, sink: &mut Sink) -> SqlResult<()> {
        let prepared = self.prepared.get_or_insert_default();
        if !prepared.contains_key(sql) {
            let name = format!("s{}", prepared.len());
            self.session.parse(&name, sql, &[]).await?;
            prepared.insert(sql.to_owned(), name);
        }
        self.session.bind("", &prepared[sql], &[], &[], &[]).await?;
        sink.fields = self.session.describe_portal("")?;
        self.session.execute("", 0, true, sink).await.map(|_| ())
    }

    /// Waits as an idle client does. Fails if the server ends the session meanwhile.
    pub async fn idle(&mut self, time: Duration) -> Result<(), Failure> {
        tokio::select! {
            biased;
            () = tokio::time::sleep(time) => Ok(()),
            error = Box::pin(self.session.must_end()) => Err(failure(error)),
        }
    }

    /// [`Connection::idle`], but only until a notification arrives.
    pub async fn await_notification(&mut self, time: Duration) -> Result<(), Failure> {
        let notified = self.session.notified();
        tokio::select! {
            biased;
            ended = self.idle(time) => ended,
            () = notified => Ok(()),
        }
    }

    pub fn in_block(&self) -> bool {
        self.session.status() != TransactionStatus::Idle
    }

    pub async fn close(mut self) {
        Box::pin(self.session.close()).await;
    }
}

fn failure(error: SqlError) -> Failure {
    let detail = error.more.and_then(|more| more.detail).map(|detail| format!(" ({detail})")).unwrap_or_default();
    Failure { code: error.code.as_str().to_owned(), message: error.message + &detail }
}

/// Collects the answer as text. Like the server's output buffer with a short answer, it can always be rewound.
#[derive(Default)]
struct Sink {
    fields: Option<Arc<[Field]>>,
    answer: Answer,
    mark: usize,
}

#[async_trait]
impl ResultSink for Sink {
    async fn begin(&mut self, fields: &Arc<[Field]>) -> SqlResult<()> {
        self.fields = Some(fields.clone());
        Ok(())
    }

    async fn rows(&mut self, datums: &[Datum], io: Io<'_>) -> SqlResult<()> {
        let fields = self.fields.clone().ok_or_else(|| SqlError::internal("rows before their description"))?;
        let cell = |(datum, field): (&Datum, &Field)| if datum.is_null() { "NULL".to_owned() } else { to_text(datum, field.ty, io) };
        self.answer.rows.extend(datums.chunks_exact(fields.len()).map(|row| row.iter().zip(fields.iter()).map(cell).collect()));
        Ok(())
    }

    async fn empty_rows(&mut self, count: usize) -> SqlResult<()> {
        self.answer.rows.extend(std::iter::repeat_n(Vec::new(), count));
        Ok(())
    }

    async fn complete(&mut self, tag: &str) -> SqlResult<()> {
        self.answer.count = tag.rsplit(' ').next().and_then(|count| count.parse().ok()).unwrap_or(0);
        Ok(())
    }

    async fn empty(&mut self) -> SqlResult<()> {
        Ok(())
    }

    async fn notice(&mut self, _: &'static str, _: &SqlError) -> SqlResult<()> {
        Ok(())
    }

    async fn copy_out(&mut self, _: bool, _: usize) -> SqlResult<()> {
        Err(no_copy())
    }

    async fn copy_data(&mut self, _: Bytes) -> SqlResult<()> {
        Err(no_copy())
    }

    async fn copy_done(&mut self) -> SqlResult<()> {
        Err(no_copy())
    }

    async fn copy_in(&mut self, _: bool, _: usize) -> SqlResult<()> {
        Err(no_copy())
    }

    async fn copy_next(&mut self) -> SqlResult<Option<Bytes>> {
        Err(no_copy())
    }

    fn mark(&mut self) {
        self.mark = self.answer.rows.len();
    }

    fn rewind(&mut self) -> bool {
        self.answer.rows.truncate(self.mark);
        true
    }
}

fn no_copy() -> SqlError {
    SqlError::unsupported("COPY in a simulated session")
}
