//! What GRANT, REVOKE and statements about roles do to the catalog, and what every schema change asks for.
//!
//! ```text
//!   authorize    may the role make this schema change?
//!   type_usage   may it use the types in what it has stored?
//!   grant        privileges on objects
//!   defaults     ALTER DEFAULT PRIVILEGES, and what new objects begin with
//!   roles        CREATE, ALTER, DROP ROLE; roles in roles
//!   owned        what a role owns and is granted: DROP ROLE, REASSIGN OWNED, DROP OWNED
//!   owner        ALTER … OWNER TO
//!   setting      ALTER ROLE, DATABASE, SYSTEM … SET
//!   policy dependents   row security; policies follow what they name
//!   password     SCRAM verifiers
//! ```

mod authorize;
mod defaults;
mod dependents;
mod grant;
mod owned;
mod owner;
mod password;
pub(super) mod policy;
mod roles;
mod setting;
mod type_usage;

pub use password::{SCRAM_ITERATIONS, md5_answer, scram_verifier};
pub use policy::{condition_of_policy, query_of_policy};

use super::DdlRun;
use crate::catalog::descriptor::*;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::RightsStatement;
use crate::rights::{PUBLIC, Rights};

impl DdlRun<'_> {
    pub(super) async fn change_rights(&mut self, statement: &RightsStatement) -> Result<()> {
        match statement {
            RightsStatement::Privileges(change, target) => self.change_privileges(change, target),
            RightsStatement::Roles(change) => self.change_members(change),
            RightsStatement::RolesWith(change, options) => self.change_membership_options(change, *options),
            RightsStatement::Defaults { roles, schemas, kind, change } => self.change_defaults(roles, schemas, *kind, change).await,
            RightsStatement::Setting { of, name, value } => self.change_setting(of, name.as_deref(), value.as_ref()),
            RightsStatement::DatabaseLimit { name, limit } => self.limit_database(name, *limit),
            RightsStatement::DatabaseTemplate { name, is_template, is_update } => self.mark_template(name, *is_template, *is_update),
            RightsStatement::Reassign { from, to } => self.reassign_owned(from, to),
            RightsStatement::DropOwned { roles, cascade } => self.drop_owned(roles, *cascade).await,
            RightsStatement::CreatePolicy(definition) => self.create_policy(definition).await,
            RightsStatement::AlterPolicy(definition) => self.alter_policy(definition),
            RightsStatement::RenamePolicy { name, table, to } => self.rename_policy(name, table, to),
            RightsStatement::DropPolicy { if_exists, name, table } => self.drop_policy(*if_exists, name, table),
        }
    }

    /// What the role may do, as the catalog is now.
    pub(super) fn rights(&self) -> Rights<'_> {
        Rights::new(self.changes.snapshot(), self.database, self.role)
    }

    /// A role's OID by name.
    pub(super) fn role_oid(&self, name: &str) -> Result<Oid> {
        match name {
            "current_user" | "current_role" => Ok(self.role),
            "session_user" => Ok(self.session_role),
            _ => self.find_role(name).map(|r| r.id),
        }
    }

    fn role_oids(&self, names: &[String]) -> Result<Vec<Oid>> {
        names.iter().map(|name| self.role_oid(name)).collect()
    }

    /// The same where PUBLIC may be one.
    fn grantee_oids(&self, names: &[String]) -> Result<Vec<Oid>> {
        names.iter().map(|name| if name == "public" { Ok(PUBLIC) } else { self.role_oid(name) }).collect()
    }

    pub(super) fn find_role(&self, name: &str) -> Result<RoleDescriptor> {
        let oid = match name {
            "current_user" | "current_role" => Some(self.role),
            "session_user" => Some(self.session_role),
            _ => None,
        };
        let found = oid.map_or_else(|| self.catalog().role_named(name), |oid| self.catalog().role(oid));
        found
            .map(|r| r.as_ref().clone())
            .ok_or_else(|| SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist")))
    }

    fn role_name(&self, oid: Oid) -> String {
        self.catalog().role(oid).map(|role| role.name.clone()).unwrap_or_default()
    }
}
