//! Roles, schemas and routines that a condition names by OID or name, found without a look at the others.

use std::collections::BTreeMap;

use super::view::View;
use super::{Cx, fixed};
use crate::catalog::descriptor::{Oid, RoleDescriptor, SchemaDescriptor};
use crate::catalog::routine::Routine;
use crate::system_tables::Asked;
use crate::types::Datum;

/// The value of an OID column or of a name column.
#[derive(Clone, Copy, Debug)]
enum Key<'a> {
    Oid(Oid),
    Name(&'a str),
}

/// The keys of which every wanted row has one, by the first condition on one of `columns`. `None`: no condition restricts them.
fn keys<'a>(table: &str, asked: &'a [Asked], columns: &[&str]) -> Option<Vec<Key<'a>>> {
    let all = fixed::relation_named(table)?.columns;
    let condition = asked.iter().find(|asked| all.get(asked.column).is_some_and(|(name, _)| columns.contains(name)))?;
    let key = |value: &'a Datum| match value {
        Datum::Text(name) => Some(Key::Name(name)),
        other => other.as_oid().map(Key::Oid),
    };
    condition.values.iter().filter(|value| !value.is_null()).map(key).collect()
}

/// Each object once, by OID.
fn distinct<'a, T>(found: impl Iterator<Item = &'a T>, oid: impl Fn(&T) -> Oid) -> Vec<&'a T> {
    found.map(|object| (oid(object), object)).collect::<BTreeMap<_, _>>().into_values().collect()
}

impl Cx<'_> {
    /// The roles that a table with one row for each role, or for each of its memberships, must list.
    pub(super) fn wanted_roles(&self, table: &str) -> Vec<&RoleDescriptor> {
        let catalog = &self.view.catalog;
        let columns: &[&str] = match table {
            "pg_auth_members" => &["member"],
            _ => &["oid", "rolname", "usesysid", "usename", "grosysid", "groname"],
        };
        let Some(keys) = keys(table, &self.conditions, columns) else { return catalog.all_roles().map(AsRef::as_ref).collect() };
        let role = |key: Key<'_>| match key {
            Key::Oid(oid) => catalog.role(oid),
            Key::Name(name) => catalog.role_named(name),
        };
        distinct(keys.into_iter().filter_map(role).map(AsRef::as_ref), |role| role.id)
    }

    /// The schemas of users that `pg_namespace` must list.
    pub(super) fn wanted_schemas(&self) -> Vec<&SchemaDescriptor> {
        let (schemas, database) = (&self.view.catalog.schemas, self.view.database);
        let schema = |key: Key<'_>| match key {
            Key::Oid(oid) => schemas.get(&oid),
            Key::Name(name) => schemas.named(database, name),
        };
        let mut found = match keys("pg_namespace", &self.conditions, &["oid", "nspname"]) {
            Some(keys) => distinct(keys.into_iter().filter_map(schema).map(AsRef::as_ref), |schema| schema.id),
            None => schemas.values().map(AsRef::as_ref).collect(),
        };
        found.retain(|schema| schema.database == database);
        found
    }
}

impl View {
    /// The routines of users that `pg_proc` or `pg_aggregate` must list.
    pub(super) fn wanted_routines(&self, table: &str, asked: &[Asked]) -> Vec<&Routine> {
        let Some(keys) = keys(table, asked, &["oid", "proname", "aggfnoid"]) else { return self.routines().collect() };
        let mut found: Vec<&Routine> = Vec::new();
        for key in keys {
            match key {
                Key::Oid(oid) => found.extend(self.routine(oid)),
                Key::Name(name) => {
                    let named = self.schemas().into_iter().flat_map(|(schema, ..)| self.catalog.routines_named(schema, name));
                    found.extend(named.map(AsRef::as_ref).filter(|routine: &&Routine| routine.database == self.database));
                }
            }
        }
        distinct(found.into_iter(), |routine| routine.id)
    }
}
