//! Runs the calls that other nodes forward.
//!
//! Each client has a proxy session here, with its process id, so that compiled routines and plans serve its next call too. No view lists a proxy. Each call
//! brings all state that it may see, and is declined when it reaches for any other.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use meridian_clock::heavy;
use meridian_txn::Txn;
use meridian_txn::api::{CallHandler, NodeId};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::duplicates::Arrivals;
use super::message::{BYTES_MAX, Call, Notices, Outcome, Parameters, Request, Signal};
use super::output::{NoticeBuffer, ProxyOutput};
use crate::cancel::{CancelToken, Reason};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::{Asked, FragmentWorker, SystemTables};
use crate::front::{self, NotificationStatement, Parsed};
use crate::functions::SessionView;
use crate::session::api::SessionStart;
use crate::session::extended::{RESULT_TYPE_CHANGED, Statement};
use crate::session::routine::CallQuery;
use crate::session::run::{Commit, Ran};
use crate::session::settings::{ExportedSettings, Settings};
use crate::session::{Database, Session};
use crate::types::{Datum, own};

const SWEEP_EVERY: Duration = Duration::from_secs(2);
/// A call ends when its gateway has not polled for so long.
const ABANDONED_AFTER: Duration = Duration::from_secs(6);
/// A proxy session ends after so long without a call.
const IDLE_MAX: Duration = Duration::from_secs(30);
const IDLE_SESSIONS_MAX: usize = 1024;
/// Prepared statements of one proxy session.
const STATEMENTS_MAX: usize = 32;
/// The gateway cannot decode this answer, and so takes the outcome for unknown.
const UNKNOWN: [u8; 1] = [u8::MAX];

/// A call that runs here.
pub(in crate::session) struct ProxyCall {
    pub(crate) gateway: NodeId,
    may_write: bool,
    pub(super) cancel: CancelToken,
    is_declined: AtomicBool,
    is_committing: AtomicBool,
    is_local: AtomicBool,
    pub(super) notices: Mutex<NoticeBuffer>,
    polled: Mutex<Instant>,
}

impl ProxyCall {
    /// Leaves the call to its gateway. The caller returns the error, which no client sees.
    pub fn decline(&self) -> SqlError {
        self.is_declined.store(true, Ordering::Relaxed);
        SqlError::internal("this call must run at its gateway")
    }

    pub(crate) fn is_declined(&self) -> bool {
        self.is_declined.load(Ordering::Relaxed)
    }

    /// Declines a call with so many bytes of output if they are too many, and it is not too late.
    pub(crate) fn check_output(&self, bytes: usize) -> Result<()> {
        if bytes > BYTES_MAX && !self.is_committing.load(Ordering::Relaxed) { Err(self.decline()) } else { Ok(()) }
    }

    /// Declines a statement of a routine unless it changes only the transaction and settings.
    pub(crate) fn check_statement(&self, statement: &front::Statement) -> Result<()> {
        use front::Statement::{Call, Dml, Do, LockTable, Notification, Query, Session};
        match statement {
            Query { .. } | Dml(_) | Call(_) | Do(_) | LockTable { .. } | Notification(NotificationStatement::Notify { .. }) => Ok(()),
            Session(setting) if !matches!(setting, front::Session::Discard(_)) => Ok(()),
            _ => Err(self.decline()),
        }
    }

    /// The same for a function that the session evaluates.
    pub fn check_function(&self, name: &str) -> Result<()> {
        let is_anywhere = name.starts_with("pg_sleep")
            || matches!(name, "clock_timestamp" | "timeofday" | "uuidv7" | "system_user" | "set_config" | "pg_notify");
        if is_anywhere || name.contains("advisory_xact") { Ok(()) } else { Err(self.decline()) }
    }

    /// The last moment at which the call can be declined (D1).
    pub(crate) fn begin_commit(&self, txn: &Txn, notifies: bool) -> Result<()> {
        if self.is_declined() || !self.may_write && (txn.has_writes() || notifies) {
            return Err(self.decline());
        }
        let stats = txn.status().stats();
        self.is_local.store(stats.remote_batches <= stats.local_batches, Ordering::Relaxed);
        self.is_committing.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn poll(&self, delivered: usize, signal: Option<Signal>) -> Notices {
        *self.polled.lock() = Instant::now();
        match signal {
            Some(Signal::Cancel) => self.cancel.cancel(),
            Some(Signal::End) => self.cancel.stop(Reason::Shutdown),
            None => {}
        }
        self.notices.lock().fetch(delivered)
    }
}

/// The system catalog has rows about the client's session, so a call that reads it is declined.
#[async_trait]
impl SystemTables for ProxyCall {
    async fn rows(&self, _: &'static str, _: &[Asked], _: &Arc<CatalogSnapshot>, _: &SessionView) -> Result<Vec<Vec<Datum>>> {
        Err(self.decline())
    }
}

struct Proxy {
    session: Session,
    /// The session's settings, as of its last call.
    settings: ExportedSettings,
    statements: Vec<Arc<Statement>>,
    used: Instant,
}

struct Proxies {
    db: Arc<Database>,
    /// By gateway and process id.
    idle: Mutex<BTreeMap<(NodeId, i32), Box<Proxy>>>,
    arrivals: Mutex<Arrivals>,
    fragments: FragmentWorker,
}

/// Answers other nodes for as long as this one lives. This future owns the proxy sessions, since they refer to the database.
pub async fn serve(db: Arc<Database>) {
    let arrivals = Mutex::new(Arrivals::new(db.kv.now().as_raw()));
    let fragments = FragmentWorker::new(db.kv.clone(), db.spill.anew(), super::fragment_request, db.fragment_rows.clone());
    let proxies = Arc::new(Proxies { db: db.clone(), idle: Mutex::default(), arrivals, fragments });
    db.kv.serve_calls(Arc::<Proxies>::downgrade(&proxies));
    loop {
        sleep(SWEEP_EVERY).await;
        proxies.idle.lock().retain(|_, proxy| proxy.used.elapsed() < IDLE_MAX);
        proxies.arrivals.lock().sweep(db.kv.now().as_raw());
        proxies.fragments.cancel_abandoned();
        db.proxy_calls.stop(|call| call.polled.lock().elapsed() >= ABANDONED_AFTER);
    }
}

#[async_trait]
impl CallHandler for Proxies {
    async fn answer(self: Arc<Self>, body: Vec<u8>) -> Vec<u8> {
        let answer = match postcard::from_bytes(&body) {
            Ok(Request::Run(call)) if !self.arrivals.lock().admit(call.id) => return UNKNOWN.to_vec(),
            Ok(Request::Run(call)) => postcard::to_stdvec(&self.run(*call).await),
            Ok(Request::Poll { id, delivered, signal }) => {
                let call = self.db.proxy_calls.get(id);
                postcard::to_stdvec(&call.map(|call| call.poll(delivered, signal)))
            }
            Ok(Request::Jobs(assignment)) => postcard::to_stdvec(&self.db.jobs.answer(&assignment)),
            Ok(Request::Backup(message)) => return self.db.answer_backup_message(message).await,
            Ok(Request::Fragment(message)) => return self.fragments.answer(&message).await,
            Err(_) => return Vec::new(),
        };
        answer.unwrap_or_else(|_| UNKNOWN.to_vec())
    }
}

impl Proxies {
    /// `None`: the call is declined.
    async fn run(&self, call: Call) -> Option<Outcome> {
        let id = call.id;
        let mut proxy = self.proxy_for(&call);
        proxy.session.cancel.reset();
        let running = Arc::new(ProxyCall {
            gateway: id.gateway,
            may_write: call.may_write,
            cancel: proxy.session.cancel.clone(),
            is_declined: AtomicBool::new(false),
            is_committing: AtomicBool::new(false),
            is_local: AtomicBool::new(true),
            notices: Mutex::default(),
            polled: Mutex::new(Instant::now()),
        });
        let entry = self.db.proxy_calls.enter(id, running.clone())?;
        let types = proxy.session.env.types.clone();
        let outcome = own::within(&types, Box::pin(proxy.run(call, &running)).as_mut()).await;
        drop(entry);
        heavy::leave();
        let mut idle = self.idle.lock();
        if outcome.is_some() && !running.cancel.is_ended() && idle.len() < IDLE_SESSIONS_MAX {
            proxy.used = Instant::now();
            idle.insert((id.gateway, id.pid), proxy);
        }
        outcome
    }

    fn proxy_for(&self, call: &Call) -> Box<Proxy> {
        let idle = self.idle.lock().remove(&(call.id.gateway, call.id.pid));
        let is_same_client = |proxy: &Proxy| proxy.session.database == call.database.0 && proxy.session.env.view.client == call.client;
        idle.filter(|proxy| is_same_client(proxy)).unwrap_or_else(|| {
            let mut settings = Settings::default();
            settings.import(call.settings.clone());
            let start = SessionStart { database: call.database.1.clone(), client: call.client.clone(), ..SessionStart::default() };
            let login = settings.identity().session().id;
            let session = Session::assemble(self.db.clone(), settings, &start, call.id.pid, (login, call.database.0));
            session.env.functions.statistics.leave_session_uncounted();
            Box::new(Proxy { session, settings: call.settings.clone(), statements: Vec::new(), used: Instant::now() })
        })
    }
}

impl Proxy {
    async fn run(&mut self, call: Call, running: &Arc<ProxyCall>) -> Option<Outcome> {
        let Call { system_user, statement_micros, settings, state, channels, text, parameters, columns, .. } = call;
        let session = &mut self.session;
        if self.settings != settings {
            self.settings = settings.clone();
            session.env.settings.import(settings);
            session.env.refresh();
        }
        session.import_state(state);
        *session.env.functions.notifications.channels.lock() = channels.into();
        session.cancel.attach();
        session.env.routines.forget_calls();
        (session.env.statement_micros, session.env.functions.system_user) = (statement_micros, system_user);
        session.env.functions.proxy = Some(running.clone());
        let (revision, mut output) = (session.env.settings.revision(), ProxyOutput::new(running, columns.as_deref(), &session.env.view));
        let result = Box::pin(self.run_statement(&text, parameters, running, &mut output)).await;
        let session = &mut self.session;
        let result = session.send_queued_notices(&mut output).await.and(result).map_err(|error| session.explain_commit_error(error));
        session.abandon().await;
        session.closed_portals.clear();
        session.discard_measurements();
        let was_stopped = result.as_ref().is_err_and(|error| error.code == SqlState::ADMIN_SHUTDOWN && running.cancel.is_ended());
        if result.is_err() && running.is_declined() || was_stopped {
            return None;
        }
        let settings = (session.env.settings.revision() != revision).then(|| session.env.settings.export());
        let settings = settings.filter(|settings| *settings != self.settings).inspect(|settings| self.settings = settings.clone());
        let notices = std::mem::take(&mut running.notices.lock().notices);
        let (result, state) = (result.map(|()| output.rows).map_err(Into::into), session.export_state());
        Some(Outcome { notices, result, settings, state, was_local: running.is_local.load(Ordering::Relaxed) })
    }

    async fn run_statement(
        &mut self,
        text: &str,
        parameters: Option<Parameters>,
        running: &ProxyCall,
        output: &mut ProxyOutput<'_>,
    ) -> Result<()> {
        self.session.await_admission().await?;
        self.session.look_anew();
        let Some(Parameters { declared, types, values }) = parameters else {
            let parsed = front::parse_one_for(self.session.env.view.release(), text)?.ok_or_else(|| running.decline())?;
            return match &parsed.statement {
                front::Statement::Call(query) => self.session.call_statement(CallQuery::Text(query), true, output).await,
                _ => self.run_query(&parsed, None, Arc::from([]), output).await,
            };
        };
        let is_same = |kept: &&Arc<Statement>| {
            kept.parsed.as_ref().is_some_and(|parsed| **parsed.source.text() == *text) && kept.inner().parameter_types() == types
        };
        let statement = match self.statements.iter().find(is_same).cloned() {
            Some(statement) => statement,
            None => self.prepare(text, declared).await?,
        };
        // The statement was prepared at another time than the client's. If it has become another one, the gateway knows what to report.
        let planned = self.session.planned(statement.inner()).await;
        if planned.as_ref().is_err_and(|error| error.message == RESULT_TYPE_CHANGED) || planned?.parameters != types {
            return Err(running.decline());
        }
        let (values, parsed) =
            (values.into_iter().map(|value| value.0).collect(), statement.parsed.as_ref().ok_or_else(|| running.decline())?);
        match parsed.statement {
            front::Statement::Call(_) => self.session.call_statement(CallQuery::Prepared(statement.inner(), &values), true, output).await,
            _ => self.run_query(parsed, Some(&statement), values, output).await,
        }
    }

    async fn prepare(&mut self, text: &str, declared: Vec<Option<crate::types::DataType>>) -> Result<Arc<Statement>> {
        let parsed = front::parse_one_for(self.session.env.view.release(), text)?;
        let statement = Arc::new(self.session.statement_from(parsed, declared).await?);
        if self.statements.len() == STATEMENTS_MAX {
            self.statements.remove(0);
        }
        self.statements.push(statement.clone());
        Ok(statement)
    }

    async fn run_query(
        &mut self,
        parsed: &Parsed,
        prepared: Option<&Statement>,
        values: Arc<[Datum]>,
        output: &mut ProxyOutput<'_>,
    ) -> Result<()> {
        loop {
            let planned = match prepared {
                Some(statement) => self.session.planned(statement).await?,
                None => self.session.plan(parsed, &[], false).await?,
            };
            let ran =
                pin!(self.session.run_planned(&planned, values.clone(), planned.fields.as_ref(), 0, Commit::WithStatement, output)).await?;
            if !matches!(ran, Ran::Outdated) {
                return Ok(());
            }
        }
    }
}
