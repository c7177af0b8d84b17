//! Who may see the pages for administrators: the same passwords as for SQL, and the same throttling of failures.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use meridian_sql::error::{SqlError, SqlState};
use meridian_sql::session::login::Login;

use super::security::Security;
use super::status::Status;
use crate::audit::Attempt;
use crate::auth::{is_monitor, jwt, verifier};
use crate::http::login::{Claim, Judge, Refusal};

/// The verifier for users without a password. The comparison then takes the same time, and does not tell who has one.
const NO_VERIFIER: &str = "SCRAM-SHA-256$4096:AAAAAAAAAAAAAAAAAAAAAA==$AAAA:AAAA";

/// A login waits this long for the current catalog, and much less on a node that is not ready.
const CATALOG_WAIT: Duration = Duration::from_secs(2);
const CATALOG_WAIT_NOT_READY: Duration = Duration::from_millis(300);

/// Decides who is an administrator.
pub(super) struct Administrators {
    pub status: Arc<Status>,
    pub security: Security,
}

impl Judge for Administrators {
    fn judge(&self, claim: Claim, from: IpAddr) -> BoxFuture<'_, Result<(), Refusal>> {
        async move {
            let (user, password) = match claim {
                Claim::Certificate { user } => (user, None),
                Claim::Password { user, password } => (user, Some(password)),
            };
            let outcome = self.look_at(&user, password, from).await;
            if let (Err(Refusal::Wrong | Refusal::NotAllowed), Some(audit)) = (&outcome, &self.security.audit) {
                let attempt = Attempt { user, database: String::new(), address: from.to_string(), application: "http".into() };
                let error = SqlError::new(SqlState::INVALID_AUTHORIZATION, "not let in to the pages for administrators");
                audit.login(&attempt, Err(&error)).await;
            }
            outcome
        }
        .boxed()
    }
}

impl Administrators {
    /// The role in the current catalog. If that cannot be read, as without a majority, the last catalog that this node has read decides.
    async fn role(&self, user: &str) -> Result<Option<Login>, Refusal> {
        let node = self.status.node.lock().as_ref().map(|(node, _)| node.clone()).ok_or(Refusal::NotNow)?;
        let wait = if self.status.not_ready.lock().is_some() { CATALOG_WAIT_NOT_READY } else { CATALOG_WAIT };
        if let Ok(Ok(login)) = tokio::time::timeout(wait, node.database.login(user)).await {
            return Ok(login);
        }
        node.database.last_known_login(user).map_err(|error| {
            tracing::debug!(%error, "nobody can log in to pages");
            Refusal::NotNow
        })
    }

    /// Whether `password` is the role's password, or a token for it.
    async fn accepts(&self, user: &str, login: Option<&Login>, password: String) -> bool {
        let policy = &self.security.door;
        if policy.has_tokens() && jwt::is_token(&password) {
            return policy.accepts_token(&password, user, &login.map(|login| login.roles.clone()).unwrap_or_default()).await;
        }
        let verifier = login.and_then(|login| login.verifier.clone()).unwrap_or_else(|| NO_VERIFIER.into());
        tokio::task::spawn_blocking(move || verifier::accepts(&verifier, &password)).await.unwrap_or(false)
    }

    pub(super) async fn look_at(&self, user: &str, password: Option<String>, from: IpAddr) -> Result<(), Refusal> {
        let login = self.role(user).await?;
        if let Some(password) = password {
            let throttle = &self.security.door.patience;
            tokio::time::sleep(throttle.wait(user, from)).await;
            if !self.accepts(user, login.as_ref(), password).await {
                throttle.failed(user, from);
                return Err(Refusal::Wrong);
            }
            throttle.succeeded(user, from);
        }
        let node = self.status.node.lock().as_ref().map(|(node, _)| node.clone()).ok_or(Refusal::NotNow)?;
        match login {
            Some(_) if is_monitor(&node.database, user) => Ok(()),
            Some(_) => Err(Refusal::NotAllowed),
            None => Err(Refusal::Wrong),
        }
    }
}
