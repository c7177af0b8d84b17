//! `information_schema`: the SQL standard's view of the same objects.
//!
//! Rows are written by column name where most columns are NULL ([`sparse`]): the standard has many that PostgreSQL, and so Meridian, never fills.

mod columns;
mod constraints;
mod domains;
mod grants;
mod routines;

use super::Cx;
use super::cells::{Cell, Row, row, yes_no};
use super::definitions::view_definition;
use super::fixed;
use super::updatable::Changes;
use crate::catalog::descriptor::*;
use crate::rights::ObjectKind;
use crate::types::{DataType, Datum, NO_TYPMOD, format_type};

/// Rows of the views of this schema.
pub fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    columns::rows(cx, table)
        .or_else(|| constraints::rows(cx, table))
        .or_else(|| domains::rows(cx, table))
        .or_else(|| grants::rows(cx, table))
        .or_else(|| routines::rows(cx, table))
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

/// `data_type`: the SQL name, `ARRAY` for arrays.
fn data_type(ty: DataType) -> String {
    let ty = ty.base();
    if ty.is_array() && ty.len() == -1 && (ty.is_own() || ty.typname().starts_with('_')) {
        return "ARRAY".into();
    }
    if ty.is_own() { "USER-DEFINED".into() } else { format_type(ty, NO_TYPMOD) }
}

/// Length, precision and scale of a type with a modifier, in the standard's columns.
fn type_facts(ty: DataType, typmod: i32) -> Vec<(&'static str, Datum)> {
    let character = matches!(ty, DataType::TEXT | DataType::VARCHAR | DataType::BPCHAR);
    let length = (matches!(ty, DataType::VARCHAR | DataType::BPCHAR) && typmod >= 4).then(|| typmod - 4);
    let octets = character.then(|| length.map_or(1 << 30, |n| n.saturating_mul(4)));
    let numeric = (ty == DataType::NUMERIC && typmod >= 4).then(|| crate::types::data_type::numeric_typmod(typmod));
    let precision = match ty {
        DataType::INT2 => Some(16),
        DataType::INT4 => Some(32),
        DataType::INT8 => Some(64),
        DataType::FLOAT4 => Some(24),
        DataType::FLOAT8 => Some(53),
        _ => numeric.map(|n| n.0),
    };
    let integer = matches!(ty, DataType::INT2 | DataType::INT4 | DataType::INT8);
    let radix = if ty == DataType::NUMERIC { Some(10) } else { precision.map(|_| 2) };
    let seconds = match ty {
        DataType::DATE => Some(0),
        DataType::TIME | DataType::TIMETZ | DataType::TIMESTAMP | DataType::TIMESTAMPTZ => Some(if typmod < 0 { 6 } else { typmod }),
        DataType::INTERVAL => Some(if typmod < 0 || typmod & 0xffff == 0xffff { 6 } else { typmod & 0xffff }),
        _ => None,
    };
    let fields = (ty == DataType::INTERVAL).then(|| {
        let text = format_type(ty, typmod);
        text.trim_start_matches("interval").trim_start_matches(|c: char| c == '(' || c == ')' || c.is_ascii_digit()).trim().to_uppercase()
    });
    cells! {
        character_maximum_length: length,
        character_octet_length: octets,
        numeric_precision: precision,
        numeric_precision_radix: radix,
        numeric_scale: if integer { Some(0) } else { numeric.map(|n| n.1) },
        datetime_precision: seconds,
        interval_type: fields.filter(|f| !f.is_empty()),
    }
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
            let row = |schema, name: &str, table: bool, insertable: bool| {
                let kind = if table { "BASE TABLE" } else { "VIEW" };
                row![catalog, view.schema_name(schema), name, kind, (), (), (), (), (), yes_no(insertable), "NO", ()]
            };
            let system = cx.system_relations().map(|r| row(r.schema, r.name, r.kind == 'r', r.kind == 'r'));
            let own = cx.relations().filter(|r| is_table_or_view(r));
            system.chain(own.map(|r| row(r.schema, &r.name, r.table().is_some(), view.changes(r.id).insertable()))).collect()
        }
        "views" => {
            let row = |schema, name: &str, text: Option<String>, check: &str, changes: Changes| {
                let (update, insert) = (yes_no(changes.updatable()), yes_no(changes.insertable()));
                row![catalog, view.schema_name(schema), name, text, check, update, insert, "NO", "NO", "NO"]
            };
            let system = cx.system_relations().filter(|r| r.kind == 'v').map(|r| row(r.schema, r.name, None, "NONE", Changes(0)));
            let own = cx.views().map(|(r, _)| {
                let check = r.options.iter().find(|(name, _)| name == "check_option").map(|(_, value)| value.to_ascii_uppercase());
                row(r.schema, &r.name, view_definition(view, r, false), check.as_deref().unwrap_or("NONE"), view.changes(r.id))
            });
            system.chain(own).collect()
        }
        "view_table_usage" => {
            let mut out = vec![];
            for (r, v) in cx.views() {
                for read in v.depends_on.iter().filter_map(|oid| view.class(*oid)) {
                    let (from, to) = (view.schema_name(r.schema), view.schema_name(read.schema()));
                    out.push(row![catalog, from, &r.name, catalog, to, read.name()]);
                }
            }
            out
        }
        "sequences" => {
            let own = |(r, _): &(&RelationDescriptor, &SequenceDescriptor)| !is_identity_sequence(cx, r);
            let row = |(r, s): (&RelationDescriptor, &SequenceDescriptor)| {
                let bits = i32::from(s.ty.len()) * 8;
                let [start, min, max, step] = [s.start, s.min, s.max, s.increment].map(|n| n.to_string());
                row![catalog, view.schema_name(r.schema), &r.name, s.ty.name(), bits, 2, 0, start, min, max, step, yes_no(s.cycle)]
            };
            cx.sequences().filter(own).map(row).collect()
        }
        "character_sets" => vec![row![(), (), "UTF8", "UCS", "UTF8", catalog, "pg_catalog", "default"]],
        "collations" => ["default", "C", "POSIX"].iter().map(|name| row![catalog, "pg_catalog", *name, "NO PAD"]).collect(),
        "collation_character_set_applicability" => {
            ["default", "C", "POSIX"].iter().map(|name| row![catalog, "pg_catalog", *name, (), (), "UTF8"]).collect()
        }
        "enabled_roles" => enabled_roles(cx).into_iter().map(|r| row![r]).collect(),
        _ => return None,
    })
}

/// Whether an identity column owns the sequence.
fn is_identity_sequence(cx: &Cx<'_>, relation: &RelationDescriptor) -> bool {
    let RelationKind::Sequence(s) = &relation.kind else { return false };
    s.owned_by
        .is_some_and(|(table, column)| cx.view.catalog.relations.get(&table).and_then(|r| r.table()?.column(column)?.identity).is_some())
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
