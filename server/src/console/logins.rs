//! Console sessions: who is logged in, by a random token.
//!
//! Sessions live in this node's memory. A background task follows the roles: a session ends when its role is dropped, loses `LOGIN` or gets
//! another password. While the catalog cannot be read, sessions stay as they are, so a request never waits for it.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use meridian_replication::transport::certificate::Certificate;
use meridian_sql::session::Database;
use meridian_sql::session::access::login::Login;
use parking_lot::Mutex;
use rand::Rng;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use crate::auth::{Credential, is_monitor};

/// A session ends this long after its login.
const SESSION_LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// A session ends after this long without a request.
const SESSION_IDLE_MAX: Duration = Duration::from_secs(3600);
/// Sessions of one role. A further login ends the one that was used least recently.
const SESSIONS_PER_ROLE_MAX: usize = 32;
/// Sessions of all roles. Further logins are refused.
const SESSIONS_MAX: usize = 4096;
/// How often the roles of open sessions are read again.
const ROLE_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How long reading one role may take.
const ROLE_READ_TIMEOUT: Duration = Duration::from_secs(1);

/// A logged-in role.
#[derive(Clone, Debug)]
pub(super) struct Viewer {
    pub user: String,
    pub credential: Credential,
    /// The client certificate of the login request.
    pub certificate: Option<Certificate>,
    /// The role as last read; `None` only on an insecure node that has never read the catalog.
    pub role: Option<Login>,
    /// Whether it had the privileges of `pg_monitor` then.
    pub is_monitor: bool,
}

impl Viewer {
    /// Whether the role may see node health. The metrics of an insecure node are public, so it may until the catalog says otherwise.
    pub fn may_monitor(&self) -> bool {
        self.role.is_none() || self.is_monitor
    }
}

struct Session {
    viewer: Viewer,
    started: Instant,
    used: Instant,
}

impl Session {
    fn is_valid(&self) -> bool {
        self.started.elapsed() < SESSION_LIFETIME && self.used.elapsed() < SESSION_IDLE_MAX
    }
}

/// The open sessions, by the hash of their token, so that the time of a lookup says nothing about a token.
#[derive(Default)]
pub(super) struct Logins(Mutex<HashMap<[u8; 32], Session>>);

fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token.as_bytes()).into()
}

/// Reads a role. The outer `None`: the catalog is unavailable. The inner one: no such role may log in.
pub(super) async fn read_role(database: &Database, user: &str) -> Option<Option<Login>> {
    tokio::time::timeout(ROLE_READ_TIMEOUT, database.login(user)).await.ok()?.ok()
}

impl Logins {
    /// Opens a session and returns its token; `None` at [`SESSIONS_MAX`].
    pub fn open(&self, viewer: Viewer) -> Option<String> {
        let mut sessions = self.0.lock();
        let of_role: Vec<_> = sessions.iter().filter(|(_, s)| s.viewer.user == viewer.user).map(|(key, s)| (s.used, *key)).collect();
        if of_role.len() >= SESSIONS_PER_ROLE_MAX
            && let Some((_, oldest)) = of_role.iter().min()
        {
            sessions.remove(oldest);
        }
        if sessions.len() >= SESSIONS_MAX {
            return None;
        }
        let token = base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(rand::rng().random::<[u8; 32]>());
        sessions.insert(hash(&token), Session { viewer, started: Instant::now(), used: Instant::now() });
        Some(token)
    }

    /// The role of a session, which counts as a use.
    pub fn find(&self, token: &str) -> Option<Viewer> {
        let mut sessions = self.0.lock();
        let session = sessions.get_mut(&hash(token)).filter(|session| session.is_valid())?;
        session.used = Instant::now();
        Some(session.viewer.clone())
    }

    pub fn close(&self, token: &str) {
        self.0.lock().remove(&hash(token));
    }

    /// Removes expired sessions, and applies changes of roles to the others. Never returns.
    pub(crate) async fn follow_roles(self: Arc<Self>, database: Arc<Database>) {
        loop {
            tokio::time::sleep(ROLE_CHECK_INTERVAL).await;
            for user in self.remove_expired() {
                let read_at = Instant::now();
                let Some(role) = read_role(&database, &user).await else { break };
                self.apply_role(&user, role.as_ref(), is_monitor(&database, &user), read_at);
            }
        }
    }

    /// Returns the users of the remaining sessions.
    fn remove_expired(&self) -> BTreeSet<String> {
        let mut sessions = self.0.lock();
        sessions.retain(|_, session| session.is_valid());
        sessions.values().map(|session| session.viewer.user.clone()).collect()
    }

    fn apply_role(&self, user: &str, role: Option<&Login>, is_monitor: bool, read_at: Instant) {
        self.0.lock().retain(|_, Session { viewer, started, .. }| {
            // A session that started after the read knows a newer state of the role.
            if viewer.user != user || *started > read_at {
                return true;
            }
            let Some(role) = role else { return false };
            let has_same_password = viewer.role.as_ref().is_none_or(|known| known.verifier == role.verifier);
            viewer.role = Some(role.clone());
            viewer.is_monitor = is_monitor;
            has_same_password
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(verifier: &str, superuser: bool) -> Login {
        Login { verifier: Some(verifier.into()), superuser, ..Login::default() }
    }

    fn log_in(logins: &Logins, user: &str) -> String {
        let viewer = Viewer {
            user: user.into(),
            credential: Credential::Password,
            certificate: None,
            role: Some(role("a", true)),
            is_monitor: true,
        };
        logins.open(viewer).unwrap()
    }

    #[test]
    fn sessions_follow_their_roles() {
        let logins = Logins::default();
        let [demoted, dropped, changed] = ["demoted", "dropped", "changed"].map(|user| log_in(&logins, user));
        logins.apply_role("demoted", Some(&role("a", false)), false, Instant::now());
        logins.apply_role("dropped", None, false, Instant::now());
        logins.apply_role("changed", Some(&role("b", true)), true, Instant::now());
        assert!(!logins.find(&demoted).unwrap().may_monitor());
        assert!(logins.find(&dropped).is_none() && logins.find(&changed).is_none() && logins.find("").is_none());
    }

    #[test]
    fn one_role_cannot_displace_the_sessions_of_another() {
        let logins = Logins::default();
        let operator = log_in(&logins, "operator");
        let tokens: Vec<String> = (0..3 * SESSIONS_PER_ROLE_MAX).map(|_| log_in(&logins, "app")).collect();
        assert_eq!(tokens.iter().filter(|token| logins.find(token).is_some()).count(), SESSIONS_PER_ROLE_MAX);
        assert!(logins.find(&operator).is_some());
    }
}
