//! Who may see the pages for administrators: the same passwords as for SQL, and the same throttling of failures.

use std::net::IpAddr;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use meridian_sql::error::{SqlError, SqlState};

use super::security::Security;
use super::status::Status;
use crate::audit::Attempt;
use crate::auth::verifier;
use crate::http::login::{Claim, Judge, Refusal};

/// The verifier for users without a password. The comparison then takes the same time, and does not tell who has one.
const NO_VERIFIER: &str = "SCRAM-SHA-256$4096:AAAAAAAAAAAAAAAAAAAAAA==$AAAA:AAAA";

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
    pub(super) async fn look_at(&self, user: &str, password: Option<String>, from: IpAddr) -> Result<(), Refusal> {
        let node = self.status.node.lock().as_ref().map(|(node, _)| node.clone()).ok_or(Refusal::NotNow)?;
        let login = node.database.login(user).await.map_err(|error| {
            tracing::debug!(%error, "nobody can log in to pages");
            Refusal::NotNow
        })?;
        if let Some(password) = password {
            let throttle = &self.security.door.patience;
            tokio::time::sleep(throttle.wait(user, from)).await;
            let verifier = login.as_ref().and_then(|login| login.verifier.clone()).unwrap_or_else(|| NO_VERIFIER.into());
            let accepted = tokio::task::spawn_blocking(move || verifier::accepts(&verifier, &password)).await.unwrap_or(false);
            if !accepted {
                throttle.failed(user, from);
                return Err(Refusal::Wrong);
            }
            throttle.succeeded(user, from);
        }
        match login {
            Some(login) if login.may_monitor() => Ok(()),
            Some(_) => Err(Refusal::NotAllowed),
            None => Err(Refusal::Wrong),
        }
    }
}
