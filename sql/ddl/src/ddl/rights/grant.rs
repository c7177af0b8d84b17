//! GRANT and REVOKE of privileges on objects.
//!
//! Each object is changed for itself: in whose name that is, and what he may pass on, depends on it. What cannot be passed on is left out with a warning, unless the role has
//! nothing to say about the object at all.

use std::collections::{BTreeMap, BTreeSet};

use sqlparser::ast;

use super::super::names::display;
use crate::catalog::descriptor::*;
use crate::catalog::routine::{Routine, RoutineKind};
use crate::catalog::store::Descriptor;
use crate::catalog::system;
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{GrantTarget, PrivilegeChange, RoutineWord};
use crate::functions::{all_functions, functions_named};
use crate::rights::acl::{self, invalid_grant};
use crate::rights::check::{self, denied, kind_of};
use crate::rights::{AclItem, Change, Grants, ObjectKind, Privileges, predefined};
use crate::types::DataType;

/// An object that privileges are on.
#[derive(Clone, Copy, Debug)]
enum Object {
    Relation(Oid),
    Schema(Oid),
    Database(Oid),
    Type(DataType),
    Function(Oid),
    System(&'static str, Oid),
}

/// What a statement says, with names looked up.
struct Said<'s> {
    change: &'s PrivilegeChange,
    grantees: Vec<Oid>,
    /// On whole objects; `None`: ALL.
    privileges: Option<Privileges>,
    /// ON TABLE, which is for sequences too.
    any_relation: bool,
}

/// What something is called in warnings and errors.
struct Called<'n> {
    word: &'static str,
    name: &'n str,
    column: Option<&'n str>,
}

impl Called<'_> {
    fn text(&self) -> String {
        match self.column {
            Some(column) => format!("column \"{column}\" of relation \"{}\"", self.name),
            None => format!("\"{}\"", self.name),
        }
    }

    fn denied(&self) -> SqlError {
        match self.column {
            Some(column) => check::refused(format!("permission denied for column \"{column}\" of relation \"{}\"", self.name)),
            None => denied(self.word, self.name),
        }
    }
}

/// The privilege of a name.
pub(super) fn privilege(name: &str) -> Result<Privileges> {
    // RULE has long meant nothing.
    if name == "rule" {
        return Ok(Privileges::NONE);
    }
    Privileges::by_name(name).ok_or_else(|| SqlError::new(SqlState::SYNTAX_ERROR, format!("unrecognized privilege type \"{name}\"")))
}

/// The privileges on whole objects that are named, all of which there must be for the kind of object; `None`: ALL.
pub(super) fn privileges(said: &[(String, Vec<String>)], allowed: Privileges, word: &str) -> Result<Option<Privileges>> {
    if said.is_empty() {
        return Ok(None);
    }
    let mut all = Privileges::NONE;
    for (name, _) in said.iter().filter(|(_, columns)| columns.is_empty()) {
        let one = privilege(name)?;
        if !allowed.has(one) {
            return Err(invalid_grant(format!("invalid privilege type {} for {word}", one.name())));
        }
        all |= one;
    }
    Ok(Some(all))
}

impl DdlRun<'_> {
    /// What ALL means. At release 15 it gives no MAINTAIN, but takes it back.
    pub(super) fn all_privileges(&self, kind: ObjectKind, change: &PrivilegeChange) -> Privileges {
        match change.grant {
            false => kind.all_of_any_release(),
            true => kind.all_of_any_release().of_release(),
        }
    }

    pub(super) fn change_privileges(&mut self, change: &PrivilegeChange, target: &GrantTarget) -> Result<()> {
        if let Some(grantor) = &change.grantor
            && self.role_oid(grantor)? != self.role
        {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "grantor must be current user"));
        }
        let objects = self.objects_of(target)?;
        let grantees = self.grantee_oids(&change.roles)?;
        let any_relation =
            matches!(target, GrantTarget::Relations { sequence: false, .. } | GrantTarget::AllIn { kind: ObjectKind::Table, .. });
        if !any_relation && change.privileges.iter().any(|(_, columns)| !columns.is_empty()) {
            return Err(invalid_grant("column privileges are only valid for relations"));
        }
        let (allowed, word) = allowed_on(target);
        let privileges = privileges(&change.privileges, allowed, word)?;
        let said = Said { change, grantees, privileges, any_relation };
        for object in objects {
            match object {
                Object::Relation(id) => self.change_relation(id, &said)?,
                Object::Schema(id) => self.change_schema(id, &said)?,
                Object::Database(id) => self.change_database(id, &said)?,
                Object::Type(ty) => self.change_type(ty, &said)?,
                Object::Function(id) => self.change_function(id, &said)?,
                Object::System(name, id) => self.change_system(name, id, &said)?,
            }
        }
        Ok(())
    }

    fn objects_of(&self, target: &GrantTarget) -> Result<Vec<Object>> {
        let missing = |what: &str, name: &str| SqlError::new(SqlState::UNDEFINED_OBJECT, format!("{what} \"{name}\" does not exist"));
        match target {
            GrantTarget::Relations { sequence, names } => names.iter().map(|name| self.relation_of(name, *sequence)).collect(),
            GrantTarget::AllIn { kind, schemas } => {
                let mut out = vec![];
                for name in schemas {
                    let schema = self.schema_oid(name)?;
                    self.rights().use_schema(schema)?;
                    if *kind == ObjectKind::Function {
                        let own = all_functions().filter(|_| schema == PG_CATALOG_OID);
                        out.extend(own.map(|f| Object::Function(f.oid)));
                        out.extend(self.routines_in(schema, |kind| kind != RoutineKind::Procedure));
                        continue;
                    }
                    let inside = self.catalog().relations.values().filter(|r| r.schema == schema && kind_of(r) == *kind);
                    out.extend(inside.map(|r| Object::Relation(r.id)));
                }
                Ok(out)
            }
            GrantTarget::AllProcedures { with_functions, schemas } => {
                let mut out = vec![];
                for name in schemas {
                    let schema = self.schema_oid(name)?;
                    self.rights().use_schema(schema)?;
                    out.extend(all_functions().filter(|_| *with_functions && schema == PG_CATALOG_OID).map(|f| Object::Function(f.oid)));
                    out.extend(self.routines_in(schema, |kind| *with_functions || kind == RoutineKind::Procedure));
                }
                Ok(out)
            }
            GrantTarget::Types { domain, names } => names.iter().map(|name| self.type_of(name, *domain)).collect(),
            GrantTarget::Functions(functions) => functions.iter().map(|(name, args)| self.function_of(name, args.as_deref())).collect(),
            GrantTarget::Named(ObjectKind::Schema, names) => {
                let system = |name: &String| match self.schema_oid(name)? {
                    PG_CATALOG_OID | INFORMATION_SCHEMA_OID => Err(SqlError::unsupported(format!("GRANT or REVOKE on schema {name}"))),
                    oid => Ok(Object::Schema(oid)),
                };
                names.iter().map(system).collect()
            }
            GrantTarget::Named(ObjectKind::Database, names) => {
                let find = |name: &String| {
                    let found = self.catalog().database_named(name).map(|d| Object::Database(d.id));
                    found.ok_or_else(|| SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist")))
                };
                names.iter().map(find).collect()
            }
            GrantTarget::Named(kind, names) => {
                let name = names.first().map_or("", String::as_str);
                Err(match kind {
                    ObjectKind::LargeObject => SqlError::new(SqlState::UNDEFINED_OBJECT, format!("large object {name} does not exist")),
                    ObjectKind::Wrapper => missing("foreign-data wrapper", name),
                    ObjectKind::Server => missing("server", name),
                    ObjectKind::Language if !matches!(name, "internal" | "c" | "sql" | "plpgsql") => missing("language", name),
                    ObjectKind::Tablespace if !matches!(name, "pg_default" | "pg_global") => missing("tablespace", name),
                    ObjectKind::Language => SqlError::unsupported("GRANT or REVOKE on a language"),
                    ObjectKind::Tablespace => SqlError::unsupported("GRANT or REVOKE on a tablespace"),
                    _ => SqlError::unsupported("GRANT or REVOKE on a parameter"),
                })
            }
        }
    }

    fn relation_of(&self, name: &ast::ObjectName, sequence: bool) -> Result<Object> {
        let (schema, last) = self.split_name(name)?;
        if let Some(schema) = schema.as_deref().and_then(|schema| self.catalog().schema_named(self.database, schema)) {
            self.rights().use_schema(schema)?;
        }
        let places = ["pg_catalog", "information_schema"].into_iter().filter(|place| match &schema {
            Some(schema) => schema == place,
            None => *place == "pg_catalog",
        });
        if let Some(table) = places.filter_map(|place| system::find(place, &last)).next() {
            return Ok(Object::System(table.name, table.oid));
        }
        let relation = self.relation(name)?;
        if sequence && kind_of(&relation) != ObjectKind::Sequence {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{last}\" is not a sequence")));
        }
        Ok(Object::Relation(relation.id))
    }

    fn type_of(&self, name: &ast::ObjectName, domain: bool) -> Result<Object> {
        let shown = display(name);
        let Some(ty) = self.find_type(name)? else {
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("type \"{shown}\" does not exist")));
        };
        if ty.element().is_some() {
            return Err(invalid_grant("cannot set privileges of array types").hint("Set the privileges of the element type instead."));
        }
        let Some(own) = self.catalog().own_type(ty).filter(|_| !ty.needs_extension()) else {
            return Err(SqlError::unsupported(format!("GRANT or REVOKE on built-in type {shown}")));
        };
        if domain && own.domain().is_none() {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a domain", own.name)));
        }
        Ok(Object::Type(own.ty))
    }

    fn routines_in(&self, schema: Oid, is_wanted: impl Fn(RoutineKind) -> bool) -> Vec<Object> {
        let wanted = self.catalog().all_routines().filter(|routine| routine.schema == schema && is_wanted(routine.kind));
        wanted.map(|routine| Object::Function(routine.id)).collect()
    }

    fn function_of(&self, name: &ast::ObjectName, args: Option<&[ast::DataType]>) -> Result<Object> {
        let (_, last) = self.split_name(name)?;
        let resolved = |ty: &ast::DataType| self.analyzer.data_type(self.catalog(), ty).map(|(ty, _)| ty);
        let types = args.map(|args| args.iter().map(resolved).collect::<Result<Vec<_>>>()).transpose()?;
        if let Some(routine) = self.find_routine(RoutineWord::Routine, name, types.as_deref())? {
            return Ok(Object::Function(routine.id));
        }
        let Some(types) = types else {
            return match functions_named(&last) {
                [one] => Ok(Object::Function(one.oid)),
                [] => Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("could not find a function named \"{last}\""))),
                _ => Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, format!("function name \"{last}\" is not unique"))
                    .hint("Specify the argument list to select the function unambiguously.")),
            };
        };
        let found = functions_named(&last).iter().find(|f| f.args == types);
        found.map(|f| Object::Function(f.oid)).ok_or_else(|| {
            let shown: Vec<String> = types.iter().map(|ty| ty.name()).collect();
            SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("function {}({}) does not exist", display(name), shown.join(", ")))
        })
    }

    /// An access control list after GRANT or REVOKE. `beside`: another list in which grant options count as well.
    fn changed(
        &mut self,
        items: &[AclItem],
        beside: &[AclItem],
        owner: Oid,
        (kind, asked): (ObjectKind, Privileges),
        said: &Said<'_>,
        called: &Called<'_>,
    ) -> Result<Vec<AclItem>> {
        let merged: Vec<AclItem> = beside.iter().chain(items).copied().collect();
        let members = self.rights().members;
        let (grantor, grantable) = acl::best_grantor(&merged, owner, self.role, asked, &members);
        let all = kind.all_of_any_release();
        let of_grantor = self.rights().of(grantor);
        let for_all_data = matches!(kind, ObjectKind::Table | ObjectKind::Sequence | ObjectKind::Schema)
            && (of_grantor.has(predefined::READ_ALL_DATA) || of_grantor.has(predefined::WRITE_ALL_DATA));
        if grantable.is_empty()
            && !for_all_data
            && acl::held(&merged, grantor, all, &members).is_empty()
            && acl::grantable(&merged, owner, grantor, all, &members).is_empty()
        {
            return Err(called.denied());
        }
        let privileges = asked & grantable;
        let (grant, option) = (said.change.grant, said.change.option);
        let change = Change { grant, option, cascade: said.change.cascade, grantees: &said.grantees, privileges, grantor, owner };
        let changed = change.apply(items, &members)?;
        let everything = said.privileges.is_none() || kind == ObjectKind::Column && asked == all;
        let done = if grant { "were granted" } else { "could be revoked" };
        let code = SqlState::of(if grant { "01007" } else { "01006" });
        let partly = if privileges.is_empty() {
            Some("no")
        } else if privileges != asked && !everything {
            Some("not all")
        } else {
            None
        };
        if let Some(how_many) = partly {
            let message = format!("{how_many} privileges {done} for {}", called.text());
            self.notices.push(("WARNING", SqlError::new(code, message)));
        }
        Ok(changed)
    }

    fn change_relation(&mut self, id: Oid, said: &Said<'_>) -> Result<()> {
        let mut relation = self.current(id)?;
        let (kind, owner, name) = (kind_of(&relation), relation.owner, relation.name.clone());
        let mut asked = said.privileges.unwrap_or(self.all_privileges(kind, said.change));
        if !kind.all_of_any_release().has(asked) {
            if kind == ObjectKind::Sequence && said.any_relation {
                let message = format!("sequence \"{name}\" only supports USAGE, SELECT, and UPDATE privileges");
                self.notices.push(("WARNING", invalid_grant(message)));
                asked = asked & kind.all();
            } else {
                return Err(invalid_grant("invalid privilege type USAGE for table"));
            }
        }
        let visible = check::columns(&relation).iter().filter(|c| !c.hidden);
        let mut by_column = columns_said(&name, &visible.map(|c| (c.id, c.name.as_str())).collect::<Vec<_>>(), said)?;
        if !said.change.grant {
            // What is taken back for all of a table is taken back for its columns too.
            let implied = asked & ObjectKind::Column.all();
            for column in check::columns(&relation).iter().filter(|c| !c.grants.is_empty() && !implied.is_empty()) {
                *by_column.entry(column.id).or_default() |= implied;
            }
        }
        let before = relation.grants.items(kind, owner).into_owned();
        if !asked.is_empty() {
            let called = Called { word: check::word(&relation), name: &name, column: None };
            let items = self.changed(&before, &[], owner, (kind, asked), said, &called)?;
            relation.grants = Grants::Listed(items);
        }
        for (column, asked) in by_column {
            let columns = match &mut relation.kind {
                RelationKind::Table(table) => &mut table.columns,
                RelationKind::View(view) => &mut view.columns,
                RelationKind::Sequence(_) => continue,
            };
            let Some(column) = columns.iter_mut().find(|c| c.id == column) else { continue };
            let called = Called { word: "column", name: &name, column: Some(&column.name) };
            let items = self.changed(&column.grants, &before, owner, (ObjectKind::Column, asked), said, &called)?;
            column.grants = items;
        }
        self.changes.put_relation(relation);
        Ok(())
    }

    fn change_schema(&mut self, id: Oid, said: &Said<'_>) -> Result<()> {
        let Some(schema) = self.catalog().schemas.get(&id).cloned() else { return Ok(()) };
        let mut schema = schema.as_ref().clone();
        let kind = ObjectKind::Schema;
        let before = schema.grants.items(kind, schema.owner).into_owned();
        let called = Called { word: "schema", name: &schema.name, column: None };
        let asked = said.privileges.unwrap_or(kind.all());
        schema.grants = Grants::Listed(self.changed(&before, &[], schema.owner, (kind, asked), said, &called)?);
        self.changes.put(Descriptor::Schema(schema));
        Ok(())
    }

    fn change_database(&mut self, id: Oid, said: &Said<'_>) -> Result<()> {
        let Some(database) = self.catalog().databases.get(&id).cloned() else { return Ok(()) };
        let mut database = database.as_ref().clone();
        let kind = ObjectKind::Database;
        let before = database.grants.items(kind, database.owner).into_owned();
        let called = Called { word: "database", name: &database.name, column: None };
        let asked = said.privileges.unwrap_or(kind.all());
        database.grants = Grants::Listed(self.changed(&before, &[], database.owner, (kind, asked), said, &called)?);
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    fn change_type(&mut self, ty: DataType, said: &Said<'_>) -> Result<()> {
        let Some(ty) = self.catalog().own_type(ty).cloned() else { return Ok(()) };
        let mut ty = ty.as_ref().clone();
        let kind = ObjectKind::Type;
        let before = ty.grants.items(kind, ty.owner).into_owned();
        let called = Called { word: ty.word(), name: &ty.name, column: None };
        let asked = said.privileges.unwrap_or(kind.all());
        ty.grants = Grants::Listed(self.changed(&before, &[], ty.owner, (kind, asked), said, &called)?);
        self.changes.put(Descriptor::Type(Box::new(ty)));
        Ok(())
    }

    /// What is said of relations of the system stands with the database.
    fn change_system(&mut self, name: &'static str, id: Oid, said: &Said<'_>) -> Result<()> {
        let mut database = self.current_database()?;
        let kind = ObjectKind::Table;
        let before = self.rights().system_items(name);
        let asked = said.privileges.unwrap_or(self.all_privileges(kind, said.change)) & kind.all_of_any_release();
        let columns = check::system_table(name).map_or(&[][..], |table| table.columns);
        let numbered: Vec<(u32, &str)> = (1..).zip(columns).map(|(number, (name, _))| (number, *name)).collect();
        let mut by_column = columns_said(name, &numbered, said)?;
        if !said.change.grant {
            let implied = asked & ObjectKind::Column.all();
            for (_, column) in database.system_columns.keys().filter(|key| key.0 == id && !implied.is_empty()) {
                *by_column.entry(*column).or_default() |= implied;
            }
        }
        if !asked.is_empty() {
            let called = Called { word: "table", name, column: None };
            let items = self.changed(&before, &[], ROOT_ROLE_OID, (kind, asked), said, &called)?;
            database.system.insert(id, items);
        }
        for (column, asked) in by_column {
            let shown = numbered.iter().find(|known| known.0 == column).map(|known| known.1);
            let called = Called { word: "column", name, column: shown };
            let own = database.system_columns.remove(&(id, column)).unwrap_or_default();
            let items = self.changed(&own, &before, ROOT_ROLE_OID, (ObjectKind::Column, asked), said, &called)?;
            if !items.is_empty() {
                database.system_columns.insert((id, column), items);
            }
        }
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    /// What is said of built-in functions stands with the database.
    fn change_function(&mut self, id: Oid, said: &Said<'_>) -> Result<()> {
        let kind = ObjectKind::Function;
        if let Some(routine) = self.catalog().routine(id).cloned() {
            let (before, asked) = (routine.grants.items(kind, routine.owner), said.privileges.unwrap_or(kind.all()));
            let called = Called { word: "function", name: &routine.name, column: None };
            let grants = Grants::Listed(self.changed(&before, &[], routine.owner, (kind, asked), said, &called)?);
            self.replace_routine(Routine { grants, ..routine.as_ref().clone() });
            return Ok(());
        }
        let mut database = self.current_database()?;
        let before = database.functions.get(&id).cloned().unwrap_or_else(|| check::function_items_at_first(id));
        let name = crate::functions::function_by_oid(id).map_or("", |f| f.name);
        let called = Called { word: "function", name, column: None };
        let asked = said.privileges.unwrap_or(kind.all());
        let items = self.changed(&before, &[], ROOT_ROLE_OID, (kind, asked), said, &called)?;
        database.functions.insert(id, items);
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }
}

/// The privileges that may be named for a target, and what it is called where another is.
fn allowed_on(target: &GrantTarget) -> (Privileges, &'static str) {
    let kind = match target {
        GrantTarget::Relations { sequence: false, .. } | GrantTarget::AllIn { kind: ObjectKind::Table, .. } => {
            return (ObjectKind::Table.all_of_any_release() | ObjectKind::Sequence.all(), "relation");
        }
        GrantTarget::Relations { .. } => ObjectKind::Sequence,
        GrantTarget::AllIn { kind, .. } | GrantTarget::Named(kind, _) => *kind,
        GrantTarget::Types { domain: true, .. } => return (ObjectKind::Type.all(), "domain"),
        GrantTarget::Types { .. } => ObjectKind::Type,
        GrantTarget::Functions(_) | GrantTarget::AllProcedures { .. } => ObjectKind::Function,
    };
    (kind.all(), word_of(kind))
}

/// What a kind of object is called where a privilege is not one of it.
pub(super) fn word_of(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::Column => "column",
        ObjectKind::Table => "relation",
        ObjectKind::Sequence => "sequence",
        ObjectKind::Database => "database",
        ObjectKind::Function => "function",
        ObjectKind::Language => "language",
        ObjectKind::LargeObject => "large object",
        ObjectKind::Schema => "schema",
        ObjectKind::Tablespace => "tablespace",
        ObjectKind::Type => "type",
        ObjectKind::Parameter => "parameter",
        ObjectKind::Wrapper => "foreign-data wrapper",
        ObjectKind::Server => "foreign server",
    }
}

/// Which privileges are named for which columns.
fn columns_said(relation: &str, known: &[(u32, &str)], said: &Said<'_>) -> Result<BTreeMap<u32, Privileges>> {
    let mut out: BTreeMap<u32, Privileges> = BTreeMap::new();
    let all = ObjectKind::Column.all();
    for (name, columns) in said.change.privileges.iter().filter(|(_, columns)| !columns.is_empty()) {
        let one = if name == "all" { all } else { privilege(name)? };
        if !all.has(one) {
            return Err(invalid_grant(format!("invalid privilege type {} for column", one.name())));
        }
        // A role that may read anything of the table may read the system columns.
        let system = |name: &&String| ["tableoid", "ctid", "xmin", "xmax", "cmin", "cmax"].contains(&name.as_str());
        for column in columns.iter().filter(|name| !system(name)).collect::<BTreeSet<_>>() {
            let Some((found, _)) = known.iter().find(|(_, name)| name == column) else {
                let message = format!("column \"{column}\" of relation \"{relation}\" does not exist");
                return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
            };
            *out.entry(*found).or_default() |= one;
        }
    }
    Ok(out)
}
