//! Settings that sessions begin with: `ALTER SYSTEM`, `ALTER DATABASE` and `ALTER ROLE … SET`.

use crate::catalog::descriptor::{Oid, ROOT_ROLE_OID};
use crate::catalog::predefined;
use crate::catalog::snapshot::CatalogSnapshot;
pub use crate::privileges::StoredSetting;

/// The setting that limits how many statements of a role run at once on a node.
pub const CONCURRENCY_LIMIT: &str = "max_concurrent_statements";
/// The setting that limits how many of them start in a second.
pub const RATE_LIMIT: &str = "max_statements_per_second";

/// Whether this is one of the limits, which only a superuser stores or removes.
pub fn is_limit(name: &str) -> bool {
    [CONCURRENCY_LIMIT, RATE_LIMIT].iter().any(|limit| name.eq_ignore_ascii_case(limit))
}

/// Sets a value, or (`None`) forgets it.
pub fn change(settings: &mut Vec<StoredSetting>, database: Option<Oid>, name: &str, value: Option<String>) {
    let known = settings.iter().position(|s| s.database == database && s.name.eq_ignore_ascii_case(name));
    match (known, value) {
        (Some(at), Some(value)) => settings[at].value = value,
        (Some(at), None) => drop(settings.remove(at)),
        (None, Some(value)) => settings.push(StoredSetting { database, name: name.to_owned(), value }),
        (None, None) => {}
    }
}

/// What a session of a role in a database begins with: what comes later wins.
pub fn at_login(catalog: &CatalogSnapshot, role: Oid, database: Oid) -> Vec<(String, String)> {
    with_sources(catalog, role, database).into_iter().map(|(s, _)| (s.name.clone(), s.value.clone())).collect()
}

/// The same, each with its source as `pg_settings` names it.
pub fn with_sources(catalog: &CatalogSnapshot, role: Oid, database: Oid) -> Vec<(&StoredSetting, &'static str)> {
    let mut found = vec![];
    if let Some(root) = catalog.roles.get(&ROOT_ROLE_OID) {
        found.extend(root.settings_of_system.iter().map(|s| (s, "configuration file")));
        found.extend(root.settings_of_all.iter().map(|s| (s, "global")));
    }
    let of_database = catalog.databases.get(&database).into_iter().flat_map(|database| &database.settings);
    found.extend(of_database.map(|s| (s, "database")));
    if let Some(role) = catalog.role(role).filter(|role| !predefined::is_reserved(&role.name)) {
        found.extend(role.settings.iter().filter(|s| s.database.is_none()).map(|s| (s, "user")));
        found.extend(role.settings.iter().filter(|s| s.database == Some(database)).map(|s| (s, "database user")));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_there_once_for_each_database() {
        let mut settings = vec![];
        change(&mut settings, None, "lock_timeout", Some("1s".into()));
        change(&mut settings, Some(5), "lock_timeout", Some("2s".into()));
        change(&mut settings, None, "LOCK_TIMEOUT", Some("3s".into()));
        change(&mut settings, None, "work_mem", None);
        let shown: Vec<_> = settings.iter().map(|s| (s.database, &*s.value)).collect();
        assert_eq!(shown, [(None, "3s"), (Some(5), "2s")]);
        change(&mut settings, None, "lock_timeout", None);
        assert_eq!(settings.len(), 1);
    }
}
