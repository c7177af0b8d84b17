//! Roles: `pg_authid` and the views over it; roles in roles; settings that sessions begin with; default privileges.

use std::collections::BTreeMap;

use super::Cx;
use super::cells::{Row, array, row};
use crate::catalog::descriptor::{Oid, ROOT_ROLE_OID, RoleDescriptor};
use crate::rights::StoredSetting;
use crate::types::{DataType, Datum};

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    let all = || cx.wanted_roles(table).into_iter();
    let login = || all().filter(|r| r.login);
    Some(match table {
        // A role that may not read passwords is refused when the statement is planned.
        "pg_authid" => all().map(authid).collect(),
        "pg_roles" => all().map(role).collect(),
        "pg_user" => login().map(|r| user(r, Datum::text("********"))).collect(),
        "pg_shadow" => login().map(|r| user(r, r.verifier.as_ref().map_or(Datum::Null, Datum::text))).collect(),
        "pg_group" => all().filter(|r| !r.login).map(|r| group(cx, r)).collect(),
        "pg_auth_members" => {
            let of = |r: &RoleDescriptor| r.memberships.iter().map(|m| row![m.role, r.id, m.grantor, m.admin]).collect::<Vec<_>>();
            all().flat_map(of).collect()
        }
        "pg_db_role_setting" => settings(cx),
        "pg_default_acl" => {
            let database = cx.view.catalog.databases.get(&cx.view.database);
            let said = database.into_iter().flat_map(|database| &database.default_grants);
            said.map(|d| row![d.id, d.role, d.schema.unwrap_or(0), d.kind.letter_of_defaults(), cx.view.acl(&d.items)]).collect()
        }
        _ => return None,
    })
}

/// Whether the session's user may see what only superusers may.
pub(crate) fn is_superuser(cx: &Cx<'_>) -> bool {
    cx.rights().is_superuser()
}

fn replication(r: &RoleDescriptor) -> bool {
    r.id == ROOT_ROLE_OID || r.replication
}

fn bypasses(r: &RoleDescriptor) -> bool {
    r.id == ROOT_ROLE_OID || r.bypass_rls
}

fn valid_until(r: &RoleDescriptor) -> Option<Datum> {
    r.valid_until.map(Datum::TimestampTz)
}

fn authid(r: &RoleDescriptor) -> Row {
    row![
        r.id,
        &r.name,
        r.superuser,
        !r.no_inherit,
        r.create_role,
        r.create_db,
        r.login,
        replication(r),
        bypasses(r),
        r.connection_limit,
        r.verifier.as_ref(),
        valid_until(r)
    ]
}

fn role(r: &RoleDescriptor) -> Row {
    row![
        &r.name,
        r.superuser,
        !r.no_inherit,
        r.create_role,
        r.create_db,
        r.login,
        replication(r),
        r.connection_limit,
        "********",
        valid_until(r),
        bypasses(r),
        own_settings(r),
        r.id
    ]
}

fn user(r: &RoleDescriptor, password: Datum) -> Row {
    row![&r.name, r.id, r.create_db, r.superuser, replication(r), bypasses(r), password, valid_until(r), own_settings(r)]
}

fn group(cx: &Cx<'_>, group: &RoleDescriptor) -> Row {
    let members = cx.view.catalog.all_roles().filter(|r| r.memberships.iter().any(|m| m.role == group.id)).map(|r| r.id);
    row![&group.name, group.id, array(DataType::OID, members.collect::<Vec<Oid>>())]
}

/// `{name=value,…}`; NULL if there are none.
fn list<'s>(settings: impl IntoIterator<Item = &'s StoredSetting>) -> Option<Datum> {
    let all: Vec<String> = settings.into_iter().map(|s| format!("{}={}", s.name, s.value)).collect();
    (!all.is_empty()).then(|| array(DataType::TEXT, all))
}

/// What a role's sessions begin with in every database.
fn own_settings(r: &RoleDescriptor) -> Option<Datum> {
    list(r.settings.iter().filter(|s| s.database.is_none()))
}

fn settings(cx: &Cx<'_>) -> Vec<Row> {
    let catalog = &cx.view.catalog;
    let mut out = vec![];
    let mut add = |database: Oid, role: Oid, settings: Vec<&StoredSetting>| {
        out.extend(list(settings).map(|list| row![database, role, list]));
    };
    if let Some(root) = catalog.roles.get(&ROOT_ROLE_OID) {
        add(0, 0, root.settings_of_all.iter().collect());
    }
    for database in catalog.databases.values() {
        add(database.id, 0, database.settings.iter().collect());
    }
    for role in catalog.all_roles() {
        let mut by_database: BTreeMap<Oid, Vec<&StoredSetting>> = BTreeMap::new();
        for setting in &role.settings {
            by_database.entry(setting.database.unwrap_or(0)).or_default().push(setting);
        }
        by_database.into_iter().for_each(|(database, settings)| add(database, role.id, settings));
    }
    out
}
