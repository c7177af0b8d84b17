//! Decides whether a login request opens a console session, and records with which kind of credential.

use futures::future::BoxFuture;
use meridian_sql::session::Database;

use super::Config;
use super::logins::{Viewer, read_role};
use crate::auth::{Credential, is_monitor};
use crate::http::login::{Claim, Refusal};
use crate::http::port::Caller;

/// The longest role name, as in PostgreSQL.
const ROLE_NAME_BYTES_MAX: usize = 63;

/// Checks credentials as the HTTP port's `Judge` does, but also accepts ordinary roles. Audits failures.
pub(crate) trait Authenticator: Send + Sync + 'static {
    fn authenticate<'a>(&'a self, claim: &'a Claim, caller: &'a Caller) -> BoxFuture<'a, Result<Credential, Refusal>>;
}

/// The viewer that `claim` proves.
pub(super) async fn authenticate(config: &Config, database: &Database, caller: &Caller, claim: Claim) -> Result<Viewer, Refusal> {
    let user = claim.user();
    if user.len() > ROLE_NAME_BYTES_MAX {
        return Err(Refusal::Wrong);
    }
    // The role is read before the credential is checked. If its password changes in between, or has changed while this node was cut off, the
    // session holds the old verifier and ends at the next check of its role.
    let known = read_role(database, user).await.or_else(|| database.last_known_login(user).ok());
    let credential = if config.policy.asks() { config.authenticator.authenticate(&claim, caller).await? } else { Credential::None };
    let role = known.map(|role| role.ok_or(Refusal::Wrong)).transpose()?;
    if role.is_none() && config.policy.asks() {
        return Err(Refusal::NotNow);
    }
    Ok(Viewer { user: user.to_owned(), credential, certificate: caller.certificate.clone(), role, is_monitor: is_monitor(database, user) })
}
