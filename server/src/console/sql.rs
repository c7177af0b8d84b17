//! Runs a console query in a short, read-only session of the logged-in role, and returns its rows as JSON.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::heavy;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::api::{Field, ResultSink, SessionStart};
use meridian_sql::session::{Database, Session};
use meridian_sql::types::{DataType, Datum, Io, write_text};
use serde::Serialize;
use serde_json::{Map, Value};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::logins::Viewer;
use crate::auth::LoginPolicy;
use crate::auth::rules::LoginAttempt;
use crate::http::port::Caller;
use crate::wire::listener::SqlListener;

/// The `application_name` of the console's sessions.
pub(crate) const APPLICATION: &str = "meridian console";
/// Queries that run at once, for monitoring roles and for the others separately. Further ones wait.
const CONCURRENT_QUERIES_MAX: usize = 4;
/// How long opening a session may take.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
/// The `statement_timeout` of a query.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);
/// A request is answered within this time, even if its statement cannot be stopped.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// A result is cut off after this many rows or bytes of text.
const ROWS_MAX: usize = 5000;
const RESULT_BYTES_MAX: usize = 4 << 20;

pub(super) struct SqlRunner {
    database: Arc<Database>,
    listener: Arc<SqlListener>,
    policy: Arc<LoginPolicy>,
    /// Separate, so that ordinary roles cannot keep an operator waiting.
    monitor_permits: Arc<Semaphore>,
    other_permits: Arc<Semaphore>,
}

impl SqlRunner {
    pub fn new(database: Arc<Database>, listener: Arc<SqlListener>, policy: Arc<LoginPolicy>) -> Self {
        let permits = || Arc::new(Semaphore::new(CONCURRENT_QUERIES_MAX));
        SqlRunner { database, listener, policy, monitor_permits: permits(), other_permits: permits() }
    }

    /// Runs `sql` in `database`, or in the first database that the role may connect to.
    pub async fn run(&self, viewer: &Viewer, caller: &Caller, database: Option<String>, sql: String) -> Result<Rows> {
        let permits = if viewer.may_monitor() { &self.monitor_permits } else { &self.other_permits };
        let work = async {
            let permit = permits.clone().acquire_owned().await.map_err(|_| unavailable())?;
            let candidates = self.allowed_databases(viewer, caller, database)?;
            let (database, user, from, pid) = (self.database.clone(), viewer.user.clone(), caller.from, self.listener.free_pid());
            // A task of its own closes the session even if the browser goes away.
            let task = tokio::spawn(heavy::movable(async move {
                let _permit = permit;
                let opening = open_first(database, user, from, candidates, pid);
                let (mut session, database) = timeout(OPEN_TIMEOUT, opening).await.map_err(|_| unavailable())??;
                let mut rows = Rows { database, ..Rows::default() };
                let outcome = Box::pin(session.monitoring_query(&sql, &mut rows)).await;
                session.close().await;
                outcome.map(|()| rows)
            }));
            task.await.map_err(|_| SqlError::internal("the query failed: see the node's log"))?
        };
        timeout(REQUEST_TIMEOUT, work).await.map_err(|_| unavailable())?
    }

    /// The databases to try, in order, that the login rules open to this role from this address.
    fn allowed_databases(&self, viewer: &Viewer, caller: &Caller, wanted: Option<String>) -> Result<Vec<String>> {
        let mut names: Vec<String> = match wanted {
            Some(name) => vec![name],
            None => self.database.catalog.latest().databases.values().map(|database| database.name.clone()).collect(),
        };
        names.sort_by_key(|name| (name != "defaultdb", name.starts_with("template")));
        let mut refusal = None;
        names.retain(|name| match self.check_rules(viewer, caller, name) {
            Ok(()) => true,
            Err(error) => {
                refusal.get_or_insert(error);
                false
            }
        });
        if names.is_empty() { Err(refusal.unwrap_or_else(unavailable)) } else { Ok(names) }
    }

    /// Applies `--hba-file`, so that the console opens no database that the SQL port would refuse.
    fn check_rules(&self, viewer: &Viewer, caller: &Caller, database: &str) -> Result<()> {
        if !self.policy.has_rules() {
            return Ok(());
        }
        let roles = &viewer.role.as_ref().ok_or_else(unavailable)?.roles;
        let (from, to, encrypted) = (caller.from.ip(), caller.to, caller.encrypted);
        let attempt = LoginAttempt { user: &viewer.user, database, from, to, encrypted, roles };
        let required = self.policy.required_auth(&attempt, viewer.certificate.clone().map(Ok).as_ref())?;
        if !viewer.credential.satisfies(required) {
            let message = format!("the login rules require the method \"{}\" for database \"{database}\": log in again", required.method());
            return Err(SqlError::new(SqlState::INVALID_AUTHORIZATION, message));
        }
        Ok(())
    }
}

fn unavailable() -> SqlError {
    SqlError::new(SqlState::of("57P03"), "SQL is not answering on this node")
}

/// Opens a session in the first of `candidates` that admits the role. Fails with the first refusal.
async fn open_first(
    database: Arc<Database>,
    user: String,
    from: SocketAddr,
    candidates: Vec<String>,
    pid: i32,
) -> Result<(Session, String)> {
    let settings = [
        ("application_name", APPLICATION.to_owned()),
        // Objects that other roles created must not replace the built-in ones.
        ("search_path", "pg_catalog".to_owned()),
        ("default_transaction_read_only", "on".to_owned()),
        ("default_transaction_quality_of_service", "critical".to_owned()),
        ("statement_timeout", STATEMENT_TIMEOUT.as_millis().to_string()),
    ];
    let parameters: Vec<(String, String)> = settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    let mut refusal = None;
    for name in candidates {
        let start = SessionStart {
            user: user.clone(),
            database: name.clone(),
            parameters: parameters.clone(),
            client: from.to_string(),
            facts: vec![],
        };
        match Box::pin(Session::open(database.clone(), start, pid)).await {
            Ok(session) => return Ok((session, name)),
            Err(error) if matches!(error.code, SqlState::INSUFFICIENT_PRIVILEGE | SqlState::INVALID_CATALOG_NAME) => {
                refusal.get_or_insert(error);
            }
            Err(error) => return Err(error),
        }
    }
    Err(refusal.unwrap_or_else(unavailable))
}

/// The result of a query: one JSON object for each row.
#[derive(Default, Serialize)]
pub(super) struct Rows {
    /// Where the query ran.
    database: String,
    rows: Vec<Map<String, Value>>,
    /// Rows beyond the limits were left out.
    truncated: bool,
    #[serde(skip)]
    fields: Vec<Field>,
    #[serde(skip)]
    bytes: usize,
}

impl Rows {
    fn push(&mut self, datums: &[Datum], io: Io<'_>) {
        let mut row = Map::new();
        for (field, datum) in self.fields.iter().zip(datums) {
            let value = json_of(datum, field.ty, io);
            self.bytes += value.as_str().map_or(size_of::<f64>(), str::len);
            row.insert(field.name.clone(), value);
        }
        self.rows.push(row);
    }
}

fn json_of(datum: &Datum, ty: DataType, io: Io<'_>) -> Value {
    match datum {
        Datum::Null => Value::Null,
        Datum::Bool(value) => (*value).into(),
        Datum::Int4(value) => (*value).into(),
        Datum::Int8(value) => (*value).into(),
        Datum::Float8(value) => (*value).into(),
        _ => {
            let mut text = String::new();
            write_text(datum, ty, io, &mut text);
            text.into()
        }
    }
}

fn no_copy<T>() -> Result<T> {
    Err(SqlError::unsupported("COPY in the console"))
}

#[async_trait]
impl ResultSink for Rows {
    async fn begin(&mut self, fields: &Arc<[Field]>) -> Result<()> {
        self.fields = fields.to_vec();
        Ok(())
    }

    async fn rows(&mut self, datums: &[Datum], io: Io<'_>) -> Result<()> {
        for row in datums.chunks_exact(self.fields.len().max(1)) {
            self.truncated = self.rows.len() >= ROWS_MAX || self.bytes >= RESULT_BYTES_MAX;
            if self.truncated {
                break;
            }
            self.push(row, io);
        }
        Ok(())
    }

    async fn empty_rows(&mut self, _count: usize) -> Result<()> {
        Ok(())
    }

    async fn complete(&mut self, _tag: &str) -> Result<()> {
        Ok(())
    }

    async fn empty(&mut self) -> Result<()> {
        Ok(())
    }

    async fn notice(&mut self, _severity: &'static str, _notice: &SqlError) -> Result<()> {
        Ok(())
    }

    async fn copy_out(&mut self, _binary: bool, _columns: usize) -> Result<()> {
        no_copy()
    }

    async fn copy_data(&mut self, _data: Bytes) -> Result<()> {
        no_copy()
    }

    async fn copy_done(&mut self) -> Result<()> {
        no_copy()
    }

    async fn copy_in(&mut self, _binary: bool, _columns: usize) -> Result<()> {
        no_copy()
    }

    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        no_copy()
    }

    // A query is a single statement, so the mark is always at the start.
    fn mark(&mut self) {}

    fn rewind(&mut self) -> bool {
        (self.rows, self.truncated, self.bytes) = (Vec::new(), false, 0);
        true
    }
}
