//! `has_…_privilege`, `pg_has_role` and `row_security_active`.

use super::fixed;
use super::lookup::Lookup;
use super::view::{Class, shown_columns};
use crate::catalog::descriptor::{Oid, ROOT_ROLE_OID, RelationDescriptor};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::{CatalogLookup, function_by_oid};
use crate::rights::check::{function_items_at_first, kind_of};
use crate::rights::{AclItem, Grants, Members, ObjectKind, PUBLIC, Privileges, Rights, acl, policy};
use crate::types::{DataType, Datum, type_by_name};

/// What is asked for: any of these will do.
#[derive(Clone, Copy, Debug, Default)]
struct Asked {
    held: Privileges,
    /// WITH GRANT OPTION
    grantable: Privileges,
}

/// The kind of object that a function asks about.
fn kind(function: &str) -> ObjectKind {
    match function {
        "has_table_privilege" => ObjectKind::Table,
        "has_sequence_privilege" => ObjectKind::Sequence,
        "has_any_column_privilege" | "has_column_privilege" => ObjectKind::Column,
        "has_database_privilege" => ObjectKind::Database,
        "has_schema_privilege" => ObjectKind::Schema,
        "has_function_privilege" => ObjectKind::Function,
        "has_tablespace_privilege" => ObjectKind::Tablespace,
        "has_parameter_privilege" => ObjectKind::Parameter,
        "has_type_privilege" => ObjectKind::Type,
        "has_foreign_data_wrapper_privilege" => ObjectKind::Wrapper,
        "has_server_privilege" => ObjectKind::Server,
        _ => ObjectKind::Language,
    }
}

fn unrecognized<T>(word: &str) -> Result<T> {
    Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("unrecognized privilege type: \"{word}\"")))
}

/// Reads `SELECT, INSERT WITH GRANT OPTION`.
fn parse(kind: ObjectKind, text: &str) -> Result<Asked> {
    let mut asked = Asked::default();
    for word in text.split(',').map(str::trim) {
        let upper = word.to_ascii_uppercase();
        let (name, grantable) = match upper.strip_suffix(" WITH GRANT OPTION") {
            Some(name) => (name, true),
            None => (upper.as_str(), false),
        };
        let privilege = match Privileges::by_name(name).filter(|one| kind.all_of_any_release().has(*one)) {
            Some(privilege) => privilege,
            // It means nothing any more.
            None if name == "RULE" && kind == ObjectKind::Table => Privileges::NONE,
            None => return unrecognized(word),
        };
        if grantable { asked.grantable |= privilege } else { asked.held |= privilege }
    }
    Ok(asked)
}

fn missing(code: SqlState, what: &str, name: &str) -> SqlError {
    SqlError::new(code, format!("{what} \"{name}\" does not exist"))
}

fn rights(lookup: &Lookup, role: Oid) -> Rights<'_> {
    Rights::new(&lookup.view.catalog, lookup.view.database, role)
}

/// Answers one of the functions: `(user, object, …, privilege)` or the same without the user.
pub(crate) fn ask(lookup: &Lookup, function: &str, args: &[Datum]) -> Result<Datum> {
    let objects = if function == "has_column_privilege" { 2 } else { 1 };
    let (user, rest) = if args.len() > objects + 1 { (args.first(), &args[1..]) } else { (None, args) };
    let (Some(object), Some(privilege)) = (rest.first(), rest.last().and_then(Datum::as_str)) else {
        return Err(SqlError::internal(format!("{function} with {} arguments", args.len())));
    };
    let rights = rights(lookup, role(lookup, user)?);
    if function == "pg_has_role" {
        return has_role(&rights.members, rights.role, role(lookup, Some(object))?, privilege);
    }
    let asked = parse(kind(function), privilege);
    let answer = match function {
        "has_table_privilege" | "has_sequence_privilege" | "has_column_privilege" | "has_any_column_privilege" => {
            let (class, asked) = (class_of(lookup, object)?, asked?);
            let Some(class) = class else { return Ok(Datum::Null) };
            match function {
                "has_column_privilege" => match column(&class, rest.get(1))? {
                    Some(column) => on_columns(&rights, &class, asked, Some(column)),
                    None => return Ok(Datum::Null),
                },
                "has_any_column_privilege" => on_columns(&rights, &class, asked, None),
                "has_sequence_privilege" if !matches!(&class, Class::Relation(r) if kind_of(r) == ObjectKind::Sequence) => {
                    return Err(SqlError::new(
                        SqlState::WRONG_OBJECT_TYPE,
                        format!("\"{}\" is not a sequence", object.as_str().unwrap_or(class.name())),
                    ));
                }
                _ => on_class(&rights, &class, asked),
            }
        }
        _ => match (items(lookup, &rights, function, object)?, asked?) {
            (Some((items, owner)), asked) => by_list(&rights, &items, owner, asked) || by_role(&rights, function, object, asked),
            (None, _) => return Ok(Datum::Null),
        },
    };
    Ok(Datum::Bool(answer))
}

/// Whether the policies of a table count for the session's role.
pub(crate) fn is_secured(lookup: &Lookup, object: &Datum) -> Result<bool> {
    let rights = rights(lookup, role(lookup, None).unwrap_or(PUBLIC));
    Ok(matches!(class_of(lookup, object)?, Some(Class::Relation(r)) if matches!(policy::is_secured(r, &rights, true), Ok(true))))
}

fn has_role(members: &Members<'_>, member: Oid, role: Oid, text: &str) -> Result<Datum> {
    let mut has = false;
    for word in text.split(',').map(str::trim) {
        has |= match word.to_ascii_uppercase().as_str() {
            "USAGE" => members.has_privileges_of(member, role),
            "MEMBER" => members.is_member_of(member, role),
            "SET" => members.can_set_role(member, role),
            "USAGE WITH GRANT OPTION"
            | "USAGE WITH ADMIN OPTION"
            | "MEMBER WITH GRANT OPTION"
            | "MEMBER WITH ADMIN OPTION"
            | "SET WITH GRANT OPTION"
            | "SET WITH ADMIN OPTION" => members.is_admin_of(member, role),
            _ => return unrecognized(word),
        };
    }
    Ok(Datum::Bool(has))
}

/// A role by name (which must exist) or OID; the current one if none is given.
fn role(lookup: &Lookup, which: Option<&Datum>) -> Result<Oid> {
    let named = |name: &str| lookup.view.catalog.role_named(name).map(|role| role.id);
    match which {
        None => Ok(named(&lookup.user).unwrap_or(PUBLIC)),
        Some(Datum::Text(name)) if &**name == "public" => Ok(PUBLIC),
        Some(Datum::Text(name)) => named(name).ok_or_else(|| missing(SqlState::UNDEFINED_OBJECT, "role", name)),
        Some(Datum::Oid(oid)) => Ok(*oid),
        Some(_) => Ok(PUBLIC),
    }
}

fn class_of<'a>(lookup: &'a Lookup, object: &Datum) -> Result<Option<Class<'a>>> {
    match object {
        Datum::Text(name) if super::view::split_name(name).is_none() => Err(SqlError::new(SqlState::INVALID_NAME, "invalid name syntax")),
        Datum::Text(name) => {
            let found = lookup.view.find(name).and_then(|oid| lookup.view.class(oid));
            found.map(Some).ok_or_else(|| missing(SqlState::UNDEFINED_TABLE, "relation", name))
        }
        Datum::Oid(oid) => Ok(lookup.view.class(*oid)),
        _ => Ok(None),
    }
}

/// By an access control list. Who has the owner's privileges may pass on everything.
fn by_list(rights: &Rights<'_>, items: &[AclItem], owner: Oid, asked: Asked) -> bool {
    let Rights { members, role } = rights;
    let something = !(asked.held | asked.grantable).is_empty();
    rights.is_superuser() && something
        || !acl::held(items, *role, asked.held, members).is_empty()
        || !acl::grantable(items, owner, *role, asked.grantable, members).is_empty()
}

/// By a role that may do it with all objects.
fn by_role(rights: &Rights<'_>, function: &str, object: &Datum, asked: Asked) -> bool {
    let schema = match object {
        Datum::Oid(oid) => Some(*oid),
        other => other.as_str().and_then(|name| rights.members.catalog.schema_named(rights.members.database, name)),
    };
    function == "has_schema_privilege" && schema.is_some_and(|schema| !rights.on_schema(schema, asked.held).is_empty())
}

fn on_relation(rights: &Rights<'_>, relation: &RelationDescriptor, asked: Asked) -> bool {
    let items = relation.grants.items(kind_of(relation), relation.owner);
    !rights.on_relation(relation, asked.held).is_empty() || by_list(rights, &items, relation.owner, asked)
}

fn on_class(rights: &Rights<'_>, class: &Class<'_>, asked: Asked) -> bool {
    match class {
        Class::Relation(relation) => on_relation(rights, relation, asked),
        Class::Index(table, ..) => by_list(rights, &acl::standard(ObjectKind::Table, table.owner), table.owner, asked),
        Class::System(relation) => {
            let reads = asked.held.has(Privileges::SELECT) && rights.on_system(relation.name);
            reads || by_list(rights, &rights.system_items(relation.name), ROOT_ROLE_OID, asked)
        }
    }
}

/// On a column, or (`None`) any.
fn on_columns(rights: &Rights<'_>, class: &Class<'_>, asked: Asked, column: Option<i64>) -> bool {
    if on_class(rights, class, asked) {
        return true;
    }
    let Class::Relation(relation) = class else { return false };
    let wanted = |id: u32| column.is_none_or(|column| column == i64::from(id));
    let mut columns = shown_columns(relation).into_iter().filter(|c| wanted(c.id));
    columns.any(|c| by_list(rights, &c.grants, relation.owner, asked))
}

/// The number of a column by name (which must exist) or number.
fn column(class: &Class<'_>, column: Option<&Datum>) -> Result<Option<i64>> {
    let columns: Vec<(i64, String)> = match class {
        Class::Relation(r) => shown_columns(r).into_iter().map(|c| (i64::from(c.id), c.name)).collect(),
        Class::System(r) => r.columns.iter().zip(1..).map(|(c, n)| (n, c.0.to_owned())).collect(),
        Class::Index(..) => vec![],
    };
    match column {
        Some(Datum::Text(name)) => match columns.iter().find(|c| c.1 == **name) {
            Some(found) => Ok(Some(found.0)),
            None => {
                let message = format!("column \"{name}\" of relation \"{}\" does not exist", class.name());
                Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message))
            }
        },
        other => Ok(other.and_then(Datum::as_i64).filter(|number| columns.iter().any(|c| c.0 == *number))),
    }
}

/// What is granted on an object that is no relation, and its owner; `None` if there is no object with that OID.
fn items(lookup: &Lookup, rights: &Rights<'_>, function: &str, object: &Datum) -> Result<Option<(Vec<AclItem>, Oid)>> {
    let catalog = &lookup.view.catalog;
    let kind = kind(function);
    let said = |grants: &Grants, owner: Oid| Some((grants.items(kind, owner).into_owned(), owner));
    let built_in = |there: bool| if there { said(&Grants::Standard, ROOT_ROLE_OID) } else { None };
    let procedure = |oid: Oid| {
        if let Some(routine) = catalog.routine(oid) {
            return said(&routine.grants, routine.owner);
        }
        let database = catalog.databases.get(&rights.members.database);
        let items = database.and_then(|database| database.functions.get(&oid)).cloned();
        let exists = fixed::proc_name(oid).is_some() || function_by_oid(oid).is_some();
        items.or_else(|| exists.then(|| function_items_at_first(oid))).map(|items| (items, ROOT_ROLE_OID))
    };
    let ty = |ty: DataType| {
        let element = ty.element().filter(|_| ty.is_own()).unwrap_or(ty);
        match catalog.own_type(element) {
            Some(own) => said(&own.grants, own.owner),
            None => built_in(ty.info().is_some()),
        }
    };
    Ok(match (function, object) {
        ("has_schema_privilege", _) => {
            let schema = match object {
                Datum::Text(name) => lookup.schema_oid(name).ok_or_else(|| missing(SqlState::INVALID_SCHEMA_NAME, "schema", name))?,
                other => other.as_oid().unwrap_or(0),
            };
            let own = catalog.schemas.get(&schema).and_then(|schema| said(&schema.grants, schema.owner));
            own.or_else(|| built_in(lookup.view.schema_name(schema).is_some()))
        }
        ("has_database_privilege", Datum::Text(name)) => {
            let found = catalog.database_named(name).ok_or_else(|| missing(SqlState::INVALID_CATALOG_NAME, "database", name))?;
            said(&found.grants, found.owner)
        }
        ("has_database_privilege", Datum::Oid(oid)) => catalog.databases.get(oid).and_then(|d| said(&d.grants, d.owner)),
        ("has_function_privilege", Datum::Text(name)) => match lookup.system_function("regprocedurein", std::slice::from_ref(object)) {
            Some(found) => found?.as_oid().and_then(procedure),
            None => return Err(missing(SqlState::UNDEFINED_FUNCTION, "function", name)),
        },
        ("has_function_privilege", Datum::Oid(oid)) => procedure(*oid),
        ("has_type_privilege", Datum::Text(name)) => {
            ty(type_by_name(name).ok_or_else(|| missing(SqlState::UNDEFINED_OBJECT, "type", name))?)
        }
        ("has_type_privilege", Datum::Oid(oid)) => ty(DataType(*oid)),
        ("has_language_privilege", Datum::Text(name)) if matches!(&**name, "internal" | "sql" | "plpgsql") => built_in(true),
        ("has_language_privilege", Datum::Oid(12 | 14 | 13_570)) | ("has_tablespace_privilege", Datum::Oid(1663 | 1664)) => built_in(true),
        ("has_tablespace_privilege", Datum::Text(name)) if matches!(&**name, "pg_default" | "pg_global") => built_in(true),
        ("has_parameter_privilege", Datum::Text(_)) => built_in(true),
        (function, Datum::Text(name)) => {
            let what = function.trim_start_matches("has_").trim_end_matches("_privilege").replace('_', "-");
            return Err(missing(SqlState::UNDEFINED_OBJECT, &what, name));
        }
        _ => None,
    })
}
