//! The roles that PostgreSQL brings: nobody can log in as one, but whoever is made a member of one may do what it stands for.
//!
//! They are in no catalog until one of them is made a member of something.

use std::sync::{Arc, LazyLock};

use super::descriptor::{Oid, ROOT_ROLE_OID, RoleDescriptor};
use crate::privileges::Membership;
use crate::types::release::Release;

/// The owner of the current database is its one member.
pub const DATABASE_OWNER: Oid = 6171;
/// Reads all tables, views and sequences.
pub const READ_ALL_DATA: Oid = 6181;
/// Writes all of them.
pub const WRITE_ALL_DATA: Oid = 6182;
/// Is in the next three.
pub const MONITOR: Oid = 3373;
/// Sees all settings.
pub(crate) const READ_ALL_SETTINGS: Oid = 3374;
/// Sees all statistics, and what others do.
pub const READ_ALL_STATS: Oid = 3375;
/// Calls functions that may lock tables for long.
pub(crate) const STAT_SCAN_TABLES: Oid = 3377;
/// Cancels statements of others and ends their sessions.
pub const SIGNAL_BACKEND: Oid = 4200;
/// Runs CHECKPOINT.
pub const CHECKPOINT: Oid = 4544;
/// Copies from files of the server.
pub const READ_SERVER_FILES: Oid = 4569;
/// Copies to them.
pub const WRITE_SERVER_FILES: Oid = 4570;
/// Reads databases at a past time. PostgreSQL has no such role, so it is listed only while it has a member.
pub const READ_HISTORY: Oid = 6000;
/// Has MAINTAIN on all relations. Release 15 does not list it.
pub const MAINTAIN: Oid = 6337;

static ROLES: LazyLock<Vec<Arc<RoleDescriptor>>> = LazyLock::new(|| {
    let role = |id: Oid, name: &str, of: &[Oid]| {
        let membership = |role: &Oid| Membership { role: *role, grantor: ROOT_ROLE_OID, admin: false };
        Arc::new(RoleDescriptor {
            id,
            name: name.into(),
            superuser: false,
            create_db: false,
            create_role: false,
            login: false,
            verifier: None,
            connection_limit: -1,
            memberships: of.iter().map(membership).collect(),
            ..RoleDescriptor::default()
        })
    };
    vec![
        role(MONITOR, "pg_monitor", &[READ_ALL_SETTINGS, READ_ALL_STATS, STAT_SCAN_TABLES]),
        role(READ_ALL_SETTINGS, "pg_read_all_settings", &[]),
        role(READ_ALL_STATS, "pg_read_all_stats", &[]),
        role(STAT_SCAN_TABLES, "pg_stat_scan_tables", &[]),
        role(SIGNAL_BACKEND, "pg_signal_backend", &[]),
        role(CHECKPOINT, "pg_checkpoint", &[]),
        role(READ_SERVER_FILES, "pg_read_server_files", &[]),
        role(WRITE_SERVER_FILES, "pg_write_server_files", &[]),
        role(4571, "pg_execute_server_program", &[]),
        role(READ_HISTORY, "pg_read_history", &[]),
        role(DATABASE_OWNER, "pg_database_owner", &[]),
        role(READ_ALL_DATA, "pg_read_all_data", &[]),
        role(WRITE_ALL_DATA, "pg_write_all_data", &[]),
        role(MAINTAIN, "pg_maintain", &[]),
    ]
});

/// Those of the session's release, by OID.
pub(crate) fn all() -> &'static [Arc<RoleDescriptor>] {
    &ROLES[..ROLES.partition_point(|role| role.id < MAINTAIN || Release::is_18())]
}

/// The one of an OID.
pub fn role(oid: Oid) -> Option<&'static Arc<RoleDescriptor>> {
    ROLES.iter().find(|role| role.id == oid)
}

/// The one of a name.
pub(crate) fn named(name: &str) -> Option<&'static Arc<RoleDescriptor>> {
    if name.starts_with("pg_") { all().iter().find(|role| role.name == name) } else { None }
}

/// Names that no role of a user has.
pub fn is_reserved(name: &str) -> bool {
    name.starts_with("pg_")
}
