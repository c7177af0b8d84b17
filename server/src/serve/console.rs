//! Connects the web console to the node's flags, status and authentication.

use std::net::IpAddr;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use meridian_sql::error::{SqlError, SqlState};

use super::ServeOptions;
use super::pages::Administrators;
use crate::audit::Attempt;
use crate::console::{APPLICATION, Authenticator, Config, Console};
use crate::http::login::{Claim, Refusal};

/// `listen_ip`: where the HTTP port listens.
pub(super) fn open(options: &ServeOptions, administrators: Arc<Administrators>, listen_ip: IpAddr) -> Arc<Console> {
    let mut own_addresses = vec![options.node.http.clone(), options.node.clients.listen.clone()];
    if let Some(member) = &options.member {
        own_addresses.push(member.cluster.rpc_listen.clone());
        own_addresses.extend(member.cluster.advertise.clone());
    }
    let security = administrators.security.clone();
    Console::new(Config {
        status: administrators.status.clone(),
        authenticator: administrators,
        insecure: security.keys.is_none(),
        policy: security.door,
        audit: security.audit,
        listen_ip,
        own_addresses,
    })
}

impl Authenticator for Administrators {
    fn authenticate(&self, claim: Claim, from: IpAddr) -> BoxFuture<'_, Result<(), Refusal>> {
        async move {
            let (user, password) = match claim {
                Claim::Certificate { user } => (user, None),
                Claim::Password { user, password } => (user, Some(password)),
            };
            let outcome = self.look_at(&user, password, from).await;
            if let (Err(Refusal::Wrong), Some(audit)) = (outcome, &self.security.audit) {
                let attempt = Attempt { user, database: String::new(), address: from.to_string(), application: APPLICATION.into() };
                let error = SqlError::new(SqlState::INVALID_AUTHORIZATION, "console login failed");
                audit.login(&attempt, Err(&error)).await;
            }
            // The console admits roles that are no administrators.
            if outcome == Err(Refusal::NotAllowed) { Ok(()) } else { outcome }
        }
        .boxed()
    }
}
