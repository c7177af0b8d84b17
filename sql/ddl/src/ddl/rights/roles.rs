//! CREATE, ALTER, DROP and RENAME of roles; roles in roles.

use crate::catalog::descriptor::*;
use crate::catalog::options::MembershipOptions;
use crate::catalog::store::Descriptor;
use crate::ddl::{Constant, DdlRun};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{RoleGrant, RoleGrantOptions, RoleOption};
use crate::functions::quote_literal;
use crate::rights::acl::invalid_grant;
use crate::rights::check::refused;
use crate::rights::{Membership, predefined};
use crate::types::release::Release;
use crate::types::{DataType, NO_TYPMOD};

use super::password::stored_password;

/// Microseconds between the Unix epoch and PostgreSQL's.
const EPOCH_MICROS: i64 = 946_684_800_000_000;

fn reserved(name: &str) -> SqlError {
    SqlError::new(SqlState::RESERVED_NAME, format!("role name \"{name}\" is reserved"))
}

/// PostgreSQL keeps names that begin so for itself.
fn must_be_free(name: &str) -> Result<()> {
    if predefined::is_reserved(name) {
        return Err(reserved(name).detail("Role names starting with \"pg_\" are reserved."));
    }
    if name == "public" {
        return Err(reserved(name));
    }
    Ok(())
}

impl DdlRun<'_> {
    fn is_superuser(&self) -> bool {
        self.rights().is_superuser()
    }

    /// CREATEROLE
    fn makes_roles(&self) -> bool {
        self.is_superuser() || self.catalog().role(self.role).is_some_and(|role| role.create_role)
    }

    fn superusers_only(&self, to: &str) -> Result<()> {
        if self.is_superuser() { Ok(()) } else { Err(refused(format!("must be superuser to {to}"))) }
    }

    pub(in crate::ddl) async fn create_role(&mut self, user: bool, name: &str, options: &[RoleOption]) -> Result<()> {
        let on = |which: fn(&RoleOption) -> bool| options.iter().any(which);
        if on(|o| matches!(o, RoleOption::Superuser(true))) {
            self.superusers_only("create superusers")?;
        } else if on(|o| matches!(o, RoleOption::Replication(true))) {
            self.superusers_only("create replication users")?;
        } else if on(|o| matches!(o, RoleOption::BypassRls(true))) {
            self.superusers_only("create bypassrls users")?;
        } else if !self.makes_roles() {
            return Err(refused("permission denied to create role"));
        }
        must_be_free(name)?;
        if self.catalog().role_named(name).is_some() {
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, format!("role \"{name}\" already exists")));
        }
        let mut role = RoleDescriptor {
            id: self.store.allocate_oid().await?,
            name: name.to_owned(),
            superuser: false,
            create_db: false,
            create_role: false,
            login: user,
            verifier: None,
            connection_limit: -1,
            ..RoleDescriptor::default()
        };
        self.apply_role_options(&mut role, options)?;
        self.changes.put(Descriptor::Role(role));
        let new = [name.to_owned()];
        for option in options {
            match option {
                RoleOption::MemberOf(roles) => self.add_members(roles, &new, None, false)?,
                RoleOption::Members(members) => self.add_members(&new, members, None, false)?,
                RoleOption::Admins(members) => self.add_members(&new, members, None, true)?,
                _ => {}
            }
        }
        Ok(())
    }

    pub(in crate::ddl) fn alter_role(&mut self, name: &str, options: &[RoleOption]) -> Result<()> {
        if predefined::is_reserved(name) {
            return Err(reserved(name).detail("Cannot alter reserved roles."));
        }
        let mut role = self.find_role(name)?;
        let says = |which: fn(&RoleOption) -> bool| options.iter().any(which);
        if role.superuser || says(|o| matches!(o, RoleOption::Superuser(_))) {
            self.superusers_only("alter superuser roles or change superuser attribute")?;
        } else if role.replication || says(|o| matches!(o, RoleOption::Replication(_))) {
            self.superusers_only("alter replication roles or change replication attribute")?;
        } else if says(|o| matches!(o, RoleOption::BypassRls(_))) {
            self.superusers_only("change bypassrls attribute")?;
        } else if !self.makes_roles() {
            // Everybody may change his own password, and nothing else.
            let own_password = role.id == self.role && matches!(options, [RoleOption::Password(_)]);
            if !own_password {
                return Err(refused("permission denied"));
            }
        }
        let rules = |role: &RoleDescriptor| role.superuser && role.login;
        let ruled = rules(&role);
        self.apply_role_options(&mut role, options)?;
        if ruled && !rules(&role) && !self.catalog().roles.values().any(|other| other.id != role.id && rules(other)) {
            return Err(refused("the last superuser who can log in must remain one"));
        }
        let group = [role.name.clone()];
        self.changes.put(Descriptor::Role(role));
        for option in options {
            if let RoleOption::Members(members) = option {
                self.add_members(&group, members, None, false)?;
            }
        }
        Ok(())
    }

    fn apply_role_options(&mut self, role: &mut RoleDescriptor, options: &[RoleOption]) -> Result<()> {
        for option in options {
            match option {
                RoleOption::Superuser(on) => role.superuser = *on,
                RoleOption::CreateDb(on) => role.create_db = *on,
                RoleOption::CreateRole(on) => role.create_role = *on,
                RoleOption::Login(on) => role.login = *on,
                RoleOption::ConnectionLimit(limit) => role.connection_limit = *limit,
                RoleOption::Inherit(on) => {
                    // At release 18 the attribute is only the default for later grants.
                    if Release::is_18() && role.no_inherit == *on {
                        role.fix_inheritance();
                    }
                    role.no_inherit = !on;
                }
                RoleOption::Replication(on) => role.replication = *on,
                RoleOption::BypassRls(on) => role.bypass_rls = *on,
                RoleOption::ValidUntil(text) => role.valid_until = Some(self.moment(text)?),
                RoleOption::Password(None) => role.verifier = None,
                RoleOption::Password(Some(password)) => {
                    role.verifier = stored_password(password, &role.name, self.stores_md5()?);
                    if role.verifier.is_none() {
                        self.notice(SqlState::SUCCESS, "empty string is not a valid password, clearing password".into());
                    }
                }
                RoleOption::SystemId => self.notice(SqlState::SUCCESS, "SYSID can no longer be specified".into()),
                RoleOption::MemberOf(_) | RoleOption::Members(_) | RoleOption::Admins(_) => {}
            }
        }
        Ok(())
    }

    /// Whether the session asks for passwords to be stored as PostgreSQL did before SCRAM.
    fn stores_md5(&self) -> Result<bool> {
        let expr = crate::front::parse_expression("current_setting('password_encryption')")?.1;
        let value = self.analyzer.constant(self.catalog(), &expr, DataType::TEXT, NO_TYPMOD)?;
        Ok(matches!(value, Constant::Value(Some(method)) if method == "md5"))
    }

    /// A time as SQL reads it, in microseconds since 2000-01-01 UTC.
    fn moment(&self, text: &str) -> Result<i64> {
        let sql = format!("extract(epoch FROM {}::timestamptz) * 1000000", quote_literal(text));
        let expr = crate::front::parse_expression(&sql)?.1;
        let value = match self.analyzer.constant(self.catalog(), &expr, DataType::NUMERIC, NO_TYPMOD)? {
            Constant::Value(Some(value)) => value,
            _ => return Err(SqlError::internal("a time that is none")),
        };
        match value.as_str() {
            "Infinity" => Ok(i64::MAX),
            "-Infinity" => Ok(i64::MIN),
            micros => {
                let whole = micros.split('.').next().and_then(|whole| whole.parse::<i64>().ok());
                whole.map(|micros| micros - EPOCH_MICROS).ok_or_else(|| SqlError::internal("a time that is no number"))
            }
        }
    }

    pub(in crate::ddl) fn rename_role(&mut self, name: &str, to: &str) -> Result<()> {
        let mut role = self.find_role(name)?;
        if role.id == self.session_role {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "session user cannot be renamed"));
        }
        if role.id == self.role {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "current user cannot be renamed"));
        }
        must_be_free(&role.name)?;
        must_be_free(to)?;
        if self.catalog().role_named(to).is_some() {
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, format!("role \"{to}\" already exists")));
        }
        if role.superuser {
            self.superusers_only("rename superusers")?;
        } else if !self.makes_roles() {
            return Err(refused("permission denied to rename role"));
        }
        to.clone_into(&mut role.name);
        // The old name is part of such a hash.
        if role.verifier.as_ref().is_some_and(|verifier| verifier.starts_with("md5")) {
            role.verifier = None;
            self.notice(SqlState::SUCCESS, "MD5 password cleared because of role rename".into());
        }
        self.changes.put(Descriptor::Role(role));
        Ok(())
    }

    pub(in crate::ddl) fn drop_roles(&mut self, if_exists: bool, names: &[String]) -> Result<()> {
        if !self.makes_roles() {
            return Err(refused("permission denied to drop role"));
        }
        for name in names {
            if matches!(name.as_str(), "public" | "current_user" | "current_role" | "session_user") {
                return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "cannot use special role specifier in DROP ROLE"));
            }
            let Some(role) = self.catalog().role_named(name).cloned() else {
                let message = format!("role \"{name}\" does not exist");
                if if_exists {
                    self.notice(SqlState::UNDEFINED_OBJECT, format!("{message}, skipping"));
                    continue;
                }
                return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
            };
            if role.id == self.role {
                return Err(SqlError::new(SqlState::OBJECT_IN_USE, "current user cannot be dropped"));
            }
            if role.id == self.session_role {
                return Err(SqlError::new(SqlState::OBJECT_IN_USE, "session user cannot be dropped"));
            }
            if role.superuser {
                self.superusers_only("drop superusers")?;
            }
            if role.id == ROOT_ROLE_OID || predefined::role(role.id).is_some() {
                let message = format!("cannot drop role {name} because it is required by the database system");
                return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message));
            }
            let depending = self.depending_on(role.id);
            if !depending.is_empty() {
                let message = format!("role \"{name}\" cannot be dropped because some objects depend on it");
                return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).detail(depending.join("\n")));
            }
            self.forget_members(role.id);
            self.changes.drop_role(role.id);
        }
        Ok(())
    }

    /// Ends all memberships in a role that is dropped.
    fn forget_members(&mut self, gone: Oid) {
        let is_member = |role: &RoleDescriptor| role.memberships.iter().any(|m| m.role == gone);
        let members: Vec<RoleDescriptor> = self.catalog().roles.values().filter(|r| is_member(r)).map(|r| r.as_ref().clone()).collect();
        for mut member in members {
            member.memberships.retain(|m| m.role != gone);
            member.membership_options.remove(&gone);
            self.changes.put(Descriptor::Role(member));
        }
    }

    /// GRANT and REVOKE of roles.
    pub(super) fn change_members(&mut self, change: &RoleGrant) -> Result<()> {
        if change.grant {
            return self.add_members(&change.roles, &change.members, change.grantor.as_deref(), change.admin);
        }
        for name in &change.roles {
            let role = self.find_role(name)?;
            self.may_change_members(&role, self.role)?;
            for member_name in &change.members {
                let mut member = self.find_role(member_name)?;
                let Some(at) = member.memberships.iter().position(|m| m.role == role.id) else {
                    let message = format!("role \"{}\" is not a member of role \"{}\"", member.name, role.name);
                    self.notices.push(("WARNING", SqlError::new(SqlState::WARNING, message)));
                    continue;
                };
                if change.admin {
                    member.memberships[at].admin = false;
                } else {
                    member.memberships.remove(at);
                    member.membership_options.remove(&role.id);
                }
                self.changes.put(Descriptor::Role(member));
            }
        }
        Ok(())
    }

    /// GRANT … WITH options, and REVOKE … OPTION FOR.
    pub(super) fn change_membership_options(&mut self, change: &RoleGrant, options: RoleGrantOptions) -> Result<()> {
        let notices = self.notices.len();
        if change.grant {
            self.add_members(&change.roles, &change.members, change.grantor.as_deref(), change.admin)?;
            // Changing the options of an existing membership is not worth a notice.
            self.notices.truncate(notices);
        }
        for name in &change.roles {
            let role = self.find_role(name)?;
            self.may_change_members(&role, self.role)?;
            for member in &change.members {
                let mut member = self.find_role(member)?;
                let Some(membership) = member.memberships.iter_mut().find(|m| m.role == role.id) else {
                    let message = format!("role \"{}\" is not a member of role \"{}\"", member.name, role.name);
                    self.notices.push(("WARNING", SqlError::new(SqlState::WARNING, message)));
                    continue;
                };
                membership.admin = options.admin.unwrap_or(membership.admin);
                let stored = member.membership_options.entry(role.id).or_default();
                stored.inherit = options.inherit.or(stored.inherit);
                stored.no_set = options.set.map_or(stored.no_set, |set| !set);
                member.membership_options.retain(|_, options| *options != MembershipOptions::default());
                self.changes.put(Descriptor::Role(member));
            }
        }
        Ok(())
    }

    fn may_change_members(&self, role: &RoleDescriptor, grantor: Oid) -> Result<()> {
        if role.superuser {
            return self.superusers_only("alter superusers");
        }
        if self.makes_roles() || self.rights().members.is_admin_of(grantor, role.id) {
            return Ok(());
        }
        Err(refused(format!("must have admin option on role \"{}\"", role.name)))
    }

    fn add_members(&mut self, roles: &[String], members: &[String], grantor: Option<&str>, admin: bool) -> Result<()> {
        let grantor = grantor.map(|grantor| self.role_oid(grantor)).transpose()?.unwrap_or(self.role);
        for name in roles {
            let role = self.find_role(name)?;
            self.may_change_members(&role, grantor)?;
            if role.id == predefined::DATABASE_OWNER {
                return Err(SqlError::new(SqlState::INTERNAL_ERROR, format!("role \"{name}\" cannot have explicit members")));
            }
            if grantor != self.role {
                self.superusers_only("set grantor")?;
            }
            for member_name in members {
                self.add_member(&role, member_name, grantor, admin)?;
            }
        }
        Ok(())
    }

    fn add_member(&mut self, role: &RoleDescriptor, member: &str, grantor: Oid, admin: bool) -> Result<()> {
        if member == "public" {
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, "role \"public\" does not exist"));
        }
        let mut member = self.find_role(member)?;
        if member.id == predefined::DATABASE_OWNER {
            return Err(SqlError::new(SqlState::INTERNAL_ERROR, format!("role \"{}\" cannot be a member of any role", member.name)));
        }
        if self.rights().members.is_named_member_of(role.id, member.id) {
            return Err(invalid_grant(format!("role \"{}\" is a member of role \"{}\"", role.name, member.name)));
        }
        match member.memberships.iter_mut().find(|m| m.role == role.id) {
            Some(known) if !admin || known.admin => {
                let message = format!("role \"{}\" is already a member of role \"{}\"", member.name, role.name);
                self.notice(SqlState::SUCCESS, message);
                return Ok(());
            }
            Some(known) => (known.admin, known.grantor) = (true, grantor),
            None => member.memberships.push(Membership { role: role.id, grantor, admin }),
        }
        self.changes.put(Descriptor::Role(member));
        Ok(())
    }
}
