//! Privileges, and roles in roles, as the standard shows them.

use super::{enabled_roles, is_table_or_view};
use crate::catalog::descriptor::*;
use crate::catalog::types::TypeKind;
use crate::rights::check::function_items_at_first;
use crate::rights::{AclItem, Grants, ObjectKind, PUBLIC, Privileges, predefined};
use crate::system_catalog::Cx;
use crate::system_catalog::cells::{Row, row, yes_no};
use crate::system_catalog::view::shown_columns;
use crate::types::Datum;

/// Rows of the views of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    // Every view is there twice: once also with what concerns everybody, once only with what concerns roles that the user has.
    let enabled = |rows: Vec<Row>| {
        let roles = enabled_roles(cx);
        let is_one = |cell: Option<&Datum>| cell.and_then(Datum::as_str).is_some_and(|role| roles.contains(&role));
        rows.into_iter().filter(|row| is_one(row.first()) || is_one(row.get(1))).collect()
    };
    Some(match table {
        "table_privileges" => table_privileges(cx),
        "role_table_grants" => enabled(table_privileges(cx)),
        "column_privileges" => column_privileges(cx),
        "role_column_grants" => enabled(column_privileges(cx)),
        "usage_privileges" => usage_privileges(cx),
        "role_usage_grants" => enabled(usage_privileges(cx)),
        "udt_privileges" => type_privileges(cx),
        "role_udt_grants" => enabled(type_privileges(cx)),
        "routine_privileges" => routine_privileges(cx),
        "role_routine_grants" => enabled(routine_privileges(cx)),
        "applicable_roles" => applicable_roles(cx, false),
        "administrable_role_authorizations" => applicable_roles(cx, true),
        _ => return None,
    })
}

/// One privilege of one grantee.
struct Granted<'c> {
    grantor: &'c str,
    grantee: &'c str,
    privilege: &'static str,
    grantable: &'static str,
}

/// What a list says to the user: privileges that a role of his has or has given, and those of everybody.
fn granted<'c>(cx: &'c Cx<'_>, items: &[AclItem], owner: Oid, among: Privileges) -> Vec<Granted<'c>> {
    let rights = cx.rights();
    let mut out = vec![];
    for item in items.iter().filter(|item| item.grantee == PUBLIC || rights.has(item.grantee) || rights.has(item.grantor)) {
        let owns = item.grantee != PUBLIC && rights.of(item.grantee).has(owner);
        for one in (item.held & among).each() {
            out.push(Granted {
                grantor: cx.view.role_name(item.grantor).unwrap_or_default(),
                grantee: if item.grantee == PUBLIC { "PUBLIC" } else { cx.view.role_name(item.grantee).unwrap_or_default() },
                privilege: one.name(),
                grantable: yes_no(owns || item.grantable.has(one)),
            });
        }
    }
    out
}

/// Tables and views, not sequences.
fn tables_and_views<'c>(cx: &'c Cx<'_>) -> impl Iterator<Item = &'c RelationDescriptor> {
    cx.relations().filter(|r| is_table_or_view(r))
}

fn table_privileges(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let mut out = vec![];
    for r in tables_and_views(cx) {
        let schema = cx.view.schema_name(r.schema);
        for g in granted(cx, &r.grants.items(ObjectKind::Table, r.owner), r.owner, ObjectKind::Table.all()) {
            let hierarchy = yes_no(g.privilege == "SELECT");
            out.push(row![g.grantor, g.grantee, database, schema, &r.name, g.privilege, g.grantable, hierarchy]);
        }
    }
    let root = cx.view.role_name(ROOT_ROLE_OID);
    for r in cx.system_relations() {
        out.push(row![root, "PUBLIC", database, cx.view.schema_name(r.schema), r.name, "SELECT", "NO", "YES"]);
    }
    out
}

/// What is granted on a table is granted on each of its columns.
fn column_privileges(cx: &Cx<'_>) -> Vec<Row> {
    let (database, among) = (cx.view.database_name(), ObjectKind::Column.all());
    let mut out = vec![];
    for r in tables_and_views(cx) {
        let (schema, of_table) = (cx.view.schema_name(r.schema), r.grants.items(ObjectKind::Table, r.owner));
        for column in shown_columns(r) {
            let mut items = of_table.to_vec();
            for item in &column.grants {
                match items.iter_mut().find(|other| (other.grantee, other.grantor) == (item.grantee, item.grantor)) {
                    Some(other) => {
                        other.held |= item.held;
                        other.grantable |= item.grantable;
                    }
                    None => items.push(*item),
                }
            }
            for g in granted(cx, &items, r.owner, among) {
                out.push(row![g.grantor, g.grantee, database, schema, &r.name, &column.name, g.privilege, g.grantable]);
            }
        }
    }
    out
}

fn usage_privileges(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let collation = |(schema, name, owner)| row![owner, "PUBLIC", database, schema, name, "COLLATION", "USAGE", "NO"];
    let mut out: Vec<Row> = super::collations(cx).map(collation).collect();
    let mut add = |schema: Oid, name: &str, what: &str, (grants, kind, owner): (&Grants, ObjectKind, Oid)| {
        for g in granted(cx, &grants.items(kind, owner), owner, Privileges::USAGE) {
            out.push(row![g.grantor, g.grantee, database, cx.view.schema_name(schema), name, what, g.privilege, g.grantable]);
        }
    };
    for ty in cx.view.types().filter(|ty| matches!(ty.kind, TypeKind::Domain(_))) {
        add(ty.schema, &ty.name, "DOMAIN", (&ty.grants, ObjectKind::Type, ty.owner));
    }
    // Where nothing was said of a sequence, PostgreSQL shows what a table has at first: nobody may use one.
    for (r, _) in cx.sequences() {
        add(r.schema, &r.name, "SEQUENCE", (&r.grants, ObjectKind::Table, r.owner));
    }
    out
}

/// Privileges on composite types, which include the row types of tables.
fn type_privileges(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let mut out = vec![];
    let mut add = |schema: Oid, name: &str, grants: &Grants, owner: Oid| {
        for g in granted(cx, &grants.items(ObjectKind::Type, owner), owner, Privileges::USAGE) {
            out.push(row![g.grantor, g.grantee, database, cx.view.schema_name(schema), name, "TYPE USAGE", g.grantable]);
        }
    };
    cx.view.composites().for_each(|(ty, _)| add(ty.schema, &ty.name, &ty.grants, ty.owner));
    tables_and_views(cx).for_each(|r| add(r.schema, &r.name, &Grants::Standard, r.owner));
    out
}

fn routine_privileges(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let said = cx.view.catalog.databases.get(&cx.view.database).map(|database| &database.functions);
    let mut out = vec![];
    for proc in cx.view.built_in_functions() {
        let (Some(oid), Some(name)) = (proc.first().and_then(Datum::as_oid), proc.get(1).and_then(Datum::as_str)) else { continue };
        let items = said.and_then(|said| said.get(&oid)).cloned().unwrap_or_else(|| function_items_at_first(oid));
        let specific = format!("{name}_{oid}");
        for g in granted(cx, &items, ROOT_ROLE_OID, Privileges::EXECUTE) {
            let schema = cx.view.schema_name(cx.view.schema_of_function(oid));
            out.push(row![g.grantor, g.grantee, database, schema, &specific, database, schema, name, g.privilege, g.grantable]);
        }
    }
    for routine in cx.view.routines() {
        let (schema, name) = (cx.view.schema_name(routine.schema), &routine.name);
        for g in granted(cx, &routine.grants.items(ObjectKind::Function, routine.owner), routine.owner, Privileges::EXECUTE) {
            out.push(row![
                g.grantor,
                g.grantee,
                database,
                schema,
                format!("{name}_{}", routine.id),
                database,
                schema,
                name,
                g.privilege,
                g.grantable
            ]);
        }
    }
    out
}

/// Which roles are in which, of those that the user has the privileges of.
fn applicable_roles(cx: &Cx<'_>, only_admins: bool) -> Vec<Row> {
    let (catalog, rights) = (&cx.view.catalog, cx.rights());
    let mut out = vec![];
    for role in catalog.all_roles().filter(|role| rights.has(role.id)) {
        let owns = catalog.databases.get(&cx.view.database).is_some_and(|database| database.owner == role.id);
        let stands_for = (owns && !only_admins).then_some((predefined::DATABASE_OWNER, false));
        let memberships = role.memberships.iter().map(|m| (m.role, m.admin)).filter(|(_, admin)| *admin || !only_admins);
        out.extend(memberships.chain(stands_for).map(|(of, admin)| row![&role.name, cx.view.role_name(of), yes_no(admin)]));
    }
    out
}
