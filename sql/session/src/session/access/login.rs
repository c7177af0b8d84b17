//! What authentication has to know of a role before there is a session: what it logs in with, and which rules are about it.

use std::collections::BTreeSet;

use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::Members;
use crate::session::Database;

/// A role that may log in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Login {
    /// The SCRAM verifier of its password; `None`: it has none.
    pub verifier: Option<String>,
    /// `SUPERUSER`
    pub superuser: bool,
    /// Its own name, and the roles that it is a member of, directly or through others. Superusers count as members only where they are.
    pub roles: BTreeSet<String>,
}

impl Login {}

impl Database {
    /// What is known of a role; `None` if there is none of this name that may log in.
    pub async fn login(&self, user: &str) -> Result<Option<Login>> {
        Ok(self.login_in(&*self.catalog_for_login().await?, user))
    }

    /// The same from the newest catalog that this node has read, which may be out of date. Fails if it has read none since it started.
    pub fn last_known_login(&self, user: &str) -> Result<Option<Login>> {
        let snapshot = self.catalog.latest();
        if snapshot.stored.version == 0 {
            return Err(SqlError::new(SqlState::CANNOT_CONNECT_NOW, "this node has not read the catalog yet"));
        }
        Ok(self.login_in(&snapshot, user))
    }

    fn login_in(&self, snapshot: &CatalogSnapshot, user: &str) -> Option<Login> {
        let role = snapshot.role_named(user).filter(|role| role.login)?;
        // A password that has expired is none.
        let expired = role.valid_until.is_some_and(|until| until < crate::session::environment::clock_micros(self));
        let members = Members { catalog: snapshot, database: 0 };
        let roles = members.roles_of(role.id, false).into_iter().filter_map(|role| members.role(role)).map(|role| role.name.clone());
        Some(Login { verifier: role.verifier.clone().filter(|_| !expired), superuser: role.superuser, roles: roles.collect() })
    }
}
