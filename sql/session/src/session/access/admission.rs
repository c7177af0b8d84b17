//! Whether a role that has shown who it is may have a session in a database, and what the session begins with.

use meridian_txn::api::TxnOptions;

use crate::catalog::descriptor::{DatabaseDescriptor, RoleDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::{Grants, Privileges, Rights, settings};
use crate::session::Database;
use crate::session::api::SessionStart;
use crate::session::settings::{Identity, Settings};

/// Finds role and database of a new session.
///
/// # Errors
/// `3D000`, `28000`: there is no such one, or no login as it; `42501`, `55000`: the database is closed to it.
pub(crate) fn admitted<'c>(catalog: &'c CatalogSnapshot, start: &SessionStart) -> Result<(&'c RoleDescriptor, &'c DatabaseDescriptor)> {
    let Some(database) = catalog.database_named(&start.database) else {
        return Err(SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{}\" does not exist", start.database)));
    };
    let refused = |message: String| Err(SqlError::new(SqlState::INVALID_AUTHORIZATION, message));
    let Some(role) = catalog.role_named(&start.user) else {
        return refused(format!("role \"{}\" does not exist", start.user));
    };
    if !role.login {
        return refused(format!("role \"{}\" is not permitted to log in", start.user));
    }
    if database.id == crate::catalog::templates::TEMPLATE0_OID {
        return Err(SqlError::new(SqlState::of("55000"), format!("database \"{}\" is not currently accepting connections", database.name)));
    }
    if Rights::new(catalog, database.id, role.id).on_database(database, Privileges::CONNECT).is_empty() {
        let message = format!("permission denied for database \"{}\"", database.name);
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message).detail("User does not have CONNECT privilege."));
    }
    Ok((role.as_ref(), database.as_ref()))
}

/// The settings of a new session: those that are stored for it, and what its client asks for.
pub(crate) fn settings_of(
    catalog: &CatalogSnapshot,
    role: &RoleDescriptor,
    database: &DatabaseDescriptor,
    start: &SessionStart,
) -> Result<Settings> {
    let is_role = |(name, _): &(String, String)| name.eq_ignore_ascii_case("role");
    let (stored_role, stored): (Vec<_>, Vec<_>) = settings::at_login(catalog, role.id, database.id).into_iter().partition(is_role);
    let is_setting = |(name, _): &&(String, String)| name != meridian_sql_logical_replication::REPLICATION_PARAMETER;
    let (asked_role, asked): (Vec<_>, Vec<_>) = start.parameters.iter().filter(is_setting).cloned().partition(is_role);
    asked.iter().try_for_each(|(name, _)| crate::session::settings::check_set(name, role.superuser))?;
    let mut settings = Settings::at_start(&stored, &asked)?;
    let stored_sources =
        settings::with_sources(catalog, role.id, database.id).into_iter().map(|(stored, source)| (stored.name.as_str(), source));
    settings.note_sources(stored_sources.chain(asked.iter().map(|(name, _)| (name.as_str(), "client"))));
    settings.act_as(Identity::new(role.id, &role.name), catalog);
    if let Some((_, acting)) = stored_role.last()
        && let Err(error) = settings.begin_as(acting, catalog, database.id)
    {
        tracing::warn!(role = role.name, %error, "a stored setting is left out");
    }
    if let Some((_, acting)) = asked_role.last() {
        settings.begin_as(acting, catalog, database.id)?;
    }
    Ok(settings)
}

impl Database {
    /// Tells an operator of tables that are older than privileges, and how to take back what they grant to everybody.
    pub async fn warn_of_open_tables(&self) {
        let mut txn = self.kv.begin(TxnOptions { read_only: true, ..TxnOptions::default() });
        let snapshot = self.catalog.snapshot(txn.as_mut()).await;
        txn.rollback().await;
        let Ok(catalog) = snapshot else { return };
        let open = catalog.relations.values().filter(|r| r.grants == Grants::Everybody).count();
        if open > 0 {
            tracing::warn!(
                tables = open,
                "tables of an earlier release grant everything to everybody; in each database: \
                 REVOKE ALL ON ALL TABLES IN SCHEMA public FROM PUBLIC; REVOKE ALL ON SCHEMA public FROM PUBLIC; GRANT USAGE ON SCHEMA public TO PUBLIC (docs/operations/security.md)"
            );
        }
    }

    /// Refuses a session above what a role or a database may have at once. Sessions of all nodes count, so they are asked for, but only where there is a limit.
    ///
    /// # Errors
    /// `53300`
    pub(in crate::session) async fn check_limits(&self, role: &RoleDescriptor, database: &DatabaseDescriptor) -> Result<()> {
        let (of_role, of_database) = (role.connection_limit, database.connection_limit.unwrap_or(-1));
        if role.superuser || (of_role < 0 && of_database < 0) {
            return Ok(());
        }
        let sessions = self.roster.everywhere(0).await;
        let refuse = |limit: i32, count: usize| usize::try_from(limit).is_ok_and(|limit| count >= limit);
        if refuse(of_database, sessions.iter().filter(|session| session.database == database.name).count()) {
            return Err(SqlError::new(SqlState::TOO_MANY_CONNECTIONS, format!("too many connections for database \"{}\"", database.name)));
        }
        if refuse(of_role, sessions.iter().filter(|session| session.user == role.name).count()) {
            return Err(SqlError::new(SqlState::TOO_MANY_CONNECTIONS, format!("too many connections for role \"{}\"", role.name)));
        }
        Ok(())
    }
}
