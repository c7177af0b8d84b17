//! Objects that a role owns or has privileges on. They block DROP ROLE; REASSIGN OWNED transfers them, and DROP OWNED removes them.

use std::collections::BTreeMap;

use sqlparser::ast::{self, Ident, ObjectNamePart};

use crate::catalog::descriptor::*;
use crate::catalog::routine::FIRST_OID;
use crate::catalog::store::Descriptor;
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{DropObjects, ObjectWord, TypeStatement};
use crate::rights::acl::{named_in, with_new_owner};
use crate::rights::check::{columns, refused, system_table, word};
use crate::rights::{AclItem, Grants, ObjectKind, predefined};

/// Whether a list names a role, in any place.
fn names(grants: &Grants, role: Oid) -> bool {
    matches!(grants, Grants::Listed(items) if named_in(items).any(|named| named == role))
}

/// A list without what a role has been given, and without what it gave.
fn without(items: &[AclItem], role: Oid) -> Vec<AclItem> {
    items.iter().filter(|item| item.grantee != role && item.grantor != role).copied().collect()
}

fn strip(grants: &mut Grants, role: Oid) {
    if let Grants::Listed(items) = grants {
        *items = without(items, role);
    }
}

fn object_name(schema: Option<&str>, name: &str) -> ast::ObjectName {
    let part = |text: &str| ObjectNamePart::Identifier(Ident::with_quote('"', text));
    ast::ObjectName(schema.into_iter().chain([name]).map(part).collect())
}

impl DdlRun<'_> {
    /// Lines about all that keeps a role from being dropped, as PostgreSQL says them: what is in this database one by one, by OID, and what is in others by number.
    pub(super) fn depending_on(&self, role: Oid) -> Vec<String> {
        let catalog = self.catalog();
        let mut here: Vec<(Oid, String)> = vec![];
        let mut elsewhere: BTreeMap<Oid, usize> = BTreeMap::new();
        let mut tell = |database: Option<Oid>, oid: Oid, line: String| match database {
            Some(other) if other != self.database => *elsewhere.entry(other).or_default() += 1,
            _ => here.push((oid, line)),
        };
        for d in catalog.databases.values() {
            let what = format!("database {}", d.name);
            if d.owner == role {
                tell(None, d.id, format!("owner of {what}"));
            } else if names(&d.grants, role) {
                tell(None, d.id, format!("privileges for {what}"));
            }
            for default in d.default_grants.iter().filter(|default| default.role == role || named_in(&default.items).any(|r| r == role)) {
                let kind = match default.kind {
                    ObjectKind::Sequence => "sequences",
                    ObjectKind::Function => "functions",
                    ObjectKind::Type => "types",
                    ObjectKind::Schema => "schemas",
                    _ => "relations",
                };
                let place = default.schema.map(|s| format!(" in schema {}", self.schema_name(s))).unwrap_or_default();
                let whose = if default.role == role { "owner of" } else { "privileges for" };
                let owner = self.role_name(default.role);
                tell(Some(d.id), default.id, format!("{whose} default privileges on new {kind} belonging to role {owner}{place}"));
            }
            for object in catalog.user_objects_of(d.id).iter().filter(|object| object.owner == role) {
                tell(Some(d.id), object.id, format!("owner of {}", self.shown_user_object(object)));
            }
            for collation in d.collations.iter().filter(|c| c.owner == role) {
                tell(Some(d.id), collation.id, format!("owner of collation {}", collation.name));
            }
            for trigger in d.event_triggers.iter().filter(|trigger| trigger.owner == role) {
                tell(Some(d.id), trigger.id, format!("owner of event trigger {}", trigger.name));
            }
            let replication = &d.replication;
            for publication in replication.publications.iter().filter(|publication| publication.owner == role) {
                tell(Some(d.id), publication.id, format!("owner of publication {}", publication.name));
            }
            for subscription in replication.subscriptions.iter().filter(|subscription| subscription.owner == role) {
                tell(Some(d.id), subscription.id, format!("owner of subscription {}", subscription.name));
            }
            for (function, items) in &d.functions {
                if named_in(items).any(|named| named == role) {
                    let name = crate::functions::function_by_oid(*function).map_or("", |f| f.name);
                    tell(Some(d.id), *function, format!("privileges for function {name}"));
                }
            }
        }
        for (table, items) in catalog.databases.values().flat_map(|d| d.system.iter().map(move |(table, items)| ((d.id, *table), items))) {
            if named_in(items).any(|named| named == role) {
                let name = crate::catalog::system::relation_name(table.1).unwrap_or_default();
                tell(Some(table.0), table.1, format!("privileges for table {name}"));
            }
        }
        for ((d, table, column), items) in
            catalog.databases.values().flat_map(|d| d.system_columns.iter().map(move |(key, items)| ((d.id, key.0, key.1), items)))
        {
            if named_in(items).any(|named| named == role) {
                let name = crate::catalog::system::relation_name(table).unwrap_or_default();
                let columns = system_table(name).map_or(&[][..], |table| table.columns);
                let column = columns.get(column as usize - 1).map_or("", |column| column.0);
                tell(Some(d), table, format!("privileges for column {column} of table {name}"));
            }
        }
        for s in catalog.schemas.values() {
            if s.owner == role {
                tell(Some(s.database), s.id, format!("owner of schema {}", s.name));
            } else if names(&s.grants, role) {
                tell(Some(s.database), s.id, format!("privileges for schema {}", s.name));
            }
        }
        for r in catalog.relations.values() {
            let what = format!("{} {}", word(r), self.shown(r));
            if r.owner == role {
                tell(Some(r.database), r.id, format!("owner of {what}"));
            } else if names(&r.grants, role) {
                tell(Some(r.database), r.id, format!("privileges for {what}"));
            }
            for column in columns(r).iter().filter(|c| r.owner != role && named_in(&c.grants).any(|named| named == role)) {
                tell(Some(r.database), r.id, format!("privileges for column {} of {what}", column.name));
            }
            for policy in r.policies.iter().filter(|p| p.roles.contains(&role)) {
                tell(Some(r.database), policy.id, format!("target of policy {} on {what}", policy.name));
            }
        }
        for ty in catalog.types.values() {
            if ty.owner == role {
                tell(Some(ty.database), ty.ty.0, format!("owner of type {}", self.shown_type(ty.ty)));
            } else if names(&ty.grants, role) {
                tell(Some(ty.database), ty.ty.0, format!("privileges for type {}", self.shown_type(ty.ty)));
            }
        }
        for routine in catalog.all_routines().filter(|routine| routine.owner == role || names(&routine.grants, role)) {
            let whose = if routine.owner == role { "owner of" } else { "privileges for" };
            tell(Some(routine.database), routine.id - FIRST_OID, format!("{whose} function {}", self.shown_routine(routine)));
        }
        here.sort_by_key(|(oid, _)| *oid);
        let others = elsewhere.into_iter().filter_map(|(database, count)| {
            let name = &catalog.databases.get(&database)?.name;
            Some(format!("{count} object{} in database {name}", if count == 1 { "" } else { "s" }))
        });
        here.into_iter().map(|(_, line)| line).chain(others).collect()
    }

    fn privileged_over(&self, roles: &[Oid], what: &str) -> Result<()> {
        if roles.iter().all(|role| self.rights().has(*role)) {
            Ok(())
        } else {
            Err(refused(format!("permission denied to {what} objects")))
        }
    }

    pub(super) fn reassign_owned(&mut self, from: &[String], to: &str) -> Result<()> {
        let (from, to) = (self.role_oids(from)?, self.role_oid(to)?);
        self.privileged_over(&from, "reassign")?;
        self.privileged_over(&[to], "reassign")?;
        for role in from {
            self.must_not_be_pinned(role, "reassign ownership of")?;
            self.reassign_event_triggers(role, to)?;
            self.reassign_replication(role, to)?;
            for database in self.catalog().databases.values().filter(|d| d.owner == role).cloned().collect::<Vec<_>>() {
                if role != to && !self.rights().is_superuser() && !self.creates_databases() {
                    return Err(refused("permission denied to change owner of database"));
                }
                let mut database = database.as_ref().clone();
                database.grants = database.grants.with_owner(role, to);
                database.owner = to;
                self.changes.put(Descriptor::Database(database));
            }
            let here = self.database;
            let schemas = self.catalog().schemas.values().filter(|s| s.owner == role && s.database == here).cloned().collect::<Vec<_>>();
            for schema in schemas {
                let mut schema = schema.as_ref().clone();
                schema.grants = schema.grants.with_owner(role, to);
                schema.owner = to;
                self.changes.put(Descriptor::Schema(schema));
            }
            let relations: Vec<Oid> =
                self.catalog().relations.values().filter(|r| r.owner == role && r.database == here).map(|r| r.id).collect();
            for relation in relations {
                self.give_relation(relation, to)?;
            }
            let types = self.catalog().types.values().filter(|t| t.owner == role && t.database == here).cloned().collect::<Vec<_>>();
            for ty in types {
                let mut ty = ty.as_ref().clone();
                ty.grants = ty.grants.with_owner(role, to);
                ty.owner = to;
                self.changes.put(Descriptor::Type(Box::new(ty)));
            }
            for mut routine in self.routines_where(|routine| routine.owner == role) {
                (routine.grants, routine.owner) = (routine.grants.with_owner(role, to), to);
                self.replace_routine(routine);
            }
            for mut object in self.user_objects_where(|object| object.owner == role) {
                object.owner = to;
                self.put_user_object(object);
            }
            let mut database = self.current_database()?;
            let owners = database.extensions.iter_mut().map(|e| &mut e.owner).chain(database.collations.iter_mut().map(|c| &mut c.owner));
            let owned: Vec<&mut Oid> = owners.filter(|owner| **owner == role).collect();
            if !owned.is_empty() {
                owned.into_iter().for_each(|owner| *owner = to);
                self.changes.put(Descriptor::Database(database));
            }
        }
        Ok(())
    }

    /// What the system rests on stays with whom it belongs to.
    fn must_not_be_pinned(&self, role: Oid, what: &str) -> Result<()> {
        if role != ROOT_ROLE_OID && predefined::role(role).is_none() {
            return Ok(());
        }
        let message =
            format!("cannot {what} objects owned by role {} because they are required by the database system", self.role_name(role));
        Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message))
    }

    pub(super) async fn drop_owned(&mut self, roles: &[String], cascade: bool) -> Result<()> {
        let roles = self.role_oids(roles)?;
        self.privileged_over(&roles, "drop")?;
        for role in &roles {
            self.must_not_be_pinned(*role, "drop")?;
            self.revoke_all(*role)?;
            self.edit_event_triggers(|all| all.retain(|trigger| trigger.owner != *role))?;
            self.drop_owned_publications(*role)?;
        }
        let here = self.database;
        let owned = |owner: Oid, database: Oid| roles.contains(&owner) && database == here;
        let relations: Vec<Oid> = self.catalog().relations.values().filter(|r| owned(r.owner, r.database)).map(|r| r.id).collect();
        let objects: Vec<Oid> = self.user_objects_where(|object| roles.contains(&object.owner)).iter().map(|object| object.id).collect();
        self.drop_user_objects(&objects, &relations, cascade)?;
        let routines: Vec<Oid> = self.routines_where(|routine| roles.contains(&routine.owner)).iter().map(|routine| routine.id).collect();
        self.drop_routines_with(&routines, &relations, cascade)?;
        let relations: Vec<Oid> = relations.into_iter().filter(|id| self.catalog().relations.contains_key(id)).collect();
        self.drop_relations(&relations, "desired object(s)", cascade, None)?;
        let types: Vec<(bool, Oid, String)> = self
            .catalog()
            .types
            .values()
            .filter(|t| owned(t.owner, t.database))
            .map(|t| (t.domain().is_some(), t.schema, t.name.clone()))
            .collect();
        for (domain, schema, name) in types {
            let names = vec![object_name(Some(&self.schema_name(schema)), &name)];
            self.change_type_or_domain(&TypeStatement::Drop { domain, if_exists: true, names, cascade }).await?;
        }
        self.drop_collations(|c| roles.contains(&c.owner))?;
        let names: Vec<_> =
            self.catalog().schemas.values().filter(|s| owned(s.owner, s.database)).map(|s| object_name(None, &s.name)).collect();
        if !names.is_empty() {
            self.drop_objects(&DropObjects { kind: ObjectWord::Schema, if_exists: true, names, cascade })?;
        }
        Ok(())
    }

    /// Takes a role out of every list of this database, and of databases.
    fn revoke_all(&mut self, role: Oid) -> Result<()> {
        let here = self.database;
        for database in self.catalog().databases.values().cloned().collect::<Vec<_>>() {
            let mut changed = database.as_ref().clone();
            if changed.owner != role {
                strip(&mut changed.grants, role);
            }
            if changed.id == here {
                changed.default_grants.retain(|default| default.role != role);
                changed.default_grants.iter_mut().for_each(|default| default.items = without(&default.items, role));
                let beside = changed.system.values_mut().chain(changed.system_columns.values_mut());
                changed.functions.values_mut().chain(beside).for_each(|items| *items = without(items, role));
            }
            if changed != *database {
                self.changes.put(Descriptor::Database(changed));
            }
        }
        for schema in self
            .catalog()
            .schemas
            .values()
            .filter(|s| s.database == here && s.owner != role && names(&s.grants, role))
            .cloned()
            .collect::<Vec<_>>()
        {
            let mut schema = schema.as_ref().clone();
            strip(&mut schema.grants, role);
            self.changes.put(Descriptor::Schema(schema));
        }
        for ty in self
            .catalog()
            .types
            .values()
            .filter(|t| t.database == here && t.owner != role && names(&t.grants, role))
            .cloned()
            .collect::<Vec<_>>()
        {
            let mut ty = ty.as_ref().clone();
            strip(&mut ty.grants, role);
            self.changes.put(Descriptor::Type(Box::new(ty)));
        }
        for mut routine in self.routines_where(|routine| routine.owner != role && names(&routine.grants, role)) {
            strip(&mut routine.grants, role);
            self.replace_routine(routine);
        }
        let named = |r: &RelationDescriptor| {
            let in_columns = columns(r).iter().any(|c| named_in(&c.grants).any(|named| named == role));
            names(&r.grants, role) || in_columns || r.policies.iter().any(|p| p.roles.contains(&role))
        };
        let relations: Vec<Oid> =
            self.catalog().relations.values().filter(|r| r.database == here && r.owner != role && named(r)).map(|r| r.id).collect();
        for id in relations {
            let mut relation = self.current(id)?;
            strip(&mut relation.grants, role);
            self.leave_policies(&mut relation, role);
            each_column(&mut relation, |grants| *grants = without(grants, role));
            self.changes.put_relation(relation);
        }
        Ok(())
    }

    /// Takes a role out of a table's policies, and drops those that were for it alone. Only the table's owner may: a policy can restrict the role.
    fn leave_policies(&mut self, relation: &mut RelationDescriptor, role: Oid) {
        if self.rights().has(relation.owner) {
            relation.policies.iter_mut().for_each(|policy| policy.roles.retain(|to| *to != role));
            return relation.policies.retain(|policy| !policy.roles.is_empty());
        }
        for policy in relation.policies.iter().filter(|policy| policy.roles.contains(&role)) {
            let role = self.role_name(role);
            let message = format!("role \"{role}\" could not be removed from policy \"{}\" for table \"{}\"", policy.name, relation.name);
            self.notices.push(("WARNING", SqlError::new(SqlState::of("01006"), message)));
        }
    }

    /// Gives a relation another owner, with all that the old one had been granted and had granted.
    pub(super) fn give_relation(&mut self, id: Oid, owner: Oid) -> Result<()> {
        let mut relation = self.current(id)?;
        let old = std::mem::replace(&mut relation.owner, owner);
        relation.grants = relation.grants.with_owner(old, owner);
        each_column(&mut relation, |grants| *grants = with_new_owner(grants, old, owner));
        self.changes.put_relation(relation);
        Ok(())
    }
}

fn each_column(relation: &mut RelationDescriptor, change: impl Fn(&mut Vec<AclItem>)) {
    let columns = match &mut relation.kind {
        RelationKind::Table(table) => &mut table.columns[..],
        RelationKind::View(view) => &mut view.columns[..],
        RelationKind::Sequence(_) => &mut [],
    };
    columns.iter_mut().for_each(|column| change(&mut column.grants));
}
