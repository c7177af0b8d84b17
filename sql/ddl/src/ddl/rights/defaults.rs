//! ALTER DEFAULT PRIVILEGES, and what new objects begin with.

use super::grant::{privileges, word_of};
use crate::catalog::descriptor::*;
use crate::catalog::predefined::DATABASE_OWNER;
use crate::catalog::store::Descriptor;
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::PrivilegeChange;
use crate::rights::acl::{self, invalid_grant};
use crate::rights::check::refused;
use crate::rights::{Change, DefaultGrants, Grants, ObjectKind};
use crate::types::release::Release;

impl DdlRun<'_> {
    /// What a new object of the current role begins with. `schema`: where it is, 0 for a schema itself.
    pub(in crate::ddl) fn initial_grants(&self, kind: ObjectKind, schema: Oid) -> Grants {
        let database = self.catalog().databases.get(&self.database);
        let said = database.and_then(|database| acl::for_new(&database.default_grants, kind, self.role, schema));
        said.map_or(Grants::Standard, Grants::Listed)
    }

    pub(super) async fn change_defaults(
        &mut self,
        roles: &[String],
        schemas: &[String],
        kind: ObjectKind,
        change: &PrivilegeChange,
    ) -> Result<()> {
        let grantees = self.grantee_oids(&change.roles)?;
        if change.privileges.iter().any(|(_, columns)| !columns.is_empty()) {
            return Err(invalid_grant("default privileges cannot be set for columns"));
        }
        let all = self.all_privileges(kind, change);
        let asked = privileges(&change.privileges, all, word_of(kind))?.unwrap_or(all);
        let owners = if roles.is_empty() { vec![self.role] } else { self.role_oids(roles)? };
        owners.iter().try_for_each(|owner| self.may_change_defaults_of(*owner))?;
        if kind == ObjectKind::Schema && !schemas.is_empty() {
            return Err(invalid_grant("cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS"));
        }
        let named = schemas.iter().map(|name| self.schema_oid(name).map(Some)).collect::<Result<Vec<_>>>()?;
        let places = if named.is_empty() { vec![None] } else { named };
        for owner in owners {
            for schema in &places {
                let (grant, option, cascade) = (change.grant, change.option, change.cascade);
                let change = Change { grant, option, cascade, grantees: &grantees, privileges: asked, grantor: owner, owner };
                self.change_default(*schema, kind, &change).await?;
            }
        }
        Ok(())
    }

    /// Release 18 asks for the privileges of the role. At 15 a member may be NOINHERIT, but no membership on the way may say INHERIT FALSE.
    fn may_change_defaults_of(&self, owner: Oid) -> Result<()> {
        let members = self.rights().members;
        if members.has_privileges_of(self.role, owner) {
            return Ok(());
        }
        if Release::is_18() {
            return Err(refused("permission denied to change default privileges"));
        }
        let (mut reached, mut at) = (vec![self.role], 0);
        while let Some(member) = reached.get(at).and_then(|id| members.role(*id)) {
            at += 1;
            for role in member.memberships.iter().map(|membership| membership.role) {
                if member.membership_options.get(&role).is_none_or(|options| options.inherit != Some(false)) && !reached.contains(&role) {
                    reached.push(role);
                }
            }
        }
        let is_member = reached.contains(&owner) || owner == DATABASE_OWNER && members.can_set_role(self.role, owner);
        if is_member { Ok(()) } else { Err(refused(format!("must be member of role \"{}\"", self.role_name(owner)))) }
    }

    async fn change_default(&mut self, schema: Option<Oid>, kind: ObjectKind, change: &Change<'_>) -> Result<()> {
        let id = self.store.allocate_oid().await?;
        let mut database = self.current_database()?;
        let role = change.owner;
        // What holds everywhere stands for PostgreSQL's default; what holds in a schema is added to that.
        let unsaid = if schema.is_none() { acl::standard(kind, role) } else { vec![] };
        let defaults = &mut database.default_grants;
        let known = defaults.iter().position(|d| (d.role, d.schema, d.kind) == (role, schema, kind));
        let before = known.map_or_else(|| unsaid.clone(), |at| defaults[at].items.clone());
        let items = change.apply(&before, &self.rights().members)?;
        match known {
            Some(at) if acl::same(&items, &unsaid) => drop(defaults.remove(at)),
            Some(at) => defaults[at].items = items,
            None if acl::same(&items, &unsaid) => return Ok(()),
            None => defaults.push(DefaultGrants { id, role, schema, kind, items }),
        }
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    /// A schema goes, and what was said of new objects in it.
    pub(in crate::ddl) fn forget_defaults_in(&mut self, schema: Oid) -> Result<()> {
        let mut database = self.current_database()?;
        if database.default_grants.iter().any(|d| d.schema == Some(schema)) {
            database.default_grants.retain(|d| d.schema != Some(schema));
            self.changes.put(Descriptor::Database(database));
        }
        Ok(())
    }

    /// ALTER DATABASE … CONNECTION LIMIT.
    pub(super) fn limit_database(&mut self, name: &str, limit: i32) -> Result<()> {
        let Some(database) = self.catalog().database_named(name).cloned() else {
            return Err(SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist")));
        };
        self.must_own_database(&database)?;
        let mut database = database.as_ref().clone();
        database.connection_limit = Some(limit).filter(|limit| *limit >= 0);
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }
}
