//! The SQL port: accepts clients, gives them places, authenticates them, and lets them finish when the node drains.
//!
//! ```text
//!   accepted ─▶ lobby: places of their own ─▶ logged in: a place among `max_connections`, the last few of them for superusers ─▶ session
//! ```

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt;
use meridian_clock::{heavy, polls};
use meridian_sql::catalog::login_secret::LoginSecret;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::access::login::Login;
use meridian_sql::session::api::SessionStart;
use meridian_sql::session::{CancelHandle, Database, Session};
use pgwire::messages::startup::{Authentication, BackendKeyData, SecretKey};
use rand::Rng;
use tokio::net::TcpListener;
use tokio::sync::{OnceCell, watch};

use super::connection::{self, Phase};
use super::io::ClientIo;
use super::login_slots::{LoginSlot, LoginSlots};
use super::sessions::{Sessions, Work};
use super::socket::Stream;
use super::{authentication, backend, socket_watchdog, startup};
use crate::audit::{Attempt, AuditLog};
use crate::auth::rules::LoginAttempt;
use crate::auth::{LoginPolicy, RequiredAuth, TokenRole};
use crate::backup::service::BackupService;
use crate::tls::{Keys, Material};

/// A client has this long to get through TLS and authentication.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(60);

/// A session that is ended has this long to let its client know.
const GOODBYE: Duration = Duration::from_millis(500);

/// How the SQL port behaves.
#[derive(Clone)]
pub struct WireConfig {
    /// Sessions at most; clients beyond are refused with `53300`.
    pub max_connections: usize,
    /// How many of these are kept for superusers.
    pub reserved_connections: usize,
    /// Clients that have not logged in, at most.
    pub lobby_places: usize,
    /// Longest message a client may send, in bytes.
    pub max_message_bytes: usize,
    /// TLS, when the node has a certificate.
    pub keys: Option<Arc<Keys>>,
    /// The rules for logging in.
    pub door: Arc<LoginPolicy>,
    /// Where logins are written down.
    pub audit: Option<Arc<AuditLog>>,
}

/// Counters of the SQL port.
#[derive(Debug, Default)]
pub(crate) struct WireCounters {
    /// Sessions now.
    pub connections: AtomicUsize,
    /// Clients ever.
    pub accepted: AtomicU64,
    /// Clients refused at the limit.
    pub refused: AtomicU64,
    /// Clients that were sent away because they said nothing while others wanted to log in.
    pub dismissed: AtomicU64,
    /// Failed authentications.
    pub authentication_failures: AtomicU64,
    /// Logins that had to wait because others had failed before.
    pub delayed: AtomicU64,
}

/// Where a client is, and which address of this machine it has come to.
#[derive(Clone, Copy, Debug)]
struct Ends {
    from: SocketAddr,
    to: SocketAddr,
}

/// The SQL port of a node.
pub struct SqlListener {
    database: Arc<Database>,
    config: WireConfig,
    /// Figures for metrics.
    pub(crate) counters: WireCounters,
    lobby: Arc<LoginSlots>,
    sessions: Sessions,
    phase: watch::Sender<Phase>,
    login_secret: OnceCell<LoginSecret>,
    backups: OnceLock<Arc<BackupService>>,
}

/// A session with its client.
struct Connected<'a> {
    io: Box<ClientIo>,
    session: Session,
    pid: i32,
    work: Arc<Work>,
    _seat: Seat<'a>,
}

impl SqlListener {
    /// A port that serves `database`.
    pub fn new(database: Arc<Database>, config: WireConfig) -> Arc<Self> {
        Arc::new(SqlListener {
            lobby: LoginSlots::new(config.lobby_places),
            sessions: Sessions::new(database.kv().node().0),
            database,
            config,
            counters: WireCounters::default(),
            phase: watch::Sender::default(),
            login_secret: OnceCell::new(),
            backups: OnceLock::new(),
        })
    }

    /// Has the port take the requests of `meridian backup` and `meridian restore`. Once.
    pub(crate) fn serve_backups(&self, backups: Arc<BackupService>) {
        let _ = self.backups.set(backups);
    }

    pub(crate) fn backups(&self) -> Option<&BackupService> {
        self.backups.get().map(|backups| &**backups)
    }

    /// Accepts until `drain` turns true.
    pub async fn run(self: Arc<Self>, listener: TcpListener, mut drain: watch::Receiver<bool>) {
        tokio::spawn(look_after_clients(Arc::downgrade(&self)));
        socket_watchdog::start(self.sessions.at_work(), tokio::runtime::Handle::current());
        loop {
            tokio::select! {
                biased;
                _ = drain.wait_for(|d| *d) => {
                    self.phase.send_replace(Phase::Draining);
                    return;
                }
                () = self.accept(&listener) => {}
            }
        }
    }

    /// A process id for a session that has no connection to this port.
    pub(crate) fn free_pid(&self) -> i32 {
        self.sessions.free_pid()
    }

    /// Clients that have not logged in.
    pub(crate) fn guests(&self) -> usize {
        self.lobby.guests()
    }

    /// Cancels what a session of this node is at, as a cancel request asks for it; `false` if there is none with this process id and secret.
    pub(crate) fn cancel(&self, pid: i32, secret: &[u8]) -> bool {
        self.sessions.cancel(pid, secret)
    }

    /// Ends all sessions: what they are at is cancelled, and those in a transaction are sent away, too. To be said again until they are gone, since a statement may just
    /// have begun.
    pub(crate) fn end_sessions(&self) {
        self.phase.send_replace(Phase::Ending);
        self.sessions.cancel_all();
    }

    /// Accepts a client, and gives it a place in the lobby and a task.
    async fn accept(self: &Arc<Self>, listener: &TcpListener) {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                // Out of file descriptors: waiting lets some close.
                tracing::warn!(%error, "accepting a SQL client failed");
                return tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        // Answers are small and latency is what clients wait for.
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "TCP_NODELAY");
        }
        self.counters.accepted.fetch_add(1, Ordering::Relaxed);
        let ends = Ends { from: peer, to: stream.local_addr().unwrap_or(peer) };
        let stream = Stream::new(stream);
        let (place, dismissed) = self.lobby.enter(stream.line()).await;
        self.counters.dismissed.fetch_add(dismissed.into(), Ordering::Relaxed);
        let this = self.clone();
        tokio::spawn(heavy::movable(polls::watched("a SQL client", async move { this.client(stream, place, ends).await })));
    }

    async fn client(&self, stream: Stream, place: LoginSlot, ends: Ends) {
        let connected = tokio::select! {
            biased;
            connected = tokio::time::timeout(AUTHENTICATION_TIMEOUT, self.open(stream, &place, ends)) => connected.ok().flatten(),
            () = place.wanted() => None,
        };
        drop(place);
        let Some(Connected { mut io, mut session, pid, work, _seat }) = connected else { return };
        let end = session.cancel_handle();
        // A bug that panics costs its client the session, not the node a slot, a transaction or the client an explanation.
        let serving =
            AssertUnwindSafe(connection::serve(&mut io, &mut session, &work, self.phase.subscribe(), self.backups())).catch_unwind();
        let served = tokio::select! {
            biased;
            served = serving => served,
            () = overdue(&end) => Ok(connection::End::Fatal),
        };
        if served.is_err() {
            tracing::error!(peer = %ends.from, pid, "a session panicked: it is closed");
            io.output.clear();
            io.refuse(&SqlError::internal("internal error: the session is closed; the node's log says more")).await;
        }
        self.sessions.remove(pid);
        session.close().await;
    }

    async fn open(&self, stream: Stream, place: &LoginSlot, ends: Ends) -> Option<Connected<'_>> {
        let peer = ends.from;
        let material = self.config.keys.as_ref().map(|keys| keys.now());
        // If there are rules, they decide who may come without TLS.
        let wants_tls = material.is_some() && !self.config.door.has_rules();
        let opening = startup::open(stream, place, material.as_deref().map(Material::sql_acceptor), wants_tls).await;
        let (mut io, mut start) = match opening {
            Ok(startup::Opening::Session(io, start)) => (io, start),
            Ok(startup::Opening::Cancel(pid, secret)) => {
                // No answer either way: the protocol gives none, and a wrong guess must not be told from a right one.
                if !self.cancel(pid, &secret) {
                    self.database.pass_cancel_on(pid, &secret).await;
                }
                return None;
            }
            Ok(startup::Opening::Gone) => return None,
            Err(error) => {
                tracing::debug!(%peer, %error, "client did not start up");
                return None;
            }
        };
        start.client = peer.to_string();
        let attempt = self.config.audit.as_ref().map(|_| attempt(&start));
        let outcome = self.log_in(&mut io, place, start, ends).await;
        // A client that leaves in the middle has not tried: psql does so to ask its user for the password.
        let left = matches!(&outcome, Err(error) if error.code == SqlState::CONNECTION_FAILURE);
        if let (Some(audit), Some(attempt), false) = (&self.config.audit, attempt, left) {
            let told = outcome.as_ref().map(|(required, session, _)| (required.method(), session.pid()));
            place.serve(audit.login(&attempt, told)).await;
        }
        match outcome {
            Ok((_, session, seat)) => Some(self.begin(io, session, seat)),
            Err(error) => {
                if matches!(error.code, SqlState::INVALID_PASSWORD | SqlState::INVALID_AUTHORIZATION) {
                    self.counters.authentication_failures.fetch_add(1, Ordering::Relaxed);
                    let error = crate::audit::clipped_message(&error);
                    tracing::warn!(%peer, %error, "authentication failed");
                }
                if error.code == SqlState::TOO_MANY_CONNECTIONS {
                    self.counters.refused.fetch_add(1, Ordering::Relaxed);
                }
                io.refuse(&error).await;
                None
            }
        }
    }

    async fn log_in(
        &self,
        io: &mut ClientIo,
        place: &LoginSlot,
        mut start: SessionStart,
        ends: Ends,
    ) -> Result<(RequiredAuth, Session, Seat<'_>)> {
        let required = self.admit(io, place, &start, ends).await?;
        let (taken, WireConfig { max_connections, reserved_connections, .. }) = (&self.counters.connections, &self.config);
        let too_many = || SqlError::new(SqlState::TOO_MANY_CONNECTIONS, "sorry, too many clients already");
        if taken.load(Ordering::Relaxed) >= *max_connections {
            return Err(too_many());
        }
        start.facts = vec![
            ("max_connections", max_connections.to_string()),
            ("superuser_reserved_connections", reserved_connections.to_string()),
            ("listen_addresses", ends.to.ip().to_canonical().to_string()),
            ("port", ends.to.port().to_string()),
            ("ssl", if self.config.keys.is_some() { "on" } else { "off" }.to_owned()),
        ];
        let mut identity = start.user.clone();
        let mut session = place.serve(Session::open(self.database.clone(), start, self.sessions.free_pid())).await?;
        if let Some(tls) = io.tls().zip(self.config.keys.as_ref()).and_then(|(tls, keys)| super::tls_details::of(tls, &keys.now())) {
            if let (RequiredAuth::Certificate, Some((subject, ..))) = (required, &tls.client) {
                identity = super::tls_details::in_rfc_2253(subject);
            }
            session.set_tls(tls);
        }
        if required != RequiredAuth::Trust {
            session.set_system_user(required.method(), &identity);
        }
        let reserved = if session.is_superuser() { 0 } else { *reserved_connections };
        // Only clients that may stay take a seat. Those refused in a storm must not keep an administrator out, not even for a moment.
        if let Some(seat) = Seat::take(taken, max_connections - reserved) {
            return Ok((required, session, seat));
        }
        session.close().await;
        if reserved == 0 {
            return Err(too_many());
        }
        let message = "remaining connection slots are reserved for non-replication superuser connections";
        let detail = format!("There are too many clients already: {} of {max_connections}.", max_connections - reserved);
        Err(SqlError::new(SqlState::TOO_MANY_CONNECTIONS, message).detail(detail))
    }

    /// Authenticates a client as the login rules require.
    async fn admit(&self, io: &mut ClientIo, place: &LoginSlot, start: &SessionStart, ends: Ends) -> Result<RequiredAuth> {
        let door = &self.config.door;
        if !door.asks() {
            return Ok(RequiredAuth::Trust);
        }
        let (user, from) = (start.user.as_str(), ends.from.ip());
        let (login, secret) = place.serve(self.credentials(user)).await?;
        let nobody = BTreeSet::new();
        let roles = login.as_ref().map_or(&nobody, |login| &login.roles);
        let attempt = LoginAttempt { user, database: &start.database, from, to: ends.to.ip(), encrypted: io.is_tls(), roles };
        let certificate = self.config.keys.as_ref().and_then(|keys| keys.now().client(io.client_certificates()));
        let required = door.required_auth(&attempt, certificate.as_ref())?;
        if matches!(required, RequiredAuth::Password | RequiredAuth::Md5 | RequiredAuth::Token) {
            let wait = door.patience.wait(user, from);
            if !wait.is_zero() {
                self.counters.delayed.fetch_add(1, Ordering::Relaxed);
                // Not served meanwhile: whoever else wants this place may have it.
                tokio::time::sleep(wait).await;
            }
            let verifier = login.as_ref().and_then(|login| login.verifier.as_deref());
            let hash = verifier.filter(|hash| required == RequiredAuth::Md5 && hash.starts_with("md5"));
            let salt = rand::rng().random();
            let outcome = match hash {
                _ if required == RequiredAuth::Token => {
                    let role = TokenRole::new(&self.database, user, login.as_ref());
                    authentication::by_token(io, place, door, &role).await
                }
                Some(hash) => authentication::by_md5(io, place, user, hash, salt).await,
                None => authentication::authenticate(io, place, user, verifier, &secret).await,
            };
            match &outcome {
                Ok(()) => door.patience.succeeded(user, from),
                Err(error) if error.code == SqlState::INVALID_PASSWORD => door.patience.failed(user, from),
                // It left, or spoke out of turn: psql does so to ask its user for the password.
                Err(_) => {}
            }
            outcome?;
        }
        Ok(required)
    }

    /// What a login is checked against. Both are looked up whether there is such a user or not, so that the time tells nothing.
    async fn credentials(&self, user: &str) -> Result<(Option<Login>, LoginSecret)> {
        let secret = self.login_secret.get_or_try_init(|| self.database.login_secret(rand::rng().random())).await?;
        Ok((self.database.login(user).await?, secret.clone()))
    }

    /// Tells a client that it is in, and others that it is there.
    fn begin<'a>(&self, mut io: Box<ClientIo>, mut session: Session, seat: Seat<'a>) -> Connected<'a> {
        io.set_max_message_bytes(self.config.max_message_bytes);
        io.discard_long_messages();
        io.follow_encoding(session.client_encoding());
        let (pid, secret, work) = (session.pid(), rand::rng().random(), Arc::new(Work::default()));
        self.sessions.add(pid, secret, session.cancel_handle(), work.clone(), io.line());
        backend::put(&mut io.output, &Authentication::Ok);
        connection::tell_parameters(&mut io, &mut session);
        backend::put(&mut io.output, &BackendKeyData::new(pid, SecretKey::I32(secret)));
        Connected { io, session, pid, work, _seat: seat }
    }
}

/// What the audit log records of an attempt to log in.
fn attempt(start: &SessionStart) -> Attempt {
    let application = start.parameters.iter().find(|(name, _)| name == "application_name").map(|(_, value)| value.clone());
    Attempt {
        user: start.user.clone(),
        database: start.database.clone(),
        address: start.client.clone(),
        application: application.unwrap_or_default(),
    }
}

/// Resolves when a session that somebody has ended had time to say so to its client, and stands where it cannot: its client reads nothing.
async fn overdue(ends: &CancelHandle) {
    ends.ended().await;
    tokio::time::sleep(GOODBYE).await;
}

/// Looks whether the clients of working sessions are still there, as long as there is a port.
async fn look_after_clients(listener: std::sync::Weak<SqlListener>) {
    while let Some(pause) = listener.upgrade().map(|listener| listener.sessions.look()) {
        tokio::time::sleep(pause).await;
    }
}

/// A place among the sessions, given back whatever happens.
struct Seat<'a>(&'a AtomicUsize);

impl<'a> Seat<'a> {
    /// One more, if fewer than `limit` are taken.
    fn take(taken: &'a AtomicUsize, limit: usize) -> Option<Self> {
        taken.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |taken| (taken < limit).then_some(taken + 1)).ok().map(|_| Seat(taken))
    }
}

impl Drop for Seat<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
