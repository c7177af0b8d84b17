//! The login rules on the HTTP port.
//!
//! A request there names no database. So it is admitted if the rules admit its role, address and credential to any database.

use std::collections::BTreeSet;

use meridian_replication::transport::certificate::Certificate;
use meridian_sql::session::Database;

use super::rules::LoginAttempt;
use super::{LoginPolicy, RequiredAuth};
use crate::http::port::Caller;

/// What a client of the HTTP port has logged in with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Credential {
    /// An insecure node accepted the name alone.
    None,
    Certificate,
    Password,
    Token,
}

impl Credential {
    /// The name of the method in the audit log.
    pub fn method(self) -> &'static str {
        match self {
            Credential::None => "trust",
            Credential::Certificate => "cert",
            Credential::Password => "password",
            Credential::Token => "jwt",
        }
    }

    /// Whether this meets a login rule. The rule's own check has seen the certificate.
    pub fn satisfies(self, required: RequiredAuth) -> bool {
        match required {
            RequiredAuth::Trust | RequiredAuth::Certificate => true,
            RequiredAuth::Password | RequiredAuth::Md5 => self == Credential::Password,
            RequiredAuth::Token => self == Credential::Token,
        }
    }
}

impl LoginPolicy {
    /// The methods by which `user`, who is a member of `roles`, may log in from the caller's address. Empty if no database admits it.
    pub(crate) fn http_methods(
        &self,
        database: &Database,
        user: &str,
        roles: &BTreeSet<String>,
        caller: &Caller,
        certificate: Option<&Certificate>,
    ) -> Vec<RequiredAuth> {
        let (catalog, certificate) = (database.catalog.latest(), certificate.cloned().map(Ok));
        let method = |database: &str| {
            let attempt = LoginAttempt { user, database, from: caller.from.ip(), to: caller.to, encrypted: caller.encrypted, roles };
            self.required_auth(&attempt, certificate.as_ref()).ok()
        };
        if !self.has_rules() {
            return method("").into_iter().chain(self.has_tokens().then_some(RequiredAuth::Token)).collect();
        }
        // No client can connect to `template0`, so no rule needs to reject it.
        catalog.databases.values().map(|database| database.name.as_str()).filter(|name| *name != "template0").filter_map(method).collect()
    }
}
