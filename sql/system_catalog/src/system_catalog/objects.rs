//! Schemas, databases, comments, and the few built-in objects of other kinds.

use std::collections::{BTreeMap, BTreeSet};

use jiff::tz::TimeZoneDatabase;

use super::Cx;
use super::cells::{Row, row};
use super::fixed;
use super::view::shown_columns;
use crate::catalog::collation;
use crate::catalog::descriptor::*;
use crate::rights::acl::{named_in, standard};
use crate::rights::check::system_items_at_first;
use crate::rights::{AclItem, Grants, ObjectKind, PUBLIC, Privileges};
use crate::types::{Datum, Interval};

/// `pg_default`
const DEFAULT_TABLESPACE: Oid = 1663;
/// Seconds between the Unix epoch and 2000-01-01.
const POSTGRES_EPOCH_SECONDS: i64 = 946_684_800;

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    Some(match table {
        "pg_namespace" => {
            let granted = |oid: Oid| match cx.view.catalog.schemas.get(&oid) {
                Some(schema) => cx.view.shown_acl(&schema.grants, ObjectKind::Schema, schema.owner),
                None => cx.view.acl(&system_schema_items()),
            };
            let system = [(PG_CATALOG_OID, "pg_catalog", ROOT_ROLE_OID), (INFORMATION_SCHEMA_OID, "information_schema", ROOT_ROLE_OID)];
            let own = cx.wanted_schemas().into_iter().map(|schema| (schema.id, schema.name.as_str(), schema.owner));
            let schemas = system.into_iter().chain(own).map(|(oid, name, owner)| row![oid, name, owner, granted(oid)]);
            schemas.chain([row![super::toast::SCHEMA.0, super::toast::SCHEMA.1, ROOT_ROLE_OID, ()]]).collect()
        }
        "pg_init_privs" => {
            let (relations, schemas) = (class("pg_class"), class("pg_namespace"));
            let of_relation = |r: &fixed::SystemRelation| row![r.oid, relations, 0, 'i', cx.view.acl(&system_items_at_first(r.name))];
            let of_schema = |oid: Oid| row![oid, schemas, 0, 'i', cx.view.acl(&system_schema_items())];
            cx.system_relations().map(of_relation).chain([PG_CATALOG_OID, INFORMATION_SCHEMA_OID].map(of_schema)).collect()
        }
        "pg_database" => cx.view.catalog.databases.values().map(|d| database(cx, d)).collect(),
        "pg_description" => pg_description(cx),
        "pg_shdescription" => {
            let class = class("pg_database");
            let comment = |d: &std::sync::Arc<DatabaseDescriptor>| Some(row![d.id, class, d.comment.as_ref()?]);
            let on_roles = cx.view.comments().filter(|c| c.on == Commented::Role).map(|c| row![c.object, self::class(c.class()), &c.text]);
            cx.view.catalog.databases.values().filter_map(comment).chain(on_roles).collect()
        }
        "pg_shdepend" => pg_shdepend(cx),
        "pg_tablespace" => {
            vec![row![DEFAULT_TABLESPACE, "pg_default", ROOT_ROLE_OID, (), ()], row![1664_u32, "pg_global", ROOT_ROLE_OID, (), ()]]
        }
        "pg_language" => LANGUAGES
            .map(|(oid, name)| row![oid, name, ROOT_ROLE_OID, name == "plpgsql", name != "internal", 0_u32, 0_u32, 0_u32, ()])
            .to_vec(),
        "pg_collation" => collations(cx),
        "pg_timezone_names" => timezone_names(cx.extras.now_micros()),
        "pg_timezone_abbrevs" => timezone_abbreviations(),
        _ => return None,
    })
}

/// The languages of routines, by OID.
pub(super) const LANGUAGES: [(Oid, &str); 3] =
    [(12, "internal"), (super::routines::SQL_LANGUAGE, "sql"), (super::routines::PLPGSQL_LANGUAGE, "plpgsql")];

/// Everybody may look into the schemas of the system.
fn system_schema_items() -> Vec<AclItem> {
    let mut items = standard(ObjectKind::Schema, ROOT_ROLE_OID);
    items.push(AclItem { grantee: PUBLIC, grantor: ROOT_ROLE_OID, held: Privileges::USAGE, grantable: Privileges::NONE });
    items
}

fn class(name: &str) -> Oid {
    fixed::relation_named(name).map_or(0, |r| r.oid)
}

fn database(cx: &Cx<'_>, d: &DatabaseDescriptor) -> Row {
    let (limit, acl) = (d.connection_limit.unwrap_or(-1), cx.view.shown_acl(&d.grants, ObjectKind::Database, d.owner));
    let ((collate, ctype), icu) = (d.locale_names(), d.locale.as_ref().and_then(|locale| locale.icu.as_deref()));
    let (provider, icu) = icu.map_or(('c', Datum::Null), |icu| ('i', Datum::text(icu)));
    let (is_template, is_open) = (d.is_marked_template(), d.id != crate::catalog::templates::TEMPLATE0_OID);
    row![
        d.id,
        &d.name,
        d.owner,
        i32::from(d.encoding().number()),
        provider,
        is_template,
        is_open,
        limit,
        0_u32,
        0_u32,
        DEFAULT_TABLESPACE,
        collate,
        ctype,
        icu,
        (),
        acl
    ]
}

/// Those of bytes, of languages and of users, and those of countries that a column has.
pub(super) fn collations(cx: &Cx<'_>) -> Vec<Row> {
    let bytes = |oid: Oid, name: &str, provider: char, locale: Option<&str>| {
        row![oid, name, PG_CATALOG_OID, ROOT_ROLE_OID, provider, true, -1, locale, locale, (), ()]
    };
    let mut out = vec![bytes(100, "default", 'd', None), bytes(950, "C", 'c', Some("C")), bytes(951, "POSIX", 'c', Some("POSIX"))];
    let of_columns = cx.relations().flat_map(shown_columns).filter_map(|c| c.collation);
    let in_use = of_columns.filter(|name| name.ends_with("-x-icu")).filter_map(|name| Some((collation::built_in(&name)?, name)));
    let named: BTreeMap<Oid, String> = collation::languages().chain(in_use).collect();
    out.extend(
        named
            .iter()
            .map(|(oid, name)| row![*oid, name, PG_CATALOG_OID, ROOT_ROLE_OID, 'i', true, -1, (), (), name.strip_suffix("-x-icu"), ()]),
    );
    let own = cx.view.catalog.databases.get(&cx.view.database).into_iter().flat_map(|d| &d.collations);
    out.extend(own.map(|c| match c.icu.as_deref() {
        None => row![c.id, &c.name, c.schema, c.owner, 'c', true, 6, "C", "C", (), ()],
        locale => row![c.id, &c.name, c.schema, c.owner, 'i', c.deterministic, -1, (), (), locale, ()],
    }));
    out
}

/// Comments on schemas and on objects of users. Built-in types, functions and operators have none.
fn pg_description(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = super::extensions::comments(cx);
    out.extend(super::user_types::comments(cx));
    out.extend(cx.view.routines().filter_map(|routine| Some(row![routine.id, class("pg_proc"), 0, routine.comment.as_ref()?])));
    out.extend(cx.view.user_objects().filter_map(|object| Some(row![object.id, class(object.class()), 0, object.comment.as_ref()?])));
    out.extend(cx.view.event_triggers().iter().filter_map(|t| Some(row![t.id, class("pg_event_trigger"), 0, t.comment.as_ref()?])));
    let (pg_class, pg_namespace) = (class("pg_class"), class("pg_namespace"));
    for (oid, _, _, comment) in cx.view.schemas() {
        out.extend(comment.map(|text| row![oid, pg_namespace, 0, text]));
    }
    for relation in cx.relations() {
        out.extend(relation.comment.as_ref().map(|text| row![relation.id, pg_class, 0, text]));
        let commented = relation.triggers.list.iter().filter_map(|trigger| Some((trigger.id, trigger.comment.as_ref()?)));
        out.extend(commented.map(|(trigger, text)| row![trigger, class("pg_trigger"), 0, text]));
        for column in shown_columns(relation) {
            out.extend(column.comment.as_ref().map(|text| row![relation.id, pg_class, column.id as i32, text]));
        }
    }
    out.extend(cx.view.comments().filter(|c| c.on != Commented::Role).map(|c| row![c.object, class(c.class()), 0, &c.text]));
    out
}

/// Owners other than the built-in roles, whose objects need no rows, and roles that something is granted to.
fn pg_shdepend(cx: &Cx<'_>) -> Vec<Row> {
    let authid = class("pg_authid");
    let owned = |database: Oid, class: Oid, object: Oid, owner: Oid| {
        (owner >= FIRST_USER_OID).then(|| row![database, class, object, 0, authid, owner, 'o'])
    };
    let catalog = &cx.view.catalog;
    let granted = |database: Oid, class: Oid, object: Oid, owner: Oid, items: &[AclItem]| {
        let roles: BTreeSet<Oid> = named_in(items).filter(|role| *role != owner && *role != ROOT_ROLE_OID).collect();
        roles.into_iter().map(|role| row![database, class, object, 0, authid, role, 'a']).collect::<Vec<Row>>()
    };
    let mut out = vec![];
    let mut note = |database: Oid, class: Oid, object: Oid, owner: Oid, grants: &Grants| {
        out.extend(owned(database, class, object, owner));
        if let Grants::Listed(items) = grants {
            out.extend(granted(database, class, object, owner, items));
        }
    };
    catalog.databases.values().for_each(|d| note(0, class("pg_database"), d.id, d.owner, &d.grants));
    catalog.schemas.values().for_each(|s| note(s.database, class("pg_namespace"), s.id, s.owner, &s.grants));
    catalog.relations.values().for_each(|r| note(r.database, class("pg_class"), r.id, r.owner, &r.grants));
    catalog.types.values().for_each(|t| note(t.database, class("pg_type"), t.ty.0, t.owner, &t.grants));
    catalog.all_routines().for_each(|r| note(r.database, class("pg_proc"), r.id, r.owner, &r.grants));
    for d in catalog.databases.values() {
        d.collations.iter().for_each(|c| note(d.id, class("pg_collation"), c.id, c.owner, &Grants::Standard));
        catalog.user_objects_of(d.id).iter().for_each(|o| note(d.id, class(o.class()), o.id, o.owner, &Grants::Standard));
        d.extensions.iter().for_each(|e| note(d.id, class("pg_extension"), e.id, e.owner, &Grants::Standard));
        d.event_triggers.iter().for_each(|t| note(d.id, class("pg_event_trigger"), t.id, t.owner, &Grants::Standard));
        d.default_grants.iter().for_each(|g| note(d.id, class("pg_default_acl"), g.id, g.role, &Grants::Listed(g.items.clone())));
        d.functions.iter().for_each(|(f, items)| note(d.id, class("pg_proc"), *f, ROOT_ROLE_OID, &Grants::Listed(items.clone())));
        d.system.iter().for_each(|(r, items)| note(d.id, class("pg_class"), *r, ROOT_ROLE_OID, &Grants::Listed(items.clone())));
    }
    let policies = catalog.relations.values().flat_map(|r| r.policies.iter().map(move |policy| (r.database, policy)));
    for (database, policy) in policies {
        let roles = policy.roles.iter().filter(|role| **role != PUBLIC);
        out.extend(roles.map(|role| row![database, class("pg_policy"), policy.id, 0, authid, *role, 'r']));
    }
    out
}

fn interval(seconds: i32) -> Datum {
    Datum::Interval(Interval { months: 0, days: 0, micros: i64::from(seconds) * 1_000_000 })
}

fn timezone_names(now_micros: i64) -> Vec<Row> {
    let database = TimeZoneDatabase::bundled();
    let now = jiff::Timestamp::from_second(now_micros.div_euclid(1_000_000).saturating_add(POSTGRES_EPOCH_SECONDS)).unwrap_or_default();
    let zone = |name: jiff::tz::TimeZoneName| {
        let zone = database.get(name.as_str()).ok()?;
        let info = zone.to_offset_info(now);
        Some(row![name.as_str(), info.abbreviation(), interval(info.offset().seconds()), info.dst().is_dst()])
    };
    database.available().filter_map(zone).collect()
}

fn timezone_abbreviations() -> Vec<Row> {
    let daylight = |name: &str| {
        name.len() > 2
            && (name.ends_with("dt") || name.ends_with("st") && matches!(name, "bst" | "west" | "cest" | "eest" | "clst" | "mest"))
    };
    let row = |(name, seconds): &(&str, i32)| row![name.to_uppercase(), interval(*seconds), daylight(name)];
    let mut rows: Vec<Row> = crate::types::datetime::abbreviations().iter().map(row).collect();
    rows.sort();
    rows
}
