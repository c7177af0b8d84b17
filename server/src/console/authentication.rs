//! Decides whether a login request opens a console session, and records with which kind of credential.

use std::net::IpAddr;

use futures::future::BoxFuture;
use meridian_sql::session::Database;

use super::Config;
use super::logins::{Credential, Viewer, read_role};
use crate::auth::{is_monitor, jwt};
use crate::http::login::{Claim, Refusal};
use crate::http::port::Caller;

/// The longest role name, as in PostgreSQL.
const ROLE_NAME_BYTES_MAX: usize = 63;

/// Checks credentials as the HTTP port's `Judge` does, but also accepts ordinary roles. Audits failures.
pub(crate) trait Authenticator: Send + Sync + 'static {
    fn authenticate(&self, claim: Claim, from: IpAddr) -> BoxFuture<'_, Result<(), Refusal>>;
}

/// The viewer that `claim` proves.
pub(super) async fn authenticate(config: &Config, database: &Database, caller: &Caller, claim: Claim) -> Result<Viewer, Refusal> {
    let (Claim::Certificate { user } | Claim::Password { user, .. }) = &claim;
    if user.len() > ROLE_NAME_BYTES_MAX {
        return Err(Refusal::Wrong);
    }
    // The role is read before the credential is checked. If its password changes in between, or has changed while this node was cut off, the
    // session holds the old verifier and ends at the next check of its role.
    let known = read_role(database, user).await.or_else(|| database.last_known_login(user).ok());
    let is_trusted = |password: &str| config.insecure && (password.is_empty() || !config.policy.asks());
    if !matches!(&claim, Claim::Password { password, .. } if is_trusted(password)) {
        config.authenticator.authenticate(claim.clone(), caller.from.ip()).await?;
    }
    let role = known.map(|role| role.ok_or(Refusal::Wrong)).transpose()?;
    let credential = match &claim {
        Claim::Password { password, .. } if is_trusted(password) => Credential::None,
        _ if role.is_none() => return Err(Refusal::NotNow),
        Claim::Password { password, .. } if config.policy.has_tokens() && jwt::is_token(password) => Credential::Token,
        Claim::Password { .. } => Credential::Password,
        Claim::Certificate { .. } => Credential::Certificate,
    };
    Ok(Viewer { user: user.clone(), credential, certificate: caller.certificate.clone(), role, is_monitor: is_monitor(database, user) })
}
