//! In whose name a session acts: `SET SESSION AUTHORIZATION`, `SET ROLE`.
//!
//! It is one of the session's settings, so that savepoints and rollbacks take it back with the others.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Settings;
use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::{Members, check::refused};

/// A role by OID and name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// OID.
    pub id: Oid,
    /// Name, as it was when the role was taken on.
    pub name: Arc<str>,
}

/// In whose name a session acts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    /// The role that has logged in.
    login: Role,
    /// SET SESSION AUTHORIZATION
    session: Role,
    /// SET ROLE
    role: Option<Role>,
    /// What RESET ROLE goes back to: `ALTER ROLE … SET role`.
    first: Option<Role>,
    /// What it is after the transaction: SET LOCAL.
    after: Option<Box<Identity>>,
}

impl Identity {
    /// The identity of a session that begins.
    pub(crate) fn new(id: Oid, name: &str) -> Self {
        let role = Role { id, name: name.into() };
        Identity { login: role.clone(), session: role, role: None, first: None, after: None }
    }

    /// `current_user`
    pub(crate) fn current(&self) -> &Role {
        self.role.as_ref().unwrap_or(&self.session)
    }

    /// `session_user`
    pub(crate) fn session(&self) -> &Role {
        &self.session
    }

    /// The same session with another `current_user`.
    pub(crate) fn with_role(&self, id: Oid, name: &str) -> Identity {
        Identity { role: Some(Role { id, name: name.into() }), ..self.clone() }
    }

    /// Whether it ends with the transaction.
    pub(crate) fn is_local(&self) -> bool {
        self.after.is_some()
    }
}

/// An [`Identity`] outside of transactions, by OIDs and names.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct ExportedIdentity {
    login: (Oid, String),
    session: (Oid, String),
    role: Option<(Oid, String)>,
    first: Option<(Oid, String)>,
}

impl Identity {
    pub(super) fn export(&self) -> ExportedIdentity {
        let pair = |role: &Role| (role.id, role.name.to_string());
        let (role, first) = (self.role.as_ref().map(pair), self.first.as_ref().map(pair));
        ExportedIdentity { login: pair(&self.login), session: pair(&self.session), role, first }
    }
}

impl From<ExportedIdentity> for Identity {
    fn from(ExportedIdentity { login, session, role, first }: ExportedIdentity) -> Identity {
        let of = |(id, name): (Oid, String)| Role { id, name: name.into() };
        Identity { login: of(login), session: of(session), role: role.map(of), first: first.map(of), after: None }
    }
}

impl Settings {
    /// In whose name the session acts.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Takes an identity on, and tells of it in the settings that show it.
    pub(crate) fn act_as(&mut self, identity: Identity, catalog: &CatalogSnapshot) {
        let superuser = catalog.role(identity.current().id).is_some_and(|role| role.superuser);
        self.force("is_superuser", if superuser { "on" } else { "off" });
        self.force("session_authorization", &identity.session.name.clone());
        self.force("role", &identity.role.as_ref().map_or_else(|| "none".into(), |role| role.name.clone()));
        self.identity = identity;
    }

    /// The role that a session begins with, if it is another than that of its login.
    ///
    /// # Errors
    /// As for SET ROLE.
    pub(crate) fn begin_as(&mut self, role: &str, catalog: &CatalogSnapshot, database: Oid) -> Result<()> {
        self.set_identity("role", Some(role), false, catalog, database)?;
        self.identity.first = self.identity.role.clone();
        Ok(())
    }

    /// SET ROLE and SET SESSION AUTHORIZATION (`None`: DEFAULT). `local`: for this transaction.
    ///
    /// # Errors
    /// `42501` if the session may not be that role, `22023` if there is none of the name.
    pub fn set_identity(&mut self, name: &str, value: Option<&str>, local: bool, catalog: &CatalogSnapshot, database: Oid) -> Result<()> {
        let members = Members { catalog, database };
        let role = |name: &str| match catalog.role_named(name) {
            Some(role) => Ok(Role { id: role.id, name: role.name.as_str().into() }),
            None => Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("role \"{name}\" does not exist"))),
        };
        let before = self.identity.after.clone().unwrap_or_else(|| Box::new(self.identity.clone()));
        let mut next = Identity { after: None, ..self.identity.clone() };
        if name == "role" {
            next.role = match value {
                None => next.first.clone(),
                Some("none") => None,
                Some(value) => {
                    let role = role(value)?;
                    if !members.can_set_role(next.session.id, role.id) {
                        return Err(refused(format!("permission denied to set role \"{value}\"")));
                    }
                    Some(role)
                }
            };
        } else {
            let session = value.map_or_else(|| Ok(next.login.clone()), role)?;
            if session.id != next.login.id && !members.is_superuser(next.login.id) {
                return Err(refused("permission denied to set session authorization"));
            }
            (next.session, next.role) = (session, None);
        }
        next.after = local.then_some(before);
        self.act_as(next, catalog);
        Ok(())
    }

    /// The transaction is over: what SET LOCAL took on is put off.
    pub(crate) fn end_local_identity(&mut self, catalog: &CatalogSnapshot) {
        if let Some(after) = self.identity.after.take() {
            self.act_as(*after, catalog);
        }
    }
}
