//! Who may see the pages for administrators: the same login rules and passwords as for SQL, and the same throttling of failures.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use meridian_sql::error::{SqlError, SqlState};
use meridian_sql::session::Database;
use meridian_sql::session::access::login::Login;

use super::security::Security;
use super::status::Status;
use crate::audit::Attempt;
use crate::auth::{Credential, RequiredAuth, TokenRole, is_monitor, jwt, verifier};
use crate::http::login::{Claim, Judge, REJECTED, Refusal};
use crate::http::port::Caller;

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
    fn judge<'a>(&'a self, claim: &'a Claim, caller: &'a Caller) -> BoxFuture<'a, Result<(), Refusal>> {
        async move {
            let database = self.database()?;
            let allowed = |_| if is_monitor(&database, claim.user()) { Ok(()) } else { Err(Refusal::NotAllowed) };
            let outcome = self.log_in(claim, caller).await.and_then(allowed);
            if let Err(refusal) = outcome {
                self.audit_refusal(refusal, claim, caller, "http", "not let in to the pages for administrators").await;
            }
            outcome
        }
        .boxed()
    }

    fn needs_tls(&self) -> bool {
        self.security.keys.is_some()
    }
}

impl Administrators {
    fn database(&self) -> Result<Arc<Database>, Refusal> {
        self.status.node.lock().as_ref().map(|(node, _)| node.database.clone()).ok_or(Refusal::NotNow)
    }

    /// The role in the current catalog. If that cannot be read, as without a majority, the last catalog that this node has read decides.
    async fn role(&self, database: &Database, user: &str) -> Result<Option<Login>, Refusal> {
        let wait = if self.status.not_ready.lock().is_some() { CATALOG_WAIT_NOT_READY } else { CATALOG_WAIT };
        if let Ok(Ok(login)) = tokio::time::timeout(wait, database.login(user)).await {
            return Ok(login);
        }
        database.last_known_login(user).map_err(|error| {
            tracing::debug!(%error, "nobody can log in to pages");
            Refusal::NotNow
        })
    }

    /// Authenticates any role, by a method that the login rules allow.
    pub(super) async fn log_in(&self, claim: &Claim, caller: &Caller) -> Result<Credential, Refusal> {
        let (database, policy, user) = (self.database()?, &self.security.door, claim.user());
        let login = self.role(&database, user).await?;
        let role = TokenRole::new(&database, user, login.as_ref());
        let methods = policy.http_methods(&database, user, &role.roles, caller, caller.certificate.as_ref());
        let password = match claim {
            Claim::Password { password, .. } => password.as_str(),
            Claim::Certificate { .. } => "",
        };
        let offered = if policy.has_tokens() && jwt::is_token(password) { Credential::Token } else { Credential::Password };
        let checks_secret = |method: &RequiredAuth| !Credential::None.satisfies(*method) && offered.satisfies(*method);
        let credential = match methods.iter().any(checks_secret) {
            true if !password.is_empty() => {
                self.check_secret(&role, login.as_ref(), offered, password, caller).await?;
                offered
            }
            _ if methods.contains(&RequiredAuth::Certificate) => Credential::Certificate,
            _ if methods.contains(&RequiredAuth::Trust) => Credential::None,
            false if policy.has_rules() => return Err(Refusal::Rejected),
            _ => return Err(Refusal::Wrong),
        };
        login.map(|_| credential).ok_or(Refusal::Wrong)
    }

    /// Checks that `secret` is the role's password, or a token for it.
    async fn check_secret(
        &self,
        role: &TokenRole<'_>,
        login: Option<&Login>,
        kind: Credential,
        secret: &str,
        caller: &Caller,
    ) -> Result<(), Refusal> {
        let (policy, from) = (&self.security.door, caller.from.ip());
        tokio::time::sleep(policy.patience.wait(role.user, from)).await;
        let is_accepted = if kind == Credential::Token {
            policy.accepts_token(secret, role).await
        } else {
            let verifier = login.and_then(|login| login.verifier.clone()).unwrap_or_else(|| NO_VERIFIER.into());
            let password = secret.to_owned();
            tokio::task::spawn_blocking(move || verifier::accepts(&verifier, &password)).await.unwrap_or(false)
        };
        if !is_accepted {
            policy.patience.failed(role.user, from);
            return Err(Refusal::Wrong);
        }
        policy.patience.succeeded(role.user, from);
        Ok(())
    }

    /// Writes a failed login to the audit log.
    pub(super) async fn audit_refusal(&self, refusal: Refusal, claim: &Claim, caller: &Caller, application: &str, message: &str) {
        let Some(audit) = self.security.audit.as_ref().filter(|_| refusal != Refusal::NotNow) else { return };
        let (user, address) = (claim.user().to_owned(), caller.from.ip().to_string());
        let attempt = Attempt { user, database: String::new(), address, application: application.into() };
        let error = SqlError::new(SqlState::INVALID_AUTHORIZATION, if refusal == Refusal::Rejected { REJECTED } else { message });
        audit.login(&attempt, Err(&error)).await;
    }
}
