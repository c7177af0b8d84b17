//! The console's HTTP API. Bodies are JSON; an error is `{"error": message, "code": SQLSTATE or null}`.
//!
//! | under `/console/api/` | for | |
//! |---|---|---|
//! | `GET session` | any client | who is logged in, and whether a login needs a password |
//! | `POST login`, `POST logout` | any client | |
//! | `POST query` | logged-in roles | one of `queries::Query`, run as the role |
//! | `GET overview`, `GET history`, `GET survival`, `GET upgrade` | superusers, `pg_monitor` | |

use std::sync::Arc;

use axum::Router;
use axum::extract::{ConnectInfo, DefaultBodyLimit, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use bytes::Bytes;
use meridian_replication::api::Directory;
use meridian_replication::registry;
use meridian_sql::error::{SqlError, SqlState};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::authentication::authenticate;
use super::guard::{self, SESSION_HEADER};
use super::logins::Viewer;
use super::overview::Overview;
use super::queries::Query;
use super::{Config, Console, PATH, Running, assets, problems, sql};
use crate::audit::Attempt;
use crate::http::login::{Claim, REJECTED, Refusal};
use crate::http::port::Caller;

/// The largest request body.
const BODY_BYTES_MAX: usize = 16 << 10;

pub(super) fn router(console: Arc<Console>) -> Router {
    let to_console = || get(|| async { Redirect::temporary(PATH) });
    assets::router()
        .route("/", to_console())
        .route("/console", to_console())
        .route("/console/api/session", get(session))
        .route("/console/api/login", post(log_in))
        .route("/console/api/logout", post(log_out))
        .route("/console/api/query", post(query))
        .route("/console/api/overview", get(overview))
        .route("/console/api/history", get(history))
        .route("/console/api/survival", get(survival))
        .route("/console/api/upgrade", get(upgrade))
        .route_layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .route_layer(from_fn_with_state(console.clone(), guard::guard))
        .with_state(console)
}

/// Status, message and SQLSTATE.
struct ApiError(StatusCode, String, Option<SqlState>);

type ApiResult = Result<Response, ApiError>;

fn error(status: StatusCode, message: impl Into<String>) -> ApiError {
    ApiError(status, message.into(), None)
}

impl From<SqlError> for ApiError {
    fn from(error: SqlError) -> Self {
        let is_refusal = matches!(error.code, SqlState::INSUFFICIENT_PRIVILEGE | SqlState::INVALID_AUTHORIZATION);
        ApiError(if is_refusal { StatusCode::FORBIDDEN } else { StatusCode::SERVICE_UNAVAILABLE }, error.message, Some(error.code))
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NotNow => error(StatusCode::SERVICE_UNAVAILABLE, "this node cannot check logins now: its catalog is unavailable"),
            Refusal::Wrong | Refusal::NotAllowed => error(StatusCode::UNAUTHORIZED, "wrong role name or password"),
            Refusal::Rejected => error(StatusCode::UNAUTHORIZED, REJECTED),
        }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let ApiError(status, message, code) = self;
        (status, respond(&json!({"error": message, "code": code.map(|code| code.to_string())}))).into_response()
    }
}

fn respond(body: &Value) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(body).map_err(|cause| error(StatusCode::BAD_REQUEST, format!("malformed request: {cause}")))
}

fn token(headers: &HeaderMap) -> &str {
    guard::text_of(headers, SESSION_HEADER).unwrap_or_default()
}

impl Console {
    fn running(&self) -> Result<&Running, ApiError> {
        self.running.get().ok_or_else(|| {
            let reason = self.config.status.not_ready().unwrap_or_else(|| "starting".into());
            error(StatusCode::SERVICE_UNAVAILABLE, format!("this node is not ready: {reason}"))
        })
    }

    fn viewer(&self, headers: &HeaderMap) -> Result<Viewer, ApiError> {
        self.logins.find(token(headers)).ok_or_else(|| error(StatusCode::UNAUTHORIZED, "log in first"))
    }

    /// The running node, if the request comes from a role that may monitor it, and the login rules admit that role from this address.
    fn for_monitor(&self, headers: &HeaderMap, caller: &Caller) -> Result<&Running, ApiError> {
        let (viewer, policy) = (self.viewer(headers)?, &self.config.policy);
        if !viewer.may_monitor() {
            return Err(error(StatusCode::FORBIDDEN, "node health is for superusers and members of pg_monitor"));
        }
        let running = self.running()?;
        if let Some(role) = viewer.role.as_ref().filter(|_| policy.has_rules()) {
            let methods = policy.http_methods(&running.node.database, &viewer.user, &role.roles, caller, viewer.certificate.as_ref());
            if !methods.into_iter().any(|method| viewer.credential.satisfies(method)) {
                return Err(error(StatusCode::FORBIDDEN, REJECTED));
            }
        }
        Ok(running)
    }
}

async fn session(State(console): State<Arc<Console>>, headers: HeaderMap) -> Response {
    let viewer = console.logins.find(token(&headers)).map(|viewer| {
        let superuser = viewer.role.as_ref().is_some_and(|role| role.superuser);
        json!({"user": viewer.user, "may_monitor": viewer.may_monitor(), "superuser": superuser})
    });
    let Config { insecure, policy, .. } = &console.config;
    respond(&json!({"viewer": viewer, "insecure": insecure, "asks_password": policy.asks(), "accepts_tokens": policy.has_tokens()}))
}

/// Without a user, the request's client certificate or `Authorization` header logs in.
#[derive(Deserialize)]
struct LoginRequest {
    user: Option<String>,
    #[serde(default)]
    password: String,
}

async fn log_in(
    State(console): State<Arc<Console>>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    headers: HeaderMap,
    body: Bytes,
) -> ApiResult {
    let (request, running) = (parse::<LoginRequest>(&body)?, console.running()?);
    let claim = match request.user {
        Some(user) => Claim::Password { user, password: request.password },
        None => Claim::of_request(&caller, &headers).ok_or(Refusal::Wrong)?,
    };
    let viewer = authenticate(&console.config, &running.node.database, &caller, claim).await?;
    let (user, method) = (viewer.user.clone(), viewer.credential.method());
    let token = console.logins.open(viewer).ok_or_else(|| error(StatusCode::SERVICE_UNAVAILABLE, "too many console sessions"))?;
    if let Some(audit) = &console.config.audit {
        let attempt = Attempt { user, database: String::new(), address: caller.from.to_string(), application: sql::APPLICATION.into() };
        audit.login(&attempt, Ok((method, 0))).await;
    }
    Ok(respond(&json!({"token": token})))
}

async fn log_out(State(console): State<Arc<Console>>, headers: HeaderMap) -> Response {
    console.logins.close(token(&headers));
    respond(&json!({}))
}

#[derive(Deserialize)]
struct QueryRequest {
    database: Option<String>,
    #[serde(flatten)]
    query: Query,
}

async fn query(
    State(console): State<Arc<Console>>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    headers: HeaderMap,
    body: Bytes,
) -> ApiResult {
    let viewer = console.viewer(&headers)?;
    let QueryRequest { database, query } = parse(&body)?;
    let running = console.running()?;
    let rows = running.sql.run(&viewer, &caller, database, query.sql()).await?;
    Ok(respond(&json!(rows)))
}

async fn overview(State(console): State<Arc<Console>>, ConnectInfo(caller): ConnectInfo<Caller>, headers: HeaderMap) -> ApiResult {
    let running = console.for_monitor(&headers, &caller)?;
    running.monitor.gather().await;
    let overview = Overview::of(&running.node, &running.monitor);
    Ok(respond(&json!({"problems": problems::find(&overview), "cluster": overview})))
}

async fn history(State(console): State<Arc<Console>>, ConnectInfo(caller): ConnectInfo<Caller>, headers: HeaderMap) -> ApiResult {
    let monitor = &console.for_monitor(&headers, &caller)?.monitor;
    monitor.gather().await;
    Ok(respond(&json!({"now": monitor.now(), "points": monitor.history()})))
}

/// What `meridian node survival` prints.
async fn survival(State(console): State<Arc<Console>>, ConnectInfo(caller): ConnectInfo<Caller>, headers: HeaderMap) -> ApiResult {
    let node = &console.for_monitor(&headers, &caller)?.node;
    let findings = crate::survival::report(&node.database, &node.registry).await;
    Ok(respond(&json!({"findings": findings.map_err(|cause| error(StatusCode::SERVICE_UNAVAILABLE, format!("{cause:#}")))?})))
}

/// What `meridian upgrade status` prints.
async fn upgrade(State(console): State<Arc<Console>>, ConnectInfo(caller): ConnectInfo<Caller>, headers: HeaderMap) -> ApiResult {
    let Running { node, monitor, .. } = console.for_monitor(&headers, &caller)?;
    let address = node.registry.nodes().into_iter().find(|info| info.id == node.id()).map(|info| info.rpc_address).unwrap_or_default();
    let status = registry::upgrade(monitor.transport(), &address, false, vec![]).await;
    let status = status.map_err(|cause| error(StatusCode::SERVICE_UNAVAILABLE, cause.to_string()))?;
    let seconds_left = status.rises_after_secs.saturating_sub(status.ready_secs);
    Ok(respond(&json!({"next": status.next.map(|next| next.0), "held_back": status.held_back, "seconds_left": seconds_left})))
}
