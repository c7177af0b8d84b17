//! `information_schema`: the SQL standard's view of the same objects.
//!
//! Rows are written by column name where most columns are NULL ([`sparse`]): the standard has many that PostgreSQL, and so Meridian, never fills.

mod columns;
mod constraints;
mod domains;
mod grants;
mod routine_usage;
mod routines;

use super::Cx;
use super::cells::{Cell, Row, row, yes_no};
use super::definitions::view_definition;
use super::fixed;
use super::updatable::{Changes, DELETE, INSERT, UPDATE};
use super::view::{Class, shown_columns};
use super::view_usage;
use crate::catalog::descriptor::*;
use crate::functions::TypeFacts;
use crate::rights::ObjectKind;
use crate::types::own::{self, Shape};
use crate::types::{DataType, Datum, NO_TYPMOD, format_type};

/// Rows of the views of this schema.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    columns::rows(cx, table)
        .or_else(|| constraints::rows(cx, table))
        .or_else(|| domains::rows(cx, table))
        .or_else(|| grants::rows(cx, table))
        .or_else(|| routines::rows(cx, table))
        .or_else(|| routine_usage::rows(cx, table))
        .or_else(|| objects(cx, table))
}

/// A row from some of a table's columns; the others are NULL.
fn sparse(table: &str, cells: Vec<(&'static str, Datum)>) -> Row {
    let Some(relation) = fixed::relation_named(table) else { return vec![] };
    let width = relation.columns.len();
    let (mut row, mut next) = (vec![Datum::Null; width], 0);
    for (name, value) in cells {
        // Most come in the order of the columns.
        match (next..next + width).map(|at| at % width).find(|at| relation.columns[*at].0 == name) {
            Some(at) => {
                row[at] = value;
                next = at + 1;
            }
            None => debug_assert!(false, "{table} has no column {name}"),
        }
    }
    row
}

/// `name => value` pairs for [`sparse`].
macro_rules! cells {
    ($($name:ident: $value:expr),* $(,)?) => { vec![$((stringify!($name), $crate::system_catalog::cells::Cell::datum($value))),*] };
}
use cells;

/// Whether a relation is one of those that the standard knows: no sequence, and no materialized view.
fn is_table_or_view(relation: &RelationDescriptor) -> bool {
    !matches!(relation.kind, RelationKind::Sequence(_)) && relation.materialized.is_none()
}

/// The type and modifier that a domain was declared over, which may be a domain too; any other type itself.
fn below_domain(ty: DataType, typmod: i32) -> (DataType, i32) {
    match own::shape(ty) {
        Some(Shape::Domain { base, typmod }) => (base, typmod),
        _ => (ty, typmod),
    }
}

/// `data_type`: the SQL name, `ARRAY` for arrays.
fn data_type(ty: DataType) -> String {
    exact_data_type(below_domain(ty, NO_TYPMOD).0)
}

/// The same where a domain counts as a user's type.
fn exact_data_type(ty: DataType) -> String {
    if !ty.is_domain() && ty.element().is_some() && ty.len() == -1 {
        return "ARRAY".into();
    }
    if ty.is_own() || ty.extension().is_some() { "USER-DEFINED".into() } else { format_type(ty, NO_TYPMOD) }
}

/// Length, precision and scale of a type with a modifier, in the standard's columns.
fn type_facts(ty: DataType, typmod: i32) -> Vec<(&'static str, Datum)> {
    let facts = TypeFacts::of(ty, typmod);
    cells! {
        character_maximum_length: facts.length,
        character_octet_length: facts.octets,
        numeric_precision: facts.precision,
        numeric_precision_radix: facts.radix,
        numeric_scale: facts.scale,
        datetime_precision: facts.second_digits,
        interval_type: facts.interval_fields,
    }
}

/// Schema, name and owner of each collation.
fn collations<'c>(cx: &'c Cx<'_>) -> impl Iterator<Item = (Option<&'c str>, Datum, Option<&'c str>)> {
    super::objects::collations(cx).into_iter().map(|row| {
        let oid = |at: usize| row[at].as_oid().unwrap_or(0);
        (cx.view.schema_name(oid(2)), row[1].clone(), cx.view.role_name(oid(3)))
    })
}

/// Views about whole objects.
fn objects(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    let view = &cx.view;
    let catalog = view.database_name();
    Some(match table {
        "information_schema_catalog_name" => vec![row![catalog]],
        "schemata" => {
            let schema = |(_, name, owner, _): (Oid, &str, Oid, Option<&str>)| row![catalog, name, view.role_name(owner), (), (), (), ()];
            let (rights, any) = (cx.rights(), ObjectKind::Schema.all());
            view.schemas().into_iter().filter(|s| !rights.on_schema(s.0, any).is_empty()).map(schema).collect()
        }
        "tables" => {
            let row = |schema, name: &str, kind: &str, of_type: Option<Oid>, insertable: bool| {
                let (type_schema, type_name) = of_type.and_then(|ty| view.type_place(DataType(ty))).unzip();
                let mut row = row![catalog, view.schema_name(schema), name, kind, (), (), of_type.map(|_| catalog)];
                row.extend(row![
                    type_schema.and_then(|s| view.schema_name(s)),
                    type_name,
                    yes_no(insertable),
                    yes_no(of_type.is_some()),
                    ()
                ]);
                row
            };
            let kind = |table: bool| if table { "BASE TABLE" } else { "VIEW" };
            let system = cx.system_relations().map(|r| row(r.schema, r.name, kind(r.kind == 'r'), None, r.kind == 'r'));
            let own = cx.relations().filter(|r| is_table_or_view(r)).map(|r| {
                let kind = if view.is_temporary(r) { "LOCAL TEMPORARY" } else { kind(r.table().is_some()) };
                row(r.schema, &r.name, kind, r.of_type, view.changes(r.id).insertable())
            });
            system.chain(own).collect()
        }
        "views" => {
            let row = |schema, name: &str, text: Option<String>, check: &str, changes: Changes, instead: Changes| {
                let by_trigger = |statement: i32| yes_no(instead.0 & statement != 0);
                let (update, insert) = (yes_no(changes.updatable()), yes_no(changes.insertable()));
                row![
                    catalog,
                    view.schema_name(schema),
                    name,
                    text,
                    check,
                    update,
                    insert,
                    by_trigger(UPDATE),
                    by_trigger(DELETE),
                    by_trigger(INSERT)
                ]
            };
            let system =
                cx.system_relations().filter(|r| r.kind == 'v').map(|r| row(r.schema, r.name, None, "NONE", Changes(0), Changes(0)));
            let own = cx.views().map(|(r, _)| {
                let check = r.options.iter().find(|(name, _)| name == "check_option").map(|(_, value)| value.to_ascii_uppercase());
                row(
                    r.schema,
                    &r.name,
                    view_definition(view, r, false),
                    check.as_deref().unwrap_or("NONE"),
                    view.changes(r.id),
                    Changes::by_triggers(r),
                )
            });
            system.chain(own).collect()
        }
        "view_table_usage" => {
            let mut out = vec![];
            for (r, v) in cx.views() {
                for read in super::view_usage::direct_reads(&v.query, &v.depends_on).into_iter().filter_map(|oid| view.class(oid)) {
                    let (from, to) = (view.schema_name(r.schema), view.schema_name(read.schema()));
                    out.push(row![catalog, from, &r.name, catalog, to, read.name()]);
                }
            }
            out
        }
        "view_column_usage" => {
            let usage = |r: &RelationDescriptor, (read, number): (Oid, u32)| {
                let Class::Relation(read) = view.class(read)? else { return None };
                let column = shown_columns(read).into_iter().find(|column| column.id == number)?;
                Some(row![catalog, view.schema_name(r.schema), &r.name, catalog, view.schema_name(read.schema), &read.name, column.name])
            };
            cx.views().flat_map(|(r, v)| view_usage::columns(view, &v.query).into_iter().filter_map(move |read| usage(r, read))).collect()
        }
        "data_type_privileges" => type_descriptors(cx),
        "sequences" => {
            let own = |(r, _): &(&RelationDescriptor, &SequenceDescriptor)| !view.is_identity_sequence(r);
            let row = |(r, s): (&RelationDescriptor, &SequenceDescriptor)| {
                let bits = i32::from(s.ty.len()) * 8;
                let [start, min, max, step] = [s.start, s.min, s.max, s.increment].map(|n| n.to_string());
                row![catalog, view.schema_name(r.schema), &r.name, s.ty.name(), bits, 2, 0, start, min, max, step, yes_no(s.cycle)]
            };
            cx.sequences().filter(own).map(row).collect()
        }
        "character_sets" => vec![row![(), (), "UTF8", "UCS", "UTF8", catalog, "pg_catalog", "default"]],
        "collations" => collations(cx).map(|(schema, name, _)| row![catalog, schema, name, "NO PAD"]).collect(),
        "collation_character_set_applicability" => {
            collations(cx).map(|(schema, name, _)| row![catalog, schema, name, (), (), "UTF8"]).collect()
        }
        "enabled_roles" => enabled_roles(cx).into_iter().map(|r| row![r]).collect(),
        _ => return None,
    })
}

/// `data_type_privileges`: the type descriptors that other views list.
fn type_descriptors(cx: &Cx<'_>) -> Vec<Row> {
    let sources = [
        ("attributes", "udt_schema", "udt_name", "USER-DEFINED TYPE"),
        ("columns", "table_schema", "table_name", "TABLE"),
        ("domains", "domain_schema", "domain_name", "DOMAIN"),
        ("parameters", "specific_schema", "specific_name", "ROUTINE"),
        ("routines", "specific_schema", "specific_name", "ROUTINE"),
    ];
    let mut out = vec![];
    for (table, schema, name, kind) in sources {
        let place = |column: &str| fixed::relation_named(table)?.columns.iter().position(|c| c.0 == column);
        let [schema, name, identifier] = [schema, name, "dtd_identifier"].map(place);
        for source in rows(cx, table).unwrap_or_default() {
            let cell = |at: Option<usize>| at.and_then(|at| source.get(at)).cloned();
            out.push(row![cx.view.database_name(), cell(schema), cell(name), kind, cell(identifier)]);
        }
    }
    out
}

/// Roles whose privileges the user has.
fn enabled_roles<'c>(cx: &'c Cx<'_>) -> Vec<&'c str> {
    let rights = cx.rights();
    cx.view.catalog.all_roles().filter(|r| rights.has(r.id)).map(|r| r.name.as_str()).collect()
}

/// `"char"`-free helper: a number as the text that the standard wants.
fn digits(n: impl std::fmt::Display) -> Datum {
    n.to_string().datum()
}
