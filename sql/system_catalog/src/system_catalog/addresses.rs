//! Objects by their addresses, and addresses by names: `pg_identify_object`, `pg_identify_object_as_address` and `pg_get_object_address`.

use super::attributes::default_table;
use super::cells::{Row, row};
use super::identities::{Address, CatalogObject, objects_of, qualified_type};
use super::view::{Class, View, split_name};
use super::{extension_classes, fixed, lookup, objects, toast};
use crate::catalog::descriptor::{FIRST_USER_OID, Oid, PG_CATALOG_OID};
use crate::catalog::{collation, types::TypeDescriptor};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::{all_operators, quote_ident};
use crate::types::{DataType, Datum, type_by_name};

/// The answer of one of these functions.
pub(super) fn ask(view: &View, function: &str, args: &[Datum]) -> Option<Result<Datum>> {
    let row = match function {
        "pg_identify_object" => identify(view, args, CatalogObject::identity_row, 3),
        "pg_identify_object_as_address" => identify(view, args, CatalogObject::address_row, 2),
        "pg_get_object_address" => address(view, args).map(|(class, oid, column)| row![class, oid, column as i32]),
        _ => return None,
    };
    Some(row.map(|fields| Datum::Record(fields.into())))
}

/// An object that does not exist has its type, and `unknown_fields` NULLs.
fn identify(view: &View, args: &[Datum], show: fn(&CatalogObject) -> Row, unknown_fields: usize) -> Result<Row> {
    let oid = |at: usize| args.get(at).and_then(Datum::as_oid).unwrap_or(0);
    let class = fixed::relation_by_oid(oid(0)).map(|table| table.name);
    let kind = class.and_then(kind_of_class).ok_or_else(|| SqlError::internal(format!("unrecognized object class: {}", oid(0))))?;
    let column = args.get(2).and_then(Datum::as_i64).unwrap_or(0) as u32;
    Ok(find(view, (oid(0), oid(1), column))
        .map_or_else(|| [row![kind], vec![Datum::Null; unknown_fields]].concat(), |object| show(&object)))
}

/// The system tables that have objects, each with the type of those.
const KINDS: [(&str, &str); 28] = [
    ("pg_am", "access method"),
    ("pg_attrdef", "default value"),
    ("pg_authid", "role"),
    ("pg_cast", "cast"),
    ("pg_class", "relation"),
    ("pg_collation", "collation"),
    ("pg_constraint", "constraint"),
    ("pg_database", "database"),
    ("pg_default_acl", "default acl"),
    ("pg_event_trigger", "event trigger"),
    ("pg_extension", "extension"),
    ("pg_language", "language"),
    ("pg_namespace", "schema"),
    ("pg_opclass", "operator class"),
    ("pg_operator", "operator"),
    ("pg_opfamily", "operator family"),
    ("pg_policy", "policy"),
    ("pg_proc", "routine"),
    ("pg_publication", "publication"),
    ("pg_publication_namespace", "publication namespace"),
    ("pg_publication_rel", "publication relation"),
    ("pg_rewrite", "rule"),
    ("pg_statistic_ext", "statistics object"),
    ("pg_subscription", "subscription"),
    ("pg_trigger", "trigger"),
    ("pg_ts_config", "text search configuration"),
    ("pg_ts_dict", "text search dictionary"),
    ("pg_type", "type"),
];

fn kind_of_class(class: &str) -> Option<&'static str> {
    KINDS.iter().find(|(table, _)| *table == class).map(|(_, kind)| *kind)
}

/// The object at an address.
pub(super) fn find(view: &View, address: Address) -> Option<CatalogObject> {
    let (class, oid) = (fixed::relation_by_oid(address.0)?.name, address.1);
    let mut listed = holders(view, class, oid).into_iter().flat_map(|holder| objects_of(view, holder));
    let unlisted = || view.replication_objects().into_iter().chain(unlisted(view, class, oid, address.2));
    listed.find(|object| object.address == address).or_else(|| unlisted().find(|object| object.address == address))
}

/// The descriptors that may have an object.
fn holders(view: &View, class: &str, oid: Oid) -> Vec<Oid> {
    let types = |is_holder: &dyn Fn(&TypeDescriptor) -> bool| view.types().filter(|ty| is_holder(ty)).map(|ty| ty.ty.0).collect();
    let has_part = |relation: &&crate::catalog::descriptor::RelationDescriptor| {
        relation.policies.iter().any(|policy| policy.id == oid) || relation.statistics.iter().any(|object| object.id == oid)
    };
    let mut found: Vec<Oid> = match (class, view.owner(oid)) {
        ("pg_class" | "pg_constraint" | "pg_rewrite" | "pg_trigger", Some(owner)) => vec![owner],
        ("pg_class", None) => view.composites().filter(|(_, composite)| composite.relation == oid).map(|(ty, _)| ty.ty.0).collect(),
        ("pg_constraint", None) => types(&|ty| ty.domain().is_some_and(|domain| domain.checks.iter().any(|check| check.oid == oid))),
        ("pg_attrdef", _) => default_table(oid).into_iter().collect(),
        ("pg_policy" | "pg_statistic_ext", _) => view.relations().filter(has_part).map(|relation| relation.id).collect(),
        ("pg_type", _) => {
            let element = DataType(oid).element().unwrap_or(DataType(oid));
            vec![element.range_of().unwrap_or(element).0]
        }
        ("pg_namespace" | "pg_proc", _) => vec![oid],
        _ => vec![view.database],
    };
    found.retain(|holder| is_in_database(view, *holder));
    found
}

fn is_in_database(view: &View, holder: Oid) -> bool {
    let catalog = &view.catalog;
    let schema = catalog.relations.get(&holder).map(|relation| relation.schema);
    let schema = schema.or_else(|| Some(catalog.types.get(&holder)?.schema)).or_else(|| Some(catalog.routine(holder)?.schema));
    holder == view.database || catalog.schemas.get(&schema.unwrap_or(holder)).is_some_and(|schema| schema.database == view.database)
}

/// An object that event triggers are never told of: a built-in one, a member of an extension, or one that databases share.
fn unlisted(view: &View, class: &'static str, oid: Oid, column: u32) -> Option<CatalogObject> {
    let named = |name: &str| Some(CatalogObject::new(class, oid, kind_of_class(class)?, name));
    match class {
        "pg_authid" => named(view.role_name(oid)?),
        "pg_database" => named(&view.catalog.databases.get(&oid)?.name),
        "pg_namespace" if oid == toast::SCHEMA.0 => named(toast::SCHEMA.1),
        "pg_namespace" => named(view.schema_name(oid).filter(|_| oid < FIRST_USER_OID)?),
        "pg_language" => named(objects::LANGUAGES.iter().find(|language| language.0 == oid)?.1),
        "pg_event_trigger" => named(&view.event_trigger(oid)?.name),
        "pg_extension" => named(&view.extensions().find(|extension| extension.id == oid)?.name),
        "pg_collation" => Some(named(&collation::built_in_name(oid)?)?.in_schema(view, PG_CATALOG_OID)),
        "pg_am" => named(extension_classes::row_of(view, class, oid)?.get(1)?.as_str()?),
        "pg_opclass" | "pg_opfamily" => {
            let row = extension_classes::row_of(view, class, oid)?;
            let method = extension_classes::row_of(view, "pg_am", row.get(1)?.as_oid()?)?;
            Some(named(row.get(2)?.as_str()?)?.in_schema(view, row.get(3)?.as_oid()?).of_method(method.get(1)?.as_str()?))
        }
        "pg_type" => DataType(oid).info().filter(|info| !info.ty.is_own()).map(|info| CatalogObject::of_type(view, info.ty)),
        "pg_proc" => {
            let kind = if fixed::procs().get(&oid).is_some_and(|row| row.is_aggregate()) { "aggregate" } else { "function" };
            let function = CatalogObject::new(class, oid, kind, fixed::proc_name(oid)?).in_schema(view, view.schema_of_function(oid));
            Some(function.taking(view, lookup::proc_arguments(oid)?))
        }
        "pg_operator" => {
            let operator = all_operators().find(|operator| operator.oid == oid)?;
            let schema = view.schema_of_function(operator.function.oid);
            Some(named(operator.name)?.of_operator(view, schema, operator.left, operator.right))
        }
        "pg_class" => {
            let Class::System(table) = view.class(oid)? else { return None };
            let kind = if table.kind == 'v' { "view" } else { "table" };
            let whole = CatalogObject::new(class, oid, kind, table.name).in_schema(view, table.schema);
            column.checked_sub(1).map_or(Some(whole.clone()), |at| Some(whole.column(column, table.columns.get(at as usize)?.0)))
        }
        _ => None,
    }
}

fn texts(list: Option<&Datum>) -> Result<Vec<String>> {
    let elements = if let Some(Datum::Array(list)) = list { &list.elements[..] } else { &[] };
    let texts = elements.iter().map(|element| element.as_str().map(str::to_owned)).collect::<Option<_>>();
    texts.ok_or_else(|| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "name or argument lists may not contain nulls"))
}

/// Names that lack a schema are looked up in the search path.
fn address(view: &View, args: &[Datum]) -> Result<Address> {
    let invalid = |message: String| Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    let (kind, mut names, mut arguments) =
        (args.first().and_then(Datum::as_str).unwrap_or_default(), texts(args.get(1))?, texts(args.get(2))?);
    let class = match kind {
        "table" | "view" | "materialized view" | "sequence" | "index" | "table column" => "pg_class",
        "function" | "procedure" | "aggregate" => "pg_proc",
        "table constraint" | "domain constraint" => "pg_constraint",
        "relation" | "constraint" => return invalid(format!("unrecognized object type \"{kind}\"")),
        _ => match KINDS.iter().find(|(_, known)| *known == kind) {
            Some((class, _)) => class,
            None => return invalid(format!("unrecognized object type \"{kind}\"")),
        },
    };
    if names.is_empty() {
        return invalid("name list length must be at least 1".into());
    }
    let normalized = |name: &mut String| type_by_name(name).into_iter().for_each(|ty| *name = qualified_type(view, ty));
    if matches!(kind, "type" | "cast" | "domain constraint") {
        names.iter_mut().for_each(normalized);
    }
    if matches!(class, "pg_proc" | "pg_operator" | "pg_cast") {
        arguments.iter_mut().for_each(normalized);
    }
    if !matches!(class, "pg_proc" | "pg_operator" | "pg_cast" | "pg_constraint" | "pg_default_acl") && !class.starts_with("pg_publication_")
    {
        arguments.clear();
    }
    let objects = candidates(view, class, kind, &names);
    let is_kind = |object: &&CatalogObject| object.kind == kind || kind == "routine" && object.class == class;
    let found = |names: &[String]| objects.iter().filter(is_kind).find(|object| object.has_address(names, &arguments));
    let in_path = || view.search_path.iter().find_map(|schema| found(&[std::slice::from_ref(schema), &names[..]].concat()));
    found(&names).or_else(in_path).map(|object| object.address).ok_or_else(|| {
        let code = match class {
            "pg_class" if kind == "table column" => SqlState::UNDEFINED_COLUMN,
            "pg_class" => SqlState::UNDEFINED_TABLE,
            "pg_proc" | "pg_operator" => SqlState::UNDEFINED_FUNCTION,
            "pg_namespace" => SqlState::INVALID_SCHEMA_NAME,
            "pg_database" => SqlState::INVALID_CATALOG_NAME,
            _ => SqlState::UNDEFINED_OBJECT,
        };
        SqlError::new(code, format!("{kind} \"{}\" does not exist", names.join(".")))
    })
}

/// The objects of a system table that may have these names.
fn candidates(view: &View, class: &'static str, kind: &str, names: &[String]) -> Vec<CatalogObject> {
    let last = names.last().map_or("", String::as_str);
    let relation = |names: &[String]| view.find(&names.iter().map(|name| quote_ident(name)).collect::<Vec<_>>().join("."));
    let oids: Vec<Oid> = match class {
        "pg_type" => type_by_name(last).map(|ty| ty.0).into_iter().collect(),
        "pg_constraint" if kind == "domain constraint" => return type_by_name(last).map_or_else(Vec::new, |ty| objects_of(view, ty.0)),
        "pg_class" if kind != "table column" => relation(names).into_iter().collect(),
        "pg_class" | "pg_attrdef" | "pg_constraint" | "pg_policy" | "pg_rewrite" | "pg_trigger" => {
            return relation(&names[..names.len() - 1]).map_or_else(Vec::new, |table| objects_of(view, table));
        }
        "pg_proc" => {
            let own = view.schemas().into_iter().flat_map(|(schema, ..)| view.catalog.routines_named(schema, last));
            own.map(|routine| routine.id).chain(fixed::procs_named(last)).collect()
        }
        "pg_statistic_ext" => view.relations().flat_map(|table| &table.statistics).filter(|s| s.name == last).map(|s| s.id).collect(),
        "pg_operator" => all_operators().filter(|operator| operator.name == last).map(|operator| operator.oid).collect(),
        "pg_namespace" if last == toast::SCHEMA.1 => vec![toast::SCHEMA.0],
        "pg_namespace" => view.schemas().into_iter().filter(|schema| schema.1 == last).map(|schema| schema.0).collect(),
        "pg_authid" => view.catalog.role_named(last).map(|role| role.id).into_iter().collect(),
        "pg_database" => view.catalog.database_named(last).map(|database| database.id).into_iter().collect(),
        "pg_language" => objects::LANGUAGES.iter().map(|language| language.0).collect(),
        "pg_event_trigger" => view.event_triggers().iter().map(|trigger| trigger.id).collect(),
        "pg_extension" => view.extensions().map(|extension| extension.id).collect(),
        "pg_collation" => collation::oid(&view.catalog, view.database, last).into_iter().collect(),
        "pg_am" | "pg_opclass" | "pg_opfamily" => extension_classes::oids_named(view, class, last),
        _ => Vec::new(),
    };
    let class_oid = fixed::relation_named(class).map_or(0, |table| table.oid);
    let by_oid = oids.into_iter().filter_map(|oid| find(view, (class_oid, oid, 0)));
    by_oid.chain(objects_of(view, view.database)).chain(view.replication_objects()).collect()
}

/// `pg_describe_object` of what has no description of its own kind.
pub(super) fn describe(view: &View, address: Address) -> Option<String> {
    let object = find(view, address)?;
    let whole = || Some(view.shown_name(object.holder).unwrap_or_else(|| DataType(object.holder).name()));
    let (name, kind) = (&object.own_name, object.kind);
    Some(match (object.class, kind) {
        (_, "composite type") => format!("composite type {}", whole()?),
        (_, "composite type column") => format!("column {name} of composite type {}", whole()?),
        (_, "domain constraint") => format!("constraint {name}"),
        ("pg_constraint" | "pg_policy", _) => format!("{} {name} on table {}", kind.trim_start_matches("table "), whole()?),
        ("pg_statistic_ext", _) => {
            let parts = split_name(object.identity())?;
            format!("{kind} {}", view.name_in(view.catalog.schema_named(view.database, parts.first()?)?, name))
        }
        ("pg_default_acl", _) => {
            let (owner, objects) = object.identity().strip_prefix("for ")?.rsplit_once(" on ")?;
            format!("default privileges on new {} belonging to {owner}", if objects == "tables" { "relations" } else { objects })
        }
        ("pg_publication_rel", _) => format!("publication of table {} in publication {name}", whole()?),
        ("pg_publication_namespace", _) => format!("publication of schema {} in publication {name}", view.schema_name(object.holder)?),
        _ => format!("{kind} {name}"),
    })
}
