//! `ALTER ROLE`, `DATABASE` and `SYSTEM … SET`: what sessions begin with.

use crate::catalog::descriptor::*;
use crate::catalog::store::Descriptor;
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{SettingOf, SettingValue};
use crate::rights::check::refused;
use crate::rights::settings::{self, StoredSetting};

impl DdlRun<'_> {
    pub(super) fn change_setting(&mut self, of: &SettingOf, name: Option<&str>, value: Option<&SettingValue>) -> Result<()> {
        // The session has checked the value and the right to this setting, and filled in `FROM CURRENT`.
        let value = match value {
            Some(SettingValue::Text(value)) => Some(value.clone()),
            Some(SettingValue::Current) => return Err(SqlError::internal("a setting from nowhere")),
            None => None,
        };
        let superuser = self.rights().is_superuser();
        let analyzer = self.analyzer;
        let change = |all: &mut Vec<StoredSetting>, database: Option<Oid>| match name {
            Some(name) => settings::change(all, database, name, value.clone()),
            None => all.retain(|setting| setting.database != database || (!superuser && analyzer.is_stored_by_superusers(&setting.name))),
        };
        match of {
            SettingOf::System | SettingOf::Role(None, None) => {
                if !superuser {
                    let what = if matches!(of, SettingOf::System) { "execute ALTER SYSTEM command" } else { "alter settings globally" };
                    return Err(refused(format!("must be superuser to {what}")));
                }
                let Some(root) = self.catalog().roles.get(&ROOT_ROLE_OID) else { return Err(SqlError::internal("root is gone")) };
                let mut root = root.as_ref().clone();
                let all = if matches!(of, SettingOf::System) { &mut root.settings_of_system } else { &mut root.settings_of_all };
                change(all, None);
                self.changes.put(Descriptor::Role(root));
            }
            SettingOf::Database(database) | SettingOf::Role(None, Some(database)) => {
                let database = self.database_of(database)?;
                self.must_own_database(&database)?;
                let mut database = database.as_ref().clone();
                change(&mut database.settings, None);
                self.changes.put(Descriptor::Database(database));
            }
            SettingOf::Role(Some(role), database) => {
                if crate::rights::predefined::is_reserved(role) {
                    return Err(SqlError::new(SqlState::RESERVED_NAME, format!("role name \"{role}\" is reserved"))
                        .detail("Cannot alter reserved roles."));
                }
                let mut role = self.find_role(role)?;
                if role.superuser && !superuser {
                    return Err(refused("must be superuser to alter superusers"));
                }
                let makes_roles = superuser || self.catalog().role(self.role).is_some_and(|role| role.create_role);
                if !makes_roles && role.id != self.role {
                    return Err(refused("permission denied"));
                }
                let database = database.as_ref().map(|database| self.database_of(database).map(|d| d.id)).transpose()?;
                change(&mut role.settings, database);
                self.changes.put(Descriptor::Role(role));
            }
        }
        Ok(())
    }

    fn database_of(&self, name: &str) -> Result<std::sync::Arc<DatabaseDescriptor>> {
        let found = self.catalog().database_named(name).cloned();
        found.ok_or_else(|| SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist")))
    }
}
