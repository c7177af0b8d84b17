//! Connects the web console to the node's flags, status and authentication.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;

use super::ServeOptions;
use super::pages::Administrators;
use crate::auth::Credential;
use crate::console::{APPLICATION, Authenticator, Config, Console};
use crate::http::login::{Claim, Refusal};
use crate::http::port::Caller;

pub(super) fn open(options: &ServeOptions, administrators: Arc<Administrators>) -> Arc<Console> {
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
        own_addresses,
    })
}

impl Authenticator for Administrators {
    fn authenticate<'a>(&'a self, claim: &'a Claim, caller: &'a Caller) -> BoxFuture<'a, Result<Credential, Refusal>> {
        async move {
            let outcome = self.log_in(claim, caller).await;
            if let Err(refusal) = outcome {
                self.audit_refusal(refusal, claim, caller, APPLICATION, "console login failed").await;
            }
            outcome
        }
        .boxed()
    }
}
