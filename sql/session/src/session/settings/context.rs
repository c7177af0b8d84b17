//! Who may change a setting, and how: PostgreSQL's `pg_settings.context`.
//!
//! | context | `SET`, `RESET`, a startup option, a routine's `SET` clause | `ALTER ROLE`, `ALTER DATABASE` |
//! |---|---|---|
//! | `user` | any role | whoever may alter the role or the database |
//! | `superuser` | superusers | superusers |
//! | `sighup` | nobody | a database: superusers, and its owner for `autovacuum…`. A role: only its limits |
//! | `postmaster`, `internal` | nobody | nobody |
//! | none: a custom setting such as `app.tenant` | any role, but only superusers write such a clause | superusers |
//!
//! Policies rely on stored custom settings, so a role must not change its own.

use super::upkeep::is_of_server;
use super::values::read_only;
use super::{Kind, Setting, definition, state};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::SettingOf;
use crate::rights::check::refused;
use crate::rights::settings::is_limit;

/// Settings with one value for the whole cluster.
const OF_CLUSTER: &[&str] = &[crate::session::access::cut_off::SETTING, "max_slot_wal_keep_size"];
/// Settings of superusers that PostgreSQL 15 lacks, or has only with an extension.
const OF_SUPERUSERS: &[&str] = &[
    "event_triggers",
    "log_lock_failures",
    "pg_stat_statements.track",
    "pg_stat_statements.track_planning",
    "pg_stat_statements.track_utility",
];
/// The built-in extensions whose settings are kept like custom ones, although any role may store them.
const EXTENSION_PREFIXES: &[&str] = &["hnsw.", "ivfflat.", "pg_trgm.", "plpgsql."];

/// See the module's description.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Context {
    Internal,
    Postmaster,
    Sighup,
    Superuser,
    User,
}

impl Context {
    pub(super) fn name(self) -> &'static str {
        match self {
            Context::Internal => "internal",
            Context::Postmaster => "postmaster",
            Context::Sighup => "sighup",
            Context::Superuser => "superuser",
            Context::User => "user",
        }
    }
}

impl Setting {
    pub(super) fn context(&self) -> Context {
        let all = [Context::Internal, Context::Postmaster, Context::Sighup, Context::Superuser, Context::User];
        match state::postgresql_context(self.name).and_then(|name| all.into_iter().find(|context| context.name() == name)) {
            Some(context) => context,
            // Membership decides who may take on a role.
            None if matches!(self.name, "role" | "session_authorization") => Context::User,
            None if matches!(self.kind, Kind::ReadOnly) => Context::Internal,
            None if is_of_server(self.name) => Context::Sighup,
            None if OF_SUPERUSERS.contains(&self.name) => Context::Superuser,
            None => Context::User,
        }
    }
}

fn denied(name: &str) -> SqlError {
    refused(format!("permission denied to set parameter \"{name}\""))
}

/// Whether a session may set or reset a setting for itself.
///
/// # Errors
/// `42501` if that takes a superuser; `55P02` if no session may.
pub(in crate::session) fn check_set(name: &str, is_superuser: bool) -> Result<()> {
    let Some(def) = definition(name) else { return Ok(()) };
    let cannot =
        |when: &str| SqlError::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, format!("parameter \"{}\" cannot be changed {when}", def.name));
    match def.context() {
        Context::Internal => Err(read_only(def)),
        Context::Postmaster => Err(cannot("without restarting the server")),
        Context::Sighup => Err(cannot("now")),
        Context::Superuser if !is_superuser => Err(denied(name)),
        Context::Superuser | Context::User => Ok(()),
    }
}

/// Whether only a superuser may store a value of this setting, or remove a stored one.
pub(in crate::session) fn is_stored_by_superusers(name: &str) -> bool {
    let Some(def) = definition(name) else {
        let name = name.to_ascii_lowercase();
        let is_of_extension = EXTENSION_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) && name != "plpgsql.variable_conflict";
        return name.contains('.') && !is_of_extension;
    };
    def.context() != Context::User && !def.name.starts_with("autovacuum")
}

/// Whether a role may remove a stored value, of a role, a database or a routine.
///
/// # Errors
/// `42501`
pub(in crate::session) fn check_removal(name: &str, is_superuser: bool) -> Result<()> {
    if is_superuser || !is_stored_by_superusers(name) { Ok(()) } else { Err(denied(name)) }
}

/// Whether a role may give a routine a `SET` clause for this setting.
///
/// # Errors
/// As [`check_set`].
pub(in crate::session) fn check_clause(name: &str, is_superuser: bool) -> Result<()> {
    check_set(name, is_superuser)?;
    check_removal(name, is_superuser)
}

/// Whether a role may store a value for these sessions. The schema change checks its right to the role or the database.
///
/// # Errors
/// As [`check_set`].
pub(in crate::session) fn check_store(of: &SettingOf, name: &str, is_superuser: bool) -> Result<()> {
    let name = definition(name).map_or(name, |def| def.name);
    match of {
        SettingOf::System => Ok(()),
        _ if OF_CLUSTER.contains(&name) => {
            Err(SqlError::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, format!("parameter \"{name}\" can only be set with ALTER SYSTEM")))
        }
        _ if is_limit(name) => check_removal(name, is_superuser),
        SettingOf::Database(_) | SettingOf::Role(None, _) if is_of_server(name) => check_removal(name, is_superuser),
        SettingOf::Database(_) | SettingOf::Role(..) => check_clause(name, is_superuser),
    }
}
